/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that misbehave, stall or disconnect. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/lib/test_cluster.h"
#include "tests/lib/test_load.h"

#define AUTH "Authorization: Basic cm9vdDo=\r\n"
#define PUT  "PUT /api/d/t/_stream_load HTTP/1.1\r\nHost: x\r\n" AUTH

enum { EAGER_TRIES = 100, EAGER_BYTES = 4 * 1024 * 1024, STALLED = 200 };

static struct test_cluster cluster;
static uint16_t coordinator;
static uint16_t participant;

static int setup(void **state)
{
    (void)state;
    test_cluster_start(&cluster, 1, 1, NULL);
    coordinator = cluster.coordinators[0].http;
    participant = cluster.participants[0].http;
    test_sql(coordinator, "", "CREATE DATABASE d");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

static int make_table(void **state)
{
    (void)state;
    test_sql(coordinator, "d", "DROP TABLE IF EXISTS t");
    test_sql(coordinator, "d",
             "CREATE TABLE t (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1");
    return 0;
}

/* Sends the whole request before reading the response. */
static void send_all(uint16_t port, const char *head, const void *body, size_t len,
                     struct test_response *response)
{
    int fd = test_socket_open(port, false);

    test_socket_send_text(fd, head);
    test_socket_send(fd, body, len);
    enum test_http_end outcome = test_socket_response(fd, TEST_HTTP_TIMEOUT_MS, response);
    if (outcome != TEST_HTTP_OK)
        fail_msg("no response (%d)", (int)outcome);
    test_socket_close(fd);
}

static char *many_lines(size_t len)
{
    char *body = malloc(len + 2);

    assert_non_null(body);
    for (size_t i = 0; i < len; i += 2)
        memcpy(body + i, "1\n", 2);
    return body;
}

static void test_eager_client_redirected(void **state)
{
    char *body = many_lines(EAGER_BYTES);
    char head[512];
    int tries = test_is_short() ? EAGER_TRIES / 5 : EAGER_TRIES;

    (void)state;
    snprintf(head, sizeof head, PUT "Expect: 100-continue\r\nContent-Length: %d\r\n\r\n",
             EAGER_BYTES);
    for (int i = 0; i < tries; i++) {
        struct test_response response;

        send_all(coordinator, head, body, EAGER_BYTES, &response);
        assert_int_equal(response.status, 307);
        assert_non_null(strstr(response.head, "\r\nLocation: http://root:@"));
        test_response_close(&response);
    }
    free(body);
}

static void test_eager_chunked_client_redirected(void **state)
{
    char *body = many_lines(EAGER_BYTES / 2);
    const size_t chunk_ends[] = {8192, 100000, 600000, 1500000};

    (void)state;
    for (int i = 0; i < 10; i++) {
        struct test_response response;
        struct test_call call = {.port = coordinator,
                                 .method = "PUT",
                                 .target = "/api/d/t/_stream_load",
                                 .headers = "Expect: 100-continue\r\n", /* without waiting */
                                 .body = body,
                                 .len = EAGER_BYTES / 2,
                                 .chunk_ends = chunk_ends,
                                 .chunk_count = 4,
                                 .pause_ms = 5};

        test_http(&call, &response);
        assert_int_equal(response.status, 307);
        test_response_close(&response);
    }
    free(body);
}

static void raw_load(const char *head, const char *body, struct test_load *result)
{
    struct test_response response;

    send_all(participant, head, body, strlen(body), &response);
    assert_true(test_load_parse(&response, result));
    test_response_close(&response);
}

static void test_body_framing(void **state)
{
    struct test_load result;
    char now[TEST_WORD_BYTES];

    (void)state;
    raw_load(PUT "label: len-1\r\n\r\n", "", &result);
    test_assert_load_failed(&result,
                            "content_length is empty and transfer-encoding!=chunked, please set "
                            "content_length or transfer-encoding=chunked");
    assert_int_equal(result.txn, -1);
    test_state(coordinator, "d", "len-1", now);
    assert_string_equal(now, "UNKNOWN");
    raw_load(PUT "label: len-1\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n",
             "2\r\n1\n\r\n0\r\n\r\n", &result);
    test_assert_load_failed(&result, "please do not set both content_length and transfer-encoding");
    test_state(coordinator, "d", "len-1", now);
    assert_string_equal(now, "UNKNOWN");
    raw_load(PUT "label: len-1\r\nContent-Length: 0\r\n\r\n", "", &result);
    test_assert_loaded(&result, 0, 0);
    raw_load(PUT "label: len-2\r\nTransfer-Encoding: chunked\r\n\r\n", "0\r\n\r\n", &result);
    test_assert_loaded(&result, 0, 0);
}

static void test_truncated_body_aborts(void **state)
{
    char now[TEST_WORD_BYTES];
    struct test_load result;
    int fd = test_socket_open(participant, false);

    (void)state;
    test_socket_send_text(fd, PUT "label: cut-1\r\nContent-Length: 100\r\n\r\n1\n2\n");
    test_wait_state(coordinator, "d", "cut-1", "PREPARE");
    test_socket_close(fd);
    test_wait_state(coordinator, "d", "cut-1", "ABORTED");
    fd = test_socket_open(participant, false);
    test_socket_send_text(fd,
                          PUT "label: cut-2\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n1\n2\n\r\n");
    test_wait_state(coordinator, "d", "cut-2", "PREPARE");
    test_socket_close(fd);
    test_wait_state(coordinator, "d", "cut-2", "ABORTED");
    assert_int_equal(test_row_count(coordinator, "d", "t", "_scan"), 0);
    test_load_text(coordinator, "d", "t", "label: cut-1\r\n", "5\n", &result);
    test_assert_loaded(&result, 1, 0);
    test_state(coordinator, "d", "cut-1", now);
    assert_string_equal(now, "VISIBLE");
}

static void test_malformed_chunk_aborts(void **state)
{
    struct test_response response;
    int fd = test_socket_open(participant, false);

    (void)state;
    test_socket_send_text(fd,
                          PUT "label: chunk-1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n1\n\r\n");
    test_wait_state(coordinator, "d", "chunk-1", "PREPARE");
    test_socket_send_text(fd, "zz\r\n");
    enum test_http_end outcome = test_socket_response(fd, TEST_HTTP_TIMEOUT_MS, &response);
    if (outcome == TEST_HTTP_OK)
        assert_null(strstr(response.body, "Success"));
    test_response_close(&response);
    test_socket_close(fd);
    test_wait_state(coordinator, "d", "chunk-1", "ABORTED");
    assert_int_equal(test_row_count(coordinator, "d", "t", "_scan"), 0);
}

static void start_stalled_uploads(int sockets[STALLED], const char *prefix, int timeout_s)
{
    char head[256];

    for (int i = 0; i < STALLED; i++) {
        sockets[i] = test_socket_open(participant, false);
        snprintf(head, sizeof head,
                 PUT "label: %s-%d\r\ntimeout: %d\r\nContent-Length: 100\r\n\r\n1\n", prefix, i,
                 timeout_s);
        assert_true(test_socket_send_text(sockets[i], head));
    }
}

static void wait_stalled_state(const char *prefix, const char *state)
{
    char label[64];

    for (int i = 0; i < STALLED; i++) {
        snprintf(label, sizeof label, "%s-%d", prefix, i);
        test_wait_state(coordinator, "d", label, state);
    }
}

static void test_stalled_uploads_do_not_block_loads(void **state)
{
    int sockets[STALLED];
    struct test_load result;

    (void)state;
    start_stalled_uploads(sockets, "idle", 600);
    wait_stalled_state("idle", "PREPARE");
    test_load_text(participant, "d", "t", NULL, "7\n", &result);
    test_assert_loaded(&result, 1, 0);
    wait_stalled_state("idle", "PREPARE");
    for (int i = 0; i < STALLED; i++)
        test_socket_close(sockets[i]);
    wait_stalled_state("idle", "ABORTED");
    test_assert_rows(coordinator, "d", "t", "_scan", "7\n");
}

static void test_stalled_uploads_time_out(void **state)
{
    int sockets[STALLED];
    struct test_load result;
    struct test_response response;
    uint64_t begun = test_now_ms();

    (void)state;
    start_stalled_uploads(sockets, "stall", 3);
    for (int i = 0; i < STALLED; i++) {
        enum test_http_end outcome =
            test_socket_response(sockets[i], TEST_HTTP_TIMEOUT_MS, &response);

        if (outcome != TEST_HTTP_OK)
            fail_msg("stalled upload %d ended with %d after %lu ms", i, (int)outcome,
                     (unsigned long)(test_now_ms() - begun));
        assert_true(test_load_parse(&response, &result));
        test_assert_load_failed(&result, "");
        test_response_close(&response);
        test_socket_close(sockets[i]);
    }
    assert_true(test_now_ms() - begun >= 2900);
    test_assert_rows(coordinator, "d", "t", "_scan", "");
    test_load_text(participant, "d", "t", "label: stall-0\r\n", "8\n", &result);
    test_assert_loaded(&result, 1, 0);
}

/* ---- headers ---- */

static void test_oversized_header_rejected(void **state)
{
    size_t len = 2 * 1024 * 1024;
    char *value = malloc(len);
    struct test_response response;
    int fd = test_socket_open(participant, false);

    (void)state;
    assert_non_null(value);
    memset(value, 'a', len);
    test_socket_send_text(fd, PUT "x-long: ");
    test_socket_send(fd, value, len); /* the server may close the connection */
    enum test_http_end outcome = test_socket_response(fd, TEST_HTTP_TIMEOUT_MS, &response);
    if (outcome == TEST_HTTP_OK)
        assert_int_equal(response.status, 431);
    else
        assert_int_not_equal(outcome, TEST_HTTP_TIMED_OUT);
    test_response_close(&response);
    test_socket_close(fd);
    free(value);
}

static void test_malformed_request_rejected(void **state)
{
    static const char bad_length[] = "PUT /api/d/t/_stream_load HTTP/1.1\r\n"
                                     "Content-Length: many\r\n\r\n";
    static const char *const heads[] = {"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n",
                                        "HELO example\r\n\r\n", "GET\r\n\r\n", bad_length};

    (void)state;
    for (size_t i = 0; i < sizeof heads / sizeof heads[0]; i++) {
        struct test_response response;
        int fd = test_socket_open(participant, false);

        test_socket_send_text(fd, heads[i]);
        enum test_http_end outcome = test_socket_response(fd, TEST_HTTP_TIMEOUT_MS, &response);
        assert_int_not_equal(outcome, TEST_HTTP_TIMED_OUT);
        if (outcome == TEST_HTTP_OK)
            assert_int_equal(response.status, 400);
        test_response_close(&response);
        test_socket_close(fd);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_eager_client_redirected, make_table),
        cmocka_unit_test_setup(test_eager_chunked_client_redirected, make_table),
        cmocka_unit_test_setup(test_body_framing, make_table),
        cmocka_unit_test_setup(test_truncated_body_aborts, make_table),
        cmocka_unit_test_setup(test_malformed_chunk_aborts, make_table),
        cmocka_unit_test_setup(test_stalled_uploads_do_not_block_loads, make_table),
        cmocka_unit_test_setup(test_stalled_uploads_time_out, make_table),
        cmocka_unit_test_setup(test_oversized_header_rejected, make_table),
        cmocka_unit_test_setup(test_malformed_request_rejected, make_table),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
