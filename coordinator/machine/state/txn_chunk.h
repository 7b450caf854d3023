/* SPDX-License-Identifier: Apache-2.0 */
/* Finished transactions, grouped into chunks that are encoded once, when they fill up.
 *
 * Taking a snapshot blocks the coordinator while the state is encoded, and most of the state is
 * finished transactions, which are immutable. Encoding them incrementally lets a snapshot just copy
 * bytes. A partly evicted chunk is encoded again by each snapshot; eviction goes oldest first, so
 * there are only one or two of those. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TXN_CHUNK_H
#define TG_COORDINATOR_MACHINE_STATE_TXN_CHUNK_H

#include "coordinator/machine/state/txn.h"

struct txn_chunks {
    struct txn_chunk *first, *last;
};

/* Call after appending the transaction to the finished list. */
void txn_chunks_add(struct txn_chunks *chunks, struct txn *txn);
/* Call before removing it from that list. */
void txn_chunks_remove(struct txn_chunks *chunks, struct txn *txn);
/* Appends the encodings of all finished transactions, in list order. */
void txn_chunks_encode(const struct txn_chunks *chunks, struct buf *out);
void txn_chunks_close(struct txn_chunks *chunks);

#endif
