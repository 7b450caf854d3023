/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the next step for each lagging replica. */
#include "coordinator/leader/replica/repair_plan.h"

#include <sys/param.h>

/* The arrays are indexed like state->participants.list. */
struct plan {
    const struct state *state;
    struct repairs *repairs;
    uint64_t now_ms;
    uint32_t into[NODES_MAX], out_of[NODES_MAX]; /* running clones */
    bool alive[NODES_MAX], reachable[NODES_MAX], slow[NODES_MAX];
    bool loadable[NODES_MAX]; /* loads can count on it */
    bool blocked[NODES_MAX];  /* its verdict says that writes to it may never end */
    struct repair_step *steps;
    uint32_t count;
};

struct repair *repair_find(struct repair *repairs, tablet_id tablet, node_id node)
{
    struct repair_key key = {.tablet = tablet, .node = node};
    struct repair *repair;

    HASH_FIND(hh, repairs, &key, sizeof key, repair);
    return repair;
}

bool repair_is_obsolete(const struct state *state, const struct repair *repair)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, repair->key.tablet);
    int slot = tablet != NULL ? tablet_slot(tablet, (node_id)repair->key.node) : -1;

    return slot < 0 || tablet->table->purged || !tablet->replicas[slot].lagging ||
           repair->generation != tablet->generation ||
           (repair->lagging_version != 0 &&
            repair->lagging_version != tablet->replicas[slot].first_missing) ||
           (repair->active && participants_find(&state->participants, repair->source) == NULL);
}

static int index_of(const struct plan *p, node_id node)
{
    return participants_index(&p->state->participants, node);
}

static void add_load(struct plan *p, node_id node, node_id source)
{
    int into = index_of(p, node), out_of = index_of(p, source);

    if (into >= 0)
        p->into[into]++;
    if (out_of >= 0)
        p->out_of[out_of]++;
}

/* Prefers a live replica that the target can reach, that is not slow and that did not fail last, then
 * one in the target's failure domain, and then the least busy one. Rotates through all after more
 * failures. Returns 0 if there is none. */
static node_id choose_source(const struct plan *p, const struct tablet *tablet, int into,
                             const struct repair *repair, bool healthy_only)
{
    const struct participant_info *list = p->state->participants.list;
    const unsigned failures = repair->failures;
    uint64_t least = UINT64_MAX;
    node_id best = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[(i + failures) % tablet->replica_count];
        int index = index_of(p, replica->node);

        if (index < 0 || index == into || (healthy_only && replica->lagging) || replica->diverged ||
            !p->alive[index])
            continue;
        if (failures >= (healthy_only ? REPAIR_ROTATE_FAILURES : 1))
            return replica->node;
        uint64_t penalty = 8u * !p->reachable[index] +
                           4u * (p->now_ms < p->repairs->avoid_until_ms[into][index]) +
                           2u * p->slow[index] + (failures > 0 && replica->node == repair->source);
        bool is_remote =
            !closeness_shares_domain(participants_closeness(&list[into], &list[index]));
        uint64_t cost = (2 * penalty + is_remote) << 32 | p->out_of[index];
        if (cost < least) {
            least = cost;
            best = replica->node;
        }
    }
    return best;
}

static bool lacks_quorum(const struct plan *p, const struct tablet *tablet)
{
    uint32_t usable = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        int index = tablet->replicas[i].lagging ? -1 : index_of(p, tablet->replicas[i].node);

        usable += index >= 0 && p->loadable[index] && !p->blocked[index];
    }
    return usable < tablet_write_quorum(tablet);
}

