/* SPDX-License-Identifier: Apache-2.0 */
/* Random fault injection. */
#include "tests/sim/sim_nemesis.h"

#include <string.h>

#include "tests/sim/sim_domain_faults.h"
#include "tests/sim/sim_rot.h"

enum { FAULT_INTERVAL_US_MAX = 500 * 1000, SWIZZLE_US_MAX = 150 * 1000, HOUR_MS = 3600 * 1000 };
enum { UNBOUND_POLL_US = 20 * 1000, UNBOUND_PAUSE_US = 3 * 1000 * 1000 };
enum { LASTING_US_MIN = 500 * 1000, LASTING_US_MAX = 5 * 1000 * 1000 };

static struct sim_world *world_of(struct sim_nemesis *nemesis)
{
    return &nemesis->net->world;
}

static bool chance(struct sim_nemesis *nemesis, unsigned permille)
{
    return sim_world_chance(world_of(nemesis), permille);
}

static unsigned below(struct sim_nemesis *nemesis, unsigned bound)
{
    return (unsigned)sim_world_below(world_of(nemesis), bound);
}

/* These two may return a node that is not present. */
static int any_node(struct sim_nemesis *nemesis)
{
    return (int)below(nemesis, (unsigned)nemesis->net->node_count);
}

static unsigned any_participant(struct sim_nemesis *nemesis)
{
    return below(nemesis, nemesis->net->participant_count);
}

/* ---- partitions ---- */

static int leader_node(struct sim_nemesis *nemesis)
{
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_is_leader(nemesis->coordinators[i]))
            return (int)i;
    return (int)sim_net_any_coordinator(nemesis->net);
}

static void cut_pair(struct sim_nemesis *nemesis, int a, int b)
{
    sim_net_cut(nemesis->net, a, b, true);
    sim_net_cut(nemesis->net, b, a, true);
}

static void isolate(struct sim_nemesis *nemesis, int node)
{
    for (int i = 0; i < nemesis->net->node_count; i++)
        cut_pair(nemesis, node, i);
}

static void cut_halves(struct sim_nemesis *nemesis)
{
    bool side[SIM_NODES_MAX];
    for (int i = 0; i < nemesis->net->node_count; i++)
        side[i] = chance(nemesis, 500);
    for (int a = 0; a < nemesis->net->node_count; a++)
        for (int b = 0; b < nemesis->net->node_count; b++)
            sim_net_cut(nemesis->net, a, b, side[a] != side[b]);
}

/* Every node sees a different majority. */
static void cut_ring(struct sim_nemesis *nemesis)
{
    int ring[SIM_NODES_MAX];
    int count = 0;
    for (int i = 0; i < nemesis->net->node_count; i++)
        if (sim_net_is_present(nemesis->net, i))
            ring[count++] = i;
    for (unsigned i = (unsigned)count; i-- > 1;) {
        unsigned k = below(nemesis, i + 1);
        int other = ring[k];
        ring[k] = ring[i];
        ring[i] = other;
    }
    for (int a = 0; a < count; a++)
        for (int b = 0; b < count; b++) {
            int distance = (b - a + count) % count;
            sim_net_cut(nemesis->net, ring[a], ring[b], distance > 2 && distance < count - 2);
        }
}

static void cut_one_way(struct sim_nemesis *nemesis)
{
    int node = any_node(nemesis);
    bool out = chance(nemesis, 500);
    for (int i = 0; i < nemesis->net->node_count; i++)
        if (chance(nemesis, 700))
            sim_net_cut(nemesis->net, out ? node : i, out ? i : node, true);
}

static void cut_roles(struct sim_nemesis *nemesis)
{
    for (int c = 0; c < SIM_COORDINATORS; c++)
        for (int p = SIM_COORDINATORS; p < nemesis->net->node_count; p++)
            if (chance(nemesis, 600))
                cut_pair(nemesis, c, p);
}

static void cut_participants(struct sim_nemesis *nemesis)
{
    for (int a = SIM_COORDINATORS; a < nemesis->net->node_count; a++)
        for (int b = SIM_COORDINATORS; b < a; b++)
            if (chance(nemesis, 500))
                cut_pair(nemesis, a, b);
}

