/* SPDX-License-Identifier: Apache-2.0 */
/* Load leases and the LOAD command (rule 24: a leased id begins once). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "sql/parser/statement.h"
#include "tests/lib/state_builder.h"

enum { IDS = 4 };

static struct state_builder b;
static txn_id first;        /* of a lease of d.t to participant 1 */
static struct command load; /* of its second id */

static void renew(const char *label, bool two_phase)
{
    assert_int_equal(state_builder_lease(&b, 1, "d", "t", IDS), 0);
    first = b.last.first_leased;
    command_close(&load);
    load = state_builder_load_command(&b, first + 1, label, two_phase);
}

static int setup(void **state)
{
    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    for (const char *name = "t\0u\0"; *name != '\0'; name += 2)
        state_builder_table(&b, &(struct state_builder_table){
                                    .db = "d", .table = name, .buckets = 1, .replication = 3});
    state_builder_participants(&b, 4, 4);
    b.reachability.known = true;
    renew("l", false);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    command_close(&load);
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

static int cancel(uint64_t finished_before)
{
    const struct command command = state_builder_cancel_command(&load, finished_before);
    return state_builder_apply(&b, &command);
}

static void check_refused(int err)
{
    const txn_id id = load.load.done.message.txn;
    const uint32_t running = catalog_database(&b.state.catalog, "d")->running_txns;

    assert_int_equal(state_builder_apply(&b, &load), err);
    assert_false(b.last.needs_archive);
    assert_null(txn_table_find(&b.state.txns, id));
    assert_int_equal(catalog_database(&b.state.catalog, "d")->running_txns, running);
}

static void test_load_begins_and_reports_once(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(state_builder_apply(&b, &load), 0);
        assert_true(b.last.repeated == i && b.last.txn == first + 1);
        assert_int_equal(b.last.txn_state, TXN_VISIBLE);
        state_builder_restore(&b);
    }
    assert_int_equal(state_builder_find(&b, "d", "t")->committed, 1);
    assert_int_equal(cancel(0), 0);
    assert_int_equal(b.last.txn_state, TXN_VISIBLE);

    renew("m", true);
    assert_int_equal(state_builder_apply(&b, &load), 0);
    assert_int_equal(b.last.txn_state, TXN_PRECOMMITTED);
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, first + 1), 0);
    assert_int_equal(state_builder_begin(&b, 2, "d", "t", "n", false), 0);
    assert_int_equal(b.last.txn, first + IDS);
}

static void test_load_is_checked_like_a_begin_and_a_report(void **state)
{
    struct msg_load_done *report = &load.load.done.message;
    struct command limits = {.type = COMMAND_SET_LIMITS,
                             .limits.limits = {.running_txns_per_db_max = 1,
                                               .unpublished_per_table_max = 10,
                                               .label_memory_max = 1 << 20,
                                               .label_keep_ms = 100000}};
    (void)state;
    report->tablets[0].sealed = 1;
    check_refused(TG_QUORUM);
    report->tablets[0].sealed = 7;
    report->rowset++;
    check_refused(TG_INVALID);
    report->rowset--;
    strcpy(load.load.begin.user, "dropped");
    check_refused(TG_REFUSED);
    strcpy(load.load.begin.user, "root");
    strcpy(load.load.begin.table, "u");
    check_refused(TG_INVALID);
    strcpy(load.load.begin.table, "t");
    load.load.begin.commit_options.condition.has_version = true;
    check_refused(TG_INVALID);
    load.load.begin.commit_options.condition.has_version = false;
    load.load.begin.key = (struct request_key){2, state_builder_epoch(&b, 2), 1};
    check_refused(TG_INVALID);

    assert_int_equal(state_builder_apply(&b, &limits), 0);
    renew("l", false);
    assert_int_equal(state_builder_begin(&b, 2, "d", "t", "l", false), 0);
    check_refused(TG_LABEL_EXISTS);
    strcpy(load.load.begin.label, "m");
    check_refused(TG_LIMIT);
}

