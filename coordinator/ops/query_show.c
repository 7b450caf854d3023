/* SPDX-License-Identifier: Apache-2.0 */
/* DESCRIBE and most SHOW statements. */
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/catalog/partition_key.h"
#include "coordinator/ops/query_call.h"
#include "coordinator/ops/query_result.h"
#include "coordinator/ops/table_text.h"
#include "coordinator/parser/ddl_index.h"
#include "coordinator/parser/variables.h"

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Prints the names that match the LIKE pattern, sorted, each with table_type unless that is NULL.
 * Frees `names`. */
static int print_names(const struct query_call *call, const char *column, const char *table_type,
                       const char **names, size_t count, struct json_writer *out,
                       struct tg_errmsg *msg)
{
    const struct ddl *ddl = &call->ddl;
    struct query_column columns[] = {{column, "CHAR"}, {"Table_type", "CHAR"}};
    int err = 0;

    qsort(names, count, sizeof *names, by_name);
    query_result_begin(out, columns, table_type != NULL ? 2 : 1);
    for (size_t i = 0; i < count && err == 0; i++) {
        if (ddl->filter == DDL_FILTER_LIKE && !ddl_like(ddl->pattern, names[i]))
            continue;
        json_writer_array(out);
        json_writer_str(out, names[i]);
        if (table_type != NULL)
            json_writer_str(out, table_type);
        json_writer_array_end(out);
        err = query_check_size(out, msg);
    }
    query_result_end(out, query_took_ms(call));
    free(names);
    return err;
}

int query_print_databases(const struct query_call *call, struct json_writer *out,
                          struct tg_errmsg *msg)
{
    const struct catalog *catalog = &query_state(call)->catalog;
    const char **names = calloc(HASH_CNT(hh, catalog->databases) + 1, sizeof *names);
    size_t count = 0;

    if (names == NULL)
        return TG_NOMEM;
    for (const struct database *db = catalog->databases; db != NULL; db = db->hh.next)
        if (db->id != SYSTEM_DB_ID && query_may_see(call, db->name, ""))
            names[count++] = db->name;
    return print_names(call, "Database", NULL, names, count, out, msg);
}

int query_print_tables(const struct query_call *call, struct json_writer *out,
                       struct tg_errmsg *msg)
{
    const struct database *db;
    char column[sizeof "Tables_in_" + NAME_BYTES] = "Tables_in_";
    size_t count = 0;

    if (ddl_is_information_schema(call->db)) {
        const char **views = query_information_tables(&count);

        return print_names(call, "Tables_in_" INFORMATION_SCHEMA,
                           call->ddl.full ? "SYSTEM VIEW" : NULL, views, count, out, msg);
    }
    int err = query_find_db(call, &db, msg);
    if (err != 0)
        return err;
    const char **names = calloc(HASH_CNT(hh_name, db->tables) + 1, sizeof *names);
    if (names == NULL)
        return TG_NOMEM;
    for (const struct table *table = db->tables; table != NULL; table = table->hh_name.next)
        if (query_may_see(call, db->name, table->name))
            names[count++] = table->name;
    strcat(column, db->name);
    return print_names(call, column, call->ddl.full ? "BASE TABLE" : NULL, names, count, out, msg);
}

int query_print_create_database(const struct query_call *call, struct json_writer *out,
                                struct tg_errmsg *msg)
{
    static const struct query_column columns[] = {{"Database", "CHAR"},
                                                  {"Create Database", "CHAR"}};
    const struct database *db;
    struct buf text = BUF_INIT;
    int err = ddl_is_information_schema(call->ddl.db) ? 0 : query_find_db(call, &db, msg);

    if (err != 0)
        return err;
    buf_append_str(&text, "CREATE DATABASE ");
    ascii_backquote(call->ddl.db, &text);
    query_result_begin(out, QUERY_COLUMNS(columns));
    json_writer_array(out);
    json_writer_str(out, call->ddl.db);
    json_writer_slice(out, buf_slice(&text));
    json_writer_array_end(out);
    query_result_end(out, query_took_ms(call));
    err = text.err;
    buf_close(&text);
    return err;
}

/* This and the next describe a new session, as every HTTP request has. */
int query_print_variables(const struct query_call *call, struct json_writer *out,
                          struct tg_errmsg *msg)
{
    static const struct query_column columns[] = {{"Variable_name", "CHAR"}, {"Value", "CHAR"}};
    const char *pattern = call->ddl.filter == DDL_FILTER_LIKE ? call->ddl.pattern : "%";
    struct sql_session session = {0};

    (void)msg;
    variables_init(&session, 0);
    variables_set_cluster_zone(&session, query_state(call)->time_zone);
    query_result_begin(out, QUERY_COLUMNS(columns));
    for (uint32_t i = 0; i < session.variable_count; i++) {
        const char *value = variables_show(&session, i, pattern);

        if (value == NULL)
            continue;
        json_writer_array(out);
        json_writer_str(out, session.variables[i].name);
        json_writer_str(out, value);
        json_writer_array_end(out);
    }
    query_result_end(out, query_took_ms(call));
    variables_close(&session);
    return 0;
}

int query_print_warnings(const struct query_call *call, struct json_writer *out,
                         struct tg_errmsg *msg)
{
    static const struct query_column columns[] = {
        {"Level", "CHAR"}, {"Code", "BIGINT"}, {"Message", "CHAR"}};

