/* SPDX-License-Identifier: Apache-2.0 */
/* Recursive-descent parsers for the LEADER rows of statement_list.h. */
#include "coordinator/parser/ddl.h"

#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl_alter.h"
#include "coordinator/parser/ddl_index.h"
#include "coordinator/parser/ddl_job.h"
#include "coordinator/parser/ddl_mysql.h"
#include "coordinator/parser/ddl_names.h"
#include "coordinator/parser/ddl_partition.h"
#include "coordinator/parser/ddl_table.h"
#include "coordinator/parser/ddl_tuning.h"
#include "coordinator/parser/ddl_user.h"
#include "coordinator/parser/ddl_view.h"
#include "coordinator/parser/show_statement.h"

void ddl_close(struct ddl *ddl)
{
    schema_close(&ddl->schema);
    record_close(schema_change_record, &ddl->change);
    record_close(table_changes_record, &ddl->tables);
    partition_map_close(&ddl->partitions);
    free(ddl->comment);
    ddl->comment = NULL;
    buf_close(&ddl->no_effect);
    tdestroy(ddl->no_effect_set, free);
    ddl->no_effect_set = NULL;
    record_close(index_list_record, &ddl->indexes);
    record_close(view_def_record, &ddl->view);
    record_close(load_job_record, &ddl->job);
    record_close(properties_record, &ddl->job_properties);
    record_close(properties_record, &ddl->source_properties);
}

const char *ddl_now_default_text(const struct schema_column *column)
{
    static const char *const by_scale[DATETIME_SCALE_MAX + 1] = {
        "CURRENT_TIMESTAMP",    "CURRENT_TIMESTAMP(1)", "CURRENT_TIMESTAMP(2)",
        "CURRENT_TIMESTAMP(3)", "CURRENT_TIMESTAMP(4)", "CURRENT_TIMESTAMP(5)",
        "CURRENT_TIMESTAMP(6)"};

    return column->type.kind == TYPE_DATE ? "CURRENT_DATE" : by_scale[column->default_scale];
}

const char *ddl_default_text(const struct schema_column *column)
{
    if (column->default_kind == DEFAULT_NOW)
        return ddl_now_default_text(column);
    return column->default_kind == DEFAULT_TEXT ? column->default_text : NULL;
}

bool ddl_is_information_schema(const char *db)
{
    return strcasecmp(db, INFORMATION_SCHEMA) == 0;
}

static int parse_table_name(struct sql_lexer *lexer, struct ddl *ddl)
{
    return ddl_parse_table_name(lexer, ddl->db, ddl->table);
}

/* The rest of CREATE, DROP or BUILD INDEX, or of ALTER TABLE ... ADD or DROP INDEX. */
static int parse_index(struct sql_lexer *lexer, struct ddl *ddl, enum ddl_kind kind)
{
    ddl->kind = kind;
    ddl_index_parse_name(lexer, ddl);
    ddl_index_take_method(lexer);
    if (ddl->table[0] == '\0' && sql_lexer_expect(lexer, "ON") == 0)
        parse_table_name(lexer, ddl);
    ddl_end_target(lexer, ddl);
    return kind == DDL_CREATE_INDEX ? ddl_index_parse_definition(lexer, ddl) : lexer->err;
}

static int parse_new_database(struct sql_lexer *lexer, char name[NAME_BYTES])
{
    if (ddl_is_information_schema(lexer->token.text))
        sql_lexer_fail_at(lexer, TG_INVALID, INFORMATION_SCHEMA " is reserved; use another name");
    return sql_lexer_name(lexer, "a database name", name, NAME_BYTES);
}

static int parse_unique_index(struct sql_lexer *lexer, struct ddl *ddl)
{
    if (parse_index(lexer, ddl, DDL_CREATE_INDEX) == 0)
        ddl_mysql_warn_unique(ddl, ddl->index);
    return lexer->err;
}

static int parse_create_database(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_CREATE_DATABASE;
    ddl->if_exists = ddl_take_if_exists(lexer, true);
    parse_new_database(lexer, ddl->db);
    ddl_end_target(lexer, ddl);
    while (ddl_mysql_take_charset(lexer, ddl))
        continue;
    ddl_tuning_list_properties(lexer, ddl);
    return lexer->err;
}

