/* SPDX-License-Identifier: Apache-2.0 */
/* The grammar of partition definitions. */
#include "sql/parser/ddl_partition.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/catalog/declared_type.h"
#include "common/catalog/partition_key.h"
#include "common/catalog/period.h"
#include "sql/parser/ddl_column.h"
#include "sql/parser/ddl_tuning.h"

static void check_memory(struct sql_lexer *lexer, bool allocated)
{
    if (!allocated)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
}

static bool below_partition_limit(struct sql_lexer *lexer, const struct statement *stmt)
{
    if (stmt->partitions.count == PARTITIONS_MAX)
        sql_lexer_fail_at(lexer, TG_LIMIT, "more than %d partitions", PARTITIONS_MAX);
    return lexer->err == 0;
}

/* Returns NULL after an error. */
static struct partition *append(struct sql_lexer *lexer, struct statement *stmt,
                                const struct partition *partition)
{
    struct partition *added = below_partition_limit(lexer, stmt)
                                  ? partition_map_append(&stmt->partitions, partition)
                                  : NULL;

    check_memory(lexer, added != NULL);
    return added;
}

static struct partition *parse_name(struct sql_lexer *lexer, struct statement *stmt)
{
    struct partition partition = {0};

    sql_lexer_name(lexer, "a partition name", partition.name, sizeof partition.name);
    return append(lexer, stmt, &partition);
}

int ddl_partition_parse_names(struct sql_lexer *lexer, struct statement *stmt)
{
    bool is_list = sql_lexer_take(lexer, "(");

    do
        parse_name(lexer, stmt);
    while (is_list && sql_lexer_take(lexer, ","));
    return is_list ? sql_lexer_expect(lexer, ")") : lexer->err;
}

/* ---- Values ---- */

static const struct schema_column *column_of(const struct statement *stmt, uint32_t i)
{
    return &stmt->schema.columns[stmt->partitions.columns[i]];
}

/* A SET has its members indexed in *set at its first value, and not again for each. */
static void normalize(const struct schema_column *column, struct declared_type *set,
                      struct buf *text)
{
    struct buf given = *text;

    if (set == NULL || text->err != 0 || !declared_type_has_members(column)) {
        declared_value_normalize(column, text);
        return;
    }
    buf_init(text);
    if (set->members != NULL || (text->err = declared_type_open(set, column)) == 0)
        declared_type_normalize(set, buf_slice(&given), text);
    buf_close(&given);
}

static void close_sets(struct declared_type sets[PARTITION_COLUMNS_MAX])
{
    for (uint32_t i = 0; i < PARTITION_COLUMNS_MAX; i++)
        declared_type_close(&sets[i]);
}

/* Appends a literal to the key, and stores it in *value unless that is NULL. */
static void parse_literal(struct sql_lexer *lexer, const struct schema_column *column,
                          struct declared_type *set, struct buf *key, union type_value *value)
{
    struct buf text = BUF_INIT;

    buf_append_str(&text, sql_lexer_take(lexer, "-") ? "-" : "");
    if (lexer->token.kind == SQL_STRING || lexer->token.kind == SQL_NUMBER ||
        sql_lexer_is(lexer, "TRUE") || sql_lexer_is(lexer, "FALSE"))
        buf_append(&text, lexer->token.text, lexer->token.len);
    else
        sql_lexer_fail(lexer, "a partition value");
    normalize(column, set, &text);
    check_memory(lexer, buf_cstr(&text) != NULL);
    if (lexer->err == 0 && !partition_key_parse(column->type, buf_slice(&text), key))
        sql_lexer_fail_at(lexer, TG_INVALID,
                          "'%.64s' is not a valid value for partition column '%s'",
                          (const char *)text.data, column->name);
    if (lexer->err == 0 && value != NULL)
        type_parse(column->type, (const char *)text.data, text.len, NULL, value);
    sql_lexer_step(lexer);
    buf_close(&text);
}

/* Columns at their minimum are left off the end. As in Doris, NULL then counts as that minimum. */
static void parse_bound(struct sql_lexer *lexer, struct statement *stmt, struct declared_type *sets,
                        struct buf *key)
{
    struct buf min = BUF_INIT;
    size_t significant = 0;
    bool ended = false; /* by MAXVALUE, after which no column matters */
    uint32_t i = 0;
    bool is_list = sql_lexer_take(lexer, "(");

