/* SPDX-License-Identifier: Apache-2.0 */
/* A connection handles one request at a time, and the next only after the response is written. */
#include "participant/connector/thrift_server.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/net/auth.h"
#include "common/net/tcp.h"
#include "participant/connector/scan_work.h"

enum {
    SWEEP_INTERVAL_MS = 500,
    KEEPALIVE_S = 60,
    /* For a connection that has not logged in, and a scanner whose connection is gone. */
    ABANDONED_MS = 30000
};

struct scanner {
    struct thrift_server *server;
    char id[UUID_TEXT_SIZE];
    uint64_t user;             /* from fair_share_user() */
    struct sql_cursor *cursor; /* NULL after the last output */
    struct connection *owner;  /* that used it last; NULL if that has closed */
    uint64_t used_ms;
    struct buf batch; /* the last one sent: the rows [begin, end) */
    uint64_t begin, end;
    struct tg_errmsg error;
    struct scanner *prev, *next;
};

struct connection {
    uv_tcp_t socket;
    struct inbound client;
    struct thrift_server *server;
    struct buf in;
    struct thrift_call call;
    struct scanner *awaited; /* whose next output is the response */
    uv_write_t write;
    struct buf sending; /* empty unless a write is in flight */
    bool is_paused;     /* not reading */
    uint64_t used_ms;   /* of the last authenticated response, or when it was accepted */
    struct connection *prev, *next;
};

struct thrift_server {
    uv_tcp_t listener;
    const struct connector_resources *node;
    struct thrift_server_options options;
    struct loop_timer *sweep;
    struct connection *connections;
    struct scanner *scanners;
    unsigned connection_count, scanner_count;
    struct inbound_port clients;
    struct metric *connected, *refused, *open, *rows, *errors;
    bool listener_closed;
};

static uint64_t now_ms(const struct thrift_server *server)
{
    return loop_now_ms(server->node->sql.loop);
}

/* ---- Closing ---- */

static void close_scanner(struct scanner *s)
{
    TG_CHECK(s->owner == NULL || s->owner->awaited != s);
    if (s->cursor != NULL)
        sql_cursor_cancel(s->cursor);
    DL_DELETE(s->server->scanners, s);
    metric_set(s->server->open, --s->server->scanner_count);
    buf_close(&s->batch);
    free(s);
}

static void free_if_closed(struct thrift_server *server)
{
    if (server->listener_closed && server->connections == NULL)
        free(server);
}

static void on_socket_closed(uv_handle_t *handle)
{
    struct connection *c = handle->data;
    struct thrift_server *server = c->server;

    buf_close(&c->in);
    buf_close(&c->sending);
    DL_DELETE(server->connections, c);
    metric_set(server->connected, --server->connection_count);
    free(c);
    free_if_closed(server);
}

static bool is_closing(const struct connection *c)
{
    return uv_is_closing((const uv_handle_t *)&c->socket);
}

/* The connection and its scanners stay valid. */
static void disconnect(struct connection *c)
{
    if (is_closing(c))
        return;
    inbound_close(&c->client);
    uv_close((uv_handle_t *)&c->socket, on_socket_closed);
    c->awaited = NULL;
    for (struct scanner *s = c->server->scanners; s != NULL; s = s->next) {
        if (s->owner == c) {
            s->owner = NULL;
            s->used_ms = now_ms(c->server);
        }
    }
}

/* ---- Responses ---- */

static void on_written(uv_write_t *write, int status);

static void account(struct connection *c)
{
    inbound_hold(&c->client, c->in.capacity + c->sending.capacity,
                 c->awaited == NULL && !c->client.waiter.waiting);
}

static void respond(struct connection *c, const struct thrift_response *response)
{
    TG_CHECK(c->sending.len == 0);
    c->awaited = NULL;
    if (c->client.authenticated)
        c->used_ms = now_ms(c->server);
    metric_add(c->server->errors, response->error != NULL);
    thrift_write_response(&c->call, response, &c->sending);
    const uv_buf_t bytes = {.base = (char *)c->sending.data, .len = c->sending.len};
    if (c->sending.err != 0 ||
        uv_write(&c->write, (uv_stream_t *)&c->socket, &bytes, 1, on_written) != 0)
        disconnect(c);
    account(c);
}

