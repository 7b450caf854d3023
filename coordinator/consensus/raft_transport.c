/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticated TCP links for raft. */
#include "coordinator/consensus/raft_transport.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/log.h"
#include "common/net/auth.h"
#include "common/net/listener.h"
#include "common/net/log_throttle.h"
#include "common/net/tcp.h"
#include "common/rpc/rpc_hello.h"
#include "coordinator/consensus/raft_link.h"

/* What connections have shown about a known server. */
struct raft_transport_route {
    uint64_t id;
    uint32_t failures; /* of connects; selects the address to try next */
};

struct raft_transport {
    struct raft_uv_transport uv; /* uv.impl points back to this struct */
    struct loop *loop;
    struct raft_transport_options options;
    char own_address[ADDRESS_BYTES];
    struct raft_transport_server servers[RAFT_TRANSPORT_SERVERS_MAX];
    uint32_t server_count;
    struct raft_transport_route routes[RAFT_TRANSPORT_SERVERS_MAX];
    uint64_t next_id;
    uint64_t id;
    struct listener listener;
    uint16_t port;
    bool listening; /* the listener is open */
    bool freeing;
    raft_uv_accept_cb accepted;
    raft_uv_transport_close_cb closed;
    struct raft_link *links; /* handshakes in progress, newest first */
    struct raft_transport_stats stats;
};

/* Completes closing: notifies libraft once, and frees the transport if the owner has closed it. */
static void raft_transport_maybe_end(struct raft_transport *transport)
{
    if (transport->listening || transport->links != NULL)
        return;
    raft_uv_transport_close_cb closed = transport->closed;
    transport->closed = NULL;
    bool freeing = transport->freeing;
    if (closed != NULL)
        closed(&transport->uv);
    if (freeing)
        free(transport);
}

static void raft_transport_on_listener_closed(void *data)
{
    struct raft_transport *transport = data;
    transport->listening = false;
    raft_transport_maybe_end(transport);
}

static void raft_transport_shutdown(struct raft_transport *transport)
{
    if (transport->listener.closing)
        return;
    listener_close(&transport->listener, 0, NULL, NULL);
    for (struct raft_link *link = transport->links; link != NULL; link = link->next)
        raft_link_abort(link, TG_CANCELED, "transport is closing");
}

/* ---- admission ---- */

static const struct raft_transport_server *
raft_transport_find(const struct raft_transport *transport, uint64_t id)
{
    for (uint32_t i = 0; i < transport->server_count; i++)
        if (transport->servers[i].id == id)
            return &transport->servers[i];
    return NULL;
}

/* Returns NULL for an unknown server. */
static struct raft_transport_route *raft_transport_route(struct raft_transport *transport,
                                                         uint64_t id)
{
    struct raft_transport_route *unused = NULL;
    if (raft_transport_find(transport, id) == NULL)
        return NULL;
    for (uint32_t i = 0; i < RAFT_TRANSPORT_SERVERS_MAX; i++) {
        if (transport->routes[i].id == id)
            return &transport->routes[i];
        if (raft_transport_find(transport, transport->routes[i].id) == NULL)
            unused = &transport->routes[i];
    }
    TG_CHECK(unused != NULL);
    *unused = (struct raft_transport_route){.id = id};
    return unused;
}

/* After a server has moved, either its configured or its replicated address may be stale, so each
 * failure moves on to the next. The address that a peer announces is never used: a stale copy of a
 * data directory, started anywhere, could then vote in the member's place. `name` is the address in
 * libraft's configuration, which is never updated and is used only for an unknown server. */
static void raft_transport_pick_address(struct raft_transport *transport, uint64_t id,
                                        const char *name, char address[ADDRESS_BYTES])
{
    const struct raft_transport_route *route = raft_transport_route(transport, id);
    const char *candidates[RAFT_TRANSPORT_SERVERS_MAX];
    uint32_t count = 0;
    if (route == NULL) {
        snprintf(address, ADDRESS_BYTES, "%.*s", (int)strcspn(name, "#"), name);
        return;
    }
    for (uint32_t i = 0; i < transport->server_count; i++)
        if (transport->servers[i].id == id)
            candidates[count++] = transport->servers[i].address;
    TG_CHECK(count > 0);
    memcpy(address, candidates[route->failures % count], ADDRESS_BYTES);
}

void raft_transport_set_servers(struct raft_transport *transport,
                                const struct raft_transport_server *servers, uint32_t count,
                                uint64_t next_id)
{
    TG_CHECK(count <= RAFT_TRANSPORT_SERVERS_MAX);
    memcpy(transport->servers, servers, count * sizeof *servers);
    transport->server_count = count;
    transport->next_id = next_id;
}

static const char *raft_transport_marks(const struct raft_transport *transport,
                                        char text[REJECTED_ENTRIES_TEXT_BYTES])
{
    static const struct rejected_entries none;
    return rejected_entries_print(
        transport->options.marks != NULL ? transport->options.marks : &none, text);
}

