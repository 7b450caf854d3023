/* SPDX-License-Identifier: Apache-2.0 */
/* Adding partitions, and placing their replicas. */
#include "coordinator/machine/apply/partitions.h"

#include <inttypes.h>
#include <search.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/catalog/partition_key.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/kept_partitions.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/undo_ddl.h"
#include "coordinator/machine/state/partitions.h"

/* ---- Placement ---- */

static uint32_t count_zone(const uint8_t *zones, uint32_t count, uint8_t zone)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++)
        found += zones[i] == zone;
    return found;
}

/* Interleaves the zones (a b c a b c), so that a round-robin seldom has to skip a node. */
static void insert_node(struct placement *placement, node_id node, uint8_t zone)
{
    uint8_t *zones = placement->zones;
    uint32_t at = placement->count++;
    uint32_t rank = count_zone(zones, at, zone);
    for (; at > 0 && count_zone(zones, at - 1, zones[at - 1]) > rank; at--) {
        placement->nodes[at] = placement->nodes[at - 1];
        zones[at] = zones[at - 1];
    }
    placement->nodes[at] = node;
    zones[at] = zone;
}

void placement_add(const struct state *state, const node_id *nodes, uint32_t count,
                   struct placement *placement)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct participant_info *participant =
            participants_find(&state->participants, nodes[i]);
        bool is_new = participant != NULL && !participant->decommissioning;
        for (uint32_t j = 0; j < placement->count; j++)
            is_new = is_new && placement->nodes[j] != nodes[i];
        if (is_new)
            insert_node(placement, nodes[i], participants_zone(&state->participants, participant));
    }
    for (uint32_t i = 0; i < placement->count; i++)
        for (uint32_t j = 0; j < i; j++)
            placement->closeness[i][j] = placement->closeness[j][i] = participants_closeness(
                participants_find(&state->participants, placement->nodes[i]),
                participants_find(&state->participants, placement->nodes[j]));
}

int placement_check(const struct placement *placement, uint32_t replication, struct tg_errmsg *msg)
{
    if (placement->count < replication)
        return tg_fail(msg, TG_REFUSED,
                       "Failed to find enough backend, please check the replication num, "
                       "replication num: %u, available backends: %u; start or add a participant, "
                       "or set a lower replication_num",
                       replication, placement->count);
    return 0;
}

int placement_check_partition(const struct placement *placement, const struct table *table,
                              struct tg_errmsg *msg)
{
    const bool has_majority = placement->count > table->replication / 2u;

    return has_majority ? 0 : placement_check(placement, table->replication, msg);
}

static uint32_t gcd(uint32_t a, uint32_t b)
{
    return b == 0 ? a : gcd(b, a % b);
}

/* Places replicas round-robin, continuing where the previous tablet ended, so that the nodes' counts
 * differ by at most one. Whenever the same set of nodes recurs it is rotated by one, so that each
 * node is equally often the first replica, which reads prefer.
 *
 * A node is skipped if another zone, or else another host, has fewer replicas of the tablet. `placed`
 * counts the partition's replicas by node, so that a skipped node is preferred next time. */
static void place_replicas(uint64_t *turn, const struct placement *placement,
                           uint32_t placed[NODES_MAX], struct tablet *tablet)
{
    const uint32_t copies = MIN(tablet->table->replication, placement->count);
    TG_CHECK(copies > tablet->table->replication / 2u);
    tablet->replica_count = (uint8_t)copies;
    uint32_t round = placement->count / gcd(placement->count, copies); /* until a set recurs */
    uint64_t rotation = *turn / copies / round;
    uint8_t crowding[NODES_MAX] = {0};
    for (uint32_t i = 0; i < copies; i++) {
        uint64_t lowest = UINT64_MAX;
        size_t best = 0;
        for (uint32_t j = 0; j < placement->count; j++) {
            size_t at = (*turn + j) % placement->count;
            uint64_t cost = (uint64_t)crowding[at] << 32 | placed[at];
            if (cost < lowest && tablet_slot(tablet, placement->nodes[at]) < 0) {
                lowest = cost;
                best = at;
            }
        }
        tablet->replicas[(i + rotation) % copies].node = placement->nodes[best];
        for (uint32_t j = 0; j < placement->count; j++)
            crowding[j] += placement->closeness[best][j];
        placed[best]++;
    }
    *turn += copies;
}

