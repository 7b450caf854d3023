/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parser and executor of SELECT, INSERT and DELETE. A result must be valid JSON, an error
 * must have a message, and all memory must be returned. */
#include "common/base/check.h"
#include "common/base/json.h"
#include "common/select/result_encoder.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { COLUMNS = 5, ROWS = 6 };
static const struct dml_column TYPES[COLUMNS] = {{"i", {.kind = TYPE_INT}},
                                                 {"n", {TYPE_DECIMAL, 38, 2, 0}},
                                                 {"f", {.kind = TYPE_DOUBLE}},
                                                 {"s", {.kind = TYPE_STRING}},
                                                 {"d", {.kind = TYPE_DATE}}};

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

static void run_query(struct dml_context *ctx, const struct dml_statement *statement)
{
    struct result_encoder encoder = {.ctx = ctx};
    const struct dml_output output = result_encoder_output(&encoder);
    struct dml_table tables[DML_TABLES_MAX];
    struct vector vectors[COLUMNS];
    struct json_doc *doc = NULL;

    for (int i = 0; i < COLUMNS; i++) {
        vector_init(&vectors[i], TYPES[i].type);
        fill(&vectors[i]);
    }
    for (int i = 0; i < DML_TABLES_MAX; i++)
        tables[i] = (struct dml_table){
            .column_count = COLUMNS, .columns = TYPES, .vectors = vectors, .rows = ROWS};
    buf_append_str(&encoder.rows, "[0");
    if (dml_run_query(ctx, statement, tables, &output)) {
        buf_append_u8(&encoder.rows, ']');
        TG_CHECK(json_doc_parse(encoder.rows.data, encoder.rows.len, NULL, &doc, NULL) == 0);
    }
    json_doc_close(doc);
    result_encoder_close(&encoder);
    for (int i = 0; i < COLUMNS; i++)
        vector_close(&vectors[i]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct sql_session session = {
        .db = "d", .variable_count = 1, .variables = &(struct sql_variable){"v", "1", true}};
    struct memory_budget memory = {.limit = 1 << 20, .holders = "", .advice = ""};
    struct dml_context ctx = {.session = &session, .memory = &memory};
    struct dml_statement statement;
    struct vector text;

    vector_init(&text, (struct column_type){.kind = TYPE_STRING});
    dml_enter(&ctx);
    if (dml_parse(&ctx, slice_of(data, size), &statement) && statement.kind == DML_SELECT)
        run_query(&ctx, &statement);
    for (uint32_t i = 0; ctx.err == 0 && i < statement.values.count; i++)
        if (statement.values.list[i].node != NULL)
            dml_constant(&ctx, statement.values.list[i].node, &text);
    TG_CHECK(ctx.err != 0 ? ctx.msg.text[0] != 0 : statement.kind != DML_NONE);
    memory_account_enter(NULL);
    dml_context_close(&ctx);
    TG_CHECK(atomic_load(&memory.used) == 0);
    vector_close(&text);
    dml_statement_close(&statement);
    return 0;
}
