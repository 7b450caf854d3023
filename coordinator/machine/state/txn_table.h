/* SPDX-License-Identifier: Apache-2.0 */
/* All transactions in memory, indexed by id, label and request key. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TXN_TABLE_H
#define TG_COORDINATOR_MACHINE_STATE_TXN_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/machine/state/label_filter.h"
#include "coordinator/machine/state/txn.h"
#include "coordinator/machine/state/txn_index.h"

/* A cancelled request key: a begin that arrives with it later is refused. Kept until the
 * participant's registration ends. */
struct txn_fence {
    struct index_link link;
    struct request_key key;
    struct txn_fence *prev, *next;
};
enum { TXN_FENCES_MAX = 65536, TXN_SYSTEM_KEPT = 64 };

struct txn_list {
    struct txn *first, *last;
    uint32_t count;
};

struct txn_user {
    struct txn_user *next;
    uint64_t txn_count;
    char name[NAME_BYTES];
};

struct txn_table {
    struct txn_ids by_id;
    struct txn_index by_label;   /* (database, label) → newest transaction */
    struct txn_index by_request; /* request key → transaction */
    struct txn_index by_fence;   /* request key → fence */
    struct txn_fence *first_fence, *last_fence;
    uint32_t fence_count;
    struct txn_user *users; /* interned user names */
    struct txn_list open;   /* PREPARE, PRECOMMITTED: in the order of their begins */
    /* COMMITTED, or VISIBLE and not yet confirmed; in commit order, which is also the version order
     * of every table. */
    struct txn_list publishing;
    /* ABORTED, or VISIBLE and confirmed; in the order in which they finished. */
    struct txn_list finished;
    /* Estimated memory of the finished transactions; the same on every coordinator. */
    uint64_t finished_bytes;
    /* Transactions evicted from the front of the finished list so far; all are in the archive. The
     * n-th transaction to finish has position n. */
    uint64_t evicted;
    struct label_filter evicted_labels; /* all of them, for label_keep_ms */
    /* The committed labels of clients among them, for label_reuse_ms. It only uses spare memory, so
     * state_bytes does not count it. */
    struct label_filter old_labels;
    txn_id expired; /* no record with a higher id has been deleted; see archive_expiry.h */
    /* The last finished loads of the archive itself, kept for retries. They are not archived. */
    struct txn_list system;
};

struct txn *txn_table_find(const struct txn_table *txns, txn_id id);
/* The newest transaction with this label, or NULL. Older ones are linked through older_label. */
struct txn *txn_table_find_label(const struct txn_table *txns, db_id db, const char *label);
struct txn *txn_table_find_request(const struct txn_table *txns, const struct request_key *key);
bool txn_table_is_fenced(const struct txn_table *txns, const struct request_key *key);
/* True if a transaction that was evicted after position free_until may have this label. */
bool txn_table_needs_lookup(const struct txn_table *txns, db_id db, const char *label,
                            uint64_t free_until);
/* What a finished transaction adds to finished_bytes. */
uint64_t txn_charged_bytes(const struct txn *txn);

/* ---- Modification, for coordinator/machine/apply and coordinator/machine/snapshot ---- */

void txn_table_close(struct txn_table *txns);
/* Indexes a transaction by id and label. The caller must put it on a list, which then owns it. */
void txn_table_add(struct txn_table *txns, struct txn *txn);
void txn_list_append(struct txn_list *list, struct txn *txn);
void txn_list_remove(struct txn_list *list, struct txn *txn);
/* Appends to the finished or system list. The transaction must not change afterwards. */
void txn_table_add_finished(struct txn_table *txns, struct txn *txn);
/* Removes the first finished transaction and frees it. */
void txn_table_evict(struct txn_table *txns);
/* Records that the archive has lost rows. It is unknown which. */
void txn_table_set_archive_lost(struct txn_table *txns);
/* Interns the user name of one transaction. The result lives until that transaction leaves the
 * table. */
const char *txn_table_user(struct txn_table *txns, const char *name);

/* Indexes the request that began a transaction or started one of its loads. Ignores a zero key. */
void txn_table_add_request(struct txn_table *txns, const struct request_key *key, struct txn *txn);
void txn_table_add_fence(struct txn_table *txns, const struct request_key *key);
/* Drops the node's fences from registrations before `epoch`. */
void txn_table_drop_fences(struct txn_table *txns, node_id node, uint64_t epoch);

#endif
