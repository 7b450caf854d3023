/* SPDX-License-Identifier: Apache-2.0 */
/* Handles MSG_COORDINATOR on the leader. A request is validated, proposed, and completed once
 * applied; members_daemon then changes the Raft configuration. */
#include "coordinator/leader/membership/members_call.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "coordinator/leader/membership/members_plan.h"

struct members_calls {
    struct consensus *consensus;
    struct network *network;
    struct clock *clock;
    uint64_t self;
    const struct coordinator_info *own;
    const struct peer_table *peers;
    enum status_disk disk; /* this coordinator's, which `peers` lacks */
    uint64_t disk_free_bytes;
    uint64_t joiner;         /* the last member that was joining */
    uint64_t joiner_seen_ms; /* when it last responded */
};

struct call {
    struct consensus_request request;
    struct members_calls *calls;
    struct msg_coordinator message;
    uint32_t feature_level; /* of the candidate to add */
    struct audit_note note; /* if a user asks for a change */
    members_done *done;
    void *data;
};

struct members_calls *members_calls_open(struct consensus *consensus, struct network *network,
                                         struct clock *clock, uint64_t self,
                                         const struct coordinator_info *own,
                                         const struct peer_table *peers)
{
    struct members_calls *calls = tg_must_malloc(sizeof *calls);

    *calls = (struct members_calls){.consensus = consensus,
                                    .network = network,
                                    .clock = clock,
                                    .self = self,
                                    .own = own,
                                    .peers = peers};
    return calls;
}

void members_calls_close(struct members_calls *calls)
{
    free(calls);
}

void members_infos(const struct coordinators *coordinators, struct coordinator_infos *infos)
{
    memset(infos, 0, sizeof *infos);
    infos->next_id = coordinators->next_id;
    for (uint32_t i = 0; i < coordinators->count; i++) {
        const struct coordinator_record *record = &coordinators->list[i];
        struct coordinator_info *info = &infos->list[infos->count++];

        info->id = record->id;
        info->status = (uint32_t)record->status;
        memcpy(info->raft, record->raft, sizeof info->raft);
        memcpy(info->rpc, record->rpc, sizeof info->rpc);
        memcpy(info->http, record->http, sizeof info->http);
    }
}

/* ---- responses ---- */

static void finish(struct call *call, int err, const struct tg_errmsg *msg, struct slice header)
{
    call->done(call->data, err, msg, header);
    free(call);
}

static void log_outcome(const struct call *call, int err)
{
    if (audit_note_is_set(&call->note) && err != TG_NOT_LEADER)
        audit_note_log(&call->note, call->message.requester.user, err);
}

static void refuse(struct call *call, int err, const struct tg_errmsg *msg)
{
    log_outcome(call, err);
    finish(call, err, msg->text[0] != '\0' ? msg : TG_ERRMSG(tg_strerror(err)), slice_of(NULL, 0));
}

static void fill_status(const struct members_calls *calls, const struct consensus_servers *servers,
                        uint64_t id, struct coordinator_health *status)
{
    uint64_t now_us = clock_monotonic_us(calls->clock);
    const struct peer_status *peer = peer_table_find(calls->peers, id);
    int64_t offset_us;

    for (uint32_t i = 0; i < servers->count; i++)
        if (servers->list[i].id == id) {
            status->role = (uint32_t)servers->list[i].role;
            status->match_index = servers->list[i].match_index;
        }
    status->alive = id == calls->self || peer_table_is_alive(calls->peers, id, now_us);
    if (id == calls->self) {
        status->disk = calls->disk;
        status->disk_free_bytes = calls->disk_free_bytes;
    }
    if (status->alive) {
        const struct vitals *vitals = peer != NULL ? &peer->vitals : &calls->peers->own.vitals;

        status->sync_us = vitals->sync_us;
        status->round_trip_us = vitals->round_trip_us;
    }
    if (peer == NULL)
        return;
    status->disk = peer->disk;
    status->disk_free_bytes = peer->disk_free_bytes;
    /* The offset is known only to within a round trip. Report the value nearest to zero. */
    if (peer_status_clock_offset(peer, clock_wall_us(calls->clock), now_us, &offset_us))
        status->clock_offset_us =
            MIN(-offset_us, MAX(-offset_us - (int64_t)(peer->received_us - peer->sent_us), 0));
}

