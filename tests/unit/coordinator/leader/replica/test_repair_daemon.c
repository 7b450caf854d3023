/* SPDX-License-Identifier: Apache-2.0 */
/* The repair daemon, with scripted participants. */
#include "coordinator/leader/replica/repair_daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "coordinator/leader/replica/lost_plan.h"
#include "coordinator/leader/replica/repair_plan.h"
#include "coordinator/machine/state/replica.h"
#include "tests/lib/coordinator_scene.h"

enum { CALLS_MAX = 64, LEASE_MS = 2000, BUCKETS = 600 };

struct call {
    struct msg_clone message;
    rpc_done *done;
    void *data;
};

struct fake_participants {
    struct network base;
    unsigned count;
    struct call calls[CALLS_MAX];
};

struct fixture {
    struct coordinator_scene scene;
    struct fake_participants participants;
    struct health health;
    struct daemon *daemon;
};

static void clone_tablet(struct network *base, struct network_node to, uint16_t type,
                         struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct fake_participants *fake = (struct fake_participants *)base;
    struct msg_clone message;

    TG_CHECK(type == MSG_CLONE && msg_clone_decode(buf_slice(header), &message) == 0);
    TG_CHECK(fake->count < CALLS_MAX && to.address[0] != '\0' && timeout_ms > 0);
    TG_CHECK(message.node == to.id && message.address[0] != '\0' && message.source != to.id);
    fake->calls[fake->count++] = (struct call){message, done, data};
    buf_close(header);
}

static struct call take(struct fixture *f)
{
    assert_true(f->participants.count > 0);
    struct call call = f->participants.calls[0];
    f->participants.count--;
    memmove(&f->participants.calls[0], &f->participants.calls[1],
            f->participants.count * sizeof call);
    return call;
}

static void respond(struct fixture *f, int err, enum clone_state state, version_t bound)
{
    struct call call = take(f);
    struct msg_clone_reply reply = {.state = state,
                                    .bound = bound,
                                    .verified = call.message.verify_to,
                                    .corruption_seq = 2,
                                    .err = state == CLONE_FAILED ? TG_IO : 0};
    const struct tablet *tablet =
        catalog_tablet(&consensus_state(f->scene.consensus)->catalog, call.message.tablet);

    if (tablet != NULL) /* the replica matches the Raft log */
        reply.chain = tablet->chain;
    coordinator_scene_reply(MSG_CLONE, call.done, call.data, err, &reply);
}

/* Advances time, runs the daemon and applies its proposals. */
static void tick(struct fixture *f, uint64_t ms)
{
    fake_clock_advance_ms(&f->scene.clock, ms);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
}

/* Sends heartbeats to keep the nodes alive. */
static void heartbeat(struct fixture *f, node_id first, node_id last)
{
    for (node_id node = first; node <= last; node++) {
        struct msg_heartbeat message = {.node = node, .epoch = 1};

        assert_int_equal(health_record_heartbeat(&f->health, &message,
                                                 clock_monotonic_ms(&f->scene.clock.clock)),
                         0);
    }
}

