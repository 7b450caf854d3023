/* SPDX-License-Identifier: Apache-2.0 */
/* Assigns the result of the SELECT of a SET statement to its variables. No I/O. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_SET_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_SET_H

#include "common/proto/msg_sql.h"
#include "sql/parser/session_statement.h"

/* The result. Initially zero. */
struct mysql_values {
    uint8_t kinds[SESSION_ASSIGNMENTS_MAX];
    struct buf rows; /* truncated once they cannot be valid values */
};

void mysql_values_columns(struct mysql_values *values, const struct sql_column *columns,
                          uint32_t count);
void mysql_values_rows(struct mysql_values *values, struct slice rows);
void mysql_values_close(struct mysql_values *values);
/* Returns 0, TG_INVALID or TG_TOO_LARGE. After an error, `to` must be discarded. */
int mysql_values_assign(const struct mysql_values *values,
                        const struct session_statement *statement, struct sql_session *to,
                        struct tg_errmsg *msg);

#endif
