/* SPDX-License-Identifier: Apache-2.0 */
/* The rules are those of "Schema Evolution" in the Iceberg specification, for format version 2. */
#include "formats/iceberg/iceberg_schema.h"

#include <stdio.h>
#include <strings.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/json.h"
#include "common/catalog/declared_type.h"
#include "common/catalog/iceberg_type.h"

static bool is_instant(const struct iceberg_field *field)
{
    return field->zone[0] != '\0';
}

/* Whether a field can keep the id of an earlier one of its column. */
static bool is_promoted(const struct iceberg_field *from, const struct iceberg_field *to)
{
    return iceberg_type_promotes(from->type, to->type) && is_instant(from) == is_instant(to);
}

/* `ids` has an id for each node of the tree. */
static void print_type(const struct type_node *node, const uint32_t *ids, struct buf *out);

/* Prints a field up to its type. */
static void begin_field(const char *name, uint32_t id, bool required, struct buf *out)
{
    buf_printf(out, "{\"id\":%u,\"name\":", id);
    json_append_cstr(out, name);
    buf_printf(out, ",\"required\":%s,\"type\":", required ? "true" : "false");
}

static void print_type(const struct type_node *node, const uint32_t *ids, struct buf *out)
{
    switch (node->type.kind) {
    case TYPE_ARRAY:
        buf_printf(
            out,
            "{\"type\":\"list\",\"element-id\":%u,\"element-required\":false,\"element\":", ids[1]);
        print_type(node + 1, ids + 1, out);
        buf_append_u8(out, '}');
        break;
    case TYPE_MAP:
        buf_printf(out, "{\"type\":\"map\",\"key-id\":%u,\"key\":", ids[1]);
        print_type(node + 1, ids + 1, out);
        buf_printf(out, ",\"value-id\":%u,\"value-required\":false,\"value\":", ids[2]);
        print_type(node + 2, ids + 2, out);
        buf_append_u8(out, '}');
        break;
    case TYPE_STRUCT:
        buf_append_str(out, "{\"type\":\"struct\",\"fields\":[");
        for (uint32_t at = 1; at < node->size; at += node[at].size) {
            buf_append_str(out, at > 1 ? "," : "");
            begin_field(node[at].name, ids[at], false, out);
            print_type(node + at, ids + at, out);
            buf_append_u8(out, '}');
        }
        buf_append_str(out, "]}");
        break;
    case TYPE_DECIMAL:
        buf_printf(out, "\"decimal(%u, %u)\"", node->type.precision, node->type.scale);
        break;
    default:
        json_append_cstr(out, iceberg_type_name(node->type));
    }
}

void iceberg_schema_print(const struct iceberg_schema *schema, struct buf *out)
{
    buf_printf(out, "{\"type\":\"struct\",\"schema-id\":%u,\"fields\":", schema->id);
    buf_append(out, schema->fields.data, schema->fields.len);
    buf_append_u8(out, '}');
}

static uint32_t node_count(const struct schema_column *column)
{
    return column->tree != NULL ? column->tree_size : 1;
}

static int choose_schema(struct iceberg_state *state, struct iceberg_contents *contents,
                         const struct schema *schema, const uint32_t *ids)
{
    struct buf json = BUF_INIT;
    uint32_t at = 0;

    for (uint32_t i = 0; i < contents->field_count; i++) {
        const struct schema_column *column = &schema->columns[schema_declared(schema, i)];
        const struct type_node scalar = {.type = column->type, .size = 1};

        buf_append_u8(&json, i > 0 ? ',' : '[');
        begin_field(column->name, contents->fields[i].id, contents->fields[i].required, &json);
        if (is_instant(&contents->fields[i]))
            json_append_cstr(&json, "timestamptz");
        else
            print_type(column->tree != NULL ? column->tree : &scalar, ids, &json);
        if (column->comment != NULL && column->comment[0] != '\0') {
            buf_append_str(&json, ",\"doc\":");
            json_append_cstr(&json, column->comment);
        }
        buf_append_u8(&json, '}');
        ids += node_count(column);
    }
    buf_append_u8(&json, ']');
    const int err = json.err;
    while (at < state->schema_count &&
           !slice_equal(buf_slice(&state->schemas[at].fields), buf_slice(&json)))
        at++;
    if (at == state->schema_count)
        *ICEBERG_APPEND(state->schemas, state->schema_count) =
            (struct iceberg_schema){state->next_schema_id++, json};
    else
        buf_close(&json);
    contents->schema = state->schemas[at].id;
    return err;
}

