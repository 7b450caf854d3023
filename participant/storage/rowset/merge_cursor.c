/* SPDX-License-Identifier: Apache-2.0 */
/* A k-way merge over the runs of a tablet version.
 *
 * A min-heap orders the runs by their current key. Keys are compared by a prefix, and by
 * their columns only if the prefixes are equal. A run whose next block is not loaded is ordered by
 * a lower bound from the rowset metadata and loaded when it reaches the top, so only overlapping
 * runs are in memory together.
 *
 * While the top run stays below all others, its rows are taken without touching the heap. Selected
 * rows are recorded as (run, first row, count) spans and copied column by column when the batch is
 * full or a block is about to be overwritten. */
#include "participant/storage/rowset/merge_cursor.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/knob.h"
#include "common/base/search.h"
#include "common/catalog/row_key.h"
#include "common/types/type_reshape.h"
#include "common/types/type_widen.h"
#include "participant/storage/rowset/merge_internal.h"

enum { PICKS_MAX = 256, SHORT_SPAN_ROWS = 16 };
enum { DEFERRED_BYTES_MIN = 128 * 1024 /* smaller blocks do not deserve a batch of their own */ };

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
        uint32_t capacity = c->span_capacity == 0 ? 16 : c->span_capacity * 2;
        struct merge_span *spans = realloc(c->spans, capacity * sizeof *spans);

        if (spans == NULL)
            return TG_NOMEM;
        c->spans = spans;
        c->span_capacity = capacity;
    }
    c->spans[c->span_count++] = (struct merge_span){run, row, count};
    return 0;
}

static bool is_full(const struct merge_cursor *c, uint32_t max, uint32_t rows)
{
    return rows == max || c->batch_bytes >= c->batch_bytes_max;
}

/* Remembers the last selected row for merge_cursor_position. */
static int save_position(struct merge_cursor *c)
{
    TG_CHECK(c->span_count > 0);
    const struct merge_span *last = &c->spans[c->span_count - 1];
    const struct run_cursor *run = &c->runs[last->run];
    uint32_t row = last->row + last->count - 1;

    c->has_last = true;
    c->last_version = run_cursor_version(run, row);
    c->last_ordinal = run_cursor_ordinal(run, row);
    if (!c->options.merge)
        return 0;
    for (uint32_t i = 0; i < c->plan.key_count; i++)
        c->a_keys[i] = &run->vectors[i];
    buf_clear(&c->last_key);
    row_key_encode(c->a_keys, c->plan.key_count, row, &c->last_key);
    return c->last_key.err;
}

/* Single rows of the runs. */
struct picks {
    uint32_t count;
    const struct run_cursor *runs[PICKS_MAX];
    uint32_t rows[PICKS_MAX];
};

static void locate_picks(const struct picks *picks, uint32_t column, struct vector_row *rows)
{
    for (uint32_t i = 0; i < picks->count; i++)
        rows[i] = (struct vector_row){picks->runs[i]->vectors,
                                      run_cursor_at(picks->runs[i], column, picks->rows[i])};
}

/* Columns that are decoded together have their rows at the same indexes, unless a block lacks one. */
static int flush_picks(const struct merge_cursor *c, struct picks *picks, struct vector *out)
{
    struct vector_row rows[PICKS_MAX];
    bool lacks_columns = false;
    int err = 0;

    for (uint32_t i = 0; i < picks->count; i++)
        lacks_columns |= picks->runs[i]->lacks_columns;
    for (uint32_t i = 0; i < c->options.column_count && picks->count > 0 && err == 0; i++) {
        if (i == 0 || lacks_columns ||
            run_cursor_loads_first(&c->plan, c->wanted[i]) !=
                run_cursor_loads_first(&c->plan, c->wanted[i - 1]))
            locate_picks(picks, c->wanted[i], rows);
        err = vector_pick(&out[i], rows, c->wanted[i], picks->count);
    }
    picks->count = 0;
    return err;
}

