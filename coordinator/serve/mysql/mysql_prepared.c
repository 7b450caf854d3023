/* SPDX-License-Identifier: Apache-2.0 */
/* The lexer that later reads a statement also finds its parameters, so the two agree on what is a string or
 * a comment. Each literal is filled in between spaces, so it cannot join a neighboring token. */
#include "coordinator/serve/mysql/mysql_prepared.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/serve/mysql/mysql_parameter.h"
#include "sql/parser/session_statement.h"

/* An id is a generation and a slot, so that a closed statement's id is not reused soon. */
enum { SLOT_BITS = 14, GENERATIONS = (1 << (31 - SLOT_BITS)) - 1, PARAMETERS_MAX = UINT16_MAX };
enum { LONG_BYTES_MAX = 64 << 20 }; /* per execution; no statement can be longer */
_Static_assert(MYSQL_PREPARED_MAX <= 1 << SLOT_BITS, "a slot fits its bits");

enum place {
    PLACE_COLUMN, /* the whole of a result column */
    PLACE_OPERAND,
    PLACE_COUNT /* where the grammar takes only a number, as after LIMIT */
};

/* For finding a statement's columns. The spelling tells them apart in the names of those. */
static const char *const PLACEHOLDERS[] = {
    [PLACE_COLUMN] = "CAST(nUlL AS STRING)", [PLACE_OPERAND] = "nUlL", [PLACE_COUNT] = "0"};

struct parameter {
    size_t at; /* of its question mark */
    enum place place;
    uint16_t type; /* as last sent */
    bool has_long_data;
    struct buf long_data;
};

struct mysql_statement {
    uint32_t id;
    char db[NAME_BYTES];
    bool is_use;
    struct buf text;
    uint32_t parameter_count;
    struct parameter *parameters;
    bool has_types;
    uint32_t column_count;
    char **names; /* NULL, or one per column, of which those without a parameter are NULL */
    size_t held;  /* bytes, without the next */
    size_t long_bytes;
    bool has_long_data;
    enum mysql_error long_error; /* reported by the next execution */
};

/* ---- The table ---- */

static bool charge(struct mysql_prepared *p, size_t bytes)
{
    return p->held + bytes <= MYSQL_PREPARED_BYTES_MAX &&
           memory_budget_resize(p->memory, p->user, &p->held, p->held + bytes);
}

static void release(struct mysql_prepared *p, size_t bytes)
{
    TG_CHECK(bytes <= p->held);
    if (bytes > 0)
        (void)memory_budget_resize(p->memory, p->user, &p->held, p->held - bytes);
}

static bool fail_memory(struct mysql_request *r)
{
    return mysql_request_fail(r, ER_OUT_OF_RESOURCES,
                              "prepared statements and their long data use too much memory; close "
                              "some, or raise memory_bytes");
}

static uint32_t slot_of(uint32_t id)
{
    return id & ((1 << SLOT_BITS) - 1);
}

static struct mysql_statement *find(const struct mysql_prepared *p, uint32_t id)
{
    struct mysql_statement *s = slot_of(id) < p->slot_count ? p->slots[slot_of(id)] : NULL;

    return s != NULL && s->id == id ? s : NULL;
}

static void drop_long_data(struct mysql_prepared *p, struct mysql_statement *s)
{
    for (uint32_t i = 0; s->has_long_data && i < s->parameter_count; i++) {
        buf_close(&s->parameters[i].long_data);
        s->parameters[i].has_long_data = false;
    }
    release(p, s->long_bytes);
    s->long_bytes = 0;
    s->has_long_data = false;
    s->long_error = 0;
}

static void remove_statement(struct mysql_prepared *p, struct mysql_statement *s)
{
    if (s == NULL)
        return;
    drop_long_data(p, s);
    for (uint32_t i = 0; s->names != NULL && i < s->column_count; i++)
        free(s->names[i]);
    free(s->names);
    free(s->parameters);
    buf_close(&s->text);
    release(p, s->held);
    p->slots[slot_of(s->id)] = NULL;
    p->current = NULL;
    free(s);
}

