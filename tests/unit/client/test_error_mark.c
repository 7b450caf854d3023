/* SPDX-License-Identifier: Apache-2.0 */
/* The rows and the error of a response do not depend on the pieces in which it arrives. */
#include "client/error_mark.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

static void check(struct error_mark mark, struct slice rows, const char *error, size_t piece)
{
    struct buf input = BUF_INIT, got_rows = BUF_INIT, got_error = BUF_INIT;

    buf_append(&input, rows.data, rows.len);
    if (error[0] != '\0')
        buf_append(&input, mark.bytes, ERROR_MARK_BYTES);
    buf_append_str(&input, error);
    for (size_t at = 0; at < input.len; at += piece) {
        const struct marked_input parts =
            error_mark_split(&mark, slice_of(input.data + at, MIN(piece, input.len - at)));

        buf_append(&got_rows, parts.held.data, parts.held.len);
        buf_append(&got_rows, parts.rows.data, parts.rows.len);
        buf_append(&got_error, parts.error.data, parts.error.len);
    }
    buf_append(&got_rows, error_mark_rest(&mark).data, error_mark_rest(&mark).len);
    assert_true(slice_equal(buf_slice(&got_rows), rows));
    assert_string_equal(buf_cstr(&got_error), error);
    assert_int_equal(error_mark_is_found(&mark), error[0] != '\0');
    buf_close(&input);
    buf_close(&got_rows);
    buf_close(&got_error);
}

static void test_rows_that_begin_like_the_mark(void **state)
{
    struct random_seeded random;
    struct error_mark mark;
    struct buf rows = BUF_INIT;

    (void)state;
    random_seeded_init(&random, 1);
    error_mark_init(&mark, &random.source);
    for (size_t len = 1; len < ERROR_MARK_BYTES; len++) {
        buf_append(&rows, "row", len % 4);
        buf_append(&rows, mark.bytes, len);
        for (size_t piece = 1; piece <= rows.len + 2 * (size_t)ERROR_MARK_BYTES; piece++) {
            check(mark, buf_slice(&rows), "", piece);
            check(mark, buf_slice(&rows), "400 failed", piece);
        }
    }
    buf_close(&rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_rows_that_begin_like_the_mark)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
