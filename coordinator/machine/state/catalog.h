/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog: databases, tables, tablets, replicas and table versions. */
#ifndef TG_COORDINATOR_MACHINE_STATE_CATALOG_H
#define TG_COORDINATOR_MACHINE_STATE_CATALOG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/checksum.h"
#include "common/base/hash.h"
#include "common/catalog/auto_values.h"
#include "common/catalog/dynamic_partition.h"
#include "common/catalog/freshness.h"
#include "common/catalog/schema.h"
#include "common/proto/msg_archive.h"
#include "common/proto/msg_clone.h"
#include "common/proto/msg_read.h"
#include "common/types/ids.h"
#include "coordinator/machine/state/expired_precommits.h"
#include "coordinator/machine/state/kafka_offsets.h"
#include "coordinator/machine/state/lost_values.h"
#include "coordinator/machine/state/table_retention.h"
#include "coordinator/machine/state/time_index.h"

enum {
    DATABASES_MAX = 4096,
    TABLES_MAX = 65536,
    TABLETS_MAX = 1 << 20,
    TABLETS_DEFAULT_MAX = 1 << 17, /* replaying the log depends on it */
    TABLE_COST_TABLETS = 8,        /* visiting a table takes at most as long as so many tablets */
    TABLE_COMMENT_MAX = 256 * 1024
};

/* A replica is healthy, or lagging because it missed a write or a publish or its data is corrupt. A
 * lagging replica counts for no quorum (rule 3: quorums exclude lagging replicas) and cannot serve
 * the versions it lacks. Near the end of its repair loads write to it again; it is then also
 * catching up. A newly added replica is joining until it first becomes healthy. replica.h has the
 * state diagram. */
struct replica {
    node_id node; /* 0: the slot is free and all other fields are zero */
    bool lagging;
    bool catching_up;        /* implies lagging */
    bool joining;            /* implies lagging; was never healthy, so holds no unique data */
    bool diverged;           /* implies lagging; its rows are wrong even if its chain is right */
    version_t first_missing; /* first version it lacks; 0 if healthy */
    version_t last_missing;  /* last version it must fetch; 0 unless catching up */
    /* The tablet's chain up to last_missing, if known; the repaired replica must match it. */
    bool missed_known;
    struct digest missed_chain;
    uint32_t precommitted;  /* how many of tablet.precommitted it has sealed; derived */
    rowset_id written_from; /* loads with this rowset id or higher have it in their plan */
};
enum { REPLICA_CATCH_UP_VERSIONS_MAX = 4096 /* backlog at which catching up is abandoned */ };

/* Whatever the versions in (after, last] wrote to a tablet was declared lost. */
struct lost_versions {
    version_t after; /* a version of the tablet, or 0 */
    version_t last;
};
enum { TABLET_LOSSES_MAX = 256 /* older ones are forgotten */ };

/* Flushed data that was declared lost. Which rows that removes depends on a replica's layout, so
 * only the survivor discards it, and the first replica to become healthy is copied to the
 * others. */
#define SALVAGE_FIELDS(F)      \
    F(UINT(node_id), survivor) \
    F(RECORD(clone_damage), damage)
RECORD_DECLARE(salvage, SALVAGE_FIELDS);

