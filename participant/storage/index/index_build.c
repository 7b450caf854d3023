/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and deletes the summaries of a replica. */
#include "participant/storage/index/index_build.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/memory_account.h"
#include "common/types/type_reshape.h"
#include "common/types/type_widen.h"
#include "participant/storage/index/block_summary.h"
#include "participant/storage/rowset/run_cursor.h"
#include "sql/expr/schema_program.h"

enum { WRITE_BLOCKS = 256, WRITE_ROWS = 512 * 1024 /* per transaction: at most about 1 MiB */ };

enum { DEFAULTS_BYTES_MAX = 64 * 1024 * 1024 /* of added columns, in one block */ };

/* A build that is refused more is repeated later. Meanwhile, reads scan the blocks. */
enum { MEMORY_GUARANTEED = 32 * 1024 * 1024, MEMORY_WAIT_MS = 10000 };

/* ---- One index of one rowset ---- */

struct summarizer {
    const struct schema *schema;
    const struct index_def *index;
    struct schema_program program;
    uint32_t term_count;
    struct expr *terms[INDEX_TERMS_MAX];
    struct run_cursor run;
    struct block_decoder *decoder;
    struct buf summaries[WRITE_BLOCKS];
};

/* Whether a row of the batch would fail a read whose condition has the term. */
static bool may_fail_read(struct expr *term, const struct vector *values)
{
    for (uint32_t row = 0; (values->has_nulls || expr_has_losses(term)) && row < values->rows;
         row++)
        if ((expr_state_at(values, row) & EXPR_FAULTS) != 0 ||
            expr_find_loss(term, row).kind == EXPR_LOSS_VALUE)
            return true;
    return false;
}

/* Makes a summary that is not valid, so that the block is always read and the read reports its error. */
static int omit_summary(struct buf *out)
{
    buf_append_u8(out, 0);
    return out->err;
}

static int summarize(struct summarizer *s, uint32_t block, struct buf *out, struct tg_errmsg *msg)
{
    const struct vector *values[INDEX_TERMS_MAX] = {0};
    int err = run_cursor_seek(&s->run, block, 0);

    if (err == 0)
        err = run_cursor_load(&s->run, s->decoder, msg);
    if (err == 0)
        err = run_cursor_fill(&s->run, s->decoder, msg);
    if (err == 0)
        err = run_cursor_expand(&s->run, DEFAULTS_BYTES_MAX);
    for (uint32_t i = 0; i < s->program.id_count && err == 0; i++) {
        const struct schema_column *column =
            &s->schema->columns[schema_find_id(s->schema, s->program.ids[i])];

        if (column->tree != NULL)
            err = vector_reshape(&s->run.vectors[i], 0, column->tree, column->is_reshaped);
    }
    if (err != 0)
        return err;
    buf_clear(out);
    if (s->run.sum_overflowed) {
        s->run.sum_overflowed = false;
        return omit_summary(out);
    }
    schema_program_feed(&s->program, s->program.ids, s->run.vectors, s->run.rows);
    for (uint32_t i = 0; i < s->term_count; i++)
        values[i] = expr_eval(s->program.program, s->terms[i]);
    if ((err = expr_program_error(s->program.program, msg)) != 0)
        return err;
    for (uint32_t i = 0; i < s->term_count; i++)
        if (may_fail_read(s->terms[i], values[i]))
            return omit_summary(out);
    return block_summary_build(values, s->term_count, s->index->method != INDEX_MINMAX, out);
}