static void fail(struct connection *c, const char *message)
{
    respond(c, &(struct thrift_response){.error = message});
}

static bool is_awaited(const struct scanner *s)
{
    return s->owner != NULL && s->owner->awaited == s;
}

static bool take_output(void *data, struct scan_output *output)
{
    struct scanner *s = data;
    struct connection *c = s->owner;

    if (output->is_last && output->error != NULL) { /* only the message waits for the client */
        tg_fail(&s->error, 0, "could not scan: %s", output->error);
        buf_close(&s->batch);
        s->cursor = NULL;
    }
    if (!is_awaited(s))
        return s->cursor == NULL;
    s->used_ms = now_ms(s->server);
    if (output->is_last) {
        s->cursor = NULL;
        respond(c, &(struct thrift_response){.error = output->error});
        if (c->call.method == THRIFT_OPEN_SCANNER)
            close_scanner(s);
    } else if (c->call.method == THRIFT_OPEN_SCANNER) {
        respond(c, &(struct thrift_response){.context = s->id,
                                             .columns = output->columns,
                                             .column_count = output->column_count});
    } else {
        const struct buf spare = s->batch;

        TG_CHECK(output->rows > 0 && output->stream.len > 0);
        s->batch = output->stream;
        output->stream = spare;
        s->begin = s->end;
        s->end += output->rows;
        metric_add(s->server->rows, output->rows);
        respond(c, &(struct thrift_response){.rows = buf_slice(&s->batch)});
    }
    return true;
}

/* ---- Requests ---- */

/* Gives up an abandoned scanner if that is needed. */
static bool acquire_scanner_slot(struct thrift_server *server, uint64_t user)
{
    unsigned held = 0;

    if (server->scanner_count < server->options.connections_max)
        return true;
    for (struct scanner *s = server->scanners; s != NULL; s = s->next) {
        if (s->owner == NULL) {
            close_scanner(s);
            return true;
        }
        held += s->user == user;
    }
    return fair_share_available(server->options.connections_max, server->scanner_count, held) > 0;
}

/* Responds with an error and returns false if the port is full for this user. */
static bool admit(struct connection *c, uint64_t user)
{
    if (inbound_authenticate(&c->client, user))
        return true;
    metric_add(c->server->refused, 1);
    fail(c, "too many connections are open; lower the parallelism or raise thrift_connections_max");
    return false;
}

static bool copy_text(struct slice text, char *out, size_t cap)
{
    snprintf(out, cap, "%.*s", (int)text.len, text.len > 0 ? (const char *)text.data : "");
    return strlen(out) == text.len;
}

static int log_in(struct connection *c, const struct thrift_request *request, char user[NAME_BYTES],
                  struct tg_errmsg *msg)
{
    char password[PASSWORD_LENGTH_MAX + 1], peer[HOST_BYTES];

    if (!copy_text(request->user, user, NAME_BYTES) || user[0] == 0 ||
        !copy_text(request->password, password, sizeof password))
        return tg_fail(msg, TG_DENIED, "Access denied; the user or password is missing or invalid");
    tcp_peer(&c->socket, peer, sizeof peer);
    return guard_login(c->server->node->sql.guard, user, password, peer, msg);
}

static void open_scanner(struct connection *c, const struct thrift_request *request)
{
    struct thrift_server *server = c->server;
    char user[NAME_BYTES];
    struct tg_errmsg msg;

    if (log_in(c, request, user, &msg) != 0) {
        fail(c, msg.text);
        return;
    }
    if (!admit(c, fair_share_user(user)))
        return;
    if (!acquire_scanner_slot(server, c->client.user)) {
        fail(c,
             "too many scanners are open; lower the parallelism or raise thrift_connections_max");
        return;
    }
    struct scanner *s = tg_must_calloc(1, sizeof *s);
    if (scan_work_start(server->node, request, user, take_output, s, &s->cursor, &msg) != 0) {
        fail(c, msg.text);
        free(s);
        return;
    }
    uuid_generate(random_system(), s->id);
    s->server = server;
    s->user = c->client.user;
    s->owner = c;
    c->awaited = s;
    DL_APPEND(server->scanners, s);
    metric_set(server->open, ++server->scanner_count);
}

/* Returns NULL if there is no such scanner. */
static struct scanner *find_scanner(const struct thrift_server *server, struct slice id)
{
    struct scanner *s = server->scanners;

