/* SPDX-License-Identifier: Apache-2.0 */
/* The worker posts chunks to the loop. `unsent` counts the bytes not yet handed to the exchange;
 * while the exchange's buffer is full they accumulate in `pending`, and the worker waits for
 * `progress`. */
#include "participant/api/read_stream.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "participant/ingest/load_history.h"

enum { HEADERS_BYTES = 1024, CONTENT_TYPE_BYTES = 64 };

enum chunk_kind { CHUNK_TEXT, CHUNK_END, CHUNK_FAIL };

struct chunk {
    struct loop_call post;
    struct read_stream *stream;
    enum chunk_kind kind;
    int status;
    struct buf text;
    struct chunk *next;
};

struct read_stream {
    struct loop *loop;
    struct http_exchange *exchange;               /* loop only; NULL once closed */
    bool begun;                                   /* loop only */
    struct chunk *pending;                        /* loop only */
    bool (*on_blocked)(void *data, bool blocked); /* worker only */
    void *blocked_data;
    void (*on_stop)(void *data, const atomic_bool *stop); /* loop only */
    void *stop_data;
    struct process process; /* loop only, like the next four */
    void (*respond)(struct http_exchange *exchange, int err, const char *message);
    bool responded; /* with a complete response */
    char user[NAME_BYTES], db[NAME_BYTES];
    struct load_history *history; /* loop only; may be NULL */
    uint64_t started_us;
    char headers[HEADERS_BYTES];
    char content_type[CONTENT_TYPE_BYTES];
    atomic_bool stop;
    atomic_int refcount;
    pthread_mutex_t lock;
    pthread_cond_t progress;
    size_t unsent;
};

static void free_chunk(struct chunk *chunk)
{
    buf_close(&chunk->text);
    free(chunk);
}

static struct chunk *take_pending(struct read_stream *s)
{
    struct chunk *chunk = s->pending;

    s->pending = chunk->next;
    return chunk;
}

static void release(struct read_stream *s)
{
    if (atomic_fetch_sub(&s->refcount, 1) != 1)
        return;
    pthread_cond_destroy(&s->progress);
    pthread_mutex_destroy(&s->lock);
    while (s->pending != NULL)
        free_chunk(take_pending(s));
    free(s);
}

static void mark_sent(struct read_stream *s, size_t bytes)
{
    pthread_mutex_lock(&s->lock);
    TG_CHECK(bytes <= s->unsent);
    s->unsent -= bytes;
    pthread_cond_signal(&s->progress);
    pthread_mutex_unlock(&s->lock);
}

static void stop_reader(struct read_stream *stream)
{
    pthread_mutex_lock(&stream->lock);
    atomic_store(&stream->stop, true);
    pthread_cond_signal(&stream->progress);
    pthread_mutex_unlock(&stream->lock);
}

static void on_close(void *data)
{
    struct read_stream *s = data;

    s->exchange = NULL;
    process_remove(&s->process);
    stop_reader(s);
    if (!s->responded && s->on_stop != NULL)
        s->on_stop(s->stop_data, &s->stop);
    release(s);
}

struct read_stream *read_stream_open(struct loop *loop, struct http_exchange *exchange)
{
    struct read_stream *s = tg_must_calloc(1, sizeof *s);

    s->loop = loop;
    s->exchange = exchange;
    atomic_init(&s->stop, false);
    atomic_init(&s->refcount, 2);
    pthread_mutex_init(&s->lock, NULL);
    cond_init(&s->progress);
    http_exchange_on_close(exchange, on_close, s);
    return s;
}

static void describe(const struct process *process, struct process_row *row)
{
    const struct read_stream *s = process->data;
    const struct http_request *request = http_exchange_request(s->exchange);

    PROCESS_ROW_SET(row->host, request->peer);
    PROCESS_ROW_SET(row->db, s->db);
    PROCESS_ROW_SET(row->command, "Read");
    PROCESS_ROW_SET(row->state, s->begun || s->responded ? "sending" : "running");
    PROCESS_ROW_SET(row->info, request->target);
}

static void kill_read(struct process *process, bool query_only, const char *reason)
{
    struct read_stream *s = process->data;

    (void)query_only;
    if (s->begun || s->responded) {
        http_exchange_abort(s->exchange);
        return;
    }
    http_exchange_on_close(s->exchange, NULL, NULL);
    s->respond(s->exchange, TG_CANCELED, reason);
    on_close(s);
}

void read_stream_list(struct read_stream *s, struct process_list *list, const char *user,
                      const char *db,
                      void (*respond)(struct http_exchange *exchange, int err, const char *message))
{
    static const struct process_ops OPS = {describe, kill_read};

    memcpy(s->user, user, strnlen(user, NAME_BYTES - 1));
    memcpy(s->db, db, strnlen(db, NAME_BYTES - 1));
    s->respond = respond;
    s->process = (struct process){.ops = &OPS, .data = s, .user = s->user};
    process_add(list, &s->process);
}

void read_stream_record(struct read_stream *stream, struct load_history *history)
{
    stream->history = history;
    stream->started_us = clock_monotonic_us(clock_system());
}

const atomic_bool *read_stream_stop(const struct read_stream *stream)
{
    return &stream->stop;
}

void read_stream_on_stop(struct read_stream *stream,
                         void (*on_stop)(void *data, const atomic_bool *stop), void *data)
{
    stream->on_stop = on_stop;
    stream->stop_data = data;
}

void read_stream_headers(struct read_stream *stream, const char *content_type, const char *headers)
{
    TG_CHECK(strlen(headers) < sizeof stream->headers);
    strcpy(stream->headers, headers);
    TG_CHECK(strlen(content_type) < sizeof stream->content_type);
    strcpy(stream->content_type, content_type);
}

