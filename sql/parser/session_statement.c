/* SPDX-License-Identifier: Apache-2.0 */
/* The parsers of the SESSION rows of statement_list.h. */
#include "sql/parser/session_statement.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "sql/expr/sql_parse.h"
#include "sql/parser/statement_user.h"
#include "sql/parser/variables.h"

enum { LEADING_BYTES = 64 * 1024 /* in which a long statement must show its kind */ };

/* ---- SET ---- */

static bool at_end(const struct sql_lexer *lexer)
{
    return lexer->token.kind == SQL_END || sql_lexer_is(lexer, ";");
}

/* Starts the next column of the SELECT. */
static void add_name(struct sql_lexer *lexer, struct session_statement *out, const char *name)
{
    if (out->name_count == SESSION_ASSIGNMENTS_MAX)
        sql_lexer_fail_at(lexer, TG_INVALID, "SET has more than %d assignments; split it",
                          SESSION_ASSIGNMENTS_MAX);
    if (lexer->err != 0)
        return;
    buf_append_str(&out->select, out->name_count == 0 ? "SELECT " : ", ");
    snprintf(out->names[out->name_count++], NAME_BYTES, "%s", name);
}

/* The value must need no escaping between quotes. */
static void assign(struct sql_lexer *lexer, struct session_statement *out, const char *name,
                   struct slice value)
{
    add_name(lexer, out, name);
    buf_printf(&out->select, "'%.*s'", (int)value.len, (const char *)value.data);
}

/* Consumes a token and appends it without the comments around it, which may be halves of versioned ones. */
static void copy_token(struct sql_lexer *lexer, struct buf *out)
{
    const char *end = lexer->token.at + lexer->token.raw_len;

    buf_append(out, lexer->token.at, lexer->token.raw_len);
    lexer->token.has_nul = false;
    sql_lexer_step(lexer);
    if (lexer->token.at != end)
        buf_append_u8(out, ' ');
}

/* Up to the comma or parenthesis that ends it. */
static void copy_expression(struct sql_lexer *lexer, struct buf *out)
{
    int depth = 0;

    while (lexer->err == 0 && !at_end(lexer) &&
           (depth > 0 || !(sql_lexer_is(lexer, ",") || sql_lexer_is(lexer, ")")))) {
        depth += sql_lexer_is(lexer, "(") - sql_lexer_is(lexer, ")");
        copy_token(lexer, out);
    }
    if (out->len == 0)
        sql_lexer_fail(lexer, "a value");
}

/* As in MySQL, a single word such as ON or utf8 stands for itself, except for a user variable. */
static void parse_value(struct sql_lexer *lexer, struct session_statement *out, const char *name)
{
    const bool is_system = variables_default(name) != NULL;
    const struct sql_token first = lexer->token;
    const bool is_word = is_system && first.kind == SQL_WORD && !sql_lexer_is(lexer, "NULL");
    struct buf value = BUF_INIT;

    if (is_system && sql_lexer_take(lexer, "DEFAULT")) {
        assign(lexer, out, name, slice_str(variables_default(name)));
        return;
    }
    copy_expression(lexer, &value);
    if (value.err != 0)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    if (is_word && value.len <= first.raw_len + 1) {
        assign(lexer, out, name, slice_of(first.at, first.raw_len));
    } else {
        add_name(lexer, out, name);
        buf_append_u8(&out->select, '(');
        buf_append(&out->select, value.data, value.len);
        buf_append_u8(&out->select, ')');
    }
    buf_close(&value);
}

/* The name of a character set or collation, in lower case. */
static void parse_charset(struct sql_lexer *lexer, const char *variable, char name[NAME_BYTES])
{
    if (sql_lexer_take(lexer, "DEFAULT"))
        snprintf(name, NAME_BYTES, "%s", variables_default(variable));
    else if (lexer->token.kind == SQL_STRING)
        statement_parse_string(lexer, name, NAME_BYTES);
    else
        sql_lexer_name(lexer, "a character set or collation", name, NAME_BYTES);
    for (char *c = name; *c != '\0'; c++) /* it goes between quotes */
        *c = isalnum((unsigned char)*c) || *c == '_' ? (char)tolower((unsigned char)*c) : '?';
}

