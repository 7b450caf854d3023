/* SPDX-License-Identifier: Apache-2.0 */
/* An LMDB environment: opening, page accounting and error mapping. */
#include "participant/storage/store/lmdb_env.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/running_work.h"
#include "participant/storage/store/lmdb_guard.h"

enum {
    FILE_MODE = 0600,
    DIRECTORY_MODE = 0700,
    FATAL_EXIT_CODE = 70,   /* EX_SOFTWARE */
    BLOCK_UNIT_BYTES = 512, /* the unit of st_blocks */
    HEADER_PAGES = 2,
    /* Shorter ranges of free pages stay on disk: they are mostly B-tree pages, which deletions need.
     * With has_small_values they are most of the free space, so they become holes too. */
    HOLE_PAGES_MIN = 4,
    CORE_DATABASES = 2 /* the free list, and the list of named databases */
};

/* The work of one lmdb_env_punch_holes, in entries of the free list. A record may need a disk read. */
enum { PUNCH_WORK_MAX = 32 * 1024, RECORD_WORK = 256, SEEK_WORK = 16, HOLE_WORK = 512 };

#define COPY_PATH "%s/shrink.tmp"

_Noreturn void store_fatal(const char *environment, const char *what, int code)
{
    log_error("store", "fatal environment=%s during=%s code=%d reason=%s", environment, what, code,
              log_quote(mdb_strerror(code)));
    running_work_discard();
    _exit(FATAL_EXIT_CODE);
}

int lmdb_env_err(const struct lmdb_env *env, const char *what, int code)
{
    switch (code) {
    case 0:
        return 0;
    case MDB_NOTFOUND:
        return TG_NOT_FOUND;
    case MDB_MAP_FULL:
    case ENOSPC:
    case EDQUOT:
        return TG_NOSPACE;
    case ENOMEM:
        return TG_NOMEM;
    case MDB_READERS_FULL:
        return TG_BUSY;
    case MDB_TXN_FULL:
        return TG_LIMIT;
    case MDB_PANIC:
        store_fatal(env->name, what, code);
    default:
        break;
    }
    log_error("store", "lmdb environment=%s during=%s code=%d reason=%s", env->name, what, code,
              log_quote(mdb_strerror(code)));
    /* Other formats were refused earlier (lmdb_format.h), so a wrong version is a corrupt header. */
    if (code == MDB_CORRUPTED || code == MDB_PAGE_NOTFOUND || code == MDB_INVALID ||
        code == MDB_VERSION_MISMATCH)
        return TG_CORRUPT;
    return TG_IO;
}

int lmdb_env_commit_err(const struct lmdb_env *env, int code)
{
    int err = lmdb_env_err(env, "commit", code);
    if (err != 0 && err != TG_NOSPACE && err != TG_NOMEM && err != TG_LIMIT)
        store_fatal(env->name, "commit", code);
    return err;
}

/* LMDB reports a short write, which a full disk causes, as EIO. Unlike an I/O error, it does not set
 * errno. Free space would not tell them apart, because some may have been freed since. */
int lmdb_env_commit(const struct lmdb_env *env, MDB_txn *txn)
{
    errno = 0;
    const int code = mdb_txn_commit(txn);
    return lmdb_env_commit_err(env, code == EIO && errno == 0 ? ENOSPC : code);
}

int store_sync_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int code = fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return code;
}

/* LMDB does not reveal where it mapped the file (me_mapaddr is set only with MDB_FIXEDMAP), so ask
 * the kernel. If that fails, only faults inside LMDB's own code are attributed to the store. */
static void guard_map(const struct lmdb_env *env)
{
    char line[PATH_MAX + 128];
    char dir[PATH_MAX];
    uintptr_t begin = 0, end = 0;
    FILE *maps = realpath(env->path, dir) != NULL ? fopen("/proc/self/maps", "re") : NULL;
    bool found = false;
    while (maps != NULL && !found && fgets(line, sizeof line, maps) != NULL) {
        const char *name = strchr(line, '/');
        found = name != NULL && strncmp(name, dir, strlen(dir)) == 0 &&
                strcmp(name + strlen(dir), "/data.mdb\n") == 0 &&
                sscanf(line, "%" SCNxPTR "-%" SCNxPTR, &begin, &end) == 2;
    }
    if (maps != NULL)
        fclose(maps);
    lmdb_guard_add(env->path, (void *)begin, found ? end - begin : 0);
}

/* Parses a line of mdb_reader_list: process, thread, and transaction id or "-". */
static int track_oldest_reader(const char *line, void *ctx)
{
    size_t *oldest = ctx;
    const char *last = strrchr(line, ' ');
    if (last != NULL && last[1] >= '0' && last[1] <= '9')
        *oldest = MIN(*oldest, strtoull(last + 1, NULL, 10));
    return 0;
}

