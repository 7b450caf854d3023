/* SPDX-License-Identifier: Apache-2.0 */
/* Opening and closing the store, its format version and the node identity. */
#include "participant/storage/store/store.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/log.h"
#include "common/proto/msg_register.h"
#include "participant/storage/store/disk_reserve.h"
#include "participant/storage/store/intent_log.h"
#include "participant/storage/store/lmdb_format.h"
#include "participant/storage/store/page_cache.h"
#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/rowset_open.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/store/version_store.h"

#define MAP_BYTES_MIN      (1ull << 20)
#define DISK_RESERVE_BYTES (256ull << 20)
#define WRITER_QUEUE_BYTES (32ull << 20)
#define CACHE_BYTES        (32ull << 20)
#define INTENT_LOG_BYTES   (2ull << 20)
#define INTENT_DELAY_MS    100

enum { RESUME_TABLETS_MAX = 256, FORMAT_BYTES = 4, LOCK_MODE = 0600, LMDB_HEADER_PAGES = 2 };

static const char *const block_names[BLOCK_CLASSES] = {"blocks-64k", "blocks-256k"};

void store_options_init(struct store_options *options)
{
    *options = (struct store_options){.page_cache = page_cache_system(),
                                      .disk_reserve_bytes = DISK_RESERVE_BYTES,
                                      .writer_queue_bytes = WRITER_QUEUE_BYTES,
                                      .cache_bytes = CACHE_BYTES,
                                      .intent_log_bytes = INTENT_LOG_BYTES,
                                      .intent_delay_ms = INTENT_DELAY_MS};
}

struct memory_budget *store_memory(const struct store *store)
{
    return store->options.memory;
}

const struct sync_watch *store_sync_watch(const struct store *store)
{
    return &store->syncs;
}

bool store_has_read_deadline(void)
{
    return lmdb_txn_has_deadline();
}

void store_set_read_deadline(uint64_t deadline_us)
{
    lmdb_txn_set_deadline(deadline_us);
}

/* ---- identity ---- */

enum { IDENTITY_BYTES = 512 };

/* Also writes the format; see read_format. */
static int put_identity(struct lmdb_txn *txn, MDB_dbi db, const struct store_identity *identity)
{
    struct slice key = slice_str("identity");
    struct buf bytes = BUF_INIT;
    uint8_t format[FORMAT_BYTES];

    store_u32le(format, STORE_FORMAT);
    lmdb_txn_put(txn, db, slice_str("format"), slice_of(format, sizeof format));
    identity_value_encode(key, identity, &bytes);
    lmdb_txn_put_buf(txn, db, key, &bytes);
    return txn->err;
}

int store_identity_load(struct store *store, struct store_identity *identity)
{
    struct lmdb_txn txn;
    struct slice key = slice_str("identity");
    struct slice bytes;
    memset(identity, 0, sizeof *identity);
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    /* The record is created with the store, so its absence means corruption, not a new node. */
    if (lmdb_txn_get(&txn, store->db_meta, key, &bytes))
        err = identity_value_decode(key, bytes, identity);
    else
        err = txn.err != 0 ? txn.err : TG_CORRUPT;
    lmdb_txn_abort(&txn);
    return err;
}

struct save {
    struct store *store;
    const struct store_identity *identity;
    tablet_id scrubbed;
};

static int apply_save(void *data, struct lmdb_txn *txn)
{
    const struct save *save = data;

    store_put_log_points(save->store, txn);
    return put_identity(txn, save->store->db_meta, save->identity);
}

int store_identity_save(struct store *store, const struct store_identity *identity)
{
    struct save save = {.store = store, .identity = identity};
    /* May use the reserve: a node must be able to start on a full disk. */
    int err = store_writer_run(store->meta_writer, true, IDENTITY_BYTES, apply_save, &save);
    if (err == 0)
        intent_log_start(store->intents);
    return err;
}

/* ---- the scrubber's position; it needs no checksum, because a whole pass follows a resumed one ---- */

