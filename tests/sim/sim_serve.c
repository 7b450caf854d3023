/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated participant's request handlers. */
#include "tests/sim/sim_serve.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/proto/message.h"
#include "common/proto/msg_replicate.h"
#include "participant/store/rowset_store.h"
#include "participant/tablet/changelog.h"
#include "participant/tablet/publish.h"
#include "tests/sim/sim_jobs.h"
#include "tests/sim/sim_participant.h"

static void respond(struct sim_request *request, int err)
{
    request->err = err;
    sim_request_respond(request);
}

static struct slice request_header(const struct sim_request *request)
{
    return slice_of(request->header.data, request->header.len);
}

static bool mutant_fires(const struct sim_request *request, unsigned mutant, unsigned permille)
{
    struct sim_net *net = request->to->net;
    return net->options->mutant == mutant && sim_world_chance(&net->world, permille);
}

/* 0 until this incarnation has registered, so that requests for the previous one are rejected. */
static node_id id_of(const struct sim_participant *participant)
{
    return participant->epoch != 0 ? participant->node : 0;
}

/* ---- publishing ---- */

static void trace_binds(const struct sim_request *request, const struct msg_publish *message,
                        const struct msg_publish_reply *reply)
{
    for (uint32_t i = 0; i < message->bind_count; i++)
        sim_world_trace(&request->to->net->world,
                        "bind participant=%u tablet=%lu version=%lu txn=%lu status=%u",
                        request->to->node, (unsigned long)message->binds[i].tablet,
                        (unsigned long)message->binds[i].version,
                        (unsigned long)message->binds[i].txn, reply->status[i]);
}

static void on_published(void *data, int err, struct msg_publish_reply *reply)
{
    struct sim_request *request = data;
    struct msg_publish message;
    request->err = err;
    if (err == 0) {
        TG_CHECK(msg_publish_decode(request_header(request), &message) == 0);
        trace_binds(request, &message, reply);
        msg_publish_close(&message);
        msg_publish_reply_encode(reply, &request->response_header);
    }
    msg_publish_reply_close(reply);
    sim_request_respond(request);
}

static void fake_publish(struct sim_request *request, const struct msg_publish *message)
{
    struct msg_publish_reply reply = {.count = message->bind_count,
                                      .status = calloc(message->bind_count + 1, 1)};
    TG_CHECK(reply.status != NULL);
    msg_publish_reply_encode(&reply, &request->response_header);
    msg_publish_reply_close(&reply);
    respond(request, 0);
}

static void serve_publish(struct sim_participant *participant, struct sim_request *request)
{
    struct msg_publish message;
    TG_CHECK(msg_publish_decode(request_header(request), &message) == 0);
    if (message.node != participant->node || message.epoch != participant->epoch) {
        msg_publish_close(&message);
        respond(request, TG_FENCED);
    } else if (mutant_fires(request, MUTANT_SKIPS_BIND, 100)) {
        fake_publish(request, &message);
        msg_publish_close(&message);
    } else {
        publish_apply(participant->store, participant->tablets, &participant->clock.clock, &message,
                      on_published, request);
    }
}

/* ---- rowsets ---- */

static void on_replicated(void *data, int err)
{
    respond(data, err);
}

static void serve_replicate(struct sim_participant *participant, struct sim_request *request)
{
    struct msg_replicate message;
    TG_CHECK(msg_replicate_decode(request_header(request), &message) == 0);
    if (message.receiver != id_of(participant))
        respond(request, TG_FENCED);
    else if (mutant_fires(request, MUTANT_ACKS_BEFORE_SYNC, 100))
        respond(request, 0);
    else
        rowset_store_replicate(participant->store, &message,
                               slice_of(request->payload.data, request->payload.len), on_replicated,
                               request);
    msg_replicate_close(&message);
}

/* ---- clones ---- */

/* MUTANT_FAKES_CLONE: reports the source's state without copying anything. */
static struct msg_clone_reply fake_clone(const struct sim_participant *source,
                                         const struct msg_clone *message)
{
    struct version_map map;
    struct msg_clone_reply reply = {.state = CLONE_DONE, .verified = message->verify_to};
    tablet_set_snapshot(source->tablets, message->tablet, &map);
    reply.bound = version_map_last(&map);
    TG_CHECK(version_map_chain(&map, message->verify_to, &reply.chain) == 0);
    version_map_close(&map);
    return reply;
}

