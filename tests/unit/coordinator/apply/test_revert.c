/* SPDX-License-Identifier: Apache-2.0 */
/* The commit of a revert. Partition p has tablets 0 and 1, and q has tablet 2. Versions 1 to 3 write all. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/retention/clean_plan.h"
#include "coordinator/state/rebucket.h"
#include "coordinator/state/revert.h"
#include "tests/lib/state_builder.h"

enum { P = 0x3, ALL_SLOTS = 7 };

static struct state_builder b;
static struct health health;

static struct table *table(void)
{
    return state_builder_find(&b, "d", "t");
}

static const char *next_label(void)
{
    static char label[32];

    snprintf(label, sizeof label, "l%lu", b.state.next_txn);
    return label;
}

static void load(void)
{
    state_builder_load(&b, "d", "t", next_label());
}

static void open_table(bool unique)
{
    state_builder_init_at(&b, 2);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    assert_int_equal(
        state_builder_table(&b, &(struct state_builder_table){.db = "d",
                                                              .table = "t",
                                                              .buckets = 2,
                                                              .replication = 3,
                                                              .occ = true,
                                                              .unique = unique,
                                                              .partitions = "pq",
                                                              .partition_buckets = {2, 1}}),
        0);
    for (int i = 0; i < 3; i++)
        load();
}

static int teardown(void **state)
{
    (void)state;
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

/* Plans a revert of the rows in partition p. */
static int begin(version_t target, struct apply_result *result)
{
    struct revert_partition written = {table()->partitions.list[0].id, 20};

    b.intent.revert = (struct revert_intent){
        .version = target, .read = table()->visible, .partition_count = 1, .partitions = &written};
    const int err = state_builder_begin(&b, 1, "d", "t", next_label(), false);
    b.intent = (struct load_intent){0};
    *result = b.last;
    return err;
}

static void publish(txn_id txn)
{
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, txn, ALL_SLOTS), 0);
}

static int commit(struct apply_result begun)
{
    const int err = state_builder_done(&b, begun.txn, begun.rowset,
                                       table()->schema.key_model == KEY_UNIQUE ? P : 0, ALL_SLOTS);
    if (err == 0)
        publish(begun.txn);
    return err;
}

static int revert(version_t target)
{
    struct apply_result begun;
    const int err = begin(target, &begun);

    return err != 0 ? err : commit(begun);
}

static int restore(version_t parent)
{
    const int err = state_builder_apply(
        &b, &(struct command){
                .type = COMMAND_RESTORE,
                .restore = {.db = "d", .table = "t", .to = {.at = READ_VERSION, .value = parent}}});
    if (err == 0)
        publish(b.last.txn);
    return err;
}

static int issue(version_t horizon)
{
    return state_builder_apply(
        &b, &(struct command){.type = COMMAND_CLEAN_END,
                              .clean_end = {.table = table()->id,
                                            .record = {.seq = table()->retention.issued.seq + 1,
                                                       .horizon = horizon}}});
}

/* Makes the versions before `horizon` unreadable, and returns the horizon of the record that the leader plans. */
static version_t expire(version_t horizon)
{
    version_t kept[RETENTION_KEPT_MAX];
    struct retention record;
    struct command command = {.type = COMMAND_ACTION_REQUEST,
                              .action_request = {.table = table()->id,
                                                 .kind = ACTION_CLEAN,
                                                 .keep = table()->visible - horizon + 1}};

    assert_int_equal(state_builder_apply(&b, &command), 0);
    const struct table_retention *retention = &table()->retention;
    command = (struct command){
        .type = COMMAND_CLEAN_BEGIN,
        .clean_begin = {table()->id, retention->actions[retention->action_count - 1].id}};
    assert_int_equal(state_builder_apply(&b, &command), 0);
    assert_int_equal(retention->horizon, horizon);
    clean_plan_record(&(struct clean_view){.state = &b.state, .health = &health}, table(), horizon,
                      &record, kept);
    return record.horizon;
}

