/* SPDX-License-Identifier: Apache-2.0 */
/* Parses column types, defaults and attributes. */
#include "sql/parser/ddl_column.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/utf8.h"
#include "common/catalog/declared_type.h"
#include "common/types/type_binary.h"
#include "sql/expr/sql_type.h"
#include "sql/parser/ddl_tuning.h"

/* Prefix of Doris's hidden columns, to which loads give a special meaning. */
#define HIDDEN_PREFIX "__DORIS_"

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

/* Appends the current token, whose constant_text is `text`, in the form in which a load has it. */
static void append_constant(struct sql_lexer *lexer, const struct schema_column *column,
                            const char *text, struct buf *out)
{
    struct sql_token *token = &lexer->token;
    const struct slice bytes = text == token->text ? slice_of(text, token->len) : slice_str(text);
    uint64_t number;

    if (column->type.kind == TYPE_VARBINARY) {
        binary_append_text(bytes, out);
        token->has_nul = false;
    } else if (token->literal == SQL_LITERAL_BITS && type_json_is_bare(column->type) &&
               binary_to_number(bytes, &number)) {
        buf_printf(out, "%" PRIu64, number);
        token->has_nul = false;
    } else if (!utf8_valid(bytes.data, bytes.len) && token->at[0] != '\'' && token->at[0] != '"') {
        sql_lexer_fail_at(lexer, TG_INVALID, "column '%s': the default is not valid UTF-8",
                          column->name);
    } else if (strcmp(text, "\\N") == 0) {
        sql_lexer_fail_at(lexer, TG_INVALID, "\\N is the NULL marker; use DEFAULT NULL");
    } else {
        buf_append_str(out, text);
    }
}

static bool is_zero_date(struct column_type type, const char *text)
{
    return (type.kind == TYPE_DATE || type.kind == TYPE_DATETIME) && text[0] == '0' &&
           text[strspn(text, "0-:. ")] == '\0';
}

static int parse_constant(struct sql_lexer *lexer, struct schema_column *column)
{
    bool minus = sql_lexer_take(lexer, "-");

    if ((minus || sql_lexer_take(lexer, "+")) && lexer->token.kind != SQL_NUMBER)
        return sql_lexer_fail(lexer, "a number");
    const char *text = constant_text(lexer, column->type);
    if (text == NULL)
        return sql_lexer_fail(lexer, "a default value of the column's type");
    if (lexer->token.kind != SQL_STRING && declared_type_has_members(column))
        return sql_lexer_fail(lexer, "a member in quotes");
    if (is_zero_date(column->type, text)) {
        column->has_zero_default = true;
        sql_lexer_step(lexer);
        return lexer->err;
    }
    struct buf stored = BUF_INIT;
    buf_append_str(&stored, minus ? "-" : "");
    append_constant(lexer, column, text, &stored);
    /* The rows that precede an added column get its default without a load. */
    if (declared_type_is_time(column))
        declared_value_normalize(column, &stored);
    if (buf_cstr(&stored) == NULL || (column->default_text = strdup(buf_cstr(&stored))) == NULL)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    buf_close(&stored);
    column->default_kind = DEFAULT_TEXT;
    sql_lexer_step(lexer);
    return lexer->err;
}

static bool take_now(struct sql_lexer *lexer)
{
    return sql_lexer_take(lexer, "CURRENT_TIMESTAMP") || sql_lexer_take(lexer, "NOW") ||
           sql_lexer_take(lexer, "LOCALTIMESTAMP") || sql_lexer_take(lexer, "LOCALTIME");
}

/* Parses what follows the name of a function that returns the current time, and returns its precision. */
static uint8_t parse_now(struct sql_lexer *lexer, const struct schema_column *column)
{
    struct tg_errmsg reason;
    uint8_t scale = 0;

    if (schema_check_default_now(column, &reason) != 0)
        sql_lexer_fail_at(lexer, tg_cause(TG_INVALID, &reason), "%s", reason.text);
    if (!sql_lexer_take(lexer, "("))
        return 0;
    if (!sql_lexer_is(lexer, ")"))
        scale =
            (uint8_t)sql_type_parameter(lexer, "the precision of the default", column->type.scale);
    sql_lexer_expect(lexer, ")");
    return scale;
}

