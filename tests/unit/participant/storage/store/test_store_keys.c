/* SPDX-License-Identifier: Apache-2.0 */
/* Store keys and values: ordering, round trips and exact bytes. */
#include "participant/storage/store/store_keys.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/endian.h"
#include "common/base/err.h"

static const struct slice name = {(const uint8_t *)"12345678", 8};

static void assert_bytes(const struct buf *bytes, const char *expected, size_t len)
{
    assert_int_equal(bytes->err, 0);
    assert_int_equal(bytes->len, len);
    assert_memory_equal(bytes->data, expected, len);
}

/* Recomputes the checksum of a modified value, so that decoding reaches the field checks. */
static void fix_checksum(struct buf *bytes)
{
    store_u64le(bytes->data + 1,
                checksum64_named(name.data, name.len, bytes->data + 9, bytes->len - 9));
}

/* Any truncation, a different key, or any bit flip in the first `guarded` bytes is TG_CORRUPT. */
#define ASSERT_GUARDED(decode, bytes, guarded, value)                                          \
    do {                                                                                       \
        struct slice all_ = slice_of((bytes).data, (bytes).len);                               \
        assert_int_equal(decode(name, all_, (value)), 0);                                      \
        for (size_t cut_ = 0; cut_ < (bytes).len; cut_++)                                      \
            assert_int_equal(decode(name, slice_of((bytes).data, cut_), (value)), TG_CORRUPT); \
        assert_int_equal(decode(slice_str("12345679"), all_, (value)), TG_CORRUPT);            \
        for (size_t bit_ = 0; bit_ < (guarded)*8; bit_++) {                                    \
            (bytes).data[bit_ / 8] ^= (uint8_t)(1u << bit_ % 8);                               \
            assert_int_equal(decode(name, all_, (value)), TG_CORRUPT);                         \
            (bytes).data[bit_ / 8] ^= (uint8_t)(1u << bit_ % 8);                               \
        }                                                                                      \
    } while (0)

static void test_keys_are_big_endian_and_sort(void **state)
{
    (void)state;
    struct store_key key;
    struct store_key next;
    uint64_t numbers[3];
    store_key_block(&key, 1, 2, 0x0102030405060708);
    assert_int_equal(key.len, 24);
    assert_memory_equal(key.bytes, "\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\2\1\2\3\4\5\6\7\10", 24);
    assert_int_equal(store_key_parse(store_key_slice(&key), 3, numbers), 0);
    assert_int_equal(numbers[0], 1);
    assert_int_equal(numbers[1], 2);
    assert_true(numbers[2] == 0x0102030405060708);
    assert_int_equal(store_key_parse(store_key_slice(&key), 2, numbers), TG_CORRUPT);
    store_key_rowset(&key, 1, 255);
    store_key_rowset(&next, 1, 256);
    assert_true(slice_compare(store_key_slice(&key), store_key_slice(&next)) < 0);
    store_key_version(&next, 2, 0);
    assert_true(slice_compare(store_key_slice(&key), store_key_slice(&next)) < 0);
    store_key_staged(&key, 9, 8, 7);
    assert_int_equal(store_key_parse(store_key_slice(&key), 3, numbers), 0);
    assert_true(numbers[0] == 9 && numbers[1] == 8 && numbers[2] == 7);
    store_key_tablet(&key, 3);
    assert_int_equal(key.len, 8);
}

static void test_tablet_value(void **state)
{
    (void)state;
    struct tablet_value value = {
        .state = TABLET_LIVE, .table = 7, .partition = 1, .schema = 2, .last = 0x1234};
    struct tablet_value again;
    struct buf bytes = BUF_INIT;
    tablet_value_encode(name, &value, &bytes);
    assert_bytes(&bytes,
                 "\2"
                 "\xfc\x9f\x00\x78\x84\x5e\x68\x23"
                 "\1\0\0\2\0\0\0\7\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\x34\x12\0\0\0\0\0\0",
                 40);
    assert_int_equal(tablet_value_decode(name, slice_of(bytes.data, bytes.len), &again), 0);
    assert_int_equal(again.state, TABLET_LIVE);
    assert_true(again.table == 7 && again.partition == 1 && again.schema == 2);
    assert_int_equal(again.last, 0x1234);
    ASSERT_GUARDED(tablet_value_decode, bytes, bytes.len, &again);
    /* No format byte may bypass the checksum. */
    for (unsigned format = 0; format <= UINT8_MAX; format++) {
        bytes.data[8] = (uint8_t)format;
        assert_int_equal(tablet_value_decode(name, slice_of(bytes.data + 8, bytes.len - 8), &again),
                         TG_CORRUPT);
    }
    buf_close(&bytes);
}

