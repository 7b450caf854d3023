/* SPDX-License-Identifier: Apache-2.0 */
/* Translation of libraft error codes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <raft.h>

#include "common/base/err.h"
#include "coordinator/consensus/libraft_compat/raft_err.h"

static void test_every_code_is_known(void **state)
{
    (void)state;
    assert_int_equal(raft_err(0), 0);
    assert_string_equal(raft_err_name(0), "OK");
    for (int code = RAFT_NOMEM; code <= RAFT_TOOMANY; code++) {
        assert_true(raft_err(code) < 0);
        assert_string_not_equal(raft_err_name(code), "UNKNOWN");
        assert_string_not_equal(tg_err_name(raft_err(code)), "UNKNOWN");
    }
    assert_int_equal(raft_err(RAFT_TOOMANY + 1), TG_IO);
    assert_string_equal(raft_err_name(RAFT_TOOMANY + 1), "UNKNOWN");
}

static void test_unknown_outcome_differs_from_rejection(void **state)
{
    (void)state;
    assert_int_equal(raft_err(RAFT_LEADERSHIPLOST), TG_UNKNOWN_OUTCOME);
    assert_int_equal(raft_err(RAFT_CANCELED), TG_UNKNOWN_OUTCOME);
    assert_int_equal(raft_err(RAFT_SHUTDOWN), TG_UNKNOWN_OUTCOME);
    assert_int_equal(raft_err(RAFT_NOTLEADER), TG_NOT_LEADER);
    assert_int_equal(raft_err(RAFT_NOSPACE), TG_NOSPACE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_code_is_known),
        cmocka_unit_test(test_unknown_outcome_differs_from_rejection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
