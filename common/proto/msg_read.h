/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_READ_POINT resolves the version that a read sees and the replicas that hold it.
 * MSG_READ_TABLET fetches one tablet's rows at that version from a replica. */
#ifndef TG_COMMON_PROTO_MSG_READ_H
#define TG_COMMON_PROTO_MSG_READ_H

#include "common/catalog/hidden_loads.h"
#include "common/catalog/index.h"
#include "common/catalog/partition.h"
#include "common/catalog/row_key.h"
#include "common/catalog/schema.h"
#include "common/catalog/table_zones.h"
#include "common/proto/message.h"
#include "common/proto/msg_activity.h"
#include "common/proto/msg_publish.h"
#include "common/types/ids.h"
#include "common/types/time_zone.h"

/* ---- MSG_READ_POINT ---- */

enum read_at {
    READ_LATEST = 0,
    READ_VERSION = 1,
    READ_TIME = 2, /* the newest version completed at or before the time */
    READ_SAVEPOINT = 3,
    READ_EARLIEST = 4 /* the horizon: the oldest version from which all later ones are retained */
};

#define READ_BOUND_FIELDS(F)                                                                \
    F(RANGE(enum read_at, 0, READ_EARLIEST), at)                                            \
    F(UINT(uint64_t), value) /* a version, or microseconds since the epoch */               \
    F(ADDED(CHARS(NAME_BYTES)), savepoint)                                                  \
    /* The time is a timestamp that the cluster gave out, and was not read from a clock. */ \
    F(SINCE(4, BOOL), is_from_log)
RECORD_DECLARE(read_bound, READ_BOUND_FIELDS);

/* For clients that can only name a table. If the name ends with @version=N, @savepoint=NAME or
 * @as_of=TIME, moves that into *bound and returns true. Otherwise changes nothing. */
bool read_bound_take_suffix(char *table, struct read_bound *bound);

enum { READ_VERSIONS_MAX = 100000 };

/* The versions that a read point of changes lists. */
enum read_listing {
    READ_LIST_ALL = 0, /* fails if any has expired */
    /* For these two, `after` may be any readable version, or 0. */
    READ_LIST_RETAINED = 1,
    READ_LIST_NONE = 2
};

enum {
    READ_TEXT_BYTES = 8192, /* of one query parameter */
    READ_KEYS_MAX = 64      /* values in one key */
};

/* The keys of a get or a range read, as text (key_prefix.h). The reply may omit the partitions that
 * cannot hold them, and then has no lease. */
#define READ_KEYS_FIELDS(F)                                        \
    F(LIST(BUF(READ_TEXT_BYTES), from_count, READ_KEYS_MAX), from) \
    F(LIST(BUF(READ_TEXT_BYTES), to_count, READ_KEYS_MAX), to)     \
    F(BOOL, is_get)              /* of `from` */                   \
    F(INT(int32_t), zone_offset) /* seconds east of UTC */         \
    F(ADDED(BOOL), any_zone)     /* the sender does not know the offset */
RECORD_DECLARE(read_keys, READ_KEYS_FIELDS);

enum { READ_BOUNDS_MAX = 512 };

/* If is_set, the partition keys (partition.h) in [bounds[0], bounds[1]), [bounds[2], bounds[3]) and so
 * on, ascending. Otherwise all keys. */
#define READ_RANGES_FIELDS(F) \
    F(BOOL, is_set)           \
    F(LIST(BUF(PARTITION_KEY_BYTES_MAX + 1), count, READ_BOUNDS_MAX), bounds)
RECORD_DECLARE(read_ranges, READ_RANGES_FIELDS);

/* What a backup or an export reads, instead of the table with the name. Zero for other reads. */
#define READ_BY_ID_FIELDS(F)                                                    \
    F(UINT(table_id), table)                                                    \
    F(UINT(partition_id), partition) /* 0 for all */                            \
    F(CHARS(NAME_BYTES), user)       /* the coordinator checks the privilege */ \
    F(ADDED(UINT(uint64_t)), job)    /* instead of `user`: an export in its last round */
