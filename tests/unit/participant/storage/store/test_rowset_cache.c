/* SPDX-License-Identifier: Apache-2.0 */
/* Rowset cache: LRU eviction, size limit and reference counting. */
#include "participant/storage/store/rowset_cache.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

enum { CACHE_BYTES = 64 * 1024, ENTRY_BYTES = 4096 };

static void put(struct rowset_cache *cache, tablet_id tablet, rowset_id rowset, size_t bytes)
{
    struct rowset_cached *cached = rowset_cached_new();
    assert_non_null(cached);
    cached->meta.tablet = tablet;
    cached->meta.rowset = rowset;
    uint8_t *content = buf_extend(&cached->content, bytes);
    assert_non_null(content);
    memset(content, 1, bytes);
    rowset_cache_put(cache, cached);
    rowset_cached_release(cached);
}

static bool has(struct rowset_cache *cache, tablet_id tablet, rowset_id rowset)
{
    struct rowset_cached *cached = rowset_cache_find(cache, tablet, rowset);
    rowset_cached_release(cached);
    return cached != NULL;
}

static void test_lru_eviction(void **state)
{
    (void)state;
    struct rowset_cache *cache;
    cache = rowset_cache_init("test", CACHE_BYTES, NULL);
    for (rowset_id rowset = 1; rowset <= 100; rowset++) {
        put(cache, 1, rowset, ENTRY_BYTES);
        assert_true(has(cache, 1, 1));
    }
    assert_true(has(cache, 1, 100));
    assert_false(has(cache, 1, 50));
    assert_false(has(cache, 2, 100));
    rowset_cache_remove(cache, 1, 1);
    rowset_cache_remove(cache, 1, 1);
    assert_false(has(cache, 1, 1));
    rowset_cache_free(cache);
}

static void test_referenced_entry_survives_removal(void **state)
{
    (void)state;
    struct rowset_cache *cache;
    cache = rowset_cache_init("test", CACHE_BYTES, NULL);
    put(cache, 1, 1, ENTRY_BYTES);
    struct rowset_cached *used = rowset_cache_find(cache, 1, 1);
    assert_non_null(used);
    for (rowset_id rowset = 2; rowset <= 100; rowset++)
        put(cache, 1, rowset, ENTRY_BYTES);
    assert_false(has(cache, 1, 1));
    assert_int_equal(used->content.len, ENTRY_BYTES);
    assert_int_equal(used->content.data[ENTRY_BYTES - 1], 1);
    rowset_cached_release(used);
    rowset_cache_free(cache);
}

static void test_large_entry_not_cached(void **state)
{
    (void)state;
    struct rowset_cache *cache;
    cache = rowset_cache_init("test", CACHE_BYTES, NULL);
    put(cache, 1, 1, ENTRY_BYTES);
    put(cache, 1, 2, CACHE_BYTES / 2);
    assert_true(has(cache, 1, 1));
    assert_false(has(cache, 1, 2));
    rowset_cache_free(cache);
}

static void test_entries_are_charged_and_counted(void **state)
{
    static struct memory_budget memory = {.limit = 16 * CACHE_BYTES};
    const struct cache_metrics metrics = cache_metrics_register("counted");
    struct rowset_cache *cache = rowset_cache_init("counted", CACHE_BYTES, &memory);
    int64_t kept = 0;

    (void)state;
    for (rowset_id rowset = 1; rowset <= 100; rowset++)
        put(cache, 1, rowset, ENTRY_BYTES);
    for (rowset_id rowset = 1; rowset <= 100; rowset++)
        kept += has(cache, 1, rowset);
    assert_int_equal(metric_value(metrics.hits), kept);
    assert_int_equal(metric_value(metrics.misses), 100 - kept);
    assert_int_equal(metric_value(metrics.evictions), 100 - kept);
    assert_in_range(metric_value(metrics.bytes), CACHE_BYTES - 2 * ENTRY_BYTES, CACHE_BYTES);
    const uint64_t left = memory.limit - (uint64_t)metric_value(metrics.bytes);
    assert_int_equal(memory_budget_available(&memory), left);
    assert_false(memory_budget_charge_leaving(&memory, left + 1, 0));
    rowset_cache_free(cache);
    assert_int_equal(metric_value(metrics.bytes), 0);
    assert_true(memory_budget_charge_leaving(&memory, memory.limit, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entries_are_charged_and_counted),
        cmocka_unit_test(test_lru_eviction),
        cmocka_unit_test(test_referenced_entry_survives_removal),
        cmocka_unit_test(test_large_entry_not_cached),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
