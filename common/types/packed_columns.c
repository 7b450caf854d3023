/* SPDX-License-Identifier: Apache-2.0 */
/* Splits packed values into columns, and joins them again. Joining gives the bytes that were split. */
#include "common/types/packed_columns.h"

#include <sys/param.h>

#include "common/base/memory_account.h"
#include "common/types/packed.h"
#include "common/types/type_widen.h"

/* ---- Columns ---- */

void packed_column_init(struct packed_column *column)
{
    *column = (struct packed_column){.tag = PACKED_NULL};
    vector_init(&column->values, (struct column_type){.kind = TYPE_TINYINT});
}

static uint32_t count_children(uint8_t tag, uint32_t fields)
{
    if (tag == PACKED_STRUCT)
        return fields;
    return tag == PACKED_MAP ? 2 : tag == PACKED_ARRAY;
}

int packed_column_set_tag(struct packed_column *column, uint8_t tag, uint32_t fields)
{
    const uint32_t nulls = column->values.rows, children = count_children(tag, fields);
    int err = 0;

    if (children == 0 && tag != PACKED_STRING && PACKED_WIDTHS[tag] == 0)
        return TG_CORRUPT;
    if (children > 0 &&
        (column->children = memory_alloc(children * sizeof *column->children)) == NULL)
        return TG_NOMEM;
    column->tag = tag;
    column->child_count = children;
    for (uint32_t i = 0; i < children; i++)
        packed_column_init(&column->children[i]);
    vector_close(&column->values);
    vector_init(&column->values, packed_scalar_type(children > 0 ? TYPE_INT : tag));
    for (uint32_t row = 0; row < nulls && err == 0; row++)
        err = vector_append_null(&column->values);
    return err;
}

void packed_column_set_name(struct packed_column *column, struct slice name)
{
    column->name_len = (uint8_t)name.len;
    memcpy(column->name, name.data, name.len);
}

int packed_column_open(struct packed_column *column, const struct type_node *tree)
{
    uint32_t fields = 0;

    packed_column_init(column);
    packed_column_set_name(column, slice_str(tree->name));
    if (packed_tag_of(tree->type) == PACKED_NULL) /* as the elements of SQL's [] */
        return 0;
    for (uint32_t at = 1; at < tree->size; at += tree[at].size)
        fields++;
    int err = packed_column_set_tag(column, packed_tag_of(tree->type), fields);
    if (err == 0 && fields == 0) /* it has the same layout, and also its length or precision */
        column->values.type = tree->type;
    for (uint32_t at = 1, i = 0; err == 0 && at < tree->size; at += tree[at].size)
        err = packed_column_open(&column->children[i++], &tree[at]);
    return err;
}

void packed_column_close(struct packed_column *column)
{
    for (uint32_t i = 0; i < column->child_count; i++)
        packed_column_close(&column->children[i]);
    memory_free(column->children);
    if (column->values.type.kind != 0)
        vector_close(&column->values);
    column->children = NULL;
    column->child_count = 0;
}

size_t packed_column_memory(const struct packed_column *column)
{
    size_t bytes = vector_memory(&column->values);

    for (uint32_t i = 0; i < column->child_count; i++)
        bytes += packed_column_memory(&column->children[i]);
    return bytes;
}

void packed_column_clear(struct packed_column *column)
{
    for (uint32_t i = 0; i < column->child_count; i++)
        packed_column_clear(&column->children[i]);
    vector_clear(&column->values);
    column->next = 0;
}

static bool value_fits(const struct vector *values, uint32_t row)
{
    if (values->type.kind != TYPE_DECIMAL)
        return vector_bytes(values, row).len <= values->type.length;
    const union type_value sum =
        type_resize(values->type, vector_fixed(values, row), type_of_sum(values->type));

    return type_holds_sum(values->type, sum.i128);
}