/* A cursor on LMDB's free list, which is database 0 and maps a transaction id to the pages it freed. */
struct free_list {
    MDB_txn *txn;
    MDB_cursor *cursor;
    int code; /* the first error */
    /* The oldest reader, which may be `txn`. Only the pages that earlier transactions freed are usable. */
    size_t oldest;
    /* The current record: a count, followed by page numbers in descending order. */
    size_t freed_by;
    MDB_val record;
    size_t count;
};

static struct free_list free_list_open(struct lmdb_env *env)
{
    struct free_list list = {0};
    list.code = mdb_txn_begin(env->env, NULL, MDB_RDONLY, &list.txn);
    if (list.code != 0)
        return list;
    list.oldest = mdb_txn_id(list.txn);
    list.code = mdb_reader_list(env->env, track_oldest_reader, &list.oldest) < 0
                    ? EINVAL
                    : mdb_cursor_open(list.txn, 0, &list.cursor);
    return list;
}

static int free_list_close(struct free_list *list)
{
    mdb_cursor_close(list->cursor);
    mdb_txn_abort(list->txn);
    return list->code;
}

/* Moves to the first record of a transaction in [from, before), if there is one. */
static bool free_list_seek(struct free_list *list, size_t from, size_t before)
{
    MDB_val key = {.mv_size = sizeof from, .mv_data = &from};
    int code = list->code;
    if (code == 0)
        code = mdb_cursor_get(list->cursor, &key, &list->record, MDB_SET_RANGE);
    if (code == 0 && (key.mv_size != sizeof from || list->record.mv_size < sizeof list->count))
        code = MDB_CORRUPTED;
    list->code = code == MDB_NOTFOUND ? 0 : code;
    if (code != 0)
        return false;
    memcpy(&list->freed_by, key.mv_data, sizeof list->freed_by);
    memcpy(&list->count, list->record.mv_data, sizeof list->count);
    list->count = MIN(list->count, list->record.mv_size / sizeof list->count - 1);
    return list->freed_by >= from && list->freed_by < before;
}

static size_t free_page_at(const struct free_list *list, size_t index)
{
    size_t page;
    memcpy(&page, (const uint8_t *)list->record.mv_data + (index + 1) * sizeof page, sizeof page);
    return page;
}

/* The number of consecutive pages from this index on, up to `max`. */
static size_t free_range_length(const struct free_list *list, size_t index, size_t max)
{
    size_t length = 1;
    while (length < MIN(max, list->count - index) &&
           free_page_at(list, index + length) + length == free_page_at(list, index))
        length++;
    return length;
}

/* Returns MDB_CORRUPTED unless the free list has all pages from `first` to `last`. */
static int check_pages_are_free(struct lmdb_env *env, size_t first, size_t last)
{
    struct free_list list = free_list_open(env);
    size_t found = 0;
    for (size_t from = 0; free_list_seek(&list, from, SIZE_MAX); from = list.freed_by + 1)
        for (size_t i = 0; i < list.count && free_page_at(&list, i) >= first; i++)
            found++;
    const int code = free_list_close(&list);
    return code != 0 || found == last + 1 - first ? code : MDB_CORRUPTED;
}

/* LMDB does not validate the pages it reads, so detect a truncated file up front. An intact file may
 * lack its last pages too: those that a transaction allocates and frees again are never written. */
static int check_length(struct lmdb_env *env)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat file;
    mdb_filehandle_t fd;
    int code = mdb_env_info(env->env, &info);
    if (code == 0)
        code = mdb_env_stat(env->env, &stat);
    if (code == 0)
        code = mdb_env_get_fd(env->env, &fd);
    if (code == 0 && fstat(fd, &file) != 0)
        code = errno;
    if (code != 0)
        return code;
    guard_map(env);
    size_t present = (size_t)file.st_size / stat.ms_psize;
    return present > info.me_last_pgno ? 0 : check_pages_are_free(env, present, info.me_last_pgno);
}

static void on_assert(MDB_env *env, const char *text)
{
    (void)env;
    log_error("store", "lmdb assertion=%s reason=%s", log_quote(text),
              log_quote(lmdb_guard_advice));
    running_work_discard();
    _exit(FATAL_EXIT_CODE);
}

