/* SPDX-License-Identifier: Apache-2.0 */
/* The interface to the archive: a durable, ordered map of byte strings for records that have left
 * the coordinators' memory. It is implemented with a system table in production and in memory in
 * tests. Use it on the leader's loop.
 *
 * A put that failed may still take effect, even after later puts. So all values of a key must
 * have the same meaning. The same holds for a deletion, so only expired records may be deleted. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_ARCHIVE_STORE_H
#define TG_COORDINATOR_LEADER_ARCHIVE_ARCHIVE_STORE_H

#include "common/proto/msg_archive.h"

/* The first byte of a key. */
enum archive_prefix { ARCHIVE_LABEL = 'l', ARCHIVE_TXN = 'x', ARCHIVE_TIMELINE = 't' };

/* Called once, never from within the call that started the operation. Any error may be retried,
 * and none means that a key is absent. rows holds whole rows for archive_row_read; it is empty for a
 * put or if nothing matched. The arguments are valid only during the call. */
typedef void archive_done(void *data, int err, const char *error, struct slice rows);

struct archive_store {
    const struct archive_store_ops *ops;
};

/* The operations copy their arguments. A read sees every put that succeeded before it started,
 * except for deleted rows. */
struct archive_store_ops {
    /* Writes all of the rows or none; at most ARCHIVE_PUT_BYTES_MAX. Succeeds once they are visible. */
    void (*put)(struct archive_store *store, struct slice rows, archive_done *done, void *data);
    /* Reads the first `limit` rows, 1..ARCHIVE_RANGE_ROWS_MAX, with keys in [from, to), in memcmp
     * order. Neither bound may be empty. To read the newest first, store ~id or ~time in the key.
     * Fails with TG_TOO_LARGE if the rows exceed ARCHIVE_PUT_BYTES_MAX. */
    void (*range)(struct archive_store *store, struct slice from, struct slice to, uint32_t limit,
                  archive_done *done, void *data);
    /* Like put, but deletes the rows, whose values are empty. */
    void (*remove)(struct archive_store *store, struct slice rows, archive_done *done, void *data);
};

#endif
