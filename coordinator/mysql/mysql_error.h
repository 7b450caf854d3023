/* SPDX-License-Identifier: Apache-2.0 */
/* MySQL's error numbers and SQLSTATEs, from which drivers choose an exception class. */
#ifndef TG_COORDINATOR_MYSQL_MYSQL_ERROR_H
#define TG_COORDINATOR_MYSQL_MYSQL_ERROR_H

#define MYSQL_ERRORS(X)                                                                       \
    X(DB_CREATE_EXISTS, 1007, "HY000")                                                        \
    X(DB_DROP_EXISTS, 1008, "HY000")                                                          \
    X(DISK_FULL, 1021, "HY000")                                                               \
    X(CON_COUNT_ERROR, 1040, "08004")                                                         \
    X(OUT_OF_RESOURCES, 1041, "HY000")                                                        \
    X(HANDSHAKE_ERROR, 1043, "08S01")                                                         \
    X(ACCESS_DENIED_ERROR, 1045, "28000")                                                     \
    X(NO_DB_ERROR, 1046, "3D000")                                                             \
    X(UNKNOWN_COM_ERROR, 1047, "08S01")                                                       \
    X(BAD_NULL_ERROR, 1048, "23000")                                                          \
    X(BAD_DB_ERROR, 1049, "42000")                                                            \
    X(TABLE_EXISTS_ERROR, 1050, "42S01")                                                      \
    X(NON_UNIQ_ERROR, 1052, "23000")                                                          \
    X(BAD_FIELD_ERROR, 1054, "42S22")                                                         \
    X(DUP_FIELDNAME, 1060, "42S21")                                                           \
    X(PARSE_ERROR, 1064, "42000")                                                             \
    X(EMPTY_QUERY, 1065, "42000")                                                             \
    X(NONUNIQ_TABLE, 1066, "42000")                                                           \
    X(NO_SUCH_THREAD, 1094, "HY000")                                                          \
    X(TABLE_NOT_LOCKED_FOR_WRITE, 1099, "HY000")                                              \
    X(UNKNOWN_ERROR, 1105, "HY000")                                                           \
    X(FIELD_SPECIFIED_TWICE, 1110, "42000")                                                   \
    X(UNKNOWN_CHARACTER_SET, 1115, "42000")                                                   \
    X(HOST_IS_BLOCKED, 1129, "HY000")                                                         \
    X(WRONG_VALUE_COUNT_ON_ROW, 1136, "21S01")                                                \
    X(NO_SUCH_TABLE, 1146, "42S02")                                                           \
    X(NET_PACKET_TOO_LARGE, 1153, "08S01")                                                    \
    X(NET_PACKETS_OUT_OF_ORDER, 1156, "08S01")                                                \
    X(UPDATE_WITHOUT_KEY_IN_SAFE_MODE, 1175, "HY000")                                         \
    X(ERROR_DURING_COMMIT, 1180, "40003") /* the standard's "statement completion unknown" */ \
    X(UNKNOWN_SYSTEM_VARIABLE, 1193, "HY000")                                                 \
    X(WARNING_NOT_COMPLETE_ROLLBACK, 1196, "HY000")                                           \
    X(WRONG_ARGUMENTS, 1210, "HY000")                                                         \
    X(LOCK_DEADLOCK, 1213, "40001") /* "serialization failure": safe to retry */              \
    X(SPECIFIC_ACCESS_DENIED_ERROR, 1227, "42000")                                            \
    X(WRONG_VALUE_FOR_VAR, 1231, "42000")                                                     \
    X(NOT_SUPPORTED_YET, 1235, "42000")                                                       \
    X(OPERAND_COLUMNS, 1241, "21000")                                                         \
    X(SUBQUERY_NO_1_ROW, 1242, "21000")                                                       \
    X(UNKNOWN_STMT_HANDLER, 1243, "HY000")                                                    \
    X(SP_DOES_NOT_EXIST, 1305, "42000")                                                       \
    X(QUERY_INTERRUPTED, 1317, "70100")                                                       \
    X(WRONG_OBJECT, 1347, "HY000")                                                            \
    X(VIEW_WRONG_LIST, 1353, "HY000")                                                         \
    X(VIEW_INVALID, 1356, "HY000")                                                            \
    X(TRUNCATED_WRONG_VALUE_FOR_FIELD, 1366, "22007")                                         \
    X(PS_MANY_PARAM, 1390, "HY000")                                                           \
    X(STMT_HAS_NO_OPEN_CURSOR, 1421, "HY000")                                                 \
    X(MAX_PREPARED_STMT_COUNT_REACHED, 1461, "42000")                                         \
    X(CANT_CHANGE_TX_CHARACTERISTICS, 1568, "25001")                                          \
    X(TOO_MANY_CONCURRENT_TRXS, 1637, "HY000")                                                \
    X(ROLLBACK_ONLY, 4060, "HY000")                                                           \
    X(CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, 1792, "25006")                                   \
    X(STATEMENT_TIMEOUT, 1969, "70100")                                                       \
    X(SECURE_TRANSPORT_REQUIRED, 3159, "HY000")                                               \
    X(LOAD_INFILE_CAPABILITY_DISABLED, 4166, "HY000")

enum mysql_error {
#define MYSQL_ERROR_ENUM(name, number, state) ER_##name = number,
    MYSQL_ERRORS(MYSQL_ERROR_ENUM)
#undef MYSQL_ERROR_ENUM
};

const char *mysql_error_state(enum mysql_error code);
/* The closest match for the error of a statement. */
enum mysql_error mysql_error_of(int err, const char *message);

#endif
