/* SPDX-License-Identifier: Apache-2.0 */
/* Statistics, checks, faults and mutants, by message. */
#include "tests/sim/sim_tap.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/proto/msg_publish.h"
#include "participant/storage/tablet/changelog.h"
#include "tests/sim/sim_coordinator.h"

enum {
    MISSED_WRITE_PERMILLE = 10,
    UNWRITTEN_ROWSETS = 37, /* one in so many reaches no other participant */
    NO_RESPONSE_PERMILLE = 30,
    REGISTER_EXIT_PERMILLE = 250,
    REGISTER_EXIT_US_MAX = 5000,
    MOVE_BACK_PERMILLE = 900,
    MOVE_BACK_US = 900 * 1000 /* just within one attempt of a heartbeat */
};

static bool chance(const struct sim_participant *participant, unsigned permille)
{
    return sim_world_chance(&participant->net->world, permille);
}

static bool is_mutant(const struct sim_participant *participant, unsigned mutant)
{
    return participant->net->options->mutant == mutant;
}

static bool injects_faults(const struct sim_participant *participant)
{
    return participant->net->options->inject_faults && !participant->net->settling;
}

/* ---- requests to the participant ---- */

static bool tap_publish(struct sim_participant *participant, struct rpc_request *request)
{
    struct msg_publish message;
    struct buf header = BUF_INIT;
    if (!is_mutant(participant, MUTANT_SKIPS_BIND) || !chance(participant, 100))
        return false;
    TG_CHECK(msg_publish_decode(rpc_request_header(request), &message) == 0);
    struct msg_publish_reply reply = {.count = message.bind_count,
                                      .status = tg_must_calloc(message.bind_count + 1, 1)};
    msg_publish_reply_encode(&reply, &header);
    msg_publish_reply_close(&reply);
    msg_publish_close(&message);
    rpc_request_reply_take(request, 0, &header, NULL);
    return true;
}

static bool misses_write(struct sim_participant *participant, struct slice header)
{
    struct msg_replicate message;
    TG_CHECK(msg_replicate_decode(header, &message) == 0);
    const bool all_miss = injects_faults(participant) && message.rowset % UNWRITTEN_ROWSETS == 0;
    const bool misses =
        all_miss || (!participant->net->settling && chance(participant, MISSED_WRITE_PERMILLE));
    /* Requests may be delivered twice, so a single refusal says nothing. */
    if (all_miss || participant->unsealed == message.rowset)
        participant->unsealed = all_miss ? message.rowset : 0;
    msg_replicate_close(&message);
    return misses;
}

static bool tap_replicate(struct sim_participant *participant, struct rpc_request *request)
{
    if (is_mutant(participant, MUTANT_ACKS_BEFORE_SYNC) && chance(participant, 300))
        rpc_request_reply_take(request, 0, NULL, NULL);
    else if (misses_write(participant, rpc_request_header(request)))
        rpc_request_fail(request, TG_BUSY, "simulated failure");
    else
        return false;
    return true;
}

/* MUTANT_FAKES_CLONE: reports the source's state without copying anything. Fails if the source lacks the
 * version, because its own clone was faked. */
static bool fake_clone(const struct sim_participant *source, const struct msg_clone *message,
                       struct msg_clone_reply *reply)
{
    struct version_map map;
    *reply = (struct msg_clone_reply){.state = CLONE_DONE, .verified = message->verify_to};
    tablet_set_snapshot(source->core.tablets, message->tablet, &map);
    reply->bound = version_map_last(&map);
    const int err = version_map_chain(&map, message->verify_to, &reply->chain);
    version_map_close(&map);
    return err == 0;
}

/* Only one participant is corrupted, so its source is always healthy. Distrusting it is safe, and
 * exercises range repair. */
static void distrust_source(struct sim_participant *participant, struct msg_clone *message)
{
    if (participant->has_rot && chance(participant, 400))
        message->trusted = false;
}

static void tap_clone_batch(struct sim_participant *participant, struct buf *header)
{
    struct msg_clone_batch batch;
    TG_CHECK(msg_clone_batch_decode(buf_slice(header), &batch) == 0);
    for (uint32_t i = 0; i < batch.count; i++)
        distrust_source(participant, &batch.clones[i]);
    buf_clear(header);
    msg_clone_batch_encode(&batch, header);
    msg_clone_batch_close(&batch);
}

static bool tap_clone(struct sim_participant *participant, struct rpc_request *request,
                      struct buf *header)
{
    struct msg_clone message;
    TG_CHECK(msg_clone_decode(buf_slice(header), &message) == 0);
    const struct sim_participant *source = &participant->all[message.source - 1];
    struct msg_clone_reply reply;
    if (is_mutant(participant, MUTANT_FAKES_CLONE) && source->up && chance(participant, 500) &&
        fake_clone(source, &message, &reply)) {
        struct buf response = BUF_INIT;
        msg_clone_reply_encode(&reply, &response);
        rpc_request_reply_take(request, 0, &response, NULL);
        return true;
    }
    distrust_source(participant, &message);
    buf_clear(header);
    msg_clone_encode(&message, header);
    return false;
}

