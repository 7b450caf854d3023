/* SPDX-License-Identifier: Apache-2.0 */
/* Participant leases, and responses to heartbeats. */
#include "coordinator/leader/health/health.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alarms.h"
#include "common/base/log.h"
#include "common/base/search.h"

static const char DISK_LOW[] = "less than 10% of its disk is free";

static bool is_disk_low(const struct health_node *node)
{
    return node->disk_free_bytes < node->disk_total_bytes / 10;
}

static bool is_full(const struct health_node *node)
{
    return node != NULL && (node->disk_free_bytes < node->disk_reserve_bytes ||
                            (node->alarms & ALARM_STORE_FULL) != 0);
}

bool health_is_full(const struct health *health, node_id node)
{
    return is_full(health_find(health, node));
}

void health_init(struct health *health, uint64_t lease_ms, uint64_t now_ms)
{
    memset(health, 0, offsetof(struct health, nodes));
    health->lease_ms = lease_ms;
    health->since_ms = now_ms;
}

static void close_node(struct health_node *node)
{
    free(node->live);
    free(node->corrupt);
    free(node->backlog);
    free(node->pins);
}

void health_close(struct health *health)
{
    for (uint32_t i = 0; i < health->count; i++)
        close_node(&health->nodes[i]);
    replica_reports_close(&health->reports);
    health->count = health->speed_count = 0;
    health->has_verdicts = false;
    health->repair_waits = (struct repair_waits){0};
}

void health_reset(struct health *health, uint64_t now_ms)
{
    health_close(health);
    health->log_reports = (struct log_reports){.is_silent = true};
    health->since_ms = now_ms;
}

const struct health_node *health_find(const struct health *health, node_id node)
{
    uint32_t at;

    BINARY_SEARCH(at, health->count, health->nodes[at].node < node);
    return at < health->count && health->nodes[at].node == node ? &health->nodes[at] : NULL;
}

struct health_speed *health_speed(const struct health *health, node_id node)
{
    struct health_speed *speeds = (struct health_speed *)health->speeds;
    uint32_t at;

    BINARY_SEARCH(at, health->speed_count, speeds[at].node < node);
    return at < health->speed_count && speeds[at].node == node ? &speeds[at] : NULL;
}

bool health_is_slow(const struct health *health, node_id node)
{
    const struct health_speed *speed = health_speed(health, node);

    return speed != NULL && speed->verdict.cause != SLOW_NONE;
}

void health_evict_unregistered(struct health *health, const struct participants *participants)
{
    for (uint32_t i = 0; i < health->count;) {
        struct health_node *node = &health->nodes[i];

        if (participants_find(participants, node->node) != NULL) {
            i++;
            continue;
        }
        close_node(node);
        memmove(node, node + 1, (--health->count - i) * sizeof *node);
    }
}

static int by_tablet(const void *a, const void *b)
{
    return compare_u64(&((const struct tablet_backlog *)a)->tablet,
                       &((const struct tablet_backlog *)b)->tablet);
}

static void take_backlog(struct health_node *node, struct msg_heartbeat *message)
{
    free(node->backlog);
    node->backlog = message->backlog;
    node->backlog_count = message->backlog_count;
    message->backlog = NULL;
    message->backlog_count = 0;
    if (node->backlog_count > 0)
        qsort(node->backlog, node->backlog_count, sizeof *node->backlog, by_tablet);
}

static void take_pins(struct health_node *node, struct msg_heartbeat *message)
{
    free(node->pins);
    node->read_epoch = message->read_epoch;
    node->pins = message->pins;
    node->pin_count = message->pin_count;
    message->pins = NULL;
    message->pin_count = 0;
}

