/* SPDX-License-Identifier: Apache-2.0 */
/* The handler's side of an exchange: reading the body and sending the response. */
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/base/metrics.h"
#include "common/http/http_internal.h"
#include "common/http/http_response.h"
#include "common/http/http_stream_load.h"

const struct http_request *http_exchange_request(const struct http_exchange *exchange)
{
    return &exchange->head.request;
}

struct access_entry *http_exchange_access(struct http_exchange *exchange)
{
    return &exchange->access;
}

struct peer_account *http_exchange_account(struct http_exchange *exchange)
{
    return &exchange->connection->account;
}

struct loop *http_exchange_loop(const struct http_exchange *exchange)
{
    return exchange->connection->server->loop;
}

void http_exchange_on_close(struct http_exchange *exchange, void (*on_close)(void *data),
                            void *data)
{
    exchange->on_close = on_close;
    exchange->close_data = data;
}

/* Writes the access entry, with the outcome that the response implies unless the handler has given a cause. */
static void http_exchange_log(struct http_exchange *exchange)
{
    struct access_entry *access = &exchange->access;

    if (access->status >= 400)
        access_entry_fail(access,
                          access->status == 403 && !access->is_relayed ? CAUSE_NO_PRIVILEGE : 0);
    else if (!exchange->response_done)
        access->outcome = "INTERRUPTED";
    else if (access->status >= 300)
        access->outcome = "REDIRECTED";
    else if (access->is_relayed && access->outcome == NULL)
        access->outcome = "RELAYED"; /* the body may report a failure */
    access_log_write(access);
}

void http_exchange_free(struct http_exchange *exchange)
{
    http_exchange_log(exchange);
    if (exchange->duration != NULL)
        metric_observe(exchange->duration,
                       clock_monotonic_us(clock_system()) - exchange->routed_us);
    if (exchange->on_close != NULL)
        exchange->on_close(exchange->close_data);
    buf_close(&exchange->buffered.headers);
    buf_close(&exchange->buffered.body);
    free(exchange);
}

/* ---- body ---- */

bool http_exchange_wants_body(const struct http_exchange *exchange)
{
    if (exchange->body_done || exchange->body_failed)
        return false;
    if (exchange->dropping)
        return exchange->dropped < HTTP_DRAIN_BYTES_MAX &&
               exchange->head.request.framing != HTTP_BODY_BOTH;
    return exchange->has_sink && !exchange->paused;
}

void http_exchange_fail_body(struct http_exchange *exchange, int err, const char *reason,
                             int status)
{
    if (exchange->body_failed || exchange->body_done)
        return;
    exchange->body_failed = true;
    if (exchange->has_sink && !exchange->dropping)
        exchange->sink.on_abort(exchange->sink.data, err, reason);
    if (status != 0 && !exchange->responded)
        http_exchange_respond(exchange, status, "text/plain;charset=utf-8", NULL, reason,
                              strlen(reason));
    http_connection_wake(exchange->connection);
}

/* Defers on_end of an empty body to the hook, so http_exchange_read_body never calls it. */
static void http_exchange_defer_end(struct http_exchange *exchange)
{
    if (exchange->body_done) {
        exchange->body_done = false;
        http_body_init(&exchange->body, HTTP_BODY_BY_LENGTH, 0);
    }
}

void http_exchange_read_body(struct http_exchange *exchange, const struct http_body_sink *sink)
{
    struct http_connection *connection = exchange->connection;
    if (exchange->responded || exchange->dropping || exchange->body_failed)
        return;
    bool resuming = exchange->has_sink;
    exchange->has_sink = true;
    exchange->paused = exchange->peeking = false;
    exchange->sink = *sink;
    if (resuming) {
        http_connection_wake(connection);
        return;
    }
    const struct http_server *server = connection->server;
    const struct http_request *request = &exchange->head.request;
    exchange->body_deadline_ms = loop_now_ms(server->loop) + server->options.idle_timeout_ms;
    if (request->framing == HTTP_BODY_BOTH) /* chunked takes precedence; no keep-alive */
        http_body_init(&exchange->body, HTTP_BODY_BY_CHUNKS, 0);
    bool body_started = connection->handling ? connection->rest.len > 0 : connection->in.len > 0;
    if (request->expect_continue && !exchange->body_done && !exchange->body_seen && !body_started)
        buf_append_str(&connection->out, "HTTP/1.1 100 Continue\r\n\r\n");
    http_exchange_defer_end(exchange);
    http_connection_wake(connection);
}

