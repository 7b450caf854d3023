/* SPDX-License-Identifier: Apache-2.0 */
/* Parses column types, defaults and attributes. */
#include "coordinator/parser/ddl_column.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/expr/sql_type.h"

/* Prefix of Doris's hidden columns, to which loads give a special meaning. */
#define HIDDEN_PREFIX "__DORIS_"

/* The rule of a column without an aggregation type, until ddl_column_resolve_rules. */
enum { RULE_UNSPECIFIED = RULE_END };

/* ---- defaults ---- */

/* Returns the value of the current token as text, or NULL if it is not a constant. */
static const char *constant_text(const struct sql_lexer *lexer, struct column_type type)
{
    if (lexer->token.kind == SQL_STRING || lexer->token.kind == SQL_NUMBER)
        return lexer->token.text;
    if (sql_lexer_is(lexer, "TRUE"))
        return type_is_bytes(type) ? "true" : "1";
    if (sql_lexer_is(lexer, "FALSE"))
        return type_is_bytes(type) ? "false" : "0";
    if (type.kind != TYPE_DOUBLE)
        return NULL;
    if (sql_lexer_is(lexer, "PI"))
        return "3.141592653589793";
    return sql_lexer_is(lexer, "E") ? "2.718281828459045" : NULL;
}

static int parse_constant(struct sql_lexer *lexer, struct schema_column *column)
{
    bool minus = sql_lexer_take(lexer, "-");

    if ((minus || sql_lexer_take(lexer, "+")) && lexer->token.kind != SQL_NUMBER)
        return sql_lexer_fail(lexer, "a number");
    const char *text = constant_text(lexer, column->type);
    if (text == NULL)
        return sql_lexer_fail(lexer, "a default value of the column's type");
    if (strcmp(text, "\\N") == 0)
        return sql_lexer_fail_at(lexer, TG_INVALID, "\\N is the NULL marker; use DEFAULT NULL");
    size_t size = strlen(text) + 2;
    column->default_text = malloc(size);
    if (column->default_text == NULL)
        return sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    snprintf(column->default_text, size, "%s%s", minus ? "-" : "", text);
    column->default_kind = DEFAULT_TEXT;
    sql_lexer_step(lexer);
    return lexer->err;
}

static int parse_default(struct sql_lexer *lexer, struct schema_column *column)
{
    if (sql_lexer_take(lexer, "NULL")) {
        column->default_kind = DEFAULT_NULL;
        return 0;
    }
    if (sql_lexer_is(lexer, "CURRENT_DATE") && column->type.kind != TYPE_DATE)
        return sql_lexer_fail_at(lexer, TG_INVALID,
                                 "column '%s': DEFAULT CURRENT_DATE requires the type DATE",
                                 column->name);
    if (!sql_lexer_take(lexer, "CURRENT_DATE") && !sql_lexer_take(lexer, "CURRENT_TIMESTAMP") &&
        !sql_lexer_take(lexer, "NOW"))
        return parse_constant(lexer, column);
    column->default_kind = DEFAULT_NOW;
    struct tg_errmsg reason;
    if (schema_check_default_now(column, &reason) != 0)
        return sql_lexer_fail_at(lexer, TG_INVALID, "%s", reason.text);
    if (!sql_lexer_take(lexer, "("))
        return lexer->err;
    if (!sql_lexer_is(lexer, ")"))
        column->default_scale =
            (uint8_t)sql_type_parameter(lexer, "the precision of the default", column->type.scale);
    return sql_lexer_expect(lexer, ")");
}

static void parse_auto_increment(struct sql_lexer *lexer, struct schema_column *column)
{
    column->default_kind = DEFAULT_AUTO_INCREMENT;
    column->auto_start = 1;
    if (sql_lexer_take(lexer, "(")) {
        sql_lexer_uint(lexer, "the first value", INT64_MAX, &column->auto_start);
        sql_lexer_expect(lexer, ")");
    }
}

/* ---- attributes ---- */

static void reject_unsupported_attribute(struct sql_lexer *lexer)
{
    static const char *const aggregations[] = {"GENERIC", "HLL_UNION", "BITMAP_UNION",
                                               "QUANTILE_UNION", NULL};
    static const char *const attributes[] = {
        "ON UPDATE", "GENERATED ALWAYS AS", "AS (generated column)",
        "UNSIGNED",  "PRIMARY KEY",         NULL};

    sql_lexer_reject(lexer, "the aggregation type", aggregations);
    sql_lexer_reject(lexer, "the column attribute", attributes);
}

