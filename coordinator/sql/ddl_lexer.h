/* SPDX-License-Identifier: Apache-2.0 */
/* The SQL tokenizer. Errors are sticky: after the first one the token stays DDL_END, and functions
 * that return int return lexer->err. */
#ifndef TG_COORDINATOR_SQL_DDL_LEXER_H
#define TG_COORDINATOR_SQL_DDL_LEXER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

enum { DDL_TOKEN_BYTES = 65536 };

enum ddl_token_kind { DDL_END, DDL_WORD, DDL_QUOTED_NAME, DDL_NUMBER, DDL_STRING, DDL_SYMBOL };

struct ddl_token {
    enum ddl_token_kind kind;
    const char *at; /* where it starts in the statement */
    size_t raw_len;
    char *text; /* unquoted and unescaped; valid until the next token */
    size_t len;
};

struct ddl_lexer {
    const char *text;
    size_t len;
    size_t next;
    struct ddl_token token;
    char *scratch; /* DDL_TOKEN_BYTES + 1 */
    int err;
    struct tg_errmsg *msg;
};

/* Reads the first token. 0, TG_NOMEM or TG_SYNTAX. */
int ddl_lexer_open(struct ddl_lexer *lexer, const char *text, size_t len, struct tg_errmsg *msg);
void ddl_lexer_close(struct ddl_lexer *lexer);
/* Advances to the next token. */
void ddl_lexer_step(struct ddl_lexer *lexer);

/* Whether the token is this keyword (case-insensitive, unquoted) or symbol. */
bool ddl_lexer_is(const struct ddl_lexer *lexer, const char *what);
/* Consumes the token if it matches. */
bool ddl_lexer_take(struct ddl_lexer *lexer, const char *what);
/* Consumes the token, or fails with "expected …". */
int ddl_lexer_expect(struct ddl_lexer *lexer, const char *what);
/* Fails with TG_UNSUPPORTED ("WHAT FEATURE is not supported") if the token is the first word of
 * one of the features. The list ends with NULL. */
void ddl_lexer_reject(struct ddl_lexer *lexer, const char *what, const char *const *features);
/* Consumes an identifier, quoted or not. `what` describes it in error messages. */
int ddl_lexer_name(struct ddl_lexer *lexer, const char *what, char *out, size_t cap);
/* Consumes an unsigned integer of at most max. */
int ddl_lexer_uint(struct ddl_lexer *lexer, const char *what, uint64_t max, uint64_t *value);
/* Consumes a string literal, replacing *out with a copy that the caller frees. */
int ddl_lexer_string(struct ddl_lexer *lexer, const char *what, char **out);
/* Sets the error at the current token: "line L, column C: expected WHAT, found 'x'". Keeps the
 * first error. */
int ddl_lexer_fail(struct ddl_lexer *lexer, const char *what);
/* Sets a custom error, prefixed with the current token's position. */
int ddl_lexer_fail_at(struct ddl_lexer *lexer, int err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
