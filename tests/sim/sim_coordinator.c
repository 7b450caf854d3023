/* SPDX-License-Identifier: Apache-2.0 */
/* One coordinator of a simulated cluster: the product's core and Raft, on a simulated clock, network and
 * disk. */
#include "tests/sim/sim_coordinator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "common/proto/msg_task.h"
#include "common/proto/msg_txn.h"
#include "coordinator/consensus/raft_core.h"
#include "coordinator/core/core.h"
#include "coordinator/leader/replica/move_daemon.h"
#include "tests/sim/sim_archive.h"
#include "tests/sim/sim_archive_table.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_defaults.h"
#include "tests/sim/sim_rpc.h"

enum {
    LEASE_MS = 2000,
    COMPARE_INTERVAL_MS = 8000, /* for some seeds only */
    STATE_COMPARE_INTERVAL_MS = 1000,
    PARTICIPANT_TIMEOUT_US = 400 * 1000, /* short, so that calls time out and are repeated */
    PAUSE_DELAY_US = 100 * 1000,
    PAUSE_US_MIN = 800 * 1000,
    PAUSE_US_MAX = 2500 * 1000,
    UNAWARE_US_MAX = 1000 * 1000,
    SNAPSHOT_BYTES = 6 * 1024,
    SCRIPT_SNAPSHOT_BYTES = 16 << 20,
    SNAPSHOT_TRAILING = 12
};

enum { PRECOMMIT_TIMEOUT_MS = 3000 };

struct sim_coordinator {
    struct network network; /* must be first */
    struct sim_net *net;
    unsigned i;
    struct sim_coordinator **all;
    struct sim_participant *participants;
    struct sim_clock clock;
    bool up, down;
    uint64_t incarnation;
    bool wake;
    bool dying;         /* its disk has failed */
    bool asking;        /* within ask_term */
    uint64_t pauses_us; /* if not 0, it pauses then, or at an earlier response to a round */
    uint64_t resumes_us;
    struct raft_core raft;
    struct coordinator_core core;
    struct sim_archive_table archive;
    void (*applied)(void *data, unsigned i);
    void *applied_data;
};

/* ---- pauses ---- */

static bool is_paused(const struct sim_coordinator *coordinator)
{
    return coordinator->up && coordinator->net->world.now_us < coordinator->resumes_us;
}

static void ignore_response(void *data, int err, const struct tg_errmsg *message,
                            struct slice header)
{
    (void)data, (void)err, (void)message, (void)header;
}

/* Unlike clients, these reads do not give up on a paused node. sim_response_end checks them. */
static void read_every_table(struct sim_coordinator *coordinator)
{
    for (unsigned i = 0; i < SIM_TABLES; i++) {
        struct msg_read_point message = {.db = "db"};
        struct buf header = BUF_INIT;
        snprintf(message.table, sizeof message.table, "t%u", i);
        msg_read_point_encode(&message, &header);
        sim_coordinator_call(coordinator, MSG_READ_POINT, buf_slice(&header), ignore_response,
                             NULL);
        buf_close(&header);
    }
}

/* Raft stays stalled for longer, so that the node runs on as leader, as if its clock had stopped. */
static void begin_pause(struct sim_coordinator *coordinator)
{
    struct sim_net *net = coordinator->net;
    coordinator->pauses_us = 0;
    coordinator->resumes_us =
        net->world.now_us + sim_world_between(&net->world, PAUSE_US_MIN, PAUSE_US_MAX);
    mem_raft_stall(net->mem, coordinator->i,
                   coordinator->resumes_us + sim_world_below(&net->world, UNAWARE_US_MAX));
    net->result->pauses++;
    sim_world_trace(&net->world, "pause coordinator=%u until=%lu", coordinator->i + 1,
                    coordinator->resumes_us);
    read_every_table(coordinator);
}