void http_exchange_peek_body(struct http_exchange *exchange, const struct http_body_sink *sink)
{
    http_exchange_read_body(exchange, sink);
    exchange->peeking = true;
}

void http_exchange_allow_slow_body(struct http_exchange *exchange)
{
    exchange->slow_body = true;
}

void http_exchange_pause(struct http_exchange *exchange)
{
    exchange->paused = true;
    http_connection_wake(exchange->connection);
}

void http_exchange_resume(struct http_exchange *exchange)
{
    exchange->paused = false;
    http_connection_wake(exchange->connection);
}

void http_exchange_drop_body(struct http_exchange *exchange)
{
    exchange->dropping = true;
    http_connection_wake(exchange->connection);
}

/* ---- responses ---- */

/* True if the rest of the body, if any, has already been received. */
static bool http_exchange_body_received(const struct http_exchange *exchange)
{
    const struct http_connection *connection = exchange->connection;
    if (exchange->body_failed || exchange->head.request.framing == HTTP_BODY_BOTH)
        return false;
    if (exchange->body_done)
        return true;
    struct slice rest =
        connection->handling ? connection->rest : http_connection_buffered(connection);
    struct http_body probe = exchange->body;
    const uint8_t *at = rest.data;
    struct slice piece;
    enum http_body_event event;
    do
        event = http_body_next(&probe, &at, rest.data + rest.len, &piece);
    while (event == HTTP_BODY_PIECE);
    return event == HTTP_BODY_DONE;
}

/* Decides on keep-alive and queues the response head. */
static void http_exchange_send_head(struct http_exchange *exchange, int status,
                                    const char *content_type, const char *headers,
                                    enum http_response_framing framing, size_t length)
{
    struct http_connection *connection = exchange->connection;
    exchange->responded = true;
    exchange->access.status = status;
    exchange->response_at = connection->out.len;
    exchange->keep_alive = exchange->head.request.keep_alive &&
                           !connection->server->no_keep_alive &&
                           !connection->server->listener.closing && !connection->peer_ended &&
                           http_exchange_body_received(exchange);
    /* Responding discards the unread part of the body. */
    exchange->dropping = true;
    if (status == 204 || status == 304) {
        framing = HTTP_RESPONSE_NO_BODY;
        exchange->head_only = true;
    }
    struct http_response_head response = {.status = status,
                                          .content_type = content_type,
                                          .headers = headers,
                                          .framing = framing,
                                          .length = length,
                                          .keep_alive = exchange->keep_alive,
                                          .now = time(NULL)};
    http_response_write_head(&connection->out, &response);
    http_connection_wake(connection);
}

static void http_exchange_queue(struct http_exchange *exchange, int status,
                                const char *content_type, const char *headers, const void *body,
                                size_t len)
{
    http_exchange_send_head(exchange, status, content_type, headers, HTTP_RESPONSE_LENGTH, len);
    if (!exchange->head_only)
        buf_append(&exchange->connection->out, body, len);
    exchange->response_done = true;
    http_connection_account(exchange->connection);
}

/* Replaces an error response to a _stream_load; see http_stream_load.h. A load can commit only if its
 * handler has asked for the body, and the body has not broken off. */
static void http_exchange_fail_stream_load(struct http_exchange *exchange, const char *headers,
                                           struct slice error)
{
    const bool may_commit = exchange->has_sink && !exchange->body_failed;
    struct buf body = BUF_INIT;

    if (may_commit) {
        http_exchange_abort(exchange);
        return;
    }
    access_entry_fail(&exchange->access, 0);
    http_stream_load_print_failure(http_request_header(&exchange->head.request, "label"), error,
                                   &body);
    if (body.err != 0)
        http_exchange_abort(exchange);
    else
        http_exchange_queue(exchange, 200, HTTP_STREAM_LOAD_CONTENT_TYPE, headers, body.data,
                            body.len);
    buf_close(&body);
}

static bool http_exchange_allows_status(const struct http_exchange *exchange, int status)
{
    return !exchange->is_stream_load || http_stream_load_allows(status);
}

static void http_exchange_send(struct http_exchange *exchange, int status, const char *content_type,
                               const char *headers, const void *body, size_t len)
{
    if (http_exchange_allows_status(exchange, status))
        http_exchange_queue(exchange, status, content_type, headers, body, len);
    else
        http_exchange_fail_stream_load(exchange, headers, slice_of(body, len));
}

