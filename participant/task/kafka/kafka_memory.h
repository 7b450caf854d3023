/* SPDX-License-Identifier: Apache-2.0 */
/* The memory for the messages that one client has fetched. A task reserves enough for a usual backlog, and
 * librdkafka asks for a grant before it allocates. The budget is charged for the reservation or for the sum
 * of the grants, whichever is more. Thread-safe.
 *
 * Only the pinned librdkafka asks for grants; see scripts/patches/rdkafka/3-bounded-unpacking.patch. */
#ifndef TG_PARTICIPANT_TASK_KAFKA_KAFKA_MEMORY_H
#define TG_PARTICIPANT_TASK_KAFKA_KAFKA_MEMORY_H

#include <pthread.h>

#include "common/base/memory_budget.h"

enum {
    /* A usual backlog, with the limits in kafka_client.c. Grants up to this sum need no charge, so that a
     * task without a reservation can notice a new backlog, and can finish its batch. */
    KAFKA_PREFETCH_BYTES = 16 * 1024 * 1024,
    KAFKA_GRANT_BYTES_MAX = 1024 * 1024 * 1024 /* librdkafka counts in 32 bits */
};

/* Private. Sizes are bytes. */
struct kafka_memory {
    struct memory_budget *budget;
    pthread_mutex_t lock; /* guards the rest */
    uint64_t user;
    bool is_merging;
    size_t reserved, granted, charged;
    size_t refused; /* an increase that did not fit, since kafka_memory_check(); or 0 */
};

/* Borrows `budget`. */
void kafka_memory_open(struct kafka_memory *memory, struct memory_budget *budget);
void kafka_memory_close(struct kafka_memory *memory);

/* Changes the reservation. Returns false, and changes nothing, if an increase does not fit. `user` is from
 * fair_share_user(), and also pays for the grants. The task must finally change it to 0. */
bool kafka_memory_reserve(struct kafka_memory *memory, uint64_t user, size_t bytes);
/* Declares whether the task must hold a batch of each partition at once. */
void kafka_memory_set_merging(struct kafka_memory *memory, bool is_merging);

/* Changes one grant. A decrease always succeeds. An increase can fail with TG_TOO_LARGE if waiting would not
 * help, or with TG_NOMEM if the budget is full for now. Except in a merge, that also ends the reservation. */
int kafka_memory_grant(struct kafka_memory *memory, size_t old_bytes, size_t new_bytes);
/* The size above which a grant, or the sum of those of a merge, is too large. */
uint64_t kafka_memory_limit(const struct kafka_memory *memory);
/* Returns TG_NOMEM, with the reason, if a grant has failed with that since the last call. Otherwise
 * returns 0 and leaves `msg` unchanged. */
int kafka_memory_check(struct kafka_memory *memory, struct tg_errmsg *msg);

#endif
