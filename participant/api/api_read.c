/* SPDX-License-Identifier: Apache-2.0 */
/* Translates between HTTP and the read service. */
#include "participant/api/api_read.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/fair_share.h"
#include "common/base/json.h"
#include "common/base/quarantine.h"
#include "common/base/thread_pool.h"
#include "participant/api/read_stream.h"

enum { PARAMETER_SHOWN_BYTES = 64, HEADERS_BYTES = 384 + FEED_TOKEN_BYTES };
enum { READ_FORM_BYTES_MAX = SQL_EXPRESSION_BYTES_MAX };

static const char *const CONTENT_TYPES[] = {
    [RESULT_JSON_LINES] = "application/x-ndjson",
    [RESULT_CSV] = "text/csv; charset=utf-8",
    [RESULT_CSV_WITH_NAMES] = "text/csv; charset=utf-8",
    [RESULT_ARROW] = "application/vnd.apache.arrow.stream",
};

struct http_read {
    struct read_request request;
    struct read_stream *stream;
    struct guard *guard; /* NULL unless it is a feed */
    char user[NAME_BYTES];
    struct memory_account *account; /* of a request that was parsed from a body; else NULL */
};

/* What a read needs from its route. */
struct read_call {
    struct loop *loop;
    struct read_service *service;
    struct guard *guard;
    struct load_history *history;
    enum read_kind kind;
    struct http_exchange *exchange;
};

/* Loads report the errors of a transaction with HTTP 200, which a reader would take for rows. */
static int status_of(int err)
{
    return err == TG_TXN_NOT_FOUND ? 404 : err == TG_TXN_STATE ? 409 : tg_err_http_status(err);
}

static void print_error(int err, const struct tg_errmsg *msg, struct buf *out)
{
    const char *title = err == TG_NOT_FOUND ? "Not Found" : err == TG_EXPIRED ? "EXPIRED" : "Error";

    buf_printf(out, "{\"msg\":\"%s\",\"code\":%d,\"data\":", title, status_of(err));
    json_append_cstr(out, msg->text[0] != 0 ? msg->text : tg_strerror(err));
    if (tg_cause(err, msg) == CAUSE_HISTORY_EXPIRED)
        buf_printf(out, ",\"earliest_version\":%" PRIu64, msg->number);
    buf_append_str(out, ",\"count\":0}\n");
}

void api_respond_error(struct http_exchange *exchange, int err, const char *message)
{
    struct buf body = BUF_INIT;

    print_error(err, TG_ERRMSG(message), &body);
    http_exchange_respond(exchange, tg_err_http_status(err), API_JSON, NULL, body.data, body.len);
    buf_close(&body);
}

static int lookup(void *ctx, const char *name, unsigned nth, char *out, size_t cap)
{
    return http_request_query(ctx, name, nth, out, cap);
}

/* A misspelt version= or as_of= must not silently return the latest rows. */
static int check_parameters(const struct http_request *request, enum read_kind kind,
                            struct tg_errmsg *msg)
{
    size_t count;
    const char *const *known = read_request_parameters(kind, &count);
    struct buf list = BUF_INIT;
    char unknown[PARAMETER_SHOWN_BYTES];

    if (http_request_unknown_parameter(request, known, count, unknown, sizeof unknown) != 0)
        return 0;
    for (size_t i = 0; i < count; i++)
        buf_printf(&list, "%s%s", i > 0 ? ", " : "", known[i]);
    tg_fail(msg, TG_INVALID, "unknown parameter '%s'; expected one of: %s", unknown,
            buf_cstr(&list));
    buf_close(&list);
    return TG_INVALID;
}

/* No header names the state that was read, because no later request can return to it. */
static void print_precommit_headers(const struct msg_read_point_reply *point,
                                    char headers[HEADERS_BYTES])
{
    snprintf(headers, HEADERS_BYTES,
             "X-Tidegate-Txn-Id: %" PRIu64 "\r\nX-Tidegate-Base-Version: %" PRIu64
             "\r\nX-Tidegate-Table-Id: %" PRIu64 "\r\n%s",
             point->txn, point->version, point->table,
             point->more ? "X-Tidegate-More: true\r\n" : "");
}

static void print_headers(const struct http_read *read, const struct msg_read_point_reply *point,
                          const char *token, char headers[HEADERS_BYTES])
{
    int len = 0;

    if (!read->request.of_database)
        len =
            snprintf(headers, HEADERS_BYTES, "X-Tidegate-Version: %" PRIu64 "\r\n", point->version);
    if (read->request.of_database || point->time_us != 0)
        len += snprintf(headers + len, HEADERS_BYTES - (size_t)len,
                        "X-Tidegate-As-Of: %" PRIu64 "\r\n",
                        point->named_us != 0 ? point->named_us : point->time_us);

    if (!read->request.of_database)
        len += snprintf(headers + len, HEADERS_BYTES - (size_t)len,
                        "X-Tidegate-Table-Id: %" PRIu64 "\r\n", point->table);
    if (token != NULL)
        snprintf(headers + len, HEADERS_BYTES - (size_t)len, "X-Tidegate-Token: %s\r\n%s", token,
                 point->more ? "X-Tidegate-More: true\r\n" : "");
}

