/* SPDX-License-Identifier: Apache-2.0 */
/* One HTTP connection: reading requests, writing responses, and lingering close. */
#include "common/http/http_internal.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/http/http_response.h"
#include "common/http/http_stream_load.h"
#include "common/net/log_throttle.h"
#include "common/net/tls_session.h"

static void http_connection_update_reading(struct http_connection *connection);

static uint64_t http_connection_now(const struct http_connection *connection)
{
    return loop_now_ms(connection->server->loop);
}

/* ---- closing ---- */

static void http_connection_on_closed(void *data)
{
    struct http_connection *connection = data;
    struct http_server *server = connection->server;
    if (connection->rejected_slot == NULL)
        server->connection_count--;
    else if (*connection->rejected_slot == connection)
        *connection->rejected_slot = NULL;
    buf_close(&connection->in);
    buf_close(&connection->out);
    buf_close(&connection->writing);
    buf_close(&connection->taken);
    buf_close(&connection->writing_taken);
    listener_remove(&server->listener, &connection->entry);
    free(connection);
}

static void http_connection_terminate(struct http_connection *connection, bool reset)
{
    if (connection->state == HTTP_CONNECTION_CLOSING)
        return;
    connection->state = HTTP_CONNECTION_CLOSING;
    loop_turn_hook_remove(connection->server->loop, &connection->hook);
    inbound_close(&connection->client);
    struct http_exchange *exchange = connection->exchange;
    connection->exchange = NULL;
    if (exchange != NULL) {
        if (!exchange->body_done)
            http_exchange_fail_body(exchange, TG_CLOSED, "connection lost", 0);
        http_exchange_free(exchange);
    }
    reset |= connection->probe_bytes > 0; /* "H" and EOF would be a complete HTTP/0.9 response */
    reset |= connection->padded;
    if (reset)
        stream_reset(&connection->stream);
    else
        stream_close(&connection->stream);
}

void http_connection_close(struct http_connection *connection)
{
    http_connection_terminate(connection, false);
}

/* Lingering close (RFC 9112 section 9.6). Closing with unread input makes the kernel send a reset,
 * which can destroy the response before the client reads it. So shut down only the write side and
 * discard further input. */
static void http_connection_linger(struct http_connection *connection)
{
    if (connection->peer_ended) {
        http_connection_close(connection);
        return;
    }
    connection->state = HTTP_CONNECTION_LINGER;
    connection->deadline_ms =
        http_connection_now(connection) + connection->server->options.drain_timeout_ms;
    connection->drain_left = HTTP_DRAIN_BYTES_MAX;
    buf_close(&connection->in);
    buf_close(&connection->out);
    stream_shutdown(&connection->stream);
    http_connection_update_reading(connection);
}

/* Sends an error response for a request that never reached a handler. `head` is what has arrived of
 * the request. */
static void http_connection_reject(struct http_connection *connection, struct slice head,
                                   int status, const char *reason, const char *headers)
{
    log_debug("http", "request refused status=%d reason=%s", status, log_quote(reason));
    struct http_response_head response = {.status = status,
                                          .content_type = "text/plain;charset=utf-8",
                                          .headers = headers,
                                          .framing = HTTP_RESPONSE_LENGTH,
                                          .now = time(NULL)};
    struct buf body = BUF_INIT;
    if (http_is_stream_load(head)) {
        response.status = 200;
        response.content_type = HTTP_STREAM_LOAD_CONTENT_TYPE;
        http_stream_load_print_failure(NULL, slice_str(reason), &body);
    } else {
        buf_printf(&body, "%s\n", reason);
    }
    if (body.err != 0)
        connection->out.err = body.err; /* the connection is closed instead */
    response.length = body.len;
    http_response_write_head(&connection->out, &response);
    buf_append(&connection->out, body.data, body.len);
    buf_close(&body);
    connection->state = HTTP_CONNECTION_FINISHING;
    http_connection_wake(connection);
}

/* ---- writing ---- */

static void http_connection_on_written(void *data, int status)
{
    struct http_connection *connection = data;
    buf_close(&connection->writing);
    buf_close(&connection->writing_taken);
    inbound_progress(&connection->client);
    if (status != 0)
        http_connection_close(connection);
    else
        http_connection_wake(connection);
}

