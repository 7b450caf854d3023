/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a batch column by column. Rows are examined individually only in columns for which
 * type_convert_column reports an error or a NULL. */
#include "formats/convert/row_converter.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/catalog/column_time.h"
#include "common/catalog/row_key.h"
#include "common/types/type_convert.h"
#include "common/types/type_widen.h"
#include "formats/convert/debezium.h"
#include "formats/convert/row_changes.h"
#include "formats/convert/row_errors.h"
#include "formats/convert/row_exact.h"
#include "formats/convert/row_fields.h"
#include "formats/convert/row_markers.h"
#include "formats/convert/row_refusals.h"
#include "formats/convert/row_rules.h"

static uint32_t all_fields(const struct row_mapping *mapping)
{
    return mapping->field_count + mapping->extra_count;
}

static struct vector *rules_of(const struct row_converter *c)
{
    return &c->columns[c->mapping->target_count];
}

/* Builds a one-row vector with the default of a column that has no field. */
static int make_constant(const struct row_target *target, const struct time_zone *zone,
                         struct vector *constant)
{
    if (target->absent == NULL) /* valid only in rows that are deletes */
        return vector_append_null(constant);
    const struct type_rules rules = {.zone = zone, .tree = target->tree};
    size_t len = strlen(target->absent);
    char *text = calloc(1, len + 64); /* the converter reads ahead */
    uint32_t begin = 0;
    uint32_t end = (uint32_t)len;
    uint8_t bad = 0;

    if (text == NULL)
        return TG_NOMEM;
    memcpy(text, target->absent, len);
    uint64_t flags =
        type_convert_column(target->type, text, &begin, &end, 1, 1, &rules, constant, &bad);
    free(text);
    if (flags & CONVERT_NOMEM)
        return TG_NOMEM;
    return bad != 0 || (flags & CONVERT_LIMIT) ? TG_INVALID : 0;
}

int row_converter_init(struct row_converter *converter, const struct row_mapping *mapping,
                       const struct load_options *options, struct row_tally *tally)
{
    static const struct column_type SIGN = {.kind = TYPE_TINYINT};
    struct row_converter *c = converter;

    *c = (struct row_converter){.mapping = mapping, .options = options, .tally = tally};
    if (options->default_check != DEFAULT_UNCHECKED) {
        c->split = tg_must_malloc(2 * sizeof *c->split);
        load_options_split(options, &c->split[0], &c->split[1]);
        c->options = &c->split[0];
        c->exact_options = &c->split[1];
    }
    vector_init(&c->sign, SIGN);
    c->notation = row_notation_open(mapping, options);
    c->columns = tg_must_calloc(mapping->target_count + 1, sizeof *c->columns);
    c->constants = tg_must_calloc(mapping->target_count, sizeof *c->constants);
    vector_init(rules_of(c), (struct column_type){.kind = TYPE_STRING});
    for (uint32_t i = 0; i < mapping->target_count; i++) {
        vector_init(&c->columns[i], mapping->targets[i].type);
        vector_init(&c->constants[i], mapping->targets[i].type);
    }
    for (uint32_t i = 0; i < mapping->target_count; i++) {
        if (mapping->targets[i].field >= 0 && !mapping->targets[i].is_sign)
            continue;
        int err = make_constant(&mapping->targets[i], &options->zone, &c->constants[i]);
        if (err != 0)
            return err;
    }
    if (mapping->program == NULL)
        return 0;
    c->texts = tg_must_calloc(all_fields(mapping), sizeof *c->texts);
    c->unmarked = tg_must_calloc(all_fields(mapping), sizeof *c->unmarked);
    for (uint32_t i = 0; i < all_fields(mapping); i++) {
        vector_init(&c->texts[i], (struct column_type){.kind = TYPE_STRING});
        vector_init(&c->unmarked[i], (struct column_type){.kind = TYPE_STRING});
    }
    return 0;
}

static void free_rows(struct row_converter *c)
{
    free(c->bad);
    free(c->dropped);
    free(c->dropped_column);
    free(c->trial_dropped);
    free(c->trial_dropped_column);
    free(c->selected);
    free(c->zeros);
}

void row_converter_close(struct row_converter *converter)
{
    struct row_converter *c = converter;

    if (c->mapping == NULL)
        return;
    if (c->columns != NULL)
        vector_close(rules_of(c));
    for (uint32_t i = 0; c->columns != NULL && i < c->mapping->target_count; i++) {
        vector_close(&c->columns[i]);
        vector_close(&c->constants[i]);
    }
    for (uint32_t i = 0; c->texts != NULL && i < all_fields(c->mapping); i++) {
        vector_close(&c->texts[i]);
        vector_close(&c->unmarked[i]);
    }
    free(c->texts);
    free(c->unmarked);
    buf_close(&c->changes);
    buf_close(&c->refusals);
    extra_fields_close(&c->extra);
    row_notation_close(c->notation);
    vector_close(&c->sign);
    free(c->columns);
    free(c->constants);
    free(c->split);
    free_rows(c);
    *c = (struct row_converter){0};
}

static int reserve_rows(struct row_converter *c, uint32_t rows)
{
    if (rows <= c->capacity)
        return 0;
    free_rows(c);
    c->bad = calloc(rows, 1);
    c->dropped = calloc(rows, 1);
    c->dropped_column = calloc(rows, sizeof *c->dropped_column);
    c->trial_dropped = calloc(rows, 1);
    c->trial_dropped_column = calloc(rows, sizeof *c->trial_dropped_column);
    c->selected = calloc(rows, sizeof *c->selected);
    c->zeros = calloc(rows, sizeof *c->zeros);
    c->capacity = rows;
    if (c->bad != NULL && c->dropped != NULL && c->dropped_column != NULL &&
        c->trial_dropped != NULL && c->trial_dropped_column != NULL && c->selected != NULL &&
        c->zeros != NULL)
        return 0;
    c->capacity = 0;
    return TG_NOMEM;
}

