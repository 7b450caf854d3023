/* SPDX-License-Identifier: Apache-2.0 */
/* The time index behaves like a sorted array, also after decoding. */
#include "coordinator/machine/state/time_index.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/random.h"

enum { SEGMENT = TIME_SEGMENT_TIMES, COUNT_MAX = 40 * SEGMENT };

static uint64_t times[COUNT_MAX];
static struct random_seeded seeded;

static uint64_t below(uint64_t bound)
{
    return random_below(&seeded.source, bound);
}

/* One gap in `burst` is random up to gap_max; the others are 1. */
static void generate(size_t count, uint64_t gap_max, uint64_t burst, struct time_index *index)
{
    *index = (struct time_index){0};
    for (size_t i = 0; i < count; i++) {
        times[i] = (i > 0 ? times[i - 1] : 0) + 1 + (below(burst) == 0 ? below(gap_max) : 0);
        time_index_append(index, times[i]);
    }
}

static void check_equals_array(const struct time_index *index, size_t count)
{
    assert_int_equal(index->count, count);
    assert_int_equal(time_index_rank(index, 0), 0);
    assert_int_equal(time_index_rank(index, UINT64_MAX), count);
    for (size_t i = 0; i < count; i++) {
        uint64_t previous = i > 0 ? times[i - 1] : 0;

        assert_true(times[i] > previous);
        assert_int_equal(time_index_get(index, i), times[i]);
        assert_int_equal(time_index_rank(index, times[i]), i + 1);
        assert_int_equal(time_index_rank(index, times[i] - 1), i);
        assert_int_equal(time_index_rank(index, previous + below(times[i] - previous)), i);
    }
}

static int decode(const uint8_t *bytes, size_t len, struct time_index *index)
{
    struct cursor cursor;

    cursor_init(&cursor, bytes, len);
    time_index_decode(&cursor, index);
    return cursor_finish(&cursor);
}

static void check_round_trip_and_close(struct time_index *index, size_t count)
{
    struct buf bytes = BUF_INIT;

    check_equals_array(index, count);
    time_index_encode(index, &bytes);
    time_index_close(index);
    assert_int_equal(decode(bytes.data, bytes.len, index), 0);
    check_equals_array(index, count);
    time_index_close(index);
    buf_close(&bytes);
}

static void test_random_sequences(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits <= 48; bits++) {
        size_t counts[] = {bits, SEGMENT - 1 + bits % 3, below(bits % 8 == 0 ? COUNT_MAX : 5000)};

        for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
            struct time_index index;

            generate(counts[i], UINT64_C(1) << bits, below(2) ? 1 : 1 + below(200), &index);
            check_round_trip_and_close(&index, counts[i]);
        }
    }
}

/* All but the last time share a bucket, and the span takes 64 bits. */
static void test_widest_segment(void **state)
{
    struct time_index index;

    (void)state;
    generate(SEGMENT - 1, 1, 1, &index);
    times[SEGMENT - 1] = UINT64_MAX;
    time_index_append(&index, UINT64_MAX);
    check_round_trip_and_close(&index, SEGMENT);
}

/* 10 million microsecond times a day, and 1 million millisecond times. */
static void test_size(void **state)
{
    static const struct {
        uint64_t mean_gap, bytes_max;
    } cases[] = {{8640, 2100000}, {86, 1300000}};

    (void)state;
    for (size_t c = 0; c < sizeof cases / sizeof cases[0]; c++) {
        struct time_index index = {0};

        for (uint64_t time = 1; index.count < 1000000; time += 1 + below(2 * cases[c].mean_gap))
            time_index_append(&index, time);
        assert_in_range(time_index_bytes(&index), 1000000, cases[c].bytes_max);
        time_index_close(&index);
    }
}

/* A changed low bit can yield another valid sequence; the snapshot's checksum catches that. */
static void test_corrupt_input(void **state)
{
    struct time_index index;
    struct buf bytes = BUF_INIT;

    (void)state;
    generate(SEGMENT + 5, 12, 1, &index);
    time_index_encode(&index, &bytes);
    time_index_close(&index);
    for (size_t at = 0; at < bytes.len; at++) {
        assert_int_equal(decode(bytes.data, at, &index), TG_CORRUPT);
        time_index_close(&index);
        for (unsigned bit = 0; bit < 8; bit++) {
            bytes.data[at] ^= (uint8_t)(1u << bit);
            if (decode(bytes.data, bytes.len, &index) == 0) {
                for (size_t i = 0; i < index.count; i++)
                    times[i] = time_index_get(&index, i);
                check_equals_array(&index, SEGMENT + 5);
            }
            time_index_close(&index);
            bytes.data[at] ^= (uint8_t)(1u << bit);
        }
    }
    buf_close(&bytes);
}

static void test_evicted_times(void **state)
{
    enum { GAP = 1000003 };

    (void)state;
    for (uint64_t count = 1 << 16; count <= 1 << 20; count *= 4) {
        struct time_index index = {0};
        struct buf bytes = BUF_INIT;

        for (uint64_t i = 1; i <= count; i++)
            time_index_append(&index, i * GAP);
        time_index_evict(&index, count);
        time_index_encode(&index, &bytes);
        assert_true(time_index_bytes(&index) < count / 10 && bytes.len < count / 10);
        time_index_close(&index);
        assert_int_equal(decode(bytes.data, bytes.len, &index), 0);
        const uint64_t dropped = time_index_trim(&index, 3000);
        for (uint64_t i = dropped + 1; i <= count; i += 37) {
            assert_in_range(dropped + time_index_rank(&index, i * GAP), i - TIME_SEGMENT_TIMES / 8,
                            i);
            assert_in_range(time_index_get(&index, i - 1 - dropped),
                            (i - (i - 1) % TIME_SEGMENT_TIMES) * GAP, i * GAP);
        }
        time_index_close(&index);
        buf_close(&bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_evicted_times),  cmocka_unit_test(test_random_sequences),
        cmocka_unit_test(test_widest_segment), cmocka_unit_test(test_size),
        cmocka_unit_test(test_corrupt_input),
    };

    random_seeded_init(&seeded, 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
