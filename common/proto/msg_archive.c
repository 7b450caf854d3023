/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of an archive message: key and value, each a msgpack bin. */
#include "common/proto/msg_archive.h"

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/codec/msgpack.h"

void archive_row_append(struct buf *rows, struct slice key, struct slice value)
{
    TG_CHECK(key.len > 0 && key.len <= ARCHIVE_KEY_BYTES_MAX);
    TG_CHECK(value.len <= ARCHIVE_VALUE_BYTES_MAX);
    mp_bin(rows, key.data, key.len);
    mp_bin(rows, value.data, value.len);
}

bool archive_row_read(struct cursor *rows, struct slice *key, struct slice *value)
{
    if (rows->err != 0 || cursor_left(rows) == 0)
        return false;
    *key = mp_read_bin(rows, ARCHIVE_KEY_BYTES_MAX);
    *value = mp_read_bin(rows, ARCHIVE_VALUE_BYTES_MAX);
    if (key->len == 0)
        cursor_fail(rows, TG_CORRUPT);
    return rows->err == 0;
}
