/* SPDX-License-Identifier: Apache-2.0 */
/* Plans replica moves. */
#include "coordinator/leader/replica/move_plan.h"

#include <float.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/leader/replica/absence.h"
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/replication.h"

enum { NODES_PER_VISIT = 4 }; /* considering so many targets costs as much as visiting a tablet */

struct move {
    tablet_id tablet;
    node_id leaving;   /* whose replica is to be removed, or 0 */
    table_id waits_in; /* its table, if the copy is complete but the move cannot end yet */
    /* Of its last joining replica. A heartbeat shows these bytes only some time after the copy. */
    node_id target;
    uint64_t bytes;
    uint64_t joining_ms; /* when a plan last saw it joining */
    UT_hash_handle hh;
};

/* A replica that is to be added. */
struct copy {
    const struct tablet *tablet;
    uint64_t bytes; /* 0 if unknown */
    uint32_t cost;
    bool is_urgent;
};

/* The arrays are indexed like state->participants.list. */
struct plan {
    struct move_planner *planner;
    struct move_search *search;
    const struct state *state;
    const struct health *health;
    const struct move_options *options;
    uint64_t now_ms;
    uint32_t joining;                            /* replicas */
    uint32_t into[NODES_MAX], out_of[NODES_MAX]; /* their cost for the targets, and the sources */
    uint64_t incoming_bytes[NODES_MAX];          /* of copies that free_bytes may not show yet */
    struct absences absences;
    uint8_t closeness[NODES_MAX][NODES_MAX]; /* see participants_closeness; 0 to itself */
    uint8_t zone[NODES_MAX];                 /* the first participant with the same zone */
    bool alive[NODES_MAX];
    bool full[NODES_MAX];
    bool starting[NODES_MAX];       /* alive, but this leader has had no heartbeat yet */
    bool source[NODES_MAX];         /* may give up replicas for balance */
    bool target[NODES_MAX];         /* may receive replicas */
    uint64_t backoff_ms[NODES_MAX]; /* grows while clones to the node keep failing */
    uint64_t free_bytes[NODES_MAX], disk_bytes[NODES_MAX], reserve_bytes[NODES_MAX];
    double mean_fill;                        /* of the sources */
    bool gives[NODES_MAX], takes[NODES_MAX]; /* see find_extremes */
    const struct table *waiting_table;       /* and its moves that cannot end; see is_paused */
    uint32_t waiting;
    bool waits; /* the current tablet's target is busy */
    struct move_step *steps;
    uint32_t count;
};

const char *move_reason_name(enum move_reason reason)
{
    static const char *const names[] = {[MOVE_MISSING] = "missing",
                                        [MOVE_DECOMMISSION] = "drain",
                                        [MOVE_DEAD] = "dead",
                                        [MOVE_BALANCE] = "balance",
                                        [MOVE_SURPLUS] = "surplus",
                                        [MOVE_GAVE_UP] = "gave_up",
                                        [MOVE_UNREPAIRABLE] = "unrepairable",
                                        [MOVE_SPREAD] = "spread",
                                        [MOVE_REPLICATION] = "replication",
                                        [MOVE_NO_QUORUM] = "no_quorum"};

    return names[reason];
}

struct replica_step move_step_record(const struct move_step *step)
{
    return (struct replica_step){.type = step->action == MOVE_ADD      ? COMMAND_REPLICA_ADD
                                         : step->action == MOVE_REMOVE ? COMMAND_REPLICA_REMOVE
                                                                       : COMMAND_TABLET_REPLICATION,
                                 .tablet = step->tablet->id,
                                 .node = step->node,
                                 .placement_epoch = step->tablet->table->placement_epoch,
                                 .replication = step->replication};
}

static int participant_index(const struct plan *p, node_id node)
{
    return participants_index(&p->state->participants, node);
}

static bool is_decommissioning(const struct plan *p, int index)
{
    return p->state->participants.list[index].decommissioning;
}

static void classify_participants(struct plan *p)
{
    const struct participants *participants = &p->state->participants;

    absences_judge(&p->absences, participants, p->health, p->options->replace_dead_ms, p->now_ms);
    for (uint32_t i = 0; i < participants->count; i++) {
        node_id node = participants->list[i].node;
        const struct health_node *seen = health_find(p->health, node);

        p->backoff_ms[i] = seen != NULL ? seen->exclusion_ms : 0;
        p->free_bytes[i] = seen != NULL ? seen->disk_free_bytes : 0;
        p->alive[i] = health_is_online(p->health, node, p->now_ms);
        p->full[i] = health_is_full(p->health, node);
        p->disk_bytes[i] = seen != NULL ? seen->disk_total_bytes : 0;
        p->reserve_bytes[i] = seen != NULL ? seen->disk_reserve_bytes : 0;
        p->starting[i] = p->alive[i] && (seen == NULL || seen->starting);
        p->source[i] = p->alive[i] && !participants->list[i].decommissioning;
        p->target[i] = p->source[i] && health_target_error(p->health, node, p->now_ms) == NULL;
    }
}

/* The bytes that count for balance. */
static int64_t weight_of(const struct plan *p, const struct tablet *tablet)
{
    const int64_t bytes = replica_reports_peak(&p->health->reports, tablet);

    p->search->lacks_sizes |= bytes < 0;
    return bytes >= MOVE_LARGE_BYTES ? bytes : 0;
}

/* Which part of the participant's space the bytes would take. */
static double fill(const struct plan *p, int index, int64_t bytes)
{
    return (double)bytes / ((double)p->search->stored[index] + (double)p->free_bytes[index] + 1);
}

/* Orders participants by their replicas of the counted table, then by all that they store. */
static double table_load(const struct plan *p, int index)
{
    const struct move_search *s = p->search;

    return (double)s->of_table[index] +
           (s->is_large ? fill(p, index, s->bytes[index]) : (double)s->total[index] / TABLETS_MAX);
}

