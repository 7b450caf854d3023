/* SPDX-License-Identifier: Apache-2.0 */
/* An HTTP/1.1 server with streamed request and response bodies and backpressure.
 *
 * An exchange is one request and its response. Once the headers have arrived:
 *
 *   1. handlers.on_request is called.
 *   2. To receive the body, the handler calls http_exchange_read_body, which sends 100 Continue if
 *      requested. The sink gets on_body calls, then on_end or on_abort.
 *   3. At any time, the handler calls http_exchange_respond or http_exchange_stream_begin. If the
 *      body has not fully arrived, it is discarded and the connection closes after the response.
 *   4. on_close is called exactly once, and the exchange is freed.
 *
 * Connections take turns and are charged for their buffers; see common/net/inbound.h. A large
 * response that does not fit is replaced by a 503, or aborted if part of it has been sent.
 *
 * A _stream_load never receives an error status, whatever its handler sends; see http_stream_load.h.
 *
 * All functions and callbacks run on the loop thread. A handler that finishes asynchronously must
 * use on_close to learn that the exchange is gone. */
#ifndef TG_COMMON_HTTP_HTTP_SERVER_H
#define TG_COMMON_HTTP_HTTP_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/net/access_log.h"
#include "common/net/inbound.h"

enum {
    /* The headers `columns` and `jsonpaths` of a load can each have 1,024 names of 64 bytes, and as many
     * bytes again for quotes and escapes. A connection holds only the bytes that it has received. */
    HTTP_HEAD_BYTES_MAX = 2 * 1024 * 2 * 64,
    HTTP_HEADERS_MAX = 128,
    HTTP_TARGET_BYTES_MAX = 8 * 1024,
    /* Limits on discarding an unread body before the connection is closed. */
    HTTP_DRAIN_BYTES_MAX = 16 * 1024 * 1024,
    HTTP_DRAIN_MS_MAX = 5000
};

struct peer_account;

struct http_header {
    const char *name;  /* lower case */
    const char *value; /* whitespace trimmed; may be "" */
};

enum http_framing {
    HTTP_BODY_NONE, /* neither Content-Length nor chunked */
    HTTP_BODY_LENGTH,
    HTTP_BODY_CHUNKED,
    /* Both headers are present. Only a PUT reaches the handler like this, so that _stream_load can
     * reject it with Doris's message. The connection closes after the response. */
    HTTP_BODY_BOTH
};

struct http_request {
    const char *method; /* "GET" */
    const char *target; /* as received: path?query */
    const char *path;   /* percent-encoded, as received, without the query */
    const char *query;  /* after '?', "" if none */
    const struct http_header *headers;
    size_t header_count;
    enum http_framing framing;
    uint64_t content_length;
    bool expect_continue; /* Expect: 100-continue */
    bool has_expect;      /* an Expect header of any value */
    bool keep_alive;
    bool secure;        /* received over TLS */
    bool on_plain_port; /* received on options.plain_port */
    char peer[64];      /* the client's IP address */
};

/* Returns NULL if the header is absent or empty (Doris treats both alike). name is lower case. */
const char *http_request_header(const struct http_request *request, const char *name);
/* The same, but an empty header is "". */
const char *http_request_raw_header(const struct http_request *request, const char *name);
/* Returns the first of names that occurs more than once with different values, or NULL. */
const char *http_request_conflicting_header(const struct http_request *request,
                                            const char *const *names, size_t count);
/* Returns the first of names that was sent with '-' in place of '_', or NULL. */
const char *http_request_misspelled_header(const struct http_request *request,
                                           const char *const *names, size_t count);
/* Sets values[i] to the raw header names[i]. TG_INVALID if one is conflicting, misspelled or
 * given only in the URL. */
int http_request_read_headers(const struct http_request *request, const char *const *names,
                              size_t count, const char **values, struct tg_errmsg *msg);
/* True if a browser sent the request for a page of another origin, other than by following a link.
 * Such a request may carry the user's credentials without the user's consent. */