    while (s != NULL && !auth_equal(id.data, id.len, s->id, strlen(s->id)))
        s = s->next;
    return s;
}

static void claim_scanner(struct connection *c, struct scanner *s)
{
    if (is_awaited(s))
        fail(s->owner, "another connection has taken over the scanner");
    s->owner = c;
    s->used_ms = now_ms(c->server);
}

static void get_next(struct connection *c, struct scanner *s, uint64_t offset)
{
    struct tg_errmsg msg;

    if (s == NULL) {
        fail(c, "no such scanner: it was closed, or idle for longer than thrift_idle_s, or the "
                "participant has restarted; start the read again");
    } else if (s->error.text[0] != 0) {
        fail(c, s->error.text);
    } else if (offset == s->end && s->cursor != NULL) {
        c->awaited = s;
        sql_cursor_poll(s->cursor);
    } else if (offset == s->end) {
        respond(c, &(struct thrift_response){0});
    } else if (offset == s->begin) {
        respond(c, &(struct thrift_response){.rows = buf_slice(&s->batch)});
    } else {
        tg_fail(&msg, TG_INVALID,
                "invalid offset %" PRIu64 "; the scanner has sent %" PRIu64 " rows", offset,
                s->end);
        fail(c, msg.text);
    }
}

static void handle(struct connection *c, const struct thrift_request *request)
{
    c->call = request->call;
    const bool is_next = c->call.method == THRIFT_GET_NEXT;
    struct scanner *s = is_next || c->call.method == THRIFT_CLOSE_SCANNER
                            ? find_scanner(c->server, request->context)
                            : NULL;

    if (s != NULL && is_next && !admit(c, s->user))
        return;
    if (s != NULL)
        claim_scanner(c, s);
    if (c->call.method == THRIFT_OPEN_SCANNER) {
        open_scanner(c, request);
    } else if (is_next) {
        get_next(c, s, request->offset);
    } else {
        if (s != NULL)
            close_scanner(s);
        respond(c, &(struct thrift_response){0});
    }
}

/* ---- Sockets ---- */

static void refuse(void *data)
{
    struct connection *c = data;

    metric_add(c->server->refused, 1);
    disconnect(c);
}

static void handle_input(struct connection *c)
{
    struct thrift_request request;
    size_t used;

    if (c->awaited != NULL || c->sending.len > 0 || c->in.len == 0 ||
        !inbound_take_turn(&c->client))
        return;
    const int err = thrift_read_request(buf_slice(&c->in), &request, &used);
    if (err == 0) {
        handle(c, &request);
        buf_consume(&c->in, used);
        if (c->in.len == 0)
            buf_close(&c->in);
    } else if (err != TG_INCOMPLETE) {
        refuse(c);
    }
}

static void on_allocate(uv_handle_t *socket, size_t suggested, uv_buf_t *bytes)
{
    struct connection *c = socket->data;
    size_t len = LOOP_SCRATCH_BYTES;

    (void)suggested;
    inbound_read_space(&c->client, &len);
    *bytes = uv_buf_init((char *)loop_scratch(c->server->node->sql.loop), (unsigned)len);
}

static void on_read(uv_stream_t *stream, ssize_t len, const uv_buf_t *bytes);

/* Runs after every event. */
static void advance(void *data)
{
    struct connection *c = data;
    uv_stream_t *socket = (uv_stream_t *)&c->socket;

    handle_input(c);
    account(c);
    if (is_closing(c) || c->is_paused == c->client.waiter.waiting)
        return;
    c->is_paused = !c->is_paused;
    if ((c->is_paused ? uv_read_stop(socket) : uv_read_start(socket, on_allocate, on_read)) != 0)
        disconnect(c);
}

static void on_written(uv_write_t *write, int status)
{
    struct connection *c = write->handle->data;

    buf_close(&c->sending);
    inbound_progress(&c->client);
    if (status != 0)
        disconnect(c);
    advance(c);
}

