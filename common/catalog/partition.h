/* SPDX-License-Identifier: Apache-2.0 */
/* The partitions of a table, as the catalog, load plans and read points hold them.
 *
 * A row's partition key is the encoding (row_key.h) of its partition columns, and a partition is a
 * set of key ranges. No column's encoding starts with PARTITION_KEY_END, so that byte is MAXVALUE,
 * and the LIST value v is the range [v, v PARTITION_KEY_END). All functions are pure. */
#ifndef TG_COMMON_CATALOG_PARTITION_H
#define TG_COMMON_CATALOG_PARTITION_H

#include "common/catalog/schema.h"
#include "common/codec/record.h"

enum {
    PARTITIONS_MAX = 4096, /* of a table, including dropped ones that are still retained */
    PARTITION_COLUMNS_MAX = 16,
    DISTRIBUTION_COLUMNS_MAX = 64,
    PARTITION_VALUES_MAX = 4096,  /* of a LIST partition */
    PARTITION_RANGES_MAX = 16384, /* in a partition_ranges */
    PARTITION_KEY_BYTES_MAX = 1024,
    PARTITION_KEY_END = 0xFF
};

/* Stored: append only. A table without PARTITION BY has one partition at a time, without ranges. */
enum partition_kind { PARTITION_NONE, PARTITION_RANGE, PARTITION_LIST };
enum period_unit {
    PERIOD_NONE,
    PERIOD_SECOND,
    PERIOD_MINUTE,
    PERIOD_HOUR,
    PERIOD_DAY,
    PERIOD_WEEK,
    PERIOD_MONTH,
    PERIOD_QUARTER,
    PERIOD_YEAR
};

#define PARTITION_RANGE_FIELDS(F)                                                  \
    F(BUF(PARTITION_KEY_BYTES_MAX), from)   /* inclusive; empty for the minimum */ \
    F(BUF(PARTITION_KEY_BYTES_MAX + 1), to) /* exclusive */
RECORD_DECLARE(partition_range, PARTITION_RANGE_FIELDS);

/* A set of partition keys. The ranges ascend and do not overlap. */
#define PARTITION_RANGES_FIELDS(F) \
    F(LIST(INLINE(partition_range), count, PARTITION_RANGES_MAX), list)
RECORD_DECLARE(partition_ranges, PARTITION_RANGES_FIELDS);

/* A partition did not exist in the versions [dropped, restored). */
#define PARTITION_GAP_FIELDS(F) \
    F(UINT(version_t), dropped) \
    F(UINT(version_t), restored)
RECORD_DECLARE(partition_gap, PARTITION_GAP_FIELDS);

/* How far the bulk versions of a DUPLICATE partition are sorted (docs/guide/clustering.md). */
#define CLUSTERING_FIELDS(F)                                                                     \
    F(UINT(version_t), mark)      /* new reads take the bulk versions up to it in key order */   \
    F(UINT(uint64_t), read_epoch) /* the first whose reads carry that mark */                    \
    F(UINT(version_t), issued)    /* no read has a lower mark, so replicas may merge this far */ \
    F(UINT(uint64_t), loads)      /* versions that wrote it since clustering was last requested */
RECORD_DECLARE(clustering, CLUSTERING_FIELDS);

#define PARTITION_FIELDS(F)                                                                        \
    F(CHARS(NAME_BYTES), name)                                                                     \
    F(RANGE(uint32_t, 0, BUCKETS_MAX), bucket_count) /* in a command, 0 for the table's default */ \
    F(LIST(INLINE(partition_range), range_count, PARTITION_VALUES_MAX), ranges)                    \
    F(BOOL, less_than) /* in a command: it starts where the partition below it ends */             \
    F(ADDED(UINT(partition_id)), id)                                                               \
    F(ADDED(UINT(uint32_t)), first_tablet) /* index of bucket 0 in the accompanying tablet list */ \
    F(ADDED(UINT(version_t)), dropped)     /* the first version without it, or 0 */                \
    /* The versions that emptied it but not the whole table; ascending. */                         \
    F(ADDED(LIST(UINT(version_t), truncation_count, UINT32_MAX)), truncations)                     \
    /* The rest is set in the catalog only. */                                                     \
    F(ADDED(UINT(version_t)), created) /* the table's last committed version at that time */       \
    F(ADDED(UINT(version_t)), written) /* the last visible version that changed it, or 0 */        \
    F(ADDED(UINT(version_t)), emptied) /* the same for TRUNCATE and overwrite */                   \
    F(ADDED(UINT(uint64_t)), row_estimate)                                                         \
    F(ADDED(UINT(version_t)), changed)  /* the last committed version to write or drop it */       \
    F(ADDED(UINT(uint64_t)), peak_rows) /* the highest row_estimate that was reset */              \
    /* Ascending, and before `dropped`. Also set in read points. */                                \
    F(ADDED(LIST(RECORD(partition_gap), gap_count, UINT32_MAX)), gaps)                             \
    F(ADDED(RECORD(clustering)), clustering)                                                       \
    F(ADDED(BOOL), rebucketed) /* version `created` copied the rows of its predecessor into it */  \
    F(ADDED(UINT(partition_id)), origin) /* if rebucketed, from level 2; also in read points */    \
    /* The last `dropped` that was undone and was not itself a restore, or 0. From level 3. */     \
    F(ADDED(UINT(version_t)), undone_drop)                                                         \
    /* If a load has created it: the next transaction id when a load last asked for it. */         \
    F(SINCE(6, UINT(txn_id)), wanted_below)
