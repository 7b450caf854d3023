/* SPDX-License-Identifier: Apache-2.0 */
/* Obtains an OAuth 2.0 access token with the client credentials grant (RFC 6749, section 4.4). */
#ifndef TG_COMMON_S3_OAUTH_H
#define TG_COMMON_S3_OAUTH_H

#include "common/s3/object_options.h"

enum { OAUTH_TOKEN_BYTES_MAX = 16 * 1024 };

/* Borrowed strings. */
struct oauth_client {
    const char *url; /* of the token server; http(s) */
    struct slice id;
    const char *secret;
    const char *scope; /* may be NULL */
    /* Sends the id and the secret in the body, as Iceberg's clients do. Otherwise they go in the
     * header, which every server must accept. */
    bool logs_in_with_body;
};

/* Sends one request, and blocks for up to 10 s. Of options->settings, it uses only the CA. Sets
 * issued->keys to the token with a NUL, and issued->expires_ms if the server gives a lifetime.
 *
 * Errors: TG_UNREACHABLE if a retry may help, TG_DENIED if the server refuses the client,
 * TG_NOT_FOUND if the response is not that of a token server, TG_REFUSED by the host policy,
 * TG_INVALID, TG_CANCELED and TG_NOMEM. Messages hold no secret. */
int oauth_fetch_token(const struct object_options *options, const struct oauth_client *client,
                      struct issued_credentials *issued, struct tg_errmsg *msg);

#endif
