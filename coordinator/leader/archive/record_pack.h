/* SPDX-License-Identifier: Apache-2.0 */
/* Compresses a few dozen similar records, such as consecutive transactions. It works on their msgpack
 * encoding and knows no field list. Pure functions; see "Packed records" in docs/internals/formats.md.
 *
 * General-purpose compression does badly on such records, because most of their bytes are counters,
 * times and UUIDs, which never repeat. So the integers are stored by column, as differences from a
 * similar value, and UUIDs as 16 bytes. Only the rest goes to zstd. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_RECORD_PACK_H
#define TG_COORDINATOR_LEADER_ARCHIVE_RECORD_PACK_H

#include "common/base/buf.h"

enum { PACK_RECORDS_MAX = 256, UUID_CHARS = 36 };

/* Appends the packed form of a sequence of encoded records, after checking that it unpacks to the same
 * bytes. Returns false, with `out` in any state, if that fails or saves nothing. */
bool record_pack(struct slice records, struct buf *out);

/* Reads the rest of `packed` into the empty buffer `records` and returns their number. Fails the cursor
 * if the input is malformed or the records exceed bytes_max. */
uint32_t record_unpack(struct cursor *packed, size_t bytes_max, struct buf *records);

/* True if the text is a UUID in lower case, or the start of one. */
bool is_uuid_prefix(struct slice text);
bool ends_with_uuid(struct slice text);

#endif
