/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and reads ARRAY, MAP and STRUCT values, with the functions of Doris.
 *
 * A value is packed as a column stores it, and its element types are in expr.tree. A new value is first
 * written loosely, with every scalar in quotes, and then parsed as a load would parse it. Equal values of
 * one type therefore have equal bytes. */
#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/base/ascii.h"
#include "common/base/json.h"
#include "common/types/packed.h"
#include "common/types/packed_text.h"
#include "common/types/type_reshape.h"
#include "common/types/type_widen.h"
#include "sql/expr/expr_node.h"

/* ---- Types ---- */

static struct type_node *node_at(const struct buf *tree, size_t offset)
{
    return (void *)(tree->data + offset);
}

static void set_size(struct buf *tree, size_t offset)
{
    if (tree->err == 0)
        node_at(tree, offset)->size = (uint32_t)((tree->len - offset) / sizeof(struct type_node));
}

/* Whether it is like the names that the fields of {1, 'x'} get. */
static bool is_numbered(const char *name)
{
    const size_t len = strlen(TYPE_FIELD_PREFIX);

    return strncasecmp(name, TYPE_FIELD_PREFIX, len) == 0 && isdigit((unsigned char)name[len]);
}

const struct type_node *expr_common_fields(const struct type_node *a, const struct type_node *b)
{
    bool are_equal = true, a_is_numbered = true, b_is_numbered = true;
    uint32_t i = 1, k = 1;

    for (unsigned number = 1; i < a->size && k < b->size;
         i += a[i].size, k += b[k].size, number++) {
        char name[NAME_BYTES];

        snprintf(name, sizeof name, TYPE_FIELD_PREFIX "%u", number);
        are_equal &= strcasecmp(a[i].name, b[k].name) == 0;
        a_is_numbered &= strcmp(a[i].name, name) == 0 && !is_numbered(b[k].name);
        b_is_numbered &= strcmp(b[k].name, name) == 0 && !is_numbered(a[i].name);
    }
    if (a->type.kind != b->type.kind || i != a->size || k != b->size)
        return NULL;
    return are_equal || b_is_numbered ? a : a_is_numbered ? b : NULL;
}

/* Appends a type that holds the values of both. False if there is none. */
static bool merge(const struct type_node *a, const struct type_node *b, struct buf *out)
{
    const size_t start = out->len;
    struct type_node node = *a;

    if (a->type.kind == EXPR_UNKNOWN_KIND || b->type.kind == EXPR_UNKNOWN_KIND) {
        const struct type_node *known = a->type.kind == EXPR_UNKNOWN_KIND ? b : a;

        buf_append(out, known, known->size * sizeof *known);
        return true;
    }
    const struct type_node *named =
        type_is_nested(a->type) || type_is_nested(b->type) ? expr_common_fields(a, b) : a;

    if (named == NULL)
        return false;
    node.type = expr_common_type(a->type, b->type);
    buf_append(out, &node, sizeof node);
    for (uint32_t i = 1, k = 1; i < a->size; i += a[i].size, k += b[k].size) {
        const size_t child = out->len;

        if (!merge(&a[i], &b[k], out))
            return false;
        if (out->err == 0)
            memcpy(node_at(out, child)->name, named == a ? a[i].name : b[k].name, NAME_BYTES);
    }
    set_size(out, start);
    return true;
}

/* Appends the common type of args[0], args[step], ... False if there is none. */
static bool append_common_type(struct expr *const *args, uint32_t count, uint32_t step,
                               struct buf *out)
{
    struct buf common = BUF_INIT;
    bool ok = true;

    buf_append(&common, &(struct type_node){.size = 1}, sizeof(struct type_node));
    for (uint32_t i = 0; ok && common.err == 0 && i < count; i += step) {
        const struct expr *e = args[i];
        const struct type_node scalar = {
            .type = e->family == CLASS_TEXT ? EXPR_TYPE(STRING) : e->type, .size = 1};
        struct buf merged = BUF_INIT;

        if (e->is_untyped)
            continue;
        ok = (e->tree != NULL || !type_is_nested(e->type)) && e->type.kind != TYPE_VARBINARY &&
             merge(node_at(&common, 0), e->tree != NULL ? e->tree : &scalar, &merged);
        buf_close(&common);
        common = merged;
    }
    if (common.len > 0) /* a value that was read from a STRUCT has its field's name */
        memset(node_at(&common, 0)->name, 0, NAME_BYTES);
    buf_append(out, common.data, common.len);
    if (out->err == 0)
        out->err = common.err;
    buf_close(&common);
    return ok;
}

