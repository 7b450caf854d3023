/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a statement's grammar, and parses UPDATE and DELETE. */
#include "sql/select/insert_statement.h"
#include "sql/select/query_parser.h"

/* ---- UPDATE and DELETE ---- */

/* [[db.]table.]column = {expression | DEFAULT} */
static void parse_assignment(struct parser *p)
{
    const struct sql_node *column = NULL;
    char name[NAME_BYTES] = "";

    do {
        sql_lexer_name(p->lexer, "a column", name, sizeof name);
        struct sql_node *part = sql_node_new(&p->builder, SQL_NODE_COLUMN, name);
        column = column != NULL ? sql_node_qualify(&p->builder, column, part) : part;
    } while (take(p, "."));
    expect(p, "=");
    const struct sql_node *value = take(p, "DEFAULT") ? NULL : sql_parse_next(&p->builder);
    if (column != NULL)
        add_term(p, &p->statement->assignments,
                 (struct sql_term){.node = value, .name = column->text});
}

/* Accepts MySQL's form for several tables, DELETE t FROM ..., with one. */
static void parse_deleted_table(struct parser *p, struct sql_select *target)
{
    char name[NAME_BYTES] = "";

    take(p, "QUICK");
    if (!sql_lexer_is(p->lexer, "FROM"))
        sql_lexer_name(p->lexer, "FROM", name, sizeof name);
    expect(p, "FROM");
    parse_table(p, target);
    if (name[0] != 0 && target->table != SQL_NO_TABLE && p->lexer->err == 0 &&
        strcmp(name, p->alias[0] != 0 ? p->alias : p->statement->tables[target->table].table) != 0)
        sql_fail(p->ctx, CAUSE_UNKNOWN_TABLE, "unknown table '%s' before FROM", name);
}

static void parse_change(struct parser *p, struct sql_select *target)
{
    const bool updates = p->statement->kind == SQL_UPDATE;
    const struct sql_order *order = &target->order;

    take(p, "LOW_PRIORITY");
    sql_lexer_reject(p->lexer, updates ? "UPDATE" : "DELETE",
                     (const char *const[]){"IGNORE", NULL});
    (updates ? parse_table : parse_deleted_table)(p, target);
    for (bool more = updates && expect(p, "SET"); more; more = take(p, ","))
        parse_assignment(p);
    if (take(p, "WHERE"))
        target->where = sql_parse_next(&p->builder);
    parse_order(p, &target->order);
    for (uint32_t i = 0; i < order->by.count && p->lexer->err == 0; i++)
        if (order->by.list[i].node->kind == SQL_NODE_NUMBER)
            sql_fail(p->ctx, CAUSE_UNKNOWN_COLUMN,
                     "unknown column '%.64s' in ORDER BY; use its name",
                     order->by.list[i].node->text);
    if (order->offset != 0)
        sql_lexer_fail_at(p->lexer, TG_SYNTAX, "the LIMIT of UPDATE and DELETE takes no offset");
    check_qualifiers(p, target->table);
}

static void parse_write(struct parser *p)
{
    struct sql_select *target = add_select(p);

    if (target == NULL)
        return;
    sql_lexer_step(p->lexer);
    parse_change(p, target);
}

/* ---- Statements ---- */

static enum sql_kind kind_at(const struct sql_lexer *lexer)
{
    if (sql_lexer_is(lexer, "SELECT") || sql_lexer_is(lexer, "(") || sql_lexer_is(lexer, "WITH"))
        return SQL_SELECT;
    if (sql_lexer_is(lexer, "INSERT") || sql_lexer_is(lexer, "REPLACE") ||
        sql_lexer_is(lexer, "CREATE") || sql_lexer_is(lexer, "LOAD"))
        return SQL_INSERT;
    if (sql_lexer_is(lexer, "UPDATE"))
        return SQL_UPDATE;
    return sql_lexer_is(lexer, "DELETE") ? SQL_DELETE : SQL_NONE;
}

bool sql_statement_parse(struct sql_context *ctx, struct slice text,
                         struct sql_statement *statement)
{
    struct parser p;

    *statement = (struct sql_statement){0};
    if (text.len == 0)
        return sql_fail(ctx, TG_SYNTAX, "the statement is empty");
    parser_open(&p, ctx, text, statement);
    statement->kind = kind_at(p.lexer);
    if (statement->kind == SQL_INSERT)
        parse_insert(&p);
    else if (statement->kind == SQL_UPDATE || statement->kind == SQL_DELETE)
        parse_write(&p);
    else
        parse_query(&p);
    take(&p, ";");
    if (p.lexer->token.kind != SQL_END)
        sql_lexer_fail(p.lexer, "the end of the statement");
    return parser_close(&p);
}
