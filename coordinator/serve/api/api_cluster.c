/* SPDX-License-Identifier: Apache-2.0 */
/* GET /api/cluster and /api/status. Both also work without a leader; "cluster" is then null. */
#include "coordinator/serve/api/api_cluster.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/proto/message.h"
#include "common/proto/msg_status.h"
#include "coordinator/leader/status/status_report.h"
#include "coordinator/leader/status/status_source.h"

enum { CLUSTER_STATUS_MS = 500, CLUSTER_LEADER_MS = 1500 };

struct gather;

struct status_probe {
    struct gather *gather;
    struct dispatch_peer peer; /* a copy: the peer list may change during the call */
    bool responded;
    struct msg_status_reply status;
};

struct gather {
    struct api_request *request;
    unsigned pending;
    uint32_t count;
    struct status_probe probes[DISPATCH_PEERS_MAX];
    struct buf cluster; /* the leader's JSON; empty if it did not respond */
};

static const char *verdict_of(const struct dispatch *dispatch, uint64_t id)
{
    const struct peer_table *peers = dispatch->peer_status;
    const struct peer_status *peer = peers == NULL          ? NULL
                                     : id == dispatch->self ? &peers->own
                                                            : peer_table_find(peers, id);

    return peer_fault_names[peer != NULL ? peer->fault.kind : PEER_FINE];
}

static void print_coordinator(const struct dispatch *dispatch, const struct status_probe *probe,
                              struct json_writer *out)
{
    const struct dispatch_peer *peer = &probe->peer;

    json_writer_object(out);
    json_member_uint(out, "id", peer->id);
    json_member_str(out, "http", peer->http);
    json_member_str(out, "rpc", peer->rpc);
    json_member_bool(out, "alive", probe->responded);
    if (probe->responded) {
        json_member_bool(out, "leads", probe->status.leader == peer->id);
        json_member_uint(out, "leader", probe->status.leader);
        json_member_uint(out, "term", probe->status.term);
        json_member_uint(out, "applied_index", probe->status.applied_index);
        json_member_str(out, "cluster_uuid", probe->status.cluster_uuid);
        json_member_bool(out, "disk_full", probe->status.disk != STATUS_DISK_OK);
        json_member_uint(out, "disk_free_bytes", probe->status.disk_free_bytes);
        json_member_str(out, "version", probe->status.program_version);
        json_member_str(out, "zone", probe->status.zone);
        json_member_str(out, "verdict", verdict_of(dispatch, peer->id));
        json_member_uint(out, "sync_us", probe->status.vitals.sync_us);
        json_member_uint(out, "round_trip_us", probe->status.vitals.round_trip_us);
    }
    json_writer_object_end(out);
}

static void respond(struct gather *gather)
{
    struct api_request *request = gather->request;
    const struct dispatch *dispatch = request->frontend->link->dispatch;
    struct buf json = BUF_INIT;
    struct json_writer out;

    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    json_member_uint(&out, "answered_by", dispatch->self);
    json_member_array(&out, "coordinators");
    for (uint32_t i = 0; i < gather->count; i++)
        print_coordinator(dispatch, &gather->probes[i], &out);
    json_writer_array_end(&out);
    json_writer_key(&out, "cluster");
    if (gather->cluster.len > 0)
        json_writer_raw(&out, slice_of(gather->cluster.data, gather->cluster.len));
    else
        json_writer_null(&out);
    json_writer_object_end(&out);
    if (request->exchange != NULL)
        api_respond_data(request, slice_of(json.data, json.len));
    buf_close(&json);
    buf_close(&gather->cluster);
    api_request_unref(request);
    free(gather);
}

static void finish_one(struct gather *gather)
{
    if (--gather->pending == 0)
        respond(gather);
}

static void on_status(void *data, const struct rpc_reply *reply)
{
    struct status_probe *probe = data;

    probe->responded =
        reply->err == 0 && msg_status_reply_decode(reply->header, &probe->status) == 0;
    finish_one(probe->gather);
}