/* Whether loads should write to the replica again. Without a source, it must be complete. */
static bool is_nearly_caught_up(const struct tablet *tablet, const struct repair *repair,
                                bool urgent)
{
    if (repair->source == (node_id)repair->key.node)
        return repair->bound >= tablet_last_touched(tablet);
    return urgent || repair->round_took_ms <= REPAIR_SHORT_ROUND_MS ||
           repair->rounds >= REPAIR_ROUNDS_MAX;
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

/* Loads would leave a replica on a slow node behind again. So it only follows them, in rounds that
 * need no command and that its node's tablets begin together. These rounds never stop, so each replica
 * gets one per turn, or the first ones would keep the slots. */
static enum repair_action follow_loads(const struct plan *p, const struct tablet *tablet,
                                       const struct repair *repair, const struct repair_turn *turn)
{
    if (repair->done && !repair->resumed && repair->bound >= tablet_last_touched(tablet))
        return p->now_ms - repair->advanced_ms >= REPAIR_QUIET_MS ? REPAIR_CATCH_UP : 0;
    if (repair->round_began_ms > turn->began_ms)
        return 0;
    return p->now_ms / REPAIR_SLOW_PERIOD_MS > repair->round_began_ms / REPAIR_SLOW_PERIOD_MS
               ? REPAIR_START
               : 0;
}

/* Returns 0 if there is nothing to do now. */
static enum repair_action next_action(const struct plan *p, const struct repair_step *step,
                                      const struct replica *replica, const struct repair *repair,
                                      bool slow)
{
    uint64_t due_ms = repair->not_before_ms;

    if (repair->errors >= REPAIR_ERRORS_MAX && replica->joining && step->trusted)
        return REPAIR_ABANDON;
    if ((slow || step->urgent) && step->trusted && step->source != 0)
        due_ms = step->urgent && !repair->urgent
                     ? 0
                     : MIN(due_ms, repair->responded_ms + REPAIR_SLOW_PERIOD_MS);
    if (p->now_ms < due_ms && !source_appeared(replica, repair, step->source))
        return 0;
    if (repair->active)
        return REPAIR_POLL;
    if (repair->done && is_verified(step->tablet, replica, repair))
        return REPAIR_HEAL;
    if (replica->catching_up)
        return REPAIR_START;
    if (slow && !step->urgent && step->trusted)
        return follow_loads(p, step->tablet, repair, &p->repairs->turns[index_of(p, step->node)]);
    return repair->done && !repair->resumed &&
                   is_nearly_caught_up(step->tablet, repair, step->urgent)
               ? REPAIR_CATCH_UP
               : REPAIR_START;
}

bool repair_is_quarantined(const struct repairs *repairs, const struct tablet *tablet)
{
    if (repairs->quarantine == NULL || repairs->quarantine->count == 0)
        return false;
    const struct activity clone = activity_of_tablet(ACTIVITY_CLONE, tablet->table->id, tablet->id);
    return quarantine_find(repairs->quarantine, &clone) != NULL;
}

/* `repair` may be NULL. */
static void plan_replica(struct plan *p, const struct tablet *tablet, const struct replica *replica,
                         const struct repair *repair)
{
    static const struct repair none = {0};
    const int into = index_of(p, replica->node);

    if (into < 0 || !p->alive[into] || repair_is_quarantined(p->repairs, tablet))
        return;
    if (p->count == REPAIR_STEPS_MAX) {
        p->repairs->turns[into].has_waiting = true;
        return;
    }
    if (repair == NULL)
        repair = &none;
    struct repair_step step = {.tablet = tablet,
                               .node = replica->node,
                               .trusted = tablet_healthy(tablet) != 0,
                               .urgent = p->loadable[into] && lacks_quorum(p, tablet)};
    step.source = choose_source(p, tablet, into, repair, step.trusted);
    step.action = next_action(p, &step, replica, repair, p->slow[into]);
    if (step.action == REPAIR_START) {
        /* Without a source, let the replica verify itself: it may already be complete. */
        if (step.source == 0 && (!step.trusted || tablet->chain_known))
            step.source = replica->node;
        if (step.source == 0)
            return;
        if (p->into[into] >=
            (step.urgent || replica->catching_up ? 2 : 1) * REPAIR_CLONES_PER_NODE) {
            p->repairs->turns[into].has_waiting = true;
            return;
        }
        add_load(p, replica->node, step.source);
    }
    if (step.action != 0)
        p->steps[p->count++] = step;
}

/* Plans the replicas that are not being worked on. Returns the tablet after the last one visited. */
static tablet_id search(struct plan *p, bool without_quorum)
{
    const struct tablet *tablet = catalog_tablet(&p->state->catalog, p->repairs->cursor);

    if (tablet == NULL || tablet->lagging_prev == NULL)
        tablet = p->state->catalog.lagging;
    for (uint32_t n = 0; tablet != NULL && n < REPAIR_VISITS_MAX;
         n++, tablet = tablet->lagging_next) {
        if (tablet->table->purged || lacks_quorum(p, tablet) != without_quorum)
            continue;
        for (unsigned slots = tablet_lagging(tablet); slots != 0; slots &= slots - 1) {
            const struct replica *replica = &tablet->replicas[__builtin_ctz(slots)];
            const struct repair *repair = repair_find(p->repairs->all, tablet->id, replica->node);

            if (repair == NULL || repair->prev == NULL)
                plan_replica(p, tablet, replica,
                             repair != NULL && !repair_is_obsolete(p->state, repair) ? repair
                                                                                     : NULL);
        }
    }
    return tablet != NULL ? tablet->id : 0;
}

/* Call it when the cursor has passed all lagging tablets. */
static void advance_turns(struct plan *p)
{
    for (uint32_t i = 0; i < p->state->participants.count; i++) {
        struct repair_turn *turn = &p->repairs->turns[i];

        if (!turn->has_waiting)
            turn->began_ms = p->now_ms;
        turn->has_waiting = false;
    }
}

uint32_t repair_plan(const struct state *state, const struct health *health,
                     struct repairs *repairs, uint64_t now_ms, struct repair_step *steps)
{
    struct plan p = {.state = state, .repairs = repairs, .now_ms = now_ms, .steps = steps};

    for (uint32_t i = 0; i < state->participants.count; i++) {
        node_id node = state->participants.list[i].node;
        const struct health_speed *speed = health_speed(health, node);
        const enum slow_cause cause = health_slow_cause(health, node, now_ms);

        p.alive[i] = health_has_lease(health, node, now_ms);
        p.reachable[i] = health_accepts_redirects(health, node, now_ms) &&
                         (speed == NULL || speed->probes.silent_us < LATENCY_SILENT_US);
        p.slow[i] = health_is_slow(health, node);
        p.loadable[i] = p.reachable[i] && !health_is_full(health, node) &&
                        !health_is_stopping(health, node) &&
                        (p.slow[i] || cause != SLOW_DISK_STALLED);
        p.blocked[i] = cause == SLOW_DISK_STALLED || cause == SLOW_LINK_DOWN;
    }
    for (const struct repair *r = repairs->working; r != NULL; r = r->next)
        if (r->active)
            add_load(&p, (node_id)r->key.node, r->source);
    (void)search(&p, true);
    for (const struct repair *r = repairs->working; r != NULL; r = r->next) {
        if (r->in_flight || repair_is_obsolete(state, r))
            continue;
        const struct tablet *tablet = catalog_tablet(&state->catalog, r->key.tablet);
        plan_replica(&p, tablet, &tablet->replicas[tablet_slot(tablet, (node_id)r->key.node)], r);
    }
    repairs->cursor = search(&p, false);
    if (repairs->cursor == 0)
        advance_turns(&p);
    return p.count;
}
