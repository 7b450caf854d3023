/* SPDX-License-Identifier: Apache-2.0 */
/* Trimming deletes the copy from which a wrong or corrupt run could be rebuilt. So both copies are read
 * first, and compared by a sum of hashes of each row's values, version and ordinal. Later merges keep those
 * rows, and check that they do. A crash leaves the old mark or the new one; the trim is a separate step. */
#include "participant/storage/compact/trim_mark.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "common/catalog/row_key.h"
#include "participant/storage/rowset/input_schema.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/changelog.h"

enum { BATCH_ROWS = 1024, VECTORS_MAX = COLUMNS_MAX + 3 };

/* The first run with rows that ends above `after`, or NULL. */
static const struct run *run_above(const struct manifest *manifest, version_t after)
{
    for (uint32_t i = MAX(manifest_count_runs(manifest, after), 1) - 1; i < manifest->run_count;
         i++)
        if (manifest->runs[i].last > after && manifest->runs[i].newest.id != 0)
            return &manifest->runs[i];
    return NULL;
}

version_t trim_mark_next(const struct tablet_state *state, version_t allowed)
{
    const struct manifest *manifest = state->manifest;
    version_t start = changelog_start(state);
    version_t mark = MIN(MIN(allowed, manifest->flushed), state->map.checkpoint.version);

    if (manifest->keyed || mark <= start)
        return 0;
    const struct run *run = run_above(manifest, start);
    if (run != NULL)
        mark = MIN(mark, run->newest.rows <= WORK_ROWS_MAX && run->newest.bytes <= WORK_BYTES_MAX
                             ? run->last
                             : run->first - 1);
    return mark > start ? mark : 0;
}

struct check {
    struct compaction *work;
    version_t after, last;
    struct schema schema; /* the run's */
    uint32_t ids[VECTORS_MAX];
    struct vector vectors[VECTORS_MAX]; /* the stored columns, the version and the ordinal */
    const struct vector *columns[VECTORS_MAX];
    uint64_t rows, sum; /* of the changelog, minus those of the run */
};

/* Adds a version's rowsets, or subtracts a part. Versions in the map stay in the changelog. */
static int tally(struct check *c, const struct merge_input *inputs, uint32_t count)
{
    const struct tablet_state *state = &c->work->state;
    const uint32_t stored = schema_stored_count(&c->schema);
    const bool is_part = is_run_part(inputs->rowset);
    const struct merge_options options = {.schema = &c->schema,
                                          .column_count = stored,
                                          .columns = c->ids,
                                          .merge = is_part,
                                          .version_after = c->after,
                                          .version = c->last,
                                          .ordinals = &c->vectors[stored + 1]};
    struct merge_cursor *cursor = NULL;
    uint64_t hashes[BATCH_ROWS];
    int err = merge_cursor_open(state->store, state->tablet, inputs, count, &options,
                                slice_of(NULL, 0), &cursor, &c->work->msg);

    for (uint32_t rows = 1; err == 0 && rows > 0;) {
        for (uint32_t i = 0; i < stored + 2; i++)
            vector_clear(&c->vectors[i]);
        err = atomic_load(c->work->stop)
                  ? TG_CANCELED
                  : merge_cursor_next(cursor, BATCH_ROWS, c->vectors, &c->vectors[stored], &rows,
                                      &c->work->msg);
        if (err != 0 || rows == 0)
            break;
        row_key_hash(c->columns, stored + 2, 0, rows, hashes);
        for (uint32_t row = 0; row < rows; row++) {
            if (version_map_has(&state->map, load_u64le(vector_fixed(&c->vectors[stored], row))))
                continue;
            c->rows += is_part ? UINT64_MAX : 1;
            c->sum += is_part ? -hashes[row] : hashes[row];
        }
    }
    merge_cursor_close(cursor);
    return err;
}

static int tally_run(struct check *c, const struct run *run)
{
    const struct tablet_state *state = &c->work->state;
    const struct merge_input part = {0, run->newest.id};
    int err = input_schema(state->store, state->tablet, &part, 1, &state->manifest->retention,
                           &c->schema, &c->work->msg);

    if (err != 0)
        return err;
    if (c->schema.column_count == 0 || c->schema.key_model != KEY_DUPLICATE)
        return TG_CORRUPT;
    for (uint32_t i = 0, stored = schema_stored_count(&c->schema); i < stored + 2; i++) {
        c->ids[i] = i < stored ? schema_stored_id(&c->schema, i) : 0;
        c->columns[i] = &c->vectors[i];
        vector_init(&c->vectors[i], i < stored ? schema_stored_type(&c->schema, i)
                                               : (struct column_type){.kind = TYPE_BIGINT});
    }
    return tally(c, &part, 1);
}

static int tally_changelog(struct check *c)
{
    const struct tablet_state *state = &c->work->state;
    struct merge_input inputs[LOADS_PER_TXN_MAX];
    struct changelog_cursor log;
    int err = 0;

    changelog_open(&log, state, c->after, c->last);
    while (err == 0 && changelog_next(&log)) {
        uint32_t count = log.entry.rowset_count;

        if (count == 0 || version_map_has(&state->map, log.entry.version))
            continue;
        for (uint32_t i = 0; i < count; i++)
            inputs[i] = (struct merge_input){log.entry.version, log.entry.rowsets[i].rowset};
        if (c->schema.column_count > 0)
            err = tally(c, inputs, count);
        else
            c->rows++; /* no run has them */
        for (uint32_t i = 0; i < count; i++)
            rowset_reader_evict(state->store, state->tablet, inputs[i].rowset);
    }
    return changelog_close(&log) != 0 ? log.err : err;
}

static int compare_copies(struct check *c)
{
    struct compaction *work = c->work;
    const struct run *run = run_above(work->state.manifest, c->after);
    int err = run != NULL && run->first <= c->last ? tally_run(c, run) : 0;

    if (rowset_error_is_corruption(err))
        tablet_set_discard_runs(work->options->tablets, &work->state);
    else if (err == 0 && rowset_error_is_corruption(err = tally_changelog(c)))
        tablet_set_suspect(work->options->tablets, work->state.tablet);
    if (err == 0 && (c->rows != 0 || c->sum != 0))
        return tg_fail(
            &work->msg, TG_DIGEST,
            "the runs differ from versions %lu to %lu of the changelog, which were kept; "
            "please report this bug",
            c->after + 1, c->last);
    return err;
}

int trim_mark_raise(struct compaction *work, version_t mark)
{
    TG_CHECK(mark != 0 && mark == trim_mark_next(&work->state, mark));
    struct check *c = tg_must_calloc(1, sizeof *c);
    struct memory_account *account = memory_account_open_unlimited(work->options->memory);
    struct memory_account *outer = memory_account_enter(account); /* it holds one block */

    c->work = work;
    c->after = changelog_start(&work->state);
    c->last = mark;
    int err = compare_copies(c);
    for (uint32_t i = 0; i < VECTORS_MAX && c->columns[i] != NULL; i++)
        vector_close(&c->vectors[i]);
    schema_close(&c->schema);
    free(c);
    memory_account_enter(outer);
    memory_account_close(account);
    return err != 0 ? err
                    : tablet_set_commit(work->options->tablets, &work->state,
                                        &(struct manifest_edit){.trim_mark = mark});
}
