/* SPDX-License-Identifier: Apache-2.0 */
/* Serves MSG_READ_TABLET from the local replica. */
#include "participant/read/tablet_reader.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/base/fair_share.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"
#include "common/types/packed_text.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/index/tablet_scan.h"

enum { SMALL_BYTES = 1024 * 1024, MEMORY_WAIT_MS = 2000 /* well below the peer's timeout */ };

enum { RUNNING_MAX = TABLET_READER_THREADS + 4 /* with the reserve of fair_share.h */ };

/* ---- Cursor cache, oldest entry first ---- */

struct cached {
    struct digest key; /* of the request expected next */
    struct msg_read_tablet message;
    struct tablet_scan *cursor;
    struct memory_account *account;
    uint64_t since_ms;
};

struct work {
    struct thread_pool_item work;
    struct tablet_reader_pool *pool;
    struct msg_read_tablet message;
    tablet_reader_done *done;
    void *data;
    uint64_t call; /* the message's */
    atomic_bool stop;
    struct work *prev, *next;
};

struct tablet_reader_pool {
    struct store *store;
    struct tablet_set *tablets;
    struct memory_budget *memory;
    struct thread_pool *threads;
    atomic_bool closing;
    pthread_mutex_t lock;   /* protects the fields below */
    struct work *items;     /* queued or running */
    unsigned encoder_count; /* encoders not in use; there is one per thread */
    struct block_encoder *encoders[RUNNING_MAX];
    unsigned cached_count;
    struct cached cached[TABLET_READER_IDLE_MAX];
};

/* Computes a request's cache key, which covers everything except the row limit, the call and the activity. */
static int key_of(const struct msg_read_tablet *message, struct digest *key)
{
    struct msg_read_tablet same = *message;
    struct buf text = BUF_INIT;
    int err;

    same.row_limit = 0;
    same.call = 0;
    same.activity = (struct activity){0};
    msg_read_tablet_encode(&same, &text);
    err = text.err;
    if (err == 0)
        *key = digest_of(text.data, text.len);
    buf_close(&text);
    return err;
}

static void cached_close(struct cached *cached)
{
    tablet_scan_close(cached->cursor);
    memory_account_close(cached->account);
    msg_read_tablet_close(&cached->message);
}

/* Requires the lock. */
static struct cached cache_remove(struct tablet_reader_pool *pool, unsigned at)
{
    TG_CHECK(at < pool->cached_count);
    struct cached cached = pool->cached[at];

    pool->cached_count--;
    memmove(&pool->cached[at], &pool->cached[at + 1],
            (pool->cached_count - at) * sizeof pool->cached[0]);
    return cached;
}

/* Removes and returns the entry for key, if there is one. */
static bool cache_take(struct tablet_reader_pool *pool, const struct digest *key,
                       struct cached *cached)
{
    bool is_found = false;

    pthread_mutex_lock(&pool->lock);
    for (unsigned i = 0; i < pool->cached_count && !is_found; i++) {
        is_found = digest_equal(&pool->cached[i].key, key);
        if (is_found)
            *cached = cache_remove(pool, i);
    }
    pthread_mutex_unlock(&pool->lock);
    return is_found;
}

static void cache_put(struct tablet_reader_pool *pool, struct cached *cached)
{
    struct cached oldest = {0};

    cached->since_ms = clock_monotonic_ms(clock_system());
    pthread_mutex_lock(&pool->lock);
    if (pool->cached_count == TABLET_READER_IDLE_MAX)
        oldest = cache_remove(pool, 0);
    pool->cached[pool->cached_count++] = *cached;
    pthread_mutex_unlock(&pool->lock);
    cached_close(&oldest);
}

