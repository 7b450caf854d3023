/* SPDX-License-Identifier: Apache-2.0 */
/* The bind decision, tested without a store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "participant/storage/tablet/publish.h"

static struct publish_rowset rowsets[] = {{.rowset = 1, .digest = {{1}}},
                                          {.rowset = 2, .digest = {{2}}}};
static const struct publish_bind sample = {
    .tablet = 1, .version = 8, .prev = 5, .txn = 3, .rowset_count = 2, .rowsets = rowsets};

static void test_valid_bind(void **state)
{
    (void)state;
    struct bind_staged staged[] = {{true, {{1}}, 0}, {true, {{2}}, 0}};
    struct bind_facts facts = {.last = 5, .staged = staged};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_BOUND);
}

static void test_gap_rejected(void **state)
{
    (void)state;
    struct bind_staged staged[] = {{true, {{1}}, 0}, {true, {{2}}, 0}};
    struct bind_facts facts = {.last = 4, .staged = staged};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_LAGGING);
    facts.last = 6;
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_LAGGING);
    facts.last = 0;
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_LAGGING);
}

static void test_non_increasing_version_rejected(void **state)
{
    (void)state;
    struct publish_bind bind = {.tablet = 1, .version = 5, .prev = 5, .txn = 3};
    struct bind_facts facts = {.last = 5};
    assert_int_equal(publish_decide(&bind, &facts), PUBLISH_LAGGING);
    bind.version = 4;
    assert_int_equal(publish_decide(&bind, &facts), PUBLISH_LAGGING);
}

static void test_missing_rowset_and_wrong_digest(void **state)
{
    (void)state;
    struct bind_staged staged[] = {{true, {{1}}, 0}, {false, {{2}}, 0}};
    struct bind_facts facts = {.last = 5, .staged = staged};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_MISSING);
    staged[1] = (struct bind_staged){true, {{3}}, 0};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_DIGEST);
}

/* Rewriting a corrupt record still requires its rowsets. */
static void test_corrupt_version_rebound(void **state)
{
    (void)state;
    struct bind_staged staged[] = {{true, {{1}}, 0}, {true, {{2}}, 0}};
    struct bind_facts facts = {.last = 12, .corrupt = true, .staged = staged};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_BOUND);
    staged[0].sealed = false;
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_MISSING);
    staged[0] = (struct bind_staged){true, {{9}}, 0};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_DIGEST);
}

static void test_repeated_bind_succeeds(void **state)
{
    (void)state;
    struct bind_staged staged[] = {{false, {{0}}, 0}, {false, {{0}}, 0}};
    struct bind_facts facts = {.last = 12, .bound = true, .bound_same = true, .staged = staged};
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_BOUND);
    facts.bound_same = false;
    assert_int_equal(publish_decide(&sample, &facts), PUBLISH_LAGGING);
}

static void test_version_without_rowsets(void **state)
{
    (void)state;
    struct publish_bind truncate = {.tablet = 1, .version = 8, .prev = 5, .replace = true};
    struct bind_facts facts = {.last = 5};
    assert_int_equal(publish_decide(&truncate, &facts), PUBLISH_BOUND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_valid_bind),
        cmocka_unit_test(test_gap_rejected),
        cmocka_unit_test(test_non_increasing_version_rejected),
        cmocka_unit_test(test_missing_rowset_and_wrong_digest),
        cmocka_unit_test(test_repeated_bind_succeeds),
        cmocka_unit_test(test_version_without_rowsets),
        cmocka_unit_test(test_corrupt_version_rebound),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
