/* SPDX-License-Identifier: Apache-2.0 */
/* Merges load rowsets or run parts into a new run. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_RUN_BUILDER_H
#define TG_PARTICIPANT_STORAGE_COMPACT_RUN_BUILDER_H

#include "common/base/memory_budget.h"
#include "participant/storage/compact/flush_batch.h"
#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/tablet/tablet_set.h"

struct run_build {
    struct store *store;
    struct tablet_set *tablets;
    struct memory_budget *memory; /* may be NULL */
    tablet_id tablet;
    const struct merge_input *inputs;
    uint32_t input_count;
    uint32_t previous_count; /* further entries of `inputs`; see struct merge_options */
    bool *part_failed;       /* likewise */
    uint64_t rows, bytes;    /* of all inputs; rows > 0 */
    /* The last inputs may be newest parts of other runs, which only show what is garbage. They are not
     * copied, and not counted in `rows` and `bytes`. */
    uint32_t compared_count;
    uint64_t compared_rows;
    /* The compared inputs include all earlier runs of the group, so tombstones can be dropped. */
    bool with_earlier;
    bool filtered;          /* parts are read at a version, so `rows` is an upper bound */
    uint64_t garbage_bytes; /* an estimate of how much smaller the output is */
    bool reclaims;          /* frees space, so it may use the disk reserve */
    const struct retention *retention;
    /* The last version that will read the run, or UINT64_MAX. Later images are dropped. */
    version_t top;
    bool keeps_tombstones; /* even expired ones */
    bool splits; /* DUPLICATE: takes exactly the rows of the run's versions, expired or not */
    /* If not NULL, small parts may be appended to it instead of written (run_store_defer). */
    struct buf *deferred;
    struct flush_batch *batch; /* if not NULL, the inputs are load rowsets that it may read */
    bool copies_blocks;        /* the inputs are parts, whose blocks need not be encoded again */
    uint32_t block_rows;
    const atomic_bool *stop; /* cancels the build with TG_CANCELED */
};

/* Writes, syncs and reads back the parts of edit->run, whose versions and `base` must be set, leaving
 * out the images that no retained version sees. Sets edit->keyed. The caller releases the run, also
 * after an error. An error that means corruption (rowset_reader.h) refers to the inputs. */
int run_build(const struct run_build *build, struct manifest_edit *edit, struct tg_errmsg *msg);

/* Writes nothing. Counts the keys of keyed inputs whose newest image, or tombstone, precedes `version`.
 * May stop once they are more than `max`. Fails as run_build does. */
int run_count_survivors(const struct run_build *build, version_t version, uint64_t max,
                        uint64_t *count, struct tg_errmsg *msg);

/* Returns the decoded bytes at which a part's next block ends, after `written` blocks. `planned` comes from
 * the stored size of the input, so blocks must grow if the rows are compressed far better than was assumed.
 * Otherwise the part's block index would exceed its limit. */
uint64_t run_block_bytes(uint64_t planned, uint32_t written);

#endif
