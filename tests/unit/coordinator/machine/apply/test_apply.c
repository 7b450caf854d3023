/* SPDX-License-Identifier: Apache-2.0 */
/* Timestamp order, and determinism over random histories with and without snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "common/base/random.h"
#include "tests/lib/state_builder.h"

static void test_timestamp_must_increase(void **unused)
{
    (void)unused;
    struct state_builder b;
    state_builder_init(&b);
    uint64_t timestamp = b.state.timestamp_us;
    uint64_t elapsed = b.state.elapsed_ms;
    const uint64_t bad[] = {timestamp, timestamp - 1, 0, UINT64_MAX};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct batch_header header = {.timestamp_us = bad[i], .elapsed_delta_ms = 5};
        assert_int_equal(state_begin_batch(&b.state, &header), TG_INVALID);
        assert_int_equal(b.state.timestamp_us, timestamp);
        assert_int_equal(b.state.elapsed_ms, elapsed);
    }
    struct batch_header header = {.timestamp_us = timestamp + 1, .elapsed_delta_ms = 5};
    assert_int_equal(state_begin_batch(&b.state, &header), 0);
    assert_int_equal(b.state.timestamp_us, timestamp + 1);
    assert_int_equal(b.state.elapsed_ms, elapsed + 5);
    state_builder_close(&b);
}

static void test_timestamps_in_batch_are_unique(void **unused)
{
    (void)unused;
    struct state_builder b;
    state_builder_init(&b);
    struct batch_header header = {.timestamp_us = b.state.timestamp_us + 10, .count = 3};
    assert_int_equal(state_begin_batch(&b.state, &header), 0);
    for (unsigned i = 0; i < 3; i++) {
        struct command command = {.type = COMMAND_CREATE_DB};
        snprintf(command.name.db, NAME_BYTES, "d%u", i);
        struct apply_result result;
        state_apply(&b.state, &command, &result);
        assert_int_equal(result.time_us, header.timestamp_us + i);
    }
    assert_int_equal(b.state.timestamp_us, header.timestamp_us + 2);
    header.timestamp_us += 2;
    assert_int_equal(state_begin_batch(&b.state, &header), TG_INVALID);
    state_builder_close(&b);
}

/* A commits, B aborts, and a new leader commits C. A replay has A and C once each, in order, and
 * B's label is free. */
static void test_replay_with_abort(void **unused)
{
    (void)unused;
    struct state_builder b;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 2, .replication = 3};
    assert_int_equal(state_builder_table(&b, &table), 0);
    txn_id a = state_builder_load(&b, "d", "t", "A");
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "B", false), 0);
    assert_int_equal(state_builder_failed(&b, b.last.txn, b.last.rowset, "bad rows"), 0);
    txn_id c = state_builder_load(&b, "d", "t", "C");

    struct state follower;
    state_init(&follower);
    state_builder_replay(slice_of(b.log.data, b.log.len), &follower);
    assert_int_equal(state_hash(&follower), state_hash(&b.state));
    struct database *database = catalog_database(&follower.catalog, "d");
    const struct table *t = catalog_table(database, "t");
    assert_int_equal(t->visible, 2);
    assert_int_equal(txn_table_version(txn_table_find(&follower.txns, a), t->id), 1);
    assert_int_equal(txn_table_version(txn_table_find(&follower.txns, c), t->id), 2);
    assert_int_equal(txn_table_find_label(&follower.txns, database->id, "B")->state, TXN_ABORTED);
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "B", false), 0);
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "A", false), TG_LABEL_EXISTS);
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "C", false), TG_LABEL_EXISTS);
    state_close(&follower);
    state_builder_close(&b);
}

/* ---- random histories ---- */

enum { NODES = 4, NAMES = 3, LABELS = 60, STEPS = 8000 };

struct history {
    struct state_builder builder;
    struct random_seeded random;
};

static uint64_t pick(struct history *history, uint64_t below)
{
    return random_below(&history->random.source, below);
}

static txn_id pick_txn(struct history *history)
{
    /* Prefers recent transactions, so that most commands have an effect. */
    uint64_t next = history->builder.state.next_txn;
    uint64_t back = pick(history, 20);
    return next > back ? next - back : pick(history, next + 1);
}

static rowset_id pick_rowset(struct history *history, txn_id id)
{
    const struct txn *txn = txn_table_find(&history->builder.state.txns, id);
    if (txn == NULL || txn->load_count == 0)
        return pick(history, 100);
    return txn->loads[pick(history, txn->load_count)].rowset;
}

