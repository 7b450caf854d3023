/* SPDX-License-Identifier: Apache-2.0 */
/* Admin routes: parameters to request record, and reply record to JSON. */
#include "coordinator/serve/api/api_admin.h"

#include <stdlib.h>
#include <string.h>

#include "common/operation/result.h"
#include "common/proto/message.h"
#include "common/proto/msg_coordinator.h"

enum { COORDINATORS_CALL_MS = 15000 };

/* ---- Coordinators ---- */

static const char *status_name(const struct coordinator_info *info)
{
    static const char *const names[] = {"", "joins", "votes", "leaves"};

    return info->status < sizeof names / sizeof names[0] ? names[info->status] : "";
}

static const char *role_name(const struct coordinator_health *health)
{
    static const char *const names[] = {"none", "spare", "standby", "voter"};

    return health->role < sizeof names / sizeof names[0] ? names[health->role] : "";
}

static const char *disk_name(const struct coordinator_health *health)
{
    static const char *const names[] = {"free", "reserve", "full"};

    return names[health->disk];
}

/* `peers` may be NULL. Every coordinator polls the others, so the leader need not send their zones. */
static void print_coordinator(const struct msg_coordinator_reply *reply, uint32_t i,
                              const struct peer_table *peers, struct json_writer *out)
{
    const struct coordinator_info *info = &reply->coordinators.list[i];
    const struct coordinator_health *health = &reply->health[i];
    const char *zone = peers != NULL ? peer_table_zone(peers, info->id) : NULL;

    json_writer_object(out);
    json_member_uint(out, "id", info->id);
    json_member_str(out, "http", info->http);
    json_member_str(out, "rpc", info->rpc);
    json_member_str(out, "raft", info->raft);
    json_member_str(out, "zone", zone != NULL ? zone : "");
    json_member_str(out, "standing", status_name(info));
    json_member_str(out, "role", role_name(health));
    json_member_bool(out, "alive", health->alive);
    json_member_bool(out, "leads", info->id == reply->leader);
    json_member_uint(out, "log_index", health->match_index);
    json_writer_key(out, "clock_ahead_us");
    json_writer_int(out, health->clock_offset_us);
    json_member_str(out, "disk", disk_name(health));
    json_member_uint(out, "sync_us", health->sync_us);
    json_member_uint(out, "round_trip_us", health->round_trip_us);
    json_writer_object_end(out);
}

static void on_coordinators(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_coordinator_reply reply;
    struct buf json = BUF_INIT;
    struct json_writer out;

    if (!api_decode_reply(request, response, msg_coordinator_reply_record, &reply))
        return;
    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    json_member_uint(&out, "leader", reply.leader);
    json_member_uint(&out, "log_index", reply.last_index);
    json_member_uint(&out, "next_id", reply.coordinators.next_id);
    json_member_array(&out, "coordinators");
    for (uint32_t i = 0; i < reply.coordinators.count; i++)
        print_coordinator(&reply, i, request->frontend->link->dispatch->peer_status, &out);
    json_writer_array_end(&out);
    json_writer_object_end(&out);
    api_respond_json(request, &json);
}

void api_list_coordinators(struct api_request *request, const struct op_args *args)
{
    const struct msg_coordinator message = {.action = COORDINATOR_ADMIN_LIST};

    (void)args;
    api_request_call(request, MSG_COORDINATOR, &message, COORDINATORS_CALL_MS, on_coordinators);
}

static void copy_address(struct http_query *query, bool is_needed, const char *name,
                         const struct op_value *value, char out[ADDRESS_BYTES])
{
    char host[HOST_BYTES];
    uint16_t port;

    memcpy(out, value->text, ADDRESS_BYTES);
    if (is_needed && address_split(out, host, &port, NULL) != 0)
        http_query_fail(query, "parameter %s must be host:port", name);
    else if (!is_needed && value->given)
        http_query_fail(query, "unknown parameter '%s'; expected one of id", name);
}

