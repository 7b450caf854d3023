/* SPDX-License-Identifier: Apache-2.0 */
/* The SQL form of operations, such as CREATE SAVEPOINT. Parsing reads a bounded number of
 * tokens, so it may run on the event loop. Thread-safe. */
#ifndef TG_SQL_PARSER_OP_STATEMENT_H
#define TG_SQL_PARSER_OP_STATEMENT_H

#include "common/operation/operation.h"

/* Binds a statement to its operation. db is unchanged unless the statement names one. Returns 0,
 * TG_SYNTAX, TG_INVALID or TG_NOMEM. */
int op_statement_parse(struct slice text, const struct operation *op, char db[NAME_BYTES],
                       char table[NAME_BYTES], struct op_args *args, struct tg_errmsg *msg);

#endif
