/* SPDX-License-Identifier: Apache-2.0 */
/* Only the loop changes the list of peers and their pings, so it reads them without the lock. RPC
 * callbacks take the lock, so no RPC function is called with it. */
#include "participant/link/peer_monitor.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/metrics.h"

enum {
    TICK_MS = 100,
    IDLE_AFTER_TICKS = 30, /* without loads and remote reads */
    IDLE_PING_TICKS = 4,
    PINGS_PER_TICK = 16,
    BUSY_FACTOR = 200, /* timers that run 5 ms late double the silence that is tolerated */
    PING_TIMEOUT_MS = 2000,
    /* A slow node gets few rows, so padded pings show whether its bandwidth has returned. */
    PADDING_BYTES = 128 * 1024,
    PADDING_INTERVAL_US = 400 * 1000 /* times the number of participants */
};

_Static_assert((int)RPC_POOL_NODES_MAX >= NODES_MAX, "a pool must not evict a participant");

static struct monitored_peer *find(struct peer_monitor *m, node_id node)
{
    for (uint32_t i = 0; i < m->count; i++)
        if (m->peers[i].verdict.node == node)
            return &m->peers[i];
    return NULL;
}

static uint64_t lateness(uint64_t late_us, uint64_t usual_us)
{
    return latency_is_outlier(late_us, usual_us, LATE_WRITE_US / 2) ? late_us : 0;
}

/* ---- Pings ---- */

static void observe_round_trip(node_id node, uint64_t us)
{
    char id[16];

    snprintf(id, sizeof id, "%u", node);
    metric_observe(metric_histogram("tidegate_peer_round_trip_seconds",
                                    "time of a ping to another participant",
                                    &metric_buckets_latency, &(struct metric_label){"peer", id}, 1),
                   us);
}

static void on_ping_done(void *data, const struct rpc_reply *reply)
{
    struct monitored_peer *peer = data;
    struct peer_monitor *m = peer->monitor;
    const uint64_t now_us = clock_monotonic_us(m->clock), took_us = now_us - peer->pings.sent_us;
    const bool is_answered = reply->err == 0 || reply->err == TG_UNSUPPORTED;

    pthread_mutex_lock(&m->lock);
    if (peer->is_padded)
        peer->padded_late_us = lateness(took_us / 2, peer->pings.round_trip_us);
    else if (is_answered)
        latency_peak_add(&peer->pause, MIN(took_us, peer->pings.silent_us + TICK_MS * 1000),
                         now_us);
    ping_times_end(&peer->pings, is_answered, now_us);
    (void)disk_times_decode(reply->header, &peer->disk); /* an error leaves zeros */
    pthread_mutex_unlock(&m->lock);
    if (is_answered && !peer->is_padded)
        observe_round_trip(peer->verdict.node, took_us);
}

static void ping(struct peer_monitor *m, struct monitored_peer *peer, uint64_t now_us)
{
    static uint8_t padding[PADDING_BYTES];
    struct rpc_client *client =
        rpc_pool_client(&m->pings, peer->verdict.node, peer->verdict.rpc, NULL);

    if (client == NULL)
        return;
    /* After an outage, a new connection works sooner than TCP retransmits on the old one. */
    if (peer->pings.is_unanswered && now_us - peer->pings.sent_us >= LATENCY_SILENT_US)
        rpc_client_reset(client, "");
    peer->is_padded = peer->state.is_slow && !peer->pings.is_unanswered &&
                      now_us - peer->padded_us >= (uint64_t)m->count * PADDING_INTERVAL_US;
    if (peer->is_padded)
        peer->padded_us = now_us;
    ping_times_begin(&peer->pings, now_us);
    struct buf header = BUF_INIT;
    msg_ping_encode(&(struct msg_ping){peer->verdict.node, leader_client_reaches_leader(m->leader)},
                    &header);
    rpc_client_call(client, MSG_PING, buf_slice(&header),
                    slice_of(padding, peer->is_padded ? sizeof padding : 0), PING_TIMEOUT_MS,
                    on_ping_done, peer);
    buf_close(&header);
}

/* ---- Ticks ---- */

static void measure_loop(struct peer_monitor *m, uint64_t now_us)
{
    uint64_t delays_us[MONITOR_DELAYS];

    m->tick_delays_us[m->ticks % MONITOR_DELAYS] =
        now_us - MIN(now_us, m->tick_us + TICK_MS * 1000);
    memcpy(delays_us, m->tick_delays_us, sizeof delays_us);
    m->busy_us = latency_median(delays_us, MONITOR_DELAYS);
}

static void measure_disk(struct peer_monitor *m, uint64_t now_us)
{
    const struct sync_times times = sync_watch_read(m->syncs, clock_monotonic_us(clock_system()));
    const uint64_t elapsed_us = MIN(now_us - m->tick_us, LATENCY_TICK_US_MAX);
    const uint64_t oldest_us = MIN(times.oldest_us, m->disk.oldest_us + elapsed_us);
    const bool is_large = times.running_bytes > SYNC_WATCH_SMALL_BYTES;

    latency_peak_add(&m->small_syncs, is_large ? 0 : oldest_us, now_us);
    latency_peak_add(&m->large_syncs, is_large ? oldest_us : 0, now_us);
    m->disk = (struct disk_times){times.recent_us, oldest_us, m->small_syncs.us, m->large_syncs.us};
}

