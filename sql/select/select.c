/* SPDX-License-Identifier: Apache-2.0 */
/* Pushes batches through the operators of a plan. Each step returns whether it wants more rows. */
#include "sql/select/select.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "sql/select/pushdown.h"
#include "sql/select/select_plan.h"
#include "sql/select/sort_bound.h"

/* A sort that could use a bound starts again with one after this many rows. Fewer are not worth two passes. */
enum { UNBOUNDED_SORT_ROWS = 8192 };

struct run {
    struct sql_context *ctx;
    const struct sql_select *select;
    const struct sql_scan *outer; /* of a subquery */
    const struct sql_output *output;
    struct select_plan plan;
    uint64_t to_skip, to_output;
    uint64_t unbounded_rows;
    struct row_buffer batch;        /* from DISTINCT or the sorter */
    struct row_buffer after_offset; /* the rest of the batch in which OFFSET ends */
    uint32_t groups[SQL_BATCH_ROWS];
};

static bool output_rows(struct run *r, const struct row_buffer *rows)
{
    const uint32_t skipped = (uint32_t)MIN(r->to_skip, rows->rows);
    const uint32_t count = (uint32_t)MIN(r->to_output, rows->rows - skipped);

    r->to_skip -= skipped;
    r->to_output -= count;
    if (count == 0)
        return true;
    for (uint32_t i = 0; i < r->plan.sorter.key_count; i++)
        if (!sql_check_instants(r->ctx, &rows->columns[r->plan.sorter.keys[i].column],
                                skipped + count))
            return false;
    if (skipped > 0) {
        row_buffer_add_columns(r->ctx, &r->after_offset, rows->columns, r->plan.column_count);
        if (!row_buffer_set(r->ctx, &r->after_offset, rows->columns, skipped, count))
            return false;
        rows = &r->after_offset;
    }
    return r->output->rows(r->output->data, rows->columns, count) && r->ctx->err == 0 &&
           r->to_output > 0;
}

static bool add_results(struct run *r, const struct vector *columns, uint32_t begin, uint32_t count)
{
    struct select_plan *plan = &r->plan;
    const struct row_buffer *rows = &plan->result.out;

    if (!projection_run(r->ctx, &plan->result, columns, begin, count))
        return false;
    if (r->select->distinct && rows->rows > 0) {
        const struct row_buffer *seen = &plan->distinct.keys;
        const uint32_t before = seen->rows;

        if (!row_set_add(r->ctx, &plan->distinct, rows->columns, rows->rows, NULL) ||
            !row_buffer_set(r->ctx, &r->batch, seen->columns, before, seen->rows - before))
            return false;
        rows = &r->batch;
    }
    return plan->sorter.key_count > 0 ? sorter_add(r->ctx, &plan->sorter, rows->columns, rows->rows)
                                      : output_rows(r, rows);
}

/* Without GROUP BY there is one group, even if there are no rows. */
static uint32_t group_count(const struct run *r)
{
    return r->select->group_by.count > 0 ? r->plan.groups.keys.rows : 1;
}

static bool add_to_groups(struct run *r, const struct vector *columns, uint32_t begin,
                          uint32_t count)
{
    struct select_plan *plan = &r->plan;
    const struct row_buffer *rows = &plan->arguments.out;
    uint32_t column = r->select->group_by.count;

    if (!projection_run(r->ctx, &plan->arguments, columns, begin, count) || rows->rows == 0)
        return r->ctx->err == 0;
    if (column > 0)
        row_set_add(r->ctx, &plan->groups, rows->columns, rows->rows, r->groups);
    for (uint32_t i = 0; i < plan->aggregate_count && r->ctx->err == 0; i++) {
        struct aggregate *a = &plan->aggregates[i];

        if (aggregate_reserve(r->ctx, a, group_count(r)))
            aggregate_add(r->ctx, a, a->call->count > 0 ? &rows->columns[column] : NULL, r->groups,
                          rows->rows);
        column += a->call->count;
    }
    return r->ctx->err == 0;
}

