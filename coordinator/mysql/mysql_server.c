/* SPDX-License-Identifier: Apache-2.0 */
/* Sockets, back-pressure and timeouts of the MySQL port. */
#include "coordinator/mysql/mysql_server.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/metrics.h"
#include "common/net/listener.h"
#include "common/net/stream.h"
#include "coordinator/mysql/mysql_session.h"
#include "coordinator/parser/variables.h"

enum {
    SWEEP_INTERVAL_MS = 500,
    KEEPALIVE_S = 60,
    /* Closing a socket with unread input resets it, and the client would not see the last error. */
    LINGER_MS = 5000
};

struct connection {
    struct stream stream;
    struct inbound client;
    struct mysql_server *server;
    struct mysql_session session;
    struct sql_call *call;
    bool has_rows;      /* of the call have been sent */
    struct buf sending; /* empty unless a write is in flight */
    uint64_t since_ms;  /* when the last write started or ended */
    uint64_t accepted_ms;
    uint64_t packet_ms;     /* since when a packet has been incomplete, or 0 */
    uint64_t active_ms;     /* when the last statement started or ended */
    struct process process; /* listed from the login on */
    char peer[HOST_BYTES];
    struct listener_entry entry;
};

struct mysql_server {
    struct listener listener;
    struct loop *loop;
    struct frontend *frontend;
    struct mysql_server_options options;
    struct inbound_port clients;
    uint32_t last_id;
    bool is_stopping; /* no further statement starts */
    struct metric *refused, *started, *running;
};

/* ---- Closing ---- */

static void forget_call(struct connection *c)
{
    c->call = NULL;
    c->active_ms = loop_now_ms(c->server->loop);
    metric_gauge_add(c->server->running, -1);
}

static void on_socket_closed(void *data)
{
    struct connection *c = data;

    if (c->call != NULL) {
        sql_call_cancel(c->call);
        forget_call(c);
    }
    process_remove(&c->process);
    mysql_session_close(&c->session);
    buf_close(&c->sending);
    listener_remove(&c->server->listener, &c->entry);
    free(c);
}

static bool is_closing(const struct connection *c)
{
    return c->stream.closing;
}

/* The connection stays valid until the end of the loop's turn. */
static void disconnect(void *data)
{
    struct connection *c = data;

    inbound_close(&c->client);
    stream_close(&c->stream);
}

/* ---- Input and output ---- */

static void send_output(struct connection *c)
{
    c->sending = c->session.out.bytes;
    buf_init(&c->session.out.bytes);
    c->since_ms = loop_now_ms(c->server->loop);
    uv_buf_t bytes = {.base = (char *)c->sending.data, .len = c->sending.len};
    if (c->sending.err != 0 || stream_write(&c->stream, &bytes, 1) < 0)
        disconnect(c);
}

static void handle_input(struct connection *c)
{
    struct mysql_session *s = &c->session;

    while (s->in.len > 0 && !c->server->is_stopping && inbound_take_turn(&c->client) &&
           mysql_session_advance(s))
        c->packet_ms = 0;
    if (s->in.len == 0 || s->running || c->sending.len > 0 || c->client.waiter.waiting)
        c->packet_ms = 0;
    else if (c->packet_ms == 0)
        c->packet_ms = loop_now_ms(c->server->loop);
    if (s->in.err != 0 || stream_set_reading(&c->stream, !c->client.waiter.waiting) != 0)
        disconnect(c);
}

/* Runs after every event. */
static void advance(void *data)
{
    struct connection *c = data;
    const struct buf *output = &c->session.out.bytes;

    handle_input(c);
    inbound_hold(&c->client,
                 c->session.in.capacity + output->capacity + c->sending.capacity +
                     stream_buffered(&c->stream),
                 output->len > 0 || c->sending.len > 0 || c->packet_ms != 0);
    if (c->session.phase == MYSQL_READY && c->process.list == NULL)
        process_add(guard_processes(c->server->options.guard), &c->process);
    if (is_closing(c) || c->sending.len > 0)
        return;
    if (output->len > 0 || output->err != 0)
        send_output(c);
    else if (c->server->is_stopping && c->call == NULL)
        disconnect(c);
    else if (c->session.phase == MYSQL_ENDED)
        stream_shutdown(&c->stream);
}

static void on_written(void *data, int status)
{
    struct connection *c = data;

    buf_close(&c->sending);
    inbound_progress(&c->client);
    c->since_ms = loop_now_ms(c->server->loop);
    if (status != 0) {
        disconnect(c);
        return;
    }
    advance(c);
    if (c->call != NULL)
        sql_call_resume(c->call);
}

static void on_end(void *data, int status)
{
    (void)status;
    disconnect(data);
}

