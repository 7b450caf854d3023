/* SPDX-License-Identifier: Apache-2.0 */
/* All transaction state transitions. */
#include "common/catalog/txn.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { STATES = TXN_PRECOMMITTED + 1 };

static void test_allowed_transitions(void **state)
{
    (void)state;
    static const bool MAY[STATES][STATES] = {
        [TXN_UNKNOWN] = {[TXN_PREPARE] = true},
        [TXN_PREPARE] = {[TXN_PRECOMMITTED] = true, [TXN_COMMITTED] = true, [TXN_ABORTED] = true},
        [TXN_PRECOMMITTED] = {[TXN_COMMITTED] = true, [TXN_ABORTED] = true},
        [TXN_COMMITTED] = {[TXN_VISIBLE] = true},
    };
    for (int from = 0; from < STATES; from++) {
        for (int to = 0; to < STATES; to++)
            assert_int_equal(txn_state_can_transition((enum txn_state)from, (enum txn_state)to),
                             MAY[from][to]);
    }
    assert_false(txn_state_can_transition((enum txn_state)77, TXN_ABORTED));
}

static void test_final_states(void **state)
{
    (void)state;
    for (int from = 0; from < STATES; from++) {
        bool any = false;
        for (int to = 0; to < STATES; to++)
            any = any || txn_state_can_transition((enum txn_state)from, (enum txn_state)to);
        assert_int_equal(txn_state_is_final((enum txn_state)from), !any);
    }
}

static void test_state_names(void **state)
{
    (void)state;
    assert_string_equal(txn_state_name(TXN_UNKNOWN), "UNKNOWN");
    assert_string_equal(txn_state_name(TXN_PREPARE), "PREPARE");
    assert_string_equal(txn_state_name(TXN_PRECOMMITTED), "PRECOMMITTED");
    assert_string_equal(txn_state_name(TXN_COMMITTED), "COMMITTED");
    assert_string_equal(txn_state_name(TXN_VISIBLE), "VISIBLE");
    assert_string_equal(txn_state_name(TXN_ABORTED), "ABORTED");
    assert_string_equal(txn_state_name((enum txn_state)77), "UNKNOWN");
    assert_string_equal(txn_state_job_status(TXN_PREPARE), "RUNNING");
    assert_string_equal(txn_state_job_status(TXN_PRECOMMITTED), "PRECOMMITTED");
    assert_string_equal(txn_state_job_status(TXN_COMMITTED), "FINISHED");
    assert_string_equal(txn_state_job_status(TXN_VISIBLE), "FINISHED");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_allowed_transitions),
        cmocka_unit_test(test_final_states),
        cmocka_unit_test(test_state_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
