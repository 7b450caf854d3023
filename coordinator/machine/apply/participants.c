/* SPDX-License-Identifier: Apache-2.0 */
/* Participant registration. A participant's identity is its data directory, which it proves with
 * the nonce of its previous start (rule 13: stale participants are fenced). */
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/replica.h"
#include "coordinator/machine/state/replication.h"

/* Returns the smallest id that was never used. */
static node_id next_free_id(const struct participants *participants)
{
    node_id node = participants->dropped_high + 1;
    for (uint32_t i = 0; i < participants->count; i++)
        node += participants->list[i].node == node;
    return node;
}

static struct participant_info *insert(struct participants *participants, node_id node)
{
    TG_CHECK(participants->count < NODES_MAX && participants_find(participants, node) == NULL);
    uint32_t at = participants->count;
    while (at > 0 && participants->list[at - 1].node > node)
        at--;
    memmove(&participants->list[at + 1], &participants->list[at],
            (participants->count - at) * sizeof participants->list[0]);
    participants->count++;
    participants->list[at] = (struct participant_info){.node = node};
    return &participants->list[at];
}

static int check_new(const struct state *state, const struct msg_register *message,
                     struct tg_errmsg *msg)
{
    if (participants_was_dropped(&state->participants, message->node_uuid))
        return tg_fail(msg, TG_REFUSED,
                       "node %s was dropped from this cluster; to add it as a new participant, "
                       "move its data directory aside and create a new one",
                       message->node_uuid);
    if (message->cluster_uuid[0] != '\0')
        return tg_fail(msg, TG_REFUSED,
                       "node %s is not registered, although its data directory belongs to this "
                       "cluster; keep the directory, which may have rows that no other has, and "
                       "see docs/operate/runbook.md#a-replaced-directory-returns",
                       message->node_uuid);
    if (message->requested_id != 0 &&
        participants_find(&state->participants, message->requested_id) != NULL)
        return tg_fail(msg, TG_REFUSED,
                       "participant id %u belongs to another data directory; if that directory is "
                       "lost, start with --rejoin to fetch its data from the other participants",
                       message->requested_id);
    if (message->requested_id > NODE_ID_MAX)
        return tg_fail(msg, TG_REFUSED, "participant id %u is larger than %d",
                       message->requested_id, NODE_ID_MAX);
    if (state->participants.count >= NODES_MAX)
        return tg_fail(msg, TG_LIMIT, "too many participants (limit %d)", NODES_MAX);
    return 0;
}

/* Only the latest copy of a data directory holds the registered nonce. A second process on the same
 * directory, or a restored backup, presents an older one. */
static int check_known(const struct participant_info *participant,
                       const struct msg_register *message, struct tg_errmsg *msg)
{
    if (message->requested_id != 0 && message->requested_id != participant->node)
        return tg_fail(msg, TG_REFUSED, "this data directory belongs to participant %u, not to %u",
                       participant->node, message->requested_id);
    if (message->previous_nonce != participant->nonce && message->new_nonce != participant->nonce)
        return tg_fail(
            msg, TG_FENCED,
            "another process registered as participant %u with this data directory, or "
            "the directory is an old copy; if the current one is lost, start with "
            "--rejoin, which recovers only those later rows that other participants have",
            participant->node);
    return 0;
}

/* Detects a delayed registration from a process that has since been restarted or replaced. With
 * --rejoin it would otherwise displace the running process. */
static bool is_old_nonce(const struct participant_info *participant, uint64_t nonce)
{
    for (uint32_t i = 0; i < participant->old_nonce_count; i++)
        if (participant->old_nonces[i] == nonce)
            return true;
    return false;
}

static void remember_nonce(struct participant_info *participant)
{
    if (participant->nonce == 0)
        return;
    memmove(participant->old_nonces + 1, participant->old_nonces,
            sizeof participant->old_nonces - sizeof participant->old_nonces[0]);
    participant->old_nonces[0] = participant->nonce;
    participant->old_nonce_count += participant->old_nonce_count < PARTICIPANT_STARTS_KEPT;
}

/* Finds the participant that a rejoining node replaces; *old is NULL if it registers as a new
 * one. */
