/* SPDX-License-Identifier: Apache-2.0 */
/* Tries each dialect with the server's row splitter, and keeps the one that gives the most regular rows. */
#include "client/import/survey_csv.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/format/csv_row.h"

struct row {
    struct csv_row split;
    uint32_t count;
    uint32_t begins[COLUMNS_MAX];
    uint32_t ends[COLUMNS_MAX];
};

/* How well a dialect fits the window. */
struct fit {
    uint32_t columns; /* of the first row */
    size_t rows;
    size_t ragged;    /* rows with another number of fields */
    size_t quoted;    /* fields that are properly quoted */
    size_t misquoted; /* fields that only begin with a quote */
    size_t merged;    /* those of them that close in a later line */
    size_t end;       /* of the last row in the window */
};

/* Splits the next row of the window that is not blank. */
static bool next_row(const struct survey *s, const struct csv_format *format, size_t *at,
                     struct row *row)
{
    while (csv_row_split(format, s->text.data, *at, s->text.len, s->ended, row->begins, row->ends,
                         &row->split)) {
        row->count = MIN(row->split.found, COLUMNS_MAX);
        uint32_t last = row->count - 1;
        if (row->ends[last] > row->begins[last] && s->text.data[row->ends[last] - 1] == '\r')
            row->ends[last]--;
        *at = row->split.next;
        if (row->ends[last] > row->begins[0])
            return true;
    }
    return false;
}

/* Unquoted, without surrounding spaces. Valid until the next call. */
static struct slice field_text(const struct survey *s, const struct csv_format *format,
                               const struct row *row, uint32_t i)
{
    struct csv_field field = {.begin = row->begins[i], .end = row->ends[i]};
    size_t side = s->text.len;

    csv_field_decode(format, s->text.data, &side, &field);
    while (field.begin < field.end && s->text.data[field.begin] == ' ')
        field.begin++;
    while (field.begin < field.end && s->text.data[field.end - 1] == ' ')
        field.end--;
    return slice_of(s->text.data + field.begin, field.end - field.begin);
}

static bool is_well_quoted(const struct csv_format *format, const uint8_t *text, size_t len)
{
    for (size_t i = 1; i < len; i++) {
        if (text[i] == format->enclose && (i + 1 == len || text[i + 1] != format->enclose))
            return i + 1 == len;
        i += text[i] == format->enclose || text[i] == format->escape;
    }
    return false;
}

static struct fit measure(const struct survey *s, const struct csv_format *format)
{
    struct fit fit = {.end = s->at};
    struct row row;

    for (; next_row(s, format, &fit.end, &row); fit.rows++) {
        if (fit.rows == 0)
            fit.columns = row.split.found;
        fit.ragged += row.split.found != fit.columns;
        for (uint32_t i = 0; i < row.count; i++) {
            const uint8_t *text = s->text.data + row.begins[i];
            size_t len = row.ends[i] - row.begins[i];

            if (len == 0 || text[0] != format->enclose)
                continue;
            bool well = is_well_quoted(format, text, len);
            ++*(well ? &fit.quoted : &fit.misquoted);
            fit.merged +=
                !well && !row.split.open && memchr(text, format->line.bytes[0], len) != NULL;
        }
    }
    return fit;
}

/* Changes the quoting if the window contradicts it. Earlier windows had `quoted` proper fields. */
static struct fit revise_quoting(const struct survey *s, struct csv_format *format, size_t quoted)
{
    struct fit fit = measure(s, format);

    if (fit.misquoted > 0 && format->escape < 0) {
        format->escape = '\\';
        struct fit escaped = measure(s, format);
        if (escaped.misquoted == 0)
            return escaped;
        format->escape = -1;
    }
    if (s->options->quote != NULL || format->escape >= 0 || fit.misquoted <= quoted + fit.quoted)
        return fit;
    format->enclose = -1;
    struct fit unquoted = measure(s, format);
    unquoted.misquoted = fit.misquoted;
    return unquoted;
}

static struct fit choose_quoting(const struct survey *s, struct csv_format *format)
{
    const char *quote = s->options->quote;

    format->enclose = quote == NULL ? '"' : quote[0] != '\0' ? quote[0] : -1;
    format->escape = -1;
    return revise_quoting(s, format, 0);
}