static void respond(struct call *call, bool admitted)
{
    const struct members_calls *calls = call->calls;
    const struct state *state = consensus_state(calls->consensus);
    struct msg_coordinator_reply reply = {.admitted = admitted, .leader = calls->self};
    struct consensus_servers servers = {0};
    struct buf header = BUF_INIT;

    if (calls->consensus->ops->servers != NULL)
        calls->consensus->ops->servers(calls->consensus, &servers);
    reply.last_index = servers.last_index;
    memcpy(reply.cluster_uuid, state->cluster_uuid, sizeof reply.cluster_uuid);
    members_infos(&state->coordinators, &reply.coordinators);
    for (uint32_t i = 0; i < reply.coordinators.count; i++)
        fill_status(calls, &servers, reply.coordinators.list[i].id, &reply.health[i]);
    reply.health_count = reply.coordinators.count;
    msg_coordinator_reply_encode(&reply, &header);
    finish(call, header.err, TG_ERRMSG(""), slice_of(header.data, header.len));
    buf_close(&header);
}

static void on_applied(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct call *call = request->data;
    struct tg_errmsg msg = {0};

    if (err == 0 && result->err != 0) {
        err = result->err;
        msg = result->msg;
    }
    if (err == 0 && !result->repeated)
        log_outcome(call, 0);
    if (err != 0)
        refuse(call, err, &msg);
    else
        respond(call, false);
}

static void submit(struct call *call, struct command *command)
{
    memcpy(command->user, call->message.requester.user, sizeof command->user);
    command->note = call->note;
    call->request.data = call;
    consensus_propose(call->calls->consensus, command, &call->request);
}

static void propose(struct call *call, enum command_type type)
{
    struct command command = {.type = type};

    command.coordinator.id = call->message.id;
    command.coordinator.feature_level = call->feature_level;
    command.coordinator.nonce = call->message.nonce;
    memcpy(command.coordinator.raft, call->message.raft, sizeof command.coordinator.raft);
    memcpy(command.coordinator.rpc, call->message.rpc, sizeof command.coordinator.rpc);
    memcpy(command.coordinator.http, call->message.http, sizeof command.coordinator.http);
    call->request.done = on_applied;
    submit(call, &command);
}

/* ---- drop, transfer ---- */

static struct members_alive list_alive(const struct members_calls *calls,
                                       const struct consensus_servers *servers)
{
    uint64_t now_us = clock_monotonic_us(calls->clock);
    struct members_alive alive = {0};

    for (uint32_t i = 0; i < servers->count; i++) {
        uint64_t id = servers->list[i].id;
        if (id == calls->self || peer_table_is_alive(calls->peers, id, now_us))
            alive.ids[alive.count++] = id;
    }
    return alive;
}

static int check_drop(const struct call *call, struct tg_errmsg *msg)
{
    const struct members_calls *calls = call->calls;
    struct consensus_servers servers;
    const struct coordinator_record *record =
        coordinators_find(&consensus_state(calls->consensus)->coordinators, call->message.id);

    /* A joining coordinator has no vote, so its join can be cancelled at any step. */
    if (record != NULL && record->status == COORDINATOR_JOINING)
        return 0;
    calls->consensus->ops->servers(calls->consensus, &servers);
    if (servers.changing)
        return tg_fail(msg, TG_REFUSED, "another membership change is in progress; retry later");
    const struct members_alive alive = list_alive(calls, &servers);
    return members_check_drop(&servers, &alive, call->message.id, msg);
}

/* A configuration is listed as soon as it is appended. The barrier commits it, so that a change the
 * operator has seen complete does not block the drop. */
static void on_drop_barrier(struct consensus_request *request, int err,
                            const struct apply_result *result)
{
    struct call *call = request->data;
    struct tg_errmsg msg = {0};

    (void)result;
    if (err == 0)
        err = check_drop(call, &msg);
    if (err != 0)
        refuse(call, err, &msg);
    else
        propose(call, COMMAND_COORDINATOR_DROP);
}

static int check_transfer(const struct call *call, struct tg_errmsg *msg)
{
    uint64_t id = call->message.id;

    if (id != 0 &&
        coordinators_find(&consensus_state(call->calls->consensus)->coordinators, id) == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "the cluster has no coordinator %lu", (unsigned long)id);
    if (id != 0 &&
        !peer_table_is_alive(call->calls->peers, id, clock_monotonic_us(call->calls->clock)))
        return tg_fail(msg, TG_REFUSED,
                       "cannot transfer leadership: coordinator %lu is not responding",
                       (unsigned long)id);
    if (consensus_is_outvoted(call->calls->consensus, id))
        return tg_fail(msg, TG_REFUSED,
                       "cannot transfer leadership: the state of coordinator %lu differs from that "
                       "of the majority; see docs/operate/runbook.md#coordinators-differ",
                       (unsigned long)id);
    return 0;
}

