/* SPDX-License-Identifier: Apache-2.0 */
/* Building, checking and searching partition maps. */
#include "common/catalog/partition.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/base/search.h"

static bool validate_range(void *record)
{
    const struct partition_range *range = record;
    return slice_compare(buf_slice(&range->from), buf_slice(&range->to)) < 0;
}

static bool validate_partition(void *record)
{
    const struct partition *partition = record;
    for (uint32_t i = 1; i < partition->truncation_count; i++)
        if (partition->truncations[i - 1] >= partition->truncations[i])
            return false;
    for (uint32_t i = 0; i < partition->gap_count; i++) {
        const struct partition_gap *gap = &partition->gaps[i];
        if (gap->dropped >= gap->restored || gap->dropped <= (i > 0 ? gap[-1].restored : 0))
            return false;
    }
    return true;
}

RECORD_DEFINE(partition_ranges, PARTITION_RANGES_FIELDS, );
RECORD_DEFINE(partition_gap, PARTITION_GAP_FIELDS, );
RECORD_DEFINE(partition_range, PARTITION_RANGE_FIELDS, .validate = validate_range);
RECORD_DEFINE(clustering, CLUSTERING_FIELDS, );
RECORD_DEFINE(partition, PARTITION_FIELDS, .validate = validate_partition, .skip_unknown = true);
RECORD_DEFINE(partition_map, PARTITION_MAP_FIELDS, .skip_unknown = true);

/* ---- Building ---- */

struct partition_map partition_map_like(const struct partition_map *map)
{
    struct partition_map empty = *map;
    empty.count = 0;
    empty.list = NULL;
    return empty;
}

void partition_map_close(struct partition_map *map)
{
    record_close(partition_map_record, map);
}

/* Makes room for one more element. Decoded arrays record no capacity, so the allocator is asked;
 * realloc may copy even if the size is unchanged, which would make appending quadratic. */
static void *grow(void *array, uint32_t count, size_t size)
{
    size_t bytes = count == 0 ? size : size << (32 - __builtin_clz(count));

    return malloc_usable_size(array) >= bytes ? array : realloc(array, bytes);
}

int partition_add_range(struct partition *partition, struct slice from, struct slice to)
{
    struct partition_range *ranges =
        grow(partition->ranges, partition->range_count, sizeof *ranges);
    if (ranges == NULL)
        return TG_NOMEM;
    partition->ranges = ranges;
    struct partition_range *range = &ranges[partition->range_count++];
    *range = (struct partition_range){0};
    buf_append(&range->from, from.data, from.len);
    buf_append(&range->to, to.data, to.len);
    return range->from.err != 0 ? range->from.err : range->to.err;
}

int partition_add_gap(struct partition *partition, struct partition_gap gap)
{
    struct partition_gap *gaps = grow(partition->gaps, partition->gap_count, sizeof *gaps);
    if (gaps == NULL)
        return TG_NOMEM;
    partition->gaps = gaps;
    gaps[partition->gap_count++] = gap;
    return 0;
}

int partition_add_value(struct partition *partition, struct slice key)
{
    if (partition_add_range(partition, key, key) != 0)
        return TG_NOMEM;
    struct buf *to = &partition->ranges[partition->range_count - 1].to;
    buf_append_u8(to, PARTITION_KEY_END);
    return to->err;
}

struct partition *partition_map_append(struct partition_map *map, const struct partition *from)
{
    struct partition *list = grow(map->list, map->count, sizeof *list);
    if (list == NULL)
        return NULL;
    map->list = list;
    struct partition *copy = &list[map->count++];
    *copy = (struct partition){.id = from->id, .bucket_count = from->bucket_count};
    memcpy(copy->name, from->name, sizeof copy->name);
    if (map->count > 1)
        copy->first_tablet = copy[-1].first_tablet + copy[-1].bucket_count;
    for (uint32_t i = 0; i < from->range_count; i++)
        if (partition_add_range(copy, buf_slice(&from->ranges[i].from),
                                buf_slice(&from->ranges[i].to)) != 0)
            return NULL;
    return copy;
}

/* ---- Checks ---- */

/* Returns the types that the column should have had, or NULL. */
static const char *expected_types(const struct partition_map *map, uint8_t kind)
{
    if (kind == TYPE_DATE || kind == TYPE_DATETIME)
        return kind == TYPE_DATE && map->unit != PERIOD_NONE && map->unit < PERIOD_DAY
                   ? "a DATETIME"
                   : NULL;
    if (map->unit != PERIOD_NONE)
        return "a DATE or DATETIME";
    if (kind >= TYPE_TINYINT && kind <= TYPE_LARGEINT)
        return NULL;
    if (map->kind == PARTITION_RANGE)
        return "an integer, DATE or DATETIME";
    return kind == TYPE_BOOLEAN || kind == TYPE_CHAR || kind == TYPE_VARCHAR
               ? NULL
               : "an integer, BOOLEAN, DATE, DATETIME, CHAR or VARCHAR";
}

