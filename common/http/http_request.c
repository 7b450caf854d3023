/* SPDX-License-Identifier: Apache-2.0 */
/* Request accessors: headers, query parameters and percent-encoding. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/ascii.h"
#include "common/base/percent.h"
#include "common/http/http_server.h"

enum { HTTP_QUERY_NAME_BYTES = 128 };

/* Most lookups are for absent headers, and end at the first byte. */
static bool has_name(const struct http_header *header, const char *name)
{
    return header->name[0] == name[0] && strcmp(header->name, name) == 0;
}

const char *http_request_raw_header(const struct http_request *request, const char *name)
{
    for (size_t i = 0; i < request->header_count; i++)
        if (has_name(&request->headers[i], name))
            return request->headers[i].value;
    return NULL;
}

const char *http_request_header(const struct http_request *request, const char *name)
{
    const char *value = http_request_raw_header(request, name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Browsers send Sec-Fetch-* (W3C Fetch Metadata) only over HTTPS or to loopback. Elsewhere, Origin
 * marks every request that can change something or whose response a page could read. */
bool http_request_is_cross_origin(const struct http_request *request)
{
    const char *site = http_request_header(request, "sec-fetch-site");
    const char *origin = http_request_header(request, "origin");

    if (site != NULL) {
        const char *dest = http_request_header(request, "sec-fetch-dest");
        bool is_link =
            dest != NULL && strcmp(dest, "document") == 0 && strcmp(request->method, "GET") == 0;

        return strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0 && !is_link;
    }
    if (origin == NULL)
        return false;
    const char *host = http_request_header(request, "host");
    const char *authority = strstr(origin, "://"); /* a proxy may have changed the scheme */
    return host == NULL || authority == NULL || strcasecmp(authority + 3, host) != 0;
}

static bool has_conflicting_values(const struct http_request *request, const char *name)
{
    const char *first = NULL;
    for (size_t i = 0; i < request->header_count; i++) {
        if (!has_name(&request->headers[i], name))
            continue;
        if (first != NULL && strcmp(request->headers[i].value, first) != 0)
            return true;
        first = request->headers[i].value;
    }
    return false;
}

const char *http_request_conflicting_header(const struct http_request *request,
                                            const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (has_conflicting_values(request, names[i]))
            return names[i];
    return NULL;
}

static bool is_hyphenated(const char *sent, const char *name)
{
    size_t i = 0;

    while (name[i] != 0 && (sent[i] == '-' ? '_' : sent[i]) == name[i])
        i++;
    return name[i] == 0 && sent[i] == 0 && strcmp(sent, name) != 0;
}

const char *http_request_misspelled_header(const struct http_request *request,
                                           const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        for (size_t h = 0; h < request->header_count; h++)
            if (is_hyphenated(request->headers[h].name, names[i]))
                return names[i];
    return NULL;
}

static int http_decode(struct slice text, bool plus_is_space, char *out, size_t cap)
{
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.data[i];
        if (byte == '%') {
            int high = i + 2 < text.len ? ascii_hex_digit(text.data[i + 1]) : -1;
            int low = i + 2 < text.len ? ascii_hex_digit(text.data[i + 2]) : -1;
            if (high < 0 || low < 0 || high + low == 0)
                return TG_INVALID; /* %00 would truncate the string */
            byte = (uint8_t)(high * 16 + low);
            i += 2;
        } else if (byte == '+' && plus_is_space) {
            byte = ' ';
        }
        if (len + 1 >= cap)
            return TG_TOO_LARGE;
        out[len++] = (char)byte;
    }
    if (cap == 0)
        return TG_TOO_LARGE;
    out[len] = '\0';
    return 0;
}

int http_decode_segment(struct slice text, char *out, size_t cap)
{
    return http_decode(text, false, out, cap);
}

int http_request_read_headers(const struct http_request *request, const char *const *names,
                              size_t count, const char **values, struct tg_errmsg *msg)
{
    const char *name;
    char ignored[1];

    for (size_t i = 0; i < count; i++)
        values[i] = http_request_raw_header(request, names[i]);
    for (size_t i = 0; i < count; i++)
        if (values[i] == NULL &&
            http_request_query(request, names[i], 0, ignored, sizeof ignored) != TG_NOT_FOUND)
            return tg_fail(msg, TG_INVALID, "'%s' must be sent as a header, not in the URL",
                           names[i]);
    if ((name = http_request_misspelled_header(request, names, count)) != NULL)
        return tg_fail(msg, TG_INVALID, "header '%s' must be spelled with '_', not '-'", name);
    if ((name = http_request_conflicting_header(request, names, count)) != NULL)
        return tg_fail(msg, TG_INVALID, "header '%s' was sent twice with different values", name);
    return 0;
}

int http_request_query(const struct http_request *request, const char *name, unsigned nth,
                       char *out, size_t cap)
{
    const char *at = request->query;
    while (*at != '\0') {
        size_t len = (size_t)(strchrnul(at, '&') - at);
        /* Most lookups are for absent parameters, and end at the first byte. */
        size_t name_len = *at == *name || *at == '%' ? strcspn(at, "=&") : 0;
        char found[HTTP_QUERY_NAME_BYTES];
        if (name_len > 0 && http_decode(slice_of(at, name_len), true, found, sizeof found) == 0 &&
            strcmp(found, name) == 0 && nth-- == 0) {
            const char *value = at + name_len + (name_len < len ? 1 : 0);
            /* A label has no spaces, and one that was decoded with them would seem to be unused. */
            const bool plus_is_space = strcmp(name, "label") != 0;
            return http_decode(slice_of(value, (size_t)(at + len - value)), plus_is_space, out,
                               cap);
        }
        at += len;
        if (*at == '&')
            at++;
    }
    return TG_NOT_FOUND;
}

static bool is_known(struct slice name, const char *const *known, size_t count)
{
    char decoded[HTTP_QUERY_NAME_BYTES];
    if (http_decode(name, true, decoded, sizeof decoded) != 0)
        return false;
    for (size_t i = 0; i < count; i++) {
        if (strcmp(decoded, known[i]) == 0)
            return true;
    }
    return false;
}

int http_request_unknown_parameter(const struct http_request *request, const char *const *known,
                                   size_t count, char *out, size_t cap)
{
    for (const char *at = request->query; *at != '\0'; at += *at == '&') {
        size_t len = strcspn(at, "&");
        size_t name_len = strcspn(at, "=&");
        if (len > 0 && !is_known(slice_of(at, name_len), known, count)) {
            snprintf(out, cap, "%.*s", (int)name_len, at);
            return 0;
        }
        at += len;
    }
    return TG_NOT_FOUND;
}

void http_encode_userinfo(const char *text, struct buf *out)
{
    percent_encode(slice_str(text), "", out);
}
