/* SPDX-License-Identifier: Apache-2.0 */
/* The list of registered participants. */
#include "coordinator/state/participants.h"

#include <string.h>

#include "common/base/check.h"

const struct member *members_find(const struct members *members, node_id node)
{
    uint32_t low = 0;
    uint32_t high = members->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (members->list[middle].node < node)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == members->count || members->list[low].node != node)
        return NULL;
    return &members->list[low];
}

int members_index(const struct members *members, node_id node)
{
    const struct member *member = members_find(members, node);
    return member != NULL ? (int)(member - members->list) : -1;
}

uint8_t members_zone(const struct members *members, const struct member *member)
{
    const struct member *first = member->zone[0] != '\0' ? members->list : member;
    while (strcmp(first->zone, member->zone) != 0)
        first++;
    return (uint8_t)(first - members->list);
}

bool members_is_current(const struct members *members, node_id node, uint64_t epoch)
{
    const struct member *member = members_find(members, node);
    return member != NULL && member->epoch == epoch;
}

uint32_t members_active(const struct members *members, node_id except)
{
    uint32_t active = 0;
    for (uint32_t i = 0; i < members->count; i++)
        active += !members->list[i].draining && members->list[i].node != except;
    return active;
}

void members_remove(struct members *members, node_id node)
{
    struct member *member = (struct member *)members_find(members, node);
    TG_CHECK(member != NULL);
    uint32_t position = (uint32_t)(member - members->list);
    memmove(members->dropped_uuids[1], members->dropped_uuids[0],
            sizeof members->dropped_uuids - sizeof members->dropped_uuids[0]);
    memcpy(members->dropped_uuids[0], member->uuid, sizeof members->dropped_uuids[0]);
    members->dropped_count += members->dropped_count < MEMBERS_DROPPED_KEPT;
    members->count--;
    memmove(member, member + 1, (members->count - position) * sizeof *member);
    memset(&members->list[members->count], 0, sizeof *member);
    if (node > members->dropped_high)
        members->dropped_high = node;
}
