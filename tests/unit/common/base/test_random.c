/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the seeded and system random sources. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/random.h"

static void test_seed_is_stable(void **state)
{
    (void)state;
    struct random_seeded a;
    struct random_seeded b;
    random_seeded_init(&a, 42);
    random_seeded_init(&b, 42);
    /* A change here would change every recorded simulation seed. */
    assert_true(random_u64(&a.source) == UINT64_C(1546998764402558742));
    assert_true(random_u64(&b.source) == UINT64_C(1546998764402558742));
    for (int i = 0; i < 100; i++)
        assert_true(random_u64(&a.source) == random_u64(&b.source));
    random_seeded_init(&b, 43);
    assert_true(random_u64(&a.source) != random_u64(&b.source));
}

static void test_uniform_below(void **state)
{
    (void)state;
    struct random_seeded seeded;
    random_seeded_init(&seeded, 1);
    int hits[7] = {0};
    for (int i = 0; i < 70000; i++)
        hits[random_below(&seeded.source, 7)]++;
    for (int i = 0; i < 7; i++)
        assert_in_range(hits[i], 9500, 10500);
    assert_true(random_below(&seeded.source, 1) == 0);
    for (int i = 0; i < 100; i++)
        assert_true(random_below(&seeded.source, UINT64_MAX) < UINT64_MAX);
}

static void test_system_source(void **state)
{
    (void)state;
    uint8_t a[1000] = {0};
    uint8_t b[1000] = {0};
    random_fill(random_system(), a, sizeof a);
    random_fill(random_system(), b, sizeof b);
    assert_true(memcmp(a, b, sizeof a) != 0);
    assert_true(memcmp(a + 900, b, 100) != 0);
    random_fill(random_system(), NULL, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_seed_is_stable),
        cmocka_unit_test(test_uniform_below),
        cmocka_unit_test(test_system_source),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