/* Counts the requests by the structures that serve them. */
static void count_read(struct sim_participant *participant, const struct msg_read_tablet *message)
{
    struct cluster_sim_result *result = participant->net->result;
    struct tablet_state state;
    tablet_set_state(participant->core.tablets, message->tablet, &state);
    uint32_t count = manifest_count_runs(state.manifest, message->version);
    if (message->mode == READ_TABLET_ROWS && count > 0) {
        const struct run *run = &state.manifest->runs[count - 1];
        result->run_reads += message->version <= run->last;
        result->history_reads += message->version < run->last && run->history.id != 0;
    }
    const struct retention *retention = &state.manifest->retention;
    if (message->mode == READ_TABLET_CHANGES) {
        result->run_change_reads +=
            message->after >= retention->horizon && message->after < state.manifest->trim_mark;
        result->pack_reads += message->after >= changelog_start(&state) &&
                              message->after < state.map.checkpoint.version;
    } else if (retention_keeps(retention, message->version)) {
        result->trimmed_reads += changelog_start(&state) > 0;
        result->kept_reads += message->version < retention->horizon;
    }
    tablet_state_close(&state);
}

static void tap_read(struct sim_participant *participant, struct buf *header)
{
    struct msg_read_tablet message;
    TG_CHECK(msg_read_tablet_decode(buf_slice(header), &message) == 0);
    if (!message.digest)
        count_read(participant, &message);
    if (is_mutant(participant, MUTANT_STALE_REPLICA)) {
        message.required_version = 0;
        buf_clear(header);
        msg_read_tablet_encode(&message, header);
    }
    msg_read_tablet_close(&message);
}

bool sim_tap_request(struct sim_participant *participant, struct rpc_request *request,
                     struct buf *header)
{
    switch (rpc_request_type(request)) {
    case MSG_PUBLISH:
        return tap_publish(participant, request);
    case MSG_REPLICATE:
        return tap_replicate(participant, request);
    case MSG_CLONE_BATCH:
        tap_clone_batch(participant, header);
        return false;
    case MSG_CLONE:
        return tap_clone(participant, request, header);
    case MSG_READ_TABLET:
        tap_read(participant, header);
        return false;
    default:
        return false;
    }
}

static void trace_binds(const struct sim_participant *participant, struct slice request,
                        struct slice response)
{
    struct msg_publish message;
    struct msg_publish_reply reply;
    TG_CHECK(msg_publish_decode(request, &message) == 0 &&
             msg_publish_reply_decode(response, &reply) == 0);
    for (uint32_t i = 0; i < message.bind_count; i++)
        sim_world_trace(&participant->net->world,
                        "bind participant=%u tablet=%lu version=%lu txn=%lu status=%u",
                        participant->node, message.binds[i].tablet, message.binds[i].version,
                        message.binds[i].txn, reply.status[i]);
    msg_publish_close(&message);
    msg_publish_reply_close(&reply);
}

static void count_clone(const struct sim_participant *participant, struct slice request,
                        struct slice response)
{
    struct msg_clone message;
    struct msg_clone_reply reply;
    TG_CHECK(msg_clone_decode(request, &message) == 0 &&
             msg_clone_reply_decode(response, &reply) == 0);
    sim_world_trace(&participant->net->world, "clone participant=%u tablet=%lu state=%d",
                    participant->node, message.tablet, reply.state);
    participant->net->result->clones += reply.state == CLONE_DONE;
}

static void count_clone_batch(const struct sim_participant *participant, struct slice response)
{
    struct msg_clone_batch_reply batch;
    TG_CHECK(msg_clone_batch_reply_decode(response, &batch) == 0);
    for (uint32_t i = 0; i < batch.count; i++)
        participant->net->result->clones += batch.replies[i].state == CLONE_DONE;
    msg_clone_batch_reply_close(&batch);
}

void sim_tap_response(struct sim_participant *participant, const struct rpc_request *request,
                      struct slice header)
{
    if (rpc_request_type(request) == MSG_PUBLISH)
        trace_binds(participant, rpc_request_header(request), header);
    else if (rpc_request_type(request) == MSG_CLONE)
        count_clone(participant, rpc_request_header(request), header);
    else if (rpc_request_type(request) == MSG_CLONE_BATCH)
        count_clone_batch(participant, header);
}

/* ---- requests of the participant ---- */

/* NULL if its table was dropped, or if no running coordinator has the latest state. */
static const struct tablet *find_tablet(const struct sim_participant *participant, tablet_id id)
{
    const struct sim_coordinator *newest = sim_coordinator_newest(participant->coordinators);
    if (newest == NULL || sim_coordinator_applied(newest) < participant->net->applied)
        return NULL;
    const struct tablet *tablet = catalog_tablet(&sim_coordinator_state(newest)->catalog, id);
    return tablet != NULL && !tablet->table->purged ? tablet : NULL;
}

