/* SPDX-License-Identifier: Apache-2.0 */
/* The life of partitions in the replicated state, and the plan for dynamic ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/calendar.h"
#include "coordinator/leader/retention/partition_plan.h"
#include "coordinator/leader/txn/txn_plan.h"
#include "coordinator/machine/state/partitions.h"
#include "sql/parser/statement.h"
#include "tests/lib/state_builder.h"

#define DAY_MS               UINT64_C(86400000)
#define TWO_DAYS             "FROM ('2040-02-28') TO ('2040-03-01') INTERVAL 1 DAY"
#define DYNAMIC(name, value) "'dynamic_partition." #name "'='" #value "',"

static struct state_builder b;

/* Noon on Wednesday, 2040-02-29, long after the clock was set. */
static int setup(void **state)
{
    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    b.now_us = ((uint64_t)calendar_days(2040, 2, 19) * DAY_MS + DAY_MS / 2) * 1000;
    for (int day = 0; day < 10; day++)
        state_builder_elapse(&b, DAY_MS);
    return state_builder_db(&b, "d");
}

static int teardown(void **state)
{
    (void)state;
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

static struct table *table(void)
{
    return state_builder_find(&b, "d", "t");
}

/* Each partition has one bucket. */
static void create(const char *partitions, const char *properties)
{
    char text[1024];
    struct statement stmt;

    snprintf(text, sizeof text,
             "CREATE TABLE t (k DATETIME) PARTITION BY RANGE(k) (%s) PROPERTIES (%s)", partitions,
             properties);
    assert_int_equal(statement_parse(text, strlen(text), &stmt, NULL), 0);
    struct command command = {.type = COMMAND_CREATE_TABLE,
                              .create_table = {.db = "d",
                                               .table = "t",
                                               .schema = stmt.schema,
                                               .partitions = stmt.partitions,
                                               .dynamic = stmt.dynamic,
                                               .bucket_count = 1,
                                               .replication = 3,
                                               .retention.has_seconds = true,
                                               .candidate_count = 3,
                                               .candidates = {1, 2, 3}}};
    state_builder_name(&b, COMMAND_DROP_TABLE, "d", "t", true, false);
    assert_int_equal(state_builder_apply(&b, &command), 0);
    statement_close(&stmt);
}

static int apply_and_publish(const struct command *command)
{
    int err = state_builder_apply(&b, command);
    return err != 0 || b.last.txn == 0
               ? err
               : state_builder_publish(&b, COMMAND_TXN_VISIBLE, b.last.txn, 7);
}

static int change_first(enum command_type type, bool force)
{
    return apply_and_publish(&(struct command){
        .type = type,
        .partitions = {
            .table = table()->id,
            .force = force,
            .partitions = {.count = 1, .list = &(struct partition){.name = "P_20400228"}}}});
}

static struct apply_result begin(const char *label)
{
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", label, true), 0);
    return b.last;
}

static txn_id precommit(const char *label, uint64_t partitions)
{
    struct apply_result load = begin(label);
    assert_int_equal(state_builder_done(&b, load.txn, load.rowset, partitions, 7), 0);
    return load.txn;
}

/* Releases every version but the latest and `kept`, unless that is 0. */
static void clean(version_t kept)
{
    struct retention record = {.seq = table()->retention.issued.seq + 1,
                               .horizon = table()->visible,
                               .kept_count = kept > 0,
                               .kept = &kept};

    assert_int_equal(state_builder_apply(&b, &(struct command){.type = COMMAND_CLEAN_BEGIN,
                                                               .clean_begin.table = table()->id}),
                     0);
    assert_int_equal(state_builder_apply(&b, &(struct command){.type = COMMAND_CLEAN_END,
                                                               .clean_end = {table()->id, record}}),
                     0);
    state_builder_verify(&b);
}

static void test_drop_and_open_transactions(void **state)
{
    (void)state;
    create(TWO_DAYS, "");
    txn_id affected = precommit("a", 3);
    txn_id other = precommit("b", 2);
    struct apply_result running = begin("c");

    assert_int_equal(change_first(COMMAND_PARTITION_DROP, false), TG_REFUSED);
    assert_int_equal(change_first(COMMAND_PARTITION_DROP, true), 0);
    assert_false(txn_writes_purged_tablet(&b.state, txn_table_find(&b.state.txns, affected)));
    clean(0);
    assert_true(txn_writes_purged_tablet(&b.state, txn_table_find(&b.state.txns, affected)));
    assert_false(txn_writes_purged_tablet(&b.state, txn_table_find(&b.state.txns, other)));
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, affected), TG_NOT_FOUND);
    assert_int_equal(state_builder_done(&b, running.txn, running.rowset, 1, 7), TG_NOT_FOUND);
    assert_int_equal(table()->tablet_count, 2);
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, affected), 0);
    assert_int_equal(table()->tablet_count, 1);
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, other), 0);
}