int health_record_heartbeat(struct health *health, struct msg_heartbeat *message, uint64_t now_ms)
{
    struct health_node *node = (struct health_node *)health_find(health, message->node);

    if (node == NULL) {
        if (health->count == NODES_MAX)
            return TG_LIMIT;
        node = &health->nodes[health->count++];
        for (; node > health->nodes && node[-1].node > message->node; node--)
            *node = node[-1];
        memset(node, 0, sizeof *node);
        node->node = message->node;
        node->online_ms = now_ms;
    }
    free(node->live);
    node->live = message->live;
    node->live_count = message->live_count;
    message->live = NULL;
    message->live_count = 0;
    if (node->live_count > 0)
        qsort(node->live, node->live_count, sizeof *node->live, compare_u64);
    free(node->corrupt);
    node->corrupt = message->corrupt;
    node->corrupt_count = message->corrupt_count;
    message->corrupt = NULL;
    message->corrupt_count = 0;
    take_backlog(node, message);
    take_pins(node, message);
    if (!health_has_lease(health, node->node, now_ms))
        node->online_ms = now_ms;
    if (node->epoch != message->epoch || !health_has_lease(health, node->node, now_ms)) {
        node->unreachable = false;
        node->reached_ms = now_ms;
    }
    if (node->epoch != message->epoch) {
        node->excluded_until_ms = 0;
        node->was_reached = false;
    }
    if (message->phase == PHASE_STOPPING && !node->stopping) /* the last leader made lists too */
        node->chosen_until_ms =
            MAX(health->listed_ms, health->since_ms) + HEALTH_LIST_CACHE_MS + HEALTH_REDIRECT_MS;
    node->stopping = message->phase == PHASE_STOPPING;
    node->awaits_probe = message->phase == PHASE_STARTING && (node->starting || node->epoch == 0);
    node->epoch = message->epoch;
    node->previous_heartbeat_ms = node->heartbeat_ms;
    node->heartbeat_ms = node->renewed_ms = now_ms;
    node->suspect = node->starting = false;
    node->request_high = message->request_high;
    bool was_low = is_disk_low(node);
    node->disk_free_bytes = message->disk_free_bytes;
    node->disk_total_bytes = message->disk_total_bytes;
    node->disk_reserve_bytes = message->disk_reserve_bytes;
    node->alarms = message->alarms;
    node->activities = message->activities;
    node->evidence = message->evidence;
    memcpy(node->program_version, message->program_version, sizeof node->program_version);
    if (!was_low && is_disk_low(node))
        log_warn("moves", "target_excluded node=%u reason=%s", node->node, log_quote(DISK_LOW));
    return 0;
}

void health_record_registration(struct health *health, node_id node, uint64_t epoch,
                                uint64_t now_ms)
{
    const bool is_first = health_find(health, node) == NULL;

    if (health_record_heartbeat(health, &(struct msg_heartbeat){.node = node, .epoch = epoch},
                                now_ms) != 0)
        return;
    struct health_node *n = (struct health_node *)health_find(health, node);
    n->starting = true;
    n->first_registered |= is_first;
}

bool health_is_starting(const struct health *health, node_id node)
{
    const struct health_node *n = health_find(health, node);

    for (uint32_t i = 0; n == NULL && i < health->log_reports.agreeing_count; i++)
        if (health->log_reports.agreeing[i] == node) /* it has responded to a probe */
            return false;
    return n == NULL || n->starting;
}

bool health_is_stopping(const struct health *health, node_id node)
{
    const struct health_node *n = health_find(health, node);

    return n != NULL && n->stopping;
}

struct corrupt_version *health_take_corrupt(struct health *health, node_id id, uint32_t *count)
{
    struct health_node *node = (struct health_node *)health_find(health, id);

    *count = 0;
    if (node == NULL)
        return NULL;
    struct corrupt_version *corrupt = node->corrupt;
    *count = node->corrupt_count;
    node->corrupt = NULL;
    node->corrupt_count = 0;
    return corrupt;
}

uint64_t health_heartbeat_age_ms(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    return now_ms - (n != NULL ? n->heartbeat_ms : health->since_ms);
}

bool health_has_lease(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    return now_ms - (n != NULL ? n->renewed_ms : health->since_ms) <= health->lease_ms;
}

void health_renew(struct health *health, const struct msg_renew *message, uint64_t now_ms)
{
    struct health_node *n = (struct health_node *)health_find(health, message->node);

    if (n != NULL && n->epoch == message->epoch && health_has_lease(health, n->node, now_ms) &&
        now_ms - n->heartbeat_ms <= 2 * health->lease_ms &&
        n->evidence.disk.oldest_us < LATENCY_SILENT_US)
        n->renewed_ms = now_ms;
}

