/* SPDX-License-Identifier: Apache-2.0 */
#include "client/import/survey_totals.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>

enum { NUMBER_BYTES = 48 };

/* How a row relates to a group of other rows. */
struct comparison {
    uint32_t rows;
    bool has_gap;          /* it leaves a field empty that they all have */
    bool adds_up;          /* one of its numbers is the sum of two or more of theirs */
    bool repeats_only_row; /* there is one row, and it has one of its numbers */
    bool nearly_adds_up;   /* likewise, but perhaps with rounded numbers */
    bool exceeds_sum;      /* one of its numbers is about their sum, or more */
    bool names_group;      /* its label contains what the last of them has in that field */
    bool lacks_first;      /* one of them has no first field */
};

/* Reads a number whose last dot or comma is taken for its decimal mark. */
static bool read_number(struct slice text, double *number)
{
    char digits[NUMBER_BYTES], *end;
    size_t len = 0, mark = text.len;

    for (size_t i = 0; i < text.len; i++)
        mark = text.data[i] == '.' || text.data[i] == ',' ? i : mark;
    for (size_t i = 0; i < text.len && len + 1 < sizeof digits; i++)
        if (i == mark || (text.data[i] != '.' && text.data[i] != ','))
            digits[len++] = (char)(i == mark ? '.' : text.data[i]);
    digits[len] = '\0';
    *number = strtod(digits, &end);
    return len > 0 && *end == '\0';
}

/* The first field that has a text, or else the last one. */
static uint32_t find_label_field(const struct survey *s, const struct row *row)
{
    uint32_t field = 0;

    while (field + 1 < row->count && field_text(s, row->cursor.format, row, field).len == 0)
        field++;
    return field;
}

static bool has_digit(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (isdigit(text.data[i]))
            return true;
    return false;
}

/* 0 for a full row. */
static uint64_t hash_gaps(const struct survey *s, const struct row *row)
{
    uint64_t hash = 0;

    for (uint32_t i = 0; i < row->count; i++)
        if (!s->fields.is_void[i] && field_text(s, row->cursor.format, row, i).len == 0)
            hash = hash * 1031 + i + 1;
    return hash;
}

static enum totals_label find_label(const struct survey *s, const struct row *row)
{
    return csv_extras_find_label(field_text(s, row->cursor.format, row, find_label_field(s, row)));
}

/* Compares `judged` with the rows that begin from `from` and before `to`. */
static struct comparison compare(const struct survey *s, size_t from, size_t to,
                                 const struct row *judged)
{
    const struct csv_format *format = judged->cursor.format;
    const uint32_t label = find_label_field(s, judged);
    const struct slice label_text = raw_field(s, judged, label);
    double sums[COLUMNS_MAX] = {0}, number;
    uint32_t terms[COLUMNS_MAX] = {0}, texts[COLUMNS_MAX] = {0};
    struct comparison c = {0};
    struct row row;

    for (start_rows(s, format, from, &row); next_row(s, &row) && row.cursor.begins[0] < to;
         c.rows++) {
        for (uint32_t i = 0; i < row.count; i++) {
            const struct slice text = field_text(s, format, &row, i);

            texts[i] += text.len > 0;
            if (i == label)
                c.names_group = text.len > 1 && memmem(label_text.data, label_text.len, text.data,
                                                       text.len) != NULL;
            if (read_number(text, &number) && fabs(number) > 0) {
                sums[i] += number;
                terms[i]++;
            }
        }
    }
    c.lacks_first = texts[0] < c.rows;
    for (uint32_t i = 0; c.rows > 0 && i < judged->count; i++) {
        const struct slice text = field_text(s, format, judged, i);

        c.has_gap |= text.len == 0 && texts[i] == c.rows;
        if (terms[i] == 0 || !read_number(text, &number))
            continue;
        const bool is_sum = fabs(number - sums[i]) < 1e-9 * fabs(number);

        c.adds_up |= is_sum && terms[i] > 1;
        c.repeats_only_row |= is_sum && c.rows == 1;
        c.nearly_adds_up |= fabs(number - sums[i]) < 0.01 * fabs(number);
        c.exceeds_sum |= fabs(number) > 0.99 * fabs(sums[i]);
    }
    return c;
}

