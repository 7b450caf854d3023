/* SPDX-License-Identifier: Apache-2.0 */
/* Follows added and removed partitions without a copy. Errors are those of mirror.h. */
#ifndef TG_CLIENT_MIRROR_STREAM_PARTITIONS_H
#define TG_CLIENT_MIRROR_STREAM_PARTITIONS_H

#include "client/mirror/attempt/mirror.h"

/* Sets *reason if the table needs a copy to get the partitions of `to`. */
int partitions_check_definition(struct mirror *m, const struct mirror_table *table,
                                const struct definition *to, const char **reason);
/* Marks the table for a copy if its batch has rows of a partition that the definitions do not explain. */
int partitions_check_changes(struct mirror *m, struct mirror_table *table);
/* Whether partitions_delete() should be called, once the mirror is at `lsn`. */
bool partitions_are_due(const struct mirror *m, const struct mirror_table *table, uint64_t lsn);
/* Deletes those rows, puts that off, or marks the table for a copy. Commits; no transaction may be open. */
int partitions_delete(struct mirror *m, struct mirror_table *table);
/* Counts the version of a deletion that an earlier attempt has made, but not recorded. */
int partitions_recover(struct mirror *m, struct mirror_table *table);
/* Warns if an export of the database has keep_dropped_partitions. The cluster cannot
 * refuse that property, since the database may also have partitioned tables that are not mirrored. */
void partitions_warn_if_export_keeps_dropped(struct mirror *m);

#endif