/* The field of a column, or NULL. The search starts at index `hint`, where it usually ends. */
static const struct iceberg_field *find_field(const struct iceberg_field *fields, uint32_t count,
                                              uint32_t column, uint32_t hint)
{
    for (uint32_t i = 0; i < count; i++)
        if (fields[(hint + i) % count].column == column)
            return &fields[(hint + i) % count];
    return NULL;
}

/* The same in the files of the newest kept partition that has the column. */
static const struct iceberg_field *find_kept_field(const struct iceberg_contents *contents,
                                                   uint32_t column, uint32_t hint)
{
    const struct iceberg_field *field = NULL;

    for (uint32_t i = contents->partition_count; field == NULL && i-- > 0;) {
        const struct iceberg_partition *p = &contents->partitions[i];

        if ((field = find_field(p->fields, p->field_count, column, hint)) == NULL)
            field = find_field(p->former, p->former_count, column, 0);
    }
    return field;
}

/* ---- Nested fields. An `old` type is the JSON of an Iceberg type, as print_type wrote it. ---- */

static bool inherit_ids(const struct json_value *old, const struct type_node *node, uint32_t *ids);

/* For a child of `old`, whose id and type are the members with these names. */
static bool inherit_child(const struct json_value *old, const char *id, const char *type,
                          const struct type_node *node, uint32_t *ids)
{
    const struct slice digits = json_value_text(json_value_get(old, id));
    char text[TYPE_TEXT_MAX];
    uint64_t number;

    snprintf(text, sizeof text, "%.*s", (int)digits.len,
             digits.len > 0 ? (const char *)digits.data : "");
    if (!ascii_parse_uint(text, 1, ICEBERG_FIELD_ID_MAX, &number))
        return false;
    ids[0] = (uint32_t)number;
    return inherit_ids(json_value_get(old, type), node, ids);
}

static bool inherit_fields(const struct json_value *fields, const struct type_node *node,
                           uint32_t *ids)
{
    const struct json_value *field;
    struct json_iter iter;

    json_iter_init(&iter, fields);
    for (uint32_t at = 1; json_iter_element(&iter, &field); at += node[at].size)
        if (at == node->size ||
            !slice_equal_str(json_value_text(json_value_get(field, "name")), node[at].name) ||
            !inherit_child(field, "id", "type", node + at, ids + at))
            return false;
    return true;
}

/* Sets the ids of the nodes below `node` that `old` has. Returns false if the old files do not give the
 * nodes their values, or have a field that is gone: some readers would take it for a later one of its name. */
static bool inherit_ids(const struct json_value *old, const struct type_node *node, uint32_t *ids)
{
    const struct json_value *fields = json_value_get(old, "fields");

    switch (node->type.kind) {
    case TYPE_ARRAY:
        return inherit_child(old, "element-id", "element", node + 1, ids + 1);
    case TYPE_MAP:
        return inherit_child(old, "key-id", "key", node + 1, ids + 1) &&
               inherit_child(old, "value-id", "value", node + 2, ids + 2);
    case TYPE_STRUCT:
        return fields != NULL && inherit_fields(fields, node, ids);
    default:
        return iceberg_type_promotes_element(json_value_text(old), node->type);
    }
}

/* Parses the fields of the schema of `contents`, if it has any. */
static int parse_schema(const struct iceberg_state *state, const struct iceberg_contents *contents,
                        struct json_doc **doc)
{
    int err = contents->field_count > 0 ? TG_CORRUPT : 0;

