/* SPDX-License-Identifier: Apache-2.0 */
/* A ring of chunks. Chunks are reused instead of freed, to avoid faulting their pages in again. */
#include "participant/ingest/body_queue.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/cond.h"
#include "common/base/doris_status.h"

enum { WAIT_MS_MAX = 1000 /* the injected clock is checked at least this often */ };

void body_queue_init(struct body_queue *queue, struct clock *clock, uint64_t size_hint,
                     void (*on_resume)(void *ctx), void *ctx)
{
    *queue = (struct body_queue){
        .clock = clock, .on_resume = on_resume, .ctx = ctx, .full = BODY_CHUNKS_FULL};
    queue->chunk_bytes = BODY_CHUNK_BYTES;
    if (size_hint > 0 && size_hint < BODY_CHUNK_BYTES)
        queue->chunk_bytes = size_hint < BODY_CHUNK_BYTES_MIN ? BODY_CHUNK_BYTES_MIN : size_hint;
    pthread_mutex_init(&queue->lock, NULL);
    cond_init(&queue->changed);
}

void body_queue_free(struct body_queue *queue)
{
    for (uint32_t i = 0; i < BODY_CHUNKS_MAX; i++)
        free(queue->chunks[i]);
    pthread_cond_destroy(&queue->changed);
    pthread_mutex_destroy(&queue->lock);
}

static void set_error(struct body_queue *q, int err, const char *reason)
{
    if (q->err != 0 || q->ended)
        return;
    q->err = err;
    snprintf(q->reason, sizeof q->reason, "%s", reason);
}

/* Removes an allocated chunk that holds no data from the ring, or returns NULL. Requires the lock. */
static uint8_t *take_unused(struct body_queue *q)
{
    uint8_t *chunk = NULL;

    for (uint32_t i = q->count; chunk == NULL && i < BODY_CHUNKS_MAX; i++) {
        chunk = q->chunks[(q->first + i) % BODY_CHUNKS_MAX];
        q->chunks[(q->first + i) % BODY_CHUNKS_MAX] = NULL;
    }
    return chunk;
}

size_t body_queue_limit(struct body_queue *queue, bool is_short)
{
    struct body_queue *q = queue;
    uint32_t allocated = 0;

    pthread_mutex_lock(&q->lock);
    q->full = is_short ? BODY_CHUNKS_MIN : BODY_CHUNKS_FULL;
    for (uint32_t i = 0; i < BODY_CHUNKS_MAX; i++)
        allocated += q->chunks[i] != NULL;
    for (; allocated > MAX(q->count, q->full); allocated--)
        free(take_unused(q));
    const size_t held = MAX(allocated, q->full) * q->chunk_bytes;
    pthread_mutex_unlock(&q->lock);
    return held;
}

bool body_queue_push(struct body_queue *queue, const uint8_t *bytes, size_t len)
{
    struct body_queue *q = queue;

    pthread_mutex_lock(&q->lock);
    while (len > 0 && q->err == 0) {
        uint32_t last = (q->first + q->count + BODY_CHUNKS_MAX - 1) % BODY_CHUNKS_MAX;
        if (q->count == 0 || q->lens[last] == q->chunk_bytes) {
            if (q->count == BODY_CHUNKS_MAX) {
                set_error(q, TG_LIMIT, "request body buffer overflowed");
                break;
            }
            last = (q->first + q->count++) % BODY_CHUNKS_MAX;
            q->lens[last] = 0;
            if (q->chunks[last] == NULL)
                q->chunks[last] = take_unused(q);
            if (q->chunks[last] == NULL)
                q->chunks[last] = malloc(q->chunk_bytes);
            if (q->chunks[last] == NULL) {
                q->count--;
                set_error(q, TG_NOMEM, "out of memory");
                break;
            }
        }
        size_t space = q->chunk_bytes - q->lens[last];
        size_t take = len < space ? len : space;
        memcpy(q->chunks[last] + q->lens[last], bytes, take);
        q->lens[last] += take;
        bytes += take;
        len -= take;
    }
    q->paused |= q->count >= q->full;
    bool pause = q->paused;
    pthread_cond_signal(&q->changed);
    pthread_mutex_unlock(&q->lock);
    return pause;
}

