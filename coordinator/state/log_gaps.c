/* SPDX-License-Identifier: Apache-2.0 */
/* The most recent gaps between the timestamps of the log. */
#include "coordinator/state/log_gaps.h"

#include <string.h>

RECORD_DEFINE(log_gap, LOG_GAP_FIELDS, );
RECORD_DEFINE(log_gaps, LOG_GAPS_FIELDS, );

void log_gaps_note(struct log_gaps *gaps, struct log_gap span, uint64_t elapsed_ms)
{
    if (span.before_us - span.after_us < elapsed_ms * 1000 + LOG_GAP_US_MIN)
        return;
    memmove(gaps->list + 1, gaps->list, sizeof gaps->list - sizeof gaps->list[0]);
    gaps->list[0] = span;
    gaps->count += gaps->count < LOG_GAPS_MAX;
}

bool log_gaps_contain(const struct log_gaps *gaps, uint64_t us)
{
    for (uint32_t i = 0; i < gaps->count; i++)
        if (gaps->list[i].after_us < us && us < gaps->list[i].before_us)
            return true;
    return false;
}