struct tablet {
    tablet_id id;
    struct table *table;
    partition_id partition;
    uint32_t bucket;
    uint8_t replica_count;                 /* number of slots, including free ones */
    struct replica replicas[REPLICAS_MAX]; /* a replica never changes its slot */
    uint8_t own_replication;               /* see tablet_replication; 0 if it is the table's */
    uint32_t precommitted; /* rowsets of acknowledged loads; derived, see precommit.h */
    /* Nonzero from a step down until the removal that follows it. Loads with a lower rowset id were
     * planned for the replication before that step. */
    rowset_id lowered_at;
    /* The committed versions that wrote this tablet (rule 1: version gaps are detected): the first
     * one, or 0, and the recent ones, ascending and owned. See tablet_forget_touches. */
    version_t first_touched;
    version_t *touched;
    uint32_t touched_count, touched_capacity;
    struct lost_versions *losses; /* ascending and disjoint; owned */
    uint32_t loss_count;
    /* Incremented by DECLARE_LOST. A replica that has seen it refuses reads resolved earlier, which
     * could otherwise mix rows from before and after the loss. */
    uint32_t loss_generation;
    version_t changes_lost;  /* the change feed cannot return this version or earlier ones */
    struct salvage *salvage; /* owned; NULL unless one is in progress */
    bool disputed;           /* its replicas have different rows, and no majority agrees */
    /* Digest of all its versions and their rowsets (common/catalog/version_chain.h). Unknown from
     * DECLARE_LOST until a replica is verified. */
    bool chain_known;
    struct digest chain;
    /* Incremented when data is lost or a replica is added or diverges, to invalidate what the
     * leader has cached about the replicas. Local to this process; not in snapshots. */
    uint32_t generation;
    struct tablet *lagging_prev, *lagging_next; /* catalog's list of lagging tablets */
    UT_hash_handle hh;                          /* catalog.tablets by id */
};

/* Unused AUTO_INCREMENT values, [next, end). See auto_increment.h. */
struct auto_range {
    uint64_t next;
    uint64_t end;
    txn_id txn; /* `txn` and `load` have borrowed the range; 0 if it is free */
    rowset_id load;
    struct auto_span supplied; /* covers the values in the range that rows have supplied */
};
enum { AUTO_RANGES_MAX = 4096 };

/* Keys that a transaction has generated. */
#define AUTO_CLAIM_FIELDS(F) \
    F(UINT(txn_id), txn)     \
    F(RECORD(auto_span), keys)
RECORD_DECLARE(auto_claim, AUTO_CLAIM_FIELDS);

/* Keeps generated and supplied values apart. All zero until a load begins at feature level 2. */
#define AUTO_TRACKING_FIELDS(F)                                                                 \
    F(UINT(rowset_id), first_load) /* earlier loads may not have reported supplied values */    \
    F(RANGE(uint64_t, 0, AUTO_VALUES_END), supplied_end) /* above all supplied values */        \
    F(UINT(version_t), unknown_at) /* the last version that may have unreported keys */         \
    F(UINT(version_t), scanned)    /* 1 + a version >= unknown_at whose keys were read, or 0 */ \
    F(LIST(RECORD(auto_claim), claim_count, AUTO_RANGES_MAX), claims) /* perhaps not committed */
RECORD_DECLARE(auto_tracking, AUTO_TRACKING_FIELDS);

#define PAST_SCHEMA_FIELDS(F)                                    \
    F(UINT(version_t), until) /* the version that replaced it */ \
    F(RECORD(schema), schema)
RECORD_DECLARE(past_schema, PAST_SCHEMA_FIELDS);

/* A column that an undone ALTER TABLE had added. See undone_alter.h. */
struct undone_column {
    uint32_t id;
    struct column_type type;
    bool has_initial;
};
const struct record_layout *undone_column_record(void);

enum { PAST_SCHEMAS_MAX = 1024 };

/* The earlier schemas that stored versions have. See table_schemas.h. */
#define SCHEMA_HISTORY_FIELDS(F)                                                             \
    F(LIST(RECORD(past_schema), count, PAST_SCHEMAS_MAX), list) /* oldest first */           \
    F(UINT(version_t), narrowed) /* the last restore for which table_restore_narrows held */ \
    F(SINCE(6, UINT(uint32_t)), undone_id) /* of the last schema that was undone */          \
    F(SINCE(6, LIST(RECORD(undone_column), undone_count, COLUMN_IDS_MAX)), undone)
RECORD_DECLARE(schema_history, SCHEMA_HISTORY_FIELDS);