static int write_summaries(struct index_build *build, struct summarizer *s,
                           const struct summary_group *group, struct tg_errmsg *msg)
{
    uint32_t count = 0, rows = 0;
    uint64_t bytes = 0;

    for (uint32_t block = s->run.block_begin; block < s->run.block_end; block++) {
        int err =
            atomic_load(build->stop) ? TG_CANCELED : summarize(s, block, &s->summaries[count], msg);

        if (err != 0)
            return err;
        bytes += s->summaries[count++].len;
        rows += s->run.rows;
        if (count < KNOB(WRITE_BLOCKS) && rows < WRITE_ROWS && block + 1 < s->run.block_end)
            continue;
        if ((err = summary_store_put(build->store, group, block + 1 - count, s->summaries,
                                     count)) != 0)
            return err;
        atomic_fetch_add(&build->written_blocks, count);
        atomic_fetch_add(&build->written_bytes, bytes);
        bytes = count = rows = 0;
    }
    return 0;
}

static int build_group(struct index_build *build, const struct schema *schema,
                       const struct index_def *index, struct rowset_reader *reader,
                       const struct summary_group *group, uint32_t first, struct tg_errmsg *msg)
{
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = store_memory(build->store),
                                                             .guaranteed_bytes = MEMORY_GUARANTEED,
                                                             .wait_ms = MEMORY_WAIT_MS,
                                                             .stop = {build->stop}});
    struct memory_account *outer = memory_account_enter(account);
    struct summarizer s = {.schema = schema, .index = index, .decoder = block_decoder_open()};
    struct run_column *columns = tg_must_calloc(schema->column_count, sizeof *columns);
    struct run_plan plan = {.columns = columns};
    schema_program_open(&s.program, schema, &(struct expr_env){0});

    expr_program_watch(s.program.program, build->stop);
    expr_program_refuse_losses(s.program.program, true); /* to find all that a read would */
    s.term_count = schema_program_bind_index(&s.program, index, s.terms);
    for (; plan.column_count < s.program.id_count; plan.column_count++) {
        const struct schema_column *column =
            &schema->columns[schema_find_id(schema, s.program.ids[plan.column_count])];

        columns[plan.column_count] = (struct run_column){
            .id = column->id,
            .type = column->type,
            .is_sum = column->rule == RULE_SUM && type_is_exact_number(column->type),
            .initial = column->has_initial ? &column->initial : NULL};
    }
    run_cursor_open(&s.run, reader, &plan, 0, 0, first, reader->meta->block_count);
    int err = write_summaries(build, &s, group, msg);
    run_cursor_close(&s.run);

    for (uint32_t i = 0; i < WRITE_BLOCKS; i++)
        buf_close(&s.summaries[i]);
    schema_program_close(&s.program);
    block_decoder_close(s.decoder);
    free(columns);
    memory_account_enter(outer);
    memory_account_explain(account, err, msg);
    memory_account_close(account);
    /* If the terms cannot be evaluated on a block, all blocks not yet written stay without a summary. */
    return err == TG_INVALID || err == TG_TOO_LARGE ? 0 : err;
}

/* Summaries are written in order, so unless one is corrupt the last stands for all. */
static uint32_t first_missing(struct store *store, const struct summary_group *group,
                              uint32_t blocks, bool verify)
{
    struct buf summary = BUF_INIT;
    uint32_t block = !verify && summary_store_get(store, group, blocks - 1, &summary) ? blocks : 0;

    while (block < blocks && summary_store_get(store, group, block, &summary))
        block++;
    buf_close(&summary);
    return block;
}

/* ---- A tablet ---- */

static void list_versions(const struct tablet_state *state, version_t after, version_t last,
                          struct buf *ids)
{
    struct version_view view = {0};

    if (version_map_between(&state->map, after, last, 0, &view) == 0)
        for (uint32_t i = 0; i < view.count; i++)
            buf_append_u64le(ids, view.rowsets[i].rowset);
}

/* Lists the parts and rowsets that reads of rows use; some ids are 0. */
static void list_rowsets(const struct tablet_state *state, struct buf *ids)
{
    const struct manifest *manifest = state->manifest;

    list_versions(state, manifest->flushed, UINT64_MAX, ids);
    for (uint32_t i = manifest->run_count; i-- > 0;) {
        buf_append_u64le(ids, manifest->runs[i].newest.id);
        buf_append_u64le(ids, manifest->runs[i].history.id);
    }
    for (uint32_t i = 0; i < manifest->span_count; i++)
        list_versions(state, manifest->spans[i].after, manifest->spans[i].last, ids);
}