static void partition(struct sim_nemesis *nemesis)
{
    unsigned shape = below(nemesis, 7);
    switch (shape) {
    case 0:
        isolate(nemesis, any_node(nemesis));
        break;
    case 1:
        cut_halves(nemesis);
        break;
    case 2:
        cut_ring(nemesis);
        break;
    case 3:
        isolate(nemesis, leader_node(nemesis));
        break;
    case 4:
        cut_one_way(nemesis);
        break;
    case 5:
        cut_roles(nemesis);
        break;
    default:
        cut_participants(nemesis);
        break;
    }
    nemesis->net->result->partitions++;
    sim_world_trace(world_of(nemesis), "partition shape=%u", shape);
}

static void on_swizzle(void *data)
{
    struct sim_nemesis *nemesis = data;
    if (nemesis->net->settling)
        return;
    unsigned count = nemesis->swizzle_count;
    if (nemesis->swizzle_at == 2 * count) {
        nemesis->swizzling = false;
        return;
    }
    if (nemesis->swizzle_at == count) /* reconnect in a different order */
        for (unsigned i = count; i-- > 1;) {
            unsigned k = below(nemesis, i + 1);
            int other = nemesis->swizzled[k];
            nemesis->swizzled[k] = nemesis->swizzled[i];
            nemesis->swizzled[i] = other;
        }
    bool cut = nemesis->swizzle_at < count;
    int node = nemesis->swizzled[nemesis->swizzle_at % count];
    for (int i = 0; i < nemesis->net->node_count; i++) {
        sim_net_cut(nemesis->net, node, i, cut);
        sim_net_cut(nemesis->net, i, node, cut);
    }
    nemesis->swizzle_at++;
    sim_world_after(world_of(nemesis), sim_world_between(world_of(nemesis), 1000, SWIZZLE_US_MAX),
                    on_swizzle, nemesis, NULL);
}

static void swizzle(struct sim_nemesis *nemesis)
{
    if (nemesis->swizzling)
        return;
    nemesis->swizzle_count = 0;
    for (int i = 0; i < nemesis->net->node_count; i++)
        if (chance(nemesis, 500))
            nemesis->swizzled[nemesis->swizzle_count++] = i;
    if (nemesis->swizzle_count == 0)
        return;
    nemesis->swizzling = true;
    nemesis->swizzle_at = 0;
    nemesis->net->result->partitions++;
    sim_world_trace(world_of(nemesis), "swizzle nodes=%u", nemesis->swizzle_count);
    on_swizzle(nemesis);
}

static void randomize_latency_and_loss(struct sim_nemesis *nemesis)
{
    struct sim_world *world = world_of(nemesis);
    struct sim_net *net = nemesis->net;
    struct mem_raft_options *raft = mem_raft_options(net->mem);
    raft->loss_permille = chance(nemesis, 600) ? 0 : 80;
    raft->repeat_permille = chance(nemesis, 600) ? 0 : 50;
    raft->delay_us_max = sim_world_between(world, 1000, 40000);
    raft->disk_us_max = sim_world_between(world, 500, 30000);
    raft->fault_permille = chance(nemesis, 500) ? 0 : 1;
    net->loss_permille = chance(nemesis, 500) ? 0 : 80;
    net->repeat_permille = chance(nemesis, 500) ? 0 : 100;
    net->delay_us_max = sim_world_between(world, 500, 60000);
    for (unsigned i = 0; i < nemesis->net->participant_count; i++)
        sim_disk_set_speed(nemesis->participants[i].disk, 50,
                           sim_world_between(world, 100, chance(nemesis, 200) ? 40000 : 4000));
}

/* A script's times vary by half; those of a seed range from almost nothing to its maximum. */
static void set_normal_speed(struct sim_nemesis *nemesis)
{
    static const uint64_t link_us[] = {500, 3000, 3000, 8000}, sync_us[] = {4000, 1000, 10000};
    struct sim_net *net = nemesis->net;
    const struct sim_script *script = net->options->script;
    const uint64_t choice = net->options->seed % 43;
    struct mem_raft_options *raft = mem_raft_options(net->mem);
    mem_raft_options_init(raft);
    raft->delay_us_min = net->delay_us_min = script != NULL ? script->round_trip_us / 4 : 100;
    raft->delay_us_max = net->delay_us_max =
        script != NULL ? 3 * net->delay_us_min : link_us[choice % 4];
    raft->disk_us_min = script != NULL ? script->sync_us / 2 : 50;
    raft->disk_us_max = script != NULL ? 3 * raft->disk_us_min : sync_us[choice % 3];
    for (unsigned i = 0; i < nemesis->net->participant_count; i++)
        sim_disk_set_speed(nemesis->participants[i].disk, raft->disk_us_min, raft->disk_us_max);
}