static int parse_default(struct sql_lexer *lexer, struct schema_column *column)
{
    const bool is_date = sql_lexer_is(lexer, "CURRENT_DATE") || sql_lexer_is(lexer, "CURDATE");

    if (sql_lexer_take(lexer, "NULL")) {
        column->default_kind = DEFAULT_NULL;
        return 0;
    }
    if (is_date && column->type.kind != TYPE_DATE)
        return sql_lexer_fail_at(lexer, TG_INVALID,
                                 "column '%s': DEFAULT CURRENT_DATE requires the type DATE",
                                 column->name);
    if (is_date)
        sql_lexer_step(lexer);
    else if (!take_now(lexer))
        return parse_constant(lexer, column);
    column->default_kind = DEFAULT_NOW;
    column->default_scale = parse_now(lexer, column);
    return lexer->err;
}

/* What follows ON. */
static void parse_on_update(struct sql_lexer *lexer, struct schema_column *column)
{
    if (sql_lexer_expect(lexer, "UPDATE") == 0 && !take_now(lexer))
        sql_lexer_fail(lexer, "CURRENT_TIMESTAMP");
    parse_now(lexer, column);
    column->updates_now = true;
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
    static const char *const attributes[] = {"GENERATED ALWAYS AS", "AS (generated column)",
                                             "INVISIBLE", NULL};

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

static void parse_attributes(struct sql_lexer *lexer, struct statement *stmt,
                             struct schema_column *column, struct column_form *form)
{
    bool has_nullability = false;
    bool is_auto_implied = column->default_kind == DEFAULT_AUTO_INCREMENT; /* by SERIAL */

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
        } else if (column->default_kind == DEFAULT_NONE && !column->has_zero_default &&
                   sql_lexer_take(lexer, "DEFAULT")) {
            const bool is_enclosed = sql_lexer_take(lexer, "(");

            if (parse_default(lexer, column) == 0 && is_enclosed)
                sql_lexer_expect(lexer, ")");
        } else if (!column->updates_now && sql_lexer_take(lexer, "ON")) {
            parse_on_update(lexer, column);
        } else if ((column->default_kind == DEFAULT_NONE || is_auto_implied) &&
                   sql_lexer_take(lexer, "AUTO_INCREMENT")) {
            is_auto_implied = false;
            parse_auto_increment(lexer, column);
            column->nullable &= has_nullability;
        } else if (column->comment == NULL && sql_lexer_take(lexer, "COMMENT")) {
            sql_lexer_string(lexer, "a comment in quotes", &column->comment);
        } else if (!ddl_mysql_take_attribute(lexer, stmt, column, form) &&
                   (column->rule != RULE_UNSPECIFIED || !take_aggregation(lexer, column))) {
            return;
        }
    }
}

/* Generated values are BIGINT. */
static void widen_auto_column(struct statement *stmt, struct schema_column *column,
                              bool was_unsigned)
{
    const uint8_t kind = column->type.kind;

    if (was_unsigned)
        ddl_warn(stmt, "Column '%s' is a BIGINT, which refuses values of 2^63 and above.",
                 column->name);
    if (was_unsigned || (kind >= TYPE_TINYINT && kind < TYPE_BIGINT))
        column->type = (struct column_type){.kind = TYPE_BIGINT};
}

/* Whether the text of a time begins with a year of four digits, and that year is after 1970. */
static bool is_after_1970(const char *time)
{
    return strspn(time, "0123456789") == 4 && strncmp(time, "1970", 4) > 0;
}

/* Parses the type and the attributes. */
static void parse_definition(struct sql_lexer *lexer, struct statement *stmt,
                             struct schema_column *column, struct column_form *form)
{
    const bool is_bigint = sql_lexer_is(lexer, "BIGINT") || sql_lexer_is(lexer, "INT8") ||
                           sql_lexer_is(lexer, "SERIAL");

