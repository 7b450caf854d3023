/* SPDX-License-Identifier: Apache-2.0 */
/* DESCRIBE and most SHOW statements. */
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/catalog/partition_key.h"
#include "common/expr/like.h"
#include "coordinator/ops/query_call.h"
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
                       const char **names, size_t count, struct result *out, struct tg_errmsg *msg)
{
    const struct ddl *ddl = &call->ddl;
    struct result_column columns[] = {{column, RESULT_TEXT}, {"Table_type", RESULT_TEXT}};
    int err = 0;

    qsort(names, count, sizeof *names, by_name);
    result_begin(out, columns, table_type != NULL ? 2 : 1);
    for (size_t i = 0; i < count && err == 0; i++) {
        if (ddl->filter == DDL_FILTER_LIKE && !like_matches(ddl->pattern, names[i], false))
            continue;
        result_text(out, names[i]);
        if (table_type != NULL)
            result_text(out, table_type);
        err = query_check_size(&out->bytes, msg);
    }
    free(names);
    return err;
}

int query_list_databases(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct catalog *catalog = &query_state(call)->catalog;
    const char **names = tg_must_calloc(HASH_CNT(hh, catalog->databases) + 1, sizeof *names);
    size_t count = 0;

    for (const struct database *db = catalog->databases; db != NULL; db = db->hh.next)
        if (db->id != SYSTEM_DB_ID && query_may_see(call, db->name, ""))
            names[count++] = db->name;
    return print_names(call, "Database", NULL, names, count, out, msg);
}

int query_list_tables(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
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
    const char **names = tg_must_calloc(HASH_CNT(hh_name, db->tables) + 1, sizeof *names);
    for (const struct table *table = db->tables; table != NULL; table = table->hh_name.next)
        if (query_may_see(call, db->name, table->name))
            names[count++] = table->name;
    strcat(column, db->name);
    return print_names(call, column, call->ddl.full ? "BASE TABLE" : NULL, names, count, out, msg);
}

int op_show_create_database(const struct query_call *call, struct result *out,
                            struct tg_errmsg *msg)
{
    const struct database *db;
    struct buf text = BUF_INIT;
    int err = ddl_is_information_schema(call->db) ? 0 : query_find_db(call, &db, msg);

    if (err != 0)
        return err;
    buf_append_str(&text, "CREATE DATABASE ");
    ascii_backquote(call->db, &text);
    result_text(out, call->db);
    result_take(out, &text);
    return 0;
}

/* This and the next describe a new session, as every HTTP request has. */
int query_list_variables(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    struct sql_session session = {0};

    (void)msg;
    variables_init(&session, 0);
    variables_set_cluster_zone(&session, query_state(call)->time_zone);
    variables_show(&session, call->ddl.pattern, out);
    variables_close(&session);
    return 0;
}

int query_list_warnings(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    (void)call;
    (void)msg;
    variables_show_warnings(slice_str(""), out);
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

int op_show_partitions(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table;
    uint32_t count;
    int err = query_find_table(call, &table, msg);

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

int query_list_indexes(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    /* Doris's columns, then State. */
    static const struct result_column columns[] = {
        {"Table", RESULT_TEXT},        {"Non_unique", RESULT_TEXT},  {"Key_name", RESULT_TEXT},
        {"Seq_in_index", RESULT_TEXT}, {"Column_name", RESULT_TEXT}, {"Collation", RESULT_TEXT},
        {"Cardinality", RESULT_TEXT},  {"Sub_part", RESULT_TEXT},    {"Packed", RESULT_TEXT},
        {"Null", RESULT_TEXT},         {"Index_type", RESULT_TEXT},  {"Comment", RESULT_TEXT},
        {"Properties", RESULT_TEXT},   {"State", RESULT_TEXT}};
    const struct table *table;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    result_begin(out, RESULT_COLUMNS(columns));
    for (uint32_t i = 0; i < table->indexes.count; i++)
        if (index_applies(&table->indexes.list[i], &table->schema))
            print_index(table, &table->indexes.list[i], out);
    return 0;
}

int op_describe(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table;
    struct buf text = BUF_INIT;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    for (uint32_t i = 0; i < schema_visible_count(&table->schema); i++) {
        const struct schema_column *column = &table->schema.columns[i];

        result_text(out, column->name);
        schema_print_type(column, &text);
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

int op_show_create_table(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table;
    struct buf text = BUF_INIT;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    table_text_print(table, &text);
    result_text(out, table->name);
    result_take(out, &text);
    return 0;
}
