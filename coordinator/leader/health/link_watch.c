/* SPDX-License-Identifier: Apache-2.0 */
/* A busy CPU must not look like a bad link, so only the time for which this node was idle counts
 * against a link. Rounds follow the wall clock: all coordinators then ping a node at about the same
 * moment, and a pause of that node delays all their pings alike. */
#include "coordinator/leader/health/link_watch.h"

#include <sys/param.h>

#include "common/proto/message.h"

enum {
    LATE_US = 150000,   /* less than a retransmission takes */
    UNEVEN_US = 110000, /* more than a period of CPU throttling */
    PAUSE_US = 200000   /* between two ticks */
};

static uint64_t busy_us(const struct link_watch *watch)
{
    return watch->busy_us != NULL ? watch->busy_us() : 0;
}

static uint64_t excess(uint64_t a, uint64_t b)
{
    return a - MIN(a, b);
}

/* The value that would be at this index in sorted order, or 0 if there are no values. */
static uint32_t value_at(const uint32_t *values, uint64_t count, uint64_t index)
{
    uint32_t found = 0;

    for (uint64_t i = 0; i < count; i++) {
        uint64_t lower = 0;

        for (uint64_t j = 0; j < count; j++)
            lower += values[j] < values[i];
        if (lower <= index)
            found = MAX(found, values[i]);
    }
    return found;
}

/* Records how long the ping has taken so far. */
static void measure(struct link_probe *probe, uint64_t busy_now_us, bool responded)
{
    struct link_report *report = &probe->report;
    const uint64_t total_us =
        MIN(clock_monotonic_us(probe->watch->clock) - probe->sent_us, UINT32_MAX);
    const uint64_t idle_us = excess(total_us, busy_now_us - probe->sent_busy_us);

    report->late |= idle_us > 2 * (uint64_t)probe->median_us + LATE_US;
    report->uneven |= total_us > 2 * (uint64_t)probe->median_us + UNEVEN_US;
    if (!responded)
        return;
    probe->total_us[probe->samples % LINK_SAMPLES] = (uint32_t)MAX(total_us, 1);
    probe->idle_us[probe->samples++ % LINK_SAMPLES] = (uint32_t)idle_us;
    const uint64_t count = MIN(probe->samples, LINK_SAMPLES);
    probe->median_us = value_at(probe->total_us, count, (count - 1) / 2);
    report->low_us = value_at(probe->idle_us, LINK_SAMPLES, 0);
    report->high_us = value_at(probe->total_us, LINK_SAMPLES, LINK_SAMPLES - 2);
    report->silent = 0;
}

/* The leader's other pings share a connection with publishes, whose packets make TCP repeat a lost
 * one early. On this idle connection, every loss shows as a pause. */
static void report_pause(const struct link_probe *probe)
{
    struct health_speed *speed = health_speed(probe->watch->health, (node_id)probe->report.id);
    const uint64_t now_us = clock_monotonic_us(probe->watch->clock);

    if (speed != NULL)
        latency_peak_add(&speed->pause, now_us - probe->sent_us, now_us);
}

/* A refusal serves as well as a response, so any release can be pinged. With TG_STALE, a participant says
 * that its own connections do not reach the leader. */
static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct link_probe *probe = data;
    const bool responded = reply->err == 0 || reply->err == TG_UNSUPPORTED ||
                           reply->err == TG_NOT_LEADER ||
                           (reply->err == TG_STALE && !probe->watch->leads);

    probe->in_flight = false;
    probe->report.uneven |= !responded;
    measure(probe, busy_us(probe->watch), responded);
    if (responded && probe->watch->leads && probe->report.to_participant)
        report_pause(probe);
}

static struct link_probe *find_probe(struct link_watch *watch, bool to_participant, uint64_t id)
{
    struct link_probe *unused = NULL;

    for (struct link_probe *probe = watch->probes; probe < watch->probes + LINKS_MAX; probe++) {
        if (probe->report.id == id && probe->report.to_participant == to_participant)
            return probe;
        if (unused == NULL && probe->report.id == 0 && !probe->in_flight)
            unused = probe;
    }
    if (unused != NULL)
        *unused = (struct link_probe){
            .watch = watch,
            .report = {.to_participant = to_participant, .id = id, .uneven = UINT32_MAX}};
    return unused;
}

static void next_round(struct link_watch *watch, struct network_node to, struct vitals *vitals)
{
    struct link_probe *probe = find_probe(watch, to.kind == NETWORK_PING, to.id);
    struct buf header = BUF_INIT;

    if (probe == NULL)
        return;
    if (probe->in_flight)
        measure(probe, watch->tick_busy_us, false);
    vitals->links[vitals->link_count++] = probe->report;
    probe->round = watch->round;
    probe->report.late <<= 1;
    probe->report.uneven <<= 1;
    if (probe->report.silent < UINT8_MAX)
        probe->report.silent++;
    if (probe->in_flight)
        return;
    probe->in_flight = true;
    probe->sent_us = watch->tick_us;
    probe->sent_busy_us = watch->tick_busy_us;
    watch->network->call(watch->network, to, to.kind == NETWORK_PING ? MSG_STATUS : MSG_PING,
                         &header, PEER_TIMEOUT_MS, on_reply, probe);
}

/* A pause of this process delays all its links, even if no ping is in flight. */
static void detect_pause(struct link_watch *watch)
{
    const uint64_t busy_now_us = busy_us(watch), now_us = clock_monotonic_us(watch->clock);
    const uint64_t gap_us = now_us - watch->tick_us;

    for (unsigned i = 0; i < LINKS_MAX && gap_us > PAUSE_US; i++) {
        watch->probes[i].report.uneven |= 1;
        watch->probes[i].report.late |=
            excess(gap_us, busy_now_us - watch->tick_busy_us) > PAUSE_US;
    }
    watch->tick_us = now_us;
    watch->tick_busy_us = busy_now_us;
}

bool link_watch_tick(struct link_watch *watch, struct peer_table *peers,
                     const struct participants *participants)
{
    const uint64_t round = clock_wall_us(watch->clock) / 1000 / LINK_ROUND_MS;
    struct vitals *vitals = &peers->own.vitals;
    uint32_t medians[LINKS_MAX] = {0}, count = 0;

    if (peers->count > 0)
        detect_pause(watch);
    if (round == watch->round)
        return false;
    watch->round = round;
    vitals->link_count = 0;
    for (const struct peer_status *p = peers->list; p < peers->list + peers->count; p++)
        next_round(watch, (struct network_node){NETWORK_COORDINATOR, p->id, p->rpc}, vitals);
    /* A single coordinator has nobody to be compared with. */
    for (uint32_t i = 0; i < participants->count && peers->count > 0; i++) {
        const struct participant_info *p = &participants->list[i];

        next_round(watch, (struct network_node){NETWORK_PING, p->node, p->rpc}, vitals);
    }
    for (struct link_probe *probe = watch->probes; probe < watch->probes + LINKS_MAX; probe++) {
        if (probe->round != round)
            probe->report.id = 0;
        else if (probe->samples > 0)
            medians[count++] = probe->median_us;
    }
    vitals->round_trip_us = value_at(medians, count, count / 2);
    return true;
}
