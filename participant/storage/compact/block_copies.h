/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the blocks of a merge's inputs that its output can take as they are, because no other input has a key
 * in their range. Where keys grow with time, that is nearly all of them. Not thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_BLOCK_COPIES_H
#define TG_PARTICIPANT_STORAGE_COMPACT_BLOCK_COPIES_H

#include <stdatomic.h>

#include "participant/storage/block/rowset_block.h"
#include "participant/storage/rowset/merge_cursor.h"

struct block_sources {
    struct store *store;
    tablet_id tablet;
    const struct merge_input *inputs; /* run parts, all of whose rows the output gets */
    uint32_t input_count;
    const atomic_bool *stop; /* cancels block_copies_open with TG_CANCELED */
};

/* The blocks of the output. */
struct block_shape {
    const struct vector *columns; /* only their types matter */
    const uint32_t *ids;
    uint32_t column_count;
    uint32_t rows; /* of a full block; smaller ones are not copied */
};

struct block_copies;

/* Reads the blocks that it chooses. The arrays of `shape` must outlive the result. Fails as merge_cursor_next
 * does. Close *copies in either case. */
int block_copies_open(const struct block_sources *sources, struct block_shape shape,
                      struct block_copies **copies, struct tg_errmsg *msg);
/* Accepts NULL. */
void block_copies_close(struct block_copies *copies);

/* Makes a cursor over the inputs return the rows of the other blocks. */
struct block_filter *block_copies_filter(struct block_copies *copies);
/* How many rows of all inputs, copied or not, precede the next copy; UINT64_MAX if there is none. */
uint64_t block_copies_position(const struct block_copies *copies);
/* Reads and verifies that block, which has no tombstones. *bytes is valid until the next call, and *ref until
 * `copies` is closed. Fails as merge_cursor_next does. */
int block_copies_next(struct block_copies *copies, struct slice *bytes,
                      const struct rowset_block_ref **ref, struct tg_errmsg *msg);

#endif
