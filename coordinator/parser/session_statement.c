/* SPDX-License-Identifier: Apache-2.0 */
/* The table of leading keywords, and the parsers of SET, USE, KILL, transaction control, and SHOW
 * PROCESSLIST, VARIABLES and WARNINGS. */
#include "coordinator/parser/session_statement.h"

#include <stdio.h>
#include <string.h>

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl_user.h"
#include "coordinator/parser/op_statement.h"
#include "coordinator/parser/variables.h"

/* ---- SET ---- */

static bool at_end(const struct sql_lexer *lexer)
{
    return lexer->token.kind == SQL_END || sql_lexer_is(lexer, ";");
}

/* The value is an expression, or a word if `quote` is set. */
struct value {
    struct slice text;
    bool quote;
};

static struct value word(const char *text)
{
    return (struct value){slice_str(text), true};
}

static void assign(struct sql_lexer *lexer, struct session_statement *out, const char *name,
                   struct value value)
{
    if (out->name_count == SESSION_ASSIGNMENTS_MAX)
        sql_lexer_fail_at(lexer, TG_INVALID, "SET has more than %d assignments; split it",
                          SESSION_ASSIGNMENTS_MAX);
    if (lexer->err != 0)
        return;
    buf_append_str(&out->select, out->name_count == 0 ? "SELECT " : ", ");
    buf_append_str(&out->select, value.quote ? "'" : "(");
    buf_append(&out->select, value.text.data, value.text.len);
    buf_append_str(&out->select, value.quote ? "'" : ")");
    snprintf(out->names[out->name_count++], NAME_BYTES, "%s", name);
}

/* As in MySQL, a single word such as ON or utf8 stands for itself. */
static struct value parse_value(struct sql_lexer *lexer, const char *name)
{
    struct sql_token first = lexer->token;
    bool is_word = first.kind == SQL_WORD && !sql_lexer_is(lexer, "NULL");
    size_t len = 0;
    int depth = 0;

    if (sql_lexer_take(lexer, "DEFAULT"))
        return word(variables_default(name));
    while (lexer->err == 0 && !at_end(lexer)) {
        if (depth == 0 && (sql_lexer_is(lexer, ",") || sql_lexer_is(lexer, ")") ||
                           sql_lexer_is(lexer, "COLLATE")))
            break;
        depth += sql_lexer_is(lexer, "(") - sql_lexer_is(lexer, ")");
        len = (size_t)(lexer->token.at - first.at) + lexer->token.raw_len;
        sql_lexer_step(lexer);
    }
    if (len == 0)
        sql_lexer_fail(lexer, "a value");
    return (struct value){slice_of(first.at, len), is_word && len == first.raw_len};
}

static void parse_names(struct sql_lexer *lexer, struct session_statement *out)
{
    struct value charset = parse_value(lexer, "character_set_client");

    assign(lexer, out, "character_set_client", charset);
    assign(lexer, out, "character_set_connection", charset);
    assign(lexer, out, "character_set_results", charset);
    if (sql_lexer_take(lexer, "COLLATE"))
        assign(lexer, out, "collation_connection", parse_value(lexer, "collation_connection"));
}

/* ISOLATION LEVEL level | READ ONLY | READ WRITE */
static void parse_characteristic(struct sql_lexer *lexer, struct session_statement *out,
                                 bool for_session)
{
    if (sql_lexer_take(lexer, "ISOLATION")) {
        sql_lexer_expect(lexer, "LEVEL");
        sql_lexer_reject(lexer, "the isolation level",
                         (const char *const[]){"REPEATABLE READ", "SERIALIZABLE", NULL});
        sql_lexer_expect(lexer, "READ");
        if (!sql_lexer_take(lexer, "UNCOMMITTED"))
            sql_lexer_expect(lexer, "COMMITTED");
        assign(lexer, out, "transaction_isolation", word("READ-COMMITTED"));
        return;
    }
    sql_lexer_expect(lexer, "READ");
    if (!for_session)
        sql_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "the access mode of one transaction cannot be set; use SET SESSION TRANSACTION");
    bool read_only = sql_lexer_take(lexer, "ONLY");
    if (!read_only)
        sql_lexer_expect(lexer, "WRITE");
    assign(lexer, out, "transaction_read_only", word(read_only ? "ON" : "OFF"));
}

