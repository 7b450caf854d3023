/* SPDX-License-Identifier: Apache-2.0 */
/* Filters the rows of a tablet.
 *
 * In a keyed tablet, a block without a matching row may still replace one, so the merge must not skip
 * it. A second cursor therefore reads the stored rows, skipping such blocks, and yields candidate keys.
 * The merge jumps from one candidate to the next and sees all rows of each.
 *
 * With a condition, a position is │ matches to skip 4 │ position of the cursor │. */
#include "participant/storage/index/tablet_scan.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/index/scan_plan.h"
#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/tablet/tablet_cursor.h"
#include "sql/expr/sql_parse.h"

enum {
    CALL_ROWS = 128 * 1024, /* a call returns once it has examined as many rows or bytes... */
    CALL_BYTES = MERGE_BATCH_BYTES, /* ...or has found the bytes of a batch */
    JUMP_ROWS = 64,                 /* merged after each jump */
    REJECTED_BLOCKS_MAX =
        128,           /* in a row; the next one moves the position, so that a call can return */
    DENSE_JUMPS = 1024 /* after as many, indexes that skip under half of the blocks are abandoned */
};

/* A cursor and its current batch. */
struct stream {
    struct tablet_cursor *cursor;
    struct block_filter filter;
    uint32_t column_count;
    uint32_t *ids;
    struct vector *vectors; /* and one for versions */
    uint32_t rows;
    uint32_t *selected;
    uint32_t selected_count, taken;
};

struct tablet_scan {
    struct msg_read_tablet request; /* a shallow copy */
    struct scan_plan plan;
    struct stream merged;
    bool at_end; /* no batch follows the current one */
    uint64_t rows_skipped;
    struct read_stats reported;

    /* Only with a condition. */
    struct time_zone zone;
    struct schema_program program;
    struct expr *condition;
    bool all_deletes;         /* match, whatever their values */
    uint32_t delete_sign;     /* then its index in merged.ids */
    struct stream candidates; /* the key columns come first, and the rules last */
    struct buf key;
    struct buf batch_position; /* before the current batch */
    uint32_t batch_rows;
    uint32_t to_skip; /* matches after the current batch that were returned before resuming */
    uint64_t jumps, rows_examined;
    uint64_t call_rows, call_bytes;
    uint32_t rejected_in_row;
};

/* ---- Streams ---- */

static uint32_t add_column(struct stream *stream, uint32_t id)
{
    for (uint32_t i = 0; i < stream->column_count; i++)
        if (stream->ids[i] == id)
            return i;
    stream->ids[stream->column_count] = id;
    return stream->column_count++;
}

static int open_stream(struct tablet_scan *s, struct stream *stream, struct tablet_set *tablets,
                       struct tg_errmsg *msg)
{
    const bool raw = stream == &s->candidates;
    struct msg_read_tablet request = s->request;
    uint32_t leading = raw ? request.schema.key_count : request.column_count;

    stream->ids = tg_must_calloc(leading + s->program.id_count + 1, sizeof *stream->ids);
    for (uint32_t i = 0; i < leading; i++)
        stream->ids[stream->column_count++] =
            raw ? request.schema.columns[i].id : request.columns[i];
    for (uint32_t i = 0; i < s->program.id_count; i++)
        add_column(stream, s->program.ids[i]);
    if (raw)
        add_column(stream, COLUMN_ID_RULES);
    else if (s->all_deletes)
        s->delete_sign = add_column(stream, COLUMN_ID_DELETE_SIGN);
    request.columns = stream->ids;
    request.column_count = stream->column_count;
    request.position = s->batch_position;
    int err = tablet_cursor_open_filtered(s->plan.store, tablets, &request, &stream->filter, raw,
                                          &stream->cursor, msg);
    if (err != 0)
        return err;
    stream->vectors = tg_must_calloc(stream->column_count + 1, sizeof *stream->vectors);
    for (uint32_t i = 0; i < stream->column_count; i++)
        vector_init(&stream->vectors[i], tablet_cursor_type(stream->cursor, i));
    vector_init(&stream->vectors[stream->column_count], (struct column_type){.kind = TYPE_BIGINT});
    return 0;
}

