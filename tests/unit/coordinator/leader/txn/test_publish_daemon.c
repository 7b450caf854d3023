/* SPDX-License-Identifier: Apache-2.0 */
/* The publish daemon, with participants whose responses the test controls. */
#include "coordinator/leader/txn/publish_daemon.h"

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
#include "coordinator/machine/state/replica.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/state_builder.h"

enum { CALLS_MAX = NODES_MAX, LEASE_MS = 60000, HOLD_MS = 4000 };

/* A request in flight to a participant. */
struct call {
    node_id node;
    struct msg_publish message; /* copied through its encoding */
    rpc_done *done;
    void *data;
};

struct fake_participants {
    struct network base;
    unsigned count;
    struct call calls[CALLS_MAX];
    struct call announced[8]; /* by node; without `done` if none is in flight */
};

struct fixture {
    struct coordinator_scene scene;
    struct fake_participants participants;
    struct health health;
    struct daemon *daemon;
    uint64_t loads;
    unsigned answers; /* to reads */
    int read_err;
};

static void publish(struct network *base, struct network_node to, uint16_t type, struct buf *header,
                    uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct fake_participants *fake = (struct fake_participants *)base;

    TG_CHECK(fake->count < CALLS_MAX && to.address[0] != '\0' && timeout_ms > 0);
    TG_CHECK(type == MSG_PUBLISH || (type == MSG_ANNOUNCE && fake->announced[to.id].done == NULL));
    struct call *call = type == MSG_PUBLISH ? &fake->calls[fake->count++] : &fake->announced[to.id];
    *call = (struct call){.node = (node_id)to.id, .done = done, .data = data};
    TG_CHECK(msg_publish_decode(buf_slice(header), &call->message) == 0);
    buf_close(header);
}

/* Removes and returns the oldest call to the node; fails if there is none. */
static struct call take(struct fixture *f, node_id node)
{
    struct fake_participants *fake = &f->participants;

    for (unsigned i = 0; i < fake->count; i++)
        if (fake->calls[i].node == node) {
            struct call call = fake->calls[i];

            memmove(&fake->calls[i], &fake->calls[i + 1],
                    (fake->count - i - 1) * sizeof fake->calls[0]);
            fake->count--;
            return call;
        }
    fail_msg("nothing was sent to participant %u", node);
    return (struct call){0};
}

static bool has_call(const struct fixture *f, node_id node)
{
    for (unsigned i = 0; i < f->participants.count; i++)
        if (f->participants.calls[i].node == node)
            return true;
    return false;
}

static void respond_to_call(struct fixture *f, struct call *call, int err, uint8_t status)
{
    struct msg_publish_reply reply = {.count = call->message.bind_count};
    uint8_t statuses[4 * PUBLISH_BATCH_TXNS];

    memset(statuses, status, sizeof statuses);
    reply.status = statuses;
    coordinator_scene_reply(MSG_PUBLISH, call->done, call->data, err, &reply);
    msg_publish_close(&call->message);
    fake_consensus_run(f->scene.fake);
}

static void respond(struct fixture *f, node_id node, int err, uint8_t status)
{
    struct call call = take(f, node);

    respond_to_call(f, &call, err, status);
}

static void respond_to_announcement(struct fixture *f, node_id node, int err)
{
    struct call call = f->participants.announced[node];

    assert_true(call.done != NULL);
    f->participants.announced[node].done = NULL;
    coordinator_scene_reply(MSG_ANNOUNCE, call.done, call.data, err,
                            &(struct msg_publish_reply){0});
    msg_publish_close(&call.message);
}

static void on_applied(void *data)
{
    struct fixture *f = data;

    daemon_after_batch(f->daemon);
}

