/* SPDX-License-Identifier: Apache-2.0 */
/* A point of the coordinators' log that is known to be committed. Participants remember the latest
 * that they were sent, and present it to each leader, which thereby learns that its log is an old
 * copy (rule 28: an old log is not served). All zero for none. */
#ifndef TG_COMMON_PROTO_LOG_POINT_H
#define TG_COMMON_PROTO_LOG_POINT_H

#include "common/codec/record.h"

#define LOG_POINT_FIELDS(F)                                     \
    F(UINT(uint64_t), cluster)    /* a hash of its UUID */      \
    F(UINT(uint64_t), recoveries) /* runs of --recover-alone */ \
    F(UINT(uint64_t), closed_us)                                \
    F(UINT(uint64_t), since_us) /* the log has no gap from this timestamp to closed_us */
RECORD_DECLARE(log_point, LOG_POINT_FIELDS);

static inline bool log_point_is_after(const struct log_point *a, const struct log_point *b)
{
    return a->recoveries != b->recoveries ? a->recoveries > b->recoveries
                                          : a->closed_us > b->closed_us;
}

/* What a participant presents, oldest first. A point after a gap does not imply those before it,
 * because it may come from an old copy. So the last one before each gap stays until a leader has
 * checked it. */
enum { LOG_POINTS_MAX = 8 };
#define LOG_POINTS_FIELDS(F) F(ARRAY(RECORD(log_point), count, LOG_POINTS_MAX), list)
RECORD_DECLARE(log_points, LOG_POINTS_FIELDS);

/* Returns false, and changes nothing, unless the point is later than all others and of their
 * cluster. */
bool log_points_add(struct log_points *points, const struct log_point *point);
/* One log has all points of `checked`, so the last of them implies the others. */
void log_points_trim(struct log_points *points, const struct log_points *checked);

#endif
