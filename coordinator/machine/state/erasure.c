/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks how far the replicas of a table are erased. */
#include "coordinator/machine/state/erasure.h"

#include <sys/param.h>

void erasure_set_deadline(struct table *table, uint32_t seconds)
{
    struct erasure *erasure = &table->retention.erasure;

    if (seconds == 0)
        *erasure = (struct erasure){0};
    else if (erasure->seconds == 0 && table->retention.issued.expired_columns.len > 0)
        erasure_note_expired_columns(table);
    erasure->seconds = seconds;
}

/* The version that was the latest age_ms ago, or a later one if its time has been archived. */
static version_t version_at_age(const struct state *state, const struct table *table,
                                uint64_t age_ms, uint64_t elapsed_ms)
{
    if (age_ms > elapsed_ms)
        return 0;
    if (elapsed_ms - age_ms >= state->elapsed_ms)
        return table->visible;
    const uint64_t then_us = age_map_timestamp(&state->ages, elapsed_ms - age_ms);
    return table->times_dropped + time_index_rank_max(&table->times, then_us);
}

version_t erasure_due(const struct state *state, const struct table *table, uint64_t elapsed_ms)
{
    const uint64_t ms = table->retention.erasure.seconds * UINT64_C(1000);

    /* An age can be underestimated by 1/32 (age_map.h), which must not extend the deadline. */
    return ms > 0 ? version_at_age(state, table, ms - ms / 32, elapsed_ms) : 0;
}

version_t erasure_half_due(const struct state *state, const struct table *table,
                           uint64_t elapsed_ms)
{
    const uint64_t ms = table->retention.erasure.seconds * UINT64_C(1000);

    return ms > 0 ? version_at_age(state, table, ms / 2, elapsed_ms) : 0;
}

void erasure_note_expired_columns(struct table *table)
{
    table->retention.erasure.column_expired = table->committed;
    table->retention.erasure.column_horizon = table->retention.issued.horizon;
}

static bool may_have_expired_column(const struct table *table, const struct txn_load *load)
{
    return load->table == table->id && load->seen_version < table->retention.erasure.column_horizon;
}

void erasure_note_load(struct table *table, const struct txn_load *load)
{
    if (may_have_expired_column(table, load))
        table->retention.erasure.column_expired = table->committed;
}

void erasure_note_repair(struct table *table, const struct replica *replica)
{
    struct table_retention *retention = &table->retention;
    /* Only DUPLICATE tablets trim their changelogs above the horizon. */
    const bool may_have_cloned_runs =
        replica->first_missing <= retention->horizon || table->schema.key_model == KEY_DUPLICATE;

    if (replica->joining || !may_have_cloned_runs)
        return;
    for (uint32_t i = 0; i < retention->action_count; i++)
        retention->actions[i].scope = (struct clean_scope){0};
}

const struct txn *erasure_blocking_txn(const struct state *state, const struct table *table)
{
    if (table->retention.erasure.erased >= table->retention.erasure.column_horizon)
        return NULL;
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (may_have_expired_column(table, &txn->loads[i]))
                return txn;
    return NULL;
}

/* A whole interval without progress would miss the deadline. So the interval is shorter after a clean
 * that did not count, and a little longer while the horizon is too low for a clean to raise `erased`. */
bool erasure_clean_is_due(const struct table *table, uint64_t elapsed_ms)
{
    const struct erasure *erasure = &table->retention.erasure;
    uint64_t interval_ms = erasure->seconds * UINT64_C(1000) / ERASURE_CLEANS_PER_DEADLINE;

    if (erasure->cleaned_seq == 0)
        interval_ms /= 4;
    else if (table->retention.issued.horizon < erasure->pending_until)
        interval_ms += interval_ms / 4;
    return erasure->cleaned_ms == 0 || elapsed_ms >= erasure->cleaned_ms + interval_ms;
}

bool erasure_needs_clustering(const struct table *table, const struct partition *partition)
{
    const version_t expired = table->retention.erasure.column_expired;

    return table->schema.key_model == KEY_DUPLICATE && partition->created < expired &&
           partition->clustering.issued < MIN(expired, partition->written);
}

struct clean_scope erasure_scope(const struct state *state, const struct table *table)
{
    const struct retention *issued = &table->retention.issued;

    if (erasure_blocking_txn(state, table) != NULL)
        return (struct clean_scope){0};
    for (uint32_t i = 0; i < table->partitions.count; i++)
        if (erasure_needs_clustering(table, &table->partitions.list[i]))
            return (struct clean_scope){0};
    return (struct clean_scope){
        .seq = issued->seq, .horizon = issued->horizon, .oldest = retention_next(issued, 0)};
}

/* A clean leaves the packs and bases that reach above its horizon, and they may hold older values
 * too. So a clean takes full effect only when another has passed all versions that existed then. */
void erasure_confirm(struct table *table, const struct clean_scope *scope)
{
    struct erasure *erasure = &table->retention.erasure;

    if (scope->horizon >= table->committed)
        erasure->erased = MAX(erasure->erased, scope->oldest);
    if (scope->horizon >= erasure->pending_until)
        erasure->erased = MAX(erasure->erased, erasure->pending);
    if (erasure->pending <= erasure->erased) {
        erasure->pending = scope->oldest;
        erasure->pending_until = table->committed;
    }
    erasure->cleaned_seq = scope->seq;
}
