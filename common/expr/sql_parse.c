/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the tokens of the lexer and feeds them to the generated parser. */
#include "common/expr/sql_parse.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/utf8.h"
#include "common/expr/sql_grammar.h"
#include "common/expr/sql_parser.h"
#include "common/expr/sql_type.h"

/* Longer operators precede their prefixes. */
static const struct {
    const char *text;
    int token;
} TOKENS[] = {{"<=>", TOKEN_COMPARE},
              {"<=", TOKEN_COMPARE},
              {">=", TOKEN_COMPARE},
              {"<>", TOKEN_COMPARE},
              {"!=", TOKEN_COMPARE},
              {"==", TOKEN_COMPARE},
              {"=", TOKEN_COMPARE},
              {"<", TOKEN_COMPARE},
              {">", TOKEN_COMPARE},
              {"&&", TOKEN_AND},
              {"||", TOKEN_OR},
              {"!", TOKEN_BANG},
              {"+", TOKEN_PLUS},
              {"-", TOKEN_MINUS},
              {"*", TOKEN_STAR},
              {"/", TOKEN_SLASH},
              {"%", TOKEN_PERCENT},
              {"&", TOKEN_BITAND},
              {"|", TOKEN_BITOR},
              {"^", TOKEN_BITXOR},
              {"~", TOKEN_BITNOT},
              {"(", TOKEN_LP},
              {")", TOKEN_RP},
              {",", TOKEN_COMMA},
              {"and", TOKEN_AND},
              {"as", TOKEN_AS},
              {"between", TOKEN_BETWEEN},
              {"case", TOKEN_CASE},
              {"cast", TOKEN_CAST},
              {"current_date", TOKEN_CURRENT},
              {"current_timestamp", TOKEN_CURRENT},
              {"date", TOKEN_DATE},
              {"div", TOKEN_DIV},
              {"else", TOKEN_ELSE},
              {"end", TOKEN_END},
              {"false", TOKEN_TRUTH},
              {"in", TOKEN_IN},
              {"interval", TOKEN_INTERVAL},
              {"is", TOKEN_IS},
              {"like", TOKEN_LIKE},
              {"mod", TOKEN_MOD},
              {"not", TOKEN_NOT},
              {"null", TOKEN_NULL},
              {"or", TOKEN_OR},
              {"regexp", TOKEN_REGEXP},
              {"rlike", TOKEN_REGEXP},
              {"then", TOKEN_THEN},
              {"timestamp", TOKEN_DATE},
              {"true", TOKEN_TRUTH},
              {"when", TOKEN_WHEN},
              {"xor", TOKEN_XOR}};

/* CAST also accepts MySQL's SIGNED and UNSIGNED, and there CHAR has no default length. */
static struct sql_node *read_type(struct sql_builder *b)
{
    struct sql_lexer *lexer = &b->lexer;
    struct sql_node *node = sql_node_new(b, SQL_NODE_CAST, "");
    const char *start = lexer->token.at;
    bool is_signed = sql_lexer_take(lexer, "SIGNED");

    if (node == NULL)
        return NULL;
    if (is_signed || sql_lexer_take(lexer, "UNSIGNED")) {
        node->type.kind = is_signed ? TYPE_BIGINT : TYPE_LARGEINT;
        if (!sql_lexer_take(lexer, "INTEGER"))
            sql_lexer_take(lexer, "INT");
    } else if (sql_type_parse(lexer, &node->type) == 0 &&
               (node->type.kind == TYPE_CHAR || node->type.kind == TYPE_VARCHAR) &&
               memchr(start, '(', (size_t)(lexer->token.at - start)) == NULL) {
        node->type = (struct column_type){.kind = TYPE_STRING};
    }
    return node;
}

