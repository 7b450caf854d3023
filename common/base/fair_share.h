/* SPDX-License-Identifier: Apache-2.0 */
/* The rule by which users share a limited resource: load slots, threads, queues and memory.
 *
 * One user may take all of it. So that others need not wait for that user, and no running request has to
 * be ended, there is a small reserve beyond the limit. It is for users who hold less than half of the total,
 * and each may hold only as much as remains free of it, which leaves some for the next. See
 * A. Choudhury and E. Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches", 1998. */
#ifndef TG_COMMON_BASE_FAIR_SHARE_H
#define TG_COMMON_BASE_FAIR_SHARE_H

#include <stdint.h>

/* The most by which the total can exceed the limit. */
static inline uint64_t fair_share_reserve(uint64_t limit)
{
    return limit / 8 > 4 ? limit / 8 : 4;
}

/* How much more a user may take who holds `held` of `total`. */
static inline uint64_t fair_share_available(uint64_t limit, uint64_t total, uint64_t held)
{
    const uint64_t unused = total < limit ? limit - total : 0;
    const uint64_t reserve = fair_share_reserve(limit);
    const uint64_t taken = held + (total > limit ? total - limit : 0);

    if (held >= total - total / 2 || taken >= reserve)
        return unused;
    /* Taking n raises the user's holding and lowers the free reserve, each by n. */
    const uint64_t share = (reserve - taken) / 2;
    return share > unused ? share : unused;
}

/* A nonzero number for a user's name (FNV-1a). Names that collide are treated as one user. */
static inline uint64_t fair_share_user(const char *name)
{
    uint64_t hash = 0xcbf29ce484222325;

    for (; *name != 0; name++)
        hash = (hash ^ (uint8_t)*name) * 0x100000001b3;
    return hash != 0 ? hash : 1;
}

#endif
