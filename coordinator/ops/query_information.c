/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog as MySQL clients read it: information_schema and SHOW COLUMNS. Where MySQL has no
 * equivalent, the values are those of Doris, on which its connectors depend. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "coordinator/ops/query_call.h"
#include "coordinator/ops/query_result.h"
#include "coordinator/state/alloc.h"

#define CATALOG   "internal"
#define CHARSET   "utf8mb4"
#define COLLATION "utf8mb4_bin"

/* ---- Cells ---- */

static void print_number_if(struct json_writer *out, bool present, uint64_t number)
{
    if (present)
        json_writer_uint(out, number);
    else
        json_writer_null(out);
}

static bool is_text(struct column_type type)
{
    return type_is_bytes(type) && !type_is_document(type);
}

/* "decimal(9,2)", or "decimal" unless `complete`. */
static void print_type(const struct schema_column *column, bool complete, struct json_writer *out)
{
    static const char *const names[TYPE_KIND_LAST + 1][2] = {
        [TYPE_BOOLEAN] = {"tinyint", "tinyint(1)"},
        [TYPE_LARGEINT] = {"bigint unsigned", "largeint"},
        [TYPE_STRING] = {"varchar", "text"}};
    struct buf text = BUF_INIT;
    size_t len = 0;

    if (names[column->type.kind][complete] != NULL) {
        json_writer_str(out, names[column->type.kind][complete]);
        return;
    }
    schema_print_type(column, &text);
    TG_CHECK_MEMORY(text.err == 0);
    for (; len < text.len && isalnum(text.data[len]); len++)
        text.data[len] = (uint8_t)tolower(text.data[len]);
    json_writer_slice(out, slice_of(text.data, complete ? text.len : len));
    buf_close(&text);
}

/* Decimal digits of a number; 0 for other types, including BOOLEAN. */
static uint32_t precision_of(struct column_type type)
{
    static const uint8_t digits[TYPE_KIND_LAST + 1] = {
        [TYPE_TINYINT] = 3,   [TYPE_SMALLINT] = 5, [TYPE_INT] = 10,   [TYPE_BIGINT] = 19,
        [TYPE_LARGEINT] = 39, [TYPE_FLOAT] = 7,    [TYPE_DOUBLE] = 15};

    return type.kind == TYPE_DECIMAL ? type.precision : digits[type.kind];
}

static const char *extra_of(const struct schema *schema, const struct schema_column *column)
{
    if (column->default_kind == DEFAULT_AUTO_INCREMENT)
        return "auto_increment";
    return schema->key_model == KEY_AGGREGATE && !column->is_key ? column_rule_name(column->rule)
                                                                 : "";
}

/* ---- SHOW COLUMNS ---- */

/* The type that a result has. Connector/J would take "largeint" and "array<int>" for INT. */
static void print_result_type(const struct schema_column *column, struct json_writer *out)
{
    uint8_t kind = column->type.kind;

    if (type_is_document(column->type))
        json_writer_str(out, "json");
    else if (kind == TYPE_LARGEINT || kind == TYPE_IPV4 || kind == TYPE_IPV6)
        json_writer_str(out, "varchar(64)");
    else
        print_type(column, true, out);
}

int query_print_columns(const struct query_call *call, struct json_writer *out,
                        struct tg_errmsg *msg)
{
    static const struct query_column brief[] = {{"Field", "CHAR"},   {"Type", "CHAR"},
                                                {"Null", "CHAR"},    {"Key", "CHAR"},
                                                {"Default", "CHAR"}, {"Extra", "CHAR"}};
    static const struct query_column full[] = {
        {"Field", "CHAR"}, {"Type", "CHAR"},       {"Collation", "CHAR"},
        {"Null", "CHAR"},  {"Key", "CHAR"},        {"Default", "CHAR"},
        {"Extra", "CHAR"}, {"Privileges", "CHAR"}, {"Comment", "CHAR"}};
    const struct ddl *ddl = &call->ddl;
    const struct table *table;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    if (ddl->full)
        query_result_begin(out, QUERY_COLUMNS(full));
    else
        query_result_begin(out, QUERY_COLUMNS(brief));
    for (uint32_t i = 0; i < schema_visible_count(&table->schema); i++) {
        const struct schema_column *column = &table->schema.columns[i];

        if (ddl->filter == DDL_FILTER_LIKE && !ddl_like_any_case(ddl->pattern, column->name))
            continue;
        json_writer_array(out);
        json_writer_str(out, column->name);
        print_result_type(column, out);
        if (ddl->full)
            query_result_text(out, is_text(column->type) ? COLLATION : NULL);
        json_writer_str(out, column->nullable ? "YES" : "NO");
        json_writer_str(out, column->is_key ? "YES" : "NO");
        query_result_text(out, ddl_default_text(column));
        json_writer_str(out, extra_of(&table->schema, column));
        if (ddl->full) {
            json_writer_str(out, "");
            json_writer_str(out, column->comment != NULL ? column->comment : "");
        }
        json_writer_array_end(out);
    }
    query_result_end(out, query_took_ms(call));
    return 0;
}

