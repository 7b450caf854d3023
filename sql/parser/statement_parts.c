/* SPDX-License-Identifier: Apache-2.0 */
/* Parts that the parsers of several statements share. */
#include "sql/parser/statement.h"

#include <string.h>
#include <strings.h>

#include "sql/expr/sql_lexer.h"

int statement_parse_table_name(struct sql_lexer *lexer, char db[NAME_BYTES], char table[NAME_BYTES])
{
    if (sql_lexer_name(lexer, "a table name", table, NAME_BYTES) != 0)
        return lexer->err;
    /* Doris's own catalog, which is the only one here, may precede the database. */
    for (int dots = strcasecmp(table, "internal") == 0 ? 2 : 1;
         dots > 0 && sql_lexer_take(lexer, "."); dots--) {
        memcpy(db, table, NAME_BYTES);
        sql_lexer_name(lexer, "a table name", table, NAME_BYTES);
    }
    return lexer->err;
}

int statement_parse_database_name(struct sql_lexer *lexer, char db[NAME_BYTES])
{
    if (sql_lexer_name(lexer, "a database name", db, NAME_BYTES) == 0 &&
        strcasecmp(db, "internal") == 0 && sql_lexer_take(lexer, "."))
        sql_lexer_name(lexer, "a database name", db, NAME_BYTES);
    return lexer->err;
}

int statement_parse_from(struct sql_lexer *lexer, struct statement *stmt)
{
    if (!sql_lexer_take(lexer, "FROM") && !sql_lexer_take(lexer, "IN"))
        return lexer->err;
    return statement_parse_database_name(lexer, stmt->db);
}

int statement_parse_string(struct sql_lexer *lexer, char *out, size_t size)
{
    if (lexer->token.kind != SQL_STRING)
        return sql_lexer_fail(lexer, "a string literal");
    if (lexer->token.len >= size)
        return sql_lexer_fail_at(lexer, TG_INVALID, "the string is longer than %zu bytes",
                                 size - 1);
    memcpy(out, lexer->token.text, lexer->token.len + 1);
    sql_lexer_step(lexer);
    return lexer->err;
}

int statement_parse_end(struct sql_lexer *lexer)
{
    if (lexer->err == 0)
        sql_lexer_take(lexer, ";");
    if (lexer->err == 0 && lexer->token.kind != SQL_END)
        sql_lexer_fail(lexer, "the end of the statement");
    return lexer->err;
}

int statement_end_target(struct sql_lexer *lexer, struct statement *stmt)
{
    if (!stmt->stops_at_target || lexer->err != 0)
        return lexer->err;
    stmt->is_partial = true;
    return sql_lexer_fail_at(lexer, TG_CANCELED, "the rest was not parsed");
}

bool statement_take_if_exists(struct sql_lexer *lexer, bool negated)
{
    if (!sql_lexer_take(lexer, "IF"))
        return false;
    if (negated)
        sql_lexer_expect(lexer, "NOT");
    sql_lexer_expect(lexer, "EXISTS");
    return true;
}

void statement_charge(struct sql_lexer *lexer, struct statement *stmt, size_t bytes)
{
    enum { BYTES_MAX = 8 << 20 }; /* more than any definitions that fit in a log entry */
    const size_t total = stmt->charge.bytes + bytes;

    if (total > BYTES_MAX)
        sql_lexer_fail_at(lexer, TG_TOO_LARGE,
                          "the definitions do not fit in one log entry; add some of the "
                          "partitions or columns with another statement");
    else if (!memory_charge_set(&stmt->charge, total))
        sql_lexer_fail_at(lexer, TG_NOMEM, "there is no memory for the definitions; retry later");
}
