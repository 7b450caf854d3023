/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the part of CREATE TABLE that follows the table name. */
#include "coordinator/parser/ddl_table.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "coordinator/parser/ddl_column.h"
#include "coordinator/parser/ddl_index.h"
#include "coordinator/parser/ddl_partition.h"
#include "coordinator/parser/ddl_tuning.h"

/* Parses (a, b, …) into column indexes. Returns their number, or 0 on error. */
static uint32_t parse_column_list(struct sql_lexer *lexer, const struct schema *schema,
                                  uint32_t *indexes, uint32_t max)
{
    uint32_t count = 0;

    sql_lexer_expect(lexer, "(");
    do
        ddl_column_parse_name(lexer, schema, indexes, &count, max);
    while (sql_lexer_take(lexer, ","));
    sql_lexer_expect(lexer, ")");
    return lexer->err == 0 ? count : 0;
}

static int parse_key_clause(struct sql_lexer *lexer, struct schema *schema)
{
    uint32_t keys[COLUMNS_MAX];
    struct sql_token start;

    sql_lexer_expect(lexer, "KEY");
    start = lexer->token;
    uint32_t count = parse_column_list(lexer, schema, keys, COLUMNS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        if (keys[i] != i) {
            lexer->token = start;
            return sql_lexer_fail_at(
                lexer, TG_INVALID,
                "key columns must be the first columns of the table, in the same order");
        }
        schema->columns[i].is_key = true;
    }
    for (uint32_t i = count; i < schema->column_count; i++)
        if (schema->columns[i].is_key)
            return sql_lexer_fail_at(lexer, TG_INVALID,
                                     "column '%s' is marked KEY but is not in the key clause",
                                     schema->columns[i].name);
    schema->key_count = count;
    return lexer->err;
}

/* Without a key clause, Doris uses up to three leading columns as the DUPLICATE key. */
static void default_keys(struct schema *schema)
{
    schema->key_model = KEY_DUPLICATE;
    if (schema->key_count > 0) /* columns marked KEY */
        return;
    for (uint32_t i = 0; i < schema->column_count && i < 3; i++) {
        uint8_t kind = schema->columns[i].type.kind;

        if (!type_can_be_key(schema->columns[i].type))
            break;
        schema->columns[i].is_key = true;
        schema->key_count = i + 1;
        if (kind == TYPE_VARCHAR)
            break;
    }
}

static bool value_is_true(const char *value)
{
    return strcasecmp(value, "true") == 0;
}

static uint64_t parse_count(struct sql_lexer *lexer, const char *name, const char *value,
                            unsigned min)
{
    char *end;

    errno = 0;
    uint64_t count = strtoull(value, &end, 10);
    if (value[0] < '0' || value[0] > '9' || *end != '\0' || errno != 0 || count < min)
        sql_lexer_fail_at(lexer, TG_INVALID, "%s must be a 64-bit integer of at least %u", name,
                          min);
    return count;
}

static void set_clustering(struct sql_lexer *lexer, struct ddl *ddl, const char *value)
{
    ddl->has_clustering = true;
    if (strcasecmp(value, "auto") == 0)
        ddl->clustering_loads = 0;
    else if (strcasecmp(value, "off") == 0)
        ddl->clustering_loads = UINT64_MAX;
    else
        ddl->clustering_loads =
            parse_count(lexer, "clustering_loads, unless auto or off,", value, 1);
}

static void set_sequence(struct sql_lexer *lexer, struct ddl *ddl, const char *column)
{
    int index = schema_find(&ddl->schema, column, strlen(column));

    if (index < 0)
        sql_lexer_fail_at(lexer, TG_INVALID, "unknown sequence column '%.64s'", column);
    else if (ddl->sequence_column[0] != '\0')
        sql_lexer_fail_at(lexer, TG_INVALID, "a table can have only one sequence column");
    else
        memcpy(ddl->sequence_column, ddl->schema.columns[index].name, NAME_BYTES);
}

