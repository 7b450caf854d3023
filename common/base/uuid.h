/* SPDX-License-Identifier: Apache-2.0 */
/* Random (version 4) UUIDs and their 8-4-4-4-12 lower-case text form. */
#ifndef TG_COMMON_BASE_UUID_H
#define TG_COMMON_BASE_UUID_H

#include <stdbool.h>
#include <stdint.h>

enum { UUID_TEXT_SIZE = 37 }; /* including the NUL */

struct random_source;

struct uuid {
    uint8_t bytes[16];
};

/* Builds a version 4 UUID from 16 random bytes. */
struct uuid uuid_v4(const uint8_t random[16]);
void uuid_print(const struct uuid *uuid, char out[UUID_TEXT_SIZE]);
/* Prints a new version 4 UUID. */
void uuid_generate(struct random_source *random, char out[UUID_TEXT_SIZE]);
/* Accepts any version, in either case, without surrounding text. Returns 0 or TG_INVALID. */
int uuid_parse(const char *text, struct uuid *uuid);

#endif
