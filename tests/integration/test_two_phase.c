/* SPDX-License-Identifier: Apache-2.0 */
/* Two-phase commit: labels, timeouts, races. */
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

enum { RACES = 200, RACES_SHORT = 40, RACES_FULL = 500 };
enum { EXPIRY_MS_MIN = 1900 }; /* the expiry group's timeout, less a margin for rounding */

static struct test_cluster cluster;
static uint16_t port; /* of a coordinator */

static int start_cluster(const char *options)
{
    test_cluster_start(&cluster, 3, 3, options);
    port = cluster.coordinators[(test_cluster_leader(&cluster) + 1) % 3].http;
    test_sql(port, "", "CREATE DATABASE d");
    test_sql(port, "", "CREATE DATABASE e");
    return 0;
}

static int setup(void **state)
{
    (void)state;
    return start_cluster(TEST_WAIT_VISIBLE);
}

static int setup_expiry(void **state)
{
    (void)state;
    return start_cluster(TEST_WAIT_VISIBLE " --coordinator-option precommit_timeout_s=2");
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

static void make_table(const char *db)
{
    test_sql(port, db, "DROP TABLE IF EXISTS t");
    test_sql(port, db, "CREATE TABLE t (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1");
}

static void load(const char *label, const char *body, bool two_phase, struct test_load *result)
{
    char headers[256];

    snprintf(headers, sizeof headers, "label: %s\r\n%s", label,
             two_phase ? "two_phase_commit: true\r\n" : "");
    test_load_text(port, "d", "t", headers, body, result);
}

static void assert_rows(const char *expected)
{
    test_assert_rows(port, "d", "t", "_scan?order=key", expected);
}

static void assert_state(const char *label, const char *expected)
{
    char now[TEST_WORD_BYTES];

    /* Every coordinator must agree. */
    for (unsigned i = 0; i < cluster.coordinator_count; i++) {
        test_state(cluster.coordinators[i].http, "d", label, now);
        assert_string_equal(now, expected);
    }
}

/* Commits a transaction that was precommitted no earlier than `since_ms`. It may have expired only
 * if the test itself was delayed by the whole timeout. */
static void commit_unless_expired(long long txn, uint64_t since_ms, const char *rows)
{
    struct test_2pc response;

    test_2pc_txn(port, "d", "commit", txn, &response);
    if (strcmp(response.status, "Success") == 0) {
        assert_rows(rows);
        return;
    }
    assert_non_null(strstr(response.msg, "timeout by txn manager"));
    assert_true(test_now_ms() >= since_ms + EXPIRY_MS_MIN);
    assert_rows("");
}

static void test_precommit_expires(void **state)
{
    struct test_load result;
    struct test_2pc response;

    (void)state;
    make_table("d");
    uint64_t begun = test_now_ms();
    load("a1", "1\n", true, &result);
    test_assert_loaded(&result, 1, 0);
    assert_rows("");
    test_wait_state(port, "d", "a1", "ABORTED");
    assert_true(test_now_ms() - begun >= EXPIRY_MS_MIN);
    test_2pc_txn(port, "d", "commit", result.txn, &response);
    assert_string_equal(response.status, "ANALYSIS_ERROR");
    assert_non_null(
        strstr(response.msg, "is already aborted. abort reason: timeout by txn manager"));
    assert_rows("");
    begun = test_now_ms();
    load("a1", "1\n", true, &result);
    test_assert_loaded(&result, 1, 0);
    commit_unless_expired(result.txn, begun, "1\n");
}

/* The load takes longer than the precommit timeout, which must not count against it. */
static void test_precommit_timeout_excludes_load_time(void **state)
{
    const size_t chunk_ends[] = {2, 4};
    struct test_response response;
    struct test_load result;
    struct test_call call = {.port = cluster.participants[1].http,
                             .method = "PUT",
                             .target = "/api/d/t/_stream_load",
                             .headers = "label: slow-1\r\ntwo_phase_commit: true\r\n",
                             .body = "5\n6\n",
                             .len = 4,
                             .expect = true,
                             .chunk_ends = chunk_ends,
                             .chunk_count = 2,
                             .pause_ms = 1400};

    (void)state;
    make_table("d");
    uint64_t body_end_ms = test_now_ms() + call.chunk_count * call.pause_ms;
    test_http(&call, &response);
    assert_true(test_load_parse(&response, &result));
    test_response_close(&response);
    test_assert_loaded(&result, 2, 0);
    test_sleep_ms(800); /* give the sweeper a chance to abort it wrongly */
    commit_unless_expired(result.txn, body_end_ms, "5\n6\n");
}

static void test_begun_txn_expires(void **state)
{
    struct test_2pc response;
    uint64_t begun = test_now_ms();

    (void)state;
    test_2pc(port, "d", "txn_operation: begin\r\nlabel: young\r\ntimeout: 1\r\n", false, &response);
    assert_string_equal(response.status, "Success");
    test_wait_state(port, "d", "young", "ABORTED");
    assert_true(test_now_ms() - begun >= 900);
}

/* The client disconnects right after sending the body. */
static void test_retry_after_lost_response(void **state)
{
    struct test_load result;

    (void)state;
    make_table("d");
    for (int i = 0; i < 10; i++) {
        char head[256];
        char label[32];
        int fd = test_socket_open(cluster.participants[(unsigned)i % 3].http, false);

        snprintf(label, sizeof label, "b%d", i);
        snprintf(head, sizeof head,
                 "PUT /api/d/t/_stream_load HTTP/1.1\r\nHost: x\r\nAuthorization: Basic "
                 "cm9vdDo=\r\nlabel: %s\r\nContent-Length: 3\r\n\r\n7%d\n",
                 label, i);
        test_socket_send_text(fd, head);
        test_sleep_ms((unsigned)i);
        test_socket_close(fd);
        char body[8];
        snprintf(body, sizeof body, "7%d\n", i);
        uint64_t until = test_now_ms() + TEST_WAIT_MS;
        do /* the first attempt may be at any stage, or not have started yet */
            load(label, body, false, &result);
        while (strcmp(result.existing, "RUNNING") == 0 && test_now_ms() < until);
        if (strcmp(result.status, "Success") != 0) {
            assert_string_equal(result.status, "Label Already Exists");
            assert_string_equal(result.existing, "FINISHED");
        } else {
            test_assert_loaded(&result, 1, 0);
        }
        test_wait_state(port, "d", label, "VISIBLE");
    }
    assert_rows("70\n71\n72\n73\n74\n75\n76\n77\n78\n79\n");
}

static void test_used_label_rejected(void **state)
{
    struct test_load first;
    struct test_load result;

    (void)state;
    make_table("d");
    make_table("e");
    load("L1", "1\n", false, &first);
    load("L1", "1\n", false, &result);
    assert_string_equal(result.status, "Label Already Exists");
    assert_string_equal(result.existing, "FINISHED");
    assert_int_equal(result.total + result.loaded + result.filtered, 0);
    load("L2", "2\n", true, &first);
    assert_state("L2", "PRECOMMITTED");
    load("L2", "2\n", true, &result);
    assert_string_equal(result.status, "Label Already Exists");
    assert_string_equal(result.existing, "PRECOMMITTED");
    char txn[64];
    snprintf(txn, sizeof txn, "relate to txn [%lld]", first.txn);
    assert_non_null(strstr(result.message, txn));
    assert_rows("1\n");
    test_load_text(port, "e", "t", "label: L1\r\n", "8\n", &result); /* labels are per database */
    test_assert_loaded(&result, 1, 0);
    test_commit(port, "d", first.txn);
    assert_rows("1\n2\n");
}

struct rival {
    pthread_t thread;
    uint16_t port;
    struct test_load result;
    bool responded;
};

static void *load_slowly(void *data)
{
    struct rival *rival = data;
    const size_t chunk_ends[] = {1};
    struct test_response response;
    struct test_call call = {.port = rival->port,
                             .method = "PUT",
                             .target = "/api/d/t/_stream_load",
                             .headers = "label: L3\r\n",
                             .body = "3\n",
                             .len = 2,
                             .expect = true,
                             .chunk_ends = chunk_ends,
                             .chunk_count = 1,
                             .pause_ms = 200};

    rival->responded = test_http_try(&call, &response) == TEST_HTTP_OK &&
                       test_load_parse(&response, &rival->result);
    test_response_close(&response);
    return NULL;
}

static void test_concurrent_loads_with_same_label(void **state)
{
    struct rival rivals[2];
    int won = 0;

    (void)state;
    make_table("d");
    for (int i = 0; i < 2; i++) {
        rivals[i].port = cluster.participants[i].http;
        assert_int_equal(pthread_create(&rivals[i].thread, NULL, load_slowly, &rivals[i]), 0);
    }
    for (int i = 0; i < 2; i++) {
        pthread_join(rivals[i].thread, NULL);
        assert_true(rivals[i].responded);
        won += strcmp(rivals[i].result.status, "Success") == 0;
        if (strcmp(rivals[i].result.status, "Success") != 0) {
            assert_string_equal(rivals[i].result.status, "Label Already Exists");
            assert_true(strcmp(rivals[i].result.existing, "RUNNING") == 0 ||
                        strcmp(rivals[i].result.existing, "FINISHED") == 0);
        }
    }
    assert_int_equal(won, 1);
    assert_rows("3\n");
}

struct race {
    pthread_barrier_t start;
    long long txn;
    const char *operations[2];
    uint16_t ports[2];
    struct test_2pc responses[2];
    bool responded[2];
    int next;
};

static void *run_racer(void *data)
{
    struct race *race = data;
    int me = __atomic_fetch_add(&race->next, 1, __ATOMIC_SEQ_CST);
    char headers[128];

    snprintf(headers, sizeof headers, "txn_operation: %s\r\ntxn_id: %lld\r\n", race->operations[me],
             race->txn);
    pthread_barrier_wait(&race->start);
    race->responded[me] = test_2pc(race->ports[me], "d", headers, true, &race->responses[me]);
    return NULL;
}

static void run_race(struct race *race)
{
    pthread_t threads[2];

    race->next = 0;
    pthread_barrier_init(&race->start, NULL, 2);
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, run_racer, race), 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    pthread_barrier_destroy(&race->start);
    assert_true(race->responded[0] && race->responded[1]);
}