RECORD_DECLARE(read_by_id, READ_BY_ID_FIELDS);

/* The tables of one transaction may not fit in a reply to MSG_READ_DATABASE. If the request has is_set, they
 * come in pieces. It is then repeated with the `rest` of each reply, until that is not set. It fails with
 * TG_STALE if the list of tables has changed meanwhile. */
#define READ_PIECE_FIELDS(F)                                                         \
    F(BOOL, is_set)                                                                  \
    F(UINT(table_id), first_table) /* this and the rest are 0 for the first piece */ \
    F(UINT(uint64_t), until_us)                                                      \
    F(UINT(uint64_t), checksum) /* of the list */
RECORD_DECLARE(read_piece, READ_PIECE_FIELDS);

/* A precommitted transaction whose rows a read adds to the version of its bound, the *base version*.
 * The bound is "latest" or a time that has just been closed. All zero for other reads. */
#define READ_PRECOMMIT_FIELDS(F)                                                       \
    F(UINT(txn_id), txn)                                                               \
    F(CHARS(LABEL_BYTES), label) /* used if `txn` is 0 */                              \
    F(CHARS(NAME_BYTES), db)     /* of the label */                                    \
    F(CHARS(NAME_BYTES), user)   /* who must have the right to commit it */            \
    F(BOOL, allows_other_table)  /* one that it does not write is read as committed */ \
    /* The number of the TG_NOT_YET that an earlier attempt of this read got, or 0. */ \
    F(UINT(version_t), awaited)
RECORD_DECLARE(read_precommit, READ_PRECOMMIT_FIELDS);

static inline bool read_precommit_is_set(const struct read_precommit *precommit)
{
    return precommit->txn != 0 || precommit->label[0] != '\0';
}

#define MSG_READ_POINT_FIELDS(F)                                                                       \
    F(CHARS(NAME_BYTES), db)                                                                           \
    F(CHARS(NAME_BYTES), table)                                                                        \
    F(RECORD(read_bound), bound)                                                                       \
    F(BOOL, with_changes) /* also list the versions in (after, bound] */                               \
    F(RECORD(read_bound), after)                                                                       \
    F(BOOL, local) /* consistency=local: the receiver's applied state is good enough */                \
    /* The newest read epoch the sender has seen; the reply has this one or a later one. */            \
    F(ADDED(UINT(uint64_t)), read_epoch)                                                               \
    F(ADDED(RANGE(enum read_listing, 0, READ_LIST_NONE)), listing)                                     \
    F(ADDED(BOOL), wants_lease) /* only for the rows at a version or time */                           \
    F(ADDED(RECORD(read_keys)), keys)                                                                  \
    /* The sender has a condition. If the table has many tablets, the reply may be an outline: a point \
     * whose `ranges` are set and empty. It may be stale, and serves only to compute `ranges`. */      \
    F(ADDED(BOOL), wants_outline)                                                                      \
    F(ADDED(RECORD(read_ranges)), ranges) /* like `keys`, lets the reply omit other partitions */      \
    F(ADDED(RECORD(read_by_id)), by_id)                                                                \
    F(ADDED(RECORD(read_piece)), piece)                                                                \
    F(ADDED(RECORD(read_precommit)), precommit)
MESSAGE_DECLARE(msg_read_point, MSG_READ_POINT_FIELDS);

/* The leader's promise that the read points of past versions and times stay valid for `us`
 * microseconds. It covers all points that came with the same id. Zero if there is none. */
#define READ_LEASE_FIELDS(F) \
    F(UINT(uint64_t), id)    \
    F(UINT(uint32_t), us)
RECORD_DECLARE(read_lease, READ_LEASE_FIELDS);

/* What the commit of a precommitted transaction would do to one tablet. All zero if nothing. */
#define TABLET_PRECOMMIT_FIELDS(F)                                   \
    F(BOOL, replace) /* the rows of the base version are left out */ \
    F(LIST(RECORD(publish_rowset), rowset_count, LOADS_PER_TXN_MAX), rowsets) /* as in a bind */
RECORD_DECLARE(tablet_precommit, TABLET_PRECOMMIT_FIELDS);

