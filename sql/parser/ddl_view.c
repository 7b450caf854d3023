/* SPDX-License-Identifier: Apache-2.0 */
/* The statements on views, with the clauses of both MySQL and Doris. */
#include "sql/parser/ddl_view.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/utf8.h"
#include "sql/parser/ddl_tuning.h"

enum { DEFINER_TOKENS_MAX = 16 };

static bool at_security_or_view(const struct sql_lexer *lexer)
{
    return sql_lexer_is(lexer, "SQL") || sql_lexer_is(lexer, "VIEW");
}

/* A view is always read with the privileges of its reader. */
static void parse_prefix(struct sql_lexer *lexer, struct statement *stmt)
{
    if (sql_lexer_take(lexer, "ALGORITHM") && sql_lexer_expect(lexer, "=") == 0 &&
        !sql_lexer_take(lexer, "UNDEFINED") && !sql_lexer_take(lexer, "MERGE") &&
        !sql_lexer_take(lexer, "TEMPTABLE"))
        sql_lexer_fail(lexer, "UNDEFINED, MERGE or TEMPTABLE");
    if (sql_lexer_take(lexer, "DEFINER"))
        for (int i = 0; i < DEFINER_TOKENS_MAX && !at_security_or_view(lexer); i++)
            sql_lexer_step(lexer);
    if (sql_lexer_take(lexer, "SQL") && sql_lexer_expect(lexer, "SECURITY") == 0 &&
        !sql_lexer_take(lexer, "INVOKER") && sql_lexer_expect(lexer, "DEFINER") == 0)
        ddl_no_effect(stmt, "SQL SECURITY DEFINER");
    sql_lexer_expect(lexer, "VIEW");
}

static void parse_columns(struct sql_lexer *lexer, struct statement *stmt)
{
    struct view_def *view = &stmt->view;
    char comment[VIEW_COMMENT_MAX];

    view->columns = tg_must_calloc(COLUMNS_MAX, sizeof *view->columns);
    do {
        if (view->column_count == COLUMNS_MAX) {
            sql_lexer_fail_at(lexer, TG_INVALID, "a view has at most %d columns", COLUMNS_MAX);
            return;
        }
        struct sql_column *column = &view->columns[view->column_count++];

        column->kind = TYPE_STRING; /* until the query is checked; a record needs a type */
        sql_lexer_name(lexer, "a column name", column->name, NAME_BYTES);
        if (sql_lexer_take(lexer, "COMMENT") &&
            statement_parse_string(lexer, comment, sizeof comment) == 0 && comment[0] != '\0')
            ddl_no_effect(stmt, "COMMENT on a column of a view");
    } while (sql_lexer_take(lexer, ","));
    sql_lexer_expect(lexer, ")");
}

/* Token by token, because the query may begin or end inside a versioned comment. */
static void collect_query(struct sql_lexer *lexer, struct buf *query)
{
    const char *end = NULL; /* of the previous token */

    if (lexer->token.kind == SQL_END)
        sql_lexer_fail(lexer, "SELECT");
    for (; lexer->token.kind != SQL_END && !sql_lexer_is(lexer, ";"); sql_lexer_step(lexer)) {
        if (end == lexer->token.at && sql_lexer_is(lexer, "|") && end[-1] == '|')
            sql_lexer_fail_at(
                lexer, TG_UNSUPPORTED,
                "the meaning of || depends on the session; in a view, write OR or concat()");
        if (end != NULL && end != lexer->token.at)
            buf_append_u8(query, ' ');
        buf_append(query, lexer->token.at, lexer->token.raw_len);
        end = lexer->token.at + lexer->token.raw_len;
        if (query->len > VIEW_QUERY_MAX)
            sql_lexer_fail_at(lexer, TG_TOO_LARGE, "the query of a view is longer than %d bytes",
                              VIEW_QUERY_MAX);
    }
    if (query->err != 0)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    else if (query->len == 0 || !utf8_valid(query->data, query->len))
        sql_lexer_fail_at(lexer, TG_SYNTAX, "the query of the view is empty or not valid UTF-8");
}

int ddl_view_parse(struct sql_lexer *lexer, struct statement *stmt)
{
    char comment[VIEW_COMMENT_MAX];

    sql_lexer_close(lexer);
    sql_lexer_open(lexer, lexer->text, lexer->len, lexer->msg);
    if (sql_lexer_take(lexer, "ALTER"))
        stmt->view_mode = VIEW_ALTER;
    else if (sql_lexer_take(lexer, "CREATE") && sql_lexer_take(lexer, "OR") &&
             sql_lexer_expect(lexer, "REPLACE") == 0)
        stmt->view_mode = VIEW_REPLACE;
    stmt->kind = stmt->view_mode == VIEW_CREATE ? STATEMENT_CREATE_VIEW : STATEMENT_REPLACE_VIEW;
    parse_prefix(lexer, stmt);
    if (stmt->view_mode == VIEW_CREATE && statement_take_if_exists(lexer, true))
        stmt->view_mode = VIEW_CREATE_IF_MISSING;
    statement_parse_table_name(lexer, stmt->db, stmt->table);
    if (statement_end_target(lexer, stmt) != 0)
        return lexer->err;
    memcpy(stmt->view.name, stmt->table, sizeof stmt->view.name);
    if (sql_lexer_take(lexer, "("))
        parse_columns(lexer, stmt);
    if (sql_lexer_take(lexer, "COMMENT") &&
        statement_parse_string(lexer, comment, sizeof comment) == 0 && comment[0] != '\0')
        stmt->view.comment = tg_must_strdup(comment);
    if (sql_lexer_expect(lexer, "AS") == 0)
        collect_query(lexer, &stmt->view.query);
    return lexer->err;
}
