/* SPDX-License-Identifier: Apache-2.0 */
/* /api/nodes and its actions, SHOW BACKENDS and SHOW FRONTENDS. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/leader/health/table_health.h"
#include "coordinator/leader/replica/replace_plan.h"
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/precommit.h"
#include "coordinator/serve/ops/op_call.h"
#include "sql/parser/variables.h"

/* One node's replicas, excluding purged tables. */
struct node_counts {
    uint64_t replicas;
    uint64_t lagging;
    uint64_t joining; /* a subset of the lagging ones */
    txn_id blocker;   /* transaction that delays a replica's removal, or 0 */
};

struct tablet_counts {
    uint64_t moving;           /* with a surplus or joining replica */
    uint64_t under_replicated; /* with fewer complete replicas than replication_num */
    txn_id blocker;            /* transaction that delays a move, or 0 */
};

/* by_node is parallel to the participant list. */
static void count_replicas(const struct state *state, struct node_counts *by_node,
                           struct tablet_counts *counts)
{
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next) {
        if (tablet->table->purged)
            continue;
        bool surplus = __builtin_popcount(tablet_all(tablet)) > tablet_replication(tablet);
        counts->moving += surplus || tablet_joining(tablet) != 0;
        counts->under_replicated +=
            __builtin_popcount(tablet_complete(tablet)) < tablet_replication(tablet);
        for (unsigned i = 0; i < tablet->replica_count; i++) {
            const struct replica *replica = &tablet->replicas[i];
            int index = participants_index(&state->participants, replica->node);
            if (index < 0)
                continue;
            struct node_counts *node_counts = &by_node[index];
            node_counts->replicas++;
            node_counts->lagging += replica->lagging;
            node_counts->joining += replica->joining;
            if (surplus && tablet_joining(tablet) == 0 && node_counts->blocker == 0) {
                const struct txn *txn = move_blocker(state, tablet, i);
                node_counts->blocker = txn != NULL ? txn->id : 0;
                if (txn != NULL)
                    counts->blocker = txn->id;
            }
        }
    }
}

/* participant is NULL once it is dropped. */
static const char *state_name(const struct participant_info *participant, uint64_t replicas)
{
    if (participant == NULL)
        return "dropped";
    if (!participant->decommissioning)
        return "active";
    return replicas > 0 ? "draining" : "decommissioned";
}

static void print_node(const struct op_call *call, const struct participant_info *participant,
                       const struct node_counts *node_counts, bool is_full, struct json_writer *out)
{
    const struct health_node *health = health_find(call->context.health, participant->node);

    json_writer_object(out);
    json_member_uint(out, "id", participant->node);
    json_member_str(out, "http", participant->http);
    json_member_str(out, "rpc", participant->rpc);
    json_member_str(out, "zone", participant->zone);
    json_member_uint(out, "feature_level", participant->feature_level);
    json_member_bool(out, "alive",
                     health_is_online(call->context.health, participant->node, op_now_ms(call)));
    json_member_uint(
        out, "silent_ms",
        health_heartbeat_age_ms(call->context.health, participant->node, op_now_ms(call)));
    json_member_str(out, "state", state_name(participant, node_counts->replicas));
    json_member_uint(out, "tablets", node_counts->replicas);
    json_member_uint(out, "behind", node_counts->lagging);
    json_member_uint(out, "joining", node_counts->joining);
    json_writer_key(out, "waits_for_txn");
    if (participant->decommissioning && node_counts->blocker != 0)
        json_writer_uint(out, node_counts->blocker);
    else
        json_writer_null(out);
    json_member_uint(out, "live_loads", health != NULL ? health->live_count : 0);
    json_member_uint(out, "disk_free_bytes", health != NULL ? health->disk_free_bytes : 0);
    json_member_uint(out, "disk_total_bytes", health != NULL ? health->disk_total_bytes : 0);
    json_member_str(out, "version", health != NULL ? health->program_version : "");
    json_member_bool(out, "disk_full", is_full);
    json_member_str(
        out, "verdict",
        verdict_name(health_slow_cause(call->context.health, participant->node, op_now_ms(call))));
    json_member_uint(out, "sync_us",
                     health != NULL ? MAX(health->evidence.disk.sync_us,
                                          health->evidence.disk.oldest_us >= LATENCY_SILENT_US
                                              ? health->evidence.disk.oldest_us
                                              : 0)
                                    : 0);
    json_member_uint(out, "round_trip_us",
                     health_round_trip_us(call->context.health, participant->node));
    const char *error =
        health_target_error(call->context.health, participant->node, op_now_ms(call));
    json_writer_key(out, "placement_error");
    if (error != NULL)
        json_writer_str(out, error);
    else
        json_writer_null(out);
    json_writer_object_end(out);
}

