/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the `sql` member of an operation's row. */
#include "sql/parser/op_statement.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

enum { KEYWORD_BYTES = 32 };

static bool are_keywords(const char *keywords, const char *words)
{
    return keywords != NULL && strcasecmp(keywords, words) == 0;
}

/* The handler checks the database, because the other front ends give it this text too. */
static void parse_new_name(struct sql_lexer *lexer, const struct op_parameter *p,
                           struct op_args *args)
{
    char db[NAME_BYTES] = "", name[NAME_BYTES] = "", text[2 * NAME_BYTES];
    struct tg_errmsg msg;

    if (statement_parse_table_name(lexer, db, name) != 0)
        return;
    snprintf(text, sizeof text, "%s%s%s", db, db[0] != '\0' ? "." : "", name);
    if (op_args_set(args, p, text, &msg) != 0)
        sql_lexer_fail_at(lexer, tg_cause(TG_INVALID, &msg), "%s", msg.text);
}

static void parse_value(struct sql_lexer *lexer, const struct op_parameter *p, struct op_args *args)
{
    const char *implied = p->type == OP_SWITCH ? "true" : p->implied;
    struct tg_errmsg msg;

    if (implied == NULL && (lexer->token.kind == SQL_END || lexer->token.kind == SQL_SYMBOL))
        sql_lexer_fail(lexer, "a name, number or string");
    else if (are_keywords(p->keyword, "AS") && lexer->token.kind != SQL_STRING)
        parse_new_name(lexer, p, args);
    else if (op_args_set(args, p, implied != NULL ? implied : lexer->token.text, &msg) != 0)
        sql_lexer_fail_at(lexer, tg_cause(TG_INVALID, &msg), "%s", msg.text);
    else if (implied == NULL)
        sql_lexer_step(lexer);
}

static void parse_optional(struct sql_lexer *lexer, const struct op_parameter *p,
                           struct op_args *args)
{
    if (are_keywords(p->keyword, "IF NOT EXISTS") ? statement_take_if_exists(lexer, true)
        : p->keyword != NULL                      ? sql_lexer_take(lexer, p->keyword)
                                                  : lexer->token.kind == SQL_NUMBER)
        parse_value(lexer, p, args);
}

static void parse_pattern(struct sql_lexer *lexer, const char *pattern, char db[NAME_BYTES],
                          char table[NAME_BYTES], struct op_args *args)
{
    for (size_t len; *pattern != '\0'; pattern += len + (pattern[len] == ' ')) {
        char word[KEYWORD_BYTES];

        len = strcspn(pattern, " ");
        snprintf(word, sizeof word, "%.*s", (int)len, pattern);
        if (strcmp(word, "{table}") == 0)
            statement_parse_table_name(lexer, db, table);
        else if (strcmp(word, "{db}") == 0)
            statement_parse_database_name(lexer, db);
        else if (word[0] == '{')
            parse_value(lexer, op_parameter(args->op, slice_of(pattern + 1, len - 2)), args);
        else if (word[0] == '[')
            parse_optional(lexer, op_parameter(args->op, slice_of(pattern + 1, len - 2)), args);
        else
            sql_lexer_expect(lexer, word);
    }
}

static void parse_option(struct sql_lexer *lexer, struct op_args *args)
{
    char expected[(OP_PARAMETERS_MAX + 1) * (KEYWORD_BYTES + 2)] = "";

    for (const struct op_parameter *p = args->op->parameters; p->name != NULL; p++) {
        if (p->keyword == NULL)
            continue;
        if (sql_lexer_take(lexer, p->keyword)) {
            /* As in FOR VERSION AS OF. */
            if (p->type != OP_SWITCH && p->implied == NULL && !sql_lexer_take(lexer, "=") &&
                sql_lexer_take(lexer, "AS"))
                sql_lexer_expect(lexer, "OF");
            parse_value(lexer, p, args);
            return;
        }
        strcat(strcat(expected, expected[0] != '\0' ? ", " : ""), p->keyword);
    }
    strcat(strcat(expected, expected[0] != '\0' ? " or " : ""), "the end of the statement");
    sql_lexer_fail(lexer, expected);
}

int op_statement_parse(struct slice text, const struct operation *op, char db[NAME_BYTES],
                       char table[NAME_BYTES], struct op_args *args, struct tg_errmsg *msg)
{
    struct sql_lexer lexer;
    int err = sql_lexer_open(&lexer, (const char *)text.data, text.len, msg);

    op_args_init(args, op, OP_SQL);
    if (err == 0) {
        for (const char *word = op->sql.keywords; word != NULL; word = strchr(word + 1, ' '))
            sql_lexer_step(&lexer);
        parse_pattern(&lexer, op->sql.operands, db, table, args);
        if (op->parameters[0].name != NULL)
            sql_lexer_take(&lexer, op->sql.lookups != NULL ? "WHERE" : "TO");
        /* This is bounded, because no parameter may be repeated. */
        while (lexer.token.kind != SQL_END && !sql_lexer_is(&lexer, ";") && lexer.err == 0)
            parse_option(&lexer, args);
        err = statement_parse_end(&lexer);
    }
    sql_lexer_close(&lexer);
    return err != 0 ? err : op_args_check(args, msg);
}