static uint32_t count_known_names(const struct survey *s, const struct csv_format *format)
{
    struct row row;
    size_t at = s->at;
    uint32_t known = 0;

    if (next_row(s, format, &at, &row))
        for (uint32_t i = 0; i < row.count; i++)
            known += column_list_find(s->table, field_text(s, format, &row, i)) >= 0;
    return known;
}

/* Whether every comma of the window could be a decimal comma, as in 1,5;2,5. */
static bool commas_are_decimal(const struct survey *s)
{
    const uint8_t *text = s->text.data;
    bool in_fraction = false;

    for (size_t i = s->at; i + 1 < s->text.len; i++) {
        if (text[i] == ',' &&
            (in_fraction || i == 0 || !isdigit(text[i - 1]) || !isdigit(text[i + 1])))
            return false;
        in_fraction = text[i] == ',' || (in_fraction && isdigit(text[i]));
    }
    return true;
}

/* Each term outweighs those after it. */
static double score(const struct survey *s, const struct csv_format *format, struct fit fit)
{
    double regular = 1 - (double)fit.ragged / (double)MAX(fit.rows, 1);

    if (fit.columns <= 1)
        return regular;
    bool splits_numbers = format->column.bytes[0] == ',' && commas_are_decimal(s);
    return 1e9 * (count_known_names(s, format) > 1) + 1e8 * (fit.columns == s->table->count) +
           1e7 * regular + 1e4 * (fit.misquoted == 0) +
           (splits_numbers ? 0 : MIN(fit.columns, COLUMNS_MAX));
}

static int choose_dialect(const struct survey *s, struct csv_format *best)
{
    bool cr_only = memchr(s->text.data, '\n', s->text.len) == NULL &&
                   memchr(s->text.data, '\r', s->text.len) != NULL;
    struct csv_format format = {.line = {.bytes = {cr_only ? '\r' : '\n'}, .len = 1},
                                .columns = COLUMNS_MAX};
    double best_score = -1;
    bool first_splits = false, others_split = false;

    *best = format;
    if (s->options->separator != NULL) {
        int err = load_text_separator(s->options->separator, &best->column, s->msg);

        if (err == 0)
            choose_quoting(s, best);
        return err;
    }
    /* In a tie, the character that is least likely to be data wins. */
    for (const char *separator = "\t\x01|;,"; *separator != '\0'; separator++) {
        format.column = (struct load_separator){.bytes = {(uint8_t)*separator}, .len = 1};
        struct fit fit = choose_quoting(s, &format);
        double points = score(s, &format, fit);

        first_splits |= fit.columns > 1;
        others_split |= 2 * fit.ragged > fit.rows;
        if (points > best_score) {
            best_score = points;
            *best = format;
        }
    }
    if ((!first_splits && others_split && s->table->count != 1) ||
        (s->text.len - s->at > 4 && memcmp(s->text.data + s->at, "sep=", 4) == 0)) /* for Excel */
        return tg_fail(s->msg, TG_INVALID,
                       "the first line looks like a title or comment; remove it, as with tail -n "
                       "+2, or give --separator");
    return 0;
}

/* Compares the first row with the others: positive if it has text above a typed column, negative if it
 * has a typed or recurring value, 0 without evidence. */
static int header_evidence(const struct survey *s, const struct csv_format *format,
                           const struct row *first)
{
    struct type_guess below[COLUMNS_MAX] = {{0}};
    struct row row;
    int evidence = 0;

    for (size_t at = first->split.next; next_row(s, format, &at, &row);) {
        for (uint32_t i = 0; row.count == first->count && i < row.count; i++) {
            struct slice name =
                slice_of(s->text.data + first->begins[i], first->ends[i] - first->begins[i]);

            type_guess_add(&below[i], field_text(s, format, &row, i), false);
            if (slice_equal(name,
                            slice_of(s->text.data + row.begins[i], row.ends[i] - row.begins[i])))
                evidence = -1;
        }
    }
    for (uint32_t i = 0; i < first->count; i++) {
        struct type_guess own = {0};

        type_guess_add(&own, field_text(s, format, first, i), false);
        if (!type_guess_is_text(&own))
            return -1;
        if (own.classes != VALUE_MISSING && !type_guess_is_text(&below[i]))
            evidence = 1;
    }
    return evidence;
}

