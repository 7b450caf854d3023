/* SPDX-License-Identifier: Apache-2.0 */
/* Plans replica moves. */
#include "coordinator/leader/replica/move_plan.h"

#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/replication.h"

/* The arrays are indexed like state->participants.list. */
struct plan {
    const struct state *state;
    const struct health *health;
    const struct move_options *options;
    uint64_t now_ms;
    uint32_t joining;
    uint32_t into[NODES_MAX];                /* the cost of the joining replicas */
    uint8_t closeness[NODES_MAX][NODES_MAX]; /* see participants_closeness; 0 to itself */
    uint8_t group[NODES_MAX];                /* see group_participants */
    bool alive[NODES_MAX];
    bool full[NODES_MAX];
    bool slow[NODES_MAX];
    bool dead[NODES_MAX];           /* down long enough to be replaced */
    bool source[NODES_MAX];         /* may give up replicas for balance */
    bool target[NODES_MAX];         /* may receive replicas */
    uint64_t backoff_ms[NODES_MAX]; /* grows while clones to the node keep failing */
    /* Current replica counts: overall, and of the table being planned. */
    int32_t has_total[NODES_MAX];
    int32_t has[NODES_MAX];
    const struct table *counted; /* that table */
    /* The same counts after all in-flight moves have completed. */
    int32_t total[NODES_MAX];
    int32_t of_table[NODES_MAX];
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
                                        [MOVE_REPLICATION] = "replication"};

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

    for (uint32_t i = 0; i < participants->count; i++) {
        node_id node = participants->list[i].node;
        const struct health_node *seen = health_find(p->health, node);

        p->backoff_ms[i] = seen != NULL ? seen->exclusion_ms : 0;
        p->alive[i] = health_is_online(p->health, node, p->now_ms);
        p->full[i] = health_is_full(p->health, node);
        p->slow[i] = health_is_slow(p->health, node);
        p->dead[i] =
            !p->alive[i] && p->options->replace_dead_ms > 0 &&
            health_heartbeat_age_ms(p->health, node, p->now_ms) >= p->options->replace_dead_ms;
        p->source[i] = p->alive[i] && !participants->list[i].decommissioning;
        p->target[i] = p->source[i] && health_target_error(p->health, node, p->now_ms) == NULL;
    }
}

uint64_t move_plan_inputs(const struct state *state, const struct health *health,
                          const struct move_options *options, uint64_t now_ms)
{
    struct plan p = {.state = state, .health = health, .options = options, .now_ms = now_ms};
    uint64_t hash = state->participants.next_epoch * NODES_MAX + state->participants.count;

    classify_participants(&p);
    for (uint32_t i = 0; i < state->participants.count; i++)
        hash =
            hash * 67 + (unsigned)(p.alive[i] | p.full[i] << 1 | p.slow[i] << 2 | p.dead[i] << 3 |
                                   p.target[i] << 4 | is_decommissioning(&p, (int)i) << 5);
    return hash;
}

static uint32_t move_cost(const struct plan *p, const struct tablet *tablet)
{
    if (p->state->feature_level < 3)
        return MOVE_COST_MAX;
    for (unsigned slots = tablet_healthy(tablet); slots != 0; slots &= slots - 1) {
        const struct replica_report *report = replica_reports_find(
            &p->health->reports, tablet->id, tablet->replicas[__builtin_ctz(slots)].node);

        if (report != NULL)
            return (uint32_t)MIN(1 + report->live_bytes / MOVE_COST_BYTES, MOVE_COST_MAX);
    }
    return tablet_last_touched(tablet) == 0 ? 1 : MOVE_COST_MAX;
}

