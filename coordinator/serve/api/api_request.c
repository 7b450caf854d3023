/* SPDX-License-Identifier: Apache-2.0 */
/* Request lifetime, calls to the leader and response envelopes. */
#include "coordinator/serve/api/api_request.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/base/json.h"
#include "common/proto/message.h"

/* ---- Lifetime ---- */

void api_request_ref(struct api_request *request)
{
    request->refcount++;
}

void api_request_unref(struct api_request *request)
{
    if (--request->refcount > 0)
        return;
    buf_close(&request->body);
    free(request);
}

void api_request_closed(void *data)
{
    struct api_request *request = data;

    request->exchange = NULL;
    backend_list_end(&request->running);
    api_request_unref(request);
}

struct api_request *api_request_open(struct frontend *frontend, struct http_exchange *exchange)
{
    struct api_request *request = tg_must_calloc(1, sizeof *request);

    request->frontend = frontend;
    request->query.text = "";
    request->exchange = exchange;
    request->refcount = 1; /* held by the exchange */
    auth_parse_basic(http_request_header(http_exchange_request(exchange), "authorization"),
                     &request->user, NULL);
    ascii_copy(request->requester.user, NAME_BYTES, slice_str(request->user.user));
    ascii_copy(
        request->requester.client, CLIENT_ADDRESS_BYTES,
        slice_str(http_login_client(&frontend->options.login, http_exchange_request(exchange))));
    http_exchange_on_close(exchange, api_request_closed, request);
    return request;
}

struct api_request *api_request_accept(struct frontend *frontend, struct http_exchange *exchange)
{
    struct api_request *request = api_request_open(frontend, exchange);

    request->query.text = http_exchange_request(exchange)->query;
    return request;
}

/* ---- Calling the leader ---- */

static void on_leader_reply(void *data, const struct rpc_reply *response)
{
    struct api_request *request = data;

    request->cause = tg_cause(response->err, RPC_ERRMSG(response));
    if (request->exchange != NULL)
        request->on_reply(request, response);
    api_request_unref(request);
}

void api_request_call(struct api_request *request, uint16_t type, const void *message,
                      uint64_t timeout_ms, api_reply_handler *on_reply)
{
    struct buf header = BUF_INIT;

    if (message != NULL)
        record_encode(message_find(type)->request, message, &header);
    request->on_reply = on_reply;
    api_request_ref(request);
    leader_client_call(request->frontend->link->client, type, &header, timeout_ms, timeout_ms,
                       on_leader_reply, request);
}

static void on_query_reply(struct api_request *request, const struct rpc_reply *response)
{
    struct msg_query_reply reply;

    if (api_decode_reply(request, response, msg_query_reply_record, &reply))
        api_respond_json(request, &reply.data);
}

bool api_request_check_params(struct api_request *request)
{
    if (http_query_finish(&request->query) == 0)
        return true;
    api_respond_error(request, 403, request->query.msg.text);
    return false;
}

bool api_request_copy_name(struct api_request *request, char *out, size_t cap, const char *name)
{
    if (snprintf(out, cap, "%s", name) < (int)cap)
        return true;
    api_respond_error(request, 1, DORIS_FRONTEND "database, table or label name is too long");
    return false;
}

void api_request_query(struct api_request *request, enum query_kind kind, const char *db,
                       const char *table, const char *label, struct slice text)
{
    struct msg_query message = {.kind = kind};

    if (!api_request_check_params(request) ||
        !api_request_copy_name(request, message.db, sizeof message.db, db) ||
        !api_request_copy_name(request, message.table, sizeof message.table, table) ||
        !api_request_copy_name(request, message.label, sizeof message.label, label))
        return;
    memcpy(message.user, request->requester.user, sizeof message.user);
    memcpy(message.client, request->requester.client, sizeof message.client);
    buf_append(&message.text, text.data, text.len);
    frontend_next_key(request->frontend, &message.request_hi, &message.request_lo);
    api_request_call(request, MSG_QUERY, &message, request->frontend->options.call_timeout_ms,
                     on_query_reply);
    msg_query_close(&message);
}

/* ---- Request body ---- */

static void on_body(void *data, const uint8_t *bytes, size_t len)
{
    struct api_request *request = data;

    if (request->exchange == NULL || request->body_done == NULL)
        return;
    if (request->body.len + len > request->body_max) {
        request->body_done = NULL;
        api_respond_error(request, 403, "request body is too large");
        return;
    }
    http_exchange_keep_body(request->exchange, &request->body, bytes, len);
}

