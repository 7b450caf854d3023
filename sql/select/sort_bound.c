/* SPDX-License-Identifier: Apache-2.0 */
/* A first pass reads only the first sort column, and keeps the best value of every few rows. The n-th best of
 * those is a bound that at least n rows reach. As a condition of the second pass, it lets replicas skip the other
 * columns of nearly all blocks. */
#include "sql/select/sort_bound.h"

#include <math.h>
#include <sys/param.h>

#include "common/base/knob.h"
#include "common/types/vector_extreme.h"
#include "sql/select/names.h"

enum {
    BOUND_LIMIT_MAX = 1000,
    BOUND_COLUMNS_MIN = 3, /* that the statement reads */
    BOUND_CHUNK_ROWS = 256,
    BOUND_TEXT_BYTES_MAX = 1024
};

static bool has_exact_literals(struct column_type type)
{
    return type.kind != TYPE_BOOLEAN &&
           (type_width(type) > 0 || type.kind == TYPE_VARCHAR || type.kind == TYPE_STRING);
}

/* A row that is skipped must not be one on which an expression would have failed. */
static bool computes_nothing(const struct select_plan *plan, const struct sql_select *select)
{
    for (uint32_t i = 0; i < plan->column_count; i++)
        if (plan->items[i].column < 0)
            return false;
    for (uint32_t i = 0; i < select->order.by.count; i++)
        if (select->order.by.list[i].node->count > 0)
            return false;
    return !plan->is_grouped && !plan->filters && !select->distinct && select->having == NULL;
}

int sort_bound_column(const struct select_plan *plan, const struct sql_select *select,
                      const struct sql_source_table *table)
{
    if (table->scan == NULL || table->is_derived || plan->sorter.key_count == 0 ||
        plan->sorter.limit > BOUND_LIMIT_MAX || plan->result.in.column_count < BOUND_COLUMNS_MIN ||
        !computes_nothing(plan, select))
        return -1;
    const struct expr *key = projection_output(&plan->result, plan->sorter.keys[0].column);

    /* Types such as CHAR and TIMESTAMP convert the constants that they are compared with. */
    if (expr_source(key) != NULL || !has_exact_literals(expr_type(key)))
        return -1;
    return projection_source(&plan->result, key);
}

struct search {
    struct sql_context *ctx;
    uint32_t column;
    struct sorter sorter; /* of the best value of each chunk */
    struct row_buffer best;
};

static uint32_t best_row(const struct sort_key *key, const struct vector *values, uint32_t begin,
                         uint32_t end)
{
    for (uint32_t row = begin; key->nulls_first && values->has_nulls && row < end; row++)
        if (vector_is_null(values, row))
            return row;
    const uint32_t row = vector_extreme(values, begin, end, key->descending);
    return row < end ? row : begin;
}

static bool add_values(void *data, const struct vector *columns, uint32_t rows)
{
    struct search *s = data;
    const struct vector *values = &columns[s->column];

    for (uint32_t begin = 0; begin < rows && s->ctx->err == 0;) {
        uint32_t best[64], count = 0;

        for (; begin < rows && count < sizeof best / sizeof *best; begin += KNOB(BOUND_CHUNK_ROWS))
            best[count++] =
                best_row(s->sorter.keys, values, begin, MIN(begin + KNOB(BOUND_CHUNK_ROWS), rows));
        row_buffer_clear(&s->best);
        if (row_buffer_gather(s->ctx, &s->best, values, best, count))
            sorter_add(s->ctx, &s->sorter, s->best.columns, count);
    }
    return s->ctx->err == 0;
}

/* Returns NULL if no literal should stand for the value. */
static struct sql_node *literal_of(struct sql_builder *b, const struct vector *values, uint32_t row)
{
    union type_value value;
    char text[TYPE_TEXT_MAX];

    if (values->width == 0) {
        const struct slice bytes = vector_bytes(values, row);

        return bytes.len <= BOUND_TEXT_BYTES_MAX ? sql_node_string(b, bytes) : NULL;
    }
    memcpy(&value, vector_fixed(values, row), values->width);
    if ((values->type.kind == TYPE_FLOAT && !isfinite(value.f32)) ||
        (values->type.kind == TYPE_DOUBLE && !isfinite(value.f64)))
        return NULL;
    const size_t len = type_print(values->type, &value, text);
    return sql_node_cast(b, sql_node_string(b, slice_of(text, len)), values->type);
}

/* The condition that `column` sorts no later than the value, or NULL for none. */
static struct sql_node *up_to(struct sql_builder *b, struct sql_node *column,
                              const struct sort_key *key, const struct vector *values, uint32_t row)
{
    struct sql_node *is_null = key->nulls_first ? sql_node_call(b, "isnull", column, NULL) : NULL;

    if (vector_is_null(values, row))
        return is_null;
    struct sql_node *literal = literal_of(b, values, row);
    if (literal == NULL)
        return NULL;
    struct sql_node *reaches = sql_node_call(b, key->descending ? ">=" : "<=", column, literal);
    return is_null != NULL ? sql_node_call(b, "or", reaches, is_null) : reaches;
}

struct sort_bound sort_bound_find(struct sql_context *ctx, struct sql_builder *builder,
                                  const struct sql_source_table *table, const struct sql_scan *scan,
                                  const struct sorter *sorter, uint32_t column)
{
    struct sql_node *where = (struct sql_node *)scan->select->where; /* not modified */
    struct search s = {.ctx = ctx,
                       .column = column,
                       .sorter = {.key_count = 1,
                                  .keys = sql_alloc(ctx, 1, sizeof(struct sort_key)),
                                  .limit = sorter->limit + 1}}; /* to see a tie with the next */
    struct sql_scan first = *scan;
    struct sql_node *bound = NULL;

    first.column_count = 1;
    first.columns = &s.column;
    first.rows = add_values;
    first.data = &s;
    first.any_order = true;
    if (s.sorter.keys != NULL &&
        row_buffer_add_column(ctx, &s.sorter.rows, table->columns[column].type) &&
        row_buffer_add_column(ctx, &s.best, table->columns[column].type)) {
        s.sorter.keys[0] = sorter->keys[0];
        s.sorter.keys[0].column = 0;
        table->scan(table->data, &first);
    }
    const bool has_ties = ctx->err == 0 && sorter_has_ties(ctx, &s.sorter);

    if (ctx->err == 0 && s.sorter.rows.rows >= sorter->limit)
        bound = up_to(builder, names_node(builder, table, column), s.sorter.keys,
                      s.sorter.rows.columns, s.sorter.order[sorter->limit - 1]);
    if (bound != NULL && where != NULL)
        bound = sql_node_call(builder, "and", where, bound);
    sorter_close(ctx, &s.sorter);
    row_buffer_close(&s.best);
    /* A condition near the limits on its size must still be read. */
    const bool fits = bound != NULL && builder->lexer.err == 0 &&
                      bound->terms < SQL_NODES_MAX / 2 && bound->depth < SQL_DEPTH_MAX / 2;
    return (struct sort_bound){fits ? bound : where, has_ties};
}
