/* SPDX-License-Identifier: Apache-2.0 */
/* The listening sockets of a server and the list of its connections, with their timeouts and the order of
 * shutdown. Which connections to admit is the server's decision; for clients, see inbound.h.
 *
 * Loop thread only. */
#ifndef TG_COMMON_NET_LISTENER_H
#define TG_COMMON_NET_LISTENER_H

#include "common/base/metrics.h"
#include "common/net/tcp.h"

/* The callbacks for a connection are optional, and must not call listener_remove before they return. */
struct listener_ops {
    const char *name;                                  /* the module in log messages */
    void (*accept)(void *server, uv_stream_t *socket); /* must call uv_accept */
    uint64_t sweep_ms;
    void (*sweep)(void *connection, uint64_t now_ms); /* closes it if it has timed out */
    void (*stop)(void *connection);                   /* the server is closing */
    void (*close)(void *connection);                  /* and the grace period is over */
    void (*release)(void *server);                    /* the last call; may free the listener */
};

/* Embedded in a connection. */
struct listener_entry {
    void *connection;
    struct listener_entry *prev, *next;
};

/* The owner sets the first four members and zeroes the rest, of which it may read the next four. */
struct listener {
    struct loop *loop;
    const struct listener_ops *ops;
    void *server;
    struct metric *gauge;           /* of `count`; optional */
    uv_tcp_t sockets[2];            /* in the order of listener_open */
    struct listener_entry *entries; /* oldest first */
    unsigned count;
    bool closing;
    bool stopped;          /* it accepts no connections */
    unsigned socket_count; /* not yet closed */
    struct loop_timer *sweep, *grace;
    void (*closed)(void *data);
    void *closed_data;
};

/* Listens as tcp_listen does; call it again for a second port. A failure closes the listener. */
int listener_open(struct listener *listener, const char *host, uint16_t port, uint16_t *bound,
                  struct tg_errmsg *msg);
/* Instead of listener_open: accepts from the sockets of a listener on another loop, which must not
 * be running. A failure, TG_IO, closes the listener. */
int listener_share(struct listener *listener, const struct listener *other);
/* Stops listening, and leaves the connections alone. May be repeated. */
void listener_stop(struct listener *listener);
/* Stops listening. On a later turn, once all connections are removed, calls `closed` (optional), then `release`. */
void listener_close(struct listener *listener, uint64_t grace_ms, void (*closed)(void *data),
                    void *data);

void listener_add(struct listener *listener, struct listener_entry *entry, void *connection);
/* Call when the connection's socket has closed. It may release the server. */
void listener_remove(struct listener *listener, struct listener_entry *entry);

#endif