static void on_leadership(void *data, bool leads)
{
    struct fixture *f = data;

    daemon_reset(f->daemon);
    if (leads)
        daemon_run(f->daemon);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    coordinator_scene_open(&f->scene);
    f->participants.base.call = publish;
    f->scene.context.network = &f->participants.base;
    health_init(&f->health, LEASE_MS, clock_monotonic_ms(&f->scene.clock.clock));
    f->scene.context.health = &f->health;
    f->scene.context.options.publish_wait_ms = 300000;
    f->daemon = daemon_open(&publish_daemon, &f->scene.context);
    fake_consensus_set_observer(f->scene.fake,
                                &(struct consensus_observer){
                                    .leadership = on_leadership, .applied = on_applied, .data = f});
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    daemon_close(f->daemon);
    fake_consensus_set_observer(f->scene.fake, &(struct consensus_observer){0});
    while (f->participants.count > 0) { /* late responses are discarded */
        struct call call = take(f, f->participants.calls[0].node);

        coordinator_scene_reply(MSG_PUBLISH, call.done, call.data, TG_CANCELED, NULL);
        msg_publish_close(&call.message);
    }
    for (node_id node = 1; node < 8; node++)
        if (f->participants.announced[node].done != NULL)
            respond_to_announcement(f, node, TG_CANCELED);
    coordinator_scene_close(&f->scene);
    health_close(&f->health);
    free(f);
    return 0;
}

static enum txn_state state_of(const struct fixture *f, txn_id txn)
{
    return (enum txn_state)coordinator_scene_txn(&f->scene, txn)->state;
}

/* Advances the clock until pending confirmations are proposed on their own. */
static void confirm_late(struct fixture *f)
{
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_CONFIRM_MS);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
}

static void test_visible_at_quorum_then_confirmed(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    struct call call = take(f, 1);

    assert_int_equal(call.message.bind_count, 2); /* both tablets in one message */
    assert_int_equal(call.message.binds[0].version, 1);
    assert_int_equal(call.message.binds[0].prev, 0);
    assert_int_equal(call.message.binds[0].txn, txn);
    assert_int_equal(call.message.binds[0].rowset_count, 1);
    respond_to_call(f, &call, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
    assert_false(coordinator_scene_txn(&f->scene, txn)->confirmed);
    respond(f, 3, 0, PUBLISH_BOUND);
    confirm_late(f);
    assert_true(coordinator_scene_txn(&f->scene, txn)->confirmed);
    assert_int_equal(f->participants.count, 0); /* nothing left to publish */
}

static void test_confirm_is_batched_with_visible(void **state)
{
    struct fixture *f = *state;
    txn_id first = coordinator_scene_load(&f->scene, 1, "a", LOAD_FINISH_COMMIT);

    for (node_id node = 1; node <= 3; node++)
        respond(f, node, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, first), TXN_VISIBLE);
    assert_false(coordinator_scene_txn(&f->scene, first)->confirmed);
    txn_id second = coordinator_scene_load(&f->scene, 2, "b", LOAD_FINISH_COMMIT);
    respond(f, 1, 0, PUBLISH_BOUND);
    assert_false(coordinator_scene_txn(&f->scene, first)->confirmed);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, second), TXN_VISIBLE);
    assert_true(coordinator_scene_txn(&f->scene, first)->confirmed);
    respond(f, 3, 0, PUBLISH_BOUND);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_CONFIRM_MS - 1);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_false(coordinator_scene_txn(&f->scene, second)->confirmed);
    confirm_late(f);
    assert_true(coordinator_scene_txn(&f->scene, second)->confirmed);
}

