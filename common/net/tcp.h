/* SPDX-License-Identifier: Apache-2.0 */
/* Listening, connecting and socket options for TCP. Loop thread only. */
#ifndef TG_COMMON_NET_TCP_H
#define TG_COMMON_NET_TCP_H

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/address.h"
#include "common/base/err.h"
#include "common/net/loop.h"

enum {
    TCP_BACKLOG = 1024,
    TCP_KEEPALIVE_S = 5, /* idle time before a peer is probed */
    /* A link between nodes fails when data or probes stay unacknowledged this long. This is how
     * a vanished IP address is detected. */
    TCP_UNACKNOWLEDGED_MS = 10 * 1000
};

/* Initializes handle (keeping handle->data) and listens on the first local address of host; "::"
 * also accepts IPv4. *bound receives the port. Blocks to resolve a name, so call it only at
 * startup. On TG_INVALID or TG_IO the handle is closed with on_close. */
int tcp_listen(struct loop *loop, uv_tcp_t *handle, const char *host, uint16_t port,
               uv_connection_cb on_connection, uv_close_cb on_close, uint16_t *bound,
               struct tg_errmsg *msg);
/* Initializes handle, and accepts from a duplicate of a listening socket. Returns 0 or TG_IO; the
 * caller closes the handle in either case. */
int tcp_listen_again(struct loop *loop, uv_tcp_t *handle, const uv_tcp_t *listening,
                     uv_connection_cb on_connection);

struct tcp_dial;
/* err is 0, TG_NOT_FOUND (the address did not resolve) or TG_UNREACHABLE. reason is valid during
 * the call. */
typedef void tcp_dial_done(void *data, int err, const char *reason);

/* Resolves address afresh and connects handle, which must be initialized and have no socket. All
 * IP addresses are tried, with staggered starts (RFC 8305), and the first to connect is used.
 * timeout_ms applies to resolving and to connecting separately. `done` is called once, never from
 * within this function; the returned object is invalid from then on. */
struct tcp_dial *tcp_dial(uv_tcp_t *handle, const char *address, uint64_t timeout_ms,
                          tcp_dial_done *done, void *data);
/* Abandons a dial without blocking or calling `done`. Accepts NULL. */
void tcp_dial_cancel(struct tcp_dial *dial);

/* Sets TCP_NODELAY on a new connection. */
void tcp_prepare(uv_tcp_t *handle);
/* For links between nodes: also enables keepalive and TCP_UNACKNOWLEDGED_MS. */
void tcp_prepare_peer(uv_tcp_t *handle);
/* Writes the remote IP address to out, or "" if the connection is gone. */
void tcp_peer(const uv_tcp_t *handle, char *out, size_t cap);

#endif
