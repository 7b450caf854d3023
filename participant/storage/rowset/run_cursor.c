/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over one run.
 *
 * Blocks outside the key range are skipped using the keys in the rowset metadata. Those may be
 * truncated to ROWSET_REF_KEY_MAX, so skipping is conservative; loaded blocks are then clipped to
 * the range by their full keys.
 *
 * All segments of an unsorted load overlap, so a merge needs rows of each at once, and one block per
 * segment can exceed the node's memory. A cursor then keeps an excerpt: a copy of the block's next
 * rows. It reads the block again for each excerpt, which trades time for memory.
 *
 * An excerpt ends by the real size of its values, since a few rows may have most of a block's bytes. If its
 * first row alone is too large, it has only that row's key until the row is taken. So the memory of a merge
 * depends neither on how the sizes are distributed nor on how well the rows compress. */
#include "participant/storage/rowset/run_cursor.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/memory_account.h"
#include "common/base/search.h"
#include "common/catalog/row_key.h"
#include "common/types/type_widen.h"
#include "participant/storage/block/block_nested.h"

enum { EXCERPTS_PER_BLOCK = 64 }; /* bounds the repeated reads, as far as memory allows */

void run_cursor_open(struct run_cursor *run, struct rowset_reader *reader,
                     const struct run_plan *plan, version_t version, uint32_t load,
                     uint32_t block_begin, uint32_t block_end)
{
    TG_CHECK(block_begin <= block_end && block_end <= reader->meta->block_count);
    *run = (struct run_cursor){
        .reader = reader,
        .plan = plan,
        .from = plan->from,
        .version = version != 0 ? version : plan->version,
        .load = load,
        .is_part = is_run_part(reader->meta->rowset),
        .block_begin = block_begin,
        .block_end = block_end,
        .block = block_begin,
        .has_deletes = reader->meta->delete_rows > 0,
        .rules = slice_of(reader->meta->rules.data, reader->meta->rules.len),
    };
}

static uint32_t vector_count(const struct run_cursor *run)
{
    return run->plan->column_count + (run->is_part ? RUN_HIDDEN_COUNT : 0);
}

void run_cursor_close(struct run_cursor *run)
{
    if (run->vectors != NULL)
        for (uint32_t i = 0; i < vector_count(run); i++)
            vector_close(&run->vectors[i]);
    free(run->vectors);
    free(run->strings);
    free(run->block_row_of);
    run->vectors = NULL;
    run->strings = run->block_row_of = NULL;
    run->loaded = run->is_oversized = false;
    buf_close(&run->scratch);
}

int run_cursor_seek(struct run_cursor *run, uint32_t block, uint32_t row)
{
    if (block < run->block_begin || block > run->block_end ||
        row > (block < run->block_end ? run->reader->meta->blocks[block].rows : 0))
        return TG_CORRUPT;
    if (block < run->block_end && row == run->reader->meta->blocks[block].rows) {
        block++;
        row = 0;
    }
    run->block = block;
    run->row = row;
    run->loaded = false;
    return 0;
}

/* ---- the range ---- */

/* Returns the first remaining block that is not entirely below `from`. */
static uint32_t skip_below(const struct run_cursor *run, struct slice from)
{
    const struct rowset_block_ref *blocks = run->reader->meta->blocks;
    uint32_t n = 0;

    if (run->block < run->block_end && block_is_below(&blocks[run->block], from))
        BINARY_SEARCH(n, run->block_end - run->block,
                      block_is_below(&blocks[run->block + n], from));
    return run->block + n;
}

/* The offset after the last block that may have keys in range. The current block must be one. */
static uint64_t range_end(const struct run_cursor *run)
{
    const struct rowset_block_ref *blocks = run->reader->meta->blocks + run->block;
    uint32_t n;

    BINARY_SEARCH(n, run->block_end - run->block - 1,
                  !block_is_above(&blocks[n + 1], run->plan->to));
    return blocks[n].offset + blocks[n].len;
}

/* Returns the first row in [begin, end) whose key is at or above `bound`. */
static uint32_t lower_bound(const struct run_cursor *run, uint32_t begin, uint32_t end,
                            struct slice bound, struct buf *key)
{
    const struct vector *columns[COLUMNS_MAX];

