/* SPDX-License-Identifier: Apache-2.0 */
/* Column names, and the definition of an inferred table. */
#include "client/import/column_list.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "common/catalog/feed_field.h"
#include "common/catalog/schema.h"
#include "common/catalog/table_comment.h"
#include "common/types/type_widen.h"
#include "formats/text/evolution.h"

#define HIDDEN_PREFIX "__DORIS_"

enum { INTEGER_KEY_VALUES_MIN = 1000 }; /* see may_need_fraction */

void column_list_close(struct column_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        free(list->comments[i]);
        free(list->declared[i]);
    }
    list->count = 0;
    memset(&list->index, 0, sizeof list->index);
}

/* ---- names ---- */

bool column_name_is_valid(struct slice name)
{
    char text[NAME_BYTES] = "";

    if (name.len == 0 || name.len >= sizeof text)
        return false;
    memcpy(text, name.data, name.len);
    return strlen(text) == name.len && schema_check_name(text, NULL) == 0;
}

static bool is_hidden(struct slice name)
{
    return name.len >= strlen(HIDDEN_PREFIX) &&
           ascii_equal_nocase(slice_of(name.data, strlen(HIDDEN_PREFIX)), HIDDEN_PREFIX);
}

bool column_name_is_reserved(struct slice name)
{
    return is_hidden(name) || feed_field_find(name) != FEED_FIELD_NONE;
}

/* Copies whole characters, with a space for each run of those that `out` cannot hold. */
static size_t copy_text(struct slice text, bool keep_controls, char *out, size_t size)
{
    size_t len = 0;

    for (size_t at = 0, n; at < text.len; at += n + (n == 0)) {
        n = utf8_char_len(text.data + at, text.len - at);
        if (len + n + (n == 0) >= size)
            break;
        if (n > 0 && text.data[at] != 0 && (keep_controls || !iscntrl(text.data[at]))) {
            memcpy(out + len, text.data + at, n);
            len += n;
        } else if (len > 0 && out[len - 1] != ' ') {
            out[len++] = ' ';
        }
    }
    out[len] = '\0';
    return len;
}

void column_name_derive(struct slice field, uint32_t number, char name[NAME_BYTES])
{
    char suffix[16] = "";

    if (number > 0)
        snprintf(suffix, sizeof suffix, "_%u", number);
    size_t len = copy_text(field, false, name, NAME_BYTES - strlen(suffix));
    while (len > 0 && name[len - 1] == ' ')
        len--;
    strcpy(name + len, suffix);
    if (is_hidden(slice_str(name)))
        memmove(name, name + 2, strlen(name) - 1);
    if (feed_field_find(slice_str(name)) != FEED_FIELD_NONE)
        strcat(name, "_");
    if (name[0] == '\0')
        strcpy(name, "_");
}

int column_list_find(const struct column_list *list, struct slice name)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (ascii_equal_nocase(name, list->names[i]))
            return (int)i;
    return -1;
}

/* The number with which column_name_derive gives this name, or -1. */
static long derived_number(struct slice field, const char *name)
{
    const char *suffix = strrchr(name, '_');
    const uint32_t numbers[] = {0, suffix != NULL ? (uint32_t)strtoul(suffix + 1, NULL, 10) : 0};
    char derived[NAME_BYTES];

    for (size_t i = 0; i < 2; i++) {
        column_name_derive(field, numbers[i], derived);
        if (strcmp(derived, name) == 0)
            return numbers[i];
    }
    return -1;
}

/* Prefers the exact name, then a column that was renamed, then the name in another case. Fields of
 * the same name got rising numbers. An unrelated column may have a valid name as its comment. */
int column_list_match(const struct column_list *list, struct slice field, const bool *taken)
{
    char comment[SCHEMA_COMMENT_MAX];
    int named = column_list_find(list, field), renamed = -1;
    long lowest = 0;

    if (named >= 0 && taken != NULL && taken[named])
        named = -1;
    if (named >= 0 && slice_equal_str(field, list->names[named]))
        return named;
    copy_text(field, true, comment, sizeof comment);
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->comments[i] == NULL || (taken != NULL && taken[i]) ||
            strcmp(list->comments[i], comment) != 0)
            continue;
        long number = derived_number(field, list->names[i]);
        if ((number >= 0 || !column_name_is_valid(field)) && (renamed < 0 || number < lowest)) {
            renamed = (int)i;
            lowest = number;
        }
    }
    return renamed >= 0 ? renamed : named;
}