/* Two nodes are in one group if it makes no difference to the spread of a tablet which has a replica. */
static void group_participants(struct plan *p)
{
    const struct participants *participants = &p->state->participants;
    const struct participant_info *list = participants->list;
    bool shares_host[NODES_MAX] = {0};

    for (uint32_t i = 0; i < participants->count; i++)
        for (uint32_t j = 0; j < i; j++) {
            p->closeness[i][j] = p->closeness[j][i] =
                participants_closeness(&list[i], &list[j], true);
            if (participants_share_host(&list[i], &list[j]))
                shares_host[i] = shares_host[j] = true;
        }
    for (uint8_t i = 0; i < participants->count; i++) {
        uint8_t first = 0;

        while (first < i && (strcmp(list[first].zone, list[i].zone) != 0 ||
                             ((shares_host[first] || shares_host[i]) &&
                              !participants_share_host(&list[first], &list[i]))))
            first++;
        p->group[i] = first;
    }
}

static bool add_step(struct plan *p, enum move_action action, enum move_reason reason,
                     const struct tablet *tablet, node_id node)
{
    if (p->count == MOVE_STEPS_MAX)
        return false;
    p->steps[p->count++] =
        (struct move_step){.action = action, .reason = reason, .tablet = tablet, .node = node};
    return true;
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

/* ---- removing replicas ---- */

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

    if (index >= 0 && p->dead[index])
        return MOVE_DEAD;
    if (index >= 0 && is_decommissioning(p, index))
        return MOVE_DECOMMISSION;
    return replica->lagging && health_is_excluded(p->health, replica->node, p->now_ms)
               ? MOVE_UNREPAIRABLE
               : 0;
}

/* Higher is removed first: decommissioning nodes, dead nodes, lagging replicas, full nodes if the replication
 * falls, the zone and host with the most replicas of the tablet, then the node with the most replicas. */
static uint64_t removal_priority(const struct plan *p, const struct tablet *tablet, int slot,
                                 int index, const struct spread *spread)
{
    uint64_t rank = is_decommissioning(p, index)                ? 5
                    : p->dead[index]                            ? 4
                    : !p->alive[index]                          ? 3
                    : tablet->replicas[slot].lagging            ? 2
                    : p->full[index] && tablet->lowered_at != 0 ? 1
                                                                : 0;

    return rank << 60 | (uint64_t)crowding(p, spread, index) << 56 | (uint64_t)p->has[index] << 28 |
           (uint64_t)p->has_total[index];
}

/* Returns the best slot to remove among those in the bitmask `allowed`, or -1. */
static int choose_victim(const struct plan *p, const struct tablet *tablet, unsigned allowed)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));
    uint64_t worst = 0;
    int victim = -1;

    for (int i = 0; i < tablet->replica_count; i++) {
        int index = (allowed >> i & 1) != 0 ? participant_index(p, tablet->replicas[i].node) : -1;

        if (index < 0)
            continue;
        uint64_t priority = removal_priority(p, tablet, i, index, &spread);
        if (victim < 0 || priority > worst) {
            victim = i;
            worst = priority;
        }
    }
    return victim;
}

/* The log counts a replica as healthy although its participant may never return. So one that is online
 * stays while the others that are online have no majority, unless it cannot be repaired. */
static bool is_needed_online(const struct plan *p, const struct tablet *tablet, unsigned slot)
{
    const struct replica *replica = &tablet->replicas[slot];
    unsigned online = slots_on(p, tablet, p->alive);

    if ((online >> slot & 1) == 0 || (replica->lagging && reason_to_leave(p, replica) != 0))
        return false;
    return 2 * count_of(online & tablet_healthy(tablet) & ~(1u << slot)) <=
           move_healthy_needed(tablet, slot);
}

/* Returns the bitmask of slots for which REPLICA_REMOVE would succeed, and do no harm. */
static unsigned removable(const struct plan *p, const struct tablet *tablet)
{
    unsigned allowed = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        unsigned others = tablet_healthy(tablet) & ~(1u << i);

        if (tablet->replicas[i].node != 0 && count_of(others) >= move_healthy_needed(tablet, i) &&
            !is_needed_online(p, tablet, i) && move_blocker(p->state, tablet, i) == NULL)
            allowed |= 1u << i;
    }
    return allowed;
}