static int open_file(struct lmdb_env *env)
{
    char path[PATH_MAX];
    struct stat file;
    (void)snprintf(path, sizeof path, COPY_PATH, env->path);
    if (stat(path, &file) == 0)
        (void)unlink(path); /* left by an interrupted shrink */
    /* NOTLS: a read transaction belongs to its caller, not to a thread. NORDAHEAD: neighbouring
     * pages often belong to other tablets, so readers request what they need (lmdb_txn_prefetch). */
    return mdb_env_open(env->env, env->path, MDB_NOTLS | MDB_NORDAHEAD, FILE_MODE);
}

static int open_environment(struct lmdb_env *env, const char *dir)
{
    if (mkdir(env->path, DIRECTORY_MODE) != 0 && errno != EEXIST)
        return errno;
    int code = mdb_env_create(&env->env);
    if (code == 0)
        code = mdb_env_set_mapsize(env->env, (size_t)env->map_bytes);
    if (code == 0)
        code = mdb_env_set_maxreaders(env->env, LMDB_READERS_MAX);
    if (code == 0)
        code = mdb_env_set_maxdbs(env->env, LMDB_DATABASES_MAX);
    if (code == 0)
        code = open_file(env);
    if (code == 0)
        code = mdb_env_set_assert(env->env, on_assert);
    if (code == 0)
        code = check_length(env);
    /* If the previous process was killed between a commit's write and its sync, that commit exists
     * only in the page cache. We are about to report it to other nodes, so make it durable. */
    if (code == 0)
        code = mdb_env_sync(env->env, 1);
    int dead = 0;
    if (code == 0)
        code = mdb_reader_check(env->env, &dead);
    /* LMDB does not sync the directory entries of the files it creates. */
    if (code == 0)
        code = store_sync_directory(env->path);
    if (code == 0)
        code = store_sync_directory(dir);
    return code;
}

/* LMDB maps its sparse lock file. Without preallocation, the first use of a reader slot on a full
 * disk would raise SIGBUS. The descriptor stays open, because closing it would release LMDB's
 * fcntl locks on the file. */
static void preallocate_lock_file(struct lmdb_env *env)
{
    char path[PATH_MAX];
    struct stat file;
    (void)snprintf(path, sizeof path, "%s/lock.mdb", env->path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &file) != 0 || posix_fallocate(fd, 0, file.st_size) != 0)
        log_warn("store", "could not preallocate lock file path=%s", path);
    env->lock_fd = fd;
}

int lmdb_env_open(struct lmdb_env *env, const char *dir, const char *name, uint64_t map_bytes,
                  struct tg_errmsg *msg)
{
    memset(env, 0, sizeof *env);
    env->name = name;
    env->lock_fd = -1;
    env->page_bytes = (uint32_t)sysconf(_SC_PAGESIZE);
    env->map_bytes = map_bytes - map_bytes % env->page_bytes;
    size_t size = strlen(dir) + strlen(name) + 2;
    env->path = tg_must_malloc(size);
    (void)snprintf(env->path, size, "%s/%s", dir, name);
    int code = open_environment(env, dir);
    if (code == 0) {
        MDB_stat stat;
        preallocate_lock_file(env);
        code = mdb_env_stat(env->env, &stat);
        if (code == 0)
            env->page_bytes = stat.ms_psize;
    }
    if (code == 0)
        return 0;
    int err = tg_fail(msg, lmdb_env_err(env, "open", code),
                      "could not open LMDB environment \"%s\": %s%s", env->path, mdb_strerror(code),
                      code == ENOMEM ? "; lower meta_map_bytes and blocks_map_bytes, or raise the "
                                       "limit on address space (ulimit -v)"
                                     : "");
    lmdb_env_close(env);
    return err;
}

bool lmdb_env_open_read_only(struct lmdb_env *env, const char *dir, const char *name)
{
    char *path;
    if (asprintf(&path, "%s/%s", dir, name) < 0)
        return false;
    *env = (struct lmdb_env){.name = name, .path = path, .lock_fd = -1};
    /* LMDB raises the map size to that of the data. */
    if (mdb_env_create(&env->env) == 0 && mdb_env_set_mapsize(env->env, 1) == 0 &&
        mdb_env_set_maxdbs(env->env, LMDB_DATABASES_MAX) == 0 &&
        mdb_env_open(env->env, path, MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS, FILE_MODE) == 0 &&
        mdb_env_set_assert(env->env, on_assert) == 0 && check_length(env) == 0)
        return true;
    lmdb_env_close(env);
    return false;
}

void lmdb_env_close(struct lmdb_env *env)
{
    if (env->path != NULL)
        lmdb_guard_remove(env->path);
    if (env->env != NULL)
        mdb_env_close(env->env);
    if (env->env != NULL && env->lock_fd >= 0)
        close(env->lock_fd);
    free(env->path);
    env->env = NULL;
    env->path = NULL;
}