static void open_daemon(struct fixture *f)
{
    f->participants.base.call = clone_tablet;
    health_init(&f->health, LEASE_MS, clock_monotonic_ms(&f->scene.clock.clock));
    f->scene.context.network = &f->participants.base;
    f->scene.context.health = &f->health;
    f->daemon = daemon_open(&repair_daemon, &f->scene.context);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    coordinator_scene_open(&f->scene);
    open_daemon(f);
    coordinator_scene_load(&f->scene, 1, "one", LOAD_FINISH_COMMIT);
    coordinator_scene_load(&f->scene, 2, "two", LOAD_FINISH_COMMIT);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    daemon_close(f->daemon);
    while (f->participants.count > 0) /* late responses are ignored */
        respond(f, TG_CANCELED, CLONE_RUNNING, 0);
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

static struct tablet *tablet_of(struct fixture *f, unsigned bucket)
{
    return coordinator_scene_table(&f->scene, "t")->tablets[bucket];
}

static const struct replica *replica_of(struct fixture *f, unsigned bucket, node_id node)
{
    const struct tablet *tablet = tablet_of(f, bucket);
    return &tablet->replicas[tablet_slot(tablet, node)];
}

static void lacks(struct fixture *f, unsigned bucket, node_id node, version_t version)
{
    struct command command = {.type = COMMAND_REPLICA_LACKS,
                              .replica = {tablet_of(f, bucket)->id, node, version}};

    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
}

static void test_repair_sequence(void **state)
{
    struct fixture *f = *state;

    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 0); /* nothing to repair */
    lacks(f, 0, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 1);
    const struct msg_clone *order = &f->participants.calls[0].message;
    assert_int_equal(order->node, 2);
    assert_int_equal(order->tablet, tablet_of(f, 0)->id);
    assert_int_equal(order->check_from, 2);
    uint64_t round = order->round;
    assert_int_equal(repair_daemon_active(f->daemon), 1);
    /* Still running: polled again later with the same round number. */
    respond(f, 0, CLONE_RUNNING, 0);
    tick(f, 1);
    assert_int_equal(f->participants.count, 0);
    tick(f, REPAIR_POLL_MS_MIN);
    assert_int_equal(f->participants.calls[0].message.round, round);
    respond(f, 0, CLONE_DONE, 2);
    tick(f, 1);
    assert_true(replica_of(f, 0, 2)->catching_up);
    tick(f, 1);
    assert_false(replica_of(f, 0, 2)->lagging);
    assert_int_equal(repair_daemon_active(f->daemon), 0);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 0);
}

/* Another round fetches the versions committed between the clone and CATCH. */
static void test_gap_needs_another_round(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 1);
    tick(f, REPAIR_PLAN_MS);
    respond(f, 0, CLONE_DONE, 1);
    tick(f, 1); /* CATCH; version 2 is still missing */
    assert_true(replica_of(f, 0, 2)->catching_up);
    assert_int_equal(replica_of(f, 0, 2)->last_missing, 2);
    tick(f, 1);
    assert_int_equal(f->participants.count, 1);
    assert_int_equal(f->participants.calls[0].message.check_from, 0); /* already verified */
    respond(f, 0, CLONE_DONE, 2);
    tick(f, 1);
    assert_false(replica_of(f, 0, 2)->lagging);
}

static void test_failure_retried_with_other_source(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    node_id first = f->participants.calls[0].message.source;
    respond(f, 0, CLONE_FAILED, 0);
    assert_int_equal(repair_daemon_active(f->daemon), 0);
    tick(f, REPAIR_RETRY_MS_MIN / 2);
    assert_int_equal(f->participants.count, 0);
    tick(f, REPAIR_RETRY_MS_MIN);
    assert_int_equal(f->participants.count, 1);
    assert_int_not_equal(f->participants.calls[0].message.source, first);
    /* No response: resend the same round, since the request may have arrived. */
    uint64_t round = f->participants.calls[0].message.round;
    respond(f, TG_TIMEOUT, 0, 0);
    tick(f, REPAIR_RETRY_MS_MAX);
    heartbeat(f, 1, 3);
    tick(f, REPAIR_RETRY_MS_MAX);
    assert_true(f->participants.count <= 1);
    heartbeat(f, 1, 3);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 1);
    assert_true(f->participants.calls[0].message.round >= round);
}

static void test_dead_node_skipped(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 2);
    fake_clock_advance_ms(&f->scene.clock, LEASE_MS + 1);
    heartbeat(f, 1, 1);
    tick(f, 1);
    assert_int_equal(f->participants.count, 0);
    heartbeat(f, 1, 2);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 1);
    assert_int_equal(f->participants.calls[0].message.source, 1);
    /* The node dies during a round, which must free its clone slot. */
    respond(f, 0, CLONE_RUNNING, 0);
    fake_clock_advance_ms(&f->scene.clock, LEASE_MS + 1);
    heartbeat(f, 1, 1);
    tick(f, 1);
    assert_int_equal(f->participants.count, 0);
    assert_int_equal(repair_daemon_active(f->daemon), 0);
}

