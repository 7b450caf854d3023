/* SPDX-License-Identifier: Apache-2.0 */
/* Resuming interrupted clones, and verifying a replica against the Raft log. */
#include "tests/unit/participant/storage/repair/clone_fixture.h"

#include "participant/storage/repair/clone_rowset.h"
#include "participant/storage/store/store_keys.h"
#include "tests/lib/test_dir.h"

/* A clone resumes where it stopped, or after a restart where its durable data ends. */
static void check_resume(struct pair *pair, bool restart)
{
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, v == 2 ? LARGE : SMALL);
    pair->fail_reads = 3; /* in the middle of the large rowset */
    assert_int_equal(run(pair, 0, &bound), TG_UNREACHABLE);
    pair->fail_reads = 0;
    pair->reads = 0;
    if (restart)
        restart_here(pair);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 3);
    uint64_t had = restart ? CLONE_READ_BYTES_MAX / EXTENT_256K_BYTES * EXTENT_256K_BYTES
                           : CLONE_READ_BYTES_MAX;
    assert_int_equal(pair->bytes, LARGE - had + SMALL);
    is_equal(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, LARGE), 0);
    restart_here(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, LARGE), 0);
}

static void test_resume(void **state)
{
    check_resume(*state, false);
}

static void test_resume_after_restart(void **state)
{
    check_resume(*state, true);
}

/* A partial copy with wrong bytes is fetched again from the start. */
static void test_bad_partial_copy_refetched(void **state)
{
    struct pair *pair = *state;
    struct buf other = BUF_INIT;
    version_t bound;

    add_version(pair->there, pair->there_set, 1, LARGE);
    fixture_content(99, LARGE / 2, &other);
    assert_int_equal(
        fixture_send(pair->here, TXN + 1, 1, TABLET, 0, slice_of(other.data, other.len), NULL), 0);
    buf_close(&other);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 1);
    is_equal(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 1, LARGE), 0);
    /* Likewise if the partial copy is too long. */
    add_version(pair->there, pair->there_set, 2, LARGE / 3);
    fixture_content(98, LARGE, &other);
    assert_int_equal(
        fixture_send(pair->here, TXN + 2, 2, TABLET, 0, slice_of(other.data, other.len), NULL), 0);
    buf_close(&other);
    restart_here(pair);
    assert_int_equal(run(pair, 0, &bound), 0);
    is_equal(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, LARGE / 3), 0);
}

/* Versions declared lost are removed; earlier ones are kept. */
static void test_lost_versions_removed(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, v == 3 ? LARGE : SMALL);
    for (version_t v = 1; v <= 5; v++)
        add_version(pair->here, pair->here_set, v, v >= 3 ? LARGE : SMALL);
    pair->chain_known = true;
    pair->missed = 3;
    pair->prove = 5;
    pair->chain = chain_of(pair->there_set);
    pair->untrusted = true;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 3);
    assert_int_equal(pair->reads, 0);
    restart_here(pair);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), 3);
    assert_int_equal(fixture_check(pair->here, TABLET, 3, LARGE), 0);
    assert_int_not_equal(fixture_check(pair->here, TABLET, 4, LARGE), 0);
    /* Its rowsets are collected with their transactions. */
    for (version_t v = 4; v <= 5; v++)
        assert_int_equal(rowset_drop_txn(pair->here->store, TXN + v), 0);
    is_equal(pair);
    /* The next version binds on top of the remaining ones. */
    add_version(pair->here, pair->here_set, 6, SMALL);
    restart_here(pair);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), 6);
}

/* All bound versions were declared lost. They must be removed, even without a source, or the
 * pending version could never be bound. */
static void test_lost_versions_before_pending_removed(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->here, pair->here_set, v, SMALL);
    pair->missed = 6;
    pair->prove = 6;
    pair->next = 5;
    pair->self = true;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 0);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), 0);
    /* Once bound, the next version is kept. */
    add_version(pair->here, pair->here_set, 5, SMALL);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 5);
}

/* A replica that differs from the Raft log fails verification, but is kept: it may be the last. */
static void test_divergent_replica_not_verified(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++) {
        add_version(pair->there, pair->there_set, v, SMALL);
        add_version(pair->here, pair->here_set, v, SMALL + (v == 2));
    }
    pair->chain_known = true;
    pair->missed = 3;
    pair->prove = 3;
    pair->chain = chain_of(pair->there_set);
    pair->self = true;
    assert_int_equal(run(pair, 0, &bound), TG_DIGEST);
    assert_int_equal(bound, 3);
    pair->self = false;
    assert_int_equal(run(pair, 0, &bound), 0);
    is_equal(pair);
}

/* Without a source, the replica verifies and reports its own data. */
static void test_verify_without_source(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->here, pair->here_set, v, LARGE / 4);
    pair->chain_known = true;
    pair->missed = 3;
    pair->prove = 3;
    pair->chain = chain_of(pair->here_set);
    pair->self = true;
    assert_int_equal(run(pair, 1, &bound), 0);
    assert_int_equal(bound, 3);
    assert_int_equal(pair->reads, 0);
    corrupt_rowset_2(pair->here);
    assert_int_equal(run(pair, 1, &bound), TG_CORRUPT);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), 3);
}

static void test_source_reports_a_request_that_does_not_decode(void **state)
{
    const struct pair *pair = *state;
    struct buf request = BUF_INIT, header = BUF_INIT, payload = BUF_INIT;

    buf_append_u8(&request, 0x9f); /* an array without its elements */
    const int err = source_call(pair->source, 1, MSG_CLONE_READ, &request, &header, &payload);
    assert_true(err != 0 && err != TG_FENCED);
    buf_close(&request);
    buf_close(&header);
    buf_close(&payload);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_resume),
        TEST(test_resume_after_restart),
        TEST(test_bad_partial_copy_refetched),
        TEST(test_lost_versions_removed),
        TEST(test_lost_versions_before_pending_removed),
        TEST(test_divergent_replica_not_verified),
        TEST(test_verify_without_source),
        TEST(test_source_reports_a_request_that_does_not_decode),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
