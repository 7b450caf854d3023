/* SPDX-License-Identifier: Apache-2.0 */
/* The SQL tokenizer. */
#include "sql/expr/sql_lexer.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/ascii.h"
#include "common/base/utf8.h"

static bool is_word_byte(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

int sql_lexer_fail_at(struct sql_lexer *lexer, int cause, const char *format, ...)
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
    /* A parser that looks ahead may fail often, and wants no message. */
    for (const char *p = lexer->text; lexer->msg != NULL && p < lexer->token.at; p++) {
        column++;
        if (*p == '\n') {
            line++;
            column = 1;
        }
    }
    lexer->err = tg_fail(lexer->msg, cause, "line %zu, column %zu: %s", line, column, detail);
    lexer->token.kind = SQL_END;
    return lexer->err;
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

    return t[i] == '-' && i > 0 && i + 2 < lexer->len && t[i + 1] == '-' &&
           (isdigit(t[i + 2]) || t[i + 2] == '?') && !isspace(t[i - 1]) &&
           strchr(",;(", t[i - 1]) == NULL;
}

static size_t skip_digits(const char *text, size_t at, size_t len)
{
    while (at < len && isdigit((unsigned char)text[at]))
        at++;
    return at;
}

static bool has_pair(const struct sql_lexer *lexer, size_t i, const char *pair)
{
    return i + 1 < lexer->len && lexer->text[i] == pair[0] && lexer->text[i + 1] == pair[1];
}

static bool in_versioned_comment(const struct sql_lexer *lexer)
{
    return lexer->versioned_marks % 2 == 1;
}

static size_t fail_unterminated(struct sql_lexer *lexer, size_t at)
{
    lexer->token.at = lexer->text + at;
    sql_lexer_fail_at(lexer, TG_SYNTAX, "unterminated comment");
    return lexer->len;
}

/* Returns the position after the comment at `start`, or after its version if its text is to be
 * executed. As in MariaDB, a version has five or six digits, and a comment that is skipped because of its
 * version may contain other comments. */
static size_t skip_block_comment(struct sql_lexer *lexer, size_t start)
{
    size_t i = start + 2 + has_pair(lexer, start + 2, "M!");
    const bool is_versioned = lexer->is_statement && i < lexer->len && lexer->text[i] == '!';
    bool in_nested = false;

    if (is_versioned) {
        size_t digits = skip_digits(lexer->text, i + 1, lexer->len) - (i + 1);
        unsigned version = 0;

        digits = digits < 5 ? 0 : digits > 6 ? 6 : digits;
        for (i++; digits > 0; digits--)
            version = version * 10 + (unsigned)(lexer->text[i++] - '0');
        if (version <= SQL_MYSQL_VERSION_ID) {
            lexer->versioned_marks += in_versioned_comment(lexer) ? 2 : 1;
            return i;
        }
    }
    for (; i < lexer->len; i++) {
        if (has_pair(lexer, i, "*/") && !in_nested)
            return i + 2;
        if (is_versioned && has_pair(lexer, i, in_nested ? "*/" : "/*")) {
            in_nested = !in_nested;
            i++;
        }
    }
    return fail_unterminated(lexer, start);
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
        } else if (has_pair(lexer, i, "/*")) {
            i = skip_block_comment(lexer, i);
        } else if (in_versioned_comment(lexer) && has_pair(lexer, i, "*/")) {
            lexer->versioned_marks++;
            i += 2;
        } else {
            break;
        }
    }
    if (i == lexer->len && in_versioned_comment(lexer))
        fail_unterminated(lexer, i);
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

    while (i < lexer->len && n <= lexer->quoted_max) {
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
    if (quote != '`' && !utf8_valid(lexer->scratch, n))
        token->literal = SQL_LITERAL_BINARY;
    lexer->next = i;
    if (n > lexer->quoted_max)
        sql_lexer_fail_at(lexer, TG_SYNTAX, "quoted text is unterminated or longer than %zu bytes",
                          lexer->quoted_max);
    else if (!closed)
        sql_lexer_fail_at(lexer, TG_SYNTAX, "unterminated quoted text");
    else if (token->has_nul && quote == '`')
        fail_nul(lexer);
}

/* ---- Strings with a prefix ---- */

/* The number of digits at the start of text, each of which has `bits` bits. */
static size_t count_digits(const char *text, size_t len, unsigned bits)
{
    size_t n = 0;

    while (n < len && (unsigned)ascii_hex_digit(text[n]) < 1u << bits)
        n++;
    return n;
}

/* The first byte is padded with zeros on the left. */
static void decode_digits(struct sql_lexer *lexer, const char *digits, size_t count, unsigned bits)
{
    struct sql_token *token = &lexer->token;

    token->len = (count * bits + 7) / 8;
    memset(lexer->scratch, 0, token->len);
    for (size_t i = 0; i < count; i++) {
        const size_t shift = (count - 1 - i) * bits;

        ((uint8_t *)lexer->scratch)[token->len - 1 - shift / 8] |=
            (uint8_t)(ascii_hex_digit(digits[i]) << shift % 8);
    }
    token->kind = SQL_STRING;
    token->has_nul = memchr(lexer->scratch, 0, token->len) != NULL;
}

