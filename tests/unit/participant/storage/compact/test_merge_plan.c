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
                         run_of(2, 2, false, WORK_ROWS_MAX, 0)};
    struct manifest manifest = {.keyed = true, .runs = runs, .run_count = 2};
    struct merge_policy policy = {.merge_runs = 4, .idle = true};

    (void)state;
    assert_int_equal(merge_plan_next(&manifest, &policy).count, 0);
    manifest.retention.horizon = 2;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_runs_at_the_work_limit_are_cleaned),
        cmocka_unit_test(test_little_garbage_waits_for_a_request),
        cmocka_unit_test(test_report_accounts_for_every_byte),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
