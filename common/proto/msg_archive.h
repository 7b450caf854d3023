/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_ARCHIVE_PUT and MSG_ARCHIVE_RANGE: the leader has a participant load or read the archive
 * table. The payload of a put request and of a range response is a sequence of rows. */
#ifndef TG_COMMON_PROTO_MSG_ARCHIVE_H
#define TG_COMMON_PROTO_MSG_ARCHIVE_H

#include "common/base/activity.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

#define SYSTEM_DB     "__tidegate" /* only SYSTEM_USER may load into it */
#define ARCHIVE_TABLE "archive"

enum {
    ARCHIVE_KEY_BYTES_MAX = 256,
    ARCHIVE_VALUE_BYTES_MAX = 256 * 1024,
    ARCHIVE_PUT_BYTES_MAX = 4 * 1024 * 1024, /* also the limit of a range response */
    ARCHIVE_PUT_TIMEOUT_MS = 15000,
    ARCHIVE_RANGE_ROWS_MAX = 1024,
    /* The first byte of a compressed value, from feature level 2. No record starts with it. */
    ARCHIVE_PACKED = 0xC1
};

/* node and epoch identify the receiver. */
#define MSG_ARCHIVE_PUT_FIELDS(F) \
    F(UINT(node_id), node)        \
    F(UINT(uint64_t), epoch)      \
    F(ADDED(BOOL), deletes) /* the rows with these keys */
MESSAGE_DECLARE(msg_archive_put, MSG_ARCHIVE_PUT_FIELDS);

#define MSG_ARCHIVE_RANGE_FIELDS(F)                       \
    F(UINT(node_id), node)                                \
    F(UINT(uint64_t), epoch)                              \
    F(BUF(ARCHIVE_KEY_BYTES_MAX + 1), from)               \
    F(BUF(ARCHIVE_KEY_BYTES_MAX + 1), to) /* exclusive */ \
    F(RANGE(uint32_t, 1, ARCHIVE_RANGE_ROWS_MAX), limit)
MESSAGE_DECLARE(msg_archive_range, MSG_ARCHIVE_RANGE_FIELDS);

/* Appends a row. The key must not be empty; the value may be. */
void archive_row_append(struct buf *rows, struct slice key, struct slice value);
/* Reads the next row. Returns false at the end, or with rows->err set if the row is malformed. */
bool archive_row_read(struct cursor *rows, struct slice *key, struct slice *value);

#endif
