/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of information_schema, and the SHOW statements that project them. Where MySQL has no
 * equivalent, the values are those of Doris, on which its connectors depend.
 *
 * This runs on the leader's loop. A listing visits only what the request names and the user may see, and
 * ends when its result no longer fits in a reply. It first collects the names of the tables, and then describes
 * them over as many turns of the loop as it needs. As in MySQL, one that is dropped or renamed meanwhile is left out. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/time_text.h"
#include "common/catalog/partition_key.h"
#include "coordinator/machine/state/auto_increment.h"
#include "coordinator/serve/ops/column_text.h"
#include "coordinator/serve/ops/information_tables.h"
#include "coordinator/serve/ops/op_call.h"
#include "coordinator/serve/ops/table_text.h"
#include "sql/expr/like.h"
#include "sql/parser/ddl_type_name.h"
#include "sql/parser/show_statement.h"

#define CATALOG   "internal"
#define CHARSET   "utf8mb4"
#define COLLATION "utf8mb4_bin"

enum { CELL_BYTES = 32, TURN_BYTES = 128 * 1024, TURN_TABLES = 4096 };

struct listing {
    const struct op_call *call;
    const struct information_table *source;
    struct result *out;
    size_t cells[RESULT_COLUMNS_MAX]; /* for each column of the result, that of the source */
    const char *pattern;              /* NULL without LIKE */
    size_t like_cell;
    bool is_sorted;
    const char *db;              /* that is being visited */
    const struct view_def *view; /* likewise, or NULL */
};

/* ---- Rows ---- */

static bool is_full(const struct listing *l)
{
    return op_check_size(&l->out->bytes, NULL) != 0;
}

/* Only the names of databases and tables are case-sensitive. */
static bool passes_like(const struct listing *l, const char *text)
{
    const bool any_case = l->source->rows != ROWS_OF_DATABASES && l->source->rows != ROWS_OF_TABLES;

    return l->pattern == NULL || like_matches(l->pattern, text, any_case);
}

static void add_row(struct listing *l, const char *const cells[RESULT_COLUMNS_MAX])
{
    if (is_full(l) || !passes_like(l, cells[l->like_cell]))
        return;
    for (size_t i = 0; i < l->out->column_count; i++)
        result_cell(l->out, cells[l->cells[i]]);
}

/* The cells are text or NULL, in the order of the source's columns. Missing ones are NULL. */
#define ROW(l, ...)         add_row(l, (const char *const[RESULT_COLUMNS_MAX]){__VA_ARGS__})
#define NUMBER_IF(known, n) number_text(known, n, (char[CELL_BYTES]){0})
#define NUMBER(n)           NUMBER_IF(true, n)
#define SIZE(n)             NUMBER_IF((n) >= 0, (uint64_t)(n))
#define TIME(us)            time_text(us, (char[TIME_TEXT_SIZE]){0})

static const char *number_text(bool known, uint64_t number, char text[CELL_BYTES])
{
    char *at = text + CELL_BYTES - 1;

    do
        *--at = (char)('0' + number % 10);
    while ((number /= 10) > 0);
    return known ? at : NULL;
}

static const char *time_text(uint64_t us, char text[TIME_TEXT_SIZE])
{
    time_text_print(us, text);
    text[sizeof "2026-01-31" - 1] = ' ';
    text[sizeof "2026-01-31 12:00:00" - 1] = '\0';
    return us != 0 ? text : NULL;
}

static const char *or_empty(const char *text)
{
    return text != NULL ? text : "";
}

static const char *terminated(struct buf *text)
{
    TG_CHECK_MEMORY(buf_cstr(text) != NULL);
    return (const char *)text->data;
}

static void list_constants(struct listing *l, size_t column_count)
{
    char *copy = tg_must_strdup(or_empty(l->source->constants));
    const char *cells[RESULT_COLUMNS_MAX] = {0};

    for (char *rest = copy; *rest != '\0'; add_row(l, cells))
        for (size_t i = 0; i < column_count; i++)
            cells[i] = strsep(&rest, "|");
    free(copy);
}

