/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes nested types and their values. The input is a type, a newline and a value. What is stored
 * must print as JSON that loads back unchanged. The value is also read as a damaged packed one. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/types/packed_text.h"
#include "common/types/type_reshape.h"
#include "sql/expr/sql_type.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_value(const struct type_node *tree, struct slice text)
{
    const struct type_rules rules = {.tree = tree};
    struct buf out = BUF_INIT, printed = BUF_INIT, again = BUF_INIT;
    enum type_parse_result result = type_parse_nested(text, &rules, &out);

    if (result == TYPE_PARSED || result == TYPE_INEXACT) {
        packed_print(buf_slice(&out), &printed);
        TG_CHECK(printed.err == 0);
        TG_CHECK(type_check_bytes(tree->type, (const char *)printed.data, printed.len) ==
                 TYPE_PARSED);
        TG_CHECK(type_parse_nested(buf_slice(&printed), &rules, &again) == TYPE_PARSED);
        TG_CHECK(slice_equal(buf_slice(&out), buf_slice(&again)));
        TG_CHECK(type_reshape(buf_slice(&printed), tree, &again) == 0);
        TG_CHECK(slice_equal(buf_slice(&out), buf_slice(&again)));
    } else if (packed_is_value(text)) {
        packed_print(text, &printed);
        (void)type_reshape(text, tree, &again);
    }
    buf_close(&out);
    buf_close(&printed);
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
