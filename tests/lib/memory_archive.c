/* SPDX-License-Identifier: Apache-2.0 */
/* A sorted array of rows behind the archive_store interface. */
#include "tests/lib/memory_archive.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/err.h"
#include "coordinator/leader/archive/txn_rows.h"

struct memory_row {
    uint8_t *bytes; /* the key, then the value */
    uint32_t key_len, value_len;
    bool is_deleted, was_deleted;
};

struct memory_operation {
    struct buf input, from, to, output;
    uint32_t limit; /* 0 for a put */
    bool deletes;
    archive_done *done;
    void *data;
    struct memory_operation *next;
};

static struct slice bytes_of(const struct buf *buf)
{
    TG_CHECK(buf->err == 0);
    return slice_of(buf->data, buf->len);
}

static struct slice key_of(const struct memory_row *row)
{
    return slice_of(row->bytes, row->key_len);
}

static struct slice value_of(const struct memory_row *row)
{
    return slice_of(row->bytes + row->key_len, row->value_len);
}

static void submit(struct archive_store *store, const struct memory_operation *fields)
{
    struct memory_archive *archive = (struct memory_archive *)store;
    struct memory_operation *operation = tg_must_malloc(sizeof *operation);

    *operation = *fields;
    archive->puts += fields->limit == 0;
    archive->reads += fields->limit > 0;
    LL_APPEND(archive->pending, operation);
}

static void append_level_1_group(struct slice group_key, struct slice value, struct buf *out)
{
    struct buf scratch = BUF_INIT, key = BUF_INIT;
    struct cursor records;

    txn_rows_read_records(value, &scratch, &records);
    while (cursor_left(&records) > 0) {
        const size_t start = records.at;
        struct txn *txn = txn_copy_read(&records);

        TG_CHECK(txn != NULL);
        buf_append_u8(&key, 'l');
        buf_append_u64be(&key, txn->db);
        buf_append(&key, txn->label, strlen(txn->label) + 1);
        buf_append_u64be(&key, ~txn->id);
        archive_row_append(out, buf_slice(&key),
                           slice_of(records.data + start, records.at - start));
        buf_clear(&key);
        txn_copy_free(txn);
    }
    buf_append(&key, group_key.data, group_key.len - sizeof(uint64_t));
    buf_append_u64be(&key, checksum64(records.data, records.len));
    archive_row_append(out, buf_slice(&key), slice_of(records.data, records.len));
    buf_close(&key);
    buf_close(&scratch);
}

void memory_archive_make_level_1(struct buf *rows)
{
    struct buf old = BUF_INIT;
    struct slice key, value;
    struct cursor in;

    cursor_init(&in, rows->data, rows->len);
    while (archive_row_read(&in, &key, &value))
        if (key.data[0] == ARCHIVE_TXN)
            append_level_1_group(key, value, &old);
        else if (key.data[0] != 'l')
            archive_row_append(&old, key, value);
    buf_close(rows);
    *rows = old;
}

static void put(struct archive_store *store, struct slice rows, archive_done *done, void *data)
{
    struct memory_operation operation = {.done = done, .data = data};

    TG_CHECK(rows.len > 0 && rows.len <= ARCHIVE_PUT_BYTES_MAX);
    buf_append(&operation.input, rows.data, rows.len);
    if (((struct memory_archive *)store)->stores_level_1)
        memory_archive_make_level_1(&operation.input);
    submit(store, &operation);
}

static void remove_rows(struct archive_store *store, struct slice rows, archive_done *done,
                        void *data)
{
    struct memory_operation operation = {.deletes = true, .done = done, .data = data};

    TG_CHECK(rows.len > 0 && rows.len <= ARCHIVE_PUT_BYTES_MAX);
    buf_append(&operation.input, rows.data, rows.len);
    submit(store, &operation);
}

static void range(struct archive_store *store, struct slice from, struct slice to, uint32_t limit,
                  archive_done *done, void *data)
{
    struct memory_operation operation = {.limit = limit, .done = done, .data = data};

    TG_CHECK(from.len > 0 && to.len > 0 && limit > 0 && limit <= ARCHIVE_RANGE_ROWS_MAX);
    buf_append(&operation.from, from.data, from.len);
    buf_append(&operation.to, to.data, to.len);
    submit(store, &operation);
}

void memory_archive_init(struct memory_archive *archive)
{
    static const struct archive_store_ops ops = {.put = put, .range = range, .remove = remove_rows};

    *archive = (struct memory_archive){.store.ops = &ops};
}

