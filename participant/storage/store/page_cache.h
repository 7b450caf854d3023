/* SPDX-License-Identifier: Apache-2.0 */
/* The kernel's page cache, as seen through a file mapping. Tests substitute their own. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_PAGE_CACHE_H
#define TG_PARTICIPANT_STORAGE_STORE_PAGE_CACHE_H

#include <stdbool.h>

#include "common/base/buf.h"

/* `bytes` lie in a mapping and need not be aligned. Neither function touches them. Thread-safe. */
struct page_cache {
    /* Whether all pages of `bytes` are in memory. */
    bool (*has)(const struct page_cache *cache, struct slice bytes);
    /* Starts reading the missing pages, and does not wait for them. It is only a hint. */
    void (*request)(const struct page_cache *cache, struct slice bytes);
};

const struct page_cache *page_cache_system(void);

#endif
