/* SPDX-License-Identifier: Apache-2.0 */
/* Participants come and go. */
#include "tests/sim/sim_nodes.h"

#include <string.h>

#include "common/proto/msg_admin.h"
#include "coordinator/state/move.h"
#include "tests/sim/sim_setup.h"

enum { LOOK_US_MAX = 600 * 1000 };

static bool chance(struct sim_nodes *nodes, unsigned permille)
{
    return sim_world_chance(&nodes->net->world, permille);
}

static const struct state *newest(const struct sim_nodes *nodes)
{
    struct sim_coordinator *coordinator = sim_coordinator_newest(nodes->coordinators);
    return coordinator == NULL ? NULL : sim_coordinator_state(coordinator);
}

static void on_ordered(void *data, int err, struct slice head)
{
    struct sim_nodes *nodes = data;
    (void)head;
    nodes->ordering = false;
    sim_world_trace(&nodes->net->world, "node order ended err=%d", err);
}

static void order(struct sim_nodes *nodes, enum node_action action, node_id node)
{
    struct msg_node_admin message = {.action = action, .node = node};
    struct buf header = BUF_INIT;
    msg_node_admin_encode(&message, &header);
    nodes->ordering = true;
    sim_world_trace(&nodes->net->world, "node admin action=%d node=%u", action, node);
    sim_call_start(nodes->net, nodes->coordinators, SIM_CLIENT, MSG_NODE_ADMIN, &header, on_ordered,
                   nodes);
}

static void add(struct sim_nodes *nodes)
{
    for (unsigned i = SIM_STARTERS; i < SIM_PARTICIPANTS; i++)
        if (!nodes->net->here[i] && nodes->participants[i].process.life == 0) {
            nodes->net->here[i] = true;
            nodes->net->result->nodes_added++;
            sim_world_trace(&nodes->net->world, "adds participant=%u", i + 1);
            sim_participant_start(&nodes->participants[i]);
            return;
        }
}

/* Stopped for good: its directory is gone. */
static void drop(struct sim_nodes *nodes, node_id node)
{
    struct sim_participant *participant = &nodes->participants[node - 1];
    nodes->dropping = node;
    nodes->net->here[node - 1] = false;
    nodes->net->result->nodes_dropped++;
    participant->wanted = false;
    sim_participant_crash(participant, SIM_LOSS_NONE);
    order(nodes, NODE_DROP, node);
}

/* Planted: without a look at who is alive and what it has. */
static void strike_off(struct sim_nodes *nodes, const struct member *member)
{
    struct command command = {.type = COMMAND_NODE_DROP,
                              .node = {.node = member->node, .epoch = member->epoch}};
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_leads(nodes->coordinators[i])) {
            sim_coordinator_admin(nodes->coordinators[i], &command);
            return;
        }
}

/* The one on its way out, if there is one. */
static const struct member *draining(const struct state *state)
{
    for (uint32_t i = 0; i < state->members.count; i++)
        if (state->members.list[i].draining)
            return &state->members.list[i];
    return NULL;
}

/* In some runs who is on its way out goes for good; in the others it stays, with nothing. */
static bool is_dropped_in_the_end(const struct sim_nodes *nodes)
{
    return nodes->net->options->seed % 2 == 1;
}

static void look(struct sim_nodes *nodes)
{
    const struct state *state = newest(nodes);
    bool quiet = nodes->net->quiet;
    if (state == NULL || nodes->ordering)
        return;
    if (nodes->dropping != 0) {
        if (members_find(&state->members, nodes->dropping) != NULL)
            order(nodes, NODE_DROP, nodes->dropping);
        else
            nodes->dropping = 0;
        return;
    }
    const struct member *leaving = draining(state);
    if (quiet) {
        if (leaving != NULL && is_dropped_in_the_end(nodes) &&
            move_replica_count(state, leaving->node) == 0)
            drop(nodes, leaving->node);
        return;
    }
    if (nodes->net->options->mutant == MUTANT_DROPS_REPLICAS && chance(nodes, 200))
        strike_off(nodes, &state->members.list[0]);
    if (leaving == NULL && chance(nodes, 150)) {
        add(nodes);
    } else if (leaving == NULL && chance(nodes, 400) && state->members.count > 0) {
        uint64_t at = sim_world_below(&nodes->net->world, state->members.count);
        nodes->net->result->decommissions++;
        order(nodes, NODE_DECOMMISSION, state->members.list[at].node);
    } else if (leaving != NULL && move_replica_count(state, leaving->node) == 0) {
        if (chance(nodes, 600))
            drop(nodes, leaving->node);
    } else if (leaving != NULL && chance(nodes, 40)) {
        nodes->net->result->recommissions++;
        order(nodes, NODE_RECOMMISSION, leaving->node);
    }
}

static void on_look(void *data)
{
    struct sim_nodes *nodes = data;
    struct sim_world *world = &nodes->net->world;
    if (nodes->net->quiet)
        return;
    look(nodes);
    sim_world_after(world, sim_world_between(world, 20 * 1000, LOOK_US_MAX), on_look, nodes, NULL);
}

void sim_nodes_init(struct sim_nodes *nodes, struct sim_net *net,
                    struct sim_coordinator **coordinators, struct sim_participant *participants)
{
    memset(nodes, 0, sizeof *nodes);
    nodes->net = net;
    nodes->coordinators = coordinators;
    nodes->participants = participants;
}

void sim_nodes_start(struct sim_nodes *nodes)
{
    /* Not where one loses its data while all others stay: moves leave little room for that. */
    if (nodes->net->options->seed % 8 != 2)
        sim_world_after(&nodes->net->world, LOOK_US_MAX, on_look, nodes, NULL);
}

void sim_nodes_settle(struct sim_nodes *nodes)
{
    look(nodes);
}

bool sim_nodes_are_settled(const struct sim_nodes *nodes)
{
    const struct state *state = newest(nodes);
    return !nodes->ordering && nodes->dropping == 0 && state != NULL &&
           !(is_dropped_in_the_end(nodes) && draining(state) != NULL);
}
