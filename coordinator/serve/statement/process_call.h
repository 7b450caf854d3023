/* SPDX-License-Identifier: Apache-2.0 */
/* Runs SHOW PROCESSLIST and KILL over this coordinator's connections and the requests on all participants.
 * Users see and end only their own, unless they have ADMIN_PRIV. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_PROCESS_CALL_H
#define TG_COORDINATOR_SERVE_STATEMENT_PROCESS_CALL_H

#include "coordinator/serve/statement/frontend.h"
#include "sql/parser/session_statement.h"

/* result is as in common/operation/result.h, or empty after an error. Valid during the call. */
typedef void process_call_done(void *data, int err, const struct tg_errmsg *msg,
                               struct slice result);

/* `statement` is STATEMENT_SHOW_PROCESSLIST or a KILL. Calls done once, possibly before it returns. */
void process_call_start(struct frontend *frontend, const char *user,
                        const struct session_statement *statement, process_call_done *done,
                        void *data);

#endif
