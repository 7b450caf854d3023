/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the decoders of stored keys, records, rowset metadata and schemas; the first byte selects
 * one. Input must be rejected or survive a round trip. Every input is also read as an intent log. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/catalog/column_set.h"
#include "common/catalog/rowset.h"
#include "common/catalog/schema.h"
#include "common/codec/record.h"
#include "participant/storage/index/block_summary.h"
#include "participant/storage/store/intent_record.h"
#include "participant/storage/store/store_keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void expect_same(struct buf *once, struct buf *twice)
{
    TG_CHECK(once->err == 0 && twice->err == 0);
    TG_CHECK(slice_equal(slice_of(once->data, once->len), slice_of(twice->data, twice->len)));
    buf_close(once);
    buf_close(twice);
}

/* The key of all records, which their checksums cover. */
static const struct slice name = {(const uint8_t *)"12345678", 8};

static void try_key(struct slice bytes)
{
    uint64_t numbers[3];
    for (uint32_t count = 1; count <= 3; count++)
        (void)store_key_parse(bytes, count, numbers);
}

#define FIXED(value, type)                                                          \
    static void try_##value(struct slice bytes)                                     \
    {                                                                               \
        struct type first, again;                                                   \
        struct buf once = BUF_INIT, twice = BUF_INIT;                               \
        if (value##_decode(name, bytes, &first) != 0)                               \
            return;                                                                 \
        value##_encode(name, &first, &once);                                        \
        TG_CHECK(value##_decode(name, slice_of(once.data, once.len), &again) == 0); \
        value##_encode(name, &again, &twice);                                       \
        expect_same(&once, &twice);                                                 \
    }

FIXED(tablet_value, tablet_value)
FIXED(staged_value, staged_value)
FIXED(identity_value, store_identity)

static void try_staged_or_identity(struct slice bytes)
{
    try_staged_value(bytes);
    try_identity_value(bytes);
}

/* A random checksum rarely matches, so also decode a record that we encoded from the input. */
static void try_rowset_value(struct slice bytes)
{
    struct rowset_value value, again;
    (void)rowset_value_peek(name, bytes, &value);
    if (rowset_value_decode(name, bytes, &value) == 0)
        return;
    size_t half = bytes.len / 2;
    value = (struct rowset_value){.is_inline = bytes.len % 2 == 1,
                                  .txn = bytes.len,
                                  .meta = slice_of(bytes.data, half),
                                  .content = slice_of(bytes.data + half, bytes.len - half)};
    if (!value.is_inline)
        value.content.len = 0;
    struct buf once = BUF_INIT;
    rowset_value_encode(name, &value, &once);
    TG_CHECK(once.err == 0);
    TG_CHECK(rowset_value_decode(name, slice_of(once.data, once.len), &again) == 0);
    TG_CHECK(slice_equal(again.meta, value.meta) && slice_equal(again.content, value.content));
    buf_close(&once);
}

/* Supplies the checksum, which the fuzzer could not find. */
static void try_version_batch(struct slice bytes)
{
    struct buf record = BUF_INIT;
    struct version_values values;
    struct store_key key;
    store_key_version(&key, 1, 100);
    record_value_encode(store_key_slice(&key), bytes, &record);
    if (version_values_decode(store_key_slice(&key), buf_slice(&record), &values) == 0)
        TG_CHECK(values.items[values.count - 1].version == 100);
    buf_close(&record);
}

static void try_version_value(struct slice bytes)
{
    try_version_batch(bytes);
    struct version_value value;
    struct publish_rowset *rowsets;
    struct buf once = BUF_INIT;
    if (version_value_decode(name, bytes, &value) != 0)
        return;
    rowsets = calloc(value.rowset_count + 1u, sizeof *rowsets);
    TG_CHECK(rowsets != NULL);
    for (uint32_t i = 0; i < value.rowset_count; i++)
        version_value_rowset(&value, i, &rowsets[i]);
    version_value_encode(name, &value, rowsets, &once);
    TG_CHECK(once.err == 0 &&
             version_value_decode(name, slice_of(once.data, once.len), &value) == 0);
    free(rowsets);
    buf_close(&once);
}

#define LISTED(name, target)                               \
    static void try_##name(struct slice bytes)             \
    {                                                      \
        struct target first, again;                        \
        struct cursor cursor;                              \
        struct buf once = BUF_INIT, twice = BUF_INIT;      \
        name##_init(&first);                               \
        name##_init(&again);                               \
        cursor_init(&cursor, bytes.data, bytes.len);       \
        if (name##_decode(&cursor, &first) == 0) {         \
            name##_encode(&first, &once);                  \
            cursor_init(&cursor, once.data, once.len);     \
            TG_CHECK(name##_decode(&cursor, &again) == 0); \
            name##_encode(&again, &twice);                 \
        }                                                  \
        expect_same(&once, &twice);                        \
        name##_close(&first);                              \
        name##_close(&again);                              \
    }

static int rowset_meta_decode(struct cursor *cursor, struct rowset_meta *meta)
{
    record_read(rowset_meta_record, cursor, meta);
    return cursor->err;
}

LISTED(rowset_meta, rowset_meta)
LISTED(schema, schema)

static void try_schema_or_column_set(struct slice bytes)
{
    struct schema first = {0}, again = {0};
    struct buf once = BUF_INIT, twice = BUF_INIT;
    try_schema(bytes);
    if (column_set_merge(&first, bytes, &(struct retention){0}) == 0) {
        column_set_encode(&first, &once);
        TG_CHECK(column_set_merge(&again, buf_slice(&once), &(struct retention){0}) == 0);
        column_set_encode(&again, &twice);
    }
    expect_same(&once, &twice);
    schema_close(&first);
    schema_close(&again);
}

static void try_block_summary(struct slice bytes)
{
    uint8_t value[] = {1, 0x80, 0xFF};
    struct buf bounds[] = {{.data = value, .len = 2}, {.data = value, .len = 3}};
    struct block_summary summary;
    if (block_summary_decode(bytes, &summary))
        (void)block_summary_excludes(
            &summary, &(struct value_ranges){.count = 2, .bounds = bounds, .are_points = true});
}

static void (*const tries[])(struct slice) = {
    try_key,           try_tablet_value, try_staged_or_identity,   try_rowset_value,
    try_version_value, try_rowset_meta,  try_schema_or_column_set, try_block_summary};

/* Whatever precedes a record in the intent log, it is found, and so is nothing outside the file. */
static void try_intent_log(struct slice bytes)
{
    struct intent_record last = {UINT32_MAX, slice_of(bytes.data, bytes.len / 2), bytes};
    const size_t at = (bytes.len / INTENT_RECORD_ALIGN + 1) * INTENT_RECORD_ALIGN;
    const size_t len = at + intent_record_bytes(&last);
    uint8_t *file = tg_must_calloc(1, len);
    struct intent_records found;
    memcpy(file, bytes.data, bytes.len);
    intent_record_encode(&last, file + at);
    TG_CHECK(intent_records_find(slice_of(file, len), 1, &found) == 0);
    bool has_last = false;
    for (size_t i = 0; i < found.count; i++) {
        const struct intent_record *record = &found.list[i];
        TG_CHECK(record->payload.data + record->payload.len <= file + len);
        TG_CHECK(record->position >= (i > 0 ? record[-1].position : 1));
        has_last |=
            slice_equal(record->message, last.message) && slice_equal(record->payload, bytes);
    }
    TG_CHECK(has_last);
    free(found.list);
    free(file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    try_intent_log(slice_of(data + 1, size - 1));
    void (*decode)(struct slice) = tries[data[0] % (sizeof tries / sizeof tries[0])];
    decode(slice_of(data + 1, size - 1));

    /* Again as the body of a record with a valid checksum, to reach the field decoders. */
    struct buf record = BUF_INIT;
    buf_append_u8(&record, 2);
    buf_append_u64le(&record, checksum64_named(name.data, name.len, data + 1, size - 1));
    buf_append(&record, data + 1, size - 1);
    decode(slice_of(record.data, record.len));
    buf_close(&record);
    return 0;
}
