/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds follow "Binary single-value serialization" in the Iceberg specification. */
#include "formats/iceberg/iceberg_stats.h"

#include <math.h>
#include <sys/param.h>

#include "common/base/bytes_head.h"
#include "common/base/calendar.h"
#include "common/base/utf8.h"
#include "common/base/wide_loops.h"
#include "common/types/time_zone.h"

enum order { ORDER_NONE, ORDER_INTEGER, ORDER_REAL, ORDER_BYTES };

/* LARGEINT and addresses are exported as text, whose order is not theirs. */
static enum order order_of(struct column_type type)
{
    if (type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE)
        return ORDER_REAL;
    if (type.kind <= TYPE_DATETIME)
        return type.kind == TYPE_LARGEINT ? ORDER_NONE : ORDER_INTEGER;
    return type.kind <= TYPE_STRING || type.kind == TYPE_VARBINARY ? ORDER_BYTES : ORDER_NONE;
}

/* Of a bound that is a number, other than a decimal. */
static size_t width_of(struct column_type type)
{
    return type.kind == TYPE_BOOLEAN ? 1 : MAX(type_width(type), 4);
}

/* ---- Collecting ---- */

static void add_integer(struct iceberg_stats *s, __int128 value)
{
    if (!s->has_values || value < s->lower.integer)
        s->lower.integer = value;
    if (!s->has_values || value > s->upper.integer)
        s->upper.integer = value;
    s->has_values = true;
}

/* Readers disagree on whether NaN is above the upper bound. */
static void add_real(struct iceberg_stats *s, double value)
{
    s->is_unordered |= isnan(value) != 0;
    if (!s->has_values || value < s->lower.real)
        s->lower.real = value;
    if (!s->has_values || value > s->upper.real)
        s->upper.real = value;
    s->has_values = true;
}

static struct slice bytes_of(const struct iceberg_bound *bound)
{
    return slice_of(bound->bytes, bound->len);
}

static void set_bytes(struct iceberg_bound *bound, struct slice value)
{
    bound->len = (uint8_t)value.len;
    if (value.len > 0)
        memcpy(bound->bytes, value.data, value.len);
}

static void add_bytes(struct iceberg_stats *s, struct slice value)
{
    value.len = MIN(value.len, sizeof s->lower.bytes);
    if (!s->has_values || slice_compare(value, bytes_of(&s->lower)) < 0)
        set_bytes(&s->lower, value);
    if (!s->has_values || slice_compare(value, bytes_of(&s->upper)) > 0)
        set_bytes(&s->upper, value);
    s->has_values = true;
}

static inline __int128 stored_integer(const struct vector *column, uint32_t row)
{
    switch (column->width) {
    case 1:
        return ((const int8_t *)column->fixed)[row];
    case 2:
        return ((const int16_t *)column->fixed)[row];
    case 4:
        return ((const int32_t *)column->fixed)[row];
    case 8:
        return ((const int64_t *)column->fixed)[row];
    default:
        return ((const __int128 *)column->fixed)[row];
    }
}

static inline double stored_real(const struct vector *column, uint32_t row)
{
    return column->width == 4 ? ((const float *)column->fixed)[row]
                              : ((const double *)column->fixed)[row];
}

/* As in the Arrow writer. */
static int64_t days_of(uint32_t date)
{
    return date == 0 ? 0 : calendar_days(date >> 9, date >> 5 & 15, date & 31);
}

static __int128 exported_integer(struct column_type type, __int128 stored)
{
    if (type.kind == TYPE_DATETIME)
        return days_of(type_datetime_date((int64_t)stored)) * SECONDS_PER_DAY * 1000000 +
               (int64_t)type_datetime_us((int64_t)stored);
    return type.kind == TYPE_DATE ? days_of((uint32_t)stored) : stored;
}

int64_t iceberg_exported_number(const struct vector *column, const struct time_zone *zone,
                                uint32_t row)
{
    int64_t number = (int64_t)exported_integer(column->type, stored_integer(column, row));

    if (zone != NULL)
        time_zone_to_instants(zone, &number, 1);
    return number;
}

/* A loop for each width, which the compiler vectorizes. */
#define ADD_INTEGERS(s, column, integer, begin, end)              \
    do {                                                          \
        const integer *values = (const integer *)(column)->fixed; \
        integer lower = values[begin], upper = lower;             \
        for (size_t row = (begin); row < (end); row++) {          \
            lower = MIN(lower, values[row]);                      \
            upper = MAX(upper, values[row]);                      \
        }                                                         \
        add_integer(s, lower);                                    \
        add_integer(s, upper);                                    \
    } while (0)