/* Lets later choices see that a replica of the counted table will be added (1) or removed (-1). */
static void count_change(struct plan *p, const struct tablet *tablet, int index, int change)
{
    p->search->total[index] += change;
    p->search->of_table[index] += change;
    p->search->bytes[index] += change * weight_of(p, tablet);
    p->search->is_last = true;
}

/* Finds or adds the tablet's entry. */
static struct move *move_of(struct plan *p, const struct tablet *tablet)
{
    struct move *move;

    HASH_FIND(hh, p->planner->moves, &tablet->id, sizeof tablet->id, move);
    if (move == NULL) {
        move = tg_must_calloc(1, sizeof *move);
        move->tablet = tablet->id;
        HASH_ADD(hh, p->planner->moves, tablet, sizeof move->tablet, move);
        p->search->is_last = true;
    }
    return move;
}

static void forget_move(struct move_planner *planner, struct move *move)
{
    HASH_DEL(planner->moves, move);
    free(move);
}

static void locate_participants(struct plan *p)
{
    const struct participant_info *list = p->state->participants.list;

    for (uint32_t i = 0; i < p->state->participants.count; i++) {
        for (uint32_t j = 0; j < i; j++)
            p->closeness[i][j] = p->closeness[j][i] = participants_closeness(&list[i], &list[j]);
        while (strcmp(list[p->zone[i]].zone, list[i].zone) != 0)
            p->zone[i]++;
    }
}

static void add_step(struct plan *p, enum move_action action, enum move_reason reason,
                     const struct tablet *tablet, node_id node)
{
    TG_CHECK(p->count < MOVE_STEPS_MAX);
    p->steps[p->count++] =
        (struct move_step){.action = action, .reason = reason, .tablet = tablet, .node = node};
}

static unsigned count_of(unsigned slots)
{
    return (unsigned)__builtin_popcount(slots);
}

/* ---- zones and hosts ---- */

/* The nodes of some replicas of a tablet. */
struct spread {
    unsigned count;
    int nodes[REPLICAS_MAX];
};

static struct spread spread_of(const struct plan *p, const struct tablet *tablet, unsigned slots)
{
    struct spread spread = {0};

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        int index = (slots >> i & 1) != 0 ? participant_index(p, tablet->replicas[i].node) : -1;

        if (index >= 0)
            spread.nodes[spread.count++] = index;
    }
    return spread;
}

/* How close the node is to the others. A good spread has the lowest sum of this over its nodes. */
static int crowding(const struct plan *p, const struct spread *spread, int index)
{
    int sum = 0;

    for (unsigned i = 0; i < spread->count; i++)
        sum += p->closeness[index][spread->nodes[i]];
    return sum;
}

/* The highest crowding among the nodes once `added`, unless it is -1, is one of them. A move ends by
 * removing the replica that has it. */
static int worst_crowding(const struct plan *p, const struct spread *spread, int added)
{
    int worst = added >= 0 ? crowding(p, spread, added) : 0;

    for (unsigned i = 0; i < spread->count; i++) {
        int index = spread->nodes[i];

        worst =
            MAX(worst, crowding(p, spread, index) + (added >= 0 ? p->closeness[index][added] : 0));
    }
    return worst;
}

/* ---- why replicas leave or stay ---- */

/* The slots on participants for which `nodes` is set. */
static unsigned slots_on(const struct plan *p, const struct tablet *tablet, const bool *nodes)
{
    unsigned slots = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        int index = participant_index(p, tablet->replicas[i].node);

        slots |= index >= 0 && nodes[index] ? 1u << i : 0;
    }
    return slots;
}

/* Returns why the replica must be replaced, or 0. */
static enum move_reason reason_to_leave(const struct plan *p, const struct replica *replica)
{
    int index = participant_index(p, replica->node);

    if (index >= 0 && p->absences.dead[index])
        return MOVE_DEAD;
    if (index >= 0 && is_decommissioning(p, index))
        return MOVE_DECOMMISSION;
    return replica->lagging && health_is_excluded(p->health, replica->node, p->now_ms)
               ? MOVE_UNREPAIRABLE
               : 0;
}

/* The slots whose replicas must be replaced for this reason. */
static unsigned slots_leaving(const struct plan *p, const struct tablet *tablet,
                              enum move_reason reason)
{
    unsigned slots = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++)
        slots |= reason_to_leave(p, &tablet->replicas[i]) == reason ? 1u << i : 0;
    return slots;
}

static bool has_too_few(const struct tablet *tablet)
{
    return count_of(tablet_all(tablet)) < tablet_write_quorum(tablet);
}

/* The slots that a quorum can count on, at least once their replicas are repaired. A full disk alone is
 * no reason for a copy, so it counts only beside a participant that is long absent. */
static unsigned slots_usable(const struct plan *p, const struct tablet *tablet)
{
    const unsigned absent = slots_on(p, tablet, p->absences.long_absent);
    const unsigned full = absent != 0 ? slots_on(p, tablet, p->full) : 0;

    return tablet_all(tablet) & ~(absent | full | slots_leaving(p, tablet, MOVE_UNREPAIRABLE));
}

/* Whether the tablet needs a new replica to have a write quorum, and has a healthy one to copy. */
static bool is_urgent(const struct plan *p, const struct tablet *tablet)
{
    if (!p->absences.has_long_absent && !has_too_few(tablet))
        return false;
    return count_of(slots_usable(p, tablet)) < tablet_write_quorum(tablet) &&
           (tablet_healthy(tablet) & slots_on(p, tablet, p->absences.steady)) != 0;
}

/* Whether the tablet can afford to keep replicas that are down or lagging. */
static bool can_wait(const struct plan *p, const struct tablet *tablet)
{
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        int index = participant_index(p, tablet->replicas[i].node);

        if (index >= 0 && is_decommissioning(p, index))
            return false;
    }
    const bool is_lowering =
        tablet->lowered_at != 0 || tablet->table->replication < tablet_replication(tablet);
    return !is_lowering && !is_urgent(p, tablet);
}