static int check_rejoin(const struct state *state, const struct participant_info *by_uuid,
                        const struct msg_register *message, const struct participant_info **old,
                        struct tg_errmsg *msg)
{
    *old = by_uuid;
    if (by_uuid != NULL &&
        ((message->requested_id != 0 && message->requested_id != by_uuid->node) ||
         is_old_nonce(by_uuid, message->new_nonce)))
        return check_known(by_uuid, message, msg);
    if (by_uuid != NULL)
        return 0;
    if (message->requested_id == 0)
        return tg_fail(msg, TG_REFUSED,
                       "this data directory is not registered; set participant_id to the "
                       "participant that it replaces");
    *old = participants_find(&state->participants, message->requested_id);
    if (*old != NULL && is_old_nonce(*old, message->new_nonce))
        return check_known(*old, message, msg);
    if (*old == NULL && message->requested_id <= state->participants.dropped_high)
        return tg_fail(msg, TG_REFUSED,
                       "participant %u was dropped and cannot rejoin; to add it as a new "
                       "participant, start it with a new directory, without --rejoin",
                       message->requested_id);
    return *old != NULL ? 0 : check_new(state, message, msg);
}

/* After a rejoin, none of the node's replicas counts until it is verified.
 * A replica of an empty tablet stays healthy, but running loads may have written to the lost
 * directory. Advancing written_from treats them as planned without this replica. */
static void invalidate_replicas(struct state *state, node_id node)
{
    for (struct tablet *tablet = state->catalog.tablets; tablet != NULL; tablet = tablet->hh.next) {
        int slot = tablet_slot(tablet, node);
        if (slot < 0)
            continue;
        if (tablet->touched_count > 0)
            replica_mark_lagging(&state->catalog, tablet, &tablet->replicas[slot],
                                 tablet->first_touched);
        else
            tablet->replicas[slot].written_from = state->next_rowset;
    }
    txn_clear_seals(state, node);
    txn_finish_all_complete(state);
}

static int register_participant(struct state *state, const struct command_participant *command,
                                bool rejoin, struct apply_result *result)
{
    const struct msg_register *message = &command->message;
    struct participants *participants = &state->participants;
    if (state->cluster_uuid[0] == '\0')
        return tg_fail(&result->msg, CAUSE_NOT_FORMED, "the cluster is not formed yet");
    if (message->cluster_uuid[0] != '\0' && strcmp(message->cluster_uuid, state->cluster_uuid) != 0)
        return tg_fail(&result->msg, TG_REFUSED,
                       "this data directory belongs to cluster %s, not to cluster %s",
                       message->cluster_uuid, state->cluster_uuid);
    if (message->node_uuid[0] == '\0' || message->new_nonce == 0)
        return tg_fail(&result->msg, TG_INVALID, "a registration needs a node uuid and a nonce");
    if (state_check_node_level(state, command->feature_level, &result->msg) != 0)
        return TG_REFUSED;

    struct participant_info *participant =
        (struct participant_info *)participants_find_uuid(participants, message->node_uuid);
    bool repeated = participant != NULL && message->new_nonce == participant->nonce;
    const struct participant_info *old = participant;
    int err = rejoin && !repeated   ? check_rejoin(state, participant, message, &old, &result->msg)
              : participant == NULL ? check_new(state, message, &result->msg)
                                    : check_known(participant, message, &result->msg);
    if (err != 0)
        return err;

    if (repeated) {
        result->repeated = true;
        result->node = participant->node;
        result->epoch = participant->epoch;
        return 0;
    }
    if (old == NULL)
        old = insert(participants, message->requested_id != 0 ? message->requested_id
                                                              : next_free_id(participants));
    participant = &participants->list[old - participants->list];
    memcpy(participant->uuid, message->node_uuid, sizeof participant->uuid);
    if (rejoin) {
        participant->lost_below = state->next_rowset;
        invalidate_replicas(state, participant->node);
    }
    participant->epoch = participants->next_epoch++;
    remember_nonce(participant);
    participant->nonce = message->new_nonce;
    memcpy(participant->http, message->http, sizeof participant->http);
    memcpy(participant->public_http, command->public_http, sizeof participant->public_http);
    participant->public_https = command->public_https;
    memcpy(participant->thrift, command->thrift, ADDRESS_BYTES);
    memcpy(participant->rpc, message->rpc, sizeof participant->rpc);
    memcpy(participant->zone, command->zone, sizeof participant->zone);
    participant->feature_level = command->feature_level;
    participant->registered_us = result->time_us = state_take_time(state);
    txn_table_drop_fences(&state->txns, participant->node, participant->epoch);
    replication_follow_cluster_all(state);
    result->node = participant->node;
    result->epoch = participant->epoch;
    return 0;
}

int apply_participant_register(struct state *state, const struct command_participant *command,
                               struct apply_result *result)
{
    return register_participant(state, command, false, result);
}

int apply_participant_rejoin(struct state *state, const struct command_participant *command,
                             struct apply_result *result)
{
    return register_participant(state, command, true, result);
}