    do {
        size_t start = key->len;
        bool is_max = sql_lexer_take(lexer, "MAXVALUE");

        buf_clear(&min);
        partition_key_add_min(column_of(stmt, i)->type, &min);
        if (is_max)
            buf_append_u8(key, PARTITION_KEY_END);
        else
            parse_literal(lexer, column_of(stmt, i), &sets[i], key, NULL);
        check_memory(lexer, key->err == 0 && min.err == 0);
        if (lexer->err == 0 && !ended &&
            !slice_equal(slice_of(key->data + start, key->len - start), buf_slice(&min)))
            significant = key->len;
        ended |= is_max;
    } while (is_list && ++i < stmt->partitions.column_count && sql_lexer_take(lexer, ","));
    if (is_list)
        sql_lexer_expect(lexer, ")");
    key->len = significant;
    buf_close(&min);
}

/* LESS THAN bound | [bound, bound) */
static void parse_range(struct sql_lexer *lexer, struct statement *stmt, struct declared_type *sets,
                        struct partition *partition)
{
    struct partition_range range = {0};

    partition->less_than = sql_lexer_take(lexer, "LESS");
    if (partition->less_than) {
        sql_lexer_expect(lexer, "THAN");
        parse_bound(lexer, stmt, sets, &range.to);
    } else if (sql_lexer_take(lexer, "[")) {
        parse_bound(lexer, stmt, sets, &range.from);
        sql_lexer_expect(lexer, ",");
        parse_bound(lexer, stmt, sets, &range.to);
        sql_lexer_expect(lexer, ")");
    } else {
        sql_lexer_fail(lexer, "LESS THAN or [ for a RANGE partition");
    }
    if (slice_compare(buf_slice(&range.from), buf_slice(&range.to)) >= 0)
        sql_lexer_fail_at(lexer, TG_INVALID,
                          "the lower bound of partition '%s' must be below its upper bound",
                          partition->name);
    check_memory(lexer,
                 partition_add_range(partition, buf_slice(&range.from), buf_slice(&range.to)) == 0);
    record_close(partition_range_record, &range);
}

static void parse_list_value(struct sql_lexer *lexer, struct statement *stmt,
                             struct declared_type *sets, struct partition *partition)
{
    struct buf key = BUF_INIT;
    bool is_tuple = stmt->partitions.column_count > 1 || sql_lexer_is(lexer, "(");

    for (uint32_t i = 0; i < stmt->partitions.column_count; i++) {
        if (is_tuple)
            sql_lexer_expect(lexer, i == 0 ? "(" : ",");
        if (sql_lexer_take(lexer, "NULL"))
            partition_key_add_null(&key);
        else
            parse_literal(lexer, column_of(stmt, i), &sets[i], &key, NULL);
    }
    if (is_tuple)
        sql_lexer_expect(lexer, ")");
    if (key.len > PARTITION_KEY_BYTES_MAX || partition->range_count == PARTITION_VALUES_MAX)
        sql_lexer_fail_at(lexer, TG_LIMIT, "a partition has at most %d values of %d bytes each",
                          PARTITION_VALUES_MAX, PARTITION_KEY_BYTES_MAX);
    check_memory(lexer, key.err == 0 && partition_add_value(partition, buf_slice(&key)) == 0);
    buf_close(&key);
}

/* ---- FROM ... TO ... INTERVAL ---- */

static bool is_time(struct column_type type)
{
    return type.kind == TYPE_DATE || type.kind == TYPE_DATETIME;
}

/* Returns a time (period.h) or an integer. */
static int64_t parse_series_end(struct sql_lexer *lexer, const char *keyword,
                                const struct schema_column *column)
{
    struct schema_column parsed = *column;
    union type_value value = {.i128 = 0};
    struct buf key = BUF_INIT;

    parsed.type.scale = 0;
    if (parsed.type.kind == TYPE_LARGEINT)
        parsed.type.kind = TYPE_BIGINT;
    sql_lexer_expect(lexer, keyword);
    sql_lexer_expect(lexer, "(");
    parse_literal(lexer, &parsed, NULL, &key, &value);
    buf_close(&key);
    if (sql_lexer_expect(lexer, ")") != 0)
        return 0;
    if (is_time(parsed.type))
        return period_time_of(parsed.type, &value);
    unsigned width = type_width(parsed.type);
    return width == 1 ? value.i8 : width == 2 ? value.i16 : width == 4 ? value.i32 : value.i64;
}

static void append_integers(struct sql_lexer *lexer, struct statement *stmt, int64_t from,
                            int64_t to)
{
    struct column_type type = column_of(stmt, 0)->type;
    struct partition_range range = {0};
    struct partition partition = {.range_count = 1, .ranges = &range};

    snprintf(partition.name, sizeof partition.name, "p_%" PRId64 "_%" PRId64, from, to);
    partition_key_add(type, &(union type_value){.i128 = from}, &range.from);
    partition_key_add(type, &(union type_value){.i128 = to}, &range.to);
    check_memory(lexer, range.from.err == 0 && range.to.err == 0);
    append(lexer, stmt, &partition);
    record_close(partition_range_record, &range);
}