void api_change_coordinator(struct api_request *request, const struct op_args *args)
{
    static const enum coordinator_admin actions[] = {
        COORDINATOR_ADMIN_SET_ADDRESS, COORDINATOR_ADMIN_DROP, COORDINATOR_ADMIN_TRANSFER};
    struct msg_coordinator message = {.action = actions[op_arg(args, "action")->number],
                                      .id = op_arg(args, "id")->number,
                                      .requester = request->requester};
    const bool has_addresses = message.action == COORDINATOR_ADMIN_SET_ADDRESS;

    if (message.id == 0 && message.action != COORDINATOR_ADMIN_TRANSFER)
        http_query_fail(&request->query, "parameter id is required and must not be 0");
    copy_address(&request->query, has_addresses, "raft", op_arg(args, "raft"), message.raft);
    copy_address(&request->query, has_addresses, "rpc", op_arg(args, "rpc"), message.rpc);
    copy_address(&request->query, has_addresses, "http", op_arg(args, "http"), message.http);
    if (api_request_check_params(request))
        api_request_call(request, MSG_COORDINATOR, &message, COORDINATORS_CALL_MS, on_coordinators);
}

/* As in Doris, every cell is a string. */
static void print_frontends(struct slice result, struct json_writer *out)
{
    struct result_reader in;
    struct slice text;

    result_open(&in, result);
    json_writer_object(out);
    json_member_array(out, "columnNames");
    for (uint32_t i = 0; i < in.column_count; i++)
        json_writer_slice(out, in.names[i]);
    json_writer_array_end(out);
    json_member_array(out, "rows");
    while (in.column_count > 0 && result_has_more(&in)) {
        json_writer_array(out);
        for (uint32_t i = 0; i < in.column_count; i++) {
            result_read(&in, &text);
            json_writer_slice(out, text);
        }
        json_writer_array_end(out);
    }
    json_writer_array_end(out);
    json_writer_object_end(out);
}

static void on_frontends(struct api_request *request, const struct rpc_reply *response)
{
    struct buf result, json = BUF_INIT;
    struct json_writer out;
    struct tg_errmsg msg;
    const int err = frontend_take_result(response, true, &result, NULL, &msg);

    if (err == 0) {
        json_writer_init(&out, &json, 0);
        print_frontends(buf_slice(&result), &out);
        api_respond_json(request, &json);
    } else {
        api_respond_call_error(request, err, msg.text);
    }
    buf_close(&result);
}

void api_frontends(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    struct api_request *request = api_request_accept(ctx, exchange);
    struct msg_query message = {.kind = QUERY_STATEMENT, .wants_result = true};

    if (!api_request_check_params(request))
        return;
    memcpy(message.user, params->user, sizeof message.user);
    buf_append_str(&message.text, "SHOW FRONTENDS");
    api_request_call(request, MSG_QUERY, &message, request->frontend->options.call_timeout_ms,
                     on_frontends);
    msg_query_close(&message);
}

/* ---- Participants ---- */

static void on_node_admin(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_node_admin_reply reply;
    struct buf json = BUF_INIT;
    struct json_writer out;

    if (!api_decode_reply(request, response, msg_node_admin_reply_record, &reply))
        return;
    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    json_member_uint(&out, "id", reply.node);
    json_member_str(&out, "state", reply.state);
    json_writer_object_end(&out);
    api_respond_json(request, &json);
}

void api_change_node(struct api_request *request, const struct op_args *args)
{
    static const enum node_action actions[] = {NODE_DECOMMISSION, NODE_RECOMMISSION, NODE_DROP};
    const struct msg_node_admin message = {.action = actions[op_arg(args, "action")->number],
                                           .node = (node_id)op_arg(args, "id")->number,
                                           .requester = request->requester};

    api_request_call(request, MSG_NODE_ADMIN, &message, request->frontend->options.call_timeout_ms,
                     on_node_admin);
}

/* Clients that cannot reach the participants, or cannot use their TLS ports, are sent back to the
 * address that they used, which relays. */
