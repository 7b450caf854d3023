/* SPDX-License-Identifier: Apache-2.0 */
/* Where the file of a LOAD DATA LOCAL ends. An early end would commit a part of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/serve/mysql/mysql_upload.h"

static bool receive(struct mysql_upload *upload, struct mysql_writer *out, uint8_t sequence,
                    uint32_t len)
{
    struct buf packet = BUF_INIT;
    bool in_order = true;

    buf_append_u32le(&packet, len | (uint32_t)sequence << 24);
    memset(buf_extend(&packet, len), 'x', len);
    for (struct slice input = buf_slice(&packet); in_order && input.len > 0;) {
        in_order = mysql_upload_read(upload, &input, out);
        assert_true(upload->bytes.len <= SQL_INPUT_BYTES_MAX);
        buf_clear(&upload->bytes);
    }
    buf_close(&packet);
    return in_order;
}

static void test_only_an_empty_payload_ends_a_file(void **state)
{
    struct mysql_writer out = {.sequence = 1};
    struct mysql_upload upload;

    (void)state;
    mysql_upload_begin_file(&upload, "f", &out);
    assert_true(receive(&upload, &out, 2, MYSQL_PAYLOAD_MAX) && receive(&upload, &out, 3, 0));
    assert_false(upload.has_ended);
    assert_true(receive(&upload, &out, 4, 1) && receive(&upload, &out, 5, 0));
    assert_true(upload.has_ended);
    assert_int_equal(upload.total, MYSQL_PAYLOAD_MAX + 1);
    assert_int_equal(out.sequence, 6);
    mysql_upload_close(&upload);

    mysql_upload_begin_file(&upload, "f", &out);
    assert_false(receive(&upload, &out, 0, 0));
    assert_false(upload.has_ended);
    mysql_upload_close(&upload);
    buf_close(&out.bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_an_empty_payload_ends_a_file)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
