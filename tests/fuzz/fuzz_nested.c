/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes nested types and their values. The input is a type, a newline and a value. What is stored
 * must be JSON, and must load back unchanged. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "sql/expr/sql_type.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_value(const struct type_node *tree, struct slice text)
{
    const struct type_rules rules = {.tree = tree};
    struct buf out = BUF_INIT, again = BUF_INIT;
    enum type_parse_result result = type_parse_nested(text, &rules, &out);

    if (result == TYPE_PARSED || result == TYPE_INEXACT) {
        struct slice stored = slice_of(out.data, out.len);

        TG_CHECK(type_check_bytes(tree->type, (const char *)out.data, out.len) == TYPE_PARSED);
        TG_CHECK(type_parse_nested(stored, &rules, &again) == TYPE_PARSED);
        TG_CHECK(slice_equal(stored, slice_of(again.data, again.len)));
    }
    buf_close(&out);
    buf_close(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *newline = size > 0 ? memchr(data, '\n', size) : NULL;
    struct sql_lexer lexer;
    struct column_type type;
    struct type_node *tree = NULL;
    uint32_t count = 0;

    if (newline == NULL)
        return 0;
    size_t len = (size_t)(newline - data);
    if (sql_lexer_open(&lexer, (const char *)data, len, NULL) == 0 &&
        sql_type_parse_tree(&lexer, &type, &tree, &count) == 0 &&
        type_tree_validate(tree, count, NULL) == 0)
        check_value(tree, slice_of(newline + 1, size - len - 1));
    sql_lexer_close(&lexer);
    free(tree);
    return 0;
}
