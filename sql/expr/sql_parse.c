/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the tokens of the lexer and feeds them to the generated parser. */
#include "sql/expr/sql_parse.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/utf8.h"
#include "sql/expr/sql_grammar.h"
#include "sql/expr/sql_parser.h"
#include "sql/expr/sql_type.h"

/* Longer operators precede their prefixes. */
static const struct {
    const char *text;
    int token;
} TOKENS[] = {{"<=>", TOKEN_COMPARE},
              {"->>", TOKEN_ARROW},
              {"->", TOKEN_ARROW},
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
              {"[", TOKEN_LB},
              {"]", TOKEN_RB},
              {"{", TOKEN_LC},
              {"}", TOKEN_RC},
              {":", TOKEN_COLON},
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

/* CAST also accepts MySQL's SIGNED and UNSIGNED, and there CHAR and BINARY have no default length. */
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
               memchr(start, '(', (size_t)(lexer->token.at - start)) == NULL) {
        if (node->type.kind == TYPE_CHAR || node->type.kind == TYPE_VARCHAR)
            node->type = (struct column_type){.kind = TYPE_STRING};
        else if (node->type.kind == TYPE_VARBINARY)
            node->type.length = STRING_BYTES_MAX;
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
        if (*value != NULL)
            (*value)->literal = token->literal;
        if (b->double_quoted == NULL && token->at[0] == '"')
            b->double_quoted = token->at;
        token->has_nul = false;
        return number ? TOKEN_NUMBER : TOKEN_STRING;
    }
    /* These are half of the tokens of a long list, and need no node. */
    if (token->kind == SQL_SYMBOL && strchr(",()", token->at[0]) != NULL && token->at[0] != '\0') {
        *value = NULL;
        return token->at[0] == ',' ? TOKEN_COMMA : token->at[0] == '(' ? TOKEN_LP : TOKEN_RP;
    }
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
    case TOKEN_RB:
    case TOKEN_RC:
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

bool sql_at_reserved_word(const struct sql_lexer *lexer)
{
    static const char *const WORDS[] = {"select", "from",  "where",    "group",  "having",
                                        "order",  "limit", "union",    "except", "intersect",
                                        "for",    "into",  "distinct", NULL};

    return lexer->token.kind == SQL_WORD && sql_lexer_is_any(lexer, WORDS);
}

enum callee { CALLEE_OTHER, CALLEE_CONVERT, CALLEE_TRIM };

/* What the tokens so far leave open. */
struct progress {
    int previous;
    bool after_operand;
    int parentheses; /* and other brackets */
    int cases, intervals;
    uint8_t callees[SQL_DEPTH_MAX]; /* enum callee: the name before each open parenthesis */
    enum callee named;              /* by the previous token */
};

static enum callee callee_of(const struct progress *p)
{
    return p->parentheses > 0 && p->parentheses < SQL_DEPTH_MAX ? p->callees[p->parentheses]
                                                                : CALLEE_OTHER;
}

static void advance(struct progress *p, int token, const struct sql_node *value)
{
    const bool was_after_operand = p->after_operand;
    const bool opens = token == TOKEN_LP || token == TOKEN_LB || token == TOKEN_LC;
    const bool closes = token == TOKEN_RP || token == TOKEN_RB || token == TOKEN_RC;

    p->parentheses += opens - closes;
    if (opens && p->parentheses > 0 && p->parentheses < SQL_DEPTH_MAX)
        p->callees[p->parentheses] = (uint8_t)(token == TOKEN_LP ? p->named : CALLEE_OTHER);
    p->named = token != TOKEN_NAME                       ? CALLEE_OTHER
               : strcasecmp(value->text, "convert") == 0 ? CALLEE_CONVERT
               : strcasecmp(value->text, "trim") == 0    ? CALLEE_TRIM
                                                         : CALLEE_OTHER;
    p->cases += (token == TOKEN_CASE) - (token == TOKEN_END && was_after_operand);
    p->intervals += (token == TOKEN_INTERVAL) - (token == TOKEN_NAME && was_after_operand);
    p->after_operand = token == TOKEN_NAME || token == TOKEN_NUMBER || token == TOKEN_STRING ||
                       token == TOKEN_NULL || token == TOKEN_TRUTH || closes ||
                       token == TOKEN_END || token == TOKEN_DATE || token == TOKEN_CURRENT ||
                       token == TOKEN_DIRECTION || (token == TOKEN_MOD && !was_after_operand);
    p->previous = token;
}

static bool is_whole_argument(const struct sql_lexer *lexer)
{
    size_t at = lexer->next;

    while (at < lexer->len && isspace((unsigned char)lexer->text[at]))
        at++;
    return at < lexer->len && (lexer->text[at] == ')' || lexer->text[at] == ',');
}