/* ---- crashes ---- */

static void crash_coordinator(struct sim_nemesis *nemesis, unsigned i)
{
    struct sim_coordinator *coordinator = nemesis->coordinators[i];
    if (sim_fault_allows_start(nemesis->net, (int)i))
        sim_coordinator_boot(coordinator);
    else if (sim_coordinator_is_up(coordinator))
        sim_coordinator_crash(coordinator);
}

static void crash_participant(struct sim_nemesis *nemesis, unsigned i)
{
    struct sim_participant *participant = &nemesis->participants[i];
    if (participant->process.alive) {
        participant->auto_restart = false;
        sim_participant_crash(participant,
                              (enum sim_disk_loss)sim_world_below(world_of(nemesis), SIM_LOSSES));
    } else if (sim_fault_allows_start(nemesis->net, sim_node(i))) {
        sim_participant_start(participant);
    }
}

/* A correlated failure of all participants, all coordinators, or both. */
static void crash_all(struct sim_nemesis *nemesis)
{
    unsigned who = below(nemesis, 3);
    enum sim_disk_loss loss = (enum sim_disk_loss)sim_world_below(world_of(nemesis), SIM_LOSSES);
    sim_world_trace(world_of(nemesis), "crash all who=%u", who);
    for (unsigned i = 0; i < SIM_COORDINATORS && who != 0; i++)
        if (sim_coordinator_is_up(nemesis->coordinators[i]))
            sim_coordinator_crash(nemesis->coordinators[i]);
    for (unsigned i = 0; i < nemesis->net->participant_count && who != 1; i++)
        if (nemesis->participants[i].process.alive)
            sim_participant_crash(&nemesis->participants[i], loss);
}

static void restart_some(struct sim_nemesis *nemesis)
{
    /* For some seeds, nodes stay down long enough to lag far behind. */
    unsigned permille = nemesis->net->options->seed % 3 == 0 ? 70 : 350;
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_fault_allows_start(nemesis->net, (int)i) && chance(nemesis, permille))
            sim_coordinator_boot(nemesis->coordinators[i]);
    for (unsigned i = 0; i < nemesis->net->participant_count; i++)
        if (sim_fault_allows_start(nemesis->net, sim_node(i)) && chance(nemesis, permille))
            sim_participant_start(&nemesis->participants[i]);
}

/* ---- disks and clocks ---- */

static void disk(struct sim_nemesis *nemesis)
{
    struct sim_participant *participant = &nemesis->participants[any_participant(nemesis)];
    if (chance(nemesis, 400)) {
        bool full = chance(nemesis, 500);
        nemesis->net->result->disks_full += full;
        sim_disk_set_full(participant->disk, full);
        sim_world_trace(world_of(nemesis), "disk participant=%u full=%d", participant->node, full);
        return;
    }
    enum sim_disk_fault fault = (enum sim_disk_fault)(1 + below(nemesis, SIM_FAULTS - 1));
    nemesis->net->result->disk_faults++;
    sim_disk_set_fault(participant->disk, fault, below(nemesis, 20));
    sim_world_trace(world_of(nemesis), "disk participant=%u fault=%d", participant->node, fault);
}

/* Corrupts only one participant per run, so that a healthy copy always exists. */
static void rot(struct sim_nemesis *nemesis)
{
    if (!sim_net_changes_replication(nemesis->net))
        sim_rot(&nemesis->participants[nemesis->net->options->seed %
                                       nemesis->net->layout.participants]);
}

/* Wipes one participant, at most once per run and only while no replica is known to lag. Seeds that
 * wipe do not inject corruption. */
static void wipe(struct sim_nemesis *nemesis)
{
    if (nemesis->wiped)
        return;
    for (unsigned i = 0; i < nemesis->net->participant_count; i++)
        if (nemesis->net->participant_present[i] &&
            (!nemesis->participants[i].up || nemesis->participants[i].epoch == 0))
            return;
    for (unsigned i = 0; i < SIM_COORDINATORS; i++) {
        const struct state *state = sim_coordinator_state(nemesis->coordinators[i]);
        if (state != NULL && state->catalog.lagging_count > 0)
            return;
    }
    unsigned i = any_participant(nemesis);
    if (!nemesis->net->participant_present[i])
        return;
    nemesis->wiped = true;
    nemesis->net->result->wipes++;
    sim_participant_wipe(&nemesis->participants[i]);
    for (i = 0; i < nemesis->net->participant_count; i++)
        if (nemesis->net->options->mutant == MUTANT_WIPES_SILENTLY)
            sim_participant_wipe(&nemesis->participants[i]);
}

