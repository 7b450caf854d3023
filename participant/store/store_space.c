/* SPDX-License-Identifier: Apache-2.0 */
/* How much space the store uses, and how much it has left. */
#include <sys/statvfs.h>

#include "participant/store/store_internal.h"

static uint64_t reusable_bytes(struct lmdb_env *env)
{
    struct lmdb_pages pages;
    if (lmdb_env_pages(env, true, &pages) != 0)
        return 0;
    return (pages.usable + pages.fresh + pages.spare) * env->page_bytes;
}

uint64_t store_reusable_bytes(struct store *store)
{
    uint64_t bytes = reusable_bytes(&store->meta);
    for (int i = 0; i < BLOCK_CLASSES; i++)
        bytes += reusable_bytes(&store->blocks[i]);
    return bytes;
}

int store_disk(const struct store *store, uint64_t *free_bytes, uint64_t *total_bytes)
{
    struct statvfs disk;
    if (statvfs(store->dir, &disk) != 0)
        return TG_IO;
    *free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    *total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    return 0;
}

static int used_bytes(struct lmdb_env *env, uint64_t *bytes)
{
    struct lmdb_pages pages;
    int err = lmdb_env_pages(env, true, &pages);
    uint64_t free_pages = pages.usable + pages.fresh + pages.pinned;
    *bytes = err == 0 ? (pages.last - free_pages) * env->page_bytes : 0;
    return err;
}

int store_measure(struct store *store, struct store_usage *usage)
{
    int err = used_bytes(&store->meta, &usage->meta_bytes);
    if (err == 0)
        err = used_bytes(&store->blocks[BLOCKS_64K], &usage->blocks_64k_bytes);
    if (err == 0)
        err = used_bytes(&store->blocks[BLOCKS_256K], &usage->blocks_256k_bytes);
    return err;
}
