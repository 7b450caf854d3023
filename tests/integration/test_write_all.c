/* SPDX-License-Identifier: Apache-2.0 */
/* write_quorum = all: a load needs every replica, while publishing needs only a majority. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/test_replicas.h"

static struct test_cluster cluster;
static uint16_t port;

static int setup(void **state)
{
    (void)state;
    test_replicas_start(&cluster, "");
    port = cluster.coordinators[0].http;
    test_sql(port, "d",
             "CREATE TABLE w (k INT, v VARCHAR(64)) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) "
             "BUCKETS 2 PROPERTIES (\"write_quorum\" = \"all\")");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

static void try_load(const char *body, struct test_load *result)
{
    test_load_text(test_cluster_participant(&cluster), "d", "w", "column_separator: ,\r\n", body,
                   result);
}

static void test_majority_publishes(void **state)
{
    struct test_load pending;

    (void)state;
    test_replicas_row(&cluster, "w", 1);
    test_replicas_load(&cluster, "w", "label: all\r\ntwo_phase_commit: true\r\n", "2,b\n3,c\n",
                       &pending);
    test_cluster_kill(&cluster, "participant-3");
    test_commit(port, "d", pending.txn);
    test_wait_state(port, "d", "all", "VISIBLE");
    assert_int_equal(test_row_count(port, "d", "w", "_scan"), 3);
}

static void test_load_fails_with_replica_down(void **state)
{
    struct test_load result;

    (void)state;
    try_load("4,d\n", &result);
    assert_string_equal(result.status, "Fail");
    if (strstr(result.message, "succ replica num 2 < load required replica num 3") == NULL)
        fail_msg("unexpected error: %s", result.message);
    assert_int_equal(test_row_count(port, "d", "w", "_scan"), 3);
}

static void test_loads_resume_after_restart(void **state)
{
    struct test_load result;
    uint64_t until = test_now_ms() + TEST_WAIT_MS;

    (void)state;
    test_cluster_start_again(&cluster);
    do {
        try_load("5,e\n", &result);
        if (test_now_ms() > until)
            fail_msg("no load succeeds: %s", result.message);
        test_sleep_ms(20);
    } while (strcmp(result.status, "Success") != 0);
    test_replicas_heal(&cluster);
    assert_int_equal(test_row_count(port, "d", "w", "_scan"), 4);
}

/* A rejoined replica does not count toward the quorum until it is verified. */
static void test_loads_resume_after_rejoin(void **state)
{
    struct test_load result;

    (void)state;
    test_cluster_kill(&cluster, "participant-2");
    test_replicas_wipe(&cluster, "participant-2");
    test_cluster_restart(&cluster, "participant-2 --rejoin");
    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    do {
        try_load("6,f\n", &result);
        if (strcmp(result.status, "Success") != 0 &&
            strstr(result.message, "load required replica num 3") == NULL)
            fail_msg("unexpected error: %s", result.message);
        if (test_now_ms() > until)
            fail_msg("no load succeeds: %s", result.message);
        test_sleep_ms(20);
    } while (strcmp(result.status, "Success") != 0);
    test_replicas_heal(&cluster);
    assert_int_equal(test_row_count(port, "d", "w", "_scan"), 5);
    test_replicas_clean(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_majority_publishes),
        cmocka_unit_test(test_load_fails_with_replica_down),
        cmocka_unit_test(test_loads_resume_after_restart),
        cmocka_unit_test(test_loads_resume_after_rejoin),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
