/* SPDX-License-Identifier: Apache-2.0 */
/* A refused load leaves no column, schema or partition, and takes no revert away. The table has the
 * declared partition a, and version 1 has written it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/catalog/partition_key.h"
#include "coordinator/leader/txn/txn_plan.h"
#include "coordinator/machine/state/revert.h"
#include "coordinator/machine/state/table_schemas.h"
#include "sql/parser/ddl_alter.h"
#include "tests/lib/golden_state.h"

static struct state_builder b;

static struct table *table(void)
{
    return state_builder_find(&b, "d", "t");
}

static void start_at(uint32_t level)
{
    const struct state_builder_table definition = {
        .db = "d", .table = "t", .buckets = 1, .replication = 1, .partitions = "a"};

    state_builder_init_at(&b, level);
    state_builder_participants(&b, 1, 1);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &definition), 0);
    state_builder_load(&b, "d", "t", "first");
}

static int setup(void **unused)
{
    (void)unused;
    start_at(6);
    return 0;
}

static int teardown(void **unused)
{
    (void)unused;
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

static void apply(const struct command *command)
{
    if (state_builder_apply(&b, command) != 0)
        fail_msg("%s", b.last.msg.text);
    if (table()->committed > table()->visible)
        assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, b.last.txn, 1), 0);
}

static struct apply_result begin(void)
{
    char label[32];

    snprintf(label, sizeof label, "l%lu", b.state.next_txn);
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", label, true), 0);
    return b.last;
}

static void abort_load(struct apply_result load)
{
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, load.txn), 0);
}

/* ---- Columns ---- */

static void alter(const char *clauses)
{
    struct buf text = BUF_INIT;
    struct statement stmt;

    buf_printf(&text, "ALTER TABLE t %s", clauses);
    assert_int_equal(statement_parse((char *)text.data, text.len, &stmt, &b.last.msg), 0);
    ddl_alter_choose_dialect(&stmt, &table()->schema);
    apply(&(struct command){.type = COMMAND_ALTER_COLUMNS,
                            .alter_schema = {.db = "d", .table = "t", .change = stmt.change}});
    statement_close(&stmt);
    buf_close(&text);
}

static struct command undo_latest(void)
{
    return (struct command){
        .type = COMMAND_UNDO_DDL,
        .undo_ddl = {.db = "d", .table = "t", .id = table()->id, .version = table()->committed}};
}

static void undo(void)
{
    const struct command command = undo_latest();

    apply(&command);
}

static void reject(const char *clauses)
{
    alter(clauses);
    abort_load(begin());
    undo();
}

static uint32_t id_of(const char *name)
{
    const int at = schema_find(&table()->schema, name, strlen(name));

    assert_true(at >= 0);
    return table()->schema.columns[at].id;
}

static int check_revert(void)
{
    return revert_check_target(&b.state, table(), 1, &b.last.msg);
}

/* Together they have more columns than a table has ids, and more schemas than it retains. */
static void test_attempts_use_up_nothing(void **unused)
{
    (void)unused;
    static const char *const types[] = {"BIGINT", "STRING", "DATE", "DOUBLE"};
    const uint32_t schema_id = table()->schema.id;
    uint32_t random = 1;

    for (uint32_t attempt = 0; attempt < 1100; attempt++) {
        struct buf clauses = BUF_INIT;

        buf_append_str(&clauses, "MODIFY COLUMN v VARCHAR(99)");
        for (uint32_t i = 0; i < 20; i++) {
            random = random * 1103515245 + 12345;
            buf_printf(&clauses, ", ADD COLUMN c%u_%u %s", attempt, i, types[(random >> 16) % 4]);
        }
        reject(buf_cstr(&clauses));
        buf_close(&clauses);
    }
    assert_int_equal(table()->schema.id, schema_id);
    assert_int_equal(table()->schema.columns[1].type.length, 20);
    assert_int_equal(table()->schema.next_column_id, 3);
    assert_int_equal(table()->history.count, 0);
    assert_in_range(table()->history.undone_count, 20, 200);
    assert_int_equal(table()->retention.restore_count, 0);
    alter("ADD COLUMN corrected INT");
    state_builder_load(&b, "d", "t", "corrected");
    assert_int_equal(check_revert(), 0);
}

