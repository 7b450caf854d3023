/* SPDX-License-Identifier: Apache-2.0 */
/* Renders a table definition for SHOW CREATE TABLE. */
#include "coordinator/ops/table_text.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/catalog/partition_key.h"
#include "common/catalog/period.h"
#include "common/catalog/row_ttl.h"
#include "coordinator/parser/ddl.h"
#include "coordinator/parser/ddl_index.h"
#include "coordinator/state/auto_increment.h"

static void print_string(struct buf *out, const char *text)
{
    buf_append_u8(out, '"');
    for (; *text != '\0'; text++) {
        if (*text == '\n') {
            buf_append_str(out, "\\n");
            continue;
        }
        if (*text == '"' || *text == '\\')
            buf_append_u8(out, '\\');
        buf_append_u8(out, (uint8_t)*text);
    }
    buf_append_u8(out, '"');
}

static void print_column(const struct schema *schema, const struct schema_column *column,
                         uint64_t auto_next, struct buf *out)
{
    buf_append_str(out, "  ");
    ascii_backquote(column->name, out);
    buf_append_u8(out, ' ');
    schema_print_type(column, out);
    if (schema->key_model == KEY_AGGREGATE && !column->is_key)
        buf_printf(out, " %s", column_rule_name(column->rule));
    buf_append_str(out, column->nullable ? " NULL" : " NOT NULL");
    switch ((enum schema_default)column->default_kind) {
    case DEFAULT_NONE:
        break;
    case DEFAULT_TEXT:
        buf_append_str(out, " DEFAULT ");
        print_string(out, column->default_text);
        break;
    case DEFAULT_NULL:
        buf_append_str(out, " DEFAULT NULL");
        break;
    case DEFAULT_AUTO_INCREMENT:
        buf_printf(out, " AUTO_INCREMENT(%" PRIu64 ")", MAX(column->auto_start, auto_next));
        break;
    case DEFAULT_NOW:
        buf_printf(out, " DEFAULT %s", ddl_now_default_text(column));
        break;
    }
    if (column->comment != NULL) {
        buf_append_str(out, " COMMENT ");
        print_string(out, column->comment);
    }
}

static void print_columns(const struct schema *schema, const uint32_t *columns, uint32_t count,
                          struct buf *out)
{
    for (uint32_t i = 0; i < count; i++) {
        buf_append_str(out, i > 0 ? ", " : "");
        ascii_backquote(schema->columns[columns[i]].name, out);
    }
}

static void print_indexes(const struct table *table, struct buf *out)
{
    for (uint32_t i = 0; i < table->indexes.count; i++) {
        const struct index_def *index = &table->indexes.list[i];

        if (!index_applies(index, &table->schema))
            continue;
        buf_append_str(out, ",\n  INDEX ");
        ascii_backquote(index->name, out);
        buf_append_str(out, " (");
        ddl_index_print_terms(index, &table->schema, out);
        buf_printf(out, ") USING %s", index_method_name(index->method));
        if (index->comment != NULL) {
            buf_append_str(out, " COMMENT ");
            print_string(out, index->comment);
        }
    }
}

static int by_first_value(const void *a, const void *b)
{
    const struct partition *x = *(const struct partition *const *)a;
    const struct partition *y = *(const struct partition *const *)b;
    return slice_compare(buf_slice(&x->ranges[0].from), buf_slice(&y->ranges[0].from));
}

const struct partition **table_sorted_partitions(const struct table *table, uint32_t *count)
{
    const struct partition_map *map = &table->partitions;
    const struct partition **sorted = tg_must_calloc(map->count, sizeof(struct partition *));

    *count = 0;
    for (uint32_t i = 0; i < map->count; i++)
        if (map->list[i].dropped == 0)
            sorted[(*count)++] = &map->list[i];
    if (map->kind != PARTITION_NONE)
        qsort(sorted, *count, sizeof(struct partition *), by_first_value);
    return sorted;
}

void table_text_print_partition(const struct table *table, const struct partition *partition,
                                struct buf *out)
{
    buf_append_str(out, "PARTITION ");
    ascii_backquote(partition->name, out);
    buf_append_str(out, " VALUES ");
    partition_print_values(&table->partitions, &table->schema, partition, out);
    if (partition->bucket_count != table->default_buckets)
        buf_printf(out, " BUCKETS %u", partition->bucket_count);
}

static void print_partitions(const struct table *table, bool with_list, struct buf *out)
{
    const struct partition_map *map = &table->partitions;
    uint32_t count;
    const struct partition **sorted = table_sorted_partitions(table, &count);

    buf_printf(out, "%sPARTITION BY %s(%s", map->automatic ? "AUTO " : "",
               map->kind == PARTITION_LIST ? "LIST" : "RANGE",
               map->unit != PERIOD_NONE ? "date_trunc(" : "");
    print_columns(&table->schema, map->columns, map->column_count, out);
    if (map->unit != PERIOD_NONE)
        buf_printf(out, ", '%s')", period_unit_name(map->unit));
    buf_append_str(out, ") (\n");
    for (uint32_t i = 0; with_list && i < count; i++) {
        buf_append_str(out, "  ");
        table_text_print_partition(table, sorted[i], out);
        buf_append_str(out, i + 1 < count ? ",\n" : "\n");
    }
    buf_append_str(out, ")\n");
    free(sorted);
}