/* Goes ahead even if the request could not be recorded: a leader with a full disk must be able to go. */
static void transfer(struct consensus_request *request, int err, const struct apply_result *result)
{
    struct call *call = request->data;
    const uint64_t id = call->message.id;
    struct tg_errmsg msg = {0};

    (void)result;
    err = call->calls->consensus->ops->transfer(call->calls->consensus, id);
    if (err == TG_NOT_FOUND)
        tg_fail(&msg, err, "cannot transfer leadership: there is no other voter%s",
                id != 0 ? " with that id" : "");
    if (err == TG_BUSY)
        err = tg_fail(&msg, TG_REFUSED, "a leadership transfer is already in progress");
    if (err != 0) {
        refuse(call, err, &msg);
        return;
    }
    log_outcome(call, 0);
    respond(call, false);
}

/* A transfer is not in the log, and this leader cannot write after it. So the request is recorded. */
static void record_and_transfer(struct call *call)
{
    call->request.done = transfer;
    call->request.data = call;
    if (audit_note_is_set(&call->note))
        submit(call, &(struct command){.type = COMMAND_AUDIT});
    else
        transfer(&call->request, 0, NULL);
}

/* ---- assigning ids ---- */

static bool joiner_is_gone(struct members_calls *calls, const struct coordinators *coordinators)
{
    const struct coordinator_record *busy = coordinators_changing(coordinators);
    const uint64_t now_us = clock_monotonic_us(calls->clock);

    if (busy == NULL)
        return false;
    if (busy->id != calls->joiner || peer_table_is_alive(calls->peers, busy->id, now_us))
        calls->joiner_seen_ms = now_us / 1000;
    calls->joiner = busy->id;
    return now_us / 1000 - calls->joiner_seen_ms >= MEMBERS_JOINER_GONE_MS;
}

/* Sets the id of the call's message to the one that the step concerns. */
static enum members_assign_step plan_assign(struct call *call, struct tg_errmsg *msg)
{
    struct members_calls *calls = call->calls;
    struct members_view view = {.coordinators = &consensus_state(calls->consensus)->coordinators,
                                .own = calls->own};

    calls->consensus->ops->servers(calls->consensus, &view.servers);
    view.alive = list_alive(calls, &view.servers);
    view.joiner_is_gone = joiner_is_gone(calls, view.coordinators);
    return members_plan_assign(&view, &call->message, &call->message.id, msg);
}

static void note_change(struct call *call, const char *action)
{
    const struct msg_coordinator *message = &call->message;
    char object[AUDIT_OBJECT_BYTES] = "", detail[AUDIT_DETAIL_BYTES] = "";

    if (message->id != 0)
        snprintf(object, sizeof object, "coordinator:%lu", (unsigned long)message->id);
    if (message->raft[0] != '\0')
        snprintf(detail, sizeof detail, "raft=%s rpc=%s http=%s", message->raft, message->rpc,
                 message->http);
    audit_note_init(&call->note, action, message->requester.client, object, detail);
}

/* The barrier shows that a majority is alive, and that this node still leads it. */
static void on_assign_barrier(struct consensus_request *request, int err,
                              const struct apply_result *result)
{
    struct call *call = request->data;
    struct tg_errmsg msg = {0};
    const enum members_assign_step step = err == 0 ? plan_assign(call, &msg) : MEMBERS_ASSIGN_WAIT;

    (void)result;
    if (step == MEMBERS_ASSIGN_WAIT) {
        refuse(call, err != 0 ? err : TG_BUSY, &msg);
    } else if (step == MEMBERS_ASSIGN_ADMITTED) {
        respond(call, true);
    } else {
        note_change(call, step == MEMBERS_ASSIGN_ADD ? "add_node" : "replace_node");
        propose(call,
                step == MEMBERS_ASSIGN_ADD ? COMMAND_COORDINATOR_ADD : COMMAND_COORDINATOR_DROP);
    }
}

