/* SPDX-License-Identifier: Apache-2.0 */
/* Connects a coordinator's modules, and drives them on three events: a change of leadership, an applied
 * batch, and the tick. */
#include "coordinator/core/core.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/core/core_parts.h"
#include "coordinator/leader/archive/expiry_daemon.h"
#include "coordinator/leader/archive/timeline_daemon.h"
#include "coordinator/leader/archive/txn_archiver.h"
#include "coordinator/leader/job/job_daemon.h"
#include "coordinator/leader/membership/members_daemon.h"
#include "coordinator/leader/replica/compare_daemon.h"
#include "coordinator/leader/replica/move_daemon.h"
#include "coordinator/leader/replica/precommit_daemon.h"
#include "coordinator/leader/replica/repair_daemon.h"
#include "coordinator/leader/retention/clean_daemon.h"
#include "coordinator/leader/retention/recycle_daemon.h"
#include "coordinator/leader/txn/publish_daemon.h"
#include "coordinator/leader/txn/sweep_daemon.h"

/* In the order in which they run. */
const struct daemon_type *const coordinator_daemon_types[] = {
    &cluster_init_daemon,  /* first: its command starts the log of a new cluster */
    &limits_daemon,        /* replicates the leader's limits */
    &publish_daemon,       /* has replicas bind commits */
    &members_daemon,       /* changes the Raft configuration */
    &txn_archiver,         /* moves finished transactions out of memory */
    &compare_daemon,       /* compares the rows of replicas */
    &state_hash_daemon,    /* has the coordinators hash their states */
    &repair_daemon,        /* clones what replicas lack */
    &precommit_daemon,     /* copies the precommitted rowsets that replicas lack */
    &timeline_daemon,      /* summarizes and archives timelines */
    &expiry_daemon,        /* deletes old records from the archive */
    &job_daemon,           /* runs Routine Loads, Broker Loads and exports */
    &clean_daemon,         /* expires versions; clustering; dynamic partitions */
    &recycle_daemon,       /* purges expired entries of the recycle bin */
    &move_daemon,          /* adds and removes replicas */
    &sweep_daemon,         /* aborts transactions that time out */
    &probe_daemon,         /* checks that participants can be reached */
    &feature_level_daemon, /* raises the feature level after an upgrade */
    NULL,
};
enum { DAEMON_COUNT = sizeof coordinator_daemon_types / sizeof coordinator_daemon_types[0] - 1 };
_Static_assert((int)DAEMON_COUNT < COORDINATOR_DAEMONS_MAX, "the list must end with NULL");

static void each_daemon(struct coordinator_core *core, void (*call)(struct daemon *daemon))
{
    for (struct daemon **daemon = core->daemons; *daemon != NULL; daemon++)
        call(*daemon);
}

struct daemon *coordinator_core_daemon(const struct coordinator_core *core,
                                       const struct daemon_type *type)
{
    for (struct daemon *const *daemon = core->daemons; *daemon != NULL; daemon++)
        if ((*daemon)->type == type)
            return *daemon;
    return NULL;
}

/* ---- lifecycle ---- */

static void connect_daemons(struct coordinator_core *core)
{
    core->dispatch.publisher = coordinator_core_daemon(core, &publish_daemon);
    core->dispatch.prober = coordinator_core_daemon(core, &probe_daemon);
    core->dispatch.repairs = coordinator_core_daemon(core, &repair_daemon);
    core->dispatch.jobs = coordinator_core_daemon(core, &job_daemon);
}

void coordinator_core_init(struct coordinator_core *core,
                           const struct coordinator_core_options *options)
{
    memset(core, 0, sizeof *core);
    core->options = *options;
    core->dispatch = (struct dispatch){.health = &core->health,
                                       .waits = &core->waits,
                                       .growth = &core->growth,
                                       .self = options->self,
                                       .bootstrap_id = options->bootstrap_id,
                                       .changelog_keep_ms = options->daemons.changelog_keep_ms,
                                       .recycle_bin_keep_s = options->daemons.recycle_bin_keep_s,
                                       .feature_level = options->daemons.feature_level,
                                       .peer_status = &core->peers.table};
    core_peers_init(core);
}

void coordinator_core_open(struct coordinator_core *core, const struct coordinator_env *env)
{
    struct dispatch *dispatch = &core->dispatch;

    core->env = *env;
    health_init(&core->health, core->options.participant_lease_ms, clock_monotonic_ms(env->clock));
    core->context = (struct daemon_context){.consensus = env->consensus,
                                            .network = env->network,
                                            .archive = env->archive,
                                            .clock = env->clock,
                                            .random = env->random,
                                            .health = &core->health,
                                            .growth = &core->growth,
                                            .self = core->options.self,
                                            .configured = &core->options.configured,
                                            .peers = &core->peers.table,
                                            .quarantine = &core->quarantine.list,
                                            .options = core->options.daemons};
    core->quarantine = (struct quarantine_source){.context = &core->context,
                                                  .daemons = coordinator_daemon_types,
                                                  .option = &core->options.quarantine,
                                                  .own = &dispatch->activities};
    dispatch->quarantine = &core->quarantine;
    for (unsigned i = 0; i < DAEMON_COUNT; i++)
        core->daemons[i] = daemon_open(coordinator_daemon_types[i], &core->context);
    connect_daemons(core);
    dispatch->consensus = env->consensus;
    dispatch->clock = env->clock;
    dispatch->archive = env->archive;
    dispatch->times.context = &core->context;
    dispatch->network = env->network;
    dispatch->members = members_calls_open(
        env->consensus, env->network, env->clock, core->options.self,
        coordinator_core_configured(core, core->options.self), &core->peers.table);
    dispatch->txns = txn_manager_open(env->consensus, &core->health, env->archive, env->clock);
    txn_manager_set_precommit_timeout(dispatch->txns, core->options.daemons.precommit_timeout_ms);
    core->status = (struct status_source){.context = &core->context,
                                          .jobs = &dispatch->jobs,
                                          .repairs = &dispatch->repairs,
                                          .quarantine = &core->quarantine};
    dispatch->status = &core->status;
    core_peers_open(core);
    core->running = true;
}

