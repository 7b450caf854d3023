/* SPDX-License-Identifier: Apache-2.0 */
/* The lifecycle of a simulated participant. */
#include "tests/sim/sim_participant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_exports.h"
#include "tests/sim/sim_jobs.h"
#include "tests/sim/sim_loop.h"
#include "tests/sim/sim_scratch.h"

enum { RESTART_US_MAX = 400 * 1000 };

static void on_exit_code(void *data, int code);

static uint64_t sync_delay_us(void *data)
{
    const struct sim_participant *participant = data;
    return sim_fault_sync_us(participant->net, sim_node(participant->node - 1));
}

void sim_participant_init(struct sim_participant *participant, struct sim_net *net, node_id node,
                          struct sim_participant *all, struct sim_coordinator **coordinators)
{
    char root[SIM_SCRATCH_BYTES];
    memset(participant, 0, sizeof *participant);
    participant->net = net;
    participant->node = node;
    participant->all = all;
    participant->coordinators = coordinators;
    sim_scratch_make(root);
    participant->disk = sim_disk_open(&net->world, node, root);
    sim_disk_set_delay(participant->disk, sync_delay_us, participant);
    sim_clock_init(&participant->clock, &net->world);
    fiber_process_init(&participant->process, &net->world, node);
    participant->process.on_exit = on_exit_code;
    participant->process.data = participant;
}

void sim_participant_collect_stats(struct sim_participant *participant)
{
    struct cluster_sim_result *result = participant->net->result;
    struct compactor_stats stats;
    if (!participant->up)
        return;
    compactor_stats(participant->core.compactor, &stats);
    uint64_t discards = tablet_set_run_stats(participant->core.tablets).discards;
    result->flushes += stats.flushes;
    result->merges += stats.merges;
    result->snapshot_clones += cloner_totals(participant->core.cloner)->snapshots;
    result->range_repairs += cloner_totals(participant->core.cloner)->range_repairs;
    result->run_discards += discards;
    /* Reads fall back to the changelog, which would hide runs that are malformed or deleted early. */
    if (discards > 0 && !participant->has_rot)
        sim_net_fail(participant->net, "participant %u found a corrupt run on an intact disk",
                     participant->node);
}

/* The list of coordinators is written with stdio, which bypasses the simulated disk. */
static void forget_coordinators(const struct sim_participant *participant)
{
    char path[SIM_SCRATCH_BYTES + 16];
    snprintf(path, sizeof path, "%s/coordinators", sim_disk_root(participant->disk));
    unlink(path);
}

void sim_participant_close(struct sim_participant *participant)
{
    forget_coordinators(participant);
    sim_disk_close(participant->disk);
}

/* The last byte of the participant's IP address. */
static unsigned host_of(const struct sim_participant *participant)
{
    const struct sim_net *net = participant->net;
    return net->layout.domains == SIM_ZONES
               ? participant->node
               : 1 + (unsigned)sim_net_domain(net, sim_node(participant->node - 1));
}

const char *sim_participant_address(const struct sim_participant *participant,
                                    char address[ADDRESS_BYTES])
{
    snprintf(address, ADDRESS_BYTES, "127.0.0.%u:%u", host_of(participant),
             9039 + participant->node);
    return address;
}

/* ---- starting ---- */

static void list_coordinators(const struct sim_net *net, char list[OPTION_LIST_BYTES])
{
    struct coordinator_info info;
    int len = 0;
    for (unsigned i = 0; i < SIM_COORDINATORS; i++) {
        sim_coordinator_info(i, &info);
        if (net->coordinator_present[i])
            len += snprintf(list + len, ADDRESS_BYTES + 1, "%s,", info.rpc);
    }
}

