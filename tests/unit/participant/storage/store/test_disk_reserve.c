/* SPDX-License-Identifier: Apache-2.0 */
/* Disk reserve: allocation, release, reallocation and restart. */
#include "participant/storage/store/disk_reserve.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/lib/test_dir.h"

#define MIB (1024ull * 1024)

static struct test_dir dir;
static char file[TEST_PATH_SIZE];

static uint64_t disk_free;
static unsigned measurements;

int statvfs(const char *path, struct statvfs *disk)
{
    (void)path;
    measurements++;
    *disk = (struct statvfs){.f_frsize = 1, .f_bavail = disk_free};
    return 0;
}

static int setup(void **state)
{
    (void)state;
    disk_free = 1024 * MIB;
    test_dir_make(&dir);
    test_dir_path(&dir, "reserve", file);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_dir_remove(&dir);
    return 0;
}

static uint64_t file_bytes(void)
{
    struct stat st;
    return stat(file, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

static struct disk_reserve *opened(uint64_t bytes)
{
    struct disk_reserve *reserve;
    reserve = disk_reserve_open(dir.path, bytes);
    return reserve;
}

static void test_file_allocates_quarter_of_reserve(void **state)
{
    (void)state;
    struct disk_reserve *reserve = opened(4 * MIB);
    assert_true(file_bytes() >= MIB);
    assert_true(file_bytes() < 2 * MIB);
    disk_reserve_close(reserve);
}

static void test_release_and_reallocate(void **state)
{
    (void)state;
    struct disk_reserve *reserve = opened(4 * MIB);
    assert_true(disk_reserve_release(reserve));
    assert_int_equal(file_bytes(), 0);
    assert_false(disk_reserve_release(reserve));
    /* Not reallocated at once, so that the work item it was released for can use the space. */
    assert_true(disk_reserve_growth(reserve) > 0);
    assert_int_equal(file_bytes(), 0);
    for (int i = 0; i < 600 && file_bytes() == 0; i++) {
        usleep(50000);
        (void)disk_reserve_growth(reserve);
    }
    assert_true(file_bytes() >= MIB);
    assert_true(disk_reserve_release(reserve));
    disk_reserve_close(reserve);
}

static void test_file_survives_restart(void **state)
{
    (void)state;
    disk_reserve_close(opened(4 * MIB));
    struct stat before;
    struct stat after;
    assert_int_equal(stat(file, &before), 0);
    struct disk_reserve *reserve = opened(4 * MIB);
    assert_int_equal(stat(file, &after), 0);
    assert_true(before.st_ino == after.st_ino);
    assert_int_equal(before.st_mtim.tv_nsec, after.st_mtim.tv_nsec);
    assert_true(disk_reserve_release(reserve));
    disk_reserve_close(reserve);
}

static void test_oversized_reserve_allows_no_growth(void **state)
{
    (void)state;
    struct disk_reserve *reserve = opened(1ull << 60);
    assert_int_equal(file_bytes(), 0);
    assert_int_equal(disk_reserve_growth(reserve), 0);
    assert_false(disk_reserve_release(reserve));
    disk_reserve_close(reserve);
}

static void test_zero_disables_reserve(void **state)
{
    (void)state;
    struct disk_reserve *reserve = opened(0);
    assert_int_equal(file_bytes(), 0);
    assert_true(disk_reserve_growth(reserve) > 0);
    disk_reserve_close(reserve);
}

static void test_small_writes_share_a_measurement(void **state)
{
    (void)state;
    struct disk_reserve *reserve = opened(256 * MIB);
    struct disk_estimate estimate = {0};
    measurements = 0;
    for (uint64_t i = 0; i < 50; i++)
        assert_in_range(disk_reserve_estimate_growth(reserve, &estimate, 4096, i), 890 * MIB,
                        896 * MIB - i * 4096);
    assert_int_equal(measurements, 1);
    disk_reserve_close(reserve);
}

static void test_estimate_notices_a_full_disk(void **state)
{
    (void)state;
    static const struct {
        uint64_t free_before, write_bytes, after_ms;
        unsigned writes_max; /* until it is noticed */
    } cases[] = {
        {1024 * MIB, 0, DISK_RESERVE_ESTIMATE_MS, 0},
        {1024 * MIB, 4 * MIB, 0, 0},
        {1024 * MIB, MIB, 0, 3},
        {1024 * MIB, 0, 0, 128},
        {512 * MIB, 0, 0, 0},
    };
    struct disk_reserve *reserve = opened(256 * MIB);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct disk_estimate estimate = {0};
        unsigned writes = 0;
        disk_free = cases[i].free_before;
        assert_true(disk_reserve_estimate_growth(reserve, &estimate, 0, 0) > 0);
        disk_free = 0;
        while (disk_reserve_estimate_growth(reserve, &estimate, cases[i].write_bytes,
                                            cases[i].after_ms) > 0)
            assert_true(++writes <= cases[i].writes_max);
    }
    disk_reserve_close(reserve);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_file_allocates_quarter_of_reserve),
        TEST(test_release_and_reallocate),
        TEST(test_file_survives_restart),
        TEST(test_oversized_reserve_allows_no_growth),
        TEST(test_zero_disables_reserve),
        TEST(test_small_writes_share_a_measurement),
        TEST(test_estimate_notices_a_full_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
