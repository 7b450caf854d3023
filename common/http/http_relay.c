/* SPDX-License-Identifier: Apache-2.0 */
/* Passes a request to another node, and its response back.
 *
 * A connection goes back to the pool only if both messages have ended exactly at their framing.
 * Otherwise the rest of one user's request or response would become part of another's. */
#include "common/http/http_relay.h"

#include <llhttp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/http/http_response.h"
#include "common/net/stream.h"

enum {
    CHECK_INTERVAL_MS = 250,
    BROKEN_MAX = 2,
    DEAD_CHECKS_MAX = 20 /* a server can appear dead briefly, as after an election */
};

/* Lives until the exchange has ended. */
struct relay {
    struct loop *loop;
    struct http_pool *pool;
    struct http_exchange *exchange;
    struct http_relay_options options;
    struct loop_turn_hook hook;
    struct loop_timer *check;
    unsigned dead_checks; /* consecutive, without any transfer */
    unsigned server;
    unsigned broken; /* connections that ended after the request was sent */
    bool retry;      /* try the next server at the end of the turn */

    enum { RELAY_CLOSED, RELAY_CONNECTING, RELAY_CONNECTED } state;
    struct stream *stream; /* from the pool; NULL while closed */
    struct buf out;        /* request bytes of this turn */
    struct buf writing;    /* passed to the stream; stays nonempty if that failed */
    bool request_ended;    /* all of the request has been queued */

    llhttp_t parser;
    struct buf headers; /* of the response */
    size_t header_start;
    struct buf body; /* one chunk, or all of a small response, which keeps its Content-Length */
    bool streaming;
    bool keep_alive; /* the response has ended, and allows another request */
};

static bool has_method(const struct relay *relay, const char *method)
{
    return strcmp(http_exchange_request(relay->exchange)->method, method) == 0;
}

static void wake(void *data)
{
    struct relay *relay = data;

    loop_turn_hook_arm(relay->loop, &relay->hook);
}

static void account(const struct relay *relay)
{
    http_exchange_hold(relay->exchange,
                       relay->out.capacity + relay->writing.capacity + relay->body.capacity);
}

/* ---- closing ---- */

/* Releases the connection, if any. Must not be called from a callback of the parser. */
static void release(struct relay *relay, bool reuse)
{
    if (relay->state == RELAY_CLOSED)
        return;
    if (reuse)
        http_pool_keep(relay->stream);
    else
        http_pool_discard(relay->stream);
    relay->stream = NULL;
    relay->state = RELAY_CLOSED;
    relay->request_ended = false;
    relay->header_start = 0;
    buf_close(&relay->out);
    buf_close(&relay->writing);
    buf_close(&relay->headers);
    buf_close(&relay->body);
}

static void disconnect(struct relay *relay)
{
    release(relay, false);
}

static void try_next_server(struct relay *relay)
{
    relay->retry = true;
    wake(relay);
}

static bool is_repeatable(const struct relay *relay)
{
    return relay->state == RELAY_CONNECTING || has_method(relay, "GET") ||
           has_method(relay, "HEAD");
}

static void fail(struct relay *relay, const char *reason)
{
    const bool repeatable = is_repeatable(relay);
    struct tg_errmsg msg;

    tg_fail(&msg, TG_UNREACHABLE, "could not relay the request to %s: %s",
            relay->options.servers[relay->server], reason);
    disconnect(relay);
    if (relay->streaming)
        http_exchange_stream_abort(relay->exchange);
    else if (!repeatable && relay->options.interrupted != NULL)
        relay->options.interrupted(relay->options.data, msg.text);
    else if (!repeatable)
        http_exchange_abort(relay->exchange);
    else if (++relay->server < relay->options.server_count)
        try_next_server(relay);
    else
        relay->options.unavailable(relay->options.data, msg.text);
}

static void check_server(void *data)
{
    struct relay *relay = data;

    if (relay->state == RELAY_CONNECTED && !relay->streaming && is_repeatable(relay) &&
        relay->server + 1 < relay->options.server_count && relay->options.is_silent != NULL &&
        relay->options.is_silent(relay->options.data, relay->options.servers[relay->server]))
        fail(relay, "it is not responding");
    else if (relay->state != RELAY_CONNECTED || http_exchange_stream_full(relay->exchange) ||
             !relay->options.is_dead(relay->options.data, relay->options.servers[relay->server]))
        relay->dead_checks = 0;
    else if (++relay->dead_checks == DEAD_CHECKS_MAX)
        fail(relay, "it has stopped responding");
}

static void on_exchange_closed(void *data)
{
    struct relay *relay = data;

    relay->options.closed(relay->options.data);
    disconnect(relay);
    loop_turn_hook_remove(relay->loop, &relay->hook);
    loop_timer_close(relay->check);
    free(relay);
}

/* ---- the response ---- */

static int on_header_text(llhttp_t *parser, const char *at, size_t len)
{
    struct relay *relay = parser->data;

    buf_append(&relay->headers, at, len);
    return relay->headers.err == 0 && relay->headers.len <= HTTP_HEAD_BYTES_MAX ? 0 : -1;
}

