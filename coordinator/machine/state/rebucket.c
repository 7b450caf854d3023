/* SPDX-License-Identifier: Apache-2.0 */
/* When a rebucketing may begin, may commit, and has lost. */
#include "coordinator/machine/state/rebucket.h"

#include <inttypes.h>
#include <string.h>

#include "coordinator/machine/state/partitions.h"

struct table_action *rebucket_action(const struct table *table)
{
    for (uint32_t i = 0; i < table->retention.action_count && table_is_live(table); i++)
        if (table->retention.actions[i].kind == ACTION_REBUCKET)
            return &table->retention.actions[i];
    return NULL;
}

partition_id rebucket_source(const struct table *table)
{
    const struct table_action *action = rebucket_action(table);

    return action != NULL ? action->copy.source : 0;
}

struct rebucket rebucket_describe(const struct state *state, const struct table *table,
                                  const struct partition *source)
{
    struct rebucket copy = {.source = source->id,
                            .changed = source->changed,
                            .schema = table->schema.id,
                            .hidden_from = state->next_rowset,
                            .staged_ms = state->elapsed_ms};

    for (uint32_t i = 0; i < source->bucket_count; i++)
        copy.losses += table->tablets[source->first_tablet + i]->loss_generation;
    return copy;
}

static int check_source(const struct state *state, const struct table *table,
                        const struct rebucket *copy, struct tg_errmsg *msg)
{
    const struct partition *source = partition_by_id(&table->partitions, copy->source);

    if (source == NULL || source->dropped != 0)
        return tg_fail(msg, TG_CONFLICT, "the partition was dropped");
    struct rebucket now = rebucket_describe(state, table, source);
    if (now.changed != copy->changed)
        return tg_fail(msg, TG_CONFLICT,
                       "version %" PRIu64 " changed the partition; retry while nothing writes it",
                       now.changed);
    if (now.schema != copy->schema)
        return tg_fail(msg, TG_CONFLICT, "the table's columns have changed; retry");
    if (now.losses != copy->losses)
        return tg_fail(msg, TG_CONFLICT, "data of the partition was declared lost; retry");
    const struct txn *txn = partition_open_txn(state, table, source);
    if (txn != NULL)
        return tg_fail(msg, TG_CONFLICT,
                       "transaction [%" PRIu64
                       "] has uncommitted rows in the partition; retry when it has ended",
                       txn->id);
    return 0;
}

/* A load names its tablets only when it is done, so a running one counts if its plan may list them. */
static bool swap_could_fail(const struct table *table, const struct rebucket *copy,
                            const struct txn_load *load)
{
    if (load->table != table->id || load->commit_options.staged != 0)
        return false;
    bool planned = table->partitions.kind == PARTITION_NONE || load->commit_options.full_plan ||
                   load->rowset < copy->hidden_from;

    return (load->state == LOAD_RUNNING && planned) || load->commit_options.condition.has_version;
}

int rebucket_check_swap(const struct state *state, const struct table *table,
                        const struct rebucket *copy, struct tg_errmsg *msg)
{
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (swap_could_fail(table, copy, &txn->loads[i]))
                return tg_fail(msg, TG_CONFLICT,
                               "a load of transaction [%" PRIu64
                               "] may depend on the partition; retry when it has ended",
                               txn->id);
    return check_source(state, table, copy, msg);
}

int rebucket_status(const struct state *state, const struct table *table,
                    const struct table_action *action, uint64_t elapsed_ms, struct tg_errmsg *msg)
{
    const struct rebucket *copy = &action->copy;

    if (copy->staged == 0)
        return table->visible >= action->version ? 0 : TG_NOT_YET;
    if (check_source(state, table, copy, msg) != 0)
        return TG_CONFLICT;
    if (copy->txn != 0) {
        const struct txn *txn = txn_table_find(&state->txns, copy->txn);

        if (txn != NULL && txn->state == TXN_PREPARE)
            return TG_NOT_YET;
        return tg_fail(msg, TG_CONFLICT, "the copy was aborted: %s",
                       txn != NULL && txn->reason != NULL ? txn->reason : "see its rollback");
    }
    if (elapsed_ms < copy->staged_ms + REBUCKET_BEGIN_MS)
        return TG_NOT_YET;
    if (rebucket_check_swap(state, table, copy, msg) != 0)
        return TG_CONFLICT;
    return tg_fail(msg, TG_CONFLICT,
                   "no participant could begin the copy; check their logs and retry");
}

static bool is_ready(const struct state *state, const struct table *table)
{
    const struct table_action *action = rebucket_action(table);

    return action != NULL && action->copy.staged != 0 && action->copy.txn == 0 &&
           table->visible >= action->version &&
           rebucket_check_swap(state, table, &action->copy, NULL) == 0;
}

void rebucket_offer(const struct state *state, table_id *previous, struct rebucket_order *order)
{
    const struct table *next = NULL;
    table_id from = *previous + 1; /* the distance to a lower id wraps around */

    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        if ((next == NULL || table->id - from < next->id - from) && is_ready(state, table))
            next = table;
    if (next == NULL)
        return;
    const struct rebucket *copy = &rebucket_action(next)->copy;
    *previous = next->id;
    *order = (struct rebucket_order){.source = copy->source, .staged = copy->staged};
    memcpy(order->db, catalog_database_by_id(&state->catalog, next->db)->name, NAME_BYTES);
    memcpy(order->table, next->name, NAME_BYTES);
}
