/* SPDX-License-Identifier: Apache-2.0 */
/* A k-way merge over the runs of a tablet version.
 *
 * A min-heap orders the runs by their current key. Keys are compared by a 64-bit prefix, and by
 * their columns only if the prefixes are equal. A run whose next block is not loaded is ordered by
 * a lower bound from the rowset metadata and loaded when it reaches the top, so only overlapping
 * runs are in memory together.
 *
 * While the top run stays below all others, its rows are taken without touching the heap. Selected
 * rows are recorded as (run, first row, count) spans and copied column by column when the batch is
 * full or a block is about to be overwritten. */
#include "participant/rowset/merge_cursor.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/codec/msgpack.h"
#include "common/model/row_key.h"
#include "participant/rowset/run_cursor.h"
#include "participant/store/rowset_reader.h"

/* Rows of a run that are selected but not yet copied out. */
struct merge_span {
    uint32_t run;
    uint32_t row;
    uint32_t count;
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
    uint32_t input_count;
    struct merge_input *inputs;
    struct block_decoder *decoder;
    uint32_t span_count, span_capacity;
    struct merge_span *spans;
    uint64_t batch_bytes; /* estimated size of the current batch */

    /* Sequential mode uses only readers[0] and runs[0]. */
    uint32_t reader_count;
    struct rowset_reader *readers;
    uint32_t run_count;
    struct run_cursor *runs;
    uint64_t *prefixes; /* per run: key prefix of the current row, or a lower bound */
    uint32_t heap_count;
    uint32_t *heap; /* run indexes */
    bool primed;
    struct buf at, after; /* the resume key and its immediate successor */
    const struct vector **a_keys, **b_keys;

    /* Sequential mode only. */
    uint32_t input; /* being read; input_count at the end */

    /* The last row returned. */
    bool has_last;
    struct buf last_key;
    uint32_t last_run;
    uint32_t last_block, last_row;
    struct buf opened_at; /* the position, until a row is returned */
};

enum { POSITION_MERGED = 0, POSITION_SEQUENTIAL = 1, MERGED_FIELDS = 5, SEQUENTIAL_FIELDS = 4 };
#define RUN_NONE UINT32_MAX
/* Memory limit for the rowset metadata of one merge. */
#define MERGE_META_BYTES_MAX ((uint64_t)1 << 30)
enum { SMALL_ROWSET_BYTES = 16 * 1024, META_BYTES = 512, BLOCK_REF_BYTES = 192 };

/* ---- columns ---- */

static uint32_t add_column(struct merge_cursor *c, uint32_t id, struct column_type type)
{
    for (uint32_t i = 0; i < c->plan.column_count; i++)
        if (c->columns[i].id == id)
            return i;
    c->columns[c->plan.column_count] = (struct run_column){.id = id, .type = type};
    return c->plan.column_count++;
}

static int plan_columns(struct merge_cursor *c, struct tg_errmsg *msg)
{
    const struct schema *schema = c->options.schema;
    uint32_t stored = schema_stored_count(schema);
    bool keys = c->options.merge || c->options.from.len > 0 || c->options.to.len > 0;

    c->columns = calloc(stored + 1, sizeof *c->columns);
    c->wanted = calloc(c->options.column_count + 1, sizeof *c->wanted);
    if (c->columns == NULL || c->wanted == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; keys && i < schema->key_count; i++)
        add_column(c, schema_stored_id(schema, i), schema_stored_type(schema, i));
    c->plan.key_count = keys ? schema->key_count : 0;
    for (uint32_t i = 0; i < c->options.column_count; i++) {
        uint32_t at = 0;

        while (at < stored && schema_stored_id(schema, at) != c->options.columns[i])
            at++;
        if (at == stored)
            return tg_fail(msg, TG_INVALID, "the table has no stored column %u",
                           c->options.columns[i]);
        c->wanted[i] = add_column(c, c->options.columns[i], schema_stored_type(schema, at));
    }
    c->delete_sign = -1;
    if (c->options.newest_wins && !c->options.include_deleted && schema->key_model == KEY_UNIQUE) {
        uint32_t before = c->plan.column_count;

        c->delete_sign = (int)add_column(c, COLUMN_ID_DELETE_SIGN,
                                         schema_stored_type(schema, schema->column_count));
        c->columns[c->delete_sign].only_if_deletes = c->plan.column_count > before;
    }
    c->plan.columns = c->columns;
    return 0;
}

