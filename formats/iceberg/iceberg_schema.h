/* SPDX-License-Identifier: Apache-2.0 */
/* Maps a table's columns to Iceberg fields, and decides which schema changes the old files survive. Pure. */
#ifndef TG_FORMATS_ICEBERG_ICEBERG_SCHEMA_H
#define TG_FORMATS_ICEBERG_ICEBERG_SCHEMA_H

#include "formats/iceberg/iceberg_state.h"

/* Call it before iceberg_schema_evolve if the columns from the id `first` on were added after the version of
 * `contents`. Any that it has all the same were undone, and others may have their ids by now. */
void iceberg_schema_forget_undone(struct iceberg_contents *contents, uint32_t first);
/* Gives `contents` the visible columns of `schema`, in their declared order, and adds its Iceberg schema to
 * the state. Sets *cause to a column for which the live partitions must be rewritten, or to NULL. Sets *ids,
 * which the caller frees, to the ids of all columns and of the other nodes of their types, in preorder.
 * Returns 0, TG_NOMEM or TG_CORRUPT. */
int iceberg_schema_evolve(struct iceberg_state *state, struct iceberg_contents *contents,
                          const struct schema *schema, uint32_t **ids, const char **cause);
/* After that, returns a column for which the files of a kept partition with fields would have to be
 * rewritten, or NULL. */
const char *iceberg_schema_conflict(const struct iceberg_contents *contents,
                                    const struct schema *schema,
                                    const struct iceberg_partition *kept);
/* Appends the JSON object of a schema. */
void iceberg_schema_print(const struct iceberg_schema *schema, struct buf *out);

#endif
