/* SPDX-License-Identifier: Apache-2.0 */
/* Tests buffers, slices and cursors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/endian.h"
#include "common/base/err.h"

static void test_append(void **state)
{
    (void)state;
    struct buf buf = BUF_INIT;
    buf_append(&buf, "ab", 2);
    buf_append_str(&buf, "cd");
    buf_append_u8(&buf, 'e');
    buf_append(&buf, NULL, 0);
    assert_int_equal(buf.len, 5);
    assert_memory_equal(buf.data, "abcde", 5);
    assert_string_equal(buf_cstr(&buf), "abcde");
    assert_int_equal(buf.len, 5);
    buf_close(&buf);
}

static void test_byte_order(void **state)
{
    (void)state;
    struct buf buf = BUF_INIT;
    buf_append_u16le(&buf, 0x0102);
    buf_append_u32le(&buf, 0x01020304);
    buf_append_u64le(&buf, 0x0102030405060708);
    buf_append_u32be(&buf, 0x01020304);
    buf_append_u64be(&buf, 0x0102030405060708);
    const uint8_t want[] = {2, 1, 4, 3, 2, 1, 8, 7, 6, 5, 4, 3, 2,
                            1, 1, 2, 3, 4, 1, 2, 3, 4, 5, 6, 7, 8};
    assert_int_equal(buf.len, sizeof want);
    assert_memory_equal(buf.data, want, sizeof want);

    struct cursor cursor;
    cursor_init(&cursor, buf.data, buf.len);
    assert_int_equal(cursor_u16le(&cursor), 0x0102);
    assert_int_equal(cursor_u32le(&cursor), 0x01020304);
    assert_int_equal(cursor_u64le(&cursor), 0x0102030405060708);
    assert_int_equal(cursor_u32be(&cursor), 0x01020304);
    assert_int_equal(cursor_u64be(&cursor), 0x0102030405060708);
    assert_int_equal(cursor_finish(&cursor), 0);
    buf_close(&buf);
}

static void test_unaligned_access(void **state)
{
    (void)state;
    uint8_t bytes[16] = {0};
    store_u64be(bytes + 3, 0x0102030405060708);
    assert_int_equal(bytes[3], 1);
    assert_int_equal(load_u64be(bytes + 3), 0x0102030405060708);
    assert_int_equal(load_u64le(bytes + 3), 0x0807060504030201);
    store_u16be(bytes + 1, 0xABCD);
    assert_int_equal(bytes[1], 0xAB);
    assert_int_equal(load_u16le(bytes + 1), 0xCDAB);
    store_u32le(bytes + 5, 0x11223344);
    assert_int_equal(load_u32be(bytes + 5), 0x44332211);
}

static void test_printf_growth(void **state)
{
    (void)state;
    char text[1000];
    memset(text, 'y', sizeof text);
    text[sizeof text - 1] = '\0';
    struct buf buf = BUF_INIT;
    buf_printf(&buf, "<%d>", 5);
    buf_printf(&buf, "%s", text);
    assert_int_equal(buf.len, 3 + 999);
    assert_memory_equal(buf.data, "<5>yyy", 6);
    assert_string_equal(buf_cstr(&buf) + 3, text);
    /* Exact fits, for every size around the initial capacity. */
    for (int n = 50; n < 140; n++) {
        buf_close(&buf);
        buf_printf(&buf, "%.*s", n, text);
        assert_int_equal(buf.len, n);
        assert_int_equal(buf.data[n - 1], 'y');
    }
    buf_close(&buf);
}

static void test_empty_cstr(void **state)
{
    (void)state;
    struct buf buf = BUF_INIT;
    assert_string_equal(buf_cstr(&buf), "");
    buf_close(&buf);
    assert_non_null(buf_extend(&buf, 0));
    buf_close(&buf);
    buf_consume(&buf, 0);
    assert_int_equal(buf.len, 0);
}

