/* SPDX-License-Identifier: Apache-2.0 */
/* Prints result sets as text tables. */
#include "client/cli/table_print.h"

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include "client/client.h"
#include "common/base/check.h"
#include "common/base/terminal.h"

struct cell_format {
    enum terminal_layout layout;
    bool shortens; /* to TABLE_WIDTH_MAX */
    struct buf shown;
};

/* Counts UTF-8 characters. */
static size_t width_of(struct slice text)
{
    size_t width = 0;

    for (size_t i = 0; i < text.len; i++)
        width += (text.data[i] & 0xc0) != 0x80;
    return width;
}

static struct slice cell_text(const struct json_value *cell)
{
    if (json_value_kind(cell) == JSON_NULL)
        return slice_str("NULL");
    if (json_value_kind(cell) == JSON_BOOL)
        return slice_str(json_value_bool(cell) ? "true" : "false");
    return json_value_text(cell);
}

static void widen(size_t widths[TABLE_COLUMNS_MAX], size_t i, struct slice text)
{
    size_t width = memchr(text.len > 0 ? text.data : (const void *)"", '\n', text.len) == NULL
                       ? width_of(text)
                       : 0;

    if (i < TABLE_COLUMNS_MAX && width > widths[i] && width <= TABLE_WIDTH_MAX)
        widths[i] = width;
}

static void print_cell(struct slice text, size_t width, bool last, FILE *out)
{
    fwrite(text.data, 1, text.len, out);
    if (!last) /* a cell may be wider than its column */
        fprintf(out, "%*s", (int)(width - MIN(width, width_of(text))) + 2, "");
}

/* What is printed for a cell. Valid until the next call. */
static struct slice shown_text(const struct json_value *cell, struct cell_format *format)
{
    struct buf *shown = &format->shown;
    size_t len = 0;

    buf_clear(shown);
    terminal_escape(cell_text(cell), format->layout, shown);
    if (format->shortens && width_of(buf_slice(shown)) > TABLE_WIDTH_MAX) {
        while (width_of(slice_of(shown->data, len + 1)) <= TABLE_WIDTH_MAX - strlen("..."))
            len++;
        shown->len = len;
        buf_append_str(shown, "...");
    }
    TG_CHECK_MEMORY(buf_cstr(shown) != NULL);
    return buf_slice(shown);
}

/* A line break in a value would pass for another row. A single row, such as a definition, keeps them. */
static bool print_aligned(const struct json_value *value, size_t rows_max, bool shortens, FILE *out)
{
    const struct json_value *meta = json_value_get(value, "meta");
    const struct json_value *rows = json_value_get(value, "data");
    size_t widths[TABLE_COLUMNS_MAX] = {0};
    size_t columns = json_value_count(meta);
    struct cell_format header = {.layout = TERMINAL_ONE_LINE}, body = {.shortens = shortens};
    const struct json_value *row, *cell;
    struct json_iter iter;
    struct json_iter cells;

    if (json_value_kind(meta) != JSON_ARRAY || json_value_kind(rows) != JSON_ARRAY ||
        columns > TABLE_COLUMNS_MAX)
        return false;
    body.layout = json_value_count(rows) == 1 && !shortens ? TERMINAL_LINES : TERMINAL_ONE_LINE;
    json_iter_init(&iter, meta);
    for (size_t i = 0; json_iter_element(&iter, &cell); i++)
        widen(widths, i, shown_text(json_value_get(cell, "name"), &header));
    json_iter_init(&iter, rows);
    for (size_t n = 0; n < rows_max && json_iter_element(&iter, &row); n++) {
        json_iter_init(&cells, row);
        for (size_t i = 0; json_iter_element(&cells, &cell); i++)
            widen(widths, i, shown_text(cell, &body));
    }
    json_iter_init(&iter, meta);
    for (size_t i = 0; json_iter_element(&iter, &cell); i++)
        print_cell(shown_text(json_value_get(cell, "name"), &header), widths[i], i + 1 == columns,
                   out);
    fputc('\n', out);
    json_iter_init(&iter, rows);
    for (size_t n = 0; n < rows_max && json_iter_element(&iter, &row); n++) {
        json_iter_init(&cells, row);
        for (size_t i = 0; i < columns && json_iter_element(&cells, &cell); i++)
            print_cell(shown_text(cell, &body), widths[i], i + 1 == columns, out);
        fputc('\n', out);
    }
    buf_close(&header.shown);
    buf_close(&body.shown);
    return true;
}

