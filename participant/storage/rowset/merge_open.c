/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a merge cursor: chooses its columns, opens its runs and moves them to a position. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/memory_account.h"
#include "common/base/search.h"
#include "common/catalog/row_key.h"
#include "common/codec/msgpack.h"
#include "common/types/type_widen.h"
#include "participant/storage/rowset/merge_internal.h"

enum { POSITION_FIELDS = 3 };
/* Memory limit for the rowset metadata of one merge. */
#define MERGE_META_BYTES_MAX ((uint64_t)1 << 30)
enum { MERGE_READ_AHEAD_BYTES = 64 * 1024 * 1024 }; /* shared by the runs of one merge */
/* A merge holds whole blocks up to this size or this fraction of its memory budget, whichever is
 * less, and as much again in excerpts, or at most twice that fraction. */
enum { MERGE_BLOCK_BYTES = 1024 * 1024 * 1024, MERGE_BUDGET_SHARE = 8 };
enum { BATCH_COPIES = 4 }; /* on its way to the client; batches get that fraction too */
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

static bool prefixes_are_exact(const struct run_plan *plan)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < plan->key_count; i++) {
        if (type_is_bytes(plan->columns[i].type))
            return false;
        bytes += 1 + (size_t)type_width(plan->columns[i].type);
    }
    return bytes <= sizeof(uint64_t) + (plan->key_count == 1);
}

/* Fixed-width keys are stored as signed integers; see type_can_be_key. */
static uint32_t integer_prefix_bytes(const struct run_plan *plan)
{
    uint32_t width = plan->key_count > 0 ? type_width(plan->columns[0].type) : 0;

    return width == 8 || (width == 4 && plan->key_count == 1) ? width : 0;
}

/* Runs hold sums that their column's type may not. The merge must not lose their digits. */
static int plan_sum(struct merge_cursor *c, uint32_t output, const struct schema_column *column)
{
    if (c->sums == NULL)
        c->sums = tg_must_calloc(c->options.column_count, sizeof *c->sums);
    struct merge_sum *sum = &c->sums[c->sum_count++];
    struct run_column *planned = &c->columns[c->wanted[output]];

    *sum = (struct merge_sum){.output = output,
                              .column = column,
                              .wide = {.type = column->type, .has_initial = column->has_initial}};
    vector_init(&sum->values, type_of_sum(column->type));
    buf_append(&sum->wide.initial, column->initial.data, column->initial.len);
    planned->type = sum->values.type;
    planned->initial = column->has_initial ? &sum->wide.initial : NULL;
    return sum->wide.initial.err != 0 ? TG_NOMEM : schema_widen_column(&sum->wide, planned->type);
}

static void plan_reshaping(struct merge_cursor *c, uint32_t output,
                           const struct schema_column *column)
{
    if (c->reshaped == NULL)
        c->reshaped = tg_must_calloc(c->options.column_count, sizeof *c->reshaped);
    c->reshaped[c->reshaped_count++] = (struct merge_reshaped){output, column};
}

