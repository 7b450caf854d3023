/* SPDX-License-Identifier: Apache-2.0 */
/* JSON functions and comparisons. A malformed document gives NULL. */
#include <math.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/json_path.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/json_key.h"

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
    char digits[TYPE_TEXT_MAX];
    struct slice text =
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
    if (type.kind == TYPE_LARGEINT && kind == JSON_NUMBER)
        text = decimal_expand(text, digits);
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

/* ---- Comparisons ---- */

static uint8_t return_key(struct expr *e, struct slice text, struct expr_value *out)
{
    const int err = json_key_append(text, &e->program->text);

    if (err != 0)
        return err == TG_NOMEM ? expr_no_memory(e->program) : EXPR_OVERFLOW;
    return expr_return_text(e, out);
}

static uint8_t key(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    return return_key(e, v[0].s, out);
}

/* Beside a number, "9" and true are numbers too, as in a cast. v[1] is v[0] without its quotes. */
static uint8_t number_key(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct slice text = v[1].s;
    char printed[TYPE_TEXT_MAX];
    union type_value real;

    if (v[0].state != EXPR_VALUE)
        return v[0].state;
    if (slice_equal_str(v[0].s, "true") || slice_equal_str(v[0].s, "false"))
        text = slice_str(v[0].s.data[0] == 't' ? "1" : "0");
    if (e->function->variant == TYPE_DOUBLE && text.len > 0 &&
        type_parse(EXPR_TYPE(DOUBLE), (const char *)text.data, text.len, NULL, &real) ==
            TYPE_PARSED)
        text = isinf(real.f64) ? slice_str(real.f64 < 0 ? "-1e999" : "1e999")
                               : slice_of(printed, type_print(EXPR_TYPE(DOUBLE), &real, printed));
    if (json_key_append_number(text, &e->program->text))
        return expr_return_text(e, out);
    /* Any other value is ordered by its kind, whatever number it may mean. JSON's null means none. */
    if (e->program->refuses_losses && v[1].state == EXPR_VALUE)
        return EXPR_MALFORMED;
    return return_key(e, v[0].s, out);
}

/* v[1] if v[0] is the key of a string, and otherwise v[2]. */
static uint8_t if_string(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    *out = v[v[0].state == EXPR_VALUE && json_key_is_string(v[0].s) ? 1 : 2];
    return out->state;
}

static const struct expr_function KEY = {"JSON", .row = key};
static const struct expr_function EXACT_KEY = {"JSON", .row = number_key, .sees_nulls = true,
                                               .expects = "a number"};
static const struct expr_function REAL_KEY = {"JSON", .row = number_key, .sees_nulls = true,
                                              .variant = TYPE_DOUBLE, .expects = "a number"};
static const struct expr_function IF_STRING = {"JSON", .row = if_string, .sees_nulls = true};

static struct expr *as_text(struct expr_program *p, struct expr *value)
{
    return value->family == CLASS_TEXT ? value : expr_cast(p, value, EXPR_TYPE(STRING));
}

struct expr *expr_json_key(struct expr_program *p, struct expr *value)
{
    value = as_text(p, value);
    return expr_call(p, &KEY, EXPR_TYPE(STRING), &value, 1);
}

/* '"a"' is the text of the JSON string a, but does not equal it. */
static void refuse_quoted(struct expr_program *p, const struct expr *text)
{
    const struct slice s = text->is_constant ? expr_constant(text).s : slice_str("");

    if (p->refuses_ambiguous_comparisons && s.len >= 2 && s.data[0] == '"' &&
        s.data[s.len - 1] == '"')
        expr_fail(p, TG_INVALID,
                  "a JSON value is compared with text in double quotes, which could be a document "
                  "or a string; remove those quotes, or CAST one side to the type of the other");
}

struct expr *expr_compare_json(struct expr_program *p, const struct expr_function *f,
                               struct column_type type, struct expr **args, uint32_t count)
{
    const struct expr_function *numbers = NULL;
    struct expr *of_string = NULL;
    uint32_t documents = 0, texts = 0, at = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (type_is_document(args[i]->type)) {
            documents++;
            at = i;
        } else if (args[i]->family == CLASS_TEXT) {
            texts++;
            refuse_quoted(p, args[i]);
        } else if (!args[i]->is_untyped && numbers != &REAL_KEY) {
            numbers = args[i]->family == CLASS_REAL ? &REAL_KEY : &EXACT_KEY;
        }
    }
    const bool is_list = count > 2 || f->takes_set;
    const bool is_mixed = documents > 1 || numbers != NULL || (at > 0 && is_list);
    if (texts > 0 && is_mixed && p->refuses_ambiguous_comparisons)
        return expr_fail(p, TG_UNSUPPORTED,
                         "a list that is compared with JSON cannot mix text with other types; "
                         "write each comparison by itself");
    /* Text is a string beside a JSON string, and a document beside any other value. */
    if (texts > 0 && !is_mixed) {
        struct expr *document = args[at];

        args[at] = expr_cast(p, document, EXPR_TYPE(STRING));
        of_string = expr_call(p, f, type, args, count);
        args[at] = document;
    }
    for (uint32_t i = 0; i < count && p->err == 0; i++) {
        if (numbers == NULL) {
            args[i] = expr_json_key(p, args[i]);
            continue;
        }
        struct expr *unquoted = expr_cast(p, args[i], EXPR_TYPE(STRING));
        struct expr *forms[] = {args[i]->family == CLASS_TEXT ? args[i] : unquoted, unquoted};
        args[i] = expr_call(p, numbers, EXPR_TYPE(STRING), forms, 2);
    }
    struct expr *of_keys = expr_call(p, f, type, args, count);
    if (of_string == NULL)
        return of_keys;
    return expr_call(p, &IF_STRING, type, (struct expr *[]){args[at], of_string, of_keys}, 3);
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
