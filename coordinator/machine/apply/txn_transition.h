/* SPDX-License-Identifier: Apache-2.0 */
/* Transaction state transitions. The caller has validated the command; these cannot fail.
 *
 * A transaction is on one of three lists: open (PREPARE, PRECOMMITTED), publishing (COMMITTED, or
 * VISIBLE with replicas still to confirm) or finished. Where a function takes a key, it is that of
 * the client's commit or abort request, or NULL. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_TXN_TRANSITION_H
#define TG_COORDINATOR_MACHINE_APPLY_TXN_TRANSITION_H

#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

/* Creates a transaction in PREPARE with an id that the caller has reserved. */
struct txn *txn_create(struct state *state, txn_id id, struct database *database, const char *label,
                       const char *user);
void txn_set_precommitted(struct state *state, struct txn *txn);
/* Assigns a version in every table, builds the publish list and marks replicas that missed it. */
void txn_set_committed(struct state *state, struct txn *txn, const struct request_key *key);
/* Creates and commits a replacecommit, labelled after the statement, that so far publishes
 * nothing. */
struct txn *txn_commit_statement(struct state *state, struct table *table, const char *statement,
                                 bool whole_table);
/* Create and commit a transaction that empties or drops each partition i with named[i] set. For a
 * truncation, NULL is the whole table. */
struct txn *txn_commit_truncate(struct state *state, struct table *table, const bool *named);
struct txn *txn_commit_drop(struct state *state, struct table *table, const bool *named);
/* Creates and commits a transaction that restores version `parent`; the caller then updates the
 * catalog. It is published to those partitions of `parent` that have been written since. A
 * partition i with recycled[i] set counts as one of `parent`; `recycled` may be NULL. */
struct txn *txn_commit_restore(struct state *state, struct table *table, version_t parent,
                               const bool *recycled);
/* Makes a COMMITTED transaction visible before it is published, and returns true, if it qualifies:
 * among other conditions, it only adds rows, and each of its tablets has a majority of healthy,
 * reachable replicas (rule 23: visible before bound). */
bool txn_set_visible_if_sealed(struct state *state, struct txn *txn,
                               const struct reachability *reachability);
/* Call last in a commit. If the transaction uses several tables and is not visible yet, a reader
 * could miss it and still see a transaction that must follow it. This records its versions in
 * table->delayed, so that a SERIALIZABLE SELECT refuses earlier versions. */
void txn_note_delay(struct state *state, const struct txn *txn, const struct read_set *reads);
/* Marks the transaction as published and visible. A quorum must have bound it, and it must be the
 * next to publish in all its tables. */
void txn_set_published(struct state *state, struct txn *txn);
void txn_set_aborted(struct state *state, struct txn *txn, const struct request_key *key,
                     const char *reason);

/* Finishes a publishing transaction, and returns true, if it is published and every awaited replica
 * has bound it. */
bool txn_finish_if_complete(struct state *state, struct txn *txn);
/* Calls txn_finish_if_complete for every publishing transaction. Call it whenever a replica stops
 * being awaited. */
void txn_finish_all_complete(struct state *state);
/* Discards the node's seals and confirmations in unfinished transactions. */
void txn_clear_seals(struct state *state, node_id node);
/* Stops publishing to a purged table, which counts as published (rule 15: reference by id, check
 * names). */
void txn_skip_purged_table(struct state *state, struct table *table);
/* Extends the tablet's version chain with the transaction's rowsets. */
void txn_chain_add(const struct txn *txn, const struct txn_publish_tablet *publish,
                   struct tablet *tablet);

/* Adds a finished, visible transaction that is in no timeline and has no versions. Its tables must
 * be in the catalog, unless the only one is 0, which stands for a purged one. */
void txn_import(struct state *state, struct database *database, const char *label, const char *user,
                const table_id *tables, uint32_t table_count);

#endif
