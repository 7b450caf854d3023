/* SPDX-License-Identifier: Apache-2.0 */
/* Converts partition keys from values and to SQL. Allocation failures are sticky in the buffer. */
#ifndef TG_COMMON_CATALOG_PARTITION_KEY_H
#define TG_COMMON_CATALOG_PARTITION_KEY_H

#include "common/catalog/partition.h"

/* Append one column to a key. */
void partition_key_add(struct column_type type, const union type_value *value, struct buf *key);
void partition_key_add_null(struct buf *key);
/* Returns false unless the column can hold the value exactly. */
bool partition_key_parse(struct column_type type, struct slice text, struct buf *key);
/* Appends the lowest value of an integer, DATE or DATETIME. */
void partition_key_add_min(struct column_type type, struct buf *key);

/* Prints a key or a bound as ("a", NULL, MAXVALUE). Returns false if it is malformed. */
bool partition_key_print(const struct partition_map *map, const struct schema *schema,
                         struct slice key, struct buf *out);
/* Prints what follows VALUES in the partition's definition. Returns false if it is malformed. */
bool partition_print_values(const struct partition_map *map, const struct schema *schema,
                            const struct partition *partition, struct buf *out);

#endif
