/* SPDX-License-Identifier: Apache-2.0 */
/* A part that is pushed down also sees rows that the subquery would have left out, so it must not be able
 * to fail on them. Only comparisons of columns and constants qualify; they are also what prunes reads. */
#include "sql/select/pushdown.h"

#include <strings.h>
#include <sys/param.h>

#include "sql/select/names.h"

bool pushdown_is_call(const struct sql_node *node, const char *name)
{
    return node->kind == SQL_NODE_CALL && (node->count == 2 || sql_node_is_chain(node)) &&
           strcmp(node->text, name) == 0;
}

bool pushdown_is_constant(const struct sql_node *node)
{
    for (uint32_t i = 0; i < node->count; i++)
        if (!pushdown_is_constant(node->args[i]))
            return false;
    return node->kind != SQL_NODE_COLUMN && node->set == NULL &&
           (node->kind != SQL_NODE_CALL || !expr_function_is_random(node->text, node->count));
}

static bool cannot_fail(const struct sql_node *node)
{
    static const char *const NAMES[] = {"=",  "==", "<=>",  "!=",     "<>",  "<",   "<=", ">",
                                        ">=", "in", "like", "isnull", "not", "and", "or"};

    for (size_t i = 0; node->kind == SQL_NODE_CALL && i < sizeof NAMES / sizeof NAMES[0]; i++)
        if (strcasecmp(node->text, NAMES[i]) == 0)
            return true;
    return false;
}

/* A pushed part names its columns, but those of a UNION may share a name, which then means the first. */
static bool is_shadowed(const struct sql_source_table *table, int column)
{
    for (int i = 0; table->origins == NULL && i < column; i++)
        if (strcasecmp(table->columns[i].name, table->columns[column].name) == 0)
            return true;
    return false;
}

static int target_of(const struct pushdown *p, const struct sql_node *node)
{
    const int at = names_find(p->ctx, p->select, p->from, node) - (int)p->first;

    if (at < 0 || at >= (int)p->count)
        return -1;
    const int target = p->map != NULL ? p->map[at] : at;

    return is_shadowed(p->to, target) ? -1 : target;
}

static bool can_push(const struct pushdown *p, const struct sql_node *node)
{
    if (node->kind == SQL_NODE_COLUMN)
        return target_of(p, node) >= 0;
    if (!cannot_fail(node))
        return pushdown_is_constant(node);
    for (uint32_t i = 0; i < node->count; i++)
        if (!can_push(p, node->args[i]))
            return false;
    return true;
}

static struct sql_node *translate(const struct pushdown *p, const struct sql_node *node)
{
    if (node->kind == SQL_NODE_COLUMN)
        return names_node(p->builder, p->to, (uint32_t)target_of(p, node));
    if (!cannot_fail(node))
        return (struct sql_node *)node; /* not modified */
    struct sql_node *copy = sql_node_new(p->builder, SQL_NODE_CALL, node->text);

    for (uint32_t i = 0; i < node->count; i++)
        copy = sql_node_add(p->builder, copy, translate(p, node->args[i]));
    return copy;
}

struct binding {
    struct expr_program *program;
    const struct sql_source_table *table;
};

static struct expr *resolve(void *data, const char *name)
{
    const struct binding *b = data;

    for (uint32_t i = 0; i < b->table->column_count; i++) {
        const struct sql_source_column *column = &b->table->columns[i];

        if (strcasecmp(column->name, name) == 0)
            return expr_declare(expr_input(b->program, column->type, column->tree),
                                column->declared);
    }
    return NULL;
}

/* If losses are refused, even a comparison fails if it parses a column. It must not run without the parts
 * that guard it. */
static bool may_refuse_loss(const struct pushdown *p, const struct sql_node *condition)
{
    if (!sql_refuses_losses(p->ctx))
        return false;
    struct binding b = {sql_program_open(p->ctx), p->from};
    const bool is_plain =
        expr_is_plain_condition(expr_bind_predicate(b.program, condition, resolve, &b));

    expr_program_close(b.program);
    return !is_plain;
}

static bool fits(const struct sql_node *a, const struct sql_node *b)
{
    /* Half of the limits, because a read adds conditions of its own. */
    return a->terms + b->terms < SQL_NODES_MAX / 2 && a->size + b->size < SQL_SIZE_MAX / 2 &&
           MAX(a->depth, b->depth) < SQL_DEPTH_MAX / 2;
}

const struct sql_node *pushdown_add(const struct pushdown *p, const struct sql_node *where,
                                    const struct sql_node *condition)
{
    if (condition == NULL || p->ctx->err != 0)
        return where;
    if (pushdown_is_call(condition, "and")) {
        for (uint32_t i = 0; i < condition->count; i++)
            where = pushdown_add(p, where, condition->args[i]);
        return where;
    }
    /* A string is a valid operand of AND, but not a valid condition. */
    if (condition->kind == SQL_NODE_STRING || !can_push(p, condition) ||
        (where != NULL && !fits(where, condition)) || may_refuse_loss(p, condition))
        return where;
    struct sql_node *part = translate(p, condition);

    if (where != NULL)
        part = sql_node_call(p->builder, "and", (struct sql_node *)where, part);
    return sql_check(p->ctx, p->builder->lexer.err) ? part : where;
}
