/* SPDX-License-Identifier: Apache-2.0 */
/* Translates between Doris's HTTP query API and sql_call. */
#include "coordinator/serve/api/api_query.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"
#include "common/operation/result.h"
#include "coordinator/serve/statement/sql_call.h"
#include "sql/parser/variables.h"
#include "sql/select/result_encoder.h"

/* The values of the parameter `format`. Only the rows of a query have any other than JSON. */
static const struct {
    const char *name, *content_type;
} FORMATS[] = {[SQL_ROWS_JSON] = {"json", API_JSON},
               [SQL_ROWS_ARROW] = {"arrow", "application/vnd.apache.arrow.stream"},
               [SQL_ROWS_CSV] = {"csv_with_names", "text/csv; charset=utf-8"}};

/* Lives as long as the exchange. */
struct http_statement {
    struct api_request *request;
    struct sql_call *call; /* NULL once it is done */
    uint64_t started_ms;
    struct buf unsent;
    bool has_rows, is_streaming;
    struct sql_session session;
    /* The worker's, while is_parsing. */
    struct buf body;
    struct json_doc *doc; /* has the text, which the call may borrow */
    struct memory_account *account;
    int err;
    struct tg_errmsg msg;
    struct loop *loop;
    struct thread_pool_item work;
    struct loop_call parsed;
    bool is_parsing;
};

static void destroy(struct http_statement *s)
{
    json_doc_close(s->doc);
    memory_account_close(s->account);
    record_close(sql_session_record, &s->session);
    buf_close(&s->body);
    buf_close(&s->unsent);
    free(s);
}

static void on_close(void *data)
{
    struct http_statement *s = data;

    if (s->call != NULL)
        sql_call_cancel(s->call);
    api_request_closed(s->request);
    s->request = NULL;
    if (!s->is_parsing)
        destroy(s);
}

static void on_drain(void *data)
{
    const struct http_statement *s = data;

    if (s->call != NULL)
        sql_call_resume(s->call);
}

static bool is_json(const struct http_statement *s)
{
    return s->session.encoding == SQL_ROWS_JSON;
}

static const char *content_type(const struct http_statement *s)
{
    return FORMATS[s->session.encoding].content_type;
}

static void on_columns(void *data, const struct sql_column *columns, uint32_t count)
{
    struct http_statement *s = data;
    struct buf *out = &s->unsent;

    if (!is_json(s))
        return;
    buf_append_str(out,
                   "{\"msg\":\"success\",\"code\":0,\"data\":{\"type\":\"result_set\",\"meta\":[");
    for (const struct sql_column *c = columns; c < columns + count; c++) {
        buf_append_str(out, c == columns ? "{\"name\":" : ",{\"name\":");
        json_append_cstr(out, c->name);
        buf_append_str(out, ",\"type\":\"");
        type_print_name((struct column_type){c->kind, c->precision, c->scale, c->length}, out);
        buf_append_str(out, "\"}");
    }
    buf_append_str(out, "],\"data\":[");
}

static bool on_rows(void *data, struct slice rows)
{
    struct http_statement *s = data;
    struct http_exchange *exchange = s->request->exchange;
    const size_t comma = s->has_rows || !is_json(s) ? 0 : 1;

    s->has_rows = true;
    if (!http_exchange_reserve(exchange, s->unsent.len + rows.len))
        return false; /* on_close follows */
    buf_append(&s->unsent, rows.data + comma, rows.len - comma);
    if (s->unsent.err != 0 || (!s->is_streaming && s->unsent.len < RESULT_CHUNK_BYTES)) {
        http_exchange_hold(exchange, s->body.capacity + s->unsent.capacity);
        return true;
    }
    if (!s->is_streaming)
        http_exchange_stream_begin(exchange, 200, content_type(s), NULL, on_drain, s);
    s->is_streaming = true;
    http_exchange_hold(exchange, s->body.capacity);
    /* A reader of Arrow takes the end of its input between two messages for that of the result. */
    const size_t held = s->session.encoding == SQL_ROWS_ARROW ? 1 : 0;
    const uint8_t last = s->unsent.data[s->unsent.len - 1];

    s->unsent.len -= held;
    http_exchange_stream_take(exchange, &s->unsent);
    buf_close(&s->unsent);
    buf_append(&s->unsent, &last, held);
    return !http_exchange_stream_full(exchange);
}