static void test_commits_batch_while_request_in_flight(void **state)
{
    struct fixture *f = *state;
    txn_id first = coordinator_scene_load(&f->scene, 1, "a", LOAD_FINISH_COMMIT);
    txn_id second = coordinator_scene_load(&f->scene, 2, "b", LOAD_FINISH_COMMIT);
    txn_id third = coordinator_scene_load(&f->scene, 3, "c", LOAD_FINISH_COMMIT);

    assert_int_equal(f->participants.count, 3); /* one request per node */
    for (node_id node = 1; node <= 3; node++)
        respond(f, node, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, first), TXN_VISIBLE);
    assert_int_equal(f->participants.count, 3);
    struct call call = take(f, 2);
    assert_int_equal(call.message.bind_count, 4);
    assert_int_equal(call.message.binds[0].txn, second);
    assert_int_equal(call.message.binds[1].txn, second);
    assert_int_equal(call.message.binds[2].txn, third); /* in order of versions */
    assert_int_equal(call.message.binds[2].prev, 2);
    respond_to_call(f, &call, 0, PUBLISH_BOUND);
    respond(f, 1, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, second), TXN_VISIBLE);
    assert_int_equal(state_of(f, third), TXN_VISIBLE);
    assert_true(coordinator_scene_txn(&f->scene, third)->visible_us >
                coordinator_scene_txn(&f->scene, second)->visible_us);
}

static void test_retry_with_backoff(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);

    respond(f, 3, TG_UNREACHABLE, 0);
    assert_false(has_call(f, 3));
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MIN - 1);
    daemon_run(f->daemon);
    assert_false(has_call(f, 3));
    fake_clock_advance_ms(&f->scene.clock, 1);
    daemon_run(f->daemon);
    respond(f, 3, TG_CLOSED, 0);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MIN);
    daemon_run(f->daemon);
    assert_false(has_call(f, 3)); /* the backoff has grown */
    respond(f, 1, 0, PUBLISH_BOUND);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MAX);
    daemon_run(f->daemon);
    respond(f, 3, 0, PUBLISH_BOUND);
    confirm_late(f);
    assert_true(coordinator_scene_txn(&f->scene, txn)->confirmed);
}

static void test_missing_rowset_marks_lagging(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    const struct table *table = coordinator_scene_table(&f->scene, "t");

    respond(f, 2, 0, PUBLISH_MISSING);
    for (uint32_t i = 0; i < 2; i++)
        assert_true(table->tablets[i]->replicas[tablet_slot(table->tablets[i], 2)].lagging);
    respond(f, 1, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED); /* one of three is not a majority */
    respond(f, 3, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
    confirm_late(f);
    assert_true(coordinator_scene_txn(&f->scene, txn)->confirmed);
}

/* Each replica lacks a different version. Each must bind what it has, so that the others can clone
 * it. */
static void test_publish_without_healthy_replica(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);

    respond(f, 2, 0, PUBLISH_MISSING);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MAX);
    daemon_run(f->daemon);
    assert_false(has_call(f, 2)); /* others are healthy */
    respond(f, 1, 0, PUBLISH_MISSING);
    respond(f, 3, 0, PUBLISH_MISSING);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MAX);
    daemon_run(f->daemon);
    for (node_id node = 1; node <= 3; node++)
        assert_true(has_call(f, node));
    respond(f, 1, 0, PUBLISH_BOUND);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED); /* none of them counts yet */
    respond(f, 3, 0, PUBLISH_MISSING);
}

static void test_pending_predecessor_is_not_lagging(void **state)
{
    struct fixture *f = *state;
    const struct table *table = coordinator_scene_table(&f->scene, "t");

    coordinator_scene_load(&f->scene, 1, "a", LOAD_FINISH_COMMIT);
    respond(f, 2, 0, PUBLISH_FAILED); /* the first version is still not bound there */
    coordinator_scene_load(&f->scene, 2, "b", LOAD_FINISH_COMMIT);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MAX);
    daemon_run(f->daemon);
    struct call call = take(f, 2);
    uint8_t status[] = {PUBLISH_FAILED, PUBLISH_FAILED, PUBLISH_LAGGING, PUBLISH_LAGGING};
    struct msg_publish_reply reply = {.count = 4, .status = status};
    assert_int_equal(call.message.bind_count, 4);
    coordinator_scene_reply(MSG_PUBLISH, call.done, call.data, 0, &reply);
    msg_publish_close(&call.message);
    fake_consensus_run(f->scene.fake);
    assert_false(table->tablets[0]->replicas[tablet_slot(table->tablets[0], 2)].lagging);
}