    for (uint32_t i = 0; i < run->plan->key_count; i++)
        columns[i] = &run->vectors[i];
    while (begin < end) {
        uint32_t middle = begin + (end - begin) / 2;
        const int order =
            row_key_compare_encoded(columns, run->plan->key_count, middle, bound, key);

        if (key->err != 0)
            break;
        if (order < 0)
            begin = middle + 1;
        else
            end = middle;
    }
    return begin;
}

static int clip_to_range(struct run_cursor *run, uint32_t rows)
{
    struct buf key = BUF_INIT;
    uint32_t begin = run->row < rows ? run->row : rows;
    uint32_t end = rows;
    const struct rowset_block_ref *ref = &run->reader->meta->blocks[run->block];

    if (run->plan->to.len > 0 && !block_is_below(ref, run->plan->to))
        end = lower_bound(run, begin, rows, run->plan->to, &key);
    if (run->from.len > 0 && !block_is_above(ref, run->from))
        begin = lower_bound(run, begin, end, run->from, &key);
    run->row = begin;
    run->rows = end;
    int err = key.err;
    buf_close(&key);
    return err;
}

/* ---- moving ---- */

static void skip_blocks(struct run_cursor *run, uint32_t until, bool counted)
{
    if (until == run->block)
        return;
    if (counted && run->plan->filter != NULL)
        run->plan->filter->skipped +=
            until - run->block + (run->block == 0 ? run->reader->meta->blocks_before : 0) +
            (until == run->block_end ? run->reader->meta->blocks_after : 0);
    run->block = until;
    run->row = 0;
}

int run_cursor_raise_from(struct run_cursor *run, struct slice key, struct buf *scratch)
{
    if (run->loaded)
        run->row = lower_bound(run, run->row, run->rows, key, scratch);
    run->from = key;
    return scratch->err;
}

bool run_cursor_move(struct run_cursor *run)
{
    if (run->loaded) {
        if (run->row < run->rows)
            return true;
        run->block += run->excerpt_next == 0;
        run->row = run->excerpt_next;
        run->loaded = false;
    }
    if (run->from.len > 0) /* the blocks before a resume position were counted earlier */
        skip_blocks(run, skip_below(run, run->from), run->from.data == run->plan->from.data);
    while (run->block < run->block_end) {
        const struct block_filter *filter = run->plan->filter;
        const struct rowset_meta *meta = run->reader->meta;

        if (block_is_above(&meta->blocks[run->block], run->plan->to))
            skip_blocks(run, run->block_end, true);
        else if (filter != NULL && filter->excludes != NULL &&
                 filter->excludes(filter->data, meta, run->block))
            skip_blocks(run, run->block + 1, true);
        else
            return true;
    }
    return false;
}

bool run_cursor_skip_below(struct run_cursor *run, struct slice key, struct buf *scratch)
{
    uint32_t row = run->row;

    if (run->loaded) {
        /* The next key is usually near, so search ever longer stretches. */
        for (uint32_t end = row, rows = 1; run->row == end && end < run->rows && scratch->err == 0;
             rows = MIN(8 * rows + 7, run->rows)) {
            end += MIN(rows, run->rows - end);
            run->row = lower_bound(run, run->row, end, key, scratch);
        }
        return run->row != row;
    }
    uint32_t block = skip_below(run, key);
    const bool moves = block != run->block;
    skip_blocks(run, block, false);
    return moves;
}

uint64_t run_cursor_bound(const struct run_cursor *run)
{
    TG_CHECK(!run->loaded && run->block < run->block_end);
    struct slice key = run->reader->meta->blocks[run->block].first_key;
    uint64_t bound = 0;

    for (size_t i = 0; i < sizeof bound; i++)
        bound = bound << 8 | (i < key.len ? key.data[i] : 0);
    return bound;
}

/* `value` is NULL for NULL. */
static int append_repeated(struct vector *vector, const struct slice *value, uint32_t rows)
{
    int err =
        vector_reserve(vector, rows, value != NULL && vector->width == 0 ? value->len * rows : 0);

    for (uint32_t i = 0; i < rows && err == 0; i++) {
        if (value == NULL)
            err = vector_push_null(vector);
        else if (vector->width > 0)
            vector_push_fixed(vector, value->data);
        else
            vector_push_bytes(vector, value->data, value->len);
    }
    return err;
}