/* Up to an hour in either direction; usually under a second. */
static void jump_clock(struct sim_nemesis *nemesis)
{
    int64_t us = ((int64_t)below(nemesis, 2 * HOUR_MS) - HOUR_MS) * 1000;
    int node = any_node(nemesis);
    if (chance(nemesis, 700))
        us /= 10000;
    if (node < SIM_COORDINATORS)
        sim_coordinator_jump_clock(nemesis->coordinators[node], us);
    else
        nemesis->participants[node - SIM_COORDINATORS].clock.offset_us += us;
    nemesis->net->result->clock_jumps++;
    sim_world_trace(world_of(nemesis), "clock node=%d us=%ld", node, (long)us);
}

/* ---- coordinator membership ---- */

static struct sim_coordinator *find_leader(struct sim_nemesis *nemesis)
{
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_is_leader(nemesis->coordinators[i]))
            return nemesis->coordinators[i];
    return NULL;
}

/* Adds a coordinator with an empty disk and a new id. */
static void add_coordinator(struct sim_nemesis *nemesis, struct sim_coordinator *leader)
{
    const struct coordinators *list = &sim_coordinator_state(leader)->coordinators;
    struct command command = {.type = COMMAND_COORDINATOR_ADD};
    struct coordinator_info info;
    if (list->next_id == 0 || list->next_id > SIM_COORDINATORS || list->count >= 5)
        return;
    sim_coordinator_info((unsigned)list->next_id - 1, &info);
    command.coordinator.id = info.id;
    command.coordinator.feature_level = FEATURE_LEVEL_MAX;
    command.coordinator.nonce = sim_world_between(world_of(nemesis), 1, UINT64_MAX / 2);
    memcpy(command.coordinator.raft, info.raft, sizeof command.coordinator.raft);
    memcpy(command.coordinator.rpc, info.rpc, sizeof command.coordinator.rpc);
    memcpy(command.coordinator.http, info.http, sizeof command.coordinator.http);
    sim_world_trace(world_of(nemesis), "add coordinator=%lu", (unsigned long)info.id);
    sim_coordinator_admin(leader, &command);
}

/* Drops a random participant, sometimes killing it at the same time. */
static void drop_coordinator(struct sim_nemesis *nemesis, struct sim_coordinator *leader)
{
    const struct coordinators *list = &sim_coordinator_state(leader)->coordinators;
    struct command command = {.type = COMMAND_COORDINATOR_DROP};
    unsigned voters = 0;
    for (uint32_t i = 0; i < list->count; i++)
        voters += list->list[i].status == COORDINATOR_VOTING;
    if (list->count < 3 || voters < 3)
        return;
    unsigned id = (unsigned)list->list[below(nemesis, list->count)].id;
    command.coordinator.id = id;
    nemesis->leaving = id;
    nemesis->dead = chance(nemesis, 400);
    sim_world_trace(world_of(nemesis), "drop coordinator=%u dead=%d", id, nemesis->dead);
    sim_coordinator_admin(leader, &command);
    if (!nemesis->dead)
        return;
    nemesis->net->coordinator_present[id - 1] = false;
    if (sim_coordinator_is_up(nemesis->coordinators[id - 1]))
        sim_coordinator_crash(nemesis->coordinators[id - 1]);
}

