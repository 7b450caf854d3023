/* SPDX-License-Identifier: Apache-2.0 */
/* Parses column types, defaults and attributes. */
#include "coordinator/sql/ddl_column.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Prefix of Doris's hidden columns, to which loads give a special meaning. */
#define HIDDEN_PREFIX "__DORIS_"

/* ---- types ---- */

/* Each type name, with the parameters it has when none are given. */
static const struct {
    const char *name;
    struct column_type type;
} types[] = {
    {"BOOLEAN", {.kind = TYPE_BOOLEAN}},
    {"BOOL", {.kind = TYPE_BOOLEAN}},
    {"TINYINT", {.kind = TYPE_TINYINT}},
    {"SMALLINT", {.kind = TYPE_SMALLINT}},
    {"INT", {.kind = TYPE_INT}},
    {"INTEGER", {.kind = TYPE_INT}},
    {"BIGINT", {.kind = TYPE_BIGINT}},
    {"LARGEINT", {.kind = TYPE_LARGEINT}},
    {"FLOAT", {.kind = TYPE_FLOAT}},
    {"DOUBLE", {.kind = TYPE_DOUBLE}},
    {"REAL", {.kind = TYPE_DOUBLE}},
    {"DECIMAL", {.kind = TYPE_DECIMAL, .precision = 38, .scale = 9}},
    {"DECIMALV2", {.kind = TYPE_DECIMAL, .precision = 9}},
    {"DECIMALV3", {.kind = TYPE_DECIMAL, .precision = 38, .scale = 9}},
    {"NUMERIC", {.kind = TYPE_DECIMAL, .precision = 38, .scale = 9}},
    {"DATE", {.kind = TYPE_DATE}},
    {"DATEV1", {.kind = TYPE_DATE}},
    {"DATEV2", {.kind = TYPE_DATE}},
    {"DATETIME", {.kind = TYPE_DATETIME}},
    {"DATETIMEV1", {.kind = TYPE_DATETIME}},
    {"DATETIMEV2", {.kind = TYPE_DATETIME}},
    {"CHAR", {.kind = TYPE_CHAR, .length = 1}},
    {"CHARACTER", {.kind = TYPE_CHAR, .length = 1}},
    {"VARCHAR", {.kind = TYPE_VARCHAR, .length = VARCHAR_LENGTH_MAX}},
    {"STRING", {.kind = TYPE_STRING}},
    {"TEXT", {.kind = TYPE_STRING}},
    {"JSON", {.kind = TYPE_JSON}},
    {"JSONB", {.kind = TYPE_JSON}},
};

static const char *const unsupported_types[] = {
    "AGG_STATE", "ARRAY",       "BITMAP",         "HLL",     "IPV4",
    "IPV6",      "MAP",         "QUANTILE_STATE", "STRUCT",  "TIME",
    "TIMESTAMP", "TIMESTAMPTZ", "VARBINARY",      "VARIANT", NULL};

static uint32_t parse_uint(struct ddl_lexer *lexer, const char *what, uint32_t max)
{
    uint64_t value = 0;

    ddl_lexer_uint(lexer, what, max, &value);
    return (uint32_t)value;
}

static void parse_type_parameters(struct ddl_lexer *lexer, struct column_type *type)
{
    switch (type->kind) {
    case TYPE_CHAR:
    case TYPE_VARCHAR:
        if (!ddl_lexer_take(lexer, "*"))
            type->length = parse_uint(lexer, "a length in bytes", UINT32_MAX);
        break;
    case TYPE_DECIMAL:
        type->precision = (uint8_t)parse_uint(lexer, "a precision", UINT8_MAX);
        type->scale = 0;
        if (ddl_lexer_take(lexer, ","))
            type->scale = (uint8_t)parse_uint(lexer, "a scale", UINT8_MAX);
        break;
    case TYPE_DATETIME:
        type->scale = (uint8_t)parse_uint(lexer, "a precision", UINT8_MAX);
        break;
    default: /* Doris ignores display widths such as INT(11) and DOUBLE(10,2). */
        do
            parse_uint(lexer, "a display width", UINT32_MAX);
        while (ddl_lexer_take(lexer, ","));
    }
    ddl_lexer_expect(lexer, ")");
}

static int parse_type(struct ddl_lexer *lexer, struct column_type *type)
{
    ddl_lexer_reject(lexer, "the type", unsupported_types);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (!ddl_lexer_take(lexer, types[i].name))
            continue;
        *type = types[i].type;
        if (type->kind == TYPE_DOUBLE)
            ddl_lexer_take(lexer, "PRECISION");
        if (ddl_lexer_take(lexer, "("))
            parse_type_parameters(lexer, type);
        return lexer->err;
    }
    return ddl_lexer_fail(lexer, "a column type");
}

/* ---- defaults ---- */

/* Returns the value of the current token as text, or NULL if it is not a constant. */
static const char *constant_text(const struct ddl_lexer *lexer, struct column_type type)
{
    if (lexer->token.kind == DDL_STRING || lexer->token.kind == DDL_NUMBER)
        return lexer->token.text;
    if (ddl_lexer_is(lexer, "TRUE"))
        return type_is_bytes(type) ? "true" : "1";
    if (ddl_lexer_is(lexer, "FALSE"))
        return type_is_bytes(type) ? "false" : "0";
    if (type.kind != TYPE_DOUBLE)
        return NULL;
    if (ddl_lexer_is(lexer, "PI"))
        return "3.141592653589793";
    return ddl_lexer_is(lexer, "E") ? "2.718281828459045" : NULL;
}