/* Each replica lacks a different version, so they clone from each other as untrusted sources. */
static void test_no_healthy_replica(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 1, 1);
    lacks(f, 0, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 2);
    for (unsigned i = 0; i < f->participants.count; i++) {
        assert_true(f->participants.calls[i].message.trusted);
        assert_int_equal(f->participants.calls[i].message.source, 3);
    }
    while (f->participants.count > 0)
        respond(f, 0, CLONE_FAILED, 0);
    lacks(f, 0, 3, 2);
    tick(f, REPAIR_RETRY_MS_MIN + 1);
    assert_int_equal(f->participants.count, 3);
    for (unsigned i = 0; i < 3; i++)
        assert_false(f->participants.calls[i].message.trusted);
    while (f->participants.count > 0)
        respond(f, 0, CLONE_DONE, 1);
    tick(f, 1); /* CATCH */
    tick(f, 1); /* another round */
    assert_int_equal(f->participants.count, 3);
    /* A source with nothing newer is retried only after a backoff. */
    while (f->participants.count > 0)
        respond(f, 0, CLONE_DONE, 1);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 0);
    tick(f, REPAIR_RETRY_MS_MIN);
    assert_int_equal(f->participants.count, 3);
}

static void test_reported_corruption_repaired(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat message = {.node = 3, .epoch = 1, .corrupt_count = 3};

    message.corrupt = calloc(3, sizeof *message.corrupt);
    message.corrupt[0] = (struct corrupt_version){tablet_of(f, 1)->id, 1, 0};
    message.corrupt[1] = (struct corrupt_version){4711, 1, 0};                 /* unknown tablet */
    message.corrupt[2] = (struct corrupt_version){tablet_of(f, 0)->id, 77, 0}; /* unknown version */
    assert_int_equal(
        health_record_heartbeat(&f->health, &message, clock_monotonic_ms(&f->scene.clock.clock)),
        0);
    tick(f, REPAIR_PLAN_MS);
    assert_true(replica_of(f, 1, 3)->lagging);
    assert_false(replica_of(f, 0, 3)->lagging);
    assert_int_equal(replica_of(f, 1, 3)->first_missing, 1);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 1);
    assert_int_equal(f->participants.calls[0].message.node, 3);
    assert_int_equal(f->participants.calls[0].message.check_from, 1);
}

static void report_corrupt(struct fixture *f, uint64_t seq)
{
    struct msg_heartbeat message = {
        .node = 3,
        .epoch = participants_find(&coordinator_scene_state(&f->scene)->participants, 3)->epoch,
        .corrupt_count = 1,
        .corrupt = malloc(sizeof *message.corrupt)};

    *message.corrupt = (struct corrupt_version){tablet_of(f, 0)->id, 1, seq};
    assert_int_equal(health_record_heartbeat(&f->health, &message, daemon_now_ms(f->daemon)), 0);
    tick(f, REPAIR_PLAN_MS);
}

static void test_report_from_before_the_repair_ignored(void **state)
{
    struct fixture *f = *state;

    tick(f, 1);
    report_corrupt(f, 1); /* the previous leader may have repaired it */
    assert_false(replica_of(f, 0, 3)->lagging);
    report_corrupt(f, 1);
    tick(f, 1);
    respond(f, 0, CLONE_DONE, 2);
    tick(f, 1);
    tick(f, 1);
    report_corrupt(f, 1);
    assert_false(replica_of(f, 0, 3)->lagging);
    report_corrupt(f, 2);
    assert_true(replica_of(f, 0, 3)->lagging);
}

