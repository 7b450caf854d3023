/* SPDX-License-Identifier: Apache-2.0 */
/* A call either has one attempt in flight or waits on its timer: for the backoff after a failed
 * attempt, or for its deadline while no leader is known. Finding a new leader wakes waiting calls
 * and abandons attempts at the old one, which may never respond.
 *
 * All calls share one discovery. It probes the coordinators in turn with MSG_STATUS and follows
 * their hints until one reports itself as leader. With hooks, it polls the hook instead. */
#include "common/leader/leader_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/net/log_throttle.h"
#include "common/proto/message.h"
#include "common/proto/msg_status.h"

enum {
    BACKOFF_MS_MIN = 5,
    BACKOFF_MS_MAX = 200,
    HOOK_POLL_MS = 5,   /* while no leader is known */
    HOOK_WATCH_MS = 50, /* otherwise; a long poll is always in flight, so this runs all the time */
    PROBE_TIMEOUT_MS = 500,
    ANY_TIMEOUT_MS = 1000,
    CONNECT_TIMEOUT_MS = 250, /* replaces the two above if the peer is not connected */
    CUT_OFF_MS = 2000,        /* outlasts a reconnection, and a follower's view of a dead leader */
    WITNESS_MS = 1500,        /* how long another node's report counts */
    CONTACT_MS = 1000,        /* two heartbeats */
    SUSPECT_MS = 1000         /* hints that name an unresponsive peer are ignored for this long */
};

/* A target is an index into leader_client.peers, NO_PEER or LOCAL_PEER. */
enum { PEERS_MAX = 2 * COORDINATORS_MAX, NO_PEER = -1, LOCAL_PEER = -2 };

/* Separate from the call because a response can arrive after the call has moved on. */
struct attempt {
    struct call *call; /* NULL once abandoned */
};

struct call {
    struct leader_client *client;
    struct call *prev, *next;
    uint16_t type;
    struct buf header;
    uint64_t deadline_ms;
    uint64_t attempt_ms;
    uint64_t backoff_ms;
    int rejected;             /* error to complete with instead of sending */
    bool may_have_applied;    /* some attempt's outcome is unknown */
    int target;               /* of the latest attempt; NO_PEER while waiting for a leader */
    struct attempt *attempt;  /* NULL while waiting */
    struct loop_timer *timer; /* created on first use */
    rpc_done *done;
    void *data;

    /* First phase of leader_client_call_any(). */
    int peers_left;      /* including the current target */
    uint64_t timeout_ms; /* starts when this phase ends */
    bool was_busy; /* a coordinator asked for a retry, so a follower does not have the last word */
    int follower_err; /* reported if no other coordinator knows better */
    struct tg_errmsg follower_msg;
};

struct leader_client {
    struct loop *loop;
    char *secret;
    struct leader_hooks hooks;
    bool shut_down;
    struct call *calls;
    uint32_t call_count;

    struct rpc_client *peers[PEERS_MAX];
    uint64_t suspect_until_ms[PEERS_MAX];
    int peer_count;
    int leader;

    struct msg_status probe;
    bool exclusive;

    bool discovering;
    int probed; /* peer being probed, or the next one to probe */
    int probes; /* sent in this round */
    uint64_t discovery_backoff_ms;
    struct loop_timer *discovery_timer;
    struct { /* the period of this discovery in which others have reached one leader */
        uint64_t term, first_ms, last_ms;
        uint64_t leader; /* 0 if it is not known */
    } witnessed;
};

