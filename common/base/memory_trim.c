/* SPDX-License-Identifier: Apache-2.0 */
/* Tunes and trims glibc's malloc. */
#include "common/base/memory_trim.h"

#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/machine.h"

enum {
    ARENA_BYTES =
        64 << 20, /* that each arena may keep at its top, beyond the reach of malloc_trim */
    GROWTH_BYTES = 32 << 20, /* since the last trim; less is not worth another */
    IDLE_BYTES = 8 << 20,    /* a node whose requests hold less is idle */
    IDLE_SAMPLES = 20,       /* a bulk load that follows a trim takes a sixth longer */
    SAMPLE_MS = 500,
    BUSY_SAMPLE_MS = 50
};

void memory_trim_configure(uint64_t limit)
{
    mallopt(M_MMAP_THRESHOLD, ARENA_BYTES);
    mallopt(M_TRIM_THRESHOLD, 2 * ARENA_BYTES);
    mallopt(M_ARENA_MAX, (int)MAX(MIN(limit / 8 / ARENA_BYTES, 2 * machine_cpus()), 1));
}

bool memory_trim_is_due(struct memory_trim *t, uint64_t resident)
{
    /* A whole request may fit between two samples. */
    const uint64_t peak = atomic_exchange(&t->budget->peak, 0);
    const bool idle = MAX(peak, atomic_load(&t->budget->used)) < IDLE_BYTES;

    t->idle_samples = idle ? MIN(t->idle_samples + 1, IDLE_SAMPLES) : 0;
    t->lowest = MIN(t->lowest, resident);
    const bool is_idle = t->idle_samples == IDLE_SAMPLES;
    const bool has_grown = resident - t->lowest > GROWTH_BYTES;

    if (is_idle ? !has_grown && !t->trimmed_busy
                : !has_grown || resident <= t->budget->limit / 4 * 3)
        return false;
    t->trimmed_busy = !is_idle;
    return true;
}

/* 0 if unknown. See proc(5). */
static uint64_t resident_bytes(void)
{
    FILE *file = fopen("/proc/self/statm", "re");
    uint64_t resident = 0, shared = 0;

    if (file == NULL)
        return 0;
    if (fscanf(file, "%*s %" SCNu64 " %" SCNu64, &resident, &shared) != 2 || shared > resident)
        resident = shared = 0;
    fclose(file);
    return (resident - shared) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t sample(void *data)
{
    struct memory_trim *t = data;
    const uint64_t resident = resident_bytes();

    if (memory_trim_is_due(t, resident)) {
        malloc_trim(0);
        t->lowest = resident_bytes();
    }
    return resident > t->budget->limit / 2 && t->idle_samples == 0 ? BUSY_SAMPLE_MS : SAMPLE_MS;
}

void memory_trim_start(struct memory_trim *trim)
{
    const struct thread_pool_options options = {
        .threads_min = 1, .threads_max = 1, .on_idle = sample, .data = trim};

    trim->lowest = resident_bytes();
    trim->thread = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
}

void memory_trim_stop(struct memory_trim *trim)
{
    thread_pool_close(trim->thread);
    trim->thread = NULL;
}
