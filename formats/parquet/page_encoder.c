/* SPDX-License-Identifier: Apache-2.0 */
/* Rows are added in tiles. The values of a tile that are not NULL are first gathered in an array, so that each
 * later step is a short loop without regard to NULLs or layouts. Limits are checked between tiles. */
#include "formats/parquet/page_encoder.h"

#include <sys/param.h>

#include "common/base/bytes_head.h"
#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/wide_loops.h"
#include "formats/parquet/page_runs.h"

enum {
    TILE_ROWS = PAGE_DICTIONARY_BATCH_MAX,
    TILE_BYTES = 256 << 10, /* of strings, unless there is only one */
    PAGE_BYTES = 1 << 20    /* at which a page is full */
};

void page_encoder_close(struct page_encoder *e)
{
    buf_close(&e->page.first_string);
    buf_close(&e->page.last_string);
    page_dictionary_close(&e->dictionary);
    buf_close(&e->values);
    buf_close(&e->levels);
}

bool page_encoder_is_full(const struct page_encoder *e)
{
    return e->page.rows == PAGE_ROWS_MAX || e->values.len >= PAGE_BYTES ||
           (e->uses_dictionary && page_dictionary_is_full(&e->dictionary));
}

static bool has_values(const struct page_summary *page)
{
    return page->rows > page->nulls;
}

static uint32_t *extend_u32(struct buf *array, size_t count)
{
    return (void *)buf_extend(array, count * sizeof(uint32_t));
}

/* ---- Levels ---- */

static inline uint32_t is_valid(const uint8_t *validity, size_t row)
{
    return validity[row / 8] >> row % 8 & 1;
}

/* Gives a level to each row of the page that has none yet. */
static void complete_levels(struct page_encoder *e)
{
    const size_t missing = e->page.rows - e->levels.len / sizeof(uint32_t);
    uint32_t *levels = extend_u32(&e->levels, missing);

    for (size_t i = 0; levels != NULL && i < missing; i++)
        levels[i] = 1;
}

static int add_levels(struct page_encoder *e, const struct page_rows *rows, uint32_t count)
{
    complete_levels(e);
    uint32_t *levels = extend_u32(&e->levels, count);

    for (uint32_t i = 0; levels != NULL && i < count; i++)
        levels[i] = is_valid(rows->validity, rows->next + i);
    return e->levels.err;
}

/* ---- Numbers ---- */

/* Returns how many of the next `count` rows have a value. */
WIDE_LOOPS static uint32_t gather_numbers(const struct page_rows *rows, uint32_t count,
                                          unsigned width, int64_t *restrict numbers)
{
    const size_t stride = rows->stride;
    const uint8_t *from = rows->data.data + rows->next * stride;
    uint32_t found = 0;

    if (stride == sizeof(int64_t) && width == stride)
        memcpy(numbers, from, count * stride);
    else if (width == sizeof(int64_t))
        for (uint32_t i = 0; i < count; i++)
            numbers[i] = (int64_t)load_u64le(from + i * stride);
    else if (stride == sizeof(int32_t)) /* a constant stride vectorizes */
        for (size_t i = 0; i < count; i++)
            numbers[i] = (int32_t)load_u32le(from + i * sizeof(int32_t));
    else
        for (uint32_t i = 0; i < count; i++)
            numbers[i] = (int32_t)load_u32le(from + i * stride);
    if (rows->validity == NULL)
        return count;
    for (uint32_t i = 0; i < count; i++) {
        numbers[found] = numbers[i];
        found += is_valid(rows->validity, rows->next + i);
    }
    return found;
}

WIDE_LOOPS static void bound_numbers(struct page_summary *page, const int64_t *numbers,
                                     uint32_t count)
{
    int64_t least = has_values(page) ? page->least : INT64_MAX;
    int64_t greatest = has_values(page) ? page->greatest : INT64_MIN;

    for (uint32_t i = 0; i < count; i++) {
        least = MIN(least, numbers[i]);
        greatest = MAX(greatest, numbers[i]);
    }
    page->least = least;
    page->greatest = greatest;
}

