/* SPDX-License-Identifier: Apache-2.0 */
/* Drives libcurl's multi interface on the caller's thread, so a slow reader needs no queue: the socket
 * is read only while the caller waits. */
#include "common/s3/transfer.h"

#include <ctype.h>
#include <openssl/sha.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/address.h"
#include "common/base/ascii.h"
#include "common/base/bundle.h"
#include "common/base/clock.h"
#include "common/s3/s3_xml.h"

#define SET(t, option, value) (curl_easy_setopt((t)->easy, CURLOPT_##option, value) == CURLE_OK)

enum {
    POLL_MS = 100,
    CONNECT_MS = 10000,
    STALL_MS = 30000,
    PROGRESS_MS = 60000,
    POST_PROGRESS_MS = 30 * 60000, /* CompleteMultipartUpload sends only spaces while it works */
    BACKOFF_MS_MAX = 2000,
    REDIRECTS_MAX = 8,
    RECEIVE_BYTES = 256 * 1024,
    ERROR_BODY_BYTES = 64 * 1024
};

static uint64_t now_ms(const struct transfer *t)
{
    return clock_monotonic_ms(t->options.clock != NULL ? t->options.clock : clock_system());
}

static bool is_stopped(const struct transfer *t)
{
    return t->options.stop != NULL && atomic_load(t->options.stop);
}

/* ---- Requests ---- */

static size_t on_body(char *bytes, size_t size, size_t count, void *data)
{
    struct transfer *t = data;

    buf_append(&t->body, bytes, size * count);
    return t->body.err == 0 ? size * count : 0;
}

/* libcurl calls this for each address that it tries, also after a redirect. */
static curl_socket_t on_socket(void *data, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct transfer *t = data;
    CURLU *url = curl_url();
    char *text = NULL, *host = NULL, name[HOST_BYTES];

    (void)purpose;
    const bool allowed =
        url != NULL && curl_easy_getinfo(t->easy, CURLINFO_EFFECTIVE_URL, &text) == CURLE_OK &&
        curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
        address_parse_host(host, strlen(host), name, &t->refusal) == 0 &&
        host_policy_check(t->options.hosts, name, &address->addr, &t->refusal) == 0;
    curl_free(host);
    curl_url_cleanup(url);
    t->any_allowed |= allowed;
    return allowed ? socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol)
                   : CURL_SOCKET_BAD;
}

static size_t on_header(char *line, size_t size, size_t count, void *data)
{
    struct transfer *t = data;

    t->in_header = size * count > 0 && line[0] != '\r' && line[0] != '\n';
    /* A host responded, so any further connection is to the target of a redirect. */
    t->any_allowed = false;
    t->refusal.text[0] = '\0';
    return size * count;
}

static bool add_header(struct transfer *t, const char *prefix, const char *value)
{
    struct buf line = BUF_INIT;

    if (value == NULL || value[0] == '\0')
        return true;
    buf_printf(&line, "%s%s", prefix, value);
    struct curl_slist *all =
        buf_cstr(&line) != NULL ? curl_slist_append(t->headers, buf_cstr(&line)) : NULL;
    buf_close(&line);
    if (all != NULL)
        t->headers = all;
    return all != NULL;
}

static bool sign(struct transfer *t, struct slice body)
{
    const struct object_settings *s = &t->options.settings;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char scope[128], hex[2 * sizeof digest + 1];

    if (SHA256(body.data, body.len, digest) == NULL)
        return false;
    ascii_print_hex(digest, sizeof digest, hex);
    snprintf(scope, sizeof scope, "aws:amz:%s:s3", object_settings_region(s));
    return SET(t, AWS_SIGV4, scope) && SET(t, USERNAME, s->access_key) &&
           SET(t, PASSWORD, s->secret_key) && add_header(t, "x-amz-content-sha256: ", hex) &&
           add_header(t, "x-amz-security-token: ", s->session_token);
}

/* Redirects are not followed: they would carry the session token to another host. */
static bool set_s3_request(struct transfer *t, const struct transfer_request *r,
                           struct object_url url)
{
    struct buf text = BUF_INIT;

