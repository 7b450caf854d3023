/* SPDX-License-Identifier: Apache-2.0 */
/* A run is sorted by key, so the rows of one version may be in all of its blocks. To keep every page of a
 * feed from scanning it, one scan collects a window: as many of the next changes as fit, sorted by
 * version and ordinal. Later pages find the window in a cache.
 *
 * The scan starts with all remaining versions of the run. Whenever it has collected too much, it drops the
 * later half and lowers the end of its range, so it needs no statistics. Versions of bulk size stay in the
 * changelog, and are left out.
 *
 * A window describes versions and not parts, so it stays valid across merges, until a repair starts a new
 * generation. A reader holds it only during a call, which bounds the memory of a feed of many tablets. */
#include "participant/storage/tablet/run_changes.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/search.h"
#include "common/catalog/column_set.h"
#include "participant/storage/tablet/changelog.h"

enum { BATCH_ROWS = 1024 };

static struct place place_of(const struct window *w, uint32_t row)
{
    const struct vector *versions = &w->vectors[w->vector_count - 2];

    return (struct place){load_u64le(vector_fixed(versions, row)),
                          load_u64le(vector_fixed(versions + 1, row))};
}

struct placed_row {
    struct place place;
    uint32_t row;
};

static int compare_places(const void *left, const void *right)
{
    const struct placed_row *a = left, *b = right;

    return place_is_before(b->place, a->place) - place_is_before(a->place, b->place);
}

static uint32_t rows_of(const struct window *w)
{
    return w->vectors[w->vector_count - 1].rows;
}

static size_t bytes_of(const struct window *w)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < w->vector_count; i++)
        bytes += w->vectors[i].bytes_len +
                 (size_t)w->vectors[i].rows * MAX(w->vectors[i].width, sizeof(uint32_t));
    return bytes;
}

/* ---- building a window ---- */

struct builder {
    const struct tablet_state *state;
    struct merge_options options;
    struct merge_input part;
    struct merge_cursor *cursor;
    struct window draft, batch;
    bool has_vectors; /* they are initialized */
    uint32_t *order;  /* the result of sort() */
};

static int sort(struct builder *b)
{
    uint32_t rows = rows_of(&b->draft);
    struct placed_row *places = memory_alloc((rows + 1) * sizeof *places);

    memory_free(b->order);
    b->order = places != NULL ? memory_alloc((rows + 1) * sizeof *b->order) : NULL;
    if (b->order != NULL) {
        for (uint32_t i = 0; i < rows; i++)
            places[i] = (struct placed_row){place_of(&b->draft, i), i};
        qsort(places, rows, sizeof *places, compare_places);
        for (uint32_t i = 0; i < rows; i++)
            b->order[i] = places[i].row;
    }
    memory_free(places);
    return b->order != NULL ? 0 : TG_NOMEM;
}

/* Continues the scan, if one is open, for the draft's present range. */
static int open_scan(struct builder *b, struct tg_errmsg *msg)
{
    struct buf position = BUF_INIT;

    if (b->cursor != NULL)
        merge_cursor_position(b->cursor, &position);
    merge_cursor_close(b->cursor);
    b->cursor = NULL;
    b->options.version_after = b->draft.from.version - 1;
    b->options.version = b->draft.to.version - (b->draft.to.ordinal == 0);
    int err = position.err != 0
                  ? position.err
                  : merge_cursor_open(b->state->store, b->state->tablet, &b->part, 1, &b->options,
                                      buf_slice(&position), &b->cursor, msg);
    buf_close(&position);
    return err;
}

/* Ends the draft, which has at least two rows, before its middle one. */
static int halve(struct builder *b)
{
    struct window *draft = &b->draft;
    uint32_t count = rows_of(draft) / 2;
    int err = sort(b);

    if (err != 0)
        return err;
    draft->to = place_of(draft, b->order[count]);
    for (uint32_t i = 0; i < draft->vector_count && err == 0; i++) {
        struct vector all = draft->vectors[i];

        vector_init(&draft->vectors[i], all.type);
        err = vector_gather(&draft->vectors[i], &all, b->order, count);
        vector_close(&all);
    }
    return err;
}

static int take_batch(struct builder *b)
{
    uint32_t selected[BATCH_ROWS];
    uint32_t count = 0;
    int err = 0;

    for (uint32_t row = 0; row < rows_of(&b->batch); row++) {
        struct place place = place_of(&b->batch, row);

        if (!place_is_before(place, b->draft.from) && place_is_before(place, b->draft.to) &&
            !version_map_has(&b->state->map, place.version))
            selected[count++] = row;
    }
    for (uint32_t i = 0; i < b->draft.vector_count && err == 0; i++) {
        if (count > 0)
            err = vector_gather(&b->draft.vectors[i], &b->batch.vectors[i], selected, count);
        vector_recycle(&b->batch.vectors[i]);
    }
    return err;
}

static int scan(struct builder *b, size_t bytes_max, struct tg_errmsg *msg)
{
    uint32_t columns = b->options.column_count;
    int err = open_scan(b, msg);

    b->has_vectors = err == 0;
    for (uint32_t i = 0; i < b->draft.vector_count && err == 0; i++) {
        struct column_type type = i < columns ? merge_cursor_type(b->cursor, i)
                                              : (struct column_type){.kind = TYPE_BIGINT};

        vector_init(&b->draft.vectors[i], type);
        vector_init(&b->batch.vectors[i], type);
    }
    for (uint32_t rows = 1; err == 0 && rows > 0;) {
        err = merge_cursor_next(b->cursor, BATCH_ROWS, b->batch.vectors, &b->batch.vectors[columns],
                                &rows, msg);
        if (err == 0)
            err = take_batch(b);
        while (err == 0 && bytes_of(&b->draft) > bytes_max && rows_of(&b->draft) > 1)
            if ((err = halve(b)) == 0)
                err = open_scan(b, msg);
    }
    return err != 0 ? err : sort(b);
}

