/* SPDX-License-Identifier: Apache-2.0 */
/* Batch ordering and command dispatch. */
#include "coordinator/machine/apply/apply.h"

#include "common/base/check.h"
#include "coordinator/machine/apply/audit_events.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/load_lease.h"
#include "coordinator/machine/apply/new_names.h"
#include "coordinator/machine/apply/users.h"
#include "coordinator/machine/state/partitions.h"
#include <string.h>

/* Sanity limits for batch headers. Timestamps must fit the upper 52 bits of a clock reading. */
#define TIMESTAMP_MAX        (UINT64_C(1) << 52)
#define ELAPSED_DELTA_MAX_MS (UINT64_C(1) << 40)

int state_begin_batch(struct state *state, const struct batch_header *header)
{
    if (header->timestamp_us <= state->timestamp_us || header->timestamp_us >= TIMESTAMP_MAX ||
        header->elapsed_delta_ms > ELAPSED_DELTA_MAX_MS)
        return TG_INVALID;
    age_map_advance(&state->ages, (struct age_sample){state->elapsed_ms, state->timestamp_us},
                    state->elapsed_ms + header->elapsed_delta_ms);
    if (state_is_formed(state)) {
        age_map_advance(&state->txn_ages,
                        (struct age_sample){state->elapsed_ms, state->next_txn - 1},
                        state->elapsed_ms + header->elapsed_delta_ms);
        log_gaps_note(&state->gaps, (struct log_gap){state->timestamp_us, header->timestamp_us},
                      header->elapsed_delta_ms);
    }
    clock_spans_advance(&state->clock_spans, &state->gaps,
                        (struct clock_entry){.previous_us = state->timestamp_us,
                                             .timestamp_us = header->timestamp_us,
                                             .elapsed_delta_ms = header->elapsed_delta_ms,
                                             .wall_us = header->wall_us});
    state->timestamp_us = header->timestamp_us;
    state->batch_next_us = header->timestamp_us;
    state->elapsed_ms += header->elapsed_delta_ms;
    load_leases_expire(&state->load_leases, state->elapsed_ms);
    state_raise_low_water(state);
    return 0;
}

static bool replay_statement(const struct state *state, const struct request_key *key,
                             struct apply_result *result)
{
    const struct applied_statement *done = statements_find(&state->statements, key);
    if (done == NULL)
        return false;
    result->repeated = true;
    result->table = done->table;
    result->txn = done->txn;
    result->time_us = done->time_us;
    return true;
}

#define DISPATCH(NAME, id, body, apply, ...) \
    case COMMAND_##NAME:                     \
        return apply(state, &command->body, result);

static int dispatch(struct state *state, const struct command *command, struct apply_result *result)
{
    switch (command->type) {
        COMMANDS(COMMAND_IGNORE, DISPATCH)
    }
    TG_NOT_REACHED();
}

int apply_replica_steps(struct state *state, const struct command_steps *command,
                        struct apply_result *result)
{
    for (uint32_t i = 0; i < command->count; i++) {
        const struct command step = replica_step_command(&command->list[i]);
        struct apply_result outcome = {0};
        int err = step.type != 0 ? dispatch(state, &step, &outcome) : TG_INVALID;

        if (err == 0) {
            load_leases_end_after(state, &step, false);
            continue;
        }
        result->refused[i / 8] |= (uint8_t)(1u << i % 8);
        if (!result->has_mismatch)
            result->msg = outcome.msg;
        result->has_mismatch |= err == TG_DIGEST;
    }
    return 0;
}