static void respond_write(struct api_request *request, const struct msg_sql_reply *write,
                          uint64_t time_ms)
{
    struct buf json = BUF_INIT;
    struct slice note;

    buf_printf(&json, "{\"type\":\"exec_status\",\"status\":{},\"affected_rows\":%" PRIu64,
               write->affected_rows);
    if (write->txn != 0) {
        buf_printf(&json, ",\"changed_values\":%" PRIu64, write->changed_values);
        if (write->expired_rows > 0)
            buf_printf(&json, ",\"expired_rows\":%" PRIu64, write->expired_rows);
        if (write->generated_id != 0)
            buf_printf(&json, ",\"insert_id\":%" PRIu64, write->generated_id);
        if (write->version != 0)
            buf_printf(&json, ",\"version\":%" PRIu64, write->version);
        buf_printf(&json, ",\"txn_id\":%" PRIu64 ",\"state\":\"%s\",\"label\":", write->txn,
                   write->visible ? "VISIBLE" : "COMMITTED");
        json_append_cstr(&json, write->label);
    }
    for (const char *notes = write->notes; sql_next_note(&notes, &note);) {
        buf_append_str(&json, (const char *)note.data == write->notes ? ",\"no_effect\":[" : ",");
        json_append_string(&json, note);
        buf_append_str(&json, strchr(notes, '\n') == NULL ? "]" : "");
    }
    buf_printf(&json, ",\"time\":%" PRIu64 "}", time_ms);
    api_respond_json(request, &json);
}

static void fail(const struct http_statement *s, int err, const char *message)
{
    if (s->is_streaming)
        log_warn("sql", "result_aborted error=%s reason=%s", tg_err_name(err), log_quote(message));
    api_respond_call_error(s->request, err, message);
}

static void end_result(struct http_statement *s, uint64_t time_ms)
{
    struct http_exchange *exchange = s->request->exchange;

    if (is_json(s))
        buf_printf(&s->unsent, "],\"status\":{},\"time\":%" PRIu64 "},\"count\":0}", time_ms);
    if (s->unsent.err != 0) {
        fail(s, s->unsent.err, tg_strerror(s->unsent.err));
    } else if (s->is_streaming) {
        http_exchange_stream_write(exchange, s->unsent.data, s->unsent.len);
        http_exchange_stream_end(exchange);
    } else {
        http_exchange_respond(exchange, 200, content_type(s), NULL, s->unsent.data, s->unsent.len);
    }
}

/* Adds the members for _undo_ddl to the object in `json`. Returns 0 or TG_NOMEM. */
static int add_ddl_version(const struct ddl_version *made, struct buf *json)
{
    json->len -= strlen("}");
    buf_printf(json, ",\"table_id\":%" PRIu64 ",\"table_version\":%" PRIu64 "}", made->table,
               made->version);
    return json->err;
}

static void respond_result(const struct http_statement *s, const struct sql_outcome *outcome,
                           uint64_t time_ms)
{
    struct buf json = BUF_INIT;
    int err = result_print(outcome->result, time_ms, QUERY_DATA_MAX, &json);

    if (err == 0 && outcome->made.table != 0)
        err = add_ddl_version(&outcome->made, &json);
    if (err == 0)
        api_respond_data(s->request, buf_slice(&json));
    else
        fail(s, err,
             err == TG_TOO_LARGE
                 ? "the result is too large; narrow it by name, label or limit"
                 : "the statement succeeded, but there is no memory for its result");
    buf_close(&json);
}

static void on_done(void *data, const struct sql_outcome *outcome)
{
    struct http_statement *s = data;
    const uint64_t time_ms = loop_now_ms(s->request->frontend->link->loop) - s->started_ms;

    s->request->cause = outcome->cause;
    s->call = NULL;
    if (outcome->err != 0)
        fail(s, outcome->err, outcome->message);
    else if (outcome->write != NULL)
        respond_write(s->request, outcome->write, time_ms);
    else if (outcome->result.len > 0)
        respond_result(s, outcome, time_ms);
    else
        end_result(s, time_ms);
}

/* Reads the parameters that name a precommitted transaction. Errors are left in request->query. */
static void parse_precommit(struct api_request *request, struct sql_session *session)
{
    struct http_query *query = &request->query;

    session->precommit_txn = http_query_uint(query, "txn_id", 1, UINT64_MAX, 0);
    if (!http_query_text(query, "label", session->precommit_label, sizeof session->precommit_label))
        return;
    if (session->precommit_label[0] == '\0')
        http_query_fail(query, "parameter label must not be empty");
    else if (session->precommit_txn != 0)
        http_query_fail(query, "txn_id and label are mutually exclusive");
    else if (request->db[0] == '\0')
        http_query_fail(query, "parameter label needs its database in the URL; or give txn_id");
}

