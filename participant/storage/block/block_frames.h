/* SPDX-License-Identifier: Apache-2.0 */
/* Stores a column's bytes as independent zstd frames, so that a get decompresses only the frame with its
 * row. All but the last hold BLOCK_FRAME_BYTES, which is more than most columns of a small block have. With
 * `are_short`, they hold about an eighth of such a column.
 *
 * libzstd's memory is charged to the thread's account during a call.
 * Between calls, the process keeps less than 4 MiB of it. Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_FRAMES_H
#define TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_FRAMES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "participant/storage/block/block_format.h"

/* Appends the frames of 1 to BLOCK_BYTES_MAX bytes, which are not in `out`. Returns 0, TG_NOMEM, or
 * TG_LIMIT if they need more than `limit` bytes, or their first quarter does not shrink. Appends nothing on failure. */
int block_frames_append(struct slice bytes, bool are_short, size_t limit, struct buf *out);

/* Points into the block. */
struct block_frames {
    size_t bytes;       /* when decompressed */
    size_t frame_bytes; /* likewise, of each frame but the last */
    uint32_t count;
    const uint8_t *sizes; /* compressed; the frames follow */
    bool is_wanted[BLOCK_FRAMES_MAX];
};

/* Consumes the frames of `bytes` bytes; none is wanted yet. Errors are set in the cursor. */
void block_frames_open(struct block_frames *frames, struct cursor *cursor, size_t bytes,
                       bool are_short);
/* Marks the frames that hold a range of the decompressed bytes. */
void block_frames_want(struct block_frames *frames, size_t offset, size_t len);
/* Decompresses each wanted frame to its offset in to[0..frames->bytes). Returns 0, TG_CORRUPT or
 * TG_NOMEM. */
int block_frames_unpack(const struct block_frames *frames, uint8_t *to);

#endif
