/* SPDX-License-Identifier: Apache-2.0 */
/* The most recent gaps between the timestamps of the log. */
#include "coordinator/machine/state/log_gaps.h"

#include <string.h>

#include "common/base/checksum.h"
#include "common/base/endian.h"

RECORD_DEFINE(log_gap, LOG_GAP_FIELDS, );
RECORD_DEFINE(log_gaps, LOG_GAPS_FIELDS, );

void log_gaps_add(struct log_gaps *gaps, struct log_gap gap)
{
    gaps->count += gaps->count < LOG_GAPS_MAX;
    memmove(gaps->list + 1, gaps->list, (gaps->count - 1) * sizeof *gaps->list);
    gaps->list[0] = gap;
}

void log_gaps_note(struct log_gaps *gaps, struct log_gap span, uint64_t elapsed_ms)
{
    if (span.before_us - span.after_us >= elapsed_ms * 1000 + LOG_GAP_US_MIN)
        log_gaps_add(gaps, span);
}

bool log_gaps_since(const struct log_gaps *gaps, uint64_t us, uint64_t *since_us)
{
    uint32_t i = 0;

    while (i < gaps->count && gaps->list[i].after_us >= us)
        i++;
    *since_us = i < gaps->count ? gaps->list[i].before_us : 0;
    return i < LOG_GAPS_MAX;
}

uint64_t log_gaps_hash(const struct log_gaps *gaps)
{
    uint8_t ends[LOG_GAPS_MAX][sizeof(uint64_t)];

    for (uint32_t i = 0; i < gaps->count; i++)
        store_u64le(ends[i], gaps->list[i].before_us);
    return gaps->count > 0 ? checksum64(ends, gaps->count * sizeof *ends) : 0;
}