static int plan_columns(struct merge_cursor *c, struct tg_errmsg *msg)
{
    const struct schema *schema = c->options.schema;
    uint32_t stored = schema_stored_count(schema);
    bool keys = c->options.merge || c->options.from.len > 0 || c->options.to.len > 0;

    c->columns = tg_must_calloc(stored + 1, sizeof *c->columns);
    c->wanted = tg_must_calloc(c->options.column_count + 1, sizeof *c->wanted);
    for (uint32_t i = 0; keys && i < schema->key_count; i++)
        add_column(c, schema_stored_id(schema, i), schema_stored_type(schema, i));
    c->plan.key_count = keys ? schema->key_count : 0;
    for (uint32_t i = 0; i < c->options.column_count; i++) {
        uint32_t at = 0;

        if (c->options.columns[i] == COLUMN_ID_RULES) {
            c->wanted[i] =
                add_column(c, COLUMN_ID_RULES, (struct column_type){.kind = TYPE_STRING});
            continue;
        }
        while (at < stored && schema_stored_id(schema, at) != c->options.columns[i])
            at++;
        if (at == stored)
            return tg_fail(msg, TG_INVALID, "the table has no stored column %u",
                           c->options.columns[i]);
        c->wanted[i] = add_column(c, c->options.columns[i], schema_stored_type(schema, at));
        if (at < schema->column_count && schema->columns[at].has_initial)
            c->columns[c->wanted[i]].initial = &schema->columns[at].initial;
        if (at < schema->column_count && schema->columns[at].is_reshaped)
            c->options.defers_nested = false; /* reshaping needs the values */
        if (at < schema->column_count && schema->columns[at].tree != NULL &&
            (schema->columns[at].is_reshaped || !c->options.keeps_text))
            plan_reshaping(c, i, &schema->columns[at]);
        if (c->options.merge && at < schema->column_count && schema->columns[at].rule == RULE_SUM &&
            type_is_exact_number(schema->columns[at].type) &&
            plan_sum(c, i, &schema->columns[at]) != 0)
            return TG_NOMEM;
    }
    c->delete_sign = -1;
    if (c->options.newest_wins && schema->key_model != KEY_DUPLICATE) {
        uint32_t before = c->plan.column_count;

        c->delete_sign = (int)add_column(c, COLUMN_ID_DELETE_SIGN,
                                         schema_stored_type(schema, schema->column_count));
        c->columns[c->delete_sign].with_keys = true;
        c->columns[c->delete_sign].only_if_deletes = c->plan.column_count > before;
    }
    c->plan.columns = c->columns;
    c->plan.version = c->options.version;
    c->plan.version_after = c->options.version_after;
    c->plan.hidden = c->options.hidden;
    c->plan.has_ordinals = schema->key_model == KEY_DUPLICATE;
    c->plan.part_failed = c->options.part_failed;
    c->plan.filter = c->options.filter;
    c->exact_prefixes = prefixes_are_exact(&c->plan);
    c->integer_prefix_bytes = integer_prefix_bytes(&c->plan);
    return 0;
}

/* Adds the columns that apply_row needs. No block is loaded yet. */
static int plan_image(struct merge_cursor *c, bool has_row_rules)
{
    const struct schema *schema = c->options.schema;
    int sequence = schema_find_sequence(schema);

    if (schema->key_model == KEY_DUPLICATE)
        return TG_INVALID;
    if (sequence >= 0)
        add_column(c, schema->columns[sequence].id, schema->columns[sequence].type);
    c->image.delete_sign =
        add_column(c, COLUMN_ID_DELETE_SIGN, schema_stored_type(schema, schema->column_count));
    c->columns[c->image.delete_sign].only_if_deletes = false;
    c->image.values = tg_must_calloc(c->plan.column_count, sizeof *c->image.values);
    c->loaded = tg_must_calloc(c->plan.column_count, sizeof *c->loaded);
    c->image.column_count = c->plan.column_count;
    for (uint32_t i = 0; i < c->image.column_count; i++)
        vector_init(&c->image.values[i], c->columns[i].type);
    c->row_rules = has_row_rules ? (int)add_column(c, COLUMN_ID_RULES,
                                                   (struct column_type){.kind = TYPE_STRING})
                                 : -1;
    return 0;
}

/* ---- runs ---- */

static uint32_t segment_end(const struct rowset_meta *meta, uint32_t begin)
{
    uint32_t end;

    /* A run has one segment, and a search would miss the CPU's cache at each step. */
    if (meta->blocks[meta->block_count - 1].segment == meta->blocks[begin].segment)
        return meta->block_count;
    BINARY_SEARCH(end, meta->block_count, meta->blocks[end].segment <= meta->blocks[begin].segment);
    return end;
}

/* The index of an input among the rowsets of its version. */
static uint32_t load_of(const struct merge_cursor *c, uint32_t input)
{
    uint32_t first = input;

    while (first > 0 && c->inputs[first - 1].version == c->inputs[input].version &&
           !is_run_part(c->inputs[first - 1].rowset))
        first--;
    return input - first;
}

int merge_open_reader(struct merge_cursor *c, uint32_t input, struct rowset_reader *reader,
                      struct tg_errmsg *msg)
{
    const struct merge_input in = c->inputs[input];
    int err = is_run_part(in.rowset) && c->to.len > 0
                  ? rowset_reader_open_range(c->store, c->tablet, in.rowset, c->plan.from,
                                             c->plan.to, reader)
                  : rowset_reader_open_version(c->store, c->tablet, in.version, in.rowset, reader);

