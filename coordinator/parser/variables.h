/* SPDX-License-Identifier: Apache-2.0 */
/* The system variables of an SQL session (docs/reference/mysql.md). A value is accepted only if statements then
 * behave as it says, except for autocommit. Names ignore case. */
#ifndef TG_COORDINATOR_PARSER_VARIABLES_H
#define TG_COORDINATOR_PARSER_VARIABLES_H

#include "common/operation/result.h"
#include "common/proto/msg_sql.h"

/* Drivers choose their dialect by the version. Doris reports the same. */
#define VARIABLES_MYSQL_VERSION "5.7.99"

/* Gives a session without variables the defaults, and the values of user() and similar functions.
 * session->user must be set. */
void variables_init(struct sql_session *session, uint32_t connection_id);
/* Updates the variables that show the cluster's zone, which is as in struct table_zones. */
void variables_set_cluster_zone(struct sql_session *session, const char *zone);
void variables_copy(const struct sql_session *from, struct sql_session *to);
/* Frees the variables and keeps the rest. */
void variables_close(struct sql_session *session);

/* Returns NULL for an unknown variable. */
const char *variables_default(const char *name);
/* The variable must exist. */
uint64_t variables_number(const struct sql_session *session, const char *name);
/* The variable must exist; value may be NULL. Returns 0 or TG_INVALID. */
int variables_set(struct sql_session *session, const char *name, const char *value,
                  struct tg_errmsg *msg);

/* The result of SHOW VARIABLES LIKE pattern. */
void variables_show(const struct sql_session *session, const char *pattern, struct result *out);
/* The result of SHOW WARNINGS, given the messages, each followed by a NUL. */
void variables_show_warnings(struct slice messages, struct result *out);

#endif
