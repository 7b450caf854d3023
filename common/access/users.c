/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up users and evaluates their grants. */
#include "common/access/users.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/proto/msg_archive.h"

static bool is_sorted(void *record)
{
    const struct users *users = record;

    for (uint32_t i = 1; i < users->count; i++)
        if (strcmp(users->list[i - 1].name, users->list[i].name) >= 0)
            return false;
    return true;
}

RECORD_DEFINE(grant, GRANT_FIELDS, );
RECORD_DEFINE(user, USER_FIELDS, );
RECORD_DEFINE(users, USERS_FIELDS, .validate = is_sorted);

static int compare_name(const void *name, const void *user)
{
    return strcmp(name, ((const struct user *)user)->name);
}

const struct user *users_find(const struct users *users, const char *name)
{
    return users->count > 0
               ? bsearch(name, users->list, users->count, sizeof *users->list, compare_name)
               : NULL;
}

bool users_is_owner(const struct users *users, const char *name, const char *owner,
                    uint64_t made_us)
{
    if (strcmp(name, owner) != 0)
        return false;
    const struct user *user = users_find(users, name);
    return user == NULL || user->id <= made_us;
}

static bool covers(const char *granted, const char *name)
{
    return granted[0] == '\0' || strcmp(granted, name) == 0;
}

/* A NULL table collects the privileges on all tables of the database. */
static uint32_t collect(const struct users *users, const char *name, const char *db,
                        const char *table)
{
    const struct user *user = users_find(users, name);
    uint32_t held = strcmp(name, ROOT_USER) == 0 ? PRIV_ADMIN : 0;

    for (uint32_t i = 0; user != NULL && i < user->grant_count; i++) {
        const struct grant *grant = &user->grants[i];

        if (covers(grant->db, db) && (table == NULL || covers(grant->table, table)))
            held |= grant->privileges;
    }
    if (held & PRIV_ADMIN)
        return PRIV_ALL;
    return strcmp(db, SYSTEM_DB) == 0 ? 0 : held; /* the archive describes every table */
}

uint32_t users_privileges(const struct users *users, const char *name, const char *db,
                          const char *table)
{
    return collect(users, name, db, table);
}

bool users_allow(const struct users *users, const char *name, uint32_t need, const char *db,
                 const char *table)
{
    switch (need) {
    case NEED_NOTHING:
        return true;
    case NEED_LOGIN:
        return strcmp(name, ROOT_USER) == 0 || users_find(users, name) != NULL;
    case NEED_ANY:
        return collect(users, name, db, table[0] != '\0' ? table : NULL) != 0;
    case NEED_LOAD_IN_DB:
        return (collect(users, name, db, NULL) & PRIV_LOAD) != 0;
    default:
        return need != 0 && (collect(users, name, db, table) & need) == need;
    }
}

const char *privilege_name(uint32_t privilege)
{
    static const char *const names[] = {"SELECT_PRIV", "LOAD_PRIV", "ALTER_PRIV",
                                        "CREATE_PRIV", "DROP_PRIV", "ADMIN_PRIV"};

    return names[__builtin_ctz(privilege)];
}

const char *grant_describe(uint32_t privileges, const char *db, const char *table,
                           char text[GRANT_TEXT_BYTES])
{
    int len = 0;

    for (uint32_t bit = 1; bit < PRIV_ALL; bit <<= 1)
        if (privileges & bit)
            len += snprintf(text + len, (size_t)(GRANT_TEXT_BYTES - len), "%s%s",
                            len > 0 ? ", " : "", privilege_name(bit));
    if (privileges == PRIV_ADMIN)
        db = table = "";
    snprintf(text + len, (size_t)(GRANT_TEXT_BYTES - len), "%s ON %.64s.%.64s",
             len > 0 ? "" : "a privilege", db[0] != '\0' ? db : "*",
             table[0] != '\0' ? table : "*");
    return text;
}

int users_check(const struct users *users, const char *name, uint32_t need, const char *db,
                const char *table, struct tg_errmsg *msg)
{
    char text[GRANT_TEXT_BYTES];

    if (users_allow(users, name, need, db, table))
        return 0;
    if (strcmp(db, SYSTEM_DB) == 0)
        need = PRIV_ADMIN;
    if (need == NEED_LOAD_IN_DB)
        return tg_fail(msg, CAUSE_NO_PRIVILEGE,
                       "Access denied; user '%s' needs LOAD_PRIV on the transaction's tables in "
                       "database %s for this operation",
                       name, db);
    return tg_fail(msg, CAUSE_NO_PRIVILEGE, "Access denied; user '%s' needs %s for this operation",
                   name, grant_describe(need, db, table, text));
}

int users_check_new_name(const struct users *users, const char *name, uint32_t held, const char *db,
                         const char *table, struct tg_errmsg *msg)
{
    const uint32_t redefine = PRIV_CREATE | PRIV_DROP; /* as a view, which can have any rows */
    uint32_t need = PRIV_CREATE | (held & PRIV_LOAD);

    if ((held & (redefine | PRIV_LOAD)) == redefine &&
        !users_allow(users, name, PRIV_LOAD, db, table))
        need = redefine;
    return users_check(users, name, need, db, table, msg);
}
