/* SPDX-License-Identifier: Apache-2.0 */
/* Patterns for object keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/source/glob.h"

static void matching(void **state)
{
    static const char *const cases[][3] = {
        /* pattern, a match, a mismatch */
        {"a/b*.csv", "a/b.csv", "a/b/c.csv"},
        {"a/*/*", "a/b/c", "a/b"},
        {"a/**", "a/b/c", "ab"},
        {"a/**/c", "a/c", "a/bc"},
        {"**/c", "a/b/c", "a/b/c/d"},
        {"a?b", "aéb", "a/b"},
        {"*??", "éé", "é"},
        {"[a-cx-]", "-", "d"},
        {"[a-cx]", "b", "-"},
        {"[!a]", "é", "a"},
        {"[][]", "[", "a"},
        {"{a,b{c,d*},}x", "bdex", "bx"},
        {"{a,}x", "x", "ab"},
        {"f{8..12}", "f10", "f08"},
        {"f{08..12}", "f08", "f8"},
        {"{1..3,7}0", "70", "40"},
        {"{0..10}", "0", "11"},
        /* Working files. */
        {"out/**", "out/a_b/c.d", "out/_temporary/0/part-0.csv"},
        {"out/**", "out/_day=1/a", "out/.hive-staging=1/a"},
        {"**/*.csv", "a/b.csv", "a/_tmp/b.csv"},
        {"**.crc", "a/b.crc", "a/.crc"},
        {"*.*", "part-0.csv", ".part-0.csv.crc"},
        {"?a[!x]", "ba_", "_ab"},
        {"a/_*/*", "a/_b/c", "a/_b/_c"},
        {"**/{_a,.b}", "c/.b", "_c/_a"},
        {"\\*,}", "*,}", "a,}"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (!glob_matches(cases[i][0], cases[i][1]) || glob_matches(cases[i][0], cases[i][2]))
            fail_msg("%s", cases[i][0]);
}

static void invalid_patterns(void **state)
{
    static const char *const patterns[] = {"[",
                                           "[]",
                                           "[a-",
                                           "[b-a]",
                                           "[é]",
                                           "{",
                                           "{a,",
                                           "{2..1}",
                                           "{1..}",
                                           "{1..2x}",
                                           "{{{{{{{{{a}}}}}}}}}"};

    (void)state;
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        assert_false(glob_is_valid(patterns[i]));
}

static void does_not_backtrack(void **state)
{
    char key[OBJECT_KEY_BYTES_MAX + 1] = "";

    (void)state;
    memset(key, 'a', OBJECT_KEY_BYTES_MAX);
    assert_true(glob_matches("*a*a*a*a*a*a*a*a*a*a*a*a", key));
    assert_false(glob_matches("*a*a*a*a*a*a*a*a*a*a*a*b", key));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(matching),
        cmocka_unit_test(invalid_patterns),
        cmocka_unit_test(does_not_backtrack),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
