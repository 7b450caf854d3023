/* SPDX-License-Identifier: Apache-2.0 */
/* Batch ordering and command dispatch. */
#include "coordinator/apply/apply.h"

#include "common/base/mutant.h"
#include "coordinator/apply/handlers.h"

/* Sanity limits for batch headers. Timestamps must fit the upper 52 bits of a clock reading. */
#define STAMP_MAX            (UINT64_C(1) << 52)
#define ELAPSED_DELTA_MAX_MS (UINT64_C(1) << 40)

int state_begin_batch(struct state *state, const struct batch_header *header)
{
    if ((header->stamp_us <= state->stamp_us && !MUTANT(9)) || header->stamp_us >= STAMP_MAX ||
        header->elapsed_delta_ms > ELAPSED_DELTA_MAX_MS)
        return TG_INVALID;
    state->stamp_us = header->stamp_us;
    state->batch_next_us = header->stamp_us;
    state->elapsed_ms += header->elapsed_delta_ms;
    return 0;
}

/* Returns NULL unless the command is a DDL statement. */
static const struct request_key *statement_key(const struct command *command)
{
    switch (command->type) {
    case COMMAND_CREATE_TABLE:
        return &command->create_table.key;
    case COMMAND_CREATE_DB:
    case COMMAND_DROP_DB:
    case COMMAND_DROP_TABLE:
    case COMMAND_TRUNCATE_TABLE:
        return &command->name.key;
    default:
        return NULL;
    }
}

static bool replay_statement(const struct state *state, const struct request_key *key,
                             struct apply_result *result)
{
    const struct done_statement *done = statements_find(&state->statements, key);
    if (done == NULL)
        return false;
    result->repeated = true;
    result->table = done->table;
    result->txn = done->txn;
    result->time_us = done->time_us;
    return true;
}

static int apply(struct state *state, const struct command *command, struct apply_result *result)
{
    switch (command->type) {
    case COMMAND_CLUSTER_INIT:
        return apply_cluster_init(state, &command->cluster_init, result);
    case COMMAND_MEMBER_REGISTER:
        return apply_member_register(state, &command->member, result);
    case COMMAND_MEMBER_REJOIN:
        return apply_member_rejoin(state, &command->member, result);
    case COMMAND_CREATE_DB:
        return apply_create_db(state, &command->name, result);
    case COMMAND_DROP_DB:
        return apply_drop_db(state, &command->name, result);
    case COMMAND_CREATE_TABLE:
        return apply_create_table(state, &command->create_table, result);
    case COMMAND_DROP_TABLE:
        return apply_drop_table(state, &command->name, result);
    case COMMAND_TRUNCATE_TABLE:
        return apply_truncate_table(state, &command->name, result);
    case COMMAND_TXN_BEGIN:
        return apply_txn_begin(state, &command->begin, result);
    case COMMAND_SET_LIMITS:
        return apply_set_limits(state, &command->limits, result);
    case COMMAND_LOAD_START:
        return apply_load_start(state, &command->load_start, result);
    case COMMAND_LOAD_DONE:
        return apply_load_done(state, &command->load_done, result);
    case COMMAND_LOAD_FAILED:
        return apply_load_failed(state, &command->load_failed, result);
    case COMMAND_TXN_PRECOMMIT:
        return apply_txn_precommit(state, &command->finish, result);
    case COMMAND_TXN_COMMIT:
        return apply_txn_commit(state, &command->finish, result);
    case COMMAND_TXN_ABORT:
        return apply_txn_abort(state, &command->finish, result);
    case COMMAND_TXN_VISIBLE:
        return apply_txn_visible(state, &command->visible, result);
    case COMMAND_TXN_CONFIRM:
        return apply_txn_confirm(state, &command->visible, result);
    case COMMAND_REPLICA_BEHIND:
        return apply_replica_behind(state, &command->behind, result);
    case COMMAND_REPLICA_LACKS:
        return apply_replica_lacks(state, &command->replica, result);
    case COMMAND_REPLICA_CATCH:
        return apply_replica_catch(state, &command->replica, result);
    case COMMAND_REPLICA_PROVEN:
        return apply_replica_proven(state, &command->proven, result);
    case COMMAND_DECLARE_LOST:
        return apply_declare_lost(state, &command->lost, result);
    case COMMAND_FORGET:
        return apply_forget(state, &command->forget, result);
    case COMMAND_COORDINATOR_FOUND:
        return apply_coordinator_found(state, &command->coordinator, result);
    case COMMAND_COORDINATOR_ADD:
        return apply_coordinator_add(state, &command->coordinator, result);
    case COMMAND_COORDINATOR_PROMOTE:
        return apply_coordinator_promote(state, &command->coordinator, result);
    case COMMAND_COORDINATOR_DROP:
        return apply_coordinator_drop(state, &command->coordinator, result);
    case COMMAND_COORDINATOR_GONE:
        return apply_coordinator_gone(state, &command->coordinator, result);
    case COMMAND_NODE_DRAIN:
        return apply_node_drain(state, &command->node, result);
    case COMMAND_NODE_DROP:
        return apply_node_drop(state, &command->node, result);
    case COMMAND_REPLICA_ADD:
        return apply_replica_add(state, &command->move, result);
    case COMMAND_REPLICA_REMOVE:
        return apply_replica_remove(state, &command->move, result);
    }
    return tg_fail(&result->msg, TG_UNSUPPORTED, "unknown command %d", (int)command->type);
}

void state_apply(struct state *state, const struct command *command, struct apply_result *result)
{
    *result = (struct apply_result){0};
    state->seq++;
    const struct request_key *key = statement_key(command);
    if (key != NULL && replay_statement(state, key, result))
        return;
    result->err = apply(state, command, result);
    if (key != NULL && !request_key_is_zero(key) && result->err == 0)
        *statements_add(&state->statements) = (struct done_statement){
            .key = *key, .table = result->table, .txn = result->txn, .time_us = result->time_us};
    state_raise_low_water(state);
}
