/* SPDX-License-Identifier: Apache-2.0 */
/* What keeps a table's old versions, and which of them have expired (docs/guide/retention.md).
 *
 *     0 ...... deleted ...... issued.horizon ...... expired ...... horizon ... readable ... visible
 *
 * Savepoints stay readable below the horizon. Expired versions are stored until a retention record
 * without them is issued, because reads that started earlier may still need them. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TABLE_RETENTION_H
#define TG_COORDINATOR_MACHINE_STATE_TABLE_RETENTION_H

#include "common/catalog/hidden_loads.h"
#include "common/catalog/retention.h"

enum {
    RETENTION_SECONDS_DEFAULT = 7 * 24 * 3600,
    HOLD_TTL_S_DEFAULT = 24 * 3600,
    SAVEPOINTS_MAX = 512, /* all limits from here on are per table */
    HOLDS_MAX = 512,
    HOLDS_RESERVED = 32, /* holds beyond HOLDS_MAX, for backups */
    RESTORES_MAX = 4096,
    REVERTS_MAX = 4096,
    PAST_UNDOS_MAX = 1024,
    ACTIONS_PER_KIND_MAX = 32
};

/* The version was the latest during [from_us, until_us). */
#define SAVEPOINT_FIELDS(F)       \
    F(CHARS(NAME_BYTES), name)    \
    F(UINT(version_t), version)   \
    F(UINT(uint64_t), created_us) \
    F(UINT(uint64_t), from_us)    \
    F(UINT(uint64_t), until_us) /* may be 0 until the horizon passes it */
RECORD_DECLARE(savepoint, SAVEPOINT_FIELDS);

/* Keeps a version, all later ones and their changes for a consumer of the change feed. */
#define HOLD_FIELDS(F)                                                              \
    F(CHARS(NAME_BYTES), name)                                                      \
    F(UINT(version_t), version)                                                     \
    F(UINT(uint32_t), ttl_s)                                                        \
    F(UINT(uint64_t), expires_ms)     /* in elapsed time */                         \
    F(ADDED(CHARS(NAME_BYTES)), user) /* who created it; empty if scans share it */ \
    F(ADDED(BOOL), for_backup)        /* see backup_holds.h */
RECORD_DECLARE(hold, HOLD_FIELDS);

/* `version` has the content of `parent`, which is stored for as long as the version is in
 * changelogs. */
#define RESTORE_FIELDS(F)       \
    F(UINT(version_t), version) \
    F(UINT(version_t), parent)
RECORD_DECLARE(restore, RESTORE_FIELDS);

/* `version` undoes `target`. */
#define REVERT_FIELDS(F)                                                                        \
    F(UINT(version_t), version)                                                                 \
    F(UINT(version_t), target)                                                                  \
    F(UINT(version_t), load) /* DUPLICATE: whose rows it hides or shows again; otherwise 0 */   \
    F(UINT(version_t), read) /* UNIQUE: its rows depend on the tombstones above this version */ \
    F(ADDED(BOOL), replays_updates) /* its rows have RULE_COPIED; since feature level 3 */
RECORD_DECLARE(revert, REVERT_FIELDS);

/* `version` restored `target`, or reverted it. */
#define UNDO_FIELDS(F)          \
    F(UINT(version_t), version) \
    F(UINT(version_t), target)  \
    F(BOOL, is_restore)
RECORD_DECLARE(undo, UNDO_FIELDS);

/* The newest restores and reverts up to issued.horizon; see undo_history.h. */
#define PAST_UNDOS_FIELDS(F)                           \
    F(LIST(RECORD(undo), count, PAST_UNDOS_MAX), list) \
    F(UINT(version_t), known_from) /* an undo of an earlier version may be missing */
RECORD_DECLARE(past_undos, PAST_UNDOS_FIELDS);

enum action_kind {
    ACTION_COMPACT,
    ACTION_CLEAN,
    ACTION_CLUSTERING,
    ACTION_REBUCKET,
    ACTION_INDEX,
    ACTION_KINDS
};

