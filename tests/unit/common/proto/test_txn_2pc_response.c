/* SPDX-License-Identifier: Apache-2.0 */
/* Request parsing and response formatting for _stream_load_2pc. */
#include "common/proto/txn_2pc_response.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static void test_parse_headers(void **state)
{
    struct txn_2pc_headers headers = {.values[TXN_HEADER_OPERATION] = "commit",
                                      .values[TXN_HEADER_ID] = "12",
                                      .values[TXN_HEADER_LABEL] = "a:b",
                                      .values[TXN_HEADER_TIMEOUT] = "junk"};
    struct msg_txn_2pc message;
    struct msg_txn_2pc_reply reply;

    (void)state;
    assert_true(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_string_equal(message.db, "db");
    assert_string_equal(message.user, "root");
    assert_string_equal(message.operation, "commit");
    assert_string_equal(message.txn_text, "12");
    assert_string_equal(message.label, "a:b");
    assert_int_equal(message.timeout_ms, 0); /* used by begin only */
}

static void test_conflicting_headers(void **state)
{
    struct txn_2pc_headers headers = {
        .values[TXN_HEADER_OPERATION] = "commit",
        .values[TXN_HEADER_ID] = "12",
        .error = {.text = "header 'txn_id' was sent twice with different values"}};
    struct msg_txn_2pc message;
    struct msg_txn_2pc_reply reply;

    (void)state;
    assert_false(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_string_equal(reply.status, "INVALID_ARGUMENT");
    assert_string_equal(reply.msg, "header 'txn_id' was sent twice with different values");
}

static void test_begin_validation(void **state)
{
    struct txn_2pc_headers headers = {.values[TXN_HEADER_OPERATION] = "begin",
                                      .values[TXN_HEADER_LABEL] = "l",
                                      .values[TXN_HEADER_TIMEOUT] = "30"};
    struct msg_txn_2pc message;
    struct msg_txn_2pc_reply reply;

    (void)state;
    assert_true(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_int_equal(message.timeout_ms, 30000);
    headers.values[TXN_HEADER_TIMEOUT] = "abc";
    assert_false(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_string_equal(reply.msg, "Invalid format of 'timeout': 'abc', stoi");
    headers.values[TXN_HEADER_TIMEOUT] = "0";
    assert_false(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_string_equal(reply.msg,
                        "Invalid timeout: 0. Timeout should between 1 and 259200 seconds");
    headers.values[TXN_HEADER_TIMEOUT] = NULL;
    headers.values[TXN_HEADER_LABEL] = "with blank";
    assert_false(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_non_null(strstr(reply.msg, "Label format error"));
}

static void test_long_values_not_truncated(void **state)
{
    char label[LABEL_BYTES + 10];
    struct txn_2pc_headers headers = {.values[TXN_HEADER_OPERATION] = "abort",
                                      .values[TXN_HEADER_LABEL] = label};
    struct msg_txn_2pc message;
    struct msg_txn_2pc_reply reply;

    (void)state;
    memset(label, 'x', sizeof label - 1);
    label[sizeof label - 1] = '\0';
    assert_false(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_non_null(strstr(reply.msg, "transaction not found, label=xxx"));
    headers.values[TXN_HEADER_ID] = "5";
    assert_true(txn_2pc_request("db", "root", &headers, &message, &reply));
    assert_string_equal(message.label, "");
    snprintf(label, sizeof label, "%064d", 57); /* truncated, this id would be 5 */
    headers.values[TXN_HEADER_ID] = label;
    assert_false(txn_2pc_request("db", "root", &headers, &message, &reply));
}

static void test_response_format(void **state)
{
    struct msg_txn_2pc message = {.operation = "commit"};
    struct msg_txn_2pc_reply reply = {.status = "Success", .msg = "transaction [7] ok.", .txn = 7};
    struct buf out = BUF_INIT;

    (void)state;
    txn_2pc_print(&message, &reply, &out);
    assert_string_equal(buf_cstr(&out), "{\n    \"status\": \"Success\",\n    \"msg\": "
                                        "\"transaction [7] ok.\"\n}\n");
    buf_clear(&out);
    strcpy(message.operation, "begin");
    strcpy(message.label, "l");
    txn_2pc_print(&message, &reply, &out);
    assert_non_null(strstr(buf_cstr(&out), "\"txn_id\": \"7\",\n    \"label\": \"l\"\n}"));
    buf_clear(&out);
    strcpy(reply.status, "Label Already Exists");
    reply.state = TXN_VISIBLE;
    txn_2pc_print(&message, &reply, &out);
    assert_non_null(strstr(buf_cstr(&out), "\"ExistingJobStatus\": \"FINISHED\""));
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parse_headers),    cmocka_unit_test(test_conflicting_headers),
        cmocka_unit_test(test_begin_validation), cmocka_unit_test(test_long_values_not_truncated),
        cmocka_unit_test(test_response_format),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
