/* SPDX-License-Identifier: Apache-2.0 */
/* Each assignment replaces what its column's name stands for in the later ones. */
#include "sql/select/assigner.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/utf8.h"
#include "common/catalog/column_time.h"
#include "common/catalog/declared_type.h"
#include "common/proto/feature.h"
#include "common/types/packed_text.h"
#include "common/types/type_binary.h"
#include "common/types/type_widen.h"
#include "sql/select/session_values.h"

/* An exact conversion of a value that is given or copied. It only shows whether the column would change the
 * value. `value` and `converted` are NULL if it may. */
struct assigner_trial {
    struct expr *value, *converted;
    struct expr *text; /* given for a number, so that it must be no code; or NULL */
};

static bool has_safe_defaults(const struct assigner *a)
{
    return level_has(a->ctx->session->feature_level, FEATURE_SAFE_DEFAULTS);
}

/* ---- Binding ---- */

static struct expr *the_value(void *data, const char *name)
{
    (void)name;
    return data;
}

static bool converts(const struct assigner *a, const struct schema_column *column)
{
    return declared_type_is_timestamp(column) && !time_zone_equal(a->table_zone, &a->ctx->zone);
}

static uint8_t zones_of(const struct assigner *a, const struct schema_column *column)
{
    return expr_clocks_differ(&a->ctx->env, a->table_zone)
               ? expr_changed_column_zones(a->schema, column)
               : 0;
}

static struct expr *in_statement_zone(struct assigner *a, struct expr *stored)
{
    struct sql_tree tree = {0};
    struct sql_builder b = {.tree = &tree};
    const struct sql_node *call = sql_node_convert_tz(
        &b, sql_node_new(&b, SQL_NODE_COLUMN, "value"), a->table_zone->name, a->ctx->zone.name);
    struct expr *e = sql_check(a->ctx, b.lexer.err)
                         ? expr_bind(a->projection.program, call, the_value, stored)
                         : NULL;

    sql_tree_close(&tree);
    return e;
}

/* A new value of a CHAR or BINARY column, as the load will store it. */
static struct expr *in_stored_form(struct assigner *a, const struct schema_column *column,
                                   struct expr *value)
{
    const bool pads = column->type.kind == TYPE_VARBINARY;
    struct sql_tree tree = {0};
    struct sql_builder b = {.tree = &tree};
    struct sql_node *call = sql_node_call(&b, pads ? "rpad" : "rtrim",
                                          sql_node_new(&b, SQL_NODE_COLUMN, "value"), NULL);

    if (pads) {
        struct sql_node *zero = sql_node_string(&b, slice_of("", 1));
        char length[16];

        if (zero != NULL)
            zero->literal = SQL_LITERAL_BINARY; /* so that the length counts bytes */
        snprintf(length, sizeof length, "%u", column->type.length);
        call = sql_node_add(&b, call, sql_node_new(&b, SQL_NODE_NUMBER, length));
        call = sql_node_add(&b, call, zero);
    }
    struct expr *e = sql_check(a->ctx, b.lexer.err)
                         ? expr_bind(a->projection.program, call, the_value, value)
                         : NULL;

    sql_tree_close(&tree);
    return expr_declare(e, column);
}

/* What the name of a column stands for, before any conversion between zones. */
static struct expr *value_of(struct assigner *a, int at)
{
    const struct schema_column *column = &a->schema->columns[at];

    if (a->values[at] == NULL || !a->is_sequential)
        return expr_declare(
            projection_input(a->ctx, &a->projection, (uint32_t)at, column->type, column->tree),
            column);
    /* Only the load brings the new value into its stored form. */
    if (declared_type_is_time(column) || declared_type_has_members(column) ||
        declared_type_is_uuid(column) || (column->is_normalized && !type_is_bytes(column->type)))
        sql_fail(a->ctx, TG_UNSUPPORTED,
                 "UPDATE cannot use %.*s column '%s' after assigning it; repeat its value",
                 (int)strcspn(column->mysql_type, "("), column->mysql_type, column->name);
    return column->is_normalized ? in_stored_form(a, column, a->values[at]) : a->values[at];
}

