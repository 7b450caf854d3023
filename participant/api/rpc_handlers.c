/* SPDX-License-Identifier: Apache-2.0 */
/* Requests complete on other threads, so a struct response carries each result back to the loop,
 * which owns the request. */
#include "participant/api/rpc_handlers.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/leader/leader_client.h"
#include "common/proto/message.h"
#include "common/proto/msg_publish.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_replicate.h"
#include "participant/ingest/load_history.h"
#include "participant/storage/store/rowset_store.h"
#include "participant/storage/tablet/publish.h"

struct response {
    struct loop_call post;
    struct rpc_handlers *handlers;
    struct rpc_request *request;
    int err;
    struct tg_errmsg msg; /* empty for the error's default message */
    struct buf header;
    struct buf payload;
};

static struct response *new_response(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct response *response = tg_must_calloc(1, sizeof *response);

    response->handlers = handlers;
    response->request = request;
    return response;
}

static void send_on_loop(struct loop_call *post)
{
    struct response *response = post->data;

    if (response->err == 0 && (response->header.err != 0 || response->payload.err != 0))
        response->err = TG_NOMEM;
    if (response->err != 0)
        rpc_request_reply_status(response->request,
                                 tg_fail_with(&response->msg, response->err, &response->msg),
                                 &response->msg, slice_of(NULL, 0));
    else
        rpc_request_reply_take(response->request, response->err, &response->header,
                               &response->payload);
    buf_close(&response->header);
    buf_close(&response->payload);
    free(response);
}

/* Any thread. */
static void post_response(struct response *response)
{
    response->post = (struct loop_call){.run = send_on_loop, .data = response};
    loop_post(response->handlers->loop, &response->post);
}

static bool is_current_identity(const struct rpc_handlers *handlers, node_id node, uint64_t epoch)
{
    return node == atomic_load(&handlers->identity->node) &&
           epoch == atomic_load(&handlers->identity->epoch);
}

static void published(void *data, int err, struct msg_publish_reply *reply)
{
    struct response *response = data;

    response->err = err;
    if (err == 0)
        msg_publish_reply_encode(reply, &response->header);
    msg_publish_reply_close(reply);
    post_response(response);
}

static void handle_publish(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_publish message;
    int err = msg_publish_decode(rpc_request_header(request), &message);

    if (err != 0) {
        rpc_request_fail(request, err, "malformed publish request");
        return;
    }
    /* A leader whose log is an old copy may know only an earlier registration (rule 28: an old log
     * is not served). */
    const struct log_points seen = store_log_points(handlers->store);
    const bool is_old_probe = message.bind_count == 0 && seen.count > 0 &&
                              message.node == atomic_load(&handlers->identity->node) &&
                              message.epoch < atomic_load(&handlers->identity->epoch);
    if (!is_current_identity(handlers, message.node, message.epoch) && !is_old_probe) {
        msg_publish_close(&message);
        rpc_request_fail(request, TG_FENCED, "request is for another participant or epoch");
        return;
    }
    if (message.bind_count == 0) { /* the leader's probe, which must not wait for the disk */
        struct buf empty = BUF_INIT;
        msg_publish_close(&message);
        msg_publish_reply_encode(&(struct msg_publish_reply){.seen = seen}, &empty);
        rpc_request_reply_take(request, 0, &empty, NULL);
        return;
    }
    store_note_log_point(handlers->store, &message.applied);
    const uint64_t pending = pending_binds_set(tablet_set_pending(handlers->tablets), message.binds,
                                               message.bind_count, message.applied.recoveries);
    if (rpc_request_type(request) == MSG_ANNOUNCE) {
        msg_publish_close(&message);
        published(new_response(handlers, request), 0, &(struct msg_publish_reply){0});
        return;
    }
    publish_apply(handlers->store, handlers->tablets, handlers->clock, &message, pending, published,
                  new_response(handlers, request));
}

