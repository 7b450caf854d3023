/* SPDX-License-Identifier: Apache-2.0 */
/* Comparisons, three-valued logic and conditionals. */
#include <math.h>

#include "common/expr/decimal.h"
#include "common/expr/expr_node.h"

enum { LESS = 1, EQUAL = 2, GREATER = 4 };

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

/* `variant` is the operand that decides the result alone: false for AND, true for OR. */
static inline uint8_t connective(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const bool decisive = e->function->variant != 0;
    const bool decided = (v[0].state == EXPR_VALUE && v[0].i == decisive) ||
                         (v[1].state == EXPR_VALUE && v[1].i == decisive);

    out->i = decided == decisive;
    return decided ? EXPR_VALUE : v[0].state | v[1].state;
}
EXPR_BATCH(connective, 2)

static uint8_t logical_not(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->i = v[0].i == 0;
    return EXPR_VALUE;
}

static uint8_t is_null(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->i = v[0].state != EXPR_VALUE;
    return v[0].state & EXPR_FAULTS;
}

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

const struct expr_function EXPR_LOGIC[] = {
    {"= ==", "==:b", .batch = compare_batch, .variant = EQUAL},
    {"!= <>", "==:b", .batch = compare_batch, .variant = LESS | GREATER},
    {"<", "==:b", .batch = compare_batch, .variant = LESS},
    {"<=", "==:b", .batch = compare_batch, .variant = LESS | EQUAL},
    {">", "==:b", .batch = compare_batch, .variant = GREATER},
    {">=", "==:b", .batch = compare_batch, .variant = GREATER | EQUAL},
    {"<=>", "==:b", .row = null_safe_equal, .sees_nulls = true},
    {"in", "==*:b", .row = in_list, .sees_nulls = true},
    {"and", "bb:b", .batch = connective_batch, .variant = false, .sees_nulls = true},
    {"or", "bb:b", .batch = connective_batch, .variant = true, .sees_nulls = true},
    {"xor", "bb:b", .batch = compare_batch, .variant = LESS | GREATER},
    {"not", "b:b", .row = logical_not},
    {"isnull", "a:b", .row = is_null, .sees_nulls = true},
    {"case", "w*:c", .row = choose, .sees_nulls = true},
    {"if", "bcc:c", .row = choose, .sees_nulls = true},
    {"coalesce", "c*:c", .row = coalesce, .sees_nulls = true},
    {"ifnull nvl", "cc:c", .row = coalesce, .sees_nulls = true},
    {"nullif", "cc:c", .row = null_if, .sees_nulls = true},
    {"greatest", "o*:c", .row = extreme, .variant = GREATER},
    {"least", "o*:c", .row = extreme, .variant = LESS},
    {0},
};