/* The slots that have no reason to leave, or none but the outage of their zone or host. */
static unsigned slots_expected(const struct plan *p, const struct tablet *tablet)
{
    return (tablet_all(tablet) & slots_leaving(p, tablet, 0)) |
           slots_on(p, tablet, p->absences.in_outage);
}

/* The slots that a move must not remove, even if they are down or lagging, because another move would
 * then have to restore the spread. `added` is as for choose_victim. */
static unsigned slots_kept(const struct plan *p, const struct tablet *tablet, int added)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));
    unsigned kept = 0;

    if (added >= 0)
        spread.nodes[spread.count++] = added;
    const int worst = worst_crowding(p, &spread, -1);
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        int index = participant_index(p, tablet->replicas[i].node);

        kept |= index >= 0 && crowding(p, &spread, index) < worst ? 1u << i : 0;
    }
    return kept != 0 && can_wait(p, tablet) ? kept & slots_expected(p, tablet) : 0;
}

/* Tells the status that the tablet waits for its dead replicas among the slots. */
static void report_awaited(struct plan *p, const struct tablet *tablet, unsigned slots)
{
    const struct spread dead = spread_of(p, tablet, slots & slots_on(p, tablet, p->absences.dead));

    for (unsigned i = 0; i < dead.count; i++)
        node_set_put(&p->search->waits.awaited, (uint32_t)dead.nodes[i], true);
}

/* ---- removing replicas ---- */

/* Higher is removed first: decommissioning nodes, dead nodes, lagging replicas, full nodes if the replication
 * falls, then the zone and host with the most replicas of the tablet. */
static uint64_t removal_priority(const struct plan *p, const struct tablet *tablet, int slot,
                                 int index, const struct spread *spread)
{
    uint64_t rank = is_decommissioning(p, index)                ? 5
                    : p->absences.dead[index]                   ? 4
                    : !p->alive[index]                          ? 3
                    : tablet->replicas[slot].lagging            ? 2
                    : p->full[index] && tablet->lowered_at != 0 ? 1
                                                                : 0;

    return rank << 32 | (uint64_t)crowding(p, spread, index);
}

/* Returns the best slot to remove among those in the bitmask `allowed`, or -1. `added` is the index of
 * a participant that is about to join, or -1. An earlier choice stands among equals. */
static int choose_victim(struct plan *p, const struct tablet *tablet, unsigned allowed, int added)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));
    const node_id chosen = move_of(p, tablet)->leaving;
    uint64_t worst = 0;
    double most = 0;
    int victim = -1;

    if (added >= 0)
        spread.nodes[spread.count++] = added;
    for (int i = 0; i < tablet->replica_count; i++) {
        int index = (allowed >> i & 1) != 0 ? participant_index(p, tablet->replicas[i].node) : -1;

        if (index < 0)
            continue;
        uint64_t priority = 2 * removal_priority(p, tablet, i, index, &spread) +
                            (tablet->replicas[i].node == chosen);
        double load = table_load(p, index);
        if (victim < 0 || priority > worst || (priority == worst && load > most)) {
            victim = i;
            worst = priority;
            most = load;
        }
    }
    return victim;
}

/* The log counts a replica as healthy although its participant may never return. So one that is online
 * stays while the others that are online have no majority, unless it cannot be repaired. It also stays
 * if the tablet would be urgent without it, because the next plan would add it again. */
static bool is_needed_online(const struct plan *p, const struct tablet *tablet, unsigned slot)
{
    const struct replica *replica = &tablet->replicas[slot];
    unsigned online = slots_on(p, tablet, p->alive);

    if ((online >> slot & 1) == 0 || (replica->lagging && reason_to_leave(p, replica) != 0))
        return false;
    const unsigned usable = slots_usable(p, tablet);
    if ((usable >> slot & 1) != 0 && count_of(usable) <= tablet_write_quorum(tablet))
        return true;
    return 2 * count_of(online & tablet_healthy(tablet) & ~(1u << slot)) <=
           move_healthy_needed(p->state, tablet, slot);
}

/* The healthy replicas that must remain if the one in this slot is removed. For a replica that can be
 * repaired, that is the full number, although REPLICA_REMOVE may accept fewer. */
static unsigned healthy_wanted(const struct plan *p, const struct tablet *tablet, unsigned slot)
{
    const unsigned needed = move_healthy_needed(p->state, tablet, slot);
    const bool is_repairable = (slots_on(p, tablet, p->alive) >> slot & 1) != 0 &&
                               reason_to_leave(p, &tablet->replicas[slot]) == 0;
    const unsigned replication = MIN(tablet_replication(tablet), tablet->table->replication);

    return is_repairable ? MAX(needed, replication) : needed;
}

/* Returns those of the slots for which REPLICA_REMOVE would succeed, and do no harm. */
static unsigned removable(const struct plan *p, const struct tablet *tablet, unsigned slots)
{
    unsigned allowed = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        unsigned others = tablet_healthy(tablet) & ~(1u << i);

        if ((slots >> i & 1) != 0 && count_of(others) >= healthy_wanted(p, tablet, i) &&
            !is_needed_online(p, tablet, i) && move_blocker(p->state, tablet, i) == NULL)
            allowed |= 1u << i;
    }
    return allowed;
}

/* If an open transaction blocks the best victim, wait rather than remove another replica. */
static void end_move(struct plan *p, const struct tablet *tablet)
{
    /* A new leader takes every participant for alive at first. */
    if (slots_on(p, tablet, p->starting) != 0)
        return;
    const unsigned slots = tablet_all(tablet) & ~slots_kept(p, tablet, -1);
    const unsigned allowed = removable(p, tablet, slots);

    if (allowed == 0)
        return;
    int victim = choose_victim(p, tablet, slots, -1);

    if (victim >= 0 && (allowed >> victim & 1) == 0 &&
        move_blocker(p->state, tablet, (unsigned)victim) == NULL)
        victim = choose_victim(p, tablet, allowed, -1);
    if (victim >= 0 && (allowed >> victim & 1) != 0)
        add_step(p, MOVE_REMOVE, MOVE_SURPLUS, tablet, tablet->replicas[victim].node);
}

