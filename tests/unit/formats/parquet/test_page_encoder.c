/* SPDX-License-Identifier: Apache-2.0 */
/* Pages of random columns are decoded bit by bit, and compared with their rows. The buffers of a column have
 * their exact sizes, so that AddressSanitizer sees a load that reaches too far. */
#include "formats/parquet/page_encoder.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/base/endian.h"

enum { COLUMNS = 150, STRING_BYTES_MAX = 40 };

struct column {
    unsigned width, stride;
    uint32_t rows;
    uint8_t *validity; /* NULL unless it is nullable */
    uint8_t *data;
    size_t data_len;
    int32_t *offsets;
};

static uint32_t below(uint64_t *seed, size_t limit)
{
    *seed = *seed * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)((*seed >> 33) % limit);
}

/* Strings often have the same first 16 bytes, and differ in zeros at their ends. */
static void append_value(const struct column *c, uint64_t id, struct buf *data)
{
    const __int128 wide =
        (int64_t)(id * UINT64_C(0x9E3779B97F4A7C15)) / (c->width == 4 ? INT64_C(1) << 32 : 1);
    const uint32_t len = c->width == 0 ? below(&id, STRING_BYTES_MAX) : 0;

    buf_append(data, &wide, c->stride);
    for (uint32_t i = 0; i < len; i++)
        buf_append_u8(data, i + 5 < len ? 0 : (uint8_t)(85 * below(&id, 4)));
}

static struct column random_column(uint64_t *seed)
{
    static const unsigned LAYOUTS[][2] = {{0, 0}, {0, 0}, {4, 4}, {8, 8}, {4, 16}, {8, 16}};
    const unsigned *layout = LAYOUTS[below(seed, 6)];
    const uint32_t rows = 1 + below(seed, below(seed, 10) == 0 ? 3 * PAGE_ROWS_MAX : 2000);
    const uint32_t distinct = 1 + below(seed, UINT32_C(1) << below(seed, 17));
    const uint32_t run = 1 + below(seed, 20), null_quarters = below(seed, 5);
    struct column c = {.width = layout[0], .stride = layout[1], .rows = rows};
    struct buf data = BUF_INIT;

    c.validity = below(seed, 3) > 0 ? tg_must_calloc((rows + 7) / 8, 1) : NULL;
    c.offsets = tg_must_calloc(rows + 1, sizeof *c.offsets);
    for (uint32_t row = 0, id = 0, is_valid = 1; row < rows; row++) {
        if (below(seed, run) == 0) {
            id = below(seed, distinct);
            is_valid = below(seed, 4) >= null_quarters;
        }
        if (c.validity != NULL)
            c.validity[row / 8] |= (uint8_t)(is_valid << row % 8);
        append_value(&c, id, &data);
        c.offsets[row + 1] = (int32_t)data.len;
    }
    c.data_len = data.len;
    c.data = tg_must_malloc(data.len);
    if (data.len > 0)
        memcpy(c.data, data.data, data.len);
    buf_close(&data);
    return c;
}

static struct slice value_at(const struct column *c, uint32_t row)
{
    return slice_of(c->data + c->offsets[row],
                    c->width > 0 ? c->width : (size_t)(c->offsets[row + 1] - c->offsets[row]));
}

static uint32_t read_bits(const uint8_t *bytes, size_t at, unsigned bits)
{
    uint32_t number = 0;

    for (unsigned i = 0; i < bits; i++)
        number |= (uint32_t)(bytes[(at + i) / 8] >> (at + i) % 8 & 1) << i;
    return number;
}

