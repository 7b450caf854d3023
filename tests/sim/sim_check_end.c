/* SPDX-License-Identifier: Apache-2.0 */
/* Final checks, run after faults have stopped and the cluster has settled. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/snapshot/snapshot.h"
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/rebucket.h"
#include "coordinator/machine/state/recycle_bin.h"
#include "coordinator/machine/state/replication.h"
#include "participant/storage/store/lmdb_txn.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/tablet/changelog.h"
#include "tests/sim/sim_archive.h"
#include "tests/sim/sim_check_end.h"
#include "tests/sim/sim_check_model.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/sim_rot.h"

static const struct state *newest_state(const struct sim_check *check)
{
    struct sim_coordinator *newest = sim_coordinator_newest(check->coordinators);
    return newest == NULL ? NULL : sim_coordinator_state(newest);
}

/* Whether all member coordinators have the same applied index. */
static bool have_applied_all(const struct sim_check *check, const struct state *state)
{
    struct sim_coordinator *newest = sim_coordinator_newest(check->coordinators);
    const struct coordinators *list = &state->coordinators;
    for (uint32_t i = 0; i < list->count; i++) {
        struct sim_coordinator *coordinator = check->coordinators[list->list[i].id - 1];
        if (sim_coordinator_state(coordinator) == NULL ||
            sim_coordinator_applied(coordinator) != sim_coordinator_applied(newest))
            return false;
    }
    return list->count > 0;
}

/* Whether decommissioning participants are empty and every tablet has its target replica count. */
static bool have_moved_all(const struct state *state)
{
    const struct participants *participants = &state->participants;
    for (uint32_t i = 0; i < participants->count; i++)
        if (participants->list[i].decommissioning &&
            move_replica_count(state, participants->list[i].node) > 0)
            return false;
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next)
        if (!tablet->table->purged &&
            (replication_is_changing(tablet) ||
             __builtin_popcount(tablet_all(tablet)) != tablet->table->replication))
            return false;
    return true;
}

static unsigned domain_bit(const struct sim_check *check, node_id node)
{
    return 1u << sim_net_domain(check->net, sim_node(node - 1));
}

tablet_id sim_check_crowded_tablet(const struct sim_check *check, bool with_archive)
{
    const struct state *state = newest_state(check);
    unsigned available = 0;
    if (state == NULL)
        return 0;
    for (uint32_t i = 0; i < state->participants.count; i++)
        if (!state->participants.list[i].decommissioning)
            available |= domain_bit(check, state->participants.list[i].node);
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next) {
        unsigned used = 0;
        for (unsigned slots = tablet_all(tablet); slots != 0; slots &= slots - 1)
            used |= domain_bit(check, tablet->replicas[__builtin_ctz(slots)].node);
        const bool shares_domain =
            __builtin_popcount(used) < __builtin_popcount(tablet_all(tablet));
        const bool is_checked =
            !tablet->table->purged && (with_archive || tablet->table->db != SYSTEM_DB_ID);
        if (is_checked && shares_domain && (available & ~used) != 0)
            return tablet->id;
    }
    return 0;
}

uint64_t sim_check_moves(const struct sim_check *check)
{
    const struct state *state = newest_state(check);
    return state == NULL ? 0 : state->catalog.moves;
}

bool sim_check_is_settled(const struct sim_check *check)
{
    const struct state *state = newest_state(check);
    const struct table *first = sim_check_find_table(check, 0);
    return state != NULL && first != NULL && rebucket_action(first) == NULL &&
           state->txns.open.first == NULL && state->txns.publishing.first == NULL &&
           state->catalog.lagging_count == 0 &&
           recycle_bin_next_expiry(&state->catalog) == UINT64_MAX &&
           coordinators_changing(&state->coordinators) == NULL && have_applied_all(check, state) &&
           have_moved_all(state);
}

