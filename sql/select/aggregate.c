/* SPDX-License-Identifier: Apache-2.0 */
/* One loop per function and width. A NULL holds zero, so sums need not test for it. */
#include "sql/select/aggregate.h"

#include <math.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/utf8.h"
#include "sql/expr/decimal.h"
#include "sql/expr/json_key.h"

enum { AVG_DIGITS = 4 /* added to the scale, as by a division */, MALLOC_OVERHEAD = 24 };

struct state {
    union {
        union type_value value; /* a sum is i128 or f64 */
        struct {
            uint8_t *text;
            uint32_t len, capacity;
        };
        struct {
            double mean, squares; /* the sum of the squared distances from the mean */
        };
        uint32_t first; /* the position of its values among the sorted ones */
    };
    int64_t count; /* of rows that are not NULL; MIN and MAX stop at 1 */
    union {
        int64_t carry;  /* the sum is value + carry * 2^128 */
        size_t key_len; /* `text` has the key of a JSON value before the value */
    };
};

static struct state *states_of(const struct aggregate *a)
{
    return (void *)a->states.data;
}

static bool is_real(struct column_type type)
{
    return type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE;
}

enum aggregate_kind aggregate_kind_of(const struct sql_node *node)
{
    static const struct {
        const char *name;
        enum aggregate_kind kind;
    } NAMES[] = {{"count", AGGREGATE_COUNT},
                 {"sum", AGGREGATE_SUM},
                 {"avg", AGGREGATE_AVG},
                 {"var_pop", AGGREGATE_VAR_POP},
                 {"variance", AGGREGATE_VAR_POP},
                 {"var_samp", AGGREGATE_VAR_SAMP},
                 {"stddev_pop", AGGREGATE_STDDEV_POP},
                 {"stddev", AGGREGATE_STDDEV_POP},
                 {"std", AGGREGATE_STDDEV_POP},
                 {"stddev_samp", AGGREGATE_STDDEV_SAMP},
                 {"median", AGGREGATE_MEDIAN},
                 {"percentile", AGGREGATE_PERCENTILE},
                 {"group_concat", AGGREGATE_GROUP_CONCAT},
                 {"min", AGGREGATE_MIN},
                 {"any_value", AGGREGATE_MIN},
                 {"max", AGGREGATE_MAX}};

    if (node->kind != SQL_NODE_CALL)
        return AGGREGATE_NONE;
    const size_t len = strcspn(node->text, "(");
    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++)
        if (len == strlen(NAMES[i].name) && strncasecmp(node->text, NAMES[i].name, len) == 0)
            return NAMES[i].kind;
    return AGGREGATE_NONE;
}

static bool keeps_values(const struct aggregate *a)
{
    return a->kind >= AGGREGATE_MEDIAN && a->kind <= AGGREGATE_GROUP_CONCAT;
}

bool aggregate_ignores_order(const struct aggregate *a)
{
    return !is_real(a->input) && (a->kind < AGGREGATE_VAR_POP || a->kind >= AGGREGATE_MIN);
}

static struct column_type result_type(enum aggregate_kind kind, struct column_type input)
{
    if (kind >= AGGREGATE_GROUP_CONCAT)
        return input;
    if (kind >= AGGREGATE_VAR_POP)
        return (struct column_type){.kind = TYPE_DOUBLE};
    if (kind == AGGREGATE_COUNT || (kind == AGGREGATE_SUM && input.kind <= TYPE_BIGINT))
        return (struct column_type){.kind = TYPE_BIGINT};
    if (input.kind != TYPE_DECIMAL)
        return kind == AGGREGATE_SUM && !is_real(input) ? input
                                                        : (struct column_type){.kind = TYPE_DOUBLE};
    const int available = MAX(DECIMAL_PRECISION_MAX - decimal_whole_digits(input), AVG_DIGITS);
    return decimal_type(DECIMAL_PRECISION_MAX, kind == AGGREGATE_SUM
                                                   ? input.scale
                                                   : MIN(input.scale + AVG_DIGITS, available));
}