static unsigned depth_of(const struct type_node *tree)
{
    unsigned deepest = 0;

    for (uint32_t i = 1; i < tree->size; i += tree[i].size) {
        const unsigned depth = depth_of(&tree[i]) + 1;
        deepest = depth > deepest ? depth : deepest;
    }
    return deepest;
}

/* ---- Building values ---- */

static void take_tree(struct expr *e)
{
    e->tree = (const void *)expr_constant(e->args[e->count - 1]).s.data;
}

static uint8_t normalize(struct expr *e, struct slice loose, struct expr_value *out)
{
    const enum type_parse_result result =
        type_parse_nested(loose, &(struct type_rules){.tree = e->tree}, &e->program->text);

    if (result == TYPE_PARSED || e->program->text.err != 0)
        return expr_return_text(e, out);
    return result == TYPE_TOO_LONG ? EXPR_TOO_LONG
           : result == TYPE_BAD    ? EXPR_MALFORMED
                                   : EXPR_OVERFLOW;
}

static uint8_t convert(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct buf text = BUF_INIT;

    packed_print(v[0].s, &text);
    const uint8_t state = text.err == TG_NOMEM ? expr_no_memory(e->program)
                          : text.err != 0      ? EXPR_MALFORMED
                                               : normalize(e, buf_slice(&text), out);
    buf_close(&text);
    return state;
}

static uint8_t build(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const uint8_t kind = e->type.kind;
    const struct type_node *field = e->tree + 1;
    struct buf text = BUF_INIT;
    uint8_t state = EXPR_VALUE;

    buf_append_u8(&text, kind == TYPE_ARRAY ? '[' : '{');
    for (uint32_t i = 0; i + 1 < e->count && state == EXPR_VALUE; i++) {
        if (i > 0)
            buf_append_u8(&text, kind == TYPE_MAP && i % 2 == 1 ? ':' : ',');
        if (kind == TYPE_STRUCT) {
            json_append_cstr(&text, field->name);
            buf_append_u8(&text, ':');
            field += field->size;
        }
        if (v[i].state != EXPR_VALUE)
            buf_append_str(&text, "null");
        else if (type_is_nested(e->args[i]->type))
            packed_print(v[i].s, &text);
        else
            json_append_string(&text, v[i].s);
        state = text.len > 2 * STRING_BYTES_MAX ? EXPR_TOO_LONG : v[i].state & EXPR_FAULTS;
    }
    buf_append_u8(&text, kind == TYPE_ARRAY ? ']' : '}');
    if (text.err != 0)
        state = expr_no_memory(e->program);
    else if (state == EXPR_VALUE)
        state = normalize(e, buf_slice(&text), out);
    buf_close(&text);
    return state;
}

/* Their last argument is a literal with the nodes of the result's type, which so last as long as the program. */
static const struct expr_function CONVERT = {.row = convert, .prepare = take_tree};
static const struct expr_function BUILD = {.row = build, .prepare = take_tree, .sees_nulls = true};

/* `args` has space for one more. */
static struct expr *call_with_tree(struct expr_program *p, const struct expr_function *f,
                                   const struct buf *tree, struct expr **args, uint32_t count)
{
    if (tree->err != 0)
        return expr_fail(p, TG_NOMEM, "out of memory");
    const struct type_node *root = node_at(tree, 0);
    if (root->size > TYPE_NODES_MAX || depth_of(root) > TYPE_DEPTH_MAX)
        return expr_fail(p, TG_INVALID, "a nested value has at most %d levels and %d element types",
                         TYPE_DEPTH_MAX, TYPE_NODES_MAX);
    args[count] = expr_literal(p, EXPR_TYPE(STRING), &(struct expr_value){.s = buf_slice(tree)});
    return expr_call(p, f, root->type, args, count + 1);
}

