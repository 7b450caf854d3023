/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of simulated loads. They derive from the tablet and rowset ids, so the checker can
 * regenerate them. Most rowsets are small; some span extents of both size classes. */
#ifndef TG_TESTS_SIM_SIM_CONTENT_H
#define TG_TESTS_SIM_SIM_CONTENT_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/catalog/schema.h"
#include "common/proto/msg_replicate.h"
#include "common/types/vector.h"

#define SIM_COLUMNS_SQL "k INT NOT NULL, id BIGINT NOT NULL, filler STRING, seen DATETIME"
#define SIM_AGGREGATES_SQL \
    "k INT NOT NULL, id BIGINT SUM NOT NULL, filler STRING REPLACE_IF_NOT_NULL, seen DATETIME MAX"
/* The stored columns. DUPLICATE tables lack the delete sign. ALTER TABLE adds, widens and drops the
 * extra column, which holds as many bytes of the loaded id as fit. `seen` is for row TTL: it is `k`
 * seconds after the start of the run. */
enum { SIM_KEY, SIM_ID, SIM_FILLER, SIM_SEEN, SIM_EXTRA, SIM_DELETE_SIGN, SIM_COLUMNS };
enum { SIM_EXTRA_DEFAULT = -7 };

static inline uint32_t sim_column_at(const struct schema *schema, uint32_t index)
{
    return index < schema->column_count ? index : SIM_DELETE_SIGN;
}

struct sim_extra {
    uint32_t id, width; /* 0 if there is no such column */
};
struct sim_extra sim_content_extra(const struct schema *schema);

static inline int64_t sim_sign_extend(uint64_t value, uint32_t width)
{
    return (int64_t)(value << (64 - 8 * width)) >> (64 - 8 * width);
}

enum {
    SIM_KEYS = 12, /* few, so that loads overwrite each other */
    SIM_ROWSET_ROWS_MAX = 16,
    SIM_ID_SPARE_BITS = 12 /* so that the sum of many ids fits in BIGINT */
};

struct sim_row {
    int32_t key;
    bool deleted;
    uint64_t id; /* distinguishes all rows, and determines the filler's bytes */
    uint32_t filler_bytes;
    uint32_t segment;
    int64_t extra;
    bool has_extra;    /* only in the model: its load had that column */
    uint32_t omitted;  /* likewise: see sim_content_omitted */
    version_t version; /* read back only by the change feed */
};

/* Generates a rowset's rows in stored order and returns their count. */
uint32_t sim_content_rows(tablet_id tablet, rowset_id rowset, enum key_model model,
                          struct sim_row rows[SIM_ROWSET_ROWS_MAX]);
/* Whether the rowset is large enough for compaction to leave it in a DUPLICATE table's changelog. */
bool sim_content_is_bulk(rowset_id rowset);
/* In a merge-on-write table, the column that the load omits, or 0 unless it is a partial update. The
 * generated values then serve as the defaults. */
uint32_t sim_content_omitted(rowset_id rowset);
/* Gives a load's copy of the schema the rules of that load. */
void sim_content_set_rules(struct schema *schema, rowset_id rowset);
/* Reads a row from one vector per column; those without rows give 0. */
struct sim_row sim_content_row(const struct vector vectors[SIM_COLUMNS], uint32_t at);
/* Appends the encoded rowset that `meta` identifies, and completes `meta`. The caller closes it. */
void sim_content_make(const struct schema *schema, struct rowset_meta *meta, struct buf *out);
/* Appends a struct sim_row for each row of a block; absent columns are 0. Returns false if a filler
 * does not belong to its row. */
bool sim_content_decode(const struct schema *schema, struct slice bytes, struct buf *rows);

#endif
