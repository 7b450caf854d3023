/* SPDX-License-Identifier: Apache-2.0 */
/* Converts times between the zone of a request and that of its table. */
#include "common/catalog/column_time.h"

#include <string.h>

#include "common/base/calendar.h"
#include "common/catalog/declared_type.h"

enum { SECOND_US = 1000000, DAY_SECONDS = 86400 };

bool column_time_is_stamped(const struct schema *schema, const struct schema_column *column)
{
    return (column->default_kind == DEFAULT_NOW || column->updates_now ||
            (schema->ttl.seconds > 0 && column->id == schema->ttl.column)) &&
           !declared_type_is_timestamp(column);
}

bool column_time_has_timestamp(const struct schema *schema)
{
    for (uint32_t i = 0; i < schema->column_count; i++)
        if (declared_type_is_timestamp(&schema->columns[i]))
            return true;
    return false;
}

enum time_shift column_time_shift(void *time, const struct time_zone *from,
                                  const struct time_zone *to)
{
    const struct column_type type = {.kind = TYPE_DATETIME, .scale = DATETIME_SCALE_MAX};
    union type_value value;

    memcpy(&value.i64, time, sizeof value.i64);
    const uint32_t date = type_datetime_date(value.i64);
    const int64_t us = (int64_t)type_datetime_us(value.i64);
    const int64_t local =
        calendar_days(date >> 9, date >> 5 & 15, date & 31) * DAY_SECONDS + us / SECOND_US;
    const int32_t offset = time_zone_local_offset(from, local);
    const int64_t instant = local - offset;

    if (!type_from_instant(type, instant * SECOND_US + us % SECOND_US, to, &value))
        return SHIFT_OUTSIDE;
    memcpy(time, &value.i64, sizeof value.i64);
    if (time_zone_offset(from, instant) != offset)
        return SHIFT_SKIPPED;
    return time_zone_repeats(to, instant) ? SHIFT_AMBIGUOUS : SHIFT_EXACT;
}

/* Only the value of such text depends on the zone that it is parsed in. */
bool column_time_parse_instant(struct slice text, uint8_t scale, int64_t *utc)
{
    static const struct time_zone EAST = {.offset = 1};
    const struct column_type type = {.kind = TYPE_DATETIME, .scale = scale};
    const char *bytes = (const char *)text.data;
    union type_value value, east;

    if (type_parse(type, bytes, text.len, NULL, &value) != TYPE_PARSED)
        return false;
    *utc = value.i64;
    /* The last second of the year 9999 does not exist in that zone. */
    return type_parse(type, bytes, text.len, &(struct type_rules){.zone = &EAST}, &east) !=
               TYPE_PARSED ||
           value.i64 != east.i64;
}

bool column_time_lacks(const struct schema_column *column, const struct time_zone *table,
                       uint64_t us)
{
    return declared_type_is_timestamp(column) &&
           time_zone_repeats(table, (int64_t)(us / SECOND_US));
}

const char *column_time_default(const struct schema_column *column, uint64_t now_us,
                                const struct time_zone *table, const struct time_zone *request,
                                char buffer[TYPE_TEXT_MAX])
{
    const struct column_type now_type = {.kind = column->type.kind, .scale = column->default_scale};
    const bool in_utc = (declared_type_is_timestamp(column) && !time_zone_equal(table, request)) ||
                        column_time_lacks(column, table, now_us);
    const char *text = column->default_text;
    union type_value value;

    if (column->default_kind == DEFAULT_NOW) {
        if (!type_from_instant(now_type, (int64_t)now_us, in_utc ? NULL : table, &value))
            return NULL;
    } else if (text == NULL || !in_utc ||
               type_parse(column->type, text, strlen(text), &(struct type_rules){.zone = table},
                          &value) != TYPE_PARSED) {
        return text;
    } else {
        column_time_shift(&value, table, NULL);
    }
    strcpy(buffer + type_print(column->type, &value, buffer), in_utc ? "Z" : "");
    return buffer;
}
