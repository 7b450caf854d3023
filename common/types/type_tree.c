/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and prints nested types. Their values are parsed in type_parse_nested.c. */
#include "common/types/type_tree.h"

#include <string.h>
#include <strings.h>

#include "common/base/ascii.h"
#include "common/base/utf8.h"

static int validate_field(const struct type_node *parent, const struct type_node *field,
                          struct tg_errmsg *msg)
{
    if (field->name[0] == '\0' || !utf8_valid(field->name, strlen(field->name)))
        return tg_fail(msg, TG_INVALID, "a field name is empty or not UTF-8");
    for (const struct type_node *other = parent + 1; other < field; other += other->size)
        if (strcasecmp(other->name, field->name) == 0)
            return tg_fail(msg, TG_INVALID, "field '%s' is specified more than once", field->name);
    return 0;
}

static int malformed(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_INVALID, "wrong number of element types");
}

static int validate_node(const struct type_node *node, unsigned depth, struct tg_errmsg *msg)
{
    const uint8_t kind = node->type.kind;
    uint32_t children = 0;

    if (kind == TYPE_JSON || kind == TYPE_VARIANT)
        return tg_fail(msg, TG_INVALID, "JSON and VARIANT cannot be element types; use STRING");
    if (kind == TYPE_VARBINARY)
        return tg_fail(msg, TG_INVALID, "VARBINARY cannot be an element type; use STRING");
    if (!type_is_nested(node->type))
        return node->size == 1 ? type_validate(node->type, msg) : malformed(msg);
    if (depth == TYPE_DEPTH_MAX)
        return tg_fail(msg, TG_INVALID, "types are nested more than %d deep", TYPE_DEPTH_MAX);
    for (uint32_t at = 1; at < node->size; at += node[at].size, children++) {
        if (node[at].size == 0 || node[at].size > node->size - at)
            return malformed(msg);
        int err = validate_node(&node[at], depth + 1, msg);
        if (err == 0 && kind == TYPE_STRUCT)
            err = validate_field(node, &node[at], msg);
        if (err != 0)
            return err;
    }
    if (children == 0 || (kind == TYPE_ARRAY && children != 1) ||
        (kind == TYPE_MAP && children != 2))
        return malformed(msg);
    if (kind == TYPE_MAP && type_is_nested(node[1].type))
        return tg_fail(msg, TG_INVALID, "the key of a MAP cannot be an ARRAY, MAP or STRUCT");
    return 0;
}

int type_tree_validate(const struct type_node *tree, uint32_t count, struct tg_errmsg *msg)
{
    return count > 0 && tree->size == count ? validate_node(tree, 0, msg) : malformed(msg);
}

void type_tree_print(const struct type_node *tree, struct buf *out)
{
    type_print_name(tree->type, out);
    for (uint32_t at = 1; at < tree->size; at += tree[at].size) {
        buf_append_str(out, at == 1 ? "<" : ",");
        if (tree->type.kind == TYPE_STRUCT) {
            ascii_backquote(tree[at].name, out);
            buf_append_u8(out, ':');
        }
        type_tree_print(&tree[at], out);
    }
    if (tree->size > 1)
        buf_append_u8(out, '>');
}
