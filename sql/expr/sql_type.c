/* SPDX-License-Identifier: Apache-2.0 */
/* Parses type names. */
#include "sql/expr/sql_type.h"

#include <float.h>
#include <string.h>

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
    {"DEC", {.kind = TYPE_DECIMAL, .precision = 38, .scale = 9}},
    {"FIXED", {.kind = TYPE_DECIMAL, .precision = 38, .scale = 9}},
    {"DATE", {.kind = TYPE_DATE}},
    {"DATEV1", {.kind = TYPE_DATE}},
    {"DATEV2", {.kind = TYPE_DATE}},
    {"DATETIME", {.kind = TYPE_DATETIME}},
    {"DATETIMEV1", {.kind = TYPE_DATETIME}},
    {"DATETIMEV2", {.kind = TYPE_DATETIME}},
    {"CHAR", {.kind = TYPE_CHAR, .length = 1}},
    {"CHARACTER", {.kind = TYPE_CHAR, .length = 1}},
    {"VARCHAR", {.kind = TYPE_VARCHAR, .length = VARCHAR_LENGTH_MAX}},
    {"NCHAR", {.kind = TYPE_CHAR, .length = 1}},
    {"NVARCHAR", {.kind = TYPE_VARCHAR, .length = VARCHAR_LENGTH_MAX}},
    {"STRING", {.kind = TYPE_STRING}},
    {"TEXT", {.kind = TYPE_STRING}},
    {"BINARY", {.kind = TYPE_VARBINARY, .length = 1}},
    {"VARBINARY", {.kind = TYPE_VARBINARY, .length = STRING_BYTES_MAX}},
    {"TINYBLOB", {.kind = TYPE_VARBINARY, .length = UINT8_MAX}},
    {"BLOB", {.kind = TYPE_VARBINARY, .length = STRING_BYTES_MAX}},
    {"MEDIUMBLOB", {.kind = TYPE_VARBINARY, .length = STRING_BYTES_MAX}},
    {"LONGBLOB", {.kind = TYPE_VARBINARY, .length = STRING_BYTES_MAX}},
    {"JSON", {.kind = TYPE_JSON}},
    {"JSONB", {.kind = TYPE_JSON}},
    {"VARIANT", {.kind = TYPE_VARIANT}},
    {"IPV4", {.kind = TYPE_IPV4}},
    {"IPV6", {.kind = TYPE_IPV6}},
};

static const char *const unsupported_types[] = {"AGG_STATE", "ARRAY",          "BITMAP", "HLL",
                                                "MAP",       "QUANTILE_STATE", "STRUCT", "TIME",
                                                "TIMESTAMP", "TIMESTAMPTZ",    NULL};

uint32_t sql_type_parameter(struct sql_lexer *lexer, const char *what, uint32_t max)
{
    uint64_t value = 0;

    sql_lexer_uint(lexer, what, max, &value);
    return (uint32_t)value;
}

/* (bits) as in the SQL standard, or MySQL's (digits, decimals). The type holds at least that
 * precision; values are not rounded to it. */
static void parse_float_precision(struct sql_lexer *lexer, struct column_type *type)
{
    const uint32_t precision = sql_type_parameter(lexer, "a precision", UINT8_MAX);
    const bool is_decimal = sql_lexer_take(lexer, ",");

    if (is_decimal)
        sql_type_parameter(lexer, "a scale", precision);
    else if (precision > DBL_MANT_DIG)
        sql_lexer_fail_at(lexer, TG_INVALID,
                          "a floating-point type has at most %d bits; use DECIMAL", DBL_MANT_DIG);
    if (precision > (is_decimal ? FLT_DIG : FLT_MANT_DIG))
        type->kind = TYPE_DOUBLE;
}

