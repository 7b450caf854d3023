/* SPDX-License-Identifier: Apache-2.0 */
/* The SHOW statements that list the catalog, and the filter of every SHOW. Thread-safe. */
#ifndef TG_SQL_PARSER_SHOW_STATEMENT_H
#define TG_SQL_PARSER_SHOW_STATEMENT_H

#include "sql/parser/statement.h"
#include "sql/parser/statement_form.h"

/* Parses what follows the keywords of a CATALOG row. Returns lexer->err. */
int show_statement_parse(struct sql_lexer *lexer, struct statement *stmt);

/* The WHERE, ORDER BY and LIMIT that apply to the result of a SHOW as to a table. */
struct show_filter {
    size_t at;           /* its offset, or 0 if there is none; the text before it is a statement */
    bool follows_lookup; /* it starts with AND instead of WHERE */
    bool is_in_comment;  /* it starts within a versioned comment */
};

/* Sets a zeroed `out`. Reads a bounded number of tokens. Returns 0 or TG_NOMEM. */
int show_filter_find(struct slice text, const struct statement_form *form, struct show_filter *out);

#endif
