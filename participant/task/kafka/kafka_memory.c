/* SPDX-License-Identifier: Apache-2.0 */
/* librdkafka's threads cannot wait for memory. After a refusal, they fetch the batch again later. */
#include "participant/task/kafka/kafka_memory.h"

#include <sys/param.h>

#include "common/base/check.h"

void kafka_memory_open(struct kafka_memory *memory, struct memory_budget *budget)
{
    *memory = (struct kafka_memory){.budget = budget, .lock = PTHREAD_MUTEX_INITIALIZER};
}

/* Sets both sizes, unless their charge does not fit. The caller holds the lock. */
static bool resize(struct kafka_memory *memory, size_t reserved, size_t granted)
{
    const size_t bytes = MAX(reserved, granted > KAFKA_PREFETCH_BYTES ? granted : 0);

    if (!memory_budget_resize(memory->budget, memory->user, &memory->charged, bytes))
        return false;
    memory->reserved = reserved;
    memory->granted = granted;
    return true;
}

void kafka_memory_close(struct kafka_memory *memory)
{
    (void)resize(memory, 0, 0);
    pthread_mutex_destroy(&memory->lock);
}

bool kafka_memory_reserve(struct kafka_memory *memory, uint64_t user, size_t bytes)
{
    pthread_mutex_lock(&memory->lock);
    if (memory->charged == 0) /* a client that several users share may still hold a late response */
        memory->user = user;
    const bool fits = resize(memory, bytes, memory->granted);
    pthread_mutex_unlock(&memory->lock);
    return fits;
}

void kafka_memory_set_merging(struct kafka_memory *memory, bool is_merging)
{
    pthread_mutex_lock(&memory->lock);
    memory->is_merging = is_merging;
    pthread_mutex_unlock(&memory->lock);
}

uint64_t kafka_memory_limit(const struct kafka_memory *memory)
{
    return memory_budget_limit_leaving(memory->budget, 1);
}

static int grant_locked(struct kafka_memory *memory, size_t old_bytes, size_t new_bytes)
{
    TG_CHECK(old_bytes <= memory->granted);
    const size_t granted = memory->granted - old_bytes + new_bytes;
    /* Without a merge, the task consumes the messages of the other grants, which ends those. */
    const size_t needed_at_once = memory->is_merging ? granted : new_bytes;
    const bool is_too_large =
        new_bytes > KAFKA_GRANT_BYTES_MAX || needed_at_once > kafka_memory_limit(memory);

    if (new_bytes > old_bytes && is_too_large)
        return TG_TOO_LARGE;
    if (resize(memory, memory->reserved, granted))
        return 0;
    memory->refused = granted - memory->charged;
    /* Tasks that wait for large batches could otherwise fill the budget with their reservations. */
    if (!memory->is_merging)
        (void)resize(memory, 0, memory->granted);
    return TG_NOMEM;
}

int kafka_memory_grant(struct kafka_memory *memory, size_t old_bytes, size_t new_bytes)
{
    pthread_mutex_lock(&memory->lock);
    const int err = grant_locked(memory, old_bytes, new_bytes);
    pthread_mutex_unlock(&memory->lock);
    return err;
}

int kafka_memory_check(struct kafka_memory *memory, struct tg_errmsg *msg)
{
    pthread_mutex_lock(&memory->lock);
    const size_t refused = memory->refused;
    memory->refused = 0;
    pthread_mutex_unlock(&memory->lock);
    return refused > 0 ? memory_budget_fail(memory->budget, refused, msg) : 0;
}
