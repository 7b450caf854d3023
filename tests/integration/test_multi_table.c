/* SPDX-License-Identifier: Apache-2.0 */
/* Transactions that span several loads and tables. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/test_cluster.h"
#include "tests/lib/test_load.h"

enum { CONCURRENT_LOADS = 6 };

static struct test_cluster cluster;
static uint16_t port;

static int setup(void **state)
{
    (void)state;
    test_cluster_start(&cluster, 3, 3, TEST_WAIT_VISIBLE);
    port = cluster.coordinators[0].http;
    test_sql(port, "", "CREATE DATABASE d");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

static int make_tables(void **state)
{
    (void)state;
    test_sql(port, "d", "DROP TABLE IF EXISTS a");
    test_sql(port, "d", "DROP TABLE IF EXISTS b");
    test_sql(port, "d",
             "CREATE TABLE a (k INT, v VARCHAR(20)) DUPLICATE KEY(k) "
             "DISTRIBUTED BY HASH(k) BUCKETS 4");
    test_sql(port, "d",
             "CREATE TABLE b (k INT, v VARCHAR(20)) UNIQUE KEY(k) "
             "DISTRIBUTED BY HASH(k) BUCKETS 2");
    return 0;
}

static long long begin(const char *label)
{
    struct test_2pc response;
    char headers[256];

    snprintf(headers, sizeof headers, "txn_operation: begin\r\nlabel: %s\r\n", label);
    test_2pc(port, "d", headers, false, &response);
    assert_string_equal(response.status, "Success");
    assert_true(response.txn > 0);
    return response.txn;
}

static void join(long long txn, const char *table, const char *body, struct test_load *result)
{
    char headers[256];

    snprintf(headers, sizeof headers,
             "txn_id: %lld\r\ntwo_phase_commit: true\r\ncolumn_separator: ,\r\n", txn);
    test_load_text(port, "d", table, headers, body, result);
}

static long long completed(const char *table)
{
    struct test_response response;

    test_get(port, "d", table, "_timeline?limit=1", &response);
    const char *at = strstr(response.body, "\"completed_us\":");
    long long us = at != NULL ? atoll(at + strlen("\"completed_us\":")) : 0;
    test_response_close(&response);
    return us;
}

static void test_tables_become_visible_atomically(void **state)
{
    struct test_load result;
    char route[128];
    long long txn = begin("both-1");

    (void)state;
    join(txn, "a", "1,x\n2,y\n3,z\n", &result);
    test_assert_loaded(&result, 3, 0);
    assert_int_equal(result.txn, txn);
    join(txn, "b", "1,p\n", &result);
    test_assert_loaded(&result, 1, 0);
    join(txn, "b", "1,q\n2,r\n", &result); /* the later load wins */
    test_assert_loaded(&result, 2, 0);
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), 0);
    assert_int_equal(test_row_count(port, "d", "b", "_scan"), 0);
    test_commit(port, "d", txn);
    test_assert_rows(port, "d", "a", "_scan?order=key", "1,x\n2,y\n3,z\n");
    test_assert_rows(port, "d", "b", "_scan?order=key", "1,q\n2,r\n");
    long long at = completed("a");
    assert_true(at > 0);
    assert_true(at == completed("b"));
    snprintf(route, sizeof route, "_scan?as_of=%lld", at - 1);
    assert_int_equal(test_row_count(port, "d", "a", route), 0);
    assert_int_equal(test_row_count(port, "d", "b", route), 0);
    snprintf(route, sizeof route, "_scan?as_of=%lld", at);
    assert_int_equal(test_row_count(port, "d", "a", route), 3);
    assert_int_equal(test_row_count(port, "d", "b", route), 2);
}

struct joiner {
    pthread_t thread;
    uint16_t port;
    long long txn;
    int number;
    struct test_load result;
    bool responded;
};

static void *joiner_main(void *data)
{
    struct joiner *joiner = data;
    char headers[256];
    char body[64];
    int n = snprintf(body, sizeof body, "%d,x\n%d,y\n", joiner->number, 1000 + joiner->number);
    struct test_response response;
    struct test_call call = {.port = joiner->port,
                             .method = "PUT",
                             .target = joiner->number % 2 != 0 ? "/api/d/a/_stream_load"
                                                               : "/api/d/b/_stream_load",
                             .headers = headers,
                             .body = body,
                             .len = (size_t)n,
                             .expect = true};

    snprintf(headers, sizeof headers,
             "txn_id: %lld\r\ntwo_phase_commit: true\r\ncolumn_separator: ,\r\n", joiner->txn);
    joiner->responded = test_http_try(&call, &response) == TEST_HTTP_OK &&
                        test_load_parse(&response, &joiner->result);
    test_response_close(&response);
    return NULL;
}

