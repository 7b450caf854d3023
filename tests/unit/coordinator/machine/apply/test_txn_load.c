/* SPDX-License-Identifier: Apache-2.0 */
/* Load reports and load failures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/state_builder.h"

static int setup(void **state)
{
    static struct state_builder builder;
    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 3);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 4, .replication = 3};
    assert_int_equal(state_builder_table(&builder, &table), 0);
    table.table = "all";
    table.write_all = true;
    assert_int_equal(state_builder_table(&builder, &table), 0);
    *state = &builder;
    return 0;
}
static int teardown(void **state)
{
    struct state_builder *builder = *state;
    state_builder_check(&builder->state);
    state_builder_close(builder);
    return 0;
}

static struct txn *begin(struct state_builder *b, const char *table, const char *label,
                         bool two_phase)
{
    assert_int_equal(state_builder_begin(b, 1, "d", table, label, two_phase), 0);
    return txn_table_find(&b->state.txns, b->last.txn);
}

/* A valid report for one bucket, for the test to modify. */
static struct command report(const struct state_builder *b, const struct txn *txn,
                             struct load_report_tablet *tablet)
{
    const struct txn_load *load = &txn->loads[0];
    const struct table *table = catalog_table_by_id(&b->state.catalog, load->table);
    *tablet = (struct load_report_tablet){
        .tablet = table->tablets[0]->id, .sealed = 7, .rows = 1, .bytes = 1};
    struct command command = {.type = COMMAND_LOAD_DONE};
    command.load_done.message = (struct msg_load_done){.node = load->key.node,
                                                       .epoch = load->key.epoch,
                                                       .request_id = load->key.request,
                                                       .txn = txn->id,
                                                       .rowset = load->rowset,
                                                       .placement_epoch = load->placement_epoch,
                                                       .finish = LOAD_FINISH_COMMIT,
                                                       .rows = 1,
                                                       .tablet_count = 1,
                                                       .tablets = tablet};
    return command;
}

static void test_report_commits_single_load(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", false);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 3, 7), 0);
    assert_int_equal(b->last.txn_state, TXN_COMMITTED);
    assert_int_equal(txn->state, TXN_COMMITTED);
    assert_int_equal(txn->loads[0].rows, 20);
    assert_int_equal(txn->loads[0].tablet_count, 2);
    assert_int_equal(txn_table_version(txn, txn->loads[0].table), 1);
    /* A retry gets the same result and has no effect. */
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 3, 7), 0);
    assert_true(b->last.repeated);
    assert_int_equal(state_builder_find(b, "d", "t")->committed, 1);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 7), 0);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 3, 7), 0);
    assert_int_equal(b->last.txn_state, TXN_VISIBLE);
}

static void test_report_precommits_two_phase_load(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", true);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 15, 3), 0);
    assert_int_equal(txn->state, TXN_PRECOMMITTED);
    assert_int_equal(state_builder_find(b, "d", "t")->committed, 0);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 15, 3), 0);
    assert_true(b->last.repeated);
}

static void test_empty_load_creates_version(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", false);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 0, 7), 0);
    assert_int_equal(txn->state, TXN_COMMITTED);
    assert_int_equal(txn->publish_count, 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 0), 0);
    const struct table *table = state_builder_find(b, "d", "t");
    assert_int_equal(table->visible, 1);
    assert_int_equal(table->tablets[0]->touched_count, 0);
    assert_true(txn->confirmed);
}

static void test_every_tablet_needs_quorum(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", false);
    const struct state *now = &b->state;
    uint64_t before[] = {now->seq, now->timestamp_us, now->batch_next_us, state_hash(now)};
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 3, 4), TG_QUORUM);
    tablet_id tablet = state_builder_find(b, "d", "t")->tablets[0]->id;
    char text[200];
    snprintf(text, sizeof text,
             "Failed to commit txn %llu, cause tablet %llu succ replica num 1 < load required "
             "replica num 2. table t,",
             (unsigned long long)txn->id, (unsigned long long)tablet);
    assert_memory_equal(b->last.msg.text, text, strlen(text));
    /* Only the timestamp and the command count changed. */
    uint64_t after[] = {now->seq, now->timestamp_us, now->batch_next_us};
    b->state.seq = before[0];
    b->state.timestamp_us = before[1];
    b->state.batch_next_us = before[2];
    assert_int_equal(state_hash(now), before[3]);
    b->state.seq = after[0];
    b->state.timestamp_us = after[1];
    b->state.batch_next_us = after[2];
    assert_int_equal(txn->state, TXN_PREPARE);
    assert_int_equal(txn->loads[0].state, LOAD_RUNNING);
    assert_null(txn->loads[0].tablets);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 3, 5), 0);
}

static void test_write_quorum_all(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "all", "l", false);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 1, 3), TG_QUORUM);
    assert_non_null(strstr(b->last.msg.text, "succ replica num 2 < load required replica num 3"));
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 1, 7), 0);
}