/* Traces lagging replicas and unpublished transactions. */
static void trace_lagging(struct sim_check *check, const struct state *state)
{
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next)
        for (unsigned i = 0; tablet_lagging(tablet) != 0 && i < tablet->replica_count; i++) {
            const struct replica *replica = &tablet->replicas[i];
            if (replica->node == 0)
                continue;
            sim_world_trace(
                &check->net->world,
                "tablet=%lu node=%u behind=%d catching=%d behind_version=%lu missed=%lu "
                "written_from=%lu bound=%lu touched=%lu",
                (unsigned long)tablet->id, replica->node, replica->lagging, replica->catching_up,
                (unsigned long)replica->first_missing, (unsigned long)replica->last_missing,
                (unsigned long)replica->written_from,
                (unsigned long)tablet_set_last(check->participants[replica->node - 1].core.tablets,
                                               tablet->id),
                tablet->touched_count == 0
                    ? 0
                    : (unsigned long)tablet->touched[tablet->touched_count - 1]);
        }
    for (const struct txn *txn = state->txns.publishing.first; txn != NULL; txn = txn->next) {
        sim_world_trace(&check->net->world, "publishing txn=%lu state=%s", (unsigned long)txn->id,
                        txn_state_name((enum txn_state)txn->state));
        for (uint32_t i = 0; i < txn->publish_count; i++)
            sim_world_trace(&check->net->world, "  tablet=%lu version=%lu prev=%lu confirmed=%x",
                            (unsigned long)txn->publish[i].tablet,
                            (unsigned long)txn->tables[txn->publish[i].table_index].version,
                            (unsigned long)txn->publish[i].prev, txn->publish[i].confirmed);
        for (uint32_t i = 0; i < txn->load_count; i++)
            for (uint32_t k = 0; k < txn->loads[i].tablet_count; k++)
                sim_world_trace(&check->net->world, "  load rowset=%lu tablet=%lu sealed=%x",
                                (unsigned long)txn->loads[i].rowset,
                                (unsigned long)txn->loads[i].tablets[k].tablet,
                                txn->loads[i].tablets[k].sealed);
    }
}

static void report_unsettled(struct sim_check *check)
{
    const struct state *state = newest_state(check);
    char text[256] = "";
    size_t at = 0;
    if (state == NULL) {
        sim_net_fail(check->net, "no coordinator is running");
        return;
    }
    for (const struct tablet *tablet = state->catalog.tablets;
         tablet != NULL && at + 64 < sizeof text; tablet = tablet->hh.next)
        if (tablet_lagging(tablet) != 0 || replication_is_changing(tablet) ||
            __builtin_popcount(tablet_all(tablet)) > tablet->table->replication)
            at += (size_t)snprintf(text + at, sizeof text - at, " %lu behind=%x catching=%x",
                                   (unsigned long)tablet->id, tablet_lagging(tablet),
                                   tablet_catching_up(tablet));
    trace_lagging(check, state);
    for (uint32_t i = 0; i < state->participants.count && at + 64 < sizeof text; i++)
        if (state->participants.list[i].decommissioning)
            at += (size_t)snprintf(text + at, sizeof text - at,
                                   "; draining participant %u has %u replicas",
                                   state->participants.list[i].node,
                                   move_replica_count(state, state->participants.list[i].node));
    const struct coordinator_record *changing = coordinators_changing(&state->coordinators);
    if (changing != NULL)
        at += (size_t)snprintf(text + at, sizeof text - at, "; coordinator %lu has status %d",
                               (unsigned long)changing->id, changing->status);
    sim_net_fail(
        check->net, "the cluster did not settle: %u open, %u publishing, first txn %lu; tablets:%s",
        state->txns.open.count, state->txns.publishing.count,
        state->txns.publishing.first == NULL ? 0 : (unsigned long)state->txns.publishing.first->id,
        text);
}

