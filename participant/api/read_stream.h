/* SPDX-License-Identifier: Apache-2.0 */
/* Carries an HTTP response body from a worker thread to the event loop, with backpressure. The
 * stream is freed once the exchange has closed and the worker has ended or failed it. */
#ifndef TG_PARTICIPANT_API_READ_STREAM_H
#define TG_PARTICIPANT_API_READ_STREAM_H

#include <stdatomic.h>
#include <stdbool.h>

#include "common/base/buf.h"
#include "common/http/http_server.h"
#include "common/login/process_list.h"
#include "common/net/loop.h"

enum {
    READ_UNSENT_BYTES = 2 * 1024 * 1024, /* buffered for a slow client */
    READ_STALL_MS = 60000,               /* a client that reads nothing for this long is dropped */
    READ_STALL_CONTENDED_MS = 2000, /* the same while other reads wait for the thread or memory */
    READ_BLOCKED_MS = 100           /* a worker that waits this long counts as blocked */
};

struct load_history;
struct read_stream;

/* Takes over the exchange's on_close callback. Loop only. */
struct read_stream *read_stream_open(struct loop *loop, struct http_exchange *exchange);
/* Lists the read until the exchange closes. If it is killed, `respond` sends the error, or the connection
 * is closed if output has begun. Copies the strings. Loop only. */
void read_stream_list(struct read_stream *stream, struct process_list *list, const char *user,
                      const char *db,
                      void (*respond)(struct http_exchange *exchange, int err,
                                      const char *message));
/* Records the outcome and the time from now on, unless the client leaves first. Loop only. */
void read_stream_record(struct read_stream *stream, struct load_history *history);
/* Returns a flag that is set when the exchange closes. */
const atomic_bool *read_stream_stop(const struct read_stream *stream);
/* Calls `on_stop` on the loop if the flag is set before the stream has ended or failed. */
void read_stream_on_stop(struct read_stream *stream,
                         void (*on_stop)(void *data, const atomic_bool *stop), void *data);

/* Sets the content type and extra header lines. Call before the first write. */
void read_stream_headers(struct read_stream *stream, const char *content_type, const char *headers);
/* While a write waits for the client, on_blocked is called with true every READ_BLOCKED_MS, and
 * with false afterwards. It returns whether other reads need the thread. Set before the first
 * write. */
void read_stream_on_blocked(struct read_stream *stream,
                            bool (*on_blocked)(void *data, bool blocked), void *data);
/* Consumes text, blocking while more than ahead_max bytes are unsent. Returns TG_CANCELED if the
 * client disconnected, or TG_TIMEOUT if it read nothing for stall_ms. */
int read_stream_write(struct read_stream *stream, struct buf *text, size_t ahead_max,
                      uint64_t stall_ms);
/* Only waits, as read_stream_write does. */
int read_stream_drain(struct read_stream *stream, size_t ahead_max, uint64_t stall_ms);
/* Consumes the final text and releases the stream. Without earlier writes, the response is sent
 * with a Content-Length. */
void read_stream_end(struct read_stream *stream, struct buf *text);
/* Releases the stream after sending an error response or, if output has begun, aborting the
 * connection. Consumes body. */
void read_stream_fail(struct read_stream *stream, int status, struct buf *body);

#endif
