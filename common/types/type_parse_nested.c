/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the text of an ARRAY, MAP or STRUCT to a packed value. Each level splits its text at the commas
 * outside quotes and brackets, so the type, not the input, bounds the recursion. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "common/types/packed.h"
#include "common/types/packed_text.h"
#include "common/types/type_internal.h"
#include "common/types/type_nested_default.h"
#include "common/types/type_nested_unknown.h"
#include "common/types/type_reshape.h"
#include "common/types/type_tree.h"

/* The state of type_nested_find_unknown. */
struct unknown_search {
    type_unknown_member *found;
    void *ctx;
    struct buf path; /* of the current STRUCT */
};

struct parser {
    const struct type_rules *rules;
    struct buf *out;
    struct unknown_search *search; /* may be NULL */
    bool is_default;
    bool lossy;    /* an element became null or was truncated */
    bool rounded;  /* an element was, or was left out; see type_rules.notes_rounding */
    bool too_long; /* the output has exceeded bytes_max */
    size_t bytes_max;
};

/* ---- Losses ---- */

/* Notes that a part of the value is lost. Returns the buffer for the reason, after `before` and the start of
 * `text` have been added to it, or NULL if no reason is wanted. */
static struct buf *note_loss(struct parser *p, const char *before, struct slice text)
{
    enum { SHOWN_BYTES = 48 };
    struct buf *fault = p->rules->fault;

    p->lossy = true;
    if (fault == NULL || fault->len > 0)
        return NULL;
    buf_append_str(fault, before);
    buf_append(fault, text.data, utf8_prefix_len(text.data, text.len, SHOWN_BYTES));
    return fault;
}

static void note_misfit(struct parser *p, struct column_type type, struct slice text)
{
    struct buf *fault = note_loss(p, "the element ", text);

    if (fault != NULL) {
        buf_append_str(fault, " does not fit ");
        type_print_name(type, fault);
    }
}

/* Notes a field or an entry that is left out. Only an exact load takes that for more than rounding. */
static void note_omission(struct parser *p, const char *reason, struct slice name)
{
    if (p->rules->only_fractions)
        note_loss(p, reason, name);
    else
        p->rounded = true;
}

/* ---- Splitting ---- */

static struct slice trim(const uint8_t *data, size_t len)
{
    const char *text = (const char *)data;

    type_trim(&text, &len);
    return slice_of(text, len);
}

static bool is_quote(uint8_t c)
{
    return c == '"' || c == '\'';
}

static bool is_null(struct slice text)
{
    return ascii_equal_nocase(text, "null") || slice_equal_str(text, "\\N");
}

/* The offset of the quote that closes the one at `open`; at least text.len if there is none. */
static size_t closing_quote(struct slice text, size_t open)
{
    size_t at = open + 1;

    while (at < text.len && text.data[at] != text.data[open])
        at += text.data[at] == '\\' ? 2 : 1;
    return at;
}

enum split { SPLIT_MORE, SPLIT_LAST, SPLIT_UNBALANCED };

/* Moves the text before the next separator from *rest to *item, and trims both. */
static enum split split(struct slice *rest, char separator, struct slice *item)
{
    size_t depth = 0;
    bool at_start = true; /* of an element; a quote elsewhere is data, as in O'Brien */

    *item = *rest;
    for (size_t at = 0; at < rest->len; at++) {
        char c = (char)rest->data[at];

        if (c == separator && depth == 0) {
            *item = trim(rest->data, at);
            *rest = trim(rest->data + at + 1, rest->len - at - 1);
            return SPLIT_MORE;
        }
        if (at_start && is_quote(rest->data[at]))
            at = closing_quote(*rest, at);
        if (at >= rest->len || ((c == ']' || c == '}') && depth-- == 0))
            return SPLIT_UNBALANCED;
        depth += c == '[' || c == '{';
        if (!type_is_blank(c))
            at_start = c == '[' || c == '{' || c == ',' || c == ':';
    }
    return depth == 0 ? SPLIT_LAST : SPLIT_UNBALANCED;
}

