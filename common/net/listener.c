/* SPDX-License-Identifier: Apache-2.0 */
/* Listening sockets, the sweep of connections, and shutdown. */
#include "common/net/listener.h"

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/log.h"

static void release_if_closed(struct listener *listener)
{
    if (!listener->closing || listener->socket_count > 0 || listener->entries != NULL)
        return;
    loop_timer_close(listener->sweep);
    loop_timer_close(listener->grace);
    if (listener->closed != NULL)
        listener->closed(listener->closed_data);
    listener->ops->release(listener->server);
}

static void on_socket_closed(uv_handle_t *socket)
{
    struct listener *listener = socket->data;

    listener->socket_count--;
    release_if_closed(listener);
}

static void on_connection(uv_stream_t *socket, int status)
{
    struct listener *listener = socket->data;

    if (status == 0)
        listener->ops->accept(listener->server, socket);
    else
        log_warn(listener->ops->name, "could not accept connection error=%s",
                 log_quote(uv_strerror(status)));
}

static void on_sweep(void *data)
{
    struct listener *listener = data;

    for (struct listener_entry *at = listener->entries; at != NULL; at = at->next)
        listener->ops->sweep(at->connection, loop_now_ms(listener->loop));
    if (listener->entries == NULL)
        loop_timer_stop(listener->sweep);
}

static void visit(struct listener *listener, void (*call)(void *connection))
{
    for (struct listener_entry *at = listener->entries; at != NULL && call != NULL; at = at->next)
        call(at->connection);
}

static void on_grace_over(void *data)
{
    struct listener *listener = data;

    visit(listener, listener->ops->close);
    release_if_closed(listener);
}

static uv_tcp_t *add_socket(struct listener *listener)
{
    TG_CHECK(!listener->closing && listener->socket_count < 2);
    if (listener->socket_count == 0) {
        listener->sweep = loop_timer_open(listener->loop, on_sweep, listener);
        listener->grace = loop_timer_open(listener->loop, on_grace_over, listener);
    }
    uv_tcp_t *socket = &listener->sockets[listener->socket_count++];
    socket->data = listener;
    return socket;
}

int listener_open(struct listener *listener, const char *host, uint16_t port, uint16_t *bound,
                  struct tg_errmsg *msg)
{
    int err = tcp_listen(listener->loop, add_socket(listener), host, port, on_connection,
                         on_socket_closed, bound, msg);
    if (err != 0)
        listener_close(listener, 0, NULL, NULL);
    return err;
}

int listener_share(struct listener *listener, const struct listener *other)
{
    TG_CHECK(!other->stopped);
    for (unsigned i = 0; i < other->socket_count; i++) {
        uv_tcp_t *socket = add_socket(listener);

        if (tcp_listen_again(listener->loop, socket, &other->sockets[i], on_connection) != 0) {
            listener_close(listener, 0, NULL, NULL);
            return TG_IO;
        }
    }
    return 0;
}

void listener_stop(struct listener *listener)
{
    if (listener->stopped)
        return;
    listener->stopped = true;
    for (unsigned i = 0; i < listener->socket_count; i++)
        if (!uv_is_closing((uv_handle_t *)&listener->sockets[i]))
            uv_close((uv_handle_t *)&listener->sockets[i], on_socket_closed);
}

void listener_close(struct listener *listener, uint64_t grace_ms, void (*closed)(void *data),
                    void *data)
{
    TG_CHECK(!listener->closing);
    listener->closing = true;
    listener->closed = closed;
    listener->closed_data = data;
    listener_stop(listener);
    visit(listener, listener->ops->stop);
    /* After listener_stop, nothing may be left whose closing would release the listener. */
    loop_timer_start(listener->grace, listener->entries != NULL ? grace_ms : 0, 0);
}

void listener_add(struct listener *listener, struct listener_entry *entry, void *connection)
{
    if (listener->entries == NULL && listener->ops->sweep != NULL)
        loop_timer_start(listener->sweep, listener->ops->sweep_ms, listener->ops->sweep_ms);
    entry->connection = connection;
    DL_APPEND(listener->entries, entry);
    listener->count++;
    if (listener->gauge != NULL)
        metric_set(listener->gauge, listener->count);
}

void listener_remove(struct listener *listener, struct listener_entry *entry)
{
    DL_DELETE(listener->entries, entry);
    listener->count--;
    if (listener->gauge != NULL)
        metric_set(listener->gauge, listener->count);
    release_if_closed(listener);
}