/* Whether value_of is a TIMESTAMP that is not in the statement's zone. */
static bool is_unconverted(const struct assigner *a, int at)
{
    return at >= 0 && converts(a, &a->schema->columns[at]) &&
           !(a->is_sequential && a->needs_shift[at]);
}

static struct expr *resolve(void *data, const char *name)
{
    struct assigner *a = data;
    const int at = schema_find(a->schema, name, strlen(name));

    if (at < 0)
        return NULL;
    struct expr *e = value_of(a, at);
    return expr_add_zones(is_unconverted(a, at) ? in_statement_zone(a, e) : e,
                          zones_of(a, &a->schema->columns[at]));
}

static const struct sql_node *now_of(struct assigner *a, struct sql_builder *b,
                                     const struct schema_column *column, uint8_t scale)
{
    const struct column_type type = column->type;
    const struct column_type now_type = {.kind = type.kind, .scale = scale};
    char text[TYPE_TEXT_MAX];
    union type_value now;

    if (column_time_lacks(column, a->table_zone, a->ctx->env.now_us))
        sql_fail(a->ctx, TG_DATA_QUALITY, "nothing was written: " SHIFT_FAILED_FORMAT, column->name,
                 a->ctx->zone.name, a->table_zone->name);
    if (!type_from_instant(now_type, (int64_t)a->ctx->env.now_us, a->table_zone, &now))
        return sql_node_new(b, SQL_NODE_NULL, "");
    return sql_node_string(b, slice_of(text, type_print(type, &now, text)));
}

static const struct sql_node *binary_literal(struct assigner *a, struct sql_builder *b,
                                             const char *text)
{
    struct buf bytes = BUF_INIT;

    if (!binary_append_parsed(slice_str(text), &bytes))
        sql_check(a->ctx, TG_CORRUPT);
    struct sql_node *node = sql_node_string(b, bytes.len > 0 ? buf_slice(&bytes) : slice_str(""));
    if (sql_check(a->ctx, bytes.err) && node != NULL)
        node->literal = SQL_LITERAL_BINARY;
    buf_close(&bytes);
    return node;
}

static const struct sql_node *default_of(struct assigner *a, struct sql_builder *b,
                                         const struct schema_column *column)
{
    sql_check_default(a->ctx, column);
    if (column->default_kind == DEFAULT_NOW)
        return now_of(a, b, column, column->default_scale);
    if (column->default_kind != DEFAULT_TEXT)
        return sql_node_new(b, SQL_NODE_NULL, "");
    return column->type.kind == TYPE_VARBINARY
               ? binary_literal(a, b, column->default_text)
               : sql_node_new(b, SQL_NODE_STRING, column->default_text);
}

/* A BIT column takes the bytes of a string as its bits, as in INSERT. */
static const struct sql_node *given_value(struct assigner *a, struct sql_builder *b,
                                          const struct schema_column *column,
                                          const struct sql_node *node)
{
    struct vector digits;

    if (column->bits == 0 || node->kind != SQL_NODE_STRING)
        return node;
    vector_init(&digits, (struct column_type){.kind = TYPE_STRING});
    node = sql_column_constant(a->ctx, node, column, &digits)
               ? sql_node_string(b, vector_bytes(&digits, 0))
               : NULL;
    vector_close(&digits);
    return node;
}

static bool is_integer(struct column_type type)
{
    return type.kind != TYPE_DECIMAL && type.kind != TYPE_BOOLEAN && type_is_exact_number(type);
}

/* A cast to an integer truncates, where MySQL rounds. Text with a fraction is refused instead, and
 * so is any fraction for an exact table. */
static struct expr *convert(const struct assigner *a, struct sql_builder *b, struct expr *value,
                            const struct schema_column *column)
{
    struct expr_program *p = a->projection.program;
    const struct column_type from = expr_type(value);
    const bool has_fraction =
        from.kind == TYPE_DECIMAL || from.kind == TYPE_FLOAT || from.kind == TYPE_DOUBLE;

    if (a->schema->exact != EXACT_OFF) {
        value = expr_for_exact(p, value, column->type);
    } else if (is_integer(column->type) && has_fraction) {
        const struct sql_node *round =
            sql_node_call(b, "round", sql_node_new(b, SQL_NODE_COLUMN, "value"), NULL);

        value = round != NULL ? expr_bind(p, round, the_value, value) : value;
    }
    return expr_assign(p, value, column->type,
                       column->rule == RULE_SEQUENCE ||
                           (is_integer(column->type) && type_is_bytes(from)));
}