static int http_connection_write(struct http_connection *connection, uv_buf_t *bufs, unsigned count)
{
    connection->progress_ms = http_connection_now(connection);
    connection->last_unsent = 0;
    return stream_write_now(&connection->stream, bufs, count);
}

static void http_connection_flush(struct http_connection *connection)
{
    struct buf *out = &connection->out;
    if (connection->stream.writing)
        return;
    if (out->err != 0) { /* checked first: out may be empty because allocation failed */
        http_connection_close(connection);
        return;
    }
    if (out->len == 0)
        return;
    struct buf *taken = &connection->taken;
    size_t sent = connection->probe_bytes;
    size_t split = taken->len > 0 ? connection->taken_at : out->len;
    uv_buf_t bufs[] = {{.base = (char *)out->data + sent, .len = split - sent},
                       {.base = (char *)taken->data, .len = taken->len},
                       {.base = (char *)out->data + split, .len = out->len - split}};
    connection->probe_bytes = 0;
    connection->probed = false;
    if (connection->exchange != NULL)
        connection->exchange->response_sent = connection->exchange->responded;
    int rc = http_connection_write(connection, bufs, taken->len > 0 ? 3 : 1);
    if (rc < 0) {
        http_connection_close(connection);
    } else if (rc == STREAM_PENDING) {
        connection->writing = *out;
        connection->writing_taken = *taken;
        buf_init(out);
        buf_init(taken);
    } else if (out->capacity > HTTP_OUT_KEEP_BYTES) {
        buf_close(out);
    } else {
        buf_clear(out);
    }
    buf_close(taken);
}

/* ---- reading ---- */

static void http_connection_begin_exchange(struct http_connection *connection, const uint8_t *head,
                                           size_t len)
{
    struct http_server *server = connection->server;
    struct http_exchange *exchange = malloc(sizeof *exchange + http_head_text_bytes(len));
    if (exchange == NULL) {
        http_connection_close(connection);
        return;
    }
    memset(exchange, 0, offsetof(struct http_exchange, head)); /* the parser fills the rest */
    memcpy(exchange->text, head, len);
    int status = 0;
    const char *reason = NULL;
    if (http_head_parse(&exchange->head, exchange->text, len, &status, &reason) != 0) {
        http_connection_reject(connection, slice_of(head, len), status, reason, NULL);
        free(exchange);
        return;
    }
    struct http_request *request = &exchange->head.request;
    memcpy(request->peer, connection->peer, sizeof request->peer);
    request->secure = connection->stream.tls != NULL;
    request->on_plain_port = connection->on_plain_port;
    access_entry_init(&exchange->access, "http", NULL, "", request->peer);
    exchange->access.method = request->method;
    exchange->connection = connection;
    exchange->is_stream_load = http_is_stream_load(slice_of(head, len));
    exchange->own_bytes = sizeof *exchange + http_head_text_bytes(len);
    exchange->head_only = strcmp(request->method, "HEAD") == 0;
    bool chunked = request->framing == HTTP_BODY_CHUNKED;
    http_body_init(&exchange->body, chunked ? HTTP_BODY_BY_CHUNKS : HTTP_BODY_BY_LENGTH,
                   request->content_length);
    exchange->body_done = request->framing == HTTP_BODY_NONE ||
                          (request->framing == HTTP_BODY_LENGTH && request->content_length == 0);
    connection->exchange = exchange;
    connection->state = HTTP_CONNECTION_EXCHANGE;
    server->handlers.on_request(server->handlers.ctx, exchange);
}

static void http_connection_end_body(struct http_exchange *exchange)
{
    exchange->body_done = true;
    if (exchange->has_sink && !exchange->dropping)
        exchange->sink.on_end(exchange->sink.data);
    http_connection_wake(exchange->connection);
}

static bool starts_with_content(struct http_body body, const uint8_t *at, const uint8_t *end)
{
    struct slice piece;

    return http_body_next(&body, &at, end, &piece) == HTTP_BODY_PIECE;
}