void body_queue_end(struct body_queue *queue)
{
    pthread_mutex_lock(&queue->lock);
    queue->ended = true;
    pthread_cond_signal(&queue->changed);
    pthread_mutex_unlock(&queue->lock);
}

void body_queue_break(struct body_queue *queue, int err, const char *reason)
{
    pthread_mutex_lock(&queue->lock);
    set_error(queue, err, reason);
    pthread_cond_signal(&queue->changed);
    pthread_mutex_unlock(&queue->lock);
}

void body_queue_stop(struct body_queue *queue)
{
    pthread_mutex_lock(&queue->lock);
    queue->stopped = true;
    pthread_cond_signal(&queue->changed);
    pthread_mutex_unlock(&queue->lock);
}

/* Copies out up to cap queued bytes and returns the count. Requires the lock. */
static size_t take(struct body_queue *q, uint8_t *out, size_t cap)
{
    size_t done = 0;

    while (done < cap && q->count > 0) {
        size_t have = q->lens[q->first] - q->at;
        size_t n = have < cap - done ? have : cap - done;
        memcpy(out + done, q->chunks[q->first] + q->at, n);
        done += n;
        q->at += n;
        if (q->at == q->lens[q->first]) {
            q->at = 0;
            q->count--;
            if (q->count > 0) /* otherwise reuse this chunk while it is in cache */
                q->first = (q->first + 1) % BODY_CHUNKS_MAX;
        }
    }
    return done;
}

/* Returns false if the deadline has passed. Requires the lock. */
static bool wait_for_change(struct body_queue *q, uint64_t deadline_ms)
{
    uint64_t now = clock_monotonic_ms(q->clock);

    if (now >= deadline_ms)
        return false;
    uint64_t wait = deadline_ms - now < WAIT_MS_MAX ? deadline_ms - now : WAIT_MS_MAX;
    struct timespec until = cond_deadline(wait);
    pthread_cond_timedwait(&q->changed, &q->lock, &until);
    return true;
}

int body_queue_read(struct body_queue *queue, uint8_t *out, size_t cap, uint64_t deadline_ms,
                    size_t *n, struct tg_errmsg *msg)
{
    struct body_queue *q = queue;
    int err = 0;
    bool space = false;

    *n = 0;
    pthread_mutex_lock(&q->lock);
    while (err == 0) {
        if (q->stopped) {
            err =
                tg_fail(msg, TG_CANCELED,
                        DORIS_CANCELLED "the load was stopped: its transaction was aborted or the "
                                        "participant is shutting down");
        } else if (q->count > 0) {
            *n = take(q, out, cap);
            break;
        } else if (q->err != 0) {
            err = tg_fail(msg, q->err, DORIS_CANCELLED "%s", q->reason);
        } else if (q->ended) {
            break;
        } else if (!wait_for_change(q, deadline_ms)) {
            err = tg_fail(msg, TG_TIMEOUT, DORIS_TIMEOUT "timed out waiting for the request body");
        }
    }
    if (q->paused && q->count <= q->full / 2) {
        q->paused = false;
        space = true;
    }
    pthread_mutex_unlock(&q->lock);
    if (space)
        q->on_resume(q->ctx);
    return err;
}

bool body_queue_peek(struct body_queue *queue, struct slice *body)
{
    struct body_queue *q = queue;

    pthread_mutex_lock(&q->lock);
    const bool whole = q->ended && q->err == 0 && q->count == 1 && q->at == 0;
    if (whole)
        *body = slice_of(q->chunks[q->first], q->lens[q->first]);
    pthread_mutex_unlock(&q->lock);
    return whole;
}

bool body_queue_is_empty_input(struct body_queue *queue)
{
    pthread_mutex_lock(&queue->lock);
    const bool is_empty = queue->ended && queue->err == 0 && queue->count == 0;
    pthread_mutex_unlock(&queue->lock);
    return is_empty;
}

bool body_queue_has_chunk(struct body_queue *queue)
{
    struct body_queue *q = queue;
    size_t queued = 0;

    pthread_mutex_lock(&q->lock);
    for (uint32_t i = 0; i < q->count; i++)
        queued += q->lens[(q->first + i) % BODY_CHUNKS_MAX];
    bool has = q->ended || queued - q->at >= q->chunk_bytes;
    pthread_mutex_unlock(&q->lock);
    return has;
}