static struct assigner_trial trial_of(const struct assigner *a, struct expr *value,
                                      const struct schema_column *column)
{
    struct expr_program *p = a->projection.program;
    const struct column_type type = column->type;

    if (value == NULL)
        return (struct assigner_trial){0};
    const bool is_exact = a->is_exact_by_default || a->schema->exact != EXACT_OFF;
    struct expr *text =
        is_exact && type_is_number(type) && type_is_bytes(expr_type(value)) ? value : NULL;

    if (!a->is_exact_by_default || expr_may_round(value, column))
        return (struct assigner_trial){.text = text};
    /* As in an INSERT, a FLOAT stands for the digits that it prints as. */
    struct expr *given = expr_type(value).kind == TYPE_FLOAT && type.kind == TYPE_DECIMAL
                             ? expr_cast(p, value, (struct column_type){.kind = TYPE_STRING})
                             : expr_for_exact(p, value, type);

    return (struct assigner_trial){value, expr_assign(p, given, type, false), text};
}

static void assign(struct assigner *a, struct sql_builder *b, uint32_t at,
                   const struct sql_node *node, bool is_default)
{
    struct expr_program *p = a->projection.program;
    const struct schema_column *column = &a->schema->columns[at];
    const struct time_zone *zone = column_time_is_stamped(a->schema, column) ? a->table_zone : NULL;
    const int source = node != NULL && node->kind == SQL_NODE_COLUMN
                           ? schema_find(a->schema, node->text, node->len)
                           : -1;
    /* Converting there and back would change a time in the hour that repeats in autumn. */
    const bool is_copy = converts(a, column) && is_unconverted(a, source);
    struct expr *value = is_copy        ? value_of(a, source)
                         : node != NULL ? expr_bind_in_zone(p, node, resolve, a, zone)
                                        : NULL;

    a->needs_shift[at] = converts(a, column) && !is_copy && !is_default;
    sql_check_zones(a->ctx, column, zones_of(a, column) | expr_zones(value));
    if (value != NULL && node->kind != SQL_NODE_NULL)
        sql_check_member(a->ctx, column, expr_type(value));
    if (a->values[at] == NULL)
        a->targets[a->target_count++] = at;
    a->trials[at] = trial_of(a, is_default ? NULL : value, column);
    a->values[at] =
        value != NULL ? expr_add_zones(convert(a, b, value, column), expr_zones(value)) : NULL;
    sql_check(a->ctx, b->lexer.err);
    sql_check_program(a->ctx, p);
}

static void assign_all(struct assigner *a, const struct sql_terms *assignments)
{
    const struct schema_column *columns = a->schema->columns;
    struct sql_tree tree = {0};
    struct sql_builder b = {.tree = &tree};

    for (uint32_t i = 0; i < assignments->count && a->ctx->err == 0; i++) {
        const struct sql_term *term = &assignments->list[i];
        const int at = schema_find(a->schema, term->name, strlen(term->name));

        if (at < 0)
            sql_fail(a->ctx, CAUSE_UNKNOWN_COLUMN, "unknown column '%s'", term->name);
        else
            assign(a, &b, (uint32_t)at,
                   term->node != NULL ? given_value(a, &b, &columns[at], term->node)
                                      : default_of(a, &b, &columns[at]),
                   term->node == NULL);
    }
    a->named_count = a->target_count;
    for (uint32_t at = 0; at < a->schema->column_count && a->ctx->err == 0; at++)
        if (columns[at].updates_now && a->values[at] == NULL)
            assign(a, &b, at, now_of(a, &b, &columns[at], columns[at].type.scale), true);
    sql_tree_close(&tree);
}

