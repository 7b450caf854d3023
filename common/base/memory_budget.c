/* SPDX-License-Identifier: Apache-2.0 */
/* Lock-free memory accounting. */
#include "common/base/memory_budget.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/machine.h"

enum { MIB = 1024 * 1024 };
enum { SMALL_CHARGE_BYTES = 16 * 1024, ROOT_BYTES_MIN = 64 * MIB };

void memory_budget_init_root(struct memory_budget *root, uint64_t memory_bytes, uint64_t fallback)
{
    const uint64_t limit = memory_bytes > 0 ? memory_bytes : fallback;

    memory_budget_init(root, NULL, limit > ROOT_BYTES_MIN ? limit : ROOT_BYTES_MIN, "requests",
                       "retry later or raise memory_bytes");
}

void memory_budget_init(struct memory_budget *budget, struct memory_budget *parent, uint64_t limit,
                        const char *holders, const char *advice)
{
    *budget = (struct memory_budget){.parent = parent,
                                     .limit = limit,
                                     .holders = holders,
                                     .advice = advice != NULL ? advice : parent->advice};
}

static uint64_t free_bytes(const struct memory_budget *budget, uint64_t used)
{
    used += atomic_load(&budget->cached);
    return used < budget->limit ? budget->limit - used : 0;
}

bool memory_budget_charge_leaving(struct memory_budget *budget, uint64_t bytes, unsigned spare)
{
    if (budget == NULL)
        return true;
    /* Adding first and undoing it would let one huge request make small ones fail meanwhile. */
    uint_fast64_t used = atomic_load(&budget->used);
    do {
        if (bytes > free_bytes(budget, used + budget->limit / 16 * spare))
            return false;
    } while (!atomic_compare_exchange_weak(&budget->used, &used, used + bytes));
    if (used + bytes > atomic_load(&budget->peak))
        atomic_store(&budget->peak, used + bytes);
    if (memory_budget_charge_leaving(budget->parent, bytes, spare))
        return true;
    atomic_fetch_sub(&budget->used, bytes);
    return false;
}

void memory_budget_force(struct memory_budget *budget, uint64_t bytes)
{
    for (; budget != NULL; budget = budget->parent)
        atomic_fetch_add(&budget->used, bytes);
}

void memory_budget_release(struct memory_budget *budget, uint64_t bytes)
{
    for (; budget != NULL; budget = budget->parent) {
        const uint64_t before = atomic_fetch_sub(&budget->used, bytes);
        TG_CHECK(before >= bytes);
    }
}

bool memory_budget_resize(struct memory_budget *budget, uint64_t user, size_t *held, size_t bytes)
{
    return memory_budget_resize_leaving(budget, user, held, bytes,
                                        user != 0 && bytes > SMALL_CHARGE_BYTES);
}

bool memory_budget_resize_leaving(struct memory_budget *budget, uint64_t user, size_t *held,
                                  size_t bytes, unsigned spare)
{
    struct memory_user *entry = memory_budget_user(budget, user);

    if (bytes < *held) {
        memory_budget_release(budget, *held - bytes);
    } else if (bytes > *held && !memory_budget_charge_leaving(budget, bytes - *held, spare)) {
        if (entry == NULL || bytes - *held > memory_budget_share(budget, entry, spare))
            return false;
        memory_budget_force(budget, bytes - *held);
    }
    if (entry != NULL)
        atomic_fetch_add(&entry->used, (uint64_t)bytes - *held); /* wraps for a decrease */
    *held = bytes;
    return true;
}

struct memory_user *memory_budget_user(struct memory_budget *budget, uint64_t user)
{
    if (budget == NULL || user == 0)
        return NULL;
    while (budget->parent != NULL)
        budget = budget->parent;
    for (uint64_t i = 0; i < MEMORY_USERS_MAX; i++) {
        struct memory_user *entry = &budget->users[(user + i) % MEMORY_USERS_MAX];
        uint_fast64_t id = atomic_load(&entry->id);

        if ((id == 0 && atomic_compare_exchange_strong(&entry->id, &id, user)) || id == user)
            return entry;
    }
    return &budget->users[user % MEMORY_USERS_MAX];
}

/* The part of `used` that counts against a user's reserve. Forced charges can take the largest user
 * beyond the limit, as when many small loads are open. That excess must
 * not use up the reserve of the other users. Holdings are known only for the whole node, so the result
 * errs on the high side. */
static uint64_t without_excess(const struct memory_budget *budget, uint64_t limit, uint64_t used,
                               uint64_t held)
{
    uint64_t sum = 0, largest = 0;

    if (used <= limit)
        return used;
    while (budget->parent != NULL)
        budget = budget->parent;
    for (int i = 0; i < MEMORY_USERS_MAX; i++) {
        const uint64_t bytes = atomic_load(&budget->users[i].used);

        sum += bytes;
        largest = MAX(largest, bytes);
    }
    return held < largest ? MIN(used, limit + sum - largest) : used;
}

uint64_t memory_budget_share(const struct memory_budget *budget, const struct memory_user *user,
                             unsigned spare)
{
    uint64_t share = UINT64_MAX;

    for (; budget != NULL; budget = budget->parent) {
        const uint64_t used = atomic_load(&budget->used);
        const uint64_t limit = memory_budget_limit_leaving(budget, spare);
        const uint64_t held = user != NULL ? atomic_load(&user->used) : used;
        const uint64_t own =
            fair_share_available(limit, without_excess(budget, limit, used, held), held);

        share = own < share ? own : share;
    }
    return share;
}

static const struct memory_budget *fullest(const struct memory_budget *budget)
{
    for (const struct memory_budget *b = budget->parent; b != NULL; b = b->parent)
        if (free_bytes(b, atomic_load(&b->used)) < free_bytes(budget, atomic_load(&budget->used)))
            budget = b;
    return budget;
}

uint64_t memory_budget_available(const struct memory_budget *budget)
{
    if (budget == NULL)
        return UINT64_MAX;
    budget = fullest(budget);
    return free_bytes(budget, atomic_load(&budget->used));
}

bool memory_budget_is_contended(const struct memory_budget *budget)
{
    for (; budget != NULL; budget = budget->parent)
        if (atomic_load(&budget->waiters) > 0 && atomic_load(&budget->used) > budget->limit / 2)
            return true;
    return false;
}

int memory_budget_fail(const struct memory_budget *budget, uint64_t bytes, struct tg_errmsg *msg)
{
    budget = fullest(budget);
    const uint64_t used = atomic_load(&budget->used);

    return tg_fail(msg, TG_NOMEM,
                   "memory limit exceeded: %s on this node use %" PRIu64 " of %" PRIu64
                   " MiB, and this one needs %" PRIu64 " MiB more; %s",
                   budget->holders, used / MIB, budget->limit / MIB,
                   bytes / MIB + (bytes % MIB != 0), budget->advice);
}

uint64_t memory_budget_default(void)
{
    return machine_memory() / 2;
}
