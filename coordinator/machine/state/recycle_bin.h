/* SPDX-License-Identifier: Apache-2.0 */
/* The recycle bin (rule 26: only a purge deletes): dropped databases, tables and partitions that
 * can still be recovered.
 *
 * The bin is not a container. An object in it stays in the catalog with its id, and has a struct
 * recycled. It leaves only the index by name, so its replicas are published to, repaired and moved
 * like any others, and it counts toward all limits. */
#ifndef TG_COORDINATOR_MACHINE_STATE_RECYCLE_BIN_H
#define TG_COORDINATOR_MACHINE_STATE_RECYCLE_BIN_H

#include "coordinator/machine/state/state.h"

enum recycle_kind { RECYCLE_DATABASE, RECYCLE_TABLE, RECYCLE_PARTITION };

/* The pointers are valid until the catalog changes. `table` is NULL for a database, and `partition`
 * for a database or a table. */
struct recycle_entry {
    enum recycle_kind kind;
    uint64_t id; /* `id` and `name` are the dropped object's */
    const char *name;
    struct database *database;
    struct table *table;
    struct partition *partition;
    const struct recycled *recycled;
};

/* Calls visit for each entry, which must not change the catalog. The tables that were dropped with
 * their database have none of their own. Visits every database and table, but no tablet. */
void recycle_bin_each(const struct catalog *catalog,
                      void (*visit)(void *data, const struct recycle_entry *entry), void *data);
/* When the next entry expires, in elapsed time; UINT64_MAX if the bin is empty. */
uint64_t recycle_bin_next_expiry(const struct catalog *catalog);

/* The user's privileges on an entry. Grants follow names, and the name of a dropped object may have
 * been given to another, so a grant on that name counts only for the user who dropped the object,
 * and only if they had it then. Grants on the enclosing database or on the cluster always count. */
uint32_t recycle_entry_privileges(const struct state *state, const struct recycle_entry *entry,
                                  const char *user);
/* Whether the user may list, recover and purge the entry: they could have dropped its object. */
bool recycle_entry_allows(const struct state *state, const struct recycle_entry *entry,
                          const char *user);

/* "database", "table" or "partition". */
const char *recycle_kind_name(enum recycle_kind kind);
/* Text to put after a table's name in an error that purging the table would resolve; "" unless the
 * table is in the recycle bin. */
const char *recycle_hint(const struct table *table);

/* ---- Modification, for coordinator/machine/apply ---- */

/* The entry for what the acting user drops now: a table or its partition, or the database if table
 * is "". */
struct recycled recycled_describe(const struct state *state, db_id db, const char *table,
                                  uint64_t time_us, uint32_t keep_s);
/* Adds a partition that a version has just dropped, unless keep_s is 0. */
void recycle_partition(struct state *state, struct table *table, partition_id partition,
                       uint64_t time_us, uint32_t keep_s);
/* Adds the entry of a dropped partition that has none. */
void recycle_add_entry(struct table *table, struct recycled_partition entry);
/* Removes from table->past_recycled the entries that have expired at this elapsed time, those of
 * the partition `purged` (0 for none), and the oldest beyond PARTITIONS_MAX. */
void recycle_forget_past(struct table *table, uint64_t now_ms, partition_id purged);

#endif