    if (err != 0 && is_run_part(c->inputs[input].rowset) && c->plan.part_failed != NULL)
        *c->plan.part_failed = true;
    return err == 0 ? 0
                    : tg_fail(msg, err, "could not read tablet %lu, rowset %lu: %s", c->tablet,
                              c->inputs[input].rowset, tg_strerror(err));
}

static int open_readers(struct merge_cursor *c, uint32_t *runs, struct tg_errmsg *msg)
{
    uint64_t bytes = 0;

    *runs = 0;
    while (c->reader_count < c->input_count) {
        int err = merge_open_reader(c, c->reader_count, &c->readers[c->reader_count], msg);

        if (err != 0)
            return err;
        const struct rowset_meta *meta = c->readers[c->reader_count++].meta;
        for (uint32_t at = 0; at < meta->block_count; at = segment_end(meta, at))
            ++*runs;
        bytes += META_BYTES + meta->block_count * (uint64_t)BLOCK_REF_BYTES +
                 (meta->bytes <= SMALL_ROWSET_BYTES ? meta->bytes : 0);
        if (c->input_count > MERGE_RUNS_MAX || *runs > MERGE_RUNS_MAX ||
            bytes > MERGE_META_BYTES_MAX)
            return tg_fail(msg, TG_BUSY, "tablet %lu has too many rowsets or segments to merge; %s",
                           c->tablet,
                           c->options.schema->key_model == KEY_DUPLICATE
                               ? "run `tidegate recluster`; until then, use _scan without order=key"
                               : "retry after compaction");
    }
    return 0;
}

static int open_runs(struct merge_cursor *c, struct tg_errmsg *msg)
{
    uint32_t total;
    bool has_rules = false, has_row_rules = false;
    int err = open_readers(c, &total, msg);

    if (err != 0)
        return err;
    const uint64_t limit = memory_account_limit(memory_account_current());
    c->plan.whole_bytes = MIN(limit / MERGE_BUDGET_SHARE, KNOB(MERGE_BLOCK_BYTES));
    c->plan.excerpt_bytes = 1 + c->plan.whole_bytes / MAX(total, 1);
    c->plan.excerpt_bytes_max = 2 * (limit / MERGE_BUDGET_SHARE) / MAX(total, 1);
    c->runs = calloc((size_t)total + 1, sizeof *c->runs);
    c->prefixes = calloc((size_t)total + 1, sizeof *c->prefixes);
    c->heap = calloc((size_t)total + 1, sizeof *c->heap);
    if (c->runs == NULL || c->prefixes == NULL || c->heap == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; i < c->reader_count; i++) {
        const struct rowset_meta *meta = c->readers[i].meta;

        for (uint32_t begin = 0; begin < meta->block_count;) {
            uint32_t end = segment_end(meta, begin);

            run_cursor_open(&c->runs[c->run_count], &c->readers[i], &c->plan, c->inputs[i].version,
                            load_of(c, i), begin, end);
            c->runs[c->run_count++].ahead.window_max =
                MIN(MERGE_READ_AHEAD_BYTES / total, READ_AHEAD_BYTES);
            begin = end;
        }
        has_rules = has_rules || meta->rules.len > 0;
        has_row_rules =
            has_row_rules ||
            (meta->rules.len > 0 && memchr(meta->rules.data, RULE_BY_ROW, meta->rules.len) != NULL);
        if (i + c->options.previous_count < c->reader_count)
            c->merged_count = c->run_count;
    }
    has_rules = has_rules && !c->options.raw;
    c->newest_first = c->options.newest_wins && !has_rules;
    return has_rules ? plan_image(c, has_row_rules) : 0;
}

