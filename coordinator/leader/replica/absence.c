/* SPDX-License-Identifier: Apache-2.0 */
/* Judges the absence of participants. */
#include "coordinator/leader/replica/absence.h"

#include <sys/param.h>

/* The neighbours of a participant that is offline. */
struct group {
    bool has_any, has_online;
    uint64_t witnessed_ms; /* the longest time for which one was heard without the participant */
};

static void add_neighbour(struct group *group, const struct health *health, node_id node,
                          uint64_t silent_since_ms, uint64_t now_ms)
{
    const struct health_node *seen = health_find(health, node);

    group->has_any = true;
    if (!health_is_online(health, node, now_ms))
        return;
    group->has_online = true;
    if (seen != NULL && seen->heartbeat_ms > silent_since_ms)
        group->witnessed_ms =
            MAX(group->witnessed_ms, seen->heartbeat_ms - MAX(seen->online_ms, silent_since_ms));
}

/* Returns the part of a participant's silence that counts towards its replacement. */
static uint64_t counted_silence_ms(const struct participants *participants, uint32_t index,
                                   const struct health *health, uint64_t now_ms, bool *in_outage)
{
    const struct participant_info *list = participants->list;
    const uint64_t since_ms = now_ms - health_heartbeat_age_ms(health, list[index].node, now_ms);
    uint64_t counted_ms = now_ms - since_ms;
    struct group groups[2] = {0};

    for (uint32_t i = 0; i < participants->count; i++) {
        const uint8_t closeness = i != index ? participants_closeness(&list[index], &list[i]) : 0;

        if (closeness_shares_domain(closeness))
            add_neighbour(&groups[0], health, list[i].node, since_ms, now_ms);
        if (closeness_shares_host(closeness))
            add_neighbour(&groups[1], health, list[i].node, since_ms, now_ms);
    }
    for (const struct group *group = groups; group < groups + 2; group++) {
        *in_outage |= group->has_any && !group->has_online;
        if (group->has_online)
            counted_ms = MIN(counted_ms, group->witnessed_ms);
    }
    return counted_ms;
}

/* Whether most of the participants that this leader knows have started during its leadership. After a
 * mere election, they were running before. */
static bool began_with_cluster(const struct health *health)
{
    uint32_t started = 0;

    for (uint32_t i = 0; i < health->count; i++)
        started += health->nodes[i].first_registered;
    return 2 * started > health->count;
}

void absences_judge(struct absences *absences, const struct participants *participants,
                    const struct health *health, uint64_t replace_dead_ms, uint64_t now_ms)
{
    const uint64_t urgent_ms = MIN(ABSENCE_URGENT_MS, replace_dead_ms);
    struct node_set pinged = {0};
    bool knows_pinged = false;

    *absences = (struct absences){0};
    for (uint32_t i = 0; i < participants->count && replace_dead_ms > 0; i++) {
        const node_id node = participants->list[i].node;
        const struct health_node *seen = health_find(health, node);
        const uint64_t absent_ms = seen != NULL && seen->unreachable
                                       ? now_ms - seen->reached_ms
                                       : health_heartbeat_age_ms(health, node, now_ms);

        if (health_is_online(health, node, now_ms)) {
            absences->steady[i] = seen != NULL && now_ms - seen->online_ms >= urgent_ms;
            continue;
        }
        absences->dead[i] = counted_silence_ms(participants, i, health, now_ms,
                                               &absences->in_outage[i]) >= replace_dead_ms;
        if (!knows_pinged)
            pinged = health_pinged(health, participants, now_ms);
        knows_pinged = true;
        const bool may_come =
            node_set_has(&pinged, i) || (seen == NULL && began_with_cluster(health));
        absences->long_absent[i] = absent_ms >= (may_come ? replace_dead_ms : urgent_ms);
        absences->has_long_absent |= absences->long_absent[i];
    }
}
