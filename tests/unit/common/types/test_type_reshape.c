/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of nested types, and values that predate them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/types/packed_text.h"
#include "common/types/type_reshape.h"
#include "sql/expr/sql_type.h"

static struct type_node *tree_of(const char *text)
{
    struct type_node *tree = NULL;
    struct column_type type;
    struct sql_lexer lexer;
    uint32_t count;

    sql_lexer_open(&lexer, text, strlen(text), NULL);
    assert_int_equal(sql_type_parse_tree(&lexer, &type, &tree, &count), 0);
    sql_lexer_close(&lexer);
    return tree;
}

static void append_loaded(struct vector *vector, const struct type_node *tree, const char *text)
{
    struct buf stored = BUF_INIT;

    assert_int_equal(
        type_parse_nested(slice_str(text), &(struct type_rules){.tree = tree}, &stored),
        TYPE_PARSED);
    assert_int_equal(vector_append_bytes(vector, stored.data, stored.len), 0);
    buf_close(&stored);
}

static void test_reshaped_value_equals_a_loaded_one(void **state)
{
    static const char *const cases[][3] = {
        {"STRUCT<a:INT>", "STRUCT<a:INT,`b\"`:ARRAY<INT>>", "{\"a\":1}"},
        {"STRUCT<a:STRING>", "STRUCT<a:STRING,b:INT>", "{\"a\":\"\\u0000\\\"\\\\\\n\\u00e9/\"}"},
        {"ARRAY<STRUCT<a:INT>>", "ARRAY<STRUCT<a:DECIMAL(12,2),b:INT>>", "[null,{},{\"a\":-7}]"},
        {"MAP<DATE,STRUCT<a:DATE>>", "MAP<DATE,STRUCT<a:DATETIME(3),b:IPV4>>",
         "{\"2026-01-01\":{\"a\":\"2026-02-03\"},\"2026-01-02\":null}"},
        {"ARRAY<FLOAT>", "ARRAY<DOUBLE>", "[0.1,1e6,1e-5,1e20,-0,\"nan\",\"-inf\"]"},
        {"ARRAY<DECIMAL(3,1)>", "ARRAY<DECIMAL(30,4)>", "[-0.5,0,99.9]"},
        {"ARRAY<DATETIME>", "ARRAY<DATETIME(6)>", "[\"0000-01-01 00:00:00\"]"},
        {"STRUCT<a:BOOLEAN,l:BIGINT,c:CHAR(2),i:IPV6,m:MAP<INT,INT>,e:ARRAY<INT>>",
         "STRUCT<a:BOOLEAN,l:LARGEINT,c:STRING,i:IPV6,m:MAP<INT,BIGINT>,e:ARRAY<INT>>",
         "{true, -9223372036854775808, '12', '::1', {}, []}"},
        /* After a restore. */
        {"STRUCT<a:INT,x:INT,y:INT>", "STRUCT<a:INT,y:INT>", "{\"a\":1,\"x\":2,\"y\":3}"},
        {"ARRAY<STRUCT<a:INT,x:ARRAY<INT>,y:INT,z:INT>>", "ARRAY<STRUCT<a:INT,y:INT,x:ARRAY<INT>>>",
         "[{a:1,x:[2],y:3,z:4},{y:5}]"}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct type_node *from = tree_of(cases[i][0]), *to = tree_of(cases[i][1]);
        struct vector values, text;

        vector_init(&values, to->type);
        vector_init(&text, to->type);
        append_loaded(&values, to, cases[i][2]);
        assert_int_equal(vector_append_null(&values), 0);
        append_loaded(&values, from, cases[i][2]);
        append_loaded(&values, to, cases[i][2]);
        assert_int_equal(packed_print_rows(&values, 2, 1, &text), 0); /* as stored below level 6 */
        assert_int_equal(vector_append_row(&values, &text, 0), 0);
        assert_int_equal(vector_reshape(&values, 1, to, true), 0);
        assert_true(values.rows == 5 && vector_is_null(&values, 1));
        for (uint32_t row = 2; row < values.rows; row++)
            if (!slice_equal(vector_bytes(&values, row), vector_bytes(&values, 0)))
                fail_msg("%s: row %u differs", cases[i][1], row);
        vector_close(&text);
        vector_close(&values);
        free(from);
        free(to);
    }
}

static void test_reshaped_size_is_bounded(void **state)
{
    struct buf type = BUF_INIT, text = BUF_INIT;
    struct vector values;

    (void)state;
    buf_append_str(&type, "ARRAY<STRUCT<a:INT");
    for (int i = 0; i < 1000; i++)
        buf_printf(&type, ",field_%d:INT", i);
    buf_append_str(&type, ">>");
    for (int i = 0; i < 100000; i++)
        buf_append_str(&text, i == 0 ? "[{\"a\":1}" : ",{\"a\":1}");
    buf_append_u8(&text, ']');
    struct type_node *tree = tree_of(buf_cstr(&type));
    vector_init(&values, tree->type);
    assert_int_equal(vector_append_bytes(&values, text.data, text.len), 0);
    assert_int_equal(vector_reshape(&values, 0, tree, true), TG_TOO_LARGE);
    struct type_node *narrow = tree_of("ARRAY<STRUCT<a:INT>>");
    vector_clear(&values);
    append_loaded(&values, narrow, buf_cstr(&text));
    assert_int_equal(vector_reshape(&values, 0, tree, true), TG_TOO_LARGE);
    free(narrow);
    vector_close(&values);
    free(tree);
    buf_close(&type);
    buf_close(&text);
}

static void test_join(void **state)
{
    static const char *const cases[][3] = {
        {"STRUCT<a:INT,y:DATE>", "STRUCT<a:DECIMAL(3,2),x:INT,y:DATETIME>",
         "STRUCT<a:DECIMAL(12,2),y:DATETIME>"},
        {"MAP<INT,ARRAY<BIGINT>>", "MAP<INT,ARRAY<INT>>", "MAP<INT,ARRAY<BIGINT>>"},
        {"STRUCT<a:INT,x:INT>", "STRUCT<a:INT,x:STRING>", NULL},
        {"STRUCT<x:ARRAY<INT>>", "STRUCT<x:INT>", NULL},
        {"STRUCT<x:MAP<BIGINT,INT>>", "STRUCT<x:MAP<INT,INT>>", NULL}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct type_node *tree = tree_of(cases[i][0]), *other = tree_of(cases[i][1]);
        struct type_node *expected = cases[i][2] != NULL ? tree_of(cases[i][2]) : NULL;

        assert_int_equal(type_tree_join(tree, other), expected != NULL);
        assert_true(expected == NULL || type_tree_equal(tree, expected));
        free(tree);
        free(other);
        free(expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_reshaped_value_equals_a_loaded_one),
                                       cmocka_unit_test(test_reshaped_size_is_bounded),
                                       cmocka_unit_test(test_join)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