static bool check_arguments(struct sql_context *ctx, struct aggregate *a, bool distinct)
{
    const struct sql_node *call = a->call;

    if (a->kind == AGGREGATE_PERCENTILE) {
        const bool has_number = call->count == 2 && call->args[1]->kind == SQL_NODE_NUMBER;

        a->fraction = has_number ? strtod(call->args[1]->text, NULL) : 2;
        if (a->fraction > 1)
            sql_fail(ctx, TG_INVALID, "function '%s' takes a value and a number from 0 to 1",
                     call->text);
    } else if (a->kind == AGGREGATE_GROUP_CONCAT) { /* see sql_form_aggregate */
        if (call->count == 0 || call->count % 2 != 0 || call->args[1]->kind != SQL_NODE_STRING ||
            !type_is_bytes(a->input))
            sql_fail(ctx, TG_INVALID, "function '%s' takes the values to concatenate", call->text);
        else if (a->input.kind != TYPE_VARBINARY &&
                 !utf8_valid(call->args[1]->text, call->args[1]->len))
            sql_fail(ctx, TG_INVALID, "the SEPARATOR of text must be valid UTF-8");
    } else if (call->count != 1 && (a->kind != AGGREGATE_COUNT || (call->count > 1 && !distinct))) {
        sql_fail(ctx, TG_INVALID, "function '%s' takes one argument", call->text);
    }
    if (a->kind >= AGGREGATE_SUM && a->kind <= AGGREGATE_PERCENTILE && a->input.kind > TYPE_DECIMAL)
        sql_fail(ctx, TG_INVALID, "function '%s' takes a number; CAST its argument", call->text);
    return ctx->err == 0;
}

/* Sorts by the group, and then by the value or as a GROUP_CONCAT asks. */
static void open_sorter(struct sql_context *ctx, struct aggregate *a, const struct vector *args)
{
    struct sorter *s = &a->kept;

    s->limit = UINT64_MAX;
    row_buffer_add_column(ctx, &s->rows, (struct column_type){.kind = TYPE_INT});
    row_buffer_add_columns(ctx, &s->rows, args, a->call->count);
    if ((s->keys = sql_alloc(ctx, a->call->count + 1, sizeof *s->keys)) == NULL)
        return;
    s->key_count = 1;
    if (a->kind != AGGREGATE_GROUP_CONCAT)
        s->keys[s->key_count++].column = 1;
    for (uint32_t i = 2; i < a->call->count; i += 2) {
        const bool descending = strcmp(a->call->args[i + 1]->text, "1") == 0;

        s->keys[s->key_count++] = (struct sort_key){i + 1, descending, !descending};
    }
}

bool aggregate_open(struct sql_context *ctx, struct aggregate *a, const struct sql_node *call,
                    const struct vector *args)
{
    const bool distinct = strstr(call->text, "(DISTINCT)") != NULL;

    *a = (struct aggregate){
        .call = call, .kind = aggregate_kind_of(call), .input.kind = TYPE_BIGINT, .fraction = 0.5};
    if (call->count > 0)
        a->input = args[0].type;
    if (!check_arguments(ctx, a, distinct))
        return false;
    if (keeps_values(a))
        open_sorter(ctx, a, args);
    a->result = result_type(a->kind, a->input);
    if (distinct && a->kind < AGGREGATE_MIN) {
        row_buffer_add_column(ctx, &a->seen.keys, (struct column_type){.kind = TYPE_INT});
        row_buffer_add_columns(ctx, &a->seen.keys, args, call->count);
    }
    return ctx->err == 0;
}

void aggregate_close(struct sql_context *ctx, struct aggregate *a)
{
    for (size_t i = 0; a->text_bytes > 0 && i < a->states.len / sizeof(struct state); i++)
        free(states_of(a)[i].text);
    buf_close(&a->states);
    row_set_close(&a->seen);
    sorter_close(ctx, &a->kept);
    sql_charge(ctx, &a->charged, 0);
}

bool aggregate_reserve(struct sql_context *ctx, struct aggregate *a, uint32_t count)
{
    const size_t extra = count * sizeof(struct state) - a->states.len;
    uint8_t *added = extra > 0 ? buf_extend(&a->states, extra) : NULL;

    if (added != NULL)
        memset(added, 0, extra);
    return sql_check(ctx, a->states.err);
}

/* ---- Adding rows ---- */

/* The rows [begin, end) of the arguments. */
struct rows {
    const struct vector *args;
    const uint32_t *groups;
    uint32_t begin, end;
    bool one_group; /* so the state can stay in registers */
};

static void count_rows(struct state *states, const struct rows r, uint32_t arg_count)
{
    if (r.one_group && arg_count <= 1) {
        uint32_t count = r.end - r.begin;

        if (arg_count == 1 && r.args->has_nulls)
            for (size_t i = r.begin; i < r.end; i++)
                count -= r.args->nulls[i] != 0;
        states->count += count;
        return;
    }
    for (uint32_t i = r.begin; i < r.end; i++) {
        bool has_null = false;

        for (uint32_t c = 0; c < arg_count; c++)
            has_null |= vector_is_null(&r.args[c], i);
        states[r.groups[i]].count += !has_null;
    }
}