/* NAMES charset [COLLATE collation] | CHARACTER SET charset */
static void parse_names(struct sql_lexer *lexer, struct session_statement *out)
{
    char charset[NAME_BYTES] = "", collation[NAME_BYTES] = "utf8mb4_bin";

    parse_charset(lexer, "character_set_client", charset);
    if (sql_lexer_take(lexer, "COLLATE"))
        parse_charset(lexer, "collation_connection", collation);
    assign(lexer, out, "character_set_client", slice_str(charset));
    assign(lexer, out, "character_set_results", slice_str(charset));
    assign(lexer, out, "character_set_connection",
           slice_str(strcmp(charset, "binary") != 0 ? charset : "utf8mb4"));
    assign(lexer, out, "collation_connection", slice_str(collation));
}

static void parse_characteristics(struct sql_lexer *lexer, struct session_statement *out,
                                  bool for_session)
{
    struct transaction_mode *mode = &out->transaction.mode;

    if (out->name_count > 0)
        sql_lexer_fail_at(lexer, TG_SYNTAX, "SET TRANSACTION must be a statement of its own");
    transaction_mode_parse(lexer, mode);
    if (!for_session) {
        out->kind = STATEMENT_TRANSACTION;
        out->transaction.verb = TRANSACTION_SET_NEXT;
        return;
    }
    if (mode->isolation != NULL)
        assign(lexer, out, "transaction_isolation", slice_str(mode->isolation));
    if (mode->read_only != NULL)
        assign(lexer, out, "transaction_read_only", slice_str(mode->read_only));
}

static bool take_session(struct sql_lexer *lexer)
{
    return sql_lexer_take(lexer, "SESSION") || sql_lexer_take(lexer, "LOCAL");
}

/* [:]= value */
static void parse_assignment(struct sql_lexer *lexer, struct session_statement *out,
                             const char *name)
{
    sql_lexer_take(lexer, ":");
    sql_lexer_expect(lexer, "=");
    parse_value(lexer, out, name);
}