static void on_read(void *data, const uint8_t *bytes, size_t len)
{
    struct connection *c = data;
    struct buf *in = &c->session.in;
    const size_t total = in->len + len;
    struct tg_errmsg msg;

    if (c->server->listener.closing)
        return;
    if (total > INBOUND_SMALL_BYTES && total > in->capacity && c->session.phase != MYSQL_ENDED &&
        !inbound_may_buffer(&c->client, total, false, &msg))
        mysql_session_refuse(&c->session, msg.text);
    else
        buf_append(in, bytes, len);
    advance(c);
}

static uint8_t *read_space(void *data, size_t *len)
{
    struct connection *c = data;

    return inbound_read_space(&c->client, len);
}

static void start_tls(void *data, struct slice received)
{
    struct connection *c = data;

    stream_accept_tls(&c->stream, TLS_ACCEPT_CLIENT, received);
}

static const struct stream_handlers stream_handlers = {.space = read_space,
                                                       .on_read = on_read,
                                                       .on_end = on_end,
                                                       .on_written = on_written,
                                                       .on_closed = on_socket_closed};

/* ---- Statements ---- */

static void on_columns(void *data, const struct sql_column *columns, uint32_t count)
{
    struct connection *c = data;

    mysql_session_columns(&c->session, columns, count);
}

static bool may_buffer(struct connection *c, size_t bytes, struct tg_errmsg *msg)
{
    return c->session.out.bytes.len + bytes <= INBOUND_SMALL_BYTES ||
           inbound_may_buffer(&c->client, bytes, c->has_rows, msg);
}

static void cancel(struct connection *c, int err, const char *message)
{
    sql_call_cancel(c->call);
    forget_call(c);
    mysql_session_done(&c->session, &(struct sql_outcome){.err = err, .message = message});
}

static bool on_rows(void *data, struct slice rows)
{
    struct connection *c = data;
    struct tg_errmsg msg;

    if (may_buffer(c, rows.len, &msg)) {
        c->has_rows = true;
        mysql_session_rows(&c->session, rows);
    } else {
        cancel(c, TG_NOMEM, msg.text);
    }
    advance(c);
    return c->session.out.bytes.len < MYSQL_OUTPUT_PAUSE;
}

static void on_done(void *data, const struct sql_outcome *outcome)
{
    struct connection *c = data;
    struct tg_errmsg msg;
    const struct sql_outcome refusal = {.err = TG_NOMEM, .message = msg.text};
    const bool fits =
        outcome->result.len <= INBOUND_SMALL_BYTES || may_buffer(c, outcome->result.len, &msg);

    forget_call(c);
    mysql_session_done(&c->session, fits ? outcome : &refusal);
    advance(c);
}

static const char *cluster_zone(void *data)
{
    const struct connection *c = data;

    return sql_cluster_zone(c->server->frontend);
}

static void start_statement(void *data, const struct sql_session *session, struct slice text)
{
    struct connection *c = data;
    struct sql_receiver receiver = {
        .columns = on_columns, .rows = on_rows, .done = on_done, .data = c};

    metric_add(c->server->started, 1);
    metric_gauge_add(c->server->running, 1);
    c->has_rows = false;
    c->active_ms = loop_now_ms(c->server->loop);
    c->call = sql_call_start(c->server->frontend, session, c->peer, text, &receiver);
}

/* Leaves the connection's next command to on_written, so that KILLs cannot nest. */
static void interrupt(struct connection *c, const char *reason)
{
    struct tg_errmsg msg;

    tg_fail(&msg, TG_CANCELED, "Query execution was interrupted: %s", reason);
    cancel(c, TG_CANCELED, msg.text);
    if (c->sending.len == 0 && c->session.out.bytes.len > 0 && !is_closing(c))
        send_output(c);
}

static void kill_connection(struct process *process, bool query_only, const char *reason)
{
    struct connection *c = process->data;

    if (!query_only)
        disconnect(c);
    else if (c->call != NULL)
        interrupt(c, reason);
}

/* The statement is not shown, because it may contain a password. */
static void describe_connection(const struct process *process, struct process_row *row)
{
    const struct connection *c = process->data;

    PROCESS_ROW_SET(row->host, c->peer);
    PROCESS_ROW_SET(row->db, c->session.sql.db);
    PROCESS_ROW_SET(row->command, c->call != NULL ? "Query" : "Sleep");
    row->elapsed_ms = loop_now_ms(c->server->loop) - c->active_ms;
}

static const struct process_ops PROCESS_OPS = {describe_connection, kill_connection};

/* ---- The listener ---- */

static bool admit(void *data, const char *user)
{
    struct connection *c = data;
    const bool admitted = inbound_authenticate(&c->client, fair_share_user(user));

    metric_add(c->server->refused, !admitted);
    return admitted;
}

