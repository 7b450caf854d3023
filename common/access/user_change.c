/* SPDX-License-Identifier: Apache-2.0 */
/* CREATE, ALTER and DROP USER, GRANT and REVOKE. */
#include "common/access/user_change.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

RECORD_DEFINE(user_change, USER_CHANGE_FIELDS, );

/* Excludes SYSTEM_USER, and the characters that end a name in HTTP credentials. */
static bool is_valid_name(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("_-.", *c) == NULL)
            return false;
    return isalpha((unsigned char)name[0]);
}

static int add_user(struct users *users, const struct user_change *change, uint64_t id,
                    struct tg_errmsg *msg)
{
    if (!is_valid_name(change->name))
        return tg_fail(msg, TG_INVALID,
                       "a user name must start with a letter, and have only letters, digits, '_', "
                       "'-' and '.'");
    if (users->count == USERS_MAX)
        return tg_fail(msg, TG_TOO_LARGE, "too many users (limit %d); drop one", USERS_MAX);
    struct user *list = tg_must_reallocarray(users->list, users->count + 1, sizeof *list);
    uint32_t at = users->count++;
    for (; at > 0 && strcmp(list[at - 1].name, change->name) > 0; at--)
        list[at] = list[at - 1];
    list[at] = (struct user){.id = id, .password = change->password};
    memcpy(list[at].name, change->name, NAME_BYTES);
    memcpy(list[at].salted, change->salted, sizeof change->salted);
    users->list = list;
    return 0;
}

static void remove_user(struct users *users, struct user *user)
{
    record_close(user_record, user);
    users->count--;
    memmove(user, user + 1, (size_t)(users->list + users->count - user) * sizeof *user);
}

static struct grant *find_grant(const struct user *user, const struct grant *object)
{
    for (uint32_t i = 0; i < user->grant_count; i++)
        if (strcmp(user->grants[i].db, object->db) == 0 &&
            strcmp(user->grants[i].table, object->table) == 0)
            return &user->grants[i];
    return NULL;
}

static int add_grant(const struct users *users, struct user *user, const struct grant *added,
                     struct tg_errmsg *msg)
{
    struct grant *grant = find_grant(user, added);
    uint32_t total = 0;

    if (added->db[0] != '\0' && (added->privileges & PRIV_ADMIN))
        return tg_fail(msg, TG_INVALID, "ADMIN_PRIV can only be granted ON *.*");
    if (grant != NULL) {
        grant->privileges |= added->privileges;
        return 0;
    }
    for (uint32_t i = 0; i < users->count; i++)
        total += users->list[i].grant_count;
    if (user->grant_count == GRANTS_PER_USER_MAX || total >= GRANTS_MAX)
        return tg_fail(msg, TG_TOO_LARGE,
                       "too many grants (limits: %d per user, %d in total); grant on databases "
                       "instead of tables",
                       GRANTS_PER_USER_MAX, GRANTS_MAX);
    grant = tg_must_reallocarray(user->grants, user->grant_count + 1, sizeof *grant);
    user->grants = grant;
    user->grants[user->grant_count++] = *added;
    return 0;
}

/* Revoking nothing is an error, because a wider grant may still give the access. */
static int remove_grant(struct user *user, const struct grant *removed, struct tg_errmsg *msg)
{
    struct grant *grant = find_grant(user, removed);

    if (grant == NULL || (grant->privileges & removed->privileges) == 0)
        return tg_fail(
            msg, TG_NOT_FOUND,
            "There is no such grant defined for user '%s'; name the object as SHOW GRANTS does",
            user->name);
    grant->privileges &= ~removed->privileges;
    if (grant->privileges == 0)
        *grant = user->grants[--user->grant_count];
    return 0;
}

static int change_user(struct users *users, struct user *user, const struct user_change *change,
                       struct tg_errmsg *msg)
{
    switch (change->action) {
    case USER_CREATE:
        return change->if_exists ? 0
                                 : tg_fail(msg, TG_EXISTS, "user %s already exists", user->name);
    case USER_SET_PASSWORD:
        user->password = change->password;
        memcpy(user->salted, change->salted, sizeof user->salted);
        return 0;
    case USER_DROP:
        remove_user(users, user);
        return 0;
    case USER_GRANT:
        return add_grant(users, user, &change->grant, msg);
    case USER_REVOKE:
        return remove_grant(user, &change->grant, msg);
    }
    TG_NOT_REACHED();
}

int user_change_apply(struct users *users, const struct user_change *change, uint64_t version,
                      struct tg_errmsg *msg)
{
    const struct user *user = users_find(users, change->name);
    int err = 0;

    if (strcmp(change->name, ROOT_USER) == 0)
        err = tg_fail(
            msg, TG_INVALID,
            "root is built in and has every privilege; its password is the option root_password");
    else if (user != NULL)
        err = change_user(users, &users->list[user - users->list], change, msg);
    else if (change->action == USER_CREATE)
        err = add_user(users, change, version, msg);
    else if (!change->if_exists)
        err = tg_fail(msg, TG_NOT_FOUND, "Unknown user '%s'", change->name);
    if (err == 0)
        users->version = version;
    return err;
}
