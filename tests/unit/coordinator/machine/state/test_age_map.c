/* SPDX-License-Identifier: Apache-2.0 */
/* The age map against the complete list of batches. */
#include "coordinator/machine/state/age_map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/random.h"

enum { BATCHES = 20000 };

/* Batch i has timestamp i. Gaps shrink from days to milliseconds, which fills every scale. */
static void test_error_is_bounded(void **state)
{
    static struct age_map map;
    static uint64_t elapsed[BATCHES + 1];
    struct random_seeded seeded;

    (void)state;
    random_seeded_init(&seeded, 1);
    for (uint64_t i = 1; i <= BATCHES; i++) {
        elapsed[i] =
            elapsed[i - 1] + 1 + random_u64(&seeded.source) % (UINT64_C(1) << (30 - i / 800));
        age_map_advance(&map, (struct age_sample){elapsed[i - 1], i - 1}, elapsed[i]);
        assert_true(map.count < AGE_SAMPLES_MAX);
    }
    for (uint64_t i = 1; i < BATCHES; i++) {
        uint64_t found = age_map_timestamp(&map, elapsed[i]);

        assert_true(found <= i);
        if (found < i) {
            uint64_t error = elapsed[i] - elapsed[found + 1];
            assert_true(error <= AGE_STEP_MS || error <= (elapsed[BATCHES] - elapsed[i]) / 32);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_error_is_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
