/* SPDX-License-Identifier: Apache-2.0 */
/* The order of a command's steps. */
#include "coordinator/serve/mysql/mysql_task.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/operation/result.h"
#include "sql/expr/like.h"

/* The work on a request that holds no more than this takes less than a millisecond. */
enum { LOOP_BYTES_MAX = 16 * 1024 };

static void begin_field_list(struct mysql_task *t, struct slice argument)
{
    const char *text = (const char *)argument.data;
    const size_t len = strnlen(text, argument.len);

    if (len >= NAME_BYTES || argument.len - len > NAME_BYTES) {
        mysql_request_fail(&t->request, ER_UNKNOWN_TABLE, "the name is longer than %d bytes",
                           NAME_BYTES - 1);
        return;
    }
    snprintf(t->table, sizeof t->table, "%.*s", (int)len, text);
    t->wildcard[0] = '\0';
    if (len < argument.len)
        snprintf(t->wildcard, sizeof t->wildcard, "%.*s", (int)(argument.len - len - 1),
                 text + len + 1);
    buf_append_str(&t->request.text, "SELECT * FROM ");
    ascii_backquote(t->table, &t->request.text);
    TG_CHECK_MEMORY(t->request.text.err == 0);
}

bool mysql_task_begin(struct mysql_task *t, enum mysql_command command, struct slice argument,
                      bool has_several, const struct sql_session *session)
{
    struct mysql_request *r = &t->request;
    struct cursor in;

    TG_CHECK(!t->is_active);
    switch (command) {
    case MYSQL_COM_QUERY:
        t->has_several = has_several;
        if (r->input.len > 0) /* adopted */
            break;
        /* Most clients that may send several statements send one, which is not worth a copy. */
        while (argument.len > 0 && argument.data[argument.len - 1] == ';')
            argument.len--;
        if (!has_several || memchr(argument.data, ';', argument.len) == NULL)
            return false;
        mysql_request_open(r, argument);
        break;
    case MYSQL_COM_STMT_PREPARE:
        mysql_request_open(r, argument);
        break;
    case MYSQL_COM_STMT_EXECUTE:
        mysql_prepared_choose(&t->prepared, argument, r);
        break;
    case MYSQL_COM_FIELD_LIST:
        begin_field_list(t, argument);
        break;
    case MYSQL_COM_PROCESS_INFO:
        buf_append_str(&r->text, "SHOW PROCESSLIST");
        break;
    case MYSQL_COM_PROCESS_KILL:
        cursor_init(&in, argument.data, argument.len);
        buf_printf(&r->text, "KILL %u", cursor_u32le(&in));
        break;
    default:
        return false;
    }
    t->command = command;
    t->is_active = true;
    t->has_worked = t->has_started = t->has_responded = t->is_interrupted = false;
    memcpy(t->db, session->db, sizeof t->db);
    return true;
}

void mysql_task_work(struct mysql_task *t)
{
    if (t->command == MYSQL_COM_QUERY && t->request.code == 0)
        mysql_request_split(&t->request, t->has_several);
    else if (t->command == MYSQL_COM_STMT_PREPARE)
        mysql_prepared_add(&t->prepared, t->db, &t->request);
    else if (t->command == MYSQL_COM_STMT_EXECUTE)
        mysql_prepared_fill(&t->prepared, &t->request);
    t->has_worked = true;
}

void mysql_task_interrupt(struct mysql_task *t)
{
    t->is_interrupted = true;
}

static enum mysql_step end(struct mysql_task *t, struct sql_session *session,
                           struct mysql_writer *out)
{
    if (t->has_other_db)
        memcpy(session->db, t->db, sizeof session->db);
    session->describes = false;
    out->has_binary_rows = out->has_more_results = false;
    buf_close(&out->types);
    mysql_request_close(&t->request);
    t->is_active = t->has_other_db = false;
    return MYSQL_STEP_NONE;
}