static int fill_constant(struct vector *vector, const struct buf *value, uint32_t rows)
{
    return append_repeated(vector, value != NULL ? &(struct slice){value->data, value->len} : NULL,
                           rows);
}

int run_cursor_copy(const struct run_cursor *run, uint32_t column, uint32_t row, uint32_t count,
                    struct vector *out)
{
    const struct vector *from = &run->vectors[column];

    if (from->rows != 1)
        return vector_append_range(out, from, run_cursor_at(run, column, row), count);
    const struct slice value =
        from->width > 0 ? slice_of(from->fixed, from->width) : vector_bytes(from, 0);
    return append_repeated(out, vector_is_null(from, 0) ? NULL : &value, count);
}

uint32_t run_cursor_fitting(const struct run_cursor *run, uint32_t count, uint64_t bytes)
{
    uint32_t fitting;

    BINARY_SEARCH(fitting, count, run_cursor_bytes(run, fitting + 1) <= bytes);
    return fitting;
}

int run_cursor_expand(struct run_cursor *run, size_t max_bytes)
{
    size_t bytes = 0;
    int err = 0;

    TG_CHECK(run->filled && run->row == 0);
    for (uint32_t i = 0; i < run->plan->column_count && err == 0; i++) {
        struct vector *one = &run->vectors[i], all;

        if (one->rows != 1)
            continue;
        if ((bytes += (one->width + one->bytes_len) * run->rows) > max_bytes)
            return TG_TOO_LARGE;
        vector_init(&all, one->type);
        err = run_cursor_copy(run, i, 0, run->rows, &all);
        vector_close(one);
        *one = all;
    }
    return err;
}

struct column_type run_cursor_stored_type(const struct run_cursor *run, uint32_t column)
{
    struct block_column stored = {.type = run->plan->columns[column].type};
    int at = block_find(&run->bytes, run->plan->columns[column].id);

    if (at >= 0)
        block_column_at(&run->bytes, (uint32_t)at, &stored);
    return stored.type;
}

/* Rows of the loaded block that belong to the rowset. Only decode_rows knows where they are in a shared one. */
static uint32_t block_rows(const struct run_cursor *run)
{
    return run->reader->meta->blocks[run->block].rows;
}

/* The windows that overlap the rows in range; a point lookup needs just one. */
static uint32_t windows_begin(const struct run_cursor *run)
{
    return run->row / BLOCK_WINDOW_ROWS * BLOCK_WINDOW_ROWS;
}

static uint32_t windows_end(const struct run_cursor *run)
{
    return MIN(roundup(run->rows, (uint32_t)BLOCK_WINDOW_ROWS), block_rows(run));
}

/* `count` rows of a block: those listed, or else whole windows from `begin` on. */
struct row_set {
    uint32_t begin, count;
    const uint32_t *list;
};

static int decode_shared(const struct run_cursor *run, int column, struct row_set rows,
                         struct block_decoder *decoder, struct vector *out, struct tg_errmsg *msg)
{
    uint32_t list[BLOCK_WINDOW_ROWS];
    int err = 0;

    for (uint32_t at = 0; at < rows.count && err == 0; at += BLOCK_WINDOW_ROWS) {
        const uint32_t count = MIN(rows.count - at, BLOCK_WINDOW_ROWS);

        for (uint32_t i = 0; i < count; i++)
            list[i] = run->reader->meta->first_row +
                      (rows.list != NULL ? rows.list[at + i] : rows.begin + at + i);
        err = block_decode_selected(decoder, &run->bytes, (uint32_t)column, list, count, out, msg);
    }
    return err;
}

static int decode_rows(const struct run_cursor *run, int column, struct row_set rows,
                       struct block_decoder *decoder, struct vector *out, struct tg_errmsg *msg)
{
    if (rowset_is_shared(run->reader->meta))
        return decode_shared(run, column, rows, decoder, out, msg);
    return rows.list != NULL ? block_decode_selected(decoder, &run->bytes, (uint32_t)column,
                                                     rows.list, rows.count, out, msg)
                             : block_decode_rows(decoder, &run->bytes, (uint32_t)column, rows.begin,
                                                 rows.begin + rows.count, out, msg);
}

static int decode_column(struct run_cursor *run, uint32_t index, struct row_set rows,
                         struct block_decoder *decoder, struct tg_errmsg *msg)
{
    const struct run_column *wanted = &run->plan->columns[index];
    struct vector *vector = &run->vectors[index];
    int column = block_find(&run->bytes, wanted->id);

