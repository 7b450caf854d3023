/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a rebucketing. All of its state is in the log, so any leader can continue it. */
#include "coordinator/machine/apply/rebucket.h"

#include <stdio.h>
#include <string.h>

#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/partitions.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/rebucket.h"

int rebucket_check_load(const struct state *state, const struct table *table, partition_id staged,
                        txn_id txn, struct tg_errmsg *msg)
{
    const struct table_action *action = rebucket_action(table);

    if (action == NULL || action->copy.staged != staged || action->copy.txn != txn ||
        partition_by_id(&table->partitions, staged) == NULL)
        return tg_fail(msg, TG_REFUSED,
                       "the rebucketing of table %s has ended or runs on another participant",
                       table->name);
    return rebucket_check_swap(state, table, &action->copy, msg);
}

void rebucket_swap(struct state *state, struct table *table, struct txn *txn)
{
    struct table_action *action = rebucket_action(table);
    struct partition *source = partition_by_id(&table->partitions, action->copy.source);
    struct partition *staged = partition_by_id(&table->partitions, action->copy.staged);
    struct instant *instant = timeline_pending(&state->timeline, table->id, action->id);

    txn->tables[0].truncate = true;
    action->version = source->dropped = staged->created = table->committed;
    staged->dropped = 0;
    staged->changed = source->changed; /* its rows are the same */
    staged->undone_drop = source->undone_drop;
    if (!state_replays_level_1(state))
        staged->origin = partition_origin(source);
    action->copy = (struct rebucket){0};
    if (instant == NULL)
        return;
    instant->tables[0].version = table->committed;
    instant->stats.jobs++;
    for (uint32_t i = 0; i < txn->loads[0].tablet_count; i++) {
        const struct txn_load_tablet *part = &txn->loads[0].tablets[i];

        instant->stats.bytes_written += part->bytes * (uint64_t)__builtin_popcount(part->sealed);
    }
}

void rebucket_set_origins(struct state *state)
{
    for (struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        for (uint32_t i = 0; i < table->partitions.count; i++) {
            struct partition *list = table->partitions.list, *copy = &list[i];

            /* The version of a swap drops only its source, which has a lower id. */
            for (uint32_t j = 0; copy->rebucketed && copy->origin == 0 && j < i; j++)
                if (partition_is_dropped_by(&list[j], copy->created))
                    copy->origin = partition_origin(&list[j]);
        }
}

/* One that may store reverted loads is copied even if it has the right buckets, which leaves those out. */
static const struct partition *next_source(const struct table *table,
                                           const struct table_action *action)
{
    const version_t reverted = hidden_loads_last(&table->retention.hidden);

    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (partition->dropped == 0 && table_action_covers(action, partition->id) &&
            (partition->bucket_count != action->buckets || partition->created < reverted))
            return partition;
    }
    return NULL;
}

static int stage(struct state *state, struct table *table, struct table_action *action,
                 const struct partition *source, const struct command_rebucket *command,
                 struct tg_errmsg *msg)
{
    struct rebucket copy = rebucket_describe(state, table, source);
    struct partition like = *source;
    struct placement placement = {0};

    like.bucket_count = action->buckets;
    like.first_tablet = 0;
    placement_add(state, command->candidates, command->candidate_count, &placement);
    int err = placement_check(&placement, table->replication, msg);
    if (err == 0)
        err = partitions_check_limits(state, table,
                                      &(struct partition_map){.count = 1, .list = &like}, msg);
    if (err != 0)
        return err;
    partition_create(state, table, &like, &placement);
    struct partition *staged = &table->partitions.list[table->partitions.count - 1];
    staged->created = staged->dropped = PARTITION_STAGED;
    staged->rebucketed = true;
    copy.staged = staged->id;
    action->copy = copy;
    action->version = table->committed; /* the copy must read this one or a later one */
    return 0;
}

/* Participants then delete the rowsets, like those of any aborted load. */
static void discard_copy(struct state *state, struct table *table, const struct rebucket *copy,
                         struct tg_errmsg *reason)
{
    struct txn *txn = txn_table_find(&state->txns, copy->txn);

    if (txn != NULL && txn->state == TXN_PREPARE)
        txn_set_aborted(state, txn, NULL, reason->text);
    const struct partition *staged = partition_by_id(&table->partitions, copy->staged);
    if (staged == NULL)
        return;
    tg_wrap(reason, TG_CONFLICT, "partition '%s'", staged->name);
    bool removed[PARTITIONS_MAX] = {0};
    removed[staged - table->partitions.list] = true;
    catalog_remove_partitions(&state->catalog, table, removed);
}

int apply_rebucket_step(struct state *state, const struct command_rebucket *command,
                        struct apply_result *result)
{
    struct table *table = catalog_table_by_id(&state->catalog, command->table);
    struct table_action *action = table != NULL ? rebucket_action(table) : NULL;
    struct instant *instant =
        action != NULL ? timeline_pending(&state->timeline, table->id, action->id) : NULL;
    struct tg_errmsg reason = {0};
    int err = instant != NULL ? rebucket_status(state, table, action, state->elapsed_ms, &reason)
                              : TG_NOT_YET;

    if (err == TG_NOT_YET)
        return tg_fail(&result->msg, TG_STALE, "no step of a rebucketing is due");
    const struct command_action step = {
        .table = table->id, .id = action->id, .stats = instant->stats};
    const struct partition *source = next_source(table, action);
    if (err == 0 && source != NULL &&
        (err = stage(state, table, action, source, command, &reason)) == 0)
        return apply_action_start(state, &step, result);
    if (err != 0) {
        discard_copy(state, table, &action->copy, &reason);
        tg_wrap(&reason, err, "could not rebucket table %s", table->name);
        memcpy(instant->reason, reason.text, sizeof instant->reason);
        instant->action = INSTANT_ROLLBACK;
    } else if (action->partition == 0 || table->partitions.kind == PARTITION_NONE) {
        table->default_buckets = action->buckets;
    }
    return apply_action_end(state, &step, result);
}