/* Adds the stored values of one or more rows, none of which is NULL. */
WIDE_LOOPS static void add_integers(struct iceberg_stats *s, const struct vector *column,
                                    size_t begin, size_t end)
{
    if (column->width == 1)
        ADD_INTEGERS(s, column, int8_t, begin, end);
    else if (column->width == 2)
        ADD_INTEGERS(s, column, int16_t, begin, end);
    else if (column->width == 4)
        ADD_INTEGERS(s, column, int32_t, begin, end);
    else if (column->width == 8)
        ADD_INTEGERS(s, column, int64_t, begin, end);
    else
        ADD_INTEGERS(s, column, __int128, begin, end);
}

/* Turns the bits of a double into an integer of the same order, or back. A NaN is beyond an infinity. */
static inline int64_t flip_negative(int64_t bits)
{
    return bits < 0 ? bits ^ INT64_MAX : bits;
}

static inline int64_t rank_of(double value)
{
    int64_t bits;

    memcpy(&bits, &value, sizeof bits);
    return flip_negative(bits);
}

static double real_of(int64_t rank)
{
    const int64_t bits = flip_negative(rank);
    double value;

    memcpy(&value, &bits, sizeof value);
    return value;
}

/* Because of NaN, the compiler would not vectorize a comparison of the reals themselves. */
#define ADD_REALS(s, column, real, begin, end)              \
    do {                                                    \
        const real *values = (const real *)(column)->fixed; \
        int64_t lower = INT64_MAX, upper = INT64_MIN;       \
        for (size_t row = (begin); row < (end); row++) {    \
            const int64_t rank = rank_of(values[row]);      \
            lower = MIN(lower, rank);                       \
            upper = MAX(upper, rank);                       \
        }                                                   \
        add_real(s, real_of(lower));                        \
        add_real(s, real_of(upper));                        \
    } while (0)

/* Like add_integers. */
WIDE_LOOPS static void add_reals(struct iceberg_stats *s, const struct vector *column, size_t begin,
                                 size_t end)
{
    if (column->width == 4)
        ADD_REALS(s, column, float, begin, end);
    else
        ADD_REALS(s, column, double, begin, end);
}

static bool is_ascii(const struct vector *column, uint32_t begin, uint32_t end)
{
    const size_t from = begin > 0 ? column->ends[begin - 1] : 0;
    const size_t to = end > 0 ? column->ends[end - 1] : 0;
    uint8_t bits = 0;

    for (size_t i = from; i < to; i++)
        bits |= column->bytes[i];
    return bits < 0x80;
}

static void add_strings(struct iceberg_stats *s, const struct vector *column, uint32_t begin,
                        uint32_t end)
{
    static const uint8_t NOTHING[BYTES_HEAD_SIZE] = {0};
    const bool may_be_invalid =
        column->type.kind != TYPE_VARBINARY && !is_ascii(column, begin, end);
    struct bytes_bounds bounds = {0};

    for (uint32_t row = begin; row < end; row++) {
        if (vector_is_null(column, row)) {
            s->nulls++;
            continue;
        }
        const struct slice value = vector_bytes(column, row);
        const uint8_t *padded = column->bytes != NULL ? value.data : NOTHING;

        /* The Arrow writer replaces invalid bytes. */
        if (may_be_invalid && !utf8_valid(value.data, value.len))
            s->is_unordered = true;
        bytes_bounds_add(&bounds, padded, bytes_head_of(padded, (uint32_t)value.len));
    }
    if (bounds.lower.data != NULL) {
        add_bytes(s, bounds.lower);
        add_bytes(s, bounds.upper);
    }
}

void iceberg_stats_add(struct iceberg_stats *s, const struct vector *column,
                       const struct time_zone *zone, uint32_t begin, uint32_t rows)
{
    const enum order order = order_of(column->type);
    const bool is_dense = (order == ORDER_INTEGER || order == ORDER_REAL) && zone == NULL &&
                          !column->has_nulls && rows > 0;
    struct iceberg_stats stored = {0};

    if (order == ORDER_BYTES) {
        add_strings(s, column, begin, begin + rows);
        return;
    }
    if (is_dense && order == ORDER_REAL)
        add_reals(s, column, begin, begin + rows);
    else if (is_dense)
        add_integers(&stored, column, begin, begin + rows);
    for (uint32_t row = begin; !is_dense && row < begin + rows; row++) {
        if (vector_is_null(column, row)) {
            s->nulls++;
        } else if (zone != NULL) {
            /* Instants are not always in the order of their local times, so each one is converted. */
            add_integer(s, iceberg_exported_number(column, zone, row));
        } else if (order == ORDER_INTEGER) {
            add_integer(&stored, stored_integer(column, row));
        } else if (order == ORDER_REAL) {
            add_real(s, stored_real(column, row));
        }
    }
    if (stored.has_values) {
        add_integer(s, exported_integer(column->type, stored.lower.integer));
        add_integer(s, exported_integer(column->type, stored.upper.integer));
    }
}

