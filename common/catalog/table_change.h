/* SPDX-License-Identifier: Apache-2.0 */
/* Steps that drop and rename tables and views, and exchange tables. They take effect in order,
 * all or none. */
#ifndef TG_COMMON_CATALOG_TABLE_CHANGE_H
#define TG_COMMON_CATALOG_TABLE_CHANGE_H

#include "common/codec/record.h"
#include "common/types/ids.h"

enum { TABLE_CHANGES_MAX = 256 };

enum table_step {
    TABLE_DROP,
    TABLE_RENAME,  /* `table` gets the name `other` */
    TABLE_SWAP,    /* `other` replaces `table`, which gets its name */
    TABLE_REPLACE, /* `other` replaces `table`, which is dropped */
    TABLE_DROP_VIEW
};

#define TABLE_CHANGE_FIELDS(F)                            \
    F(RANGE(enum table_step, 0, TABLE_DROP_VIEW), action) \
    F(CHARS(NAME_BYTES), db)                              \
    F(CHARS(NAME_BYTES), table)                           \
    F(CHARS(NAME_BYTES), other) /* in the same database */
RECORD_DECLARE(table_change, TABLE_CHANGE_FIELDS);

#define TABLE_CHANGES_FIELDS(F)                                   \
    F(LIST(RECORD(table_change), count, TABLE_CHANGES_MAX), list) \
    F(BOOL, if_exists) /* a drop skips a name that is unused or of the other kind */
RECORD_DECLARE(table_changes, TABLE_CHANGES_FIELDS);

static inline bool table_change_is_drop(const struct table_change *step)
{
    return step->action == TABLE_DROP || step->action == TABLE_DROP_VIEW;
}

#endif
