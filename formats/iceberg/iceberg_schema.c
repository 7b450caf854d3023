/* SPDX-License-Identifier: Apache-2.0 */
/* The rules are those of "Schema Evolution" in the Iceberg specification, for format version 2. */
#include "formats/iceberg/iceberg_schema.h"

#include <strings.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/catalog/declared_type.h"
#include "common/types/type_widen.h"

static const char *primitive_of(struct column_type type)
{
    static const char *const names[TYPE_KIND_LAST + 1] = {
        [TYPE_BOOLEAN] = "boolean",  [TYPE_TINYINT] = "int",       [TYPE_SMALLINT] = "int",
        [TYPE_INT] = "int",          [TYPE_BIGINT] = "long",       [TYPE_FLOAT] = "float",
        [TYPE_DOUBLE] = "double",    [TYPE_DECIMAL] = "decimal",   [TYPE_DATE] = "date",
        [TYPE_VARBINARY] = "binary", [TYPE_DATETIME] = "timestamp"};

    return names[type.kind] != NULL ? names[type.kind] : "string";
}

/* Whether readers get the right values from files of the old type. If a restore has narrowed the type
 * within one of Iceberg's, the values that no longer fit are changes like any other. */
static bool is_promotion(struct column_type from, struct column_type to)
{
    if (type_equal(from, to))
        return true;
    if (from.kind == TYPE_DECIMAL && to.kind == TYPE_DECIMAL)
        return from.scale == to.scale && from.precision <= to.precision;
    if (strcmp(primitive_of(from), primitive_of(to)) == 0)
        return type_widens(from, to) || type_widens(to, from);
    return (to.kind == TYPE_BIGINT || to.kind == TYPE_DOUBLE) && type_widens(from, to) &&
           from.kind != TYPE_DECIMAL;
}

static bool is_instant(const struct iceberg_field *field)
{
    return field->zone[0] != '\0';
}

/* Whether a field can keep the id of an earlier one of its column. */
static bool is_promoted(const struct iceberg_field *from, const struct iceberg_field *to)
{
    return is_promotion(from->type, to->type) && is_instant(from) == is_instant(to);
}

static void print_type(const struct type_node *node, uint32_t id, struct buf *out);

/* Prints a field up to its type. */
static void begin_field(const char *name, uint32_t id, bool required, struct buf *out)
{
    buf_printf(out, "{\"id\":%u,\"name\":", id);
    json_append_cstr(out, name);
    buf_printf(out, ",\"required\":%s,\"type\":", required ? "true" : "false");
}

static void print_type(const struct type_node *node, uint32_t id, struct buf *out)
{
    switch (node->type.kind) {
    case TYPE_ARRAY:
        buf_printf(
            out,
            "{\"type\":\"list\",\"element-id\":%u,\"element-required\":false,\"element\":", id + 1);
        print_type(node + 1, id + 1, out);
        buf_append_u8(out, '}');
        break;
    case TYPE_MAP:
        buf_printf(out, "{\"type\":\"map\",\"key-id\":%u,\"key\":", id + 1);
        print_type(node + 1, id + 1, out);
        buf_printf(out, ",\"value-id\":%u,\"value-required\":false,\"value\":", id + 2);
        print_type(node + 2, id + 2, out);
        buf_append_u8(out, '}');
        break;
    case TYPE_STRUCT:
        buf_append_str(out, "{\"type\":\"struct\",\"fields\":[");
        for (uint32_t at = 1; at < node->size; at += node[at].size) {
            buf_append_str(out, at > 1 ? "," : "");
            begin_field(node[at].name, id + at, false, out);
            print_type(node + at, id + at, out);
            buf_append_u8(out, '}');
        }
        buf_append_str(out, "]}");
        break;
    case TYPE_DECIMAL:
        buf_printf(out, "\"decimal(%u, %u)\"", node->type.precision, node->type.scale);
        break;
    default:
        json_append_cstr(out, primitive_of(node->type));
    }
}