static void after_pause(struct sim_coordinator *coordinator, uint64_t us, void (*run)(void *data),
                        void *data)
{
    struct sim_world *world = &coordinator->net->world;
    sim_world_after(world, coordinator->resumes_us - world->now_us + us, run, data, free);
}

void sim_coordinator_pause(struct sim_coordinator *coordinator)
{
    if (!sim_coordinator_is_leader(coordinator) || is_paused(coordinator))
        return;
    coordinator->pauses_us = coordinator->net->world.now_us + PAUSE_DELAY_US;
    read_every_table(coordinator); /* starts a round */
}

void sim_coordinator_suspend(struct sim_coordinator *coordinator, uint64_t until_us)
{
    if (!coordinator->up || is_paused(coordinator))
        return;
    coordinator->pauses_us = 0;
    coordinator->resumes_us = until_us;
    mem_raft_stall(coordinator->net->mem, coordinator->i, until_us);
}

/* ---- the core's network ---- */

struct sim_outgoing {
    struct sim_coordinator *coordinator;
    uint64_t incarnation;
    rpc_done *done;
    void *data;
    bool confirms; /* it is part of a round */
};

struct held_reply {
    struct sim_outgoing call;
    int err;
    size_t len;
    uint8_t header[];
};

static void deliver(struct sim_outgoing call, const struct rpc_reply *reply)
{
    if (!call.coordinator->up || call.coordinator->incarnation != call.incarnation)
        return; /* the caller has crashed */
    call.done(call.data, reply);
    sim_coordinator_turn(call.coordinator);
}

static void deliver_held(void *data)
{
    struct held_reply *held = data;
    deliver(held->call, &(struct rpc_reply){.err = held->err,
                                            .header = slice_of(held->header, held->len),
                                            .message = ""});
    free(held);
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct sim_outgoing call = *(struct sim_outgoing *)data;
    free(data);
    if (call.confirms && call.coordinator->pauses_us != 0 && call.coordinator->up)
        begin_pause(call.coordinator);
    if (!is_paused(call.coordinator)) {
        deliver(call, reply);
        return;
    }
    struct held_reply *held = tg_must_malloc(sizeof *held + reply->header.len);
    *held = (struct held_reply){call, reply->err, reply->header.len};
    if (held->len > 0)
        memcpy(held->header, reply->header.data, held->len);
    after_pause(call.coordinator, 1, deliver_held, held); /* after the requests that waited */
}

static void on_participant_reply(void *data, int err, struct slice header, struct slice payload)
{
    on_reply(data, &(struct rpc_reply){err, header, payload, "", NULL});
}

static void network_call(struct network *network, struct network_node to, uint16_t type,
                         struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct sim_coordinator *coordinator = (struct sim_coordinator *)network;
    struct sim_outgoing *call = tg_must_malloc(sizeof *call);
    const bool to_participant = to.kind == NETWORK_PARTICIPANT || to.kind == NETWORK_PING;
    const uint64_t held_us = type == MSG_TASK ? TASK_POLL_MS * 1000 : 0;
    const uint64_t timeout_us = to_participant && !sim_net_is_scripted(coordinator->net)
                                    ? held_us + PARTICIPANT_TIMEOUT_US
                                    : timeout_ms * 1000;
    struct buf none = BUF_INIT;
    TG_CHECK(to.id >= 1 &&
             to.id <= (to_participant ? coordinator->net->participant_count : SIM_COORDINATORS));
    *call = (struct sim_outgoing){coordinator, coordinator->incarnation, done, data,
                                  coordinator->asking};
    if (to_participant)
        sim_rpc_call(coordinator->net, (int)coordinator->i, &coordinator->participants[to.id - 1],
                     type, header, &none, timeout_us, on_participant_reply, call);
    else
        sim_call_once(coordinator->net, (int)coordinator->i, coordinator->all[to.id - 1], type,
                      buf_slice(header), timeout_us, on_reply, call);
    buf_close(header);
}

/* ---- callbacks of Raft and the core ---- */

static void on_wake(void *data)
{
    ((struct sim_coordinator *)data)->wake = true;
}

