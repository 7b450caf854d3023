/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the inputs of flushes and merges, and commits their output. */
#include "participant/storage/compact/compaction.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/knob.h"
#include "participant/storage/compact/garbage.h"
#include "participant/storage/compact/run_builder.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/changelog.h"
#include "participant/storage/tablet/tablet_cursor.h"

enum {
    FLUSH_ROWSETS_MAX = 1024,
    EARLY_FLUSH_SHARE = 8, /* see tail_is_long */
    EARLY_FLUSH_BYTES = 1024 * 1024,
    KEYED_IDLE_BYTES = 256 * 1024, /* see tail_replaces_many */
    KEYED_BUSY_BYTES = 1024 * 1024,
    BATCH_ROWSET_ROWS = 1024, /* on average; a merge cursor is as fast for larger rowsets */
    FLUSH_KEY_SHARE = 4,      /* see keyed_flush_rows */
    /* One step of clustering, which every scan meanwhile merges too. */
    CLUSTERING_ROWSETS_MAX = 256,
    CLUSTERING_BYTES_MAX = 64 * 1024 * 1024
};

struct cost {
    uint64_t rows, bytes;
    bool lookups; /* of previous images, as some rowset has rules */
};

static struct cost add_cost(struct cost a, struct cost b)
{
    return (struct cost){a.rows + b.rows, a.bytes + b.bytes, a.lookups || b.lookups};
}

static bool fits(struct cost cost, uint64_t bytes_max)
{
    return cost.rows <= WORK_ROWS_MAX && cost.bytes <= bytes_max;
}

/* Whether to repeat a step with half of the `count` inputs that it took; two are the least that make progress. */
static bool needs_fewer_inputs(struct compaction *work, int err, uint32_t *count)
{
    if (err != TG_NOMEM || *count <= 2)
        return false;
    *count = MAX(*count / 2, 2);
    work->msg = (struct tg_errmsg){0};
    return true;
}

struct inputs {
    struct buf list;         /* struct merge_input */
    uint32_t previous_count; /* at the end of the list */
    struct cost cost;
};

static void add_rowsets(struct inputs *inputs, struct version_view view, struct cost cost)
{
    for (uint32_t i = 0; i < view.count; i++)
        buf_append(&inputs->list,
                   &(struct merge_input){view.rowsets[i].version, view.rowsets[i].rowset},
                   sizeof(struct merge_input));
    inputs->cost = add_cost(inputs->cost, cost);
}

static void add_part(struct inputs *inputs, const struct run_part *part)
{
    if (part->id != 0)
        buf_append(&inputs->list, &(struct merge_input){0, part->id}, sizeof(struct merge_input));
    inputs->cost = add_cost(inputs->cost, (struct cost){.rows = part->rows, .bytes = part->bytes});
}

static struct run_build describe_build(const struct compaction *work, const struct inputs *inputs,
                                       version_t top)
{
    return (struct run_build){.store = work->options->store,
                              .tablets = work->options->tablets,
                              .memory = work->options->memory,
                              .tablet = work->state.tablet,
                              .inputs = (const void *)inputs->list.data,
                              .input_count =
                                  (uint32_t)(inputs->list.len / sizeof(struct merge_input)) -
                                  inputs->previous_count,
                              .previous_count = inputs->previous_count,
                              .rows = inputs->cost.rows,
                              .bytes = inputs->cost.bytes,
                              .retention = &work->state.manifest->retention,
                              .top = top,
                              .block_rows = work->options->block_rows,
                              .stop = work->stop};
}

/* Small parts are left in `deferred`, for the commit. */
static int build_run(struct compaction *work, const struct run_build *build,
                     struct manifest_edit *edit, struct buf *deferred)
{
    struct run_build deferring = *build;

    deferring.deferred = deferred;
    int err = build->rows > 0 ? run_build(&deferring, edit, &work->msg) : 0;
    edit->deferred = buf_slice(deferred);
    if (err == 0 && build->splits && edit->run.newest.rows + edit->rest.newest.rows != build->rows)
        err = tg_fail(
            &work->msg, TG_DIGEST,
            "the new runs lack rows of their inputs, which were kept; please report this bug");
    for (uint32_t i = 0; i < build->input_count && err == 0; i++)
        rowset_reader_evict(build->store, build->tablet, build->inputs[i].rowset);
    work->read_bytes = build->bytes;
    work->written_bytes =
        edit->run.newest.bytes + edit->run.history.bytes + edit->rest.newest.bytes;
    return err;
}

static int build_and_commit(struct compaction *work, const struct run_build *build,
                            struct manifest_edit *edit)
{
    struct buf deferred = BUF_INIT;
    int err = build_run(work, build, edit, &deferred);