/* ---- copies in progress ---- */

/* The participant from which repair_plan will probably have `target` copy the tablet, or -1. */
static int likely_source(const struct plan *p, const struct tablet *tablet, int target)
{
    const struct spread sources =
        spread_of(p, tablet, tablet_healthy(tablet) & slots_on(p, tablet, p->alive));
    uint64_t least = UINT64_MAX;
    int best = -1;

    for (const int *from = sources.nodes; from < sources.nodes + sources.count; from++) {
        const bool is_remote = !closeness_shares_domain(p->closeness[*from][target]);
        const uint64_t cost = (uint64_t)is_remote << 32 | p->out_of[*from];

        if (cost < least) {
            least = cost;
            best = *from;
        }
    }
    return best;
}

/* The cost of a joining replica. `bytes` is negative if its size is unknown. */
static uint32_t cost_of(int64_t bytes)
{
    return bytes < 0 ? MOVE_COST_MAX : (uint32_t)MIN(1 + bytes / MOVE_COST_BYTES, MOVE_COST_MAX);
}

static void count_joining(struct plan *p, const struct tablet *tablet, int index)
{
    const int64_t bytes = replica_reports_peak(&p->health->reports, tablet);
    const uint32_t cost = cost_of(bytes);
    const int source = likely_source(p, tablet, index);
    struct move *move = move_of(p, tablet);

    move->target = p->state->participants.list[index].node;
    move->bytes = (uint64_t)MAX(bytes, 0);
    move->joining_ms = p->now_ms;
    p->joining++;
    p->into[index] += cost;
    p->incoming_bytes[index] += move->bytes;
    if (source >= 0)
        p->out_of[source] += cost;
}

/* Counts the bytes of a finished copy until a heartbeat of its target shows them. */
static void count_copied(struct plan *p, struct move *move, const struct tablet *tablet)
{
    const int index = move->bytes > 0 ? participant_index(p, move->target) : -1;
    const struct health_node *seen = index >= 0 ? health_find(p->health, move->target) : NULL;

    if (seen != NULL && p->alive[index] && tablet_slot(tablet, move->target) >= 0 &&
        seen->previous_heartbeat_ms <= move->joining_ms)
        p->incoming_bytes[index] += move->bytes;
    else
        move->bytes = 0;
}

static void check_joining(struct plan *p, const struct tablet *tablet)
{
    unsigned slot = (unsigned)__builtin_ctz(tablet_joining(tablet));
    node_id node = tablet->replicas[slot].node;
    int index = participant_index(p, node);

    TG_CHECK(tablet->replicas[slot].lagging); /* so no quorum counts on it */
    if (index < 0 || is_decommissioning(p, index) ||
        (p->absences.long_absent[index] && is_urgent(p, tablet)) ||
        health_heartbeat_age_ms(p->health, node, p->now_ms) >= MOVE_GIVE_UP_MS)
        add_step(p, MOVE_REMOVE, MOVE_GAVE_UP, tablet, node);
    else
        count_joining(p, tablet, index);
}

/* ---- adding replicas ---- */

static struct copy copy_of(const struct plan *p, const struct tablet *tablet)
{
    const int64_t bytes = replica_reports_peak(&p->health->reports, tablet);

    return (struct copy){tablet, (uint64_t)MAX(bytes, 0), cost_of(bytes), is_urgent(p, tablet)};
}

/* Whether the participant's disk can take the copy and `other_bytes`, and still accept loads. True if
 * its size is unknown. */
static bool has_room(const struct plan *p, const struct copy *copy, int index, uint64_t other_bytes)
{
    const double percent = copy->is_urgent ? MOVE_URGENT_FILL_PERCENT : MOVE_FILL_PERCENT;
    const double disk = (double)p->disk_bytes[index];
    const double free_after =
        (double)p->free_bytes[index] - (double)copy->bytes - (double)other_bytes;

    return p->disk_bytes[index] == 0 || (100 * (disk - free_after) <= percent * disk &&
                                         free_after > (double)p->reserve_bytes[index]);
}

/* Whether the copy to this target must wait for others. The incoming bytes are an overestimate, since
 * the copied part also shows in free_bytes. So they only delay a copy, and rule out no target. */
static bool must_wait(const struct plan *p, const struct copy *copy, int target)
{
    const uint32_t factor = copy->is_urgent ? 2 : 1;
    /* Large urgent copies can take hours, so they leave a share for smaller ones. */
    const uint32_t limit = copy->is_urgent ? 2 * MOVES_PER_NODE - copy->cost : MOVES_PER_NODE;

    if (p->starting[target] || p->joining >= factor * MOVE_JOINING_MAX ||
        p->into[target] >= limit || !has_room(p, copy, target, p->incoming_bytes[target]))
        return true;
    const int source = likely_source(p, copy->tablet, target);
    return source >= 0 && p->out_of[source] >= limit;
}

/* Past failures count before load, or two failing nodes could take turns while a third is never tried. */
static bool is_better_target(const struct plan *p, const struct copy *copy, int a, int b)
{
    const bool a_waits = must_wait(p, copy, a);

    if (a_waits != must_wait(p, copy, b))
        return !a_waits;
    if (p->backoff_ms[a] != p->backoff_ms[b])
        return p->backoff_ms[a] < p->backoff_ms[b];
    return table_load(p, a) < table_load(p, b);
}

static bool has_replica(const struct plan *p, const struct tablet *tablet, uint32_t index)
{
    return tablet_slot(tablet, p->state->participants.list[index].node) >= 0;
}

