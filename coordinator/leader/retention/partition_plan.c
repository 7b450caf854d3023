/* SPDX-License-Identifier: Apache-2.0 */
/* Plans dynamic partitions. */
#include "coordinator/leader/retention/partition_plan.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/leader/health/bucket_plan.h"
#include "coordinator/machine/state/partitions.h"

enum { COMMAND_PARTITIONS = 1000 /* fit in a log entry; the rest wait for the next round */ };

static uint64_t settled_time(const struct clean_view *view, uint64_t wall_us)
{
    const struct state *state = view->state;
    uint64_t now_ms = MAX(view->elapsed_ms, state->elapsed_ms);
    uint64_t by_last_batch = state->timestamp_us + (now_ms - state->elapsed_ms) * 1000;
    uint64_t by_history = age_map_settled_time(&state->ages, now_ms, PARTITION_CLOCK_SETTLE_MS);

    return MIN(wall_us, MIN(by_last_batch, by_history));
}

/* Takes ownership of the partitions. */
static void emit_partitions(struct command *command, struct partition_map *partitions,
                            clean_emit *emit, void *data)
{
    command->partitions.partitions = (struct partition_map){
        .count = MIN(partitions->count, COMMAND_PARTITIONS), .list = partitions->list};
    if (partitions->count > 0)
        emit(data, command);
    partition_map_close(partitions);
}

/* Emits the drops of the expired partitions, and takes ownership of those. A partition with precommitted
 * rows fails its whole command, so all such partitions get a separate one, whose refusal is logged. */
static void emit_drops(const struct state *state, const struct table *table,
                       struct command *command, struct partition_map *expired, clean_emit *emit,
                       void *data)
{
    const struct txn *precommitted[PARTITIONS_MAX] = {0};
    struct partition_map droppable = partition_map_like(expired),
                         kept = partition_map_like(expired);

    if (expired->count > 0)
        partitions_open_txns(state, table, true, precommitted);
    for (uint32_t i = 0; i < expired->count; i++) {
        const struct partition *partition =
            partition_by_id(&table->partitions, expired->list[i].id);
        const bool is_kept = precommitted[partition - table->partitions.list] != NULL;

        TG_CHECK_MEMORY(partition_map_append(is_kept ? &kept : &droppable, &expired->list[i]) !=
                        NULL);
    }
    partition_map_close(expired);
    emit_partitions(command, &droppable, emit, data);
    emit_partitions(command, &kept, emit, data);
}

void partition_plan(const struct clean_view *view, const struct table *table,
                    const struct dynamic_policy *policy, const struct time_zone *zone,
                    uint64_t wall_us, clean_emit *emit, void *data)
{
    struct command command = {.type = COMMAND_PARTITION_DROP,
                              .partitions = {.table = table->id,
                                             .if_exists = true,
                                             .automatic = true,
                                             .dynamic_seq = table->dynamic_seq,
                                             .recycle_s = view->recycle_s}};
    struct partition_map expired = {0};
    struct partition_map missing = {0};
    uint64_t expiry_us = settled_time(view, wall_us);

    TG_CHECK_MEMORY(dynamic_policy_expired(policy, &table->partitions, zone, expiry_us, &expired) ==
                    0);
    TG_CHECK_MEMORY(dynamic_policy_missing(policy, &table->partitions, zone, wall_us, &missing) ==
                    0);
    emit_drops(view->state, table, &command, &expired, emit, data);
    command.type = COMMAND_PARTITION_ADD;
    command.partitions.recycle_s = 0;
    command.partitions.candidate_count =
        health_candidates(view->health, &view->state->participants, view->now_ms,
                          table->replication, command.partitions.candidates);
    if (missing.count > 0)
        command.partitions.auto_buckets =
            bucket_plan_new(view->state, &view->health->reports, table, missing.count);
    emit_partitions(&command, &missing, emit, data);
}
