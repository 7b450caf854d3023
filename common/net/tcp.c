/* SPDX-License-Identifier: Apache-2.0 */
/* Listening, connecting and socket options for TCP. */
#include "common/net/tcp.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/net/resolver.h"

static void set_port(union socket_address *address, uint16_t port)
{
    if (address->any.sa_family == AF_INET6)
        address->v6.sin6_port = htons(port);
    else
        address->v4.sin_port = htons(port);
}

/* ---- listening ---- */

static uint16_t tcp_bound_port(const uv_tcp_t *handle)
{
    struct sockaddr_storage address;
    int len = sizeof address;
    if (uv_tcp_getsockname(handle, (struct sockaddr *)&address, &len) != 0)
        return 0;
    if (address.ss_family == AF_INET6)
        return ntohs(((struct sockaddr_in6 *)&address)->sin6_port);
    return ntohs(((struct sockaddr_in *)&address)->sin_port);
}

/* Returns a libuv error code. Unlike uv_tcp_bind, a failure leaves the handle without a socket, so
 * that another address family can be tried. */
static int bind_address(uv_tcp_t *handle, const union socket_address *address)
{
    const int on = 1;
    const int off = 0;
    bool ipv6 = address->any.sa_family == AF_INET6;
    int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return uv_translate_sys_error(errno);
    bool ok = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
              (!ipv6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) == 0) &&
              bind(fd, &address->any, ipv6 ? sizeof address->v6 : sizeof address->v4) == 0;
    int rc = ok ? uv_tcp_open(handle, fd) : uv_translate_sys_error(errno);
    if (rc != 0)
        close(fd);
    return rc;
}

int tcp_listen(struct loop *loop, uv_tcp_t *handle, const char *host, uint16_t port,
               uv_connection_cb on_connection, uv_close_cb on_close, uint16_t *bound,
               struct tg_errmsg *msg)
{
    struct resolver_result result;
    char address[ADDRESS_BYTES];
    int rc = UV_EADDRNOTAVAIL;

    TG_CHECK(uv_tcp_init(loop_uv(loop), handle) == 0);
    resolver_resolve(host, &result);
    for (unsigned i = 0; i < result.count && (rc == UV_EADDRNOTAVAIL || rc == UV_EAFNOSUPPORT);
         i++) {
        set_port(&result.addresses[i], port);
        rc = bind_address(handle, &result.addresses[i]);
    }
    if (rc == 0)
        rc = uv_listen((uv_stream_t *)handle, TCP_BACKLOG, on_connection);
    if (rc == 0) {
        *bound = tcp_bound_port(handle);
        return 0;
    }
    uv_close((uv_handle_t *)handle, on_close);
    if (result.count == 0)
        return tg_fail(msg, TG_INVALID, "could not resolve host \"%s\": %s", host, result.error);
    return tg_fail(msg, TG_IO, "could not listen on %s: %s", address_format(address, host, port),
                   uv_strerror(rc));
}

int tcp_listen_again(struct loop *loop, uv_tcp_t *handle, const uv_tcp_t *listening,
                     uv_connection_cb on_connection)
{
    uv_os_fd_t fd;

    TG_CHECK(uv_tcp_init(loop_uv(loop), handle) == 0);
    if (uv_fileno((const uv_handle_t *)listening, &fd) != 0 ||
        (fd = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)) < 0)
        return TG_IO;
    if (uv_tcp_open(handle, fd) != 0) {
        close(fd);
        return TG_IO;
    }
    return uv_listen((uv_stream_t *)handle, TCP_BACKLOG, on_connection) == 0 ? 0 : TG_IO;
}

/* ---- connecting ---- */

enum { ATTEMPT_DELAY_MS = 250 }; /* RFC 8305 section 5 */

struct tcp_dial {
    uv_tcp_t *target;
    tcp_dial_done *done; /* NULL once finished or canceled */
    void *data;
    uint16_t port;
    uint64_t timeout_ms;
    struct resolver_request request;
    uv_async_t resolved;
    uv_timer_t timer; /* the next attempt, or the timeout */
    unsigned started;
    unsigned failed;
    unsigned closing; /* handles left to close before this is freed */
    struct dial_attempt {
        uv_tcp_t tcp;
        uv_connect_t connect;
    } attempts[RESOLVER_ADDRESSES_MAX];
};

static void dial_on_closed(uv_handle_t *handle)
{
    struct tcp_dial *dial = handle->data;
    if (--dial->closing == 0)
        free(dial);
}

void tcp_dial_cancel(struct tcp_dial *dial)
{
    if (dial == NULL)
        return;
    TG_CHECK(dial->done != NULL);
    dial->done = NULL;
    resolver_finish(&dial->request);
    dial->closing = 2 + dial->started;
    uv_close((uv_handle_t *)&dial->resolved, dial_on_closed);
    uv_close((uv_handle_t *)&dial->timer, dial_on_closed);
    for (unsigned i = 0; i < dial->started; i++)
        uv_close((uv_handle_t *)&dial->attempts[i].tcp, dial_on_closed);
}

