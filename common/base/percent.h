/* SPDX-License-Identifier: Apache-2.0 */
/* Percent-encoding (RFC 3986 section 2). Both functions append to `out`. */
#ifndef TG_COMMON_BASE_PERCENT_H
#define TG_COMMON_BASE_PERCENT_H

#include "common/base/buf.h"

/* Escapes everything but letters, digits, -_.~ and the characters of `keep`. */
void percent_encode(struct slice text, const char *keep, struct buf *out);
/* Leaves a '%' that starts no escape, and %00, as they are. */
void percent_decode(struct slice text, bool plus_is_space, struct buf *out);

#endif
