/* SPDX-License-Identifier: Apache-2.0 */
/* The SQL tokenizer. */
#include "common/expr/sql_lexer.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool is_word_byte(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

int sql_lexer_fail_at(struct sql_lexer *lexer, int err, const char *format, ...)
{
    char detail[TG_ERRMSG_MAX];
    size_t line = 1;
    size_t column = 1;
    va_list args;

    if (lexer->err != 0)
        return lexer->err;
    va_start(args, format);
    vsnprintf(detail, sizeof detail, format, args);
    va_end(args);
    for (const char *p = lexer->text; p < lexer->token.at; p++) {
        column++;
        if (*p == '\n') {
            line++;
            column = 1;
        }
    }
    lexer->err = tg_fail(lexer->msg, err, "line %zu, column %zu: %s", line, column, detail);
    lexer->token.kind = SQL_END;
    return err;
}

int sql_lexer_fail(struct sql_lexer *lexer, const char *what)
{
    const struct sql_token *token = &lexer->token;

    if (token->kind == SQL_END)
        return sql_lexer_fail_at(lexer, TG_SYNTAX, "expected %s, found the end of the statement",
                                 what);
    if (lexer->has_secret)
        return sql_lexer_fail_at(lexer, TG_SYNTAX, "expected %s", what);
    int shown = token->raw_len < 40 ? (int)token->raw_len : 40;
    return sql_lexer_fail_at(lexer, TG_SYNTAX, "expected %s, found '%.*s'", what, shown, token->at);
}

/* A driver makes a--1 out of a-? and a negative parameter. MySQL subtracts there, while Doris starts a
 * comment, which would silently drop the rest of a condition. */
static bool is_ambiguous_comment(const struct sql_lexer *lexer, size_t i)
{
    const unsigned char *t = (const unsigned char *)lexer->text;

    return t[i] == '-' && i > 0 && i + 2 < lexer->len && t[i + 1] == '-' && isdigit(t[i + 2]) &&
           !isspace(t[i - 1]) && strchr(",;(", t[i - 1]) == NULL;
}

/* Skips whitespace, line comments (-- and #) and block comments. */
static void skip_whitespace(struct sql_lexer *lexer)
{
    const char *t = lexer->text;
    size_t i = lexer->next;

    while (i < lexer->len) {
        if (isspace((unsigned char)t[i])) {
            i++;
        } else if (is_ambiguous_comment(lexer, i)) {
            lexer->token.at = t + i;
            sql_lexer_fail_at(lexer, TG_SYNTAX,
                              "'--' before a digit is ambiguous; write '- -' to subtract, or '-- ' "
                              "for a comment");
            i = lexer->len;
        } else if (t[i] == '#' || (t[i] == '-' && i + 1 < lexer->len && t[i + 1] == '-')) {
            while (i < lexer->len && t[i] != '\n')
                i++;
        } else if (t[i] == '/' && i + 1 < lexer->len && t[i + 1] == '*') {
            size_t end = i + 2;

            while (end + 1 < lexer->len && !(t[end] == '*' && t[end + 1] == '/'))
                end++;
            if (end + 2 > lexer->len) {
                lexer->token.at = t + i;
                sql_lexer_fail_at(lexer, TG_SYNTAX, "unterminated comment");
            }
            i = lexer->err == 0 ? end + 2 : lexer->len;
        } else {
            break;
        }
    }
    lexer->next = i;
}

static char unescaped(char c)
{
    switch (c) {
    case 'n':
        return '\n';
    case 't':
        return '\t';
    case 'r':
        return '\r';
    case 'b':
        return '\b';
    case 'Z':
        return '\x1a';
    case '0':
        return '\0';
    default:
        return c;
    }
}

static int fail_nul(struct sql_lexer *lexer)
{
    return sql_lexer_fail_at(lexer, TG_SYNTAX,
                             "NUL byte in quoted text; only the values of a query or of a load's "
                             "expression may have one");
}

/* Reads a quoted token. A doubled quote stands for itself; backslash escapes apply to strings but
 * not to identifiers. */