/* Whether the peer's disk has stalled, unlike those of the other nodes or of those outside its domain. */
static bool has_stalled_disk(const struct peer_monitor *m, const struct monitored_peer *peer)
{
    struct latency_group all = {0}, outside = {0};

    if (!disk_times_is_stalled(&peer->disk, 0))
        return false;
    for (const struct monitored_peer *other = m->peers; other < m->peers + m->count; other++) {
        if (other != peer)
            latency_group_add(&all, disk_times_usual(&other->disk));
        if (other->verdict.domain != peer->verdict.domain)
            latency_group_add(&outside, disk_times_usual(&other->disk));
    }
    return disk_times_is_stalled(&peer->disk, latency_group_usual(&all)) ||
           (outside.count >= 2 &&
            disk_times_is_stalled(&peer->disk, latency_group_usual(&outside)));
}

static void measure_peer(struct peer_monitor *m, struct monitored_peer *peer, uint64_t now_us)
{
    const uint64_t received_ms = peer_clients_received_ms(m->clients, peer->verdict.node);

    if (peer->verdict.node == m->self)
        peer->disk = m->disk;
    ping_times_tick(&peer->pings, now_us - m->tick_us);
    latency_peak_add(&peer->pause, peer->pings.silent_us, now_us);
    if (loop_now_ms(m->loop) - received_ms < TICK_MS)
        peer->pings.silent_us = MIN(peer->pings.silent_us, LATENCY_SILENT_US / 4);
    /* If this node is short of CPU, the peer probably is too. */
    const uint64_t limit_us = LATENCY_SILENT_US + MIN(BUSY_FACTOR * m->busy_us, LATENCY_SILENT_US);
    peer->state.is_unresponsive = peer->pings.silent_us >= limit_us || has_stalled_disk(m, peer);
}

/* Calls without an alternative keep waiting, because the peer may only be paused. If the leader hears
 * both ends, or this node is cut off, they would wait in vain. */
static void end_calls(struct peer_monitor *m, const struct monitored_peer *peer)
{
    const struct monitored_peer *self = find(m, m->self);

    peer_clients_fail_over(m->clients, peer->verdict.node);
    if (self != NULL && peer->pings.silent_us >= LATENCY_SILENT_US &&
        (peer->verdict.cause == SLOW_LINK_DOWN || self->verdict.cause == SLOW_LINK_DOWN ||
         leader_client_is_cut_off(m->leader)))
        peer_clients_reset(m->clients, peer->verdict.node, "the link to this participant is down");
}

/* Tells the leader client if several peers are silent, and they are all of the others or all of those outside
 * this node's domain. */
static void detect_isolation(const struct peer_monitor *m)
{
    uint32_t silent = 0, outside = 0, silent_outside = 0;

    for (const struct monitored_peer *peer = m->peers; peer < m->peers + m->count; peer++) {
        const bool is_silent = peer->pings.silent_us >= LATENCY_SILENT_US;
        const bool is_outside = peer->state.domain != 0 && !peer->state.shares_domain;

        if (peer->verdict.node == m->self)
            continue;
        silent += is_silent;
        outside += is_outside;
        silent_outside += is_outside && is_silent;
    }
    if (outside > 1 && silent_outside == outside)
        leader_client_suspect_own_domain(m->leader);
    else if (silent > 1 && silent == m->count - 1)
        leader_client_suspect_own_links(m->leader);
}

static void on_tick(void *data)
{
    struct peer_monitor *m = data;
    const uint64_t now_us = clock_monotonic_us(m->clock);

    pthread_mutex_lock(&m->lock);
    measure_loop(m, now_us);
    measure_disk(m, now_us);
    for (uint32_t i = 0; i < m->count; i++)
        measure_peer(m, &m->peers[i], now_us);
    m->tick_us = now_us;
    const bool is_idle = ++m->ticks > m->used_tick + IDLE_AFTER_TICKS;
    pthread_mutex_unlock(&m->lock);
    const uint32_t period = MAX(is_idle ? IDLE_PING_TICKS : 1u, 1 + m->count / PINGS_PER_TICK);
    for (uint32_t i = 0; i < m->count; i++) {
        struct monitored_peer *peer = &m->peers[i];

        if (peer->verdict.node == m->self)
            continue;
        if (peer->state.is_unresponsive)
            end_calls(m, peer);
        if (!peer->pings.is_in_flight &&
            ((m->ticks + i) % period == 0 || peer->state.is_slow || peer->state.is_unresponsive))
            ping(m, peer, now_us);
    }
    detect_isolation(m);
}