void health_record_error(struct health *health, node_id node, int err)
{
    struct health_node *n = (struct health_node *)health_find(health, node);

    if (n != NULL && (err == TG_UNREACHABLE || err == TG_CLOSED))
        n->suspect = true;
}

bool health_take_first_probe(struct health *health, node_id node)
{
    struct health_node *n = (struct health_node *)health_find(health, node);

    if (n == NULL || !n->awaits_probe)
        return false;
    n->awaits_probe = false;
    return true;
}

bool health_probed(struct health *health, node_id node, bool ok, uint64_t now_ms)
{
    struct health_node *n = (struct health_node *)health_find(health, node);

    if (n == NULL)
        return false;
    bool was_unreachable = n->unreachable;
    n->was_reached |= ok;
    if (ok)
        n->reached_ms = now_ms;
    /* Compared with the last heartbeat, not the clock: a node that is down is left to its lease. */
    n->unreachable = n->heartbeat_ms > n->reached_ms + HEALTH_UNREACHABLE_MS;
    return n->unreachable != was_unreachable;
}

bool health_has_backlog(const struct health *health, uint64_t now_ms)
{
    for (uint32_t i = 0; i < health->count; i++)
        if (health->nodes[i].backlog_count > 0 &&
            health_has_lease(health, health->nodes[i].node, now_ms))
            return true;
    return false;
}

const struct tablet_backlog *health_backlog(const struct health *health, node_id node,
                                            tablet_id tablet, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);
    struct tablet_backlog key = {.tablet = tablet};

    if (n == NULL || n->backlog_count == 0 || !health_has_lease(health, node, now_ms))
        return NULL;
    return bsearch(&key, n->backlog, n->backlog_count, sizeof key, by_tablet);
}

bool health_is_online(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    return health_has_lease(health, node, now_ms) && (n == NULL || !n->unreachable);
}

struct node_set health_pinged(const struct health *health, const struct participants *participants,
                              uint64_t now_ms)
{
    struct node_set pinged = {0};

    for (const struct health_node *n = health->nodes; n < health->nodes + health->count; n++) {
        if (now_ms - n->heartbeat_ms >= health->lease_ms / 2)
            continue;
        for (uint32_t i = 0; i < n->evidence.count; i++) {
            const struct peer_report *peer = &n->evidence.peers[i];
            const int index = participants_index(participants, peer->node);

            if (index >= 0 && peer->round_trip_us != 0 && peer->silent_us < LATENCY_SILENT_US)
                node_set_put(&pinged, (uint32_t)index, true);
        }
    }
    return pinged;
}

bool health_accepts_redirects(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    return health_is_online(health, node, now_ms) && (n == NULL || !n->suspect);
}

bool health_load_is_lost(const struct health *health, const struct participants *participants,
                         const struct request_key *key, uint64_t now_ms)
{
    const struct health_node *node = health_find(health, key->node);

    if (!participants_is_current(participants, key->node, key->epoch) ||
        !health_has_lease(health, key->node, now_ms))
        return true;
    if (node == NULL || node->epoch != key->epoch || key->request > node->request_high)
        return false;
    return node->live_count == 0 || bsearch(&key->request, node->live, node->live_count,
                                            sizeof *node->live, compare_u64) == NULL;
}

static bool must_stop(const struct state *state, const struct msg_heartbeat *message,
                      uint64_t request)
{
    struct request_key key = {message->node, message->epoch, request};
    const struct txn *txn = txn_table_find_request(&state->txns, &key);

    return txn != NULL && txn->state == TXN_ABORTED;
}

/* Ids are never reused, so an assigned id that the catalog lacks was removed for good. */
static bool is_dropped(const struct state *state, tablet_id id)
{
    return id < state->next_tablet && catalog_tablet(&state->catalog, id) == NULL;
}

