/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks how far the replicas of a table are erased. */
#include "coordinator/machine/state/erasure.h"

#include <sys/param.h>

#include "coordinator/machine/state/horizon.h"

void erasure_set_deadline(struct table *table, uint32_t seconds)
{
    struct erasure *erasure = &table->retention.erasure;

    if (seconds == 0)
        *erasure = (struct erasure){0};
    else if (erasure->seconds == 0 && table->retention.issued.expired_columns.len > 0)
        erasure->column_expired = table->committed;
    erasure->seconds = seconds;
}

version_t erasure_due(const struct state *state, const struct table *table, uint64_t elapsed_ms)
{
    const uint64_t ms = table->retention.erasure.seconds * UINT64_C(1000);

    /* An age can be underestimated by 1/32 (age_map.h), which must not extend the deadline. */
    return ms > 0 ? horizon_at_age(state, table, ms - ms / 32, elapsed_ms) : 0;
}

version_t erasure_half_due(const struct state *state, const struct table *table,
                           uint64_t elapsed_ms)
{
    const uint64_t ms = table->retention.erasure.seconds * UINT64_C(1000);

    return ms > 0 ? horizon_at_age(state, table, ms / 2, elapsed_ms) : 0;
}

bool erasure_needs_clustering(const struct table *table, const struct partition *partition)
{
    const version_t expired = table->retention.erasure.column_expired;

    return table->schema.key_model == KEY_DUPLICATE && partition->created < expired &&
           partition->clustering.issued < MIN(expired, partition->written);
}

struct clean_scope erasure_scope(const struct table *table)
{
    const struct retention *issued = &table->retention.issued;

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
