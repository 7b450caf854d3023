/* SPDX-License-Identifier: Apache-2.0 */
/* The recycle bin: dropping, recovering, purging and expiry, and who may do so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/machine/state/label_verdict.h"
#include "coordinator/machine/state/move.h"
#include "tests/lib/state_builder.h"

enum { KEEP_S = 100, KEEP_MS = KEEP_S * 1000 };

static struct state_builder builder, *const b = &builder;
static const char *user; /* of the commands that this file builds */

#define SET(field, text) snprintf(field, sizeof(field), "%s", text)

static int create(const char *name, uint32_t buckets, const char *partitions)
{
    return state_builder_table(b, &(struct state_builder_table){.db = "d",
                                                                .table = name,
                                                                .buckets = buckets,
                                                                .replication = 3,
                                                                .partitions = partitions});
}

static struct table *find(const char *name)
{
    const struct database *db = catalog_database(&b->state.catalog, "d");
    return db != NULL ? catalog_table(db, name) : NULL;
}

static struct table *by_id(table_id id)
{
    return catalog_table_by_id(&b->state.catalog, id);
}

static int setup(void **state)
{
    (void)state;
    user = ROOT_USER;
    state_builder_init(b);
    state_builder_participants(b, 1, 3);
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(create("t", 2, "ab"), 0);
    state_builder_load(b, "d", "t", "first");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    state_builder_verify(b);
    state_builder_close(b);
    return 0;
}

/* Continues with a restored snapshot, so every step also tests that. */
static int apply(struct command *command)
{
    SET(command->user, user);
    int err = state_builder_apply(b, command);
    state_builder_verify(b);
    return err;
}

/* "" for the database. */
static void drop_for(const char *table, uint32_t keep_s)
{
    struct command command = {.type = table[0] != '\0' ? COMMAND_DROP_TABLE : COMMAND_DROP_DB,
                              .name = {.db = "d", .force = true, .recycle_s = keep_s}};
    SET(command.name.table, table);
    assert_int_equal(apply(&command), 0);
}

static void drop(const char *table)
{
    drop_for(table, KEEP_S);
}

static int on_entry(enum command_type type, const char *table, const char *partition, uint64_t id,
                    const char *as)
{
    struct command command = {.type = type, .recycled = {.db = "d", .id = id}};
    command.recycled.kind = partition[0] != '\0' ? RECYCLE_PARTITION
                            : table[0] != '\0'   ? RECYCLE_TABLE
                                                 : RECYCLE_DATABASE;
    SET(command.recycled.table, table);
    SET(command.recycled.partition, partition);
    SET(command.recycled.new_name, as);
    return apply(&command);
}

static int recover(const char *table, const char *as)
{
    return on_entry(COMMAND_RECYCLE_RECOVER, table, "", 0, as);
}

static int purge(const char *table)
{
    return on_entry(COMMAND_RECYCLE_PURGE, table, "", 0, "");
}

static void expire_after(uint64_t ms)
{
    state_builder_elapse(b, ms);
    assert_int_equal(apply(&(struct command){.type = COMMAND_RECYCLE_EXPIRE}), 0);
}

static unsigned tablets(void)
{
    return HASH_COUNT(b->state.catalog.tablets);
}

static uint32_t instants(timeline_id id)
{
    const struct timeline_log *log = timeline_log(&b->state.timeline, id);
    return log != NULL ? log->open.count : 0;
}

static void assert_says(const char *text)
{
    if (strstr(b->last.msg.text, text) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", b->last.msg.text, text);
}

/* ---- Tables and databases ---- */

static void test_history_is_kept_and_does_not_expire(void **state)
{
    (void)state;
    const table_id id = find("t")->id;
    assert_int_equal(apply(&(struct command){.type = COMMAND_SAVEPOINT_CREATE,
                                             .keep = {.table = id, .name = "s"}}),
                     0);
    assert_int_equal(apply(&(struct command){.type = COMMAND_HOLD_SET,
                                             .keep = {.table = id, .name = "h", .ttl_s = 1}}),
                     0);
    drop("t");
    assert_null(find("t"));
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "x", false), TG_NOT_FOUND);
    expire_after(KEEP_MS / 2);
    struct command hold_expire = {.type = COMMAND_HOLD_EXPIRE, .keep = {.table = id, .name = "h"}};
    assert_int_equal(apply(&hold_expire), TG_NOT_FOUND);
    assert_int_equal(apply(&(struct command){.type = COMMAND_CLEAN_BEGIN, .clean_begin.table = id}),
                     TG_NOT_FOUND);

    assert_int_equal(recover("t", ""), 0);
    assert_int_equal(apply(&hold_expire), TG_STALE); /* its TTL has started again */
    assert_int_equal(find("t")->id, id);
    assert_non_null(savepoint_find(&find("t")->retention, "s"));
    assert_int_equal(instants(timeline_of_table(id)), 2);
    expire_after(KEEP_MS);
    state_builder_load(b, "d", "t", "second");
    assert_int_equal(find("t")->visible, 2);
    assert_int_equal(recover("t", "u"), TG_NOT_FOUND);
}