static int raft_transport_check_marks(const struct raft_transport *transport,
                                      const struct raft_link *link)
{
    const struct raft_transport_options *options = &transport->options;
    char own[REJECTED_ENTRIES_TEXT_BYTES];
    struct rejected_entries theirs;
    if (strcmp(raft_transport_marks(transport, own), link->marks) != 0 &&
        options->on_other_marks != NULL && rejected_entries_parse(link->marks, &theirs) == 0)
        options->on_other_marks(options->data, &theirs);
    if (strcmp(raft_transport_marks(transport, own), link->marks) == 0)
        return 0;
    if (log_throttle_allow("raft marks", link->address, loop_now_ms(transport->loop)))
        log_error("raft", "rejected entries differ peer=%lu here=\"%s\" there=%s",
                  (unsigned long)link->from, own, log_quote(link->marks));
    return TG_CONFLICT;
}

static int raft_transport_check_identity(struct raft_link *link, uint64_t from, uint64_t to)
{
    const struct raft_transport *transport = link->owner;
    if (to != transport->id || from == transport->id || from == 0 ||
        (from < transport->next_id && raft_transport_find(transport, from) == NULL)) {
        if (log_throttle_allow("raft identity", link->peer, loop_now_ms(transport->loop)))
            log_warn("raft", "identity refused peer=%s from=%lu to=%lu here=%lu", link->peer,
                     (unsigned long)from, (unsigned long)to, (unsigned long)transport->id);
        return TG_REFUSED;
    }
    return raft_transport_check_marks(transport, link);
}

static void raft_transport_record_failure(struct raft_transport *transport,
                                          const struct raft_link *link)
{
    struct raft_transport_stats *stats = &transport->stats;
    uint64_t now = loop_now_ms(transport->loop);
    if (!link->accepting) {
        /* A peer that is merely down is reported by the RPC client that polls its status. */
        bool warn = link->err != TG_CANCELED && link->err != TG_CLOSED &&
                    link->err != TG_UNREACHABLE &&
                    log_throttle_allow(link->reason, link->peer, now);
        log_write(warn ? LOG_WARN : LOG_DEBUG, "raft", "connection failed to=%lu peer=%s reason=%s",
                  (unsigned long)link->to, link->peer, log_quote(link->reason));
        stats->connect_failed++;
        return;
    }
    switch (link->err) {
    case TG_CANCELED:
    case TG_CLOSED:
    case TG_UNREACHABLE: /* the TLS handshake, which has its own log line and metric */
        return;
    case TG_DENIED:
        stats->refused_auth++;
        break;
    case TG_REFUSED:
    case TG_CONFLICT:
        stats->refused_identity++;
        break;
    case TG_TIMEOUT:
        stats->refused_timeout++;
        break;
    case TG_BUSY:
        stats->refused_limit++;
        break;
    default:
        stats->refused_malformed++;
        break;
    }
    if (log_throttle_allow(tg_err_name(link->err), link->peer, now))
        log_warn("raft", "link refused peer=%s reason=%s", link->peer, log_quote(link->reason));
}

/* ---- handshake completion ---- */

static void raft_transport_unlink(struct raft_transport *transport, struct raft_link *link)
{
    struct raft_link **at = &transport->links;
    while (*at != link)
        at = &(*at)->next;
    *at = link->next;
}

/* Not an error, because the listed address may be an alias or a proxy. */
static void raft_transport_warn_if_unlisted(const struct raft_transport *transport,
                                            const struct raft_link *link)
{
    for (uint32_t i = 0; i < transport->server_count; i++)
        if (transport->servers[i].id == link->from &&
            strcmp(transport->servers[i].address, link->address) == 0)
            return;
    if (log_throttle_allow("raft unlisted", link->address, loop_now_ms(transport->loop)))
        log_warn("raft",
                 "unlisted address id=%lu address=%s hint=\"if that coordinator has moved, run "
                 "tidegate coordinator set-address and update the coordinators option\"",
                 (unsigned long)link->from, log_quote(link->address));
}

/* Passes the stream to libraft, or reports the failure if it is NULL. */
static void raft_transport_on_link(struct raft_link *link, struct uv_stream_s *stream)
{
    struct raft_transport *transport = link->owner;
    raft_transport_unlink(transport, link);
    if (link->accepting) {
        if (stream != NULL) {
            const struct raft_transport_server *server = raft_transport_find(transport, link->from);
            if (server != NULL)
                raft_transport_warn_if_unlisted(transport, link);
            transport->stats.accepted++;
            transport->accepted(&transport->uv, link->from,
                                server != NULL ? server->address : link->address, stream);
        } else {
            raft_transport_record_failure(transport, link);
        }
    } else {
        int status = 0;
        if (stream == NULL) {
            struct raft_transport_route *route = raft_transport_route(transport, link->to);
            if (route != NULL)
                route->failures++;
            status = link->err == TG_CANCELED ? RAFT_CANCELED : RAFT_NOCONNECTION;
            raft_transport_record_failure(transport, link);
        }
        link->request->cb(link->request, stream, status);
    }
    raft_transport_maybe_end(transport);
}