/* Iterates over a comma-separated list. It was well formed if the state ends as SPLIT_LAST. */
struct items {
    struct slice rest;
    enum split state;
};

static struct items items_within(struct slice text, uint8_t open, uint8_t close)
{
    text = trim(text.data, text.len);
    if (text.len < 2 || text.data[0] != open || text.data[text.len - 1] != close)
        return (struct items){.state = SPLIT_UNBALANCED};
    text = trim(text.data + 1, text.len - 2);
    return (struct items){text, text.len > 0 ? SPLIT_MORE : SPLIT_LAST};
}

static bool next_item(struct parser *p, struct items *items, struct slice *item)
{
    p->too_long |= p->out->len > p->bytes_max;
    if (items->state != SPLIT_MORE || p->too_long)
        return false;
    items->state = split(&items->rest, ',', item);
    return items->state != SPLIT_UNBALANCED;
}

/* Decodes a JSON string. In other quoted text, a backslash escapes only quotes and itself. */
static void unescape(struct slice quoted, struct buf *out)
{
    struct json_doc *doc;
    int err = json_doc_parse(quoted.data, quoted.len, NULL, &doc, NULL);

    if (err == 0) {
        struct slice text = json_value_text(json_doc_root(doc));
        buf_append(out, text.data, text.len);
        json_doc_close(doc);
        return;
    }
    if (err == TG_NOMEM)
        out->err = err;
    for (size_t at = 1; at + 1 < quoted.len; at++) {
        uint8_t next = quoted.data[at + 1];
        at += quoted.data[at] == '\\' && (next == '\\' || is_quote(next));
        buf_append_u8(out, quoted.data[at]);
    }
}

/* Removes the quotes, if any. *text may then point into `scratch`, which must be empty. */
static bool unquote(struct parser *p, struct slice *text, struct buf *scratch)
{
    if (text->len == 0 || !is_quote(text->data[0]))
        return true;
    if (closing_quote(*text, 0) != text->len - 1)
        return false;
    if (memchr(text->data, '\\', text->len) == NULL) {
        *text = slice_of(text->data + 1, text->len - 2);
        return true;
    }
    unescape(*text, scratch);
    *text = slice_of(scratch->data, scratch->len);
    if (scratch->err != 0)
        p->out->err = scratch->err;
    return scratch->err == 0;
}

/* ---- Elements. The put_* functions that return false may leave partial output. ---- */

/* The key of a MAP is never rounded or truncated, which could merge entries. */
static bool put_scalar(struct parser *p, struct column_type type, struct slice text, bool is_key)
{
    if (type_is_bytes(type)) {
        size_t len = type_truncated_len(type, (const char *)text.data, text.len);
        if (len < text.len)
            note_misfit(p, type, text);
        packed_put_string(p->out, slice_of(text.data, len));
        return !is_key || len == text.len;
    }
    struct type_rules rules = *p->rules;
    union type_value value;

    rules.exact = is_key;
    if (ascii_equal_nocase(text, "true") || ascii_equal_nocase(text, "false"))
        text = slice_str(ascii_equal_nocase(text, "true") ? "1" : "0");
    enum type_parse_result result =
        type_parse(type, (const char *)text.data, text.len, &rules, &value);
    if (result != TYPE_PARSED && result != TYPE_ROUNDED)
        return false;
    p->rounded |= result == TYPE_ROUNDED;
    if (type.kind == TYPE_FLOAT && isnan(value.f32))
        value.f32 = NAN;
    if (type.kind == TYPE_DOUBLE && isnan(value.f64))
        value.f64 = NAN;
    packed_put_fixed(p->out, packed_tag_of(type), &value);
    return true;
}

static bool put_nested(struct parser *p, const struct type_node *node, struct slice text);

