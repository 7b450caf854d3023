/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the verdicts from heartbeats and pings, and ranks the participants by verdict. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/machine/state/rebucket.h"

/* A restart ends a verdict. */
static void follow_participants(struct health *health, const struct participants *participants)
{
    struct health_speed speeds[NODES_MAX];
    bool has_changed = health->speed_count != participants->count;

    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *info = &participants->list[i];
        const struct health_speed *old = health_speed(health, info->node);
        const bool is_known = old != NULL && old->epoch == info->epoch;

        speeds[i] =
            is_known ? *old : (struct health_speed){.node = info->node, .epoch = info->epoch};
        has_changed |= !is_known;
    }
    for (uint32_t i = 0; i < participants->count; i++) {
        health->speeds[i] = speeds[i];
        if (has_changed) /* too costly for every heartbeat */
            health->speeds[i].domain = participants_domain(participants, &participants->list[i]);
    }
    health->speed_count = participants->count;
}

static bool is_silent(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_speed *speed = health_speed(health, node);

    return speed != NULL && speed->probes.silent_us >= LATENCY_SILENT_US &&
           health_heartbeat_age_ms(health, node, now_ms) >= LATENCY_SILENT_US / 1000;
}

void health_judge(struct health *health, const struct participants *participants,
                  uint64_t elapsed_ms, uint64_t now_ms)
{
    struct verdict_input nodes[NODES_MAX] = {0};
    enum slow_cause before[NODES_MAX] = {0};

    follow_participants(health, participants);
    for (uint32_t i = 0; i < health->speed_count; i++) {
        struct health_speed *speed = &health->speeds[i];
        const struct health_node *n = health_find(health, speed->node);
        const bool reports = n != NULL && n->evidence.count > 0 && !n->stopping &&
                             health_has_lease(health, n->node, now_ms);

        ping_times_tick(&speed->probes, elapsed_ms * 1000);
        before[i] = speed->verdict.cause;
        nodes[i] = (struct verdict_input){speed->node,
                                          is_silent(health, speed->node, now_ms),
                                          speed->probes.round_trip_us,
                                          reports ? &n->evidence : NULL,
                                          &speed->verdict,
                                          speed->pause.us,
                                          speed->domain};
    }
    verdict_update(nodes, health->speed_count,
                   (uint32_t)MIN(elapsed_ms, LATENCY_TICK_US_MAX / 1000));
    for (uint32_t i = 0; i < health->speed_count; i++) {
        const enum slow_cause cause = nodes[i].verdict->cause;

        if (cause != before[i] && cause != SLOW_NONE)
            log_warn("participants", "slow node=%u verdict=%s", nodes[i].node, verdict_name(cause));
        else if (cause != before[i])
            log_info("participants", "no_longer_slow node=%u", nodes[i].node);
    }
}

void health_share_verdicts(struct health *health, const struct participants *participants,
                           const struct msg_heartbeat *message, bool is_lagging,
                           struct msg_heartbeat_reply *reply)
{
    ((struct health_node *)health_find(health, message->node))->is_lagging = is_lagging;
    follow_participants(health, participants);
    for (uint32_t i = 0; !health->has_verdicts && i < message->evidence.count; i++) {
        const struct peer_report *report = &message->evidence.peers[i];
        struct health_speed *speed = health_speed(health, report->node);

        if (speed != NULL && report->cause < SLOW_CAUSES)
            speed->verdict.cause = (enum slow_cause)report->cause;
    }
    health->has_verdicts |= message->evidence.count > 0;
    reply->peers = tg_must_calloc(participants->count, sizeof *reply->peers);
    reply->peer_count = participants->count;
    for (uint32_t i = 0; i < participants->count; i++) {
        const struct health_speed *speed = &health->speeds[i];

        reply->peers[i].node = speed->node;
        reply->peers[i].cause = (uint8_t)speed->verdict.cause;
        reply->peers[i].domain = 1 + speed->domain;
        memcpy(reply->peers[i].rpc, participants->list[i].rpc, ADDRESS_BYTES);
        reply->wants_sync |= speed->verdict.present_ms > 0 && verdict_wants_syncs(&speed->verdict);
    }
}

enum slow_cause health_slow_cause(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_speed *speed = health_speed(health, node);
    const struct health_node *n = health_find(health, node);

    if (speed == NULL || !health_is_online(health, node, now_ms))
        return SLOW_NONE;
    return n != NULL && n->evidence.disk.oldest_us >= VERDICT_SCORE_MS * 1000
               ? SLOW_DISK_STALLED
               : speed->verdict.cause;
}