    if (r->on_bucket)
        url.path.len = 0;
    object_url_locate(&t->options.settings, &url, &text);
    if (r->query != NULL)
        buf_printf(&text, "?%s", r->query);
    bool ok = buf_cstr(&text) != NULL && SET(t, URL, buf_cstr(&text)) && SET(t, PATH_AS_IS, 1L) &&
              SET(t, CUSTOMREQUEST, r->method) &&
              SET(t, NOBODY, (long)(strcmp(r->method, "HEAD") == 0));
    buf_close(&text);
    if (ok && (strcmp(r->method, "PUT") == 0 || strcmp(r->method, "POST") == 0))
        ok = SET(t, POSTFIELDSIZE_LARGE, (curl_off_t)r->body.len) &&
             SET(t, POSTFIELDS, r->body.len > 0 ? (const char *)r->body.data : "") &&
             add_header(t, "Content-Type: ", "application/octet-stream");
    return ok && (t->options.settings.access_key == NULL || sign(t, r->body));
}

/* libcurl drops Authorization on a redirect to another host or port. */
static bool set_http_request(struct transfer *t, const char *url)
{
    return SET(t, URL, url) && SET(t, FOLLOWLOCATION, 1L) &&
           SET(t, MAXREDIRS, (long)REDIRECTS_MAX) &&
           SET(t, REDIR_PROTOCOLS_STR,
               strncasecmp(url, "https", 5) == 0 ? "https" : "http,https") &&
           add_header(t, "Authorization: ", t->options.settings.authorization);
}

