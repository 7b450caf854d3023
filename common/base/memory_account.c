/* SPDX-License-Identifier: Apache-2.0 */
/* An account takes memory from its budget in steps, so that most allocations touch no shared counter.
 * Waiters poll, so that releasing memory stays free of locks that requests share.
 *
 * Each budget knows how much its waiters hold. A waiter that would not fit even after all other accounts
 * had closed gives up, which breaks every cycle of waiters within a node. */
#include "common/base/memory_account.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/check.h"

enum { STEP_BYTES = 64 * 1024, POLL_MS = 10, STUCK_POLLS_MAX = 1000, CROWDED_POLLS = 200 };

/* The sixteenths of each budget that a charge leaves free. */
enum { SPARE_GUARANTEED = 0, SPARE_SMALL = 1, SPARE_LARGE = 2, SPARE_RESERVE = 4 };

struct memory_account {
    struct memory_account_options options;
    struct memory_user *user; /* may be NULL */
    pthread_mutex_t lock;     /* protects the fields below; never held while waiting */
    size_t used;              /* by all charges */
    size_t taken;             /* from the budget; at least `used` */
    size_t floor;             /* the part of `taken` that is kept even if unused */
    size_t ceiling;           /* guaranteed by memory_account_set_headroom(), or 0 */
    size_t charges; /* and runs that refer to the account, which is freed after the last */
    bool closed;
    bool refused;
    struct tg_errmsg refusal;
};

static _Thread_local struct memory_account *current;

struct memory_account *memory_account_open(const struct memory_account_options *options)
{
    if (options->budget == NULL)
        return NULL;
    struct memory_account *a = tg_must_calloc(1, sizeof *a);

    a->options = *options;
    if (options->step_bytes == 0)
        a->options.step_bytes = STEP_BYTES;
    a->user = memory_budget_user(options->budget, options->user);
    a->taken = options->prepaid_bytes;
    a->options.reserve_bytes = MIN(options->reserve_bytes, memory_account_limit(a) / 8);
    pthread_mutex_init(&a->lock, NULL);
    return a;
}

/* Call after charging or releasing the difference. Requires the lock. */
static void set_taken(struct memory_account *a, size_t taken)
{
    if (a->user != NULL)
        atomic_fetch_add(&a->user->used, (uint64_t)taken - a->taken); /* wraps for a decrease */
    a->taken = taken;
}

/* Keeps at least the prepaid bytes, which the owner releases. Requires the lock. */
static void release_to(struct memory_account *a, size_t taken)
{
    taken = MAX(taken, a->options.prepaid_bytes);
    if (taken == a->taken)
        return;
    memory_budget_release(a->options.budget, a->taken - taken);
    set_taken(a, taken);
}

static void unlock(struct memory_account *a)
{
    const bool unused = a->closed && a->charges == 0;

    pthread_mutex_unlock(&a->lock);
    if (!unused)
        return;
    pthread_mutex_destroy(&a->lock);
    free(a);
}

void memory_account_close(struct memory_account *a)
{
    if (a == NULL)
        return;
    TG_CHECK(a != current);
    pthread_mutex_lock(&a->lock);
    release_to(a, 0);
    a->closed = true;
    unlock(a);
}

struct memory_account *memory_account_enter(struct memory_account *account)
{
    struct memory_account *previous = current;

    current = account;
    return previous;
}

void memory_account_run(struct memory_account *a, void (*run)(void *data), void *data)
{
    struct memory_account *outer = memory_account_enter(a);

    if (a != NULL) {
        pthread_mutex_lock(&a->lock);
        a->charges++;
        pthread_mutex_unlock(&a->lock);
    }
    run(data);
    TG_CHECK(memory_account_enter(outer) == a);
    if (a != NULL) {
        pthread_mutex_lock(&a->lock);
        a->charges--;
        unlock(a);
    }
}

size_t memory_account_used(struct memory_account *a)
{
    if (a == NULL)
        return 0;
    pthread_mutex_lock(&a->lock);
    const size_t used = a->used;
    pthread_mutex_unlock(&a->lock);
    return used;
}

uint64_t memory_account_limit(const struct memory_account *a)
{
    uint64_t limit = UINT64_MAX;

    for (const struct memory_budget *b = a != NULL ? a->options.budget : NULL; b != NULL;
         b = b->parent)
        limit = MIN(limit, b->limit);
    return limit;
}

void memory_account_set_headroom(struct memory_account *a, size_t bytes)
{
    if (a == NULL)
        return;
    pthread_mutex_lock(&a->lock);
    a->ceiling = bytes > 0 ? a->used + bytes : 0;
    pthread_mutex_unlock(&a->lock);
}