/* The copy gets the owner of the original, in case root runs the command. */
static int write_copy(struct lmdb_env *env, const char *path, const struct stat *original,
                      struct stat *copy)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    if (fd < 0)
        return errno;
    int code = mdb_env_copyfd2(env->env, fd, MDB_CP_COMPACT);
    if (code == 0 &&
        (fchown(fd, original->st_uid, (gid_t)-1) != 0 || fsync(fd) != 0 || fstat(fd, copy) != 0))
        code = errno;
    close(fd);
    return code;
}

int lmdb_env_shrink(struct lmdb_env *env, uint64_t *freed_bytes, struct tg_errmsg *msg)
{
    char path[PATH_MAX], copy_path[PATH_MAX];
    struct stat original = {0}, copy = {0};
    (void)snprintf(path, sizeof path, "%s/data.mdb", env->path);
    (void)snprintf(copy_path, sizeof copy_path, COPY_PATH, env->path);
    int code = stat(path, &original) != 0 ? errno : write_copy(env, copy_path, &original, &copy);
    if (code == 0)
        code = rename(copy_path, path) != 0 ? errno : store_sync_directory(env->path);
    if (code != 0) {
        (void)unlink(copy_path);
        return tg_fail(msg, lmdb_env_err(env, "shrink", code), "could not shrink \"%s\": %s%s",
                       path, mdb_strerror(code),
                       code == ENOSPC ? "; make room for a copy of the data it holds" : "");
    }
    if (original.st_size > copy.st_size)
        *freed_bytes += (uint64_t)(original.st_size - copy.st_size);
    lmdb_env_close(env);
    return 0;
}

int lmdb_env_database(struct lmdb_env *env, const char *name, MDB_dbi *database)
{
    MDB_txn *txn;
    int code = mdb_txn_begin(env->env, NULL, 0, &txn);
    if (code != 0)
        return lmdb_env_err(env, "begin", code);
    code = mdb_dbi_open(txn, name, MDB_CREATE, database);
    if (code != 0) {
        mdb_txn_abort(txn);
        return lmdb_env_err(env, "open database", code);
    }
    return lmdb_env_commit(env, txn);
}

/* A range that continues in another record is not recognized, so the result may be too high. */
uint64_t lmdb_env_fragments(struct lmdb_env *env)
{
    uint64_t fragments = 0;
    if (env->extent_pages == 0)
        return 0;
    struct free_list list = free_list_open(env);
    for (size_t from = 0; free_list_seek(&list, from, list.oldest); from = list.freed_by + 1) {
        for (size_t i = 0, length; i < list.count; i += length) {
            length = free_range_length(&list, i, SIZE_MAX);
            fragments += length % env->extent_pages;
        }
    }
    return free_list_close(&list) == 0 ? fragments : env->map_bytes / env->page_bytes;
}

/* A page is usable unless a database has it or it was freed too recently. `last` was read before this
 * snapshot, so a commit in between can only lower the result. */
static int count_free_pages(struct lmdb_env *env, struct lmdb_pages *pages)
{
    struct free_list list = free_list_open(env);
    uint64_t used = HEADER_PAGES, recent = 0;
    MDB_stat stat;
    for (MDB_dbi db = 0; list.code == 0 && db < CORE_DATABASES + LMDB_DATABASES_MAX; db++)
        if (mdb_stat(list.txn, db, &stat) == 0) /* else the handle is not in use */
            used += stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
    for (size_t from = list.oldest; free_list_seek(&list, from, SIZE_MAX); from = list.freed_by + 1)
        recent += list.count;
    pages->fresh = list.oldest == mdb_txn_id(list.txn) ? recent : 0;
    pages->pinned = recent - pages->fresh;
    pages->usable = pages->last - MIN(pages->last, used + recent);
    return free_list_close(&list);
}

int lmdb_env_pages(struct lmdb_env *env, bool count_free, struct lmdb_pages *pages)
{
    MDB_envinfo info;
    struct stat file;
    int fd;
    *pages = (struct lmdb_pages){0};
    int code = mdb_env_info(env->env, &info);
    if (code != 0)
        return lmdb_env_err(env, "info", code);
    pages->map = info.me_mapsize / env->page_bytes;
    pages->last = info.me_last_pgno + 1;
    if (!count_free)
        return 0;
    code = count_free_pages(env, pages);
    if (code != 0)
        return lmdb_env_err(env, "free list", code);
    if (mdb_env_get_fd(env->env, &fd) == 0 && fstat(fd, &file) == 0) {
        uint64_t on_disk = (uint64_t)file.st_blocks * BLOCK_UNIT_BYTES / env->page_bytes;
        pages->spare = on_disk > pages->last ? on_disk - pages->last : 0;
        if (env->is_sparse && on_disk < pages->last)
            pages->holes = MIN(pages->last - on_disk, pages->usable);
    }
    return 0;
}