RECORD_DECLARE(partition, PARTITION_FIELDS);

/* Whether a load has created the partition, and no version has changed it yet. Only transactions below
 * `wanted_below` get it in their plans. It is removed once none of those can write it. */
static inline bool partition_is_provisional(const struct partition *partition)
{
    return partition->wanted_below != 0 && partition->changed == 0 && partition->dropped == 0;
}

/* The id that the partition had before any rebucketing. No version has two partitions of one origin. */
static inline partition_id partition_origin(const struct partition *partition)
{
    return partition->origin != 0 ? partition->origin : partition->id;
}

/* `created` and `dropped` of a partition that a rebucketing is filling. No version has it yet. */
#define PARTITION_STAGED UINT64_MAX

#define PARTITION_MAP_FIELDS(F)                                                                   \
    F(RANGE(enum partition_kind, 0, PARTITION_LIST), kind)                                        \
    F(ARRAY(UINT(uint32_t), column_count, PARTITION_COLUMNS_MAX), columns) /* schema indexes */   \
    F(BOOL, automatic) /* AUTO: loads create the partitions that they need */                     \
    F(RANGE(enum period_unit, 0, PERIOD_YEAR), unit)        /* the width of an automatic range */ \
    F(LIST(RECORD(partition), count, PARTITIONS_MAX), list) /* ascending by id */
RECORD_DECLARE(partition_map, PARTITION_MAP_FIELDS);

/* A map with the same kind and columns, and no partitions. */
struct partition_map partition_map_like(const struct partition_map *map);
void partition_map_close(struct partition_map *map);
/* Appends a copy of the partition's name, buckets, ranges and id, with its tablets following those
 * of the previous one. Returns the copy, or NULL if out of memory. */
struct partition *partition_map_append(struct partition_map *map, const struct partition *from);
/* Append a RANGE partition's range or a LIST partition's value. Return 0 or TG_NOMEM. */
int partition_add_range(struct partition *partition, struct slice from, struct slice to);
int partition_add_value(struct partition *partition, struct slice key);
/* Returns 0 or TG_NOMEM. */
int partition_add_gap(struct partition *partition, struct partition_gap gap);

/* Checks that the table can be partitioned by these columns. Returns 0 or TG_INVALID. */
int partition_map_check_columns(const struct partition_map *map, const struct schema *schema,
                                struct tg_errmsg *msg);
/* Whether a decoded map fits the schema and divides exactly tablet_count tablets. */
bool partition_map_is_valid(const struct partition_map *map, const struct schema *schema,
                            uint32_t tablet_count);

/* NULL if there is none. Names ignore ASCII case, and do not find dropped partitions. */
struct partition *partition_by_name(const struct partition_map *map, const char *name);
struct partition *partition_by_id(const struct partition_map *map, partition_id id);
/* Sets named[i] for each partition in a comma-separated list of names, dropped or not. Fails with
 * TG_INVALID for an unknown name, but still selects the others. `named` starts all false. */
int partition_map_select(const struct partition_map *map, const char *names, bool *named,
                         struct tg_errmsg *msg);
/* Whether the partition can hold a key in [from, to). */
bool partition_overlaps(const struct partition *partition, struct slice from, struct slice to);
/* The same for any of [bounds[0], bounds[1]), [bounds[2], bounds[3]) and so on, which ascend. */
bool partition_overlaps_any(const struct partition *partition, const struct buf *bounds,
                            uint32_t count);
/* Whether the partition can hold a key of the set. */
bool partition_ranges_overlap(const struct partition_ranges *ranges,
                              const struct partition *partition);
bool partition_is_truncated_by(const struct partition *partition, version_t version);
bool partition_is_dropped_by(const struct partition *partition, version_t version);
/* Whether it was dropped at or before the version, and not restored since. */
bool partition_is_dropped_at(const struct partition *partition, version_t version);
/* Whether it had been created by the end of the version, and was not dropped. */
bool partition_exists_at(const struct partition *partition, version_t version);

/* For looking up many names. Start with {.map = map}; partitions may be appended to the map later. */
struct partition_names {
    const struct partition_map *map;
    uint32_t count;                     /* of the partitions that are in `order` */
    uint16_t order[2 * PARTITIONS_MAX]; /* by name, then live before dropped */
};
/* As partition_by_name and partition_map_select. Several lists may be selected into one `named`. */
struct partition *partition_names_find(struct partition_names *names, const char *name);
int partition_names_select(struct partition_names *names, const char *list, bool *named,
                           struct tg_errmsg *msg);

/* The ranges of the partitions that are not dropped, in key order. Borrows their bounds. */
struct partition_index {
    uint32_t count;
    struct partition_entry {
        struct slice from, to;
        uint32_t partition; /* index in the map */
    } * entries;
};

/* Returns 0 or TG_NOMEM. Close the index in either case. */
int partition_index_open(struct partition_index *index, const struct partition_map *map);
void partition_index_close(struct partition_index *index);
/* The position of the first entry that ends above the key, or index->count. */
uint32_t partition_index_seek(const struct partition_index *index, struct slice key);
/* The entry that contains the key, or NULL. */
const struct partition_entry *partition_index_find(const struct partition_index *index,
                                                   struct slice key);
/* An entry that overlaps one of the partition's ranges, or NULL. */
const struct partition_entry *partition_index_overlap(const struct partition_index *index,
                                                      const struct partition *partition);
/* Adds an entry that overlaps no other. Returns 0 or TG_NOMEM. */
int partition_index_insert(struct partition_index *index, struct partition_entry entry);

#endif