/* ---- one column ---- */

static uint64_t convert_range(struct row_converter *c, const struct field_rows *rows,
                              uint32_t field, uint32_t begin, uint32_t end,
                              const struct type_rules *rules, bool is_reshaped, struct vector *out)
{
    const struct noted_field *noted = row_notation_field(c->notation, field);
    size_t at = (size_t)begin * rows->columns + field;

    if (begin == end)
        return 0;
    if (noted != NULL) {
        const uint32_t *bounds = noted_field_bounds(noted, begin);

        return type_convert_column(out->type, (const char *)noted->text.data, bounds, bounds + 1, 1,
                                   end - begin, rules, out, c->bad + begin);
    }
    if (is_extra(c, field)) {
        const uint32_t *bounds =
            extra_fields_bounds(&c->extra, begin, field - c->mapping->field_count);

        return type_convert_column(out->type, (const char *)c->extra.text.data, bounds, bounds + 1,
                                   c->extra.stride, end - begin, rules, out, c->bad + begin);
    }
    return (is_reshaped ? type_convert_reshaped : type_convert_column)(
        out->type, rows->text, rows->begins + at, rows->ends + at, rows->columns, end - begin,
        rules, out, c->bad + begin);
}

/* Appends a literal \N, which is valid only in a string column. */
static uint64_t push_literal(struct row_converter *c, uint32_t row, struct vector *out)
{
    int err;

    if (!type_is_bytes(out->type) || out->type.kind == TYPE_VARBINARY ||
        type_check_bytes(out->type, "\\N", 2) != TYPE_PARSED) {
        c->bad[row] = CONVERT_BAD_VALUE;
        err = vector_append_null(out);
        return err == 0 ? CONVERT_BAD | CONVERT_NULL : CONVERT_NOMEM;
    }
    err = vector_append_bytes(out, "\\N", 2);
    return err == 0 ? 0 : CONVERT_NOMEM;
}

/* `target` is NULL unless `out` is the vector of a column. */
static uint64_t convert_field(struct row_converter *c, const struct field_rows *rows,
                              uint32_t field, bool exact, const struct row_target *target,
                              struct vector *out)
{
    struct type_rules rules = rules_for(c, target != NULL ? target->tree : NULL, exact);
    const bool is_reshaped = target != NULL && target->is_reshaped;
    const struct field_literal *literals = rows->literals;
    size_t literal_count = rows->literal_count;
    uint64_t flags = 0;
    uint32_t done = 0;

    rules.refuses_codes = refuses_codes_in(c, field);
    if (is_extra(c, field)) {
        literals = (const void *)c->extra.literals.data;
        literal_count = c->extra.literals.len / sizeof *literals;
    }
    for (size_t i = 0; i < literal_count; i++) {
        if (literals[i].field != field)
            continue;
        flags |= convert_range(c, rows, field, done, literals[i].row, &rules, is_reshaped, out);
        flags |= push_literal(c, literals[i].row, out);
        done = literals[i].row + 1;
    }
    return flags | convert_range(c, rows, field, done, rows->rows, &rules, is_reshaped, out);
}

static void drop(struct row_converter *c, uint32_t row, enum drop reason, uint32_t target)
{
    if (c->dropped[row] != DROP_NONE)
        return;
    c->dropped[row] = (uint8_t)reason;
    c->dropped_column[row] = (uint16_t)target;
}

/* Whether the empty field at text[at] was quoted. The splitter leaves the quotes around it. */
static bool was_quoted(const struct load_options *options, const char *text, uint32_t at)
{
    return at > 0 && text[at - 1] == text[at] &&
           (text[at] == options->enclose || (options->trim_double_quotes && text[at] == '"'));
}

/* Applies empty_field_as_null. A quoted empty field is an empty string, not NULL. */
static int null_empty(struct row_converter *c, const struct field_rows *rows, uint32_t field,
                      struct vector *out, uint64_t *flags)
{
    if (is_extra(c, field))
        return 0;
    for (uint32_t r = 0; r < rows->rows; r++) {
        size_t at = (size_t)r * rows->columns + field;
        if (rows->begins[at] != rows->ends[at] ||
            was_quoted(c->options, rows->text, rows->begins[at]))
            continue;
        if (!out->has_nulls && vector_use_nulls(out) != 0)
            return TG_NOMEM;
        out->nulls[r] = 1;
        c->bad[r] = 0;
        *flags |= CONVERT_NULL;
    }
    return 0;
}

/* Accepts the empty fields. The conversion has already stored NULL. */
static void allow_empty(struct row_converter *c, const struct field_rows *rows, int field)
{
    for (uint32_t r = 0; r < rows->rows; r++)
        if (c->bad[r] == CONVERT_BAD_VALUE && field_text(c, rows, r, field).len == 0)
            c->bad[r] = 0;
}

/* A NULL key would merge unrelated rows, unless a generated value takes its place. */
static bool allows_empty(const struct load_options *options, const struct row_target *target)
{
    if (target->is_auto && options->format == LOAD_CSV)
        return options->strict_allows_empty || !options->strict_mode;
    return options->strict_allows_empty && !is_exact(target);
}

/* ---- checking a column ---- */

/* The delete signs, or NULL. Only the key and the sequence value of a delete matter. */
static const uint8_t *ignored_rows(const struct row_converter *c, const struct row_target *target)
{
    return c->mapping->unique && !is_exact(target) ? c->columns[c->mapping->target_count - 1].fixed
                                                   : NULL;
}