static void on_fatal(void *data, const char *reason)
{
    struct sim_coordinator *coordinator = data;
    /* Only an injected disk fault may be fatal; sim_coordinator_turn() then crashes the node. */
    if (!mem_raft_failed(coordinator->net->mem, coordinator->i))
        sim_net_fail(coordinator->net, "coordinator %u: %s", coordinator->i + 1, reason);
}

static enum consensus_clock clock_state(void *data, struct proposer_time now)
{
    return coordinator_core_clock_state(&((struct sim_coordinator *)data)->core, now.wall_us,
                                        now.monotonic_us);
}

static bool can_lead(void *data, uint64_t id)
{
    return coordinator_core_can_lead(&((struct sim_coordinator *)data)->core, id);
}

static void ask_term(void *data, uint64_t id, uint64_t round)
{
    struct sim_coordinator *coordinator = data;
    coordinator->asking = true;
    coordinator_core_ask_term(&coordinator->core, id, round);
    coordinator->asking = false;
}

static void on_leadership(void *data, bool leads)
{
    struct sim_coordinator *coordinator = data;
    sim_world_trace(&coordinator->net->world, "leadership coordinator=%u leads=%d",
                    coordinator->i + 1, leads);
    coordinator->net->result->leaders += coordinator->up && leads;
    coordinator_core_on_leadership(&coordinator->core, leads);
}

static void on_applied(void *data)
{
    struct sim_coordinator *coordinator = data;
    if (coordinator->up)
        coordinator->applied(coordinator->applied_data, coordinator->i);
    coordinator_core_on_applied(&coordinator->core);
}

/* The simulated network finds a node by its id. */
static void on_members_changed(void *data, const struct coordinator_infos *members)
{
    (void)data, (void)members;
}

/* It keeps running until the nemesis stops it, which must do no harm. */
static void on_removed(void *data)
{
    struct sim_coordinator *coordinator = data;
    sim_world_trace(&coordinator->net->world, "removed coordinator=%u", coordinator->i + 1);
}

/* ---- timers ---- */

struct sim_timer {
    struct sim_coordinator *coordinator;
    uint64_t incarnation;
};

static void sim_start_timer(struct sim_coordinator *coordinator, uint64_t us,
                            void (*run)(void *data))
{
    struct sim_timer *timer = malloc(sizeof *timer);
    TG_CHECK(timer != NULL);
    *timer = (struct sim_timer){coordinator, coordinator->incarnation};
    sim_world_after(&coordinator->net->world, us, run, timer, free);
}

static struct sim_coordinator *sim_timer_take(void *data)
{
    struct sim_timer *timer = data;
    struct sim_coordinator *coordinator = timer->coordinator;
    bool current = coordinator->up && coordinator->incarnation == timer->incarnation;
    free(timer);
    return current ? coordinator : NULL;
}

static void on_dead(void *data)
{
    struct sim_coordinator *coordinator = sim_timer_take(data);
    if (coordinator != NULL)
        sim_coordinator_crash(coordinator);
}

void sim_coordinator_turn(struct sim_coordinator *coordinator)
{
    if (!coordinator->up || coordinator->dying || is_paused(coordinator))
        return;
    if (mem_raft_failed(coordinator->net->mem, coordinator->i)) {
        coordinator->dying = true;
        sim_start_timer(coordinator, 0, on_dead);
        return;
    }
    if (coordinator->net->options->long_precommits)
        coordinator->core.context.options.precommit_timeout_ms =
            coordinator->net->keeps_precommits ? UINT32_MAX : PRECOMMIT_TIMEOUT_MS;
    if (coordinator->net->options->mutant == MUTANT_IGNORES_LEASE)
        coordinator->raft.proposer.lease_end_us = 0;
    mem_raft_run_callbacks(&coordinator->raft.raft);
    for (int i = 0; i < 1000 && (coordinator->wake || i == 0); i++) {
        coordinator->wake = false;
        raft_core_turn(&coordinator->raft);
        mem_raft_run_callbacks(&coordinator->raft.raft);
    }
}