static int on_header_name_end(llhttp_t *parser)
{
    return on_header_text(parser, ": ", 2);
}

static int on_header_end(llhttp_t *parser)
{
    static const char *const added_by_server[] = {
        "Connection:", "Content-Length:", "Date:", "Transfer-Encoding:", "WWW-Authenticate:"};
    struct relay *relay = parser->data;

    if (on_header_text(parser, "\r\n", 2) != 0)
        return -1;
    const char *line = (const char *)relay->headers.data + relay->header_start;
    for (size_t i = 0; i < sizeof added_by_server / sizeof added_by_server[0]; i++)
        if (strncasecmp(line, added_by_server[i], strlen(added_by_server[i])) == 0)
            relay->headers.len = relay->header_start;
    relay->header_start = relay->headers.len;
    return 0;
}

static int on_head_end(llhttp_t *parser)
{
    struct relay *relay = parser->data;
    const char *headers = buf_cstr(&relay->headers);
    bool head_only = has_method(relay, "HEAD");

    if (relay->headers.err != 0)
        return -1;
    relay->streaming = head_only || (parser->flags & F_CONTENT_LENGTH) == 0 ||
                       parser->content_length > HTTP_WRITE_HIGH;
    if (relay->streaming)
        http_exchange_stream_begin(relay->exchange, parser->status_code, NULL, headers, wake,
                                   relay);
    return head_only; /* 1 tells llhttp that no body follows */
}

/* The rest of a chunk is received in place. content_length is the number of bytes that it lacks. */
static uint8_t *body_space(void *data, size_t *len)
{
    struct relay *relay = data;

    *len = MIN(relay->parser.content_length, relay->body.capacity - relay->body.len);
    return relay->body.len > 0 && *len > 0 ? relay->body.data + relay->body.len : NULL;
}

/* Chunks are passed on whole, which saves system calls here and a copy in the client. */
static int on_response_body(llhttp_t *parser, const char *at, size_t len)
{
    struct relay *relay = parser->data;
    struct buf *body = &relay->body;

    if (body->len == 0) {
        const size_t bytes = len + MIN(parser->content_length, HTTP_WRITE_HIGH);

        if (!http_exchange_reserve(relay->exchange, bytes))
            return HPE_PAUSED;
        buf_reserve(body, bytes);
    }
    if (body->len > 0 && (const uint8_t *)at == body->data + body->len)
        body->len += len;
    else
        buf_append(body, at, len);
    if (body->err != 0)
        return -1;
    if (relay->streaming && (parser->content_length == 0 || body->len >= HTTP_WRITE_HIGH)) {
        http_exchange_stream_take(relay->exchange, body);
        buf_clear(body);
    }
    return 0;
}

static int on_response_end(llhttp_t *parser)
{
    struct relay *relay = parser->data;

    relay->keep_alive = parser->status_code >= 200 && llhttp_should_keep_alive(parser);
    if (relay->streaming)
        http_exchange_stream_end(relay->exchange);
    else
        http_exchange_respond(relay->exchange, parser->status_code, NULL, buf_cstr(&relay->headers),
                              relay->body.data, relay->body.len);
    return HPE_PAUSED;
}

static const llhttp_settings_t response_settings = {.on_header_field = on_header_text,
                                                    .on_header_field_complete = on_header_name_end,
                                                    .on_header_value = on_header_text,
                                                    .on_header_value_complete = on_header_end,
                                                    .on_headers_complete = on_head_end,
                                                    .on_body = on_response_body,
                                                    .on_message_complete = on_response_end};

static void on_end(void *data, int status)
{
    struct relay *relay = data;

    /* The request may be what kills the servers. */
    if (relay->state == RELAY_CONNECTED && ++relay->broken == BROKEN_MAX)
        relay->options.server_count = relay->server + 1;
    fail(relay, stream_strerror(relay->stream, status));
}

/* Whether the connection is between two messages in both directions. The parser has paused in input
 * that ends at `end`. */
static bool is_reusable(const struct relay *relay, const uint8_t *end)
{
    const bool request_is_sent = relay->request_ended && relay->out.len == 0 &&
                                 relay->out.err == 0 && relay->writing.len == 0;

    return request_is_sent && relay->keep_alive &&
           llhttp_get_error_pos(&relay->parser) == (const char *)end;
}

static void on_read(void *data, const uint8_t *bytes, size_t len)
{
    struct relay *relay = data;

    relay->dead_checks = 0;
    stream_set_reading(relay->stream, false);
    llhttp_errno_t rc = llhttp_execute(&relay->parser, (const char *)bytes, len);
    account(relay);
    if (rc == HPE_OK && relay->parser.status_code == 0) /* the server has sent a probe */
        http_exchange_probe(relay->exchange);
    if (rc == HPE_OK)
        wake(relay);
    else if (rc == HPE_PAUSED)
        release(relay, is_reusable(relay, bytes + len));
    else
        fail(relay, "invalid response");
}

/* ---- the request ---- */