static void handle_ping(const struct rpc_handlers *handlers, struct rpc_request *request)
{
    const struct disk_times disk = peer_monitor_disk(handlers->monitor);
    struct buf header = BUF_INIT;
    struct msg_ping message;

    if (msg_ping_decode(rpc_request_header(request), &message) != 0 ||
        message.node != atomic_load(&handlers->identity->node)) {
        rpc_request_fail(request, TG_FENCED, "request is for another participant");
        return;
    }
    if (message.reaches_leader && handlers->leader != NULL)
        leader_client_suspect_own_links(handlers->leader);
    disk_times_encode(&disk, &header);
    rpc_request_reply_take(request, 0, &header, NULL);
    buf_close(&header);
}

static void replicated(void *data, int err)
{
    struct response *response = data;

    response->err = err;
    post_response(response);
}

static void handle_replicate(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_replicate message;
    int err = msg_replicate_decode(rpc_request_header(request), &message);

    if (err != 0) {
        rpc_request_fail(request, err, "malformed replicate request");
        return;
    }
    if (message.receiver != atomic_load(&handlers->identity->node)) {
        rpc_request_fail(request, TG_FENCED, "request is for another participant");
    } else {
        rowset_store_replicate_load(handlers->store, &message, rpc_request_payload(request),
                                    replicated, new_response(handlers, request));
        rpc_request_free_body(request); /* the store has a copy, and may delay the response */
    }
    msg_replicate_close(&message);
}

static void tablet_read(void *data, int err, const struct tg_errmsg *msg,
                        struct msg_read_tablet_reply *reply, struct buf *payload)
{
    struct response *response = data;

    response->err = err;
    response->msg = *msg;
    if (err == 0) {
        msg_read_tablet_reply_encode(reply, &response->header);
        response->payload = *payload;
        buf_init(payload);
    }
    post_response(response);
}

static void handle_read_tablet(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_read_tablet message;
    int err = msg_read_tablet_decode(rpc_request_header(request), &message);

    if (err != 0) {
        rpc_request_fail(request, err, "malformed read request");
        return;
    }
    if (handlers->readers == NULL) {
        msg_read_tablet_close(&message);
        rpc_request_fail(request, TG_CLOSED, "node is shutting down");
        return;
    }
    tablet_reader_serve(handlers->readers, &message, tablet_read, new_response(handlers, request));
}

static void handle_read_cancel(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_read_cancel message;
    int err = msg_read_cancel_decode(rpc_request_header(request), &message);

    if (err != 0) {
        rpc_request_fail(request, err, "malformed request to cancel a read");
        return;
    }
    if (handlers->readers != NULL)
        tablet_reader_cancel(handlers->readers, message.call);
    rpc_request_reply(request, 0, slice_of(NULL, 0), slice_of(NULL, 0));
}

static int check_clone(const struct rpc_handlers *handlers, const struct msg_clone *message)
{
    if (!is_current_identity(handlers, message->node, message->epoch))
        return TG_FENCED;
    /* A tablet that moves back here must wait until its old copy is deleted. */
    if (handlers->gc != NULL && gc_is_dropping_tablet(handlers->gc, message->tablet))
        return TG_BUSY;
    return handlers->cloner != NULL ? 0 : TG_CLOSED;
}

static void handle_clone_batch(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_clone_batch message;
    struct buf header = BUF_INIT;
    int err = handlers->cloner != NULL
                  ? msg_clone_batch_decode(rpc_request_header(request), &message)
                  : TG_CLOSED;

    if (err != 0) {
        rpc_request_fail(request, err, tg_strerror(err));
        return;
    }
    struct msg_clone_batch_reply reply = {
        .count = message.count,
        .replies = tg_must_calloc(message.count + 1, sizeof *reply.replies)};
    for (uint32_t i = 0; i < message.count; i++)
        reply.replies[i].err = check_clone(handlers, &message.clones[i]);
    cloner_request_all(handlers->cloner, message.clones, message.count, reply.replies);
    msg_clone_batch_reply_encode(&reply, &header);
    rpc_request_reply_take(request, 0, &header, NULL);
    msg_clone_batch_reply_close(&reply);
    msg_clone_batch_close(&message);
}