static void dial_finish(struct tcp_dial *dial, int err, const char *reason)
{
    tcp_dial_done *done = dial->done;
    tcp_dial_cancel(dial);
    done(dial->data, err, reason);
}

/* libuv cannot detach a socket from its handle, so the target gets a duplicate. */
static int move_socket(uv_stream_t *from, uv_tcp_t *to)
{
    uv_os_fd_t fd;
    TG_CHECK(uv_fileno((uv_handle_t *)from, &fd) == 0);
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (copy < 0)
        return uv_translate_sys_error(errno);
    int rc = uv_tcp_open(to, copy);
    if (rc != 0)
        close(copy);
    return rc;
}

static void dial_start_attempt(uv_timer_t *timer);

static void dial_on_connect(uv_connect_t *connect, int status)
{
    struct tcp_dial *dial = connect->data;
    if (dial->done == NULL)
        return;
    if (status == 0)
        status = move_socket(connect->handle, dial->target);
    if (status == 0)
        dial_finish(dial, 0, "");
    else if (++dial->failed == dial->request.result.count)
        dial_finish(dial, TG_UNREACHABLE, uv_strerror(status));
    else if (dial->started < dial->request.result.count)
        uv_timer_start(&dial->timer, dial_start_attempt, 0, 0);
}

static void dial_on_timeout(uv_timer_t *timer)
{
    struct tcp_dial *dial = timer->data;
    if (dial->started == 0)
        dial_finish(dial, TG_NOT_FOUND, "could not resolve host name: timed out");
    else
        dial_finish(dial, TG_UNREACHABLE, "connection timed out");
}

static void dial_start_attempt(uv_timer_t *timer)
{
    struct tcp_dial *dial = timer->data;
    union socket_address *address = &dial->request.result.addresses[dial->started];
    struct dial_attempt *attempt = &dial->attempts[dial->started++];

    if (dial->started < dial->request.result.count)
        uv_timer_start(timer, dial_start_attempt, ATTEMPT_DELAY_MS, 0);
    else
        uv_timer_start(timer, dial_on_timeout, dial->timeout_ms, 0);
    TG_CHECK(uv_tcp_init(timer->loop, &attempt->tcp) == 0);
    attempt->tcp.data = dial;
    attempt->connect.data = dial;
    set_port(address, dial->port);
    int rc = uv_tcp_connect(&attempt->connect, &attempt->tcp, &address->any, dial_on_connect);
    if (rc != 0)
        dial_on_connect(&attempt->connect, rc);
}

static void dial_on_resolved(uv_async_t *async)
{
    struct tcp_dial *dial = async->data;
    struct tg_errmsg msg;

    resolver_finish(&dial->request);
    if (dial->request.result.count > 0) {
        dial_start_attempt(&dial->timer);
        return;
    }
    int err =
        tg_fail(&msg, TG_NOT_FOUND, "could not resolve host name: %s", dial->request.result.error);
    dial_finish(dial, err, msg.text);
}

struct tcp_dial *tcp_dial(uv_tcp_t *handle, const char *address, uint64_t timeout_ms,
                          tcp_dial_done *done, void *data)
{
    struct tcp_dial *dial = tg_must_calloc(1, sizeof *dial);
    char host[HOST_BYTES];

    dial->target = handle;
    dial->done = done;
    dial->data = data;
    dial->timeout_ms = timeout_ms;
    /* Cannot fail: all async handles share the descriptor that loop_open created. */
    TG_CHECK(uv_async_init(handle->loop, &dial->resolved, dial_on_resolved) == 0);
    dial->resolved.data = dial;
    dial->request.done = &dial->resolved;
    uv_timer_init(handle->loop, &dial->timer);
    dial->timer.data = dial;
    if (address_split(address, host, &dial->port, NULL) == 0) {
        uv_update_time(handle->loop); /* stale if the loop is not running yet */
        if (resolver_needs_lookup(host))
            uv_timer_start(&dial->timer, dial_on_timeout, timeout_ms, 0);
        resolver_start(&dial->request, host);
    } else {
        dial->request.result.error = "invalid address";
        uv_async_send(&dial->resolved);
    }
    return dial;
}

/* ---- socket options ---- */

void tcp_prepare(uv_tcp_t *handle)
{
    uv_tcp_nodelay(handle, 1);
}

void tcp_prepare_peer(uv_tcp_t *handle)
{
    tcp_prepare(handle);
    uv_tcp_keepalive(handle, 1, TCP_KEEPALIVE_S);
    uv_os_fd_t fd;
    unsigned limit = TCP_UNACKNOWLEDGED_MS;
    if (uv_fileno((uv_handle_t *)handle, &fd) == 0)
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &limit, sizeof limit);
}

void tcp_peer(const uv_tcp_t *handle, char *out, size_t cap)
{
    struct sockaddr_storage address;
    int len = sizeof address;
    out[0] = '\0';
    if (uv_tcp_getpeername(handle, (struct sockaddr *)&address, &len) == 0)
        uv_ip_name((struct sockaddr *)&address, out, cap);
    if (strncmp(out, "::ffff:", 7) == 0)
        memmove(out, out + 7, strlen(out + 7) + 1);
}