/* ---- Adding ---- */

struct staging {
    const struct state *state;
    const struct table *table;
    const struct command_partitions *command;
    struct partition_map *staged;
    struct partition_names table_names, staged_names;
    struct partition_index index; /* of the table */
    struct partition_ranges kept;
    /* The staged ranges, as a tree of <search.h>: inserting into an index would move its entries.
     * They number their partitions after the table's. */
    void *tree;
    struct tg_errmsg *msg;
};

static bool name_is_taken(struct staging *s, const char *name)
{
    return partition_names_find(&s->table_names, name) != NULL ||
           partition_names_find(&s->staged_names, name) != NULL;
}

static int check_definition(const struct staging *s, const struct partition *partition)
{
    struct buf text = BUF_INIT;
    bool valid = partition_print_values(&s->table->partitions, &s->table->schema, partition, &text);

    buf_close(&text);
    if (!valid || (partition->less_than && s->table->partitions.kind != PARTITION_RANGE))
        return tg_fail(s->msg, TG_INVALID, "the values of partition '%s' do not fit table %s",
                       partition->name, s->table->name);
    if (partition->range_count > 0 &&
        (partition->name[0] == '\0' || strpbrk(partition->name, ", `") != NULL))
        return tg_fail(
            s->msg, TG_INVALID,
            "partition name '%s' must not be empty or contain commas, spaces or backquotes",
            partition->name);
    return 0;
}

/* Overlapping ranges are equal. */
static int compare_ranges(const void *a, const void *b)
{
    const struct partition_entry *x = a, *y = b;

    return slice_compare(x->to, y->from) <= 0 ? -1 : slice_compare(y->to, x->from) <= 0;
}

static const struct partition_entry *find_overlap(const struct staging *s,
                                                  const struct partition *partition)
{
    const struct partition_entry *overlap = partition_index_overlap(&s->index, partition);

    for (uint32_t i = 0; overlap == NULL && i < partition->range_count; i++) {
        const struct partition_entry range = {.from = buf_slice(&partition->ranges[i].from),
                                              .to = buf_slice(&partition->ranges[i].to)};
        struct partition_entry *const *found = tfind(&range, &s->tree, compare_ranges);

        overlap = found != NULL ? *found : NULL;
    }
    return overlap;
}

struct previous_search {
    struct slice limit;
    struct slice *highest; /* end of a range, at or below the limit */
};

/* Never matches, so the search passes the ranges on both sides of the limit. */
static int note_previous(const void *key, const void *node)
{
    const struct previous_search *search = key;
    const struct partition_entry *entry = node;

    if (slice_compare(entry->to, search->limit) > 0)
        return -1;
    if (slice_compare(entry->to, *search->highest) > 0)
        *search->highest = entry->to;
    return 1;
}

static void start_after_previous(const struct staging *s, struct partition_range *range)
{
    const struct slice to = buf_slice(&range->to);
    const uint32_t at = partition_index_seek(&s->index, to);
    struct slice previous = at > 0 ? s->index.entries[at - 1].to : slice_of(NULL, 0);

    (void)tfind(&(struct previous_search){to, &previous}, &s->tree, note_previous);
    if (previous.len == 0 || slice_equal(previous, to))
        return;
    buf_clear(&range->from);
    buf_append(&range->from, previous.data, previous.len);
    TG_CHECK_MEMORY(range->from.err == 0);
}

static int index_range(struct staging *s, uint32_t staged, struct partition_range *range)
{
    const struct partition_map *map = &s->table->partitions;
    const struct partition_entry *overlap =
        find_overlap(s, &(struct partition){.range_count = 1, .ranges = range});

    if (overlap != NULL) {
        uint32_t other = overlap->partition;
        return tg_fail(
            s->msg, TG_INVALID, "the values of partition '%s' overlap those of partition '%s'",
            s->staged->list[staged].name,
            other < map->count ? map->list[other].name : s->staged->list[other - map->count].name);
    }
    struct partition_entry *entry = tg_must_calloc(1, sizeof *entry);
    *entry = (struct partition_entry){buf_slice(&range->from), buf_slice(&range->to),
                                      map->count + staged};
    TG_CHECK_MEMORY(tsearch(entry, &s->tree, compare_ranges) != NULL);
    return 0;
}

