/* SPDX-License-Identifier: Apache-2.0 */
/* Login, commands and responses of a MySQL connection. */
#include "coordinator/mysql/mysql_session.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "coordinator/parser/variables.h"

enum { WARNINGS_MAX = 64 };

static const struct column_type text_type = {.kind = TYPE_VARCHAR, .length = VARCHAR_LENGTH_MAX};
static const struct column_type number_type = {.kind = TYPE_BIGINT};

/* ---- Responses ---- */

static bool autocommit(const struct mysql_session *s)
{
    return variables_number(&s->sql, "autocommit") != 0;
}

static struct mysql_status status_of(const struct mysql_session *s)
{
    struct mysql_status status = {.warnings = s->warning_count};

    if (autocommit(s))
        status.flags |= MYSQL_STATUS_AUTOCOMMIT;
    /* Without this flag, some drivers report a successful rollback without asking. */
    if (s->in_transaction || s->expects_commit)
        status.flags |= MYSQL_STATUS_IN_TRANSACTION;
    return status;
}

static void respond_ok(struct mysql_session *s)
{
    mysql_write_ok(&s->out, status_of(s), 0, "");
}

/* An error during login ends the connection. */
__attribute__((format(printf, 3, 4))) static void
respond_error(struct mysql_session *s, enum mysql_error code, const char *format, ...)
{
    char message[TG_ERRMSG_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    mysql_write_error(&s->out, code, message);
    if (s->phase != MYSQL_READY)
        s->phase = MYSQL_ENDED;
}

static void warn(struct mysql_session *s, struct slice subject, const char *remark)
{
    if (s->warning_count == WARNINGS_MAX)
        return;
    buf_printf(&s->warnings, "%.*s %s", (int)subject.len, (const char *)subject.data, remark);
    buf_append_u8(&s->warnings, 0);
    TG_CHECK_MEMORY(s->warnings.err == 0);
    s->warning_count++;
}

static void respond_result(struct mysql_session *s, struct slice result)
{
    struct result_reader in;
    struct slice text;

    result_open(&in, result);
    if (in.column_count == 0) {
        while (result_has_more(&in) && result_read(&in, &text))
            warn(s, text, "has no effect");
        respond_ok(s);
        return;
    }
    mysql_write_column_count(&s->out, in.column_count);
    for (uint32_t i = 0; i < in.column_count; i++)
        mysql_write_column(&s->out, in.names[i],
                           in.types[i] == RESULT_NUMBER ? number_type : text_type);
    mysql_write_eof(&s->out, status_of(s));
    while (result_has_more(&in)) {
        struct buf row = BUF_INIT;

        for (uint32_t i = 0; i < in.column_count; i++)
            if (result_read(&in, &text))
                mysql_append_text(&row, text);
            else
                mysql_append_null(&row);
        mysql_write_buf(&s->out, &row);
    }
    mysql_write_eof(&s->out, status_of(s));
}

/* The info text is Doris's. */
static void respond_written(struct mysql_session *s, const struct msg_sql_reply *write)
{
    char info[TG_ERRMSG_MAX] = "";

    if (write->txn != 0) {
        snprintf(info, sizeof info, "{'label':'%s', 'status':'%s', 'txnId':'%" PRIu64 "'}",
                 write->label, write->visible ? "VISIBLE" : "COMMITTED", write->txn);
        if (write->changed_values > 0) {
            char remark[64];

            snprintf(remark, sizeof remark, "rounded %" PRIu64 " value%s", write->changed_values,
                     write->changed_values == 1 ? "" : "s");
            warn(s, slice_str(write->label), remark);
        }
        if (write->expired_rows > 0)
            warn(s, slice_str(write->label), "has rows that the table's row TTL already hides");
        if (!write->visible)
            warn(s, slice_str(write->label), "is committed but not visible yet; do not repeat it");
        if (!autocommit(s))
            warn(s, slice_str(write->label), "is already committed, although autocommit is off");
    }
    mysql_write_ok(&s->out, status_of(s), write->affected_rows, info);
}

/* ---- Statements ---- */

static void start(struct mysql_session *s, struct slice text)
{
    TG_CHECK(!s->running && s->phase >= MYSQL_AUTHENTICATED);
    s->running = true;
    s->host.start(s->host.data, &s->sql, text);
}

static void start_change(struct mysql_session *s, struct slice text)
{
    if (variables_number(&s->sql, "transaction_read_only") != 0)
        respond_error(s, ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION,
                      "the session is read-only; use SET SESSION TRANSACTION READ WRITE");
    else if (s->in_transaction)
        respond_error(s, ER_NOT_SUPPORTED_YET,
                      "changes after BEGIN are not supported, because every statement commits by "
                      "itself; COMMIT first, or use a load with two-phase commit");
    else
        start(s, text);
}

/* Asks the leader whether statement.db exists. */
static void start_use(struct mysql_session *s)
{
    struct buf text = BUF_INIT;

    buf_append_str(&text, "SHOW CREATE DATABASE ");
    ascii_backquote(s->statement.db, &text);
    TG_CHECK_MEMORY(text.err == 0);
    s->statement.kind = STATEMENT_USE;
    s->statement.effect = STATEMENT_READS;
    start(s, buf_slice(&text));
    buf_close(&text);
}

static void finish_use(struct mysql_session *s)
{
    memcpy(s->sql.db, s->statement.db, sizeof s->sql.db);
    s->phase = MYSQL_READY;
    respond_ok(s);
}

static void end_transaction(struct mysql_session *s)
{
    s->in_transaction = false;
    s->expects_commit = false;
}

static int assign_values(const struct mysql_session *s, struct sql_session *to,
                         struct tg_errmsg *msg)
{
    struct cursor row;
    int err = 0;

    cursor_init(&row, s->values.data, s->values.len);
    cursor_u32le(&row); /* its length */
    for (uint32_t i = 0; i < s->statement.name_count && err == 0; i++) {
        const char *name = s->statement.names[i];
        char value[SQL_VARIABLE_BYTES_MAX] = "";
        struct slice cell;
        bool has_value = mysql_cell_decode(&row, &cell);

        if (cell.len > 0 && cell.len < sizeof value)
            memcpy(value, cell.data, cell.len);
        if (row.err != 0 || strlen(value) != cell.len)
            return tg_fail(msg, TG_INVALID, "the value for '%s' is too long or is not text", name);
        err = variables_set(to, name, has_value ? value : NULL, msg);
    }
    return err;
}

/* Applies all assignments or none. */
static void finish_set(struct mysql_session *s)
{
    bool had_autocommit = autocommit(s);
    struct sql_session changed;
    struct tg_errmsg msg;

    variables_copy(&s->sql, &changed);
    if (assign_values(s, &changed, &msg) != 0) {
        variables_close(&changed);
        respond_error(s, ER_WRONG_VALUE_FOR_VAR, "%s", msg.text);
        return;
    }
    variables_close(&s->sql);
    s->sql = changed;
    if (!had_autocommit && autocommit(s))
        end_transaction(s); /* MySQL commits here */
    respond_ok(s);
}

static void rollback(struct mysql_session *s)
{
    bool wrote = s->expects_commit;

    end_transaction(s);
    if (wrote)
        respond_error(
            s, ER_WARNING_NOT_COMPLETE_ROLLBACK,
            "could not roll back: every statement commits by itself, even with autocommit "
            "off; use RESTORE TABLE to return to an earlier version");
    else
        respond_ok(s);
}

/* SHOW VARIABLES or SHOW WARNINGS. */
static void show(struct mysql_session *s)
{
    struct result result = {0};

    if (s->statement.kind == STATEMENT_SHOW_VARIABLES)
        variables_show(&s->sql, s->statement.pattern, &result);
    else
        variables_show_warnings(buf_slice(&s->warnings), &result);
    if (result.bytes.err == 0)
        respond_result(s, buf_slice(&result.bytes));
    else
        respond_error(s, ER_OUT_OF_RESOURCES, "%s", tg_strerror(result.bytes.err));
    buf_close(&result.bytes);
}

static void execute(struct mysql_session *s, struct slice text)
{
    const struct session_statement *statement = &s->statement;

    switch (statement->kind) {
    case STATEMENT_EMPTY:
        respond_error(s, ER_EMPTY_QUERY, "Query was empty");
        break;
    case STATEMENT_SELECT:
    case STATEMENT_INSERT_OR_DELETE:
    case STATEMENT_OPERATION:
    case STATEMENT_DDL:
    case STATEMENT_KILL_QUERY:
    case STATEMENT_KILL_CONNECTION:
    case STATEMENT_SHOW_PROCESSLIST:
        (statement->effect == STATEMENT_READS ? start : start_change)(s, text);
        break;
    case STATEMENT_SET:
        start(s, buf_slice(&statement->select));
        break;
    case STATEMENT_USE:
        start_use(s);
        break;
    case STATEMENT_BEGIN:
        s->in_transaction = true;
        respond_ok(s);
        break;
    case STATEMENT_COMMIT:
        end_transaction(s);
        respond_ok(s);
        break;
    case STATEMENT_ROLLBACK:
        rollback(s);
        break;
    case STATEMENT_SHOW_VARIABLES:
    case STATEMENT_SHOW_WARNINGS:
        if (statement->is_global)
            start(s, text);
        else
            show(s);
        break;
    }
}

static void handle_query(struct mysql_session *s, struct slice text)
{
    struct tg_errmsg msg;
    int err = session_statement_parse(text, &s->statement, &msg);

    if (s->host.time_zone != NULL)
        variables_set_cluster_zone(&s->sql, s->host.time_zone(s->host.data));
    if (s->statement.kind != STATEMENT_SHOW_WARNINGS)
        buf_close(&s->warnings);
    if (err == 0)
        execute(s, text);
    else
        respond_error(s, mysql_error_of(err, msg.text), "%s", msg.text);
    buf_close(&s->statement.select);
}

/* ---- Results ---- */

void mysql_session_columns(struct mysql_session *s, const struct sql_column *columns,
                           uint32_t count)
{
    if (s->statement.kind == STATEMENT_SET || s->phase == MYSQL_ENDED)
        return;
    mysql_write_column_count(&s->out, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct sql_column *c = &columns[i];

        mysql_write_column(&s->out, slice_str(c->name),
                           (struct column_type){c->kind, c->precision, c->scale, c->length});
    }
    mysql_write_eof(&s->out, status_of(s));
}

void mysql_session_rows(struct mysql_session *s, struct slice rows)
{
    struct cursor in;

    if (s->statement.kind == STATEMENT_SET) {
        buf_append(&s->values, rows.data, rows.len);
        return;
    }
    cursor_init(&in, rows.data, rows.len);
    while (cursor_left(&in) > 0 && s->phase != MYSQL_ENDED) {
        struct slice row = cursor_bytes(&in, cursor_u32le(&in));

        if (in.err == 0) {
            mysql_write_packet(&s->out, row);
        } else {
            s->phase = MYSQL_ENDED;
            respond_error(s, ER_UNKNOWN_ERROR, "a participant sent a truncated row");
        }
    }
}

static void respond_outcome(struct mysql_session *s, const struct sql_outcome *outcome)
{
    enum session_statement_kind kind = s->statement.kind;
    enum statement_effect effect = s->statement.effect;
    bool unknown = effect != STATEMENT_READS && tg_err_may_have_applied(outcome->err);

    if (effect == STATEMENT_WRITES_ROWS && (outcome->err == 0 || unknown) && !autocommit(s))
        s->expects_commit = true;
    if (unknown)
        respond_error(s, ER_ERROR_DURING_COMMIT, "the statement may have been applied: %s",
                      outcome->message);
    else if (outcome->err != 0)
        respond_error(s, mysql_error_of(outcome->err, outcome->message), "%s", outcome->message);
    else if (kind == STATEMENT_SET)
        finish_set(s);
    else if (kind == STATEMENT_USE)
        finish_use(s);
    else if (outcome->write != NULL)
        respond_written(s, outcome->write);
    else if (outcome->result.len > 0)
        respond_result(s, outcome->result);
    else
        mysql_write_eof(&s->out, status_of(s));
}

void mysql_session_done(struct mysql_session *s, const struct sql_outcome *outcome)
{
    TG_CHECK(s->running);
    s->running = false;
    if (s->phase != MYSQL_ENDED)
        respond_outcome(s, outcome);
    buf_close(&s->values);
}

/* ---- Packets ---- */

static bool copy_name(char out[NAME_BYTES], struct slice name)
{
    if (name.len >= NAME_BYTES || memchr(name.data, 0, name.len) != NULL)
        return false;
    memcpy(out, name.data, name.len);
    out[name.len] = '\0';
    return true;
}

static void authenticate(struct mysql_session *s, struct slice response)
{
    struct tg_errmsg msg;
    int err = guard_login_mysql(s->host.guard, s->sql.user, s->nonce, response, s->host.peer,
                                &s->user_id, &msg);

    if (err != 0) {
        respond_error(s, mysql_error_of(err, msg.text), "%s", msg.text);
        return;
    }
    if (s->host.admit != NULL && !s->host.admit(s->host.data, s->sql.user)) {
        respond_error(s, ER_CON_COUNT_ERROR,
                      "Too many connections; close some or raise mysql_connections_max");
        return;
    }
    s->phase = MYSQL_AUTHENTICATED;
    variables_init(&s->sql, s->id);
    if (s->statement.db[0] != '\0')
        start_use(s);
    else
        finish_use(s);
}

/* Whatever followed the request goes to TLS. Otherwise, packets injected in plain text would pass for
 * protected ones. */
static void handle_tls_request(struct mysql_session *s, struct slice *input)
{
    if (s->host.start_tls == NULL) {
        respond_error(s, ER_HANDSHAKE_ERROR,
                      "Bad handshake: TLS is not configured; turn it off, or set tls_cert_file");
        return;
    }
    s->secure = true;
    s->host.start_tls(s->host.data, *input);
    input->len = 0;
}

static void handle_login(struct mysql_session *s, struct slice payload)
{
    struct mysql_login login;
    struct tg_errmsg msg;

    if (s->host.start_tls != NULL && !s->secure && !s->host.allow_plain) {
        respond_error(s, ER_SECURE_TRANSPORT_REQUIRED,
                      "this port requires TLS; turn it on in the client, or set allow_plain_mysql");
    } else if (mysql_login_decode(payload, &login, &msg) != 0) {
        respond_error(s, ER_HANDSHAKE_ERROR, "%s", msg.text);
    } else if (!copy_name(s->sql.user, slice_str(login.user)) ||
               !copy_name(s->statement.db, slice_str(login.db))) {
        respond_error(s, ER_HANDSHAKE_ERROR, "the user or database name is longer than %d bytes",
                      NAME_BYTES - 1);
    } else if (strcmp(login.plugin, MYSQL_AUTH_PLUGIN) != 0) {
        s->phase = MYSQL_AUTH_SWITCHED;
        mysql_write_auth_switch(&s->out, s->nonce);
    } else {
        authenticate(s, login.response);
    }
}

/* Responds if the user may no longer run commands. */
static bool check_user(struct mysql_session *s)
{
    struct tg_errmsg msg;
    int err = guard_check_session(s->host.guard, s->sql.user, s->user_id, &msg);

    if (err == TG_DENIED)
        s->phase = MYSQL_ENDED;
    if (err != 0)
        respond_error(s, mysql_error_of(err, msg.text), "%s", msg.text);
    return err == 0;
}

static void handle_command(struct mysql_session *s, struct slice payload)
{
    struct cursor in;

    cursor_init(&in, payload.data, payload.len);
    uint8_t command = cursor_u8(&in);
    struct slice argument = cursor_bytes(&in, cursor_left(&in));

    s->warning_count = 0;
    if ((command == MYSQL_COM_QUERY || command == MYSQL_COM_INIT_DB || command == MYSQL_COM_PING) &&
        !check_user(s))
        return;
    switch (command) {
    case MYSQL_COM_QUERY:
        handle_query(s, argument);
        break;
    case MYSQL_COM_INIT_DB:
        if (argument.len > 0 && copy_name(s->statement.db, argument))
            start_use(s);
        else
            respond_error(s, ER_BAD_DB_ERROR, "Unknown database: the name is not valid");
        break;
    case MYSQL_COM_PING:
        respond_ok(s);
        break;
    case MYSQL_COM_RESET_CONNECTION:
        variables_close(&s->sql);
        variables_init(&s->sql, s->id);
        buf_close(&s->warnings);
        rollback(s);
        break;
    case MYSQL_COM_QUIT:
        s->phase = MYSQL_ENDED;
        break;
    case MYSQL_COM_STMT_PREPARE:
        respond_error(s, ER_UNSUPPORTED_PS,
                      "server-side prepared statements are not supported; let the driver fill in "
                      "the parameters");
        break;
    case MYSQL_COM_STMT_SEND_LONG_DATA:
    case MYSQL_COM_STMT_CLOSE:
        break; /* these have no response */
    default:
        respond_error(s, ER_UNKNOWN_COM_ERROR, "command 0x%02x is not supported", command);
    }
}

/* Returns false if the packet is incomplete. */
static bool handle_packet(struct mysql_session *s, struct slice *input)
{
    bool ready = s->phase == MYSQL_READY;
    uint8_t sequence = ready ? 0 : s->out.sequence;
    size_t max = ready ? QUERY_TEXT_MAX : MYSQL_LOGIN_BYTES_MAX;
    struct slice payload;
    int err = mysql_packet_take(input, sequence, max, &payload);

    if (err == TG_INCOMPLETE)
        return false;
    s->out.sequence = (uint8_t)(sequence + 1);
    if (err != 0)
        s->phase = MYSQL_ENDED;
    if (err == TG_TOO_LARGE)
        respond_error(s, ER_NET_PACKET_TOO_LARGE,
                      "Got a packet bigger than 'max_allowed_packet' (%zu bytes); split the "
                      "statement or use Stream Load",
                      max);
    else if (err != 0)
        respond_error(s, ER_NET_PACKETS_OUT_OF_ORDER, "Got packets out of order");
    else if (ready)
        handle_command(s, payload);
    else if (s->phase == MYSQL_GREETED && !s->secure && mysql_is_tls_request(payload))
        handle_tls_request(s, input);
    else if (s->phase == MYSQL_GREETED)
        handle_login(s, payload);
    else
        authenticate(s, payload);
    return true;
}

bool mysql_session_advance(struct mysql_session *s)
{
    bool handled = false;

    /* Reading cannot pause instead, because it is what detects that the client has left. */
    if (s->in.err != 0 || s->in.len - s->in_used > MYSQL_INPUT_MAX)
        s->phase = MYSQL_ENDED;
    if (s->in_used < s->in.len && s->phase != MYSQL_ENDED && !s->running &&
        s->out.bytes.len < MYSQL_OUTPUT_PAUSE) {
        struct slice input = slice_of(s->in.data + s->in_used, s->in.len - s->in_used);

        handled = handle_packet(s, &input);
        if (handled)
            s->in_used = s->in.len - input.len;
    }
    if (s->in_used == s->in.len || s->phase == MYSQL_ENDED) {
        buf_close(&s->in);
        s->in_used = 0;
    } else if (s->in_used > s->in.len / 2) {
        buf_consume(&s->in, s->in_used);
        s->in_used = 0;
    }
    return handled;
}

void mysql_session_refuse(struct mysql_session *s, const char *message)
{
    if (s->phase == MYSQL_ENDED)
        return;
    s->phase = MYSQL_ENDED;
    if (!s->running) {
        s->out.sequence = 1;
        respond_error(s, ER_OUT_OF_RESOURCES, "%s", message);
    }
}

void mysql_session_init(struct mysql_session *s, uint32_t id, const struct mysql_host *host,
                        struct random_source *random)
{
    *s = (struct mysql_session){.id = id, .host = *host, .sql.encoding = SQL_ROWS_MYSQL};
    /* Some drivers handle the nonce as an ASCII string. */
    random_fill(random, s->nonce, sizeof s->nonce);
    for (size_t i = 0; i < sizeof s->nonce; i++)
        s->nonce[i] = (uint8_t)('0' + s->nonce[i] % 64);
    mysql_write_greeting(&s->out, VARIABLES_MYSQL_VERSION, id, s->nonce, host->start_tls != NULL);
}

void mysql_session_close(struct mysql_session *s)
{
    variables_close(&s->sql);
    buf_close(&s->in);
    buf_close(&s->out.bytes);
    buf_close(&s->values);
    buf_close(&s->warnings);
}
