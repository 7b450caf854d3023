/* SPDX-License-Identifier: Apache-2.0 */
/* Comparisons, three-valued logic and conditionals. */
#include <math.h>

#include "common/base/endian.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/expr_set.h"

enum { LESS = EXPR_LESS, EQUAL = EXPR_EQUAL, GREATER = EXPR_GREATER };

/* Orders two arguments that have values. NaN is the largest number, as in type_compare. */
static EXPR_INLINE int order(const struct expr *e, const struct expr_value *v, uint32_t a,
                             uint32_t b)
{
    const struct expr *x = e->args[a], *y = e->args[b];
    int sign;

    if (x->family == CLASS_TEXT)
        sign = slice_compare(v[a].s, v[b].s);
    else if (x->family == CLASS_REAL)
        sign = (v[a].f > v[b].f) - (v[a].f < v[b].f) + !isnan(v[b].f) - !isnan(v[a].f);
    else if (x->family == CLASS_EXACT && x->type.scale != y->type.scale)
        sign = decimal_compare(v[a].i, x->type.scale, v[b].i, y->type.scale);
    else
        sign = (v[a].i > v[b].i) - (v[a].i < v[b].i);
    return 1 << ((sign >= 0) + (sign > 0));
}

static inline uint8_t compare(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->i = (order(e, v, 0, 1) & e->function->variant) != 0;
    return EXPR_VALUE;
}
EXPR_BATCH(compare, 2)

/* Converts a constant to the representation of `column`. False if that cannot hold it exactly. */
static bool as_stored(const struct expr *column, const struct expr *constant, struct expr_value *v)
{
    *v = expr_constant(constant);
    if (v->state != EXPR_VALUE)
        return false;
    if (column->family == CLASS_EXACT)
        return constant->type.scale <= column->type.scale &&
               decimal_shift(v->i, column->type.scale - constant->type.scale, &v->i) &&
               v->i >= column->min && v->i <= column->max;
    if (column->layout == LAYOUT_DATE) {
        const int64_t time = (int64_t)v->i;
        v->i = type_datetime_date(time);
        return type_datetime_us(time) == 0;
    }
    return column->family != CLASS_REAL || !isnan(v->f);
}

/* Written with < and <=, so that NaN is greater than the constant. */
#define COMPARE_ALL(T, constant)                         \
    do {                                                 \
        const T *restrict x = (const void *)from->fixed; \
        if (accepted == LESS)                            \
            for (size_t i = 0; i < rows; i++)            \
                out[i] = (x[i] < (constant)) != negate;  \
        else if (accepted == EQUAL)                      \
            for (size_t i = 0; i < rows; i++)            \
                out[i] = (x[i] == (constant)) != negate; \
        else                                             \
            for (size_t i = 0; i < rows; i++)            \
                out[i] = (x[i] <= (constant)) != negate; \
    } while (0)

/* Compares the length and the first word without a branch, relying on the padding of vectors. */
static void equal_to_text(const struct vector from, struct slice text, bool negate,
                          uint8_t *restrict out, uint32_t rows)
{
    uint64_t prefix = 0, mask = 0;

    for (size_t i = 0; i < text.len && i < sizeof prefix; i++) {
        prefix |= (uint64_t)text.data[i] << 8 * i;
        mask |= UINT64_C(0xFF) << 8 * i;
    }
    for (uint32_t i = 0, begin = 0; i < rows; begin = from.ends[i++])
        out[i] = ((((load_u64le(from.bytes + begin) & mask) ^ prefix) |
                   ((from.ends[i] - begin) ^ text.len)) == 0) != negate;
    for (uint32_t i = 0; text.len > sizeof prefix && i < rows; i++)
        if (out[i] != negate)
            out[i] = slice_equal(vector_bytes(&from, i), text) != negate;
}

static void compare_to_constant(const struct expr *column, const struct expr_value c,
                                int64_t variant, uint8_t *restrict out, uint32_t rows)
{
    const struct vector *from = column->column;
    const bool negate = (variant & GREATER) != 0;
    const int64_t accepted = negate ? ~variant & (LESS | EQUAL) : variant;

    switch (column->layout) {
    case LAYOUT_I8:
        COMPARE_ALL(int8_t, (int8_t)c.i);
        break;
    case LAYOUT_I16:
        COMPARE_ALL(int16_t, (int16_t)c.i);
        break;
    case LAYOUT_I32:
    case LAYOUT_DATE:
        COMPARE_ALL(int32_t, (int32_t)c.i);
        break;
    case LAYOUT_I64:
        COMPARE_ALL(int64_t, (int64_t)c.i);
        break;
    case LAYOUT_I128:
        COMPARE_ALL(__int128, c.i);
        break;
    case LAYOUT_F32:
        COMPARE_ALL(float, c.f);
        break;
    case LAYOUT_F64:
        COMPARE_ALL(double, c.f);
        break;
    case LAYOUT_BYTES:
        if (accepted == EQUAL)
            equal_to_text(*from, c.s, negate, out, rows);
        else
            for (uint32_t i = 0; i < rows; i++)
                out[i] = (slice_compare(vector_bytes(from, i), c.s) < (accepted != LESS)) != negate;
        break;
    }
}