static void test_one_replica_suffices_after_wait(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);

    respond(f, 1, 0, PUBLISH_BOUND);
    respond(f, 2, TG_UNREACHABLE, 0);
    respond(f, 3, TG_UNREACHABLE, 0);
    fake_clock_advance_ms(&f->scene.clock, 299000);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED);
    fake_clock_advance_ms(&f->scene.clock, 1000);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
}

static void test_new_leader_resumes_publishing(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    struct call old = take(f, 1);

    fake_consensus_set_leader(f->scene.fake, false);
    daemon_run(f->daemon); /* a follower sends nothing */
    while (f->participants.count > 0)
        respond(f, f->participants.calls[0].node, 0, PUBLISH_BOUND);
    assert_int_equal(f->participants.count, 0);
    fake_consensus_set_leader(f->scene.fake, true);
    assert_int_equal(f->participants.count, 3);
    respond_to_call(f, &old, 0, PUBLISH_BOUND); /* from an earlier term: ignored */
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED);
    respond(f, 3, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
}

static void test_dropped_table_counts_as_published(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    struct command command = {.type = COMMAND_DROP_TABLE};

    strcpy(command.name.db, "d");
    strcpy(command.name.table, "t");
    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
    fake_consensus_run(f->scene.fake);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
    for (node_id node = 1; node <= 3; node++)
        respond(f, node, 0, PUBLISH_MISSING); /* harmless: the table is dropped */
}

static void register_node(struct fixture *f, node_id node)
{
    struct command command = {.type = COMMAND_PARTICIPANT_REGISTER,
                              .participant.feature_level = FEATURE_LEVEL_MAX};
    struct msg_register *message = &command.participant.message;

    message->requested_id = node;
    message->new_nonce = 100 + node;
    snprintf(message->node_uuid, UUID_BYTES, "new-%u", node);
    snprintf(message->rpc, ADDRESS_BYTES, "127.0.0.1:%u", 9000 + node);
    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
}

static void move(struct fixture *f, enum command_type type, const struct tablet *tablet,
                 node_id node)
{
    struct command command = {.type = type,
                              .move = {tablet->id, node, tablet->table->placement_epoch}};

    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
}

static void heal(struct fixture *f, const struct tablet *tablet, node_id node, version_t version)
{
    struct command command = {.type = COMMAND_REPLICA_CATCH_UP, .replica = {tablet->id, node, 0}};

    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
    command = state_builder_replica_command(COMMAND_REPLICA_VERIFY, tablet, node, version);
    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
}

/* Responses recorded by slot are discarded when the placement changes. */
static void test_reused_slot_ignores_old_response(void **state)
{
    struct fixture *f = *state;
    const struct table *table = coordinator_scene_table(&f->scene, "t");

    register_node(f, 4);
    for (unsigned i = 0; i < 2; i++) {
        move(f, COMMAND_REPLICA_ADD, table->tablets[i], 4);
        heal(f, table->tablets[i], 4, 0);
    }
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    node_id gone = table->tablets[0]->replicas[0].node;
    respond(f, gone, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED);
    for (unsigned i = 0; i < 2; i++) {
        heal(f, table->tablets[i], 4, 1); /* the load was not sealed there */
        move(f, COMMAND_REPLICA_REMOVE, table->tablets[i], gone);
    }
    register_node(f, 5);
    for (unsigned i = 0; i < 2; i++) {
        move(f, COMMAND_REPLICA_ADD, table->tablets[i], 5);
        assert_int_equal(tablet_slot(table->tablets[i], 5),
                         i == 0 ? 0 : tablet_slot(table->tablets[1], 5));
        heal(f, table->tablets[i], 5, 1);
    }
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    /* One current replica and the removed one are not a majority. */
    node_id other = gone == 2 ? 3 : 2;
    respond(f, other, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED);
    assert_true(has_call(f, 5));
    while (has_call(f, 5)) /* one tablet at a time, in repair order */
        respond(f, 5, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
}

static void test_wrong_response_length_is_ignored(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    struct call call = take(f, 1);

    struct msg_publish_reply reply = {.count = 1, .status = (uint8_t[]){PUBLISH_BOUND}};
    coordinator_scene_reply(MSG_PUBLISH, call.done, call.data, 0, &reply);
    msg_publish_close(&call.message);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_COMMITTED);
}

