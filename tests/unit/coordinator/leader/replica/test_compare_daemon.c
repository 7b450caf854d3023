/* SPDX-License-Identifier: Apache-2.0 */
/* Comparing the rows of replicas, with scripted participants. */
#include "coordinator/leader/replica/compare_daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/proto/message.h"
#include "coordinator/machine/state/replica.h"
#include "tests/lib/coordinator_scene.h"

enum { NODES = 3, ROWS = 6, DAY_MS = 86400 * 1000 };

/* Node n returns n rows per block. */
struct fake_node {
    uint64_t first_row; /* its hash; the others hash to 1 */
    int err;            /* returned instead of the second block... */
    unsigned errors;    /* ...this many times */
    uint8_t position;
    rpc_done *done;
    void *data;
};

struct fixture {
    struct network base;
    struct fake_node nodes[NODES + 1];
    struct coordinator_scene scene;
    struct daemon *daemon;
    const struct tablet *tablet;
};

static void read_block(struct network *base, struct network_node to, uint16_t type,
                       struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct fake_node *node = &((struct fixture *)base)->nodes[to.id];
    struct msg_read_tablet message;

    (void)type, (void)timeout_ms;
    assert_null(node->done);
    assert_int_equal(msg_read_tablet_decode(buf_slice(header), &message), 0);
    assert_true(message.digest && message.version == 1 && message.required_version == 1);
    node->position = message.position.len > 0 ? message.position.data[0] : 0;
    node->done = done;
    node->data = data;
    msg_read_tablet_close(&message);
    buf_close(header);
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
        coordinator_scene_reply(MSG_READ_TABLET, node->done, node->data, fails ? node->err : 0,
                                &reply);
        node->done = NULL;
    }
}

static void run_after(struct fixture *f, uint64_t ms)
{
    fake_clock_advance_ms(&f->scene.clock, ms);
    daemon_run(f->daemon);
    /* A comparison never pauses for more than two runs. */
    for (unsigned i = 0, idle = 0; idle < 3; i++) {
        assert_true(i < 100);
        idle = f->daemon->calls == NULL ? idle + 1 : 0;
        respond(f);
        fake_clock_advance_ms(&f->scene.clock, COMPARE_RETRY_MS);
        daemon_run(f->daemon);
        fake_consensus_run(f->scene.fake);
    }
}

static int setup(void **state)
{
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};
    struct fixture *f = *state = calloc(1, sizeof *f);
    struct state_builder b;

    state_builder_init(&b);
    state_builder_participants(&b, 1, NODES);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &table), 0);
    state_builder_load(&b, "d", "t", "first");
    coordinator_scene_open_with(&f->scene, &b);
    f->base.call = read_block;
    f->tablet = coordinator_scene_table(&f->scene, "t")->tablets[0];
    f->scene.context.network = &f->base;
    f->scene.context.options.compare_interval_ms = DAY_MS;
    f->daemon = daemon_open(&compare_daemon, &f->scene.context);
    daemon_run(f->daemon);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    daemon_close(f->daemon);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

static void test_daily_despite_leader_changes(void **state)
{
    struct fixture *f = *state;
    uint64_t seq = coordinator_scene_state(&f->scene)->seq;

    for (unsigned hour = 0; hour < 3 * 24; hour++) {
        daemon_reset(f->daemon);
        daemon_run(f->daemon);
        run_after(f, DAY_MS / 24);
    }
    assert_int_equal(f->scene.context.counters.compared, 3);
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
    assert_int_equal(f->scene.context.counters.compared, 1);
    f->nodes[1] = (struct fake_node){.err = TG_UNREACHABLE, .errors = 1000};
    run_after(f, DAY_MS);
    assert_int_equal(f->scene.context.counters.comparisons_skipped, 1);
    assert_int_equal(f->scene.context.counters.mismatches, 0);
}

static void test_responses_after_reset_are_ignored(void **state)
{
    struct fixture *f = *state;

    fake_clock_advance_ms(&f->scene.clock, DAY_MS);
    daemon_run(f->daemon);
    daemon_run(f->daemon);
    assert_non_null(f->nodes[1].done);
    daemon_reset(f->daemon);
    respond(f);
    run_after(f, 0);
    assert_int_equal(f->scene.context.counters.compared, 0);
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
