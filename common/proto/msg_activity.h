/* SPDX-License-Identifier: Apache-2.0 */
/* What a node tells the leader about its recent crashes and its stalled or failing work. A participant sends
 * this in its heartbeats, and a coordinator in its responses to MSG_STATUS. The leader's heartbeat
 * responses list the quarantined work. */
#ifndef TG_COMMON_PROTO_MSG_ACTIVITY_H
#define TG_COMMON_PROTO_MSG_ACTIVITY_H

#include "common/base/crash_history.h"
#include "common/base/quarantine.h"
#include "common/codec/record.h"

enum {
    ACTIVITY_STALLS_MAX = 4,
    ACTIVITY_REPORT_SUSPECTS_MAX = 4,
    ACTIVITY_FAILURES_MAX = 4,
    ACTIVITY_REASON_BYTES = 200
};

record_type activity_record;
record_type activity_stall_record;
record_type activity_suspect_record;
record_type quarantine_entry_record;

#define CRASH_REPORT_FIELDS(F)                                                              \
    F(RECORD(activity), activity)                                                           \
    F(UINT(uint32_t), age_ms) /* when the report was made, so that clocks need not agree */ \
    F(UINT(uint32_t), signal)                                                               \
    F(BOOL, was_sent)     /* by another process */                                          \
    F(BOOL, is_dismissed) /* see crash_history_dismiss */
RECORD_DECLARE(crash_report, CRASH_REPORT_FIELDS);

#define ACTIVITY_FAILURE_FIELDS(F) \
    F(RECORD(activity), activity)  \
    F(CHARS(ACTIVITY_REASON_BYTES), reason)
RECORD_DECLARE(activity_failure, ACTIVITY_FAILURE_FIELDS);

#define ACTIVITY_REPORT_FIELDS(F)                                                                  \
    F(ARRAY(RECORD(crash_report), crash_count, CRASH_HISTORY_MAX), crashes) /* the newest first */ \
    F(ARRAY(RECORD(activity_stall), stall_count, ACTIVITY_STALLS_MAX), stalls)                     \
    F(ARRAY(RECORD(activity_suspect), suspect_count, ACTIVITY_REPORT_SUSPECTS_MAX), suspects)      \
    F(UINT(uint64_t), uptime_ms)    /* with suspects or kills: the time since the last death */    \
    F(ADDED(UINT(uint32_t)), kills) /* see running_work_kills */                                   \
    /* Flushes and compactions that keep failing, one for each table. */                           \
    F(ADDED(ARRAY(RECORD(activity_failure), failure_count, ACTIVITY_FAILURES_MAX)), failures)
RECORD_DECLARE(activity_report, ACTIVITY_REPORT_FIELDS);

/* Sets the report's crashes to those of the history that are younger than CRASH_RECENT_S. */
void activity_report_set_crashes(struct activity_report *report,
                                 const struct crash_history *history, uint64_t wall_us);
/* Sets the report's suspects to those of this process that have died often enough for a quarantine. */
void activity_report_set_suspects(struct activity_report *report, uint64_t uptime_ms);

#endif
