/* SPDX-License-Identifier: Apache-2.0 */
/* XXH3 hashes: 64-bit checksums for blocks and frames, 128-bit digests for rowsets.
 * They are not cryptographic. */
#ifndef TG_COMMON_BASE_CHECKSUM_H
#define TG_COMMON_BASE_CHECKSUM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

uint64_t checksum64(const void *data, size_t len);
/* Also covers the key that the data is stored under, to detect misplaced values. */
uint64_t checksum64_named(const void *name, size_t name_len, const void *data, size_t len);

struct digest {
    uint8_t bytes[16];
};

bool digest_equal(const struct digest *a, const struct digest *b);
struct digest digest_of(const void *data, size_t len);

/* Incremental digest. The result does not depend on how the input is split. */
struct digest_stream;
struct digest_stream *digest_stream_open(void);
void digest_stream_add(struct digest_stream *stream, const void *data, size_t len);
struct digest digest_stream_value(const struct digest_stream *stream);
void digest_stream_close(struct digest_stream *stream);

#endif
