/* SPDX-License-Identifier: Apache-2.0 */
/* The leader does not get the session's sql_mode, and stored expressions do not record it. A 0.1.0 node
 * reads || as OR, skips versioned comments and ignores sql_safe_updates. */
#include "coordinator/statement/session_call.h"

#include <string.h>

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/variables.h"

enum { LEXED_BYTES_MAX = 65536 }; /* on the event loop */

bool session_call_runs(const struct session_statement *statement)
{
    return statement->kind == STATEMENT_NO_EFFECT || statement->kind == STATEMENT_SHOW_VARIABLES ||
           statement->kind == STATEMENT_SHOW_STATUS || statement->kind == STATEMENT_SHOW_WARNINGS;
}

struct buf session_call_run(const struct sql_session *session,
                            const struct session_statement *statement)
{
    struct result result = {0};

    if (statement->kind == STATEMENT_SHOW_VARIABLES)
        variables_show(session, statement->pattern, statement->is_global, &result);
    else if (statement->kind == STATEMENT_SHOW_STATUS)
        variables_show_status(session, statement->pattern, &result);
    else if (statement->kind == STATEMENT_SHOW_WARNINGS) /* a MySQL connection shows its own */
        warnings_show(&(struct warnings){0}, &statement->warnings, &result);
    else
        result_begin(&result, NULL, 0);
    return result.bytes;
}

static bool contains(struct slice text, const char *part)
{
    return text.len > 0 && memmem(text.data, text.len, part, strlen(part)) != NULL;
}

/* Whether the text has the operator ||. If it is long, a string with those characters counts too. */
static bool has_pipes(struct slice text)
{
    struct sql_lexer lexer;
    bool found = false;

    if (!contains(text, "||") || text.len > LEXED_BYTES_MAX)
        return contains(text, "||");
    sql_lexer_open(&lexer, (const char *)text.data, text.len, NULL);
    while (lexer.token.kind != SQL_END && !found) {
        const char *at = lexer.token.at;

        lexer.token.has_nul = false;
        if (sql_lexer_take(&lexer, "|"))
            found = lexer.token.at == at + 1 && sql_lexer_is(&lexer, "|");
        else
            sql_lexer_step(&lexer);
    }
    sql_lexer_close(&lexer);
    return found;
}

static void blank(struct buf *text, size_t from, size_t to)
{
    for (; from < to; from++)
        text->data[from] = text->data[from] == '\n' ? '\n' : ' ';
}

/* Replaces the marks of the comments to be executed with spaces, so that every node executes their text.
 * SQL_NO_CACHE has no effect, and 0.1.0 does not know it. */
static int unwrap_versioned_comments(struct buf *text, struct tg_errmsg *msg)
{
    struct sql_lexer lexer;

    if (!contains(buf_slice(text), "/*!") && !contains(buf_slice(text), "/*M!"))
        return 0;
    sql_lexer_open(&lexer, (const char *)text->data, text->len, msg);
    lexer.quoted_max = text->len;
    for (size_t end = 0, marks = 0; lexer.err == 0; sql_lexer_step(&lexer)) {
        const size_t start = (size_t)(lexer.token.at - lexer.text);

        if (lexer.versioned_marks != marks)
            blank(text, end, start);
        if (lexer.token.kind == SQL_END)
            break;
        marks = lexer.versioned_marks;
        end = start + lexer.token.raw_len;
        if (marks % 2 == 1 && sql_lexer_is(&lexer, "SQL_NO_CACHE"))
            blank(text, start, end);
        lexer.token.has_nul = false;
    }
    sql_lexer_close(&lexer);
    return lexer.err;
}

int session_call_check(const struct sql_session *session, const struct session_statement *statement,
                       struct buf *text, const struct state *state, int parse_err,
                       struct tg_errmsg *msg)
{
    const bool is_for_leader =
        statement->kind == STATEMENT_DDL || statement->kind == STATEMENT_OPERATION;
    const bool is_old = state->feature_level < 2;

    if (parse_err != 0 && (session_call_runs(statement) || parse_err == TG_UNSUPPORTED))
        return parse_err;
    if (session_call_runs(statement))
        return 0;
    if ((is_for_leader || is_old) && variables_has_mode(session, "PIPES_AS_CONCAT") &&
        has_pipes(buf_slice(text)))
        return is_for_leader ? tg_fail(msg, TG_UNSUPPORTED,
                                       "PIPES_AS_CONCAT does not apply to this statement; write "
                                       "concat() or OR instead of ||")
                             : state_require_level(state, 2, "|| as concatenation", msg);
    if (is_old && statement->kind == STATEMENT_DML_WRITE &&
        variables_number(session, "sql_safe_updates") != 0)
        return state_require_level(state, 2, "sql_safe_updates", msg);
    return is_old && statement->new_feature == NULL ? unwrap_versioned_comments(text, msg) : 0;
}
