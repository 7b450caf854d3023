/* SPDX-License-Identifier: Apache-2.0 */
/* What an SQL transaction has read (rule 32: a commit checks its reads). A set may cover more than
 * was read, but never less. All functions are pure, and exit if memory runs out. */
#ifndef TG_COMMON_CATALOG_READ_SET_H
#define TG_COMMON_CATALOG_READ_SET_H

#include "common/catalog/partition.h"

enum {
    READ_SET_TABLES_MAX = 256,
    READ_SET_BOUNDS_MAX = 128,           /* of a table; then a neighbouring range is widened */
    READ_SET_BOUND_BYTES_MAX = 32 * 1024 /* of all tables; then a table is covered whole */
};
#define VERSION_NOT_READ UINT64_MAX

/* Partition keys stand for partitions, so that those which are created later count too.
 * A view has the table 0, and as its version a time in microseconds. */
#define READ_SET_ENTRY_FIELDS(F)                                                               \
    F(UINT(table_id), table)                                                                   \
    F(CHARS(NAME_BYTES), db) /* this and `name`: as the statements wrote them */               \
    F(CHARS(NAME_BYTES), name)                                                                 \
    F(UINT(version_t), version) /* the earliest that was read, or VERSION_NOT_READ */          \
    F(BOOL, is_checked)         /* false for a source that may change before the commit */     \
    F(BOOL, is_whole) /* otherwise the keys are `bounds`, as in partition_overlaps_any */      \
    F(LIST(BUF(PARTITION_KEY_BYTES_MAX + 1), bound_count, READ_SET_BOUNDS_MAX), bounds)        \
    /* If it is above `version`: the removal of a column conflicts only after this version. */ \
    F(ADDED(UINT(version_t)), columns_version)
RECORD_DECLARE(read_set_entry, READ_SET_ENTRY_FIELDS);

/* All zero is empty. */
#define READ_SET_FIELDS(F)                                                                    \
    F(LIST(RECORD(read_set_entry), count, READ_SET_TABLES_MAX), tables)                       \
    F(BOOL, is_incomplete) /* a table did not fit, so nothing may commit */                   \
    /* The rest does not affect the result of a commit. */                                    \
    F(BOOL, is_locked)  /* under a WRITE lock, the set and its reservation outlast commits */ \
    F(BOOL, is_carried) /* DDL has ended the transaction early; see read_set_carry */         \
    F(UINT(uint64_t), fingerprint) /* equal in all attempts of a transaction, or 0 */         \
    F(UINT(uint64_t), reservation) /* the id of this attempt's, or 0 */
RECORD_DECLARE(read_set, READ_SET_FIELDS);

/* Adds the partition keys in [from, to). Free the read with record_close(). */
void read_set_entry_add_range(struct read_set_entry *read, struct slice from, struct slice to);
bool read_set_entry_covers(const struct read_set_entry *read, const struct partition *partition);
static inline version_t read_set_entry_columns_version(const struct read_set_entry *read)
{
    return read->columns_version > read->version ? read->columns_version : read->version;
}
static inline bool read_set_entry_needs_check(const struct read_set_entry *read)
{
    return read->is_checked && read->version != VERSION_NOT_READ;
}

/* Merges a copy of `read` into the set. Once an entry is checked, so are all with its table or its
 * name: after a swap, one name stands for two tables. */
void read_set_add(struct read_set *set, const struct read_set_entry *read);
bool read_set_needs_check(const struct read_set *set);
/* Call after a commit that checked the set has made `version`, which is then not a conflict. */
void read_set_advance(struct read_set *set, table_id table, version_t version);
/* Keeps what was read of tables for the statements after a commit. Each table becomes a source, which is
 * checked again only if such a statement writes it, and only for changed rows, because the session's own DDL may
 * remove columns. The caller has released the reservation. */
void read_set_carry(struct read_set *set);
/* Replaces the contents of `to`, which must be valid, with a deep copy. */
void read_set_assign(struct read_set *to, const struct read_set *from);
/* Leaves the set empty. */
void read_set_close(struct read_set *set);

#endif
