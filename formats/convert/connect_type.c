/* SPDX-License-Identifier: Apache-2.0 */
/* Each type must take the text that debezium.c makes of a value, without rounding it. */
#include "formats/convert/connect_type.h"

#include "common/base/ascii.h"

enum { SCHEMA_MEMBERS_MAX = 32 }; /* bounds each lookup */

#define CONNECT  "org.apache.kafka.connect.data."
#define DEBEZIUM "io.debezium."

/* These take precedence over the type in which they are encoded. A DATETIME has no nanoseconds. */
static const struct type_mapping {
    const char *name;
    struct column_type type;
    bool is_instant;
} LOGICAL_TYPES[] = {{CONNECT "Date", {.kind = TYPE_DATE}, false},
                     {CONNECT "Time", {.kind = TYPE_STRING}, false},
                     {CONNECT "Timestamp", {.kind = TYPE_DATETIME, .scale = 3}, false},
                     {DEBEZIUM "time.Date", {.kind = TYPE_DATE}, false},
                     {DEBEZIUM "time.Time", {.kind = TYPE_STRING}, false},
                     {DEBEZIUM "time.MicroTime", {.kind = TYPE_STRING}, false},
                     {DEBEZIUM "time.NanoTime", {.kind = TYPE_STRING}, false},
                     {DEBEZIUM "time.Timestamp", {.kind = TYPE_DATETIME, .scale = 3}, false},
                     {DEBEZIUM "time.MicroTimestamp", {.kind = TYPE_DATETIME, .scale = 6}, false},
                     {DEBEZIUM "time.NanoTimestamp", {.kind = TYPE_STRING}, false},
                     {DEBEZIUM "time.ZonedTimestamp", {.kind = TYPE_DATETIME, .scale = 6}, true},
                     {DEBEZIUM "data.Bits", {.kind = TYPE_LARGEINT}, false},
                     {DEBEZIUM "data.Json", {.kind = TYPE_JSON}, false},
                     {DEBEZIUM "data.VariableScaleDecimal", {.kind = TYPE_STRING}, false}};

static const struct type_mapping PLAIN_TYPES[] = {
    {"string", {.kind = TYPE_STRING}, false},
    {"int64", {.kind = TYPE_BIGINT}, false},
    {"int32", {.kind = TYPE_INT}, false},
    {"int16", {.kind = TYPE_SMALLINT}, false},
    {"int8", {.kind = TYPE_TINYINT}, false},
    {"boolean", {.kind = TYPE_BOOLEAN}, false},
    {"double", {.kind = TYPE_DOUBLE}, false},
    {"float", {.kind = TYPE_FLOAT}, false},
    {"bytes", {.kind = TYPE_VARBINARY, .length = STRING_BYTES_MAX}, false},
    {"array", {.kind = TYPE_ARRAY}, false},
    {"map", {.kind = TYPE_MAP}, false},
    {"struct", {.kind = TYPE_STRUCT}, false}};

static const struct json_value *member(const struct json_value *schema, const char *name)
{
    return json_value_count(schema) <= SCHEMA_MEMBERS_MAX ? json_value_get(schema, name) : NULL;
}

const struct json_value *connect_type_fields(const struct json_value *schema)
{
    const struct json_value *fields = member(schema, "fields");

    return json_value_count(fields) <= COLUMNS_MAX ? fields : NULL;
}

struct slice connect_type_field_name(const struct json_value *field)
{
    return json_value_text(member(field, "field"));
}

static const struct json_value *find_field(const struct json_value *schema, const char *name)
{
    const struct json_value *field;
    struct json_iter fields;

    for (json_iter_init(&fields, connect_type_fields(schema)); json_iter_element(&fields, &field);)
        if (slice_equal_str(connect_type_field_name(field), name))
            return field;
    return NULL;
}

static const struct json_value *strip_array(const struct json_value *schema)
{
    const struct json_value *items = member(schema, "items");

    return items != NULL ? items : schema;
}

const struct json_value *connect_type_rows(const struct json_value *schema,
                                           const struct json_path *root)
{
    for (uint32_t i = 0; i < root->count; i++) {
        schema = strip_array(schema);
        if (root->steps[i].name != NULL)
            schema = find_field(schema, root->steps[i].name);
    }
    return strip_array(schema);
}

/* Leaves *number unchanged unless the parameter is from 0 to DECIMAL_PRECISION_MAX. */
static void read_digits(const struct json_value *parameter, uint64_t *number)
{
    char text[8];
    uint64_t parsed;

    ascii_copy(text, sizeof text, json_value_text(parameter));
    if (ascii_parse_uint(text, 0, DECIMAL_PRECISION_MAX, &parsed))
        *number = parsed;
}