tablet_id store_scrub_position(struct store *store)
{
    struct lmdb_txn txn;
    struct slice value;
    tablet_id tablet = 0;
    if (lmdb_txn_read(&store->meta, &txn) == 0 &&
        lmdb_txn_get(&txn, store->db_meta, slice_str("scrub"), &value) &&
        value.len == sizeof tablet)
        tablet = load_u64le(value.data);
    lmdb_txn_abort(&txn);
    return tablet;
}

static int put_scrub_position(void *data, struct lmdb_txn *txn)
{
    const struct save *save = data;
    uint8_t value[sizeof save->scrubbed];

    store_u64le(value, save->scrubbed);
    lmdb_txn_put(txn, save->store->db_meta, slice_str("scrub"), slice_of(value, sizeof value));
    return txn->err;
}

int store_save_scrub_position(struct store *store, tablet_id tablet)
{
    struct save save = {.store = store, .scrubbed = tablet};
    return store_writer_run(store->meta_writer, false, sizeof tablet, put_scrub_position, &save);
}

/* ---- opening and closing ---- */

/* LMDB allows several processes, but our in-memory state assumes exclusive access. */
static int lock_directory(struct store *store, struct tg_errmsg *msg)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s/lock", store->dir);
    const char *text = buf_cstr(&path);
    if (text != NULL)
        store->lock_fd = open(text, O_RDWR | O_CREAT | O_CLOEXEC, LOCK_MODE);
    int err = 0;
    if (text == NULL)
        err = tg_fail(msg, TG_NOMEM, "out of memory");
    else if (store->lock_fd < 0 && errno == ENOENT)
        err = tg_fail(msg, TG_IO, "directory \"%s\" does not exist; create it or mount its disk",
                      store->dir);
    else if (store->lock_fd < 0)
        err = tg_fail(msg, errno == ENOSPC ? TG_NOSPACE : TG_IO, "could not open \"%s\": %s", text,
                      strerror(errno));
    else if (flock(store->lock_fd, LOCK_EX | LOCK_NB) != 0)
        err = tg_fail(msg, TG_BUSY, "could not lock \"%s\": another process is using the directory",
                      text);
    buf_close(&path);
    return err;
}

static int open_databases(struct store *store)
{
    int err = lmdb_env_database(&store->meta, "meta", &store->db_meta);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "tablet", &store->db_tablet);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "staged", &store->db_staged);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "rowset", &store->db_rowset);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "version", &store->db_version);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "external", &store->db_external);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "checkpoint", &store->db_checkpoint);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "pack", &store->db_pack);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "run", &store->db_run);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "manifest", &store->db_manifest);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "summary", &store->db_summary);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "shared", &store->db_shared);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "shared_block", &store->db_shared_block);
    if (err == 0)
        err = lmdb_env_database(&store->meta, "shared_pack", &store->db_shared_pack);
    for (int i = 0; i < BLOCK_CLASSES && err == 0; i++)
        err = lmdb_env_database(&store->blocks[i], "block", &store->db_block[i]);
    return err;
}

/* Returns TG_NOT_FOUND for a new store. A missing format in a non-empty store is corruption. */
static int read_format(struct lmdb_txn *txn, uint32_t *format)
{
    struct slice value;
    struct lmdb_cursor cursor;
    MDB_dbi db;
    int err = lmdb_env_err(txn->env, "open database", mdb_dbi_open(txn->txn, "meta", 0, &db));
    if (err != 0)
        return err;
    if (lmdb_txn_get(txn, db, slice_str("format"), &value) && value.len == FORMAT_BYTES) {
        struct store_identity identity;

        *format = load_u32le(value.data);
        /* A store that has never joined a cluster holds nothing of level 1. */
        if (*format == STORE_FORMAT_LEVEL_1 &&
            lmdb_txn_get(txn, db, slice_str("identity"), &value) &&
            identity_value_decode(slice_str("identity"), value, &identity) == 0 &&
            identity.node == 0)
            *format = STORE_FORMAT;
        return 0;
    }
    if (!lmdb_cursor_open(&cursor, txn, db))
        return txn->err;
    err = lmdb_cursor_next(&cursor) ? TG_CORRUPT : TG_NOT_FOUND;
    lmdb_cursor_close(&cursor);
    return txn->err != 0 ? txn->err : err;
}

