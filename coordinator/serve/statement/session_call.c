/* SPDX-License-Identifier: Apache-2.0 */
/* The leader does not get the session's sql_mode, and stored expressions do not record it. */
#include "coordinator/serve/statement/session_call.h"

#include <string.h>

#include "sql/expr/sql_lexer.h"
#include "sql/parser/variables.h"

enum { LEXED_BYTES_MAX = 65536 }; /* on the event loop */

bool session_call_runs(const struct session_statement *statement)
{
    return statement->kind == STATEMENT_NO_EFFECT || statement->kind == STATEMENT_SHOW_VARIABLES ||
           statement->kind == STATEMENT_SHOW_STATUS || statement->kind == STATEMENT_SHOW_WARNINGS;
}

struct buf session_call_run(const struct sql_session *session, const struct warnings *warnings,
                            const struct session_statement *statement)
{
    struct result result = {0};

    if (statement->kind == STATEMENT_SHOW_VARIABLES)
        variables_show(session, statement->pattern, statement->form.is_full, &result);
    else if (statement->kind == STATEMENT_SHOW_STATUS)
        variables_show_status(session, statement->pattern, &result);
    else if (statement->kind == STATEMENT_SHOW_WARNINGS)
        warnings_show(warnings != NULL ? warnings : &(struct warnings){0}, statement->only_errors,
                      statement->only_count, &result);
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

int session_call_check(const struct sql_session *session, const struct session_statement *statement,
                       struct slice text, struct tg_errmsg *msg)
{
    const bool is_for_leader =
        statement->kind == STATEMENT_LEADER || statement->kind == STATEMENT_OPERATION;

    if (is_for_leader && variables_has_mode(session, "PIPES_AS_CONCAT") && has_pipes(text))
        return tg_fail(msg, TG_UNSUPPORTED,
                       "PIPES_AS_CONCAT does not apply to this statement; write concat() or OR "
                       "instead of ||");
    return 0;
}
