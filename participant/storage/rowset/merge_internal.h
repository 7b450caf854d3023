/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a merge cursor, shared by merge_open.c and merge_cursor.c. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_MERGE_INTERNAL_H
#define TG_PARTICIPANT_STORAGE_ROWSET_MERGE_INTERNAL_H

#include "participant/storage/rowset/apply_row.h"
#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/rowset/run_cursor.h"
#include "participant/storage/store/rowset_reader.h"

/* row_key_prefix in the upper half. The lower half holds a leading 8-byte column's last byte, which
 * does not fit in the prefix; without it, 256 consecutive BIGINT keys would tie. */
typedef unsigned __int128 key_prefix;

/* Rows of a run that are selected but not yet copied out. */
struct merge_span {
    uint32_t run;
    uint32_t row;
    uint32_t count;
};

/* An output column that is merged in the type of its sums, and then returned in its own. */
struct merge_sum {
    uint32_t output; /* index among the output columns */
    const struct schema_column *column;
    struct schema_column wide; /* only the type and the initial value */
    struct vector values;
};

/* A nested output column. Its stored values may be text, or have an earlier type. */
struct merge_reshaped {
    uint32_t output; /* index among the output columns */
    const struct schema_column *column;
};

struct merge_cursor {
    struct store *store;
    tablet_id tablet;
    struct merge_options options;
    struct buf from, to;
    struct run_plan plan;
    struct run_column *columns; /* keys, then output columns, then the delete sign */
    uint32_t *wanted;           /* index in `columns` of each output column */
    int delete_sign;            /* index in `columns`; -1 if deletes are not applied */
    uint32_t sum_count;
    struct merge_sum *sums;
    uint32_t reshaped_count;
    struct merge_reshaped *reshaped;
    uint32_t input_count;
    struct merge_input *inputs;
    struct block_decoder *decoder;
    uint32_t span_count, span_capacity;
    struct merge_span *spans;
    uint64_t batch_bytes, batch_bytes_max; /* of the current batch, and where it ends */
    bool is_deferred;                      /* the current batch has deferred columns */
    struct run_cursor *oversized; /* the only run that may hold a row above its share, or NULL */

    /* Sequential mode uses only readers[0] and runs[0]. */
    uint32_t reader_count;
    struct rowset_reader *readers;
    uint32_t run_count;
    struct run_cursor *runs;
    bool exact_prefixes;           /* equal prefixes imply equal keys */
    uint32_t integer_prefix_bytes; /* 4 or 8 if the prefix is just the first column; else 0 */
    key_prefix *prefixes;          /* per run: key prefix of the current row, or a lower bound */
    uint32_t heap_count;
    uint32_t *heap; /* run indexes */
    bool primed;
    struct buf after;    /* the immediate successor of the resume key */
    struct buf floor;    /* with only_keys: no lower key remains to be returned */
    struct buf skip_key; /* of merge_cursor_skip_to */
    const struct vector **a_keys, **b_keys;

    bool newest_first;     /* the order of rows with equal keys */
    uint32_t merged_count; /* later runs belong to options.previous_count */

    /* Only if some merged rowset has rules. */
    struct row_image image; /* in all of `columns` but row_rules */
    int row_rules;          /* index in `columns`; -1 unless a rowset has RULE_BY_ROW */
    version_t image_version;
    struct loaded_value *loaded;
    struct buf image_key, scratch;

    /* Sequential mode only. */
    uint32_t input; /* being read; input_count at the end */

    /* The last row returned. */
    bool has_last;
    struct buf last_key;
    version_t last_version;
    uint64_t last_ordinal;
    struct buf opened_at; /* the position, until a row is returned */
};

/* Opens c->inputs[input]. The caller closes the reader. */
int merge_open_reader(struct merge_cursor *c, uint32_t input, struct rowset_reader *reader,
                      struct tg_errmsg *msg);
/* Sequential mode: makes runs[0] the segment of the current input that contains `block`. */
int merge_open_segment(struct merge_cursor *c, uint32_t block, struct tg_errmsg *msg);
void merge_close_segment(struct merge_cursor *c);

#endif
