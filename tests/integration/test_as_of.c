/* SPDX-License-Identifier: Apache-2.0 */
/* Time travel and the change feed. */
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

enum { WRITERS = 8, LOADS_PER_WRITER = 12, ROWS_MAX = WRITERS * LOADS_PER_WRITER };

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

static void make_table(const char *model, unsigned buckets)
{
    char statement[256];

    test_sql(port, "d", "DROP TABLE IF EXISTS t");
    snprintf(statement, sizeof statement,
             "CREATE TABLE t (k INT, v VARCHAR(20)) %s KEY(k) DISTRIBUTED BY HASH(k) BUCKETS %u",
             model, buckets);
    test_sql(port, "d", statement);
}

static long long load(const char *body, bool two_phase)
{
    struct test_load result;

    test_load_text(port, "d", "t",
                   two_phase ? "column_separator: ,\r\ntwo_phase_commit: true\r\n"
                             : "column_separator: ,\r\n",
                   body, &result);
    assert_string_equal(result.status, "Success");
    return result.txn;
}

/* The completion time of the newest version. */
static long long latest_timestamp(void)
{
    struct test_response response;
    char text[64];

    test_get(port, "d", "t", "_scan?limit=1", &response);
    long long us = atoll(test_response_header(&response, "x-tidegate-as-of", text, sizeof text));
    test_response_close(&response);
    return us;
}

static void assert_rows_as_of(long long us, const char *expected)
{
    char route[128];

    snprintf(route, sizeof route, "_scan?order=key&as_of=%lld", us);
    test_assert_rows(port, "d", "t", route, expected);
}

static void test_timestamp_selects_one_version(void **state)
{
    struct test_response response;
    char route[128];

    (void)state;
    make_table("DUPLICATE", 2);
    long long created = latest_timestamp();
    load("1,a\n", false);
    long long t1 = latest_timestamp();
    load("2,b\n", false);
    long long t2 = latest_timestamp();
    assert_true(created < t1 && t1 < t2);
    assert_rows_as_of(t1 - 1, "");
    assert_rows_as_of(created, "");
    assert_rows_as_of(t1, "1,a\n");
    assert_rows_as_of(t2 - 1, "1,a\n");
    assert_rows_as_of(t2, "1,a\n2,b\n");
    snprintf(route, sizeof route, "_changes?after=%lld&until=%lld&columns=k", t1 - 1, t2);
    char *rows = test_rows(port, "d", "t", route);
    assert_non_null(strstr(rows, ",insert,1\n"));
    assert_non_null(strstr(rows, ",insert,2\n"));
    free(rows);
    snprintf(route, sizeof route, "_scan?as_of=%lld", created - 1000000); /* before it existed */
    test_get(port, "d", "t", route, &response);
    assert_int_not_equal(response.status, 200);
    test_response_close(&response);
    snprintf(route, sizeof route, "_scan?as_of=%lld", t2 + 3600000000);
    test_get(port, "d", "t", route, &response);
    assert_int_equal(response.status, 400);
    assert_non_null(strstr(response.body, "future"));
    test_response_close(&response);
    test_get(port, "d", "t", "_scan?version=3", &response);
    assert_int_equal(response.status, 404);
    test_response_close(&response);
}

static void test_history_stable_across_nodes_and_restart(void **state)
{
    char route[64];
    char *before[6];

    (void)state;
    make_table("UNIQUE", 4);
    for (int i = 0; i < 5; i++) {
        char body[128];

        snprintf(body, sizeof body, "1,one-%d\n%d,x\n3,three-%d\n", i, 10 + i, i);
        load(body, false);
    }
    for (int v = 0; v <= 5; v++) {
        snprintf(route, sizeof route, "_scan?order=key&version=%d", v);
        before[v] = test_rows(port, "d", "t", route);
        for (unsigned p = 0; p < cluster.participant_count; p++)
            test_assert_rows(cluster.participants[p].http, "d", "t", route, before[v]);
    }
    assert_string_equal(before[0], "");
    assert_string_equal(before[2], "1,one-1\n3,three-1\n10,x\n11,x\n");
    test_cluster_restart_all(&cluster);
    for (int v = 0; v <= 5; v++) {
        snprintf(route, sizeof route, "_scan?order=key&version=%d", v);
        test_assert_rows(port, "d", "t", route, before[v]);
        free(before[v]);
    }
}

static void test_get_and_range_at_version(void **state)
{
    (void)state;
    make_table("UNIQUE", 3);
    load("1,a\n2,b\n3,c\n4,d\n", false);
    load("2,B\n5,e\n", false);
    test_assert_rows(port, "d", "t", "_get?key=2", "2,B\n");
    test_assert_rows(port, "d", "t", "_get?key=2&version=1", "2,b\n");
    test_assert_rows(port, "d", "t", "_get?key=5&version=1", "");
    test_assert_rows(port, "d", "t", "_range?from=2&to=4", "2,B\n3,c\n");
    test_assert_rows(port, "d", "t", "_range?from=4&version=2", "4,d\n5,e\n");
    test_assert_rows(port, "d", "t", "_range?to=3&version=1", "1,a\n2,b\n");
    test_assert_rows(port, "d", "t", "_range?from=1&to=9&limit=2&columns=v", "a\nB\n");
}

static void test_truncate_keeps_history(void **state)
{
    (void)state;
    make_table("DUPLICATE", 2);
    load("1,a\n", false);
    test_sql(port, "d", "TRUNCATE TABLE t");
    load("2,b\n", false);
    test_assert_rows(port, "d", "t", "_scan?version=1", "1,a\n");
    test_assert_rows(port, "d", "t", "_scan?version=2", "");
    test_assert_rows(port, "d", "t", "_scan?version=3", "2,b\n");
    char *rows = test_rows(port, "d", "t", "_changes?after=0&columns=k");
    const char *truncate = strstr(rows, ",truncate\n");
    assert_non_null(truncate);
    assert_true(strstr(rows, ",insert,1\n") < truncate);
    assert_true(strstr(rows, ",insert,2\n") > truncate);
    free(rows);
}