static void test_kept_version_keeps_tablets(void **state)
{
    (void)state;
    create(TWO_DAYS, "");
    state_builder_load(&b, "d", "t", "a");
    tablet_id tablet = table()->tablets[0]->id;
    assert_int_equal(change_first(COMMAND_PARTITION_DROP, false), 0);
    assert_int_equal(table()->row_estimate, 10);
    clean(1);
    assert_non_null(catalog_tablet(&b.state.catalog, tablet));
    clean(0);
    assert_null(catalog_tablet(&b.state.catalog, tablet));
}

/* Declaring data lost must not revive truncated rows, nor discard those of other partitions. */
static void test_truncation_is_per_partition(void **state)
{
    (void)state;
    create(TWO_DAYS, "");
    state_builder_load(&b, "d", "t", "a");
    assert_int_equal(change_first(COMMAND_PARTITION_TRUNCATE, false), 0);
    state_builder_load(&b, "d", "t", "b");
    clean(0);
    assert_int_equal(tablet_last_truncation(table()->tablets[0]), 2);
    assert_int_equal(tablet_last_truncation(table()->tablets[1]), 0);
    assert_int_equal(table()->row_estimate, 30);
}

static int restore_to(version_t version)
{
    return apply_and_publish(&(struct command){
        .type = COMMAND_RESTORE,
        .restore = {.db = "d", .table = "t", .to = {.at = READ_VERSION, .value = version}}});
}

static void test_restore_returns_and_drops_partitions(void **state)
{
    (void)state;
    create(TWO_DAYS, "");
    state_builder_load(&b, "d", "t", "a");
    assert_int_equal(change_first(COMMAND_PARTITION_DROP, false), 0);
    assert_int_equal(restore_to(1), 0);
    assert_int_equal(table()->row_estimate, 20);
    assert_int_equal(tablet_last_touched(table()->tablets[1]), 1);
    txn_id txn = precommit("b", 1);
    assert_int_equal(restore_to(2), TG_REFUSED);
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, txn), 0);
    assert_int_equal(restore_to(2), 0);
    state_builder_verify(&b);
    for (version_t v = 1; v <= 4; v++)
        assert_int_equal(partition_exists_at(&table()->partitions.list[0], v), v % 2);
    clean(2);
    assert_int_equal(table()->tablet_count, 1);
}

static void test_daily_restores_leave_no_state(void **state)
{
    (void)state;
    create(TWO_DAYS, "");
    for (int day = 1; day <= 365; day++) {
        assert_int_equal(change_first(COMMAND_PARTITION_DROP, false), 0);
        assert_int_equal(restore_to(table()->visible - 1), 0);
        if (day % 73 == 0)
            clean(0);
    }
    assert_int_equal(table()->partitions.list[0].gap_count + table()->retention.restore_count, 0);
}

static void test_plan_of_large_table(void **state)
{
    (void)state;
    create("FROM ('2040-01-01') TO ('2043-01-01') INTERVAL 1 DAY", "");
    txn_id txn = precommit("a", 6);
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, txn), 0);
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, txn, 7), 0);
    struct apply_result load = begin("b");
    const struct partition *list = table()->partitions.list;
    partition_id known[] = {list[3].id, list[501].id, list[900].id};
    const struct wanted_partitions all = {0};
    const struct wanted_partitions some = {.from = list[500].ranges->from,
                                           .to = list[502].ranges->to,
                                           .known_count = 3,
                                           .known = known};
    const struct {
        const struct wanted_partitions *wanted;
        uint32_t tablets;
    } cases[] = {{NULL, 2}, {&some, 5}, {&all, 1096}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct msg_txn_begin_reply plan;
        msg_txn_begin_reply_init(&plan);
        assert_int_equal(txn_plan_fill(&b.state, txn_table_find(&b.state.txns, load.txn),
                                       load.rowset, cases[i].wanted, &plan),
                         0);
        assert_int_equal(plan.tablet_count, cases[i].tablets);
        assert_int_equal(plan.has_more_partitions, cases[i].wanted != &all);
        msg_txn_begin_reply_close(&plan);
    }
}

