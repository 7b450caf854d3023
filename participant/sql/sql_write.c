/* SPDX-License-Identifier: Apache-2.0 */
/* The rows are formatted as the CSV of a read, so that values are converted exactly as in any load.
 *
 * A DELETE selects keys at one version and commits only if the table is still at that version.
 * Otherwise it starts again, as does an INSERT that a schema change has overtaken. */
#include "participant/sql/sql_write.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/ascii.h"
#include "common/base/doris_status.h"
#include "common/catalog/row_ttl.h"
#include "common/select/row_buffer.h"
#include "participant/read/where_prune.h"

enum { ATTEMPTS_MAX = 8, FIRST_BACKOFF_US = 10000 };

struct write {
    struct sql_work *work;
    struct dml_context *ctx;
    const struct dml_statement *statement;
    const char *label;
    struct sql_table table;
    const struct schema *schema;
    struct time_zone now_zone; /* of DEFAULT CURRENT_TIMESTAMP */
    uint32_t count;
    uint32_t indexes[COLUMNS_MAX]; /* of the columns that are loaded */
    struct buf names;              /* the same, as the header `columns` */
    char version[24];
    struct result_writer writer;
    struct buf csv;
    uint64_t expired; /* rows that a DELETE removes, but does not count */
};

/* ---- The body ---- */

static void add_column(struct write *w, uint32_t index)
{
    const char *name = w->schema->columns[index].name;

    for (uint32_t i = 0; i < w->count; i++)
        if (w->indexes[i] == index)
            dml_fail(w->ctx, TG_INVALID, "column '%s' is named twice", name);
    buf_append_str(&w->names, w->count > 0 ? "," : "");
    ascii_backquote(name, &w->names);
    buf_cstr(&w->names);
    if (dml_check(w->ctx, w->names.err))
        w->indexes[w->count++] = index;
}

static bool add_rows(void *data, const struct vector *columns, uint32_t rows)
{
    struct write *w = data;

    if (w->csv.len == 0) {
        struct result_column types[COLUMNS_MAX] = {{0}};

        for (uint32_t i = 0; i < w->count; i++)
            types[i].type = columns[i].type;
        dml_check(w->ctx, result_writer_open(&w->writer, RESULT_CSV, types, w->count));
        /* A byte order mark, so that the first value is not taken for a file signature. */
        buf_append_str(&w->csv, "\xef\xbb\xbf");
    }
    for (uint32_t row = 0; row < rows && w->ctx->err == 0; row++)
        result_writer_row(&w->writer, columns, row, NULL, &w->csv);
    return dml_check(w->ctx, w->csv.err);
}

/* The load gives a NULL in an AUTO_INCREMENT column its value. */
static int append_default(const struct write *w, const struct schema_column *column,
                          struct vector *out)
{
    const struct column_type now_type = {.kind = column->type.kind, .scale = column->default_scale};
    char text[TYPE_TEXT_MAX];
    union type_value now;

    if (column->default_kind == DEFAULT_TEXT)
        return vector_append_bytes(out, column->default_text, strlen(column->default_text));
    if (column->default_kind == DEFAULT_NOW &&
        type_from_instant(now_type, (int64_t)w->ctx->env.now_us, &w->now_zone, &now))
        return vector_append_bytes(out, text, type_print(column->type, &now, text));
    return vector_append_null(out);
}

static void choose_insert_columns(struct write *w)
{
    const struct dml_terms *named = &w->statement->columns;

    for (uint32_t i = 0; named->count == 0 && i < schema_visible_count(w->schema); i++)
        add_column(w, i);
    for (uint32_t i = 0; i < named->count; i++) {
        const int index = schema_find(w->schema, named->list[i].name, strlen(named->list[i].name));

        if (index < 0)
            dml_fail(w->ctx, TG_INVALID, "unknown column '%s'", named->list[i].name);
        else
            add_column(w, (uint32_t)index);
    }
    if (w->count != w->statement->row_width)
        dml_fail(w->ctx, TG_INVALID, "expected %u values in each row, one per column, found %u",
                 w->count, w->statement->row_width);
}

