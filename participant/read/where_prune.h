/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares the where= condition of a read of rows: which tablets can match, and what their replicas
 * evaluate. A row TTL is added to it. */
#ifndef TG_PARTICIPANT_READ_WHERE_PRUNE_H
#define TG_PARTICIPANT_READ_WHERE_PRUNE_H

#include "common/base/checksum.h"
#include "participant/read/read_request.h"

/* The condition of the rows that have not expired, which is never NULL for a row. Returns NULL if no row
 * can have expired, or after an error in the builder. */
struct sql_node *where_unexpired(struct sql_builder *builder,
                                 const struct msg_read_point_reply *point);

/* Sets terms->condition and removes from terms->tablets those without a matching row. Fails as
 * expr_program_error, or with TG_STALE if the point omits partitions that may have one. */
int where_prune(const struct read_request *request, const struct msg_read_point_reply *point,
                struct read_terms *terms, struct tg_errmsg *msg);

/* The partition keys that rows matching request->where can have; all keys after an error, which
 * where_prune will report. May read a time zone file. The caller closes the record. */
void where_ranges(const struct read_request *request, const struct msg_read_point_reply *outline,
                  struct read_ranges *ranges);
/* Digests all that where_ranges uses of a point. Returns false if out of memory. */
bool where_ranges_inputs(const struct msg_read_point_reply *point, struct digest *digest);

#endif
