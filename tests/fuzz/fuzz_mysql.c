/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes a MySQL session with a client's bytes, and the parsers behind it. The response must consist
 * of whole packets and must not depend on how the input is split. */
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/mysql/mysql_session.h"
#include "coordinator/parser/op_statement.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void start(void *data, const struct sql_session *session, struct slice text)
{
    struct msg_query *statement = data;
    const struct operation *op = NULL;
    struct op_args args;

    TG_CHECK(slice_equal_str(slice_str(session->user), "root"));
    buf_clear(&statement->text);
    buf_append(&statement->text, text.data, text.len);
    if (text.len > 0 && op_statement_find(text, &op) == 0 && op != NULL)
        (void)op_statement_parse(text, op, statement->db, statement->table, &args, NULL);
}

/* Returns the statement's quoted strings as one row, so that the input chooses the values of SET. */
static void finish(struct mysql_session *session, struct slice text)
{
    struct buf row = BUF_INIT, rows = BUF_INIT;
    size_t from = 0;

    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] != '\'')
            continue;
        if (from > 0)
            mysql_append_text(&row, slice_of(text.data + from, i - from));
        from = from > 0 ? 0 : i + 1;
    }
    buf_append_u32le(&rows, (uint32_t)row.len);
    buf_append(&rows, row.data, row.len);
    mysql_session_rows(session, buf_slice(&rows));
    mysql_session_done(session, &(struct sql_outcome){0});
    buf_close(&row);
    buf_close(&rows);
}

static struct buf converse(struct slice input, size_t step)
{
    struct msg_query statement = {.kind = QUERY_STATEMENT};
    struct mysql_host host = {
        .start = start, .data = &statement, .guard = guard_open("", clock_system()), .peer = "::1"};
    struct mysql_session session;
    struct random_seeded random;
    struct buf output = BUF_INIT;

    random_seeded_init(&random, 1);
    mysql_session_init(&session, 1, &host, &random.source);
    for (size_t at = 0; at < input.len; at += step) {
        buf_append(&session.in, input.data + at, MIN(step, input.len - at));
        do {
            buf_append(&output, session.out.bytes.data, session.out.bytes.len);
            buf_clear(&session.out.bytes);
            while (mysql_session_advance(&session))
                continue;
            if (session.running)
                finish(&session, buf_slice(&statement.text));
        } while (session.out.bytes.len > 0);
    }
    mysql_session_close(&session);
    guard_close(host.guard);
    msg_query_close(&statement);
    return output;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, MIN(size, MYSQL_INPUT_MAX));
    struct buf whole = converse(input, size);
    struct buf split = converse(input, 3);
    struct slice rest = buf_slice(&whole), payload;

    TG_CHECK(slice_equal(rest, buf_slice(&split)));
    while (rest.len > 0)
        TG_CHECK(mysql_packet_take(&rest, rest.data[3], MYSQL_PAYLOAD_MAX - 1, &payload) == 0);
    buf_close(&whole);
    buf_close(&split);
    return 0;
}
