/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of simulated loads. They derive from the tablet and rowset ids, so the checker can
 * regenerate them. Most rowsets are small; some span extents of both size classes. */
#ifndef TG_TESTS_SIM_SIM_CONTENT_H
#define TG_TESTS_SIM_SIM_CONTENT_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/model/schema.h"
#include "common/proto/msg_replicate.h"

#define SIM_COLUMNS_SQL "k INT NOT NULL, id BIGINT NOT NULL, filler STRING"
#define SIM_AGGREGATES_SQL \
    "k INT NOT NULL, id BIGINT SUM NOT NULL, filler STRING REPLACE_IF_NOT_NULL"
/* Indexes of the stored columns. DUPLICATE tables lack the delete sign. */
enum { SIM_KEY, SIM_ID, SIM_FILLER, SIM_DELETE_SIGN, SIM_COLUMNS };

enum {
    SIM_KEYS = 12, /* few, so that loads overwrite each other */
    SIM_ROWSET_ROWS_MAX = 16
};

struct sim_row {
    int32_t key;
    bool deleted;
    uint64_t id; /* distinguishes all rows, and determines the filler's bytes */
    uint32_t filler_bytes;
    uint32_t segment;
    version_t version; /* read back only by the change feed */
};

/* Generates a rowset's rows in stored order and returns their count. */
uint32_t sim_content_rows(tablet_id tablet, rowset_id rowset, enum key_model model,
                          struct sim_row rows[SIM_ROWSET_ROWS_MAX]);
/* Whether the rowset is large enough for compaction to leave it in a DUPLICATE table's changelog. */
bool sim_content_is_bulk(rowset_id rowset);
/* Appends the encoded rowset that `meta` identifies, and completes `meta`. The caller closes it. */
void sim_content_make(const struct schema *schema, struct rowset_meta *meta, struct buf *out);
/* Appends a struct sim_row for each row of a block; absent columns are 0. Returns false if a filler
 * does not belong to its row. */
bool sim_content_decode(const struct schema *schema, struct slice bytes, struct buf *rows);
/* Encodes `message` with the piece at offset `sent`, plus the seal if it is the last. The caller
 * fills in the other fields. Returns the piece's length. */
uint32_t sim_content_piece(struct msg_replicate *message, struct rowset_meta *meta,
                           const struct buf *content, uint32_t sent, struct buf *header,
                           struct buf *payload);

#endif