int column_list_add(struct column_list *list, struct slice name, struct slice comment,
                    struct tg_errmsg *msg)
{
    char text[SCHEMA_COMMENT_MAX];

    if (list->count == COLUMNS_MAX)
        return tg_fail(msg, TG_LIMIT, "more than %d columns", COLUMNS_MAX);
    if (!column_name_is_valid(name))
        return tg_fail(msg, TG_INVALID, "\"%.*s\" is not a valid column name", (int)name.len,
                       (const char *)name.data);
    copy_text(name, true, list->names[list->count], NAME_BYTES);
    name_index_add(&list->index, name);
    list->comments[list->count] = list->declared[list->count] = NULL;
    if (copy_text(comment, true, text, sizeof text) > 0)
        list->comments[list->count] = tg_must_strdup(text);
    return (int)list->count++;
}

/* ---- the definition ---- */

/* Returns the number of columns in `key`, whose indexes it stores in `order` and marks in `is_key`. */
static int read_key(const struct column_list *list, const char *key, uint32_t *order, bool *is_key,
                    struct tg_errmsg *msg)
{
    int keys = 0;

    for (const char *at = key; at != NULL;) {
        size_t len = strcspn(at, ",");
        int index = column_list_match(list, slice_of(at, len), NULL);

        if (index < 0 || is_key[index])
            return tg_fail(msg, TG_INVALID, "key column \"%.*s\" is %s", (int)len, at,
                           index < 0 ? "not in the input" : "named twice");
        is_key[order[keys++] = (uint32_t)index] = true;
        at = at[len] == ',' ? at + len + 1 : NULL;
    }
    return keys;
}

bool column_list_has_key(const struct column_list *list, const char *key)
{
    uint32_t order[COLUMNS_MAX];
    bool is_key[COLUMNS_MAX] = {false};

    return read_key(list, key, order, is_key, NULL) == (int)list->unique_keys &&
           memchr(is_key, 0, list->unique_keys) == NULL;
}

void column_list_leave_out_empty(struct column_list *list, uint32_t first,
                                 const struct table_layout *layout)
{
    uint32_t order[COLUMNS_MAX];
    bool is_named[COLUMNS_MAX] = {false};
    const int day = layout->partition_by != NULL
                        ? column_list_match(list, slice_str(layout->partition_by), NULL)
                        : -1;

    (void)read_key(list, layout->key, order, is_named, NULL); /* the definition reports errors */
    if (day >= 0)
        is_named[day] = true;
    for (uint32_t i = first; i < list->count; i++)
        list->is_left_out[i] =
            list->types[i].values == 0 && !is_named[i] && !list->is_positional[i];
}

/* Whether the name is "id", or ends in it as order_id and orderId do. */
static bool is_named_id(const char *name)
{
    const size_t len = strlen(name);

    if (len < 2 || !ascii_equal_nocase(slice_str(name + len - 2), "id"))
        return false;
    const unsigned char before = len > 2 ? (unsigned char)name[len - 3] : '_';
    return !isalpha(before) || (islower(before) && name[len - 2] == 'I');
}

/* Whether later files may need more digits after the point, which a key cannot get. A few integers do not
 * show that a column has only integers: 10 may be a price. */
static bool may_need_fraction(const struct column_list *list, uint32_t index,
                              struct column_type type)
{
    if (!type_is_exact_number(type))
        return false;
    return type.scale > 0 ||
           (list->types[index].values < INTEGER_KEY_VALUES_MIN && !is_named_id(list->names[index]));
}

/* The first column that keeps its type as a key, apart from STRING becoming VARCHAR. Returns list->count if
 * there is none, and otherwise sets *key. Long fractions count as a DECIMAL here, so that the order of the
 * columns does not depend on the length of a fraction. */
static uint32_t find_sortable(const struct column_list *list, bool keep_markers,
                              struct column_type *key)
{
    for (uint32_t i = 0; i < list->count; i++) {
        struct column_type value;

        if (list->is_left_out[i] ||
            type_guess_choose(&list->types[i], ROLE_VALUE, keep_markers, &value, NULL) != 0 ||
            type_guess_choose(&list->types[i], ROLE_SORT_KEY, keep_markers, key, NULL) != 0)
            continue;
        const bool has_long_fractions =
            value.kind == TYPE_DOUBLE && key->kind == TYPE_DECIMAL && !list->types[i].has_float;
        if (key->kind == value.kind || value.kind == TYPE_STRING || has_long_fractions)
            return i;
    }
    return list->count;
}

