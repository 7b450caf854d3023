/* SPDX-License-Identifier: Apache-2.0 */
/* RPC client: pipelines calls to one address over a link that is opened on demand.
 *
 *   idle ──call──▶ connecting ──handshake──▶ up ──lost──▶ backing off
 *
 * After the backoff it reconnects if calls are waiting, and otherwise becomes idle. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/memory_account.h"
#include "common/net/log_throttle.h"
#include "common/net/resolver.h"
#include "common/rpc/rpc.h"
#include "common/rpc/rpc_call_table.h"
#include "common/rpc/rpc_link.h"

enum {
    RPC_CLIENT_BACKOFF_MIN_MS = 50,
    RPC_CLIENT_BACKOFF_MAX_MS = 1000,
    RPC_CLIENT_WARN_AFTER_MS =
        5000,                      /* shorter outages, such as restarts, are not worth a warning */
    RPC_CLIENT_RERESOLVE_MS = 1000 /* minimum age of a link that rpc_client_reresolve replaces */
};

struct rpc_client_link;

struct rpc_client {
    struct loop *loop;
    char *address;
    char *secret;
    bool by_name;                 /* the address may resolve differently next time */
    struct tg_errmsg unreachable; /* error message for calls that could not be sent */
    struct rpc_client_link *link; /* NULL while idle or backing off */
    struct loop_timer *backoff;
    struct loop_timer *deadline;
    struct loop_turn_hook hook; /* completes the calls in `failed` */
    uint64_t deadline_at_ms;    /* when `deadline` fires; 0 if stopped */
    uint64_t backoff_ms;
    uint64_t fail_fast_ms;  /* 0: calls wait until their deadline */
    uint64_t down_since_ms; /* start of the current outage; 0 if none */
    uint64_t tried_ms;      /* when the last attempt began */
    uint64_t lost_ms;       /* when the last attempt or link failed */
    bool backing_off;
    bool closed;
    atomic_uint refcount; /* one for the owner, one per link */
    struct rpc_call_table table;
    struct rpc_call_list waiting; /* no link yet */
    struct rpc_call_list sent;
    struct rpc_call_list failed; /* completed at the end of the turn */
    size_t waiting_bytes;
};

struct rpc_client_link {
    struct rpc_link link;
    struct rpc_client *client; /* NULL once detached from the client */
    struct rpc_client *owner;  /* holds a reference */
};

static void rpc_client_release(struct rpc_client *client)
{
    if (atomic_fetch_sub(&client->refcount, 1) != 1)
        return;
    free(client->address);
    free(client->secret);
    free(client);
}

/* ---- completion ---- */

/* The call must already be removed from its list and from the table. */
static void rpc_client_finish(struct rpc_call *call, const struct rpc_reply *reply)
{
    call->done(call->data, reply);
    buf_close(&call->header);
    buf_close(&call->payload);
    free(call);
}

static void rpc_client_finish_err(struct rpc_call *call, int err, const char *message)
{
    struct rpc_reply reply = {.err = err, .message = message};
    rpc_client_finish(call, &reply);
}

static void rpc_client_remove_call(struct rpc_client *client, struct rpc_call *call)
{
    if (call->state == RPC_CALL_WAITING)
        client->waiting_bytes -= call->header.len + call->payload.len;
    rpc_call_list_remove(call->state == RPC_CALL_WAITING ? &client->waiting : &client->sent, call);
    rpc_call_table_remove(&client->table, call);
}

static void rpc_client_fail_all(struct rpc_client *client, struct rpc_call_list *list, int err,
                                const char *message)
{
    /* Detach the list first: calls added by the callbacks must not fail. */
    struct rpc_call_list all = *list;
    *list = (struct rpc_call_list){0};
    for (struct rpc_call *call = all.first; call != NULL; call = call->next) {
        if (call->state == RPC_CALL_WAITING)
            client->waiting_bytes -= call->header.len + call->payload.len;
        if (call->state != RPC_CALL_FAILED)
            rpc_call_table_remove(&client->table, call);
    }
    while (all.first != NULL) {
        struct rpc_call *call = all.first;
        rpc_call_list_remove(&all, call);
        rpc_client_finish_err(call, err, message);
    }
}

