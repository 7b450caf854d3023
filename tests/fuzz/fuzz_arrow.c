/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes Arrow loads. Each record batch is also decoded from a copy of its exact size, so that a
 * sanitizer sees any read beyond it. */
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "common/types/type_tree.h"
#include "formats/arrow/arrow_column.h"
#include "formats/arrow/arrow_nested.h"
#include "formats/arrow/arrow_reader.h"
#include "formats/convert/arrow_rows.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ROWS_MAX = 1000, FIELDS_MAX = 64 };

/* A copied value must be what its text converts to. */
static void check_copy(const struct arrow_field *field, uint32_t rows, struct column_type type)
{
    struct vector copied;
    struct buf text = BUF_INIT;
    size_t bytes_left = 100000;

    vector_init(&copied, type);
    if (arrow_column_copy(field, 0, rows, NULL, &bytes_left, &copied) != ARROW_COPIED)
        rows = 0;
    for (uint32_t row = 0; row < rows; row++) {
        const struct type_rules rules = {.strict = true, .exact = true};
        union type_value value;

        buf_clear(&text);
        TG_CHECK(arrow_field_print(field, row, false, &text) == vector_is_null(&copied, row));
        if (vector_is_null(&copied, row))
            continue;
        if (copied.width == 0)
            TG_CHECK(slice_compare(buf_slice(&text), vector_bytes(&copied, row)) == 0);
        else
            TG_CHECK(type_parse(type, buf_cstr(&text), text.len, &rules, &value) == TYPE_PARSED &&
                     memcmp(&value, vector_fixed(&copied, row), copied.width) == 0);
    }
    buf_close(&text);
    vector_close(&copied);
}

/* Writes a type with the field's shape, in which all scalars are `scalar`. It need not be valid. */
static void make_tree(const struct arrow_field *field, struct column_type scalar,
                      struct type_node *node)
{
    const enum arrow_kind kind = field->type.kind;

    *node = (struct type_node){.type = scalar, .size = 1};
    if (kind < ARROW_LIST)
        return;
    node->type = (struct column_type){.kind = kind == ARROW_STRUCT ? TYPE_STRUCT
                                              : kind == ARROW_MAP  ? TYPE_MAP
                                                                   : TYPE_ARRAY};
    for (uint32_t at = kind == ARROW_MAP ? 2 : 1; at < field->size; at += field[at].size) {
        struct type_node *child = node + node->size;

        make_tree(&field[at], scalar, child);
        if (kind == ARROW_STRUCT && field[at].name.len > 0 && field[at].name.len < NAME_BYTES)
            memcpy(child->name, field[at].name.data, field[at].name.len);
        node->size += child->size;
    }
}

/* The same for nested values. A few bytes can make a long one, so the total is limited. */
static void check_nested_copy(const struct arrow_field *field, uint32_t rows,
                              struct column_type scalar)
{
    struct type_node tree[FIELDS_MAX];
    const struct type_rules rules = {.strict = true, .notes_rounding = true, .tree = tree};
    struct buf text = BUF_INIT, parsed = BUF_INIT;
    struct packed_column columns;
    struct vector copied;
    struct tg_errmsg msg;
    size_t bytes_left = 100000;

    make_tree(field, scalar, tree);
    if (type_tree_validate(tree, tree->size, &msg) != 0 || !arrow_field_has_shape(field, tree))
        return;
    vector_init(&copied, tree->type);
    TG_CHECK(packed_column_open(&columns, tree) == 0);
    const bool is_copied =
        arrow_nested_copy(field, 0, rows, NULL, &bytes_left, &columns, &copied) == ARROW_COPIED;
    for (uint32_t row = 0; is_copied && row < rows; row++) {
        buf_clear(&text);
        TG_CHECK(arrow_field_print(field, row, true, &text) == vector_is_null(&copied, row));
        TG_CHECK(vector_is_null(&copied, row) ||
                 (type_parse_nested(buf_slice(&text), &rules, &parsed) == TYPE_PARSED &&
                  slice_equal(buf_slice(&parsed), vector_bytes(&copied, row))));
    }
    packed_column_close(&columns);
    vector_close(&copied);
    buf_close(&text);
    buf_close(&parsed);
}

