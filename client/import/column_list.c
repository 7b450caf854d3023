/* SPDX-License-Identifier: Apache-2.0 */
/* Column names, and the definition of an inferred table. */
#include "client/import/column_list.h"

#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/model/schema.h"

int column_list_find(const struct column_list *list, struct slice name)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (ascii_equal_nocase(name, list->names[i]))
            return (int)i;
    return -1;
}

int column_list_add(struct column_list *list, struct slice name, struct tg_errmsg *msg)
{
    char text[NAME_BYTES + 1] = "";

    if (list->count == COLUMNS_MAX)
        return tg_fail(msg, TG_LIMIT, "more than %d columns", COLUMNS_MAX);
    snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.data);
    if (schema_check_name(text, msg) != 0)
        return TG_INVALID;
    if (strlen(text) != name.len)
        return tg_fail(msg, TG_INVALID, "column name '%s' contains a NUL byte", text);
    memcpy(list->names[list->count], text, NAME_BYTES);
    return (int)list->count++;
}

/* Prefers a column whose values a key can hold unchanged. */
static uint32_t sort_column(const struct column_list *list)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (!(list->types[i].classes & (VALUE_FLOAT | VALUE_DOCUMENT)) &&
            list->types[i].longest <= VARCHAR_LENGTH_MAX)
            return i;
    return 0;
}

int column_list_print_definition(const struct column_list *list, const char *key, struct buf *out,
                                 struct tg_errmsg *msg)
{
    uint32_t order[COLUMNS_MAX] = {0}; /* key columns must come first */
    bool is_key[COLUMNS_MAX] = {false};
    uint32_t keys = 0;

    if (list->count == 0)
        return tg_fail(msg, TG_INVALID,
                       "the input has no columns: it is empty, or its JSON rows are not objects");
    for (const char *at = key; at != NULL;) {
        size_t len = strcspn(at, ",");
        int index = column_list_find(list, slice_of(at, len));

        if (index < 0 || is_key[index])
            return tg_fail(msg, TG_INVALID, "key column \"%.*s\" is %s", (int)len, at,
                           index < 0 ? "not in the input" : "named twice");
        is_key[order[keys++] = (uint32_t)index] = true;
        at = at[len] == ',' ? at + len + 1 : NULL;
    }
    if (key == NULL)
        is_key[order[keys++] = sort_column(list)] = true;
    for (uint32_t i = 0, next = keys; i < list->count; i++)
        if (!is_key[i])
            order[next++] = i;
    for (uint32_t i = 0; i < list->count; i++) {
        buf_append_str(out, i == 0 ? " (\n    " : ",\n    ");
        ascii_backquote(list->names[order[i]], out);
        buf_append_u8(out, ' ');
        type_guess_print(&list->types[order[i]], i < keys, out);
    }
    buf_printf(out, "\n) %s KEY", key != NULL ? "UNIQUE" : "DUPLICATE");
    for (uint32_t i = 0; i < keys; i++) {
        buf_append_str(out, i == 0 ? "(" : ", ");
        ascii_backquote(list->names[order[i]], out);
    }
    buf_append_str(out, key != NULL ? ")" : ") DISTRIBUTED BY RANDOM");
    return 0;
}
