/* SPDX-License-Identifier: Apache-2.0 */
/* Conversion between proleptic Gregorian dates and days since 1970-01-01. The method is Howard
 * Hinnant's ("chrono-Compatible Low-Level Date Algorithms"): count 400-year eras of years that
 * start in March, so that the leap day comes last. */
#ifndef TG_COMMON_BASE_CALENDAR_H
#define TG_COMMON_BASE_CALENDAR_H

#include <stdint.h>

enum { SECONDS_PER_DAY = 86400, CALENDAR_ERA_DAYS = 146097, CALENDAR_EPOCH_DAY = 719468 };

struct calendar_date {
    int64_t year;
    uint32_t month; /* 1..12 */
    uint32_t day;   /* 1..31 */
};

/* Division that rounds toward negative infinity; divisor > 0. */
static inline int64_t calendar_floor_div(int64_t value, int64_t divisor)
{
    return value / divisor - (value % divisor < 0);
}

/* Month 13 is January of the following year. */
static inline int64_t calendar_days(int64_t year, uint32_t month, uint32_t day)
{
    int64_t y = year - (month <= 2);
    int64_t era = calendar_floor_div(y, 400);
    int64_t year_of_era = y - era * 400;
    int64_t m = (int64_t)month + (month > 2 ? -3 : 9);
    int64_t day_of_year = (153 * m + 2) / 5 + (int64_t)day - 1;

    return era * CALENDAR_ERA_DAYS + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 +
           day_of_year - CALENDAR_EPOCH_DAY;
}

static inline struct calendar_date calendar_date_of(int64_t days)
{
    int64_t era = calendar_floor_div(days + CALENDAR_EPOCH_DAY, CALENDAR_ERA_DAYS);
    uint32_t day_of_era = (uint32_t)(days + CALENDAR_EPOCH_DAY - era * CALENDAR_ERA_DAYS);
    uint32_t year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    uint32_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    uint32_t m = (5 * day_of_year + 2) / 153;
    uint32_t month = m < 10 ? m + 3 : m - 9;

    return (struct calendar_date){year_of_era + era * 400 + (month <= 2), month,
                                  day_of_year - (153 * m + 2) / 5 + 1};
}

#endif
