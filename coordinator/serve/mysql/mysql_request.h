/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a command that outlives its packet: a copy of its bytes, and the statements in them. No I/O.
 * One thread uses it at a time. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_REQUEST_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_REQUEST_H

#include "common/base/memory_budget.h"
#include "coordinator/serve/mysql/mysql_packet.h"
#include "sql/expr/sql_lexer.h"

/* The owner sets the first two members while it is empty, and zeroes the rest. */
struct mysql_request {
    struct memory_budget *memory; /* borrowed; may be NULL */
    uint64_t user;                /* from fair_share_user() */
    struct buf input;
    struct buf text;       /* the statement that a prepared one has become */
    enum mysql_error code; /* of the first failure, or 0 */
    struct tg_errmsg msg;
    size_t held;     /* bytes of memory that it may use */
    size_t charged;  /* of those, to the budget */
    struct buf ends; /* of the statements in `input`, as size_t */
    size_t taken;    /* statements */
};

/* Takes the bytes of a long command, which mysql_request_open() then does not copy. */
void mysql_request_adopt(struct mysql_request *request, struct buf *input);
/* These return whether the request has not failed. */
bool mysql_request_open(struct mysql_request *request, struct slice input);
bool mysql_request_hold(struct mysql_request *request, size_t more_bytes);
bool mysql_request_fail(struct mysql_request *request, enum mysql_error code, const char *format,
                        ...) __attribute__((format(printf, 3, 4)));
/* Makes it empty again. */
void mysql_request_close(struct mysql_request *request);

/* For looking at the tokens of `input`, which may be strings of any length and content. Errors stay in the
 * lexer, with their message in `msg`. Close the lexer in any case. */
void mysql_request_lex(struct mysql_request *request, struct sql_lexer *lexer);
void mysql_request_step(struct sql_lexer *lexer);

/* Finds at least one statement, or with `has_several` all that semicolons separate. Text that is not made of tokens goes into the
 * last, whose parser reports it. Takes linear time. */
void mysql_request_split(struct mysql_request *request, bool has_several);
bool mysql_request_has_next(const struct mysql_request *request);
/* Points into `input`. */
struct slice mysql_request_next(struct mysql_request *request);

#endif