/* Every incarnation draws its own thresholds, so that the layouts of replicas differ. */
static void choose_options(struct sim_participant *participant)
{
    struct participant_options *o = &participant->options;
    const struct cluster_sim_options *run = participant->net->options;
    struct sim_world *world = &participant->net->world;
    TG_CHECK(config_defaults(participant_option_table, participant_option_count, o, NULL) == 0);
    snprintf(o->data_dir, sizeof o->data_dir, "%s", sim_disk_root(participant->disk));
    list_coordinators(participant->net, o->coordinators);
    snprintf(o->zone, sizeof o->zone, "%s",
             sim_net_zone(participant->net, sim_node(participant->node - 1)));
    o->participant_id = participant->node;
    o->rejoin = participant->rejoins && run->mutant != MUTANT_WIPES_SILENTLY;
    /* In the seeds that neither add nor drop participants, a wiped one is recognized by its address. */
    if (o->rejoin && run->seed % 8 == 2 && !sim_net_loses_copies(participant->net)) {
        o->participant_id = 0;
        o->rejoin = false;
    }
    o->meta_map_bytes = 48 << 20;
    o->blocks_map_bytes = 96 << 20;
    o->disk_reserve_bytes = 256 << 20;
    if (sim_net_is_scripted(participant->net))
        return;
    o->heartbeat_ms = 300;
    o->publish_timeout_ms = SIM_WAIT_VISIBLE_MS;
    /* A cache hides corruption and premature deletion of small rowsets. */
    o->cache_bytes = sim_world_chance(world, 500) ? 1 << 20 : 1;
    o->clone_bytes_per_s = o->scrub_bytes_per_s = 0;
    o->scrub_interval_s = run->seed % 4 == 3 && run->mutant != MUTANT_NEVER_SCRUBS ? 2 : 0;
    o->compaction_flush_rowsets = sim_world_chance(world, 100) ? 0 : sim_world_between(world, 1, 5);
    o->compaction_merge_runs = sim_world_between(world, 2, 4);
    o->compaction_block_rows = UINT64_C(2) << sim_world_below(world, 6);
    o->compaction_history_rows = UINT64_C(1) << sim_world_below(world, 8);
    o->compaction_idle_ms = sim_world_between(world, 5, 100); /* up to 120 times as long */
    o->compaction_pack_versions = sim_world_below(world, 8);
}

static void on_joined(void *data)
{
    struct sim_participant *participant = data;
    const node_id node = atomic_load(&participant->core.identity.node);
    if (node != participant->node)
        sim_net_fail(participant->net, "participant %u was given id %u", participant->node, node);
    participant->epoch = atomic_load(&participant->core.identity.epoch);
    participant->rejoins = false;
    TG_CHECK(store_identity_load(participant->core.store, &participant->identity) == 0);
    sim_world_trace(&participant->net->world, "joined participant=%u epoch=%lu", node,
                    participant->epoch);
}

static void on_fenced(void *data, int err, const char *reason)
{
    struct sim_participant *participant = data;
    sim_net_fail(participant->net,
                 "participant %u was rejected (%s) although it has no duplicate: %s",
                 participant->node, tg_err_name(err), reason);
}

static void on_rebucket(void *data, const struct rebucket_order *order)
{
    rebucketer_offer(&((struct sim_participant *)data)->rebucketer, order);
}

struct table_reader_context sim_participant_reader(struct sim_participant *participant)
{
    struct participant_core *core = &participant->core;
    return (struct table_reader_context){.store = core->store,
                                         .tablets = core->tablets,
                                         .peers = core->peers,
                                         .monitor = &core->monitor,
                                         .identity = &core->identity};
}

static void open_services(struct sim_participant *participant)
{
    struct participant_core *core = &participant->core;
    struct task_source sources[JOB_KINDS] = {{0}};

    core->loads.errors = NULL; /* they would be written past the simulated disk */
    participant->resolver = point_resolver_open(core->env.loop, core->coordinators);
    participant->rebucketer = (struct rebucketer){.leader = core->coordinators,
                                                  .loads = &core->loads,
                                                  .pins = &core->pins,
                                                  .reader = sim_participant_reader(participant)};
    core->handlers.reads =
        read_service_open(core->env.loop, core->coordinators, &participant->rebucketer.reader,
                          &core->pins, (unsigned)participant->options.scans_max);
    core->handlers.sql =
        sql_service_open(&(struct sql_resources){.loop = core->env.loop,
                                                 .reads = core->handlers.reads,
                                                 .reader = participant->rebucketer.reader,
                                                 .loads = &core->loads,
                                                 .leader = core->coordinators},
                         2);
    sim_jobs_sources(participant->net, sources);
    sources[EXPORT_JOB] = sim_exports_source(participant->net);
    core->handlers.tasks =
        task_service_open(&core->loads, sources, (unsigned)participant->options.job_tasks_max);
}

static void *process_main(void *data)
{
    struct sim_participant *participant = data;
    struct sim_net *net = participant->net;
    struct participant_env env = {.options = &participant->options,
                                  .clock = &participant->clock.clock,
                                  .random = &net->world.random.source,
                                  .memory = &participant->memory,
                                  .joined = on_joined,
                                  .fenced = on_fenced,
                                  .rebucket = on_rebucket,
                                  .data = participant};
    struct registration_options addresses = {0};
    struct tg_errmsg msg = {0};
    sim_participant_address(participant, addresses.rpc);
    snprintf(addresses.http, sizeof addresses.http, "127.0.0.%u:%u", host_of(participant),
             8039 + participant->node);
    if (net->options->load_leases)
        participant->options.load_lease_rate = 1;
    int err = loop_open(&env.loop, &msg);
    if (err == 0)
        err = participant_core_open(&participant->core, &env, &msg);
    if (err == 0 && participant->rejoins && net->options->mutant == MUTANT_WIPES_SILENTLY) {
        err = store_identity_save(participant->core.store, &participant->identity);
        participant->rejoins = err != 0;
    }
    if (err == 0)
        err = participant_core_join(&participant->core, addresses, &msg);
    if (err == TG_CORRUPT || err == TG_INVALID || err == TG_UNSUPPORTED)
        sim_net_fail(net, "participant %u cannot start: %s", participant->node, msg.text);
    if (err != 0) {
        sim_world_trace(&net->world, "open failed participant=%u err=%s", participant->node,
                        tg_err_name(err));
        fiber_exit_process(1);
    }
    open_services(participant);
    participant->up = true;
    sim_world_trace(&net->world, "up participant=%u", participant->node);
    loop_run(env.loop);
    TG_NOT_REACHED();
}

