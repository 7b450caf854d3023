/* SPDX-License-Identifier: Apache-2.0 */
/* The scrubber reads all bound data, reports corruption once, and is throttled. */
#include "participant/storage/repair/scrubber.h"

#include <unistd.h>

#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/repair/clone_fixture.h"

enum { WAIT_MS = 20000 };

static struct scrubber *begin(struct pair *pair, uint64_t bytes_per_s, uint64_t interval_ms)
{
    struct scrubber_options options = {.store = pair->here->store,
                                       .tablets = pair->here_set,
                                       .corruption = &pair->corruption,
                                       .clock = clock_system(),
                                       .bytes_per_s = bytes_per_s,
                                       .interval_ms = interval_ms};
    struct scrubber *scrubber = NULL;

    scrubber = scrubber_open(&options);
    return scrubber;
}

static struct scrubber_state wait_passes(struct scrubber *scrubber, uint64_t passes)
{
    struct scrubber_state state;
    uint64_t until = clock_monotonic_ms(clock_system()) + WAIT_MS;

    for (;;) {
        scrubber_get_state(scrubber, &state);
        if (state.passes >= passes)
            return state;
        if (clock_monotonic_ms(clock_system()) > until)
            fail_msg("only %lu passes", state.passes);
        usleep(1000);
    }
}

static uint32_t corruption_count(struct pair *pair, version_t *version)
{
    struct corrupt_version *list;
    uint32_t count;

    assert_int_equal(corruption_list_copy(&pair->corruption, &list, &count), 0);
    *version = count > 0 ? list[0].version : 0;
    free(list);
    return count;
}

static void test_clean_pass(void **state)
{
    struct pair *pair = *state;
    version_t version;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->here, pair->here_set, v, v == 2 ? LARGE : SMALL);
    struct scrubber *scrubber = begin(pair, 0, 3600 * 1000);
    struct scrubber_state seen = wait_passes(scrubber, 1);
    scrubber_close(scrubber);
    assert_int_equal(seen.bytes, LARGE + 2 * SMALL);
    assert_int_equal(seen.pass_bytes, LARGE + 2 * SMALL);
    assert_int_equal(seen.rowsets, 3);
    assert_int_equal(seen.corrupt, 0);
    assert_int_equal(corruption_count(pair, &version), 0);
}

static void test_corruption_reported_once(void **state)
{
    struct pair *pair = *state;
    version_t version;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->here, pair->here_set, v, LARGE / 4);
    /* The scrubber must bypass the cache. */
    assert_int_equal(fixture_check(pair->here, TABLET, 2, LARGE / 4), 0);
    corrupt_rowset_2(pair->here);
    struct scrubber *scrubber = begin(pair, 0, 1);
    struct scrubber_state seen = wait_passes(scrubber, 3);
    scrubber_close(scrubber);
    assert_int_equal(seen.corrupt, 1);
    assert_int_equal(corruption_count(pair, &version), 1);
    assert_int_equal(version, 2);
}

/* The throttle reads the clock after each read of data, so repairs end during every verification. */
struct repairing_clock {
    struct clock base;
    struct corruption_list *corruption;
};

static uint64_t end_repair(struct clock *clock)
{
    struct corruption_list *list = ((struct repairing_clock *)clock)->corruption;

    if (corruption_list_find(list, TABLET) == 0)
        corruption_list_remove(list, TABLET, 1);
    return clock_monotonic_us(clock_system());
}

static void test_finding_older_than_repair_is_verified_again(void **state)
{
    struct pair *pair = *state;
    struct repairing_clock clock = {{.monotonic_us = end_repair}, &pair->corruption};
    struct scrubber_options options = {.store = pair->here->store,
                                       .tablets = pair->here_set,
                                       .corruption = &pair->corruption,
                                       .clock = &clock.base,
                                       .bytes_per_s = UINT32_MAX,
                                       .interval_ms = 3600 * 1000};

    for (version_t v = 1; v <= 2; v++)
        add_version(pair->here, pair->here_set, v, LARGE / 4);
    corrupt_rowset_2(pair->here);
    struct scrubber *scrubber = scrubber_open(&options);
    wait_passes(scrubber, 1);
    scrubber_close(scrubber);
    assert_int_equal(corruption_list_find(&pair->corruption, TABLET), 0);
    assert_int_equal(tablet_set_take_suspect(pair->here_set), TABLET);
}

static int corrupt_inline(void *data, struct lmdb_txn *txn)
{
    struct store *store = data;
    struct store_key key;
    struct slice bytes;
    struct buf copy = BUF_INIT;

    store_key_rowset(&key, TABLET, 2);
    assert_true(lmdb_txn_get(txn, store->db_rowset, store_key_slice(&key), &bytes));
    buf_append(&copy, bytes.data, bytes.len);
    copy.data[copy.len - 1] ^= 1; /* the last byte of its content */
    lmdb_txn_put(txn, store->db_rowset, store_key_slice(&key), slice_of(copy.data, copy.len));
    buf_close(&copy);
    return txn->err;
}

