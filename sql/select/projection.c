/* SPDX-License-Identifier: Apache-2.0 */
/* The selected rows are copied first, so that expressions run over dense columns. */
#include "sql/select/projection.h"

#include "common/base/check.h"

static struct expr *expr_at(const struct buf *list, size_t index)
{
    return ((struct expr *const *)(const void *)list->data)[index];
}

static uint32_t source_at(const struct projection *p, size_t index)
{
    return ((const uint32_t *)(const void *)p->sources.data)[index];
}

static bool append(struct sql_context *ctx, const struct projection *p, struct buf *list,
                   struct expr *e)
{
    buf_append(list, &e, sizeof(struct expr *));
    return sql_check_program(ctx, p->program) && sql_check(ctx, list->err);
}

bool projection_open(struct sql_context *ctx, struct projection *p)
{
    *p = (struct projection){.program = sql_program_open(ctx)};
    return sql_check_program(ctx, p->program);
}

void projection_close(struct projection *p)
{
    expr_program_close(p->program);
    buf_close(&p->sources);
    buf_close(&p->inputs);
    buf_close(&p->conditions);
    buf_close(&p->outputs);
    row_buffer_close(&p->in);
    row_buffer_close(&p->out);
    p->program = NULL;
}

struct expr *projection_input(struct sql_context *ctx, struct projection *p, uint32_t column,
                              struct column_type type, const struct type_node *tree)
{
    for (uint32_t i = 0; i < p->in.column_count; i++)
        if (source_at(p, i) == column)
            return expr_at(&p->inputs, i);
    struct expr *e = expr_input(p->program, type, tree);
    buf_append(&p->sources, &column, sizeof column);
    if (sql_check(ctx, p->sources.err) && append(ctx, p, &p->inputs, e))
        row_buffer_add_column(ctx, &p->in, type);
    return e;
}

bool projection_add_condition(struct sql_context *ctx, struct projection *p, struct expr *e)
{
    return append(ctx, p, &p->conditions, e);
}

bool projection_add_output(struct sql_context *ctx, struct projection *p, struct expr *e)
{
    return append(ctx, p, &p->outputs, e) && row_buffer_add_column(ctx, &p->out, expr_type(e));
}

struct expr *projection_output(const struct projection *p, uint32_t index)
{
    TG_CHECK(index < p->out.column_count);
    return expr_at(&p->outputs, index);
}

int projection_source(const struct projection *p, const struct expr *e)
{
    for (uint32_t i = 0; i < p->in.column_count; i++)
        if (expr_at(&p->inputs, i) == e)
            return (int)source_at(p, i);
    return -1;
}

static bool feed(struct sql_context *ctx, struct projection *p, const struct vector *columns,
                 const uint32_t *selected, uint32_t begin, uint32_t count)
{
    row_buffer_clear(&p->in);
    expr_begin(p->program, count);
    for (uint32_t i = 0; i < p->in.column_count; i++) {
        const struct vector *from = &columns[source_at(p, i)];
        struct vector *copy = &p->in.columns[i];

        if (selected != NULL)
            sql_check(ctx, vector_gather(copy, from, selected, count));
        else if (begin > 0)
            sql_check(ctx, vector_append_range(copy, from, begin, count));
        expr_feed(expr_at(&p->inputs, i), copy->rows > 0 ? copy : from);
    }
    return ctx->err == 0;
}

static const struct vector *evaluate(struct sql_context *ctx, struct projection *p, struct expr *e,
                                     uint32_t rows)
{
    const struct vector *result = expr_eval(p->program, e);
    uint8_t states = 0;

    if (!sql_check_program(ctx, p->program))
        return NULL;
    for (size_t i = 0, end = result->has_nulls ? rows : 0; i < end; i++)
        states |= result->nulls[i];
    if (states & EXPR_FAULTS)
        sql_fail(ctx, TG_INVALID, "%s", expr_fault_text(states));
    return ctx->err == 0 ? result : NULL;
}

static bool check_losses(struct sql_context *ctx, const struct projection *p, struct expr *e,
                         uint32_t rows)
{
    for (uint32_t row = 0; expr_has_losses(e) && row < rows; row++)
        if (!expr_check_loss(e, row))
            break;
    return sql_check_program(ctx, p->program);
}

static void check_inserted(struct sql_context *ctx, struct expr *e, uint32_t rows)
{
    for (uint32_t row = 0; row < rows && ctx->err == 0 && expr_has_losses(e); row++) {
        const struct expr_loss loss = expr_find_loss(e, row);
        struct buf reason = BUF_INIT;

        ctx->rounded_constants += loss.kind == EXPR_LOSS_DIGITS;
        if (loss.kind != EXPR_LOSS_VALUE)
            continue;
        expr_loss_print(loss, &reason);
        if (sql_check(ctx, reason.err))
            sql_fail(ctx, TG_DATA_QUALITY,
                     "nothing was written: %.*s; to store NULL, use TRY_CAST, or SET "
                     "enable_insert_strict = OFF",
                     (int)reason.len, (const char *)reason.data);
        buf_close(&reason);
    }
}

bool projection_run(struct sql_context *ctx, struct projection *p, const struct vector *columns,
                    uint32_t begin, uint32_t count)
{
    uint32_t kept[SQL_BATCH_ROWS];
    const uint32_t *selected = NULL;

    TG_CHECK(count <= SQL_BATCH_ROWS);
    row_buffer_clear(&p->out);
    for (size_t c = 0; feed(ctx, p, columns, selected, begin, count) &&
                       c < p->conditions.len / sizeof(struct expr *);
         c++) {
        struct expr *condition = expr_at(&p->conditions, c);
        const struct vector *matches = evaluate(ctx, p, condition, count);
        uint32_t n = 0;

        if (matches == NULL || !check_losses(ctx, p, condition, count))
            return false;
        for (uint32_t i = 0; i < count; i++) {
            kept[n] = selected != NULL ? selected[i] : begin + i;
            n += matches->fixed[i] != 0;
        }
        if (n == 0)
            return ctx->err == 0;
        selected = kept;
        count = n;
    }
    for (uint32_t i = 0; i < p->out.column_count && ctx->err == 0; i++) {
        const struct vector *result = evaluate(ctx, p, expr_at(&p->outputs, i), count);

        if (result != NULL && ctx->is_strict_insert)
            check_inserted(ctx, expr_at(&p->outputs, i), count);
        else if (result != NULL && !ctx->is_lenient_insert && !p->leaves_losses)
            check_losses(ctx, p, expr_at(&p->outputs, i), count);
        if (result != NULL)
            sql_check(ctx, vector_append_range(&p->out.columns[i], result, 0, count));
    }
    p->out.rows = count;
    return sql_check(ctx, 0);
}
