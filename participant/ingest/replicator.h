/* SPDX-License-Identifier: Apache-2.0 */
/* Streams a load's encoded blocks to the replicas of their tablets, then seals the rowsets.
 *
 * A replica that fails or stalls is dropped from the load and lags once the load commits. The
 * load continues as long as every tablet has a quorum (docs/internals/transactions.md, rule 20: a
 * slow replica cannot stall a load). A replicator is used by one thread at a time. A bucket, of
 * whichever partition, is an index into the plan's tablets. */
#ifndef TG_PARTICIPANT_INGEST_REPLICATOR_H
#define TG_PARTICIPANT_INGEST_REPLICATOR_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/catalog/rowset.h"
#include "common/proto/msg_txn.h"
#include "participant/ingest/load_calls.h"

enum {
    REPLICATOR_MESSAGE_BYTES = 1024 * 1024,      /* payload size that triggers a send */
    REPLICATOR_BACKLOG_BYTES = 16 * 1024 * 1024, /* bytes in flight per node */
    REPLICATOR_SLOW_MS = 10000,      /* wait for a stalled backlog that no quorum needs */
    REPLICATOR_CALL_MS = 60000,      /* timeout of one request to a peer */
    REPLICATOR_SEAL_MS = 30000,      /* wait for all seals, or a stalled backlog that is needed */
    REPLICATOR_GRACE_MS = 3000,      /* wait for stragglers once every tablet has a quorum */
    REPLICATOR_SHORT_GRACE_MS = 200, /* for an unresponsive node, which may have just returned */
    REPLICATOR_SLOW_QUEUE_BYTES =
        8 * 1024 * 1024,     /* of all loads, for a slow node that is not needed */
    REPLICATOR_POLL_MS = 100 /* how often a wait checks the clock and whether to stop */
};

/* How long a load has waited for replicas: for a full backlog to shrink, or for the seals. */
struct replica_waits {
    _Atomic node_id current; /* awaited now, or 0; any thread may read it */
    node_id slowest;         /* awaited longest, or 0 */
    uint64_t slowest_ms, total_ms;
};

struct replicator_options {
    const struct load_calls *calls;
    struct clock *clock;
    const struct msg_txn_begin_reply *plan;
    const char *table; /* its name, for errors */
    node_id node;      /* the local node */
    uint64_t epoch;
    uint64_t backlog_bytes; /* 0: REPLICATOR_BACKLOG_BYTES */
    uint64_t poll_ms;       /* 0: REPLICATOR_POLL_MS */
    /* Sends nothing before replicator_seal(), so that it never blocks and can be closed without a
     * trace. A piece that would fill a message fails with TG_BUSY. */
    bool holds_pieces;
    bool (*stopped)(void *ctx, struct tg_errmsg *msg); /* true cancels a wait; sets msg */
    void *ctx;
    struct replica_waits *waits; /* borrowed, and updated by each wait; may be NULL */
};

struct replicator;

/* Copies options; what they point to must outlive the replicator. Returns TG_CORRUPT
 * if the plan has a replica on an unlisted node. */
int replicator_open(const struct replicator_options *options, struct replicator **replicator);
/* Must be called after tablets or nodes were appended to the plan. Returns TG_CORRUPT if the plan
 * has a replica on an unlisted node. */
int replicator_follow_plan(struct replicator *replicator);
/* Lowers the limit on bytes in flight per node from backlog_bytes, but not below one message. */
void replicator_limit_backlog(struct replicator *replicator, size_t bytes);
/* Makes messages so small that those being assembled for all nodes hold about `bytes`; SIZE_MAX
 * restores their size. Sends and frees larger buffers. Does not block. */
void replicator_limit_messages(struct replicator *replicator, size_t bytes);
/* Does not wait for requests in flight. Accepts NULL. */
void replicator_close(struct replicator *replicator);

/* Appends content to a bucket's rowset; offsets must be contiguous. Blocks while a replica's
 * backlog is full. Returns TG_QUORUM, TG_CANCELED or TG_NOMEM on failure. */
int replicator_piece(struct replicator *replicator, uint32_t bucket, uint64_t offset,
                     struct slice content, struct tg_errmsg *msg);

/* Asks the replicas to seal the complete rowset of each buckets[i] with metas[i]. Does not wait.
 * Afterwards the replicator may only be polled, woken, queried and closed. */
void replicator_seal(struct replicator *replicator, const uint32_t *buckets,
                     const struct rowset_meta *const *metas, uint32_t count);

/* Like replicator_seal, for rowsets that share one block, which is sent with the seals instead of
 * as pieces. The buckets are those of its ranges, in order. */
void replicator_seal_shared(struct replicator *replicator, const uint32_t *buckets, uint32_t count,
                            const struct rowset_meta *whole, struct slice content);

/* Returns true once the seals have an outcome: *err is 0 if every rowset is durable on a quorum,
 * otherwise TG_QUORUM or TG_CANCELED. Does not wait.
 *
 * After false, wake(data) is called exactly once, on any thread: when responses may have decided
 * the outcome, or by replicator_wake(). Until then the replicator must be neither polled nor
 * closed. */
bool replicator_poll(struct replicator *replicator, void (*wake)(void *data), void *data, int *err,
                     struct tg_errmsg *msg);
/* Calls the last poll's wake, unless a response has done so. Call it every REPLICATOR_POLL_MS,
 * since only a poll notices stragglers, timeouts and stop requests. */
void replicator_wake(struct replicator *replicator);

/* Whether the quorum of some rowset includes a slow replica that was still catching up. The leader
 * accepts the report only once that replica is healthy. */
bool replicator_needs_repair(const struct replicator *replicator);

/* Whether every rowset is sealed on a quorum. May be called between a poll and its wake. */
bool replicator_has_quorum(const struct replicator *replicator);

/* Bit r: replica r of the plan acknowledged the seal of buckets[i]. */
uint8_t replicator_sealed(const struct replicator *replicator, uint32_t i);

#endif
