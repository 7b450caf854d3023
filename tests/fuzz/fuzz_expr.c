/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parser, binder and evaluator. The first line is an expression, and the rest is the
 * value of every column. Evaluation must give valid UTF-8, and the same result for equal rows.
 * Printing and parsing an expression must give the same tree. */
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "common/catalog/schema.h"
#include "participant/storage/index/block_summary.h"
#include "sql/expr/expr.h"
#include "sql/expr/sql_parse.h"
#include "sql/expr/sql_print.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The names of these columns select a declared type. Any other name is a STRING. */
static const struct schema_column DECLARED[] = {
    {.name = "t", .type = {.kind = TYPE_STRING}, .mysql_type = (char[]){"time(3)"}},
    {.name = "e", .type = {.kind = TYPE_STRING}, .mysql_type = (char[]){"enum('b','a','1')"}},
    {.name = "s", .type = {.kind = TYPE_STRING}, .mysql_type = (char[]){"set('b','a')"}}};
enum { INPUTS = 1 + sizeof DECLARED / sizeof DECLARED[0] };

static struct expr *resolve(void *ctx, const char *name)
{
    struct expr **inputs = ctx;

    for (unsigned i = 1; i < INPUTS; i++)
        if (strcmp(name, DECLARED[i - 1].name) == 0)
            return inputs[i];
    return inputs[0];
}

/* A summary of a matching row must not exclude it. */
static void check_pruning(struct expr_program *p, const struct sql_node *root, struct expr **inputs,
                          const struct vector *column)
{
    struct expr *condition = expr_bind_predicate(p, root, resolve, inputs);
    const struct vector *result = expr_eval(p, condition);
    struct block_summary summary;
    struct value_ranges ranges;
    struct buf bytes = BUF_INIT;

    if (result == NULL)
        return;
    TG_CHECK(expr_ranges(condition, inputs, 1, &ranges) == 0 &&
             block_summary_build(&column, 1, true, &bytes) == 0 &&
             block_summary_decode(buf_slice(&bytes), &summary));
    TG_CHECK((result->fixed[0] | result->fixed[1]) == 0 ||
             !block_summary_excludes(&summary, &ranges));
    value_ranges_close(&ranges);
    buf_close(&bytes);
}

static void check_printing(const struct sql_node *root)
{
    struct buf text = BUF_INIT;
    struct sql_tree tree = {0};

    sql_print(root, NULL, NULL, &text);
    if (text.err != TG_TOO_LARGE && text.len <= SQL_EXPRESSION_BYTES_MAX)
        TG_CHECK(sql_parse_expression(buf_cstr(&text), NULL, &tree, NULL) == 0 &&
                 sql_node_equal(root, tree.root));
    sql_tree_close(&tree);
    buf_close(&text);
}

/* A malformed result has a cause that can be described. */
static void check_losses(struct expr *e, const struct vector *result)
{
    struct buf text = BUF_INIT;

    for (uint32_t row = 0; row < result->rows; row++) {
        const struct expr_loss loss = expr_find_loss(e, row);
        char scratch[TYPE_TEXT_MAX];

        TG_CHECK(loss.kind == EXPR_LOSS_VALUE || expr_state_at(result, row) != EXPR_MALFORMED);
        if (loss.kind != EXPR_LOSS_NONE)
            expr_loss_input(loss, scratch);
        if (loss.kind == EXPR_LOSS_VALUE)
            expr_loss_print(loss, &text);
    }
    TG_CHECK(text.len == 0 || utf8_valid(text.data, text.len));
    buf_close(&text);
}

static void run(const struct sql_node *root, const char *value)
{
    const struct column_type string = {.kind = TYPE_STRING};
    struct expr_program *p = expr_program_open(&(struct expr_env){0});

    expr_program_track_losses(p, false);
    struct expr *inputs[INPUTS] = {expr_input(p, string, NULL)};
    for (unsigned i = 1; i < INPUTS; i++)
        inputs[i] = expr_declare(expr_input(p, string, NULL), &DECLARED[i - 1]);
    struct expr *e = expr_assign(p, expr_bind(p, root, resolve, inputs), string, false);
    struct vector column;

    vector_init(&column, string);
    for (int row = 0; row < 3; row++)
        TG_CHECK((row == 1 ? vector_append_null(&column)
                           : vector_append_bytes(&column, value, strlen(value))) == 0);
    expr_begin(p, column.rows);
    for (unsigned i = 0; i < INPUTS; i++)
        expr_feed(inputs[i], &column);
    const struct vector *result = expr_eval(p, e);
    TG_CHECK((result == NULL) == (expr_program_error(p, NULL) != 0));
    TG_CHECK(result == NULL || (vector_compare(result, 0, result, 2) == 0 &&
                                utf8_valid(result->bytes, result->bytes_len)));
    if (result != NULL)
        check_losses(e, result);
    check_pruning(p, root, inputs, &column);
    vector_close(&column);
    expr_program_close(p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || !utf8_valid(data, size))
        return 0;
    char *text = strndup((const char *)data, size);
    char *value = strchrnul(text, '\n');
    struct sql_tree tree;

    if (*value != 0)
        *value++ = 0;
    if (sql_parse_expression(text, NULL, &tree, NULL) == 0) {
        check_printing(tree.root);
        run(tree.root, value);
    }
    sql_tree_close(&tree);
    free(text);
    return 0;
}
