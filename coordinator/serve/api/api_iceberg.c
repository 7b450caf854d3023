/* SPDX-License-Identifier: Apache-2.0 */
/* The routes follow Apache Iceberg's rest-catalog-open-api.yaml. Clients add parameters such as "warehouse",
 * "pageToken" and "snapshots", which a server may ignore. */
#include "coordinator/serve/api/api_iceberg.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"

enum { CALL_MS = 30000 }; /* beyond the leader's own limit for fetching metadata */

void api_iceberg_fail(struct http_exchange *exchange, int err, const char *text)
{
    const int status = err == TG_LIMIT ? 429 : err == TG_IO ? 503 : tg_err_http_status(err);
    const bool is_table = strstr(http_exchange_request(exchange)->path, "/tables/") != NULL;
    const char *missing = is_table ? "NoSuchTableException" : "NoSuchNamespaceException";
    struct buf body = BUF_INIT;

    buf_append_str(&body, "{\"error\":{\"message\":");
    json_append_cstr(&body, text);
    buf_printf(&body, ",\"type\":\"%s\",\"code\":%d}}",
               status == 401   ? "NotAuthorizedException"
               : status == 403 ? "ForbiddenException"
               : status == 404 ? missing
               : status < 500  ? "BadRequestException"
                               : "ServiceUnavailableException",
               status);
    http_exchange_respond(exchange, status, API_JSON, NULL, body.data, body.len);
    buf_close(&body);
}

void api_iceberg_config(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    static const char body[] = "{\"defaults\":{},\"overrides\":{},\"endpoints\":["
                               "\"GET /v1/{prefix}/namespaces\","
                               "\"GET /v1/{prefix}/namespaces/{namespace}\","
                               "\"GET /v1/{prefix}/namespaces/{namespace}/tables\","
                               "\"GET /v1/{prefix}/namespaces/{namespace}/tables/{table}\"]}";

    (void)ctx, (void)params;
    http_exchange_respond(exchange, 200, API_JSON, NULL, body, sizeof body - 1);
}

static void on_reply(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_query_reply reply;
    const int err =
        response->err != 0 ? response->err : msg_query_reply_decode(response->header, &reply);

    if (err != 0) {
        api_iceberg_fail(request->exchange, err, rpc_reply_reason(response, err));
        return;
    }
    http_exchange_respond(request->exchange, 200, API_JSON, NULL, reply.data.data, reply.data.len);
    msg_query_reply_close(&reply);
}

void api_iceberg_get(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    struct api_request *request = api_request_accept(ctx, exchange);
    struct msg_query message = {.kind = QUERY_ICEBERG};
    const char *db = http_param(params, "{db}"), *table = http_param(params, "{table}");
    char parent[HTTP_PARAM_BYTES] = "";

    if (params->count == 0) {
        http_query_text(&request->query, "parent", parent, sizeof parent);
        db = parent;
        strcpy(message.label, "namespaces");
    } else if (strstr(params->pattern, "/tables") != NULL) {
        strcpy(message.label, "tables");
    }
    if (request->query.err != 0 || strlen(db) >= NAME_BYTES || strlen(table) >= NAME_BYTES) {
        api_iceberg_fail(exchange, TG_NOT_FOUND, "no database or table can have that name");
        return;
    }
    strcpy(message.db, db);
    strcpy(message.table, table);
    memcpy(message.user, request->requester.user, sizeof message.user);
    memcpy(message.client, request->requester.client, sizeof message.client);
    frontend_next_key(request->frontend, &message.request_hi, &message.request_lo);
    api_request_call(request, MSG_QUERY, &message, CALL_MS, on_reply);
}
