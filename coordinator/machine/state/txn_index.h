/* SPDX-License-Identifier: Apache-2.0 */
/* Index structures for transactions. Both grow incrementally, so that no single command pays for
 * rehashing a million labels. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TXN_INDEX_H
#define TG_COORDINATOR_MACHINE_STATE_TXN_INDEX_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types/ids.h"

struct txn;

/* A paged array by id. Ids are assigned in order, so pages fill at the back and empty at the
 * front. Only pages with a transaction exist, so skipped ids cost nothing. */
enum { TXN_PAGE = 1024 };
struct txn_page {
    uint64_t number; /* id / TXN_PAGE */
    uint32_t count;
    struct txn *txns[TXN_PAGE];
};
struct txn_ids {
    uint32_t page_count;
    uint32_t page_capacity;
    struct txn_page **pages; /* ascending */
};

void txn_ids_close(struct txn_ids *ids);
struct txn *txn_ids_find(const struct txn_ids *ids, txn_id id);
/* The lowest id in the index that is at least `from`, or UINT64_MAX. */
txn_id txn_ids_next(const struct txn_ids *ids, txn_id from);
void txn_ids_add(struct txn_ids *ids, txn_id id, struct txn *txn);
void txn_ids_remove(struct txn_ids *ids, txn_id id);

/* An intrusive hash table that grows by splitting one chain per insertion (linear hashing, Litwin
 * 1980). */
struct index_link {
    struct index_link *next;
    uint64_t hash;
};
enum { INDEX_SEGMENT = 1024 }; /* chains per segment */
struct txn_index {
    uint64_t count;
    uint64_t chains; /* number of chains in use */
    uint32_t segment_capacity;
    struct index_link ***segments; /* [chain / INDEX_SEGMENT][chain % INDEX_SEGMENT] */
};

void txn_index_close(struct txn_index *index); /* does not free the items */
/* Returns the first link of the chain for this hash, or NULL. The caller compares the keys. */
struct index_link *txn_index_first(const struct txn_index *index, uint64_t hash);
/* Returns a chain by number (below index->chains), for iteration. */
struct index_link *txn_index_chain(const struct txn_index *index, uint64_t chain);
void txn_index_add(struct txn_index *index, struct index_link *link, uint64_t hash);
void txn_index_remove(struct txn_index *index, struct index_link *link);

#endif
