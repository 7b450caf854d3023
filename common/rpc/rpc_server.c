/* SPDX-License-Identifier: Apache-2.0 */
/* RPC server: accepts connections, passes requests to a handler and sends its responses. */
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/memory_account.h"
#include "common/net/listener.h"
#include "common/net/log_throttle.h"
#include "common/net/tcp.h"
#include "common/rpc/rpc.h"
#include "common/rpc/rpc_link.h"

struct rpc_connection {
    struct rpc_link link;
    struct rpc_server *server;
    struct listener_entry entry;
    struct rpc_request *requests; /* awaiting a response */
    unsigned request_count;
    size_t request_bytes;
};

struct rpc_request {
    struct rpc_connection *connection; /* NULL once the connection has closed */
    struct rpc_request *previous, *next;
    struct rpc_frame frame;
    uint8_t *body;
    struct loop_waiter waiter;
};

struct rpc_server {
    struct loop *loop;
    struct listener listener;
    uint16_t port;
    rpc_handler *handler;
    void *ctx;
    char *secret, *second_secret;
    unsigned connections_max;
    uint64_t bad_frames;
};

/* ---- requests ---- */

uint16_t rpc_request_type(const struct rpc_request *request)
{
    return request->frame.type;
}

struct slice rpc_request_header(const struct rpc_request *request)
{
    return request->frame.header;
}

struct slice rpc_request_payload(const struct rpc_request *request)
{
    return request->frame.payload;
}

void rpc_request_free_body(struct rpc_request *request)
{
    memory_free(request->body);
    request->body = NULL;
    request->frame.header.data = request->frame.payload.data = NULL;
}

static size_t rpc_request_bytes(const struct rpc_request *request)
{
    return request->frame.header.len + request->frame.payload.len;
}

/* Backpressure: stop reading while the peer has too many pending requests or unread responses. */
static void rpc_connection_update_reading(struct rpc_connection *connection)
{
    if (connection->request_count >= RPC_CALLS_MAX ||
        connection->request_bytes > RPC_QUEUED_BYTES_MAX ||
        connection->link.queued_bytes > RPC_QUEUED_BYTES_MAX / 2)
        rpc_link_pause(&connection->link);
    else
        rpc_link_resume(&connection->link);
}

static void rpc_request_unlink(struct rpc_request *request)
{
    struct rpc_connection *connection = request->connection;
    if (request->next != NULL)
        request->next->previous = request->previous;
    if (request->previous != NULL)
        request->previous->next = request->next;
    else
        connection->requests = request->next;
    connection->request_count--;
    connection->request_bytes -= rpc_request_bytes(request);
}

static void rpc_request_send_response(struct rpc_request *request, int err,
                                      const struct tg_errmsg *msg, struct buf *header,
                                      struct buf *payload)
{
    struct rpc_connection *connection = request->connection;
    if (connection != NULL) {
        uint8_t text[RPC_FRAME_TEXT_BYTES_MAX];
        struct rpc_frame frame = {.flags = RPC_FRAME_REPLY,
                                  .type = request->frame.type,
                                  .id = request->frame.id,
                                  .err = err,
                                  .text = rpc_error_encode(err, msg, text)};
        size_t header_len = header == NULL ? 0 : header->len;
        size_t payload_len = payload == NULL ? 0 : payload->len;
        const char *failure = NULL;
        if (header_len > RPC_HEADER_BYTES_MAX || payload_len > RPC_PAYLOAD_BYTES_MAX) {
            frame.err = TG_TOO_LARGE;
            failure = "response exceeds the maximum frame size";
        } else if (connection->link.queued_bytes + header_len + payload_len >
                   RPC_QUEUED_BYTES_MAX) {
            frame.err = TG_BUSY;
            failure = "send queue to the caller is full";
        }
        if (failure != NULL) {
            frame.text = rpc_error_encode(frame.err, TG_ERRMSG(failure), text);
            header = NULL;
            payload = NULL;
        }
        rpc_link_send(&connection->link, &frame, header, payload);
        rpc_request_unlink(request);
        rpc_connection_update_reading(connection);
    }
    memory_free(request->body);
    free(request);
}

