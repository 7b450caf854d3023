/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the examination of all formats. */
#include "client/import/survey.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/import/notation_survey.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "common/catalog/feed_field.h"
#include "formats/text/csv_footer.h"
#include "formats/text/csv_scan.h"
#include "formats/text/csv_splitter.h"

enum { READ_BYTES = 1024 * 1024, UTF8_BYTES_MAX = 4, NAME_SHOWN_MAX = 200, NUMBER_BYTES = 16 };
enum { LINE_SHOWN_BYTES = 60 };

uint64_t survey_line_number(const struct survey *s, size_t at)
{
    const uint8_t *text = s->text.data, *end = text + at;
    const int delimiter = memchr(text, '\n', s->text.len) != NULL ? '\n' : '\r';
    uint64_t number = s->lines + 1;

    for (; (text = memchr(text, delimiter, (size_t)(end - text))) != NULL; text++)
        number++;
    return number;
}

int survey_check_utf8(struct survey *s)
{
    const uint8_t *text = s->text.data;
    size_t end = s->text.len;

    /* The last character may continue in the next window. */
    for (size_t i = 1; !s->ended && i < UTF8_BYTES_MAX && i <= s->text.len - s->checked; i++)
        if (text[s->text.len - i] >= 0xC0)
            end = s->text.len - i;
    if (utf8_valid(text + s->checked, end - s->checked)) {
        s->checked = end;
        return 0;
    }
    size_t at = s->checked;
    for (size_t n; (n = utf8_char_len(text + at, end - at)) > 0;)
        at += n;
    return tg_fail(s->msg, TG_INVALID,
                   "line %" PRIu64 " is not UTF-8 (byte 0x%02X); name the file's encoding, as in "
                   "--encoding windows-1252, or skip such rows with --encoding utf-8 and "
                   "--max-filter-ratio",
                   survey_line_number(s, at), text[at]);
}

int survey_hold_tail(struct survey *s)
{
    const struct load_separator delimiter = {.bytes = {s->line_delimiter}, .len = 1};
    size_t end = s->text.len;

    s->holds_tail = true;
    if (!s->ended) {
        end -= CSV_FOOTER_BYTES_MAX;
        for (size_t i = 1; i < UTF8_BYTES_MAX && (s->text.data[end] & 0xC0) == 0x80; i++)
            end--;
    } else if (s->footer.lines > 0 && csv_footer_find(&delimiter, buf_slice(&s->text),
                                                      s->footer.lines, &end, s->msg) != 0) {
        return TG_INVALID;
    }
    end = MAX(end, s->at);
    buf_append(&s->tail, s->text.data + end, s->text.len - end);
    TG_CHECK_MEMORY(s->tail.err == 0);
    s->text.len = end;
    s->checked = MIN(s->checked, end);
    return 0;
}

int survey_read(struct survey *s)
{
    if (s->at > 0)
        s->lines = survey_line_number(s, s->at) - 1;
    s->offset += s->at;
    s->checked -= MIN(s->checked, s->at);
    buf_consume(&s->text, s->at);
    s->at = 0;
    if (!s->is_arrow && s->text.len > CSV_ROW_BYTES_MAX)
        return tg_fail(
            s->msg, TG_TOO_LARGE,
            "a row is longer than %d bytes; look for an unclosed quote, or use --quote ''",
            CSV_ROW_BYTES_MAX);
    buf_append(&s->text, s->tail.data, s->tail.len);
    buf_clear(&s->tail);
    size_t end = s->text.len + MAX(READ_BYTES, s->text.len);
    /* After the end of the text, csv_field_decode writes and a csv_cursor reads. */
    TG_CHECK_MEMORY(buf_reserve(&s->text, 2 * end + CSV_SCAN_PADDING) == 0);
    while (!s->ended && s->text.len < end) {
        size_t n;
        int err = s->source->read(s->source, s->text.data + s->text.len, end - s->text.len,
                                  UINT64_MAX, &n, s->msg);

        if (err != 0)
            return err;
        s->text.len += n;
        s->ended = n == 0;
        if (s->is_arrow) /* its first messages are often enough, and a converter may be slow */
            break;
    }
    if (s->checks_utf8 && survey_check_utf8(s) != 0)
        return TG_INVALID;
    return s->holds_tail ? survey_hold_tail(s) : 0;
}

