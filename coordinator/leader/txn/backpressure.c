/* SPDX-License-Identifier: Apache-2.0 */
/* Turns compaction and archive backlogs into load delays. */
#include "coordinator/leader/txn/backpressure.h"

#include <sys/param.h>

static const struct command_begin *begin_of(const struct command *command)
{
    return command->type == COMMAND_LOAD ? &command->load.begin : &command->begin;
}

/* The database in which the command would start a load or a transaction, or NULL. */
static const struct database *new_work_in(const struct state *state, const struct command *command)
{
    const struct command_begin *begin = begin_of(command);
    const struct command_load_start *join = &command->load_start;
    bool joins = command->type == COMMAND_LOAD_START;
    const struct database *db = catalog_database(&state->catalog, joins ? join->db : begin->db);

    if (db == NULL || db->id == SYSTEM_DB_ID ||
        txn_table_find_request(&state->txns, joins ? &join->key : &begin->key) != NULL)
        return NULL;
    if (joins) {
        const struct txn *txn = txn_table_find(&state->txns, join->txn);

        return txn != NULL && txn->state == TXN_PREPARE ? db : NULL;
    }
    const struct txn *owner = txn_table_find_label(&state->txns, db->id, begin->label);
    if (owner != NULL && owner->state != TXN_ABORTED)
        return NULL;
    return txn_table_needs_lookup(&state->txns, db->id, begin->label, begin->label_free_until)
               ? NULL
               : db;
}

/* Quadratic: a small load takes milliseconds, so a small excess must add only a few. */
static uint64_t delay_for(uint64_t backlog, uint64_t min, uint64_t max)
{
    if (backlog <= min)
        return 0;
    uint64_t excess = (backlog < max ? backlog : max) - min;
    return TXN_BEGIN_DELAY_MS_MAX * excess * excess / ((max - min) * (max - min));
}

static struct backpressure plan_replica(const struct tablet_backlog *backlog)
{
    uint64_t tail_ms = delay_for(backlog->tail, BACKLOG_TAIL_MIN, BACKPRESSURE_TAIL_MAX);
    uint64_t runs_ms = delay_for(backlog->runs, BACKLOG_RUNS_MIN, BACKPRESSURE_RUNS_MAX);
    uint64_t mib_ms = delay_for(backlog->mib, BACKLOG_MIB_MIN, BACKPRESSURE_MIB_MAX);
    uint64_t lag_ms = delay_for(backlog->lag, BACKLOG_LAG_MIN, BACKPRESSURE_LAG_MAX);
    uint64_t delay_ms = MAX(MAX(tail_ms, runs_ms), MAX(mib_ms, lag_ms));

    return (struct backpressure){
        .delay_ms = delay_ms, .refuse = delay_ms == TXN_BEGIN_DELAY_MS_MAX, .backlog = *backlog};
}

static struct backpressure plan_tablet(const struct health *health, const struct tablet *tablet,
                                       uint64_t now_ms)
{
    struct backpressure plans[REPLICAS_MAX] = {0}; /* longest delay first */
    unsigned count = 0;

    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++) {
        const struct replica *replica = &tablet->replicas[i];
        const struct tablet_backlog *backlog =
            health_backlog(health, replica->node, tablet->id, now_ms);

        if (backlog == NULL || replica->lagging)
            continue;
        struct backpressure plan = plan_replica(backlog);
        unsigned at = count++;
        for (; at > 0 && plans[at - 1].delay_ms < plan.delay_ms; at--)
            plans[at] = plans[at - 1];
        plans[at] = plan;
    }
    return plans[tablet_replication(tablet) / 2];
}

struct backpressure backpressure_of_archive(const struct state *state)
{
    uint64_t max_kib = state->limits.label_memory_max / 1024 + 1;
    uint64_t delay_ms = delay_for(state->txns.finished_bytes / 1024 + 1, max_kib / 2, max_kib);

    return (struct backpressure){.delay_ms = delay_ms,
                                 .refuse = delay_ms == TXN_BEGIN_DELAY_MS_MAX};
}

struct backpressure backpressure_of_table(const struct health *health, const struct table *table,
                                          uint64_t now_ms)
{
    struct backpressure worst = {0};

    for (uint32_t i = 0; table != NULL && i < table->tablet_count; i++) {
        struct backpressure plan = plan_tablet(health, table->tablets[i], now_ms);

        if (plan.delay_ms > worst.delay_ms || backpressure_is_at_ceiling(&plan.backlog))
            worst = plan;
    }
    return worst;
}

struct backpressure backpressure_plan(const struct state *state, const struct health *health,
                                      const struct command *command, uint64_t now_ms)
{
    bool joins = command->type == COMMAND_LOAD_START;
    struct backpressure archive = {0};

    if (!joins)
        archive = backpressure_of_archive(state);
    const struct database *db = archive.delay_ms > 0 || health_has_backlog(health, now_ms)
                                    ? new_work_in(state, command)
                                    : NULL;

    if (db == NULL)
        return (struct backpressure){0};
    struct backpressure table = backpressure_of_table(
        health, catalog_table(db, joins ? command->load_start.table : begin_of(command)->table),
        now_ms);
    return table.delay_ms > archive.delay_ms ? table : archive;
}

bool backpressure_awaits_repair(const struct state *state, const struct health *health,
                                const struct command *command, uint64_t now_ms)
{
    const struct database *db = state->catalog.lagging_count > 0 && command->type != COMMAND_LOAD
                                    ? new_work_in(state, command)
                                    : NULL;
    const char *table =
        command->type == COMMAND_LOAD_START ? command->load_start.table : command->begin.table;

    return db != NULL && health_awaits_repair(health, catalog_table(db, table), now_ms);
}