/* How an object came into the recycle bin (recycle_bin.h). All zero if it is not there. */
#define RECYCLED_FIELDS(F)                                              \
    F(UINT(uint64_t), dropped_us)                                       \
    F(UINT(uint64_t), expires_ms) /* in elapsed time */                 \
    F(CHARS(NAME_BYTES), user)    /* empty if the cluster dropped it */ \
    F(UINT(uint32_t), privileges) /* that the user had on it */
RECORD_DECLARE(recycled, RECYCLED_FIELDS);

#define RECYCLED_PARTITION_FIELDS(F)                                                          \
    F(UINT(partition_id), id)                                                                 \
    F(RECORD(recycled), recycled)                                                             \
    /* If not 0, a version whose schema holds its rows, and stays in the history. Level 3. */ \
    F(ADDED(UINT(version_t)), schema_at)
RECORD_DECLARE(recycled_partition, RECYCLED_PARTITION_FIELDS);

/* The entry that a partition had during `gap`. A restore of such a version puts it back. */
#define PAST_RECYCLED_FIELDS(F)          \
    F(RECORD(recycled_partition), entry) \
    F(RECORD(partition_gap), gap)
RECORD_DECLARE(past_recycled, PAST_RECYCLED_FIELDS);

static inline bool is_recycled(const struct recycled *recycled)
{
    return recycled->dropped_us != 0;
}

#define KEPT_RANGE_FIELDS(F)                                 \
    F(INLINE(partition_range), keys)                         \
    F(UINT(partition_id), origin) /* see partition_origin */ \
    F(UINT(version_t), dropped)
RECORD_DECLARE(kept_range, KEPT_RANGE_FIELDS);

/* A column as the files of partitions that were dropped at version `since` or later may have it. */
struct kept_column {
    uint32_t id;
    char name[NAME_BYTES];
    struct column_type type;
    bool is_instant, is_reshaped;
    bool is_dropped; /* so some of those files may lack it */
    version_t since;
};
const struct record_layout *kept_column_record(void);
enum { KEPT_COLUMNS_MAX = 8192 };

/* The dropped partitions that exports keep. See apply/kept_partitions.h. Since feature level 4. */
#define KEPT_PARTITIONS_FIELDS(F)                                                               \
    F(UINT(uint64_t), location)    /* a hash of the export's; 0 if nothing is recorded */       \
    F(UINT(version_t), final_drop) /* the last drop of a partition that cannot return */        \
    F(LIST(RECORD(kept_range), range_count, PARTITION_RANGES_MAX), ranges) /* by their start */ \
    F(LIST(RECORD(kept_column), column_count, KEPT_COLUMNS_MAX), columns)
RECORD_DECLARE(kept_partitions, KEPT_PARTITIONS_FIELDS);

/* Which of a table's rows came with the files in its list; see file_list.h. Stored: append only. */
enum listed_rows {
    LISTED_NONE, /* it has no list */
    LISTED_ALL,  /* with the files of folders */
    LISTED_SOME,
    LISTED_NAMED /* all, but some with a file that was named, which may be a dump */
};
/* Whether a table may have rows of files that were loaded into another one. Stored: append only. */
enum earlier_files {
    EARLIER_FILES_NONE,      /* unless it is from a backup */
    EARLIER_FILES_UNSETTLED, /* it has taken the name of a table that had files */
    EARLIER_FILES_SETTLED,   /* the user or a backup has listed them */
    /* It was created after the drop of such a table. That ends if a file gives it its first rows. */
    EARLIER_FILES_DROPPED,
    EARLIER_FILES_NAMED /* only named files have ended the doubt, which remains for a folder */
};