    if (err == 0)
        err = tablet_set_commit(build->tablets, &work->state, edit);
    buf_close(&deferred);
    run_release(&edit->run);
    return err;
}

/* ---- flush ---- */

static struct version_view rowsets_between(const struct tablet_state *state, version_t after,
                                           version_t last)
{
    struct version_view view;

    TG_CHECK(version_map_between(&state->map, after, last, 0, &view) == 0);
    return view;
}

struct version_view compaction_tail(const struct tablet_state *state)
{
    return rowsets_between(state, state->manifest->flushed, state->visible);
}

bool compaction_tail_has(const struct tablet_state *state, version_t version)
{
    version_t flushed = state->manifest->flushed;

    version = MIN(version, state->visible);
    return version > flushed &&
           (changelog_tail_is_packed(state) || version_map_floor(&state->map, version) > flushed);
}

/* The first visible replacing version above `after`, or UINT64_MAX. */
static version_t next_era(const struct tablet_state *state, version_t after)
{
    version_t next = UINT64_MAX;

    for (version_t era = version_map_era(&state->map, state->visible); era > after;
         era = version_map_era(&state->map, era - 1))
        next = era;
    return next;
}

/* The first visible restore in the tail, or UINT64_MAX. */
static version_t compaction_next_restore(const struct tablet_state *state)
{
    version_t next = UINT64_MAX;

    for (version_t era = version_map_era(&state->map, state->visible);
         era > state->manifest->flushed; era = version_map_era(&state->map, era - 1))
        if (version_map_parent(&state->map, era) != 0)
            next = era;
    return next;
}

/* A flush has a fixed cost, and a smaller run must be merged more often. So a tail of small loads may grow
 * long, unless reads pay for that. */
static bool tail_is_long(uint32_t flush_rowsets, const struct tablet_state *state, bool idle)
{
    uint32_t rowsets = compaction_tail(state).count;

    if (rowsets >= flush_rowsets)
        return true;
    if (idle || rowsets < IDLE_FLUSH_ROWSETS)
        return rowsets >= IDLE_FLUSH_ROWSETS;
    return rowsets >= flush_rowsets / EARLY_FLUSH_SHARE &&
           (state->tail_read || version_map_bytes(&state->map, state->manifest->flushed,
                                                  state->visible) >= EARLY_FLUSH_BYTES);
}

/* Reads of a keyed tablet also pay for the rows that its tail replaces, however few rowsets it has. */
static bool tail_replaces_many(const struct tablet_state *state, bool idle)
{
    const struct manifest *manifest = state->manifest;

    if (compaction_tail(state).count == 0)
        return false;
    uint64_t bytes = version_map_bytes(&state->map, manifest->flushed, state->visible);
    if (idle)
        return bytes >= KEYED_IDLE_BYTES;
    if (bytes < KEYED_BUSY_BYTES || manifest->run_count == 0)
        return bytes >= KEYED_BUSY_BYTES;
    uint32_t base = manifest_group(manifest, manifest->run_count - 1).begin;
    return bytes >= MIN(manifest->runs[base].newest.bytes, FLUSH_BYTES);
}

bool compaction_flush_is_due(const struct compactor_options *options,
                             const struct tablet_state *state, bool keyed, bool idle)
{
    if (compaction_tail_has(state,
                            MAX(state->manifest->retention.horizon, state->manifest->clustered)))
        return true;
    return options->flush_rowsets > 0 &&
           (tail_is_long(options->flush_rowsets, state, idle) ||
            compaction_next_restore(state) != UINT64_MAX ||
            (keyed && tail_replaces_many(state, idle)) ||
            (changelog_tail_is_packed(state) && compaction_tail_has(state, state->visible)));
}

uint32_t compaction_backlog_mib(const struct tablet_state *state)
{
    const struct version_view tail = compaction_tail(state);
    version_t after = state->manifest->flushed;
    uint64_t sum = 0;

    for (uint32_t i = 0; i < MIN(tail.count, FLUSH_ROWSETS_MAX);
         after = tail.rowsets[i++].version) {
        uint64_t bytes = version_map_bytes(&state->map, after, tail.rowsets[i].version);

        sum += bytes > WORK_BYTES_MAX ? 0 : MIN(bytes, FLUSH_BYTES);
    }
    return (uint32_t)(sum >> 20);
}

