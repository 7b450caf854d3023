/* SPDX-License-Identifier: Apache-2.0 */
/* Maps errors to MySQL's. */
#include "coordinator/serve/mysql/mysql_error.h"

#include <stddef.h>

const char *mysql_error_state(enum mysql_error code)
{
#define STATE_ROW(name, number, state)                    {ER_##name, state},
#define CAUSE_STATE_ROW(name, value, code, number, state) {ER_##name, state},
    static const struct {
        enum mysql_error code;
        const char *state;
    } states[] = {MYSQL_ERRORS(STATE_ROW) TG_CAUSES(CAUSE_STATE_ROW)};

    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++)
        if (states[i].code == code)
            return states[i].state;
    return "HY000";
}

enum mysql_error mysql_error_of(int err, int cause)
{
#define CAUSE_ROW(name, ...) {CAUSE_##name, ER_##name},
    static const struct {
        int cause;
        enum mysql_error code;
    } rows[] = {
        {TG_SYNTAX, ER_PARSE_ERROR},         {TG_UNSUPPORTED, ER_NOT_SUPPORTED_YET},
        {TG_DENIED, ER_ACCESS_DENIED_ERROR}, {TG_DATA_QUALITY, ER_TRUNCATED_WRONG_VALUE_FOR_FIELD},
        {TG_CONFLICT, ER_LOCK_DEADLOCK},     {TG_NOSPACE, ER_DISK_FULL},
        {TG_NOMEM, ER_OUT_OF_RESOURCES},     {TG_TOO_LARGE, ER_OUT_OF_RESOURCES},
        {TG_CANCELED, ER_QUERY_INTERRUPTED}, TG_CAUSES(CAUSE_ROW)};

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (rows[i].cause == (tg_cause_code(cause) == err ? cause : err))
            return rows[i].code;
    return ER_UNKNOWN_ERROR;
}
