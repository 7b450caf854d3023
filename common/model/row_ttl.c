/* SPDX-License-Identifier: Apache-2.0 */
/* The time zone is a fixed offset, so that an update of the tz database changes no past read. */
#include "common/model/row_ttl.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/model/time_zone.h"

RECORD_DEFINE(row_ttl_change, ROW_TTL_CHANGE_FIELDS, );

static bool parse_offset(const char *text, int32_t *offset)
{
    struct time_zone zone;

    if ((text[0] != '+' && text[0] != '-' && strcasecmp(text, "UTC") != 0) ||
        time_zone_open(text, &zone) != 0)
        return false;
    *offset = zone.offset;
    time_zone_close(&zone);
    return true;
}

int row_ttl_parse(struct row_ttl_change *change, const char *name, const char *value,
                  struct tg_errmsg *msg)
{
    const char *key = name + strlen(ROW_TTL_PREFIX);
    size_t len = strlen(value);

    if (strcasecmp(key, "column") == 0) {
        if (len == 0 || len >= sizeof change->column)
            return tg_fail(msg, TG_INVALID, "%s must be the name of a column", name);
        memcpy(change->column, value, len + 1);
    } else if (strcasecmp(key, "seconds") == 0) {
        uint64_t seconds = strtoull(value, NULL, 10);

        if (len == 0 || strspn(value, "0123456789") != len || seconds > UINT32_MAX)
            return tg_fail(msg, TG_INVALID, "%s must be a number up to %u", name, UINT32_MAX);
        change->has_seconds = true;
        change->seconds = (uint32_t)seconds;
    } else if (strcasecmp(key, "time_zone") == 0) {
        if (!parse_offset(value, &change->offset))
            return tg_fail(msg, TG_INVALID, "%s must be UTC or an offset such as +08:00", name);
        change->has_offset = true;
    } else {
        return tg_fail(msg, TG_INVALID,
                       "unknown property '%s'; a row TTL has column, seconds and time_zone", name);
    }
    return 0;
}

bool row_ttl_is_given(const struct row_ttl_change *change)
{
    return change->column[0] != '\0' || change->has_seconds || change->has_offset;
}

int row_ttl_apply(const struct row_ttl_change *change, struct schema *schema, struct tg_errmsg *msg)
{
    struct row_ttl *ttl = &schema->ttl;
    int at = schema_find(schema, change->column, strlen(change->column));

    if (change->column[0] != '\0' && at < 0)
        return tg_fail(msg, TG_INVALID, "unknown row_ttl.column '%s'", change->column);
    if (change->has_seconds ? change->seconds == 0
                            : ttl->seconds == 0 && !row_ttl_is_given(change)) {
        *ttl = (struct row_ttl){0};
        return 0;
    }
    if (change->has_offset)
        ttl->offset = change->offset;
    else if (ttl->seconds == 0)
        parse_offset(TIME_ZONE_DEFAULT, &ttl->offset);
    if (change->has_seconds)
        ttl->seconds = change->seconds;
    if (at >= 0)
        ttl->column = schema->columns[at].id;
    if (ttl->seconds == 0 || ttl->column == 0)
        return tg_fail(msg, TG_INVALID, "a row TTL needs both row_ttl.column and row_ttl.seconds");
    if (row_ttl_column(schema) == NULL)
        return tg_fail(msg, TG_INVALID,
                       "row_ttl.column must be a DATE or DATETIME column of the table; "
                       "to remove the TTL, set row_ttl.seconds to 0");
    return 0;
}

const struct schema_column *row_ttl_column(const struct schema *schema)
{
    int at = schema->ttl.seconds > 0 ? schema_find_id(schema, schema->ttl.column) : -1;

    if (at < 0)
        return NULL;
    const struct schema_column *column = &schema->columns[at];
    return column->type.kind == TYPE_DATE || column->type.kind == TYPE_DATETIME ? column : NULL;
}

bool row_ttl_bound(const struct schema *schema, uint64_t time_us, char text[TYPE_TEXT_MAX])
{
    const struct schema_column *column = row_ttl_column(schema);
    const struct time_zone zone = {.offset = schema->ttl.offset};
    int64_t expired_us = (int64_t)(time_us - schema->ttl.seconds * UINT64_C(1000000));
    union type_value value;

    if (!type_from_instant(column->type, expired_us, &zone, &value))
        return false;
    type_print(column->type, &value, text);
    return true;
}