static bool put_value(struct parser *p, const struct type_node *node, struct slice text,
                      bool is_key)
{
    struct buf scratch = BUF_INIT;
    bool ok = unquote(p, &text, &scratch) &&
              (type_is_nested(node->type) ? put_nested(p, node, text)
                                          : put_scalar(p, node->type, text, is_key));

    buf_close(&scratch);
    return ok;
}

static void put_element(struct parser *p, const struct type_node *node, struct slice text)
{
    size_t start = p->out->len;

    if (!is_null(text)) {
        if (put_value(p, node, text, false))
            return;
        note_misfit(p, node->type, text);
        p->out->len = start;
    }
    packed_put_null(p->out);
}

bool type_parse_numbers(const struct type_node *node, struct slice text,
                        const struct type_rules *rules, size_t bytes_max, struct buf *out)
{
    if (node->type.kind != TYPE_ARRAY || !type_is_number(node[1].type) || text.len < 2 ||
        text.data[0] != '[' || text.data[text.len - 1] != ']')
        return false;
    const struct column_type type = node[1].type;
    const size_t width = type_width(type), start = out->len;
    const char *const end = (const char *)text.data + text.len - 1;
    uint32_t count = 1;

    for (const char *at = (const char *)text.data; at < end; at++)
        count += *at == ',';
    if (start + count * width > bytes_max)
        return false;
    /* The spare bytes let each value be copied with a constant size. */
    uint8_t *to =
        packed_put_head(out, PACKED_DENSE, count, 1 + count * width + sizeof(union type_value));

    if (to == NULL)
        return false;
    *to++ = packed_tag_of(type);
    for (const char *item = (const char *)text.data + 1, *at = item; count > 0;
         count--, item = ++at) {
        union type_value value;

        while (at < end && *at != ',')
            at++;
        if (!type_is_digit(at[-1]) || /* as in nan, or before a blank */
            type_parse(type, item, (size_t)(at - item), rules, &value) != TYPE_PARSED) {
            out->len = start;
            return false;
        }
        memcpy(to, &value, sizeof value);
        to += width;
    }
    out->len = (size_t)(to - out->data);
    return true;
}

static bool put_array(struct parser *p, const struct type_node *node, struct items items)
{
    const size_t start = packed_begin(p->out, PACKED_ARRAY);
    struct slice item;
    uint32_t count = 0;

    for (; next_item(p, &items, &item); count++)
        put_element(p, node + 1, item);
    packed_end(p->out, start, count);
    return items.state == SPLIT_LAST;
}

static bool put_map(struct parser *p, const struct type_node *node, struct items items)
{
    const size_t start = packed_begin(p->out, PACKED_MAP);
    struct slice item, key;
    uint32_t count = 0;
    bool ok = true;

    for (; ok && next_item(p, &items, &item); count++) {
        ok = split(&item, ':', &key) == SPLIT_MORE && !is_null(key) &&
             put_value(p, node + 1, key, true);
        put_element(p, node + 2, item);
    }
    packed_end(p->out, start, count);
    if (ok && packed_remove_repeated_keys(p->out, start))
        note_omission(p, "a MAP has a key twice", slice_str(""));
    return ok && items.state == SPLIT_LAST;
}

/* ---- STRUCT. Arrays of values are indexed by a field's offset from the STRUCT's node. ---- */

/* Returns 0 for an unknown name. Fields usually come in order, so the search starts after `last`. */
static uint32_t find_field(struct parser *p, const struct type_node *node, struct slice name,
                           uint32_t last)
{
    struct buf scratch = BUF_INIT;
    uint32_t found = 0;
    uint32_t at = last;
    bool ok = unquote(p, &name, &scratch);

    for (uint32_t seen = 1; ok && found == 0 && seen < node->size; seen += node[at].size) {
        at = at + node[at].size < node->size ? at + node[at].size : 1;
        if (ascii_equal_nocase(name, node[at].name))
            found = at;
    }
    buf_close(&scratch);
    return found;
}

