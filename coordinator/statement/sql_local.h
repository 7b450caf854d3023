/* SPDX-License-Identifier: Apache-2.0 */
/* SELECTs that need no participant: those without a table, and those on information_schema, whose rows
 * come from the leader. No I/O; any thread. */
#ifndef TG_COORDINATOR_STATEMENT_SQL_LOCAL_H
#define TG_COORDINATOR_STATEMENT_SQL_LOCAL_H

#include "common/select/select.h"

/* Fails the context if the statement mixes information_schema with other tables. */
bool sql_is_local(struct dml_context *ctx, const struct dml_statement *statement);
/* The request for the rows of one of the statement's tables. The caller closes it. */
void sql_local_request(const struct dml_statement *statement, uint32_t table,
                       struct msg_query *request);
/* `result_sets` has the leader's result (common/operation/result.h) for each table. */
bool sql_local_run(struct dml_context *ctx, const struct dml_statement *statement,
                   const struct buf *result_sets, const struct dml_output *output);

#endif