/* ---- information_schema ---- */

static void begin_row(const struct database *db, struct json_writer *out)
{
    json_writer_array(out);
    json_writer_str(out, CATALOG);
    json_writer_str(out, db->name);
}

static const struct query_column schemata_columns[] = {{"CATALOG_NAME", "CHAR"},
                                                       {"SCHEMA_NAME", "CHAR"},
                                                       {"DEFAULT_CHARACTER_SET_NAME", "CHAR"},
                                                       {"DEFAULT_COLLATION_NAME", "CHAR"}};

static void print_database(const struct database *db, struct json_writer *out)
{
    begin_row(db, out);
    json_writer_str(out, CHARSET);
    json_writer_str(out, COLLATION);
    json_writer_array_end(out);
}

static const struct query_column tables_columns[] = {
    {"TABLE_CATALOG", "CHAR"}, {"TABLE_SCHEMA", "CHAR"},    {"TABLE_NAME", "CHAR"},
    {"TABLE_TYPE", "CHAR"},    {"ENGINE", "CHAR"},          {"VERSION", "BIGINT"},
    {"TABLE_ROWS", "BIGINT"},  {"TABLE_COLLATION", "CHAR"}, {"TABLE_COMMENT", "CHAR"}};

static void print_table(const struct database *db, const struct table *table,
                        struct json_writer *out)
{
    begin_row(db, out);
    json_writer_str(out, table->name);
    json_writer_str(out, "BASE TABLE");
    json_writer_str(out, "Tidegate");
    json_writer_uint(out, table->visible);
    json_writer_uint(out, table->row_estimate);
    json_writer_str(out, COLLATION);
    json_writer_str(out, table->comment != NULL ? table->comment : "");
    json_writer_array_end(out);
}

static const struct query_column columns_columns[] = {{"TABLE_CATALOG", "CHAR"},
                                                      {"TABLE_SCHEMA", "CHAR"},
                                                      {"TABLE_NAME", "CHAR"},
                                                      {"COLUMN_NAME", "CHAR"},
                                                      {"ORDINAL_POSITION", "BIGINT"},
                                                      {"COLUMN_DEFAULT", "CHAR"},
                                                      {"IS_NULLABLE", "CHAR"},
                                                      {"DATA_TYPE", "CHAR"},
                                                      {"CHARACTER_MAXIMUM_LENGTH", "BIGINT"},
                                                      {"CHARACTER_OCTET_LENGTH", "BIGINT"},
                                                      {"NUMERIC_PRECISION", "BIGINT"},
                                                      {"NUMERIC_SCALE", "BIGINT"},
                                                      {"DATETIME_PRECISION", "BIGINT"},
                                                      {"CHARACTER_SET_NAME", "CHAR"},
                                                      {"COLLATION_NAME", "CHAR"},
                                                      {"COLUMN_TYPE", "CHAR"},
                                                      {"COLUMN_KEY", "CHAR"},
                                                      {"EXTRA", "CHAR"},
                                                      {"COLUMN_COMMENT", "CHAR"},
                                                      {"COLUMN_SIZE", "BIGINT"},
                                                      {"DECIMAL_DIGITS", "BIGINT"}};

static void print_columns(const struct database *db, const struct table *table,
                          struct json_writer *out)
{
    static const char *const keys[] = {
        [KEY_DUPLICATE] = "DUP", [KEY_UNIQUE] = "UNI", [KEY_AGGREGATE] = "AGG"};

