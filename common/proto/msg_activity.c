/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of activities, and the report of recent crashes. */
#include "common/proto/msg_activity.h"

#include "common/types/ids.h"

_Static_assert((int)ACTIVITY_NAME_BYTES == NAME_BYTES && (int)ACTIVITY_OBJECT_BYTES == LABEL_BYTES,
               "an activity must hold whole names");

#define ACTIVITY_FIELDS(F)              \
    F(UINT(uint32_t), kind)             \
    F(UINT(uint64_t), tablet)           \
    F(UINT(uint64_t), job)              \
    F(UINT(uint64_t), log_index)        \
    F(CHARS(ACTIVITY_NAME_BYTES), user) \
    F(CHARS(ACTIVITY_NAME_BYTES), db)   \
    F(CHARS(ACTIVITY_OBJECT_BYTES), object)
RECORD_DEFINE(activity, ACTIVITY_FIELDS);

#define ACTIVITY_STALL_FIELDS(F)  \
    F(RECORD(activity), activity) \
    F(UINT(uint32_t), seconds)
RECORD_DEFINE(activity_stall, ACTIVITY_STALL_FIELDS);

RECORD_DEFINE(crash_report, CRASH_REPORT_FIELDS);
RECORD_DEFINE(activity_report, ACTIVITY_REPORT_FIELDS);

void activity_report_set_crashes(struct activity_report *report,
                                 const struct crash_history *history, uint64_t wall_us)
{
    report->crash_count = 0;
    for (uint32_t i = 0; i < history->count; i++) {
        const struct crash_record *crash = &history->records[i];
        uint32_t age_s;

        if (crash_is_recent(crash, wall_us, &age_s))
            report->crashes[report->crash_count++] =
                (struct crash_report){.activity = crash->activity,
                                      .age_s = age_s,
                                      .signal = crash->signal,
                                      .was_sent = crash->was_sent != 0};
    }
}