static void handle_clone(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_clone message;
    struct msg_clone_reply reply;
    struct buf header = BUF_INIT;
    struct buf payload = BUF_INIT;
    int err = msg_clone_decode(rpc_request_header(request), &message);

    if (err == 0 && (err = check_clone(handlers, &message)) == 0)
        err = cloner_request(handlers->cloner, &message, &reply);
    if (err != 0) {
        rpc_request_fail(request, err, tg_strerror(err));
        return;
    }
    msg_clone_reply_encode(&reply, &header);
    rpc_request_reply_take(request, 0, &header, &payload);
}

static void handle_clone_staged(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_clone_staged message;
    struct msg_clone_staged_reply reply;
    struct buf header = BUF_INIT;
    int err = msg_clone_staged_decode(rpc_request_header(request), &message);

    if (err == 0) {
        err = !is_current_identity(handlers, message.node, message.epoch) ? TG_FENCED
              : handlers->cloner == NULL
                  ? TG_CLOSED
                  : cloner_request_staged(handlers->cloner, &message, &reply);
        msg_clone_staged_close(&message);
    }
    if (err != 0) {
        rpc_request_fail(request, err, tg_strerror(err));
        return;
    }
    msg_clone_staged_reply_encode(&reply, &header);
    rpc_request_reply_take(request, 0, &header, NULL);
}

static void on_clone_data(void *data, int err, struct buf *header, struct buf *payload)
{
    struct response *response = data;

    response->err = err;
    response->header = *header;
    response->payload = *payload;
    buf_init(header);
    buf_init(payload);
    post_response(response);
}

static void handle_clone_fetch(struct rpc_handlers *handlers, struct rpc_request *request)
{
    if (handlers->source == NULL) {
        rpc_request_fail(request, TG_CLOSED, "node is shutting down");
        return;
    }
    clone_source_serve(handlers->source, atomic_load(&handlers->identity->node),
                       rpc_request_type(request), rpc_request_header(request), on_clone_data,
                       new_response(handlers, request));
}

/* Fails the request and returns false if it cannot be served. err is the result of decoding it. */
static bool accept_archive_call(const struct rpc_handlers *handlers, struct rpc_request *request,
                                int err, node_id node, uint64_t epoch)
{
    if (err != 0)
        rpc_request_fail(request, err, "malformed archive request");
    else if (!is_current_identity(handlers, node, epoch))
        rpc_request_fail(request, TG_FENCED, "request is for another participant or epoch");
    else if (atomic_load(&handlers->stopping))
        rpc_request_fail(request, TG_CLOSED, "node is shutting down");
    else
        return true;
    return false;
}

static void handle_archive_put(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_archive_put message;
    int err = msg_archive_put_decode(rpc_request_header(request), &message);

    if (accept_archive_call(handlers, request, err, message.node, message.epoch))
        archive_call_put(handlers->loads, message.deletes, request);
}

static void handle_archive_range(struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_archive_range message;
    int err = msg_archive_range_decode(rpc_request_header(request), &message);

    if (accept_archive_call(handlers, request, err, message.node, message.epoch))
        archive_call_range(handlers->loop, handlers->reads, &handlers->stopping, &message, request);
    msg_archive_range_close(&message);
}

static void handle_load_history(const struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct buf header = BUF_INIT;
    struct buf payload = BUF_INIT;

    if (atomic_load(&handlers->stopping)) {
        rpc_request_fail(request, TG_CLOSED, "node is shutting down");
        return;
    }
    load_history_encode(handlers->loads->history, rpc_request_type(request), &header);
    rpc_request_reply_take(request, header.err, &header, &payload);
}