static enum period_unit parse_unit(struct sql_lexer *lexer, struct column_type type)
{
    enum period_unit unit =
        lexer->token.kind == SQL_END ? PERIOD_NONE : period_unit_parse(lexer->token.text);

    if (unit < (type.kind == TYPE_DATE ? PERIOD_DAY : PERIOD_SECOND))
        sql_lexer_fail(
            lexer, "YEAR, QUARTER, MONTH, WEEK, DAY or, for a DATETIME, HOUR, MINUTE or SECOND");
    sql_lexer_step(lexer);
    return unit;
}

static int parse_series(struct sql_lexer *lexer, struct statement *stmt)
{
    struct column_type type = column_of(stmt, 0)->type;
    uint64_t step = 0;

    if (stmt->partitions.kind != PARTITION_RANGE || stmt->partitions.column_count != 1)
        return sql_lexer_fail_at(lexer, TG_INVALID,
                                 "FROM ... TO needs PARTITION BY RANGE on one column");
    int64_t from = parse_series_end(lexer, "FROM", column_of(stmt, 0));
    int64_t end = parse_series_end(lexer, "TO", column_of(stmt, 0));
    sql_lexer_expect(lexer, "INTERVAL");
    sql_lexer_uint(lexer, "an interval", is_time(type) ? INT32_MAX : INT64_MAX, &step);
    enum period_unit unit = is_time(type) ? parse_unit(lexer, type) : PERIOD_NONE;
    if (step == 0 || from >= end)
        return sql_lexer_fail_at(lexer, TG_INVALID, "FROM must be below TO, and INTERVAL above 0");
    while (from < end && below_partition_limit(lexer, stmt)) {
        __int128 next =
            is_time(type) ? period_start(unit, from, (int32_t)step) : (__int128)from + step;
        int64_t to = (int64_t)MIN(next, end);

        if (is_time(type))
            check_memory(
                lexer, period_add_partition(&stmt->partitions, type, "p_", unit, from, to) != NULL);
        else
            append_integers(lexer, stmt, from, to);
        from = to;
    }
    return lexer->err;
}

/* ---- Definitions ---- */

/* A partition's own properties only tell Doris where to store it. */
static int skip_properties(struct sql_lexer *lexer, struct statement *stmt)
{
    char *text = NULL;

    do {
        if (sql_lexer_string(lexer, "a property name in quotes", &text) == 0 &&
            !ddl_tuning_is_property(text))
            sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                              "property '%s' cannot be set for one partition; set it for the table",
                              text);
        if (lexer->err == 0)
            ddl_no_effect(stmt, "%s", text);
        sql_lexer_expect(lexer, "=");
        sql_lexer_string(lexer, "a property value in quotes", &text);
    } while (sql_lexer_take(lexer, ","));
    free(text);
    return sql_lexer_expect(lexer, ")");
}

static int parse_partition(struct sql_lexer *lexer, struct statement *stmt,
                           struct declared_type *sets)
{
    if (sql_lexer_is(lexer, "FROM"))
        return parse_series(lexer, stmt);
    if (statement_take_if_exists(lexer, true))
        stmt->if_exists |= stmt->kind == STATEMENT_ADD_PARTITIONS;
    struct partition *partition = parse_name(lexer, stmt);
    if (partition == NULL)
        return lexer->err;
    if (stmt->partitions.kind == PARTITION_LIST && !sql_lexer_is(lexer, "VALUES"))
        return sql_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "a default partition is not supported; list its values, or use AUTO PARTITION");
    sql_lexer_expect(lexer, "VALUES");
    if (stmt->partitions.kind == PARTITION_RANGE) {
        parse_range(lexer, stmt, sets, partition);
    } else {
        sql_lexer_expect(lexer, "IN");
        sql_lexer_expect(lexer, "(");
        do
            parse_list_value(lexer, stmt, sets, partition);
        while (sql_lexer_take(lexer, ","));
        sql_lexer_expect(lexer, ")");
    }
    statement_charge(lexer, stmt, record_memory(partition_record, partition));
    if (sql_lexer_take(lexer, "BUCKETS")) { /* not in Doris; SHOW CREATE TABLE needs it */
        uint64_t buckets = 0;
        if (sql_lexer_uint(lexer, "the number of buckets", BUCKETS_MAX, &buckets) == 0 &&
            buckets == 0)
            sql_lexer_fail_at(lexer, TG_INVALID, "a partition needs at least one bucket");
        partition->bucket_count = (uint32_t)buckets;
    }
    return sql_lexer_take(lexer, "(") ? skip_properties(lexer, stmt) : lexer->err;
}