/* ---- Encoding ---- */

static void append_decimal(__int128 value, struct buf *out)
{
    int bytes = 1;

    while (bytes < 16 && value >> (8 * bytes - 1) != 0 && value >> (8 * bytes - 1) != -1)
        bytes++;
    while (bytes-- > 0)
        buf_append_u8(out, (uint8_t)(value >> 8 * bytes));
}

static void append_bound(struct column_type type, const struct iceberg_bound *bound, bool is_upper,
                         struct buf *out)
{
    const enum order order = order_of(type);

    if (type.kind == TYPE_DECIMAL) {
        append_decimal(bound->integer, out);
    } else if (order == ORDER_INTEGER) {
        buf_append(out, &bound->integer, width_of(type));
    } else if (order == ORDER_REAL) {
        /* Iceberg orders -0 below 0. */
        const double real = bound->real != 0 ? bound->real : is_upper ? 0.0 : -0.0;
        const float narrow = type.kind == TYPE_FLOAT ? (float)real : 0;

        buf_append(out, type.kind == TYPE_FLOAT ? (const void *)&narrow : &real, width_of(type));
    } else if (order == ORDER_BYTES && (!is_upper || bound->len <= ICEBERG_BOUND_BYTES)) {
        size_t len = MIN(bound->len, ICEBERG_BOUND_BYTES);

        while (len > 0 && len < bound->len && (bound->bytes[len] & 0xC0) == 0x80)
            len--;
        buf_append(out, bound->bytes, len);
    }
}

static void append_entry(const struct iceberg_entry *entry, struct buf *out)
{
    buf_append_u32le(out, entry->field);
    buf_append_u64le(out, entry->nulls);
    buf_append_u8(out, (uint8_t)entry->lower.len);
    buf_append(out, entry->lower.data, entry->lower.len);
    buf_append_u8(out, (uint8_t)entry->upper.len);
    buf_append(out, entry->upper.data, entry->upper.len);
}

void iceberg_stats_encode(const struct iceberg_stats *s, const struct iceberg_field *field,
                          struct buf *out)
{
    struct buf lower = BUF_INIT, upper = BUF_INIT;

    if (type_is_nested(field->type))
        return;
    if (s->has_values && !s->is_unordered) {
        append_bound(field->type, &s->lower, false, &lower);
        append_bound(field->type, &s->upper, true, &upper);
    }
    if (lower.err != 0 || upper.err != 0)
        out->err = TG_NOMEM;
    append_entry(&(struct iceberg_entry){field->id, s->nulls, buf_slice(&lower), buf_slice(&upper)},
                 out);
    buf_close(&lower);
    buf_close(&upper);
}

/* ---- Using encoded statistics ---- */

bool iceberg_stats_next(struct cursor *stats, struct iceberg_entry *entry)
{
    entry->field = cursor_u32le(stats);
    entry->nulls = cursor_u64le(stats);
    entry->lower = cursor_bytes(stats, cursor_u8(stats));
    entry->upper = cursor_bytes(stats, cursor_u8(stats));
    return stats->err == 0;
}

/* Of 1 to 16 bytes. */
static __int128 decode_integer(struct slice bound, bool big_endian)
{
    __int128 value = (int8_t)bound.data[big_endian ? 0 : bound.len - 1];

    for (size_t i = 1; i < bound.len; i++)
        value = value * 256 + bound.data[big_endian ? i : bound.len - 1 - i];
    return value;
}

static bool decode_bound(struct column_type type, struct slice bytes, struct iceberg_bound *bound)
{
    const enum order order = order_of(type);
    union type_value value;

    *bound = (struct iceberg_bound){0};
    if (bytes.len == 0 || order == ORDER_NONE)
        return false;
    if (order == ORDER_BYTES) {
        set_bytes(bound, slice_of(bytes.data, MIN(bytes.len, sizeof bound->bytes)));
        return bytes.len <= ICEBERG_BOUND_BYTES;
    }
    if (type.kind == TYPE_DECIMAL ? bytes.len > 16 : bytes.len > width_of(type))
        return false;
    if (order == ORDER_INTEGER) {
        bound->integer = decode_integer(bytes, type.kind == TYPE_DECIMAL);
        return true;
    }
    if (bytes.len != 4 && bytes.len != 8)
        return false;
    memcpy(value.bytes, bytes.data, bytes.len);
    bound->real = bytes.len == 4 ? value.f32 : value.f64;
    return true;
}

bool iceberg_stats_promote(const struct iceberg_field *field, struct slice bound, struct buf *out)
{
    struct iceberg_bound value;

    if (!decode_bound(field->type, bound, &value))
        return false;
    /* Readers disagree on whether the bound of a file of floats in a double column has 4 bytes or 8. */
    if (field->type.kind == TYPE_DOUBLE && bound.len != sizeof(double))
        return false;
    /* `is_upper` only chooses the sign of a zero here, which must stay. */
    append_bound(field->type, &value, !signbit(value.real), out);
    return true;
}

