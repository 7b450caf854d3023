/* SPDX-License-Identifier: Apache-2.0 */
/* TIME, ENUM and SET values are stored as text, which has another order than the values. Equal times of one
 * precision have equal text, so a test for equality stays one on text and can use keys and indexes. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/catalog/declared_type.h"
#include "sql/expr/expr_node.h"

struct expr *expr_declare(struct expr *e, const struct schema_column *column)
{
    if (e == NULL || column == NULL || column->mysql_type == NULL)
        return e;
    if (declared_type_is_time(column) || declared_type_is_uuid(column) ||
        declared_type_has_members(column)) {
        e->source = e->declared = column;
        return e;
    }
    e->is_timestamp = declared_type_is_timestamp(column);
    const enum declared_kind kind = declared_type_of(column).kind;
    if (e->is_timestamp || kind == DECLARED_YEAR ||
        (kind == DECLARED_LENGTH && column->is_normalized))
        e->source = column;
    return e;
}

const struct schema_column *expr_source(const struct expr *e)
{
    return e != NULL ? e->source : NULL;
}

static struct slice without_padding(struct slice text)
{
    while (text.len > 0 && text.data[text.len - 1] == ' ')
        text.len--;
    return text;
}

static uint8_t trim_member(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->s = without_padding(v[0].s);
    return EXPR_VALUE;
}

void expr_adapt_constants(struct expr_program *p, struct expr **args, uint32_t count)
{
    static const struct expr_function TRIM_MEMBERS = {"CHAR", .row = trim_member};

    for (uint32_t i = 0; i < count && p->err == 0; i++) {
        const struct expr *other = args[i == 0 && count == 2];

        if (other->source == other->declared || other->is_timestamp)
            continue;
        if (args[i]->set_rows > 0 && other->family == CLASS_TEXT)
            args[i] = expr_call(p, &TRIM_MEMBERS, EXPR_TYPE(STRING), &args[i], 1);
        if (args[i] == NULL || !args[i]->is_constant || vector_is_null(args[i]->column, 0))
            continue;
        struct expr_value value = expr_constant(args[i]);
        if (other->family == CLASS_TEXT && args[i]->type.kind != TYPE_VARBINARY) {
            const size_t len = value.s.len;

            value.s = without_padding(value.s);
            if (value.s.len < len)
                args[i] = expr_literal(p, EXPR_TYPE(STRING), &value);
        } else if (args[i]->type.kind <= TYPE_BIGINT && value.i > 0 && value.i < 100 &&
                   p->refuses_ambiguous_comparisons) { /* MySQL would add a century */
            expr_fail(p, TG_INVALID, "YEAR column '%s' is compared with %d; write all four digits",
                      other->source->name, (int)value.i);
        }
    }
}

const struct schema_column *expr_declared(const struct expr *e)
{
    return e != NULL ? e->declared : NULL;
}

static uint8_t parse_time(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    int64_t us;

    (void)e;
    if (!declared_time_parse(v[0].s, &us))
        return EXPR_NULL;
    out->i = us;
    return EXPR_VALUE;
}

static uint8_t print_time(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    char text[TYPE_TEXT_MAX];

    buf_append(&e->program->text, text,
               declared_time_print((int64_t)v[0].i, (unsigned)v[1].i, text));
    return expr_return_text(e, out);
}

static uint8_t normalize_uuid(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    declared_uuid_normalize(v[0].s, &e->program->text);
    return expr_return_text(e, out);
}

struct expr *expr_uuid_operand(struct expr_program *p, struct expr *e)
{
    static const struct expr_function NORMALIZE = {"UUID", .row = normalize_uuid};

    if (e->family != CLASS_TEXT || type_is_document(e->type) || declared_type_is_uuid(e->declared))
        return e;
    if (e->type.kind == TYPE_VARBINARY)
        return expr_fail(p, TG_UNSUPPORTED,
                         "a UUID cannot be compared with a binary value; use hex()");
    if (e->is_constant) { /* a long IN list should not cost a call for each value */
        const struct slice text = vector_bytes(e->column, 0);

        buf_clear(&p->text);
        declared_uuid_normalize(text, &p->text);
        const bool is_normal = slice_equal(text, buf_slice(&p->text));
        buf_clear(&p->text);
        if (is_normal)
            return e;
    }
    return expr_call(p, &NORMALIZE, EXPR_TYPE(STRING), &e, 1);
}

