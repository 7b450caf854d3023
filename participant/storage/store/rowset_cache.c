/* SPDX-License-Identifier: Apache-2.0 */
/* LRU cache of decoded rowset metadata. */
#include "participant/storage/store/rowset_cache.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "participant/storage/store/key_filter.h"
#include "participant/storage/store/shared_store.h"

enum {
    CACHE_BUCKETS = 8192,
    CACHE_LARGE_SHARE = 4 /* entries above a quarter of the capacity are not cached */
};

struct rowset_cache {
    pthread_mutex_t lock;
    uint64_t bytes_max;
    uint64_t bytes;
    struct rowset_cached *newest;
    struct rowset_cached *oldest;
    struct rowset_cached *buckets[CACHE_BUCKETS];
};

struct rowset_cache *rowset_cache_init(uint64_t bytes_max)
{
    struct rowset_cache *self = tg_must_calloc(1, sizeof *self);
    pthread_mutex_init(&self->lock, NULL);
    self->bytes_max = bytes_max;
    return self;
}

struct rowset_cached *rowset_cached_new(void)
{
    struct rowset_cached *cached = tg_must_calloc(1, sizeof *cached);
    atomic_init(&cached->refs, 1);
    rowset_meta_init(&cached->meta);
    return cached;
}

struct rowset_cached *rowset_cached_view(struct rowset_cached *whole, tablet_id tablet)
{
    if (shared_holder_find(&whole->holders, tablet) == NULL)
        return NULL;
    struct rowset_cached *view = rowset_cached_new();
    if (!rowset_meta_view(&whole->meta, tablet, &view->meta, &view->block)) {
        free(view);
        return NULL;
    }
    atomic_fetch_add(&whole->refs, 1);
    view->whole = whole;
    view->is_inline = true;
    view->content = whole->content;
    return view;
}

void rowset_cached_release(struct rowset_cached *cached)
{
    if (cached == NULL || atomic_fetch_sub(&cached->refs, 1) != 1)
        return;
    if (cached->whole != NULL) {
        rowset_cached_release(cached->whole);
    } else {
        rowset_meta_close(&cached->meta);
        buf_close(&cached->content);
        buf_close(&cached->holders);
    }
    free(atomic_load(&cached->key_filter));
    free(cached);
}

static struct rowset_cached **find_link(struct rowset_cache *cache, tablet_id tablet,
                                        rowset_id rowset)
{
    uint64_t mixed = (tablet * 0x9E3779B97F4A7C15u) ^ (rowset * 0xC2B2AE3D27D4EB4Fu);
    struct rowset_cached **link = &cache->buckets[(mixed >> 32) % CACHE_BUCKETS];
    while (*link != NULL && ((*link)->meta.tablet != tablet || (*link)->meta.rowset != rowset))
        link = &(*link)->next;
    return link;
}

static void lru_unlink(struct rowset_cache *cache, struct rowset_cached *cached)
{
    *(cached->newer != NULL ? &cached->newer->older : &cache->newest) = cached->older;
    *(cached->older != NULL ? &cached->older->newer : &cache->oldest) = cached->newer;
}

static void lru_push(struct rowset_cache *cache, struct rowset_cached *cached)
{
    cached->newer = NULL;
    cached->older = cache->newest;
    *(cache->newest != NULL ? &cache->newest->newer : &cache->oldest) = cached;
    cache->newest = cached;
}

static void evict(struct rowset_cache *cache, struct rowset_cached **link)
{
    TG_CHECK(*link != NULL && cache->bytes >= (*link)->bytes);
    struct rowset_cached *cached = *link;
    *link = cached->next;
    lru_unlink(cache, cached);
    cache->bytes -= cached->bytes;
    if (cached->whole != NULL)
        cached->whole->views--;
    for (uint32_t i = 0; cached->views > 0 && i < rowset_range_count(&cached->meta); i++) {
        link = find_link(cache, rowset_range_at(&cached->meta, i).tablet, cached->meta.rowset);
        if (*link != NULL)
            evict(cache, link);
    }
    TG_CHECK(cached->views == 0);
    rowset_cached_release(cached);
}

static void touch(struct rowset_cache *cache, struct rowset_cached *cached)
{
    for (; cached != NULL; cached = cached->whole) {
        lru_unlink(cache, cached);
        lru_push(cache, cached);
    }
}

static size_t size_of(const struct rowset_cached *cached)
{
    const struct rowset_meta *meta = &cached->meta;
    size_t bytes = sizeof *cached + key_filter_words(meta) * sizeof(uint64_t);

    if (cached->whole != NULL)
        return bytes;
    return bytes + meta->block_capacity * sizeof *meta->blocks + meta->key_bytes.capacity +
           meta->rules.capacity + meta->columns.capacity + meta->ranges.capacity +
           cached->content.capacity + cached->holders.capacity;
}

struct rowset_cached *rowset_cache_find(struct rowset_cache *cache, tablet_id tablet,
                                        rowset_id rowset)
{
    pthread_mutex_lock(&cache->lock);
    struct rowset_cached *cached = *find_link(cache, tablet, rowset);
    if (cached != NULL) {
        touch(cache, cached);
        atomic_fetch_add(&cached->refs, 1);
    }
    pthread_mutex_unlock(&cache->lock);
    return cached;
}

void rowset_cache_put(struct rowset_cache *cache, struct rowset_cached *cached)
{
    size_t bytes = size_of(cached);
    if (bytes > cache->bytes_max / CACHE_LARGE_SHARE)
        return;
    pthread_mutex_lock(&cache->lock);
    struct rowset_cached **link = find_link(cache, cached->meta.tablet, cached->meta.rowset);
    if (*link == NULL &&
        (cached->whole == NULL || *find_link(cache, 0, cached->meta.rowset) == cached->whole)) {
        if (cached->whole != NULL)
            cached->whole->views++;
        cached->bytes = bytes;
        cached->next = NULL;
        *link = cached;
        atomic_fetch_add(&cached->refs, 1);
        cache->bytes += bytes;
        lru_push(cache, cached);
        touch(cache, cached->whole);
        while (cache->bytes > cache->bytes_max) {
            const struct rowset_meta *oldest = &cache->oldest->meta;
            evict(cache, find_link(cache, oldest->tablet, oldest->rowset));
        }
    }
    pthread_mutex_unlock(&cache->lock);
}

void rowset_cache_remove(struct rowset_cache *cache, tablet_id tablet, rowset_id rowset)
{
    pthread_mutex_lock(&cache->lock);
    struct rowset_cached **link = find_link(cache, tablet, rowset);
    if (*link != NULL)
        evict(cache, link);
    pthread_mutex_unlock(&cache->lock);
}

void rowset_cache_clear(struct rowset_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    while (cache->oldest != NULL) {
        const struct rowset_meta *oldest = &cache->oldest->meta;
        evict(cache, find_link(cache, oldest->tablet, oldest->rowset));
    }
    pthread_mutex_unlock(&cache->lock);
}

void rowset_cache_free(struct rowset_cache *cache)
{
    if (cache == NULL)
        return;
    rowset_cache_clear(cache);
    pthread_mutex_destroy(&cache->lock);
    free(cache);
}