/* Replaces the response, of which nothing has been sent. The envelope is that of the API's errors. */
static void http_exchange_refuse(struct http_exchange *exchange, const char *reason)
{
    struct http_connection *connection = exchange->connection;
    struct buf body = BUF_INIT;

    if (exchange->responded)
        connection->out.len = exchange->response_at;
    buf_close(&connection->taken);
    buf_close(&exchange->buffered.body);
    exchange->buffering = false;
    buf_append_str(&body, "{\"msg\":\"Error\",\"code\":503,\"data\":");
    json_append_cstr(&body, reason);
    buf_append_str(&body, ",\"count\":0}");
    http_exchange_send(exchange, 503, "application/json;charset=utf-8", NULL, body.data, body.len);
    buf_close(&body);
}

bool http_exchange_reserve(struct http_exchange *exchange, size_t bytes)
{
    struct http_connection *connection = exchange->connection;
    const size_t held = http_connection_unsent(connection) + exchange->buffered.body.len;
    struct tg_errmsg msg;

    if (exchange->response_done || exchange->abort_requested || exchange->reset_requested)
        return false;
    if (held + bytes <= INBOUND_SMALL_BYTES ||
        inbound_may_buffer(&connection->client, bytes, exchange->response_sent, &msg))
        return true;
    if (exchange->response_sent)
        exchange->reset_requested = true;
    else
        http_exchange_refuse(exchange, msg.text);
    http_connection_wake(connection);
    return false;
}

void http_exchange_hold(struct http_exchange *exchange, size_t bytes)
{
    exchange->handler_bytes = bytes;
    http_connection_account(exchange->connection);
}

void http_exchange_keep_body(struct http_exchange *exchange, struct buf *body, const uint8_t *bytes,
                             size_t len)
{
    if (body->len + len > body->capacity && !http_exchange_reserve(exchange, body->len + len))
        return;
    buf_append(body, bytes, len);
    http_exchange_hold(exchange, body->capacity);
}

void http_exchange_respond(struct http_exchange *exchange, int status, const char *content_type,
                           const char *headers, const void *body, size_t len)
{
    if (exchange->responded || exchange->abort_requested)
        return;
    if (len <= INBOUND_SMALL_BYTES || http_exchange_reserve(exchange, len))
        http_exchange_send(exchange, status, content_type, headers, body, len);
}

void http_exchange_abort(struct http_exchange *exchange)
{
    exchange->abort_requested = true;
    exchange->dropping = true;
    http_connection_wake(exchange->connection);
}

void http_exchange_stream_begin(struct http_exchange *exchange, int status,
                                const char *content_type, const char *headers,
                                void (*on_drain)(void *data), void *data)
{
    if (!http_exchange_allows_status(exchange, status))
        http_exchange_abort(exchange);
    if (exchange->responded || exchange->abort_requested)
        return;
    if (exchange->head.minor_version == 0) {
        exchange->buffering = true;
        exchange->buffered.status = status;
        if (content_type != NULL)
            buf_printf(&exchange->buffered.headers, "Content-Type: %s\r\n", content_type);
        buf_append_str(&exchange->buffered.headers, headers != NULL ? headers : "");
        return;
    }
    exchange->on_drain = on_drain;
    exchange->drain_data = data;
    exchange->may_pad_chunk = !exchange->head_only;
    http_exchange_send_head(exchange, status, content_type, headers, HTTP_RESPONSE_CHUNKED, 0);
}

static bool http_exchange_is_streaming(const struct http_exchange *exchange)
{
    return exchange->responded && !exchange->response_done && !exchange->abort_requested &&
           !exchange->reset_requested;
}

static void http_exchange_fail_buffered(struct http_exchange *exchange, int status,
                                        const char *text)
{
    exchange->buffering = false;
    http_exchange_respond(exchange, status, "text/plain;charset=utf-8", NULL, text, strlen(text));
}

static void http_exchange_buffer(struct http_exchange *exchange, const void *bytes, size_t len)
{
    if (len > HTTP_BUFFERED_BYTES_MAX - exchange->buffered.body.len)
        http_exchange_fail_buffered(
            exchange, 505,
            "response is too large for HTTP/1.0, which cannot signal truncation; use HTTP/1.1 "
            "(in nginx, set \"proxy_http_version 1.1\")\n");
    else if (http_exchange_reserve(exchange, len))
        buf_append(&exchange->buffered.body, bytes, len);
    http_connection_account(exchange->connection);
}