enum mysql_step mysql_task_next(struct mysql_task *t, struct sql_session *session,
                                struct mysql_status status, struct mysql_writer *out,
                                struct slice *text)
{
    struct mysql_request *r = &t->request;

    if (t->has_started && (out->has_failed || !mysql_request_has_next(r)))
        return end(t, session, out);
    if (!t->has_worked && r->code == 0 && r->held > LOOP_BYTES_MAX)
        return MYSQL_STEP_WORK;
    if (!t->has_worked)
        mysql_task_work(t);
    if (t->is_interrupted)
        mysql_request_fail(r, ER_QUERY_INTERRUPTED, "Query execution was interrupted");
    if (r->code != 0 || (t->command == MYSQL_COM_STMT_PREPARE && r->text.len == 0)) {
        mysql_task_columns(t, NULL, 0, status, out);
        return end(t, session, out);
    }
    t->has_started = true;
    out->has_failed = false;
    *text = t->command == MYSQL_COM_QUERY ? mysql_request_next(r) : buf_slice(&r->text);
    out->has_more_results = mysql_request_has_next(r);
    if (t->command == MYSQL_COM_STMT_EXECUTE) {
        const char *db = mysql_prepared_db(&t->prepared);

        out->has_binary_rows = true;
        t->has_other_db = db != NULL && strcmp(db, session->db) != 0;
        if (t->has_other_db)
            memcpy(session->db, db, sizeof session->db);
    }
    session->describes = t->command == MYSQL_COM_STMT_PREPARE || t->command == MYSQL_COM_FIELD_LIST;
    return session->describes ? MYSQL_STEP_DESCRIBE : MYSQL_STEP_RUN;
}

void mysql_task_columns(struct mysql_task *t, const struct sql_column *columns, uint32_t count,
                        struct mysql_status status, struct mysql_writer *out)
{
    t->has_responded = true;
    if (t->command == MYSQL_COM_STMT_PREPARE) {
        mysql_prepared_respond(&t->prepared, &t->request, columns, count, status, out);
    } else if (t->request.code != 0) {
        mysql_write_error(out, t->request.code, t->request.msg.text);
    } else {
        for (uint32_t i = 0; i < count; i++)
            if (t->wildcard[0] == '\0' || like_matches(t->wildcard, columns[i].name, true))
                mysql_write_field(out, t->db, t->table, &columns[i]);
        mysql_write_eof(out, status);
    }
}

void mysql_task_described(struct mysql_task *t, const struct sql_outcome *outcome,
                          struct mysql_status status, struct mysql_writer *out)
{
    struct result_reader in = {0};

    if (t->has_responded)
        return;
    if (outcome->err == 0 && outcome->result.len > 0)
        result_open(&in, outcome->result);
    else if (outcome->err != 0 &&
             !(t->command == MYSQL_COM_STMT_PREPARE &&
               mysql_prepared_may_need_values(&t->prepared, outcome->err, outcome->cause)))
        mysql_request_fail(&t->request, mysql_error_of(outcome->err, outcome->cause), "%s",
                           outcome->message);
    struct sql_column *columns = tg_must_calloc(in.column_count + 1, sizeof *columns);
    for (uint32_t i = 0; i < in.column_count; i++) {
        columns[i].kind = in.types[i] == RESULT_NUMBER ? TYPE_BIGINT : TYPE_VARCHAR;
        columns[i].length = VARCHAR_LENGTH_MAX;
        snprintf(columns[i].name, sizeof columns[i].name, "%.*s", (int)in.names[i].len,
                 (const char *)in.names[i].data);
    }
    mysql_task_columns(t, columns, in.column_count, status, out);
    free(columns);
}

const char *mysql_task_column_name(const struct mysql_task *t, uint32_t index, uint32_t count,
                                   const char *name)
{
    return t->is_active && t->command == MYSQL_COM_STMT_EXECUTE
               ? mysql_prepared_column_name(&t->prepared, index, count, name)
               : name;
}

void mysql_task_close(struct mysql_task *t)
{
    mysql_request_close(&t->request);
    mysql_prepared_close(&t->prepared);
}