int op_nodes(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const struct participant_sets sets =
        participant_sets_of(call->context.health, &state->participants, op_now_ms(call));
    struct node_counts by_node[NODES_MAX] = {{0}};
    struct tablet_counts counts = {0};

    (void)msg;
    count_replicas(state, by_node, &counts);
    json_writer_object(out);
    json_member_array(out, "nodes");
    for (uint32_t i = 0; i < state->participants.count; i++)
        print_node(call, &state->participants.list[i], &by_node[i], node_set_has(&sets.full, i),
                   out);
    json_writer_array_end(out);
    json_member_uint(out, "tablets_moving", counts.moving);
    json_writer_key(out, "moves_wait_for_txn");
    if (counts.blocker != 0)
        json_writer_uint(out, counts.blocker);
    else
        json_writer_null(out);
    json_member_uint(out, "tablets_low", counts.under_replicated);
    json_member_uint(out, "replicas_behind", catalog_repairs_left(&state->catalog));
    if (counts.blocker != 0) {
        struct tg_errmsg reason;

        precommit_explain_wait(state, txn_table_find(&state->txns, counts.blocker), &reason);
        json_member_str(out, "moves_wait_reason", reason.text);
    }
    json_writer_object_end(out);
    return 0;
}

/* ---- Decommission, recommission and drop ---- */

static bool is_alive(const struct op_call *call, node_id node)
{
    return health_has_lease(call->context.health, node, op_now_ms(call));
}

/* The remaining live participants must be able to hold every table's replicas. */
static int check_decommission(const struct op_call *call, node_id node, struct tg_errmsg *msg)
{
    const struct participants *participants = &op_state(call)->participants;
    uint32_t active = participants_active(participants, node);
    uint32_t alive = 0;

    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *other = &participants->list[i];
        alive += other->node != node && !other->decommissioning && is_alive(call, other->node);
    }
    int err = move_check_decommission(op_state(call), node, active, msg);
    if (err == 0 && move_check_decommission(op_state(call), node, alive, NULL) != 0)
        err = tg_fail(msg, TG_REFUSED,
                      "cannot decommission participant %u: only %u of the %u participants that "
                      "would remain are alive, too few for a table's replication_num; start the "
                      "others, or add one",
                      node, alive, active);
    return err;
}

/* Refuses a drop that would leave some rows only on participants that are down. The state calls their
 * replicas healthy, but their disks may be lost, and a dropped directory can never return. */
static int check_copies_are_running(const struct op_call *call, node_id node, struct tg_errmsg *msg)
{
    struct tg_errmsg why;

    if (replace_check_copies(op_state(call), node, true, call->context.health, op_now_ms(call),
                             &why) == 0)
        return 0;
    return tg_fail(msg, TG_REFUSED,
                   "cannot drop participant %u: %s; start a participant that has those rows, or if "
                   "all their disks are lost, see docs/operate/runbook.md#lost-data",
                   node, why.text);
}

/* A live node must be drained first; a dead node's replicas are rebuilt from the others. */
static int check_drop(const struct op_call *call, node_id node, struct tg_errmsg *msg)
{
    uint32_t replicas = move_replica_count(op_state(call), node);

    if (replicas > 0 && is_alive(call, node))
        return tg_fail(msg, TG_REFUSED,
                       "participant %u is alive and has %u replicas; decommission it first, which "
                       "moves them to the other participants",
                       node, replicas);
    const int err = move_check_drop(op_state(call), node, msg);
    return err != 0 ? err : check_copies_are_running(call, node, msg);
}

static int respond_with_state(struct op_call *call, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    struct msg_node_admin_reply reply = {.node = call->node_admin.node};

    (void)msg;
    snprintf(reply.state, sizeof reply.state, "%s",
             state_name(participants_find(&state->participants, reply.node),
                        move_replica_count(state, reply.node)));
    op_respond_record(call, msg_node_admin_reply_record, &reply);
    return 0;
}

