/* SPDX-License-Identifier: Apache-2.0 */
/* The SQL tokenizer. Errors are sticky: after the first one the token stays SQL_END, and functions
 * that return int return lexer->err. */
#ifndef TG_SQL_EXPR_SQL_LEXER_H
#define TG_SQL_EXPR_SQL_LEXER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

enum { SQL_TOKEN_BYTES = 65536 };
/* The version of MySQL that the server reports, 5.7.99, as versioned comments write it. */
enum { SQL_MYSQL_VERSION_ID = 50799 };

enum sql_token_kind { SQL_END, SQL_WORD, SQL_QUOTED_NAME, SQL_NUMBER, SQL_STRING, SQL_SYMBOL };

/* What an SQL_STRING stands for. */
enum sql_literal {
    SQL_LITERAL_TEXT,   /* 'a', N'a', _utf8mb4'a' */
    SQL_LITERAL_BINARY, /* X'61', _binary'a', and quoted bytes that are not UTF-8 */
    SQL_LITERAL_BITS /* 0x61, 0b01, b'01': binary, but a number where one is expected, as in MariaDB */
};

struct sql_token {
    enum sql_token_kind kind;
    enum sql_literal literal;
    const char *at; /* where it starts in the statement */
    size_t raw_len;
    char *text; /* unquoted and unescaped; valid until the next token */
    size_t len;
    /* A string with a NUL byte is an error once it is consumed, unless the parser clears this to show
     * that it has taken all `len` bytes. */
    bool has_nul;
};

struct sql_lexer {
    const char *text;
    size_t len;
    size_t next;
    struct sql_token token;
    char *scratch;     /* len + 1 bytes */
    size_t quoted_max; /* bytes of quoted text; at first SQL_TOKEN_BYTES */
    bool checks_names; /* a name that is not UTF-8 is an error */
    bool has_secret;   /* sql_lexer_fail does not quote the token */
    bool is_statement;
    /* The starts and ends of executed versioned comments before the token; odd within one. A piece of the
     * text can be parsed on its own only if this is the same for its first and last token. */
    size_t versioned_marks;
    int err;
    struct tg_errmsg *msg;
};

/* Reads the first token of a statement. The text of a versioned comment, which starts with `!` or `M!`,
 * is part of it unless the comment names a later version than ours. 0, TG_NOMEM or TG_SYNTAX. */
int sql_lexer_open(struct sql_lexer *lexer, const char *text, size_t len, struct tg_errmsg *msg);
/* The same for a stored expression or a load's header, which skips all comments and reads 0x1 as a name. */
int sql_lexer_open_expression(struct sql_lexer *lexer, const char *text, size_t len,
                              struct tg_errmsg *msg);
void sql_lexer_close(struct sql_lexer *lexer);
/* Advances to the next token. */
void sql_lexer_step(struct sql_lexer *lexer);

/* Whether the token is this keyword (case-insensitive, unquoted) or symbol. */
bool sql_lexer_is(const struct sql_lexer *lexer, const char *what);
/* The same for a list that ends with NULL. */
bool sql_lexer_is_any(const struct sql_lexer *lexer, const char *const *words);
/* Consumes the token if it matches. */
bool sql_lexer_take(struct sql_lexer *lexer, const char *what);
/* Consumes the token, or fails with "expected …". */
int sql_lexer_expect(struct sql_lexer *lexer, const char *what);
/* Fails with TG_UNSUPPORTED ("WHAT FEATURE is not supported") if the token is the first word of
 * one of the features. The list ends with NULL. */
void sql_lexer_reject(struct sql_lexer *lexer, const char *what, const char *const *features);
/* Consumes an identifier, quoted or not. `what` describes it in error messages. */
int sql_lexer_name(struct sql_lexer *lexer, const char *what, char *out, size_t cap);
/* Consumes an unsigned integer of at most max. */
int sql_lexer_uint(struct sql_lexer *lexer, const char *what, uint64_t max, uint64_t *value);
/* Consumes a string literal, replacing *out with a copy that the caller frees. */
int sql_lexer_string(struct sql_lexer *lexer, const char *what, char **out);
/* Sets the error at the current token: "line L, column C: expected WHAT, found 'x'". Keeps the
 * first error. */
int sql_lexer_fail(struct sql_lexer *lexer, const char *what);
/* Sets a custom error, prefixed with the current token's position. */
int sql_lexer_fail_at(struct sql_lexer *lexer, int cause, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
