/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog as MySQL clients read it: information_schema and SHOW COLUMNS. Where MySQL has no
 * equivalent, the values are those of Doris, on which its connectors depend. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/expr/like.h"
#include "coordinator/ops/query_call.h"

#define CATALOG   "internal"
#define CHARSET   "utf8mb4"
#define COLLATION "utf8mb4_bin"

/* ---- Cells ---- */

static bool is_text(struct column_type type)
{
    return type_is_bytes(type) && !type_is_document(type);
}

/* "decimal(9,2)", or "decimal" unless `complete`. */
static void print_type(const struct schema_column *column, bool complete, struct result *out)
{
    static const char *const names[TYPE_KIND_LAST + 1][2] = {
        [TYPE_BOOLEAN] = {"tinyint", "tinyint(1)"},
        [TYPE_LARGEINT] = {"bigint unsigned", "largeint"},
        [TYPE_STRING] = {"varchar", "text"}};
    struct buf text = BUF_INIT;
    size_t len = 0;

    if (names[column->type.kind][complete] != NULL) {
        result_text(out, names[column->type.kind][complete]);
        return;
    }
    schema_print_type(column, &text);
    TG_CHECK_MEMORY(text.err == 0);
    for (; len < text.len && isalnum(text.data[len]); len++)
        text.data[len] = (uint8_t)tolower(text.data[len]);
    result_slice(out, slice_of(text.data, complete ? text.len : len));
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
static void print_result_type(const struct schema_column *column, struct result *out)
{
    uint8_t kind = column->type.kind;

    if (type_is_document(column->type))
        result_text(out, "json");
    else if (kind == TYPE_LARGEINT || kind == TYPE_IPV4 || kind == TYPE_IPV6)
        result_text(out, "varchar(64)");
    else
        print_type(column, true, out);
}

int query_list_columns(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    static const struct result_column brief[] = {{"Field", RESULT_TEXT},   {"Type", RESULT_TEXT},
                                                 {"Null", RESULT_TEXT},    {"Key", RESULT_TEXT},
                                                 {"Default", RESULT_TEXT}, {"Extra", RESULT_TEXT}};
    static const struct result_column full[] = {
        {"Field", RESULT_TEXT}, {"Type", RESULT_TEXT},       {"Collation", RESULT_TEXT},
        {"Null", RESULT_TEXT},  {"Key", RESULT_TEXT},        {"Default", RESULT_TEXT},
        {"Extra", RESULT_TEXT}, {"Privileges", RESULT_TEXT}, {"Comment", RESULT_TEXT}};
    const struct ddl *ddl = &call->ddl;
    const struct table *table;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    if (ddl->full)
        result_begin(out, RESULT_COLUMNS(full));
    else
        result_begin(out, RESULT_COLUMNS(brief));
    for (uint32_t i = 0; i < schema_visible_count(&table->schema); i++) {
        const struct schema_column *column = &table->schema.columns[i];

        if (ddl->filter == DDL_FILTER_LIKE && !like_matches(ddl->pattern, column->name, true))
            continue;
        result_text(out, column->name);
        print_result_type(column, out);
        if (ddl->full)
            result_text(out, is_text(column->type) ? COLLATION : NULL);
        result_text(out, column->nullable ? "YES" : "NO");
        result_text(out, column->is_key ? "YES" : "NO");
        result_text(out, ddl_default_text(column));
        result_text(out, extra_of(&table->schema, column));
        if (ddl->full) {
            result_text(out, "");
            result_text(out, column->comment != NULL ? column->comment : "");
        }
    }
    return 0;
}

/* ---- information_schema ---- */

static void begin_row(const struct database *db, struct result *out)
{
    result_text(out, CATALOG);
    result_text(out, db->name);
}

static const struct result_column schemata_columns[] = {{"CATALOG_NAME", RESULT_TEXT},
                                                        {"SCHEMA_NAME", RESULT_TEXT},
                                                        {"DEFAULT_CHARACTER_SET_NAME", RESULT_TEXT},
                                                        {"DEFAULT_COLLATION_NAME", RESULT_TEXT}};

static void print_database(const struct database *db, struct result *out)
{
    begin_row(db, out);
    result_text(out, CHARSET);
    result_text(out, COLLATION);
}

static const struct result_column tables_columns[] = {
    {"TABLE_CATALOG", RESULT_TEXT}, {"TABLE_SCHEMA", RESULT_TEXT},
    {"TABLE_NAME", RESULT_TEXT},    {"TABLE_TYPE", RESULT_TEXT},
    {"ENGINE", RESULT_TEXT},        {"VERSION", RESULT_NUMBER},
    {"TABLE_ROWS", RESULT_NUMBER},  {"TABLE_COLLATION", RESULT_TEXT},
    {"TABLE_COMMENT", RESULT_TEXT}};

static void print_table(const struct database *db, const struct table *table, struct result *out)
{
    begin_row(db, out);
    result_text(out, table->name);
    result_text(out, "BASE TABLE");
    result_text(out, "Tidegate");
    result_uint(out, table->visible);
    result_uint(out, table->row_estimate);
    result_text(out, COLLATION);
    result_text(out, table->comment != NULL ? table->comment : "");
}

static const struct result_column columns_columns[] = {{"TABLE_CATALOG", RESULT_TEXT},
                                                       {"TABLE_SCHEMA", RESULT_TEXT},
                                                       {"TABLE_NAME", RESULT_TEXT},
                                                       {"COLUMN_NAME", RESULT_TEXT},
                                                       {"ORDINAL_POSITION", RESULT_NUMBER},
                                                       {"COLUMN_DEFAULT", RESULT_TEXT},
                                                       {"IS_NULLABLE", RESULT_TEXT},
                                                       {"DATA_TYPE", RESULT_TEXT},
                                                       {"CHARACTER_MAXIMUM_LENGTH", RESULT_NUMBER},
                                                       {"CHARACTER_OCTET_LENGTH", RESULT_NUMBER},
                                                       {"NUMERIC_PRECISION", RESULT_NUMBER},
                                                       {"NUMERIC_SCALE", RESULT_NUMBER},
                                                       {"DATETIME_PRECISION", RESULT_NUMBER},
                                                       {"CHARACTER_SET_NAME", RESULT_TEXT},
                                                       {"COLLATION_NAME", RESULT_TEXT},
                                                       {"COLUMN_TYPE", RESULT_TEXT},
                                                       {"COLUMN_KEY", RESULT_TEXT},
                                                       {"EXTRA", RESULT_TEXT},
                                                       {"COLUMN_COMMENT", RESULT_TEXT},
                                                       {"COLUMN_SIZE", RESULT_NUMBER},
                                                       {"DECIMAL_DIGITS", RESULT_NUMBER}};

static void print_columns(const struct database *db, const struct table *table, struct result *out)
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
        result_text(out, table->name);
        result_text(out, column->name);
        result_uint(out, i + 1);
        result_text(out, ddl_default_text(column));
        result_text(out, column->nullable ? "YES" : "NO");
        print_type(column, false, out);
        result_uint_if(out, text, length);
        result_uint_if(out, text, length);
        result_uint_if(out, precision > 0, precision);
        result_uint_if(out, exact, type.scale);
        result_uint_if(out, type.kind == TYPE_DATETIME, type.scale);
        result_text(out, text ? CHARSET : NULL);
        result_text(out, text ? COLLATION : NULL);
        print_type(column, true, out);
        result_text(out, column->is_key ? keys[table->schema.key_model] : "");
        result_text(out, extra_of(&table->schema, column));
        result_text(out, column->comment != NULL ? column->comment : "");
        result_uint(out, text ? length : precision);
        result_uint_if(out, exact || type.kind == TYPE_DATETIME, type.scale);
    }
}

static const struct view {
    const char *name;
    const struct result_column *columns;
    size_t column_count;
    /* NULL for a row per database. */
    void (*print)(const struct database *db, const struct table *table, struct result *out);
} views[] = {
    {"columns", RESULT_COLUMNS(columns_columns), print_columns},
    {"schemata", RESULT_COLUMNS(schemata_columns), NULL},
    {"tables", RESULT_COLUMNS(tables_columns), print_table},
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

static int print_view(const struct query_call *call, const struct view *view, struct result *out,
                      struct tg_errmsg *msg)
{
    result_begin(out, view->columns, view->column_count);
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
            if (query_check_size(&out->bytes, NULL) != 0)
                return tg_fail(msg, TG_TOO_LARGE,
                               INFORMATION_SCHEMA
                               ".%s exceeds %d bytes; add TABLE_SCHEMA = '...' or "
                               "TABLE_NAME = '...' to the WHERE clause",
                               view->name, QUERY_DATA_MAX);
        }
    }
    return 0;
}

int query_list_information(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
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