static void test_staged_value(void **state)
{
    (void)state;
    struct staged_value value = {.state = STAGED_SEALED,
                                 .extents = true,
                                 .table = 7,
                                 .bytes = 5,
                                 .digest = {"0123456789abcde"}};
    struct staged_value again;
    struct buf bytes = BUF_INIT;
    staged_value_encode(name, &value, &bytes);
    assert_bytes(&bytes,
                 "\2"
                 "\xa2\x60\xcd\xf6\x82\xb0\x14\x2f"
                 "\2\1\0\0\0\0\0\7\0\0\0\0\0\0\0"
                 "0123456789abcde\0"
                 "\5\0\0\0\0\0\0\0",
                 48);
    assert_int_equal(staged_value_decode(name, slice_of(bytes.data, bytes.len), &again), 0);
    assert_int_equal(again.state, STAGED_SEALED);
    assert_true(again.extents);
    assert_int_equal(again.table, 7);
    assert_true(digest_equal(&again.digest, &value.digest));
    ASSERT_GUARDED(staged_value_decode, bytes, bytes.len, &again);
    bytes.data[9] = 4;
    fix_checksum(&bytes);
    assert_int_equal(staged_value_decode(name, slice_of(bytes.data, bytes.len), &again),
                     TG_CORRUPT);
    buf_close(&bytes);
}

