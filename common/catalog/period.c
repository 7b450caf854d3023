/* SPDX-License-Identifier: Apache-2.0 */
/* Calendar arithmetic in whole periods. */
#include "common/catalog/period.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/calendar.h"
#include "common/catalog/partition_key.h"

enum { FIRST_MONDAY = 4 * SECONDS_PER_DAY /* 1970-01-05 */ };

static const struct {
    const char *name;
    int seconds, months; /* its length; one of them is 0 */
    int digits;          /* of yyyymmddhhmmss that identify a period */
} units[] = {
    [PERIOD_SECOND] = {"second", 1, 0, 14},
    [PERIOD_MINUTE] = {"minute", 60, 0, 12},
    [PERIOD_HOUR] = {"hour", 3600, 0, 10},
    [PERIOD_DAY] = {"day", SECONDS_PER_DAY, 0, 8},
    [PERIOD_WEEK] = {"week", 7 * SECONDS_PER_DAY, 0, 4},
    [PERIOD_MONTH] = {"month", 0, 1, 6},
    [PERIOD_QUARTER] = {"quarter", 0, 3, 6},
    [PERIOD_YEAR] = {"year", 0, 12, 4},
};

enum period_unit period_unit_parse(const char *name)
{
    for (enum period_unit unit = PERIOD_SECOND; unit <= PERIOD_YEAR; unit++)
        if (strcasecmp(name, units[unit].name) == 0)
            return unit;
    return PERIOD_NONE;
}

const char *period_unit_name(enum period_unit unit)
{
    return units[unit].name;
}

int64_t period_time_of(struct column_type type, const void *value)
{
    union type_value copy = {.i128 = 0};

    memcpy(&copy, value, type_width(type));
    int64_t packed = type.kind == TYPE_DATE ? type_pack_datetime((uint32_t)copy.i32, 0) : copy.i64;
    uint32_t date = type_datetime_date(packed);
    return calendar_days(date >> 9, date >> 5 & 15, date & 31) * SECONDS_PER_DAY +
           (int64_t)(type_datetime_us(packed) / 1000000);
}

static struct calendar_date date_of(int64_t time)
{
    return calendar_date_of(calendar_floor_div(time, SECONDS_PER_DAY));
}

static int64_t date_digits(struct calendar_date date)
{
    return (date.year * 100 + date.month) * 100 + date.day;
}

int64_t period_start(enum period_unit unit, int64_t time, int32_t offset)
{
    int64_t seconds = units[unit].seconds;
    int64_t months = units[unit].months;

    if (months == 0)
        return (calendar_floor_div(time - FIRST_MONDAY, seconds) + offset) * seconds + FIRST_MONDAY;
    struct calendar_date date = date_of(time);
    int64_t month = (calendar_floor_div(date.year * 12 + date.month - 1, months) + offset) * months;
    int64_t year = calendar_floor_div(month, 12);
    return calendar_days(year, (uint32_t)(month - year * 12 + 1), 1) * SECONDS_PER_DAY;
}

bool period_in_calendar(int64_t time)
{
    int64_t year = date_of(time).year;
    return year >= 0 && year <= 9999;
}

enum { PERIOD_TEXT_BYTES = 16 };

/* Formats a time in the calendar as in Doris's partition names: 2024, 202403, 2024_09, 20240301 and
 * so on down to seconds. */
static void period_print(enum period_unit unit, int64_t time, char out[PERIOD_TEXT_BYTES])
{
    int64_t second = time - period_start(PERIOD_DAY, time, 0);
    uint64_t digits = (uint64_t)(date_digits(date_of(time)) * 1000000 + second / 3600 * 10000 +
                                 second / 60 % 60 * 100 + second % 60);

    for (int i = units[PERIOD_SECOND].digits - 1; i >= 0; i--, digits /= 10)
        out[i] = (char)('0' + digits % 10);
    out[units[unit].digits] = '\0';
    if (unit == PERIOD_WEEK) { /* week 1 contains January 1 */
        int64_t first = period_start(unit, period_start(PERIOD_YEAR, time, 0), 0);
        snprintf(out + 4, PERIOD_TEXT_BYTES - 4, "_%02u",
                 (unsigned)((time - first) / units[unit].seconds + 1));
    }
}

void period_key(struct column_type type, int64_t time, struct buf *key)
{
    struct calendar_date date = date_of(time);
    union type_value value = {.i128 = date_digits(date)};

    if (!period_in_calendar(time)) {
        if (time > 0)
            buf_append_u8(key, PARTITION_KEY_END);
        return;
    }
    uint32_t packed = type_pack_date((uint32_t)date.year, date.month, date.day);
    if (type.kind == TYPE_DATE)
        value.i32 = (int32_t)packed;
    else if (type.kind == TYPE_DATETIME)
        value.i64 = type_pack_datetime(
            packed, (uint64_t)(time - period_start(PERIOD_DAY, time, 0)) * 1000000);
    partition_key_add(type, &value, key);
}

struct partition *period_add_partition(struct partition_map *map, struct column_type type,
                                       const char *prefix, enum period_unit unit, int64_t from,
                                       int64_t to)
{
    struct partition_range range = {0};
    struct partition partition = {.range_count = 1, .ranges = &range};
    char text[PERIOD_TEXT_BYTES] = "min";

    if (period_in_calendar(from))
        period_print(unit, from, text);
    snprintf(partition.name, sizeof partition.name, "%.48s%s", prefix, text);
    period_key(type, from, &range.from);
    period_key(type, to, &range.to);
    struct partition *added =
        range.from.err == 0 && range.to.err == 0 ? partition_map_append(map, &partition) : NULL;
    record_close(partition_range_record, &range);
    return added;
}
