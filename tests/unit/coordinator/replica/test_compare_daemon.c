/* SPDX-License-Identifier: Apache-2.0 */
/* Comparing the rows of replicas, with scripted participants. */
#include "coordinator/replica/compare_daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "coordinator/state/replica.h"
#include "tests/lib/coordinator_scene.h"

enum { NODES = 3, ROWS = 6, DAY_MS = 86400 * 1000 };

/* Node n returns n rows per block. */
struct fake_node {
    uint64_t first_row; /* its hash; the others hash to 1 */
    int err;            /* returned instead of the second block... */
    unsigned errors;    /* ...this many times */
    uint8_t position;
    participants_read_done *done;
    void *data;
};

struct fixture {
    struct participant_calls base;
    struct fake_node nodes[NODES + 1];
    struct coordinator_scene scene;
    struct compare_daemon daemon;
    const struct tablet *tablet;
};

static void read_block(struct participant_calls *base, node_id id, const char *address,
                       const struct msg_read_tablet *message, uint64_t timeout_ms,
                       participants_read_done *done, void *data)
{
    struct fake_node *node = &((struct fixture *)base)->nodes[id];

    (void)address;
    (void)timeout_ms;
    assert_null(node->done);
    assert_true(message->digest && message->version == 1 && message->required_version == 1);
    node->position = message->position.len > 0 ? message->position.data[0] : 0;
    node->done = done;
    node->data = data;
}

static void respond(struct fixture *f)
{
    for (unsigned id = 1; id <= NODES; id++) {
        struct fake_node *node = &f->nodes[id];
        uint8_t end = (uint8_t)(node->position + id);
        struct msg_read_tablet_reply reply = {
            .rows = id,
            .digest = node->position == 0 ? node->first_row + id - 1 : id,
            .done = end == ROWS,
            .position = {.data = &end, .len = 1}};
        bool fails = node->position > 0 && node->errors > 0;

        if (node->done == NULL)
            continue;
        node->errors -= fails;
        node->done(node->data, fails ? node->err : 0, fails ? NULL : &reply);
        node->done = NULL;
    }
}

static void run_after(struct fixture *f, uint64_t ms)
{
    fake_clock_advance_ms(&f->scene.clock, ms);
    compare_daemon_run(&f->daemon);
    for (unsigned i = 0; f->daemon.running != NULL; i++) {
        assert_true(i < 100);
        respond(f);
        fake_clock_advance_ms(&f->scene.clock, COMPARE_RETRY_MS);
        compare_daemon_run(&f->daemon);
    }
    fake_consensus_run(f->scene.fake);
}

static int setup(void **state)
{
    static const struct participants_ops ops = {.read = read_block};
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};
    struct fixture *f = *state = calloc(1, sizeof *f);
    struct state_builder b;

    state_builder_init(&b);
    state_builder_participants(&b, 1, NODES);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &table), 0);
    state_builder_load(&b, "d", "t", "first");
    coordinator_scene_open_with(&f->scene, &b);
    f->base.ops = &ops;
    f->tablet = coordinator_scene_table(&f->scene, "t")->tablets[0];
    f->daemon = (struct compare_daemon){.consensus = f->scene.consensus,
                                        .participants = &f->base,
                                        .clock = &f->scene.clock.clock,
                                        .interval_ms = DAY_MS};
    compare_daemon_run(&f->daemon);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    compare_daemon_reset(&f->daemon);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

static void test_daily_despite_leader_changes(void **state)
{
    struct fixture *f = *state;
    uint64_t seq = coordinator_scene_state(&f->scene)->seq;

    for (unsigned hour = 0; hour < 3 * 24; hour++) {
        compare_daemon_reset(&f->daemon);
        compare_daemon_run(&f->daemon);
        run_after(f, DAY_MS / 24);
    }
    assert_int_equal(f->daemon.compared, 3);
    assert_int_equal(coordinator_scene_state(&f->scene)->seq, seq);
}

static void test_minority_is_repaired(void **state)
{
    struct fixture *f = *state;
    int slot = tablet_slot(f->tablet, 1);

    f->nodes[1].first_row = 7;
    run_after(f, DAY_MS);
    assert_int_equal(tablet_lagging(f->tablet), 1 << slot);
    assert_true(f->tablet->replicas[slot].diverged);
    assert_false(f->tablet->disputed);
    /* One against one is no majority. */
    f->nodes[2].first_row = 8;
    run_after(f, DAY_MS);
    assert_int_equal(tablet_lagging(f->tablet), 1 << slot);
    assert_true(f->tablet->disputed);
}

static void test_dispute_stops_clean(void **state)
{
    struct fixture *f = *state;

    f->nodes[1].first_row = 7;
    f->nodes[2].first_row = 8;
    run_after(f, DAY_MS);
    assert_int_equal(tablet_lagging(f->tablet), 0);
    assert_int_equal(table_horizon_limit(coordinator_scene_state(&f->scene), f->tablet->table), 0);
    f->nodes[1].first_row = f->nodes[2].first_row = 0;
    run_after(f, COMPARE_SCAN_MS);
    assert_int_equal(table_horizon_limit(coordinator_scene_state(&f->scene), f->tablet->table), 1);
}

static void test_errors_are_not_mismatches(void **state)
{
    struct fixture *f = *state;

    f->nodes[1] = (struct fake_node){.err = TG_BEHIND, .errors = 3};
    f->nodes[2] = (struct fake_node){.err = TG_EXPIRED, .errors = 1};
    run_after(f, DAY_MS);
    assert_int_equal(f->daemon.compared, 1);
    f->nodes[1] = (struct fake_node){.err = TG_UNREACHABLE, .errors = 1000};
    run_after(f, DAY_MS);
    assert_int_equal(f->daemon.skipped, 1);
    assert_int_equal(f->daemon.mismatches, 0);
}

static void test_responses_after_reset_are_ignored(void **state)
{
    struct fixture *f = *state;

    fake_clock_advance_ms(&f->scene.clock, DAY_MS);
    compare_daemon_run(&f->daemon);
    compare_daemon_run(&f->daemon);
    assert_non_null(f->nodes[1].done);
    compare_daemon_reset(&f->daemon);
    respond(f);
    run_after(f, 0);
    assert_int_equal(f->daemon.compared, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_daily_despite_leader_changes),
        TEST(test_minority_is_repaired),
        TEST(test_dispute_stops_clean),
        TEST(test_errors_are_not_mismatches),
        TEST(test_responses_after_reset_are_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