/* Also pins the fields of the history. */
static void test_an_id_returns_only_for_what_its_readers_expect(void **unused)
{
    (void)unused;
    struct state stored;

    alter("ADD COLUMN x INT, ADD COLUMN y STRING");
    const uint32_t undone_schema = table()->schema.id;
    undo();
    alter("ADD COLUMN z STRING");
    assert_int_equal(id_of("z"), 4);
    assert_true(table()->schema.id > undone_schema);
    undo();
    alter("ADD COLUMN x INT DEFAULT '7'");
    assert_int_equal(id_of("x"), 5);
    undo();
    golden_read_snapshot(&b, "snapshot-v9-level6-undone.bin", &stored);
    assert_int_equal(catalog_table_by_id(&stored.catalog, table()->id)->history.undone_count, 3);
    state_close(&stored);
    alter("ADD COLUMN p INT, ADD COLUMN q INT");
    assert_int_equal(id_of("p"), 3);
    assert_int_equal(id_of("q"), 6);
}

static void test_an_id_that_replicas_may_delete_does_not_return(void **unused)
{
    (void)unused;
    reject("ADD COLUMN x INT");
    alter("ADD COLUMN y STRING");
    apply(&(struct command){.type = COMMAND_CLEAN_END,
                            .clean_end = {.table = table()->id, .record.seq = 1}});
    assert_false(retention_keeps_column(&table()->retention.issued, 3));
    undo();
    alter("ADD COLUMN x INT, ADD COLUMN y STRING");
    assert_true(id_of("x") > 3 && id_of("y") > 3);
}

static void test_a_recovery_skips_the_undone_ids(void **unused)
{
    (void)unused;
    alter("ADD COLUMN x INT");
    table_skip_schema_ids(table());
    const uint32_t next_column_id = table()->schema.next_column_id, skipped = table()->schema.id;
    undo();
    alter("ADD COLUMN x INT");
    assert_int_equal(id_of("x"), next_column_id);
    assert_true(table()->schema.id > skipped);
    state_builder_close(&b); /* its log lacks the skip */
}

static void test_statements_are_undone_in_reverse_order(void **unused)
{
    (void)unused;
    for (int attempt = 0; attempt < 3; attempt++) {
        alter("ADD COLUMN x INT");
        const struct command first = undo_latest();
        alter("ADD COLUMN y STRING");
        const uint32_t last_schema = table()->schema.id;
        assert_int_equal(state_builder_apply(&b, &first), TG_CONFLICT);
        undo();
        apply(&first);
        assert_int_equal(state_builder_apply(&b, &first), TG_CONFLICT);
        assert_int_equal(table()->history.count, 0);
        assert_int_equal(table()->history.undone_id, last_schema);
        assert_int_equal(table()->schema.next_column_id, 3);
    }
    assert_int_equal(check_revert(), 0);
}

static void test_a_savepoint_keeps_its_columns(void **unused)
{
    (void)unused;
    alter("ADD COLUMN x INT");
    apply(&(struct command){.type = COMMAND_SAVEPOINT_CREATE,
                            .keep = {.table = table()->id, .name = "mine"}});
    const struct command command = undo_latest();
    assert_int_equal(state_builder_apply(&b, &command), TG_CONFLICT);
}

static void test_the_undo_of_a_drop_is_a_restore(void **unused)
{
    (void)unused;
    alter("DROP COLUMN v");
    undo();
    assert_int_equal(id_of("v"), 2);
    assert_int_equal(check_revert(), TG_CONFLICT);
}

static void test_a_revert_crosses_the_undo_of_level_5(void **unused)
{
    (void)unused;
    start_at(5);
    reject("ADD COLUMN x INT");
    assert_int_equal(table()->retention.restore_count, 1);
    assert_int_equal(check_revert(), TG_CONFLICT);
    b.state.participants.list[0].feature_level = 6;
    apply(&(struct command){.type = COMMAND_RAISE_FEATURE_LEVEL,
                            .feature_level = {6, b.state.coordinators.changes}});
    assert_int_equal(check_revert(), 0);

    state_builder_load(&b, "d", "t", "second");
    apply(&(struct command){
        .type = COMMAND_RESTORE,
        .restore = {.db = "d", .table = "t", .to = {.at = READ_VERSION, .value = 3}}});
    reject("ADD COLUMN x INT");
    assert_int_equal(check_revert(), TG_CONFLICT);
    state_builder_close(&b); /* its log lacks the participant's upgrade */
}