struct table {
    table_id id;
    db_id db;
    char name[NAME_BYTES];
    struct schema schema; /* of the latest committed version */
    struct schema_history history;
    char *comment;
    uint32_t distribution_count;
    uint32_t *distribution;   /* none for RANDOM */
    uint32_t default_buckets; /* of a new partition */
    bool has_auto_buckets;    /* the leader may choose another number; see bucket_plan.h */
    uint8_t replication;      /* replication_num, which each tablet approaches in its own time */
    bool replication_grows;   /* it was not given, and rises with the number of participants */
    bool write_all;
    bool occ;
    bool is_unexported; /* "export" = "false": no database export has a table job for it */
    bool purged;        /* permanently deleted; kept while unfinished transactions reference it */
    struct recycled recycled;
    uint32_t recycled_partition_count;
    struct recycled_partition *recycled_partitions; /* owned */
    uint32_t past_recycled_count;
    struct past_recycled *past_recycled; /* oldest first; owned */
    struct partition_map partitions;     /* includes dropped ones that a stored version has */
    struct kept_partitions kept;
    struct freshness freshness;
    struct lost_values lost_values;
    struct kafka_offsets kafka_offsets;
    bool allows_offset_gaps; /* the property ALLOW_OFFSET_GAPS */
    struct dynamic_properties dynamic;
    uint64_t dynamic_seq; /* incremented when `dynamic` changes */
    uint64_t created_us;
    uint64_t guessed_from;    /* a hash of the file whose start gave it its types, or 0; level 6 */
    bool is_from_backup;      /* its first version restored a backup */
    uint8_t listed_rows;      /* enum listed_rows; level 6 */
    uint8_t earlier_files;    /* enum earlier_files; level 6 */
    uint64_t files_mark;      /* the loaded_file_mark of its list of files, or 0; level 6 */
    uint64_t name_reused_us;  /* no other object has had its name since; see name_history.h */
    version_t forgotten_drop; /* last version that dropped a since removed partition; level 3 */
    version_t column_removed; /* last version that dropped or renamed a column; level 3 */
    version_t delayed;        /* last version that txn_note_delay marked */
    /* 1 + the latest version when a statement last changed properties or indexes, or added a
     * partition, all of which make no version; or 0. Level 5. */
    version_t redefined;
    /* Last version that may have removed merge-on-write rows, other than by truncating or dropping
     * named partitions; level 3. */
    version_t deleted;
    uint64_t deleting_job;    /* the Routine Load that made that version, or 0 */
    version_t others_deleted; /* last such version that is not of deleting_job */
    struct table_retention retention;
    struct index_list indexes; /* may include some whose columns were dropped */
    uint64_t placement_epoch;
    uint32_t tablet_count;
    struct tablet **tablets; /* by partition and bucket, and so by id; owned */
    version_t committed;     /* latest committed version */
    version_t visible;       /* latest visible version; all earlier ones are visible */
    version_t unpublished;   /* number of visible versions above table_published */
    /* The TRUNCATE versions above the horizon and the last one before; ascending; owned. */
    version_t *truncations;
    uint32_t truncation_count;
    struct time_index times;  /* completion times of the visible versions, in microseconds */
    version_t times_dropped;  /* number of oldest versions that have expired and left `times` */
    version_t times_archived; /* only the timeline has exact times up to this; see time_lookup.h */
    /* Unfinished transactions that reference it. A purged table is freed when this reaches 0. */
    uint32_t txn_refs;
    uint64_t row_estimate;          /* rows loaded and visible since the last TRUNCATE */
    struct auto_range *auto_ranges; /* disjoint; owned */
    uint32_t auto_range_count;
    struct auto_tracking auto_tracking;
    /* Replaces kafka_offsets below FEATURE_SAFE_DEFAULTS, where it only serves a warning. Not in snapshots,
     * which the previous release must be able to read. */
    struct kafka_offsets held_kafka_offsets;
    /* The next four fields are derived, and not in snapshots. */
    uint64_t definition_bytes; /* see table_measure_definition */
    version_t last_lost;       /* none of its tablets has lost a later version */
    bool in_recycle_bin;       /* by itself or with its database */
    bool lacks_provisional;    /* known to have no provisional partition; saves the search */
    UT_hash_handle hh;         /* catalog.tables by id */
    UT_hash_handle hh_name;    /* database.tables by name */
};

