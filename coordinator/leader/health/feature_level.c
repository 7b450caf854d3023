/* SPDX-License-Identifier: Apache-2.0 */
/* The minimum of the nodes' feature levels. */
#include "coordinator/leader/health/feature_level.h"

#include <sys/param.h>

uint32_t feature_level_of_participants(const struct state *state, uint32_t level)
{
    for (uint32_t i = 0; i < state->participants.count; i++)
        level = MIN(level, state->participants.list[i].feature_level);
    return level;
}

uint32_t feature_level_accepted(const struct state *state, const struct peer_table *peers,
                                uint64_t self, uint32_t own_level, uint64_t now_us)
{
    uint32_t level = own_level;

    if (state->coordinators.count == 0) /* a new cluster has not listed them yet */
        return 0;
    for (uint32_t i = 0; i < state->coordinators.count; i++) {
        uint64_t id = state->coordinators.list[i].id;

        if (id == self)
            continue;
        if (!peer_table_is_alive(peers, id, now_us))
            return 0;
        level = MIN(level, peer_table_find(peers, id)->feature_level);
    }
    return feature_level_of_participants(state, level);
}

uint32_t feature_level_confirmed(struct feature_level_candidate *candidate, uint32_t accepted,
                                 const struct state *state, const struct peer_table *peers,
                                 uint64_t now_us)
{
    if (accepted != candidate->level)
        *candidate = (struct feature_level_candidate){accepted, now_us};
    for (uint32_t i = 0; i < state->coordinators.count; i++) {
        /* The caller is not in `peers`. If another coordinator is missing, `accepted` is 0. */
        const struct peer_status *peer = peer_table_find(peers, state->coordinators.list[i].id);

        if (peer != NULL && peer->sent_us <= candidate->since_us)
            return 0;
    }
    return accepted;
}
