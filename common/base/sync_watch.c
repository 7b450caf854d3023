/* SPDX-License-Identifier: Apache-2.0 */
/* A reader may combine the fields of two successive writes, which is harmless in a statistic. */
#include "common/base/sync_watch.h"

#include <stddef.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/latency.h"

void sync_watch_begin(struct sync_watch *watch, unsigned slot, uint64_t bytes, uint64_t now_us)
{
    TG_CHECK(slot < SYNC_WATCH_SLOTS);
    if (watch == NULL)
        return;
    atomic_store(&watch->slots[slot].bytes, bytes);
    atomic_store(&watch->slots[slot].since_us, MAX(now_us, 1));
}

void sync_watch_end(struct sync_watch *watch, unsigned slot, unsigned syncs, uint64_t now_us)
{
    if (watch == NULL)
        return;
    const uint64_t since_us = atomic_exchange(&watch->slots[slot].since_us, 0);
    if (atomic_exchange(&watch->slots[slot].bytes, 0) > SYNC_WATCH_SMALL_BYTES || syncs == 0)
        return;
    const uint64_t at = atomic_fetch_add(&watch->sampled, 1) % SYNC_WATCH_SAMPLES;
    atomic_store(&watch->samples[at].took_us, MAX((now_us - MIN(since_us, now_us)) / syncs, 1));
    atomic_store(&watch->samples[at].ended_us, now_us);
}

struct sync_times sync_watch_read(const struct sync_watch *watch, uint64_t now_us)
{
    struct sync_times times = {0};
    uint64_t recent_us[SYNC_WATCH_SAMPLES] = {0};

    for (unsigned i = 0; i < SYNC_WATCH_SLOTS; i++) {
        const uint64_t since_us = atomic_load(&watch->slots[i].since_us);

        if (since_us != 0 && since_us < now_us)
            times.oldest_us = MAX(times.oldest_us, now_us - since_us);
        times.running_bytes += atomic_load(&watch->slots[i].bytes);
    }
    for (unsigned i = 0; i < SYNC_WATCH_SAMPLES; i++) {
        const uint64_t took_us = atomic_load(&watch->samples[i].took_us);

        if (took_us != 0 &&
            atomic_load(&watch->samples[i].ended_us) + SYNC_WATCH_RECENT_US >= now_us)
            recent_us[times.samples++] = took_us;
    }
    times.recent_us = times.samples > 0 ? latency_median(recent_us, times.samples) : 0;
    return times;
}
