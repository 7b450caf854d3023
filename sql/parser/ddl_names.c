/* SPDX-License-Identifier: Apache-2.0 */
/* A statement that drops or renames one table keeps the kind of that step. */
#include "sql/parser/ddl_names.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/check.h"

static void add_step(struct sql_lexer *lexer, struct statement *stmt,
                     const struct table_change *step)
{
    struct table_changes *tables = &stmt->tables;

    if (tables->count == TABLE_CHANGES_MAX) {
        sql_lexer_fail_at(lexer, TG_LIMIT, "more than %d tables; split the statement",
                          TABLE_CHANGES_MAX);
        return;
    }
    tables->list = tg_must_realloc(tables->list, (tables->count + 1) * sizeof *step);
    tables->list[tables->count++] = *step;
    stmt->kind = STATEMENT_CHANGE_TABLES;
}

static struct table_change first_step(const struct statement *stmt, enum table_step action)
{
    struct table_change step = {.action = action};

    memcpy(step.db, stmt->db, sizeof step.db);
    memcpy(step.table, stmt->table, sizeof step.table);
    memcpy(step.other, stmt->new_name, sizeof step.other);
    return step;
}

/* The second name of a step whose first is in `db`. */
static int parse_other(struct sql_lexer *lexer, struct statement *stmt, const char *db,
                       char name[NAME_BYTES])
{
    char given[NAME_BYTES] = "";

    if (statement_parse_table_name(lexer, given, name) != 0 || given[0] == '\0')
        return lexer->err;
    if (db[0] == '\0' && stmt->assumed_db[0] == '\0')
        memcpy(stmt->assumed_db, given, sizeof given);
    if (strcmp(given, db[0] != '\0' ? db : stmt->assumed_db) != 0)
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED, DDL_MOVE_ERROR);
    return lexer->err;
}

static void parse_dropped(struct sql_lexer *lexer, struct statement *stmt, enum table_step action)
{
    stmt->tables.if_exists = stmt->if_exists = statement_take_if_exists(lexer, false);
    statement_parse_table_name(lexer, stmt->db, stmt->table);
    struct table_change step = first_step(stmt, action);
    if (sql_lexer_is(lexer, ",") ? statement_end_target(lexer, stmt) == 0
                                 : action == TABLE_DROP_VIEW)
        add_step(lexer, stmt, &step);
    while (sql_lexer_take(lexer, ",")) {
        step = (struct table_change){.action = action};
        statement_parse_table_name(lexer, step.db, step.table);
        add_step(lexer, stmt, &step);
    }
    if (!sql_lexer_take(lexer, "RESTRICT")) /* MySQL ignores both */
        sql_lexer_take(lexer, "CASCADE");
}

int ddl_names_parse_drop_table(struct sql_lexer *lexer, struct statement *stmt)
{
    stmt->kind = STATEMENT_DROP_TABLE;
    parse_dropped(lexer, stmt, TABLE_DROP);
    stmt->force = sql_lexer_take(lexer, "FORCE");
    return lexer->err;
}

int ddl_names_parse_drop_view(struct sql_lexer *lexer, struct statement *stmt)
{
    parse_dropped(lexer, stmt, TABLE_DROP_VIEW);
    stmt->kind = STATEMENT_DROP_VIEW;
    return lexer->err;
}

int ddl_names_parse_rename(struct sql_lexer *lexer, struct statement *stmt)
{
    stmt->kind = STATEMENT_ALTER_TABLE;
    statement_parse_table_name(lexer, stmt->db, stmt->table);
    if (statement_end_target(lexer, stmt) != 0)
        return lexer->err;
    stmt->kind = STATEMENT_RENAME_TABLE;
    sql_lexer_expect(lexer, "TO");
    parse_other(lexer, stmt, stmt->db, stmt->new_name);
    struct table_change step = first_step(stmt, TABLE_RENAME);
    if (sql_lexer_is(lexer, ","))
        add_step(lexer, stmt, &step);
    while (sql_lexer_take(lexer, ",")) {
        step = (struct table_change){.action = TABLE_RENAME};
        statement_parse_table_name(lexer, step.db, step.table);
        sql_lexer_expect(lexer, "TO");
        parse_other(lexer, stmt, step.db, step.other);
        add_step(lexer, stmt, &step);
    }
    return lexer->err;
}

int ddl_names_parse_alter_rename(struct sql_lexer *lexer, struct statement *stmt)
{
    stmt->kind = STATEMENT_RENAME_TABLE;
    if (!sql_lexer_take(lexer, "TO"))
        sql_lexer_take(lexer, "AS");
    return parse_other(lexer, stmt, stmt->db, stmt->new_name);
}

static bool parse_swap(struct sql_lexer *lexer)
{
    char name[NAME_BYTES] = "", value[NAME_BYTES] = "";

    sql_lexer_expect(lexer, "(");
    statement_parse_string(lexer, name, sizeof name);
    sql_lexer_expect(lexer, "=");
    statement_parse_string(lexer, value, sizeof value);
    const bool swaps = strcasecmp(value, "true") == 0;
    if (strcasecmp(name, "swap") != 0 || (!swaps && strcasecmp(value, "false") != 0))
        sql_lexer_fail_at(lexer, TG_INVALID, "the only property is swap, which is true or false");
    sql_lexer_expect(lexer, ")");
    return swaps;
}

int ddl_names_parse_alter_replace(struct sql_lexer *lexer, struct statement *stmt)
{
    struct table_change step = first_step(stmt, TABLE_SWAP);

    sql_lexer_reject(lexer, "REPLACE", (const char *const[]){"PARTITION", NULL});
    sql_lexer_expect(lexer, "WITH");
    sql_lexer_expect(lexer, "TABLE");
    parse_other(lexer, stmt, stmt->db, step.other);
    if (sql_lexer_take(lexer, "PROPERTIES") && !parse_swap(lexer))
        step.action = TABLE_REPLACE;
    stmt->force = sql_lexer_take(lexer, "FORCE");
    add_step(lexer, stmt, &step);
    return lexer->err;
}
