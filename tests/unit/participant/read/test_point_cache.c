/* SPDX-License-Identifier: Apache-2.0 */
/* Which reads a cached read point serves, and for how long. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "participant/read/point_cache.h"

enum { LEASE_US = 10000, MISS = -1 };

static int setup(void **state)
{
    *state = calloc(1, sizeof(struct point_cache));
    return 0;
}

static int teardown(void **state)
{
    point_cache_clear(*state);
    free(*state);
    return 0;
}

static struct msg_read_point at(enum read_at kind, uint64_t value)
{
    return (struct msg_read_point){.db = "d", .table = "t", .bound = {.at = kind, .value = value}};
}

/* Version v is the latest from time 100 v to 100 v + 99. */
static struct msg_read_point_reply point_of(version_t version, uint64_t lease_id)
{
    return (struct msg_read_point_reply){.version = version,
                                         .time_us = 100 * version,
                                         .last_us = 100 * version + 99,
                                         .lease = {lease_id, LEASE_US}};
}

static void add(struct point_cache *cache, struct msg_read_point request,
                struct msg_read_point_reply point, uint64_t asked_us)
{
    point_cache_release(point_cache_add(cache, &request, &point, 100, asked_us));
}

static int64_t find(struct point_cache *cache, struct msg_read_point request, uint64_t now_us)
{
    struct msg_read_point_reply point;
    struct cached_point *cached = point_cache_find(cache, &request, now_us, &point);

    if (cached == NULL)
        return MISS;
    point_cache_release(cached);
    return (int64_t)point.version;
}

static void test_bounds_and_names(void **state)
{
    struct point_cache *cache = *state;
    struct msg_read_point other = at(READ_TIME, 250);

    add(cache, at(READ_TIME, 250), point_of(2, 1), 0);
    add(cache, at(READ_VERSION, 5), point_of(5, 1), 0);
    for (uint64_t value = 0; value < 700; value++) {
        assert_int_equal(find(cache, at(READ_TIME, value), 1), value / 100 == 2 ? 2 : MISS);
        assert_int_equal(find(cache, at(READ_VERSION, value), 1), value == 5 ? 5 : MISS);
    }
    other.db[0] = 'e';
    assert_int_equal(find(cache, other, 1), MISS);
    other = at(READ_TIME, 250);
    other.table[0] = 'u';
    assert_int_equal(find(cache, other, 1), MISS);
    other = at(READ_TIME, 250);
    other.read_epoch = 1;
    assert_int_equal(find(cache, other, 1), MISS);
}

static void test_ttl_is_evaluated_at_the_requested_time(void **state)
{
    struct msg_read_point request = at(READ_TIME, 270);
    struct msg_read_point_reply point = point_of(2, 1);

    point.ttl_us = 250;
    add(*state, at(READ_TIME, 250), point, 0);
    point_cache_release(point_cache_find(*state, &request, 1, &point));
    assert_int_equal(point.ttl_us, 270);
}

static void test_lease(void **state)
{
    struct point_cache *cache = *state;
    const struct msg_read_point one = at(READ_VERSION, 1), two = at(READ_VERSION, 2);

    add(cache, one, point_of(1, 7), 0);
    assert_int_equal(find(cache, one, LEASE_US / 2), MISS); /* this read renews it */
    assert_int_equal(find(cache, one, LEASE_US / 2), 1);
    assert_int_equal(find(cache, one, LEASE_US), MISS);

    add(cache, two, point_of(2, 7), 2 * LEASE_US);
    assert_int_equal(find(cache, one, 2 * LEASE_US), 1);
    add(cache, two, point_of(2, 7), 2 * POINT_CACHE_AGE_US);
    assert_int_equal(find(cache, one, 2 * POINT_CACHE_AGE_US), MISS);

    add(cache, one, point_of(1, 8), 2 * POINT_CACHE_AGE_US);
    assert_int_equal(find(cache, two, 2 * POINT_CACHE_AGE_US), MISS);
    /* A late response brings only its own lease, which has ended. */
    add(cache, two, point_of(2, 7), 2 * POINT_CACHE_AGE_US - LEASE_US);
    assert_int_equal(find(cache, two, 2 * POINT_CACHE_AGE_US), MISS);
}

static void test_limits(void **state)
{
    struct point_cache *cache = *state;
    struct msg_read_point request = at(READ_VERSION, 1);
    struct msg_read_point_reply point = point_of(1, 1);
    unsigned found = 0;

    assert_null(point_cache_add(cache, &request, &point, POINT_CACHE_POINT_BYTES + 1, 0));
    point.lease.us = 0;
    assert_null(point_cache_add(cache, &request, &point, 100, 0));
    for (version_t version = 0; version < 1000; version++)
        add(cache, at(READ_VERSION, version), point_of(version, 1), 0);
    for (version_t version = 0; version < 1000; version++)
        found += find(cache, at(READ_VERSION, version), 1) == (int64_t)version;
    assert_int_equal(found, POINT_CACHE_ENTRIES);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_bounds_and_names),
        TEST(test_ttl_is_evaluated_at_the_requested_time),
        TEST(test_lease),
        TEST(test_limits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
