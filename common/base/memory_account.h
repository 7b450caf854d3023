/* SPDX-License-Identifier: Apache-2.0 */
/* Charges the memory of one request to a budget, before it is allocated.
 *
 * A thread that works for a request is in an account; thread_pool.h sees to that. Every vector,
 * every large buf and every block from memory_alloc() that the thread creates is charged to that
 * account, until any thread frees it or the account is closed. A refused charge looks like a failed
 * allocation, and the account's owner explains it with memory_account_explain(). Outside an
 * account, nothing is charged. tests/lib/memory_audit.c finds the allocations that lack a charge.
 *
 * Large accounts leave an eighth of each budget to small ones, and a user who holds little may use the
 * reserve of fair_share.h. A charge that does not fit may wait. It
 * gives up early if only other waiting accounts could free enough, so waiters do not deadlock. Do not
 * allocate charged memory while holding a lock that other requests need.
 *
 * All sizes are bytes. All functions are thread-safe and accept a NULL account. */
#ifndef TG_COMMON_BASE_MEMORY_ACCOUNT_H
#define TG_COMMON_BASE_MEMORY_ACCOUNT_H

#include "common/base/memory_budget.h"

enum { MEMORY_BLOCK_OVERHEAD = 16 /* what malloc adds to a block, on average */ };

struct memory_account_options {
    struct memory_budget *budget; /* outlives the account; NULL for no limit */
    uint64_t user;                /* from fair_share_user(), or 0 */
    size_t small_bytes;           /* up to this, the account is small */
    size_t guaranteed_bytes;      /* granted even beyond the limits */
    size_t prepaid_bytes;         /* the first bytes, which the owner has charged to the budget */
    size_t step_bytes;            /* taken from the budget at a time; 0 for 64 KiB */
    /* What a large account is expected to need. It takes this much at once, and only if a quarter of
     * its own budget stays free, so that requests wait before they start instead of halfway. */
    size_t reserve_bytes;
    uint64_t wait_ms;           /* for each charge */
    const atomic_bool *stop[2]; /* optional; either ends a wait */
};

struct memory_account;

/* Exits if the few bytes of the account cannot be allocated. */
struct memory_account *memory_account_open(const struct memory_account_options *options);
/* An account that is never refused and never waits, for work that is bounded otherwise. */
static inline struct memory_account *memory_account_open_unlimited(struct memory_budget *budget)
{
    return memory_account_open(
        &(struct memory_account_options){.budget = budget, .guaranteed_bytes = SIZE_MAX});
}
/* Releases all charges. Blocks that are still allocated stay valid. No thread may be in the
 * account, except other threads that are in memory_account_run(). */
void memory_account_close(struct memory_account *account);

/* Makes `account` the calling thread's. Returns the previous one, to be entered again afterwards. */
struct memory_account *memory_account_enter(struct memory_account *account);
/* Calls run(data) in the account. Another thread may close the account once `run` has started. */
void memory_account_run(struct memory_account *account, void (*run)(void *data), void *data);
struct memory_account *memory_account_current(void);
/* The sum of its charges. */
size_t memory_account_used(struct memory_account *account);
/* The lowest limit among the account's budget and its ancestors; UINT64_MAX for NULL. */
uint64_t memory_account_limit(const struct memory_account *account);
uint64_t memory_account_user(const struct memory_account *account);

/* Guarantees the account `bytes` more than it uses now, even beyond the limits, until the next call.
 * This is for an owner that needs memory in order to free more. */
void memory_account_set_headroom(struct memory_account *account, size_t bytes);

/* If `err` is TG_NOMEM and the account was refused memory, writes the reason to `msg` and returns true. */
bool memory_account_explain(struct memory_account *account, int err, struct tg_errmsg *msg);

/* A charge for memory that is allocated elsewhere, such as by a library. It starts zeroed. */
struct memory_charge {
    struct memory_account *account;
    size_t bytes;
};

/* Returns false, and changes nothing, if an increase is refused. The owner must finally set 0. One
 * thread at a time. */
bool memory_charge_set(struct memory_charge *charge, size_t bytes);

/* Like malloc, calloc, realloc and free, with which they cannot be mixed. */
void *memory_alloc(size_t bytes);
void *memory_calloc(size_t bytes);
void *memory_realloc(void *block, size_t bytes);
void memory_free(void *block);

#endif
