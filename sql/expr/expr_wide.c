/* SPDX-License-Identifier: Apache-2.0 */
/* Decimal values that need more than the 38 digits of their type.
 *
 * Such a value is never rounded to fit: its node has a fault in that row. A function that can use the
 * value anyway computes it again from the nodes below, with OpenSSL's integers of any size. So
 * round(a * b, 2) and a * b > 1 are exact, and rows that fit cost nothing more.
 *
 * A quotient is rounded to its type, which may have fewer digits than the column that stores it. So
 * an assignment computes it again in the same way, as do arithmetic and rounding. */
#include <math.h>
#include <openssl/bn.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_node.h"

enum { DIGITS_MAX = 400 /* on each side of the point */, STEPS_MAX = 256 /* for one value */ };
/* A result drops the last digits of its quotients, so that 1 / 3 * 3 is 1. */
enum { QUOTIENT_SCALE = 90, RELIABLE_SCALE = 54 };

struct number {
    BIGNUM *unscaled;
    int scale;
};

struct work {
    BN_CTX *numbers; /* owns them all */
    uint32_t row;
    int steps;
    bool divides_again;
};

/* The numbers have a limited size, so a failed allocation is fatal; see base/check.h. */
static void must(int succeeded)
{
    TG_CHECK(succeeded);
}

static struct number new_number(const struct work *w)
{
    BIGNUM *zero = BN_CTX_get(w->numbers);

    must(zero != NULL);
    return (struct number){zero, 0};
}

/* Appends zeros, or drops digits in the way of `mode`, such as round or floor. Returns whether the
 * value is unchanged. */
static bool set_scale(struct number *n, int scale, double (*mode)(double))
{
    const int sign = BN_is_negative(n->unscaled) ? -1 : 1;
    bool is_exact = true, reaches_half = false;

    while (n->scale != scale) {
        const int digits = MIN(abs(scale - n->scale), 9);
        const BN_ULONG unit = (BN_ULONG)decimal_power(digits);

        if (n->scale < scale) {
            must(BN_mul_word(n->unscaled, unit));
            n->scale += digits;
        } else {
            const BN_ULONG rest = BN_div_word(n->unscaled, unit);

            must(rest < unit);
            is_exact &= rest == 0;
            reaches_half = rest >= unit / 2;
            n->scale -= digits;
        }
    }
    if (!is_exact && mode(sign * (reaches_half ? 0.75 : 0.25)) != 0)
        must(sign > 0 ? BN_add_word(n->unscaled, 1) : BN_sub_word(n->unscaled, 1));
    return is_exact;
}

/* Gives the number the least scale, from `scale` up, that keeps its value. */
static void trim(struct number *n, int scale)
{
    set_scale(n, MAX(n->scale, scale), trunc);
    for (int digits = 9; digits > 0; digits /= 3)
        while (n->scale - digits >= scale &&
               BN_mod_word(n->unscaled, (BN_ULONG)decimal_power(digits)) == 0)
            set_scale(n, n->scale - digits, trunc);
}

/* Compares a with b, and returns EXPR_LESS, EXPR_EQUAL or EXPR_GREATER. Rescales both to the larger
 * scale. */
static int align(struct number *a, struct number *b)
{
    set_scale(a, MAX(a->scale, b->scale), trunc);
    set_scale(b, a->scale, trunc);
    const int sign = BN_cmp(a->unscaled, b->unscaled);
    return sign < 0 ? EXPR_LESS : sign == 0 ? EXPR_EQUAL : EXPR_GREATER;
}

static uint8_t parse(struct slice text, struct number *n)
{
    struct decimal_text number;

    if (!decimal_scan(text, &number) || abs(number.exponent) > DIGITS_MAX ||
        number.digits.len > 2 * DIGITS_MAX)
        return EXPR_OVERFLOW;
    BN_zero(n->unscaled);
    n->scale = -number.exponent;
    for (size_t i = 0; i < number.digits.len; i++) {
        if (number.digits.data[i] == '.')
            continue;
        must(BN_mul_word(n->unscaled, 10) &&
             BN_add_word(n->unscaled, (BN_ULONG)(number.digits.data[i] - '0')));
        n->scale++;
    }
    BN_set_negative(n->unscaled, number.is_negative);
    return EXPR_VALUE;
}