/* Otherwise the aborted one would count as the newest, and the label could commit twice. */
static void test_ids_of_a_label_ascend(void **state)
{
    (void)state;
    assert_int_equal(state_builder_begin(&b, 2, "d", "t", "l", false), 0);
    const txn_id later = b.last.txn;
    assert_int_equal(state_builder_failed(&b, later, b.last.rowset, "gone"), 0);
    check_refused(TG_STALE);
    assert_int_equal(state_builder_evict(&b, later), 0);
    check_refused(TG_STALE);
}

static void test_ids_are_open_until_the_lease_ends(void **state)
{
    (void)state;
    state_builder_load(&b, "d", "t", "later");
    assert_int_equal(b.state.txn_low_water, first);
    state_builder_restore(&b);
    assert_false(state_staged_is_garbage(&b.state, first + 1, false));
    assert_false(state_txn_is_evicted(&b.state, first + 1));
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, first + 1), TG_TXN_NOT_FOUND);

    state_builder_elapse(&b, LOAD_LEASE_MS);
    assert_int_equal(b.state.txn_low_water, b.state.next_txn);
    assert_true(state_staged_is_garbage(&b.state, first + 1, false));
    check_refused(TG_STALE);
    assert_int_equal(cancel(0), 0);
    assert_int_equal(b.last.txn_state, TXN_UNKNOWN);
}

static void test_cancelled_id_never_begins(void **state)
{
    (void)state;
    assert_int_equal(cancel(0), 0);
    assert_int_equal(b.last.txn_state, TXN_UNKNOWN);
    state_builder_restore(&b);
    check_refused(TG_STALE);
    assert_true(state_staged_is_garbage(&b.state, first + 1, false));

    /* A late copy of the cancellation must spare the same request's begin. */
    assert_int_equal(state_builder_apply(&b, &(struct command){.type = COMMAND_TXN_BEGIN,
                                                               .begin = load.load.begin}),
                     0);
    const struct txn *txn = txn_table_find(&b.state.txns, b.last.txn);
    assert_int_equal(cancel(0), 0);
    assert_int_equal(txn->state, TXN_PREPARE);

    for (txn_id id = first; id < first + IDS; id += 1 + (id == first)) {
        assert_int_equal(b.state.load_leases.count, 1);
        load.load.done.message.txn = id;
        assert_int_equal(cancel(0), 0);
    }
    assert_int_equal(b.state.load_leases.count, 0);
}

static void test_evicted_load_is_not_taken_for_unused(void **state)
{
    const struct command command = state_builder_cancel_command(&load, 0);
    struct apply_result result;
    (void)state;
    assert_int_equal(state_builder_apply(&b, &load), 0);
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, first + 1, 7), 0);
    assert_true(state_archived_result(&b.state, &command, txn_table_find(&b.state.txns, first + 1),
                                      &result));
    assert_true(result.err == 0 && result.txn_state == TXN_VISIBLE);
    assert_int_equal(state_builder_evict(&b, first + 1), 0);
    check_refused(TG_STALE);
    assert_int_equal(cancel(0), TG_BUSY);
    assert_true(b.last.needs_archive);

    assert_true(state_archived_result(&b.state, &command, NULL, &result));
    assert_true(result.err == 0 && result.txn_state == TXN_UNKNOWN);
    b.state.txns.evicted_labels.losses++;
    assert_true(state_archived_result(&b.state, &command, NULL, &result));
    assert_int_equal(result.err, TG_TXN_NOT_FOUND);
    b.state.txns.evicted_labels.losses--;
}

