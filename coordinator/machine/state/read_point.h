/* SPDX-License-Identifier: Apache-2.0 */
/* A read point: the version that a read sees, and the replicas that can serve it. */
#ifndef TG_COORDINATOR_MACHINE_STATE_READ_POINT_H
#define TG_COORDINATOR_MACHINE_STATE_READ_POINT_H

#include "common/proto/msg_read.h"
#include "coordinator/machine/state/state.h"
#include "coordinator/machine/state/time_lookup.h"

/* Fills an initialized reply, except for its node addresses. The caller closes the reply, also on
 * error; msg_read.h lists the errors. now_us is the later of the wall clock and the last timestamp.
 * A time above the closed timestamp gives TG_NOT_YET: close it through the log and retry.
 * A time at which the clock was wrong gives TG_REFUSED; see clock_spans.h.
 * After a miss of `times`, the result is meaningless unless the miss is optional. */
int catalog_read_point(const struct state *state, struct time_lookup *times,
                       const struct msg_read_point *message, uint64_t now_us,
                       struct msg_read_point_reply *reply, struct tg_errmsg *msg);
/* Like catalog_read_point, for the version under a precommitted transaction. A point omits the tablets
 * of a partition with nothing to read; this one lists them for each partition i with written[i].
 * `written` may be NULL. */
int catalog_read_base(const struct state *state, struct time_lookup *times,
                      const struct msg_read_point *message, uint64_t now_us, const bool *written,
                      struct msg_read_point_reply *reply, struct tg_errmsg *msg);
/* Whether the point lists only the partitions that may hold the message's keys or ranges. */
bool read_point_is_pruned(const struct table *table, const struct msg_read_point *message);
/* Like catalog_read_point for a pruned point of `table`, but lists no partition. If the bound does
 * not resolve, it describes the latest version. */
int catalog_read_outline(const struct state *state, struct time_lookup *times,
                         const struct table *table, const struct msg_read_point *message,
                         struct msg_read_point_reply *reply, struct tg_errmsg *msg);
/* The earliest version whose successors are all in the change feed. */
version_t table_changes_after(const struct table *table);

/* The time since which the names of the table and its database have meant no other object. */
uint64_t table_name_reused_us(const struct state *state, const struct table *table);
/* CAUSE_NAME_REUSED if the name of the table or its database meant another object at time `us`. */
int table_check_name(const struct state *state, const struct table *table, uint64_t us,
                     struct tg_errmsg *msg);

/* For the number in a condition, which is a version or a time. Replaces a
 * time with its version or, if that is archived, possibly an earlier one, which is stricter.
 * TG_CONFLICT if the time selects no version of this table. */
int table_resolve_condition(const struct state *state, const struct table *table, uint64_t *number,
                            struct tg_errmsg *msg);
/* TG_CONFLICT if `number`, from a commit condition, is a version that an earlier table of the same
 * name also had. */
int table_check_unambiguous(const struct state *state, const struct table *table, uint64_t number,
                            struct tg_errmsg *msg);

/* Finds the version that `bound` selects, taking the closed timestamp as the current time. Errors
 * are those of catalog_read_point. */
int table_resolve_bound(const struct state *state, struct time_lookup *times,
                        const struct table *table, struct read_bound bound, version_t *version,
                        struct tg_errmsg *msg);

#endif
