/* SPDX-License-Identifier: Apache-2.0 */
/* The memory of a command, and splitting it into statements. */
#include "coordinator/serve/mysql/mysql_request.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/net/inbound.h"

bool mysql_request_fail(struct mysql_request *r, enum mysql_error code, const char *format, ...)
{
    va_list args;

    if (r->code != 0)
        return false;
    r->code = code;
    va_start(args, format);
    tg_vfail(&r->msg, 0, format, args);
    va_end(args);
    return false;
}

/* Small amounts are never refused, so that ordinary statements run while memory is short. */
bool mysql_request_hold(struct mysql_request *r, size_t more_bytes)
{
    r->held += more_bytes;
    if (r->code == 0 && r->held > INBOUND_SMALL_BYTES &&
        !memory_budget_resize(r->memory, r->user, &r->charged, r->held)) {
        r->code = ER_OUT_OF_RESOURCES;
        memory_budget_fail(r->memory, more_bytes, &r->msg);
    }
    return r->code == 0;
}

void mysql_request_adopt(struct mysql_request *r, struct buf *input)
{
    TG_CHECK(r->held == 0 && r->code == 0);
    r->input = *input;
    buf_init(input);
    mysql_request_hold(r, r->input.len);
}

bool mysql_request_open(struct mysql_request *r, struct slice input)
{
    if (r->input.len > 0) /* adopted */
        return r->code == 0;
    TG_CHECK(r->held == 0 && r->code == 0);
    if (mysql_request_hold(r, input.len))
        buf_append(&r->input, input.data, input.len);
    if (r->input.err != 0)
        mysql_request_fail(r, ER_OUT_OF_RESOURCES, "out of memory");
    return r->code == 0;
}

void mysql_request_close(struct mysql_request *r)
{
    buf_close(&r->input);
    buf_close(&r->text);
    buf_close(&r->ends);
    if (r->charged > 0)
        (void)memory_budget_resize(r->memory, r->user, &r->charged, 0);
    r->code = 0;
    r->held = r->taken = 0;
}

void mysql_request_lex(struct mysql_request *r, struct sql_lexer *lexer)
{
    const char *text = r->input.len > 0 ? (const char *)r->input.data : "";
    /* The lexer has room to copy any token. */
    const size_t len = mysql_request_hold(r, r->input.len) ? r->input.len : 0;

    if (sql_lexer_open(lexer, text, len, &r->msg) == TG_NOMEM)
        mysql_request_fail(r, ER_OUT_OF_RESOURCES, "out of memory");
    lexer->quoted_max = SIZE_MAX;
}

void mysql_request_step(struct sql_lexer *lexer)
{
    lexer->token.has_nul = false;
    sql_lexer_step(lexer);
}

static void add_end(struct mysql_request *r, size_t end)
{
    if (mysql_request_hold(r, 2 * sizeof end))
        buf_append(&r->ends, &end, sizeof end);
    if (r->ends.err != 0)
        mysql_request_fail(r, ER_OUT_OF_RESOURCES, "out of memory");
}

void mysql_request_split(struct mysql_request *r, bool has_several)
{
    struct buf *input = &r->input;
    struct sql_lexer lexer = {0};

    while (input->len > 0 &&
           (input->data[input->len - 1] == ';' || isspace(input->data[input->len - 1])))
        input->len--;
    if (has_several && input->len > 0 && memchr(input->data, ';', input->len) != NULL)
        mysql_request_lex(r, &lexer);
    for (; r->code == 0 && lexer.err == 0 && lexer.token.kind != SQL_END;
         mysql_request_step(&lexer))
        if (lexer.token.kind == SQL_SYMBOL && lexer.token.at[0] == ';')
            add_end(r, (size_t)(lexer.token.at - lexer.text));
    sql_lexer_close(&lexer);
    add_end(r, input->len);
}

bool mysql_request_has_next(const struct mysql_request *r)
{
    return r->taken < r->ends.len / sizeof(size_t);
}

struct slice mysql_request_next(struct mysql_request *r)
{
    const size_t *ends = (const void *)r->ends.data;

    TG_CHECK(mysql_request_has_next(r));
    const size_t start = r->taken > 0 ? ends[r->taken - 1] + 1 : 0;
    return slice_of(r->input.data + start, ends[r->taken++] - start);
}
