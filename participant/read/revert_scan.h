/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what reverting a version changes. Memory is bounded. The work follows the size of that
 * version and, where keys must be replayed, of the later loads in their range; never that of the
 * table. Blocks, so it must run on a worker thread. */
#ifndef TG_PARTICIPANT_READ_REVERT_SCAN_H
#define TG_PARTICIPANT_READ_REVERT_SCAN_H

#include "common/proto/msg_revert.h"
#include "participant/read/table_reader.h"

struct revert_scan {
    const struct table_reader_context *reader;
    /* A pinned point of changes, from the request's base. In a recount of a UNIQUE table, it ends
     * with the revert. */
    const struct msg_read_point_reply *point;
    const struct msg_revert *request;
    const atomic_bool *stop;
    size_t chunk_bytes; /* for images, beyond that of one key; keys take up to half as much again */
};

/* Fills in a zeroed reply, except for `done`. The caller closes it, also after an error. Fails as
 * table_reader_run does, or with TG_TOO_LARGE if one load cannot write its tablets. */
int revert_scan_count(const struct revert_scan *scan, struct msg_revert_reply *reply,
                      struct tg_errmsg *msg);

/* Receives one vector for each stored column. A nonzero return ends the scan with that error. */
typedef int revert_scan_rows(void *data, partition_id partition, const struct vector *columns,
                             uint32_t rows);

/* For a UNIQUE table: delivers the image that each reverted key returns to, or a tombstone.
 * Fails as above. */
int revert_scan_images(const struct revert_scan *scan, revert_scan_rows *rows, void *data,
                       struct tg_errmsg *msg);

#endif