static void test_unreachable_source_avoided_for_other_tablets(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    struct call call = take(f);
    coordinator_scene_reply(MSG_CLONE, call.done, call.data, 0,
                            &(struct msg_clone_reply){.state = CLONE_FAILED, .err = TG_TIMEOUT});
    tick(f, REPAIR_RETRY_MS_MIN);
    lacks(f, 1, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 2);
    for (unsigned i = 0; i < 2; i++)
        assert_int_not_equal(f->participants.calls[i].message.source, call.message.source);
}

/* Makes participant 2 slow, and checks that its replica follows three loads without a command. */
static void follow_on_slow_node(struct fixture *f)
{
    f->health.speeds[f->health.speed_count++] =
        (struct health_speed){.node = 2, .verdict.cause = SLOW_NONE + 1};
    lacks(f, 0, 2, 2);
    for (char label[] = "a"; label[0] < 'd'; label[0]++) {
        unsigned rounds = 0;

        coordinator_scene_load(&f->scene, (uint64_t)label[0], label, LOAD_FINISH_COMMIT);
        for (unsigned ms = 0; ms < 2 * REPAIR_SLOW_PERIOD_MS; ms += REPAIR_PLAN_MS) {
            heartbeat(f, 1, 3);
            tick(f, REPAIR_PLAN_MS);
            for (; f->participants.count > 0; rounds++)
                respond(f, 0, CLONE_DONE, tablet_last_touched(tablet_of(f, 0)));
            assert_true(replica_of(f, 0, 2)->lagging && !replica_of(f, 0, 2)->catching_up);
        }
        assert_int_equal(rounds, 1);
    }
}

static void assert_heals_without_round(struct fixture *f)
{
    tick(f, REPAIR_PLAN_MS);
    tick(f, 1);
    assert_false(replica_of(f, 0, 2)->lagging);
}

static void test_slow_replica_heals_for_a_quorum(void **state)
{
    struct fixture *f = *state;

    follow_on_slow_node(f);
    health_record_error(&f->health, 3, TG_UNREACHABLE);
    assert_heals_without_round(f);
}

static void test_slow_replica_heals_when_loads_end(void **state)
{
    struct fixture *f = *state;

    follow_on_slow_node(f);
    fake_clock_advance_ms(&f->scene.clock, REPAIR_QUIET_MS);
    heartbeat(f, 1, 3);
    assert_heals_without_round(f);
}

/* Holds the responses to batches. Each round gains one version. */
struct slow_node {
    struct network base;
    tablet_id tablets[BUCKETS];
    unsigned rounds[BUCKETS];
    unsigned count;
    struct {
        struct msg_clone_batch_reply reply;
        rpc_done *done;
        void *data;
    } calls[CALLS_MAX];
};

static void clone_batch(struct network *base, struct network_node to, uint16_t type,
                        struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct slow_node *node = (struct slow_node *)base;
    struct msg_clone_batch batch;

    TG_CHECK(type == MSG_CLONE_BATCH && msg_clone_batch_decode(buf_slice(header), &batch) == 0);
    TG_CHECK(node->count < CALLS_MAX && to.id == 2 && timeout_ms > 0);
    struct msg_clone_reply *replies = tg_must_calloc(batch.count, sizeof *replies);
    for (uint32_t i = 0; i < batch.count; i++) {
        unsigned bucket = 0;

        while (node->tablets[bucket] != batch.clones[i].tablet)
            bucket++;
        replies[i] = (struct msg_clone_reply){.state = CLONE_DONE, .bound = ++node->rounds[bucket]};
    }
    node->calls[node->count].reply =
        (struct msg_clone_batch_reply){.count = batch.count, .replies = replies};
    node->calls[node->count].done = done;
    node->calls[node->count++].data = data;
    msg_clone_batch_close(&batch);
    buf_close(header);
}