struct memory_account *memory_account_current(void)
{
    return current;
}

uint64_t memory_account_user(const struct memory_account *a)
{
    return a != NULL ? a->options.user : 0;
}

bool memory_account_explain(struct memory_account *a, int err, struct tg_errmsg *msg)
{
    if (a == NULL || err != TG_NOMEM)
        return false;
    pthread_mutex_lock(&a->lock);
    const bool refused = a->refused;
    if (refused)
        *msg = a->refusal;
    pthread_mutex_unlock(&a->lock);
    return refused;
}

/* ---- Growing ---- */

/* The lowest budget in which `bytes` would not fit if it were empty, or held only by its waiters. */
static const struct memory_budget *find_stuck(const struct memory_budget *b, uint64_t bytes,
                                              unsigned spare, bool with_waiters)
{
    for (; b != NULL; b = b->parent)
        if (bytes + (with_waiters ? atomic_load(&b->waiters_hold) : 0) >
            memory_budget_limit_leaving(b, spare))
            return b;
    return NULL;
}

/* Requires the lock. If `crowded`, the reserve is taken even if that leaves less than SPARE_RESERVE. */
static bool try_grow(struct memory_account *a, size_t bytes, bool crowded)
{
    const struct memory_account_options *o = &a->options;
    size_t want = roundup(a->used + bytes, o->step_bytes);
    const unsigned spare = want > o->small_bytes     ? SPARE_LARGE
                           : o->guaranteed_bytes > 0 ? SPARE_GUARANTEED
                                                     : SPARE_SMALL;
    const bool reserves = spare == SPARE_LARGE && a->floor < o->reserve_bytes;

    if (a->closed || want <= a->taken) {
        a->used += bytes;
        return true;
    }
    if (reserves) {
        want = MAX(want, o->reserve_bytes);
        /* Only its own budget must keep SPARE_RESERVE free: others may hold their part of an
         * ancestor for hours. */
        if (!crowded && atomic_load(&o->budget->used) + want - a->taken >
                            memory_budget_limit_leaving(o->budget, SPARE_RESERVE))
            return false;
    }
    /* A thread outside the account, such as the loop with a finished chunk, can neither wait nor fail. */
    const bool is_forced = want <= MAX(o->guaranteed_bytes, a->ceiling) || a != current;
    if (is_forced || !memory_budget_charge_leaving(o->budget, want - a->taken, spare)) {
        if (!is_forced &&
            (a->user == NULL || want - a->taken > memory_budget_share(o->budget, a->user, spare)))
            return false;
        memory_budget_force(o->budget, want - a->taken);
    }
    if (reserves)
        a->floor = o->reserve_bytes;
    set_taken(a, want);
    a->used += bytes;
    return true;
}

