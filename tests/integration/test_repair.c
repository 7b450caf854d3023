/* SPDX-License-Identifier: Apache-2.0 */
/* Lagging and corrupt replicas are repaired automatically (rules 3 and 4 in
 * docs/internals/transactions.md). */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/test_replicas.h"

enum { BIG_ROWS = 60000 };

static struct test_cluster cluster;
static uint16_t port;

static int setup(void **state)
{
    (void)state;
    test_replicas_start(&cluster, "");
    port = cluster.coordinators[0].http;
    return 0;
}

/* Restarts any node that a failed test left stopped. */
static int start_stopped_nodes(void **state)
{
    (void)state;
    test_cluster_start_again(&cluster);
    return 0;
}

/* After all tests, every stored rowset must belong to a version. */
static void test_no_leaked_rowsets(void **state)
{
    (void)state;
    test_replicas_heal(&cluster);
    test_replicas_clean(&cluster);
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

/* ---- missed loads ---- */

static void test_catch_up_without_new_load(void **state)
{
    struct test_load pending;

    (void)state;
    test_replicas_table(&cluster, "one_down", "DUPLICATE", 4, 0);
    for (int i = 0; i < 20; i++)
        test_replicas_row(&cluster, "one_down", i);
    test_replicas_load(&cluster, "one_down", "label: one_down-2pc\r\ntwo_phase_commit: true\r\n",
                       "900,p\n901,p\n902,p\n903,p\n", &pending);
    test_cluster_kill(&cluster, "participant-3");
    for (int i = 20; i < 40; i++)
        test_replicas_row(&cluster, "one_down", i);
    test_commit(port, "d", pending.txn);
    test_sql(port, "d", "TRUNCATE TABLE one_down");
    for (int i = 40; i < 60; i++)
        test_replicas_row(&cluster, "one_down", i);
    test_replicas_wait(&cluster, true);
    test_cluster_restart(&cluster, "participant-3");
    test_replicas_heal(&cluster);
    assert_int_equal(test_row_count(port, "d", "one_down", "_scan"), 20);
}

static void test_loads_survive_rolling_kills(void **state)
{
    (void)state;
    test_replicas_table(&cluster, "turn", "UNIQUE", 3, 0);
    for (int round = 0; round < 3; round++) {
        char node[32];

        snprintf(node, sizeof node, "participant-%d", round + 1);
        test_cluster_kill(&cluster, node);
        for (int i = 0; i < 15; i++)
            test_replicas_row(&cluster, "turn", round * 10 + i);
        test_cluster_restart(&cluster, node);
        test_replicas_heal(&cluster);
    }
    assert_int_equal(test_row_count(port, "d", "turn", "_scan"), 35);
}

/* ---- large rowsets, and the only copy ---- */

static void test_cloned_replica_readable_alone(void **state)
{
    (void)state;
    test_replicas_table(&cluster, "big", "DUPLICATE", 2, 0);
    test_cluster_kill(&cluster, "participant-2");
    test_replicas_load_big(&cluster, "big", BIG_ROWS);
    test_replicas_load_big(&cluster, "big", BIG_ROWS);
    test_cluster_restart(&cluster, "participant-2");
    test_replicas_heal(&cluster);
    test_cluster_kill(&cluster, "participant-1");
    test_cluster_kill(&cluster, "participant-3");
    assert_int_equal(test_row_count(cluster.participants[1].http, "d", "big", "_scan"),
                     2 * BIG_ROWS);
    test_cluster_start_again(&cluster);
    test_replicas_heal(&cluster);
}

/* ---- concurrent loads ---- */

struct loader {
    pthread_t thread;
    int number;
    atomic_bool *stop;
    atomic_int loaded;
    int failed;
};

static void *loader_main(void *data)
{
    struct loader *loader = data;

    while (!atomic_load(loader->stop)) {
        char body[64];
        struct test_response response;
        struct test_load result = {0};
        int n = snprintf(body, sizeof body, "%d\tx\n", loader->number * 1000000 + loader->loaded);
        struct test_call call = {.port = cluster.participants[2 * (loader->number % 2)].http,
                                 .method = "PUT",
                                 .target = "/api/d/steady/_stream_load",
                                 .body = body,
                                 .len = (size_t)n,
                                 .expect = true,
                                 .follow = true};

        if (test_http_try(&call, &response) != TEST_HTTP_OK ||
            !test_load_parse(&response, &result) || strcmp(result.status, "Success") != 0)
            loader->failed++;
        else
            loader->loaded++;
        test_response_close(&response);
    }
    return NULL;
}

static void wait_more_loads(struct loader *loader, int count)
{
    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    int target = loader->loaded + count;

    while (loader->loaded < target) {
        if (test_now_ms() > until)
            fail_msg("timed out waiting for %d loads", count);
        test_sleep_ms(20);
    }
}

/* A replica becomes healthy even though new versions keep arriving. */
static void test_repair_under_load(void **state)
{
    static struct loader loaders[3]; /* must outlive a failed test */
    static atomic_bool stop;
    size_t loaded = 0;

    (void)state;
    test_replicas_table(&cluster, "steady", "DUPLICATE", 2, 0);
    for (int i = 0; i < 3; i++) {
        loaders[i] = (struct loader){.number = i, .stop = &stop};
        assert_int_equal(pthread_create(&loaders[i].thread, NULL, loader_main, &loaders[i]), 0);
    }
    wait_more_loads(&loaders[0], 10);
    test_cluster_kill(&cluster, "participant-2");
    test_replicas_wait(&cluster, true);
    wait_more_loads(&loaders[0], 50);
    test_cluster_restart(&cluster, "participant-2");
    test_replicas_wait(&cluster, false);
    atomic_store(&stop, true);
    for (int i = 0; i < 3; i++) {
        pthread_join(loaders[i].thread, NULL);
        loaded += (size_t)loaders[i].loaded;
    }
    test_replicas_heal(&cluster);
    /* A load interrupted by the kill may or may not have committed. */
    size_t rows = test_row_count(port, "d", "steady", "_scan");
    assert_true(rows >= loaded);
    assert_true(rows <=
                loaded + (size_t)(loaders[0].failed + loaders[1].failed + loaders[2].failed));
}

/* ---- corrupt blocks ---- */

static void test_corrupt_blocks_replaced(void **state)
{
    (void)state;
    test_replicas_table(&cluster, "bad", "DUPLICATE", 1, 0);
    test_replicas_load_big(&cluster, "bad", BIG_ROWS);
    test_replicas_agree(&cluster);
    test_cluster_stop(&cluster, "participant-2");
    assert_true(test_replicas_corrupt(&cluster, "participant-2") > 0);
    test_cluster_restart(&cluster, "participant-2");
    assert_int_equal(test_row_count(cluster.participants[1].http, "d", "bad", "_scan"), BIG_ROWS);
    test_cluster_wait_log(&cluster, "participant-2", "replacing_corrupt_rowset");
    test_replicas_heal(&cluster);
    test_cluster_kill(&cluster, "participant-1");
    test_cluster_kill(&cluster, "participant-3");
    assert_int_equal(test_row_count(cluster.participants[1].http, "d", "bad", "_scan"), BIG_ROWS);
    test_cluster_start_again(&cluster);
    test_replicas_heal(&cluster);
}

/* ---- leader failover ---- */

static void test_repair_survives_failover(void **state)
{
    (void)state;
    test_replicas_table(&cluster, "lead", "DUPLICATE", 4, 0);
    test_cluster_kill(&cluster, "participant-1");
    for (int i = 0; i < 30; i++)
        test_replicas_row(&cluster, "lead", i);
    test_cluster_restart(&cluster, "participant-1");
    test_cluster_kill(&cluster, "leader");
    test_cluster_leader(&cluster);
    test_replicas_heal(&cluster);
    test_cluster_start_again(&cluster);
    assert_int_equal(test_row_count(test_cluster_coordinator(&cluster), "d", "lead", "_scan"), 30);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_catch_up_without_new_load, start_stopped_nodes),
        cmocka_unit_test_setup(test_loads_survive_rolling_kills, start_stopped_nodes),
        cmocka_unit_test_setup(test_cloned_replica_readable_alone, start_stopped_nodes),
        cmocka_unit_test_setup(test_repair_under_load, start_stopped_nodes),
        cmocka_unit_test_setup(test_corrupt_blocks_replaced, start_stopped_nodes),
        cmocka_unit_test_setup(test_repair_survives_failover, start_stopped_nodes),
        cmocka_unit_test(test_no_leaked_rowsets),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