static struct raft_link *raft_transport_new_link(struct raft_transport *transport, bool accepting)
{
    struct raft_link *link = raft_link_open(transport->loop, transport->options.secret,
                                            transport->options.second_secret, accepting);
    link->owner = transport;
    if (!accepting) {
        memcpy(link->address, transport->own_address, sizeof link->address);
        raft_transport_marks(transport, link->marks);
    }
    link->on_end = raft_transport_on_link;
    link->check_identity = raft_transport_check_identity;
    link->next = transport->links;
    transport->links = link;
    return link;
}

/* Closes the oldest handshake and not the newest, so that idle clients cannot lock out the members. */
static void raft_transport_limit_handshakes(struct raft_transport *transport)
{
    uint32_t count = 0;
    for (struct raft_link *link = transport->links; link != NULL; link = link->next)
        if (link->accepting && !link->ending && ++count > RAFT_TRANSPORT_PENDING_MAX)
            raft_link_abort(link, TG_BUSY, "too many unauthenticated connections");
}

static void raft_transport_accept(void *data, uv_stream_t *socket)
{
    struct raft_transport *transport = data;
    struct raft_link *link = raft_transport_new_link(transport, true);
    int rc = uv_accept(socket, raft_link_stream(link));
    if (rc != 0)
        raft_link_abort(link, TG_CLOSED, uv_strerror(rc));
    else if (transport->accepted == NULL)
        raft_link_abort(link, TG_CLOSED, "raft has not started");
    else
        raft_link_accepted(link, RAFT_TRANSPORT_ACCEPT_MS_MAX);
    raft_transport_limit_handshakes(transport);
}

static const struct listener_ops LISTENER_OPS = {
    .name = "raft", .accept = raft_transport_accept, .release = raft_transport_on_listener_closed};

/* ---- struct raft_uv_transport ---- */

static int raft_transport_init(struct raft_uv_transport *uv, raft_id id, const char *address)
{
    struct raft_transport *transport = uv->impl;
    (void)address;
    transport->id = id;
    return 0;
}

static int raft_transport_listen(struct raft_uv_transport *uv, raft_uv_accept_cb cb)
{
    struct raft_transport *transport = uv->impl;
    transport->accepted = cb;
    return 0;
}

static int raft_transport_connect(struct raft_uv_transport *uv, struct raft_uv_connect *request,
                                  raft_id id, const char *address, raft_uv_connect_cb cb)
{
    struct raft_transport *transport = uv->impl;
    char target[ADDRESS_BYTES];
    raft_transport_pick_address(transport, id, address, target);
    struct raft_link *link = raft_transport_new_link(transport, false);
    request->cb = cb;
    link->request = request;
    link->from = transport->id;
    link->to = id;
    raft_link_connect(link, target, RAFT_TRANSPORT_CONNECT_MS_MAX);
    return 0;
}

static void raft_transport_on_close(struct raft_uv_transport *uv, raft_uv_transport_close_cb cb)
{
    struct raft_transport *transport = uv->impl;
    transport->closed = cb;
    raft_transport_shutdown(transport);
    raft_transport_maybe_end(transport);
}

/* ---- lifecycle ---- */

static int raft_transport_split(const char *address, char host[HOST_BYTES], uint16_t *port,
                                struct tg_errmsg *msg)
{
    size_t len = strlen(address);
    if (len > 2 && strcmp(address + len - 2, ":0") == 0) {
        *port = 0;
        return address_parse_host(address, len - 2, host, msg);
    }
    return address_split(address, host, port, msg);
}

int raft_transport_open(struct loop *loop, const struct raft_transport_options *options,
                        struct raft_transport **out, struct tg_errmsg *msg)
{
    char host[HOST_BYTES];
    uint16_t port;
    int err = raft_transport_split(options->listen_address, host, &port, msg);
    if (err != 0)
        return err;
    struct raft_transport *transport = tg_must_calloc(1, sizeof *transport);
    transport->loop = loop;
    transport->options = *options;
    snprintf(transport->own_address, sizeof transport->own_address, "%s", options->own_address);
    transport->uv.version = 1;
    transport->uv.impl = transport;
    transport->uv.init = raft_transport_init;
    transport->uv.listen = raft_transport_listen;
    transport->uv.connect = raft_transport_connect;
    transport->uv.close = raft_transport_on_close;
    transport->listener =
        (struct listener){.loop = loop, .ops = &LISTENER_OPS, .server = transport};
    transport->listening = true;
    err = listener_open(&transport->listener, host, port, &transport->port, msg);
    if (err != 0) {
        transport->freeing = true;
        return err;
    }
    *out = transport;
    return 0;
}

uint16_t raft_transport_port(const struct raft_transport *transport)
{
    return transport->port;
}

struct raft_uv_transport *raft_transport_uv(struct raft_transport *transport)
{
    return &transport->uv;
}

const struct raft_transport_stats *raft_transport_stats(const struct raft_transport *transport)
{
    return &transport->stats;
}

void raft_transport_close(struct raft_transport *transport)
{
    if (transport == NULL)
        return;
    transport->freeing = true;
    raft_transport_shutdown(transport);
    raft_transport_maybe_end(transport);
}