/* TOTAL holds the sum of one batch. */
#define SUM_ALL(T, TOTAL, member)                         \
    do {                                                  \
        const T *x = (const void *)r.args->fixed;         \
        TOTAL total = 0;                                  \
        if (r.one_group)                                  \
            for (size_t i = r.begin; i < r.end; i++)      \
                total += x[i];                            \
        else                                              \
            for (size_t i = r.begin; i < r.end; i++)      \
                states[r.groups[i]].value.member += x[i]; \
        states->value.member += total;                    \
    } while (0)

static void sum_wide(struct state *states, const struct rows r)
{
    const __int128 *x = (const void *)r.args->fixed;

    for (size_t i = r.begin; i < r.end; i++) {
        struct state *s = &states[r.groups[i]];

        if (__builtin_add_overflow(s->value.i128, x[i], &s->value.i128))
            s->carry += x[i] > 0 ? 1 : -1;
    }
}

static void sum_rows(struct state *states, const struct rows r)
{
    if (r.args->type.kind == TYPE_FLOAT)
        SUM_ALL(float, double, f64);
    else if (r.args->type.kind == TYPE_DOUBLE)
        SUM_ALL(double, double, f64);
    else if (r.args->width == 1)
        SUM_ALL(int8_t, int32_t, i128);
    else if (r.args->width == 2)
        SUM_ALL(int16_t, int32_t, i128);
    else if (r.args->width == 4)
        SUM_ALL(int32_t, int64_t, i128);
    else if (r.args->width == 8)
        SUM_ALL(int64_t, __int128, i128);
    else
        sum_wide(states, r);
}

#define INTEGER_LESS(a, b) ((a) < (b))
#define REAL_LESS(a, b)    ((a) < (b) || isnan(b)) /* NaN is the largest number */
#define EXTREME_ALL(T, member, LESS)                                                      \
    do {                                                                                  \
        const T *x = (const void *)r.args->fixed;                                         \
        for (uint32_t i = r.begin; i < r.end; i++) {                                      \
            struct state *s = &states[r.groups[i]];                                       \
            if (!vector_is_null(r.args, i) &&                                             \
                (s->count == 0 ||                                                         \
                 (is_max ? LESS(s->value.member, x[i]) : LESS(x[i], s->value.member)))) { \
                s->value.member = x[i];                                                   \
                s->count = 1;                                                             \
            }                                                                             \
        }                                                                                 \
    } while (0)

static void extreme_fixed(struct state *states, const struct rows r, bool is_max)
{
    if (r.args->type.kind == TYPE_FLOAT)
        EXTREME_ALL(float, f32, REAL_LESS);
    else if (r.args->type.kind == TYPE_DOUBLE)
        EXTREME_ALL(double, f64, REAL_LESS);
    else if (r.args->width == 1)
        EXTREME_ALL(int8_t, i8, INTEGER_LESS);
    else if (r.args->width == 2)
        EXTREME_ALL(int16_t, i16, INTEGER_LESS);
    else if (r.args->width == 4)
        EXTREME_ALL(int32_t, i32, INTEGER_LESS);
    else if (r.args->width == 8)
        EXTREME_ALL(int64_t, i64, INTEGER_LESS);
    else
        EXTREME_ALL(__int128, i128, INTEGER_LESS);
}

static void extreme_text(struct sql_context *ctx, struct aggregate *a, const struct rows r,
                         bool is_max)
{
    struct buf keyed = BUF_INIT;

    for (uint32_t i = r.begin; i < r.end; i++) {
        struct state *s = &states_of(a)[r.groups[i]];
        const struct slice value = vector_bytes(r.args, i), best = slice_of(s->text, s->len);
        struct slice x = value;

        if (vector_is_null(r.args, i))
            continue;
        if (json_key_applies(a->input)) {
            sql_json_key(ctx, value, &keyed);
            buf_append(&keyed, value.data, value.len);
            if (!sql_check(ctx, keyed.err))
                break;
            x = buf_slice(&keyed);
        }
        if (s->count > 0 && (is_max ? slice_compare(best, x) : slice_compare(x, best)) >= 0)
            continue;
        if (x.len >= s->capacity) {
            uint8_t *text = realloc(s->text, x.len + 1);

            if (text == NULL) {
                sql_check(ctx, TG_NOMEM);
                break;
            }
            a->text_bytes += x.len + 1 - s->capacity + (s->count == 0 ? MALLOC_OVERHEAD : 0);
            s->text = text;
            s->capacity = (uint32_t)x.len + 1;
        }
        memcpy(s->text, x.data, x.len);
        s->len = (uint32_t)x.len;
        s->key_len = x.len - value.len;
        s->count = 1;
    }
    buf_close(&keyed);
}