static inline bool tablet_precommit_is_set(const struct tablet_precommit *precommit)
{
    return precommit->replace || precommit->rowset_count > 0;
}

#define READ_POINT_TABLET_FIELDS(F)                                                         \
    F(UINT(tablet_id), tablet)                                                              \
    /* A replica must have bound up to this (rule 1: version gaps are detected). */         \
    F(UINT(version_t), required_version)                                                    \
    F(UINT(uint32_t), loss_generation) /* how often the tablet has lost data */             \
    F(UINT(uint32_t), ready) /* number of replicas that are not lagging; they come first */ \
    F(ARRAY(UINT(node_id), replica_count, REPLICAS_MAX), replicas)                          \
    F(ADDED(UINT(version_t)), clustered) /* its partition's clustering mark */              \
    /* If it has rowsets, only replicas that have sealed them all are `ready`. */           \
    F(ADDED(RECORD(tablet_precommit)), precommit)
RECORD_DECLARE(read_point_tablet, READ_POINT_TABLET_FIELDS);

#define READ_POINT_NODE_FIELDS(F) \
    F(UINT(node_id), node)        \
    F(UINT(uint64_t), epoch)      \
    F(CHARS(ADDRESS_BYTES), rpc)
RECORD_DECLARE(read_point_node, READ_POINT_NODE_FIELDS);

/* Where the change feed finds a version's rows. */
enum version_kind {
    VERSION_LOAD = 0,     /* in the changelog; it may also empty the table or some partitions */
    VERSION_NO_ROWS = 1,  /* it changes no row, whatever the changelog holds */
    VERSION_RESTORE = 2,  /* by comparing it with the previous version */
    VERSION_SNAPSHOT = 3, /* by comparing it with the previous one listed; those between expired */
    VERSION_REVERT = 4    /* as for a restore; since feature level 2 */
};

#define READ_POINT_VERSION_FIELDS(F)                                                         \
    F(UINT(version_t), version)                                                              \
    F(UINT(uint64_t), time_us)          /* completion time */                                \
    F(BOOL, replace)                    /* TRUNCATE or overwrite of the table */             \
    F(ADDED(BOOL), replaces_partitions) /* it drops or truncates some partitions */          \
    F(ADDED(RANGE(enum version_kind, 0, VERSION_REVERT)), kind)                              \
    F(ADDED(BOOL), revives_column)  /* it restores a dropped one, which changes every row */ \
    F(ADDED(UINT(version_t)), load) /* whose rows a revert of a DUPLICATE table hides or shows */
RECORD_DECLARE(read_point_version, READ_POINT_VERSION_FIELDS);

/* Errors: TG_NOT_FOUND, TG_NOT_YET (no such version yet), TG_FUTURE (more than 500 ms ahead),
 * TG_EXPIRED (with CAUSE_HISTORY_EXPIRED or CAUSE_NAME_REUSED). The number of CAUSE_NOT_A_TABLE is
 * the closed timestamp. txn_read_point.h has the errors of a request with `precommit`. */
