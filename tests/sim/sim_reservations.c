/* SPDX-License-Identifier: Apache-2.0 */
/* A reservation lasts at least its duration from when it was requested, unless a fault ends it. */
#include "tests/sim/sim_reservations.h"

#include "common/base/check.h"
#include "coordinator/leader/txn/reservations.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_check_lost.h"

enum { DURATION_MS_MAX = 1200, REST_US_MAX = 1000 * 1000 };

struct sim_reservations {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct msg_reserve request;
    uint64_t until_us;
    txn_id first_txn;  /* those before may be too close to their timeouts to wait */
    bool is_granted;   /* and not released */
    version_t checked; /* at first the last version before the grant */
};

static void send_request(struct sim_reservations *r, sim_call_done *done)
{
    struct buf header = BUF_INIT;

    msg_reserve_encode(&r->request, &header);
    sim_call_start(r->net, r->coordinators, SIM_CLIENT, MSG_RESERVE, &header, done, r);
}

static void reserve(void *data);

static void rest(void *data, int err, struct slice header)
{
    struct sim_world *world = &((struct sim_reservations *)data)->net->world;

    (void)err, (void)header;
    sim_world_after(world, sim_world_below(world, REST_US_MAX), reserve, data, NULL);
}

/* Half of the statements disappear without a release. */
static void end_statement(void *data)
{
    struct sim_reservations *r = data;

    r->is_granted = false;
    r->request.release = true;
    if (sim_world_below(&r->net->world, 2) == 0)
        send_request(r, rest);
    else
        rest(r, 0, slice_of(NULL, 0));
}

static void on_reserved(void *data, int err, struct slice header)
{
    struct sim_reservations *r = data;
    const struct sim_coordinator *newest = sim_coordinator_newest(r->coordinators);
    const struct table *table =
        newest != NULL
            ? catalog_table_by_id(&sim_coordinator_state(newest)->catalog, r->request.table)
            : NULL;
    struct msg_reserve_reply reply;

    r->is_granted =
        table != NULL && err == 0 && msg_reserve_reply_decode(header, &reply) == 0 && reply.granted;
    r->checked = table != NULL ? table->committed : 0;
    r->net->result->reservations += r->is_granted;
    sim_world_after(&r->net->world, sim_world_below(&r->net->world, DURATION_MS_MAX * 1000),
                    end_statement, r, NULL);
}

static void reserve(void *data)
{
    struct sim_reservations *r = data;
    struct sim_world *world = &r->net->world;
    const struct table *table = sim_check_find_table(r->net->check, sim_net_pick_table(r->net));

    if (r->net->settling)
        return;
    if (table == NULL) {
        rest(r, 0, slice_of(NULL, 0));
        return;
    }
    r->request =
        (struct msg_reserve){.id = r->request.id + 1,
                             .node = 1,
                             .user = "root",
                             .label = "update",
                             .table = table->id,
                             .duration_ms = (uint32_t)sim_world_between(world, 1, DURATION_MS_MAX)};
    r->until_us = world->now_us + r->request.duration_ms * UINT64_C(1000);
    r->first_txn = sim_coordinator_state(sim_coordinator_newest(r->coordinators))->next_txn;
    send_request(r, on_reserved);
}

void sim_reservations_start(struct sim_net *net, struct sim_coordinator **coordinators)
{
    net->reservations = tg_must_calloc(1, sizeof *net->reservations);
    *net->reservations = (struct sim_reservations){.net = net, .coordinators = coordinators};
    reserve(net->reservations);
}

void sim_reservations_check(struct sim_reservations *r, const struct state *state)
{
    const struct table *table = catalog_live_table(&state->catalog, r->request.table);

    if (r->net->options->inject_faults || !r->is_granted || r->net->world.now_us >= r->until_us)
        return;
    while (table != NULL && r->checked < table->committed) {
        const struct txn *txn = sim_check_version_txn(r->net, state, table, ++r->checked);

        if (txn != NULL && txn->id >= r->first_txn && txn->load_count > 0 && !txn->two_phase &&
            txn->timeout_ms > RESERVATION_MARGIN_MS + DURATION_MS_MAX)
            sim_net_fail(r->net, "load %s committed while its table was reserved", txn->label);
    }
}