static void note_lost_pins(struct sim_coordinator *coordinator)
{
    uint64_t now_ms = clock_monotonic_ms(&coordinator->clock.clock);
    for (node_id node = 1;
         node <= coordinator->net->participant_count && sim_coordinator_is_leader(coordinator);
         node++)
        if (participants_find(&coordinator->raft.state.participants, node) == NULL ||
            !health_has_lease(&coordinator->core.health, node, now_ms))
            coordinator->participants[node - 1].pins_lost_us = coordinator->net->world.now_us;
}

/* No injected fault may make the state of a coordinator differ, or seem to. */
static void check_state_verdicts(struct sim_coordinator *coordinator)
{
    const struct peer_table *peers = &coordinator->core.peers.table;
    for (uint32_t i = 0; i <= peers->count; i++) {
        const struct peer_status *peer = i < peers->count ? &peers->list[i] : &peers->own;
        if (peer->state_verdict >= STATE_DISPUTED)
            sim_net_fail(coordinator->net, "coordinator %u found different states at index %lu",
                         coordinator->i + 1, peer->state_report.index);
    }
}

static void on_tick(void *data)
{
    struct sim_coordinator *coordinator = sim_timer_take(data);
    if (coordinator == NULL)
        return;
    sim_start_timer(coordinator, COORDINATOR_TICK_MS * 1000, on_tick);
    if (coordinator->pauses_us != 0 && coordinator->net->world.now_us >= coordinator->pauses_us)
        begin_pause(coordinator);
    if (is_paused(coordinator))
        return;
    note_lost_pins(coordinator);
    coordinator_core_tick(&coordinator->core);
    if (coordinator->raft.consensus.log_check == LOG_OLD)
        sim_net_fail(coordinator->net, "the leader took a complete log for an old copy");
    /* Corruption fails a read; no injected fault may change the rows of a healthy replica. */
    if (coordinator->core.context.counters.mismatches > 0)
        sim_net_fail(coordinator->net, "the leader found healthy replicas with different rows");
    check_state_verdicts(coordinator);
    sim_coordinator_turn(coordinator);
}

/* ---- lifecycle ---- */

struct sim_coordinator *sim_coordinator_open(struct sim_net *net, unsigned i,
                                             struct sim_coordinator **all,
                                             struct sim_participant *participants)
{
    struct sim_coordinator *coordinator = calloc(1, sizeof *coordinator);
    TG_CHECK(coordinator != NULL);
    coordinator->network.call = network_call;
    coordinator->all = all;
    coordinator->net = net;
    coordinator->i = i;
    coordinator->participants = participants;
    coordinator->down = true;
    sim_clock_init(&coordinator->clock, &net->world);
    return coordinator;
}

void sim_coordinator_close(struct sim_coordinator *coordinator)
{
    TG_CHECK(coordinator->down);
    free(coordinator);
}

/* Keep few trailing entries, so that lagging followers need a snapshot. */
static int (*real_snapshot)(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs);

static int snapshot_with_short_log(struct raft_fsm *fsm, struct raft_buffer *bufs[],
                                   unsigned *n_bufs)
{
    struct raft_fsm_shell *shell = fsm->data;
    int rc = real_snapshot(fsm, bufs, n_bufs);
    if (rc == 0)
        raft_set_snapshot_trailing(shell->raft, SNAPSHOT_TRAILING);
    return rc;
}

void sim_coordinator_info(unsigned i, struct coordinator_info *info)
{
    memset(info, 0, sizeof *info);
    info->id = i + 1;
    snprintf(info->raft, sizeof info->raft, "%u", i + 1);
    snprintf(info->rpc, sizeof info->rpc, "127.0.0.1:%u", 9010 + i);
    snprintf(info->http, sizeof info->http, "127.0.0.1:%u", 8030 + i);
}

