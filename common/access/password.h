/* SPDX-License-Identifier: Apache-2.0 */
/* Password hashes. The MySQL port's mysql_native_password dictates their form: SHA1(SHA1(password)),
 * without a salt. Thread-safe; comparisons take constant time. */
#ifndef TG_COMMON_ACCESS_PASSWORD_H
#define TG_COMMON_ACCESS_PASSWORD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

enum { PASSWORD_HASH_BYTES = 20, PASSWORD_NONCE_BYTES = 20, PASSWORD_LENGTH_MAX = 255 };

struct password_hash {
    uint8_t bytes[PASSWORD_HASH_BYTES];
};

struct password_hash password_hash_of(const char *password);
/* Parses MySQL's notation: '*' and 40 hexadecimal digits. */
bool password_hash_parse(const char *text, struct password_hash *hash);
bool password_hash_equal(const struct password_hash *a, const struct password_hash *b);

/* The hash that a MySQL client's response proves: `stored` if it used the right password. The
 * response is SHA1(password) XOR SHA1(nonce, stored), or empty for an empty password. */
struct password_hash password_hash_of_response(const struct password_hash *stored,
                                               const uint8_t nonce[PASSWORD_NONCE_BYTES],
                                               struct slice response);

#endif
