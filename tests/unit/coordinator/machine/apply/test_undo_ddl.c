/* SPDX-License-Identifier: Apache-2.0 */
/* UNDO_DDL takes back a statement, and nothing that anyone else has done or is doing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "sql/parser/ddl_alter.h"
#include "tests/lib/golden_state.h"

static struct state_builder b;

static struct table *table(void)
{
    return state_builder_find(&b, "d", "t");
}

static void create(void)
{
    const struct state_builder_table definition = {
        .db = "d", .table = "t", .buckets = 1, .replication = 1, .partitions = "a"};

    assert_int_equal(state_builder_table(&b, &definition), 0);
}

static void start_at(uint32_t level)
{
    state_builder_init_at(&b, level);
    state_builder_participants(&b, 1, 1);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    create();
}

static int setup(void **unused)
{
    (void)unused;
    start_at(5);
    return 0;
}

static int teardown(void **unused)
{
    (void)unused;
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

static int publish(int err)
{
    return err != 0 || b.last.txn == 0
               ? err
               : state_builder_publish(&b, COMMAND_TXN_VISIBLE, b.last.txn, 1);
}

static int alter(const char *text)
{
    struct statement stmt;

    assert_int_equal(statement_parse(text, strlen(text), &stmt, &b.last.msg), 0);
    ddl_alter_choose_dialect(&stmt, &table()->schema);
    const int err = state_builder_apply(
        &b, &(struct command){.type = COMMAND_ALTER_COLUMNS,
                              .alter_schema = {.db = "d", .table = "t", .change = stmt.change}});
    statement_close(&stmt);
    return publish(err);
}

/* The command that undoes the statement which made the latest version. */
static struct command undo_latest(void)
{
    return (struct command){.type = COMMAND_UNDO_DDL,
                            .undo_ddl = {.db = "d",
                                         .table = "t",
                                         .id = table()->id,
                                         .version = table()->committed,
                                         .label = "job",
                                         .recycle_s = 60}};
}

static void expect_conflict(const struct command *undo, const char *reason)
{
    assert_int_equal(state_builder_apply(&b, undo), TG_CONFLICT);
    if (strstr(b.last.msg.text, reason) == NULL)
        fail_msg("the error is: %s", b.last.msg.text);
}

static void abort_txn(txn_id txn)
{
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, txn), 0);
}

static void test_another_table_of_the_name(void **unused)
{
    (void)unused;
    const struct command undo = undo_latest();

    assert_int_equal(state_builder_name(&b, COMMAND_DROP_TABLE, "d", "t", false, false), 0);
    create();
    expect_conflict(&undo, "another table has the name t");
}

static void test_transactions(void **unused)
{
    (void)unused;
    const struct command undo = undo_latest();

    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "other", true), 0);
    const txn_id other = b.last.txn;
    const rowset_id rowset = b.last.rowset;
    expect_conflict(&undo, "is loading table t");
    assert_int_equal(state_builder_done(&b, other, rowset, 1, 1), 0);
    expect_conflict(&undo, "is loading table t");
    abort_txn(other);

    assert_int_equal(state_builder_begin(&b, 0, "d", "", "job", true), 0);
    const txn_id attempt = b.last.txn;
    expect_conflict(&undo, "has label job");
    abort_txn(attempt);
    assert_int_equal(state_builder_apply(&b, &undo), 0);
    assert_true(catalog_table_by_id(&b.state.catalog, undo.undo_ddl.id)->in_recycle_bin);
}

static void test_only_an_alter_is_restored(void **unused)
{
    (void)unused;
    struct command undo = undo_latest();

    state_builder_load(&b, "d", "t", "rows");
    expect_conflict(&undo, "its version is 1, not 0");
    undo = undo_latest();
    assert_int_equal(state_builder_apply(&b, &undo), TG_REFUSED);

    assert_int_equal(alter("ALTER TABLE t ADD COLUMN extra INT"), 0);
    undo = undo_latest();
    assert_int_equal(publish(state_builder_apply(&b, &undo)), 0);
    assert_int_equal(table()->schema.column_count, 2);
    undo = undo_latest();
    assert_int_equal(state_builder_apply(&b, &undo), TG_REFUSED);
}

static void test_what_a_drop_would_remove(void **unused)
{
    (void)unused;
    const struct command undo = undo_latest();
    const enum command_type pairs[][2] = {{COMMAND_SAVEPOINT_CREATE, COMMAND_SAVEPOINT_DROP},
                                          {COMMAND_HOLD_SET, COMMAND_HOLD_DROP}};

    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        struct command keep = {
            .type = pairs[i][0], .keep = {.table = table()->id, .name = "mine"}, .user = "root"};

        assert_int_equal(state_builder_apply(&b, &keep), 0);
        expect_conflict(&undo, "has a savepoint, a hold");
        keep.type = pairs[i][1];
        assert_int_equal(state_builder_apply(&b, &keep), 0);
    }
    assert_int_equal(state_builder_apply(&b, &undo), 0);
}

/* Also pins the command and the field `redefined`. */
static void test_properties_count_from_the_statement_on(void **unused)
{
    (void)unused;
    struct command undo = undo_latest();
    struct state stored;

    assert_int_equal(state_builder_replication(&b, "t", 1), 0);
    expect_conflict(&undo, "properties, indexes or partitions");
    assert_int_equal(alter("ALTER TABLE t ADD COLUMN extra INT"), 0);
    undo = undo_latest();
    assert_int_equal(command_level(&undo), 5);
    assert_int_equal(publish(state_builder_apply(&b, &undo)), 0);

    golden_replay_log(&b, "commands-v1-level5-undo-ddl.bin", &stored);
    state_close(&stored);
    golden_read_snapshot(&b, "snapshot-v9-level5-undo-ddl.bin", &stored);
    assert_int_equal(catalog_table_by_id(&stored.catalog, undo.undo_ddl.id)->redefined, 1);
    state_close(&stored);
}

/* A coordinator of 0.4.0 records no such change, and refuses a zone without the seconds of a TTL. */
static void test_level_4_applies_commands_as_before(void **unused)
{
    (void)unused;
    start_at(4);
    assert_int_equal(state_builder_replication(&b, "t", 1), 0);
    assert_int_equal(table()->redefined, 0);
    assert_int_equal(alter("ALTER TABLE t SET ('time_zone' = 'UTC')"), TG_INVALID);
    assert_int_equal(alter("ALTER TABLE t SET ('time_zone' = 'UTC', 'row_ttl.seconds' = '0')"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_another_table_of_the_name, setup, teardown),
        cmocka_unit_test_setup_teardown(test_transactions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_an_alter_is_restored, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_a_drop_would_remove, setup, teardown),
        cmocka_unit_test_setup_teardown(test_properties_count_from_the_statement_on, setup,
                                        teardown),
        cmocka_unit_test_teardown(test_level_4_applies_commands_as_before, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
