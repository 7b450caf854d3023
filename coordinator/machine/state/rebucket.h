/* SPDX-License-Identifier: Apache-2.0 */
/* Rebucketing: clustering into another number of buckets (docs/internals/maintenance.md).
 *
 * An action takes one partition at a time. It stages an empty partition, which the loads of one
 * transaction fill: the first with the rows of a version, the others with the changes since.
 * Together they have the source as of action->version. The transaction commits, and swaps the two
 * partitions, with the first load after which the source has no later change and no open writer.
 *
 *   RUNNING -> [WAITING ->] HOLDING, after a short load -> RESTING, if that was not enough -> RUNNING
 *
 * HOLDING keeps new loads back, so that the open writers can end. That is useless while a two-phase
 * load waits for its client's next checkpoint, or for a commit that may never come. The copy is then
 * WAITING, which holds nothing. A precommit shows that a checkpoint has begun, and starts HOLDING.
 * If the awaited transactions end without one, the copy returns to RUNNING.
 *
 * A copy keeps its table's versions from expiring. One that has long waited for a precommit is
 * therefore discarded, and made again when that transaction has ended.
 *
 * The phases only create an opportunity for the swap; the rows do not depend on them. All functions
 * are pure, and accept NULL for `msg`. */
#ifndef TG_COORDINATOR_MACHINE_STATE_REBUCKET_H
#define TG_COORDINATOR_MACHINE_STATE_REBUCKET_H

#include "common/proto/msg_retention.h"
#include "coordinator/machine/state/state.h"

enum {
    REBUCKET_BEGIN_MS = 10 * 60 * 1000, /* for the copy to begin */
    REBUCKET_HOLD_MS = 20000,
    REBUCKET_ABANDONED_MS = 3600 * 1000, /* the age at which a precommit counts as abandoned */
    REBUCKET_LOADS_MAX = 100,            /* of one copy */
    REBUCKET_RESTARTS_MAX = 8            /* for one partition */
};
_Static_assert(REBUCKET_LOADS_MAX *BUCKETS_MAX <= TXN_ROWSETS_MAX, "a copy must fit");

/* The table's only rebucketing, or NULL. */
struct table_action *rebucket_action(const struct table *table);
/* The partition that a load's plan omits until the load asks for it, or 0. */
partition_id rebucket_hidden(const struct table *table);
bool rebucket_owns(const struct txn *txn);
/* Describes the source for a copy that starts now. */
struct rebucket rebucket_describe(const struct state *state, const struct table *table,
                                  const struct partition *source);

/* Returns TG_CONFLICT if the copy cannot catch up with its source partition. */
int rebucket_check_source(const struct state *state, const struct table *table,
                          struct tg_errmsg *msg);
/* The oldest transaction that the swap could fail, or NULL. The source must exist. */
const struct txn *rebucket_awaited(const struct state *state, const struct table *table);
/* The partition to copy next, or NULL if the action is complete. */
const struct partition *rebucket_next_source(const struct table *table,
                                             const struct table_action *action);
/* Whether a copy should wait instead of holding loads back, because an awaited transaction has
 * outlasted a hold, or ends only at a checkpoint. */
bool rebucket_should_wait(const struct state *state, const struct table *table);
/* Whether the precommit of `txn` is the moment at which a waiting copy should hold loads back. */
bool rebucket_should_hold(const struct state *state, const struct table *table,
                          const struct txn *txn);
/* The abandoned precommit for which the copy should be discarded now, or NULL. */
const struct txn *rebucket_gives_way_to(const struct state *state, const struct table *table,
                                        uint64_t elapsed_ms);
/* The transaction for which the table's rebucketing waits without holding loads back, or NULL. */
const struct txn *rebucket_waits_for(const struct state *state, const struct table *table,
                                     uint64_t elapsed_ms);
/* Returns TG_CONFLICT unless the staged partition can replace its source without losing rows or
 * failing a load. */
int rebucket_check_swap(const struct state *state, const struct table *table,
                        struct tg_errmsg *msg);
/* Returns 0 if the action can go on to its next phase or partition, TG_NOT_YET if it must wait, or
 * TG_CONFLICT if the copy has failed. */
int rebucket_status(const struct state *state, const struct table *table,
                    const struct table_action *action, uint64_t elapsed_ms, struct tg_errmsg *msg);
/* Fills in the order if some copy is ready for a load. Tables take turns, so that one whose copy
 * keeps failing to begin delays no other: *previous is the last one offered to the participant, or
 * 0. */
void rebucket_offer(const struct state *state, table_id *previous, struct rebucket_order *order);

#endif