static double real_at(const struct vector *v, uint32_t row)
{
    union type_value value;

    memcpy(&value, vector_fixed(v, row), v->width);
    if (is_real(v->type))
        return v->type.kind == TYPE_FLOAT ? (double)value.f32 : value.f64;
    const double unscaled = v->width == 1   ? value.i8
                            : v->width == 2 ? value.i16
                            : v->width == 4 ? value.i32
                            : v->width == 8 ? (double)value.i64
                                            : (double)value.i128;
    return v->type.scale == 0 ? unscaled : unscaled / (double)decimal_power(v->type.scale);
}

/* Welford's method, which does not subtract two large sums (Knuth, TAOCP 4.2.2). */
static void add_to_variance(struct state *states, const struct rows r)
{
    for (uint32_t i = r.begin; i < r.end; i++) {
        struct state *s = &states[r.groups[i]];

        if (vector_is_null(r.args, i))
            continue;
        const double x = real_at(r.args, i), distance = x - s->mean;
        s->mean += distance / (double)++s->count;
        s->squares += distance * (x - s->mean);
    }
}

/* The groups as a column, followed by the arguments. The caller frees the array, but no column. */
static struct vector *with_groups(struct sql_context *ctx, const struct aggregate *a,
                                  const struct rows *r)
{
    struct vector *columns = sql_alloc(ctx, a->call->count + 1, sizeof *columns);

    if (columns == NULL)
        return NULL;
    vector_init(&columns[0], (struct column_type){.kind = TYPE_INT});
    columns[0].fixed = (uint8_t *)r->groups;
    for (uint32_t i = 0; i < a->call->count; i++)
        columns[i + 1] = r->args[i];
    return columns;
}

static void keep_values(struct sql_context *ctx, struct aggregate *a, const struct rows r)
{
    struct vector *columns = with_groups(ctx, a, &r);
    uint32_t selected[SQL_BATCH_ROWS];
    uint32_t count = 0;

    for (uint32_t i = r.begin; i < r.end; i++)
        if (!vector_is_null(r.args, i))
            selected[count++] = i;
    count_rows(states_of(a), r, 1);
    if (columns != NULL && count > 0)
        row_buffer_gather(ctx, &a->kept.rows, columns, selected, count);
    memory_free(columns);
}

/* Replaces the rows by those that are new to their groups. */
static bool keep_distinct(struct sql_context *ctx, struct aggregate *a, struct rows *r)
{
    const struct row_buffer *keys = &a->seen.keys;
    struct vector *columns = with_groups(ctx, a, r);

    if (columns == NULL)
        return false;
    r->begin = keys->rows;
    row_set_add(ctx, &a->seen, columns, r->end, NULL);
    r->end = keys->rows;
    r->groups = (const void *)keys->columns[0].fixed;
    r->args = &keys->columns[1];
    memory_free(columns);
    return ctx->err == 0;
}

bool aggregate_add(struct sql_context *ctx, struct aggregate *a, const struct vector *args,
                   uint32_t *groups, uint32_t rows)
{
    struct rows r = {args, groups, 0, rows, a->states.len == sizeof(struct state)};

    if (a->seen.keys.column_count > 0 && !keep_distinct(ctx, a, &r))
        return false;
    if (keeps_values(a)) {
        keep_values(ctx, a, r);
    } else if (a->kind >= AGGREGATE_VAR_POP && a->kind < AGGREGATE_MIN) {
        add_to_variance(states_of(a), r);
    } else if (a->kind < AGGREGATE_MIN) {
        count_rows(states_of(a), r, a->call->count);
        if (a->kind != AGGREGATE_COUNT)
            sum_rows(states_of(a), r);
    } else if (type_is_bytes(a->input)) {
        extreme_text(ctx, a, r, a->kind == AGGREGATE_MAX);
    } else {
        extreme_fixed(states_of(a), r, a->kind == AGGREGATE_MAX);
    }
    return sql_charge(ctx, &a->charged, a->text_bytes);
}

/* ---- Results ---- */