#define MSG_READ_POINT_REPLY_FIELDS(F)                                                            \
    F(UINT(table_id), table)                                                                      \
    F(UINT(version_t), version)                                                                   \
    F(UINT(uint64_t), time_us) /* its completion time; the creation time for version 0 */         \
    F(UINT(version_t), after)  /* with_changes: the resolved exclusive lower bound */             \
    F(RECORD(schema), schema)                                                                     \
    F(LIST(UINT(uint32_t), distribution_count, COLUMNS_MAX), distribution)                        \
    /* Those that exist in a version being read. One with nothing to read may have no buckets. */ \
    F(RECORD(partition_map), partitions)                                                          \
    /* By partition, then by bucket. */                                                           \
    F(LIST(RECORD(read_point_tablet), tablet_count, TABLE_TABLETS_MAX), tablets)                  \
    F(LIST(RECORD(read_point_node), node_count, NODES_MAX), nodes)                                \
    /* with_changes only. If the list is truncated, `version` is its last entry. */               \
    F(LIST(RECORD(read_point_version), version_count, READ_VERSIONS_MAX), versions)               \
    /* Raised by whatever invalidates a read point. */                                            \
    F(ADDED(UINT(uint64_t)), read_epoch)                                                          \
    F(ADDED(UINT(version_t)),                                                                     \
      changes_after)     /* with_changes: changelogs have all later versions */                   \
    F(ADDED(BOOL), more) /* `versions` is truncated */                                            \
    F(ADDED(RECORD(index_list)), indexes)                                                         \
    F(ADDED(UINT(uint64_t)), ttl_us) /* the time at which a row TTL is evaluated */               \
    F(ADDED(BOOL), revives_column)   /* a listed version does; without a list, the range */       \
    F(ADDED(RECORD(read_lease)), lease)                                                           \
    /* With a lease: all times from time_us to this one resolve to the version. */                \
    F(ADDED(UINT(uint64_t)), last_us)                                                             \
    F(ADDED(RECORD(table_zones)), zones)    /* the current ones, whichever version is read */     \
    F(ADDED(RECORD(read_ranges)), ranges)   /* partitions outside them are omitted */             \
    F(ADDED(UINT(uint32_t)), feature_level) /* of the cluster */                                  \
    /* If not 0, replicas may still be waiting for the binds of this version and later ones. */   \
    F(ADDED(UINT(version_t)), first_unpublished)                                                  \
    F(ADDED(RECORD(hidden_loads)), hidden) /* those that any version being read lacks */          \
    /* If the name meant another table at time_us: a later time of the version, or 0. */          \
    F(ADDED(UINT(uint64_t)), named_us)                                                            \
    /* `after` may be a version of an earlier table of the name. */                               \
    F(ADDED(BOOL), after_precedes_name)                                                           \
    /* A later version may have become visible out of commit order; see txn_note_delay. */        \
    F(ADDED(BOOL), precedes_delayed)                                                              \
    /* The bound is a version that an earlier table of the name had too. */                       \
    F(ADDED(BOOL), is_ambiguous)                                                                  \
    /* The request's transaction if it writes the table, or 0. `version` is then its base. */     \
    F(ADDED(UINT(txn_id)), txn)                                                                   \
    /* with_changes, if an ALTER TABLE was ever undone: next_column_id at `after`. */             \
    F(ADDED(UINT(uint32_t)), first_added_column)
MESSAGE_DECLARE(msg_read_point_reply, MSG_READ_POINT_REPLY_FIELDS);

/* Required before encoding: a zeroed schema is not a valid one. */
void msg_read_point_reply_init(struct msg_read_point_reply *reply);

/* ---- MSG_READ_DATABASE ---- */

enum { READ_TABLES_MAX = TABLES_PER_TXN_MAX + LOADS_PER_TXN_MAX, READ_EVENTS_MAX = 512 };

#define READ_POINT_TABLE_FIELDS(F) \
    F(CHARS(NAME_BYTES), name)     \
    F(RECORD(msg_read_point_reply), point)
RECORD_DECLARE(read_point_table, READ_POINT_TABLE_FIELDS);

/* A table was renamed, dropped (`to` is "") or recovered (`from` is ""). */
#define TABLE_EVENT_FIELDS(F)  \
    F(CHARS(NAME_BYTES), from) \
    F(CHARS(NAME_BYTES), to)   \
    F(UINT(version_t), version) /* that was visible then */
RECORD_DECLARE(table_event, TABLE_EVENT_FIELDS);

/* The request is a msg_read_point of changes, with times as bounds and without a table. The response
 * lists all versions that completed between its lower bound and until_us. */
#define MSG_READ_DATABASE_REPLY_FIELDS(F)                                                       \
    F(UINT(db_id), database)                                                                    \
    F(UINT(uint64_t), until_us)                                                                 \
    F(BOOL, more) /* until_us was lowered to limit the size of the response */                  \
    F(LIST(RECORD(read_point_table), table_count, READ_TABLES_MAX), tables)   /* by id */       \
    F(ADDED(LIST(RECORD(table_event), event_count, READ_EVENTS_MAX)), events) /* at until_us */ \
    F(ADDED(BOOL), name_reused) /* the name meant another database at the time of a bound */    \
    F(ADDED(RECORD(read_piece)), rest)
