/* SPDX-License-Identifier: Apache-2.0 */
/* Reacts to leadership changes, applied entries and timers, and exports metrics. */
#include <inttypes.h>
#include <string.h>

#include "common/base/clock_watch.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/base/random.h"
#include "common/base/uuid.h"
#include "coordinator/cluster/feature_level.h"
#include "coordinator/coordinator_parts.h"

/* ---- leadership ---- */

static void on_cluster_init(struct consensus_request *request, int err,
                            const struct apply_result *result)
{
    struct coordinator *c = request->data;

    c->init_in_flight = false;
    if (err == 0 && result->err == 0)
        log_info("coordinator", "cluster_formed uuid=%s",
                 consensus_state(c->dispatch.consensus)->cluster_uuid);
}

/* The first leader of a new cluster assigns its UUID. */
static void form_cluster(struct coordinator *c)
{
    struct command command = {.type = COMMAND_CLUSTER_INIT};

    if (c->init_in_flight || consensus_state(c->dispatch.consensus)->cluster_uuid[0] != '\0')
        return;
    uuid_generate(random_system(), command.cluster_init.uuid);
    c->init_in_flight = true;
    c->init.done = on_cluster_init;
    c->init.data = c;
    consensus_propose(c->dispatch.consensus, &command, &c->init);
}

static void on_limits_set(struct consensus_request *request, int err,
                          const struct apply_result *result)
{
    struct coordinator *c = request->data;

    (void)err;
    (void)result;
    c->limits_in_flight = false;
}

/* Proposes the leader's configured limits if they differ from the replicated ones. */
static void set_limits(struct coordinator *c)
{
    const struct state *state = consensus_state(c->dispatch.consensus);
    const struct state_limits *now = &state->limits;
    struct command command = {
        .type = COMMAND_SET_LIMITS,
        .limits.limits = {
            .running_txns_per_db_max = (uint32_t)c->options->max_running_txn_num_per_db,
            .unpublished_per_table_max = (uint32_t)c->options->max_unpublished_per_table,
            .label_memory_max = c->options->label_memory_max,
            .label_keep_ms = c->options->label_keep_s * 1000,
            .state_full = state_bytes(state) >= c->options->state_memory_max}};
    const struct limits *wanted = &command.limits.limits;

    if (c->limits_in_flight ||
        (now->running_txns_per_db_max == wanted->running_txns_per_db_max &&
         now->unpublished_per_table_max == wanted->unpublished_per_table_max &&
         now->label_memory_max == wanted->label_memory_max &&
         now->label_keep_ms == wanted->label_keep_ms && now->state_full == wanted->state_full))
        return;
    log_info("coordinator",
             "limits max_running_txn_num_per_db=%u max_unpublished_per_table=%u "
             "label_memory_max=%" PRIu64 " label_keep_s=%" PRIu64 " state_full=%d",
             wanted->running_txns_per_db_max, wanted->unpublished_per_table_max,
             wanted->label_memory_max, c->options->label_keep_s, wanted->state_full);
    c->limits_in_flight = true;
    c->limits.done = on_limits_set;
    c->limits.data = c;
    consensus_propose(c->dispatch.consensus, &command, &c->limits);
}

static void on_level_raised(struct consensus_request *request, int err,
                            const struct apply_result *result)
{
    struct coordinator *c = request->data;

    c->level_in_flight = false;
    if (err == 0 && result->err == 0)
        log_info("coordinator", "feature_level_raised level=%u",
                 consensus_state(c->dispatch.consensus)->feature_level);
}

static void raise_feature_level(struct coordinator *c)
{
    const struct dispatch *dispatch = &c->dispatch;
    const struct state *state = consensus_state(dispatch->consensus);
    uint32_t level =
        feature_level_accepted(state, dispatch->peer_status, dispatch->self,
                               dispatch->feature_level, clock_monotonic_us(dispatch->clock));
    struct command command = {.type = COMMAND_RAISE_FEATURE_LEVEL,
                              .feature_level = {level, state->coordinators.changes}};

    if (c->level_in_flight || level <= state->feature_level)
        return;
    c->level_in_flight = true;
    c->level.done = on_level_raised;
    c->level.data = c;
    consensus_propose(dispatch->consensus, &command, &c->level);
}