static int apply_property(struct sql_lexer *lexer, struct ddl *ddl, const char *name,
                          const char *value)
{
    if (strcasecmp(name, "retention_seconds") == 0) {
        ddl->has_retention_seconds = true;
        ddl->retention_seconds = parse_count(lexer, name, value, 0);
    } else if (strcasecmp(name, "clustering_loads") == 0) {
        set_clustering(lexer, ddl, value);
    } else if (strcasecmp(name, "retention_versions") == 0) {
        ddl->retention_versions = parse_count(lexer, name, value, 1);
    } else if (ddl_tuning_is_property(name)) {
        ddl_no_effect(ddl, "%s", name);
    } else if (strcasecmp(name, DDL_BLOOM_PROPERTY) == 0) {
        return ddl_index_parse_bloom_columns(lexer, ddl, value);
    } else if (strncasecmp(name, DYNAMIC_PREFIX, strlen(DYNAMIC_PREFIX)) == 0) {
        return ddl_partition_set_property(lexer, ddl, name, value);
    } else if (strncasecmp(name, ROW_TTL_PREFIX, strlen(ROW_TTL_PREFIX)) == 0) {
        struct tg_errmsg reason;

        if (row_ttl_parse(&ddl->change.ttl, name, value, &reason) != 0)
            return sql_lexer_fail_at(lexer, TG_INVALID, "%s", reason.text);
    } else if (strcasecmp(name, "replication_num") == 0) {
        if (strlen(value) != 1 || value[0] < '1' || value[0] > '0' + REPLICATION_MAX)
            return sql_lexer_fail_at(lexer, TG_INVALID, "replication_num must be 1 to %d",
                                     REPLICATION_MAX);
        ddl->replication = (uint8_t)(value[0] - '0');
    } else if (strcasecmp(name, "replication_allocation") == 0) {
        const char *colon = strchr(value, ':');
        const char *number = colon != NULL ? colon + 1 + strspn(colon + 1, " ") : "";

        if (strlen(number) != 1 || number[0] < '1' || number[0] > '0' + REPLICATION_MAX)
            return sql_lexer_fail_at(lexer, TG_INVALID,
                                     "replication_allocation must be 'tag.location.default: N' "
                                     "with N from 1 to %d",
                                     REPLICATION_MAX);
        ddl->replication = (uint8_t)(number[0] - '0');
    } else if (ddl->kind == DDL_ALTER_TABLE) {
        return sql_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "property '%s' cannot be changed; ALTER TABLE sets bloom_filter_columns, "
            "clustering_loads, replication_num, retention_seconds, retention_versions, row_ttl.* "
            "and dynamic_partition.*",
            name);
    } else if (strcasecmp(name, "write_quorum") == 0) {
        if (strcasecmp(value, "majority") != 0 && strcasecmp(value, "all") != 0)
            return sql_lexer_fail_at(lexer, TG_INVALID, "write_quorum must be majority or all");
        ddl->write_all = strcasecmp(value, "all") == 0;
    } else if (strcasecmp(name, "concurrency") == 0) {
        if (strcasecmp(value, "nbcc") != 0 && strcasecmp(value, "occ") != 0)
            return sql_lexer_fail_at(lexer, TG_INVALID, "concurrency must be nbcc or occ");
        ddl->occ = strcasecmp(value, "occ") == 0;
    } else if (strcasecmp(name, "enable_unique_key_merge_on_write") == 0) {
        ddl->schema.merge_on_write = value_is_true(value);
        if (!ddl->schema.merge_on_write && strcasecmp(value, "false") != 0)
            return sql_lexer_fail_at(lexer, TG_INVALID, "%s must be true or false", name);
    } else if (strcasecmp(name, "function_column.sequence_col") == 0) {
        set_sequence(lexer, ddl, value);
    } else if (strcasecmp(name, "function_column.sequence_type") == 0) {
        if (ddl_column_add_sequence(lexer, &ddl->schema, value) == 0)
            set_sequence(lexer, ddl, COLUMN_NAME_SEQUENCE);
    } else {
        return sql_lexer_fail_at(lexer, TG_INVALID, "unknown property '%s'", name);
    }
    return lexer->err;
}

/* If the last one won, it could shorten the retention unnoticed. */
static void check_repetition(struct sql_lexer *lexer, struct properties *seen, const char *name,
                             const char *value)
{
    char lower[NAME_BYTES] = "";

    for (size_t i = 0; name[i] != '\0' && i + 1 < sizeof lower; i++)
        lower[i] = (char)tolower((unsigned char)name[i]);
    const char *earlier = properties_get(seen, lower);
    if (earlier != NULL && strcmp(earlier, value) != 0)
        sql_lexer_fail_at(lexer, TG_INVALID, "'%s' is given twice with different values", lower);
    else if (!ddl_tuning_is_property(name))
        properties_set(seen, lower, value);
}