static int parse_create_table(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_CREATE_TABLE;
    ddl->if_exists = ddl_take_if_exists(lexer, true);
    parse_table_name(lexer, ddl);
    return ddl_end_target(lexer, ddl) != 0 ? lexer->err : ddl_table_parse(lexer, ddl);
}

static bool take_partition_keyword(struct sql_lexer *lexer)
{
    return sql_lexer_take(lexer, "PARTITION") || sql_lexer_take(lexer, "PARTITIONS");
}

/* A constraint that is not enforced is not stored, so its statement is an ALTER TABLE without changes. */
static bool take_added_constraint(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_CREATE_INDEX;
    const enum constraint constraint = ddl_mysql_take_constraint(lexer, ddl);

    if (constraint == CONSTRAINT_PRIMARY) {
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "adding a PRIMARY KEY is not supported; copy the rows to a new table");
    } else if (constraint == CONSTRAINT_INDEX || constraint == CONSTRAINT_UNIQUE) {
        ddl_mysql_parse_index(lexer, ddl, constraint == CONSTRAINT_UNIQUE);
    } else {
        ddl->kind = DDL_ALTER_TABLE;
        ddl->index[0] = '\0';
    }
    return constraint != CONSTRAINT_NONE;
}

static bool take_dropped_constraint(struct sql_lexer *lexer, struct ddl *ddl)
{
    char name[NAME_BYTES];

    if (sql_lexer_is(lexer, "PRIMARY"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "DROP PRIMARY KEY is not supported: a table's key cannot change; copy "
                          "the rows to a new table");
    if (sql_lexer_take(lexer, "INDEX") || sql_lexer_take(lexer, "KEY")) {
        parse_index(lexer, ddl, DDL_DROP_INDEX);
        return true;
    }
    if (sql_lexer_take(lexer, "FOREIGN"))
        sql_lexer_expect(lexer, "KEY");
    else if (!sql_lexer_take(lexer, "CONSTRAINT") && !sql_lexer_take(lexer, "CHECK"))
        return false;
    ddl_take_if_exists(lexer, false);
    if (sql_lexer_name(lexer, "the name of a constraint", name, sizeof name) == 0)
        ddl_no_effect(ddl, "DROP CONSTRAINT %s", name);
    return true;
}

/* ADD PARTITION ... | DROP PARTITION [IF EXISTS] name [FORCE] | a column clause */
static int parse_add_or_drop(struct sql_lexer *lexer, struct ddl *ddl)
{
    bool add = sql_lexer_is(lexer, "ADD");

    sql_lexer_step(lexer);
    if (add ? take_added_constraint(lexer, ddl) : take_dropped_constraint(lexer, ddl))
        return lexer->err;
    if (!take_partition_keyword(lexer))
        return ddl_alter_parse(lexer, add ? CLAUSE_ADD : CLAUSE_DROP, ddl);
    ddl->kind = add ? DDL_ADD_PARTITIONS : DDL_DROP_PARTITIONS;
    if (add) {
        ddl->definitions_at = (size_t)(lexer->token.at - lexer->text);
        while (lexer->err == 0 && lexer->token.kind != SQL_END)
            sql_lexer_step(lexer);
        return lexer->err;
    }
    ddl->if_exists = ddl_take_if_exists(lexer, false);
    ddl_partition_parse_names(lexer, ddl);
    ddl->force = sql_lexer_take(lexer, "FORCE");
    return lexer->err;
}

static int parse_alter_database(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_RENAME_DATABASE;
    ddl_parse_database_name(lexer, ddl->db);
    sql_lexer_expect(lexer, "RENAME");
    sql_lexer_take(lexer, "TO");
    return parse_new_database(lexer, ddl->new_name);
}

static int parse_alter_table(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_ALTER_TABLE;
    parse_table_name(lexer, ddl);
    if (ddl_end_target(lexer, ddl) != 0)
        return lexer->err;
    if (sql_lexer_is(lexer, "ADD") || sql_lexer_is(lexer, "DROP"))
        return parse_add_or_drop(lexer, ddl);
    if (sql_lexer_take(lexer, "MODIFY"))
        return ddl_alter_parse(lexer, CLAUSE_MODIFY, ddl);
    if (sql_lexer_take(lexer, "ALTER"))
        return ddl_alter_parse(lexer, CLAUSE_ALTER, ddl);
    if (sql_lexer_take(lexer, "CHANGE"))
        return ddl_alter_parse(lexer, CLAUSE_CHANGE, ddl);
    if (sql_lexer_take(lexer, "RENAME"))
        return ddl_alter_parse(lexer, CLAUSE_RENAME, ddl);
    if (sql_lexer_take(lexer, "REPLACE"))
        return ddl_names_parse_alter_replace(lexer, ddl);
    if (sql_lexer_take(lexer, "DISABLE") || sql_lexer_take(lexer, "ENABLE")) {
        sql_lexer_reject(lexer, "ALTER TABLE ENABLE", (const char *const[]){"FEATURE", NULL});
        return sql_lexer_expect(lexer, "KEYS"); /* as in InnoDB, indexes stay in use */
    }
    sql_lexer_reject(lexer, "ALTER TABLE", (const char *const[]){"ORDER BY", NULL});
    if (!sql_lexer_take(lexer, "SET"))
        return sql_lexer_fail(lexer, "ADD, DROP, MODIFY, CHANGE, RENAME, REPLACE or SET");
    return ddl_table_parse_properties(lexer, ddl);
}

static int parse_drop_database(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_DROP_DATABASE;
    ddl->if_exists = ddl_take_if_exists(lexer, false);
    ddl_parse_database_name(lexer, ddl->db);
    ddl->force = sql_lexer_take(lexer, "FORCE");
    return lexer->err;
}

/* Rejects a misspelled status, which would otherwise match no transaction. */
static int check_status(struct sql_lexer *lexer, const struct ddl *ddl, struct sql_token start)
{
    static const char *const states[] = {"prepare", "precommitted", "committed", "visible",
                                         "aborted"};

    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++)
        if (strcasecmp(ddl->pattern, states[i]) == 0)
            return lexer->err;
    lexer->token = start;
    return sql_lexer_fail_at(lexer, TG_INVALID,
                             "status must be prepare, precommitted, committed, visible or aborted");
}

