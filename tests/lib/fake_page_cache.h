/* SPDX-License-Identifier: Apache-2.0 */
/* A page cache that only keeps count, so that tests of prefetching hold on any file system. */
#ifndef TG_TESTS_LIB_FAKE_PAGE_CACHE_H
#define TG_TESTS_LIB_FAKE_PAGE_CACHE_H

#include <stdint.h>

#include "participant/storage/store/page_cache.h"

enum { FAKE_PAGE_BYTES = 4096 };

struct page_counts {
    uint64_t probes, requests;
    uint64_t bytes;        /* of the missing pages that were requested */
    uint64_t own_requests; /* made by the thread that evicted */
};

/* There is one per process. It has all pages until the first eviction. Everything is thread-safe. */
const struct page_cache *fake_page_cache(void);
/* Both reset the counts. After an eviction, the cache has only the pages requested since. */
void fake_page_cache_evict(void);
void fake_page_cache_fill(void);
struct page_counts fake_page_cache_counts(void);

#endif
