/* SPDX-License-Identifier: Apache-2.0 */
/* Logs changes in the liveness of participants, and checks that each live one can be reached at its
 * advertised address, which its heartbeats do not prove. The probes also collect the participants'
 * points for a new leader's check of its log. */
#include <inttypes.h>

#include "common/base/log.h"
#include "common/proto/message.h"
#include "coordinator/core/core_parts.h"
#include "coordinator/leader/daemon/log_check.h"

enum { PERIOD_MS = 125 };

struct probe_daemon {
    struct daemon base;
    bool expired_seen[NODES_MAX]; /* last logged, by index in the list of participants */
    uint64_t next_probe_ms;
    uint64_t judged_ms;
};

static void on_probed(struct daemon *daemon, const void *arg, int err, const char *error,
                      const void *reply)
{
    const node_id node = *(const node_id *)arg;
    const struct msg_publish_reply *response = reply;

    daemon->context->health->log_reports.probes--;
    if (err != TG_CANCELED)
        log_check_report(daemon->context->consensus, daemon->context->health, node,
                         err == 0 ? &response->seen : NULL, NULL);
    if (err == TG_CANCELED ||
        !health_probed(daemon->context->health, node, err == 0, daemon_now_ms(daemon)))
        return;
    if (err == 0)
        log_info("participants", "reachable node=%u", node);
    else
        log_warn(
            "participants", "unreachable node=%u reason=%s hint=%s", node,
            log_quote(err == TG_FENCED ? "another participant responds at its address" : error),
            log_quote("the node sends heartbeats; check its advertise_host, DNS and firewall"));
}

/* The probe is an empty publish, which also verifies the identity of the node that responds. */
static void probe(struct daemon *daemon, const struct participant_info *participant)
{
    const struct msg_publish message = {.node = participant->node, .epoch = participant->epoch};

    daemon->context->health->log_reports.probes++;
    daemon_send(daemon, participant, MSG_PUBLISH, &message, HEALTH_UNREACHABLE_MS, on_probed,
                DAEMON_ARG(participant->node));
}

static void on_pinged(struct daemon *daemon, const void *arg, int err, const char *error,
                      const void *reply)
{
    struct health_speed *speed = health_speed(daemon->context->health, *(const node_id *)arg);
    struct health_node *node =
        (struct health_node *)health_find(daemon->context->health, *(const node_id *)arg);

    (void)error;
    if (err == 0 && node != NULL) /* a stalled disk can hold up the heartbeats */
        node->evidence.disk = *(const struct disk_times *)reply;
    if (speed == NULL || !speed->probes.is_in_flight)
        return;
    const uint64_t now_us = clock_monotonic_us(daemon->context->clock);
    latency_peak_add(&speed->pause, err == 0 ? now_us - speed->probes.sent_us : 0, now_us);
    ping_times_end(&speed->probes, err == 0 || err == TG_UNSUPPORTED, now_us);
}

/* Pings are more frequent than probes, so that a silent node is noticed after about a second. */
static void judge(struct probe_daemon *d, const struct participants *participants, uint64_t now_ms)
{
    struct health *health = d->base.context->health;

    health_judge(health, participants, now_ms - d->judged_ms, now_ms);
    d->judged_ms = now_ms;
    for (uint32_t i = 0; health->has_verdicts && i < participants->count; i++) {
        if (health->speeds[i].probes.is_in_flight)
            continue;
        ping_times_begin(&health->speeds[i].probes, clock_monotonic_us(d->base.context->clock));
        daemon_send(&d->base, &participants->list[i], MSG_PING,
                    &(struct msg_ping){.node = participants->list[i].node}, HEALTH_UNREACHABLE_MS,
                    on_pinged, DAEMON_ARG(participants->list[i].node));
    }
}

/* Every second period, or every period while a node is suspected of pauses: packet loss delays only
 * a few of the pings. */
static bool is_ping_due(const struct probe_daemon *d, uint64_t now_ms)
{
    const struct health *health = d->base.context->health;
    bool has_suspect = false;

    for (uint32_t i = 0; i < health->speed_count; i++)
        has_suspect |= health->speeds[i].verdict.scores_ms[SLOW_PAUSES] > 0;
    return now_ms - d->judged_ms >= PERIOD_MS / 2 + (has_suspect ? 0u : PERIOD_MS);
}

static void log_liveness(const struct health *health, const struct participant_info *participant,
                         bool alive)
{
    if (alive)
        log_info("participants", "alive node=%u http=%s", participant->node, participant->http);
    else
        log_warn("participants", "lease_expired node=%u http=%s lease_ms=%" PRIu64,
                 participant->node, participant->http, health->lease_ms);
}

static void run(struct daemon *daemon)
{
    struct probe_daemon *d = (struct probe_daemon *)daemon;
    const struct participants *participants = &daemon_state(daemon)->participants;
    const uint64_t now_ms = daemon_now_ms(daemon);
    struct network *network = daemon->context->network;
    const bool probes = now_ms >= d->next_probe_ms;

    log_check_run(daemon);
    if (is_ping_due(d, now_ms))
        judge(d, participants, now_ms);
    if (probes)
        d->next_probe_ms = now_ms + HEALTH_PROBE_MS;
    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *participant = &participants->list[i];
        const bool alive = health_has_lease(daemon->context->health, participant->node, now_ms);
        const bool is_first = health_take_first_probe(daemon->context->health, participant->node);

        if (alive == d->expired_seen[i]) {
            d->expired_seen[i] = !alive;
            log_liveness(daemon->context->health, participant, alive);
        }
        if (is_first && network->end_backoff != NULL)
            network->end_backoff(network, participant->node);
        if (alive && (probes || is_first))
            probe(daemon, participant);
    }
}

const struct daemon_type probe_daemon = {.name = "probe",
                                         .size = sizeof(struct probe_daemon),
                                         .period_ms = PERIOD_MS,
                                         .run = run,
                                         .checks_log = true};