void rpc_request_reply_take(struct rpc_request *request, int err, struct buf *header,
                            struct buf *payload)
{
    TG_CHECK_MEMORY((header == NULL || header->err == 0) && (payload == NULL || payload->err == 0));
    rpc_request_send_response(request, err, TG_ERRMSG(""), header, payload);
    if (header != NULL)
        buf_close(header);
    if (payload != NULL)
        buf_close(payload);
}

void rpc_request_reply(struct rpc_request *request, int err, struct slice header,
                       struct slice payload)
{
    struct buf header_copy = BUF_INIT;
    struct buf payload_copy = BUF_INIT;
    if (request->connection != NULL) {
        buf_append(&header_copy, header.data, header.len);
        buf_append(&payload_copy, payload.data, payload.len);
    }
    rpc_request_reply_take(request, err, &header_copy, &payload_copy);
}

void rpc_request_fail(struct rpc_request *request, int err, const char *text)
{
    TG_CHECK(err < 0);
    rpc_request_send_response(request, err, TG_ERRMSG(text == NULL ? "" : text), NULL, NULL);
}

void rpc_request_reply_status(struct rpc_request *request, int err, const struct tg_errmsg *msg,
                              struct slice header)
{
    struct buf copy = BUF_INIT;
    if (request->connection != NULL)
        buf_append(&copy, header.data, header.len);
    TG_CHECK_MEMORY(copy.err == 0);
    rpc_request_send_response(request, err, msg, &copy, NULL);
    buf_close(&copy);
}

void rpc_request_drop(struct rpc_request *request)
{
    rpc_request_fail(request, TG_CANCELED, "request was dropped");
}

/* ---- connections ---- */

static void rpc_connection_detach_requests(struct rpc_connection *connection)
{
    while (connection->requests != NULL) {
        struct rpc_request *request = connection->requests;
        rpc_request_unlink(request);
        request->connection = NULL;
        request->previous = NULL;
        request->next = NULL;
    }
}

static void rpc_connection_on_up(void *data)
{
    (void)data;
}

static void rpc_request_handle(void *data)
{
    struct rpc_request *request = data;
    struct rpc_connection *connection = request->connection;
    if (connection == NULL)
        rpc_request_drop(request);
    else
        connection->server->handler(connection->server->ctx, request);
}

/* One link carries the requests of all clients of another node, so its requests take turns too. */
static void rpc_connection_on_frame(void *data, const struct rpc_frame *frame, uint8_t *body)
{
    struct rpc_connection *connection = data;
    struct rpc_request *request = tg_must_calloc(1, sizeof *request);
    request->connection = connection;
    request->frame = *frame;
    request->body = body;
    request->waiter = (struct loop_waiter){.run = rpc_request_handle, .data = request};
    request->next = connection->requests;
    if (request->next != NULL)
        request->next->previous = request;
    connection->requests = request;
    connection->request_count++;
    connection->request_bytes += rpc_request_bytes(request);
    rpc_connection_update_reading(connection);
    if ((frame->flags & RPC_FRAME_REPLY) != 0)
        rpc_request_fail(request, TG_INVALID, "expected a request, received a response");
    else if (loop_admit(connection->server->loop, LOOP_NODES, &request->waiter))
        rpc_request_handle(request);
}

static void rpc_connection_on_written(void *data)
{
    rpc_connection_update_reading(data);
}

static void rpc_connection_on_lost(void *data, int err, const char *reason)
{
    struct rpc_connection *connection = data;
    rpc_connection_detach_requests(connection);
    if (err == TG_CORRUPT || err == TG_UNSUPPORTED || err == TG_TOO_LARGE || err == TG_DENIED) {
        connection->server->bad_frames++;
        if (log_throttle_allow(reason, connection->link.peer,
                               loop_now_ms(connection->server->loop)))
            log_warn("rpc", "connection refused peer=%s error=%s reason=%s", connection->link.peer,
                     tg_err_name(err), log_quote(reason));
    } else {
        log_debug("rpc", "connection ended peer=%s reason=%s", connection->link.peer,
                  log_quote(reason));
    }
}