static int check_format(struct store *store, bool *is_new, struct tg_errmsg *msg)
{
    struct lmdb_txn txn;
    uint32_t format = STORE_FORMAT;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err == 0)
        err = read_format(&txn, &format);
    lmdb_txn_abort(&txn);
    *is_new = err == TG_NOT_FOUND;
    if (err != 0 && !*is_new)
        return tg_fail(msg, err, "could not read the store format: %s", tg_strerror(err));
    if (format == STORE_FORMAT)
        return 0;
    if (format == STORE_FORMAT_LEVEL_1)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "data_dir is at feature level 1, which this release does not support; "
                       "run release 0.2.0 and then each later one, without hold_feature_level");
    return tg_fail(msg, TG_UNSUPPORTED,
                   "store format %u is not supported (expected %u); keep the directory, and run "
                   "the Tidegate version that wrote it",
                   format, STORE_FORMAT);
}

static int initialize(struct store *store)
{
    struct lmdb_txn txn;
    int err = lmdb_txn_write(&store->meta, &txn);
    if (err != 0)
        return err;
    put_identity(&txn, store->db_meta, &(struct store_identity){0});
    return lmdb_txn_commit(&txn);
}

static void start_writers(struct store *store)
{
    uint64_t queue = store->options.writer_queue_bytes;
    store->meta_writer = store_writer_start(&store->meta, queue);
    for (int i = 0; i < BLOCK_CLASSES; i++)
        store->block_writer[i] = store_writer_start(&store->blocks[i], queue);
}

/* Finds up to RESUME_TABLETS_MAX tablets whose drop was interrupted by a crash. */
static int find_dropping(struct store *store, tablet_id *tablets, uint32_t *count)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    int err = lmdb_txn_read(&store->meta, &txn);
    *count = 0;
    if (err != 0)
        return err;
    if (lmdb_cursor_open(&cursor, &txn, store->db_tablet)) {
        struct tablet_value value;
        for (bool more = lmdb_cursor_next(&cursor); more; more = lmdb_cursor_next(&cursor)) {
            uint64_t tablet;
            /* A corrupt record affects only its tablet, which a repair will replace. */
            if (store_key_parse(cursor.key, 1, &tablet) != 0 ||
                tablet_value_decode(cursor.key, cursor.value, &value) != 0)
                continue;
            if (value.state == TABLET_DROPPING && *count < RESUME_TABLETS_MAX)
                tablets[(*count)++] = tablet;
        }
        lmdb_cursor_close(&cursor);
    }
    lmdb_txn_abort(&txn);
    return txn.err;
}

static int resume_drops(struct store *store)
{
    tablet_id tablets[RESUME_TABLETS_MAX];
    uint32_t count;
    do {
        int err = find_dropping(store, tablets, &count);
        for (uint32_t i = 0; i < count && err == 0; i++)
            err = rowset_drop_tablet(store, tablets[i]);
        if (err != 0)
            return err;
    } while (count > 0);
    return 0;
}

void store_resume_leak_drop(struct store *store, tablet_id tablet)
{
    version_t missing;
    if (rowset_drop_next_leaked(store, tablet - 1) != tablet)
        return;
    int err = version_store_check(store, tablet, &missing);
    if (err == 0 && missing == 0)
        err = rowset_drop_leaked(store, tablet);
    if (err != 0)
        log_warn("store", "delete_failed tablet=%lu error=%s", tablet, tg_err_name(err));
}

static void resume_leak_drops(struct store *store)
{
    for (tablet_id tablet = 0; (tablet = rowset_drop_next_leaked(store, tablet)) != 0;)
        store_resume_leak_drop(store, tablet);
    int err = shared_store_sweep(store, 0, UINT64_MAX, NULL);
    if (err != 0)
        log_warn("store", "delete_failed error=%s", tg_err_name(err));
}