static bool can_receive(const struct plan *p, const struct copy *copy, uint32_t index)
{
    return p->target[index] && !has_replica(p, copy->tablet, index) &&
           has_room(p, copy, (int)index, 0);
}

/* Tells the status which participants lack the space for a copy that has no target. */
static void report_lack_of_space(struct plan *p, const struct copy *copy)
{
    for (uint32_t i = 0; i < p->state->participants.count; i++)
        if (p->source[i] && !has_replica(p, copy->tablet, i) &&
            (p->full[i] || !has_room(p, copy, (int)i, 0)))
            node_set_put(&p->search->waits.without_space, i, true);
}

/* Lower is better. A move for the sake of the spread is judged by what it gains, a negative number. */
static int target_cost(const struct plan *p, const struct spread *staying, int index,
                       enum move_reason reason)
{
    return crowding(p, staying, index) -
           (reason == MOVE_SPREAD ? worst_crowding(p, staying, index) : 0);
}

/* Prefers a busy node in the best place, because a replica placed elsewhere would move again. */
static int choose_target(const struct plan *p, const struct copy *copy, enum move_reason reason)
{
    const struct tablet *tablet = copy->tablet;
    const unsigned slots = copy->is_urgent ? slots_usable(p, tablet) : tablet_all(tablet);
    const struct spread spread = spread_of(p, tablet, slots & slots_leaving(p, tablet, 0));
    int lowest = INT_MAX, best = -1;

    p->planner->visits += p->state->participants.count / NODES_PER_VISIT;
    for (uint32_t i = 0; i < p->state->participants.count; i++) {
        if (!can_receive(p, copy, i))
            continue;
        int cost = target_cost(p, &spread, (int)i, reason);
        if (cost < lowest || (cost == lowest && is_better_target(p, copy, (int)i, best))) {
            lowest = cost;
            best = (int)i;
        }
    }
    return best;
}

/* Returns false if the move must wait for others. */
static bool begin_move(struct plan *p, const struct copy *copy, int target, enum move_reason reason)
{
    const struct tablet *tablet = copy->tablet;

    if (must_wait(p, copy, target)) {
        p->waits = p->search->is_last = true;
        return false;
    }
    add_step(p, MOVE_ADD, reason, tablet, p->state->participants.list[target].node);
    count_joining(p, tablet, target);
    count_change(p, tablet, target, 1);
    move_of(p, tablet)->leaving = 0;
    p->planner->began_ms = p->now_ms;
    return true;
}

/* Whether a healthy replica is available to clone from. */
static bool has_source(const struct plan *p, const struct tablet *tablet)
{
    return (tablet_healthy(tablet) & slots_on(p, tablet, p->alive)) != 0;
}

static bool can_spread(const struct plan *p, const struct tablet *tablet)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));

    if (worst_crowding(p, &spread, -1) == 0)
        return false;
    const struct copy copy = copy_of(p, tablet);
    p->planner->visits += p->state->participants.count / NODES_PER_VISIT;
    for (uint32_t i = 0; i < p->state->participants.count; i++)
        if (can_receive(p, &copy, i) && target_cost(p, &spread, (int)i, MOVE_SPREAD) < 0)
            return true;
    return false;
}

/* Returns why one of the replicas must be replaced, or 0. */
static enum move_reason find_leaving(const struct plan *p, const struct tablet *tablet)
{
    enum move_reason reason = 0;

    for (unsigned i = 0; i < tablet->replica_count && reason == 0; i++)
        reason = reason_to_leave(p, &tablet->replicas[i]);
    return reason;
}

/* Positive if the tablet's replication is to rise, negative if it is to fall. While its replicas disagree
 * it stays: another copy would outvote one of them, and a removal could discard the right one. */
static int wanted_change(const struct tablet *tablet)
{
    return tablet->disputed ? 0 : tablet->table->replication - tablet_replication(tablet);
}

/* Returns why the tablet needs a new replica at its current replication, or 0. */
static enum move_reason find_reason(const struct plan *p, const struct tablet *tablet)
{
    if (count_of(tablet_all(tablet)) < tablet_replication(tablet))
        return MOVE_MISSING;
    if (is_urgent(p, tablet))
        return MOVE_NO_QUORUM;
    enum move_reason reason = find_leaving(p, tablet);
    return reason == 0 && wanted_change(tablet) == 0 && tablet_lagging(tablet) == 0 &&
                   can_spread(p, tablet)
               ? MOVE_SPREAD
               : reason;
}

/* ---- planning one tablet ---- */

static bool has_surplus(const struct tablet *tablet)
{
    return tablet->replica_count > tablet_replication(tablet) &&
           count_of(tablet_all(tablet)) > tablet_replication(tablet);
}

/* Whether a replica is to be removed. A tablet whose replication is to rise keeps all that can stay. */
static bool is_moving(const struct plan *p, const struct tablet *tablet)
{
    return has_surplus(tablet) && (wanted_change(tablet) <= 0 || find_leaving(p, tablet) != 0);
}

static bool is_under_way(const struct tablet *tablet)
{
    return tablet_joining(tablet) != 0 || has_surplus(tablet);
}

/* The participants that have the tablet once its move has ended. */
static struct spread final_spread(struct plan *p, const struct tablet *tablet)
{
    const node_id leaving = is_under_way(tablet) ? move_of(p, tablet)->leaving : 0;
    const int slot = leaving != 0 ? tablet_slot(tablet, leaving) : -1;

    return spread_of(p, tablet, tablet_all(tablet) & ~(slot >= 0 ? 1u << slot : 0));
}

static void count_tablet(struct plan *p, const struct tablet *tablet)
{
    const struct spread now = spread_of(p, tablet, tablet_healthy(tablet));
    const struct spread later = final_spread(p, tablet);
    const int64_t weight = weight_of(p, tablet);

    p->search->has_too_few |= has_too_few(tablet);
    for (unsigned i = 0; i < now.count; i++)
        p->search->stored[now.nodes[i]] += weight;
    for (unsigned i = 0; i < later.count; i++) {
        p->search->total[later.nodes[i]]++;
        p->search->bytes[later.nodes[i]] += weight;
    }
}

