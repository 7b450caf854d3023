/* SPDX-License-Identifier: Apache-2.0 */
/* A retried DDL statement is applied only once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/machine/state/state.h"
#include "tests/lib/state_builder.h"

static int setup(void **state)
{
    static struct state_builder builder;

    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 3);
    *state = &builder;
    return 0;
}

static int teardown(void **state)
{
    state_builder_close(*state);
    return 0;
}

static struct request_key key_of(uint64_t n)
{
    return (struct request_key){.epoch = 77, .request = n};
}

/* Applies client statement number n to a database or to its table t. */
static int execute(struct state_builder *b, enum command_type type, uint64_t n, const char *db,
                   const char *table)
{
    struct command command = {.type = type};

    command.name.key = key_of(n);
    snprintf(command.name.db, sizeof command.name.db, "%s", db);
    snprintf(command.name.table, sizeof command.name.table, "%s", table);
    return state_builder_apply(b, &command);
}

static void make_table(struct state_builder *b)
{
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 1};

    assert_int_equal(state_builder_table(b, &table), 0);
}

static void test_retry_is_applied_once(void **state)
{
    struct state_builder *b = *state;

    assert_int_equal(execute(b, COMMAND_CREATE_DB, 1, "d", ""), 0);
    assert_false(b->last.repeated);
    assert_int_equal(execute(b, COMMAND_CREATE_DB, 1, "d", ""), 0);
    assert_true(b->last.repeated);
    assert_int_not_equal(execute(b, COMMAND_CREATE_DB, 2, "d", ""), 0);
    assert_int_equal(state_builder_db(b, "e"), 0); /* no key, so never a retry */
    assert_int_not_equal(state_builder_db(b, "e"), 0);
}

static void test_retried_truncate_returns_first_transaction(void **state)
{
    struct state_builder *b = *state;

    assert_int_equal(state_builder_db(b, "d"), 0);
    make_table(b);
    assert_int_equal(execute(b, COMMAND_TRUNCATE_TABLE, 1, "d", "t"), 0);
    txn_id txn = b->last.txn;
    assert_int_not_equal(txn, 0);
    version_t committed = state_builder_find(b, "d", "t")->committed;
    assert_int_equal(execute(b, COMMAND_TRUNCATE_TABLE, 1, "d", "t"), 0);
    assert_int_equal(b->last.txn, txn);
    assert_int_equal(state_builder_find(b, "d", "t")->committed, committed);
}

static void test_retried_drop_keeps_new_table(void **state)
{
    struct state_builder *b = *state;

    assert_int_equal(state_builder_db(b, "d"), 0);
    make_table(b);
    assert_int_equal(execute(b, COMMAND_DROP_TABLE, 5, "d", "t"), 0);
    make_table(b);
    assert_int_equal(execute(b, COMMAND_DROP_TABLE, 5, "d", "t"), 0);
    assert_non_null(state_builder_find(b, "d", "t"));
}

static void test_failed_statement_can_be_retried(void **state)
{
    struct state_builder *b = *state;

    assert_int_not_equal(execute(b, COMMAND_DROP_DB, 1, "d", ""), 0);
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(execute(b, COMMAND_DROP_DB, 1, "d", ""), 0);
    assert_false(b->last.repeated);
}

static void test_snapshot_keeps_recent_statements(void **state)
{
    struct state_builder *b = *state;

    for (uint64_t i = 1; i <= STATEMENTS_KEPT + 3; i++)
        assert_int_equal(execute(b, i % 2 == 1 ? COMMAND_CREATE_DB : COMMAND_DROP_DB, i, "d", ""),
                         0);
    uint64_t hash = state_hash(&b->state);
    state_builder_restore(b);
    assert_int_equal(state_hash(&b->state), hash);
    struct request_key gone = key_of(3);
    struct request_key kept = key_of(4);
    struct request_key newest = key_of(STATEMENTS_KEPT + 3);
    assert_null(statements_find(&b->state.statements, &gone));
    assert_non_null(statements_find(&b->state.statements, &kept));
    assert_non_null(statements_find(&b->state.statements, &newest));
    /* The eviction order survives the snapshot. */
    assert_int_equal(execute(b, COMMAND_DROP_DB, STATEMENTS_KEPT + 4, "d", ""), 0);
    assert_null(statements_find(&b->state.statements, &kept));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_retry_is_applied_once),
        TEST(test_retried_truncate_returns_first_transaction),
        TEST(test_retried_drop_keeps_new_table),
        TEST(test_failed_statement_can_be_retried),
        TEST(test_snapshot_keeps_recent_statements),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
