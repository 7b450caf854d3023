/* SPDX-License-Identifier: Apache-2.0 */
/* The list of registered participants. */
#include "coordinator/machine/state/participants.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/search.h"

const struct participant_info *participants_find(const struct participants *participants,
                                                 node_id node)
{
    uint32_t at;

    BINARY_SEARCH(at, participants->count, participants->list[at].node < node);
    if (at == participants->count || participants->list[at].node != node)
        return NULL;
    return &participants->list[at];
}

const struct participant_info *participants_find_uuid(const struct participants *participants,
                                                      const char *uuid)
{
    for (uint32_t i = 0; i < participants->count; i++)
        if (strcmp(participants->list[i].uuid, uuid) == 0)
            return &participants->list[i];
    return NULL;
}

int participants_index(const struct participants *participants, node_id node)
{
    const struct participant_info *participant = participants_find(participants, node);
    return participant != NULL ? (int)(participant - participants->list) : -1;
}

uint8_t participants_zone(const struct participants *participants,
                          const struct participant_info *participant)
{
    const struct participant_info *first =
        participant->zone[0] != '\0' ? participants->list : participant;
    while (strcmp(first->zone, participant->zone) != 0)
        first++;
    return (uint8_t)(first - participants->list);
}

/* Compares the advertised hosts as text. */
static bool participants_share_host(const struct participant_info *a,
                                    const struct participant_info *b)
{
    const char *port = strrchr(a->rpc, ':');
    return port != NULL && strncmp(a->rpc, b->rpc, (size_t)(port - a->rpc) + 1) == 0;
}

static bool participants_share_domain(const struct participant_info *a,
                                      const struct participant_info *b)
{
    return strcmp(a->zone, b->zone) == 0 && (a->zone[0] != '\0' || participants_share_host(a, b));
}

uint8_t participants_closeness(const struct participant_info *a, const struct participant_info *b)
{
    return (uint8_t)(participants_share_domain(a, b) * REPLICAS_MAX +
                     participants_share_host(a, b));
}

uint8_t participants_domain(const struct participants *participants,
                            const struct participant_info *participant)
{
    const struct participant_info *first = participants->list;

    while (first != participant && !participants_share_domain(first, participant))
        first++;
    return (uint8_t)(first - participants->list);
}

bool participants_is_current(const struct participants *participants, node_id node, uint64_t epoch)
{
    const struct participant_info *participant = participants_find(participants, node);
    return participant != NULL && participant->epoch == epoch;
}

uint32_t participants_active(const struct participants *participants, node_id except)
{
    uint32_t active = 0;
    for (uint32_t i = 0; i < participants->count; i++)
        active += !participants->list[i].decommissioning && participants->list[i].node != except;
    return active;
}

void participants_remove(struct participants *participants, node_id node)
{
    struct participant_info *participant =
        (struct participant_info *)participants_find(participants, node);
    TG_CHECK(participant != NULL);
    uint32_t position = (uint32_t)(participant - participants->list);
    memmove(participants->dropped_uuids[1], participants->dropped_uuids[0],
            sizeof participants->dropped_uuids - sizeof participants->dropped_uuids[0]);
    memcpy(participants->dropped_uuids[0], participant->uuid,
           sizeof participants->dropped_uuids[0]);
    participants->dropped_count += participants->dropped_count < PARTICIPANTS_DROPPED_KEPT;
    participants->count--;
    memmove(participant, participant + 1, (participants->count - position) * sizeof *participant);
    memset(&participants->list[participants->count], 0, sizeof *participant);
    if (node > participants->dropped_high)
        participants->dropped_high = node;
}

bool participants_was_dropped(const struct participants *participants, const char *uuid)
{
    for (uint32_t i = 0; i < participants->dropped_count; i++) {
        if (strcmp(participants->dropped_uuids[i], uuid) == 0)
            return true;
    }
    return false;
}
