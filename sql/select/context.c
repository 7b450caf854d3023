/* SPDX-License-Identifier: Apache-2.0 */
/* Errors, memory accounting and constants. */
#include "sql/select/context.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/fair_share.h"
#include "common/catalog/column_time.h"
#include "common/catalog/declared_type.h"
#include "common/proto/default_exactness.h"
#include "common/types/packed.h"
#include "common/types/packed_text.h"
#include "common/types/type_binary.h"
#include "sql/expr/json_key.h"

static void close_zone(struct sql_context *ctx)
{
    if (ctx->env.zone != NULL)
        time_zone_close(&ctx->zone);
    ctx->env.zone = NULL;
}

bool sql_context_default_zone(struct sql_context *ctx, const char *name)
{
    if (ctx->err == 0 && ctx->session->time_zone[0] == 0 &&
        (ctx->env.zone == NULL || strcmp(name, ctx->zone.name) != 0)) {
        close_zone(ctx);
        ctx->err = time_zone_open_recorded(name, &ctx->zone, &ctx->msg);
        ctx->env.zone = &ctx->zone;
    }
    return ctx->err == 0;
}

bool sql_context_open(struct sql_context *ctx)
{
    const char *name = ctx->session->time_zone;

    if (name[0] == 0)
        return sql_context_default_zone(ctx, ctx->session->cluster_zone);
    if (time_zone_open(name, &ctx->zone) != 0)
        return sql_fail(ctx, TG_INVALID,
                        "could not open time zone '%s'; use an offset such as +08:00 or a tz name",
                        name);
    ctx->env.zone = &ctx->zone;
    return true;
}

void sql_context_close(struct sql_context *ctx)
{
    close_zone(ctx);
    memory_account_close(ctx->account);
    ctx->account = NULL;
}

struct memory_account *sql_account(struct sql_context *ctx)
{
    if (ctx->account == NULL)
        ctx->account = memory_account_open(
            &(struct memory_account_options){.budget = ctx->memory,
                                             .user = fair_share_user(ctx->session->user),
                                             .small_bytes = 1024 * 1024,
                                             .wait_ms = ctx->memory_wait_ms,
                                             .stop = {ctx->stop}});
    return ctx->account;
}

struct memory_account *sql_enter(struct sql_context *ctx)
{
    return memory_account_enter(sql_account(ctx));
}

bool sql_fail(struct sql_context *ctx, int cause, const char *format, ...)
{
    va_list args;

    if (ctx->err != 0)
        return false;
    va_start(args, format);
    ctx->err = tg_vfail(&ctx->msg, cause, format, args);
    va_end(args);
    if (memory_account_explain(ctx->account, ctx->err, &ctx->msg))
        ctx->err = TG_TOO_LARGE;
    return false;
}

bool sql_fail_with(struct sql_context *ctx, int err, const struct tg_errmsg *msg)
{
    return sql_fail(ctx, tg_cause(err, msg), "%s",
                    msg->text[0] != 0 ? msg->text : tg_strerror(err));
}

bool sql_check(struct sql_context *ctx, int err)
{
    if (err == TG_LIMIT)
        sql_fail(ctx, TG_TOO_LARGE,
                 "the statement sorts or groups more than %d rows, or 1 GiB of one column; select "
                 "fewer rows",
                 VECTOR_ROWS_MAX);
    else if (err != 0)
        sql_fail(ctx, err, "%s", tg_strerror(err));
    else if (ctx->stop != NULL && atomic_load(ctx->stop))
        sql_fail(ctx, TG_CANCELED, "the statement was canceled");
    else if (ctx->deadline_ms != 0 && clock_monotonic_ms(clock_system()) >= ctx->deadline_ms)
        sql_fail(ctx, TG_TIMEOUT, "the statement takes too long");
    return ctx->err == 0;
}

bool sql_refuses_losses(const struct sql_context *ctx)
{
    return ctx->reads_precommit ||
           (level_has(ctx->session->feature_level, FEATURE_SAFE_DEFAULTS) && !ctx->reads_metadata);
}