bool http_request_is_cross_origin(const struct http_request *request);
/* Decodes the nth (from 0) query parameter called name into out; '+' is a space, except in `label`. Returns
 * TG_NOT_FOUND, TG_INVALID (bad escape) or TG_TOO_LARGE. */
int http_request_query(const struct http_request *request, const char *name, unsigned nth,
                       char *out, size_t cap);
/* Copies the name of the first query parameter not in `known` to out, undecoded and truncated to
 * cap, so that handlers can reject misspellings. Returns TG_NOT_FOUND if all are known. */
int http_request_unknown_parameter(const struct http_request *request, const char *const *known,
                                   size_t count, char *out, size_t cap);
/* Percent-decodes one path segment; '+' stays '+'. TG_INVALID or TG_TOO_LARGE. */
int http_decode_segment(struct slice text, char *out, size_t cap);
void http_encode_userinfo(const char *text, struct buf *out); /* escapes all reserved bytes */

struct http_exchange;
struct http_server;

struct http_body_sink {
    /* Decoded body bytes, valid only during the call. */
    void (*on_body)(void *data, const uint8_t *bytes, size_t len);
    /* The body is complete and correctly framed. */
    void (*on_end)(void *data);
    /* The client disconnected, timed out or sent invalid framing. Only on_close follows. */
    void (*on_abort)(void *data, int err, const char *reason);
    void *data;
};

struct http_server_handlers {
    void (*on_request)(void *ctx, struct http_exchange *exchange);
    void *ctx;
};

struct http_server_options {
    const char *host;              /* name or IP address to listen on */
    uint16_t port;                 /* 0: any free port. It requires TLS if the loop has it. */
    uint16_t plain_port;           /* a second port, without TLS; 0: none */
    struct inbound_memory *memory; /* borrowed; NULL for no limit */
    /* For the following, 0 selects the default shown. */
    unsigned connections_max;  /* 1024; see inbound.h. A refused one receives a 503 */
    uint64_t head_timeout_ms;  /* 10000: receiving the request head */
    uint64_t idle_timeout_ms;  /* 60000: idle keep-alive, a stalled response, a whole body */
    uint64_t drain_timeout_ms; /* 5000: lingering after an early response */
};

/* Starts listening; may be called before the loop runs. Copies options and handlers. Returns
 * TG_INVALID or TG_IO if it cannot listen on the address. */
int http_server_open(struct loop *loop, const struct http_server_options *options,
                     const struct http_server_handlers *handlers, struct http_server **server,
                     struct tg_errmsg *msg);
/* Opens a small server that accepts from the sockets of `other`, whose loop must not run meanwhile.
 * Each connection serves one request, for which http_server_close waits. Returns 0 or TG_IO. */
int http_server_share(struct loop *loop, const struct http_server *other,
                      const struct http_server_handlers *handlers, struct http_server **server);
uint16_t http_server_port(const struct http_server *server);
/* Whether later responses may leave their connection open. They may at first. */
void http_server_allow_keep_alive(struct http_server *server, bool allow);
/* Closes the ports. Open connections are still served. */
void http_server_stop_listening(struct http_server *server);
/* Whether a request is running, or waits for its turn. */
bool http_server_is_busy(const struct http_server *server);
/* Stops listening and closes idle connections. Requests in flight get grace_ms to finish. `closed`
 * is called when all connections are closed. */
void http_server_close(struct http_server *server, uint64_t grace_ms, void (*closed)(void *data),
                       void *data);
size_t http_server_connections(const struct http_server *server);

const struct http_request *http_exchange_request(const struct http_exchange *exchange);
/* The exchange's entry for the access log, which is written when the exchange ends. A handler that reports a
 * failure with status 200, or knows its cause, calls access_entry_fail(). */
struct access_entry *http_exchange_access(struct http_exchange *exchange);
/* That of the exchange's connection. */
struct peer_account *http_exchange_account(struct http_exchange *exchange);
struct loop *http_exchange_loop(const struct http_exchange *exchange);
/* Sets the callback that runs exactly once when the exchange ends, even if the connection is
 * lost. */
void http_exchange_on_close(struct http_exchange *exchange, void (*on_close)(void *data),
                            void *data);
