/* SPDX-License-Identifier: Apache-2.0 */
/* Limits the bytes of a writer's transactions so that writing them takes about WRITE_PACE_MS. That
 * bounds the wait in the queue of a disk with low bandwidth. Slow syncs do not lower the limit,
 * since more commits would only take longer. Pure; the caller locks. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_WRITE_PACE_H
#define TG_PARTICIPANT_STORAGE_STORE_WRITE_PACE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/param.h>

enum { WRITE_PACE_MS = 250, WRITE_PACE_BYTES_MIN = 256 * 1024 };

struct write_pace {
    uint64_t batch_bytes; /* the most that one transaction should hold */
    uint64_t commit_ms;   /* the duration of a commit with hardly any data */
    /* After a long commit, the next is kept small, to tell slow syncs from low bandwidth. */
    bool is_probing;
    uint64_t last_bytes, last_ms;
};

static inline uint64_t write_pace_next_bytes(const struct write_pace *pace)
{
    return pace->is_probing ? WRITE_PACE_BYTES_MIN : pace->batch_bytes;
}

/* For compaction, which gets an eighth of the time: each sync of a load may wait for one such
 * commit. */
static inline uint64_t write_pace_background_bytes(const struct write_pace *pace)
{
    const uint64_t syncs_ms = 2 * pace->commit_ms;

    return pace->batch_bytes * (WRITE_PACE_MS + 8 * syncs_ms) / (WRITE_PACE_MS + syncs_ms) / 8;
}

/* Records a commit. A single one has a limited effect, because the process may have been
 * suspended. */
static inline void write_pace_add(struct write_pace *pace, uint64_t bytes, uint64_t ms,
                                  uint64_t batch_bytes_max)
{
    const bool is_small = bytes <= WRITE_PACE_BYTES_MIN;

    pace->commit_ms = MIN(ms, is_small ? pace->last_ms : pace->commit_ms);
    const uint64_t allowed_ms = WRITE_PACE_MS + 2 * pace->commit_ms;
    uint64_t batch = MAX(pace->batch_bytes, bytes * allowed_ms / MAX(ms, 1));

    if (pace->is_probing && pace->last_ms > allowed_ms)
        batch = MAX(pace->last_bytes * allowed_ms / pace->last_ms, pace->batch_bytes / 4);
    pace->batch_bytes = MIN(MAX(batch, 2 * WRITE_PACE_BYTES_MIN), batch_bytes_max);
    pace->is_probing = !is_small && ms > allowed_ms + allowed_ms / 2;
    pace->last_bytes = bytes;
    pace->last_ms = ms;
}

#endif
