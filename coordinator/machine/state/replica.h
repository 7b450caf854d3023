/* SPDX-License-Identifier: Apache-2.0 */
/* Replica status transitions (rule 3: quorums exclude lagging replicas).
 *
 *            misses a planned write or a publish, or loses data
 *   HEALTHY ─────────────────────────────────────────────────▶ LAGGING ◀───┐
 *     ▲ │                                                         │        │ fails again
 *     │ │ misses a load planned without it          REPLICA_CATCH_UP ▼        │
 *     │ └──────────────────────────────────────────────────▶ CATCHING UP ──┘
 *     └─────────────────────── REPLICA_VERIFY ────────────────────┘
 *
 * Under steady load a clone never reaches the latest version, because another is always in flight.
 * So loads write to a replica that is catching up, and the clone only has to reach last_missing.
 * Later versions are published to it as usual; transactions wait for it, which keeps their publish
 * lists and staged rowsets alive.
 *
 * Loads that began earlier do not write to it and advance last_missing when they commit. There
 * are finitely many, so repair converges. For the same reason a healthy replica that misses such a
 * load goes straight to catching up: if it were merely lagging, new loads would skip it again. A
 * replica that failed a planned write gets no more writes until a clone shows that it is
 * working. */
#ifndef TG_COORDINATOR_MACHINE_STATE_REPLICA_H
#define TG_COORDINATOR_MACHINE_STATE_REPLICA_H

#include "coordinator/machine/state/state.h"

/* Marks the replica as lagging from `version` on, unless it already lacks an earlier one. */
void replica_mark_lagging(struct catalog *catalog, struct tablet *tablet, struct replica *replica,
                          version_t version);
/* The replica serves nothing until it has been replaced with a snapshot of a healthy one. */
void replica_mark_diverged(struct catalog *catalog, struct tablet *tablet, struct replica *replica);
/* Marks a lagging replica as catching up: it must fetch the versions committed so far. */
void replica_start_catch_up(const struct tablet *tablet, struct replica *replica);
void replica_mark_healthy(struct catalog *catalog, struct tablet *tablet, struct replica *replica);
/* Updates the replicas after `version` was committed. `sealed` has the slots that hold all its
 * rowsets, `planned` those that failed a planned write. Returns true if any status changed. */
bool replica_missed(struct catalog *catalog, struct tablet *tablet, uint8_t sealed, uint8_t planned,
                    version_t version);

/* The highest horizon at which every repair of the table can still finish; at most its published
 * version. A replica that is merely lagging does not limit it, because it can clone a snapshot.
 * Visits the table's tablets and the transactions being published. */
version_t table_horizon_limit(const struct state *state, const struct table *table);
/* The transaction that committed a version, while it is being published; otherwise NULL. */
struct txn *table_publishing_txn(const struct state *state, const struct table *table,
                                 version_t version);
/* The latest overwrite of the tablet that is not visible and whose rows have no sealed copy, or 0.
 * Declaring it lost must also discard the versions before it, or their rows would outlive it. */
version_t tablet_lost_overwrite(const struct state *state, const struct tablet *tablet);

#endif
