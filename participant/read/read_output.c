/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the result of a scan, get, range read or change feed. */
#include "participant/read/read_output.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/json.h"
#include "common/model/partition_key.h"
#include "common/model/rowset.h"
#include "participant/read/read_filter.h"

enum { SMALL_READ_ROWS = 65536 };

struct output {
    const struct read_request *request;
    const struct msg_read_point_reply *point;
    const struct read_terms *terms;
    struct result_writer writer;
    const struct read_sink *sink;
    struct buf text;
    struct read_filter *filter; /* NULL without where= */
    uint64_t rows_seen;         /* by the filter */
    uint64_t rows_written;
    bool limited; /* the limit is reached or the page is full */
    /* Change feed only. */
    struct buf prefix;     /* of the current row */
    uint32_t next_version; /* next unvisited index in point->versions */
    version_t row_version; /* version of the last row */
    uint64_t row_skip;     /* rows of that version seen so far */
    uint64_t to_skip;      /* rows of the first version returned by earlier pages */
    bool flushed;
    bool *overflow;
};

static int flush(struct output *out)
{
    if (out->text.err != 0)
        return out->text.err;
    /* A page of changes is buffered whole: its token precedes it but is known only at the end. */
    if (out->text.len < READ_CHUNK_BYTES ||
        (out->request->kind == READ_CHANGES && out->request->limit > 0))
        return 0;
    if (out->overflow != NULL) {
        *out->overflow = true;
        return TG_LIMIT;
    }
    out->flushed = true;
    return out->sink->write(out->sink->data, &out->text);
}

static int filter_batch(struct output *out, const struct vector *columns, uint32_t rows)
{
    /* With a filter, little output no longer implies little work. */
    if (out->filter != NULL && out->overflow != NULL &&
        (out->rows_seen += rows) > SMALL_READ_ROWS) {
        *out->overflow = true;
        return TG_LIMIT;
    }
    return read_filter_run(out->filter, columns, rows);
}

static int write_rows(void *data, const struct vector *columns, const struct vector *versions,
                      uint32_t rows)
{
    struct output *out = data;
    int sign = out->terms->delete_sign;
    int err = filter_batch(out, columns, rows);

    (void)versions;
    for (uint32_t row = 0; row < rows && err == 0 && !out->limited; row++) {
        struct result_prefix prefix = {"", ""};

        if (out->filter != NULL) {
            if ((err = read_filter_selects(out->filter, row)) <= 0)
                continue;
            out->limited = ++out->rows_written == out->request->limit;
        }
        if (sign >= 0 && out->request->include_deleted) {
            bool deleted = *(const int8_t *)vector_fixed(&columns[sign], row) != 0;

            prefix.json = deleted ? "\"_deleted\":true," : "\"_deleted\":false,";
            prefix.csv = deleted ? "1," : "0,";
        }
        result_writer_row(&out->writer, columns, row, &prefix, &out->text);
        err = flush(out);
    }
    return err == 0 && out->limited ? TG_LIMIT : err;
}

/* ---- Change feed ---- */

static void write_event_field(struct output *out, const char *name, struct slice text)
{
    if (out->request->format == RESULT_JSON) {
        buf_printf(&out->text, ",\"%s\":", name);
        json_append_string(&out->text, text);
        return;
    }
    buf_append_str(&out->text, ",\"");
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '"')
            buf_append_u8(&out->text, '"');
        buf_append_u8(&out->text, text.data[i]);
    }
    buf_append_u8(&out->text, '"');
}

/* Reports that a partition, or the table if that is NULL, has lost all its rows. */
static void write_event(struct output *out, const struct read_point_version *v, const char *op,
                        const struct partition *partition)
{
    bool json = out->request->format == RESULT_JSON;
    struct buf values = BUF_INIT;

    buf_printf(&out->text,
               json ? "{\"_version\":%" PRIu64 ",\"_time_us\":%" PRIu64 ",\"_op\":\"%s\""
                    : "%" PRIu64 ",%" PRIu64 ",%s",
               v->version, v->time_us, op);
    if (partition != NULL) {
        partition_print_values(&out->point->partitions, &out->point->schema, partition, &values);
        write_event_field(out, "_partition", slice_str(partition->name));
        write_event_field(out, "_values", buf_slice(&values));
    }
    buf_append_str(&out->text, json ? "}\n" : "\n");
    if (values.err != 0)
        out->text.err = values.err;
    buf_close(&values);
}