static int add_numbers(struct page_encoder *e, const struct page_rows *rows, uint32_t count,
                       uint32_t *found)
{
    int64_t numbers[TILE_ROWS];
    const uint32_t n = *found = gather_numbers(rows, count, e->width, numbers);

    bound_numbers(&e->page, numbers, n);
    if (e->width == sizeof(int64_t) && !e->uses_dictionary) {
        buf_append(&e->values, numbers, n * sizeof *numbers);
        return e->values.err;
    }
    uint32_t *to = extend_u32(&e->values, n);

    if (to == NULL)
        return TG_NOMEM;
    if (e->uses_dictionary)
        return page_dictionary_code_numbers(&e->dictionary, numbers, n,
                                            (struct page_range){e->page.least, e->page.greatest},
                                            e->width, to);
    for (uint32_t i = 0; i < n; i++)
        store_u32le(&to[i], (uint32_t)numbers[i]);
    return 0;
}

/* ---- Strings ---- */

static size_t string_bytes(const struct page_rows *rows, uint32_t count)
{
    return (size_t)(rows->offsets[rows->next + count] - rows->offsets[rows->next]);
}

/* Returns the bytes of the next `count` rows with the padding that bytes_head_of needs, or NULL. Only short
 * strings at the end of the buffer need a copy for that. */
static const uint8_t *padded_bytes(const struct page_rows *rows, uint32_t count, struct buf *copy)
{
    static const uint8_t PADDING[BYTES_HEAD_SIZE] = {0};
    const size_t offset = (size_t)rows->offsets[rows->next], len = string_bytes(rows, count);
    const size_t last = (size_t)rows->offsets[rows->next + count - 1];

    TG_CHECK(offset + len <= rows->data.len);
    if (last + sizeof PADDING <= rows->data.len)
        return rows->data.data + offset;
    if (buf_reserve(copy, len + sizeof PADDING) == 0 && len > 0)
        buf_append(copy, rows->data.data + offset, len);
    buf_append(copy, PADDING, sizeof PADDING);
    return copy->err == 0 ? copy->data : NULL;
}

/* Returns how many of the next `count` rows have a value. `bytes` starts with those of the first row. */
static uint32_t gather_strings(const struct page_rows *rows, uint32_t count, const uint8_t *bytes,
                               struct slice *restrict strings)
{
    const int32_t *offsets = rows->offsets + rows->next;
    uint32_t found = 0;

    for (uint32_t i = 0; i < count; i++) {
        strings[found] =
            slice_of(bytes + (offsets[i] - offsets[0]), (size_t)(offsets[i + 1] - offsets[i]));
        found += rows->validity != NULL ? is_valid(rows->validity, rows->next + i) : 1;
    }
    return found;
}

/* Cutting strings keeps their order, apart from making some equal. */
static void set_string(struct buf *bound, struct slice value)
{
    buf_clear(bound);
    buf_append(bound, value.data, MIN(value.len, PAGE_BOUND_BYTES_MAX + 1));
}

