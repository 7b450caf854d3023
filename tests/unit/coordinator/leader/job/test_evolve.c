/* SPDX-License-Identifier: Apache-2.0 */
/* The changes of a table that the tasks of a Routine Load ask for. */
#include "coordinator/leader/status/job_losses.h"
#include "tests/unit/coordinator/leader/job/job_fixture.h"

#define EVOLVE "PROPERTIES ('evolve' = 'true', 'format' = 'json')"
#define EVENTS "PROPERTIES ('evolve' = 'true', 'envelope' = 'debezium')"

static const struct table *table(void)
{
    return coordinator_scene_table(&f.scene, "t");
}

static bool has_column(const char *name)
{
    return schema_find(&table()->schema, name, strlen(name)) >= 0;
}

static uint32_t changes_left(void)
{
    return coordinator_scene_state(&f.scene)->jobs.list[0].limits.changes_left;
}

/* The task has read 30 messages, and wants the column as a BIGINT. */
static void ask(struct call *task, enum column_action action, const char *name)
{
    struct job_range read = {.to = 30};
    struct column_change clause = {.action = action,
                                   .if_exists = action == COLUMN_ADD,
                                   .column = {.id = 1, .type.kind = TYPE_BIGINT, .nullable = true}};

    snprintf(clause.column.name, NAME_BYTES, "%s", name);
    answer(task, (struct msg_task_reply){.outcome = TASK_EVOLVE,
                                         .batch = {.range_count = 1, .ranges = &read},
                                         .change = {.count = 1, .list = &clause},
                                         .schema = task->order.schema});
}

/* Nothing publishes here, so the statement gets no response. */
static void alter(const char *statement)
{
    const uint32_t before = table()->schema.id;

    expect(statement, "");
    assert_int_equal(table()->schema.id, before + 1);
}

static void test_batch_is_repeated_with_the_new_column(void **state)
{
    (void)state;
    ask(start_routine(CREATE EVOLVE KAFKA("")), COLUMN_ADD, "n");
    assert_true(has_column("n"));
    struct call *again = take(TASK_LOAD);
    assert_int_equal(again->order.cursors[0].offset, 0);
    assert_int_equal(again->order.repeated_messages, 30);
    assert_int_equal(again->order.schema, table()->schema.id);
    assert_int_equal(again->order.limits.changes_left, JOB_CHANGES_MAX - 1);
    answer(again, (struct msg_task_reply){.outcome = TASK_NO_ROWS});
    assert_int_equal(take(TASK_LOAD)->order.repeated_messages, 0);
    expect("SHOW ROUTINE LOAD", "evolve:true,evolve_changes_left:99");

    sql("PAUSE ROUTINE LOAD FOR j");
    sql(ALTER "PROPERTIES ('max_batch_rows' = '5')");
    assert_int_equal(changes_left(), JOB_CHANGES_MAX - 1);
    sql(ALTER "PROPERTIES ('evolve' = 'true')");
    assert_int_equal(changes_left(), JOB_CHANGES_MAX);
}

static void test_table_was_altered_meanwhile(void **state)
{
    (void)state;
    struct call *task = start_routine(CREATE EVOLVE KAFKA(""));
    alter("ALTER TABLE t ADD COLUMN a INT");
    ask(task, COLUMN_ADD, "a");
    assert_int_equal(changes_left(), JOB_CHANGES_MAX);

    task = take(TASK_LOAD);
    alter("ALTER TABLE t MODIFY COLUMN a INT COMMENT 'kept'");
    const version_t before = versions();
    ask(task, COLUMN_MODIFY, "a");
    assert_int_equal(versions(), before);

    task = take(TASK_LOAD);
    alter("ALTER TABLE t ADD COLUMN b INT");
    ask(task, COLUMN_ADD, "c");
    assert_true(has_column("c"));
    ask(take(TASK_LOAD), COLUMN_MODIFY, "a");
    assert_int_equal(changes_left(), JOB_CHANGES_MAX - 2);
}

/* The field may be the other one, renamed. */
static void test_new_field_of_an_event_needs_the_current_columns(void **state)
{
    (void)state;
    struct call *task = start_routine(CREATE EVENTS KAFKA(""));
    alter("ALTER TABLE t ADD COLUMN a INT");
    ask(task, COLUMN_ADD, "b");
    assert_false(has_column("b"));
    ask(take(TASK_LOAD), COLUMN_ADD, "b");
    assert_true(has_column("b"));
}

static void check_unfilled(const char *expected)
{
    struct buf detail = BUF_INIT;

    job_losses_describe_unfilled(&coordinator_scene_state(&f.scene)->jobs.list[0], &detail);
    assert_string_equal(buf_cstr(&detail), expected);
    buf_close(&detail);
}

static void test_columns_of_earlier_rows_are_reported_until_dismissed(void **state)
{
    (void)state;
    ask(start_routine(CREATE EVENTS KAFKA("")), COLUMN_ADD, "first");
    check_unfilled("");
    complete(take(TASK_LOAD), 10, 0);
    ask(take(TASK_LOAD), COLUMN_ADD, "a");
    ask(take(TASK_LOAD), COLUMN_ADD, "b");
    ask(take(TASK_LOAD), COLUMN_ADD, "b");
    ask(take(TASK_LOAD), COLUMN_MODIFY, "first");
    sql("PAUSE ROUTINE LOAD FOR j");
    sql(ALTER EVENTS);
    check_unfilled("`a`, `b`");
    sql(ALTER "PROPERTIES ('dismiss' = 'unfilled_columns')");
    check_unfilled("");
}