int ddl_partition_parse(struct sql_lexer *lexer, struct statement *stmt)
{
    struct declared_type sets[PARTITION_COLUMNS_MAX] = {0};

    parse_partition(lexer, stmt, sets);
    close_sets(sets);
    return lexer->err;
}

/* (a, b), or date_trunc(a, 'unit') with or without parentheses, which implies AUTO. */
static int parse_columns(struct sql_lexer *lexer, struct statement *stmt)
{
    struct partition_map *map = &stmt->partitions;
    bool enclosed = !sql_lexer_is(lexer, "DATE_TRUNC") && sql_lexer_expect(lexer, "(") == 0;

    if (map->kind == PARTITION_RANGE && sql_lexer_take(lexer, "DATE_TRUNC")) {
        sql_lexer_expect(lexer, "(");
        if (ddl_column_parse_name(lexer, &stmt->schema, map->columns, &map->column_count, 1) != 0)
            return lexer->err;
        sql_lexer_expect(lexer, ",");
        map->unit = parse_unit(lexer, column_of(stmt, 0)->type);
        map->automatic = true;
        sql_lexer_expect(lexer, ")");
    } else {
        do
            ddl_column_parse_name(lexer, &stmt->schema, map->columns, &map->column_count,
                                  PARTITION_COLUMNS_MAX);
        while (sql_lexer_take(lexer, ","));
    }
    return enclosed ? sql_lexer_expect(lexer, ")") : lexer->err;
}

int ddl_partition_parse_clause(struct sql_lexer *lexer, struct statement *stmt)
{
    struct partition_map *map = &stmt->partitions;
    struct schema types_only = stmt->schema; /* the key clause may follow */
    struct declared_type sets[PARTITION_COLUMNS_MAX] = {0};
    struct tg_errmsg reason;

    if (map->kind != PARTITION_NONE)
        return sql_lexer_fail_at(lexer, TG_SYNTAX, "PARTITION BY conflicts with an earlier clause");
    map->automatic = sql_lexer_take(lexer, "AUTO");
    sql_lexer_expect(lexer, "PARTITION");
    sql_lexer_expect(lexer, "BY");
    map->kind = sql_lexer_take(lexer, "LIST") ? PARTITION_LIST : PARTITION_RANGE;
    if (map->kind == PARTITION_RANGE && !sql_lexer_take(lexer, "RANGE"))
        return sql_lexer_fail(lexer, "RANGE or LIST");
    types_only.key_model = KEY_DUPLICATE;
    if (parse_columns(lexer, stmt) == 0 &&
        partition_map_check_columns(map, &types_only, &reason) != 0)
        sql_lexer_fail_at(lexer, tg_cause(TG_INVALID, &reason), "%s", reason.text);
    if (!sql_lexer_take(lexer, "("))
        return lexer->err;
    while (lexer->err == 0 && !sql_lexer_is(lexer, ")")) {
        if (!sql_lexer_is(lexer, "FROM"))
            sql_lexer_expect(lexer, "PARTITION");
        parse_partition(lexer, stmt, sets);
        if (!sql_lexer_take(lexer, ","))
            break;
    }
    close_sets(sets);
    return sql_lexer_expect(lexer, ")");
}

int ddl_partition_set_property(struct sql_lexer *lexer, struct statement *stmt, const char *name,
                               const char *value)
{
    struct tg_errmsg reason;
    struct time_zone zone;

    name += strlen(DYNAMIC_PREFIX);
    if (strcasecmp(name, "reserved_history_periods") == 0)
        return strcasecmp(value, "NULL") == 0
                   ? 0
                   : sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                                       DYNAMIC_PREFIX
                                       "%s is not supported; keep old partitions with a savepoint",
                                       name);
    if (strcasecmp(name, "time_zone") == 0) {
        if (time_zone_open(value, &zone) != 0)
            return sql_lexer_fail_at(lexer, TG_INVALID, "unknown time zone '%.64s'", value);
        time_zone_close(&zone);
    }
    if (dynamic_properties_set(&stmt->dynamic, name, value, &reason) != 0)
        return sql_lexer_fail_at(lexer, tg_cause(TG_INVALID, &reason), "%s", reason.text);
    return 0;
}