static void rpc_client_complete_failed(struct loop_turn_hook *hook)
{
    struct rpc_client *client = hook->data;
    atomic_fetch_add(&client->refcount, 1); /* a callback may close the client */
    while (client->failed.first != NULL) {
        struct rpc_call *call = client->failed.first;
        rpc_call_list_remove(&client->failed, call);
        rpc_client_finish_err(call, call->err, call->reason);
    }
    rpc_client_release(client);
}

static void rpc_client_on_deadline(void *data)
{
    struct rpc_client *client = data;
    uint64_t now = loop_now_ms(client->loop);
    struct rpc_call_list expired = {0};
    uint64_t next = UINT64_MAX;
    struct rpc_call_list *lists[] = {&client->waiting, &client->sent};
    for (size_t i = 0; i < 2; i++) {
        struct rpc_call *call = lists[i]->first;
        while (call != NULL) {
            struct rpc_call *following = call->next;
            if (call->deadline_ms <= now) {
                rpc_client_remove_call(client, call);
                rpc_call_list_append(&expired, call);
            } else if (call->deadline_ms < next) {
                next = call->deadline_ms;
            }
            call = following;
        }
    }
    client->deadline_at_ms = 0;
    if (next != UINT64_MAX) {
        client->deadline_at_ms = next;
        loop_timer_start(client->deadline, next - now, 0);
    }
    atomic_fetch_add(&client->refcount, 1); /* a callback may close the client */
    while (expired.first != NULL) {
        struct rpc_call *call = expired.first;
        rpc_call_list_remove(&expired, call);
        if (call->state == RPC_CALL_WAITING)
            rpc_client_finish_err(call, TG_UNREACHABLE, client->unreachable.text);
        else
            rpc_client_finish_err(call, TG_TIMEOUT, "timed out waiting for the response");
    }
    rpc_client_release(client);
}

static void rpc_client_watch_deadline(struct rpc_client *client, uint64_t deadline_ms)
{
    if (client->deadline_at_ms != 0 && client->deadline_at_ms <= deadline_ms)
        return;
    uint64_t now = loop_now_ms(client->loop);
    client->deadline_at_ms = deadline_ms;
    loop_timer_start(client->deadline, deadline_ms > now ? deadline_ms - now : 0, 0);
}

/* ---- the link ---- */

static void rpc_client_send(struct rpc_client *client, struct rpc_call *call)
{
    struct rpc_frame frame = {.type = call->type, .id = call->id};
    call->state = RPC_CALL_SENT;
    rpc_call_list_append(&client->sent, call);
    rpc_link_send(&client->link->link, &frame, &call->header, &call->payload);
}

static bool rpc_client_should_fail_fast(const struct rpc_client *client)
{
    return client->fail_fast_ms > 0 && client->down_since_ms > 0 &&
           loop_now_ms(client->loop) - client->down_since_ms >= client->fail_fast_ms;
}

/* True if the current attempt has also exceeded the limit: the peer is not merely restarting. */
static bool rpc_client_is_unresponsive(const struct rpc_client *client)
{
    return rpc_client_should_fail_fast(client) && client->link != NULL && !client->link->link.up &&
           loop_now_ms(client->loop) - client->tried_ms >= client->fail_fast_ms;
}

/* The peer may have recovered and be needed for a quorum, so a new call shortens the backoff to the
 * minimum instead of failing on the strength of an earlier attempt. */