static void open_members(struct expr *e)
{
    e->data = tg_must_calloc(1, sizeof(struct declared_type));
    if (declared_type_open(e->data, e->args[0]->declared) != 0)
        expr_no_memory(e->program);
}

static void close_members(void *data)
{
    declared_type_close(data);
    free(data);
}

static uint8_t member_number(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->i = declared_member_number(e->data, v[0].s);
    return EXPR_VALUE;
}

static uint8_t boolean_digit(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    union type_value truth;
    const bool is_word = type_parse(EXPR_TYPE(BOOLEAN), (const char *)v[0].s.data, v[0].s.len, NULL,
                                    &truth) == TYPE_PARSED;

    (void)e;
    out->s = is_word ? slice_str(truth.i8 ? "1" : "0") : v[0].s;
    return EXPR_VALUE;
}

struct expr *expr_boolean_digit(struct expr_program *p, struct expr *e)
{
    static const struct expr_function DIGIT = {"BOOLEAN", .row = boolean_digit};

    return e != NULL && e->family == CLASS_TEXT && !type_is_document(e->type)
               ? expr_call(p, &DIGIT, e->type, &e, 1)
               : e;
}

static const struct expr_function PARSE_TIME = {"TIME", .row = parse_time};
static const struct expr_function PRINT_TIME = {"TIME", .row = print_time};
static const struct expr_function MEMBER_NUMBER = {
    "ENUM", .row = member_number, .prepare = open_members, .release = close_members};

struct expr *expr_declared_key(struct expr_program *p, struct expr *e)
{
    if (expr_declared(e) == NULL || declared_type_is_uuid(e->declared))
        return e;
    return declared_type_is_time(e->declared)
               ? expr_call(p, &PARSE_TIME, EXPR_TYPE(BIGINT), &e, 1)
               : expr_call(p, &MEMBER_NUMBER, EXPR_TYPE(LARGEINT), &e, 1);
}

struct expr *expr_time_of_key(struct expr_program *p, struct expr *key,
                              const struct schema_column *column)
{
    struct expr_value scale = {.i = declared_time_scale(column)};
    struct expr *args[] = {key, expr_literal(p, EXPR_TYPE(TINYINT), &scale)};

    return expr_declare(expr_call(p, &PRINT_TIME, column->type, args, 2), column);
}

struct expr *expr_refuse_declared(struct expr_program *p, const struct schema_column *column)
{
    if (declared_type_is_uuid(column))
        return expr_fail(p, TG_UNSUPPORTED,
                         "UUID column '%s' is not a number; compare it with a string",
                         column->name);
    if (declared_type_is_time(column))
        return expr_fail(
            p, TG_UNSUPPORTED,
            "TIME column '%s' is not a number or a date, and can be compared only with another "
            "TIME or a valid constant such as '12:30:00'; use time_to_sec()",
            column->name);
    return expr_fail(p, TG_UNSUPPORTED,
                     "column '%s' as a number could mean a member or its position; compare it with "
                     "a string, or CAST it to STRING first",
                     column->name);
}

struct expr *expr_time_operand(struct expr_program *p, struct expr *e,
                               const struct schema_column *column, bool as_key)
{
    const unsigned scale = declared_time_scale(column);
    char text[TYPE_TEXT_MAX];
    int64_t us;

    if (declared_type_is_time(e->declared)) {
        if (as_key)
            return expr_declared_key(p, e);
        return declared_time_scale(e->declared) == scale
                   ? e
                   : expr_time_of_key(p, expr_declared_key(p, e), column);
    }
    if (!e->is_constant)
        return expr_refuse_declared(p, column);
    struct expr_value value = expr_constant(e);
    if (value.state == EXPR_VALUE) {
        if (e->family != CLASS_TEXT || !declared_time_parse(value.s, &us))
            return expr_refuse_declared(p, column);
        if (as_key)
            value.i = us;
        else
            value.s = slice_of(text, declared_time_print(us, scale, text));
    }
    return expr_literal(p, as_key ? EXPR_TYPE(BIGINT) : column->type, &value);
}