static void write_events(struct output *out, const struct read_point_version *v)
{
    const struct partition_map *map = &out->point->partitions;

    if (v->replace)
        write_event(out, v, "truncate", NULL);
    for (uint32_t i = 0; v->replaces_partitions && i < map->count; i++) {
        if (out->terms->named != NULL && !out->terms->named[i])
            continue;
        if (map->list[i].dropped == v->version)
            write_event(out, v, "drop_partition", &map->list[i]);
        else if (partition_is_truncated_by(&map->list[i], v->version))
            write_event(out, v, "truncate_partition", &map->list[i]);
    }
}

/* Advances to version, writing the events of those passed. Returns the version's entry, or
 * NULL if the read point does not list it. */
static const struct read_point_version *advance_to(struct output *out, version_t version)
{
    const struct msg_read_point_reply *point = out->point;

    while (out->next_version < point->version_count &&
           point->versions[out->next_version].version <= version) {
        const struct read_point_version *v = &point->versions[out->next_version++];

        if (out->request->skip == 0 || v->version > out->request->after.value + 1)
            write_events(out, v);
    }
    if (out->next_version == 0 || point->versions[out->next_version - 1].version != version)
        return NULL;
    return &point->versions[out->next_version - 1];
}

static bool has_rule(struct slice rules, enum column_rule rule)
{
    return rules.len > 0 && memchr(rules.data, (int)rule, rules.len) != NULL;
}

/* Lists the output columns that a partial update omitted: by name in JSON, by position in CSV. */
static void print_omitted(struct output *out, struct slice rules)
{
    uint32_t listed = 0;

    for (uint32_t i = 0; i < out->terms->output_count; i++) {
        enum column_rule rule = rowset_rule(rules, out->terms->ids[i]);

        if (rule != RULE_KEEP && rule != RULE_KEEP_SEQUENCE)
            continue;
        if (out->request->format == RESULT_JSON) {
            buf_append_str(&out->prefix, listed++ == 0 ? ",\"_omitted\":[" : ",");
            json_append_cstr(&out->prefix, out->terms->output[i].name);
        } else {
            buf_printf(&out->prefix, ":%u", i + 1);
        }
    }
    if (listed > 0)
        buf_append_u8(&out->prefix, ']');
}

/* Returns the fields that precede a row's columns, or NULL if out of memory. */
static const char *print_prefix(struct output *out, const struct read_point_version *v,
                                const struct vector *columns, uint32_t row)
{
    const struct read_terms *terms = out->terms;
    struct slice rules = {0};
    const char *op = "insert";

    if (terms->rules >= 0 && !vector_is_null(&columns[terms->rules], row))
        rules = vector_bytes(&columns[terms->rules], row);
    bool deleted = terms->delete_sign >= 0 && columns[terms->delete_sign].fixed[row] != 0;
    bool partial = has_rule(rules, RULE_KEEP_SEQUENCE) || (!deleted && has_rule(rules, RULE_KEEP));
    if (out->point->schema.key_model == KEY_AGGREGATE)
        op = has_rule(rules, RULE_SUBTRACT) ? "subtract" : "aggregate";
    else if (terms->delete_sign >= 0)
        op = deleted ? "delete" : partial ? "update" : "upsert";
    buf_clear(&out->prefix);
    if (out->request->format == RESULT_JSON)
        buf_printf(&out->prefix, "\"_version\":%" PRIu64 ",\"_time_us\":%" PRIu64 ",\"_op\":\"%s\"",
                   v->version, v->time_us, op);
    else
        buf_printf(&out->prefix, "%" PRIu64 ",%" PRIu64 ",%s", v->version, v->time_us, op);
    if (partial)
        print_omitted(out, rules);
    buf_append_u8(&out->prefix, ',');
    return buf_cstr(&out->prefix);
}

