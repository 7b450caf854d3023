/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the last sample of each interval. Intervals are aligned powers of two, so they nest as they
 * widen. */
#include "coordinator/machine/state/age_map.h"

#include "common/base/search.h"

enum { INTERVALS_PER_AGE = 32 };

RECORD_DEFINE(age_sample, AGE_SAMPLE_FIELDS, );
RECORD_DEFINE(age_map, AGE_MAP_FIELDS, );

static bool in_same_interval(uint64_t earlier_ms, uint64_t later_ms, uint64_t now_ms)
{
    uint64_t width_ms = (now_ms - later_ms) / INTERVALS_PER_AGE | AGE_STEP_MS;
    int shift = 63 - __builtin_clzll(width_ms);

    return earlier_ms >> shift == later_ms >> shift;
}

void age_map_advance(struct age_map *map, struct age_sample last, uint64_t now_ms)
{
    uint32_t kept = 0;

    if (in_same_interval(last.elapsed_ms, now_ms, now_ms))
        return;
    for (uint32_t i = map->count == AGE_SAMPLES_MAX ? 1 : 0; i < map->count; i++) {
        const struct age_sample *next = i + 1 < map->count ? &map->samples[i + 1] : &last;

        if (!in_same_interval(map->samples[i].elapsed_ms, next->elapsed_ms, now_ms))
            map->samples[kept++] = map->samples[i];
    }
    map->samples[kept] = last;
    map->count = kept + 1;
}

uint64_t age_map_timestamp(const struct age_map *map, uint64_t elapsed_ms)
{
    uint32_t at;

    BINARY_SEARCH(at, map->count, map->samples[at].elapsed_ms <= elapsed_ms);
    return at > 0 ? map->samples[at - 1].timestamp_us : 0;
}

uint64_t age_map_settled_time(const struct age_map *map, uint64_t now_ms, uint64_t window_ms)
{
    uint64_t lowest_us = UINT64_MAX;
    uint64_t age_ms = 0;

    for (uint32_t i = map->count; age_ms < window_ms && i-- > 0;) {
        const struct age_sample *sample = &map->samples[i];

        age_ms = now_ms > sample->elapsed_ms ? now_ms - sample->elapsed_ms : 0;
        if (sample->timestamp_us != 0 && sample->timestamp_us + age_ms * 1000 < lowest_us)
            lowest_us = sample->timestamp_us + age_ms * 1000;
    }
    return lowest_us;
}