bool survey_stops_early(struct survey *s)
{
    const struct survey_options *options = s->options;

    s->is_partial = options->first_part_bytes > 0 &&
                    s->offset + s->at >= options->first_part_bytes && !s->needs_rest &&
                    (options->notation == NULL || s->table->inferred ||
                     !notation_survey_is_suspicious(options->notation));
    return s->is_partial;
}

void survey_quote_line(struct slice text, struct buf *out)
{
    size_t len = 0;

    for (; text.len > 0 && (text.data[0] == '\r' || text.data[0] == '\n'); text.len--)
        text.data++;
    while (len < text.len && text.data[len] != '\r' && text.data[len] != '\n')
        len++;
    json_append_string(out, slice_of(text.data, utf8_prefix_len(text.data, len, LINE_SHOWN_BYTES)));
}

int survey_fail_line(const struct survey *s, size_t at, const char *problem)
{
    struct buf shown = BUF_INIT;

    survey_quote_line(slice_of(s->text.data + at, s->text.len - at), &shown);
    TG_CHECK_MEMORY(buf_cstr(&shown) != NULL);
    tg_fail(s->msg, TG_INVALID, "line %" PRIu64 ", %s, %s", survey_line_number(s, at),
            buf_cstr(&shown), problem);
    buf_close(&shown);
    return TG_INVALID;
}

void survey_note_lines(const struct survey *s, const char *where, struct slice lines)
{
    const struct load_separator delimiter = {.bytes = {s->line_delimiter}, .len = 1};
    const uint32_t count = csv_footer_count_lines(&delimiter, lines);

    if (count == 0)
        return;
    buf_printf(s->notices, "left out %u line%s %s%s ", count, count == 1 ? "" : "s", where,
               count == 1 ? ":" : ", from");
    survey_quote_line(lines, s->notices);
    buf_append_u8(s->notices, '\n');
}

int survey_add_field(struct survey *s, struct slice name)
{
    struct survey_fields *fields = &s->fields;

    if (fields->count == COLUMNS_MAX)
        return tg_fail(s->msg, TG_LIMIT, "more than %d columns", COLUMNS_MAX);
    buf_append(&fields->text, name.data, name.len);
    TG_CHECK_MEMORY(buf_cstr(&fields->text) != NULL);
    fields->ends[fields->count] = fields->text.len;
    return (int)fields->count++;
}

struct slice survey_field_name(const struct survey *s, uint32_t field)
{
    const size_t begin = field > 0 ? s->fields.ends[field - 1] : 0;

    return slice_of(s->fields.text.data + begin, s->fields.ends[field] - begin);
}

static bool is_name_in_use(const struct survey *s, const char *name)
{
    for (uint32_t i = 0; i < s->fields.count; i++)
        if (ascii_equal_nocase(survey_field_name(s, i), name))
            return true;
    return column_list_find(s->table, slice_str(name)) >= 0;
}

/* A load matches Arrow's fields by name, so those keep a name that the change feed has too. */
static int add_column(struct survey *s, uint32_t field, struct slice given)
{
    const bool is_reserved = column_name_is_reserved(given) &&
                             !(s->is_arrow && feed_field_find(given) != FEED_FIELD_NONE);
    char name[NAME_BYTES];

    if (column_name_is_valid(given) && !is_reserved && column_list_find(s->table, given) < 0)
        return column_list_add(s->table, given, slice_str(""), s->msg);
    column_name_derive(given, 0, name);
    for (uint32_t number = field + 1; is_name_in_use(s, name); number++)
        column_name_derive(given, number, name);
    return column_list_add(s->table, slice_str(name), given, s->msg);
}