/* Later choices see the removal, or all the moves that end together would take from one node. */
static void count_removal(struct plan *p, node_id node)
{
    p->has[participant_index(p, node)]--;
    p->has_total[participant_index(p, node)]--;
}

/* If an open transaction blocks the best victim, wait rather than remove another replica. */
static void end_move(struct plan *p, const struct tablet *tablet)
{
    int victim = choose_victim(p, tablet, tablet_all(tablet));
    unsigned allowed = removable(p, tablet);

    if (victim >= 0 && (allowed >> victim & 1) == 0 &&
        move_blocker(p->state, tablet, (unsigned)victim) == NULL)
        victim = choose_victim(p, tablet, allowed);
    if (victim >= 0 && (allowed >> victim & 1) != 0 &&
        add_step(p, MOVE_REMOVE, MOVE_SURPLUS, tablet, tablet->replicas[victim].node))
        count_removal(p, tablet->replicas[victim].node);
}

static void check_joining(struct plan *p, const struct tablet *tablet)
{
    unsigned slot = (unsigned)__builtin_ctz(tablet_joining(tablet));
    node_id node = tablet->replicas[slot].node;
    int index = participant_index(p, node);

    TG_CHECK(tablet->replicas[slot].lagging); /* so no quorum counts on it */
    if (index < 0 || is_decommissioning(p, index) ||
        health_heartbeat_age_ms(p->health, node, p->now_ms) >= MOVE_GIVE_UP_MS)
        add_step(p, MOVE_REMOVE, MOVE_GAVE_UP, tablet, node);
}

/* ---- adding replicas ---- */

/* Past failures count first, or two failing nodes could take turns while a third is never tried. */
static bool is_better_target(const struct plan *p, uint32_t a, int b)
{
    if (p->backoff_ms[a] != p->backoff_ms[b])
        return p->backoff_ms[a] < p->backoff_ms[b];
    if (p->of_table[a] != p->of_table[b])
        return p->of_table[a] < p->of_table[b];
    return p->total[a] < p->total[b];
}

static bool can_receive(const struct plan *p, const struct tablet *tablet, uint32_t index)
{
    return p->target[index] && tablet_slot(tablet, p->state->participants.list[index].node) < 0;
}

/* Lower is better. A move for the sake of the spread is judged by what it gains, a negative number. */
static int target_cost(const struct plan *p, const struct spread *staying, int index,
                       enum move_reason reason)
{
    return crowding(p, staying, index) -
           (reason == MOVE_SPREAD ? worst_crowding(p, staying, index) : 0);
}

/* Waits for a busy node in the best place, because a replica placed elsewhere would move again. */
static int choose_target(const struct plan *p, const struct tablet *tablet, enum move_reason reason)
{
    unsigned staying = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (reason_to_leave(p, &tablet->replicas[i]) == 0)
            staying |= 1u << i;
    struct spread spread = spread_of(p, tablet, staying);
    int lowest = INT_MAX, best = -1;

    for (uint32_t i = 0; i < p->state->participants.count; i++) {
        if (!can_receive(p, tablet, i))
            continue;
        int cost = target_cost(p, &spread, (int)i, reason);
        cost = 2 * cost + p->slow[i];
        if (cost < lowest) {
            lowest = cost;
            best = -1;
        }
        if (cost == lowest && p->into[i] < MOVES_PER_NODE &&
            (best < 0 || is_better_target(p, i, best)))
            best = (int)i;
    }
    return best;
}

static void begin_move(struct plan *p, const struct tablet *tablet, int target,
                       enum move_reason reason)
{
    if (!add_step(p, MOVE_ADD, reason, tablet, p->state->participants.list[target].node))
        return;
    p->joining += move_cost(p, tablet);
    p->into[target] += move_cost(p, tablet);
    p->total[target]++;
    p->of_table[target]++;
}

