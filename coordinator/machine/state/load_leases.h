/* SPDX-License-Identifier: Apache-2.0 */
/* Load leases (rule 24: a leased id begins once). A lease gives one participant a range of
 * transaction and rowset ids for small loads into one table. An id is open until a command uses or
 * cancels it, or until the lease ends. Only an open id can become a transaction, and rows that are
 * staged under one are not garbage.
 *
 * A lease is in the state only while a begin would give the same plan as when it was granted.
 * Nothing waits for a lease: a command that may change the plan ends it. */
#ifndef TG_COORDINATOR_MACHINE_STATE_LOAD_LEASES_H
#define TG_COORDINATOR_MACHINE_STATE_LOAD_LEASES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/codec/record.h"
#include "common/proto/msg_txn.h"

enum { LOAD_LEASES_MAX = 2048, LOAD_LEASES_PER_NODE_MAX = 128 };

struct load_lease_bits {
    uint8_t bytes[LOAD_LEASE_IDS_MAX / 8];
};

/* Transaction first_txn + i has rowset first_rowset + i. */
#define LOAD_LEASE_FIELDS(F)                                     \
    F(UINT(node_id), node)                                       \
    F(UINT(uint64_t), epoch)                                     \
    F(UINT(table_id), table)                                     \
    F(UINT(txn_id), first_txn)                                   \
    F(UINT(rowset_id), first_rowset)                             \
    F(RANGE(uint32_t, 1, LOAD_LEASE_IDS_MAX), count)             \
    F(UINT(uint64_t), ends_ms)             /* in elapsed time */ \
    F(RAW(struct load_lease_bits), closed) /* used or cancelled */
RECORD_DECLARE(load_lease, LOAD_LEASE_FIELDS);

/* In the order of their grants, and so of their ids and ends. Free it with record_close. */
#define LOAD_LEASES_FIELDS(F) F(LIST(RECORD(load_lease), count, LOAD_LEASES_MAX), list)
RECORD_DECLARE(load_leases, LOAD_LEASES_FIELDS);

/* The lease in which the id is open, or NULL. Valid until the leases change. */
const struct load_lease *load_leases_find_open(const struct load_leases *leases, txn_id id);
uint32_t load_leases_of_node(const struct load_leases *leases, node_id node);
bool load_leases_have_expired(const struct load_leases *leases, uint64_t elapsed_ms);
/* Whether the leases are disjoint, in order, and within the ids [low, next). */
bool load_leases_are_within(const struct load_leases *leases, txn_id low, txn_id next);

/* ---- Modification, for coordinator/machine/apply ---- */

void load_leases_add(struct load_leases *leases, const struct load_lease *lease);
/* Marks an open id as used or cancelled. A lease ends with its last open id. */
void load_leases_close_id(struct load_leases *leases, txn_id id);
/* Ends the leases of a table, or all if it is 0. */
void load_leases_end(struct load_leases *leases, table_id table);
void load_leases_expire(struct load_leases *leases, uint64_t elapsed_ms);

#endif