static void print(const struct number *n, struct buf *out)
{
    char *text = BN_bn2dec(n->unscaled);

    must(text != NULL);
    const int sign = BN_is_negative(n->unscaled), len = (int)strlen(text + sign);
    buf_append(out, "-", (size_t)sign);
    for (int place = MAX(len, n->scale + 1); place > 0; place--) {
        buf_append(out, ".", place == n->scale);
        buf_append(out, place > len ? "0" : &text[sign + len - place], 1);
    }
    OPENSSL_free(text);
}

/* ---- Exact values ---- */

static uint8_t value_of(struct work *w, const struct expr *e, struct number *n);

static uint8_t arithmetic(struct work *w, const struct expr *e, struct number *a)
{
    const int64_t op = e->function->variant;
    struct number b = new_number(w);
    uint8_t state = value_of(w, e->args[0], a);

    if ((state |= value_of(w, e->args[1], &b)) != EXPR_VALUE)
        return state;
    if (op == '*') {
        a->scale += b.scale;
        must(BN_mul(a->unscaled, a->unscaled, b.unscaled, w->numbers));
    } else if (op == '+' || op == '-') {
        align(a, &b);
        must((op == '+' ? BN_add : BN_sub)(a->unscaled, a->unscaled, b.unscaled));
    } else if (BN_is_zero(b.unscaled)) {
        return EXPR_MALFORMED;
    } else if (op == '%') {
        align(a, &b);
        must(BN_mod(a->unscaled, a->unscaled, b.unscaled, w->numbers));
    } else {
        const int scale =
            w->divides_again ? QUOTIENT_SCALE : a->scale + e->type.scale - e->args[0]->type.scale;

        set_scale(a, scale + 1 + b.scale, trunc);
        must(BN_div(a->unscaled, NULL, a->unscaled, b.unscaled, w->numbers));
        a->scale = scale + 1;
        set_scale(a, scale, round);
    }
    if (w->divides_again)
        set_scale(a, MIN(a->scale, QUOTIENT_SCALE), round);
    return EXPR_VALUE;
}

static uint8_t choice(struct work *w, const struct expr *e, struct number *n)
{
    const bool has_conditions = e->function->use == USE_BRANCH;

    for (uint32_t i = 0; i + 1 < e->count; i += 1 + has_conditions) {
        const uint8_t state =
            has_conditions ? expr_at(e->args[i], w->row).state : value_of(w, e->args[i], n);

        if ((state & EXPR_FAULTS) || (state == EXPR_VALUE && !has_conditions))
            return state;
        if (state == EXPR_VALUE && expr_at(e->args[i], w->row).i != 0)
            return value_of(w, e->args[i + 1], n);
    }
    return value_of(w, e->args[e->count - 1], n);
}

/* For a cast, the value before the conversion. */
static uint8_t compute(struct work *w, const struct expr *e, struct number *n)
{
    const enum expr_wide kind = e->function->wide;

    if (kind == WIDE_ARITHMETIC)
        return arithmetic(w, e, n);
    if (kind == WIDE_CHOICE)
        return choice(w, e, n);
    if (kind == WIDE_PARSE) {
        const struct expr_value text = expr_at(e->args[0], w->row);
        return text.state != EXPR_VALUE ? text.state : parse(text.s, n);
    }
    uint8_t state = value_of(w, e->args[0], n);
    for (uint32_t i = 1; kind == WIDE_EXTREME && state == EXPR_VALUE && i < e->count; i++) {
        struct number other = new_number(w);

        state = value_of(w, e->args[i], &other);
        if (align(&other, n) == e->function->variant)
            *n = other;
    }
    if (kind == WIDE_NEGATIVE || kind == WIDE_ABS)
        BN_set_negative(n->unscaled, kind == WIDE_NEGATIVE && !BN_is_negative(n->unscaled));
    if (w->divides_again && kind == WIDE_ROUND)
        set_scale(n, MIN(n->scale, RELIABLE_SCALE), round);
    if (kind == WIDE_ROUND)
        set_scale(n, e->count > 1 ? (int)expr_at(e->args[1], w->row).i : 0, e->function->math);
    return state;
}

