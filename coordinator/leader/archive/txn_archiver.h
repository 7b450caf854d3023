/* SPDX-License-Identifier: Apache-2.0 */
/* Moves finished transactions out of memory, oldest first: it writes a batch to the archive and,
 * once that is visible, proposes its eviction (rule 21: archive before eviction). Both steps are
 * idempotent, so a new leader starts over. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TXN_ARCHIVER_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TXN_ARCHIVER_H

#include "coordinator/leader/daemon/daemon.h"

enum {
    TXN_ARCHIVER_BATCH_MAX = 4096,
    /* Of txn_charged_bytes, exceeded by at most one transaction. Packing a batch holds the loop. */
    TXN_ARCHIVER_BATCH_BYTES = 4 << 20,
    TXN_ARCHIVER_RETRY_MS = 500
};

/* The number of transactions to archive now. A batch is due when they use a quarter of
 * label_memory_max or the oldest is after_ms old. It takes those beyond half of either threshold, so
 * that batches are large and rare. A pure function. */
uint32_t txn_archiver_plan(const struct state *state, uint64_t elapsed_ms, uint64_t after_ms);

extern const struct daemon_type txn_archiver;

#endif
