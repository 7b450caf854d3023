/* SPDX-License-Identifier: Apache-2.0 */
/* A short list of large windows, searched in order. */
#include "participant/storage/tablet/window_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "participant/storage/store/rowset_cache.h"

enum {
    BUDGET_SHARE = 16,
    DEFAULT_BYTES = 64 * 1024 * 1024, /* without a budget */
    WINDOW_BYTES_MAX = 32 * 1024 * 1024,
    WINDOWS_MAX = 4096,
    AGE_MAX = 12
};

struct window_cache {
    struct memory_account *account;
    size_t bytes_max;
    struct cache_metrics metrics;
    pthread_mutex_t lock;   /* protects everything below, and the windows' ages and links */
    struct window *windows; /* the most recently used first */
    size_t bytes;
};

struct window_cache *window_cache_open(struct memory_budget *memory)
{
    struct window_cache *cache = tg_must_calloc(1, sizeof *cache);

    cache->account = memory_account_open_unlimited(memory);
    cache->bytes_max = memory != NULL ? memory->limit / BUDGET_SHARE : DEFAULT_BYTES;
    cache->metrics = cache_metrics_register("windows");
    pthread_mutex_init(&cache->lock, NULL);
    return cache;
}

void window_release(struct window *window)
{
    if (window == NULL || atomic_fetch_sub(&window->refs, 1) != 1)
        return;
    for (uint32_t i = 0; i < window->vector_count; i++)
        vector_close(&window->vectors[i]);
    free(window->vectors);
    free(window);
}

static void evict(struct window_cache *cache, struct window *window)
{
    DL_DELETE(cache->windows, window);
    cache->bytes -= window->bytes;
    metric_gauge_add(cache->metrics.bytes, -(int64_t)window->bytes);
    window_release(window);
}

void window_cache_close(struct window_cache *cache)
{
    while (cache->windows != NULL)
        evict(cache, cache->windows);
    memory_account_close(cache->account);
    pthread_mutex_destroy(&cache->lock);
    free(cache);
}

size_t window_cache_share(struct window_cache *cache)
{
    size_t feeds = 1;

    pthread_mutex_lock(&cache->lock);
    for (struct window *window = cache->windows; window != NULL; window = window->next)
        feeds += !atomic_load(&window->finished);
    pthread_mutex_unlock(&cache->lock);
    return MIN(cache->bytes_max / (2 * (feeds + 1)), WINDOW_BYTES_MAX);
}

struct window *window_cache_find(struct window_cache *cache, const struct digest *key,
                                 struct place place)
{
    pthread_mutex_lock(&cache->lock);
    struct window *window = cache->windows;
    while (window != NULL &&
           (place_is_before(place, window->from) || !place_is_before(place, window->to) ||
            !digest_equal(&window->key, key)))
        window = window->next;
    if (window != NULL) {
        DL_DELETE(cache->windows, window);
        DL_PREPEND(cache->windows, window);
        window->age = 0;
        atomic_fetch_add(&window->refs, 1);
    }
    pthread_mutex_unlock(&cache->lock);
    metric_add(window != NULL ? cache->metrics.hits : cache->metrics.misses, 1);
    return window;
}

int window_cache_add(struct window_cache *cache, const struct window *draft, const uint32_t *order,
                     uint32_t count, struct window **window)
{
    struct window *w = tg_must_malloc(sizeof *w);
    int err = 0;

    *w = (struct window){.key = draft->key,
                         .from = draft->from,
                         .to = draft->to,
                         .vector_count = draft->vector_count,
                         .vectors = tg_must_calloc(draft->vector_count, sizeof *w->vectors),
                         .refs = 1};
    struct memory_account *outer = memory_account_enter(cache->account);
    for (uint32_t i = 0; i < w->vector_count; i++) {
        vector_init(&w->vectors[i], draft->vectors[i].type);
        if (err == 0 && count > 0)
            err = vector_gather(&w->vectors[i], &draft->vectors[i], order, count);
        w->bytes += sizeof *w->vectors + vector_memory(&w->vectors[i]);
    }
    memory_account_enter(outer);
    if (err != 0) {
        window_release(w);
        return err;
    }
    w->bytes = MAX(w->bytes, cache->bytes_max / WINDOWS_MAX);
    atomic_fetch_add(&w->refs, 1);
    pthread_mutex_lock(&cache->lock);
    while (cache->windows != NULL && cache->bytes + w->bytes > cache->bytes_max) {
        evict(cache, cache->windows->prev);
        metric_add(cache->metrics.evictions, 1);
    }
    DL_PREPEND(cache->windows, w);
    cache->bytes += w->bytes;
    metric_gauge_add(cache->metrics.bytes, (int64_t)w->bytes);
    pthread_mutex_unlock(&cache->lock);
    *window = w;
    return 0;
}

void window_cache_age(struct window_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    for (struct window *window = cache->windows, *next; window != NULL; window = next) {
        next = window->next;
        if (++window->age > AGE_MAX)
            evict(cache, window);
    }
    pthread_mutex_unlock(&cache->lock);
}