static bool set_connection(struct transfer *t)
{
    const struct object_settings *s = &t->options.settings;
    struct curl_blob ca = {(void *)s->ca_pem, s->ca_pem != NULL ? strlen(s->ca_pem) : 0,
                           CURL_BLOB_COPY};
    const char *ca_file = s->ca_file != NULL ? s->ca_file : bundle_ca_file();

    /* A proxy would hide the address from the policy. */
    if (t->options.hosts != NULL &&
        !(SET(t, PROXY, "") && SET(t, OPENSOCKETFUNCTION, on_socket) && SET(t, OPENSOCKETDATA, t)))
        return false;
    return SET(t, PROTOCOLS_STR, "http,https") &&
           SET(t, HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(t, NOSIGNAL, 1L) &&
           SET(t, CONNECTTIMEOUT_MS, (long)CONNECT_MS) && SET(t, USERAGENT, "tidegate") &&
           SET(t, BUFFERSIZE, (long)RECEIVE_BYTES) && SET(t, ERRORBUFFER, t->error) &&
           SET(t, WRITEFUNCTION, on_body) && SET(t, WRITEDATA, t) &&
           SET(t, HEADERFUNCTION, on_header) && SET(t, HEADERDATA, t) &&
           (s->ca_pem != NULL ? SET(t, CAINFO_BLOB, &ca)
                              : ca_file == NULL || SET(t, CAINFO, ca_file));
}

/* Idle connections stay in the multi handle. */
static void end_request(struct transfer *t)
{
    if (t->multi != NULL && t->easy != NULL)
        curl_multi_remove_handle(t->multi, t->easy);
    curl_easy_cleanup(t->easy);
    curl_slist_free_all(t->headers);
    buf_clear(&t->body);
    *t = (struct transfer){.options = t->options,
                           .body = t->body,
                           .failing_since_ms = t->failing_since_ms,
                           .multi = t->multi};
}

void transfer_close(struct transfer *t)
{
    end_request(t);
    if (t->multi != NULL)
        curl_multi_cleanup(t->multi);
    buf_close(&t->body);
}

/* ---- Responses ---- */

const char *transfer_header(const struct transfer *t, const char *name)
{
    struct curl_header *header;

    return curl_easy_header(t->easy, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK &&
                   strpbrk(header->value, "\r\n") == NULL
               ? header->value
               : "";
}

static int connection_error(const struct transfer *t, struct tg_errmsg *msg)
{
    const char *text = t->error[0] != '\0' ? t->error : curl_easy_strerror(t->result);

    if (t->refusal.text[0] != '\0' && !t->any_allowed)
        return tg_fail(msg, TG_REFUSED, "%s", t->refusal.text);
    if (t->result == CURLE_OUT_OF_MEMORY || t->body.err != 0)
        return tg_fail(msg, TG_NOMEM, "out of memory");
    /* The detailed text of these may quote a URL. */
    if (t->result == CURLE_UNSUPPORTED_PROTOCOL || t->result == CURLE_URL_MALFORMAT ||
        t->result == CURLE_TOO_MANY_REDIRECTS)
        return tg_fail(msg, TG_INVALID, "%s; check the URL and where it redirects",
                       curl_easy_strerror(t->result));
    /* What OpenSSL makes of a response in plain HTTP. */
    if (t->result == CURLE_SSL_CONNECT_ERROR && (strstr(text, "wrong version number") != NULL ||
                                                 strstr(text, "packet length too long") != NULL))
        return tg_fail(msg, TG_INVALID, "the server does not use TLS; start the %s with http://",
                       t->is_s3 ? "endpoint" : "URL");
    const bool permanent =
        t->result == CURLE_PEER_FAILED_VERIFICATION || t->result == CURLE_SSL_CACERT_BADFILE;
    return tg_fail(msg, permanent ? TG_INVALID : TG_UNREACHABLE, "%s", text);
}

static uint64_t transferred(const struct transfer *t)
{
    curl_off_t sent = 0;

    curl_easy_getinfo(t->easy, CURLINFO_SIZE_UPLOAD_T, &sent);
    return (uint64_t)sent + t->body.len;
}

int transfer_wait(struct transfer *t, size_t want, struct tg_errmsg *msg)
{
    const unsigned progress_ms = t->is_post ? POST_PROGRESS_MS : PROGRESS_MS;
    uint64_t last_ms = now_ms(t), silent_ms = 0;

    while (t->body.len < want && !t->ended) {
        const uint64_t before = transferred(t);
        int count;

        if (is_stopped(t))
            return tg_fail(msg, TG_CANCELED, "the transfer was stopped");
        if (silent_ms > STALL_MS)
            return tg_fail(msg, TG_UNREACHABLE, "the server sent nothing for %d seconds",
                           STALL_MS / 1000);
        if (t->waited_ms > progress_ms)
            return tg_fail(msg, TG_UNREACHABLE,
                           "the server transferred less than %d KiB in %u seconds",
                           TRANSFER_PROGRESS_BYTES / 1024, progress_ms / 1000);
        if (curl_multi_poll(t->multi, NULL, 0, POLL_MS, NULL) != CURLM_OK ||
            curl_multi_perform(t->multi, &count) != CURLM_OK)
            return tg_fail(msg, TG_NOMEM, "out of memory or file descriptors");
        const CURLMsg *end = curl_multi_info_read(t->multi, &count);
        if (end != NULL) {
            t->ended = true;
            t->result = end->data.result;
        }
        const uint64_t after = transferred(t), step_ms = now_ms(t) - last_ms;
        last_ms += step_ms;
        silent_ms = after != before ? 0 : silent_ms + step_ms;
        t->waited_ms += step_ms;
        if (after > before && (t->moved_bytes += after - before) >= TRANSFER_PROGRESS_BYTES)
            t->moved_bytes = t->waited_ms = 0;
    }
    return t->body.err == 0 && (t->body.len >= want || t->result == CURLE_OK)
               ? 0
               : connection_error(t, msg);
}

/* Shows only the code of an S3 error, because the rest may repeat credentials. */
static int status_error(const struct transfer *t, struct tg_errmsg *msg)
{
    const long status = t->status;
    const char *region = transfer_header(t, "x-amz-bucket-region");
    struct buf text = BUF_INIT;
    const char *found = s3_xml_text(buf_slice(&t->body), "/Error/Code", &text);
    char code[64] = "", what[96];

    for (size_t i = 0; found != NULL && isalnum((unsigned char)found[i]) && i + 1 < sizeof code;
         i++)
        code[i] = found[i];
    buf_close(&text);
    snprintf(what, sizeof what, "HTTP %ld%s%s", status, code[0] != '\0' ? " " : "", code);
    if (status < 300 || status == 408 || status == 429 || (status >= 500 && status != 501) ||
        strcmp(code, "RequestTimeout") == 0)
        return tg_fail(msg, TG_UNREACHABLE, "%s", what);
    if (status == 401 || status == 403)
        return tg_fail(msg, TG_DENIED, "%s; check the credentials and their permissions", what);
    if (status == 404 || status == 410)
        return tg_fail(msg, TG_NOT_FOUND, "not found (%s)", what);
    if (status == 409 || status == 412)
        return tg_fail(msg, TG_CONFLICT, "%s", what);
    if (t->is_s3 && region[0] != '\0')
        return tg_fail(msg, TG_INVALID, "%s; the bucket is in region %.64s", what, region);
    return tg_fail(msg, TG_INVALID, "%s%s", what,
                   t->is_s3 ? "; check the endpoint and the region" : "");
}

int transfer_start(struct transfer *t, const struct transfer_request *request,
                   struct tg_errmsg *msg)
{
    struct object_url url;

    end_request(t);
    int err = object_url_parse(request->url, &url, msg);
    if (err != 0)
        return err;
    t->is_s3 = url.bucket.len > 0;
    t->is_post = strcmp(request->method, "POST") == 0;
    t->easy = curl_easy_init(); /* also initializes libcurl, which is thread-safe since 7.84 */
    if (t->easy == NULL || (t->multi == NULL && (t->multi = curl_multi_init()) == NULL) ||
        !set_connection(t) ||
        !(t->is_s3 ? set_s3_request(t, request, url) : set_http_request(t, request->url)) ||
        !add_header(t, "", request->headers[0]) || !add_header(t, "", request->headers[1]) ||
        !SET(t, HTTPHEADER, t->headers) || curl_multi_add_handle(t->multi, t->easy) != CURLM_OK)
        return tg_fail(msg, TG_NOMEM, "out of memory");
    if ((err = transfer_wait(t, 1, msg)) != 0)
        return err;
    if (t->in_header && t->body.len == 0) /* libcurl takes that for an empty response */
        return tg_fail(msg, TG_UNREACHABLE, "the connection closed within the response header");
    curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &t->status);
    if (t->status / 100 == 2)
        return 0;
    (void)transfer_wait(t, ERROR_BODY_BYTES, NULL);
    return status_error(t, msg);
}

bool transfer_retry(struct transfer *t, int err)
{
    if (err != TG_UNREACHABLE)
        return false;
    const uint64_t now = now_ms(t);
    if (t->failing_since_ms == 0)
        t->failing_since_ms = now;
    const uint64_t failing_ms = now - t->failing_since_ms;
    if (failing_ms >= t->options.retry_ms)
        return false;
    /* Waiting as long as the failure has lasted doubles the interval. */
    for (uint64_t ms = 0; ms <= failing_ms && ms < BACKOFF_MS_MAX && !is_stopped(t); ms += POLL_MS)
        poll(NULL, 0, POLL_MS);
    return true;
}

int transfer_call(struct transfer *t, const struct transfer_request *request, struct tg_errmsg *msg)
{
    struct buf code = BUF_INIT;
    int err;

    t->failing_since_ms = 0;
    do {
        err = transfer_start(t, request, msg);
        if (err == 0)
            err = transfer_wait(t, S3_XML_BYTES_MAX + 1, msg);
        /* CompleteMultipartUpload can fail after it has sent status 200. */
        if (err == 0 && t->is_post &&
            s3_xml_text(buf_slice(&t->body), "/Error/Code", &code) != NULL)
            err = status_error(t, msg);
    } while (transfer_retry(t, err));
    buf_close(&code);
    return err;
}