/* Rule 3: the replica that missed the first load is not in the quorum of the second. */
static void test_lagging_replica_is_not_in_quorum(void **state)
{
    struct state_builder *b = *state;
    struct txn *first = begin(b, "t", "a", false);
    assert_int_equal(state_builder_done(b, first->id, first->loads[0].rowset, 1, 3), 0);
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[0];
    assert_true(tablet->replicas[2].lagging);
    assert_int_equal(tablet->replicas[2].first_missing, 1);
    assert_int_equal(tablet_lagging(tablet), 4);

    struct txn *second = begin(b, "t", "b", false);
    assert_int_equal(state_builder_done(b, second->id, second->loads[0].rowset, 1, 5), TG_QUORUM);
    assert_non_null(strstr(b->last.msg.text, "is lagging"));
    assert_int_equal(state_builder_done(b, second->id, second->loads[0].rowset, 2, 5), 0);
}

static void test_invalid_report_fails(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", false);
    struct load_report_tablet tablet;
    struct command valid = report(b, txn, &tablet);
    struct load_report_tablet two[2];
    for (int i = 0; i < 10; i++) {
        struct command bad = report(b, txn, &tablet);
        struct msg_load_done *message = &bad.load_done.message;
        int expected = TG_INVALID;
        switch (i) {
        case 0:
            tablet.tablet = state_builder_find(b, "d", "all")->tablets[0]->id;
            break;
        case 1:
            tablet.tablet = 999999;
            break;
        case 2:
            tablet.sealed = 8 | 7;
            break;
        case 3:
            two[0] = two[1] = tablet;
            message->tablets = two;
            message->tablet_count = 2;
            break;
        case 4:
            message->request_id++;
            break;
        case 5:
            message->epoch--;
            expected = TG_FENCED;
            break;
        case 6:
            message->placement_epoch++;
            expected = TG_STALE;
            break;
        case 7:
            message->finish = LOAD_FINISH_PRECOMMIT;
            break;
        case 8:
            message->rowset++;
            break;
        case 9:
            message->txn = 55;
            expected = TG_TXN_NOT_FOUND;
            break;
        }
        assert_int_equal(state_builder_apply(b, &bad), expected);
        assert_int_equal(txn->state, TXN_PREPARE);
    }
    valid = report(b, txn, &tablet);
    assert_int_equal(state_builder_apply(b, &valid), 0);
}

static void test_report_from_old_epoch_fails(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", false);
    struct command again = {.type = COMMAND_PARTICIPANT_REGISTER};
    const struct participant_info *participant = participants_find(&b->state.participants, 1);
    memcpy(again.participant.message.node_uuid, participant->uuid, UUID_BYTES);
    again.participant.message.previous_nonce = participant->nonce;
    again.participant.message.new_nonce = 999;
    assert_int_equal(state_builder_apply(b, &again), 0);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 1, 7), TG_FENCED);
}

static void test_report_after_drop_table_fails(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", false);
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "t", false, false), 0);
    assert_int_equal(state_builder_done(b, txn->id, txn->loads[0].rowset, 1, 7), TG_NOT_FOUND);
    assert_string_equal(b->last.msg.text, "table not found, tableName=t");
    assert_int_equal(state_builder_failed(b, txn->id, txn->loads[0].rowset, "gone"), 0);
    assert_int_equal(txn->state, TXN_ABORTED);
    assert_int_equal(HASH_CNT(hh, b->state.catalog.tables), 1);
}

static void test_failed_load_aborts(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", true);
    rowset_id rowset = txn->loads[0].rowset;
    assert_int_equal(state_builder_failed(b, txn->id, rowset, "too many filtered rows"), 0);
    assert_int_equal(b->last.txn_state, TXN_ABORTED);
    assert_string_equal(txn->reason, "too many filtered rows");
    assert_int_equal(state_builder_failed(b, txn->id, rowset, "again"), 0);
    assert_true(b->last.repeated);
    assert_string_equal(txn->reason, "too many filtered rows");
    assert_int_equal(state_builder_done(b, txn->id, rowset, 1, 7), TG_TXN_ABORTED);
    assert_non_null(strstr(b->last.msg.text, "too many filtered rows"));
}

/* Rule 11: a failure reported after the commit returns the real outcome. */
static void test_late_failure_returns_outcome(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = begin(b, "t", "l", true);
    rowset_id rowset = txn->loads[0].rowset;
    assert_int_equal(state_builder_done(b, txn->id, rowset, 1, 7), 0);
    assert_int_equal(state_builder_failed(b, txn->id, rowset, "no answer"), 0);
    assert_int_equal(b->last.txn_state, TXN_PRECOMMITTED);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn->id), 0);
    assert_int_equal(state_builder_failed(b, txn->id, rowset, "no answer"), 0);
    assert_int_equal(b->last.txn_state, TXN_COMMITTED);
}

