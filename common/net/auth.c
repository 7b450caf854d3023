/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP Basic credentials and the HMAC proofs that authenticate nodes. */
#include "common/net/auth.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>
#include <strings.h>

#include "common/base/address.h"
#include "common/base/base64.h"
#include "common/base/check.h"

enum {
    AUTH_DECODED_BYTES = AUTH_USER_BYTES + AUTH_PASSWORD_BYTES + 2, /* padding counts as bytes */
    AUTH_PROVED_BYTES_MAX = 512 /* role, NUL and the signed bytes */
};

static int auth_no_basic(struct tg_errmsg *msg)
{
    return tg_fail(msg, CAUSE_NO_CREDENTIALS, "no valid Basic authorization");
}

int auth_parse_basic(const char *header, struct auth_basic *basic, struct tg_errmsg *msg)
{
    memset(basic, 0, sizeof *basic);
    if (header == NULL ||
        (strncasecmp(header, "Basic ", 6) != 0 && strncasecmp(header, "Bearer ", 7) != 0))
        return auth_no_basic(msg);
    const char *encoded = header + 6;
    encoded += strspn(encoded, " ");
    char text[AUTH_DECODED_BYTES] = "";
    /* The check of the length keeps this buffer from growing, and leaves a NUL at its end. */
    struct buf decoded = {.data = (uint8_t *)text, .capacity = sizeof text};
    const bool is_text = strlen(encoded) / 4 * 3 < sizeof text &&
                         base64_decode(slice_str(encoded), &decoded) == 0 &&
                         strlen(text) == decoded.len;
    /* The first colon ends the user name; the password may contain more. As in Doris, user
     * "name@cluster" means "name". */
    char *colon = is_text ? strchr(text, ':') : NULL;
    size_t user_len = colon == NULL ? 0 : strcspn(text, "@:");
    size_t password_len = colon == NULL ? 0 : strlen(colon + 1);
    int err = 0;
    if (colon == NULL || user_len == 0 || user_len >= AUTH_USER_BYTES ||
        password_len >= AUTH_PASSWORD_BYTES) {
        err = auth_no_basic(msg);
    } else {
        memcpy(basic->user, text, user_len);
        memcpy(basic->password, colon + 1, password_len);
    }
    explicit_bzero(text, sizeof text);
    return err;
}

bool auth_equal(const void *a, size_t a_len, const void *b, size_t b_len)
{
    /* Timing may reveal the length, but not the contents. */
    return a_len == b_len && CRYPTO_memcmp(a, b, a_len) == 0;
}

void auth_prove(const char *secret, const char *role, const void *nonces, size_t len,
                unsigned char proof[AUTH_PROOF_BYTES])
{
    unsigned char text[AUTH_PROVED_BYTES_MAX];
    size_t role_len = strlen(role) + 1;
    TG_CHECK(role_len + len <= sizeof text);
    memcpy(text, role, role_len);
    memcpy(text + role_len, nonces, len);
    unsigned int proof_len = 0;
    TG_CHECK(HMAC(EVP_sha256(), secret, (int)strlen(secret), text, role_len + len, proof,
                  &proof_len) != NULL);
    TG_CHECK(proof_len == AUTH_PROOF_BYTES);
}

static bool auth_is_blank(const char *secret)
{
    return secret[strspn(secret, " \t\r\n")] == '\0';
}

int auth_check_options(const char *host, const char *secret, const char *second_secret,
                       bool has_password, struct tg_errmsg *msg)
{
    if (auth_is_blank(secret))
        return tg_fail(msg, TG_INVALID, "cluster_secret must not be empty");
    if (second_secret[0] != '\0' && auth_is_blank(second_secret))
        return tg_fail(msg, TG_INVALID, "second_cluster_secret has only spaces; remove the option");
    if (host_is_loopback(host))
        return 0;
    if (!has_password)
        return tg_fail(msg, TG_INVALID,
                       "host %s is not a loopback address and root_password is empty; set it, or "
                       "set allow_empty_password",
                       host);
    if (strcmp(secret, AUTH_DEFAULT_SECRET) == 0)
        return tg_fail(msg, TG_INVALID,
                       "host %s is not a loopback address and cluster_secret has its default "
                       "value, so anyone could join the cluster; set the same random "
                       "cluster_secret on all nodes (for example from \"openssl rand -hex 32\")",
                       host);
    if (strcmp(second_secret, AUTH_DEFAULT_SECRET) == 0)
        return tg_fail(msg, TG_INVALID,
                       "host %s is not a loopback address and second_cluster_secret is the default "
                       "secret, so anyone could join the cluster; remove that option",
                       host);
    return 0;
}
