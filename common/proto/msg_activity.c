/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of activities, and the report of recent crashes. */
#include "common/proto/msg_activity.h"

#include "common/types/ids.h"

_Static_assert((int)ACTIVITY_NAME_BYTES == NAME_BYTES && (int)ACTIVITY_OBJECT_BYTES == LABEL_BYTES,
               "an activity must hold whole names");

#define ACTIVITY_FIELDS(F)                  \
    F(UINT(uint32_t), kind)                 \
    F(UINT(uint64_t), table)                \
    F(UINT(uint64_t), tablet)               \
    F(UINT(uint64_t), job)                  \
    F(UINT(uint64_t), log_index)            \
    F(CHARS(ACTIVITY_NAME_BYTES), user)     \
    F(CHARS(ACTIVITY_NAME_BYTES), db)       \
    F(CHARS(ACTIVITY_OBJECT_BYTES), object) \
    F(CHARS(ACTIVITY_ACTION_BYTES), action)
RECORD_DEFINE(activity, ACTIVITY_FIELDS);

#define ACTIVITY_STALL_FIELDS(F)  \
    F(RECORD(activity), activity) \
    F(UINT(uint32_t), seconds)
RECORD_DEFINE(activity_stall, ACTIVITY_STALL_FIELDS);

#define ACTIVITY_SUSPECT_FIELDS(F) \
    F(RECORD(activity), work)      \
    F(UINT(uint32_t), deaths)
RECORD_DEFINE(activity_suspect, ACTIVITY_SUSPECT_FIELDS);

#define QUARANTINE_ENTRY_FIELDS(F)                                  \
    F(RECORD(activity), work)                                       \
    F(RANGE(enum quarantine_cause, 0, QUARANTINE_BY_OPTION), cause) \
    F(UINT(uint32_t), count)                                        \
    F(UINT(uint32_t), length_s)                                     \
    F(UINT(uint32_t), ends_in_s)                                    \
    F(UINT(uint64_t), node)
RECORD_DEFINE(quarantine_entry, QUARANTINE_ENTRY_FIELDS);

RECORD_DEFINE(crash_report, CRASH_REPORT_FIELDS);
RECORD_DEFINE(activity_failure, ACTIVITY_FAILURE_FIELDS);
RECORD_DEFINE(activity_report, ACTIVITY_REPORT_FIELDS);

void activity_report_set_crashes(struct activity_report *report,
                                 const struct crash_history *history, uint64_t wall_us)
{
    report->crash_count = 0;
    for (uint32_t i = 0; i < history->count; i++) {
        const struct crash_record *crash = &history->records[i];
        uint32_t age_ms;

        if (crash_is_recent(crash, wall_us, &age_ms))
            report->crashes[report->crash_count++] =
                (struct crash_report){.activity = crash->activity,
                                      .age_ms = age_ms,
                                      .signal = crash->signal,
                                      .was_sent = crash->was_sent != 0,
                                      .is_dismissed = crash->is_dismissed != 0};
    }
}

void activity_report_set_suspects(struct activity_report *report, uint64_t uptime_ms)
{
    struct activity_suspect all[ACTIVITY_SUSPECTS_MAX];
    const uint32_t count = activity_list_suspects(all);

    report->uptime_ms = uptime_ms;
    report->suspect_count = 0;
    for (uint32_t i = 0; i < count && report->suspect_count < ACTIVITY_REPORT_SUSPECTS_MAX; i++)
        if (all[i].deaths >= QUARANTINE_DEATHS)
            report->suspects[report->suspect_count++] = all[i];
}
