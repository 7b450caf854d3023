/* SPDX-License-Identifier: Apache-2.0 */
/* Matches all rows together, so that each token is read once. */
#include "sql/parser/statement_form.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "sql/parser/statement.h"

static const struct statement_form forms[] = {
#define FORM(words, ...) {.keywords = words, .line = __LINE__, __VA_ARGS__},
#include "sql/parser/statement_list.h"
};

enum { FORM_COUNT = sizeof forms / sizeof forms[0] };

/* A row of either list that matches the tokens so far. */
struct candidate {
    const char *rest; /* of its keywords */
    const struct statement_form *form;
    const struct operation *op;
};

bool statement_word_matches(const struct sql_lexer *lexer, const char *words)
{
    const struct sql_token *token = &lexer->token;

    for (size_t len; token->kind == SQL_WORD || token->kind == SQL_SYMBOL; words += len + 1) {
        len = strcspn(words, " |]");
        if (len == token->len && strncasecmp(words, token->text, len) == 0)
            return true;
        if (words[len] != '|')
            break;
    }
    return false;
}

static const char *next_word(const char *words)
{
    words = strchrnul(words, ' ');
    return words + (*words == ' ');
}

/* Keeps the candidates that go on with the token, and returns their number. If that is 0, the list
 * is unchanged. */
static size_t advance(const struct sql_lexer *lexer, struct candidate *list, size_t count)
{
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        const char *word = list[i].rest;

        while (*word == '[' && !statement_word_matches(lexer, ++word))
            word = next_word(word);
        if (statement_word_matches(lexer, word))
            list[kept++] = (struct candidate){next_word(word), list[i].form, list[i].op};
    }
    return kept;
}

static void fail_with_hint(struct sql_lexer *lexer, const struct candidate *list, size_t count)
{
    char hint[TG_ERRMSG_MAX] = "one of ", word[NAME_BYTES];

    for (const struct candidate *c = list; c < list + count; c++) {
        const char *next = c->rest;

        while (*next == '[')
            next = next_word(next);
        snprintf(word, sizeof word, " %.*s, ", (int)strcspn(next, " |"), next);
        if (*next != '\0' && strstr(hint, word) == NULL)
            snprintf(hint + strlen(hint), sizeof hint - strlen(hint), "%s", word + 1);
    }
    hint[strlen(hint) - strlen(", ")] = '\0';
    sql_lexer_fail(lexer, strchr(hint, ',') != NULL ? hint : hint + strlen("one of "));
}

static struct statement_form form_of_operation(const struct operation *op)
{
    struct statement_form form = {.keywords = op->sql.keywords,
                                  .kind = STATEMENT_OPERATION,
                                  .lookups = op->sql.lookups,
                                  .op = op};

    if (op->method != NULL && strcmp(op->method, "GET") != 0)
        form.effect = op->writes_rows ? STATEMENT_WRITES_ROWS : STATEMENT_CHANGES;
    for (const struct op_parameter *p = op->parameters; p->name != NULL; p++)
        form.truncates |= strcmp(p->name, "limit") == 0;
    return form;
}

bool statement_form_find(struct sql_lexer *lexer, struct statement_form *form)
{
    struct candidate list[FORM_COUNT + QUERY_KIND_END];
    struct sql_lexer last = *lexer; /* at the last keyword of `form` */
    size_t count = 0;
    bool is_full = false;

    *form = (struct statement_form){.kind = STATEMENT_LEADER, .effect = STATEMENT_CHANGES};
    for (; count < FORM_COUNT; count++)
        list[count] = (struct candidate){forms[count].keywords, &forms[count], NULL};
    for (const struct operation *op = op_table; op->kind != 0; op++)
        if (op->sql.keywords != NULL)
            list[count++] = (struct candidate){op->sql.keywords, NULL, op};
    for (size_t kept; (kept = advance(lexer, list, count)) > 0; sql_lexer_step(lexer)) {
        count = kept;
        is_full |= statement_word_matches(lexer, "FULL|ALL|GLOBAL");
        for (const struct candidate *c = list; c < list + count; c++)
            if (*c->rest == '\0') {
                *form = c->op != NULL ? form_of_operation(c->op) : *c->form;
                form->is_full = is_full;
                last = *lexer;
            }
    }
    if (form->keywords != NULL && form->unsupported == NULL) {
        *lexer = last;
        sql_lexer_step(lexer);
        return true;
    }
    if (form->unsupported != NULL)
        sql_lexer_reject(lexer, form->keywords, form->unsupported);
    if (count > FORM_COUNT) { /* not even the first word matches */
        sql_lexer_reject(lexer, "the statement", (const char *const[]){"EXPLAIN", "BACKUP", NULL});
        sql_lexer_fail(lexer, "a statement such as SELECT, CREATE or SHOW");
    }
    fail_with_hint(lexer, list, count);
    return false;
}
