/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a torn end of the log from damage in its middle (README.md, D9 and D10).
 *
 * libraft takes the first bad batch of an open segment for the end of an interrupted write, and erases
 * everything after it. That is right only within the last write, which nobody has acknowledged. The
 * sectors of that write reach the disk in any order, so intact batches may follow a bad one. Their number
 * proves nothing: a write takes all batches that were queued during the previous one, and a leader goes on
 * committing through its followers while its own disk stalls. One write can thus fill a whole segment.
 *
 * Each batch therefore records whether it begins a write, in a byte that libraft does not use. libraft
 * begins a write only when the previous one is durable. So a bad batch is not torn if a later batch begins
 * a write, or if a later segment has data. Damage within the last write cannot be told from a tear. */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_SEGMENT_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_SEGMENT_H

#include "common/base/err.h"

/* A segment is its format (8 bytes) and then batches. A batch is the checksums of its header and of its
 * data (4 bytes each), the header, and the data of each entry, padded to 8 bytes. The header is a count (8
 * bytes) and then, for each entry, its term (8), its type (1), three unused bytes, and its size (4). */
enum {
    RAFT_SEGMENT_FORMAT = 1,
    RAFT_ENTRY_HEADER_BYTES = 16,
    RAFT_ENTRY_TYPE_AT = 8,
    RAFT_ENTRY_MARK_AT = 9, /* an enum raft_write_mark, in the first entry of a batch */
    RAFT_ENTRY_SIZE_AT = 12
};

enum raft_write_mark {
    RAFT_WRITE_UNMARKED = 0, /* by 0.3.0 and earlier */
    RAFT_WRITE_BEGINS = 1,
    RAFT_WRITE_CONTINUES = 2
};

/* Checks the open segments in a Raft directory, which need not exist, and cuts off a torn end. Call it
 * before libraft loads them. Fails with TG_CORRUPT, and changes nothing, if a segment is damaged before
 * its last write. Other errors: TG_IO, TG_NOMEM. */
int raft_segments_recover(const char *path, struct tg_errmsg *msg);

#endif