/* Drops the rows whose value in this column is unacceptable, and clears c->bad. Returns whether any
 * were dropped. */
static bool filter_column(struct row_converter *c, uint32_t rows, uint32_t index)
{
    const struct row_target *target = &c->mapping->targets[index];
    const struct vector *column = &c->columns[index];
    const bool strict = c->options->strict_mode;
    const bool keeps_values = load_options_keeps_values(c->options);
    const uint8_t *deletes = ignored_rows(c, target);
    bool any = false;

    for (uint32_t r = 0; r < rows; r++) {
        const uint8_t found = c->bad[r];

        if (found == 0 && target->nullable)
            continue;
        const uint8_t bad = found == CONVERT_BAD_ROUNDED || found == BAD_LOSS ||
                                    found == BAD_MARKER || found == BAD_MEMBERS
                                ? 0
                                : found;
        const enum drop refusal =
            found != 0 && keeps_values ? row_exact_judge(c, target, found) : DROP_NONE;
        enum drop reason = DROP_NONE;
        if (bad == BAD_EXPR)
            reason = DROP_EXPR;
        else if (bad == BAD_KEPT_MARKER)
            reason = DROP_MARKER;
        else if (refusal != DROP_NONE)
            reason = refusal;
        else if (bad == CONVERT_BAD_TOO_LONG && (strict || is_exact(target)))
            reason = DROP_LENGTH;
        else if (bad == CONVERT_BAD_VALUE && strict)
            reason = DROP_VALUE;
        else if (bad != 0 && is_exact(target))
            reason = target->rule == RULE_SEQUENCE ? DROP_SEQUENCE : DROP_KEY;
        else if (!target->nullable && vector_is_null(column, r))
            reason = DROP_NULL;
        c->bad[r] = 0;
        /* An invalid value must not be what makes a condition delete the row. */
        bool decides = target->input != NULL && reason != DROP_NULL;
        if (reason != DROP_NONE && (deletes == NULL || deletes[r] == 0 || decides)) {
            drop(c, r, reason, index);
            any = true;
        } else if (found != 0 && (deletes == NULL || deletes[r] == 0)) {
            row_changes_note(c, r, index, found);
        }
    }
    return any;
}

static bool is_null_marker(const struct vector *text, uint32_t row)
{
    struct slice value = vector_bytes(text, row);

    return value.len == 2 && memcmp(value.data, "\\N", 2) == 0;
}

static uint64_t push_binary(struct row_converter *c, uint32_t row, struct slice bytes,
                            struct vector *out)
{
    if (bytes.len <= out->type.length)
        return vector_append_bytes(out, bytes.data, bytes.len) == 0 ? 0 : CONVERT_NOMEM;
    c->bad[row] = CONVERT_BAD_TOO_LONG;
    return vector_append_null(out) == 0 ? CONVERT_BAD | CONVERT_NULL : CONVERT_NOMEM;
}

/* Checks computed text against the column's type, as if it were a field that has no NULL marker. */
static int store_text(struct row_converter *c, const struct vector *text, uint32_t index)
{
    const struct type_rules rules = rules_for(c, c->mapping->targets[index].tree, false);
    const uint32_t zero = 0;
    struct vector *out = &c->columns[index];
    uint64_t flags = 0;

    for (uint32_t row = 0, end; row < text->rows; row = end) {
        end = row + 1;
        if (vector_is_null(text, row)) {
            flags |= vector_append_null(out) != 0 ? CONVERT_NOMEM : 0;
        } else if (text->type.kind == TYPE_VARBINARY) {
            flags |= push_binary(c, row, vector_bytes(text, row), out);
        } else if (is_null_marker(text, row)) {
            flags |= push_literal(c, row, out);
        } else {
            while (row > 0 && end < text->rows && !vector_is_null(text, end) &&
                   !is_null_marker(text, end))
                end++;
            flags |= type_convert_column(out->type, (const char *)text->bytes,
                                         row > 0 ? &text->ends[row - 1] : &zero, &text->ends[row],
                                         1, end - row, &rules, out, c->bad + row);
        }
    }
    return flags & (CONVERT_NOMEM | CONVERT_LIMIT) ? TG_NOMEM : flags != 0;
}

/* Marks the codes that an assignment such as `zip = text` would make numbers of. Unlike a CAST, it only
 * renames a field. Returns whether there were any. */
static bool mark_copied_codes(struct row_converter *c, const struct row_target *target)
{
    if (!target->is_copy || !type_is_number(target->type) || !refuses_codes_in(c, target->copied))
        return false;
    const struct vector *text = &c->texts[target->copied];
    bool any = false;

    for (uint32_t r = 0; r < text->rows; r++) {
        if (!vector_is_null(text, r) && type_is_code(vector_bytes(text, r))) {
            c->bad[r] = CONVERT_BAD_INEXACT;
            any = true;
        }
    }
    return any;
}

