/* SPDX-License-Identifier: Apache-2.0 */
/* Maps errors to MySQL's. */
#include "coordinator/mysql/mysql_error.h"

#include <string.h>

#include "common/base/err.h"

const char *mysql_error_state(enum mysql_error code)
{
#define STATE_ROW(name, number, state) {ER_##name, state},
    static const struct {
        enum mysql_error code;
        const char *state;
    } states[] = {MYSQL_ERRORS(STATE_ROW)};

    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++)
        if (states[i].code == code)
            return states[i].state;
    return "HY000";
}

/* MySQL has a number per kind of object, which only our message names. The phrases are pinned by
 * tests/integration/test_mysql.py. */
static const struct rule {
    int err;
    enum mysql_error code;
    const char *phrase;
} rules[] = {
    {TG_NOT_FOUND, ER_NO_SUCH_THREAD, "unknown thread id"},
    {TG_NOT_FOUND, ER_WRONG_OBJECT, "is a view, not a table"},
    {TG_INVALID, ER_WRONG_OBJECT, "is a table, not a view"},
    {TG_NOT_FOUND, ER_BAD_DB_ERROR, "unknown database"},
    {TG_NOT_FOUND, ER_DB_DROP_EXISTS, "can't drop database"},
    {TG_NOT_FOUND, ER_NO_SUCH_TABLE, "unknown table"},
    {TG_NOT_FOUND, ER_NO_SUCH_TABLE, "table not found"},
    {TG_EXISTS, ER_DB_CREATE_EXISTS, "can't create database"},
    {TG_EXISTS, ER_TABLE_EXISTS_ERROR, "' already exists"},
    {TG_EXISTS, ER_TABLE_EXISTS_ERROR, "table name["},
    {TG_INVALID, ER_WRONG_VALUE_FOR_VAR, "' can't be set to "},
    {TG_INVALID, ER_UPDATE_WITHOUT_KEY_IN_SAFE_MODE, "safe update mode"},
    {TG_INVALID, ER_OPERAND_COLUMNS, "operand should contain"},
    {TG_INVALID, ER_SUBQUERY_NO_1_ROW, "subquery returns more"},
    {TG_INVALID, ER_VIEW_INVALID, "is no longer valid"},
    {TG_INVALID, ER_NON_UNIQ_ERROR, "' is ambiguous"},
    {TG_INVALID, ER_DUP_FIELDNAME, "duplicate column name"},
    {TG_INVALID, ER_NONUNIQ_TABLE, "not unique table"},
    {TG_INVALID, ER_VIEW_WRONG_LIST, "the column list of"},
    {TG_INVALID, ER_NO_DB_ERROR, "no database selected"},
    {TG_INVALID, ER_BAD_FIELD_ERROR, "unknown column"},
    {TG_INVALID, ER_SP_DOES_NOT_EXIST, "unknown function"},
    {TG_INVALID, ER_UNKNOWN_SYSTEM_VARIABLE, "unknown variable"},
    {TG_INVALID, ER_WRONG_VALUE_COUNT_ON_ROW, "values, one per column"},
    {TG_INVALID, ER_FIELD_SPECIFIED_TWICE, "is named twice"},
    {TG_UNSUPPORTED, ER_LOAD_INFILE_CAPABILITY_DISABLED, "local_infile"},
    {TG_TOO_LARGE, ER_NET_PACKET_TOO_LARGE, "'max_allowed_packet'"},
    {TG_SYNTAX, ER_PARSE_ERROR, ""},
    {TG_UNSUPPORTED, ER_NOT_SUPPORTED_YET, ""},
    {TG_DENIED, ER_ACCESS_DENIED_ERROR, ""},
    {TG_REFUSED, ER_SPECIFIC_ACCESS_DENIED_ERROR, "access denied"},
    {TG_LIMIT, ER_HOST_IS_BLOCKED, "failed logins"},
    {TG_DATA_QUALITY, ER_BAD_NULL_ERROR, "cannot be null"},
    {TG_DATA_QUALITY, ER_TRUNCATED_WRONG_VALUE_FOR_FIELD, ""},
    {TG_CONFLICT, ER_LOCK_DEADLOCK, ""},
    {TG_NOSPACE, ER_DISK_FULL, ""},
    {TG_NOMEM, ER_OUT_OF_RESOURCES, ""},
    {TG_TOO_LARGE, ER_OUT_OF_RESOURCES, ""},
    {TG_CANCELED, ER_STATEMENT_TIMEOUT, "max_statement_time"},
    {TG_CANCELED, ER_QUERY_INTERRUPTED, ""},
};

enum mysql_error mysql_error_of(int err, const char *message)
{
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        if (rules[i].err == err && strcasestr(message, rules[i].phrase) != NULL)
            return rules[i].code;
    return ER_UNKNOWN_ERROR;
}
