/* SPDX-License-Identifier: Apache-2.0 */
/* A read_sink that takes an Arrow stream and writes it to another sink as a Parquet file. It is used on
 * one thread, which may block, within the read's memory account. */
#ifndef TG_PARTICIPANT_READ_PARQUET_SINK_H
#define TG_PARTICIPANT_READ_PARQUET_SINK_H

#include "formats/parquet/converter.h"
#include "participant/read/read_output.h"

/* Must not move. */
struct parquet_sink {
    struct read_sink sink;
    const struct read_sink *target;
    struct converter *converter; /* started by the first output */
    struct buf file;             /* not yet written to the target */
    struct tg_errmsg msg;
};

/* Borrows `target`. */
void parquet_sink_init(struct parquet_sink *parquet, const struct read_sink *target);
/* Takes the result of the read, and returns it or an error of converter.h. On success it replaces *rest, the
 * end of the stream, with the end of the file, without which no reader accepts what was written. */
int parquet_sink_finish(struct parquet_sink *parquet, int err, struct buf *rest,
                        struct tg_errmsg *msg);

#endif