/* A tag implies all of a type but its length or precision. */
bool packed_column_fits(const struct packed_column *column)
{
    const struct vector *values = &column->values;
    const bool is_narrower = values->type.length > 0 || values->type.kind == TYPE_DECIMAL;
    bool fits = true;

    for (uint32_t row = 0; fits && is_narrower && row < values->rows; row++)
        fits = value_fits(values, row);
    for (uint32_t i = 0; fits && i < column->child_count; i++)
        fits = packed_column_fits(&column->children[i]);
    return fits;
}

/* ---- Splitting ---- */

/* Appends `count` adjacent values that are not NULL, and take `bytes` in all. */
static inline int append_fixed(struct vector *to, const void *values, size_t bytes, uint32_t count)
{
    const int err = count <= to->capacity - to->rows ? 0 : vector_reserve(to, count, 0);

    if (err != 0)
        return err;
    uint8_t *fixed = to->fixed + (size_t)to->rows * to->width;

    if (bytes == sizeof(uint32_t)) /* the usual sizes need no call */
        memcpy(fixed, values, sizeof(uint32_t));
    else if (bytes == sizeof(uint64_t))
        memcpy(fixed, values, sizeof(uint64_t));
    else
        memcpy(fixed, values, bytes);
    if (to->has_nulls)
        memset(to->nulls + to->rows, 0, count);
    to->rows += count;
    return 0;
}

static int split_null(struct packed_split *split, struct packed_column *column)
{
    int err = vector_append_null(&column->values);

    if (!split->pads || column->tag != PACKED_STRUCT)
        return err;
    for (uint32_t i = 0; err == 0 && i < column->child_count; i++) {
        struct packed_column *field = &column->children[i];

        split->padding_left -= MAX(field->values.width, (int64_t)sizeof(uint32_t));
        err = split->padding_left < 0 ? TG_TOO_LARGE : split_null(split, field);
    }
    return err;
}

/* Lets a column that has had only NULLs take the type of its first value. */
static int adopt_tag(struct packed_split *split, struct packed_column *column, uint8_t tag,
                     uint32_t fields)
{
    const uint32_t children = count_children(tag, fields);

    if (column->tag != PACKED_NULL || children >= split->columns_left)
        return TG_CORRUPT;
    split->columns_left -= children;
    return packed_column_set_tag(column, tag, fields);
}

static int split_dense(struct packed_split *split, struct packed_column *elements,
                       const struct packed_item *array)
{
    const int err =
        elements->tag == array->dense_tag ? 0 : adopt_tag(split, elements, array->dense_tag, 0);

    return err != 0
               ? err
               : append_fixed(&elements->values, array->bytes.data, array->bytes.len, array->count);
}

static int split_next(struct packed_split *split, struct packed_column *column, struct slice *rest,
                      unsigned depth);

/* `is_first` says that the fields have no names yet. */
static int split_fields(struct packed_split *split, struct packed_column *column, bool is_first,
                        struct slice *rest, unsigned depth)
{
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < column->child_count; i++) {
        struct packed_column *field = &column->children[i];
        struct slice name;

        if (!packed_read_name(rest, &name))
            return TG_CORRUPT;
        if (is_first)
            packed_column_set_name(field, name);
        else if (name.len != field->name_len || memcmp(name.data, field->name, name.len) != 0)
            return TG_CORRUPT;
        err = split_next(split, field, rest, depth);
    }
    return err;
}