static void set_headers(void *data, const struct msg_read_point_reply *point, const char *token)
{
    struct http_read *read = data;
    char headers[HEADERS_BYTES];

    if (point->txn != 0)
        print_precommit_headers(point, headers);
    else
        print_headers(read, point, token, headers);
    read_stream_headers(read->stream,
                        read->request.as_parquet ? "application/vnd.apache.parquet"
                                                 : CONTENT_TYPES[read->request.format],
                        headers);
}

/* A feed waits for changes, so it could return some that were committed after a REVOKE. */
static int check_access(const struct http_read *read, struct tg_errmsg *msg)
{
    return read->guard == NULL ? 0
                               : guard_check(read->guard, read->user, PRIV_SELECT, read->request.db,
                                             read->request.table, msg);
}

/* Arrow's readers accept a stream that ends between messages, and do not see the HTTP error behind a
 * pipe or a file. So the last byte of a message waits for the next one, or for the end marker. */
static int write_chunk(void *data, struct buf *text)
{
    struct http_read *read = data;
    bool holds_back = read->request.format == RESULT_ARROW;
    uint8_t last = holds_back ? text->data[--text->len] : 0;
    int err = check_access(read, NULL);

    if (err == 0)
        err = read_stream_write(read->stream, text, READ_UNSENT_BYTES, READ_STALL_MS);
    if (holds_back)
        buf_append_u8(text, last);
    return err;
}

static int drain(void *data)
{
    const struct http_read *read = data;

    return read_stream_drain(read->stream, 0, READ_STALL_MS);
}

static bool on_blocked(void *work, bool blocked)
{
    return read_work_set_blocked(work, blocked);
}

static void on_stop(void *service, const atomic_bool *stop)
{
    read_withdraw(service, stop);
}

static void free_read(struct http_read *read)
{
    read_request_close(&read->request);
    memory_account_close(read->account);
    free(read);
}

static void on_done(void *data, int err, const struct tg_errmsg *msg, struct buf *rest)
{
    struct http_read *read = data;
    struct buf body = BUF_INIT;

    struct tg_errmsg denial;
    if (err == 0 && (err = check_access(read, &denial)) != 0)
        msg = &denial;
    if (err == 0) {
        read_stream_end(read->stream, rest);
    } else {
        print_error(err, msg, &body);
        read_stream_fail(read->stream, status_of(err), &body);
    }
    free_read(read);
}

static int check_quarantine(const struct read_request *request, const char *user,
                            struct tg_errmsg *msg)
{
    const struct activity read = activity_of_user(ACTIVITY_READ, user, request->db, request->table);

    return quarantine_admit(&read, msg);
}

/* `query` has the parameters. Any thread. */
static int parse(struct http_read *read, enum read_kind kind, const struct http_params *params,
                 const char *query, struct tg_errmsg *msg)
{
    const struct http_request http = {.query = query};
    const int err =
        read_request_parse(kind, params->value[0], params->count > 1 ? params->value[1] : "",
                           lookup, (void *)&http, &read->request, msg);

    return err != 0 ? err : check_parameters(&http, kind, msg);
}

static void refuse(struct http_exchange *exchange, int err, const struct tg_errmsg *msg)
{
    access_entry_fail(http_exchange_access(exchange), tg_cause(err, msg));
    api_respond_error(exchange, err, msg->text[0] != 0 ? msg->text : tg_strerror(err));
}

/* Takes over the read, for which parse() has returned `err`. */
static void start(const struct read_call *call, struct http_read *read,
                  const struct http_params *params, int err, struct tg_errmsg *msg)
{
    struct http_exchange *exchange = call->exchange;

    if (err == 0)
        err = check_quarantine(&read->request, params->user, msg);
    if (err != 0) {
        refuse(exchange, err, msg);
        free_read(read);
        return;
    }
    if (read->request.by_id.table != 0) { /* the name in the URL then need not be the table's */
        char name[32];

        snprintf(name, sizeof name, "(id:%" PRIu64 ")", (uint64_t)read->request.by_id.table);
        access_entry_add_table(http_exchange_access(exchange), read->request.db, name);
    }
    read->stream = read_stream_open(call->loop, exchange);
    if (read->request.where.root != NULL)
        read->request.now_us = clock_wall_us(clock_system());
    const bool is_feed = call->kind == READ_CHANGES || call->kind == READ_DB_CHANGES;
    read->guard = is_feed ? call->guard : NULL;
    read_stream_record(read->stream, is_feed ? NULL : call->history);
    memcpy(read->user, params->user, sizeof read->user);
    memcpy(read->request.by_id.user, params->user, sizeof read->user);
    memcpy(read->request.precommit.user, params->user, sizeof read->user);
    read_stream_list(read->stream, guard_processes(call->guard), read->user, read->request.db,
                     api_respond_error);
    struct read_sink sink = {.describe = set_headers,
                             .write = write_chunk,
                             .drain = drain,
                             .stop = read_stream_stop(read->stream),
                             .user = fair_share_user(read->user),
                             .user_name = read->user,
                             .data = read};
    read_stream_on_stop(read->stream, on_stop, call->service);
    struct read_work *work = read_start(call->service, &read->request, &sink, on_done);
    read_stream_on_blocked(read->stream, on_blocked, work);
}