void memory_archive_close(struct memory_archive *archive)
{
    memory_archive_run(archive, TG_CANCELED);
    for (size_t i = 0; i < archive->row_count; i++)
        free(archive->rows[i].bytes);
    free(archive->rows);
}

static size_t lower_bound(const struct memory_archive *archive, struct slice key)
{
    size_t low = 0, high = archive->row_count;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (slice_compare(key_of(&archive->rows[middle]), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_level_2(struct slice value)
{
    return value.len == 0 || value.data[0] == ARCHIVE_PACKED;
}

static void insert(struct memory_archive *archive, struct slice key, struct slice value)
{
    size_t at = lower_bound(archive, key);
    size_t count = archive->row_count;

    if (at < count && slice_equal(key_of(&archive->rows[at]), key)) {
        TG_CHECK(slice_equal(value_of(&archive->rows[at]), value) ||
                 is_level_2(value_of(&archive->rows[at])) || is_level_2(value));
        archive->live_bytes +=
            archive->rows[at].is_deleted ? key.len + archive->rows[at].value_len : 0;
        archive->rows[at].is_deleted = false;
        return;
    }
    if ((count & (count - 1)) == 0) {
        struct memory_row *grown = realloc(archive->rows, (2 * count + 1) * sizeof *grown);
        TG_CHECK(grown != NULL);
        archive->rows = grown;
    }
    struct memory_row *row = &archive->rows[at];
    memmove(row + 1, row, (count - at) * sizeof *row);
    archive->row_count++;
    archive->live_bytes += key.len + value.len;
    *row = (struct memory_row){.bytes = tg_must_malloc(key.len + value.len),
                               .key_len = (uint32_t)key.len,
                               .value_len = (uint32_t)value.len};
    memcpy(row->bytes, key.data, key.len);
    if (value.len > 0)
        memcpy(row->bytes + key.len, value.data, value.len);
}

static void delete_row(struct memory_archive *archive, struct slice key)
{
    const size_t at = lower_bound(archive, key);

    if (at == archive->row_count || !slice_equal(key_of(&archive->rows[at]), key) ||
        archive->rows[at].is_deleted)
        return;
    archive->rows[at].is_deleted = archive->rows[at].was_deleted = true;
    archive->live_bytes -= key.len + archive->rows[at].value_len;
    archive->deleted_rows++;
}

static bool is_shown(const struct memory_archive *archive, const struct memory_row *row)
{
    return archive->view == MEMORY_ALL_ROWS ||
           !(archive->view == MEMORY_LIVE_ROWS ? row->is_deleted : row->was_deleted);
}

void memory_archive_perform(struct memory_archive *archive, struct memory_operation *operation)
{
    struct slice key, value;
    struct cursor rows;

    if (operation->limit == 0) {
        cursor_init(&rows, operation->input.data, operation->input.len);
        while (archive_row_read(&rows, &key, &value))
            if (operation->deletes)
                delete_row(archive, key);
            else
                insert(archive, key, value);
        TG_CHECK(rows.err == 0);
        return;
    }
    size_t first = lower_bound(archive, bytes_of(&operation->from));
    size_t end = lower_bound(archive, bytes_of(&operation->to));
    for (size_t i = first, count = 0; i < end && count < operation->limit; i++) {
        if (!is_shown(archive, &archive->rows[i]))
            continue;
        archive_row_append(&operation->output, key_of(&archive->rows[i]),
                           value_of(&archive->rows[i]));
        count++;
    }
}

void memory_archive_complete(struct memory_operation *operation, int err)
{
    if (operation->output.len > ARCHIVE_PUT_BYTES_MAX)
        err = TG_TOO_LARGE;
    if (err != 0)
        buf_clear(&operation->output);
    operation->done(operation->data, err, err != 0 ? tg_strerror(err) : "",
                    bytes_of(&operation->output));
    buf_close(&operation->input);
    buf_close(&operation->from);
    buf_close(&operation->to);
    buf_close(&operation->output);
    free(operation);
}

struct memory_operation *memory_archive_next(struct memory_archive *archive)
{
    struct memory_operation *operation = archive->pending;

    if (operation != NULL)
        archive->pending = operation->next;
    return operation;
}

bool memory_archive_run(struct memory_archive *archive, int err)
{
    bool any = archive->pending != NULL;

    for (struct memory_operation *operation; (operation = memory_archive_next(archive)) != NULL;) {
        if (err == 0)
            memory_archive_perform(archive, operation);
        memory_archive_complete(operation, err);
    }
    return any;
}