/* Returns list->count if no column is sortable, or if that one may have to widen. */
static uint32_t sort_column(const struct column_list *list, bool keep_markers)
{
    struct column_type key;
    const uint32_t column = find_sortable(list, keep_markers, &key);

    return column < list->count && !may_need_fraction(list, column, key) ? column : list->count;
}

bool column_list_find_roles(const struct column_list *list, const struct table_layout *layout,
                            enum column_role *roles)
{
    uint32_t order[COLUMNS_MAX];
    bool is_key[COLUMNS_MAX] = {false};
    struct column_type key;
    const uint32_t sorted = find_sortable(list, false, &key);

    (void)read_key(list, layout->key, order, is_key, NULL); /* the definition reports errors */
    for (uint32_t i = 0; i < list->count; i++)
        roles[i] = is_key[i]                            ? ROLE_UNIQUE_KEY
                   : layout->key == NULL && i <= sorted ? ROLE_SORT_KEY
                                                        : ROLE_VALUE;
    return layout->key != NULL || sorted == list->count || key.scale > 0 ||
           !may_need_fraction(list, sorted, key);
}

bool column_list_needs_more_values(const struct column_list *list, uint32_t column,
                                   bool leaves_out_empty)
{
    const struct column_type type = list->types[column].declared;

    for (uint32_t i = 0; i < column; i++)
        if ((!leaves_out_empty || list->types[i].values > 0) && list->types[i].declared.kind != 0 &&
            type_can_be_key(list->types[i].declared))
            return false; /* sort_column ends there */
    return type.scale == 0 && may_need_fraction(list, column, type);
}

static void print_comment(const char *text, struct buf *out)
{
    buf_append_str(out, " COMMENT '");
    for (; *text != '\0'; text++) {
        if (strchr("'\\\n\r", *text) != NULL)
            buf_append_u8(out, '\\');
        buf_append_u8(out, (uint8_t)(*text == '\n' ? 'n' : *text == '\r' ? 'r' : *text));
    }
    buf_append_u8(out, '\'');
}

bool column_list_lacks_types(const struct column_list *list)
{
    bool has_untyped = false;

    for (uint32_t i = 0; i < list->count; i++) {
        if (list->types[i].values > 0)
            return false;
        has_untyped |= list->types[i].declared.kind == 0;
    }
    return has_untyped;
}

bool column_list_has_instants(const struct column_list *list)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (!list->is_left_out[i] &&
            (type_guess_is_instant(&list->types[i]) || list->types[i].has_nested_instants))
            return true;
    return false;
}

int column_list_print_column(const struct column_list *list, uint32_t column, enum column_role role,
                             bool keep_markers, struct buf *out, struct tg_errmsg *msg)
{
    struct column_type type;
    const int err = type_guess_choose(&list->types[column], role, keep_markers, &type, msg);

    if (err != 0)
        return err;
    ascii_backquote(list->names[column], out);
    buf_append_u8(out, ' ');
    if (type_is_nested(type) || list->types[column].is_declared_uuid)
        buf_append_str(out, list->declared[column]);
    else if (type.kind == TYPE_DATETIME && type_guess_is_instant(&list->types[column]))
        column_print_timestamp(type.scale, out);
    else
        type_print_name(type, out);
    if (list->comments[column] != NULL)
        print_comment(list->comments[column], out);
    return 0;
}

static void print_daily_partitions(const char *column, struct buf *out)
{
    buf_append_str(out, "\nAUTO PARTITION BY RANGE(date_trunc(");
    ascii_backquote(column, out);
    buf_append_str(out, ", 'day'))");
}

bool column_list_has_daily_partitions(const struct column_list *list, const char *field)
{
    const int column = column_list_match(list, slice_str(field), NULL);

    return column >= 0 && strcmp(list->names[column], list->daily_column) == 0;
}

/* Returns the index of the partition column, or list->count if the layout has none. `is_key` marks the
 * columns of its UNIQUE key. */
