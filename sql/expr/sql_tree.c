/* SPDX-License-Identifier: Apache-2.0 */
/* Builds syntax trees of bounded size and depth. */
#include "sql/expr/sql_tree.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/memory_account.h"
#include "common/types/type_widen.h"

void sql_tree_close(struct sql_tree *tree)
{
    while (tree->newest != NULL) {
        struct sql_node *node = tree->newest;
        tree->newest = node->older;
        memory_free(node->args);
        memory_free(node);
    }
    tree->root = NULL;
}

bool sql_node_equal(const struct sql_node *a, const struct sql_node *b)
{
    if (a->kind != b->kind || a->len != b->len || a->size != b->size || a->count != b->count ||
        !type_equal(a->type, b->type) || a->literal != b->literal ||
        (a->kind == SQL_NODE_STRING ? memcmp(a->text, b->text, a->len)
                                    : strcasecmp(a->text, b->text)) != 0)
        return false;
    for (uint32_t i = 0; i < a->count; i++)
        if (!sql_node_equal(a->args[i], b->args[i]))
            return false;
    return true;
}

bool sql_node_is_call(const struct sql_node *node, const char *name)
{
    return node->kind == SQL_NODE_CALL && strcasecmp(node->text, name) == 0;
}

bool sql_node_is_chain(const struct sql_node *node)
{
    return node->count > 1 && (sql_node_is_call(node, "and") || sql_node_is_call(node, "or"));
}

bool sql_node_has_set(const struct sql_node *node)
{
    for (uint32_t i = 0; node != NULL && i < node->count; i++)
        if (sql_node_has_set(node->args[i]))
            return true;
    return node != NULL && node->set != NULL;
}

static struct sql_node *new_node(struct sql_builder *b, enum sql_node_kind kind, struct slice text)
{
    struct sql_node *node = b->lexer.err == 0 ? memory_calloc(sizeof *node + text.len + 1) : NULL;

    if (node == NULL) {
        sql_lexer_fail_at(&b->lexer, TG_NOMEM, "out of memory");
        return NULL;
    }
    node->kind = kind;
    node->size = node->terms = 1;
    node->older = b->tree->newest;
    node->len = (uint32_t)text.len;
    memcpy(node->text, text.data, text.len);
    return b->tree->newest = node;
}

struct sql_node *sql_node_new(struct sql_builder *b, enum sql_node_kind kind, const char *text)
{
    return new_node(b, kind, slice_str(text));
}

struct sql_node *sql_node_string(struct sql_builder *b, struct slice text)
{
    return new_node(b, SQL_NODE_STRING, text);
}

/* A call without a name only collects the arguments of another. */
static bool is_long_list(const struct sql_node *node)
{
    return node->count > SQL_SHORT_LIST_MAX &&
           (sql_node_is_call(node, "") || sql_node_is_call(node, "in") || sql_node_is_chain(node));
}

struct sql_node *sql_node_add(struct sql_builder *b, struct sql_node *node, struct sql_node *arg)
{
    if (b->lexer.err != 0)
        return NULL;
    if ((node->count & (node->count - 1)) == 0) { /* a power of two, or zero */
        struct sql_node **args =
            memory_realloc(node->args, MAX(2 * node->count, 1) * sizeof(struct sql_node *));

        if (args == NULL) {
            sql_lexer_fail_at(&b->lexer, TG_NOMEM, "out of memory");
            return NULL;
        }
        node->args = args;
    }
    node->args[node->count++] = arg;
    node->size += arg->size;
    node->terms = is_long_list(node) ? MAX(node->terms, arg->terms + 1) : node->terms + arg->terms;
    if (node->depth <= arg->depth)
        node->depth = arg->depth + 1;
    if (node->depth > SQL_DEPTH_MAX)
        sql_lexer_fail_at(&b->lexer, TG_INVALID, "the expression is nested too deeply");
    if (node->terms > SQL_NODES_MAX)
        sql_lexer_fail_at(&b->lexer, TG_INVALID, "the expression has more than %d terms",
                          SQL_NODES_MAX);
    if (node->size > SQL_SIZE_MAX)
        sql_lexer_fail_at(&b->lexer, TG_INVALID,
                          "with its lists, the expression has more than %d terms; split the "
                          "request, or load the values into a table and use IN (query)",
                          SQL_SIZE_MAX);
    return node;
}

struct sql_node *sql_node_call(struct sql_builder *b, const char *name, struct sql_node *first,
                               struct sql_node *second)
{
    struct sql_node *node = sql_node_new(b, SQL_NODE_CALL, name);

