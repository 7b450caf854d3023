/* SPDX-License-Identifier: Apache-2.0 */
/* The order of preference among participants. */
#include "coordinator/serve/statement/backend_choice.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/checksum.h"
#include "common/proto/msg_admin.h"

/* Of a candidate of the best rank. Lower is better. */
enum tier { PREFERRED, OTHER_ZONE, BUSY, FAILED_ZONE, FAILED };

struct choice {
    const struct backend_request *request;
    unsigned rank;              /* the best among the candidates */
    uint32_t busy_from;         /* the number of running requests that makes a candidate busy */
    const char *preferred_zone; /* "" if none is */
    const char *failed_zone;    /* NULL unless the failed participant is listed */
};

static uint32_t mean_running(const struct backend_candidate *candidates, uint32_t count,
                             unsigned rank)
{
    uint32_t ranked = 0, running = 0;

    for (const struct backend_candidate *c = candidates; c < candidates + count; c++)
        if (c->rank == rank) {
            ranked++;
            running += c->running;
        }
    return running / MAX(ranked, 1);
}

/* Whether at least half of the zone's candidates of the best rank are busy. */
static bool is_zone_busy(const struct choice *choice, const struct backend_candidate *candidates,
                         uint32_t count, const char *zone)
{
    uint32_t members = 0, busy = 0;

    for (const struct backend_candidate *c = candidates; c < candidates + count; c++)
        if (c->rank == choice->rank && strcmp(c->zone, zone) == 0) {
            members++;
            busy += c->running >= choice->busy_from;
        }
    return 2 * busy >= members;
}

static enum tier tier_of(const struct choice *choice, const struct backend_candidate *candidate)
{
    if (candidate->node == choice->request->failed)
        return FAILED;
    if (choice->failed_zone != NULL)
        return strcmp(candidate->zone, choice->failed_zone) == 0 ? FAILED_ZONE : PREFERRED;
    if (choice->request->policy == BACKEND_ANY_ZONE)
        return PREFERRED;
    if (candidate->running >= choice->busy_from)
        return BUSY;
    const bool is_remote =
        choice->preferred_zone[0] != '\0' && strcmp(candidate->zone, choice->preferred_zone) != 0;
    return is_remote ? OTHER_ZONE : PREFERRED;
}

/* Rendezvous hashing: a table moves only if its participant leaves, or a new one gets a lower score. */
static uint64_t table_score(uint64_t table_hash, node_id node)
{
    const uint64_t pair[] = {table_hash, node};

    return checksum64(pair, sizeof pair);
}

int backend_choose(const struct backend_candidate *candidates, uint32_t count,
                   const struct backend_request *request, const char *own_zone, uint32_t turn)
{
    struct choice choice = {.request = request, .rank = RANK_DEAD};

    for (const struct backend_candidate *c = candidates; c < candidates + count; c++) {
        choice.rank = MIN(choice.rank, c->rank);
        if (c->node == request->failed)
            choice.failed_zone = c->zone;
    }
    if (choice.rank == RANK_DEAD)
        return -1;
    choice.busy_from = mean_running(candidates, count, choice.rank) + BACKEND_SURPLUS_MAX;
    choice.preferred_zone = is_zone_busy(&choice, candidates, count, own_zone) ? "" : own_zone;

    const bool is_by_table = request->policy == BACKEND_BY_TABLE && request->failed == 0;
    enum tier best_tier = FAILED;
    uint64_t best_score = 0;
    int best = -1;

    for (uint32_t step = 0; step < count; step++) {
        const uint32_t i = (turn + step) % count;

        if (candidates[i].rank != choice.rank)
            continue;
        const enum tier tier = tier_of(&choice, &candidates[i]);
        const uint64_t score =
            is_by_table ? table_score(request->table_hash, candidates[i].node) : step;

        if (best < 0 || tier < best_tier || (tier == best_tier && score < best_score)) {
            best = (int)i;
            best_tier = tier;
            best_score = score;
        }
    }
    return best;
}