uint64_t lmdb_env_surplus_bytes(const struct lmdb_env *env, const struct lmdb_pages *pages)
{
    const uint64_t on_disk = (pages->usable - pages->holes) * env->page_bytes;
    return on_disk - MIN(on_disk, env->kept_bytes);
}

struct punch {
    struct lmdb_env *env;
    uint64_t wanted_bytes;
    size_t work;
};

/* Returns false if the file system refuses. */
static bool punch_range(struct punch *punch, size_t first, size_t count)
{
    int fd = -1;
    (void)mdb_env_get_fd(punch->env->env, &fd);
    const off_t end = (off_t)((first + count) * punch->env->page_bytes);
    const off_t data = lseek(fd, (off_t)(first * punch->env->page_bytes), SEEK_DATA);
    punch->work += SEEK_WORK;
    if (data < 0 || data >= end)
        return true;
    if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, data, end - data) != 0)
        return false;
    punch->work += HOLE_WORK;
    punch->wanted_bytes -= MIN(punch->wanted_bytes, (uint64_t)(end - data));
    return true;
}

static bool is_finished(const struct punch *punch)
{
    return punch->wanted_bytes == 0 || punch->work >= PUNCH_WORK_MAX;
}

/* Returns whether to continue with the next record. */
static bool punch_record(struct punch *punch, const struct free_list *list)
{
    const size_t length_min = punch->env->has_small_values ? 1 : HOLE_PAGES_MIN;
    struct punch_position *at = &punch->env->punched;
    if (at->freed_by != list->freed_by)
        *at = (struct punch_position){list->freed_by, 0,
                                      checksum64(list->record.mv_data, list->record.mv_size)};
    punch->work += RECORD_WORK;
    while (at->index < list->count && !is_finished(punch)) {
        const size_t length = free_range_length(
            list, at->index, punch->wanted_bytes / punch->env->page_bytes + HOLE_PAGES_MIN);
        const size_t first = free_page_at(list, at->index + length - 1);
        if (length >= length_min && first >= HEADER_PAGES && !punch_range(punch, first, length))
            return false;
        at->index += length;
        punch->work += length;
    }
    return !is_finished(punch);
}

/* LMDB takes records in order, and stores the pages that it has left over under the same or lower keys.
 * So while the record at the position is unchanged, all before it are done. Once it has changed, only
 * those leftovers precede it, and starting over is cheap. */
bool lmdb_env_punch_holes(struct lmdb_env *env, uint64_t *wanted_bytes)
{
    TG_CHECK(env->is_sparse);
    struct punch punch = {.env = env, .wanted_bytes = *wanted_bytes};
    struct punch_position *at = &env->punched;
    struct free_list list = free_list_open(env);
    if (!free_list_seek(&list, at->freed_by, at->freed_by + 1) ||
        at->checksum != checksum64(list.record.mv_data, list.record.mv_size))
        *at = (struct punch_position){0};
    size_t from = at->freed_by;
    while (free_list_seek(&list, from, list.oldest) && punch_record(&punch, &list))
        from = list.freed_by + 1;
    *wanted_bytes = punch.wanted_bytes;
    return free_list_close(&list) == 0 && is_finished(&punch);
}

int lmdb_env_advance(struct lmdb_env *env)
{
    /* The embedded zero byte keeps LMDB's tools from mistaking this key for a database name. */
    static char name[] = "tick\0";
    MDB_val key = {.mv_size = sizeof name, .mv_data = name};
    MDB_val value = {.mv_size = sizeof name, .mv_data = name};
    MDB_txn *txn;
    MDB_dbi database;
    int code = mdb_txn_begin(env->env, NULL, 0, &txn);
    if (code != 0)
        return lmdb_env_err(env, "begin", code);
    code = mdb_dbi_open(txn, NULL, 0, &database);
    if (code == 0)
        code = mdb_put(txn, database, &key, &value, 0);
    if (code == 0)
        return lmdb_env_commit(env, txn);
    mdb_txn_abort(txn);
    return lmdb_env_err(env, "advance", code);
}

void lmdb_env_check_readers(struct lmdb_env *env)
{
    int dead = 0;
    if (mdb_reader_check(env->env, &dead) == 0 && dead > 0)
        log_warn("store", "stale readers freed environment=%s count=%d", env->name, dead);
}
