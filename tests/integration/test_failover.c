/* SPDX-License-Identifier: Apache-2.0 */
/* Participant and coordinator failures. */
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

#define AUTH "Authorization: Basic cm9vdDo=\r\n"

enum { CHURN_KILLS = 14, CHURN_KILLS_SHORT = 5, CHURN_STOPS = 12, CHURN_STOPS_SHORT = 6 };

static struct test_cluster cluster;

static int setup(void **state)
{
    (void)state;
    test_cluster_start(&cluster, 3, 3, "--coordinator-option snapshot_bytes=64k");
    test_sql(test_cluster_coordinator(&cluster), "", "CREATE DATABASE d");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

/* Restarts any stopped node and creates a table. */
static void make_table(const char *table, unsigned buckets, unsigned replicas)
{
    char statement[512];

    test_cluster_start_again(&cluster);
    test_wait_online(test_cluster_coordinator(&cluster), 3);
    snprintf(statement, sizeof statement,
             "CREATE TABLE %s (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS %u "
             "PROPERTIES (\"replication_num\" = \"%u\")",
             table, buckets, replicas);
    test_sql(test_cluster_coordinator(&cluster), "d", statement);
}

static long long load(uint16_t port, const char *table, const char *label, const char *body,
                      bool two_phase)
{
    struct test_load result;
    char headers[256];

    snprintf(headers, sizeof headers, "label: %s\r\n%s", label,
             two_phase ? "two_phase_commit: true\r\n" : "");
    test_load_text(port, "d", table, headers, body, &result);
    if (strcmp(result.status, "Success") != 0)
        fail_msg("load %s: %s %s", label, result.status, result.message);
    return result.txn;
}

static void test_commit_with_one_replica_down(void **state)
{
    uint16_t port;

    (void)state;
    make_table("one_down", 4, 3);
    port = test_cluster_coordinator(&cluster);
    long long txn = load(port, "one_down", "one_down-1", "1\n2\n3\n4\n", true);
    test_cluster_kill(&cluster, "participant-3");
    test_commit(port, "d", txn);
    test_wait_state(port, "d", "one_down-1", "VISIBLE");
    for (int i = 0; i < 2; i++)
        test_assert_rows(cluster.participants[i].http, "d", "one_down", "_scan?order=key",
                         "1\n2\n3\n4\n");
    load(cluster.participants[0].http, "one_down", "one_down-2", "5\n6\n7\n8\n", false);
    test_assert_rows(cluster.participants[1].http, "d", "one_down", "_scan?order=key",
                     "1\n2\n3\n4\n5\n6\n7\n8\n");
    test_cluster_restart(&cluster, "participant-3");
    /* A lagging participant still serves the whole table. */
    test_assert_rows(cluster.participants[2].http, "d", "one_down", "_scan?order=key",
                     "1\n2\n3\n4\n5\n6\n7\n8\n");
}

static void test_commit_publishes_once_quorum_returns(void **state)
{
    char now[TEST_WORD_BYTES];
    struct test_load result;
    uint16_t port;

    (void)state;
    make_table("no_quorum", 4, 3);
    port = test_cluster_coordinator(&cluster);
    long long txn = load(port, "no_quorum", "no_quorum-1", "1\n2\n3\n4\n", true);
    test_cluster_kill(&cluster, "participant-1");
    test_cluster_kill(&cluster, "participant-2");
    uint64_t begun = test_now_ms();
    test_commit(port, "d", txn); /* returns after commit_visible_wait_ms */
    assert_true(test_now_ms() - begun >= 1500);
    test_state(port, "d", "no_quorum-1", now);
    assert_string_equal(now, "COMMITTED");
    test_load_text(cluster.participants[2].http, "d", "no_quorum", "label: no_quorum-2\r\n",
                   "5\n6\n7\n8\n", &result);
    test_assert_load_failed(&result, ""); /* no write quorum */
    test_cluster_restart(&cluster, "participant-1");
    test_cluster_restart(&cluster, "participant-2");
    test_wait_state(port, "d", "no_quorum-1", "VISIBLE");
    test_assert_rows(port, "d", "no_quorum", "_scan?order=key", "1\n2\n3\n4\n");
}

static void test_ingest_crash_aborts_load(void **state)
{
    uint16_t port;
    int fd;

    (void)state;
    make_table("crashed", 2, 3);
    port = test_cluster_coordinator(&cluster);
    fd = test_socket_open(cluster.participants[1].http, false);
    test_socket_send_text(fd, "PUT /api/d/crashed/_stream_load HTTP/1.1\r\nHost: x\r\n" AUTH
                              "label: P1\r\nContent-Length: 100\r\n\r\n1\n");
    test_wait_state(port, "d", "P1", "PREPARE");
    test_cluster_kill(&cluster, "participant-2");
    test_socket_close(fd);
    test_wait_state(port, "d", "P1", "ABORTED");
    load(cluster.participants[0].http, "crashed", "P1", "1\n", false);
    test_assert_rows(cluster.participants[0].http, "d", "crashed", "_scan", "1\n");
}

static void test_abort_by_label_releases_label(void **state)
{
    struct test_2pc response;
    uint16_t port;
    int fd;

    (void)state;
    make_table("by_label", 2, 3);
    port = test_cluster_coordinator(&cluster);
    fd = test_socket_open(cluster.participants[1].http, false);
    test_socket_send_text(fd, "PUT /api/d/by_label/_stream_load HTTP/1.1\r\nHost: x\r\n" AUTH
                              "label: P2\r\nContent-Length: 100\r\n\r\n1\n");
    test_wait_state(port, "d", "P2", "PREPARE");
    test_cluster_kill(&cluster, "participant-2");
    test_2pc(port, "d", "txn_operation: abort\r\nlabel: P2\r\n", false, &response);
    assert_string_equal(response.status, "Success");
    load(cluster.participants[0].http, "by_label", "P2", "1\n", false);
    /* Avoid the coordinator: it may redirect to the dead node until the lease expires. */
    test_assert_rows(cluster.participants[0].http, "d", "by_label", "_scan", "1\n");
    test_socket_close(fd);
}

/* A restart changes the epoch, which aborts the old loads even if the lease never expires. */
static void test_ingest_restart_aborts_load(void **state)
{
    uint16_t port;
    int fd;

    (void)state;
    make_table("restarted", 2, 3);
    port = test_cluster_coordinator(&cluster);
    fd = test_socket_open(cluster.participants[1].http, false);
    test_socket_send_text(fd, "PUT /api/d/restarted/_stream_load HTTP/1.1\r\nHost: x\r\n" AUTH
                              "label: P3\r\nContent-Length: 100\r\n\r\n1\n");
    test_wait_state(port, "d", "P3", "PREPARE");
    test_cluster_kill(&cluster, "participant-2");
    test_cluster_restart(&cluster, "participant-2");
    test_wait_state(port, "d", "P3", "ABORTED");
    test_socket_close(fd);
}

static void test_outcomes_survive_failover(void **state)
{
    struct test_2pc response;
    uint16_t port;
    char now[TEST_WORD_BYTES];

    (void)state;
    make_table("failover", 2, 3);
    port = test_cluster_coordinator(&cluster);
    load(port, "failover", "failover-a", "1\n", false);
    long long b = load(port, "failover", "failover-b", "2\n", true);
    long long d = load(port, "failover", "failover-d", "4\n", true);
    test_2pc_txn(port, "d", "abort", b, &response);
    assert_string_equal(response.status, "Success");
    test_cluster_kill(&cluster, "leader");
    port = test_cluster_coordinator(&cluster);
    test_commit(port, "d", d);
    load(port, "failover", "failover-c", "3\n", false);
    char *rows = test_rows(port, "d", "failover", "_changes?after=0&columns=k");
    const char *one = strstr(rows, ",insert,1\n");
    const char *four = strstr(rows, ",insert,4\n");
    const char *three = strstr(rows, ",insert,3\n");
    assert_true(one != NULL && four > one && three > four);
    assert_null(strstr(rows, ",insert,2\n"));
    free(rows);
    test_state(port, "d", "failover-b", now);
    assert_string_equal(now, "ABORTED");
    load(port, "failover", "failover-b", "5\n", false);
    test_cluster_start_again(&cluster);
    for (unsigned i = 0; i < 3; i++) {
        test_state(cluster.coordinators[i].http, "d", "failover-a", now);
        assert_string_equal(now, "VISIBLE");
    }
    test_assert_rows(port, "d", "failover", "_scan?order=key", "1\n3\n4\n5\n");
}

static uint64_t metric(uint16_t port, const char *name)
{
    struct test_response response;
    struct test_call call = {.port = port, .target = "/metrics", .anonymous = true};
    char start_of_line[128];

    test_http(&call, &response);
    snprintf(start_of_line, sizeof start_of_line, "\n%s ", name);
    const char *line = strstr(response.body, start_of_line);
    uint64_t value = line != NULL ? strtoull(line + strlen(start_of_line), NULL, 10) : 0;
    test_response_close(&response);
    return value;
}

struct churn {
    pthread_t thread;
    bool stop;
    long loads;
    long refused; /* loads that failed */
    uint16_t port;
    int number;
    const char *table; /* also the label prefix */
};

/* Loads one row per label, retrying each label until it succeeds. Returns NULL on timeout. */
static void *churn_main(void *data)
{
    struct churn *churn = data;

    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    while (test_now_ms() < until) {
        struct test_response response;
        struct test_load result = {0};
        char target[64];
        char headers[64];
        char body[16];
        int n = snprintf(body, sizeof body, "%ld\n", churn->number * 1000000L + churn->loads);
        struct test_call call = {.port = churn->port,
                                 .method = "PUT",
                                 .target = target,
                                 .headers = headers,
                                 .body = body,
                                 .len = (size_t)n};

        snprintf(target, sizeof target, "/api/d/%s/_stream_load", churn->table);
        snprintf(headers, sizeof headers, "label: %s-%d-%ld\r\n", churn->table, churn->number,
                 churn->loads);
        bool responded =
            test_http_try(&call, &response) == TEST_HTTP_OK && test_load_parse(&response, &result);
        test_response_close(&response);
        if (responded &&
            (strcmp(result.status, "Success") == 0 || strcmp(result.existing, "FINISHED") == 0)) {
            churn->loads++;
            /* Stop only after a success, so that no load has an unknown outcome. */
            if (__atomic_load_n(&churn->stop, __ATOMIC_SEQ_CST))
                return churn;
            until = test_now_ms() + TEST_WAIT_MS;
        } else if (responded && strcmp(result.status, "Label Already Exists") != 0) {
            churn->refused++;
        }
    }
    return NULL;
}

static size_t end_churn(struct churn *churn)
{
    char label[64];
    void *finished;

    __atomic_store_n(&churn->stop, true, __ATOMIC_SEQ_CST);
    pthread_join(churn->thread, &finished);
    assert_non_null(finished);
    snprintf(label, sizeof label, "%s-%d-%ld", churn->table, churn->number, churn->loads - 1);
    test_wait_state(test_cluster_coordinator(&cluster), "d", label, "VISIBLE");
    return (size_t)churn->loads;
}

/* The participant stops while seals and binds from other nodes are in flight. */
static void test_graceful_stop_under_load(void **state)
{
    static struct churn churns[6]; /* must outlive a failed test */
    int stops = test_is_short() ? CHURN_STOPS_SHORT : CHURN_STOPS;
    size_t loads = 0;

    (void)state;
    make_table("stops", 2, 3);
    for (int i = 0; i < 6; i++) {
        churns[i] =
            (struct churn){.number = i, .port = cluster.participants[i % 2].http, .table = "stops"};
        assert_int_equal(pthread_create(&churns[i].thread, NULL, churn_main, &churns[i]), 0);
    }
    for (int i = 0; i < stops; i++) {
        test_sleep_ms(100 + (unsigned)(i * 61 % 200));
        assert_true(test_cluster_stop(&cluster, "participant-3"));
        test_cluster_restart(&cluster, "participant-3");
    }
    for (int i = 0; i < 6; i++)
        loads += end_churn(&churns[i]);
    assert_false(test_cluster_logged(&cluster, "participant-3", "bound but not readable"));
    assert_int_equal(test_row_count(test_cluster_coordinator(&cluster), "d", "stops", "_scan"),
                     loads);
}

/* The applied index is compared both before and after the other metrics. */
static bool coordinators_agree(void)
{
    static const char *const same[] = {
        "tidegate_raft_applied_index",
        "tidegate_transactions_finished",
        "tidegate_labels_bytes",
        "tidegate_transactions_open",
        "tidegate_transactions_publishing",
        "tidegate_replicas_behind",
        "tidegate_participants",
        "tidegate_raft_applied_index",
    };
    bool agree = true;

    for (size_t m = 0; m < sizeof same / sizeof same[0]; m++)
        for (int i = 1; i < 3; i++)
            agree = agree && metric(cluster.coordinators[0].http, same[m]) ==
                                 metric(cluster.coordinators[i].http, same[m]);
    return agree;
}

static void test_coordinators_converge_after_kills(void **state)
{
    static struct churn churns[3]; /* must outlive a failed test */
    int kills = test_is_short() ? CHURN_KILLS_SHORT : CHURN_KILLS;
    size_t loads = 0;
    uint16_t port;

    (void)state;
    make_table("kills", 2, 3);
    for (int i = 0; i < 3; i++) {
        churns[i] =
            (struct churn){.number = i, .port = cluster.participants[i].http, .table = "kills"};
        assert_int_equal(pthread_create(&churns[i].thread, NULL, churn_main, &churns[i]), 0);
    }
    for (int i = 0; i < kills; i++) {
        char node[32];

        snprintf(node, sizeof node, "coordinator-%d", (i * 7 + i / 3) % 3 + 1);
        test_cluster_kill(&cluster, node);
        test_sleep_ms((unsigned)(i * 37 % 200));
        test_cluster_restart(&cluster, node);
        test_sleep_ms(100 + (unsigned)(i * 61 % 200));
    }
    for (int i = 0; i < 3; i++) {
        loads += end_churn(&churns[i]);
        if (churns[i].refused > 0)
            fail_msg("%ld loads failed while coordinators were killed", churns[i].refused);
    }
    port = test_cluster_coordinator(&cluster);
    assert_int_equal(test_row_count(port, "d", "kills", "_scan"), loads);
    /* Repairs from earlier tests may still be appending to the log. */
    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    while (!coordinators_agree()) {
        if (test_now_ms() > until)
            fail_msg("the coordinators did not converge");
        test_sleep_ms(20);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commit_with_one_replica_down),
        cmocka_unit_test(test_commit_publishes_once_quorum_returns),
        cmocka_unit_test(test_ingest_crash_aborts_load),
        cmocka_unit_test(test_abort_by_label_releases_label),
        cmocka_unit_test(test_ingest_restart_aborts_load),
        cmocka_unit_test(test_outcomes_survive_failover),
        cmocka_unit_test(test_graceful_stop_under_load),
        cmocka_unit_test(test_coordinators_converge_after_kills),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
