/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP server: the listener, the timeout sweep and graceful shutdown. */
#include "common/http/http_server.h"

#include <stdlib.h>
#include <uv.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/http/http_internal.h"
#include "common/net/tcp.h"

static void http_server_listener_closed(uv_handle_t *handle)
{
    struct http_server *server = handle->data;
    server->listener_count--;
    http_server_maybe_closed(server);
}

static void http_server_on_connection(uv_stream_t *listener, int status)
{
    struct http_server *server = listener->data;
    if (status != 0) {
        log_warn("http", "could not accept connection error=%s", log_quote(uv_strerror(status)));
        return;
    }
    if (server->connections == NULL)
        loop_timer_start(server->sweep, HTTP_SWEEP_MS, HTTP_SWEEP_MS);
    http_connection_accept((struct http_listener *)listener);
}

static void http_server_sweep(void *data)
{
    struct http_server *server = data;
    uint64_t now = loop_now_ms(server->loop);
    for (struct http_connection *at = server->connections; at != NULL; at = at->next)
        http_connection_sweep(at, now);
    bool accept_pending = false;
    for (unsigned i = 0; i < server->listener_count && !server->closing; i++) {
        if (server->listeners[i].accept_pending)
            http_connection_accept(&server->listeners[i]);
        accept_pending |= server->listeners[i].accept_pending;
    }
    if (server->connections == NULL && !accept_pending)
        loop_timer_stop(server->sweep);
}

static void http_server_close_all(void *data)
{
    struct http_server *server = data;
    for (struct http_connection *at = server->connections; at != NULL; at = at->next)
        http_connection_close(at);
}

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

static int http_server_listen(struct http_server *server, uint16_t port, uint16_t *bound,
                              struct tg_errmsg *msg)
{
    uv_tcp_t *tcp = &server->listeners[server->listener_count++].tcp;
    tcp->data = server;
    return tcp_listen(server->loop, tcp, server->options.host, port, http_server_on_connection,
                      http_server_listener_closed, bound, msg);
}

static void http_server_stop_listening(struct http_server *server)
{
    server->closing = true;
    for (unsigned i = 0; i < server->listener_count; i++)
        if (!uv_is_closing((uv_handle_t *)&server->listeners[i].tcp))
            uv_close((uv_handle_t *)&server->listeners[i].tcp, http_server_listener_closed);
}

int http_server_open(struct loop *loop, const struct http_server_options *options,
                     const struct http_server_handlers *handlers, struct http_server **out,
                     struct tg_errmsg *msg)
{
    struct http_server *server = tg_must_calloc(1, sizeof *server);
    server->loop = loop;
    server->options = *options;
    http_server_defaults(&server->options);
    server->clients = (struct inbound_port){.loop = loop,
                                            .memory = options->memory,
                                            .connections_max = server->options.connections_max};
    server->handlers = *handlers;
    server->sweep = loop_timer_open(loop, http_server_sweep, server);
    server->grace = loop_timer_open(loop, http_server_close_all, server);
    int err = http_server_listen(server, options->port, &server->port, msg);
    if (err == 0 && options->plain_port != 0)
        err = http_server_listen(server, options->plain_port, &server->options.plain_port, msg);
    if (err != 0) {
        http_server_stop_listening(server);
        return tg_wrap(msg, err, "HTTP server");
    }
    *out = server;
    return 0;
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
    server->closed = closed;
    server->closed_data = data;
    http_server_stop_listening(server);
    for (struct http_connection *at = server->connections; at != NULL; at = at->next)
        if (at->state == HTTP_CONNECTION_HEAD)
            http_connection_close(at);
    loop_timer_start(server->grace, grace_ms, 0);
}
