/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes request target decoding and read parameter parsing. Checks that tokens advance. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/http/http_server.h"
#include "participant/read/read_request.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int lookup(void *ctx, const char *name, unsigned nth, char *out, size_t cap)
{
    return http_request_query(ctx, name, nth, out, cap);
}

static void check_token(const char *text)
{
    struct feed_token token;
    uint8_t key[FEED_TOKEN_KEY_MAX];
    if (!feed_token_parse(text, &token) || token.kind != TOKEN_KEY)
        return;
    struct slice next = slice_of(key, feed_token_next_key(&token, key));
    TG_CHECK(slice_compare(next, slice_of(token.key, token.key_len)) > 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct read_request request; /* too large for the stack */
    struct http_request http = {0};
    struct tg_errmsg msg = {0};
    char part[256];
    char unknown[64];
    size_t count;
    char *query = size <= HTTP_TARGET_BYTES_MAX ? malloc(size + 1) : NULL;
    if (query == NULL)
        return 0;
    if (size > 0)
        memcpy(query, data, size);
    query[size] = '\0';
    (void)http_decode_segment(slice_of(data, size), part, sizeof part);
    http.query = query;
    for (int kind = READ_SCAN; kind <= READ_DB_CHANGES; kind++) {
        const char *const *known = read_request_parameters((enum read_kind)kind, &count);
        (void)http_request_unknown_parameter(&http, known, count, unknown, sizeof unknown);
        msg.text[0] = '\0';
        int err = read_request_parse((enum read_kind)kind, "d", "t", lookup, &http, &request, &msg);
        TG_CHECK(err == 0 || msg.text[0] != '\0');
        read_request_close(&request);
    }
    check_token(query);
    free(query);
    return 0;
}
