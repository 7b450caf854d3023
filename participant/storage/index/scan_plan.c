/* SPDX-License-Identifier: Apache-2.0 */
/* Matches a condition against the key and the indexes. */
#include "participant/storage/index/scan_plan.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/catalog/row_key.h"
#include "common/types/type_widen.h"
#include "common/types/vector_extreme.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/index/block_summary.h"
#include "participant/storage/tablet/tablet_cursor.h"

enum { WIDE_FACTOR = 3, TRIAL_BLOCKS = 8 /* that are decoded before that has to pay */ };

static void narrow(struct msg_read_tablet *request, const struct value_ranges *keys)
{
    const struct buf *from = &keys->bounds[0], *to = &keys->bounds[keys->count - 1];

    if (slice_compare(buf_slice(from), buf_slice(&request->from)) > 0)
        request->from = *from;
    if (request->to.len == 0 || slice_compare(buf_slice(to), buf_slice(&request->to)) < 0)
        request->to = *to;
}

/* Takes over the ranges. */
static void add_probe(struct scan_plan *plan, const struct index_def *index,
                      const struct schema *schema, struct value_ranges *ranges)
{
    struct index_probe probe = {index_fingerprint(index, schema), *ranges, true};

    for (uint32_t i = 0; i < index->column_count; i++)
        probe.on_key &= schema->columns[schema_find_id(schema, index->columns[i])].is_key;
    plan->probes[plan->probe_count++] = probe;
    plan->probes_values |= !probe.on_key;
    *ranges = (struct value_ranges){0};
}

/* The values of a RECORD index are the keys. */
static int plan_get(struct scan_plan *plan, const struct msg_read_tablet *request)
{
    const struct index_list *indexes = &request->condition.indexes;

    for (uint32_t i = 0; i < indexes->count; i++) {
        const struct index_def *index = &indexes->list[i];

        if (index->method != INDEX_RECORD || index->column_count != request->schema.key_count ||
            !index_applies(index, &request->schema))
            continue;
        struct buf *bounds = tg_must_calloc(2, sizeof *bounds);
        buf_append(&bounds[0], request->from.data, request->from.len);
        buf_append(&bounds[1], request->to.data, request->to.len);
        add_probe(plan, index, &request->schema,
                  &(struct value_ranges){.count = 2, .bounds = bounds, .are_points = true});
        return bounds[0].err != 0 ? bounds[0].err : bounds[1].err;
    }
    return 0;
}

/* Only for a condition that cannot fail, so that skipping a row hides no error. */
static int plan_columns(struct scan_plan *plan, const struct msg_read_tablet *request,
                        struct schema_program *p, const struct expr *condition)
{
    int err = 0;

    if (!expr_is_plain_condition(condition) || tablet_cursor_is_single_key(request))
        return 0;
    plan->is_wide = request->column_count >= WIDE_FACTOR * p->id_count;
    /* The metadata of a rowset has the range of the first key column. */
    for (uint32_t i = p->schema->key_count > 0; i < p->schema->column_count && err == 0; i++) {
        if (p->inputs[i] == NULL || plan->column_probe_count == COLUMN_PROBES_MAX)
            continue;
        struct column_probe probe = {.column = &p->schema->columns[i]};

        err = expr_ranges(condition, &p->inputs[i], 1, &probe.ranges);
        if (err == 0 && !probe.ranges.is_all)
            plan->column_probes[plan->column_probe_count++] = probe;
        else
            value_ranges_close(&probe.ranges);
    }
    return err;
}

static int plan_condition(struct scan_plan *plan, struct msg_read_tablet *request,
                          struct schema_program *p, const struct sql_node *where)
{
    const struct index_list *indexes = &request->condition.indexes;
    const struct expr *condition =
        expr_bind_predicate(p->program, where, schema_program_resolve, p);
    int err = plan_columns(plan, request, p, condition);

    if (err == 0)
        err = schema_program_ranges(p, condition, NULL, p->schema->key_count, &plan->keys);
    plan->has_keys = err == 0 && !plan->keys.is_all;
    if (plan->has_keys && plan->keys.count > 0)
        narrow(request, &plan->keys);
    for (uint32_t i = 0; i < indexes->count && err == 0; i++) {
        const struct index_def *index = &indexes->list[i];
        struct expr *terms[INDEX_TERMS_MAX];
        struct value_ranges ranges;

        if (!index_applies(index, p->schema))
            continue;
        /* A change of types can make an index invalid. Without terms, all values match. */
        uint32_t count = schema_program_bind_index(p, index, terms);
        err = expr_ranges(condition, terms, count, &ranges);
        if (err == 0 && !ranges.is_all)
            add_probe(plan, index, p->schema, &ranges);
        value_ranges_close(&ranges);
    }
    return err;
}