/* The replica moved away, or is left over from an abandoned move. */
static bool is_retired(const struct state *state, tablet_id id, node_id node)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, id);

    return tablet != NULL && tablet_slot(tablet, node) < 0;
}

bool health_has_retired(const struct state *state, const struct msg_heartbeat *message)
{
    for (uint32_t i = 0; i < message->tablet_count; i++)
        if (is_retired(state, message->tablets[i], message->node))
            return true;
    return false;
}

/* Replicas may flush what is listed, so it ends with the published version: DECLARE_LOST may still give
 * later ones another predecessor. It never falls, so even a deposed leader's state is safe to report. */
static void list_visible(const struct state *state, const struct msg_heartbeat *message,
                         struct msg_heartbeat_reply *reply)
{
    for (uint32_t i = 0; i < message->tablet_count; i++) {
        const struct tablet *tablet = catalog_tablet(&state->catalog, message->tablets[i]);

        if (tablet != NULL)
            reply->visible[reply->visible_count++] = (struct visible_version){
                .tablet = tablet->id, .version = table_published(tablet->table)};
    }
}

int health_build_response(const struct state *state, const struct msg_heartbeat *message,
                          bool after_barrier, uint64_t trim_us, struct msg_heartbeat_reply *reply)
{
    memset(reply, 0, sizeof *reply);
    reply->dead = calloc(message->staged_count + 1, sizeof *reply->dead);
    reply->stopped = calloc(message->live_count + 1, sizeof *reply->stopped);
    reply->dropped = calloc(message->tablet_count + 1, sizeof *reply->dropped);
    reply->visible = calloc(message->tablet_count + 1, sizeof *reply->visible);
    if (reply->dead == NULL || reply->stopped == NULL || reply->dropped == NULL ||
        reply->visible == NULL || replica_orders_build(state, message, trim_us, reply) != 0) {
        msg_heartbeat_reply_close(reply);
        return TG_NOMEM;
    }
    reply->feature_level = state->feature_level;
    bool may_be_clone =
        message->staged_count > 0 && catalog_has_lagging(&state->catalog, message->node);
    for (uint32_t i = 0; i < message->staged_count; i++)
        if (state_staged_is_garbage(state, message->staged[i], may_be_clone))
            reply->dead[reply->dead_count++] = message->staged[i];
    for (uint32_t i = 0; i < message->live_count; i++)
        if (must_stop(state, message, message->live[i]))
            reply->stopped[reply->stopped_count++] = message->live[i];
    for (uint32_t i = 0; i < message->tablet_count; i++)
        if (is_dropped(state, message->tablets[i]) ||
            (after_barrier && is_retired(state, message->tablets[i], message->node)))
            reply->dropped[reply->dropped_count++] = message->tablets[i];
    list_visible(state, message, reply);
    reply->txn_low_water = state->txn_low_water;
    reply->read_epoch = state->read_epoch;
    reply->applied = state_log_point(state);
    reply->closed_us = state->timestamp_us;
    for (uint32_t i = 0; i < state->coordinators.count; i++)
        if (state->coordinators.list[i].status == COORDINATOR_VOTING)
            memcpy(reply->coordinators[reply->coordinator_count++], state->coordinators.list[i].rpc,
                   ADDRESS_BYTES);
    return 0;
}

/* ---- targets for new replicas ---- */

bool health_is_excluded(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    return n != NULL && now_ms < n->excluded_until_ms;
}

const char *health_target_error(const struct health *health, node_id node, uint64_t now_ms)
{
    const struct health_node *n = health_find(health, node);

    if (n == NULL)
        return NULL;
    if (now_ms < n->excluded_until_ms)
        return n->exclusion_reason;
    if (health_is_slow(health, node))
        return "it is slow";
    return is_disk_low(n) ? DISK_LOW : is_full(n) ? "it has no space for loads" : NULL;
}

