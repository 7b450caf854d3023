/* SPDX-License-Identifier: Apache-2.0 */
/* Only finds the filter; sql_call runs it as a SELECT. */
#include "sql/parser/show_statement.h"

#include <strings.h>

enum { HEAD_TOKENS_MAX = 64, CONDITION_TOKENS_MAX = 1024 };

static void parse_catalog(struct sql_lexer *lexer)
{
    if (lexer->token.kind == SQL_END || strcasecmp(lexer->token.text, "internal") != 0)
        sql_lexer_fail(lexer, "internal, which is the only catalog");
    sql_lexer_step(lexer);
}

int show_statement_parse(struct sql_lexer *lexer, struct statement *stmt)
{
    const struct show_form *form = stmt->show;

    stmt->kind = form->kind;
    if (form->kind == STATEMENT_SHOW_COLUMNS || form->kind == STATEMENT_SHOW_INDEX) {
        if (!sql_lexer_take(lexer, "IN"))
            sql_lexer_expect(lexer, "FROM");
        statement_parse_table_name(lexer, stmt->db, stmt->table);
    }
    if (form->kind != STATEMENT_SHOW_DATABASES || form->source == NULL)
        statement_parse_from(lexer, stmt);
    else if (sql_lexer_take(lexer, "FROM"))
        parse_catalog(lexer);
    if (sql_lexer_take(lexer, "LIKE")) {
        stmt->filter = STATEMENT_FILTER_LIKE;
        statement_parse_string(lexer, stmt->pattern, sizeof stmt->pattern);
    }
    return lexer->err;
}

static bool at_end_or(const struct sql_lexer *lexer, const char *words)
{
    return lexer->token.kind == SQL_END || sql_lexer_is(lexer, ";") ||
           statement_word_matches(lexer, words);
}

static struct show_filter filter_here(const struct sql_lexer *lexer)
{
    return (struct show_filter){(size_t)(lexer->token.at - lexer->text), sql_lexer_is(lexer, "AND"),
                                lexer->versioned_marks % 2 == 1};
}

/* name = literal | LABEL LIKE literal */
static bool take_lookup(struct sql_lexer *lexer, const char *names)
{
    const bool is_label = sql_lexer_is(lexer, "LABEL");

    if (names == NULL || !statement_word_matches(lexer, names))
        return false;
    sql_lexer_step(lexer);
    if (!(sql_lexer_take(lexer, "=") || (is_label && sql_lexer_take(lexer, "LIKE"))) ||
        (lexer->token.kind != SQL_STRING && lexer->token.kind != SQL_NUMBER))
        return false;
    sql_lexer_step(lexer);
    return at_end_or(lexer, "AND|ORDER|LIMIT");
}

/* Whether it is certain that no operator in the rest of the text binds more loosely than AND. */
static bool is_conjunction(struct sql_lexer *lexer)
{
    for (int i = 0, depth = 0; i < CONDITION_TOKENS_MAX && lexer->token.kind != SQL_END; i++) {
        if (depth == 0 && sql_lexer_is_any(lexer, (const char *const[]){"OR", "XOR", "|", NULL}))
            return false;
        depth += sql_lexer_is(lexer, "(") - sql_lexer_is(lexer, ")");
        sql_lexer_step(lexer);
    }
    return lexer->token.kind == SQL_END && lexer->err == 0;
}

/* After LIMIT: a positive number without an offset, which an operation takes as its page size. */
static bool take_page_size(struct sql_lexer *lexer)
{
    uint64_t rows = 0;

    return sql_lexer_uint(lexer, "", QUERY_ROWS_MAX, &rows) == 0 && rows > 0 &&
           !statement_word_matches(lexer, ",|OFFSET");
}

int show_filter_find(struct slice text, const struct statement_form *form, struct show_filter *out)
{
    struct sql_lexer lexer;
    bool is_name = false;

    sql_lexer_open(&lexer, (const char *)text.data, text.len, NULL);
    for (int i = 0; i < HEAD_TOKENS_MAX && out->at == 0 && lexer.token.kind != SQL_END; i++) {
        const struct show_filter here = filter_here(&lexer);
        const bool is_clause = !is_name && statement_word_matches(&lexer, "WHERE|ORDER|LIMIT");
        const bool is_where = sql_lexer_is(&lexer, "WHERE");
        const bool may_page = sql_lexer_is(&lexer, "LIMIT") && form->op != NULL && form->truncates;

        is_name = statement_word_matches(&lexer, "FROM|IN|FOR|BY|TABLE|.");
        sql_lexer_step(&lexer);
        if (!is_clause || at_end_or(&lexer, ".") || (may_page && take_page_size(&lexer)))
            continue;
        if (!is_where || !take_lookup(&lexer, form->lookups)) {
            *out = here;
        } else if (sql_lexer_is(&lexer, "AND")) {
            const struct show_filter rest = filter_here(&lexer);

            *out = is_conjunction(&lexer) ? rest : here;
        }
    }
    sql_lexer_close(&lexer);
    return lexer.err == TG_NOMEM ? TG_NOMEM : 0;
}
