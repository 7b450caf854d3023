/* SPDX-License-Identifier: Apache-2.0 */
/* An LMDB environment with full durability: every commit is synced (no MDB_NOSYNC, MDB_NOMETASYNC
 * or MDB_WRITEMAP). */
#ifndef TG_PARTICIPANT_STORAGE_STORE_LMDB_ENV_H
#define TG_PARTICIPANT_STORAGE_STORE_LMDB_ENV_H

#include <lmdb.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

enum {
    LMDB_READERS_MAX = 512, /* concurrent read transactions */
    LMDB_DATABASES_MAX = 16 /* named databases per environment */
};

struct disk_reserve;
struct page_cache;
struct sync_watch;

/* Where lmdb_env_punch_holes continues. Zero it to start over. */
struct punch_position {
    size_t freed_by;   /* the key of a record of the free list */
    size_t index;      /* in the record `freed_by` */
    uint64_t checksum; /* of the record `freed_by` */
};

struct lmdb_env {
    MDB_env *env;
    struct disk_reserve *disk;           /* borrowed; may be NULL */
    const struct page_cache *page_cache; /* set by the owner, for lmdb_txn_prefetch */
    const char *name;                    /* static string, for log messages */
    char *path;
    int lock_fd; /* lock.mdb, or -1; valid while `env` is set */
    uint64_t map_bytes;
    uint32_t page_bytes;
    uint32_t extent_pages; /* set by the owner if values have a fixed size; else 0 */
    bool is_sparse;        /* set by the owner if it may call lmdb_env_punch_holes */
    bool has_small_values; /* set by the owner if values may take a page or less */
    uint64_t kept_bytes;   /* set by the owner: free pages that only essential work may give up */
    struct punch_position punched; /* writer thread only */
    /* Where the writer reports its commits; set by the owner. May be NULL. */
    struct sync_watch *syncs;
    unsigned sync_slot;
};

/* Opens dir/name, creating it durably if missing. map_bytes is the address space to reserve,
 * rounded down to whole pages. `name` must be a static string. */
int lmdb_env_open(struct lmdb_env *env, const char *dir, const char *name, uint64_t map_bytes,
                  struct tg_errmsg *msg);
/* Opens an existing environment without writing to any file, not even LMDB's lock file. The caller
 * must keep other processes out. Returns false on any error; lmdb_env_open then describes it. */
bool lmdb_env_open_read_only(struct lmdb_env *env, const char *dir, const char *name);
void lmdb_env_close(struct lmdb_env *env);

/* Durably replaces the file with a copy that has no free pages, adds the difference to *freed_bytes
 * and closes the environment. No other thread may use it. After an error it is still open. */
int lmdb_env_shrink(struct lmdb_env *env, uint64_t *freed_bytes, struct tg_errmsg *msg);

/* Opens or creates a named database. Call only while the store is being opened. */
int lmdb_env_database(struct lmdb_env *env, const char *name, MDB_dbi *database);

struct lmdb_pages {
    uint64_t map;    /* size of the map */
    uint64_t last;   /* high-water mark, including free pages */
    uint64_t usable; /* free and reusable by the next transaction */
    uint64_t fresh;  /* freed by the last transaction; reusable after one more commit */
    uint64_t pinned; /* free, but still visible to a reader */
    uint64_t spare;  /* allocated on disk beyond `last` */
    uint64_t holes;  /* usable, but without disk space */
};
/* The usable and fresh pages that can be written without taking space from the file system. */
static inline uint64_t lmdb_pages_on_disk(const struct lmdb_pages *pages)
{
    return pages->usable + pages->fresh - pages->holes;
}
/* The bytes of usable pages on disk beyond env->kept_bytes. */
uint64_t lmdb_env_surplus_bytes(const struct lmdb_env *env, const struct lmdb_pages *pages);
/* Counts pages. Without count_free, only `map` and `last` are set. All databases must be open. Of
 * the free list, it reads only the records of fresh and pinned pages. */
int lmdb_env_pages(struct lmdb_env *env, bool count_free, struct lmdb_pages *pages);
/* The usable pages that are not in ranges of extent_pages. Reads the whole free list, so call it
 * only when space is short. */
uint64_t lmdb_env_fragments(struct lmdb_env *env);

/* Commits a minimal transaction so that fresh pages become usable. Writer thread only. */
int lmdb_env_advance(struct lmdb_env *env);

/* Returns usable pages to the file system, if it supports that, and subtracts them from
 * *wanted_bytes. These are the pages that the next transaction may overwrite, so no reader needs
 * them, and neither does a restart after a crash. One call does a bounded amount of work, and
 * returns whether another may find more. Writer thread only, outside a transaction. */
bool lmdb_env_punch_holes(struct lmdb_env *env, uint64_t *wanted_bytes);

/* Frees the reader slots of processes that have exited. */
void lmdb_env_check_readers(struct lmdb_env *env);

/* Maps an LMDB or errno code to a tg_err. Exits the process on MDB_PANIC. */
int lmdb_env_err(const struct lmdb_env *env, const char *what, int code);

/* Like lmdb_env_err, for a commit. The only errors returned are TG_NOSPACE, TG_NOMEM and TG_LIMIT.
 * Any other failure exits the process: after a failed write or sync the disk's contents are
 * unknown, and a later successful sync would prove nothing. */
int lmdb_env_commit_err(const struct lmdb_env *env, int code);
/* Commits and frees the transaction. Errors are handled by lmdb_env_commit_err; a short write
 * counts as TG_NOSPACE. */
int lmdb_env_commit(const struct lmdb_env *env, MDB_txn *txn);

/* Makes a directory's entries durable. Returns 0 or an errno code. */
int store_sync_directory(const char *path);

/* Exits the process, because continuing could lose acknowledged data. A restart recovers from what
 * is actually on disk. */
_Noreturn void store_fatal(const char *environment, const char *what, int code);

#endif