static void http_exchange_send_buffered(struct http_exchange *exchange)
{
    struct buf *body = &exchange->buffered.body;
    const char *headers = buf_cstr(&exchange->buffered.headers);
    exchange->buffering = false;
    if (body->err != 0 || exchange->buffered.headers.err != 0)
        http_exchange_fail_buffered(exchange, 503, "could not buffer response: out of memory\n");
    else
        http_exchange_respond(exchange, exchange->buffered.status, NULL, headers, body->data,
                              body->len);
    buf_close(body);
}

/* `owner` is NULL, or a buffer that holds exactly these bytes. */
static void http_exchange_write_chunk(struct http_exchange *exchange, const void *bytes, size_t len,
                                      struct buf *owner)
{
    struct http_connection *connection = exchange->connection;
    struct buf *out = &connection->out;
    if (exchange->buffering) {
        http_exchange_buffer(exchange, bytes, len);
        return;
    }
    if (!http_exchange_is_streaming(exchange) || len == 0 || exchange->head_only ||
        !http_exchange_reserve(exchange, len))
        return;
    http_response_write_chunk_size(out, len);
    if (owner != NULL && connection->taken.len == 0) {
        connection->taken = *owner;
        connection->taken_at = out->len;
        buf_init(owner);
    } else {
        buf_append(out, bytes, len);
    }
    buf_append_str(out, "\r\n");
    if (http_exchange_stream_full(exchange))
        exchange->was_full = true;
    if (out->len > HTTP_OUT_BYTES_MAX)
        exchange->reset_requested = true;
    http_connection_account(connection);
    http_connection_wake(connection);
}

void http_exchange_stream_write(struct http_exchange *exchange, const void *bytes, size_t len)
{
    http_exchange_write_chunk(exchange, bytes, len, NULL);
}

void http_exchange_stream_take(struct http_exchange *exchange, struct buf *bytes)
{
    http_exchange_write_chunk(exchange, bytes->data, bytes->len, bytes);
}

bool http_exchange_stream_full(const struct http_exchange *exchange)
{
    return http_connection_unsent(exchange->connection) > HTTP_WRITE_HIGH;
}

void http_exchange_stream_end(struct http_exchange *exchange)
{
    if (exchange->buffering)
        http_exchange_send_buffered(exchange);
    if (!http_exchange_is_streaming(exchange))
        return;
    if (!exchange->head_only)
        buf_append_str(&exchange->connection->out, "0\r\n\r\n");
    exchange->response_done = true;
    http_connection_wake(exchange->connection);
}

void http_exchange_stream_abort(struct http_exchange *exchange)
{
    if (exchange->buffering)
        http_exchange_fail_buffered(
            exchange, 500,
            "request failed before the response was complete; retry, or see the server log\n");
    if (exchange->response_done)
        return;
    exchange->reset_requested = true;
    http_connection_wake(exchange->connection);
}

/* Returns false if the request has no valid mark. */
static bool append_error_mark(const struct http_request *request, struct buf *out)
{
    const char *hex = http_request_header(request, "x-tidegate-error-mark");

    if (hex == NULL)
        return false;
    for (; ascii_hex_digit(hex[0]) >= 0 && ascii_hex_digit(hex[1]) >= 0; hex += 2)
        buf_append_u8(out, (uint8_t)(16 * ascii_hex_digit(hex[0]) + ascii_hex_digit(hex[1])));
    return hex[0] == '\0';
}

void http_exchange_respond_error(struct http_exchange *exchange, int status,
                                 const char *content_type, const char *headers, struct slice body)
{
    struct buf end = BUF_INIT;

    if (!exchange->responded && !exchange->buffering) {
        http_exchange_respond(exchange, status, content_type, headers, body.data, body.len);
        return;
    }
    const bool has_mark = append_error_mark(&exchange->head.request, &end);
    buf_printf(&end, "%d\r\nContent-Type: %s\r\n%s\r\n", status, content_type,
               headers != NULL ? headers : "");
    buf_append(&end, body.data, body.len);
    if (has_mark && end.err == 0) {
        access_entry_fail(&exchange->access, 0);
        http_exchange_stream_write(exchange, end.data, end.len);
        http_exchange_stream_end(exchange);
    } else {
        http_exchange_stream_abort(exchange);
    }
    buf_close(&end);
}