/* All replicas of a tablet must have the same digest chain. */
static void check_replicas(struct sim_check *check, const struct table *table)
{
    for (uint32_t bucket = 0; bucket < table->tablet_count; bucket++) {
        const struct tablet *tablet = table->tablets[bucket];
        struct digest first = {{0}};
        node_id node = 0; /* the source of `first` */
        for (unsigned i = 0; i < tablet->replica_count; i++) {
            struct version_map map;
            struct digest chain;
            if (tablet->replicas[i].node == 0)
                continue;
            tablet_set_snapshot(check->participants[tablet->replicas[i].node - 1].core.tablets,
                                tablet->id, &map);
            TG_CHECK(version_map_chain(&map, UINT64_MAX, &chain) == 0);
            version_map_close(&map);
            if (node == 0) {
                first = chain;
                node = tablet->replicas[i].node;
            } else if (!digest_equal(&first, &chain))
                sim_net_fail(check->net, "tablet %lu differs between participants %u and %u",
                             (unsigned long)tablet->id, node, tablet->replicas[i].node);
        }
    }
}

bool sim_check_replicas(struct sim_check *check)
{
    if (!sim_check_is_settled(check)) {
        report_unsettled(check);
        return false;
    }
    const struct state *state = newest_state(check);
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        check_replicas(check, table);
    return true;
}

static void check_as_of(struct sim_check *check)
{
    for (uint32_t i = 0; i < check->as_of_count; i++) {
        const struct check_as_of *read = &check->as_of[i];
        version_t expected = sim_check_version_at(check, read->table, read->us);
        if (expected != read->version)
            sim_net_fail(check->net, "table %lu as of %lu returned version %lu, expected %lu",
                         (unsigned long)read->table, (unsigned long)read->us,
                         (unsigned long)read->version, (unsigned long)expected);
    }
}

/* A feed may list a dropped tablet only if a later restore returns it. */
static void check_returned(struct sim_check *check, const struct check_table *model)
{
    uint64_t awaited = 0;
    for (version_t v = 0; v < model->count; v++)
        awaited = (awaited | model->versions[v].listed_dropped) & model->versions[v].dropped;
    if (awaited != 0)
        sim_net_fail(check->net, "a feed of table %lu listed the dropped tablets %lx", model->id,
                     awaited);
}

/* ---- clients ---- */

/* A commit must be ordered after everything acknowledged before it was requested. */
static void check_order(struct sim_check *check, const struct sim_history *history)
{
    for (uint32_t i = 0; i < check->table_count && history->txn != 0; i++)
        for (version_t v = 1; v <= check->tables[i].count; v++)
            if (check->tables[i].versions[v - 1].txn == history->txn &&
                v <= sim_floor_of(&history->floors, check->tables[i].id))
                sim_net_fail(check->net,
                             "%s got version %lu, but a later version was already acknowledged",
                             history->label, (unsigned long)v);
}

static void check_history(struct sim_check *check, const struct state *state,
                          const struct sim_history *history)
{
    const struct txn *txn = sim_archive_txn(check->net->archive, state, history->txn);
    enum txn_state outcome = txn == NULL ? TXN_UNKNOWN : (enum txn_state)txn->state;
    if ((history->reported & OUTCOME_COMMITTED) != 0 && outcome != TXN_VISIBLE)
        sim_net_fail(check->net, "%s was reported committed but is %s", history->label,
                     txn_state_name(outcome));
    if ((history->reported & OUTCOME_ABORTED) != 0 && history->txn != 0 && outcome != TXN_ABORTED &&
        outcome != TXN_UNKNOWN)
        sim_net_fail(check->net, "%s was reported aborted but is %s", history->label,
                     txn_state_name(outcome));
    if (history->discarded != 0 &&
        sim_archive_txn(check->net->archive, state, history->discarded) != NULL)
        sim_net_fail(check->net, "%s started over, but its leased id %lu has begun", history->label,
                     history->discarded);
    if (history->commit_us == 0 && !history->deduplicated && outcome == TXN_VISIBLE)
        sim_net_fail(check->net, "%s is visible but no commit was requested", history->label);
    if (!history->deduplicated)
        check_order(check, history);
}

