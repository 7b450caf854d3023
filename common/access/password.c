/* SPDX-License-Identifier: Apache-2.0 */
/* mysql_native_password. */
#include "common/access/password.h"

/* Every request hashes a password, and SHA1() looks up its provider and allocates on each call. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <string.h>

#include "common/base/check.h"

static struct password_hash sha1(const void *bytes, size_t len)
{
    struct password_hash hash;
    SHA_CTX state;

    TG_CHECK(SHA1_Init(&state) && SHA1_Update(&state, bytes, len) &&
             SHA1_Final(hash.bytes, &state));
    return hash;
}

struct password_hash password_hash_of(const char *password)
{
    const struct password_hash once = sha1(password, strlen(password));

    return sha1(&once, sizeof once);
}

bool password_hash_parse(const char *text, struct password_hash *hash)
{
    const size_t digits = 2 * sizeof hash->bytes;

    return text[0] == '*' && strlen(text + 1) == digits &&
           strspn(text + 1, "0123456789abcdefABCDEF") == digits &&
           OPENSSL_hexstr2buf_ex(hash->bytes, sizeof hash->bytes, NULL, text + 1, '\0') == 1;
}

bool password_hash_equal(const struct password_hash *a, const struct password_hash *b)
{
    return CRYPTO_memcmp(a, b, sizeof *a) == 0;
}

struct password_hash password_hash_of_response(const struct password_hash *stored,
                                               const uint8_t nonce[PASSWORD_NONCE_BYTES],
                                               struct slice response)
{
    uint8_t salted[PASSWORD_NONCE_BYTES + PASSWORD_HASH_BYTES];

    if (response.len == 0)
        return password_hash_of("");
    memcpy(salted, nonce, PASSWORD_NONCE_BYTES);
    memcpy(salted + PASSWORD_NONCE_BYTES, stored, sizeof *stored);
    struct password_hash once = sha1(salted, sizeof salted);
    for (size_t i = 0; response.len == sizeof once && i < sizeof once; i++)
        once.bytes[i] ^= response.data[i];
    return sha1(&once, sizeof once);
}
