/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tablets of a table on several threads, for callers to whom the order of rows is
 * irrelevant. Small reads, and those that find context->helpers busy, use only the calling thread. */
#ifndef TG_PARTICIPANT_READ_PARALLEL_READ_H
#define TG_PARTICIPANT_READ_PARALLEL_READ_H

#include "participant/read/table_reader.h"

/* As table_reader_run, for an unordered read of listed tablets without limits; read->stats is not
 * updated. `rows` is called on any of the threads, one call at a time, and never after an error. */
int parallel_read_run(const struct table_reader_context *context, const struct table_read *read,
                      table_reader_rows *rows, void *data, struct tg_errmsg *msg);

#endif
