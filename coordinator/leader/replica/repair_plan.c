/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the next step for each lagging replica. */
#include "coordinator/leader/replica/repair_plan.h"

#include <string.h>

/* Running clones. The arrays are indexed like state->participants.list. */
struct load {
    uint32_t all;
    uint32_t into[NODES_MAX];
    uint32_t out_of[NODES_MAX];
};

struct repair *repair_find(struct repair *repairs, tablet_id tablet, node_id node)
{
    struct repair_key key = {.tablet = tablet, .node = node};
    struct repair *repair;

    HASH_FIND(hh, repairs, &key, sizeof key, repair);
    return repair;
}

static void add_load(const struct state *state, struct load *load, node_id node, node_id source)
{
    int into = participants_index(&state->participants, node);
    int out_of = participants_index(&state->participants, source);

    load->all++;
    if (into >= 0)
        load->into[into]++;
    if (out_of >= 0)
        load->out_of[out_of]++;
}

/* Chooses the least busy live replica, or rotates through the replicas after failures. Returns 0 if
 * there is none. */
static node_id choose_source(const struct state *state, const struct health *health,
                             const struct load *load, const struct tablet *tablet, node_id node,
                             unsigned failures, bool healthy_only, uint64_t now_ms)
{
    uint32_t least = REPAIR_CLONES_PER_SOURCE;
    node_id best = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[(i + failures) % tablet->replica_count];
        int index = participants_index(&state->participants, replica->node);

        if (replica->node == 0 || replica->node == node || (healthy_only && replica->lagging) ||
            replica->diverged || index < 0 || !health_is_alive(health, replica->node, now_ms))
            continue;
        if (load->out_of[index] < least) {
            least = load->out_of[index];
            best = replica->node;
        }
        if (failures > 0 && best != 0)
            break;
    }
    return best;
}

/* Whether loads should write to the replica again. Without a source, it must be complete. */
static bool is_nearly_caught_up(const struct tablet *tablet, const struct repair *repair)
{
    if (repair->source == (node_id)repair->key.node)
        return repair->bound >= tablet_last_touched(tablet);
    return repair->round_took_ms <= REPAIR_SHORT_ROUND_MS || repair->rounds >= REPAIR_ROUNDS_MAX;
}

/* Sets the tablet's first version that is not yet published, and its predecessor. */
static void set_next_version(const struct tablet *tablet, struct msg_clone *message)
{
    uint32_t at = tablet->touched_count;

    while (at > 0 && tablet->touched[at - 1] > table_published(tablet->table))
        at--;
    message->next = at < tablet->touched_count ? tablet->touched[at] : 0;
    message->prev = message->next != 0 && at > 0 ? tablet->touched[at - 1] : 0;
}

void repair_set_expected(const struct tablet *tablet, const struct replica *replica,
                         struct msg_clone *message)
{
    version_t upto = tablet->table->committed;

    for (uint32_t i = tablet->touched_count;
         replica->catching_up && i > 0 && tablet->touched[i - 1] > replica->last_missing; i--)
        upto = tablet->touched[i - 1] - 1;
    message->loss_generation = tablet->loss_generation;
    if (tablet->salvage != NULL && tablet->salvage->survivor == replica->node &&
        !replica->catching_up)
        message->discard = tablet->salvage->damage;
    message->verify_to = upto;
    message->last = tablet_last_touched(tablet);
    set_next_version(tablet, message);
    message->catching_up = replica->catching_up;
    message->missed = replica->last_missing;
    message->chain_known = replica->missed_known;
    message->chain = replica->missed_chain;
}

/* Whether the last round verified everything that the replica missed. If it missed nothing, as in
 * an empty tablet, version 0 suffices. */
static bool is_verified(const struct tablet *tablet, const struct replica *replica,
                        const struct repair *repair)
{
    return replica->catching_up && repair->bound >= replica->last_missing &&
           (repair->chain_version != 0 || replica->last_missing == 0) &&
           tablet_required_version(tablet, repair->chain_version) == replica->last_missing;
}

/* The repair failed for lack of a source and one is now available, so skip the backoff. */
static bool source_appeared(const struct replica *replica, const struct repair *repair,
                            node_id source)
{
    return !repair->active && repair->failures > 0 && repair->source == replica->node &&
           source != 0;
}

/* Returns false if there is nothing to do now. */
static bool next_step(const struct state *state, const struct health *health, struct load *load,
                      const struct tablet *tablet, const struct replica *replica,
                      const struct repair *repair, uint64_t now_ms, struct repair_step *step)
{
    bool trusted = tablet_healthy(tablet) != 0;
    node_id source = choose_source(state, health, load, tablet, replica->node,
                                   repair != NULL ? repair->failures : 0, trusted, now_ms);
    *step = (struct repair_step){
        .tablet = tablet, .node = replica->node, .trusted = trusted, .source = source};
    if (repair != NULL && !repair->in_flight && repair->errors >= REPAIR_ERRORS_MAX &&
        replica->joining && trusted) {
        step->action = REPAIR_ABANDON;
        return true;
    }
    if (repair != NULL && (repair->in_flight || (now_ms < repair->not_before_ms &&
                                                 !source_appeared(replica, repair, source))))
        return false;
    if (repair != NULL && repair->active) {
        step->action = REPAIR_POLL;
        return true;
    }
    if (repair != NULL && repair->done && is_verified(tablet, replica, repair)) {
        step->action = REPAIR_HEAL;
        return true;
    }
    if (repair != NULL && repair->done && !replica->catching_up &&
        is_nearly_caught_up(tablet, repair)) {
        step->action = REPAIR_CATCH_UP;
        return true;
    }
    int into = participants_index(&state->participants, replica->node);
    if (into < 0 || load->all >= REPAIR_CLONES_MAX || load->into[into] >= REPAIR_CLONES_PER_NODE)
        return false;
    step->action = REPAIR_START;
    /* Without a source, let the replica verify itself: it may already be complete. */
    if (step->source == 0 && (!step->trusted || tablet->chain_known))
        step->source = replica->node;
    if (step->source == 0)
        return false;
    add_load(state, load, replica->node, step->source);
    return true;
}

uint32_t repair_plan(const struct state *state, const struct health *health, struct repair *repairs,
                     uint64_t now_ms, struct repair_step *steps)
{
    struct load load = {0};
    uint32_t count = 0;

    for (const struct repair *r = repairs; r != NULL; r = r->hh.next)
        if (r->active)
            add_load(state, &load, (node_id)r->key.node, r->source);
    for (const struct tablet *tablet = state->catalog.lagging;
         tablet != NULL && count < REPAIR_STEPS_MAX; tablet = tablet->lagging_next) {
        if (tablet->table->purged)
            continue;
        for (unsigned i = 0; i < tablet->replica_count && count < REPAIR_STEPS_MAX; i++) {
            const struct replica *replica = &tablet->replicas[i];

            if (replica->lagging && health_is_alive(health, replica->node, now_ms) &&
                next_step(state, health, &load, tablet, replica,
                          repair_find(repairs, tablet->id, replica->node), now_ms, &steps[count]))
                count++;
        }
    }
    return count;
}
