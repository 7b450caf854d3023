/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses a load that is well-formed, but would lose rows or values through a likely slip of its
 * sender. These rules begin with FEATURE_SAFE_DEFAULTS. Private to the row pipeline.
 *
 * The functions that return int return 0, or TG_INVALID with the reason in pipeline->msg. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_SLIPS_H
#define TG_PARTICIPANT_INGEST_LOAD_SLIPS_H

#include "formats/convert/path_watch.h"
#include "formats/convert/row_converter.h"

struct load_pipeline;

/* What the input has shown so far. Starts zeroed. */
struct load_slips {
    bool has_content; /* anything but white space and a byte order mark */
    struct path_watch paths;
};

/* Refuses a misspelled option, and change events without source_key. */
int load_slips_check_request(struct load_pipeline *pipeline);
/* Takes the next bytes of the input, after decompression. */
void load_slips_note_input(struct load_slips *slips, struct slice input);
/* Refuses an overwrite of the partitions '*' if the offset of a time has moved a row to another
 * partition. The partitioner must have seen the batch. */
int load_slips_check_batch(struct load_pipeline *pipeline, const struct field_rows *rows,
                           const struct row_batch *batch);
/* At the end of the input: refuses an overwrite without input, and a misspelled entry of jsonpaths. */
int load_slips_check_end(struct load_pipeline *pipeline);
/* Leaves `slips` zeroed. */
void load_slips_close(struct load_slips *slips);

#endif