/* There are more tablets than slots, and every round ends when the next is already due. */
static void test_tablets_of_slow_node_take_turns(void **state)
{
    enum { PERIODS = 9, TURNS = PERIODS / (BUCKETS / REPAIR_CLONES_PER_NODE + 1) };
    enum { PER_TABLE = 60 }; /* a load of the builder writes at most 64 tablets */
    struct fixture f = {0};
    struct slow_node node = {.base.call = clone_batch};
    struct state_builder b;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    for (unsigned first = 0; first < BUCKETS; first += PER_TABLE) {
        const char name[] = {(char)('a' + first / PER_TABLE), 0};
        struct state_builder_table table = {
            .db = "d", .table = name, .buckets = PER_TABLE, .replication = 3};

        assert_int_equal(state_builder_table(&b, &table), 0);
        for (char label[] = {name[0], 'a', 0}; label[1] <= 'a' + PERIODS; label[1]++)
            state_builder_load(&b, "d", name, label);
        for (unsigned i = 0; i < PER_TABLE; i++) {
            struct tablet *tablet = state_builder_find(&b, "d", name)->tablets[i];

            node.tablets[first + i] = tablet->id;
            replica_mark_lagging(&b.state.catalog, tablet,
                                 &tablet->replicas[tablet_slot(tablet, 2)], 1);
        }
    }
    coordinator_scene_open_with(&f.scene, &b);
    open_daemon(&f);
    f.scene.context.network = &node.base;
    f.health.speeds[f.health.speed_count++] =
        (struct health_speed){.node = 2, .verdict.cause = SLOW_NONE + 1};
    for (unsigned period = 0; period < PERIODS; period++) {
        heartbeat(&f, 1, 3);
        for (unsigned ms = 0; ms < REPAIR_SLOW_PERIOD_MS; ms += REPAIR_PLAN_MS)
            tick(&f, REPAIR_PLAN_MS);
        for (unsigned i = 0; i < node.count; i++) {
            coordinator_scene_reply(MSG_CLONE_BATCH, node.calls[i].done, node.calls[i].data, 0,
                                    &node.calls[i].reply);
            free(node.calls[i].reply.replies);
        }
        node.count = 0;
    }
    for (unsigned i = 0; i < BUCKETS; i++)
        assert_in_range(node.rounds[i], TURNS, TURNS + 1);
    daemon_close(f.daemon);
    health_close(&f.health);
    coordinator_scene_close(&f.scene);
}

static void test_time_left_follows_the_pace(void **state)
{
    struct fixture *f = *state;

    for (unsigned bucket = 0; bucket < 2; bucket++) {
        lacks(f, bucket, 2, 2);
        tick(f, REPAIR_PLAN_MS);
    }
    assert_int_equal(repair_daemon_seconds_left(f->daemon), 0);
    tick(f, 1500);
    respond(f, 0, CLONE_DONE, 2);
    tick(f, 1);
    tick(f, 1);
    assert_int_equal(repair_daemon_seconds_left(f->daemon), 2);
}

/* A follower does nothing, and a new leader picks up the work. */
static void test_new_leader_restarts_repair(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    uint64_t round = f->participants.calls[0].message.round;
    fake_consensus_set_leader(f->scene.fake, false);
    daemon_reset(f->daemon);
    respond(f, 0, CLONE_DONE, 2); /* the response is ignored */
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 0);
    fake_consensus_set_leader(f->scene.fake, true);
    daemon_reset(f->daemon);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(f->participants.count, 1);
    assert_true(f->participants.calls[0].message.round > round);
}

/* ---- limits ---- */

