/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that change the list of coordinators. */
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/handlers.h"

static uint32_t voters(const struct coordinators *coordinators)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < coordinators->count; i++)
        count += coordinators->list[i].status == COORDINATOR_VOTING;
    return count;
}

static void copy_addresses(struct coordinator_record *record,
                           const struct command_coordinator *command)
{
    memcpy(record->raft, command->raft, sizeof record->raft);
    memcpy(record->rpc, command->rpc, sizeof record->rpc);
    memcpy(record->http, command->http, sizeof record->http);
}

static void insert(struct coordinators *coordinators, const struct command_coordinator *command,
                   enum coordinator_status status)
{
    TG_CHECK(coordinators->count < COORDINATORS_MAX);
    TG_CHECK(coordinators_find(coordinators, command->id) == NULL);
    uint32_t at = coordinators->count;
    while (at > 0 && coordinators->list[at - 1].id > command->id)
        at--;
    memmove(&coordinators->list[at + 1], &coordinators->list[at],
            (coordinators->count - at) * sizeof coordinators->list[0]);
    struct coordinator_record *record = &coordinators->list[at];
    *record =
        (struct coordinator_record){.id = command->id, .status = status, .nonce = command->nonce};
    copy_addresses(record, command);
    coordinators->count++;
    coordinators->changes++;
    if (coordinators->next_id <= command->id)
        coordinators->next_id = command->id + 1;
}

static int check_capacity(const struct coordinators *coordinators, struct tg_errmsg *msg)
{
    if (coordinators->count < COORDINATORS_MAX)
        return 0;
    return tg_fail(msg, TG_LIMIT, "too many coordinators (limit %d)", COORDINATORS_MAX);
}

/* Allows one membership change at a time: two concurrent ones could produce disjoint majorities. */
static int check_no_other_change(const struct coordinators *coordinators, uint64_t except,
                                 struct tg_errmsg *msg)
{
    const struct coordinator_record *busy = coordinators_changing(coordinators);
    if (busy == NULL || busy->id == except)
        return 0;
    return tg_fail(
        msg, TG_REFUSED, "coordinator %lu is still %s; only one change at a time is allowed",
        (unsigned long)busy->id, busy->status == COORDINATOR_JOINING ? "joining" : "leaving");
}

static int check_addresses(const struct coordinators *coordinators,
                           const struct command_coordinator *command, struct tg_errmsg *msg)
{
    if (command->raft[0] == '\0' || command->rpc[0] == '\0' || command->http[0] == '\0')
        return tg_fail(msg, TG_INVALID, "a coordinator needs a raft, an RPC and an HTTP address");
    for (uint32_t i = 0; i < coordinators->count; i++) {
        const struct coordinator_record *other = &coordinators->list[i];
        if (strcmp(other->raft, command->raft) == 0 || strcmp(other->rpc, command->rpc) == 0 ||
            strcmp(other->http, command->http) == 0)
            return tg_fail(msg, TG_EXISTS,
                           "coordinator %lu already uses one of these addresses; drop it first",
                           (unsigned long)other->id);
    }
    return 0;
}

int apply_coordinator_bootstrap(struct state *state, const struct command_coordinator *command,
                                struct apply_result *result)
{
    if (command->id == 0 || command->id >= UINT32_MAX)
        return tg_fail(&result->msg, TG_INVALID, "coordinator id must be between 1 and %u",
                       UINT32_MAX - 1);
    if (coordinators_find(&state->coordinators, command->id) != NULL) {
        result->repeated = true;
        return 0;
    }
    int err = check_capacity(&state->coordinators, &result->msg);
    if (err == 0)
        insert(&state->coordinators, command, COORDINATOR_VOTING);
    return err;
}

