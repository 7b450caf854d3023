/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over sorted rows: one segment of a load rowset, or one part of a run. Blocks are loaded lazily: key
 * columns first, other requested columns only when rows are taken. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_RUN_CURSOR_H
#define TG_PARTICIPANT_STORAGE_ROWSET_RUN_CURSOR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/catalog/hidden_loads.h"
#include "common/types/ids.h"
#include "common/types/vector.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/rowset/block_filter.h"
#include "participant/storage/store/rowset_reader.h"

/* A column that a cursor decodes. */
struct run_column {
    uint32_t id;
    struct column_type type;
    const struct buf *initial; /* the value in blocks that lack the column; NULL for NULL */
    bool is_sum;          /* runs may have values that `type` cannot hold; see sum_overflowed */
    bool with_keys;       /* the delete sign, if it decides which rows are returned */
    bool only_if_deletes; /* not decoded unless the rowset has deletes */
};

/* An ordinal orders the rows of one version: │ load │ block 20 bits │ row 17 bits │, where load counts
 * the version's rowsets. Load rowsets are identical on all replicas, so ordinals are too. */
enum { ORDINAL_BLOCK_SHIFT = 17, ORDINAL_LOAD_SHIFT = 37 };

/* Shared by all runs of a read. The first key_count columns are the table's key. */
struct run_plan {
    uint32_t key_count;
    uint32_t column_count;
    const struct run_column *columns;
    struct slice from;           /* encoded key, inclusive; empty = from the start */
    struct slice to;             /* encoded key, exclusive; empty = to the end */
    version_t version;           /* parts return only the images visible at this version; 0: all */
    version_t version_after;     /* with `version`: and only those written above this one */
    struct version_list hidden;  /* with `version`: and not those that these versions wrote */
    struct block_filter *filter; /* may be NULL */
    bool has_ordinals;           /* parts have an ordinal column */
    /* When resuming, parts skip the rows below this key that precede (version, ordinal). */
    struct slice resume_end;
    version_t resume_version;
    uint64_t resume_ordinal;
    bool *part_failed; /* if not NULL, set when reading a part fails */
    /* Once the thread's memory account holds whole_bytes, a run keeps only an excerpt of its block. That has
     * about excerpt_bytes, or up to excerpt_bytes_max if the block would otherwise be read very often.
     * If excerpt_bytes is 0, blocks are always kept whole. */
    uint64_t whole_bytes, excerpt_bytes, excerpt_bytes_max;
};

enum run_hidden { RUN_VERSIONS, RUN_ORDINALS, RUN_SUPERSEDED, RUN_HIDDEN_COUNT };

struct run_cursor {
    struct rowset_reader *reader; /* shared by the runs of a rowset, on one thread */
    const struct run_plan *plan;
    struct slice from;               /* plan->from, or a larger key when resuming */
    version_t version;               /* that bound the rowset, or at which a part is read */
    uint32_t load;                   /* index of the rowset in that version */
    bool is_part;                    /* `hidden` replaces `version` and `load` */
    uint32_t block_begin, block_end; /* the segment's range of blocks */
    uint32_t block;                  /* current or next to load; block_end at the end */
    uint32_t row;                    /* next row in the block */
    uint32_t rows;                   /* end of the block's rows within the key range */
    bool loaded;                     /* vectors hold `block` */
    /* If the vectors hold an excerpt, `row` and `rows` count from excerpt_begin. Otherwise both are 0. */
    uint32_t excerpt_begin; /* the excerpt's first row in the block */
    uint32_t excerpt_next;  /* that of the next excerpt, or 0 after the block's last */
    uint32_t *block_row_of; /* for each row of the vectors, if invisible ones were removed; owned */
    bool is_oversized;      /* the excerpt is one row above the limit; see run_cursor_unfill */
    bool has_deletes;
    bool sum_overflowed;    /* a decoded value of an is_sum column is wrong; the caller clears it */
    bool retyped;           /* some column was decoded from another type than the plan's */
    struct slice rules;     /* of the rowset */
    bool lacks_columns;     /* some block so far lacked one; see run_cursor_at */
    bool may_have_text;     /* some block so far had a nested column that was not BLOCK_NESTED */
    bool filled;            /* the remaining columns are decoded too */
    bool defers_nested;     /* during run_cursor_fill_deferred */
    uint32_t filled_from;   /* first decoded row of those columns; see run_cursor_at */
    uint32_t fixed_bytes;   /* of a row, without the bytes of its strings */
    uint32_t string_count;  /* columns without a fixed width... */
    uint32_t *strings;      /* ...and their indexes; owned */
    uint32_t usual_bytes;   /* of a row in the last block; only limits what an excerpt decodes */
    struct vector *vectors; /* plan->column_count, owned; NULL before the first load */
    uint32_t vectors_block; /* the block in `vectors`, even after moving past it */
    struct block bytes;     /* in scratch or the store's cache; an excerpt has no `data` */
    struct buf scratch;
    struct read_ahead ahead; /* its `end` is 0 until the first load */
    struct vector *hidden;   /* of a part: indexed by enum run_hidden; follows `vectors` */
    uint32_t hidden_from;    /* their first decoded row */
};

/* Whether run_cursor_load decodes this column. run_cursor_fill decodes the others. */
static inline bool run_cursor_loads_first(const struct run_plan *plan, uint32_t column)
{
    return column < plan->key_count || plan->columns[column].with_keys;
}
/* Maps a row of the block to its index in a column's vector. A column that the block lacks has one value
 * for all rows, because a thousand long defaults would take gigabytes. */
static inline uint32_t run_cursor_at(const struct run_cursor *run, uint32_t column, uint32_t row)
{
    if (run->vectors[column].rows == 1)
        return 0;
    return run_cursor_loads_first(run->plan, column) ? row : row - run->filled_from;
}