void mysql_prepared_close(struct mysql_prepared *p)
{
    for (uint32_t i = 0; i < p->slot_count; i++)
        remove_statement(p, p->slots[i]);
    free(p->slots);
    release(p, p->slot_count * sizeof *p->slots);
    TG_CHECK(p->held == 0);
    p->slots = NULL;
    p->slot_count = 0;
}

/* Makes an empty statement the current one. */
static bool add_statement(struct mysql_prepared *p, struct mysql_request *r, size_t bytes)
{
    uint32_t slot = 0;

    while (slot < p->slot_count && p->slots[slot] != NULL)
        slot++;
    if (slot == MYSQL_PREPARED_MAX)
        return mysql_request_fail(r, ER_MAX_PREPARED_STMT_COUNT_REACHED,
                                  "Can't create more than %d prepared statements on one "
                                  "connection; close some",
                                  MYSQL_PREPARED_MAX);
    if (!charge(p, bytes + (slot == p->slot_count ? sizeof *p->slots : 0)))
        return fail_memory(r);
    if (slot == p->slot_count)
        p->slots = tg_must_reallocarray(p->slots, ++p->slot_count, sizeof *p->slots);
    p->generation = p->generation % GENERATIONS + 1;
    p->current = p->slots[slot] = tg_must_calloc(1, sizeof *p->current);
    p->current->id = p->generation << SLOT_BITS | slot;
    p->current->held = bytes;
    return true;
}

/* ---- Preparing ---- */

/* What the tokens so far say about the next. */
struct context {
    enum place place;
    bool after_count; /* LIMIT and its first number */
    int depth;        /* of parentheses */
    int list_depth;   /* of the open list of result columns, or -1 */
};

static void advance(struct context *c, const struct sql_lexer *lexer)
{
    const bool is_comma = sql_lexer_is(lexer, ",");
    const bool was_after_count = c->after_count;

    c->after_count = c->place == PLACE_COUNT;
    c->place = PLACE_OPERAND;
    c->depth += sql_lexer_is(lexer, "(") - sql_lexer_is(lexer, ")");
    if (sql_lexer_is(lexer, "SELECT")) {
        c->list_depth = c->depth;
        c->place = PLACE_COLUMN;
    } else if (sql_lexer_is(lexer, "LIMIT") || sql_lexer_is(lexer, "OFFSET") ||
               sql_lexer_is(lexer, "OF") || (is_comma && was_after_count)) {
        c->place = PLACE_COUNT;
    } else if (c->depth < c->list_depth ||
               (c->depth == c->list_depth && sql_lexer_is(lexer, "FROM"))) {
        c->list_depth = -1;
    } else if (is_comma && c->depth == c->list_depth) {
        c->place = PLACE_COLUMN;
    }
}

static void find_parameters(struct mysql_request *r, struct buf *parameters)
{
    struct context context = {.place = PLACE_OPERAND, .list_depth = -1};
    struct sql_lexer lexer;
    bool has_ended = false;

    mysql_request_lex(r, &lexer);
    while (r->code == 0 && lexer.err == 0 && lexer.token.kind != SQL_END) {
        struct parameter found = {.at = (size_t)(lexer.token.at - lexer.text),
                                  .place = context.place};
        const bool is_parameter = sql_lexer_is(&lexer, "?");

        if (sql_lexer_is(&lexer, ";"))
            has_ended = true;
        else if (has_ended)
            sql_lexer_fail_at(&lexer, TG_SYNTAX, "only one statement can be prepared at a time");
        advance(&context, &lexer);
        mysql_request_step(&lexer);
        if (!is_parameter)
            continue;
        if (found.place == PLACE_COLUMN && lexer.token.kind == SQL_SYMBOL &&
            strchr(",);", lexer.token.at[0]) == NULL)
            found.place = PLACE_OPERAND;
        if (parameters->len == PARAMETERS_MAX * sizeof found)
            mysql_request_fail(r, ER_PS_MANY_PARAM,
                               "Prepared statement contains too many placeholders; the limit is %d",
                               PARAMETERS_MAX);
        else if (mysql_request_hold(r, 2 * sizeof found))
            buf_append(parameters, &found, sizeof found);
    }
    if (r->code == 0 && lexer.err != 0)
        r->code = ER_PARSE_ERROR;
    sql_lexer_close(&lexer);
}