/* Ignores case, spaces and punctuation, so "First Name" resembles first_name. */
static bool resembles(struct slice text, const char *name)
{
    static const char ignored[] = " _-.#";

    for (size_t i = 0; i < text.len; i++) {
        name += strspn(name, ignored);
        if (strchr(ignored, text.data[i]) == NULL &&
            tolower(text.data[i]) != tolower((uint8_t)*name++))
            return false;
    }
    return name[strspn(name, ignored)] == '\0';
}

static bool resembles_names(const struct survey *s, const struct csv_format *format,
                            const struct row *row)
{
    uint32_t similar = 0;

    for (uint32_t i = 0; i < row->count; i++) {
        struct slice text = field_text(s, format, row, i);

        for (uint32_t column = 0; column < s->table->count; column++)
            similar += resembles(text, s->table->names[column]);
    }
    return 2 * similar > row->count;
}

/* Returns an enum first_line, or an error. A wrong guess would lose or invent a row. */
static int classify_first_line(const struct survey *s, const struct csv_format *format,
                               const struct row *first)
{
    if (s->options->first_line != FIRST_LINE_DETECT)
        return (int)s->options->first_line;
    uint32_t known = count_known_names(s, format);
    int evidence = header_evidence(s, format, first);

    if (known == first->count || (known > 0 && evidence > 0) ||
        (known > 1 && 2 * known >= first->count))
        return FIRST_LINE_NAMES;
    if (s->table->count == 0)
        return evidence >= 0 ? FIRST_LINE_NAMES : FIRST_LINE_DATA;
    if ((evidence < 0 || (known == 0 && evidence == 0)) && !resembles_names(s, format, first))
        return FIRST_LINE_DATA;
    return tg_fail(s->msg, TG_INVALID,
                   "the first line looks like a header, but does not name the table's columns; "
                   "use --first-line with names, skip or data");
}

/* Unnamed fields are c1, c2 and so on. If the table lacks those names, they load by position. */
static int name_fields(struct survey *s, const struct csv_format *format, const struct row *first,
                       bool has_names)
{
    const bool skips_unknown = s->options->ignore_unknown && !s->table->inferred;
    char number[24];

    for (uint32_t i = 0; !has_names && s->table->count > 0 && i < first->count; i++) {
        snprintf(number, sizeof number, "c%u", i + 1);
        if (first->count == s->table->count && column_list_find(s->table, slice_str(number)) >= 0)
            continue;
        return !s->table->inferred ? 0
                                   : tg_fail(s->msg, TG_INVALID,
                                             "it has no header, and its fields differ from those "
                                             "of earlier files; create the table first");
    }
    for (uint32_t i = 0; i < first->count; i++) {
        struct slice name = field_text(s, format, first, i);

        snprintf(number, sizeof number, "c%u", i + 1);
        int field = survey_add_field(s, has_names && name.len > 0 ? name : slice_str(number));
        /* A field that is not loaded needs neither a valid nor a unique name. */
        if (field == TG_INVALID && skips_unknown && column_list_find(s->table, name) < 0) {
            snprintf(number, sizeof number, "(ignored %u)", i + 1);
            field = survey_add_field(s, slice_str(number));
        }
        if (field < 0)
            return field;
    }
    return 0;
}

static size_t count_lines(const struct survey *s, const struct csv_format *format, size_t end)
{
    size_t lines = 0;

    for (size_t i = 0; i < end; i++)
        lines += s->text.data[i] == format->line.bytes[0];
    return lines;
}

/* A row with other fields would fail the load only after the table had been created, with types that
 * need not fit that row once it is corrected. Earlier windows had `lines` lines. */
static int infer_types(struct survey *s, const struct csv_format *format, size_t at, size_t lines)
{
    struct row row;

    while (next_row(s, format, &at, &row)) {
        if (row.split.found != s->fields.count && !s->options->skips_bad_rows)
            return tg_fail(s->msg, TG_INVALID,
                           "line %zu has %u field%s instead of %u; correct the file, or skip such "
                           "rows with --max-filter-ratio",
                           lines + count_lines(s, format, row.begins[0]) + 1, row.split.found,
                           row.split.found == 1 ? "" : "s", s->fields.count);
        for (uint32_t i = 0; row.count == s->fields.count && i < row.count; i++)
            type_guess_add(&s->table->types[s->targets[i]], field_text(s, format, &row, i), false);
    }
    return 0;
}

