/* SPDX-License-Identifier: Apache-2.0 */
/* The holds of a backup, and the ids that a restore skips. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/state/backup_holds.h"
#include "tests/lib/state_builder.h"

static void test_ids_last_for_many_generations(void **unused)
{
    static struct state state;
    struct command_skip_ids command = {.random = 1};
    struct apply_result result;
    unsigned generations = 0;

    (void)unused;
    state_init(&state);
    for (; apply_skip_ids(&state, &command, &result) == 0; generations++) {
        const txn_id next = state.next_txn;

        assert_true(next - command.next_txn > UINT64_C(2000) * 86400 * 365 * 8);
        assert_true(next <= UINT64_C(1) << 52 && state.next_db <= SYSTEM_DB_ID / 2);
        assert_int_equal(id_skips_next(&state.txn_skips, 1), next);
        command.random = command.random * UINT64_C(6364136223846793005) + 1;
        assert_int_equal(apply_skip_ids(&state, &command, &result), 0);
        assert_int_equal(state.next_txn, next);
        command.next_txn = next;
        command.next_object = state.next_db;
    }
    assert_in_range(generations, 450, 600);
    state_close(&state);
}

static void renew_after_drop(enum command_type drop)
{
    const struct command commands[] = {
        {.type = COMMAND_USER_CHANGE, .user_change.change = {.action = USER_CREATE, .name = "ann"}},
        {.type = COMMAND_USER_CHANGE,
         .user_change.change = {.action = USER_GRANT,
                                .name = "ann",
                                .grant = {.db = "d", .privileges = PRIV_SELECT}}},
        {.type = COMMAND_BACKUP_HOLD, .user = "ann", .backup_hold.name = "a"},
        {.type = COMMAND_BACKUP_HOLD, .user = "root", .backup_hold.name = "r"}};
    static struct state_builder b;

    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(
        state_builder_table(
            &b,
            &(struct state_builder_table){.db = "d", .table = "t", .buckets = 1, .replication = 1}),
        0);
    const struct table *table = state_builder_find(&b, "d", "t");
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(state_builder_apply(&b, &commands[i]), 0);
    assert_int_equal(state_builder_name(&b, drop, "d", "t", false, true), 0);
    for (unsigned minutes = 30; minutes <= 14 * 60; minutes += 30) {
        b.now_us += UINT64_C(1800) * 1000000;
        for (size_t i = 2; i < 4; i++) {
            struct command renew = commands[i];

            renew.type = COMMAND_BACKUP_RENEW;
            assert_int_equal(state_builder_apply(&b, &renew), 0);
        }
        assert_int_equal(backup_holds_table(&b.state, table, "ann"), minutes < 12 * 60);
        assert_true(backup_holds_table(&b.state, table, "root"));
    }
    state_builder_close(&b);
}

static void test_only_administrators_keep_dropped_tables_for_long(void **unused)
{
    (void)unused;
    renew_after_drop(COMMAND_DROP_TABLE);
    renew_after_drop(COMMAND_DROP_DB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ids_last_for_many_generations),
        cmocka_unit_test(test_only_administrators_keep_dropped_tables_for_long)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