    if (first != NULL)
        node = sql_node_add(b, node, first);
    return second != NULL ? sql_node_add(b, node, second) : node;
}

struct sql_node *sql_node_chain(struct sql_builder *b, const char *name, struct sql_node *first,
                                struct sql_node *next)
{
    if (b->lexer.err == 0 && sql_node_is_chain(first) && sql_node_is_call(first, name))
        return sql_node_add(b, first, next);
    return sql_node_call(b, name, first, next);
}

struct sql_node *sql_node_cast(struct sql_builder *b, struct sql_node *value,
                               struct column_type type)
{
    struct sql_node *node = sql_node_add(b, sql_node_new(b, SQL_NODE_CAST, ""), value);

    if (node != NULL)
        node->type = type;
    return node;
}

bool sql_node_is_try_cast(const struct sql_node *node)
{
    return node->kind == SQL_NODE_CALL && node->count == 1 && strcmp(node->text, "try_cast") == 0 &&
           node->args[0]->kind == SQL_NODE_CAST;
}

bool sql_node_has_try_cast(const struct sql_node *node)
{
    for (uint32_t i = 0; node != NULL && i < node->count; i++)
        if (sql_node_has_try_cast(node->args[i]))
            return true;
    return node != NULL && sql_node_is_try_cast(node);
}

struct sql_node *sql_node_nullary(struct sql_builder *b, const char *name)
{
    char call[48];

    snprintf(call, sizeof call, "%.40s()", name);
    struct sql_node *value = b->variable != NULL ? b->variable(b, call) : NULL;
    return value != NULL ? value : sql_node_new(b, SQL_NODE_CALL, name);
}

struct sql_node *sql_node_aggregate(struct sql_builder *b, const char *name, const char *modifier)
{
    char call[64];

    if (strlen(name) > 40)
        sql_lexer_fail_at(&b->lexer, CAUSE_UNKNOWN_FUNCTION, "unknown function '%.64s'", name);
    snprintf(call, sizeof call, "%.40s(%.16s)", name, modifier);
    return sql_node_new(b, SQL_NODE_CALL, call);
}

struct sql_node *sql_node_qualify(struct sql_builder *b, const struct sql_node *qualifier,
                                  struct sql_node *name)
{
    if (b->variable == NULL)
        sql_lexer_fail_at(&b->lexer, TG_SYNTAX, "write a name that contains '.' in backquotes");
    if (b->lexer.err != 0)
        return NULL;
    name->qualifier = qualifier;
    return name;
}

struct sql_node *sql_node_extend(struct sql_builder *b, struct sql_node *node,
                                 const struct sql_node *list)
{
    for (uint32_t i = 0; b->lexer.err == 0 && i < list->count; i++)
        node = sql_node_add(b, node, list->args[i]);
    return node;
}

struct sql_node *sql_node_case(struct sql_builder *b, struct sql_node *operand,
                               const struct sql_node *whens, struct sql_node *otherwise)
{
    struct sql_node *node = sql_node_new(b, SQL_NODE_CALL, "case");

    for (uint32_t i = 0; b->lexer.err == 0 && i < whens->count; i++) {
        struct sql_node *arg = whens->args[i];
        if (operand != NULL && i % 2 == 0)
            arg = sql_node_call(b, "=", operand, arg);
        node = sql_node_add(b, node, arg);
    }
    return sql_node_add(b, node, otherwise);
}

struct sql_node *sql_node_interval(struct sql_builder *b, const char *function,
                                   struct sql_node *time, struct sql_node *amount, const char *unit)
{
    bool add = strcasecmp(function, "date_add") == 0 || strcasecmp(function, "adddate") == 0;
    char name[48];

    if (!add && strcasecmp(function, "date_sub") != 0 && strcasecmp(function, "subdate") != 0)
        sql_lexer_fail_at(&b->lexer, TG_SYNTAX, "function '%.64s' does not take an INTERVAL",
                          function);
    if (strlen(unit) > 32)
        sql_lexer_fail_at(&b->lexer, TG_SYNTAX, "unknown unit '%.64s'", unit);
    snprintf(name, sizeof name, "%.32ss_%s", unit, add ? "add" : "sub");
    return sql_node_call(b, name, time, amount);
}

struct sql_node *sql_node_convert_tz(struct sql_builder *b, struct sql_node *time, const char *from,
                                     const char *to)
{
    struct sql_node *call =
        sql_node_call(b, "convert_tz", time, sql_node_new(b, SQL_NODE_STRING, from));

    return sql_node_add(b, call, sql_node_new(b, SQL_NODE_STRING, to));
}
