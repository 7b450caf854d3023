/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas know only stored values, so their conditions get explicit conversions. */
#include "participant/sql/table_times.h"

#include "common/catalog/column_time.h"
#include "common/catalog/declared_type.h"

void table_times_open(struct table_times *times, struct sql_context *ctx,
                      const struct msg_read_point_reply *point, struct sql_source_column *columns)
{
    const char *name = table_zones_for_timestamps(&point->zones);

    *times = (struct table_times){.ctx = ctx, .schema = &point->schema};
    if (ctx->err != 0 || columns == NULL)
        return;
    ctx->err = time_zone_open_recorded(name, &times->zone, &ctx->msg);
    if (ctx->err != 0 || time_zone_equal(&times->zone, &ctx->zone))
        return;
    times->clocks_differ = expr_clocks_differ(&ctx->env, &times->zone);
    for (uint32_t i = 0; i < times->schema->column_count; i++) {
        times->converts |= declared_type_is_timestamp(columns[i].declared);
        if (times->clocks_differ)
            columns[i].zones = expr_column_zones(times->schema, columns[i].declared);
    }
    if (times->converts)
        ctx->env.has_second_pass = &ctx->has_second_pass;
}

void table_times_close(struct table_times *times)
{
    time_zone_close(&times->zone);
}

/* Shares the parts that do not change, and modifies none. */
static struct sql_node *rewrite(const struct table_times *times, struct sql_builder *b,
                                struct sql_node *node)
{
    struct sql_node *copy = node;

    if (node->kind == SQL_NODE_COLUMN) {
        const int at = schema_find(times->schema, node->text, node->len);

        if (at >= 0 && declared_type_is_timestamp(&times->schema->columns[at]))
            return sql_node_convert_tz(b, node, times->zone.name, times->ctx->zone.name);
    }
    for (uint32_t i = 0; i < node->count; i++) {
        struct sql_node *arg = rewrite(times, b, node->args[i]);

        if (arg != node->args[i] && copy == node) {
            if ((copy = sql_node_new(b, node->kind, node->text)) != NULL)
                copy->type = node->type;
            for (uint32_t j = 0; j < i; j++)
                copy = sql_node_add(b, copy, node->args[j]);
        }
        if (copy != node)
            copy = sql_node_add(b, copy, arg);
    }
    return copy;
}

const struct sql_node *table_times_rewrite(const struct table_times *times, struct sql_tree *tree,
                                           const struct sql_node *node)
{
    if (!times->converts || node == NULL)
        return node;
    struct sql_builder b = {.tree = tree};
    const struct sql_node *result = rewrite(times, &b, (struct sql_node *)node);

    if (b.lexer.err == 0)
        return result;
    sql_fail(times->ctx, TG_TOO_LARGE,
             "the expression is too large to convert its TIMESTAMP columns; use time zone %s",
             times->zone.name);
    return node;
}

void table_times_convert(const struct table_times *times, const char *column,
                         const struct vector *stored, uint32_t rows, struct vector *out)
{
    struct sql_context *ctx = times->ctx;

    vector_init(out, stored->type);
    sql_check(ctx, vector_append_range(out, stored, 0, rows));
    for (uint32_t row = 0; row < rows && ctx->err == 0; row++) {
        if (vector_is_null(out, row))
            continue;
        const enum time_shift shift =
            column_time_shift(out->fixed + (size_t)row * out->width, &times->zone, &ctx->zone);

        ctx->has_second_pass |= shift == SHIFT_AMBIGUOUS;
        if (shift == SHIFT_OUTSIDE && sql_refuses_losses(ctx))
            sql_fail(ctx, TG_DATA_QUALITY,
                     "a value of TIMESTAMP column '%s' is outside the years 0 to 9999 in %s; use "
                     "time zone %s",
                     column, ctx->zone.name, times->zone.name);
        else if (shift != SHIFT_EXACT && ctx->is_strict_insert) /* it would store another instant */
            sql_fail(ctx, TG_DATA_QUALITY,
                     "a value of TIMESTAMP column '%s' has no unique local time in %s; use time "
                     "zone %s",
                     column, ctx->zone.name, times->zone.name);
    }
}