/* Starts added coordinators, eventually stops dropped ones, and retries a drop that was lost. */
static void reconcile_members(struct sim_nemesis *nemesis)
{
    struct sim_coordinator *newest = sim_coordinator_newest(nemesis->coordinators);
    if (newest == NULL)
        return;
    const struct coordinators *list = &sim_coordinator_state(newest)->coordinators;
    for (uint32_t i = 0; i < list->count; i++) {
        unsigned k = (unsigned)list->list[i].id - 1;
        if (!nemesis->net->coordinator_present[k] && nemesis->leaving != k + 1 &&
            sim_coordinator_is_down(nemesis->coordinators[k])) {
            nemesis->net->coordinator_present[k] = true;
            nemesis->net->result->joins++;
            sim_world_trace(world_of(nemesis), "joins coordinator=%u", k + 1);
            sim_coordinator_boot(nemesis->coordinators[k]);
        }
    }
    if (nemesis->leaving == 0)
        return;
    const struct coordinator_record *record = coordinators_find(list, nemesis->leaving);
    struct sim_coordinator *leader = find_leader(nemesis);
    if (record != NULL && record->status != COORDINATOR_LEAVING && leader != NULL) {
        struct command command = {.type = COMMAND_COORDINATOR_DROP};
        command.coordinator.id = nemesis->leaving;
        sim_coordinator_admin(leader, &command);
    }
    if (record != NULL || (!nemesis->net->settling && !chance(nemesis, 300)))
        return;
    unsigned k = nemesis->leaving - 1;
    sim_world_trace(world_of(nemesis), "gone coordinator=%u", k + 1);
    nemesis->net->coordinator_present[k] = false;
    nemesis->net->result->leaves++;
    if (sim_coordinator_is_up(nemesis->coordinators[k]))
        sim_coordinator_crash(nemesis->coordinators[k]);
    nemesis->leaving = 0;
}

static void change_members(struct sim_nemesis *nemesis)
{
    struct sim_coordinator *leader = find_leader(nemesis);
    if (leader == NULL)
        return;
    if (nemesis->net->options->seed % 3 != 1 || chance(nemesis, 300)) {
        sim_world_trace(world_of(nemesis), "transfer");
        nemesis->net->result->transfers++;
        sim_coordinator_transfer(leader);
    } else if (nemesis->leaving == 0) {
        if (chance(nemesis, 500))
            add_coordinator(nemesis, leader);
        else
            drop_coordinator(nemesis, leader);
    }
}

/* ---- scheduling ---- */

/* ---- visible versions that are not bound (rule 23: visible before bound) ---- */

/* A tablet whose latest version is visible, and which no running participant has bound. */
static const struct tablet *find_unbound(const struct sim_nemesis *nemesis,
                                         const struct state *state)
{
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next) {
        version_t last = tablet_last_touched(tablet);
        bool unbound = !tablet->table->purged && last > table_published(tablet->table) &&
                       last <= tablet->table->visible;
        for (unsigned i = 0; unbound && i < nemesis->net->participant_count; i++)
            unbound = !nemesis->participants[i].up ||
                      tablet_set_last(nemesis->participants[i].core.tablets, tablet->id) < last;
        if (unbound)
            return tablet;
    }
    return NULL;
}

static void hit_unbound(struct sim_nemesis *nemesis, struct sim_coordinator *leader,
                        const struct tablet tablet)
{
    struct cluster_sim_result *result = nemesis->net->result;
    unsigned fault = below(nemesis, 4);
    sim_world_trace(world_of(nemesis), "unbound tablet=%lu fault=%u", tablet.id, fault);
    if (fault == 0) {
        crash_all(nemesis);
        result->unbound_crashes++;
    } else if (fault == 1) {
        crash_coordinator(nemesis, (unsigned)leader_node(nemesis));
        result->unbound_elections++;
    } else if (fault == 2) {
        version_t version = tablet_last_touched(&tablet);
        for (unsigned i = 0; i < tablet.replica_count; i++)
            sim_coordinator_admin(
                leader,
                &(struct command){.type = COMMAND_REPLICA_LACKS,
                                  .replica = {tablet.id, tablet.replicas[i].node, version}});
        result->unbound_lagging++;
    } else {
        for (unsigned i = 1; i < tablet.replica_count; i++)
            if (tablet.replicas[i].node != 0)
                crash_participant(nemesis, tablet.replicas[i].node - 1);
        result->unbound_survivors++;
    }
}

/* Such a version lasts for at most a batch of binds, so the other faults rarely meet one. */
static void on_unbound_timer(void *data)
{
    struct sim_nemesis *nemesis = data;
    if (nemesis->net->settling)
        return;
    struct sim_coordinator *leader = find_leader(nemesis);
    const struct tablet *tablet =
        leader != NULL ? find_unbound(nemesis, sim_coordinator_state(leader)) : NULL;
    if (tablet != NULL)
        hit_unbound(nemesis, leader, *tablet);
    sim_world_after(world_of(nemesis), tablet != NULL ? UNBOUND_PAUSE_US : UNBOUND_POLL_US,
                    on_unbound_timer, nemesis, NULL);
}