static void test_replicas_keep_the_tombstones_that_its_rows_depend_on(void **state)
{
    struct apply_result begun;

    (void)state;
    open_table(true);
    assert_int_equal(begin(2, &begun), 0);
    load(); /* neither conflicts, even under OCC */
    load();
    assert_int_equal(commit(begun), 0);
    state_builder_verify(&b);
    assert_int_equal(expire(5), 3);
    assert_int_equal(issue(5), TG_STALE);
    assert_int_equal(issue(3), 0);
    assert_int_equal(table()->retention.expired_restore, 0);
    assert_int_equal(expire(6), 6);
    assert_int_equal(issue(6), 0);
    assert_int_equal(table()->retention.expired_restore, 6);
    assert_int_equal(table()->retention.revert_count, 0);
}

static void test_commit_fails_after_its_pin_was_lost(void **state)
{
    struct apply_result begun;

    (void)state;
    open_table(true);
    assert_int_equal(begin(2, &begun), 0);
    load();
    assert_int_equal(issue(expire(4)), 0);
    assert_int_equal(commit(begun), TG_EXPIRED);
}

static void truncate_partition(const char *name)
{
    b.intent = (struct load_intent){.overwrite = true, .partitions = (char *)name};
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", next_label(), false), 0);
    b.intent = (struct load_intent){0};
    assert_int_equal(state_builder_done(&b, b.last.txn, b.last.rowset, 0, ALL_SLOTS), 0);
}

/* The other version is committed, but not always visible. */
static void test_commit_fails_after_a_replacement(void **state)
{
    static const char *const reasons[] = {"version 4 truncated or overwrote partition 'p'",
                                          "version 4 truncated or overwrote the table",
                                          "version 4 restored the table",
                                          "version 4 has already reverted it"};
    struct apply_result begun;

    for (int i = 0; i < 4; i++) {
        open_table(i % 2 == 0);
        assert_int_equal(begin(2, &begun), 0);
        if (i < 2)
            truncate_partition(i == 0 ? "p" : NULL);
        else
            assert_int_equal(i == 2 ? restore(3) : revert(2), 0);
        assert_int_equal(commit(begun), TG_CONFLICT);
        assert_non_null(strstr(b.last.msg.text, reasons[i]));
        assert_int_equal(table()->committed, 4);
        teardown(state);
    }
    open_table(false);
    truncate_partition("q");
    publish(b.last.txn);
    assert_int_equal(revert(2), 0);
    assert_int_equal(revert(4), TG_CONFLICT);
}

static void test_hidden_loads_follow_restores_and_expire(void **state)
{
    static const bool hidden[] = {[4] = true, [6] = true, [8] = true, [9] = false};

    (void)state;
    open_table(false);
    assert_int_equal(revert(2), 0);
    assert_true(table()->row_estimate == 70 && table()->partitions.list[0].changed == 4 &&
                table()->partitions.list[1].changed == 3);
    assert_int_equal(restore(3), 0);
    assert_int_equal(table()->row_estimate, 90);
    assert_int_equal(restore(4), 0);
    assert_int_equal(restore(2), 0);
    assert_int_equal(restore(6), 0);
    truncate_partition(NULL);
    publish(b.last.txn);
    for (version_t v = 0; v <= 9; v++)
        assert_int_equal(hidden_loads_has(&table()->retention.hidden, 2, v), hidden[v]);
    state_builder_verify(&b);
    assert_int_equal(issue(expire(9)), 0);
    assert_int_equal(table()->retention.hidden.count, 0);
}

