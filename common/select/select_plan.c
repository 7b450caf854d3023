/* SPDX-License-Identifier: Apache-2.0 */
/* Binds the clauses of a SELECT. Names are resolved as in MySQL with ONLY_FULL_GROUP_BY. */
#include "common/select/select_plan.h"

#include <stdlib.h>
#include <strings.h>

enum { AGGREGATES_MAX = 4096 };

struct binder {
    struct dml_context *ctx;
    struct select_plan *plan;
    const struct dml_select *select;
    const struct dml_table *table;
    struct select_item *keys; /* of GROUP BY */
};

/* What the names in an expression can refer to. */
struct scope {
    struct binder *binder;
    struct projection *projection;
    const char *clause;
    enum { NO_ALIASES, COLUMNS_FIRST, ALIASES_FIRST } aliases;
};

static struct select_item item_of(const struct binder *b, const struct sql_node *node)
{
    for (uint32_t i = 0; node->kind == SQL_NODE_COLUMN && i < b->table->column_count; i++)
        if (strcasecmp(b->table->columns[i].name, node->text) == 0)
            return (struct select_item){node, (int)i};
    return (struct select_item){node, -1};
}

static bool same_item(struct select_item a, struct select_item b)
{
    return a.column == b.column && (a.column >= 0 || sql_node_equal(a.node, b.node));
}

/* This and the next two functions return an index, or -1. */
static int find_item(const struct select_item *items, uint32_t count, struct select_item item)
{
    for (uint32_t i = 0; i < count; i++)
        if (same_item(items[i], item))
            return (int)i;
    return -1;
}

static int find_alias(const struct binder *b, const struct sql_node *node)
{
    const struct select_plan *plan = b->plan;
    int found = -1;

    if (node->kind != SQL_NODE_COLUMN || node->qualifier != NULL)
        return -1;
    for (uint32_t i = 0; i < plan->column_count; i++) {
        if (strcasecmp(plan->columns[i].name, node->text) != 0)
            continue;
        if (found >= 0 && !same_item(plan->items[found], plan->items[i]))
            dml_fail(b->ctx, TG_INVALID,
                     "column '%.64s' is ambiguous; give the result columns distinct aliases",
                     node->text);
        found = (int)i;
    }
    return found;
}

static int find_alias_or_position(const struct binder *b, const struct sql_node *node)
{
    if (node->kind != SQL_NODE_NUMBER || node->text[strspn(node->text, "0123456789")] != 0)
        return find_alias(b, node);
    const unsigned long position = strtoul(node->text, NULL, 10);
    if (position >= 1 && position <= b->plan->column_count)
        return (int)position - 1;
    dml_fail(b->ctx, TG_INVALID, "unknown column '%.64s': positions are from 1 to %u", node->text,
             b->plan->column_count);
    return -1;
}

/* ---- Expressions ---- */

/* substitute() has resolved every known name. */
static struct expr *unknown_name(void *data, const char *name)
{
    (void)data;
    (void)name;
    return NULL;
}

static bool sees_groups(const struct scope *s)
{
    return s->binder->plan->is_grouped && s->projection == &s->binder->plan->result;
}

/* The group key or table column that the item is, if the scope has it. */
static struct expr *find_input(const struct scope *s, struct select_item item)
{
    const struct binder *b = s->binder;
    const bool grouped = sees_groups(s);
    const int at = grouped ? find_item(b->keys, b->select->group_by.count, item) : item.column;

    if (at < 0)
        return NULL;
    return projection_input(b->ctx, s->projection, (uint32_t)at,
                            grouped ? b->plan->groups.keys.columns[at].type
                                    : b->table->columns[at].type);
}

static void fail_ungrouped(const struct binder *b, int column)
{
    dml_fail(b->ctx, TG_INVALID, "column '%s' must be in GROUP BY or inside an aggregate function",
             b->table->columns[column].name);
}

static bool add_output(struct scope s, struct select_item item)
{
    struct expr *e;

    if (item.node != NULL)
        e = expr_bind(s.projection->program, item.node, unknown_name, &s);
    else if ((e = find_input(&s, item)) == NULL && sees_groups(&s))
        fail_ungrouped(s.binder, item.column);
    return projection_add_output(s.binder->ctx, s.projection, e);
}

static void add_condition(struct scope s, const struct sql_node *node)
{
    if (node != NULL && s.binder->ctx->err == 0)
        projection_add_condition(
            s.binder->ctx, s.projection,
            expr_bind_predicate(s.projection->program, node, unknown_name, &s));
}

