/* SPDX-License-Identifier: Apache-2.0 */
/* Changing the number of a table's replicas while it is loaded.
 *
 * replication_num is a target. Each tablet has a replication of its own, which decides its quorums
 * and moves toward the target one step at a time:
 *
 *     up      REPLICA_ADD, repair, TABLET_REPLICATION     a move that keeps the old replica
 *     down    TABLET_REPLICATION, REPLICA_REMOVE          a move that adds no new one
 *
 * Old and new quorums need not intersect. The log records which replicas hold each rowset, and a
 * commit marks the others as lagging, so a healthy replica has every committed version whatever the
 * quorum was (rule 3: quorums exclude lagging replicas). A removal keeps enough healthy replicas,
 * and the copies that open transactions need (rule 17: placement changes have an epoch). */
#ifndef TG_COORDINATOR_MACHINE_STATE_REPLICATION_H
#define TG_COORDINATOR_MACHINE_STATE_REPLICATION_H

#include "coordinator/machine/state/state.h"

/* The default replication_num: one for each participant that is not decommissioning, up to
 * REPLICATION_MAX. */
uint8_t replication_of_cluster(const struct state *state);
/* Whether the tablet has yet to follow a change of replication_num. */
bool replication_is_changing(const struct tablet *tablet);
/* The number of the table's tablets that have yet to follow a change of replication_num. */
uint32_t replication_count_changing(const struct table *table);
/* An open transaction that blocks the tablet's next step toward replication_num, or NULL. */
const struct txn *replication_blocker(const struct state *state, const struct tablet *tablet);
/* Checks that the tablet's replication can become `next` now. Returns 0, TG_STALE if that is not
 * the next step toward replication_num, or TG_BUSY. */
int replication_check_step(const struct state *state, const struct tablet *tablet, unsigned next,
                           struct tg_errmsg *msg);

/* ---- Modification, for coordinator/machine/apply ---- */

/* Sets replication_num. No tablet's quorum changes. */
void replication_set_target(struct state *state, struct table *table, uint8_t replication);
void replication_set_step(struct tablet *tablet, uint8_t replication);
/* Raises replication_num to replication_of_cluster if the table was created without the property.
 * For the archive it also lowers it, because no user can do so to decommission a participant. */
void replication_follow_cluster(struct state *state, struct table *table);
/* Calls replication_follow_cluster for every table. Call it when the number of participants that
 * are not decommissioning changes. */
void replication_follow_cluster_all(struct state *state);

#endif
