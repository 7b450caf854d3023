/* SPDX-License-Identifier: Apache-2.0 */
/* msgpack primitives on buf and cursor. Most code should use record.h instead.
 * The reader is our own because msgpack-c's allocates whatever a length prefix claims: five bytes
 * of input could demand gigabytes. */
#ifndef TG_COMMON_CODEC_MSGPACK_H
#define TG_COMMON_CODEC_MSGPACK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

/* Writers append to buf. Errors are sticky in buf->err. */
void mp_array(struct buf *buf, uint32_t count);
void mp_uint(struct buf *buf, uint64_t value);
void mp_int(struct buf *buf, int64_t value);
void mp_bool(struct buf *buf, bool value);
void mp_nil(struct buf *buf);
void mp_str(struct buf *buf, const char *text); /* NULL writes "" */
void mp_str_slice(struct buf *buf, struct slice text);
void mp_bin(struct buf *buf, const void *data, size_t len);

/* Readers set a sticky TG_CORRUPT in the cursor and return zero values from then on. mp_skip
 * accepts at most MP_DEPTH_MAX levels of nesting. */
enum { MP_DEPTH_MAX = 16 };

/* Returns an array's element count. Fails if it exceeds max or the remaining input. */
uint32_t mp_read_array(struct cursor *cursor, uint32_t max);
/* Fails unless the next item is an array of exactly `count` elements. */
void mp_expect_array(struct cursor *cursor, uint32_t count);
uint64_t mp_read_uint(struct cursor *cursor);
/* Fails if the value exceeds max. */
uint64_t mp_read_uint_max(struct cursor *cursor, uint64_t max);
int64_t mp_read_int(struct cursor *cursor);
bool mp_read_bool(struct cursor *cursor);
/* If the next item is nil, consumes it and returns true. */
bool mp_read_nil(struct cursor *cursor);
/* Whether the next item is a bin. */
bool mp_is_bin(const struct cursor *cursor);
/* The result points into the cursor's input. Fails if it is longer than max. */
struct slice mp_read_str(struct cursor *cursor, size_t max);
struct slice mp_read_bin(struct cursor *cursor, size_t max);
/* Copies a string into out[cap] and terminates it. Fails if it does not fit or contains a NUL. */
void mp_read_cstr(struct cursor *cursor, char *out, size_t cap);
/* Returns a copy, which the caller frees, of a string of up to max bytes without NULs. Returns NULL
 * for nil and on failure (TG_CORRUPT or TG_NOMEM in the cursor). */
char *mp_read_text(struct cursor *cursor, size_t max);
/* Skips one item of any type. */
void mp_skip(struct cursor *cursor);

#endif
