/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and formats timestamps (microseconds since the Unix epoch). */
#ifndef TG_COMMON_BASE_TIME_TEXT_H
#define TG_COMMON_BASE_TIME_TEXT_H

#include <stdint.h>

#include "common/base/err.h"

/* Parses RFC 3339 ("2026-01-31T12:00:00.123456+01:00") or a number of microseconds. Also accepts a
 * space for the T, a decimal comma, omitted seconds, +0100, +01, and a space for a URL-decoded '+'.
 * A time without an offset is TG_INVALID.
 * Digits beyond microseconds are truncated. This preserves `x <= time` and `x > time` for whole
 * microseconds x, which are the comparisons that as_of, until and after need. */
int time_text_parse(const char *text, uint64_t *us, struct tg_errmsg *msg);

/* Formats as RFC 3339 in UTC with microseconds: 27 characters and a NUL. */
enum { TIME_TEXT_SIZE = 32 };
void time_text_print(uint64_t us, char out[TIME_TEXT_SIZE]);

/* Where a number can be a version or a time, it is a time from this one on, which is in 1973. */
#define TIME_TEXT_FIRST_US UINT64_C(100000000000000)

#endif