struct expr_program *sql_program_open(struct sql_context *ctx)
{
    struct expr_program *program = expr_program_open(&ctx->env);

    expr_program_refuse_ambiguous_comparisons(program);
    if (sql_refuses_losses(ctx))
        expr_program_refuse_losses(program, !ctx->is_lenient_insert);
    expr_program_note_second_pass(program);
    expr_program_watch(program, ctx->stop);
    expr_program_share_pattern_cost(program, &ctx->pattern_cost);
    return program;
}

bool sql_check_program(struct sql_context *ctx, const struct expr_program *program)
{
    struct tg_errmsg msg;
    const int err = expr_program_error(program, &msg);

    if (err != 0)
        sql_fail_with(ctx, err, &msg);
    return sql_check(ctx, 0);
}

void *sql_alloc(struct sql_context *ctx, size_t count, size_t size)
{
    void *memory = ctx->err == 0 ? memory_calloc(count * size) : NULL;

    if (memory == NULL)
        sql_check(ctx, TG_NOMEM);
    return memory;
}

bool sql_charge(struct sql_context *ctx, struct memory_charge *charged, size_t bytes)
{
    return memory_charge_set(charged, bytes) ? ctx->err == 0 : sql_check(ctx, TG_NOMEM);
}

bool sql_check_instants(struct sql_context *ctx, const struct vector *values, uint32_t rows)
{
    if (ctx->has_second_pass && values->type.kind == TYPE_DATETIME)
        for (uint32_t row = 0; row < rows && ctx->err == 0; row++)
            if (!vector_is_null(values, row) &&
                expr_time_repeats(&ctx->zone, *(const int64_t *)vector_fixed(values, row)))
                sql_fail(ctx, TG_INVALID, "%s", EXPR_REPEATED_HOUR_TEXT);
    return ctx->err == 0;
}

void sql_check_timestamps(struct sql_context *ctx, const struct schema_column *column,
                          const struct vector *values, uint32_t rows)
{
    if (!(ctx->made_second_pass || ctx->has_second_pass) || !declared_type_is_timestamp(column))
        return;
    for (uint32_t row = 0; row < rows && ctx->err == 0; row++) {
        char printed[TYPE_TEXT_MAX];
        union type_value time;

        if (vector_is_null(values, row))
            continue;
        const struct slice text =
            values->width == 0
                ? vector_bytes(values, row)
                : slice_of(printed, type_print(values->type, vector_fixed(values, row), printed));
        if (!column_time_parse_instant(text, 0, &time.i64) &&
            type_parse(column->type, (const char *)text.data, text.len, NULL, &time) ==
                TYPE_PARSED &&
            expr_time_repeats(&ctx->zone, time.i64))
            sql_fail(ctx, TG_DATA_QUALITY, "nothing was written: column '%s': %s", column->name,
                     EXPR_REPEATED_HOUR_TEXT);
    }
}

bool sql_json_key(struct sql_context *ctx, struct slice document, struct buf *key)
{
    struct buf text = BUF_INIT;

    buf_clear(key);
    if (packed_is_value(document)) {
        packed_print(document, &text);
        document = buf_slice(&text);
    }
    const int err = text.err != 0 ? text.err : json_key_append(document, key);
    buf_close(&text);
    if (err == TG_TOO_LARGE)
        sql_fail(ctx, err,
                 "could not compare a JSON value: it has more than %d levels, or an exponent of "
                 "more than nine digits; CAST it to STRING",
                 JSON_KEY_DEPTH_MAX);
    return sql_check(ctx, err);
}

static struct expr *no_column(void *data, const char *name)
{
    (void)data;
    (void)name;
    return NULL;
}

bool sql_is_exact_by_default(const struct schema *schema)
{
    return schema->exact == EXACT_OFF &&
           schema_default_exactness(schema, FEATURE_SAFE_DEFAULTS) != EXACT_OFF;
}

