/* SPDX-License-Identifier: Apache-2.0 */
/* The lifecycle of a simulated participant. */
#include "tests/sim/sim_participant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "participant/store/rowset_drop.h"
#include "participant/store/rowset_store.h"
#include "tests/sim/sim_scratch.h"

enum {
    META_MAP_BYTES = 48 << 20,
    BLOCKS_MAP_BYTES = 96 << 20,
    CLONE_CALL_US = 800 * 1000,
    RESTART_US_MAX = 400 * 1000,
    SCRUB_INTERVAL_MS = 2000
};

static void on_exit_code(void *data, int code);

void sim_participant_init(struct sim_participant *participant, struct sim_net *net, node_id node,
                          struct sim_participant *all)
{
    char root[SIM_SCRATCH_BYTES];
    memset(participant, 0, sizeof *participant);
    participant->net = net;
    participant->node = node;
    participant->all = all;
    sim_scratch_make(root);
    participant->disk = sim_disk_open(&net->world, node, root);
    sim_disk_set_speed(participant->disk, 50, 1000);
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
    compactor_stats(participant->compactor, &stats);
    uint64_t discards = tablet_set_run_stats(participant->tablets).discards;
    result->flushes += stats.flushes;
    result->merges += stats.merges;
    result->snapshot_clones += cloner_snapshots(participant->cloner);
    result->range_repairs += cloner_range_repairs(participant->cloner);
    result->run_discards += discards;
    /* Reads fall back to the changelog, which would hide runs that are malformed or deleted early. */
    if (discards > 0 && !participant->has_rot)
        sim_net_fail(participant->net, "participant %u found a corrupt run on an intact disk",
                     participant->node);
}

void sim_participant_close(struct sim_participant *participant)
{
    sim_disk_close(participant->disk);
}

/* ---- outgoing clone requests ---- */

struct clone_wait {
    bool done;
    int err;
    struct buf *header, *payload;
};

static void on_clone_response(void *data, int err, struct slice header, struct slice payload)
{
    struct clone_wait *wait = data;
    wait->err = err;
    wait->done = true;
    buf_append(wait->header, header.data, header.len);
    buf_append(wait->payload, payload.data, payload.len);
    fiber_wake_all(wait);
}

static int call_source(void *ctx, node_id node, const char *address, uint16_t type,
                       struct buf *header, const atomic_bool *stop, struct buf *reply_header,
                       struct buf *reply_payload, struct tg_errmsg *msg)
{
    struct sim_participant *participant = ctx;
    struct clone_wait wait = {.header = reply_header, .payload = reply_payload};
    struct buf none = BUF_INIT;
    (void)stop;
    TG_CHECK(node >= 1 && node <= SIM_PARTICIPANTS && address[0] != '\0');
    sim_rpc_call(participant->net, sim_node(participant->node - 1), &participant->all[node - 1],
                 type, header, &none, CLONE_CALL_US, on_clone_response, &wait);
    while (!wait.done)
        fiber_wait(&wait, UINT64_MAX);
    return wait.err == 0 ? 0 : tg_fail(msg, wait.err, "%s", tg_strerror(wait.err));
}

/* ---- lifecycle ---- */

/* Every incarnation draws its own thresholds, so that the layouts of replicas differ. */
static int open_compactor(struct sim_participant *participant)
{
    struct sim_world *world = &participant->net->world;
    struct compactor_options options = {.store = participant->store,
                                        .tablets = participant->tablets,
                                        .clock = &participant->clock.clock};
    options.flush_rowsets =
        sim_world_chance(world, 100) ? 0 : (uint32_t)sim_world_between(world, 1, 5);
    participant->compacts = options.flush_rowsets > 0;
    options.merge_runs = (uint32_t)sim_world_between(world, 2, 4);
    options.block_rows = 2u << sim_world_below(world, 6);
    options.history_rows = UINT64_C(1) << sim_world_below(world, 8);
    options.idle_ms = sim_world_between(world, 50, 2000);
    options.pack_versions = (uint32_t)sim_world_below(world, 8);
    return compactor_open(&options, &participant->compactor);
}