static int stage(struct staging *s, const struct partition *given)
{
    struct partition named = *given;
    int err = check_definition(s, given);

    if (err != 0 || (s->command->automatic && find_overlap(s, given) != NULL))
        return err;
    if (s->command->automatic &&
        kept_check_partition(s->state, s->table, &s->kept, given, NULL) != 0)
        return 0; /* a load finds the range in its next plan, and filters the rows */
    for (partition_id n = s->state->next_partition + s->staged->count; name_is_taken(s, named.name);
         n++) {
        if (!s->command->automatic)
            return s->command->if_exists
                       ? 0
                       : tg_fail(s->msg, TG_EXISTS, "Duplicate partition name %s", given->name);
        snprintf(named.name, sizeof named.name, "%.43s_%" PRIu64, given->name, n);
    }
    if (named.bucket_count == 0)
        named.bucket_count =
            s->command->auto_buckets != 0 ? s->command->auto_buckets : s->table->default_buckets;
    struct partition *added = partition_map_append(s->staged, &named);
    TG_CHECK_MEMORY(added != NULL);
    if (given->less_than)
        start_after_previous(s, &added->ranges[0]);
    for (uint32_t i = 0; err == 0 && i < added->range_count; i++)
        err = index_range(s, s->staged->count - 1, &added->ranges[i]);
    return err != 0 ? err : kept_check_partition(s->state, s->table, &s->kept, added, s->msg);
}

int partitions_check_limits(const struct state *state, const struct table *table,
                            const struct partition_map *staged, struct tg_errmsg *msg)
{
    const struct partition *last = &staged->list[staged->count - 1];
    const struct partition_map *map = &table->partitions;
    uint32_t tablets = last->first_tablet + last->bucket_count;

    if (map->count + staged->count > PARTITIONS_MAX ||
        table->tablet_count + tablets > TABLE_TABLETS_MAX ||
        partitions_bytes(map) + partitions_bytes(staged) > PARTITIONS_BYTES_MAX)
        return tg_fail(
            msg, TG_LIMIT,
            "table %s would exceed %d partitions, %d tablets or %d bytes of partition values; use "
            "wider partitions or fewer buckets, or drop, purge and clean old partitions, which "
            "cannot be undone",
            table->name, PARTITIONS_MAX, TABLE_TABLETS_MAX, PARTITIONS_BYTES_MAX);
    if (HASH_CNT(hh, state->catalog.tablets) + tablets > state_tablets_max(state))
        return tg_fail(
            msg, TG_LIMIT,
            "too many tablets in the cluster (limit %u) to add %u to table %s; "
            "use fewer buckets, or raise max_tablets; or drop tables or partitions, purge the "
            "recycle bin and clean tables, which cannot be undone",
            state_tablets_max(state), tablets, table->name);
    return txn_check_state_size(state, msg);
}

int partitions_stage(const struct state *state, const struct table *table,
                     const struct command_partitions *command, struct partition_map *staged,
                     struct tg_errmsg *msg)
{
    struct staging s = {.state = state,
                        .table = table,
                        .command = command,
                        .staged = staged,
                        .table_names.map = &table->partitions,
                        .staged_names.map = staged,
                        .kept = kept_ranges(state, table),
                        .msg = msg};
    int err = 0;

    TG_CHECK_MEMORY(partition_index_open(&s.index, &table->partitions) == 0);
    for (uint32_t i = 0; i < staged->count; i++)
        for (uint32_t r = 0; err == 0 && r < staged->list[i].range_count; r++)
            err = index_range(&s, i, &staged->list[i].ranges[r]);
    for (uint32_t i = 0; err == 0 && i < command->partitions.count; i++)
        err = stage(&s, &command->partitions.list[i]);
    partition_index_close(&s.index);
    record_close(partition_ranges_record, &s.kept);
    tdestroy(s.tree, free);
    return err == 0 && staged->count > 0 ? partitions_check_limits(state, table, staged, msg) : err;
}