/* Turns a sum into the result of SUM or AVG. False if it is out of range. */
static bool finish_sum(const struct aggregate *a, const struct state *s, union type_value *v)
{
    const int64_t divisor = a->kind == AGGREGATE_AVG ? s->count : 1;

    if (a->result.kind == TYPE_DOUBLE) {
        const double sum =
            is_real(a->input) ? v->f64 : (double)v->i128 + (double)s->carry * 0x1p128;
        v->f64 = sum / (double)divisor;
        return true;
    }
    if (s->carry != 0)
        return false;
    if (a->result.kind != TYPE_DECIMAL)
        return a->result.kind == TYPE_LARGEINT || v->i128 == (int64_t)v->i128;
    const __int128 bound = decimal_power(DECIMAL_PRECISION_MAX);
    return decimal_multiply_divide(v->i128, decimal_power(a->result.scale - a->input.scale),
                                   divisor, &v->i128) &&
           v->i128 > -bound && v->i128 < bound;
}

static bool sort_kept(struct sql_context *ctx, struct aggregate *a)
{
    uint32_t first = 0;

    for (size_t i = 0; i < a->states.len / sizeof(struct state); i++) {
        states_of(a)[i].first = first;
        first += (uint32_t)states_of(a)[i].count;
    }
    TG_CHECK(first == a->kept.rows.rows);
    return sorter_sort(ctx, &a->kept);
}

/* Interpolates between the two nearest values, as SQL's PERCENTILE_CONT does. */
static double percentile(const struct aggregate *a, const struct state *s)
{
    const double position = a->fraction * (double)(s->count - 1),
                 weight = position - floor(position);
    const uint32_t *order = a->kept.order + s->first + (uint32_t)position;
    const double low = real_at(&a->kept.rows.columns[1], order[0]);
    const double high = weight > 0 ? real_at(&a->kept.rows.columns[1], order[1]) : low;

    return low == high ? low : low * (1 - weight) + high * weight;
}

static bool concatenate(struct sql_context *ctx, const struct aggregate *a, const struct state *s,
                        struct vector *out)
{
    const struct sql_node *separator = a->call->args[1];
    struct buf text = BUF_INIT;

    buf_reserve(&text, 1);
    for (uint32_t i = 0; i < s->count && text.len <= STRING_BYTES_MAX; i++) {
        const struct slice value =
            vector_bytes(&a->kept.rows.columns[1], a->kept.order[s->first + i]);

        buf_append(&text, separator->text, i > 0 ? separator->len : 0);
        buf_append(&text, value.data, value.len);
    }
    if (text.len > STRING_BYTES_MAX)
        sql_fail(ctx, TG_INVALID,
                 "the result of group_concat is longer than 1 MiB; use smaller groups");
    else if (sql_check(ctx, text.err))
        sql_check(ctx, vector_append_bytes(out, text.data, text.len));
    buf_close(&text);
    return ctx->err == 0;
}

bool aggregate_result(struct sql_context *ctx, struct aggregate *a, uint32_t group,
                      struct vector *out)
{
    const struct state *s = &states_of(a)[group];
    union type_value value = s->value;
    const bool is_sample = a->kind == AGGREGATE_VAR_SAMP || a->kind == AGGREGATE_STDDEV_SAMP;

    if (keeps_values(a) && a->kept.order == NULL && !sort_kept(ctx, a))
        return false;
    if (a->kind == AGGREGATE_COUNT)
        value.i64 = s->count;
    else if (s->count <= is_sample)
        return sql_check(ctx, vector_append_null(out));
    else if (a->kind == AGGREGATE_GROUP_CONCAT)
        return concatenate(ctx, a, s, out);
    else if (keeps_values(a))
        value.f64 = percentile(a, s);
    else if (a->kind == AGGREGATE_VAR_POP || a->kind == AGGREGATE_VAR_SAMP)
        value.f64 = s->squares / (double)(s->count - is_sample);
    else if (a->kind == AGGREGATE_STDDEV_POP || a->kind == AGGREGATE_STDDEV_SAMP)
        value.f64 = sqrt(s->squares / (double)(s->count - is_sample));
    else if (out->width == 0)
        return sql_check(ctx, vector_append_bytes(out, s->text + s->key_len, s->len - s->key_len));
    else if (a->kind < AGGREGATE_MIN && !finish_sum(a, s, &value))
        return sql_fail(ctx, TG_INVALID,
                        "the result of '%s' is out of range; CAST its argument to %s",
                        a->call->text, a->result.kind == TYPE_BIGINT ? "LARGEINT" : "DOUBLE");
    return sql_check(ctx, vector_append_fixed(out, &value));
}
