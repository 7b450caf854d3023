/* SPDX-License-Identifier: Apache-2.0 */
/* Initialization, timestamps and the transaction low-water mark. */
#include "coordinator/machine/state/state.h"

#include "common/catalog/row_ttl.h"
#include "common/proto/earlier_release.h"
#include "common/types/time_zone.h"

#include <malloc.h>
#include <string.h>

#include "common/base/checksum.h"

#include "common/base/log.h"

void state_init(struct state *state)
{
    *state = (struct state){.feature_level = FEATURE_LEVEL_MIN,
                            .txn_low_water = 1,
                            .next_db = 1,
                            .next_table = 1,
                            .next_partition = 1,
                            .next_tablet = 1,
                            .next_txn = 1,
                            .next_rowset = 1,
                            .participants = {.next_epoch = 1}};
    state->limits = (struct state_limits){.running_txns_per_db_max = 10000,
                                          .unpublished_per_table_max = 1000,
                                          .label_memory_max = UINT64_C(64) * 1024 * 1024,
                                          .label_keep_ms = UINT64_C(12) * 3600 * 1000,
                                          .precommit_timeout_ms = UINT64_C(3600) * 1000,
                                          .prepare_timeout_ms = UINT64_C(259200) * 1000};
}

void state_close(struct state *state)
{
    txn_table_close(&state->txns);
    aborted_loads_close(&state->aborted_loads);
    catalog_close(&state->catalog);
    timeline_close(&state->timeline);
    record_close(users_record, &state->users);
    record_close(jobs_record, &state->jobs);
    record_close(name_history_record, &state->names);
    record_close(load_leases_record, &state->load_leases);
    record_close(id_skips_record, &state->txn_skips);
    memset(state, 0, sizeof *state);
}

uint64_t state_take_time(struct state *state)
{
    uint64_t time = state->batch_next_us++;
    if (time > state->timestamp_us)
        state->timestamp_us = time;
    return time;
}

_Static_assert(TABLE_TABLETS_MAX * sizeof(struct tablet) < STATE_GROWTH_MAX / 3 * 2,
               "the rest is for columns, partitions and indexes");

static uint64_t unfinished_bytes(const struct txn_list *list)
{
    uint64_t bytes = 0;
    for (const struct txn *txn = list->first; txn != NULL; txn = txn->next) {
        bytes += sizeof *txn + strlen(txn->label) + txn->table_count * sizeof *txn->tables +
                 txn->publish_count * sizeof *txn->publish;
        for (const struct txn_load *load = txn->loads;
             load != NULL && load < txn->loads + txn->load_count; load++)
            bytes += sizeof *load + load->tablet_count * sizeof *load->tablets +
                     load->commit_options.revert.partition_count * sizeof(struct revert_partition) +
                     malloc_usable_size(load->commit_options.files) +
                     malloc_usable_size(load->commit_options.partitions); /* without reading it */
    }
    return bytes;
}

static uint64_t users_bytes(const struct users *users)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < users->count; i++)
        bytes += sizeof(struct user) + users->list[i].grant_count * sizeof(struct grant);
    return bytes;
}

uint64_t state_bytes(const struct state *state)
{
    return catalog_bytes(&state->catalog) + state->timeline.bytes + state->txns.finished_bytes +
           label_filter_bytes(&state->txns.evicted_labels) + unfinished_bytes(&state->txns.open) +
           unfinished_bytes(&state->txns.publishing) + users_bytes(&state->users) +
           jobs_bytes(&state->jobs) + state->names.count * sizeof *state->names.list;
}

uint32_t state_tablets_max(const struct state *state)
{
    return state->limits.tablets_max != 0 ? state->limits.tablets_max : TABLETS_DEFAULT_MAX;
}

uint32_t state_tables_max(const struct state *state)
{
    uint32_t tables = state_tablets_max(state) / TABLE_COST_TABLETS;
    return tables < TABLES_MAX ? tables : TABLES_MAX;
}

/* The read epoch counts recoveries. Should it pass a multiple in small steps,
 * that only voids the participants' points until their next heartbeat. */
static struct log_point applied_point(const struct state *state)
{
    return (struct log_point){
        .cluster = checksum64(state->cluster_uuid, strlen(state->cluster_uuid)),
        .recoveries = state->read_epoch / RECOVER_SKIPPED_IDS,
        .closed_us = state->timestamp_us,
        .since_us = state->gaps.count > 0 ? state->gaps.list[0].before_us : 0};
}

struct log_point state_log_point(const struct state *state)
{
    if (!state_is_formed(state))
        return (struct log_point){0};
    return applied_point(state);
}

bool state_lacks_point(const struct state *state, const struct log_point *point)
{
    const struct log_point own = applied_point(state);
    uint64_t since_us;

    if (point->cluster != own.cluster || point->recoveries < own.recoveries)
        return false;
    return log_point_is_after(point, &own) ||
           (log_gaps_since(&state->gaps, point->closed_us, &since_us) &&
            since_us != point->since_us);
}