/* Finds the cost of flushing one version, and whether it stays in the changelog instead. */
static int measure_version(struct compaction *work, struct version_view rowsets, struct cost *cost,
                           bool *bulk, bool *keyed)
{
    for (uint32_t i = 0; i < rowsets.count; i++) {
        struct rowset_reader reader;
        int err = rowset_reader_open_version(work->options->store, work->state.tablet,
                                             rowsets.rowsets[i].version, rowsets.rowsets[i].rowset,
                                             &reader);

        if (err != 0)
            return err;
        const struct rowset_meta *meta = reader.meta;
        cost->rows += meta->rows;
        cost->bytes += rowset_own_bytes(meta);
        cost->lookups = cost->lookups || meta->rules.len > 0;
        *keyed = meta->key_model != KEY_DUPLICATE;
        *bulk = *bulk || (*keyed ? !fits(*cost, work->flush_bytes) : rowset_is_bulk(meta));
        bool intact = digest_equal(&meta->digest, &rowsets.rowsets[i].digest);
        rowset_reader_close(&reader);
        if (!intact)
            return TG_CORRUPT;
    }
    return 0;
}

/* The run of a flush whose rows start at version `first`, before it has any. */
static struct run start_run(const struct tablet_state *state, version_t first)
{
    const struct manifest *old = state->manifest;
    version_t era = next_era(state, old->flushed);

    if (era <= first)
        return (struct run){.first = era, .last = era, .era = era, .base = true};
    if (old->run_count == 0)
        return (struct run){.first = first, .last = first, .base = true};
    const struct run *last = &old->runs[old->run_count - 1];
    /* An empty base is replaced, unless clustering could fill it meanwhile. */
    if (last->base && !last->bulk && last->newest.id == 0 && (old->keyed || old->span_count == 0))
        return (struct run){
            .first = last->first, .last = last->last, .era = last->era, .base = true};
    return (struct run){.first = first, .last = first, .era = last->era};
}

/* Merges end a base only between runs, so a keyed run must start out small compared with the tablet. */
static uint64_t keyed_flush_rows(const struct compaction *work)
{
    const struct manifest *manifest = work->state.manifest;
    uint64_t keys = 0;

    for (uint32_t i = manifest->run_count; i-- > 0;) {
        keys = MAX(keys, manifest->runs[i].newest.rows);
        if (manifest->runs[i].base)
            break;
    }
    return MAX(work->flush_rows, keys / FLUSH_KEY_SHARE);
}

/* Makes each version of `rowsets` an input or a bulk span. If one flush cannot take them all, lowers
 * edit->flushed to the last one taken. */
static int take_versions(struct compaction *work, struct version_view rowsets, uint32_t rowsets_max,
                         struct manifest_edit *edit, struct inputs *inputs, struct buf *spans)
{
    version_t after = MAX(work->state.manifest->flushed + 1, edit->run.era) - 1;
    uint64_t keyed_rows_max = keyed_flush_rows(work);
    uint32_t at = 0;

    while (at < rowsets.count && at < rowsets_max && !edit->run.bulk) {
        version_t version = rowsets.rowsets[at].version;
        struct version_view view = {rowsets.rowsets + at, 1};
        struct cost cost = {0};
        bool bulk = false;

        while (at + view.count < rowsets.count && view.rowsets[view.count].version == version)
            view.count++;
        int err = measure_version(work, view, &cost, &bulk, &edit->keyed);

        if (err != 0)
            return err;
        if (at > 0 && edit->keyed && inputs->cost.rows + cost.rows > keyed_rows_max)
            break;
        if (at > 0 && (edit->keyed || !bulk) &&
            !fits(add_cost(inputs->cost, cost), work->flush_bytes))
            break;
        bulk = bulk && !cost.lookups; /* whatever is flushed consists of complete images */
        edit->run.bulk = bulk && edit->keyed;
        if (bulk)
            buf_append(spans,
                       &(struct bulk_span){edit->keyed ? version - 1 : after, version, cost.bytes},
                       sizeof *edit->spans);
        else
            add_rowsets(inputs, view, cost);
        edit->run.last = after = version;
        at += view.count;
    }
    if (at < rowsets.count)
        edit->flushed = after;
    edit->spans = (const void *)spans->data;
    edit->span_count = (uint32_t)(spans->len / sizeof *edit->spans);
    return inputs->list.err != 0 || spans->err != 0 ? TG_NOMEM : 0;
}

/* Whether a version above `flushed` may have rows that depend on expired tombstones (rule 27: a
 * revert gives way to later writes). */
static bool awaits_revert(const struct compaction *work, version_t flushed)
{
    const struct tablet_state *state = &work->state;
    const version_t horizon = state->manifest->retention.horizon;

    if (horizon == 0)
        return false;
    if (work->lacks_tail || changelog_tail_is_packed(state))
        return true;
    const struct version_view tail = rowsets_between(state, flushed, UINT64_MAX);
    bool found = false;
    for (uint32_t i = 0; i < tail.count && !found; i++) {
        struct rowset_reader reader;

        found = rowset_reader_open_version(state->store, state->tablet, tail.rowsets[i].version,
                                           tail.rowsets[i].rowset, &reader) != 0 ||
                (reader.meta->unless_after != 0 && reader.meta->unless_after < horizon);
        rowset_reader_close(&reader);
    }
    return found;
}