bool assigner_open(struct sql_context *ctx, struct assigner *a, const struct schema *schema,
                   const struct sql_terms *assignments, const struct time_zone *table_zone)
{
    *a = (struct assigner){.ctx = ctx,
                           .schema = schema,
                           .table_zone = table_zone,
                           .is_sequential = declared_dialect(schema) == TABLE_DIALECT_MYSQL,
                           .is_exact_by_default =
                               sql_is_exact_by_default(schema) && !session_is_lenient(ctx->session),
                           .trials = sql_alloc(ctx, schema->column_count, sizeof *a->trials),
                           .needs_shift = sql_alloc(ctx, schema->column_count, sizeof(bool)),
                           .values = sql_alloc(ctx, schema->column_count, sizeof(struct expr *)),
                           .targets = sql_alloc(ctx, schema->column_count, sizeof *a->targets)};
    if (!projection_open(ctx, &a->projection))
        return false;
    a->projection.leaves_losses = true;
    expr_program_track_losses(a->projection.program, true);
    assign_all(a, assignments);
    for (uint32_t i = 0; i < a->target_count && ctx->err == 0; i++)
        projection_add_output(ctx, &a->projection, a->values[a->targets[i]]);
    for (uint32_t i = 0; i < schema->column_count && ctx->err == 0; i++)
        row_buffer_add_column(ctx, &a->images,
                              a->values[i] != NULL ? expr_type(a->values[i])
                                                   : schema->columns[i].type);
    return ctx->err == 0;
}

bool assigner_reads(const struct assigner *a, uint32_t column)
{
    const struct buf *sources = &a->projection.sources;

    for (size_t at = 0; at < sources->len; at += sizeof column)
        if (memcmp(sources->data + at, &column, sizeof column) == 0)
            return true;
    return false;
}

void assigner_close(struct assigner *a)
{
    projection_close(&a->projection);
    row_buffer_close(&a->images);
    memory_free(a->values);
    memory_free(a->trials);
    memory_free(a->needs_shift);
    memory_free(a->targets);
}

/* ---- Rows ---- */

/* The outputs before the one that failed have their rows. */
static void name_fault(struct assigner *a)
{
    uint32_t i = 0;

    while (i < a->target_count && a->projection.out.columns[i].rows > 0)
        i++;
    if (a->ctx->err == TG_INVALID && i < a->target_count)
        a->ctx->err = tg_wrap(&a->ctx->msg, TG_DATA_QUALITY, "nothing was written: column '%s'",
                              a->schema->columns[a->targets[i]].name);
}

static void refuse_inexact(struct assigner *a, uint32_t at, struct expr_loss loss,
                           const char *advice)
{
    char scratch[TYPE_TEXT_MAX];
    const struct slice text = expr_loss_input(loss, scratch);

    sql_fail(a->ctx, TG_DATA_QUALITY,
             "nothing was written: column '%s' cannot hold the value %.*s exactly%s",
             a->schema->columns[at].name, (int)utf8_prefix_len(text.data, text.len, TYPE_TEXT_MAX),
             (const char *)text.data, advice);
}

/* Applies the table property `exact` to a value that a conversion has rounded or truncated. */
static void check_exact(struct assigner *a, uint32_t at, struct expr_loss loss)
{
    const uint8_t exact = a->schema->exact;

    if (exact != EXACT_OFF && !(exact == EXACT_ALLOW_ROUNDING && expr_loss_is_rounding(loss)))
        refuse_inexact(a, at, loss,
                       ", and the table has the property exact; round the value in the statement, "
                       "or change the column's type");
}

/* Applies the default of FEATURE_SAFE_DEFAULTS: a value that is given or copied must be stored as it is. */
static void check_trial(struct assigner *a, uint32_t at, uint32_t count)
{
    const struct assigner_trial trial = a->trials[at];

    if (trial.value == NULL)
        return;
    expr_eval(a->projection.program, trial.converted);
    sql_check_program(a->ctx, a->projection.program);
    for (uint32_t row = 0; a->ctx->err == 0 && expr_has_losses(trial.converted) && row < count;
         row++) {
        const struct expr_loss loss = expr_find_conversion_loss(trial.converted, trial.value, row);

        a->refusals += loss.kind == EXPR_LOSS_DIGITS;
        if (loss.kind == EXPR_LOSS_DIGITS && has_safe_defaults(a))
            refuse_inexact(a, at, loss,
                           "; round the value in the statement, turn enable_insert_strict off, or "
                           "set the table's property exact to false");
    }
}

