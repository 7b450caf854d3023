/* SPDX-License-Identifier: Apache-2.0 */
/* A change is noted when its column is converted, and counted once its row is known to be kept. */
#include "formats/convert/row_changes.h"

#include <string.h>

#include "common/base/ascii.h"
#include "common/types/type_convert.h"
#include "common/types/type_nested_unknown.h"
#include "formats/convert/row_errors.h"
#include "formats/convert/row_fields.h"
#include "formats/convert/row_rules.h"

struct change {
    uint32_t row;
    uint32_t target;
    enum conversion_change kind;
    struct expr_loss loss; /* if an expression made the change */
};

void row_changes_note(struct row_converter *c, uint32_t row, uint32_t index, uint8_t bad)
{
    struct expr *expr = c->mapping->targets[index].expr;
    struct change change = {.row = row, .target = index, .kind = CONVERSION_NULL};

    if (c->tally->report == NULL)
        return;
    if (expr != NULL && (bad == BAD_LOSS || bad == CONVERT_BAD_ROUNDED))
        change.loss = expr_find_loss(expr, row);
    if (bad == CONVERT_BAD_ROUNDED)
        change.kind = change.loss.origin != NULL && type_is_bytes(expr_type(change.loss.origin))
                          ? CONVERSION_TRUNCATED
                          : CONVERSION_ROUNDED;
    else if (bad == CONVERT_BAD_TOO_LONG && !vector_is_null(&c->columns[index], row))
        change.kind = CONVERSION_TRUNCATED;
    buf_append(&c->changes, &change, sizeof change);
}

static void count_unknown_member(void *ctx, struct slice path)
{
    struct conversion_report *report = ctx;

    report->unknown++;
    conversion_report_list_name(report->unknown_names, path);
}

/* Counts the members that the STRUCTs of a changed nested value lack as unknown fields, and corrects the
 * change's kind if they are all that was lost. The value remains a changed one, because SQL and Broker Load
 * report only those. `text` is the value's field, or the input of its expression's loss. Returns 0 or
 * TG_NOMEM. */
static int report_unknown_members(struct row_converter *c, struct change *change, struct slice text)
{
    const struct row_target *target = &c->mapping->targets[change->target];
    const struct type_rules rules = rules_for(c, target->tree, false);
    const uint64_t before = c->tally->report->unknown;
    bool has_other_change = true;

    if (target->expr != NULL && change->loss.kind == EXPR_LOSS_NONE) {
        const struct vector *value = expr_eval(c->mapping->program, target->expr);

        if (value == NULL || value->width > 0)
            return 0;
        text = vector_bytes(value, change->row);
    }
    const int err = type_nested_find_unknown(text, &rules, target->name, count_unknown_member,
                                             c->tally->report, &has_other_change);

    if (c->tally->report->unknown > before && !has_other_change)
        change->kind = CONVERSION_MEMBERS;
    return err;
}

/* Whether the change is rounding that a Routine Load allows. A job warns of each change that it counts. */
static bool is_allowed_rounding(const struct row_converter *c, enum conversion_change kind)
{
    return kind == CONVERSION_ROUNDED && c->options->framed &&
           c->options->exact == EXACT_ALLOW_ROUNDING;
}

/* An empty field that becomes NULL loses nothing. */
static int report_changes(struct row_converter *c, const struct field_rows *rows)
{
    struct buf line = BUF_INIT;
    struct change change;
    int err = c->changes.err;

    for (size_t i = 0; i < c->changes.len; i += sizeof change) {
        memcpy(&change, c->changes.data + i, sizeof change);
        const struct row_target *target = &c->mapping->targets[change.target];
        struct slice text;
        char scratch[TYPE_TEXT_MAX];

        if (c->dropped[change.row] != DROP_NONE)
            continue;
        if (change.loss.kind != EXPR_LOSS_NONE)
            text = expr_loss_input(change.loss, scratch);
        else if (has_field(c, rows, target->field))
            text = given_text(c, rows, change.row, target->field, scratch);
        else
            text = field_rows_line(rows, change.row, &line);
        if (err == 0 && text.len > 0 && type_is_nested(target->type))
            err = report_unknown_members(c, &change, text);
        if (text.len > 0 && !is_allowed_rounding(c, change.kind))
            conversion_report_add(c->tally->report, target->name, change.kind, text);
        c->tally->losses.changed[change.target] |= text.len > 0;
    }
    buf_close(&line);
    buf_clear(&c->changes);
    for (uint32_t i = 0; c->tally->report != NULL && i < rows->change_count; i++) {
        const struct field_change *read = &rows->changes[i];

        if (c->dropped[read->row] != DROP_NONE || !is_loss(c, read))
            continue;
        if (read->kind == FIELD_PARSED)
            conversion_report_add(c->tally->report, read->column, CONVERSION_PARSED,
                                  field_text(c, rows, read->row, (int)read->field));
        else if (read->kind == FIELD_HEXADECIMAL)
            conversion_report_add(c->tally->report, read->column, CONVERSION_HEXADECIMAL,
                                  field_text(c, rows, read->row, (int)read->field));
        else if (read->kind == FIELD_BOOLEAN)
            conversion_report_add(c->tally->report, read->column, CONVERSION_BOOLEAN,
                                  slice_str("a boolean"));
        else
            conversion_report_add(c->tally->report, read->column, CONVERSION_REPEATED,
                                  slice_str(read->column));
    }
    return err;
}

/* Such rows are stored but never shown, which usually means that their times are in another zone than the
 * TTL's. The time of a delete, and an omitted one, says nothing about a visible row. */
static uint64_t count_expired(const struct row_converter *c, uint32_t rows)
{
    const struct row_mapping *m = c->mapping;

    if (m->ttl_target < 0 || !row_target_is_loaded(&m->targets[m->ttl_target]))
        return 0;
    const struct vector *times = &c->columns[m->ttl_target];
    const uint8_t *deletes = m->unique ? c->columns[m->target_count - 1].fixed : NULL;
    uint64_t count = 0;

    for (uint32_t r = 0; r < rows; r++) {
        union type_value time = {.i128 = 0};

        if (c->dropped[r] != DROP_NONE || (deletes != NULL && deletes[r] != 0) ||
            vector_is_null(times, r) ||
            row_rules_omits(&c->columns[m->target_count], r, &m->targets[m->ttl_target]))
            continue;
        memcpy(&time, vector_fixed(times, r), times->width);
        count += times->type.kind == TYPE_DATE ? time.i32 <= m->ttl_bound.i32
                                               : time.i64 <= m->ttl_bound.i64;
    }
    return count;
}

int row_changes_report(struct row_converter *c, const struct field_rows *rows)
{
    struct conversion_report *report = c->tally->report;
    const int err = report_changes(c, rows);

    if (err != 0 || report == NULL)
        return err;
    report->expired_rows += count_expired(c, rows->rows);
    if (rows->unknown > 0) {
        report->unknown += rows->unknown;
        ascii_list_merge(report->unknown_names, UNKNOWN_NAMES_BYTES, rows->unknown_names);
    }
    return 0;
}
