/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the file descriptor budget. */
#include "common/net/fd_limit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>

#include <cmocka.h>

#include "common/types/ids.h"

/* The leader has separate links for its daemons, tasks, statements and the archive. */
static void test_clients_leave_room_for_links_to_all_participants(void **state)
{
    enum { OPEN_FILES = 16384, LINKS = 4 * NODES_MAX }; /* the documented limit */

    (void)state;
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){OPEN_FILES, OPEN_FILES}) != 0)
        skip();
    const struct connection_limits fitted = fd_limit_apply(
        (struct connection_limits){.http = 8192, .rpc = 1024, .mysql = 1024, .relays = true});
    assert_in_range(2 * fitted.http + fitted.rpc + fitted.mysql, OPEN_FILES - 2 * LINKS,
                    OPEN_FILES - LINKS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clients_leave_room_for_links_to_all_participants),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
