/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the inputs of flushes and merges, and commits their output. */
#include "participant/compact/compaction.h"

#include "common/base/check.h"
#include "participant/compact/run_builder.h"
#include "participant/store/rowset_reader.h"

enum {
    /* Limits on the input of one job, and so on its duration and temporary disk space. */
    JOB_ROWS_MAX = 16 * 1024 * 1024,
    JOB_BYTES_MAX = 1024 * 1024 * 1024,
    FLUSH_ROWSETS_MAX = 1024,
    MERGE_INPUT_RUNS_MAX = 32, /* bounds memory, since a run's blocks are small */

    DECODED_EXPANSION = 4,  /* estimated size of a decoded block: this many times its length... */
    DECODED_ROW_BYTES = 16, /* ...and this much per row */
    FREEZE_RATIO = 2,       /* history rows per newest row at which a base is frozen */
    IDLE_RATIO = 8,         /* an idle run absorbs later ones that have 1/8 as many keys... */
    IDLE_REWRITE_MAX = 32   /* ...unless it rewrites more rows than this for each of theirs */
};

struct cost {
    uint64_t rows, bytes, memory;
};

static struct cost add_cost(struct cost a, struct cost b)
{
    return (struct cost){a.rows + b.rows, a.bytes + b.bytes, a.memory + b.memory};
}

static bool fits(struct cost cost, uint64_t memory_max)
{
    return cost.rows <= JOB_ROWS_MAX && cost.bytes <= JOB_BYTES_MAX && cost.memory <= memory_max;
}

static int build_and_commit(struct compaction *job, const struct merge_input *inputs, size_t count,
                            struct cost cost, struct manifest_edit *edit)
{
    const struct run_build build = {.store = job->options->store,
                                    .tablets = job->options->tablets,
                                    .tablet = job->state.tablet,
                                    .inputs = inputs,
                                    .input_count = (uint32_t)count,
                                    .rows = cost.rows,
                                    .bytes = cost.bytes,
                                    .block_rows = job->options->block_rows,
                                    .stop = job->stop};
    int err = cost.rows > 0 ? run_build(&build, edit, &job->msg) : 0;

    if (err == 0)
        err = tablet_set_commit(build.tablets, &job->state, edit);
    for (size_t i = 0; i < count && err == 0; i++)
        rowset_reader_evict(build.store, build.tablet, inputs[i].rowset);
    job->read_bytes = cost.bytes;
    job->written_bytes = edit->run.newest.bytes + edit->run.history.bytes;
    run_release(&edit->run);
    return err;
}

/* ---- flush ---- */

struct version_view compaction_tail(const struct tablet_state *state)
{
    struct version_view all;

    TG_CHECK(version_map_between(&state->map, 0, state->visible, 0, &all) == 0);
    return version_view_between(all, state->manifest->flushed, UINT64_MAX);
}

/* The first version with rowsets in the era of `version`, which must have rowsets itself. */
static version_t era_of(const struct tablet_state *state, version_t version)
{
    struct version_view era;

    TG_CHECK(version_map_at(&state->map, version, 0, &era) == 0 && era.count > 0);
    return era.rowsets[0].version;
}

/* Finds the cost of flushing one version, and whether it stays in the changelog instead. */
static int measure_version(struct compaction *job, struct version_view rowsets, struct cost *cost,
                           bool *bulk)
{
    for (uint32_t i = 0; i < rowsets.count; i++) {
        struct rowset_reader reader;
        int err = rowset_reader_open(job->options->store, job->state.tablet,
                                     rowsets.rowsets[i].rowset, &reader);

        if (err != 0)
            return err;
        const struct rowset_meta *meta = reader.meta;
        cost->rows += meta->rows;
        cost->bytes += meta->bytes;
        for (uint32_t j = 0; j < meta->block_count; j++) {
            const struct rowset_block_ref *block = &meta->blocks[j];

            if (j == 0 || block->segment != block[-1].segment)
                cost->memory +=
                    (uint64_t)block->len * DECODED_EXPANSION + block->rows * DECODED_ROW_BYTES;
        }
        *bulk = *bulk || (meta->key_model == KEY_DUPLICATE ? rowset_is_bulk(meta)
                                                           : !fits(*cost, job->flush_memory));
        bool intact = digest_equal(&meta->digest, &rowsets.rowsets[i].digest);
        rowset_reader_close(&reader);
        if (!intact)
            return TG_CORRUPT;
    }
    return 0;
}