static void print_key_properties(const struct schema *schema, struct buf *out)
{
    int sequence = schema_find_sequence(schema);

    if (schema->merge_on_write)
        buf_append_str(out, ",\n\"enable_unique_key_merge_on_write\" = \"true\"");
    if (sequence == (int)schema_visible_count(schema)) {
        buf_append_str(out, ",\n\"function_column.sequence_type\" = \"");
        type_print_name(schema->columns[sequence].type, out);
        buf_append_u8(out, '"');
    } else if (sequence >= 0) {
        buf_append_str(out, ",\n\"function_column.sequence_col\" = ");
        print_string(out, schema->columns[sequence].name);
    }
}

static void print_ttl(const struct table *table, struct buf *out)
{
    const struct schema *schema = &table->schema;
    const struct schema_column *column = row_ttl_column(schema);
    char zone[NAME_BYTES];

    row_ttl_zone(&schema->ttl, zone);
    if (zone[0] == '\0' && table->dynamic.count == 0 && row_ttl_sequence_defaults_to_now(schema))
        strcpy(zone, TIME_ZONE_LEGACY);
    if (zone[0] == '\0')
        return;
    if (column != NULL) {
        buf_append_str(out, ",\n\"row_ttl.column\" = ");
        print_string(out, column->name);
    }
    buf_printf(out, ",\n\"row_ttl.seconds\" = \"%u\",\n\"row_ttl.time_zone\" = \"%s\"",
               schema->ttl.seconds, zone);
}

void table_text_print_dynamic(const struct table *table, struct buf *out)
{
    struct dynamic_properties dynamic = table->dynamic;

    dynamic_properties_record_zone(&dynamic, TIME_ZONE_LEGACY);
    for (uint32_t i = 0; i < dynamic.count; i++) {
        buf_printf(out, "%s\"" DYNAMIC_PREFIX "%s\" = ", i > 0 ? ",\n" : "",
                   dynamic_property_name(&dynamic.list[i]));
        print_string(out, dynamic.list[i].value);
    }
}

void table_text_print_properties(const struct table *table, struct buf *out)
{
    buf_printf(out, "\"write_quorum\" = \"%s\"", table->write_all ? "all" : "majority");
    buf_printf(out, ",\n\"concurrency\" = \"%s\"", table->occ ? "occ" : "nbcc");
    print_key_properties(&table->schema, out);
    print_ttl(table, out);
    if (table->retention.clustering_loads == CLUSTERING_OFF)
        buf_append_str(out, ",\n\"clustering_loads\" = \"off\"");
    else if (table->retention.clustering_loads != CLUSTERING_AUTO)
        buf_printf(out, ",\n\"clustering_loads\" = \"%" PRIu64 "\"",
                   table->retention.clustering_loads);
    buf_printf(out, ",\n\"retention_seconds\" = \"%" PRIu64 "\"", table->retention.seconds);
    buf_printf(out, ",\n\"retention_versions\" = \"%" PRIu64 "\"", table->retention.versions);
}

static void print_definition(const struct table *table, bool for_restore, struct buf *out)
{
    const struct schema *schema = &table->schema;

    buf_append_str(out, " (\n");
    for (uint32_t i = 0; i < schema_visible_count(schema); i++) {
        print_column(schema, &schema->columns[i], for_restore ? auto_increment_next(table) : 0,
                     out);
        buf_append_str(out, i + 1 < schema_visible_count(schema) ? ",\n" : "");
    }
    print_indexes(table, out);
    buf_append_str(out, "\n) ENGINE=OLAP\n");
    buf_printf(out, "%s KEY(", key_model_name(schema->key_model));
    for (uint32_t i = 0; i < schema->key_count; i++) {
        buf_append_str(out, i > 0 ? ", " : "");
        ascii_backquote(schema->columns[i].name, out);
    }
    buf_append_str(out, ")\n");
    if (table->comment != NULL) {
        buf_append_str(out, "COMMENT ");
        print_string(out, table->comment);
        buf_append_u8(out, '\n');
    }
    if (table->partitions.kind != PARTITION_NONE)
        print_partitions(table, !for_restore, out);
    bool hashed = table->distribution_count > 0;
    buf_printf(out, "DISTRIBUTED BY %s", hashed ? "HASH(" : "RANDOM");
    print_columns(schema, table->distribution, table->distribution_count, out);
    buf_printf(out, "%s BUCKETS %u\n", hashed ? ")" : "", table->default_buckets);
}

void table_text_print_definition(const struct table *table, struct buf *out)
{
    print_definition(table, true, out);
}

void table_text_print(const struct table *table, struct buf *out)
{
    buf_append_str(out, "CREATE TABLE ");
    ascii_backquote(table->name, out);
    print_definition(table, false, out);
    buf_printf(out, "PROPERTIES (\n\"replication_num\" = \"%u\",\n", table->replication);
    table_text_print_dynamic(table, out);
    buf_append_str(out, table->dynamic.count > 0 ? ",\n" : "");
    table_text_print_properties(table, out);
    buf_append_str(out, "\n);");
}
