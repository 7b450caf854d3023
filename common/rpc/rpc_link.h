/* SPDX-License-Identifier: Apache-2.0 */
/* Either end of an RPC connection: the handshake, then frames in both directions. Frames queued
 * during one loop turn are sent in one write. Loop thread only. */
#ifndef TG_COMMON_RPC_RPC_LINK_H
#define TG_COMMON_RPC_RPC_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <uv.h>

#include "common/base/buf.h"
#include "common/net/stream.h"
#include "common/rpc/rpc_frame.h"
#include "common/rpc/rpc_hello.h"

enum {
    RPC_LINK_COPY_MAX = 16 * 1024, /* larger parts of a frame are queued without a copy */
    /* Small frames are coalesced into segments of about this size. */
    RPC_LINK_SEGMENT_BYTES = 64 * 1024,
    RPC_LINK_SEGMENTS_MAX = 512 /* segments per write */
};

struct rpc_link_handlers {
    void (*on_up)(void *data); /* the handshake succeeded */
    /* The callee owns body, as in rpc_reader_frame. */
    void (*on_frame)(void *data, const struct rpc_frame *frame, uint8_t *body);
    void (*on_written)(void *data); /* queued_bytes has decreased */
    /* Called once if the link fails, not after rpc_link_close. The link is already closing. */
    void (*on_lost)(void *data, int err, const char *reason);
    void (*on_closed)(void *data); /* the last callback; may free the link */
};

struct rpc_segment;

struct rpc_link {
    struct loop *loop;
    struct stream stream;
    struct loop_timer *timeout; /* for the handshake */
    struct loop_turn_hook hook;
    struct rpc_hello hello;
    struct rpc_reader reader;
    const struct rpc_link_handlers *handlers;
    void *data;
    struct rpc_segment *queue, **queue_end;
    struct rpc_segment *writing;
    size_t writing_bytes;
    size_t queued_bytes; /* not yet written to the socket */
    uint64_t received_ms;
    struct metric *sent;
    bool started;
    bool up;
    bool closing;
    char peer[64];
};

/* `secret` must outlive the handshake. */
void rpc_link_init(struct rpc_link *link, struct loop *loop, const char *secret, bool accepting,
                   const struct rpc_link_handlers *handlers, void *data);
/* Starts the handshake once link->stream has been accepted. */
void rpc_link_start(struct rpc_link *link);
/* Connects to "host:port" and starts the handshake. Fails asynchronously, through on_lost. */
void rpc_link_connect(struct rpc_link *link, const char *address);
/* Queues a frame with the given header and payload, which may be NULL and must be within their size
 * limits. Both buffers are left empty. Does nothing if the link is closing. */
void rpc_link_send(struct rpc_link *link, struct rpc_frame *frame, struct buf *header,
                   struct buf *payload);
void rpc_link_pause(struct rpc_link *link);
void rpc_link_resume(struct rpc_link *link);
void rpc_link_close(struct rpc_link *link);

#endif