/* {@name | [@@[SESSION.]]name} [:]= value */
static void parse_variable(struct sql_lexer *lexer, struct session_statement *out)
{
    char name[NAME_BYTES];

    if (sql_lexer_take(lexer, "@") && !sql_lexer_take(lexer, "@")) {
        sql_user_variable_name(lexer, name, sizeof name);
        sql_lexer_step(lexer);
        parse_assignment(lexer, out, name);
        return;
    }
    if (sql_lexer_is(lexer, "GLOBAL"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "SET GLOBAL must be a statement of its own");
    sql_lexer_reject(lexer, "SET", (const char *const[]){"PERSIST", "STATEMENT", "ROLE", NULL});
    if (take_session(lexer))
        sql_lexer_expect(lexer, ".");
    if (sql_lexer_name(lexer, "a variable", name, sizeof name) != 0)
        return;
    if (variables_default(name) == NULL) {
        sql_lexer_fail_at(lexer, CAUSE_UNKNOWN_VARIABLE,
                          "unknown variable '%s'; see SHOW VARIABLES", name);
        return;
    }
    parse_assignment(lexer, out, name);
}

/* These statements are parsed on the event loop. */
static void check_length(struct sql_lexer *lexer)
{
    if (lexer->len > SESSION_SET_BYTES_MAX)
        sql_lexer_fail_at(lexer, TG_INVALID, "the statement is longer than %d bytes",
                          SESSION_SET_BYTES_MAX);
}

static void parse_set(struct sql_lexer *lexer, struct session_statement *out)
{
    check_length(lexer);
    do {
        bool for_session = take_session(lexer);

        if (sql_lexer_take(lexer, "TRANSACTION")) {
            parse_characteristics(lexer, out, for_session);
        } else if (sql_lexer_take(lexer, "NAMES") || sql_lexer_take(lexer, "CHARSET") ||
                   (sql_lexer_take(lexer, "CHARACTER") && sql_lexer_expect(lexer, "SET") == 0)) {
            parse_names(lexer, out);
        } else {
            parse_variable(lexer, out);
        }
    } while (sql_lexer_take(lexer, ","));
}

static void parse_do(struct sql_lexer *lexer, struct session_statement *out)
{
    check_length(lexer);
    do
        parse_value(lexer, out, "");
    while (sql_lexer_take(lexer, ","));
    out->name_count = 0;
}

/* ---- Other statements ---- */

/* Doris's own catalog is the only one. */
static void parse_switch(struct sql_lexer *lexer, struct session_statement *out)
{
    if (sql_lexer_name(lexer, "a catalog", out->db, sizeof out->db) == 0 &&
        strcasecmp(out->db, "internal") != 0)
        sql_lexer_fail_at(lexer, TG_NOT_FOUND, "unknown catalog '%s'; there is only internal",
                          out->db);
}

/* Nothing that these name is cached or buffered. */
static void parse_flush(struct sql_lexer *lexer, struct session_statement *out)
{
    char table[NAME_BYTES];

    check_length(lexer);
    if (!sql_lexer_take(lexer, "LOCAL"))
        sql_lexer_take(lexer, "NO_WRITE_TO_BINLOG");
    if (sql_lexer_take(lexer, "TABLES") || sql_lexer_take(lexer, "TABLE")) {
        for (bool more = !at_end(lexer) && !sql_lexer_is(lexer, "WITH"); more;
             more = sql_lexer_take(lexer, ","))
            statement_parse_table_name(lexer, out->db, table);
        sql_lexer_reject(lexer, "FLUSH TABLES",
                         (const char *const[]){"WITH READ LOCK", "FOR EXPORT", NULL});
    } else if (!sql_lexer_take(lexer, "PRIVILEGES") && !sql_lexer_take(lexer, "LOGS")) {
        sql_lexer_fail(lexer, "PRIVILEGES, TABLES or LOGS");
    }
}

static void parse_kill(struct sql_lexer *lexer, struct session_statement *out)
{
    if (sql_lexer_take(lexer, "QUERY"))
        out->kind = STATEMENT_KILL_QUERY;
    else
        sql_lexer_take(lexer, "CONNECTION");
    if (sql_lexer_take(lexer, "USER"))
        statement_parse_user_name(lexer, out->user);
    else
        sql_lexer_uint(lexer, "an id from SHOW PROCESSLIST", UINT64_MAX, &out->id);
}

static void parse_like(struct sql_lexer *lexer, struct session_statement *out)
{
    strcpy(out->pattern, "%");
    if (sql_lexer_take(lexer, "LIKE"))
        statement_parse_string(lexer, out->pattern, sizeof out->pattern);
}

/* Hints are comments, but Doris's SET_VAR(name = value, ...) could change the result. */
static void check_hint(struct sql_lexer *lexer, const char *text, size_t len)
{
    struct sql_lexer hint;

    sql_lexer_open(&hint, text, len, NULL);
    for (bool in_list = false; hint.token.kind != SQL_END; sql_lexer_step(&hint)) {
        const bool is_name = sql_lexer_take(&hint, "SET_VAR")
                                 ? sql_lexer_take(&hint, "(")
                                 : in_list && sql_lexer_take(&hint, ",");

        in_list = is_name || (in_list && !sql_lexer_is(&hint, ")"));
        if (is_name && !variables_is_unused(hint.token.text))
            sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                              "SET_VAR cannot set '%.64s'; use SET before the statement",
                              hint.token.text);
    }
    sql_lexer_close(&hint);
}