    vector_recycle(vector);
    if (wanted->only_if_deletes && !run->has_deletes)
        return 0;
    const uint32_t copies = run_cursor_loads_first(run->plan, index) ? rows.count : 1;
    run->lacks_columns |= column < 0;
    if (wanted->id == COLUMN_ID_RULES && column < 0 && run->rules.len > 0)
        return fill_constant(vector, &run->reader->meta->rules, copies);
    if (column < 0)
        return fill_constant(vector, wanted->initial, copies);
    struct block_column stored;
    block_column_at(&run->bytes, (uint32_t)column, &stored);
    run->retyped = run->retyped || !type_equal(stored.type, wanted->type);
    run->may_have_text |= type_is_nested(wanted->type) && stored.encoding != BLOCK_NESTED;
    if (run->defers_nested && type_is_nested(wanted->type))
        return block_defer_nested(&run->bytes, &stored, vector);
    if (type_same_layout(stored.type, wanted->type) && !wanted->is_sum)
        return decode_rows(run, column, rows, decoder, vector, msg);

    struct vector values;
    vector_init(&values, stored.type);
    int err = decode_rows(run, column, rows, decoder, &values, msg);
    if (err == 0 && (err = vector_append_resized(vector, &values)) != 0)
        tg_fail(msg, err, "could not read column %u of type %s as %s", stored.id,
                type_schema_name(stored.type), type_schema_name(wanted->type));
    for (uint32_t row = 0; wanted->is_sum && err == 0 && row < values.rows; row++) {
        const union type_value sum =
            type_resize(stored.type, vector_fixed(&values, row), type_of_sum(wanted->type));

        run->sum_overflowed |=
            !vector_is_null(&values, row) && !type_holds_sum(wanted->type, sum.i128);
    }
    vector_close(&values);
    return err;
}

static int decode(struct run_cursor *run, bool first, struct row_set rows,
                  struct block_decoder *decoder, struct tg_errmsg *msg)
{
    int err = 0;

    for (uint32_t i = 0; i < run->plan->column_count && err == 0; i++)
        if (run_cursor_loads_first(run->plan, i) == first)
            err = decode_column(run, i, rows, decoder, msg);
    return err;
}

static int wrap_error(const struct run_cursor *run, int err, struct tg_errmsg *msg)
{
    const struct rowset_meta *meta = run->reader->meta;

    if (err != 0 && run->is_part && run->plan->part_failed != NULL)
        *run->plan->part_failed = true;
    return err == 0 ? 0
                    : tg_wrap(msg, err, "tablet %lu, rowset %lu, block %u", meta->tablet,
                              meta->rowset, run->block);
}

static void make_vectors(struct run_cursor *run)
{
    if (run->vectors != NULL)
        return;
    run->vectors = tg_must_calloc(vector_count(run) + 1, sizeof *run->vectors);
    run->strings = tg_must_calloc(run->plan->column_count + 1, sizeof *run->strings);
    run->fixed_bytes = run->string_count = 0;
    for (uint32_t i = 0; i < run->plan->column_count; i++) {
        struct vector *vector = &run->vectors[i];

        vector_init(vector, run->plan->columns[i].type);
        run->fixed_bytes += vector->width > 0 ? vector->width : (uint32_t)sizeof *vector->ends;
        if (vector->width == 0)
            run->strings[run->string_count++] = i;
    }
    run->hidden = run->vectors + run->plan->column_count;
    for (uint32_t i = run->plan->column_count; i < vector_count(run); i++)
        vector_init(&run->vectors[i], (struct column_type){.kind = TYPE_BIGINT});
}

static int fill(struct run_cursor *run, struct row_set rows, struct block_decoder *decoder,
                struct tg_errmsg *msg)
{
    int err = decode(run, false, rows, decoder, msg);

    run->filled_from = rows.begin;
    run->filled = err == 0;
    return wrap_error(run, err, msg);
}

/* ---- versions within a part ---- */

static int decode_hidden(struct run_cursor *run, struct block_decoder *decoder,
                         struct tg_errmsg *msg)
{
    static const uint32_t ids[] = {COLUMN_ID_VERSION, COLUMN_ID_ORDINAL, COLUMN_ID_SUPERSEDED};
    int err = 0;