/* Decoding sets one member and zeroes the others, so all can be compared. */
static bool is_below(struct column_type type, struct slice a, struct slice b)
{
    struct iceberg_bound x, y;

    decode_bound(type, a, &x);
    decode_bound(type, b, &y);
    return x.integer < y.integer || x.real < y.real ||
           slice_compare(bytes_of(&x), bytes_of(&y)) < 0;
}

/* An unknown bound stays unknown. */
static struct slice extreme(struct column_type type, struct slice a, struct slice b, bool is_upper)
{
    if (a.len == 0 || b.len == 0)
        return slice_of(NULL, 0);
    return is_below(type, a, b) == is_upper ? b : a;
}

static bool find_entry(const struct iceberg_file *file, uint32_t field, struct iceberg_entry *entry)
{
    struct cursor stats;

    cursor_init(&stats, file->stats.data, file->stats.len);
    while (iceberg_stats_next(&stats, entry))
        if (entry->field == field)
            return true;
    return false;
}

void iceberg_stats_merge(const struct iceberg_contents *contents, const struct iceberg_file *files,
                         uint32_t count, struct buf *out)
{
    for (uint32_t f = 0; f < MIN(contents->field_count, ICEBERG_STATS_FIELDS_MAX); f++) {
        const struct column_type type = contents->fields[f].type;
        struct iceberg_entry all = {.field = contents->fields[f].id}, entry;
        bool has_values = false;
        uint32_t i = 0;

        for (; i < count && find_entry(&files[i], all.field, &entry); i++) {
            all.nulls += entry.nulls;
            if (entry.nulls == files[i].rows)
                continue;
            all.lower = has_values ? extreme(type, all.lower, entry.lower, false) : entry.lower;
            all.upper = has_values ? extreme(type, all.upper, entry.upper, true) : entry.upper;
            has_values = true;
        }
        if (i == count)
            append_entry(&all, out);
    }
}

/* Returns false if the field was not measured. A group without bounds has only NULLs. */
static bool sum_groups(struct column_type type, struct slice measured, struct iceberg_entry *all)
{
    struct iceberg_entry group;
    struct cursor cursor;
    bool found = false;

    cursor_init(&cursor, measured.data, measured.len);
    while (iceberg_stats_next(&cursor, &group)) {
        if (group.field != all->field)
            continue;
        found = true;
        all->nulls += group.nulls;
        if (group.lower.len == 0)
            continue;
        all->lower =
            all->lower.len > 0 ? extreme(type, all->lower, group.lower, false) : group.lower;
        all->upper =
            all->upper.len > 0 ? extreme(type, all->upper, group.upper, true) : group.upper;
    }
    return found;
}

/* Appends the entry of a string field. Its former bounds may be values of removed rows, which must
 * not outlast those. Parquet has no bound for a very long value, so an empty one is unknown. */
static void narrow_strings(const struct iceberg_field *field, struct slice measured,
                           const struct iceberg_entry *old, struct buf *out)
{
    struct iceberg_stats all = {.is_unordered = old->lower.len == 0 && old->upper.len == 0};
    struct iceberg_entry group;
    struct cursor cursor;

    cursor_init(&cursor, measured.data, measured.len);
    while (iceberg_stats_next(&cursor, &group)) {
        if (group.field != field->id)
            continue;
        all.nulls += group.nulls;
        if (group.lower.len == 0 || group.upper.len == 0)
            continue;
        /* The converter puts a quote before each bound. */
        all.is_unordered |= group.upper.len == 1;
        add_bytes(&all, slice_of(group.lower.data + 1, group.lower.len - 1));
        add_bytes(&all, slice_of(group.upper.data + 1, group.upper.len - 1));
    }
    iceberg_stats_encode(&all, field, out);
}

void iceberg_stats_narrow(const struct iceberg_contents *contents, struct slice measured,
                          struct buf *stats)
{
    struct iceberg_file before = {.stats = *stats};

    *stats = (struct buf){.err = before.stats.err};
    for (uint32_t f = 0; f < contents->field_count; f++) {
        const struct column_type type = contents->fields[f].type;
        struct iceberg_entry old, now = {.field = contents->fields[f].id};

        if (!find_entry(&before, now.field, &old) || !sum_groups(type, measured, &now))
            continue;
        if (order_of(type) == ORDER_BYTES) {
            narrow_strings(&contents->fields[f], measured, &old, stats);
            continue;
        }
        /* Parquet has bounds even where we leave them out, as for a LARGEINT. */
        if (old.lower.len == 0) {
            now.lower = old.lower;
            now.upper = old.upper;
        }
        append_entry(&now, stats);
    }
    buf_close(&before.stats);
}