static void read_quoted(struct sql_lexer *lexer, char quote)
{
    struct sql_token *token = &lexer->token;
    size_t i = lexer->next + 1;
    size_t n = 0;
    bool closed = false;

    while (i < lexer->len && n < lexer->quoted_max) {
        char c = lexer->text[i];

        if (c == quote) {
            if (i + 1 >= lexer->len || lexer->text[i + 1] != quote) {
                closed = true;
                i++;
                break;
            }
            i++;
        } else if (c == '\\' && quote != '`' && i + 1 < lexer->len) {
            /* As in MySQL, \% and \_ keep their backslash for LIKE. */
            if (lexer->text[i + 1] != '%' && lexer->text[i + 1] != '_')
                c = unescaped(lexer->text[++i]);
        }
        lexer->scratch[n++] = c;
        i++;
    }
    token->kind = quote == '`' ? SQL_QUOTED_NAME : SQL_STRING;
    token->raw_len = i - lexer->next;
    token->len = n;
    token->has_nul = memchr(lexer->scratch, 0, n) != NULL;
    lexer->next = i;
    if (!closed)
        sql_lexer_fail_at(lexer, TG_SYNTAX, "unterminated quoted text");
    else if (token->has_nul && quote == '`')
        fail_nul(lexer);
}

static size_t skip_digits(const char *text, size_t at, size_t len)
{
    while (at < len && isdigit((unsigned char)text[at]))
        at++;
    return at;
}

/* Returns the length of the number at the start of text, or 0. Identifiers may also start with a
 * digit, as in 7d_total. */
static size_t number_length(const char *text, size_t len)
{
    size_t n = skip_digits(text, 0, len);

    if (n < len && text[n] == '.')
        n = skip_digits(text, n + 1, len);
    if (n == 0 || (n == 1 && text[0] == '.'))
        return 0;
    if (n + 1 < len && (text[n] == 'e' || text[n] == 'E')) {
        size_t digits = n + 1 + (text[n + 1] == '+' || text[n + 1] == '-');
        size_t end = skip_digits(text, digits, len);

        n = end > digits ? end : n;
    }
    return n < len && is_word_byte(text[n]) ? 0 : n;
}

void sql_lexer_step(struct sql_lexer *lexer)
{
    struct sql_token *token = &lexer->token;

    if (token->has_nul)
        fail_nul(lexer);
    if (lexer->err != 0)
        return;
    skip_whitespace(lexer);
    const char *start = lexer->text + lexer->next;
    size_t left = lexer->len - lexer->next;
    token->at = start;
    token->text = lexer->scratch;
    token->has_nul = false;
    token->raw_len = 0;
    token->len = 0;
    if (left == 0) {
        token->kind = SQL_END;
    } else if (*start == '\'' || *start == '"' || *start == '`') {
        read_quoted(lexer, *start);
    } else if (is_word_byte(*start) || number_length(start, left) > 0) {
        size_t n = number_length(start, left);
        bool number = n > 0;

        while (n < left && is_word_byte(start[n]))
            n++;
        if (n > SQL_TOKEN_BYTES) {
            sql_lexer_fail_at(lexer, TG_SYNTAX, "token is longer than %d bytes", SQL_TOKEN_BYTES);
            return;
        }
        memcpy(lexer->scratch, start, n);
        token->kind = number ? SQL_NUMBER : SQL_WORD;
        token->raw_len = token->len = n;
        lexer->next += n;
    } else {
        lexer->scratch[0] = *start;
        token->kind = SQL_SYMBOL;
        token->raw_len = token->len = 1;
        lexer->next++;
    }
    lexer->scratch[token->len] = 0;
}

int sql_lexer_open(struct sql_lexer *lexer, const char *text, size_t len, struct tg_errmsg *msg)
{
    *lexer =
        (struct sql_lexer){.text = text, .len = len, .quoted_max = SQL_TOKEN_BYTES, .msg = msg};
    lexer->token.at = text;
    lexer->scratch = malloc(len + 1);
    if (lexer->scratch == NULL)
        return tg_fail(msg, TG_NOMEM, "out of memory");
    lexer->scratch[0] = 0;
    sql_lexer_step(lexer);
    return lexer->err;
}

void sql_lexer_close(struct sql_lexer *lexer)
{
    free(lexer->scratch);
    lexer->scratch = NULL;
}

bool sql_lexer_is(const struct sql_lexer *lexer, const char *what)
{
    const struct sql_token *token = &lexer->token;

    if (token->kind != SQL_WORD && token->kind != SQL_SYMBOL)
        return false;
    return strcasecmp(token->text, what) == 0;
}

bool sql_lexer_take(struct sql_lexer *lexer, const char *what)
{
    if (!sql_lexer_is(lexer, what))
        return false;
    sql_lexer_step(lexer);
    return lexer->err == 0;
}

