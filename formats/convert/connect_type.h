/* SPDX-License-Identifier: Apache-2.0 */
/* The column types for the JSON schemas of Kafka Connect, with the logical types of Connect and
 * Debezium. See docs/guide/routine-load.md#add-columns-for-new-fields. The schemas are untrusted, and
 * any of them may be NULL. Pure. */
#ifndef TG_FORMATS_CONVERT_CONNECT_TYPE_H
#define TG_FORMATS_CONVERT_CONNECT_TYPE_H

#include "common/base/json_path.h"
#include "common/types/type_tree.h"

enum { CONNECT_NODES_MAX = 256 };

struct connect_type {
    struct type_node tree[CONNECT_NODES_MAX]; /* valid; a scalar has one node */
    bool is_instant;                          /* the DATETIME is to be declared as a TIMESTAMP */
};

/* Finds a type that holds every value of a field. That is JSON if the schema is unknown, or if no nested
 * type of CONNECT_NODES_MAX nodes matches it. `parses_json` says that the load parses a string for a
 * JSON column. */
void connect_type_of(const struct json_value *schema, bool parses_json, struct connect_type *type);

/* The schemas of a struct's fields, as an array, or NULL. */
const struct json_value *connect_type_fields(const struct json_value *schema);
/* The name in one of those schemas. */
struct slice connect_type_field_name(const struct json_value *field);
/* The schema of the rows that json_root and strip_outer_array select in a message, or NULL. */
const struct json_value *connect_type_rows(const struct json_value *schema,
                                           const struct json_path *root);

#endif