/* In strict mode, a value that the expression could not read filters the row. */
static int compute_target(struct row_converter *c, const struct field_rows *fields, uint32_t index)
{
    const uint32_t rows = fields->rows;
    const struct row_target *target = &c->mapping->targets[index];
    const struct vector *value = expr_eval(c->mapping->program, target->expr);
    const int refused =
        EXPR_FAULTS | (target->is_unique_key || target->rule == RULE_SEQUENCE ? EXPR_MALFORMED : 0);
    struct vector *column = &c->columns[index];

    if (value == NULL)
        return expr_program_error(c->mapping->program, NULL);
    int result = column->width > 0 ? vector_append_range(column, value, 0, rows)
                                   : store_text(c, value, index);
    if (result > 0 && column->width == 0)
        row_exact_accept_members(c, fields, index, value);
    if (result >= 0 && mark_copied_codes(c, target))
        result = 1;
    if (result >= 0 && target->is_optional) {
        int omitted = row_rules_omit_computed(target, fields, &c->constants[index], column, c->bad,
                                              rules_of(c));
        result = omitted != 0 ? omitted : result;
    }
    if (result >= 0) {
        const int marked = row_markers_clear_valid(c, fields, index);
        result = marked != 0 ? marked : result;
    }
    const bool has_losses = expr_has_losses(target->expr);
    if (result < 0 || (result == 0 && !value->has_nulls && !has_losses))
        return result;
    for (uint32_t r = 0; r < rows; r++) {
        const struct expr_loss found =
            has_losses ? expr_find_loss(target->expr, r) : (struct expr_loss){0};
        const enum expr_loss_kind loss = found.kind;

        if (c->bad[r] == BAD_MARKER)
            continue;
        if ((expr_state_at(value, r) & refused) ||
            (loss == EXPR_LOSS_VALUE && c->options->strict_mode))
            c->bad[r] = BAD_EXPR;
        else if (loss != EXPR_LOSS_NONE && c->options->exact != EXACT_OFF &&
                 !expr_loss_is_rounding(found))
            c->bad[r] = CONVERT_BAD_INEXACT;
        else if (loss != EXPR_LOSS_NONE && c->bad[r] == 0)
            c->bad[r] = loss == EXPR_LOSS_VALUE ? BAD_LOSS : CONVERT_BAD_ROUNDED;
        if (vector_is_null(column, r))
            column->nulls[r] = 1;
    }
    result = filter_column(c, rows, index);
    if (target->is_sign)
        column->has_nulls = false;
    return result;
}

/* Doris drops the fraction of an integer and refuses an exponent. MySQL reads both, and rounds. */
static void round_integers(struct row_converter *c, const struct field_rows *rows, uint32_t index)
{
    static const struct column_type WHOLE = {.kind = TYPE_DECIMAL,
                                             .precision = DECIMAL_PRECISION_MAX};
    const struct row_target *target = &c->mapping->targets[index];
    const struct type_rules rules = {.exact = is_exact(target),
                                     .notes_rounding = true,
                                     .refuses_codes = refuses_codes_in(c, (uint32_t)target->field)};
    struct vector *column = &c->columns[index];

    for (uint32_t r = 0; r < rows->rows; r++) {
        const struct slice text = field_text(c, rows, r, target->field);
        char digits[TYPE_TEXT_MAX];
        union type_value value;

        if (c->bad[r] == 0)
            continue;
        const enum type_parse_result result =
            type_parse(WHOLE, (const char *)text.data, text.len, &rules, &value);
        if (result != TYPE_PARSED && result != TYPE_ROUNDED)
            continue;
        const size_t len = type_print(WHOLE, &value, digits);
        if (type_parse(column->type, digits, len, NULL, &value) != TYPE_PARSED) {
            if (c->options->strict_mode) /* otherwise it keeps the nearest value, or NULL */
                c->bad[r] = CONVERT_BAD_VALUE;
            continue;
        }
        memcpy(column->fixed + (size_t)r * column->width, &value, column->width);
        if (column->has_nulls)
            column->nulls[r] = 0;
        c->bad[r] = result == TYPE_ROUNDED ? CONVERT_BAD_ROUNDED : 0;
    }
}

/* MySQL's BOOLEAN is a TINYINT(1), in which words such as "true" must not become NULL. */
static void convert_boolean_words(struct row_converter *c, const struct field_rows *rows,
                                  uint32_t index)
{
    struct vector *column = &c->columns[index];

    for (uint32_t r = 0; r < rows->rows; r++) {
        const struct slice text = field_text(c, rows, r, c->mapping->targets[index].field);
        union type_value value;

        if (c->bad[r] != CONVERT_BAD_VALUE || !vector_is_null(column, r) ||
            type_parse((struct column_type){.kind = TYPE_BOOLEAN}, (const char *)text.data,
                       text.len, NULL, &value) != TYPE_PARSED)
            continue;
        column->fixed[r] = (uint8_t)value.i8;
        c->bad[r] = column->nulls[r] = 0;
    }
}

/* The local time of an instant is inexact in an hour that the load's zone repeats, and can be outside
 * the years 0 to 9999. A TIMESTAMP loses nothing by that, because shift_times takes the instant from the
 * text. Until then, a time outside those years is in UTC. */
static void accept_instants(struct row_converter *c, const struct field_rows *rows, uint32_t index)
{
    const struct type_rules in_utc = {.strict = c->options->strict_mode,
                                      .exact = is_exact(&c->mapping->targets[index]),
                                      .notes_rounding = true};
    const struct type_rules local = {.zone = &c->options->zone};
    struct vector *column = &c->columns[index];

    for (uint32_t r = 0; r < rows->rows; r++) {
        if (c->bad[r] != CONVERT_BAD_ROUNDED && c->bad[r] != CONVERT_BAD_INEXACT &&
            !(c->bad[r] == CONVERT_BAD_VALUE && c->mapping->targets[index].needs_shift))
            continue;
        const struct slice text = field_text(c, rows, r, c->mapping->targets[index].field);
        const char *bytes = (const char *)text.data;
        union type_value utc, value;
        const enum type_parse_result result =
            type_parse(column->type, bytes, text.len, &in_utc, &utc);

        if (result != TYPE_PARSED && result != TYPE_ROUNDED)
            continue;
        const bool has_local =
            type_parse(column->type, bytes, text.len, &local, &value) == TYPE_PARSED;
        ((int64_t *)column->fixed)[r] = has_local ? value.i64 : utc.i64;
        if (column->has_nulls)
            column->nulls[r] = 0;
        c->bad[r] = result == TYPE_ROUNDED ? CONVERT_BAD_ROUNDED : 0;
    }
}

