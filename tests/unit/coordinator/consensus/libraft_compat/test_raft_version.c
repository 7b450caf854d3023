/* SPDX-License-Identifier: Apache-2.0 */
/* The linked raft library is the version that the headers were checked for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <raft.h>

static void test_library_matches_headers(void **state)
{
    (void)state;
    int headers = RAFT_VERSION_MAJOR * 10000 + RAFT_VERSION_MINOR * 100 + RAFT_VERSION_RELEASE;
    assert_int_equal(raft_version_number(), headers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_library_matches_headers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
