/* SPDX-License-Identifier: Apache-2.0 */
/* Drives a memory_archive in virtual time. */
#include "tests/sim/sim_archive.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "coordinator/archive/timeline_scan.h"
#include "coordinator/archive/txn_rows.h"
#include "coordinator/archive/txn_search.h"

enum { SLOTS = 16, STEP_US_MAX = 30000, FAULT_PERMILLE = 50, TXNS_MAX = 4 * SIM_LOADS_MAX };

struct sim_archive {
    struct sim_net *net;
    struct memory_archive memory;
    struct memory_operation *performed[SLOTS]; /* and not yet completed */
    struct txn *fetched[TXNS_MAX];             /* by id, for sim_archive_txn */
    bool begun[TXNS_MAX];                      /* load leases skip ids */
};

static int draw_fault(struct sim_net *net)
{
    return net->options->inject_faults && !net->settling &&
                   sim_world_chance(&net->world, FAULT_PERMILLE)
               ? TG_TIMEOUT
               : 0;
}

static void complete(struct sim_archive *archive, unsigned slot, int err)
{
    struct memory_operation *operation = archive->performed[slot];

    archive->performed[slot] = NULL;
    if (operation != NULL)
        memory_archive_complete(operation, err);
}

static void step(void *data)
{
    struct sim_archive *archive = data;
    struct sim_world *world = &archive->net->world;

    for (unsigned i = 0; i < SLOTS; i++) {
        if (archive->performed[i] != NULL) {
            if (sim_world_chance(world, 400))
                complete(archive, i, draw_fault(archive->net));
        } else if ((archive->performed[i] = memory_archive_next(&archive->memory)) != NULL) {
            if (draw_fault(archive->net) != 0)
                complete(archive, i, TG_UNREACHABLE);
            else
                memory_archive_perform(&archive->memory, archive->performed[i]);
        }
    }
    sim_world_after(world, sim_world_between(world, 1, STEP_US_MAX), step, archive, NULL);
}

struct sim_archive *sim_archive_open(struct sim_net *net)
{
    struct sim_archive *archive = calloc(1, sizeof *archive);

    TG_CHECK(archive != NULL);
    archive->net = net;
    memory_archive_init(&archive->memory);
    if (!sim_net_has_archive_table(net))
        step(archive);
    return archive;
}

void sim_archive_close(struct sim_archive *archive)
{
    archive->net->result->archive_reads = archive->memory.reads;
    memory_archive_close(&archive->memory);
    for (unsigned i = 0; i < TXNS_MAX; i++)
        txn_copy_free(archive->fetched[i]);
    free(archive);
}

struct memory_archive *sim_archive_memory(struct sim_archive *archive)
{
    return &archive->memory;
}

void sim_archive_cancel(struct sim_archive *archive)
{
    for (unsigned i = 0; i < SLOTS; i++)
        complete(archive, i, TG_CANCELED);
    memory_archive_run(&archive->memory, TG_CANCELED);
}

static void keep_copy(void *data, int err, const char *error, const struct txn *txn)
{
    (void)error;
    TG_CHECK(err == 0);
    *(struct txn **)data = txn != NULL ? txn_copy(txn) : NULL;
}

void sim_archive_note_txns(struct sim_archive *archive, const struct state *state)
{
    for (txn_id id = 0; (id = txn_ids_next(&state->txns.by_id, id + 1)) < TXNS_MAX;)
        archive->begun[id] = true;
}

const struct txn *sim_archive_find(struct sim_archive *archive, const struct state *state,
                                   txn_id id)
{
    if (!state_txn_is_evicted(state, id))
        return txn_table_find(&state->txns, id);
    TG_CHECK(id < TXNS_MAX);
    if (!archive->begun[id])
        return NULL;
    if (archive->fetched[id] == NULL) {
        struct txn_query query = {.kind = TXN_SEARCH_ID, .id = id, .limit = 1};
        struct memory_archive view = archive->memory; /* the same rows, with a queue of its own */

        view.pending = NULL;
        txn_search(&view.store, state, &query, keep_copy, &archive->fetched[id]);
        memory_archive_run(&view, 0);
    }
    return archive->fetched[id];
}

const struct txn *sim_archive_txn(struct sim_archive *archive, const struct state *state, txn_id id)
{
    const struct txn *txn = sim_archive_find(archive, state, id);

    if (txn == NULL && state_txn_is_evicted(state, id) && archive->begun[id])
        sim_net_fail(archive->net, "transaction %lu was evicted but is not in the archive", id);
    return txn;
}

struct timeline_check {
    struct sim_net *net;
    table_id table;
    version_t expected;
};

static bool check_instant(void *data, const struct instant *instant)
{
    struct timeline_check *check = data;
    version_t version = instant_find_table(instant, check->table)->version;

    if (instant->txn_state == TXN_VISIBLE && version != check->expected--)
        sim_net_fail(check->net, "the timeline of table %lu has version %lu out of order",
                     check->table, version);
    return true;
}

static void check_timeline_end(void *data, int err, const char *error)
{
    const struct timeline_check *check = data;

    if (err != 0 || check->expected != 0)
        sim_net_fail(check->net, "the timeline of table %lu ends before version %lu: %s",
                     check->table, check->expected, error);
}

void sim_archive_check_timelines(struct sim_archive *archive, const struct state *state)
{
    struct memory_archive view = archive->memory;

    view.pending = NULL;
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next) {
        if (table->db == SYSTEM_DB_ID)
            continue;
        struct timeline_check check = {archive->net, table->id,
                                       table->dropped ? 0 : table->visible};
        struct timeline_scan scan = {.timeline = timeline_of_table(table->id),
                                     .to_us = UINT64_MAX,
                                     .archive = &view.store,
                                     .clock = clock_system(),
                                     .deadline_ms = UINT64_MAX,
                                     .visit = check_instant,
                                     .done = check_timeline_end,
                                     .data = &check};

        timeline_scan_start(&scan, &state->timeline);
        memory_archive_run(&view, 0);
    }
}
