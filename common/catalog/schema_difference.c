/* SPDX-License-Identifier: Apache-2.0 */
/* Columns are matched by id, so one that was dropped and added under the same name counts twice. */
#include "common/catalog/schema_difference.h"

#include <stdio.h>
#include <string.h>

#include "common/types/type_reshape.h"
#include "common/types/type_widen.h"

#define OTHERS_FORMAT ", and %u more"

struct description {
    char *text;
    uint32_t left_off;
};

/* `new_name` is NULL unless the column was renamed. */
static void add(struct description *d, const char *verb, const char *name, const char *new_name)
{
    const size_t len = strlen(d->text);
    const size_t room = SCHEMA_DIFFERENCE_BYTES - sizeof OTHERS_FORMAT "0000" - len;
    const int needed =
        snprintf(d->text + len, room, "%s%s column %s%s%s", len > 0 ? ", " : "", verb, name,
                 new_name != NULL ? " to " : "", new_name != NULL ? new_name : "");

    if ((size_t)needed >= room) {
        d->text[len] = '\0';
        d->left_off++;
    }
}

static bool texts_equal(const char *a, const char *b)
{
    return strcmp(a != NULL ? a : "", b != NULL ? b : "") == 0;
}

static bool is_modified(const struct schema_column *a, const struct schema_column *b)
{
    return !type_equal(a->type, b->type) || !type_tree_equal(a->tree, b->tree) ||
           a->nullable != b->nullable || a->default_kind != b->default_kind ||
           a->updates_now != b->updates_now || !texts_equal(a->default_text, b->default_text) ||
           !texts_equal(a->comment, b->comment);
}

void schema_difference_describe(const struct schema *old, const struct schema *new,
                                char text[SCHEMA_DIFFERENCE_BYTES])
{
    struct description d = {.text = text};

    text[0] = '\0';
    for (uint32_t i = 0; i < old->column_count; i++)
        if (schema_find_id(new, old->columns[i].id) < 0)
            add(&d, "dropped", old->columns[i].name, NULL);
    for (uint32_t i = 0; i < new->column_count; i++) {
        const struct schema_column *column = &new->columns[i];
        const int at = schema_find_id(old, column->id);

        if (at < 0) {
            add(&d, "added", column->name, NULL);
            continue;
        }
        if (strcmp(old->columns[at].name, column->name) != 0)
            add(&d, "renamed", old->columns[at].name, column->name);
        if (is_modified(&old->columns[at], column))
            add(&d, "modified", column->name, NULL);
    }
    if (d.left_off > 0)
        snprintf(text + strlen(text), SCHEMA_DIFFERENCE_BYTES - strlen(text), OTHERS_FORMAT,
                 d.left_off);
    if (text[0] == '\0')
        snprintf(text, SCHEMA_DIFFERENCE_BYTES, "altered the table's definition");
}