static void check_copies(const struct arrow_field *field, uint32_t rows)
{
    static const struct column_type types[] = {
        {.kind = TYPE_BOOLEAN},  {.kind = TYPE_SMALLINT},
        {.kind = TYPE_LARGEINT}, {.kind = TYPE_FLOAT},
        {.kind = TYPE_DOUBLE},   {.kind = TYPE_DECIMAL, .precision = 9, .scale = 2},
        {.kind = TYPE_DATE},     {.kind = TYPE_DATETIME, .scale = 3},
        {.kind = TYPE_STRING}};

    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        check_copy(field, rows, types[i]);
        if (field->type.kind >= ARROW_LIST && field->size <= FIELDS_MAX)
            check_nested_copy(field, rows, types[i]);
    }
}

static void decode(struct slice input)
{
    struct arrow_reader reader = {0};
    struct tg_errmsg msg = {0};
    struct buf text = BUF_INIT;
    size_t used;

    while (arrow_reader_next(&reader, input, &used, &msg) == 0) {
        TG_CHECK(used > 0 && used <= input.len);
        uint8_t *copy = memcpy(tg_must_malloc(used), input.data, used);

        if (reader.rows > 0)
            TG_CHECK(arrow_reader_next(&reader, slice_of(copy, used), &used, &msg) == 0);
        for (uint32_t i = 0; i < reader.field_count; i += reader.fields[i].size)
            for (uint64_t row = 0; row < reader.rows && row < ROWS_MAX; row++)
                arrow_field_print(&reader.fields[i], row, row % 2, &text);
        for (uint32_t i = 0; reader.rows > 0 && i < reader.field_count; i += reader.fields[i].size)
            check_copies(&reader.fields[i],
                         reader.rows < ROWS_MAX ? (uint32_t)reader.rows : ROWS_MAX);
        free(copy);
        input = slice_of(input.data + used, input.len - used);
    }
    buf_close(&text);
    arrow_reader_close(&reader);
}

static void load(struct slice input)
{
    static const struct type_node list[] = {{.type.kind = TYPE_ARRAY, .size = 2},
                                            {.type.kind = TYPE_DOUBLE, .size = 1}};
    struct row_field fields[] = {{.name = "a", .target = -1}, {.name = "b", .target = 0}};
    struct row_target target = {.type = list->type, .tree = list, .name = "b", .field = 1};
    const struct row_mapping mapping = {
        .field_count = 2, .fields = fields, .target_count = 1, .targets = &target};
    const struct load_options options = {.format = LOAD_ARROW};
    struct field_rows rows = {0};
    struct arrow_rows *arrow;

    arrow = arrow_rows_open(&mapping, &options, 16 + input.len % 300, 10000);
    while (input.len > 0 && !rows.broken) {
        uint8_t *to;
        size_t n;

        TG_CHECK(arrow_rows_buffer(arrow, &to, &n) == 0);
        n = n < input.len ? n : input.len;
        memcpy(to, input.data, n);
        arrow_rows_filled(arrow, n);
        input = slice_of(input.data + n, input.len - n);
        do {
            TG_CHECK(arrow_rows_split(arrow, input.len == 0, &rows) == 0);
            for (uint32_t i = 0; i < rows.rows * rows.columns; i++)
                TG_CHECK(utf8_valid(rows.text + rows.begins[i], rows.ends[i] - rows.begins[i]));
            TG_CHECK(rows.values == NULL || rows.values[1]->rows >= rows.rows);
        } while (!rows.done);
    }
    arrow_rows_close(arrow);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    decode(slice_of(data, size));
    load(slice_of(data, size));
    return 0;
}
