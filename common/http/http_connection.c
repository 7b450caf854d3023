/* SPDX-License-Identifier: Apache-2.0 */
/* One HTTP connection: reading requests, writing responses, and lingering close. */
#include "common/http/http_internal.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/http/http_response.h"
#include "common/net/log_throttle.h"
#include "common/net/tcp.h"

static void http_connection_update_reading(struct http_connection *connection);

static uint64_t http_connection_now(const struct http_connection *connection)
{
    return loop_now_ms(connection->server->loop);
}

/* ---- closing ---- */

void http_server_maybe_closed(struct http_server *server)
{
    if (!server->closing || !server->listener_closed || server->connections != NULL)
        return;
    loop_timer_close(server->sweep);
    loop_timer_close(server->grace);
    if (server->closed != NULL)
        server->closed(server->closed_data);
    free(server);
}

static void http_connection_on_closed(uv_handle_t *handle)
{
    struct http_connection *connection = handle->data;
    struct http_server *server = connection->server;
    if (connection->next != NULL)
        connection->next->previous = connection->previous;
    if (connection->previous != NULL)
        connection->previous->next = connection->next;
    else
        server->connections = connection->next;
    if (connection->rejected_slot == NULL)
        server->connection_count--;
    else if (*connection->rejected_slot == connection)
        *connection->rejected_slot = NULL;
    buf_close(&connection->in);
    buf_close(&connection->out);
    buf_close(&connection->writing);
    free(connection);
    http_server_maybe_closed(server);
}

static void http_connection_terminate(struct http_connection *connection, bool reset)
{
    if (connection->state == HTTP_CONNECTION_CLOSING)
        return;
    connection->state = HTTP_CONNECTION_CLOSING;
    connection->reading = false;
    loop_turn_hook_remove(connection->server->loop, &connection->hook);
    struct http_exchange *exchange = connection->exchange;
    connection->exchange = NULL;
    if (exchange != NULL) {
        if (!exchange->body_done)
            http_exchange_fail_body(exchange, TG_CLOSED, "connection lost", 0);
        http_exchange_free(exchange);
    }
    reset |= connection->probed; /* a lone "H" and EOF would be a complete HTTP/0.9 response */
    if (!reset || uv_tcp_close_reset(&connection->tcp, http_connection_on_closed) != 0)
        uv_close((uv_handle_t *)&connection->tcp, http_connection_on_closed);
}

void http_connection_close(struct http_connection *connection)
{
    http_connection_terminate(connection, false);
}

static void http_connection_on_shutdown(uv_shutdown_t *request, int status)
{
    (void)request;
    (void)status;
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
    if (uv_shutdown(&connection->shutdown, (uv_stream_t *)&connection->tcp,
                    http_connection_on_shutdown) != 0) {
        http_connection_close(connection);
        return;
    }
    http_connection_update_reading(connection);
}

/* Sends an error response for a request that never reached a handler. */
static void http_connection_reject(struct http_connection *connection, int status,
                                   const char *reason)
{
    log_debug("http", "request refused status=%d reason=%s", status, log_quote(reason));
    size_t len = strlen(reason);
    struct http_response_head response = {.status = status,
                                          .content_type = "text/plain;charset=utf-8",
                                          .framing = HTTP_RESPONSE_LENGTH,
                                          .length = len + 1,
                                          .now = time(NULL)};
    http_response_write_head(&connection->out, &response);
    buf_append(&connection->out, reason, len);
    buf_append_str(&connection->out, "\n");
    connection->state = HTTP_CONNECTION_FINISHING;
    http_connection_wake(connection);
}

/* ---- writing ---- */

static void http_connection_on_write(uv_write_t *request, int status)
{
    struct http_connection *connection = request->data;
    connection->write_busy = false;
    if (connection->state == HTTP_CONNECTION_CLOSING)
        return;
    buf_close(&connection->writing);
    if (status != 0)
        http_connection_close(connection);
    else
        http_connection_wake(connection);
}

static void http_connection_flush(struct http_connection *connection)
{
    struct buf *out = &connection->out;
    if (connection->write_busy)
        return;
    if (out->err != 0) { /* checked first: out may be empty because allocation failed */
        http_connection_close(connection);
        return;
    }
    if (out->len == 0)
        return;
    if (connection->probed) {
        buf_consume(out, 1);
        connection->probed = false;
    }
    uv_stream_t *stream = (uv_stream_t *)&connection->tcp;
    uv_buf_t bytes = uv_buf_init((char *)out->data, (unsigned)out->len);
    int rc = uv_try_write(stream, &bytes, 1);
    if (rc < 0 && rc != UV_EAGAIN) {
        http_connection_close(connection);
        return;
    }
    size_t written = rc > 0 ? (size_t)rc : 0;
    if (written < out->len) {
        connection->writing = *out;
        buf_init(out);
        bytes.base += written;
        bytes.len -= written;
        connection->write.data = connection;
        if (uv_write(&connection->write, stream, &bytes, 1, http_connection_on_write) != 0) {
            http_connection_close(connection);
            return;
        }
        connection->write_busy = true;
        connection->progress_ms = http_connection_now(connection);
        connection->last_unsent = 0;
    } else if (out->capacity > HTTP_OUT_KEEP_BYTES) {
        buf_close(out);
    } else {
        buf_clear(out);
    }
}

