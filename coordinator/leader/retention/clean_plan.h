/* SPDX-License-Identifier: Apache-2.0 */
/* Decides the next steps of clean and of requested actions. Pure: reads the state and what participants
 * have reported. The protocol is described in docs/internals/maintenance.md. */
#ifndef TG_COORDINATOR_LEADER_RETENTION_CLEAN_PLAN_H
#define TG_COORDINATOR_LEADER_RETENTION_CLEAN_PLAN_H

#include "coordinator/leader/health/health.h"
#include "coordinator/machine/apply/command.h"

/* How long a requested clean waits for replicas to confirm or repair the versions it would expire. */
enum { CLEAN_REPAIR_WAIT_MS = 5000 };

struct clean_view {
    const struct state *state;
    const struct health *health;
    uint64_t elapsed_ms; /* the leader's, which may be ahead of the state's */
    uint64_t now_ms;     /* monotonic */
    uint32_t recycle_s;  /* for the partitions that the leader drops */
};

/* Receives a planned command, which is valid only during the call. Must not change the state. */
typedef void clean_emit(void *data, const struct command *command);

/* Emits the commands that the table needs now; none if there is nothing to do. Without `automatic`,
 * only those that advance requested actions. */
void clean_plan(const struct clean_view *view, const struct table *table, bool automatic,
                clean_emit *emit, void *data);

/* The next retention record, if the table had this horizon: it keeps the savepoints and what readers
 * on live participants have pinned. record->kept points into `kept`. */
void clean_plan_record(const struct clean_view *view, const struct table *table, version_t horizon,
                       struct retention *record, version_t kept[RETENTION_KEPT_MAX]);

/* Iterates over the pins that count for a table. Start with a zeroed iterator; NULL is the end. */
struct pin_iter {
    uint32_t node_index, pin_index;
    node_id node; /* of the pin last returned */
};
const struct read_pin *clean_next_pin(const struct clean_view *view, const struct table *table,
                                      struct pin_iter *iter);

/* True once no live participant can start a read that was resolved before the epoch. */
bool clean_readers_are_known(const struct clean_view *view, uint64_t read_epoch);
/* True once the versions that were visible when the action was requested are published. Replicas carry
 * out an action only on published versions. */
bool clean_action_may_start(const struct table *table, const struct table_action *action);

#endif