/* Decodes as much of the body as the exchange accepts. Returns the bytes consumed. */
static size_t http_connection_handle_body(struct http_connection *connection, const uint8_t *bytes,
                                          size_t len)
{
    struct http_exchange *exchange = connection->exchange;
    const uint8_t *at = bytes;
    const uint8_t *end = bytes + len;
    if (exchange->peeking && starts_with_content(exchange->body, at, end))
        exchange->paused = true;
    /* Runs even without input, because the sink of an empty body still needs on_end. */
    while (http_exchange_wants_body(exchange)) {
        struct slice piece = {0};
        enum http_body_event event = http_body_next(&exchange->body, &at, end, &piece);
        connection->rest = slice_of(at, (size_t)(end - at));
        if (at > bytes)
            exchange->body_seen = true;
        if (event == HTTP_BODY_MORE)
            break;
        if (event == HTTP_BODY_DONE) {
            http_connection_end_body(exchange);
            break;
        }
        if (event == HTTP_BODY_BROKEN) {
            http_exchange_fail_body(exchange, TG_CORRUPT, exchange->body.reason, 400);
            break;
        }
        if (exchange->dropping)
            exchange->dropped += piece.len;
        else
            exchange->sink.on_body(exchange->sink.data, piece.data, piece.len);
    }
    return (size_t)(at - bytes);
}

static size_t http_connection_handle_head(struct http_connection *connection, const uint8_t *bytes,
                                          size_t len)
{
    size_t skipped = 0;
    if (connection->scan.at == 0) /* skip empty lines before a request (RFC 9112 section 2.2) */
        while (len - skipped >= 2 && memcmp(bytes + skipped, "\r\n", 2) == 0)
            skipped += 2;
    bytes += skipped;
    len -= skipped;
    if (len == 0 || (len == 1 && bytes[0] == '\r'))
        return skipped;
    if (connection->scan.at == 0)
        connection->deadline_ms =
            http_connection_now(connection) + connection->server->options.head_timeout_ms;
    size_t end = 0;
    int err = http_head_scan(&connection->scan, bytes, len, &end);
    const struct slice head = slice_of(bytes, len);
    const struct http_refusal *refusal = &connection->refusal;
    if (refusal->status != 0 && (connection->scan.first_line_done || err != TG_INCOMPLETE)) {
        http_connection_reject(connection, head, refusal->status, refusal->reason,
                               refusal->headers);
        return skipped + len;
    }
    struct tg_errmsg msg;
    /* The buffer may double before the next check, and the exchange gets a copy. */
    const size_t head_bytes = err == 0 ? end : len;
    if (head_bytes > INBOUND_FREE_BYTES &&
        !inbound_may_buffer(&connection->client, 3 * head_bytes, true, &msg)) {
        http_connection_reject(connection, head, 503, msg.text, NULL);
        return skipped + len;
    }
    if (err == TG_INCOMPLETE)
        return skipped;
    if (err != 0) {
        http_connection_reject(connection, head, connection->scan.status, connection->scan.reason,
                               NULL);
        return skipped + len;
    }
    memset(&connection->scan, 0, sizeof connection->scan);
    connection->deadline_ms = 0;
    connection->rest = slice_of(bytes + end, len - end);
    http_connection_begin_exchange(connection, bytes, end);
    return skipped + end;
}

/* Processes as much input as the current state allows. Returns the bytes consumed. */
static size_t http_connection_handle(struct http_connection *connection, const uint8_t *bytes,
                                     size_t len)
{
    size_t at = 0;
    connection->handling = true;
    for (;;) {
        size_t used = 0;
        connection->rest = slice_of(bytes + at, len - at);
        if (connection->state == HTTP_CONNECTION_HEAD && at < len)
            used = http_connection_handle_head(connection, bytes + at, len - at);
        else if (connection->state == HTTP_CONNECTION_EXCHANGE)
            used = http_connection_handle_body(connection, bytes + at, len - at);
        else if (connection->state != HTTP_CONNECTION_HEAD)
            used = len - at;
        at += used;
        if (used == 0)
            break;
    }
    connection->handling = false;
    return at;
}

