/* SPDX-License-Identifier: Apache-2.0 */
/* Routes a load's rows to one memtable per tablet and encodes full memtables as rowset segments.
 * When over its memory limit, it flushes the largest memtable early. A bucket, of whichever partition, is an index into the plan's tablets, which may grow between batches. Not thread-safe. */
#ifndef TG_PARTICIPANT_INGEST_TABLET_ROUTER_H
#define TG_PARTICIPANT_INGEST_TABLET_ROUTER_H

#include <stddef.h>
#include <stdint.h>

#include "common/format/row_converter.h"
#include "common/proto/msg_txn.h"
#include "participant/rowset/memtable.h"
#include "participant/rowset/rowset_writer.h"

/* Receives the next bytes of a tablet's rowset, valid during the call. An error ends the load. */
typedef int tablet_router_emit(void *ctx, uint32_t bucket, uint64_t offset, struct slice content);

struct tablet_output {
    struct memtable memtable;
    struct rowset_writer writer;
};

struct tablet_router {
    const struct msg_txn_begin_reply *plan; /* borrowed */
    tablet_router_emit *emit;
    void *ctx;
    size_t memory; /* bytes in all memtables */
    uint64_t rows; /* added so far */
    uint32_t bucket_count;
    struct tablet_output **outputs; /* per bucket; NULL until it gets a row */
    uint32_t *touched;              /* buckets with an output, in order of their first row */
    uint32_t touched_count;
    struct memtable_scratch *scratch;
    struct block_encoder *encoder;
    struct buf content;
    uint32_t capacity; /* of hashes, order and buckets, in rows */
    uint64_t *hashes;
    uint32_t *order;
    uint32_t *buckets;
    uint32_t *starts; /* bucket_count + 1 */
    const struct vector **distribution;
};

/* Returns 0 or TG_NOMEM. The router must be closed in either case. */
int tablet_router_init(struct tablet_router *router, const struct msg_txn_begin_reply *plan,
                       tablet_router_emit *emit, void *ctx);
void tablet_router_close(struct tablet_router *router);

/* Adds the batch's selected rows, then shrinks to memory_limit bytes. partitions[row] is an index into the plan's partitions; NULL means 0. Returns TG_NOMEM,
 * TG_TOO_LARGE (a rowset is full), TG_LIMIT or emit's error on failure. */
int tablet_router_add(struct tablet_router *router, const struct row_batch *batch,
                      const uint32_t *partitions, size_t memory_limit);

/* Flushes and frees memtables, largest first, until at most memory_limit bytes remain. Errors as
 * above. */
int tablet_router_shrink(struct tablet_router *router, size_t memory_limit);
/* Flushes all memtables and finalizes the rowset metadata. */
int tablet_router_finish(struct tablet_router *router);

/* Returns a touched bucket's rowset metadata, complete after tablet_router_finish(). */
static inline struct rowset_meta *tablet_router_meta(struct tablet_router *router, uint32_t bucket)
{
    return &router->outputs[bucket]->writer.meta;
}

#endif