static int change_node(struct op_call *call, struct tg_errmsg *msg)
{
    const struct msg_node_admin *message = &call->node_admin;
    const struct participant_info *participant =
        participants_find(&op_state(call)->participants, message->node);
    int err = 0;

    if (participant == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "there is no participant %u", message->node);
    struct command command = {.type = message->action == NODE_DROP ? COMMAND_NODE_DROP
                                                                   : COMMAND_NODE_DRAIN,
                              .node = {.node = participant->node,
                                       .epoch = participant->epoch,
                                       .drain = message->action == NODE_DECOMMISSION}};
    if (message->action == NODE_DROP)
        err = check_drop(call, participant->node, msg);
    else if (message->action == NODE_DECOMMISSION && !participant->decommissioning)
        err = check_decommission(call, participant->node, msg);
    if (err == 0)
        op_propose(call, &command, respond_with_state);
    return err;
}

void op_node_admin(const struct op_context *context, const struct msg_node_admin *message,
                   op_done *done, void *data)
{
    struct op_call *call = op_open(context, done, data);
    static const char *const actions[] = {[NODE_DECOMMISSION] = "decommission",
                                          [NODE_RECOMMISSION] = "recommission",
                                          [NODE_DROP] = "drop_node"};
    char object[AUDIT_OBJECT_BYTES];

    snprintf(object, sizeof object, "participant:%u", message->node);
    op_begin_rpc(call, &message->requester);
    audit_note_init(&call->note, actions[message->action], call->client, object, "");
    call->node_admin = *message;
    op_after_barrier(call, change_node);
}

/* ---- SHOW BACKENDS and SHOW FRONTENDS ---- */

/* An IPv6 host keeps its brackets, because connectors append ":port". */
static void print_host(const char *address, struct result *out)
{
    const char *colon = strrchr(address, ':');

    result_slice(out, slice_of(address, colon != NULL ? (size_t)(colon - address) : 0));
}

static void print_port(const char *address, struct result *out)
{
    char host[HOST_BYTES];
    uint16_t port = 0;

    address_split(address, host, &port, NULL);
    result_uint(out, port);
}

static void print_flag(bool value, struct result *out)
{
    result_text(out, value ? "true" : "false");
}

int op_show_backends(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    struct node_counts by_node[NODES_MAX] = {{0}};
    struct tablet_counts counts = {0};

    (void)msg;
    count_replicas(state, by_node, &counts);
    for (uint32_t i = 0; i < state->participants.count; i++) {
        const struct participant_info *participant = &state->participants.list[i];
        const struct health_node *health = health_find(call->context.health, participant->node);

        result_uint(out, participant->node);
        print_host(participant->http, out);
        print_port(participant->http, out);
        print_port(participant->rpc, out);
        result_int(out, -1);
        print_flag(health_is_online(call->context.health, participant->node, op_now_ms(call)), out);
        print_flag(participant->decommissioning, out);
        result_uint(out, by_node[i].replicas);
        result_uint(out, by_node[i].lagging);
        result_uint(out, health != NULL ? health->disk_free_bytes : 0);
        result_uint(out, health != NULL ? health->disk_total_bytes : 0);
        result_text(out, participant->zone);
    }
    return 0;
}

int op_show_frontends(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct op_context *context = &call->context;
    const struct coordinators *coordinators = &op_state(call)->coordinators;

    (void)msg;
    for (uint32_t i = 0; i < coordinators->count; i++) {
        const struct coordinator_record *node = &coordinators->list[i];
        const struct peer_status *peer =
            context->peers != NULL ? peer_table_find(context->peers, node->id) : NULL;
        bool is_self = node->id == context->self;

        result_printf(out, "coordinator-%" PRIu64, node->id);
        print_host(node->http, out);
        print_port(node->raft, out);
        print_port(node->http, out);
        result_uint(out, is_self ? context->mysql_port : peer != NULL ? peer->mysql_port : 0u);
        print_port(node->rpc, out);
        result_int(out, -1); /* makes Flink read through Thrift */
        result_text(out, node->status == COORDINATOR_VOTING ? "FOLLOWER" : "OBSERVER");
        print_flag(is_self, out);
        print_flag(is_self ||
                       (peer != NULL && peer_table_is_alive(context->peers, node->id,
                                                            clock_monotonic_us(context->clock))),
                   out);
        result_text(out, VARIABLES_DORIS_VERSION);
    }
    return 0;
}
