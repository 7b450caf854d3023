/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of the participants, and of the number of replicas. */
#include "tests/sim/sim_nodes.h"

#include <string.h>

#include "common/proto/msg_admin.h"
#include "coordinator/machine/state/move.h"
#include "tests/sim/sim_setup.h"

enum { STEP_US_MAX = 600 * 1000 };

static bool chance(struct sim_nodes *nodes, unsigned permille)
{
    return sim_world_chance(&nodes->net->world, permille);
}

static const struct state *newest(const struct sim_nodes *nodes)
{
    struct sim_coordinator *coordinator = sim_coordinator_newest(nodes->coordinators);
    return coordinator == NULL ? NULL : sim_coordinator_state(coordinator);
}

static void on_admin_done(void *data, int err, struct slice header)
{
    struct sim_nodes *nodes = data;
    (void)header;
    nodes->busy = false;
    sim_world_trace(&nodes->net->world, "node admin done err=%d", err);
}

static void send_admin(struct sim_nodes *nodes, enum node_action action, node_id node)
{
    struct msg_node_admin message = {.action = action, .node = node};
    struct buf header = BUF_INIT;
    msg_node_admin_encode(&message, &header);
    nodes->busy = true;
    sim_world_trace(&nodes->net->world, "node admin action=%d node=%u", action, node);
    sim_call_start(nodes->net, nodes->coordinators, SIM_CLIENT, MSG_NODE_ADMIN, &header,
                   on_admin_done, nodes);
}

static void add(struct sim_nodes *nodes)
{
    for (unsigned i = nodes->net->layout.participants; i < nodes->net->participant_count; i++)
        if (!nodes->net->participant_present[i] &&
            nodes->participants[i].process.incarnation == 0) {
            nodes->net->participant_present[i] = true;
            nodes->net->result->nodes_added++;
            sim_world_trace(&nodes->net->world, "adds participant=%u", i + 1);
            sim_participant_start(&nodes->participants[i]);
            return;
        }
}

/* Stops a participant permanently and drops it. */
static void drop(struct sim_nodes *nodes, node_id node)
{
    struct sim_participant *participant = &nodes->participants[node - 1];
    nodes->dropping = node;
    nodes->net->participant_present[node - 1] = false;
    nodes->net->result->nodes_dropped++;
    participant->auto_restart = false;
    sim_participant_crash(participant, SIM_LOSS_NONE);
    send_admin(nodes, NODE_DROP, node);
}

/* MUTANT_DROPS_REPLICAS: bypasses the safety checks. */
static void drop_unchecked(struct sim_nodes *nodes, const struct participant_info *participant)
{
    struct command command = {.type = COMMAND_NODE_DROP,
                              .node = {.node = participant->node, .epoch = participant->epoch}};
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_is_leader(nodes->coordinators[i])) {
            sim_coordinator_admin(nodes->coordinators[i], &command);
            return;
        }
}

/* The decommissioning participant, or NULL. */
static const struct participant_info *decommissioning(const struct state *state)
{
    for (uint32_t i = 0; i < state->participants.count; i++)
        if (state->participants.list[i].decommissioning)
            return &state->participants.list[i];
    return NULL;
}

/* Whether a drained participant is finally dropped or stays as an empty participant. */
static bool drops_decommissioned_nodes(const struct sim_nodes *nodes)
{
    return nodes->net->options->seed % 2 == 1;
}

static void change_replication(struct sim_nodes *nodes)
{
    struct sim_world *world = &nodes->net->world;
    unsigned table = (unsigned)sim_world_below(world, SIM_TABLES);
    unsigned replication = 1 + (unsigned)sim_world_below(world, REPLICATION_MAX);
    struct buf text = BUF_INIT;
    buf_printf(&text, "ALTER TABLE t%u SET ('replication_num' = '%u')", table, replication);
    nodes->busy = true;
    sim_world_trace(world, "replication t%u=%u", table, replication);
    sim_setup_statement(nodes->net, nodes->coordinators, &text, on_admin_done, nodes);
}

