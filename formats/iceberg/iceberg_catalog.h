/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a table in an external catalog with one of our commits, and writes the request that makes them
 * equal. Pure. `ours` is the parsed output of iceberg_write_metadata; `theirs` is not trusted.
 *
 * The functions append to `request`, whose error is sticky, and append nothing if the catalog has the commit. They
 * return 0, or TG_CONFLICT if the catalog has something that is not from this commit or an earlier one. Every
 * request fails if the catalog has changed since `theirs`. */
#ifndef TG_FORMATS_ICEBERG_ICEBERG_CATALOG_H
#define TG_FORMATS_ICEBERG_ICEBERG_CATALOG_H

#include "common/base/json.h"

/* Advice in errors. The next round then registers the table again. */
#define ICEBERG_CATALOG_RESET "drop the table from the catalog, without purging its files"

/* `theirs` is the "metadata" of a LoadTableResult, and the request a CommitTableRequest; see Iceberg's
 * rest-catalog-open-api.yaml. */
int iceberg_rest_update(const struct json_value *ours, const struct json_value *theirs,
                        struct buf *request, struct tg_errmsg *msg);
/* `theirs` is the "Table" of Glue's GetTable, or NULL for CreateTable. Appends the members of the request that follow
 * the name of the database. */
int iceberg_glue_update(const struct json_value *ours, const struct json_value *theirs,
                        const char *name, struct buf *request, struct tg_errmsg *msg);

#endif