/* Drops the rows whose value the declared type lacks, in any mode. Returns whether there were any. */
static bool check_declared(struct row_converter *c, uint32_t rows, uint32_t index)
{
    const struct row_target *target = &c->mapping->targets[index];
    const struct vector *column = &c->columns[index];
    const uint8_t *deletes = ignored_rows(c, target);
    bool any = false;

    if (target->declared.kind == DECLARED_ANY ||
        (target->declared.kind == DECLARED_LENGTH &&
         (!c->options->is_sql || !c->options->strict_mode)))
        return false;
    for (uint32_t r = 0; r < rows; r++) {
        if (vector_is_null(column, r) || (deletes != NULL && deletes[r] != 0) ||
            declared_type_holds(&target->declared,
                                column->width > 0 ? slice_of(vector_fixed(column, r), column->width)
                                                  : vector_bytes(column, r)))
            continue;
        drop(c, r, DROP_DECLARED, index);
        any = true;
    }
    return any;
}

/* Drops the rows of JSON that would store Debezium's placeholder. Returns whether there were any. */
static bool check_placeholders(struct row_converter *c, uint32_t rows, uint32_t index)
{
    const struct vector *column = &c->columns[index];
    const uint8_t *deletes = ignored_rows(c, &c->mapping->targets[index]);
    bool (*const is_placeholder)(struct slice) =
        type_is_nested(column->type) ? debezium_is_nested_placeholder : debezium_is_placeholder;
    bool any = false;

    if (c->options->format != LOAD_JSON || column->width > 0 || c->options->keep_placeholders ||
        c->options->commit_options.of_rejected)
        return false;
    for (uint32_t r = 0; r < rows; r++) {
        const struct slice value = vector_bytes(column, r);

        if (value.len >= strlen(DEBEZIUM_PLACEHOLDER) && is_placeholder(value) &&
            !vector_is_null(column, r) && (deletes == NULL || deletes[r] == 0)) {
            drop(c, r, DROP_PLACEHOLDER, index);
            any = true;
        }
    }
    return any;
}

/* Drops the rows whose message has a key that cannot be text. Returns whether there were any. */
static bool check_message_keys(struct row_converter *c)
{
    const uint32_t *rows = (const void *)c->extra.bad_keys.data;
    const size_t count = c->extra.bad_keys.len / sizeof *rows;

    for (size_t i = 0; i < count; i++)
        drop(c, rows[i], DROP_MESSAGE_KEY, 0);
    return count > 0;
}

/* Drops the rows with a value that the load's notation cannot read. Returns whether there were any. */
static bool check_notation(struct row_converter *c)
{
    const struct notation_fault *faults = (const void *)c->notation->faults.data;
    const size_t count = c->notation->faults.len / sizeof *faults;

    for (size_t i = 0; i < count; i++)
        drop(c, faults[i].row, DROP_NOTATION, c->notation->fields[faults[i].field].target);
    return count > 0;
}

/* Converts a TIMESTAMP to the table's zone, after the conditions have seen it in the load's. Drops
 * the rows that would be stored as another instant, in any mode, and returns whether there were any. */
static bool shift_times(struct row_converter *c, const struct field_rows *rows, uint32_t index)
{
    const struct row_target *target = &c->mapping->targets[index];
    const bool is_given = has_field(c, rows, target->field);
    const bool has_text = is_given && copied_values(rows, target->field) == NULL;
    const bool is_default = !is_given && target->expr == NULL && target->absent != NULL;
    const struct time_zone *zone = &c->options->zone;
    const uint8_t *deletes = ignored_rows(c, target);
    struct vector *column = &c->columns[index];
    bool any = false;

    if (!target->needs_shift && time_zone_is_fixed(zone))
        return false;
    for (uint32_t r = 0; r < rows->rows; r++) {
        if (vector_is_null(column, r))
            continue;
        int64_t *time = (int64_t *)column->fixed + r, utc;
        const bool repeats = expr_time_repeats(zone, *time);

        if (!repeats && !target->needs_shift)
            continue;
        const struct slice text = has_text ? field_text(c, rows, r, target->field)
                                           : slice_str(is_default ? target->absent : "");
        /* Its local time in the load's zone may occur twice. */
        const bool is_instant = column_time_parse_instant(text, column->type.scale, &utc);

        if (is_instant)
            *time = utc;
        else if (target->needs_shift && !c->options->has_zone)
            continue; /* in a cluster from release 0.1, such a local time is the table's */
        const bool is_lost =
            column_time_shift(time, is_instant ? NULL : zone,
                              target->needs_shift ? &c->options->now_zone : zone) != SHIFT_EXACT ||
            (repeats && target->expr != NULL && expr_made_second_pass(c->mapping->program, r));
        if (is_lost && (deletes == NULL || deletes[r] == 0)) {
            drop(c, r, DROP_ZONE, index);
            any = true;
        }
    }
    return any;
}

/* In the second pass of an hour, a row with such a sequence value would lose to older rows. */
static bool has_repeated_sequence(const struct row_converter *c, uint32_t rows)
{
    for (uint32_t i = 0; i < c->mapping->target_count; i++)
        for (uint32_t r = 0; c->mapping->targets[i].is_clock && r < rows; r++)
            if (!vector_is_null(&c->columns[i], r) &&
                expr_time_repeats(&c->options->now_zone, ((const int64_t *)c->columns[i].fixed)[r]))
                return true;
    return false;
}

