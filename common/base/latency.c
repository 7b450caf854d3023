/* SPDX-License-Identifier: Apache-2.0 */
/* Statistics of response times. */
#include "common/base/latency.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/search.h"

uint64_t latency_median(uint64_t *times, uint32_t count)
{
    qsort(times, count, sizeof *times, compare_u64);
    return times[(count - 1) / 2];
}

void latency_group_add(struct latency_group *group, uint64_t us)
{
    group->count++;
    group->worst_us[1] = MAX(group->worst_us[1], MIN(group->worst_us[0], us));
    group->worst_us[0] = MAX(group->worst_us[0], us);
}

void latency_peak_add(struct latency_peak *peak, uint64_t us, uint64_t now_us)
{
    if (us >= peak->us || now_us >= peak->at_us + LATENCY_PEAK_US)
        *peak = (struct latency_peak){us, now_us};
}

void ping_times_begin(struct ping_times *times, uint64_t now_us)
{
    times->is_in_flight = times->is_unanswered = true;
    times->sent_us = now_us;
}

void ping_times_end(struct ping_times *times, bool is_answered, uint64_t now_us)
{
    times->is_in_flight = false;
    if (!is_answered)
        return;
    times->is_unanswered = false;
    times->silent_us = 0;
    times->round_trip_us = times->samples[times->count++ % PING_SAMPLES] = now_us - times->sent_us;
    for (unsigned i = 0; i < MIN(times->count, PING_SAMPLES); i++)
        times->round_trip_us = MIN(times->round_trip_us, times->samples[i]);
}

void ping_times_tick(struct ping_times *times, uint64_t elapsed_us)
{
    if (times->is_unanswered)
        times->silent_us += MIN(elapsed_us, LATENCY_TICK_US_MAX);
}
