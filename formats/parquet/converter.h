/* SPDX-License-Identifier: Apache-2.0 */
/* Runs tidegate-parquet (main.cc), which translates between Parquet and Arrow streams in a sandbox.
 *
 * The memory of the process is charged to the caller's current account as it grows, and the kernel holds it
 * to that charge. It ends with converter_close(), or with the thread that opened it. All functions block, and
 * must be called on that thread.
 *
 * Each sets `msg` when it fails, after which the converter can only be closed:
 *   TG_UNSUPPORTED  the program is not installed
 *   TG_CORRUPT      it refused its input; with CONVERTER_READ, also if it crashed or made no progress
 *   TG_TOO_LARGE    it needs more than CONVERTER_MEMORY_MAX
 *   TG_NOMEM        the account refused it memory
 *   TG_BUSY         CONVERTERS_MAX others were running for all of CONVERTER_WAIT_MS, or see is_early
 *   TG_CANCELED     a stop flag is set
 *   TG_IO           it could not be started, was killed, or broke down in another mode */
#ifndef TG_FORMATS_PARQUET_CONVERTER_H
#define TG_FORMATS_PARQUET_CONVERTER_H

#include <stdatomic.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum {
    /* Per mode, and for exports, so that slow readers hold up no others. The user of the current
     * account may also take from the reserve of fair_share.h. */
    CONVERTERS_MAX = 16,
    CONVERTER_WAIT_MS = 60000
};

enum converter_mode {
    CONVERTER_READ,  /* a Parquet file to an Arrow stream */
    CONVERTER_WRITE, /* an Arrow stream to a Parquet file; PARQUET:field_id gives the field ids */
    /* Parquet files with identical schemas to one, with their rows in order. Each is preceded by its
     * size as a u64le, and held in memory while it is read.
     *
     * Before a file may come a bitmap of the rows to leave out, preceded by its negated size. The output
     * is then followed by statistics for iceberg_stats_narrow(), and by their size as a u32le. */
    CONVERTER_MERGE,
    /* Small Parquet files to an Arrow stream each. Files and streams are preceded by their size as a u64le. */
    CONVERTER_READ_MANY,
    /* Small inputs of CONVERTER_WRITE and CONVERTER_MERGE to an output each, with sizes in the same way.
     * Each input starts with one more byte: 1 for a merge, and otherwise 0. */
    CONVERTER_WRITE_MANY
};

/* The pointers are borrowed. */
struct converter_options {
    enum converter_mode mode;
    bool is_export;             /* a large file is then written at a low CPU priority */
    const atomic_bool *stop[2]; /* optional */
    int file;                   /* CONVERTER_READ: the input */
    /* CONVERTER_READ: the input need not be complete before converter_read(). A slow client decides
     * when that is, so converter_open() gives TG_BUSY at once unless no other file is being read. */
    bool is_early;
    struct buf *out; /* the other modes append their output to this */
    /* Optional; called after each append, and may consume from `out`. Its error is returned as it is. */
    int (*flush)(void *data, struct buf *out);
    void *data;
};

struct converter;

/* Returns 0, or TG_UNSUPPORTED unless the program is beside this one. Any thread. */
int converter_check(struct tg_errmsg *msg);
/* Sets *converter to NULL on failure. */
int converter_open(const struct converter_options *options, struct converter **converter,
                   struct tg_errmsg *msg);
/* Kills the process if it still runs. Accepts NULL. */
void converter_close(struct converter *converter);

/* CONVERTER_READ: gets up to `cap` bytes, which is not 0. *n is 0 only once the process has succeeded. */
int converter_read(struct converter *converter, uint8_t *out, size_t cap, size_t *n,
                   struct tg_errmsg *msg);

/* CONVERTER_READ_MANY and CONVERTER_WRITE_MANY: converts the next input. *output points into options.out
 * until the next call. */
int converter_run_one(struct converter *converter, struct slice input, struct slice *output,
                      struct tg_errmsg *msg);

/* CONVERTER_WRITE and CONVERTER_MERGE: passes on the next piece of input, which may end anywhere. */
int converter_write(struct converter *converter, struct slice input, struct tg_errmsg *msg);
/* Ends the input. The output is a complete file only if this returns 0. */
int converter_finish(struct converter *converter, struct tg_errmsg *msg);

#endif
