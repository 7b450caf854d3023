/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_READ_POINT and MSG_READ_DATABASE: resolve the version that a read sees.
 * Immutable history is served immediately, by any coordinator. A read of the latest version waits
 * for a read barrier, so it sees every commit acknowledged before it arrived. A read as of a time after
 * the closed timestamp waits for a batch that closes that time, which makes it repeatable. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/proto/msg_read.h"
#include "coordinator/rpc/dispatch_request.h"
#include "coordinator/state/database_point.h"

enum { READ_AHEAD_US_MAX = 500000 };

static void fill_nodes(const struct state *state, struct msg_read_point_reply *reply)
{
    reply->nodes = tg_must_calloc(state->participants.count + 1, sizeof *reply->nodes);
    for (uint32_t i = 0; i < state->participants.count; i++) {
        const struct participant_info *participant = &state->participants.list[i];
        struct read_point_node *node = &reply->nodes[reply->node_count++];

        node->node = participant->node;
        node->epoch = participant->epoch;
        snprintf(node->rpc, sizeof node->rpc, "%s", participant->rpc);
    }
}

static const struct table *find_table(const struct state *state,
                                      const struct msg_read_point *message)
{
    const struct database *db = catalog_database(&state->catalog, message->db);

    return db != NULL ? catalog_table(db, message->table) : NULL;
}

static void grant_lease(struct dispatch_request *request, struct msg_read_point_reply *reply)
{
    struct consensus *consensus = request->dispatch->consensus;
    const struct table *table = find_table(request->state, request->message);

    /* Below the horizon, the time of the next version is not known. */
    if (table == NULL || reply->version < table->retention.horizon ||
        read_point_is_pruned(table, request->message))
        return;
    reply->lease = consensus->ops->grant_read_lease(consensus);
    reply->last_us = reply->version < table->visible
                         ? table_version_time(table, reply->version + 1) - 1
                         : request->state->timestamp_us;
}

static void resolve(struct dispatch_request *request)
{
    const struct consensus *consensus = request->dispatch->consensus;
    const struct msg_read_point *message = request->message;
    struct tg_errmsg msg = {{0}};

    msg_read_point_reply_init(request->reply);
    int err = catalog_read_point(request->state, request->message,
                                 consensus->ops->now_us(consensus), request->reply, &msg);
    if (err != 0) {
        dispatch_fail(request, err, msg.text);
        return;
    }
    fill_nodes(request->state, request->reply);
    if (message->wants_lease)
        grant_lease(request, request->reply);
    dispatch_reply(request);
}

static void resolve_database(struct dispatch_request *request)
{
    struct msg_read_database_reply *reply = request->reply;
    struct tg_errmsg msg = {{0}};
    int err = catalog_database_point(request->state, request->message, reply, &msg);

    if (err != 0) {
        dispatch_fail(request, err, msg.text);
        return;
    }
    for (uint32_t i = 0; i < reply->table_count; i++)
        fill_nodes(request->state, &reply->tables[i].point);
    dispatch_reply(request);
}

/* The latest time that the read refers to, or 0. */
static uint64_t latest_time(const struct msg_read_point *message)
{
    uint64_t us = message->bound.at == READ_TIME ? message->bound.value : 0;

    if (message->with_changes && message->after.at == READ_TIME && message->after.value > us)
        us = message->after.value;
    return us;
}

/* Whether the bound will resolve the same way until it expires: a closed time or a visible version. */
static bool is_immutable(const struct state *state, const struct table *table,
                         const struct read_bound *bound)
{
    switch (bound->at) {
    case READ_TIME:
        return bound->value <= state->timestamp_us;
    case READ_VERSION:
        return bound->value <= table->visible;
    case READ_LATEST:
    case READ_SAVEPOINT:
    case READ_EARLIEST:
        break;
    }
    return false;
}

static bool reads_history(const struct state *state, const struct msg_read_point *message)
{
    const struct table *table = find_table(state, message);

    return table != NULL && is_immutable(state, table, &message->bound) &&
           (!message->with_changes || is_immutable(state, table, &message->after));
}

/* Whether the result depends on the current time, which only a log entry keeps from going back. */
static bool depends_on_now(const struct dispatch_request *request)
{
    const struct msg_read_point *message = request->message;
    const struct table *table = find_table(request->state, message);

    return request->info == message_find(MSG_READ_DATABASE) ||
           (table != NULL && table->schema.ttl.seconds > 0 && !message->with_changes);
}

static void handle(struct dispatch_request *request, void (*then)(struct dispatch_request *))
{
    const struct consensus *consensus = request->dispatch->consensus;
    const struct msg_read_point *message = request->message;
    bool needs_barrier = message->read_epoch > request->state->read_epoch ||
                         (!message->local && !reads_history(request->state, message));
    uint64_t closes_us = latest_time(message);

    if (needs_barrier && !consensus_is_leader(consensus))
        dispatch_fail(request, TG_NOT_LEADER, "");
    else if (closes_us > consensus->ops->now_us(consensus) + READ_AHEAD_US_MAX)
        dispatch_fail(request, TG_FUTURE, "requested time is more than 500 ms in the future");
    else if (needs_barrier && (closes_us > request->state->timestamp_us || depends_on_now(request)))
        dispatch_barrier(request, closes_us, then);
    else if (needs_barrier)
        dispatch_read_barrier(request, then);
    else
        then(request);
}

/* An outline needs no barrier, because no rows are read with it. */
static void send_outline(struct dispatch_request *request, const struct table *table)
{
    struct tg_errmsg msg = {{0}};

    msg_read_point_reply_init(request->reply);
    int err = catalog_read_outline(request->state, table, request->message, request->reply, &msg);
    if (err != 0)
        dispatch_fail(request, err, msg.text);
    else
        dispatch_reply(request);
}

void handle_read_point(struct dispatch_request *request)
{
    const struct msg_read_point *message = request->message;
    const struct table *table = message->wants_outline ? find_table(request->state, message) : NULL;

    if (table != NULL && read_point_is_pruned(table, message))
        send_outline(request, table);
    else
        handle(request, resolve);
}

void handle_read_database(struct dispatch_request *request)
{
    handle(request, resolve_database);
}