/* Closes idle cursors. Returns the milliseconds until the next one expires. */
static uint64_t cache_expire(void *data)
{
    struct tablet_reader_pool *pool = data;
    uint64_t now = clock_monotonic_ms(clock_system());

    for (;;) {
        struct cached old = {0};
        uint64_t wait = THREAD_POOL_IDLE_MS;

        pthread_mutex_lock(&pool->lock);
        if (pool->cached_count > 0) {
            uint64_t end = pool->cached[0].since_ms + TABLET_READER_IDLE_MS;

            if (end <= now)
                old = cache_remove(pool, 0);
            else
                wait = end - now;
        }
        pthread_mutex_unlock(&pool->lock);
        if (old.cursor == NULL)
            return wait;
        cached_close(&old);
    }
}

/* ---- Reading one block ---- */

/* A sum depends neither on the order of the rows nor on how they are split into blocks. */
static uint64_t sum_hashes(const struct vector *const *columns, uint32_t count, uint32_t rows)
{
    enum { BATCH = 512 };
    uint64_t hashes[BATCH];
    uint64_t sum = 0;

    for (uint32_t begin = 0; begin < rows; begin += BATCH) {
        uint32_t batch = rows - begin < BATCH ? rows - begin : BATCH;

        row_key_hash(columns, count, begin, batch, hashes);
        for (uint32_t i = 0; i < batch; i++)
            sum += hashes[i];
    }
    return sum;
}

static int encode_rows(struct tablet_scan *cursor, const struct msg_read_tablet *message,
                       uint32_t max, struct block_encoder *encoder, struct vector *vectors,
                       uint32_t *ids, uint32_t *rows, uint64_t *digest, struct buf *payload,
                       struct tg_errmsg *msg)
{
    bool versions = msg_read_tablet_has_versions(message);
    uint32_t count = message->column_count;
    const struct vector *columns[COLUMNS_MAX + 3];
    int err = tablet_scan_next(cursor, max, vectors, versions ? &vectors[count] : NULL, rows, msg);

    if (err != 0 || *rows == 0)
        return err;
    for (uint32_t i = 0; i < count; i++) {
        ids[i] = message->columns[i];
        if (type_is_nested(vectors[i].type) && !message->takes_packed &&
            (err = packed_print_in_place(&vectors[i])) != 0)
            return tg_fail(msg, err, "could not print column %u: %s", ids[i], tg_strerror(err));
    }
    if (versions)
        ids[count++] = COLUMN_ID_VERSION;
    for (uint32_t i = 0; i < count; i++)
        columns[i] = &vectors[i];
    if (message->digest)
        *digest = sum_hashes(columns, count, *rows);
    else
        err = block_encode(encoder, COMPRESSION_UNSET, columns, ids, count, 0, *rows, payload);
    return err == 0 ? 0 : tg_fail(msg, err, "could not encode rows");
}

static int read_block(struct tablet_scan *cursor, const struct msg_read_tablet *message,
                      struct block_encoder *encoder, struct msg_read_tablet_reply *reply,
                      struct buf *payload, struct tg_errmsg *msg)
{
    uint32_t columns = message->column_count;
    uint32_t max = KNOB(BLOCK_ROWS);
    uint32_t rows = 0;

    if (message->row_limit != 0 && message->row_limit < max)
        max = (uint32_t)message->row_limit;
    struct vector *vectors = tg_must_calloc((size_t)columns + 1, sizeof *vectors);
    uint32_t *ids = tg_must_calloc((size_t)columns + 1, sizeof *ids);
    for (uint32_t i = 0; i < columns; i++)
        vector_init(&vectors[i], tablet_scan_type(cursor, i));
    vector_init(&vectors[columns], (struct column_type){.kind = TYPE_BIGINT});
    int err = encode_rows(cursor, message, max, encoder, vectors, ids, &rows, &reply->digest,
                          payload, msg);
    for (uint32_t i = 0; i <= columns; i++)
        vector_close(&vectors[i]);

