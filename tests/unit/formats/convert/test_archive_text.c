/* SPDX-License-Identifier: Apache-2.0 */
/* The text form of archive rows. */
#include "formats/convert/archive_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/err.h"
#include "common/base/utf8.h"
#include "common/proto/msg_archive.h"

static void test_every_byte_keeps_its_value_and_order(void **unused)
{
    struct buf rows = BUF_INIT, text = BUF_INIT, again = BUF_INIT;
    uint8_t bytes[256];

    (void)unused;
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)i;
        archive_row_append(&rows, slice_of(&bytes[i], 1), slice_of(bytes, i));
    }
    assert_int_equal(archive_text_from_rows(slice_of(rows.data, rows.len), &text), 0);
    assert_null(strpbrk(buf_cstr(&text), "\"\r\t "));
    for (const char *line = buf_cstr(&text), *next; *(next = strchr(line, '\n') + 1) != '\0';
         line = next)
        assert_true(strcmp(line, next) < 0);
    assert_int_equal(archive_text_to_rows(slice_of(text.data, text.len), &again), 0);
    assert_true(slice_equal(slice_of(rows.data, rows.len), slice_of(again.data, again.len)));
    buf_close(&rows);
    buf_close(&text);
    buf_close(&again);
}

static void test_packed_values_of_every_length(void **unused)
{
    struct buf rows = BUF_INIT, text = BUF_INIT, again = BUF_INIT;
    uint8_t bytes[300] = {ARCHIVE_PACKED};

    (void)unused;
    for (size_t len = 1; len < sizeof bytes; len++) {
        archive_row_append(&rows, slice_str("k"), slice_of(bytes, len));
        bytes[len] = (uint8_t)(len * 167);
    }
    assert_int_equal(archive_text_from_rows(buf_slice(&rows), &text), 0);
    assert_true(text.len < rows.len * 5 / 4);
    assert_true(utf8_valid(text.data, text.len));
    assert_int_equal(strcspn(buf_cstr(&text), "\"\r"), text.len);
    assert_int_equal(archive_text_to_rows(buf_slice(&text), &again), 0);
    assert_true(slice_equal(buf_slice(&rows), buf_slice(&again)));
    buf_close(&rows);
    buf_close(&text);
    buf_close(&again);
}

static void test_malformed_input(void **unused)
{
    static const char *const texts[] = {"=a,=b",
                                        "=a\n",
                                        "a,=b\n",
                                        "=,=b\n",
                                        "=a,=b,=c\n",
                                        "=a,=\xC4\xB0\n",
                                        "=a,=\xC1\x80\n",
                                        "=a,=\xC2",
                                        "=a,~",
                                        "=a,~a\n",
                                        "=a,~aa\n",
                                        "=a,~,\x01\n",
                                        "=a,~\xC2\x81\x01\n"};
    struct buf out = BUF_INIT;

    (void)unused;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        assert_int_equal(archive_text_to_rows(slice_str(texts[i]), &out), TG_CORRUPT);
    assert_int_equal(archive_text_from_rows(slice_str("\xC4\x01k"), &out), TG_CORRUPT);
    assert_int_equal(out.len, 0);
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_byte_keeps_its_value_and_order),
        cmocka_unit_test(test_packed_values_of_every_length),
        cmocka_unit_test(test_malformed_input),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