static void on_local_status(void *data, int err, const struct tg_errmsg *msg, struct slice header)
{
    struct status_probe *probe = data;

    (void)msg;
    probe->responded = err == 0 && msg_status_reply_decode(header, &probe->status) == 0;
}

static void on_cluster(void *data, const struct rpc_reply *response)
{
    struct gather *gather = data;
    struct msg_query_reply reply = {0};

    if (response->err == 0 && msg_query_reply_decode(response->header, &reply) == 0)
        buf_append(&gather->cluster, reply.data.data, reply.data.len);
    msg_query_reply_close(&reply);
    finish_one(gather);
}

static void probe_peers(struct gather *gather, struct leader_link *link)
{
    const struct dispatch *dispatch = link->dispatch;

    gather->count = dispatch->peer_count;
    for (uint32_t i = 0; i < gather->count; i++)
        gather->probes[i].peer = dispatch->peers[i];
    for (uint32_t i = 0; i < gather->count; i++) {
        struct status_probe *probe = &gather->probes[i];
        const struct dispatch_peer *peer = &probe->peer;

        probe->gather = gather;
        if (peer->id == dispatch->self) {
            dispatch_call(link->dispatch, MSG_STATUS, slice_of(NULL, 0), on_local_status, probe);
            continue;
        }
        struct rpc_client *client = rpc_pool_client(&link->pool, peer->id, peer->rpc, NULL);
        if (client == NULL)
            continue;
        gather->pending++;
        rpc_client_call(client, MSG_STATUS, slice_of(NULL, 0), slice_of(NULL, 0), CLUSTER_STATUS_MS,
                        on_status, probe);
    }
}

void api_cluster(struct api_request *request)
{
    struct leader_link *link = request->frontend->link;
    struct msg_query message = {.kind = QUERY_CLUSTER};
    struct buf header = BUF_INIT;
    struct gather *gather;

    if (!api_request_check_params(request))
        return;
    gather = tg_must_calloc(1, sizeof *gather);
    gather->request = request;
    gather->pending = 1; /* the leader call, which may complete synchronously */
    api_request_ref(request);
    probe_peers(gather, link);
    msg_query_encode(&message, &header);
    leader_client_call(link->client, MSG_QUERY, &header, CLUSTER_LEADER_MS, CLUSTER_LEADER_MS,
                       on_cluster, gather);
}

static void respond_local_status(struct api_request *request)
{
    struct buf json = BUF_INIT;
    struct json_writer out;

    json_writer_init(&out, &json, 0);
    status_print(status_source_facts(request->frontend->link->dispatch->status),
                 &frontend_state(request->frontend)->users, request->user.user, &out);
    api_respond_json(request, &json);
}

static void on_leader_status(void *data, const struct rpc_reply *response)
{
    struct api_request *request = data;
    struct msg_query_reply reply = {0};
    const bool is_wanted = request->exchange != NULL;

    if (is_wanted && response->err == 0 && msg_query_reply_decode(response->header, &reply) == 0)
        api_respond_data(request, buf_slice(&reply.data));
    else if (is_wanted && request->frontend->link->dispatch->status != NULL)
        respond_local_status(request);
    else if (is_wanted)
        api_respond_failure(request, TG_CLOSED, "this coordinator is stopping");
    msg_query_reply_close(&reply);
    api_request_unref(request);
}

void api_status(struct api_request *request)
{
    struct msg_query message = {.kind = QUERY_STATUS};
    struct buf header = BUF_INIT;

    if (!api_request_check_params(request) ||
        !api_request_copy_name(request, message.user, sizeof message.user, request->user.user))
        return;
    api_request_ref(request);
    msg_query_encode(&message, &header);
    leader_client_call(request->frontend->link->client, MSG_QUERY, &header, CLUSTER_LEADER_MS,
                       CLUSTER_LEADER_MS, on_leader_status, request);
}
