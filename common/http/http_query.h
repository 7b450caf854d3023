/* SPDX-License-Identifier: Apache-2.0 */
/* Strict parsing of a query string. An unknown, repeated, malformed or oversized parameter is an
 * error, so a typo cannot silently change the meaning of a request.
 *
 * Initialize with {.text = query_string}, read each parameter, then call http_query_finish(). The
 * first error is sticky. */
#ifndef TG_COMMON_HTTP_HTTP_QUERY_H
#define TG_COMMON_HTTP_HTTP_QUERY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

enum { HTTP_QUERY_NAMES_MAX = 16 };

struct http_query {
    const char *text;
    const char *names[HTTP_QUERY_NAMES_MAX]; /* the parameters read so far */
    size_t name_count;
    int err;
    struct tg_errmsg msg;
};

/* Returns true and sets out if the parameter is present and valid. If it is absent, out keeps its
 * default. `name` must outlive the query. */
bool http_query_text(struct http_query *query, const char *name, char *out, size_t cap);
/* These return `fallback` if the parameter is absent or invalid. */
uint64_t http_query_uint(struct http_query *query, const char *name, uint64_t min, uint64_t max,
                         uint64_t fallback);
bool http_query_bool(struct http_query *query, const char *name, bool fallback);

/* Parses text from elsewhere, such as a path segment, as a decimal number. Returns 0 on error. */
uint64_t http_query_parse_uint(struct http_query *query, const char *name, const char *text,
                               uint64_t min, uint64_t max);
/* Records an error that the caller found. */
void http_query_fail(struct http_query *query, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Rejects any parameter that was not read. Returns 0, or TG_INVALID with query->msg set. */
int http_query_finish(struct http_query *query);

#endif