static void close_stream(struct stream *stream)
{
    tablet_cursor_close(stream->cursor);
    for (uint32_t i = 0; stream->vectors != NULL && i <= stream->column_count; i++)
        vector_close(&stream->vectors[i]);
    free(stream->vectors);
    free(stream->ids);
    free(stream->selected);
    *stream = (struct stream){.filter = stream->filter};
}

/* Reads a batch, with no row selected. If it has rows, *result is the condition's value for each. */
static int read_batch(struct tablet_scan *s, struct stream *stream, uint32_t max,
                      bool with_versions, const struct vector **result, struct tg_errmsg *msg)
{
    int err = tablet_cursor_next(
        stream->cursor, expr_batch_rows(s->program.program, max), stream->vectors,
        with_versions ? &stream->vectors[stream->column_count] : NULL, &stream->rows, msg);

    stream->selected_count = stream->taken = 0;
    if (err != 0 || stream->rows == 0)
        return err;
    free(stream->selected);
    if ((stream->selected = malloc(stream->rows * sizeof *stream->selected)) == NULL)
        return TG_NOMEM;
    s->rows_examined += stream->rows;
    s->call_rows += stream->rows;
    for (uint32_t i = 0; i < stream->column_count; i++)
        s->call_bytes +=
            stream->vectors[i].bytes_len + (size_t)stream->rows * stream->vectors[i].width;
    schema_program_feed(&s->program, stream->ids, stream->vectors, stream->rows);
    *result = expr_eval(s->program.program, s->condition);
    s->call_bytes += expr_program_memory(s->program.program); /* bounds the time, too */
    return expr_program_error(s->program.program, msg);
}

/* Whether a row of the last batch may fail the read for a value that the condition cannot convert. */
static bool may_refuse_loss(const struct tablet_scan *s)
{
    return s->request.condition.refuses_losses && expr_has_losses(s->condition);
}

static bool must_return(const struct tablet_scan *s)
{
    return s->call_rows >= KNOB(CALL_ROWS) || s->call_bytes >= CALL_BYTES;
}

/* Unlike an index, this has read the block, so its rows count as examined. */
static bool rejects_block(struct tablet_scan *s, const struct block *block,
                          struct block_decoder *decoder)
{
    if (s->rejected_in_row >= KNOB(REJECTED_BLOCKS_MAX) ||
        !scan_plan_rejects(&s->plan, block, decoder)) {
        s->rejected_in_row = 0;
        return false;
    }
    s->rejected_in_row++;
    s->rows_examined += block->rows;
    s->call_rows += block->rows;
    return true;
}

/* ---- Candidates ---- */

/* Whether a row with these rules can make its key match without matching itself. */
static bool combines(const struct tablet_scan *s, struct slice rules)
{
    for (uint32_t i = 0; rules.len > 0 && i < s->program.id_count; i++) {
        enum column_rule rule = rowset_rule(rules, s->program.ids[i]);

        if (s->program.ids[i] > rules.len || (rule != RULE_REPLACE && rule != RULE_SEQUENCE))
            return true;
    }
    return false;
}

static bool excludes_candidates(void *data, const struct rowset_meta *meta, uint32_t block)
{
    struct tablet_scan *s = data;

    return scan_plan_excludes(&s->plan, meta, block, !combines(s, buf_slice(&meta->rules)));
}

/* The rows of a run may have rules of their own. */
static bool rejects_candidates(void *data, const struct rowset_meta *meta,
                               const struct block *block, struct block_decoder *decoder)
{
    struct tablet_scan *s = data;

    return s->request.schema.key_model == KEY_UNIQUE && !combines(s, buf_slice(&meta->rules)) &&
           block_find(block, COLUMN_ID_RULES) < 0 && rejects_block(s, block, decoder);
}