static void parse_type_parameters(struct sql_lexer *lexer, struct column_type *type)
{
    switch (type->kind) {
    case TYPE_CHAR:
    case TYPE_VARCHAR:
    case TYPE_VARBINARY:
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
    case TYPE_FLOAT:
    case TYPE_DOUBLE:
        parse_float_precision(lexer, type);
        break;
    case TYPE_BOOLEAN:
    case TYPE_TINYINT:
    case TYPE_SMALLINT:
    case TYPE_INT:
    case TYPE_BIGINT:
    case TYPE_LARGEINT:
    case TYPE_STRING: /* as in MySQL's INT(11) and TEXT(100), which limit no value */
        sql_type_parameter(lexer, "a display width", UINT32_MAX);
        break;
    default:
        if (sql_type_parameter(lexer, "a parameter", UINT32_MAX) != 0)
            sql_lexer_fail_at(lexer, TG_INVALID, "this type has no length or precision; remove it");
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
        if (type->kind == TYPE_CHAR && sql_lexer_take(lexer, "VARYING"))
            *type = (struct column_type){.kind = TYPE_VARCHAR, .length = VARCHAR_LENGTH_MAX};
        if (type->kind == TYPE_VARIANT && sql_lexer_is(lexer, "<"))
            sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                              "VARIANT<...> is not supported; use VARIANT or STRUCT<...>");
        if (sql_lexer_take(lexer, "("))
            parse_type_parameters(lexer, type);
        return lexer->err;
    }
    return sql_lexer_fail(lexer, "a column type");
}

/* Appends the nodes of one type, which is a STRUCT's field if `named`. */
static struct column_type parse_node(struct sql_lexer *lexer, bool named, unsigned depth,
                                     struct buf *nodes)
{
    struct type_node node = {0};
    const size_t start = nodes->len;

    if (depth > TYPE_DEPTH_MAX)
        sql_lexer_fail_at(lexer, TG_LIMIT, "types are nested more than %d deep", TYPE_DEPTH_MAX);
    if (start / sizeof node >= TYPE_NODES_MAX)
        sql_lexer_fail_at(lexer, TG_LIMIT, "more than %d element types", TYPE_NODES_MAX);
    if (buf_extend(nodes, sizeof node) == NULL)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    if (named && sql_lexer_name(lexer, "a field name", node.name, sizeof node.name) == 0)
        sql_lexer_expect(lexer, ":");
    if (depth > 0 && sql_lexer_is(lexer, "TIMESTAMP"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "the type TIMESTAMP is not supported within an ARRAY, MAP or STRUCT; use "
                          "DATETIME there");

    if (sql_lexer_take(lexer, "ARRAY"))
        node.type.kind = TYPE_ARRAY;
    else if (sql_lexer_take(lexer, "MAP"))
        node.type.kind = TYPE_MAP;
    else if (sql_lexer_take(lexer, "STRUCT"))
        node.type.kind = TYPE_STRUCT;
    else
        sql_type_parse(lexer, &node.type);
    if (type_is_nested(node.type) && sql_lexer_expect(lexer, "<") == 0) {
        do
            parse_node(lexer, node.type.kind == TYPE_STRUCT, depth + 1, nodes);
        while (sql_lexer_take(lexer, ","));
        sql_lexer_expect(lexer, ">");
    }
    if (named && sql_lexer_take(lexer, "COMMENT")) {
        if (lexer->token.kind != SQL_STRING)
            sql_lexer_fail(lexer, "a comment in quotes");
        sql_lexer_step(lexer);
    }
    node.size = (uint32_t)((nodes->len - start) / sizeof node);
    if (lexer->err == 0)
        memcpy(nodes->data + start, &node, sizeof node);
    return node.type;
}

int sql_type_parse_tree(struct sql_lexer *lexer, struct column_type *type, struct type_node **tree,
                        uint32_t *count)
{
    struct buf nodes = BUF_INIT;

    *type = parse_node(lexer, false, 0, &nodes);
    if (lexer->err == 0 && type_is_nested(*type)) {
        size_t len;

        *tree = (void *)buf_take(&nodes, &len);
        *count = (uint32_t)(len / sizeof **tree);
    }
    buf_close(&nodes);
    return lexer->err;
}
