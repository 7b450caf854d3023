/* SPDX-License-Identifier: Apache-2.0 */
/* Reacts to leadership changes, applied entries and timers. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock_watch.h"
#include "common/base/log.h"
#include "common/base/random.h"
#include "common/base/uuid.h"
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

/* The first leader of a new cluster assigns its UUID and feature level. */
static void form_cluster(struct coordinator *c)
{
    struct command command = {.type = COMMAND_CLUSTER_INIT};

    if (c->init_in_flight || consensus_state(c->dispatch.consensus)->cluster_uuid[0] != '\0')
        return;
    uuid_generate(random_system(), command.cluster_init.uuid);
    if (c->dispatch.feature_level > 1)
        command.cluster_init.feature_level = c->dispatch.feature_level;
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

static void measure_state(struct coordinator *c)
{
    const struct state *state = consensus_state(c->dispatch.consensus);

    c->measured_bytes = state_bytes(state);
    c->measured_steps = state->growth_steps;
}

/* How many more of the largest commands certainly fit below state_memory_max. */
static uint64_t steps_left(const struct coordinator *c)
{
    const uint64_t limit = c->options->state_memory_max;
    const uint64_t fit = (limit - MIN(c->measured_bytes, limit)) / STATE_GROWTH_MAX;
    const uint64_t taken = consensus_state(c->dispatch.consensus)->growth_steps - c->measured_steps;

    return fit - MIN(taken, fit);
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
            .state_full = c->measured_bytes >= c->options->state_memory_max}};
    const struct limits *wanted = &command.limits.limits;

    if (state->feature_level >= 2 && c->options->max_tablets != TABLETS_DEFAULT_MAX)
        command.limits.tablets_max = (uint32_t)c->options->max_tablets;
    if (c->limits_in_flight ||
        (now->tablets_max == command.limits.tablets_max &&
         now->running_txns_per_db_max == wanted->running_txns_per_db_max &&
         now->unpublished_per_table_max == wanted->unpublished_per_table_max &&
         now->label_memory_max == wanted->label_memory_max &&
         now->label_keep_ms == wanted->label_keep_ms && now->state_full == wanted->state_full))
        return;
    log_info("coordinator",
             "limits max_running_txn_num_per_db=%u max_unpublished_per_table=%u "
             "label_memory_max=%" PRIu64 " label_keep_s=%" PRIu64 " max_tablets=%" PRIu64
             " state_full=%d",
             wanted->running_txns_per_db_max, wanted->unpublished_per_table_max,
             wanted->label_memory_max, c->options->label_keep_s, c->options->max_tablets,
             wanted->state_full);
    c->limits_in_flight = true;
    c->limits.done = on_limits_set;
    c->limits.data = c;
    consensus_propose(c->dispatch.consensus, &command, &c->limits);
}

/* Runs after each batch. If a statement has filled the state, that is proposed before its client can
 * send the next. Measuring visits every tablet, so it waits until the limit may have been reached. */
static void watch_growth(struct coordinator *c)
{
    if (!consensus_is_leader(c->dispatch.consensus))
        return;
    if (steps_left(c) == 0 &&
        consensus_state(c->dispatch.consensus)->growth_steps != c->measured_steps) {
        measure_state(c);
        set_limits(c);
    }
    c->growth.allowed = steps_left(c);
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
    uint64_t now_us = clock_monotonic_us(dispatch->clock);
    uint32_t accepted = feature_level_accepted(state, dispatch->peer_status, dispatch->self,
                                               dispatch->feature_level, now_us);
    uint32_t level = feature_level_confirmed(&c->level_candidate, accepted, state,
                                             dispatch->peer_status, now_us);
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
        c->level_candidate = (struct feature_level_candidate){0};
        form_cluster(c);
        measure_state(c);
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
    watch_growth(c);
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
    const struct participants *members = &consensus_state(c->dispatch.consensus)->participants;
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
        coordinator_metrics_tick(c);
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
    rpc_participants_probe(c->participants, &consensus_state(c->dispatch.consensus)->participants);
    form_cluster(c);
    measure_state(c);
    set_limits(c);
    raise_feature_level(c);
}