    *doc = NULL;
    for (uint32_t i = 0; err == TG_CORRUPT && i < state->schema_count; i++)
        if (state->schemas[i].id == contents->schema)
            err = json_doc_parse(state->schemas[i].fields.data, state->schemas[i].fields.len, NULL,
                                 doc, NULL);
    return err == TG_SYNTAX ? TG_CORRUPT : err;
}

/* Whether the nested type of `field` may differ from the column's. */
static bool is_either_reshaped(const struct iceberg_field *field,
                               const struct schema_column *column)
{
    return field->reshaped_at != 0 || column->is_reshaped;
}

/* Whether a column's type has grown from that of old->fields[index] as Iceberg allows. If so, sets the ids
 * of the nodes that both have. `printed` is the parsed schema of `old`. */
static bool inherit_column(const struct iceberg_contents *old, const struct json_doc *printed,
                           uint32_t index, const struct schema_column *column, uint32_t *ids)
{
    if (!is_either_reshaped(&old->fields[index], column))
        return true;
    if (column->tree != NULL && inherit_child(json_value_at(json_doc_root(printed), index), "id",
                                              "type", column->tree, ids))
        return true;
    memset(ids, 0, node_count(column) * sizeof *ids);
    return false;
}

/* Completes the ids of a column's nodes. If it has inherited none, they follow the field's id. */
static void number_nodes(struct iceberg_state *state, const struct schema_column *column,
                         struct iceberg_field *field, uint32_t *ids)
{
    const bool has_inherited = ids[0] == field->id;

    if (column->is_reshaped && field->reshaped_at == 0)
        field->reshaped_at = state->last_field_id + 1;
    for (uint32_t at = 0; at < node_count(column); at++) {
        if (!has_inherited)
            ids[at] = field->id + at;
        else if (ids[at] == 0)
            ids[at] = ++state->last_field_id;
    }
}

/* ---- Columns ---- */

/* Returns whether the old files give the field its values. `kept` is the column's field in kept
 * files, or NULL. Those cannot be rewritten, so a restored column or type returns to that id,
 * unless it is reshaped: the ids of its nodes are then no longer known. */
static bool map_column(struct iceberg_state *state, const struct iceberg_contents *old,
                       const struct json_doc *printed, const struct schema_column *column,
                       const struct iceberg_field *kept, struct iceberg_field *field, uint32_t *ids)
{
    const struct iceberg_field *before = NULL;

    *field = (struct iceberg_field){
        .column = column->id, .type = column->type, .required = !column->nullable};
    memcpy(field->name, column->name, sizeof field->name);
    if (declared_type_is_timestamp(column))
        memcpy(field->zone, state->timestamp_zone, sizeof field->zone);
    for (uint32_t i = 0; i < old->field_count; i++)
        if (old->fields[i].column == column->id && is_promoted(&old->fields[i], field) &&
            inherit_column(old, printed, i, column, ids))
            before = &old->fields[i];
    if (kept != NULL && is_promoted(kept, field) && !is_either_reshaped(kept, column)) {
        field->id = kept->id;
        field->required &= kept->required;
        if (before == NULL || before->id != kept->id)
            return false;
    }
    if (before != NULL) {
        field->id = before->id;
        field->reshaped_at = before->reshaped_at;
        field->required &= before->required;
        /* The table's zone can have changed while the column was a DATETIME. */
        return iceberg_type_gives_values(before->type, column) &&
               strcmp(before->zone, field->zone) == 0;
    }
    field->id = state->last_field_id + 1;
    state->last_field_id += node_count(column);
    /* A column with an older id has changed its type, or was restored with its values. */
    return column->id >= old->next_column_id && iceberg_type_may_be_absent(column);
}

/* Some readers match a file's columns or statistics by name. */
static bool reuses_name(const struct iceberg_field *others, uint32_t count,
                        const struct iceberg_field *field)
{
    for (uint32_t i = 0; i < count; i++)
        if (others[i].id != field->id && strcasecmp(others[i].name, field->name) == 0)
            return true;
    return false;
}

