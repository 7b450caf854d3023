/* SPDX-License-Identifier: Apache-2.0 */
/* The invariants and the stored format of a manifest. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/storage/tablet/manifest.h"
#include "tests/lib/golden.h"
#include "tests/lib/test_violation.h"

static void test_check_reports_each_violation(void **unused)
{
    struct run runs[] = {
        {.first = 1, .last = 4, .base = true, .newest = {.id = RUN_PART_ID_MIN, .rows = 1}},
        {.first = 8, .last = 8, .era = 8, .base = true, .bulk = true, .parent = 6}};
    struct bulk_span spans[] = {{.after = 4, .last = 5}, {.after = 5, .last = 7}};
    struct inherited_range inherited[] = {{2, 4, 8}, {4, 6, 8}};
    struct manifest m = {.flushed = 8,
                         .run_count = 2,
                         .span_count = 2,
                         .inherited_count = 2,
                         .runs = runs,
                         .spans = spans,
                         .inherited = inherited};

    (void)unused;
#define BREAK(...) assert_violation(manifest_check(&m), __VA_ARGS__)
    BREAK(runs[0].first, 5, "the runs are out of order");
    BREAK(runs[0].last, 8, "the runs are out of order");
    BREAK(m.flushed, 7, "a run has versions of the tail");
    BREAK(runs[0].era, 2, "a run starts before its era");
    BREAK(runs[0].base, false, "the first run is not a base");
    BREAK(runs[1].parent, 8, "a run with a parent does not stand for a restore");
    BREAK(runs[1].bulk, false, "a run with a parent does not stand for a restore");
    BREAK(runs[0].newest.id, 1, "a part has an invalid id");
    BREAK(runs[0].history.rows, 1, "a part has an invalid id");
    BREAK(spans[0].after, 5, "the bulk spans are out of order");
    BREAK(spans[0].last, 6, "the bulk spans are out of order");
    BREAK(spans[1].last, 9, "a bulk span has versions of the tail");
    BREAK(inherited[0].last, 2, "the inherited ranges are out of order");
    BREAK(inherited[1].after, 1, "the inherited ranges are out of order");
    BREAK(inherited[1].era, 6, "an era inherits versions that do not precede it");
}

static void test_golden_pruned_run(void **unused)
{
    static uint8_t bytes[GOLDEN_BYTES_MAX];
    struct run run = {.first = 1,
                      .last = 4,
                      .base = true,
                      .newest = {.id = RUN_PART_ID_MIN, .rows = 5, .bytes = 6},
                      .expired = 3,
                      .purged = 2,
                      .tombstones = 7,
                      .expired_columns = 8,
                      .pruned = 9};
    struct manifest *back;
    struct buf fresh = BUF_INIT;

    (void)unused;
    manifest_encode(&(struct manifest){.flushed = 10, .keyed = true, .run_count = 1, .runs = &run},
                    &fresh);
    const struct slice stored = golden_read("manifest-v1-level3.bin", &fresh, bytes);
    assert_true(slice_equal(stored, buf_slice(&fresh)));
    assert_int_equal(manifest_decode(stored, &back), 0);
    assert_true(back->flushed == 10 && back->runs[0].expired_columns == 8 &&
                back->runs[0].pruned == 9);
    manifest_release(back);
    buf_close(&fresh);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_check_reports_each_violation),
                                       cmocka_unit_test(test_golden_pruned_run)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
