/* SPDX-License-Identifier: Apache-2.0 */
/* A stream shows its last lines only at its end, so the source stays CSV_FOOTER_BYTES_MAX behind its input. */
#include "formats/text/csv_footer.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/doris_status.h"
#include "common/base/memory_account.h"
#include "common/base/utf8.h"
#include "formats/text/csv_extras.h"
#include "formats/text/csv_row.h"

enum { LINE_SHOWN_BYTES = 80 };
enum { VALUE_LETTERS_MAX = 3 }; /* in succession, as in Jan, EUR or UTC */

struct csv_footer {
    struct load_source source;
    struct load_source *inner;
    struct csv_format format;
    uint32_t lines;
    enum csv_place place;
    bool refuses_rows, ended;
    size_t at, ready, len; /* text[at, ready) may be passed on, and the rest is held back */
    uint8_t text[];
};

/* ---- Finding the lines ---- */

static bool is_blank(struct slice line)
{
    static const char filler[] = " \t\r\n\x01,;|";

    for (size_t i = 0; i < line.len; i++)
        if (memchr(filler, line.data[i], sizeof filler - 1) == NULL)
            return false;
    return true;
}

/* Removes the last line, with its delimiter, from *text, and returns it. */
static struct slice take_last_line(const struct load_separator *delimiter, struct slice *text)
{
    size_t end = text->len;

    if (end >= delimiter->len &&
        memcmp(text->data + end - delimiter->len, delimiter->bytes, delimiter->len) == 0)
        end -= delimiter->len;
    size_t begin = end;
    while (begin > 0 && (begin < delimiter->len || memcmp(text->data + begin - delimiter->len,
                                                          delimiter->bytes, delimiter->len) != 0))
        begin--;
    text->len = begin;
    return slice_of(text->data + begin, end - begin);
}

int csv_footer_find(const struct load_separator *delimiter, struct slice tail, uint32_t lines,
                    size_t *at, struct tg_errmsg *msg)
{
    struct slice rest = tail;

    while (lines > 0 && rest.len > 0)
        lines -= !is_blank(take_last_line(delimiter, &rest));
    *at = rest.len;
    if (tail.len - rest.len + delimiter->len > CSV_FOOTER_BYTES_MAX)
        return tg_fail(msg, TG_INVALID,
                       "the lines to skip at the end are longer than %d bytes; check their number "
                       "and the line delimiter, or remove them from the file",
                       CSV_FOOTER_BYTES_MAX);
    return 0;
}

uint32_t csv_footer_count_lines(const struct load_separator *delimiter, struct slice text)
{
    uint32_t count = 0;

    while (text.len > 0)
        count += !is_blank(take_last_line(delimiter, &text));
    return count;
}

/* ---- Telling them from rows ---- */

/* Whether a field could be a number or a date in some notation. It is not parsed, because it may be cut off. */
static bool resembles_value(struct slice field)
{
    bool has_digit = false;

    for (size_t i = 0, letters = 0; i < field.len; i++) {
        const uint8_t c = field.data[i];

        if (c < 0x80)
            letters = isalpha(c) ? letters + 1 : 0;
        else
            letters += c >= 0xC0; /* the first byte of a character */
        if (letters > VALUE_LETTERS_MAX)
            return false;
        has_digit |= isdigit(c) != 0;
    }
    return has_digit;
}

/* Whether a text has one or two digits between two equal marks, as most dates have and no number has. */
static bool resembles_date(struct slice text)
{
    for (size_t mark = 1; mark + 3 < text.len; mark++) {
        const uint8_t *at = text.data + mark;
        const size_t digits = isdigit(at[2]) ? 2 : 1;

        if ((at[0] == '.' || at[0] == '/' || at[0] == '-') && isdigit(at[-1]) && isdigit(at[1]) &&
            at[1 + digits] == at[0])
            return true;
    }
    return false;
}

/* A line with the fields of a row is none only if its whole first field is a label of totals. A row may
 * begin with an empty field or with "Total Energies", and may have no further values. In a column of text,
 * the label may also be the name of a payee, whose row has a date. */
static bool may_be_row(const struct csv_format *format, uint32_t columns, enum csv_place place,
                       struct slice line, bool is_ended)
{
    struct csv_format first_field = *format;
    uint32_t begin, end;
    struct csv_row row;