/* A field that is not loaded needs neither a valid nor a unique name of its own. */
static void name_ignored(struct survey *s, uint32_t field, struct slice given)
{
    bool usable = column_name_is_valid(given);

    for (uint32_t i = 0; usable && i < field; i++)
        usable = !ascii_equal_nocase(given, s->fields.names[i]);
    if (usable)
        snprintf(s->fields.names[field], NAME_BYTES, "%.*s", (int)given.len,
                 (const char *)given.data);
    else
        snprintf(s->fields.names[field], NAME_BYTES, "(ignored %u)", field + 1);
}

bool survey_needs_values(const struct survey *s)
{
    return s->table->inferred || s->options->evolution != NULL;
}

/* An evolving table gets no second column for a name that it has, perhaps in another case: the order of
 * the fields would decide which of them continues the old column. */
static bool gets_column(const struct survey *s, struct slice name)
{
    return s->table->inferred ||
           (s->options->evolution != NULL && column_list_match(s->table, name, NULL) < 0);
}

/* A field without a name is called c1, c2 and so on, by its position. */
static struct slice given_name(const struct survey *s, uint32_t field, char number[NUMBER_BYTES])
{
    const struct slice name = survey_field_name(s, field);

    if (name.len > 0)
        return name;
    return slice_of(number, (size_t)snprintf(number, NUMBER_BYTES, "c%u", field + 1));
}

/* Sets the targets of the new fields for which the table has a column. */
static void find_columns(struct survey *s)
{
    struct survey_fields *fields = &s->fields;
    const uint32_t first = fields->linked;
    struct slice names[COLUMNS_MAX];
    char number[NUMBER_BYTES];

    for (uint32_t i = first; i < fields->count; i++) {
        names[i] = survey_field_name(s, i);
        fields->targets[i] = column_list_match(s->table, given_name(s, i, number), fields->taken);
        if (fields->targets[i] >= 0)
            fields->taken[fields->targets[i]] = true;
    }
    name_index_match(&s->table->index, names + first, fields->count - first, fields->taken,
                     fields->targets + first);
    for (uint32_t i = first; i < fields->count; i++)
        fields->is_respelled[i] = fields->targets[i] >= 0 && !fields->taken[fields->targets[i]];
}

static int link_field(struct survey *s, uint32_t field)
{
    struct survey_fields *fields = &s->fields;
    char number[NUMBER_BYTES];
    const struct slice given = given_name(s, field, number);
    const int shown = (int)MIN(given.len, NAME_SHOWN_MAX);
    int target = fields->targets[field];

    fields->is_void[field] &= target < 0;
    if (fields->is_void[field]) {
        name_ignored(s, field, slice_str(""));
        return 0;
    }
    if (target < 0 && gets_column(s, given)) {
        const int namesake = column_list_match(s->table, given, NULL);

        if ((target = add_column(s, field, given)) < 0)
            return target;
        if (namesake >= 0)
            s->table->is_positional[namesake] = s->table->is_positional[target] = true;
    }
    fields->targets[field] = target;
    if (target >= 0) {
        fields->taken[target] = true;
        /* The server matches JSON keys in the case that `columns` has. */
        memcpy(fields->names[field], s->table->names[target], NAME_BYTES);
        if (ascii_equal_nocase(given, fields->names[field]))
            memcpy(fields->names[field], given.data, given.len);
        return 0;
    }
    if ((target = column_list_match(s->table, given, NULL)) >= 0)
        return tg_fail(s->msg, TG_INVALID, "two fields name the same column, \"%s\"; rename one",
                       s->table->names[target]);
    if (!s->options->ignore_unknown)
        return tg_fail(s->msg, TG_INVALID,
                       "the table has no column \"%.*s\"; add it with --evolve or ALTER TABLE, "
                       "map the fields with --columns, or use --ignore-unknown",
                       shown, (const char *)given.data);
    name_ignored(s, field, given);
    return 0;
}

int survey_link_fields(struct survey *s)
{
    int err = 0;

    if (s->fields.linked < s->fields.count)
        find_columns(s);
    while (s->fields.linked < s->fields.count && (err = link_field(s, s->fields.linked)) == 0)
        s->fields.linked++;
    return err;
}
