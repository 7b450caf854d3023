/* SPDX-License-Identifier: Apache-2.0 */
/* Handlers for the requests in common/proto/msg_admin.h. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/msg_admin.h"
#include "coordinator/ops/query.h"
#include "coordinator/replica/lost_plan.h"
#include "coordinator/rpc/dispatch_request.h"
#include "coordinator/state/alloc.h"
#include "coordinator/state/move.h"

/* ---- MSG_NODE_ADMIN ---- */

static bool is_alive(const struct dispatch *dispatch, node_id node)
{
    return health_is_alive(dispatch->health, node, clock_monotonic_ms(dispatch->clock));
}

/* The remaining live participants must be able to hold every table's replicas. */
static int check_decommission(const struct dispatch_request *request, node_id node,
                              struct tg_errmsg *msg)
{
    const struct participants *participants = &request->state->participants;
    uint32_t active = participants_active(participants, node);
    uint32_t alive = 0;

    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *other = &participants->list[i];
        alive +=
            other->node != node && !other->draining && is_alive(request->dispatch, other->node);
    }
    int err = move_check_drain(request->state, node, active, msg);
    if (err == 0 && move_check_drain(request->state, node, alive, NULL) != 0)
        err = tg_fail(msg, TG_REFUSED,
                      "cannot decommission participant %u: only %u of the %u participants that "
                      "would remain are alive, too few for a table's replication_num",
                      node, alive, active);
    return err;
}

/* A live node must be drained first; a dead node's replicas are rebuilt from the others. */
static int check_drop(const struct dispatch_request *request, node_id node, struct tg_errmsg *msg)
{
    uint32_t replicas = move_replica_count(request->state, node);

    if (replicas > 0 && is_alive(request->dispatch, node))
        return tg_fail(msg, TG_REFUSED,
                       "participant %u is alive and has %u replicas; decommission it, or stop it "
                       "and wait for its lease to expire",
                       node, replicas);
    return move_check_drop(request->state, node, msg);
}

static void on_node_changed(struct dispatch_request *request)
{
    struct msg_node_admin_reply *reply = request->reply;

    reply->node = request->result->node;
    snprintf(reply->state, sizeof reply->state, "%s",
             query_node_state(participants_find(&request->state->participants, reply->node),
                              move_replica_count(request->state, reply->node)));
    dispatch_reply(request);
}

static void change_node(struct dispatch_request *request)
{
    const struct msg_node_admin *message = request->message;
    const struct participant_info *participant =
        participants_find(&request->state->participants, message->node);
    struct tg_errmsg msg = {{0}};
    int err = 0;

    if (participant == NULL) {
        tg_fail(&msg, TG_NOT_FOUND, "there is no participant %u", message->node);
        dispatch_fail(request, TG_NOT_FOUND, msg.text);
        return;
    }
    struct command command = {.type = message->action == NODE_DROP ? COMMAND_NODE_DROP
                                                                   : COMMAND_NODE_DRAIN,
                              .node = {.node = participant->node,
                                       .epoch = participant->epoch,
                                       .drain = message->action == NODE_DECOMMISSION}};
    if (message->action == NODE_DROP)
        err = check_drop(request, participant->node, &msg);
    else if (message->action == NODE_DECOMMISSION && !participant->draining)
        err = check_decommission(request, participant->node, &msg);
    if (err != 0)
        dispatch_fail(request, err, msg.text);
    else
        dispatch_propose(request, &command, on_node_changed);
}

/* The barrier ensures that a rejection is based on current state. */
void handle_node_admin(struct dispatch_request *request)
{
    dispatch_barrier(request, 0, change_node);
}

/* ---- MSG_DECLARE_LOST ---- */

static char *key_text(const struct table *table, const uint8_t *key, uint32_t len)
{
    char text[ROW_KEY_TEXT_MAX];

    return row_key_print_first(schema_stored_type(&table->schema, 0), slice_of(key, len), text)
               ? state_strdup(text)
               : NULL;
}

static struct lost_tablet describe_loss(const struct tablet *tablet,
                                        const struct command_lost *command)
{
    const struct key_range *keys = &command->salvage.damage.keys;

    return (struct lost_tablet){.tablet = tablet->id,
                                .kept = command->kept,
                                .last = tablet_last_touched(tablet),
                                .survivor = command->salvage.survivor,
                                .damage = command->salvage.damage,
                                .first_key = key_text(tablet->table, keys->from, keys->from_len),
                                .last_key = key_text(tablet->table, keys->to, keys->to_len)};
}