    (void)msg;
    query_result_begin(out, QUERY_COLUMNS(columns));
    query_result_end(out, query_took_ms(call));
    return 0;
}

static void print_partition(const struct table *table, const struct partition *partition,
                            struct json_writer *out)
{
    const struct partition_map *map = &table->partitions;
    struct buf key = BUF_INIT;
    struct buf values = BUF_INIT;

    for (uint32_t i = 0; i < map->column_count; i++)
        buf_printf(&key, "%s%s", i > 0 ? ", " : "", table->schema.columns[map->columns[i]].name);
    partition_print_values(map, &table->schema, partition, &values);
    TG_CHECK_MEMORY(buf_cstr(&key) != NULL && buf_cstr(&values) != NULL);
    json_writer_array(out);
    json_writer_uint(out, partition->id);
    json_writer_str(out, partition->name);
    json_writer_uint(out, partition->written);
    json_writer_slice(out, buf_slice(&key));
    json_writer_slice(out, buf_slice(&values));
    json_writer_uint(out, partition->bucket_count);
    json_writer_uint(out, partition->row_estimate);
    json_writer_array_end(out);
    buf_close(&key);
    buf_close(&values);
}

int query_print_partitions(const struct query_call *call, struct json_writer *out,
                           struct tg_errmsg *msg)
{
    static const struct query_column columns[] = {
        {"PartitionId", "BIGINT"}, {"PartitionName", "CHAR"}, {"VisibleVersion", "BIGINT"},
        {"PartitionKey", "CHAR"},  {"Range", "CHAR"},         {"Buckets", "BIGINT"},
        {"RowCount", "BIGINT"}};
    const struct table *table;
    uint32_t count;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    const struct partition **sorted = table_sorted_partitions(table, &count);
    query_result_begin(out, QUERY_COLUMNS(columns));
    for (uint32_t i = 0; i < count; i++)
        print_partition(table, sorted[i], out);
    query_result_end(out, query_took_ms(call));
    free(sorted);
    return 0;
}

static void print_index(const struct table *table, const struct index_def *index,
                        struct json_writer *out)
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
    json_writer_array(out);
    for (size_t i = 0; i < sizeof cells / sizeof *cells; i++)
        json_writer_str(out, cells[i]);
    json_writer_array_end(out);
    buf_close(&text);
}

int query_print_indexes(const struct query_call *call, struct json_writer *out,
                        struct tg_errmsg *msg)
{
    /* Doris's columns, then State. */
    static const struct query_column columns[] = {
        {"Table", "CHAR"},        {"Non_unique", "CHAR"},  {"Key_name", "CHAR"},
        {"Seq_in_index", "CHAR"}, {"Column_name", "CHAR"}, {"Collation", "CHAR"},
        {"Cardinality", "CHAR"},  {"Sub_part", "CHAR"},    {"Packed", "CHAR"},
        {"Null", "CHAR"},         {"Index_type", "CHAR"},  {"Comment", "CHAR"},
        {"Properties", "CHAR"},   {"State", "CHAR"}};
    const struct table *table;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    query_result_begin(out, QUERY_COLUMNS(columns));
    for (uint32_t i = 0; i < table->indexes.count; i++)
        if (index_applies(&table->indexes.list[i], &table->schema))
            print_index(table, &table->indexes.list[i], out);
    query_result_end(out, query_took_ms(call));
    return query_check_size(out, msg);
}

int query_print_describe(const struct query_call *call, struct json_writer *out,
                         struct tg_errmsg *msg)
{
    static const struct query_column columns[] = {{"Field", "CHAR"},   {"Type", "CHAR"},
                                                  {"Null", "CHAR"},    {"Key", "CHAR"},
                                                  {"Default", "CHAR"}, {"Extra", "CHAR"}};
    const struct table *table;
    struct buf text = BUF_INIT;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    query_result_begin(out, QUERY_COLUMNS(columns));
    for (uint32_t i = 0; i < schema_visible_count(&table->schema); i++) {
        const struct schema_column *column = &table->schema.columns[i];

        json_writer_array(out);
        json_writer_str(out, column->name);
        buf_clear(&text);
        schema_print_type(column, &text);
        json_writer_slice(out, slice_of(text.data, text.len));
        json_writer_str(out, column->nullable ? "Yes" : "No");
        json_writer_str(out, column->is_key ? "true" : "false");
        query_result_text(out, ddl_default_text(column));
        json_writer_str(out, column->default_kind == DEFAULT_AUTO_INCREMENT ? "AUTO_INCREMENT"
                             : column->is_key                               ? ""
                             : table->schema.key_model != KEY_DUPLICATE
                                 ? column_rule_name(column->rule)
                                 : "NONE");
        json_writer_array_end(out);
    }
    query_result_end(out, query_took_ms(call));
    buf_close(&text);
    return 0;
}

int query_print_create_table(const struct query_call *call, struct json_writer *out,
                             struct tg_errmsg *msg)
{
    static const struct query_column columns[] = {{"Table", "CHAR"}, {"Create Table", "CHAR"}};
    const struct table *table;
    struct buf text = BUF_INIT;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    table_text_print(table, &text);
    query_result_begin(out, QUERY_COLUMNS(columns));
    json_writer_array(out);
    json_writer_str(out, table->name);
    json_writer_slice(out, slice_of(text.data, text.len));
    json_writer_array_end(out);
    query_result_end(out, query_took_ms(call));
    err = text.err;
    buf_close(&text);
    return err;
}