int sql_lexer_expect(struct sql_lexer *lexer, const char *what)
{
    char quoted[80];

    if (lexer->err != 0 || sql_lexer_take(lexer, what))
        return lexer->err;
    snprintf(quoted, sizeof quoted, isalpha((unsigned char)what[0]) ? "%s" : "'%s'", what);
    return sql_lexer_fail(lexer, quoted);
}

static const char *hint_for(const char *feature)
{
    static const char *const hints[][2] = {
        {"TIMESTAMP", "; use DATETIME"},
        {"TIMESTAMPTZ", "; use DATETIME"},
        {"PRIMARY KEY", "; use UNIQUE KEY(...) after the column list"},
        {"LIKE", "; edit the output of SHOW CREATE TABLE"},
        {"DATA", "; use `tidegate load`"},
        {"BACKUP", "; use `tidegate backup create`"},
        {"SNAPSHOT", "; use `tidegate backup restore`"},
        {"SYSTEM", "; use `tidegate node` or `tidegate coordinator`"},
        {"ALTER TABLE", "; a schema change is complete when its statement returns"},
        {"STREAM LOAD", "; use SHOW TRANSACTION or SHOW TIMELINE"},
        {"USERS", "; use SHOW ALL GRANTS"},
        {"ROLE", "; grant privileges to each user"},
        {"OVERWRITE", "; use `tidegate load --overwrite` or the load header overwrite"},
        {"REPLACE", "; use `tidegate load --overwrite` or the load header overwrite"},
        {"UPDATE", "; INSERT the new rows into a UNIQUE table"}};

    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++)
        if (strcmp(hints[i][0], feature) == 0)
            return hints[i][1];
    return "";
}

void sql_lexer_reject(struct sql_lexer *lexer, const char *what, const char *const *features)
{
    const struct sql_token *token = &lexer->token;

    for (; token->kind == SQL_WORD && *features != NULL; features++)
        if (strcspn(*features, " ") == token->len &&
            strncasecmp(*features, token->text, token->len) == 0)
            sql_lexer_fail_at(lexer, TG_UNSUPPORTED, "%s %s is not supported%s", what, *features,
                              hint_for(*features));
}

int sql_lexer_name(struct sql_lexer *lexer, const char *what, char *out, size_t cap)
{
    const struct sql_token *token = &lexer->token;

    if (lexer->err != 0)
        return lexer->err;
    if (token->kind != SQL_WORD && token->kind != SQL_QUOTED_NAME)
        return sql_lexer_fail(lexer, what);
    if (token->len == 0)
        return sql_lexer_fail_at(lexer, TG_SYNTAX, "empty identifier");
    if (strlen(token->text) != token->len)
        return fail_nul(lexer);
    if (token->len >= cap)
        return sql_lexer_fail_at(lexer, TG_INVALID, "the name '%.40s…' is longer than %zu bytes",
                                 token->text, cap - 1);
    memcpy(out, token->text, token->len + 1);
    sql_lexer_step(lexer);
    return lexer->err;
}

int sql_lexer_uint(struct sql_lexer *lexer, const char *what, uint64_t max, uint64_t *value)
{
    const struct sql_token *token = &lexer->token;
    uint64_t v = 0;

    if (lexer->err != 0)
        return lexer->err;
    if (token->kind != SQL_NUMBER && token->kind != SQL_STRING)
        return sql_lexer_fail(lexer, what);
    if (token->len == 0)
        return sql_lexer_fail(lexer, what);
    for (size_t i = 0; i < token->len; i++) {
        if (!isdigit((unsigned char)token->text[i]))
            return sql_lexer_fail(lexer, what);
        uint64_t digit = (uint64_t)(token->text[i] - '0');
        if (digit > max || v > (max - digit) / 10)
            return sql_lexer_fail_at(lexer, TG_INVALID, "%s is larger than %lu", what, max);
        v = v * 10 + digit;
    }
    *value = v;
    sql_lexer_step(lexer);
    return lexer->err;
}

int sql_lexer_string(struct sql_lexer *lexer, const char *what, char **out)
{
    if (lexer->err != 0)
        return lexer->err;
    if (lexer->token.kind != SQL_STRING)
        return sql_lexer_fail(lexer, what);
    char *copy = strdup(lexer->token.text);
    if (copy == NULL)
        return sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    free(*out);
    *out = copy;
    sql_lexer_step(lexer);
    return lexer->err;
}