int apply_coordinator_add(struct state *state, const struct command_coordinator *command,
                          struct apply_result *result)
{
    struct coordinators *coordinators = &state->coordinators;
    const struct coordinator_record *existing = coordinators_find(coordinators, command->id);
    if (existing != NULL && existing->nonce == command->nonce && command->nonce != 0 &&
        existing->status != COORDINATOR_LEAVING) {
        result->repeated = true;
        return 0;
    }
    if (command->id >= UINT32_MAX || command->nonce == 0)
        return tg_fail(&result->msg, TG_INVALID,
                       "a joining coordinator needs a valid id and a nonce");
    if (command->id < coordinators->next_id || command->id == 0)
        return tg_fail(
            &result->msg, TG_EXISTS,
            "coordinator id %lu has been used before and cannot be reused; the next free id is %lu",
            (unsigned long)command->id, (unsigned long)coordinators->next_id);
    if (state_check_node_level(state, command->feature_level, &result->msg) != 0)
        return TG_REFUSED;
    int err = check_no_other_change(coordinators, 0, &result->msg);
    if (err == 0)
        err = check_addresses(coordinators, command, &result->msg);
    if (err == 0)
        err = check_capacity(coordinators, &result->msg);
    if (err == 0)
        insert(coordinators, command, COORDINATOR_JOINING);
    return err;
}

static int find(struct state *state, uint64_t id, struct coordinator_record **record,
                struct tg_errmsg *msg)
{
    *record = (struct coordinator_record *)coordinators_find(&state->coordinators, id);
    return *record != NULL ? 0
                           : tg_fail(msg, TG_NOT_FOUND, "the cluster has no coordinator %lu",
                                     (unsigned long)id);
}

int apply_coordinator_promote(struct state *state, const struct command_coordinator *command,
                              struct apply_result *result)
{
    struct coordinator_record *record;
    int err = find(state, command->id, &record, &result->msg);
    if (err != 0)
        return err;
    if (record->status == COORDINATOR_LEAVING)
        return tg_fail(&result->msg, TG_STALE, "coordinator %lu is leaving",
                       (unsigned long)command->id);
    result->repeated = record->status == COORDINATOR_VOTING;
    if (!result->repeated)
        state->coordinators.changes++;
    record->status = COORDINATOR_VOTING;
    return 0;
}

int apply_coordinator_drop(struct state *state, const struct command_coordinator *command,
                           struct apply_result *result)
{
    struct coordinator_record *record;
    if (coordinators_was_removed(&state->coordinators, command->id)) {
        result->repeated = true;
        return 0;
    }
    int err = find(state, command->id, &record, &result->msg);
    if (err == 0)
        err = check_no_other_change(&state->coordinators, command->id, &result->msg);
    if (err != 0)
        return err;
    if (record->status == COORDINATOR_VOTING && voters(&state->coordinators) == 1)
        return tg_fail(&result->msg, TG_REFUSED,
                       "cannot drop coordinator %lu: it is the only voter",
                       (unsigned long)command->id);
    result->repeated = record->status == COORDINATOR_LEAVING;
    if (!result->repeated)
        state->coordinators.changes++;
    record->status = COORDINATOR_LEAVING;
    return 0;
}

int apply_coordinator_gone(struct state *state, const struct command_coordinator *command,
                           struct apply_result *result)
{
    struct coordinators *coordinators = &state->coordinators;
    struct coordinator_record *record;
    if (coordinators_was_removed(coordinators, command->id)) {
        result->repeated = true;
        return 0;
    }
    int err = find(state, command->id, &record, &result->msg);
    if (err != 0)
        return err;
    size_t following = (size_t)(coordinators->list + coordinators->count - (record + 1));
    memmove(record, record + 1, following * sizeof *record);
    coordinators->count--;
    coordinators->changes++;
    memset(&coordinators->list[coordinators->count], 0, sizeof *record);
    return 0;
}

/* Another coordinator may be listed at the same address, so that two can swap addresses. */
int apply_coordinator_set_address(struct state *state, const struct command_coordinator *command,
                                  struct apply_result *result)
{
    struct coordinator_record *record;
    int err = find(state, command->id, &record, &result->msg);
    if (err != 0)
        return err;
    result->repeated = coordinator_is_at(record, command->raft, command->rpc, command->http);
    if (result->repeated)
        return 0;
    copy_addresses(record, command);
    state->coordinators.changes++;
    return 0;
}