static void test_entries_of_one_name(void **state)
{
    (void)state;
    table_id ids[3];
    for (int i = 0; i < 3; i++) {
        ids[i] = find("t")->id;
        drop("t");
        assert_int_equal(create("t", 1, NULL), 0);
    }
    assert_int_equal(recover("t", ""), TG_EXISTS);
    assert_int_equal(on_entry(COMMAND_RECYCLE_RECOVER, "t", "", ids[0], "oldest"), 0);
    assert_int_equal(find("oldest")->id, ids[0]);
    assert_int_equal(on_entry(COMMAND_RECYCLE_PURGE, "t", "", find("t")->id, ""), TG_NOT_FOUND);
    assert_int_equal(purge("oldest"), TG_NOT_FOUND);
    assert_int_equal(purge("t"), TG_INVALID);
    assert_says("has 2 tables named 't'");
    assert_int_equal(on_entry(COMMAND_RECYCLE_PURGE, "t", "", ids[2], ""), 0);
    assert_null(by_id(ids[2]));
    assert_int_equal(on_entry(COMMAND_RECYCLE_PURGE, "t", "", ids[2], ""), TG_NOT_FOUND);
    assert_int_equal(recover("t", "second"), 0);
    assert_int_equal(find("second")->id, ids[1]);
}

static void test_entries_expire_at_their_own_time(void **state)
{
    (void)state;
    assert_int_equal(create("u", 1, NULL), 0);
    assert_int_equal(create("v", 1, NULL), 0);
    const table_id t = find("t")->id;
    drop_for("v", 0);
    assert_int_equal(recycle_bin_next_expiry(&b->state.catalog), UINT64_MAX);
    drop_for("u", 2 * KEEP_S);
    drop("t");
    expire_after(recycle_bin_next_expiry(&b->state.catalog) - b->state.elapsed_ms - 10);
    assert_int_equal(tablets(), 5);
    expire_after(10);
    assert_int_equal(tablets(), 1);
    assert_int_equal(instants(timeline_of_table(t)), 0);
    assert_int_equal(recover("t", ""), TG_NOT_FOUND);
    assert_int_equal(
        apply(&(struct command){.type = COMMAND_RECYCLE_EXPIRE, .recycle_expire.all = true}), 0);
    assert_int_equal(tablets(), 0);
}

static void test_database_is_one_entry(void **state)
{
    (void)state;
    assert_int_equal(create("earlier", 1, NULL), 0);
    drop("earlier");
    drop("");
    assert_int_equal(recover("t", ""), TG_NOT_FOUND);
    assert_says("database 'd' does not exist; if it was dropped too, recover it first");
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(recover("t", ""), TG_NOT_FOUND); /* it belongs to the other d */
    assert_int_equal(recover("", ""), TG_EXISTS);
    assert_int_equal(recover("", SYSTEM_DB), TG_REFUSED);
    drop_for("", 0);

    assert_int_equal(recover("", ""), 0);
    assert_true(find("t") != NULL && find("earlier") == NULL);
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "first", false), TG_LABEL_EXISTS);
    assert_int_equal(recover("earlier", ""), 0);
    drop_for("earlier", 2 * KEEP_S);
    drop("");
    expire_after(KEEP_MS);
    assert_true(b->state.catalog.databases_by_id == NULL && b->state.catalog.tables == NULL);
}

