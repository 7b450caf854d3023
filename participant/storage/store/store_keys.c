/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the store's keys and values. */
#include "participant/storage/store/store_keys.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/err.h"
#include "common/codec/msgpack.h"

enum {
    VALUE_FORMAT = 2, /* the first byte of every value */
    NUMBER_BYTES = 8,
    ROWSET_HEADER_BYTES = 39, /* after the format byte and the checksum */
    UUID_BYTES = STORE_UUID_BYTES - 1,
    ROWSET_INLINE_FLAG = 1,
    VERSION_REPLACE_FLAG = 1,
    VERSION_PARENT_FLAG = 2,
    VERSION_BATCH_FLAG = 4,
    VALUE_HEADER_BYTES = 1 + NUMBER_BYTES,
    BATCH_FIRST_BYTES = 1024
};

static void add_number(struct store_key *key, uint64_t number)
{
    TG_CHECK(key->len + NUMBER_BYTES <= sizeof key->bytes);
    store_u64be(key->bytes + key->len, number);
    key->len += NUMBER_BYTES;
}

void store_key_tablet(struct store_key *key, tablet_id tablet)
{
    key->len = 0;
    add_number(key, tablet);
}

void store_key_staged(struct store_key *key, txn_id txn, rowset_id rowset, tablet_id tablet)
{
    key->len = 0;
    add_number(key, txn);
    add_number(key, rowset);
    add_number(key, tablet);
}

void store_key_rowset(struct store_key *key, tablet_id tablet, rowset_id rowset)
{
    key->len = 0;
    add_number(key, tablet);
    add_number(key, rowset);
}

void store_key_version(struct store_key *key, tablet_id tablet, version_t version)
{
    key->len = 0;
    add_number(key, tablet);
    add_number(key, version);
}

void store_key_block(struct store_key *key, tablet_id tablet, rowset_id rowset, uint64_t offset)
{
    key->len = 0;
    add_number(key, tablet);
    add_number(key, rowset);
    add_number(key, offset);
}

void store_key_pack(struct store_key *key, tablet_id tablet, uint64_t series, version_t last,
                    uint64_t offset)
{
    key->len = 0;
    add_number(key, tablet);
    add_number(key, series);
    add_number(key, last);
    add_number(key, offset);
}

int store_key_parse(struct slice key, uint32_t count, uint64_t *numbers)
{
    if (key.len != (size_t)count * NUMBER_BYTES)
        return TG_CORRUPT;
    for (uint32_t i = 0; i < count; i++)
        numbers[i] = load_u64be(key.data + (size_t)i * NUMBER_BYTES);
    return 0;
}

static void append_zeros(struct buf *out, size_t count)
{
    for (size_t i = 0; i < count; i++)
        buf_append_u8(out, 0);
}

/* Every value is │ format 1 │ checksum 8 │ body │. Returns the offset of the body. */
static size_t begin_value(struct buf *out)
{
    buf_append_u8(out, VALUE_FORMAT);
    buf_append_u64le(out, 0);
    return out->len;
}

static void end_value(struct slice key, size_t begin, struct buf *out)
{
    if (out->err == 0)
        store_u64le(out->data + begin - NUMBER_BYTES,
                    checksum64_named(key.data, key.len, out->data + begin, out->len - begin));
}

/* Verifies the checksum over the key and at most `covered` bytes of the body. An unknown format
 * byte is corruption, because a new value format implies a new STORE_FORMAT. */
static void open_value(struct cursor *cursor, struct slice key, struct slice bytes, size_t covered)
{
    cursor_init(cursor, bytes.data, bytes.len);
    uint8_t format = cursor_u8(cursor);
    uint64_t sum = cursor_u64le(cursor);
    size_t left = cursor_left(cursor);
    if (format != VALUE_FORMAT || cursor->err != 0 ||
        checksum64_named(key.data, key.len, bytes.data + cursor->at,
                         covered < left ? covered : left) != sum)
        cursor_fail(cursor, TG_CORRUPT);
}

static void expect_zeros(struct cursor *cursor, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (cursor_u8(cursor) != 0)
            cursor_fail(cursor, TG_CORRUPT);
    }
}

static void read_digest(struct cursor *cursor, struct digest *digest)
{
    struct slice bytes = cursor_bytes(cursor, sizeof digest->bytes);
    if (bytes.len == sizeof digest->bytes)
        memcpy(digest->bytes, bytes.data, bytes.len);
}

