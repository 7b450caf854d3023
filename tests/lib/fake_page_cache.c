/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the requested pages in a hash set. */
#include "tests/lib/fake_page_cache.h"

#include <pthread.h>
#include <string.h>

#include "common/base/check.h"

enum { SLOTS = 32768 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool is_evicted;
static pthread_t evictor;
static uintptr_t pages[SLOTS];
static struct page_counts counts;

/* Returns the number of missing pages, and adds them if `add` is set. */
static uint64_t visit(struct slice bytes, bool add)
{
    const uintptr_t begin = (uintptr_t)bytes.data;
    uint64_t missing = 0;

    for (uintptr_t page = begin / FAKE_PAGE_BYTES;
         is_evicted && page * FAKE_PAGE_BYTES < begin + bytes.len; page++) {
        size_t slot = page % SLOTS;

        while (pages[slot] != 0 && pages[slot] != page)
            slot = (slot + 1) % SLOTS;
        missing += pages[slot] == 0;
        if (add && pages[slot] == 0) {
            pages[slot] = page;
            counts.bytes += FAKE_PAGE_BYTES;
            TG_CHECK(counts.bytes / FAKE_PAGE_BYTES < SLOTS);
        }
    }
    return missing;
}

static bool has(const struct page_cache *cache, struct slice bytes)
{
    (void)cache;
    pthread_mutex_lock(&lock);
    counts.probes++;
    const bool found = visit(bytes, false) == 0;
    pthread_mutex_unlock(&lock);
    return found;
}

static void request(const struct page_cache *cache, struct slice bytes)
{
    (void)cache;
    pthread_mutex_lock(&lock);
    counts.requests++;
    counts.own_requests += is_evicted && pthread_equal(evictor, pthread_self());
    visit(bytes, true);
    pthread_mutex_unlock(&lock);
}

const struct page_cache *fake_page_cache(void)
{
    static const struct page_cache fake = {has, request};

    return &fake;
}

static void reset(bool evicted)
{
    pthread_mutex_lock(&lock);
    is_evicted = evicted;
    evictor = pthread_self();
    memset(pages, 0, sizeof pages);
    counts = (struct page_counts){0};
    pthread_mutex_unlock(&lock);
}

void fake_page_cache_evict(void)
{
    reset(true);
}

void fake_page_cache_fill(void)
{
    reset(false);
}

struct page_counts fake_page_cache_counts(void)
{
    pthread_mutex_lock(&lock);
    const struct page_counts now = counts;
    pthread_mutex_unlock(&lock);
    return now;
}