static void test_purging_a_database_purges_its_dropped_tables(void **state)
{
    (void)state;
    drop("t");
    drop("");
    assert_int_equal(purge(""), 0);
    assert_true(b->state.catalog.databases_by_id == NULL && b->state.catalog.tables == NULL);
}

static void test_unfinished_transactions(void **state)
{
    (void)state;
    txn_id txns[3];
    const table_id id = find("t")->id;
    const db_id db = find("t")->db;
    for (int i = 0; i < 3; i++) {
        assert_int_equal(state_builder_begin(b, 1, "d", "t", (char[]){(char)('a' + i), 0}, true),
                         0);
        txns[i] = b->last.txn;
        assert_int_equal(state_builder_done(b, txns[i], b->last.rowset, 1, 7), 0);
    }
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txns[0]), 0);
    drop("t");
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txns[1]), TG_NOT_FOUND);
    drop("");
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, txns[1]), 0);
    /* An acknowledged commit must reach the replicas, or recovering the table would lose it. */
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txns[0], 0), TG_QUORUM);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txns[0], 7), 0);

    assert_int_equal(recover("", ""), 0);
    assert_int_equal(recover("t", ""), 0);
    assert_int_equal(table_published(find("t")), 2);
    assert_int_equal(instants(timeline_of_table(id)), 3);
    assert_int_equal(instants(timeline_of_db(db)), 3);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txns[2]), 0);
    drop("t");
    assert_int_equal(purge("t"), 0); /* it then counts as published */
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txns[2], 0), 0);
    assert_null(by_id(id));
}

/* Judges a load into the table with the label of transaction 1. */
static int judge_label(const char *table)
{
    const struct label_request request = {
        .user = "root", .tables = &state_builder_find(b, "d", table)->id, .table_count = 1};
    struct stored_load stored;
    assert_int_equal(state_builder_begin(b, 1, "d", table, "first", false), TG_LABEL_EXISTS);
    return label_judge(&b->state, txn_table_find(&b->state.txns, 1), &request, &stored,
                       &b->last.msg);
}

static void test_label_of_dropped_table_is_not_finished(void **state)
{
    (void)state;
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "open", true), 0);
    drop("t");
    assert_int_equal(create("t", 1, NULL), 0);
    assert_int_equal(judge_label("t"), TG_EXISTS);
    assert_says("whose table was dropped");
    /* Connectors abort the transaction that this error names. */
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "open", true), TG_LABEL_EXISTS);

    assert_int_equal(recover("t", "old"), 0);
    assert_int_equal(judge_label("old"), 0);
    drop_for("old", 0);
    assert_int_equal(judge_label("t"), TG_EXISTS);
}

static void test_entries_count_toward_limits(void **state)
{
    (void)state;
    struct tg_errmsg msg;
    struct command set = {.type = COMMAND_SET_LIMITS,
                          .limits = {.limits = {9, 9, 1 << 20, 1, false}, .tablets_max = 64}};
    assert_int_equal(apply(&set), 0);
    const uint64_t bytes = state_bytes(&b->state);
    for (int tables = 1; tables < 64 / TABLE_COST_TABLETS; tables++) {
        drop("t");
        assert_true(state_bytes(&b->state) >= bytes);
        assert_int_equal(create("t", 8, NULL), 0);
    }
    const table_id last = find("t")->id;
    drop("t");
    assert_int_equal(create("t", 1, NULL), TG_LIMIT);
    assert_says("purge the recycle bin");
    assert_int_equal(on_entry(COMMAND_RECYCLE_PURGE, "t", "", last, ""), 0);
    assert_int_equal(create("t", 16, NULL), TG_LIMIT);
    assert_says("purge the recycle bin");
    assert_int_equal(move_check_decommission(&b->state, 1, 2, &msg), TG_REFUSED);
    assert_non_null(strstr(msg.text, "in the recycle bin"));
    assert_int_equal(create("t", 8, NULL), 0);
}

/* ---- Privileges ---- */

static void change_user(enum user_action action, const char *name, uint32_t privileges,
                        const char *db, const char *table)
{
    struct command command = {
        .type = COMMAND_USER_CHANGE,
        .user_change.change = {.action = action, .grant.privileges = privileges}};
    SET(command.user_change.change.name, name);
    SET(command.user_change.change.grant.db, db);
    SET(command.user_change.change.grant.table, table);
    assert_int_equal(state_builder_apply(b, &command), 0);
}

