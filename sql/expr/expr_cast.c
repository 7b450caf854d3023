/* SPDX-License-Identifier: Apache-2.0 */
/* Conversions between types. The rarer ones go through text, and so agree with loads and reads. */
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "common/catalog/declared_type.h"
#include "common/types/type_binary.h"
#include "common/types/type_convert.h"
#include "common/types/type_widen.h"
#include "sql/expr/civil_time.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/json_key.h"

#define DOUBLE_EXACT_MAX 0x1p53 /* from here on, doubles skip integers */

static void print_batch(struct expr *e, uint32_t rows)
{
    const struct vector *from = e->args[0]->column;
    const size_t scale = e->args[0]->trims_fraction ? from->type.scale : 0;
    char text[TYPE_TEXT_MAX];

    TG_CHECK(scale <= DATETIME_SCALE_MAX);
    for (uint32_t row = 0; row < rows; row++) {
        uint8_t state = expr_state_at(from, row);
        if (e->has_wide && (state & EXPR_FAULTS)) {
            expr_store_wide(e, row);
            continue;
        }
        size_t len =
            state == EXPR_VALUE ? type_print(from->type, vector_fixed(from, row), text) : 0;
        if (scale > 0 && len > scale && memcmp(text + len - scale - 1, ".000000", scale + 1) == 0)
            len -= scale + 1;
        expr_store(e, row, state, &(struct expr_value){.s = slice_of(text, len)});
    }
}

/* A constant must have the same value in the programs that prune partitions and blocks, not all of them strict.
 * So a strict program does not lose a constant date that needs a guess, but fails. */
static void refuse_guess(struct expr *e)
{
    const struct type_rules rules = {.zone = e->program->env.zone, .strict = true};
    const struct slice text = vector_bytes(e->args[0]->column, 0);
    union type_value time;

    if (!vector_is_null(&e->result, 0) &&
        type_parse(e->type, (const char *)text.data, text.len, &rules, &time) == TYPE_BAD)
        expr_fail(e->program, TG_INVALID,
                  "could not read '%.*s' as a date without a guess; write it as YYYY-MM-DD",
                  (int)MIN(text.len, TYPE_TEXT_MAX), text.data);
}

static void parse_batch(struct expr *e, uint32_t rows)
{
    const struct vector *from = e->args[0]->column;
    static const struct time_zone UTC = {0};
    const struct expr_program *p = e->program;
    uint8_t *marks = expr_marks(e);
    const struct type_rules rules = {.zone = p->env.zone != NULL ? p->env.zone : &UTC,
                                     .strict = p->is_strict && !e->is_constant,
                                     .exact = e->function->variant == EXPR_INEXACT,
                                     .notes_rounding = marks != NULL};
    const char *text = (const char *)from->bytes;
    const uint32_t zero = 0;
    struct vector *to = &e->result;

    /* A row begins where the previous one ends. */
    uint64_t flags = type_convert_column(e->type, text, &zero, from->ends, 1, 1, &rules, to, marks);
    if (rows > 1)
        flags |= type_convert_column(e->type, text, from->ends, from->ends + 1, 1, rows - 1, &rules,
                                     to, marks != NULL ? marks + 1 : NULL);
    if (flags & (CONVERT_NOMEM | CONVERT_LIMIT)) {
        expr_no_memory(e->program);
        return;
    }
    if (p->is_strict && e->is_constant && e->family == CLASS_TIME)
        refuse_guess(e);
    e->has_losses |= (flags & CONVERT_ROUNDED) != 0;
    for (uint32_t row = 0; (to->has_nulls || from->has_nulls) && row < rows; row++) {
        uint8_t state = expr_state_at(from, row);
        if (state == EXPR_VALUE && vector_is_null(to, row))
            state = (uint8_t)e->function->variant;
        if (state != EXPR_VALUE)
            expr_store(e, row, state, &(struct expr_value){.i = 0});
    }
}

static uint8_t parse_wide(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    union type_value parsed;
    const enum type_parse_result result = type_parse(e->type, (const char *)v[0].s.data, v[0].s.len,
                                                     &(struct type_rules){.exact = true}, &parsed);

    if (result == TYPE_BAD)
        return decimal_scan(v[0].s, &(struct decimal_text){0}) ? EXPR_OVERFLOW : EXPR_MALFORMED;
    out->i = parsed.i128;
    return result == TYPE_PARSED ? EXPR_VALUE : EXPR_TOO_WIDE;
}