/* Fast path for `column op constant`, the usual filter. */
static void comparison(struct expr *e, uint32_t rows)
{
    const struct expr *column = e->args[0];
    uint8_t *out = e->result.fixed;
    struct expr_value constant;

    if (!e->args[1]->is_constant || !as_stored(column, e->args[1], &constant)) {
        compare_batch(e, rows);
        return;
    }
    compare_to_constant(column, constant, e->function->variant, out, rows);
    if (!column->column->has_nulls)
        return;
    const uint8_t *states = memcpy(e->result.nulls, column->column->nulls, rows);
    e->result.has_nulls = true;
    for (size_t i = 0; i < rows; i++)
        out[i] &= states[i] == EXPR_VALUE;
}

static uint8_t null_safe_equal(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint8_t state = v[0].state | v[1].state;

    out->i = state == EXPR_VALUE ? order(e, v, 0, 1) == EQUAL
                                 : v[0].state != EXPR_VALUE && v[1].state != EXPR_VALUE;
    return state & EXPR_FAULTS;
}

static uint8_t in_list(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint8_t state = v[0].state;

    for (uint32_t i = 1; v[0].state == EXPR_VALUE && i < e->count; i++) {
        if (v[i].state == EXPR_VALUE && order(e, v, 0, i) == EQUAL) {
            out->i = 1;
            return EXPR_VALUE;
        }
        state |= v[i].state;
    }
    return state;
}

static void in_long_list(struct expr *e, uint32_t rows)
{
    if (e->count > 1)
        expr_map(e, rows, in_list, e->values, e->count);
    else
        memset(e->result.fixed, 0, rows);
    expr_members_match(e, rows);
}

/* Notes the rows in which an operand of AND or OR is `decisive`, and its states. A row without a value holds 0. */
static void add_operand(struct expr *e, const struct expr *operand, uint8_t decisive, uint32_t rows)
{
    const struct vector from = *operand->column;
    uint8_t *restrict decided = e->result.fixed, *restrict states = e->result.nulls;

    e->result.has_nulls |= from.has_nulls;
    if (operand->is_constant) {
        const uint8_t state = expr_state_at(&from, 0);
        const bool decides = state == EXPR_VALUE && from.fixed[0] == decisive;

        for (size_t i = 0; i < rows; i++) {
            decided[i] |= decides;
            states[i] |= state;
        }
    } else if (from.has_nulls) {
        for (size_t i = 0; i < rows; i++) {
            decided[i] |= (from.nulls[i] | (from.fixed[i] ^ decisive)) == 0;
            states[i] |= from.nulls[i];
        }
    } else {
        for (size_t i = 0; i < rows; i++)
            decided[i] |= from.fixed[i] == decisive;
    }
}

/* `variant` is the operand that decides the result alone: false for AND, true for OR. */
static void and_or(struct expr *e, uint32_t rows)
{
    const uint8_t decisive = e->function->variant != 0;

    memset(e->result.fixed, 0, rows);
    for (uint32_t i = 0; i < e->count; i++)
        add_operand(e, e->args[i], decisive, rows);
    uint8_t *restrict out = e->result.fixed, *restrict states = e->result.nulls;
    uint8_t any_state = EXPR_VALUE;

    for (size_t i = 0; i < rows; i++) {
        states[i] = out[i] ? EXPR_VALUE : states[i];
        out[i] = (out[i] == decisive) & (states[i] == EXPR_VALUE);
        any_state |= states[i];
    }
    e->result.has_nulls = any_state != EXPR_VALUE;
}

static inline uint8_t logical_not(struct expr *e, const struct expr_value *v,
                                  struct expr_value *out)
{
    (void)e;
    out->i = v[0].i == 0;
    return EXPR_VALUE;
}
EXPR_BATCH(logical_not, 1)

static inline uint8_t is_null(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->i = v[0].state != EXPR_VALUE;
    return v[0].state & EXPR_FAULTS;
}
EXPR_BATCH(is_null, 1)