/* Reads the changes after `token`, counts each key in `seen` and advances the token. */
static size_t pull(char token[64], unsigned limit, int *seen)
{
    struct test_response response;
    char route[256];
    size_t rows = 0;

    snprintf(route, sizeof route, "_changes?%s%s&columns=k&format=csv%s",
             token[0] != '\0' ? "token=" : "after=0", token, limit > 0 ? "&limit=5" : "");
    test_get(port, "d", "t", route, &response);
    if (response.status != 200)
        fail_msg("%s: %d %s", route, response.status, response.body);
    for (char *line = response.body; line != NULL && *line != '\0'; rows++) {
        char *end = strchr(line, '\n');
        char *comma = strrchr(line, ',');

        assert_non_null(end);
        *end = '\0';
        comma = strrchr(line, ',');
        int k = atoi(comma + 1);
        assert_true(k >= 0 && k < ROWS_MAX);
        seen[k]++;
        line = end + 1;
    }
    test_response_header(&response, "x-tidegate-token", token, 64);
    assert_true(token[0] != '\0');
    test_response_close(&response);
    return rows;
}

static void test_feed_includes_late_commit(void **state)
{
    int seen[ROWS_MAX] = {0};
    char token[64] = "";

    (void)state;
    make_table("DUPLICATE", 1);
    long long first = load("1,a\n", true);
    long long second = load("2,b\n", true);
    test_commit(port, "d", second);
    assert_int_equal(pull(token, 0, seen), 1);
    assert_int_equal(seen[2], 1);
    test_commit(port, "d", first);
    assert_int_equal(pull(token, 0, seen), 1);
    assert_int_equal(seen[1], 1);
    assert_int_equal(pull(token, 0, seen), 0);
}

struct writer {
    pthread_t thread;
    int number;
    int failed;
};

static void *writer_main(void *data)
{
    struct writer *writer = data;

    for (int i = 0; i < LOADS_PER_WRITER; i++) {
        char headers[128];
        char body[32];
        int k = writer->number * LOADS_PER_WRITER + i;
        struct test_response response;
        struct test_load result = {0};
        struct test_2pc reply = {.status = "Success"};
        int n = snprintf(body, sizeof body, "%d,x\n", k);
        struct test_call call = {.port = cluster.participants[writer->number % 3].http,
                                 .method = "PUT",
                                 .target = "/api/d/t/_stream_load",
                                 .headers = "column_separator: ,\r\ntwo_phase_commit: true\r\n",
                                 .body = body,
                                 .len = (size_t)n};

        if (test_http_try(&call, &response) != TEST_HTTP_OK ||
            !test_load_parse(&response, &result) || strcmp(result.status, "Success") != 0)
            writer->failed++;
        test_response_close(&response);
        test_sleep_ms((unsigned)(k * 7 % 20));
        snprintf(headers, sizeof headers, "txn_operation: commit\r\ntxn_id: %lld\r\n", result.txn);
        if (!test_2pc(cluster.coordinators[writer->number % 3].http, "d", headers, true, &reply) ||
            strcmp(reply.status, "Success") != 0)
            writer->failed++;
    }
    return NULL;
}

static void test_feed_exactly_once_with_concurrent_writers(void **state)
{
    struct writer writers[WRITERS];
    int seen[ROWS_MAX] = {0};
    char token[64] = "";
    size_t rows = 0;

    (void)state;
    make_table("DUPLICATE", 3);
    for (int i = 0; i < WRITERS; i++) {
        writers[i] = (struct writer){.number = i};
        assert_int_equal(pthread_create(&writers[i].thread, NULL, writer_main, &writers[i]), 0);
    }
    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    while (rows < ROWS_MAX && test_now_ms() < until)
        rows += pull(token, rows % 2 == 0 ? 5 : 0, seen);
    for (int i = 0; i < WRITERS; i++) {
        pthread_join(writers[i].thread, NULL);
        assert_int_equal(writers[i].failed, 0);
    }
    rows += pull(token, 0, seen);
    assert_int_equal(rows, ROWS_MAX);
    for (int k = 0; k < ROWS_MAX; k++)
        if (seen[k] != 1)
            fail_msg("row %d was delivered %d times", k, seen[k]);
}

static void test_long_poll_wakes_on_commit(void **state)
{
    struct writer writer = {.number = 0};
    struct test_response response;

    (void)state;
    make_table("DUPLICATE", 1);
    uint64_t begun = test_now_ms();
    test_get(port, "d", "t", "_changes?after=0&wait_ms=300", &response);
    assert_int_equal(response.status, 200);
    assert_int_equal(response.body_len, 0);
    assert_true(test_now_ms() - begun >= 250);
    test_response_close(&response);
    assert_int_equal(pthread_create(&writer.thread, NULL, writer_main, &writer), 0);
    test_get(port, "d", "t", "_changes?after=0&wait_ms=60000", &response);
    pthread_join(writer.thread, NULL);
    assert_true(response.body_len > 0);
    test_response_close(&response);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_timestamp_selects_one_version),
        cmocka_unit_test(test_get_and_range_at_version),
        cmocka_unit_test(test_truncate_keeps_history),
        cmocka_unit_test(test_feed_includes_late_commit),
        cmocka_unit_test(test_feed_exactly_once_with_concurrent_writers),
        cmocka_unit_test(test_long_poll_wakes_on_commit),
        cmocka_unit_test(test_history_stable_across_nodes_and_restart),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