/* Finds the hints outside quotes and other comments. Reading all tokens would hold the loop. */
static void check_hints(struct sql_lexer *lexer)
{
    const char *text = lexer->text;
    const size_t len = memmem(text, lexer->len, "/*+", 3) != NULL ? lexer->len : 0;

    for (size_t at = 0, hint_bytes = 0; at + 3 < len && lexer->err == 0; at++) {
        const char c = text[at];

        if (c == '\'' || c == '"' || c == '`') {
            while (++at < len && text[at] != c)
                at += text[at] == '\\' && c != '`';
        } else if (c == '#' || (c == '-' && text[at + 1] == '-')) {
            while (at < len && text[at] != '\n')
                at++;
        } else if (c == '/' && text[at + 1] == '*' && text[at + 2] != '!') {
            const char *start = text + at + 2, *end = memmem(start, len - at - 2, "*/", 2);

            if (end == NULL)
                return;
            if (*start == '+' && (hint_bytes += (size_t)(end - start)) > SESSION_SET_BYTES_MAX)
                sql_lexer_fail_at(lexer, TG_TOO_LARGE,
                                  "the hints are longer than %d bytes; remove them",
                                  SESSION_SET_BYTES_MAX);
            else if (*start == '+')
                check_hint(lexer, start + 1, (size_t)(end - start) - 1);
            at = (size_t)(end - text) + 1;
        }
    }
}

/* Whether a SELECT follows the definition, within the part that the loop has time to read. */
static bool creates_from_query(struct sql_lexer *lexer)
{
    for (bool is_name = true; lexer->token.kind != SQL_END && lexer->next <= LEADING_BYTES;
         sql_lexer_step(lexer)) {
        if (!is_name && sql_lexer_is(lexer, "SELECT"))
            return true;
        is_name = sql_lexer_is(lexer, ".");
    }
    return false;
}

static int parse_statement(struct sql_lexer *lexer, struct session_statement *out)
{
    const struct statement_form *form = &out->form;
    const bool is_show = sql_lexer_is(lexer, "SHOW");

    check_hints(lexer);
    const bool is_known = statement_form_find(lexer, &out->form);
    out->kind = form->may_select && creates_from_query(lexer) ? STATEMENT_WRITE : form->kind;
    out->effect = form->effect;
    if (!is_known)
        return lexer->err;
    out->commits_first = form->effect != STATEMENT_READS && form->kind != STATEMENT_WRITE &&
                         !form->keeps_transaction;
    if (is_show && show_filter_find(slice_of(lexer->text, lexer->len), form, &out->filter) != 0)
        return sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    switch (form->line) {
#define SESSION(words, kind, parser) \
    case __LINE__:                   \
        (void)(parser);              \
        break;
#include "sql/parser/statement_list.h"
    default:
        if (form->kind != STATEMENT_TRANSACTION)
            return 0; /* its own parser reports any error after the keywords */
        transaction_statement_parse(lexer, form, &out->transaction);
    }
    if (out->select.err != 0)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    return lexer->token.at == lexer->text + out->filter.at ? lexer->err
                                                           : statement_parse_end(lexer);
}

/* Before the first token. */
static bool has_comment(const struct sql_lexer *lexer)
{
    const char *at = lexer->text;

    while (at < lexer->token.at && isspace((unsigned char)*at))
        at++;
    return at < lexer->token.at;
}

int session_statement_parse(struct slice text, struct session_statement *statement,
                            struct tg_errmsg *msg)
{
    static const char *const MAY_BE_LONG[] = {"SELECT",  "WITH",   "(",      "INSERT",
                                              "REPLACE", "UPDATE", "DELETE", NULL};
    struct sql_lexer lexer;
    const bool is_long = text.len > QUERY_TEXT_MAX;
    int err = sql_lexer_open(&lexer, text.len > 0 ? (const char *)text.data : "",
                             is_long ? LEADING_BYTES : text.len, msg);

    memset(statement, 0, sizeof *statement);
    if (is_long && (text.len > SQL_LONG_TEXT_MAX || !sql_lexer_is_any(&lexer, MAY_BE_LONG)))
        err = tg_fail(msg, CAUSE_PACKET_TOO_LARGE,
                      "the statement is longer than %d bytes; only SELECT, INSERT, REPLACE, "
                      "UPDATE and DELETE may be, up to 'max_allowed_packet' (%d bytes)",
                      QUERY_TEXT_MAX, SQL_LONG_TEXT_MAX);
    if (err == 0 && !at_end(&lexer))
        err = parse_statement(&lexer, statement);
    else if (err == 0 && has_comment(&lexer))
        statement->kind = STATEMENT_NO_EFFECT;
    sql_lexer_close(&lexer);
    return err;
}
