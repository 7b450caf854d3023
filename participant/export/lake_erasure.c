/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks how far the files of an export are erased. */
#include "participant/export/lake_erasure.h"

#include <sys/param.h>

#include "common/base/check.h"

static bool has_field(const struct iceberg_contents *contents, uint32_t id)
{
    for (uint32_t i = 0; i < contents->field_count; i++)
        if (contents->fields[i].id == id)
            return true;
    return false;
}

bool lake_erasure_needs_rewrite(const struct iceberg_state *state)
{
    const struct iceberg_contents *current = &state->current;
    /* Release 0.3.0, whose states have no zone, left the values of removed rows in bounds. It
     * removed rows only from files that have key files. */
    const bool may_have_old_bounds = state->timestamp_zone[0] == '\0' && current->erased == 0;

    for (uint32_t i = 0; may_have_old_bounds && i < current->partition_count; i++)
        if (current->partitions[i].file_count > 0 &&
            current->partitions[i].files[0].keys.object.number != 0)
            return true;
    for (uint32_t i = 0; i < current->former_count; i++)
        if (!has_field(current, current->former[i].id))
            return true;
    return false;
}

static bool keeps_partitions(const struct iceberg_state *state)
{
    for (uint32_t i = 0; i < state->current.partition_count; i++)
        if (state->current.partitions[i].kept)
            return true;
    return state->saved_count > 0;
}

bool lake_erasure_record(struct iceberg_state *state)
{
    struct iceberg_contents *current = &state->current;
    uint32_t count = state->snapshot_count;

    while (count > 0 && state->snapshots[count - 1].detached)
        count--;
    if (count == 0)
        return false;
    struct iceberg_snapshot *newest = &state->snapshots[count - 1];
    const version_t erased = newest->erased, before_kept = state->before_kept;

    if (newest->total_deletes.files == 0 && !lake_erasure_needs_rewrite(state))
        current->erased = current->version;
    newest->erased = current->erased;
    if (!keeps_partitions(state))
        state->before_kept = current->version;
    return newest->erased != erased || state->before_kept != before_kept;
}

bool lake_erasure_is_due(const struct iceberg_state *state, version_t until)
{
    const struct iceberg_snapshot *snapshot = iceberg_find_snapshot(state, state->current.version);

    return snapshot != NULL && snapshot->erased < MIN(until, state->current.version);
}

void lake_erasure_replace(struct iceberg_state *state, uint64_t now_us)
{
    const struct iceberg_snapshot newest = state->snapshots[state->snapshot_count - 1];
    struct iceberg_replaced *replaced = &state->replaced;
    uint32_t count = 0;

    TG_CHECK(replaced->until == 0 && newest.id == state->current.version);
    *replaced = (struct iceberg_replaced){.first = newest.list.number,
                                          .until = newest.list.number,
                                          .superseded_us = now_us,
                                          .erased = newest.id};
    for (uint32_t i = 0; i + 1 < state->snapshot_count; i++) {
        const struct iceberg_snapshot old = state->snapshots[i];

        if (iceberg_snapshot_version(&old) != newest.id) {
            state->snapshots[count++] = old;
            continue;
        }
        replaced->first = MIN(replaced->first, old.list.number);
        replaced->erased = MIN(replaced->erased, old.erased);
        iceberg_retire(state, old.list, old.list.number + 1);
    }
    state->snapshots[count++] = newest;
    state->snapshot_count = count;
}

version_t lake_erasure_progress(const struct iceberg_state *state)
{
    version_t erased = state->before_kept;

    for (uint32_t i = 0; i < state->snapshot_count; i++) {
        const struct iceberg_snapshot *snapshot = &state->snapshots[i];

        erased = MIN(erased, snapshot->detached ? snapshot->id : snapshot->erased);
    }
    return state->replaced.until != 0 ? MIN(erased, state->replaced.erased) : erased;
}