void coordinator_core_stop(struct coordinator_core *core)
{
    core->running = false;
    core->dispatch.status = NULL;
    time_fetcher_tick(&core->dispatch.times, UINT64_MAX);
    op_waits_end(&core->waits);
    each_daemon(core, daemon_close);
    memset(core->daemons, 0, sizeof core->daemons);
    connect_daemons(core);
    txn_manager_close(core->dispatch.txns);
    core->dispatch.txns = NULL;
}

void coordinator_core_close(struct coordinator_core *core)
{
    TG_CHECK(!core->running);
    members_calls_close(core->dispatch.members);
    status_source_close(&core->status);
    health_close(&core->health);
}

/* ---- events ---- */

void coordinator_core_on_leadership(void *data, bool leads)
{
    struct coordinator_core *core = data;
    const struct consensus *consensus = core->env.consensus;

    if (!core->running)
        return;
    log_info("coordinator", "%s term=%" PRIu64, leads ? "became_leader" : "lost_leadership",
             consensus->ops->term(consensus));
    each_daemon(core, daemon_reset);
    if (leads) {
        health_reset(&core->health, clock_monotonic_ms(core->env.clock));
        core->env.consensus->log_check = LOG_UNCHECKED;
        quarantine_source_update(&core->quarantine);
        daemon_tick(coordinator_core_daemon(core, &probe_daemon)); /* may end the check at once */
        each_daemon(core, daemon_tick);
    } else {
        txn_manager_leadership_lost(core->dispatch.txns);
        op_waits_end(&core->waits);
    }
}

/* Answers the requests that wait for the state to change, or for a timeout. */
static void run_waits(struct coordinator_core *core)
{
    txn_manager_run(core->dispatch.txns);
    op_waits_run(&core->waits, clock_monotonic_ms(core->env.clock));
}

void coordinator_core_on_applied(void *data)
{
    struct coordinator_core *core = data;

    if (core->running)
        core_peers_refresh(core); /* may stop the core */
    if (!core->running)
        return;
    each_daemon(core, daemon_after_batch);
    run_waits(core);
}

static void log_leader(struct coordinator_core *core)
{
    const struct consensus *consensus = core->env.consensus;
    uint64_t leader = consensus->ops->leader(consensus);

    if (leader == core->leader_seen)
        return;
    core->leader_seen = leader;
    if (leader == 0)
        log_warn("coordinator", "no_leader term=%" PRIu64, consensus->ops->term(consensus));
    else
        log_info("coordinator", "leader id=%" PRIu64 " term=%" PRIu64, leader,
                 consensus->ops->term(consensus));
}

/* A follower's log is a copy of its leader's. */
static void follow_log_check(struct coordinator_core *core)
{
    struct consensus *consensus = core->env.consensus;
    const struct peer_status *leader =
        peer_table_find(&core->peers.table, consensus->ops->leader(consensus));

    if (leader != NULL && leader->leader == leader->id && leader->log_check != LOG_UNCHECKED &&
        !consensus_is_leader(consensus))
        consensus->log_check = (enum consensus_log)leader->log_check;
}

static void check_clock(struct coordinator_core *core)
{
    int64_t jump = clock_watch_sample(&core->clock_watch, clock_wall_us(core->env.clock),
                                      clock_monotonic_us(core->env.clock));

    if (jump != 0)
        log_warn("coordinator", "clock jumped ms=%" PRId64, jump / 1000);
}

void coordinator_core_tick(struct coordinator_core *core)
{
    if (core->running)
        core_peers_refresh(core); /* may stop the core */
    if (!core->running)
        return;
    core->status.disk = core->dispatch.disk;
    core->status.disk_free_bytes = core->dispatch.disk_free_bytes;
    members_calls_set_disk(core->dispatch.members, core->dispatch.disk,
                           core->dispatch.disk_free_bytes);
    core->status.alarms = core->dispatch.alarms;
    core->status.activities = core->dispatch.activities;
    memcpy(core->peers.table.own.zone, core->dispatch.zone, sizeof core->dispatch.zone);
    quarantine_source_update(&core->quarantine);
    status_source_tick(&core->status);
    state_comparison_tick(core);
    core_peers_tick(core);
    follow_log_check(core);
    each_daemon(core, daemon_tick);
    run_waits(core);
    time_fetcher_tick(&core->dispatch.times, clock_monotonic_ms(core->env.clock));
    log_leader(core);
    check_clock(core);
}
