/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the text of an ARRAY, MAP or STRUCT to JSON. Each level splits its text at the commas
 * outside quotes and brackets, so the type, not the input, bounds the recursion. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "common/types/type_internal.h"
#include "common/types/type_nested_default.h"
#include "common/types/type_nested_element.h"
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
    bool lossy;     /* an element became null or was truncated */
    bool rounded;   /* an element was, or was left out; see type_rules.notes_rounding */
    bool too_long;  /* the output has exceeded STRING_BYTES_MAX */
    bool is_short;  /* see type_parse_nested_short */
    size_t omitted; /* bytes that the short form has left out */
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

static bool is_too_long(const struct parser *p)
{
    return p->out->len > STRING_BYTES_MAX || p->out->len + p->omitted > RESHAPED_BYTES_MAX;
}

static bool next_item(struct parser *p, struct items *items, struct slice *item)
{
    p->too_long |= is_too_long(p);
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

/* Removes the zeros that a widening can add to a printed element. Returns the new length. */
static size_t shorten(struct column_type type, char *text, size_t len)
{
    static const char midnight[] = " 00:00:00";
    const bool has_point = memchr(text, '.', len) != NULL;
    size_t kept = len;

    while (text[kept - 1] == '0' && kept > 1)
        kept--;
    if (type.kind == TYPE_DOUBLE && !has_point && len - kept > strlen("e1"))
        return kept + (size_t)snprintf(text + kept, len - kept, "e%zu", len - kept);
    if (has_point && (type.kind == TYPE_DECIMAL || type.kind == TYPE_DATETIME))
        len = kept - (text[kept - 1] == '.');
    if (type.kind == TYPE_DATETIME &&
        slice_equal_str(slice_of(text + len - strlen(midnight), strlen(midnight)), midnight))
        len -= strlen(midnight);
    return len;
}

/* The key of a MAP is always quoted. It is never rounded or truncated, which could merge entries. */
static bool put_scalar(struct parser *p, struct column_type type, struct slice text, bool is_key)
{
    if (type_is_bytes(type)) {
        size_t len = type_truncated_len(type, (const char *)text.data, text.len);
        if (len < text.len)
            note_misfit(p, type, text);
        json_append_string(p->out, slice_of(text.data, len));
        return !is_key || len == text.len;
    }
    struct type_rules rules = *p->rules;
    union type_value value;
    char printed[TYPE_TEXT_MAX];

    rules.exact = is_key;
    if (ascii_equal_nocase(text, "true") || ascii_equal_nocase(text, "false"))
        text = slice_str(ascii_equal_nocase(text, "true") ? "1" : "0");
    enum type_parse_result result =
        type_parse(type, (const char *)text.data, text.len, &rules, &value);
    if (result != TYPE_PARSED && result != TYPE_ROUNDED)
        return false;
    p->rounded |= result == TYPE_ROUNDED;
    const size_t full_len = type_print(type, &value, printed);
    const size_t len = p->is_short && !is_key ? shorten(type, printed, full_len) : full_len;
    p->omitted += full_len - len;
    if (!is_key && type_json_is_bare(type) && type_is_digit(printed[len - 1])) /* not inf or nan */
        buf_append(p->out, printed, len);
    else
        json_append_string(p->out, slice_of(printed, len));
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
    buf_append_str(p->out, "null");
}

/* Ends a list in which a comma follows every item. */
static void close_list(struct buf *out, uint8_t bracket)
{
    if (out->err == 0 && out->data[out->len - 1] == ',')
        out->len--;
    buf_append_u8(out, bracket);
}

static bool put_array(struct parser *p, const struct type_node *node, struct items items)
{
    struct slice item;

    buf_append_u8(p->out, '[');
    while (next_item(p, &items, &item)) {
        put_element(p, node + 1, item);
        buf_append_u8(p->out, ',');
    }
    close_list(p->out, ']');
    return items.state == SPLIT_LAST;
}

/* ---- MAP ---- */

/* The output "key":value, with its comma. */
struct entry {
    size_t begin;
    size_t len;
    struct slice key; /* data is set once the output has stopped moving */
};

static int by_position(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return (x->begin > y->begin) - (x->begin < y->begin);
}

static int by_key(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : by_position(a, b);
}

/* Keeps the last entry of each key. The entries are at the end of `out`. Returns whether any were
 * removed. */
static bool remove_duplicates(struct buf *out, struct entry *entries, size_t count)
{
    size_t start = entries[0].begin;
    size_t kept = 0;

    for (size_t i = 0; i < count; i++)
        entries[i].key.data = out->data + entries[i].begin;
    qsort(entries, count, sizeof *entries, by_key);
    for (size_t i = 0; i < count; i++)
        if (i + 1 == count || !slice_equal(entries[i].key, entries[i + 1].key))
            entries[kept++] = entries[i];
    if (kept == count)
        return false;
    qsort(entries, kept, sizeof *entries, by_position);
    out->len = start;
    for (size_t i = 0; i < kept; i++) {
        memmove(out->data + out->len, out->data + entries[i].begin, entries[i].len);
        out->len += entries[i].len;
    }
    return true;
}

static bool put_map(struct parser *p, const struct type_node *node, struct items items)
{
    struct buf *out = p->out;
    struct buf entries = BUF_INIT;
    struct slice item, key;
    bool ok = true;

    buf_append_u8(out, '{');
    while (ok && next_item(p, &items, &item)) {
        struct entry entry = {.begin = out->len};

        ok = split(&item, ':', &key) == SPLIT_MORE && !is_null(key) &&
             put_value(p, node + 1, key, true);
        entry.key.len = out->len - entry.begin;
        buf_append_u8(out, ':');
        put_element(p, node + 2, item);
        buf_append_u8(out, ',');
        entry.len = out->len - entry.begin;
        buf_append(&entries, &entry, sizeof entry);
    }
    if (entries.err != 0)
        out->err = entries.err;
    if (out->err == 0 && entries.len > 0 &&
        remove_duplicates(out, (void *)entries.data, entries.len / sizeof(struct entry)))
        note_omission(p, "a MAP has a key twice", slice_str(""));
    buf_close(&entries);
    close_list(out, '}');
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

        snprintf(expected, sizeof expected, "\"col%u\"", number++);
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
    bool ok = match_fields(p, node, items, values);
    buf_append_u8(p->out, '{');
    for (uint32_t at = 1; ok && at < node->size; at += node[at].size) {
        const struct slice value = values[at].data != NULL ? values[at] : slice_str("null");
        const size_t start = p->out->len;

        json_append_cstr(p->out, node[at].name);
        buf_append_u8(p->out, ':');
        const size_t path_len = enter_field(p, slice_str(node[at].name));

        put_element(p, &node[at], value);
        leave_field(p, path_len);
        buf_append_u8(p->out, ',');
        if (p->is_short && is_null(value)) {
            p->omitted += p->out->len - start;
            p->out->len = start;
        }
    }
    close_list(p->out, '}');
    free(values);
    return ok;
}

static bool put_nested(struct parser *p, const struct type_node *node, struct slice text)
{
    if (node->type.kind == TYPE_ARRAY)
        return put_array(p, node, items_within(text, '[', ']'));
    struct items items = items_within(text, '{', '}');
    return node->type.kind == TYPE_MAP ? put_map(p, node, items) : put_struct(p, node, items);
}

static enum type_parse_result parse(struct slice text, struct parser p)
{
    buf_clear(p.out);
    bool ok = utf8_valid(text.data, text.len) && put_nested(&p, p.rules->tree, text);
    if (p.too_long || is_too_long(&p))
        return TYPE_TOO_LONG;
    if (!ok)
        return TYPE_BAD;
    return p.lossy                                ? TYPE_INEXACT
           : p.rounded && p.rules->notes_rounding ? TYPE_ROUNDED
                                                  : TYPE_PARSED;
}

enum type_parse_result type_parse_nested(struct slice text, const struct type_rules *rules,
                                         struct buf *out)
{
    return parse(text, (struct parser){.rules = rules, .out = out});
}

enum type_parse_result type_parse_nested_short(struct slice text, const struct type_rules *rules,
                                               struct buf *out)
{
    return parse(text, (struct parser){.rules = rules, .out = out, .is_short = true});
}

enum type_parse_result type_parse_nested_default(struct slice text, const struct type_node *tree,
                                                 struct buf *out)
{
    const struct type_rules rules = {.tree = tree};

    return parse(text, (struct parser){.rules = &rules, .out = out, .is_default = true});
}

bool type_nested_append_element(struct column_type type, struct slice text, bool is_key,
                                const struct time_zone *zone, struct buf *out)
{
    const struct type_rules rules = {.zone = zone, .strict = true, .notes_rounding = true};
    struct parser p = {.rules = &rules, .out = out};

    return put_scalar(&p, type, text, is_key) && !p.lossy && !p.rounded;
}

int type_nested_find_unknown(struct slice text, const struct type_rules *rules, const char *column,
                             type_unknown_member *found, void *ctx, bool *is_changed)
{
    struct unknown_search search = {.found = found, .ctx = ctx, .path = BUF_INIT};
    struct type_rules lenient = *rules;
    struct buf out = BUF_INIT;

    lenient.ignores_unknown = true;
    buf_append_str(&search.path, column);
    *is_changed = parse(text, (struct parser){.rules = &lenient, .out = &out, .search = &search}) !=
                  TYPE_PARSED;
    const int err = out.err != 0 || search.path.err != 0 ? TG_NOMEM : 0;

    buf_close(&out);
    buf_close(&search.path);
    return err;
}