static void test_inline_corruption_bypasses_cache(void **state)
{
    struct pair *pair = *state;
    version_t version;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->here, pair->here_set, v, SMALL);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, SMALL), 0);
    assert_int_equal(store_writer_run(pair->here->store->meta_writer, false, 100, corrupt_inline,
                                      pair->here->store),
                     0);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, SMALL), 0); /* from memory */
    struct scrubber *scrubber = begin(pair, 0, 1);
    wait_passes(scrubber, 1);
    scrubber_close(scrubber);
    assert_int_equal(corruption_count(pair, &version), 1);
    assert_int_equal(version, 2);
}

/* Closing interrupts a pass that would take hours. */
static void test_throttled_pass_interruptible(void **state)
{
    struct pair *pair = *state;

    add_version(pair->here, pair->here_set, 1, LARGE);
    struct scrubber *scrubber = begin(pair, 1000, 24 * 3600 * 1000);
    usleep(50000);
    struct scrubber_state seen;
    scrubber_get_state(scrubber, &seen);
    uint64_t began = clock_monotonic_ms(clock_system());
    scrubber_close(scrubber);
    assert_true(clock_monotonic_ms(clock_system()) - began < WAIT_MS);
    assert_int_equal(seen.passes, 0);
    assert_true(seen.bytes < LARGE);
}

static void test_rate_follows_the_size(void **state)
{
    enum { INTERVAL_MS = 100 };
    struct pair *pair = *state;

    for (version_t v = 1, last = 1; last <= 4; last *= 2) {
        for (; v <= last; v++)
            add_version(pair->here, pair->here_set, v, LARGE);
        struct scrubber *scrubber = begin(pair, 1, INTERVAL_MS);
        const struct scrubber_state seen = wait_passes(scrubber, 1);
        scrubber_close(scrubber);
        assert_in_range(seen.pass_bytes * 1000 / seen.bytes_per_s, INTERVAL_MS / 3,
                        INTERVAL_MS * 3 / 4);
    }
}

/* Makes a checkpoint due before each tablet. */
static uint64_t leap(struct clock *clock)
{
    static uint64_t now_us;

    (void)clock;
    return now_us += SCRUB_SAVE_MS * 1000;
}

static void test_interrupted_pass_resumes(void **state)
{
    const uint64_t year_ms = UINT64_C(365) * 24 * 3600 * 1000;
    struct pair *pair = *state;
    struct clock clock = {.monotonic_us = leap};
    const struct scrubber_options slow = {.store = pair->here->store,
                                          .tablets = pair->here_set,
                                          .corruption = &pair->corruption,
                                          .clock = &clock,
                                          .bytes_per_s = 1,
                                          .interval_ms = year_ms};
    struct scrubber_state seen = {0};

    tablet_set_add(pair->here_set, TABLET - 1);
    add_version(pair->here, pair->here_set, 1, LARGE);
    struct scrubber *scrubber = scrubber_open(&slow);
    for (; seen.bytes == 0; usleep(1000))
        scrubber_get_state(scrubber, &seen);
    scrubber_close(scrubber);
    assert_int_equal(store_scrub_position(pair->here->store), TABLET - 1);

    /* The rest of the pass, and a whole one. */
    scrubber = begin(pair, 0, year_ms);
    assert_int_equal(wait_passes(scrubber, 2).bytes, 2 * LARGE);
    scrubber_close(scrubber);
    assert_int_equal(store_scrub_position(pair->here->store), 0);

    assert_int_equal(store_save_scrub_position(pair->here->store, TABLET), 0);
    scrubber = begin(pair, 0, year_ms);
    assert_int_equal(wait_passes(scrubber, 2).bytes, LARGE);
    scrubber_close(scrubber);
}

static void test_zero_interval_disables(void **state)
{
    struct pair *pair = *state;
    struct scrubber_state seen;

    add_version(pair->here, pair->here_set, 1, SMALL);
    struct scrubber *scrubber = begin(pair, 0, 0);
    usleep(50000);
    scrubber_get_state(scrubber, &seen);
    scrubber_close(scrubber);
    assert_int_equal(seen.bytes, 0);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_clean_pass),
        TEST(test_corruption_reported_once),
        TEST(test_finding_older_than_repair_is_verified_again),
        TEST(test_inline_corruption_bypasses_cache),
        TEST(test_throttled_pass_interruptible),
        TEST(test_rate_follows_the_size),
        TEST(test_interrupted_pass_resumes),
        TEST(test_zero_interval_disables),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
