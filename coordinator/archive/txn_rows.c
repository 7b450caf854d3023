/* SPDX-License-Identifier: Apache-2.0 */
/* The archive's rows for transactions. */
#include "coordinator/archive/txn_rows.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "coordinator/archive/archive_store.h"

enum { GROUP_ROW_BYTES = 8192 /* a row is ended once it exceeds this */ };

static void start_label_key(struct buf *key, db_id db, const char *label)
{
    buf_clear(key);
    buf_append_u8(key, ARCHIVE_LABEL);
    buf_append_u64be(key, db);
    buf_append_str(key, label);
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
    struct buf key = BUF_INIT;
    struct buf group = BUF_INIT;

    qsort(txns, count, sizeof *txns, txn_compare_newest_first);
    for (uint32_t i = 0; i < count; i++) {
        const struct txn *txn = txns[i];
        size_t start = group.len;

        record_encode(txn_record, txn, &group);
        start_label_key(&key, txn->db, txn->label);
        buf_append_u8(&key, 0);
        buf_append_u64be(&key, ~txn->id);
        append_row(rows, &key, &group, start);
        if (i + 1 < count && txns[i + 1]->id / TXN_GROUP == txn->id / TXN_GROUP &&
            group.len <= GROUP_ROW_BYTES)
            continue;
        start_group_key(&key, txn->id);
        buf_append_u64be(&key, checksum64(group.data, group.len));
        append_row(rows, &key, &group, 0);
        buf_clear(&group);
    }
    buf_close(&key);
    buf_close(&group);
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
