/* SPDX-License-Identifier: Apache-2.0 */
/* Rule 15 (names are checked) across snapshots and the limit of the history. See
 * also test_names.py. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "coordinator/machine/state/database_point.h"
#include "coordinator/machine/state/read_point.h"
#include "tests/lib/state_builder.h"

static struct state_builder b;

static void start(void)
{
    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    for (int i = 0; i < 4; i++) {
        const struct state_builder_table table = {.db = i < 2 ? "d" : "e",
                                                  .table = i % 2 == 0 ? "t" : "s",
                                                  .buckets = 1,
                                                  .replication = 1};

        state_builder_db(&b, table.db);
        assert_int_equal(state_builder_table(&b, &table), 0);
    }
}

static int change(enum table_step action, const char *db, const char *table, const char *other)
{
    struct table_change step = {.action = action};

    snprintf(step.db, sizeof step.db, "%s", db);
    snprintf(step.table, sizeof step.table, "%s", table);
    snprintf(step.other, sizeof step.other, "%s", other);
    return state_builder_apply(
        &b, &(struct command){.type = COMMAND_CHANGE_TABLES,
                              .change_tables.changes = {.count = 1, .list = &step}});
}

static int check_name(const char *db, const char *table, uint64_t us)
{
    return table_check_name(&b.state, state_builder_find(&b, db, table), us, NULL);
}

static void test_names_are_protected(void **state)
{
    (void)state;
    start();
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "open", false), 0);
    const struct apply_result open = b.last;
    assert_int_equal(state_builder_begin(&b, 1, "e", "t", "precommitted", true), 0);
    assert_int_equal(state_builder_done(&b, b.last.txn, b.last.rowset, 1, 1), 0);
    assert_int_equal(change(TABLE_SWAP, "d", "t", "s"), 0);
    assert_int_equal(change(TABLE_RENAME, "e", "t", "old"), 0);
    state_builder_verify(&b);
    assert_int_equal(b.state.names.count, 3);
    assert_int_equal(change(TABLE_RENAME, "e", "s", "t"), TG_REFUSED);
    assert_int_equal(state_builder_done(&b, open.txn, open.rowset, 1, 1), TG_CONFLICT);
    assert_int_equal(check_name("d", "t", open.time_us), TG_EXPIRED);
    state_builder_close(&b);
}

static void test_forgotten_changes_are_not_passed_over(void **state)
{
    (void)state;
    start();
    const uint64_t before = b.state.timestamp_us;
    assert_int_equal(change(TABLE_RENAME, "d", "t", "unused"), 0);
    const uint64_t renamed = b.last.time_us;
    const struct name_change other = {.db = 2, .from = "view", .time_us = renamed};
    for (int i = 0; i < NAME_CHANGES_MAX; i++)
        name_history_add(&b.state.names, &b.state.catalog, &other);
    state_builder_restore(&b);
    assert_int_equal(change(TABLE_RENAME, "d", "s", "t"), 0);
    assert_int_equal(check_name("d", "t", before), TG_EXPIRED);
    assert_int_equal(check_name("d", "t", renamed), 0);
    assert_int_equal(check_name("d", "unused", before), 0);

    struct msg_read_point message = {
        .db = "d", .with_changes = true, .after = {.at = READ_TIME, .value = before}};
    struct msg_read_database_reply reply = {0};
    assert_int_equal(
        catalog_database_point(&b.state, &(struct time_lookup){0}, &message, &reply, NULL),
        TG_EXPIRED);
    message.after.at = READ_EARLIEST;
    assert_int_equal(
        catalog_database_point(&b.state, &(struct time_lookup){0}, &message, &reply, NULL), 0);
    assert_int_equal(reply.event_count, 1);
    msg_read_database_reply_close(&reply);
    state_builder_close(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_are_protected),
        cmocka_unit_test(test_forgotten_changes_are_not_passed_over)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
