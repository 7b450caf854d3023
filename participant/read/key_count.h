/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the distinct keys that a precommitted transaction writes to a UNIQUE table, including those that
 * it deletes. Rows of the transaction share a key exactly if it has loaded more rows than that.
 *
 * It reads only the key columns of the transaction's own rowsets, one tablet at a time, so its cost does not
 * depend on the size of the table. It blocks, so it must run on a worker thread. */
#ifndef TG_PARTICIPANT_READ_KEY_COUNT_H
#define TG_PARTICIPANT_READ_KEY_COUNT_H

#include "participant/read/table_reader.h"

/* Appends a line of JSON with "keys" and, if it finds one, a "shared_key". It finds none if the loads have
 * already merged all such rows. The point must have a transaction. Errors: TG_INVALID (the table has no
 * UNIQUE key), TG_UNSUPPORTED (the feature level is too low), TG_NOMEM, and those of table_reader_run. */
int key_count_run(const struct table_reader_context *context,
                  const struct msg_read_point_reply *point, const char *table,
                  const atomic_bool *stop, struct buf *out, struct tg_errmsg *msg);

#endif