static void random_ddl(struct history *history, const char *db, const char *name)
{
    struct state_builder *b = &history->builder;
    switch (pick(history, 9)) {
    case 0:
        state_builder_db(b, db);
        break;
    case 1:
        state_builder_name(b, COMMAND_DROP_DB, db, NULL, true, pick(history, 10) == 0);
        break;
    case 2:
        if (pick(history, 3) == 0)
            state_builder_name(b, COMMAND_DROP_TABLE, db, name, true, false);
        break;
    case 3:
        state_builder_name(b, COMMAND_TRUNCATE_TABLE, db, name, false, false);
        break;
    default:
        state_builder_table(
            b, &(struct state_builder_table){.db = db,
                                             .table = name,
                                             .buckets = (uint32_t)pick(history, 5),
                                             .replication = (uint8_t)(1 + pick(history, 3)),
                                             .write_all = pick(history, 4) == 0,
                                             .occ = pick(history, 4) == 0});
    }
}

static void register_again(struct history *history)
{
    struct state_builder *b = &history->builder;
    node_id node = 1 + (node_id)pick(history, NODES);
    const struct participant_info *participant = participants_find(&b->state.participants, node);
    struct command command = {.type = COMMAND_PARTICIPANT_REGISTER};
    if (participant == NULL) { /* it was dropped and returns with an empty directory */
        state_builder_participants(b, node, node);
        return;
    }
    memcpy(command.participant.message.node_uuid, participant->uuid, UUID_BYTES);
    command.participant.message.previous_nonce = participant->nonce - (pick(history, 3) == 0);
    command.participant.message.new_nonce = b->next_nonce++;
    state_builder_apply(b, &command);
}

static void mark_lagging(struct history *history)
{
    struct state_builder *b = &history->builder;
    struct command command = {.type = COMMAND_REPLICA_LAGGING};
    command.lagging.tablet = pick(history, b->state.next_tablet + 1);
    command.lagging.node = 1 + (node_id)pick(history, NODES);
    command.lagging.txn = pick_txn(history);
    state_builder_apply(b, &command);
}

static void repair_one(struct history *history)
{
    struct state_builder *b = &history->builder;
    const enum command_type types[] = {COMMAND_REPLICA_LACKS, COMMAND_REPLICA_CATCH_UP,
                                       COMMAND_REPLICA_VERIFY};
    enum command_type type = types[pick(history, 3)];
    struct tablet missing = {.id = pick(history, b->state.next_tablet + 1)};
    node_id node = 1 + (node_id)pick(history, NODES);
    const struct tablet *tablet = catalog_tablet(&b->state.catalog, missing.id);
    if (tablet == NULL)
        tablet = &missing;
    version_t version =
        tablet->touched_count > 0 ? tablet->touched[pick(history, tablet->touched_count)] : 0;
    struct command command = state_builder_replica_command(type, tablet, node, version);
    state_builder_apply(b, &command);
}

/* Moves a replica, or drains or drops a node. */
static void move_one(struct history *history)
{
    struct state_builder *b = &history->builder;
    const enum command_type types[] = {COMMAND_REPLICA_ADD,    COMMAND_REPLICA_ADD,
                                       COMMAND_REPLICA_REMOVE, COMMAND_REPLICA_REMOVE,
                                       COMMAND_REPLICA_REMOVE, COMMAND_NODE_DRAIN};
    struct command command = {.type = types[pick(history, 6)]};
    node_id node = 1 + (node_id)pick(history, NODES);
    if (pick(history, 40) == 0)
        command.type = COMMAND_NODE_DROP;
    if (command.type == COMMAND_NODE_DRAIN || command.type == COMMAND_NODE_DROP) {
        command.node = (struct command_node){node, state_builder_epoch(b, node), false};
        command.node.drain = command.type == COMMAND_NODE_DRAIN && pick(history, 3) == 0;
    } else {
        const struct tablet *tablet = b->state.catalog.tablets;
        for (uint64_t i = pick(history, 8); i > 0 && tablet != NULL; i--)
            tablet = tablet->hh.next != NULL ? tablet->hh.next : tablet;
        command.move.node = node;
        if (tablet != NULL)
            command.move = (struct command_move){
                tablet->id, node, tablet->table->placement_epoch - (pick(history, 8) == 0)};
    }
    state_builder_apply(b, &command);
}

static void cancel_request(struct history *history)
{
    struct state_builder *b = &history->builder;
    struct command command = {.type = COMMAND_LOAD_FAILED};
    node_id node = 1 + (node_id)pick(history, NODES);
    command.load_failed.key = (struct request_key){node, state_builder_epoch(b, node),
                                                   b->next_request + pick(history, 10) - 5};
    state_builder_apply(b, &command);
}

/* Publishes the oldest committed transactions, leaving out some replicas. */
static void publish_some(struct history *history)
{
    struct state_builder *b = &history->builder;
    txn_id ids[5];
    uint64_t count = 0;
    for (const struct txn *txn = b->state.txns.publishing.first; txn != NULL && count < 5;
         txn = txn->next)
        ids[count++] = txn->id;
    for (uint64_t i = 0; i < count; i++) {
        const struct txn *txn = txn_table_find(&b->state.txns, ids[i]);
        enum command_type type =
            txn->state == TXN_COMMITTED ? COMMAND_TXN_VISIBLE : COMMAND_TXN_CONFIRM;
        state_builder_publish(b, type, ids[i], (uint8_t)(7 - pick(history, 4)));
    }
}

