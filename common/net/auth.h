/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP Basic credentials (RFC 7617) and the HMAC proofs that authenticate nodes. Thread-safe. */
#ifndef TG_COMMON_NET_AUTH_H
#define TG_COMMON_NET_AUTH_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/err.h"

enum { AUTH_USER_BYTES = 128, AUTH_PASSWORD_BYTES = 256 };

struct auth_basic {
    char user[AUTH_USER_BYTES]; /* without any "@cluster" suffix, as in Doris */
    char password[AUTH_PASSWORD_BYTES];
};

/* Parses an Authorization value, which may be NULL. The token of the scheme Bearer, which is all that some
 * Iceberg clients can send, is read like the credentials of Basic. On failure returns TG_DENIED with Doris's
 * message and CAUSE_NO_CREDENTIALS. */
int auth_parse_basic(const char *header, struct auth_basic *basic, struct tg_errmsg *msg);
/* Constant-time comparison. */
bool auth_equal(const void *a, size_t a_len, const void *b, size_t b_len);

/* Computes HMAC-SHA256(secret, role NUL nonces). The role keeps a proof made for one purpose from
 * being replayed for another. */
enum { AUTH_NONCE_BYTES = 32, AUTH_PROOF_BYTES = 32 };
void auth_prove(const char *secret, const char *role, const void *nonces, size_t len,
                unsigned char proof[AUTH_PROOF_BYTES]);

/* Public knowledge, so it is accepted only on a loopback address. */
#define AUTH_DEFAULT_SECRET "tidegate"

/* Checks that a node listening on host is protected. second_secret may be "". has_password:
 * root_password is set, or the operator allowed it to be empty. Returns TG_INVALID with a message that
 * names the option. */
int auth_check_options(const char *host, const char *secret, const char *second_secret,
                       bool has_password, struct tg_errmsg *msg);

#endif