/* ---- runs ---- */

static uint32_t segment_end(const struct rowset_meta *meta, uint32_t begin)
{
    uint32_t end = begin + 1;

    while (end < meta->block_count && meta->blocks[end].segment == meta->blocks[begin].segment)
        end++;
    return end;
}

static int open_reader(struct merge_cursor *c, uint32_t input, struct rowset_reader *reader,
                       struct tg_errmsg *msg)
{
    int err = rowset_reader_open(c->store, c->tablet, c->inputs[input].rowset, reader);

    return err == 0 ? 0
                    : tg_fail(msg, err, "could not read tablet %lu, rowset %lu: %s", c->tablet,
                              c->inputs[input].rowset, tg_strerror(err));
}

static int open_readers(struct merge_cursor *c, uint32_t *runs, struct tg_errmsg *msg)
{
    uint64_t bytes = 0;

    *runs = 0;
    while (c->reader_count < c->input_count) {
        int err = open_reader(c, c->reader_count, &c->readers[c->reader_count], msg);

        if (err != 0)
            return err;
        const struct rowset_meta *meta = c->readers[c->reader_count++].meta;
        for (uint32_t at = 0; at < meta->block_count; at = segment_end(meta, at))
            ++*runs;
        bytes += META_BYTES + meta->block_count * (uint64_t)BLOCK_REF_BYTES +
                 (meta->bytes <= SMALL_ROWSET_BYTES ? meta->bytes : 0);
        if (*runs > MERGE_RUNS_MAX || bytes > MERGE_META_BYTES_MAX)
            return tg_fail(msg, TG_LIMIT, "tablet %lu has too many rowsets or segments to merge",
                           c->tablet);
    }
    return 0;
}

static int open_runs(struct merge_cursor *c, struct tg_errmsg *msg)
{
    uint32_t total;
    int err = open_readers(c, &total, msg);

    if (err != 0)
        return err;
    c->runs = calloc((size_t)total + 1, sizeof *c->runs);
    c->prefixes = calloc((size_t)total + 1, sizeof *c->prefixes);
    c->heap = calloc((size_t)total + 1, sizeof *c->heap);
    if (c->runs == NULL || c->prefixes == NULL || c->heap == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; i < c->reader_count; i++) {
        const struct rowset_meta *meta = c->readers[i].meta;

        for (uint32_t begin = 0; begin < meta->block_count;) {
            uint32_t end = segment_end(meta, begin);

            run_cursor_open(&c->runs[c->run_count++], &c->readers[i], &c->plan,
                            c->inputs[i].version, begin, end);
            begin = end;
        }
    }
    return 0;
}

static int open_segment(struct merge_cursor *c, uint32_t block, struct tg_errmsg *msg)
{
    if (c->reader_count == 0) {
        int err = open_reader(c, c->input, &c->readers[0], msg);

        if (err != 0)
            return err;
        c->reader_count = 1;
    }
    const struct rowset_meta *meta = c->readers[0].meta;
    if (block > meta->block_count)
        return TG_CORRUPT;
    uint32_t begin = 0;
    uint32_t end = 0;
    while (end <= block && end < meta->block_count) {
        begin = end;
        end = segment_end(meta, begin);
    }
    run_cursor_open(&c->runs[0], &c->readers[0], &c->plan, c->inputs[c->input].version, begin, end);
    c->run_count = 1;
    return 0;
}

static void close_segment(struct merge_cursor *c)
{
    if (c->run_count > 0)
        run_cursor_close(&c->runs[0]);
    c->run_count = 0;
}

/* ---- positions ----
 *
 * Merged: [0, key, run, block, row]. All rows below `key` were returned. Of the rows with that key,
 * those of earlier runs were, and those of `run` before (block, row). With newest_wins, `run` is
 * RUN_NONE and the key is finished.
 *
 * Sequential: [1, input, block, row]. */

