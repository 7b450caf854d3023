/* SPDX-License-Identifier: Apache-2.0 */
/* Maps elapsed time (rule 9: timeouts use elapsed time) to timestamps, so that the age of a version
 * follows from its completion time, yet a jump of the wall clock expires nothing.
 *
 * Samples thin out with age, as in an exponential histogram (Datar et al., SODA 2002). An age is
 * never overestimated, and underestimated by at most 1/32 of it or AGE_STEP_MS, whichever is
 * more. */
#ifndef TG_COORDINATOR_MACHINE_STATE_AGE_MAP_H
#define TG_COORDINATOR_MACHINE_STATE_AGE_MAP_H

#include "common/codec/record.h"

enum { AGE_STEP_MS = 512, AGE_SAMPLES_MAX = 1024 /* enough for a century */ };

/* Every timestamp up to timestamp_us was assigned at or before elapsed_ms. */
#define AGE_SAMPLE_FIELDS(F)      \
    F(UINT(uint64_t), elapsed_ms) \
    F(UINT(uint64_t), timestamp_us)
RECORD_DECLARE(age_sample, AGE_SAMPLE_FIELDS);

#define AGE_MAP_FIELDS(F) F(ARRAY(INLINE(age_sample), count, AGE_SAMPLES_MAX), samples)
RECORD_DECLARE(age_map, AGE_MAP_FIELDS);

/* Records that elapsed time advances from `last` to now_ms. */
void age_map_advance(struct age_map *map, struct age_sample last, uint64_t now_ms);
/* The latest timestamp known to have been assigned at or before elapsed_ms, or 0. */
uint64_t age_map_timestamp(const struct age_map *map, uint64_t elapsed_ms);

/* The lowest estimate of the wall time at now_ms, from the samples of the last window_ms and the
 * one before. So a forward jump counts only once it has lasted that long. UINT64_MAX without
 * samples. */
uint64_t age_map_settled_time(const struct age_map *map, uint64_t now_ms, uint64_t window_ms);

#endif