    run->hidden_from = windows_begin(run);
    for (int i = 0; i < RUN_HIDDEN_COUNT && err == 0; i++) {
        int column = block_find(&run->bytes, ids[i]);

        vector_clear(&run->hidden[i]);
        if (column >= 0)
            err = block_decode_rows(decoder, &run->bytes, (uint32_t)column, run->hidden_from,
                                    windows_end(run), &run->hidden[i], msg);
        else if (i == RUN_VERSIONS || (i == RUN_ORDINALS && run->plan->has_ordinals))
            err = tg_fail(msg, TG_CORRUPT, "block has no column %#x", ids[i]);
    }
    return err;
}

static int skip_returned(struct run_cursor *run)
{
    const struct run_plan *plan = run->plan;
    struct buf key = BUF_INIT;
    uint32_t end = lower_bound(run, run->row, run->rows, plan->resume_end, &key);
    int err = key.err;

    buf_close(&key);
    for (; run->row < end; run->row++) {
        version_t version = run_cursor_version(run, run->row);

        if (version > plan->resume_version ||
            (version == plan->resume_version &&
             run_cursor_ordinal(run, run->row) >= plan->resume_ordinal))
            break;
    }
    return err;
}

/* Reduces the vectors that run_cursor_load decoded to rows[0..count). `rows` has room for twice as
 * many. */
static int keep_rows(struct run_cursor *run, uint32_t *rows, uint32_t count)
{
    uint32_t *hidden_rows = rows + count;
    int err = 0;

    for (uint32_t i = 0; i < count; i++)
        hidden_rows[i] = rows[i] - run->hidden_from;
    for (uint32_t i = 0; i < vector_count(run) && err == 0; i++) {
        bool is_hidden = i >= run->plan->column_count;
        struct vector *all = &run->vectors[i];
        struct vector kept;

        if (all->rows == 0 || !(is_hidden || run_cursor_loads_first(run->plan, i)))
            continue;
        vector_init(&kept, all->type);
        err = vector_gather(&kept, all, is_hidden ? hidden_rows : rows, count);
        vector_clear(all); /* the next block needs its memory */
        if (err == 0)
            err = vector_append_range(all, &kept, 0, count);
        vector_close(&kept);
    }
    run->row = run->hidden_from = 0;
    run->rows = count;
    return err;
}

static uint32_t select_visible(const struct run_cursor *run, uint32_t *restrict rows)
{
    const version_t after = run->plan->version_after, version = run->version;
    const bool history = run->hidden[RUN_SUPERSEDED].rows > 0;
    uint32_t count = 0;

    for (uint32_t row = run->row; row < run->rows; row++) {
        bool current = !history || version < run_cursor_hidden(run, RUN_SUPERSEDED, row);

        rows[count] = row;
        count +=
            current & (run_cursor_hidden(run, RUN_VERSIONS, row) - after - 1 < version - after);
    }
    return count;
}

static uint32_t remove_hidden(const struct run_cursor *run, uint32_t *rows, uint32_t count)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < count; i++) {
        const version_t version = run_cursor_hidden(run, RUN_VERSIONS, rows[i]);

        rows[kept] = rows[i];
        kept += !version_list_overlaps(run->plan->hidden, version, version);
    }
    return kept;
}

/* Whether the block's directory shows that run->version sees none of its images. */
static bool is_invisible(const struct run_cursor *run)
{
    int versions = block_find(&run->bytes, COLUMN_ID_VERSION);
    int superseded = block_find(&run->bytes, COLUMN_ID_SUPERSEDED);
    union type_value min, max;

    if (versions >= 0 && block_column_range(&run->bytes, (uint32_t)versions, &min, &max) &&
        (version_t)min.i64 > run->version)
        return true;
    return superseded >= 0 && block_column_range(&run->bytes, (uint32_t)superseded, &min, &max) &&
           (version_t)max.i64 <= run->version;
}

/* Removes the images that run->version does not see. A UNIQUE key is left with at most one. */
static int keep_visible(struct run_cursor *run, struct block_decoder *decoder,
                        struct tg_errmsg *msg)
{
    version_t version = run->version;
    bool history = run->hidden[RUN_SUPERSEDED].rows > 0;
    uint32_t versions = (uint32_t)block_find(&run->bytes, COLUMN_ID_VERSION);
    union type_value oldest, newest;