/* Interleaved runs yield mostly short spans. Those are copied together, as single rows. */
static int gather_columns(const struct merge_cursor *c, struct vector *out)
{
    struct picks picks;
    int err = 0;

    picks.count = 0;
    for (const struct merge_span *s = c->spans; s < c->spans + c->span_count && err == 0; s++) {
        const struct run_cursor *run = &c->runs[s->run];
        bool is_long = s->count > KNOB(SHORT_SPAN_ROWS);

        if (is_long || picks.count + s->count > PICKS_MAX)
            err = flush_picks(c, &picks, out);
        for (uint32_t i = 0; is_long && i < c->options.column_count && err == 0; i++)
            err = run_cursor_copy(run, c->wanted[i], s->row, s->count, &out[i]);
        for (uint32_t i = 0; !is_long && i < s->count; i++) {
            picks.runs[picks.count] = run;
            picks.rows[picks.count++] = s->row + i;
        }
    }
    return err != 0 ? err : flush_picks(c, &picks, out);
}

static int gather_hidden(struct merge_cursor *c, enum run_hidden column, uint32_t rows,
                         struct vector *out)
{
    int err = vector_reserve(out, rows, 0);

    for (uint32_t i = 0; i < c->span_count && err == 0; i++) {
        const struct merge_span *s = &c->spans[i];
        const struct run_cursor *run = &c->runs[s->run];

        for (uint32_t row = s->row; row < s->row + s->count; row++) {
            uint64_t value = column == RUN_VERSIONS ? run_cursor_version(run, row)
                                                    : run_cursor_ordinal(run, row);

            vector_push_fixed(out, &value);
        }
    }
    return err;
}

static int gather(struct merge_cursor *c, struct vector *out, struct vector *versions)
{
    uint32_t rows = 0;

    if (c->span_count == 0)
        return 0;
    for (uint32_t i = 0; i < c->span_count; i++)
        rows += c->spans[i].count;
    int err = save_position(c);
    if (err == 0)
        err = gather_columns(c, out);
    if (err == 0 && versions != NULL)
        err = gather_hidden(c, RUN_VERSIONS, rows, versions);
    if (err == 0 && c->options.ordinals != NULL)
        err = gather_hidden(c, RUN_ORDINALS, rows, c->options.ordinals);
    c->span_count = 0;
    return err;
}

/* Decodes the values of a run. If another run holds an oversized row, that is freed first. */
static int fill(struct merge_cursor *c, struct run_cursor *run, const struct batch *batch)
{
    if (run->filled)
        return 0;
    int err = c->oversized != NULL ? gather(c, batch->out, batch->versions) : 0;

    if (c->oversized != NULL)
        run_cursor_unfill(c->oversized);
    if (err == 0)
        err = run_cursor_fill(run, c->decoder, batch->msg);
    c->oversized = run->is_oversized ? run : NULL;
    return err;
}

/* How much a stored nested value can grow when the batch is reshaped, which packs text. */
static unsigned growth_of(struct slice stored)
{
    return stored.len > 0 && !packed_is_value(stored) ? PACKED_GROWTH_MAX : 1;
}

/* The greatest growth among `count` filled rows of a run, from the current one on. */
static unsigned growth_of_rows(const struct merge_cursor *c, const struct run_cursor *r,
                               uint32_t count)
{
    unsigned growth = 1;

    if (!r->may_have_text && !r->lacks_columns) /* a default may be text too */
        return growth;
    for (uint32_t i = 0; i < c->reshaped_count; i++) {
        const uint32_t column = c->wanted[c->reshaped[i].output];

        for (uint32_t row = r->row; growth == 1 && row < r->row + count; row++)
            growth = growth_of(vector_bytes(&r->vectors[column], run_cursor_at(r, column, row)));
    }
    return growth;
}

/* The size of the nested values that a run's loaded block would defer as a batch of its own, or 0. */
static uint64_t deferrable_bytes(const struct merge_cursor *c, const struct run_cursor *r)
{
    if (!c->options.defers_nested || c->oversized != NULL)
        return 0;
    const uint64_t bytes = run_cursor_deferrable_bytes(r);

    return bytes >= KNOB(DEFERRED_BYTES_MIN) && bytes < c->batch_bytes_max ? bytes : 0;
}

/* Whether the batch should end, so that the run's block can be the next one. */
static bool ends_before(const struct merge_cursor *c, uint32_t run, const struct batch *batch)
{
    return *batch->rows > 0 && deferrable_bytes(c, &c->runs[run]) > 0;
}