static void test_commit_abort_race(void **state)
{
    struct race race = {.operations = {"commit", "abort"}};
    int races = test_count(RACES_SHORT, RACES, RACES_FULL);
    size_t committed = 0;
    struct test_load result;

    (void)state;
    make_table("d");
    for (int i = 0; i < races; i++) {
        struct test_2pc again;
        char label[32];
        char body[16];

        snprintf(label, sizeof label, "race-%d", i);
        snprintf(body, sizeof body, "%d\n", i);
        load(label, body, true, &result);
        test_assert_loaded(&result, 1, 0);
        race.txn = result.txn;
        race.ports[0] = cluster.coordinators[(unsigned)i % 3].http;
        race.ports[1] = cluster.coordinators[(unsigned)(i + 1) % 3].http;
        run_race(&race);
        bool commit_won = strcmp(race.responses[0].status, "Success") == 0;
        bool abort_won = strcmp(race.responses[1].status, "Success") == 0;
        if (commit_won == abort_won)
            fail_msg("race %d: commit %s (%s), abort %s (%s)", i, race.responses[0].status,
                     race.responses[0].msg, race.responses[1].status, race.responses[1].msg);
        committed += commit_won;
        test_2pc_txn(port, "d", "commit", race.txn, &again); /* the outcome is final */
        assert_non_null(strstr(again.msg, commit_won ? "not pre-committed" : "is already aborted"));
    }
    load("after-races", "1000000\n", false, &result);
    test_assert_loaded(&result, 1, 0);
    assert_int_equal(test_row_count(port, "d", "t", "_scan"), committed + 1);
}

