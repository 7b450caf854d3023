/* SPDX-License-Identifier: Apache-2.0 */
/* Moves finished transactions out of memory, oldest first: it writes a batch to the archive and, once
 * that is visible, proposes its eviction (rule 21). Both steps are idempotent, so a new leader starts
 * over. Runs on the loop thread and does nothing on a follower. */
#ifndef TG_COORDINATOR_ARCHIVE_TXN_ARCHIVER_H
#define TG_COORDINATOR_ARCHIVE_TXN_ARCHIVER_H

#include "common/base/clock.h"
#include "coordinator/archive/archive_store.h"
#include "coordinator/consensus/consensus.h"

enum { TXN_ARCHIVER_BATCH_MAX = 4096, TXN_ARCHIVER_RETRY_MS = 500 };

/* The number of transactions to archive now. A batch is due when they use a quarter of
 * label_memory_max or the oldest is after_ms old. It takes those beyond half of either threshold, so
 * that batches are large and rare. A pure function. */
uint32_t txn_archiver_plan(const struct state *state, uint64_t elapsed_ms, uint64_t after_ms);

struct txn_archiver;

/* The arguments must outlive the archiver. Returns 0 or TG_NOMEM. */
int txn_archiver_open(struct consensus *consensus, struct archive_store *store, struct clock *clock,
                      uint64_t after_ms, struct txn_archiver **archiver);
/* A put or proposal in flight frees the archiver when it completes. Accepts NULL. */
void txn_archiver_close(struct txn_archiver *archiver);
/* Call after every applied batch and on a timer. */
void txn_archiver_run(struct txn_archiver *archiver);

#endif