static bool add_aggregate(struct binder *b, const struct sql_node *call)
{
    struct select_plan *plan = b->plan;
    const uint32_t first = plan->arguments.out.column_count;

    if (plan->aggregate_count == AGGREGATES_MAX)
        return dml_fail(b->ctx, TG_INVALID, "the statement has more than %d aggregates",
                        AGGREGATES_MAX);
    for (uint32_t i = 0; i < call->count; i++)
        if (!add_output((struct scope){b, &plan->arguments, "another aggregate", NO_ALIASES},
                        item_of(b, call->args[i])))
            return false;
    struct aggregate *list = realloc(plan->aggregates, (plan->aggregate_count + 1) * sizeof *list);
    if (list == NULL)
        return dml_check(b->ctx, TG_NOMEM);
    plan->aggregates = list;
    return aggregate_open(b->ctx, &list[plan->aggregate_count++], call,
                          call->count > 0 ? &plan->arguments.out.columns[first] : NULL);
}

static struct expr *bind_aggregate(const struct scope *s, const struct sql_node *call)
{
    struct binder *b = s->binder;
    const struct select_plan *plan = b->plan;
    uint32_t i = 0;

    if (!sees_groups(s)) {
        dml_fail(b->ctx, TG_INVALID, "aggregate function '%.64s' is not allowed in %s", call->text,
                 s->clause);
        return NULL;
    }
    while (i < plan->aggregate_count && !sql_node_equal(plan->aggregates[i].call, call))
        i++;
    if (i == plan->aggregate_count && !add_aggregate(b, call))
        return NULL;
    return projection_input(b->ctx, s->projection, b->select->group_by.count + i,
                            plan->aggregates[i].result);
}

static struct expr *substitute(void *data, const struct sql_node *node)
{
    const struct scope *s = data;
    const struct binder *b = s->binder;

    /* A literal stays one even if it is a group key, because some arguments must be constant. */
    if (b->ctx->err != 0 || node->kind < SQL_NODE_COLUMN)
        return NULL;
    if (aggregate_kind_of(node) != AGGREGATE_NONE)
        return bind_aggregate(s, node);
    const struct select_item item = item_of(b, node);
    struct expr *input = find_input(s, item);
    const int alias = s->aliases == ALIASES_FIRST || (s->aliases == COLUMNS_FIRST && input == NULL)
                          ? find_alias(b, node)
                          : -1;

    if (alias >= 0)
        return projection_output(s->projection, (uint32_t)alias);
    if (input == NULL && item.column >= 0 && dml_check_program(b->ctx, s->projection->program))
        fail_ungrouped(b, item.column);
    return input;
}

static bool open_projection(const struct binder *b, struct projection *p)
{
    if (projection_open(b->ctx, p))
        expr_program_substitute(p->program, substitute);
    return b->ctx->err == 0;
}

/* ---- Clauses ---- */

static bool has_aggregate(const struct sql_node *node)
{
    if (node == NULL)
        return false;
    for (uint32_t i = 0; i < node->count; i++)
        if (has_aggregate(node->args[i]))
            return true;
    return aggregate_kind_of(node) != AGGREGATE_NONE;
}

static bool any_aggregate(struct dml_terms terms)
{
    for (uint32_t i = 0; i < terms.count; i++)
        if (has_aggregate(terms.list[i].node))
            return true;
    return false;
}

static bool expand_items(const struct binder *b)
{
    const struct dml_terms *terms = &b->select->items;
    const uint32_t visible = b->table->column_count - b->table->hidden_count;
    struct select_plan *plan = b->plan;
    uint32_t count = 0;

    for (uint32_t i = 0; i < terms->count; i++) {
        if (terms->list[i].node == NULL && visible == 0)
            return dml_fail(b->ctx, TG_INVALID, "SELECT * needs a table; add FROM");
        count += terms->list[i].node != NULL ? 1 : visible;
    }
    if (count > SQL_COLUMNS_MAX)
        return dml_fail(b->ctx, TG_INVALID, "the result has more than %d columns", SQL_COLUMNS_MAX);
    plan->items = dml_calloc(b->ctx, count, sizeof *plan->items);
    plan->columns = dml_calloc(b->ctx, count, sizeof *plan->columns);
    for (uint32_t i = 0; i < terms->count && b->ctx->err == 0; i++) {
        const struct dml_term *term = &terms->list[i];

        if (term->node != NULL) {
            plan->items[plan->column_count] = item_of(b, term->node);
            plan->columns[plan->column_count++].name = term->name;
        }
        for (uint32_t c = 0; term->node == NULL && c < visible; c++) {
            plan->items[plan->column_count].column = (int)c;
            plan->columns[plan->column_count++] = b->table->columns[c];
        }
    }
    return b->ctx->err == 0;
}

