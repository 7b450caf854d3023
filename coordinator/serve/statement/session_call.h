/* SPDX-License-Identifier: Apache-2.0 */
/* What a statement needs only its session for. No I/O. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_SESSION_CALL_H
#define TG_COORDINATOR_SERVE_STATEMENT_SESSION_CALL_H

#include "common/proto/msg_sql.h"
#include "sql/parser/session_statement.h"

/* Whether the session alone gives the statement's result. */
bool session_call_runs(const struct session_statement *statement);
/* Returns that result, before any WHERE, as in common/operation/result.h. The caller closes it. */
struct buf session_call_run(const struct sql_session *session, const struct warnings *warnings,
                            const struct session_statement *statement);
/* Returns TG_UNSUPPORTED if the node that would run the text might read it differently than the session
 * means it. */
int session_call_check(const struct sql_session *session, const struct session_statement *statement,
                       struct slice text, struct tg_errmsg *msg);

#endif