static void serve_clone(struct sim_participant *participant, struct sim_request *request)
{
    struct msg_clone message;
    struct msg_clone_reply reply;
    TG_CHECK(msg_clone_decode(request_header(request), &message) == 0);
    /* Only one participant is corrupted, so its source is always healthy. Distrusting it is safe, and
     * exercises range repair. */
    if (participant->has_rot && sim_world_chance(&participant->net->world, 400))
        message.trusted = false;
    int err =
        message.node != participant->node || message.epoch != participant->epoch ? TG_FENCED : 0;
    const struct sim_participant *source = &participant->all[message.source - 1];
    if (err == 0 && source->up && mutant_fires(request, MUTANT_FAKES_CLONE, 500))
        reply = fake_clone(source, &message);
    else if (err == 0)
        err = cloner_request(participant->cloner, &message, &reply);
    if (err == 0) {
        sim_world_trace(&participant->net->world, "clone participant=%u tablet=%lu state=%d",
                        participant->node, (unsigned long)message.tablet, reply.state);
        participant->net->result->clones += reply.state == CLONE_DONE;
        msg_clone_reply_encode(&reply, &request->response_header);
    }
    respond(request, err);
}

static void on_cloned_from(void *data, int err, struct buf *header, struct buf *payload)
{
    struct sim_request *request = data;
    if (err == 0) {
        request->response_header = *header;
        request->response_payload = *payload;
        buf_init(header);
        buf_init(payload);
    }
    respond(request, err);
}

/* ---- reads ---- */

static void on_read(void *data, int err, const char *message, struct msg_read_tablet_reply *reply,
                    struct buf *payload)
{
    struct sim_request *request = data;
    (void)message;
    if (err == 0) {
        msg_read_tablet_reply_encode(reply, &request->response_header);
        request->response_payload = *payload;
        buf_init(payload);
    }
    respond(request, err);
}

/* Counts the requests by the structures that serve them. */
static void count_read(struct sim_participant *participant, const struct msg_read_tablet *message)
{
    struct cluster_sim_result *result = participant->net->result;
    struct tablet_state state;
    tablet_set_state(participant->tablets, message->tablet, &state);
    uint32_t count = manifest_count_runs(state.manifest, message->version);
    if (message->mode == READ_TABLET_ROWS && count > 0) {
        const struct run *run = &state.manifest->runs[count - 1];
        result->run_reads += message->version <= run->last;
        result->history_reads += message->version < run->last && run->history.id != 0;
    }
    const struct retention *retention = &state.manifest->retention;
    if (message->mode == READ_TABLET_CHANGES) {
        result->pack_reads += message->after >= changelog_start(&state) &&
                              message->after < state.map.checkpoint.version;
    } else if (retention_keeps(retention, message->version)) {
        result->trimmed_reads += changelog_start(&state) > 0;
        result->kept_reads += message->version < retention->horizon;
    }
    tablet_state_close(&state);
}

static void serve_read(struct sim_participant *participant, struct sim_request *request)
{
    struct msg_read_tablet message;
    TG_CHECK(msg_read_tablet_decode(request_header(request), &message) == 0);
    if (participant->net->options->mutant == MUTANT_STALE_REPLICA)
        message.required_version = 0;
    if (!message.digest)
        count_read(participant, &message);
    tablet_reader_serve(participant->readers, &message, on_read, request);
}

/* ---- dispatch ---- */

static void serve(struct sim_participant *participant, void *data)
{
    struct sim_request *request = data;
    switch (request->type) {
    case MSG_PUBLISH:
        serve_publish(participant, request);
        break;
    case MSG_REPLICATE:
        serve_replicate(participant, request);
        break;
    case MSG_CLONE:
        serve_clone(participant, request);
        break;
    case MSG_CLONE_LIST:
    case MSG_CLONE_READ:
    case MSG_CLONE_SNAPSHOT:
    case MSG_CLONE_PACK:
    case MSG_CLONE_IMAGES:
        clone_source_serve(participant->source, id_of(participant), request->type,
                           request_header(request), on_cloned_from, request);
        break;
    case MSG_READ_TABLET:
        serve_read(participant, request);
        break;
    default:
        TG_NOT_REACHED();
    }
}

void sim_serve(struct sim_request *request)
{
    if (request->type == MSG_TASK)
        sim_jobs_serve(request->to->net->jobs, request);
    else
        sim_participant_spawn(request->to, serve, request);
}
