/* SPDX-License-Identifier: Apache-2.0 */
/* The latency histogram is log-linear, as in HdrHistogram: four buckets for each power of two.
 * Unlike percentiles, the histograms of several nodes can be added. */
#include "common/proto/msg_load_history.h"

#include <sys/param.h>

/* 0, 1, ..., 8, 10, 12, 14, 16, 20, 24, ... */
static uint64_t lower_bound(uint32_t bucket)
{
    return bucket < 4 ? bucket : (uint64_t)(4 + bucket % 4) << (bucket / 4 - 1);
}

void load_interval_add_latency(struct load_interval *interval, uint64_t latency)
{
    uint32_t bucket = 0;

    while (bucket + 1 < LOAD_LATENCY_BUCKETS && lower_bound(bucket + 1) <= latency)
        bucket++;
    interval->latency[bucket]++;
    interval->bucket_count = MAX(interval->bucket_count, bucket + 1);
}

void load_interval_merge(struct load_interval *sum, const struct load_interval *part)
{
    sum->succeeded += part->succeeded;
    sum->failed += part->failed;
    sum->rows += part->rows;
    sum->bytes += part->bytes;
    sum->begin_ms += part->begin_ms;
    sum->read_ms += part->read_ms;
    sum->write_ms += part->write_ms;
    sum->replica_ms += part->replica_ms;
    sum->commit_ms += part->commit_ms;
    if (part->slowest_ms > sum->slowest_ms) {
        sum->slowest_ms = part->slowest_ms;
        sum->slowest = part->slowest;
    }
    sum->bucket_count = MAX(sum->bucket_count, part->bucket_count);
    for (uint32_t i = 0; i < part->bucket_count; i++)
        sum->latency[i] += part->latency[i];
}

uint64_t load_interval_percentile(const struct load_interval *interval, unsigned percent)
{
    uint64_t seen = 0;

    for (uint32_t i = 0; i < interval->bucket_count; i++) {
        seen += interval->latency[i];
        if (seen * 100 >= interval->succeeded * percent)
            return (lower_bound(i) + lower_bound(i + 1)) / 2;
    }
    return 0;
}