int compaction_flush(struct compaction *job)
{
    const struct manifest *old = job->state.manifest;
    struct version_view tail = compaction_tail(&job->state);
    TG_CHECK(tail.count > 0);
    version_t era = era_of(&job->state, tail.rowsets[0].version);
    struct manifest_edit edit = {.run.first = tail.rowsets[0].version,
                                 .run.base = old->run_count == 0 ||
                                             old->runs[old->run_count - 1].last < era,
                                 .flushed = old->flushed};
    struct buf inputs = BUF_INIT;
    struct buf spans = BUF_INIT;
    struct cost total = {0};
    int err = 0;

    for (uint32_t at = 0; at < tail.count && at < FLUSH_ROWSETS_MAX;) {
        version_t version = tail.rowsets[at].version;
        struct version_view rowsets = version_view_between(tail, version - 1, version);
        struct cost cost = {0};
        bool bulk = false;

        if (era_of(&job->state, version) != era ||
            (err = measure_version(job, rowsets, &cost, &bulk)) != 0)
            break;
        if (bulk) {
            buf_append(&spans, &(struct bulk_span){edit.flushed, version}, sizeof *edit.spans);
            edit.span_count++;
        } else if (at == 0 || fits(add_cost(total, cost), job->flush_memory)) {
            total = add_cost(total, cost);
            for (uint32_t i = 0; i < rowsets.count; i++)
                buf_append(&inputs, &(struct merge_input){version, rowsets.rowsets[i].rowset},
                           sizeof(struct merge_input));
        } else {
            break;
        }
        edit.flushed = edit.run.last = version;
        at += rowsets.count;
    }
    edit.spans = (const void *)spans.data;
    version_map_chain(&job->state.map, edit.flushed, &edit.chain);
    if (inputs.err != 0 || spans.err != 0)
        err = TG_NOMEM;
    if (err == 0)
        err = build_and_commit(job, (const void *)inputs.data,
                               inputs.len / sizeof(struct merge_input), total, &edit);
    if (rowset_error_is_corruption(err))
        tablet_set_suspect(job->options->tablets, job->state.tablet);
    buf_close(&inputs);
    buf_close(&spans);
    return err;
}

/* ---- merge ---- */

static struct cost run_cost(const struct run *run, bool frozen)
{
    return (struct cost){.rows = run->newest.rows + (frozen ? 0 : run->history.rows),
                         .bytes = run->newest.bytes + (frozen ? 0 : run->history.bytes)};
}

/* Plans a merge of run `first` with its successors before `end`, if they are large enough to justify
 * rewriting it. */
static struct merge_plan plan_from(const struct compactor_options *options,
                                   const struct manifest *manifest, uint32_t first, uint32_t end,
                                   bool idle)
{
    const struct run *runs = manifest->runs + first;
    struct merge_plan plan = {.first = first,
                              .count = 1,
                              .backlog = end - first,
                              .frozen = runs->base && runs->history.rows >= options->history_rows &&
                                        runs->history.rows >= FREEZE_RATIO * runs->newest.rows};
    struct cost own = run_cost(runs, plan.frozen);
    struct cost later = {0};
    uint64_t later_keys = 0;

    /* Taking much more than is due would give a base a long history, and slow its old versions. */
    while (plan.count < plan.backlog && plan.count < MERGE_INPUT_RUNS_MAX &&
           later.rows < own.rows * options->merge_runs + options->history_rows) {
        struct cost more = add_cost(later, run_cost(&runs[plan.count], false));

        if (!fits(add_cost(own, more), UINT64_MAX))
            break;
        later = more;
        later_keys += runs[plan.count++].newest.rows;
    }
    /* Half a run of slack, so that merge_runs runs of nearly equal size qualify. */
    bool due = 2 * later.rows >= own.rows * (2 * options->merge_runs - 3);
    if (idle && manifest->keyed && later_keys * IDLE_RATIO >= runs->newest.rows)
        due = due || later.rows * IDLE_REWRITE_MAX >= own.rows;
    return due && plan.count > 1 ? plan : (struct merge_plan){0};
}

struct merge_plan compaction_plan_merge(const struct compactor_options *options,
                                        const struct manifest *manifest, bool idle, version_t after)
{
    /* Each base starts a group of runs. The newest group serves current reads, so it goes first. */
    for (uint32_t end = manifest->run_count, base = end; base-- > 0;) {
        if (!manifest->runs[base].base)
            continue;
        for (uint32_t first = base; first + 1 < end; first++) {
            struct merge_plan plan = plan_from(options, manifest, first, end, idle);

            if (plan.count == 0 || manifest->runs[first].first <= after)
                continue;
            if (end < manifest->run_count)
                plan.backlog = 0;
            return plan;
        }
        end = base;
    }
    return (struct merge_plan){0};
}

int compaction_merge(struct compaction *job, struct merge_plan plan)
{
    TG_CHECK(plan.count >= 2 && plan.count <= MERGE_INPUT_RUNS_MAX);
    const struct run *runs = job->state.manifest->runs + plan.first;
    struct manifest_edit edit = {.run = {.first = runs[plan.frozen ? 1 : 0].first,
                                         .last = runs[plan.count - 1].last,
                                         .base = runs->base}};
    struct merge_input inputs[2 * MERGE_INPUT_RUNS_MAX];
    struct cost cost = {0};
    size_t count = 0;

    for (uint32_t i = 0; i < plan.count; i++) {
        bool frozen = i == 0 && plan.frozen;

        TG_CHECK(i == 0 ? runs->base || !frozen : !runs[i].base);
        cost = add_cost(cost, run_cost(&runs[i], frozen));
        inputs[count++] = (struct merge_input){0, runs[i].newest.id};
        if (runs[i].history.id != 0 && !frozen)
            inputs[count++] = (struct merge_input){0, runs[i].history.id};
    }
    int err = build_and_commit(job, inputs, count, cost, &edit);
    if (rowset_error_is_corruption(err))
        tablet_set_discard_runs(job->options->tablets, &job->state);
    return err;
}
