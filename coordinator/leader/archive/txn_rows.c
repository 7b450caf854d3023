/* SPDX-License-Identifier: Apache-2.0 */
/* The archive's rows for transactions. */
#include "coordinator/leader/archive/txn_rows.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/archive/record_pack.h"

enum {
    GROUP_ROW_BYTES = 8192, /* a row is ended once its records exceed this */
    STEM_DIGITS = 4,        /* of the UUID */
    STEM_END = 1,
    /* What follows a stem has six bits per byte. Higher bytes take two in the archive table. */
    DIGIT_BITS = 6,
    DIGIT_MAX = 63,
    HASH_DIGITS = 4,
    ID_DIGITS_MAX = 11
};

static void start_label_key(struct buf *key, db_id db, const char *label)
{
    buf_clear(key);
    buf_append_u8(key, ARCHIVE_LABEL);
    buf_append_u64be(key, db);
    buf_append_str(key, label);
}

/* `uuid` is where that begins in the label. */
static void start_stem_key(struct buf *key, db_id db, const char *label, size_t uuid)
{
    start_label_key(key, db, "");
    buf_append(key, label, uuid + STEM_DIGITS);
    buf_append_u8(key, STEM_END);
}

static void append_digits(struct buf *key, uint64_t number, unsigned count)
{
    while (count-- > 0)
        buf_append_u8(key, (uint8_t)(number >> count * DIGIT_BITS & DIGIT_MAX));
}

static void append_hash(struct buf *key, const char *label)
{
    append_digits(key, checksum64(label, strlen(label)), HASH_DIGITS);
}

static void set_label_key(struct buf *key, const struct txn *txn, bool may_shorten)
{
    unsigned digits = 1;

    if (!may_shorten || !ends_with_uuid(slice_str(txn->label))) {
        start_label_key(key, txn->db, txn->label);
        buf_append_u8(key, 0);
        buf_append_u64be(key, ~txn->id);
        return;
    }
    start_stem_key(key, txn->db, txn->label, strlen(txn->label) - UUID_CHARS);
    append_hash(key, txn->label);
    while (digits < ID_DIGITS_MAX && txn->id >> digits * DIGIT_BITS != 0)
        digits++;
    append_digits(key, ~digits, 1);
    append_digits(key, ~txn->id, digits);
}

static void start_group_key(struct buf *key, txn_id id)
{
    buf_clear(key);
    buf_append_u8(key, ARCHIVE_TXN);
    buf_append_u64be(key, ~(id / TXN_GROUP));
}

int txn_compare_newest_first(const void *a, const void *b)
{
    txn_id left = (*(const struct txn *const *)a)->id;
    txn_id right = (*(const struct txn *const *)b)->id;
    return (left < right) - (left > right);
}

static void append_row(struct buf *rows, const struct buf *key, const struct buf *records,
                       size_t from)
{
    if (key->err != 0 || records->err != 0)
        rows->err = TG_NOMEM;
    else
        archive_row_append(rows, slice_of(key->data, key->len),
                           slice_of(records->data + from, records->len - from));
}

void txn_rows_encode(const struct txn **txns, uint32_t count, struct buf *rows)
{
    struct buf key = BUF_INIT, group = BUF_INIT, packed = BUF_INIT;

    qsort(txns, count, sizeof *txns, txn_compare_newest_first);
    for (uint32_t i = 0; i < count; i++) {
        const struct txn *txn = txns[i];

        record_encode(txn_record, txn, &group);
        set_label_key(&key, txn, true);
        append_row(rows, &key, &group, group.len);
        if (i + 1 < count && txns[i + 1]->id / TXN_GROUP == txn->id / TXN_GROUP &&
            group.len <= GROUP_ROW_BYTES)
            continue;
        buf_clear(&packed);
        buf_append_u8(&packed, ARCHIVE_PACKED);
        const struct buf *value =
            group.err == 0 && record_pack(buf_slice(&group), &packed) ? &packed : &group;
        start_group_key(&key, txn->id);
        buf_append_u64be(&key, checksum64(value->data, value->len));
        append_row(rows, &key, value, 0);
        buf_clear(&group);
    }
    buf_close(&key);
    buf_close(&group);
    buf_close(&packed);
}