/* A TIME that is no time of day is packed with month 0, whole days as the year, and day 1 if it is negative. */
static bool parse_clock(struct column_type type, struct slice clock, union type_value *value)
{
    enum { HOURS_MAX = 838 };
    char text[TYPE_TEXT_MAX] = "2000-01-01 ";
    const size_t at = strlen(text), sign = clock.len > 0 && clock.data[0] == '-';
    const size_t len = clock.len - sign;

    if (len == 0 || at + len >= sizeof text)
        return false;
    memcpy(text + at, clock.data + sign, len);
    if (strchr(text, ':') == NULL || strspn(text + at, "0123456789:., AaPpMm") != len)
        return false;
    if (sign == 0 && type_parse(type, text, at + len, NULL, value) == TYPE_PARSED)
        return true;
    char *rest;
    const unsigned long hours = strtoul(text + at, &rest, 10);
    if (rest == text + at || *rest != ':' || hours > HOURS_MAX || strpbrk(rest, "Mm") != NULL)
        return false;
    text[at] = '0';
    memmove(text + at + 1, rest, strlen(rest) + 1);
    if (type_parse(type, text, strlen(text), NULL, value) != TYPE_PARSED)
        return false;
    const int64_t us = (int64_t)hours * US_PER_HOUR + (int64_t)type_datetime_us(value->i64);
    value->i64 = type_pack_datetime(type_pack_date((uint32_t)(us / US_PER_DAY), 0, (uint32_t)sign),
                                    (uint64_t)(us % US_PER_DAY));
    return true;
}

int64_t expr_clock_us(int64_t time)
{
    const int64_t us = (int64_t)type_datetime_us(time);

    if (civil_field(time, 'm') != 0)
        return us;
    return (civil_field(time, 'Y') * US_PER_DAY + us) * (civil_field(time, 'd') == 1 ? -1 : 1);
}

/* Also accepts a TIME, which has neither a date nor an offset. */
static void clock_batch(struct expr *e, uint32_t rows)
{
    parse_batch(e, rows);
    for (uint32_t row = 0; e->has_losses && e->program->err == 0 && row < rows; row++) {
        union type_value value;

        if (expr_state_at(&e->result, row) == EXPR_MALFORMED &&
            parse_clock(e->type, vector_bytes(e->args[0]->column, row), &value)) {
            e->result.nulls[row] = EXPR_VALUE;
            if (e->has_marks)
                e->marks.fixed[row] = 0;
            expr_store(e, row, EXPR_VALUE, &(struct expr_value){.i = value.i64});
        }
    }
}

/* The text of the value that a document stands for: a string has no quotes, and null is NULL. With a
 * `variant`, which is the kind of the target, true and false are 1 and 0. */
static uint8_t unwrap(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct json_doc *doc;
    struct decimal_text number;
    uint8_t state = EXPR_VALUE;

    out->s = v[0].s;
    if (e->function->variant == TYPE_BOOLEAN && decimal_scan(v[0].s, &number))
        out->s = slice_str(number.digits.len > 0 ? "1" : "0");
    if (e->function->variant == TYPE_LARGEINT) {
        char digits[TYPE_TEXT_MAX];
        const struct slice plain = decimal_expand(v[0].s, digits);

        if (plain.data != v[0].s.data) {
            buf_append(&e->program->text, plain.data, plain.len);
            return expr_return_text(e, out);
        }
    }
    if (out->s.len == 0 || strchr("\"tfn \t\r\n", out->s.data[0]) == NULL)
        return EXPR_VALUE;
    int err = json_doc_parse(out->s.data, out->s.len, NULL, &doc, NULL);
    if (err != 0)
        return err == TG_NOMEM ? expr_no_memory(e->program) : EXPR_MALFORMED;
    const struct json_value *root = json_doc_root(doc);
    if (json_value_kind(root) == JSON_NULL) {
        state = EXPR_NULL;
    } else if (json_value_kind(root) == JSON_BOOL && e->function->variant != 0) {
        out->s = slice_str(json_value_bool(root) ? "1" : "0");
    } else if (json_value_kind(root) == JSON_STRING) {
        buf_append(&e->program->text, json_value_text(root).data, json_value_text(root).len);
        state = expr_return_text(e, out);
    }
    json_doc_close(doc);
    return state;
}