static int read_candidates(struct tablet_scan *s)
{
    struct stream *c = &s->candidates;
    const struct vector *result = NULL;
    int err = read_batch(s, c, BLOCK_ROWS, false, &result, &(struct tg_errmsg){0});
    const bool has_losses = result != NULL && may_refuse_loss(s);

    for (uint32_t row = 0; result != NULL && row < c->rows; row++) {
        /* A call that finds no candidate must still move the position. */
        if (result->fixed[row] != 0 || (expr_state_at(result, row) & EXPR_FAULTS) ||
            (has_losses && expr_find_loss(s->condition, row).kind == EXPR_LOSS_VALUE) ||
            combines(s, vector_bytes(&c->vectors[c->column_count - 1], row)) ||
            (row + 1 == c->rows && must_return(s)))
            c->selected[c->selected_count++] = row;
    }
    return err;
}

/* Moves the merge to the first candidate that it has not passed, or sets at_end. The merge is correct
 * without candidates, so they are abandoned if they fail or do not pay off. */
static int jump(struct tablet_scan *s)
{
    struct stream *c = &s->candidates;
    bool dense = ++s->jumps > KNOB(DENSE_JUMPS) && c->filter.skipped < c->filter.read;

    while (!dense && (c->taken < c->selected_count || read_candidates(s) == 0)) {
        s->at_end = c->rows == 0;
        if (s->at_end)
            return 0;
        for (; c->taken < c->selected_count; c->taken++) {
            buf_clear(&s->key);
            for (uint32_t i = 0; i < s->request.schema.key_count; i++)
                row_key_encode(&(const struct vector *){&c->vectors[i]}, 1, c->selected[c->taken],
                               &s->key);
            int moved = s->key.err != 0
                            ? s->key.err
                            : tablet_cursor_skip_to(s->merged.cursor, buf_slice(&s->key));
            if (moved != 0)
                return moved < 0 ? moved : 0;
        }
    }
    close_stream(c);
    return 0;
}

/* ---- Matching rows ---- */

static bool excludes_merged(void *data, const struct rowset_meta *meta, uint32_t block)
{
    struct tablet_scan *s = data;

    return scan_plan_excludes(&s->plan, meta, block, s->request.schema.key_model == KEY_DUPLICATE);
}

static bool rejects_merged(void *data, const struct rowset_meta *meta, const struct block *block,
                           struct block_decoder *decoder)
{
    struct tablet_scan *s = data;

    (void)meta;
    return s->request.schema.key_model == KEY_DUPLICATE && rejects_block(s, block, decoder);
}

/* Lists the indexes of the nonzero bytes, without a branch for each. Returns their number. */
static uint32_t list_nonzero(const uint8_t *bytes, uint32_t count, uint32_t *restrict indexes)
{
    uint32_t found = 0;

#pragma GCC unroll 8
    for (uint32_t i = 0; i < count; i++) {
        indexes[found] = i;
        found += bytes[i] != 0;
    }
    return found;
}

static int select_matches(struct tablet_scan *s, const struct vector *result, struct tg_errmsg *msg)
{
    struct stream *m = &s->merged;
    const uint8_t *deleted = s->all_deletes ? m->vectors[s->delete_sign].fixed : NULL;
    const bool has_losses = may_refuse_loss(s);
    const bool is_plain = deleted == NULL && !result->has_nulls && !has_losses;
    uint32_t count = is_plain ? list_nonzero(result->fixed, m->rows, m->selected) : 0;

    for (uint32_t row = 0, rows = m->rows; !is_plain && row < rows; row++) {
        bool is_delete = deleted != NULL && deleted[row] != 0;

        if ((expr_state_at(result, row) & EXPR_FAULTS) && !is_delete)
            return tg_fail(msg, TG_INVALID, "parameter where: %s",
                           expr_fault_text(result->nulls[row]));
        if (has_losses && !is_delete && !expr_check_loss(s->condition, row))
            return expr_program_error(s->program.program, msg);
        m->selected[count] = row;
        count += is_delete || result->fixed[row] != 0;
    }
    m->selected_count = count;
    m->taken = MIN(s->to_skip, count);
    s->to_skip -= m->taken;
    return 0;
}

static int read_matches(struct tablet_scan *s, uint32_t wanted, bool with_versions,
                        struct tg_errmsg *msg)
{
    const struct vector *result = NULL;
    int err = s->candidates.cursor != NULL ? jump(s) : 0;