static void count_table(struct plan *p, const struct table *table)
{
    if (p->search->counted == table->id)
        return;
    p->search->counted = table->id;
    p->search->is_large = false;
    p->planner->visits += table->tablet_count;
    memset(p->search->of_table, 0, sizeof p->search->of_table);
    for (uint32_t i = 0; i < table->tablet_count; i++) {
        const struct spread spread = final_spread(p, table->tablets[i]);

        p->search->is_large = p->search->is_large || weight_of(p, table->tablets[i]) > 0;
        for (unsigned j = 0; j < spread.count; j++)
            p->search->of_table[spread.nodes[j]]++;
    }
}

/* Decides which of the replicas in `slots` the move will remove. */
static void choose_leaving(struct plan *p, const struct tablet *tablet, unsigned slots, int added)
{
    count_table(p, tablet->table);
    slots &= ~(tablet_joining(tablet) | slots_kept(p, tablet, added));
    int slot = choose_victim(p, tablet, slots, added);
    if (slot < 0)
        return;
    move_of(p, tablet)->leaving = tablet->replicas[slot].node;
    count_change(p, tablet, participant_index(p, tablet->replicas[slot].node), -1);
}

/* Whether the tablet should rather wait for its dead replicas than get one on `target`, which is -1 if
 * there is none. */
static bool awaits_outage(const struct plan *p, const struct tablet *tablet, int target)
{
    if (slots_expected(p, tablet) != tablet_all(tablet) || !can_wait(p, tablet))
        return false;
    const struct spread all = spread_of(p, tablet, tablet_all(tablet));
    const struct spread dead = spread_of(p, tablet, slots_leaving(p, tablet, MOVE_DEAD));

    for (const int *from = dead.nodes; target >= 0 && from < dead.nodes + dead.count; from++)
        if (crowding(p, &all, target) - p->closeness[*from][target] <= crowding(p, &all, *from))
            return false;
    return true;
}

static void add_replica(struct plan *p, const struct tablet *tablet, enum move_reason reason)
{
    if (reason == 0 || !has_source(p, tablet))
        return;
    count_table(p, tablet->table);
    const struct copy copy = copy_of(p, tablet);
    const int target = choose_target(p, &copy, reason);

    if (reason == MOVE_DEAD && awaits_outage(p, tablet, target))
        report_awaited(p, tablet, tablet_all(tablet));
    else if (target < 0)
        report_lack_of_space(p, &copy);
    else if (begin_move(p, &copy, target, reason) && reason != MOVE_MISSING &&
             reason != MOVE_REPLICATION)
        choose_leaving(p, tablet, tablet_all(tablet), target);
}

static void change_replication(struct plan *p, const struct tablet *tablet)
{
    unsigned next = wanted_change(tablet) > 0 ? tablet_replication(tablet) + 1u
                                              : tablet_replication(tablet) - 1u;

    if (replication_check_step(p->state, tablet, next, NULL) != 0)
        return;
    add_step(p, MOVE_SET_REPLICATION, MOVE_REPLICATION, tablet, 0);
    p->steps[p->count - 1].replication = (uint8_t)next;
    if (wanted_change(tablet) < 0)
        choose_leaving(p, tablet, tablet_all(tablet), -1);
}

static bool can_all_load(const struct plan *p, const struct tablet *tablet)
{
    return slots_on(p, tablet, p->alive) == tablet_all(tablet) && slots_on(p, tablet, p->full) == 0;
}

static void continue_move(struct plan *p, struct move *move)
{
    const struct tablet *tablet = catalog_tablet(&p->state->catalog, move->tablet);
    const uint32_t before = p->count;

    if (tablet == NULL || tablet->table->purged) {
        forget_move(p->planner, move);
        return;
    }
    if (tablet_joining(tablet) == 0)
        count_copied(p, move, tablet);
    if (!is_under_way(tablet)) {
        move->leaving = 0;
        move->waits_in = 0;
        if (move->bytes == 0)
            forget_move(p->planner, move);
        return;
    }
    if (tablet_joining(tablet) != 0) {
        check_joining(p, tablet);
    } else if (is_moving(p, tablet)) {
        /* Without a source, nobody knows which of the replicas will return. */
        if (move->leaving != 0 && has_source(p, tablet))
            end_move(p, tablet);
    } else if (can_all_load(p, tablet)) { /* else the larger quorum could stop its loads */
        change_replication(p, tablet);
    }
    move->waits_in = tablet_joining(tablet) == 0 && p->count == before ? tablet->table->id : 0;
}

/* Whether the table's change of replication must begin no further step. */
static bool is_paused(struct plan *p, const struct table *table)
{
    if (p->waiting_table != table) {
        p->waiting_table = table;
        p->waiting = 0;
        for (const struct move *move = p->planner->moves; move != NULL; move = move->hh.next)
            p->waiting += move->waits_in == table->id;
    }
    return p->waiting >= MOVE_SURPLUS_MAX;
}

/* Also lowers the replication, which competes with no copy. */
static void replace_replicas(struct plan *p, const struct tablet *tablet)
{
    if (is_under_way(tablet)) {
        if (is_moving(p, tablet) && move_of(p, tablet)->leaving == 0)
            choose_leaving(p, tablet, tablet_all(tablet), -1);
        report_awaited(p, tablet, slots_kept(p, tablet, -1));
    } else if (wanted_change(tablet) >= 0) {
        add_replica(p, tablet, find_reason(p, tablet));
    } else if (has_source(p, tablet) && !is_paused(p, tablet->table)) {
        change_replication(p, tablet);
    }
}

static void restore_quorum(struct plan *p, const struct tablet *tablet)
{
    if (is_urgent(p, tablet))
        replace_replicas(p, tablet);
}