/* Appends the text from the previous parameter up to this one, or to the end, with a space for each. */
static void append_before(const struct mysql_statement *s, uint32_t parameter, struct buf *out)
{
    const size_t from = parameter > 0 ? s->parameters[parameter - 1].at + 1 : 0;
    const size_t to = parameter < s->parameter_count ? s->parameters[parameter].at : s->text.len;

    if (parameter > 0)
        buf_append_u8(out, ' ');
    if (to > from)
        buf_append(out, s->text.data + from, to - from);
    if (parameter < s->parameter_count)
        buf_append_u8(out, ' ');
}

static size_t filled_bytes_max(const struct mysql_statement *s, size_t value_bytes)
{
    return s->text.len + 2 * value_bytes +
           (size_t)s->parameter_count * (2 + MYSQL_LITERAL_EXTRA_BYTES);
}

static bool has_syntax_error(const struct mysql_statement *s, size_t len, struct tg_errmsg *msg)
{
    struct statement *stmt = tg_must_malloc(sizeof *stmt);
    const int err = statement_parse_target((const char *)s->text.data, len, stmt, msg);

    if (err == 0)
        statement_close(stmt);
    free(stmt);
    return err == TG_SYNTAX;
}

/* An error is not caused by a parameter if the text before the first has it too. */
static void check_ddl(const struct mysql_statement *s, struct mysql_request *r)
{
    struct tg_errmsg whole, start;

    if (has_syntax_error(s, s->text.len, &whole) &&
        (s->parameter_count == 0 ||
         (has_syntax_error(s, s->parameters[0].at, &start) && strcmp(whole.text, start.text) == 0)))
        mysql_request_fail(r, ER_PARSE_ERROR, "%s", whole.text);
}

/* Other statements than SELECT take no NULL for a string or number, so they are checked only if they have
 * no parameters. */
static void choose_description(struct mysql_statement *s, struct mysql_request *r)
{
    struct session_statement statement;
    struct tg_errmsg msg;
    const int err = session_statement_parse(buf_slice(&s->text), &statement, &msg);
    const bool is_show =
        statement.effect == STATEMENT_READS &&
        (statement.kind == STATEMENT_LEADER || statement.kind == STATEMENT_OPERATION ||
         statement.kind == STATEMENT_SHOW_VARIABLES || statement.kind == STATEMENT_SHOW_STATUS ||
         statement.kind == STATEMENT_SHOW_WARNINGS);

    buf_close(&statement.select);
    s->is_use = statement.kind == STATEMENT_USE;
    if (statement.kind == STATEMENT_LEADER && !is_show)
        check_ddl(s, r);
    if (err != 0 && s->parameter_count == 0)
        mysql_request_fail(r, mysql_error_of(err, msg.cause), "%s", msg.text);
    if (err != 0 || !(statement.kind == STATEMENT_SELECT || (is_show && s->parameter_count == 0)) ||
        !mysql_request_hold(r, filled_bytes_max(s, 0)))
        return;
    for (uint32_t i = 0; i < s->parameter_count; i++) {
        append_before(s, i, &r->text);
        buf_append_str(&r->text, PLACEHOLDERS[s->parameters[i].place]);
    }
    append_before(s, s->parameter_count, &r->text);
    if (r->text.err != 0)
        fail_memory(r);
}

void mysql_prepared_add(struct mysql_prepared *p, const char db[NAME_BYTES],
                        struct mysql_request *r)
{
    struct buf parameters = BUF_INIT;

    p->current = NULL;
    if (r->code == 0 && r->input.len == 0)
        mysql_request_fail(r, ER_EMPTY_QUERY, "Query was empty");
    if (r->code == 0)
        find_parameters(r, &parameters);
    if (parameters.err != 0)
        fail_memory(r);
    if (r->code == 0 &&
        add_statement(p, r, sizeof *p->current + r->input.capacity + parameters.capacity)) {
        struct mysql_statement *s = p->current;
        size_t bytes;

        memcpy(s->db, db, sizeof s->db);
        s->text = r->input;
        buf_init(&r->input);
        s->parameters = (void *)buf_take(&parameters, &bytes);
        s->parameter_count = (uint32_t)(bytes / sizeof *s->parameters);
        choose_description(s, r);
    }
    buf_close(&parameters);
}