void partition_create(struct state *state, struct table *table, const struct partition *staged,
                      const struct placement *placement)
{
    struct partition *partition = partition_map_append(&table->partitions, staged);
    uint32_t placed[NODES_MAX] = {0};

    TG_CHECK_MEMORY(partition != NULL);
    TG_CHECK(partition->first_tablet == table->tablet_count);
    partition->id = state->next_partition++;
    partition->created = table->committed;
    table->tablets =
        tg_must_reallocarray(table->tablets, (size_t)table->tablet_count + partition->bucket_count,
                             sizeof(struct tablet *));
    for (uint32_t i = 0; i < partition->bucket_count; i++) {
        struct tablet *tablet = tg_must_calloc(1, sizeof *tablet);
        tablet->id = state->next_tablet++;
        tablet->table = table;
        tablet->partition = partition->id;
        tablet->bucket = i;
        tablet->chain_known = true;
        place_replicas(&state->participants.placement_cursor, placement, placed, tablet);
        table->tablets[table->tablet_count++] = tablet;
        catalog_add_tablet(&state->catalog, tablet);
    }
}

int partitions_find_table(const struct state *state, const struct command_partitions *command,
                          struct table **table, struct apply_result *result)
{
    result->table = command->table;
    *table = catalog_table_by_id(&state->catalog, command->table);
    if (!table_is_live(*table))
        return tg_fail(&result->msg, TG_NOT_FOUND, "table %" PRIu64 " was dropped", command->table);
    if ((*table)->partitions.kind == PARTITION_NONE)
        return tg_fail(&result->msg, TG_INVALID, "table %s is not partitioned", (*table)->name);
    if (command->dynamic_seq != 0 && command->dynamic_seq != (*table)->dynamic_seq)
        return tg_fail(&result->msg, TG_STALE, "the dynamic partition properties have changed");
    return 0;
}

/* Keeps the provisional partitions that the command asks for again: until the transactions that have begun
 * are over if a load asks, and otherwise for good. */
static void keep_provisional(const struct state *state, struct table *table,
                             const struct command_partitions *command, bool is_for_load)
{
    struct partition_names names = {.map = &table->partitions};
    struct partition_index index;

    TG_CHECK_MEMORY(partition_index_open(&index, &table->partitions) == 0);
    for (uint32_t i = 0; i < command->partitions.count; i++) {
        const struct partition *given = &command->partitions.list[i];
        const struct partition_entry *overlap =
            command->automatic ? partition_index_overlap(&index, given) : NULL;
        struct partition *found = overlap != NULL ? &table->partitions.list[overlap->partition]
                                                  : partition_names_find(&names, given->name);

        if (found != NULL && partition_is_provisional(found))
            found->wanted_below = is_for_load ? state->next_txn : 0;
    }
    partition_index_close(&index);
}

/* Takes no version and leaves the placement epoch alone, so open loads are not affected. */
int apply_partition_add(struct state *state, const struct command_partitions *command,
                        struct apply_result *result)
{
    struct placement placement = {0};
    struct partition_map staged = {0};
    struct table *table;
    int err = partitions_find_table(state, command, &table, result);

    if (err != 0)
        return err;
    placement_add(state, command->candidates, command->candidate_count, &placement);
    /* Loads must go on while a participant is down. Its replicas lag once they miss a write. */
    for (uint32_t i = 0; i < state->participants.count && placement.count < table->replication; i++)
        placement_add(state, &state->participants.list[i].node, 1, &placement);
    err = partitions_stage(state, table, command, &staged, &result->msg);
    if (err == 0 && staged.count > 0)
        err = placement_check_partition(&placement, table, &result->msg);
    const bool is_for_load =
        command->automatic && command->dynamic_seq == 0 && state_has(state, FEATURE_SAFE_DEFAULTS);
    if (err == 0)
        keep_provisional(state, table, command, is_for_load);
    for (uint32_t i = 0; err == 0 && i < staged.count; i++) {
        partition_create(state, table, &staged.list[i], &placement);
        if (is_for_load) {
            table->partitions.list[table->partitions.count - 1].wanted_below = state->next_txn;
            table->lacks_provisional = false;
        }
    }
    if (err == 0 && staged.count > 0 && !command->automatic)
        table_note_redefined(state, table);
    result->repeated = err == 0 && staged.count == 0;
    partition_map_close(&staged);
    return err;
}
