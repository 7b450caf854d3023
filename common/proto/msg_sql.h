/* SPDX-License-Identifier: Apache-2.0 */
/* A coordinator runs a SELECT, INSERT or DELETE on a participant and pulls its result.
 *
 * MSG_SQL_OPEN starts the statement and is also its first fetch. Each fetch is answered within
 * SQL_FETCH_WAIT_MS, possibly without rows. Nothing is sent twice: a failed call ends the statement.
 * The participant forgets a statement after its last reply, MSG_SQL_CLOSE or SQL_IDLE_MS. */
#ifndef TG_COMMON_PROTO_MSG_SQL_H
#define TG_COMMON_PROTO_MSG_SQL_H

#include "common/base/uuid.h"
#include "common/proto/msg_query.h"
#include "common/types/types.h"

enum {
    SQL_FETCH_WAIT_MS = 2000,
    SQL_IDLE_MS = 60000,
    SQL_VARIABLES_MAX = 256,
    SQL_VARIABLE_BYTES_MAX = 4096,
    SQL_COLUMN_NAME_BYTES = 257,
    SQL_COLUMNS_MAX = 4096
};

enum sql_encoding {
    SQL_ROWS_JSON, /* each row is a comma and a JSON array */
    SQL_ROWS_MYSQL /* each row is a u32le length and the payload of a text protocol row */
};

/* The value of @@name. A name such as "user()" gives the value of that function instead. */
#define SQL_VARIABLE_FIELDS(F)                                      \
    F(CHARS(NAME_BYTES), name)                                      \
    F(TEXT(SQL_VARIABLE_BYTES_MAX), value) /* NULL is SQL's NULL */ \
    F(BOOL, is_number)
RECORD_DECLARE(sql_variable, SQL_VARIABLE_FIELDS);

#define SQL_SESSION_FIELDS(F)                                                     \
    F(CHARS(NAME_BYTES), db) /* the default database and DATABASE(); may be "" */ \
    F(CHARS(NAME_BYTES), user)                                                    \
    F(CHARS(NAME_BYTES), time_zone) /* "" unless the client chose one */          \
    F(UINT(uint64_t), select_limit) /* of a SELECT without LIMIT; 0 for none */   \
    F(RANGE(enum sql_encoding, 0, SQL_ROWS_MYSQL), encoding)                      \
    F(LIST(RECORD(sql_variable), variable_count, SQL_VARIABLES_MAX), variables)   \
    F(ADDED(CHARS(NAME_BYTES)), cluster_zone) /* as in struct table_zones */
RECORD_DECLARE(sql_session, SQL_SESSION_FIELDS);

#define MSG_SQL_OPEN_FIELDS(F)                                        \
    F(CHARS(UUID_TEXT_SIZE), id) /* random; also the default label */ \
    F(RECORD(sql_session), session)                                   \
    F(BUF(QUERY_TEXT_MAX), text)
MESSAGE_DECLARE(msg_sql_open, MSG_SQL_OPEN_FIELDS);

/* MSG_SQL_FETCH and MSG_SQL_CLOSE. */
#define MSG_SQL_CURSOR_FIELDS(F) F(CHARS(UUID_TEXT_SIZE), id)
MESSAGE_DECLARE(msg_sql_cursor, MSG_SQL_CURSOR_FIELDS);

/* A name and the fields of a struct column_type. */
#define SQL_COLUMN_FIELDS(F)                   \
    F(CHARS(SQL_COLUMN_NAME_BYTES), name)      \
    F(RANGE(uint8_t, 1, TYPE_KIND_LAST), kind) \
    F(UINT(uint8_t), precision)                \
    F(UINT(uint8_t), scale)                    \
    F(UINT(uint32_t), length)
RECORD_DECLARE(sql_column, SQL_COLUMN_FIELDS);

/* The payload holds whole rows. */
#define MSG_SQL_REPLY_FIELDS(F)                                                            \
    /* The statement's own error. After an error of the call, a write may still commit. */ \
    F(INT(int32_t), err)                                                                   \
    F(CHARS(TG_ERRMSG_MAX), message)                                                       \
    /* SELECT: in the first reply that has rows or is the last. */                         \
    F(LIST(RECORD(sql_column), column_count, SQL_COLUMNS_MAX), columns)                    \
    F(BOOL, done)                                                                          \
    /* INSERT and DELETE, when done. */                                                    \
    F(UINT(uint64_t), affected_rows)                                                       \
    F(UINT(txn_id), txn) /* 0 if there was nothing to write */                             \
    F(CHARS(LABEL_BYTES), label)                                                           \
    F(BOOL, visible) /* false if committed but not yet readable */                         \
    F(ADDED(UINT(uint64_t)), changed_values)                                               \
    F(ADDED(UINT(uint64_t)), expired_rows) /* inserted, but hidden by the row TTL */
MESSAGE_DECLARE(msg_sql_reply, MSG_SQL_REPLY_FIELDS);

#endif