static uint8_t check_document(struct expr *e, struct slice text)
{
    struct json_doc *doc;
    const int err = json_doc_parse(text.data, text.len, NULL, &doc, NULL);

    json_doc_close(doc);
    return err == 0 ? EXPR_VALUE : err == TG_NOMEM ? expr_no_memory(e->program) : EXPR_MALFORMED;
}

/* CAST to CHAR(n) or VARCHAR(n) keeps n characters, and to VARBINARY(n), n bytes. */
static uint8_t text_to_text(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->s = v[0].s;
    if (e->type.kind == TYPE_VARBINARY) {
        if (out->s.len <= e->type.length)
            return EXPR_VALUE;
        out->s.len = e->type.length;
        return EXPR_ROUNDED;
    }
    if (e->has_binary && !utf8_valid(out->s.data, out->s.len))
        return EXPR_MALFORMED;
    if (e->type.kind != TYPE_CHAR && e->type.kind != TYPE_VARCHAR)
        return type_is_document(e->type) ? check_document(e, out->s) : EXPR_VALUE;
    out->s.len = 0;
    for (uint32_t i = 0; i < e->type.length && out->s.len < v[0].s.len; i++)
        out->s.len = expr_next_char(v[0].s, out->s.len);
    return out->s.len < v[0].s.len ? EXPR_ROUNDED : EXPR_VALUE;
}

static uint8_t to_boolean(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->i = e->args[0]->family == CLASS_REAL ? v[0].f != 0 : v[0].i != 0;
    return EXPR_VALUE;
}

static uint8_t truth_word(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->s = slice_str(v[0].i != 0 ? "true" : "false");
    return EXPR_VALUE;
}

/* Unlike a condition, a column is expected to keep the number. */
static uint8_t to_boolean_column(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct expr *from = e->args[0];

    to_boolean(e, v, out);
    const bool is_one =
        from->family == CLASS_REAL ? v[0].f == 1 : v[0].i == decimal_power(from->type.scale);
    return out->i == 0 || is_one ? EXPR_VALUE : EXPR_ROUNDED;
}

static inline uint8_t exact_to_exact(struct expr *e, const struct expr_value *v,
                                     struct expr_value *out)
{
    const int scale = e->args[0]->type.scale;

    if (e->type.kind != TYPE_DECIMAL)
        out->i = scale == 0 ? v[0].i : v[0].i / decimal_power(scale);
    else if (!decimal_shift(v[0].i, e->type.scale - scale, &out->i))
        return EXPR_OVERFLOW;
    return scale > e->type.scale && decimal_compare(out->i, e->type.scale, v[0].i, scale) != 0
               ? EXPR_ROUNDED
               : EXPR_VALUE;
}
EXPR_BATCH(exact_to_exact, 1)

/* Whether loading the text of the argument would count it as rounded. The fraction of a DOUBLE is
 * seldom exact to begin with, so it is not examined. */
static bool real_drops_digits(const struct expr *e, const struct expr_value *v)
{
    const struct expr *from = e->args[0];
    const bool to_float = e->type.kind == TYPE_FLOAT;
    const int64_t safe = INT64_C(1) << (to_float ? 23 : 52);
    union type_value value;
    char text[TYPE_TEXT_MAX];

    if (from->family == CLASS_REAL) {
        if (!to_float || (double)(float)v->f == v->f || (v->f != trunc(v->f) && (float)v->f != 0))
            return false;
        value.f64 = v->f;
    } else if (v->i > -safe && v->i < safe) {
        return false;
    } else {
        value.i128 = v->i;
    }
    const size_t len = type_print(from->type, &value, text);
    return type_parse(e->type, text, len, &(struct type_rules){.notes_rounding = true}, &value) ==
           TYPE_ROUNDED;
}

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
    if (e->type.kind == TYPE_FLOAT && isfinite(out->f) && isinf((float)out->f))
        return EXPR_OVERFLOW;
    return e->program->tracks_losses && real_drops_digits(e, v) ? EXPR_ROUNDED : EXPR_VALUE;
}
EXPR_BATCH(to_real, 1)

/* Rounds the number as it prints: 1.005 becomes 1.01, although the double is slightly less. */
static uint8_t round_printed(double value, int scale, __int128 *out)
{
    char text[TYPE_TEXT_MAX];
    size_t len = type_print(EXPR_TYPE(DOUBLE), &value, text);
    union type_value parsed;
    enum type_parse_result result = type_parse(decimal_type(DECIMAL_PRECISION_MAX, scale), text,
                                               len, &(struct type_rules){.exact = true}, &parsed);

    if (result == TYPE_BAD)
        return EXPR_OVERFLOW;
    *out = parsed.i128;
    return result == TYPE_PARSED ? EXPR_VALUE : EXPR_ROUNDED;
}

