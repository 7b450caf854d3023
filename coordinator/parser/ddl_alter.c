/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the clauses of a schema change. */
#include "coordinator/parser/ddl_alter.h"

#include <stdlib.h>

#include "coordinator/parser/ddl_column.h"
#include "coordinator/parser/ddl_tuning.h"

/* Returns NULL after an error. */
static struct column_change *append(struct sql_lexer *lexer, struct schema_change *change)
{
    if (change->count == COLUMNS_MAX) {
        sql_lexer_fail_at(lexer, TG_LIMIT, "more than %d columns", COLUMNS_MAX);
        return NULL;
    }
    struct column_change *list = realloc(change->list, (change->count + 1) * sizeof *list);
    if (list == NULL) {
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
        return NULL;
    }
    change->list = list;
    return &list[change->count++];
}

static void parse_column(struct sql_lexer *lexer, enum column_action action, bool if_exists,
                         struct ddl *ddl)
{
    struct column_change *change = append(lexer, &ddl->change);

    if (change == NULL)
        return;
    *change = (struct column_change){.action = action, .if_exists = if_exists};
    ddl_column_parse_change(lexer, change);
    if (change->action != COLUMN_ADD && change->action != COLUMN_MODIFY)
        return;
    change->first = sql_lexer_take(lexer, "FIRST");
    if (!change->first && sql_lexer_take(lexer, "AFTER"))
        sql_lexer_name(lexer, "a column name", change->after, sizeof change->after);
}

static void parse_clause(struct sql_lexer *lexer, enum column_action action, struct ddl *ddl)
{
    sql_lexer_expect(lexer, "COLUMN");
    bool if_exists = (action == COLUMN_ADD || action == COLUMN_DROP) &&
                     ddl_take_if_exists(lexer, action == COLUMN_ADD);
    bool several = action == COLUMN_ADD && sql_lexer_take(lexer, "(");
    do
        parse_column(lexer, action, if_exists, ddl);
    while (several && sql_lexer_take(lexer, ","));
    if (several)
        sql_lexer_expect(lexer, ")");
    sql_lexer_reject(lexer, "the clause", (const char *const[]){"TO rollup", "FROM rollup", NULL});
    ddl_tuning_list_properties(lexer, ddl); /* they tune Doris's schema change job */
}

int ddl_alter_parse(struct sql_lexer *lexer, enum column_action action, struct ddl *ddl)
{
    static const char *const keywords[] = {[COLUMN_ADD] = "ADD",
                                           [COLUMN_DROP] = "DROP",
                                           [COLUMN_RENAME] = "RENAME",
                                           [COLUMN_MODIFY] = "MODIFY"};
    static const char *const others[] = {"PARTITION",    "ROLLUP",  "TEMPORARY PARTITION",
                                         "DISTRIBUTION", "COMMENT", "ENGINE",
                                         "CONSTRAINT",   NULL};

    sql_lexer_reject(lexer, keywords[action], others);
    if (action == COLUMN_RENAME && !sql_lexer_is(lexer, "COLUMN")) {
        ddl->kind = DDL_RENAME_TABLE;
        sql_lexer_take(lexer, "TO");
        return sql_lexer_name(lexer, "a table name", ddl->new_name, sizeof ddl->new_name);
    }
    ddl->kind = DDL_ALTER_COLUMNS;
    parse_clause(lexer, action, ddl);
    while (sql_lexer_take(lexer, ",")) {
        for (action = COLUMN_ADD; !sql_lexer_take(lexer, keywords[action]); action++)
            if (action == COLUMN_MODIFY)
                return sql_lexer_fail(lexer, "ADD, DROP, RENAME or MODIFY");
        parse_clause(lexer, action, ddl);
    }
    return lexer->err;
}