static void handle_processes(const struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_process filter;
    struct msg_process_reply reply = {0};
    struct buf header = BUF_INIT;
    int err = msg_process_decode(rpc_request_header(request), &filter);

    if (err == 0 && rpc_request_type(request) == MSG_PROCESS_LIST)
        process_list_show(handlers->processes, &filter, &reply);
    else if (err == 0)
        reply.selected = process_list_kill(handlers->processes, &filter, true);
    msg_process_reply_encode(&reply, &header);
    if (err != 0 || (err = header.err) != 0)
        rpc_request_fail(request, err, tg_strerror(err));
    else
        rpc_request_reply(request, 0, buf_slice(&header), slice_of(NULL, 0));
    buf_close(&header);
    msg_process_reply_close(&reply);
}

static void handle_sql(struct rpc_handlers *handlers, struct rpc_request *request)
{
    if (atomic_load(&handlers->stopping))
        rpc_request_fail(request, TG_UNREACHABLE, "node is shutting down");
    else if (rpc_request_type(request) == MSG_REVERT)
        sql_service_revert(handlers->sql, request);
    else if (rpc_request_type(request) == MSG_SQL_TXN)
        sql_service_notify(handlers->sql, request);
    else
        sql_service_handle(handlers->sql, request);
}

static void handle(struct rpc_handlers *handlers, struct rpc_request *request)
{
    switch (rpc_request_type(request)) {
    case MSG_PUBLISH:
    case MSG_ANNOUNCE:
        handle_publish(handlers, request);
        break;
    case MSG_ARCHIVE_PUT:
        handle_archive_put(handlers, request);
        break;
    case MSG_ARCHIVE_RANGE:
        handle_archive_range(handlers, request);
        break;
    case MSG_SQL_OPEN:
    case MSG_SQL_TXN:
    case MSG_SQL_FETCH:
    case MSG_SQL_INPUT:
    case MSG_SQL_CLOSE:
    case MSG_REVERT:
        handle_sql(handlers, request);
        break;
    case MSG_TASK:
        if (atomic_load(&handlers->stopping))
            rpc_request_fail(request, TG_CANCELED, "node is shutting down");
        else
            task_service_handle(handlers->tasks, request);
        break;
    case MSG_LOAD_STATS:
    case MSG_LOAD_ERRORS:
        handle_load_history(handlers, request);
        break;
    case MSG_PROCESS_LIST:
    case MSG_PROCESS_KILL:
        handle_processes(handlers, request);
        break;
    case MSG_PING:
        handle_ping(handlers, request);
        break;
    case MSG_STATUS: /* a coordinator's ping; see link_watch.c */
        rpc_request_fail(request,
                         handlers->leader != NULL && leader_client_is_cut_off(handlers->leader)
                             ? TG_STALE
                             : TG_UNSUPPORTED,
                         "this node is a participant");
        break;
    case MSG_REPLICATE:
        handle_replicate(handlers, request);
        break;
    case MSG_READ_TABLET:
        handle_read_tablet(handlers, request);
        break;
    case MSG_READ_CANCEL:
        handle_read_cancel(handlers, request);
        break;
    case MSG_CLONE:
        handle_clone(handlers, request);
        break;
    case MSG_CLONE_BATCH:
        handle_clone_batch(handlers, request);
        break;
    case MSG_CLONE_STAGED:
        handle_clone_staged(handlers, request);
        break;
    case MSG_CLONE_LIST:
    case MSG_CLONE_LISTS:
    case MSG_CLONE_ROWSETS:
    case MSG_CLONE_READ:
    case MSG_CLONE_SNAPSHOT:
    case MSG_CLONE_PACK:
    case MSG_CLONE_IMAGES:
        handle_clone_fetch(handlers, request);
        break;
    default:
        rpc_request_fail(request, TG_UNSUPPORTED, "unknown request type");
        break;
    }
}

void rpc_handlers_dispatch(void *ctx, struct rpc_request *request)
{
    const struct message_info *message = message_find(rpc_request_type(request));

    IN_ACTIVITY(activity_of_node(ACTIVITY_RPC, message != NULL ? message->name : NULL),
                handle(ctx, request));
}