/* │ state 1 │ 0 0 │ schema 4 │ table 8 │ partition 8 │ last version 8 │ */
void tablet_value_encode(struct slice key, const struct tablet_value *value, struct buf *out)
{
    size_t begin = begin_value(out);
    buf_append_u8(out, value->state);
    append_zeros(out, 2);
    buf_append_u32le(out, value->schema);
    buf_append_u64le(out, value->table);
    buf_append_u64le(out, value->partition);
    buf_append_u64le(out, value->last);
    end_value(key, begin, out);
}

int tablet_value_decode(struct slice key, struct slice bytes, struct tablet_value *value)
{
    struct cursor cursor;
    memset(value, 0, sizeof *value);
    open_value(&cursor, key, bytes, SIZE_MAX);
    value->state = cursor_u8(&cursor);
    expect_zeros(&cursor, 2);
    value->schema = cursor_u32le(&cursor);
    value->table = cursor_u64le(&cursor);
    value->partition = cursor_u64le(&cursor);
    value->last = cursor_u64le(&cursor);
    if (value->state != TABLET_LIVE && value->state != TABLET_DROPPING)
        cursor_fail(&cursor, TG_CORRUPT);
    return cursor_finish(&cursor);
}

/* │ state 1 │ extents 1 │ 0 × 5 │ table 8 │ digest 16 │ bytes 8 │ */
void staged_value_encode(struct slice key, const struct staged_value *value, struct buf *out)
{
    TG_CHECK(value->state >= STAGED_OPEN && value->state <= STAGED_DROPPING);
    size_t begin = begin_value(out);
    buf_append_u8(out, value->state);
    buf_append_u8(out, value->extents ? 1 : 0);
    append_zeros(out, 5);
    buf_append_u64le(out, value->table);
    buf_append(out, value->digest.bytes, sizeof value->digest.bytes);
    buf_append_u64le(out, value->bytes);
    end_value(key, begin, out);
}

int staged_value_decode(struct slice key, struct slice bytes, struct staged_value *value)
{
    struct cursor cursor;
    memset(value, 0, sizeof *value);
    open_value(&cursor, key, bytes, SIZE_MAX);
    value->state = cursor_u8(&cursor);
    uint8_t extents = cursor_u8(&cursor);
    expect_zeros(&cursor, 5);
    value->table = cursor_u64le(&cursor);
    read_digest(&cursor, &value->digest);
    value->bytes = cursor_u64le(&cursor);
    value->extents = extents == 1;
    if (value->state < STAGED_OPEN || value->state > STAGED_DROPPING || extents > 1)
        cursor_fail(&cursor, TG_CORRUPT);
    return cursor_finish(&cursor);
}

/* │ flags 1 │ 0 0 │ metadata length 4 │ metadata XXH3-64 8 │ txn 8 │ digest 16 │
 * │ metadata │ content, if inline │ */
void rowset_value_encode(struct slice key, const struct rowset_value *value, struct buf *out)
{
    size_t begin = begin_value(out);
    buf_append_u8(out, value->is_inline ? ROWSET_INLINE_FLAG : 0);
    append_zeros(out, 2);
    buf_append_u32le(out, (uint32_t)value->meta.len);
    buf_append_u64le(out, checksum64(value->meta.data, value->meta.len));
    buf_append_u64le(out, value->txn);
    buf_append(out, value->digest.bytes, sizeof value->digest.bytes);
    end_value(key, begin, out);
    buf_append(out, value->meta.data, value->meta.len);
    if (value->is_inline)
        buf_append(out, value->content.data, value->content.len);
}

static int rowset_value_read(struct slice key, struct slice bytes, struct rowset_value *value,
                             bool check)
{
    struct cursor cursor;
    memset(value, 0, sizeof *value);
    open_value(&cursor, key, bytes, ROWSET_HEADER_BYTES);
    uint8_t flags = cursor_u8(&cursor);
    expect_zeros(&cursor, 2);
    uint32_t meta_len = cursor_u32le(&cursor);
    uint64_t sum = cursor_u64le(&cursor);
    value->txn = cursor_u64le(&cursor);
    read_digest(&cursor, &value->digest);
    value->meta = cursor_bytes(&cursor, meta_len);
    value->is_inline = flags == ROWSET_INLINE_FLAG;
    if (value->is_inline)
        value->content = cursor_bytes(&cursor, cursor_left(&cursor));
    if (flags > ROWSET_INLINE_FLAG)
        cursor_fail(&cursor, TG_CORRUPT);
    if (check && cursor.err == 0 && checksum64(value->meta.data, value->meta.len) != sum)
        cursor_fail(&cursor, TG_CORRUPT);
    return cursor_finish(&cursor);
}