static void rpc_client_shorten_backoff(struct rpc_client *client)
{
    uint64_t elapsed = loop_now_ms(client->loop) - client->lost_ms;

    if (client->backing_off && rpc_client_should_fail_fast(client))
        loop_timer_start(
            client->backoff,
            elapsed < RPC_CLIENT_BACKOFF_MIN_MS ? RPC_CLIENT_BACKOFF_MIN_MS - elapsed : 0, 0);
}

static void rpc_client_set_error(struct rpc_client *client, const char *reason)
{
    tg_fail(&client->unreachable, TG_UNREACHABLE, "%s cannot be reached: %s", client->address,
            reason);
}

static void rpc_client_disconnect(struct rpc_client *client)
{
    if (client->link == NULL)
        return;
    client->link->client = NULL;
    rpc_link_close(&client->link->link);
    client->link = NULL;
}

void rpc_client_reresolve(struct rpc_client *client)
{
    if (client->by_name && rpc_client_connected(client) && client->sent.first == NULL &&
        loop_now_ms(client->loop) - client->tried_ms >= RPC_CLIENT_RERESOLVE_MS)
        rpc_client_disconnect(client);
}

void rpc_client_end_backoff(struct rpc_client *client)
{
    if (client->backing_off)
        loop_timer_start(client->backoff, 0, 0);
}

static void rpc_client_on_up(void *data)
{
    struct rpc_client_link *link = data;
    struct rpc_client *client = link->client;
    if (client == NULL)
        return;
    client->backoff_ms = 0;
    client->down_since_ms = 0;
    rpc_client_set_error(client, "timed out connecting");
    while (client->waiting.first != NULL) {
        struct rpc_call *call = client->waiting.first;
        rpc_call_list_remove(&client->waiting, call);
        client->waiting_bytes -= call->header.len + call->payload.len;
        rpc_client_send(client, call);
    }
}

static void rpc_client_on_frame(void *data, const struct rpc_frame *frame, uint8_t *body)
{
    struct rpc_client_link *link = data;
    struct rpc_client *client = link->client;
    struct rpc_call *call = client == NULL ? NULL : rpc_call_table_find(&client->table, frame->id);
    /* Late responses have no matching call and are ignored. */
    if (call != NULL && call->state == RPC_CALL_SENT && (frame->flags & RPC_FRAME_REPLY) != 0) {
        struct tg_errmsg msg;
        rpc_error_decode(frame, &msg);
        struct rpc_reply reply = {frame->err, frame->header, frame->payload, msg.text, &msg};
        rpc_client_remove_call(client, call);
        if (reply.err == TG_FENCED || reply.err == TG_NOT_LEADER)
            rpc_client_reresolve(client);
        rpc_client_finish(call, &reply);
    }
    memory_free(body);
}

static void rpc_client_on_written(void *data)
{
    (void)data;
}

static void rpc_client_on_lost(void *data, int err, const char *reason)
{
    struct rpc_client_link *link = data;
    struct rpc_client *client = link->client;
    if (client == NULL)
        return;
    link->client = NULL;
    client->link = NULL;
    client->backoff_ms =
        client->backoff_ms == 0 ? RPC_CLIENT_BACKOFF_MIN_MS : client->backoff_ms * 2;
    if (client->backoff_ms > RPC_CLIENT_BACKOFF_MAX_MS)
        client->backoff_ms = RPC_CLIENT_BACKOFF_MAX_MS;
    client->backing_off = true;
    client->lost_ms = loop_now_ms(client->loop);
    if (client->down_since_ms == 0)
        client->down_since_ms = client->lost_ms;
    loop_timer_start(client->backoff, client->backoff_ms, 0);
    rpc_client_set_error(client, reason);
    bool serious = err == TG_DENIED || err == TG_CORRUPT || err == TG_UNSUPPORTED ||
                   err == TG_NOT_FOUND ||
                   client->lost_ms - client->down_since_ms >= RPC_CLIENT_WARN_AFTER_MS;
    if (serious && log_throttle_allow(reason, client->address, client->lost_ms))
        log_warn("rpc", "connection failed peer=%s error=%s reason=%s", client->address,
                 tg_err_name(err), log_quote(reason));
    else
        log_debug("rpc", "connection lost peer=%s reason=%s", client->address, log_quote(reason));
    atomic_fetch_add(&client->refcount, 1); /* a callback may close the client */
    rpc_client_fail_all(client, &client->sent, TG_CLOSED,
                        "connection lost before the response arrived");
    if (!client->closed && rpc_client_should_fail_fast(client))
        rpc_client_fail_all(client, &client->waiting, TG_UNREACHABLE, client->unreachable.text);
    rpc_client_release(client);
}