/* ---- Dynamic partitions ---- */

static void collect(void *data, const struct command *command)
{
    command_encode(command, data);
}

static struct buf plan_at(uint64_t wall_us)
{
    static struct health health;
    struct clean_view view = {
        .state = &b.state, .health = &health, .elapsed_ms = b.state.elapsed_ms};
    struct dynamic_policy policy;
    struct buf commands = BUF_INIT;

    assert_int_equal(dynamic_policy_parse(&table()->dynamic, &table()->partitions, &table()->schema,
                                          &policy, NULL),
                     0);
    partition_plan(&view, table(), &policy, NULL, wall_us, collect, &commands);
    return commands;
}

static void assert_result(struct buf commands, const char *expected)
{
    struct buf names = BUF_INIT;
    struct command command;
    struct cursor cursor;

    cursor_init(&cursor, commands.data, commands.len);
    for (; command_decode(&cursor, &command) == 0; command_close(&command))
        apply_and_publish(&command);
    for (uint32_t i = 0; i < table()->partitions.count; i++)
        if (table()->partitions.list[i].dropped == 0)
            buf_printf(&names, "%s%s", names.len > 0 ? " " : "", table()->partitions.list[i].name);
    assert_string_equal(buf_cstr(&names), expected);
    buf_close(&names);
    buf_close(&commands);
}

static void pass_days(uint64_t wall, uint64_t elapsed)
{
    b.now_us += (wall - elapsed) * DAY_MS * 1000;
    state_builder_elapse(&b, elapsed * DAY_MS + 1);
}