/* Whether a healthy replica is available to clone from. */
static bool has_source(const struct plan *p, const struct tablet *tablet)
{
    return (tablet_healthy(tablet) & slots_on(p, tablet, p->alive)) != 0;
}

static bool can_spread(const struct plan *p, const struct tablet *tablet)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));
    uint64_t tried = 0; /* groups */

    if (worst_crowding(p, &spread, -1) == 0)
        return false;
    for (uint32_t i = 0; i < p->state->participants.count; i++) {
        if ((tried >> p->group[i] & 1) != 0 || !can_receive(p, tablet, i))
            continue;
        if (target_cost(p, &spread, (int)i, MOVE_SPREAD) < 0)
            return true;
        tried |= UINT64_C(1) << p->group[i];
    }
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
    enum move_reason reason = find_leaving(p, tablet);
    return reason == 0 && wanted_change(tablet) == 0 && tablet_lagging(tablet) == 0 &&
                   can_spread(p, tablet)
               ? MOVE_SPREAD
               : reason;
}

/* ---- planning one table ---- */

static void count_replicas(const struct plan *p, const struct tablet *tablet, int32_t *counts)
{
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        int index = participant_index(p, tablet->replicas[i].node);

        if (index >= 0)
            counts[index]++;
    }
}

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

/* Counts the table's replicas per node, anticipating the removal that ends each move. */
static void count_table(struct plan *p, const struct table *table)
{
    bool any_moving = false;

    p->counted = table;
    memset(p->has, 0, sizeof p->has);
    for (uint32_t i = 0; i < table->tablet_count; i++) {
        count_replicas(p, table->tablets[i], p->has);
        any_moving |= is_moving(p, table->tablets[i]);
    }
    memcpy(p->of_table, p->has, sizeof p->of_table);
    for (uint32_t i = 0; any_moving && i < table->tablet_count; i++) {
        const struct tablet *tablet = table->tablets[i];
        unsigned old = tablet_all(tablet) & (unsigned)~tablet_joining(tablet);
        int victim = is_moving(p, tablet) ? choose_victim(p, tablet, old) : -1;

        if (victim >= 0)
            count_removal(p, tablet->replicas[victim].node);
    }
    for (uint32_t i = 0; any_moving && i < p->state->participants.count; i++) {
        int32_t removed = p->of_table[i] - p->has[i];

        p->of_table[i] -= removed;
        p->has[i] += removed;
        p->has_total[i] += removed;
    }
}

static void add_replica(struct plan *p, const struct tablet *tablet, enum move_reason reason)
{
    if (reason == 0 || !has_source(p, tablet))
        return;
    if (p->counted != tablet->table)
        count_table(p, tablet->table);
    int target = choose_target(p, tablet, reason);
    if (target >= 0)
        begin_move(p, tablet, target, reason);
}

static void change_replication(struct plan *p, const struct tablet *tablet)
{
    unsigned next = wanted_change(tablet) > 0 ? tablet_replication(tablet) + 1u
                                              : tablet_replication(tablet) - 1u;

    if (replication_check_step(p->state, tablet, next, NULL) == 0 &&
        add_step(p, MOVE_SET_REPLICATION, MOVE_REPLICATION, tablet, 0))
        p->steps[p->count - 1].replication = (uint8_t)next;
}

static bool can_all_load(const struct plan *p, const struct tablet *tablet)
{
    return slots_on(p, tablet, p->alive) == tablet_all(tablet) && slots_on(p, tablet, p->full) == 0;
}

/* Ends what has begun, and replaces replicas. */
static void plan_table(struct plan *p, const struct table *table)
{
    for (uint32_t i = 0; i < table->tablet_count && p->count < MOVE_STEPS_MAX; i++) {
        const struct tablet *tablet = table->tablets[i];

        if (tablet_joining(tablet) != 0) {
            check_joining(p, tablet);
        } else if (is_moving(p, tablet)) {
            if (p->counted != table)
                count_table(p, table);
            if (has_source(p, tablet)) /* else nobody knows which of the replicas will return */
                end_move(p, tablet);
        } else if (has_surplus(tablet)) {
            if (can_all_load(p, tablet)) /* else the larger quorum could stop its loads */
                change_replication(p, tablet);
        } else if (p->joining < MOVES_MAX && wanted_change(tablet) >= 0) {
            add_replica(p, tablet, find_reason(p, tablet));
        }
    }
}