int merge_open_segment(struct merge_cursor *c, uint32_t block, struct tg_errmsg *msg)
{
    if (c->reader_count == 0) {
        int err = merge_open_reader(c, c->input, &c->readers[0], msg);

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
    /* Segments are short, so the sequence of reads continues through them. */
    struct read_ahead ahead = c->runs[0].ahead;
    ahead.end = c->plan.from.len + c->plan.to.len == 0 ? meta->bytes : 0;
    run_cursor_open(&c->runs[0], &c->readers[0], &c->plan, c->inputs[c->input].version,
                    load_of(c, c->input), begin, end);
    c->runs[0].ahead = ahead;
    c->run_count = 1;
    return 0;
}

void merge_close_segment(struct merge_cursor *c)
{
    if (c->run_count > 0)
        run_cursor_close(&c->runs[0]);
    c->run_count = 0;
}

/* ---- positions ----
 *
 * [key, version, ordinal]: all rows before it were returned. With newest_wins, the whole key is
 * finished and the numbers are 0. In sequential mode the key is empty. */

struct position {
    struct slice key;
    version_t version;
    uint64_t ordinal;
    uint32_t load, block, row; /* the ordinal's fields */
};

static int parse_position(struct slice bytes, struct position *at)
{
    struct cursor in;

    cursor_init(&in, bytes.data, bytes.len);
    mp_expect_array(&in, POSITION_FIELDS);
    at->key = mp_read_bin(&in, ROW_KEY_BYTES_MAX);
    at->version = mp_read_uint(&in);
    at->ordinal = mp_read_uint(&in);
    at->load = (uint32_t)(at->ordinal >> ORDINAL_LOAD_SHIFT);
    at->block = (uint32_t)(at->ordinal >> ORDINAL_BLOCK_SHIFT) % ROWSET_BLOCKS_MAX;
    at->row = (uint32_t)at->ordinal % (1u << ORDINAL_BLOCK_SHIFT);
    return cursor_finish(&in);
}

bool merge_position_is_merged(struct slice position)
{
    struct position at;

    return parse_position(position, &at) == 0 && at.key.len > 0;
}

version_t merge_position_version(struct slice position)
{
    struct position at;

    return parse_position(position, &at) == 0 ? at.version : 0;
}

uint64_t merge_position_ordinal(struct slice position)
{
    struct position at;

    return parse_position(position, &at) == 0 ? at.ordinal : 0;
}

static void encode_position(struct slice key, version_t version, uint64_t ordinal, struct buf *out)
{
    mp_array(out, POSITION_FIELDS);
    mp_bin(out, key.data, key.len);
    mp_uint(out, version);
    mp_uint(out, ordinal);
}

void merge_position_encode(version_t version, uint64_t ordinal, struct buf *out)
{
    encode_position(slice_of(NULL, 0), version, ordinal, out);
}

/* Whether a segment of a load rowset precedes (< 0), contains (0) or follows the position. */
static int compare_segment(const struct run_cursor *run, const struct position *at)
{
    if (run->version != at->version)
        return run->version < at->version ? -1 : 1;
    if (run->load != at->load)
        return run->load < at->load ? -1 : 1;
    return run->block_end <= at->block ? -1 : run->block_begin > at->block;
}

static int seek_merged(struct merge_cursor *c, const struct position *at)
{
    if (slice_compare(at->key, c->plan.from) < 0)
        return TG_CORRUPT;
    /* Appending a zero byte gives the key's immediate successor. */
    buf_append(&c->after, at->key.data, at->key.len);
    buf_append_u8(&c->after, 0);
    if (c->options.only_keys != NULL)
        buf_append(&c->floor, at->key.data, at->key.len);
    int err = c->after.err != 0 ? c->after.err : c->floor.err;
    c->plan.resume_end = slice_of(c->after.data, c->after.len);
    c->plan.resume_version = at->version;
    c->plan.resume_ordinal = at->ordinal;
    for (uint32_t i = 0; i < c->run_count && err == 0; i++) {
        struct run_cursor *run = &c->runs[i];
        int order = c->options.newest_wins ? -1 : run->is_part ? 1 : compare_segment(run, at);

        run->from = order < 0 ? c->plan.resume_end : slice_of(c->after.data, at->key.len);
        if (order == 0)
            err = run_cursor_seek(run, at->block, at->row);
    }
    return err;
}

static int seek_sequential(struct merge_cursor *c, const struct position *at, struct tg_errmsg *msg)
{
    while (c->input < c->input_count && c->inputs[c->input].version < at->version)
        c->input++;
    c->input += at->load;
    if (c->input >= c->input_count || c->inputs[c->input].version != at->version)
        return TG_CORRUPT;
    int err = merge_open_segment(c, at->block, msg);
    return err != 0 ? err : run_cursor_seek(&c->runs[0], at->block, at->row);
}

static int seek(struct merge_cursor *c, struct slice position, struct tg_errmsg *msg)
{
    struct position at;

    if (position.len == 0)
        return 0;
    buf_append(&c->opened_at, position.data, position.len);
    if (parse_position(position, &at) != 0 || (at.key.len > 0) != c->options.merge)
        return tg_fail(msg, TG_CORRUPT, "malformed resume position");
    int err = c->options.merge ? seek_merged(c, &at) : seek_sequential(c, &at, msg);
    if (err == TG_CORRUPT)
        tg_fail(msg, err, "the resume position does not belong to this tablet");
    return err != 0 ? err : c->opened_at.err;
}

void merge_cursor_position(const struct merge_cursor *c, struct buf *out)
{
    if (!c->has_last) {
        buf_append(out, c->opened_at.data, c->opened_at.len);
        return;
    }
    encode_position(buf_slice(&c->last_key), c->options.newest_wins ? 0 : c->last_version,
                    c->options.newest_wins ? 0 : c->last_ordinal + 1, out);
}

/* ---- opening and closing ---- */

uint64_t merge_batch_bytes(uint32_t sibling_count)
{
    const uint64_t all = memory_account_limit(memory_account_current()) / MERGE_BUDGET_SHARE;

    return MIN(1 + all / MAX(1 + (uint64_t)sibling_count, BATCH_COPIES), MERGE_BATCH_BYTES);
}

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
    c->a_keys = tg_must_calloc(options->schema->key_count + 1, sizeof *c->a_keys);
    c->b_keys = tg_must_calloc(options->schema->key_count + 1, sizeof *c->b_keys);
    if (c->from.err != 0 || c->to.err != 0 || c->inputs == NULL || c->readers == NULL)
        return TG_NOMEM;
    if (!options->merge)
        c->runs = tg_must_calloc(1, sizeof *c->runs);
    c->input_count = input_count;
    for (uint32_t i = 0; i < input_count; i++) {
        TG_CHECK(options->merge || i == 0 || inputs[i - 1].version <= inputs[i].version);
        c->inputs[i] = inputs[i];
    }
    return 0;
}

