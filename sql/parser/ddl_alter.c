/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the clauses of a schema change. */
#include "sql/parser/ddl_alter.h"

#include <stdlib.h>
#include <string.h>

#include "common/catalog/declared_type.h"
#include "sql/parser/ddl_column.h"
#include "sql/parser/ddl_names.h"
#include "sql/parser/ddl_tuning.h"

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

static void parse_column(struct sql_lexer *lexer, struct column_change start,
                         struct statement *stmt)
{
    struct column_change *change = append(lexer, &stmt->change);

    if (change == NULL)
        return;
    *change = start;
    ddl_column_parse_change(lexer, stmt, change);
    statement_charge(lexer, stmt, record_memory(schema_column_record, &change->column));
    if (change->action == COLUMN_DROP && !sql_lexer_take(lexer, "CASCADE"))
        sql_lexer_take(lexer, "RESTRICT"); /* as in MariaDB, neither has an effect */
    if (change->action != COLUMN_ADD && change->action != COLUMN_MODIFY)
        return;
    change->first = sql_lexer_take(lexer, "FIRST");
    if (!change->first && sql_lexer_take(lexer, "AFTER"))
        sql_lexer_name(lexer, "a column name", change->after, sizeof change->after);
}

/* Appends a change that has only the name of its column. The encoding requires an id and a type. */
static void parse_name(struct sql_lexer *lexer, struct column_change start, struct statement *stmt)
{
    struct column_change *change = append(lexer, &stmt->change);

    if (change == NULL)
        return;
    *change = start;
    change->column = (struct schema_column){.id = 1, .type.kind = TYPE_INT};
    sql_lexer_name(lexer, "a column name", change->column.name, sizeof change->column.name);
}

