/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes the canonical form of a request, and signs that with a key derived from its scope. */
#include "common/s3/sigv4.h"

#include <ctype.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/percent.h"
#include "common/source/object_url.h"

enum { HEADERS_MAX = 16, HEX_BYTES = 2 * SHA256_DIGEST_LENGTH + 1 };

static bool hash(struct slice bytes, char hex[HEX_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];

    if (SHA256(bytes.data, bytes.len, digest) == NULL)
        return false;
    ascii_print_hex(digest, sizeof digest, hex);
    return true;
}

bool header_add(struct curl_slist **headers, const char *format, ...)
{
    struct buf line = BUF_INIT;
    va_list args;

    va_start(args, format);
    buf_vprintf(&line, format, args);
    va_end(args);
    struct curl_slist *all =
        buf_cstr(&line) != NULL ? curl_slist_append(*headers, buf_cstr(&line)) : NULL;
    buf_close(&line);
    if (all != NULL)
        *headers = all;
    return all != NULL;
}

static int compare_names(const void *left, const void *right)
{
    const char *a = *(const char *const *)left, *b = *(const char *const *)right;
    const size_t a_len = strcspn(a, ":"), b_len = strcspn(b, ":");
    const int order = strncasecmp(a, b, a_len < b_len ? a_len : b_len);

    return order != 0 ? order : (a_len > b_len) - (a_len < b_len);
}

static void print_headers(const struct curl_slist *headers, struct buf *out, struct buf *names)
{
    const char *lines[HEADERS_MAX] = {NULL};
    size_t count = 0;

    for (; headers != NULL; headers = headers->next) {
        TG_CHECK(count < HEADERS_MAX);
        lines[count++] = headers->data;
    }
    qsort(lines, count, sizeof *lines, compare_names);
    for (size_t i = 0; i < count; i++) {
        const char *at = lines[i];

        buf_append_str(names, i > 0 ? ";" : "");
        for (; *at != ':'; at++) {
            buf_append_u8(out, (uint8_t)tolower((unsigned char)*at));
            buf_append_u8(names, (uint8_t)tolower((unsigned char)*at));
        }
        buf_append_u8(out, ':');
        for (at += 1 + strspn(at + 1, " "); *at != '\0'; at++)
            if (*at != ' ' || (at[1] != ' ' && at[1] != '\0'))
                buf_append_u8(out, (uint8_t)*at);
        buf_append_u8(out, '\n');
    }
}

static bool print_signature(const struct sigv4_request *r, const char *date, struct slice text,
                            char hex[HEX_BYTES])
{
    const struct slice steps[] = {slice_of(date, 8), slice_str(r->region), slice_str(r->service),
                                  slice_str("aws4_request"), text};
    uint8_t mac[SHA256_DIGEST_LENGTH] = {0};
    struct buf key = BUF_INIT;
    bool ok = true;

    buf_printf(&key, "AWS4%s", r->secret_key);
    for (size_t i = 0; ok && i < sizeof steps / sizeof steps[0]; i++) {
        ok = key.err == 0 && HMAC(EVP_sha256(), key.data, (int)key.len, steps[i].data, steps[i].len,
                                  mac, NULL) != NULL;
        buf_clear(&key);
        buf_append(&key, mac, sizeof mac);
    }
    buf_close(&key);
    ascii_print_hex(mac, sizeof mac, hex);
    return ok;
}

/* What both kinds of signature derive from a request. */
struct signing {
    const struct sigv4_request *request;
    struct slice host, path;
    const char *query; /* without its '?' */
    char date[32], scope[192];
    char body_hash[HEX_BYTES];
};

static bool begin(const struct sigv4_request *r, struct signing *s)
{
    const char *host = strstr(r->url, "://") + 3, *path = host + strcspn(host, "/?");
    const char *query = path + strcspn(path, "?");
    const char *usual_port = strncasecmp(r->url, "https", 5) == 0 ? ":443" : ":80";
    struct tm utc;

    *s = (struct signing){.request = r,
                          .host = slice_of(host, (size_t)(path - host)),
                          .path = slice_of(path, (size_t)(query - path)),
                          .query = query + (*query == '?')};
    if (object_name_ends_with(s->host, usual_port))
        s->host.len -= strlen(usual_port);
    strftime(s->date, sizeof s->date, "%Y%m%dT%H%M%SZ",
             gmtime_r(&(time_t){(time_t)r->time_s}, &utc));
    snprintf(s->scope, sizeof s->scope, "%.8s/%s/%s/aws4_request", s->date, r->region, r->service);
    return hash(r->body, s->body_hash);
}

