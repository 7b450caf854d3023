/* SPDX-License-Identifier: Apache-2.0 */
/* /api/nodes: each participant's state and replica counts. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/query/query_call.h"
#include "coordinator/state/move.h"

/* One node's replicas, excluding dropped tables. */
struct node_counts {
    uint64_t replicas;
    uint64_t behind;
    uint64_t joining; /* a subset of the lagging ones */
    txn_id blocker;   /* transaction that delays a replica's removal, or 0 */
};

struct tablet_counts {
    uint64_t moving;           /* with a surplus or joining replica */
    uint64_t under_replicated; /* with fewer healthy replicas than replication_num */
    txn_id blocker;            /* transaction that delays a move, or 0 */
};

static bool is_alive(const struct query_call *call, node_id node)
{
    return health_is_alive(call->context.health, node, query_now_ms(call));
}

/* by_node is parallel to the member list. */
static void count_replicas(const struct state *state, struct node_counts *by_node,
                           struct tablet_counts *counts)
{
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next) {
        if (tablet->table->dropped)
            continue;
        bool surplus = __builtin_popcount(tablet_all(tablet)) > tablet->table->replication;
        counts->moving += surplus || tablet_joining(tablet) != 0;
        counts->under_replicated +=
            __builtin_popcount(tablet_good(tablet)) < tablet->table->replication;
        for (unsigned i = 0; i < tablet->replica_count; i++) {
            const struct replica *replica = &tablet->replicas[i];
            const struct member *member = members_find(&state->members, replica->node);

            if (member == NULL)
                continue;
            struct node_counts *node_counts = &by_node[member - state->members.list];
            node_counts->replicas++;
            node_counts->behind += replica->behind;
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

static const char *state_name(const struct member *member, uint64_t replicas)
{
    if (!member->draining)
        return "active";
    return replicas > 0 ? "draining" : "decommissioned";
}

static void print_node(const struct query_call *call, const struct member *member,
                       const struct node_counts *node_counts, struct json_writer *out)
{
    const struct health_node *health = health_find(call->context.health, member->node);

    json_writer_object(out);
    json_member_uint(out, "id", member->node);
    json_member_str(out, "http", member->http);
    json_member_str(out, "rpc", member->rpc);
    json_member_bool(out, "alive", health_is_online(call->context.health, member->node, query_now_ms(call)));
    json_member_uint(out, "silent_ms",
                     health_silent_ms(call->context.health, member->node, query_now_ms(call)));
    json_member_str(out, "state", state_name(member, node_counts->replicas));
    json_member_uint(out, "tablets", node_counts->replicas);
    json_member_uint(out, "behind", node_counts->behind);
    json_member_uint(out, "joining", node_counts->joining);
    json_writer_key(out, "waits_for_txn");
    if (member->draining && node_counts->blocker != 0)
        json_writer_uint(out, node_counts->blocker);
    else
        json_writer_null(out);
    json_member_uint(out, "live_loads", health != NULL ? health->live_count : 0);
    json_member_uint(out, "disk_free_bytes", health != NULL ? health->disk_free_bytes : 0);
    json_member_uint(out, "disk_total_bytes", health != NULL ? health->disk_total_bytes : 0);
    json_writer_object_end(out);
}

int query_print_nodes(const struct query_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct state *state = query_state(call);
    struct node_counts by_node[NODES_MAX] = {{0}};
    struct tablet_counts counts = {0};

    (void)msg;
    count_replicas(state, by_node, &counts);
    json_writer_object(out);
    json_writer_key(out, "nodes");
    json_writer_array(out);
    for (uint32_t i = 0; i < state->members.count; i++)
        print_node(call, &state->members.list[i], &by_node[i], out);
    json_writer_array_end(out);
    json_member_uint(out, "tablets_moving", counts.moving);
    json_writer_key(out, "moves_wait_for_txn");
    if (counts.blocker != 0)
        json_writer_uint(out, counts.blocker);
    else
        json_writer_null(out);
    json_member_uint(out, "tablets_low", counts.under_replicated);
    json_member_uint(out, "replicas_behind", state->catalog.behind_count);
    json_writer_object_end(out);
    return 0;
}

/* ---- orders ---- */

static void order_applied(struct consensus_request *request, int err,
                          const struct apply_result *result)
{
    struct query_call *call = request->data;
    struct buf json = BUF_INIT;
    struct json_writer out;

    if (err == 0)
        err = result->err;
    if (err != 0) {
        query_fail(call, err, result != NULL ? result->msg.text : "");
        return;
    }
    const struct state *state = query_state(call);
    const struct member *member = members_find(&state->members, result->node);
    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    json_member_uint(&out, "id", result->node);
    json_member_str(&out, "state",
                    member == NULL ? "dropped"
                                   : state_name(member, move_replicas(state, member->node)));
    json_writer_object_end(&out);
    query_respond(call, &json);
}

/* Those that could take what the node has. */
static uint32_t count_takers(const struct query_call *call, node_id except)
{
    const struct members *members = &query_state(call)->members;
    uint32_t count = 0;

    for (uint32_t i = 0; i < members->count; i++)
        count += members->list[i].node != except && !members->list[i].draining &&
                 is_alive(call, members->list[i].node);
    return count;
}

static int check_decommission(const struct query_call *call, const struct member *member,
                              struct tg_errmsg *msg)
{
    const struct state *state = query_state(call);
    uint32_t active = members_active(&state->members, member->node);
    uint32_t takers = count_takers(call, member->node);

    if (member->draining)
        return 0;
    int err = move_check_drain(state, member->node, active, msg);
    if (err == 0 && move_check_drain(state, member->node, takers, NULL) != 0)
        err = tg_fail(msg, TG_REFUSED,
                      "only %" PRIu32 " of the %" PRIu32
                      " participants that would be left without participant %u are alive: too few "
                      "for a table's replication_num",
                      takers, active, member->node);
    return err;
}

/* Who is alive is drained first; a dead one's replicas are made anew from others. */
static int check_drop(const struct query_call *call, const struct member *member,
                      struct tg_errmsg *msg)
{
    const struct state *state = query_state(call);
    uint32_t replicas = move_replicas(state, member->node);

    if (replicas > 0 && is_alive(call, member->node))
        return tg_fail(msg, TG_REFUSED,
                       "participant %u is alive and has %" PRIu32
                       " replicas: decommission it, or stop it and wait until it counts as dead",
                       member->node, replicas);
    return move_check_drop(state, member->node, msg);
}

/* "decommission 3", "recommission 3", "drop 3". */
static int parse_order(struct query_call *call, const struct member **member,
                       struct command *command, struct tg_errmsg *msg)
{
    const char *text = buf_cstr(&call->text);
    char verb[16];
    unsigned node;
    char more;

    if (text == NULL)
        return TG_NOMEM;
    if (sscanf(text, "%15s %u%c", verb, &node, &more) != 2)
        return tg_fail(msg, TG_INVALID, "'%s' is not decommission, recommission or drop and an id",
                       text);
    *member = members_find(&query_state(call)->members, node);
    if (*member == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "there is no participant %u", node);
    command->node = (struct command_node){.node = node, .epoch = (*member)->epoch};
    if (strcmp(verb, "drop") == 0) {
        command->type = COMMAND_NODE_DROP;
        return check_drop(call, *member, msg);
    }
    command->type = COMMAND_NODE_DRAIN;
    command->node.drain = strcmp(verb, "decommission") == 0;
    if (!command->node.drain && strcmp(verb, "recommission") != 0)
        return tg_fail(msg, TG_INVALID, "'%s' is not decommission, recommission or drop", verb);
    return command->node.drain ? check_decommission(call, *member, msg) : 0;
}

/* Behind a barrier, so that what is refused is refused by the newest state. */
static void order(struct consensus_request *request, int err, const struct apply_result *result)
{
    struct query_call *call = request->data;
    const struct member *member = NULL;
    struct command command = {0};
    struct tg_errmsg msg = {{0}};

    (void)result;
    if (err == 0)
        err = parse_order(call, &member, &command, &msg);
    if (err != 0) {
        query_fail(call, err, msg.text);
        return;
    }
    call->request.done = order_applied;
    consensus_propose(call->context.consensus, &command, &call->request);
}

void query_node_order(struct query_call *call)
{
    call->request.done = order;
    consensus_barrier(call->context.consensus, 0, &call->request);
}