double expr_nearly_whole(double value)
{
    const double size = fabs(value);

    if (!(size < DOUBLE_EXACT_MAX))
        return value;
    const double whole = (double)(int64_t)(value + copysign(0.5, value));
    const double distance = fabs(value - whole);
    double limit = 5e-16; /* half a unit of the 15th digit, but at most of the first decimal */

    if (distance == 0 || distance > size * 5e-15)
        return value;
    for (double power = 1; power <= size && power < 1e14; power *= 10)
        limit *= 10;
    return distance < limit ? whole : value;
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
        const bool is_small = fabs(value) < DOUBLE_EXACT_MAX;
        const double meant = expr_nearly_whole(value);
        out->i = is_small ? (int64_t)meant : (__int128)meant;
        return is_small && (double)(int64_t)meant != meant ? EXPR_ROUNDED : EXPR_VALUE;
    }
    if (e->type.scale <= DECIMAL_PRECISION_64_MAX) { /* fast path: small, and not near a tie */
        const double unit = (double)(int64_t)decimal_power(e->type.scale), scaled = value * unit;
        int64_t nearest = fabs(scaled) < 1e12 ? (int64_t)(scaled + copysign(0.5, scaled)) : 0;
        out->i = nearest;
        if (fabs(scaled - (double)nearest) < 0.499)
            return (double)nearest / unit == value ? EXPR_VALUE : EXPR_ROUNDED;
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
    return type_datetime_us((int64_t)v[0].i) % US_PER_SECOND != 0 ? EXPR_ROUNDED : EXPR_VALUE;
}

/* As when text is parsed, a DATE drops the time of day and a fraction is rounded half up. */
static inline uint8_t time_to_time(struct expr *e, const struct expr_value *v,
                                   struct expr_value *out)
{
    const int64_t unit = e->type.kind == TYPE_DATE
                             ? US_PER_DAY
                             : (int64_t)decimal_power(DATETIME_SCALE_MAX - e->type.scale);
    int64_t time = (int64_t)v[0].i;
    const int64_t us = (int64_t)type_datetime_us(time);
    /* Most times are whole seconds, and a division by a constant is cheap. */
    const int64_t rest = unit == US_PER_DAY ? us : us % US_PER_SECOND == 0 ? 0 : us % unit;

    if (e->type.kind == TYPE_DATE || 2 * rest < unit)
        time -= rest;
    else if (!civil_from_us(civil_to_us(time) - rest + unit, &time))
        return EXPR_MALFORMED;
    out->i = time;
    return rest != 0 ? EXPR_ROUNDED : EXPR_VALUE;
}
EXPR_BATCH(time_to_time, 1)

/* An IPv4 address is ::ffff:a.b.c.d in IPv6 (RFC 4291, 2.5.5.2). Both have their top bit flipped. */
static uint8_t map_address(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const unsigned __int128 prefix = (unsigned __int128)1 << 127 | UINT64_C(0xFFFF) << 32;
    const uint32_t low = (uint32_t)v[0].i ^ UINT32_C(1) << 31;

    if (e->type.kind == TYPE_IPV6) {
        out->i = (__int128)(prefix | low);
        return EXPR_VALUE;
    }
    out->i = (int32_t)low;
    return (unsigned __int128)v[0].i >> 32 == prefix >> 32 ? EXPR_VALUE : EXPR_MALFORMED;
}

static void quotient_batch(struct expr *e, uint32_t rows)
{
    for (uint32_t row = 0; row < rows && e->program->err == 0 && !expr_is_stopped(e->program);
         row++)
        expr_store_wide(e, row);
}

static uint8_t check_real(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->f = v[0].f;
    return isfinite(out->f) && fabs(out->f) >= DOUBLE_EXACT_MAX ? EXPR_INEXACT : EXPR_VALUE;
}