/* ---- The rows of one table ---- */

static void list_status(struct listing *l, const struct table *table)
{
    const bool is_stored = table->id != 0;
    const uint64_t next = is_stored ? auto_increment_next(table) : 0;

    if (l->view != NULL) {
        ROW(l, CATALOG, l->db, table->name,
            "VIEW", [20] = table->comment != NULL ? table->comment : "VIEW");
        return;
    }
    ROW(l, CATALOG, l->db, table->name, is_stored ? "BASE TABLE" : "SYSTEM VIEW", "Tidegate",
        NUMBER_IF(is_stored, table->visible), "Dynamic", NUMBER_IF(is_stored, table->row_estimate),
        NULL, NULL, NULL, NULL, NULL, NUMBER_IF(next != 0, next), TIME(table->created_us), NULL,
        NULL, COLLATION, NULL, table->partitions.kind != PARTITION_NONE ? "partitioned" : "",
        or_empty(table->comment), NULL, "N");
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
    static const char *const ON_UPDATE[DATETIME_SCALE_MAX + 1] = {
        "on update CURRENT_TIMESTAMP",    "on update CURRENT_TIMESTAMP(1)",
        "on update CURRENT_TIMESTAMP(2)", "on update CURRENT_TIMESTAMP(3)",
        "on update CURRENT_TIMESTAMP(4)", "on update CURRENT_TIMESTAMP(5)",
        "on update CURRENT_TIMESTAMP(6)"};

    if (column->default_kind == DEFAULT_AUTO_INCREMENT)
        return "auto_increment";
    if (column->updates_now)
        return ON_UPDATE[column->mysql_type != NULL ? column->type.scale : 0];
    return schema->key_model == KEY_AGGREGATE && !column->is_key ? column_rule_name(column->rule)
                                                                 : "";
}

static void list_column(struct listing *l, const struct table *table,
                        const struct schema_column *column, uint32_t position, const char *key)
{
    const struct column_type type = column->type;
    const uint32_t length = type.kind == TYPE_STRING ? STRING_BYTES_MAX : type.length;
    const uint32_t precision = precision_of(type);
    const bool exact = precision > 0 && type.kind != TYPE_FLOAT && type.kind != TYPE_DOUBLE;
    const bool sized = type_is_bytes(type) && !type_is_document(type),
               text = sized && type.kind != TYPE_VARBINARY;
    const bool is_time = type.kind == TYPE_DATETIME;
    struct type_sizes sizes = {.characters = sized ? (int64_t)length : -1,
                               .bytes = sized ? (int64_t)length : -1,
                               .precision = precision > 0 ? (int64_t)precision : -1,
                               .scale = exact ? type.scale : -1,
                               .fraction = is_time ? type.scale : -1,
                               .is_text = text};
    struct buf names[TYPE_FORMS] = {0};

    if (column->mysql_type != NULL)
        sizes = ddl_type_name_sizes(column);
    for (enum type_form form = TYPE_AS_DECLARED; form <= TYPE_AS_RESULT; form++)
        column_text_type(column, form, &names[form]);
    ROW(l, CATALOG, l->db, table->name, column->name, NUMBER(position), ddl_default_text(column),
        column->nullable ? "YES" : "NO", terminated(&names[TYPE_AS_DATA_TYPE]),
        SIZE(sizes.characters), SIZE(sizes.bytes), SIZE(sizes.precision), SIZE(sizes.scale),
        SIZE(sizes.fraction), sizes.is_text ? CHARSET : NULL, sizes.is_text ? COLLATION : NULL,
        terminated(&names[TYPE_AS_COLUMN_TYPE]), key, extra_of(&table->schema, column), "",
        or_empty(column->comment), "NEVER", "", NUMBER(sized ? length : precision),
        NUMBER_IF(exact || is_time, type.scale), terminated(&names[TYPE_AS_RESULT]),
        terminated(&names[TYPE_AS_DECLARED]));
    for (size_t i = 0; i < TYPE_FORMS; i++)
        buf_close(&names[i]);
}

