/* SPDX-License-Identifier: Apache-2.0 */
/* Calendar periods, for partitions by time. A time is in seconds since 1970-01-01 00:00 on the
 * local calendar, where every day has 24 hours. All functions are pure. */
#ifndef TG_COMMON_CATALOG_PERIOD_H
#define TG_COMMON_CATALOG_PERIOD_H

#include "common/catalog/partition.h"

/* Ignores case. PERIOD_NONE for an unknown name. */
enum period_unit period_unit_parse(const char *name);
const char *period_unit_name(enum period_unit unit);

/* The time of a DATE or DATETIME value, without its fraction. */
int64_t period_time_of(struct column_type type, const void *value);
/* The start of the period `offset` periods after the one that contains `time`. Weeks start on Monday. */
int64_t period_start(enum period_unit unit, int64_t time, int32_t offset);
/* Whether the year is in 0..9999. */
bool period_in_calendar(int64_t time);
/* Appends a time as a bound for a DATE, a DATETIME, or an INT or wider that holds yyyymmdd. A time
 * before the calendar is the minimum, and one after it is MAXVALUE. */
void period_key(struct column_type type, int64_t time, struct buf *key);
/* Appends the partition [from, to), named prefix and `from` at the precision of `unit`. Returns it,
 * or NULL if out of memory. */
struct partition *period_add_partition(struct partition_map *map, struct column_type type,
                                       const char *prefix, enum period_unit unit, int64_t from,
                                       int64_t to);

#endif