static void format_values(struct write *w)
{
    const struct dml_terms *values = &w->statement->values;
    struct row_buffer row = {0};

    w->ctx->err = time_zone_open_recorded(
        table_zones_for_timestamps(&w->table.snapshot.point.zones), &w->now_zone, &w->ctx->msg);
    w->ctx->rounded_constants = 0;
    choose_insert_columns(w);
    for (uint32_t i = 0; i < w->count; i++)
        row_buffer_add_column(w->ctx, &row, (struct column_type){.kind = TYPE_STRING});
    for (uint32_t at = 0; at < values->count && w->ctx->err == 0; at++) {
        const uint32_t i = at % w->count;
        const struct schema_column *column = &w->schema->columns[w->indexes[i]];
        struct vector *cell = &row.columns[i];

        vector_clear(cell);
        w->ctx->now_zone = row_ttl_needs_table_zone(w->schema, column) ? &w->now_zone : NULL;
        if (values->list[at].node == NULL)
            dml_check(w->ctx, append_default(w, column, cell));
        else if (!dml_constant(w->ctx, values->list[at].node, cell))
            tg_wrap(&w->ctx->msg, w->ctx->err, "row %u, column '%s'", at / w->count + 1,
                    column->name);
        if (w->ctx->err == 0 && i + 1 == w->count)
            add_rows(w, row.columns, 1);
    }
    row_buffer_close(&row);
    w->ctx->now_zone = NULL;
    time_zone_close(&w->now_zone);
}

/* After the loaded columns, there may be one that is false for rows past their TTL. */
static bool add_keys(void *data, const struct vector *columns, uint32_t rows)
{
    struct write *w = data;

    for (uint32_t row = 0; w->table.include_expired && row < rows; row++)
        w->expired += columns[w->count].fixed[row] == 0;
    return add_rows(w, columns, rows);
}

/* A delete takes effect only with at least the row's sequence value. It also removes expired rows, which
 * a longer TTL would bring back. */
static void format_keys(struct write *w, const struct dml_table *table)
{
    struct dml_select select = w->statement->selects[0];
    struct dml_term items[COLUMNS_MAX + 1] = {{0}};
    struct sql_tree tree = {0};
    struct sql_builder builder = {.tree = &tree};

    if (w->schema->key_model != KEY_UNIQUE)
        dml_fail(w->ctx, TG_UNSUPPORTED,
                 "DELETE needs a UNIQUE KEY table, but '%s' is not one; truncate or overwrite it, "
                 "or its partitions",
                 w->statement->tables[0].table);
    for (uint32_t i = 0; i < w->schema->column_count; i++) {
        const struct schema_column *column = &w->schema->columns[i];

        if (i >= w->schema->key_count && column->rule != RULE_SEQUENCE)
            continue;
        items[w->count] = (struct dml_term){
            .node = sql_node_new(&builder, SQL_NODE_COLUMN, column->name), .name = column->name};
        add_column(w, i);
    }
    items[w->count] = (struct dml_term){.node = where_unexpired(&builder, &w->table.snapshot.point),
                                        .name = "unexpired"};
    w->table.include_expired = items[w->count].node != NULL;
    select.items = (struct dml_terms){w->count + w->table.include_expired, items};
    if (dml_check(w->ctx, builder.lexer.err))
        dml_run_select(w->ctx, &select, table, &(struct dml_output){.rows = add_keys, .data = w});
    sql_tree_close(&tree);
}

/* ---- The load ---- */

static const char *header(void *data, const char *name)
{
    const struct write *w = data;
    const bool deletes = w->statement->kind == DML_DELETE;
    const char *const headers[][2] = {{"label", w->label},
                                      {"columns", (const char *)w->names.data},
                                      {"column_separator", ","},
                                      {"enclose", "\""},
                                      {"trim_double_quotes", "true"},
                                      {"strict_mode", "true"},
                                      {"timeout", "3600"},
                                      {"timezone", w->ctx->zone.name},
                                      {"partitions", w->statement->selects[0].partitions},
                                      {"merge_type", deletes ? "DELETE" : NULL},
                                      {"if_version", deletes ? w->version : NULL}};

    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        if (strcmp(headers[i][0], name) == 0)
            return headers[i][1];
    return NULL;
}