static bool append_fields(struct expr_program *p, struct expr **args, uint32_t count, uint32_t step,
                          struct buf *tree)
{
    /* call_with_tree refuses a larger type. */
    for (uint32_t i = 0; i < count && tree->len <= TYPE_NODES_MAX * sizeof(struct type_node);
         i += step) {
        const size_t at = tree->len;
        char name[NAME_BYTES];

        snprintf(name, sizeof name, TYPE_FIELD_PREFIX "%u", i + 1);
        if (step == 2) {
            const bool is_text = args[i]->is_constant && args[i]->family == CLASS_TEXT;
            const struct slice text = is_text ? expr_constant(args[i]).s : slice_str("");

            ascii_copy(name, sizeof name, text);
            if (text.len == 0 || strlen(name) != text.len)
                expr_fail(p, TG_INVALID, "a field's name must be a string of 1 to %d bytes",
                          NAME_BYTES - 1);
        }
        if (!append_common_type(&args[i + step - 1], 1, 1, tree) || tree->err != 0)
            return false;
        for (size_t other = sizeof(struct type_node); other < at;
             other += node_at(tree, other)->size * sizeof(struct type_node))
            if (strcasecmp(node_at(tree, other)->name, name) == 0)
                expr_fail(p, CAUSE_NAMED_TWICE, "field '%s' is named twice", name);
        strcpy(node_at(tree, at)->name, name);
        args[i / step] = args[i + step - 1];
    }
    return true;
}

/* The variant is the kind of the result, or 0 for a STRUCT whose arguments alternate names and values. */
static struct expr *bind_constructor(struct expr_program *p, const struct expr_function *f,
                                     struct expr **args, uint32_t count)
{
    const uint8_t kind = f->variant != 0 ? (uint8_t)f->variant : TYPE_STRUCT;
    const uint32_t step = kind == TYPE_MAP || f->variant == 0 ? 2 : 1;
    struct buf tree = BUF_INIT;
    bool ok;

    if (count % step != 0)
        return expr_fail(p, TG_INVALID, "function '%s' takes pairs of arguments", f->names);
    buf_append(&tree, &(struct type_node){.type.kind = kind}, sizeof(struct type_node));
    if (kind == TYPE_STRUCT) {
        ok = append_fields(p, args, count, step, &tree);
        count /= step;
    } else {
        ok = append_common_type(args, count, step, &tree) &&
             (kind == TYPE_ARRAY || append_common_type(args + 1, count - (count > 0), 2, &tree));
    }
    set_size(&tree, 0);
    if (tree.err == 0 && !ok)
        expr_fail(p, TG_INVALID,
                  "the elements of this %s have no common type that an element can have; CAST them",
                  f->names);
    if (p->err == 0 && tree.err == 0 && kind == TYPE_MAP &&
        type_is_nested(node_at(&tree, 0)[1].type))
        expr_fail(p, TG_INVALID, "the key of a map cannot be a nested value");
    for (uint32_t i = 0; i < count && p->err == 0; i++) {
        if (args[i]->is_wide) /* its text would be rounded */
            args[i] = expr_assign(p, args[i], args[i]->type, true);
        if (args[i] != NULL && !type_is_nested(args[i]->type))
            args[i] = expr_cast(p, args[i], EXPR_TYPE(STRING));
    }
    struct expr *e = p->err == 0 ? call_with_tree(p, &BUILD, &tree, args, count) : NULL;
    buf_close(&tree);
    return e;
}

const struct type_node *expr_unify_nested(struct expr_program *p, struct expr **args,
                                          uint32_t count)
{
    const struct type_node *result = NULL;
    struct buf tree = BUF_INIT;
    bool any = false;

    for (uint32_t i = 0; i < count; i++)
        any |= args[i]->tree != NULL;
    if (!any)
        return NULL;
    const bool ok = append_common_type(args, count, 1, &tree);
    if (tree.err != 0)
        expr_no_memory(p);
    for (uint32_t i = 0; ok && i < count && p->err == 0; i++) {
        struct expr *pair[2] = {args[i]};

        if (!args[i]->is_untyped && !type_tree_equal(args[i]->tree, node_at(&tree, 0)))
            args[i] = call_with_tree(p, &CONVERT, &tree, pair, 1);
        if (args[i] != NULL && args[i]->tree != NULL)
            result = args[i]->tree;
    }
    buf_close(&tree);
    return result;
}

bool expr_is_nested_literal(const struct expr *e)
{
    return e->tree != NULL && (e->is_constant || e->function == &BUILD);
}

/* ---- Reading values ---- */

/* The value of a scalar item, as an expression has it. */
static struct expr_value value_of(const struct packed_item *item)
{
    struct expr_value value = {.i = 0};

    if (item->tag == PACKED_STRING) {
        value.s = item->bytes;
        return value;
    }
    const union type_value fixed = packed_fixed(item);
    const size_t unused_bits = 8 * (sizeof fixed - item->bytes.len);