/* Such as date_trunc(t, ?) or FOR VERSION AS OF ?. Errors about names and syntax have their own numbers. */
bool mysql_prepared_may_need_values(const struct mysql_prepared *p, int err, int cause)
{
    return p->current->parameter_count > 0 && mysql_error_of(err, cause) == ER_UNKNOWN_ERROR &&
           err != TG_UNREACHABLE && err != TG_BUSY && !tg_err_may_have_applied(err);
}

/* The length of the placeholder at the start of `text`, with the spaces that were added, or 0. */
static size_t placeholder_length(const char *text)
{
    const size_t space = text[0] == ' ';

    for (enum place place = PLACE_COLUMN; place <= PLACE_OPERAND; place++) {
        const size_t len = strlen(PLACEHOLDERS[place]);

        if (strncmp(text + space, PLACEHOLDERS[place], len) == 0)
            return space + len + (text[space + len] == ' ');
    }
    return 0;
}

static void keep_name(struct mysql_prepared *p, struct mysql_request *r, uint32_t index,
                      const char *described)
{
    struct mysql_statement *s = p->current;
    const size_t bytes =
        strlen(described) + 1 + (s->names == NULL ? s->column_count * sizeof *s->names : 0);

    if (!charge(p, bytes)) {
        fail_memory(r);
        return;
    }
    s->held += bytes;
    if (s->names == NULL)
        s->names = tg_must_calloc(s->column_count, sizeof *s->names);
    char *name = s->names[index] = tg_must_calloc(1, strlen(described) + 1);
    while (*described != '\0') {
        const size_t len = placeholder_length(described);

        *name++ = len > 0 ? '?' : *described;
        described += MAX(len, 1);
    }
}

const char *mysql_prepared_column_name(const struct mysql_prepared *p, uint32_t index,
                                       uint32_t count, const char *name)
{
    const struct mysql_statement *s = p->current;

    return s != NULL && s->names != NULL && count == s->column_count && s->names[index] != NULL
               ? s->names[index]
               : name;
}

void mysql_prepared_respond(struct mysql_prepared *p, struct mysql_request *r,
                            const struct sql_column *columns, uint32_t count,
                            struct mysql_status status, struct mysql_writer *out)
{
    struct mysql_statement *s = p->current;

    if (r->code == 0)
        s->column_count = count;
    for (uint32_t i = 0; r->code == 0 && s->parameter_count > 0 && i < count; i++)
        if (strstr(columns[i].name, PLACEHOLDERS[PLACE_OPERAND]) != NULL)
            keep_name(p, r, i, columns[i].name);
    if (r->code != 0) {
        remove_statement(p, s);
        mysql_write_error(out, r->code, r->msg.text);
        return;
    }
    mysql_write_prepared(out, s->id, (uint16_t)count, (uint16_t)s->parameter_count, status);
    for (uint32_t i = 0; i < count; i++)
        mysql_write_column(out, slice_str(mysql_prepared_column_name(p, i, count, columns[i].name)),
                           mysql_type_of(&columns[i]));
    if (count > 0)
        mysql_write_eof(out, status);
}

/* ---- Executing ---- */

#define UNKNOWN_STATEMENT "Unknown prepared statement handler (%u); prepare it on this connection"

void mysql_prepared_choose(struct mysql_prepared *p, struct slice argument, struct mysql_request *r)
{
    struct cursor in;

    cursor_init(&in, argument.data, argument.len);
    const uint32_t id = cursor_u32le(&in);
    p->current = find(p, id);
    if (p->current == NULL)
        mysql_request_fail(r, ER_UNKNOWN_STMT_HANDLER, UNKNOWN_STATEMENT, id);
    else if (mysql_request_open(r, argument))
        mysql_request_hold(r, filled_bytes_max(p->current, r->input.len + p->current->long_bytes));
}

const char *mysql_prepared_db(const struct mysql_prepared *p)
{
    return p->current->is_use ? NULL : p->current->db;
}