static void sim_bootstrap(struct sim_coordinator *coordinator)
{
    struct raft_configuration configuration;
    raft_configuration_init(&configuration);
    for (unsigned k = 1; k <= SIM_INITIAL_COORDINATORS; k++) {
        char address[8];
        snprintf(address, sizeof address, "%u", k);
        TG_CHECK(raft_configuration_add(&configuration, k, address, RAFT_VOTER) == 0);
    }
    TG_CHECK(raft_bootstrap(&coordinator->raft.raft, &configuration) == 0);
    raft_configuration_close(&configuration);
}

static struct daemon_options daemon_options_of(const struct sim_net *net,
                                               const struct state_limits *defaults)
{
    static const uint64_t archive_after_ms[] = {0, 0, 200, 2000, 3600000, 0, 500};
    const uint64_t seed = net->options->seed;
    return (struct daemon_options){
        .publish_wait_ms = 300000,
        .precommit_timeout_ms = PRECOMMIT_TIMEOUT_MS,
        .replace_dead_ms = sim_net_replace_dead_ms(net),
        .balance = true,
        /* Never with seed % 4 == 3, where only the scrubber may find corruption (cluster_sim.c). */
        .compare_interval_ms = seed % 2 == 0 ? COMPARE_INTERVAL_MS : 0,
        .state_compare_interval_ms = STATE_COMPARE_INTERVAL_MS,
        .clean_interval_ms = 250,
        .changelog_keep_ms = seed % 3 * 400,
        .recycle_bin_keep_s = sim_recycle_s(seed),
        .archive_after_ms = archive_after_ms[seed % 7],
        .timeline_sealed_bytes = 1,
        .timeline_summary_ms = 2000,
        .feature_level = FEATURE_LEVEL_MAX,
        .limits = {.running_txns_per_db_max = defaults->running_txns_per_db_max,
                   .unpublished_per_table_max = defaults->unpublished_per_table_max,
                   .label_memory_max = defaults->label_memory_max,
                   .label_keep_ms = defaults->label_keep_ms},
        .max_tablets = TABLETS_DEFAULT_MAX,
        .state_memory_max = 512 << 20};
}

static void on_archive_done(void *data)
{
    sim_coordinator_turn(data);
}

/* Returns the store that this run uses. */
static struct archive_store *open_archive(struct sim_coordinator *coordinator)
{
    struct sim_archive_table *table = &coordinator->archive;
    *table = (struct sim_archive_table){.net = coordinator->net,
                                        .model = sim_archive_memory(coordinator->net->archive),
                                        .node = (int)coordinator->i,
                                        .participants = coordinator->participants,
                                        .turn = on_archive_done,
                                        .data = coordinator};
    sim_archive_table_open(table, &coordinator->clock.clock, &coordinator->raft.consensus,
                           &coordinator->core.health);
    return sim_net_has_archive_table(coordinator->net) ? &table->store : &table->model->store;
}

/* Raft has not loaded its log yet. */
static void open_core(struct sim_coordinator *coordinator)
{
    static const struct daemon_type idle = {.size = sizeof(struct daemon)};
    struct sim_net *net = coordinator->net;
    struct coordinator_core_options options = {
        .self = coordinator->i + 1,
        .participant_lease_ms = LEASE_MS,
        .daemons = daemon_options_of(net, &coordinator->raft.state.limits)};
    if (sim_net_is_scripted(net))
        sim_defaults_apply(&options);
    if (net->options->short_archive) {
        options.daemons.archive_keep_ms = SIM_ARCHIVE_KEEP_MS;
        options.daemons.limits.label_keep_ms = SIM_ARCHIVE_KEEP_MS / 2;
    }
    const struct coordinator_env env = {.clock = &coordinator->clock.clock,
                                        .random = &net->world.random.source,
                                        .network = &coordinator->network,
                                        .consensus = &coordinator->raft.consensus,
                                        .archive = open_archive(coordinator),
                                        .members_changed = on_members_changed,
                                        .removed = on_removed,
                                        .data = coordinator};
    for (unsigned k = 0; k < SIM_COORDINATORS; k++)
        if (k < SIM_INITIAL_COORDINATORS || k == coordinator->i)
            sim_coordinator_info(k, &options.configured.list[options.configured.count++]);
    coordinator_core_init(&coordinator->core, &options);
    coordinator_core_open(&coordinator->core, &env);
    snprintf(coordinator->core.dispatch.zone, sizeof coordinator->core.dispatch.zone, "%s",
             sim_net_zone(net, (int)coordinator->i));
    if (net->options->mutant == MUTANT_NEVER_MOVES)
        coordinator_core_daemon(&coordinator->core, &move_daemon)->type = &idle;
}

