/* SPDX-License-Identifier: Apache-2.0 */
/* The erasure deadline of a table (docs/internals/maintenance.md#erasure). No I/O.
 *
 * A place is *erased up to* version V if it stores no value that V or an earlier version has
 * deleted, overwritten or dropped. The state records that version for the replicas and for each
 * export. The record may be behind the truth, but never ahead of it. */
#ifndef TG_COORDINATOR_MACHINE_STATE_ERASURE_H
#define TG_COORDINATOR_MACHINE_STATE_ERASURE_H

#include "coordinator/machine/state/state.h"

enum { ERASURE_CLEANS_PER_DEADLINE = 4 };

/* 0 removes the deadline. */
void erasure_set_deadline(struct table *table, uint32_t seconds);
/* The version up to which the table must be erased at elapsed_ms; 0 without a deadline. */
version_t erasure_due(const struct state *state, const struct table *table, uint64_t elapsed_ms);
/* The same for half of the deadline. Exports rewrite their files then, which leaves the other half
 * for the work and for keep_seconds. */
version_t erasure_half_due(const struct state *state, const struct table *table,
                           uint64_t elapsed_ms);

/* Records that the issued retention record has expired further columns. */
void erasure_note_expired_columns(struct table *table);
/* Records that the table's newest committed version has the rows of the load. */
void erasure_note_load(struct table *table, const struct txn_load *load);
/* Called before a repaired replica of the table becomes healthy. If the repair may have copied
 * deleted rows back after the replica had reported a running clean, that clean does not count. */
void erasure_note_repair(struct table *table, const struct replica *replica);

/* An open transaction whose rows may have an expired column of the table, or NULL. */
const struct txn *erasure_blocking_txn(const struct state *state, const struct table *table);
/* Whether enough time has passed since the last clean. */
bool erasure_clean_is_due(const struct table *table, uint64_t elapsed_ms);
/* Whether bulk versions of the partition may hold an expired column. A clean does not rewrite the
 * bulk versions of a DUPLICATE table. */
bool erasure_needs_clustering(const struct table *table, const struct partition *partition);
/* The scope of a clean that starts now. */
struct clean_scope erasure_scope(const struct state *state, const struct table *table);
/* Records that every replica has finished a clean. */
void erasure_confirm(struct table *table, const struct clean_scope *scope);

#endif