static inline uint64_t run_cursor_hidden(const struct run_cursor *run, enum run_hidden column,
                                         uint32_t row)
{
    uint64_t value;
    memcpy(&value, run->hidden[column].fixed + (row - run->hidden_from) * sizeof value,
           sizeof value);
    return value;
}
static inline version_t run_cursor_version(const struct run_cursor *run, uint32_t row)
{
    return run->is_part ? run_cursor_hidden(run, RUN_VERSIONS, row) : run->version;
}
static inline uint64_t run_cursor_ordinal(const struct run_cursor *run, uint32_t row)
{
    if (run->is_part)
        return run->plan->has_ordinals ? run_cursor_hidden(run, RUN_ORDINALS, row) : 0;
    return (uint64_t)run->load << ORDINAL_LOAD_SHIFT |
           (uint64_t)run->vectors_block << ORDINAL_BLOCK_SHIFT | (run->excerpt_begin + row);
}

/* The size of `count` filled rows from the current one on; count is not 0. */
static inline uint64_t run_cursor_bytes(const struct run_cursor *run, uint32_t count)
{
    uint64_t bytes = (uint64_t)run->fixed_bytes * count;

    for (const uint32_t *i = run->strings; i < run->strings + run->string_count; i++) {
        const struct vector *vector = &run->vectors[*i];

        bytes += vector->rows <= 1
                     ? vector->bytes_len * count
                     : vector_range_bytes(vector, run_cursor_at(run, *i, run->row), count);
    }
    return bytes;
}
/* How many of those rows have at most `bytes` together. That may be none. */
uint32_t run_cursor_fitting(const struct run_cursor *run, uint32_t count, uint64_t bytes);

/* Does no I/O. `reader` and `plan` must outlive the cursor. */
void run_cursor_open(struct run_cursor *run, struct rowset_reader *reader,
                     const struct run_plan *plan, version_t version, uint32_t load,
                     uint32_t block_begin, uint32_t block_end);
void run_cursor_close(struct run_cursor *run);
/* Raises the start key at any time. `key` must stay valid. No I/O. Returns 0 or TG_NOMEM. */
int run_cursor_raise_from(struct run_cursor *run, struct slice key, struct buf *scratch);
/* Skips to a row of a block. Returns TG_CORRUPT if the position is outside the segment. */
int run_cursor_seek(struct run_cursor *run, uint32_t block, uint32_t row);

/* Advances to a row, or to an unloaded block that may contain one. Returns false at the end. */
bool run_cursor_move(struct run_cursor *run);
/* Loads the keys and the delete sign of the current block, overwriting the vectors. The block may
 * have no row in range, so call run_cursor_move again. Errors: TG_CORRUPT, TG_NOT_FOUND, TG_IO,
 * TG_NOMEM. */
int run_cursor_load(struct run_cursor *run, struct block_decoder *decoder, struct tg_errmsg *msg);
/* For a range of one complete key, whose checksum64 is `hash`: moves and loads up to its first row.
 * run->loaded then tells whether there is one. Uses and builds key filters. `older_rows` estimates the
 * rows that the caller would search next, and affects only the cost. Errors as for run_cursor_load. */
int run_cursor_find(struct run_cursor *run, uint64_t hash, uint64_t older_rows,
                    struct block_decoder *decoder, struct tg_errmsg *msg);
/* Moves forward to the first row at or above `key`, but loads no block that starts above it. If
 * run->loaded is then false, the run lacks the key. Errors as above. */
int run_cursor_skip_to(struct run_cursor *run, struct slice key, struct buf *scratch,
                       struct block_decoder *decoder, struct tg_errmsg *msg);
/* Moves past the loaded rows, or else the blocks, that are below `key`. Does no I/O. Returns whether
 * it moved; call run_cursor_move if so. Allocation failure sets scratch->err. */
bool run_cursor_skip_below(struct run_cursor *run, struct slice key, struct buf *scratch);
/* Decodes the remaining columns of the loaded block. If memory is short, that leaves an excerpt, which begins
 * with the current row and changes `row` and `rows`. Idempotent. Errors as above. */
int run_cursor_fill(struct run_cursor *run, struct block_decoder *decoder, struct tg_errmsg *msg);
/* The size of the loaded block's nested values, if they can be deferred (block_nested.h), and otherwise 0. That
 * takes a block with all rows ahead, none filled, and every nested column in BLOCK_NESTED. */
uint64_t run_cursor_deferrable_bytes(const struct run_cursor *run);
/* Fills such a block, but defers its nested columns. The caller must then take all rows at once. If memory is
 * short, or the vectors exceed `max_bytes`, the block stays unfilled. Errors as above. */
int run_cursor_fill_deferred(struct run_cursor *run, uint64_t max_bytes,
                             struct block_decoder *decoder, struct tg_errmsg *msg);
/* Frees the remaining columns of an oversized excerpt. The next run_cursor_fill would read them again. */
void run_cursor_unfill(struct run_cursor *run);
/* Appends `count` rows of a filled column, starting at `row` of the block. Fails as vector_reserve does. */
int run_cursor_copy(const struct run_cursor *run, uint32_t column, uint32_t row, uint32_t count,
                    struct vector *out);
/* Gives every vector a value for each filled row, or returns TG_TOO_LARGE if those of the columns that the
 * block lacks would exceed `max_bytes`. The whole block must be in range. */
int run_cursor_expand(struct run_cursor *run, size_t max_bytes);
/* The type that a column has in the loaded block. Its vector always has the plan's. */
struct column_type run_cursor_stored_type(const struct run_cursor *run, uint32_t column);
/* A lower bound on the row_key_prefix of the next block to load. */
uint64_t run_cursor_bound(const struct run_cursor *run);

#endif
