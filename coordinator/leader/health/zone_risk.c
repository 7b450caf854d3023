/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the voters and the replicas that would remain without each zone. */
#include "coordinator/leader/health/zone_risk.h"

#include <string.h>

/* Notes the zone of one node. `*first` is that of the first node, and starts as NULL. */
static void note_zone(struct zone_risk *risk, const char **first, const char *zone)
{
    if (*first == NULL)
        *first = zone;
    risk->uses_zones |= strcmp(*first, zone) != 0;
}

/* Returns the mask of the voters in a zone that has at least half of all voters. */
static uint32_t find_critical_voters(const struct coordinators *members,
                                     const struct peer_table *peers)
{
    uint32_t critical = 0;

    for (uint32_t i = 0; i < members->count; i++) {
        const char *zone = peer_table_zone(peers, members->list[i].id);
        uint32_t voters = 0, in_zone = 0;

        if (members->list[i].status != COORDINATOR_VOTING || zone == NULL || zone[0] == '\0')
            continue;
        for (uint32_t j = 0; j < members->count; j++) {
            const char *other = peer_table_zone(peers, members->list[j].id);

            if (members->list[j].status != COORDINATOR_VOTING)
                continue;
            voters++;
            in_zone += other != NULL && strcmp(other, zone) == 0;
        }
        if (2 * in_zone >= voters)
            critical |= 1u << i;
    }
    return critical;
}

struct zone_risk zone_risk_of(const struct state *state, const struct peer_table *peers)
{
    const struct participants *participants = &state->participants;
    struct zone_risk risk = {.participants = participants};
    const char *first = NULL;

    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *participant = &participants->list[i];

        risk.zones[i] = participants_zone(participants, participant);
        if (participant->decommissioning)
            continue;
        note_zone(&risk, &first, participant->zone);
        node_set_put(&risk.participants_without_zone, i, participant->zone[0] == '\0');
    }
    for (uint32_t i = 0; i < state->coordinators.count; i++) {
        const char *zone = peer_table_zone(peers, state->coordinators.list[i].id);

        if (zone == NULL)
            continue;
        note_zone(&risk, &first, zone);
        if (zone[0] == '\0')
            risk.coordinators_without_zone |= 1u << i;
    }
    if (!risk.uses_zones)
        return (struct zone_risk){.participants = participants};
    risk.critical_voters = find_critical_voters(&state->coordinators, peers);
    return risk;
}

const char *zone_risk_of_tablet(const struct zone_risk *risk, const struct tablet *tablet)
{
    uint8_t zones[REPLICAS_MAX];
    uint32_t count = 0;

    if (!risk->uses_zones || tablet->table->replication == 1)
        return NULL;
    for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
        const int index = participants_index(risk->participants, tablet->replicas[slot].node);

        if (index >= 0 && !tablet->replicas[slot].joining)
            zones[count++] = risk->zones[index];
    }
    if (count < tablet->table->replication)
        return NULL;
    const uint32_t quorum = tablet_write_quorum(tablet);
    for (uint32_t i = 0; i < count; i++) {
        const char *name = risk->participants->list[zones[i]].zone;
        uint32_t outside = 0;

        for (uint32_t j = 0; j < count; j++)
            outside += zones[j] != zones[i];
        if (outside < quorum && name[0] != '\0')
            return tablet_partition(tablet)->dropped == 0 ? name : NULL;
    }
    return NULL;
}