static int add_previous_images(struct compaction *work, struct inputs *inputs)
{
    struct buf previous = BUF_INIT;
    int err = tablet_cursor_inputs(&work->state, work->state.manifest->flushed, true, 0, &previous);

    buf_append(&inputs->list, previous.data, previous.len);
    inputs->previous_count = (uint32_t)(previous.len / sizeof(struct merge_input));
    buf_close(&previous);
    return err != 0 ? err : inputs->list.err;
}

/* A flush that awaits its commit. */
struct flush {
    struct manifest_edit edit;
    struct buf spans, deferred; /* to which the edit refers */
    uint32_t rowsets;           /* of the tail that it takes */
};

/* Copies nothing, so that the versions after a restore do not wait for a merge as large as the tablet. */
static int flush_restore(const struct version_map *map, version_t version,
                         struct manifest_edit *edit)
{
    *edit = (struct manifest_edit){.run = {.first = version,
                                           .last = version,
                                           .era = version,
                                           .base = true,
                                           .bulk = true,
                                           .parent = version_map_parent(map, version)},
                                   .flushed = version};
    return version_map_chain(map, version, &edit->chain);
}

/* Takes versions of one era. With `reclaims`, only those whose changelog can then be trimmed. */
static int build_flush(struct compaction *work, uint32_t rowsets_max, bool reclaims,
                       struct flush *flush)
{
    struct manifest_edit *edit = &flush->edit;
    const struct tablet_state *state = &work->state;
    const struct manifest *old = state->manifest;
    version_t limit = MIN(state->visible, reclaims ? old->retention.horizon : UINT64_MAX);
    version_t restore = compaction_next_restore(state);

    if (!compaction_tail_has(state, restore - 1))
        return flush_restore(&state->map, restore, edit);
    limit = MIN(limit, restore - 1);
    struct version_view tail = rowsets_between(state, old->flushed, limit);
    version_t first =
        tail.count > 0 ? tail.rowsets[0].version : version_map_floor(&state->map, limit);
    version_t era_end = next_era(state, first) - 1;
    /* Nobody reads the era's later versions, so they are skipped. */
    version_t top = retention_previous(&old->retention, era_end);
    struct inputs inputs = {.list = BUF_INIT};

    *edit = (struct manifest_edit){.run = start_run(state, first),
                                   .flushed = version_map_floor(&state->map, MIN(limit, era_end))};
    int err = take_versions(work, version_view_between(tail, 0, top), rowsets_max, edit, &inputs,
                            &flush->spans);
    flush->rowsets = version_view_between(tail, 0, edit->run.last).count;
    if (err == 0 && inputs.cost.lookups && !edit->run.base)
        err = add_previous_images(work, &inputs);
    bool part_failed = false;
    struct run_build build = describe_build(work, &inputs, top);

    build.part_failed = &part_failed;
    build.reclaims = reclaims;
    build.keeps_tombstones = edit->keyed && edit->run.base && awaits_revert(work, edit->flushed);
    if (!inputs.cost.lookups && build.rows <= (uint64_t)build.input_count * KNOB(BATCH_ROWSET_ROWS))
        build.batch = work->batch;
    if (err == 0)
        err = version_map_chain(&state->map, edit->flushed, &edit->chain);
    if (err == 0)
        err = build_run(work, &build, edit, &flush->deferred);
    if (part_failed && rowset_error_is_corruption(err))
        tablet_set_discard_runs(work->options->tablets, state);
    buf_close(&inputs.list);
    return err;
}

static void close_flush(struct flush *flush)
{
    run_release(&flush->edit.run);
    buf_close(&flush->spans);
    buf_close(&flush->deferred);
}

static int build_fitting_flush(struct compaction *work, uint32_t rowsets_max, bool reclaims,
                               struct flush *flush)
{
    for (;;) {
        const int err = build_flush(work, rowsets_max, reclaims, flush);

        rowsets_max = MIN(rowsets_max, flush->rowsets);
        if (!needs_fewer_inputs(work, err, &rowsets_max))
            return err;
        close_flush(flush);
        *flush = (struct flush){0};
    }
}

/* On a full disk, takes as much as fits. Trimming it makes room for more. */
static int flush_expired(struct compaction *work)
{
    int err = TG_NOSPACE;

    for (uint32_t max = KNOB(FLUSH_ROWSETS_MAX); err == TG_NOSPACE && max > 0; max /= 2) {
        struct flush flush = {0};

        err = build_fitting_flush(work, max, true, &flush);
        if (err == 0)
            err = tablet_set_commit(work->options->tablets, &work->state, &flush.edit);
        close_flush(&flush);
    }
    return err;
}