static void test_sticky_out_of_memory(void **state)
{
    (void)state;
    struct buf buf = BUF_INIT;
    buf_append_str(&buf, "kept");
    assert_int_equal(buf_reserve(&buf, SIZE_MAX - 2), TG_NOMEM);
    assert_null(buf_extend(&buf, 1));
    buf_append_str(&buf, "lost");
    buf_printf(&buf, "%d", 1);
    assert_null(buf_cstr(&buf));
    assert_int_equal(buf.len, 4);
    assert_int_equal(buf.err, TG_NOMEM);
    buf_clear(&buf);
    buf_append_str(&buf, "again");
    assert_string_equal(buf_cstr(&buf), "again");
    buf_close(&buf);
}

static void test_take_and_consume(void **state)
{
    (void)state;
    struct buf buf = BUF_INIT;
    buf_append_str(&buf, "headtail");
    buf_consume(&buf, 4);
    assert_string_equal(buf_cstr(&buf), "tail");
    size_t len;
    uint8_t *bytes = buf_take(&buf, &len);
    assert_int_equal(len, 4);
    assert_memory_equal(bytes, "tail", 4);
    assert_int_equal(buf.capacity, 0);
    free(bytes);
}

static void test_slice_compare(void **state)
{
    (void)state;
    assert_true(slice_equal(slice_str("a"), slice_of("ab", 1)));
    assert_true(slice_equal(slice_of(NULL, 0), slice_str("")));
    assert_false(slice_equal_str(slice_str("a"), "b"));
    assert_true(slice_compare(slice_str("a"), slice_str("ab")) < 0);
    assert_true(slice_compare(slice_str("b"), slice_str("ab")) > 0);
    assert_true(slice_compare(slice_of("\xFF", 1), slice_of("\x01", 1)) > 0);
    assert_int_equal(slice_compare(slice_of(NULL, 0), slice_str("")), 0);
}

static void test_cursor_sticky_error(void **state)
{
    (void)state;
    const uint8_t bytes[] = {1, 2, 3};
    struct cursor cursor;
    cursor_init(&cursor, bytes, sizeof bytes);
    assert_int_equal(cursor_u16le(&cursor), 0x0201);
    assert_int_equal(cursor_left(&cursor), 1);
    assert_int_equal(cursor_u32le(&cursor), 0);
    assert_int_equal(cursor.err, TG_CORRUPT);
    assert_int_equal(cursor_u8(&cursor), 0);
    assert_int_equal(cursor_left(&cursor), 0);
    assert_int_equal(cursor_finish(&cursor), TG_CORRUPT);
}

static void test_cursor_length_overflow(void **state)
{
    (void)state;
    const uint8_t bytes[] = {1, 2, 3};
    struct cursor cursor;
    cursor_init(&cursor, bytes, sizeof bytes);
    cursor_u8(&cursor);
    struct slice slice = cursor_bytes(&cursor, SIZE_MAX);
    assert_int_equal(slice.len, 0);
    assert_int_equal(cursor.err, TG_CORRUPT);
}

static void test_cursor_trailing_bytes(void **state)
{
    (void)state;
    struct cursor cursor;
    cursor_init(&cursor, "xy", 2);
    struct slice slice = cursor_bytes(&cursor, 1);
    assert_true(slice_equal_str(slice, "x"));
    assert_int_equal(cursor_finish(&cursor), TG_CORRUPT);
    cursor_u8(&cursor);
    assert_int_equal(cursor_finish(&cursor), 0);
    cursor_fail(&cursor, TG_UNSUPPORTED);
    cursor_fail(&cursor, TG_IO);
    assert_int_equal(cursor_finish(&cursor), TG_UNSUPPORTED);
    cursor_init(&cursor, NULL, 0);
    assert_int_equal(cursor_finish(&cursor), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_append),
        cmocka_unit_test(test_byte_order),
        cmocka_unit_test(test_unaligned_access),
        cmocka_unit_test(test_printf_growth),
        cmocka_unit_test(test_empty_cstr),
        cmocka_unit_test(test_sticky_out_of_memory),
        cmocka_unit_test(test_take_and_consume),
        cmocka_unit_test(test_slice_compare),
        cmocka_unit_test(test_cursor_sticky_error),
        cmocka_unit_test(test_cursor_length_overflow),
        cmocka_unit_test(test_cursor_trailing_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