static bool reuses_expired_label(const struct state *state, const struct txn *txn,
                                 const struct txn *earlier)
{
    return txn->begin_elapsed_ms >= earlier->final_elapsed_ms + state->limits.label_reuse_ms;
}

/* A load that got FINISHED must be for the table of the earlier one, and be told its version. */
static void check_finished(struct sim_check *check, const struct state *state,
                           const struct sim_history *retry, const struct sim_history *earlier)
{
    if (!retry->deduplicated || earlier->deduplicated || retry->txn != earlier->txn ||
        earlier->kind == SIM_MULTI)
        return;
    const struct txn *txn = sim_archive_txn(check->net->archive, state, earlier->txn);
    if (retry->table != earlier->table ||
        (txn != NULL && retry->stored_version != txn->tables[0].version))
        sim_net_fail(check->net, "%s got FINISHED for another table or version", retry->label);
}

static void check_labels(struct sim_check *check, const struct state *state,
                         const struct sim_history *history, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t k = i + 1; k < count; k++) {
            if (history[i].label_number != history[k].label_number)
                continue;
            check_finished(check, state, &history[k], &history[i]);
            const struct txn *one = sim_archive_txn(check->net->archive, state, history[i].txn);
            const struct txn *other = sim_archive_txn(check->net->archive, state, history[k].txn);
            if (one != NULL && other != NULL && one != other && one->state == TXN_VISIBLE &&
                other->state == TXN_VISIBLE && !reuses_expired_label(state, one, other) &&
                !reuses_expired_label(state, other, one))
                sim_net_fail(check->net, "%s is visible twice: transactions %lu and %lu",
                             history[i].label, (unsigned long)one->id, (unsigned long)other->id);
        }
}

void sim_check_end(struct sim_check *check, const struct sim_clients *clients)
{
    uint32_t count;
    const struct sim_history *history = sim_clients_history(clients, &count);
    struct cluster_sim_result *result = check->net->result;
    if (!sim_check_replicas(check))
        return;
    const struct state *state = newest_state(check);
    for (uint32_t i = 0; i < state->coordinators.count; i++) {
        uint64_t id = state->coordinators.list[i].id;
        if (state_hash(sim_coordinator_state(check->coordinators[id - 1])) != state_hash(state))
            sim_net_fail(check->net, "the final state of coordinator %lu differs",
                         (unsigned long)id);
    }
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next) {
        if (table->committed != table->visible)
            sim_net_fail(check->net, "%s: version %lu is committed and %lu visible", table->name,
                         (unsigned long)table->committed, (unsigned long)table->visible);
        if (table->db != SYSTEM_DB_ID)
            check_returned(check, sim_check_table(check, table->id));
        result->versions += table->visible;
    }
    check->ended = true;
    check_as_of(check);
    check_labels(check, state, history, count);
    for (uint32_t i = 0; i < count; i++) {
        check_history(check, state, &history[i]);
        const struct txn *txn = sim_archive_txn(check->net->archive, state, history[i].txn);
        result->visible += txn != NULL && txn->state == TXN_VISIBLE;
        result->committed += (history[i].reported & OUTCOME_COMMITTED) != 0;
        result->aborted += (history[i].reported & OUTCOME_ABORTED) != 0;
        result->refused += history[i].reported == OUTCOME_REFUSED;
        result->abandoned +=
            history[i].kind == SIM_ABANDONED && history[i].reported == OUTCOME_UNKNOWN;
        result->unknown +=
            history[i].kind != SIM_ABANDONED && history[i].reported == OUTCOME_UNKNOWN;
    }
    result->loads = count;
    result->archived = state->txns.evicted;
    sim_archive_check_deletions(check->net->archive, state);
    sim_archive_check_timelines(check->net->archive, state);
}