static void test_failed_load_makes_abort_only(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
    struct txn *txn = txn_table_find(&b->state.txns, b->last.txn);
    assert_int_equal(state_builder_load_start(b, 1, txn->id, "d", "t"), 0);
    rowset_id valid = b->last.rowset;
    assert_int_equal(state_builder_load_start(b, 2, txn->id, "d", "t"), 0);
    rowset_id bad = b->last.rowset;
    assert_int_equal(state_builder_done(b, txn->id, valid, 1, 7), 0);
    assert_int_equal(b->last.txn_state, TXN_PREPARE);
    /* The load has failed, but the transaction stays open until the client aborts it. */
    for (int i = 0; i < 2; i++) {
        assert_int_equal(state_builder_failed(b, txn->id, bad, "cut off"), TG_TXN_ABORTED);
        assert_int_equal(b->last.txn_state, TXN_PREPARE);
        assert_int_equal(b->last.repeated, i == 1);
    }
    assert_true(txn->failed);
    txn_id id = txn->id;
    state_builder_restore(b);
    txn = txn_table_find(&b->state.txns, id);
    for (int i = 0; i < 2; i++) {
        enum command_type type = i == 0 ? COMMAND_TXN_PRECOMMIT : COMMAND_TXN_COMMIT;
        assert_int_equal(state_builder_finish(b, type, txn->id), TG_TXN_STATE);
        assert_non_null(strstr(b->last.msg.text, "can only be aborted, load 2 failed: cut off"));
    }
    assert_int_equal(state_builder_load_start(b, 2, txn->id, "d", "t"), TG_TXN_STATE);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, txn->id), 0);
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
}

/* Commits a load that deletes keys, as the next batch of the job unless that is 0. */
static int delete_keys(struct state_builder *b, uint64_t job, version_t lookup_version)
{
    struct load_report_tablet tablet;
    char label[LABEL_BYTES];

    state_builder_restore(b);
    snprintf(label, sizeof label, "l%u", (unsigned)b->state.seq);
    struct command done = report(b, begin(b, "u", label, false), &tablet);
    const int64_t offset = b->state.jobs.list[0].cursors[0].offset;
    struct job_range range = {.from = offset, .to = offset + 1};
    done.load_done.message.finish = LOAD_FINISH_COMMIT;
    done.load_done.batch =
        (struct job_batch){.job = job, .generation = 1, .range_count = 1, .ranges = &range};
    done.load_done.deletes = true;
    done.load_done.lookup_version = lookup_version;
    return state_builder_apply(b, &done);
}

static void test_lookup_ignores_deletes_of_its_job(void **state)
{
    struct state_builder *b = *state;
    const struct state_builder_table table = {
        .db = "d", .table = "u", .buckets = 1, .replication = 3, .unique = true};
    assert_int_equal(state_builder_table(b, &table), 0);
    struct table *u = state_builder_find(b, "d", "u");
    u->schema.merge_on_write = true;
    struct job_target target = {.table = u->id, .name = "u"};
    const struct command create = {
        .type = COMMAND_LOAD_JOB_CREATE,
        .job.job = {.db = u->db,
                    .name = "j",
                    .owner = "root",
                    .target_count = 1,
                    .targets = &target,
                    .limits = {.batch_seconds = 1, .batch_rows = 1, .batch_bytes = 1}}};
    assert_int_equal(state_builder_apply(b, &create), 0);
    const uint64_t job = b->state.seq;
    const struct command position = {
        .type = COMMAND_LOAD_JOB_POSITION,
        .job_step.batch = {
            .job = job, .generation = 1, .range_count = 1, .ranges = &(struct job_range){0}}};
    assert_int_equal(state_builder_apply(b, &position), 0);

    for (int i = 0; i < 2; i++)
        assert_int_equal(delete_keys(b, 0, 0), 0);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(delete_keys(b, job, 1), TG_CONFLICT);
        assert_int_equal(delete_keys(b, job, 2), 0);
        assert_int_equal(delete_keys(b, 0, 2), TG_CONFLICT);
    }
}

/* The ingest node may not know that its report was applied. Its client then sees a failure and
 * retries the load, so the first attempt must not commit. */
static void test_done_load_can_still_fail(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
    struct txn *txn = txn_table_find(&b->state.txns, b->last.txn);
    assert_int_equal(state_builder_load_start(b, 1, txn->id, "d", "t"), 0);
    rowset_id rowset = b->last.rowset;
    assert_int_equal(state_builder_done(b, txn->id, rowset, 1, 7), 0);
    assert_int_equal(state_builder_failed(b, txn->id, rowset, "no answer"), TG_TXN_ABORTED);
    assert_true(txn->failed);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn->id), TG_TXN_STATE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_report_commits_single_load),
        TEST(test_report_precommits_two_phase_load),
        TEST(test_empty_load_creates_version),
        TEST(test_every_tablet_needs_quorum),
        TEST(test_write_quorum_all),
        TEST(test_lagging_replica_is_not_in_quorum),
        TEST(test_invalid_report_fails),
        TEST(test_report_from_old_epoch_fails),
        TEST(test_report_after_drop_table_fails),
        TEST(test_failed_load_aborts),
        TEST(test_late_failure_returns_outcome),
        TEST(test_failed_load_makes_abort_only),
        TEST(test_lookup_ignores_deletes_of_its_job),
        TEST(test_done_load_can_still_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