static void become(const char *name, uint32_t privileges, const char *db, const char *table)
{
    if (users_find(&b->state.users, name) == NULL)
        change_user(USER_CREATE, name, 0, "", "");
    change_user(USER_GRANT, name, privileges, db, table);
    user = name;
}

static void test_grant_on_reused_name_gives_no_access(void **state)
{
    (void)state;
    const uint32_t all = PRIV_ALL & ~(uint32_t)PRIV_ADMIN;
    become("ann", PRIV_DROP, "d", "t");
    drop("t");
    become("bob", all, "d", "t");
    assert_int_equal(recover("t", ""), TG_NOT_FOUND);
    assert_int_equal(purge("t"), TG_NOT_FOUND);
    user = "ann";
    assert_int_equal(recover("t", ""), 0);

    drop("t");
    change_user(USER_DROP, "ann", 0, "", "");
    become("ann", PRIV_DROP, "d", "t"); /* another user */
    assert_int_equal(recover("t", ""), TG_NOT_FOUND);
    become("cat", all, "d", "");
    assert_int_equal(recover("t", ""), 0);

    drop("");
    become("dan", all, "d", "");
    assert_int_equal(recover("", ""), TG_NOT_FOUND);
    user = "cat";
    assert_int_equal(recover("", "e"), TG_REFUSED);
    change_user(USER_REVOKE, "cat", PRIV_DROP, "d", "");
    assert_int_equal(recover("", ""), TG_NOT_FOUND);
    become("eve", PRIV_DROP, "", "");
    assert_int_equal(recover("", ""), 0);
}

static void test_recovering_gives_no_access_to_rows(void **state)
{
    (void)state;
    become("ann", PRIV_DROP | PRIV_ALTER, "d", "t");
    drop("t");
    assert_int_equal(recover("t", "blind"), TG_REFUSED);
    assert_says("CREATE_PRIV");
    become("ann", PRIV_CREATE | PRIV_SELECT, "d", "mine");
    assert_int_equal(recover("t", "mine"), TG_REFUSED);
    assert_says("SELECT_PRIV");
    become("ann", PRIV_SELECT, "d", "t"); /* meant for a later table */
    assert_int_equal(recover("t", ""), TG_REFUSED);
    assert_int_equal(recover("t", "mine"), TG_REFUSED);
    become("bob", PRIV_DROP | PRIV_CREATE, "d", "");
    assert_int_equal(recover("t", "mine"), TG_REFUSED);
    assert_says("ALTER_PRIV");
    become("ann", PRIV_CREATE, "d", "blind");
    assert_int_equal(recover("t", "blind"), 0);
}

/* ---- Partitions ---- */

static void publish(void)
{
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, b->last.txn, 7), 0);
}

/* A new partition gets the values of the table's first. */
static void change_partition(enum command_type type, const char *name)
{
    const struct partition *first = &find("t")->partitions.list[0];
    struct partition partition = {.range_count = first->range_count, .ranges = first->ranges};
    struct command command = {
        .type = type,
        .partitions = {.table = find("t")->id, .partitions = {.count = 1, .list = &partition}}};
    SET(partition.name, name);
    command.partitions.recycle_s = type == COMMAND_PARTITION_DROP ? KEEP_S : 0;
    assert_int_equal(apply(&command), 0);
    if (type == COMMAND_PARTITION_DROP)
        publish();
}

static int recover_partition(const char *name, const char *as)
{
    int err = on_entry(COMMAND_RECYCLE_RECOVER, "t", name, 0, as);
    if (err == 0)
        publish();
    return err;
}

static void keep_only_latest(void)
{
    const table_id id = find("t")->id;
    assert_int_equal(
        apply(&(struct command){.type = COMMAND_ACTION_REQUEST,
                                .action_request = {.table = id, .kind = ACTION_CLEAN, .keep = 1}}),
        0);
    const struct retention record = {.seq = find("t")->retention.issued.seq + 1,
                                     .horizon = find("t")->visible};
    assert_int_equal(apply(&(struct command){.type = COMMAND_CLEAN_END, .clean_end = {id, record}}),
                     0);
}