/* Whether users can address the table. Accepts NULL. Code that maintains replicas tests
 * table->purged instead, because a table in the recycle bin keeps its replicas. */
static inline bool table_is_live(const struct table *table)
{
    return table != NULL && !table->purged && !table->in_recycle_bin;
}

/* The id of SYSTEM_DB, beyond the reach of the id counter. */
#define SYSTEM_DB_ID (UINT64_C(1) << 48)

struct database {
    db_id id;
    char name[NAME_BYTES];
    uint64_t created_us;
    uint64_t name_reused_us;     /* no other database has had its name since */
    uint64_t names_forgotten_us; /* the history has all later changes of its tables and views */
    uint32_t running_txns;
    struct expired_precommits expired_precommits;
    struct recycled recycled;
    struct table *tables; /* by name (hh_name); excludes those that DROP TABLE has dropped */
    uint32_t view_count;
    struct view_def *views; /* owned; see views.h */
    UT_hash_handle hh;      /* catalog.databases by name */
    UT_hash_handle hh_id;   /* catalog.databases_by_id */
};

struct catalog {
    struct database *databases;
    struct database *databases_by_id; /* ordered like `databases`; includes the recycle bin */
    struct table *tables; /* includes dropped ones, and purged ones that are still referenced */
    struct tablet *tablets;
    uint32_t lagging_count; /* lagging replicas in all tablets */
    struct tablet *lagging; /* tablets with a lagging replica */
    uint64_t moves; /* counts placement changes, to invalidate caches by slot; not in snapshots */
};

/* Lookups return NULL if there is no match. Pointers are valid until the next batch is applied. */
struct database *catalog_database(const struct catalog *catalog, const char *name);
struct database *catalog_database_by_id(const struct catalog *catalog, db_id id);
/* Like catalog_database_by_id, but also finds a database in the recycle bin. */
struct database *catalog_stored_database(const struct catalog *catalog, db_id id);
struct table *catalog_table(const struct database *database, const char *name);
/* Whether a table or a view of the database has this name. */
bool catalog_has_name(const struct database *database, const char *name);
struct table *catalog_table_by_id(const struct catalog *catalog, table_id id);
/* Like catalog_table_by_id, but both return NULL for a purged table, and catalog_live_table also
 * for a table in the recycle bin. */
struct table *catalog_stored_table(const struct catalog *catalog, table_id id);
struct table *catalog_live_table(const struct catalog *catalog, table_id id);
struct tablet *catalog_tablet(const struct catalog *catalog, tablet_id id);
/* For hash tables. Consecutive ids mostly get consecutive values, so that looking up all tablets of
 * a table reads memory in order. */
unsigned tablet_id_hash(tablet_id id);

/* Lookups by name that fail with TG_NOT_FOUND and Doris's error message. */
int catalog_find_db(const struct catalog *catalog, const char *name, struct database **found,
                    struct tg_errmsg *msg);
int catalog_find_table(const struct database *database, const char *name, struct table **found,
                       struct tg_errmsg *msg);
/* Fails with TG_REFUSED for SYSTEM_DB, which users may not change. catalog_find_db includes this
 * check; catalog_find_any_db does not. */
int catalog_check_user_db(const char *name, struct tg_errmsg *msg);
int catalog_find_any_db(const struct catalog *catalog, const char *name, struct database **found,
                        struct tg_errmsg *msg);

/* Estimated memory of the catalog. Visits every tablet, but no column. */
uint64_t catalog_bytes(const struct catalog *catalog);
uint64_t schema_history_bytes(const struct schema_history *history);
uint64_t partitions_bytes(const struct partition_map *map);