/* Selects a whole block as the batch, with deferred columns, if it fits. Sets c->is_deferred if so. */
static int take_deferred(struct merge_cursor *c, uint32_t run, const struct batch *batch)
{
    struct run_cursor *r = &c->runs[run];
    const uint64_t bytes = deferrable_bytes(c, r);

    if (bytes == 0)
        return 0;
    const int err = run_cursor_fill_deferred(r, c->batch_bytes_max - bytes, c->decoder, batch->msg);
    if (err != 0 || !r->filled)
        return err;
    c->is_deferred = true;
    c->batch_bytes = c->batch_bytes_max;
    *batch->rows = r->row = r->rows;
    return add_span(c, run, 0, r->rows);
}

/* Selects up to `count` rows of a run, but at least one, and advances past them. The batch is not full. */
static int take(struct merge_cursor *c, uint32_t run, uint32_t count, const struct batch *batch)
{
    struct run_cursor *r = &c->runs[run];
    int err = *batch->rows == 0 && count == r->rows ? take_deferred(c, run, batch) : 0;

    if (err != 0 || c->is_deferred || (err = fill(c, r, batch)) != 0)
        return err;
    count = MIN(count, r->rows - r->row);
    const unsigned growth = growth_of_rows(c, r, count);
    const uint64_t space = (c->batch_bytes_max - c->batch_bytes) / growth;
    uint64_t bytes = run_cursor_bytes(r, count);
    if (bytes > space) {
        count = run_cursor_fitting(r, count, space) + 1;
        bytes = run_cursor_bytes(r, count);
    }
    c->batch_bytes += bytes * growth;
    err = add_span(c, run, r->row, count);
    r->row += count;
    *batch->rows += count;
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

static key_prefix encoded_prefix_at(const struct merge_cursor *c, uint32_t run, uint32_t row)
{
    return (key_prefix)row_key_prefix(keys_of(c, run, c->a_keys), c->plan.key_count, row) << 64;
}

static inline key_prefix prefix_at(const struct merge_cursor *c, uint32_t run, uint32_t row)
{
    /* An integer is encoded as 01 and its big-endian bytes, with the sign bit flipped. */
    const key_prefix zero = (key_prefix)0x0180 << 112;
    const struct vector *first = &c->runs[run].vectors[0];

    if (c->integer_prefix_bytes == 0 || vector_is_null(first, row))
        return encoded_prefix_at(c, run, row);
    return c->integer_prefix_bytes == 8
               ? zero ^ (key_prefix)load_u64le(first->fixed + (size_t)row * 8) << 56
               : zero ^ (key_prefix)load_u32le(first->fixed + (size_t)row * 4) << 88;
}

/* Both runs must be loaded. */
static int compare_keys(const struct merge_cursor *c, uint32_t a, uint32_t b)
{
    if (c->prefixes[a] != c->prefixes[b])
        return c->prefixes[a] < c->prefixes[b] ? -1 : 1;
    if (c->exact_prefixes)
        return 0;
    return row_key_compare(keys_of(c, a, c->a_keys), c->runs[a].row, keys_of(c, b, c->b_keys),
                           c->runs[b].row, c->plan.key_count);
}

/* Orders two runs with equal prefixes. */
static bool wins_tie(const struct merge_cursor *c, uint32_t a, uint32_t b)
{
    /* An unloaded run goes first, because its real key is needed to break the tie. */
    if (!c->runs[a].loaded || !c->runs[b].loaded)
        return c->runs[a].loaded == c->runs[b].loaded ? a < b : !c->runs[a].loaded;
    int order = compare_keys(c, a, b);

    if (order != 0)
        return order < 0;
    /* Newest first where only one row matters; oldest first where all do. */
    version_t a_version = run_cursor_version(&c->runs[a], c->runs[a].row);
    version_t b_version = run_cursor_version(&c->runs[b], c->runs[b].row);
    bool older = a_version != b_version ? a_version < b_version : a < b;
    return older != c->newest_first;
}

static inline bool comes_before(const struct merge_cursor *c, uint32_t a, uint32_t b)
{
    return c->prefixes[a] != c->prefixes[b] ? c->prefixes[a] < c->prefixes[b] : wins_tie(c, a, b);
}

static void sift_down(struct merge_cursor *c, uint32_t at)
{
    uint32_t run = c->heap[at];

    for (uint32_t child; (child = 2 * at + 1) < c->heap_count; at = child) {
        if (child + 1 < c->heap_count)
            child += comes_before(c, c->heap[child + 1], c->heap[child]);
        if (!comes_before(c, c->heap[child], run))
            break;
        c->heap[at] = c->heap[child];
    }
    c->heap[at] = run;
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

    c->prefixes[run] =
        r->loaded ? prefix_at(c, run, r->row) : (key_prefix)run_cursor_bound(r) << 64;
}

static void prime(struct merge_cursor *c)
{
    c->primed = true;
    for (uint32_t i = 0; i < c->merged_count; i++) {
        if (!run_cursor_move(&c->runs[i]))
            continue;
        update_prefix(c, i);
        c->heap[c->heap_count++] = i;
    }
    for (uint32_t i = c->heap_count / 2; i-- > 0;)
        sift_down(c, i);
}

/* Probes the runs from newest to oldest, and stops at a row that hides all older ones. */
static int prime_single_key(struct merge_cursor *c, struct tg_errmsg *msg)
{
    uint64_t hash = checksum64(c->plan.from.data, c->plan.from.len);
    uint64_t older_rows = 0;

    c->primed = true;
    for (uint32_t i = 0; i < c->run_count; i++)
        older_rows += c->runs[i].reader->meta->rows;
    for (uint32_t i = c->run_count; i-- > 0;) {
        older_rows -= c->runs[i].reader->meta->rows;
        int err = run_cursor_find(&c->runs[i], hash, older_rows, c->decoder, msg);

        if (err != 0)
            return err;
        if (!c->runs[i].loaded) {
            run_cursor_close(&c->runs[i]);
            continue;
        }
        update_prefix(c, i);
        push(c, i);
        if (c->options.newest_wins && c->runs[i].rules.len == 0)
            break;
    }
    return 0;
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

/* ---- selecting keys ---- */

/* Moves to the first row at or above `floor`, and raises `floor` to its key. */
static int skip_to_floor(struct merge_cursor *c, struct buf *floor, const struct batch *batch)
{
    int err = 0;

    while (err == 0 && c->heap_count > 0) {
        struct run_cursor *top = &c->runs[c->heap[0]];
        bool moved = floor->len > 0 && run_cursor_skip_below(top, buf_slice(floor), &c->scratch);

        if (c->scratch.err != 0)
            return c->scratch.err;
        if (!moved && top->loaded) {
            buf_clear(floor);
            row_key_encode(keys_of(c, c->heap[0], c->a_keys), c->plan.key_count, top->row, floor);
            return floor->err;
        }
        /* Passes over the excerpts below the floor with one read. */
        const struct slice from = top->from;
        if (top->excerpt_next != 0 && slice_compare(buf_slice(floor), from) > 0)
            top->from = buf_slice(floor);
        err = moved ? settle_top(c, batch) : load_top(c, batch);
        top->from = from;
    }
    return err;
}

/* Moves to the next key that only_keys has too, by a leapfrog join, or to the end. */
static int skip_to_selected(struct merge_cursor *c, const struct batch *batch)
{
    struct merge_cursor *keys = c->options.only_keys;

    if (!keys->primed)
        prime(keys);
    for (;;) {
        int err = skip_to_floor(keys, &c->floor, batch);

        if (err == 0 && keys->heap_count == 0)
            c->heap_count = 0;
        if (err == 0)
            err = skip_to_floor(c, &c->floor, batch);
        if (err != 0 || c->heap_count == 0 ||
            row_key_compare(c->a_keys, c->runs[c->heap[0]].row, keys->a_keys,
                            keys->runs[keys->heap[0]].row, c->plan.key_count) == 0)
            return err;
    }
}

/* ---- merging ---- */

static bool is_deleted(const struct merge_cursor *c, uint32_t run, uint32_t row)
{
    if (c->delete_sign < 0 || !c->runs[run].has_deletes)
        return false;
    if (c->options.include_deleted &&
        run_cursor_version(&c->runs[run], row) > c->options.deleted_after)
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
    key_prefix others = c->prefixes[c->heap[1]];
    if (c->heap_count > 2 && c->prefixes[c->heap[2]] < others)
        others = c->prefixes[c->heap[2]];
    if (c->prefixes[top] >= others)
        return 0;
    /* Galloping search for the first row that is not ahead. */
    uint32_t ahead = 1;
    uint32_t stop = 2;
    while (stop <= limit && prefix_at(c, top, r->row + stop - 1) < others) {
        ahead = stop;
        stop = stop * 2 <= limit || stop == limit ? stop * 2 : limit;
    }
    if (stop > limit)
        return ahead;
    uint32_t more;
    BINARY_SEARCH(more, stop - ahead - 1, prefix_at(c, top, r->row + ahead + more) < others);
    return ahead + more;
}

static int take_ahead(struct merge_cursor *c, uint32_t count, const struct batch *batch)
{
    uint32_t top = c->heap[0];
    struct run_cursor *r = &c->runs[top];
    int err = 0;

    if (c->delete_sign < 0 || !r->has_deletes)
        err = take(c, top, count, batch);
    else
        for (uint32_t i = 0;
             i < count && r->row < r->rows && err == 0 && !is_full(c, batch->max, *batch->rows);
             i++) {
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
    while (c->heap_count > 0 && err == 0 && c->prefixes[c->heap[0]] <= c->prefixes[winner]) {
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

/* ---- merging rows that have rules ---- */

static bool has_image_key(const struct merge_cursor *c, uint32_t run)
{
    for (uint32_t i = 0; i < c->plan.key_count; i++)
        if (vector_compare(&c->image.values[i], 0, &c->runs[run].vectors[i], c->runs[run].row) != 0)
            return false;
    return true;
}

/* Applies a run's current row to the image. Returns as apply_row does. */
static int apply_run(struct merge_cursor *c, uint32_t run, const struct batch *batch)
{
    struct run_cursor *r = &c->runs[run];
    const version_t unless_after = r->reader->meta->unless_after;

    if (unless_after != 0 && c->image.exists && c->image_version > unless_after) {
        r->row++;
        return 0;
    }
    int err = fill(c, r, batch);
    if (err != 0)
        return err;
    struct slice rules = r->rules;
    if (c->row_rules >= 0 && rules.len > 0)
        rules = vector_bytes(&r->vectors[c->row_rules],
                             run_cursor_at(r, (uint32_t)c->row_rules, r->row));
    for (uint32_t i = 0; i < c->image.column_count; i++)
        c->loaded[i] = (struct loaded_value){
            &r->vectors[i], run_cursor_at(r, i, r->row), rowset_rule(rules, c->columns[i].id),
            r->retyped ? run_cursor_stored_type(r, i) : c->columns[i].type};
    int applied = apply_row(&c->image, c->loaded);
    if (applied > 0)
        c->image_version = run_cursor_version(r, r->row);
    r->row++;
    return applied;
}

/* Starts the image of the top row's key, from the previous inputs if the row depends on them. */
static int begin_image(struct merge_cursor *c, const struct batch *batch)
{
    const struct run_cursor *top = &c->runs[c->heap[0]];
    const struct vector *const *key = keys_of(c, c->heap[0], c->a_keys);

    c->image.exists = false;
    buf_clear(&c->image_key);
    row_key_encode(key, c->plan.key_count, top->row, &c->image_key);
    int result = c->image_key.err;
    for (uint32_t i = c->run_count; result == 0 && top->rules.len > 0 && i-- > c->merged_count;) {
        struct run_cursor *r = &c->runs[i];

        result = run_cursor_skip_to(r, slice_of(c->image_key.data, c->image_key.len), &c->scratch,
                                    c->decoder, batch->msg);
        if (result == 0 && r->loaded &&
            row_key_compare(key, top->row, keys_of(c, i, c->b_keys), r->row, c->plan.key_count) ==
                0)
            result = apply_run(c, i, batch);
    }
    return result < 0 ? result : 0;
}

static int take_image(struct merge_cursor *c, const struct batch *batch)
{
    int err = gather(c, batch->out, batch->versions);

    for (uint32_t i = 0; i < c->options.column_count && err == 0; i++) {
        const struct vector *value = &c->image.values[c->wanted[i]];
        const unsigned growth = type_is_nested(value->type) ? growth_of(vector_bytes(value, 0)) : 1;

        err = vector_append_row(&batch->out[i], value, 0);
        c->batch_bytes += value->width + value->bytes_len * growth;
    }
    if (err == 0 && batch->versions != NULL)
        err = vector_append_fixed(batch->versions, &c->image_version);
    ++*batch->rows;
    c->has_last = true;
    buf_clear(&c->last_key);
    buf_append(&c->last_key, c->image_key.data, c->image_key.len);
    return err != 0 ? err : c->last_key.err;
}

/* Applies the top row, and takes the image that it produces. */
static int take_next_image(struct merge_cursor *c, const struct batch *batch)
{
    int result = c->image.exists && has_image_key(c, c->heap[0]) ? 0 : begin_image(c, batch);

    if (result == 0)
        result = apply_run(c, c->heap[0], batch);
    if (result > 0)
        result = take_image(c, batch);
    else if (result == 0 && c->options.ignored != NULL)
        ++*c->options.ignored;
    return result == 0 ? settle_top(c, batch) : result;
}

/* Applies all rows with the top row's key, and takes the final image. */
static int take_last_image(struct merge_cursor *c, const struct batch *batch)
{
    key_prefix prefix = c->prefixes[c->heap[0]];
    int err = begin_image(c, batch);

    while (err == 0 && c->heap_count > 0 && c->prefixes[c->heap[0]] <= prefix) {
        if (!c->runs[c->heap[0]].loaded)
            err = load_top(c, batch);
        else if (c->image.exists && !has_image_key(c, c->heap[0]))
            break;
        else if ((err = apply_run(c, c->heap[0], batch)) >= 0)
            err = settle_top(c, batch);
    }
    bool shows_deleted = c->options.include_deleted && c->image_version > c->options.deleted_after;
    return err != 0 || (row_image_is_tombstone(&c->image) && !shows_deleted) ? err
                                                                             : take_image(c, batch);
}

static int next_merged(struct merge_cursor *c, const struct batch *batch)
{
    const bool selects = c->options.only_keys != NULL;
    int err = 0;

    if (!c->primed && c->options.single_key)
        err = prime_single_key(c, batch->msg);
    else if (!c->primed)
        prime(c);
    while (err == 0 && c->heap_count > 0 && !is_full(c, batch->max, *batch->rows)) {
        if (selects && ((err = skip_to_selected(c, batch)) != 0 || c->heap_count == 0))
            break;
        if (!c->runs[c->heap[0]].loaded) {
            err = load_top(c, batch);
            continue;
        }
        if (ends_before(c, c->heap[0], batch))
            break;
        uint32_t ahead = selects || c->runs[c->heap[0]].rules.len > 0
                             ? 0
                             : rows_ahead(c, batch->max - *batch->rows);

        if (ahead > 0)
            err = take_ahead(c, ahead, batch);
        else if (c->image.column_count > 0)
            err = c->options.newest_wins ? take_last_image(c, batch) : take_next_image(c, batch);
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
        merge_close_segment(c);
        if (block == c->readers[0].meta->block_count) {
            rowset_reader_close(&c->readers[0]);
            c->reader_count = 0;
            c->input++;
            block = 0;
        }
    }
    return c->input < c->input_count ? merge_open_segment(c, block, batch->msg) : 0;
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
        } else if (ends_before(c, 0, batch)) {
            break;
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

/* Lets a batch be built in the wide vectors of the sums. A second call puts the caller's vectors back. */
static void swap_sums(struct merge_cursor *c, struct vector *out)
{
    for (uint32_t i = 0; i < c->sum_count; i++) {
        struct merge_sum *sum = &c->sums[i];
        const struct vector other = out[sum->output];

        out[sum->output] = sum->values;
        sum->values = other;
    }
}

/* Moves a batch of sums to their output column. A wrong sum is never returned. */
static int return_sums(struct merge_sum *sum, struct vector *out, struct tg_errmsg *msg)
{
    const struct column_type type = sum->column->type;

    for (uint32_t row = 0; row < sum->values.rows; row++) {
        __int128 value;

        memcpy(&value, vector_fixed(&sum->values, row), sizeof value);
        if (vector_is_null(&sum->values, row) || type_holds_sum(type, value))
            continue;
        return tg_fail(msg, TG_INVALID, "a sum in column '%s' does not fit its type; %s",
                       sum->column->name,
                       value != TYPE_SUM_OVERFLOW && type_holds_sum(sum->values.type, value)
                           ? "no digit is lost: give the column a wider type with ALTER TABLE ... "
                             "MODIFY COLUMN, and read the new version"
                           : "there is no wider one: restore the table to an earlier version, and "
                             "skip the versions in between");
    }
    int err = vector_append_resized(out, &sum->values);
    vector_clear(&sum->values);
    return err;
}

/* Reshapes the last `rows` values, which the batch has appended. */
static int reshape(const struct schema_column *column, struct vector *out, uint32_t rows,
                   struct tg_errmsg *msg)
{
    const int err = vector_reshape(out, out->rows - rows, column->tree, column->is_reshaped);

    if (err == TG_TOO_LARGE || err == TG_LIMIT)
        return tg_fail(msg, TG_INVALID,
                       "could not read column '%s': its values are too large with the fields that "
                       "were added; read a version from before that change, or other columns",
                       column->name);
    return err == 0 ? 0
                    : tg_fail(msg, err, "could not read column '%s': %s", column->name,
                              tg_strerror(err));
}

int merge_cursor_next(struct merge_cursor *c, uint32_t max, struct vector *out,
                      struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    struct batch batch = {max, out, versions, rows, msg};

    *rows = 0;
    c->batch_bytes = 0;
    c->is_deferred = false;
    swap_sums(c, out);
    int err = c->options.merge ? next_merged(c, &batch) : next_sequential(c, &batch);
    if (err == 0)
        err = gather(c, out, versions);
    swap_sums(c, out);
    for (uint32_t i = 0; i < c->sum_count && err == 0; i++)
        err = return_sums(&c->sums[i], &out[c->sums[i].output], msg);
    for (uint32_t i = 0; i < c->reshaped_count && !c->is_deferred && err == 0; i++)
        err = reshape(c->reshaped[i].column, &out[c->reshaped[i].output], *rows, msg);
    if (err != 0)
        c->span_count = 0;
    TG_CHECK(*rows <= max);
    return err;
}

int merge_cursor_skip_to(struct merge_cursor *c, struct slice key)
{
    if (merge_cursor_is_done(c) || slice_compare(key, buf_slice(&c->after)) < 0 ||
        slice_compare(key, buf_slice(&c->last_key)) <= 0)
        return 0;
    TG_CHECK(c->options.newest_wins && slice_compare(key, c->plan.from) >= 0);
    buf_clear(&c->skip_key);
    buf_append(&c->skip_key, key.data, key.len);
    int err = c->skip_key.err;
    for (uint32_t i = 0; i < c->run_count && err == 0; i++)
        err = run_cursor_raise_from(&c->runs[i], buf_slice(&c->skip_key), &c->scratch);
    c->heap_count = 0;
    c->primed = false;
    return err != 0 ? err : 1;
}

int merge_cursor_skip_blocks(struct merge_cursor *c, version_t version, uint64_t max,
                             uint64_t *rows, struct tg_errmsg *msg)
{
    TG_CHECK(!c->options.merge && c->reader_count == 0 && *rows == 0);
    for (; c->input < c->input_count && c->inputs[c->input].version == version; c->input++) {
        int err = merge_open_reader(c, c->input, &c->readers[0], msg);

        if (err != 0)
            return err;
        const struct rowset_meta *meta = c->readers[0].meta;
        uint32_t block = 0;
        while (block < meta->block_count && meta->blocks[block].rows <= max - *rows)
            *rows += meta->blocks[block++].rows;
        if (block < meta->block_count) {
            c->reader_count = 1;
            err = merge_open_segment(c, block, msg);
            return err != 0 ? err : run_cursor_seek(&c->runs[0], block, 0);
        }
        rowset_reader_close(&c->readers[0]);
    }
    return 0;
}

bool merge_cursor_is_done(const struct merge_cursor *c)
{
    return c->options.merge ? c->primed && c->heap_count == 0 : c->input == c->input_count;
}