MESSAGE_DECLARE(msg_read_database_reply, MSG_READ_DATABASE_REPLY_FIELDS);

/* ---- MSG_READ_TABLET ---- */

enum {
    READ_POSITION_MAX = ROW_KEY_BYTES_MAX + 64, /* bytes: a key plus a small header */
    READ_TABLET_COLUMNS_MAX = COLUMNS_MAX + 8   /* including hidden columns */
};

enum read_tablet_mode {
    READ_TABLET_ROWS = 0,   /* the rows visible at `version` */
    READ_TABLET_CHANGES = 1 /* every row written in (after, version], in version order */
};

/* Which rows a read with precommitted rowsets returns. The second and third are the sides of a difference. */
enum precommit_use {
    PRECOMMIT_ALL_ROWS = 0,
    PRECOMMIT_KEYS_BEFORE = 1, /* the keys in those rowsets, as the base version has them */
    PRECOMMIT_KEYS_AFTER = 2,  /* the same keys, as the commit would leave them */
    /* Only the rows in those rowsets, as they are stored, in key order. Needs FEATURE_KEY_COUNTS. */
    PRECOMMIT_OWN_ROWS = 3
};

enum { READ_CONDITION_BYTES_MAX = 1024 * 1024 };

/* Selects rows after they are merged. All zero selects all. */
#define READ_CONDITION_FIELDS(F)                                  \
    F(TEXT(READ_CONDITION_BYTES_MAX), where)                      \
    F(CHARS(TIME_ZONE_NAME_BYTES), time_zone) /* "" is UTC */     \
    F(UINT(uint64_t), now_us)                                     \
    F(RECORD(index_list), indexes) /* that the replica may use */ \
    F(ADDED(BOOL), refuses_losses) /* only with FEATURE_SAFE_DEFAULTS */
RECORD_DECLARE(read_condition, READ_CONDITION_FIELDS);

#define READ_STATS_FIELDS(F)                                           \
    F(UINT(uint64_t), blocks_read)                                     \
    F(UINT(uint64_t), blocks_skipped)      /* by key range or index */ \
    F(UINT(uint64_t), rows_examined)       /* by the condition */      \
    F(ADDED(UINT(uint64_t)), rows_skipped) /* of skip_rows */
RECORD_DECLARE(read_stats, READ_STATS_FIELDS);