/* Errors are left in `query`. */
static enum sql_encoding parse_format(struct http_query *query)
{
    char name[32] = "json";

    http_query_text(query, "format", name, sizeof name);
    for (size_t i = 0; i < sizeof FORMATS / sizeof *FORMATS; i++)
        if (FORMATS[i].name != NULL && strcmp(FORMATS[i].name, name) == 0)
            return (enum sql_encoding)i;
    http_query_fail(query, "parameter format must be json, arrow or csv_with_names");
    return SQL_ROWS_JSON;
}

static void start(struct http_statement *s)
{
    struct api_request *request = s->request;
    struct sql_session *session = &s->session;
    const struct json_value *stmt =
        s->err == 0 ? json_value_get(json_doc_root(s->doc), "stmt") : NULL;

    if (s->err != 0 && s->err != TG_SYNTAX) {
        api_respond_call_error(request, s->err, s->msg.text);
        return;
    }
    if (stmt == NULL || json_value_kind(stmt) != JSON_STRING) {
        api_respond_error(request, 403,
                          s->err != 0 ? s->msg.text : "Invalid body: expected {\"stmt\": \"...\"}");
        return;
    }
    snprintf(session->user, sizeof session->user, "%.*s", NAME_BYTES - 1, request->user.user);
    variables_init(session, 0);
    http_query_text(&request->query, "timezone", session->time_zone, sizeof session->time_zone);
    if (session->time_zone[0] == ' ')
        session->time_zone[0] = '+'; /* it was not escaped in the URL */
    parse_precommit(request, session);
    session->encoding = parse_format(&request->query);
    variables_set_cluster_zone(session, sql_cluster_zone(request->frontend));
    if (api_request_check_params(request) &&
        api_request_copy_name(request, session->db, sizeof session->db, request->db))
        s->call = sql_call_start(
            request->frontend, session, request->requester.client, json_value_text(stmt),
            &(struct sql_receiver){
                .columns = on_columns, .rows = on_rows, .done = on_done, .data = s});
    if (json_value_text(stmt).len <= QUERY_TEXT_MAX) {
        json_doc_close(s->doc);
        s->doc = NULL;
    }
}

static void parse(struct http_statement *s)
{
    s->err = json_doc_parse(s->body.data, s->body.len, NULL, &s->doc, &s->msg);
    memory_account_explain(s->account, s->err, &s->msg);
}

static void on_parsed(struct loop_call *call)
{
    struct http_statement *s = call->data;

    s->is_parsing = false;
    if (s->request != NULL)
        start(s);
    else
        destroy(s);
}

static void parse_on_worker(void *data)
{
    struct http_statement *s = data;

    parse(s);
    loop_post(s->loop, &s->parsed);
}

/* A long body would delay Raft. */
static void parse_later(struct http_statement *s)
{
    struct frontend *frontend = s->request->frontend;
    const uint64_t user = fair_share_user(s->request->user.user);

    s->account = memory_account_open(
        &(struct memory_account_options){.budget = frontend->options.memory, .user = user});
    s->parsed = (struct loop_call){.run = on_parsed, .data = s};
    s->work = (struct thread_pool_item){
        .run = parse_on_worker,
        .data = s,
        .user = user,
        .account = s->account,
        .activity = activity_of_user(ACTIVITY_STATEMENT, s->request->user.user, NULL, NULL)};
    s->is_parsing = thread_pool_submit(frontend->sql_workers, &s->work) == 0;
    if (!s->is_parsing)
        api_respond_call_error(s->request, TG_BUSY, "too many statements are waiting; retry later");
}

void api_query(struct api_request *request)
{
    struct tg_errmsg msg = {0};

    /* The client may have held the body back while its password was changed. */
    int err = http_login_check(&request->frontend->options.login, request->exchange, NEED_LOGIN,
                               &(struct http_params){.pattern = ""}, &msg);
    if (err == TG_INCOMPLETE)
        err = tg_fail(&msg, TG_DENIED, "Access denied; the password has just been changed");
    if (err != 0) {
        http_login_refuse(request->exchange, err, msg.text);
        return;
    }
    struct http_statement *s = tg_must_calloc(1, sizeof *s);
    s->request = request;
    s->loop = request->frontend->link->loop;
    s->started_ms = loop_now_ms(s->loop);
    s->body = request->body;
    buf_init(&request->body);
    http_exchange_on_close(request->exchange, on_close, s);
    if (s->body.len > QUERY_TEXT_MAX) {
        parse_later(s);
    } else {
        parse(s);
        start(s);
    }
}
