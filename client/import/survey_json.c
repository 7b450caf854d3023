/* SPDX-License-Identifier: Apache-2.0 */
/* Collects keys and types. Syntax errors are left to the server, which reports them by row. */
#include "client/import/survey_json.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/json.h"

#define SPACE " \t\r\n"

/* Advances *at past the given characters. Returns the next one, or -1 at the end of the window. */
static int skip(const struct survey *s, size_t *at, const char *characters)
{
    while (*at < s->text.len && strchr(characters, s->text.data[*at]) != NULL)
        ++*at;
    return *at < s->text.len ? s->text.data[*at] : -1;
}

bool survey_is_json(const struct survey *s)
{
    size_t at = s->at;
    int first = skip(s, &at, SPACE);

    at++;
    int second = skip(s, &at, SPACE);
    return (first == '{' && (second == '"' || second == '}')) ||
           (first == '[' && (second == '{' || second == '[' || second == '"' || second == ']'));
}

/* Rows usually repeat the order of their keys, so `expected` is tried first. */
static int find_field(const struct survey *s, struct slice name, int expected)
{
    if ((uint32_t)expected < s->fields.count && slice_equal_str(name, s->fields.names[expected]))
        return expected;
    int field = column_list_find(&s->fields, name);
    return field >= 0 && slice_equal_str(name, s->fields.names[field]) ? field : -1;
}

static int add_row(struct survey *s, const struct json_value *row)
{
    const struct json_value *value;
    struct json_iter members;
    struct slice name;
    int field = -1;

    for (json_iter_init(&members, row);
         !s->options->own_columns && json_iter_member(&members, &name, &value);) {
        field = find_field(s, name, field + 1);
        if (field < 0 && s->options->ignore_unknown && !s->table->inferred &&
            column_list_find(s->table, name) < 0)
            continue;
        if (field < 0 && (field = survey_add_field(s, name)) < 0)
            return field;
        if (!s->table->inferred)
            continue;
        struct type_guess *guess = &s->table->types[s->targets[field]];
        enum json_kind kind = json_value_kind(value);
        if (kind == JSON_NUMBER || kind == JSON_STRING)
            type_guess_add(guess, json_value_text(value), kind == JSON_STRING);
        else if (kind != JSON_NULL)
            guess->classes |= kind == JSON_BOOL ? VALUE_BOOLEAN : VALUE_DOCUMENT;
    }
    return 0;
}

/* For a file that holds a single object, which may be a row or a wrapper around the rows. */
static int add_only_object(struct survey *s, const struct json_value *object)
{
    const struct json_value *rows, *row;
    struct json_iter iter;
    struct slice name;
    int err = 0;

    json_iter_init(&iter, object);
    if (json_value_count(object) != 1 || !json_iter_member(&iter, &name, &rows) ||
        column_list_find(s->table, name) >= 0 || json_value_kind(rows) != JSON_ARRAY ||
        (json_value_count(rows) > 0 && json_value_kind(json_value_at(rows, 0)) != JSON_OBJECT))
        return add_row(s, object);
    buf_append_str(s->headers, "strip_outer_array: true\r\njson_root: $.");
    json_append_string(s->headers, name);
    buf_append_str(s->headers, "\r\n");
    buf_append_str(s->description, " array in ");
    json_append_string(s->description, name);
    for (json_iter_init(&iter, rows); err == 0 && json_iter_element(&iter, &row);)
        err = add_row(s, row);
    return err;
}

int survey_json(struct survey *s)
{
    struct json_pool *pool = json_pool_open();
    bool is_array = skip(s, &s->at, SPACE) == '[';
    bool is_first = !is_array;
    int err = 0;

    buf_printf(s->headers, "format: json\r\n%s", is_array ? "strip_outer_array: true\r\n" : "");
    buf_append_str(s->description, is_array ? "JSON array" : "JSON");
    while (err == 0 && (skip(s, &s->at, SPACE "[,]") >= 0 || !s->ended)) {
        const uint8_t *text = s->text.data + s->at;
        size_t left = s->text.len - s->at, used = 0;
        struct json_doc *doc = NULL;
        int parsed = json_doc_parse_first(text, left, pool, &doc, &used, NULL);

        TG_CHECK_MEMORY(parsed != TG_NOMEM);
        if (parsed == 0) {
            s->at += used;
            bool is_only = is_first && s->ended && skip(s, &s->at, SPACE) < 0;
            err = (is_only ? add_only_object : add_row)(s, json_doc_root(doc));
            json_doc_close(doc);
            is_first = false;
            continue;
        }
        const uint8_t *line_end = memchr(text, '\n', left);
        if (!s->ended && (parsed == TG_INCOMPLETE || line_end == NULL))
            err = survey_read(s);
        else
            s->at += line_end != NULL ? (size_t)(line_end - text) + 1 : left;
    }
    json_pool_close(pool);
    return err;
}