void state_apply(struct state *state, const struct command *command, struct apply_result *result)
{
    *result = (struct apply_result){0};
    state->seq++;
    const struct request_key *key = command_statement_key(command);
    if (key != NULL && replay_statement(state, key, result))
        return;
    uint64_t next_us = state->batch_next_us;
    rowset_id next_rowset = state->next_rowset;
    uint32_t lagging = state->catalog.lagging_count;
    txn_id txn = command_client_txn(command);
    memcpy(state->acting_user, command->user, sizeof state->acting_user);
    struct buf objects = BUF_INIT;
    if (audit_note_is_set(&command->note))
        audit_events_find_objects(state, command, &objects);
    if (txn != 0)
        result->err =
            command_authorize(state, command, txn_table_find(&state->txns, txn), &result->msg);
    if (result->err == 0)
        result->err = new_names_check(state, command, &result->msg);
    if (result->err == 0)
        result->err = dispatch(state, command, result);
    if (result->err != 0 && txn != 0)
        command_redact_error(state, command, txn_table_find(&state->txns, txn), &result->msg);
    if (result->err == 0 && !result->repeated && audit_note_is_set(&command->note))
        audit_events_add(state, command, &objects);
    buf_close(&objects);
    /* A refused command has no effect. Most effects consume a timestamp or a rowset id. */
    TG_CHECK(result->err == 0 ||
             (state->batch_next_us == next_us && state->next_rowset == next_rowset));
    /* Otherwise the next batch could start at a time already used, and be skipped. */
    TG_CHECK(state->batch_next_us - next_us <= command_timestamps(command));
    if (key != NULL && result->err == 0)
        *statements_add(&state->statements) = (struct applied_statement){
            .key = *key, .table = result->table, .txn = result->txn, .time_us = result->time_us};
    /* Loads add partitions without a key. */
    if (result->err == 0 && !result->repeated &&
        (key != NULL || command->type == COMMAND_PARTITION_ADD ||
         command->type == COMMAND_BACKUP_HOLD))
        state->growth_steps++;
    if (result->err == 0)
        load_leases_end_after(state, command, state->catalog.lagging_count > lagging);
    partitions_remove_provisional(state);
    state_raise_low_water(state);
}

static uint64_t txn_work(const struct state *state, txn_id id)
{
    const struct txn *txn = txn_table_find(&state->txns, id);
    uint64_t work = 0;

    for (uint32_t i = 0; txn != NULL && i < txn->load_count; i++) {
        const struct txn_load *load = &txn->loads[i];
        const struct table *replaced = load->commit_options.overwrite
                                           ? catalog_table_by_id(&state->catalog, load->table)
                                           : NULL;

        work += load->tablet_count + (replaced != NULL ? replaced->tablet_count : 0);
    }
    return work;
}

static uint64_t reads_work(const struct state *state, const struct read_set *reads)
{
    uint64_t work = 0;

    for (uint32_t i = 0; i < reads->count; i++) {
        const struct table *table = catalog_table_by_id(&state->catalog, reads->tables[i].table);

        work += table != NULL ? table->partitions.count : 0;
    }
    return work;
}

uint64_t state_estimate_work(const struct state *state, const struct command *command)
{
    uint64_t work = 0;

    switch ((int)command->type) {
    case COMMAND_LOAD_DONE:
        if (command->load_done.message.finish != LOAD_FINISH_NONE)
            work = txn_work(state, command->load_done.message.txn);
        return work + command->load_done.message.tablet_count +
               reads_work(state, &command->load_done.reads);
    case COMMAND_LOAD:
        return command->load.done.message.tablet_count;
    case COMMAND_TXN_PRECOMMIT:
    case COMMAND_TXN_COMMIT:
    case COMMAND_TXN_ABORT:
        return txn_work(state, command->finish.txn) + reads_work(state, &command->finish.reads);
    case COMMAND_TXN_VISIBLE:
    case COMMAND_TXN_CONFIRM:
        for (uint32_t i = 0; i < command->visible.count; i++)
            work += command->visible.txns[i].tablet_count;
        return work;
    case COMMAND_REPLICA_STEPS: /* a move visits the unfinished transactions */
        return command->steps.count *
               (UINT64_C(1) + state->txns.open.count + state->txns.publishing.count);
    case COMMAND_PARTITION_ADD:
    case COMMAND_LOAD_JOB_COMMIT:
    case COMMAND_LOAD_JOB_EVOLVE:
    case COMMAND_EXPORT_ROUND:
    case COMMAND_EXPORT_SET:
    case COMMAND_RECYCLE_EXPIRE:
    case COMMAND_BACKUP_HOLD:
    case COMMAND_BACKUP_RENEW:
        return BATCH_WORK_MAX;
    default: /* Statements are rare, and many of them visit a whole table. */
        return command_statement_key(command) != NULL ? BATCH_WORK_MAX : 0;
    }
}