    for (uint32_t i = 0; i < schema_visible_count(&table->schema); i++) {
        const struct schema_column *column = &table->schema.columns[i];
        struct column_type type = column->type;
        uint32_t length = type.kind == TYPE_STRING ? STRING_BYTES_MAX : type.length;
        uint32_t precision = precision_of(type);
        bool exact = precision > 0 && type.kind != TYPE_FLOAT && type.kind != TYPE_DOUBLE;
        bool text = is_text(type);

        begin_row(db, out);
        json_writer_str(out, table->name);
        json_writer_str(out, column->name);
        json_writer_uint(out, i + 1);
        query_result_text(out, ddl_default_text(column));
        json_writer_str(out, column->nullable ? "YES" : "NO");
        print_type(column, false, out);
        print_number_if(out, text, length);
        print_number_if(out, text, length);
        print_number_if(out, precision > 0, precision);
        print_number_if(out, exact, type.scale);
        print_number_if(out, type.kind == TYPE_DATETIME, type.scale);
        query_result_text(out, text ? CHARSET : NULL);
        query_result_text(out, text ? COLLATION : NULL);
        print_type(column, true, out);
        json_writer_str(out, column->is_key ? keys[table->schema.key_model] : "");
        json_writer_str(out, extra_of(&table->schema, column));
        json_writer_str(out, column->comment != NULL ? column->comment : "");
        json_writer_uint(out, text ? length : precision);
        print_number_if(out, exact || type.kind == TYPE_DATETIME, type.scale);
        json_writer_array_end(out);
    }
}

static const struct view {
    const char *name;
    const struct query_column *columns;
    size_t column_count;
    /* NULL for a row per database. */
    void (*print)(const struct database *db, const struct table *table, struct json_writer *out);
} views[] = {
    {"columns", QUERY_COLUMNS(columns_columns), print_columns},
    {"schemata", QUERY_COLUMNS(schemata_columns), NULL},
    {"tables", QUERY_COLUMNS(tables_columns), print_table},
};
enum { VIEW_COUNT = sizeof views / sizeof views[0] };

const char **query_information_tables(size_t *count)
{
    const char **names = tg_must_calloc(VIEW_COUNT, sizeof *names);

    for (size_t i = 0; i < VIEW_COUNT; i++)
        names[i] = views[i].name;
    *count = VIEW_COUNT;
    return names;
}

static bool is_wanted(const char *wanted, const char *name)
{
    return wanted[0] == '\0' || strcmp(wanted, name) == 0;
}

static int print_view(const struct query_call *call, const struct view *view,
                      struct json_writer *out, struct tg_errmsg *msg)
{
    query_result_begin(out, view->columns, view->column_count);
    for (const struct database *db = query_state(call)->catalog.databases; db != NULL;
         db = db->hh.next) {
        if (db->id == SYSTEM_DB_ID || !is_wanted(call->db, db->name) ||
            !query_may_see(call, db->name, ""))
            continue;
        if (view->print == NULL) {
            print_database(db, out);
            continue;
        }
        for (const struct table *table = db->tables; table != NULL; table = table->hh_name.next) {
            if (is_wanted(call->table, table->name) && query_may_see(call, db->name, table->name))
                view->print(db, table, out);
            if (query_check_size(out, NULL) != 0)
                return tg_fail(msg, TG_TOO_LARGE,
                               INFORMATION_SCHEMA
                               ".%s exceeds %d bytes; add TABLE_SCHEMA = '...' or "
                               "TABLE_NAME = '...' to the WHERE clause",
                               view->name, QUERY_DATA_MAX);
        }
    }
    query_result_end(out, query_took_ms(call));
    return 0;
}

int query_print_information(const struct query_call *call, struct json_writer *out,
                            struct tg_errmsg *msg)
{
    const char *name = (const char *)call->text.data;

    for (size_t i = 0; i < VIEW_COUNT; i++)
        if (strcasecmp(views[i].name, name) == 0)
            return print_view(call, &views[i], out, msg);
    return tg_fail(msg, TG_NOT_FOUND,
                   "Unknown table '%.64s' in " INFORMATION_SCHEMA
                   "; it has schemata, tables and columns",
                   name);
}
