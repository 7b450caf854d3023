/* SPDX-License-Identifier: Apache-2.0 */
/* The handler table, and the handlers that only delegate to another module. */
#include "coordinator/serve/rpc/dispatch.h"

#include <stdio.h>
#include <string.h>

#include "common/base/activity.h"
#include "coordinator/leader/health/ready_check.h"
#include "coordinator/serve/rpc/dispatch_request.h"

const struct dispatch_peer *dispatch_peer_find(const struct dispatch *dispatch, uint64_t id)
{
    for (uint32_t i = 0; i < dispatch->peer_count; i++)
        if (dispatch->peers[i].id == id)
            return &dispatch->peers[i];
    return NULL;
}

void dispatch_list_backends(const struct dispatch *dispatch, struct msg_backends_reply *backends)
{
    const struct participants *participants = &consensus_state(dispatch->consensus)->participants;
    bool is_leader = consensus_is_leader(dispatch->consensus);
    uint64_t now_ms = clock_monotonic_ms(dispatch->clock);

    if (is_leader)
        dispatch->health->listed_ms = now_ms;
    backends->count = 0;
    memcpy(backends->time_zone, consensus_state(dispatch->consensus)->time_zone, NAME_BYTES);
    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *participant = &participants->list[i];

        if (participant->decommissioning)
            continue;
        struct backend *backend = &backends->list[backends->count++];
        memcpy(backend->http, participant->http, sizeof backend->http);
        backend->node = participant->node;
        memcpy(backend->rpc, participant->rpc, sizeof backend->rpc);
        memcpy(backend->public_http,
               participant->public_http[0] != '\0' ? participant->public_http : participant->http,
               ADDRESS_BYTES);
        backend->public_https = participant->public_https;
        memcpy(backend->thrift, participant->thrift, ADDRESS_BYTES);
        backend->alive =
            !is_leader || health_accepts_redirects(dispatch->health, participant->node, now_ms);
        backend->rank =
            (uint8_t)(is_leader ? health_rank(dispatch->health, participant->node, now_ms)
                                : RANK_SERVING);
        backend->starting = is_leader && health_is_starting(dispatch->health, participant->node);
        backend->stopping = is_leader && health_is_stopping(dispatch->health, participant->node);
    }
}

static void reply_with_backends(struct dispatch_request *request)
{
    dispatch_list_backends(request->dispatch, request->reply);
    dispatch_reply(request);
}

/* Until its log is checked, a new leader does not know which participants are running. */
static void handle_backends(struct dispatch_request *request)
{
    if (request->dispatch->consensus->log_check != LOG_UNCHECKED || dispatch_check_log(request))
        dispatch_read_barrier(request, reply_with_backends);
}

static void handle_status(struct dispatch_request *request)
{
    const struct dispatch *dispatch = request->dispatch;
    const struct consensus_ops *ops = dispatch->consensus->ops;
    const struct state *state = request->state;
    struct msg_status_reply *reply = request->reply;

    reply->coordinator = dispatch->self;
    reply->own = dispatch->own;
    reply->bootstrap_id = dispatch->bootstrap_id;
    reply->leader = ops->leader(dispatch->consensus);
    const struct dispatch_peer *leader = dispatch_peer_find(dispatch, reply->leader);
    if (leader != NULL) {
        snprintf(reply->leader_rpc, sizeof reply->leader_rpc, "%s", leader->rpc);
        snprintf(reply->leader_http, sizeof reply->leader_http, "%s", leader->http);
    }
    memcpy(reply->cluster_uuid, state->cluster_uuid, sizeof reply->cluster_uuid);
    reply->term = ops->term(dispatch->consensus);
    reply->applied_index = ops->applied_index(dispatch->consensus);
    reply->last_timestamp_us = state->timestamp_us;
    reply->applied = state_log_point(state);
    reply->gaps_hash = log_gaps_hash(&state->gaps);
    reply->state_report = dispatch->consensus->state_report;
    reply->in_cluster = dispatch->in_cluster && state->cluster_uuid[0] == '\0';
    reply->wall_us = clock_wall_us(dispatch->clock);
    reply->disk = dispatch->disk;
    reply->disk_free_bytes = dispatch->disk_free_bytes;
    reply->log_check = (uint8_t)dispatch->consensus->log_check;
    reply->alarms = dispatch->alarms;
    reply->activities = dispatch->activities;
    strcpy(reply->program_version, TIDEGATE_VERSION);
    reply->feature_level = dispatch->feature_level;
    reply->mysql_port = dispatch->mysql_port;
    memcpy(reply->zone, dispatch->zone, sizeof reply->zone);
    members_infos(&state->coordinators, &reply->coordinators);
    reply->is_stopping = dispatch->is_stopping;
    if (dispatch->peer_status != NULL)
        peer_table_report(dispatch->peer_status, clock_monotonic_us(dispatch->clock),
                          &reply->vitals);
    if (consensus_is_leader(dispatch->consensus) && dispatch->peer_status != NULL)
        ready_check_list_voters(state, dispatch->peer_status, clock_monotonic_us(dispatch->clock),
                                reply);
    dispatch_reply(request);
}