static void substitute_own_address(const struct api_request *request, struct backend *backend)
{
    const struct http_request *http = http_exchange_request(request->exchange);
    const char *authority = http_request_header(http, "host");
    char host[HOST_BYTES];
    uint16_t port = backend->public_https && !http->on_plain_port ? 443 : 80;

    if ((http->on_plain_port || request->frontend->options.relay_all) && authority != NULL &&
        (address_split(authority, host, &port, NULL) == 0 ||
         address_parse_host(authority, strlen(authority), host, NULL) == 0))
        address_format(backend->public_http, host, port);
}

static void on_backends(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_backends_reply reply;
    struct buf json = BUF_INIT;
    struct json_writer out;

    if (!api_decode_reply(request, response, msg_backends_reply_record, &reply))
        return;
    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    json_member_array(&out, "backends");
    const unsigned offered = backends_offered_rank(&reply);
    for (uint32_t i = 0; i < reply.count; i++) {
        struct backend *backend = &reply.list[i];

        /* Connectors choose among these themselves. */
        backend->alive = backend_rank(backend) <= offered && !backend->stopping;
        substitute_own_address(request, backend);
        /* Not address_split: an IPv6 host keeps its brackets, because connectors append ":port". */
        char *colon = strrchr(backend->public_http, ':');

        if (colon == NULL || (request->alive_only && !backend->alive))
            continue;
        *colon = '\0';
        json_writer_object(&out);
        json_member_str(&out, "ip", backend->public_http);
        json_member_uint(&out, "http_port", strtoull(colon + 1, NULL, 10));
        json_member_bool(&out, "is_alive", backend->alive);
        json_writer_object_end(&out);
    }
    json_writer_array_end(&out);
    json_writer_object_end(&out);
    api_respond_json(request, &json);
}

void api_backends(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    struct api_request *request = api_request_accept(ctx, exchange);

    (void)params;
    request->alive_only = http_query_bool(&request->query, "is_alive", false);
    if (api_request_check_params(request))
        api_request_call(request, MSG_BACKENDS, NULL, request->frontend->options.call_timeout_ms,
                         on_backends);
}

/* ---- Lost data ---- */

static void print_lost_tablet(const struct lost_tablet *lost, struct json_writer *out)
{
    json_writer_object(out);
    json_member_uint(out, "tablet", lost->tablet);
    json_member_uint(out, "kept_version", lost->kept);
    json_member_uint(out, "last_version", lost->last);
    json_member_bool(out, "lost", lost->lost);
    if (lost->damage.changes != 0)
        json_member_uint(out, "changes_through", lost->damage.changes);
    if (lost->damage.bulk != 0) {
        json_member_uint(out, "first_bulk_version", lost->damage.bulk);
        json_member_uint(out, "last_bulk_version", lost->damage.bulk_last);
    }
    if (lost->damage.has_keys) {
        json_member_object(out, "keys");
        if (lost->first_key != NULL)
            json_member_str(out, "first", lost->first_key);
        if (lost->last_key != NULL)
            json_member_str(out, "last", lost->last_key);
        json_writer_object_end(out);
    }
    json_writer_object_end(out);
}

static void on_declare_lost(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_declare_lost_reply reply;
    struct buf json = BUF_INIT;
    struct json_writer out;

    if (!api_decode_reply(request, response, msg_declare_lost_reply_record, &reply))
        return;
    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    json_member_array(&out, "tablets");
    for (uint32_t i = 0; i < reply.count; i++)
        print_lost_tablet(&reply.tablets[i], &out);
    json_writer_array_end(&out);
    json_writer_object_end(&out);
    api_respond_json(request, &json);
    msg_declare_lost_reply_close(&reply);
}

void api_declare_lost(struct api_request *request, const struct op_args *args)
{
    struct msg_declare_lost message = {.tablet = op_arg(args, "tablet")->number,
                                       .force = op_arg(args, "force")->number != 0,
                                       .requester = request->requester};

    memcpy(message.db, request->operation.db, sizeof message.db);
    memcpy(message.table, request->operation.table, sizeof message.table);
    api_request_call(request, MSG_DECLARE_LOST, &message,
                     request->frontend->options.call_timeout_ms, on_declare_lost);
}