/* ---- leaks ---- */

static const struct tablet *final_tablet(const struct sim_check *check, node_id node, tablet_id id)
{
    const struct state *state = newest_state(check);
    const struct tablet *tablet = catalog_tablet(&state->catalog, id);
    return tablet != NULL && !tablet->table->purged && tablet_slot(tablet, node) >= 0 ? tablet
                                                                                      : NULL;
}

/* Whether the changelog refers to the rowset and has no copy of it in a pack. A corrupt pack that
 * nothing has read yet may refer to any. */
static bool is_bound(const struct sim_check *check, struct sim_participant *participant,
                     tablet_id tablet, rowset_id rowset)
{
    struct tablet_state state;
    struct changelog_cursor cursor;
    bool found = false;
    if (final_tablet(check, participant->node, tablet) == NULL)
        return false;
    tablet_set_state(participant->core.tablets, tablet, &state);
    changelog_open_stored(&cursor, &state, 0, UINT64_MAX);
    while (!found && changelog_next(&cursor))
        for (uint32_t i = 0; i < cursor.entry.rowset_count && !found; i++)
            found = cursor.entry.rowsets[i].rowset == rowset &&
                    (cursor.packed == NULL || cursor.packed->kind != ENTRY_EMBEDDED);
    if (changelog_close(&cursor) == TG_CORRUPT && participant->has_rot)
        found = true;
    tablet_state_close(&state);
    return found;
}

/* Every pack must be in its tablet's series and have a version that is not trimmed. */
static void check_packs(struct sim_check *check, struct sim_participant *participant)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    TG_CHECK(lmdb_txn_read(&participant->core.store->meta, &txn) == 0 &&
             lmdb_cursor_open(&cursor, &txn, participant->core.store->db_pack));
    while (lmdb_cursor_next(&cursor)) {
        uint64_t key[4]; /* tablet, series, last version, offset */
        struct version_map map;
        TG_CHECK(store_key_parse(cursor.key, 4, key) == 0);
        tablet_set_snapshot(participant->core.tablets, key[0], &map);
        if (key[1] != map.checkpoint.series || key[2] <= map.checkpoint.trimmed ||
            key[2] > map.checkpoint.version)
            sim_net_fail(check->net,
                         "participant %u leaked the pack of tablet %lu up to version %lu",
                         participant->node, key[0], key[2]);
        version_map_close(&map);
    }
    lmdb_cursor_close(&cursor);
    lmdb_txn_abort(&txn);
}

/* Every key, prefixed by (tablet, rowset), must belong to a bound rowset or to a run. */
static void check_keys(struct sim_check *check, struct sim_participant *participant,
                       struct lmdb_env *env, MDB_dbi database, const char *what)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    TG_CHECK(lmdb_txn_read(env, &txn) == 0);
    if (lmdb_cursor_open(&cursor, &txn, database)) {
        while (lmdb_cursor_next(&cursor)) {
            uint64_t key[2];
            TG_CHECK(store_key_parse(slice_of(cursor.key.data, sizeof key), 2, key) == 0);
            if (!is_run_part(key[1]) && !is_bound(check, participant, key[0], key[1]))
                sim_net_fail(check->net, "participant %u leaked a %s of rowset %lu tablet %lu",
                             participant->node, what, (unsigned long)key[1], (unsigned long)key[0]);
        }
        lmdb_cursor_close(&cursor);
    }
    lmdb_txn_abort(&txn);
}

/* Metadata is read only at startup and by the scrubber, so repair is required only for seeds that
 * enable scrubbing. */
static void check_records(struct sim_check *check, struct sim_participant *participant,
                          tablet_id tablet)
{
    version_t missing = sim_rot_first_corrupt(participant, tablet);
    if (missing != 0 && check->net->options->seed % 4 == 3)
        sim_net_fail(check->net, "participant %u has corrupt metadata for tablet %lu, version %lu",
                     participant->node, (unsigned long)tablet, (unsigned long)missing);
}

