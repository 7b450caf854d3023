/* SPDX-License-Identifier: Apache-2.0 */
/* Routes a load's rows to one memtable per tablet and encodes full memtables as rowset segments.
 * When over its memory limit, it flushes the largest memtable early. A bucket, of whichever
 * partition, is an index into the plan's tablets, which may grow between batches.
 *
 * Even a memtable with one row takes about 1 KiB per column. If the limit is too low for that many
 * memtables, the rows of all tablets are staged in one, and then written tablet by tablet.
 *
 * One thread uses a router and gets its calls of emit. With helpers, memtables of different tablets
 * are sorted and encoded in parallel, while new ones fill. */
#ifndef TG_PARTICIPANT_INGEST_TABLET_ROUTER_H
#define TG_PARTICIPANT_INGEST_TABLET_ROUTER_H

#include <stddef.h>
#include <stdint.h>

#include "common/proto/msg_txn.h"
#include "formats/convert/row_converter.h"
#include "participant/ingest/load_task.h"
#include "participant/storage/rowset/memtable.h"
#include "participant/storage/rowset/rowset_writer.h"

/* Receives the next bytes of a tablet's rowset, valid during the call. An error ends the load. */
typedef int tablet_router_emit(void *ctx, uint32_t bucket, uint64_t offset, struct slice content);

struct tablet_output {
    struct memtable memtable;
    struct rowset_writer writer;
    bool flushing;               /* a task is using the writer */
    struct memory_charge charge; /* for this struct and the writer */
};

enum { ROUTER_FLUSHES_MAX = 4 /* running on helpers; enough to keep up with routing */ };

/* Turns a memtable into a segment. The buffers are kept for the next one. */
struct tablet_flush {
    struct load_task task;
    uint32_t bucket;
    uint64_t offset; /* of the segment in the rowset */
    struct rowset_writer *writer;
    struct memtable memtable;  /* exchanged with the tablet's */
    size_t memtable_bytes_max; /* of the memtables so far, for which the buffers have grown */
    struct memtable_scratch *scratch;
    struct block_encoder *encoder;
    struct buf content;
    bool counts_shared_keys;
    struct shared_keys shared_keys; /* of this segment */
};

struct tablet_router {
    const struct msg_txn_begin_reply *plan; /* borrowed */
    tablet_router_emit *emit;
    void *ctx;
    version_t unless_after; /* for the rowsets' metadata; set it before the first row */
    size_t memory;          /* bytes in the tablets' memtables */
    size_t memory_limit;    /* of the last batch */
    uint64_t rows;          /* added so far */
    /* If the caller sets the flag before the first row, the router counts the rows that share a key within
     * a segment. That is a lower bound for the load, and complete after tablet_router_finish(). */
    bool counts_shared_keys;
    struct shared_keys shared_keys;
    /* The most tablets with an output; the caller may lower it. A load with more tablets must use a
     * shared block, or fails with TG_LIMIT. */
    uint32_t outputs_max;
    uint32_t bucket_count;
    struct tablet_output **outputs; /* per bucket; NULL until it gets a row */
    uint32_t *touched;              /* buckets with an output, in order of their first row */
    uint32_t touched_count;
    struct memtable *emptied; /* the last that became full, if the tablets take turns; or NULL */
    struct thread_pool *helpers;
    struct tablet_flush own;                         /* for flushes on the calling thread */
    struct tablet_flush flushes[ROUTER_FLUSHES_MAX]; /* a ring */
    uint32_t first_flush;
    uint32_t flush_count; /* started but not yet emitted */
    uint32_t capacity;    /* of hashes, order and buckets, in rows */
    uint64_t *hashes;
    uint32_t *order;
    uint32_t *buckets;
    uint32_t *starts; /* bucket_count + 1 */
    const struct vector **distribution;
    /* A small first batch, indexed by `order` and `starts`; further small ones may extend it. If no
     * other follows, the tablets get their rows one after the other and can share one memtable. */
    struct memtable first;
    /* Rows of any tablets, which follow those in the tablets' own memtables. */
    struct memtable staged;
    uint32_t *staged_buckets; /* of each staged row */
    /* One block with the rows of `first` for all tablets. It is not passed to `emit`. */
    struct buf shared; /* empty if the tablets share no block */
    struct rowset_writer shared_writer;
    struct rowset_meta view;
    struct rowset_block_ref view_block;
};

/* Whether the tablets may share a block. A version has at most one shared rowset, so that a bulk
 * version keeps at most one such block. */
static inline bool tablet_router_may_share(const struct msg_txn_begin_reply *plan)
{
    return plan->load_no <= 1;
}

void tablet_router_init(struct tablet_router *router, const struct msg_txn_begin_reply *plan,
                        tablet_router_emit *emit, void *ctx);
void tablet_router_close(struct tablet_router *router);

/* Sets the pool for later flushes. NULL, the default, also completes those in progress and frees
 * their memory. Errors are those of tablet_router_add. */
int tablet_router_set_helpers(struct tablet_router *router, struct thread_pool *helpers);

/* Adds the batch's selected rows, then flushes memtables to stay within memory_limit bytes.
 * partitions[row] is an index into the plan's partitions; NULL means 0. Returns TG_NOMEM,
 * TG_TOO_LARGE (a rowset is full), TG_LIMIT or emit's error on failure. */
int tablet_router_add(struct tablet_router *router, const struct row_batch *batch,
                      const uint32_t *partitions, size_t memory_limit);

/* Flushes and frees memtables, largest first, until at most memory_limit bytes remain. Also frees
 * the buffers for flushing. Errors are those of tablet_router_add. */
int tablet_router_release(struct tablet_router *router, size_t memory_limit);
/* The bytes that hold rows which are not yet flushed. */
size_t tablet_router_memory(const struct tablet_router *router);
/* Estimates the further bytes that the router needs to grow its memtables once, to flush them, and to
 * complete the flushes that it has given to helpers. */
size_t tablet_router_headroom(const struct tablet_router *router);
/* Flushes all memtables and finalizes the rowset metadata. */
int tablet_router_finish(struct tablet_router *router);

/* Returns a touched bucket's rowset metadata, complete after tablet_router_finish(). That of a
 * shared rowset is valid until the next call. */
struct rowset_meta *tablet_router_meta(struct tablet_router *router, uint32_t bucket);

#endif