    if (err != 0 || s->at_end)
        return err;
    /* Batches start small, because a read may merge a thousand tablets or want a single row. */
    if (s->merged.selected_count < wanted)
        s->batch_rows = MIN(MAX(2 * s->batch_rows, wanted), BLOCK_ROWS);
    buf_clear(&s->batch_position);
    tablet_cursor_position(s->merged.cursor, &s->batch_position);
    if (s->batch_position.err != 0)
        return TG_NOMEM;
    err = read_batch(s, &s->merged, s->candidates.cursor != NULL ? KNOB(JUMP_ROWS) : s->batch_rows,
                     with_versions, &result, msg);
    if (err != 0)
        return err;
    s->at_end = result == NULL || tablet_cursor_is_done(s->merged.cursor);
    return result != NULL ? select_matches(s, result, msg) : 0;
}

void tablet_scan_watch(struct tablet_scan *s, const atomic_bool *stop)
{
    expr_program_watch(s->program.program, stop);
    s->merged.filter.stop = s->candidates.filter.stop = stop;
}

int tablet_scan_next(struct tablet_scan *s, uint32_t max, struct vector *out,
                     struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    struct stream *m = &s->merged;
    int err = 0;

    if (s->condition == NULL) {
        err = tablet_cursor_next(m->cursor, max, out, versions, rows, msg);
        s->at_end = err == 0 && (*rows == 0 || tablet_cursor_is_done(m->cursor));
        return err;
    }
    for (uint32_t i = 0; i < s->request.column_count; i++)
        vector_recycle(&out[i]);
    if (versions != NULL)
        vector_clear(versions);
    s->call_rows = s->call_bytes = 0;
    const uint64_t bytes_max = merge_batch_bytes(s->request.sibling_count);
    uint64_t bytes = 0;
    for (*rows = 0; err == 0 && *rows < max;) {
        uint32_t count = MIN(m->selected_count - m->taken, max - *rows);

        if (count == 0 && (s->at_end || must_return(s) || bytes >= bytes_max))
            break;
        if (count == 0) {
            err = read_matches(s, max, versions != NULL, msg);
            continue;
        }
        bytes = 0;
        for (uint32_t i = 0; i < s->request.column_count && err == 0; i++) {
            err = vector_gather(&out[i], &m->vectors[i], m->selected + m->taken, count);
            bytes += out[i].bytes_len;
        }
        if (versions != NULL && err == 0)
            err = vector_gather(versions, &m->vectors[m->column_count], m->selected + m->taken,
                                count);
        m->taken += count;
        *rows += count;
    }
    return err;
}

bool tablet_scan_is_done(const struct tablet_scan *s)
{
    return s->at_end && s->merged.taken == s->merged.selected_count;
}

void tablet_scan_position(const struct tablet_scan *s, struct buf *out)
{
    bool within_batch = s->merged.taken < s->merged.selected_count;

    if (s->condition != NULL)
        buf_append_u32le(out, within_batch ? s->merged.taken : s->to_skip);
    if (within_batch)
        buf_append(out, s->batch_position.data, s->batch_position.len);
    else
        tablet_cursor_position(s->merged.cursor, out);
}

struct column_type tablet_scan_type(const struct tablet_scan *s, uint32_t column)
{
    return tablet_cursor_type(s->merged.cursor, column);
}

void tablet_scan_take_stats(struct tablet_scan *s, struct read_stats *stats)
{
    /* Both cursors skip the same blocks by key. */
    const struct read_stats total = {
        .blocks_read = s->merged.filter.read + s->candidates.filter.read,
        .blocks_skipped = MAX(s->merged.filter.skipped, s->candidates.filter.skipped),
        .rows_examined = s->rows_examined,
        .rows_skipped = s->rows_skipped};

    stats->blocks_read += total.blocks_read - s->reported.blocks_read;
    stats->blocks_skipped += total.blocks_skipped - s->reported.blocks_skipped;
    stats->rows_examined += total.rows_examined - s->reported.rows_examined;
    stats->rows_skipped += total.rows_skipped - s->reported.rows_skipped;
    s->reported = total;
}

/* ---- Opening and closing ---- */