/* ---- reading ---- */

static void http_connection_begin_exchange(struct http_connection *connection, const uint8_t *head,
                                           size_t len)
{
    struct http_server *server = connection->server;
    struct http_exchange *exchange = calloc(1, sizeof *exchange + http_head_text_bytes(len));
    if (exchange == NULL) {
        http_connection_close(connection);
        return;
    }
    memcpy(exchange->text, head, len);
    int status = 0;
    const char *reason = NULL;
    if (http_head_parse(&exchange->head, exchange->text, len, &status, &reason) != 0) {
        http_connection_reject(connection, status, reason);
        free(exchange);
        return;
    }
    struct http_request *request = &exchange->head.request;
    memcpy(request->peer, connection->peer, sizeof request->peer);
    exchange->connection = connection;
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

/* Decodes as much of the body as the exchange accepts. Returns the bytes consumed. */
static size_t http_connection_handle_body(struct http_connection *connection, const uint8_t *bytes,
                                          size_t len)
{
    struct http_exchange *exchange = connection->exchange;
    const uint8_t *at = bytes;
    const uint8_t *end = bytes + len;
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
    if (err == TG_INCOMPLETE)
        return skipped;
    if (err != 0) {
        http_connection_reject(connection, connection->scan.status, connection->scan.reason);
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
    if (connection->state == HTTP_CONNECTION_LINGER) {
        if (len >= connection->drain_left)
            http_connection_close(connection);
        else
            connection->drain_left -= len;
        return;
    }
    if (connection->in.len == 0) {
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
    if (!connection->peer_ended || connection->state == HTTP_CONNECTION_FINISHING)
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

static void http_connection_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    (void)suggested;
    struct http_connection *connection = handle->data;
    *buf = uv_buf_init((char *)loop_scratch(connection->server->loop), LOOP_SCRATCH_BYTES);
}

static void http_connection_on_read(uv_stream_t *stream, ssize_t nread, const uv_buf_t *buf)
{
    struct http_connection *connection = stream->data;
    if (connection->state == HTTP_CONNECTION_CLOSING || nread == 0)
        return;
    if (nread == UV_EOF) {
        connection->peer_ended = true;
        http_connection_on_end(connection);
    } else if (nread < 0) {
        http_connection_close(connection);
    } else {
        http_connection_on_bytes(connection, (const uint8_t *)buf->base, (size_t)nread);
    }
    http_connection_update_reading(connection);
}

/* Reads at most one buffer ahead of what can be processed. That detects disconnects, while TCP flow
 * control slows down a client that pipelines or outruns a paused sink. */
static void http_connection_update_reading(struct http_connection *connection)
{
    bool wanted = false;
    if (!connection->peer_ended) {
        if (connection->state == HTTP_CONNECTION_HEAD ||
            connection->state == HTTP_CONNECTION_LINGER)
            wanted = true;
        else if (connection->state == HTTP_CONNECTION_EXCHANGE)
            wanted = connection->in.len == 0 || http_exchange_wants_body(connection->exchange);
    }
    if (wanted == connection->reading || connection->state == HTTP_CONNECTION_CLOSING)
        return;
    connection->reading = wanted;
    if (!wanted)
        uv_read_stop((uv_stream_t *)&connection->tcp);
    else if (uv_read_start((uv_stream_t *)&connection->tcp, http_connection_alloc,
                           http_connection_on_read) != 0)
        http_connection_close(connection);
}

/* ---- end-of-turn processing ---- */

/* Called once the response is written. Returns true if another request may follow. */
static bool http_connection_finish_exchange(struct http_connection *connection)
{
    struct http_exchange *exchange = connection->exchange;
    bool reuse = exchange->keep_alive && exchange->body_done && !connection->server->closing;
    if (connection->peer_ended && connection->in.len == 0)
        reuse = false;
    connection->exchange = NULL;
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
    if (connection->in.len > 0 || (exchange != NULL && http_exchange_wants_body(exchange)))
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
        return !connection->write_busy;
    if (connection->write_busy)
        return false;
    if (connection->state == HTTP_CONNECTION_FINISHING) {
        http_connection_linger(connection);
        return false;
    }
    if (exchange == NULL || !exchange->response_done)
        return false;
    bool reuse = http_connection_finish_exchange(connection);
    return connection->state == HTTP_CONNECTION_FINISHING || (reuse && connection->in.len > 0);
}

static void http_connection_turn(struct loop_turn_hook *hook)
{
    struct http_connection *connection = hook->data;
    while (http_connection_step(connection))
        continue;
    if (connection->state != HTTP_CONNECTION_CLOSING)
        http_connection_update_reading(connection);
}

/* ---- timeouts ---- */

/* libuv does not report EOF or a reset on a socket that is not being read, so query the kernel. */
static int http_connection_tcp_state(const struct http_connection *connection)
{
    uv_os_fd_t fd;
    struct tcp_info info;
    socklen_t len = sizeof info;
    if (uv_fileno((const uv_handle_t *)&connection->tcp, &fd) != 0 ||
        getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
        return TCP_ESTABLISHED;
    return info.tcpi_state;
}

/* EOF after a request body means that the client either half-closed and is waiting, or has gone.
 * Only a write tells them apart, by drawing a reset from a closed socket. Every response starts
 * with "HTTP", so its first byte can be sent before the rest is known. An interim response
 * would not do: HTTP/1.0 has none. The delay keeps prompt responses in one piece. */
static void http_connection_probe(struct http_connection *connection, uint64_t now_ms)
{
    char first = 'H';
    uv_buf_t byte = uv_buf_init(&first, 1);

    if (connection->probe_at_ms == 0)
        connection->probe_at_ms = now_ms + HTTP_PROBE_MS;
    if (now_ms >= connection->probe_at_ms && !connection->probed &&
        connection->exchange->has_sink && !connection->exchange->responded &&
        connection->out.len == 0)
        connection->probed = uv_try_write((uv_stream_t *)&connection->tcp, &byte, 1) == 1;
}

void http_connection_sweep(struct http_connection *connection, uint64_t now_ms)
{
    if (connection->state == HTTP_CONNECTION_CLOSING)
        return;
    if (connection->write_busy) {
        size_t waiting = uv_stream_get_write_queue_size((uv_stream_t *)&connection->tcp);
        if (waiting != connection->last_unsent) {
            connection->last_unsent = waiting;
            connection->progress_ms = now_ms;
        } else if (now_ms - connection->progress_ms > connection->server->options.idle_timeout_ms) {
            http_connection_close(connection);
            return;
        }
    }
    if (connection->state == HTTP_CONNECTION_EXCHANGE) {
        int tcp_state =
            connection->reading ? TCP_ESTABLISHED : http_connection_tcp_state(connection);
        if (tcp_state == TCP_CLOSE_WAIT)
            http_connection_probe(connection, now_ms);
        else if (tcp_state == TCP_CLOSE)
            http_connection_close(connection);
        return;
    }
    if (now_ms < connection->deadline_ms || connection->state == HTTP_CONNECTION_FINISHING)
        return;
    if (connection->state == HTTP_CONNECTION_HEAD && connection->in.len > 0)
        http_connection_reject(connection, 408, "timed out reading the request headers");
    else
        http_connection_close(connection);
}

/* ---- accepting ---- */

/* Every connection over the limit receives a 503. To bound the descriptors in use, each displaces
 * the oldest rejected connection that is still lingering. */
static void http_connection_reject_excess(struct http_connection *connection)
{
    struct http_server *server = connection->server;
    struct http_connection **slot = &server->rejected[server->rejected_total++ % HTTP_REFUSALS_MAX];
    if (*slot != NULL)
        http_connection_close(*slot);
    *slot = connection;
    connection->rejected_slot = slot;
    server->connection_count--;
    if (log_throttle_allow("http limit", "", http_connection_now(connection)))
        log_warn("http", "too many connections http_connections_max=%u rejected_total=%zu",
                 server->options.connections_max, server->rejected_total);
    http_connection_reject(connection, 503, "too many connections");
    http_connection_flush(connection); /* now: it may be displaced within this turn */
}

void http_connection_accept(struct http_server *server)
{
    struct http_connection *connection = calloc(1, sizeof *connection);
    if (connection == NULL || uv_tcp_init(loop_uv(server->loop), &connection->tcp) != 0) {
        free(connection);
        server->accept_pending = true;
        return;
    }
    server->accept_pending = false;
    connection->server = server;
    connection->tcp.data = connection;
    connection->hook = (struct loop_turn_hook){.run = http_connection_turn, .data = connection};
    loop_turn_hook_add(server->loop, &connection->hook);
    connection->next = server->connections;
    if (connection->next != NULL)
        connection->next->previous = connection;
    server->connections = connection;
    server->connection_count++;
    connection->deadline_ms = loop_now_ms(server->loop) + server->options.head_timeout_ms;
    if (uv_accept((uv_stream_t *)&server->listener, (uv_stream_t *)&connection->tcp) != 0) {
        http_connection_close(connection);
        return;
    }
    tcp_prepare(&connection->tcp);
    tcp_peer(&connection->tcp, connection->peer, sizeof connection->peer);
    if (server->connection_count > server->options.connections_max)
        http_connection_reject_excess(connection);
    else
        http_connection_update_reading(connection);
}