    if (err == 0) {
        reply->rows = rows;
        reply->done = tablet_scan_is_done(cursor);
        tablet_scan_take_stats(cursor, &reply->stats);
        tablet_scan_position(cursor, &reply->position);
        err = reply->position.err;
    }
    free(vectors);
    free(ids);
    return err;
}

/* An idle cursor would keep its memory from reads that wait for it, and from the other tablets of its own. */
static bool may_cache(const struct tablet_reader_pool *pool, const struct cached *cached)
{
    const uint64_t limit = memory_account_limit(cached->account);

    return !memory_budget_is_contended(pool->memory) &&
           (cached->message.sibling_count == 0 || pool->memory == NULL ||
            atomic_load(&pool->memory->used) <= limit / 2);
}

static int read_work(struct tablet_reader_pool *pool, struct work *work,
                     struct block_encoder *encoder, struct msg_read_tablet_reply *reply,
                     struct buf *payload, struct tg_errmsg *msg)
{
    struct cached cached = {0};
    struct digest key;

    if (atomic_load(&pool->closing))
        return tg_fail(msg, TG_CLOSED, "node is shutting down");
    if (atomic_load(&work->stop))
        return tg_fail(msg, TG_CANCELED, "read was canceled");
    if (work->message.column_count == 0 || work->message.column_count > COLUMNS_MAX + 2)
        return tg_fail(msg, TG_INVALID, "column count must be between 1 and %d", COLUMNS_MAX + 2);
    int err = key_of(&work->message, &key);
    if (err == 0 && (work->message.position.len == 0 || !cache_take(pool, &key, &cached))) {
        cached.message = work->message;
        memset(&work->message, 0, sizeof work->message);
        cached.account =
            memory_account_open(&(struct memory_account_options){.budget = pool->memory,
                                                                 .user = cached.message.user,
                                                                 .small_bytes = SMALL_BYTES,
                                                                 .wait_ms = MEMORY_WAIT_MS,
                                                                 .stop = {&pool->closing}});
    } else if (err == 0) {
        cached.message.row_limit = work->message.row_limit;
    }
    struct memory_account *outer = memory_account_enter(cached.account);
    if (err == 0 && cached.cursor == NULL)
        err = tablet_scan_open(pool->store, pool->tablets, &cached.message, &cached.cursor, msg);
    if (err == 0) {
        tablet_scan_watch(cached.cursor, &work->stop);
        err = read_block(cached.cursor, &cached.message, encoder, reply, payload, msg);
        tablet_scan_watch(cached.cursor, NULL);
    }
    memory_account_enter(outer);
    if (memory_account_explain(cached.account, err, msg))
        err = TG_BUSY; /* another replica may have room */
    if (err == 0 && !reply->done && may_cache(pool, &cached)) {
        buf_clear(&cached.message.position);
        buf_append(&cached.message.position, reply->position.data, reply->position.len);
        if (cached.message.position.err == 0 && key_of(&cached.message, &cached.key) == 0) {
            cache_put(pool, &cached);
            return 0;
        }
    }
    cached_close(&cached);
    return err;
}

/* ---- Thread pool ---- */

static void run_work(void *data)
{
    struct work *work = data;
    struct tablet_reader_pool *pool = work->pool;
    struct msg_read_tablet_reply reply = {0};
    struct buf payload = BUF_INIT;
    struct tg_errmsg msg = {0};
    tablet_id tablet = work->message.tablet;

    pthread_mutex_lock(&pool->lock);
    TG_CHECK(pool->encoder_count > 0);
    struct block_encoder *encoder = pool->encoders[--pool->encoder_count];
    pthread_mutex_unlock(&pool->lock);
    int err = read_work(pool, work, encoder, &reply, &payload, &msg);
    pthread_mutex_lock(&pool->lock);
    pool->encoders[pool->encoder_count++] = encoder;
    DL_DELETE(pool->items, work);
    pthread_mutex_unlock(&pool->lock);

    if (err == TG_CANCELED && atomic_load(&pool->closing))
        err = tg_fail(&msg, TG_CLOSED, "node is shutting down");
    if (err == TG_CORRUPT || err == TG_NOT_FOUND)
        tablet_set_suspect(pool->tablets, tablet);
    if (err != 0) {
        /* TG_INVALID is the client's to see, and may quote a value of the table. */
        if (err != TG_BEHIND && err != TG_CLOSED && err != TG_CANCELED && err != TG_INVALID)
            log_warn("read", "could not serve peer tablet=%lu error=%s reason=%s", tablet,
                     tg_err_name(err), log_quote(msg.text));
        work->done(work->data, err, &msg, NULL, NULL);
    } else {
        work->done(work->data, 0, TG_ERRMSG(""), &reply, &payload);
    }
    msg_read_tablet_reply_close(&reply);
    buf_close(&payload);
    msg_read_tablet_close(&work->message);
    free(work);
}