static void list_columns(struct listing *l, const struct table *table)
{
    const struct schema *schema = &table->schema;
    bool leads_index[COLUMN_IDS_MAX] = {0};

    for (uint32_t i = 0; i < table->indexes.count; i++) {
        const struct index_def *index = &table->indexes.list[i];

        if (index->column_count > 0 && index_applies(index, schema))
            leads_index[index->columns[0]] = true;
    }
    for (uint32_t i = 0; i < schema_visible_count(schema); i++) {
        const struct schema_column *column = &schema->columns[schema_declared(schema, i)];

        list_column(l, table, column, i + 1,
                    column->is_key && has_primary_key(schema) ? "PRI"
                    : leads_index[column->id]                 ? "MUL"
                                                              : "");
    }
}

static uint32_t primary_count(const struct table *table)
{
    return has_primary_key(&table->schema) ? table->schema.key_count : 0;
}

/* An index on expressions is listed with the columns that they use. */
static void list_index(struct listing *l, const struct table *table, const struct index_def *index,
                       const int16_t places[COLUMN_IDS_MAX])
{
    const bool is_building = table_action_find(&table->retention, index->action) != NULL;

    for (uint32_t i = 0; i < index->column_count && !is_full(l); i++) {
        const struct schema_column *column = &table->schema.columns[places[index->columns[i]]];

        ROW(l, CATALOG, l->db, table->name, "1", l->db, index->name, NUMBER(i + 1), column->name,
            NULL, NULL, NULL, NULL, column->nullable ? "YES" : "", index_method_name(index->method),
            is_building ? "RUNNING" : "", or_empty(index->comment), "NO");
    }
}

static void list_indexes(struct listing *l, const struct table *table)
{
    int16_t places[COLUMN_IDS_MAX];

    for (uint32_t i = 0; i < primary_count(table); i++) {
        const struct schema_column *column = &table->schema.columns[i];

        ROW(l, CATALOG, l->db, table->name, "0", l->db, "PRIMARY", NUMBER(i + 1), column->name, "A",
            NUMBER(table->row_estimate), NULL, NULL, column->nullable ? "YES" : "", "BTREE", "", "",
            "NO");
    }
    if (table->indexes.count > 0)
        schema_locate_ids(&table->schema, places);
    for (uint32_t i = 0; i < table->indexes.count && !is_full(l); i++)
        if (index_applies(&table->indexes.list[i], &table->schema))
            list_index(l, table, &table->indexes.list[i], places);
}

static void list_keys(struct listing *l, const struct table *table)
{
    if (primary_count(table) > 0)
        ROW(l, CATALOG, l->db, "PRIMARY", l->db, table->name, "PRIMARY KEY");
}

static void list_key_columns(struct listing *l, const struct table *table)
{
    for (uint32_t i = 0; i < primary_count(table); i++)
        ROW(l, CATALOG, l->db, "PRIMARY", CATALOG, l->db, table->name,
            table->schema.columns[i].name, NUMBER(i + 1));
}

/* As in MySQL, a table without partitions has one row without a name. */
static void list_partitions(struct listing *l, const struct table *table)
{
    const struct partition_map *map = &table->partitions;
    struct buf key = BUF_INIT, values = BUF_INIT;
    uint32_t count;

    if (map->kind == PARTITION_NONE) {
        ROW(l, CATALOG, l->db, table->name, [12] = NUMBER(table->row_estimate),
            [18] = TIME(table->created_us), [22] = "", "");
        return;
    }
    const struct partition **sorted = table_sorted_partitions(table, &count);
    for (uint32_t i = 0; i < map->column_count; i++)
        buf_printf(&key, "%s%s", i > 0 ? ", " : "", table->schema.columns[map->columns[i]].name);
    for (uint32_t i = 0; i < count && !is_full(l); i++) {
        buf_clear(&values);
        partition_print_values(map, &table->schema, sorted[i], &values);
        ROW(l, CATALOG, l->db, table->name, sorted[i]->name, NULL, NUMBER(i + 1), NULL,
            map->kind == PARTITION_LIST ? "LIST" : "RANGE", NULL, terminated(&key), NULL,
            terminated(&values), NUMBER(sorted[i]->row_estimate), [22] = "", "");
    }
    buf_close(&key);
    buf_close(&values);
    free(sorted);
}