/* Whether the text has a backslash that escapes nothing, as in C:\new. \N and \0 have a meaning. */
static bool has_plain_backslash(const uint8_t *at, const uint8_t *end)
{
    for (; (at = memchr(at, '\\', (size_t)(end - at))) != NULL && end - at > 1; at += 2)
        if (isalnum(at[1]) && at[1] != '0' && (at[1] != 'N' || (end - at > 2 && isalnum(at[2]))))
            return true;
    return false;
}

/* Like revise_quoting, but does not split a window without quotes. */
static struct fit examine_window(const struct survey *s, struct csv_format *format, size_t quoted)
{
    const uint8_t *text = s->text.data + s->at;
    const size_t len = s->text.len - s->at;
    const uint8_t *last = memrchr(text, format->line.bytes[0], len);

    if (last == NULL || format->escape >= 0 ||
        (format->enclose >= 0 && memchr(text, format->enclose, len) != NULL))
        return revise_quoting(s, format, quoted);
    return (struct fit){.end = (size_t)(last + 1 - s->text.data)};
}

/* Reads to the end, because the first field that shows how a file is quoted can be anywhere. */
static int read_rows(struct survey *s, struct csv_format *format, size_t data_at)
{
    size_t quoted = 0, lines = 0;
    bool plain_backslash = false;
    int err = 0;

    do {
        struct fit fit = examine_window(s, format, quoted);

        /* Files that are separated by a control character often treat quotes as data. */
        if (s->options->quote == NULL && format->enclose >= 0 &&
            (fit.merged > 0 || (fit.misquoted > 0 && format->column.bytes[0] < ' ')))
            return tg_fail(s->msg, TG_INVALID,
                           "some fields are quoted and others have a stray quote, so rows could be "
                           "merged; fix the file, or choose with --quote '\"' or --quote ''");
        plain_backslash |= has_plain_backslash(s->text.data + s->at, s->text.data + fit.end);
        if (plain_backslash && format->escape >= 0)
            return tg_fail(s->msg, TG_INVALID,
                           "it escapes quotes with a backslash, but has other backslashes that "
                           "would be lost; export it with doubled quotes, or use --table");
        if (s->table->inferred) {
            if ((err = infer_types(s, format, data_at, lines)) != 0)
                return err;
            lines += count_lines(s, format, fit.end);
        }
        data_at = 0;
        quoted += fit.quoted;
        s->at = fit.end;
    } while (!s->ended && (err = survey_read(s)) == 0);
    return err;
}

static void describe(struct survey *s, const struct csv_format *format, bool has_header)
{
    buf_printf(s->headers, "format: %s\r\ncolumn_separator: \\x",
               has_header ? "csv_with_names" : "csv");
    for (uint32_t i = 0; i < format->column.len; i++)
        buf_printf(s->headers, "%02x", format->column.bytes[i]);
    buf_append_str(s->headers,
                   format->line.bytes[0] == '\r' ? "\r\nline_delimiter: \\x0d\r\n" : "\r\n");
    buf_append_str(s->description, "CSV, separator '");
    load_text_print_separator(&format->column, s->description);
    buf_append_str(s->description, "'");
    if (format->enclose >= 0) {
        buf_printf(s->headers, "enclose: %c\r\n", format->enclose);
        buf_printf(s->description, ", quote '%c'", format->enclose);
    }
    if (format->escape >= 0) {
        buf_append_str(s->headers, "escape: \\\r\n");
        buf_append_str(s->description, ", escape '\\'");
    }
    buf_append_str(s->description, has_header ? ", with header" : ", no header");
}

int survey_csv(struct survey *s)
{
    struct csv_format format;
    struct row first;
    size_t after_first;
    int err;

    for (;;) {
        after_first = s->at;
        if ((err = choose_dialect(s, &format)) != 0)
            return err;
        if (next_row(s, &format, &after_first, &first))
            break;
        if (s->ended) {
            buf_append_str(s->description, "empty");
            return 0;
        }
        if ((err = survey_read(s)) != 0)
            return err;
    }
    int first_line = classify_first_line(s, &format, &first);
    if (first_line < 0)
        return first_line;
    if (!s->options->own_columns)
        err = name_fields(s, &format, &first, first_line == FIRST_LINE_NAMES);
    if (err == 0)
        err = read_rows(s, &format, first_line == FIRST_LINE_DATA ? s->at : after_first);
    describe(s, &format, first_line != FIRST_LINE_DATA);
    return err;
}