/* Signs the request with a sorted query and these headers, and appends their names to `names`. */
static bool sign(const struct signing *s, struct slice query, const struct curl_slist *headers,
                 struct buf *names, char signature[HEX_BYTES])
{
    const struct sigv4_request *r = s->request;
    struct buf text = BUF_INIT;
    char hex[HEX_BYTES] = "";

    /* All services but S3 escape the path twice. */
    buf_printf(&text, "%s\n%s", r->method, s->path.len == 0 ? "/" : "");
    percent_encode(s->path, strcmp(r->service, "s3") == 0 ? "/%" : "/", &text);
    buf_printf(&text, "\n%.*s\n", (int)query.len, (const char *)query.data);
    print_headers(headers, &text, names);
    bool ok = buf_cstr(names) != NULL;
    buf_printf(&text, "\n%s\n%s", ok ? buf_cstr(names) : "", s->body_hash);
    ok = ok && text.err == 0 && hash(buf_slice(&text), hex);

    buf_clear(&text);
    buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%s\n%s", s->date, s->scope, hex);
    ok = ok && text.err == 0 && print_signature(r, s->date, buf_slice(&text), signature);
    buf_close(&text);
    return ok;
}

static bool add_host(const struct signing *s, struct curl_slist **headers)
{
    return header_add(headers, "Host: %.*s", (int)s->host.len, (const char *)s->host.data);
}

bool sigv4_sign(const struct sigv4_request *request, struct curl_slist **headers)
{
    struct signing s;
    struct buf names = BUF_INIT;
    char signature[HEX_BYTES] = "";

    const bool ok =
        begin(request, &s) && add_host(&s, headers) &&
        header_add(headers, "x-amz-content-sha256: %s", s.body_hash) &&
        header_add(headers, "x-amz-date: %s", s.date) &&
        sign(&s, slice_str(s.query), *headers, &names, signature) &&
        header_add(
            headers,
            "Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s",
            request->access_key, s.scope, buf_cstr(&names), signature);
    buf_close(&names);
    return ok;
}

/* Appends the parameters of a presigned URL that sort before the session token. */
static void print_credential(const struct signing *s, unsigned seconds, struct buf *out)
{
    buf_append_str(out, "&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=");
    percent_encode(slice_str(s->request->access_key), "", out);
    buf_append_str(out, "%2F");
    percent_encode(slice_str(s->scope), "", out);
    buf_printf(out, "&X-Amz-Date=%s&X-Amz-Expires=%u", s->date, seconds);
}

static void print_session_token(const char *token, struct buf *out)
{
    if (token == NULL || token[0] == '\0')
        return;
    buf_append_str(out, "&X-Amz-Security-Token=");
    percent_encode(slice_str(token), "", out);
}

/* The signature covers the sorted query. The URL has the order of Amazon's SDK for Python instead,
 * so that tests can compare the two byte by byte. */
bool sigv4_presign(const struct sigv4_request *request, const char *session_token, unsigned seconds,
                   struct buf *url)
{
    static const char SIGNED_HEADERS[] = "&X-Amz-SignedHeaders=host";
    struct signing s;
    struct curl_slist *headers = NULL;
    struct buf query = BUF_INIT, names = BUF_INIT;
    char signature[HEX_BYTES] = "";
    bool ok = begin(request, &s) && add_host(&s, &headers);

    buf_append_str(&query, s.query);
    print_credential(&s, seconds, &query);
    print_session_token(session_token, &query);
    buf_append_str(&query, SIGNED_HEADERS);
    ok = ok && query.err == 0 && sign(&s, buf_slice(&query), headers, &names, signature);

    buf_append_str(url, request->url);
    print_credential(&s, seconds, url);
    buf_append_str(url, SIGNED_HEADERS);
    print_session_token(session_token, url);
    buf_printf(url, "&X-Amz-Signature=%s", signature);
    curl_slist_free_all(headers);
    buf_close(&query);
    buf_close(&names);
    return ok && url->err == 0;
}
