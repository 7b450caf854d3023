/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules flushes, merges, packing and cleaning (docs/internals/storage.md), on its own
 * and as the leader orders. Only recently changed tablets are examined. Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_COMPACTOR_H
#define TG_PARTICIPANT_STORAGE_COMPACT_COMPACTOR_H

#include "common/base/clock.h"
#include "common/base/memory_budget.h"
#include "common/proto/msg_register.h"
#include "participant/storage/tablet/tablet_set.h"

struct compactor_options {
    struct store *store;
    struct tablet_set *tablets;
    struct clock *clock;
    struct memory_budget *memory; /* may be NULL */
    uint32_t workers;       /* threads that flush; as many merge, and as many run large merges */
    uint32_t flush_rowsets; /* a tail this long is always flushed; 0: work only on orders */
    uint32_t merge_runs;    /* runs of similar size that trigger a merge; at least 2 */
    uint32_t block_rows;    /* rows per block of a run */
    uint32_t pack_versions; /* flushed versions that trigger packing; 0: never */
    uint64_t history_rows;  /* a run with less history than this is never frozen */
    uint64_t idle_ms;       /* the least time without new versions after which a tablet is idle */
};

struct compactor;

/* The store and the tablets must outlive the compactor. */
struct compactor *compactor_open(const struct compactor_options *options);
/* Cancels running flushes and merges and joins the threads. Accepts NULL. */
void compactor_close(struct compactor *compactor);

/* Lists the `max` worst tablets with tail >= tail_min, runs >= runs_min (both positive), BACKLOG_MIB_MIN or
 * BACKLOG_LAG_MIN, and returns their count. A tail counts only beyond flush_rowsets. Omits work that is
 * failing, which slowing loads would not help. Also updates the last four of COMPACTOR_STATS. No I/O, but
 * waits for the compactor's lock. */
uint32_t compactor_backlog(struct compactor *compactor, uint32_t tail_min, uint32_t runs_min,
                           struct tablet_backlog *list, uint32_t max);

/* Adds a report for each of the heartbeat's tablets. May block to read a rowset's metadata. */
void compactor_report(struct compactor *compactor, struct msg_heartbeat *heartbeat);
/* Lists tables with a step that keeps failing. Waits for the compactor's lock. */
void compactor_report_failures(struct compactor *compactor, struct activity_report *report);
/* Notes the visible versions and queues the orders. Does not wait for the compactor. */
void compactor_on_heartbeat_response(struct compactor *compactor,
                                     const struct msg_heartbeat_reply *response);

#define COMPACTOR_STATS(X)                                     \
    X(tablets) /* that are not yet idle and fully compacted */ \
    X(examined)                                                \
    X(flushes)                                                 \
    X(merges)                                                  \
    X(packs)                                                   \
    X(failures)                                                \
    X(packed_bytes)  /* read by packing */                     \
    X(pack_bytes)    /* written by packing */                  \
    X(flushed_bytes) /* of load rowsets copied into runs */    \
    X(written_bytes) /* by flushes and merges */               \
    X(freed_bytes)   /* by cleaning */                         \
    /* The sums of each tablet's last report. */               \
    X(live_bytes)                                              \
    X(reclaimable_bytes)                                       \
    /* As of the last compactor_backlog. */                    \
    X(tail_max) /* the largest backlogs of any tablet */       \
    X(lag_max)                                                 \
    X(runs_max)                                                \
    X(unflushed_bytes) /* of the tails that are due */
struct compactor_stats {
#define X(name) uint64_t name;
    COMPACTOR_STATS(X)
#undef X
};
/* Does not wait for the compactor, so the fields are not of one instant. `tablets` is read first: if it
 * is 0, the counters include all work until then. Queued orders do not count toward it. */
void compactor_stats(struct compactor *compactor, struct compactor_stats *stats);

#endif
