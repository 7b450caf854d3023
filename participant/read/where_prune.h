/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares the where= condition of a read of rows: which tablets can match, and what their replicas
 * evaluate. A row TTL is added to it. Pure. */
#ifndef TG_PARTICIPANT_READ_WHERE_PRUNE_H
#define TG_PARTICIPANT_READ_WHERE_PRUNE_H

#include "participant/read/read_request.h"

/* The condition of the rows that have not expired, which is never NULL for a row. Returns NULL if no row
 * can have expired, or after an error in the builder. */
struct sql_node *where_unexpired(struct sql_builder *builder,
                                 const struct msg_read_point_reply *point);

/* Sets terms->condition and removes from terms->tablets those without a matching row. Fails as
 * expr_program_error. */
int where_prune(const struct read_request *request, const struct msg_read_point_reply *point,
                struct read_terms *terms, struct tg_errmsg *msg);

#endif