void compaction_prepare_flush(struct compaction *work)
{
    work->prepared = tg_must_calloc(1, sizeof *work->prepared);
    work->lacks_tail = changelog_tail_is_packed(&work->state);
    work->err = changelog_load_tail(&work->state, work->state.visible, KNOB(FLUSH_ROWSETS_MAX));
    if (work->err == 0)
        work->err = compaction_tail_has(&work->state, UINT64_MAX)
                        ? build_fitting_flush(work, KNOB(FLUSH_ROWSETS_MAX), false, work->prepared)
                        : TG_STALE;
}

static void finish_flush(struct compaction *work)
{
    const struct tablet_state *state = &work->state;

    close_flush(work->prepared);
    free(work->prepared);
    work->prepared = NULL;
    if (work->err == TG_NOSPACE && compaction_tail_has(state, state->manifest->retention.horizon))
        work->err = flush_expired(work);
    if (rowset_error_is_corruption(work->err))
        tablet_set_suspect(work->options->tablets, state->tablet);
}

void compaction_commit_flushes(struct compaction *works, uint32_t count)
{
    struct tablet_commit commits[TABLET_COMMITS_MAX];
    uint32_t ready = 0;

    TG_CHECK(count <= TABLET_COMMITS_MAX);
    for (uint32_t i = 0; i < count; i++)
        if (works[i].err == 0)
            commits[ready++] = (struct tablet_commit){&works[i].state, &works[i].prepared->edit, 0};
    if (ready > 0)
        tablet_set_commit_all(works->options->tablets, commits, ready);
    for (uint32_t i = 0, next = 0; i < count; i++) {
        if (works[i].err == 0)
            works[i].err = commits[next++].err;
        finish_flush(&works[i]);
    }
}

int compaction_flush(struct compaction *work)
{
    compaction_prepare_flush(work);
    compaction_commit_flushes(work, 1);
    return work->err;
}

/* ---- merge ---- */

static int add_bulk_version(struct compaction *work, struct inputs *inputs, version_t version)
{
    struct version_view view = rowsets_between(&work->state, version - 1, version);
    struct cost cost = {0};
    bool bulk = true, keyed;
    int err = view.count > 0 ? measure_version(work, view, &cost, &bulk, &keyed) : TG_CORRUPT;

    add_rowsets(inputs, view, cost);
    return err;
}

/* Adds what a read of the restore merges. */
static int add_restored(struct compaction *work, struct inputs *inputs, version_t version)
{
    struct tablet_state *state = &work->state;
    int err = tablet_cursor_inputs(state, version, state->manifest->keyed,
                                   state->manifest->clustered, &inputs->list);
    const struct merge_input *list = (const void *)inputs->list.data;

    for (size_t i = 0; i < inputs->list.len / sizeof *list && err == 0; i++) {
        struct rowset_reader reader;

        err = rowset_reader_open_version(state->store, state->tablet, list[i].version,
                                         list[i].rowset, &reader);
        if (err != 0)
            break;
        inputs->cost.rows += reader.meta->rows;
        inputs->cost.bytes += rowset_own_bytes(reader.meta);
        rowset_reader_close(&reader);
    }
    return err;
}

/* Adds the parts that pruning only reads, and advances run->pruned. Returns true if those include all
 * earlier runs of the group, so that a tombstone can be dropped if none of them has its key. That stays
 * correct until the commit, because earlier runs never gain keys. */
static bool add_compared(const struct manifest *manifest, struct merge_plan plan,
                         struct inputs *inputs, struct run *run)
{
    const struct run *runs = manifest->runs;
    const struct run_group group = manifest_group(manifest, plan.first);
    bool with_earlier = runs[plan.first].tombstones > 0;

    TG_CHECK(manifest->keyed && plan.count == 1 && !runs[plan.first].bulk);
    TG_CHECK(plan.later > plan.first && plan.later + plan.later_count <= group.end);
    for (uint32_t i = group.begin; i < plan.first; i++)
        with_earlier = with_earlier && !runs[i].bulk;
    for (uint32_t i = group.begin; i < plan.first && with_earlier; i++)
        add_part(inputs, &runs[i].newest);
    for (uint32_t i = plan.later; i < plan.later + plan.later_count; i++)
        add_part(inputs, &runs[i].newest);
    run->pruned = runs[plan.later_count > 0 ? plan.later + plan.later_count - 1 : plan.first].last;
    return with_earlier && !run->base;
}

