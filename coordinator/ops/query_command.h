/* SPDX-License-Identifier: Apache-2.0 */
/* The SQL forms of the timeline and retention routes, such as CREATE SAVEPOINT. A statement is
 * translated into the request of its route, and the response into a result set. No I/O. */
#ifndef TG_COORDINATOR_OPS_QUERY_COMMAND_H
#define TG_COORDINATOR_OPS_QUERY_COMMAND_H

#include "common/proto/msg_query.h"

struct query_command;

/* Sets *command to NULL if the statement is of another kind. Otherwise builds *request, or returns
 * TG_SYNTAX, TG_INVALID or TG_NOMEM. The caller always closes *request. */
int query_command_parse(const struct msg_query *statement, const struct query_command **command,
                        struct msg_query *request, struct tg_errmsg *msg);
/* Appends the statement's result, given the JSON that the request returned. */
int query_command_print(const struct query_command *command, struct slice response,
                        uint64_t time_ms, struct buf *json, struct tg_errmsg *msg);

/* What the statement needs on its table; see common/access/users.h. */
uint32_t query_command_need(const struct query_command *command);

#endif
