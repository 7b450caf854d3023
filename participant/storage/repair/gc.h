/* SPDX-License-Identifier: Apache-2.0 */
/* Garbage collection. Drops staged rowsets and tablets on a background thread, but only when the
 * leader authorizes it (docs/internals/transactions.md, rule 10: only the log authorizes garbage
 * collection). The queue is bounded; a later heartbeat response repeats whatever did not fit.
 * Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_GC_H
#define TG_PARTICIPANT_STORAGE_REPAIR_GC_H

#include <stdint.h>

#include "common/base/err.h"
#include "participant/storage/store/store.h"
#include "participant/storage/tablet/tablet_set.h"

enum { GC_QUEUE_MAX = 8192 };

struct gc;

/* `store` and `tablets` must outlive the collector. */
struct gc *gc_open(struct store *store, struct tablet_set *tablets);
/* Waits for the running drop and discards the queued ones. Accepts NULL. */
void gc_close(struct gc *gc);
/* Queue a drop, unless it is already pending, without blocking. False if it could not be queued. */
bool gc_drop_txn(struct gc *gc, txn_id txn);
bool gc_drop_tablet(struct gc *gc, tablet_id tablet);
/* Whether a drop of the tablet is queued or running. */
bool gc_is_dropping_tablet(struct gc *gc, tablet_id tablet);
/* The number of completed drops. */
uint64_t gc_dropped(const struct gc *gc);

#endif
