/* SPDX-License-Identifier: Apache-2.0 */
/* Incremental decoder for HTTP body framing (RFC 9112 sections 6 and 7.1). Does no I/O. It is
 * strict: the CRLF after each chunk is checked, and size lines and trailers are bounded. */
#ifndef TG_COMMON_HTTP_HTTP_BODY_H
#define TG_COMMON_HTTP_HTTP_BODY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

enum {
    HTTP_CHUNK_LINE_BYTES_MAX = 256, /* size and extensions */
    HTTP_CHUNK_DIGITS_MAX = 15,      /* hexadecimal; fits into 60 bits */
    HTTP_TRAILER_BYTES_MAX = 8 * 1024
};

enum http_body_kind { HTTP_BODY_BY_LENGTH, HTTP_BODY_BY_CHUNKS };

enum http_body_event {
    HTTP_BODY_MORE,  /* input exhausted; more is needed */
    HTTP_BODY_PIECE, /* *piece holds bytes of the body; call again */
    HTTP_BODY_DONE,  /* the body is complete; later bytes are not consumed */
    HTTP_BODY_BROKEN /* invalid framing; see body->reason */
};

struct http_body {
    enum http_body_kind kind;
    uint64_t left; /* bytes remaining in the body or current chunk */
    unsigned state;
    unsigned digits;
    unsigned line_bytes;
    unsigned trailer_bytes;
    bool trailer_line_empty;
    const char *reason;
};

/* length is used by HTTP_BODY_BY_LENGTH only. */
void http_body_init(struct http_body *body, enum http_body_kind kind, uint64_t length);
/* Decodes from *at up to end, advancing *at past the consumed bytes. */
enum http_body_event http_body_next(struct http_body *body, const uint8_t **at, const uint8_t *end,
                                    struct slice *piece);
/* True once the whole body is consumed, even before HTTP_BODY_DONE has been returned. */
bool http_body_is_complete(const struct http_body *body);

#endif
