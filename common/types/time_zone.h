/* SPDX-License-Identifier: Apache-2.0 */
/* Time zones: a fixed UTC offset, or a zone of the system tz database (TZif files, RFC 8536).
 *
 * libc has one zone per process, but every load names its own. An open zone is immutable and may
 * be shared between threads. Offsets are seconds east of UTC; instants are Unix seconds. */
#ifndef TG_COMMON_TYPES_TIME_ZONE_H
#define TG_COMMON_TYPES_TIME_ZONE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

#define TIME_ZONE_DIR "/usr/share/zoneinfo"
/* The zone of whatever has recorded none: clusters, tables, jobs and messages of release 0.1. */
#define TIME_ZONE_LEGACY "+08:00"
enum { TIME_ZONE_LEGACY_OFFSET = 8 * 3600 };
#define TIME_ZONE_INITIAL "UTC" /* of a new cluster */

/* A yearly transition: "Mmonth.week.weekday/time" in a POSIX TZ string. */
struct time_zone_rule {
    int32_t month;
    int32_t week;    /* 1..5; 5 is the last of the month */
    int32_t weekday; /* 0 is Sunday */
    int32_t time;    /* seconds from local midnight; may be negative or exceed a day */
};

struct time_zone_period {
    int64_t end; /* exclusive */
    int32_t offset;
};

enum {
    TIME_ZONE_NAME_BYTES = 128,
    TIME_ZONE_RECORDED_BYTES = 48 /* of a cluster's or table's zone; tz names have up to 32 */
};

/* All zero is UTC. */
struct time_zone {
    char name[TIME_ZONE_NAME_BYTES];  /* as given to time_zone_open */
    struct time_zone_period *periods; /* history, ascending; owned */
    uint32_t period_count;
    /* The remaining fields apply after the last period. */
    int32_t offset;
    bool has_dst;
    int32_t dst_offset;
    struct time_zone_rule dst_start, dst_end;
};

/* Opens "+08:00", "UTC-5" (five hours west), "Europe/Berlin" and the like, ignoring case. A named
 * zone costs one small file read, so tzdata updates need no restart. Returns 0, TG_NOT_FOUND,
 * TG_CORRUPT, TG_IO or TG_NOMEM; after a failure there is nothing to close. */
int time_zone_open(const char *name, struct time_zone *zone);
/* The same for a name that the cluster has recorded, where "" is TIME_ZONE_LEGACY. Errors: TG_IO, such
 * as on a node without that zone's file, and TG_NOMEM. */
int time_zone_open_recorded(const char *name, struct time_zone *zone, struct tg_errmsg *msg);
/* Decodes a TZif file of version 2 or later. Returns 0, TG_CORRUPT or TG_NOMEM. */
int time_zone_decode(struct slice file, struct time_zone *zone);
void time_zone_close(struct time_zone *zone);

/* Whether both have the same name, or the same fixed offset. */
bool time_zone_equal(const struct time_zone *a, const struct time_zone *b);
/* Whether both have the same offset at every instant from `since` (Unix seconds) on, whatever their
 * names. */
bool time_zone_same_offsets(const struct time_zone *a, const struct time_zone *b, int64_t since);
/* The offset in effect at an instant. A NULL zone is UTC. */
int32_t time_zone_offset(const struct time_zone *zone, int64_t instant);
/* The offset of a local time. One that is repeated or skipped has that from before the transition. */
int32_t time_zone_local_offset(const struct time_zone *zone, int64_t local);
/* Replaces local times with their instants, both in microseconds since 1970, by that offset. The order
 * of the times can change: one that the zone skips becomes later than those that follow it. */
void time_zone_to_instants(const struct time_zone *zone, int64_t *us, size_t count);
/* The earliest local time of this instant and all later ones. Unlike the local time, it never goes
 * back: it stands still before clocks are set back. */
int64_t time_zone_earliest_local(const struct time_zone *zone, int64_t instant);
/* Whether an earlier instant had the same local time, because clocks were just set back. */
bool time_zone_repeats(const struct time_zone *zone, int64_t instant);

/* Accepts NULL, which is UTC. */
static inline bool time_zone_is_fixed(const struct time_zone *zone)
{
    return zone == NULL || (!zone->has_dst && zone->period_count == 0);
}

#endif