int scan_plan_open(struct scan_plan *plan, struct store *store, struct msg_read_tablet *request,
                   const struct sql_node *where, const struct expr_env *env)
{
    uint32_t indexes = request->condition.indexes.count;
    struct schema_program program = {0};
    int err = 0;

    *plan = (struct scan_plan){.store = store};
    if (indexes > 0)
        plan->probes = tg_must_calloc(indexes + 1, sizeof *plan->probes);
    if (indexes > 0 && tablet_cursor_is_single_key(request))
        err = plan_get(plan, request);
    if (err == 0 && where != NULL) {
        schema_program_open(&program, &request->schema, env);
        err = plan_condition(plan, request, &program, where);
    }
    schema_program_close(&program);
    return err;
}

void scan_plan_close(struct scan_plan *plan)
{
    for (uint32_t i = 0; i < plan->probe_count; i++)
        value_ranges_close(&plan->probes[i].ranges);
    free(plan->probes);
    for (uint32_t i = 0; i < plan->column_probe_count; i++)
        value_ranges_close(&plan->column_probes[i].ranges);
    value_ranges_close(&plan->keys);
    buf_close(&plan->summary);
}

bool scan_plan_excludes(struct scan_plan *plan, const struct rowset_meta *meta, uint32_t block,
                        bool by_values)
{
    struct block_summary summary = {.min = meta->blocks[block].first_key,
                                    .max = meta->blocks[block].last_key};

    if (plan->has_keys && block_summary_excludes(&summary, &plan->keys))
        return true;
    for (uint32_t i = 0; i < plan->probe_count; i++) {
        const struct index_probe *probe = &plan->probes[i];
        const struct summary_group group = summary_group_of(probe->fingerprint, meta);

        if ((probe->on_key || by_values) &&
            summary_store_get(plan->store, &group, meta->blocks_before + block, &plan->summary) &&
            block_summary_decode(buf_slice(&plan->summary), &summary) &&
            block_summary_excludes(&summary, &probe->ranges))
            return true;
    }
    return false;
}

/* ---- Blocks that have been read ---- */

/* Whether no value from row `least` to row `greatest` of `values` can match, nor NULL if the column has one. */
static bool excludes_span(struct scan_plan *plan, const struct column_probe *probe,
                          const struct block_column *stored, const struct vector *values,
                          uint32_t least, uint32_t greatest)
{
    struct buf *keys = &plan->summary;

    buf_clear(keys);
    row_key_encode(&values, 1, least, keys);
    const size_t split = keys->len;
    row_key_encode(&values, 1, greatest, keys);
    if (keys->err != 0)
        return false;
    const struct block_summary summary = {.has_null = (stored->flags & BLOCK_HAS_NULLS) != 0,
                                          .min = slice_of(keys->data, split),
                                          .max = slice_of(keys->data + split, keys->len - split)};
    return block_summary_excludes(&summary, &probe->ranges);
}

/* A block records no range of text, or of negative floats. Decoding the column is wasted if the block is then
 * needed, so it must save other columns, and succeed for at least half of the blocks. */
static bool rejects_decoded(struct scan_plan *plan, struct column_probe *probe,
                            const struct block *block, uint32_t index,
                            const struct block_column *stored, struct block_decoder *decoder)
{
    struct vector values;
    bool rejects = false;

    if (!plan->is_wide || type_is_document(stored->type) ||
        probe->decoded > TRIAL_BLOCKS + 2 * probe->rejected)
        return false;
    vector_init(&values, stored->type);
    /* The cursor reports any error when it decodes the column. */
    if (block_decode_column(decoder, block, index, &values, &(struct tg_errmsg){0}) == 0) {
        const uint32_t least = vector_extreme(&values, 0, values.rows, false);

        rejects =
            least < values.rows && excludes_span(plan, probe, stored, &values, least,
                                                 vector_extreme(&values, 0, values.rows, true));
    }
    vector_close(&values);
    probe->decoded++;
    probe->rejected += rejects;
    return rejects;
}

static bool probe_rejects(struct scan_plan *plan, struct column_probe *probe,
                          const struct block *block, struct block_decoder *decoder)
{
    const int index = block_find(block, probe->column->id);
    struct block_column stored;
    union type_value min, max;
    _Alignas(union type_value) uint8_t both[2 * sizeof min];

    if (index < 0)
        return false;
    block_column_at(block, (uint32_t)index, &stored);
    if (!type_equal(stored.type, probe->column->type) || (stored.flags & BLOCK_ALL_NULL) != 0)
        return false;
    if (!block_column_range(block, (uint32_t)index, &min, &max))
        return rejects_decoded(plan, probe, block, (uint32_t)index, &stored, decoder);
    const struct vector span = {
        .type = stored.type, .width = (uint8_t)type_width(stored.type), .rows = 2, .fixed = both};

    memcpy(both, &min, span.width);
    memcpy(both + span.width, &max, span.width);
    return excludes_span(plan, probe, &stored, &span, 0, 1);
}

bool scan_plan_rejects(struct scan_plan *plan, const struct block *block,
                       struct block_decoder *decoder)
{
    for (uint32_t i = 0; i < plan->column_probe_count; i++)
        if (probe_rejects(plan, &plan->column_probes[i], block, decoder))
            return true;
    return false;
}