bool table_print(const struct json_value *value, FILE *out)
{
    return print_aligned(value, SIZE_MAX, false, out);
}

bool table_print_sample(const struct json_value *value, size_t rows_max, FILE *out)
{
    return print_aligned(value, rows_max, true, out);
}

/* Whether a reader of CSV would split the text, or take it for NULL or for a byte order mark. */
static bool needs_quotes(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] == ',' || text.data[i] == '"' || text.data[i] == '\n' ||
            text.data[i] == '\r')
            return true;
    return text.len == 0 || slice_equal_str(text, "\\N") ||
           (text.len >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0);
}

static void print_csv_field(const struct json_value *cell, FILE *out)
{
    const struct slice text = cell_text(cell);

    if (json_value_kind(cell) == JSON_NULL) {
        fputs("\\N", out);
    } else if (!needs_quotes(text)) {
        fwrite(text.data, 1, text.len, out);
    } else {
        fputc('"', out);
        for (size_t i = 0; i < text.len; i++) {
            if (text.data[i] == '"')
                fputc('"', out);
            fputc(text.data[i], out);
        }
        fputc('"', out);
    }
}

/* Prints the elements of an array as a line, or with a key, that member of each element. */
static void print_csv_line(const struct json_value *array, const char *key, FILE *out)
{
    const char *separator = "";

    JSON_FOR_EACH (element, array) {
        fputs(separator, out);
        print_csv_field(key != NULL ? json_value_get(element, key) : element, out);
        separator = ",";
    }
    fputc('\n', out);
}

bool table_print_csv(const struct json_value *value, FILE *out)
{
    const struct json_value *meta = json_value_get(value, "meta");
    const struct json_value *rows = json_value_get(value, "data");

    if (json_value_kind(meta) != JSON_ARRAY || json_value_kind(rows) != JSON_ARRAY)
        return false;
    print_csv_line(meta, "name", out);
    JSON_FOR_EACH (row, rows)
        print_csv_line(row, NULL, out);
    return true;
}

bool table_print_vertical(const struct json_value *value, FILE *out)
{
    const struct json_value *meta = json_value_get(value, "meta");
    const struct json_value *rows = json_value_get(value, "data");
    const struct json_value *row, *column, *cell;
    struct json_iter iter, columns, cells;

    if (json_value_kind(meta) != JSON_ARRAY || json_value_kind(rows) != JSON_ARRAY)
        return false;
    const int width = table_column_width(meta, "name", 0);
    json_iter_init(&iter, rows);
    for (const char *gap = ""; json_iter_element(&iter, &row); gap = "\n") {
        fputs(gap, out);
        json_iter_init(&columns, meta);
        json_iter_init(&cells, row);
        while (json_iter_element(&columns, &column) && json_iter_element(&cells, &cell)) {
            fprintf(out, "%*.*s: ", width, MEMBER(column, "name"));
            print_cell(cell_text(cell), 0, true, out);
            fputc('\n', out);
        }
    }
    return true;
}

int table_column_width(const struct json_value *rows, const char *key, int min)
{
    int width = min;

    JSON_FOR_EACH (row, rows) {
        int len = (int)json_value_text(json_value_get(row, key)).len;
        width = len > width ? len : width;
    }
    return width;
}

struct slice member_text(const struct json_value *object, const char *key)
{
    const struct json_value *value = json_value_get(object, key);

    return value != NULL && json_value_kind(value) != JSON_NULL ? json_value_text(value)
                                                                : slice_str("");
}

const char *size_text(uint64_t bytes, char out[SIZE_TEXT_BYTES])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    int unit = (63 - __builtin_clzll(bytes | 1)) / 10;

    if (bytes == 0)
        snprintf(out, SIZE_TEXT_BYTES, "-");
    else
        snprintf(out, SIZE_TEXT_BYTES, "%.*f %s", unit > 0 ? 1 : 0,
                 (double)bytes / (double)(UINT64_C(1) << 10 * unit), units[unit]);
    return out;
}