static void test_rowset_value(void **state)
{
    (void)state;
    struct rowset_value value = {.is_inline = true,
                                 .txn = 5,
                                 .digest = {"0123456789abcde"},
                                 .meta = slice_str("description"),
                                 .content = slice_str("content")};
    struct rowset_value again;
    struct buf bytes = BUF_INIT;
    rowset_value_encode(name, &value, &bytes);
    assert_bytes(&bytes,
                 "\2"
                 "\x0a\xef\x14\x7a\xf0\x24\x79\xcb"
                 "\1\0\0\13\0\0\0"
                 "\x14\xe9\x4a\x1d\xea\x8a\x78\xa8"
                 "\5\0\0\0\0\0\0\0"
                 "0123456789abcde\0"
                 "descriptioncontent",
                 48 + 11 + 7);
    assert_int_equal(rowset_value_decode(name, slice_of(bytes.data, bytes.len), &again), 0);
    assert_true(again.is_inline);
    assert_int_equal(again.txn, 5);
    assert_true(slice_equal(again.meta, value.meta));
    assert_true(slice_equal(again.content, value.content));
    /* Peeking verifies only the header. */
    for (size_t bit = 0; bit < 48 * 8; bit++) {
        bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(rowset_value_peek(name, slice_of(bytes.data, bytes.len), &again),
                         TG_CORRUPT);
        bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    bytes.data[50] ^= 1;
    assert_int_equal(rowset_value_decode(name, slice_of(bytes.data, bytes.len), &again),
                     TG_CORRUPT);
    assert_int_equal(rowset_value_peek(name, slice_of(bytes.data, bytes.len), &again), 0);
    buf_clear(&bytes);

    value.is_inline = false;
    rowset_value_encode(name, &value, &bytes);
    assert_int_equal(bytes.len, 48 + 11);
    assert_int_equal(rowset_value_decode(name, slice_of(bytes.data, bytes.len), &again), 0);
    assert_false(again.is_inline);
    assert_int_equal(again.content.len, 0);
    ASSERT_GUARDED(rowset_value_decode, bytes, bytes.len, &again);
    buf_close(&bytes);
}

static void test_version_value(void **state)
{
    (void)state;
    struct publish_rowset rowsets[] = {{.rowset = 3, .digest = {"0123456789abcde"}},
                                       {.rowset = 9, .digest = {"fedcba987654321"}}};
    struct version_value value = {.replace = true,
                                  .prev = 1,
                                  .txn = 2,
                                  .table = 7,
                                  .bound_us = 4,
                                  .bytes = 5,
                                  .rowset_count = 2};
    struct version_value again;
    struct buf bytes = BUF_INIT;
    version_value_encode(name, &value, rowsets, &bytes);
    assert_bytes(&bytes,
                 "\2"
                 "\x3f\xcb\xb1\x3e\xa7\xae\x0d\x0c"
                 "\1\0\0\2\0\0\0\1\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\7\0\0\0\0\0\0\0\4\0\0\0\0\0\0\0"
                 "\5\0\0\0\0\0\0\0"
                 "\3\0\0\0\0\0\0\0"
                 "0123456789abcde\0"
                 "\11\0\0\0\0\0\0\0"
                 "fedcba987654321",
                 104);
    assert_int_equal(version_value_decode(name, slice_of(bytes.data, bytes.len), &again), 0);
    assert_true(again.replace);
    assert_int_equal(again.rowset_count, 2);
    struct publish_rowset rowset;
    version_value_rowset(&again, 1, &rowset);
    assert_int_equal(rowset.rowset, 9);
    assert_true(digest_equal(&rowset.digest, &rowsets[1].digest));
    ASSERT_GUARDED(version_value_decode, bytes, bytes.len, &again);
    memset(bytes.data + 12, 0xff, 4);
    fix_checksum(&bytes);
    assert_int_equal(version_value_decode(name, slice_of(bytes.data, bytes.len), &again),
                     TG_CORRUPT);
    buf_close(&bytes);
}

static void test_version_batch(void **state)
{
    (void)state;
    struct publish_rowset rowsets[] = {{.rowset = 9, .digest = {"0123456789abcde"}},
                                       {.rowset = 3, .digest = {"fedcba987654321"}}};
    const struct version_value added[] = {
        {.version = 3,
         .prev = 1,
         .txn = 20,
         .table = 7,
         .bound_us = 4,
         .bytes = 5,
         .rowset_count = 1},
        {.version = 8, .prev = 3, .txn = 18, .bytes = 200, .rowset_count = 1}};
    struct version_batch batch = {0};
    struct version_values values;
    struct store_key stored;
    store_key_version(&stored, 5, 8);
    const struct slice key = store_key_slice(&stored);
    for (int i = 0; i < 2; i++)
        version_batch_add(&batch, &added[i], &rowsets[i]);
    version_batch_finish(key, &batch);
    assert_bytes(&(struct buf){.data = batch.bytes.data + 9, .len = batch.bytes.len - 9},
                 "\4\1\0\0\0\0\0\0\0\7\0\0\0\0\0\0\0\4\0\0\0\0\0\0\0"
                 "\2\24\11\5"
                 "0123456789abcde\0"
                 "\5\376\372\314\310"
                 "fedcba987654321",
                 66);
    assert_int_equal(version_values_decode(key, buf_slice(&batch.bytes), &values), 0);
    assert_int_equal(values.count, 2);
    for (int i = 0; i < 2; i++) {
        const struct version_value *value = &values.items[i];
        struct publish_rowset rowset;
        version_value_rowset(value, 0, &rowset);
        assert_memory_equal(&rowset, &rowsets[i], sizeof rowset);
        assert_true(value->version == added[i].version && value->prev == added[i].prev &&
                    value->txn == added[i].txn && value->bytes == added[i].bytes &&
                    value->table == 7);
    }
    for (size_t bit = 0; bit < batch.bytes.len * 8; bit++) {
        batch.bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(version_values_decode(key, buf_slice(&batch.bytes), &values), TG_CORRUPT);
        batch.bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    for (version_t last = 0; last < 10; last++) { /* the key must name the last version */
        store_key_version(&stored, 5, last);
        version_batch_finish(key, &batch);
        assert_int_equal(version_values_decode(key, buf_slice(&batch.bytes), &values),
                         last == 8 ? 0 : TG_CORRUPT);
    }
    buf_close(&batch.bytes);
}

static void test_identity_value(void **state)
{
    (void)state;
    struct store_identity value = {.node = 3,
                                   .nonce = 4,
                                   .pending_nonce = 5,
                                   .epoch = 6,
                                   .node_uuid = "6ecd8c99-4036-403d-bf84-cf8400f67836"};
    struct store_identity again;
    struct buf bytes = BUF_INIT;
    identity_value_encode(name, &value, &bytes);
    assert_bytes(&bytes,
                 "\2"
                 "\x7b\xb5\x4d\x87\x80\xe4\xf2\xce"
                 "\0\0\0\3\0\0\0\4\0\0\0\0\0\0\0\5\0\0\0\0\0\0\0\6\0\0\0\0\0\0\0"
                 "6ecd8c99-4036-403d-bf84-cf8400f67836"
                 "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
                 112);
    assert_int_equal(identity_value_decode(name, slice_of(bytes.data, bytes.len), &again), 0);
    assert_true(again.node == 3 && again.nonce == 4 && again.pending_nonce == 5);
    assert_int_equal(again.epoch, 6);
    assert_string_equal(again.node_uuid, value.node_uuid);
    assert_string_equal(again.cluster_uuid, "");
    ASSERT_GUARDED(identity_value_decode, bytes, bytes.len, &again);
    buf_close(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keys_are_big_endian_and_sort),
        cmocka_unit_test(test_tablet_value),
        cmocka_unit_test(test_staged_value),
        cmocka_unit_test(test_rowset_value),
        cmocka_unit_test(test_version_value),
        cmocka_unit_test(test_version_batch),
        cmocka_unit_test(test_identity_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