static bool add_rows(void *data, const struct vector *columns, uint32_t count)
{
    struct run *r = data;
    bool more = true;

    for (uint32_t begin = 0, n; more && begin < count; begin += n) {
        n = expr_batch_rows((r->plan.is_grouped ? &r->plan.arguments : &r->plan.result)->program,
                            MIN(count - begin, KNOB(SQL_BATCH_ROWS)));
        more = (r->plan.is_grouped ? add_to_groups : add_results)(r, columns, begin, n);
    }
    return more;
}

static bool add_few_rows(void *data, const struct vector *columns, uint32_t count)
{
    struct run *r = data;

    r->unbounded_rows += count;
    return r->unbounded_rows < KNOB(UNBOUNDED_SORT_ROWS) && add_rows(r, columns, count);
}

/* Order shows in the order of groups, and in the rounding of floating-point sums. */
static bool ignores_order(const struct run *r)
{
    if (!r->plan.is_grouped)
        return r->outer != NULL && r->outer->any_order && r->select->order.offset == 0 &&
               r->select->order.limit == SQL_NO_LIMIT && !r->select->distinct;
    for (uint32_t i = 0; i < r->plan.aggregate_count; i++)
        if (!aggregate_ignores_order(&r->plan.aggregates[i]))
            return false;
    return r->select->group_by.count == 0;
}

/* Rows may arrive in any order unless some of the result tie, or its last one ties with the next. In that case
 * they are read again in their usual order, so that the same statement always has the same result. */
static void sort_bounded_rows(struct run *r, const struct sql_source_table *table,
                              struct sql_scan *scan)
{
    struct sorter *sorter = &r->plan.sorter;

    sorter->limit++;
    sorter_clear(sorter);
    table->scan(table->data, scan);
    if (r->ctx->err != 0 || !scan->any_order || !sorter_has_ties(r->ctx, sorter))
        return;
    scan->any_order = false;
    sorter_clear(sorter);
    table->scan(table->data, scan);
}

static void read_table(struct run *r, const struct sql_source_table *table)
{
    const struct select_plan *plan = &r->plan;
    const struct projection *first = plan->is_grouped ? &plan->arguments : &plan->result;
    const bool needs_all = plan->is_grouped || plan->sorter.key_count > 0 || r->select->distinct ||
                           r->select->having != NULL;
    const uint64_t limit = needs_all || plan->filters ? SQL_NO_LIMIT : plan->sorter.limit;
    struct sql_select select = *r->select;
    struct sql_tree tree = {0};
    struct sql_builder builder = {.tree = &tree};
    const struct pushdown pushdown = {.ctx = r->ctx,
                                      .builder = &builder,
                                      .select = r->select,
                                      .from = table,
                                      .to = table,
                                      .count = table->column_count};
    const int bounded = sort_bound_column(plan, r->select, table);
    struct sql_scan scan = {.select = &select,
                            .column_count = first->in.column_count,
                            .columns = (const void *)first->sources.data,
                            .limit = plan->matches_nothing ? 0 : limit,
                            .combines_rows = needs_all,
                            .any_order = ignores_order(r),
                            .rows = bounded >= 0 ? add_few_rows : add_rows,
                            .data = r};

    /* A stored table sends its condition to the replicas, which cannot take a set. */
    if (plan->filters && table->scan != NULL && !table->is_derived)
        select.where = pushdown_add(&pushdown, NULL, select.where);
    if (table->scan != NULL)
        table->scan(table->data, &scan);
    else
        add_rows(r, table->vectors, table->rows);
    if (r->unbounded_rows >= KNOB(UNBOUNDED_SORT_ROWS) && r->ctx->err == 0) {
        const struct sort_bound bound =
            sort_bound_find(r->ctx, &builder, table, &scan, &plan->sorter, (uint32_t)bounded);

        select.where = bound.where;
        scan.rows = add_rows;
        scan.any_order = !bound.has_ties;
        if (r->ctx->err == 0)
            sort_bounded_rows(r, table, &scan);
    }
    sql_tree_close(&tree);
}