struct tablet_reader_pool *tablet_reader_pool_open(struct store *store, struct tablet_set *tablets,
                                                   struct memory_budget *memory)
{
    struct tablet_reader_pool *p = tg_must_calloc(1, sizeof *p);

    TG_CHECK(TABLET_READER_THREADS + fair_share_reserve(TABLET_READER_THREADS) <= RUNNING_MAX);
    p->store = store;
    p->tablets = tablets;
    p->memory = memory;
    pthread_mutex_init(&p->lock, NULL);
    while (p->encoder_count < RUNNING_MAX)
        p->encoders[p->encoder_count++] = block_encoder_open();
    struct thread_pool_options options = {.threads_min = TABLET_READER_THREADS,
                                          .threads_max = TABLET_READER_THREADS,
                                          .queue_max = TABLET_READER_QUEUE_MAX,
                                          .on_idle = cache_expire,
                                          .data = p};
    p->threads = thread_pool_open(&options, memory);
    return p;
}

void tablet_reader_pool_close(struct tablet_reader_pool *pool)
{
    if (pool == NULL)
        return;
    atomic_store(&pool->closing, true);
    pthread_mutex_lock(&pool->lock);
    for (struct work *work = pool->items; work != NULL; work = work->next)
        atomic_store(&work->stop, true);
    pthread_mutex_unlock(&pool->lock);
    thread_pool_close(pool->threads);
    for (unsigned i = 0; i < pool->encoder_count; i++)
        block_encoder_close(pool->encoders[i]);
    for (unsigned i = 0; i < pool->cached_count; i++)
        cached_close(&pool->cached[i]);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
}

void tablet_reader_serve(struct tablet_reader_pool *pool, struct msg_read_tablet *message,
                         tablet_reader_done *done, void *data)
{
    struct work *work = tg_must_calloc(1, sizeof *work);

    *work = (struct work){.work = {.run = run_work,
                                   .data = work,
                                   .user = message->user,
                                   .activity = message->activity},
                          .pool = pool,
                          .message = *message,
                          .done = done,
                          .data = data,
                          .call = message->call};
    memset(message, 0, sizeof *message);
    pthread_mutex_lock(&pool->lock);
    DL_APPEND(pool->items, work);
    pthread_mutex_unlock(&pool->lock);
    if (thread_pool_submit(pool->threads, &work->work) == 0)
        return;
    pthread_mutex_lock(&pool->lock);
    DL_DELETE(pool->items, work);
    pthread_mutex_unlock(&pool->lock);
    *message = work->message;
    free(work);

    msg_read_tablet_close(message);
    done(data, TG_BUSY, TG_ERRMSG("too many reads from other nodes are waiting"), NULL, NULL);
}

void tablet_reader_cancel(struct tablet_reader_pool *pool, uint64_t call)
{
    pthread_mutex_lock(&pool->lock);
    for (struct work *work = pool->items; work != NULL && call != 0; work = work->next)
        if (work->call == call)
            atomic_store(&work->stop, true);
    pthread_mutex_unlock(&pool->lock);
}
