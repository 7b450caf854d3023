/* SPDX-License-Identifier: Apache-2.0 */
/* The schema of each version of a table (docs/guide/schema-change.md). A column has the same id in
 * all of them, but not the same index. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TABLE_SCHEMAS_H
#define TG_COORDINATOR_MACHINE_STATE_TABLE_SCHEMAS_H

#include "coordinator/machine/state/catalog.h"

/* The schema of a version that the issued retention record keeps. Valid until the next batch is
 * applied. */
const struct schema *table_schema_at(const struct table *table, version_t version);
/* Whether an earlier version has a TIMESTAMP column but records no zone, so that its instants depend on
 * the zone that the table has now. */
bool table_history_needs_zone(const struct table *table);
/* Copies the schema for reading versions first..last: the columns of `last`, each in a type that
 * holds its values in all of them. Errors: TG_NOMEM, TG_INVALID (there is no such type). The caller
 * closes the copy even after an error. */
int table_schema_between(const struct table *table, version_t first, version_t last,
                         struct schema *copy, struct tg_errmsg *msg);
/* Turns indexes of table->schema into those of `schema`. For distribution and partition columns,
 * which every schema has. */
void table_map_columns(const struct table *table, const struct schema *schema, uint32_t *indexes,
                       uint32_t count);
/* What the table uses a column of table->schema for, such as "key", if that fixes its type; or
 * NULL. */
const char *table_column_role(const struct table *table, uint32_t index);
/* Whether a decoded table's history is ordered and has the columns that every schema must have. */
bool table_schemas_are_valid(const struct table *table);

/* ---- Modification, for coordinator/machine/apply ---- */

/* Copies a schema of the table and gives it the next id. */
void table_draft_schema(const struct table *table, const struct schema *from, struct schema *draft);
/* TG_REFUSED if the change would exceed a limit on the history. */
int table_check_schema_limits(const struct table *table, const struct schema *next,
                              struct tg_errmsg *msg);
/* Gives the latest committed version the draft, and takes ownership of it. */
void table_set_schema(struct table *table, const struct schema *draft);
/* TG_REFUSED if restoring the schema of a readable version would exceed a limit on the history. */
int table_check_schema_restore(const struct table *table, version_t version, struct tg_errmsg *msg);
/* Gives the latest committed version the schema of `version`; call table_check_schema_restore
 * first. TIMESTAMP values keep a zone that was recorded after `version`. */
void table_restore_schema(struct table *table, version_t version);
/* Whether restoring the schema of `version` brings back a column, a type or a nullability, so that
 * open loads can no longer commit. */
bool table_restore_narrows(const struct table *table, version_t version);
/* Whether the current columns can hold every row of the version. */
bool table_schema_holds(const struct table *table, version_t version);
/* Forgets the schemas that the issued retention record does not keep, and sets its expired columns.
 * A schema stays if it gives the type of a dropped column that a restore can still return. */
void table_expire_schemas(struct table *table);
/* Skips ids for RECOVER, because runs may still have columns that a lost part of the log added. */
void table_skip_schema_ids(struct table *table);

#endif