static bool take_aggregation(struct sql_lexer *lexer, struct schema_column *column)
{
    for (uint8_t rule = RULE_REPLACE; rule <= RULE_REPLACE_IF_NOT_NULL; rule++) {
        if (sql_lexer_take(lexer, column_rule_name(rule))) {
            column->rule = rule;
            return true;
        }
    }
    return false;
}

static void parse_attributes(struct sql_lexer *lexer, struct schema_column *column)
{
    bool has_nullability = false;

    /* A repeated attribute matches no branch, so it cannot override the first. */
    while (lexer->err == 0) {
        reject_unsupported_attribute(lexer);
        if (!column->is_key && sql_lexer_take(lexer, "KEY")) {
            column->is_key = true;
        } else if (!has_nullability &&
                   (sql_lexer_is(lexer, "NOT") || sql_lexer_is(lexer, "NULL"))) {
            has_nullability = true;
            column->nullable = !sql_lexer_take(lexer, "NOT");
            sql_lexer_expect(lexer, "NULL");
        } else if (column->default_kind == DEFAULT_NONE && sql_lexer_take(lexer, "DEFAULT")) {
            parse_default(lexer, column);
        } else if (column->default_kind == DEFAULT_NONE &&
                   sql_lexer_take(lexer, "AUTO_INCREMENT")) {
            parse_auto_increment(lexer, column);
            column->nullable &= has_nullability;
        } else if (column->comment == NULL && sql_lexer_take(lexer, "COMMENT")) {
            sql_lexer_string(lexer, "a comment in quotes", &column->comment);
        } else if (column->rule != RULE_UNSPECIFIED || !take_aggregation(lexer, column)) {
            return;
        }
    }
}

static int check_not_hidden(const char *name, struct tg_errmsg *msg)
{
    if (strncasecmp(name, HIDDEN_PREFIX, strlen(HIDDEN_PREFIX)) == 0)
        return tg_fail(msg, TG_INVALID, "column name '%s' is reserved for hidden columns", name);
    return 0;
}

static int add_column(struct schema *schema, const struct schema_column *column,
                      struct tg_errmsg *msg)
{
    static const struct type_rules exact = {.exact = true};
    const char *text = column->default_text;
    union type_value value;

    if (check_not_hidden(column->name, msg) != 0)
        return TG_INVALID;
    int err = schema_add_column(schema, column, msg);
    if (err == 0 && text != NULL && !type_is_bytes(column->type) &&
        type_parse(column->type, text, strlen(text), &exact, &value) == TYPE_INEXACT)
        return tg_fail(msg, TG_INVALID,
                       "column '%s': default '%.64s' is more precise than its type", column->name,
                       text);
    return err;
}

int ddl_column_parse(struct sql_lexer *lexer, struct schema *schema)
{
    struct schema_column column = {.nullable = true, .rule = RULE_UNSPECIFIED};
    struct tg_errmsg reason = {{0}};
    struct sql_token start = lexer->token;

    sql_lexer_name(lexer, "a column name", column.name, sizeof column.name);
    if (strcasecmp(column.name, "PRIMARY") == 0 && sql_lexer_is(lexer, "KEY"))
        sql_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "PRIMARY KEY is not supported; use UNIQUE KEY(...) after the column list");
    sql_type_parse_tree(lexer, &column.type, &column.tree, &column.tree_size);
    parse_attributes(lexer, &column);
    if (!sql_lexer_is(lexer, ",") && !sql_lexer_is(lexer, ")"))
        sql_lexer_fail(lexer, "',' or ')' after the column definition");
    int err = lexer->err == 0 ? add_column(schema, &column, &reason) : 0;
    if (err != 0) {
        lexer->token = start;
        sql_lexer_fail_at(lexer, err, "%s", reason.text);
    }
    free(column.default_text);
    free(column.comment);
    free(column.tree);
    return lexer->err;
}

