/* SPDX-License-Identifier: Apache-2.0 */
/* The store's internals, private to this module. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_STORE_INTERNAL_H
#define TG_PARTICIPANT_STORAGE_STORE_STORE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/sync_watch.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/store/store_writer.h"

struct intent_log;
struct open_table;
struct rowset_cache;
struct disk_reserve;

enum block_class { BLOCKS_64K = 0, BLOCKS_256K = 1, BLOCK_CLASSES = 2 };
/* Slots of store.syncs, after those of the block classes. */
enum { SYNC_SLOT_META = BLOCK_CLASSES, SYNC_SLOT_INTENTS };
enum { PACK_LOCKS = 61 };
enum {
    META_KEPT_BYTES = 4 << 20 /* for binds and deletes on a full disk; see lmdb_env.kept_bytes */
};

/* Returns an environment's free pages to the file system; see store_space.c. */
struct space_return {
    struct store_work work; /* must be first */
    struct lmdb_env *env;
    struct store_writer *writer;
    bool has_advanced;  /* see lmdb_env_advance */
    atomic_bool queued; /* the rest belongs to the thread that set it, and then to the writer */
};

struct stored_points {
    struct store_work work; /* must be first */
    struct store *store;
    pthread_mutex_t lock; /* protects everything below */
    struct log_points seen;
    bool is_dirty;
    bool was_put; /* since the last store_save_log_points */
    bool is_saving;
};

struct store {
    char *dir;
    int lock_fd; /* holds the lock on DATA/lock */
    struct store_options options;
    struct disk_reserve *disk;
    atomic_uint_fast64_t run_bytes_in_flight; /* extents that passed or await the space check */
    atomic_int run_builds;                    /* flushes and merges in progress */
    struct sync_watch syncs;
    struct lmdb_env meta;
    struct lmdb_env blocks[BLOCK_CLASSES];
    MDB_dbi db_meta;
    MDB_dbi db_tablet;
    MDB_dbi db_staged;
    MDB_dbi db_rowset;
    MDB_dbi db_version;
    MDB_dbi db_external;
    MDB_dbi db_checkpoint;
    MDB_dbi db_pack;
    MDB_dbi db_run;
    MDB_dbi db_manifest;
    MDB_dbi db_summary;
    MDB_dbi db_shared;
    MDB_dbi db_shared_block;
    MDB_dbi db_shared_pack;
    MDB_dbi db_block[BLOCK_CLASSES];
    struct store_writer *meta_writer;
    struct store_writer *block_writer[BLOCK_CLASSES];
    struct intent_log *intents; /* intent_log.h */
    /* Only for the meta writer; see shared_seal_apply. */
    struct shared_cursor seal_cursor;
    size_t seal_cursor_txn;
    struct space_return meta_return, block_returns[BLOCK_CLASSES];
    struct open_table *open;                /* rowsets being written: rowset_open.h */
    struct rowset_cache *samples;           /* index_sample.h */
    struct rowset_cache *cache;             /* rowset_cache.h */
    pthread_mutex_t drop_lock;              /* serializes drops, and holds against drops */
    pthread_mutex_t drop_queue_lock;        /* held by the thread that takes drop_lock next */
    pthread_mutex_t pack_locks[PACK_LOCKS]; /* by table; see shared_store_pack */
    struct stored_points points;
    atomic_ullong load_bytes;            /* see rowset_store_load_bytes */
    atomic_ullong disk_checked_until_ms; /* the free-space check is cached until then */
};

/* store_log_point.c */
int store_load_log_points(struct store *store);
void store_put_log_points(struct store *store, struct lmdb_txn *txn);

/* Replaces the map sizes of store->options that are 0. `files` are the names of all environments,
 * meta first. */
void store_choose_maps(struct store *store, const char *const files[1 + BLOCK_CLASSES]);

/* The tablet's highest version that has a record, even a corrupt one, or is in the checkpoint; 0 if
 * none. */
version_t version_last_recorded(struct store *store, struct lmdb_txn *txn, tablet_id tablet);

/* Whether rowset_drop_tablet has begun and not finished, so that any of the tablet's data may be
 * missing. False if the tablet's record is corrupt, because the next bind rewrites that. */
static inline bool store_tablet_is_dropping(struct store *store, struct lmdb_txn *txn,
                                            tablet_id tablet)
{
    struct store_key key;
    struct slice bytes;
    struct tablet_value value;

    store_key_tablet(&key, tablet);
    return lmdb_txn_get(txn, store->db_tablet, store_key_slice(&key), &bytes) &&
           tablet_value_decode(store_key_slice(&key), bytes, &value) == 0 &&
           value.state == TABLET_DROPPING;
}

/* A frame in chunks of one page, under keys of the form of store_key_pack (pack_store.c).
 * chunks_put and chunks_delete return the stored size. */
uint64_t chunks_put(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet, uint64_t series,
                    version_t last, struct slice frame);
uint64_t chunks_delete(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet, uint64_t series,
                       version_t after, version_t until);
/* Appends the first frame that ends above `after`, and returns its `last`, or 0. */
version_t chunks_get(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet, uint64_t series,
                     version_t after, struct buf *out);

/* Takes drop_lock after a thread that already waits for it. A mutex is not fair: while loads fail
 * for lack of a quorum, their drops would keep the lock from the repair that restores the
 * quorum. */
static inline void store_lock_drops(struct store *store)
{
    pthread_mutex_lock(&store->drop_queue_lock);
    pthread_mutex_lock(&store->drop_lock);
    pthread_mutex_unlock(&store->drop_queue_lock);
}

#endif