    first_field.columns = 1;
    if (is_blank(line) ||
        !csv_row_split(&first_field, line.data, 0, line.len, true, &begin, &end, &row))
        return false;
    const struct slice first = slice_of(line.data, end);

    if (row.found == columns || row.found == columns - format->last_optional)
        return csv_extras_find_label(first) != TOTALS_LABEL ||
               (place != CSV_BELOW_VALUES && resembles_date(line));
    if (place == CSV_ABOVE_ROWS || row.found > columns)
        return false;
    if (place != CSV_BELOW_TEXT && resembles_value(first))
        return true;
    if (is_ended)
        return false;
    /* A number or a date may be missing, or cut off before its first digit. */
    return place == CSV_BELOW_VALUES ? first.len <= strlen("\"-")
                                     : csv_extras_find_label(first) != TOTALS_LABEL;
}

struct slice csv_footer_find_row(const struct csv_format *format, uint32_t columns,
                                 enum csv_place place, struct slice text)
{
    const size_t len = text.len;
    struct slice found = {0};

    while (text.len > 0) {
        const struct slice line = take_last_line(&format->line, &text);

        if (may_be_row(format, columns, place, line, text.len + line.len < len))
            found = line;
    }
    return found;
}

/* ---- The source ---- */

static int cut_footer(struct csv_footer *f, struct tg_errmsg *msg)
{
    if (csv_footer_find(&f->format.line, slice_of(f->text, f->len), f->lines, &f->ready, msg) != 0)
        return tg_wrap(msg, TG_INVALID, DORIS_INVALID "could not apply skip_last_lines");
    const struct slice row = csv_footer_find_row(&f->format, f->format.columns, f->place,
                                                 slice_of(f->text + f->ready, f->len - f->ready));

    if (!f->refuses_rows || row.len == 0)
        return 0;
    return tg_fail(
        msg, TG_INVALID,
        DORIS_INVALID
        "the table's skip_last_lines would drop the line '%.*s', which looks like a row; "
        "check that the input is complete, and set skip_last_lines to 0 if it has no footer; to "
        "drop such a line, set the table's property to '' and skip_last_lines for each load",
        (int)utf8_prefix_len(row.data, row.len, LINE_SHOWN_BYTES), (const char *)row.data);
}

static int refill(struct csv_footer *f, uint64_t deadline_ms, struct tg_errmsg *msg)
{
    memmove(f->text, f->text + f->at, f->len - f->at);
    f->len -= f->at;
    f->at = f->ready = 0;
    while (f->len < 2 * CSV_FOOTER_BYTES_MAX) {
        size_t n;
        const int err = f->inner->read(f->inner, f->text + f->len,
                                       2 * CSV_FOOTER_BYTES_MAX - f->len, deadline_ms, &n, msg);

        f->source.received = f->inner->received;
        if (err != 0)
            return err;
        f->len += n;
        f->ended = n == 0;
        if (f->ended)
            return cut_footer(f, msg);
    }
    f->ready = f->len - CSV_FOOTER_BYTES_MAX;
    return 0;
}

static int read_rows(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    struct csv_footer *f = source->ctx;
    const int err = f->at == f->ready && !f->ended ? refill(f, deadline_ms, msg) : 0;

    *n = err == 0 ? MIN(cap, f->ready - f->at) : 0;
    memcpy(out, f->text + f->at, *n);
    f->at += *n;
    return err;
}

static void accept_rows(struct load_source *source)
{
    struct load_source *inner = ((struct csv_footer *)source->ctx)->inner;

    if (inner->accept != NULL)
        inner->accept(inner);
}

int csv_footer_open(const struct csv_format *format, uint32_t lines, bool refuses_rows,
                    enum csv_place place, struct load_source *inner, struct csv_footer **footer)
{
    struct csv_footer *f = memory_alloc(sizeof *f + 2 * CSV_FOOTER_BYTES_MAX);

    if (f == NULL)
        return TG_NOMEM;
    *f = (struct csv_footer){.source = {.read = read_rows, .accept = accept_rows, .ctx = f},
                             .inner = inner,
                             .format = *format,
                             .lines = lines,
                             .refuses_rows = refuses_rows,
                             .place = place};
    *footer = f;
    return 0;
}

void csv_footer_close(struct csv_footer *footer)
{
    memory_free(footer);
}

struct load_source *csv_footer_source(struct csv_footer *footer)
{
    return &footer->source;
}