static int seek_merged(struct merge_cursor *c, struct cursor *in)
{
    struct slice key = mp_read_bin(in, ROW_KEY_BYTES_MAX);
    uint32_t run = (uint32_t)mp_read_uint_max(in, UINT32_MAX);
    uint32_t block = (uint32_t)mp_read_uint_max(in, UINT32_MAX);
    uint32_t row = (uint32_t)mp_read_uint_max(in, UINT32_MAX);

    if (cursor_finish(in) != 0 || key.len == 0 || (run != RUN_NONE && run >= c->run_count) ||
        slice_compare(key, c->plan.from) < 0)
        return TG_CORRUPT;
    /* Appending a zero byte gives the key's immediate successor. */
    buf_append(&c->at, key.data, key.len);
    buf_append(&c->after, key.data, key.len);
    buf_append_u8(&c->after, 0);
    if (c->at.err != 0 || c->after.err != 0)
        return TG_NOMEM;
    for (uint32_t i = 0; i < c->run_count; i++) {
        bool done = run == RUN_NONE || i < run;

        run_cursor_from(&c->runs[i], done ? slice_of(c->after.data, c->after.len)
                                          : slice_of(c->at.data, c->at.len));
    }
    return run == RUN_NONE ? 0 : run_cursor_seek(&c->runs[run], block, row);
}

static int seek_sequential(struct merge_cursor *c, struct cursor *in, struct tg_errmsg *msg)
{
    uint32_t block;
    uint32_t row;

    c->input = (uint32_t)mp_read_uint_max(in, c->input_count);
    block = (uint32_t)mp_read_uint_max(in, UINT32_MAX);
    row = (uint32_t)mp_read_uint_max(in, UINT32_MAX);
    if (cursor_finish(in) != 0)
        return TG_CORRUPT;
    if (c->input == c->input_count)
        return 0;
    int err = open_segment(c, block, msg);
    return err != 0 ? err : run_cursor_seek(&c->runs[0], block, row);
}

static int seek(struct merge_cursor *c, struct slice position, struct tg_errmsg *msg)
{
    bool merge = c->options.merge;
    struct cursor in;

    if (position.len == 0)
        return 0;
    buf_append(&c->opened_at, position.data, position.len);
    cursor_init(&in, position.data, position.len);
    mp_expect_array(&in, merge ? MERGED_FIELDS : SEQUENTIAL_FIELDS);
    if (mp_read_uint(&in) != (merge ? POSITION_MERGED : POSITION_SEQUENTIAL) || in.err != 0)
        return tg_fail(msg, TG_CORRUPT, "malformed resume position");
    int err = merge ? seek_merged(c, &in) : seek_sequential(c, &in, msg);
    if (err == TG_CORRUPT)
        tg_fail(msg, err, "the resume position does not belong to this tablet");
    return err != 0 ? err : c->opened_at.err;
}

void merge_cursor_position(const struct merge_cursor *c, struct buf *out)
{
    bool by_key = c->options.newest_wins;

    if (!c->has_last) {
        buf_append(out, c->opened_at.data, c->opened_at.len);
    } else if (c->options.merge) {
        mp_array(out, MERGED_FIELDS);
        mp_uint(out, POSITION_MERGED);
        mp_bin(out, c->last_key.data, c->last_key.len);
        mp_uint(out, by_key ? RUN_NONE : c->last_run);
        mp_uint(out, by_key ? 0 : c->last_block);
        mp_uint(out, by_key ? 0 : c->last_row + 1);
    } else {
        mp_array(out, SEQUENTIAL_FIELDS);
        mp_uint(out, POSITION_SEQUENTIAL);
        mp_uint(out, c->last_run); /* the input */
        mp_uint(out, c->last_block);
        mp_uint(out, c->last_row + 1);
    }
}

/* ---- opening and closing ---- */

static int allocate(struct merge_cursor *c, const struct merge_input *inputs, uint32_t input_count,
                    const struct merge_options *options)
{
    size_t readers = options->merge ? (size_t)input_count + 1 : 1;

    buf_append(&c->from, options->from.data, options->from.len);
    buf_append(&c->to, options->to.data, options->to.len);
    c->plan.from = slice_of(c->from.data, c->from.len);
    c->plan.to = slice_of(c->to.data, c->to.len);
    c->decoder = block_decoder_open();
    c->inputs = calloc((size_t)input_count + 1, sizeof *c->inputs);
    c->readers = calloc(readers, sizeof *c->readers);
    c->a_keys = calloc(COLUMNS_MAX, sizeof *c->a_keys);
    c->b_keys = calloc(COLUMNS_MAX, sizeof *c->b_keys);
    if (c->from.err != 0 || c->to.err != 0 || c->decoder == NULL || c->inputs == NULL ||
        c->readers == NULL || c->a_keys == NULL || c->b_keys == NULL)
        return TG_NOMEM;
    if (!options->merge && (c->runs = calloc(1, sizeof *c->runs)) == NULL)
        return TG_NOMEM;
    c->input_count = input_count;
    for (uint32_t i = 0; i < input_count; i++) {
        TG_CHECK(i == 0 || inputs[i - 1].version <= inputs[i].version);
        c->inputs[i] = inputs[i];
    }
    return 0;
}