int rowset_value_decode(struct slice key, struct slice bytes, struct rowset_value *value)
{
    return rowset_value_read(key, bytes, value, true);
}

int rowset_value_peek(struct slice key, struct slice bytes, struct rowset_value *value)
{
    return rowset_value_read(key, bytes, value, false);
}

/* │ flags 1 │ 0 0 │ rowsets 4 │ prev 8 │ txn 8 │ table 8 │ bound at 8 │ bytes 8 │
 * │ rowset 8 │ digest 16 │ × rowsets, then │ parent 8 │ if flagged */
void version_value_encode(struct slice key, const struct version_value *value,
                          const struct publish_rowset *rowsets, struct buf *out)
{
    TG_CHECK(value->rowset_count <= LOADS_PER_TXN_MAX);
    size_t begin = begin_value(out);
    buf_append_u8(out, (value->replace ? VERSION_REPLACE_FLAG : 0) |
                           (value->parent != 0 ? VERSION_PARENT_FLAG : 0));
    append_zeros(out, 2);
    buf_append_u32le(out, value->rowset_count);
    buf_append_u64le(out, value->prev);
    buf_append_u64le(out, value->txn);
    buf_append_u64le(out, value->table);
    buf_append_u64le(out, value->bound_us);
    buf_append_u64le(out, value->bytes);
    for (uint32_t i = 0; i < value->rowset_count; i++) {
        buf_append_u64le(out, rowsets[i].rowset);
        buf_append(out, rowsets[i].digest.bytes, sizeof rowsets[i].digest.bytes);
    }
    if (value->parent != 0)
        buf_append_u64le(out, value->parent);
    end_value(key, begin, out);
}

int version_value_decode(struct slice key, struct slice bytes, struct version_value *value)
{
    struct cursor cursor;
    memset(value, 0, sizeof *value);
    open_value(&cursor, key, bytes, SIZE_MAX);
    uint8_t flags = cursor_u8(&cursor);
    expect_zeros(&cursor, 2);
    uint32_t count = cursor_u32le(&cursor);
    value->prev = cursor_u64le(&cursor);
    value->txn = cursor_u64le(&cursor);
    value->table = cursor_u64le(&cursor);
    value->bound_us = cursor_u64le(&cursor);
    value->bytes = cursor_u64le(&cursor);
    value->replace = (flags & VERSION_REPLACE_FLAG) != 0;
    if (flags == (VERSION_REPLACE_FLAG | VERSION_PARENT_FLAG) && count == 0)
        value->parent = cursor_u64le(&cursor);
    if ((flags > VERSION_REPLACE_FLAG && value->parent == 0) || count > LOADS_PER_TXN_MAX)
        cursor_fail(&cursor, TG_CORRUPT);
    else
        value->rowsets = cursor_bytes(&cursor, (size_t)count * VERSION_ROWSET_BYTES).data;
    value->rowset_count = cursor.err == 0 ? count : 0;
    return cursor_finish(&cursor);
}

/* │ flags 1 │ prev 8 │ table 8 │ bound at 8 │, then for each version, as msgpack integers, its
 * version, txn and rowset minus those before, and its bytes, followed by │ digest 16 │ */
void version_batch_add(struct version_batch *batch, const struct version_value *value,
                       const struct publish_rowset *rowset)
{
    struct buf *out = &batch->bytes;
    TG_CHECK(!value->replace && value->parent == 0 && value->rowset_count == 1);
    if (batch->count == 0) {
        (void)buf_reserve(out, BATCH_FIRST_BYTES);
        begin_value(out);
        buf_append_u8(out, VERSION_BATCH_FLAG);
        buf_append_u64le(out, value->prev);
        buf_append_u64le(out, value->table);
        buf_append_u64le(out, value->bound_us);
        batch->last = value->prev;
    }
    TG_CHECK(batch->count < VERSION_BATCH_MAX && value->prev == batch->last &&
             value->version > value->prev);
    mp_uint(out, value->version - batch->last);
    mp_int(out, (int64_t)(value->txn - batch->txn));
    mp_int(out, (int64_t)(rowset->rowset - batch->rowset));
    mp_uint(out, value->bytes);
    buf_append(out, rowset->digest.bytes, sizeof rowset->digest.bytes);
    batch->count++;
    batch->last = value->version;
    batch->txn = value->txn;
    batch->rowset = rowset->rowset;
}

void version_batch_finish(struct slice key, struct version_batch *batch)
{
    end_value(key, VALUE_HEADER_BYTES, &batch->bytes);
}