static int bound_strings(struct page_summary *page, const struct slice *strings, uint32_t count)
{
    struct bytes_bounds bounds = {0};

    if (count == 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        bytes_bounds_add(&bounds, strings[i].data,
                         bytes_head_of(strings[i].data, (uint32_t)strings[i].len));
    if (!has_values(page) || slice_compare(bounds.lower, buf_slice(&page->first_string)) < 0)
        set_string(&page->first_string, bounds.lower);
    if (!has_values(page) || slice_compare(bounds.upper, buf_slice(&page->last_string)) > 0)
        set_string(&page->last_string, bounds.upper);
    return page->first_string.err != 0 ? page->first_string.err : page->last_string.err;
}

/* `bytes` is the sum of their lengths. */
static int append_strings(const struct slice *strings, uint32_t count, size_t bytes,
                          struct buf *out)
{
    if (buf_reserve(out, count * sizeof(uint32_t) + bytes + BYTES_HEAD_SIZE) != 0)
        return TG_NOMEM;
    uint8_t *to = out->data + out->len;

    for (uint32_t i = 0; i < count; i++) {
        store_u32le(to, (uint32_t)strings[i].len);
        to += sizeof(uint32_t);
        if (strings[i].len <= BYTES_HEAD_SIZE)
            memcpy(to, strings[i].data, BYTES_HEAD_SIZE); /* one move, without a call */
        else
            memcpy(to, strings[i].data, strings[i].len);
        to += strings[i].len;
    }
    out->len = (size_t)(to - out->data);
    return 0;
}

/* Removes the repetitions from strings whose codes are below `code_count`. Returns how many are left. */
static uint32_t keep_distinct(struct slice *strings, const uint32_t *codes, uint32_t count,
                              uint32_t code_count)
{
    bool is_kept[TILE_ROWS] = {false};
    uint32_t kept = 0;

    TG_CHECK(code_count <= TILE_ROWS);
    for (uint32_t i = 0; i < count && kept < code_count; i++) {
        strings[kept] = strings[i];
        kept += !is_kept[codes[i]];
        is_kept[codes[i]] = true;
    }
    return kept;
}

/* Overwrites `strings`. */
static int add_coded_strings(struct page_encoder *e, struct slice *strings, uint32_t count)
{
    uint32_t *codes = extend_u32(&e->values, count);

    if (codes == NULL || page_dictionary_code_strings(&e->dictionary, strings, count, codes) != 0)
        return TG_NOMEM;
    if (e->dictionary.count < count)
        count = keep_distinct(strings, codes, count, e->dictionary.count);
    return bound_strings(&e->page, strings, count);
}

static int add_strings(struct page_encoder *e, const struct page_rows *rows, uint32_t count,
                       uint32_t *found)
{
    struct slice strings[TILE_ROWS];
    struct buf copy = BUF_INIT;
    const uint8_t *padded = padded_bytes(rows, count, &copy);
    const uint32_t n = *found = padded != NULL ? gather_strings(rows, count, padded, strings) : 0;
    size_t bytes = 0;
    int err = padded != NULL ? 0 : TG_NOMEM;

    for (uint32_t i = 0; i < n; i++)
        bytes += strings[i].len;
    e->page.string_bytes += bytes;
    if (err == 0 && e->uses_dictionary)
        err = add_coded_strings(e, strings, n);
    else if (err == 0 && (err = append_strings(strings, n, bytes, &e->values)) == 0)
        err = bound_strings(&e->page, strings, n);
    buf_close(&copy);
    return err;
}

/* ---- Pages ---- */

int page_encoder_add(struct page_encoder *e, struct page_rows *rows)
{
    int err = 0;

    TG_CHECK(e->is_nullable || rows->validity == NULL);
    while (err == 0 && rows->next < rows->end && !page_encoder_is_full(e)) {
        const uint32_t room = MIN(PAGE_ROWS_MAX - e->page.rows, TILE_ROWS);
        uint32_t count = (uint32_t)MIN(rows->end - rows->next, room), found = 0;

        while (e->width == 0 && count > 1 && string_bytes(rows, count) > TILE_BYTES)
            count /= 2;
        err = (e->width == 0 ? add_strings : add_numbers)(e, rows, count, &found);
        if (err == 0 && found < count)
            err = add_levels(e, rows, count);
        e->page.rows += count;
        e->page.nulls += count - found;
        rows->next += count;
    }
    return err;
}

/* The levels have their length before them, but the codes do not. */
static void write_levels(struct page_encoder *e, struct buf *out)
{
    const size_t start = out->len;

    buf_append_u32le(out, 0);
    if (e->page.nulls == 0) {
        page_runs_append_repeated(1, e->page.rows, 1, out);
    } else {
        complete_levels(e);
        if (e->levels.err == 0)
            page_runs_append((const void *)e->levels.data, e->page.rows, 1, out);
    }
    if (out->err == 0)
        store_u32le(out->data + start, (uint32_t)(out->len - start - sizeof(uint32_t)));
}

static void write_codes(const struct page_encoder *e, struct buf *out)
{
    unsigned bits = e->dictionary.count > 0 ? 1 : 0; /* as libparquet writes it */

    while (UINT32_C(1) << bits < e->dictionary.count)
        bits++;
    buf_append_u8(out, (uint8_t)bits);
    page_runs_append((const void *)e->values.data, e->page.rows - e->page.nulls, bits, out);
}

int page_encoder_write(struct page_encoder *e, struct buf *out)
{
    TG_CHECK(e->page.rows > 0);
    if (e->is_nullable)
        write_levels(e, out);
    if (e->uses_dictionary)
        write_codes(e, out);
    else
        buf_append(out, e->values.data, e->values.len);
    return e->levels.err != 0 ? e->levels.err : out->err;
}

void page_encoder_advance(struct page_encoder *e)
{
    e->uses_dictionary &= !page_dictionary_is_full(&e->dictionary);
    e->page.rows = e->page.nulls = 0;
    e->page.string_bytes = 0;
    if (e->values.capacity > 2 * (size_t)PAGE_BYTES) /* after a very long string */
        buf_close(&e->values);
    buf_clear(&e->values);
    buf_clear(&e->levels);
}
