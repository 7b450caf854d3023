/* SPDX-License-Identifier: Apache-2.0 */
/* Renders a table definition for SHOW CREATE TABLE. */
#ifndef TG_COORDINATOR_QUERY_TABLE_TEXT_H
#define TG_COORDINATOR_QUERY_TABLE_TEXT_H

#include "common/base/buf.h"
#include "coordinator/state/catalog.h"

/* Appends a CREATE TABLE statement that ddl_parse() accepts. */
void table_text_print(const struct table *table, struct buf *out);

/* Lists the partitions that are not dropped, in order of their values. The caller frees the list. */
const struct partition **table_sorted_partitions(const struct table *table, uint32_t *count);

#endif