/* 1 if rows were dropped, 0, or a negative error. */
static int convert_values(struct row_converter *c, const struct field_rows *rows, uint32_t index)
{
    const struct row_target *target = &c->mapping->targets[index];
    struct vector *column = &c->columns[index];

    vector_clear(column);
    if (target->expr != NULL)
        return compute_target(c, rows, index);
    if (!has_field(c, rows, target->field)) {
        int err = vector_gather(column, &c->constants[index], c->zeros, rows->rows);
        return err != 0 ? err : target->absent == NULL && filter_column(c, rows->rows, index);
    }
    const struct vector *copied = copied_values(rows, target->field);
    if (copied != NULL) {
        TG_CHECK(type_equal(copied->type, column->type));
        int err = vector_append_range(column, copied, 0, rows->rows);
        const bool has_forbidden_nulls = column->has_nulls && !target->nullable;

        return err != 0 ? err : has_forbidden_nulls && filter_column(c, rows->rows, index);
    }
    uint64_t flags =
        convert_field(c, rows, (uint32_t)target->field, is_exact(target), target, column);
    if (flags & CONVERT_NOMEM)
        return TG_NOMEM;
    if (flags & CONVERT_LIMIT)
        return TG_LIMIT;
    if (target->is_empty_null && null_empty(c, rows, (uint32_t)target->field, column, &flags) != 0)
        return TG_NOMEM;
    if (flags != 0 && c->options->is_sql && target->type.kind >= TYPE_TINYINT &&
        target->type.kind <= TYPE_LARGEINT)
        round_integers(c, rows, index);
    if ((flags & CONVERT_BAD) && declared_type_is_boolean(target->declared.column))
        convert_boolean_words(c, rows, index);
    if ((flags & CONVERT_BAD) && declared_type_is_timestamp(target->declared.column))
        accept_instants(c, rows, index);
    if ((flags & CONVERT_BAD) && allows_empty(c->options, target))
        allow_empty(c, rows, target->field);
    row_markers_accept_invalid(c, rows, index, flags);
    const int marked = row_markers_clear_valid(c, rows, index);
    if (marked < 0)
        return marked;
    if (flags & CONVERT_BAD)
        row_exact_accept_members(c, rows, index, NULL);
    return (flags != 0 || marked > 0) && filter_column(c, rows->rows, index);
}

static int convert_target(struct row_converter *c, const struct field_rows *rows, uint32_t index)
{
    const struct row_target *target = &c->mapping->targets[index];
    const int result = convert_values(c, rows, index);

    if (result < 0 || target->declared.column == NULL ||
        (target->declared.kind != DECLARED_TIME && !target->declared.column->is_normalized))
        return result;
    const int err =
        declared_vector_normalize(&target->declared, &c->columns[index], c->bad,
                                  is_exact(target) ? CONVERT_BAD_VALUE : CONVERT_BAD_ROUNDED);
    return err != 0 ? err : filter_column(c, rows->rows, index) || result > 0;
}

/* The same, after a trial if the load needs one. */
static int try_target(struct row_converter *c, const struct field_rows *rows, uint32_t index)
{
    if (c->exact_options != NULL) {
        struct row_converter trial = row_refusals_begin_trial(c);
        const int result = convert_target(&trial, rows, index);

        row_refusals_end_trial(c, &trial, rows->rows, result > 0);
        if (result <= 0)
            return result;
    }
    return convert_target(c, rows, index);
}

/* A load's sign is only true or false. Another stored value could be DELETE_SIGN_ABSENT. */
static void normalize_signs(struct vector *column)
{
    uint8_t *signs = column->fixed;

    for (uint32_t r = 0, rows = column->rows; r < rows; r++)
        signs[r] = signs[r] != 0;
}

/* Drops rows that set the delete sign in a DUPLICATE table. */
static int check_sign(struct row_converter *c, const struct field_rows *rows)
{
    int any = 0;

    vector_clear(&c->sign);
    uint64_t flags = convert_field(c, rows, (uint32_t)c->mapping->sign_field, true, NULL, &c->sign);
    if (flags & CONVERT_NOMEM)
        return TG_NOMEM;
    for (uint32_t r = 0; r < rows->rows; r++) {
        bool is_set = c->sign.fixed[r] != 0 || c->bad[r] != 0;
        c->bad[r] = 0;
        if (is_set) {
            drop(c, r, DROP_SIGN, 0);
            any = 1;
        }
    }
    return any;
}

/* Replaces the NULLs of an AUTO_INCREMENT column. Returns 1 if rows were dropped, 0, or the error of
 * auto_values. */
static int generate_values(struct row_converter *c, uint32_t rows, uint32_t index)
{
    struct vector *column = &c->columns[index];
    const uint8_t *deletes = c->columns[c->mapping->target_count - 1].fixed;
    struct auto_values *values = &c->tally->auto_values;
    int64_t value;
    int any = 0;

    /* The supplied values come first, so that those of later rows are avoided too. */
    const bool are_known = values->is_unique_key && c->tally->has_stored_keys;
    for (uint32_t r = 0; r < rows && !are_known; r++) {
        if (vector_is_null(column, r) || c->dropped[r] != DROP_NONE)
            continue;
        memcpy(&value, vector_fixed(column, r), sizeof value);
        if (value == 0 && c->options->zero_is_auto) {
            if (vector_use_nulls(column) != 0)
                return TG_NOMEM;
            column->nulls[r] = 1;
            continue;
        }
        if (auto_values_supply(values, value) != 0)
            return values->err;
        c->tally->last_supplied = (uint64_t)value;
    }
    for (uint32_t r = 0; r < rows; r++) {
        if (!vector_is_null(column, r) || c->dropped[r] != DROP_NONE)
            continue;
        if (c->mapping->targets[index].is_unique_key && deletes[r] != 0) {
            drop(c, r, DROP_NULL, index); /* a delete must name its key */
            any = 1;
            continue;
        }
        if (auto_values_generate(values, &value) != 0)
            return values->err;
        if (c->tally->first_generated == 0)
            c->tally->first_generated = (uint64_t)value;
        memcpy(column->fixed + (size_t)r * column->width, &value, sizeof value);
    }
    column->has_nulls = false;
    return any;
}