void sim_coordinator_boot(struct sim_coordinator *coordinator)
{
    struct sim_net *net = coordinator->net;
    struct clock *clock = &coordinator->clock.clock;
    char address[8];
    TG_CHECK(coordinator->down);
    snprintf(address, sizeof address, "%u", coordinator->i + 1);
    struct raft_core_options options = {
        .id = coordinator->i + 1,
        .address = address,
        .window = net->options->seed % 3 == 0 && !sim_net_is_scripted(net) ? 2 : 1,
        .election_timeout_ms = 600,
        .heartbeat_ms = 60,
        .install_snapshot_timeout_ms = 3000,
        .snapshot_bytes = sim_net_is_scripted(net) ? SCRIPT_SNAPSHOT_BYTES : SNAPSHOT_BYTES,
        .clock = clock,
        .observer = {on_leadership, on_applied, coordinator},
        .clock_state = clock_state,
        .can_lead = can_lead,
        .ask_term = ask_term,
        .wake = on_wake,
        .fatal = on_fatal,
        .data = coordinator,
    };
    coordinator->down = false;
    coordinator->dying = false;
    coordinator->pauses_us = coordinator->resumes_us = 0;
    coordinator->incarnation++;
    raft_core_init(&coordinator->raft, &options);
    if (net->options->seed % 2 == 0) {
        real_snapshot = coordinator->raft.shell.fsm.snapshot;
        coordinator->raft.shell.fsm.snapshot = snapshot_with_short_log;
    }
    open_core(coordinator);
    TG_CHECK(raft_core_attach(&coordinator->raft, mem_raft_boot(net->mem, coordinator->i), NULL) ==
             0);
    if (coordinator->i < SIM_INITIAL_COORDINATORS &&
        mem_raft_last_index(net->mem, coordinator->i) == 0)
        sim_bootstrap(coordinator);
    coordinator->up = true;
    TG_CHECK(raft_core_start(&coordinator->raft, NULL) == 0);
    sim_start_timer(coordinator, sim_world_between(&net->world, 1, COORDINATOR_TICK_MS * 1000),
                    on_tick);
    sim_world_trace(&net->world, "boot coordinator=%u", coordinator->i + 1);
}

static void on_raft_closed(struct raft *raft)
{
    struct sim_coordinator *coordinator = raft_core_of(raft)->options.data;
    sim_archive_table_close(&coordinator->archive);
    raft_core_close(&coordinator->raft);
    coordinator_core_close(&coordinator->core);
    coordinator->down = true;
}

void sim_coordinator_crash(struct sim_coordinator *coordinator)
{
    TG_CHECK(coordinator->up);
    sim_world_trace(&coordinator->net->world, "crash coordinator=%u", coordinator->i + 1);
    coordinator->up = false;
    coordinator->net->result->crashes++;
    mem_raft_crash(coordinator->net->mem, coordinator->i);
    coordinator->net->result->comparisons += coordinator->core.context.counters.compared;
    coordinator->net->result->agreed_states +=
        coordinator->core.peers.table.own.state_verdict == STATE_AGREED;
    sim_archive_table_shutdown(&coordinator->archive);
    coordinator_core_stop(&coordinator->core);
    sim_archive_cancel(coordinator->net->archive);
    sim_rpc_end_from((int)coordinator->i);
    raft_core_shutdown(&coordinator->raft, on_raft_closed);
}