/* True if the node has any lagging replica. */
bool catalog_has_lagging(const struct catalog *catalog, node_id node);
/* Counts the lagging replicas that will be repaired. Unlike lagging_count, it leaves out those of purged
 * tables, whose records a precommit can keep. Takes time linear in the number of lagging tablets. */
uint32_t catalog_repairs_left(const struct catalog *catalog);

/* Bit masks of the slots whose replicas are lagging, or catching up. */
uint8_t tablet_lagging(const struct tablet *tablet);
uint8_t tablet_catching_up(const struct tablet *tablet);
/* Slot mask of the replicas that must bind this version through publishing: healthy ones, and those
 * that wrote it while catching up. */
uint8_t tablet_awaited(const struct tablet *tablet, version_t version);
/* Slot mask of the replicas that were in the plan of the load with this rowset. Only their seals
 * count for it. */
uint8_t tablet_planned(const struct tablet *tablet, rowset_id rowset);
/* Slot masks of all replicas, the healthy ones and the joining ones. */
uint8_t tablet_all(const struct tablet *tablet);
uint8_t tablet_healthy(const struct tablet *tablet);
uint8_t tablet_joining(const struct tablet *tablet);
/* Slot mask of the healthy replicas that also have all rowsets of acknowledged loads. */
uint8_t tablet_complete(const struct tablet *tablet);
/* The number of replicas that the tablet's quorums are counted for. It differs from replication_num
 * only until the tablet has followed a change of that; see replication.h. */
static inline uint8_t tablet_replication(const struct tablet *tablet)
{
    return tablet->own_replication != 0 ? tablet->own_replication : tablet->table->replication;
}
/* Sealed replicas that a load needs: a majority of tablet_replication, even while the tablet has
 * more or fewer replicas. With write_quorum = all, every replica that is not joining, up to that
 * number. */
uint32_t tablet_write_quorum(const struct tablet *tablet);
/* True if `confirmed` has enough healthy replicas for a version to be published: a majority of
 * tablet_replication, or one if one_is_enough. */
bool tablet_published(const struct tablet *tablet, uint8_t confirmed, bool one_is_enough);
/* Slot of the node, -1 if it has no replica of this tablet. */
int tablet_slot(const struct tablet *tablet, node_id node);

/* Slots to publish to: the healthy ones, and lagging ones that lack only later versions, which may
 * serve reads of this one. All if none is healthy, because a version must be bound somewhere before
 * it can be cloned. */
uint8_t tablet_publish_targets(const struct tablet *tablet, version_t version);
/* A replica can serve a read at `at` once its last bound version is at least the result: the latest
 * version <= at that touched the tablet, or 0. If that has been forgotten it is `at` itself, which
 * a later visible version of the tablet exceeds. */
version_t tablet_required_version(const struct tablet *tablet, version_t at);
/* The first version above `after` that touched the tablet and is not forgotten, or 0. */
version_t tablet_next_touched(const struct tablet *tablet, version_t after);
/* The loss that includes the version, or NULL. */
const struct lost_versions *tablet_find_loss(const struct tablet *tablet, version_t version);
/* True if a loss of any tablet includes the version. */
bool table_version_is_lost(const struct table *table, version_t version);
struct partition *tablet_partition(const struct tablet *tablet);
/* The latest visible version that emptied the tablet, or 0. */
version_t tablet_last_truncation(const struct tablet *tablet);
/* The latest TRUNCATE of the whole table at or before `at`, or 0. `at` must not be below the
 * horizon. */
version_t table_last_truncation(const struct table *table, version_t at);
/* The latest visible version that completed at or before `us`, or 0. A result below the horizon
 * may be too high, and one up to times_archived too low. */
version_t table_version_at(const struct table *table, uint64_t us);
/* The completion time of a readable version; for version 0, the table's creation time. Up to
 * times_archived, it may be too early. */
uint64_t table_version_time(const struct table *table, version_t version);