static int merge_runs(struct compaction *work, struct merge_plan plan)
{
    const struct run *runs = work->state.manifest->runs + plan.first;
    struct run_group group = manifest_group(work->state.manifest, plan.first);
    TG_CHECK(plan.count > (plan.frozen ? 1 : 0) && plan.first + plan.count <= group.end);
    TG_CHECK(runs->base || !plan.frozen);
    struct manifest_edit edit = {
        .run = {.first = runs[plan.frozen ? 1 : 0].first,
                .last = MIN(runs[plan.count - 1].last, group.top),
                .era = runs->era,
                .absorbed = runs->parent != 0 ? work->state.manifest->clustered : runs->absorbed,
                .pruned = runs[plan.count - 1].pruned,
                .base = runs->base},
        .merged = runs[plan.count - 1].last};
    struct inputs inputs = {.list = BUF_INIT};
    int err = 0;

    if (runs->bulk)
        err = (runs->parent != 0 ? add_restored : add_bulk_version)(work, &inputs, runs->last);

    for (uint32_t i = 0; i < plan.count; i++) {
        TG_CHECK(!runs[i].bulk || plan.count == 1);
        add_part(&inputs, &runs[i].newest);
        if (i > 0 || !plan.frozen)
            add_part(&inputs, &runs[i].history);
    }
    const struct cost own = inputs.cost;
    const uint32_t own_count = (uint32_t)(inputs.list.len / sizeof(struct merge_input));
    const bool with_earlier =
        plan.prunes && add_compared(work->state.manifest, plan, &inputs, &edit.run);
    const uint64_t compared_rows = inputs.cost.rows - own.rows;
    inputs.cost = own;
    struct run_build build = describe_build(work, &inputs, group.top);
    build.compared_rows = compared_rows;
    build.compared_count = build.input_count - own_count;
    build.with_earlier = with_earlier;
    build.reclaims = plan.cleans;
    build.keeps_tombstones = work->state.manifest->keyed && (runs->base || with_earlier) &&
                             awaits_revert(work, work->state.manifest->flushed);
    build.filtered = runs->parent != 0;
    build.garbage_bytes = plan.garbage_bytes;
    build.copies_blocks = plan.tiered;
    if (err == 0)
        err = inputs.list.err != 0 ? TG_NOMEM : build_and_commit(work, &build, &edit);
    if (rowset_error_is_corruption(err) && runs->bulk)
        tablet_set_suspect(work->options->tablets, work->state.tablet);
    else if (rowset_error_is_corruption(err))
        tablet_set_discard_runs(work->options->tablets, &work->state);
    buf_close(&inputs.list);
    return err;
}

/* Merges a base with a version that may replace it. Row counts cannot tell updates from inserts, after
 * which freezing would store the whole base twice, so the keys are compared first. */
static int merge_or_freeze(struct compaction *work, struct merge_plan plan)
{
    const struct run *base = work->state.manifest->runs + plan.first;
    const struct merge_input parts[] = {{0, base[0].newest.id}, {0, base[1].newest.id}};
    struct run_build build = describe_build(work, &(struct inputs){0}, UINT64_MAX);
    uint64_t survivors = 0, survivors_max = base->newest.rows / SURVIVOR_SHARE;

    TG_CHECK(plan.count == 2 && base->base && base[1].first == base[1].last);
    build.inputs = parts;
    build.input_count = 2;
    int err = run_count_survivors(&build, base[1].first, survivors_max, &survivors, &work->msg);
    if (rowset_error_is_corruption(err))
        tablet_set_discard_runs(work->options->tablets, &work->state);
    if (err != 0)
        return err;
    plan.frozen = survivors <= survivors_max;
    if (survivors > 0)
        return merge_runs(work, plan);
    /* The run hides every image of the base, even its tombstones, so it is a base as it stands. */
    struct manifest_edit edit = {.run = base[1], .merged = base[1].last};
    edit.run.base = true;
    return tablet_set_commit(work->options->tablets, &work->state, &edit);
}

/* ---- retention ---- */

bool compaction_has_only_inserts(struct compaction *work)
{
    const struct manifest *manifest = work->state.manifest;
    const struct run_group group = manifest_group(manifest, manifest->run_count - 1);
    const uint32_t end = manifest_count_runs(manifest, manifest->retention.horizon);
    struct inputs inputs = {.list = BUF_INIT};
    bool is_candidate = manifest->keyed && end > group.begin &&
                        end - group.begin <= MERGE_INPUT_RUNS_MAX &&
                        !compaction_tail_has(&work->state, manifest->retention.horizon) &&
                        garbage_of(manifest, group, group.begin, end).expired == 0;
    uint64_t keys = 0;

    for (uint32_t i = group.begin; i < end && is_candidate; i++) {
        is_candidate = !manifest->runs[i].bulk;
        add_part(&inputs, &manifest->runs[i].newest);
    }
    const struct run_build build = describe_build(work, &inputs, UINT64_MAX);
    const bool is_counted = is_candidate && inputs.list.err == 0 &&
                            run_count_survivors(&build, UINT64_MAX, UINT64_MAX, &keys, NULL) == 0;

    buf_close(&inputs.list);
    return is_counted && keys == build.rows;
}