/* A rounded key or sequence value could replace the wrong row. */
static bool may_round(const struct schema *schema, const struct schema_column *column)
{
    return schema != NULL && column->rule != RULE_SEQUENCE &&
           (!column->is_key || schema->key_model == KEY_DUPLICATE);
}

struct expr *sql_for_column(const struct sql_context *ctx, struct expr_program *program,
                            struct expr *value, const struct schema_column *column)
{
    if (value != NULL && may_round(ctx->rounds_for, column))
        value = expr_round_computed(program, value, column);
    return expr_for_insert(program, value, column->type);
}

/* Whether a number's literal is what its value prints as: it has no exponent or needless zero. */
static bool prints_as_written(const struct sql_node *number)
{
    const char *text = number->text;

    return strspn(text, "0123456789.") == number->len && text[number->len - 1] != '.' &&
           (text[0] > '0' || (text[0] == '0' && (number->len == 1 || text[1] == '.')));
}

/* Prints a number, with or without a minus, as an expression would. Returns 0 if that takes one. */
static size_t print_number(const struct sql_node *node, char out[TYPE_TEXT_MAX])
{
    const bool is_negative = sql_node_is_call(node, "negative") && node->count == 1;
    const struct sql_node *number = is_negative ? node->args[0] : node;
    const struct column_type real = {.kind = TYPE_DOUBLE};
    union type_value value;

    if (number->kind != SQL_NODE_NUMBER || number->len > DECIMAL_PRECISION_MAX)
        return 0;
    if (strpbrk(number->text, "eE") != NULL) {
        if (type_parse(real, number->text, number->len, NULL, &value) != TYPE_PARSED)
            return 0;
        value.f64 = is_negative ? 0 - value.f64 : value.f64; /* never -0 */
        return type_print(real, &value, out);
    }
    if (!prints_as_written(number) || (is_negative && strpbrk(number->text, "123456789") == NULL))
        return 0;
    out[0] = '-';
    memcpy(out + is_negative, number->text, number->len);
    return is_negative + (size_t)number->len;
}

/* `column` may be NULL. */
static bool constant_for(struct sql_context *ctx, const struct sql_node *node,
                         const struct schema_column *column, struct vector *text)
{
    const bool in_table_zone =
        ctx->now_zone != NULL && expr_clocks_differ(&ctx->env, ctx->now_zone);
    const size_t len = node->len;
    char number[TYPE_TEXT_MAX];
    int64_t utc;

    /* Fast paths for the values of a long INSERT, each of which would otherwise need a program. */
    if (node->kind == SQL_NODE_NULL)
        return sql_check(ctx, vector_append_null(text));
    if ((node->kind == SQL_NODE_STRING && node->zones == 0 &&
         !(in_table_zone && column_time_parse_instant(slice_of(node->text, len), 0, &utc)) &&
         (node->literal == SQL_LITERAL_TEXT || text->type.kind == TYPE_VARBINARY)) ||
        (node->kind == SQL_NODE_NUMBER && node->text[0] != '0' && prints_as_written(node)))
        return sql_check(ctx, vector_append_bytes(text, node->text, len));
    const size_t number_len = print_number(node, number);
    if (number_len > 0)
        return sql_check(ctx, vector_append_bytes(text, number, number_len));
    struct expr_program *p = sql_program_open(ctx);
    const struct vector *value = NULL;
    struct expr *e = NULL;

    expr_program_track_losses(p, false);
    expr_begin(p, 1);
    e = expr_bind_in_zone(p, node, no_column, NULL, ctx->now_zone);
    if (in_table_zone)
        expr_add_zones(e, expr_zones(e) | EXPR_ZONE_TABLE);
    e = column != NULL ? sql_for_column(ctx, p, e, column) : expr_for_insert(p, e, text->type);
    e = expr_assign(p, e, text->type, false);
    value = expr_eval(p, e);

    if (sql_check_program(ctx, p) && value != NULL) {
        const struct expr_loss loss = expr_find_loss(e, 0);
        struct buf reason = BUF_INIT;

        if (expr_state_at(value, 0) & EXPR_FAULTS)
            buf_append_str(&reason, expr_fault_text(expr_state_at(value, 0)));
        else if (loss.kind == EXPR_LOSS_VALUE)
            expr_loss_print(loss, &reason);
        if (sql_check(ctx, reason.err) && reason.len > 0)
            sql_fail(ctx, TG_INVALID, "%.*s", (int)reason.len, (const char *)reason.data);
        buf_close(&reason);
        ctx->rounded_constants += loss.kind == EXPR_LOSS_DIGITS;
        sql_check(ctx, vector_append_row(text, value, 0));
    }
    expr_program_close(p);
    return ctx->err == 0;
}