    ddl_mysql_parse_type(lexer, stmt, column, form);
    parse_attributes(lexer, stmt, column, form);
    if (lexer->err != 0)
        return;
    /* A marked column is a copy of one of ours, whose values need no conversion. */
    if (!form->is_marked) {
        const enum declared_kind kind = declared_type_of(column).kind;

        /* These do not depend on the dialect, and the values of partitions need them. */
        column->is_normalized = kind == DECLARED_UUID || kind == DECLARED_SET;
        if (declared_type_is_timestamp(column) && column->default_text != NULL) {
            memcpy(stmt->timestamp_column, column->name, sizeof stmt->timestamp_column);
            stmt->has_early_timestamps |= !is_after_1970(column->default_text);
        }
    }
    if (column->default_kind == DEFAULT_AUTO_INCREMENT && column->bits == 0 &&
        declared_type_of(column).kind != DECLARED_YEAR)
        widen_auto_column(stmt, column, is_bigint && column->type.kind != TYPE_BIGINT);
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
    return err != 0 ? err : declared_type_check_default(column, msg);
}

int ddl_column_parse(struct sql_lexer *lexer, struct statement *stmt, struct column_form *form)
{
    struct schema_column column = {.nullable = true, .rule = RULE_UNSPECIFIED};
    struct tg_errmsg reason = {0};
    struct sql_token start = lexer->token;

    sql_lexer_name(lexer, "a column name", column.name, sizeof column.name);
    parse_definition(lexer, stmt, &column, form);
    if (!sql_lexer_is(lexer, ",") && !sql_lexer_is(lexer, ")"))
        sql_lexer_fail(lexer, "',' or ')' after the column definition");
    int err = lexer->err == 0 ? add_column(&stmt->schema, &column, &reason) : 0;
    if (err != 0) {
        lexer->token = start;
        sql_lexer_fail_at(lexer, tg_cause(err, &reason), "%s", reason.text);
    }
    free(column.default_text);
    free(column.comment);
    free(column.mysql_type);
    free(column.tree);
    return lexer->err;
}

int ddl_column_parse_change(struct sql_lexer *lexer, struct statement *stmt,
                            struct column_change *change)
{
    struct schema_column *column = &change->column;
    struct sql_token start = lexer->token;
    struct tg_errmsg reason = {0};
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
        struct column_form *form = &stmt->forms[change - stmt->change.list];

        column->type.kind = 0;
        parse_definition(lexer, stmt, column, form);
        column->is_key |= form->is_primary;
    }
    column->is_binary = column->type.kind == TYPE_VARBINARY;
    change->has_rule = column->rule != RULE_UNSPECIFIED;
    if (!change->has_rule)
        column->rule = RULE_REPLACE;
    if (lexer->err != 0)
        return lexer->err;
    schema_init(&scratch);
    int err = check_not_hidden(change->new_name, &reason);
    if (err != 0 || (err = add_column(&scratch, column, &reason)) != 0) {
        lexer->token = start;
        sql_lexer_fail_at(lexer, tg_cause(err, &reason), "%s", reason.text);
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
        return sql_lexer_fail_at(lexer, repeated ? CAUSE_DUPLICATE_COLUMN : CAUSE_UNKNOWN_COLUMN,
                                 "%s column '%s'", repeated ? "duplicate" : "unknown", name);
    return sql_lexer_fail_at(lexer, TG_LIMIT, "more than %u columns", max);
}

int ddl_column_add_sequence(struct sql_lexer *lexer, struct schema *schema, const char *type)
{
    struct schema_column column = {
        .name = COLUMN_NAME_SEQUENCE, .nullable = true, .rule = RULE_UNSPECIFIED};
    struct tg_errmsg reason = {0};
    struct sql_lexer inner;

    sql_lexer_open(&inner, type, strlen(type), &reason);
    sql_type_parse(&inner, &column.type);
    if (inner.err != 0 || inner.token.kind != SQL_END)
        sql_lexer_fail_at(lexer, TG_INVALID, "unknown sequence type '%.64s'", type);
    else if (schema_add_column(schema, &column, &reason) != 0)
        sql_lexer_fail_at(lexer, tg_cause(TG_INVALID, &reason), "%s", reason.text);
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