static int find_partition_column(const struct column_list *list, const struct table_layout *layout,
                                 const bool *is_key, bool keep_markers, struct tg_errmsg *msg)
{
    const char *name = layout->partition_by;
    const enum column_role role = layout->key != NULL ? ROLE_UNIQUE_KEY : ROLE_VALUE;
    struct column_type type;

    if (name == NULL)
        return (int)list->count;
    const int column = column_list_match(list, slice_str(name), NULL);
    if (column < 0)
        return tg_fail(msg, TG_INVALID, "partition column \"%s\" is not in the input", name);
    if (layout->key != NULL && !is_key[column])
        return tg_fail(msg, TG_INVALID,
                       "partition column \"%s\" is not part of the key, so a key could have a row "
                       "in each day; add it to --key, or omit one of the two flags",
                       name);
    if (type_guess_choose(&list->types[column], role, keep_markers, &type, NULL) != 0 ||
        (type.kind != TYPE_DATE && type.kind != TYPE_DATETIME))
        return tg_fail(msg, TG_INVALID,
                       "partition column \"%s\" needs a date or a time in each row, written alike, "
                       "as in 2026-01-31; correct the input, or name another column",
                       name);
    return column;
}

/* Appends the indexes of the other columns of the table to those of its `keys`. Returns their total. */
static uint32_t order_columns(const struct column_list *list, const bool *is_key, uint32_t keys,
                              uint32_t *order)
{
    uint32_t count = keys;

    for (uint32_t i = 0; i < list->count; i++)
        if (!is_key[i] && !list->is_left_out[i])
            order[count++] = i;
    return count;
}

/* Appends the table's comment if a file without a header cannot be loaded by position. */
static void print_reordering(const uint32_t *order, uint32_t count, struct buf *out)
{
    bool is_sorted = true;

    for (uint32_t i = 1; i < count; i++)
        is_sorted &= order[i - 1] < order[i];
    if (!is_sorted)
        print_comment(TABLE_COMMENT_REORDERED "moved the key to the front", out);
    else if (order[count - 1] >= count)
        print_comment(TABLE_COMMENT_REORDERED "left out columns without values", out);
}

int column_list_print_definition(const struct column_list *list, const struct table_layout *layout,
                                 bool keep_markers, struct buf *out, struct tg_errmsg *msg)
{
    const char *key = layout->key;
    const enum column_role key_role = key != NULL ? ROLE_UNIQUE_KEY : ROLE_SORT_KEY;
    uint32_t order[COLUMNS_MAX] = {0}; /* key columns must come first */
    bool is_key[COLUMNS_MAX] = {false};

    if (list->count == 0)
        return tg_fail(msg, TG_INVALID,
                       "the input has no columns: it is empty, or its JSON rows are not objects");
    int keys = read_key(list, key, order, is_key, msg);
    if (keys < 0)
        return keys;
    const int day = find_partition_column(list, layout, is_key, keep_markers, msg);
    if (day < 0)
        return day;
    if (key == NULL && (order[0] = sort_column(list, keep_markers)) < list->count)
        is_key[order[keys++]] = true;
    const uint32_t count = order_columns(list, is_key, (uint32_t)keys, order);
    if (count == 0 || column_list_lacks_types(list))
        return tg_fail(msg, TG_INVALID,
                       "no column has a value, so their types are unknown; begin with an input "
                       "that has values, or use CREATE TABLE");
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t column = order[i];

        buf_append_str(out, i == 0 ? " (\n    " : ",\n    ");
        if (column_list_print_column(list, column, is_key[column] ? key_role : ROLE_VALUE,
                                     keep_markers, out, msg) != 0)
            return tg_wrap(msg, TG_INVALID,
                           "column \"%s\" needs a type that you choose with CREATE TABLE",
                           list->names[column]);
        if (column == (uint32_t)day) /* no partition takes NULL */
            buf_append_str(out, " NOT NULL");
    }
    buf_printf(out, "\n) %s KEY(", key != NULL ? "UNIQUE" : "DUPLICATE");
    for (int i = 0; i < keys; i++) {
        buf_append_str(out, i == 0 ? "" : ", ");
        ascii_backquote(list->names[order[i]], out);
    }
    buf_append_u8(out, ')');
    print_reordering(order, count, out);
    if (layout->partition_by != NULL) {
        print_daily_partitions(list->names[day], out);
        buf_append_str(out, " ()");
    }
    buf_append_str(out, key != NULL ? "" : " DISTRIBUTED BY RANDOM");
    return 0;
}