static void check_leaks_of(struct sim_check *check, struct sim_participant *participant)
{
    struct store *store = participant->core.store;
    txn_id staged[4];
    uint32_t count;
    tablet_id tablets[CHECK_TABLES_MAX * SIM_BUCKETS];
    TG_CHECK(rowset_drop_list(store, 0, staged, 4, &count) == 0);
    if (count > 0)
        sim_net_fail(check->net, "participant %u still has staged rowsets of transaction %lu",
                     participant->node, (unsigned long)staged[0]);
    count = tablet_set_list(participant->core.tablets, 0, tablets, CHECK_TABLES_MAX * SIM_BUCKETS);
    for (uint32_t i = 0; i < count; i++) {
        check_records(check, participant, tablets[i]);
        if (final_tablet(check, participant->node, tablets[i]) == NULL)
            sim_net_fail(check->net,
                         "participant %u still has tablet %lu, which was dropped or moved",
                         participant->node, (unsigned long)tablets[i]);
    }
    check_packs(check, participant);
    check_keys(check, participant, &store->meta, store->db_rowset, "record");
    for (int i = 0; i < BLOCK_CLASSES; i++)
        check_keys(check, participant, &store->blocks[i], store->db_block[i], "block");
}

void sim_check_leaks(struct sim_check *check)
{
    for (unsigned i = 0; i < check->net->participant_count; i++)
        if (check->net->participant_present[i])
            check_leaks_of(check, &check->participants[i]);
}

/* ---- runs ---- */

/* Whether the tablet has a manifest that lists `part`, or any manifest if `part` is 0. */
static bool is_listed(struct sim_participant *participant, tablet_id tablet, rowset_id part)
{
    struct tablet_state state;
    tablet_set_state(participant->core.tablets, tablet, &state);
    const struct manifest *manifest = state.manifest;
    bool found = part == 0 && manifest != manifest_empty();
    for (uint32_t i = 0; i < manifest->run_count && !found; i++)
        found = manifest->runs[i].newest.id == part || manifest->runs[i].history.id == part;
    tablet_state_close(&state);
    return found;
}

/* Keys start with `fields` numbers: the tablet and, if there are two, the part. */
static bool has_unlisted(struct sim_participant *participant, struct lmdb_env *env,
                         MDB_dbi database, uint32_t fields)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    uint64_t key[2] = {0};
    bool found = false;
    TG_CHECK(lmdb_txn_read(env, &txn) == 0 && lmdb_cursor_open(&cursor, &txn, database));
    while (!found && lmdb_cursor_next(&cursor)) {
        TG_CHECK(store_key_parse(slice_of(cursor.key.data, fields * sizeof *key), fields, key) ==
                 0);
        found = (fields == 1 || is_run_part(key[1])) && !is_listed(participant, key[0], key[1]);
    }
    if (found)
        sim_world_trace(&participant->net->world, "unlisted tablet=%lu part=%lu", key[0], key[1]);
    lmdb_cursor_close(&cursor);
    lmdb_txn_abort(&txn);
    return found;
}

const char *sim_check_runs(struct sim_participant *participant)
{
    struct store *store = participant->core.store;
    struct compactor_stats stats;
    compactor_stats(participant->core.compactor, &stats);
    if (stats.tablets > 0)
        return "did not finish compacting";
    if (has_unlisted(participant, &store->meta, store->db_manifest, 1))
        return "leaked a manifest";
    if (has_unlisted(participant, &store->meta, store->db_run, 2))
        return "leaked a run";
    if (has_unlisted(participant, &store->meta, store->db_summary, 2))
        return "leaked an index of a run";
    for (int i = 0; i < BLOCK_CLASSES; i++)
        if (has_unlisted(participant, &store->blocks[i], store->db_block[i], 2))
            return "leaked an extent of a run";
    return NULL;
}
