/* SPDX-License-Identifier: Apache-2.0 */
/* How long a node's disk takes to sync. Each writer reports its durable writes in a slot of its own, one
 * at a time. Any thread may read, and no call blocks. Times are microseconds on one monotonic clock. */
#ifndef TG_COMMON_BASE_SYNC_WATCH_H
#define TG_COMMON_BASE_SYNC_WATCH_H

#include <stdatomic.h>
#include <stdint.h>

enum {
    SYNC_WATCH_SLOTS = 4,
    SYNC_WATCH_SAMPLES = 9,
    SYNC_WATCH_RECENT_US = 10 * 1000 * 1000,
    SYNC_WATCH_SMALL_BYTES = 256 * 1024 /* a larger write measures bandwidth, and is not sampled */
};

/* Zero it to initialize. The fields are private. */
struct sync_watch {
    struct {
        atomic_uint_fast64_t since_us; /* 0 while idle */
        atomic_uint_fast64_t bytes;
    } slots[SYNC_WATCH_SLOTS];
    struct {
        atomic_uint_fast64_t ended_us, took_us;
    } samples[SYNC_WATCH_SAMPLES];
    atomic_uint_fast64_t sampled;
};

struct sync_times {
    /* The median time of one sync in the last small writes, or 0 if none has ended recently. */
    uint64_t recent_us;
    unsigned samples; /* of that median */
    /* The age of the oldest running write, or 0. It includes any time for which the process was
     * suspended. */
    uint64_t oldest_us;
    uint64_t running_bytes; /* of all running writes */
};

/* Both accept a NULL watch. `syncs` is how many the write took; with 0 it is not sampled. */
void sync_watch_begin(struct sync_watch *watch, unsigned slot, uint64_t bytes, uint64_t now_us);
void sync_watch_end(struct sync_watch *watch, unsigned slot, unsigned syncs, uint64_t now_us);

struct sync_times sync_watch_read(const struct sync_watch *watch, uint64_t now_us);

#endif