static void rpc_client_on_closed(void *data)
{
    struct rpc_client_link *link = data;
    rpc_client_release(link->owner);
    free(link);
}

static const struct rpc_link_handlers rpc_client_handlers = {.on_up = rpc_client_on_up,
                                                             .on_frame = rpc_client_on_frame,
                                                             .on_written = rpc_client_on_written,
                                                             .on_lost = rpc_client_on_lost,
                                                             .on_closed = rpc_client_on_closed};

static void rpc_client_connect(struct rpc_client *client)
{
    struct rpc_client_link *link = tg_must_calloc(1, sizeof *link);
    rpc_link_init(&link->link, client->loop, client->secret, false, &rpc_client_handlers, link);
    link->client = client;
    link->owner = client;
    atomic_fetch_add(&client->refcount, 1);
    client->link = link;
    client->tried_ms = loop_now_ms(client->loop);
    rpc_link_connect(&link->link, client->address);
}

static void rpc_client_on_backoff_end(void *data)
{
    struct rpc_client *client = data;
    client->backing_off = false;
    if (client->waiting.first != NULL)
        rpc_client_connect(client);
}

/* ---- calls ---- */

static void rpc_client_reject(struct rpc_client *client, struct rpc_call *call, int err,
                              const char *reason)
{
    call->state = RPC_CALL_FAILED;
    call->err = err;
    call->reason = reason;
    rpc_call_list_append(&client->failed, call);
    loop_turn_hook_arm(client->loop, &client->hook);
}

static size_t queued_bytes(const struct rpc_client *client)
{
    return client->waiting_bytes + (client->link == NULL ? 0 : client->link->link.queued_bytes);
}

void rpc_client_call_take(struct rpc_client *client, uint16_t type, struct buf *header,
                          struct buf *payload, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct rpc_call *call = tg_must_calloc(1, sizeof *call);
    TG_CHECK(!client->closed);
    call->type = type;
    call->done = done;
    call->data = data;
    if (header != NULL)
        call->header = *header;
    if (payload != NULL)
        call->payload = *payload;
    if (header != NULL)
        buf_init(header);
    if (payload != NULL)
        buf_init(payload);
    size_t bytes = call->header.len + call->payload.len;
    if (call->header.err != 0 || call->payload.err != 0) {
        rpc_client_reject(client, call, TG_NOMEM, "could not build request: out of memory");
    } else if (call->header.len > RPC_HEADER_BYTES_MAX ||
               call->payload.len > RPC_PAYLOAD_BYTES_MAX) {
        rpc_client_reject(client, call, TG_TOO_LARGE, "request exceeds the maximum frame size");
    } else if (queued_bytes(client) + bytes > RPC_QUEUED_BYTES_MAX) {
        rpc_client_reject(client, call, TG_BUSY, "send queue to this node is full");
    } else if (rpc_client_is_unresponsive(client)) {
        rpc_client_reject(client, call, TG_UNREACHABLE, client->unreachable.text);
    } else if (!rpc_call_table_add(&client->table, call)) {
        rpc_client_reject(client, call, TG_BUSY, "too many requests in flight to this node");
    } else {
        uint64_t now = loop_now_ms(client->loop);
        call->deadline_ms = timeout_ms > UINT64_MAX - now ? UINT64_MAX - 1 : now + timeout_ms;
        rpc_client_watch_deadline(client, call->deadline_ms);
        if (client->link != NULL && client->link->link.up) {
            rpc_client_send(client, call);
            return;
        }
        call->state = RPC_CALL_WAITING;
        client->waiting_bytes += bytes;
        rpc_call_list_append(&client->waiting, call);
        if (client->link == NULL && !client->backing_off)
            rpc_client_connect(client);
        else
            rpc_client_shorten_backoff(client);
    }
}