/* Values of the property clustering_loads, besides a number of loads. */
#define CLUSTERING_AUTO 0
#define CLUSTERING_OFF  UINT64_MAX

/* A copy that was staged before feature level 3 stays in COPY_ONCE: any write fails it. */
enum copy_phase { COPY_ONCE, COPY_RUNNING, COPY_HOLDING, COPY_RESTING, COPY_WAITING };

/* The partition that a rebucketing is copying (rebucket.h), and how it was at the start. */
#define REBUCKET_FIELDS(F)                                                                  \
    F(UINT(partition_id), source)                                                           \
    F(UINT(partition_id), staged) /* 0 before the first partition and after each commit */  \
    F(UINT(version_t), changed)                                                             \
    F(UINT(uint64_t), losses)                                                               \
    F(UINT(uint32_t), schema)                                                               \
    F(UINT(rowset_id), hidden_from) /* the plans of this and later loads omit the source */ \
    F(UINT(uint64_t), staged_ms)    /* in elapsed time */                                   \
    F(UINT(txn_id), txn)            /* 0 until a participant has begun */                   \
    F(ADDED(RANGE(enum copy_phase, 0, COPY_WAITING)), phase)                                \
    F(ADDED(UINT(uint64_t)), until_ms) /* the end of holding or resting */                  \
    F(ADDED(UINT(uint64_t)), load_ms)  /* when its last load began */                       \
    F(ADDED(UINT(txn_id)),                                                                  \
      held_from) /* next transaction id when it last began to hold or wait, or 0 */         \
    F(ADDED(UINT(uint32_t)), restarts)
RECORD_DECLARE(rebucket, REBUCKET_FIELDS);

/* The retention record that was issued when a clean started. */
#define CLEAN_SCOPE_FIELDS(F)                                                           \
    F(UINT(uint64_t), seq) /* 0 if the clean does not count for the erasure deadline */ \
    F(UINT(version_t), horizon)                                                         \
    F(UINT(version_t), oldest) /* the first version that the record keeps */
RECORD_DECLARE(clean_scope, CLEAN_SCOPE_FIELDS);

/* A table's erasure deadline, and how far its replicas have met it. See erasure.h. */
#define ERASURE_FIELDS(F)                                                                      \
    F(UINT(uint32_t), seconds) /* the table property; 0 for no deadline */                     \
    F(UINT(version_t), erased)                                                                 \
    /* `erased` rises to `pending` after a clean whose horizon is at least `pending_until`. */ \
    F(UINT(version_t), pending)                                                                \
    F(UINT(version_t), pending_until)                                                          \
    F(UINT(uint64_t), cleaned_ms)      /* elapsed time at the end of the last clean, or 0 */   \
    F(UINT(uint64_t), cleaned_seq)     /* the record of that clean; 0 if it did not count */   \
    F(UINT(version_t), column_expired) /* the last version that may store an expired column */ \
    F(UINT(version_t), column_horizon) /* a load that began below it may have such a column */
RECORD_DECLARE(erasure, ERASURE_FIELDS);

/* A requested compaction, clean, index build or clustering that has not completed. */
#define TABLE_ACTION_FIELDS(F)                                                                  \
    F(UINT(uint64_t), id) /* the requested time of its instant */                               \
    F(RANGE(enum action_kind, 0, ACTION_KINDS - 1), kind)                                       \
    F(BOOL, started)                /* replicas are being told to run it */                     \
    F(UINT(uint64_t), requested_ms) /* in elapsed time */                                       \
    F(UINT(version_t), horizon)     /* that a clean asks for */                                 \
    /* Clustering. */                                                                           \
    F(ADDED(UINT(partition_id)), partition) /* 0 for all */                                     \
    F(ADDED(UINT(version_t)), version)      /* the last version that the action covers */       \
    F(ADDED(BOOL), bulk_only)               /* ordinary merges follow, instead of a full one */ \
    F(ADDED(RANGE(uint32_t, 0, BUCKETS_MAX)), buckets)                                          \
    F(ADDED(RECORD(rebucket)), copy)                                                            \
    F(SINCE(4, RECORD(clean_scope)), scope)