void sim_participant_start(struct sim_participant *participant)
{
    participant->auto_restart = true;
    participant->read_epoch = 0;
    participant->core = (struct participant_core){0};
    memory_budget_init_root(&participant->memory, 1 << 30, 0);
    choose_options(participant);
    fiber_process_start(&participant->process);
    sim_world_trace(&participant->net->world, "start participant=%u", participant->node);
    fiber_spawn(&participant->process, true, process_main, participant);
}

/* ---- dying ---- */

/* Cleans up after the process has died. */
static void handle_death(struct sim_participant *participant, enum sim_disk_loss loss)
{
    sim_participant_collect_stats(participant);
    participant->up = false;
    participant->epoch = 0;
    participant->pins_lost_us = participant->net->world.now_us;
    sim_rpc_end_from(sim_node(participant->node - 1));
    sim_disk_crash(participant->disk, loss);
    sim_rpc_lose_requests(participant);
    participant->died(participant->data, participant->node - 1);
    participant->net->result->restarts++;
}

void sim_participant_crash(struct sim_participant *participant, enum sim_disk_loss loss)
{
    if (!participant->process.alive)
        return;
    sim_world_trace(&participant->net->world, "crash participant=%u loss=%d", participant->node,
                    loss);
    fiber_process_kill(&participant->process);
    handle_death(participant, loss);
}

static void on_restart(void *data)
{
    struct sim_participant *participant = data;
    if (participant->auto_restart && !participant->process.alive)
        sim_participant_start(participant);
}

void sim_participant_wipe(struct sim_participant *participant)
{
    if (!participant->process.alive)
        return;
    sim_participant_crash(participant, SIM_LOSS_ALL);
    sim_world_trace(&participant->net->world, "wipe participant=%u", participant->node);
    forget_coordinators(participant);
    sim_disk_wipe(participant->disk);
    participant->rejoins = true;
}

void sim_participant_force_rejoin(struct sim_participant *participant)
{
    if (!participant->process.alive)
        return;
    sim_participant_crash(participant, SIM_LOSS_ALL);
    sim_world_trace(&participant->net->world, "force rejoin participant=%u", participant->node);
    participant->rejoins = true;
}

/* The process exited by itself. After an I/O error, any unsynced write may be lost. */
static void on_exit_code(void *data, int code)
{
    struct sim_participant *participant = data;
    struct sim_world *world = &participant->net->world;
    sim_world_trace(world, "exit participant=%u code=%d", participant->node, code);
    participant->net->result->exits++;
    handle_death(participant, (enum sim_disk_loss)sim_world_below(world, SIM_LOSSES));
    sim_world_after(world, sim_world_between(world, 1000, RESTART_US_MAX), on_restart, participant,
                    NULL);
}

/* ---- moves ---- */

struct assignment {
    struct sim_participant *participant;
    tablet_id tablet;
};

static void on_assign(void *data)
{
    const struct assignment assignment = *(struct assignment *)data;
    free(data);
    for (unsigned i = 0; i < SIM_COORDINATORS; i++) {
        struct sim_coordinator *leader = assignment.participant->coordinators[i];
        if (!sim_coordinator_is_leader(leader))
            continue;
        const struct tablet *tablet =
            catalog_tablet(&sim_coordinator_state(leader)->catalog, assignment.tablet);
        if (tablet != NULL)
            sim_coordinator_admin(
                leader, &(struct command){.type = COMMAND_REPLICA_ADD,
                                          .move = {tablet->id, assignment.participant->node,
                                                   tablet->table->placement_epoch}});
    }
}

/* In an event of its own, because the caller may be running within a coordinator. */
void sim_participant_assign(struct sim_participant *participant, tablet_id tablet)
{
    struct assignment *assignment = tg_must_malloc(sizeof *assignment);
    *assignment = (struct assignment){participant, tablet};
    sim_world_trace(&participant->net->world, "assign participant=%u tablet=%lu", participant->node,
                    tablet);
    sim_world_after(&participant->net->world, 0, on_assign, assignment, free);
}