/* ---- Visible before it is published (rule 23: visible before bound) ---- */

static void tick(struct fixture *f, uint64_t ms)
{
    fake_clock_advance_ms(&f->scene.clock, ms);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
}

static txn_id load_visibly(struct fixture *f)
{
    char label[32];

    coordinator_scene_commit_visibly(&f->scene);
    snprintf(label, sizeof label, "v%lu", ++f->loads);
    return coordinator_scene_load(&f->scene, 100 + f->loads, label, LOAD_FINISH_COMMIT);
}

static void bind_all(struct fixture *f)
{
    for (node_id node = 1; node <= 3; node++)
        respond(f, node, 0, PUBLISH_BOUND);
}

static version_t published(const struct fixture *f)
{
    return table_published(coordinator_scene_table(&f->scene, "t"));
}

static void on_read(void *data, int err)
{
    struct fixture *f = data;

    f->answers++;
    f->read_err = err;
}

static void read_latest(struct fixture *f, size_t bytes)
{
    const struct table *table = coordinator_scene_table(&f->scene, "t");
    const struct table_version version = {table->id, table->visible};

    publish_daemon_await(f->daemon, &(struct publish_read){.versions = &version,
                                                           .count = 1,
                                                           .bytes = bytes,
                                                           .timeout_ms = HOLD_MS,
                                                           .done = on_read,
                                                           .data = f});
}

static void assert_answers(struct fixture *f, unsigned count, int err)
{
    assert_int_equal(f->answers, count);
    assert_int_equal(f->read_err, err);
    f->answers = 0;
    f->read_err = 0;
}

static void test_binds_are_batched(void **state)
{
    struct fixture *f = *state;
    const struct state *replicated = coordinator_scene_state(&f->scene);

    assert_int_equal(state_of(f, load_visibly(f)), TXN_VISIBLE);
    bind_all(f); /* at once after a pause */
    for (int i = 0; i < 10; i++)
        load_visibly(f);
    tick(f, PUBLISH_BATCH_MS - 1);
    assert_int_equal(f->participants.count, 0);
    assert_int_equal(published(f), 1);
    tick(f, 1);
    assert_int_equal(f->participants.calls[0].message.bind_count, 20);
    assert_int_equal(f->participants.calls[0].message.binds[0].visible, 1);
    uint64_t commands = replicated->seq;
    bind_all(f);
    confirm_late(f);
    assert_int_equal(replicated->seq, commands + 1);
    assert_int_equal(replicated->txns.publishing.count, 0);

    for (int i = 1; i < PUBLISH_BATCH_TXNS; i++)
        load_visibly(f);
    assert_int_equal(f->participants.count, 0);
    load_visibly(f);
    bind_all(f);
    assert_int_equal(published(f), f->loads);
}

static void test_commits_stop_waiting_after_a_slow_one(void **state)
{
    struct fixture *f = *state;

    coordinator_scene_load(&f->scene, 1, "slow", LOAD_FINISH_COMMIT);
    txn_id next = load_visibly(f);
    assert_int_equal(state_of(f, next), TXN_COMMITTED);
    respond(f, 1, 0, PUBLISH_BOUND);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, next), TXN_VISIBLE);
    assert_int_equal(published(f), 1);
    assert_int_equal(state_of(f, load_visibly(f)), TXN_VISIBLE);
}

