/* SPDX-License-Identifier: Apache-2.0 */
/* Streams of the read path, whole or damaged, as a load sees them. test_arrow.py checks both sides
 * against pyarrow. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/endian.h"
#include "formats/convert/arrow_rows.h"
#include "formats/result/arrow_result.h"

enum { TEXT_MAX = 500000 };

/* Writes one column, adding each value separately. */
static struct buf encode(const char *const *values)
{
    const struct result_column column = {.name = "a", .type.kind = TYPE_STRING};
    struct buf stream = BUF_INIT;
    struct arrow_result result;
    struct vector vector;

    vector_init(&vector, column.type);
    assert_int_equal(arrow_result_open(&result, &column, 1, &stream), 0);
    for (; *values != NULL; values++) {
        assert_int_equal(vector_append_bytes(&vector, *values, strlen(*values)), 0);
        arrow_result_add(&result, &vector, 1);
        vector_close(&vector);
    }
    arrow_result_finish(&result);
    arrow_result_close(&result);
    return stream;
}

/* `expected` is part of the error, or of the rows' first bytes, each followed by a bar. Frees `stream`. */
static void expect(struct buf stream, const char *expected)
{
    struct row_field field = {.name = "a", .target = -1};
    const struct row_mapping mapping = {.field_count = 1, .fields = &field};
    const struct load_options options = {.format = LOAD_ARROW};
    struct buf seen = BUF_INIT;
    struct arrow_rows *arrow;
    struct field_rows rows;
    uint8_t *to;
    size_t n;

    arrow = arrow_rows_open(&mapping, &options, stream.len, TEXT_MAX);
    assert_int_equal(arrow_rows_buffer(arrow, &to, &n), 0);
    memcpy(to, stream.data, n);
    arrow_rows_filled(arrow, n);
    do {
        assert_int_equal(arrow_rows_split(arrow, true, &rows), 0);
        for (uint32_t i = 0; i < rows.rows; i++)
            buf_printf(&seen, "%.*s|", rows.lines[i].len < 4 ? (int)rows.lines[i].len : 4,
                       rows.lines[i].data);
    } while (!rows.done);
    const char *outcome = rows.broken ? rows.bad->reason : buf_cstr(&seen);
    if (strstr(outcome, expected) == NULL)
        fail_msg("expected %s in %s", expected, outcome);
    arrow_rows_close(arrow);
    buf_close(&seen);
    buf_close(&stream);
}

static void test_small_and_large_batches_keep_their_order(void **state)
{
    static char large[TEXT_MAX / 2];

    (void)state;
    memset(large, 'x', sizeof large - 1);
    expect(encode((const char *[]){"a", large, "b", NULL}), "a|xxxx|b|");
    expect(encode((const char *[]){large, large, "a", NULL}), "split the load");
}

static void test_output_is_utf8(void **state)
{
    (void)state;
    expect(encode((const char *[]){"a\xC3", "\xA9", "é", NULL}), "a\uFFFD|\uFFFD|é|");
}

static void test_every_truncation_fails(void **state)
{
    (void)state;
    for (size_t cut = 1, left = SIZE_MAX; left > 1; cut++) {
        struct buf stream = encode((const char *[]){"a", NULL});

        left = stream.len -= cut;
        expect(stream, "truncated");
    }
}

/* A stream of one value of 5 bytes, with the first occurrence of a 64-bit word replaced. The body has
 * 8 bytes of offsets, and 16 in all. */
static struct buf damaged(uint64_t word, uint64_t replacement)
{
    struct buf stream = encode((const char *[]){"abcde", NULL});
    size_t at = 8 + load_u32le(stream.data + 4); /* after the schema */

    while (load_u64le(stream.data + at) != word)
        assert_true((at += 8) < stream.len);
    store_u64le(stream.data + at, replacement);
    return stream;
}

static void test_lengths_are_checked(void **state)
{
    (void)state;
    expect(damaged(5, 8), "abcd|");
    expect(damaged(5, 9), "malformed record batch");
    expect(damaged(5, UINT64_MAX), "malformed record batch");
    expect(damaged(8, 7), "malformed record batch");
    expect(damaged(5, 4), "out of range");
    expect(damaged(16, 1 << 30), "write smaller batches");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_small_and_large_batches_keep_their_order),
        cmocka_unit_test(test_output_is_utf8),
        cmocka_unit_test(test_every_truncation_fails),
        cmocka_unit_test(test_lengths_are_checked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
