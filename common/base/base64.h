/* SPDX-License-Identifier: Apache-2.0 */
/* Strict Base64 (RFC 4648, with padding): only the canonical encoding is accepted. */
#ifndef TG_COMMON_BASE_BASE64_H
#define TG_COMMON_BASE_BASE64_H

#include "common/base/buf.h"

/* Appends the encoding of `bytes` to out. */
void base64_encode(struct slice bytes, struct buf *out);
/* Appends the decoded bytes to out. Returns TG_NOMEM, or TG_INVALID (leaving out unchanged) for
 * characters outside the alphabet, incorrect padding or non-zero trailing bits. */
int base64_decode(struct slice text, struct buf *out);

#endif