static void handle_begin(struct dispatch_request *request)
{
    txn_manager_begin(request->dispatch->txns, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_load_done(struct dispatch_request *request)
{
    txn_manager_load_done(request->dispatch->txns, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_load_lease(struct dispatch_request *request)
{
    txn_manager_load_lease(request->dispatch->txns, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_load(struct dispatch_request *request)
{
    txn_manager_load(request->dispatch->txns, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_load_failed(struct dispatch_request *request)
{
    txn_manager_load_failed(request->dispatch->txns, request->message, request->done,
                            request->data);
    dispatch_release(request);
}

static void handle_2pc(struct dispatch_request *request)
{
    txn_manager_2pc(request->dispatch->txns, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_reserve(struct dispatch_request *request)
{
    txn_manager_reserve(request->dispatch->txns, request->message, request->done, request->data);
    dispatch_release(request);
}

static struct op_context context_of(struct dispatch *dispatch)
{
    return (struct op_context){.consensus = dispatch->consensus,
                               .health = dispatch->health,
                               .clock = dispatch->clock,
                               .archive = dispatch->archive,
                               .times = &dispatch->times,
                               .network = dispatch->network,
                               .waits = dispatch->waits,
                               .workers = dispatch->workers,
                               .memory = dispatch->memory,
                               .has_tls = dispatch->has_tls,
                               .growth = dispatch->growth,
                               .jobs = &dispatch->jobs,
                               .status = dispatch->status,
                               .quarantine = dispatch_quarantine(dispatch),
                               .repairs = dispatch->repairs,
                               .publisher = dispatch->publisher,
                               .peers = dispatch->peer_status,
                               .self = dispatch->self,
                               .recycle_bin_keep_s = dispatch->recycle_bin_keep_s,
                               .mysql_port = dispatch->mysql_port};
}

static void handle_query(struct dispatch_request *request)
{
    const struct op_context context = context_of(request->dispatch);

    op_run(&context, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_node_admin(struct dispatch_request *request)
{
    const struct op_context context = context_of(request->dispatch);

    op_node_admin(&context, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_declare_lost(struct dispatch_request *request)
{
    const struct op_context context = context_of(request->dispatch);

    op_declare_lost(&context, request->message, request->done, request->data);
    dispatch_release(request);
}

static void handle_coordinator(struct dispatch_request *request)
{
    struct members_calls *members = request->dispatch->members;
    int err = members != NULL
                  ? members_call(members, request->message, request->done, request->data)
                  : TG_UNSUPPORTED;

    if (err != 0)
        dispatch_fail(request, err, TG_ERRMSG(""));
    else
        dispatch_release(request);
}

static void handle_renew(struct dispatch_request *request)
{
    health_renew(request->dispatch->health, request->message,
                 clock_monotonic_ms(request->dispatch->clock));
    dispatch_reply(request);
}

static const struct handler {
    dispatch_step *run;
    bool on_followers;
} handlers[] = {
    [MSG_STATUS] = {.run = handle_status, .on_followers = true},
    [MSG_READ_DATABASE] = {.run = handle_read_database, .on_followers = true},
    [MSG_READ_POINT] = {.run = handle_read_point, .on_followers = true},
    [MSG_CLOSE_TIME] = {.run = handle_close_time},
    [MSG_REGISTER] = {.run = handle_register},
    [MSG_HEARTBEAT] = {.run = handle_heartbeat},
    [MSG_RENEW] = {.run = handle_renew},
    [MSG_COORDINATOR] = {.run = handle_coordinator},
    [MSG_NODE_ADMIN] = {.run = handle_node_admin},
    [MSG_DECLARE_LOST] = {.run = handle_declare_lost},
    [MSG_BACKENDS] = {.run = handle_backends},
    [MSG_TXN_BEGIN] = {.run = handle_begin},
    [MSG_LOAD_DONE] = {.run = handle_load_done},
    [MSG_LOAD_LEASE] = {.run = handle_load_lease},
    [MSG_LOAD] = {.run = handle_load},
    [MSG_LOAD_FAILED] = {.run = handle_load_failed},
    [MSG_TXN_2PC] = {.run = handle_2pc},
    [MSG_RESERVE] = {.run = handle_reserve},
    [MSG_QUERY] = {.run = handle_query},
};

/* Requests that expose no data, and are needed to learn what is wrong. Those of registration present a
 * point first. */
static bool needs_current_log(uint16_t type, const void *message)
{
    if (type == MSG_QUERY) {
        const enum query_kind kind = ((const struct msg_query *)message)->kind;

        return kind != QUERY_STATUS && kind != QUERY_HEALTH && kind != QUERY_USERS;
    }
    return type != MSG_STATUS && type != MSG_BACKENDS && type != MSG_REGISTER &&
           type != MSG_HEARTBEAT;
}

void dispatch_call(struct dispatch *dispatch, uint16_t type, struct slice header,
                   dispatch_done *done, void *data)
{
    bool is_leader = consensus_is_leader(dispatch->consensus);
    bool known = type < sizeof handlers / sizeof handlers[0] && handlers[type].run != NULL;
    struct dispatch_request *request = NULL;
    int err = TG_UNSUPPORTED;

    if (type == MSG_PING) {
        done(data, 0, TG_ERRMSG(""), slice_of(NULL, 0));
        return;
    }
    if (known && (is_leader || handlers[type].on_followers))
        err = dispatch_request_open(message_find(type), header, &request);
    if (request == NULL) {
        /* Only the leader's rejection is final: it may run a newer version than this node. */
        if (!is_leader)
            err = TG_NOT_LEADER;
        done(data, err, TG_ERRMSG(tg_strerror(err)), slice_of(NULL, 0));
        return;
    }
    request->dispatch = dispatch;
    request->state = consensus_state(dispatch->consensus);
    request->done = done;
    request->data = data;
    if (!needs_current_log(type, request->message) || dispatch_check_log(request))
        IN_ACTIVITY(activity_of_node(ACTIVITY_RPC, message_find(type)->name),
                    handlers[type].run(request));
}