static void read_runs(struct cursor *in, unsigned bits, uint32_t count, uint32_t *numbers)
{
    for (uint32_t at = 0; at < count;) {
        uint32_t header = 0;

        for (unsigned shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
            byte = cursor_u8(in);
            header |= (byte & 0x7F) << shift;
        }
        const bool is_packed = header % 2 != 0;
        const uint32_t len = is_packed ? header / 2 * 8 : header / 2;
        const struct slice bytes = cursor_bytes(in, ((is_packed ? len * bits : bits) + 7) / 8);

        assert_true(in->err == 0 && len > 0 && at + len < count + (is_packed ? 8 : 1));
        for (uint32_t i = 0; i < len && at < count; i++)
            numbers[at++] = read_bits(bytes.data, is_packed ? (size_t)i * bits : 0, bits);
    }
}

static struct slice read_plain(struct cursor *in, unsigned width)
{
    return cursor_bytes(in, width > 0 ? width : cursor_u32le(in));
}

/* Sets `values` to those of the page that are not NULL. */
static void read_values(const struct page_encoder *e, struct cursor *in, struct slice *values)
{
    static uint32_t codes[PAGE_ROWS_MAX];
    const uint32_t count = e->page.rows - e->page.nulls;
    struct slice *entries = tg_must_calloc(e->dictionary.count, sizeof *entries);
    struct cursor dictionary;

    cursor_init(&dictionary, e->dictionary.page.data, e->dictionary.page.len);
    for (uint32_t code = 0; code < e->dictionary.count; code++)
        entries[code] = read_plain(&dictionary, e->width);
    assert_int_equal(cursor_finish(&dictionary), 0);
    if (e->uses_dictionary)
        read_runs(in, cursor_u8(in), count, codes);
    for (uint32_t i = 0; i < count; i++)
        values[i] = e->uses_dictionary ? entries[codes[i]] : read_plain(in, e->width);
    free(entries);
}

static int64_t number_of(struct slice value)
{
    return value.len == 4 ? (int32_t)load_u32le(value.data) : (int64_t)load_u64le(value.data);
}

static int compare(const struct page_encoder *e, struct slice a, struct slice b)
{
    return e->width == 0 ? slice_compare(a, b)
                         : (number_of(a) > number_of(b)) - (number_of(a) < number_of(b));
}

static void check_bounds(const struct page_encoder *e, const struct slice *values, uint32_t count)
{
    struct slice least = values[0], greatest = values[0];
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < count; i++) {
        least = compare(e, values[i], least) < 0 ? values[i] : least;
        greatest = compare(e, values[i], greatest) > 0 ? values[i] : greatest;
        bytes += values[i].len;
    }
    if (e->width > 0) {
        assert_int_equal(e->page.least, number_of(least));
        assert_int_equal(e->page.greatest, number_of(greatest));
    } else {
        assert_true(slice_equal(buf_slice(&e->page.first_string), least));
        assert_true(slice_equal(buf_slice(&e->page.last_string), greatest));
        assert_int_equal(e->page.string_bytes, bytes);
    }
}

/* Ends the current page, whose rows end before `end`. */
static void check_page(struct page_encoder *e, const struct column *c, uint32_t end)
{
    static uint32_t levels[PAGE_ROWS_MAX];
    static struct slice values[PAGE_ROWS_MAX];
    struct buf body = BUF_INIT;
    struct cursor in;
    uint32_t count = 0;

    assert_int_equal(page_encoder_write(e, &body), 0);
    cursor_init(&in, body.data, body.len);
    if (e->is_nullable) {
        const uint32_t len = cursor_u32le(&in);

        read_runs(&in, 1, e->page.rows, levels);
        assert_int_equal(in.at, sizeof len + len);
    }
    read_values(e, &in, values);
    assert_int_equal(cursor_finish(&in), 0);
    for (uint32_t i = 0, row = end - e->page.rows; row < end; i++, row++) {
        if (e->is_nullable)
            assert_int_equal(levels[i], read_bits(c->validity, row, 1));
        if (!e->is_nullable || levels[i] == 1)
            assert_true(slice_equal(values[count++], value_at(c, row)));
    }
    assert_int_equal(e->page.nulls, e->page.rows - count);
    if (count > 0)
        check_bounds(e, values, count);
    buf_close(&body);
    page_encoder_advance(e);
}