int merge_cursor_open(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                      uint32_t input_count, const struct merge_options *options,
                      struct slice position, struct merge_cursor **cursor, struct tg_errmsg *msg)
{
    struct merge_cursor *c = calloc(1, sizeof *c);

    if (c == NULL)
        return tg_fail(msg, TG_NOMEM, "could not read tablet %lu: out of memory", tablet);
    c->store = store;
    c->tablet = tablet;
    c->options = *options;
    int err = allocate(c, inputs, input_count, options);
    if (err == 0)
        err = plan_columns(c, msg);
    if (err == 0 && options->merge)
        err = open_runs(c, msg);
    if (err == 0)
        err = seek(c, position, msg);
    if (err != 0) {
        merge_cursor_close(c);
        return err;
    }
    *cursor = c;
    return 0;
}

void merge_cursor_close(struct merge_cursor *c)
{
    if (c == NULL)
        return;
    for (uint32_t i = 0; i < c->run_count; i++)
        run_cursor_close(&c->runs[i]);
    for (uint32_t i = 0; i < c->reader_count; i++)
        rowset_reader_close(&c->readers[i]);
    block_decoder_close(c->decoder);
    buf_close(&c->from);
    buf_close(&c->to);
    buf_close(&c->at);
    buf_close(&c->after);
    buf_close(&c->last_key);
    buf_close(&c->opened_at);
    free(c->columns);
    free(c->wanted);
    free(c->inputs);
    free(c->readers);
    free(c->runs);
    free(c->prefixes);
    free(c->heap);
    free(c->spans);
    free(c->a_keys);
    free(c->b_keys);
    free(c);
}

struct column_type merge_cursor_type(const struct merge_cursor *c, uint32_t column)
{
    TG_CHECK(column < c->options.column_count);
    return c->columns[c->wanted[column]].type;
}

/* ---- building a batch ---- */

struct batch {
    uint32_t max;
    struct vector *out;
    struct vector *versions;
    uint32_t *rows;
    struct tg_errmsg *msg;
};

static int add_span(struct merge_cursor *c, uint32_t run, uint32_t row, uint32_t count)
{
    if (c->span_count > 0) {
        struct merge_span *last = &c->spans[c->span_count - 1];

        if (last->run == run && last->row + last->count == row) {
            last->count += count;
            return 0;
        }
    }
    if (c->span_count == c->span_capacity) {
        uint32_t capacity = c->span_capacity == 0 ? 256 : c->span_capacity * 2;
        struct merge_span *spans = realloc(c->spans, capacity * sizeof *spans);

        if (spans == NULL)
            return TG_NOMEM;
        c->spans = spans;
        c->span_capacity = capacity;
    }
    c->spans[c->span_count++] = (struct merge_span){run, row, count};
    return 0;
}

/* Returns how many of `count` rows fit in the batch; an empty batch takes at least one. Narrow rows
 * are counted at their average size, since a whole block of them is small. */
static uint32_t fit(struct merge_cursor *c, const struct run_cursor *r, uint32_t count)
{
    enum { NARROW_ROW_BYTES = 512 };
    uint32_t n = 0;

    if (r->row_bytes <= NARROW_ROW_BYTES) {
        c->batch_bytes += (uint64_t)r->row_bytes * count;
        return count;
    }
    while (n < count && c->batch_bytes < MERGE_BATCH_BYTES) {
        for (uint32_t i = 0; i < c->plan.column_count; i++)
            c->batch_bytes +=
                r->vectors[i].width > 0 || r->vectors[i].rows == 0
                    ? r->vectors[i].width
                    : vector_bytes(&r->vectors[i], run_cursor_at(r, i, r->row + n)).len;
        n++;
    }
    return n;
}

