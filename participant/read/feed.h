/* SPDX-License-Identifier: Apache-2.0 */
/* Executes a request for changes (docs/guide/change-feed.md). The arguments and results are those of
 * read_output_run. */
#ifndef TG_PARTICIPANT_READ_FEED_H
#define TG_PARTICIPANT_READ_FEED_H

#include "participant/read/read_output.h"

int feed_run_table(const struct table_reader_context *reader, const struct read_request *request,
                   const struct msg_read_point_reply *point, const struct read_sink *sink,
                   struct buf *rest, bool *overflow, struct tg_errmsg *msg);
/* The sink is told a point that has only a time and `more`. */
int feed_run_database(const struct table_reader_context *reader, const struct read_request *request,
                      const struct msg_read_database_reply *point, const struct read_sink *sink,
                      struct buf *rest, bool *overflow, struct tg_errmsg *msg);

#endif
