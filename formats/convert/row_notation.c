/* SPDX-License-Identifier: Apache-2.0 */
/* Copies each such field of a batch, rewritten or not, so that it can still be converted in bulk. */
#include "formats/convert/row_notation.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "formats/text/load_declarations.h"

enum { PADDING = 64 /* the converter reads ahead */ };

static bool takes_numbers(const struct row_target *target, const struct notation *notation)
{
    return notation->decimal != 0 && type_is_number(target->type) && !target->is_sign;
}

static bool takes_dates(const struct row_target *target, const struct notation *notation)
{
    return notation->date_format[0] != '\0' &&
           (target->type.kind == TYPE_DATE || target->type.kind == TYPE_DATETIME);
}

static bool is_stored_in(const struct row_target *target, uint32_t field)
{
    return target->is_copy ? target->copied == field : target->field == (int)field;
}

/* An expression gets the text as it was written, since it may treat it as text. So does a number column
 * that shares its field with a text column. Neither may then take 1.250 for 1.25. */
static struct noted_field classify(const struct row_mapping *mapping,
                                   const struct notation *notation, uint32_t field)
{
    struct noted_field result = {0};
    bool is_text = false;

    for (uint32_t i = 0; i < mapping->target_count; i++) {
        const struct row_target *target = &mapping->targets[i];

        if (!is_stored_in(target, field)) {
            if (result.kind == NOTED_NOT && target->reads != NULL && target->reads[field] &&
                takes_numbers(target, notation))
                result = (struct noted_field){.kind = NOTED_OPERAND, .target = i};
        } else if (takes_numbers(target, notation)) {
            result = (struct noted_field){.kind = NOTED_NUMBER, .target = i};
        } else if (takes_dates(target, notation)) {
            result = (struct noted_field){.kind = NOTED_DATE, .target = i};
        } else {
            is_text = true;
        }
    }
    if (is_text && result.kind != NOTED_NOT)
        result.kind = result.kind == NOTED_DATE ? NOTED_NOT : NOTED_OPERAND;
    return result;
}

struct row_notation *row_notation_open(const struct row_mapping *mapping,
                                       const struct load_options *options)
{
    if (options->notation.decimal == 0 && options->notation.date_format[0] == '\0')
        return NULL;
    struct row_notation *notation = tg_must_calloc(1, sizeof *notation);

    notation->field_count = mapping->field_count;
    notation->fields = tg_must_calloc(mapping->field_count, sizeof *notation->fields);
    for (uint32_t i = 0; i < mapping->field_count; i++)
        notation->fields[i] = classify(mapping, &options->notation, i);
    return notation;
}

void row_notation_close(struct row_notation *notation)
{
    if (notation == NULL)
        return;
    for (uint32_t i = 0; i < notation->field_count; i++) {
        buf_close(&notation->fields[i].text);
        buf_close(&notation->fields[i].bounds);
    }
    buf_close(&notation->faults);
    free(notation->fields);
    free(notation);
}

static bool has_own_marks(const struct load_options *o)
{
    return o->given.decimal_mark[0] != '\0' || o->given.thousands_mark[0] != '\0';
}

/* Whether the sender may not follow the table's decimal comma. Other values do not settle that, because a
 * stream shows them batch by batch, and the verdict would depend on where the batches end. */
static bool may_be_standard(const struct load_options *o)
{
    return !has_own_marks(o) && o->notation.decimal == ',' &&
           load_may_be_standard(o->format == LOAD_JSON ? 0 : (uint8_t)o->column_separator.bytes[0]);
}

static void keep_example(char example[NAME_BYTES], struct slice text)
{
    if (example[0] == '\0')
        ascii_copy(example, NAME_BYTES,
                   slice_of(text.data, utf8_prefix_len(text.data, text.len, NAME_BYTES - 1)));
}

/* Whether the load accepts a value that has this reading. */
static bool judge(struct row_notation *notation, const struct load_options *o,
                  const struct noted_field *field, enum notation_reading reading,
                  struct slice written)
{
    const bool has_dot = reading == READING_AMBIGUOUS && memchr(written.data, '.', written.len);

    if (field->kind == NOTED_OPERAND)
        return !has_dot || o->notation.thousands != '.';
    if (reading == READING_DECLARED || ascii_list_has(o->null_markers, ',', written))
        return true;
    if (reading == READING_NONE)
        return false;
    if (reading == READING_STANDARD)
        keep_example(notation->mix.standard, written);
    if (reading == READING_AMBIGUOUS && o->notation.decimal == ',')
        keep_example(notation->mix.ambiguous, written);
    return reading == READING_STANDARD ? !has_own_marks(o) : !has_dot || !may_be_standard(o);
}

/* Whether the text was typed in the input, or stands for a keyword or a default. */
static bool is_typed(const struct load_options *o, const struct field_rows *rows,
                     const struct noted_field *field, uint32_t begin)
{
    return begin < rows->absent_end || (field->kind != NOTED_DATE && o->format == LOAD_JSON &&
                                        rows->text[begin - 1] != FIELD_TAG_STRING);
}