static bool match_by_position(struct parser *p, const struct type_node *node, struct items items,
                              struct slice *values)
{
    for (uint32_t at = 1; at < node->size; at += node[at].size)
        if (!next_item(p, &items, &values[at]))
            return false;
    return items.state == SPLIT_LAST;
}

/* SQL's {1, 'x'} has the fields col1, col2 and so on, which stand for positions. */
static bool match_numbered(struct parser *p, const struct type_node *node, struct items items,
                           struct slice *values)
{
    unsigned number = 1;

    if (p->is_default || !match_by_position(p, node, items, values))
        return false;
    for (uint32_t at = 1; at < node->size; at += node[at].size) {
        char expected[24];
        struct slice name;

        snprintf(expected, sizeof expected, "\"" TYPE_FIELD_PREFIX "%u\"", number++);
        if (split(&values[at], ':', &name) != SPLIT_MORE || !slice_equal_str(name, expected))
            return false;
    }
    return true;
}

/* Appends a name to the path of the search, if there is one. Returns the length for leave_field. */
static size_t enter_field(struct parser *p, struct slice name)
{
    if (p->search == NULL)
        return 0;
    const size_t len = p->search->path.len;

    buf_append_u8(&p->search->path, '.');
    buf_append(&p->search->path, name.data, name.len);
    return len;
}

static void leave_field(struct parser *p, size_t len)
{
    if (p->search != NULL)
        p->search->path.len = len;
}

/* Passes the named items for which the STRUCT has no field to the search. */
static void report_unknown(struct parser *p, const struct type_node *node, struct items items)
{
    struct slice item, name;
    uint32_t at = 0;

    while (next_item(p, &items, &item)) {
        struct buf scratch = BUF_INIT;

        if (split(&item, ':', &name) != SPLIT_MORE || (at = find_field(p, node, name, at)) != 0 ||
            is_null(item))
            continue;
        unquote(p, &name, &scratch);
        const size_t len = enter_field(p, name);

        p->search->found(p->search->ctx, buf_slice(&p->search->path));
        leave_field(p, len);
        buf_close(&scratch);
    }
}

/* A colon alone does not make an item a name and a value: times and addresses contain colons. */
static bool match_fields(struct parser *p, const struct type_node *node, struct items items,
                         struct slice *values)
{
    const struct items all = items;
    bool any_known = false, any_quoted = false, all_named = true;
    struct slice item, name, dropped = {0};
    const char *reason = NULL; /* for dropping a field */
    uint32_t at = 0;

    if (items.state == SPLIT_LAST)
        return true;
    while (next_item(p, &items, &item)) {
        if (split(&item, ':', &name) != SPLIT_MORE || name.len == 0) {
            all_named = false;
            continue;
        }
        at = find_field(p, node, name, at);
        any_known |= at != 0;
        any_quoted |= is_quote(name.data[0]);
        const bool drops = at == 0 ? !p->rules->ignores_unknown : values[at].data != NULL;
        if (drops && reason == NULL && !is_null(item)) {
            reason = at == 0 ? "the STRUCT has no field " : "the value repeats the field ";
            dropped = name;
        }
        if (values[at].data == NULL) /* the first wins, as in a JSON row */
            values[at] = item;
    }
    if (!any_known && (any_quoted ? match_numbered : match_by_position)(p, node, all, values))
        return true;
    if (p->search != NULL && all_named && (any_known || any_quoted))
        report_unknown(p, node, all);
    if (reason != NULL && (any_known || p->rules->only_fractions))
        note_omission(p, reason, dropped);
    return any_known && all_named && items.state == SPLIT_LAST;
}

static bool put_struct(struct parser *p, const struct type_node *node, struct items items)
{
    struct slice *values = calloc(node->size, sizeof *values);

    if (values == NULL) {
        p->out->err = TG_NOMEM;
        return false;
    }
    const bool ok = match_fields(p, node, items, values);
    const size_t start = packed_begin(p->out, PACKED_STRUCT);
    uint32_t count = 0;

    for (uint32_t at = 1; ok && at < node->size; at += node[at].size, count++) {
        const struct slice name = slice_str(node[at].name);
        const size_t path_len = enter_field(p, name);

        packed_put_name(p->out, name);
        put_element(p, &node[at], values[at].data != NULL ? values[at] : slice_str("null"));
        leave_field(p, path_len);
    }
    packed_end(p->out, start, count);
    free(values);
    return ok;
}

