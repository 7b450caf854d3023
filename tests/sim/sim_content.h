/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of simulated loads: generating them, printing them as CSV, and decoding what reads return.
 * Most loads are small; some have a row that spans extents of both size classes. */
#ifndef TG_TESTS_SIM_SIM_CONTENT_H
#define TG_TESTS_SIM_SIM_CONTENT_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/catalog/schema.h"
#include "common/types/vector.h"
#include "tests/lib/sim_world.h"

#define SIM_COLUMNS_SQL "k INT NOT NULL, id BIGINT NOT NULL DEFAULT 5, filler STRING, seen DATETIME"
#define SIM_AGGREGATES_SQL \
    "k INT NOT NULL, id BIGINT SUM NOT NULL, filler STRING REPLACE_IF_NOT_NULL, seen DATETIME MAX"
/* The stored columns. DUPLICATE tables lack the delete sign. ALTER TABLE adds, widens and drops the
 * extra column, which holds as many bytes of the loaded id as fit. `seen` is for row TTL: it is
 * k / SIM_KEYS_PER_SECOND seconds after the start of the run. */
enum { SIM_KEY, SIM_ID, SIM_FILLER, SIM_SEEN, SIM_EXTRA, SIM_DELETE_SIGN, SIM_COLUMNS };
enum { SIM_ID_DEFAULT = 5, SIM_EXTRA_DEFAULT = -7 };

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
    SIM_KEYS = 36, /* few, so that loads overwrite each other */
    SIM_KEYS_PER_SECOND = 3,
    SIM_LOAD_ROWS_MAX = 48,
    SIM_ID_SPARE_BITS = 12 /* so that the sum of many ids fits in BIGINT */
};

struct sim_row {
    int32_t key;
    uint8_t deleted; /* the delete sign */
    uint64_t id;     /* distinguishes all rows, and determines the filler's bytes */
    uint32_t filler_bytes;
    int64_t extra;
    version_t version; /* read back only by the change feed */
    /* Only in the model. */
    uint64_t tablet;        /* its bit */
    version_t unless_after; /* of a revert's row */
    bool has_extra;         /* its load set that column */
    uint32_t omitted;       /* by its load */
    bool superseded;        /* by a later row of its load, so that it need not be stored */
};

/* The rows of one load, in the order of its input. */
struct sim_content {
    /* Set by the caller. */
    enum key_model key_model;
    bool merge_on_write;
    uint32_t extra_width; /* 0 if the input lacks that column */
    uint32_t omitted;     /* SIM_ID or SIM_FILLER for a partial update, or else 0 */
    uint32_t count;       /* 0 to have it chosen at random */

    bool is_large;
    struct sim_row rows[SIM_LOAD_ROWS_MAX];
};

void sim_content_generate(struct sim_content *content, struct sim_world *world);
/* Appends the header `columns`. */
void sim_content_columns(const struct sim_content *content, struct buf *out);
/* Appends a line of CSV. */
void sim_content_print(const struct sim_content *content, const struct sim_row *row,
                       struct buf *out);
/* Whether the row is large enough for compaction to leave its version in a DUPLICATE tablet's changelog. */
bool sim_content_is_bulk(const struct sim_row *row);
/* Reads a row from one vector per column; those without rows give 0. */
struct sim_row sim_content_row(const struct vector vectors[SIM_COLUMNS], uint32_t at);
/* Appends a struct sim_row for each row of a block; absent columns are 0. Returns false if a filler
 * does not belong to its row. */
bool sim_content_decode(const struct schema *schema, struct slice bytes, struct buf *rows);

#endif