/* Only the node that responds at an address may have it. */
static void on_assign_status(void *data, const struct rpc_reply *reply)
{
    struct call *call = data;
    struct network *network = call->calls->network;
    struct msg_status_reply status = {0};
    struct tg_errmsg msg;

    if (reply->err != 0 || msg_status_reply_decode(reply->header, &status) != 0 ||
        status.phase != STATUS_JOINING || status.nonce != call->message.nonce) {
        tg_fail(&msg, TG_BUSY, "could not contact it at %.100s: %s; check advertise_host and DNS",
                call->message.rpc,
                reply->err != 0 ? reply->message : "another coordinator responds there");
        if (reply->err == 0 && network->reresolve != NULL)
            network->reresolve(network, NETWORK_CANDIDATE, call->message.nonce);
        refuse(call, TG_BUSY, &msg);
        return;
    }
    call->feature_level = status.feature_level;
    call->request.done = on_assign_barrier;
    call->request.data = call;
    consensus_barrier(call->calls->consensus, 0, &call->request);
}

static int start_assign(struct call *call, struct tg_errmsg *msg)
{
    const struct network_node to = {NETWORK_CANDIDATE, call->message.nonce, call->message.rpc};
    struct buf header = BUF_INIT;

    if (plan_assign(call, msg) == MEMBERS_ASSIGN_WAIT)
        return TG_BUSY;
    call->calls->network->call(call->calls->network, to, MSG_STATUS, &header,
                               MEMBERS_PROBE_TIMEOUT_MS, on_assign_status, call);
    return 0;
}

/* ---- requests ---- */

static int check_addresses(const struct msg_coordinator *message, struct tg_errmsg *msg)
{
    const char *addresses[] = {message->raft, message->rpc, message->http};

    for (size_t i = 0; i < sizeof addresses / sizeof addresses[0]; i++) {
        char host[HOST_BYTES];
        uint16_t port;
        int err = address_split(addresses[i], host, &port, msg);

        if (err != 0)
            return err;
        if (host_is_wildcard(host))
            return tg_fail(msg, TG_INVALID,
                           "%s is a wildcard address; use one that other nodes can connect to",
                           addresses[i]);
    }
    return 0;
}

static void describe(struct call *call)
{
    static const char *const actions[] = {[COORDINATOR_ADMIN_DROP] = "drop_node",
                                          [COORDINATOR_ADMIN_TRANSFER] = "request_transfer",
                                          [COORDINATOR_ADMIN_SET_ADDRESS] = "set_address"};
    const struct msg_coordinator *message = &call->message;

    if (message->requester.user[0] != '\0' && message->action <= COORDINATOR_ADMIN_SET_ADDRESS &&
        actions[message->action] != NULL)
        note_change(call, actions[message->action]);
}

void members_calls_set_disk(struct members_calls *calls, enum status_disk disk, uint64_t free_bytes)
{
    calls->disk = disk;
    calls->disk_free_bytes = free_bytes;
}

int members_call(struct members_calls *calls, const struct msg_coordinator *message,
                 members_done *done, void *data)
{
    struct call *call = tg_must_calloc(1, sizeof *call);
    struct tg_errmsg msg = {0};

    int err = 0;
    call->message = *message;
    if (calls->consensus->ops->servers == NULL) {
        free(call);
        return TG_UNSUPPORTED;
    }
    call->calls = calls;
    call->done = done;
    call->data = data;
    describe(call);
    switch (call->message.action) {
    case COORDINATOR_ADMIN_SET_ADDRESS:
        err = check_addresses(&call->message, &msg);
        if (err == 0)
            propose(call, COMMAND_COORDINATOR_SET_ADDRESS);
        break;
    case COORDINATOR_ADMIN_ASSIGN_ID:
        err = check_addresses(&call->message, &msg);
        if (err == 0)
            err = start_assign(call, &msg);
        break;
    case COORDINATOR_ADMIN_DROP:
        call->request.done = on_drop_barrier;
        call->request.data = call;
        consensus_barrier(calls->consensus, 0, &call->request);
        break;
    case COORDINATOR_ADMIN_TRANSFER:
        if (call->message.id == calls->self)
            respond(call, false);
        else if ((err = check_transfer(call, &msg)) == 0)
            record_and_transfer(call);
        break;
    case COORDINATOR_ADMIN_LIST:
        respond(call, false);
        break;
    default:
        err = TG_INVALID;
        break;
    }
    if (err != 0)
        refuse(call, err, &msg);
    return 0;
}
