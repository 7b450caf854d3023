/* SPDX-License-Identifier: Apache-2.0 */
/* The text form of VARBINARY, in which CSV, JSON and defaults hold its values: 0x, then two
 * hexadecimal digits per byte. The prefix is required, so that other text, such as Base64, is never
 * mistaken for it. Pure. */
#ifndef TG_COMMON_TYPES_TYPE_BINARY_H
#define TG_COMMON_TYPES_TYPE_BINARY_H

#include "common/types/vector.h"

/* The type of BLOB, and of computed binary values. */
#define TYPE_BLOB ((struct column_type){.kind = TYPE_VARBINARY, .length = STRING_BYTES_MAX})

static inline size_t binary_text_len(size_t bytes)
{
    return 2 + 2 * bytes;
}
/* Writes binary_text_len(bytes.len) bytes, and returns their end. */
uint8_t *binary_print(struct slice bytes, uint8_t *to);
/* Allocation failure sets out->err. */
void binary_append_text(struct slice bytes, struct buf *out);

/* Whether the text begins with a prefix that binary_parse accepts. */
static inline bool binary_has_prefix(struct slice text)
{
    return text.len >= 2 && text.data[1] == 'x' && (text.data[0] == '0' || text.data[0] == '\\');
}
/* Writes at most text.len / 2 bytes and sets *len, or returns false. Also accepts PostgreSQL's
 * prefix, \x. */
bool binary_parse(struct slice text, uint8_t *to, size_t *len);
/* Appends the bytes, unless it returns false. Allocation failure sets out->err. */
bool binary_append_parsed(struct slice text, struct buf *out);
/* Appends them as a row. Returns 0, TG_INVALID, TG_NOMEM or TG_LIMIT. */
int binary_append_value(struct slice text, struct vector *out);

/* The bytes as an unsigned big-endian number, as MySQL reads a bit literal. False if it exceeds 64
 * bits. */
bool binary_to_number(struct slice bytes, uint64_t *number);

#endif
