/* SPDX-License-Identifier: Apache-2.0 */
/* Conversions between types. The rarer ones go through text, and so agree with loads and reads. */
#include <math.h>
#include <stdlib.h>

#include "common/expr/decimal.h"
#include "common/expr/expr_node.h"
#include "common/model/type_convert.h"
#include "common/model/type_widen.h"

#define DOUBLE_EXACT_MAX 0x1p53 /* from here on, doubles skip integers */

static void print_batch(struct expr *e, uint32_t rows)
{
    const struct vector *from = e->args[0]->column;
    char text[TYPE_TEXT_MAX];

    for (uint32_t row = 0; row < rows; row++) {
        uint8_t state = expr_state_at(from, row);
        size_t len =
            state == EXPR_VALUE ? type_print(from->type, vector_fixed(from, row), text) : 0;
        expr_store(e, row, state, &(struct expr_value){.s = slice_of(text, len)});
    }
}

static void parse_batch(struct expr *e, uint32_t rows)
{
    const struct vector *from = e->args[0]->column;
    const struct type_rules rules = {.zone = e->program->env.zone,
                                     .exact = e->function->variant == EXPR_INEXACT};
    const char *text = (const char *)from->bytes;
    const uint32_t zero = 0;
    struct vector *to = &e->result;

    /* A row begins where the previous one ends. */
    uint64_t flags = type_convert_column(e->type, text, &zero, from->ends, 1, 1, &rules, to, NULL);
    if (rows > 1)
        flags |= type_convert_column(e->type, text, from->ends, from->ends + 1, 1, rows - 1, &rules,
                                     to, NULL);
    if (flags & (CONVERT_NOMEM | CONVERT_LIMIT)) {
        expr_no_memory(e->program);
        return;
    }
    for (uint32_t row = 0; (to->has_nulls || from->has_nulls) && row < rows; row++) {
        uint8_t state = expr_state_at(from, row);
        if (state == EXPR_VALUE && vector_is_null(to, row))
            state = (uint8_t)e->function->variant;
        if (state != EXPR_VALUE)
            expr_store(e, row, state, &(struct expr_value){.i = 0});
    }
}

/* CAST to CHAR(n) or VARCHAR(n) keeps n characters. */
static uint8_t text_to_text(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->s = v[0].s;
    if (e->type.kind != TYPE_CHAR && e->type.kind != TYPE_VARCHAR)
        return type_check_bytes(e->type, (const char *)out->s.data, out->s.len) == TYPE_BAD
                   ? EXPR_MALFORMED
                   : EXPR_VALUE;
    out->s.len = 0;
    for (uint32_t i = 0; i < e->type.length && out->s.len < v[0].s.len; i++)
        out->s.len = expr_next_char(v[0].s, out->s.len);
    return EXPR_VALUE;
}

static uint8_t to_boolean(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->i = e->args[0]->family == CLASS_REAL ? v[0].f != 0 : v[0].i != 0;
    return EXPR_VALUE;
}

static inline uint8_t exact_to_exact(struct expr *e, const struct expr_value *v,
                                     struct expr_value *out)
{
    const int scale = e->args[0]->type.scale;

    if (e->type.kind == TYPE_DECIMAL)
        return decimal_shift(v[0].i, e->type.scale - scale, &out->i) ? EXPR_VALUE : EXPR_OVERFLOW;
    out->i = scale == 0 ? v[0].i : v[0].i / decimal_power(scale);
    return EXPR_VALUE;
}
EXPR_BATCH(exact_to_exact, 1)

static inline uint8_t to_real(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct expr *from = e->args[0];

    if (from->family == CLASS_REAL) {
        out->f = v[0].f;
    } else if (v[0].i > -(INT64_C(1) << 53) && v[0].i < INT64_C(1) << 53 &&
               from->type.scale <= DECIMAL_PRECISION_64_MAX) {
        out->f = (double)(int64_t)v[0].i / (double)(int64_t)decimal_power(from->type.scale);
    } else { /* a division would round twice */
        char text[TYPE_TEXT_MAX];
        type_print(from->type, &(union type_value){.i128 = v[0].i}, text);
        out->f = strtod(text, NULL);
    }
    return e->type.kind == TYPE_FLOAT && isfinite(out->f) && isinf((float)out->f) ? EXPR_OVERFLOW
                                                                                  : EXPR_VALUE;
}
EXPR_BATCH(to_real, 1)

/* Rounds the number as it prints: 1.005 becomes 1.01, although the double is slightly less. */
static uint8_t round_printed(double value, int scale, __int128 *out)
{
    char text[TYPE_TEXT_MAX];
    size_t len = type_print(EXPR_TYPE(DOUBLE), &value, text);
    union type_value parsed;

    if (type_parse(decimal_type(DECIMAL_PRECISION_MAX, scale), text, len, NULL, &parsed) !=
        TYPE_PARSED)
        return EXPR_OVERFLOW;
    *out = parsed.i128;
    return EXPR_VALUE;
}

static inline uint8_t real_to_exact(struct expr *e, const struct expr_value *v,
                                    struct expr_value *out)
{
    const double value = v[0].f;