static uint8_t value_of(struct work *w, const struct expr *e, struct number *n)
{
    const struct expr_value value = expr_at(e, w->row);

    if (++w->steps > STEPS_MAX)
        return EXPR_TOO_WIDE;
    const bool is_rounded = w->divides_again && (e->has_quotient || e->family == CLASS_REAL);
    if (value.state == EXPR_VALUE && !is_rounded) {
        const unsigned __int128 bits = (unsigned __int128)value.i,
                                size = value.i < 0 ? -bits : bits;

        must(BN_native2bn((const void *)&size, sizeof size, n->unscaled) != NULL);
        BN_set_negative(n->unscaled, value.i < 0);
        n->scale = e->type.scale;
    }
    if (!is_rounded && (!e->is_wide || !(value.state & EXPR_FAULTS)))
        return value.state;
    const uint8_t state = compute(w, e, n);
    trim(n, e->type.scale);
    return n->scale > DIGITS_MAX || BN_num_bits(n->unscaled) > 7 * DIGITS_MAX ? EXPR_OVERFLOW
                                                                              : state;
}

/* ---- Fractions ----
 *
 * Most arithmetic on quotients, such as a / b * 100, fits a fraction of two 128-bit integers, which
 * is far cheaper. These functions return false for any other row, and for NULL and faults. */

struct fraction {
    __int128 numerator, denominator;
};

static bool fraction_of(struct work *w, const struct expr *e, struct fraction *f);

static bool compute_fraction(struct work *w, const struct expr *e, struct fraction *a)
{
    const enum expr_wide kind = e->function->wide;
    const int64_t op = e->function->variant;
    struct fraction b;

    if (kind == WIDE_CAST || kind == WIDE_SAME)
        return fraction_of(w, e->args[0], a);
    if (kind != WIDE_ARITHMETIC || op == '%' || !fraction_of(w, e->args[0], a) ||
        !fraction_of(w, e->args[1], &b))
        return false;
    if (op == '/')
        b = (struct fraction){b.denominator, b.numerator};
    const bool fits =
        op == '*' || op == '/'
            ? decimal_multiply(a->numerator, b.numerator, &a->numerator)
            : decimal_multiply(a->numerator, b.denominator, &a->numerator) &&
                  decimal_multiply(b.numerator, a->denominator, &b.numerator) &&
                  !(op == '+' ? __builtin_add_overflow(a->numerator, b.numerator, &a->numerator)
                              : __builtin_sub_overflow(a->numerator, b.numerator, &a->numerator));
    return fits && b.denominator != 0 &&
           decimal_multiply(a->denominator, b.denominator, &a->denominator);
}

static bool fraction_of(struct work *w, const struct expr *e, struct fraction *f)
{
    if (++w->steps > STEPS_MAX)
        return false;
    if (e->has_quotient || e->family == CLASS_REAL)
        return compute_fraction(w, e, f);
    const struct expr_value value = expr_at(e, w->row);

    *f = (struct fraction){value.i, decimal_power(e->type.scale)};
    return value.state == EXPR_VALUE;
}

/* For a DECIMAL node that divides again. */
static bool store_fraction(struct expr *e, uint32_t row)
{
    struct expr_value out = {.i = 0};
    struct fraction f;
    __int128 product;

    if (!compute_fraction(&(struct work){.row = row}, e, &f) ||
        !decimal_shift(f.numerator, e->type.scale, &f.numerator) ||
        !decimal_multiply_divide(f.numerator, 1, f.denominator, &out.i) ||
        !decimal_multiply(out.i, f.denominator, &product))
        return false;
    const bool is_loss = product != f.numerator && !e->refines;

    e->result.nulls[row] = EXPR_VALUE;
    expr_store(e, row, is_loss ? expr_state_of_call(e, row, EXPR_ROUNDED) : EXPR_VALUE, &out);
    return true;
}

/* ---- Results ---- */

/* Whether the first argument has the wanted order with any other. */
static uint8_t compare(struct work *w, const struct expr *e, struct number *first,
                       struct expr_value *out)
{
    struct number other = new_number(w);
    uint8_t states = EXPR_VALUE;