static void test_concurrent_loads_in_one_txn(void **state)
{
    struct joiner joiners[CONCURRENT_LOADS];
    struct test_2pc response;
    long long txn = begin("at-once");

    (void)state;
    for (int i = 0; i < CONCURRENT_LOADS; i++) {
        joiners[i] =
            (struct joiner){.port = cluster.participants[i % 3].http, .txn = txn, .number = i + 1};
        assert_int_equal(pthread_create(&joiners[i].thread, NULL, joiner_main, &joiners[i]), 0);
    }
    for (int i = 0; i < CONCURRENT_LOADS; i++) {
        pthread_join(joiners[i].thread, NULL);
        assert_true(joiners[i].responded);
        test_assert_loaded(&joiners[i].result, 2, 0);
    }
    test_2pc_txn(port, "d", "precommit", txn, &response);
    assert_string_equal(response.status, "Success");
    test_2pc_txn(port, "d", "precommit", txn, &response); /* idempotent */
    assert_string_equal(response.status, "Success");
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), 0);
    test_commit(port, "d", txn);
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), CONCURRENT_LOADS);
    assert_int_equal(test_row_count(port, "d", "b", "_scan"), CONCURRENT_LOADS);
}

static void test_failed_load_prevents_commit(void **state)
{
    struct test_load result;
    struct test_2pc response;
    long long txn = begin("bad");

    (void)state;
    join(txn, "a", "1,x\n", &result);
    test_assert_loaded(&result, 1, 0);
    join(txn, "a", "2\n", &result);
    test_assert_load_failed(&result, "too many filtered rows");
    test_2pc_txn(port, "d", "commit", txn, &response);
    assert_string_equal(response.status, "ANALYSIS_ERROR");
    test_2pc_txn(port, "d", "abort", txn, &response);
    /* It may already have been aborted. */
    assert_true(strcmp(response.status, "Success") == 0 || strstr(response.msg, "aborted") != NULL);
    test_wait_state(port, "d", "bad", "ABORTED");
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), 0);
}

static void test_abort_stops_uploads(void **state)
{
    char head[512];
    struct test_response response;
    struct test_load result;
    struct test_2pc reply;
    long long txn = begin("stopped");
    int fd = test_socket_open(cluster.participants[1].http, false);

    (void)state;
    snprintf(head, sizeof head,
             "PUT /api/d/a/_stream_load HTTP/1.1\r\nHost: x\r\nAuthorization: Basic cm9vdDo=\r\n"
             "Expect: 100-continue\r\ntxn_id: %lld\r\ntwo_phase_commit: true\r\n"
             "column_separator: ,\r\nTransfer-Encoding: chunked\r\n\r\n",
             txn);
    test_socket_send_text(fd, head);
    assert_true(test_socket_continue(fd, TEST_HTTP_TIMEOUT_MS, &response));
    test_response_close(&response);
    test_socket_send_text(fd, "4\r\n1,x\n\r\n");
    test_2pc_txn(port, "d", "commit", txn, &reply); /* a load is in flight */
    assert_string_equal(reply.status, "ANALYSIS_ERROR");
    test_2pc_txn(port, "d", "abort", txn, &reply);
    assert_string_equal(reply.status, "Success");
    assert_int_equal(test_socket_response(fd, TEST_HTTP_TIMEOUT_MS, &response), TEST_HTTP_OK);
    assert_true(test_load_parse(&response, &result));
    test_assert_load_failed(&result, "");
    test_response_close(&response);
    test_socket_close(fd);
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), 0);
}

static void test_join_unknown_or_finished_txn_fails(void **state)
{
    struct test_load result;
    long long txn;

    (void)state;
    join(999999, "a", "1,x\n", &result);
    test_assert_load_failed(&result, "transaction [999999] not found");
    txn = begin("over");
    test_commit(port, "d", txn); /* an empty transaction */
    join(txn, "a", "1,x\n", &result);
    test_assert_load_failed(&result, "");
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), 0);
}

/* The abort still succeeds (rule 15 in docs/internals/transactions.md). */
static void test_dropped_table_fails_commit(void **state)
{
    struct test_load result;
    struct test_2pc response;
    long long txn = begin("dropped");

    (void)state;
    join(txn, "a", "1,x\n", &result);
    test_assert_loaded(&result, 1, 0);
    join(txn, "b", "1,x\n", &result);
    test_assert_loaded(&result, 1, 0);
    test_sql(port, "d", "DROP TABLE b");
    test_2pc_txn(port, "d", "commit", txn, &response);
    assert_string_equal(response.status, "ANALYSIS_ERROR");
    test_2pc_txn(port, "d", "abort", txn, &response);
    assert_string_equal(response.status, "Success");
    assert_int_equal(test_row_count(port, "d", "a", "_scan"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_tables_become_visible_atomically, make_tables),
        cmocka_unit_test_setup(test_concurrent_loads_in_one_txn, make_tables),
        cmocka_unit_test_setup(test_failed_load_prevents_commit, make_tables),
        cmocka_unit_test_setup(test_abort_stops_uploads, make_tables),
        cmocka_unit_test_setup(test_join_unknown_or_finished_txn_fails, make_tables),
        cmocka_unit_test_setup(test_dropped_table_fails_commit, make_tables),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