/* A report must not count a replica that refused the seal (rule 6: seals are atomic). */
static void check_report(struct sim_participant *participant, struct slice header)
{
    struct msg_load_done report;
    TG_CHECK(msg_load_done_decode(header, &report) == 0);
    for (uint32_t i = 0; i < report.tablet_count; i++) {
        const struct tablet *tablet = find_tablet(participant, report.tablets[i].tablet);
        if (tablet == NULL || tablet->table->placement_epoch != report.placement_epoch)
            continue; /* its slots may have other occupants */
        for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
            const node_id node = tablet->replicas[slot].node;
            if ((report.tablets[i].sealed >> slot & 1) != 0 && node != 0 &&
                participant->all[node - 1].unsealed == report.rowset)
                sim_net_fail(participant->net,
                             "rowset %lu is reported as sealed on participant %u, which refused it",
                             report.rowset, node);
        }
    }
    msg_load_done_close(&report);
}

void sim_tap_outgoing(struct sim_participant *participant, uint16_t type, struct buf *header)
{
    if (type == MSG_LOAD_DONE)
        check_report(participant, buf_slice(header));
    struct msg_heartbeat message;
    if (type != MSG_HEARTBEAT || !is_mutant(participant, MUTANT_FORGETS_PINS))
        return;
    TG_CHECK(msg_heartbeat_decode(buf_slice(header), &message) == 0);
    message.pin_count = 0;
    buf_clear(header);
    msg_heartbeat_encode(&message, header);
    msg_heartbeat_close(&message);
}

static void *exit_soon(void *data)
{
    fiber_sleep(sim_world_below(data, REGISTER_EXIT_US_MAX));
    fiber_exit_process(1);
}

/* Returns the delay. A tablet may be moved back while the order to delete it is on its way. */
static uint64_t tap_heartbeat(struct sim_participant *participant, struct buf *header)
{
    struct msg_heartbeat_reply reply;
    const bool leaks = is_mutant(participant, MUTANT_LEAKS) && participant->node == 1;
    uint64_t delay_us = 0;
    TG_CHECK(msg_heartbeat_reply_decode(buf_slice(header), &reply) == 0);
    for (uint32_t i = 0; i < reply.dropped_count && !participant->net->settling; i++)
        if (find_tablet(participant, reply.dropped[i]) != NULL &&
            chance(participant, MOVE_BACK_PERMILLE)) {
            sim_participant_assign(participant, reply.dropped[i]);
            delay_us = MOVE_BACK_US;
        }
    if (leaks || is_mutant(participant, MUTANT_KEEPS_MOVED)) {
        if (leaks)
            reply.txn_low_water = reply.dead_count = 0;
        else
            reply.dropped_count = 0;
        buf_clear(header);
        msg_heartbeat_reply_encode(&reply, header);
    }
    msg_heartbeat_reply_close(&reply);
    return delay_us;
}

uint64_t sim_tap_incoming(struct sim_participant *participant, uint16_t type, struct buf *header)
{
    /* The leader has accepted a nonce that the participant may not yet have saved as such. */
    if (type == MSG_REGISTER && injects_faults(participant) &&
        chance(participant, REGISTER_EXIT_PERMILLE))
        fiber_spawn(&participant->process, true, exit_soon, &participant->net->world);
    /* The request has been applied, which its load cannot know. */
    if ((type == MSG_TXN_BEGIN || type == MSG_LOAD_DONE || type == MSG_LOAD_FAILED ||
         type == MSG_LOAD_LEASE) &&
        injects_faults(participant) && chance(participant, NO_RESPONSE_PERMILLE))
        return SIM_TAP_NEVER;
    /* Its transaction may then be evicted before the retry. */
    if (type == MSG_LOAD && !participant->net->settling &&
        chance(participant, NO_RESPONSE_PERMILLE))
        return SIM_TAP_NEVER;
    return type == MSG_HEARTBEAT ? tap_heartbeat(participant, header) : 0;
}

/* A replica that the log trusts to have copied the tablet must not be deleted. */
static void check_drop(struct sim_participant *participant, tablet_id id)
{
    const struct tablet *tablet = find_tablet(participant, id);
    const int slot = tablet == NULL ? -1 : tablet_slot(tablet, participant->node);
    if (slot < 0 || ((tablet_healthy(tablet) | tablet_catching_up(tablet)) >> slot & 1) == 0)
        return;
    participant->net->result->moved_back++;
    if (gc_is_dropping_tablet(participant->core.gc, id))
        sim_net_fail(participant->net, "participant %u deletes its live replica of tablet %lu",
                     participant->node, id);
}

void sim_tap_delivered(struct sim_participant *participant, uint16_t type, struct slice header)
{
    struct msg_heartbeat_reply reply;
    if (type != MSG_HEARTBEAT)
        return;
    TG_CHECK(msg_heartbeat_reply_decode(header, &reply) == 0);
    for (uint32_t i = 0; i < reply.dropped_count; i++)
        check_drop(participant, reply.dropped[i]);
    msg_heartbeat_reply_close(&reply);
    const uint64_t read_epoch = read_pins_epoch(&participant->core.pins);
    if (read_epoch < participant->read_epoch)
        participant->pins_lost_us = participant->net->world.now_us;
    participant->read_epoch = read_epoch;
}