static void step(struct history *history)
{
    struct state_builder *b = &history->builder;
    static const char *const dbs[] = {"d", "e"};
    static const char *const names[NAMES] = {"t", "u", "v"};
    const char *db = dbs[pick(history, 8) == 0];
    const char *name = names[pick(history, NAMES)];
    char label[16];
    snprintf(label, sizeof label, "l%u", (unsigned)pick(history, LABELS));
    node_id node = 1 + (node_id)pick(history, NODES);
    txn_id txn = pick_txn(history);
    static const enum command_type ends[] = {COMMAND_TXN_PRECOMMIT, COMMAND_TXN_COMMIT,
                                             COMMAND_TXN_COMMIT, COMMAND_TXN_ABORT};
    switch (pick(history, 24)) {
    case 0:
        random_ddl(history, db, name);
        break;
    case 1:
        register_again(history);
        break;
    case 2:
        if (pick(history, 10) == 0)
            mark_lagging(history);
        else
            repair_one(history);
        repair_one(history);
        move_one(history);
        move_one(history);
        break;
    case 3:
        cancel_request(history);
        break;
    case 4:
        state_builder_elapse(b, pick(history, 2000));
        break;
    case 5:
        state_builder_evict(b, pick(history, b->state.next_txn + 1));
        break;
    case 6:
    case 7:
        state_builder_begin(b, 0, db, NULL, label, false);
        break;
    case 8:
    case 9:
        state_builder_load_start(b, node, txn, db, name);
        break;
    case 10:
        state_builder_failed(b, txn, pick_rowset(history, txn), "said so");
        break;
    case 11:
    case 12:
        state_builder_finish(b, ends[pick(history, 4)], txn);
        break;
    case 13:
    case 14:
        publish_some(history);
        break;
    case 15:
    case 16:
    case 17:
    case 18:
    case 19:
        state_builder_done(b, txn, pick_rowset(history, txn), pick(history, 16),
                           (uint8_t)((pick(history, 4) == 0 ? 15 : 7) -
                                     (pick(history, 6) == 0 ? pick(history, 8) : 0)));
        break;
    default:
        state_builder_begin(b, node, db, name, label, pick(history, 2) == 0);
    }
}

static void begin_history(struct history *history, uint64_t seed)
{
    random_seeded_init(&history->random, seed);
    state_builder_init(&history->builder);
    history->builder.state.limits.label_keep_ms = 5000;
    state_builder_participants(&history->builder, 1, NODES);
    state_builder_db(&history->builder, "d");
    state_builder_db(&history->builder, "e");
}

/* Two states apply the same commands, and one is restored from a snapshot at random points. A third
 * replays the log at the end. */
static void run_history(uint64_t seed, uint64_t *moves)
{
    struct history straight;
    struct history restored;
    begin_history(&straight, seed);
    begin_history(&restored, seed);
    for (int i = 0; i < STEPS; i++) {
        step(&straight);
        step(&restored);
        assert_int_equal(straight.builder.last.err, restored.builder.last.err);
        assert_string_equal(straight.builder.last.msg.text, restored.builder.last.msg.text);
        if (i % 61 == 60)
            state_builder_restore(&restored.builder);
        if (i % 97 == 96) {
            state_builder_check(&straight.builder.state);
            state_builder_check(&restored.builder.state);
            assert_int_equal(state_hash(&straight.builder.state),
                             state_hash(&restored.builder.state));
        }
    }
    struct state replayed;
    state_init(&replayed);
    replayed.limits.label_keep_ms = 5000;
    struct slice log = slice_of(straight.builder.log.data, straight.builder.log.len);
    state_builder_replay(log, &replayed);
    assert_int_equal(state_hash(&replayed), state_hash(&straight.builder.state));
    assert_int_equal(replayed.txns.finished_bytes, straight.builder.state.txns.finished_bytes);
    state_close(&replayed);
    /* Check that the history was not trivial. */
    assert_true(straight.builder.state.next_txn > 200);
    *moves += straight.builder.state.catalog.moves;
    state_builder_close(&straight.builder);
    state_builder_close(&restored.builder);
}

static void test_random_histories_with_snapshots(void **unused)
{
    (void)unused;
    uint64_t moves = 0;
    for (uint64_t seed = 1; seed <= 8; seed++)
        run_history(seed, &moves);
    assert_true(moves > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_timestamp_must_increase),
        cmocka_unit_test(test_timestamps_in_batch_are_unique),
        cmocka_unit_test(test_replay_with_abort),
        cmocka_unit_test(test_random_histories_with_snapshots),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