/* Builds the window of `run` that starts at `from`. */
static int build(const struct tablet_state *state, struct window_cache *cache,
                 const struct merge_options *options, const struct run *run, struct digest key,
                 struct place from, struct window **window, struct tg_errmsg *msg)
{
    uint32_t count = options->column_count + 2;
    struct vector *vectors = tg_must_calloc(2 * count, sizeof *vectors);
    struct builder b = {.state = state,
                        .options = *options,
                        .part = {0, run->newest.id},
                        .draft = {.key = key,
                                  .from = from,
                                  .to = {MIN(run->last, changelog_start(state)) + 1, 0},
                                  .vector_count = count,
                                  .vectors = vectors},
                        .batch = {.vector_count = count, .vectors = vectors + count}};

    TG_CHECK(run->first <= from.version && place_is_before(from, b.draft.to));
    b.options.merge = true;
    b.options.sibling_count = 0; /* the batches of the scan are not kept */
    b.options.ordinals = &b.batch.vectors[count - 1];
    int err = scan(&b, window_cache_share(cache), msg);
    if (err == 0)
        err = window_cache_add(cache, &b.draft, b.order, rows_of(&b.draft), window);
    merge_cursor_close(b.cursor);
    memory_free(b.order);
    for (uint32_t i = 0; i < 2 * count && b.has_vectors; i++)
        vector_close(&vectors[i]);
    free(vectors);
    return err;
}

/* ---- reading ---- */

static void append_sized(struct buf *out, struct slice bytes)
{
    buf_append_u32le(out, (uint32_t)bytes.len);
    buf_append(out, bytes.data, bytes.len);
}

static int key_of(const struct tablet_state *state, const struct merge_options *options,
                  struct digest *key)
{
    struct buf text = BUF_INIT;

    buf_append_u64le(&text, state->tablet);
    buf_append_u64le(&text, state->generation);
    append_sized(&text, options->from);
    append_sized(&text, options->to);
    append_sized(&text,
                 slice_of(options->columns, options->column_count * sizeof *options->columns));
    column_set_encode(options->schema, &text);
    for (uint32_t i = 0; i < options->schema->column_count; i++)
        if (options->schema->columns[i].tree != NULL)
            type_tree_print(options->schema->columns[i].tree, &text);
    int err = text.err;
    *key = digest_of(text.data, text.len);
    buf_close(&text);
    return err;
}

/* Moves the range to the first run with rows that it can have. NULL if there is none. */
static const struct run *seek_run(struct run_changes *range, const struct manifest *manifest)
{
    for (uint32_t i = MAX(manifest_count_runs(manifest, range->next.version), 1) - 1;
         i < manifest->run_count && manifest->runs[i].first <= range->last; i++) {
        const struct run *run = &manifest->runs[i];

        if (run->last < range->next.version || run->newest.id == 0)
            continue;
        if (run->first > range->next.version)
            range->next = (struct place){run->first, 0};
        return run;
    }
    range->next.version = range->last + 1;
    return NULL;
}

/* The first row at or after the place. */
static uint32_t lower_bound(const struct window *w, struct place place)
{
    uint32_t at;

    BINARY_SEARCH(at, rows_of(w), place_is_before(place_of(w, at), place));
    return at;
}

static uint64_t range_bytes(const struct window *w, uint32_t begin, uint32_t count)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < w->vector_count; i++)
        bytes += vector_range_bytes(&w->vectors[i], begin, count);
    return bytes;
}

static int copy_rows(struct run_changes *range, struct window *w, uint32_t max, uint64_t bytes_max,
                     struct vector *out, struct vector *versions, uint32_t *rows)
{
    const uint32_t columns = w->vector_count - 2;
    const uint32_t begin = lower_bound(w, range->next);
    int err = 0;

    *rows = MIN(max, lower_bound(w, (struct place){range->last + 1, 0}) - begin);
    while (*rows > 1 && range_bytes(w, begin, *rows) > bytes_max)
        *rows /= 2;
    if (begin + *rows == rows_of(w))
        atomic_store(&w->finished, true);
    if (*rows == 0) {
        range->next = w->to;
        return 0;
    }
    for (uint32_t i = 0; i < columns && err == 0; i++)
        err = vector_append_range(&out[i], &w->vectors[i], begin, *rows);
    if (err == 0 && versions != NULL)
        err = vector_append_range(versions, &w->vectors[columns], begin, *rows);
    range->next = place_of(w, begin + *rows - 1);
    range->next.ordinal++;
    return err;
}

int run_changes_next(struct run_changes *range, const struct tablet_state *state,
                     struct window_cache *cache, const struct merge_options *options, uint32_t max,
                     struct vector *out, struct vector *versions, uint32_t *rows,
                     struct tg_errmsg *msg)
{
    const struct run *run;
    struct digest key;
    int err = key_of(state, options, &key);

    TG_CHECK(!state->manifest->keyed && range->next.version > state->manifest->retention.horizon);
    *rows = 0;
    while (err == 0 && *rows == 0 && !run_changes_is_done(range) &&
           (run = seek_run(range, state->manifest)) != NULL) {
        struct window *window = window_cache_find(cache, &key, range->next);

        if (window == NULL)
            err = build(state, cache, options, run, key, range->next, &window, msg);
        if (err == 0)
            err = copy_rows(range, window, max, merge_batch_bytes(options->sibling_count), out,
                            versions, rows);
        window_release(window);
    }
    return err;
}