/* Selects up to `count` rows of a run and advances past them. */
static int take(struct merge_cursor *c, uint32_t run, uint32_t count, const struct batch *batch)
{
    struct run_cursor *r = &c->runs[run];
    int err = run_cursor_fill(r, c->decoder, batch->msg);

    if (err != 0)
        return err;
    count = fit(c, r, count);
    err = add_span(c, run, r->row, count);
    r->row += count;
    *batch->rows += count;
    return err;
}

static bool is_full(const struct merge_cursor *c, uint32_t max, uint32_t rows)
{
    return rows == max || c->batch_bytes >= MERGE_BATCH_BYTES;
}

/* Remembers the last selected row for merge_cursor_position. */
static int save_position(struct merge_cursor *c)
{
    TG_CHECK(c->span_count > 0);
    const struct merge_span *last = &c->spans[c->span_count - 1];
    const struct run_cursor *run = &c->runs[last->run];
    uint32_t row = last->row + last->count - 1;

    c->has_last = true;
    c->last_row = row;
    c->last_block = run->vectors_block;
    c->last_run = c->options.merge ? last->run : c->input;
    if (!c->options.merge)
        return 0;
    for (uint32_t i = 0; i < c->plan.key_count; i++)
        c->a_keys[i] = &run->vectors[i];
    buf_clear(&c->last_key);
    row_key_encode(c->a_keys, c->plan.key_count, row, &c->last_key);
    return c->last_key.err;
}

static int gather(struct merge_cursor *c, struct vector *out, struct vector *versions)
{
    int err = c->span_count > 0 ? save_position(c) : 0;

    for (uint32_t column = 0; column < c->options.column_count && err == 0; column++)
        for (uint32_t i = 0; i < c->span_count && err == 0; i++) {
            const struct merge_span *s = &c->spans[i];
            const struct run_cursor *run = &c->runs[s->run];
            const struct vector *from = &run->vectors[c->wanted[column]];
            uint32_t row = run_cursor_at(run, c->wanted[column], s->row);

            err = s->count == 1 ? vector_append_row(&out[column], from, row)
                                : vector_append_range(&out[column], from, row, s->count);
        }
    for (uint32_t i = 0; i < c->span_count && versions != NULL && err == 0; i++) {
        int64_t version = (int64_t)c->runs[c->spans[i].run].version;

        for (uint32_t n = 0; n < c->spans[i].count && err == 0; n++)
            err = vector_append_fixed(versions, &version);
    }
    c->span_count = 0;
    return err;
}

/* ---- the heap ---- */

static const struct vector *const *keys_of(const struct merge_cursor *c, uint32_t run,
                                           const struct vector **keys)
{
    for (uint32_t i = 0; i < c->plan.key_count; i++)
        keys[i] = &c->runs[run].vectors[i];
    return keys;
}

/* Both runs must be loaded. */
static int compare_keys(const struct merge_cursor *c, uint32_t a, uint32_t b)
{
    if (c->prefixes[a] != c->prefixes[b])
        return c->prefixes[a] < c->prefixes[b] ? -1 : 1;
    return row_key_compare(keys_of(c, a, c->a_keys), c->runs[a].row, keys_of(c, b, c->b_keys),
                           c->runs[b].row, c->plan.key_count);
}

static bool comes_before(const struct merge_cursor *c, uint32_t a, uint32_t b)
{
    if (c->prefixes[a] != c->prefixes[b])
        return c->prefixes[a] < c->prefixes[b];
    /* An unloaded run goes first, because its real key is needed to break the tie. */
    if (!c->runs[a].loaded || !c->runs[b].loaded)
        return c->runs[a].loaded == c->runs[b].loaded ? a < b : !c->runs[a].loaded;
    int order = compare_keys(c, a, b);

    if (order != 0)
        return order < 0;
    /* Newest first where only one row survives; oldest first where all do. */
    return c->options.newest_wins ? a > b : a < b;
}

static void sift_down(struct merge_cursor *c, uint32_t at)
{
    for (;;) {
        uint32_t least = at;

        for (uint32_t child = 2 * at + 1; child <= 2 * at + 2 && child < c->heap_count; child++)
            if (comes_before(c, c->heap[child], c->heap[least]))
                least = child;
        if (least == at)
            return;
        uint32_t run = c->heap[at];
        c->heap[at] = c->heap[least];
        c->heap[least] = run;
        at = least;
    }
}

