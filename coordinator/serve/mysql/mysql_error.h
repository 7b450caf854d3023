/* SPDX-License-Identifier: Apache-2.0 */
/* MySQL's error numbers and SQLSTATEs, from which drivers choose an exception class. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_ERROR_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_ERROR_H

#include "common/base/err.h"

/* Those of codes without a cause, and of the port itself. TG_CAUSES has the others. */
#define MYSQL_ERRORS(X)                                                                       \
    X(DISK_FULL, 1021, "HY000")                                                               \
    X(CON_COUNT_ERROR, 1040, "08004")                                                         \
    X(OUT_OF_RESOURCES, 1041, "HY000")                                                        \
    X(HANDSHAKE_ERROR, 1043, "08S01")                                                         \
    X(ACCESS_DENIED_ERROR, 1045, "28000")                                                     \
    X(UNKNOWN_COM_ERROR, 1047, "08S01")                                                       \
    X(PARSE_ERROR, 1064, "42000")                                                             \
    X(EMPTY_QUERY, 1065, "42000")                                                             \
    X(TABLE_NOT_LOCKED_FOR_WRITE, 1099, "HY000")                                              \
    X(UNKNOWN_ERROR, 1105, "HY000")                                                           \
    X(UNKNOWN_CHARACTER_SET, 1115, "42000")                                                   \
    X(NET_PACKETS_OUT_OF_ORDER, 1156, "08S01")                                                \
    X(ERROR_DURING_COMMIT, 1180, "40003") /* the standard's "statement completion unknown" */ \
    X(WRONG_ARGUMENTS, 1210, "HY000")                                                         \
    X(LOCK_DEADLOCK, 1213, "40001") /* "serialization failure": safe to retry */              \
    X(NOT_SUPPORTED_YET, 1235, "42000")                                                       \
    X(UNKNOWN_STMT_HANDLER, 1243, "HY000")                                                    \
    X(SP_DOES_NOT_EXIST, 1305, "42000")                                                       \
    X(QUERY_INTERRUPTED, 1317, "70100")                                                       \
    X(TRUNCATED_WRONG_VALUE_FOR_FIELD, 1366, "22007")                                         \
    X(PS_MANY_PARAM, 1390, "HY000")                                                           \
    X(STMT_HAS_NO_OPEN_CURSOR, 1421, "HY000")                                                 \
    X(MAX_PREPARED_STMT_COUNT_REACHED, 1461, "42000")                                         \
    X(CANT_CHANGE_TX_CHARACTERISTICS, 1568, "25001")                                          \
    X(TOO_MANY_CONCURRENT_TRXS, 1637, "HY000")                                                \
    X(ROLLBACK_ONLY, 4060, "HY000")                                                           \
    X(CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, 1792, "25006")

#define MYSQL_ERROR_ENUM(name, number, state)              ER_##name = number,
#define MYSQL_CAUSE_ENUM(name, value, code, number, state) ER_##name = number,
enum mysql_error { MYSQL_ERRORS(MYSQL_ERROR_ENUM) TG_CAUSES(MYSQL_CAUSE_ENUM) };

const char *mysql_error_state(enum mysql_error code);
/* The closest match for the error of a statement. Ignores a cause that belongs to another code. */
enum mysql_error mysql_error_of(int err, int cause);

#endif