static void test_concurrent_clones_limited(void **state)
{
    (void)state;
    struct state_builder b;
    struct state_builder_table table = {
        .db = "d", .table = "t", .buckets = BUCKETS, .replication = 3};
    struct health health;
    struct repair_step steps[REPAIR_STEPS_MAX];
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    assert_int_equal(state_builder_table(&b, &table), 0);
    state_builder_load(&b, "d", "t", "a");
    health_init(&health, LEASE_MS, 0);
    const struct table *t = state_builder_find(&b, "d", "t");
    for (unsigned i = 0; i < BUCKETS; i++)
        for (node_id node = i < BUCKETS - 10 ? 3 : 2; node <= 3; node++) {
            struct tablet *tablet = t->tablets[i];
            replica_mark_lagging(&b.state.catalog, tablet,
                                 &tablet->replicas[tablet_slot(tablet, node)], 1);
        }
    static struct repairs repairs;
    uint32_t count = repair_plan(&b.state, &health, &repairs, 1, steps);
    unsigned into[4] = {0};
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(steps[i].action, REPAIR_START);
        assert_int_equal(steps[i].urgent, i < 20); /* the last ten tablets have no quorum */
        into[steps[i].node]++;
    }
    assert_int_equal(into[2], 10);
    assert_int_equal(into[3], REPAIR_CLONES_PER_NODE);
    health_close(&health);
    state_builder_close(&b);
}

/* A new replica of an empty table must become healthy, or decommissioning would never finish. */
static void test_empty_table_replica_heals(void **state)
{
    struct fixture f = {0};
    struct state_builder b;
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 4);
    state_builder_db(&b, "d");
    assert_int_equal(state_builder_table(&b, &table), 0);
    coordinator_scene_open_with(&f.scene, &b);
    open_daemon(&f);
    const struct tablet *tablet = tablet_of(&f, 0);
    node_id node = 1;
    while (tablet_slot(tablet, node) >= 0)
        node++;
    struct command command = {.type = COMMAND_REPLICA_ADD,
                              .move = {tablet->id, node, tablet->table->placement_epoch}};
    assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
    tick(&f, REPAIR_PLAN_MS);
    assert_int_equal(f.participants.count, 1);
    respond(&f, 0, CLONE_DONE, 0);
    tick(&f, 1);
    tick(&f, 1);
    assert_int_equal(f.participants.count, 0);
    assert_false(replica_of(&f, 0, node)->lagging);
    assert_int_equal(tablet_joining(tablet_of(&f, 0)), 0);
    daemon_close(f.daemon);
    health_close(&f.health);
    coordinator_scene_close(&f.scene);
}

/* The replica was removed and added again during a round, so that round's data is gone. */
static void test_readded_replica_restarts_round(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 2);
    tick(f, REPAIR_PLAN_MS);
    tablet_of(f, 0)->generation++; /* as COMMAND_REPLICA_ADD does */
    respond(f, 0, CLONE_DONE, 2);
    tick(f, 1);
    assert_false(replica_of(f, 0, 2)->catching_up);
    assert_int_equal(f->participants.count, 1); /* another round */
}

static int last_readable(struct fixture *f, bool force, version_t *kept)
{
    struct command_lost command;
    int err = lost_plan(coordinator_scene_state(&f->scene), f->daemon, NULL, tablet_of(f, 0), force,
                        &command, NULL);

    *kept = command.kept;
    return err;
}

/* The last readable version is known once every replica has reported. */
static void test_last_readable_version(void **state)
{
    struct fixture *f = *state;
    version_t reach;

    for (node_id node = 1; node <= 3; node++)
        lacks(f, 0, node, 1);
    const struct tablet *tablet = tablet_of(f, 0);
    assert_int_equal(last_readable(f, false, &reach), TG_REFUSED);
    tick(f, REPAIR_PLAN_MS);
    assert_int_equal(last_readable(f, false, &reach), TG_REFUSED);
    while (f->participants.count > 0)
        respond(f, 0, CLONE_DONE, 1);
    assert_int_equal(last_readable(f, false, &reach), 0);
    assert_int_equal(reach, 1);
    /* A node that is down may have more versions, unless the operator forces it. */
    fake_clock_advance_ms(&f->scene.clock, LEASE_MS + 1);
    heartbeat(f, 1, 2);
    assert_int_equal(last_readable(f, false, &reach), TG_REFUSED);
    assert_int_equal(last_readable(f, true, &reach), 0);
    assert_int_equal(reach, 1);
    /* An empty slot left by a move is ignored. */
    tablet_of(f, 0)->replicas[tablet_slot(tablet, 3)].node = 0;
    assert_int_equal(last_readable(f, false, &reach), 0);
    assert_int_equal(reach, 1);
}