static void on_fault_timer(void *data)
{
    struct sim_nemesis *nemesis = data;
    if (nemesis->net->settling)
        return;
    reconcile_members(nemesis);
    if (nemesis->net->options->seed % 4 == 2 && !sim_net_loses_copies(nemesis->net) &&
        chance(nemesis, 150))
        wipe(nemesis);
    switch (below(nemesis, 20)) {
    case 0:
    case 1:
    case 2:
        partition(nemesis);
        break;
    case 3:
    case 4:
    case 5:
        sim_net_heal(nemesis->net);
        break;
    case 6:
        swizzle(nemesis);
        break;
    case 7:
        randomize_latency_and_loss(nemesis);
        break;
    case 8:
    case 9:
        crash_participant(nemesis, any_participant(nemesis));
        break;
    case 10:
        crash_coordinator(nemesis, sim_net_any_coordinator(nemesis->net));
        break;
    case 11:
        sim_coordinator_pause(nemesis->coordinators[leader_node(nemesis)]);
        break;
    case 12:
    case 18:
        crash_coordinator(nemesis, (unsigned)leader_node(nemesis));
        break;
    case 13:
        if (chance(nemesis, 400))
            crash_all(nemesis);
        break;
    case 14:
        /* Favour corruption for the seeds that rely on the scrubber. */
        if (nemesis->net->options->seed % 4 == 2 ||
            chance(nemesis, nemesis->net->options->seed % 4 == 3 ? 250 : 700))
            disk(nemesis);
        else
            rot(nemesis);
        break;
    case 15:
    case 16:
        change_members(nemesis);
        break;
    case 19:
        sim_fault_begin_random(
            nemesis->net, sim_world_between(world_of(nemesis), LASTING_US_MIN, LASTING_US_MAX));
        break;
    default:
        jump_clock(nemesis);
        break;
    }
    restart_some(nemesis);
    sim_world_after(world_of(nemesis),
                    sim_world_between(world_of(nemesis), 20 * 1000, FAULT_INTERVAL_US_MAX),
                    on_fault_timer, nemesis, NULL);
}

void sim_nemesis_init(struct sim_nemesis *nemesis, struct sim_net *net,
                      struct sim_coordinator **coordinators, struct sim_participant *participants)
{
    memset(nemesis, 0, sizeof *nemesis);
    nemesis->net = net;
    nemesis->coordinators = coordinators;
    nemesis->participants = participants;
    set_normal_speed(nemesis);
}

void sim_nemesis_start(struct sim_nemesis *nemesis)
{
    sim_world_after(world_of(nemesis), FAULT_INTERVAL_US_MAX, on_fault_timer, nemesis, NULL);
    if (nemesis->net->options->seed % 2 == 1 || nemesis->net->options->seed % 3 == 1)
        sim_world_after(world_of(nemesis), FAULT_INTERVAL_US_MAX, on_unbound_timer, nemesis, NULL);
    if (sim_net_has_domains(nemesis->net))
        sim_domain_faults_start(nemesis->net);
}

void sim_nemesis_end(struct sim_nemesis *nemesis)
{
    struct sim_net *net = nemesis->net;
    sim_net_heal(net);
    set_normal_speed(nemesis);
    net->loss_permille = 0;
    net->repeat_permille = 0;
    for (unsigned i = 0; i < nemesis->net->participant_count; i++) {
        struct sim_participant *participant = &nemesis->participants[i];
        sim_disk_set_full(participant->disk, false);
        sim_disk_set_fault(participant->disk, SIM_FAULT_NONE, 0);
        if (sim_fault_allows_start(net, sim_node(i)))
            sim_participant_start(participant);
    }
    /* Let a coordinator that has just crashed finish closing. */
    sim_world_run(&net->world, 10);
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_fault_allows_start(net, (int)i))
            sim_coordinator_boot(nemesis->coordinators[i]);
    reconcile_members(nemesis);
    /* No broken connection tells the participants of this change, and no later fault makes up for it. */
    struct sim_coordinator *leader = find_leader(nemesis);
    if (leader != NULL && net->options->inject_faults && chance(nemesis, 600)) {
        net->result->transfers++;
        sim_coordinator_transfer(leader);
    }
}

void sim_nemesis_settle(struct sim_nemesis *nemesis)
{
    reconcile_members(nemesis);
}
