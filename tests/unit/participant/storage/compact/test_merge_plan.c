/* SPDX-License-Identifier: Apache-2.0 */
/* Plans and estimates for manifests that are too large to build. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/storage/compact/garbage.h"
#include "participant/storage/compact/merge_plan.h"

static struct run run_of(version_t first, version_t last, bool base, uint64_t keys,
                         uint64_t history)
{
    return (struct run){.first = first,
                        .last = last,
                        .base = base,
                        .newest = {.rows = keys, .bytes = 10 * keys},
                        .history = {.rows = history, .bytes = 10 * history}};
}

static void test_runs_at_the_work_limit_are_cleaned(void **state)
{
    struct run runs[] = {run_of(1, 1, true, WORK_ROWS_MAX, 0),
                         run_of(2, 3, false, WORK_ROWS_MAX, 0)};
    struct manifest manifest = {.keyed = true, .runs = runs, .run_count = 2};
    struct merge_policy policy = {.merge_runs = 4, .idle = true};

    (void)state;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 0);
    manifest.retention.horizon = 3;
    struct merge_plan plan = merge_plan_next(&manifest, &policy);
    assert_true(plan.count == 2 && plan.large && plan.cleans);
    policy.small_only = true;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 0);
}

static void test_little_garbage_waits_for_a_request(void **state)
{
    struct run runs[] = {run_of(1, 1, true, 1000000, 0), run_of(2, 2, false, 1, 0)};
    struct manifest manifest = {
        .keyed = true, .retention.horizon = 2, .runs = runs, .run_count = 2};
    struct merge_policy policy = {.merge_runs = 4, .idle = true};

    (void)state;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 0);
    policy.thorough = true;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 2);
    manifest.keyed = false;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 0);
}

static void test_report_accounts_for_every_byte(void **state)
{
    enum { BASES = 100 };
    struct run runs[BASES];
    struct manifest manifest = {
        .keyed = true, .retention.horizon = 6, .runs = runs, .run_count = BASES};
    struct history_span spans[REPORT_SPANS_MAX];
    struct replica_report report = {.spans = spans};
    uint64_t history = 0;

    (void)state;
    for (version_t i = 0; i < BASES; i++)
        runs[i] = run_of(11 * i + 1, 11 * i + 11, true, 100, 200);
    garbage_report(&(struct tablet_state){.manifest = &manifest}, true, &report);
    assert_int_equal(report.reclaimable_bytes, runs[0].history.bytes / 2);
    assert_int_equal(report.live_bytes + report.reclaimable_bytes, manifest_bytes(&manifest));
    assert_int_equal(report.span_count, REPORT_SPANS_MAX);
    for (uint32_t i = 0; i < report.span_count; i++)
        history += spans[i].bytes;
    assert_int_equal(report.live_bytes - history, runs[BASES - 1].newest.bytes);
}

/* Inserts of up to 1, 4 and 16 times the limit of an ordinary merge. */
static void test_runs_grow_logarithmically(void **state)
{
    struct run runs[64];
    struct manifest manifest = {.keyed = true, .runs = runs};
    const struct merge_policy policy = {.merge_runs = 4, .history_rows = UINT32_MAX};

    (void)state;
    for (version_t v = 1, tiers = 2; tiers <= 4; tiers++) {
        for (; v <= 1u << 2 * tiers; v++) {
            runs[manifest.run_count++] = run_of(v, v, v == 1, WORK_ROWS_MAX / 16, 0);
            for (struct merge_plan plan; (plan = merge_plan_next(&manifest, &policy)).count > 0;) {
                assert_int_equal(plan.first + plan.count, manifest.run_count);
                while (manifest.run_count > plan.first + 1)
                    runs[plan.first].newest.rows += runs[--manifest.run_count].newest.rows;
                runs[plan.first].last = v;
                assert_int_equal(plan.large, runs[plan.first].newest.rows > WORK_ROWS_MAX);
            }
            assert_in_range(manifest.run_count, 1, 3 * tiers);
        }
    }
}

static void test_backlog_is_what_merges_can_reduce(void **state)
{
    static const struct {
        uint64_t rows;
        uint32_t weight[2]; /* DUPLICATE, keyed */
    } cases[] = {
        {1000, {1, 1}}, {200000, {1, 4}}, {WORK_ROWS_MAX, {0, 1}}, {16 * WORK_ROWS_MAX, {0, 0}}};
    const struct merge_policy policy = {.merge_runs = 4};
    struct run runs[14];

    (void)state;
    for (int i = 0; i < 8; i++) {
        const struct manifest manifest = {.keyed = i % 2, .runs = runs, .run_count = 14};

        for (version_t v = 1; v <= 14; v++)
            runs[v - 1] = run_of(v, v, v == 1, v <= 4 ? 1 : cases[i / 2].rows, 0);
        assert_int_equal(merge_plan_tiered(&manifest, &policy).backlog,
                         4 + 10 * cases[i / 2].weight[i % 2]);
    }
}

static void test_expired_runs_skip_a_tier(void **state)
{
    struct run runs[21];
    struct manifest manifest = {.keyed = true, .runs = runs, .run_count = 21};
    const struct merge_policy policy = {.merge_runs = 4};

    (void)state;
    for (version_t v = 1; v <= 21; v++)
        runs[v - 1] = run_of(v, v, v == 1, v == 1 ? 1000 : 10, 0);
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 6);
    manifest.retention.horizon = 17;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 16);
}

static void test_runs_too_large_to_merge_are_pruned(void **state)
{
    struct run runs[] = {run_of(1, 1, true, 20 * WORK_ROWS_MAX, 0),
                         run_of(2, 2, false, 20 * WORK_ROWS_MAX, 0)};
    const struct manifest manifest = {
        .keyed = true, .retention.horizon = 2, .runs = runs, .run_count = 2};
    struct merge_policy policy = {.merge_runs = 4};

    (void)state;
    assert_int_equal(merge_plan_next(&manifest, &policy).later_count, 1);
}

static void test_bulk_version_of_any_size_is_freed(void **state)
{
    struct run runs[] = {{.first = 1, .last = 1, .base = true, .bulk = true},
                         run_of(2, 2, false, 20 * WORK_ROWS_MAX, 0),
                         run_of(3, 3, false, 20 * WORK_ROWS_MAX, 0)};
    struct bulk_span span = {0, 1, UINT64_C(100) * WORK_BYTES_MAX};
    const struct manifest manifest = {.keyed = true,
                                      .retention.horizon = 3,
                                      .runs = runs,
                                      .run_count = 3,
                                      .spans = &span,
                                      .span_count = 1};
    struct merge_policy policy = {.merge_runs = 4};
    struct merge_plan plan = merge_plan_next(&manifest, &policy);

    (void)state;
    assert_true(plan.first == 0 && plan.count == 1 && plan.large && plan.later_count == 0);
    policy.after = 1; /* its copy has failed */
    plan = merge_plan_next(&manifest, &policy);
    assert_true(plan.first == 1 && plan.count == 1 && plan.later_count == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_runs_grow_logarithmically),
        cmocka_unit_test(test_backlog_is_what_merges_can_reduce),
        cmocka_unit_test(test_expired_runs_skip_a_tier),
        cmocka_unit_test(test_runs_too_large_to_merge_are_pruned),
        cmocka_unit_test(test_bulk_version_of_any_size_is_freed),
        cmocka_unit_test(test_runs_at_the_work_limit_are_cleaned),
        cmocka_unit_test(test_little_garbage_waits_for_a_request),
        cmocka_unit_test(test_report_accounts_for_every_byte),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