static bool take_session(struct sql_lexer *lexer)
{
    return sql_lexer_take(lexer, "SESSION") || sql_lexer_take(lexer, "LOCAL");
}

/* [@@[SESSION.]]name [:]= value */
static void parse_variable(struct sql_lexer *lexer, struct session_statement *out)
{
    char name[NAME_BYTES];

    if (sql_lexer_take(lexer, "@") && !sql_lexer_take(lexer, "@"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "user variables are not supported");
    if (sql_lexer_is(lexer, "GLOBAL")) {
        if (out->name_count > 0)
            sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "SET GLOBAL must be a statement of its own");
        else
            out->kind = STATEMENT_DDL; /* for the leader */
        return;
    }
    sql_lexer_reject(lexer, "SET", (const char *const[]){"PERSIST", NULL});
    if (take_session(lexer))
        sql_lexer_expect(lexer, ".");
    if (sql_lexer_name(lexer, "a variable", name, sizeof name) != 0)
        return;
    if (variables_default(name) == NULL) {
        sql_lexer_fail_at(lexer, TG_INVALID, "unknown variable '%s'; see SHOW VARIABLES", name);
        return;
    }
    sql_lexer_take(lexer, ":");
    sql_lexer_expect(lexer, "=");
    assign(lexer, out, name, parse_value(lexer, name));
}

static void parse_set(struct sql_lexer *lexer, struct session_statement *out)
{
    if (sql_lexer_is(lexer, "PASSWORD")) {
        out->kind = STATEMENT_DDL;
        return;
    }
    if (lexer->len > SESSION_SET_BYTES_MAX)
        sql_lexer_fail_at(lexer, TG_INVALID, "SET is longer than %d bytes", SESSION_SET_BYTES_MAX);
    do {
        bool for_session = take_session(lexer);

        if (sql_lexer_take(lexer, "TRANSACTION")) {
            do
                parse_characteristic(lexer, out, for_session);
            while (sql_lexer_take(lexer, ","));
        } else if (sql_lexer_take(lexer, "NAMES") || sql_lexer_take(lexer, "CHARSET") ||
                   (sql_lexer_take(lexer, "CHARACTER") && sql_lexer_expect(lexer, "SET") == 0)) {
            parse_names(lexer, out);
        } else {
            parse_variable(lexer, out);
        }
    } while (sql_lexer_take(lexer, ","));
    if (out->select.err != 0)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
}

/* ---- Other statements ---- */

static void parse_use(struct sql_lexer *lexer, struct session_statement *out)
{
    sql_lexer_name(lexer, "a database name", out->db, sizeof out->db);
}

static void parse_work(struct sql_lexer *lexer, struct session_statement *out)
{
    (void)out;
    sql_lexer_take(lexer, "WORK");
}

static void parse_start(struct sql_lexer *lexer, struct session_statement *out)
{
    (void)out;
    sql_lexer_expect(lexer, "TRANSACTION");
    sql_lexer_reject(lexer, "START TRANSACTION",
                     (const char *const[]){"WITH CONSISTENT SNAPSHOT", NULL});
    if (sql_lexer_take(lexer, "READ"))
        sql_lexer_expect(lexer, "ONLY");
}

static void parse_kill(struct sql_lexer *lexer, struct session_statement *out)
{
    if (sql_lexer_take(lexer, "QUERY"))
        out->kind = STATEMENT_KILL_QUERY;
    else
        sql_lexer_take(lexer, "CONNECTION");
    if (sql_lexer_take(lexer, "USER"))
        ddl_parse_user_name(lexer, out->user);
    else
        sql_lexer_uint(lexer, "an id from SHOW PROCESSLIST", UINT64_MAX, &out->id);
}