static void test_load_stays_hidden_while_its_partition_is_in_the_bin(void **state)
{
    struct partition named = {.name = "p"};

    (void)state;
    open_table(false);
    assert_int_equal(revert(2), 0);
    const struct command drop = {.type = COMMAND_PARTITION_DROP,
                                 .partitions = {.table = table()->id,
                                                .partitions = {.count = 1, .list = &named},
                                                .recycle_s = 100}};
    assert_int_equal(state_builder_apply(&b, &drop), 0);
    publish(b.last.txn);
    truncate_partition(NULL);
    publish(b.last.txn);
    assert_true(hidden_loads_has(&table()->retention.hidden, 2, 6));
    assert_int_equal(restore(3), 0);
    assert_false(hidden_loads_has(&table()->retention.hidden, 2, 7));
}

static void test_hidden_loads_are_bounded(void **state)
{
    (void)state;
    open_table(false);
    for (int i = 0; i < HIDDEN_LOADS_MAX / 2; i++) {
        assert_int_equal(revert(table()->visible), 0);
        load();
    }
    const version_t all_hidden = table()->visible;
    assert_int_equal(revert(all_hidden), TG_REFUSED);
    assert_int_equal(revert(all_hidden - 1), 0); /* an undo needs no room */
    for (int i = 0; i < 2; i++) {
        assert_int_equal(restore(1), 0);
        assert_int_equal(restore(all_hidden), i == 0 ? 0 : TG_REFUSED);
    }
}

static int step_rebucketing(void)
{
    return state_builder_apply(
        &b, &(struct command){
                .type = COMMAND_REBUCKET_STEP,
                .rebucket = {.table = table()->id, .candidate_count = 3, .candidates = {1, 2, 3}}});
}

/* Partition p already has so many buckets. */
static void start_rebucketing(void)
{
    const struct command command = {
        .type = COMMAND_ACTION_REQUEST,
        .action_request = {.table = table()->id, .kind = ACTION_REBUCKET, .buckets = 2}};

    assert_int_equal(state_builder_apply(&b, &command), 0);
    assert_int_equal(step_rebucketing(), 0);
}

static struct apply_result begin_copy(void)
{
    b.intent.staged = rebucket_action(table())->copy.staged;
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", next_label(), false), 0);
    b.intent = (struct load_intent){0};
    return b.last;
}

static void test_rebucketing_makes_room(void **state)
{
    (void)state;
    open_table(false);
    while (revert(table()->visible) == 0)
        load();
    assert_non_null(strstr(b.last.msg.text, "recluster --buckets"));
    start_rebucketing();
    for (int partition = 0; partition < 2; partition++) {
        assert_int_equal(commit(begin_copy()), 0);
        assert_int_equal(step_rebucketing(), 0);
    }
    assert_null(rebucket_action(table()));
    assert_int_equal(issue(expire(table()->visible)), 0);
    assert_int_equal(table()->retention.hidden.count, 0);
}

/* The copy lacks the rows that the restore shows again. */
static void test_rebucketing_loses_to_a_restore_that_undoes_a_revert(void **state)
{
    (void)state;
    open_table(false);
    assert_int_equal(revert(2), 0);
    start_rebucketing();
    const struct apply_result copy = begin_copy();
    assert_int_equal(restore(3), 0);
    assert_int_equal(commit(copy), TG_CONFLICT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_replicas_keep_the_tombstones_that_its_rows_depend_on,
                                  teardown),
        cmocka_unit_test_teardown(test_commit_fails_after_its_pin_was_lost, teardown),
        cmocka_unit_test_teardown(test_commit_fails_after_a_replacement, teardown),
        cmocka_unit_test_teardown(test_hidden_loads_follow_restores_and_expire, teardown),
        cmocka_unit_test_teardown(test_load_stays_hidden_while_its_partition_is_in_the_bin,
                                  teardown),
        cmocka_unit_test_teardown(test_hidden_loads_are_bounded, teardown),
        cmocka_unit_test_teardown(test_rebucketing_makes_room, teardown),
        cmocka_unit_test_teardown(test_rebucketing_loses_to_a_restore_that_undoes_a_revert,
                                  teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