static int parse_constant(struct ddl_lexer *lexer, struct schema_column *column)
{
    bool minus = ddl_lexer_take(lexer, "-");

    if ((minus || ddl_lexer_take(lexer, "+")) && lexer->token.kind != DDL_NUMBER)
        return ddl_lexer_fail(lexer, "a number");
    const char *text = constant_text(lexer, column->type);
    if (text == NULL)
        return ddl_lexer_fail(lexer, "a default value of the column's type");
    if (strcmp(text, "\\N") == 0)
        return ddl_lexer_fail_at(lexer, TG_INVALID, "\\N is the NULL marker; use DEFAULT NULL");
    size_t size = strlen(text) + 2;
    column->default_text = malloc(size);
    if (column->default_text == NULL)
        return ddl_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    snprintf(column->default_text, size, "%s%s", minus ? "-" : "", text);
    column->default_kind = DEFAULT_TEXT;
    ddl_lexer_step(lexer);
    return lexer->err;
}

static int parse_default(struct ddl_lexer *lexer, struct schema_column *column)
{
    if (ddl_lexer_take(lexer, "NULL")) {
        column->default_kind = DEFAULT_NULL;
        return 0;
    }
    if (ddl_lexer_is(lexer, "CURRENT_DATE") && column->type.kind != TYPE_DATE)
        return ddl_lexer_fail_at(lexer, TG_INVALID,
                                 "column '%s': DEFAULT CURRENT_DATE requires the type DATE",
                                 column->name);
    if (!ddl_lexer_take(lexer, "CURRENT_DATE") && !ddl_lexer_take(lexer, "CURRENT_TIMESTAMP") &&
        !ddl_lexer_take(lexer, "NOW"))
        return parse_constant(lexer, column);
    column->default_kind = DEFAULT_NOW;
    if (!ddl_lexer_take(lexer, "("))
        return lexer->err;
    if (!ddl_lexer_is(lexer, ")"))
        column->default_scale =
            (uint8_t)parse_uint(lexer, "the precision of the default", column->type.scale);
    return ddl_lexer_expect(lexer, ")");
}

/* ---- attributes ---- */

static void reject_unsupported_attribute(struct ddl_lexer *lexer)
{
    static const char *const aggregations[] = {
        "SUM",     "MIN",       "MAX",          "REPLACE",        "REPLACE_IF_NOT_NULL",
        "GENERIC", "HLL_UNION", "BITMAP_UNION", "QUANTILE_UNION", NULL};
    static const char *const attributes[] = {
        "AUTO_INCREMENT", "ON UPDATE", "GENERATED ALWAYS AS", "AS (generated column)", "UNSIGNED",
        "PRIMARY KEY",    NULL};

    ddl_lexer_reject(lexer, "the aggregation type", aggregations);
    ddl_lexer_reject(lexer, "the column attribute", attributes);
}

static void parse_attributes(struct ddl_lexer *lexer, struct schema_column *column)
{
    bool has_nullability = false;

    /* A repeated attribute matches no branch, so it cannot override the first. */
    while (lexer->err == 0 && !ddl_lexer_is(lexer, ",") && !ddl_lexer_is(lexer, ")")) {
        reject_unsupported_attribute(lexer);
        if (!column->is_key && ddl_lexer_take(lexer, "KEY")) {
            column->is_key = true;
        } else if (!has_nullability &&
                   (ddl_lexer_is(lexer, "NOT") || ddl_lexer_is(lexer, "NULL"))) {
            has_nullability = true;
            column->nullable = !ddl_lexer_take(lexer, "NOT");
            ddl_lexer_expect(lexer, "NULL");
        } else if (column->default_kind == DEFAULT_NONE && ddl_lexer_take(lexer, "DEFAULT")) {
            parse_default(lexer, column);
        } else if (column->comment == NULL && ddl_lexer_take(lexer, "COMMENT")) {
            ddl_lexer_string(lexer, "a comment in quotes", &column->comment);
        } else {
            ddl_lexer_fail(lexer, "',' or ')' after the column definition");
        }
    }
}

static int add_column(struct schema *schema, const struct schema_column *column,
                      struct tg_errmsg *msg)
{
    static const struct type_rules exact = {.exact = true};
    const char *text = column->default_text;
    union type_value value;

    if (strncasecmp(column->name, HIDDEN_PREFIX, strlen(HIDDEN_PREFIX)) == 0)
        return tg_fail(msg, TG_INVALID, "column name '%s' is reserved for hidden columns",
                       column->name);
    int err = schema_add_column(schema, column, msg);
    if (err == 0 && text != NULL && !type_is_bytes(column->type) &&
        type_parse(column->type, text, strlen(text), &exact, &value) == TYPE_INEXACT)
        return tg_fail(msg, TG_INVALID,
                       "column '%s': default '%.64s' is more precise than its type", column->name,
                       text);
    return err;
}

int ddl_column_parse(struct ddl_lexer *lexer, struct schema *schema)
{
    struct schema_column column = {.nullable = true};
    struct tg_errmsg reason = {{0}};
    struct ddl_token start = lexer->token;

    ddl_lexer_name(lexer, "a column name", column.name, sizeof column.name);
    if (strcasecmp(column.name, "PRIMARY") == 0 && ddl_lexer_is(lexer, "KEY"))
        ddl_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "PRIMARY KEY is not supported; use UNIQUE KEY(...) after the column list");
    parse_type(lexer, &column.type);
    parse_attributes(lexer, &column);
    int err = lexer->err == 0 ? add_column(schema, &column, &reason) : 0;
    if (err != 0) {
        lexer->token = start;
        ddl_lexer_fail_at(lexer, err, "%s", reason.text);
    }
    free(column.default_text);
    free(column.comment);
    return lexer->err;
}
