/* SPDX-License-Identifier: Apache-2.0 */
/* A load_source that decompresses another one as a stream. Truncated or corrupt input fails with
 * TG_CORRUPT; it never appears as a shorter body. */
#ifndef TG_FORMATS_TEXT_DECOMPRESSOR_H
#define TG_FORMATS_TEXT_DECOMPRESSOR_H

#include "formats/text/load_options.h"
#include "formats/text/load_source.h"

enum { DECOMPRESSOR_INPUT_BYTES = 64 * 1024 };

struct decompressor;

/* `kind` is not LOAD_PLAIN, and `inner` must outlive the decompressor. Reads fail with TG_TOO_LARGE
 * once the output exceeds output_max bytes. Returns 0, TG_NOMEM or TG_UNSUPPORTED. */
int decompressor_open(enum load_compression kind, struct load_source *inner, uint64_t output_max,
                      struct decompressor **decompressor);
void decompressor_close(struct decompressor *decompressor);
struct load_source *decompressor_source(struct decompressor *decompressor);

#endif
