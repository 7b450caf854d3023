/* SPDX-License-Identifier: Apache-2.0 */
/* JSON functions. A malformed document gives NULL. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/json_path.h"
#include "sql/expr/expr_node.h"

enum { GET_VALUE, GET_LARGEINT, GET_LENGTH, GET_EXISTS, GET_IS_NULL };

static void open_path(struct expr *e)
{
    const struct slice text = e->count > 1 ? expr_constant(e->args[1]).s : slice_str("$");
    struct expr_program *p = e->program;

    if (e->function->variant == GET_LARGEINT)
        e->type = EXPR_TYPE(LARGEINT);
    e->data = tg_must_calloc(1, sizeof(struct json_path));
    if (!expr_is_stopped(p)) /* a path can be a megabyte long */
        p->err = json_path_parse((const char *)text.data, text.len, e->data, &p->msg);
}

static void close_path(void *data)
{
    json_path_close(data);
    free(data);
}

static uint8_t parse(struct expr *e, struct slice text, struct json_doc **doc)
{
    int err = json_doc_parse(text.data, text.len, NULL, doc, NULL);

    return err == 0 ? EXPR_VALUE : err == TG_NOMEM ? expr_no_memory(e->program) : EXPR_MALFORMED;
}

/* Converts a value to the function's result type. */
static uint8_t convert(struct expr *e, const struct json_value *value, struct expr_value *out)
{
    const enum json_kind kind = json_value_kind(value);
    const struct slice text =
        kind == JSON_BOOL ? slice_str(json_value_bool(value) ? "1" : "0") : json_value_text(value);
    const struct column_type type = e->type.kind == TYPE_BIGINT ? EXPR_TYPE(LARGEINT) : e->type;
    union type_value parsed;

    if (kind == JSON_NULL && type.kind != TYPE_JSON)
        return EXPR_NULL;
    if (e->family == CLASS_TEXT) {
        if (kind == JSON_STRING && type.kind != TYPE_JSON)
            buf_append(&e->program->text, text.data, text.len);
        else
            json_value_print(value, &e->program->text);
        return expr_return_text(e, out);
    }
    const enum type_parse_result result =
        type_parse(type, (const char *)text.data, text.len,
                   &(struct type_rules){.notes_rounding = true}, &parsed);
    if (result == TYPE_BAD)
        return EXPR_MALFORMED;
    if (type.kind == TYPE_DOUBLE)
        out->f = parsed.f64;
    else
        out->i = type.kind == TYPE_BOOLEAN ? parsed.i8 : parsed.i128;
    return result == TYPE_PARSED ? EXPR_VALUE : EXPR_ROUNDED;
}

static uint8_t extract(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct json_doc *doc;
    uint8_t state = parse(e, v[0].s, &doc);

    if (state != EXPR_VALUE)
        return state;
    const struct json_value *value = json_path_find(e->data, json_doc_root(doc), NULL);
    if (e->function->variant == GET_EXISTS)
        out->i = value != NULL;
    else if (value == NULL)
        state = EXPR_NULL;
    else if (e->function->variant == GET_IS_NULL)
        out->i = json_value_kind(value) == JSON_NULL;
    else if (e->function->variant == GET_LENGTH)
        out->i = json_value_kind(value) >= JSON_ARRAY ? json_value_count(value) : 1;
    else
        state = convert(e, value, out);
    json_doc_close(doc);
    return state;
}

static uint8_t valid(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct json_doc *doc;

    out->i = parse(e, v[0].s, &doc) == EXPR_VALUE;
    if (out->i != 0)
        json_doc_close(doc);
    return EXPR_VALUE;
}

static uint8_t quote(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    json_append_string(&e->program->text, v[0].s);
    return expr_return_text(e, out);
}

static uint8_t unquote(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct slice text = v[0].s;

    out->s = text;
    return text.len >= 2 && text.data[0] == '"' && text.data[text.len - 1] == '"'
               ? extract(e, v, out)
               : EXPR_VALUE;
}

/* A path that is missing, or whose value is null, gives NULL. */
#define PATH .prepare = open_path, .release = close_path, .null_is_result = true

const struct expr_function EXPR_JSON[] = {
    {"json_extract jsonb_extract", "sS:j", .row = extract, PATH},
    {"json_extract_string jsonb_extract_string get_json_string", "sS:s", .row = extract, PATH},
    {"json_extract_int jsonb_extract_int get_json_int", "sS:i", .row = extract, PATH},
    {"json_extract_bigint jsonb_extract_bigint get_json_bigint", "sS:i", .row = extract, PATH},
    {"json_extract_double jsonb_extract_double get_json_double", "sS:f", .row = extract, PATH},
    {"json_extract_largeint", "sS:i", .row = extract, .variant = GET_LARGEINT, PATH},
    {"json_extract_bool jsonb_extract_bool", "sS:b", .row = extract, PATH},
    {"json_extract_isnull", "sS:b", .row = extract, .variant = GET_IS_NULL, PATH},
    {"json_exists_path", "sS:b", .row = extract, .variant = GET_EXISTS, PATH},
    {"json_length", "s|S:i", .row = extract, .variant = GET_LENGTH, PATH},
    {"json_parse jsonb_parse", "s:j", .row = extract, PATH},
    {"json_valid", "s:b", .row = valid},
    {"json_quote", "s:s", .row = quote},
    {"json_unquote", "s:s", .row = unquote, PATH},
    {0},
};
