/* SPDX-License-Identifier: Apache-2.0 */
/* Drives a memory_archive in virtual time. */
#include "tests/sim/sim_archive.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "coordinator/leader/archive/timeline_scan.h"
#include "coordinator/leader/archive/txn_rows.h"
#include "coordinator/leader/archive/txn_search.h"
#include "coordinator/machine/state/archive_expiry.h"
#include "coordinator/machine/state/horizon.h"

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
    archive->net->result->archive_deletions = archive->memory.deleted_rows;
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
        view.view = MEMORY_ALL_ROWS;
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

static bool is_readable(const struct table *table, version_t version)
{
    return table != NULL && !table->purged && version != 0 &&
           horizon_check(table, version, false, NULL) != TG_EXPIRED;
}

struct lookup {
    txn_id wanted;
    int err;
    bool found;
};

static void on_looked_up(void *data, int err, const char *error, const struct txn *txn)
{
    struct lookup *lookup = data;

    (void)error;
    lookup->err = err;
    for (; txn != NULL; txn = txn->older_label)
        lookup->found |= txn->id == lookup->wanted;
}

static bool is_found(struct sim_archive *archive, const struct state *state, const struct txn *txn,
                     enum txn_search_kind kind)
{
    struct txn_query query = {
        .kind = kind, .id = txn->id, .db = txn->db, .limit = kind == TXN_SEARCH_ID ? 1 : TXNS_MAX};
    struct memory_archive view = archive->memory;
    struct lookup lookup = {.wanted = txn->id};

    snprintf(query.label, sizeof query.label, "%s", txn->label);
    view.pending = NULL;
    txn_search(&view.store, state, &query, on_looked_up, &lookup);
    memory_archive_run(&view, 0);
    if (lookup.err != 0)
        sim_net_fail(archive->net, "the lookup of transaction %lu failed", txn->id);
    return lookup.found;
}

void sim_archive_check_deletions(struct sim_archive *archive, const struct state *state)
{
    for (txn_id id = 1; archive->memory.deleted_rows > 0 && id < state->next_txn; id++) {
        const struct txn *txn = sim_archive_find(archive, state, id);

        if (txn == NULL || txn->db == SYSTEM_DB_ID)
            continue;
        const bool by_id = is_found(archive, state, txn, TXN_SEARCH_ID);
        if (is_found(archive, state, txn, TXN_SEARCH_LABEL) && by_id)
            continue;
        bool is_needed = archive_check_missing(state, id, NULL) != TG_EXPIRED ||
                         !txn_has_expired(txn, state->elapsed_ms, SIM_ARCHIVE_KEEP_MS);
        for (uint32_t i = 0; i < txn->table_count; i++)
            is_needed |= is_readable(catalog_table_by_id(&state->catalog, txn->tables[i].table),
                                     txn->tables[i].version);
        if (is_needed)
            sim_net_fail(archive->net, "transaction %lu was deleted, but has not expired", id);
    }
}

struct timeline_check {
    struct sim_net *net;
    const struct table *table;
    version_t expected;
    bool may_have_gaps; /* the rest of the timeline has expired */
    uint64_t expired_us;
};

static void skip_expired(struct timeline_check *check, version_t down_to)
{
    while (check->may_have_gaps && check->expected > down_to &&
           !is_readable(check->table, check->expected))
        check->expected--;
}

static bool check_instant(void *data, const struct instant *instant)
{
    struct timeline_check *check = data;
    version_t version = instant_find_table(instant, check->table->id)->version;

    check->may_have_gaps = instant->completed_us <= check->expired_us;
    if (instant->txn_state != TXN_VISIBLE)
        return true;
    skip_expired(check, version);
    if (version != check->expected--)
        sim_net_fail(check->net, "the timeline of table %lu has version %lu out of order",
                     check->table->id, version);
    return true;
}

static void check_timeline_end(void *data, int err, const char *error)
{
    struct timeline_check *check = data;

    check->may_have_gaps = check->expired_us != 0;
    skip_expired(check, 0);
    if (err != 0 || check->expected != 0)
        sim_net_fail(check->net, "the timeline of table %lu ends before version %lu: %s",
                     check->table->id, check->expected, error);
}

void sim_archive_check_timelines(struct sim_archive *archive, const struct state *state)
{
    struct memory_archive view = archive->memory;

    view.pending = NULL;
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next) {
        if (table->db == SYSTEM_DB_ID)
            continue;
        struct timeline_check check = {.net = archive->net,
                                       .table = table,
                                       .expected = table->purged ? 0 : table->visible,
                                       .expired_us = state->timeline.expired_us};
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
