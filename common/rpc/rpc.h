/* SPDX-License-Identifier: Apache-2.0 */
/* RPC between nodes over TCP. A message is a msgpack header and a raw payload, in a checksummed
 * frame (rpc_frame.h). Both sides authenticate with the cluster secret before any frame is read
 * (rpc_hello.h). If the loop has TLS, all of this runs inside mutual TLS. All functions and
 * callbacks run on the loop thread. */
#ifndef TG_COMMON_RPC_RPC_H
#define TG_COMMON_RPC_RPC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/net/loop.h"

enum {
    RPC_HEADER_BYTES_MAX = 8 * 1024 * 1024,
    RPC_PAYLOAD_BYTES_MAX = 32 * 1024 * 1024,
    RPC_CALLS_MAX = 4096, /* in flight per connection; further calls fail with TG_BUSY */
    /* Unsent bytes per connection; further calls fail with TG_BUSY. */
    RPC_QUEUED_BYTES_MAX = 128 * 1024 * 1024
};

/* ---- server ---- */

struct rpc_server;
struct rpc_request;

/* Called for each request. The handler must eventually respond with exactly one of the functions
 * below, which frees the request with its header and payload. */
typedef void rpc_handler(void *ctx, struct rpc_request *request);

uint16_t rpc_request_type(const struct rpc_request *request);
struct slice rpc_request_header(const struct rpc_request *request);
struct slice rpc_request_payload(const struct rpc_request *request);
/* Frees the header and payload early. They still count toward RPC_QUEUED_BYTES_MAX until the response. */
void rpc_request_free_body(struct rpc_request *request);
/* Responds with err (0 or an enum tg_err) and copies of header and payload. The response is
 * discarded if the connection has closed. */
void rpc_request_reply(struct rpc_request *request, int err, struct slice header,
                       struct slice payload);
/* Like rpc_request_reply, but takes ownership of both buffers and leaves them empty. */
void rpc_request_reply_take(struct rpc_request *request, int err, struct buf *header,
                            struct buf *payload);
/* Responds with an error; the caller receives text as rpc_reply.message. */
void rpc_request_fail(struct rpc_request *request, int err, const char *text);
/* Responds with a status, a message (may be empty) with its cause, and a copy of header. */
void rpc_request_reply_status(struct rpc_request *request, int err, const struct tg_errmsg *msg,
                              struct slice header);
/* Responds with TG_CANCELED. */
void rpc_request_drop(struct rpc_request *request);

struct rpc_server_options {
    const char *host;
    uint16_t port; /* 0: any free port */
    const char *secret;
    const char *second_secret; /* also accepted; NULL or "" for none */
    unsigned connections_max;  /* 0: 1024 */
};
int rpc_server_open(struct loop *loop, const struct rpc_server_options *options,
                    rpc_handler *handler, void *ctx, struct rpc_server **server,
                    struct tg_errmsg *msg);
uint16_t rpc_server_port(const struct rpc_server *server);
/* Number of connections closed because of an invalid frame or a failed handshake. */
uint64_t rpc_server_bad_frames(const struct rpc_server *server);
void rpc_server_close(struct rpc_server *server, void (*closed)(void *data), void *data);

/* ---- client ---- */

/* A pipelined connection to one address. It is opened on first use and reopened with backoff (50
 * ms, doubling to 1 s). While it is down, calls wait until it is up or they time out. The host name
 * is resolved for every attempt; one that does not resolve is treated as a peer that is down. */
struct rpc_client;

struct rpc_reply {
    /* The server's status; TG_UNREACHABLE if the request was not sent; TG_TIMEOUT or TG_CLOSED if
     * it was sent and the outcome is unknown. */
    int err;
    struct slice header; /* valid during the callback */
    struct slice payload;
    const char *message;           /* error message, "" if none */
    const struct tg_errmsg *error; /* the same with its cause, or NULL; use RPC_ERRMSG */
};
#define RPC_ERRMSG(reply) ((reply)->error != NULL ? (reply)->error : TG_ERRMSG((reply)->message))
typedef void rpc_done(void *data, const struct rpc_reply *reply);

/* An rpc_done for a call whose outcome does not matter. */
static inline void rpc_ignore_reply(void *data, const struct rpc_reply *reply)
{
    (void)data;
    (void)reply;
}

/* The reply's message, or else the text of `err`: the reply's error, or that of decoding it. */
static inline const char *rpc_reply_reason(const struct rpc_reply *reply, int err)
{
    return reply->message[0] != '\0' ? reply->message : tg_strerror(err);
}

/* Copies address and secret; does not connect yet. May be called before the loop runs. Returns
 * TG_INVALID for a malformed address. */
int rpc_client_open(struct loop *loop, const char *address /* "127.0.0.1:9020" */,
                    const char *secret, struct rpc_client **client, struct tg_errmsg *msg);
/* Copies header and payload. `done` is called exactly once, never from within this function. */
void rpc_client_call(struct rpc_client *client, uint16_t type, struct slice header,
                     struct slice payload, uint64_t timeout_ms, rpc_done *done, void *data);
/* Like rpc_client_call, but takes ownership of both buffers, to avoid copying large payloads. */
void rpc_client_call_take(struct rpc_client *client, uint16_t type, struct buf *header,
                          struct buf *payload, uint64_t timeout_ms, rpc_done *done, void *data);
/* Makes calls fail fast once the peer has been unreachable for this long. A new call then triggers
 * a connection attempt after the minimum backoff and fails with TG_UNREACHABLE if that attempt
 * fails, or immediately if the current attempt has also lasted this long. With 0, the default,
 * calls wait until they time out. */
void rpc_client_set_fail_fast(struct rpc_client *client, uint64_t fail_fast_ms);
/* Call it when the peer is known to have come back, so that calls do not wait for the next attempt. */
void rpc_client_end_backoff(struct rpc_client *client);
/* Call when a response came from the wrong node: a stale DNS record may have led to an IP address
 * that another node has taken over. Closes the connection if it is idle and was made by name, so
 * that the next call resolves again. Done automatically on TG_FENCED and TG_NOT_LEADER. */
void rpc_client_reresolve(struct rpc_client *client);
/* Drops the connection and ends all calls, as if the peer had closed it. */
void rpc_client_reset(struct rpc_client *client, const char *reason);
/* Makes the calls with this callback and, unless it is NULL, this data time out now. They complete
 * in a later turn. */
void rpc_client_expire(struct rpc_client *client, rpc_done *done, const void *data);
/* loop_now_ms() when bytes last arrived on the current connection, or 0. */
uint64_t rpc_client_received_ms(const struct rpc_client *client);
const char *rpc_client_address(const struct rpc_client *client);
bool rpc_client_connected(const struct rpc_client *client);
/* Calls in flight complete with TG_CANCELED before this returns. Accepts NULL. */
void rpc_client_close(struct rpc_client *client);

#endif
