/* SPDX-License-Identifier: Apache-2.0 */
/* Values of ARRAY, MAP and STRUCT types. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/types/packed_text.h"
#include "sql/expr/sql_type.h"

static enum type_parse_result parse(const char *sql, const char *text, struct buf *out)
{
    struct sql_lexer lexer;
    struct column_type type;
    struct type_node *tree = NULL;
    uint32_t count = 0;

    assert_int_equal(sql_lexer_open(&lexer, sql, strlen(sql), NULL), 0);
    assert_int_equal(sql_type_parse_tree(&lexer, &type, &tree, &count), 0);
    assert_int_equal(type_tree_validate(tree, count, NULL), 0);
    const struct type_rules rules = {.tree = tree};
    struct buf value = BUF_INIT;
    enum type_parse_result result = type_parse_nested(slice_str(text), &rules, &value);
    buf_clear(out);
    if (result != TYPE_BAD && result != TYPE_TOO_LONG)
        packed_print(buf_slice(&value), out);
    buf_close(&value);
    sql_lexer_close(&lexer);
    free(tree);
    return result;
}

static void test_values(void **state)
{
    static const struct {
        const char *type;
        const char *text;
        enum type_parse_result result;
        const char *stored;
    } cases[] = {
        {"ARRAY<INT>", " [ ] ", TYPE_PARSED, "[]"},
        {"ARRAY<INT>", "[01, \"2\", '3', NULL, true]", TYPE_PARSED, "[1,2,3,null,1]"},
        {"ARRAY<INT>", "[1,x,[2],3000000000,]", TYPE_INEXACT, "[1,null,null,null,null]"},
        {"ARRAY<INT>", "", TYPE_BAD, NULL},
        {"ARRAY<INT>", "1", TYPE_BAD, NULL},
        {"ARRAY<INT>", "[1", TYPE_BAD, NULL},
        {"ARRAY<INT>", "[1],[2]", TYPE_BAD, NULL},
        {"ARRAY<INT>", "[[1]", TYPE_BAD, NULL},
        {"ARRAY<INT>", "[\"1]", TYPE_BAD, NULL},
        {"ARRAY<INT>", "{1}", TYPE_BAD, NULL},
        {"ARRAY<STRING>", "[a b, O'Brien, \"null\", null, \"x,]\", '']", TYPE_PARSED,
         "[\"a b\",\"O'Brien\",\"null\",null,\"x,]\",\"\"]"},
        {"ARRAY<STRING>", "[\"\\u00e9\\n\\\"\", 'it\\'s', \"C:\\dir\"]", TYPE_PARSED,
         "[\"é\\n\\\"\",\"it's\",\"C:\\\\dir\"]"},
        {"ARRAY<STRING>", "[\"a\"b]", TYPE_INEXACT, "[null]"},
        {"ARRAY<STRING>", "[{\"a\":[1,2]}]", TYPE_PARSED, "[\"{\\\"a\\\":[1,2]}\"]"},
        {"ARRAY<CHAR(2)>", "[aé]", TYPE_INEXACT, "[\"a\"]"},
        {"ARRAY<DOUBLE>", "[1e2,nan]", TYPE_PARSED, "[100,\"nan\"]"},
        {"ARRAY<DECIMAL(5,2)>", "[1.005]", TYPE_PARSED, "[1.01]"},
        {"ARRAY<ARRAY<INT>>", "[[1],\"[2]\",3]", TYPE_INEXACT, "[[1],[2],null]"},
        {"MAP<INT,STRING>", "{2:a, \"1\":b:c, 02:d, 0:null}", TYPE_PARSED,
         "{\"1\":\"b:c\",\"2\":\"d\",\"0\":null}"},
        {"MAP<INT,STRING>", "{1}", TYPE_BAD, NULL},
        {"MAP<INT,STRING>", "{x:a}", TYPE_BAD, NULL},
        {"MAP<INT,STRING>", "{1.5:a}", TYPE_BAD, NULL},
        {"MAP<CHAR(1),INT>", "{ab:1}", TYPE_BAD, NULL},
        {"MAP<STRING,INT>", "{null:1}", TYPE_BAD, NULL},
        {"STRUCT<a:INT,b:STRING>", "{1, 10:30}", TYPE_PARSED, "{\"a\":1,\"b\":\"10:30\"}"},
        {"STRUCT<a:INT,b:STRING>", "{z:0, \"B\":x, a:1, a:2}", TYPE_PARSED,
         "{\"a\":1,\"b\":\"x\"}"},
        {"STRUCT<a:INT,b:STRING>", "{}", TYPE_PARSED, "{\"a\":null,\"b\":null}"},
        {"STRUCT<a:INT,b:STRING>", "{1}", TYPE_BAD, NULL},
        {"STRUCT<a:INT,b:STRING>", "{1,x,y}", TYPE_BAD, NULL},
        {"STRUCT<a:INT,b:STRING>", "{a:1,x}", TYPE_BAD, NULL},
        {"STRUCT<a:INT,b:STRING>", "{\"y\":1,\"z\":2}", TYPE_BAD, NULL},
        {"STRUCT<m:MAP<DATE,ARRAY<INT>>,i:IPV6>", "{{2024-1-2:[1]}, 0::1}", TYPE_PARSED,
         "{\"m\":{\"2024-01-02\":[1]},\"i\":\"::1\"}"},
    };
    struct buf out = BUF_INIT;

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (parse(cases[i].type, cases[i].text, &out) != cases[i].result)
            fail_msg("wrong result for %s", cases[i].text);
        if (cases[i].stored != NULL)
            assert_string_equal(buf_cstr(&out), cases[i].stored);
    }
    buf_close(&out);
}

static void test_stored_size_is_limited(void **state)
{
    struct buf text = BUF_INIT, out = BUF_INIT;

    (void)state;
    buf_append_str(&text, "[[");
    for (int i = 0; i < STRING_BYTES_MAX / 30; i++)
        buf_append_str(&text, "1,");
    buf_append_str(&text, "1]]");
    assert_int_equal(parse("ARRAY<ARRAY<INT>>", buf_cstr(&text), &out), TYPE_PARSED);
    assert_int_equal(parse("ARRAY<ARRAY<DECIMAL(38,30)>>", buf_cstr(&text), &out), TYPE_TOO_LONG);
    buf_close(&text);
    buf_close(&out);
}

/* The limit is that of the text, although these elements take 16 and 17 bytes when they are packed. */
static void test_longest_text_loads(void **state)
{
    static const char *const firsts[] = {"[1234", "[null"};
    struct buf text = BUF_INIT, out = BUF_INIT;

    (void)state;
    for (size_t i = 0; i < sizeof firsts / sizeof *firsts; i++) {
        buf_clear(&text);
        buf_append_str(&text, firsts[i]);
        while (text.len < STRING_BYTES_MAX - 1)
            buf_append_str(&text, ",1");
        buf_append_str(&text, "]");
        assert_int_equal(parse("ARRAY<LARGEINT>", buf_cstr(&text), &out), TYPE_PARSED);
        assert_true(out.len == STRING_BYTES_MAX && slice_equal(buf_slice(&out), buf_slice(&text)));
        text.len--;
        buf_append_str(&text, "0]");
        assert_int_equal(parse("ARRAY<LARGEINT>", buf_cstr(&text), &out), TYPE_TOO_LONG);
    }
    buf_close(&text);
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_values),
        cmocka_unit_test(test_stored_size_is_limited),
        cmocka_unit_test(test_longest_text_loads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