/* `variant` is the state of a value that cannot be converted. */
static const struct expr_function PRINT = {.batch = print_batch, .wide = WIDE_CAST};
static const struct expr_function PARSE = {.batch = parse_batch, .variant = EXPR_MALFORMED};
static const struct expr_function PARSE_EXACT = {.batch = parse_batch, .variant = EXPR_INEXACT};
static const struct expr_function TEXT_TO_TEXT = {.row = text_to_text};
static const struct expr_function TO_BOOLEAN = {.row = to_boolean, .wide = WIDE_CAST};
static const struct expr_function TO_BOOLEAN_COLUMN = {.row = to_boolean_column};
static const struct expr_function TO_REAL = {.batch = to_real_batch, .wide = WIDE_CAST};
static const struct expr_function EXACT_TO_EXACT = {.batch = exact_to_exact_batch,
                                                    .wide = WIDE_CAST};
static const struct expr_function REAL_TO_EXACT = {.batch = real_to_exact_batch};
static const struct expr_function REAL_TO_COLUMN = {.batch = real_to_exact_batch,
                                                    .variant = EXPR_INEXACT};
static const struct expr_function REAL_TO_KEY = {
    .batch = real_to_exact_batch, .variant = EXPR_INEXACT, .is_exact = true};
static const struct expr_function TIME_TO_NUMBER = {.row = time_to_number};
static const struct expr_function TIME_TO_TIME = {.batch = time_to_time_batch};
static const struct expr_function TIME_TO_KEY = {.batch = time_to_time_batch, .is_exact = true};
static const struct expr_function EXACT_TO_KEY = {
    .batch = exact_to_exact_batch, .wide = WIDE_CAST, .is_exact = true};
static const struct expr_function PARSE_CLOCK = {.batch = clock_batch, .variant = EXPR_MALFORMED};
static const struct expr_function MAP_ADDRESS = {.row = map_address};
static const struct expr_function UNWRAP = {.row = unwrap, .null_is_result = true};
static const struct expr_function UNWRAP_NUMBER = {
    .row = unwrap, .variant = TYPE_DOUBLE, .null_is_result = true};
static const struct expr_function UNWRAP_TRUTH = {
    .row = unwrap, .variant = TYPE_BOOLEAN, .null_is_result = true};
static const struct expr_function UNWRAP_INTEGER = {
    .row = unwrap, .variant = TYPE_LARGEINT, .null_is_result = true};
static const struct expr_function QUOTIENT = {
    .batch = quotient_batch, .wide = WIDE_CAST, .divides_again = true};
static const struct expr_function QUOTIENT_TO_KEY = {
    .batch = quotient_batch, .wide = WIDE_CAST, .divides_again = true, .is_exact = true};
static const struct expr_function CHECK_REAL = {.row = check_real};
static const struct expr_function TRUTH_WORD = {.row = truth_word};
static const struct expr_function WIDEN = {.batch = exact_to_exact_batch, .wide = WIDE_SAME};
static const struct expr_function PARSE_WIDE = {.row = parse_wide, .wide = WIDE_PARSE};

static struct expr *as_text(struct expr_program *p, struct expr *value)
{
    return type_is_bytes(value->type) ? expr_nested_text(p, value)
                                      : expr_call(p, &PRINT, EXPR_TYPE(STRING), &value, 1);
}

/* The text from which a value of `type` is parsed. */
static struct expr *as_text_for(struct expr_program *p, struct expr *value, struct column_type type)
{
    if (value == NULL)
        return NULL;
    if (value->type.kind == TYPE_BOOLEAN && json_key_applies(type))
        return expr_call(p, &TRUTH_WORD, EXPR_TYPE(STRING), &value, 1);
    if (!json_key_applies(value->type) || type_is_document(type))
        return as_text(p, value);
    if (type.kind <= TYPE_LARGEINT)
        return expr_call(p, type.kind == TYPE_BOOLEAN ? &UNWRAP_TRUTH : &UNWRAP_INTEGER,
                         EXPR_TYPE(STRING), &value, 1);
    return expr_call(p, expr_class_of(type) <= CLASS_REAL ? &UNWRAP_NUMBER : &UNWRAP,
                     EXPR_TYPE(STRING), &value, 1);
}

struct expr *expr_cast_clock(struct expr_program *p, struct expr *text)
{
    const struct column_type type = {.kind = TYPE_DATETIME, .scale = DATETIME_SCALE_MAX};

    text = as_text_for(p, text, type);
    return expr_call(p, &PARSE_CLOCK, type, &text, 1);
}

struct expr *expr_bits_as_number(struct expr_program *p, struct expr *e)
{
    uint64_t number;