static void list_table(struct listing *l, const struct table *table)
{
    static void (*const listers[])(struct listing * l, const struct table *table) = {
        [ROWS_OF_TABLES] = list_status,           [ROWS_OF_COLUMNS] = list_columns,
        [ROWS_OF_INDEXES] = list_indexes,         [ROWS_OF_KEYS] = list_keys,
        [ROWS_OF_KEY_COLUMNS] = list_key_columns, [ROWS_OF_PARTITIONS] = list_partitions};

    if (!is_full(l) && l->source->rows != ROWS_OF_VIEWS)
        listers[l->source->rows](l, table);
}

static void list_view(struct listing *l, const struct view_def *view)
{
    struct buf query = BUF_INIT;
    struct table table = {.comment = view->comment};

    l->view = view;
    if (l->source->rows == ROWS_OF_VIEWS) {
        buf_append(&query, view->query.data, view->query.len);
        ROW(l, CATALOG, l->db, view->name, terminated(&query), "NONE", "NO", view->definer,
            "INVOKER", CHARSET, COLLATION, "UNDEFINED");
    } else if (l->source->rows == ROWS_OF_TABLES) {
        memcpy(table.name, view->name, sizeof table.name);
        list_table(l, &table);
    } else if (l->source->rows == ROWS_OF_COLUMNS) {
        information_describe_view(view, &table);
        list_table(l, &table);
        schema_close(&table.schema);
    }
    l->view = NULL;
    buf_close(&query);
}

static void list_named(struct listing *l, const struct database *db, const char *name)
{
    const struct table *table = catalog_table(db, name);
    const struct view_def *view = table == NULL ? views_find(db, name) : NULL;

    if (table != NULL)
        list_table(l, table);
    else if (view != NULL)
        list_view(l, view);
}

/* ---- Visiting the catalog ---- */

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The names of the tables that the user may see. Checking each table against each grant would take too
 * long. The caller frees the list. */
static const char **visible_tables(const struct op_call *call, const struct database *db,
                                   size_t *count)
{
    const struct users *users = &op_state(call)->users;
    const struct user *user = users_find(users, call->user);
    const size_t total = HASH_CNT(hh_name, db->tables) + db->view_count;
    const char **names = tg_must_calloc(total + 1, sizeof *names);

    *count = 0;
    if (users_privileges(users, call->user, db->name, "") != 0) {
        for (const struct table *table = db->tables; table != NULL; table = table->hh_name.next)
            names[(*count)++] = table->name;
        for (uint32_t i = 0; i < db->view_count; i++)
            names[(*count)++] = db->views[i].name;
        return names;
    }
    for (uint32_t i = 0; user != NULL && i < user->grant_count; i++) {
        const struct grant *grant = &user->grants[i];

        if (grant->privileges != 0 && strcmp(grant->db, db->name) == 0 &&
            catalog_has_name(db, grant->table) && *count < total)
            names[(*count)++] = grant->table;
    }
    return names;
}

static void choose(const struct listing *l, const char *db, const char *table)
{
    buf_append(&l->call->progress->names, db, strlen(db) + 1);
    buf_append(&l->call->progress->names, table, strlen(table) + 1);
    TG_CHECK_MEMORY(l->call->progress->names.err == 0);
}