static uint64_t min_ms(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- Peers ---- */

static int find_peer(const struct leader_client *c, const char *address)
{
    for (int i = 0; i < c->peer_count; i++)
        if (strcmp(rpc_client_address(c->peers[i]), address) == 0)
            return i;
    return NO_PEER;
}

/* Returns a free slot, or that of a peer that is not listed, the leader or being probed. */
static int find_slot(const struct leader_client *c, const char (*addresses)[ADDRESS_BYTES],
                     uint32_t count)
{
    if (c->peer_count < PEERS_MAX)
        return c->peer_count;
    for (int i = 0; i < c->peer_count; i++) {
        bool needed = i == c->leader || i == c->probed;

        for (uint32_t j = 0; j < count && !needed; j++)
            needed = strcmp(addresses[j], rpc_client_address(c->peers[i])) == 0;
        if (!needed)
            return i;
    }
    return NO_PEER;
}

static bool add_peer(struct leader_client *c, int slot, const char *address)
{
    struct rpc_client *peer;

    if (slot == NO_PEER || rpc_client_open(c->loop, address, c->secret, &peer, NULL) != 0)
        return false;
    struct rpc_client *evicted = c->peers[slot];
    c->peers[slot] = peer;
    c->suspect_until_ms[slot] = 0;
    if (evicted == NULL)
        c->peer_count++;
    log_info("leader_client", "added coordinator=%s", address);
    rpc_client_close(evicted); /* last, because it runs callbacks */
    return true;
}

bool leader_client_learn(struct leader_client *c, const char (*addresses)[ADDRESS_BYTES],
                         uint32_t count)
{
    bool added = false;

    for (uint32_t i = 0; i < count && !c->shut_down; i++)
        if (find_peer(c, addresses[i]) == NO_PEER)
            added |= add_peer(c, find_slot(c, addresses, count), addresses[i]);
    return added;
}

/* ---- Waiting and completion ---- */

static void on_call_timer(void *data);

static void retry_after(struct call *call, uint64_t ms)
{
    TG_CHECK(call->attempt == NULL);
    if (call->timer == NULL)
        call->timer = loop_timer_open(call->client->loop, on_call_timer, call);
    loop_timer_start(call->timer, ms, 0);
}

static void start_deadline(struct call *call)
{
    uint64_t now = loop_now_ms(call->client->loop);

    call->deadline_ms = now + min_ms(call->timeout_ms, UINT64_MAX - now);
}

static uint64_t time_left(const struct call *call)
{
    return call->deadline_ms - min_ms(call->deadline_ms, loop_now_ms(call->client->loop));
}

static void abandon_attempt(struct call *call)
{
    if (call->attempt == NULL)
        return;
    call->attempt->call = NULL;
    call->attempt = NULL;
    call->may_have_applied = true;
}

static void complete(struct call *call, const struct rpc_reply *reply)
{
    DL_DELETE(call->client->calls, call);
    call->client->call_count--;
    loop_timer_close(call->timer);
    abandon_attempt(call);
    call->done(call->data, reply);
    buf_close(&call->header);
    free(call);
}

static void fail(struct call *call, int err, const struct tg_errmsg *msg)
{
    complete(call, &(struct rpc_reply){.err = err, .message = msg->text, .error = msg});
}

static void cancel(struct call *call)
{
    fail(call, TG_CANCELED, TG_ERRMSG("node is shutting down"));
}

/* ---- Discovery ---- */

bool leader_client_is_cut_off(const struct leader_client *c)
{
    if (c->hooks.is_cut_off != NULL)
        return *c->hooks.is_cut_off;
    return c->witnessed.last_ms - c->witnessed.first_ms >= CUT_OFF_MS &&
           loop_now_ms(c->loop) - c->witnessed.last_ms <= WITNESS_MS;
}

static void end_calls_if_cut_off(struct leader_client *c)
{
    if (!leader_client_is_cut_off(c))
        return;
    for (struct call *call = c->calls; call != NULL; call = call->next) {
        if (call->peers_left > 0 || (call->attempt != NULL && call->target == LOCAL_PEER))
            continue;
        abandon_attempt(call);
        retry_after(call, 0);
    }
}

/* Notes that another node reaches a leader. `leader` and `term` are 0 if they are not known. */
static void record_witness(struct leader_client *c, uint64_t leader, uint64_t term)
{
    const uint64_t now = loop_now_ms(c->loop);

    if (term != c->witnessed.term || now - c->witnessed.last_ms > WITNESS_MS)
        c->witnessed.first_ms = now;
    c->witnessed.leader = leader;
    c->witnessed.term = term;
    c->witnessed.last_ms = now;
    end_calls_if_cut_off(c);
}

static bool is_in_contact(const struct leader_client *c, int peer)
{
    return loop_now_ms(c->loop) - rpc_client_received_ms(c->peers[peer]) < CONTACT_MS;
}

bool leader_client_reaches_leader(const struct leader_client *c)
{
    return c->leader >= 0 && is_in_contact(c, c->leader);
}

static int count_contacts(const struct leader_client *c)
{
    int contacts = 0;

    for (int i = 0; i < c->peer_count; i++)
        contacts += is_in_contact(c, i);
    return contacts;
}

void leader_client_suspect_own_links(struct leader_client *c)
{
    if (c->discovering && count_contacts(c) == 0)
        record_witness(c, 0, 0);
}

/* Keeps the witnessed leader and term. A coordinator in the domain may still report them, and each change
 * of the term would restart the wait after which this node counts as cut off. */
void leader_client_suspect_own_domain(struct leader_client *c)
{
    if (c->discovering && 2 * count_contacts(c) <= c->peer_count)
        record_witness(c, c->witnessed.leader, c->witnessed.term);
}

static void set_leader(struct leader_client *c, int leader)
{
    c->leader = leader;
    if (leader == NO_PEER)
        return;
    memset(&c->witnessed, 0, sizeof c->witnessed);
    for (struct call *call = c->calls; call != NULL; call = call->next) {
        bool runs_locally = call->attempt != NULL && call->target == LOCAL_PEER;

        if (call->target == leader || call->peers_left > 0 || runs_locally)
            continue;
        abandon_attempt(call);
        call->backoff_ms = BACKOFF_MS_MIN;
        retry_after(call, 0);
    }
}

static void poll_hook(struct leader_client *c)
{
    const char *address = c->hooks.leader(c->hooks.data);
    int leader = address == NULL ? NO_PEER : LOCAL_PEER;

    if (address != NULL && address[0] != '\0') {
        if (find_peer(c, address) == NO_PEER)
            add_peer(c, find_slot(c, NULL, 0), address);
        leader = find_peer(c, address);
    }
    if (leader != c->leader)
        set_leader(c, leader);
}

/* The leader may have joined the cluster after this node last saw the member list. */
static void learn_from_status(struct leader_client *c, const struct msg_status_reply *status)
{
    char addresses[COORDINATORS_MAX + 1][ADDRESS_BYTES];
    uint32_t count = 0;

    for (uint32_t i = 0; i < status->coordinators.count; i++)
        if (status->coordinators.list[i].rpc[0] != '\0')
            memcpy(addresses[count++], status->coordinators.list[i].rpc, ADDRESS_BYTES);
    if (status->leader_rpc[0] != '\0')
        memcpy(addresses[count++], status->leader_rpc, ADDRESS_BYTES);
    leader_client_learn(c, addresses, count);
}

void leader_client_set_cluster(struct leader_client *c, const char *uuid, bool exclusive)
{
    snprintf(c->probe.cluster_uuid, sizeof c->probe.cluster_uuid, "%s", uuid);
    c->exclusive = exclusive && uuid[0] != '\0';
}

static bool is_other_cluster(const struct leader_client *c, struct rpc_client *peer,
                             const struct msg_status_reply *status)
{
    if (!c->exclusive || status->cluster_uuid[0] == '\0' ||
        strcmp(status->cluster_uuid, c->probe.cluster_uuid) == 0)
        return false;
    if (log_throttle_allow("other cluster", rpc_client_address(peer), loop_now_ms(c->loop)))
        log_error("leader_client", "other_cluster coordinator=%s uuid=%s own=%s hint=%s",
                  rpc_client_address(peer), log_quote(status->cluster_uuid), c->probe.cluster_uuid,
                  "\"this node keeps its data and waits; see 'All coordinators lost' in "
                  "docs/operate/runbook.md\"");
    rpc_client_reresolve(peer);
    return true;
}

static void on_probe_reply(void *data, const struct rpc_reply *reply);

static void probe(struct leader_client *c)
{
    struct rpc_client *peer = c->peers[c->probed];
    struct buf header = BUF_INIT;

    c->probes++;
    msg_status_encode(&c->probe, &header);
    rpc_client_call(peer, MSG_STATUS, header.err == 0 ? buf_slice(&header) : slice_of(NULL, 0),
                    slice_of(NULL, 0),
                    rpc_client_connected(peer) ? PROBE_TIMEOUT_MS : CONNECT_TIMEOUT_MS,
                    on_probe_reply, c);
    buf_close(&header);
}

static void on_probe_reply(void *data, const struct rpc_reply *reply)
{
    struct leader_client *c = data;
    struct msg_status_reply status;
    uint64_t now = loop_now_ms(c->loop);
    int peer = c->probed;
    int hint = NO_PEER;

    if (c->shut_down)
        return;
    if (reply->err != 0 || msg_status_reply_decode(reply->header, &status) != 0 ||
        is_other_cluster(c, c->peers[peer], &status)) {
        c->suspect_until_ms[peer] = now + SUSPECT_MS;
    } else {
        c->suspect_until_ms[peer] = 0;
        learn_from_status(c, &status);
        /* A leader that has restarted no longer leads, but its followers name it until their election
         * timeout. A node that reaches it is not cut off. */
        if (status.coordinator != 0 && status.coordinator == c->witnessed.leader)
            memset(&c->witnessed, 0, sizeof c->witnessed);
        if (link_is_up(vitals_link(&status.vitals, false, status.leader)))
            record_witness(c, status.leader, status.term);
        if (status.leader != 0 && status.leader == status.coordinator)
            set_leader(c, peer);
        else if (status.leader != 0 && c->probes < 2 * c->peer_count) /* hints can form a cycle */
            hint = find_peer(c, status.leader_rpc);
        if (hint == peer) /* a follower responded at the leader's address */
            rpc_client_reresolve(c->peers[peer]);
    }
    /* Advance on success too: the next discovery should try the failed leader last. */
    c->probed = (peer + 1) % c->peer_count;
    if (c->leader != NO_PEER) {
        log_debug("leader_client", "leader=%s", rpc_client_address(c->peers[peer]));
        c->discovering = false;
    } else if (hint != NO_PEER && hint != peer && now >= c->suspect_until_ms[hint]) {
        c->probed = hint;
        probe(c);
    } else if (c->probes < c->peer_count) {
        probe(c);
    } else {
        c->probes = 0;
        loop_timer_start(c->discovery_timer, c->discovery_backoff_ms, 0);
        c->discovery_backoff_ms = min_ms(2 * c->discovery_backoff_ms, BACKOFF_MS_MAX);
    }
}

static void continue_discovery(void *data)
{
    struct leader_client *c = data;

    c->discovering = (c->calls != NULL || leader_client_is_cut_off(c)) && !c->shut_down;
    if (!c->discovering)
        return;
    if (c->hooks.leader == NULL) {
        probe(c);
        return;
    }
    poll_hook(c);
    end_calls_if_cut_off(c);
    loop_timer_start(c->discovery_timer, c->leader == NO_PEER ? HOOK_POLL_MS : HOOK_WATCH_MS, 0);
}

/* Updates c->leader and starts discovery if needed. A disconnected leader is not waited for: the
 * other coordinators know its successor long before an attempt would time out. */
static void locate_leader(struct leader_client *c)
{
    if (c->hooks.leader != NULL)
        poll_hook(c);
    else if (c->leader != NO_PEER && rpc_client_connected(c->peers[c->leader]))
        return;
    else
        c->leader = NO_PEER;
    if (c->discovering)
        return;
    c->probes = 0;
    c->discovery_backoff_ms = BACKOFF_MS_MIN;
    continue_discovery(c);
}

/* ---- Attempts ---- */

static void send_to(struct call *call, int target, uint64_t timeout_ms);

static void send_to_any(struct call *call, int peer)
{
    send_to(call, peer,
            rpc_client_connected(call->client->peers[peer]) ? ANY_TIMEOUT_MS : CONNECT_TIMEOUT_MS);
}

static void send_to_leader(struct call *call)
{
    struct leader_client *c = call->client;

    call->target = NO_PEER;
    locate_leader(c);
    if (leader_client_is_cut_off(c))
        retry_after(call, 0);
    else if (c->leader == NO_PEER)
        retry_after(call, time_left(call));
    else
        send_to(call, c->leader, min_ms(call->attempt_ms, time_left(call)));
}

static void handle_any_reply(struct call *call, const struct rpc_reply *reply)
{
    struct leader_client *c = call->client;

    if ((reply->err == TG_NOT_FOUND || reply->err == TG_NOT_YET) && call->target != c->leader) {
        /* This follower may be lagging. */
        call->follower_err = tg_fail_with(&call->follower_msg, reply->err, RPC_ERRMSG(reply));
    } else if (!tg_err_retry_at_leader(reply->err)) {
        complete(call, reply);
        return;
    }
    call->was_busy |= reply->err == TG_BUSY;
    if (--call->peers_left > 0) {
        send_to_any(call, (call->target + 1) % c->peer_count);
    } else if (call->follower_err != 0 && !call->was_busy) {
        fail(call, call->follower_err, &call->follower_msg);
    } else {
        start_deadline(call);
        retry_after(call, 0);
    }
}

static void handle_leader_reply(struct call *call, const struct rpc_reply *reply)
{
    struct leader_client *c = call->client;
    /* A leader that is out of resources rejects a request without checking for a duplicate, so the
     * rejection says nothing about earlier attempts. */
    bool inconclusive =
        call->may_have_applied && (reply->err == TG_NOSPACE || reply->err == TG_NOMEM);

    if (!tg_err_retry_at_leader(reply->err) && !inconclusive) {
        complete(call, reply);
        return;
    }
    log_debug("leader_client", "retry type=%u error=%s", call->type, tg_err_name(reply->err));
    call->may_have_applied |= tg_err_may_have_applied(reply->err);
    retry_after(call, min_ms(call->backoff_ms, time_left(call)));
    call->backoff_ms = min_ms(2 * call->backoff_ms, BACKOFF_MS_MAX);
    if (c->hooks.leader == NULL && reply->err != TG_BUSY && c->leader == call->target) {
        c->leader = NO_PEER;
        locate_leader(c);
    }
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct attempt *attempt = data;
    struct call *call = attempt->call;

    free(attempt);
    if (call == NULL)
        return;
    call->attempt = NULL;
    if (call->peers_left > 0)
        handle_any_reply(call, reply);
    else
        handle_leader_reply(call, reply);
}

static void on_local_reply(void *attempt, int err, const struct tg_errmsg *msg, struct slice header)
{
    on_reply(attempt,
             &(struct rpc_reply){.err = err, .header = header, .message = msg->text, .error = msg});
}

static void send_to(struct call *call, int target, uint64_t timeout_ms)
{
    struct leader_client *c = call->client;
    struct slice header = slice_of(call->header.data, call->header.len);

    TG_CHECK(call->attempt == NULL);
    call->attempt = tg_must_malloc(sizeof *call->attempt);
    call->attempt->call = call;
    call->target = target;
    if (call->timer != NULL)
        loop_timer_stop(call->timer);
    if (target == LOCAL_PEER)
        c->hooks.dispatch(c->hooks.data, call->type, header, on_local_reply, call->attempt);
    else
        rpc_client_call(c->peers[target], call->type, header, slice_of(NULL, 0), timeout_ms,
                        on_reply, call->attempt);
}

static void on_call_timer(void *data)
{
    struct call *call = data;

    if (call->client->shut_down)
        cancel(call);
    else if (call->rejected == TG_BUSY)
        fail(call, TG_BUSY, TG_ERRMSG("too many requests to the coordinator leader are in flight"));
    else if (call->rejected != 0)
        fail(call, call->rejected, TG_ERRMSG(tg_strerror(call->rejected)));
    else if (leader_client_is_cut_off(call->client) && call->may_have_applied)
        fail(call, TG_UNKNOWN_OUTCOME, TG_ERRMSG(LEADER_CUT_OFF "; the outcome is unknown"));
    else if (leader_client_is_cut_off(call->client))
        fail(call, TG_UNREACHABLE, TG_ERRMSG(LEADER_CUT_OFF));
    else if (time_left(call) > 0)
        send_to_leader(call);
    else if (call->may_have_applied)
        fail(call, TG_UNKNOWN_OUTCOME,
             TG_ERRMSG("the coordinator leader did not respond in time; the outcome is unknown"));
    else
        fail(call, TG_UNREACHABLE,
             TG_ERRMSG("could not reach a coordinator leader in time; check that a majority of the "
                       "coordinators is running"));
}

/* Returns NULL if the call must not be sent; its timer then completes it. */
static struct call *add_call(struct leader_client *c, uint16_t type, struct buf *header,
                             uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct call *call = tg_must_malloc(sizeof *call);

    *call = (struct call){.client = c,
                          .type = type,
                          .header = *header,
                          .timeout_ms = timeout_ms,
                          .attempt_ms = LEADER_ATTEMPT_MS,
                          .backoff_ms = BACKOFF_MS_MIN,
                          .rejected = c->call_count >= LEADER_CALLS_MAX ? TG_BUSY : header->err,
                          .target = NO_PEER,
                          .done = done,
                          .data = data};
    buf_init(header);
    start_deadline(call);
    DL_APPEND(c->calls, call);
    c->call_count++;
    if (!c->shut_down && call->rejected == 0 && timeout_ms > 0)
        return call;
    retry_after(call, 0);
    return NULL;
}

void leader_client_call(struct leader_client *client, uint16_t type, struct buf *header,
                        uint64_t timeout_ms, uint64_t attempt_ms, rpc_done *done, void *data)
{
    struct call *call = add_call(client, type, header, timeout_ms, done, data);

    if (call == NULL)
        return;
    if (attempt_ms != 0)
        call->attempt_ms = attempt_ms;
    send_to_leader(call);
}

void leader_client_call_any(struct leader_client *client, uint16_t type, struct buf *header,
                            uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct call *call = add_call(client, type, header, timeout_ms, done, data);

    TG_CHECK(client->hooks.leader == NULL);
    if (call == NULL)
        return;
    call->peers_left = client->peer_count;
    send_to_any(call, client->leader != NO_PEER ? client->leader : client->probed);
}

/* ---- Lifecycle ---- */

struct leader_client *leader_client_open_local(struct loop *loop, const struct leader_hooks *hooks,
                                               const char *secret)
{
    struct leader_client *c = tg_must_malloc(sizeof *c);

    *c = (struct leader_client){.loop = loop,
                                .secret = tg_must_strdup(secret),
                                .hooks = *hooks,
                                .leader = NO_PEER,
                                .discovery_timer = loop_timer_open(loop, continue_discovery, c)};
    return c;
}

static int add_configured_peers(struct leader_client *c, const char *list, struct tg_errmsg *msg)
{
    while (*(list += strspn(list, ", ")) != '\0') {
        char address[ADDRESS_BYTES];
        int len = (int)strcspn(list, ", ");

        if (c->peer_count == COORDINATORS_MAX)
            return tg_fail(msg, TG_LIMIT, "too many coordinators (limit %d)", COORDINATORS_MAX);
        if (snprintf(address, sizeof address, "%.*s", len, list) >= (int)sizeof address)
            return tg_fail(msg, TG_INVALID, "coordinator address \"%s\" is too long", address);
        int err = rpc_client_open(c->loop, address, c->secret, &c->peers[c->peer_count], msg);
        if (err != 0)
            return err;
        c->peer_count++;
        list += len;
    }
    return c->peer_count > 0 ? 0 : tg_fail(msg, TG_INVALID, "no coordinator address is configured");
}

int leader_client_open(struct loop *loop, const char *addresses, const char *secret,
                       struct leader_client **client, struct tg_errmsg *msg)
{
    *client = leader_client_open_local(loop, &(struct leader_hooks){0}, secret);
    int err = add_configured_peers(*client, addresses, msg);

    if (err != 0) {
        leader_client_close(*client);
        *client = NULL;
    }
    return err;
}

void leader_client_shutdown(struct leader_client *client)
{
    client->shut_down = true;
    while (client->calls != NULL) /* includes calls that the callbacks add */
        cancel(client->calls);
}

void leader_client_close(struct leader_client *client)
{
    if (client == NULL)
        return;
    leader_client_shutdown(client);
    loop_timer_close(client->discovery_timer);
    for (int i = 0; i < client->peer_count; i++)
        rpc_client_close(client->peers[i]);
    free(client->secret);
    free(client);
}
