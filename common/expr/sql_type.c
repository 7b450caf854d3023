/* SPDX-License-Identifier: Apache-2.0 */
/* Parses type names. */
#include "common/expr/sql_type.h"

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

uint32_t sql_type_parameter(struct sql_lexer *lexer, const char *what, uint32_t max)
{
    uint64_t value = 0;

    sql_lexer_uint(lexer, what, max, &value);
    return (uint32_t)value;
}

static void parse_type_parameters(struct sql_lexer *lexer, struct column_type *type)
{
    switch (type->kind) {
    case TYPE_CHAR:
    case TYPE_VARCHAR:
        if (!sql_lexer_take(lexer, "*"))
            type->length = sql_type_parameter(lexer, "a length in bytes", UINT32_MAX);
        break;
    case TYPE_DECIMAL:
        type->precision = (uint8_t)sql_type_parameter(lexer, "a precision", UINT8_MAX);
        type->scale = 0;
        if (sql_lexer_take(lexer, ","))
            type->scale = (uint8_t)sql_type_parameter(lexer, "a scale", UINT8_MAX);
        break;
    case TYPE_DATETIME:
        type->scale = (uint8_t)sql_type_parameter(lexer, "a precision", UINT8_MAX);
        break;
    default: /* Doris ignores display widths such as INT(11) and DOUBLE(10,2). */
        do
            sql_type_parameter(lexer, "a display width", UINT32_MAX);
        while (sql_lexer_take(lexer, ","));
    }
    sql_lexer_expect(lexer, ")");
}

int sql_type_parse(struct sql_lexer *lexer, struct column_type *type)
{
    sql_lexer_reject(lexer, "the type", unsupported_types);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (!sql_lexer_take(lexer, types[i].name))
            continue;
        *type = types[i].type;
        if (type->kind == TYPE_DOUBLE)
            sql_lexer_take(lexer, "PRECISION");
        if (sql_lexer_take(lexer, "("))
            parse_type_parameters(lexer, type);
        return lexer->err;
    }
    return sql_lexer_fail(lexer, "a column type");
}