bool sql_constant(struct sql_context *ctx, const struct sql_node *node, struct vector *text)
{
    return constant_for(ctx, node, NULL, text);
}

static bool binary_constant(struct sql_context *ctx, const struct sql_node *node,
                            struct vector *text)
{
    struct vector bytes;

    vector_init(&bytes, TYPE_BLOB);
    if (sql_constant(ctx, node, &bytes))
        sql_check(ctx, vector_append_row(text, &bytes, 0));
    vector_close(&bytes);
    return ctx->err == 0;
}

bool sql_check_member(struct sql_context *ctx, const struct schema_column *column,
                      struct column_type given)
{
    if (given.kind <= TYPE_DECIMAL && declared_type_has_members(column))
        sql_fail(ctx, TG_UNSUPPORTED,
                 "a number for column '%s' could mean a member or its position; give the member as "
                 "a string",
                 column->name);
    return ctx->err == 0;
}

bool sql_check_default(struct sql_context *ctx, const struct schema_column *column)
{
    return !column->has_zero_default ||
           sql_fail(
               ctx, TG_DATA_QUALITY,
               "the default of column '%s' is a zero date, which cannot be stored; give it a value",
               column->name);
}

bool sql_check_zones(struct sql_context *ctx, const struct schema_column *column, uint8_t zones)
{
    return zones != EXPR_ZONES_MIXED ||
           sql_fail(ctx, TG_UNSUPPORTED, "could not assign column '%s': " EXPR_ZONES_MIXED_TEXT,
                    column->name);
}

static bool member_constant(struct sql_context *ctx, const struct sql_node *node,
                            const struct schema_column *column, struct vector *text)
{
    if (!sql_constant(ctx, node, text) || vector_is_null(text, text->rows - 1))
        return ctx->err == 0;
    struct expr_program *p = sql_program_open(ctx);
    const struct expr *e = expr_bind(p, node, no_column, NULL);

    if (sql_check_program(ctx, p))
        sql_check_member(ctx, column, expr_type(e));
    expr_program_close(p);
    return ctx->err == 0;
}

bool sql_column_constant(struct sql_context *ctx, const struct sql_node *node,
                         const struct schema_column *column, struct vector *text)
{
    const struct column_type type = column->type;
    const uint8_t bits = column->bits;
    const unsigned width = bits != 0 ? bits : 64;
    char digits[TYPE_TEXT_MAX];
    uint64_t number;

    if (type.kind == TYPE_VARBINARY)
        return binary_constant(ctx, node, text);
    if (node->kind != SQL_NODE_STRING && declared_type_has_members(column))
        return member_constant(ctx, node, column, text);
    if (node->kind != SQL_NODE_STRING ||
        (bits == 0 && (node->literal != SQL_LITERAL_BITS || !type_json_is_bare(type))))
        return constant_for(ctx, node, column, text);
    if (!binary_to_number(slice_of(node->text, node->len), &number) || number >> (width - 1) > 1)
        return sql_fail(ctx, TG_INVALID, "the value has more than %u bits", width);
    snprintf(digits, sizeof digits, "%" PRIu64, number);
    return sql_check(ctx, vector_append_bytes(text, digits, strlen(digits)));
}
