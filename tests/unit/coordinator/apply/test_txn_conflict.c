/* SPDX-License-Identifier: Apache-2.0 */
/* Overwrites and commit conditions against versions that are committed but not yet visible. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/lib/state_builder.h"

static struct state_builder b;

static void create(const char *name, bool occ)
{
    struct state_builder_table table = {
        .db = "d", .table = name, .buckets = 2, .replication = 3, .occ = occ};
    assert_int_equal(state_builder_table(&b, &table), 0);
}

static int setup(void **state)
{
    (void)state;
    state_builder_init(&b);
    state_builder_members(&b, 1, 3);
    return state_builder_db(&b, "d");
}

static int teardown(void **state)
{
    (void)state;
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

/* The intent must survive a snapshot. */
static txn_id precommit(struct load_intent intent, uint64_t buckets)
{
    char label[LABEL_BYTES];
    snprintf(label, sizeof label, "l%lu", b.state.next_txn);
    b.intent = intent;
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", label, true), 0);
    txn_id txn = b.last.txn;
    assert_int_equal(state_builder_done(&b, txn, b.last.rowset, buckets, 7), 0);
    state_builder_restore(&b);
    return txn;
}

static int commit(txn_id txn)
{
    return state_builder_finish(&b, COMMAND_TXN_COMMIT, txn);
}

static void test_overwrite_covers_tablets_without_rows(void **state)
{
    (void)state;
    create("t", false);
    state_builder_load(&b, "d", "t", "old");
    txn_id id =
        precommit((struct load_intent){.overwrite = true, .partitions = (char[]){"gone,t"}}, 1);
    assert_int_equal(commit(id), 0);
    const struct txn *txn = txn_table_find(&b.state.txns, id);
    assert_int_equal(txn->publish_count, 2);
    assert_true(txn->publish[0].replace && txn->publish[1].replace);
    assert_int_equal(b.state.catalog.lagging_count, 0);
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, id, 7), 0);
    assert_int_equal(state_builder_find(&b, "d", "t")->row_estimate, 10);
}

static void test_conditions_count_unpublished_versions(void **state)
{
    (void)state;
    create("t", false);
    txn_id winner = precommit((struct load_intent){.condition.has_version = true}, 1);
    txn_id by_version = precommit((struct load_intent){.condition.has_version = true}, 2);
    txn_id by_partition = precommit((struct load_intent){.condition.has_since = true}, 2);
    assert_int_equal(commit(winner), 0);
    assert_int_equal(commit(by_version), TG_CONFLICT);
    assert_int_equal(commit(by_partition), TG_CONFLICT);
    assert_int_equal(state_builder_find(&b, "d", "t")->committed, 1);
}

static void test_occ_protects_overwritten_tablets(void **state)
{
    (void)state;
    create("t", true);
    txn_id overwrite = precommit((struct load_intent){.overwrite = true}, 1);
    assert_int_equal(commit(precommit((struct load_intent){0}, 2)), 0);
    assert_int_equal(commit(overwrite), TG_REFUSED);
}

/* Apply drops listed partitions until an instant fits, so the rest must always fit. */
static void test_largest_instant_fits_a_page(void **state)
{
    struct instant instant = {.requested_us = UINT64_MAX,
                              .completed_us = UINT64_MAX,
                              .txn = UINT64_MAX,
                              .table_count = TABLES_PER_TXN_MAX};
    struct buf bytes = BUF_INIT;

    (void)state;
    memset(instant.label, 'x', sizeof instant.label - 1);
    memset(instant.reason, 'x', sizeof instant.reason - 1);
    memset(instant.user, 'x', sizeof instant.user - 1);
    for (int i = 0; i < TABLES_PER_TXN_MAX; i++)
        instant.tables[i] = (struct instant_table){.table = UINT32_MAX,
                                                   .version = UINT64_MAX,
                                                   .rows = UINT64_MAX,
                                                   .bytes = UINT64_MAX,
                                                   .input_bytes = UINT64_MAX,
                                                   .rowsets = UINT32_MAX,
                                                   .partitions = PARTITIONS_MAX};
    record_encode(instant_record, &instant, &bytes);
    assert_in_range(bytes.len, 1, TIMELINE_PAGE_BYTES);
    buf_close(&bytes);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_overwrite_covers_tablets_without_rows),
        TEST(test_conditions_count_unpublished_versions),
        TEST(test_occ_protects_overwritten_tablets),
        TEST(test_largest_instant_fits_a_page),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