int partition_map_check_columns(const struct partition_map *map, const struct schema *schema,
                                struct tg_errmsg *msg)
{
    bool has_unit = map->unit != PERIOD_NONE;

    if (map->kind == PARTITION_NONE ? map->column_count > 0 || map->automatic
                                    : map->column_count == 0)
        return tg_fail(msg, TG_INVALID, "PARTITION BY needs RANGE or LIST, and columns");
    if (has_unit != (map->automatic && map->kind == PARTITION_RANGE) ||
        (has_unit && map->column_count != 1))
        return tg_fail(msg, TG_INVALID, "AUTO PARTITION BY RANGE needs date_trunc(column, 'unit')");
    for (uint32_t i = 0; i < map->column_count; i++) {
        if (map->columns[i] >= schema->column_count)
            return tg_fail(msg, TG_INVALID, "a partition column does not exist");
        const struct schema_column *column = &schema->columns[map->columns[i]];
        const char *expected = expected_types(map, column->type.kind);
        if (expected != NULL)
            return tg_fail(msg, TG_INVALID, "partition column '%s' must be %s", column->name,
                           expected);
        /* Otherwise two rows with the same key could be in different tablets. */
        if (schema->key_model != KEY_DUPLICATE && !column->is_key)
            return tg_fail(msg, TG_INVALID, "partition column '%s' must be a key column",
                           column->name);
    }
    return 0;
}

bool partition_map_is_valid(const struct partition_map *map, const struct schema *schema,
                            uint32_t tablet_count)
{
    uint32_t tablets = 0;

    for (uint32_t i = 0; i < map->count; i++) {
        const struct partition *partition = &map->list[i];
        if (partition->first_tablet != tablets || (i > 0 && partition[-1].id >= partition->id) ||
            (partition->range_count == 0) != (map->kind == PARTITION_NONE))
            return false;
        tablets += partition->bucket_count;
    }
    return tablets == tablet_count && partition_map_check_columns(map, schema, NULL) == 0;
}

/* ---- Lookups ---- */

struct partition *partition_by_name(const struct partition_map *map, const char *name)
{
    for (uint32_t i = 0; i < map->count; i++)
        if (map->list[i].dropped == 0 && strcasecmp(map->list[i].name, name) == 0)
            return &map->list[i];
    return NULL;
}

static int compare_id(const void *id, const void *partition)
{
    return compare_u64(id, &((const struct partition *)partition)->id);
}

struct partition *partition_by_id(const struct partition_map *map, partition_id id)
{
    return map->count == 0 ? NULL
                           : bsearch(&id, map->list, map->count, sizeof *map->list, compare_id);
}

static const struct partition *name_at(const struct partition_names *names, uint32_t at)
{
    return &names->map->list[names->order[at]];
}

/* The first position that is not below the name, or with `past`, the first above it. */
static uint32_t seek_name(const struct partition_names *names, const char *name, bool past)
{
    uint32_t at;

    BINARY_SEARCH(at, names->count, strcasecmp(name_at(names, at)->name, name) < (past ? 1 : 0));
    return at;
}

static void update_names(struct partition_names *names)
{
    TG_CHECK(names->map->count <= sizeof names->order / sizeof *names->order);
    for (; names->count < names->map->count; names->count++) {
        const struct partition *partition = &names->map->list[names->count];
        const uint32_t at = seek_name(names, partition->name, partition->dropped != 0);

        memmove(names->order + at + 1, names->order + at,
                (names->count - at) * sizeof *names->order);
        names->order[at] = (uint16_t)names->count;
    }
}

static bool has_name_at(const struct partition_names *names, uint32_t at, const char *name)
{
    return at < names->count && strcasecmp(name_at(names, at)->name, name) == 0;
}

struct partition *partition_names_find(struct partition_names *names, const char *name)
{
    update_names(names);
    const uint32_t at = seek_name(names, name, false);
    return has_name_at(names, at, name) && name_at(names, at)->dropped == 0
               ? &names->map->list[names->order[at]]
               : NULL;
}

int partition_names_select(struct partition_names *names, const char *list, bool *named,
                           struct tg_errmsg *msg)
{
    int err = 0;

    update_names(names);
    for (const char *end = NULL; end == NULL || *end != '\0'; list = end + 1) {
        char name[NAME_BYTES + 1] = ""; /* a longer one matches nothing, even when cut to this */

        list += strspn(list, " `");
        size_t len = strcspn(list, ",");
        end = list + len;
        while (len > 0 && (list[len - 1] == ' ' || list[len - 1] == '`'))
            len--;
        memcpy(name, list, len < NAME_BYTES ? len : NAME_BYTES);
        uint32_t at = seek_name(names, name, false);
        if (err == 0 && !has_name_at(names, at, name))
            err = tg_fail(msg, TG_INVALID, "Unknown partition '%.*s'", (int)len, list);
        for (; has_name_at(names, at, name) && !named[names->order[at]]; at++)
            named[names->order[at]] = true;
    }
    return err;
}

int partition_map_select(const struct partition_map *map, const char *names, bool *named,
                         struct tg_errmsg *msg)
{
    return partition_names_select(&(struct partition_names){.map = map}, names, named, msg);
}