    if (!history && block_column_range(&run->bytes, versions, &oldest, &newest) &&
        (version_t)oldest.i64 > run->plan->version_after && (version_t)newest.i64 <= version &&
        !version_list_overlaps(run->plan->hidden, (version_t)oldest.i64, (version_t)newest.i64))
        return 0;
    uint32_t *rows = malloc(2 * (size_t)(run->rows - run->row) * sizeof *rows);

    if (rows == NULL)
        return TG_NOMEM;
    uint32_t count = select_visible(run, rows);
    if (run->plan->hidden.count > 0)
        count = remove_hidden(run, rows, count);
    run->row = count > 0 ? rows[0] : run->rows;
    run->rows = count > 0 ? rows[count - 1] + 1 : run->rows;
    if (count == run->rows - run->row) {
        free(rows);
        return 0;
    }
    run->block_row_of = rows;
    const int err = fill(run, (struct row_set){.count = count, .list = rows}, decoder, msg);
    return err != 0 ? err : keep_rows(run, rows, count);
}

/* ---- excerpts ---- */

static uint32_t block_row(const struct run_cursor *run, uint32_t row)
{
    return run->block_row_of != NULL ? run->block_row_of[row] : row;
}

static uint64_t held_bytes(const struct run_cursor *run)
{
    uint64_t bytes = run->bytes.len;

    for (uint32_t i = 0; i < vector_count(run); i++)
        bytes += vector_memory(&run->vectors[i]);
    return bytes;
}

/* Whether the run has a whole block, although memory is short. */
static bool needs_excerpt(const struct run_cursor *run)
{
    const struct run_plan *plan = run->plan;

    if (plan->excerpt_bytes == 0 || run->bytes.data == NULL)
        return false;
    return MAX(memory_account_used(memory_account_current()), held_bytes(run)) > plan->whole_bytes;
}

/* Leaves at most `count` of the loaded rows, which is not 0. The next excerpt has the others. */
static void end_excerpt(struct run_cursor *run, uint64_t count)
{
    if (count >= run->rows - run->row)
        return;
    run->rows = run->row + (uint32_t)count;
    run->excerpt_next = block_row(run, run->rows);
}

static uint32_t excerpt_rows_wanted(const struct run_cursor *run)
{
    return howmany(block_rows(run), EXCERPTS_PER_BLOCK);
}

/* How many of the filled rows an excerpt can hold. That may be none. */
static uint32_t excerpt_rows(const struct run_cursor *run)
{
    const struct run_plan *plan = run->plan;
    const uint32_t left = run->rows - run->row;
    const uint32_t usual = run_cursor_fitting(run, left, plan->excerpt_bytes);

    return run_cursor_fitting(run, MIN(left, MAX(usual, excerpt_rows_wanted(run))),
                              plan->excerpt_bytes_max);
}

/* Frees the encoded block except for its directory, which run_cursor_stored_type reads. */
static int keep_directory(struct run_cursor *run)
{
    struct block_column first;
    struct buf copy = BUF_INIT;

    block_column_at(&run->bytes, 0, &first);
    buf_append(&copy, run->bytes.directory,
               (size_t)(run->bytes.data + first.offset - run->bytes.directory));
    buf_close(&run->scratch);
    run->scratch = copy;
    run->bytes = (struct block){.column_count = run->bytes.column_count, .directory = copy.data};
    return copy.err;
}

/* Replaces the vectors by copies of the loaded rows, which frees what the other rows took. The copies have no
 * spare room, which in a wide table would exceed the run's share by itself. */
static int copy_excerpt(struct run_cursor *run)
{
    const uint32_t count = run->rows - run->row;
    int err = keep_directory(run);

    for (uint32_t i = 0; i < vector_count(run) && err == 0; i++) {
        struct vector *all = &run->vectors[i], kept;

        if (all->rows <= 1) /* perhaps one value for all rows */
            err = vector_init_copy(&kept, all, 0, MIN(all->rows, count));
        else if (i < run->plan->column_count)
            err = vector_init_copy(&kept, all, run_cursor_at(run, i, run->row), count);
        else
            err = vector_init_copy(&kept, all, run->row - run->hidden_from, count);
        vector_close(all);
        *all = kept;
    }
    run->excerpt_begin = count > 0 ? block_row(run, run->row) : 0;
    free(run->block_row_of);
    run->block_row_of = NULL;
    run->row = run->filled_from = run->hidden_from = 0;
    run->rows = count;
    return err;
}

