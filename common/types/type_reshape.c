/* SPDX-License-Identifier: Apache-2.0 */
/* The output must equal that of type_parse_nested.c, byte for byte. */
#include "common/types/type_reshape.h"

#include "common/base/json.h"
#include "common/types/type_widen.h"

/* ---- Types ---- */

bool type_tree_equal(const struct type_node *a, const struct type_node *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    for (uint32_t at = 0; at < a->size; at++)
        if (a[at].size != b[at].size || !type_equal(a[at].type, b[at].type) ||
            strcmp(a[at].name, b[at].name) != 0)
            return false;
    return true;
}

static bool is_map_key(const struct type_node *parent, uint32_t at)
{
    return parent->type.kind == TYPE_MAP && at == 1;
}

/* `place` describes the two nodes, and becomes the conflict if they are one. */
static bool node_widens(struct tree_conflict place, struct tree_conflict *conflict)
{
    const struct type_node *from = place.from, *to = place.to;

    if (to == NULL || !(place.is_map_key ? type_equal : type_widens)(from->type, to->type)) {
        if (conflict != NULL)
            *conflict = place;
        return false;
    }
    for (uint32_t at = 1, other = 1; at < from->size; at += from[at].size) {
        const bool is_in_place = other < to->size && strcmp(from[at].name, to[other].name) == 0;
        const struct tree_conflict child = {.from = &from[at],
                                            .to = is_in_place ? &to[other] : NULL,
                                            .field = from->type.kind == TYPE_STRUCT ? from[at].name
                                                                                    : place.field,
                                            .is_map_key = is_map_key(from, at)};

        if (!node_widens(child, conflict))
            return false;
        other += to[other].size;
    }
    return true;
}

bool type_tree_widens(const struct type_node *from, const struct type_node *to,
                      struct tree_conflict *conflict)
{
    if (from == NULL || to == NULL)
        return from == to;
    return node_widens((struct tree_conflict){.from = from, .to = to}, conflict);
}

static const struct type_node *find_field(const struct type_node *parent, const char *name)
{
    for (uint32_t at = 1; at < parent->size; at += parent[at].size)
        if (strcmp(parent[at].name, name) == 0)
            return &parent[at];
    return NULL;
}

bool type_tree_join(struct type_node *tree, const struct type_node *other)
{
    if (tree == NULL || other == NULL)
        return tree == other;
    if (!type_join(other->type, tree->type, &tree->type))
        return false;
    for (uint32_t at = 1; at < tree->size; at += tree[at].size) {
        const struct type_node *match =
            tree->type.kind == TYPE_STRUCT ? find_field(other, tree[at].name) : &other[at];

        if (is_map_key(tree, at) && !type_equal(tree[at].type, match->type))
            return false;
        if (match != NULL && !type_tree_join(&tree[at], match))
            return false;
    }
    return true;
}

size_t type_tree_empty_bytes(const struct type_node *tree)
{
    size_t bytes = 0;

    for (uint32_t at = 1; at < tree->size; at++)
        bytes += strlen(tree[at].name) + strlen("\"\":null,");
    return bytes;
}

/* ---- Values ---- */

static void put_value(const struct type_node *node, const struct json_value *value,
                      struct buf *out);

/* Only these types can print a value of a narrower type differently. */
static bool needs_printing(struct column_type type)
{
    return type.kind == TYPE_DECIMAL || type.kind == TYPE_DOUBLE || type.kind == TYPE_DATETIME;
}

static void put_scalar(struct column_type type, const struct json_value *value, struct buf *out)
{
    struct slice text = json_value_text(value);
    char printed[TYPE_TEXT_MAX];
    union type_value parsed;

    if (needs_printing(type)) {
        if (type_parse(type, (const char *)text.data, text.len, NULL, &parsed) != TYPE_PARSED) {
            buf_append_str(out, "null");
            return;
        }
        text = slice_of(printed, type_print(type, &parsed, printed));
    }
    if (json_value_kind(value) == JSON_STRING)
        json_append_string(out, text);
    else
        buf_append(out, text.data, text.len);
}

/* A value has the leading fields of its type, in order, unless a restore has removed some. */
static void put_struct(const struct type_node *node, const struct json_value *value,
                       struct buf *out)
{
    bool is_in_order = true;
    struct json_iter members;