void coordinator_watch_leadership(void *data, bool leads)
{
    struct coordinator *c = data;
    const struct consensus *consensus = c->dispatch.consensus;

    if (c->txns == NULL) /* shutting down */
        return;
    log_info("coordinator", "%s term=%" PRIu64, leads ? "became_leader" : "lost_leadership",
             consensus->ops->term(consensus));
    publish_daemon_reset(c->publisher);
    compare_daemon_reset(&c->comparer);
    repair_daemon_reset(c->repairer);
    move_daemon_reset(c->mover);
    if (leads) {
        health_reset(&c->health, clock_monotonic_ms(c->dispatch.clock));
        c->alive_seen = UINT64_MAX;
        form_cluster(c);
        set_limits(c);
        publish_daemon_run(c->publisher);
        return;
    }
    txn_manager_leadership_lost(c->txns);
    query_waits_end(&c->waits);
}

void coordinator_watch_applied(void *data)
{
    struct coordinator *c = data;

    if (c->txns == NULL)
        return;
    coordinator_peers_refresh(c);
    publish_daemon_run(c->publisher);
    members_daemon_run(c->members);
    txn_manager_run(c->txns);
    txn_archiver_run(c->txn_archiver);
    query_waits_run(&c->waits, clock_monotonic_ms(c->dispatch.clock));
}

/* ---- timers ---- */

static void log_leader(struct coordinator *c)
{
    const struct consensus *consensus = c->dispatch.consensus;
    uint64_t leader = consensus->ops->leader(consensus);

    if (leader == c->leader_seen)
        return;
    c->leader_seen = leader;
    if (leader == 0)
        log_warn("coordinator", "no_leader term=%" PRIu64, consensus->ops->term(consensus));
    else
        log_info("coordinator", "leader id=%" PRIu64 " term=%" PRIu64, leader,
                 consensus->ops->term(consensus));
}

/* Logs changes in participant liveness. Leader only. */
static void log_participants(struct coordinator *c)
{
    const struct members *members = &consensus_state(c->dispatch.consensus)->members;
    uint64_t now = clock_monotonic_ms(c->dispatch.clock);

    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t bit = UINT64_C(1) << i;
        bool alive = health_is_alive(&c->health, members->list[i].node, now);

        if (alive == ((c->alive_seen & bit) != 0))
            continue;
        c->alive_seen ^= bit;
        if (alive)
            log_info("participants", "alive node=%u http=%s", members->list[i].node,
                     members->list[i].http);
        else
            log_warn("participants", "lease_expired node=%u http=%s lease_ms=%" PRIu64,
                     members->list[i].node, members->list[i].http, c->health.lease_ms);
    }
}

void coordinator_watch_tick(void *data)
{
    struct coordinator *c = data;

    coordinator_watch_applied(c);
    if (c->repairer != NULL) {
        compare_daemon_run(&c->comparer);
        repair_daemon_run(c->repairer);
    }
    if (c->timeline != NULL)
        timeline_daemon_run(c->timeline);
    if (c->dispatch.jobs != NULL)
        job_daemon_run(c->dispatch.jobs);
    if (c->cleaner != NULL)
        clean_daemon_run(c->cleaner);
    if (c->mover != NULL)
        move_daemon_run(c->mover);
    log_leader(c);
    if (c->raft != NULL) {
        struct raft_node_stats raft;

        raft_node_stats(c->raft, &raft);
        c->dispatch.disk_free_bytes = raft.disk_free_bytes;
        c->dispatch.disk = (enum status_disk)raft.disk;
    }
}

static void check_clock(struct coordinator *c)
{
    int64_t jump = clock_watch_sample(&c->clock_watch, clock_wall_us(c->dispatch.clock),
                                      clock_monotonic_us(c->dispatch.clock));

    if (jump != 0)
        log_warn("coordinator", "clock jumped ms=%" PRId64, jump / 1000);
}

