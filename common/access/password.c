/* SPDX-License-Identifier: Apache-2.0 */
/* mysql_native_password and caching_sha2_password. */
#include "common/access/password.h"

/* Every request hashes a password, and SHA1() looks up its provider and allocates on each call. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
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

/* Some drivers handle the nonce as an ASCII string. */
void password_make_nonce(struct random_source *random, uint8_t nonce[PASSWORD_NONCE_BYTES])
{
    random_fill(random, nonce, PASSWORD_NONCE_BYTES);
    for (size_t i = 0; i < PASSWORD_NONCE_BYTES; i++)
        nonce[i] = (uint8_t)('0' + nonce[i] % 64);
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

/* ---- Salted hashes ---- */

/* Only this number of iterations is accepted, because users may set their own hash, and a login must take
 * as long as that of an unknown user. */
#define SALTED_PREFIX "$pbkdf2-sha256$100000$"
enum {
    ITERATIONS = 100000,
    SALT_DIGITS = 32,
    KEY_DIGITS = 2 * SHA256_DIGEST_LENGTH,
    SALT_AT = sizeof SALTED_PREFIX - 1,
    KEY_AT = SALT_AT + SALT_DIGITS + 1,
    SALTED_LENGTH = KEY_AT + KEY_DIGITS
};
_Static_assert(SALTED_LENGTH < (int)PASSWORD_SALTED_BYTES, "a hash fits");

/* The salt is its digits. */
static void derive(const char *password, const char *salt, char key[KEY_DIGITS + 1])
{
    uint8_t bytes[SHA256_DIGEST_LENGTH];

    TG_CHECK(PKCS5_PBKDF2_HMAC(password, (int)strlen(password), (const uint8_t *)salt, SALT_DIGITS,
                               ITERATIONS, EVP_sha256(), sizeof bytes, bytes) == 1);
    ascii_print_hex(bytes, sizeof bytes, key);
}

bool password_salted_is_valid(const char *salted)
{
    static const char DIGITS[] = "0123456789abcdef";

    return strlen(salted) == SALTED_LENGTH && strncmp(salted, SALTED_PREFIX, SALT_AT) == 0 &&
           strspn(salted + SALT_AT, DIGITS) == SALT_DIGITS && salted[KEY_AT - 1] == '$' &&
           strspn(salted + KEY_AT, DIGITS) == KEY_DIGITS;
}

void password_salted_of(const char *password, struct random_source *random,
                        char salted[PASSWORD_SALTED_BYTES])
{
    uint8_t salt[SALT_DIGITS / 2];

    random_fill(random, salt, sizeof salt);
    memcpy(salted, SALTED_PREFIX, SALT_AT);
    ascii_print_hex(salt, sizeof salt, salted + SALT_AT);
    salted[KEY_AT - 1] = '$';
    derive(password, salted + SALT_AT, salted + KEY_AT);
}

bool password_salted_matches(const char *salted, const char *password)
{
    static const char NO_SALT[SALT_DIGITS] = "";
    const bool is_valid = password_salted_is_valid(salted);
    char key[KEY_DIGITS + 1];

    derive(password, is_valid ? salted + SALT_AT : NO_SALT, key);
    return is_valid && CRYPTO_memcmp(key, salted + KEY_AT, KEY_DIGITS) == 0;
}

static struct password_digest sha256(struct slice first, struct slice second)
{
    struct password_digest digest;
    SHA256_CTX state;

    TG_CHECK(SHA256_Init(&state) && SHA256_Update(&state, first.data, first.len) &&
             SHA256_Update(&state, second.data, second.len) && SHA256_Final(digest.bytes, &state));
    return digest;
}

struct password_digest password_digest_of(const char *password)
{
    const struct password_digest once = sha256(slice_str(password), slice_str(""));

    return sha256(slice_of(&once, sizeof once), slice_str(""));
}

uint64_t password_keyed_hash(const struct password_digest *key, struct slice bytes)
{
    uint64_t hash;

    memcpy(&hash, sha256(slice_of(key, sizeof *key), bytes).bytes, sizeof hash);
    return hash;
}

bool password_digest_equal(const struct password_digest *a, const struct password_digest *b)
{
    return CRYPTO_memcmp(a, b, sizeof *a) == 0;
}

bool password_digest_proves(const struct password_digest *digest,
                            const uint8_t nonce[PASSWORD_NONCE_BYTES], struct slice response)
{
    struct password_digest once =
        sha256(slice_of(digest, sizeof *digest), slice_of(nonce, PASSWORD_NONCE_BYTES));

    if (response.len != sizeof once)
        return false;
    for (size_t i = 0; i < sizeof once; i++)
        once.bytes[i] ^= response.data[i];
    const struct password_digest twice = sha256(slice_of(&once, sizeof once), slice_str(""));
    return password_digest_equal(&twice, digest);
}
