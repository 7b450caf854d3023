/* SPDX-License-Identifier: Apache-2.0 */
/* Which comments the lexer executes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "sql/expr/sql_lexer.h"

/* The tokens without separators, and '?' after an error. */
static void expect_tokens(struct sql_lexer *lexer, const char *expected)
{
    char tokens[64] = "";

    for (; lexer->token.kind != SQL_END; sql_lexer_step(lexer))
        strcat(tokens, lexer->token.text);
    assert_string_equal(strcat(tokens, lexer->err != 0 ? "?" : ""), expected);
    sql_lexer_close(lexer);
}

static void test_versioned_comments(void **state)
{
    static const char *const cases[][3] = {/* text, as a statement, as an expression */
                                           {"a /*! b */ c", "abc", "ac"},
                                           {"/*!40101 a*//*!50799b*/", "ab", ""},
                                           {"a /*!50800 b */ /*!100100 c */", "a", "a"},
                                           {"/*M!999999\\- enable the sandbox mode */", "", ""},
                                           {"/*M! a */ /*M!100100 b */ /*m! c */", "a", ""},
                                           {"/*!123 */", "123", ""},
                                           {"/*! '*/' */", "*/", "?"},
                                           {"/*! a /* b */ c */ d", "acd", "c*/d"},
                                           {"/*!99999 a /* b */ c */ d", "d", "c*/d"},
                                           {"a*/* b */c /*+ d */ # e", "a*c", "a*c"},
                                           {"0x61 0b1100010 _binary 0x63", "abc", "0x610b1100010c"},
                                           {"/*! a", "a?", "?"},
                                           {"/*/", "?", "?"}};
    struct sql_lexer lexer;

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        sql_lexer_open(&lexer, cases[i][0], strlen(cases[i][0]), NULL);
        expect_tokens(&lexer, cases[i][1]);
        sql_lexer_open_expression(&lexer, cases[i][0], strlen(cases[i][0]), NULL);
        expect_tokens(&lexer, cases[i][2]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_versioned_comments)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