/* ---- Event loop side ---- */

/* Writes pending output if the exchange has space, and ends the response after the last of it. That
 * does not wait for space, because the read that was charged for it has ended. */
static void pump(void *data)
{
    struct read_stream *s = data;

    while (s->pending != NULL && s->exchange != NULL &&
           (s->pending->kind == CHUNK_END || !http_exchange_stream_full(s->exchange))) {
        struct chunk *chunk = take_pending(s);

        mark_sent(s, chunk->text.len);
        http_exchange_stream_take(s->exchange, &chunk->text);
        if (chunk->kind == CHUNK_END)
            http_exchange_stream_end(s->exchange);
        free_chunk(chunk);
    }
}

static void queue_chunk(struct read_stream *s, struct chunk *chunk)
{
    if (!s->begun)
        http_exchange_stream_begin(s->exchange, 200, s->content_type, s->headers, pump, s);
    s->begun = true;
    LL_APPEND(s->pending, chunk);
    pump(s);
}

static void on_chunk(struct loop_call *post)
{
    struct chunk *chunk = post->data;
    struct read_stream *s = chunk->stream;
    const enum chunk_kind kind = chunk->kind;

    s->responded |= kind != CHUNK_TEXT;
    if (kind != CHUNK_TEXT && s->exchange != NULL && s->history != NULL)
        load_history_add_read(s->history, clock_wall_us(clock_system()),
                              clock_monotonic_us(clock_system()) - s->started_us,
                              kind == CHUNK_FAIL ? chunk->status : 0);
    if (s->exchange == NULL) {
        mark_sent(s, chunk->text.len);
    } else if (kind == CHUNK_FAIL) {
        http_exchange_respond_error(s->exchange, chunk->status, "application/json;charset=utf-8",
                                    NULL, buf_slice(&chunk->text));
    } else if (kind == CHUNK_END && !s->begun) {
        http_exchange_respond(s->exchange, 200, s->content_type, s->headers, chunk->text.data,
                              chunk->text.len);
    } else {
        queue_chunk(s, chunk);
        chunk = NULL;
    }
    if (chunk != NULL)
        free_chunk(chunk);
    if (kind != CHUNK_TEXT)
        release(s);
}

/* ---- Worker side ---- */

static void post_chunk(struct read_stream *s, enum chunk_kind kind, int status, struct buf *text)
{
    struct chunk *chunk = tg_must_calloc(1, sizeof *chunk);

    chunk->stream = s;
    chunk->kind = kind;
    chunk->status = status;
    chunk->text = *text;
    buf_init(text);
    pthread_mutex_lock(&s->lock);
    bool is_next = s->unsent == 0;
    s->unsent += chunk->text.len;
    pthread_mutex_unlock(&s->lock);
    chunk->post = (struct loop_call){.run = on_chunk, .data = chunk};
    if (is_next && loop_is_current_thread(s->loop)) /* a get that ran in a batch */
        on_chunk(&chunk->post);
    else
        loop_post(s->loop, &chunk->post);
}

void read_stream_on_blocked(struct read_stream *stream,
                            bool (*on_blocked)(void *data, bool blocked), void *data)
{
    stream->on_blocked = on_blocked;
    stream->blocked_data = data;
}

/* Returns false if the backlog did not drain. Requires the lock, but releases it for on_blocked. */
static bool wait_for_client(struct read_stream *s, size_t ahead_max, uint64_t stall_ms)
{
    uint64_t waited_ms = 0;
    bool blocked = false;
    bool contended = false;

    while (s->unsent > ahead_max && !atomic_load(&s->stop) &&
           waited_ms < (contended && stall_ms > READ_STALL_CONTENDED_MS ? READ_STALL_CONTENDED_MS
                                                                        : stall_ms)) {
        uint64_t left = stall_ms - waited_ms;
        uint64_t slice = left < READ_BLOCKED_MS ? left : READ_BLOCKED_MS;
        size_t before = s->unsent;
        struct timespec until = cond_deadline(slice);
        int waited = pthread_cond_timedwait(&s->progress, &s->lock, &until);
        if (s->unsent < before)
            waited_ms = 0;
        else if (waited == ETIMEDOUT)
            waited_ms += slice;
        if (s->on_blocked != NULL && waited == ETIMEDOUT && s->unsent > ahead_max) {
            pthread_mutex_unlock(&s->lock);
            contended = s->on_blocked(s->blocked_data, true);
            pthread_mutex_lock(&s->lock);
            blocked = true;
        }
    }
    bool drained = s->unsent <= ahead_max;
    if (blocked) {
        pthread_mutex_unlock(&s->lock);
        (void)s->on_blocked(s->blocked_data, false);
        pthread_mutex_lock(&s->lock);
    }
    return drained;
}

int read_stream_drain(struct read_stream *s, size_t ahead_max, uint64_t stall_ms)
{
    pthread_mutex_lock(&s->lock);
    bool stalls = !wait_for_client(s, ahead_max, stall_ms);
    pthread_mutex_unlock(&s->lock);
    return atomic_load(&s->stop) ? TG_CANCELED : stalls ? TG_TIMEOUT : 0;
}

int read_stream_write(struct read_stream *s, struct buf *text, size_t ahead_max, uint64_t stall_ms)
{
    int err = read_stream_drain(s, ahead_max, stall_ms);

    if (err == 0)
        post_chunk(s, CHUNK_TEXT, 0, text);
    return err;
}

void read_stream_end(struct read_stream *stream, struct buf *text)
{
    post_chunk(stream, CHUNK_END, 200, text);
}

void read_stream_fail(struct read_stream *stream, int status, struct buf *body)
{
    post_chunk(stream, CHUNK_FAIL, status, body);
}
