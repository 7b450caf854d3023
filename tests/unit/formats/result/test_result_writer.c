/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for CSV and JSON output. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "formats/result/result_writer.h"
#include "tests/lib/sample_columns.h"

static void append_text(struct vector *vector, const char *text)
{
    union type_value value;

    if (text == NULL)
        assert_int_equal(vector_append_null(vector), 0);
    else if (type_is_bytes(vector->type))
        assert_int_equal(vector_append_bytes(vector, text, strlen(text)), 0);
    else {
        assert_int_equal(type_parse(vector->type, text, strlen(text), 0, &value), TYPE_PARSED);
        assert_int_equal(vector_append_fixed(vector, &value), 0);
    }
}

static void expect(struct column_type type, const char *text, enum result_format format,
                   const char *expected)
{
    struct result_column column = {.name = "c", .type = type};
    struct result_writer writer;
    struct vector vector;
    struct buf out = BUF_INIT;

    vector_init(&vector, type);
    append_text(&vector, text);
    assert_int_equal(result_writer_open(&writer, format, &column, 1), 0);
    result_writer_row(&writer, &vector, 0, NULL, &out);
    assert_string_equal(buf_cstr(&out), expected);
    result_writer_close(&writer);
    vector_close(&vector);
    buf_close(&out);
}

