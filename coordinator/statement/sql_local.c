/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the leader's result sets into tables for the executor. */
#include "coordinator/statement/sql_local.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/base/json.h"
#include "common/select/row_buffer.h"
#include "coordinator/parser/ddl.h"

bool sql_is_local(struct dml_context *ctx, const struct dml_statement *statement)
{
    uint32_t local = 0;
    bool has_clause = false;

    for (uint32_t i = 0; i < statement->table_count; i++) {
        local += ddl_is_information_schema(statement->tables[i].db);
        has_clause |= statement->tables[i].bound.at != READ_LATEST;
    }
    for (uint32_t i = 0; i < statement->select_count; i++)
        has_clause |= statement->selects[i].partitions != NULL;
    if (local > 0 && (local < statement->table_count || has_clause))
        dml_fail(ctx, TG_UNSUPPORTED,
                 "information_schema cannot be combined with other tables, AS OF or PARTITION");
    return local == statement->table_count;
}

/* The string that the condition requires the column to equal, or "". */
static const char *required_value(const struct sql_node *where, const char *column)
{
    if (where == NULL || where->kind != SQL_NODE_CALL || where->count != 2)
        return "";
    const struct sql_node *left = where->args[0], *right = where->args[1];

    if (strcmp(where->text, "and") == 0) {
        const char *value = required_value(left, column);
        return value[0] != 0 ? value : required_value(right, column);
    }
    return strcmp(where->text, "=") == 0 && left->kind == SQL_NODE_COLUMN &&
                   strcasecmp(left->text, column) == 0 && right->kind == SQL_NODE_STRING
               ? right->text
               : "";
}

void sql_local_request(const struct dml_statement *statement, uint32_t table,
                       struct msg_query *request)
{
    const struct sql_node *where = statement->select_count == 1 ? statement->selects->where : NULL;

    *request = (struct msg_query){.kind = QUERY_INFORMATION_SCHEMA};
    snprintf(request->db, sizeof request->db, "%s", required_value(where, "TABLE_SCHEMA"));
    snprintf(request->table, sizeof request->table, "%s", required_value(where, "TABLE_NAME"));
    buf_append_str(&request->text, statement->tables[table].table);
}

struct local_table {
    struct dml_column *columns;
    char (*names)[NAME_BYTES];
    struct row_buffer rows;
};

static void read_columns(struct dml_context *ctx, const struct json_value *meta,
                         struct local_table *t)
{
    const size_t count = json_value_count(meta);

    t->columns = dml_calloc(ctx, count, sizeof *t->columns);
    t->names = dml_calloc(ctx, count, sizeof *t->names);
    for (size_t i = 0; i < count && ctx->err == 0; i++) {
        const struct slice name = json_value_text(json_value_get(json_value_at(meta, i), "name"));
        const struct slice type = json_value_text(json_value_get(json_value_at(meta, i), "type"));

        if (name.len > 0 && name.len < NAME_BYTES)
            memcpy(t->names[i], name.data, name.len);
        t->columns[i].name = t->names[i];
        t->columns[i].type.kind = slice_equal_str(type, "BIGINT") || slice_equal_str(type, "INT")
                                      ? TYPE_BIGINT
                                  : slice_equal_str(type, "DATETIME") ? TYPE_DATETIME
                                                                      : TYPE_STRING;
        row_buffer_add_column(ctx, &t->rows, t->columns[i].type);
    }
}

static int append_cell(const struct json_value *cell, struct vector *column)
{
    const struct slice text = json_value_text(cell);
    union type_value value;

    if (json_value_kind(cell) == JSON_NULL)
        return vector_append_null(column);
    if (column->width == 0)
        return vector_append_bytes(column, text.data, text.len);
    if (text.len == 0 ||
        type_parse(column->type, (const char *)text.data, text.len, NULL, &value) != TYPE_PARSED)
        return TG_CORRUPT;
    return vector_append_fixed(column, &value);
}

static void read_table(struct dml_context *ctx, const struct buf *json, struct local_table *t)
{
    const struct json_value *row, *cell;
    struct json_iter rows, cells;
    struct json_doc *doc = NULL;

    if (dml_check(ctx, json_doc_parse(json->data, json->len, NULL, &doc, NULL))) {
        read_columns(ctx, json_value_get(json_doc_root(doc), "meta"), t);
        json_iter_init(&rows, json_value_get(json_doc_root(doc), "data"));
        for (; ctx->err == 0 && json_iter_element(&rows, &row); t->rows.rows++) {
            json_iter_init(&cells, row);
            for (uint32_t i = 0; i < t->rows.column_count; i++)
                dml_check(ctx, json_iter_element(&cells, &cell)
                                   ? append_cell(cell, &t->rows.columns[i])
                                   : TG_CORRUPT);
        }
    }
    json_doc_close(doc);
}

bool sql_local_run(struct dml_context *ctx, const struct dml_statement *statement,
                   const struct buf *result_sets, const struct dml_output *output)
{
    struct local_table tables[DML_TABLES_MAX] = {{0}};
    struct dml_table descriptions[DML_TABLES_MAX] = {{0}};
    struct memory_account *outer = dml_enter(ctx);

    for (uint32_t i = 0; i < statement->table_count && ctx->err == 0; i++) {
        const struct row_buffer *rows = &tables[i].rows;

        read_table(ctx, &result_sets[i], &tables[i]);
        descriptions[i] = (struct dml_table){.column_count = rows->column_count,
                                             .columns = tables[i].columns,
                                             .vectors = rows->columns,
                                             .rows = rows->rows};
    }
    if (ctx->err == 0)
        dml_run_query(ctx, statement, descriptions, output);
    for (uint32_t i = 0; i < statement->table_count; i++) {
        row_buffer_close(&tables[i].rows);
        free(tables[i].columns);
        free(tables[i].names);
    }
    memory_account_enter(outer);
    return ctx->err == 0;
}
