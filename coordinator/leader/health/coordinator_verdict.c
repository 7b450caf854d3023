/* SPDX-License-Identifier: Apache-2.0 */
/* Two coordinators are compared by their sync times and by their links to third nodes. To rule out
 * noise, a link is slower only if its shortest round trip is far above the second longest of the
 * other coordinator. Findings add to a score, so a single round makes no verdict. */
#include "coordinator/leader/health/coordinator_verdict.h"

#include <string.h>
#include <sys/param.h>

enum {
    CURRENT_US = 1500000, /* an older report may predate a fault that affects everyone */
    LINK_MARGIN_US = 3000,
    SYNC_MARGIN_US = 20000,
    LATE_PINGS_MIN = 5,
    LATE_PERIODS_MIN = 3,
    STALLED_MS = 1000,
    /* A round with a finding adds 1 to the score, or SCORE_CUT; any other subtracts 1. */
    SCORE_CUT = 3,
    SCORE_VERDICT = 8,
    SCORE_MAX = 24
};

static bool is_current(const struct peer_table *peers, const struct peer_status *peer,
                       uint64_t now_us)
{
    return peer == &peers->own || (peer->sent_us != 0 && now_us - peer->sent_us <= CURRENT_US);
}

/* The links of one coordinator that are clearly worse than another's. */
struct deficit {
    unsigned links;
    bool is_cut;
    const struct link_report *last;
};

static bool link_is_down(const struct link_report *link)
{
    return link != NULL && link->silent >= LINK_DOWN_ROUNDS;
}

static bool had_outage(const struct link_report *link)
{
    return (link->uneven & link->uneven >> 1 & link->uneven >> 2 & link->uneven >> 3) != 0;
}

static bool recurs(uint32_t rounds)
{
    return __builtin_popcount(rounds & ~(rounds << 1)) >= LATE_PERIODS_MIN;
}

/* The nodes at the far ends of the links. */
struct far_ends {
    const struct peer_table *peers;
    const struct participants *participants;
};

/* Returns "" if the node at the link's far end has no zone, or is unknown. */
static const char *zone_of(const struct far_ends *ends, const struct link_report *link)
{
    if (link->to_participant) {
        const struct participant_info *end =
            participants_find(ends->participants, (node_id)link->id);

        return end != NULL ? end->zone : "";
    }
    const struct peer_status *end =
        link->id == ends->peers->self ? &ends->peers->own : peer_table_find(ends->peers, link->id);
    return end != NULL ? end->zone : "";
}

/* Whether the link leads into the zone of coordinator `near`, and coordinator `far` is in another zone. */
static bool is_local_to(const struct far_ends *ends, const struct link_report *link,
                        const struct peer_status *near, const struct peer_status *far)
{
    return near->zone[0] != '\0' && strcmp(near->zone, far->zone) != 0 &&
           strcmp(zone_of(ends, link), near->zone) == 0;
}

/* Whether all late links lead into one zone, although there are links to another. Like the delays of a single
 * link, theirs may then be those of the far end. */
static bool is_late_to_one_zone(const struct far_ends *ends, const struct vitals *vitals)
{
    const struct link_report *const first = vitals->links, *const end = first + vitals->link_count;
    const char *zone = "";
    bool has_other_zone = false;

    for (const struct link_report *link = first; link < end; link++)
        if (link->late != 0)
            zone = zone_of(ends, link);
    for (const struct link_report *link = first; link < end; link++) {
        const bool is_elsewhere = strcmp(zone_of(ends, link), zone) != 0;

        if (is_elsewhere && link->late != 0)
            return false;
        has_other_zone |= is_elsewhere;
    }
    return zone[0] != '\0' && has_other_zone;
}

/* Counts the links in which `coordinator` is worse than `other`. A link within a zone is shorter than one from
 * another zone, and avoids the zone's uplink. So beside such a link, one from outside is worse only if down. */
static struct deficit deficit_of(const struct far_ends *ends, const struct peer_status *coordinator,
                                 const struct peer_status *other)
{
    const struct vitals *own = &coordinator->vitals;
    struct deficit deficit = {0};
    unsigned compared = 0, late_links = 0, late_there = 0;
    int late_pings = 0;
    uint32_t late = 0, paused = UINT32_MAX, paused_there = UINT32_MAX;

    for (const struct link_report *a = own->links; a < own->links + own->link_count; a++) {
        const struct link_report *b = vitals_link(&other->vitals, a->to_participant, a->id);

        if (!link_is_up(b))
            continue;
        const bool is_cut = link_is_down(a);
        const bool is_slower = a->low_us > 2 * (uint64_t)b->high_us + LINK_MARGIN_US;
        const bool is_farther = is_local_to(ends, a, other, coordinator);
        if (is_cut ? !had_outage(b) : is_slower && !is_farther)
            deficit = (struct deficit){deficit.links + 1, deficit.is_cut || is_cut, a};
        compared++;
        paused &= a->late;
        paused_there &= b->late;
        late_there += b->late != 0 && !is_local_to(ends, a, coordinator, other);
        if (b->uneven == 0 && !is_farther) {
            late |= a->late;
            late_links += a->late != 0;
            late_pings += __builtin_popcount(a->late);
        }
    }
    /* Loss, flapping and pauses must recur or last. On one link, they may be those of the far end. */
    if (late_links > 1 && late_there <= 1 && late_pings >= LATE_PINGS_MIN &&
        (recurs(late) || __builtin_popcount(late) >= LINK_DOWN_ROUNDS) &&
        !is_late_to_one_zone(ends, own))
        deficit.links = MAX(deficit.links, late_links);
    /* Delays of all links at once stand out even if the other's links are uneven. */
    if (compared > 1 && paused_there == 0 && recurs(paused))
        deficit.links = compared;
    return deficit;
}