/* A group that is not packed may have been written at feature level 1. */
void txn_rows_append_label_keys(const struct txn *txn, struct slice group, struct buf *rows)
{
    struct buf key = BUF_INIT;

    set_label_key(&key, txn, true);
    append_row(rows, &key, &key, key.len);
    if (group.data[0] != ARCHIVE_PACKED && ends_with_uuid(slice_str(txn->label))) {
        set_label_key(&key, txn, false);
        append_row(rows, &key, &key, key.len);
    }
    buf_close(&key);
}

void txn_rows_label_range(db_id db, const char *label, bool prefix, struct buf *from,
                          struct buf *to)
{
    start_label_key(from, db, label);
    start_label_key(to, db, label);
    buf_append_u8(to, prefix ? UINT8_MAX : 1); /* labels are ASCII */
}

void txn_rows_id_range(txn_id low, txn_id high, struct buf *from, struct buf *to)
{
    start_group_key(from, high);
    start_group_key(to, low);
    buf_append_u64be(to, UINT64_MAX);
    buf_append_u8(to, 0); /* after every checksum */
}

bool txn_rows_stem_range(db_id db, const char *label, bool prefix, size_t *next, struct buf *from,
                         struct buf *to)
{
    for (size_t len = strlen(label); *next + STEM_DIGITS < len;) {
        size_t uuid = (*next)++;

        if ((!prefix && len - uuid != UUID_CHARS) || !is_uuid_prefix(slice_str(label + uuid)))
            continue;
        start_stem_key(from, db, label, uuid);
        if (len - uuid == UUID_CHARS)
            append_hash(from, label);
        buf_clear(to);
        buf_append(to, from->data, from->len);
        buf_append_u8(to, UINT8_MAX);
        return true;
    }
    return false;
}

int txn_rows_read_reference(struct slice key, struct txn_reference *reference)
{
    struct cursor cursor;
    size_t len = 0;
    uint8_t byte;

    *reference = (struct txn_reference){0};
    cursor_init(&cursor, key.data, key.len);
    cursor_bytes(&cursor, 1 + sizeof(db_id));
    while ((byte = cursor_u8(&cursor)) > STEM_END && len < LABEL_BYTES - 1)
        reference->label[len++] = (char)byte;
    reference->is_stem = byte == STEM_END;
    if (reference->is_stem) {
        cursor_bytes(&cursor, HASH_DIGITS);
        for (int digits = DIGIT_MAX - cursor_u8(&cursor); digits > 0; digits--)
            reference->id = reference->id << DIGIT_BITS | (~(txn_id)cursor_u8(&cursor) & DIGIT_MAX);
    } else {
        reference->id = ~cursor_u64be(&cursor);
    }
    return byte > STEM_END || reference->id == 0 ? TG_CORRUPT : cursor_finish(&cursor);
}

uint64_t txn_rows_read_group(struct slice key)
{
    struct cursor cursor;

    cursor_init(&cursor, key.data, key.len);
    cursor_u8(&cursor);
    return ~cursor_u64be(&cursor);
}

void txn_rows_read_records(struct slice value, struct buf *scratch, struct cursor *records)
{
    struct cursor packed;

    cursor_init(records, value.data, value.len);
    packed = *records;
    if (cursor_u8(&packed) != ARCHIVE_PACKED)
        return;
    buf_clear(scratch);
    record_unpack(&packed, ARCHIVE_VALUE_BYTES_MAX, scratch);
    cursor_init(records, scratch->data, scratch->len);
    records->err = packed.err;
}

struct txn *txn_copy_read(struct cursor *records)
{
    struct txn *txn = tg_must_calloc(1, sizeof *txn);

    record_read(txn_record, records, txn);
    if (records->err == 0)
        return txn;
    txn_copy_free(txn);
    return NULL;
}

struct txn *txn_copy(const struct txn *txn)
{
    struct buf bytes = BUF_INIT;
    struct cursor cursor;

    record_encode(txn_record, txn, &bytes);
    cursor_init(&cursor, bytes.data, bytes.len);
    struct txn *copy = txn_copy_read(&cursor);
    TG_CHECK_MEMORY(copy != NULL);
    buf_close(&bytes);
    return copy;
}

void txn_copy_free(struct txn *txn)
{
    if (txn == NULL)
        return;
    free((char *)txn->user);
    txn_free(txn);
}