/* The steps that need all columns. Returns as generate_values does. */
static int finish_rows(struct row_converter *c, uint32_t rows)
{
    const uint32_t keys = c->mapping->long_key_count;
    int result = 0;

    for (uint32_t i = 0; i < c->mapping->target_count; i++)
        if (c->mapping->targets[i].is_auto)
            result = generate_values(c, rows, i);
    for (uint32_t r = 0; result >= 0 && keys > 0 && r < rows; r++) {
        if (row_key_length(c->columns, keys, r) >= ROW_KEY_BYTES_MAX) {
            drop(c, r, DROP_KEY_LENGTH, 0);
            result = 1;
        }
    }
    return result;
}

/* ---- expressions ---- */

static int feed_field(struct row_converter *c, const struct field_rows *rows, uint32_t field)
{
    struct vector *text = &c->texts[field];

    vector_clear(text);
    uint64_t flags = convert_field(c, rows, field, false, NULL, text);
    if ((flags & (CONVERT_NOMEM | CONVERT_LIMIT)) ||
        ((flags & CONVERT_BAD) && vector_use_nulls(text) != 0))
        return TG_NOMEM;
    for (uint32_t r = 0; (flags & CONVERT_BAD) && r < rows->rows; r++) {
        if (c->bad[r] != 0)
            text->nulls[r] = EXPR_TOO_LONG;
        c->bad[r] = 0;
    }
    expr_feed(c->mapping->fields[field].input, text);
    const int err = c->options->empty_field_as_null == EMPTY_NULL_EVERYWHERE
                        ? null_empty(c, rows, field, text, &flags)
                        : 0;

    return err != 0 ? err : row_markers_feed_unmarked(c, rows, field);
}

static int feed_program(struct row_converter *c, const struct field_rows *rows)
{
    const struct row_mapping *m = c->mapping;
    const uint32_t sign = m->target_count - 1;
    int err = 0;

    expr_begin(m->program, rows->rows);
    for (uint32_t i = 0; i < all_fields(m) && err == 0; i++)
        if (m->fields[i].input != NULL)
            err = feed_field(c, rows, i);
    for (uint32_t i = 0; i < m->target_count; i++)
        if (m->targets[i].input != NULL)
            expr_feed(m->targets[i].input, &c->columns[i]);
    if (err != 0 || c->options->delete_when.root == NULL)
        return err;
    /* `delete` reads columns whose checks depend on its result, so they get a first pass whose
     * verdicts are discarded. */
    vector_clear(&c->columns[sign]);
    err = vector_gather(&c->columns[sign], &c->constants[sign], c->zeros, rows->rows);
    for (uint32_t i = 0; i < sign && err >= 0; i++)
        if (m->targets[i].input != NULL)
            err = convert_target(c, rows, i);
    memset(c->dropped, DROP_NONE, rows->rows);
    buf_clear(&c->changes);
    return err < 0 ? err : 0;
}

/* 1 if rows were dropped, 0, or a negative error. As in Doris, a filtered row stays filtered. */
static int apply_where(struct row_converter *c, uint32_t rows)
{
    const struct vector *result = expr_eval(c->mapping->program, c->mapping->where);
    int any = 0;

    if (result == NULL)
        return expr_program_error(c->mapping->program, NULL);
    const bool may_lose = c->options->strict_mode && expr_has_losses(c->mapping->where);
    for (uint32_t r = 0; r < rows; r++) {
        const bool lost = may_lose && expr_find_loss(c->mapping->where, r).kind == EXPR_LOSS_VALUE;

        if ((result->fixed[r] != 0 && !lost) || c->dropped[r] != DROP_NONE)
            continue;
        bool fault = lost || (expr_state_at(result, r) & EXPR_FAULTS);
        drop(c, r, fault ? DROP_WHERE : DROP_UNSELECTED, 0);
        c->unselected += !fault;
        any = 1;
    }
    return any;
}

/* The same, and a trial if the load needs one. */
static int try_where(struct row_converter *c, uint32_t rows)
{
    const int result = apply_where(c, rows);

    if (result >= 0 && c->exact_options != NULL && expr_has_losses(c->mapping->where)) {
        struct row_converter trial = row_refusals_begin_trial(c);

        row_refusals_end_trial(c, &trial, rows, apply_where(&trial, rows) > 0);
    }
    return result;
}

/* row_exact_check_changes, after a trial if the load needs one. */
static bool try_changes(struct row_converter *c, const struct field_rows *rows)
{
    if (c->exact_options != NULL) {
        struct row_converter trial = row_refusals_begin_trial(c);

        row_refusals_end_trial(c, &trial, rows->rows, row_exact_check_changes(&trial, rows));
    }
    return row_exact_check_changes(c, rows);
}

/* A condition sees the default of an omitted column, not the key's value, so it must not be what
 * deletes or leaves out the row. Returns whether any rows were dropped. */
static bool check_conditions(struct row_converter *c, uint32_t rows)
{
    const struct row_mapping *m = c->mapping;
    const uint8_t *deletes = c->columns[m->target_count - 1].fixed;
    bool any = false;

    for (uint32_t i = 0; i < m->target_count; i++) {
        for (uint32_t r = 0; m->targets[i].input != NULL && r < rows; r++) {
            const bool unselected = c->dropped[r] == DROP_UNSELECTED;

            if (!row_rules_omits(rules_of(c), r, &m->targets[i]) ||
                !(unselected || (c->options->delete_when.root != NULL && deletes[r] != 0)))
                continue;
            if (unselected) {
                c->unselected--;
                c->dropped[r] = DROP_NONE;
            }
            drop(c, r, DROP_OMITTED, i);
            any = true;
        }
    }
    return any;
}