    json_iter_init(&members, value);
    for (uint32_t at = 1; at < node->size; at += node[at].size) {
        const struct json_value *member = NULL;
        struct slice name;

        if (json_iter_member(&members, &name, &member))
            is_in_order &= slice_equal_str(name, node[at].name);
        buf_append_u8(out, at == 1 ? '{' : ',');
        json_append_cstr(out, node[at].name);
        buf_append_u8(out, ':');
        put_value(&node[at], is_in_order ? member : json_value_get(value, node[at].name), out);
    }
    buf_append_u8(out, '}');
}

static void put_array(const struct type_node *node, const struct json_value *value, struct buf *out)
{
    const struct json_value *element;
    struct json_iter elements;

    buf_append_u8(out, '[');
    json_iter_init(&elements, value);
    while (out->len <= RESHAPED_BYTES_MAX && json_iter_element(&elements, &element)) {
        put_value(node + 1, element, out);
        buf_append_str(out, elements.left > 0 ? "," : "");
    }
    buf_append_u8(out, ']');
}

static void put_map(const struct type_node *node, const struct json_value *value, struct buf *out)
{
    const struct json_value *element;
    struct json_iter entries;
    struct slice key;

    buf_append_u8(out, '{');
    json_iter_init(&entries, value);
    while (out->len <= RESHAPED_BYTES_MAX && json_iter_member(&entries, &key, &element)) {
        json_append_string(out, key);
        buf_append_u8(out, ':');
        put_value(node + 2, element, out);
        buf_append_str(out, entries.left > 0 ? "," : "");
    }
    buf_append_u8(out, '}');
}

/* `value` is NULL for a field that the stored value lacks. */
static void put_value(const struct type_node *node, const struct json_value *value, struct buf *out)
{
    const enum json_kind kind = value != NULL ? json_value_kind(value) : JSON_NULL;

    if (node->type.kind == TYPE_STRUCT && kind == JSON_OBJECT)
        put_struct(node, value, out);
    else if (node->type.kind == TYPE_MAP && kind == JSON_OBJECT)
        put_map(node, value, out);
    else if (node->type.kind == TYPE_ARRAY && kind == JSON_ARRAY)
        put_array(node, value, out);
    else if (!type_is_nested(node->type) && (kind == JSON_NUMBER || kind == JSON_STRING))
        put_scalar(node->type, value, out);
    else
        buf_append_str(out, "null");
}

static int append_reshaped(struct vector *vector, struct slice text, const struct type_node *tree,
                           struct json_pool *pool, struct buf *scratch)
{
    struct json_doc *doc;

    if (text.len == 0) /* a NOT NULL value of a deleted row */
        return vector_append_bytes(vector, "", 0);
    const int err = json_doc_parse(text.data, text.len, pool, &doc, NULL);
    if (err != 0)
        return err == TG_SYNTAX ? TG_CORRUPT : err;
    buf_clear(scratch);
    put_value(tree, json_doc_root(doc), scratch);
    json_doc_close(doc);
    if (scratch->err != 0)
        return scratch->err;
    if (scratch->len > RESHAPED_BYTES_MAX)
        return TG_TOO_LARGE;
    return vector_append_bytes(vector, scratch->data, scratch->len);
}

int vector_reshape(struct vector *vector, uint32_t begin, const struct type_node *tree)
{
    if (begin == vector->rows)
        return 0;
    struct json_pool *pool = json_pool_open();
    struct buf scratch = BUF_INIT;
    struct vector stored;

    vector_init(&stored, vector->type);
    int err = vector_append_range(&stored, vector, begin, vector->rows - begin);
    vector->rows = begin;
    vector->bytes_len = begin > 0 ? vector->ends[begin - 1] : 0;
    for (uint32_t row = 0; row < stored.rows && err == 0; row++)
        err = vector_is_null(&stored, row)
                  ? vector_append_null(vector)
                  : append_reshaped(vector, vector_bytes(&stored, row), tree, pool, &scratch);
    vector_close(&stored);
    buf_close(&scratch);
    json_pool_close(pool);
    return err;
}
