/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON response to a Stream Load, with the fields that Doris clients expect. */
#ifndef TG_PARTICIPANT_API_LOAD_RESPONSE_H
#define TG_PARTICIPANT_API_LOAD_RESPONSE_H

#include "common/base/buf.h"
#include "participant/ingest/load.h"

/* Appends the response and a newline. address is the "host:port" for ErrorURL. The status must not
 * be LOAD_UNKNOWN. */
void load_response_print(const struct load_options *options, const struct load_result *result,
                         const char *address, struct buf *out);

#endif
