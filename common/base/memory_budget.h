/* SPDX-License-Identifier: Apache-2.0 */
/* Limits on the memory that requests hold. Memory is charged before it is allocated, so that a request
 * is refused instead of the kernel killing the process.
 *
 * Budgets form a tree with one root per node. A charge counts toward a budget and all its ancestors, and
 * must fit each of them, so the limits of children may add up to more than their parent's.
 *
 * All sizes are bytes. Every function is thread-safe, none blocks, and a NULL budget has no limit. */
#ifndef TG_COMMON_BASE_MEMORY_BUDGET_H
#define TG_COMMON_BASE_MEMORY_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

enum { MEMORY_USERS_MAX = 256 /* since startup; further ones share an entry with another */ };

/* What the requests of one user hold on the node. */
struct memory_user {
    atomic_uint_fast64_t id; /* from fair_share_user(); 0 if the entry is free */
    atomic_uint_fast64_t used;
};

/* The owner sets the first four members before the first charge, and zeroes the rest. */
struct memory_budget {
    struct memory_budget *parent; /* borrowed; NULL for the root */
    uint64_t limit;
    const char *holders; /* for messages, in the plural: "loads" */
    const char *advice;  /* ends them: "retry later or raise loads_memory_bytes" */
    atomic_uint_fast64_t used;
    atomic_uint_fast64_t peak;         /* of `used`, roughly, since memory_trim.h last reset it */
    atomic_uint waiters;               /* threads that wait for memory; see memory_account.h */
    atomic_uint_fast64_t waiters_hold; /* the memory that they hold */
    atomic_uint_fast64_t cached; /* held by caches, beside `used`; under a third of the limit */
    struct memory_user users[MEMORY_USERS_MAX]; /* only in the root */
};

/* Sets up a node's root from its option memory_bytes, or from `fallback` if that is 0. The limit is at
 * least 64 MiB. */
void memory_budget_init_root(struct memory_budget *root, uint64_t memory_bytes, uint64_t fallback);
/* Sets up a budget within `parent`. If `advice` is NULL, the parent's applies. */
void memory_budget_init(struct memory_budget *budget, struct memory_budget *parent, uint64_t limit,
                        const char *holders, const char *advice);

/* Returns false, and charges nothing, unless the bytes leave `spare` sixteenths of each budget
 * free. */
bool memory_budget_charge_leaving(struct memory_budget *budget, uint64_t bytes, unsigned spare);
static inline uint64_t memory_budget_limit_leaving(const struct memory_budget *budget,
                                                   unsigned spare)
{
    return budget->limit - budget->limit / 16 * spare - atomic_load(&budget->cached);
}
/* Charges even beyond the limits. For memory that is bounded otherwise and cannot be refused. */
void memory_budget_force(struct memory_budget *budget, uint64_t bytes);
void memory_budget_release(struct memory_budget *budget, uint64_t bytes);
/* Changes one object's charge, *held, to `bytes`. Returns false, and changes nothing, if the increase does
 * not fit. The owner must finally change it to 0. `user` is from fair_share_user(), or 0, and the same each
 * time. A large charge leaves a sixteenth of each budget free, without which the other users would have no
 * reserve. */
bool memory_budget_resize(struct memory_budget *budget, uint64_t user, size_t *held, size_t bytes);
/* Like memory_budget_resize, but an increase leaves `spare` sixteenths of each budget free. */
bool memory_budget_resize_leaving(struct memory_budget *budget, uint64_t user, size_t *held,
                                  size_t bytes, unsigned spare);

/* Finds or creates a user's entry. Returns NULL for user 0. */
struct memory_user *memory_budget_user(struct memory_budget *budget, uint64_t user);
/* The largest charge to which fair_share.h entitles the user, with limits that leave `spare` sixteenths.
 * It may exceed them, so it must be forced. A NULL user is entitled to no reserve. */
uint64_t memory_budget_share(const struct memory_budget *budget, const struct memory_user *user,
                             unsigned spare);

/* The largest charge that would fit now. */
uint64_t memory_budget_available(const struct memory_budget *budget);
/* Whether requests wait for memory that those of this budget could free. */
bool memory_budget_is_contended(const struct memory_budget *budget);
/* Explains why `bytes` were refused, naming the budget or ancestor with the least free. `budget` is not
 * NULL. Returns TG_NOMEM. */
int memory_budget_fail(const struct memory_budget *budget, uint64_t bytes, struct tg_errmsg *msg);

/* The default limit of a node's root: half of the lower of physical memory and the limit of the process's
 * control group. The rest is for the page cache, thread stacks and the allocator's overhead. */
uint64_t memory_budget_default(void);

#endif