    if (item->tag == TYPE_FLOAT || item->tag == TYPE_DOUBLE)
        value.f = item->tag == TYPE_FLOAT ? (double)fixed.f32 : fixed.f64;
    else if (item->tag == TYPE_DATE)
        value.i = type_pack_datetime((uint32_t)fixed.i32, 0);
    else
        value.i = (__int128)((unsigned __int128)fixed.i128 << unused_bits) >> unused_bits;
    return value;
}

/* Whether an element or a key is `wanted`, a value of `type`. As in their text, 0 and -0 differ, and NaN
 * equals itself. */
static bool is_equal(const struct packed_item *item, struct column_type type,
                     const struct expr_value *wanted)
{
    if (item->tag != packed_tag_of(type))
        return false;
    const struct expr_value value = value_of(item);

    if (item->tag == PACKED_STRING)
        return slice_equal(value.s, wanted->s);
    if (expr_class_of(type) != CLASS_REAL)
        return value.i == wanted->i;
    return isnan(value.f) ? isnan(wanted->f)
                          : value.f == wanted->f && !signbit(value.f) == !signbit(wanted->f);
}

/* The state of a search among the members of a container. */
struct search {
    struct slice rest;
    struct packed_item container;
    struct packed_item member; /* the last that was read */
    struct slice whole;        /* its bytes, if it is a container */
    bool is_malformed;
};

static bool next_member(struct search *s)
{
    const uint8_t *begin = s->rest.data;

    s->is_malformed |= !packed_read_member(&s->rest, &s->container, &s->member) ||
                       !packed_skip_members(&s->rest, &s->member);
    s->whole = slice_of(begin, (size_t)(s->rest.data - begin));
    return !s->is_malformed;
}

/* Positions count from 1, or from the end if they are negative. */
static bool find_position(struct search *s, __int128 position)
{
    const __int128 count = s->container.count;
    __int128 before = position < 0 ? count + position : position - 1;
    struct slice skipped;

    if (before < 0 || before >= count)
        return false;
    if (s->container.dense_tag != 0) {
        packed_take(&s->container.bytes, (size_t)before * PACKED_WIDTHS[s->container.dense_tag],
                    &skipped);
        before = 0;
    }
    while (next_member(s))
        if (before-- == 0)
            return true;
    return false;
}

/* Finds an element of an ARRAY by its value, or the value of a MAP's key or of a STRUCT's field. */
static bool find_member(struct search *s, struct column_type type, const struct expr_value *wanted)
{
    for (uint32_t i = 0; i < s->container.count && !s->is_malformed; i++) {
        struct packed_item label = {.tag = PACKED_STRING};

        if (s->container.tag == PACKED_MAP)
            s->is_malformed = !packed_read(&s->rest, &label);
        else if (s->container.tag == PACKED_STRUCT)
            s->is_malformed = !packed_read_name(&s->rest, &label.bytes);
        if (next_member(s) &&
            is_equal(s->container.tag == PACKED_ARRAY ? &s->member : &label, type, wanted))
            return true;
    }
    return false;
}

enum { GET_ELEMENT, GET_SIZE, HAS_KEY, HAS_ELEMENT };

static uint8_t read_value(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const int64_t what = e->function->variant;
    struct search s = {.rest = v[0].s};

    if (!packed_read(&s.rest, &s.container) || s.container.tag != e->args[0]->type.kind)
        return EXPR_MALFORMED;
    if (what == GET_SIZE) {
        out->i = s.container.count;
        return EXPR_VALUE;
    }
    const bool is_found = what == GET_ELEMENT && s.container.tag == PACKED_ARRAY
                              ? find_position(&s, v[1].i)
                              : find_member(&s, e->args[1]->type, &v[1]);
    if (s.is_malformed)
        return EXPR_MALFORMED;
    if (what != GET_ELEMENT) {
        out->i = is_found;
        return EXPR_VALUE;
    }
    if (!is_found || s.member.tag == PACKED_NULL)
        return EXPR_NULL;
    if (s.member.tag != packed_tag_of(e->type))
        return EXPR_MALFORMED;
    if (packed_is_container(s.member.tag))
        out->s = s.whole;
    else
        *out = value_of(&s.member);
    return EXPR_VALUE;
}