/* The block environments are created only once the header of `meta` is durable. */
static bool lacks_blocks(const struct store *store)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", store->dir, block_names[0]);
    return access(path, F_OK) != 0 && errno == ENOENT;
}

/* LMDB can never open a file whose header was torn by a power cut or a full disk, but treats an
 * empty file as new. Only for a store that is being created: later, a short file has lost data. */
static void discard_lone_header(const struct store *store, const char *name)
{
    char path[PATH_MAX];
    struct stat file;
    (void)snprintf(path, sizeof path, "%s/%s/data.mdb", store->dir, name);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return;
    if (fstat(fd, &file) == 0 && file.st_size <= LMDB_HEADER_PAGES * sysconf(_SC_PAGESIZE) &&
        ftruncate(fd, 0) != 0)
        log_warn("store", "could not truncate partially created file path=%s", path);
    close(fd);
}

static int check_lmdb_format(const char *dir, struct tg_errmsg *msg)
{
    int major, minor, patch;
    (void)mdb_version(&major, &minor, &patch);
    int err = lmdb_format_check_library(major, minor, patch, msg);
    if (err == 0)
        err = lmdb_format_check_file(dir, "meta", msg);
    for (int i = 0; i < BLOCK_CLASSES && err == 0; i++)
        err = lmdb_format_check_file(dir, block_names[i], msg);
    return err;
}

static int open_parts(struct store *store, struct tg_errmsg *msg)
{
    bool is_new = false;
    int err = check_lmdb_format(store->dir, msg);
    if (err == 0)
        err = lock_directory(store, msg);
    if (err == 0 && lacks_blocks(store))
        discard_lone_header(store, "meta");
    /* A store in another format must be left as it was. */
    if (err == 0 && lmdb_env_open_read_only(&store->meta, store->dir, "meta")) {
        err = check_format(store, &is_new, msg);
        lmdb_env_close(&store->meta);
    }
    store_choose_maps(store, (const char *const[]){"meta", block_names[0], block_names[1]});
    if (err == 0)
        err = lmdb_env_open(&store->meta, store->dir, "meta", store->options.meta_map_bytes, msg);
    if (err == 0)
        err = check_format(store, &is_new, msg);
    if (err == 0)
        store->disk = disk_reserve_open(store->dir, store->options.disk_reserve_bytes);
    for (int i = 0; i < BLOCK_CLASSES && err == 0; i++) {
        if (is_new)
            discard_lone_header(store, block_names[i]);
        err = lmdb_env_open(&store->blocks[i], store->dir, block_names[i],
                            store->options.blocks_map_bytes, msg);
    }
    if (err != 0)
        return err;
    store->blocks[BLOCKS_256K].extent_pages = EXTENT_256K_BYTES / store->meta.page_bytes + 1;
    store->meta.disk = store->disk;
    store->meta.syncs = &store->syncs;
    store->meta.sync_slot = SYNC_SLOT_META;
    store->meta.is_sparse = true;
    store->meta.has_small_values = true;
    store->meta.kept_bytes = META_KEPT_BYTES;
    store->meta.page_cache = store->options.page_cache;
    for (int i = 0; i < BLOCK_CLASSES; i++) {
        store->blocks[i].disk = store->disk;
        store->blocks[i].syncs = &store->syncs;
        store->blocks[i].sync_slot = (unsigned)i;
        store->blocks[i].is_sparse = true;
        store->blocks[i].page_cache = store->options.page_cache;
    }
    err = open_databases(store);
    if (err == 0 && is_new)
        err = initialize(store);
    if (err == 0)
        err = store_load_log_points(store); /* the replay adds to them */
    if (err == 0) {
        store->open = open_table_init(store->options.memory);
        struct memory_budget *memory = store->options.memory;
        store->cache = rowset_cache_init("rowsets", store->options.cache_bytes, memory);
        store->samples =
            rowset_cache_init("samples", memory ? memory->limit / 32 : CACHE_BYTES, memory);
        start_writers(store);
        store->intents = intent_log_open(store);
        err = intent_log_replay(store->intents, rowset_store_replay, msg);
        if (err != 0)
            return err;
        err = resume_drops(store);
    }
    if (err == 0)
        resume_leak_drops(store);
    return err == 0 ? 0
                    : tg_fail(msg, err, "could not open the store in \"%s\": %s", store->dir,
                              tg_strerror(err));
}