static void choose_tables(const struct listing *l, const struct database *db)
{
    const char *wanted = l->call->table;
    size_t count;

    if (wanted[0] != '\0') {
        if (catalog_has_name(db, wanted) && op_may_see(l->call, db->name, wanted))
            choose(l, db->name, wanted);
        return;
    }
    const char **names = visible_tables(l->call, db, &count);
    /* Tools ask for the status of each table by its name. */
    for (size_t i = count; l->source->rows == ROWS_OF_TABLES && i-- > 0;)
        if (!passes_like(l, names[i]))
            names[i] = names[--count];
    if (l->is_sorted)
        qsort(names, count, sizeof *names, by_name);
    for (size_t i = 0; i < count; i++)
        choose(l, db->name, names[i]);
    free(names);
}

static void list_own_tables(struct listing *l)
{
    const char *wanted = l->call->table;

    for (const struct information_table *own = information_tables; own->name != NULL; own++) {
        struct table table;

        if (wanted[0] != '\0' && strcasecmp(wanted, own->name) != 0)
            continue;
        information_table_describe(own, &table);
        list_table(l, &table);
        schema_close(&table.schema);
    }
}

static void list_database(struct listing *l, const char *name)
{
    const bool is_own = statement_is_information_schema(name);
    const struct database *db = catalog_database(&op_state(l->call)->catalog, name);

    if (is_full(l) || (!is_own && (db == NULL || !op_may_see(l->call, name, ""))))
        return;
    l->db = is_own ? INFORMATION_SCHEMA : name;
    if (l->source->rows == ROWS_OF_DATABASES)
        ROW(l, CATALOG, l->db, CHARSET, COLLATION, NULL, "");
    else if (is_own)
        choose(l, INFORMATION_SCHEMA, "");
    else
        choose_tables(l, db);
}

static void list_databases(struct listing *l)
{
    const struct catalog *catalog = &op_state(l->call)->catalog;
    const char **names = tg_must_calloc(HASH_CNT(hh, catalog->databases) + 1, sizeof *names);
    size_t count = 0;

    names[count++] = INFORMATION_SCHEMA;
    for (const struct database *db = catalog->databases; db != NULL; db = db->hh.next)
        if (db->id != SYSTEM_DB_ID && !statement_is_information_schema(db->name))
            names[count++] = db->name;
    qsort(names, count, sizeof *names, by_name);
    for (size_t i = 0; i < count; i++)
        list_database(l, names[i]);
    free(names);
}

/* Returns whether it has reached the end. */
static bool list_chosen(struct listing *l)
{
    struct op_progress *progress = l->call->progress;
    const size_t end = l->out->bytes.len + TURN_BYTES;

    for (uint32_t n = 0; progress->next < progress->names.len && !is_full(l); n++) {
        if (n == KNOB(TURN_TABLES) || l->out->bytes.len >= end)
            return false;
        l->db = (const char *)progress->names.data + progress->next;
        const char *name = l->db + strlen(l->db) + 1;
        const struct database *db = catalog_database(&op_state(l->call)->catalog, l->db);

        progress->next += strlen(l->db) + strlen(name) + 2;
        if (name[0] == '\0')
            list_own_tables(l);
        else if (db != NULL)
            list_named(l, db, name);
    }
    return true;
}

static bool is_resumed(const struct op_call *call)
{
    return call->progress->next > 0;
}

/* `db` is "" for all. Returns whether the listing is complete. */
static bool list(struct listing *l, const struct information_columns *columns, const char *db)
{
    if (is_resumed(l->call))
        return list_chosen(l);
    if (l->source->rows == ROWS_CONSTANT)
        list_constants(l, columns->count);
    else if (db[0] == '\0' || l->source->rows == ROWS_OF_DATABASES)
        list_databases(l);
    else
        list_database(l, db);
    return list_chosen(l);
}