/* Commits at about the time the sweeper aborts. */
static void test_commit_timeout_race(void **state)
{
    struct test_load result;
    struct test_2pc response;
    size_t committed = 0;

    (void)state;
    make_table("d");
    for (int i = 0; i < 3; i++) {
        char label[32];
        char now[TEST_WORD_BYTES];

        snprintf(label, sizeof label, "late-%d", i);
        load(label, "1\n", true, &result);
        test_assert_loaded(&result, 1, 0);
        test_sleep_ms(1980 + 220 * (unsigned)i);
        test_2pc_txn(port, "d", "commit", result.txn, &response);
        test_state(port, "d", label, now);
        if (strcmp(response.status, "Success") == 0)
            test_wait_state(port, "d", label, "VISIBLE");
        else
            assert_string_equal(now, "ABORTED");
        committed += strcmp(response.status, "Success") == 0;
    }
    assert_int_equal(test_row_count(port, "d", "t", "_scan"), committed);
}

/* The Flink connector sends this at startup. */
static void test_empty_two_phase_load(void **state)
{
    struct test_load result;
    struct test_2pc response;
    struct test_response raw;
    struct test_call call = {.port = cluster.participants[0].http,
                             .method = "PUT",
                             .target = "/api/d/t/_stream_load",
                             .headers = "label: empty-1\r\ntwo_phase_commit: true\r\n"
                                        "Expect: 100-continue\r\nformat: json\r\n"
                                        "read_json_by_line: true\r\n"};

    (void)state;
    make_table("d");
    test_http(&call, &raw);
    assert_false(raw.continued);
    assert_true(test_load_parse(&raw, &result));
    test_response_close(&raw);
    test_assert_loaded(&result, 0, 0);
    assert_true(result.txn > 0);
    test_2pc_txn(port, "d", "abort", result.txn, &response);
    assert_string_equal(response.status, "Success");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_begun_txn_expires),
        cmocka_unit_test(test_retry_after_lost_response),
        cmocka_unit_test(test_used_label_rejected),
        cmocka_unit_test(test_concurrent_loads_with_same_label),
        cmocka_unit_test(test_commit_abort_race),
        cmocka_unit_test(test_empty_two_phase_load),
    };
    const struct CMUnitTest expiry[] = {
        cmocka_unit_test(test_precommit_expires),
        cmocka_unit_test(test_precommit_timeout_excludes_load_time),
        cmocka_unit_test(test_commit_timeout_race),
    };

    int failed = cmocka_run_group_tests(tests, setup, teardown);
    return failed + cmocka_run_group_tests(expiry, setup_expiry, teardown);
}
