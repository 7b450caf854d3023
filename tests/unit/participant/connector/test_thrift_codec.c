/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of Thrift requests. test_connector_reads.py checks the encoding against a library. */
#include "participant/connector/thrift_codec.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

/* Decodes a call whose arguments are `count` times `part`. */
static int decode(struct slice part, unsigned count)
{
    const struct slice head = BYTES("\x80\1\0\1\0\0\0\1x\0\0\0\0");
    struct thrift_request request;
    struct buf input = BUF_INIT;
    size_t used;

    buf_append(&input, head.data, head.len);
    while (count-- > 0)
        buf_append(&input, part.data, part.len);
    const int err = thrift_read_request(buf_slice(&input), &request, &used);
    buf_close(&input);
    return err;
}

static void test_work_is_bounded(void **state)
{
    (void)state;
    assert_int_equal(decode(BYTES("\0"), 1), 0);
    assert_int_equal(decode(BYTES("\2\0\2\1"), 100), TG_INCOMPLETE); /* booleans */
    assert_int_equal(decode(BYTES("\2\0\2\1"), 2000), TG_TOO_LARGE);
    assert_int_equal(decode(BYTES("\x0c\0\2"), 5), TG_INCOMPLETE); /* nested structs */
    assert_int_equal(decode(BYTES("\x0c\0\2"), 50), TG_TOO_LARGE);
    assert_int_equal(decode(BYTES("\x0b\0\2\xff\xff\xff\xff"), 1), TG_TOO_LARGE); /* a string */
    assert_int_equal(decode(BYTES("\x63\0\2"), 1), TG_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_work_is_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