    if (e == NULL || !e->is_bits)
        return e;
    if (!binary_to_number(vector_bytes(e->column, 0), &number))
        return expr_fail(p, TG_INVALID, "a literal of more than 64 bits is not a number");
    const struct column_type type = {.kind = number > INT64_MAX ? TYPE_LARGEINT : TYPE_BIGINT};
    return expr_literal(p, type, &(struct expr_value){.i = number});
}

static uint8_t null_if_empty(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->s = v[0].s;
    return v[0].s.len > 0 ? EXPR_VALUE : EXPR_NULL;
}

/* Returns a choice of text in which coalesce and ifnull pass over empty text too, or else `e` itself. Where a cast
 * makes such text NULL, ifnull(n, 0) would otherwise choose it, and so give NULL after all. */
static struct expr *skip_empty(struct expr_program *p, struct expr *e)
{
    static const struct expr_function NULL_IF_EMPTY = {"nullif", .row = null_if_empty,
                                                       .null_is_result = true};

    if (e->type.kind != TYPE_STRING || e->function == NULL || e->function->wide != WIDE_CHOICE)
        return e;
    if (e->skipping_empty != NULL)
        return e->skipping_empty;
    struct expr **args = tg_must_calloc(e->count, sizeof(struct expr *));

    for (uint32_t i = 0; i < e->count && p->err == 0; i++) {
        args[i] = skip_empty(p, e->args[i]);
        if (p->err == 0 && e->function->use == USE_FIRST_VALUE && i + 1 < e->count &&
            type_is_bytes(args[i]->type))
            args[i] = expr_call(p, &NULL_IF_EMPTY, args[i]->type, &args[i], 1);
    }
    e->skipping_empty = expr_call(p, e->function, e->type, args, e->count);
    free(args);
    return e->skipping_empty;
}

void expr_program_skip_empty(struct expr_program *p)
{
    p->skips_empty = true;
}

/* Some values take their type from what they are converted to. */
static struct expr *adapt(struct expr_program *p, struct expr *value, struct column_type type)
{
    if ((expr_declared(value) != NULL && type.kind <= TYPE_DECIMAL) ||
        (declared_type_is_time(expr_declared(value)) && expr_class_of(type) == CLASS_TIME))
        return expr_refuse_declared(p, value->declared);
    if (p->err != 0)
        return NULL;
    if (p->skips_empty && !type_is_bytes(type) && (value = skip_empty(p, value)) == NULL)
        return NULL;
    if (type.kind == TYPE_VARBINARY && value->function != NULL && value->function->decodes)
        return expr_call(p, value->function, TYPE_BLOB, value->args, value->count);
    return expr_class_of(type) <= CLASS_REAL ? expr_bits_as_number(p, value) : value;
}

struct expr *expr_cast(struct expr_program *p, struct expr *value, struct column_type type)
{
    if ((value = adapt(p, value, type)) == NULL)
        return NULL;
    if (value->has_quotient &&
        (type.kind == TYPE_DECIMAL || (value->family == CLASS_EXACT && type.kind == TYPE_BOOLEAN)))
        return expr_call(p, &QUOTIENT, type, &value, 1);
    if (type_equal(value->type, type) && !value->is_wide)
        return value;
    const enum expr_class from = value->family, to = expr_class_of(type);
    const struct expr_function *function;

