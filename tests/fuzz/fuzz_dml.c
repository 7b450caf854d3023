/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parser and executor of SELECT, INSERT, UPDATE and DELETE. A result must be valid JSON, an error
 * must have a message, and all memory must be returned. */
#include "common/base/check.h"
#include "common/base/json.h"
#include "sql/select/assigner.h"
#include "sql/select/result_encoder.h"
#include "sql/select/view.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { COLUMNS = 5, ROWS = 6 };
static const struct sql_source_column TYPES[COLUMNS] = {
    {.name = "i", .type = {.kind = TYPE_INT}},
    {.name = "n", .type = {TYPE_DECIMAL, 38, 2, 0}},
    {.name = "f", .type = {.kind = TYPE_DOUBLE}},
    {.name = "s", .type = {.kind = TYPE_STRING}},
    {.name = "d", .type = {.kind = TYPE_DATE}}};

static void fill(struct vector *column)
{
    static const char *const TEXTS[ROWS] = {"1", "-0", "", "20200101", "1", "9e35"};
    union type_value value;

    for (int row = 0; row < ROWS; row++) {
        if (column->width == 0)
            vector_append_bytes(column, TEXTS[row], strlen(TEXTS[row]));
        else if (type_parse(column->type, TEXTS[row], strlen(TEXTS[row]), NULL, &value) ==
                 TYPE_PARSED)
            vector_append_fixed(column, &value);
        else
            vector_append_null(column);
    }
}

static void run_query(struct sql_context *ctx, const struct sql_statement *statement)
{
    struct result_encoder encoder = {.ctx = ctx};
    const struct sql_output output = result_encoder_output(&encoder);
    struct sql_source_table tables[SQL_TABLES_MAX];
    struct vector vectors[COLUMNS];
    struct json_doc *doc = NULL;

    for (int i = 0; i < COLUMNS; i++) {
        vector_init(&vectors[i], TYPES[i].type);
        fill(&vectors[i]);
    }
    for (int i = 0; i < SQL_TABLES_MAX; i++)
        tables[i] = (struct sql_source_table){
            .column_count = COLUMNS, .columns = TYPES, .vectors = vectors, .rows = ROWS};
    buf_append_str(&encoder.rows, "[0");
    if (sql_run_query(ctx, statement, tables, &output)) {
        buf_append_u8(&encoder.rows, ']');
        TG_CHECK(json_doc_parse(encoder.rows.data, encoder.rows.len, NULL, &doc, NULL) == 0);
    }
    json_doc_close(doc);
    result_encoder_close(&encoder);
    for (int i = 0; i < COLUMNS; i++)
        vector_close(&vectors[i]);
}

/* Defines a view with the query, and reads it. */
static void run_as_view(struct sql_context *ctx, struct slice query)
{
    struct sql_source_table tables[SQL_TABLES_MAX];
    struct view_def view = {.name = "view"};
    struct sql_statement statement;

    for (int i = 0; i < SQL_TABLES_MAX; i++)
        tables[i] = (struct sql_source_table){.column_count = COLUMNS, .columns = TYPES};
    buf_append(&view.query, query.data, query.len);
    const bool is_defined = sql_parse_view(ctx, buf_slice(&view.query), &statement) &&
                            sql_define_view(ctx, &statement, tables, "e", &view);
    sql_statement_close(&statement);
    if (is_defined) {
        if (sql_statement_parse(ctx, slice_str("select * from e.view where 1"), &statement) &&
            sql_expand_view(ctx, &statement, 0, &view))
            run_query(ctx, &statement);
        sql_statement_close(&statement);
    }
    record_close(view_def_record, &view);
}

