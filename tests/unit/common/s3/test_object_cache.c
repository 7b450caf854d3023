/* SPDX-License-Identifier: Apache-2.0 */
/* The cache returns what was stored or nothing, and stays within its limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "common/s3/object_cache.h"
#include "tests/lib/fake_clock.h"
#include "tests/lib/test_dir.h"

#define ETAG "\"1\""

static struct test_dir dir;
static struct fake_clock fake;
static struct object_cache *cache;
static uint8_t object[OBJECT_CACHE_BYTES_MIN];

static void reopen(uint64_t copies, uint64_t free_bytes_min)
{
    object_cache_close(cache);
    cache = object_cache_open(
        &(struct object_cache_options){.dir = dir.path,
                                       .bytes_max = copies * OBJECT_CACHE_CHARGE_MIN,
                                       .free_bytes_min = free_bytes_min,
                                       .clock = &fake.clock});
}

static int set_up(void **state)
{
    (void)state;
    memset(object, 7, sizeof object);
    test_dir_make(&dir);
    fake_clock_init(&fake);
    cache = NULL;
    reopen(2, 0);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    object_cache_close(cache);
    test_dir_remove(&dir);
    return 0;
}

static void put(const char *url, const char *etag)
{
    object_cache_put(cache, (struct object_cache_key){.url = url}, slice_of(object, sizeof object),
                     etag);
}

static bool has_at(const char *endpoint, const char *url, size_t max)
{
    char etag[OBJECT_VERSION_BYTES];
    struct buf out = BUF_INIT;
    const bool found =
        object_cache_get(cache, (struct object_cache_key){endpoint, url}, max, &out, etag);

    assert_int_equal(out.len, found ? sizeof object : 0);
    if (found) {
        assert_memory_equal(out.data, object, sizeof object);
        assert_string_equal(etag, ETAG);
    }
    buf_close(&out);
    return found;
}

static bool has(const char *url)
{
    return has_at(NULL, url, sizeof object);
}

static void trim_after(uint64_t seconds)
{
    fake_clock_advance_ms(&fake, 1000 * seconds);
    object_cache_trim(cache);
}

static void test_copy_belongs_to_its_key(void **state)
{
    (void)state;
    put("a", "\"old\"");
    put("a", ETAG);
    assert_int_equal(object_cache_bytes(cache), OBJECT_CACHE_CHARGE_MIN);
    reopen(2, 0);
    assert_true(has("a"));
    assert_false(has("b"));
    assert_false(has_at("other", "a", sizeof object));
    assert_false(has_at(NULL, "a", sizeof object - 1));
    put("a", "W/" ETAG);
    assert_false(has("a"));
    assert_int_equal(object_cache_bytes(cache), 0);
}

static void test_damaged_copy_is_a_miss(void **state)
{
    char pattern[TEST_PATH_SIZE];
    glob_t files;
    size_t len;

    (void)state;
    put("a", ETAG);
    assert_int_equal(glob(test_dir_path(&dir, "*", pattern), 0, NULL, &files), 0);
    const char *name = strrchr(files.gl_pathv[0], '/') + 1;
    char *bytes = test_dir_read(&dir, name, &len);
    const size_t offsets[] = {0, sizeof object + 1, len - 1};

    for (size_t i = 0; i < sizeof offsets / sizeof *offsets; i++) {
        test_dir_write(&dir, name, bytes, offsets[i]);
        assert_false(has("a"));
        bytes[offsets[i]] ^= 1;
        test_dir_write(&dir, name, bytes, len);
        assert_false(has("a"));
        bytes[offsets[i]] ^= 1;
    }
    free(bytes);
    globfree(&files);
}

static void test_full_cache_keeps_copies_in_use(void **state)
{
    (void)state;
    put("a", ETAG);
    put("b", ETAG);
    put("c", ETAG);
    assert_false(has("c"));
    trim_after(OBJECT_CACHE_FULL_KEEP_S);
    assert_true(has("a"));
    trim_after(1);
    put("c", ETAG);
    assert_true(has("a") && !has("b") && has("c"));
}

static void test_unused_copy_expires(void **state)
{
    (void)state;
    put("a", ETAG);
    trim_after(OBJECT_CACHE_KEEP_S);
    assert_true(has("a"));
    trim_after(OBJECT_CACHE_KEEP_S + 1);
    assert_false(has("a"));
    put("a", ETAG);
    fake_clock_init(&fake); /* the clock goes back */
    trim_after(0);
    assert_false(has("a"));
}

static void test_lower_limits_delete_copies(void **state)
{
    (void)state;
    put("a", ETAG);
    put("b", ETAG);
    reopen(1, 0);
    assert_true(has("a") != has("b"));
    reopen(2, INT64_MAX);
    put("c", ETAG);
    assert_false(has("a") || has("b") || has("c"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_copy_belongs_to_its_key, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_damaged_copy_is_a_miss, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_full_cache_keeps_copies_in_use, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_unused_copy_expires, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_lower_limits_delete_copies, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