/* The table of modes in merge_cursor.h. */
static void assert_valid_options(const struct merge_options *o, uint32_t input_count)
{
    bool returns_all_images = o->merge && !o->newest_wins && !o->raw;

    TG_CHECK(!o->newest_wins || (o->merge && !o->raw));
    TG_CHECK(returns_all_images || (o->previous_count == 0 && o->ignored == NULL));
    TG_CHECK(o->ordinals == NULL || (!o->newest_wins && !o->raw));
    TG_CHECK(o->version_after == 0 || o->version_after < o->version);
    TG_CHECK(o->previous_count <= input_count);
    TG_CHECK(!o->single_key || o->from.len > 0);
    TG_CHECK(o->only_keys == NULL || o->only_keys->options.merge);
}

int merge_cursor_open(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                      uint32_t input_count, const struct merge_options *options,
                      struct slice position, struct merge_cursor **cursor, struct tg_errmsg *msg)
{
    assert_valid_options(options, input_count);
    struct merge_cursor *c = tg_must_calloc(1, sizeof *c);

    c->store = store;
    c->tablet = tablet;
    c->options = *options;
    c->batch_bytes_max = merge_batch_bytes(options->sibling_count);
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
    for (uint32_t i = 0; i < c->image.column_count; i++)
        vector_close(&c->image.values[i]);
    for (uint32_t i = 0; i < c->sum_count; i++) {
        vector_close(&c->sums[i].values);
        buf_close(&c->sums[i].wide.initial);
    }
    free(c->sums);
    free(c->reshaped);
    free(c->image.values);
    free(c->loaded);
    buf_close(&c->image_key);
    buf_close(&c->scratch);
    block_decoder_close(c->decoder);
    buf_close(&c->from);
    buf_close(&c->to);
    buf_close(&c->after);
    buf_close(&c->floor);
    buf_close(&c->skip_key);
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
    for (uint32_t i = 0; i < c->sum_count; i++)
        if (c->sums[i].output == column)
            return c->sums[i].column->type;
    return c->columns[c->wanted[column]].type;
}