uint64_t health_round_trip_us(const struct health *health, node_id node)
{
    const struct health_speed *speed = health_speed(health, node);
    const struct health_node *n = health_find(health, node);
    uint64_t times[NODES_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; n != NULL && i < n->evidence.count; i++)
        if (n->evidence.peers[i].round_trip_us != 0)
            times[count++] = n->evidence.peers[i].round_trip_us;
    if (count == 0)
        return speed != NULL ? speed->probes.round_trip_us : 0;
    return latency_median(times, count);
}

/* Whether the nodes that lag are fewer than half, or all in the failure domain of `node`. Otherwise avoiding
 * them would send all requests to a few nodes. */
static bool lags_with_few(const struct health *health, node_id node)
{
    const struct health_speed *own = health_speed(health, node);
    uint32_t lagging = 0, outside = 0;

    for (uint32_t i = 0; i < health->count; i++)
        lagging += health->nodes[i].is_lagging;
    if (2 * lagging < health->count)
        return true;
    for (uint32_t i = 0; own != NULL && i < health->speed_count; i++) {
        const struct health_node *other = health_find(health, health->speeds[i].node);

        if (other == NULL || health->speeds[i].domain == own->domain)
            continue;
        if (other->is_lagging)
            return false;
        outside++;
    }
    return outside >= 2;
}

enum node_rank health_rank(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    if (!health_accepts_redirects(health, node, now_ms))
        return RANK_DEAD;
    if (is_silent(health, node, now_ms))
        return RANK_SILENT;
    if (health_is_stopping(health, node))
        return RANK_STOPPING;
    if (health_slow_cause(health, node, now_ms) != SLOW_NONE)
        return RANK_SLOW;
    if (n != NULL && n->is_lagging && lags_with_few(health, node))
        return RANK_LAGGING;
    return health_is_starting(health, node) ? RANK_STARTING : RANK_SERVING;
}

/* Whether the node is slow or worse, and another one ranks better. */
static bool is_avoided(const struct health *health, const struct participants *participants,
                       node_id node, uint64_t now_ms)
{
    const enum node_rank rank = health_rank(health, node, now_ms);

    for (uint32_t i = 0; rank >= RANK_SLOW && i < participants->count; i++)
        if (health_rank(health, participants->list[i].node, now_ms) < rank)
            return true;
    return false;
}

void health_offer_rebucketing(struct health *health, const struct state *state, node_id node,
                              struct rebucket_order *order)
{
    struct health_node *entry = (struct health_node *)health_find(health, node);

    /* A copy that fails is rolled back. The heartbeat has just arrived, so its time is the present. */
    if (entry != NULL && !is_avoided(health, &state->participants, node, entry->heartbeat_ms))
        rebucket_offer(state, &entry->offered, order);
}

static bool tablet_awaits_repair(const struct health *health, const struct tablet *tablet,
                                 uint64_t now_ms)
{
    uint32_t usable = 0, repairable = 0;
    bool is_recent = false;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[i];
        const struct health_speed *speed = health_speed(health, replica->node);
        const struct health_node *n = health_find(health, replica->node);
        const uint64_t sync_ms = n != NULL ? n->evidence.disk.oldest_us / 1000 : 0;

        if (speed == NULL)
            continue;
        /* One late ping is enough, because the load would have to wait for this replica anyway. */
        const bool is_late = !replica->lagging &&
                             (speed->probes.silent_us > 0 || sync_ms >= LATENCY_SILENT_US / 1000);
        if (is_late || health_rank(health, replica->node, now_ms) >= RANK_SILENT)
            is_recent |= !replica->lagging &&
                         sync_ms + health_heartbeat_age_ms(health, replica->node, now_ms) <
                             HEALTH_REPAIR_WAIT_MS;
        else if (!replica->lagging)
            usable++;
        else
            repairable += speed->verdict.memory_ms > 0 && sync_ms < VERDICT_SCORE_MS &&
                          !health_is_full(health, replica->node);
    }
    const uint32_t quorum = tablet_write_quorum(tablet);
    return is_recent && usable > 0 && usable < quorum && usable + repairable >= quorum;
}

bool health_awaits_repair(const struct health *health, const struct table *table, uint64_t now_ms)
{
    bool was_any_slow = false;

    for (uint32_t i = 0; i < health->speed_count; i++)
        was_any_slow |= health->speeds[i].verdict.memory_ms > 0;
    for (uint32_t i = 0; was_any_slow && table != NULL && i < table->tablet_count; i++)
        if (tablet_lagging(table->tablets[i]) != 0 &&
            tablet_awaits_repair(health, table->tablets[i], now_ms))
            return true;
    return false;
}