/* Begins the next step toward replication_num, with the capacity that plan_table has left. */
static void plan_replication(struct plan *p, const struct table *table)
{
    uint32_t unfinished = 0;

    for (uint32_t i = 0; i < table->tablet_count; i++)
        unfinished += has_surplus(table->tablets[i]);
    if (unfinished >= MOVE_SURPLUS_MAX)
        return;
    for (uint32_t i = 0; i < table->tablet_count && p->count < MOVE_STEPS_MAX; i++) {
        const struct tablet *tablet = table->tablets[i];

        if (wanted_change(tablet) == 0 || tablet_joining(tablet) != 0 || has_surplus(tablet))
            continue;
        if (wanted_change(tablet) < 0 && has_source(p, tablet))
            change_replication(p, tablet);
        else if (wanted_change(tablet) > 0 && p->joining < MOVES_MAX && find_reason(p, tablet) == 0)
            add_replica(p, tablet, MOVE_REPLICATION);
    }
}

/* ---- balance ---- */

struct extremes {
    int most, fewest; /* the most loaded source and the least loaded target, or -1 */
};

/* Finds the extremes of each group. No node gives and receives at once: it would seem overloaded when
 * the moves end, and lose the replicas that it has just received. */
static void find_extremes(const struct plan *p, const int32_t *counts,
                          struct extremes groups[NODES_MAX])
{
    const struct participants *participants = &p->state->participants;

    for (uint32_t i = 0; i < NODES_MAX; i++)
        groups[i] = (struct extremes){-1, -1};
    for (uint32_t i = 0; i < participants->count; i++) {
        struct extremes *e = &groups[p->group[i]];

        if (p->source[i] && p->into[i] == 0 && (e->most < 0 || counts[i] > counts[e->most]))
            e->most = (int)i;
        if (p->target[i] && !p->slow[i] && p->total[i] >= p->has_total[i] &&
            p->into[i] < MOVES_PER_NODE && (e->fewest < 0 || counts[i] < counts[e->fewest]))
            e->fewest = (int)i;
    }
}

static bool is_planned(const struct plan *p, const struct tablet *tablet)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->steps[i].tablet == tablet)
            return true;
    return false;
}

/* A move ends by removing the most crowded replica, so that must be the one on `from`. The spread then
 * does not get worse. */
static bool keeps_spread(const struct plan *p, const struct tablet *tablet, int from, int to)
{
    struct spread spread = spread_of(p, tablet, tablet_all(tablet));

    return crowding(p, &spread, from) + p->closeness[from][to] == worst_crowding(p, &spread, to);
}

/* Finds a healthy tablet that is not moving and has a replica on `from` but not on `to`. */
static const struct tablet *find_movable(const struct plan *p, const struct table *table, int from,
                                         int to)
{
    const struct participants *participants = &p->state->participants;

    for (uint32_t i = 0; i < table->tablet_count; i++) {
        const struct tablet *tablet = table->tablets[i];

        if (tablet_slot(tablet, participants->list[from].node) >= 0 &&
            tablet_slot(tablet, participants->list[to].node) < 0 &&
            count_of(tablet_healthy(tablet)) == table->replication &&
            !replication_is_changing(tablet) && tablet_lagging(tablet) == 0 &&
            keeps_spread(p, tablet, from, to) && !is_planned(p, tablet))
            return tablet;
    }
    return NULL;
}

