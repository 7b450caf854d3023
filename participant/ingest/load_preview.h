/* SPDX-License-Identifier: Apache-2.0 */
/* Converts input as a load would, without a transaction and without writing anything. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_PREVIEW_H
#define TG_PARTICIPANT_INGEST_LOAD_PREVIEW_H

#include "common/proto/msg_read.h"
#include "formats/convert/row_converter.h"
#include "participant/ingest/load.h"

/* The pointers are borrowed. */
struct load_preview {
    /* Set by the caller. */
    const struct msg_read_point_reply *table;
    struct load_options *options; /* the preview sets their time zones */
    uint64_t now_us;
    uint64_t auto_first; /* the first AUTO_INCREMENT value to generate */
    /* Gets the rows that would be loaded. An error ends the preview. */
    int (*rows)(void *data, const struct row_batch *batch);
    void *data;

    struct load_result result; /* LOAD_SUCCESS, or LOAD_FAIL for too many bad rows */
    struct auto_values auto_values;
    bool lacks_partition; /* a row has none in `table`, but a load might find or create one */
};

/* Converts the uncompressed `body`. Returns false if only a real load can tell the result. */
bool load_preview_run(struct load_preview *preview, struct slice body);

#endif
