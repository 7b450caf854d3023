/* SPDX-License-Identifier: Apache-2.0 */
/* Most reads need no search, because their time is not before the object's name_reused_us. */
#include "coordinator/machine/state/name_history.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/search.h"
#include "common/base/time_text.h"

RECORD_DEFINE(name_change, NAME_CHANGE_FIELDS, );
RECORD_DEFINE(name_history, NAME_HISTORY_FIELDS, );

uint32_t name_history_seek(const struct name_history *history, uint64_t us)
{
    uint32_t at;

    BINARY_SEARCH(at, history->count, history->list[at].time_us <= us);
    return at;
}

/* `db` is NULL for the name of a database. */
static int check(const struct name_history *history, const struct database *db, const char *name,
                 uint64_t id, uint64_t us, struct tg_errmsg *msg)
{
    const char *kind = db != NULL ? "table or view" : "database";
    uint64_t until_us = db != NULL ? db->names_forgotten_us : history->forgotten_us;
    const bool is_forgotten = us < until_us;
    char requested[TIME_TEXT_SIZE], until[TIME_TEXT_SIZE];

    for (uint32_t i = name_history_seek(history, us); i < history->count && us >= until_us; i++) {
        const struct name_change *change = &history->list[i];

        if (change->db != (db != NULL ? db->id : 0) || strcmp(change->from, name) != 0)
            continue;
        if (id != 0 && change->id == id)
            return 0;
        until_us = change->time_us;
    }
    if (us >= until_us)
        return 0;
    time_text_print(us, requested);
    time_text_print(until_us, until);
    return tg_fail(
        msg, CAUSE_NAME_REUSED,
        "could not read '%s' as of %s: the name %s another %s until %s; use a later time "
        "or a new transaction, or a savepoint",
        name, requested, is_forgotten ? "may have meant" : "meant", kind, until);
}

int name_history_check_db(const struct name_history *history, const struct database *db,
                          uint64_t us, struct tg_errmsg *msg)
{
    return us < db->name_reused_us ? check(history, NULL, db->name, db->id, us, msg) : 0;
}

int name_history_check(const struct name_history *history, const struct database *db,
                       const char *name, uint64_t us, struct tg_errmsg *msg)
{
    const struct table *table = catalog_table(db, name);
    const int err = name_history_check_db(history, db, us, msg);

    if (err != 0 || (table != NULL && us >= table->name_reused_us))
        return err;
    return check(history, db, name, table != NULL ? table->id : 0, us, msg);
}

static void forget(struct name_history *history, const struct catalog *catalog, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct name_change *change = &history->list[i];
        struct database *db = catalog_stored_database(catalog, change->db);

        if (change->db == 0)
            history->forgotten_us = change->time_us;
        else if (db != NULL)
            db->names_forgotten_us = change->time_us;
    }
    history->count -= count;
    memmove(history->list, history->list + count, history->count * sizeof *history->list);
}

void name_history_add(struct name_history *history, const struct catalog *catalog,
                      const struct name_change *change)
{
    if (history->count == NAME_CHANGES_MAX)
        forget(history, catalog, NAME_CHANGES_MAX - NAME_CHANGES_KEPT);
    history->list = tg_must_reallocarray(history->list, history->count + 1u, sizeof *change);
    history->list[history->count++] = *change;
}
