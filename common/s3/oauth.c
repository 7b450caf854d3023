/* SPDX-License-Identifier: Apache-2.0 */
/* A job's owner chooses the token server, so its response is treated as hostile input. */
#include "common/s3/oauth.h"

#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/base64.h"
#include "common/base/json.h"
#include "common/base/percent.h"
#include "common/s3/transfer.h"

enum { REQUEST_MS = 10000, RESPONSE_BYTES_MAX = 64 * 1024, LIFETIME_SECONDS_MAX = 24 * 3600 };

static void print_form(const struct oauth_client *client, struct buf *form)
{
    buf_append_str(form, "grant_type=client_credentials");
    if (client->logs_in_with_body) {
        buf_append_str(form, "&client_id=");
        percent_encode(client->id, "", form);
        buf_append_str(form, "&client_secret=");
        percent_encode(slice_str(client->secret), "", form);
    }
    if (client->scope != NULL) {
        buf_append_str(form, "&scope=");
        percent_encode(slice_str(client->scope), "", form);
    }
}

/* Prints the header of RFC 6749, section 2.3.1. Returns it, or NULL if out of memory. */
static const char *print_authorization(const struct oauth_client *client, struct buf *header)
{
    struct buf login = BUF_INIT;

    percent_encode(client->id, "", &login);
    buf_append_u8(&login, ':');
    percent_encode(slice_str(client->secret), "", &login);
    buf_append_str(header, "Authorization: Basic ");
    base64_encode(buf_slice(&login), header);
    const bool is_complete = login.err == 0 && header->err == 0;
    buf_close(&login);
    return is_complete ? buf_cstr(header) : NULL;
}

static int send_request(struct transfer *t, const struct oauth_client *client,
                        struct tg_errmsg *msg)
{
    struct buf form = BUF_INIT, header = BUF_INIT;
    const char *authorization =
        client->logs_in_with_body ? "" : print_authorization(client, &header);

    print_form(client, &form);
    const struct transfer_request request = {
        .method = "POST",
        .url = client->url,
        .headers = {"Content-Type: application/x-www-form-urlencoded", authorization},
        .body = buf_slice(&form),
        .limit_ms = REQUEST_MS};
    int err = form.err != 0 || authorization == NULL ? tg_fail(msg, TG_NOMEM, "out of memory")
                                                     : transfer_start(t, &request, msg);
    if (err == 0)
        err = transfer_wait(t, RESPONSE_BYTES_MAX + 1, msg);
    buf_close(&form);
    buf_close(&header);
    if (err == TG_NOT_FOUND || err == TG_CONFLICT || t->status / 100 == 3)
        return tg_wrap(msg, TG_NOT_FOUND, "no token server responds at that address");
    if (err == 0 && t->body.len > RESPONSE_BYTES_MAX)
        return tg_fail(msg, TG_NOT_FOUND, "its response exceeds %d bytes; check the address",
                       RESPONSE_BYTES_MAX);
    return err;
}

/* Whether the text can be part of an HTTP header or of a SASL message. */
static bool is_token(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] < ' ' || text.data[i] > '~')
            return false;
    return text.len > 0 && text.len <= OAUTH_TOKEN_BYTES_MAX;
}

/* The lifetime counts from `asked_ms`, since the token may have been issued at once. Some servers
 * send it as a string. One that is not a whole number of seconds counts as unknown. */
static int read_response(const struct json_value *response, uint64_t asked_ms,
                         struct issued_credentials *issued, struct tg_errmsg *msg)
{
    const struct slice token = json_value_text(json_value_get(response, "access_token"));
    char lifetime[32];
    uint64_t seconds = 0;

    if (!is_token(token))
        return tg_fail(msg, TG_NOT_FOUND,
                       "its response has no valid token of at most %d bytes; check the address",
                       OAUTH_TOKEN_BYTES_MAX);
    ascii_copy(lifetime, sizeof lifetime, json_value_text(json_value_get(response, "expires_in")));
    if (ascii_parse_uint(lifetime, 1, UINT64_MAX, &seconds))
        issued->expires_ms = asked_ms + MIN(seconds, LIFETIME_SECONDS_MAX) * 1000;
    buf_append(&issued->keys, token.data, token.len);
    buf_append_u8(&issued->keys, 0);
    return issued->keys.err != 0 ? tg_fail(msg, TG_NOMEM, "out of memory") : 0;
}

int oauth_fetch_token(const struct object_options *options, const struct oauth_client *client,
                      struct issued_credentials *issued, struct tg_errmsg *msg)
{
    const uint64_t asked_ms = clock_wall_us(object_options_clock(options)) / 1000;
    struct transfer t = {.options = *options};
    struct json_doc *doc = NULL;

    t.options.settings = (struct object_settings){.ca_pem = options->settings.ca_pem};
    int err = send_request(&t, client, msg);
    if (err == 0 && t.body.len > 0 &&
        json_doc_parse(t.body.data, t.body.len, NULL, &doc, NULL) == TG_NOMEM)
        err = tg_fail(msg, TG_NOMEM, "out of memory");
    if (err == 0)
        err = read_response(doc != NULL ? json_doc_root(doc) : NULL, asked_ms, issued, msg);
    json_doc_close(doc);
    transfer_close(&t);
    return err;
}