static void test_read_waits_for_majority(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    bind_all(f);
    read_latest(f, 0);
    assert_answers(f, 1, 0); /* it does not wait for the log */
    load_visibly(f);
    assert_int_equal(f->participants.count, 0);
    read_latest(f, 0);
    load_visibly(f); /* nor for later versions */
    respond(f, 1, 0, PUBLISH_BOUND);
    assert_answers(f, 0, 0);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_answers(f, 1, 0);
    read_latest(f, 0);
    assert_answers(f, 0, 0);
}

static void test_read_waits_for_no_durable_bind(void **state)
{
    struct fixture *f = *state;

    load_visibly(f); /* its binds stay in flight, and the third node is silent */
    for (unsigned versions = 2; versions <= 3; versions++) {
        tick(f, PUBLISH_SLOW_MS);
        load_visibly(f);
        read_latest(f, 0);
        assert_int_equal(f->participants.announced[1].message.bind_count, 2 * versions);
        respond_to_announcement(f, 1, 0);
        assert_answers(f, 0, 0);
        respond_to_announcement(f, 2, 0);
        assert_answers(f, 1, 0);
    }
    load_visibly(f); /* it is announced before the next read, and is not due */
    respond_to_announcement(f, 1, 0);
    respond_to_announcement(f, 2, 0);
    read_latest(f, 0);
    assert_answers(f, 1, 0);
    respond(f, 1, 0, PUBLISH_BOUND);
    struct call call = take(f, 1);
    assert_int_equal(call.message.bind_count, 6); /* or the replica would forget the last */
    respond_to_call(f, &call, 0, PUBLISH_BOUND);
    confirm_late(f);
    assert_int_equal(published(f), 0);
}

static void test_backlog_of_catching_up_replica_is_bounded(void **state)
{
    struct fixture *f = *state;
    struct state *replicated = fake_consensus_state(f->scene.fake);
    struct tablet *tablet = coordinator_scene_table(&f->scene, "t")->tablets[0];
    struct replica *replica = &tablet->replicas[tablet_slot(tablet, 3)];

    replica_mark_lagging(&replicated->catalog, tablet, replica, 1);
    replica_start_catch_up(tablet, replica);
    for (int i = 0; i <= PUBLISH_BACKLOG_TXNS; i++) {
        load_visibly(f);
        for (node_id node = 1; node <= 3; node++)
            if (has_call(f, node))
                respond(f, node, 0, PUBLISH_BOUND);
    }
    confirm_late(f);
    assert_true(replica->catching_up);
    assert_int_equal(replicated->txns.publishing.count, PUBLISH_BACKLOG_TXNS + 1);
    tick(f, PUBLISH_BACKLOG_MS);
    assert_false(replica->catching_up);
    confirm_late(f);
    assert_int_equal(replicated->txns.publishing.count, 0);
}

static void test_backlog_of_silent_replica_is_bounded(void **state)
{
    struct fixture *f = *state;
    const struct state *replicated = coordinator_scene_state(&f->scene);

    for (int i = 0; i <= PUBLISH_BACKLOG_TXNS; i++) {
        if (i == PUBLISH_BACKLOG_TXNS) {
            tick(f, PUBLISH_BACKLOG_MS);
            assert_int_equal(replicated->catalog.lagging_count, 0);
            assert_int_equal(replicated->txns.publishing.count, i);
        }
        load_visibly(f);
        for (node_id node = 1; node <= 2; node++)
            if (has_call(f, node))
                respond(f, node, 0, PUBLISH_BOUND);
    }
    confirm_late(f);
    assert_int_equal(replicated->catalog.lagging_count, 2);
    assert_in_range(replicated->txns.publishing.count, 0, 1);
}

static void test_one_surviving_replica_serves_read(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    read_latest(f, 0);
    respond(f, 1, TG_UNREACHABLE, 0);
    respond(f, 3, 0, PUBLISH_BOUND);
    tick(f, PUBLISH_SLOW_MS - 1);
    assert_answers(f, 0, 0);
    tick(f, 1); /* the second does not respond at all */
    assert_answers(f, 1, 0);
    read_latest(f, 0);
    assert_answers(f, 1, 0);
    assert_int_equal(published(f), 0);
}

