/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the binds of MSG_PUBLISH. The compact form is a bin of msgpack items: the number of binds, then
 * for each group its first bind and the number of further ones. Each of those is its tablet minus the
 * one before, and its version minus prev. */
#include "common/proto/msg_publish.h"

#include <stdlib.h>

#include "common/codec/msgpack.h"

static bool validate_publish_bind(void *record)
{
    const struct publish_bind *bind = record;
    for (uint32_t i = 1; i < bind->rowset_count; i++) {
        if (bind->rowsets[i].rowset <= bind->rowsets[i - 1].rowset)
            return false;
    }
    if (bind->parent != 0 && (!bind->replace || bind->rowset_count > 0))
        return false;
    return bind->version > bind->prev && bind->version > bind->parent;
}

RECORD_DEFINE(publish_rowset, PUBLISH_ROWSET_FIELDS, .skip_unknown = true);
RECORD_DEFINE(publish_bind, PUBLISH_BIND_FIELDS, .skip_unknown = true,
              .validate = validate_publish_bind);

#define BIND_LIST_FIELDS(F) F(LIST(RECORD(publish_bind), bind_count, PUBLISH_BINDS_MAX), binds)
static RECORD_DEFINE_AS(bind_list, struct msg_publish, BIND_LIST_FIELDS, .bare = true,
                        .skip_unknown = true);

static bool is_same_group(const struct publish_bind *a, const struct publish_bind *b)
{
    return a->rowsets == b->rowsets && a->rowset_count == b->rowset_count && a->table == b->table &&
           a->version == b->version && a->txn == b->txn && a->replace == b->replace &&
           a->visible == b->visible && a->bytes == b->bytes && a->parent == b->parent;
}

static void encode_binds(const void *record, struct buf *out)
{
    const struct msg_publish *message = record;
    const struct publish_bind *binds = message->binds;
    struct buf items = BUF_INIT;

    if (!message->compact) {
        record_encode(bind_list, message, out);
        return;
    }
    mp_uint(&items, message->bind_count);
    for (uint32_t i = 0, end; i < message->bind_count; i = end) {
        for (end = i + 1; end < message->bind_count && is_same_group(&binds[i], &binds[end]);)
            end++;
        record_encode(publish_bind_record, &binds[i], &items);
        mp_uint(&items, end - i - 1);
        for (uint32_t j = i + 1; j < end; j++) {
            mp_int(&items, (int64_t)(binds[j].tablet - binds[j - 1].tablet));
            mp_uint(&items, binds[j].version - binds[j].prev);
        }
    }
    mp_bin(out, items.data, items.len);
    if (out->err == 0)
        out->err = items.err;
    buf_close(&items);
}

static void read_group(struct cursor *items, uint32_t count, struct msg_publish *message)
{
    struct publish_bind *bind = &message->binds[message->bind_count++];

    *bind = (struct publish_bind){0};
    record_read(publish_bind_record, items, bind);
    for (uint64_t left = mp_read_uint_max(items, count - message->bind_count);
         left > 0 && items->err == 0; left--) {
        bind[1] = bind[0];
        bind = &message->binds[message->bind_count++];
        bind->tablet += (uint64_t)mp_read_int(items);
        bind->prev = bind->version - mp_read_uint(items);
        if (bind->prev >= bind->version)
            cursor_fail(items, TG_CORRUPT);
    }
}

static void decode_binds(struct cursor *cursor, void *record)
{
    struct msg_publish *message = record;
    struct cursor items;
    uint64_t rowsets = 0;

    message->compact = mp_is_bin(cursor);
    if (!message->compact) {
        record_read(bind_list, cursor, message);
        return;
    }
    struct slice bytes = mp_read_bin(cursor, SIZE_MAX);
    cursor_init(&items, bytes.data, bytes.len);
    uint32_t count = (uint32_t)mp_read_uint_max(&items, PUBLISH_BINDS_MAX);
    if (count > cursor_left(&items))
        cursor_fail(&items, TG_CORRUPT);
    else if (count > 0 && (message->binds = malloc(count * sizeof *message->binds)) == NULL)
        cursor_fail(&items, TG_NOMEM);
    while (items.err == 0 && message->bind_count < count)
        read_group(&items, count, message);
    for (uint32_t i = 0; i < message->bind_count; i++)
        rowsets += message->binds[i].rowset_count;
    if (rowsets > PUBLISH_ROWSETS_MAX)
        cursor_fail(&items, TG_CORRUPT);
    cursor_fail(cursor, cursor_finish(&items));
}

static void close_binds(void *record)
{
    struct msg_publish *message = record;

    for (uint32_t i = 0; message->binds != NULL && i < message->bind_count; i++)
        if (i + 1 == message->bind_count ||
            message->binds[i].rowsets != message->binds[i + 1].rowsets)
            free(message->binds[i].rowsets);
    free(message->binds);
}

const struct record_hooks publish_binds_hooks = {encode_binds, decode_binds, close_binds};