    for (uint32_t i = 1; i < e->count && out->i == 0; i++) {
        w->steps = 0;
        const uint8_t state = value_of(w, e->args[i], &other);

        out->i = state == EXPR_VALUE && (align(first, &other) & e->function->variant) != 0;
        states |= state;
    }
    return out->i != 0 ? EXPR_VALUE : states;
}

static uint8_t convert(const struct work *w, struct expr *e, struct number *n,
                       struct expr_value *out)
{
    if (w->divides_again)
        set_scale(n, MIN(n->scale, RELIABLE_SCALE), round);
    if (e->family != CLASS_EXACT) {
        struct buf *text = &e->program->text;

        print(n, text);
        if (e->family == CLASS_TEXT || buf_cstr(text) == NULL)
            return expr_return_text(e, out);
        out->f = strtod(buf_cstr(text), NULL);
        buf_clear(text);
        return isinf(e->layout == LAYOUT_F32 ? (double)(float)out->f : out->f) ? EXPR_OVERFLOW
                                                                               : EXPR_VALUE;
    }
    if (e->type.kind == TYPE_BOOLEAN) {
        out->i = !BN_is_zero(n->unscaled);
        return EXPR_VALUE;
    }
    const bool is_exact = set_scale(n, e->type.scale, e->type.kind == TYPE_DECIMAL ? round : trunc);
    if (BN_bn2nativepad(n->unscaled, (void *)&out->i, sizeof out->i) < 0 || out->i < 0)
        return EXPR_OVERFLOW;
    out->i *= BN_is_negative(n->unscaled) ? -1 : 1;
    if (is_exact || (e->refines && w->divides_again))
        return EXPR_VALUE;
    return e->function->wide == WIDE_CAST ? expr_state_of_call(e, w->row, EXPR_ROUNDED)
                                          : EXPR_TOO_WIDE;
}

bool expr_needs_quotients(const struct expr *e, uint32_t row)
{
    const struct expr *first = e->args[0];

    if (e->result.nulls[row] & (EXPR_FAULTS | EXPR_NULL))
        return false;
    if (first->family == CLASS_REAL) /* as in floor(nanoseconds / 1000000000) */
        return first->args[0]->family == CLASS_EXACT &&
               fabs((double)expr_at(first->args[0], row).i) >= 0x1p53;
    /* Rounding twice matters only if the first result is on a boundary of the second. */
    return e->function->wide != WIDE_ROUND || first->type.scale <= e->type.scale ||
           expr_at(first, row).i % (decimal_power(first->type.scale - e->type.scale) / 2) == 0;
}

void expr_store_wide(struct expr *e, uint32_t row)
{
    struct expr_program *p = e->program;
    struct expr_value out = {.i = 0};

    if (p->wide_numbers == NULL)
        must((p->wide_numbers = BN_CTX_new()) != NULL);
    struct work w = {.numbers = p->wide_numbers,
                     .row = row,
                     .divides_again = e->function->divides_again ||
                                      (e->refines && !(e->result.nulls[row] & EXPR_FAULTS))};
    if (w.divides_again && e->type.kind == TYPE_DECIMAL && store_fraction(e, row))
        return;
    BN_CTX_start(w.numbers);
    struct number n = new_number(&w);
    uint8_t state = compute(&w, e, &n);

    if (e->function->wide == WIDE_IS_NULL) {
        out.i = state != EXPR_VALUE;
        state &= EXPR_FAULTS;
    } else if (e->function->wide == WIDE_NULL_SAFE_EQUAL) {
        struct number other = new_number(&w);
        const uint8_t second = value_of(&w, e->args[1], &other);

        out.i = (state | second) == EXPR_VALUE ? align(&n, &other) == EXPR_EQUAL
                                               : state != EXPR_VALUE && second != EXPR_VALUE;
        state = (state | second) & EXPR_FAULTS;
    } else if (state == EXPR_VALUE) {
        state =
            e->function->wide == WIDE_COMPARE ? compare(&w, e, &n, &out) : convert(&w, e, &n, &out);
    }
    BN_CTX_end(w.numbers);
    e->result.nulls[row] = EXPR_VALUE;
    expr_store(e, row, state, &out);
}
