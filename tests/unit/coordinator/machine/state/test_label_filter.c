/* SPDX-License-Identifier: Apache-2.0 */
/* The label filter: no false negatives, few false positives, bounded memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/machine/state/label_filter.h"

/* Transaction i has label "i" and ends at elapsed time i. */
static void add(struct label_filter *filter, unsigned i, uint64_t keep_ms, uint64_t bytes_max)
{
    char label[16];
    snprintf(label, sizeof label, "%u", i);
    struct txn txn = {.id = i, .db = 1, .label = label, .final_elapsed_ms = i};
    label_filter_expire(filter, i, keep_ms);
    label_filter_add(filter, &txn, keep_ms, bytes_max, true);
}

static unsigned hits(const struct label_filter *filter, db_id db, unsigned first, unsigned last)
{
    unsigned count = 0;
    for (unsigned i = first; i <= last; i++) {
        char label[16];
        snprintf(label, sizeof label, "%u", i);
        count += label_filter_may_contain(filter, db, label);
    }
    return count;
}

static void test_size_and_false_positives(void **state)
{
    (void)state;
    enum { LABELS = 100000 };
    struct label_filter filter = {0};
    for (unsigned i = 1; i <= LABELS; i++)
        add(&filter, i, 100 * LABELS, 64 << 20);
    assert_int_equal(hits(&filter, 1, 1, LABELS), LABELS);
    assert_in_range(hits(&filter, 2, 1, LABELS), 0, LABELS / 500);
    assert_in_range(label_filter_bytes(&filter), 3 * LABELS, 6 * LABELS);
    assert_false(filter.has_expired);
    record_close(label_filter_record, &filter);
}

/* With room to spare, and at a limit that forces it to overfill. */
static void test_labels_stay_until_they_expire(void **state)
{
    (void)state;
    enum { KEEP = 10000, LABELS = 10 * KEEP };
    static const uint64_t limits[] = {1 << 20, 16 << 10};
    for (unsigned k = 0; k < 2; k++) {
        struct label_filter filter = {0};
        for (unsigned i = 1; i <= LABELS; i++) {
            add(&filter, i, KEEP, limits[k]);
            unsigned oldest = i > KEEP ? i - KEEP + 1 : 1;
            assert_int_equal(hits(&filter, 1, oldest, oldest), 1);
            assert_true(label_filter_lowest_id(&filter) <= oldest);
            assert_true(label_filter_bytes(&filter) <= limits[k]);
        }
        assert_true(label_filter_lowest_id(&filter) > LABELS - 3 * KEEP);
        label_filter_expire(&filter, LABELS + KEEP, KEEP);
        assert_int_equal(label_filter_bytes(&filter), 0);
        assert_true(filter.has_expired);
    }
}

/* The memory is full several times over. */
static void test_sparse_filter_drops_the_oldest(void **state)
{
    (void)state;
    enum { BYTES_MAX = 512 << 10, LABELS = 200000, KEPT = BYTES_MAX / 8 * 3 / 4 };
    struct label_filter filter = {0};
    char label[16];
    struct txn txn = {.db = 1, .label = label};

    label[0] = '\0';
    label_filter_add_sparse(&filter, &txn, 100 * LABELS, 0);
    assert_true(filter.count == 0 && !filter.has_expired);
    for (unsigned i = 1; i <= LABELS; i++) {
        snprintf(label, sizeof label, "%u", i);
        txn.final_elapsed_ms = i;
        label_filter_add_sparse(&filter, &txn, 100 * LABELS, BYTES_MAX);
        assert_true(label_filter_bytes(&filter) <= BYTES_MAX);
    }
    const unsigned first = (unsigned)filter.generations[0].first_ms;
    assert_in_range(first, 2, LABELS - KEPT);
    assert_int_equal(hits(&filter, 1, first, LABELS), LABELS - first + 1);
    assert_in_range(hits(&filter, 2, 1, LABELS), 0, LABELS / 20000);

    /* Each loss of the archive starts a generation. */
    for (unsigned i = 0; i < 2 * LABEL_GENERATIONS_MAX; i++) {
        label_filter_set_lost(&filter);
        label_filter_add_sparse(&filter, &txn, 100 * LABELS, BYTES_MAX);
    }
    assert_int_equal(filter.count, LABEL_GENERATIONS_MAX);
    label_filter_shrink(&filter, 0);
    assert_int_equal(filter.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_size_and_false_positives),
        cmocka_unit_test(test_labels_stay_until_they_expire),
        cmocka_unit_test(test_sparse_filter_drops_the_oldest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