int ddl_column_parse_change(struct sql_lexer *lexer, struct column_change *change)
{
    struct schema_column *column = &change->column;
    struct sql_token start = lexer->token;
    struct tg_errmsg reason = {{0}};
    struct schema scratch;

    /* The id and type are placeholders, which the encoding requires. */
    *column = (struct schema_column){
        .id = 1, .type.kind = TYPE_INT, .nullable = true, .rule = RULE_UNSPECIFIED};
    sql_lexer_name(lexer, "a column name", column->name, sizeof column->name);
    if (change->action == COLUMN_RENAME) {
        sql_lexer_take(lexer, "TO");
        sql_lexer_name(lexer, "the new name", change->new_name, sizeof change->new_name);
    } else if (change->action == COLUMN_MODIFY && sql_lexer_take(lexer, "COMMENT")) {
        change->action = COLUMN_COMMENT;
        sql_lexer_string(lexer, "a comment in quotes", &column->comment);
    } else if (change->action != COLUMN_DROP) {
        sql_type_parse_tree(lexer, &column->type, &column->tree, &column->tree_size);
        parse_attributes(lexer, column);
    }
    change->has_rule = column->rule != RULE_UNSPECIFIED;
    if (!change->has_rule)
        column->rule = RULE_REPLACE;
    if (lexer->err != 0)
        return lexer->err;
    schema_init(&scratch);
    int err = check_not_hidden(change->new_name, &reason);
    if (err != 0 || (err = add_column(&scratch, column, &reason)) != 0) {
        lexer->token = start;
        sql_lexer_fail_at(lexer, err, "%s", reason.text);
    }
    schema_close(&scratch);
    return lexer->err;
}

int ddl_column_parse_name(struct sql_lexer *lexer, const struct schema *schema, uint32_t *indexes,
                          uint32_t *count, uint32_t max)
{
    struct sql_token start = lexer->token;
    char name[NAME_BYTES];

    if (sql_lexer_name(lexer, "a column name", name, sizeof name) != 0)
        return lexer->err;
    int index = schema_find(schema, name, strlen(name));
    bool repeated = false;
    for (uint32_t i = 0; i < *count; i++)
        repeated |= indexes[i] == (uint32_t)index;
    if (index >= 0 && !repeated && *count < max) {
        indexes[(*count)++] = (uint32_t)index;
        return 0;
    }
    lexer->token = start;
    if (index < 0 || repeated)
        return sql_lexer_fail_at(lexer, TG_INVALID, "%s column '%s'",
                                 repeated ? "duplicate" : "unknown", name);
    return sql_lexer_fail_at(lexer, TG_LIMIT, "more than %u columns", max);
}

int ddl_column_add_sequence(struct sql_lexer *lexer, struct schema *schema, const char *type)
{
    struct schema_column column = {
        .name = COLUMN_NAME_SEQUENCE, .nullable = true, .rule = RULE_UNSPECIFIED};
    struct tg_errmsg reason = {{0}};
    struct sql_lexer inner;

    sql_lexer_open(&inner, type, strlen(type), &reason);
    sql_type_parse(&inner, &column.type);
    if (inner.err != 0 || inner.token.kind != SQL_END)
        sql_lexer_fail_at(lexer, TG_INVALID, "unknown sequence type '%.64s'", type);
    else if (schema_add_column(schema, &column, &reason) != 0)
        sql_lexer_fail_at(lexer, TG_INVALID, "%s", reason.text);
    sql_lexer_close(&inner);
    return lexer->err;
}

bool ddl_column_infer_aggregate(struct schema *schema)
{
    uint32_t keys = 0;

    while (keys < schema->column_count && schema->columns[keys].rule == RULE_UNSPECIFIED)
        keys++;
    if (keys == schema->column_count)
        return false;
    schema->key_model = KEY_AGGREGATE;
    schema->key_count = keys;
    while (keys > 0)
        schema->columns[--keys].is_key = true;
    return true;
}

int ddl_column_resolve_rules(struct sql_lexer *lexer, struct schema *schema, const char *sequence)
{
    for (uint32_t i = 0; i < schema->column_count; i++) {
        struct schema_column *column = &schema->columns[i];
        bool aggregated = schema->key_model == KEY_AGGREGATE && !column->is_key;

        if (aggregated && column->rule == RULE_UNSPECIFIED)
            return sql_lexer_fail_at(
                lexer, TG_INVALID,
                "column '%s' needs SUM, MIN, MAX, REPLACE or REPLACE_IF_NOT_NULL", column->name);
        if (!aggregated && column->rule != RULE_UNSPECIFIED)
            return sql_lexer_fail_at(
                lexer, TG_INVALID,
                "column '%s': %s is only for value columns of an AGGREGATE table", column->name,
                column_rule_name(column->rule));
        if (!aggregated)
            column->rule = strcasecmp(column->name, sequence) == 0 ? RULE_SEQUENCE : RULE_REPLACE;
    }
    schema->has_sequence = sequence[0] != '\0';
    if (schema->key_model != KEY_UNIQUE && (schema->has_sequence || schema->merge_on_write))
        return sql_lexer_fail_at(lexer, TG_INVALID, "%s requires a UNIQUE KEY table",
                                 schema->has_sequence ? "a sequence column" : "merge-on-write");
    return 0;
}