static void test_other_jobs_report_no_columns(void **state)
{
    (void)state;
    complete(start_routine(CREATE EVOLVE KAFKA("")), 10, 0);
    ask(take(TASK_LOAD), COLUMN_ADD, "a");
    assert_true(has_column("a"));
    check_unfilled("");
}

static void test_report_of_columns_is_bounded(void **state)
{
    struct job job = {0};
    struct buf detail = BUF_INIT;

    (void)state;
    for (int i = 0; i < 1000; i++)
        job_add_unfilled_column(&job, "column");
    job_losses_describe_unfilled(&job, &detail);
    assert_non_null(strstr(buf_cstr(&detail), "`column`, `column` and 975 more"));
    record_close(job_record, &job);
    buf_close(&detail);
}

static void test_tasks_cannot_exceed_the_limit_together(void **state)
{
    (void)state;
    struct call *task = start_routine(CREATE EVOLVE KAFKA(""));
    coordinator_scene_state(&f.scene)->jobs.list[0].limits.changes_left = 0;
    ask(task, COLUMN_ADD, "n");
    assert_false(has_column("n"));
    assert_int_equal(take(TASK_LOAD)->order.limits.changes_left, 0);
}

static void test_old_tasks_change_nothing(void **state)
{
    (void)state;
    struct call *task = start_routine(CREATE EVOLVE KAFKA(""));
    change_leader();
    ask(task, COLUMN_ADD, "n");
    task = take(TASK_LOAD);
    sql("CREATE TABLE o LIKE t");
    sql("ALTER TABLE t REPLACE WITH TABLE o FORCE");
    ask(task, COLUMN_ADD, "n");
    assert_int_equal(changes_left(), JOB_CHANGES_MAX);
    assert_false(has_column("n"));
}

static void test_refused_change_pauses_the_job(void **state)
{
    (void)state;
    ask(start_routine(CREATE EVOLVE KAFKA("")), COLUMN_ADD, "card");
    alter("ALTER TABLE t DROP COLUMN card");
    ask(take(TASK_LOAD), COLUMN_ADD, "CARD");
    expect("SHOW ROUTINE LOAD", "`CARD`, whose column was dropped or renamed");
    assert_false(has_column("card"));
    sql("RESUME ROUTINE LOAD FOR j");
    ask(take(TASK_LOAD), COLUMN_MODIFY, "k");
    expect("SHOW ROUTINE LOAD", "could not alter table t for new messages: Can not");
    expect("SHOW ROUTINE LOAD", "PAUSED");
}

static void test_owner_needs_the_privilege(void **state)
{
    (void)state;
    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("GRANT LOAD_PRIV ON d.t TO ann");
    f.user = "ann";
    expect(CREATE EVOLVE KAFKA(""), "needs ALTER_PRIV");
    sql(CREATE KAFKA(""));
    f.user = "root";
    sql("PAUSE ROUTINE LOAD FOR j");
    expect(ALTER EVOLVE, "the owner 'ann' of job j needs ALTER_PRIV");
    sql("GRANT ALTER_PRIV ON d.t TO ann");
    sql(ALTER EVOLVE);
    sql("REVOKE ALTER_PRIV ON d.t FROM ann");
    sql("RESUME ROUTINE LOAD FOR j");
    probe(1);
    ask(take(TASK_LOAD), COLUMN_ADD, "n");
    expect("SHOW ROUTINE LOAD", "owner 'ann' needs ALTER_PRIV");
    assert_false(has_column("n"));
}

static void test_refused_definitions(void **state)
{
    (void)state;
    expect(CREATE "PROPERTIES ('evolve' = 'yes')" KAFKA(""), "true or false");
    expect(CREATE "PROPERTIES ('evolve' = 'true')" KAFKA(""), "CSV");
    expect(CREATE "COLUMNS (k) " EVOLVE KAFKA(""), "COLUMNS would leave out");
    expect(LOAD " PROPERTIES ('evolve' = 'true')", "unknown property");
    sql("CREATE TABLE a (k INT, v INT SUM) AGGREGATE KEY (k)");
    expect("CREATE ROUTINE LOAD j ON a " EVOLVE KAFKA(""), "aggregation type");
    sql(CREATE EVOLVE KAFKA(""));
    sql("PAUSE ROUTINE LOAD FOR j");
    expect(ALTER "PROPERTIES ('jsonpaths' = '[\"$.k\"]')", "would leave out");
    sql(ALTER "PROPERTIES ('jsonpaths' = '[\"$.k\"]', 'evolve' = 'false')");
}

static void test_job_needs_level_4(void **state)
{
    (void)state;
    assert_int_equal(command_level(&(struct command){.type = COMMAND_LOAD_JOB_ALTER,
                                                     .job.job.limits.evolves = true}),
                     4);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_batch_is_repeated_with_the_new_column),
        TEST(test_table_was_altered_meanwhile),
        TEST(test_new_field_of_an_event_needs_the_current_columns),
        TEST(test_columns_of_earlier_rows_are_reported_until_dismissed),
        TEST(test_other_jobs_report_no_columns),
        TEST(test_report_of_columns_is_bounded),
        TEST(test_tasks_cannot_exceed_the_limit_together),
        TEST(test_old_tasks_change_nothing),
        TEST(test_refused_change_pauses_the_job),
        TEST(test_owner_needs_the_privilege),
        TEST(test_refused_definitions),
        TEST(test_job_needs_level_4),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