/* Adds the rows in random batches, and frees the column. Returns whether the last page had codes. */
static bool check_column(uint64_t *seed, struct column c, bool uses_dictionary)
{
    struct page_encoder e = {
        .width = c.width, .is_nullable = c.validity != NULL, .uses_dictionary = uses_dictionary};
    struct page_rows rows = {.validity = c.validity,
                             .data = slice_of(c.data, c.data_len),
                             .stride = c.stride,
                             .offsets = c.offsets};

    while (rows.next < c.rows) {
        const uint32_t batch = 1 + below(seed, 3000);

        rows.end = MIN(rows.next + batch, c.rows);
        assert_int_equal(page_encoder_add(&e, &rows), 0);
        assert_true(rows.next == rows.end || page_encoder_is_full(&e));
        uses_dictionary = e.uses_dictionary;
        if (page_encoder_is_full(&e) || rows.next == c.rows)
            check_page(&e, &c, (uint32_t)rows.next);
    }
    page_encoder_close(&e);
    free(c.validity);
    free(c.data);
    free(c.offsets);
    return uses_dictionary;
}

static void test_random_columns(void **state)
{
    uint64_t seed = 1;

    (void)state;
    for (unsigned i = 0; i < COLUMNS; i++)
        check_column(&seed, random_column(&seed), i % 2 == 0);
}

/* The numbers lie around `centre`, and spread until the last are `span` apart. They wrap at the limits. */
static struct column spreading_column(uint64_t *seed, uint32_t rows, uint64_t centre, uint64_t span)
{
    struct column c = {.width = 8, .stride = 8, .rows = rows, .data_len = (size_t)rows * 8};

    c.data = tg_must_malloc(c.data_len);
    c.offsets = tg_must_calloc(rows + 1, sizeof *c.offsets);
    for (uint32_t row = 0; row < rows; row++) {
        const uint64_t width = 1 + span * row / rows;

        c.offsets[row] = (int32_t)row * 8;
        store_u64le(c.data + c.offsets[row], centre - width / 2 + below(seed, width));
    }
    return c;
}

static void test_numbers_that_lie_close_together(void **state)
{
    static const uint64_t CENTRES[] = {0, 20000101, INT64_MAX - 5000, (uint64_t)INT64_MIN + 300};
    uint64_t seed = 1;

    (void)state;
    for (size_t i = 0; i < sizeof CENTRES / sizeof *CENTRES; i++)
        for (uint64_t span = 1; span < 200000; span *= 2)
            assert_true(check_column(
                &seed, spreading_column(&seed, 1 + below(&seed, 30000), CENTRES[i], span), true));
}

/* The hash of the number for a row is row * step. */
static struct column column_with_hashes(uint32_t rows, uint64_t step)
{
    const uint64_t inverse = UINT64_C(0xF1DE83E19937733D); /* of the hash's multiplier */
    struct column c = {.width = 8, .stride = 8, .rows = rows, .data_len = (size_t)rows * 8};

    c.data = tg_must_malloc(c.data_len);
    c.offsets = tg_must_calloc(rows + 1, sizeof *c.offsets);
    for (uint32_t row = 0; row < rows; row++) {
        const uint64_t folded = row * step * inverse;

        c.offsets[row] = (int32_t)row * 8;
        store_u64le(c.data + c.offsets[row], folded ^ folded >> 32);
    }
    return c;
}

static void test_dictionary_ends_when_it_is_large_or_slow(void **state)
{
    const uint64_t spread = UINT64_C(0x9E3779B97F4A7C15);
    uint64_t seed = 1;

    (void)state;
    assert_true(check_column(&seed, column_with_hashes(100000, spread), true));
    assert_false(check_column(&seed, column_with_hashes(140000, spread), true));
    assert_false(check_column(&seed, column_with_hashes(5000, 1), true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_columns),
        cmocka_unit_test(test_numbers_that_lie_close_together),
        cmocka_unit_test(test_dictionary_ends_when_it_is_large_or_slow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