struct pass {
    struct index_build *build;
    const struct index_plan *plan;
    tablet_id tablet;
    bool verify;
    struct buf wanted; /* struct summary_group */
    int err;           /* the first; the pass goes on, so that it can still free space */
    struct tg_errmsg *msg;
};

static void visit_rowset(struct pass *pass, rowset_id id)
{
    const struct index_plan *plan = pass->plan;
    struct store *store = pass->build->store;
    struct rowset_reader reader;
    int err = id != 0 ? rowset_reader_open(store, pass->tablet, id, &reader) : TG_NOT_FOUND;

    if (err != TG_NOT_FOUND && pass->err == 0) /* small rowsets move into packs */
        pass->err = err;
    if (err != 0)
        return;
    for (uint32_t i = 0;
         i < plan->indexes.count && (is_run_part(id) || rowset_is_bulk(reader.meta)); i++) {
        const struct index_def *index = &plan->indexes.list[i];

        if (!index_applies(index, &plan->schema))
            continue;
        struct summary_group group =
            summary_group_of(index_fingerprint(index, &plan->schema), reader.meta);
        uint32_t first = first_missing(store, &group, reader.meta->block_count, pass->verify);

        buf_append(&pass->wanted, &group, sizeof group);
        if (first < reader.meta->block_count && pass->err == 0)
            pass->err =
                build_group(pass->build, &plan->schema, index, &reader, &group, first, pass->msg);
    }
    rowset_reader_close(&reader);
}

static int compare_groups(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct summary_group));
}

static int drop_unwanted(struct store *store, tablet_id tablet, struct buf *wanted)
{
    struct summary_group group = {.tablet = tablet};
    size_t count = wanted->len / sizeof group;
    int err = wanted->err;

    if (count > 0)
        qsort(wanted->data, count, sizeof group, compare_groups);
    while (err == 0 && summary_store_next(store, &group) && group.tablet == tablet)
        if (count == 0 ||
            bsearch(&group, wanted->data, count, sizeof group, compare_groups) == NULL)
            err = summary_store_drop(store, &group);
    return err;
}

int index_build_tablet(struct index_build *build, tablet_id tablet, const struct index_plan *plan,
                       uint64_t *layout, struct tg_errmsg *msg)
{
    struct pass pass = {
        .build = build, .plan = plan, .tablet = tablet, .verify = *layout == 0, .msg = msg};
    struct tablet_state state;
    struct buf ids = BUF_INIT;
    struct cursor in;

    tablet_set_state(build->tablets, tablet, &state);
    if (plan->indexes.count > 0)
        list_rowsets(&state, &ids);
    uint64_t current =
        checksum64_named(&state.generation, sizeof state.generation, ids.data, ids.len) | 1;
    int err = ids.err;
    if (err == 0 && current != *layout) {
        for (cursor_init(&in, ids.data, ids.len); cursor_left(&in) > 0;)
            visit_rowset(&pass, cursor_u64le(&in));
        err = drop_unwanted(build->store, tablet, &pass.wanted);
    }
    if (err == 0 && (err = pass.err) == 0)
        *layout = current;
    if (err != 0 && tablet_set_was_dropped(build->tablets, &state))
        err = TG_CANCELED;
    tablet_state_close(&state);
    buf_close(&pass.wanted);
    buf_close(&ids);
    return err;
}

int index_build_sweep(struct index_build *build)
{
    struct summary_group group = {0};
    int err = 0;

    while (err == 0 && !atomic_load(build->stop) && summary_store_next(build->store, &group)) {
        if (tablet_set_last(build->tablets, group.tablet) == 0)
            err = summary_store_drop(build->store, &group);
        else
            group.rowset = group.fingerprint = UINT64_MAX;
    }
    return err;
}