static void http_connection_handle_buffered(struct http_connection *connection)
{
    struct slice buffered = http_connection_buffered(connection);
    size_t used = http_connection_handle(connection, buffered.data, buffered.len);
    if (used == connection->in.len)
        buf_close(&connection->in);
    else if (used > 0)
        buf_consume(&connection->in, used);
}

static void http_connection_on_bytes(struct http_connection *connection, const uint8_t *bytes,
                                     size_t len)
{
    const bool has_turn = inbound_take_turn(&connection->client);
    if (connection->state == HTTP_CONNECTION_LINGER) {
        if (len >= connection->drain_left)
            http_connection_close(connection);
        else
            connection->drain_left -= len;
        return;
    }
    if (!has_turn) {
        buf_append(&connection->in, bytes, len);
    } else if (connection->in.len == 0) {
        size_t used = http_connection_handle(connection, bytes, len);
        buf_append(&connection->in, bytes + used, len - used);
    } else {
        buf_append(&connection->in, bytes, len);
        http_connection_handle_buffered(connection);
    }
    if (connection->in.err != 0)
        http_connection_close(connection);
}

/* Handles end of input. A client that sent a complete request may still be reading the response. */
static void http_connection_on_end(struct http_connection *connection)
{
    struct http_exchange *exchange = connection->exchange;
    if (!connection->peer_ended || connection->state == HTTP_CONNECTION_FINISHING ||
        connection->client.waiter.waiting)
        return;
    if (connection->state != HTTP_CONNECTION_EXCHANGE) {
        http_connection_close(connection);
        return;
    }
    if (exchange->body_done || exchange->responded)
        return;
    /* The buffered input may still complete the body. */
    if (!exchange->body_failed &&
        (connection->in.len > 0 || http_body_is_complete(&exchange->body)))
        return;
    http_exchange_fail_body(exchange, TG_CLOSED,
                            "client closed the connection before the end of the request body", 0);
    if (!exchange->responded)
        http_connection_close(connection);
}

static bool http_connection_needs_tls(const struct http_connection *connection)
{
    return loop_tls(connection->server->loop) != NULL && !connection->on_plain_port;
}

/* TLS starts only once the first bytes are known, so that a client with the wrong scheme can be told.
 * Returns true if they are the start of a plain request to process. */
static bool http_connection_detect(struct http_connection *connection, struct slice first)
{
    bool uses_tls = tls_is_first_byte(first.data[0]);

    connection->detected = true;
    if (uses_tls != http_connection_needs_tls(connection)) {
        const char *reason = uses_tls ? "this port does not use TLS; use http://"
                                      : "this port requires TLS; use https://";
        if (log_throttle_allow(reason, connection->peer, http_connection_now(connection)))
            log_warn("http", "connection refused peer=%s reason=%s", connection->peer,
                     log_quote(reason));
        if (uses_tls)
            http_connection_reject(connection, first, 400, reason, NULL);
        else
            connection->refusal =
                (struct http_refusal){400, reason, "X-Tidegate-Cause: NEEDS_TLS\r\n"};
    } else if (uses_tls) {
        stream_accept_tls(&connection->stream, TLS_ACCEPT_CLIENT, first);
    }
    return !uses_tls;
}

static uint8_t *http_connection_space(void *data, size_t *len)
{
    struct http_connection *connection = data;
    return connection->state == HTTP_CONNECTION_LINGER
               ? NULL
               : inbound_read_space(&connection->client, len);
}

static void http_connection_on_read(void *data, const uint8_t *bytes, size_t len)
{
    struct http_connection *connection = data;
    if (connection->detected || http_connection_detect(connection, slice_of(bytes, len)))
        http_connection_on_bytes(connection, bytes, len);
    http_connection_update_reading(connection);
}

static void http_connection_on_stream_end(void *data, int status)
{
    struct http_connection *connection = data;
    connection->peer_ended = status == UV_EOF;
    if (connection->peer_ended)
        http_connection_on_end(connection);
    else
        http_connection_close(connection);
}