bool state_lacks_version(const struct state *state, tablet_id id, version_t version)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, id);

    /* After a recovery, replicas keep the versions whose loss the operator has accepted. */
    if (version == 0 || state->read_epoch >= RECOVER_SKIPPED_IDS)
        return false;
    return tablet != NULL ? version > tablet->table->committed : id >= state->next_tablet;
}

/* Each leader begins after a gap of its own, also two of the same term. The points tell until both logs have
 * another gap, and the hashes from then on. */
bool state_has_diverged(const struct state *state, const struct log_point *point,
                        uint64_t gaps_hash)
{
    const struct log_point own = applied_point(state);

    if (point->cluster != own.cluster || point->recoveries != own.recoveries ||
        point->closed_us > own.closed_us)
        return false;
    return state_lacks_point(state, point) ||
           (point->since_us == own.since_us && gaps_hash != log_gaps_hash(&state->gaps));
}

bool state_is_other_cluster(const struct state *state, const struct log_point *point)
{
    return point->cluster != 0 && point->cluster != applied_point(state).cluster;
}

bool state_txn_is_evicted(const struct state *state, txn_id id)
{
    return id != 0 && id < state->next_txn && txn_table_find(&state->txns, id) == NULL &&
           load_leases_find_open(&state->load_leases, id) == NULL;
}

static bool is_finished(const struct txn *txn)
{
    return txn == NULL || txn->state == TXN_ABORTED || txn->confirmed;
}

/* Amortized constant time: each id is passed only once. */
void state_raise_low_water(struct state *state)
{
    const struct load_leases *leases = &state->load_leases;
    const txn_id limit = leases->count > 0 ? leases->list[0].first_txn : state->next_txn;

    while (state->txn_low_water < limit &&
           is_finished(txn_table_find(&state->txns, state->txn_low_water))) {
        txn_id next = state->txn_low_water + 1;
        if (next < limit) /* COMMAND_RECOVER leaves a large gap */
            next = txn_ids_next(&state->txns.by_id, next);
        state->txn_low_water = next < limit ? next : limit;
    }
}

/* A clone stages rowsets of long finished transactions until it can bind them. So on a node with a
 * lagging replica only aborted rowsets are garbage; the rest is collected after the repair. */
bool state_staged_is_garbage(const struct state *state, txn_id id, bool may_be_clone)
{
    const struct txn *txn = id < state->next_txn ? txn_table_find(&state->txns, id) : NULL;
    if (id >= state->next_txn || (txn != NULL && txn->state == TXN_ABORTED))
        return id < state->next_txn;
    if (txn != NULL && id >= state->txn_low_water)
        return false;
    if (load_leases_find_open(&state->load_leases, id) != NULL)
        return false;
    return !may_be_clone;
}

bool txn_has_publish_quorum(const struct state *state, const struct txn *txn, const uint8_t *bound,
                            bool one_is_enough)
{
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        const struct txn_publish_tablet *publish = &txn->publish[i];
        if (txn->tables[publish->table_index].purged || publish->lost)
            continue;
        const struct tablet *tablet = catalog_tablet(&state->catalog, publish->tablet);
        if (!tablet_published(tablet, (uint8_t)(publish->confirmed | bound[i]), one_is_enough))
            return false;
    }
    return true;
}

int state_check_replay_level(uint32_t level, struct tg_errmsg *msg)
{
    /* data_dir_open has checked the stored log, so this is from a leader, whose level has risen. */
    return earlier_release_check_replay(level, true, msg);
}

int state_check_node_level(const struct state *state, uint32_t level, struct tg_errmsg *msg)
{
    if (!state_is_formed(state) || level >= state->feature_level)
        return 0;
    return tg_fail(
        msg, TG_REFUSED,
        "the cluster is at feature level %u, but the node supports at most %u; upgrade it",
        state->feature_level, level);
}

int state_require_level(const struct state *state, uint32_t level, const char *what,
                        struct tg_errmsg *msg)
{
    if (level <= state->feature_level)
        return 0;
    return tg_fail(msg, TG_UNSUPPORTED,
                   "%s needs feature level %u, but the cluster is at level %u; upgrade all nodes, "
                   "prepare the writers as the upgrade guide says, and remove hold_feature_level "
                   "from the coordinators",
                   what, level, state->feature_level);
}

struct table_zones state_table_zones(const struct state *state, const struct table *table)
{
    struct table_zones zones;

    memcpy(zones.cluster, state->time_zone, sizeof zones.cluster);
    row_ttl_zone(&table->schema.ttl, zones.table);
    if (zones.table[0] == '\0')
        strcpy(zones.table, dynamic_properties_zone(&table->dynamic));
    if (zones.table[0] == '\0' && row_ttl_sequence_defaults_to_now(&table->schema))
        strcpy(zones.table, TIME_ZONE_LEGACY);
    return zones;
}