static void parse_drop_default(struct sql_lexer *lexer, struct statement *stmt)
{
    parse_name(lexer, (struct column_change){.action = COLUMN_MODIFY, .drops_default = true}, stmt);
    if (sql_lexer_is(lexer, "SET"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "ALTER COLUMN ... SET is not supported; use MODIFY COLUMN");
    sql_lexer_expect(lexer, "DROP");
    sql_lexer_expect(lexer, "DEFAULT");
}

/* CHANGE old new definition is a RENAME, and then a MODIFY of the new name. */
static void parse_change(struct sql_lexer *lexer, struct statement *stmt)
{
    parse_name(lexer, (struct column_change){.action = COLUMN_RENAME}, stmt);
    parse_column(lexer, (struct column_change){.action = COLUMN_MODIFY}, stmt);
    if (lexer->err != 0)
        return;
    struct column_change *modify = &stmt->change.list[stmt->change.count - 1];
    memcpy(modify[-1].new_name, modify->column.name, NAME_BYTES);
}

static void parse_clause(struct sql_lexer *lexer, enum alter_clause clause, struct statement *stmt)
{
    static const enum column_action actions[] = {[CLAUSE_ADD] = COLUMN_ADD,
                                                 [CLAUSE_DROP] = COLUMN_DROP,
                                                 [CLAUSE_RENAME] = COLUMN_RENAME,
                                                 [CLAUSE_MODIFY] = COLUMN_MODIFY};
    const bool has_keyword = sql_lexer_take(lexer, "COLUMN");

    if (!has_keyword)
        sql_lexer_reject(lexer, "in a list of changes,",
                         (const char *const[]){"INDEX", "KEY", "UNIQUE", "CONSTRAINT",
                                               "PRIMARY KEY", "FOREIGN KEY", NULL});
    if (!has_keyword && clause == CLAUSE_RENAME)
        sql_lexer_fail(lexer, "COLUMN");
    if (clause >= CLAUSE_CHANGE) {
        (clause == CLAUSE_CHANGE ? parse_change : parse_drop_default)(lexer, stmt);
        return;
    }
    const bool if_exists =
        clause <= CLAUSE_DROP && statement_take_if_exists(lexer, clause == CLAUSE_ADD);
    const bool several = clause == CLAUSE_ADD && sql_lexer_take(lexer, "(");
    do
        parse_column(
            lexer, (struct column_change){.action = actions[clause], .if_exists = if_exists}, stmt);
    while (several && sql_lexer_take(lexer, ","));
    if (several)
        sql_lexer_expect(lexer, ")");
    sql_lexer_reject(lexer, "the clause", (const char *const[]){"TO rollup", "FROM rollup", NULL});
    ddl_tuning_list_properties(lexer, stmt); /* they tune Doris's schema change job */
}

/* Whether one of Doris's other clauses is next. Their first words are not reserved, so only the tokens
 * that follow distinguish them from the name of a column. */
static bool is_other_clause(const struct sql_lexer *lexer, enum alter_clause clause)
{
    struct sql_lexer next;
    bool is_other;

    if (lexer->err != 0 || clause == CLAUSE_RENAME ||
        sql_lexer_is_any(lexer, (const char *const[]){"PARTITION", "CONSTRAINT", "INDEX", NULL}))
        return true;
    if (sql_lexer_open(&next, lexer->text + lexer->next, lexer->len - lexer->next, NULL) != 0) {
        is_other = false;
    } else if (clause == CLAUSE_ADD && sql_lexer_is(lexer, "ROLLUP")) {
        sql_lexer_step(&next); /* name(column, ...), unlike type(10) or ENUM('a') */
        is_other = sql_lexer_take(&next, "(") && next.token.kind != SQL_NUMBER &&
                   next.token.kind != SQL_STRING;
    } else if (clause == CLAUSE_DROP) {
        is_other = (next.token.kind == SQL_WORD || next.token.kind == SQL_QUOTED_NAME) &&
                   !sql_lexer_is(&next, "CASCADE") && !sql_lexer_is(&next, "RESTRICT");
    } else {
        is_other =
            next.token.kind == SQL_STRING ||
            sql_lexer_is_any(&next, (const char *const[]){"TO", "DISTRIBUTED", "PARTITION", NULL});
    }
    sql_lexer_close(&next);
    return is_other;
}

int ddl_alter_parse(struct sql_lexer *lexer, enum alter_clause clause, struct statement *stmt)
{
    static const char *const keywords[] = {
        [CLAUSE_ADD] = "ADD",       [CLAUSE_DROP] = "DROP",     [CLAUSE_RENAME] = "RENAME",
        [CLAUSE_MODIFY] = "MODIFY", [CLAUSE_CHANGE] = "CHANGE", [CLAUSE_ALTER] = "ALTER"};
    static const char *const others[] = {"PARTITION",    "ROLLUP",  "TEMPORARY PARTITION",
                                         "DISTRIBUTION", "COMMENT", "ENGINE",
                                         "CONSTRAINT",   "INDEX",   NULL};

    if (is_other_clause(lexer, clause))
        sql_lexer_reject(lexer, keywords[clause], others);
    if (clause == CLAUSE_RENAME && !sql_lexer_is(lexer, "COLUMN"))
        return ddl_names_parse_alter_rename(lexer, stmt);
    stmt->kind = STATEMENT_ALTER_COLUMNS;
    parse_clause(lexer, clause, stmt);
    while (sql_lexer_take(lexer, ",")) {
        for (clause = CLAUSE_ADD; !sql_lexer_take(lexer, keywords[clause]); clause++)
            if (clause == CLAUSE_ALTER)
                return sql_lexer_fail(lexer, "ADD, DROP, RENAME, MODIFY, CHANGE or ALTER");
        parse_clause(lexer, clause, stmt);
    }
    return lexer->err;
}

/* The existing column that clause i modifies, or NULL. */
static const struct schema_column *modified_column(const struct schema *schema,
                                                   const struct column_change *list, uint32_t i)
{
    const char *name = list[i].column.name;

    if (list[i].action != COLUMN_MODIFY || list[i].drops_default)
        return NULL;
    while (i-- > 0)
        if (list[i].action == COLUMN_RENAME && strcasecmp(list[i].new_name, name) == 0)
            name = list[i].column.name;
    const int index = schema_find(schema, name, strlen(name));
    return index >= 0 ? &schema->columns[index] : NULL;
}

void ddl_alter_find_timestamp(struct statement *stmt, const struct schema *schema)
{
    for (uint32_t i = 0; i < stmt->change.count; i++) {
        const struct schema_column *old = modified_column(schema, stmt->change.list, i);

        if (old != NULL && declared_type_is_timestamp(old) !=
                               declared_type_is_timestamp(&stmt->change.list[i].column)) {
            memcpy(stmt->timestamp_column, old->name, sizeof stmt->timestamp_column);
            stmt->has_early_timestamps = true;
        }
    }
}

void ddl_alter_choose_dialect(struct statement *stmt, const struct schema *schema)
{
    const bool is_mysql = declared_dialect(schema) == TABLE_DIALECT_MYSQL;
    struct column_change *list = stmt->change.list;

    for (uint32_t i = 0; i < stmt->change.count; i++) {
        const struct schema_column *old = modified_column(schema, list, i);

        /* A column can have MySQL's meaning in any table. */
        ddl_mysql_apply_dialect(&list[i].column, &stmt->forms[i],
                                is_mysql || (old != NULL && old->mysql_type != NULL));
    }
    stmt->change.follows_dialect = true;
}
