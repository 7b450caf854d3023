/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded byte queue with backpressure, from the event loop (producer) to a load's worker
 * (consumer). */
#ifndef TG_PARTICIPANT_INGEST_BODY_QUEUE_H
#define TG_PARTICIPANT_INGEST_BODY_QUEUE_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/err.h"

enum {
    BODY_CHUNK_BYTES = 256 * 1024,
    BODY_CHUNK_BYTES_MIN = 4096,
    BODY_CHUNKS_MIN = 2,  /* replaces BODY_CHUNKS_FULL while memory is short */
    BODY_CHUNKS_FULL = 8, /* by default, the producer must pause at this many chunks */
    BODY_CHUNKS_MAX = 12  /* headroom for bytes already read from the socket */
};

struct body_queue {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct clock *clock;
    void (*on_resume)(void *ctx); /* called on the consumer's thread to unpause the producer */
    void *ctx;
    size_t chunk_bytes;
    uint8_t *chunks[BODY_CHUNKS_MAX]; /* ring; allocated on first use */
    size_t lens[BODY_CHUNKS_MAX];
    uint32_t first;
    uint32_t count; /* chunks in use */
    uint32_t full;  /* the count at which the producer must pause */
    size_t at;      /* read offset in the first chunk */
    bool ended;
    bool stopped;
    bool paused;
    int err; /* set if the input ended prematurely */
    char reason[128];
};

/* size_hint is the input length, or 0 if unknown. It keeps the chunks of a small body small. */
void body_queue_init(struct body_queue *queue, struct clock *clock, uint64_t size_hint,
                     void (*on_resume)(void *ctx), void *ctx);
void body_queue_free(struct body_queue *queue);

/* Producer side. push returns true if the producer must pause. After an overflow, a failed
 * allocation or body_queue_break(), the consumer gets the queued bytes and then the error. */
bool body_queue_push(struct body_queue *queue, const uint8_t *bytes, size_t len);
void body_queue_end(struct body_queue *queue);
void body_queue_break(struct body_queue *queue, int err, const char *reason);
/* Makes current and future reads fail with TG_CANCELED. Any thread. */
void body_queue_stop(struct body_queue *queue);

/* Consumer side; same contract as load_source.read. */
int body_queue_read(struct body_queue *queue, uint8_t *out, size_t cap, uint64_t deadline_ms,
                    size_t *n, struct tg_errmsg *msg);
/* Consumer side; same contract as load_source.limit_buffers. */
size_t body_queue_limit(struct body_queue *queue, bool is_short);
/* Gets the whole input without consuming it. Returns false unless it has ended without an error, is
 * unread and fits one chunk. */
bool body_queue_peek(struct body_queue *queue, struct slice *body);
/* Before the first read: whether the input has ended without an error and without any bytes. */
bool body_queue_is_empty_input(struct body_queue *queue);
/* Whether reading a whole chunk would not block. */
bool body_queue_has_chunk(struct body_queue *queue);

#endif