const char *iceberg_schema_conflict(const struct iceberg_contents *contents,
                                    const struct schema *schema,
                                    const struct iceberg_partition *kept)
{
    for (uint32_t i = 0; i < contents->field_count; i++) {
        const struct schema_column *column = &schema->columns[schema_declared(schema, i)];
        const struct iceberg_field *field = &contents->fields[i];
        const struct iceberg_field *old =
            find_field(kept->fields, kept->field_count, column->id, i);
        const bool in_all_files = old != NULL;

        if (old == NULL)
            old = find_field(kept->former, kept->former_count, column->id, 0);
        if (!in_all_files && !iceberg_type_may_be_absent(column))
            return column->name;
        if (old != NULL && (old->id != field->id || !iceberg_type_gives_values(old->type, column) ||
                            (field->required && !old->required)))
            return column->name;
        /* A restore has removed nested fields that the kept files have. */
        if (old != NULL && old->reshaped_at != 0 && old->reshaped_at != field->reshaped_at)
            return column->name;
        if ((!in_all_files || strcmp(old->name, field->name) != 0) &&
            (reuses_name(kept->fields, kept->field_count, field) ||
             reuses_name(kept->former, kept->former_count, field)))
            return column->name;
    }
    return NULL;
}

static bool has_file_in_schema(const struct iceberg_contents *contents)
{
    for (uint32_t i = 0; i < contents->partition_count; i++)
        for (uint32_t j = 0; j < contents->partitions[i].file_count; j++)
            if (contents->partitions[i].files[j].schema == contents->schema)
                return true;
    return false;
}

/* The fields keep their places, which are those of the printed schema. Only the current schema has them,
 * so their names are free unless a file was written in it. */
void iceberg_schema_forget_undone(struct iceberg_contents *contents, uint32_t first)
{
    if (contents->next_column_id <= first)
        return;
    const bool are_in_files = has_file_in_schema(contents);

    for (uint32_t i = 0; i < contents->field_count; i++) {
        struct iceberg_field *field = &contents->fields[i];

        if (field->column < first)
            continue;
        field->column = 0;
        if (!are_in_files)
            field->name[0] = '\0';
    }
    contents->next_column_id = first;
}

int iceberg_schema_evolve(struct iceberg_state *state, struct iceberg_contents *contents,
                          const struct schema *schema, uint32_t **ids, const char **cause)
{
    const uint32_t count = schema_visible_count(schema);
    struct json_doc *printed;
    const int err = parse_schema(state, contents, &printed);
    size_t id_count = 0;

    *cause = NULL;
    for (uint32_t i = 0; i < schema->column_count; i++)
        id_count += node_count(&schema->columns[i]);
    *ids = tg_must_calloc(id_count, sizeof **ids);
    if (err != 0)
        return err;
    struct iceberg_field *fields = tg_must_calloc(count, sizeof *fields);
    for (uint32_t i = 0, nodes = 0; i < count; i++) {
        const struct schema_column *column = &schema->columns[schema_declared(schema, i)];

        if (!map_column(state, contents, printed, column, find_kept_field(contents, column->id, i),
                        &fields[i], *ids + nodes))
            *cause = column->name;
        number_nodes(state, column, &fields[i], *ids + nodes);
        nodes += node_count(column);
    }
    json_doc_close(printed);
    for (uint32_t i = 0; i < contents->field_count; i++) {
        const struct iceberg_field *old = &contents->fields[i];
        uint32_t at = 0;

        while (at < count && (fields[at].id != old->id || strcmp(fields[at].name, old->name) != 0))
            at++;
        if (at == count && old->name[0] != '\0')
            *ICEBERG_APPEND(contents->former, contents->former_count) = *old;
    }
    for (uint32_t i = 0; i < count; i++)
        if (reuses_name(contents->former, contents->former_count, &fields[i]) ||
            contents->former_count > ICEBERG_FORMER_NAMES_MAX)
            *cause = schema->columns[schema_declared(schema, i)].name;
    if (*cause != NULL)
        contents->former_count = 0;
    free(contents->fields);
    contents->fields = fields;
    contents->field_count = count;
    contents->next_column_id = schema->next_column_id;
    return choose_schema(state, contents, schema, *ids);
}