uint32_t health_candidates(const struct health *health, const struct participants *participants,
                           uint64_t now_ms, uint32_t needed, node_id out[NODES_MAX])
{
    enum { GOOD, AVOIDED, FULL };
    uint32_t count = 0;

    for (int pass = GOOD; pass <= FULL; pass++)
        for (uint32_t i = 0; i < participants->count && (pass != FULL || count < needed); i++) {
            node_id node = participants->list[i].node;
            int rank = health_is_full(health, node)                        ? FULL
                       : health_target_error(health, node, now_ms) != NULL ? AVOIDED
                                                                           : GOOD;

            if (rank == pass && health_is_online(health, node, now_ms) &&
                !participants->list[i].decommissioning)
                out[count++] = node;
        }
    return count;
}

/* Lists the participants of one domain that has several, none of them online. Returns their count. */
static uint32_t list_down_domain(const struct health *health,
                                 const struct participants *participants, uint64_t now_ms,
                                 node_id *out)
{
    uint32_t members[NODES_MAX] = {0}, online[NODES_MAX] = {0}, count = 0;
    uint8_t domains[NODES_MAX];

    for (uint32_t i = 0; i < participants->count; i++) {
        domains[i] = participants_domain(participants, &participants->list[i]);
        members[domains[i]]++;
        online[domains[i]] += health_is_online(health, participants->list[i].node, now_ms);
    }
    for (uint32_t domain = 0; domain < participants->count && count == 0; domain++) {
        if (members[domain] < 2 || online[domain] > 0)
            continue;
        for (uint32_t i = 0; i < participants->count; i++)
            if (domains[i] == domain && !participants->list[i].decommissioning)
                out[count++] = participants->list[i].node;
    }
    return count;
}

uint32_t health_placement(const struct health *health, const struct participants *participants,
                          uint64_t now_ms, uint32_t replication, bool write_all,
                          node_id out[NODES_MAX])
{
    node_id online[NODES_MAX], avoided[NODES_MAX];
    const uint32_t online_count =
        health_candidates(health, participants, now_ms, replication, online);
    bool is_listed[NODES_MAX] = {0}, has_good[NODES_MAX] = {0}; /* by domain */
    uint32_t count = 0, avoided_count = 0, domains = 0, good_domains = 0;

    for (uint32_t i = 0; i < online_count; i++) { /* the good ones come first */
        const uint8_t domain =
            participants_domain(participants, participants_find(participants, online[i]));

        if (health_target_error(health, online[i], now_ms) == NULL) {
            good_domains += !has_good[domain];
            has_good[domain] = true;
        } else if (has_good[domain] || good_domains >= replication ||
                   health_is_full(health, online[i])) {
            avoided[avoided_count++] = online[i];
            continue;
        }
        domains += !is_listed[domain];
        is_listed[domain] = true;
        out[count++] = online[i];
    }
    /* Each tablet then gets one replica in each domain, and so has a majority online. */
    if (!write_all && domains + 1 == replication && domains > replication / 2)
        count += list_down_domain(health, participants, now_ms, out + count);
    for (uint32_t i = 0; i < avoided_count && count < replication; i++)
        out[count++] = avoided[i];
    for (uint32_t i = 0; i < participants->count && count < replication && count > replication / 2;
         i++)
        if (!health_is_online(health, participants->list[i].node, now_ms) &&
            !participants->list[i].decommissioning)
            out[count++] = participants->list[i].node;
    return count;
}

void health_exclude_target(struct health *health, node_id node, const char *reason, uint64_t now_ms)
{
    struct health_node *n = (struct health_node *)health_find(health, node);

    if (n == NULL || now_ms < n->excluded_until_ms)
        return;
    n->exclusion_ms = MIN(MAX(2 * n->exclusion_ms, HEALTH_EXCLUDE_MS_MIN), HEALTH_EXCLUDE_MS_MAX);
    n->excluded_until_ms = now_ms + n->exclusion_ms;
    snprintf(n->exclusion_reason, sizeof n->exclusion_reason, "cloning keeps failing: %.200s",
             reason);
    log_warn("moves", "target_excluded node=%u retry_in_s=%lu reason=%s", node,
             n->exclusion_ms / 1000, log_quote(n->exclusion_reason));
}

void health_target_succeeded(struct health *health, node_id node)
{
    struct health_node *n = (struct health_node *)health_find(health, node);

    if (n != NULL)
        n->exclusion_ms = 0;
}