static void report(struct write *w, const struct load_result *result, struct msg_sql_reply *reply)
{
    switch (result->status) {
    case LOAD_SUCCESS:
    case LOAD_PUBLISH_TIMEOUT:
        reply->changed_values = result->conversions.total + w->ctx->rounded_constants;
        reply->expired_rows = result->conversions.expired_rows;
        reply->affected_rows = result->loaded_rows - w->expired;
        reply->txn = result->txn;
        reply->visible = result->status == LOAD_SUCCESS;
        memcpy(reply->label, result->label, sizeof reply->label);
        break;
    case LOAD_LABEL_EXISTS:
        dml_fail(w->ctx, TG_LABEL_EXISTS, "%s", doris_reason(result->message));
        break;
    case LOAD_UNKNOWN:
        dml_fail(
            w->ctx, TG_UNKNOWN_OUTCOME,
            "the statement may have committed; check the state of label %s before repeating it",
            w->label);
        break;
    case LOAD_FAIL:
        if (result->conflict)
            dml_fail(w->ctx, TG_CONFLICT,
                     "table '%s' changed during each of %d attempts, and nothing was written; "
                     "retry, or pause its loads",
                     w->statement->tables[0].table, ATTEMPTS_MAX);
        else if (result->first_error[0] != 0)
            dml_fail(w->ctx, TG_DATA_QUALITY, "nothing was written: %s", result->first_error);
        else
            dml_fail(w->ctx, TG_TXN_ABORTED, "nothing was written: %s",
                     doris_reason(result->message));
        break;
    }
}

static void load(struct write *w, struct msg_sql_reply *reply)
{
    const struct msg_read_point_reply *point = &w->table.snapshot.point;
    struct load_options options = {0};
    const struct load_request request = {.db = w->statement->tables[0].db,
                                         .table = w->statement->tables[0].table,
                                         .user = w->ctx->session->user,
                                         .options = &options,
                                         .expected_table = point->table,
                                         .expected_schema = point->schema.id};
    struct tg_errmsg msg = {{0}};
    struct load_result result = {0};

    snprintf(w->version, sizeof w->version, "%" PRIu64, point->version);
    int err = load_options_parse(header, w, w->label, &options, &msg);
    if (err != 0)
        dml_fail(w->ctx, err, "%s", doris_reason(msg.text));
    else if (sql_work_load(w->work, request, buf_slice(&w->csv), &result))
        report(w, &result, reply);
    load_options_close(&options);
}

static void attempt(struct sql_work *work, const struct dml_statement *statement, const char *label,
                    struct msg_sql_reply *reply)
{
    struct write w = {.work = work,
                      .ctx = &work->ctx,
                      .statement = statement,
                      .label = label,
                      .schema = &w.table.snapshot.point.schema};
    struct dml_table table;

    if (sql_tables_open(work, statement, &w.table, &table)) {
        if (statement->kind == DML_INSERT)
            format_values(&w);
        else
            format_keys(&w, &table);
    }
    /* A client's label is recorded even without rows, or a retry could delete newer ones. */
    if (w.ctx->err == 0 && (w.csv.len > 0 || statement->label[0] != 0) &&
        dml_check(w.ctx, buf_reserve(&w.csv, 1)))
        load(&w, reply);
    sql_table_close(&w.table);
    result_writer_close(&w.writer);
    buf_close(&w.names);
    buf_close(&w.csv);
}

bool sql_write(struct sql_work *work, const struct dml_statement *statement,
               const char *default_label, struct msg_sql_reply *reply)
{
    reply->visible = true;
    for (unsigned n = 1;; n++) {
        attempt(work, statement, statement->label[0] != 0 ? statement->label : default_label,
                reply);
        if (work->ctx.err != TG_CONFLICT || n == ATTEMPTS_MAX)
            return work->ctx.err == 0;
        work->ctx.err = 0;
        /* Random, so that concurrent DELETEs stop meeting. */
        usleep((useconds_t)(random_u64(random_system()) % ((uint64_t)FIRST_BACKOFF_US << n)));
    }
}