    if (!(fabs(value) < 0x1p127))
        return EXPR_OVERFLOW;
    if (e->function->variant == EXPR_INEXACT && fabs(value) >= DOUBLE_EXACT_MAX)
        return EXPR_INEXACT;
    if (e->type.kind != TYPE_DECIMAL) {
        out->i = fabs(value) < DOUBLE_EXACT_MAX ? (int64_t)value : (__int128)value;
        return EXPR_VALUE;
    }
    if (e->type.scale <= DECIMAL_PRECISION_64_MAX) { /* fast path: small, and not near a tie */
        double scaled = value * (double)(int64_t)decimal_power(e->type.scale);
        int64_t nearest = fabs(scaled) < 1e12 ? (int64_t)(scaled + copysign(0.5, scaled)) : 0;
        out->i = nearest;
        if (fabs(scaled - (double)nearest) < 0.499)
            return EXPR_VALUE;
    }
    return round_printed(value, e->type.scale, &out->i);
}
EXPR_BATCH(real_to_exact, 1)

/* YYYYMMDD or YYYYMMDDhhmmss. */
static uint8_t time_to_number(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint32_t date = type_datetime_date((int64_t)v[0].i);
    uint64_t seconds = type_datetime_us((int64_t)v[0].i) / 1000000;

    out->i = (date >> 9) * 10000 + (date >> 5 & 15) * 100 + (date & 31);
    if (e->args[0]->type.kind == TYPE_DATETIME)
        out->i = out->i * 1000000 + seconds / 3600 * 10000 + seconds / 60 % 60 * 100 + seconds % 60;
    return EXPR_VALUE;
}

static uint8_t copy(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    *out = v[0];
    return EXPR_VALUE;
}

/* `variant` is the state of a value that cannot be converted. */
static const struct expr_function PRINT = {.batch = print_batch};
static const struct expr_function PARSE = {.batch = parse_batch, .variant = EXPR_MALFORMED};
static const struct expr_function PARSE_EXACT = {.batch = parse_batch, .variant = EXPR_INEXACT};
static const struct expr_function TEXT_TO_TEXT = {.row = text_to_text};
static const struct expr_function TO_BOOLEAN = {.row = to_boolean};
static const struct expr_function TO_REAL = {.batch = to_real_batch};
static const struct expr_function EXACT_TO_EXACT = {.batch = exact_to_exact_batch};
static const struct expr_function REAL_TO_EXACT = {.batch = real_to_exact_batch};
static const struct expr_function REAL_TO_COLUMN = {.batch = real_to_exact_batch,
                                                    .variant = EXPR_INEXACT};
static const struct expr_function TIME_TO_NUMBER = {.row = time_to_number};
static const struct expr_function COPY = {.row = copy};

static struct expr *as_text(struct expr_program *p, struct expr *value)
{
    return type_is_bytes(value->type) ? value : expr_call(p, &PRINT, EXPR_TYPE(STRING), &value, 1);
}

struct expr *expr_cast(struct expr_program *p, struct expr *value, struct column_type type)
{
    if (p->err != 0)
        return NULL;
    if (type_equal(value->type, type))
        return value;
    const enum expr_class from = value->family, to = expr_class_of(type);
    const struct expr_function *function;

    if (type.kind == TYPE_STRING && !type_is_bytes(value->type))
        return as_text(p, value);
    if (from == CLASS_TIME && to == CLASS_TIME &&
        (type.kind == TYPE_DATE || type.scale >= value->type.scale)) {
        function = &COPY;
    } else if (from > CLASS_TIME || to >= CLASS_TIME) {
        value = as_text(p, value);
        function = type_is_bytes(type) ? &TEXT_TO_TEXT : &PARSE;
    } else if (from == CLASS_TIME) {
        return expr_cast(p, expr_call(p, &TIME_TO_NUMBER, EXPR_TYPE(BIGINT), &value, 1), type);
    } else if (type.kind == TYPE_BOOLEAN) {
        function = &TO_BOOLEAN;
    } else if (to == CLASS_REAL) {
        function = &TO_REAL;
    } else {
        function = from == CLASS_REAL ? &REAL_TO_EXACT : &EXACT_TO_EXACT;
    }
    return expr_call(p, function, type, &value, 1);
}

struct expr *expr_assign(struct expr_program *p, struct expr *value, struct column_type type,
                         bool exact)
{
    if (p->err != 0)
        return NULL;
    if (type_is_bytes(type))
        return as_text(p, value);
    const bool to_exact = expr_class_of(type) == CLASS_EXACT && type.kind != TYPE_BOOLEAN;
    if (to_exact && value->family == CLASS_REAL) {
        if (!exact)
            return expr_call(p, &REAL_TO_COLUMN, type, &value, 1);
        /* 16 whole digits hold every accepted double; the fraction is checked below. */
        value = expr_call(p, &REAL_TO_COLUMN, decimal_type(16, 22), &value, 1);
    } else if (!exact || type_equal(value->type, type) ||
               (to_exact && value->family != CLASS_TEXT && value->type.scale <= type.scale)) {
        return expr_cast(p, value, type);
    }
    value = value != NULL ? as_text(p, value) : NULL;
    return expr_call(p, &PARSE_EXACT, type, &value, 1);
}
