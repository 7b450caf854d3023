/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the rowsets of acknowledged loads that a participant must copy (rule 33: a precommit
 * is repaired like a commit). Pure.
 *
 * Only healthy replicas get copies. A lagging or joining one is cloned first, and one that a slow
 * participant keeps lagging causes no work here. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_PRECOMMIT_PLAN_H
#define TG_COORDINATOR_LEADER_REPLICA_PRECOMMIT_PLAN_H

#include "coordinator/leader/health/health.h"
#include "coordinator/machine/state/state.h"

/* A plan has at most so many bytes, or a single rowset. Clones of its tablets wait for it. */
enum { PRECOMMIT_PLAN_BYTES_MAX = 64 << 20 };

/* Where a participant's next search begins; zero is the start. It holds positions, so a search may
 * skip some rowsets when transactions end or loads finish. The next pass finds those. */
struct precommit_cursor {
    uint32_t txn; /* in the list of open transactions */
    uint32_t load, tablet;
};

struct precommit_search {
    node_id node;
    uint32_t visits_max; /* rowsets to look at; not 0 */
    uint64_t choice;     /* selects among the sources; vary it, so that all get tried */
    /* Avoids sources that are slow or in another failure domain. Clear it after a failure, which may
     * be that of the preferred sources. */
    bool prefers_best;
    uint64_t now_ms;
};

/* Fills in up to CLONE_STAGED_MAX rowsets and returns their count. Advances the cursor, which is
 * zero again after the last transaction.
 *
 * A rowset has no source if no running participant is known to hold it. The node may still find it on
 * its own disk, because a rejoin voids seals without deleting them. */
uint32_t precommit_plan(const struct state *state, const struct health *health,
                        const struct precommit_search *search, struct precommit_cursor *cursor,
                        struct staged_rowset *rowsets);

#endif
