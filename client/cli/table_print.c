/* SPDX-License-Identifier: Apache-2.0 */
/* Prints result sets as text tables. */
#include "client/cli/table_print.h"

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include "client/client.h"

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

bool table_print(const struct json_value *value, FILE *out)
{
    const struct json_value *meta = json_value_get(value, "meta");
    const struct json_value *rows = json_value_get(value, "data");
    size_t widths[TABLE_COLUMNS_MAX] = {0};
    size_t columns = json_value_count(meta);
    const struct json_value *cell;
    struct json_iter iter;
    struct json_iter cells;

    if (json_value_kind(meta) != JSON_ARRAY || json_value_kind(rows) != JSON_ARRAY ||
        columns > TABLE_COLUMNS_MAX)
        return false;
    json_iter_init(&iter, meta);
    for (size_t i = 0; json_iter_element(&iter, &cell); i++)
        widen(widths, i, json_value_text(json_value_get(cell, "name")));
    JSON_FOR_EACH (row, rows) {
        json_iter_init(&cells, row);
        for (size_t i = 0; json_iter_element(&cells, &cell); i++)
            widen(widths, i, cell_text(cell));
    }
    json_iter_init(&iter, meta);
    for (size_t i = 0; json_iter_element(&iter, &cell); i++)
        print_cell(json_value_text(json_value_get(cell, "name")), widths[i], i + 1 == columns, out);
    fputc('\n', out);
    JSON_FOR_EACH (row, rows) {
        json_iter_init(&cells, row);
        for (size_t i = 0; i < columns && json_iter_element(&cells, &cell); i++)
            print_cell(cell_text(cell), widths[i], i + 1 == columns, out);
        fputc('\n', out);
    }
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