static void on_read(uv_stream_t *stream, ssize_t len, const uv_buf_t *bytes)
{
    struct connection *c = stream->data;

    if (len < 0) {
        disconnect(c);
        return;
    }
    const size_t total = c->in.len + (size_t)len;
    if (total > THRIFT_REQUEST_BYTES_MAX ||
        (total > MAX(c->in.capacity, INBOUND_SMALL_BYTES) &&
         !inbound_may_buffer(&c->client, total, false, NULL)) ||
        buf_reserve(&c->in, (size_t)len) != 0)
        refuse(c);
    else
        buf_append(&c->in, bytes->base, (size_t)len);
    advance(c);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct thrift_server *server = listener->data;

    if (status != 0) {
        log_warn("connector", "could not accept connection error=%s",
                 log_quote(uv_strerror(status)));
        return;
    }
    struct connection *c = tg_must_calloc(1, sizeof *c);
    c->server = server;
    c->used_ms = now_ms(server);
    uv_tcp_init(listener->loop, &c->socket);
    c->socket.data = c;
    inbound_open(&c->client, &server->clients, advance, refuse, c);
    DL_APPEND(server->connections, c);
    metric_set(server->connected, ++server->connection_count);
    if (uv_accept(listener, (uv_stream_t *)&c->socket) != 0 ||
        uv_read_start((uv_stream_t *)&c->socket, on_allocate, on_read) != 0) {
        refuse(c);
        return;
    }
    tcp_prepare(&c->socket);
    uv_tcp_keepalive(&c->socket, 1, KEEPALIVE_S);
    struct connection *displaced = inbound_displace(&server->clients);
    if (displaced != NULL)
        refuse(displaced);
}

static bool has_expired(const struct thrift_server *server, uint64_t used_ms, bool has_client)
{
    const uint64_t idle_ms = server->options.idle_ms;

    return now_ms(server) - used_ms >= (has_client ? idle_ms : MIN(idle_ms, ABANDONED_MS));
}

static void sweep(void *data)
{
    struct thrift_server *server = data;

    for (struct scanner *s = server->scanners, *next; s != NULL; s = next) {
        next = s->next;
        if (!is_awaited(s) && has_expired(server, s->used_ms, s->owner != NULL)) {
            log_info("connector", "scanner_expired rows_sent=%" PRIu64, s->end);
            close_scanner(s);
        }
    }
    for (struct connection *c = server->connections; c != NULL; c = c->next)
        if (c->awaited == NULL && has_expired(server, c->used_ms, c->client.authenticated))
            disconnect(c);
}

static void on_listener_closed(uv_handle_t *listener)
{
    struct thrift_server *server = listener->data;

    server->listener_closed = true;
    free_if_closed(server);
}

int thrift_server_open(const struct connector_resources *node,
                       const struct thrift_server_options *options, struct thrift_server **out,
                       struct tg_errmsg *msg)
{
    struct thrift_server *server = tg_must_calloc(1, sizeof *server);

    server->node = node;
    server->options = *options;
    server->clients = (struct inbound_port){.loop = node->sql.loop,
                                            .memory = options->memory,
                                            .connections_max = options->connections_max};
    server->connected =
        metric_gauge("tidegate_thrift_connections", "open Thrift connections", NULL, 0);
    server->refused =
        metric_counter("tidegate_thrift_connections_refused_total",
                       "connections closed for a limit or a malformed request", NULL, 0);
    server->open = metric_gauge("tidegate_thrift_scanners", "open scanners", NULL, 0);
    server->rows = metric_counter("tidegate_thrift_rows_total", "rows sent by scanners", NULL, 0);
    server->errors = metric_counter("tidegate_thrift_errors_total", "failed Thrift calls", NULL, 0);
    server->listener.data = server;
    int err = tcp_listen(node->sql.loop, &server->listener, options->host, options->port,
                         on_connection, on_listener_closed, &server->options.port, msg);
    if (err != 0)
        return err; /* on_listener_closed frees the server */
    server->sweep = loop_timer_open(node->sql.loop, sweep, server);
    loop_timer_start(server->sweep, SWEEP_INTERVAL_MS, SWEEP_INTERVAL_MS);
    *out = server;
    return 0;
}

uint16_t thrift_server_port(const struct thrift_server *server)
{
    return server->options.port;
}

void thrift_server_close(struct thrift_server *server)
{
    if (server == NULL)
        return;
    loop_timer_close(server->sweep);
    uv_close((uv_handle_t *)&server->listener, on_listener_closed);
    for (struct connection *c = server->connections; c != NULL; c = c->next)
        disconnect(c);
    while (server->scanners != NULL)
        close_scanner(server->scanners);
}
