/* SPDX-License-Identifier: Apache-2.0 */
/* A set of participants, by their index in a list. A zeroed set is empty. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_NODE_SET_H
#define TG_COORDINATOR_LEADER_HEALTH_NODE_SET_H

#include <stdbool.h>
#include <stddef.h>

#include "common/types/ids.h"

struct node_set {
    uint64_t words[NODES_MAX / 64];
};

static inline bool node_set_has(const struct node_set *set, uint32_t index)
{
    return (set->words[index / 64] >> index % 64 & 1) != 0;
}

static inline void node_set_put(struct node_set *set, uint32_t index, bool is_member)
{
    set->words[index / 64] ^= (uint64_t)(node_set_has(set, index) != is_member) << index % 64;
}

/* `other` may be NULL. */
static inline void node_set_add_all(struct node_set *set, const struct node_set *other)
{
    for (unsigned i = 0; other != NULL && i < NODES_MAX / 64; i++)
        set->words[i] |= other->words[i];
}

#endif