static int open_modules(struct sim_participant *participant)
{
    struct tg_errmsg msg = {{0}};
    struct store_options options;
    store_options_init(&options);
    options.meta_map_bytes = META_MAP_BYTES;
    options.blocks_map_bytes = BLOCKS_MAP_BYTES;
    /* A cache hides corruption and premature deletion of small rowsets. */
    options.cache_bytes = sim_world_chance(&participant->net->world, 500) ? 1 << 20 : 0;
    int err = store_open(sim_disk_root(participant->disk), &options, &participant->store, &msg);
    if (err == 0)
        err = tablet_set_open(participant->store, &participant->tablets);
    if (err == 0)
        err = store_identity_load(participant->store, &participant->identity);
    if (err == 0)
        err = gc_open(participant->store, participant->tablets, &participant->gc);
    struct cloner_options clone = {.store = participant->store,
                                   .tablets = participant->tablets,
                                   .corruption = &participant->corruption,
                                   .clock = &participant->clock.clock,
                                   .calls = {.ctx = participant, .call = call_source}};
    corruption_list_init(&participant->corruption);
    if (err == 0)
        err = cloner_open(&clone, &participant->cloner);
    if (err == 0)
        err = clone_source_open(participant->store, participant->tablets, &participant->clock.clock,
                                &participant->source);
    if (err == 0)
        err = tablet_reader_pool_open(participant->store, participant->tablets, NULL,
                                      &participant->readers);
    if (err == 0)
        err = open_compactor(participant);
    if (err == 0)
        err = indexer_open(participant->store, participant->tablets, &participant->clock.clock,
                           &participant->indexer);
    struct scrubber_options scrub = {.store = participant->store,
                                     .tablets = participant->tablets,
                                     .corruption = &participant->corruption,
                                     .clock = &participant->clock.clock,
                                     .interval_ms = SCRUB_INTERVAL_MS};
    if (err == 0 && participant->net->options->seed % 4 == 3 &&
        participant->net->options->mutant != MUTANT_NEVER_SCRUBS)
        err = scrubber_open(&scrub, &participant->scrubber);
    if (err == TG_CORRUPT || err == TG_INVALID || err == TG_UNSUPPORTED)
        sim_net_fail(participant->net, "participant %u cannot open its store: %s",
                     participant->node, msg.text);
    return err;
}

static void *process_main(void *data)
{
    struct sim_participant *participant = data;
    int err = open_modules(participant);
    if (err != 0) {
        sim_world_trace(&participant->net->world, "open failed participant=%u err=%s",
                        participant->node, tg_err_name(err));
        fiber_exit_process(1);
    }
    if (participant->net->options->mutant == MUTANT_WIPES_SILENTLY && participant->rejoins) {
        participant->identity = participant->old_identity;
        participant->rejoins = false;
    }
    participant->replaying = participant->identity.pending_nonce != 0;
    if (participant->identity.node_uuid[0] == '\0')
        snprintf(participant->identity.node_uuid, sizeof participant->identity.node_uuid,
                 "00000000-0000-4000-%04u-%012u", 8000 + participant->uuid_generation,
                 participant->node);
    if (!participant->replaying)
        sim_participant_make_nonce(participant);
    participant->up = true;
    sim_world_trace(&participant->net->world, "up participant=%u", participant->node);
    participant->opened(participant->data, participant->node - 1);
    return NULL;
}

void sim_participant_start(struct sim_participant *participant)
{
    TG_CHECK(!participant->process.alive);
    participant->auto_restart = true;
    participant->up = false;
    participant->epoch = 0;
    participant->store = NULL;
    participant->tablets = NULL;
    participant->gc = NULL;
    participant->cloner = NULL;
    participant->source = NULL;
    participant->staged_after = 0;
    participant->tablets_after = 0;
    participant->next_request = 1;
    participant->live_count = 0;
    participant->pins = READ_PINS_INIT;
    fiber_process_start(&participant->process);
    sim_world_trace(&participant->net->world, "start participant=%u", participant->node);
    fiber_spawn(&participant->process, true, process_main, participant);
}