/* They may have restarted since they failed. If not, the read may need only other tablets. */
static void test_read_retries_failed_replicas_once(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    for (node_id node = 1; node <= 3; node++)
        respond(f, node, TG_UNREACHABLE, 0);
    read_latest(f, 0);
    for (node_id node = 1; node <= 3; node++) {
        assert_answers(f, 0, 0);
        respond(f, node, TG_UNREACHABLE, 0);
    }
    assert_answers(f, 1, 0);
    assert_int_equal(f->participants.count, 0);
}

/* The others have restarted since they failed, and only they can serve the read. */
static void test_read_ignores_bind_of_dead_replica(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    respond(f, 1, 0, PUBLISH_BOUND);
    fake_clock_advance_ms(&f->scene.clock, LEASE_MS + 1);
    for (node_id node = 2; node <= 3; node++) {
        respond(f, node, TG_UNREACHABLE, 0);
        health_record_heartbeat(&f->health, &(struct msg_heartbeat){.node = node},
                                clock_monotonic_ms(&f->scene.clock.clock));
    }
    read_latest(f, 0);
    assert_answers(f, 0, 0);
    respond(f, 2, 0, PUBLISH_BOUND);
    assert_answers(f, 1, 0);
}

/* They are frozen, or their disks hang. The read may need only other tablets. */
static void test_read_is_not_held_for_slow_replicas(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    read_latest(f, 0);
    tick(f, PUBLISH_SLOW_MS - 1);
    assert_answers(f, 0, 0);
    tick(f, 1);
    assert_answers(f, 1, 0);
    read_latest(f, 0);
    assert_answers(f, 1, 0);
}

/* Read points list it for the versions before the one that it missed. */
static void test_lagging_replica_binds_earlier_versions(void **state)
{
    struct fixture *f = *state;
    const struct table *table = coordinator_scene_table(&f->scene, "t");

    load_visibly(f);
    bind_all(f);
    load_visibly(f);
    struct command command = {.type = COMMAND_REPLICA_LAGGING,
                              .lagging = {.node = 3, .txn = load_visibly(f)}};
    for (unsigned i = 0; i < 2; i++) {
        command.lagging.tablet = table->tablets[i]->id;
        assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
    }
    tick(f, PUBLISH_BATCH_MS);
    struct call call = take(f, 3);
    assert_int_equal(call.message.bind_count, 2);
    assert_int_equal(call.message.binds[1].version, 2);
    respond_to_call(f, &call, 0, PUBLISH_MISSING);
    tick(f, PUBLISH_RETRY_MS_MAX);
    assert_false(has_call(f, 3)); /* it is known to lack that one too */
}

static void test_held_reads_are_bounded(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    for (int i = 0; i <= PUBLISH_READS_MAX; i++)
        read_latest(f, 0);
    assert_answers(f, 1, TG_BUSY);
    fake_clock_advance_ms(&f->scene.clock, HOLD_MS);
    respond(f, 1, TG_CLOSED, 0); /* it was sent before the reads, so they need another */
    assert_answers(f, PUBLISH_READS_MAX, TG_BUSY);
    read_latest(f, PUBLISH_READ_BYTES_MAX + 1);
    assert_answers(f, 0, 0);
    read_latest(f, 1);
    assert_answers(f, 1, TG_BUSY);
}

static void test_new_leader_publishes_visible_versions(void **state)
{
    struct fixture *f = *state;

    load_visibly(f);
    load_visibly(f);
    read_latest(f, 0);
    fake_consensus_set_leader(f->scene.fake, false);
    assert_answers(f, 1, TG_NOT_LEADER);
    bind_all(f); /* ignored */
    for (node_id node = 1; node <= 3; node++)
        respond_to_announcement(f, node, 0);
    fake_consensus_set_leader(f->scene.fake, true);
    read_latest(f, 0);
    assert_answers(f, 0, 0);
    assert_int_equal(f->participants.calls[0].message.bind_count, 4);
    bind_all(f);
    assert_answers(f, 1, 0);
    confirm_late(f);
    assert_int_equal(published(f), 2);
}

