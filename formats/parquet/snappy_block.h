/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes Snappy's raw format, in which most writers compress the pages of a Parquet file.
 *
 * Arrow's wheel has a decoder too, but it is built without inlining. That one is slower, and would
 * take a third of the time of a conversion. */
#ifndef TG_FORMATS_PARQUET_SNAPPY_BLOCK_H
#define TG_FORMATS_PARQUET_SNAPPY_BLOCK_H

#include <stddef.h>
#include <stdint.h>

/* Returns the decoded size, or -1 if the block is damaged or that size exceeds `cap`. Writes nothing
 * beyond the size that the block declares. */
int64_t snappy_block_decode(const uint8_t *block, size_t len, uint8_t *out, size_t cap);

#endif