/* As in a load, a column of numbers must not drop the zeros of a text such as '007'. */
static void check_codes(struct assigner *a, uint32_t at, uint32_t count)
{
    const struct vector *texts =
        a->trials[at].text != NULL ? expr_eval(a->projection.program, a->trials[at].text) : NULL;

    for (uint32_t row = 0; texts != NULL && a->ctx->err == 0 && row < count; row++) {
        if (vector_is_null(texts, row) || !type_is_code(vector_bytes(texts, row)))
            continue;
        const struct slice text = vector_bytes(texts, row);

        a->refusals++;
        if (has_safe_defaults(a))
            sql_fail(
                a->ctx, TG_DATA_QUALITY,
                "nothing was written: column '%s' cannot hold the value %.*s exactly: a number "
                "has no leading zero or '+'; use a text column, or convert the value with CAST",
                a->schema->columns[at].name,
                (int)utf8_prefix_len(text.data, text.len, TYPE_TEXT_MAX), (const char *)text.data);
    }
}

static void check_losses(struct assigner *a, uint32_t at, uint32_t count)
{
    for (uint32_t row = 0; expr_has_losses(a->values[at]) && row < count && a->ctx->err == 0;
         row++) {
        const struct expr_loss loss = expr_find_loss(a->values[at], row);
        struct buf reason = BUF_INIT;

        a->rounded += loss.kind == EXPR_LOSS_DIGITS;
        if (loss.kind == EXPR_LOSS_DIGITS)
            check_exact(a, at, loss);
        if (loss.kind != EXPR_LOSS_VALUE)
            continue;
        expr_loss_print(loss, &reason);
        if (sql_check(a->ctx, reason.err))
            sql_fail(a->ctx, TG_DATA_QUALITY, "nothing was written: column '%s': %.*s",
                     a->schema->columns[at].name, (int)reason.len, (const char *)reason.data);
        buf_close(&reason);
    }
}

static void shift_times(struct assigner *a, uint32_t at, struct vector *times, uint32_t count)
{
    for (uint32_t row = 0; row < count && a->ctx->err == 0; row++)
        if (!vector_is_null(times, row) &&
            column_time_shift(times->fixed + (size_t)row * times->width, &a->ctx->zone,
                              a->table_zone) != SHIFT_EXACT)
            sql_fail(a->ctx, TG_DATA_QUALITY, "nothing was written: " SHIFT_FAILED_FORMAT,
                     a->schema->columns[at].name, a->ctx->zone.name, a->table_zone->name);
}

/* Another spelling of the old value is no change. The load reports a TIME that loses digits. */
static void normalize_values(struct assigner *a, uint32_t at, struct vector *values)
{
    struct declared_type type;

    if (sql_check(a->ctx, declared_type_open(&type, &a->schema->columns[at])))
        sql_check(a->ctx, declared_vector_normalize(&type, values, NULL, 0));
    declared_type_close(&type);
}

/* The new value of a nested column may be text, or have other element types. If there is no memory to tell, it
 * counts as changed. */
static bool has_same_text(struct slice a, struct slice b)
{
    struct buf x = BUF_INIT, y = BUF_INIT;

    packed_print(a, &x);
    packed_print(b, &y);
    const bool is_equal = x.err == 0 && y.err == 0 && slice_equal(buf_slice(&x), buf_slice(&y));
    buf_close(&x);
    buf_close(&y);
    return is_equal;
}

/* By bytes, because 0 and -0 compare as equal. */
static inline bool is_same(const struct vector *a, uint32_t a_row, const struct vector *b,
                           uint32_t b_row)
{
    if (vector_is_null(a, a_row) || vector_is_null(b, b_row))
        return vector_is_null(a, a_row) && vector_is_null(b, b_row);
    if (a->width == sizeof(uint32_t))
        return load_u32le(vector_fixed(a, a_row)) == load_u32le(vector_fixed(b, b_row));
    if (a->width == sizeof(uint64_t))
        return load_u64le(vector_fixed(a, a_row)) == load_u64le(vector_fixed(b, b_row));
    if (a->width > 0)
        return memcmp(vector_fixed(a, a_row), vector_fixed(b, b_row), a->width) == 0;
    const struct slice x = vector_bytes(a, a_row), y = vector_bytes(b, b_row);

    return slice_equal(x, y) || (type_is_nested(b->type) && has_same_text(x, y));
}