static void on_admin_done(struct consensus_request *request, int err,
                          const struct apply_result *result)
{
    struct sim_coordinator *coordinator = request->data;
    sim_world_trace(&coordinator->net->world, "admin command done err=%d result=%d", err,
                    err == 0 ? result->err : 0);
    free(request);
}

void sim_coordinator_admin(struct sim_coordinator *coordinator, const struct command *command)
{
    struct consensus_request *request = calloc(1, sizeof *request);
    TG_CHECK(request != NULL);
    request->done = on_admin_done;
    request->data = coordinator;
    consensus_propose(&coordinator->raft.consensus, command, request);
    sim_coordinator_turn(coordinator);
}

void sim_coordinator_transfer(struct sim_coordinator *coordinator)
{
    raft_core_transfer(&coordinator->raft, 0, NULL, NULL);
    sim_coordinator_turn(coordinator);
}

struct sim_coordinator *sim_coordinator_newest(struct sim_coordinator **coordinators)
{
    struct sim_coordinator *newest = NULL;
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (coordinators[i]->up && (newest == NULL || sim_coordinator_applied(coordinators[i]) >
                                                          sim_coordinator_applied(newest)))
            newest = coordinators[i];
    return newest;
}

struct sim_coordinator *sim_coordinator_leader(struct sim_coordinator **coordinators)
{
    struct sim_coordinator *leader = NULL;
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_is_leader(coordinators[i]) &&
            (leader == NULL || coordinators[i]->raft.lead_term > leader->raft.lead_term))
            leader = coordinators[i];
    return leader;
}

struct dispatch *sim_coordinator_dispatch(struct sim_coordinator *coordinator)
{
    return &coordinator->core.dispatch;
}

int sim_coordinator_node(const struct sim_coordinator *coordinator)
{
    return (int)coordinator->i;
}

bool sim_coordinator_is_up(const struct sim_coordinator *coordinator)
{
    return coordinator->up;
}

bool sim_coordinator_is_down(const struct sim_coordinator *coordinator)
{
    return coordinator->down;
}

bool sim_coordinator_is_leader(const struct sim_coordinator *coordinator)
{
    return coordinator->up && consensus_is_leader(&coordinator->raft.consensus);
}

bool sim_coordinator_granted(const struct sim_coordinator *coordinator, struct read_lease lease)
{
    return sim_coordinator_is_leader(coordinator) && coordinator->raft.lead_term == lease.id >> 32;
}

uint64_t sim_coordinator_applied(const struct sim_coordinator *coordinator)
{
    return coordinator->raft.raft.last_applied;
}

const struct state *sim_coordinator_state(const struct sim_coordinator *coordinator)
{
    return coordinator->up ? &coordinator->raft.state : NULL;
}

void sim_coordinator_jump_clock(struct sim_coordinator *coordinator, int64_t us)
{
    coordinator->clock.offset_us += us;
}

void sim_coordinator_on_applied(struct sim_coordinator *coordinator,
                                void (*applied)(void *data, unsigned i), void *data)
{
    coordinator->applied = applied;
    coordinator->applied_data = data;
}

/* ---- incoming requests ---- */

struct sim_response {
    struct sim_coordinator *coordinator;
    uint64_t incarnation;
    dispatch_done *done;
    void *data;
    uint64_t floor; /* a read of the latest version must see this entry; otherwise 0 */
    uint16_t type;
    size_t len;
    uint8_t request[];
};

