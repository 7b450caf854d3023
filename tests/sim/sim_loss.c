/* SPDX-License-Identifier: Apache-2.0 */
/* Copies go, and an operator lets go of them. */
#include "tests/sim/sim_loss.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/sim_check_lost.h"
#include "tests/sim/sim_setup.h"

enum { LOOK_US_MAX = 500 * 1000, PATIENCE_US_MAX = 3 * 1000 * 1000, SETTLE_US = 500 * 1000 };

/* He speaks of whatever comes to his mind, lost or not. */
static bool is_hasty(const struct sim_loss *loss)
{
    return loss->net->options->seed % 16 == 4 || loss->net->options->seed % 32 == 10;
}

/* Also of those that are silent: they count as having nothing. */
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

/* ---- the loss ---- */

/* Every participant that has a replica of one tablet loses all its data, or all of them but one:
 * that one may be behind. Some keep theirs, but nobody may rely on it any more. */
static void strike(struct sim_loss *loss)
{
    struct sim_world *world = &loss->net->world;
    bool single = sim_net_has_single_copies(loss->net);
    const struct state *state = newest(loss);
    const struct table *table =
        state == NULL ? NULL
                      : table_of(state, single ? 0 : (unsigned)sim_world_below(world, SIM_TABLES));
    if (table == NULL || table->visible == 0)
        return;
    const struct tablet *tablet = table->tablets[sim_world_below(world, table->bucket_count)];
    unsigned spared = REPLICAS_MAX;
    if (!single && chance(loss, 400))
        spared = (unsigned)sim_world_below(world, tablet->replica_count);
    unsigned wiped = 0, doubted = 0; /* bits of node ids */
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (i != spared && tablet->replicas[i].node != 0 &&
            loss->net->here[tablet->replicas[i].node - 1])
            *(chance(loss, 700) ? &wiped : &doubted) |= 1u << tablet->replicas[i].node;
    sim_check_struck(loss->check, wiped, forces(loss));
    for (unsigned i = 0; i < SIM_PARTICIPANTS; i++)
        if ((wiped >> loss->participants[i].node & 1) != 0)
            sim_participant_wipe(&loss->participants[i]);
        else if ((doubted >> loss->participants[i].node & 1) != 0)
            sim_participant_doubt(&loss->participants[i]);
    loss->struck = true;
    loss->ask_us = world->now_us + sim_world_between(world, 1000, PATIENCE_US_MAX);
    loss->net->result->disasters++;
    loss->net->result->wipes += (unsigned)__builtin_popcount(wiped);
}

/* ---- his word ---- */

static void on_declared(void *data, int err, struct slice head)
{
    struct sim_loss *loss = data;
    (void)head;
    loss->asking = false;
    loss->net->result->declared += err == 0;
    loss->net->result->not_lost += err != 0;
    sim_world_trace(&loss->net->world, "declare lost t%u ended err=%d", loss->number, err);
}

/* Planted: he says that nothing was kept, without a look at what participants have. */
static void declare_all(struct sim_loss *loss, const struct table *table)
{
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        for (uint32_t k = 0; k < table->bucket_count; k++) {
            struct command command = {.type = COMMAND_DECLARE_LOST,
                                      .lost = {.tablet = table->tablets[k]->id}};
            if (sim_coordinator_leads(loss->coordinators[i]) &&
                tablet_healthy(table->tablets[k]) == 0)
                sim_coordinator_admin(loss->coordinators[i], &command);
        }
}

static bool has_lost(const struct table *table)
{
    for (uint32_t i = 0; i < table->bucket_count; i++)
        if (tablet_healthy(table->tablets[i]) == 0)
            return true;
    return false;
}

/* The next table that has no good copy of something; a hasty one does not look. */
static void declare(struct sim_loss *loss, bool hasty)
{
    const struct state *state = newest(loss);
    for (unsigned i = 0; state != NULL && !loss->asking && i < SIM_TABLES; i++) {
        loss->number = (loss->number + 1) % SIM_TABLES;
        const struct table *table = table_of(state, loss->number);
        if (table == NULL || (!hasty && !has_lost(table)))
            continue;
        if (loss->net->options->mutant == MUTANT_DECLARES_ALL) {
            declare_all(loss, table);
            return;
        }
        loss->asking = true;
        sim_world_trace(&loss->net->world, "declare lost t%u", loss->number);
        sim_setup_declare_lost(loss->net, loss->coordinators, loss->number, forces(loss),
                               on_declared, loss);
    }
}

static void on_look(void *data)
{
    struct sim_loss *loss = data;
    struct sim_world *world = &loss->net->world;
    if (loss->net->quiet)
        return;
    if (is_hasty(loss) && chance(loss, 500))
        declare(loss, true);
    else if (loss->struck && world->now_us >= loss->ask_us)
        declare(loss, false);
    else if (!loss->struck && sim_net_loses_copies(loss->net) && chance(loss, 250))
        strike(loss);
    sim_world_after(world, sim_world_between(world, 20 * 1000, LOOK_US_MAX), on_look, loss, NULL);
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
    if (sim_net_loses_copies(loss->net) || is_hasty(loss))
        sim_world_after(&loss->net->world, LOOK_US_MAX, on_look, loss, NULL);
}

void sim_loss_settle(struct sim_loss *loss)
{
    uint64_t now = loss->net->world.now_us;
    if (!loss->struck || now < loss->ask_us)
        return;
    loss->ask_us = now + SETTLE_US;
    declare(loss, false);
}
