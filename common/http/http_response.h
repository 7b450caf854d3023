/* SPDX-License-Identifier: Apache-2.0 */
/* Serializes status lines, response headers and chunk sizes. Does no I/O. */
#ifndef TG_COMMON_HTTP_HTTP_RESPONSE_H
#define TG_COMMON_HTTP_HTTP_RESPONSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include "common/base/buf.h"

enum http_response_framing {
    HTTP_RESPONSE_LENGTH,
    HTTP_RESPONSE_CHUNKED,
    HTTP_RESPONSE_NO_BODY /* 204, 304 */
};

struct http_response_head {
    int status;
    const char *content_type; /* may be NULL */
    const char *headers;      /* CRLF-terminated lines, or NULL */
    enum http_response_framing framing;
    size_t length;
    bool keep_alive;
    time_t now;
};

void http_response_write_head(struct buf *out, const struct http_response_head *response);
void http_response_write_chunk_size(struct buf *out, size_t len);

#endif
