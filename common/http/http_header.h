/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a request head: the request line and the headers. Does no I/O.
 * A strict scan (line endings, folding, control characters, size) runs before llhttp, and
 * framing rules are checked after it. */
#ifndef TG_COMMON_HTTP_HTTP_HEADER_H
#define TG_COMMON_HTTP_HTTP_HEADER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/http/http_server.h"

/* State of an incremental scan. Zero it before each request. */
struct http_head_scan {
    size_t at;         /* bytes scanned */
    size_t line_start; /* where the current line begins */
    bool first_line_done;
    int status;         /* on failure: the HTTP status */
    const char *reason; /* on failure: a static error message */
};

/* Finds the end of the head. bytes starts at its first byte; the buffer may grow or move between
 * calls. Returns 0 with the length, including the empty line, in *end; TG_INCOMPLETE if more bytes
 * are needed; or TG_INVALID or TG_TOO_LARGE. */
int http_head_scan(struct http_head_scan *scan, const uint8_t *bytes, size_t len, size_t *end);

struct http_head {
    struct http_request request;
    unsigned minor_version; /* HTTP/1.0 or 1.1 */
    struct http_header headers[HTTP_HEADERS_MAX];
};

/* Buffer size that http_head_parse needs for a head of len bytes: the head, and a copy of its path. */
static inline size_t http_head_text_bytes(size_t len)
{
    return len + (len < HTTP_TARGET_BYTES_MAX ? len : HTTP_TARGET_BYTES_MAX) + 2;
}

/* Parses, in place, a head accepted by http_head_scan. text holds its len bytes in a buffer of
 * http_head_text_bytes(len), and head's strings point into it. Returns TG_INVALID or TG_TOO_LARGE
 * with an HTTP status and a static error message. request.peer is left empty. */
int http_head_parse(struct http_head *head, char *text, size_t len, int *status,
                    const char **reason);

#endif