    if (type.kind == TYPE_STRING && !type_is_bytes(value->type))
        return as_text(p, value);
    if (from == CLASS_TIME && to == CLASS_TIME) {
        function = &TIME_TO_TIME;
    } else if (from == CLASS_ADDRESS && to == CLASS_ADDRESS) {
        function = &MAP_ADDRESS;
    } else if (from > CLASS_TIME || to >= CLASS_TIME) {
        value = as_text_for(p, value, type);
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

/* v[0] is the result of a cast, and v[1] its operand. A fault of the operand is not the cast's to excuse,
 * unless it only marks a wide decimal. */
static uint8_t value_or_null(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const bool keeps_fault = (v[1].state & EXPR_FAULTS) != 0 && !e->args[1]->is_wide;

    *out = v[0];
    return v[0].state == EXPR_VALUE || keeps_fault ? v[0].state : EXPR_NULL;
}

const struct expr_function EXPR_TRY = {"try_cast", .row = value_or_null, .sees_nulls = true};

struct expr *expr_try(struct expr_program *p, struct expr *cast)
{
    if (p->err != 0)
        return NULL;
    struct expr *operand = cast;

    p->differs_at_level_5 = true;
    /* A cast can take several steps, which are the functions without a name. */
    while (operand->function != NULL && operand->function->names == NULL)
        operand = operand->args[0];
    return expr_add_zones(expr_call(p, &EXPR_TRY, cast->type, (struct expr *[]){cast, operand}, 2),
                          cast->zones);
}

struct expr *expr_widen(struct expr_program *p, struct expr *value, struct column_type type)
{
    if (p->err != 0)
        return NULL;
    if (type_equal(value->type, type))
        return value;
    if (type.kind == TYPE_DECIMAL && value->family == CLASS_EXACT)
        return expr_call(p, &WIDEN, type, &value, 1);
    if (json_key_applies(value->type) && type_is_bytes(type))
        return expr_call(p, &TEXT_TO_TEXT, type, &value, 1);
    return expr_cast(p, value, type);
}

struct expr *expr_parse_wide(struct expr_program *p, struct expr *text, int scale)
{
    const struct column_type type = decimal_type(DECIMAL_PRECISION_MAX, scale);

    text = as_text_for(p, adapt(p, text, type), type);
    return expr_call(p, &PARSE_WIDE, type, &text, 1);
}

static struct column_type with_digits(struct column_type type, int more)
{
    return decimal_type(decimal_whole_digits(type) + 1, type.scale + more);
}

struct expr *expr_extend_quotient(struct expr_program *p, struct expr *value, uint8_t *digits)
{
    enum { MORE_DIGITS = 9, SCALE_MAX = 18 };

    if (p->err != 0 || value == NULL || !value->has_quotient || value->family != CLASS_EXACT ||
        value->type.scale >= SCALE_MAX || value->function->wide == WIDE_ROUND)
        return value;
    *digits = (uint8_t)MIN(MORE_DIGITS, SCALE_MAX - value->type.scale);
    if (value->refines || value->function->wide != WIDE_ARITHMETIC)
        return expr_cast(p, value, with_digits(value->type, *digits));
    /* A single division is much faster with a longer dividend. */
    struct expr *args[] = {
        expr_widen(p, value->args[0], with_digits(value->args[0]->type, *digits)), value->args[1]};
    return expr_call(p, value->function, value->type, args, 2);
}

struct expr *expr_shorten_quotient(struct expr_program *p, struct expr *value, uint8_t digits)
{
    if (value == NULL || digits == 0 || value->family != CLASS_EXACT)
        return value;
    struct expr *e = expr_widen(p, value, with_digits(value->type, -digits));
    if (e != NULL)
        e->has_quotient = true;
    return e;
}

static bool needs_quotient(const struct expr *value, struct column_type type)
{
    return value->has_quotient && type.kind != TYPE_BOOLEAN && expr_class_of(type) <= CLASS_REAL &&
           (value->family == CLASS_EXACT || expr_class_of(type) == CLASS_EXACT);
}

struct expr *expr_for_insert(struct expr_program *p, struct expr *value, struct column_type type)
{
    const bool to_exact = expr_class_of(type) == CLASS_EXACT;

    if (p->err != 0)
        return NULL;
    if (needs_quotient(value, type))
        return expr_call(p, &QUOTIENT, to_exact ? EXPR_TYPE(STRING) : type, &value, 1);
    /* A constant such as -1e18 has lost nothing. */
    if (to_exact && value->type.kind == TYPE_DOUBLE &&
        (!value->is_constant || (value->count > 0 && value->function->wide == WIDE_ARITHMETIC)))
        return expr_call(p, &CHECK_REAL, value->type, &value, 1);
    return value;
}

static bool has_more_digits(const struct expr *value, int scale)
{
    return value->family == CLASS_REAL || value->has_quotient || value->is_wide ||
           value->type.scale > scale;
}

struct expr *expr_round_computed(struct expr_program *p, struct expr *value,
                                 const struct schema_column *column)
{
    const struct column_type type = column->type;
    const enum expr_class to = expr_class_of(type);

    if (p->err != 0 || !expr_may_round(value, column) || type.kind == TYPE_BOOLEAN ||
        to > CLASS_TIME || (to == CLASS_TIME) != (value->family == CLASS_TIME))
        return value;
    const int scale = to == CLASS_REAL ? (int)declared_real_decimals(column) : type.scale;
    /* A number goes through a DECIMAL, because a cast to an integer would truncate it. */
    const struct column_type rounded = decimal_type(DECIMAL_PRECISION_MAX, MAX(scale, 0));

    if (to == CLASS_EXACT && !has_more_digits(value, scale))
        return value;
    p->tracks_losses = true;
    if (to == CLASS_EXACT)
        return expr_assign(p, value, rounded, false);
    if (to == CLASS_REAL && scale >= 0 && scale <= DBL_DIG)
        value = expr_cast(p, value, rounded);
    return expr_assign(p, value, type, false);
}

struct expr *expr_assign(struct expr_program *p, struct expr *value, struct column_type type,
                         bool exact)
{
    if ((value = adapt(p, value, type)) == NULL)
        return NULL;
    if (type_is_bytes(type) && value->type.kind == TYPE_VARBINARY && type.kind != TYPE_VARBINARY)
        return expr_cast(p, value, EXPR_TYPE(STRING));
    if (type_is_bytes(type))
        return type_is_nested(type) && type_is_nested(value->type) ? value : as_text(p, value);
    /* Unlike a condition, a column does not take any JSON number for true. */
    if (type.kind == TYPE_BOOLEAN && json_key_applies(value->type) &&
        (value = as_text_for(p, value, EXPR_TYPE(DOUBLE))) == NULL)
        return NULL;
    if (type.kind == TYPE_BOOLEAN && !exact && value->type.kind != TYPE_BOOLEAN &&
        value->family <= CLASS_REAL)
        return expr_call(p, &TO_BOOLEAN_COLUMN, type, &value, 1);
    const bool to_exact = expr_class_of(type) == CLASS_EXACT && type.kind != TYPE_BOOLEAN;
    if (needs_quotient(value, type))
        return expr_call(p, exact ? &QUOTIENT_TO_KEY : &QUOTIENT, type, &value, 1);
    if (to_exact && exact && value->is_wide)
        return expr_call(p, &EXACT_TO_KEY, type, &value, 1);
    if (to_exact && value->family == CLASS_REAL) {
        if (!exact || type.kind != TYPE_DECIMAL)
            return expr_call(p, exact ? &REAL_TO_KEY : &REAL_TO_COLUMN, type, &value, 1);
        /* 16 whole digits hold every accepted double; the fraction is checked below. */
        value = expr_call(p, &REAL_TO_COLUMN, decimal_type(16, 22), &value, 1);
    } else if (!exact || type_equal(value->type, type) || value->family == CLASS_ADDRESS ||
               (to_exact && value->family != CLASS_TEXT && value->type.scale <= type.scale)) {
        return expr_cast(p, value, type);
    } else if (value->family == expr_class_of(type) && (to_exact || value->family == CLASS_TIME)) {
        return expr_call(p, to_exact ? &EXACT_TO_KEY : &TIME_TO_KEY, type, &value, 1);
    }
    value = as_text_for(p, value, type);
    return expr_call(p, &PARSE_EXACT, type, &value, 1);
}

struct column_type expr_common_type(struct column_type a, struct column_type b)
{
    const enum expr_class x = expr_class_of(a), y = expr_class_of(b);

    if (type_equal(a, b))
        return a;
    if (x == CLASS_TIME && y == CLASS_TIME)
        return (struct column_type){.kind = TYPE_DATETIME, .scale = MAX(a.scale, b.scale)};
    if (a.kind == TYPE_VARBINARY || b.kind == TYPE_VARBINARY)
        return TYPE_BLOB;
    if (json_key_applies(a) && json_key_applies(b))
        return EXPR_TYPE(JSON);
    if (x > CLASS_REAL || y > CLASS_REAL)
        return EXPR_TYPE(STRING);
    if (x == CLASS_REAL || y == CLASS_REAL)
        return EXPR_TYPE(DOUBLE);
    if (a.kind != TYPE_DECIMAL && b.kind != TYPE_DECIMAL)
        return a.kind > b.kind ? a : b;
    return decimal_type(MAX(decimal_whole_digits(a), decimal_whole_digits(b)),
                        MAX(a.scale, b.scale));
}

bool expr_program_casts(const struct expr_program *p, const struct expr *value, enum type_kind kind)
{
    for (const struct expr *e = p->newest; e != NULL; e = e->older)
        if (e->type.kind == kind && e->count == 1 && e->args[0] == value &&
            e->function->names == NULL)
            return true;
    return false;
}
