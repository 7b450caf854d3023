/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the end of a JSON document by counting brackets outside strings. */
#include <string.h>

#include "common/base/json.h"

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

/* Whether c terminates a number or keyword. */
static bool is_delimiter(uint8_t c)
{
    return is_blank(c) || (c != 0 && strchr(",:[]{}\"", c) != NULL);
}

void json_scan_init(struct json_scan *scan)
{
    *scan = (struct json_scan){0};
}

/* Returns the offset after the closing quote, or len if the string continues. */
static size_t scan_string(struct json_scan *scan, const uint8_t *text, size_t at, size_t len)
{
    while (at < len) {
        if (scan->escaped) {
            scan->escaped = false;
            at++;
            continue;
        }
        const uint8_t *quote = memchr(text + at, '"', len - at);
        const size_t end = quote != NULL ? (size_t)(quote - text) : len;

        for (size_t i = end; i > at && text[i - 1] == '\\'; i--)
            scan->escaped = !scan->escaped;
        if (quote != NULL && !scan->escaped) {
            scan->in_string = false;
            return end + 1;
        }
        at = end;
    }
    return len;
}

static size_t scan_start(struct json_scan *scan, const uint8_t *text, size_t at, size_t len)
{
    while (at < len && is_blank(text[at]))
        at++;
    if (at == len)
        return at;
    scan->started = true;
    scan->in_string = text[at] == '"';
    scan->depth = text[at] == '{' || text[at] == '[';
    scan->scalar = !scan->in_string && scan->depth == 0;
    return at + 1; /* consume even an invalid byte, to guarantee progress */
}

int json_scan_feed(struct json_scan *scan, const void *piece, size_t len, size_t *used)
{
    const uint8_t *text = piece;
    size_t at = 0;
    *used = len;
    if (!scan->started) {
        at = scan_start(scan, text, at, len);
        if (!scan->started)
            return TG_INCOMPLETE;
    }
    if (scan->scalar) {
        while (at < len && !is_delimiter(text[at]))
            at++;
        *used = at;
        return at < len ? 0 : TG_INCOMPLETE;
    }
    for (;;) {
        if (scan->in_string) {
            at = scan_string(scan, text, at, len);
            if (scan->in_string)
                return TG_INCOMPLETE;
        }
        if (scan->depth == 0) {
            *used = at;
            return 0;
        }
        if (at == len)
            return TG_INCOMPLETE;
        uint8_t c = text[at++];
        if (c == '"') {
            scan->in_string = true;
        } else if (c == '{' || c == '[') {
            if (++scan->depth > JSON_SCAN_DEPTH_MAX)
                return TG_LIMIT;
        } else if (c == '}' || c == ']') {
            scan->depth--;
        }
    }
}