static void finish_groups(struct run *r)
{
    struct sql_context *ctx = r->ctx;
    struct select_plan *plan = &r->plan;
    const struct row_buffer *keys = &plan->groups.keys;
    struct row_buffer rows = {0};
    bool more = row_buffer_add_columns(ctx, &rows, keys->columns, keys->column_count);

    for (uint32_t i = 0; more && i < plan->aggregate_count; i++)
        more = aggregate_reserve(ctx, &plan->aggregates[i], group_count(r)) &&
               row_buffer_add_column(ctx, &rows, plan->aggregates[i].result);
    for (uint32_t begin = 0; more && begin < group_count(r); begin += KNOB(SQL_BATCH_ROWS)) {
        const uint32_t count = MIN(group_count(r) - begin, KNOB(SQL_BATCH_ROWS));

        row_buffer_clear(&rows);
        for (uint32_t i = 0; i < keys->column_count; i++)
            sql_check(ctx, vector_append_range(&rows.columns[i], &keys->columns[i], begin, count));
        for (uint32_t i = 0; i < plan->aggregate_count; i++)
            for (uint32_t group = begin; group < begin + count && ctx->err == 0; group++)
                aggregate_result(ctx, &plan->aggregates[i], group,
                                 &rows.columns[keys->column_count + i]);
        for (uint32_t i = keys->column_count; i < rows.column_count; i++)
            sql_check_instants(ctx, &rows.columns[i], count);
        more = ctx->err == 0 && add_results(r, rows.columns, 0, count);
    }
    row_buffer_close(&rows);
}

static void finish_sort(struct run *r)
{
    struct sorter *sorter = &r->plan.sorter;
    bool more = sorter_sort(r->ctx, sorter);

    for (uint32_t begin = 0; more && begin < sorter->rows.rows; begin += KNOB(SQL_BATCH_ROWS)) {
        row_buffer_clear(&r->batch);
        more = row_buffer_gather(r->ctx, &r->batch, sorter->rows.columns, sorter->order + begin,
                                 MIN(sorter->rows.rows - begin, KNOB(SQL_BATCH_ROWS))) &&
               output_rows(r, &r->batch);
    }
}

bool sql_run_subquery(struct sql_context *ctx, const struct sql_select *select,
                      const struct sql_source_table *table, const struct sql_scan *outer,
                      const struct sql_output *output)
{
    struct run *r = tg_must_calloc(1, sizeof *r); /* too large for the stack, as runs nest */
    const struct row_buffer *results = &r->plan.result.out;

    r->ctx = ctx;
    r->select = select;
    r->outer = outer;
    r->output = output;
    r->to_skip = ctx->is_dry_run ? UINT64_MAX : select->order.offset;
    r->to_output = ctx->session->describes ? 0 : select->order.limit;
    if (select_plan_open(ctx, &r->plan, select, table, outer, output) && output->columns != NULL)
        output->columns(output->data, r->plan.columns, r->plan.column_count);
    if (row_buffer_add_columns(ctx, &r->batch, results->columns, results->column_count) &&
        r->to_output > 0) {
        read_table(r, table);
        if (ctx->err == 0 && r->plan.is_grouped)
            finish_groups(r);
        if (ctx->err == 0 && r->plan.sorter.key_count > 0)
            finish_sort(r);
    }
    row_buffer_close(&r->batch);
    row_buffer_close(&r->after_offset);
    select_plan_close(ctx, &r->plan);
    free(r);
    return ctx->err == 0;
}

bool sql_run_select(struct sql_context *ctx, const struct sql_select *select,
                    const struct sql_source_table *table, const struct sql_output *output)
{
    return sql_run_subquery(ctx, select, table, NULL, output);
}