int peer_monitor_start(struct peer_monitor *m, struct loop *loop, struct clock *clock,
                       struct peer_clients *clients, struct leader_client *leader,
                       const struct sync_watch *syncs, const char *secret, struct tg_errmsg *msg)
{
    memset(m, 0, sizeof *m);
    m->loop = loop;
    m->clock = clock;
    m->clients = clients;
    m->leader = leader;
    m->syncs = syncs;
    pthread_mutex_init(&m->lock, NULL);
    const int err = rpc_pool_init(&m->pings, loop, secret, msg);
    if (err != 0)
        return err;
    m->pings.fail_fast_ms = PEER_FAIL_FAST_MS;
    m->timer = loop_timer_open(loop, on_tick, m);
    loop_timer_start(m->timer, TICK_MS, TICK_MS);
    return 0;
}

void peer_monitor_stop(struct peer_monitor *m)
{
    loop_timer_close(m->timer);
    rpc_pool_close(&m->pings);
}

/* Entries follow the order of the list, which changes only with the membership. The response to a ping in
 * flight then counts for the entry's new node, once. */
void peer_monitor_follow(struct peer_monitor *m, node_id self,
                         const struct participant_verdict *peers, uint32_t count)
{
    pthread_mutex_lock(&m->lock);
    m->self = self;
    for (uint32_t i = 0; i < count; i++) {
        struct monitored_peer *peer = &m->peers[i];

        if (i >= m->count || peer->verdict.node != peers[i].node)
            *peer = (struct monitored_peer){.monitor = m,
                                            .pings = {.is_in_flight = peer->pings.is_in_flight,
                                                      .sent_us = peer->pings.sent_us}};
        peer->verdict = peers[i];
        peer->state.is_slow = peers[i].cause != SLOW_NONE;
        peer->state.is_cut = peers[i].cause == SLOW_LINK_DOWN;
        peer->state.domain = peers[i].domain;
        if (!peer->state.is_slow)
            peer->padded_late_us = 0;
    }
    m->count = count;
    const struct monitored_peer *own = find(m, self);
    const uint16_t own_domain = own != NULL ? own->verdict.domain : 0;
    for (uint32_t i = 0; i < count; i++)
        m->peers[i].state.shares_domain = own_domain != 0 && peers[i].domain == own_domain;
    pthread_mutex_unlock(&m->lock);
}

struct disk_times peer_monitor_disk(const struct peer_monitor *m)
{
    return m != NULL ? m->disk : (struct disk_times){0};
}

/* ---- Any thread ---- */

void peer_monitor_report(struct peer_monitor *m, struct node_evidence *evidence)
{
    const uint64_t now_us = clock_monotonic_us(m->clock);

    pthread_mutex_lock(&m->lock);
    evidence->disk = m->disk;
    evidence->busy_us = m->busy_us;
    evidence->count = m->count;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct monitored_peer *peer = &m->peers[i];
        const bool is_recent = now_us < peer->written_us + LATENCY_PEAK_US;

        evidence->peers[i] = (struct peer_report){
            .node = peer->verdict.node,
            .cause = peer->verdict.cause,
            .was_written = is_recent || peer->padded_late_us != 0,
            .late_us = MAX(is_recent ? peer->late_us : 0, peer->padded_late_us),
            .round_trip_us = peer->pings.round_trip_us,
            .silent_us = peer->pings.silent_us,
            .pause_us = peer->pause.us};
    }
    pthread_mutex_unlock(&m->lock);
}

/* Holds the lock unless it returns NULL. */
static struct monitored_peer *lock_peer(struct peer_monitor *m, node_id node)
{
    if (m == NULL)
        return NULL;
    pthread_mutex_lock(&m->lock);
    m->used_tick = m->ticks;
    struct monitored_peer *peer = find(m, node);
    if (peer == NULL)
        pthread_mutex_unlock(&m->lock);
    return peer;
}

struct peer_state peer_monitor_state(struct peer_monitor *m, node_id node)
{
    const struct monitored_peer *peer = lock_peer(m, node);

    if (peer == NULL)
        return (struct peer_state){0};
    const struct peer_state state = peer->state;
    pthread_mutex_unlock(&m->lock);
    return state;
}

void peer_monitor_queue(struct peer_monitor *m, node_id node, int64_t bytes)
{
    struct monitored_peer *peer = lock_peer(m, node);

    if (peer == NULL)
        return;
    /* A write may be older than the entry. */
    peer->state.queued_bytes = (uint64_t)MAX((int64_t)peer->state.queued_bytes + bytes, 0);
    pthread_mutex_unlock(&m->lock);
}

void peer_monitor_note_write(struct peer_monitor *m, node_id node, uint64_t late_us,
                             uint64_t usual_us)
{
    struct monitored_peer *peer = lock_peer(m, node);

    if (peer == NULL)
        return;
    peer->written_us = m->tick_us;
    peer->late_us = lateness(late_us, usual_us);
    pthread_mutex_unlock(&m->lock);
}