static void test_values_as_json(void **state)
{
    static const struct {
        struct column_type type;
        const char *text;
        const char *expected;
    } cases[] = {
        {{.kind = TYPE_BOOLEAN}, "1", "{\"c\":1}\n"},
        {{.kind = TYPE_TINYINT}, "-128", "{\"c\":-128}\n"},
        {{.kind = TYPE_BIGINT}, "9223372036854775807", "{\"c\":9223372036854775807}\n"},
        {{.kind = TYPE_LARGEINT},
         "-170141183460469231731687303715884105728",
         "{\"c\":-170141183460469231731687303715884105728}\n"},
        {{.kind = TYPE_DOUBLE}, "0.1", "{\"c\":0.1}\n"},
        {{.kind = TYPE_DOUBLE}, "inf", "{\"c\":\"inf\"}\n"},
        {{.kind = TYPE_DOUBLE}, "-inf", "{\"c\":\"-inf\"}\n"},
        {{.kind = TYPE_FLOAT}, "nan", "{\"c\":\"nan\"}\n"},
        {{.kind = TYPE_DECIMAL, .precision = 10, .scale = 2}, "-0.05", "{\"c\":-0.05}\n"},
        {{.kind = TYPE_DATE}, "2026-01-31", "{\"c\":\"2026-01-31\"}\n"},
        {{.kind = TYPE_DATETIME, .scale = 3},
         "2026-01-31 12:00:00.125",
         "{\"c\":\"2026-01-31 12:00:00.125\"}\n"},
        {{.kind = TYPE_VARCHAR, .length = 20},
         "a\"b\\c\n\x01",
         "{\"c\":\"a\\\"b\\\\c\\n\\u0001\"}\n"},
        {{.kind = TYPE_VARCHAR, .length = 20}, "", "{\"c\":\"\"}\n"},
        {{.kind = TYPE_STRING}, "gr\xC3\xBC\xC3\x9F", "{\"c\":\"gr\xC3\xBC\xC3\x9F\"}\n"},
        {{.kind = TYPE_STRING}, "bad \xFF byte", "{\"c\":\"bad \xEF\xBF\xBD byte\"}\n"},
        {{.kind = TYPE_JSON}, "{\"a\": [1, \"x\"]}", "{\"c\":{\"a\": [1, \"x\"]}}\n"},
        {{.kind = TYPE_JSON}, "{\n \"a\":\r\n 1}", "{\"c\":{  \"a\":   1}}\n"},
        {{.kind = TYPE_JSON}, NULL, "{\"c\":null}\n"},
        {{.kind = TYPE_INT}, NULL, "{\"c\":null}\n"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        expect(cases[i].type, cases[i].text, RESULT_JSON_LINES, cases[i].expected);
}

static void test_values_as_csv(void **state)
{
    static const struct {
        const char *text;
        const char *expected;
    } cases[] = {
        {"plain", "plain\n"},
        {"two words", "two words\n"},
        {"", "\"\"\n"}, /* an empty string is not a null */
        {NULL, "\\N\n"},
        {"\\N", "\"\\N\"\n"},
        {"a,b", "\"a,b\"\n"},
        {"say \"hi\"", "\"say \"\"hi\"\"\"\n"},
        {"two\nlines", "\"two\nlines\"\n"},
        {"\r", "\"\r\"\n"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        expect((struct column_type){.kind = TYPE_STRING}, cases[i].text, RESULT_CSV,
               cases[i].expected);
    expect((struct column_type){.kind = TYPE_DOUBLE}, "inf", RESULT_CSV, "inf\n");
    expect((struct column_type){.kind = TYPE_DATE}, "2026-01-31", RESULT_CSV, "2026-01-31\n");
    expect((struct column_type){.kind = TYPE_INT}, NULL, RESULT_CSV, "\\N\n");
    expect((struct column_type){.kind = TYPE_JSON}, "{\"a\":1}", RESULT_CSV, "\"{\"\"a\"\":1}\"\n");
}

static void test_row_prefix(void **state)
{
    const struct result_column columns[] = {
        {.name = "a\"b", .type.kind = TYPE_INT},
        {.name = "c", .type = {.kind = TYPE_VARCHAR, .length = 4}}};
    const struct result_prefix prefix = {"\"_version\":7,", "7,"};
    struct vector vectors[2];
    struct result_writer writer;
    struct buf out = BUF_INIT;

    (void)state;
    for (unsigned i = 0; i < 2; i++)
        vector_init(&vectors[i], columns[i].type);
    append_text(&vectors[0], "1");
    append_text(&vectors[0], "2");
    append_text(&vectors[1], "x");
    append_text(&vectors[1], NULL);
    assert_int_equal(result_writer_open(&writer, RESULT_JSON_LINES, columns, 2), 0);
    result_writer_row(&writer, vectors, 1, &prefix, &out);
    result_writer_row(&writer, vectors, 0, NULL, &out);
    assert_string_equal(buf_cstr(&out), "{\"_version\":7,\"a\\\"b\":2,\"c\":null}\n"
                                        "{\"a\\\"b\":1,\"c\":\"x\"}\n");
    result_writer_close(&writer);
    buf_clear(&out);
    assert_int_equal(result_writer_open(&writer, RESULT_CSV, columns, 2), 0);
    result_writer_row(&writer, vectors, 0, &prefix, &out);
    assert_string_equal(buf_cstr(&out), "7,1,x\n");
    result_writer_close(&writer);
    for (unsigned i = 0; i < 2; i++)
        vector_close(&vectors[i]);
    buf_close(&out);
}

/* Any stored value yields exactly one line of valid JSON. */
static void test_all_types_yield_valid_json(void **state)
{
    (void)state;
    for (unsigned t = 0; t < SAMPLE_TYPES; t++) {
        struct result_column column = {.name = "c", .type = sample_types[t]};
        struct result_writer writer;
        struct vector vector;

        if (sample_types[t].kind == TYPE_JSON)
            continue; /* the generated values are arbitrary bytes */
        vector_init(&vector, sample_types[t]);
        sample_column(&vector, type_is_bytes(sample_types[t]) ? SAMPLE_WIDE : SAMPLE_SMALL,
                      SAMPLE_SOME_NULLS, 300, t);
        assert_int_equal(result_writer_open(&writer, RESULT_JSON_LINES, &column, 1), 0);
        for (uint32_t row = 0; row < vector.rows; row++) {
            struct buf out = BUF_INIT;
            struct json_doc *doc;

            result_writer_row(&writer, &vector, row, NULL, &out);
            assert_ptr_equal(memchr(out.data, '\n', out.len), out.data + out.len - 1);
            assert_int_equal(json_doc_parse(out.data, out.len, NULL, &doc, NULL), 0);
            json_doc_close(doc);
            buf_close(&out);
        }
        result_writer_close(&writer);
        vector_close(&vector);
    }
}

/* Also with a value so long that fewer rows are formatted at a time. */
static void test_many_rows_equal_single_rows(void **state)
{
    static char long_text[20000];
    const struct result_prefix prefix = {"\"p\":1,", "1,"};
    struct result_column columns[SAMPLE_TYPES];
    struct vector vectors[SAMPLE_TYPES];

    (void)state;
    memset(long_text, '"', sizeof long_text - 1);
    for (unsigned t = 0; t < SAMPLE_TYPES; t++) {
        columns[t] = (struct result_column){.name = "c", .type = sample_types[t]};
        vector_init(&vectors[t], sample_types[t]);
        sample_column(&vectors[t], type_is_bytes(sample_types[t]) ? SAMPLE_WIDE : SAMPLE_SMALL,
                      t % 2 ? SAMPLE_SOME_NULLS : SAMPLE_NO_NULLS, 100, t);
        for (unsigned i = 0; i < 5; i++)
            append_text(&vectors[t], vectors[t].width == 0 ? long_text : NULL);
    }
    for (enum result_format format = RESULT_JSON_LINES; format <= RESULT_CSV; format++) {
        struct buf many = BUF_INIT, single = BUF_INIT;
        struct result_writer writer;

        assert_int_equal(result_writer_open(&writer, format, columns, SAMPLE_TYPES), 0);
        for (uint32_t row = 0; row < 105;)
            row += result_writer_rows(&writer, vectors, row, 105, &prefix, &many);
        for (uint32_t row = 0; row < 105; row++)
            result_writer_row(&writer, vectors, row, &prefix, &single);
        assert_true(slice_equal(buf_slice(&many), buf_slice(&single)));
        result_writer_close(&writer);
        buf_close(&many);
        buf_close(&single);
    }
    for (unsigned t = 0; t < SAMPLE_TYPES; t++)
        vector_close(&vectors[t]);
}

static void test_numbers_of_every_length(void **state)
{
    (void)state;
    for (int64_t power = 1, digits = 1; digits < 15; power *= 10, digits++)
        for (int64_t i = -10000; i <= 10000; i += power == 1 ? 1 : 100) {
            int64_t value = i * power / 2 - (i % 200 != 0);
            char text[TYPE_TEXT_MAX], expected[TYPE_TEXT_MAX];

            snprintf(expected, sizeof expected, "%ld", value);
            type_print((struct column_type){.kind = TYPE_BIGINT}, &value, text);
            assert_string_equal(text, expected);
            snprintf(expected, sizeof expected, "%s%ld.%02ld", value < 0 ? "-" : "",
                     labs(value) / 100, labs(value) % 100);
            type_print((struct column_type){.kind = TYPE_DECIMAL, .precision = 18, .scale = 2},
                       &value, text);
            assert_string_equal(text, expected);
        }
}

/* Tries a special character at every position, for lengths around the copy width. The same
 * character in the padding after the string must be ignored. */
static void test_escaping_at_every_position(void **state)
{
    static const char specials[] = {',', '"', '\n', '\r', '\\', '\t', 0x1F, 'a', '\x7F'};
    struct column_type type = {.kind = TYPE_STRING};
    (void)state;
    for (size_t c = 0; c < sizeof specials; c++)
        for (size_t len = 1; len <= 19; len++)
            for (size_t at = 0; at < len; at++) {
                char text[20];
                struct buf json = BUF_INIT;
                struct buf csv = BUF_INIT;
                struct vector vector;
                struct result_column column = {.name = "c", .type = type};
                struct result_writer writer;

                memset(text, 'x', len);
                text[at] = specials[c];
                text[len] = 0;
                vector_init(&vector, type);
                append_text(&vector, text);
                append_text(&vector, ",,\"\"\n\n\\\\");
                buf_append_str(&json, "{\"c\":");
                json_append_cstr(&json, text);
                buf_append_str(&json, "}\n");
                bool quoted = strchr(",\"\n\r", specials[c]) != NULL;
                buf_append_str(&csv, quoted ? "\"" : "");
                for (size_t i = 0; i < len; i++) {
                    if (text[i] == '"')
                        buf_append_u8(&csv, '"');
                    buf_append_u8(&csv, (uint8_t)text[i]);
                }
                buf_append_str(&csv, quoted ? "\"\n" : "\n");
                for (unsigned format = 0; format < 2; format++) {
                    struct buf out = BUF_INIT;
                    assert_int_equal(
                        result_writer_open(&writer, format == 0 ? RESULT_JSON_LINES : RESULT_CSV,
                                           &column, 1),
                        0);
                    result_writer_row(&writer, &vector, 0, NULL, &out);
                    assert_string_equal(buf_cstr(&out), buf_cstr(format == 0 ? &json : &csv));
                    result_writer_close(&writer);
                    buf_close(&out);
                }
                vector_close(&vector);
                buf_close(&json);
                buf_close(&csv);
            }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_values_as_json),
        cmocka_unit_test(test_values_as_csv),
        cmocka_unit_test(test_row_prefix),
        cmocka_unit_test(test_all_types_yield_valid_json),
        cmocka_unit_test(test_many_rows_equal_single_rows),
        cmocka_unit_test(test_numbers_of_every_length),
        cmocka_unit_test(test_escaping_at_every_position),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