/* Requires the lock, but releases it meanwhile. */
static void sleep_unlocked(struct memory_account *a, uint64_t ms)
{
    pthread_mutex_unlock(&a->lock);
    nanosleep(&(struct timespec){(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}, NULL);
    pthread_mutex_lock(&a->lock);
}

static bool is_stopped(const struct memory_account_options *o)
{
    return (o->stop[0] != NULL && atomic_load(o->stop[0])) ||
           (o->stop[1] != NULL && atomic_load(o->stop[1]));
}

static void count_waiter(struct memory_budget *b, int change, size_t held)
{
    for (; b != NULL; b = b->parent) { /* both sums wrap for a decrease */
        atomic_fetch_add(&b->waiters, (unsigned)change);
        atomic_fetch_add(&b->waiters_hold, (uint64_t)change * held);
    }
}

/* Requires the lock, but releases it meanwhile. */
static bool wait_and_grow(struct memory_account *a, size_t bytes)
{
    const struct memory_account_options *o = &a->options;
    const size_t held = a->taken;
    const size_t more = MAX(a->used + bytes, o->reserve_bytes) + o->step_bytes - held;
    uint64_t stuck_polls = 0, crowded_polls = 0;
    bool granted = false;

    if (a->refused || find_stuck(o->budget, held + more, SPARE_LARGE, false) != NULL)
        return false;
    count_waiter(o->budget, 1, held);
    for (uint64_t ms = 0; !granted && ms < o->wait_ms && !is_stopped(o); ms += POLL_MS) {
        const struct memory_budget *stuck = find_stuck(o->budget, more, SPARE_LARGE, true);

        /* Other kinds of request may keep their part of an ancestor for hours, so an account that has its
         * reserve is also stuck once all that share its budget have waited for a while. */
        if (stuck == NULL && a->floor > 0 && ms >= CROWDED_POLLS * POLL_MS &&
            atomic_load(&o->budget->waiters) > 1 &&
            atomic_load(&o->budget->used) < atomic_load(&o->budget->waiters_hold) + a->floor)
            stuck = o->budget;
        /* The larger the account, the sooner it gives up, since that helps the others most. */
        if (stuck == NULL)
            stuck_polls = 0;
        else if (++stuck_polls > MIN(4 * stuck->limit / (held + 1), STUCK_POLLS_MAX))
            break;
        sleep_unlocked(a, POLL_MS);
        /* So many may wait for a reserve that their own memory keeps SPARE_RESERVE from becoming free. */
        crowded_polls =
            find_stuck(o->budget, more, SPARE_RESERVE, true) != NULL ? crowded_polls + 1 : 0;
        granted = try_grow(a, bytes, crowded_polls > CROWDED_POLLS);
    }
    count_waiter(o->budget, -1, held);
    return granted;
}

/* Requires the lock. */
static bool grow(struct memory_account *a, size_t bytes)
{
    if (try_grow(a, bytes, false) || (a->options.wait_ms > 0 && wait_and_grow(a, bytes)))
        return true;
    if (!a->refused)
        memory_budget_fail(a->options.budget, bytes, &a->refusal);
    a->refused = true;
    return false;
}

/* Requires the lock. Keeps a step, so that a block that comes and goes costs nothing. */
static void shrink(struct memory_account *a, size_t bytes)
{
    TG_CHECK(bytes <= a->used);
    a->used -= bytes;
    const size_t step = a->options.step_bytes;
    const size_t keep = MAX(roundup(a->used, step) + step, a->floor);

    if (!a->closed && a->taken > keep)
        release_to(a, keep);
}

/* A block that has outlived its account would otherwise grow without being counted. */
static bool move_to_current(struct memory_charge *charge, size_t bytes)
{
    struct memory_charge moved = {0};

    if (!memory_charge_set(&moved, bytes))
        return false;
    (void)memory_charge_set(charge, 0);
    *charge = moved;
    return true;
}

bool memory_charge_set(struct memory_charge *charge, size_t bytes)
{
    struct memory_account *a = charge->account != NULL ? charge->account : current;

    if (a == NULL || bytes == charge->bytes)
        return true;
    if (bytes > SIZE_MAX / 4)
        return false;
    pthread_mutex_lock(&a->lock);
    if (a->closed && bytes > charge->bytes && current != NULL && current != a) {
        pthread_mutex_unlock(&a->lock);
        return move_to_current(charge, bytes);
    }
    if (bytes < charge->bytes)
        shrink(a, charge->bytes - bytes);
    const bool fits = bytes < charge->bytes || grow(a, bytes - charge->bytes);
    if (fits) {
        a->charges = a->charges + (bytes > 0) - (charge->bytes > 0);
        *charge = (struct memory_charge){bytes > 0 ? a : NULL, bytes};
    }
    unlock(a);
    return fits;
}

/* ---- Blocks, each preceded by its charge ---- */

_Static_assert(sizeof(struct memory_charge) % _Alignof(max_align_t) == 0, "blocks stay aligned");

void *memory_realloc(void *block, size_t bytes)
{
    struct memory_charge *old = block != NULL ? (struct memory_charge *)block - 1 : NULL;
    struct memory_charge charge = old != NULL ? *old : (struct memory_charge){0};
    const size_t before = charge.bytes, cost = sizeof charge + bytes + MEMORY_BLOCK_OVERHEAD;

    if (bytes > SIZE_MAX / 4 || !memory_charge_set(&charge, MAX(cost, before)))
        return NULL;
    struct memory_charge *moved = realloc(old, sizeof charge + bytes);
    (void)memory_charge_set(&charge, moved != NULL ? MIN(cost, charge.bytes) : before);
    if (moved == NULL && old != NULL)
        *old = charge; /* its account may have changed */
    if (moved == NULL)
        return NULL;
    *moved = charge;
    return moved + 1;
}

void *memory_alloc(size_t bytes)
{
    return memory_realloc(NULL, bytes);
}

void *memory_calloc(size_t bytes)
{
    void *block = memory_alloc(bytes);

    return block != NULL ? memset(block, 0, bytes) : NULL;
}

void memory_free(void *block)
{
    if (block == NULL)
        return;
    struct memory_charge *charge = (struct memory_charge *)block - 1;

    (void)memory_charge_set(charge, 0);
    free(charge);
}
