/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_REGISTER and MSG_HEARTBEAT. */
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "coordinator/leader/daemon/log_check.h"
#include "coordinator/leader/health/ready_check.h"
#include "coordinator/leader/replica/replace_plan.h"
#include "coordinator/serve/rpc/dispatch_request.h"

static void on_registered(struct dispatch_request *request)
{
    struct dispatch *dispatch = request->dispatch;
    struct msg_register_reply *reply = request->reply;

    reply->node = request->result->node;
    reply->epoch = request->result->epoch;
    reply->feature_level = request->state->feature_level;
    reply->applied = state_log_point(request->state);
    memcpy(reply->cluster_uuid, request->state->cluster_uuid, sizeof reply->cluster_uuid);
    health_record_registration(dispatch->health, reply->node, reply->epoch,
                               clock_monotonic_ms(dispatch->clock));
    log_info("members", "registered node=%u epoch=%lu", reply->node, reply->epoch);
    dispatch_reply(request);
}

/* The participant that a rejoin would replace. NULL if there is none, or if this is a retry. */
static const struct participant_info *find_replaced(const struct state *state,
                                                    const struct msg_register *message)
{
    const struct participant_info *participant =
        participants_find_uuid(&state->participants, message->node_uuid);

    if (participant == NULL)
        participant = participants_find(&state->participants, message->requested_id);
    return participant != NULL && participant->nonce != message->new_nonce ? participant : NULL;
}

static node_id node_of_uuid(const struct participants *participants, const char *uuid)
{
    const struct participant_info *participant = participants_find_uuid(participants, uuid);

    return participant != NULL ? participant->node : 0;
}

/* Turns the registration into a rejoin as `node`. */
static void take_over(node_id node, struct command *command)
{
    struct msg_register *message = &command->participant.message;
    char object[AUDIT_OBJECT_BYTES], detail[AUDIT_DETAIL_BYTES];

    command->type = COMMAND_PARTICIPANT_REJOIN;
    message->requested_id = node;
    snprintf(object, sizeof object, "participant:%u", node);
    snprintf(detail, sizeof detail, "rpc=%s", message->rpc);
    log_info("members", "replacing node=%u rpc=%s", node, log_quote(message->rpc));
    audit_note_init(&command->note, "replace_node", "", object, detail);
}

void handle_register(struct dispatch_request *request)
{
    const struct dispatch *dispatch = request->dispatch;
    const struct msg_register *message = request->message;
    const struct participant_info *replaced =
        message->rejoin ? find_replaced(request->state, message) : NULL;
    const uint64_t now_ms = clock_monotonic_ms(dispatch->clock);
    struct tg_errmsg msg;
    node_id at_address;

    log_check_report(dispatch->consensus, dispatch->health,
                     node_of_uuid(&request->state->participants, message->node_uuid),
                     &message->seen, NULL);
    if (!dispatch_check_log(request))
        return;
    /* An operator's mistake must not evict a running node. */
    if (replaced != NULL && health_has_lease(dispatch->health, replaced->node, now_ms)) {
        tg_fail(&msg, TG_BUSY,
                "participant %u is still alive; stop it and wait for its lease to expire",
                replaced->node);
        dispatch_fail(request, TG_BUSY, &msg);
        return;
    }
    int err = replace_plan(request->state, dispatch->health, message, now_ms, &at_address, &msg);
    if (err != 0) {
        dispatch_fail(request, err, &msg);
        return;
    }
    struct command command = {.type = message->rejoin ? COMMAND_PARTICIPANT_REJOIN
                                                      : COMMAND_PARTICIPANT_REGISTER};
    command.participant.message = *message;
    memcpy(command.participant.public_http, message->public_http, ADDRESS_BYTES);
    command.participant.public_https = message->public_https;
    memcpy(command.participant.thrift, message->thrift, ADDRESS_BYTES);
    memcpy(command.participant.zone, message->zone, sizeof command.participant.zone);
    command.participant.feature_level = message->feature_level;
    if (at_address != 0)
        take_over(at_address, &command);
    dispatch_propose(request, &command, on_registered);
}

