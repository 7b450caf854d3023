/* SPDX-License-Identifier: Apache-2.0 */
/* The byte stream of a load's body, read by the load's worker thread. */
#ifndef TG_FORMATS_TEXT_LOAD_SOURCE_H
#define TG_FORMATS_TEXT_LOAD_SOURCE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "formats/text/load_options.h"

/* One of several inputs of a load. Each is decompressed and parsed from its own beginning. */
struct load_file {
    struct load_source *body;
    enum load_compression compression;
    uint64_t size_hint; /* bytes, or 0 if unknown */
    const char *name;   /* for error messages */
    const char *path;   /* for options->extra_columns */
};

struct load_source {
    /* Reads 1..cap bytes, blocking until deadline_ms on the load's clock; *n is 0 at the end. Fails
     * with TG_TIMEOUT, TG_CLOSED (client disconnect or bad framing), TG_CANCELED, TG_CORRUPT,
     * TG_TOO_LARGE or TG_NOMEM, and sets `msg`. */
    int (*read)(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                size_t *n, struct tg_errmsg *msg);
    /* Whether a chunk of input, or its end, can be read without waiting for the sender. If not, the
     * load first finishes what it has. NULL means yes. */
    bool (*is_ahead)(struct load_source *source);
    /* Tells the source whether memory is short, so that it buffers less input. Returns the total
     * bytes to charge for its buffers, including those already allocated. Called on the load's thread.
     * If NULL, the load assumes the smallest body queue. If set, `read` can be repeated after TG_TIMEOUT. */
    size_t (*limit_buffers)(struct load_source *source, bool is_short);
    /* Called when the load is ready for the body. May be NULL. */
    void (*accept)(struct load_source *source);
    /* If set, it is called instead of `read`. It fills in a zeroed *file, which is valid until the next
     * call and has no body after the last file. After an error, only the name is set. */
    int (*next_file)(struct load_source *source, struct load_file *file, struct tg_errmsg *msg);
    /* Set by the load before it reads: it does not decode the keys of Avro frames. */
    bool keeps_keys_raw;
    uint64_t received; /* body bytes so far, before decompression */
    void *ctx;
};

#endif
