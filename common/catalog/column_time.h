/* SPDX-License-Identifier: Apache-2.0 */
/* The columns whose times are stored in the table's zone, whatever the zone of a request
 * (docs/guide/time-zones.md). Pure. */
#ifndef TG_COMMON_CATALOG_COLUMN_TIME_H
#define TG_COMMON_CATALOG_COLUMN_TIME_H

#include "common/catalog/schema.h"
#include "common/types/time_zone.h"

/* Whether it is a DATE or DATETIME that the server fills from its clock, or compares with it for a
 * row TTL. Such values are never converted. False for a TIMESTAMP, whose values are. */
bool column_time_is_stamped(const struct schema *schema, const struct schema_column *column);

bool column_time_has_timestamp(const struct schema *schema);

enum time_shift {
    SHIFT_EXACT,
    SHIFT_AMBIGUOUS, /* an earlier instant has the same local time in `to` */
    SHIFT_SKIPPED,   /* `from` skips the time */
    SHIFT_OUTSIDE    /* the result is outside the calendar, so the time is unchanged */
};
/* For a value that cannot be stored. Takes the names of the column and of the two zones. */
#define SHIFT_FAILED_FORMAT                                                                  \
    "TIMESTAMP column '%s' cannot hold a time that zone %.48s skips, that the table's zone " \
    "%.48s repeats, or that is outside the years 0 to 9999 there; correct the time, or use " \
    "a table in UTC"
/* Converts a packed DATETIME in place; `time` need not be aligned. A NULL zone is UTC. */
enum time_shift column_time_shift(void *time, const struct time_zone *from,
                                  const struct time_zone *to);
/* Returns false unless the text is a time with a UTC offset. *utc is a packed DATETIME(scale). */
bool column_time_parse_instant(struct slice text, uint8_t scale, int64_t *utc);

/* Whether the column is a TIMESTAMP, and the Unix time is in the second pass of a repeated hour. */
bool column_time_lacks(const struct schema_column *column, const struct time_zone *table,
                       uint64_t us);

/* The text that gives the column its literal default or the current time in a load whose zone is
 * `request`, or NULL if it has neither. The result points into `buffer` or the column. */
const char *column_time_default(const struct schema_column *column, uint64_t now_us,
                                const struct time_zone *table, const struct time_zone *request,
                                char buffer[TYPE_TEXT_MAX]);

#endif
