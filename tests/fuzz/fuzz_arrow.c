/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes Arrow loads. Each record batch is also decoded from a copy of its exact size, so that a
 * sanitizer sees any read beyond it. */
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "formats/arrow/arrow_reader.h"
#include "formats/convert/arrow_rows.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ROWS_MAX = 1000 };

/* A copied value must be what its text converts to. */
static void check_copy(const struct arrow_field *field, uint32_t rows, struct column_type type)
{
    struct vector copied;
    struct buf text = BUF_INIT;
    size_t bytes_left = 100000;

    vector_init(&copied, type);
    if (!arrow_field_copy(field, 0, rows, NULL, &bytes_left, &copied))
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

static void check_copies(const struct arrow_field *field, uint32_t rows)
{
    static const struct column_type types[] = {{.kind = TYPE_BOOLEAN},
                                               {.kind = TYPE_SMALLINT},
                                               {.kind = TYPE_LARGEINT},
                                               {.kind = TYPE_DOUBLE},
                                               {.kind = TYPE_DECIMAL, .precision = 9, .scale = 2},
                                               {.kind = TYPE_DATE},
                                               {.kind = TYPE_DATETIME, .scale = 3},
                                               {.kind = TYPE_STRING}};

    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        check_copy(field, rows, types[i]);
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
    struct row_field fields[] = {{.name = "a", .target = -1}, {.name = "b", .target = -1}};
    const struct row_mapping mapping = {.field_count = 2, .fields = fields};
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
