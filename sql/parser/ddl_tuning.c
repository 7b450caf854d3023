/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the clauses that have no effect. */
#include "sql/parser/ddl_tuning.h"

#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { ENTRY_BYTES = 128, LIST_BYTES_MAX = 32 * 1024, IGNORED_COLUMNS_MAX = 16 * COLUMNS_MAX };

static int compare_entries(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void add_entry(struct statement *stmt, const char *entry)
{
    struct buf *list = &stmt->no_effect;

    if (list->len >= LIST_BYTES_MAX || tfind(entry, &stmt->no_effect_set, compare_entries) != NULL)
        return;
    char *copy = strdup(entry);
    if (copy == NULL || tsearch(copy, &stmt->no_effect_set, compare_entries) == NULL) {
        free(copy);
        list->err = TG_NOMEM;
    }
    buf_append(list, entry, strlen(entry) + 1);
}

void ddl_no_effect(struct statement *stmt, const char *format, ...)
{
    char entry[ENTRY_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(entry, sizeof entry, format, args);
    va_end(args);
    add_entry(stmt, entry);
}

void ddl_warn(struct statement *stmt, const char *format, ...)
{
    char entry[ENTRY_BYTES + NAME_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(entry, sizeof entry, format, args);
    va_end(args);
    add_entry(stmt, entry);
}

bool ddl_tuning_is_property(const char *name)
{
    static const char *const names[] = {"auto_analyze_policy",
                                        "bloom_filter_fpp",
                                        "colocate_with",
                                        "compaction_policy",
                                        "compression",
                                        "data_sort.col_num",
                                        "data_sort.sort_type",
                                        "deprecated_variant_enable_flatten_nested",
                                        "disable_auto_compaction",
                                        "dynamic_partition.hot_partition_num",
                                        "dynamic_partition.replication_allocation",
                                        "dynamic_partition.replication_num",
                                        "dynamic_partition.storage_medium",
                                        "dynamic_partition.storage_policy",
                                        "disable_storage_row_cache",
                                        "enable_duplicate_without_keys_by_default",
                                        "enable_mow_light_delete",
                                        "enable_single_replica_compaction",
                                        "enable_unique_key_skip_bitmap_column",
                                        "estimate_partition_size",
                                        "file_cache_ttl_seconds",
                                        "group_commit_data_bytes",
                                        "group_commit_interval_ms",
                                        "group_commit_mode",
                                        "in_memory",
                                        "inverted_index_storage_format",
                                        "is_being_synced",
                                        "light_schema_change",
                                        "min_load_replica_num",
                                        "row_store_columns",
                                        "row_store_page_size",
                                        "short_key",
                                        "skip_write_index_on_load",
                                        "storage_cooldown_time",
                                        "storage_dict_page_size",
                                        "storage_format",
                                        "storage_medium",
                                        "storage_page_size",
                                        "storage_policy",
                                        "storage_type",
                                        "storage_vault_id",
                                        "storage_vault_name",
                                        "store_row_column",
                                        "variant_enable_flatten_nested",
                                        "variant_max_subcolumns_count",
                                        "version_info",
                                        "vertical_compaction_num_columns_per_group"};
    static const char binlog[] = "binlog.";
    static const char compaction[] = "time_series_compaction_";

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strcasecmp(name, names[i]) == 0)
            return true;
    return strncasecmp(name, binlog, sizeof binlog - 1) == 0 ||
           strncasecmp(name, compaction, sizeof compaction - 1) == 0;
}

static void skip_string(struct sql_lexer *lexer)
{
    if (lexer->token.kind != SQL_STRING)
        sql_lexer_fail(lexer, "text in quotes");
    sql_lexer_step(lexer);
}

void ddl_tuning_list_properties(struct sql_lexer *lexer, struct statement *stmt)
{
    if (!sql_lexer_take(lexer, "PROPERTIES"))
        return;
    sql_lexer_expect(lexer, "(");
    do {
        if (stmt != NULL && lexer->token.kind == SQL_STRING)
            ddl_no_effect(stmt, "%.64s", lexer->token.text);
        skip_string(lexer);
        sql_lexer_expect(lexer, "=");
        skip_string(lexer);
    } while (sql_lexer_take(lexer, ","));
    sql_lexer_expect(lexer, ")");
}

static void skip_columns(struct sql_lexer *lexer, struct statement *stmt)
{
    const struct sql_token *token = &lexer->token;

    sql_lexer_expect(lexer, "(");
    do {
        if (token->kind != SQL_WORD && token->kind != SQL_QUOTED_NAME)
            sql_lexer_fail(lexer, "a column name");
        else if (++stmt->ignored_columns > IGNORED_COLUMNS_MAX)
            sql_lexer_fail_at(lexer, TG_LIMIT,
                              "clauses without effect name more than %d columns; remove them",
                              IGNORED_COLUMNS_MAX);
        else if (schema_find(&stmt->schema, token->text, token->len) < 0)
            sql_lexer_fail_at(lexer, CAUSE_UNKNOWN_COLUMN, "unknown column '%.64s'", token->text);
        sql_lexer_step(lexer);
    } while (sql_lexer_take(lexer, ","));
    sql_lexer_expect(lexer, ")");
}

/* name (column, ...) */
static void skip_definition(struct sql_lexer *lexer, struct statement *stmt, const char *kind)
{
    char name[NAME_BYTES];

    if (sql_lexer_name(lexer, "a name", name, sizeof name) == 0)
        ddl_no_effect(stmt, "%s %s", kind, name);
    skip_columns(lexer, stmt);
}

bool ddl_tuning_take_clause(struct sql_lexer *lexer, struct statement *stmt)
{
    bool cluster = sql_lexer_take(lexer, "CLUSTER");

    if (cluster || sql_lexer_take(lexer, "ORDER")) {
        ddl_no_effect(stmt, "%s BY", cluster ? "CLUSTER" : "ORDER");
        sql_lexer_expect(lexer, "BY");
        skip_columns(lexer, stmt);
        return true;
    }
    if (!sql_lexer_take(lexer, "ROLLUP"))
        return false;
    sql_lexer_expect(lexer, "(");
    do {
        skip_definition(lexer, stmt, "ROLLUP");
        if (sql_lexer_take(lexer, "DUPLICATE") && sql_lexer_expect(lexer, "KEY") == 0)
            skip_columns(lexer, stmt);
        ddl_tuning_list_properties(lexer, NULL);
    } while (sql_lexer_take(lexer, ","));
    sql_lexer_expect(lexer, ")");
    return true;
}