static void test_windows(void **state)
{
    static const char *const cases[][2] = {
        {DYNAMIC(time_unit, HOUR) DYNAMIC(end, 1), "p2040022912 p2040022913"},
        {DYNAMIC(time_unit, WEEK) DYNAMIC(end, 1), "p2040_10 p2040_11"},
        {DYNAMIC(time_unit, WEEK) DYNAMIC(end, 0) DYNAMIC(start_day_of_week, 4), "p2040_09"},
        {DYNAMIC(time_unit, YEAR) DYNAMIC(end, 1) DYNAMIC(prefix, y), "y2040 y2041"},
        {DYNAMIC(time_unit, MONTH) DYNAMIC(end, 0) DYNAMIC(start, -9)
             DYNAMIC(create_history_partition, true) DYNAMIC(history_partition_num, 2),
         "p203912 p204001 p204002"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        create("", cases[i][0]);
        assert_result(plan_at(b.now_us), cases[i][1]);
        assert_int_equal(plan_at(b.now_us).len, 0);
    }
}

static void test_start_before_the_calendar(void **state)
{
    (void)state;
    create(TWO_DAYS, DYNAMIC(time_unit, MONTH) DYNAMIC(start, -90000) DYNAMIC(end, 1));
    assert_result(plan_at(b.now_us), "p_20400228 p_20400229 p204002 p204003");
}

static void test_clock_jump_drops_nothing(void **state)
{
    (void)state;
    create(TWO_DAYS, DYNAMIC(time_unit, DAY) DYNAMIC(start, -1) DYNAMIC(end, 0));
    uint64_t true_us = b.now_us;
    pass_days(100, 0);
    assert_result(plan_at(b.now_us), "p_20400228 p_20400229 p20400608");
    pass_days(1, 1);
    assert_result(plan_at(b.now_us), "p_20400229 p20400608 p20400609");
    /* Timestamps stay ahead after the clock is corrected. */
    pass_days(8, 8);
    assert_result(plan_at(true_us + 9 * DAY_MS * 1000), "p20400608 p20400609 p20400309");
    /* Had it not been corrected, it would be believed by now. */
    assert_result(plan_at(b.now_us), "p20400617");
}

static void test_precommit_keeps_only_its_own_partition(void **state)
{
    (void)state;
    create(TWO_DAYS, DYNAMIC(time_unit, DAY) DYNAMIC(start, -1) DYNAMIC(end, 0));
    precommit("a", 1);
    pass_days(3, 3);
    assert_result(plan_at(b.now_us), "p_20400228 p20400303");
}

static void keep_dropped_partitions(void)
{
    struct job_target target = {.table = table()->id, .name = "t"};
    char location[] = "s3://b/t";
    const struct command command = {
        .type = COMMAND_LOAD_JOB_CREATE,
        .job.job = {.kind = EXPORT_JOB,
                    .db = table()->db,
                    .name = "e",
                    .target_count = 1,
                    .targets = &target,
                    .limits = {.batch_seconds = 1},
                    .lake = {.location = location, .keep_dropped_partitions = true}}};

    assert_int_equal(state_builder_apply(&b, &command), 0);
}

static void test_kept_partition_waits_for_an_open_load(void **state)
{
    (void)state;
    create(TWO_DAYS, DYNAMIC(time_unit, DAY) DYNAMIC(start, 0) DYNAMIC(end, 0));
    keep_dropped_partitions();
    const struct apply_result load = begin("late");
    assert_result(plan_at(b.now_us), "p_20400228 p_20400229");
    assert_int_equal(state_builder_done(&b, load.txn, load.rowset, 1, 7), 0);
    assert_int_equal(
        apply_and_publish(&(struct command){.type = COMMAND_TXN_COMMIT, .finish.txn = load.txn}),
        0);
    assert_result(plan_at(b.now_us), "p_20400228 p_20400229");
    state_builder_elapse(&b, DAY_MS / 12);
    begin("next");
    assert_result(plan_at(b.now_us), "p_20400229");
    assert_int_equal(table()->kept.range_count, 1);
}

static void test_kept_ranges_do_not_grow_with_time(void **state)
{
    (void)state;
    create("", DYNAMIC(time_unit, DAY) DYNAMIC(start, 0) DYNAMIC(end, 0));
    keep_dropped_partitions();
    uint64_t job = b.state.jobs.list[0].id; /* stopped, so that it holds no version */
    const struct command stop = {.type = COMMAND_LOAD_JOB_CONTROL,
                                 .job_control = {.state = JOB_STOPPED, .count = 1, .jobs = &job}};

    assert_int_equal(state_builder_apply(&b, &stop), 0);
    for (int day = 1; day <= 9; day++) {
        char name[NAME_BYTES];

        snprintf(name, sizeof name, "p204003%02d", day);
        pass_days(1, 1);
        assert_result(plan_at(b.now_us), name);
        clean(0);
        const txn_id txn = precommit(name, 1u << (table()->tablet_count - 1));
        assert_int_equal(
            apply_and_publish(&(struct command){.type = COMMAND_TXN_COMMIT, .finish.txn = txn}), 0);
    }
    assert_int_equal(table()->kept.range_count, 2);
    assert_int_equal(table()->kept.column_count, 1);
}

static void test_alter_overtakes_plan(void **state)
{
    struct command alter = {.type = COMMAND_ALTER_TABLE, .alter_table = {.db = "d", .table = "t"}};

    (void)state;
    create(TWO_DAYS, DYNAMIC(time_unit, DAY) DYNAMIC(start, 0) DYNAMIC(end, 0));
    struct buf commands = plan_at(b.now_us);
    assert_true(commands.len > 0);
    dynamic_properties_set(&alter.alter_table.dynamic, "start", "-5", NULL);
    assert_int_equal(state_builder_apply(&b, &alter), 0);
    assert_result(commands, "p_20400228 p_20400229");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_drop_and_open_transactions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_version_keeps_tablets, setup, teardown),
        cmocka_unit_test_setup_teardown(test_truncation_is_per_partition, setup, teardown),
        cmocka_unit_test_setup_teardown(test_restore_returns_and_drops_partitions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_daily_restores_leave_no_state, setup, teardown),
        cmocka_unit_test_setup_teardown(test_plan_of_large_table, setup, teardown),
        cmocka_unit_test_setup_teardown(test_windows, setup, teardown),
        cmocka_unit_test_setup_teardown(test_start_before_the_calendar, setup, teardown),
        cmocka_unit_test_setup_teardown(test_clock_jump_drops_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_precommit_keeps_only_its_own_partition, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_partition_waits_for_an_open_load, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_ranges_do_not_grow_with_time, setup, teardown),
        cmocka_unit_test_setup_teardown(test_alter_overtakes_plan, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