RECORD_DECLARE(table_action, TABLE_ACTION_FIELDS);

/* The lists are owned, and in order of creation. */
#define TABLE_RETENTION_FIELDS(F)                                                                 \
    F(UINT(uint64_t), seconds) /* the table properties */                                         \
    F(RANGE(uint64_t, 1, UINT64_MAX), versions)                                                   \
    F(UINT(version_t), horizon)                                                                   \
    F(UINT(uint64_t), read_epoch) /* state->read_epoch when a version last expired */             \
    F(RECORD(retention), issued)                                                                  \
    F(LIST(RECORD(savepoint), savepoint_count, SAVEPOINTS_MAX), savepoints)                       \
    F(LIST(RECORD(hold), hold_count, HOLDS_MAX + HOLDS_RESERVED), holds)                          \
    F(LIST(RECORD(table_action), action_count, (ACTION_KINDS)*ACTIONS_PER_KIND_MAX), actions)     \
    /* The restores above issued.horizon. */                                                      \
    F(ADDED(LIST(RECORD(restore), restore_count, RESTORES_MAX)), restores)                        \
    /* The last restore, or revert with rows, up to issued.horizon; or 0. A replica must bind */  \
    /* this version before it adopts `issued`. */                                                 \
    F(ADDED(UINT(version_t)), expired_restore)                                                    \
    F(ADDED(UINT(uint64_t)), clustering_loads)                         /* the table property */   \
    F(ADDED(LIST(RECORD(revert), revert_count, REVERTS_MAX)), reverts) /* above issued.horizon */ \
    F(ADDED(RECORD(hidden_loads)), hidden)                                                        \
    F(ADDED(RECORD(past_undos)), past_undos)                                                      \
    F(SINCE(4, RECORD(erasure)), erasure)
RECORD_DECLARE(table_retention, TABLE_RETENTION_FIELDS);

/* Checks the invariants (base/invariant.h). `visible` is the table's latest version. A snapshot
 * that violates this is refused, so a new rule must hold for all that earlier releases have
 * written. */
const char *table_retention_check(const struct table_retention *retention, version_t visible);

/* Lookups return NULL if there is no match. */
struct savepoint *savepoint_find(const struct table_retention *retention, const char *name);
const struct savepoint *savepoint_of_version(const struct table_retention *retention,
                                             version_t version);
/* The savepoint below the horizon whose version was the latest at time `us`, or NULL. */
const struct savepoint *savepoint_at_time(const struct table_retention *retention, uint64_t us);
const struct restore *restore_find(const struct table_retention *retention, version_t version);
const struct revert *revert_find(const struct table_retention *retention, version_t version);
struct hold *hold_find(const struct table_retention *retention, const char *name);
struct table_action *table_action_find(const struct table_retention *retention, uint64_t id);
uint32_t table_action_count(const struct table_retention *retention, enum action_kind kind);

static inline bool table_action_covers(const struct table_action *action, partition_id partition)
{
    return action->partition == 0 || action->partition == partition;
}

/* The lowest of `horizon` and the versions of all holds, and of a copy that will catch up. */
version_t holds_limit(const struct table_retention *retention, version_t horizon);
/* Whether a retention record with this horizon would let replicas drop tombstones that the revert's
 * rows depend on, before they have applied those rows (rule 27: a revert gives way to later
 * writes). */
static inline bool revert_excludes_horizon(const struct revert *revert, version_t horizon)
{
    return revert->load == 0 && revert->read < horizon && horizon < revert->version;
}
/* Whether the record keeps every version that is still readable, and what restores and reverts
 * need. */
bool table_retention_allows(const struct table_retention *retention,
                            const struct retention *record);
/* Memory of the lists. */
size_t table_retention_bytes(const struct table_retention *retention);

#endif
