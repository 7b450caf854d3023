/* SPDX-License-Identifier: Apache-2.0 */
/* DESCRIBE and most SHOW statements. */
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/catalog/partition_key.h"
#include "coordinator/serve/ops/column_text.h"
#include "coordinator/serve/ops/information_tables.h"
#include "coordinator/serve/ops/op_call.h"
#include "coordinator/serve/ops/table_text.h"
#include "sql/parser/ddl_index.h"
#include "sql/parser/show_statement.h"

int op_show_create_database(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct database *db;
    struct buf text = BUF_INIT;
    int err = statement_is_information_schema(call->db) || op_is_empty_built_in(call, call->db)
                  ? 0
                  : op_find_db(call, &db, msg);

    if (err != 0)
        return err;
    buf_append_str(&text, "CREATE DATABASE ");
    if (op_call_arg(call, "if_not_exists")->given)
        buf_append_str(&text, "IF NOT EXISTS ");
    ascii_backquote(call->db, &text);
    result_text(out, call->db);
    result_take(out, &text);
    return 0;
}

static void print_partition(const struct table *table, const struct partition *partition,
                            struct result *out)
{
    const struct partition_map *map = &table->partitions;
    struct buf key = BUF_INIT;
    struct buf values = BUF_INIT;

    for (uint32_t i = 0; i < map->column_count; i++)
        buf_printf(&key, "%s%s", i > 0 ? ", " : "", table->schema.columns[map->columns[i]].name);
    partition_print_values(map, &table->schema, partition, &values);
    result_uint(out, partition->id);
    result_text(out, partition->name);
    result_uint(out, partition->written);
    result_take(out, &key);
    result_take(out, &values);
    result_uint(out, partition->bucket_count);
    result_uint(out, partition->row_estimate);
}

int op_show_partitions(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table;
    uint32_t count;
    int err = op_find_table(call, &table, msg);

    if (err != 0)
        return err;
    const struct partition **sorted = table_sorted_partitions(table, &count);
    for (uint32_t i = 0; i < count; i++)
        print_partition(table, sorted[i], out);
    free(sorted);
    return 0;
}

static void print_index(const struct table *table, const struct index_def *index,
                        struct result *out)
{
    struct buf text = BUF_INIT;
    size_t len = 0;

    ddl_index_print_terms(index, &table->schema, &text);
    TG_CHECK_MEMORY(buf_cstr(&text) != NULL);
    for (size_t i = 0; i <= text.len; i++) /* clients expect names without quotes */
        if (text.data[i] != '`')
            text.data[len++] = text.data[i];
    const char *const cells[] = {
        table->name,
        "1",
        index->name,
        "1",
        (const char *)text.data,
        "",
        "",
        "",
        "",
        "",
        index_method_name(index->method),
        index->comment != NULL ? index->comment : "",
        "",
        table_action_find(&table->retention, index->action) != NULL ? "RUNNING" : "FINISHED"};
    for (size_t i = 0; i < sizeof cells / sizeof *cells; i++)
        result_text(out, cells[i]);
    buf_close(&text);
}

static int list_doris_indexes(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    /* Doris's columns, then State. */
    static const struct result_heading columns[] = {
        {"Table", RESULT_TEXT},        {"Non_unique", RESULT_TEXT},  {"Key_name", RESULT_TEXT},
        {"Seq_in_index", RESULT_TEXT}, {"Column_name", RESULT_TEXT}, {"Collation", RESULT_TEXT},
        {"Cardinality", RESULT_TEXT},  {"Sub_part", RESULT_TEXT},    {"Packed", RESULT_TEXT},
        {"Null", RESULT_TEXT},         {"Index_type", RESULT_TEXT},  {"Comment", RESULT_TEXT},
        {"Properties", RESULT_TEXT},   {"State", RESULT_TEXT}};
    const struct table *table;
    int err = op_find_table(call, &table, msg);

    if (err != 0)
        return err;
    result_begin(out, RESULT_COLUMNS(columns));
    for (uint32_t i = 0; i < table->indexes.count; i++)
        if (index_applies(&table->indexes.list[i], &table->schema))
            print_index(table, &table->indexes.list[i], out);
    return 0;
}

int op_list_catalog(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    return call->stmt.kind == STATEMENT_SHOW_INDEX && call->dialect == DIALECT_DORIS
               ? list_doris_indexes(call, out, msg)
               : op_list_form(call, call->stmt.show, out, msg);
}

/* Like op_find_table, but describes a table of information_schema in `own`, which is zero at first. The
 * caller closes its schema. */
static int find_described(const struct op_call *call, struct table *own, const struct table **table,
                          struct tg_errmsg *msg)
{
    const struct information_table *source = information_table_find(call->table, false);

    *table = own;
    if (!statement_is_information_schema(call->db))
        return op_find_table(call, table, msg);
    if (source == NULL)
        return op_fail_unknown_information(call->table, msg);
    information_table_describe(source, own);
    return 0;
}

int op_describe(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    static const struct show_form form = {
        .kind = STATEMENT_SHOW_COLUMNS,
        .source = "COLUMNS",
        .like = "COLUMN_NAME",
        .columns = "COLUMN_NAME,DECLARED_TYPE,IS_NULLABLE,COLUMN_KEY,COLUMN_DEFAULT,EXTRA"};
    const struct table *table;
    struct buf text = BUF_INIT;

    if (call->dialect != DIALECT_DORIS || statement_is_information_schema(call->db) ||
        op_find_view(call) != NULL)
        return op_list_form(call, &form, out, msg);
    const int err = op_find_table(call, &table, msg);
    if (err != 0)
        return err;
    for (uint32_t i = 0; i < schema_visible_count(&table->schema); i++) {
        const struct schema_column *column =
            &table->schema.columns[schema_declared(&table->schema, i)];

        result_text(out, column->name);
        struct schema_column stored = *column;
        stored.mysql_type = NULL;
        column_text_type(&stored, TYPE_AS_DECLARED, &text);
        result_take(out, &text);
        result_text(out, column->nullable ? "Yes" : "No");
        result_text(out, column->is_key ? "true" : "false");
        result_text(out, ddl_default_text(column));
        result_text(out, column->default_kind == DEFAULT_AUTO_INCREMENT ? "AUTO_INCREMENT"
                         : column->is_key                               ? ""
                         : table->schema.key_model != KEY_DUPLICATE ? column_rule_name(column->rule)
                                                                    : "NONE");
    }
    return 0;
}

int op_show_create_table(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table;
    struct table own = {0};
    struct buf text = BUF_INIT;

    if (op_find_view(call) != NULL)
        return op_show_create_view(call, out, msg);
    int err = find_described(call, &own, &table, msg);
    if (err != 0)
        return err;
    table_text_print(table, call->dialect, &text);
    result_text(out, table->name);
    result_take(out, &text);
    schema_close(&own.schema);
    return 0;
}
