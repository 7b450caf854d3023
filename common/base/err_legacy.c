/* SPDX-License-Identifier: Apache-2.0 */
#include "common/base/err_legacy.h"

#include <stdlib.h>
#include <string.h>

/* Nodes of 0.2.0 search our messages for the same phrases, so do not reword them. */
static const char *const phrases[CAUSE_END][2] = {
    [CAUSE_UNKNOWN_DATABASE] = {"unknown database"},
    [CAUSE_NO_DATABASE_TO_DROP] = {"can't drop database"},
    [CAUSE_DATABASE_EXISTS] = {"can't create database"},
    [CAUSE_NO_DATABASE_SELECTED] = {"no database selected"},
    [CAUSE_UNKNOWN_TABLE] = {"unknown table", "table not found"},
    [CAUSE_TABLE_EXISTS] = {"' already exists", "table name["},
    [CAUSE_NOT_A_TABLE] = {"is a view, not a table"},
    [CAUSE_NOT_A_VIEW] = {"is a table, not a view"},
    [CAUSE_INVALID_VIEW] = {"is no longer valid"},
    [CAUSE_COLUMN_LIST_LENGTH] = {"the column list of"},
    [CAUSE_DUPLICATE_ALIAS] = {"not unique table"},
    [CAUSE_UNKNOWN_COLUMN] = {"unknown column"},
    [CAUSE_AMBIGUOUS_COLUMN] = {"' is ambiguous"},
    [CAUSE_DUPLICATE_COLUMN] = {"duplicate column name"},
    [CAUSE_NAMED_TWICE] = {"is named twice"},
    [CAUSE_VALUE_COUNT] = {"values, one per column"},
    [CAUSE_NULL_VALUE] = {"cannot be null"},
    [CAUSE_UNKNOWN_FUNCTION] = {"unknown function"},
    [CAUSE_UNKNOWN_VARIABLE] = {"unknown variable"},
    [CAUSE_UNSAFE_UPDATE] = {"safe update mode"},
    [CAUSE_SUBQUERY_COLUMNS] = {"operand should contain"},
    [CAUSE_SUBQUERY_ROWS] = {"subquery returns more"},
    [CAUSE_NO_PRIVILEGE] = {"access denied"},
    [CAUSE_NEEDS_TLS] = {"this port requires TLS"},
    [CAUSE_NOT_FORMED] = {"the cluster is not formed yet"},
    [CAUSE_WRITE_CONFLICT] = {"condition failed: ", "] conflicts with version "},
    [CAUSE_HISTORY_EXPIRED] = {"the earliest version is "},
};

/* The first phrase in the text decides, because a later one may be part of a quoted value. */
void err_legacy_find_cause(int err, struct tg_errmsg *msg)
{
    const char *first = msg->text + strlen(msg->text);

    for (int cause = 1; cause < CAUSE_END; cause++) {
        for (int i = 0; i < 2 && phrases[cause][i] != NULL; i++) {
            const char *at = strcasestr(msg->text, phrases[cause][i]);

            if (at != NULL && at < first && (err == 0 || err == tg_cause_code(cause))) {
                first = at;
                msg->cause = cause;
                msg->number = strtoull(at + strlen(phrases[cause][i]), NULL, 10);
            }
        }
    }
}