static void test_change_of_the_plan_ends_the_lease(void **state)
{
    static const char ALTER[] = "ALTER TABLE t ADD COLUMN c INT";
    const struct table *table = state_builder_find(&b, "d", "t");
    const struct table *other = state_builder_find(&b, "d", "u");
    const tablet_id tablet = table->tablets[0]->id;
    struct statement stmt;
    (void)state;
    assert_int_equal(statement_parse(ALTER, strlen(ALTER), &stmt, NULL), 0);
    const struct command changes[] = {
        {COMMAND_ALTER_COLUMNS, .alter_schema = {.db = "d", .table = "t", .change = stmt.change}},
        {COMMAND_SET_TIME_ZONE, .time_zone.name = "+08:00"},
        {COMMAND_REPLICA_ADD, .move = {tablet, 4, table->placement_epoch}},
        {COMMAND_REPLICA_CATCH_UP, .replica = {.tablet = tablet, .node = 4}},
        {COMMAND_ACTION_REQUEST,
         .action_request = {.table = table->id, .kind = ACTION_REBUCKET, .buckets = 2}}};

    assert_int_equal(
        state_builder_apply(&b, &(struct command){COMMAND_ACTION_REQUEST,
                                                  .action_request = {.table = other->id,
                                                                     .kind = ACTION_REBUCKET,
                                                                     .buckets = 2}}),
        0);
    assert_int_equal(b.state.load_leases.count, 1);
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        renew("l", false);
        if (state_builder_apply(&b, &changes[i]) != 0)
            fail_msg("change %zu: %s", i, b.last.msg.text);
        assert_int_equal(b.state.load_leases.count, 0);
        check_refused(TG_STALE);
    }
    statement_close(&stmt);
    assert_int_equal(state_builder_lease(&b, 1, "d", "t", IDS), TG_REFUSED);
}

static void test_lagging_restart_and_drop_end_the_lease(void **state)
{
    const struct participant_info *node = participants_find(&b.state.participants, 1);
    struct command restart = {
        .type = COMMAND_PARTICIPANT_REGISTER,
        .participant = {.message = {.previous_nonce = node->nonce, .new_nonce = 999},
                        .feature_level = FEATURE_LEVEL_MAX}};
    (void)state;
    memcpy(restart.participant.message.node_uuid, node->uuid, UUID_BYTES);
    assert_int_equal(state_builder_begin(&b, 2, "d", "t", "m", false), 0);
    assert_int_equal(state_builder_done(&b, b.last.txn, b.last.rowset, 1, 3), 0);
    check_refused(TG_STALE);

    renew("l", false);
    assert_int_equal(state_builder_apply(&b, &restart), 0);
    check_refused(TG_FENCED);
    assert_true(state_staged_is_garbage(&b.state, first + 1, false));

    renew("l", false);
    assert_int_equal(state_builder_name(&b, COMMAND_DROP_TABLE, "d", "t", false, false), 0);
    assert_int_equal(b.state.load_leases.count, 0);
}

static void test_leases_are_limited(void **state)
{
    (void)state;
    state_builder_table(&b,
                        &(struct state_builder_table){
                            .db = "d", .table = "o", .buckets = 1, .replication = 1, .occ = true});
    assert_int_equal(state_builder_lease(&b, 1, "d", "o", 1), TG_REFUSED);
    for (unsigned i = 1; i < LOAD_LEASES_PER_NODE_MAX; i++)
        assert_int_equal(state_builder_lease(&b, 1, "d", "t", 1), 0);
    assert_int_equal(state_builder_lease(&b, 1, "d", "t", 1), TG_LIMIT);
    assert_int_equal(state_builder_lease(&b, 2, "d", "t", 1), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_ids_are_open_until_the_lease_ends),
        TEST(test_load_begins_and_reports_once),
        TEST(test_load_is_checked_like_a_begin_and_a_report),
        TEST(test_ids_of_a_label_ascend),
        TEST(test_cancelled_id_never_begins),
        TEST(test_evicted_load_is_not_taken_for_unused),
        TEST(test_change_of_the_plan_ends_the_lease),
        TEST(test_lagging_restart_and_drop_end_the_lease),
        TEST(test_leases_are_limited),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