/* Fills the reply with the tablets that have no healthy replica and the version each can keep. */
static int find_lost(struct dispatch_request *request, struct tg_errmsg *msg)
{
    const struct msg_declare_lost *message = request->message;
    struct msg_declare_lost_reply *reply = request->reply;
    const struct database *db = catalog_database(&request->state->catalog, message->db);
    const struct table *table = db != NULL ? catalog_table(db, message->table) : NULL;
    int err = 0;

    if (table == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "table not found, tableName=%s", message->table);
    reply->tablets = tg_must_calloc(table->tablet_count, sizeof *reply->tablets);
    for (uint32_t i = 0; err == 0 && i < table->tablet_count; i++) {
        const struct tablet *tablet = table->tablets[i];

        if ((message->tablet != 0 && message->tablet != tablet->id) || tablet_healthy(tablet) != 0)
            continue;
        struct command_lost command;
        err = lost_plan(request->state, request->dispatch->repairs, request->dispatch->publisher,
                        tablet, message->force, &command, msg);
        reply->tablets[reply->count++] = describe_loss(tablet, &command);
    }
    if (reply->count > 0)
        return err;
    if (message->tablet != 0)
        return tg_fail(msg, TG_REFUSED,
                       "tablet %" PRIu64 " has a healthy replica or does not belong to table %s",
                       message->tablet, table->name);
    return tg_fail(msg, TG_REFUSED, "table %s has no lost data: every tablet has a healthy replica",
                   table->name);
}

/* Records the outcome for the previous tablet and proposes the next. */
static void declare_next(struct dispatch_request *request)
{
    struct msg_declare_lost_reply *reply = request->reply;

    if (request->progress > 0 && !request->result->repeated) {
        struct lost_tablet *last = &reply->tablets[request->progress - 1];
        last->lost = true;
        log_warn("repair", "declared_lost tablet=%lu kept=%lu changes=%lu bulk=%lu-%lu",
                 last->tablet, last->kept, last->damage.changes, last->damage.bulk,
                 last->damage.bulk_last);
        if (last->damage.has_keys)
            log_warn("repair", "declared_lost_keys tablet=%lu first=%s last=%s", last->tablet,
                     log_quote(last->first_key != NULL ? last->first_key : ""),
                     log_quote(last->last_key != NULL ? last->last_key : ""));
    }
    if (request->progress == reply->count) {
        dispatch_reply(request);
        return;
    }
    const struct lost_tablet *next = &reply->tablets[request->progress++];
    struct command command = {.type = COMMAND_DECLARE_LOST,
                              .lost = {.tablet = next->tablet,
                                       .kept = next->kept,
                                       .salvage = {next->survivor, next->damage}}};
    dispatch_propose(request, &command, declare_next);
}

void handle_declare_lost(struct dispatch_request *request)
{
    struct tg_errmsg msg = {{0}};
    int err = request->dispatch->repairs != NULL ? find_lost(request, &msg) : TG_UNSUPPORTED;

    if (err != 0)
        dispatch_fail(request, err, msg.text);
    else
        declare_next(request);
}

/* ---- MSG_BACKENDS ---- */

void dispatch_list_backends(const struct dispatch *dispatch, struct msg_backends_reply *backends)
{
    const struct participants *participants = &consensus_state(dispatch->consensus)->participants;
    bool is_leader = consensus_is_leader(dispatch->consensus);
    uint64_t now_ms = clock_monotonic_ms(dispatch->clock);

    backends->count = 0;
    memcpy(backends->time_zone, consensus_state(dispatch->consensus)->time_zone, NAME_BYTES);
    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *participant = &participants->list[i];

        if (participant->draining)
            continue;
        struct backend *backend = &backends->list[backends->count++];
        memcpy(backend->http, participant->http, sizeof backend->http);
        backend->node = participant->node;
        memcpy(backend->rpc, participant->rpc, sizeof backend->rpc);
        memcpy(backend->public_http,
               participant->public_http[0] != '\0' ? participant->public_http : participant->http,
               ADDRESS_BYTES);
        backend->public_https = participant->public_https;
        memcpy(backend->thrift, participant->thrift, ADDRESS_BYTES);
        backend->alive =
            !is_leader || health_is_reachable(dispatch->health, participant->node, now_ms);
    }
}

static void reply_with_backends(struct dispatch_request *request)
{
    dispatch_list_backends(request->dispatch, request->reply);
    dispatch_reply(request);
}

void handle_backends(struct dispatch_request *request)
{
    dispatch_barrier(request, 0, reply_with_backends);
}
