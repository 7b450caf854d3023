/* SPDX-License-Identifier: Apache-2.0 */
/* Packed records: their size, extreme values and damaged input. */
#include "coordinator/leader/archive/record_pack.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/checksum.h"
#include "common/base/err.h"
#include "common/base/uuid.h"
#include "common/codec/msgpack.h"

enum { RECORDS = 32 };

static uint64_t noise(uint64_t n)
{
    return checksum64(&n, sizeof n);
}

static int unpack(struct slice packed, size_t bytes_max, struct buf *records)
{
    struct cursor cursor;

    buf_clear(records);
    cursor_init(&cursor, packed.data, packed.len);
    uint32_t count = record_unpack(&cursor, bytes_max, records);
    assert_int_equal(count == 0, cursor.err != 0);
    return cursor.err;
}

/* Each has 16 random bytes and 28 random bits. */
static void append_transactions(struct buf *records)
{
    uint64_t now_us = UINT64_C(1700000000000000), counters[] = {noise(1), noise(2), noise(3)};

    for (uint64_t i = 0; i < RECORDS; i++) {
        struct uuid uuid = uuid_v4(digest_of(&i, sizeof i).bytes);
        char label[UUID_TEXT_SIZE];

        uuid_print(&uuid, label);
        now_us += noise(i) % 16384;
        mp_array(records, 6);
        mp_uint(records, 1000000 - i);
        mp_str(records, label);
        mp_str(records, "root");
        mp_uint(records, now_us);
        mp_uint(records, now_us + noise(i + 100) % 4096);
        mp_uint(records, counters[noise(i + 200) % 3]++);
    }
}

static void test_size_is_near_the_entropy(void **unused)
{
    struct buf records = BUF_INIT, packed = BUF_INIT;

    (void)unused;
    append_transactions(&records);
    assert_true(record_pack(buf_slice(&records), &packed));
    assert_in_range(packed.len, 19 * RECORDS, 24 * RECORDS);
    buf_close(&records);
    buf_close(&packed);
}

static void test_any_values_and_shapes(void **unused)
{
    struct buf records = BUF_INIT, packed = BUF_INIT, again = BUF_INIT;

    (void)unused;
    for (uint64_t count = 1; count <= PACK_RECORDS_MAX + 1; count += count < 9 ? 1 : 62) {
        buf_clear(&records);
        buf_clear(&packed);
        for (uint64_t i = 0; i < count; i++) {
            uint32_t numbers = (uint32_t)(noise(i + count) % 80);

            mp_array(&records, 4);
            mp_bin(&records, (uint8_t[250]){0}, 250); /* so that packing always saves something */
            mp_array(&records, numbers);
            for (uint64_t j = 0; j < numbers; j++)
                mp_uint(&records, j % 3 == 0 ? 0 - i % 2 : noise(i * 80 + j) >> noise(i + j) % 64);
            mp_int(&records, -1);
            mp_str(&records, i % 2 ? "x0123abcd-4567-4000-8000-0123456789ab"
                                   : "0123ABCD-4567-4000-8000-0123456789AB");
        }
        assert_int_equal(record_pack(buf_slice(&records), &packed), count <= PACK_RECORDS_MAX);
        if (count > PACK_RECORDS_MAX)
            break;
        assert_int_equal(unpack(buf_slice(&packed), records.len, &again), 0);
        assert_true(slice_equal(buf_slice(&again), buf_slice(&records)));
        assert_int_equal(unpack(buf_slice(&packed), records.len - 1, &again), TG_CORRUPT);
    }
    buf_close(&records);
    buf_close(&packed);
    buf_close(&again);
}

static void test_damaged_input(void **unused)
{
    struct buf records = BUF_INIT, packed = BUF_INIT, again = BUF_INIT;

    (void)unused;
    append_transactions(&records);
    assert_true(record_pack(buf_slice(&records), &packed));
    for (size_t at = 0; at < packed.len; at++) {
        assert_int_equal(unpack(slice_of(packed.data, at), records.len, &again), TG_CORRUPT);
        for (unsigned bit = at % 2; bit < 8; bit += 2) {
            packed.data[at] ^= (uint8_t)(1 << bit);
            if (unpack(buf_slice(&packed), records.len, &again) == 0)
                assert_true(again.len <= records.len);
            packed.data[at] ^= (uint8_t)(1 << bit);
        }
    }
    buf_close(&records);
    buf_close(&packed);
    buf_close(&again);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_size_is_near_the_entropy),
        cmocka_unit_test(test_any_values_and_shapes),
        cmocka_unit_test(test_damaged_input),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