/* ---- balance ----
 *
 * It ends, because a large tablet moves only to a participant that stays emptier than its source was,
 * and a small one only to even out its table, or the totals without harm to its table. */

static double load_of(const struct plan *p, int index)
{
    if (p->search->pass == PASS_BYTES)
        return fill(p, index, p->search->bytes[index]);
    return p->search->pass == PASS_TABLES ? table_load(p, index) : (double)p->search->total[index];
}

/* The difference in fill that is tolerated: a fifth of the used space, or a third of the free space. */
static double margin(double filled)
{
    return MIN(filled / 5, (1 - filled) / 3);
}

/* Whether the pass would move a tablet of this weight. */
static bool is_worth_moving(const struct plan *p, int from, int to, int64_t weight)
{
    const struct move_search *s = p->search;
    const double source = fill(p, from, s->bytes[from]),
                 target = fill(p, to, s->bytes[to] + weight);

    if (weight > 0 && (source - target < MAX(fill(p, to, weight / 2), margin(target) / 2) ||
                       100 * target > MOVE_FILL_PERCENT))
        return false;
    /* A source that gives too much would have to take in turn, so that is the last resort. */
    if (weight > 0 && !(s->pass == PASS_BYTES && s->any_pair) &&
        p->mean_fill - fill(p, from, s->bytes[from] - weight) > margin(p->mean_fill))
        return false;
    if (s->pass == PASS_TABLES)
        return s->of_table[from] > s->of_table[to] + 1;
    if (s->pass == PASS_TOTALS) /* equal bytes take unequal numbers */
        return weight == 0 &&
               s->total[from] > s->total[to] * (s->bytes[to] >= MOVE_GAIN_BYTES ? 2 : 1) + 1;
    return source - target >= fill(p, to, MOVE_GAIN_BYTES) &&
           MAX(source - p->mean_fill, p->mean_fill - load_of(p, to)) > margin(p->mean_fill);
}

/* Chooses the participants that give and take, and returns whether any gives. These are the extremes of
 * each zone while that works, because any other would later have to take or give in turn. */
static bool find_extremes(struct plan *p)
{
    const int count = (int)p->state->participants.count;
    double load[NODES_MAX], most[NODES_MAX] = {0}, least[NODES_MAX];
    int emptiest = -1, sources = 0;
    bool any = false;

    for (int i = 0; i < count; i++) {
        load[i] = load_of(p, i);
        least[i] = DBL_MAX;
        if (p->source[i]) {
            most[p->zone[i]] = MAX(most[p->zone[i]], load[i]);
            p->mean_fill += (fill(p, i, p->search->bytes[i]) - p->mean_fill) / ++sources;
        }
        if (p->target[i])
            least[p->zone[i]] = MIN(least[p->zone[i]], load[i]);
        if (p->target[i] && (emptiest < 0 || load[i] < load[emptiest]))
            emptiest = i;
    }
    for (int i = 0; i < count && emptiest >= 0; i++) {
        p->takes[i] = p->search->any_pair || load[i] <= least[p->zone[i]];
        p->gives[i] = p->source[i] && (p->search->any_pair || load[i] >= most[p->zone[i]]) &&
                      is_worth_moving(p, i, emptiest, 0);
        any |= p->gives[i];
    }
    p->search->uneven |= any;
    return any;
}

/* A move ends by removing the most crowded replica, so that must be the one on `from`. The spread then
 * does not get worse. */
static bool keeps_spread(const struct plan *p, const struct tablet *tablet, int from, int to)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));

    return crowding(p, &spread, from) + p->closeness[from][to] == worst_crowding(p, &spread, to);
}

/* Begins the tablet's move across the largest difference, if one helps. */
static void balance_tablet(struct plan *p, const struct tablet *tablet)
{
    const struct move_search *s = p->search;
    const struct spread givers = spread_of(p, tablet, slots_on(p, tablet, p->gives));
    const bool may_crowd_table = s->pass == PASS_BYTES && s->any_pair;
    int source = -1, target = -1;
    double largest = 0;

    if (givers.count == 0 || count_of(tablet_all(tablet)) != tablet->table->replication ||
        (tablet_healthy(tablet) & slots_on(p, tablet, p->source)) != tablet_all(tablet) ||
        replication_is_changing(tablet))
        return;
    const int64_t weight = weight_of(p, tablet);
    const struct copy copy = copy_of(p, tablet);
    count_table(p, tablet->table);
    for (int to = 0; to < (int)p->state->participants.count; to++) {
        if (!p->takes[to] || !can_receive(p, &copy, (uint32_t)to))
            continue;
        p->planner->visits++;
        for (const int *from = givers.nodes; from < givers.nodes + givers.count; from++) {
            const double difference = load_of(p, *from) - load_of(p, to);

            /* Far smaller tablets than the usual would crowd their tables, and hardly help. */
            if (s->pass == PASS_BYTES &&
                weight <= MAX(s->bytes[*from], 0) / MAX(4 * s->total[*from], 1))
                continue;
            if (difference > largest && (may_crowd_table || s->of_table[*from] > s->of_table[to]) &&
                is_worth_moving(p, *from, to, weight) && keeps_spread(p, tablet, *from, to)) {
                largest = difference;
                source = *from;
                target = to;
            }
        }
    }
    if (target < 0 || !begin_move(p, &copy, target, MOVE_BALANCE))
        return;
    move_of(p, tablet)->leaving = p->state->participants.list[source].node;
    count_change(p, tablet, source, -1);
    (void)find_extremes(p);
}

/* ---- the search ---- */

static bool is_exhausted(const struct plan *p)
{
    return p->count == MOVE_STEPS_MAX || p->planner->visits >= MOVE_VISITS_MAX;
}