/* It rises in steps, because replicas read a run for each one. A wrong clock changes no result. */
static uint64_t trim_time(const struct dispatch *dispatch)
{
    uint64_t keep_us = dispatch->changelog_keep_ms * 1000;

    if (keep_us == 0)
        return 0;
    uint64_t now_us = dispatch->consensus->ops->now_us(dispatch->consensus);
    now_us -= now_us % (keep_us / 4);
    return now_us > keep_us ? now_us - keep_us : 1;
}

/* A node that has just restarted must not repeat the work that it reports as having crashed it. */
static void share_quarantine(struct quarantine_source *source, const struct msg_heartbeat *message,
                             struct msg_heartbeat_reply *reply)
{
    if (source == NULL)
        return;
    if (message->activities.crash_count + message->activities.suspect_count > 0)
        quarantine_source_update(source);
    quarantine_source_share(source, message->node, reply);
}

static void reply_to_heartbeat(struct dispatch_request *request, bool after_barrier)
{
    struct dispatch *dispatch = request->dispatch;
    struct msg_heartbeat *message = request->message;
    struct msg_heartbeat_reply *reply = request->reply;
    int err = TG_FENCED;

    if (!dispatch_check_log(request))
        return;
    if (participants_is_current(&request->state->participants, message->node, message->epoch))
        err = health_build_response(request->state, message, after_barrier, trim_time(dispatch),
                                    reply);
    if (err == 0)
        err =
            health_record_heartbeat(dispatch->health, message, clock_monotonic_ms(dispatch->clock));
    if (err != 0) {
        dispatch_fail(request, err, TG_ERRMSG(""));
        return;
    }
    const bool is_lagging = ready_check_participant(
        request->state, dispatch->health, message, clock_monotonic_ms(dispatch->clock),
        dispatch->consensus->ops->elapsed_ms(dispatch->consensus), reply);
    health_share_verdicts(dispatch->health, &request->state->participants, message, is_lagging,
                          reply);
    share_quarantine(dispatch->quarantine, message, reply);
    if (message->phase != PHASE_STOPPING)
        health_offer_rebucketing(dispatch->health, request->state, message->node, &reply->rebucket);
    replica_reports_record(&dispatch->health->reports, request->state, message,
                           clock_monotonic_ms(dispatch->clock));
    if (dispatch->prober != NULL && health_find(dispatch->health, message->node)->awaits_probe)
        daemon_run(dispatch->prober);
    reply->closed_position = dispatch->consensus->ops->applied_index(dispatch->consensus);
    dispatch_reply(request);
}

static void on_heartbeat_barrier(struct dispatch_request *request)
{
    reply_to_heartbeat(request, true);
}

void handle_heartbeat(struct dispatch_request *request)
{
    struct dispatch *dispatch = request->dispatch;
    struct msg_heartbeat *message = request->message;
    const bool is_known = participants_find(&request->state->participants, message->node) != NULL;

    /* With the id and epoch of a participant here, it would be told to delete its tablets. */
    if (message->seen.count > 0 && state_is_other_cluster(request->state, message->seen.list)) {
        dispatch_fail(request, TG_FENCED, TG_ERRMSG("this participant belongs to another cluster"));
        return;
    }
    log_check_report(dispatch->consensus, dispatch->health, is_known ? message->node : 0,
                     &message->seen, message);
    /* Clients are still redirected to it, where they learn why they are refused. */
    if (dispatch->consensus->log_check == LOG_OLD && is_known)
        (void)health_record_heartbeat(dispatch->health, message,
                                      clock_monotonic_ms(dispatch->clock));
    if (!dispatch_check_log(request))
        return;
    /* Fencing a node and deleting a moved replica are irreversible. The barrier keeps a deposed
     * leader from deciding either on stale state. */
    if (!participants_is_current(&request->state->participants, message->node, message->epoch) ||
        health_has_retired(request->state, message))
        dispatch_barrier(request, 0, on_heartbeat_barrier);
    else
        reply_to_heartbeat(request, false);
}
