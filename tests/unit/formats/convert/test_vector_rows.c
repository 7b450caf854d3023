/* SPDX-License-Identifier: Apache-2.0 */
/* Vectors that become a body, and then batches again. test_sql_typed.py checks what is stored. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sys/param.h>

#include "formats/convert/vector_rows.h"

static const struct column_type INT = {.kind = TYPE_INT}, BIGINT = {.kind = TYPE_BIGINT},
                                STRING = {.kind = TYPE_STRING}, DATETIME = {.kind = TYPE_DATETIME};

static void write_all(struct vector *column, struct buf *body)
{
    size_t text_bytes = 0;

    for (uint32_t row = 0; row < column->rows;)
        row += vector_rows_write(column, 1, row, column->rows, body, &text_bytes);
    vector_close(column);
}

/* Prints a copied value as it is, a text in quotes, and a bad row as an exclamation mark. */
static void print_batch(const struct field_rows *batch, struct buf *out)
{
    for (uint32_t row = 0; row < batch->rows; row++) {
        const struct vector *copied = batch->values[0];
        char text[TYPE_TEXT_MAX];

        if (copied == NULL)
            buf_printf(out, "'%.*s'", (int)(batch->ends[row] - batch->begins[row]),
                       batch->text + batch->begins[row]);
        else if (vector_is_null(copied, row))
            buf_append_str(out, "NULL");
        else if (copied->width == 0)
            buf_append(out, vector_bytes(copied, row).data, vector_bytes(copied, row).len);
        else
            buf_append(out, text, type_print(copied->type, vector_fixed(copied, row), text));
        buf_append_u8(out, ' ');
    }
    if (batch->bad_count > 0)
        buf_append_str(out, "! ");
}

/* Reads a body of one column in chunks, and frees it. Returns the number of batches with rows. */
static unsigned expect(struct buf *body, struct column_type type, size_t chunk_bytes,
                       const char *expected)
{
    struct row_field field = {.name = "a"};
    struct row_target target = {.type = type};
    const struct row_mapping mapping = {
        .field_count = 1, .fields = &field, .target_count = 1, .targets = &target};
    struct vector_rows *reader;
    struct buf seen = BUF_INIT;
    unsigned batches = 0;

    assert_int_equal(vector_rows_open(&mapping, &(struct load_options){0}, chunk_bytes, &reader),
                     0);
    for (size_t at = 0, len; at < body->len;) {
        struct field_rows batch;
        uint8_t *to;

        assert_int_equal(vector_rows_buffer(reader, &to, &len), 0);
        len = MIN(len, body->len - at);
        memcpy(to, body->data + at, len);
        vector_rows_filled(reader, len);
        at += len;
        do {
            assert_int_equal(vector_rows_split(reader, at == body->len, &batch), 0);
            print_batch(&batch, &seen);
            batches += batch.rows > 0;
        } while (!batch.done);
    }
    assert_string_equal(buf_cstr(&seen), expected);
    vector_rows_close(reader);
    buf_close(&seen);
    buf_close(body);
    return batches;
}

static void test_any_chunk_gives_the_same_rows(void **state)
{
    (void)state;
    for (size_t chunk_bytes = 1; chunk_bytes < 1000000; chunk_bytes *= 7) {
        struct buf body = BUF_INIT, expected = BUF_INIT;
        struct vector column;
        char text[600];

        memset(text, 'x', sizeof text);
        vector_init(&column, STRING);
        for (size_t i = 0; i < 1200; i++) {
            const bool is_bad = i % 500 == 3;

            assert_int_equal(
                vector_append_bytes(&column, is_bad ? "\xFF" : text, is_bad ? 1 : i / 2), 0);
            if (i % 7 == 1) { /* it keeps its bytes, as in the result of an expression */
                assert_int_equal(vector_use_nulls(&column), 0);
                column.nulls[i] = 2;
            }
            buf_printf(&expected, "%.*s ",
                       (int)(i % 7 == 1 ? 4
                             : is_bad   ? 1
                                        : i / 2),
                       i % 7 == 1 ? "NULL"
                       : is_bad   ? "!"
                                  : text);
        }
        write_all(&column, &body);
        assert_int_equal(vector_rows_count(buf_slice(&body)), 1200);
        expect(&body, STRING, chunk_bytes, buf_cstr(&expected));
        buf_close(&expected);
    }
}

static void write_one(struct column_type type, int64_t value, struct buf *body)
{
    struct vector column;

    vector_init(&column, type);
    assert_int_equal(vector_append_fixed(&column, &value), 0);
    write_all(&column, body);
}

static void test_small_pieces_share_a_batch(void **state)
{
    struct buf body = BUF_INIT;

    (void)state;
    write_one(INT, 1, &body);
    write_one(INT, 2, &body);
    assert_int_equal(expect(&body, INT, 4096, "1 2 "), 1);
    write_one(INT, 2, &body);
    write_one(BIGINT, 3, &body);
    write_one(BIGINT, 4, &body);
    write_one(INT, 5, &body);
    assert_int_equal(expect(&body, INT, 4096, "'2' '3' '4' '5' "), 1);
}

static void test_values_that_do_not_fit_become_text(void **state)
{
    const int64_t midnight = type_pack_datetime(type_pack_date(2024, 2, 29), 0);
    struct buf body = BUF_INIT;

    (void)state;
    write_one(BIGINT, INT64_C(1) << 31, &body);
    expect(&body, INT, 4096, "'2147483648' ");
    write_one(DATETIME, midnight, &body);
    expect(&body, DATETIME, 4096, "2024-02-29 00:00:00 ");
    write_one((struct column_type){.kind = TYPE_DATETIME, .scale = 6}, midnight + 1, &body);
    expect(&body, DATETIME, 4096, "'2024-02-29 00:00:00.000001' ");
    write_one(DATETIME, 0, &body);
    expect(&body, DATETIME, 4096, "'0000-00-00 00:00:00' ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_chunk_gives_the_same_rows),
        cmocka_unit_test(test_small_pieces_share_a_batch),
        cmocka_unit_test(test_values_that_do_not_fit_become_text),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