/* Applies empty_field_as_null to the columns that the conditions had to see without it. */
static int null_empty_after_conditions(struct row_converter *c, const struct field_rows *rows)
{
    uint64_t flags = 0;
    int err = 0;

    for (uint32_t i = 0; i < c->mapping->target_count && err == 0; i++) {
        const struct row_target *target = &c->mapping->targets[i];

        if (target->is_empty_null_later && has_field(c, rows, target->field))
            err = null_empty(c, rows, (uint32_t)target->field, &c->columns[i], &flags);
    }
    return err;
}

/* ---- batches ---- */

/* Selects the rows that were not dropped, and clears c->dropped. */
static void select_rows(struct row_converter *c, uint32_t rows, struct row_batch *batch)
{
    uint32_t count = 0;

    for (uint32_t r = 0; r < rows; r++) {
        if (c->dropped[r] == DROP_NONE)
            c->selected[count++] = r;
        c->dropped[r] = DROP_NONE;
    }
    batch->selected = c->selected;
    batch->count = count;
}

int row_converter_convert(struct row_converter *converter, const struct field_rows *rows)
{
    struct row_converter *c = converter;

    c->any_dropped = false;
    c->unselected = 0;
    buf_clear(&c->refusals);
    if (rows->rows == 0)
        return 0;
    int err = reserve_rows(c, rows->rows);
    if (err == 0 && rows->frames != NULL && c->mapping->extra_count > 0)
        err = extra_fields_set_messages(&c->extra, c->mapping, c->options, rows);
    if (err == 0 && (c->mapping->by_row || c->mapping->marks_copies))
        err = row_rules_fill(c->mapping, rows, rules_of(c));
    if (err == 0 && c->notation != NULL)
        err = row_notation_rewrite(c->notation, c->options, rows);
    if (err == 0 && c->mapping->program != NULL)
        err = feed_program(c, rows);
    if (err == 0 && rows->frames != NULL)
        c->any_dropped = check_message_keys(c);
    if (err == 0 && c->notation != NULL)
        c->any_dropped |= check_notation(c);
    /* The delete sign is stored last but converted first: the checks of other columns need it. */
    const uint32_t count = c->mapping->target_count;
    const uint32_t first = c->mapping->unique ? count - 1 : 0;
    for (uint32_t i = 0; err >= 0 && i < count; i++) {
        err = try_target(c, rows, (first + i) % count);
        c->any_dropped |= err > 0;
        if (err >= 0) {
            c->any_dropped |= check_declared(c, rows->rows, (first + i) % count);
            c->any_dropped |= check_placeholders(c, rows->rows, (first + i) % count);
        }
    }
    if (err >= 0 && c->mapping->unique && row_target_is_loaded(&c->mapping->targets[first]))
        normalize_signs(&c->columns[first]);
    if (err >= 0 && c->mapping->where != NULL) {
        err = try_where(c, rows->rows);
        c->any_dropped |= err > 0;
    }
    if (err >= 0 && c->mapping->program != NULL)
        err = null_empty_after_conditions(c, rows);
    for (uint32_t i = 0; err >= 0 && i < count; i++)
        if (declared_type_is_timestamp(c->mapping->targets[i].declared.column))
            c->any_dropped |= shift_times(c, rows, i);
    /* The time may be the server's own, so the row is not bad input that could be filtered. */
    if (err >= 0 && c->mapping->is_second_pass &&
        (memchr(c->dropped, DROP_ZONE, rows->rows) != NULL || has_repeated_sequence(c, rows->rows)))
        return TG_DATA_QUALITY;
    if (err >= 0)
        c->any_dropped |= try_changes(c, rows);
    if (err >= 0 && c->mapping->by_row)
        c->any_dropped |= check_conditions(c, rows->rows);
    if (err >= 0 && has_field(c, rows, c->mapping->sign_field)) {
        err = check_sign(c, rows);
        c->any_dropped |= err > 0;
    }
    return err < 0 ? err : 0;
}

int row_converter_finish(struct row_converter *converter, const struct field_rows *rows,
                         struct row_batch *batch)
{
    struct row_converter *c = converter;
    int err = finish_rows(c, rows->rows);

    if (err < 0)
        return err;
    error_log_begin_batch(c->tally->log, rows,
                          c->options->sender != SENDER_STATEMENT || c->options->exact != EXACT_OFF);
    const int refused = row_refusals_judge(c, rows);
    const bool any_dropped = c->any_dropped || err > 0 || refused > 0;

    if ((err = refused) < 0 || (err = row_changes_report(c, rows)) != 0 ||
        (err = row_exact_check_header(c, rows->header)) != 0)
        return err;
    row_exact_check_unused(c, rows);
    if (c->notation != NULL)
        row_notation_check_mix(c->notation, &c->tally->mix, &c->tally->log->fatal);
    load_losses_add(&c->tally->losses, c->mapping, rows);
    *batch = (struct row_batch){.columns = c->columns,
                                .column_count = c->mapping->target_count,
                                .rows = rows->rows,
                                .count = rows->rows};
    if (rows->bad_count > 0 || any_dropped)
        row_errors_log(c, rows, any_dropped);
    if (any_dropped)
        select_rows(c, rows->rows, batch);
    c->tally->total += (uint64_t)rows->rows + rows->bad_count;
    c->tally->filtered +=
        (uint64_t)rows->bad_count + (rows->rows - batch->count) - c->unselected - (uint32_t)refused;
    c->tally->unselected += c->unselected;
    return 0;
}
