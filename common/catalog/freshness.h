/* SPDX-License-Identifier: Apache-2.0 */
/* What a writer declares about the freshness of its data: a deadline for its next declaration, and the
 * tables that are incomplete. The servers only report both. See docs/operate/monitoring.md#stale-data.
 * Since feature level 4. */
#ifndef TG_COMMON_CATALOG_FRESHNESS_H
#define TG_COMMON_CATALOG_FRESHNESS_H

#include "common/codec/record.h"
#include "common/types/ids.h"

/* In place of the name of an incomplete table: any table of the database. */
#define ANY_TABLE "*"

enum {
    INCOMPLETE_TABLES_MAX = 1024, /* of one declaration, which must fit in a command */
    INCOMPLETE_REASON_BYTES = 161,
    STALE_TABLES_MAX = 4096
};

#define INCOMPLETE_TABLE_FIELDS(F)                                               \
    F(CHARS(NAME_BYTES), name)                /* the table need not exist */     \
    F(CHARS(INCOMPLETE_REASON_BYTES), reason) /* may quote the table's values */ \
    F(BOOL, is_stopped)                       /* it stays incomplete until someone acts */
RECORD_DECLARE(incomplete_table, INCOMPLETE_TABLE_FIELDS);

#define INCOMPLETE_TABLES_FIELDS(F) \
    F(LIST(RECORD(incomplete_table), count, INCOMPLETE_TABLES_MAX), list)
RECORD_DECLARE(incomplete_tables, INCOMPLETE_TABLES_FIELDS);

/* The declaration on one table. All zero if there is none. */
#define FRESHNESS_FIELDS(F)                                                              \
    F(UINT(uint64_t), due_ms)                /* in elapsed time; 0 without a deadline */ \
    F(RECORD(incomplete_tables), incomplete) /* of the same database */
RECORD_DECLARE(freshness, FRESHNESS_FIELDS);

static inline bool freshness_is_overdue(const struct freshness *freshness, uint64_t elapsed_ms)
{
    return freshness->due_ms != 0 && elapsed_ms >= freshness->due_ms;
}

#define STALE_TABLE_FIELDS(F)  \
    F(CHARS(NAME_BYTES), name) \
    F(BOOL, is_overdue) /* otherwise it is incomplete */
RECORD_DECLARE(stale_table, STALE_TABLE_FIELDS);

/* What all declarations in a database report at one instant. */
#define STALE_TABLES_FIELDS(F) F(LIST(RECORD(stale_table), count, STALE_TABLES_MAX), list)
RECORD_DECLARE(stale_tables, STALE_TABLES_FIELDS);

/* Sorts the list, and removes repeated entries. */
void stale_tables_sort(struct stale_tables *tables);
/* Compares two sorted lists. */
bool stale_tables_equal(const struct stale_tables *a, const struct stale_tables *b);

#endif