bool survey_totals_may_be_label(const struct csv_format *format, struct slice line)
{
    const uint8_t separator = format->column.bytes[0];
    const uint8_t *at = line.data, *end = line.data + line.len;

    while (at < end && (*at == ' ' || *at == '"' ||
                        memchr(format->column.bytes, *at, format->column.len) != NULL))
        at++;
    const uint8_t *next =
        memchr(at, at > line.data && at[-1] == '"' ? '"' : separator, (size_t)(end - at));

    return csv_extras_find_label(slice_of(at, (size_t)((next != NULL ? next : end) - at))) !=
           TOTALS_NO_LABEL;
}

/* Once a file has a row of subtotals, less evidence is enough for the others. */
static bool is_subtotal(const struct survey_totals *t, const struct survey *s,
                        const struct row *row, enum totals_label label, struct comparison c,
                        bool is_group_cut)
{
    const bool is_clear = label == TOTALS_LABEL || c.names_group;
    const bool is_sum = c.adds_up || (c.repeats_only_row && (c.has_gap || c.names_group));

    if (is_clear ? c.has_gap || is_sum || t->has_subtotal : c.has_gap && is_sum)
        return true;
    return t->has_subtotal && is_group_cut && hash_gaps(s, row) == t->gaps &&
           (t->gaps != 0 || c.rows == 0);
}

/* Whether the row has the totals of those below it, up to the next label. */
static bool heads_group(const struct survey_totals *t, const struct survey *s,
                        const struct row *row, enum totals_label label)
{
    const size_t from = row->cursor.row.next;
    size_t to = SIZE_MAX;
    struct row next;

    for (start_rows(s, row->cursor.format, from, &next); to == SIZE_MAX && next_row(s, &next);)
        if (find_label(s, &next) != TOTALS_NO_LABEL)
            to = next.cursor.begins[0];
    const bool is_cut = to == SIZE_MAX && !s->ended;
    struct comparison c = compare(s, from, to, row);

    /* The first row of a file has a whole window below it, though not all that it adds up. */
    c.adds_up |= is_cut && !t->has_label && c.exceeds_sum;
    return is_subtotal(t, s, row, label, c, is_cut);
}

bool survey_totals_add_row(struct survey_totals *totals, struct survey *s, const struct row *row)
{
    const enum totals_label label = find_label(s, row);

    if (label == TOTALS_NO_LABEL)
        return false;
    const struct comparison above = compare(s, totals->group_at, row->cursor.begins[0], row);
    const bool is_first_row = !totals->has_label && !totals->is_group_cut && above.rows == 0;
    const bool is_found =
        has_digit(row_text(s, row)) &&
        (is_subtotal(totals, s, row, label, above, totals->is_group_cut) ||
         ((is_first_row || totals->come_first) && heads_group(totals, s, row, label)));

    totals->come_first |= is_first_row && is_found;
    totals->has_label = true;
    s->needs_rest = true;
    totals->group_at = row->cursor.row.next;
    totals->is_group_cut = false;
    totals->has_subtotal |= is_found;
    if (is_found)
        totals->gaps = hash_gaps(s, row);
    return is_found;
}

bool survey_totals_is_footer(const struct survey *s, const struct row *row, size_t from,
                             bool is_whole)
{
    const uint32_t field = find_label_field(s, row);
    const struct slice text = field_text(s, row->cursor.format, row, field);
    const enum totals_label label = csv_extras_find_label(text);
    const bool may_be_name = label == TOTALS_FIRST_WORD && !has_digit(text) && row->count > 1 &&
                             row->count >= s->fields.count && hash_gaps(s, row) == 0;

    if (label >= TOTALS_FIRST_WORD && !has_digit(row_text(s, row)))
        return MAX(row->count, s->fields.count) > 1 && row_width(s, row) == field + 1;
    if (label >= TOTALS_FIRST_WORD && !may_be_name)
        return true;
    if (!may_be_name && (field == 0 || !is_whole))
        return false;
    const struct comparison c = compare(s, from, row->cursor.begins[0], row);

    if (may_be_name)
        return is_whole ? c.nearly_adds_up : c.exceeds_sum;
    return c.adds_up && !c.lacks_first;
}
