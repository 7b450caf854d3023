/* SPDX-License-Identifier: Apache-2.0 */
/* Which participants hold the replicas of a new table's tablets. */
#include "coordinator/state/apply.h"

static uint32_t gcd(uint32_t a, uint32_t b)
{
    return b == 0 ? a : gcd(b, a % b);
}

/* Places replicas round-robin, continuing where the previous table ended, so that the candidates'
 * counts differ by at most one. Whenever the same set of nodes recurs it is rotated by one, so that
 * each node is equally often the first replica, which reads prefer. */
void placement_spread(uint64_t *turn, const node_id *candidates, uint32_t count,
                      struct table *table)
{
    uint32_t copies = table->replication;
    TG_CHECK(copies > 0 && copies <= count);
    uint32_t round = count / gcd(count, copies); /* buckets until a set recurs */
    for (uint32_t bucket = 0; bucket < table->bucket_count; bucket++) {
        struct tablet *tablet = table->tablets[bucket];
        tablet->replica_count = table->replication;
        uint64_t rotation = *turn / copies / round;
        for (uint32_t i = 0; i < copies; i++) {
            uint64_t slot = (i + rotation) % copies;
            tablet->replicas[slot] = (struct replica){.node = candidates[(*turn + i) % count]};
        }
        *turn += copies;
    }
}
