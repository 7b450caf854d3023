/* SPDX-License-Identifier: Apache-2.0 */
/* How much space the store uses, and how much it has left. */
#include <sys/param.h>
#include <sys/statvfs.h>

#include "participant/store/intent_log.h"
#include "participant/store/store_internal.h"

int store_disk(const struct store *store, uint64_t *free_bytes, uint64_t *total_bytes)
{
    struct statvfs disk;
    if (statvfs(store->dir, &disk) != 0)
        return TG_IO;
    *free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    *total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    return 0;
}

/* Sets *used_bytes and adds the environment to the totals in `usage`. */
static int measure(struct lmdb_env *env, uint64_t *used_bytes, struct store_usage *usage)
{
    struct lmdb_pages pages;
    int err = lmdb_env_pages(env, true, &pages);
    if (err != 0)
        return err;
    /* A commit between the two counts may free pages beyond `last`. */
    uint64_t used = pages.last - MIN(pages.last, pages.usable + pages.fresh + pages.pinned);
    *used_bytes = used * env->page_bytes;
    usage->reusable_bytes += (pages.usable + pages.fresh + pages.spare) * env->page_bytes;
    usage->map_used_percent = MAX(usage->map_used_percent, 100 * used / pages.map);
    return 0;
}

int store_measure(struct store *store, struct store_usage *usage)
{
    *usage = (struct store_usage){0};
    int err = measure(&store->meta, &usage->meta_bytes, usage);
    if (err == 0)
        err = measure(&store->blocks[BLOCKS_64K], &usage->blocks_64k_bytes, usage);
    if (err == 0)
        err = measure(&store->blocks[BLOCKS_256K], &usage->blocks_256k_bytes, usage);
    return err;
}

static uint64_t commits_of(const struct lmdb_env *env)
{
    MDB_envinfo info;
    return mdb_env_info(env->env, &info) == 0 ? info.me_last_txnid : 0;
}

uint64_t store_commits(const struct store *store)
{
    return commits_of(&store->meta) + commits_of(&store->blocks[BLOCKS_64K]) +
           commits_of(&store->blocks[BLOCKS_256K]);
}

uint64_t store_intent_syncs(const struct store *store)
{
    return intent_log_syncs(store->intents);
}

uint64_t store_reusable_bytes(struct store *store)
{
    struct store_usage usage;
    return store_measure(store, &usage) == 0 ? usage.reusable_bytes : 0;
}
