/* SPDX-License-Identifier: Apache-2.0 */
/* Searches the acknowledged loads for rowsets that one participant lacks. */
#include "coordinator/leader/replica/precommit_plan.h"

#include <limits.h>
#include <string.h>

struct plan {
    const struct state *state;
    const struct health *health;
    const struct precommit_search *search;
    struct staged_rowset *rowsets;
    uint32_t count, visits;
    uint64_t bytes;
};

/* Lower is better. */
static unsigned source_penalty(const struct plan *p, const struct participant_info *source)
{
    const struct participant_info *target =
        participants_find(&p->state->participants, p->search->node);

    if (!p->search->prefers_best)
        return 0;
    return 2u * health_is_slow(p->health, source->node) +
           !closeness_shares_domain(participants_closeness(target, source));
}

/* Chooses among the running participants that have the rowset. */
static struct clone_peer choose_source(const struct plan *p, const struct tablet *tablet,
                                       unsigned sealed)
{
    const struct participant_info *best[REPLICAS_MAX];
    unsigned count = 0, least = UINT_MAX;
    struct clone_peer source = {0};

    for (unsigned slots = sealed & tablet_all(tablet); slots != 0; slots &= slots - 1) {
        const node_id node = tablet->replicas[__builtin_ctz(slots)].node;
        const struct participant_info *holder = participants_find(&p->state->participants, node);

        if (holder == NULL || !health_is_online(p->health, node, p->search->now_ms))
            continue;
        const unsigned penalty = source_penalty(p, holder);
        if (penalty < least) {
            least = penalty;
            count = 0;
        }
        if (penalty == least)
            best[count++] = holder;
    }
    if (count > 0) {
        const struct participant_info *participant = best[p->search->choice % count];

        source.node = participant->node;
        memcpy(source.address, participant->rpc, sizeof source.address);
    }
    return source;
}

/* Adds the rowset if the node lacks it. Returns false if it must be left to the next plan. */
static bool visit(struct plan *p, const struct txn *txn, const struct txn_load *load,
                  const struct txn_load_tablet *part)
{
    if (p->count == CLONE_STAGED_MAX || p->visits++ >= p->search->visits_max)
        return false;
    const struct tablet *tablet = catalog_tablet(&p->state->catalog, part->tablet);
    const int slot = tablet_slot(tablet, p->search->node);

    if (slot < 0 || (part->sealed >> slot & 1) != 0 || tablet->replicas[slot].lagging ||
        tablet->table->purged)
        return true;
    if (p->count > 0 && p->bytes + part->bytes > PRECOMMIT_PLAN_BYTES_MAX)
        return false;
    p->bytes += part->bytes;
    p->rowsets[p->count++] =
        (struct staged_rowset){.txn = txn->id,
                               .table = load->table,
                               .tablet = tablet->id,
                               .rowset = load->rowset,
                               .digest = part->digest,
                               .source = choose_source(p, tablet, part->sealed)};
    return true;
}

/* Returns false if the search must continue in this transaction. */
static bool search_txn(struct plan *p, const struct txn *txn, struct precommit_cursor *cursor)
{
    for (; cursor->load < txn->load_count; cursor->load++, cursor->tablet = 0) {
        const struct txn_load *load = &txn->loads[cursor->load];

        if (!txn_load_is_acknowledged(txn, load))
            continue;
        for (; cursor->tablet < load->tablet_count; cursor->tablet++)
            if (!visit(p, txn, load, &load->tablets[cursor->tablet]))
                return false;
    }
    return true;
}

uint32_t precommit_plan(const struct state *state, const struct health *health,
                        const struct precommit_search *search, struct precommit_cursor *cursor,
                        struct staged_rowset *rowsets)
{
    struct plan p = {.state = state, .health = health, .search = search, .rowsets = rowsets};
    const struct txn *txn = state->txns.open.first;

    for (uint32_t i = 0; txn != NULL && i < cursor->txn; i++)
        txn = txn->next;
    for (; txn != NULL; txn = txn->next) {
        if (!search_txn(&p, txn, cursor))
            return p.count;
        *cursor = (struct precommit_cursor){.txn = cursor->txn + 1};
    }
    *cursor = (struct precommit_cursor){0};
    return p.count;
}