static void rewrite_field(struct row_notation *notation, const struct load_options *o,
                          const struct field_rows *rows, uint32_t index)
{
    struct noted_field *field = &notation->fields[index];
    struct notation_text scratch;

    buf_append(&field->bounds, &(uint32_t){0}, sizeof(uint32_t));
    for (uint32_t r = 0; r < rows->rows; r++) {
        const size_t at = (size_t)r * rows->columns + index;
        const struct slice written =
            slice_of(rows->text + rows->begins[at], rows->ends[at] - rows->begins[at]);
        struct notation_fault fault = {r, index, READING_PLAIN};
        struct slice text = written;

        if (!is_typed(o, rows, field, rows->begins[at]))
            fault.reading = field->kind == NOTED_DATE
                                ? notation_read_date(o->notation.date_format, &text, &scratch)
                                : notation_read_number(&o->notation, &text, &scratch);
        const bool is_accepted =
            fault.reading == READING_PLAIN || judge(notation, o, field, fault.reading, written);

        if (!is_accepted)
            buf_append(&notation->faults, &fault, sizeof fault);
        if (!is_accepted || field->kind == NOTED_OPERAND)
            text = written;
        buf_append(&field->text, text.data, text.len);
        const uint32_t end = (uint32_t)field->text.len;

        buf_append(&field->bounds, &end, sizeof end);
    }
}

int row_notation_rewrite(struct row_notation *notation, const struct load_options *options,
                         const struct field_rows *rows)
{
    static const uint8_t ZEROS[PADDING];

    buf_clear(&notation->faults);
    for (uint32_t i = 0; i < notation->field_count && i < rows->columns; i++) {
        struct noted_field *field = &notation->fields[i];

        if (field->kind == NOTED_NOT)
            continue;
        buf_clear(&field->text);
        buf_clear(&field->bounds);
        rewrite_field(notation, options, rows, i);
        buf_append(&field->text, ZEROS, sizeof ZEROS);
        if (field->text.err != 0 || field->bounds.err != 0)
            return TG_NOMEM;
    }
    return notation->faults.err != 0 ? TG_NOMEM : 0;
}

static void explain_number(const struct load_options *o, const struct noted_field *field,
                           enum notation_reading reading, struct buf *out)
{
    const struct notation *n = &o->notation;

    if (field->kind == NOTED_OPERAND) {
        buf_append_str(out, "is computed from a number whose dot separates thousands, but an "
                            "expression reads fields as they are written; store the field itself");
    } else if (reading == READING_AMBIGUOUS) {
        buf_append_str(out, "has a number whose dot may separate thousands, as the table declares, "
                            "or begin a fraction; " LOAD_DECLARE_NOTATION " decimal_mark");
    } else {
        buf_printf(out, "is not a number with decimal_mark '%c', thousands_mark '%s'", n->decimal,
                   declarations_name_thousands(n->thousands));
        if (n->currency[0] != '\0')
            buf_printf(out, ", currency_sign '%s'", n->currency);
        buf_append_str(out, "; correct the value, or " LOAD_DECLARE_NOTATION " other marks");
    }
}

void row_notation_explain(const struct row_notation *notation, const struct row_mapping *mapping,
                          const struct load_options *options, uint32_t row, uint32_t target,
                          struct buf *out)
{
    const struct notation_fault *fault = (const void *)notation->faults.data;

    while (fault->row != row || notation->fields[fault->field].target != target)
        fault++;
    const struct noted_field *field = &notation->fields[fault->field];
    const struct slice text = noted_field_text(field, row);

    buf_printf(out, "column(%s) ", mapping->targets[target].name);
    if (field->kind == NOTED_DATE)
        buf_printf(out,
                   "is not a date with date_format %s; correct the value, or " LOAD_DECLARE_NOTATION
                   " another date_format",
                   options->notation.date_format);
    else
        explain_number(options, field, fault->reading, out);
    buf_printf(out, ", src value is %.*s", (int)utf8_prefix_len(text.data, text.len, TYPE_TEXT_MAX),
               (const char *)text.data);
}

void row_notation_check_mix(const struct row_notation *notation, struct notation_mix *mix,
                            struct tg_errmsg *fatal)
{
    keep_example(mix->standard, slice_str(notation->mix.standard));
    keep_example(mix->ambiguous, slice_str(notation->mix.ambiguous));
    if (mix->standard[0] != '\0' && mix->ambiguous[0] != '\0' && fatal->text[0] == '\0')
        tg_fail(fatal, TG_DATA_QUALITY,
                "the number %s does not have the table's decimal comma, so the meaning of %s is "
                "unclear; say how the input is written with decimal_mark",
                mix->standard, mix->ambiguous);
}