/* ---- Partitions ---- */

/* Asks for the partition p of the value 7, as a load does or as ADD PARTITION IF NOT EXISTS does. */
static void add_partition(bool is_for_load)
{
    struct command command = {.type = COMMAND_PARTITION_ADD,
                              .partitions = {.table = table()->id,
                                             .partitions = partition_map_like(&table()->partitions),
                                             .automatic = is_for_load,
                                             .if_exists = !is_for_load}};
    struct partition *added =
        partition_map_append(&command.partitions.partitions, &(struct partition){.name = "p"});
    struct buf key = BUF_INIT;

    partition_key_add((struct column_type){.kind = TYPE_INT}, &(union type_value){.i32 = 7}, &key);
    assert_int_equal(partition_add_value(added, buf_slice(&key)), 0);
    apply(&command);
    command_close(&command);
    buf_close(&key);
}

static bool has_partition(void)
{
    return partition_by_name(&table()->partitions, "p") != NULL;
}

static bool is_planned(struct apply_result load)
{
    struct msg_txn_begin_reply plan = {0};

    assert_int_equal(txn_plan_fill(&b.state, txn_table_find(&b.state.txns, load.txn), load.rowset,
                                   &(struct wanted_partitions){0}, &plan),
                     0);
    const bool found = partition_by_name(&plan.partitions, "p") != NULL;
    msg_txn_begin_reply_close(&plan);
    return found;
}

static void commit(struct apply_result load, uint64_t tablets)
{
    assert_int_equal(state_builder_done(&b, load.txn, load.rowset, tablets, 1), 0);
    apply(&(struct command){.type = COMMAND_TXN_COMMIT, .finish.txn = load.txn});
}

/* Also pins `wanted_below`. */
static void test_a_partition_waits_for_the_loads_that_may_have_it(void **unused)
{
    (void)unused;
    const struct apply_result earlier = begin(), refused = begin();
    struct state stored;

    add_partition(true);
    const struct apply_result later = begin();
    assert_true(is_planned(earlier) && is_planned(refused) && !is_planned(later));
    abort_load(refused);
    assert_true(has_partition());
    golden_read_snapshot(&b, "snapshot-v9-level6-provisional.bin", &stored);
    state_close(&stored);
    state_builder_restore(&b);
    commit(earlier, 0x1);
    assert_false(has_partition());
    assert_int_equal(table()->tablet_count, 1);
}

static void test_a_later_load_takes_a_partition_over(void **unused)
{
    (void)unused;
    const struct apply_result refused = begin();

    add_partition(true);
    const struct apply_result later = begin();
    add_partition(true);
    abort_load(refused);
    assert_true(is_planned(later));
    assert_int_equal(state_builder_done(&b, later.txn, later.rowset, 0x2, 1), 0);
    abort_load(begin());
    apply(&(struct command){.type = COMMAND_TXN_COMMIT, .finish.txn = later.txn});
    abort_load(begin());
    assert_true(is_planned(begin()));
}

static void test_a_declared_partition_stays(void **unused)
{
    (void)unused;
    const struct apply_result refused = begin();

    add_partition(true);
    add_partition(false);
    abort_load(refused);
    assert_true(has_partition());
}

static void test_level_5_keeps_the_partition(void **unused)
{
    (void)unused;
    start_at(5);
    const struct apply_result refused = begin();
    add_partition(true);
    abort_load(refused);
    assert_true(is_planned(begin()));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_attempts_use_up_nothing),
        TEST(test_an_id_returns_only_for_what_its_readers_expect),
        TEST(test_an_id_that_replicas_may_delete_does_not_return),
        cmocka_unit_test_setup(test_a_recovery_skips_the_undone_ids, setup),
        TEST(test_statements_are_undone_in_reverse_order),
        TEST(test_a_savepoint_keeps_its_columns),
        TEST(test_the_undo_of_a_drop_is_a_restore),
        cmocka_unit_test(test_a_revert_crosses_the_undo_of_level_5),
        TEST(test_a_partition_waits_for_the_loads_that_may_have_it),
        TEST(test_a_later_load_takes_a_partition_over),
        TEST(test_a_declared_partition_stays),
        cmocka_unit_test_teardown(test_level_5_keeps_the_partition, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
