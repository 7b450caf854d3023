/* SPDX-License-Identifier: Apache-2.0 */
/* Upper bounds on the work of a load. */
#include "participant/ingest/small_load.h"

#include "common/base/knob.h"
#include "formats/convert/vector_rows.h"
#include "participant/ingest/tablet_router.h"
#include <string.h>
#include <strings.h>
#include <sys/param.h>

enum { TYPE_BYTES_MAX = 4096 };

/* Other zones may be read from a file. */
static bool is_fixed_zone(const char *name)
{
    return name[0] == '\0' || name[0] == '+' || name[0] == '-' || strcasecmp(name, "UTC") == 0;
}

static bool has_simple_options(const struct load_options *o)
{
    return (o->format == LOAD_CSV || o->format == LOAD_JSON) && o->compression == LOAD_PLAIN &&
           !o->framed && !o->is_debezium && o->columns.count <= SMALL_LOAD_COLUMNS &&
           o->columns.assignment_count == 0 && o->where.root == NULL &&
           o->delete_when.root == NULL && o->jsonpaths.count == 0 && !o->has_json_root &&
           o->partitions == NULL;
}

static bool has_simple_plan(const struct msg_txn_begin_reply *plan)
{
    uint64_t entries = plan->tablet_count;

    for (uint32_t i = 0; i < plan->partitions.count; i++)
        entries += plan->partitions.list[i].range_count;
    return entries <= SMALL_LOAD_PLAN_ENTRIES && !plan->must_scan_keys &&
           is_fixed_zone(table_zones_for_timestamps(&plan->zones)) &&
           is_fixed_zone(plan->schema.ttl.zone);
}

/* The most bytes that a row takes besides its text. */
static uint64_t added_bytes(const struct schema *schema)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < schema->column_count; i++) {
        const struct schema_column *column = &schema->columns[i];

        bytes += MAX(type_width(column->type), sizeof(uint32_t));
        if (column->is_normalized && column->type.kind == TYPE_VARBINARY) /* padding */
            bytes += column->type.length;
        if (column->default_kind == DEFAULT_TEXT)
            bytes += strlen(column->default_text);
    }
    return bytes;
}

static bool has_simple_columns(const struct schema *schema)
{
    size_t type_bytes = 0; /* each load indexes the members of an ENUM or a SET */

    if (schema->column_count > SMALL_LOAD_COLUMNS)
        return false;
    for (uint32_t i = 0; i < schema->column_count; i++) {
        const struct schema_column *column = &schema->columns[i];

        type_bytes += column->mysql_type != NULL ? strlen(column->mysql_type) : 0;
        if (type_is_document(column->type) || type_bytes > TYPE_BYTES_MAX)
            return false;
    }
    return added_bytes(schema) <= SMALL_LOAD_ROWS_BYTES;
}

bool small_load_qualifies(const struct load_options *options,
                          const struct msg_txn_begin_reply *plan, uint64_t bytes)
{
    return bytes > 0 && bytes <= KNOB(SMALL_LOAD_BODY_BYTES) && has_simple_options(options) &&
           has_simple_plan(plan) && has_simple_columns(&plan->schema);
}

static uint64_t count_byte(struct slice text, int byte)
{
    uint64_t count = 0;

    for (size_t at = 0; at < text.len; at++, count++) {
        const uint8_t *found = memchr(text.data + at, byte, text.len - at);

        if (found == NULL)
            break;
        at = (size_t)(found - text.data);
    }
    return count;
}

/* A row of JSON is an object, or a line that is not one. Other elements of an array are rejected at a
 * cost that does not depend on the table. */
static uint64_t most_rows(const struct load_options *options, struct slice body)
{
    if (options->has_vectors)
        return vector_rows_count(body);
    return 1 + (options->format == LOAD_CSV ? count_byte(body, options->line_delimiter.bytes[0])
                                            : count_byte(body, '{') + count_byte(body, '\n'));
}

bool small_load_fits(const struct load_options *options, const struct msg_txn_begin_reply *plan,
                     struct slice body)
{
    const struct schema *schema = &plan->schema;
    const uint64_t rows = most_rows(options, body);
    /* A partial update from JSON, or an UPDATE, stores a rule for each column id with every row. */
    uint64_t rule_bytes = 0;

    for (uint32_t i = 0; (options->partial || options->marks_copies) && i < schema->column_count;
         i++)
        rule_bytes = MAX(rule_bytes, schema->columns[i].id);
    return rows <= SMALL_LOAD_ROWS &&
           rows * (added_bytes(schema) + rule_bytes) <= SMALL_LOAD_ROWS_BYTES &&
           (tablet_router_may_share(plan) ||
            MIN(rows, plan->tablet_count) <= small_load_blocks_max(schema));
}

uint32_t small_load_blocks_max(const struct schema *schema)
{
    return SMALL_LOAD_BLOCK_COLUMNS / schema->column_count;
}
