/* SPDX-License-Identifier: Apache-2.0 */
/* Pins the log and snapshot formats. A golden file is never rewritten; a new format adds a file.
 * Run with TIDEGATE_WRITE_GOLDEN=<directory> to write the files instead of reading them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/archive/txn_rows.h"
#include "tests/lib/state_builder.h"

enum { FILE_MAX = 1 << 20, PATH_BYTES = 4096 };

static struct slice read_golden(const char *name, const struct buf *fresh, uint8_t *bytes)
{
    char path[PATH_BYTES];
    const char *folder = getenv("TIDEGATE_WRITE_GOLDEN");
    const char *source = getenv("TIDEGATE_SOURCE");
    if (folder != NULL) {
        snprintf(path, sizeof path, "%s/%s", folder, name);
        FILE *file = fopen(path, "wb");
        assert_non_null(file);
        assert_int_equal(fwrite(fresh->data, 1, fresh->len, file), fresh->len);
        assert_int_equal(fclose(file), 0);
    } else {
        snprintf(path, sizeof path, "%s/tests/golden/%s", source == NULL ? "." : source, name);
    }
    FILE *file = fopen(path, "rb");
    if (file == NULL)
        fail_msg("%s is missing (set TIDEGATE_SOURCE to the top of the tree)", path);
    size_t len = fread(bytes, 1, FILE_MAX, file);
    fclose(file);
    return slice_of(bytes, len);
}

static void run_transactions(struct state_builder *b)
{
    state_builder_members(b, 1, 3);
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(state_builder_db(b, "e"), 0);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 2, .replication = 3};
    assert_int_equal(state_builder_table(b, &table), 0);
    table = (struct state_builder_table){
        .db = "d", .table = "u", .buckets = 1, .replication = 2, .write_all = true, .occ = true};
    assert_int_equal(state_builder_table(b, &table), 0);
    txn_id first = state_builder_load(b, "d", "t", "first");
    assert_int_equal(state_builder_begin(b, 2, "d", "t", "second", true), 0);
    txn_id second = b->last.txn;
    assert_int_equal(state_builder_done(b, second, b->last.rowset, 3, 7), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, second), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, second, 3), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, second, 4), 0);
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "explicit", false), 0);
    txn_id third = b->last.txn;
    assert_int_equal(state_builder_load_start(b, 1, third, "d", "u"), 0);
    assert_int_equal(state_builder_done(b, third, b->last.rowset, 1, 3), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_PRECOMMIT, third), 0);
    assert_int_equal(state_builder_begin(b, 3, "d", "t", "gone", false), 0);
    assert_int_equal(state_builder_failed(b, b->last.txn, b->last.rowset, "sender is gone"), 0);
    assert_int_equal(state_builder_begin(b, 3, "d", "t", "stopped", false), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, b->last.txn), 0);
    struct command behind = {.type = COMMAND_REPLICA_LAGGING};
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[1];
    behind.lagging = (struct command_lagging){tablet->id, tablet->replicas[2].node, second};
    assert_int_equal(state_builder_apply(b, &behind), 0);
    struct command fence = {.type = COMMAND_LOAD_FAILED};
    fence.load_failed.key = (struct request_key){1, state_builder_epoch(b, 1), 4711};
    assert_int_equal(state_builder_apply(b, &fence), 0);
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "u", false, false), 0);
    assert_int_equal(state_builder_name(b, COMMAND_DROP_DB, "e", NULL, false, false), 0);
    state_builder_elapse(b, UINT64_C(13) * 3600 * 1000);
    assert_int_equal(state_builder_evict(b, first), 0);
}

static void run_repair(struct state_builder *b)
{
    const enum command_type types[] = {COMMAND_REPLICA_LACKS, COMMAND_REPLICA_CATCH_UP,
                                       COMMAND_REPLICA_VERIFY, COMMAND_REPLICA_LACKS,
                                       COMMAND_REPLICA_CATCH_UP};
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[0];
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        version_t version = types[i] == COMMAND_REPLICA_LACKS    ? 1
                            : types[i] == COMMAND_REPLICA_VERIFY ? 3
                                                                 : 0;
        struct command command =
            state_builder_replica_command(types[i], tablet, tablet->replicas[1].node, version);
        assert_int_equal(state_builder_apply(b, &command), 0);
    }
    assert_int_equal(tablet_catching_up(tablet), 2);
    assert_int_equal(tablet_lagging(state_builder_find(b, "d", "t")->tablets[1]), 4);
}

static void run_statements(struct state_builder *b)
{
    for (uint64_t i = 1; i <= 2; i++) {
        struct command command = {.type = i == 1 ? COMMAND_CREATE_DB : COMMAND_TRUNCATE_TABLE};
        command.name.key = (struct request_key){.epoch = UINT64_C(1) << 63, .request = i};
        snprintf(command.name.db, sizeof command.name.db, "%s", i == 1 ? "f" : "d");
        snprintf(command.name.table, sizeof command.name.table, "%s", i == 1 ? "" : "t");
        assert_int_equal(state_builder_apply(b, &command), 0);
    }
}

static void run_coordinators(struct state_builder *b)
{
    const struct {
        enum command_type type;
        uint64_t id;
    } steps[] = {{COMMAND_COORDINATOR_BOOTSTRAP, 1}, {COMMAND_COORDINATOR_BOOTSTRAP, 2},
                 {COMMAND_COORDINATOR_ADD, 3},       {COMMAND_COORDINATOR_PROMOTE, 3},
                 {COMMAND_COORDINATOR_DROP, 2},      {COMMAND_COORDINATOR_GONE, 2},
                 {COMMAND_COORDINATOR_ADD, 5}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct command command = {.type = steps[i].type};
        struct command_coordinator *coordinator = &command.coordinator;
        coordinator->id = steps[i].id;
        if (steps[i].type == COMMAND_COORDINATOR_ADD)
            coordinator->nonce = 4711;
        if (steps[i].type == COMMAND_COORDINATOR_BOOTSTRAP ||
            steps[i].type == COMMAND_COORDINATOR_ADD) {
            snprintf(coordinator->raft, ADDRESS_BYTES, "10.0.0.%u:9010", (unsigned)steps[i].id);
            snprintf(coordinator->rpc, ADDRESS_BYTES, "10.0.0.%u:9020", (unsigned)steps[i].id);
            snprintf(coordinator->http, ADDRESS_BYTES, "10.0.0.%u:8030", (unsigned)steps[i].id);
        }
        assert_int_equal(state_builder_apply(b, &command), 0);
    }
    assert_int_equal(b->state.coordinators.count, 3);
}

static void run_data_loss(struct state_builder *b)
{
    struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[0];
    struct command command = {.type = COMMAND_REPLICA_VERIFY};
    command.verify = (struct command_verify){.tablet = tablet->id,
                                             .node = tablet->replicas[1].node,
                                             .bound = 4,
                                             .version = 3,
                                             .chain = tablet->replicas[1].missed_chain};
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(tablet_lagging(tablet), 0);
    assert_int_equal(state_builder_begin(b, 2, "d", "t", "half lost", false), 0);
    assert_int_equal(state_builder_done(b, b->last.txn, b->last.rowset, 3, 7), 0);
    for (unsigned i = 0; i < 3; i++) {
        command = (struct command){.type = COMMAND_MEMBER_REJOIN};
        struct msg_register *message = &command.member.message;
        message->requested_id = tablet->replicas[i].node;
        message->new_nonce = 900 + i;
        snprintf(message->node_uuid, UUID_BYTES, "new-%u", i);
        snprintf(message->rpc, ADDRESS_BYTES, "127.0.0.1:%u", 9000 + i);
        assert_int_equal(state_builder_apply(b, &command), 0);
    }
    assert_int_equal(tablet_lagging(tablet), 7);
    command = (struct command){.type = COMMAND_DECLARE_LOST};
    command.lost = (struct command_lost){.tablet = tablet->id, .kept = 4};
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_true(table_version_is_lost(tablet->table, 5));
    command = (struct command){.type = COMMAND_REPLICA_CATCH_UP};
    command.replica = (struct command_replica){.tablet = tablet->id, .node = 1};
    assert_int_equal(state_builder_apply(b, &command), 0);
}

static void move(struct state_builder *b, enum command_type type, const struct tablet *tablet,
                 node_id node)
{
    struct command command = {.type = type};
    command.move = (struct command_move){tablet->id, node, tablet->table->placement_epoch};
    assert_int_equal(state_builder_apply(b, &command), 0);
}

static void run_moves(struct state_builder *b)
{
    state_builder_members(b, 4, 6);
    struct state_builder_table table = {.db = "d", .table = "m", .buckets = 2, .replication = 3};
    assert_int_equal(state_builder_table(b, &table), 0);
    state_builder_load(b, "d", "m", "moved");
    struct tablet *tablet = state_builder_find(b, "d", "m")->tablets[0];
    node_id old = tablet->replicas[1].node;
    node_id next = tablet_slot(tablet, 6) < 0 ? 6 : 5;
    move(b, COMMAND_REPLICA_ADD, tablet, next);
    struct command command = {.type = COMMAND_REPLICA_CATCH_UP};
    command.replica = (struct command_replica){tablet->id, next, 0};
    assert_int_equal(state_builder_apply(b, &command), 0);
    command = state_builder_replica_command(COMMAND_REPLICA_VERIFY, tablet, next, 1);
    assert_int_equal(state_builder_apply(b, &command), 0);
    move(b, COMMAND_REPLICA_REMOVE, tablet, old);
    assert_int_equal(tablet->replicas[1].node, 0);
    move(b, COMMAND_REPLICA_ADD, state_builder_find(b, "d", "m")->tablets[1],
         tablet_slot(state_builder_find(b, "d", "m")->tablets[1], 4) < 0 ? 4 : 1);
    struct command drain = {.type = COMMAND_NODE_DRAIN, .node = {2, 0, true}};
    assert_int_equal(state_builder_apply(b, &drain), 0);
    state_builder_members(b, 7, 7);
    struct command drop = {.type = COMMAND_NODE_DROP,
                           .node = {7, state_builder_epoch(b, 7), false}};
    assert_int_equal(state_builder_apply(b, &drop), 0);
}

static void run_retention(struct state_builder *b)
{
    struct state_builder_table table = {.db = "d", .table = "kept", .buckets = 1, .replication = 3};
    assert_int_equal(state_builder_table(b, &table), 0);
    table_id id = b->last.table;
    state_builder_load(b, "d", "kept", "kept-1");
    state_builder_load(b, "d", "kept", "kept-2");
    state_builder_elapse(b, 2000);
    version_t kept = 1;
    const struct command commands[] = {
        {.type = COMMAND_ALTER_TABLE,
         .alter_table = {.db = "d",
                         .table = "kept",
                         .retention = {.has_seconds = true, .seconds = 1, .versions = 1}}},
        {.type = COMMAND_SAVEPOINT_CREATE,
         .keep = {.table = id, .name = "s", .has_version = true, .version = kept}},
        {.type = COMMAND_HOLD_SET, .keep = {.table = id, .name = "h", .ttl_s = 60}},
        {.type = COMMAND_CLEAN_BEGIN, .clean_begin.table = id},
        {.type = COMMAND_CLEAN_END,
         .clean_end = {id, {.seq = 1, .horizon = 2, .kept_count = 1, .kept = &kept}}},
        {.type = COMMAND_JOB_REQUEST, .job_request = {.table = id, .kind = JOB_CLEAN, .keep = 1}},
    };
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++)
        assert_int_equal(state_builder_apply(b, &commands[i]), 0);
    struct command start = {.type = COMMAND_JOB_START, .job = {.table = id, .id = b->last.time_us}};
    assert_int_equal(state_builder_apply(b, &start), 0);
}

/* Builds a state that contains every kind of snapshot record. */
static void run_scenario(struct state_builder *b)
{
    state_builder_init(b);
    run_transactions(b);
    run_repair(b);
    run_statements(b);
    run_coordinators(b);
    run_data_loss(b);
    run_moves(b);
    run_retention(b);
}