int compaction_adopt(struct compaction *work, const struct retention *offered, version_t required)
{
    const struct manifest *old = work->state.manifest;
    version_t kept[RETENTION_KEPT_MAX];
    struct retention record = *offered;

    if (version_map_last(&work->state.map) < required)
        return TG_BUSY;
    record.kept = kept;
    if (offered->kept_count > 0)
        memcpy(kept, offered->kept, offered->kept_count * sizeof *kept);
    int err = changelog_keep_parents(&work->state, UINT64_MAX, required, &record);
    if (err != 0)
        return err;
    if (old->issued.seq == offered->seq && retention_is_subset(&old->retention, &record) &&
        !retention_is_subset(&record, offered))
        return TG_BUSY;
    return tablet_set_commit(work->options->tablets, &work->state,
                             &(struct manifest_edit){.retention = &record, .issued = offered});
}

/* ---- clustering ---- */

/* The last version of a step that starts above `after`; UINT64_MAX if it can take them all. */
static version_t clustering_step_end(const struct tablet_state *state, version_t after,
                                     uint32_t rowsets_max)
{
    struct version_view view = rowsets_between(state, after, UINT64_MAX);
    uint32_t count = MIN(view.count, rowsets_max);

    while (count > 1 && version_map_bytes(&state->map, after, view.rowsets[count - 1].version) >
                            CLUSTERING_BYTES_MAX)
        count = count * 3 / 4;
    return count < view.count ? view.rowsets[count - 1].version : UINT64_MAX;
}

void compaction_report_clustering(const struct tablet_state *state, struct replica_report *report)
{
    const struct manifest *manifest = state->manifest;
    version_t done = manifest->span_count > 0 ? manifest->spans[0].after : manifest->flushed;
    bool busy = merge_plan_clustering(manifest, &(struct merge_policy){0}).clusters ||
                compaction_tail_has(state, manifest->clustered);

    report->clustered = manifest->clustered;
    report->clustering_limit =
        busy ? 0
             : clustering_step_end(state, MAX(done, manifest->clustered), CLUSTERING_ROWSETS_MAX);
    report->bulk_versions = 0;
    for (uint32_t i = 0; i < manifest->span_count; i++)
        report->bulk_versions += version_map_count(&state->map, manifest->spans[i].last) -
                                 version_map_count(&state->map, manifest->spans[i].after);
}

/* Adds the bulk versions in (after, last], and gives a zeroed run their range. */
static int add_spans(struct compaction *work, version_t after, version_t last,
                     struct inputs *inputs, struct run *run)
{
    const struct manifest *manifest = work->state.manifest;
    struct version_view all = rowsets_between(&work->state, after, last);
    int err = 0;

    for (uint32_t i = 0; i < manifest->span_count && manifest->spans[i].after < last; i++) {
        struct version_view view =
            version_view_between(all, manifest->spans[i].after, manifest->spans[i].last);

        for (uint32_t j = 0; j < view.count && err == 0; j++) {
            if (view.rowsets[j].version == run->last)
                continue;
            run->last = view.rowsets[j].version;
            run->first = run->first != 0 ? run->first : run->last;
            err = add_bulk_version(work, inputs, run->last);
        }
    }
    return err;
}

/* Runs have disjoint ranges, so those among the bulk versions are inputs too. Returns the last one. */
static const struct run *add_overlapping_runs(const struct manifest *manifest,
                                              struct run_group group, struct inputs *inputs,
                                              struct manifest_edit *edit)
{
    const struct run *last = NULL;

    edit->run.era = manifest->runs[group.begin].era;
    for (uint32_t i = group.begin; i < group.end && manifest->runs[i].first <= edit->run.last;
         i++) {
        if (manifest->runs[i].last < edit->run.first)
            continue;
        last = &manifest->runs[i];
        add_part(inputs, &last->newest);
        edit->run.first = MIN(edit->run.first, last->first);
        edit->run.base = edit->run.base || last->base;
        edit->run.absorbed = MAX(edit->run.absorbed, last->absorbed);
        edit->merged = last->last;
    }
    return last;
}

/* Keeps the later rows of `last` apart, or every further step would rewrite the output of this one. */
static int build_rest(struct compaction *work, struct run_build build, const struct run *last,
                      struct manifest_edit *edit)
{
    const struct merge_input input = {0, last->newest.id};
    struct manifest_edit rest = {
        .run = {.first = edit->run.last + 1, .last = last->last, .era = last->era}};