int ddl_table_parse_properties(struct sql_lexer *lexer, struct ddl *ddl)
{
    char *name = NULL;
    char *value = NULL;
    struct properties seen = {0};
    bool only_ttl = true;
    uint32_t effective = 0;

    sql_lexer_expect(lexer, "(");
    while (lexer->err == 0 && !sql_lexer_is(lexer, ")")) {
        struct sql_token start = lexer->token;
        sql_lexer_string(lexer, "a property name in quotes", &name);
        sql_lexer_expect(lexer, "=");
        if (lexer->err == 0 && sql_lexer_string(lexer, "a property value in quotes", &value) == 0) {
            struct sql_token next = lexer->token;

            only_ttl = only_ttl && strncasecmp(name, ROW_TTL_PREFIX, strlen(ROW_TTL_PREFIX)) == 0;
            lexer->token = start; /* errors point at the name */
            check_repetition(lexer, &seen, name, value);
            if (lexer->err == 0 && apply_property(lexer, ddl, name, value) == 0)
                lexer->token = next;
            effective += !ddl_tuning_is_property(name);
        }
        if (!sql_lexer_take(lexer, ","))
            break;
    }
    free(name);
    free(value);
    record_close(properties_record, &seen);
    if (lexer->err == 0 && ddl->kind == DDL_ALTER_TABLE && row_ttl_is_given(&ddl->change.ttl)) {
        ddl->kind = DDL_ALTER_COLUMNS;
        if (!only_ttl)
            return sql_lexer_fail_at(
                lexer, TG_UNSUPPORTED,
                "row_ttl.* changes the schema; set other properties separately");
    }
    if (ddl->kind == DDL_ALTER_TABLE && ddl->index[0] != '\0') {
        ddl->kind = DDL_SET_BLOOM_FILTERS;
        if (effective > 1)
            sql_lexer_fail_at(lexer, TG_INVALID,
                              "set " DDL_BLOOM_PROPERTY " in a statement of its own");
    }
    return sql_lexer_expect(lexer, ")");
}

int ddl_table_parse_distribution(struct sql_lexer *lexer, struct ddl *ddl)
{
    uint64_t buckets = 0;

    sql_lexer_expect(lexer, "BY");
    if (!sql_lexer_take(lexer, "RANDOM") && sql_lexer_expect(lexer, "HASH") == 0)
        ddl->distribution_count =
            parse_column_list(lexer, &ddl->schema, ddl->distribution, DISTRIBUTION_COLUMNS_MAX);
    bool has_buckets = sql_lexer_take(lexer, "BUCKETS");
    if (has_buckets && sql_lexer_take(lexer, "AUTO")) {
        ddl_no_effect(ddl, "BUCKETS AUTO");
    } else if (has_buckets) {
        sql_lexer_uint(lexer, "the number of buckets", BUCKETS_MAX, &buckets);
        if (lexer->err == 0 && buckets == 0)
            return sql_lexer_fail_at(lexer, TG_INVALID, "a table needs at least one bucket");
    }
    ddl->bucket_count = (uint32_t)buckets;
    ddl->has_distribution = true;
    return lexer->err;
}

static int parse_clause(struct sql_lexer *lexer, struct ddl *ddl)
{
    static const char *const unsupported[] = {"PRIMARY KEY", "AS SELECT", NULL};
    struct schema *schema = &ddl->schema;
    bool is_key_clause = sql_lexer_is(lexer, "DUPLICATE") || sql_lexer_is(lexer, "UNIQUE") ||
                         sql_lexer_is(lexer, "AGGREGATE");

    sql_lexer_reject(lexer, "the clause", unsupported);
    if ((is_key_clause && schema->key_model != 0) ||
        (sql_lexer_is(lexer, "DISTRIBUTED") && ddl->has_distribution))
        return sql_lexer_fail_at(lexer, TG_SYNTAX, "%s conflicts with an earlier clause",
                                 lexer->token.text);
    if (ddl_tuning_take_clause(lexer, ddl))
        return lexer->err;
    if (sql_lexer_take(lexer, "ENGINE")) {
        char engine[NAME_BYTES];

        sql_lexer_take(lexer, "=");
        if (sql_lexer_name(lexer, "an engine name", engine, sizeof engine) == 0 &&
            strcasecmp(engine, "OLAP") != 0)
            sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "ENGINE=%s is not supported; use OLAP",
                              engine);
        return lexer->err;
    }
    if (is_key_clause) {
        schema->key_model = sql_lexer_is(lexer, "UNIQUE")      ? KEY_UNIQUE
                            : sql_lexer_is(lexer, "AGGREGATE") ? KEY_AGGREGATE
                                                               : KEY_DUPLICATE;
        sql_lexer_step(lexer);
        return parse_key_clause(lexer, schema);
    }
    if (sql_lexer_is(lexer, "PARTITION") || sql_lexer_is(lexer, "AUTO"))
        return ddl_partition_parse_clause(lexer, ddl);
    if (sql_lexer_take(lexer, "COMMENT"))
        return sql_lexer_string(lexer, "a comment in quotes", &ddl->comment);
    if (sql_lexer_take(lexer, "DISTRIBUTED"))
        return ddl_table_parse_distribution(lexer, ddl);
    if (sql_lexer_take(lexer, "PROPERTIES"))
        return ddl_table_parse_properties(lexer, ddl);
    return sql_lexer_fail(lexer,
                          "KEY, COMMENT, PARTITION BY, DISTRIBUTED BY, PROPERTIES or the end");
}