/* The load checks the declared type, except for a length, which the other columns may exceed. */
static bool check_change(struct assigner *a, struct declared_type type, const struct vector *values,
                         uint32_t row, const struct vector *old, uint32_t old_row)
{
    const struct schema_column *column = type.column;

    if (!column->nullable && vector_is_null(values, row))
        return sql_fail(a->ctx, CAUSE_NULL_VALUE, "nothing was written: column '%s' cannot be null",
                        column->name);
    if (type.kind == DECLARED_LENGTH && !vector_is_null(values, row) &&
        !declared_type_holds(&type, vector_bytes(values, row)))
        return sql_fail(a->ctx, TG_DATA_QUALITY,
                        "nothing was written: column '%s' takes only %u characters", column->name,
                        (unsigned)type.max);
    if (column->is_key)
        return sql_fail(a->ctx, TG_UNSUPPORTED,
                        "UPDATE cannot change key column '%s'; insert the rows with their new "
                        "keys, and delete the old ones",
                        column->name);
    if (column->rule == RULE_SEQUENCE && vector_compare(values, row, old, old_row) < 0)
        return sql_fail(a->ctx, TG_UNSUPPORTED,
                        "UPDATE cannot lower sequence column '%s', because the row with the higher "
                        "value would stay",
                        column->name);
    return true;
}

bool assigner_run(struct assigner *a, const struct vector *columns, uint32_t begin, uint32_t count)
{
    struct row_buffer *results = &a->projection.out;
    bool differs[SQL_BATCH_ROWS] = {0};

    row_buffer_clear(&a->images);
    if (a->ctx->err == 0 && !projection_run(a->ctx, &a->projection, columns, begin, count))
        name_fault(a);
    for (uint32_t i = 0; i < a->target_count && a->ctx->err == 0; i++) {
        const uint32_t at = a->targets[i];
        const struct declared_type type = declared_type_of(&a->schema->columns[at]);

        TG_CHECK(results->columns[i].width == columns[at].width);
        check_losses(a, at, count);
        check_trial(a, at, count);
        check_codes(a, at, count);
        if (a->needs_shift[at] || !converts(a, type.column))
            sql_check_timestamps(a->ctx, type.column, &results->columns[i], count);
        if (a->needs_shift[at])
            shift_times(a, at, &results->columns[i], count);
        /* If the value must be exact, the load must see the digits that FLOAT(m,d) would drop. */
        const bool keeps_digits = (a->schema->exact != EXACT_OFF ||
                                   (a->trials[at].value != NULL && has_safe_defaults(a))) &&
                                  results->columns[i].width > 0;
        if ((type.kind == DECLARED_TIME || type.column->is_normalized) && !keeps_digits)
            normalize_values(a, at, &results->columns[i]);
        for (uint32_t row = 0; row < count && a->ctx->err == 0; row++)
            if ((i < a->named_count || differs[row]) &&
                !is_same(&results->columns[i], row, &columns[at], begin + row))
                differs[row] =
                    check_change(a, type, &results->columns[i], row, &columns[at], begin + row);
    }
    for (uint32_t row = 0; row < count; row++)
        a->changed_rows += differs[row];
    for (uint32_t i = 0; i < a->target_count && a->ctx->err == 0; i++) {
        struct vector *out = &a->images.columns[a->targets[i]];

        if (i < a->named_count)
            sql_check(a->ctx, vector_append_range(out, &results->columns[i], 0, count));
        for (uint32_t row = 0; i >= a->named_count && row < count; row++)
            sql_check(a->ctx, differs[row]
                                  ? vector_append_row(out, &results->columns[i], row)
                                  : vector_append_row(out, &columns[a->targets[i]], begin + row));
    }
    for (uint32_t at = 0; at < a->schema->column_count && a->ctx->err == 0; at++)
        if (a->values[at] == NULL)
            sql_check(a->ctx,
                      vector_append_range(&a->images.columns[at], &columns[at], begin, count));
    a->images.rows = count;
    return a->ctx->err == 0;
}
