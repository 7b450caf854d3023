/* SPDX-License-Identifier: Apache-2.0 */
/* Unrecoverable data loss and declare-lost. */
#include "tests/sim/sim_loss.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/sim_check_lost.h"
#include "tests/sim/sim_setup.h"

enum { STEP_US_MAX = 500 * 1000, DECLARE_DELAY_US_MAX = 3 * 1000 * 1000, SETTLE_US = 500 * 1000 };

/* Whether the operator also runs declare-lost on healthy tables. */
static bool is_careless(const struct sim_loss *loss)
{
    return loss->net->options->seed % 16 == 4 || loss->net->options->seed % 32 == 10;
}

/* Whether the operator uses --force, which treats unreachable participants as empty. */
static bool forces(const struct sim_loss *loss)
{
    return sim_net_loses_copies(loss->net) && loss->net->options->seed / 32 % 3 == 1;
}

static bool chance(struct sim_loss *loss, unsigned permille)
{
    return sim_world_chance(&loss->net->world, permille);
}

static const struct state *newest(const struct sim_loss *loss)
{
    struct sim_coordinator *coordinator = sim_coordinator_newest(loss->coordinators);
    return coordinator == NULL ? NULL : sim_coordinator_state(coordinator);
}

static const struct table *table_of(const struct state *state, unsigned number)
{
    char name[NAME_BYTES];
    const struct database *database = catalog_database(&state->catalog, "db");
    snprintf(name, sizeof name, "t%u", number);
    return database == NULL ? NULL : catalog_table(database, name);
}

/* ---- injection ---- */

/* Hits all replicas of one tablet, or all but one (which may be lagging). Each participant is
 * either wiped or made to rejoin with unverified data. */
static void inject_loss(struct sim_loss *loss)
{
    struct sim_world *world = &loss->net->world;
    bool single = sim_net_has_single_copies(loss->net);
    const struct state *state = newest(loss);
    const struct table *table =
        state == NULL ? NULL
                      : table_of(state, single ? 0 : (unsigned)sim_world_below(world, SIM_TABLES));
    if (table == NULL || table->visible == 0)
        return;
    const struct tablet *tablet = table->tablets[sim_world_below(world, table->tablet_count)];
    unsigned spared = REPLICAS_MAX;
    if (!single && chance(loss, 400))
        spared = (unsigned)sim_world_below(world, tablet->replica_count);
    unsigned wiped = 0, unverified = 0; /* bitmasks of node ids */
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (i != spared && tablet->replicas[i].node != 0 &&
            loss->net->participant_present[tablet->replicas[i].node - 1])
            *(chance(loss, 700) ? &wiped : &unverified) |= 1u << tablet->replicas[i].node;
    sim_check_expect_loss(loss->check, wiped, forces(loss));
    for (unsigned i = 0; i < loss->net->participant_count; i++)
        if ((wiped >> loss->participants[i].node & 1) != 0)
            sim_participant_wipe(&loss->participants[i]);
        else if ((unverified >> loss->participants[i].node & 1) != 0)
            sim_participant_force_rejoin(&loss->participants[i]);
    loss->loss_injected = true;
    loss->declare_us = world->now_us + sim_world_between(world, 1000, DECLARE_DELAY_US_MAX);
    loss->net->result->data_losses++;
    loss->net->result->wipes += (unsigned)__builtin_popcount(wiped);
}

/* ---- declare-lost ---- */

static void on_declared(void *data, int err, struct slice header)
{
    struct sim_loss *loss = data;
    (void)header;
    loss->declaring = false;
    loss->net->result->declared += err == 0;
    loss->net->result->declare_refused += err != 0;
    sim_world_trace(&loss->net->world, "declare lost t%u ended err=%d", loss->number, err);
}

static void propose(struct sim_loss *loss, struct command command)
{
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_is_leader(loss->coordinators[i]))
            sim_coordinator_admin(loss->coordinators[i], &command);
}

/* MUTANT_DECLARES_ALL: declares everything lost without consulting the participants. Survivors are
 * soon healthy again, which would refuse the command, so it first marks them as lagging. */
static void declare_all(struct sim_loss *loss, const struct table *table)
{
    for (uint32_t k = 0; k < table->tablet_count; k++) {
        const struct tablet tablet = *table->tablets[k];
        for (unsigned i = 0; i < tablet.replica_count; i++)
            propose(loss, (struct command){.type = COMMAND_REPLICA_LACKS,
                                           .replica = {tablet.id, tablet.replicas[i].node, 1}});
        propose(loss, (struct command){.type = COMMAND_DECLARE_LOST, .lost.tablet = tablet.id});
    }
}

static bool has_lost(const struct table *table)
{
    for (uint32_t i = 0; i < table->tablet_count; i++)
        if (tablet_healthy(table->tablets[i]) == 0)
            return true;
    return false;
}

/* Runs declare-lost on the next table that lacks a healthy replica, or on any if `careless`. */
static void declare(struct sim_loss *loss, bool careless)
{
    const struct state *state = newest(loss);
    for (unsigned i = 0; state != NULL && !loss->declaring && i < SIM_TABLES; i++) {
        loss->number = (loss->number + 1) % SIM_TABLES;
        const struct table *table = table_of(state, loss->number);
        if (table == NULL || (!careless && !has_lost(table)))
            continue;
        if (loss->net->options->mutant == MUTANT_DECLARES_ALL && loss->loss_injected) {
            declare_all(loss, table);
            return;
        }
        loss->declaring = true;
        sim_world_trace(&loss->net->world, "declare lost t%u", loss->number);
        sim_setup_declare_lost(loss->net, loss->coordinators, loss->number, forces(loss),
                               on_declared, loss);
    }
}

static void on_timer(void *data)
{
    struct sim_loss *loss = data;
    struct sim_world *world = &loss->net->world;
    if (loss->net->settling)
        return;
    if (is_careless(loss) && chance(loss, 500))
        declare(loss, true);
    else if (loss->loss_injected && world->now_us >= loss->declare_us)
        declare(loss, false);
    else if (!loss->loss_injected && sim_net_loses_copies(loss->net) && chance(loss, 250))
        inject_loss(loss);
    sim_world_after(world, sim_world_between(world, 20 * 1000, STEP_US_MAX), on_timer, loss, NULL);
}

void sim_loss_init(struct sim_loss *loss, struct sim_net *net,
                   struct sim_coordinator **coordinators, struct sim_participant *participants,
                   struct sim_check *check)
{
    memset(loss, 0, sizeof *loss);
    loss->net = net;
    loss->coordinators = coordinators;
    loss->participants = participants;
    loss->check = check;
}

void sim_loss_start(struct sim_loss *loss)
{
    if (sim_net_loses_copies(loss->net) || is_careless(loss))
        sim_world_after(&loss->net->world, STEP_US_MAX, on_timer, loss, NULL);
}

void sim_loss_settle(struct sim_loss *loss)
{
    uint64_t now = loss->net->world.now_us;
    if (!loss->loss_injected || now < loss->declare_us)
        return;
    loss->declare_us = now + SETTLE_US;
    declare(loss, false);
}
