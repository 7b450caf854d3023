/* SPDX-License-Identifier: Apache-2.0 */
/* The ids that a restore skips. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/machine/apply/handlers.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_ids_last_for_many_generations)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
