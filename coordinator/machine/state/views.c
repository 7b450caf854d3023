/* SPDX-License-Identifier: Apache-2.0 */
/* A sorted array for each database. */
#include "coordinator/machine/state/views.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

static int by_name(const void *name, const void *view)
{
    return strcmp(name, ((const struct view_def *)view)->name);
}

struct view_def *views_find(const struct database *db, const char *name)
{
    return db->view_count > 0 ? bsearch(name, db->views, db->view_count, sizeof *db->views, by_name)
                              : NULL;
}

void views_add(struct database *db, const struct view_def *view)
{
    uint32_t at = db->view_count;

    TG_CHECK(views_find(db, view->name) == NULL);
    db->views = tg_must_realloc(db->views, ++db->view_count * sizeof *db->views);
    for (; at > 0 && by_name(view->name, &db->views[at - 1]) < 0; at--)
        db->views[at] = db->views[at - 1];
    db->views[at] = *view;
}

static struct view_def take(struct database *db, const struct view_def *view)
{
    const struct view_def taken = *view;
    const size_t at = (size_t)(view - db->views);

    memmove(&db->views[at], &db->views[at + 1], (--db->view_count - at) * sizeof *view);
    return taken;
}

void views_drop(struct database *db, const struct view_def *view)
{
    struct view_def dropped = take(db, view);

    record_close(view_def_record, &dropped);
}

void views_rename(struct database *db, const char *name, const char new_name[NAME_BYTES])
{
    const struct view_def *view = views_find(db, name);

    TG_CHECK(view != NULL);
    struct view_def renamed = take(db, view);
    memcpy(renamed.name, new_name, sizeof renamed.name);
    views_add(db, &renamed);
}

void views_close(struct database *db)
{
    while (db->view_count > 0)
        record_close(view_def_record, &db->views[--db->view_count]);
    free(db->views);
    db->views = NULL;
}

bool views_are_sorted(const struct database *db)
{
    for (uint32_t i = 1; i < db->view_count; i++)
        if (by_name(db->views[i - 1].name, &db->views[i]) >= 0)
            return false;
    return true;
}

uint32_t views_count(const struct catalog *catalog)
{
    uint32_t count = 0;

    for (const struct database *db = catalog->databases_by_id; db != NULL; db = db->hh_id.next)
        count += db->view_count;
    return count;
}

uint64_t views_bytes(const struct database *db)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < db->view_count; i++) {
        const struct view_def *view = &db->views[i];

        bytes += sizeof *view + view->query.len + view->column_count * sizeof *view->columns +
                 (view->comment != NULL ? strlen(view->comment) : 0);
    }
    return bytes;
}

int views_fail_no_table(const char *name, struct tg_errmsg *msg)
{
    return tg_fail(msg, CAUSE_NOT_A_TABLE,
                   "'%s' is a view, not a table; read it with SELECT, change it with ALTER VIEW or "
                   "DROP VIEW, and write to its table",
                   name);
}

int views_fail_no_view(const char *name, bool is_table, struct tg_errmsg *msg)
{
    if (is_table)
        return tg_fail(msg, CAUSE_NOT_A_VIEW,
                       "'%s' is a table, not a view; use DROP TABLE or ALTER TABLE", name);
    return tg_fail(msg, CAUSE_UNKNOWN_TABLE, "Unknown table or view '%s'", name);
}
