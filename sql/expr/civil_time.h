/* SPDX-License-Identifier: Apache-2.0 */
/* Dates and times without a zone, and MySQL's format strings for them. */
#ifndef TG_SQL_EXPR_CIVIL_TIME_H
#define TG_SQL_EXPR_CIVIL_TIME_H

#include "common/base/buf.h"

#define US_PER_SECOND INT64_C(1000000)
#define US_PER_MINUTE (60 * US_PER_SECOND)
#define US_PER_HOUR   (60 * US_PER_MINUTE)
#define US_PER_DAY    (24 * US_PER_HOUR)

/* Times are packed DATETIME values (types.h). These convert to and from microseconds since
 * 1970-01-01 00:00; the second fails outside the years 0..9999. */
int64_t civil_to_us(int64_t time);
bool civil_from_us(__int128 us, int64_t *time);
uint32_t civil_month_days(int64_t year, uint32_t month);

/* The number that a numeric format letter such as 'Y' stands for. Also: 'Q' is the quarter, 'W' the
 * weekday from Monday = 0, and 'a' the weekday from Sunday = 1. */
int64_t civil_field(int64_t time, int letter);
/* The week and its year, for a mode of MySQL's WEEK(), 0 to 7. */
int64_t civil_week(int64_t time, int mode, int64_t *year);
/* Translates the three Java patterns that Doris also accepts; returns other formats unchanged. */
struct slice civil_format(struct slice format);
/* The first specifier of the format that is one of `letters`, or 0. */
int civil_format_find(struct slice format, const char *letters);
void civil_print(int64_t time, struct slice format, struct buf *out);
/* As in MySQL, the text may end before the time fields and may continue after the format.
 * *inexact tells whether the result ignores such text, or digits beyond microseconds. */
bool civil_parse(struct slice text, struct slice format, int64_t *time, bool *inexact);

#endif
