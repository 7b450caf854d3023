/* SPDX-License-Identifier: Apache-2.0 */
/* Reads untrusted FlatBuffers (flatbuffers.dev/internals), the encoding of Arrow's metadata.
 *
 * Each access checks its own bounds. A failed one sets `malformed` and reads as an absent field. A
 * verifier would instead visit every path, of which shared tables allow exponentially many. */
#ifndef TG_FORMATS_ARROW_FLATBUF_H
#define TG_FORMATS_ARROW_FLATBUF_H

#include "common/base/buf.h"

struct flatbuf {
    struct slice bytes;
    bool malformed;
};

struct flat_table {
    struct flatbuf *buf;
    uint64_t at; /* 0 if the table is absent, as all its fields then are */
};

/* `id` is the position of a field in the declaration of its table. A union takes two. */
struct flat_table flat_root(struct flatbuf *buf);
struct flat_table flat_table(struct flat_table table, unsigned id);
/* A scalar of 1 to 8 bytes, zero-extended. */
uint64_t flat_uint(struct flat_table table, unsigned id, unsigned width, uint64_t absent);
/* The bytes of a string, or of a vector with elements of `width` bytes. Empty if absent. */
struct slice flat_vector(struct flat_table table, unsigned id, unsigned width);
/* For vectors of tables; index < flat_count. */
uint32_t flat_count(struct flat_table table, unsigned id);
struct flat_table flat_element(struct flat_table table, unsigned id, uint32_t index);

#endif