/* Returns the grammar's code for the current token, which it extends over a whole operator. */
static int classify(struct sql_builder *b, struct sql_node **value)
{
    struct sql_lexer *lexer = &b->lexer;
    struct sql_token *token = &lexer->token;

    if (token->kind == SQL_NUMBER || token->kind == SQL_STRING) {
        bool number = token->kind == SQL_NUMBER;
        *value = sql_node_new(b, number ? SQL_NODE_NUMBER : SQL_NODE_STRING, token->text);
        return number ? TOKEN_NUMBER : TOKEN_STRING;
    }
    for (size_t i = 0; i < sizeof TOKENS / sizeof TOKENS[0]; i++) {
        const char *text = TOKENS[i].text;
        size_t len = strlen(text);

        if (token->kind == SQL_SYMBOL ? strncmp(token->at, text, len) == 0
                                      : sql_lexer_is(lexer, text)) {
            lexer->next += len - token->raw_len;
            token->raw_len = len;
            *value = sql_node_new(b, SQL_NODE_COLUMN, text);
            return TOKENS[i].token;
        }
    }
    if (token->kind == SQL_SYMBOL)
        sql_lexer_fail(lexer, b->expected);
    *value = sql_node_new(b, SQL_NODE_COLUMN, token->text);
    return TOKEN_NAME;
}

static const char *expected_after(int token, int parentheses)
{
    switch (token) {
    case TOKEN_NAME:
    case TOKEN_NUMBER:
    case TOKEN_STRING:
    case TOKEN_NULL:
    case TOKEN_TRUTH:
    case TOKEN_RP:
    case TOKEN_END:
        return parentheses > 0 ? "an operator or ')'" : "an operator or keyword";
    case TOKEN_IS:
        return "NULL, TRUE or FALSE";
    case TOKEN_IN:
    case TOKEN_CAST:
        return "'('";
    case TOKEN_AS:
        return "')'";
    default:
        return "an expression";
    }
}

static void feed(struct sql_builder *b, void *parser, bool stop_at_comma)
{
    struct sql_lexer *lexer = &b->lexer;
    int parentheses = 0;

    while (lexer->err == 0 && lexer->token.kind != SQL_END) {
        struct sql_node *value;
        int token = classify(b, &value);

        if (lexer->err != 0 || (token == TOKEN_COMMA && parentheses == 0 && stop_at_comma))
            break;
        sql_grammar(parser, token, value, b);
        parentheses += (token == TOKEN_LP) - (token == TOKEN_RP);
        b->expected = expected_after(token, parentheses);
        sql_lexer_step(lexer);
        /* Within parentheses, AS belongs to a CAST. Its type is passed on as one token. */
        if (token == TOKEN_AS && parentheses > 0 && (value = read_type(b)) != NULL)
            sql_grammar(parser, TOKEN_TYPE, value, b);
    }
    if (lexer->err == 0)
        sql_grammar(parser, 0, NULL, b);
}

int sql_parse_expression(const char *text, size_t *used, struct sql_tree *tree,
                         struct tg_errmsg *msg)
{
    struct sql_builder b = {.tree = tree, .expected = "an expression"};
    size_t len = strlen(text);

    *tree = (struct sql_tree){0};
    if (len > SQL_EXPRESSION_BYTES_MAX || !utf8_valid(text, len))
        return tg_fail(msg, TG_INVALID, "an expression must be at most %d bytes of UTF-8",
                       SQL_EXPRESSION_BYTES_MAX);
    void *parser = sql_grammarAlloc(malloc);
    if (parser == NULL)
        return tg_fail(msg, TG_NOMEM, "out of memory");
    int err = sql_lexer_open(&b.lexer, text, len, msg);
    if (err == 0) {
        feed(&b, parser, used != NULL);
        err = b.lexer.err;
    }
    if (used != NULL)
        *used = (size_t)(b.lexer.token.at - text);
    sql_grammarFree(parser, free);
    sql_lexer_close(&b.lexer);
    if (err != 0)
        sql_tree_close(tree);
    return err;
}
