/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the tokens of the lexer and feeds them to the generated parser. */
#include "common/expr/sql_parse.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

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
              {".", TOKEN_DOT},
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

bool sql_is_function_word(const char *name)
{
    size_t len = 0;

    while (isalnum((unsigned char)name[len]) || name[len] == '_')
        len++;
    if (!isalpha((unsigned char)name[0]) || name[len] != '\0' || len > SQL_TOKEN_BYTES)
        return false;
    for (size_t i = 0; i < sizeof TOKENS / sizeof TOKENS[0]; i++)
        if (strcasecmp(name, TOKENS[i].text) == 0)
            return TOKENS[i].token == TOKEN_DATE || TOKENS[i].token == TOKEN_CURRENT;
    return true;
}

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
    const size_t left = (size_t)(lexer->text + lexer->len - token->at);

    if (token->kind == SQL_NUMBER || token->kind == SQL_STRING) {
        bool number = token->kind == SQL_NUMBER;
        *value = number ? sql_node_new(b, SQL_NODE_NUMBER, token->text)
                        : sql_node_string(b, slice_of(token->text, token->len));
        token->has_nul = false;
        return number ? TOKEN_NUMBER : TOKEN_STRING;
    }
    if (token->kind == SQL_SYMBOL &&
        (strchr("[{", token->at[0]) != NULL || (left > 1 && memcmp(token->at, "->", 2) == 0)))
        sql_lexer_fail_at(lexer, TG_SYNTAX,
                          "[...], {...} and -> are not supported; put a nested value in quotes, "
                          "and read its parts with json_extract(column, '$.name[0]')");
    for (size_t i = 0; i < sizeof TOKENS / sizeof TOKENS[0]; i++) {
        const char *text = TOKENS[i].text;
        size_t len = strlen(text);

        if (token->kind == SQL_SYMBOL ? len <= left && memcmp(token->at, text, len) == 0
                                      : sql_lexer_is(lexer, text)) {
            lexer->next += len - token->raw_len;
            token->raw_len = len;
            *value = sql_node_new(
                b, SQL_NODE_COLUMN,
                token->kind == SQL_WORD && TOKENS[i].token == TOKEN_DATE ? token->text : text);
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
    case TOKEN_DOT:
        return "a name";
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

/* ---- Expressions within statements ---- */

static bool is_any(const struct sql_lexer *lexer, const char *const *words)
{
    while (*words != NULL && !sql_lexer_is(lexer, *words))
        words++;
    return *words != NULL;
}

bool sql_at_reserved_word(const struct sql_lexer *lexer)
{
    static const char *const WORDS[] = {"select", "from",  "where",    "group",  "having",
                                        "order",  "limit", "union",    "except", "intersect",
                                        "for",    "into",  "distinct", NULL};

    return lexer->token.kind == SQL_WORD && is_any(lexer, WORDS);
}

/* What the tokens so far leave open. */
struct progress {
    int previous;
    bool after_operand;
    int parentheses, cases, intervals;
};

static void advance(struct progress *p, int token)
{
    const bool was_after_operand = p->after_operand;

    p->parentheses += (token == TOKEN_LP) - (token == TOKEN_RP);
    p->cases += (token == TOKEN_CASE) - (token == TOKEN_END && was_after_operand);
    p->intervals += (token == TOKEN_INTERVAL) - (token == TOKEN_NAME && was_after_operand);
    p->after_operand = token == TOKEN_NAME || token == TOKEN_NUMBER || token == TOKEN_STRING ||
                       token == TOKEN_NULL || token == TOKEN_TRUTH || token == TOKEN_RP ||
                       token == TOKEN_END || token == TOKEN_DATE || token == TOKEN_CURRENT ||
                       (token == TOKEN_MOD && !was_after_operand);
    p->previous = token;
}

static bool ends_expression(const struct sql_lexer *lexer, const struct progress *p)
{
    static const char *const OPERATORS[] = {"and", "or",      "xor",  "not",    "is",
                                            "in",  "between", "like", "regexp", "rlike",
                                            "div", "mod",     "over", NULL};

    if (!p->after_operand || p->parentheses > 0 || p->cases > 0 || p->intervals > 0)
        return false;
    if (lexer->token.kind == SQL_SYMBOL)
        return strchr(",;)", lexer->token.text[0]) != NULL;
    if (lexer->token.kind == SQL_STRING) /* 'a' 'b' is an error, not an alias */
        return p->previous != TOKEN_DATE && p->previous != TOKEN_STRING;
    return !is_any(lexer, OPERATORS);
}

/* Stops at the last token of @@[scope.]name. */
static struct sql_node *read_variable(struct sql_builder *b)
{
    struct sql_lexer *lexer = &b->lexer;

    sql_lexer_step(lexer);
    if (!sql_lexer_take(lexer, "@"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "user variables are not supported");
    const bool is_global = sql_lexer_take(lexer, "global");
    if (is_global || sql_lexer_take(lexer, "session") || sql_lexer_take(lexer, "local"))
        sql_lexer_expect(lexer, ".");
    if (lexer->token.kind != SQL_WORD && lexer->token.kind != SQL_QUOTED_NAME)
        sql_lexer_fail(lexer, "the name of a variable");
    if (lexer->err != 0)
        return NULL;
    char global[128];
    snprintf(global, sizeof global, "global.%.100s", lexer->token.text);
    struct sql_node *value = is_global ? b->variable(b, global) : NULL;
    if (value == NULL)
        value = b->variable(b, lexer->token.text);
    if (value == NULL)
        sql_lexer_fail_at(lexer, TG_INVALID, "unknown variable '%.64s'", lexer->token.text);
    return value;
}

static int classify_in_statement(struct sql_builder *b, int previous, struct sql_node **value)
{
    struct sql_lexer *lexer = &b->lexer;
    const bool is_word = lexer->token.kind == SQL_WORD;

    if (previous == TOKEN_DOT && (is_word || sql_lexer_is(lexer, "*"))) {
        *value = sql_node_new(b, SQL_NODE_COLUMN, is_word ? lexer->token.text : "");
        return TOKEN_NAME;
    }
    if (sql_lexer_is(lexer, "@")) {
        *value = read_variable(b);
        return TOKEN_NUMBER;
    }
    if (sql_lexer_is(lexer, "distinct")) {
        *value = sql_node_new(b, SQL_NODE_COLUMN, "");
        return TOKEN_DISTINCT;
    }
    if (previous == TOKEN_LP && sql_lexer_is(lexer, "select"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "subqueries are not supported; " SQL_ENGINE_HINT);
    if (previous == TOKEN_RP && sql_lexer_is(lexer, "over"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "window functions are not supported; " SQL_ENGINE_HINT);
    if (sql_at_reserved_word(lexer) ||
        (lexer->token.kind == SQL_QUOTED_NAME && lexer->token.len == 0))
        sql_lexer_fail(lexer, b->expected);
    return classify(b, value);
}

/* ---- Parsing ---- */

static const struct sql_node *parse(struct sql_builder *b, bool stop_at_comma)
{
    struct sql_lexer *lexer = &b->lexer;
    const bool in_statement = b->variable != NULL;
    struct progress p = {0};
    void *parser = sql_grammarAlloc(malloc);

    if (parser == NULL)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    b->expected = "an expression";
    while (lexer->err == 0 && lexer->token.kind != SQL_END &&
           !(in_statement && ends_expression(lexer, &p))) {
        struct sql_node *value;
        int token =
            in_statement ? classify_in_statement(b, p.previous, &value) : classify(b, &value);

        if (lexer->err != 0 || (token == TOKEN_COMMA && p.parentheses == 0 && stop_at_comma))
            break;
        sql_grammar(parser, token, value, b);
        advance(&p, token);
        b->expected = expected_after(token, p.parentheses);
        sql_lexer_step(lexer);
        /* Within parentheses, AS belongs to a CAST. Its type is passed on as one token. */
        if (token == TOKEN_AS && p.parentheses > 0 && (value = read_type(b)) != NULL)
            sql_grammar(parser, TOKEN_TYPE, value, b);
    }
    if (lexer->err == 0)
        sql_grammar(parser, 0, NULL, b);
    sql_grammarFree(parser, free);
    return lexer->err == 0 ? b->tree->root : NULL;
}

const struct sql_node *sql_parse_next(struct sql_builder *b)
{
    return parse(b, false);
}

int sql_parse_expression(const char *text, size_t *used, struct sql_tree *tree,
                         struct tg_errmsg *msg)
{
    struct sql_builder b = {.tree = tree};
    size_t len = strlen(text);

    *tree = (struct sql_tree){0};
    if (len > SQL_EXPRESSION_BYTES_MAX || !utf8_valid(text, len))
        return tg_fail(msg, TG_INVALID, "an expression must be at most %d bytes of UTF-8",
                       SQL_EXPRESSION_BYTES_MAX);
    int err = sql_lexer_open(&b.lexer, text, len, msg);
    if (err == 0) {
        b.lexer.quoted_max = STRING_BYTES_MAX;
        parse(&b, used != NULL);
        err = b.lexer.err;
    }
    if (used != NULL)
        *used = (size_t)(b.lexer.token.at - text);
    sql_lexer_close(&b.lexer);
    if (err != 0)
        sql_tree_close(tree);
    return err;
}