int op_list_information(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const char *name = (const char *)call->text.data;
    struct listing l = {.call = call, .source = information_table_find(name, false), .out = out};
    struct information_columns columns;

    if (l.source == NULL)
        return op_fail_unknown_information(name, msg);
    information_columns_parse(l.source->columns, &columns);
    if (!is_resumed(call))
        result_begin(out, columns.list, columns.visible_count);
    for (size_t i = 0; i < columns.visible_count; i++)
        l.cells[i] = i;
    /* That database is hidden, with or without a filter. */
    if (strcmp(call->db, SYSTEM_DB) != 0 && !list(&l, &columns, call->db))
        return TG_INCOMPLETE;
    if (is_full(&l))
        return tg_fail(msg, TG_TOO_LARGE,
                       INFORMATION_SCHEMA ".%s exceeds %d bytes; add TABLE_SCHEMA = '...' or "
                                          "TABLE_NAME = '...' to the WHERE clause",
                       l.source->name, QUERY_DATA_MAX);
    return 0;
}

/* ---- SHOW ---- */

static size_t cell_of(const struct information_columns *columns, const char *name)
{
    size_t i = 0;

    while (i < columns->count && strcasecmp(columns->names[i], name) != 0)
        i++;
    TG_CHECK(i < columns->count);
    return i;
}

/* Begins the result with columns as in struct show_form. Without a source, `columns` is unused. */
static void project(struct listing *l, const char *projection,
                    const struct information_columns *columns)
{
    struct information_columns headings;
    char first[2 * NAME_BYTES];

    information_columns_parse(projection, &headings);
    for (size_t i = 0; l->source != NULL && i < headings.count; i++) {
        char *heading = headings.names[i], *equals = strchr(heading, '=');

        l->cells[i] = cell_of(columns, equals != NULL ? equals + 1 : heading);
        headings.list[i].type = columns->list[l->cells[i]].type;
        heading[strcspn(heading, "=")] = '\0';
    }
    if (headings.names[0][strlen(headings.names[0]) - 1] == '_') {
        snprintf(first, sizeof first, "%s%s", headings.names[0], l->call->db);
        headings.list[0].name = first;
    }
    if (l->call->args.op == NULL && !is_resumed(l->call)) /* an operation's result is begun */
        result_begin(l->out, headings.list, headings.count);
}

static int check_object(const struct op_call *call, enum statement_kind kind, struct tg_errmsg *msg)
{
    const struct database *db;
    const struct table *table;

    if (kind == STATEMENT_SHOW_DATABASES || op_find_view(call) != NULL ||
        (kind == STATEMENT_SHOW_TABLES && op_is_empty_built_in(call, call->db)))
        return 0;
    if (!statement_is_information_schema(call->db))
        return kind == STATEMENT_SHOW_TABLES ? op_find_db(call, &db, msg)
                                             : op_find_table(call, &table, msg);
    return kind == STATEMENT_SHOW_TABLES || information_table_find(call->table, false) != NULL
               ? 0
               : op_fail_unknown_information(call->table, msg);
}

int op_list_form(const struct op_call *call, const struct show_form *form, struct result *out,
                 struct tg_errmsg *msg)
{
    const struct statement *stmt = &call->stmt;
    struct listing l = {.call = call, .out = out, .is_sorted = true};
    struct information_columns columns = {0};
    const int err = check_object(call, form->kind, msg);

    if (err != 0)
        return err;
    if (form->source != NULL) {
        l.source = information_table_find(form->source, true);
        information_columns_parse(l.source->columns, &columns);
        l.like_cell = cell_of(&columns, form->like);
        l.pattern = stmt->filter == STATEMENT_FILTER_LIKE ? stmt->pattern : NULL;
    }
    project(&l, stmt->full && form->full_columns != NULL ? form->full_columns : form->columns,
            &columns);
    if (l.source != NULL && !list(&l, &columns, call->db))
        return TG_INCOMPLETE;
    return op_check_size(&out->bytes, msg);
}

int op_fail_unknown_information(const char *name, struct tg_errmsg *msg)
{
    return tg_fail(msg, CAUSE_UNKNOWN_TABLE,
                   "Unknown table '%.64s' in " INFORMATION_SCHEMA
                   "; see SHOW TABLES FROM " INFORMATION_SCHEMA,
                   name);
}
