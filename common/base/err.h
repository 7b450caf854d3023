/* SPDX-License-Identifier: Apache-2.0 */
/* Error codes and error messages. A function that returns int returns 0 or one of these codes.
 * The numeric values are sent between nodes and must not change. */
#ifndef TG_COMMON_BASE_ERR_H
#define TG_COMMON_BASE_ERR_H

#include <stdarg.h>
#include <stdbool.h>

/* X(name, value, default message, HTTP status, retry at the leader, may have been applied) */
#define TG_ERRORS(X)                                                                 \
    X(NOMEM, -1, "out of memory", 503, false, false)                                 \
    X(INVALID, -2, "invalid argument", 400, false, false)                            \
    X(CORRUPT, -3, "data is corrupt", 500, false, false)                             \
    X(UNSUPPORTED, -4, "not supported", 400, false, false)                           \
    X(LIMIT, -5, "limit exceeded", 503, false, false)                                \
    X(TOO_LARGE, -6, "too large", 413, false, false)                                 \
    X(NOT_FOUND, -7, "not found", 404, false, false)                                 \
    X(EXISTS, -8, "already exists", 409, false, false)                               \
    X(IO, -9, "input/output error", 500, false, false)                               \
    X(NOSPACE, -10, "no space left", 507, false, false)                              \
    X(CLOSED, -11, "closed", 503, true, true)                                        \
    X(TIMEOUT, -12, "timed out", 504, true, true)                                    \
    X(CANCELED, -13, "canceled", 503, true, true)                                    \
    X(UNREACHABLE, -14, "peer is unreachable", 503, true, false)                     \
    X(NOT_LEADER, -15, "not the leader", 503, true, false)                           \
    X(UNKNOWN_OUTCOME, -16, "outcome is unknown", 503, true, true)                   \
    X(DENIED, -17, "access denied", 401, false, false)                               \
    X(FENCED, -18, "this node's registration is no longer valid", 503, false, false) \
    X(LABEL_EXISTS, -19, "label already exists", 200, false, false)                  \
    X(TXN_NOT_FOUND, -20, "transaction not found", 200, false, false)                \
    X(TXN_STATE, -21, "invalid transaction state", 200, false, false)                \
    X(TXN_ABORTED, -22, "transaction is aborted", 200, false, false)                 \
    X(QUORUM, -23, "not enough replicas", 503, false, false)                         \
    X(BEHIND, -24, "replica is lagging", 503, false, false)                          \
    X(STALE, -25, "metadata is stale", 503, false, false)                            \
    X(DATA_QUALITY, -26, "too many filtered rows", 200, false, false)                \
    X(SYNTAX, -27, "syntax error", 400, false, false)                                \
    X(FUTURE, -28, "timestamp is in the future", 400, false, false)                  \
    X(EXPIRED, -29, "version is no longer retained", 410, false, false)              \
    X(NOT_YET, -30, "version does not exist yet", 404, false, false)                 \
    X(BUSY, -31, "busy", 503, true, false)                                           \
    X(DIGEST, -32, "digest mismatch", 500, false, false)                             \
    X(REFUSED, -33, "refused", 403, false, false)                                    \
    X(INCOMPLETE, -34, "input is incomplete", 400, false, false)                     \
    X(CONFLICT, -35, "the table has changed", 409, false, false)                     \
    X(ALTERED, -36, "the table was altered during the load", 503, false, false)

enum tg_err {
    TG_OK = 0,
#define TG_ERR_ENUM(name, value, ...) TG_##name = value,
    TG_ERRORS(TG_ERR_ENUM)
#undef TG_ERR_ENUM
};

enum { TG_ERRMSG_MAX = 512 }; /* bytes, including the terminating NUL */

/* An error message. Each layer may prefix it with its context ("open store: no space left"). */
struct tg_errmsg {
    char text[TG_ERRMSG_MAX];
};

const char *tg_err_name(int err); /* "NOT_LEADER"; "OK" for 0; "UNKNOWN" if not in the table */
const char *tg_strerror(int err); /* the default message */
int tg_err_http_status(int err);  /* 200 for 0 */

/* True if err is not the leader's decision on a request, so that the request should be resent to
 * the current leader. */
bool tg_err_retry_at_leader(int err);

/* True if a request that ended with err may still have taken effect. Such a request must never be
 * reported as failed. */
bool tg_err_may_have_applied(int err);

/* Formats the message, truncated to TG_ERRMSG_MAX, and returns err. msg may be NULL. Typical use:
 * `return tg_fail(msg, TG_INVALID, "invalid bucket count %u", count);` */
int tg_fail(struct tg_errmsg *msg, int err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Prefixes msg with the formatted text and ": ". Returns err. */
int tg_wrap(struct tg_errmsg *msg, int err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