/* Gives a value that is searched for the type of the elements or keys. */
static struct expr *as_element(struct expr_program *p, struct expr *value,
                               const struct type_node *node)
{
    if (type_is_nested(node->type))
        return expr_fail(p, TG_UNSUPPORTED, "searching for a nested element is not supported");
    if (node->type.kind != EXPR_UNKNOWN_KIND)
        value = expr_assign(p, value, node->type, true);
    return node->type.kind == EXPR_UNKNOWN_KIND || type_is_bytes(node->type)
               ? expr_cast(p, value, EXPR_TYPE(STRING))
               : value;
}

/* By name, or by position from 1. */
static const struct type_node *find_field(struct expr_program *p, const struct type_node *tree,
                                          struct expr *key)
{
    key = expr_cast(p, key, EXPR_TYPE(STRING));
    if (key == NULL || !key->is_constant) {
        expr_fail(p, TG_INVALID, "the field of a STRUCT must be chosen by a constant");
        return NULL;
    }
    const struct slice text = expr_constant(key).s;
    const struct type_node *numbered = NULL;
    for (uint32_t at = 1, number = 1; at < tree->size; at += tree[at].size, number++) {
        char digits[16];

        if (ascii_equal_nocase(text, tree[at].name))
            return &tree[at];
        snprintf(digits, sizeof digits, "%u", number);
        numbered = slice_equal_str(text, digits) ? &tree[at] : numbered;
    }
    if (numbered == NULL)
        expr_fail(p, TG_INVALID, "the STRUCT has no field '%.*s'",
                  text.len < 64 ? (int)text.len : 64, text.len > 0 ? (const char *)text.data : "");
    return numbered;
}

static struct expr *bind_element(struct expr_program *p, const struct expr_function *f,
                                 struct expr **args)
{
    const struct type_node *tree = args[0]->tree, *element = tree + 1;

    if (tree->type.kind == TYPE_ARRAY) {
        args[1] = expr_assign(p, args[1], EXPR_TYPE(BIGINT), true);
    } else if (tree->type.kind == TYPE_MAP) {
        args[1] = as_element(p, args[1], element++);
    } else {
        if ((element = find_field(p, tree, args[1])) == NULL)
            return NULL;
        args[1] =
            expr_literal(p, EXPR_TYPE(STRING), &(struct expr_value){.s = slice_str(element->name)});
    }
    struct expr *e = expr_call(
        p, f, element->type.kind != EXPR_UNKNOWN_KIND ? element->type : EXPR_TYPE(STRING), args, 2);
    if (e != NULL && type_is_nested(element->type))
        e->tree = element;
    return e;
}

static struct expr *bind_reader(struct expr_program *p, const struct expr_function *f,
                                struct expr **args, uint32_t count)
{
    const struct type_node *tree = args[0]->tree;
    const uint8_t kind = args[0]->type.kind;

    if (tree == NULL)
        return expr_fail(p, TG_INVALID,
                         "expected an ARRAY, MAP or STRUCT with known element types, found %s; "
                         "use json_extract(value, '$.name[0]')",
                         type_schema_name(args[0]->type));
    if (f->variant == GET_ELEMENT)
        return bind_element(p, f, args);
    if (f->variant == GET_SIZE)
        return expr_call(p, f, EXPR_TYPE(BIGINT), args, count);
    if (kind != (f->variant == HAS_KEY ? TYPE_MAP : TYPE_ARRAY))
        return expr_fail(p, TG_INVALID, "function '%s' does not take a value of type %s", f->names,
                         type_schema_name(args[0]->type));
    args[1] = as_element(p, args[1], tree + 1);
    return expr_call(p, f, EXPR_TYPE(BOOLEAN), args, count);
}

#define READER(what)                                                                 \
    .row = read_value, .bind = bind_reader, .variant = what, .null_is_result = true, \
    .takes_packed = true

const struct expr_function EXPR_NESTED[] = {
    {"array", "|a*:1", .bind = bind_constructor, .variant = TYPE_ARRAY},
    {"map", "|a*:1", .bind = bind_constructor, .variant = TYPE_MAP},
    {"struct", "a*:1", .bind = bind_constructor, .variant = TYPE_STRUCT},
    {"named_struct", "a*:1", .bind = bind_constructor},
    {"element_at struct_element", "aa:1", READER(GET_ELEMENT)},
    {"size array_size map_size cardinality", "a:i", READER(GET_SIZE)},
    {"array_contains", "aa:b", READER(HAS_ELEMENT)},
    {"map_contains_key", "aa:b", READER(HAS_KEY)},
    {0},
};
