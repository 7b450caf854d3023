/* SPDX-License-Identifier: Apache-2.0 */
/* Patterns for object keys: * ** ? [a-z] [!a] {a,b} {01..12}, and \ to escape. Only ** matches a
 * slash. No wildcard matches at the start of a hidden name, one that starts with . or _ and is, as in
 * Spark, not a partition such as _day=1. Writers give such names to their working files.
 * Pure; the time is proportional to the product of the two lengths. */
#ifndef TG_COMMON_SOURCE_GLOB_H
#define TG_COMMON_SOURCE_GLOB_H

#include <stdbool.h>
#include <stddef.h>

enum { OBJECT_KEY_BYTES_MAX = 1024 /* as in S3 */ };

bool glob_is_valid(const char *pattern);
/* The length of the literal text at the start. */
size_t glob_prefix(const char *pattern);
/* False also for an invalid pattern, or a key that is too long. */
bool glob_matches(const char *pattern, const char *key);

#endif
