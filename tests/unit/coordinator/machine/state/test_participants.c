/* SPDX-License-Identifier: Apache-2.0 */
/* The failure domains of participants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/machine/state/participants.h"

static void test_domain_is_the_zone_or_else_the_host(void **state)
{
    static const struct participants participants = {.count = 7,
                                                     .list = {{.rpc = "h1:1", .zone = "a"},
                                                              {.rpc = "h1:2", .zone = "b"},
                                                              {.rpc = "h2:1", .zone = "a"},
                                                              {.rpc = "h1:3"},
                                                              {.rpc = "h11:1"},
                                                              {.rpc = "h1:4"},
                                                              {.rpc = "h3:1", .zone = "b"}}};
    const uint8_t expected[] = {0, 1, 0, 3, 4, 3, 1};

    (void)state;
    for (uint32_t i = 0; i < participants.count; i++)
        assert_int_equal(participants_domain(&participants, &participants.list[i]), expected[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_domain_is_the_zone_or_else_the_host)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
