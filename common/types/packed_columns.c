/* SPDX-License-Identifier: Apache-2.0 */
/* Splits packed values into columns, and joins them again. Joining gives the bytes that were split.
 *
 * Most parts of a value have a few bytes, so a call of memcpy would cost more than the copy. Both directions
 * therefore copy SHORT_BYTES at once, which may overrun into the slack of a vector. */
#include "common/types/packed_columns.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/memory_account.h"
#include "common/types/packed.h"
#include "common/types/type_widen.h"

enum { SHORT_BYTES = PACKED_SPLIT_SLACK };

/* No bytes match it, because it expects a bit that its masks remove. */
static const struct packed_label NO_LABEL = {.words = {1}};

static inline void copy_bytes(uint8_t *to, const void *from, size_t len)
{
    if (len <= SHORT_BYTES)
        memcpy(to, from, SHORT_BYTES);
    else
        memcpy(to, from, len);
}

/* ---- Columns ---- */

void packed_column_init(struct packed_column *column)
{
    *column = (struct packed_column){.tag = PACKED_NULL, .label = NO_LABEL};
    vector_init(&column->values, (struct column_type){.kind = TYPE_TINYINT});
}

static void set_label(struct packed_column *column)
{
    struct packed_label *label = &column->label;
    uint8_t bytes[sizeof label->words] = {column->name_len}, mask[sizeof bytes] = {};

    *label = NO_LABEL;
    if (column->tag == PACKED_NULL || column->child_count > 0 ||
        column->name_len + 2u > sizeof bytes)
        return;
    label->len = column->name_len + 2;
    memcpy(bytes + 1, column->name, column->name_len);
    bytes[label->len - 1] = column->tag;
    memset(mask, 0xFF, label->len);
    for (size_t i = 0; i < 2; i++) {
        label->words[i] = load_u64le(bytes + 8 * i);
        label->masks[i] = load_u64le(mask + 8 * i);
    }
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
    set_label(column);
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
    set_label(column);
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

static uint32_t length_at(const struct packed_column *container, uint32_t row)
{
    return load_u32le(vector_fixed(&container->values, row));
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

/* The functions for a part of a value take its address, and return its end. They return NULL if they fail,
 * and have then set `err` unless the value is malformed. A position that was passed by its address would stay
 * in memory, because any byte that is stored could alias it. */
struct splitting {
    struct packed_split *budget;
    const uint8_t *end; /* of the value */
    int err;
};

/* Counts a row that has been copied into a vector, and is not NULL. */
static inline void count_row(struct vector *to)
{
    const uint32_t row = to->rows++;

    if (to->has_nulls)
        to->nulls[row] = 0;
}

/* Returns false if so many more NULLs in a field exceed the budget. */
static bool charge_padding(struct packed_split *split, const struct packed_column *field,
                           uint32_t rows)
{
    split->padding_left -= MAX(field->values.width, (int64_t)sizeof(uint32_t)) * rows;
    return split->padding_left >= 0;
}

static int split_null(struct packed_split *split, struct packed_column *column)
{
    int err = vector_append_null(&column->values);

    if (!split->pads || column->tag != PACKED_STRUCT)
        return err;
    for (uint32_t i = 0; err == 0 && i < column->child_count; i++) {
        struct packed_column *field = &column->children[i];

        err = charge_padding(split, field, 1) ? split_null(split, field) : TG_TOO_LARGE;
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

/* Gives the children of a new column the names of the fields in `rest`. */
static int adopt_names(struct packed_column *column, struct slice rest)
{
    for (uint32_t i = 0; i < column->child_count; i++) {
        struct packed_item value;
        struct slice name;

        if (!packed_read_name(&rest, &name) || !packed_read(&rest, &value) ||
            !packed_skip_members(&rest, &value))
            return TG_CORRUPT;
        packed_column_set_name(&column->children[i], name);
    }
    return 0;
}

/* Makes room for the part at `at`, which is not NULL. Fails unless the column has its type, or can take it. */
static int prepare_column(const struct splitting *s, struct packed_column *column,
                          const uint8_t *at)
{
    struct slice rest = slice_of(at, (size_t)(s->end - at));
    struct packed_item item;

    if (!packed_read(&rest, &item))
        return TG_CORRUPT;
    int err = 0;

    if (item.tag != column->tag &&
        (err = adopt_tag(s->budget, column, item.tag, item.count)) == 0 &&
        item.tag == PACKED_STRUCT)
        err = adopt_names(column, rest);
    return err != 0 ? err : vector_reserve(&column->values, 1, 0);
}

static inline const uint8_t *split_fixed(const struct splitting *s, struct vector *to,
                                         const uint8_t *at)
{
    const size_t width = to->width;
    uint8_t *const value = to->fixed + to->rows * width;

    if ((size_t)(s->end - at) <= width)
        return NULL;
    count_row(to);
    memcpy(value, at + 1, SHORT_BYTES);
    return at + 1 + width;
}

static inline const uint8_t *split_string(struct splitting *s, struct vector *to, const uint8_t *at)
{
    const size_t len = load_u32le(at + 1), used = to->bytes_len;

    if ((size_t)(s->end - at) < PACKED_HEAD_BYTES + len ||
        (used + len + SHORT_BYTES > to->bytes_capacity &&
         (s->err = vector_reserve(to, 1, len)) != 0))
        return NULL;
    uint8_t *const text = to->bytes + used;

    to->bytes_len = used + len;
    to->ends[to->rows] = (uint32_t)(used + len);
    count_row(to);
    copy_bytes(text, at + PACKED_HEAD_BYTES, len);
    return at + PACKED_HEAD_BYTES + len;
}

/* `at` is the tag of the elements. */
static const uint8_t *split_dense(struct splitting *s, struct packed_column *elements,
                                  uint32_t count, const uint8_t *at)
{
    const size_t bytes = (size_t)count * PACKED_WIDTHS[*at];
    struct vector *to = &elements->values;

    if (bytes == 0 || (size_t)(s->end - at) <= bytes ||
        (elements->tag != *at && (s->err = adopt_tag(s->budget, elements, *at, 0)) != 0) ||
        (count > to->capacity - to->rows && (s->err = vector_reserve(to, count, 0)) != 0))
        return NULL;
    copy_bytes(to->fixed + (size_t)to->rows * to->width, at + 1, bytes);
    if (to->has_nulls)
        memset(to->nulls + to->rows, 0, count);
    to->rows += count;
    return at + 1 + bytes;
}

static const uint8_t *split_container(struct splitting *s, struct packed_column *column,
                                      const uint8_t *at, unsigned depth);

[[gnu::always_inline]] static inline const uint8_t *
split_next(struct splitting *s, struct packed_column *column, const uint8_t *at, unsigned depth)
{
    struct vector *to = &column->values;

    if (at == s->end)
        return NULL;
    const uint8_t tag = *at == PACKED_DENSE ? PACKED_ARRAY : *at;

    if (tag == PACKED_NULL)
        return (s->err = split_null(s->budget, column)) == 0 ? at + 1 : NULL;
    if ((tag != column->tag || to->rows == to->capacity) &&
        (s->err = prepare_column(s, column, at)) != 0)
        return NULL;
    if (tag == PACKED_STRING)
        return split_string(s, to, at);
    return packed_is_container(tag) ? split_container(s, column, at, depth)
                                    : split_fixed(s, to, at);
}

/* Whether the length and the name at `at` are those of the field. */
static inline bool has_name(const struct splitting *s, const struct packed_column *field,
                            const uint8_t *at)
{
    const size_t len = field->name_len;
    uint64_t given, own;

    if ((size_t)(s->end - at) <= len || *at != len)
        return false;
    for (size_t done = 0; done < len; done += sizeof own) {
        memcpy(&given, at + 1 + done, sizeof given);
        memcpy(&own, field->name + done, sizeof own);
        if ((given ^ own) << 8 * (sizeof own - MIN(len - done, sizeof own)) !=
            0) /* little-endian */
            return false;
    }
    return true;
}

/* Whether the field's label is at `at`. The slack of the value lets us read whole words. */
static inline bool has_label(const struct splitting *s, const struct packed_column *field,
                             const uint8_t *at)
{
    const struct packed_label *label = &field->label;

    return s->end - at >= label->len &&
           (((load_u64le(at) & label->masks[0]) ^ label->words[0]) |
            ((load_u64le(at + 8) & label->masks[1]) ^ label->words[1])) == 0;
}

[[gnu::always_inline]] static inline const uint8_t *
split_fields(struct splitting *s, struct packed_column *column, const uint8_t *at, unsigned depth)
{
    struct packed_column *const last = column->children + column->child_count;

    for (struct packed_column *field = column->children; at != NULL && field < last; field++) {
        struct vector *to = &field->values;

        if (has_label(s, field, at) && to->rows < to->capacity) {
            at += field->label.len - 1;
            at = to->width > 0 ? split_fixed(s, to, at) : split_string(s, to, at);
        } else {
            at = has_name(s, field, at) ? split_next(s, field, at + 1 + *at, depth + 1) : NULL;
        }
    }
    return at;
}

static inline void push_length(struct vector *lengths, uint32_t length)
{
    uint8_t *const to = lengths->fixed + lengths->rows * sizeof length;

    count_row(lengths);
    store_u32le(to, length);
}

[[gnu::always_inline]] static inline const uint8_t *
split_struct(struct splitting *s, struct packed_column *column, const uint8_t *at, unsigned depth)
{
    if (depth == TYPE_DEPTH_MAX || s->end - at < PACKED_HEAD_BYTES ||
        load_u32le(at + 1) != column->child_count)
        return NULL;
    push_length(&column->values, 1);
    return split_fields(s, column, at + PACKED_HEAD_BYTES, depth);
}

/* Like split_next, but a STRUCT costs no call. */
[[gnu::always_inline]] static inline const uint8_t *
split_element(struct splitting *s, struct packed_column *column, const uint8_t *at, unsigned depth)
{
    if (column->tag == PACKED_STRUCT && at < s->end && *at == PACKED_STRUCT &&
        column->values.rows < column->values.capacity)
        return split_struct(s, column, at, depth);
    return split_next(s, column, at, depth);
}

static const uint8_t *split_container(struct splitting *s, struct packed_column *column,
                                      const uint8_t *at, unsigned depth)
{
    struct packed_column *const first = column->children;
    const uint8_t tag = *at;
    const uint32_t count = load_u32le(at + 1);

    if (tag == PACKED_STRUCT)
        return split_struct(s, column, at, depth);
    if (depth == TYPE_DEPTH_MAX || s->end - at < PACKED_HEAD_BYTES)
        return NULL;
    push_length(&column->values, count);
    at += PACKED_HEAD_BYTES;
    if (tag == PACKED_DENSE)
        return split_dense(s, first, count, at);
    const uint32_t is_map = tag == PACKED_MAP; /* whose keys and values take turns */

    for (uint64_t i = 0; at != NULL && i < (uint64_t)count << is_map; i++)
        at = split_element(s, &first[i & is_map], at, depth + 1);
    return at;
}

int packed_split(struct packed_split *split, struct packed_column *root, struct slice value)
{
    if (value.len == 0)
        return split_null(split, root);
    struct splitting s = {.budget = split, .end = value.data + value.len};

    if (packed_is_value(value) && split_element(&s, root, value.data, 0) == s.end)
        return 0;
    return s.err != 0 ? s.err : TG_CORRUPT;
}

/* ---- Moving ---- */

/* Appends a row of `from` for each row of the STRUCT that has one, and a NULL for each other. */
static int spread(const struct packed_column *parent, const struct vector *from, struct vector *to)
{
    int err = 0;

    for (uint32_t row = 0, taken = 0; err == 0 && row < parent->values.rows;) {
        const uint32_t begin = row;

        while (row < parent->values.rows && length_at(parent, row) != 0)
            row++;
        if (row > begin) {
            err = vector_append_range(to, from, taken, row - begin);
            taken += row - begin;
        } else {
            err = vector_append_null(to);
            row++;
        }
    }
    return err;
}

/* `parent` is the column of which `to` is a field, and already has its rows; otherwise NULL. */
static int take_column(struct packed_split *split, const struct packed_column *parent,
                       struct packed_column *to, struct packed_column *from)
{
    const uint32_t rows = parent != NULL ? parent->values.rows : from->values.rows;
    int err = 0;

    if (parent != NULL &&
        !slice_equal(slice_of(to->name, to->name_len), slice_of(from->name, from->name_len)))
        return TG_CORRUPT;
    if (!charge_padding(split, to, rows - from->values.rows))
        return TG_TOO_LARGE;
    if (from->tag == PACKED_NULL) {
        for (uint32_t row = 0; err == 0 && row < rows; row++)
            err = split_null(split, to);
        return err;
    }
    if (from->tag != to->tag || from->child_count != to->child_count)
        return TG_CORRUPT;
    from->values.type = to->values.type; /* the tags agree, so only a length or precision differs */
    if (rows > from->values.rows) {
        err = spread(parent, &from->values, &to->values);
    } else {
        const struct vector empty = to->values;

        to->values = from->values;
        from->values = empty;
    }
    for (uint32_t i = 0; err == 0 && i < to->child_count; i++)
        err = take_column(split, to->tag == PACKED_STRUCT ? to : NULL, &to->children[i],
                          &from->children[i]);
    return err;
}

int packed_column_take(struct packed_split *split, struct packed_column *to,
                       struct packed_column *from)
{
    TG_CHECK(split->pads && to->values.rows == 0);
    return take_column(split, NULL, to, from);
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

/* The most bytes that the rows of a column take as packed values. */
static uint64_t joined_bytes_max(const struct packed_column *column)
{
    const struct vector *values = &column->values;
    const uint64_t rows = values->rows;

    if (column->child_count == 0)
        return values->bytes_len +
               rows * (values->width > 0 ? 1u + values->width : PACKED_HEAD_BYTES);
    const struct packed_column *first = column->children;
    uint64_t bytes = rows * (PACKED_HEAD_BYTES + 1);

    if (column->tag == PACKED_ARRAY && PACKED_WIDTHS[first->tag] > 0 && !first->values.has_nulls)
        return bytes + (uint64_t)first->values.rows * first->values.width; /* all are dense */
    for (const struct packed_column *child = first; child < first + column->child_count; child++) {
        bytes += joined_bytes_max(child);
        if (column->tag == PACKED_STRUCT)
            bytes += (uint64_t)child->values.rows * (1u + child->name_len);
    }
    return bytes;
}

static inline uint8_t *put_head(uint8_t *to, uint8_t tag, uint32_t count)
{
    *to = tag;
    store_u32le(to + 1, count);
    return to + PACKED_HEAD_BYTES;
}

static uint8_t *join_container(struct packed_join *join, struct packed_column *column, uint32_t row,
                               uint8_t *to);

/* Writes what follows the tag of a scalar that is not NULL. */
static inline uint8_t *join_scalar(const struct vector *values, uint32_t row, uint8_t *to)
{
    const size_t width = values->width;

    if (width > 0) {
        memcpy(to, vector_fixed(values, row), SHORT_BYTES);
        return to + width;
    }
    const struct slice text = vector_bytes(values, row);

    store_u32le(to, (uint32_t)text.len);
    to += sizeof(uint32_t);
    if (text.len > 0)
        copy_bytes(to, text.data, text.len);
    return to + text.len;
}

/* Writes the next row of a column, and returns the end of what it wrote. */
[[gnu::always_inline]] static inline uint8_t *join_next(struct packed_join *join,
                                                        struct packed_column *column, uint8_t *to)
{
    const uint32_t row = column->next++;

    if (column->child_count > 0)
        return join_container(join, column, row, to);
    if (column->tag == PACKED_NULL || vector_is_null(&column->values, row)) {
        *to = PACKED_NULL;
        return to + 1;
    }
    *to = column->tag;
    return join_scalar(&column->values, row, to + 1);
}

static uint8_t *join_dense(struct packed_column *elements, uint32_t count, uint8_t *to)
{
    const size_t bytes = (size_t)count * elements->values.width;

    to = put_head(to, PACKED_DENSE, count);
    *to++ = elements->tag;
    copy_bytes(to, vector_fixed(&elements->values, elements->next), bytes);
    elements->next += count;
    return to + bytes;
}

[[gnu::always_inline]] static inline uint8_t *join_fields(struct packed_join *join,
                                                          struct packed_column *column, uint8_t *to)
{
    struct packed_column *const end = column->children + column->child_count;

    to = put_head(to, PACKED_STRUCT, column->child_count);
    for (struct packed_column *field = column->children; field < end; field++) {
        const uint8_t name_len = field->name_len, label_len = field->label.len;

        if (label_len > 0 && !vector_is_null(&field->values, field->next)) {
            memcpy(to, field->label.words, sizeof field->label.words);
            to = join_scalar(&field->values, field->next++, to + label_len);
        } else {
            *to++ = name_len;
            copy_bytes(to, field->name, name_len);
            to = join_next(join, field, to + name_len);
        }
    }
    return to;
}

/* Like join_next, but a STRUCT costs no call. */
[[gnu::always_inline]] static inline uint8_t *
join_element(struct packed_join *join, struct packed_column *column, uint8_t *to)
{
    if (column->tag != PACKED_STRUCT || vector_is_null(&column->values, column->next))
        return join_next(join, column, to);
    column->next++;
    return join_fields(join, column, to);
}

/* Returns the end of the MAP at [start, end), which is earlier if it had a key twice. */
static uint8_t *check_keys(struct packed_join *join, uint8_t *start, const uint8_t *end)
{
    struct buf map = {.data = start, .len = (size_t)(end - start)};

    join->has_repeated_key |= packed_remove_repeated_keys(&map, 0);
    if (map.err != 0)
        join->err = map.err;
    return start + map.len;
}

static uint8_t *join_container(struct packed_join *join, struct packed_column *column, uint32_t row,
                               uint8_t *to)
{
    const uint32_t length = length_at(column, row);
    uint8_t *const start = to;

    if (vector_is_null(&column->values, row)) {
        skip_children(column, length);
        *to = PACKED_NULL;
        return to + 1;
    }
    if (column->tag == PACKED_STRUCT)
        return join_fields(join, column, to);
    if (column->tag == PACKED_ARRAY && are_dense(column->children, length))
        return join_dense(column->children, length, to);
    to = put_head(to, column->tag, length);
    struct packed_column *const first = column->children;
    const uint32_t is_map = column->tag == PACKED_MAP; /* whose keys and values take turns */

    for (uint32_t i = 0; i < length << is_map; i++)
        to = join_element(join, &first[i & is_map], to);
    return column->tag == PACKED_MAP && join->checks_keys ? check_keys(join, start, to) : to;
}

int packed_join(struct packed_join *join, struct packed_column *root, struct vector *out)
{
    const uint32_t rows = root->values.rows;
    const uint64_t end_max = out->bytes_len + joined_bytes_max(root);

    join->err = vector_reserve(out, rows, end_max - out->bytes_len);
    for (uint32_t row = 0; join->err == 0 && row < rows; row++) {
        uint8_t *const start = out->bytes + out->bytes_len;
        const size_t len = (size_t)(join_element(join, root, start) - start);

        if (*start == PACKED_NULL && !join->nulls_are_empty) {
            join->err = vector_push_null(out);
            continue;
        }
        out->bytes_len += *start == PACKED_NULL ? 0 : len;
        out->ends[out->rows] = (uint32_t)out->bytes_len;
        count_row(out);
    }
    TG_CHECK(out->bytes_len <= end_max);
    return join->err;
}