/* Replaces a block whose remaining rows are filled with an excerpt, unless it is small enough. */
static int make_excerpt(struct run_cursor *run)
{
    const uint32_t left = run->rows - run->row;

    if (held_bytes(run) <= run->plan->excerpt_bytes)
        return 0;
    if (left > 0) {
        const uint32_t count = excerpt_rows(run);

        run->usual_bytes = (uint32_t)(run_cursor_bytes(run, left) / left);
        run->is_oversized = count == 0;
        end_excerpt(run, MAX(count, 1));
    }
    return copy_excerpt(run);
}

void run_cursor_unfill(struct run_cursor *run)
{
    if (!run->is_oversized)
        return;
    for (uint32_t i = 0; i < run->plan->column_count; i++)
        if (!run_cursor_loads_first(run->plan, i))
            vector_close(&run->vectors[i]);
    run->filled = false;
}

/* ---- loading ---- */

static int read_block(struct run_cursor *run, struct tg_errmsg *msg)
{
    const struct rowset_meta *meta = run->reader->meta;
    const uint32_t expected = rowset_is_shared(meta) ? meta->shared_rows : block_rows(run);
    struct slice bytes;
    int err =
        rowset_reader_block_ahead(run->reader, run->block, &run->ahead, &run->scratch, &bytes);

    if (err != 0)
        return tg_fail(msg, err, "could not read block: %s", tg_strerror(err));
    err = block_open(&run->bytes, bytes.data, bytes.len, msg);
    if (err == 0 && run->bytes.rows != expected)
        err = tg_fail(msg, TG_CORRUPT, "block has %u rows, but the rowset metadata specifies %u",
                      run->bytes.rows, expected);
    return err;
}

static int load_block(struct run_cursor *run, struct block_decoder *decoder, struct tg_errmsg *msg)
{
    TG_CHECK(!run->loaded && run->block < run->block_end);
    make_vectors(run);

    struct block_filter *filter = run->plan->filter;
    if (filter != NULL && filter->stop != NULL && atomic_load(filter->stop))
        return tg_fail(msg, TG_CANCELED, "read was canceled");
    if (filter != NULL && (run->excerpt_next == 0 || run->block != run->vectors_block))
        filter->read++;
    run_cursor_unfill(run);
    run->filled = run->is_oversized = false;
    run->excerpt_begin = run->excerpt_next = 0;
    free(run->block_row_of);
    run->block_row_of = NULL;
    if (run->ahead.end == 0)
        run->ahead.end = range_end(run);
    int err = read_block(run, msg);
    if (err == 0 && ((run->is_part && run->version != 0 && is_invisible(run)) ||
                     (filter != NULL && filter->rejects != NULL &&
                      filter->rejects(filter->data, run->reader->meta, &run->bytes, decoder)))) {
        run->loaded = true;
        run->row = run->rows = 0;
        return 0;
    }
    if (err == 0)
        err = decode(run, true, (struct row_set){.count = block_rows(run)}, decoder, msg);
    if (err == 0)
        err = clip_to_range(run, block_rows(run));
    if (err == 0 && run->is_part && run->row < run->rows)
        err = decode_hidden(run, decoder, msg);
    if (err == 0 && run->is_part && run->plan->resume_end.len > 0)
        err = skip_returned(run);
    run->loaded = err == 0;
    run->vectors_block = run->block;
    if (err == 0 && run->is_part && run->version != 0 && run->row < run->rows)
        return keep_visible(run, decoder, msg);
    return wrap_error(run, err, msg);
}

static int fill_block(struct run_cursor *run, struct block_decoder *decoder, struct tg_errmsg *msg)
{
    if (run->rows - run->row == 1)
        return fill(run, (struct row_set){run->row, 1, &run->row}, decoder, msg);
    uint32_t begin = windows_begin(run);
    return fill(run, (struct row_set){begin, windows_end(run) - begin, NULL}, decoder, msg);
}

static int fill_oversized(struct run_cursor *run, struct block_decoder *decoder,
                          struct tg_errmsg *msg)
{
    int err = wrap_error(run, read_block(run, msg), msg);

