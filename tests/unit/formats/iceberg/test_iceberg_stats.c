/* SPDX-License-Identifier: Apache-2.0 */
/* The bounds of reals without NULLs are found from their bits. Here they are compared as numbers. */
#include "formats/iceberg/iceberg_stats.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { COLUMNS = 4000, ROWS_MAX = 40 };

static uint32_t below(uint64_t *seed, size_t limit)
{
    *seed = *seed * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)((*seed >> 33) % limit);
}

/* Each is exact as a FLOAT too. */
static double random_real(uint64_t *seed)
{
    static const double RARE[] = {0, INFINITY, NAN, 0x1p-149, 0x1p127};
    const double magnitude = below(seed, 20) == 0 ? RARE[below(seed, sizeof RARE / sizeof *RARE)]
                                                  : below(seed, 1000) / 8.0;

    return below(seed, 2) == 0 ? magnitude : -magnitude;
}

static void test_bounds_of_reals(void **state)
{
    uint64_t seed = 1;

    (void)state;
    for (unsigned i = 0; i < COLUMNS; i++) {
        const uint32_t begin = below(&seed, 3), rows = 1 + below(&seed, ROWS_MAX);
        double lower = INFINITY, upper = -INFINITY;
        struct iceberg_stats stats = {0};
        struct vector column;
        bool has_nan = false;

        vector_init(&column, (struct column_type){.kind = i % 2 == 0 ? TYPE_FLOAT : TYPE_DOUBLE});
        for (uint32_t row = 0; row < begin + rows; row++) {
            const double value = random_real(&seed);
            const float narrow = (float)value;

            assert_int_equal(
                vector_append_fixed(&column, i % 2 == 0 ? (const void *)&narrow : &value), 0);
            if (row < begin)
                continue;
            has_nan |= isnan(value) != 0;
            lower = value < lower ? value : lower;
            upper = value > upper ? value : upper;
        }
        iceberg_stats_add(&stats, &column, NULL, begin, rows);
        assert_int_equal(stats.is_unordered, has_nan);
        assert_true(has_nan || (stats.lower.real == lower && stats.upper.real == upper));
        vector_close(&column);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_bounds_of_reals)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