/* The first column is the key, and the last the sequence column. */
static void run_update(struct sql_context *ctx, const struct sql_statement *statement)
{
    struct schema_column columns[COLUMNS] = {{.is_key = true}, [COLUMNS - 1].rule = RULE_SEQUENCE};
    const struct schema schema = {.column_count = COLUMNS, .key_count = 1, .columns = columns};
    const struct time_zone utc = {0};
    struct vector vectors[COLUMNS];
    struct assigner assigner;

    for (int i = 0; i < COLUMNS; i++) {
        strcpy(columns[i].name, TYPES[i].name);
        columns[i].type = TYPES[i].type;
        columns[i].nullable = i % 2 == 0;
        vector_init(&vectors[i], TYPES[i].type);
        fill(&vectors[i]);
    }
    if (assigner_open(ctx, &assigner, &schema, &statement->assignments, &utc) &&
        vectors[COLUMNS - 1].rows == ROWS && assigner_run(&assigner, vectors, 1, ROWS - 1))
        for (int i = 0; i < COLUMNS; i++)
            TG_CHECK(assigner.images.columns[i].rows == assigner.images.rows);
    assigner_close(&assigner);
    for (int i = 0; i < COLUMNS; i++)
        vector_close(&vectors[i]);
}

static bool evaluate(void *ctx, const struct sql_terms *values)
{
    struct vector text;

    vector_init(&text, (struct column_type){.kind = TYPE_STRING});
    for (uint32_t i = 0; i < values->count; i++)
        if (values->list[i].node != NULL)
            sql_constant(ctx, values->list[i].node, &text);
    vector_close(&text);
    return true;
}

static bool hash_rows(void *data, const struct vector *fields, uint32_t rows)
{
    uint64_t *hash = data;

    for (uint32_t i = 0; i < 2 * rows; i++) {
        const struct slice value = vector_bytes(&fields[i % 2], i / 2);

        hash[0] = hash[0] * 31 + vector_is_null(&fields[i % 2], i / 2);
        for (size_t at = 0; at < value.len; at++)
            hash[0] = hash[0] * 31 + value.data[at];
    }
    return true;
}

static bool count_rejected(void *data, const char *reason)
{
    ((uint64_t *)data)[1] += strlen(reason);
    return true;
}

/* The statement is also its file. Returns a hash of the result. */
static uint64_t split_file(struct sql_context *ctx, const struct sql_statement *statement,
                           struct slice text, size_t step)
{
    uint64_t hash[2] = {0};
    struct infile file = {.ctx = ctx,
                          .format = &statement->insert.format,
                          .field_count = 2,
                          .rows = hash_rows,
                          .reject = count_rejected,
                          .data = hash};

    for (size_t at = 0; at < text.len; at += step)
        infile_add(&file, slice_of(text.data + at, step));
    infile_add(&file, slice_str(""));
    infile_close(&file);
    return hash[0] + hash[1];
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct sql_session session = {
        .db = "d", .variable_count = 1, .variables = &(struct sql_variable){"v", "1", true}};
    struct memory_budget memory = {.limit = 1 << 20, .holders = "", .advice = ""};
    struct sql_context ctx = {.session = &session, .memory = &memory};
    struct sql_statement statement;

    sql_enter(&ctx);
    if (sql_statement_parse(&ctx, slice_of(data, size), &statement)) {
        if (statement.kind == SQL_SELECT || statement.insert.source == SQL_INSERT_QUERY)
            run_query(&ctx, &statement);
        else if (statement.insert.source == SQL_INSERT_FILE)
            TG_CHECK(split_file(&ctx, &statement, slice_of(data, size), size) ==
                         split_file(&ctx, &statement, slice_of(data, size), 1) ||
                     ctx.err != 0);
        else if (statement.kind == SQL_UPDATE)
            run_update(&ctx, &statement);
        else if (statement.kind == SQL_INSERT)
            sql_insert_values(&ctx, &statement, evaluate, &ctx);
    }
    if (ctx.err == 0 && statement.kind == SQL_SELECT)
        run_as_view(&ctx, slice_of(data, size));
    TG_CHECK(ctx.err != 0 ? ctx.msg.text[0] != 0 : statement.kind != SQL_NONE);
    memory_account_enter(NULL);
    sql_context_close(&ctx);
    TG_CHECK(atomic_load(&memory.used) == 0);
    sql_statement_close(&statement);
    return 0;
}
