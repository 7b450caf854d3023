/* SPDX-License-Identifier: Apache-2.0 */
/* Prints expressions. Operands that are operations get parentheses, so precedence never matters. */
#include "sql/expr/sql_print.h"

#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/types/type_binary.h"
#include "sql/expr/sql_parse.h"

struct printer {
    sql_renamer *rename;
    void *ctx;
    struct buf *out;
    size_t start; /* of the expression in `out` */
};

static void print_quoted(struct slice text, char quote, struct buf *out)
{
    buf_append(out, &quote, 1);
    for (const uint8_t *c = text.data; c < text.data + text.len; c++) {
        if (*c == quote || (*c == '\\' && quote != '`'))
            buf_append_u8(out, *c);
        if (*c == '\0')
            buf_append_str(out, "\\0");
        else
            buf_append_u8(out, *c);
    }
    buf_append(out, &quote, 1);
}

/* In an expression, 0x61 would be a name. Only up to 64 bits can be a number. */
static void print_binary(const struct sql_node *node, struct buf *out)
{
    if (node->len > 0 && (node->literal != SQL_LITERAL_BITS || node->len > sizeof(uint64_t))) {
        buf_append_str(out, "_binary ");
        binary_append_text(slice_of(node->text, node->len), out);
        return;
    }
    buf_append_str(out, node->literal == SQL_LITERAL_BITS ? "b'" : "X'");
    for (size_t bit = 0; bit < 8 * node->len; bit++)
        buf_append_u8(out, ((uint8_t)node->text[bit / 8] & 0x80 >> bit % 8) != 0 ? '1' : '0');
    buf_append_u8(out, '\'');
}

static bool is_call(const struct sql_node *node, const char *name)
{
    return strcasecmp(node->text, name) == 0;
}

/* The parser would expand an operator on rows, but leaves a call as it is. */
static bool has_row(const struct sql_node *node)
{
    for (uint32_t i = 0; i < node->count; i++)
        if (node->args[i]->kind == SQL_NODE_CALL && is_call(node->args[i], "row"))
            return true;
    return false;
}

static bool is_infix(const struct sql_node *node)
{
    static const char *const words[] = {
        "<=>", "<=", ">=", "<>", "!=",  "==", "=",   "<",   ">",   "+",    "-",      "*",    "/",
        "%",   "&",  "|",  "^",  "and", "or", "xor", "div", "mod", "like", "regexp", "rlike"};
    bool found = false;

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        found = found || is_call(node, words[i]);
    return found && (node->count == 2 || sql_node_is_chain(node)) && !has_row(node);
}

static void print_node(const struct printer *p, const struct sql_node *node, bool is_operand);

static void print_arguments(const struct printer *p, const struct sql_node *node, uint32_t first)
{
    buf_append_u8(p->out, '(');
    for (uint32_t i = first; i < node->count; i++) {
        buf_append_str(p->out, i > first ? ", " : "");
        print_node(p, node->args[i], false);
    }
    buf_append_u8(p->out, ')');
}

static void print_call(const struct printer *p, const struct sql_node *node, bool is_operand)
{
    const bool is_in = is_call(node, "in") && node->count > 1 && !has_row(node);
    const bool is_not = is_call(node, "not") && node->count == 1;
    const bool is_operation = is_infix(node) || is_in || is_not;

    buf_append_str(p->out, is_operand && is_operation ? "(" : "");
    if (is_infix(node)) {
        print_node(p, node->args[0], true);
        for (uint32_t i = 1; i < node->count; i++) {
            buf_printf(p->out, " %s ", node->text);
            print_node(p, node->args[i], true);
        }
    } else if (is_in) {
        print_node(p, node->args[0], true);
        buf_append_str(p->out, " in ");
        print_arguments(p, node, 1);
    } else if (is_call(node, "case") && node->count >= 3 && node->count % 2 == 1) {
        buf_append_str(p->out, "case");
        for (uint32_t i = 0; i < node->count; i++) {
            buf_append_str(p->out, i % 2 == 1            ? " then "
                                   : i + 1 < node->count ? " when "
                                                         : " else ");
            print_node(p, node->args[i], false);
        }
        buf_append_str(p->out, " end");
    } else {
        if (is_not || sql_is_function_word(node->text))
            buf_append_str(p->out, node->text);
        else
            print_quoted(slice_str(node->text), '`', p->out);
        print_arguments(p, node, 0);
    }
    buf_append_str(p->out, is_operand && is_operation ? ")" : "");
}

static void print_node(const struct printer *p, const struct sql_node *node, bool is_operand)
{
    /* BETWEEN and CASE repeat an operand, so nesting them multiplies the text. */
    if (p->out->err == 0 && p->out->len - p->start > SQL_PRINTED_BYTES_MAX)
        p->out->err = TG_TOO_LARGE;
    if (p->out->err != 0)
        return;
    if (sql_node_is_try_cast(node)) {
        buf_append_str(p->out, "try_");
        print_node(p, node->args[0], false);
    } else if (node->kind == SQL_NODE_CALL) {
        print_call(p, node, is_operand);
    } else if (node->kind == SQL_NODE_CAST) {
        TG_CHECK(node->set == NULL);
        buf_append_str(p->out, "cast(");
        print_node(p, node->args[0], false);
        buf_append_str(p->out, " as ");
        type_print_name(node->type, p->out);
        buf_append_u8(p->out, ')');
    } else if (node->kind == SQL_NODE_COLUMN) {
        print_quoted(slice_str(p->rename != NULL ? p->rename(p->ctx, node->text) : node->text), '`',
                     p->out);
    } else if (node->literal != SQL_LITERAL_TEXT) {
        print_binary(node, p->out);
    } else if (node->kind == SQL_NODE_STRING) {
        print_quoted(slice_of(node->text, node->len), '\'', p->out);
    } else {
        buf_append_str(p->out, node->kind == SQL_NODE_NULL ? "NULL" : node->text);
    }
}

void sql_print(const struct sql_node *node, sql_renamer *rename, void *ctx, struct buf *out)
{
    print_node(&(struct printer){rename, ctx, out, out->len}, node, false);
}

void sql_print_string(struct slice text, struct buf *out)
{
    print_quoted(text, '\'', out);
}
