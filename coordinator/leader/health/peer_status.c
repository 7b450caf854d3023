/* SPDX-License-Identifier: Apache-2.0 */
/* Derives liveness, clock skew and disk status from peer status reports. */
#include "coordinator/leader/health/peer_status.h"

#include <string.h>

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
                       uint64_t sent_us)
{
    struct peer_status *peer = (struct peer_status *)peer_table_find(peers, status->coordinator);

    if (peer == NULL || status->phase != STATUS_SERVING)
        return;
    peer->sent_us = sent_us > 0 ? sent_us : 1;
    peer->wall_us = status->wall_us;
    peer->leader = status->leader;
    peer->applied_index = status->applied_index;
    peer->applied_us = status->last_timestamp_us;
    peer->applied = status->applied;
    peer->gaps_hash = status->gaps_hash;
    peer->disk = status->disk;
    peer->disk_free_bytes = status->disk_free_bytes;
    peer->log_check = status->log_check;
    peer->alarms = status->alarms;
    peer->feature_level = status->feature_level;
    peer->is_too_old = msg_status_is_too_old(status);
    peer->mysql_port = status->mysql_port;
    peer->is_stopping = status->is_stopping;
    peer->omits_us = status->voter_count > 0;
    for (uint32_t i = 0; i < status->voter_count; i++)
        peer->omits_us &= status->voters[i] != peers->self;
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

enum peer_clock peer_table_check_clock(const struct peer_table *peers, uint64_t wall_us,
                                       uint64_t now_us)
{
    int64_t sorted[PEER_TABLE_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < peers->count; i++) {
        int64_t ahead;
        uint32_t at = count;

        if (!peer_status_clock_offset(&peers->list[i], wall_us, now_us, &ahead))
            continue;
        for (; at > 0 && sorted[at - 1] > ahead; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = ahead;
        count++;
    }
    if (count == 0)
        return peers->count == 0 ? PEER_CLOCK_OK : PEER_CLOCK_UNKNOWN;
    return sorted[(count - 1) / 2] > PEER_CLOCK_AHEAD_US_MAX ? PEER_CLOCK_AHEAD : PEER_CLOCK_OK;
}

/* Offsets are relative to the local clock. A peer is ineligible if it is ahead of most others. */
bool peer_table_can_lead(const struct peer_table *peers, uint64_t id, uint64_t wall_us,
                         uint64_t now_us)
{
    const struct peer_status *peer = peer_table_find(peers, id);
    uint32_t others = 1; /* this node */
    uint32_t ahead_of = 0;
    int64_t offset;
    int64_t other_offset;

    if (!peer_table_is_alive(peers, id, now_us) || peer->is_stopping ||
        peer->disk != STATUS_DISK_OK || !peer_status_clock_offset(peer, wall_us, now_us, &offset))
        return false;
    ahead_of += -offset > PEER_CLOCK_AHEAD_US_MAX;
    for (uint32_t i = 0; i < peers->count; i++) {
        if (peers->list[i].id == id ||
            !peer_status_clock_offset(&peers->list[i], wall_us, now_us, &other_offset))
            continue;
        others++;
        ahead_of += other_offset - offset > PEER_CLOCK_AHEAD_US_MAX;
    }
    return ahead_of * 2 <= others;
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