/* [FROM db] [WHERE id = n | label = 'x' | label LIKE 'x%' | status = 'visible'] */
static int parse_show_transaction(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_SHOW_TRANSACTION;
    ddl_parse_from(lexer, ddl);
    if (!sql_lexer_take(lexer, "WHERE"))
        return lexer->err;
    if (sql_lexer_take(lexer, "ID")) {
        ddl->filter = DDL_FILTER_ID;
        sql_lexer_expect(lexer, "=");
        return sql_lexer_uint(lexer, "a transaction id", UINT64_MAX, &ddl->filter_id);
    }
    if (sql_lexer_take(lexer, "LABEL")) {
        ddl->filter = sql_lexer_is(lexer, "LIKE") ? DDL_FILTER_LIKE : DDL_FILTER_LABEL;
    } else if (sql_lexer_take(lexer, "STATUS") || sql_lexer_take(lexer, "TRANSACTIONSTATUS")) {
        ddl->filter = DDL_FILTER_STATUS;
    } else {
        return sql_lexer_fail(lexer, "id, label or status");
    }
    sql_lexer_expect(lexer, ddl->filter == DDL_FILTER_LIKE ? "LIKE" : "=");
    struct sql_token start = lexer->token;
    if (ddl_parse_string(lexer, ddl->pattern, sizeof ddl->pattern) == 0 &&
        ddl->filter == DDL_FILTER_STATUS)
        return check_status(lexer, ddl, start);
    return lexer->err;
}

