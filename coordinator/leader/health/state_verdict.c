/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the hashes of the coordinators' states. */
#include "coordinator/leader/health/state_verdict.h"

#include <string.h>
#include <sys/param.h>

/* The coordinators are numbered from 0 to peers->count; the last is this node. */
static const struct peer_status *member(const struct peer_table *peers, uint32_t i)
{
    return i < peers->count ? &peers->list[i] : &peers->own;
}

static bool is_alive(const struct peer_table *peers, const struct peer_status *peer,
                     uint64_t now_us)
{
    return peer == &peers->own || peer_table_is_alive(peers, peer->id, now_us);
}

static bool are_comparable(const struct state_report *a, const struct state_report *b)
{
    return a->hash != 0 && b->hash != 0 && a->index == b->index &&
           strcmp(a->build_id, b->build_id) == 0;
}

/* Whether more than half of all coordinators, running or not, have reported this hash. */
static bool has_majority(const struct peer_table *peers, const struct state_report *report)
{
    uint32_t agreeing = 0;

    for (uint32_t i = 0; i <= peers->count; i++) {
        const struct state_report *other = &member(peers, i)->state_report;

        agreeing += are_comparable(report, other) && report->hash == other->hash;
    }
    return 2 * agreeing > peers->count + 1;
}

enum state_verdict state_verdict_judge(const struct peer_table *peers,
                                       const struct peer_status *subject, uint64_t now_us)
{
    const struct state_report *own = &subject->state_report;
    bool is_contradicted = false, may_get_majority = false;

    for (uint32_t i = 0; i <= peers->count; i++) {
        const struct peer_status *other = member(peers, i);
        const struct state_report *theirs = &other->state_report;

        if (!are_comparable(own, theirs))
            may_get_majority |= is_alive(peers, other, now_us) &&
                                (theirs->index != own->index || theirs->is_running);
        else if (has_majority(peers, theirs))
            return theirs->hash == own->hash ? STATE_AGREED : STATE_OUTVOTED;
        else
            is_contradicted |= theirs->hash != own->hash && other->state_verdict != STATE_OUTVOTED;
    }
    /* An earlier majority says more than a dispute does. */
    if (is_contradicted && !may_get_majority && subject->state_verdict != STATE_OUTVOTED)
        return STATE_DISPUTED;
    return subject->state_verdict;
}

bool state_verdict_awaits_hash(const struct peer_table *peers, uint64_t now_us)
{
    for (uint32_t i = 0; i <= peers->count; i++)
        if (is_alive(peers, member(peers, i), now_us) && member(peers, i)->state_report.is_running)
            return true;
    return false;
}

bool state_verdict_needs_hashes(const struct peer_table *peers, uint64_t now_us)
{
    uint64_t newest = 0;

    for (uint32_t i = 0; i <= peers->count; i++)
        newest = MAX(newest, member(peers, i)->state_report.index);
    for (uint32_t i = 0; i <= peers->count; i++) {
        const struct peer_status *peer = member(peers, i);

        if (is_alive(peers, peer, now_us) && peer->applied_index >= newest &&
            peer->state_report.index < newest)
            return true;
    }
    return newest == 0;
}