void iceberg_schema_print(const struct iceberg_schema *schema, struct buf *out)
{
    buf_printf(out, "{\"type\":\"struct\",\"schema-id\":%u,\"fields\":", schema->id);
    buf_append(out, schema->fields.data, schema->fields.len);
    buf_append_u8(out, '}');
}

static int choose_schema(struct iceberg_state *state, struct iceberg_contents *contents,
                         const struct schema *schema)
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
            print_type(column->tree != NULL ? column->tree : &scalar, contents->fields[i].id,
                       &json);
        if (column->comment != NULL && column->comment[0] != '\0') {
            buf_append_str(&json, ",\"doc\":");
            json_append_cstr(&json, column->comment);
        }
        buf_append_u8(&json, '}');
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

/* A sum depends on the type in which it is read. */
static bool gives_values(const struct iceberg_field *field, const struct schema_column *column)
{
    return (column->rule == RULE_SUM ? type_equal : is_promotion)(field->type, column->type);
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

/* Returns whether the old files give the field its values. `kept` is the column's field in kept
 * files, or NULL. Those cannot be rewritten, so a restored column or type returns to that id. */
static bool map_column(struct iceberg_state *state, const struct iceberg_contents *old,
                       const struct schema_column *column, const struct iceberg_field *kept,
                       struct iceberg_field *field)
{
    const struct iceberg_field *before = NULL;

    *field = (struct iceberg_field){
        .column = column->id, .type = column->type, .required = !column->nullable};
    memcpy(field->name, column->name, sizeof field->name);
    if (declared_type_is_timestamp(column))
        memcpy(field->zone, state->timestamp_zone, sizeof field->zone);
    for (uint32_t i = 0; i < old->field_count; i++)
        if (old->fields[i].column == column->id && is_promoted(&old->fields[i], field))
            before = &old->fields[i];
    if (kept != NULL && is_promoted(kept, field)) {
        field->id = kept->id;
        field->required &= kept->required;
        if (before == NULL || before->id != kept->id)
            return false;
    }
    if (before != NULL) {
        field->id = before->id;
        field->required &= before->required;
        /* The table's zone can have changed while the column was a DATETIME. */
        return gives_values(before, column) && strcmp(before->zone, field->zone) == 0;
    }
    field->id = state->last_field_id + 1;
    state->last_field_id += column->tree != NULL ? column->tree->size : 1;
    /* A column with an older id has changed its type, or was restored with its values. */
    return column->id >= old->next_column_id && column->nullable && !column->has_initial;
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
        if (!in_all_files && (!column->nullable || column->has_initial))
            return column->name;
        if (old != NULL && (old->id != field->id || !gives_values(old, column) ||
                            (field->required && !old->required)))
            return column->name;
        if ((!in_all_files || strcmp(old->name, field->name) != 0) &&
            (reuses_name(kept->fields, kept->field_count, field) ||
             reuses_name(kept->former, kept->former_count, field)))
            return column->name;
    }
    return NULL;
}

int iceberg_schema_evolve(struct iceberg_state *state, struct iceberg_contents *contents,
                          const struct schema *schema, const char **cause)
{
    const uint32_t count = schema_visible_count(schema);
    struct iceberg_field *fields = tg_must_calloc(count, sizeof *fields);

    *cause = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const struct schema_column *column = &schema->columns[schema_declared(schema, i)];

        if (!map_column(state, contents, column, find_kept_field(contents, column->id, i),
                        &fields[i]))
            *cause = column->name;
    }
    for (uint32_t i = 0; i < contents->field_count; i++) {
        const struct iceberg_field *old = &contents->fields[i];
        uint32_t at = 0;

        while (at < count && (fields[at].id != old->id || strcmp(fields[at].name, old->name) != 0))
            at++;
        if (at == count)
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
    return choose_schema(state, contents, schema);
}