#define MSG_READ_TABLET_FIELDS(F)                                                                            \
    F(UINT(tablet_id), tablet)                                                                               \
    F(UINT(version_t), version)                                                                              \
    F(UINT(version_t), required_version)                                                                     \
    F(UINT(uint32_t), loss_generation) /* how often the tablet has lost data */                              \
    F(UINT(version_t), after)                                                                                \
    F(RANGE(enum read_tablet_mode, 0, READ_TABLET_CHANGES), mode)                                            \
    F(RECORD(schema), schema)                                                                                \
    /* Ids of the columns to return, in order. */                                                            \
    F(LIST(UINT(uint32_t), column_count, READ_TABLET_COLUMNS_MAX), columns)                                  \
    F(BOOL, include_deleted)            /* ROWS: include rows with the delete sign */                        \
    F(BOOL, in_key_order)               /* ROWS: sort a DUPLICATE table too */                               \
    F(BOOL, digest)                     /* return the rows' digest instead of the rows */                    \
    F(BUF(ROW_KEY_BYTES_MAX), from)     /* encoded key, inclusive; empty for no bound */                     \
    F(BUF(ROW_KEY_BYTES_MAX), to)       /* encoded key, exclusive; empty for no bound */                     \
    F(UINT(uint64_t), row_limit)        /* 0 for as many as fit in one reply */                              \
    F(BUF(READ_POSITION_MAX), position) /* from the previous reply; empty at first */                        \
    /* ROWS: if written_until is not 0, keys that no version in (written_after, written_until] wrote         \
     * may be left out. Which ones are depends only on that range, not on the replica or `version`. */       \
    F(ADDED(UINT(version_t)), written_after)                                                                 \
    F(ADDED(UINT(version_t)), written_until)                                                                 \
    F(ADDED(RECORD(read_condition)), condition) /* ROWS only */                                              \
    F(ADDED(UINT(version_t)), clustered)        /* bulk versions up to it are read in key order */           \
    /* CHANGES, without a position or key range: up to this many leading rows of version after + 1           \
     * may be left out. The reply's statistics say how many were. */                                         \
    F(ADDED(UINT(uint64_t)), skip_rows)                                                                      \
    F(ADDED(UINT(uint64_t)), user) /* from fair_share_user(), or 0 */                                        \
    F(ADDED(UINT(uint64_t)), call) /* if not 0, names the request in MSG_READ_CANCEL */                      \
    /* With written_until, for a DUPLICATE tablet at either end of that range:                               \
     * unless the range starts an era, exactly the rows up to written_after are left out. */                 \
    F(ADDED(BOOL), only_added)                                                                               \
    /* The rest is for ROWS. */                                                                              \
    F(ADDED(RECORD(hidden_loads)), hidden) /* as in the read point */                                        \
    /* DUPLICATE: if not 0, only the rows that this version added, which must be in the era of `version`. */ \
    F(ADDED(UINT(version_t)), only_load)                                                                     \
    F(ADDED(BOOL), with_versions) /* add COLUMN_ID_VERSION, as CHANGES does */                               \
    /* Merged as if they were version + 1. */                                                                \
    F(ADDED(RECORD(tablet_precommit)), precommit)                                                            \
    F(ADDED(RANGE(enum precommit_use, 0, PRECOMMIT_OWN_ROWS)), precommit_use)                                \
    F(ADDED(RECORD(activity)), activity) /* of the sender, which a crash of the receiver names */            \
    /* Other tablets of which the sender holds a batch at the same time. Many make the batches smaller. */   \
    F(ADDED(UINT(uint32_t)), sibling_count)                                                                  \
    /* Otherwise nested values are sent and hashed as text, as releases before level 6 have them. */         \
    F(ADDED(BOOL), takes_packed)                                                                             \
    /* The rows are only printed, so nested values that are stored as text need not be packed. */            \
    F(ADDED(BOOL), keeps_text)                                                                               \
    /* Batches become Arrow as they are, so they may have the deferred columns of block_nested.h. */         \
    F(ADDED(BOOL), defers_nested)
MESSAGE_DECLARE(msg_read_tablet, MSG_READ_TABLET_FIELDS);

static inline bool msg_read_tablet_has_versions(const struct msg_read_tablet *message)
{
    return message->mode == READ_TABLET_CHANGES || message->with_versions;
}

/* The payload is one block (rowset_block.h), or empty without rows. A read with a condition may
 * return none before it is done, so that it responds in time. Errors: TG_BEHIND (the
 * replica has not bound the required version), TG_STALE (it lacks a precommitted rowset), TG_CORRUPT,
 * TG_NOT_FOUND. */
#define MSG_READ_TABLET_REPLY_FIELDS(F)                                       \
    F(UINT(uint64_t), rows)                                                   \
    F(UINT(uint64_t), digest) /* if requested: the sum of the rows' hashes */ \
    F(BOOL, done)                                                             \
    F(BUF(READ_POSITION_MAX), position)                                       \
    F(ADDED(RECORD(read_stats)), stats) /* of this request */
MESSAGE_DECLARE(msg_read_tablet_reply, MSG_READ_TABLET_REPLY_FIELDS);

/* ---- MSG_READ_CANCEL ---- */

/* Ends a MSG_READ_TABLET whose sender no longer waits. The sender ignores the response, including the
 * TG_UNSUPPORTED of an older release, so this needs no feature level. */
#define MSG_READ_CANCEL_FIELDS(F) F(UINT(uint64_t), call)
MESSAGE_DECLARE(msg_read_cancel, MSG_READ_CANCEL_FIELDS);

#endif