/* Without HASH, rows are distributed randomly, unless equal keys must meet in one tablet. */
static void default_distribution(struct ddl *ddl)
{
    bool by_key = ddl->schema.key_model != KEY_DUPLICATE || ddl->occ;

    for (uint32_t i = 0; by_key && i < ddl->schema.key_count && i < DISTRIBUTION_COLUMNS_MAX; i++)
        ddl->distribution[ddl->distribution_count++] = i;
}

/* Few enough for one load to write every partition, as a backfill does. */
static uint32_t default_buckets(const struct ddl *ddl)
{
    const struct partition_map *map = &ddl->partitions;
    struct dynamic_policy policy;

    _Static_assert((int)PARTITIONS_MAX <= (int)LOAD_TABLETS_MAX, "one bucket is always few enough");
    if ((map->automatic && map->unit < PERIOD_MONTH) ||
        (dynamic_policy_parse(&ddl->dynamic, map, &ddl->schema, &policy, NULL) == 0 &&
         policy.enabled && policy.unit < PERIOD_MONTH))
        return 1;
    return MAX(1u, MIN((uint32_t)DDL_BUCKETS_DEFAULT, LOAD_TABLETS_MAX / MAX(map->count, 1u)));
}

int ddl_table_parse(struct sql_lexer *lexer, struct ddl *ddl)
{
    struct schema *schema = &ddl->schema;
    struct tg_errmsg reason = {{0}};

    sql_lexer_reject(lexer, "CREATE TABLE", (const char *const[]){"LIKE", "AS SELECT", NULL});
    sql_lexer_expect(lexer, "(");
    do {
        if (!sql_lexer_take(lexer, "INDEX"))
            ddl_column_parse(lexer, schema);
        else if (ddl_index_parse_name(lexer, ddl) == 0)
            ddl_index_parse_definition(lexer, ddl);
    } while (sql_lexer_take(lexer, ",") && !sql_lexer_is(lexer, ")"));
    sql_lexer_expect(lexer, ")");
    while (lexer->err == 0 && lexer->token.kind != SQL_END && !sql_lexer_is(lexer, ";"))
        parse_clause(lexer, ddl);
    if (lexer->err != 0)
        return lexer->err;
    if (schema->key_model == 0 && !ddl_column_infer_aggregate(schema))
        default_keys(schema);
    if (ddl_column_resolve_rules(lexer, schema, ddl->sequence_column) != 0)
        return lexer->err;
    if (schema_validate(schema, &reason) != 0 ||
        row_ttl_apply(&ddl->change.ttl, schema, &reason) != 0 ||
        ddl_index_resolve(ddl, &reason) != 0)
        return sql_lexer_fail_at(lexer, TG_INVALID, "%s", reason.text);
    if (ddl->distribution_count == 0)
        default_distribution(ddl);
    if (ddl->bucket_count == 0)
        ddl->bucket_count = default_buckets(ddl);
    for (uint32_t i = 0; i < ddl->distribution_count; i++)
        if (schema->key_model != KEY_DUPLICATE && !schema->columns[ddl->distribution[i]].is_key)
            return sql_lexer_fail_at(
                lexer, TG_INVALID, "distribution column '%s' must be a key column of the %s table",
                schema->columns[ddl->distribution[i]].name, key_model_name(schema->key_model));
    return 0;
}