/* Today's encoder writes the golden bytes, and replaying them gives the builder's state. */
static void check_log(const struct state_builder *b, const char *file)
{
    static uint8_t bytes[FILE_MAX];
    struct slice log = read_golden(file, &b->log, bytes);
    assert_true(slice_equal(log, slice_of(b->log.data, b->log.len)));
    struct state state;
    assert_int_equal(state_init(&state), 0);
    state_builder_replay(log, &state);
    assert_int_equal(state_hash(&state), state_hash(&b->state));
    state_close(&state);
}

static void test_golden_log(void **unused)
{
    (void)unused;
    struct state_builder b;
    run_scenario(&b);
    struct command command = {.type = COMMAND_SET_LIMITS,
                              .limits.limits = {7, 5, 1 << 20, 43200000, false}};
    assert_int_equal(state_builder_apply(&b, &command), 0);
    assert_int_equal(b.state.limits.running_txns_per_db_max, 7);
    check_log(&b, "commands-v1.bin");
    state_builder_close(&b);
}

static void test_golden_snapshot(void **unused)
{
    (void)unused;
    static uint8_t bytes[FILE_MAX];
    struct state_builder b;
    run_scenario(&b);
    struct buf fresh = BUF_INIT;
    state_encode(&b.state, &fresh);
    struct slice snapshot = read_golden("snapshot-v9.bin", &fresh, bytes);
    assert_true(slice_equal(snapshot, slice_of(fresh.data, fresh.len)));
    struct state state;
    assert_int_equal(state_init(&state), 0);
    assert_int_equal(state_decode(&state, snapshot, NULL), 0);
    state_builder_check(&state);
    assert_int_equal(state_hash(&state), state_hash(&b.state));
    state_close(&state);
    buf_close(&fresh);
    state_builder_close(&b);
}

static void test_golden_archive_rows(void **unused)
{
    (void)unused;
    static uint8_t bytes[FILE_MAX];
    struct state_builder b;
    state_builder_init(&b);
    state_builder_members(&b, 1, 3);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};
    assert_int_equal(state_builder_table(&b, &table), 0);
    state_builder_load(&b, "d", "t", "a");
    state_builder_load(&b, "d", "t", "ab");
    const struct txn *txns[] = {b.state.txns.finished.first, b.state.txns.finished.last};
    struct buf rows = BUF_INIT;
    txn_rows_encode(txns, 2, &rows);
    assert_true(slice_equal(read_golden("archive-txns-v1.bin", &rows, bytes),
                            slice_of(rows.data, rows.len)));
    buf_close(&rows);
    state_builder_close(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_golden_log),
        cmocka_unit_test(test_golden_snapshot),
        cmocka_unit_test(test_golden_archive_rows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
