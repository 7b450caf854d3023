/* SPDX-License-Identifier: Apache-2.0 */
/* Plans dynamic partitions. */
#include "coordinator/leader/retention/partition_plan.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/leader/health/bucket_plan.h"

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
    emit_partitions(&command, &expired, emit, data);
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