static int write_change(struct output *out, const struct vector *columns, uint32_t row,
                        version_t version)
{
    const struct read_point_version *v = advance_to(out, version);

    if (v == NULL)
        return TG_CORRUPT;
    if (version != out->row_version) {
        out->row_version = version;
        out->row_skip = 0;
    }
    out->row_skip++;
    if (version == out->point->after + 1 && out->row_skip <= out->to_skip)
        return 0;
    /* Tokens count unselected rows too, so they do not depend on the condition. */
    int selected = out->filter != NULL ? read_filter_selects(out->filter, row) : 1;
    if (selected <= 0)
        return selected;
    const char *prefix = print_prefix(out, v, columns, row);
    if (prefix == NULL)
        return TG_NOMEM;
    result_writer_row(&out->writer, columns, row, &(struct result_prefix){prefix, prefix},
                      &out->text);
    out->rows_written++;
    out->limited = out->request->limit > 0 && (out->rows_written == out->request->limit ||
                                               out->text.len >= READ_CHANGES_BYTES_MAX);
    return flush(out);
}

static int write_changes(void *data, const struct vector *columns, const struct vector *versions,
                         uint32_t rows)
{
    struct output *out = data;
    int err = filter_batch(out, columns, rows);

    for (uint32_t row = 0; row < rows && err == 0 && !out->limited; row++) {
        int64_t version;

        memcpy(&version, vector_fixed(versions, row), sizeof version);
        err = write_change(out, columns, row, (version_t)version);
    }
    return err == 0 && out->limited ? TG_LIMIT : err;
}

/* ---- Execution ---- */

static void describe(struct output *out)
{
    const struct msg_read_point_reply *point = out->point;
    char token[READ_TOKEN_BYTES];

    TG_CHECK(!out->flushed);
    if (out->request->kind != READ_CHANGES) {
        out->sink->describe(out->sink->data, point, NULL);
        return;
    }
    if (out->limited)
        read_token_print(point->table, out->row_version - 1, out->row_skip, token);
    else if (point->version > point->after)
        read_token_print(point->table, point->version, 0, token);
    else /* no new versions: the position is unchanged */
        read_token_print(point->table, point->after, out->to_skip, token);
    out->sink->describe(out->sink->data, point, token);
    FAILPOINT("feed.cursor_saved");
}

static int run_rows(struct output *out, const struct table_reader_context *context,
                    struct tg_errmsg *msg)
{
    const struct read_request *request = out->request;
    bool changes = request->kind == READ_CHANGES;
    struct table_read read = {
        .point = out->point,
        .mode = changes ? READ_TABLET_CHANGES : READ_TABLET_ROWS,
        .column_count = out->terms->column_count,
        .columns = out->terms->ids,
        .include_deleted = request->include_deleted,
        .in_key_order = request->in_key_order,
        .tablet_count = out->terms->tablet_count,
        .tablets = out->terms->tablets,
        .from = slice_of(out->terms->from.data, out->terms->from.len),
        .to = slice_of(out->terms->to.data, out->terms->to.len),
        .limit = changes || out->filter != NULL ? 0 : request->limit,
        .stop = out->sink->stop,
    };

    if (changes && out->point->version <= out->point->after)
        return 0;
    int err = table_reader_run(context, &read, changes ? write_changes : write_rows, out, msg);
    if (err == TG_LIMIT && out->limited && (out->overflow == NULL || !*out->overflow))
        return 0;
    if (err == 0 && changes)
        advance_to(out, out->point->version);
    return err;
}

int read_output_run(const struct table_reader_context *context, const struct read_request *request,
                    const struct msg_read_point_reply *point, const struct read_sink *sink,
                    struct buf *rest, bool *overflow, struct tg_errmsg *msg)
{
    struct read_terms terms;
    struct output *out = &(struct output){.request = request,
                                          .point = point,
                                          .terms = &terms,
                                          .sink = sink,
                                          .to_skip = request->skip,
                                          .overflow = overflow};

    int err = read_terms_resolve(request, point, &terms, msg);
    if (err == 0)
        err = read_filter_open(request, &point->schema, &terms, &out->filter, msg);
    if (err == 0)
        err = result_writer_open(&out->writer, request->format, terms.output, terms.output_count);
    if (err == 0) {
        describe(out);
        err = run_rows(out, context, msg);
        if (err == 0 && out->limited && request->kind == READ_CHANGES)
            describe(out); /* again, with the token for the end of the page */
    }
    result_writer_close(&out->writer);
    read_filter_close(out->filter);
    read_terms_close(&terms);
    buf_close(&out->prefix);
    if (err == 0)
        err = out->text.err;
    if (err == 0)
        *rest = out->text;
    else
        buf_close(&out->text);
    return err;
}