    build.inputs = &input;
    build.input_count = 1;
    build.rows = last->newest.rows;
    build.bytes = last->newest.bytes;
    int err = run_build(&build, &rest, &work->msg);
    edit->rest = rest.run;
    return err;
}

/* A copied restore no longer reads the runs of its parent, so it needs its own copy of the bulk versions
 * up to `until` before their spans go. Sets up the edit for the first one that lacks some, if any. */
static int add_heir(struct compaction *work, version_t until, struct inputs *inputs,
                    struct manifest_edit *edit)
{
    const struct manifest *manifest = work->state.manifest;

    for (uint32_t i = 0; i < manifest->inherited_count; i++) {
        const struct inherited_range *range = &manifest->inherited[i];
        const struct run *base = manifest_copied_heir(manifest, range);
        version_t last = MIN(range->last, until);
        struct run taken = {0};

        if (base == NULL || MAX(range->after, base->absorbed) >= last)
            continue;
        int err = add_spans(work, MAX(range->after, base->absorbed), last, inputs, &taken);
        if (taken.first == 0)
            continue;
        add_part(inputs, &base->newest);
        edit->run = (struct run){.first = base->first,
                                 .last = base->last,
                                 .era = base->era,
                                 .base = true,
                                 .absorbed = last};
        edit->merged = base->last;
        return err;
    }
    return 0;
}

/* Copies the oldest bulk versions into a run. Takes up to *rowsets of the changelog's rowsets, and lowers that to
 * the number taken. No other merge of the tablet is running. */
static int cluster(struct compaction *work, uint32_t *rowsets)
{
    const struct manifest *manifest = work->state.manifest;
    TG_CHECK(!manifest->keyed && manifest->span_count > 0);
    uint32_t runs = manifest_count_runs(manifest, manifest->spans[0].last);
    /* Versions above its top are read only by heirs. */
    struct run_group group = runs > 0 ? manifest_group(manifest, runs - 1) : (struct run_group){0};
    version_t end =
        group.end < manifest->run_count ? manifest->runs[group.end].first - 1 : manifest->flushed;
    version_t step_end = clustering_step_end(&work->state, manifest->spans[0].after, *rowsets);
    version_t until = MIN(MIN(end, step_end), manifest->clustered);
    struct manifest_edit edit = {0};
    struct inputs inputs = {.list = BUF_INIT};
    const struct run *last = NULL;
    bool part_failed = false;
    int err = add_heir(work, until, &inputs, &edit);

    if (edit.merged == 0) {
        edit.copied = until;
        err = add_spans(work, 0, MIN(until, group.top), &inputs, &edit.run);
        last = add_overlapping_runs(manifest, group, &inputs, &edit);
    }
    struct run_build build = describe_build(work, &inputs, UINT64_MAX);

    *rowsets = MIN(*rowsets, rowsets_between(&work->state, manifest->spans[0].after, until).count);
    build.splits = true;
    build.part_failed = &part_failed;
    if (err == 0 && last != NULL && last->last > edit.run.last && last->newest.id != 0)
        err = build_rest(work, build, last, &edit);
    if (err == 0)
        err = inputs.list.err != 0 ? TG_NOMEM : build_and_commit(work, &build, &edit);
    if (rowset_error_is_corruption(err) && part_failed)
        tablet_set_discard_runs(work->options->tablets, &work->state);
    else if (rowset_error_is_corruption(err))
        tablet_set_suspect(work->options->tablets, work->state.tablet);
    run_release(&edit.rest);
    buf_close(&inputs.list);
    return err;
}

/* The plan for the first `count` of its runs. Garbage in the others must not count, because the check for space
 * subtracts it from the size of the inputs. */
static struct merge_plan shorten_plan(const struct manifest *manifest, struct merge_plan plan,
                                      uint32_t count)
{
    if (count < plan.count && plan.garbage_bytes > 0) {
        const struct garbage garbage = garbage_of(manifest, manifest_group(manifest, plan.first),
                                                  plan.first, plan.first + count);

        plan.garbage_bytes = garbage.expired + garbage.shadowed;
    }
    plan.count = count;
    return plan;
}

int compaction_merge(struct compaction *work, struct merge_plan plan)
{
    FAILPOINT("compact.before_merge");
    if (plan.may_freeze)
        return merge_or_freeze(work, plan);
    uint32_t count = plan.clusters ? CLUSTERING_ROWSETS_MAX : plan.count;
    int err;

    do {
        err = plan.clusters ? cluster(work, &count)
                            : merge_runs(work, shorten_plan(work->state.manifest, plan, count));
    } while (needs_fewer_inputs(work, err, &count));
    return err;
}