static bool put_nested(struct parser *p, const struct type_node *node, struct slice text)
{
    if (type_parse_numbers(node, text, p->rules, p->bytes_max, p->out))
        return true;
    if (node->type.kind == TYPE_ARRAY)
        return put_array(p, node, items_within(text, '[', ']'));
    struct items items = items_within(text, '{', '}');
    return node->type.kind == TYPE_MAP ? put_map(p, node, items) : put_struct(p, node, items);
}

/* Sets out->err if the length of the value's text cannot be found. */
static bool is_longer(struct buf *out, enum packed_spelling spelling, size_t limit)
{
    const int err = out->err == 0 ? packed_check_length(buf_slice(out), spelling, limit) : 0;

    if (err != 0 && err != TG_TOO_LARGE)
        out->err = err;
    return err == TG_TOO_LARGE;
}

/* PACKED_SHORT is for a column whose type has changed. */
static enum type_parse_result parse(struct slice text, enum packed_spelling limited,
                                    struct parser p)
{
    p.bytes_max = limited == PACKED_SHORT ? RESHAPED_PACKED_BYTES_MAX : PACKED_BYTES_MAX;
    buf_clear(p.out);
    const bool ok = utf8_valid(text.data, text.len) && put_nested(&p, p.rules->tree, text);
    if (p.too_long)
        return TYPE_TOO_LONG;
    if (!ok)
        return TYPE_BAD;
    if (is_longer(p.out, limited, STRING_BYTES_MAX) ||
        is_longer(p.out, PACKED_FULL, RESHAPED_BYTES_MAX))
        return TYPE_TOO_LONG;
    return p.lossy                                ? TYPE_INEXACT
           : p.rounded && p.rules->notes_rounding ? TYPE_ROUNDED
                                                  : TYPE_PARSED;
}

enum type_parse_result type_parse_nested(struct slice text, const struct type_rules *rules,
                                         struct buf *out)
{
    return parse(text, PACKED_FULL, (struct parser){.rules = rules, .out = out});
}

enum type_parse_result type_parse_nested_short(struct slice text, const struct type_rules *rules,
                                               struct buf *out)
{
    return parse(text, PACKED_SHORT, (struct parser){.rules = rules, .out = out});
}

enum type_parse_result type_parse_nested_default(struct slice text, const struct type_node *tree,
                                                 struct buf *out)
{
    const struct type_rules rules = {.tree = tree};
    struct buf value = BUF_INIT;
    const enum type_parse_result result = parse(
        text, PACKED_FULL, (struct parser){.rules = &rules, .out = &value, .is_default = true});

    buf_clear(out);
    out->err = value.err;
    if (out->err == 0 && result != TYPE_BAD && result != TYPE_TOO_LONG)
        packed_print(buf_slice(&value), out);
    buf_close(&value);
    return result;
}

int type_nested_find_unknown(struct slice text, const struct type_rules *rules, const char *column,
                             type_unknown_member *found, void *ctx, bool *is_changed)
{
    struct unknown_search search = {.found = found, .ctx = ctx, .path = BUF_INIT};
    struct type_rules lenient = *rules;
    struct buf out = BUF_INIT;

    lenient.ignores_unknown = true;
    buf_append_str(&search.path, column);
    *is_changed =
        parse(text, PACKED_FULL,
              (struct parser){.rules = &lenient, .out = &out, .search = &search}) != TYPE_PARSED;
    const int err = out.err != 0 || search.path.err != 0 ? TG_NOMEM : 0;

    buf_close(&out);
    buf_close(&search.path);
    return err;
}
