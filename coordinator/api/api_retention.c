/* SPDX-License-Identifier: Apache-2.0 */
/* Forwards the retention and backup routes to the leader, which parses their parameters. */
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

static void send_query(struct api_request *request, struct msg_query *message, struct slice text)
{
    buf_append(&message->text, text.data, text.len);
    TG_CHECK_MEMORY(message->text.err == 0);
    frontend_next_key(request->frontend, &message->request_hi, &message->request_lo);
    api_request_call(request, MSG_QUERY, message, request->frontend->options.txn_timeout_ms,
                     on_reply);
    msg_query_close(message);
}

static void send_labels(struct api_request *request)
{
    struct msg_query message = {.kind = QUERY_LABELS_IMPORT};

    memcpy(message.db, request->db, sizeof message.db);
    snprintf(message.user, sizeof message.user, "%.*s", NAME_BYTES - 1, request->user.user);
    if (api_request_check_params(request))
        send_query(request, &message, buf_slice(&request->body));
}

static void forward(struct frontend *frontend, struct http_exchange *exchange,
                    const struct http_params *params, enum query_kind kind)
{
    struct api_request *request = api_request_open(frontend, exchange);
    struct msg_query message = {.kind = kind};

    /* A load takes its condition in a header. */
    if (kind == QUERY_RESTORE &&
        (http_request_raw_header(http_exchange_request(exchange), "if_version") != NULL ||
         http_request_raw_header(http_exchange_request(exchange), "if_unchanged_since") != NULL)) {
        api_respond_failure(request, TG_INVALID,
                            "_restore takes no condition in a header; put if_version in the URL");
        return;
    }
    if (snprintf(message.db, NAME_BYTES, "%s", params->value[0]) >= NAME_BYTES ||
        snprintf(message.table, NAME_BYTES, "%s", http_param(params, "{table}")) >= NAME_BYTES) {
        api_respond_failure(request, TG_INVALID, "database or table name is too long");
        return;
    }
    memcpy(message.user, params->user, sizeof message.user);
    request->query.text = http_exchange_request(exchange)->query;
    if (kind == QUERY_LABELS_IMPORT) {
        memcpy(request->db, message.db, sizeof message.db);
        api_request_read(request, QUERY_TEXT_MAX, send_labels);
    } else if (kind == QUERY_BACKUP && request->query.text[0] != '\0') {
        api_respond_failure(request, TG_INVALID, "_backup has no parameters");
    } else {
        send_query(request, &message, slice_str(request->query.text));
    }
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

void api_clustering(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_CLUSTERING);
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

void api_backup(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_BACKUP);
}

void api_list_labels(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_LABELS_LIST);
}

void api_import_labels(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    forward(ctx, exchange, params, QUERY_LABELS_IMPORT);
}
