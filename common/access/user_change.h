/* SPDX-License-Identifier: Apache-2.0 */
/* Changes to the table of users, as the Raft log stores them. Deterministic. */
#ifndef TG_COMMON_ACCESS_USER_CHANGE_H
#define TG_COMMON_ACCESS_USER_CHANGE_H

#include "common/access/users.h"

enum user_action { USER_CREATE, USER_SET_PASSWORD, USER_DROP, USER_GRANT, USER_REVOKE };

#define USER_CHANGE_FIELDS(F)                          \
    F(RANGE(enum user_action, 0, USER_REVOKE), action) \
    F(CHARS(NAME_BYTES), name)                         \
    F(BOOL, if_exists) /* or IF NOT EXISTS */          \
    F(RAW(struct password_hash), password)             \
    F(RECORD(grant), grant)                            \
    F(SINCE(2, CHARS(PASSWORD_SALTED_BYTES)), salted)
RECORD_DECLARE(user_change, USER_CHANGE_FIELDS);

/* Gives the table this version, which must be higher. After TG_INVALID, TG_EXISTS, TG_NOT_FOUND or
 * TG_TOO_LARGE, it is unchanged. Exits the process if memory runs out. */
int user_change_apply(struct users *users, const struct user_change *change, uint64_t version,
                      struct tg_errmsg *msg);

#endif