static void step(struct sim_nodes *nodes)
{
    const struct state *state = newest(nodes);
    bool settling = nodes->net->settling;
    if (state == NULL || nodes->busy)
        return;
    if (nodes->dropping != 0) {
        if (participants_find(&state->participants, nodes->dropping) != NULL)
            send_admin(nodes, NODE_DROP, nodes->dropping);
        else
            nodes->dropping = 0;
        return;
    }
    const struct participant_info *leaving = decommissioning(state);
    if (settling) {
        if (leaving != NULL && drops_decommissioned_nodes(nodes) &&
            move_replica_count(state, leaving->node) == 0)
            drop(nodes, leaving->node);
        return;
    }
    if (nodes->net->options->mutant == MUTANT_DROPS_REPLICAS && chance(nodes, 200))
        drop_unchecked(nodes, &state->participants.list[0]);
    if (sim_net_changes_replication(nodes->net) && chance(nodes, 500)) {
        change_replication(nodes);
    } else if (leaving == NULL && chance(nodes, 150)) {
        add(nodes);
    } else if (leaving == NULL && chance(nodes, 400) && state->participants.count > 0) {
        uint64_t at = sim_world_below(&nodes->net->world, state->participants.count);
        nodes->net->result->decommissions++;
        send_admin(nodes, NODE_DECOMMISSION, state->participants.list[at].node);
    } else if (leaving != NULL && move_replica_count(state, leaving->node) == 0) {
        if (chance(nodes, 600))
            drop(nodes, leaving->node);
    } else if (leaving != NULL && chance(nodes, 40)) {
        nodes->net->result->recommissions++;
        send_admin(nodes, NODE_RECOMMISSION, leaving->node);
    }
}

static void on_timer(void *data)
{
    struct sim_nodes *nodes = data;
    struct sim_world *world = &nodes->net->world;
    if (nodes->net->settling)
        return;
    step(nodes);
    sim_world_after(world, sim_world_between(world, 20 * 1000, STEP_US_MAX), on_timer, nodes, NULL);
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
    /* Skip some seeds that wipe a participant: a wipe requires that no replica lags, which is rare
     * during moves. */
    if (nodes->net->options->seed % 8 != 2)
        sim_world_after(&nodes->net->world, STEP_US_MAX, on_timer, nodes, NULL);
}

static void on_move_timer(void *data)
{
    struct sim_nodes *nodes = data;
    struct sim_world *world = &nodes->net->world;
    const struct sim_participant *from =
        &nodes->participants[sim_world_below(world, nodes->net->layout.participants)];
    tablet_id tablets[SIM_TABLES * SIM_BUCKETS];
    if (nodes->net->settling)
        return;
    uint32_t count =
        from->up ? tablet_set_list(from->core.tablets, 0, tablets, SIM_TABLES * SIM_BUCKETS) : 0;
    const tablet_id tablet = count > 0 ? tablets[sim_world_below(world, count)] : 0;
    for (unsigned i = 0; i < nodes->net->participant_count && tablet != 0;
         i++) /* the log accepts at most one */
        if (nodes->participants[i].epoch != 0)
            sim_participant_assign(&nodes->participants[i], tablet);
    sim_world_after(world, sim_world_below(world, STEP_US_MAX / 2), on_move_timer, nodes, NULL);
}

void sim_nodes_start_moves(struct sim_nodes *nodes)
{
    if (nodes->net->options->seed % 4 == 1)
        on_move_timer(nodes);
}

void sim_nodes_settle(struct sim_nodes *nodes)
{
    step(nodes);
}

bool sim_nodes_are_settled(const struct sim_nodes *nodes)
{
    const struct state *state = newest(nodes);
    return !nodes->busy && nodes->dropping == 0 && state != NULL &&
           !(drops_decommissioned_nodes(nodes) && decommissioning(state) != NULL);
}