/* ---- Parameters in a body ---- */

/* A worker parses them, because a condition may have megabytes. */
struct form {
    struct read_call call; /* without an exchange, once that has closed */
    struct http_params params;
    struct buf query;  /* that of the URL, '&', and the body */
    size_t body_bytes; /* received, even if not kept */
    struct thread_pool_item work;
    struct loop_call parsed;
    struct http_read *read; /* not NULL while it is being parsed */
    int err;
    struct tg_errmsg msg;
};

static void free_form(struct form *form)
{
    if (form->read != NULL)
        free_read(form->read);
    buf_close(&form->query);
    free(form);
}

static void on_form_closed(void *data)
{
    struct form *form = data;

    form->call.exchange = NULL;
    if (form->read == NULL)
        free_form(form);
}

static void on_form_parsed(struct loop_call *parsed)
{
    struct form *form = parsed->data;

    if (form->call.exchange != NULL) {
        http_exchange_on_close(form->call.exchange, NULL, NULL);
        http_exchange_hold(form->call.exchange, 0);
        start(&form->call, form->read, &form->params, form->err, &form->msg);
        form->read = NULL;
    }
    free_form(form);
}

static void parse_form(void *data)
{
    struct form *form = data;

    form->err = parse(form->read, form->call.kind, &form->params, (const char *)form->query.data,
                      &form->msg);
    memory_account_explain(form->read->account, form->err, &form->msg);
    loop_post(form->call.loop, &form->parsed);
}

static void refuse_large_form(struct http_exchange *exchange)
{
    struct tg_errmsg msg;

    refuse(exchange,
           tg_fail(&msg, TG_TOO_LARGE,
                   "the parameters of the read are larger than %d MiB; split the read",
                   READ_FORM_BYTES_MAX >> 20),
           &msg);
}

static void on_form_body(void *data, const uint8_t *bytes, size_t len)
{
    struct form *form = data;

    form->body_bytes += len;
    if (form->body_bytes <= READ_FORM_BYTES_MAX)
        http_exchange_keep_body(form->call.exchange, &form->query, bytes, len);
    else
        refuse_large_form(form->call.exchange);
}

static int submit_form(struct form *form)
{
    const uint64_t user = fair_share_user(form->params.user);
    const char *query = buf_cstr(&form->query);

    if (query == NULL)
        return TG_NOMEM;
    if (strlen(query) != form->query.len)
        return tg_fail(&form->msg, TG_INVALID,
                       "the body has a NUL byte; send the parameters as a form, as in a URL");
    form->read = tg_must_calloc(1, sizeof *form->read);
    form->read->account = read_service_open_account(form->call.service, user);
    form->parsed = (struct loop_call){.run = on_form_parsed, .data = form};
    form->work = (struct thread_pool_item){
        .run = parse_form,
        .data = form,
        .user = user,
        .account = form->read->account,
        .activity = activity_of_user(ACTIVITY_READ, form->params.user, form->params.value[0],
                                     form->params.value[1])};
    int err = quarantine_admit(&form->work.activity, &form->msg);
    if (err == 0 && (err = read_service_submit(form->call.service, &form->work)) == TG_BUSY)
        tg_fail(&form->msg, err, "too many reads are waiting; retry later");
    if (err != 0) {
        free_read(form->read);
        form->read = NULL;
    }
    return err;
}

static void on_form_end(void *data)
{
    struct form *form = data;
    const int err = submit_form(form);

    if (err != 0)
        refuse(form->call.exchange, err, &form->msg);
}

static void on_form_abort(void *data, int err, const char *reason)
{
    (void)data;
    (void)err;
    (void)reason;
}

static void receive_form(const struct read_call *call, const struct http_params *params)
{
    const struct http_request *http = http_exchange_request(call->exchange);

    if (http->content_length > READ_FORM_BYTES_MAX) {
        refuse_large_form(call->exchange);
        return;
    }
    struct form *form = tg_must_calloc(1, sizeof *form);
    form->call = *call;
    form->params = *params;
    buf_printf(&form->query, "%s&", http->query);
    http_exchange_on_close(call->exchange, on_form_closed, form);
    http_exchange_read_body(
        call->exchange, &(struct http_body_sink){on_form_body, on_form_end, on_form_abort, form});
}

void api_read(struct loop *loop, struct read_service *service, struct guard *guard,
              struct load_history *history, enum read_kind kind, struct http_exchange *exchange,
              const struct http_params *params)
{
    const struct read_call call = {loop, service, guard, history, kind, exchange};
    const struct http_request *http = http_exchange_request(exchange);

    if (strcmp(http->method, "POST") == 0) {
        receive_form(&call, params);
        return;
    }
    struct http_read *read = tg_must_malloc(sizeof *read);
    struct tg_errmsg msg = {0};

    read->account = NULL;
    start(&call, read, params, parse(read, kind, params, http->query, &msg), &msg);
}