/* The latest version that, like all earlier ones, a quorum of each tablet has bound (rule 23:
 * visible before bound). Use it, not table->visible, wherever replicas are expected to have a
 * version. Later visible versions only add rowsets, which may still be staged. */
static inline version_t table_published(const struct table *table)
{
    return table->visible - table->unpublished;
}

static inline version_t tablet_last_touched(const struct tablet *tablet)
{
    return tablet->touched_count > 0 ? tablet->touched[tablet->touched_count - 1] : 0;
}

/* ---- Modification, for coordinator/machine/apply and coordinator/machine/snapshot ---- */

/* Index an object and take ownership of it. A tablet is owned through its table. */
void catalog_add_database(struct catalog *catalog, struct database *database);
void catalog_add_table(struct catalog *catalog, struct table *table);
void catalog_add_tablet(struct catalog *catalog, struct tablet *tablet);
void catalog_rename_table(struct catalog *catalog, struct table *table,
                          const char name[NAME_BYTES]);
/* Move an object into the recycle bin, which frees its name, or recover it under `name`, which must
 * be free. */
void catalog_recycle_database(struct catalog *catalog, struct database *database,
                              struct recycled recycled);
void catalog_recycle_table(struct catalog *catalog, struct table *table, struct recycled recycled);
void catalog_recover_database(struct catalog *catalog, struct database *database,
                              const char name[NAME_BYTES]);
void catalog_recover_table(struct catalog *catalog, struct table *table,
                           const char name[NAME_BYTES]);
/* The partition's entry in the recycle bin, or NULL. */
struct recycled_partition *table_recycled_partition(const struct table *table,
                                                    partition_id partition);
/* Removes the partition's entry in the recycle bin, if it has one. */
void table_unrecycle_partition(struct table *table, partition_id partition);
/* Makes the last committed version lack the same reverted loads as `parent`; 0 is an empty
 * table. */
void table_restore_hidden(struct table *table, version_t parent);
/* Sets table->purged; releasing the last reference then frees the table. */
void catalog_purge_table(struct catalog *catalog, struct table *table);
/* Frees a database whose tables are all purged. */
void catalog_remove_database(struct catalog *catalog, struct database *database);
/* Frees each partition i with removed[i], and its tablets. Later ones move down in both lists. */
void catalog_remove_partitions(struct catalog *catalog, struct table *table, const bool *removed);
/* Counts the memory of the schemas, the indexes and the comment. Call it after changing them. */
void table_measure_definition(struct table *table);
void catalog_close(struct catalog *catalog);
/* References from unfinished transactions. Releasing the last one frees a purged table. */
void catalog_table_ref(struct table *table);
void catalog_table_unref(struct catalog *catalog, struct table *table);
/* Updates the list of lagging tablets; call it after changing a replica's status. */
void catalog_update_lagging(struct catalog *catalog, struct tablet *tablet);
/* Frees all that a table owns except its tablets. It is then fit only for checking references. */
void table_strip(struct table *table);
/* Frees a table that is not indexed. */
void table_free(struct table *table);
/* Call it when rows are taken back, or another table has taken its loads. Kafka Connect may then go
 * on, or load its topics again. */
void table_forget_kafka_offsets(struct table *table);
/* Appends a committed version and returns its number. */
version_t table_add_version(struct table *table, bool truncate);
void partition_add_truncation(struct partition *partition, version_t version);
/* Forgets the truncations that only versions below the horizon need. */
void table_forget_before(struct table *table, version_t horizon);
void tablet_touch(struct tablet *tablet, version_t version);
/* Removes from tablet->touched the versions before the last published one, except those needed to
 * verify a replica that is catching up. */
void tablet_forget_touches(struct tablet *tablet);
/* Records a loss, merging it with those it overlaps. */
void tablet_add_loss(struct tablet *tablet, struct lost_versions loss);

#endif
