/* SPDX-License-Identifier: Apache-2.0 */
/* Forwards the retention routes to the leader, which parses their parameters. */
#include "coordinator/api/api_retention.h"

#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/api/api_request.h"

static void on_reply(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_query_reply reply;
    int err = response->err != 0 ? response->err : msg_query_reply_decode(response->header, &reply);

    if (err == 0)
        api_respond_json(request, &reply.data);
    else
        api_respond_failure(request, err,
                            response->message[0] != '\0' ? response->message : tg_strerror(err));
}

static void forward(struct api *api, struct http_exchange *exchange,
                    const struct http_params *params, enum query_kind kind)
{
    struct api_request *request = api_request_open(api, exchange);
    struct msg_query message = {.kind = kind};

    if (snprintf(message.db, NAME_BYTES, "%s", params->value[0]) >= NAME_BYTES ||
        snprintf(message.table, NAME_BYTES, "%s", params->value[1]) >= NAME_BYTES) {
        api_respond_failure(request, TG_INVALID, "database or table name is too long");
        return;
    }
    memcpy(message.user, params->user, sizeof message.user);
    buf_append_str(&message.text, http_exchange_request(exchange)->query);
    TG_CHECK_MEMORY(message.text.err == 0);
    api_request_key(request, &message.request_hi, &message.request_lo);
    api_request_call(request, MSG_QUERY, &message, api->options.txn_timeout_ms, on_reply);
    msg_query_close(&message);
}

static enum query_kind by_method(struct http_exchange *exchange, enum query_kind on_post,
                                 enum query_kind on_delete, enum query_kind on_get)
{
    const char *method = http_exchange_request(exchange)->method;

    if (strcmp(method, "POST") == 0)
        return on_post;
    return strcmp(method, "DELETE") == 0 ? on_delete : on_get;
}

void api_compact(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_COMPACT);
}

void api_cluster_table(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_CLUSTER_TABLE);
}

void api_clean(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_CLEAN);
}

void api_restore(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_RESTORE);
}

void api_savepoint(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(
        ctx, exchange, params,
        by_method(exchange, QUERY_SAVEPOINT_CREATE, QUERY_SAVEPOINT_DROP, QUERY_SAVEPOINT_LIST));
}

void api_hold(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params,
            by_method(exchange, QUERY_HOLD_SET, QUERY_HOLD_DROP, QUERY_HOLD_LIST));
}