static void rpc_connection_on_closed(void *data)
{
    struct rpc_connection *connection = data;
    listener_remove(&connection->server->listener, &connection->entry);
    free(connection);
}

static const struct rpc_link_handlers rpc_connection_handlers = {
    .on_up = rpc_connection_on_up,
    .on_frame = rpc_connection_on_frame,
    .on_written = rpc_connection_on_written,
    .on_lost = rpc_connection_on_lost,
    .on_closed = rpc_connection_on_closed};

/* Closing this one instead of the newest keeps clients without the secret from locking out the nodes. */
static struct rpc_connection *rpc_server_oldest_handshake(const struct rpc_server *server)
{
    for (struct listener_entry *at = server->listener.entries;; at = at->next) {
        struct rpc_connection *connection = at->connection;
        if (!connection->link.up && !connection->link.closing) /* true of the newest */
            return connection;
    }
}

static void rpc_server_accept(void *data, uv_stream_t *socket)
{
    struct rpc_server *server = data;
    struct rpc_connection *connection = tg_must_calloc(1, sizeof *connection);
    rpc_link_init(&connection->link, server->loop, server->secret, true, &rpc_connection_handlers,
                  connection);
    rpc_hello_accept_also(&connection->link.hello, server->second_secret);
    connection->server = server;
    listener_add(&server->listener, &connection->entry, connection);
    if (uv_accept(socket, (uv_stream_t *)&connection->link.stream.tcp) != 0) {
        rpc_link_close(&connection->link);
        return;
    }
    if (server->listener.count > server->connections_max) {
        if (log_throttle_allow("rpc limit", "", loop_now_ms(server->loop)))
            log_warn("rpc", "too many connections limit=%u", server->connections_max);
        rpc_link_close(&rpc_server_oldest_handshake(server)->link);
    }
    if (!connection->link.closing)
        rpc_link_start(&connection->link);
}

/* ---- lifecycle ---- */

static void rpc_connection_stop(void *data)
{
    struct rpc_connection *connection = data;
    rpc_connection_detach_requests(connection);
    rpc_link_close(&connection->link);
}

static void rpc_server_release(void *data)
{
    struct rpc_server *server = data;
    free(server->secret);
    free(server->second_secret);
    free(server);
}

static const struct listener_ops LISTENER_OPS = {.name = "rpc",
                                                 .accept = rpc_server_accept,
                                                 .stop = rpc_connection_stop,
                                                 .release = rpc_server_release};

int rpc_server_open(struct loop *loop, const struct rpc_server_options *options,
                    rpc_handler *handler, void *ctx, struct rpc_server **out, struct tg_errmsg *msg)
{
    struct rpc_server *server = tg_must_calloc(1, sizeof *server);
    server->loop = loop;
    server->handler = handler;
    server->ctx = ctx;
    server->secret = tg_must_strdup(options->secret);
    if (options->second_secret != NULL)
        server->second_secret = tg_must_strdup(options->second_secret);
    server->connections_max = options->connections_max == 0 ? 1024 : options->connections_max;
    server->listener = (struct listener){.loop = loop, .ops = &LISTENER_OPS, .server = server};
    int err = listener_open(&server->listener, options->host, options->port, &server->port, msg);
    if (err != 0)
        return tg_wrap(msg, err, "RPC server");
    *out = server;
    return 0;
}

uint16_t rpc_server_port(const struct rpc_server *server)
{
    return server->port;
}

uint64_t rpc_server_bad_frames(const struct rpc_server *server)
{
    return server->bad_frames;
}

void rpc_server_close(struct rpc_server *server, void (*closed)(void *data), void *data)
{
    listener_close(&server->listener, 0, closed, data);
}
