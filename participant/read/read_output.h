/* SPDX-License-Identifier: Apache-2.0 */
/* Executes a read at a resolved read point and writes its formatted rows to a sink. */
#ifndef TG_PARTICIPANT_READ_READ_OUTPUT_H
#define TG_PARTICIPANT_READ_READ_OUTPUT_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "participant/read/read_request.h"
#include "participant/read/table_reader.h"

enum { READ_CHUNK_BYTES = 256 * 1024 /* output is buffered up to this size */ };

/* The callbacks run on the reading thread. */
struct read_sink {
    /* Describes the result. May be called repeatedly, but only before the first write; the last
     * call counts. token resumes a change feed, and is NULL for other reads. */
    void (*describe)(void *data, const struct msg_read_point_reply *point, const char *token);
    /* Consumes text, but may leave its end for the next call. May block. An error ends the read. */
    int (*write)(void *data, struct buf *text);
    /* If set, waits until the sink no longer holds what was written, which is the read's memory. Only the
     * read service calls it. */
    int (*drain)(void *data);
    /* If set, a scan passes its batches here and uses none of the callbacks above. An error ends it. */
    int (*rows)(void *data, const struct vector *columns, uint32_t count);
    uint64_t user;           /* from fair_share_user(), or 0 */
    const char *user_name;   /* for the crash report; borrowed; may be NULL */
    const atomic_bool *stop; /* set to cancel the read */
    void *data;
};

/* On success, the caller owns *rest: the output not yet written, which is all of a small result. On
 * failure, the caller must keep what was written from being mistaken for a complete result.
 *
 * If overflow is not NULL, sink->write is never called. A read that would need it fails and sets
 * *overflow, and can be run again. */
int read_output_run(const struct table_reader_context *context, const struct read_request *request,
                    const struct msg_read_point_reply *point, const struct read_sink *sink,
                    struct buf *rest, bool *overflow, struct tg_errmsg *msg);

#endif