static void push(struct merge_cursor *c, uint32_t run)
{
    uint32_t at = c->heap_count++;

    while (at > 0 && comes_before(c, run, c->heap[(at - 1) / 2])) {
        c->heap[at] = c->heap[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    c->heap[at] = run;
}

static void update_prefix(struct merge_cursor *c, uint32_t run)
{
    struct run_cursor *r = &c->runs[run];

    c->prefixes[run] = r->loaded
                           ? row_key_prefix(keys_of(c, run, c->a_keys), c->plan.key_count, r->row)
                           : run_cursor_bound(r);
}

static void prime(struct merge_cursor *c)
{
    c->primed = true;
    for (uint32_t i = 0; i < c->run_count; i++) {
        if (!run_cursor_move(&c->runs[i]))
            continue;
        update_prefix(c, i);
        c->heap[c->heap_count++] = i;
    }
    for (uint32_t i = c->heap_count / 2; i-- > 0;)
        sift_down(c, i);
}

/* Advances a run to its next row or block. At its end, clears *more, copies out the selected rows
 * and frees its buffers. */
static int step(struct merge_cursor *c, uint32_t run, bool *more, const struct batch *batch)
{
    *more = run_cursor_move(&c->runs[run]);
    if (*more) {
        update_prefix(c, run);
        return 0;
    }
    int err = gather(c, batch->out, batch->versions);
    run_cursor_close(&c->runs[run]);
    return err;
}

/* Restores the heap after the top run has advanced. */
static int settle_top(struct merge_cursor *c, const struct batch *batch)
{
    bool more;
    int err = step(c, c->heap[0], &more, batch);

    if (err == 0 && !more)
        c->heap[0] = c->heap[--c->heap_count];
    if (err == 0 && c->heap_count > 0)
        sift_down(c, 0);
    return err;
}

static int load_top(struct merge_cursor *c, const struct batch *batch)
{
    int err = gather(c, batch->out, batch->versions);

    if (err == 0)
        err = run_cursor_load(&c->runs[c->heap[0]], c->decoder, batch->msg);
    return err == 0 ? settle_top(c, batch) : err;
}

/* ---- merging ---- */

static bool is_deleted(const struct merge_cursor *c, uint32_t run, uint32_t row)
{
    if (c->delete_sign < 0 || !c->runs[run].has_deletes)
        return false;
    const struct vector *sign = &c->runs[run].vectors[c->delete_sign];
    return !vector_is_null(sign, row) && *(const int8_t *)vector_fixed(sign, row) != 0;
}

/* Returns how many rows of the top run, up to `limit`, certainly precede all other runs. */
static uint32_t rows_ahead(const struct merge_cursor *c, uint32_t limit)
{
    uint32_t top = c->heap[0];
    const struct run_cursor *r = &c->runs[top];
    uint32_t left = r->rows - r->row;

    if (limit > left)
        limit = left;
    if (c->heap_count == 1)
        return limit;
    uint64_t others = c->prefixes[c->heap[1]];
    if (c->heap_count > 2 && c->prefixes[c->heap[2]] < others)
        others = c->prefixes[c->heap[2]];
    if (c->prefixes[top] >= others)
        return 0;
    /* Galloping search for the first row that is not ahead. */
    const struct vector *const *keys = keys_of(c, top, c->a_keys);
    uint32_t ahead = 1;
    uint32_t stop = 2;
    while (stop <= limit && row_key_prefix(keys, c->plan.key_count, r->row + stop - 1) < others) {
        ahead = stop;
        stop = stop * 2 <= limit || stop == limit ? stop * 2 : limit;
    }
    if (stop > limit)
        return ahead;
    while (ahead + 1 < stop) {
        uint32_t middle = ahead + (stop - ahead) / 2;

        if (row_key_prefix(keys, c->plan.key_count, r->row + middle - 1) < others)
            ahead = middle;
        else
            stop = middle;
    }
    return ahead;
}

static int take_ahead(struct merge_cursor *c, uint32_t count, const struct batch *batch)
{
    uint32_t top = c->heap[0];
    struct run_cursor *r = &c->runs[top];
    int err = 0;

    if (c->delete_sign < 0 || !r->has_deletes)
        err = take(c, top, count, batch);
    else
        for (uint32_t i = 0; i < count && err == 0 && !is_full(c, batch->max, *batch->rows); i++) {
            if (is_deleted(c, top, r->row))
                r->row++;
            else
                err = take(c, top, 1, batch);
        }
    return err == 0 ? settle_top(c, batch) : err;
}

/* Takes the top row and skips older rows with the same key. */
static int take_newest(struct merge_cursor *c, const struct batch *batch)
{
    uint32_t winner = c->heap[0];
    struct run_cursor *r = &c->runs[winner];
    bool more;
    int err = 0;

    /* Pop the winner so that its key stays available while the others advance. Unloaded runs sort
     * first, so no newer run is still unloaded; an older one may need to load its next block. */
    c->heap[0] = c->heap[--c->heap_count];
    sift_down(c, 0);
    while (c->heap_count > 0 && err == 0 && c->prefixes[c->heap[0]] == c->prefixes[winner]) {
        uint32_t other = c->heap[0];

        if (!c->runs[other].loaded) {
            err = load_top(c, batch);
            continue;
        }
        if (compare_keys(c, other, winner) != 0)
            break;
        c->runs[other].row++;
        err = settle_top(c, batch);
    }
    if (err != 0)
        return err;
    if (is_deleted(c, winner, r->row))
        r->row++;
    else
        err = take(c, winner, 1, batch);
    if (err == 0)
        err = step(c, winner, &more, batch);
    if (err == 0 && more)
        push(c, winner);
    return err;
}

static int take_one(struct merge_cursor *c, const struct batch *batch)
{
    int err = take(c, c->heap[0], 1, batch);

    return err == 0 ? settle_top(c, batch) : err;
}

static int next_merged(struct merge_cursor *c, const struct batch *batch)
{
    int err = 0;

    if (!c->primed)
        prime(c);
    while (err == 0 && c->heap_count > 0 && !is_full(c, batch->max, *batch->rows)) {
        if (!c->runs[c->heap[0]].loaded) {
            err = load_top(c, batch);
            continue;
        }
        uint32_t ahead = rows_ahead(c, batch->max - *batch->rows);

        if (ahead > 0)
            err = take_ahead(c, ahead, batch);
        else
            err = c->options.newest_wins ? take_newest(c, batch) : take_one(c, batch);
    }
    return err;
}

/* ---- sequential reads ---- */

/* Opens the rowset's next segment, or the first segment of the next rowset. */
static int next_segment(struct merge_cursor *c, const struct batch *batch)
{
    uint32_t block = 0;
    int err = gather(c, batch->out, batch->versions);

    if (err != 0)
        return err;
    if (c->run_count > 0) {
        block = c->runs[0].block_end;
        close_segment(c);
        if (block == c->readers[0].meta->block_count) {
            rowset_reader_close(&c->readers[0]);
            c->reader_count = 0;
            c->input++;
            block = 0;
        }
    }
    return c->input < c->input_count ? open_segment(c, block, batch->msg) : 0;
}

static int next_sequential(struct merge_cursor *c, const struct batch *batch)
{
    while (c->input < c->input_count && !is_full(c, batch->max, *batch->rows)) {
        struct run_cursor *r = &c->runs[0];
        int err;

        if (c->run_count == 0 || !run_cursor_move(r)) {
            err = next_segment(c, batch);
        } else if (!r->loaded) {
            err = gather(c, batch->out, batch->versions);
            if (err == 0)
                err = run_cursor_load(r, c->decoder, batch->msg);
        } else {
            uint32_t left = r->rows - r->row;
            uint32_t space = batch->max - *batch->rows;

            err = take(c, 0, left < space ? left : space, batch);
        }
        if (err != 0)
            return err;
    }
    return 0;
}

int merge_cursor_next(struct merge_cursor *c, uint32_t max, struct vector *out,
                      struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    struct batch batch = {max, out, versions, rows, msg};

    *rows = 0;
    c->batch_bytes = 0;
    int err = c->options.merge ? next_merged(c, &batch) : next_sequential(c, &batch);
    if (err == 0)
        err = gather(c, out, versions);
    if (err != 0)
        c->span_count = 0;
    TG_CHECK(*rows <= max);
    return err;
}

bool merge_cursor_is_done(const struct merge_cursor *c)
{
    return c->options.merge ? c->primed && c->heap_count == 0 : c->input == c->input_count;
}
