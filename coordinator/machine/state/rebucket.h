/* SPDX-License-Identifier: Apache-2.0 */
/* Rebucketing: clustering into another number of buckets (docs/internals/maintenance.md).
 *
 * An action takes one partition at a time. It stages an empty partition, a participant fills that with a
 * load, and the commit of the load swaps the two. All functions are pure. */
#ifndef TG_COORDINATOR_MACHINE_STATE_REBUCKET_H
#define TG_COORDINATOR_MACHINE_STATE_REBUCKET_H

#include "common/proto/msg_retention.h"
#include "coordinator/machine/state/state.h"

enum { REBUCKET_BEGIN_MS = 10 * 60 * 1000 /* for running loads to end and the copy to begin */ };

/* The table's only rebucketing, or NULL. */
struct table_action *rebucket_action(const struct table *table);
/* The partition that is being copied, or 0. */
partition_id rebucket_source(const struct table *table);
/* Describes the source for a copy that starts now. */
struct rebucket rebucket_describe(const struct state *state, const struct table *table,
                                  const struct partition *source);

/* Returns TG_CONFLICT unless the staged partition can replace its source without losing rows or
 * failing a load. `msg` may be NULL, here and below. */
int rebucket_check_swap(const struct state *state, const struct table *table,
                        const struct rebucket *copy, struct tg_errmsg *msg);
/* Returns 0 if the action can go on to its next partition, TG_NOT_YET if it must wait, or TG_CONFLICT if
 * it has failed. */
int rebucket_status(const struct state *state, const struct table *table,
                    const struct table_action *action, uint64_t elapsed_ms, struct tg_errmsg *msg);
/* Fills in the order if some copy is ready to begin. Tables take turns, so that one whose copy keeps
 * failing to begin delays no other: *previous is the last one offered to the participant, or 0. */
void rebucket_offer(const struct state *state, table_id *previous, struct rebucket_order *order);

#endif