/* If the table applies the condition, it is bound only to report errors before any output. */
static void bind_where(struct binder *b)
{
    struct projection *p = b->plan->is_grouped ? &b->plan->arguments : &b->plan->result;
    struct projection unused = {0};

    if (b->table->scan != NULL) {
        p = &unused;
        open_projection(b, p);
    }
    add_condition((struct scope){b, p, "WHERE; use HAVING", NO_ALIASES}, b->select->where);
    projection_close(&unused);
}

static void bind_group_by(struct binder *b)
{
    const struct dml_terms *terms = &b->select->group_by;
    struct select_plan *plan = b->plan;

    b->keys = dml_calloc(b->ctx, terms->count, sizeof *b->keys);
    for (uint32_t i = 0; i < terms->count && b->ctx->err == 0; i++) {
        const struct select_item item = item_of(b, terms->list[i].node);
        const int at = item.column < 0 ? find_alias_or_position(b, item.node) : -1;

        b->keys[i] = at >= 0 ? plan->items[at] : item;
        add_output((struct scope){b, &plan->arguments, "GROUP BY", NO_ALIASES}, b->keys[i]);
    }
    row_buffer_add_columns(b->ctx, &plan->groups.keys, plan->arguments.out.columns, terms->count);
}

/* Whether the value follows from the result columns, so that it does not affect DISTINCT. */
static bool follows_from_items(const struct binder *b, const struct sql_node *node)
{
    const struct select_item item = item_of(b, node);

    if (find_item(b->plan->items, b->plan->column_count, item) >= 0)
        return true;
    for (uint32_t i = 0; i < node->count; i++)
        if (!follows_from_items(b, node->args[i]))
            return false;
    return item.column < 0 && aggregate_kind_of(node) == AGGREGATE_NONE;
}

static void bind_order_by(struct binder *b)
{
    const struct dml_order *order = &b->select->order;
    struct select_plan *plan = b->plan;
    struct sorter *sorter = &plan->sorter;

    if (__builtin_add_overflow(order->offset, order->limit, &sorter->limit))
        sorter->limit = DML_NO_LIMIT;
    sorter->keys = dml_calloc(b->ctx, order->by.count, sizeof *sorter->keys);
    for (uint32_t i = 0; i < order->by.count && b->ctx->err == 0; i++) {
        const struct dml_term *term = &order->by.list[i];
        const struct select_item item = item_of(b, term->node);
        int at = find_alias_or_position(b, term->node);

        if (at < 0)
            at = find_item(plan->items, plan->column_count, item);
        if (at < 0) {
            if (b->select->distinct && !follows_from_items(b, term->node))
                dml_fail(b->ctx, TG_INVALID,
                         "with DISTINCT, ORDER BY can use only selected columns");
            at = (int)plan->result.out.column_count;
            add_output((struct scope){b, &plan->result, "ORDER BY", COLUMNS_FIRST}, item);
        }
        sorter->keys[sorter->key_count++] =
            (struct sort_key){(uint32_t)at, term->descending, term->nulls_first};
    }
}

bool select_plan_open(struct dml_context *ctx, struct select_plan *plan,
                      const struct dml_select *select, const struct dml_table *table)
{
    struct binder b = {ctx, plan, select, table, NULL};
    const struct row_buffer *out = &plan->result.out;

    *plan = (struct select_plan){
        .is_grouped = select->group_by.count > 0 || any_aggregate(select->items) ||
                      has_aggregate(select->having) || any_aggregate(select->order.by)};
    if (!expand_items(&b) || !open_projection(&b, &plan->arguments) ||
        !open_projection(&b, &plan->result))
        return false;
    bind_where(&b);
    bind_group_by(&b);
    for (uint32_t i = 0; i < plan->column_count && ctx->err == 0; i++)
        if (add_output((struct scope){&b, &plan->result, "SELECT", NO_ALIASES}, plan->items[i]))
            plan->columns[i].type = out->columns[i].type;
    add_condition((struct scope){&b, &plan->result, "HAVING",
                                 plan->is_grouped ? COLUMNS_FIRST : ALIASES_FIRST},
                  select->having);
    bind_order_by(&b);
    if (select->distinct)
        row_buffer_add_columns(ctx, &plan->distinct.keys, out->columns, out->column_count);
    if (plan->sorter.key_count > 0)
        row_buffer_add_columns(ctx, &plan->sorter.rows, out->columns, out->column_count);
    free(b.keys);
    return ctx->err == 0;
}

void select_plan_close(struct dml_context *ctx, struct select_plan *plan)
{
    for (uint32_t i = 0; i < plan->aggregate_count; i++)
        aggregate_close(ctx, &plan->aggregates[i]);
    projection_close(&plan->arguments);
    projection_close(&plan->result);
    row_set_close(ctx, &plan->groups);
    row_set_close(ctx, &plan->distinct);
    sorter_close(ctx, &plan->sorter);
    free(plan->aggregates);
    free(plan->columns);
    free(plan->items);
}