/* ---- failing targets ---- */

static const char *target_error(struct fixture *f, node_id node)
{
    return health_target_error(&f->health, node, clock_monotonic_ms(&f->scene.clock.clock));
}

/* Fails the next clone request, either in transport (rpc_err) or on the participant. */
static void fail_next(struct fixture *f, int rpc_err, int err, version_t bound)
{
    struct msg_clone_reply reply = {
        .state = CLONE_FAILED, .err = err, .bound = bound, .reason = "injected"};

    fake_clock_advance_ms(&f->scene.clock, REPAIR_RETRY_MS_MAX);
    heartbeat(f, 1, 4);
    tick(f, 1);
    struct call call = take(f);
    coordinator_scene_reply(MSG_CLONE, call.done, call.data, rpc_err, &reply);
    tick(f, 1);
}

static void check_move_abandoned(int rpc_err, int err, unsigned attempts)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct state_builder b;
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};

    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    assert_int_equal(state_builder_table(&b, &table), 0);
    state_builder_participants(&b, 4, 4);
    coordinator_scene_open_with(&f->scene, &b);
    open_daemon(f);
    const struct tablet *tablet = tablet_of(f, 0);
    struct command add = {.type = COMMAND_REPLICA_ADD,
                          .move = {.tablet = tablet->id,
                                   .node = 4,
                                   .placement_epoch = tablet->table->placement_epoch}};
    assert_int_equal(fake_consensus_do(f->scene.fake, &add).err, 0);
    for (unsigned i = 0; i < attempts; i++) {
        assert_true(tablet_slot(tablet, 4) >= 0);
        assert_null(target_error(f, 4));
        fail_next(f, rpc_err, err, 0);
    }
    assert_true(tablet_slot(tablet, 4) < 0);
    assert_non_null(target_error(f, 4));
    teardown(&(void *){f});
}

static void test_failing_move_abandoned(void **state)
{
    (void)state;
    check_move_abandoned(0, TG_NOSPACE, 2);
    check_move_abandoned(0, TG_IO, REPAIR_ERRORS_MAX);
    check_move_abandoned(TG_UNREACHABLE, 0, REPAIR_ERRORS_MAX);
}

static void test_failing_repair_keeps_replica(void **state)
{
    struct fixture *f = *state;

    lacks(f, 0, 2, 2);
    fail_next(f, 0, TG_NOSPACE, 0);
    fail_next(f, 0, TG_NOSPACE, 1); /* progress resets the count */
    assert_null(target_error(f, 2));
    fail_next(f, 0, TG_NOSPACE, 1);
    assert_string_equal(target_error(f, 2), "cloning keeps failing: injected");
    fail_next(f, 0, TG_NOSPACE, 1); /* still retried */
    assert_true(tablet_slot(tablet_of(f, 0), 2) >= 0);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failing_move_abandoned),
        cmocka_unit_test_setup_teardown(test_failing_repair_keeps_replica, setup, teardown),
        TEST(test_repair_sequence),
        TEST(test_gap_needs_another_round),
        TEST(test_failure_retried_with_other_source),
        TEST(test_dead_node_skipped),
        TEST(test_slow_replica_heals_for_a_quorum),
        TEST(test_slow_replica_heals_when_loads_end),
        cmocka_unit_test(test_tablets_of_slow_node_take_turns),
        TEST(test_report_from_before_the_repair_ignored),
        TEST(test_unreachable_source_avoided_for_other_tablets),
        TEST(test_time_left_follows_the_pace),
        TEST(test_no_healthy_replica),
        TEST(test_reported_corruption_repaired),
        TEST(test_readded_replica_restarts_round),
        TEST(test_last_readable_version),
        TEST(test_new_leader_restarts_repair),
        cmocka_unit_test(test_concurrent_clones_limited),
        cmocka_unit_test(test_empty_table_replica_heals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
