/* SPDX-License-Identifier: Apache-2.0 */
/* The metadata fields that precede a change's columns. */
#include "participant/read/feed_text.h"

#include <inttypes.h>

#include "common/base/json.h"
#include "common/model/partition_key.h"
#include "common/model/rowset.h"

static bool is_json(const struct feed_text *t)
{
    return t->writer.format == RESULT_JSON;
}

static void add_field(struct feed_text *t, const char *name, struct slice value)
{
    if (t->prefix.len > 0)
        buf_append_u8(&t->prefix, ',');
    if (is_json(t)) {
        buf_printf(&t->prefix, "\"%s\":", name);
        json_append_string(&t->prefix, value);
        return;
    }
    buf_append_u8(&t->prefix, '"');
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] == '"')
            buf_append_u8(&t->prefix, '"');
        buf_append_u8(&t->prefix, value.data[i]);
    }
    buf_append_u8(&t->prefix, '"');
}

static void begin_line(struct feed_text *t, const struct read_point_version *v, const char *op)
{
    buf_clear(&t->prefix);
    if (t->table != NULL) {
        add_field(t, "_table", slice_str(t->table));
        buf_append_u8(&t->prefix, ',');
    }
    buf_printf(&t->prefix,
               is_json(t) ? "\"_version\":%" PRIu64 ",\"_time_us\":%" PRIu64 ",\"_op\":\"%s\""
                          : "%" PRIu64 ",%" PRIu64 ",%s",
               v->version, v->time_us, op);
}

static void end_line(struct feed_text *t, const struct vector *columns, uint32_t row)
{
    buf_append_u8(&t->prefix, ',');
    const char *prefix = buf_cstr(&t->prefix);

    if (prefix == NULL)
        t->out->err = TG_NOMEM;
    else
        result_writer_row(&t->writer, columns, row, &(struct result_prefix){prefix, prefix},
                          t->out);
}

/* Reports that a partition, or the table if that is NULL, has lost all its rows. */
static void write_event(struct feed_text *t, const struct read_point_version *v, const char *op,
                        const struct partition *partition)
{
    struct buf values = BUF_INIT;

    begin_line(t, v, op);
    if (partition != NULL) {
        partition_print_values(&t->point->partitions, &t->point->schema, partition, &values);
        add_field(t, "_partition", slice_str(partition->name));
        add_field(t, "_values", buf_slice(&values));
    }
    if (t->prefix.err != 0 || values.err != 0)
        t->out->err = TG_NOMEM;
    buf_append_str(t->out, is_json(t) ? "{" : "");
    buf_append(t->out, t->prefix.data, t->prefix.len);
    buf_append_str(t->out, is_json(t) ? "}\n" : "\n");
    buf_close(&values);
}

void feed_text_events(struct feed_text *t, const struct read_point_version *v)
{
    const struct partition_map *map = &t->point->partitions;

    if (v->replace)
        write_event(t, v, "truncate", NULL);
    for (uint32_t i = 0; v->replaces_partitions && i < map->count; i++) {
        if (t->terms->named != NULL && !t->terms->named[i])
            continue;
        if (partition_is_dropped_by(&map->list[i], v->version))
            write_event(t, v, "drop_partition", &map->list[i]);
        else if (partition_is_truncated_by(&map->list[i], v->version))
            write_event(t, v, "truncate_partition", &map->list[i]);
    }
}

static bool has_rule(const struct feed_text *t, struct slice rules, enum column_rule rule)
{
    const struct schema *schema = &t->point->schema;

    for (uint32_t i = 0; rules.len > 0 && i < schema->column_count; i++)
        if (rowset_rule(rules, schema->columns[i].id) == rule)
            return true;
    return false;
}

/* Lists the output columns that a partial update omitted: by name in JSON, by position in CSV. */
static void add_omitted(struct feed_text *t, struct slice rules)
{
    uint32_t listed = 0;

    for (uint32_t i = 0; i < t->terms->output_count; i++) {
        enum column_rule rule = rowset_rule(rules, t->terms->ids[i]);

        if (rule != RULE_KEEP && rule != RULE_KEEP_SEQUENCE)
            continue;
        if (is_json(t)) {
            buf_append_str(&t->prefix, listed++ == 0 ? ",\"_omitted\":[" : ",");
            json_append_cstr(&t->prefix, t->terms->output[i].name);
        } else {
            buf_printf(&t->prefix, ":%u", i + 1);
        }
    }
    if (listed > 0)
        buf_append_u8(&t->prefix, ']');
}

void feed_text_loaded(struct feed_text *t, const struct read_point_version *v,
                      const struct vector *columns, uint32_t row)
{
    const struct read_terms *terms = t->terms;
    struct slice rules = {0};
    const char *op = "insert";

    if (terms->rules >= 0 && !vector_is_null(&columns[terms->rules], row))
        rules = vector_bytes(&columns[terms->rules], row);
    bool deleted = terms->delete_sign >= 0 && columns[terms->delete_sign].fixed[row] != 0;
    bool partial =
        has_rule(t, rules, RULE_KEEP_SEQUENCE) || (!deleted && has_rule(t, rules, RULE_KEEP));
    if (t->point->schema.key_model == KEY_AGGREGATE)
        op = has_rule(t, rules, RULE_SUBTRACT) ? "subtract" : "aggregate";
    else if (terms->delete_sign >= 0)
        op = deleted ? "delete" : partial ? "update" : "upsert";
    begin_line(t, v, op);
    if (partial)
        add_omitted(t, rules);
    end_line(t, columns, row);
}

void feed_text_image(struct feed_text *t, const struct read_point_version *v, const char *op,
                     const char *action, const struct vector *columns, uint32_t row)
{
    begin_line(t, v, op);
    if (action != NULL)
        buf_printf(&t->prefix, is_json(t) ? ",\"_action\":\"%s\"" : ":%s", action);
    end_line(t, columns, row);
}

void feed_text_close(struct feed_text *t)
{
    result_writer_close(&t->writer);
    buf_close(&t->prefix);
}
