/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON response to a Stream Load, with the fields that Doris clients expect. */
#ifndef TG_PARTICIPANT_API_LOAD_RESPONSE_H
#define TG_PARTICIPANT_API_LOAD_RESPONSE_H

#include "common/base/buf.h"
#include "participant/ingest/load.h"

enum { LOAD_BASE_URL_BYTES = ADDRESS_BYTES + 32 };

/* Appends the response and a newline. ErrorURL starts with base_url. */
void load_response_print(const struct load_options *options, const struct load_result *result,
                         const char *base_url, struct buf *out);
/* The HTTP status for _load: 200 if the rows are stored, 4xx if the same request would fail again,
 * and 5xx if the client should repeat it. */
int load_response_status(const struct load_options *options, const struct load_result *result);

#endif