/* Cleans up after the process has died. */
static void handle_death(struct sim_participant *participant, enum sim_disk_loss loss)
{
    sim_participant_collect_stats(participant);
    participant->up = false;
    participant->epoch = 0;
    participant->pins_lost_us = participant->net->world.now_us;
    sim_rpc_end_from(sim_node(participant->node - 1));
    sim_disk_crash(participant->disk, loss);
    while (participant->requests != NULL)
        sim_request_lost(participant->requests);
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
    participant->old_identity = participant->identity;
    sim_disk_wipe(participant->disk);
    participant->rejoins = true;
    participant->uuid_generation++;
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

struct sim_work {
    struct sim_participant *participant;
    void (*work)(struct sim_participant *participant, void *data);
    void *data;
};

static void *run_work(void *data)
{
    struct sim_work work = *(struct sim_work *)data;
    free(data);
    work.work(work.participant, work.data);
    return NULL;
}

void sim_participant_spawn(struct sim_participant *participant,
                           void (*work)(struct sim_participant *participant, void *data),
                           void *data)
{
    struct sim_work *job = malloc(sizeof *job);
    TG_CHECK(job != NULL);
    *job = (struct sim_work){participant, work, data};
    fiber_spawn(&participant->process, true, run_work, job);
}

/* ---- registration ---- */

static void save(struct sim_participant *participant)
{
    if (store_identity_save(participant->store, &participant->identity) != 0)
        fiber_exit_process(1);
}

void sim_participant_make_nonce(struct sim_participant *participant)
{
    participant->identity.pending_nonce =
        sim_world_between(&participant->net->world, 1, UINT64_MAX / 2);
    save(participant);
}

bool sim_participant_accept(struct sim_participant *participant,
                            const struct msg_register_reply *reply)
{
    struct store_identity *identity = &participant->identity;
    bool earlier = participant->replaying;
    participant->replaying = false;
    participant->rejoins = false;
    identity->nonce = identity->pending_nonce;
    identity->pending_nonce = 0;
    identity->node = reply->node;
    identity->epoch = reply->epoch;
    memcpy(identity->cluster_uuid, reply->cluster_uuid, sizeof identity->cluster_uuid);
    save(participant);
    if (earlier) {
        sim_participant_make_nonce(participant);
        return false;
    }
    if (reply->node != participant->node)
        sim_net_fail(participant->net, "participant %u was given id %u", participant->node,
                     reply->node);
    participant->epoch = reply->epoch;
    return true;
}

void sim_participant_fill_register(const struct sim_participant *participant,
                                   struct msg_register *message)
{
    const struct store_identity *identity = &participant->identity;
    memset(message, 0, sizeof *message);
    message->requested_id = participant->node;
    message->rejoin = participant->rejoins;
    message->feature_level = FEATURE_LEVEL_MAX;
    message->previous_nonce = identity->nonce;
    message->new_nonce = identity->pending_nonce;
    memcpy(message->cluster_uuid, identity->cluster_uuid, sizeof message->cluster_uuid);
    memcpy(message->node_uuid, identity->node_uuid, sizeof message->node_uuid);
    snprintf(message->http, sizeof message->http, "127.0.0.1:%u", 8039 + participant->node);
    snprintf(message->rpc, sizeof message->rpc, "127.0.0.1:%u", 9039 + participant->node);
}

/* ---- heartbeats; mirrors participant/participant.c ---- */

void sim_participant_fill_heartbeat(struct sim_participant *participant,
                                    struct msg_heartbeat *message)
{
    memset(message, 0, sizeof *message);
    message->node = participant->node;
    message->epoch = participant->epoch;
    message->request_high = participant->next_request - 1;
    message->live = calloc(participant->live_count + 1, sizeof *message->live);
    message->staged = calloc(HEARTBEAT_STAGED_MAX, sizeof *message->staged);
    message->tablets = calloc(HEARTBEAT_TABLETS_MAX, sizeof *message->tablets);
    TG_CHECK(message->live != NULL && message->staged != NULL && message->tablets != NULL);
    message->live_count = participant->live_count;
    memcpy(message->live, participant->live, participant->live_count * sizeof *message->live);
    TG_CHECK(rowset_drop_list(participant->store, participant->staged_after, message->staged,
                              HEARTBEAT_STAGED_MAX, &message->staged_count) == 0);
    participant->staged_after = message->staged_count == HEARTBEAT_STAGED_MAX
                                    ? message->staged[message->staged_count - 1]
                                    : 0;
    message->tablet_count = tablet_set_list(participant->tablets, participant->tablets_after,
                                            message->tablets, HEARTBEAT_TABLETS_MAX);
    TG_CHECK(compactor_report(participant->compactor, message) == 0);
    indexer_report(participant->indexer, message);
    TG_CHECK(read_pins_report(&participant->pins, message) == 0);
    if (participant->net->options->mutant == MUTANT_FORGETS_PINS)
        message->pin_count = 0;
    corruption_list_prune(&participant->corruption, participant->tablets);
    TG_CHECK(corruption_list_copy(&participant->corruption, &message->corrupt,
                                  &message->corrupt_count) == 0);
    TG_CHECK(
        store_disk(participant->store, &message->disk_free_bytes, &message->disk_total_bytes) == 0);
}

void sim_participant_heartbeat_response(struct sim_participant *participant,
                                        struct msg_heartbeat_reply *reply)
{
    bool leaks = participant->net->options->mutant == MUTANT_LEAKS && participant->node == 1;
    for (uint32_t i = 0; i < reply->stopped_count; i++)
        sim_participant_end_load(participant, reply->stopped[i]);
    for (uint32_t i = 0; i < reply->dead_count && !leaks; i++)
        gc_drop_txn(participant->gc, reply->dead[i]);
    bool keeps = participant->net->options->mutant == MUTANT_KEEPS_MOVED;
    for (uint32_t i = 0; i < reply->dropped_count && !keeps; i++)
        gc_drop_tablet(participant->gc, reply->dropped[i]);
    compactor_on_heartbeat_response(participant->compactor, reply);
    participant->offer = reply->rebucket;
    indexer_on_heartbeat_response(participant->indexer, reply);
    if (reply->read_epoch < read_pins_epoch(&participant->pins))
        participant->pins_lost_us = participant->net->world.now_us;
    read_pins_set_epoch(&participant->pins, reply->read_epoch);
    if (!leaks)
        rowset_store_set_low_water(participant->store, reply->txn_low_water);
    msg_heartbeat_reply_close(reply);
}

/* ---- loads ---- */

uint64_t sim_participant_begin_load(struct sim_participant *participant)
{
    if (!participant->up || participant->epoch == 0 || participant->live_count == SIM_LIVE_MAX)
        return 0;
    participant->live[participant->live_count++] = participant->next_request;
    return participant->next_request++;
}

void sim_participant_end_load(struct sim_participant *participant, uint64_t request)
{
    for (uint32_t i = 0; i < participant->live_count; i++)
        if (participant->live[i] == request) {
            participant->live[i] = participant->live[--participant->live_count];
            return;
        }
}