/* Returns false if the next plan must continue in this table. */
static bool search_table(struct plan *p, const struct table *table)
{
    struct move_search *s = p->search;

    p->planner->visits++;
    if (s->pass == PASS_TABLES)
        count_table(p, table);
    if (s->pass >= PASS_TABLES && !find_extremes(p))
        return true;
    for (; s->position < table->tablet_count && !is_exhausted(p); s->position++) {
        const struct tablet *tablet = table->tablets[s->position];

        p->planner->visits++;
        if (s->pass == PASS_COUNT)
            count_tablet(p, tablet);
        else if (s->pass == PASS_URGENT)
            restore_quorum(p, tablet);
        else if (s->pass == PASS_REPLACE)
            replace_replicas(p, tablet);
        else if (s->pass != PASS_GROW)
            balance_tablet(p, tablet);
        else if (wanted_change(tablet) > 0 && !is_under_way(tablet) &&
                 find_reason(p, tablet) == 0 && !is_paused(p, table))
            add_replica(p, tablet, MOVE_REPLICATION);
        /* While moves end quickly, waiting is cheaper than coming back in another search. */
        if (p->waits && p->now_ms < p->planner->began_ms + MOVE_WAIT_MS)
            return false;
        p->waits = false;
    }
    return s->position >= table->tablet_count;
}

/* Returns whether the pass has ended. */
static bool continue_pass(struct plan *p)
{
    struct move_search *s = p->search;
    const struct table *table = catalog_table_by_id(&p->state->catalog, s->table);

    if (table == NULL) { /* the pass begins, or its table is gone */
        s->position = 0;
        table = p->state->catalog.tables;
        while (table != NULL && table->id < s->table)
            table = table->hh.next;
    }
    for (; table != NULL; table = table->hh.next, s->position = 0) {
        s->table = table->id;
        if (is_exhausted(p) || (!table->purged && !search_table(p, table)))
            return false;
    }
    s->table = 0;
    return true;
}

/* Returns false if the search has ended. */
static bool begin_next_pass(struct plan *p)
{
    struct move_search *s = p->search;
    /* A new leader would take large tablets for small. Heartbeats report over 1,000 a second. */
    const bool awaits_sizes =
        s->lacks_sizes && p->now_ms < p->health->since_ms + 2 * p->health->lease_ms +
                                          HASH_COUNT(p->state->catalog.tablets);

    s->is_last |= s->pass == PASS_GROW && awaits_sizes;
    /* A tablet that is moving now may be the best one to move next. */
    if (s->is_last || (s->uneven && (p->joining > 0 || p->count > 0)))
        return false;
    s->any_pair = s->uneven && !s->any_pair;
    s->uneven = false;
    if (s->pass == PASS_COUNT && !p->absences.has_long_absent && !s->has_too_few)
        s->pass = PASS_URGENT; /* skips that pass, which would find nothing */
    return s->any_pair || s->pass++ != (p->options->balance ? PASS_TOTALS : PASS_GROW);
}

/* Makes a search due after a change. Replacing a replica must not wait for a later pass to end, and
 * a participant that keeps changing must not keep the search from reaching the last table. So only a
 * change of urgency, which takes a participant ABSENCE_URGENT_MS, interrupts PASS_REPLACE. */
static void notice_changes(struct plan *p)
{
    const struct participants *participants = &p->state->participants;
    struct move_planner *planner = p->planner;
    uint64_t members = 0, urgency = 0, conditions = participants->next_epoch;

    for (int i = 0; i < (int)participants->count; i++) {
        members = members * 1000003 + participants->list[i].node;
        conditions =
            conditions * 67 + (unsigned)(p->alive[i] | p->full[i] << 1 | p->absences.dead[i] << 2 |
                                         p->target[i] << 3 | is_decommissioning(p, i) << 4);
        if (p->absences.has_long_absent)
            urgency =
                urgency * 5 + (unsigned)(p->absences.long_absent[i] | p->absences.steady[i] << 1);
    }
    if (members != planner->members)
        planner->waits = (struct repair_waits){0};
    if (members != planner->members ||
        (urgency != planner->urgency && p->search->pass > PASS_COUNT) ||
        (conditions != planner->conditions && p->search->pass > PASS_REPLACE))
        *p->search = (struct move_search){0};
    if (p->search->pass != PASS_COUNT)
        return;
    if (conditions != planner->conditions || urgency != planner->urgency ||
        p->state->catalog.moves != planner->placements)
        planner->search_ms = 0;
    planner->members = members;
    planner->conditions = conditions;
    planner->urgency = urgency;
    planner->placements = p->state->catalog.moves;
}

uint32_t move_plan(struct move_planner *planner, const struct state *state,
                   const struct health *health, const struct move_options *options, uint64_t now_ms,
                   struct move_step *steps)
{
    struct plan p = {.planner = planner,
                     .search = &planner->search,
                     .state = state,
                     .health = health,
                     .options = options,
                     .now_ms = now_ms,
                     .steps = steps};

    planner->visits = 0;
    classify_participants(&p);
    locate_participants(&p);
    notice_changes(&p);
    for (struct move *move = planner->moves, *next; move != NULL && !is_exhausted(&p);
         move = next) {
        next = move->hh.next;
        continue_move(&p, move);
    }
    while (now_ms >= planner->search_ms && continue_pass(&p)) {
        if (begin_next_pass(&p))
            continue;
        planner->search_ms = now_ms + (planner->search.is_last ? 1 : MOVE_IDLE_MS);
        if (planner->search.pass >= PASS_REPLACE)
            planner->waits = planner->search.waits;
        planner->search = (struct move_search){0};
    }
    node_set_add_all(&planner->waits.awaited, &planner->search.waits.awaited);
    node_set_add_all(&planner->waits.without_space, &planner->search.waits.without_space);
    planner->visits += HASH_COUNT(planner->moves);
    return p.count;
}

void move_planner_close(struct move_planner *planner)
{
    while (planner->moves != NULL)
        forget_move(planner, planner->moves);
}