/* Connect itself gives only the scale. */
static struct column_type decimal_type(const struct json_value *parameters)
{
    const struct json_value *given = member(parameters, "connect.decimal.precision");
    uint64_t precision = given == NULL ? DECIMAL_PRECISION_MAX : 0, scale = UINT64_MAX;

    read_digits(given, &precision);
    read_digits(member(parameters, "scale"), &scale);
    if (precision == 0 || scale > precision)
        return (struct column_type){.kind = TYPE_STRING};
    return (struct column_type){
        .kind = TYPE_DECIMAL, .precision = (uint8_t)precision, .scale = (uint8_t)scale};
}

/* Ignores the children of a nested type. */
static struct type_mapping find_type(const struct json_value *schema)
{
    const struct slice name = json_value_text(member(schema, "name"));
    const struct slice type = json_value_text(member(schema, "type"));

    if (slice_equal_str(name, CONNECT "Decimal"))
        return (struct type_mapping){.type = decimal_type(member(schema, "parameters"))};
    for (size_t i = 0; name.len > 0 && i < sizeof LOGICAL_TYPES / sizeof LOGICAL_TYPES[0]; i++)
        if (slice_equal_str(name, LOGICAL_TYPES[i].name))
            return LOGICAL_TYPES[i];
    for (size_t i = 0; i < sizeof PLAIN_TYPES / sizeof PLAIN_TYPES[0]; i++)
        if (slice_equal_str(type, PLAIN_TYPES[i].name))
            return PLAIN_TYPES[i];
    return (struct type_mapping){.type.kind = TYPE_VARIANT}; /* which stands for any value */
}

static bool add_children(const struct json_value *schema, struct type_node *parent,
                         const struct type_node *end, unsigned depth);

/* Appends an element or a field to `parent`, whose subtree ends the tree so far. Returns false if that
 * would pass `end`, or if the child can be no part of a nested type. */
static bool add_child(const struct json_value *schema, struct slice name, struct type_node *parent,
                      const struct type_node *end, unsigned depth)
{
    struct type_node *child = parent + parent->size;
    const struct type_mapping found = find_type(schema);

    if (child == end || depth > TYPE_DEPTH_MAX || name.len >= NAME_BYTES)
        return false;
    *child = (struct type_node){.type = found.type, .size = 1};
    ascii_copy(child->name, sizeof child->name, name);
    /* These cannot be element types, and their text keeps the value. */
    if (found.is_instant || found.type.kind == TYPE_JSON || found.type.kind == TYPE_VARBINARY)
        child->type = (struct column_type){.kind = TYPE_STRING};
    if (strlen(child->name) != name.len || !add_children(schema, child, end, depth))
        return false;
    parent->size += child->size;
    return true;
}

static bool add_children(const struct json_value *schema, struct type_node *parent,
                         const struct type_node *end, unsigned depth)
{
    const struct slice unnamed = slice_str("");
    const struct json_value *field;
    struct json_iter fields;

    if (parent->type.kind == TYPE_ARRAY)
        return add_child(member(schema, "items"), unnamed, parent, end, depth + 1);
    if (parent->type.kind == TYPE_MAP)
        return add_child(member(schema, "keys"), unnamed, parent, end, depth + 1) &&
               add_child(member(schema, "values"), unnamed, parent, end, depth + 1);
    if (parent->type.kind != TYPE_STRUCT)
        return true;
    for (json_iter_init(&fields, connect_type_fields(schema)); json_iter_element(&fields, &field);)
        if (!add_child(field, connect_type_field_name(field), parent, end, depth + 1))
            return false;
    return true;
}

void connect_type_of(const struct json_value *schema, bool parses_json, struct connect_type *type)
{
    const struct type_mapping found = find_type(schema);
    struct type_node *root = type->tree;

    *root = (struct type_node){.type = found.type, .size = 1};
    type->is_instant = found.is_instant;
    if (found.type.kind == TYPE_JSON && !parses_json)
        root->type.kind = TYPE_STRING;
    const bool lacks_type = type_is_nested(found.type)
                                ? !add_children(schema, root, root + CONNECT_NODES_MAX, 0) ||
                                      type_tree_validate(root, root->size, NULL) != 0
                                : found.type.kind == TYPE_VARIANT;
    if (lacks_type)
        *root = (struct type_node){.type.kind = TYPE_JSON, .size = 1};
}
