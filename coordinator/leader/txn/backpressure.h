/* SPDX-License-Identifier: Apache-2.0 */
/* Slows down and then refuses new loads into a table whose compaction lags, and all new transactions
 * while archiving lags. A pure function of the replicated state and the reported backlogs.
 *
 * A tablet's backlog is the largest that a majority of its replicas reach, so one slow node does not
 * throttle a table. Lagging replicas and nodes whose lease has expired count as having none. */
#ifndef TG_COORDINATOR_LEADER_TXN_BACKPRESSURE_H
#define TG_COORDINATOR_LEADER_TXN_BACKPRESSURE_H

#include "coordinator/leader/health/health.h"
#include "coordinator/machine/apply/command.h"

enum {
    /* Delays start at the minimums in msg_register.h and reach TXN_BEGIN_DELAY_MS_MAX here. */
    BACKPRESSURE_TAIL_MAX = 2000,
    BACKPRESSURE_RUNS_MAX = 256,
    BACKPRESSURE_MIB_MAX = 128,
    BACKPRESSURE_LAG_MAX = 100
};

struct backpressure {
    uint64_t delay_ms;             /* counted from the load's arrival; 0 admits it at once */
    bool refuse;                   /* only after the delay, so a short stall refuses nothing */
    struct tablet_backlog backlog; /* the cause of a delay; zeroed if that is the archive */
};

/* Whether even a load with BACKLOG_ADMIT is refused, so that the backlog stays bounded. */
static inline bool backpressure_is_at_ceiling(const struct tablet_backlog *backlog)
{
    return backlog->tail >= 2 * BACKPRESSURE_TAIL_MAX ||
           backlog->runs >= 2 * BACKPRESSURE_RUNS_MAX || backlog->mib >= 2 * BACKPRESSURE_MIB_MAX;
}

/* What a new transaction meets in any table. */
struct backpressure backpressure_of_archive(const struct state *state);
/* What a new load meets in the table, which may be NULL. Visits all its tablets. */
struct backpressure backpressure_of_table(const struct health *health, const struct table *table,
                                          uint64_t now_ms);

/* Plans a TXN_BEGIN, LOAD_START or LOAD. A command that would not start a load, such as a
 * retry or one whose label is taken, is admitted so that it gets its usual response. Plan again
 * while a load waits, because backlogs change. */
struct backpressure backpressure_plan(const struct state *state, const struct health *health,
                                      const struct command *command, uint64_t now_ms);
/* Whether the command would begin a load into a table for which health_awaits_repair holds. */
bool backpressure_awaits_repair(const struct state *state, const struct health *health,
                                const struct command *command, uint64_t now_ms);

#endif