/* Begins the move across the largest difference in `counts` that the spread allows, if one helps. */
static bool balance_once(struct plan *p, const struct table *table, const int32_t *counts)
{
    struct extremes groups[NODES_MAX];
    const struct tablet *tablet = NULL;
    int from = 0, to = 0, largest = 1;

    find_extremes(p, counts, groups);
    for (uint32_t i = 0; i < p->state->participants.count; i++)
        for (uint32_t j = 0; groups[i].most >= 0 && j < p->state->participants.count; j++) {
            int most = groups[i].most, fewest = groups[j].fewest;

            if (fewest < 0 || counts[most] - counts[fewest] <= largest ||
                p->of_table[most] <= p->of_table[fewest])
                continue;
            const struct tablet *movable = find_movable(p, table, most, fewest);
            if (movable != NULL) {
                tablet = movable;
                from = most;
                to = fewest;
                largest = counts[from] - counts[to];
            }
        }
    if (tablet == NULL)
        return false;
    begin_move(p, tablet, to, MOVE_BALANCE);
    p->total[from]--;
    p->of_table[from]--;
    return true;
}

static void balance_tables(struct plan *p, const int32_t *counts)
{
    for (const struct table *table = p->state->catalog.tables; table != NULL;
         table = table->hh.next) {
        if (table->purged)
            continue;
        count_table(p, table);
        while (p->joining < MOVES_MAX && p->count < MOVE_STEPS_MAX &&
               balance_once(p, table, counts))
            ;
    }
}

/* Balances each table first, then the totals, using only moves that keep each table balanced. This
 * terminates: phase one reduces the sum of squared per-table counts, and phase two reduces the sum
 * of squared totals without increasing the former. */
static void plan_balance(struct plan *p)
{
    uint32_t before = p->count;

    balance_tables(p, p->of_table);
    if (p->count == before)
        balance_tables(p, p->total);
}

static void count_cluster(struct plan *p)
{
    bool any_moving = false;

    for (const struct table *table = p->state->catalog.tables; table != NULL;
         table = table->hh.next) {
        for (uint32_t i = 0; i < table->tablet_count && !table->purged; i++) {
            const struct tablet *tablet = table->tablets[i];
            int slot = tablet_joining(tablet) != 0 ? __builtin_ctz(tablet_joining(tablet)) : -1;
            int index = slot >= 0 ? participant_index(p, tablet->replicas[slot].node) : -1;

            p->joining += slot >= 0 ? move_cost(p, tablet) : 0;
            if (index >= 0)
                p->into[index] += move_cost(p, tablet);
            count_replicas(p, tablet, p->has_total);
            any_moving |= is_moving(p, tablet);
        }
    }
    int32_t current[NODES_MAX];
    memcpy(current, p->has_total, sizeof current);
    for (const struct table *table = p->state->catalog.tables; any_moving && table != NULL;
         table = table->hh.next) {
        if (table->purged)
            continue;
        count_table(p, table);
        for (uint32_t i = 0; i < NODES_MAX; i++)
            p->has_total[i] -= p->has[i] - p->of_table[i];
    }
    memcpy(p->total, p->has_total, sizeof p->total);
    memcpy(p->has_total, current, sizeof current);
}

uint32_t move_plan(const struct state *state, const struct health *health,
                   const struct move_options *options, uint64_t now_ms, struct move_step *steps,
                   bool *joining)
{
    struct plan p = {
        .state = state, .health = health, .options = options, .now_ms = now_ms, .steps = steps};

    classify_participants(&p);
    group_participants(&p);
    count_cluster(&p);
    for (const struct table *table = state->catalog.tables;
         table != NULL && p.count < MOVE_STEPS_MAX; table = table->hh.next) {
        if (!table->purged)
            plan_table(&p, table);
    }
    for (const struct table *table = state->catalog.tables;
         table != NULL && p.count < MOVE_STEPS_MAX; table = table->hh.next) {
        if (!table->purged)
            plan_replication(&p, table);
    }
    if (options->balance && p.count == 0)
        plan_balance(&p);
    *joining = p.joining > 0;
    return p.count;
}