void coordinator_watch_sweep(void *data)
{
    struct coordinator *c = data;

    if (c->dispatch.clock != NULL)
        check_clock(c);
    coordinator_peers_check(c);
    if (!consensus_is_leader(c->dispatch.consensus))
        return;
    sweep_daemon_run(c->sweeper);
    log_participants(c);
    rpc_participants_probe(c->participants, &consensus_state(c->dispatch.consensus)->members);
    form_cluster(c);
    set_limits(c);
    raise_feature_level(c);
}

/* ---- metrics ---- */

static void set_duration(const char *name, const char *help, uint64_t us)
{
    metric_set(metric_duration(name, help), (int64_t)us);
}

/* Only the leader knows which participants are online. The others report zeros. */
static void set_health_metrics(const struct coordinator *c, const struct state *state, bool leads)
{
    uint64_t now_ms = clock_monotonic_ms(c->dispatch.clock);
    uint64_t offline = 0, under_replicated = 0, without_quorum = 0;

    for (uint32_t i = 0; leads && i < state->members.count; i++)
        offline += !health_is_online(&c->health, state->members.list[i].node, now_ms);
    for (const struct tablet *tablet = state->catalog.tablets; leads && tablet != NULL;
         tablet = tablet->hh.next) {
        unsigned usable = 0;

        if (tablet->table->dropped)
            continue;
        for (unsigned i = 0; i < tablet->replica_count; i++)
            usable +=
                (tablet_healthy(tablet) >> i & 1) != 0 &&
                (offline == 0 || health_is_online(&c->health, tablet->replicas[i].node, now_ms));
        under_replicated += usable < tablet->table->replication;
        without_quorum += 2 * usable <= tablet->table->replication;
    }
    metrics_set_gauge("tidegate_participants_offline",
                      "participants that are down or unreachable (leader only)", offline);
    metrics_set_gauge(
        "tidegate_tablets_under_replicated",
        "tablets with fewer healthy, online replicas than replication_num (leader only)",
        under_replicated);
    metrics_set_gauge("tidegate_tablets_without_quorum",
                      "tablets without a majority of healthy, online replicas (leader only)",
                      without_quorum);
}

static uint64_t oldest_open_age_us(const struct state *state, uint64_t wall_us)
{
    uint64_t oldest_us = wall_us;

    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        if (txn->begin_us < oldest_us)
            oldest_us = txn->begin_us;
    return wall_us - oldest_us;
}

static void set_comparison_metrics(const struct compare_daemon *daemon,
                                   const struct catalog *catalog)
{
    uint64_t disputed = 0;

    for (const struct tablet *tablet = catalog->tablets; tablet != NULL; tablet = tablet->hh.next)
        disputed += tablet->disputed;
    metrics_set_gauge("tidegate_tablets_disputed",
                      "tablets whose replicas differ without a majority", disputed);
    metrics_set_counter("tidegate_comparisons_total", "tablets whose replicas were compared",
                        daemon->compared);
    metrics_set_counter("tidegate_comparisons_skipped_total", "comparisons that could not finish",
                        daemon->skipped);
    metrics_set_counter("tidegate_comparison_mismatches_total",
                        "comparisons that found different rows", daemon->mismatches);
}