void rpc_client_call(struct rpc_client *client, uint16_t type, struct slice header,
                     struct slice payload, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct buf header_copy = BUF_INIT;
    struct buf payload_copy = BUF_INIT;
    buf_append(&header_copy, header.data, header.len);
    buf_append(&payload_copy, payload.data, payload.len);
    rpc_client_call_take(client, type, &header_copy, &payload_copy, timeout_ms, done, data);
}

void rpc_client_set_fail_fast(struct rpc_client *client, uint64_t fail_fast_ms)
{
    client->fail_fast_ms = fail_fast_ms;
}

void rpc_client_reset(struct rpc_client *client, const char *reason)
{
    rpc_client_disconnect(client);
    atomic_fetch_add(&client->refcount, 1); /* a callback may close the client */
    rpc_client_fail_all(client, &client->waiting, TG_UNREACHABLE, reason);
    rpc_client_fail_all(client, &client->sent, TG_CLOSED, reason);
    rpc_client_release(client);
}

void rpc_client_expire(struct rpc_client *client, rpc_done *done, const void *data)
{
    const struct rpc_call_list *lists[] = {&client->waiting, &client->sent};
    for (size_t i = 0; i < 2; i++)
        for (struct rpc_call *call = lists[i]->first; call != NULL; call = call->next)
            if (call->done == done && (data == NULL || call->data == data))
                call->deadline_ms = 0;
    rpc_client_watch_deadline(client, loop_now_ms(client->loop));
}

uint64_t rpc_client_received_ms(const struct rpc_client *client)
{
    return client->link != NULL ? client->link->link.received_ms : 0;
}

const char *rpc_client_address(const struct rpc_client *client)
{
    return client->address;
}

bool rpc_client_connected(const struct rpc_client *client)
{
    return client->link != NULL && client->link->link.up;
}

/* ---- lifecycle ---- */

int rpc_client_open(struct loop *loop, const char *address, const char *secret,
                    struct rpc_client **out, struct tg_errmsg *msg)
{
    char host[HOST_BYTES];
    uint16_t port;
    int err = address_split(address, host, &port, msg);
    if (err != 0)
        return err;
    struct rpc_client *client = tg_must_calloc(1, sizeof *client);
    client->loop = loop;
    client->by_name = resolver_needs_lookup(host);
    client->address = tg_must_strdup(address);
    client->secret = tg_must_strdup(secret);
    client->backoff = loop_timer_open(loop, rpc_client_on_backoff_end, client);
    client->deadline = loop_timer_open(loop, rpc_client_on_deadline, client);
    client->hook = (struct loop_turn_hook){.run = rpc_client_complete_failed, .data = client};
    rpc_call_table_init(&client->table);
    rpc_client_set_error(client, "timed out connecting");
    atomic_store(&client->refcount, 1);
    *out = client;
    return 0;
}

void rpc_client_close(struct rpc_client *client)
{
    if (client == NULL)
        return;
    client->closed = true;
    loop_timer_close(client->backoff);
    loop_timer_close(client->deadline);
    loop_turn_hook_remove(client->loop, &client->hook);
    rpc_client_disconnect(client);
    struct rpc_call_list *lists[] = {&client->failed, &client->sent, &client->waiting};
    for (size_t i = 0; i < 3; i++)
        rpc_client_fail_all(client, lists[i], TG_CANCELED, "RPC client was closed");
    rpc_client_release(client);
}
