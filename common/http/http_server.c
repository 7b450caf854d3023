/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP server: the listener, the timeout sweep and graceful shutdown. */
#include "common/http/http_server.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/http/http_internal.h"

static void sweep_connection(void *connection, uint64_t now_ms)
{
    http_connection_sweep(connection, now_ms);
}

static void close_connection(void *connection)
{
    http_connection_close(connection);
}

static void close_if_idle(void *data)
{
    struct http_connection *connection = data;
    if (connection->state == HTTP_CONNECTION_HEAD && !connection->server->is_shared)
        http_connection_close(connection);
}

static const struct listener_ops LISTENER_OPS = {.name = "http",
                                                 .accept = http_connection_accept,
                                                 .sweep_ms = HTTP_SWEEP_MS,
                                                 .sweep = sweep_connection,
                                                 .stop = close_if_idle,
                                                 .close = close_connection,
                                                 .release = free};

static void http_server_defaults(struct http_server_options *options)
{
    if (options->connections_max == 0)
        options->connections_max = 1024;
    if (options->head_timeout_ms == 0)
        options->head_timeout_ms = 10 * 1000;
    if (options->idle_timeout_ms == 0)
        options->idle_timeout_ms = 60 * 1000;
    if (options->drain_timeout_ms == 0)
        options->drain_timeout_ms = HTTP_DRAIN_MS_MAX;
}

static struct http_server *http_server_new(struct loop *loop,
                                           const struct http_server_options *options,
                                           const struct http_server_handlers *handlers)
{
    struct http_server *server = tg_must_calloc(1, sizeof *server);
    server->loop = loop;
    server->options = *options;
    http_server_defaults(&server->options);
    server->clients = (struct inbound_port){.loop = loop,
                                            .memory = options->memory,
                                            .connections_max = server->options.connections_max};
    server->handlers = *handlers;
    server->listener = (struct listener){.loop = loop, .ops = &LISTENER_OPS, .server = server};
    return server;
}

int http_server_open(struct loop *loop, const struct http_server_options *options,
                     const struct http_server_handlers *handlers, struct http_server **out,
                     struct tg_errmsg *msg)
{
    struct http_server *server = http_server_new(loop, options, handlers);
    int err = listener_open(&server->listener, options->host, options->port, &server->port, msg);
    if (err == 0 && options->plain_port != 0)
        err = listener_open(&server->listener, options->host, options->plain_port,
                            &server->options.plain_port, msg);
    if (err != 0)
        return tg_wrap(msg, err, "HTTP server");
    *out = server;
    return 0;
}

int http_server_share(struct loop *loop, const struct http_server *other,
                      const struct http_server_handlers *handlers, struct http_server **out)
{
    const struct http_server_options options = {.connections_max = HTTP_SHARED_CONNECTIONS_MAX};
    struct http_server *server = http_server_new(loop, &options, handlers);

    server->is_shared = server->no_keep_alive = true;
    int err = listener_share(&server->listener, &other->listener);
    if (err == 0)
        *out = server;
    return err;
}

void http_server_allow_keep_alive(struct http_server *server, bool allow)
{
    server->no_keep_alive = !allow;
}

void http_server_stop_listening(struct http_server *server)
{
    listener_stop(&server->listener);
}

bool http_server_is_busy(const struct http_server *server)
{
    for (const struct listener_entry *at = server->listener.entries; at != NULL; at = at->next) {
        const struct http_connection *connection = at->connection;

        if (connection->exchange != NULL || connection->client.waiter.waiting)
            return true;
    }
    return false;
}

uint16_t http_server_port(const struct http_server *server)
{
    return server->port;
}

size_t http_server_connections(const struct http_server *server)
{
    return server->connection_count;
}

void http_server_close(struct http_server *server, uint64_t grace_ms, void (*closed)(void *data),
                       void *data)
{
    listener_close(&server->listener, grace_ms, closed, data);
}