void coordinator_watch_metrics(void *data)
{
    struct coordinator *c = data;
    const struct state *state = consensus_state(c->dispatch.consensus);
    struct raft_node_stats raft;

    raft_node_stats(c->raft, &raft);
    metric_set(metric_gauge("tidegate_build_info", "always 1; the label is the program's version",
                            &(struct metric_label){"version", TIDEGATE_VERSION}, 1),
               1);
    metrics_set_gauge("tidegate_feature_level", "feature level of the cluster",
                      state->feature_level);
    metrics_set_gauge("tidegate_raft_is_leader", "1 if this coordinator is the leader",
                      raft.is_leader);
    metrics_set_gauge("tidegate_raft_leader", "raft id of the leader, 0 if unknown", raft.leader);
    metrics_set_gauge("tidegate_raft_term", "raft term", raft.term);
    metrics_set_gauge("tidegate_raft_applied_index", "index of the last applied entry",
                      raft.applied_index);
    metrics_set_gauge("tidegate_raft_last_index", "index of the last log entry", raft.last_index);
    metrics_set_counter("tidegate_raft_times_led_total", "times this coordinator became leader",
                        raft.times_led);
    metrics_set_counter("tidegate_raft_batches_proposed_total", "log entries proposed",
                        raft.batches_proposed);
    metrics_set_counter("tidegate_raft_commands_proposed_total", "commands proposed",
                        raft.commands_proposed);
    metrics_set_counter("tidegate_raft_bytes_proposed_total", "bytes proposed",
                        raft.bytes_proposed);
    metrics_set_counter("tidegate_raft_snapshots_taken_total", "snapshots taken",
                        raft.snapshots_taken);
    metrics_set_counter("tidegate_raft_links_refused_total", "inbound Raft connections rejected",
                        raft.links_refused);
    metrics_set_counter("tidegate_raft_stalls_total",
                        "event loop stalls longer than the heartbeat interval", raft.stalls);
    set_duration("tidegate_raft_append_seconds",
                 "age of the oldest in-flight write to the local log", raft.append_ms * 1000);
    metrics_set_gauge("tidegate_disk_free_bytes", "free space for the log", raft.disk_free_bytes);
    metrics_set_gauge("tidegate_transactions_open", "PREPARE and PRECOMMITTED transactions",
                      state->txns.open.count);
    metrics_set_gauge("tidegate_transactions_publishing",
                      "transactions not yet published on all replicas",
                      state->txns.publishing.count);
    metrics_set_gauge("tidegate_transactions_finished", "finished transactions in memory",
                      state->txns.finished.count);
    metrics_set_gauge("tidegate_state_bytes", "memory of the replicated state", state_bytes(state));
    metrics_set_gauge("tidegate_state_limit_bytes", "the option state_memory_max",
                      c->options->state_memory_max);
    metrics_set_gauge("tidegate_labels_bytes", "memory accounted to finished transactions",
                      state->txns.finished_bytes);
    metrics_set_gauge("tidegate_label_filter_bytes", "memory of the filter of archived labels",
                      label_filter_bytes(&state->txns.evicted_labels));
    metrics_set_counter("tidegate_transactions_archived_total", "transactions moved to the archive",
                        state->txns.evicted);
    if (c->txns != NULL) {
        metrics_set_counter("tidegate_loads_delayed_total",
                            "loads delayed because compaction or archiving lagged",
                            txn_manager_stats(c->txns).delayed);
        metrics_set_counter("tidegate_loads_refused_total",
                            "loads refused because compaction or archiving lagged",
                            txn_manager_stats(c->txns).refused);
    }
    metrics_set_gauge("tidegate_timeline_bytes",
                      "memory of the completed instants that are not archived",
                      state->timeline.bytes);
    metrics_set_counter("tidegate_timeline_archived_pages_total",
                        "timeline pages moved to the archive", state->timeline.archived_pages);
    metrics_set_gauge("tidegate_replicas_behind",
                      "lagging replicas, under repair or waiting for it",
                      state->catalog.lagging_count);
    set_comparison_metrics(&c->comparer, &state->catalog);
    metrics_set_gauge("tidegate_clones", "clones in flight (leader only)",
                      c->repairer != NULL ? repair_daemon_active(c->repairer) : 0);
    metrics_set_counter("tidegate_clock_jumps_total", "jumps of this machine's wall clock",
                        c->clock_watch.jumps);
    uint64_t wall = clock_wall_us(c->dispatch.clock);
    set_duration("tidegate_clock_behind_seconds",
                 "how far the wall clock is behind the last log timestamp",
                 state->timestamp_us > wall ? state->timestamp_us - wall : 0);
    set_duration("tidegate_transaction_oldest_seconds", "age of the oldest open transaction",
                 oldest_open_age_us(state, wall));
    set_health_metrics(c, state, raft.is_leader);
    metrics_set_gauge("tidegate_participants", "registered participants", state->members.count);
    metrics_set_gauge("tidegate_http_connections", "open HTTP connections",
                      http_server_connections(c->http));
    metrics_set_counter("tidegate_rpc_bad_frames_total", "invalid RPC frames and failed handshakes",
                        rpc_server_bad_frames(c->rpc));
}