static void on_end(void *data)
{
    struct api_request *request = data;

    if (request->body_done != NULL && request->exchange != NULL)
        request->body_done(request);
}

static void on_abort(void *data, int err, const char *reason)
{
    struct api_request *request = data;

    (void)err;
    (void)reason;
    request->body_done = NULL; /* on_close follows */
}

void api_request_read(struct api_request *request, size_t max,
                      void (*done)(struct api_request *request))
{
    struct http_body_sink sink = {
        .on_body = on_body, .on_end = on_end, .on_abort = on_abort, .data = request};

    request->body_max = max;
    request->body_done = done;
    http_exchange_read_body(request->exchange, &sink);
}

/* ---- Responses ---- */

static void respond_envelope(struct api_request *request, int status, const char *text, int code,
                             struct slice data)
{
    struct buf out = BUF_INIT;
    char header[64] = "";

    if (code != 0) {
        snprintf(header, sizeof header, "X-Tidegate-Cause: %s\r\n",
                 request->cause > 0 ? tg_cause_name(request->cause) : "OTHER");
        access_entry_fail(http_exchange_access(request->exchange), request->cause);
    }
    buf_append_str(&out, "{\"msg\":");
    json_append_cstr(&out, text);
    buf_printf(&out, ",\"code\":%d,\"data\":", code);
    buf_append(&out, data.data, data.len);
    buf_append_str(&out, ",\"count\":0}");
    if (code != 0)
        http_exchange_respond_error(request->exchange, status, API_JSON, header, buf_slice(&out));
    else
        http_exchange_respond(request->exchange, status, API_JSON, NULL, out.data, out.len);
    buf_close(&out);
}

void api_respond_data(struct api_request *request, struct slice data)
{
    respond_envelope(request, 200, "success", 0, data);
}

void api_respond_json(struct api_request *request, struct buf *json)
{
    TG_CHECK_MEMORY(json->err == 0);
    api_respond_data(request, slice_of(json->data, json->len));
    buf_close(json);
}

static void respond_error(struct api_request *request, int status, int code, const char *text)
{
    const char *msg = code == 401   ? "Unauthorized"
                      : code == 403 ? "Bad Request"
                      : code == 404 ? "Not Found"
                      : code == 500 ? "Internal Error"
                                    : "Error";
    struct buf data = BUF_INIT;

    json_append_cstr(&data, text);
    respond_envelope(request, status, msg, code, slice_of(data.data, data.len));
    buf_close(&data);
}

void api_respond_error(struct api_request *request, int code, const char *text)
{
    respond_error(request, 200, code, text);
}

void api_respond_status(struct api_request *request, int status, const char *text)
{
    respond_error(request, status, status, text);
}

void api_respond_failure(struct api_request *request, int err, const char *text)
{
    int status = tg_err_http_status(err);
    struct buf data = BUF_INIT;

    json_append_cstr(&data, text);
    respond_envelope(request, status, tg_err_name(err), status, slice_of(data.data, data.len));
    buf_close(&data);
}

void api_respond_call_error(struct api_request *request, int err, const char *error)
{
    struct tg_errmsg text;

    if (tg_err_retry_at_leader(err) || err == TG_QUORUM || err == TG_STALE || err == TG_NOMEM) {
        respond_error(request, 503, 500, error);
    } else {
        tg_fail(&text, err, DORIS_FRONTEND "%s", error);
        respond_error(request, 200, 1, text.text);
    }
}

bool api_decode_reply(struct api_request *request, const struct rpc_reply *response,
                      record_type *type, void *reply)
{
    int err = response->err != 0 ? response->err : record_decode(type, response->header, reply);

    if (err == 0)
        return true;
    api_respond_call_error(request, err, rpc_reply_reason(response, err));
    return false;
}

void api_respond_load_error(struct api_request *request, const char *text)
{
    struct buf out = BUF_INIT;

    access_entry_fail(http_exchange_access(request->exchange), 0);
    buf_append_str(&out, "{\"status\":\"FAILED\",\"msg\":");
    json_append_cstr(&out, text);
    buf_append_str(&out, "}");
    http_exchange_respond(request->exchange, 200, API_JSON, NULL, out.data, out.len);
    buf_close(&out);
}