/* time_zone [:]= {'name' | word | DEFAULT} */
static int parse_global(struct sql_lexer *lexer, struct ddl *ddl)
{
    struct time_zone zone;

    if (!sql_lexer_take(lexer, "time_zone"))
        return sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                                 "SET GLOBAL is not supported, except for time_zone");
    sql_lexer_take(lexer, ":");
    sql_lexer_expect(lexer, "=");
    ddl->kind = DDL_SET_TIME_ZONE;
    const struct sql_token value = lexer->token;
    if (sql_lexer_take(lexer, "DEFAULT"))
        strcpy(ddl->time_zone, TIME_ZONE_INITIAL);
    else if (value.kind == SQL_WORD)
        sql_lexer_name(lexer, "a time zone", ddl->time_zone, sizeof ddl->time_zone);
    else
        ddl_parse_string(lexer, ddl->time_zone, sizeof ddl->time_zone);
    if (lexer->err != 0)
        return lexer->err;
    if (time_zone_open(ddl->time_zone, &zone) != 0) {
        lexer->token = value;
        return sql_lexer_fail_at(
            lexer, TG_INVALID,
            "unknown time zone '%s'; use a zone such as 'UTC', '+02:00' or 'Europe/Berlin'",
            ddl->time_zone);
    }
    time_zone_close(&zone);
    return 0;
}

static int parse_truncate(struct sql_lexer *lexer, struct ddl *ddl)
{
    ddl->kind = DDL_TRUNCATE_TABLE;
    sql_lexer_take(lexer, "TABLE");
    parse_table_name(lexer, ddl);
    if (!take_partition_keyword(lexer))
        return lexer->err;
    ddl->kind = DDL_TRUNCATE_PARTITIONS;
    ddl_end_target(lexer, ddl);
    return ddl_partition_parse_names(lexer, ddl);
}

static int parse_statement(struct sql_lexer *lexer, struct ddl *ddl)
{
    struct statement_form form;

    if (!statement_form_find(lexer, &form))
        return lexer->err;
    ddl->need = form.need;
    ddl->show = form.show;
    ddl->full = form.is_full;
    switch (form.line) {
#define LEADER(words, effect, parser, ...) \
    case __LINE__:                         \
        return parser;
#include "coordinator/parser/statement_list.h"
    }
    return sql_lexer_fail_at(lexer, TG_SYNTAX, "expected a statement such as CREATE TABLE");
}

static int parse(const char *text, size_t len, bool stops_at_target, struct ddl *ddl,
                 struct tg_errmsg *msg)
{
    struct sql_lexer lexer;
    int err;

    memset(ddl, 0, sizeof *ddl);
    ddl->stops_at_target = stops_at_target;
    schema_init(&ddl->schema);
    ddl->schema.key_model = 0; /* not specified yet */
    err = sql_lexer_open(&lexer, text, len, msg);
    if (err == 0)
        parse_statement(&lexer, ddl);
    ddl_parse_end(&lexer);
    if (ddl->no_effect.err != 0)
        sql_lexer_fail_at(&lexer, TG_NOMEM, "out of memory");
    if (err == 0 && !ddl->is_partial)
        err = lexer.err;
    sql_lexer_close(&lexer);
    if (err != 0)
        ddl_close(ddl);
    return err;
}

int ddl_parse(const char *text, size_t len, struct ddl *ddl, struct tg_errmsg *msg)
{
    return parse(text, len, false, ddl, msg);
}

int ddl_parse_target(const char *text, size_t len, struct ddl *ddl, struct tg_errmsg *msg)
{
    return parse(text, len, true, ddl, msg);
}

int ddl_parse_added(const char *text, size_t len, struct ddl *ddl, struct tg_errmsg *msg)
{
    struct sql_lexer lexer;

    if (ddl->partitions.kind == PARTITION_NONE)
        return tg_fail(msg, TG_INVALID, "table %s is not partitioned", ddl->table);
    int err = sql_lexer_open(&lexer, text, len, msg);
    if (err == 0) {
        while (lexer.token.kind != SQL_END && lexer.token.at < text + ddl->definitions_at)
            sql_lexer_step(&lexer);
        ddl_partition_parse(&lexer, ddl);
        if (sql_lexer_take(&lexer, "DISTRIBUTED"))
            ddl_table_parse_distribution(&lexer, ddl);
        err = ddl_parse_end(&lexer);
    }
    sql_lexer_close(&lexer);
    for (uint32_t i = 0; ddl->bucket_count > 0 && i < ddl->partitions.count; i++)
        ddl->partitions.list[i].bucket_count = ddl->bucket_count;
    return err;
}