/* Reads X'61', 0x61, b'01' or 0b01, if one is next. */
static bool read_digit_string(struct sql_lexer *lexer)
{
    const char *text = lexer->text + lexer->next;
    const size_t left = lexer->len - lexer->next;

    if (left < 3 || (text[0] != '0' && text[1] != '\''))
        return false;
    const bool is_quoted = text[0] != '0';
    const int letter = is_quoted ? tolower((unsigned char)text[0]) : text[1];
    if (letter != 'x' && letter != 'b')
        return false;
    const unsigned bits = letter == 'x' ? 4 : 1;
    const size_t count = count_digits(text + 2, left - 2, bits), end = 2 + count;
    if (!is_quoted && (count == 0 || (end < left && is_word_byte(text[end]))))
        return false; /* a name */
    if (is_quoted && (end == left || text[end] != '\'' || (letter == 'x' && count % 2 != 0))) {
        sql_lexer_fail_at(lexer, TG_SYNTAX, "expected %s between the quotes",
                          letter == 'x' ? "pairs of hexadecimal digits" : "the digits 0 and 1");
    } else if (count * bits > 8 * lexer->quoted_max) {
        sql_lexer_fail_at(lexer, TG_SYNTAX, "the literal is longer than %zu bytes",
                          lexer->quoted_max);
    } else {
        decode_digits(lexer, text + 2, count, bits);
        lexer->token.literal = is_quoted && letter == 'x' ? SQL_LITERAL_BINARY : SQL_LITERAL_BITS;
        lexer->next += end + is_quoted;
    }
    return true;
}

/* The length of N or of a character set's introducer, with the spaces after it; 0 if none is next. */
static size_t introducer_length(const char *text, size_t len)
{
    static const char *const NAMES[] = {"_binary", "_utf8mb4", "_utf8mb3", "_utf8", "_ascii"};
    size_t n = 0;

    if (len > 1 && (text[0] == 'N' || text[0] == 'n') && text[1] == '\'')
        return 1;
    while (text[0] == '_' && n < len && is_word_byte(text[n]))
        n++;
    for (size_t i = 0; n > 0 && i < sizeof NAMES / sizeof NAMES[0]; i++) {
        if (!ascii_equal_nocase(slice_of(text, n), NAMES[i]))
            continue;
        while (n < len && isspace((unsigned char)text[n]))
            n++;
        return n < len ? n : 0;
    }
    return 0;
}

/* Reads a string that does not start with a quote, if one is next. */
static bool read_prefixed_string(struct sql_lexer *lexer)
{
    struct sql_token *token = &lexer->token;
    const size_t start = lexer->next;
    const size_t introducer = introducer_length(token->at, lexer->len - start);
    const char first = token->at[introducer];

    if (!lexer->is_statement && introducer == 0 && first == '0')
        return false;
    lexer->next += introducer;
    if (first == '\'' || first == '"') {
        read_quoted(lexer, first);
    } else if (!read_digit_string(lexer)) {
        lexer->next = start;
        return false;
    }
    token->raw_len = lexer->next - start;
    if (introducer == 0)
        return true;
    const bool is_binary = tolower((unsigned char)token->at[1]) == 'b';
    token->literal = is_binary ? SQL_LITERAL_BINARY : SQL_LITERAL_TEXT;
    if (!is_binary && !utf8_valid(lexer->scratch, token->len))
        sql_lexer_fail_at(lexer, TG_SYNTAX, "the text is not valid UTF-8");
    return true;
}

/* ---- Tokens ---- */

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
    token->literal = SQL_LITERAL_TEXT;
    token->raw_len = 0;
    token->len = 0;
    if (left == 0) {
        token->kind = SQL_END;
    } else if (*start == '\'' || *start == '"' || *start == '`') {
        read_quoted(lexer, *start);
    } else if (read_prefixed_string(lexer)) {
        /* It may have failed. */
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
    if (lexer->checks_names && token->kind != SQL_STRING && !utf8_valid(token->text, token->len))
        sql_lexer_fail_at(lexer, TG_SYNTAX, "the statement is not valid UTF-8");
}

static int open_text(struct sql_lexer *lexer, const char *text, size_t len, bool is_statement,
                     struct tg_errmsg *msg)
{
    *lexer = (struct sql_lexer){.text = text,
                                .len = len,
                                .quoted_max = SQL_TOKEN_BYTES,
                                .is_statement = is_statement,
                                .msg = msg};
    lexer->token.at = text;
    lexer->scratch = malloc(len + 1);
    if (lexer->scratch == NULL)
        return lexer->err = tg_fail(msg, TG_NOMEM, "out of memory");
    lexer->scratch[0] = 0;
    sql_lexer_step(lexer);
    return lexer->err;
}

int sql_lexer_open(struct sql_lexer *lexer, const char *text, size_t len, struct tg_errmsg *msg)
{
    return open_text(lexer, text, len, true, msg);
}

int sql_lexer_open_expression(struct sql_lexer *lexer, const char *text, size_t len,
                              struct tg_errmsg *msg)
{
    return open_text(lexer, text, len, false, msg);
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

bool sql_lexer_is_any(const struct sql_lexer *lexer, const char *const *words)
{
    while (*words != NULL && !sql_lexer_is(lexer, *words))
        words++;
    return *words != NULL;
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
        {"BACKUP", "; use `tidegate backup create`"},
        {"SNAPSHOT", "; use `tidegate backup restore`"},
        {"SYSTEM", "; use `tidegate node` or `tidegate coordinator`"},
        {"STREAM LOAD", "; use SHOW TRANSACTION or SHOW TIMELINE"},
        {"USERS", "; use SHOW ALL GRANTS"},
        {"ROLE", "; grant privileges to each user"}};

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
