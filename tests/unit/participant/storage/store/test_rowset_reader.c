/* SPDX-License-Identifier: Apache-2.0 */
/* What reads request from the page cache. */
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "participant/storage/store/store_keys.h"
#include "tests/lib/fake_page_cache.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/store/store_fixture.h"

enum { TABLET = 3, LARGE = 1, SMALL = 2, BLOCKS = 200, BYTES = BLOCKS * FIXTURE_BLOCK_BYTES };
enum { SMALL_BYTES = 12000 /* stored with its metadata */, SLACK = 3 * FAKE_PAGE_BYTES };

static struct fixture *fixture;

static int setup(void **state)
{
    fixture_setup(state);
    fixture = *state;
    assert_int_equal(fixture_put(fixture, 1, LARGE, TABLET, BYTES, 1 << 20), 0);
    assert_int_equal(fixture_put(fixture, 2, SMALL, TABLET, SMALL_BYTES, 1 << 20), 0);
    fixture->options.page_cache = fake_page_cache();
    fixture_reopen(fixture);
    return 0;
}

static void open_cold(struct rowset_reader *reader)
{
    assert_int_equal(rowset_reader_open(fixture->store, TABLET, LARGE, reader), 0);
    fake_page_cache_evict();
}

static int read_block(struct rowset_reader *reader, uint32_t index)
{
    struct buf scratch = BUF_INIT;
    struct slice bytes;
    int err = rowset_reader_block(reader, index, &scratch, &bytes);

    buf_close(&scratch);
    return err;
}

static void test_scattered_reads_request_only_their_blocks(void **state)
{
    struct rowset_reader reader;

    (void)state;
    open_cold(&reader);
    for (uint32_t i = 1; 3 * i < BLOCKS; i++) {
        assert_int_equal(read_block(&reader, 3 * i), 0);
        assert_in_range(fake_page_cache_counts().bytes, i * (FIXTURE_BLOCK_BYTES - SLACK),
                        i * (FIXTURE_BLOCK_BYTES + SLACK));
        assert_in_range(fake_page_cache_counts().requests, i, 2 * i);
    }
    rowset_reader_close(&reader);
}

static void test_window_grows_with_the_scan(void **state)
{
    struct rowset_reader reader;

    (void)state;
    open_cold(&reader);
    for (uint32_t i = 0; i < BLOCKS; i++) {
        const uint64_t before = (uint64_t)i * FIXTURE_BLOCK_BYTES,
                       read = before + FIXTURE_BLOCK_BYTES;
        const uint64_t window = MIN(before, READ_AHEAD_BYTES);

        assert_int_equal(read_block(&reader, i), 0);
        assert_in_range(fake_page_cache_counts().bytes, MIN(read + window / 2, BYTES),
                        MIN(read + window, BYTES) + SLACK);
    }
    assert_true(fake_page_cache_counts().requests < 2 * BYTES / EXTENT_256K_BYTES);
    rowset_reader_close(&reader);
}

/* As gets leave them beside a merge. A page that is not requested is read alone when it is touched. */
static void test_cached_stretches_hide_no_missing_pages(void **state)
{
    struct rowset_reader reader;

    (void)state;
    open_cold(&reader);
    for (uint32_t i = BLOCKS; i-- > BLOCKS / 4;)
        if (i % 12 != 0)
            assert_int_equal(read_block(&reader, i), 0);
    for (uint32_t i = 0; i < BLOCKS; i++)
        assert_int_equal(read_block(&reader, i), 0);
    assert_true(fake_page_cache_counts().bytes >= BYTES);
    rowset_reader_close(&reader);
}

static void test_jump_resets_the_window(void **state)
{
    struct rowset_reader reader;

    (void)state;
    open_cold(&reader);
    for (uint32_t i = 0; i < 40; i++)
        assert_int_equal(read_block(&reader, i), 0);
    fake_page_cache_evict();
    assert_int_equal(read_block(&reader, 41), 0);
    assert_in_range(fake_page_cache_counts().bytes, FIXTURE_BLOCK_BYTES - SLACK,
                    FIXTURE_BLOCK_BYTES + SLACK);
    rowset_reader_close(&reader);
}

static bool expect_lead(void *data, uint64_t bytes)
{
    uint64_t *read = data;

    assert_true(fake_page_cache_counts().bytes >=
                MIN(*read + bytes + MIN(*read, bytes) / 2, BYTES));
    *read += bytes;
    return true;
}

static void test_verification_reads_ahead(void **state)
{
    struct rowset_reader reader;
    uint64_t read = 0;

    (void)state;
    open_cold(&reader);
    assert_int_equal(rowset_reader_verify_progress(&reader, expect_lead, &read), 0);
    assert_int_equal(read, BYTES);
    rowset_reader_close(&reader);
}

static void test_scan_of_cached_data_rarely_probes(void **state)
{
    struct rowset_reader reader;

    (void)state;
    open_cold(&reader);
    fake_page_cache_fill();
    for (uint32_t i = 0; i < BLOCKS; i++)
        assert_int_equal(read_block(&reader, i), 0);
    assert_int_equal(fake_page_cache_counts().requests, 0);
    assert_in_range(fake_page_cache_counts().probes, 1, BYTES / EXTENT_256K_BYTES);
    rowset_reader_close(&reader);
}

static void test_deadline_refuses_to_wait(void **state)
{
    struct rowset_reader reader, small;

    (void)state;
    open_cold(&reader);
    assert_int_equal(read_block(&reader, 7), 0);
    const uint64_t requests = fake_page_cache_counts().requests;

    store_set_read_deadline(UINT64_MAX);
    assert_int_equal(read_block(&reader, 7), 0);
    assert_int_equal(read_block(&reader, 8), TG_BUSY);
    assert_int_equal(rowset_reader_open(fixture->store, TABLET, SMALL, &small), TG_BUSY);
    store_set_read_deadline(1);
    assert_int_equal(read_block(&reader, 7), TG_BUSY);
    assert_int_equal(fake_page_cache_counts().requests, requests);

    store_set_read_deadline(0);
    assert_int_equal(read_block(&reader, 8), 0);
    assert_int_equal(fixture_check(fixture, TABLET, SMALL, SMALL_BYTES), 0);
    rowset_reader_close(&reader);
}

/* A hole in a file is not in memory on any file system, until it is read. */
static void test_system_cache_sees_missing_pages(void **state)
{
    const size_t page = (size_t)getpagesize(), len = 600 * page;
    const struct page_cache *cache = page_cache_system();
    int fd = memfd_create("pages", MFD_CLOEXEC);

    (void)state;
    assert_int_equal(ftruncate(fd, (off_t)(1 << 30)), 0);
    uint8_t *map = mmap(NULL, 1 << 30, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_ptr_not_equal(map, MAP_FAILED);
    memset(map, 1, len);
    assert_true(cache->has(cache, slice_of(map + 16, len - 16)));
    assert_false(cache->has(cache, slice_of(map + 16, (1 << 30) - 16)));
    munmap(map, 1 << 30);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scattered_reads_request_only_their_blocks),
        cmocka_unit_test(test_window_grows_with_the_scan),
        cmocka_unit_test(test_cached_stretches_hide_no_missing_pages),
        cmocka_unit_test(test_jump_resets_the_window),
        cmocka_unit_test(test_verification_reads_ahead),
        cmocka_unit_test(test_scan_of_cached_data_rarely_probes),
        cmocka_unit_test(test_deadline_refuses_to_wait),
        cmocka_unit_test(test_system_cache_sees_missing_pages),
    };

    return cmocka_run_group_tests(tests, setup, fixture_teardown);
}