static void queue_body(void *data, const uint8_t *bytes, size_t len)
{
    struct relay *relay = data;
    bool chunked = http_exchange_request(relay->exchange)->framing == HTTP_BODY_CHUNKED;

    if (relay->state != RELAY_CONNECTED)
        return;
    if (chunked)
        http_response_write_chunk_size(&relay->out, len);
    buf_append(&relay->out, bytes, len);
    if (chunked)
        buf_append_str(&relay->out, "\r\n");
    account(relay);
    if (relay->out.len >= LOOP_SCRATCH_BYTES)
        http_exchange_pause(relay->exchange);
    wake(relay);
}

static void on_request_body(void *data, const uint8_t *bytes, size_t len)
{
    if (len > 0) /* an empty chunk would end the body */
        queue_body(data, bytes, len);
}

static void on_request_end(void *data)
{
    struct relay *relay = data;

    queue_body(relay, NULL, 0);
    relay->request_ended = relay->state == RELAY_CONNECTED;
}

static void on_request_abort(void *data, int err, const char *reason)
{
    (void)err;
    (void)reason;
    disconnect(data);
}

/* A failed write only stops sending: the server may have responded before it closed. */
static void on_written(void *data, int status)
{
    struct relay *relay = data;

    relay->dead_checks = 0;
    if (status == 0)
        buf_clear(&relay->writing);
    wake(relay);
}

static int flush(struct relay *relay)
{
    struct buf full = relay->out;
    uv_buf_t bytes = uv_buf_init((char *)full.data, (unsigned)full.len);

    if (full.err != 0)
        return UV_ENOMEM;
    if (full.len == 0 || relay->writing.len > 0)
        return 0;
    relay->out = relay->writing;
    relay->writing = full;
    http_exchange_resume(relay->exchange);
    return stream_write(relay->stream, &bytes, 1);
}

static void queue_head(struct relay *relay)
{
    const struct http_request *request = http_exchange_request(relay->exchange);
    const char *host = http_request_header(request, "host");

    buf_printf(&relay->out, "%s %s?%s HTTP/1.1\r\nHost: %s\r\nVia: " HTTP_RELAY_VIA "\r\n",
               request->method, request->path, request->query,
               host != NULL ? host : relay->options.servers[relay->server]);
    for (size_t i = 0; i < request->header_count; i++) {
        const char *name = request->headers[i].name;

        if (strcmp(name, "host") != 0 && strcmp(name, "connection") != 0 &&
            strcmp(name, "expect") != 0)
            buf_printf(&relay->out, "%s: %s\r\n", name, request->headers[i].value);
    }
    if (request->secure && http_request_header(request, "x-forwarded-proto") == NULL)
        buf_append_str(&relay->out, "X-Forwarded-Proto: https\r\n");
    buf_append_str(&relay->out, "\r\n");
}

static void on_connected(void *data, int err, const char *reason)
{
    struct relay *relay = data;
    struct http_body_sink sink = {on_request_body, on_request_end, on_request_abort, relay};

    if (err != 0) {
        fail(relay, reason);
        return;
    }
    relay->state = RELAY_CONNECTED;
    llhttp_init(&relay->parser, HTTP_RESPONSE, &response_settings);
    relay->parser.data = relay;
    queue_head(relay);
    /* Even without a body, because the server then checks that the client is still there. */
    http_exchange_read_body(relay->exchange, &sink);
    wake(relay);
}

static void connect_server(struct relay *relay)
{
    static const struct stream_handlers handlers = {.on_ready = on_connected,
                                                    .space = body_space,
                                                    .on_read = on_read,
                                                    .on_end = on_end,
                                                    .on_written = on_written};

    relay->retry = false;
    relay->state = RELAY_CONNECTING;
    relay->stream =
        http_pool_connect(relay->pool, relay->options.servers[relay->server], &handlers, relay);
}

static void on_turn(struct loop_turn_hook *hook)
{
    struct relay *relay = hook->data;

    if (relay->state == RELAY_CLOSED && relay->retry)
        connect_server(relay);
    if (relay->state != RELAY_CONNECTED)
        return;
    int rc = flush(relay);
    if (rc >= 0 && !http_exchange_stream_full(relay->exchange))
        rc = stream_set_reading(relay->stream, true);
    if (rc < 0)
        on_end(relay, rc);
}

void http_relay_start(struct http_pool *pool, struct http_exchange *exchange,
                      const struct http_relay_options *options)
{
    struct relay *relay = tg_must_calloc(1, sizeof *relay);

    TG_CHECK(options->server_count > 0 &&
             http_exchange_request(exchange)->framing != HTTP_BODY_BOTH);
    relay->loop = http_exchange_loop(exchange);
    relay->pool = pool;
    relay->exchange = exchange;
    relay->options = *options;
    http_exchange_access(exchange)->is_relayed = true;
    relay->hook = (struct loop_turn_hook){.run = on_turn, .data = relay};
    relay->check = loop_timer_open(relay->loop, check_server, relay);
    loop_timer_start(relay->check, CHECK_INTERVAL_MS, CHECK_INTERVAL_MS);
    http_exchange_on_close(exchange, on_exchange_closed, relay);
    http_exchange_allow_slow_body(exchange); /* the server decides */
    connect_server(relay);
}
