/* SPDX-License-Identifier: Apache-2.0 */
/* Garbage collection removes aborted data and nothing else. */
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

enum { THREADS = 4, LOADS = 400, LOADS_SHORT = 80, LOADS_FULL = 2000 };
enum { SHORT_TIMEOUT_S = 8, LONG_TIMEOUT_S = 600 };

static struct test_cluster cluster;
static uint16_t port;

static int setup(void **state)
{
    (void)state;
    /* Frequent heartbeats, since their responses trigger garbage collection. */
    test_cluster_start(&cluster, 3, 3, "--participant-option heartbeat_ms=50");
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

static void make_table(const char *table)
{
    char statement[256];

    snprintf(statement, sizeof statement,
             "CREATE TABLE %s (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 3", table);
    test_sql(port, "d", statement);
}

static long long precommitted(const char *table, const char *label, const char *body, int timeout_s)
{
    struct test_load result;
    char headers[256];

    snprintf(headers, sizeof headers, "label: %s\r\ntwo_phase_commit: true\r\ntimeout: %d\r\n",
             label, timeout_s);
    test_load_text(port, "d", table, headers, body, &result);
    if (strcmp(result.status, "Success") != 0)
        fail_msg("load %s: %s %s", label, result.status, result.message);
    return result.txn;
}

struct worker {
    pthread_t thread;
    int number;
    int loads;
    int committed;
    int failed;
};

/* Alternates between plain loads, delayed commits and aborts. */
static void *work(void *data)
{
    struct worker *worker = data;

    for (int i = 0; i < worker->loads; i++) {
        char headers[128];
        char body[32];
        struct test_response response;
        struct test_load result = {0};
        struct test_2pc reply = {.status = "Success"};
        int n = snprintf(body, sizeof body, "%d\n", worker->number * 100000 + i);
        struct test_call call = {.port = cluster.participants[worker->number % 3].http,
                                 .method = "PUT",
                                 .target = "/api/d/mixed/_stream_load",
                                 .headers = i % 3 != 0 ? "two_phase_commit: true\r\n" : NULL,
                                 .body = body,
                                 .len = (size_t)n};

        if (test_http_try(&call, &response) != TEST_HTTP_OK ||
            !test_load_parse(&response, &result) || strcmp(result.status, "Success") != 0)
            worker->failed++;
        test_response_close(&response);
        if (i % 3 != 0) {
            test_sleep_ms((unsigned)(i * 11 % 51));
            snprintf(headers, sizeof headers, "txn_operation: %s\r\ntxn_id: %lld\r\n",
                     i % 3 == 1 ? "commit" : "abort", result.txn);
            if (!test_2pc(cluster.coordinators[i % 3].http, "d", headers, true, &reply) ||
                strcmp(reply.status, "Success") != 0)
                worker->failed++;
        }
        worker->committed += i % 3 != 2;
    }
    return NULL;
}

static void test_gc_under_load(void **state)
{
    struct worker workers[THREADS];
    size_t committed = 0;

    (void)state;
    make_table("mixed");
    for (int i = 0; i < THREADS; i++) {
        workers[i] = (struct worker){.number = i,
                                     .loads = test_count(LOADS_SHORT, LOADS, LOADS_FULL) / THREADS};
        assert_int_equal(pthread_create(&workers[i].thread, NULL, work, &workers[i]), 0);
    }
    for (int i = 0; i < THREADS; i++) {
        pthread_join(workers[i].thread, NULL);
        assert_int_equal(workers[i].failed, 0);
        committed += (size_t)workers[i].committed;
    }
    test_wait_body(port, "/api/cluster", "\"publishing\":0");
    assert_int_equal(test_row_count(port, "d", "mixed", "_scan"), committed);
    /* Aborted rowsets are deleted. */
    test_cluster_wait_log(&cluster, "participant-1", "store dropped txn=");
    test_cluster_restart_all(&cluster);
    assert_int_equal(test_row_count(port, "d", "mixed", "_scan"), committed);
}

/* The coordinators are unreachable for longer than the transaction's timeout. */
static void test_coordinator_outage_drops_nothing(void **state)
{
    static const char *const nodes[] = {"coordinator-1", "coordinator-2", "coordinator-3"};

    (void)state;
    make_table("silent");
    long long txn = precommitted("silent", "silent-1", "1\n2\n3\n4\n5\n", SHORT_TIMEOUT_S);
    for (size_t i = 0; i < 3; i++)
        test_cluster_pause(&cluster, nodes[i]);
    test_sleep_ms((SHORT_TIMEOUT_S + 2) * 1000);
    for (size_t i = 0; i < 3; i++)
        test_cluster_resume(&cluster, nodes[i]);
    test_wait_online(port, 3);
    test_cluster_leader(&cluster);
    test_commit(port, "d", txn);
    test_wait_state(port, "d", "silent-1", "VISIBLE");
    test_assert_rows(port, "d", "silent", "_scan?order=key", "1\n2\n3\n4\n5\n");
}

/* The transaction commits while all participants are unreachable. */
static void test_unseen_commit_kept(void **state)
{
    static const char *const nodes[] = {"participant-1", "participant-2", "participant-3"};
    char now[TEST_WORD_BYTES];

    (void)state;
    make_table("paused");
    long long txn = precommitted("paused", "paused-1", "1\n2\n3\n4\n5\n", LONG_TIMEOUT_S);
    for (size_t i = 0; i < 3; i++)
        test_cluster_pause(&cluster, nodes[i]);
    test_commit(port, "d", txn);
    test_state(port, "d", "paused-1", now);
    assert_string_equal(now, "COMMITTED");
    test_wait_online(port, 0);
    for (size_t i = 0; i < 3; i++)
        test_cluster_resume(&cluster, nodes[i]);
    test_wait_online(port, 3);
    test_wait_state(port, "d", "paused-1", "VISIBLE");
    for (unsigned i = 0; i < 3; i++)
        test_assert_rows(cluster.participants[i].http, "d", "paused", "_scan?order=key",
                         "1\n2\n3\n4\n5\n");
}

/* After a failover with an unknown outcome, every replica follows the Raft log. */
static void test_unknown_outcome_resolved(void **state)
{
    struct test_2pc response;
    char headers[128];

    (void)state;
    make_table("unknown");
    for (int i = 0; i < 3; i++) {
        char label[32];
        char body[16];

        snprintf(label, sizeof label, "unknown-%d", i);
        snprintf(body, sizeof body, "%d\n", i);
        long long txn = precommitted("unknown", label, body, LONG_TIMEOUT_S);
        test_cluster_kill(&cluster, "leader");
        snprintf(headers, sizeof headers, "txn_operation: commit\r\ntxn_id: %lld\r\n", txn);
        assert_true(test_2pc(test_cluster_coordinator(&cluster), "d", headers, false, &response));
        assert_true(strcmp(response.status, "Success") == 0 ||
                    strstr(response.msg, "not pre-committed") != NULL);
        test_cluster_start_again(&cluster);
        test_wait_state(port, "d", label, "VISIBLE");
    }
    test_assert_rows(port, "d", "unknown", "_scan?order=key", "0\n1\n2\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gc_under_load),
        cmocka_unit_test(test_coordinator_outage_drops_nothing),
        cmocka_unit_test(test_unseen_commit_kept),
        cmocka_unit_test(test_unknown_outcome_resolved),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
