/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the tablets of MSG_LOAD_DONE, also for the log. The compact form is a bin of msgpack integers:
 * their number, then for each its id minus the one before, 2 * sealed + 1 if its digest differs from the
 * one before, rows and bytes. A digest that differs follows as 16 bytes. */
#include <stdlib.h>
#include <string.h>

#include "common/codec/msgpack.h"
#include "common/proto/msg_txn.h"

RECORD_DEFINE(load_report_tablet, LOAD_REPORT_TABLET_FIELDS, .skip_unknown = true);

void load_report_encode(record_type *list, const struct msg_load_done *message, struct buf *out)
{
    const struct load_report_tablet *before = &(struct load_report_tablet){0};
    struct buf items = BUF_INIT;

    if (!message->compact) {
        record_encode(list, message, out);
        return;
    }
    mp_uint(&items, message->tablet_count);
    for (uint32_t i = 0; i < message->tablet_count; i++) {
        const struct load_report_tablet *tablet = &message->tablets[i];
        bool differs = memcmp(&tablet->digest, &before->digest, sizeof tablet->digest) != 0;

        mp_int(&items, (int64_t)(tablet->tablet - before->tablet));
        mp_uint(&items, 2u * tablet->sealed + differs);
        mp_uint(&items, tablet->rows);
        mp_uint(&items, tablet->bytes);
        if (differs)
            buf_append(&items, &tablet->digest, sizeof tablet->digest);
        before = tablet;
    }
    mp_bin(out, items.data, items.len);
    if (out->err == 0)
        out->err = items.err;
    buf_close(&items);
}

void load_report_read(record_type *list, struct cursor *cursor, struct msg_load_done *message)
{
    struct load_report_tablet tablet = {0};
    struct cursor items;

    message->compact = mp_is_bin(cursor);
    if (!message->compact) {
        record_read(list, cursor, message);
        return;
    }
    struct slice bytes = mp_read_bin(cursor, SIZE_MAX);
    cursor_init(&items, bytes.data, bytes.len);
    uint32_t count = (uint32_t)mp_read_uint_max(&items, LOAD_TABLETS_MAX);
    if (count > cursor_left(&items))
        cursor_fail(&items, TG_CORRUPT);
    else if (count > 0 && (message->tablets = malloc(count * sizeof tablet)) == NULL)
        cursor_fail(&items, TG_NOMEM);
    while (items.err == 0 && message->tablet_count < count) {
        tablet.tablet += (uint64_t)mp_read_int(&items);
        uint64_t flags = mp_read_uint_max(&items, (2 << REPLICAS_MAX) - 1);
        tablet.sealed = (uint8_t)(flags / 2);
        tablet.rows = mp_read_uint(&items);
        tablet.bytes = mp_read_uint(&items);
        if (flags % 2 != 0) {
            struct slice digest = cursor_bytes(&items, sizeof tablet.digest);

            if (digest.len > 0)
                memcpy(&tablet.digest, digest.data, sizeof tablet.digest);
        }
        message->tablets[message->tablet_count++] = tablet;
    }
    cursor_fail(cursor, cursor_finish(&items));
}

void load_report_close(void *message)
{
    free(((struct msg_load_done *)message)->tablets);
}

#define REPORT_LIST_FIELDS(F) \
    F(LIST(RECORD(load_report_tablet), tablet_count, LOAD_TABLETS_MAX), tablets)
static RECORD_DEFINE_AS(report_list, struct msg_load_done, REPORT_LIST_FIELDS, .bare = true,
                        .skip_unknown = true);

static void encode_report(const void *message, struct buf *out)
{
    load_report_encode(report_list, message, out);
}

static void decode_report(struct cursor *cursor, void *message)
{
    load_report_read(report_list, cursor, message);
}

const struct record_hooks load_report_hooks = {encode_report, decode_report, load_report_close};
