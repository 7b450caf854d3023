/* SPDX-License-Identifier: Apache-2.0 */
/* Measures and compares the response times of nodes. No I/O and no locks. Times are monotonic
 * microseconds. */
#ifndef TG_COMMON_BASE_LATENCY_H
#define TG_COMMON_BASE_LATENCY_H

#include <stdbool.h>
#include <stdint.h>

enum {
    LATENCY_SILENT_US = 1000 * 1000, /* a ping or a sync that takes this long is not waited for */
    /* A longer interval between two ticks means that the observer itself was not running. */
    LATENCY_TICK_US_MAX = 300 * 1000,
    LATENCY_PEAK_US = 1000 * 1000,
    PING_SAMPLES = 4
};

/* Whether a time is far above the usual one, both as a ratio and by `margin_us`. */
static inline bool latency_is_outlier(uint64_t us, uint64_t usual_us, uint64_t margin_us)
{
    return us > 3 * usual_us && us >= usual_us + margin_us;
}

/* The lower median of at least one time. Sorts them. */
uint64_t latency_median(uint64_t *times, uint32_t count);

/* The times of the nodes with which one is compared. Zero it to initialize. */
struct latency_group {
    uint32_t count;
    uint64_t worst_us[2];
};
void latency_group_add(struct latency_group *group, uint64_t us);
/* The worst time or, among three or more, the second worst. A median would make outliers of the three
 * replicas of a busy tablet in an otherwise idle cluster. */
static inline uint64_t latency_group_usual(const struct latency_group *group)
{
    return group->worst_us[group->count >= 3];
}

/* The highest recent time. Once it is LATENCY_PEAK_US old, any new time replaces it. */
struct latency_peak {
    uint64_t us, at_us;
};
void latency_peak_add(struct latency_peak *peak, uint64_t us, uint64_t now_us);

/* The pings to one node, one at a time. Zero it to initialize. */
struct ping_times {
    bool is_in_flight, is_unanswered;
    uint64_t sent_us;
    uint64_t silent_us;     /* since the first unanswered ping, while the sender was running */
    uint64_t round_trip_us; /* the shortest of the last few, which leaves out waits for a CPU */
    uint64_t samples[PING_SAMPLES], count;
};
void ping_times_begin(struct ping_times *times, uint64_t now_us);
void ping_times_end(struct ping_times *times, bool is_answered, uint64_t now_us);
void ping_times_tick(struct ping_times *times, uint64_t elapsed_us);

#endif