/* The arguments are pairs of condition and result, then the default. */
static uint8_t choose(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    *out = v[e->count - 1];
    for (uint32_t i = 0; i + 1 < e->count; i += 2) {
        if (v[i].state & EXPR_FAULTS)
            return v[i].state;
        if (v[i].state == EXPR_VALUE && v[i].i != 0) {
            *out = v[i + 1];
            break;
        }
    }
    return out->state;
}

static uint8_t coalesce(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint32_t i = 0;

    while (i + 1 < e->count && v[i].state != EXPR_VALUE && !(v[i].state & EXPR_FAULTS))
        i++;
    *out = v[i];
    return out->state;
}

static uint8_t null_if(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    *out = v[0];
    if ((v[0].state | v[1].state) != EXPR_VALUE)
        return v[0].state | (v[1].state & EXPR_FAULTS);
    return order(e, v, 0, 1) == EQUAL ? EXPR_NULL : EXPR_VALUE;
}

static uint8_t extreme(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint32_t best = 0;

    for (uint32_t i = 1; i < e->count; i++)
        if (order(e, v, i, best) == e->function->variant)
            best = i;
    *out = v[best];
    return EXPR_VALUE;
}

/* The position of the first argument among the others, or 0. */
static uint8_t position_in_list(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint8_t faults = 0;

    for (uint32_t i = e->count; i-- > 0;) {
        faults |= v[i].state & EXPR_FAULTS;
        if (i > 0 && (v[0].state | v[i].state) == EXPR_VALUE && order(e, v, 0, i) == EQUAL)
            out->i = i;
    }
    return faults;
}

#define ORDERS(kind, set) .wide = kind, .variant = (set), .finish = expr_compare_instants
#define CHOICE(used)      .sees_nulls = true, .use = used, .wide = WIDE_CHOICE

const struct expr_function EXPR_IN_LIST = {"in",
                                           "==*:b",
                                           .batch = in_long_list,
                                           ORDERS(WIDE_COMPARE, EQUAL),
                                           .sees_nulls = true,
                                           .has_members = true,
                                           .release = expr_members_close};

const struct expr_function EXPR_LOGIC[] = {
    {"= ==", "==:b", .batch = comparison, ORDERS(WIDE_COMPARE, EQUAL)},
    {"!= <>", "==:b", .batch = comparison, ORDERS(WIDE_COMPARE, LESS | GREATER)},
    {"<", "==:b", .batch = comparison, ORDERS(WIDE_COMPARE, LESS)},
    {"<=", "==:b", .batch = comparison, ORDERS(WIDE_COMPARE, LESS | EQUAL)},
    {">", "==:b", .batch = comparison, ORDERS(WIDE_COMPARE, GREATER)},
    {">=", "==:b", .batch = comparison, ORDERS(WIDE_COMPARE, GREATER | EQUAL)},
    {"<=>", "==:b", .row = null_safe_equal, ORDERS(WIDE_NULL_SAFE_EQUAL, EQUAL),
     .sees_nulls = true},
    {"in", "==*:b", .row = in_list, ORDERS(WIDE_COMPARE, EQUAL), .sees_nulls = true},
    {"field", "==*:i", .row = position_in_list, .finish = expr_compare_instants,
     .sees_nulls = true},
    {"and", "bb*:b", .batch = and_or, .variant = false, .sees_nulls = true, .use = USE_DECISIVE},
    {"or", "bb*:b", .batch = and_or, .variant = true, .sees_nulls = true, .use = USE_DECISIVE},
    {"xor", "bb:b", .batch = comparison, .variant = LESS | GREATER},
    {"not", "b:b", .batch = logical_not_batch},
    {"isnull", "a:b", .batch = is_null_batch, .wide = WIDE_IS_NULL, .sees_nulls = true},
    {"case", "w*:c", .row = choose, CHOICE(USE_BRANCH)},
    {"if", "bcc:c", .row = choose, CHOICE(USE_BRANCH)},
    {"coalesce", "c*:c", .row = coalesce, CHOICE(USE_FIRST_VALUE)},
    {"ifnull nvl", "cc:c", .row = coalesce, CHOICE(USE_FIRST_VALUE)},
    {"nullif", "cc:c", .row = null_if, .finish = expr_compare_instants, .sees_nulls = true},
    {"greatest", "o*:c", .row = extreme, ORDERS(WIDE_EXTREME, GREATER)},
    {"least", "o*:c", .row = extreme, ORDERS(WIDE_EXTREME, LESS)},
    {0},
};