/* Words that are keywords only where a name could not be, so that columns can still have these names.
 * Returns 0 for any other token. */
static int classify_in_context(struct sql_builder *b, const struct progress *p,
                               struct sql_node **value)
{
    static const struct {
        const char *word;
        int token;
        const char *text;
    } WORDS[] = {{"leading", TOKEN_SIDE, "ltrim"},  {"trailing", TOKEN_SIDE, "rtrim"},
                 {"both", TOKEN_SIDE, "trim"},      {"escape", TOKEN_ESCAPE, ""},
                 {"from", TOKEN_FROM, ""},          {"for", TOKEN_FOR, ""},
                 {"using", TOKEN_USING, ""},        {",", TOKEN_AS_COMMA, ""},
                 {"order", TOKEN_ORDER, ""},        {"by", TOKEN_BY, ""},
                 {"asc", TOKEN_DIRECTION, "asc"},   {"desc", TOKEN_DIRECTION, "desc"},
                 {"separator", TOKEN_SEPARATOR, ""}};
    const bool in_call = p->parentheses > 0 && (p->after_operand || p->previous == TOKEN_SIDE);

    if ((p->parentheses == 0 && !p->after_operand) ||
        (b->lexer.token.kind != SQL_WORD && callee_of(p) != CALLEE_CONVERT))
        return 0;
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++) {
        const int token = WORDS[i].token;
        const bool fits = token == TOKEN_SIDE
                              ? p->previous == TOKEN_LP && callee_of(p) == CALLEE_TRIM &&
                                    !is_whole_argument(&b->lexer)
                          : token == TOKEN_USING || token == TOKEN_AS_COMMA
                              ? callee_of(p) == CALLEE_CONVERT && in_call
                          : token == TOKEN_ESCAPE ? p->after_operand
                          : token == TOKEN_BY     ? p->previous == TOKEN_ORDER
                                                  : in_call;

        if (fits && sql_lexer_is(&b->lexer, WORDS[i].word)) {
            *value = sql_node_new(b, SQL_NODE_COLUMN, WORDS[i].text);
            return token;
        }
    }
    return 0;
}

static bool ends_expression(const struct sql_lexer *lexer, const struct progress *p)
{
    static const char *const OPERATORS[] = {"and",     "or",     "xor",     "not",   "is",  "in",
                                            "between", "like",   "regexp",  "rlike", "div", "mod",
                                            "over",    "escape", "collate", NULL};

    if (!p->after_operand || p->parentheses > 0 || p->cases > 0 || p->intervals > 0)
        return false;
    if (lexer->token.kind == SQL_SYMBOL)
        return strchr(",;)", lexer->token.text[0]) != NULL;
    if (lexer->token.kind == SQL_STRING) /* 'a' 'b' is an error, not an alias */
        return p->previous != TOKEN_DATE && p->previous != TOKEN_STRING;
    return !sql_lexer_is_any(lexer, OPERATORS);
}

void sql_user_variable_name(struct sql_lexer *lexer, char *name, size_t size)
{
    const struct sql_token *token = &lexer->token;

    if (token->kind == SQL_END || token->kind == SQL_SYMBOL || token->len == 0)
        sql_lexer_fail(lexer, "the name of a variable");
    if (snprintf(name, size, "@%s", token->text) >= (int)size)
        sql_lexer_fail_at(lexer, TG_INVALID, "the name '%.40s…' is longer than %zu bytes",
                          token->text, size - 2);
}

/* Stops at the last token of @name or @@[scope.]name. */
static struct sql_node *read_variable(struct sql_builder *b)
{
    struct sql_lexer *lexer = &b->lexer;

    sql_lexer_step(lexer);
    if (!sql_lexer_take(lexer, "@")) {
        char name[128];

        sql_user_variable_name(lexer, name, sizeof name);
        struct sql_node *stored = b->variable(b, name);
        return stored != NULL ? stored : sql_node_new(b, SQL_NODE_NULL, "");
    }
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
        sql_lexer_fail_at(lexer, CAUSE_UNKNOWN_VARIABLE, "unknown variable '%.64s'",
                          lexer->token.text);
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
    if (sql_lexer_is(lexer, ":") && lexer->next < lexer->len && lexer->text[lexer->next] == '=')
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "':=' within an expression is not supported; use SET");
    if (sql_lexer_is(lexer, "current_user")) {
        *value = sql_node_new(b, SQL_NODE_COLUMN, "current_user");
        return TOKEN_CURRENT;
    }
    if (sql_lexer_is(lexer, "distinct")) {
        *value = sql_node_new(b, SQL_NODE_COLUMN, "");
        return TOKEN_DISTINCT;
    }
    if (previous != TOKEN_DOT && sql_lexer_is(lexer, "binary")) {
        *value = sql_node_new(b, SQL_NODE_COLUMN, "");
        return TOKEN_BINARY;
    }
    if (previous == TOKEN_LP && sql_lexer_is(lexer, "select"))
        sql_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "subqueries are supported only within a SELECT; run it first and list its "
            "values, or write the new rows with INSERT ... SELECT");
    if (previous == TOKEN_RP && sql_lexer_is(lexer, "over"))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "window functions are not supported; " SQL_ENGINE_HINT);
    if (sql_at_reserved_word(lexer) ||
        (lexer->token.kind == SQL_QUOTED_NAME && lexer->token.len == 0))
        sql_lexer_fail(lexer, b->expected);
    const bool is_symbol = lexer->token.kind == SQL_SYMBOL && lexer->token.text[0] == '|';
    const int token = classify(b, value);
    return token == TOKEN_OR && is_symbol && b->pipes_concatenate ? TOKEN_CONCAT : token;
}