static void test_partition_outlives_its_versions(void **state)
{
    (void)state;
    change_partition(COMMAND_PARTITION_DROP, "a");
    keep_only_latest();
    assert_int_equal(tablets(), 4);
    assert_int_equal(recover_partition("A", ""), 0);
    const struct partition *a = partition_by_name(&find("t")->partitions, "a");
    assert_true(a != NULL && a->row_estimate == 20 && a->changed == 3);
    assert_true(partition_is_dropped_at(a, 2) && !partition_is_dropped_at(a, 3));
    assert_non_null(restore_find(&find("t")->retention, 3));
    assert_int_equal(recycle_bin_next_expiry(&b->state.catalog), UINT64_MAX);

    change_partition(COMMAND_PARTITION_DROP, "a");
    change_partition(COMMAND_PARTITION_DROP, "b");
    assert_int_equal(on_entry(COMMAND_RECYCLE_PURGE, "t", "b", 0, ""), 0);
    assert_int_equal(recover_partition("b", ""), TG_NOT_FOUND);
    assert_int_equal(tablets(), 4); /* earlier versions have it */
    keep_only_latest();
    assert_int_equal(tablets(), 2);
    expire_after(KEEP_MS);
    assert_int_equal(tablets(), 0);
}

static void test_partition_needs_free_values_and_name(void **state)
{
    (void)state;
    change_partition(COMMAND_PARTITION_DROP, "a");
    change_partition(COMMAND_PARTITION_ADD, "next");
    assert_int_equal(recover_partition("a", ""), TG_EXISTS);
    assert_says("overlap those of partition 'next'");
    change_partition(COMMAND_PARTITION_DROP, "next");
    change_partition(COMMAND_PARTITION_DROP, "b");
    change_partition(COMMAND_PARTITION_ADD, "b");
    assert_int_equal(recover_partition("b", ""), TG_EXISTS);
    assert_says("the name 'b' is in use");
    assert_int_equal(recover_partition("b", "a"), TG_EXISTS); /* version 1 has both */
    assert_int_equal(recover_partition("b", "x,y"), TG_INVALID);
    become("ann", PRIV_DROP | PRIV_LOAD, "d", "t");
    assert_int_equal(recover_partition("b", "old"), TG_NOT_FOUND);
    become("ann", PRIV_ALTER, "d", "t");
    assert_int_equal(recover_partition("b", "old"), 0);
    assert_int_equal(partition_by_name(&find("t")->partitions, "old")->written, 1);
}

static void restore(version_t version)
{
    assert_int_equal(
        apply(&(struct command){
            .type = COMMAND_RESTORE,
            .restore = {.db = "d", .table = "t", .to = {.at = READ_VERSION, .value = version}}}),
        0);
    publish();
}

static void drop_column(void)
{
    struct column_change change = {.action = COLUMN_DROP, .column = find("t")->schema.columns[1]};
    assert_int_equal(apply(&(struct command){
                         .type = COMMAND_ALTER_COLUMNS,
                         .alter_schema = {"d", "t", .change = {.count = 1, .list = &change}}}),
                     0);
    publish();
}

static void test_partition_and_restore(void **state)
{
    (void)state;
    change_partition(COMMAND_PARTITION_DROP, "a");
    restore(1);
    assert_int_equal(recycle_bin_next_expiry(&b->state.catalog), UINT64_MAX);

    change_partition(COMMAND_PARTITION_DROP, "a");
    drop_column();
    restore(4);
    assert_int_equal(recover_partition("a", ""), 0); /* the columns are those of its drop */

    drop_column();
    change_partition(COMMAND_PARTITION_DROP, "a");
    restore(4);
    assert_int_equal(recover_partition("a", ""), TG_REFUSED);
    assert_says("restore version 8 instead");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_history_is_kept_and_does_not_expire),
        TEST(test_entries_of_one_name),
        TEST(test_entries_expire_at_their_own_time),
        TEST(test_database_is_one_entry),
        TEST(test_purging_a_database_purges_its_dropped_tables),
        TEST(test_unfinished_transactions),
        TEST(test_label_of_dropped_table_is_not_finished),
        TEST(test_entries_count_toward_limits),
        TEST(test_grant_on_reused_name_gives_no_access),
        TEST(test_recovering_gives_no_access_to_rows),
        TEST(test_partition_outlives_its_versions),
        TEST(test_partition_needs_free_values_and_name),
        TEST(test_partition_and_restore),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