static void read_batch(struct cursor *cursor, version_t last, struct version_values *values)
{
    struct version_value value = {.version = cursor_u64le(cursor), .rowset_count = 1};
    rowset_id rowset = 0;
    value.table = cursor_u64le(cursor);
    value.bound_us = cursor_u64le(cursor);
    while (cursor->err == 0 && value.version < last && values->count < VERSION_BATCH_MAX) {
        uint8_t *stored = values->rowsets[values->count];
        struct digest digest = {0};
        value.prev = value.version;
        value.version += mp_read_uint(cursor);
        value.txn += (uint64_t)mp_read_int(cursor);
        rowset += (uint64_t)mp_read_int(cursor);
        value.bytes = mp_read_uint(cursor);
        read_digest(cursor, &digest);
        if (value.version <= value.prev)
            cursor_fail(cursor, TG_CORRUPT);
        store_u64le(stored, rowset);
        memcpy(stored + NUMBER_BYTES, digest.bytes, sizeof digest.bytes);
        value.rowsets = stored;
        values->items[values->count++] = value;
    }
    if (values->count == 0 || value.version != last)
        cursor_fail(cursor, TG_CORRUPT);
}

int version_values_decode(struct slice key, struct slice bytes, struct version_values *values)
{
    struct cursor cursor;
    uint64_t numbers[2]; /* tablet, version */
    int err = store_key_parse(key, 2, numbers);
    values->count = 0;
    if (err != 0)
        return err;
    if (bytes.len > VALUE_HEADER_BYTES && bytes.data[VALUE_HEADER_BYTES] == VERSION_BATCH_FLAG) {
        open_value(&cursor, key, bytes, SIZE_MAX);
        (void)cursor_u8(&cursor);
        read_batch(&cursor, numbers[1], values);
        err = cursor_finish(&cursor);
    } else {
        err = version_value_decode(key, bytes, &values->items[0]);
        values->items[values->count++].version = numbers[1];
    }
    if (err != 0)
        values->count = 0;
    return err;
}

void version_value_rowset(const struct version_value *value, uint32_t index,
                          struct publish_rowset *rowset)
{
    TG_CHECK(index < value->rowset_count);
    const uint8_t *at = value->rowsets + (size_t)index * VERSION_ROWSET_BYTES;
    rowset->rowset = load_u64le(at);
    memcpy(rowset->digest.bytes, at + NUMBER_BYTES, sizeof rowset->digest.bytes);
}

void record_value_encode(struct slice key, struct slice record, struct buf *out)
{
    size_t begin = begin_value(out);
    buf_append(out, record.data, record.len);
    end_value(key, begin, out);
}

int record_value_decode(struct slice key, struct slice bytes, struct slice *record)
{
    struct cursor cursor;
    open_value(&cursor, key, bytes, SIZE_MAX);
    *record = cursor_bytes(&cursor, cursor_left(&cursor));
    return cursor_finish(&cursor);
}

static void append_uuid(const char *uuid, struct buf *out)
{
    size_t len = strnlen(uuid, UUID_BYTES);
    buf_append(out, uuid, len);
    append_zeros(out, UUID_BYTES - len);
}

static void read_uuid(struct cursor *cursor, char *uuid)
{
    struct slice text = cursor_bytes(cursor, UUID_BYTES);
    if (text.len == UUID_BYTES)
        memcpy(uuid, text.data, text.len);
}

/* │ 0 0 0 │ node 4 │ nonce 8 │ pending nonce 8 │ epoch 8 │ node uuid 36 │ cluster uuid 36 │ */
void identity_value_encode(struct slice key, const struct store_identity *value, struct buf *out)
{
    size_t begin = begin_value(out);
    append_zeros(out, 3);
    buf_append_u32le(out, value->node);
    buf_append_u64le(out, value->nonce);
    buf_append_u64le(out, value->pending_nonce);
    buf_append_u64le(out, value->epoch);
    append_uuid(value->node_uuid, out);
    append_uuid(value->cluster_uuid, out);
    end_value(key, begin, out);
}

int identity_value_decode(struct slice key, struct slice bytes, struct store_identity *value)
{
    struct cursor cursor;
    memset(value, 0, sizeof *value);
    open_value(&cursor, key, bytes, SIZE_MAX);
    expect_zeros(&cursor, 3);
    value->node = cursor_u32le(&cursor);
    value->nonce = cursor_u64le(&cursor);
    value->pending_nonce = cursor_u64le(&cursor);
    value->epoch = cursor_u64le(&cursor);
    read_uuid(&cursor, value->node_uuid);
    read_uuid(&cursor, value->cluster_uuid);
    return cursor_finish(&cursor);
}
