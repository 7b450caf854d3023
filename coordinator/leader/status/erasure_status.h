/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables that have missed their erasure deadline, and the cause. Pure. */
#ifndef TG_COORDINATOR_LEADER_STATUS_ERASURE_STATUS_H
#define TG_COORDINATOR_LEADER_STATUS_ERASURE_STATUS_H

#include "coordinator/leader/health/health.h"

/* Whether replicas or exports of the table may still have data that is past its deadline. The table
 * may be dropped. elapsed_ms is the leader's. */
bool erasure_is_overdue(const struct state *state, const struct table *table, uint64_t elapsed_ms);
/* Says in a few words what keeps the data of an overdue table. Of several causes, it names one.
 * now_ms is monotonic. */
void erasure_explain(const struct state *state, const struct health *health,
                     const struct table *table, uint64_t elapsed_ms, uint64_t now_ms,
                     struct tg_errmsg *why);

#endif