/* Reads at most one buffer ahead of what can be processed. That detects disconnects, while TCP flow
 * control slows down a client that pipelines or outruns a paused sink. Runs after every event. */
static void http_connection_update_reading(struct http_connection *connection)
{
    bool wanted = false;
    http_connection_account(connection);
    if (!connection->peer_ended && !connection->client.waiter.waiting &&
        !connection->client.closed) {
        if (connection->state == HTTP_CONNECTION_HEAD ||
            connection->state == HTTP_CONNECTION_LINGER)
            wanted = true;
        else if (connection->state == HTTP_CONNECTION_EXCHANGE)
            wanted = connection->in.len == 0 || http_exchange_wants_body(connection->exchange);
    }
    if (stream_set_reading(&connection->stream, wanted) != 0)
        http_connection_close(connection);
}

/* ---- end-of-turn processing ---- */

/* Some clients take a probe's zero, followed by EOF, for the last chunk. Until the response is complete,
 * even the exit of the process must therefore reset the connection. */
static void http_connection_set_padded(struct http_connection *connection, bool padded)
{
    const struct linger linger = {.l_onoff = padded};
    uv_os_fd_t fd;

    connection->padded = padded;
    if (uv_fileno((const uv_handle_t *)&connection->stream.tcp, &fd) == 0)
        (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
}

/* A proxy sends the requests of many users on one connection. While that is idle, it must not count
 * toward the last user's share of the port, nor admit the next user to a port that is full. */
static bool is_from_proxy(const struct http_request *request)
{
    return http_request_header(request, "via") != NULL ||
           http_request_header(request, "x-forwarded-for") != NULL;
}

/* Called once the response is written. Returns true if another request may follow. */
static bool http_connection_finish_exchange(struct http_connection *connection)
{
    struct http_exchange *exchange = connection->exchange;
    bool reuse =
        exchange->keep_alive && exchange->body_done && !connection->server->listener.closing;
    if (connection->peer_ended && connection->in.len == 0)
        reuse = false;
    if (connection->padded)
        http_connection_set_padded(connection, false);
    if (reuse && is_from_proxy(&exchange->head.request))
        inbound_forget_user(&connection->client);
    connection->exchange = NULL;
    connection->has_served = true;
    connection->state = reuse ? HTTP_CONNECTION_HEAD : HTTP_CONNECTION_FINISHING;
    connection->deadline_ms =
        http_connection_now(connection) + connection->server->options.idle_timeout_ms;
    http_exchange_free(exchange);
    return connection->state == HTTP_CONNECTION_HEAD;
}

static void http_connection_notify_drain(struct http_connection *connection)
{
    struct http_exchange *exchange = connection->exchange;
    if (exchange == NULL || !exchange->was_full || exchange->response_done ||
        http_connection_unsent(connection) >= HTTP_WRITE_HIGH / 2)
        return;
    exchange->was_full = false;
    if (exchange->on_drain != NULL)
        exchange->on_drain(exchange->drain_data);
}

/* Advances the connection by one step. Returns true if there may be more to do. */
static bool http_connection_step(struct http_connection *connection)
{
    struct http_exchange *exchange = connection->exchange;
    if (exchange != NULL && (exchange->abort_requested || exchange->reset_requested)) {
        http_connection_terminate(connection, exchange->reset_requested);
        return false;
    }
    if (connection->client.closed) { /* evicted */
        http_connection_terminate(connection, true);
        return false;
    }
    const bool wants_body = exchange != NULL && http_exchange_wants_body(exchange);
    const bool has_input = connection->in.len > 0 && (exchange == NULL || wants_body);
    if (has_input ? inbound_take_turn(&connection->client) : wants_body)
        http_connection_handle_buffered(connection);
    if (connection->state != HTTP_CONNECTION_CLOSING)
        http_connection_on_end(connection);
    if (connection->state != HTTP_CONNECTION_CLOSING)
        http_connection_flush(connection);
    if (connection->state == HTTP_CONNECTION_CLOSING)
        return false;
    http_connection_notify_drain(connection);
    exchange = connection->exchange;
    if (exchange != NULL && (exchange->abort_requested || exchange->reset_requested))
        return true;
    if (connection->out.len > 0)
        return !connection->stream.writing;
    if (connection->stream.writing)
        return false;
    if (connection->state == HTTP_CONNECTION_FINISHING) {
        http_connection_linger(connection);
        return false;
    }
    /* Input that waits for its turn may be the end of this request's body. */
    if (exchange == NULL || !exchange->response_done || connection->client.waiter.waiting)
        return false;
    bool reuse = http_connection_finish_exchange(connection);
    return connection->state == HTTP_CONNECTION_FINISHING || (reuse && connection->in.len > 0);
}

static void http_connection_advance(void *data)
{
    struct http_connection *connection = data;
    while (http_connection_step(connection))
        continue;
    if (connection->state != HTTP_CONNECTION_CLOSING)
        http_connection_update_reading(connection);
}

static void http_connection_turn(struct loop_turn_hook *hook)
{
    http_connection_advance(hook->data);
}

static void http_connection_on_evicted(void *data)
{
    http_connection_wake(data);
}

/* ---- timeouts ---- */

/* libuv does not report EOF or a reset on a socket that is not being read, so query the kernel. */
static int http_connection_tcp_state(const struct http_connection *connection)
{
    uv_os_fd_t fd;
    struct tcp_info info;
    socklen_t len = sizeof info;
    if (uv_fileno((const uv_handle_t *)&connection->stream.tcp, &fd) != 0 ||
        getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
        return TCP_ESTABLISHED;
    return info.tcpi_state;
}

/* Sends the next of the bytes with which every response starts, unless only `reserve` remain. */
static bool http_connection_send_early(struct http_connection *connection, size_t reserve)
{
    static char start[] = "HTTP/1.1 ";
    uv_buf_t next = {.base = start + connection->probe_bytes, .len = 1};

    if (strlen(next.base) <= reserve || connection->out.len > 0 || connection->stream.writing ||
        http_connection_write(connection, &next, 1) < 0)
        return false;
    connection->probe_bytes++;
    return true;
}

void http_exchange_probe(struct http_exchange *exchange)
{
    struct stream *stream = &exchange->connection->stream;
    uv_os_fd_t fd;
    int unread = 0;

    if (!exchange->responded && !stream->reading &&
        uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0 &&
        ioctl(fd, FIONREAD, &unread) == 0 && unread > 0)
        (void)http_connection_send_early(exchange->connection, 1); /* the last is for after EOF */
}

/* EOF after a request body means that the client either half-closed and is waiting, or has gone.
 * Only a write tells them apart, by drawing a reset from a closed socket. Every response starts
 * with "HTTP", so its first byte can be sent before the rest is known. An interim response
 * would not do: HTTP/1.0 has none. Between the chunks of a response, a leading zero of the next
 * size serves instead. The delay keeps prompt responses in one piece. */
static void http_connection_probe(struct http_connection *connection, uint64_t now_ms)
{
    static char zero = '0';
    struct http_exchange *exchange = connection->exchange;

    if (connection->probe_at_ms == 0)
        connection->probe_at_ms = now_ms + HTTP_PROBE_MS;
    if (now_ms < connection->probe_at_ms || connection->probed || connection->out.len > 0 ||
        connection->stream.writing)
        return;
    if (!exchange->responded) {
        connection->probed = http_connection_send_early(connection, 0);
    } else if (exchange->may_pad_chunk && !exchange->response_done) {
        exchange->may_pad_chunk = false;
        http_connection_set_padded(connection, true);
        (void)http_connection_write(connection, &(uv_buf_t){.base = &zero, .len = 1}, 1);
    }
}

void http_connection_sweep(struct http_connection *connection, uint64_t now_ms)
{
    if (connection->state == HTTP_CONNECTION_CLOSING)
        return;
    if (connection->stream.writing) {
        size_t waiting = stream_unsent(&connection->stream);
        if (waiting != connection->last_unsent) {
            if (connection->last_unsent != 0)
                inbound_progress(&connection->client);
            connection->last_unsent = waiting;
            connection->progress_ms = now_ms;
        } else if (now_ms - connection->progress_ms > connection->server->options.idle_timeout_ms) {
            http_connection_close(connection);
            return;
        }
    }
    if (connection->client.waiter.waiting) /* the delay is ours */
        return;
    if (connection->state == HTTP_CONNECTION_EXCHANGE) {
        struct http_exchange *exchange = connection->exchange;
        if (http_exchange_awaits_body(exchange) && now_ms >= exchange->body_deadline_ms)
            http_exchange_fail_body(exchange, TG_TIMEOUT, "timed out reading the request body",
                                    408);
        int tcp_state =
            connection->stream.reading ? TCP_ESTABLISHED : http_connection_tcp_state(connection);
        if (tcp_state == TCP_CLOSE_WAIT)
            http_connection_probe(connection, now_ms);
        else if (tcp_state == TCP_CLOSE)
            http_connection_close(connection);
        return;
    }
    if (now_ms < connection->deadline_ms || connection->state == HTTP_CONNECTION_FINISHING)
        return;
    if (connection->state == HTTP_CONNECTION_HEAD && connection->in.len > 0)
        http_connection_reject(connection, http_connection_buffered(connection), 408,
                               "timed out reading the request headers", NULL);
    else
        http_connection_close(connection);
}

/* ---- accepting ---- */

void http_server_log_full(const struct http_server *server)
{
    if (log_throttle_allow("http limit", "", loop_now_ms(server->loop)))
        log_warn("http", "too many connections http_connections_max=%u rejected_total=%zu",
                 server->options.connections_max, server->rejected_total);
}

/* Rejects the oldest anonymous connection if the port is over its limit. If that connection awaits its
 * first request, the request is refused with a 503, or with "Fail" if it is a _stream_load. Otherwise it
 * is closed, so that a proxy does not keep it for a later request. To bound the descriptors in use, a
 * rejected connection displaces the oldest rejected one that is still open. */
static void http_connection_reject_excess(struct http_server *server)
{
    struct http_connection *connection = inbound_displace(&server->clients);
    if (connection == NULL)
        return;
    if (connection->state != HTTP_CONNECTION_HEAD || connection->has_served) {
        http_connection_close(connection);
        return;
    }
    struct http_connection **slot = &server->rejected[server->rejected_total++ % HTTP_REFUSALS_MAX];
    if (*slot != NULL)
        http_connection_close(*slot);
    *slot = connection;
    connection->rejected_slot = slot;
    server->connection_count--;
    http_server_log_full(server);
    connection->refusal = (struct http_refusal){503, "too many connections", NULL};
    connection->deadline_ms = loop_now_ms(server->loop) + server->options.drain_timeout_ms;
    http_connection_wake(connection); /* its request line may have arrived */
}

static const struct stream_handlers http_connection_handlers = {
    .space = http_connection_space,
    .on_read = http_connection_on_read,
    .on_end = http_connection_on_stream_end,
    .on_written = http_connection_on_written,
    .on_closed = http_connection_on_closed};

void http_connection_accept(void *data, uv_stream_t *socket)
{
    struct http_server *server = data;
    struct http_connection *connection = tg_must_calloc(1, sizeof *connection);
    stream_init(&connection->stream, server->loop, &http_connection_handlers, connection);
    inbound_open(&connection->client, &server->clients, http_connection_advance,
                 http_connection_on_evicted, connection);
    connection->server = server;
    connection->on_plain_port = socket != (uv_stream_t *)&server->listener.sockets[0];
    connection->hook = (struct loop_turn_hook){.run = http_connection_turn, .data = connection};
    listener_add(&server->listener, &connection->entry, connection);
    server->connection_count++;
    connection->deadline_ms = loop_now_ms(server->loop) + server->options.head_timeout_ms;
    if (uv_accept(socket, (uv_stream_t *)&connection->stream.tcp) != 0) {
        http_connection_close(connection);
        return;
    }
    tcp_prepare(&connection->stream.tcp);
    tcp_peer(&connection->stream.tcp, connection->peer, sizeof connection->peer);
    connection->account.tcp = &connection->stream.tcp;
    http_connection_reject_excess(server);
    http_connection_update_reading(connection);
}
