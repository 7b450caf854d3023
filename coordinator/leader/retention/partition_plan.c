/* SPDX-License-Identifier: Apache-2.0 */
/* Plans dynamic partitions. */
#include "coordinator/leader/retention/partition_plan.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/leader/health/bucket_plan.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/apply/kept_partitions.h"
#include "coordinator/machine/state/dependents.h"
#include "coordinator/machine/state/partitions.h"

enum { COMMAND_PARTITIONS = 1000 /* fit in a log entry; the rest wait for the next round */ };

/* Without this delay, each late row could leave a dropped partition, which counts toward
 * PARTITIONS_MAX until it expires. */
#define LATE_ROWS_WAIT_US UINT64_C(3600000000)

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

/* Sets is_loading[i] for each partition i that an open load has written, or may be writing: the load
 * began before the partition was created or last written. A recent write counts too. */
static void mark_loading(const struct state *state, const struct table *table, uint64_t now_us,
                         bool *is_loading)
{
    const struct txn *written[PARTITIONS_MAX] = {0};
    version_t oldest = UINT64_MAX;
    const version_t settled = table_version_at(table, now_us - MIN(now_us, LATE_ROWS_WAIT_US));

    partitions_open_txns(state, table, false, written);
    for (struct dependent d = {0}; dependents_next(state, table, &d);)
        if (d.kind == DEPENDENT_OPEN)
            oldest = MIN(oldest, d.load->seen_version);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *p = &table->partitions.list[i];

        is_loading[i] =
            written[i] != NULL || MIN(oldest, settled) < p->changed || oldest <= p->created;
    }
}

/* Removes the partitions that the state machine would not add because an export keeps their range. */
static void omit_kept(const struct state *state, const struct table *table,
                      struct partition_map *missing)
{
    struct partition_ranges kept = kept_ranges(state, table);
    uint32_t count = 0;

    for (uint32_t i = 0; i < missing->count; i++)
        if (kept_check_partition(state, table, &kept, &missing->list[i], NULL) != 0)
            record_close(partition_record, &missing->list[i]);
        else
            missing->list[count++] = missing->list[i];
    missing->count = count;
    record_close(partition_ranges_record, &kept);
}

/* Emits the drops of the expired partitions, and takes ownership of those. A partition with acknowledged
 * rows fails its whole command, so all such partitions get a separate one, whose refusal is logged. */
static void emit_drops(const struct state *state, const struct table *table, uint64_t now_us,
                       struct command *command, struct partition_map *expired, clean_emit *emit,
                       void *data)
{
    const struct txn *acknowledged[PARTITIONS_MAX] = {0};
    bool is_loading[PARTITIONS_MAX] = {0};
    struct partition_map droppable = partition_map_like(expired),
                         kept = partition_map_like(expired);

    if (expired->count > 0)
        partitions_open_txns(state, table, true, acknowledged);
    /* Late rows are expected in such a table, and their partition has expired from the start. */
    if (expired->count > 0 && export_keeper(state, table, NULL) != NULL)
        mark_loading(state, table, now_us, is_loading);
    for (uint32_t i = 0; i < expired->count; i++) {
        const struct partition *partition =
            partition_by_id(&table->partitions, expired->list[i].id);
        const bool is_kept = acknowledged[partition - table->partitions.list] != NULL;

        if (!is_kept && is_loading[partition - table->partitions.list])
            continue;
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
    emit_drops(view->state, table, wall_us, &command, &expired, emit, data);
    if (missing.count > 0)
        omit_kept(view->state, table, &missing);
    command.type = COMMAND_PARTITION_ADD;
    command.partitions.recycle_s = 0;
    if (missing.count > 0) {
        command.partitions.candidate_count =
            health_placement(view->health, &view->state->participants, view->now_ms,
                             table->replication, table->write_all, command.partitions.candidates);
        command.partitions.auto_buckets =
            bucket_plan_new(view->state, &view->health->reports, table, missing.count);
    }
    emit_partitions(&command, &missing, emit, data);
}