int store_open(const char *dir, const struct store_options *options, struct store **store,
               struct tg_errmsg *msg)
{
    if (options->writer_queue_bytes == 0)
        return tg_fail(msg, TG_INVALID, "writer_queue_bytes must be positive");
    if ((options->meta_map_bytes != 0 && options->meta_map_bytes < MAP_BYTES_MIN) ||
        (options->blocks_map_bytes != 0 && options->blocks_map_bytes < MAP_BYTES_MIN))
        return tg_fail(msg, TG_INVALID,
                       "meta_map_bytes and blocks_map_bytes must be 0 or at least 1m");
    struct store *self = tg_must_calloc(1, sizeof *self);
    self->options = *options;
    self->lock_fd = -1;
    pthread_mutex_init(&self->drop_lock, NULL);
    pthread_mutex_init(&self->drop_queue_lock, NULL);
    for (int i = 0; i < PACK_LOCKS; i++)
        pthread_mutex_init(&self->pack_locks[i], NULL);
    pthread_mutex_init(&self->points.lock, NULL);
    self->dir = tg_must_strdup(dir);
    int err = open_parts(self, msg);
    if (err != 0) {
        store_close(self);
        return err;
    }
    *store = self;
    return 0;
}

/* The block writers stop first: their completions may submit seals to the meta writer. */
static void stop_writers(struct store *store)
{
    if (store->meta_writer != NULL)
        store_save_log_points(store, true);
    intent_log_stop(store->intents);
    for (int i = 0; i < BLOCK_CLASSES; i++)
        store_writer_stop(store->block_writer[i]);
    store_writer_stop(store->meta_writer);
    memset(store->block_writer, 0, sizeof store->block_writer);
    store->meta_writer = NULL;
}

void store_close(struct store *store)
{
    if (store == NULL)
        return;
    stop_writers(store);
    intent_log_close(store->intents);
    shared_cursor_close(&store->seal_cursor);
    open_table_free(store->open);
    pthread_mutex_destroy(&store->drop_lock);
    pthread_mutex_destroy(&store->drop_queue_lock);
    for (int i = 0; i < PACK_LOCKS; i++)
        pthread_mutex_destroy(&store->pack_locks[i]);
    pthread_mutex_destroy(&store->points.lock);
    rowset_cache_free(store->cache);
    rowset_cache_free(store->samples);
    for (int i = 0; i < BLOCK_CLASSES; i++)
        lmdb_env_close(&store->blocks[i]);
    lmdb_env_close(&store->meta);
    disk_reserve_close(store->disk);
    if (store->lock_fd >= 0)
        close(store->lock_fd);
    free(store->dir);
    free(store);
}

int store_shrink(const char *dir, const struct store_options *options, uint64_t *freed_bytes,
                 struct tg_errmsg *msg)
{
    struct store *store;
    int err = store_open(dir, options, &store, msg);
    if (err != 0)
        return err;
    stop_writers(store);
    *freed_bytes = 0;
    /* A copy that does not fit at first may fit once the other files are smaller. */
    struct lmdb_env *envs[] = {&store->meta, &store->blocks[BLOCKS_64K],
                               &store->blocks[BLOCKS_256K]};
    uint64_t before;
    do {
        before = *freed_bytes;
        err = 0;
        for (size_t i = 0; i < sizeof envs / sizeof *envs; i++) {
            int failed = envs[i]->env == NULL ? 0 : lmdb_env_shrink(envs[i], freed_bytes, msg);
            err = failed != 0 ? failed : err;
        }
    } while (err == TG_NOSPACE && *freed_bytes > before);
    store_close(store);
    return err;
}