static int split_next(struct packed_split *split, struct packed_column *column, struct slice *rest,
                      unsigned depth)
{
    struct packed_item item;

    if (!packed_read(rest, &item))
        return TG_CORRUPT;
    if (item.tag == PACKED_NULL)
        return split_null(split, column);
    const bool is_first = item.tag != column->tag;
    int err = is_first ? adopt_tag(split, column, item.tag, item.count) : 0;

    if (err != 0)
        return err;
    if (item.tag == PACKED_STRING)
        return vector_append_bytes(&column->values, item.bytes.data, item.bytes.len);
    if (!packed_is_container(item.tag))
        return append_fixed(&column->values, item.bytes.data, item.bytes.len, 1);
    const uint32_t length = item.tag == PACKED_STRUCT ? 1 : item.count;

    if (depth == TYPE_DEPTH_MAX || (item.tag == PACKED_STRUCT && item.count != column->child_count))
        return TG_CORRUPT;
    if ((err = append_fixed(&column->values, &length, sizeof length, 1)) != 0)
        return err;
    if (item.tag == PACKED_STRUCT)
        return split_fields(split, column, is_first, rest, depth + 1);
    if (item.dense_tag != 0)
        return split_dense(split, column->children, &item);
    for (uint32_t i = 0; err == 0 && i < length; i++)
        for (uint32_t child = 0; err == 0 && child < column->child_count; child++)
            err = split_next(split, &column->children[child], rest, depth + 1);
    return err;
}

int packed_split(struct packed_split *split, struct packed_column *root, struct slice value)
{
    if (value.len == 0)
        return split_null(split, root);
    const int err = packed_is_value(value) ? split_next(split, root, &value, 0) : TG_CORRUPT;

    return err == 0 && value.len > 0 ? TG_CORRUPT : err;
}

/* ---- Joining ---- */

/* Whether the next `count` elements are those of a dense ARRAY. */
static bool are_dense(const struct packed_column *elements, uint32_t count)
{
    const struct vector *values = &elements->values;

    if (count == 0 || PACKED_WIDTHS[elements->tag] == 0)
        return false;
    for (uint32_t i = 0; values->has_nulls && i < count; i++)
        if (values->nulls[elements->next + i] != 0)
            return false;
    return true;
}

static uint32_t length_at(const struct packed_column *container, uint32_t row)
{
    return load_u32le(vector_fixed(&container->values, row));
}

/* Passes the next `count` rows of each child of a container. */
static void skip_children(struct packed_column *container, uint32_t count)
{
    for (uint32_t i = 0; count > 0 && i < container->child_count; i++) {
        struct packed_column *child = &container->children[i];
        uint32_t elements = 0;

        for (uint32_t row = 0; child->child_count > 0 && row < count; row++)
            elements += length_at(child, child->next + row);
        child->next += count;
        skip_children(child, elements);
    }
}

static void join_container(struct packed_join *join, struct packed_column *column, uint32_t length)
{
    struct packed_column *const first = column->children, *const end = first + column->child_count;
    const bool is_struct = column->tag == PACKED_STRUCT;
    struct buf *out = join->out;
    const size_t start = out->len;

    if (column->tag == PACKED_ARRAY && are_dense(first, length)) {
        packed_put_dense(out, first->tag, vector_fixed(&first->values, first->next), length);
        first->next += length;
        return;
    }
    packed_put_head(out, column->tag, is_struct ? column->child_count : length, 0);
    for (uint32_t i = 0; i < length; i++) {
        for (struct packed_column *child = first; child < end; child++) {
            if (is_struct)
                packed_put_name(out, slice_of(child->name, child->name_len));
            packed_join(join, child);
        }
    }
    if (column->tag == PACKED_MAP && join->checks_keys)
        join->has_repeated_key |= packed_remove_repeated_keys(out, start);
}

void packed_join(struct packed_join *join, struct packed_column *column)
{
    const struct vector *values = &column->values;
    const uint32_t row = column->next++;

    if (column->tag == PACKED_NULL || vector_is_null(values, row)) {
        packed_put_null(join->out);
        if (column->child_count > 0)
            skip_children(column, length_at(column, row));
    } else if (column->tag == PACKED_STRING) {
        packed_put_string(join->out, vector_bytes(values, row));
    } else if (column->child_count == 0) {
        packed_put_fixed(join->out, column->tag, vector_fixed(values, row));
    } else {
        join_container(join, column, length_at(column, row));
    }
}
