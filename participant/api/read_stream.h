/* SPDX-License-Identifier: Apache-2.0 */
/* The way of an answer's text from the thread that reads to the loop that writes, with
 * back-pressure. Shared by the two: each lets go of it once. */
#ifndef TG_PARTICIPANT_API_READ_STREAM_H
#define TG_PARTICIPANT_API_READ_STREAM_H

#include <stdatomic.h>
#include <stdbool.h>

#include "common/base/buf.h"
#include "common/http/http_server.h"
#include "common/net/loop.h"

enum {
    READ_AHEAD_BYTES = 2 * 1024 * 1024, /* written ahead of a slow client */
    READ_STALL_MS = 60000,          /* a client that takes nothing for so long is given up, … */
    READ_STALL_CONTENDED_MS = 2000, /* … or for so long where others wait for its place */
    READ_BLOCKED_MS = 100           /* who waits longer for its client does not count as busy */
};

struct read_stream;

/* On the loop. NULL on TG_NOMEM. on_close of the exchange is the stream's. */
struct read_stream *read_stream_open(struct loop *loop, struct http_exchange *exchange);
/* Set when the client is gone or gives up: the reader stops soon. */
const atomic_bool *read_stream_stop(const struct read_stream *stream);

/* The reader's side. headers: lines for the answer's head; they count at the first piece. */
void read_stream_headers(struct read_stream *stream, const char *content_type, const char *headers);
/* on_blocked is called on the reader's thread: with true when its client has taken nothing for
 * READ_BLOCKED_MS and then again every READ_BLOCKED_MS, with false when it goes on. Returns whether others
 * wait for the thread. Before the thread begins. */
void read_stream_on_blocked(struct read_stream *stream,
                            bool (*on_blocked)(void *data, bool blocked), void *data);
/* Hands text over (emptied); waits while more than ahead_max bytes are ahead of the socket. 0,
 * TG_CANCELED (client gone), TG_TIMEOUT (client stalls). */
int read_stream_write(struct read_stream *stream, struct buf *text, size_t ahead_max,
                      uint64_t stall_ms);
/* The rest, and the end: a whole answer if nothing was written yet. Lets go of the stream. */
void read_stream_end(struct read_stream *stream, struct buf *text);
/* Instead of an end: an answer with that status if nothing was written yet, else the connection is
 * broken off. Lets go. */
void read_stream_fail(struct read_stream *stream, int status, struct buf *body);

#endif
