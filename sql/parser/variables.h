/* SPDX-License-Identifier: Apache-2.0 */
/* The system and user variables of an SQL session (docs/reference/mysql.md). A value is accepted only if
 * statements then behave as it says, or if it cannot change their results. Names ignore case.
 *
 * session->variables is sent with every statement, so it holds only what differs from the defaults: changed
 * system variables, user variables as "@name", and the values of functions as "name()". */
#ifndef TG_SQL_PARSER_VARIABLES_H
#define TG_SQL_PARSER_VARIABLES_H

#include "common/operation/result.h"
#include "common/proto/msg_sql.h"

/* Drivers choose their dialect by the version. Doris reports the same. */
#define VARIABLES_MYSQL_VERSION "5.7.99"
/* The version that Tidegate is compatible with. Doris's tools look for it. */
#define VARIABLES_DORIS_VERSION "doris-3.0.8"
#define VARIABLES_VERSION_COMMENT \
    "Tidegate " TIDEGATE_VERSION ", compatible with Doris version " VARIABLES_DORIS_VERSION
/* The prefix of the stored values that SHOW STATUS lists. */
#define VARIABLES_STATUS "status."

/* Of what a session stores. The rest of SQL_VARIABLES_MAX is for variables_add_named(). */
enum { VARIABLES_STORED_MAX = 160, VARIABLES_BYTES_MAX = 65536 };

/* Gives a session without variables the defaults, and the values of user() and similar functions.
 * session->user must be set. */
void variables_init(struct sql_session *session, uint32_t connection_id);
/* Updates the variables that show the cluster's zone, which is as in struct table_zones. */
void variables_set_cluster_zone(struct sql_session *session, const char *zone);
void variables_copy(const struct sql_session *from, struct sql_session *to);
/* Frees the variables and keeps the rest. */
void variables_close(struct sql_session *session);
size_t variables_bytes(const struct sql_session *session);
/* Adds the system variables that a statement names to its copy of the session, because a participant does
 * not know their defaults. Returns 0 or TG_TOO_LARGE. */
int variables_add_named(struct sql_session *session, struct slice text, struct tg_errmsg *msg);

/* Returns NULL for an unknown variable. */
const char *variables_default(const char *name);
/* Whether it is a system variable that has no effect. */
bool variables_is_unused(const char *name);
/* For these two, the system variable must exist. */
const char *variables_text(const struct sql_session *session, const char *name);
uint64_t variables_number(const struct sql_session *session, const char *name);
bool variables_has_mode(const struct sql_session *session, const char *mode);
/* How long a statement may run; UINT64_MAX for no limit. */
uint64_t variables_time_limit_ms(const struct sql_session *session, bool is_select,
                                 bool writes_rows);

/* The system variable must exist; value may be NULL. Returns 0, TG_INVALID or TG_TOO_LARGE. After the last,
 * the session must be discarded, so assign to a copy. */
int variables_set(struct sql_session *session, const char *name, const char *value,
                  struct tg_errmsg *msg);
/* The same for "@name". A number is written as a literal of its type: 1, -1.5 or 1.5e0. */
int variables_set_user(struct sql_session *session, const char *name, const char *value,
                       bool is_numeric, struct tg_errmsg *msg);
/* The warning, to follow the name, that an assignment to the variable gives; or NULL. */
const char *variables_remark(const struct sql_session *session, const char *name);
/* These store a value that the server provides, without checks. */
void variables_store(struct sql_session *session, const char *name, const char *value);
void variables_store_number(struct sql_session *session, const char *name, int64_t value);

/* The results of SHOW VARIABLES and SHOW STATUS LIKE pattern. */
void variables_show(const struct sql_session *session, const char *pattern, bool is_global,
                    struct result *out);
void variables_show_status(const struct sql_session *session, const char *pattern,
                           struct result *out);

#endif