static void fill(struct mysql_statement *s, struct mysql_request *r)
{
    struct cursor in;

    cursor_init(&in, r->input.data, r->input.len);
    /* The id, flags and iteration count. A client that asks for a cursor also accepts a plain result. */
    cursor_bytes(&in, 4 + 1 + 4);
    const struct slice nulls = cursor_bytes(&in, (s->parameter_count + 7) / 8);
    if (s->parameter_count > 0 && cursor_u8(&in) != 0) {
        for (uint32_t i = 0; i < s->parameter_count; i++)
            s->parameters[i].type = cursor_u16le(&in);
        s->has_types = in.err == 0;
    }
    for (uint32_t i = 0; i < s->parameter_count && in.err == 0; i++) {
        const struct parameter *parameter = &s->parameters[i];
        const bool keeps_type = parameter->place == PLACE_COLUMN;

        append_before(s, i, &r->text);
        if (parameter->has_long_data)
            mysql_parameter_print_bytes(buf_slice(&parameter->long_data), parameter->type,
                                        keeps_type, &r->text);
        else if (nulls.data[i / 8] >> i % 8 & 1)
            buf_append_str(&r->text, "NULL");
        else if (s->has_types)
            mysql_parameter_print(&in, parameter->type, keeps_type, &r->text);
        else
            cursor_fail(&in, TG_CORRUPT);
    }
    append_before(s, s->parameter_count, &r->text);
    if (in.err != 0)
        mysql_request_fail(r, ER_WRONG_ARGUMENTS,
                           "Incorrect arguments to COM_STMT_EXECUTE: the packet does not have "
                           "valid types and values for %u parameters",
                           s->parameter_count);
    if (r->text.err != 0)
        fail_memory(r);
}

void mysql_prepared_fill(struct mysql_prepared *p, struct mysql_request *r)
{
    struct mysql_statement *s = p->current;

    if (s == NULL)
        return;
    if (s->long_error == ER_OUT_OF_RESOURCES)
        fail_memory(r);
    else if (s->long_error != 0)
        mysql_request_fail(r, s->long_error,
                           "COM_STMT_SEND_LONG_DATA named no parameter of the statement, or sent "
                           "more than 'max_allowed_packet' bytes");
    if (r->code == 0)
        fill(s, r);
    drop_long_data(p, s);
}

/* ---- Other commands ---- */

static void add_long_data(struct mysql_prepared *p, struct mysql_statement *s, struct cursor *in)
{
    const uint16_t index = cursor_u16le(in);
    const struct slice bytes = cursor_bytes(in, cursor_left(in));
    enum mysql_error error = 0;

    if (s->long_error != 0)
        return;
    if (in->err != 0 || index >= s->parameter_count) {
        error = ER_WRONG_ARGUMENTS;
    } else if (s->long_bytes + bytes.len > LONG_BYTES_MAX) {
        error = ER_PACKET_TOO_LARGE;
    } else if (!charge(p, bytes.len)) {
        error = ER_OUT_OF_RESOURCES;
    } else {
        struct parameter *parameter = &s->parameters[index];

        s->long_bytes += bytes.len;
        s->has_long_data = parameter->has_long_data = true;
        buf_append(&parameter->long_data, bytes.data, bytes.len);
        error = parameter->long_data.err != 0 ? ER_OUT_OF_RESOURCES : 0;
    }
    if (error != 0)
        drop_long_data(p, s);
    s->long_error = error;
}

void mysql_prepared_command(struct mysql_prepared *p, enum mysql_command command,
                            struct slice argument, struct mysql_status status,
                            struct mysql_writer *out)
{
    struct cursor in;
    char message[128];

    cursor_init(&in, argument.data, argument.len);
    const uint32_t id = cursor_u32le(&in);
    struct mysql_statement *s = find(p, id);

    if (command == MYSQL_COM_STMT_CLOSE) {
        remove_statement(p, s);
    } else if (command == MYSQL_COM_STMT_SEND_LONG_DATA) {
        if (s != NULL)
            add_long_data(p, s, &in);
    } else if (s == NULL) {
        snprintf(message, sizeof message, UNKNOWN_STATEMENT, id);
        mysql_write_error(out, ER_UNKNOWN_STMT_HANDLER, message);
    } else if (command == MYSQL_COM_STMT_RESET) {
        drop_long_data(p, s);
        mysql_write_ok(out, status, 0, "");
    } else {
        mysql_write_error(out, ER_STMT_HAS_NO_OPEN_CURSOR,
                          "The statement has no open cursor; its execution returned all rows");
    }
}