/* The replica that has bound the version leaves. Its successor must bind it too. */
static void test_move_while_unbound(void **state)
{
    struct fixture *f = *state;
    const struct table *table = coordinator_scene_table(&f->scene, "t");

    register_node(f, 4);
    load_visibly(f);
    respond(f, 1, 0, PUBLISH_BOUND);
    for (unsigned i = 0; i < 2; i++) {
        move(f, COMMAND_REPLICA_ADD, table->tablets[i], 4);
        heal(f, table->tablets[i], 4, 1);
        move(f, COMMAND_REPLICA_REMOVE, table->tablets[i], 1);
    }
    respond(f, 2, 0, PUBLISH_BOUND);
    confirm_late(f);
    assert_int_equal(published(f), 0);
    respond(f, 4, 0, PUBLISH_BOUND);
    confirm_late(f);
    assert_int_equal(published(f), 1);
}

static void test_each_of_the_most_participants_gets_its_binds_once(void **state)
{
    struct fixture *f = *state;
    struct state_builder builder;

    state_builder_init(&builder);
    for (node_id i = 1; i <= NODES_MAX; i++) /* ids with many equal remainders */
        state_builder_participants(&builder, i * i, i * i);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    const struct state_builder_table table = {
        .db = "d", .table = "t", .buckets = NODES_MAX, .replication = 3};
    assert_int_equal(state_builder_table(&builder, &table), 0);
    state_builder_restore(&builder);
    state_close(fake_consensus_state(f->scene.fake));
    *fake_consensus_state(f->scene.fake) = builder.state;
    buf_close(&builder.log);

    const txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
    respond(f, NODES_MAX * NODES_MAX, TG_TIMEOUT, 0);
    for (node_id i = 1; i < NODES_MAX; i++)
        respond(f, i * i, 0, PUBLISH_BOUND);
    assert_int_equal(state_of(f, txn), TXN_VISIBLE);
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MIN);
    daemon_run(f->daemon);
    assert_int_equal(f->participants.count, 1);
    respond(f, NODES_MAX * NODES_MAX, 0, PUBLISH_BOUND);
    confirm_late(f);
    assert_true(coordinator_scene_txn(&f->scene, txn)->confirmed);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_each_of_the_most_participants_gets_its_binds_once,
                                        setup, teardown),
        TEST(test_visible_at_quorum_then_confirmed),
        TEST(test_reused_slot_ignores_old_response),
        TEST(test_confirm_is_batched_with_visible),
        TEST(test_commits_batch_while_request_in_flight),
        TEST(test_retry_with_backoff),
        TEST(test_missing_rowset_marks_lagging),
        TEST(test_publish_without_healthy_replica),
        TEST(test_pending_predecessor_is_not_lagging),
        TEST(test_one_replica_suffices_after_wait),
        TEST(test_new_leader_resumes_publishing),
        TEST(test_dropped_table_counts_as_published),
        TEST(test_wrong_response_length_is_ignored),
        TEST(test_binds_are_batched),
        TEST(test_commits_stop_waiting_after_a_slow_one),
        TEST(test_read_waits_for_majority),
        TEST(test_read_waits_for_no_durable_bind),
        TEST(test_backlog_of_catching_up_replica_is_bounded),
        TEST(test_backlog_of_silent_replica_is_bounded),
        TEST(test_one_surviving_replica_serves_read),
        TEST(test_read_retries_failed_replicas_once),
        TEST(test_read_ignores_bind_of_dead_replica),
        TEST(test_read_is_not_held_for_slow_replicas),
        TEST(test_lagging_replica_binds_earlier_versions),
        TEST(test_held_reads_are_bounded),
        TEST(test_new_leader_publishes_visible_versions),
        TEST(test_move_while_unbound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
