/* SPDX-License-Identifier: Apache-2.0 */
/* Derives liveness, clock skew and disk status from peer status reports. */
#include "coordinator/leader/health/peer_status.h"

#include <string.h>
#include <sys/param.h>

const char *const peer_fault_names[] = {"ok", "node_slow", "link_down", "disk_stalled"};

const struct peer_status *peer_table_find(const struct peer_table *peers, uint64_t id)
{
    for (uint32_t i = 0; i < peers->count; i++)
        if (peers->list[i].id == id)
            return &peers->list[i];
    return NULL;
}

void peer_table_set(struct peer_table *peers, uint64_t self, const struct coordinator_infos *infos)
{
    struct peer_table old = *peers;

    peers->count = 0;
    peers->self = self;
    for (uint32_t i = 0; i < infos->count && peers->count < PEER_TABLE_MAX; i++) {
        const struct peer_status *known = peer_table_find(&old, infos->list[i].id);
        struct peer_status *peer = &peers->list[peers->count];

        if (infos->list[i].id == self)
            continue;
        peers->count++;
        if (known != NULL)
            *peer = *known;
        else
            *peer = (struct peer_status){.id = infos->list[i].id};
        memcpy(peer->rpc, infos->list[i].rpc, sizeof peer->rpc);
    }
}

void peer_table_update(struct peer_table *peers, const struct msg_status_reply *status,
                       uint64_t sent_us, uint64_t now_us)
{
    struct peer_status *peer = (struct peer_status *)peer_table_find(peers, status->coordinator);

    if (peer == NULL || status->phase != STATUS_SERVING)
        return;
    peer->sent_us = sent_us > 0 ? sent_us : 1;
    peer->received_us = now_us;
    peer->vitals = status->vitals;
    if (status->vitals.hand_over_pause_ms > 0)
        peers->hand_over_us =
            MAX(peers->hand_over_us, sent_us + status->vitals.hand_over_pause_ms * UINT64_C(1000));
    peer->wall_us = status->wall_us;
    peer->leader = status->leader;
    peer->applied_index = status->applied_index;
    peer->applied_us = status->last_timestamp_us;
    peer->applied = status->applied;
    peer->gaps_hash = status->gaps_hash;
    peer->state_report = status->state_report;
    peer->disk = status->disk;
    peer->disk_free_bytes = status->disk_free_bytes;
    peer->log_check = status->log_check;
    peer->alarms = status->alarms;
    peer->activities = status->activities;
    peer->feature_level = status->feature_level;
    peer->mysql_port = status->mysql_port;
    memcpy(peer->zone, status->zone, sizeof peer->zone);
    peer->is_stopping = status->is_stopping;
    peer->omits_us = status->voter_count > 0;
    for (uint32_t i = 0; i < status->voter_count; i++)
        peer->omits_us &= status->voters[i] != peers->self;
}

void peer_table_report(const struct peer_table *peers, uint64_t now_us, struct vitals *vitals)
{
    *vitals = peers->own.vitals;
    vitals->hand_over_pause_ms = (uint16_t)((MAX(peers->hand_over_us, now_us) - now_us) / 1000);
}

static bool responded_within(const struct peer_status *peer, uint64_t now_us, uint64_t ms)
{
    return peer->sent_us != 0 && now_us - peer->sent_us <= ms * 1000;
}

bool peer_table_is_alive(const struct peer_table *peers, uint64_t id, uint64_t now_us)
{
    const struct peer_status *peer = peer_table_find(peers, id);

    return peer != NULL && responded_within(peer, now_us, PEER_ALIVE_MS);
}

/* The peer read its clock after the request was sent, so network delay can only make this an
 * underestimate. */
bool peer_status_clock_offset(const struct peer_status *peer, uint64_t wall_us, uint64_t now_us,
                              int64_t *ahead_us)
{
    if (!responded_within(peer, now_us, PEER_FRESH_MS))
        return false;
    *ahead_us = (int64_t)(wall_us - (peer->wall_us + (now_us - peer->sent_us)));
    return true;
}

/* The bounds of a clock's offset from the local one. They are a round trip apart. */
struct offset {
    int64_t low_us, high_us;
};

static bool offset_of(const struct peer_table *peers, uint64_t id, uint64_t wall_us,
                      uint64_t now_us, struct offset *offset)
{
    const struct peer_status *peer = peer_table_find(peers, id);
    int64_t ahead_us;

    *offset = (struct offset){0};
    if (peer == NULL || !peer_status_clock_offset(peer, wall_us, now_us, &ahead_us))
        return id == peers->self;
    *offset = (struct offset){-ahead_us - (int64_t)(peer->received_us - peer->sent_us), -ahead_us};
    return true;
}

enum peer_clock peer_table_check_clock(const struct peer_table *peers, uint64_t id,
                                       uint64_t wall_us, uint64_t now_us)
{
    uint32_t others = 0, ahead_of = 0, behind = 0;
    struct offset own, other;

    if (!offset_of(peers, id, wall_us, now_us, &own))
        return PEER_CLOCK_UNKNOWN;
    for (uint32_t i = 0; i <= peers->count; i++) {
        const uint64_t other_id = i < peers->count ? peers->list[i].id : peers->self;

        if (other_id == id || !offset_of(peers, other_id, wall_us, now_us, &other))
            continue;
        others++;
        ahead_of += own.low_us - other.high_us > PEER_CLOCK_AHEAD_US_MAX;
        behind += other.low_us - own.high_us > PEER_CLOCK_AHEAD_US_MAX;
    }
    if (others == 0 && peers->count > 0)
        return PEER_CLOCK_UNKNOWN;
    return 2 * ahead_of > others     ? PEER_CLOCK_AHEAD
           : 2 * behind > others + 1 ? PEER_CLOCK_BEHIND
                                     : PEER_CLOCK_OK;
}

bool peer_table_can_lead(const struct peer_table *peers, uint64_t id, uint64_t wall_us,
                         uint64_t now_us)
{
    const struct peer_status *peer = peer_table_find(peers, id);
    /* A distant leader is better than one that cannot write, or has a wrong state. */
    const bool is_urgent = peers->own.disk != STATUS_DISK_OK ||
                           peers->own.vitals.stalled_ms > PEER_WRITE_MS_MAX ||
                           peers->own.state_verdict == STATE_OUTVOTED;

    return peer_table_is_alive(peers, id, now_us) && !peer->is_stopping &&
           peer->state_verdict != STATE_OUTVOTED && peer->disk == STATUS_DISK_OK &&
           peer->vitals.stalled_ms <= PEER_WRITE_MS_MAX &&
           (peer->fault.kind == PEER_FINE || (peer->fault.kind == PEER_SLOW && is_urgent)) &&
           peer_table_check_clock(peers, id, wall_us, now_us) == PEER_CLOCK_OK;
}

bool peer_table_disk(const struct peer_table *peers, uint64_t id, uint64_t now_us,
                     enum status_disk *disk)
{
    const struct peer_status *peer = peer_table_find(peers, id);

    if (peer == NULL || !responded_within(peer, now_us, PEER_FRESH_MS))
        return false;
    *disk = peer->disk;
    return true;
}

const char *peer_table_zone(const struct peer_table *peers, uint64_t id)
{
    enum { ZONE_OPTION_LEVEL = 5 }; /* that of the first release whose coordinators have a zone */
    const struct peer_status *peer = peer_table_find(peers, id);

    if (id == peers->self)
        return peers->own.zone;
    if (peer == NULL || (peer->zone[0] == '\0' && peer->feature_level < ZONE_OPTION_LEVEL))
        return NULL;
    return peer->zone;
}
