/* SPDX-License-Identifier: Apache-2.0 */
/* Password hashes, of two kinds. mysql_native_password dictates SHA1(SHA1(password)), without a salt.
 * With caching_sha2_password the server chooses what it stores. Thread-safe; comparisons take constant time. */
#ifndef TG_COMMON_ACCESS_PASSWORD_H
#define TG_COMMON_ACCESS_PASSWORD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/random.h"

#define PASSWORD_PLUGIN_NATIVE "mysql_native_password"
#define PASSWORD_PLUGIN_SALTED "caching_sha2_password"

enum { PASSWORD_HASH_BYTES = 20, PASSWORD_NONCE_BYTES = 20, PASSWORD_LENGTH_MAX = 255 };

struct password_hash {
    uint8_t bytes[PASSWORD_HASH_BYTES];
};

struct password_hash password_hash_of(const char *password);
/* Parses MySQL's notation: '*' and 40 hexadecimal digits. */
bool password_hash_parse(const char *text, struct password_hash *hash);
bool password_hash_equal(const struct password_hash *a, const struct password_hash *b);

void password_make_nonce(struct random_source *random, uint8_t nonce[PASSWORD_NONCE_BYTES]);
/* The hash that a MySQL client's response proves: `stored` if it used the right password. The
 * response is SHA1(password) XOR SHA1(nonce, stored), or empty for an empty password. */
struct password_hash password_hash_of_response(const struct password_hash *stored,
                                               const uint8_t nonce[PASSWORD_NONCE_BYTES],
                                               struct slice response);

/* ---- Salted hashes: PBKDF2-HMAC-SHA256 (RFC 8018), as "$pbkdf2-sha256$ITERATIONS$SALT$KEY" ---- */

enum { PASSWORD_SALTED_BYTES = 128, PASSWORD_DIGEST_BYTES = 32 };

bool password_salted_is_valid(const char *salted);
/* These two take tens of milliseconds. For an invalid hash, the second takes as long and returns false. */
void password_salted_of(const char *password, struct random_source *random,
                        char salted[PASSWORD_SALTED_BYTES]);
bool password_salted_matches(const char *salted, const char *password);

/* SHA256(SHA256(password)), which a node keeps in memory once it has checked the password. */
struct password_digest {
    uint8_t bytes[PASSWORD_DIGEST_BYTES];
};

struct password_digest password_digest_of(const char *password);
/* The first 64 bits of SHA256(key, bytes), which cannot be predicted without the key. */
uint64_t password_keyed_hash(const struct password_digest *key, struct slice bytes);
bool password_digest_equal(const struct password_digest *a, const struct password_digest *b);
/* Whether the response is SHA256(password) XOR SHA256(digest, nonce). */
bool password_digest_proves(const struct password_digest *digest,
                            const uint8_t nonce[PASSWORD_NONCE_BYTES], struct slice response);

#endif