static void sim_response_end(void *data, int err, const struct tg_errmsg *message,
                             struct slice header)
{
    struct sim_response response = *(struct sim_response *)data;
    free(data);
    struct sim_coordinator *coordinator = response.coordinator;
    /* The coordinator crashed while handling the request. */
    if (!coordinator->up || coordinator->incarnation != response.incarnation) {
        response.done(response.data, TG_UNKNOWN_OUTCOME, TG_ERRMSG(""), slice_of(NULL, 0));
        return;
    }
    if (err == 0 && sim_coordinator_applied(coordinator) < response.floor)
        sim_net_fail(coordinator->net,
                     "coordinator %u resolved the latest version at index %lu, but %lu was applied "
                     "before the read arrived",
                     coordinator->i + 1, sim_coordinator_applied(coordinator), response.floor);
    response.done(response.data, err, message, header);
}

static bool reads_latest(uint16_t type, struct slice header)
{
    struct msg_read_point message;
    if (type != MSG_READ_POINT)
        return false;
    TG_CHECK(msg_read_point_decode(header, &message) == 0);
    bool latest = message.bound.at == READ_LATEST && !message.local;
    msg_read_point_close(&message);
    return latest;
}

static void dispatch(void *data)
{
    struct sim_response *response = data;
    struct sim_coordinator *coordinator = response->coordinator;
    struct buf header = BUF_INIT; /* the response may be freed during the call */
    if (!coordinator->up || coordinator->incarnation != response->incarnation) {
        sim_response_end(response, 0, TG_ERRMSG(""), slice_of(NULL, 0));
        return;
    }
    buf_append(&header, response->request, response->len);
    if (reads_latest(response->type, buf_slice(&header))) {
        response->floor = coordinator->net->applied;
        coordinator->net->result->deposed_reads +=
            sim_coordinator_is_leader(coordinator) &&
            sim_coordinator_applied(coordinator) < response->floor;
    }
    dispatch_call(&coordinator->core.dispatch, response->type, buf_slice(&header), sim_response_end,
                  response);
    buf_close(&header);
    sim_coordinator_turn(coordinator);
}

/* Mutants that respond without going through the log. Returns true if it responded. */
static bool mutant_respond(struct sim_coordinator *coordinator, uint16_t type, struct slice message,
                           dispatch_done *done, void *data)
{
    unsigned mutant = coordinator->net->options->mutant;
    struct buf header = BUF_INIT;
    bool responds = false;
    if (mutant == MUTANT_EARLY_COMMIT_ACK && type == MSG_LOAD_DONE &&
        sim_world_chance(&coordinator->net->world, 50)) {
        struct msg_load_done load;
        TG_CHECK(msg_load_done_decode(message, &load) == 0);
        struct msg_txn_reply reply = {.txn = load.txn, .state = TXN_VISIBLE};
        responds = load.finish == LOAD_FINISH_COMMIT;
        msg_txn_reply_encode(&reply, &header);
        msg_load_done_close(&load);
    } else if (mutant == MUTANT_DROPS_ABORT && type == MSG_TXN_2PC) {
        struct msg_txn_2pc request;
        struct msg_txn_2pc_reply reply = {.status = "Success", .state = TXN_ABORTED};
        TG_CHECK(msg_txn_2pc_decode(message, &request) == 0);
        responds = strcmp(request.operation, "abort") == 0;
        msg_txn_2pc_reply_encode(&reply, &header);
    }
    if (responds)
        done(data, 0, TG_ERRMSG(""), slice_of(header.data, header.len));
    buf_close(&header);
    return responds;
}

void sim_coordinator_call(struct sim_coordinator *coordinator, uint16_t type, struct slice header,
                          dispatch_done *done, void *data)
{
    if (sim_coordinator_is_leader(coordinator) &&
        mutant_respond(coordinator, type, header, done, data))
        return;
    struct sim_response *response = tg_must_malloc(sizeof *response + header.len);
    *response = (struct sim_response){coordinator, coordinator->incarnation, done, data, 0, type,
                                      header.len};
    if (header.len > 0)
        memcpy(response->request, header.data, header.len);
    if (is_paused(coordinator))
        after_pause(coordinator, 0, dispatch, response);
    else
        dispatch(response);
}