static int bind_condition(struct tablet_scan *s, struct store *store, const struct sql_node *where,
                          struct tg_errmsg *msg)
{
    const struct read_condition *condition = &s->request.condition;
    const struct schema *schema = &s->request.schema;
    const struct expr_env env = {.zone = &s->zone, .now_us = condition->now_us};

    if (condition->time_zone[0] != '\0' && time_zone_open(condition->time_zone, &s->zone) != 0)
        return tg_fail(msg, TG_IO, "could not read time zone '%s'; install tzdata",
                       condition->time_zone);
    schema_program_open(&s->program, schema, &env);
    if (condition->refuses_losses)
        expr_program_refuse_losses(s->program.program, true);
    int err = 0;
    s->condition =
        expr_bind_predicate(s->program.program, where, schema_program_resolve, &s->program);
    if ((err = expr_program_error(s->program.program, msg)) != 0)
        return err;
    /* A delete has only a key, and the row that it removes may have matched. */
    for (uint32_t i = schema->key_count; i < schema->column_count; i++)
        if (s->program.inputs[i] != NULL && s->request.include_deleted &&
            schema->key_model != KEY_DUPLICATE)
            s->all_deletes = true;
    return scan_plan_open(&s->plan, store, &s->request, s->all_deletes ? NULL : where, &env);
}

static int open_with_condition(struct tablet_scan *s, struct store *store,
                               struct tablet_set *tablets, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &s->request;
    struct sql_tree where;
    struct cursor in;

    cursor_init(&in, r->position.data, r->position.len);
    if (r->position.len > 0) {
        s->to_skip = cursor_u32le(&in);
        buf_append(&s->batch_position, in.data + in.at, cursor_left(&in));
    }
    if (in.err != 0 || r->mode != READ_TABLET_ROWS)
        return tg_fail(msg, TG_INVALID, "invalid mode or position for a read with a condition");
    int err = sql_parse_expression(r->condition.where, NULL, &where, msg);
    if (err == 0)
        err = s->batch_position.err != 0 ? TG_NOMEM : bind_condition(s, store, where.root, msg);
    sql_tree_close(&where);
    if (err == 0)
        err = open_stream(s, &s->merged, tablets, msg);
    /* Without an index, candidates still save decoding the other columns. */
    const bool narrows =
        s->plan.column_probe_count > 0 && s->plan.is_wide && r->schema.key_model == KEY_UNIQUE;
    if (err == 0 && (s->plan.probes_values || narrows) && r->schema.key_model != KEY_DUPLICATE &&
        !tablet_cursor_is_single_key(r) &&
        open_stream(s, &s->candidates, tablets, &(struct tg_errmsg){0}) != 0)
        close_stream(&s->candidates);
    return err;
}

int tablet_scan_open(struct store *store, struct tablet_set *tablets,
                     const struct msg_read_tablet *request, struct tablet_scan **scan,
                     struct tg_errmsg *msg)
{
    struct tablet_scan *s = tg_must_malloc(sizeof *s);
    int err;

    *s = (struct tablet_scan){
        .request = *request,
        .merged.filter = {.excludes = excludes_merged, .rejects = rejects_merged, .data = s},
        .candidates.filter = {
            .excludes = excludes_candidates, .rejects = rejects_candidates, .data = s}};
    if (request->condition.where != NULL)
        err = open_with_condition(s, store, tablets, msg);
    else if ((err = scan_plan_open(&s->plan, store, &s->request, NULL, NULL)) == 0)
        err = tablet_cursor_open_filtered(store, tablets, request, &s->merged.filter, false,
                                          &s->merged.cursor, msg);
    if (err == 0 && request->skip_rows > 0 && request->condition.where == NULL)
        err = tablet_cursor_skip_rows(s->merged.cursor, &s->rows_skipped, msg);
    if (err != 0)
        tablet_scan_close(s);
    else
        *scan = s;
    return err;
}

void tablet_scan_close(struct tablet_scan *s)
{
    if (s == NULL)
        return;
    close_stream(&s->merged);
    close_stream(&s->candidates);
    scan_plan_close(&s->plan);
    schema_program_close(&s->program);
    time_zone_close(&s->zone);
    buf_close(&s->key);
    buf_close(&s->batch_position);
    free(s);
}