bool partition_overlaps(const struct partition *partition, struct slice from, struct slice to)
{
    for (uint32_t i = 0; i < partition->range_count; i++)
        if (slice_compare(buf_slice(&partition->ranges[i].from), to) < 0 &&
            slice_compare(from, buf_slice(&partition->ranges[i].to)) < 0)
            return true;
    return partition->range_count == 0;
}

bool partition_overlaps_any(const struct partition *partition, const struct buf *bounds,
                            uint32_t count)
{
    for (uint32_t i = 0; i < partition->range_count && count > 0; i++) {
        const struct partition_range *range = &partition->ranges[i];
        uint32_t at; /* the first range that ends above the partition's start */

        BINARY_SEARCH(at, count / 2,
                      slice_compare(buf_slice(&bounds[2 * at + 1]), buf_slice(&range->from)) <= 0);
        if (at < count / 2 && slice_compare(buf_slice(&bounds[2 * at]), buf_slice(&range->to)) < 0)
            return true;
    }
    return partition->range_count == 0;
}

bool partition_ranges_overlap(const struct partition_ranges *ranges,
                              const struct partition *partition)
{
    for (uint32_t i = 0; i < partition->range_count; i++) {
        const struct slice from = buf_slice(&partition->ranges[i].from);
        const struct slice to = buf_slice(&partition->ranges[i].to);
        uint32_t at;

        BINARY_SEARCH(at, ranges->count, slice_compare(buf_slice(&ranges->list[at].to), from) <= 0);
        if (at < ranges->count && slice_compare(buf_slice(&ranges->list[at].from), to) < 0)
            return true;
    }
    return false;
}

bool partition_is_dropped_at(const struct partition *partition, version_t version)
{
    for (uint32_t i = 0; i < partition->gap_count; i++)
        if (partition->gaps[i].dropped <= version && version < partition->gaps[i].restored)
            return true;
    return partition->dropped != 0 && partition->dropped <= version;
}

bool partition_is_dropped_by(const struct partition *partition, version_t version)
{
    return partition_is_dropped_at(partition, version) &&
           !partition_is_dropped_at(partition, version - 1);
}

bool partition_exists_at(const struct partition *partition, version_t version)
{
    return partition->created <= version && !partition_is_dropped_at(partition, version);
}

bool partition_is_truncated_by(const struct partition *partition, version_t version)
{
    return partition->truncation_count > 0 &&
           bsearch(&version, partition->truncations, partition->truncation_count, sizeof version,
                   compare_u64) != NULL;
}

/* ---- The index ---- */

static int compare_entries(const void *a, const void *b)
{
    return slice_compare(((const struct partition_entry *)a)->from,
                         ((const struct partition_entry *)b)->from);
}

int partition_index_open(struct partition_index *index, const struct partition_map *map)
{
    size_t ranges = 0;

    for (uint32_t i = 0; i < map->count; i++)
        ranges += map->list[i].range_count;
    *index = (struct partition_index){.entries = calloc(ranges + 1, sizeof *index->entries)};
    if (index->entries == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct partition *partition = &map->list[i];
        for (uint32_t r = 0; partition->dropped == 0 && r < partition->range_count; r++)
            index->entries[index->count++] = (struct partition_entry){
                buf_slice(&partition->ranges[r].from), buf_slice(&partition->ranges[r].to), i};
    }
    qsort(index->entries, index->count, sizeof *index->entries, compare_entries);
    return 0;
}

void partition_index_close(struct partition_index *index)
{
    free(index->entries);
    *index = (struct partition_index){0};
}

uint32_t partition_index_seek(const struct partition_index *index, struct slice key)
{
    uint32_t at;

    BINARY_SEARCH(at, index->count, slice_compare(index->entries[at].to, key) <= 0);
    return at;
}

const struct partition_entry *partition_index_find(const struct partition_index *index,
                                                   struct slice key)
{
    uint32_t at = partition_index_seek(index, key);
    return at < index->count && slice_compare(index->entries[at].from, key) <= 0
               ? &index->entries[at]
               : NULL;
}

const struct partition_entry *partition_index_overlap(const struct partition_index *index,
                                                      const struct partition *partition)
{
    for (uint32_t i = 0; i < partition->range_count; i++) {
        const struct partition_range *range = &partition->ranges[i];
        uint32_t at = partition_index_seek(index, buf_slice(&range->from));
        if (at < index->count && slice_compare(index->entries[at].from, buf_slice(&range->to)) < 0)
            return &index->entries[at];
    }
    return NULL;
}

int partition_index_insert(struct partition_index *index, struct partition_entry entry)
{
    uint32_t at = partition_index_seek(index, entry.from);
    struct partition_entry *entries = grow(index->entries, index->count, sizeof *entries);

    if (entries == NULL)
        return TG_NOMEM;
    memmove(entries + at + 1, entries + at, (index->count++ - at) * sizeof *entries);
    entries[at] = entry;
    index->entries = entries;
    return 0;
}
