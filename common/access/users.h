/* SPDX-License-Identifier: Apache-2.0 */
/* The table of users and their grants, and the access rules (docs/operate/security.md). Pure functions.
 *
 * root is not in the table: its password is configured, and it has every privilege. */
#ifndef TG_COMMON_ACCESS_USERS_H
#define TG_COMMON_ACCESS_USERS_H

#include "common/access/password.h"
#include "common/base/err.h"
#include "common/codec/record.h"
#include "common/types/ids.h"

#define ROOT_USER "root"

enum { USERS_MAX = 1000, GRANTS_PER_USER_MAX = 1000, GRANTS_MAX = 20000 };

/* The values are stored. */
enum privilege {
    PRIV_SELECT = 1 << 0,
    PRIV_LOAD = 1 << 1,
    PRIV_ALTER = 1 << 2,
    PRIV_CREATE = 1 << 3,
    PRIV_DROP = 1 << 4,
    PRIV_ADMIN = 1 << 5, /* only on *.*; implies the others */
    PRIV_ALL = (1 << 6) - 1,

    /* A "need" is what an operation requires: all of some privileges on its object, or one of the
     * following. Nobody meets a need of 0, not even root. */
    NEED_NOTHING = 1 << 16,
    NEED_LOGIN = 1 << 17,
    NEED_ANY = 1 << 18,       /* any privilege on the object, or on a table in it */
    NEED_LOAD_IN_DB = 1 << 19 /* PRIV_LOAD on any table of the database */
};

/* Objects are named, and need not exist. "" stands for all. */
#define GRANT_FIELDS(F)         \
    F(CHARS(NAME_BYTES), db)    \
    F(CHARS(NAME_BYTES), table) \
    F(RANGE(uint32_t, 0, PRIV_ALL), privileges)
RECORD_DECLARE(grant, GRANT_FIELDS);

#define USER_FIELDS(F)                                               \
    F(CHARS(NAME_BYTES), name)                                       \
    F(UINT(uint64_t), id) /* the timestamp of its creation */        \
    F(RAW(struct password_hash), password)                           \
    F(LIST(RECORD(grant), grant_count, GRANTS_PER_USER_MAX), grants) \
    F(SINCE(2, CHARS(PASSWORD_SALTED_BYTES)), salted) /* unless "", replaces `password` */
RECORD_DECLARE(user, USER_FIELDS);

/* The zero value is the empty table. */
#define USERS_FIELDS(F)                                                              \
    F(UINT(uint64_t), version)                    /* timestamp of the last change */ \
    F(LIST(RECORD(user), count, USERS_MAX), list) /* sorted by name */
RECORD_DECLARE(users, USERS_FIELDS);

/* Returns NULL for root and for an unknown user. */
const struct user *users_find(const struct users *users, const char *name);

/* Whether `name` is the user who, as `owner`, made something at a timestamp of the log. A user who was
 * created later under the same name is not. */
bool users_is_owner(const struct users *users, const char *name, const char *owner,
                    uint64_t made_us);

/* In these, table is "" for a whole database, and db is "" for the cluster. */
uint32_t users_privileges(const struct users *users, const char *name, const char *db,
                          const char *table);
bool users_allow(const struct users *users, const char *name, uint32_t need, const char *db,
                 const char *table);
/* Returns 0, or TG_REFUSED with a message that starts with "Access denied". */
int users_check(const struct users *users, const char *name, uint32_t need, const char *db,
                const char *table, struct tg_errmsg *msg);

/* The same, for moving a table or view on which the user holds `held` to the name db.table. Whoever
 * could choose its rows must be allowed to choose those under the new name. */
int users_check_new_name(const struct users *users, const char *name, uint32_t held, const char *db,
                         const char *table, struct tg_errmsg *msg);

/* "SELECT_PRIV", for a single privilege. */
const char *privilege_name(uint32_t privilege);

/* "SELECT_PRIV, LOAD_PRIV ON db.*", for messages. */
enum { GRANT_TEXT_BYTES = 256 };
const char *grant_describe(uint32_t privileges, const char *db, const char *table,
                           char text[GRANT_TEXT_BYTES]);

#endif