static void parse_show(struct sql_lexer *lexer, struct session_statement *out)
{
    out->is_global = sql_lexer_take(lexer, "GLOBAL");
    if (!out->is_global && !sql_lexer_take(lexer, "FULL"))
        take_session(lexer);
    if (sql_lexer_take(lexer, "PROCESSLIST")) {
        out->kind = STATEMENT_SHOW_PROCESSLIST;
    } else if (sql_lexer_take(lexer, "WARNINGS")) {
        out->kind = STATEMENT_SHOW_WARNINGS;
    } else if (sql_lexer_take(lexer, "VARIABLES")) {
        out->kind = STATEMENT_SHOW_VARIABLES;
        strcpy(out->pattern, "%");
        if (sql_lexer_take(lexer, "LIKE"))
            ddl_parse_string(lexer, out->pattern, sizeof out->pattern);
    }
}

/* A parser may change the kind. What remains STATEMENT_DDL is an operation if its row's keywords match. */
static const struct form {
    const char *first; /* NULL for any other */
    enum session_statement_kind kind;
    enum statement_effect effect;
    void (*parse)(struct sql_lexer *lexer, struct session_statement *out);
} forms[] = {
    {"SELECT", STATEMENT_SELECT, STATEMENT_READS, NULL},
    {"(", STATEMENT_SELECT, STATEMENT_READS, NULL},
    {"WITH", STATEMENT_SELECT, STATEMENT_READS, NULL},
    {"INSERT", STATEMENT_INSERT_OR_DELETE, STATEMENT_WRITES_ROWS, NULL},
    {"DELETE", STATEMENT_INSERT_OR_DELETE, STATEMENT_WRITES_ROWS, NULL},
    {"SET", STATEMENT_SET, STATEMENT_READS, parse_set},
    {"USE", STATEMENT_USE, STATEMENT_READS, parse_use},
    {"BEGIN", STATEMENT_BEGIN, STATEMENT_READS, parse_work},
    {"START", STATEMENT_BEGIN, STATEMENT_READS, parse_start},
    {"COMMIT", STATEMENT_COMMIT, STATEMENT_READS, parse_work},
    {"ROLLBACK", STATEMENT_ROLLBACK, STATEMENT_READS, parse_work},
    {"KILL", STATEMENT_KILL_CONNECTION, STATEMENT_READS, parse_kill},
    {"SHOW", STATEMENT_DDL, STATEMENT_READS, parse_show},
    {"DESC", STATEMENT_DDL, STATEMENT_READS, NULL},
    {"DESCRIBE", STATEMENT_DDL, STATEMENT_READS, NULL},
    {"LOAD", STATEMENT_DDL, STATEMENT_WRITES_ROWS, NULL},
    {NULL, STATEMENT_DDL, STATEMENT_CHANGES, NULL},
};

static int parse_statement(struct sql_lexer *lexer, struct session_statement *out)
{
    const struct form *form = forms;

    while (form->first != NULL && !sql_lexer_is(lexer, form->first))
        form++;
    out->kind = form->kind;
    out->effect = form->effect;
    if (form->parse != NULL) {
        sql_lexer_step(lexer);
        form->parse(lexer, out);
        if (out->kind != STATEMENT_DDL)
            return ddl_parse_end(lexer);
    }
    if (form->kind == STATEMENT_SET) /* GLOBAL or PASSWORD */
        out->effect = STATEMENT_CHANGES;
    if (out->kind == STATEMENT_DDL &&
        op_statement_find(slice_of(lexer->text, lexer->len), &out->op) != 0)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    if (out->op != NULL) {
        out->kind = STATEMENT_OPERATION;
        out->effect = out->op->writes_rows ? STATEMENT_WRITES_ROWS : out->effect;
    }
    return lexer->err;
}

int session_statement_parse(struct slice text, struct session_statement *statement,
                            struct tg_errmsg *msg)
{
    struct sql_lexer lexer;
    int err = sql_lexer_open(&lexer, text.len > 0 ? (const char *)text.data : "", text.len, msg);

    memset(statement, 0, sizeof *statement);
    if (err == 0 && !at_end(&lexer))
        err = parse_statement(&lexer, statement);
    sql_lexer_close(&lexer);
    return err;
}