static void on_connection(void *data, uv_stream_t *socket)
{
    struct mysql_server *server = data;
    struct connection *c = tg_must_calloc(1, sizeof *c);
    c->server = server;
    c->accepted_ms = c->active_ms = loop_now_ms(server->loop);
    stream_init(&c->stream, server->loop, &stream_handlers, c);
    inbound_open(&c->client, &server->clients, advance, disconnect, c);
    listener_add(&server->listener, &c->entry, c);
    if (uv_accept(socket, (uv_stream_t *)&c->stream.tcp) != 0 ||
        stream_set_reading(&c->stream, true) != 0) {
        disconnect(c);
        return;
    }
    struct connection *displaced = inbound_displace(&server->clients);
    if (displaced != NULL) {
        metric_add(server->refused, 1);
        disconnect(displaced);
    }
    tcp_prepare(&c->stream.tcp);
    uv_tcp_keepalive(&c->stream.tcp, 1, KEEPALIVE_S);
    tcp_peer(&c->stream.tcp, c->peer, sizeof c->peer);
    struct mysql_host host = {.start = start_statement,
                              .time_zone = cluster_zone,
                              .admit = admit,
                              .start_tls = loop_tls(server->loop) != NULL ? start_tls : NULL,
                              .allow_plain = server->options.allow_plain,
                              .data = c,
                              .guard = server->options.guard,
                              .peer = c->peer};
    server->last_id = server->last_id % INT32_MAX + 1;
    c->process = (struct process){
        .ops = &PROCESS_OPS, .data = c, .user = c->session.sql.user, .id = server->last_id};
    mysql_session_init(&c->session, server->last_id, &host, random_system());
    advance(c);
}

static bool has_timed_out(const struct connection *c, uint64_t now_ms)
{
    const struct mysql_session *session = &c->session;
    uint64_t waited_ms = now_ms - c->since_ms;

    if (session->phase < MYSQL_AUTHENTICATED)
        return now_ms - c->accepted_ms >= c->server->options.login_timeout_ms;
    if (session->phase == MYSQL_ENDED)
        return waited_ms >= LINGER_MS;
    if (c->sending.len > 0)
        return waited_ms / 1000 >= variables_number(&session->sql, "net_write_timeout");
    if (c->packet_ms != 0 &&
        (now_ms - c->packet_ms) / 1000 >= variables_number(&session->sql, "net_read_timeout"))
        return true;
    return !session->running && waited_ms / 1000 >= variables_number(&session->sql, "wait_timeout");
}

static void sweep(void *connection, uint64_t now_ms)
{
    if (has_timed_out(connection, now_ms))
        disconnect(connection);
}

static const struct listener_ops LISTENER_OPS = {.name = "mysql",
                                                 .accept = on_connection,
                                                 .sweep_ms = SWEEP_INTERVAL_MS,
                                                 .sweep = sweep,
                                                 .stop = advance,
                                                 .close = disconnect,
                                                 .release = free};

int mysql_server_open(struct loop *loop, struct frontend *frontend,
                      const struct mysql_server_options *options, struct mysql_server **out,
                      struct tg_errmsg *msg)
{
    struct mysql_server *server = tg_must_calloc(1, sizeof *server);
    uint16_t bound;

    server->loop = loop;
    server->frontend = frontend;
    server->options = *options;
    server->clients = (struct inbound_port){
        .loop = loop, .memory = options->memory, .connections_max = options->connections_max};
    /* A KILL that a load balancer sends to the wrong coordinator should match no connection. */
    server->last_id = (uint32_t)random_below(random_system(), INT32_MAX);
    struct metric *connected =
        metric_gauge("tidegate_mysql_connections", "Open MySQL connections.", NULL, 0);
    server->refused = metric_counter("tidegate_mysql_connections_refused_total",
                                     "Connections beyond mysql_connections_max.", NULL, 0);
    server->started = metric_counter("tidegate_mysql_statements_total",
                                     "Statements started for MySQL clients.", NULL, 0);
    server->running = metric_gauge("tidegate_mysql_statements_running",
                                   "Statements in flight for MySQL clients.", NULL, 0);
    server->listener =
        (struct listener){.loop = loop, .ops = &LISTENER_OPS, .server = server, .gauge = connected};
    int err = listener_open(&server->listener, options->host, options->port, &bound, msg);
    if (err == 0)
        *out = server;
    return err;
}

void mysql_server_drain(struct mysql_server *server)
{
    server->is_stopping = true;
    listener_stop(&server->listener);
    for (struct listener_entry *at = server->listener.entries; at != NULL; at = at->next)
        advance(at->connection);
}

bool mysql_server_is_busy(const struct mysql_server *server, uint64_t quiet_ms)
{
    for (const struct listener_entry *at = server->listener.entries; at != NULL; at = at->next) {
        const struct connection *c = at->connection;

        if (c->call != NULL || c->sending.len > 0 ||
            loop_now_ms(server->loop) - c->since_ms < quiet_ms)
            return true;
    }
    return false;
}

void mysql_server_close(struct mysql_server *server, uint64_t grace_ms, void (*closed)(void *data),
                        void *data)
{
    server->is_stopping = true;
    listener_close(&server->listener, grace_ms, closed, data);
}