/* A busy loop notices the end of a sync late, as it does a response. */
static bool has_slower_disk(const struct vitals *own, const struct vitals *other)
{
    return other->sync_us != 0 && other->stalled_ms < own->sync_us / 4000 &&
           own->sync_us > 4 * ((uint64_t)other->sync_us + own->round_trip_us) + SYNC_MARGIN_US;
}

/* Why `own` is clearly worse than `other`, if it is. */
static struct peer_fault compare(const struct far_ends *ends, const struct peer_status *own,
                                 const struct peer_status *other)
{
    const struct deficit worse = deficit_of(ends, own, other),
                         better = deficit_of(ends, other, own);
    struct peer_fault fault = {0};

    if (worse.links > 2 * better.links && (worse.is_cut || !better.is_cut)) {
        fault.kind = worse.is_cut ? PEER_CUT : PEER_SLOW;
        if (worse.links == 1)
            *(worse.last->to_participant ? &fault.participant : &fault.coordinator) =
                worse.last->id;
    } else if (better.links <= worse.links && has_slower_disk(&own->vitals, &other->vitals)) {
        fault.kind = PEER_SLOW;
    }
    return fault;
}

/* Whether a third coordinator reaches `other`, while neither of the two reaches this node. This
 * node's own pings use outgoing connections, so they do not show that its port is blocked. */
static bool is_unreachable_unlike(const struct peer_table *peers, const struct peer_status *other,
                                  uint64_t now_us)
{
    for (const struct peer_status *third = peers->list; third < peers->list + peers->count; third++)
        if (is_current(peers, third, now_us) &&
            link_is_down(vitals_link(&third->vitals, false, peers->self)) &&
            link_is_up(vitals_link(&third->vitals, false, other->id)))
            return link_is_down(vitals_link(&other->vitals, false, peers->self));
    return false;
}

/* Whether the one link that the verdict names has only just returned, and so may be flapping. */
static bool may_be_flapping(const struct peer_status *peer)
{
    const struct peer_fault *fault = &peer->fault;
    const struct link_report *link = vitals_link(&peer->vitals, true, fault->participant);

    return link != NULL && had_outage(link) && !link_is_down(link);
}

static void judge(const struct far_ends *ends, struct peer_status *peer, uint64_t now_us)
{
    const struct peer_table *peers = ends->peers;
    struct peer_fault found = {0};
    bool is_unreachable = false;

    if (peer != &peers->own && !peer_table_is_alive(peers, peer->id, now_us))
        return; /* the verdict stays, because its link may be flapping */
    if (peer->vitals.stalled_ms >= STALLED_MS)
        found.kind = PEER_STALLED;
    for (uint32_t i = 0; i <= peers->count; i++) {
        const struct peer_status *other = i < peers->count ? &peers->list[i] : &peers->own;

        if (other == peer || !is_current(peers, other, now_us))
            continue;
        const struct peer_fault fault = compare(ends, peer, other);
        if (fault.kind > found.kind)
            found = fault;
        is_unreachable |= peer == &peers->own && is_unreachable_unlike(peers, other, now_us);
    }
    /* A process that was suspended seems unreachable until the next reports. */
    const unsigned weight = found.kind == PEER_CUT ? SCORE_CUT : 1;
    if (is_unreachable)
        found = (struct peer_fault){.kind = PEER_CUT};
    if (found.kind == PEER_FINE)
        peer->score -= peer->score > (may_be_flapping(peer) ? 1u : 0u);
    else
        peer->score = MIN(peer->score + weight, SCORE_MAX);
    if (peer->score == 0 || (peer->score >= SCORE_VERDICT && found.kind != PEER_FINE))
        peer->fault = found;
}

uint64_t coordinator_verdict_update(struct peer_table *peers, const struct coordinators *members,
                                    const struct participants *participants, uint64_t wall_us,
                                    uint64_t now_us)
{
    const struct far_ends ends = {peers, participants};
    const bool is_outvoted = peers->own.state_verdict == STATE_OUTVOTED;
    const struct peer_status *best = NULL;

    judge(&ends, &peers->own, now_us);
    for (struct peer_status *peer = peers->list; peer < peers->list + peers->count; peer++) {
        const struct coordinator_record *member = coordinators_find(members, peer->id);

        judge(&ends, peer, now_us);
        if ((peers->own.score < SCORE_VERDICT && !is_outvoted) || member == NULL ||
            member->status != COORDINATOR_VOTING || !is_current(peers, peer, now_us) ||
            !peer_table_can_lead(peers, peer->id, wall_us, now_us))
            continue;
        /* A bad link to one follower delays no commit. */
        const struct peer_fault fault = compare(&ends, &peers->own, peer);
        if ((is_outvoted || (fault.kind != PEER_FINE && fault.coordinator == 0) ||
             is_unreachable_unlike(peers, peer, now_us)) &&
            (best == NULL || peer->vitals.round_trip_us < best->vitals.round_trip_us))
            best = peer;
    }
    return best != NULL ? best->id : 0;
}

uint64_t coordinator_verdict_leader_of_others(const struct peer_table *peers, uint64_t now_us)
{
    for (const struct peer_status *peer = peers->list; peer < peers->list + peers->count; peer++)
        if (is_current(peers, peer, now_us) && peer->leader != peers->self &&
            link_is_up(vitals_link(&peer->vitals, false, peer->leader)))
            return peer->leader;
    return 0;
}