/* A client's FIN does not arrive while its body waits to be read. If that may be so, sends one byte of the
 * response early. The exchange then closes within a sweep if the client has gone. Works 8 times. */
void http_exchange_probe(struct http_exchange *exchange);
/* Starts or resumes delivering the body to sink, which is copied. */
void http_exchange_read_body(struct http_exchange *exchange, const struct http_body_sink *sink);
/* Like http_exchange_read_body, but pauses before the first on_body, until http_exchange_read_body is
 * called. The sink thus learns only whether the body is empty or broken. */
void http_exchange_peek_body(struct http_exchange *exchange, const struct http_body_sink *sink);
/* Exempts the body from idle_timeout_ms. For a handler that streams it and has its own deadline. */
void http_exchange_allow_slow_body(struct http_exchange *exchange);
/* Backpressure: on_body is not called while paused. At most 64 KiB of input is buffered. */
void http_exchange_pause(struct http_exchange *exchange);
void http_exchange_resume(struct http_exchange *exchange);
/* Stops on_body permanently. The rest of the body is discarded, up to the drain limits. */
void http_exchange_drop_body(struct http_exchange *exchange);

/* Call before the handler allocates `bytes` more. If they do not fit, fails the exchange and returns
 * false. */
bool http_exchange_reserve(struct http_exchange *exchange, size_t bytes);
/* Charges the connection for the handler's own memory, until the next call or the exchange's end. */
void http_exchange_hold(struct http_exchange *exchange, size_t bytes);
/* For on_body: does both, and appends to a body that the handler keeps, unless it does not fit. */
void http_exchange_keep_body(struct http_exchange *exchange, struct buf *body, const uint8_t *bytes,
                             size_t len);

/* Sends a complete response, copying body. headers holds extra "Name: value\r\n" lines or is NULL.
 * Content-Length, Connection, Date and (unless NULL) Content-Type are added. The body is omitted
 * for HEAD. */
void http_exchange_respond(struct http_exchange *exchange, int status, const char *content_type,
                           const char *headers, const void *body, size_t len);
/* Closes the connection without a response, for when the outcome is unknown
 * (docs/internals/transactions.md, rule 11: an unknown outcome is not a failure). */
void http_exchange_abort(struct http_exchange *exchange);

/* Sends a chunked response. stream_write copies its bytes. Once stream_full is true (more than
 * HTTP_WRITE_HIGH bytes are queued), wait for on_drain. Finish with stream_end, or with
 * stream_abort, which the client sees as an error and never as a complete response.
 *
 * HTTP/1.0 has no chunks, and a body delimited by closing the connection looks complete even if
 * the server crashed. For such clients the stream is buffered and sent with a Content-Length, or
 * replaced by a 505 response if it exceeds HTTP_BUFFERED_BYTES_MAX. */
enum { HTTP_WRITE_HIGH = 1024 * 1024, HTTP_BUFFERED_BYTES_MAX = 4 * 1024 * 1024 };
void http_exchange_stream_begin(struct http_exchange *exchange, int status,
                                const char *content_type, const char *headers,
                                void (*on_drain)(void *data), void *data);
void http_exchange_stream_write(struct http_exchange *exchange, const void *bytes, size_t len);
/* The same, but may take over the memory of `bytes` to save a copy. The caller still closes it. */
void http_exchange_stream_take(struct http_exchange *exchange, struct buf *bytes);
bool http_exchange_stream_full(const struct http_exchange *exchange);
void http_exchange_stream_end(struct http_exchange *exchange);
void http_exchange_stream_abort(struct http_exchange *exchange);
/* Like http_exchange_respond, but a stream may have begun. That is aborted, unless the request has the header
 * X-Tidegate-Error-Mark. The stream then ends with the bytes that it gives in hex, the status and CRLF, the
 * headers and an empty line, and the body. Browsers hide trailers, and drop the end of an aborted response. */
void http_exchange_respond_error(struct http_exchange *exchange, int status,
                                 const char *content_type, const char *headers, struct slice body);

#endif
