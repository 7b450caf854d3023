/* SPDX-License-Identifier: Apache-2.0 */
/* The page cache through mincore(2) and madvise(2). */
#include "participant/storage/store/page_cache.h"

#include <stdint.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    PROBE_PAGES = 256,
    /* Linux cuts a request to the device's read-ahead size or its largest transfer, whichever is more.
     * That is at least this by default. Longer requests overlap, so that they leave no gap. */
    REQUEST_STEP_BYTES = 128 * 1024,
    REQUEST_BYTES = 256 * 1024
};

static bool has(const struct page_cache *cache, struct slice bytes)
{
    const uintptr_t page = (uintptr_t)getpagesize(), end = (uintptr_t)bytes.data + bytes.len;
    unsigned char resident[PROBE_PAGES];

    (void)cache;
    for (uintptr_t at = (uintptr_t)bytes.data & ~(page - 1); at < end; at += PROBE_PAGES * page) {
        const size_t len = MIN(end - at, PROBE_PAGES * page);

        if (mincore((void *)at, len, resident) != 0)
            return false;
        for (size_t i = 0; i * page < len; i++)
            if ((resident[i] & 1) == 0)
                return false;
    }
    return true;
}

static void request(const struct page_cache *cache, struct slice bytes)
{
    const uintptr_t page = (uintptr_t)getpagesize(), end = (uintptr_t)bytes.data + bytes.len;

    (void)cache;
    for (uintptr_t at = (uintptr_t)bytes.data & ~(page - 1); at < end; at += REQUEST_STEP_BYTES)
        (void)madvise((void *)at, MIN(end - at, REQUEST_BYTES), MADV_WILLNEED);
}

const struct page_cache *page_cache_system(void)
{
    static const struct page_cache system = {has, request};

    return &system;
}