/* Text is always compared bytewise, so only a collation that does the same can be honoured. */
static void skip_collation(struct sql_lexer *lexer)
{
    const char *name = lexer->token.text;
    const size_t len = lexer->token.len;

    if (lexer->token.kind == SQL_END || lexer->token.kind == SQL_SYMBOL)
        sql_lexer_fail(lexer, "a collation");
    else if (strcasecmp(name, "binary") != 0 &&
             (len < 4 || strcasecmp(name + len - 4, "_bin") != 0))
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "collation '%.64s' is not supported: text compares bytewise; use "
                          "utf8mb4_bin, or lower() to ignore case",
                          name);
    sql_lexer_step(lexer);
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
        if (in_statement && p.after_operand && sql_lexer_take(lexer, "collate")) {
            skip_collation(lexer);
            continue;
        }
        if (b->subquery != NULL && p.previous == TOKEN_LP &&
            (sql_lexer_is(lexer, "select") || sql_lexer_is(lexer, "with"))) {
            struct sql_node *subquery = b->subquery(b);

            if (!sql_lexer_is(lexer, ")"))
                sql_lexer_fail(lexer, "')'");
            else
                sql_grammar(parser, TOKEN_NUMBER, subquery, b);
            advance(&p, TOKEN_NUMBER, subquery);
            continue;
        }
        struct sql_node *value;
        int token = classify_in_context(b, &p, &value);

        if (token == 0)
            token =
                in_statement ? classify_in_statement(b, p.previous, &value) : classify(b, &value);
        if (lexer->err != 0 || (token == TOKEN_COMMA && p.parentheses == 0 && stop_at_comma))
            break;
        sql_grammar(parser, token, value, b);
        advance(&p, token, value);
        b->expected = expected_after(token, p.parentheses);
        sql_lexer_step(lexer);
        /* Within parentheses, AS belongs to a CAST. Its type is passed on as one token. */
        if ((token == TOKEN_AS || token == TOKEN_AS_COMMA) && p.parentheses > 0 &&
            (value = read_type(b)) != NULL)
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

void sql_refuse_double_quotes(struct sql_builder *b)
{
    if (b->double_quoted == NULL || b->lexer.err != 0)
        return;
    b->lexer.token.at = b->double_quoted;
    sql_lexer_fail_at(&b->lexer, TG_INVALID,
                      "double quotes are ambiguous in a query of a precommitted transaction; write "
                      "a column in backticks (`name`) and a string in single quotes ('text')");
}

static int parse_text(const char *text, size_t *used, bool refuses_double_quotes,
                      struct sql_tree *tree, struct tg_errmsg *msg)
{
    struct sql_builder b = {.tree = tree};
    size_t len = strlen(text);

    *tree = (struct sql_tree){0};
    if (len > SQL_EXPRESSION_BYTES_MAX || !utf8_valid(text, len))
        return tg_fail(msg, TG_INVALID, "an expression must be at most %d bytes of UTF-8",
                       SQL_EXPRESSION_BYTES_MAX);
    int err = sql_lexer_open_expression(&b.lexer, text, len, msg);
    if (err == 0) {
        b.lexer.quoted_max = STRING_BYTES_MAX;
        parse(&b, used != NULL);
        if (refuses_double_quotes)
            sql_refuse_double_quotes(&b);
        err = b.lexer.err;
    }
    if (used != NULL)
        *used = (size_t)(b.lexer.token.at - text);
    sql_lexer_close(&b.lexer);
    if (err != 0)
        sql_tree_close(tree);
    return err;
}

int sql_parse_expression(const char *text, size_t *used, struct sql_tree *tree,
                         struct tg_errmsg *msg)
{
    return parse_text(text, used, false, tree, msg);
}

int sql_parse_precommit_condition(const char *text, struct sql_tree *tree, struct tg_errmsg *msg)
{
    return parse_text(text, NULL, true, tree, msg);
}