    if (err == 0)
        err = fill(run, (struct row_set){.count = 1, .list = &run->excerpt_begin}, decoder, msg);
    return err != 0 ? err : keep_directory(run);
}

/* Replaces a block that was just loaded with an excerpt, if memory is short. */
static int limit_memory(struct run_cursor *run, struct block_decoder *decoder,
                        struct tg_errmsg *msg)
{
    int err = 0;

    if (!needs_excerpt(run))
        return 0;
    if (!run->filled && run->row < run->rows) {
        end_excerpt(run, MAX(run->plan->excerpt_bytes / MAX(run->usual_bytes, 1),
                             excerpt_rows_wanted(run)));
        err = fill_block(run, decoder, msg);
    }
    if (err == 0)
        err = make_excerpt(run);
    run_cursor_unfill(run);
    return err;
}

int run_cursor_load(struct run_cursor *run, struct block_decoder *decoder, struct tg_errmsg *msg)
{
    int err = load_block(run, decoder, msg);

    return err != 0 ? err : limit_memory(run, decoder, msg);
}

int run_cursor_fill(struct run_cursor *run, struct block_decoder *decoder, struct tg_errmsg *msg)
{
    if (run->filled)
        return 0;
    TG_CHECK(run->loaded && run->row < run->rows);
    if (run->is_oversized)
        return fill_oversized(run, decoder, msg);
    /* The stored size said little, because text can be hundreds of times larger when decoded. */
    const int err = fill_block(run, decoder, msg);
    return err != 0 || !needs_excerpt(run) ? err : make_excerpt(run);
}

uint64_t run_cursor_deferrable_bytes(const struct run_cursor *run)
{
    uint64_t total = 0;

    if (run->filled || run->row != 0 || run->bytes.data == NULL || run->rows != block_rows(run) ||
        rowset_is_shared(run->reader->meta))
        return 0;
    for (uint32_t i = 0; i < run->plan->column_count; i++) {
        const struct run_column *wanted = &run->plan->columns[i];
        struct block_column stored;

        if (!type_is_nested(wanted->type))
            continue;
        const int column = block_find(&run->bytes, wanted->id);
        if (column < 0)
            return 0;
        block_column_at(&run->bytes, (uint32_t)column, &stored);
        const uint32_t bytes = block_nested_bytes(&run->bytes, &stored);
        if (bytes == 0)
            return 0;
        total += bytes;
    }
    return total;
}

int run_cursor_fill_deferred(struct run_cursor *run, uint64_t max_bytes,
                             struct block_decoder *decoder, struct tg_errmsg *msg)
{
    run->defers_nested = true;
    const int err = fill_block(run, decoder, msg);

    run->defers_nested = false;
    run->filled = err == 0 && !needs_excerpt(run) && run_cursor_bytes(run, run->rows) <= max_bytes;
    return err;
}

/* ---- point lookups ---- */

int run_cursor_skip_to(struct run_cursor *run, struct slice key, struct buf *scratch,
                       struct block_decoder *decoder, struct tg_errmsg *msg)
{
    int err = run_cursor_raise_from(run, key, scratch);

    while (err == 0 && run_cursor_move(run) && !run->loaded &&
           slice_compare(run->reader->meta->blocks[run->block].first_key, key) <= 0)
        err = run_cursor_load(run, decoder, msg);
    run->from = run->plan->from;
    return err;
}

int run_cursor_find(struct run_cursor *run, uint64_t hash, uint64_t older_rows,
                    struct block_decoder *decoder, struct tg_errmsg *msg)
{
    /* A part's filter costs a read from disk, which is wasted if the part has the key. A part with
     * over two thirds of the rows that are left to search probably does. */
    const bool uses_filters = !run->is_part || run->reader->meta->rows <= 2 * older_rows;
    int err = 0;

    while (err == 0 && run_cursor_move(run) && !run->loaded) {
        if (uses_filters && rowset_reader_excludes(run->reader, run->block, hash, &run->scratch))
            skip_blocks(run, run->block + 1, true);
        else if ((err = load_block(run, decoder, msg)) == 0)
            rowset_reader_add_filter(run->reader, run->block, run->vectors, run->plan->key_count);
    }
    return err == 0 && run->loaded ? limit_memory(run, decoder, msg) : err;
}
