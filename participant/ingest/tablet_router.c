/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes a batch, counting-sorts its row numbers by bucket, then gathers each tablet's columns. */
#include "participant/ingest/tablet_router.h"

#include <stdlib.h>
#include <string.h>

#include "common/model/row_key.h"

int tablet_router_init(struct tablet_router *router, const struct msg_txn_begin_reply *plan,
                       tablet_router_emit *emit, void *ctx)
{
    struct tablet_router *r = router;

    *r = (struct tablet_router){.plan = plan, .emit = emit, .ctx = ctx};
    r->distribution = calloc((size_t)plan->distribution_count + 1, sizeof *r->distribution);
    r->scratch = memtable_scratch_open();
    r->encoder = block_encoder_open();
    if (r->distribution == NULL || r->scratch == NULL || r->encoder == NULL)
        return TG_NOMEM;
    return 0;
}

void tablet_router_close(struct tablet_router *router)
{
    struct tablet_router *r = router;

    for (uint32_t i = 0; i < r->touched_count; i++) {
        struct tablet_output *output = r->outputs[r->touched[i]];
        memtable_close(&output->memtable);
        rowset_writer_close(&output->writer);
        free(output);
    }
    free(r->outputs);
    free(r->touched);
    free(r->starts);
    free(r->distribution);
    free(r->hashes);
    free(r->order);
    free(r->buckets);
    memtable_scratch_close(r->scratch);
    block_encoder_close(r->encoder);
    buf_close(&r->content);
    *r = (struct tablet_router){0};
}

static int open_output(struct tablet_router *r, uint32_t bucket)
{
    if (r->touched_count == LOAD_TABLETS_MAX)
        return TG_LIMIT;
    struct tablet_output *output = r->outputs[bucket] = malloc(sizeof *output);
    if (output == NULL)
        return TG_NOMEM;
    r->touched[r->touched_count++] = bucket;
    memtable_init(&output->memtable, &r->plan->schema);
    struct rowset_writer *writer = &output->writer;
    int err = rowset_writer_init(writer, &r->plan->schema);
    writer->meta.tablet = r->plan->tablets[bucket].tablet;
    writer->meta.rowset = r->plan->rowset;
    writer->meta.table = r->plan->table;
    writer->meta.txn = r->plan->txn;
    writer->meta.schema_id = r->plan->schema.id;
    writer->meta.load_no = r->plan->load_no;
    return err;
}

/* Sorts a bucket's memtable and emits it as one segment. */
static int flush(struct tablet_router *r, uint32_t bucket)
{
    struct memtable *memtable = &r->outputs[bucket]->memtable;
    const struct vector *const *columns;
    uint32_t rows;

    if (memtable->rows == 0)
        return 0;
    int err = memtable_sort(memtable, r->scratch, &columns, &rows);
    if (err != 0)
        return err;
    struct rowset_writer *writer = &r->outputs[bucket]->writer;
    uint64_t offset = writer->meta.bytes;
    buf_clear(&r->content);
    err = rowset_writer_segment(writer, r->encoder, columns, rows, &r->content);
    memtable_clear(memtable);
    if (err != 0)
        return err == TG_LIMIT ? TG_TOO_LARGE : err;
    return r->emit(r->ctx, bucket, offset, slice_of(r->content.data, r->content.len));
}

/* Appends rows to a bucket's memtable, flushing whenever it fills up. */
static int append(struct tablet_router *r, uint32_t bucket, const struct vector *columns,
                  const uint32_t *order, uint32_t count)
{
    int err = count > 0 && r->outputs[bucket] == NULL ? open_output(r, bucket) : 0;

    while (err == 0 && count > 0) {
        struct memtable *memtable = &r->outputs[bucket]->memtable;
        uint32_t space = MEMTABLE_ROWS_MAX - memtable->rows;
        uint32_t take = count < space ? count : space;
        /* A NULL order always starts at row 0, so a split batch needs an explicit one. */
        if (order == NULL && take < count) {
            for (uint32_t i = 0; i < count; i++)
                r->order[i] = i;
            order = r->order;
        }
        r->memory -= memtable->memory;
        err = memtable_append(memtable, columns, order, take);
        r->memory += memtable->memory;
        if (err == 0 && memtable->rows == MEMTABLE_ROWS_MAX)
            err = flush(r, bucket);
        count -= take;
        if (order != NULL)
            order += take;
    }
    return err;
}

static int follow_plan(struct tablet_router *r)
{
    size_t count = r->plan->tablet_count;

    if (count == r->bucket_count)
        return 0;
    struct tablet_output **outputs = realloc(r->outputs, count * sizeof(struct tablet_output *));
    if (outputs == NULL)
        return TG_NOMEM;
    r->outputs = outputs;
    while (r->bucket_count < count)
        outputs[r->bucket_count++] = NULL;
    uint32_t *touched = realloc(r->touched, count * sizeof *touched);
    if (touched == NULL)
        return TG_NOMEM;
    r->touched = touched;
    free(r->starts);
    r->starts = malloc((count + 1) * sizeof *r->starts);
    return r->starts != NULL ? 0 : TG_NOMEM;
}

static int reserve(struct tablet_router *r, uint32_t rows)
{
    if (rows <= r->capacity)
        return 0;
    free(r->hashes);
    free(r->order);
    free(r->buckets);
    r->hashes = malloc(rows * sizeof *r->hashes);
    r->order = malloc(rows * sizeof *r->order);
    r->buckets = malloc(rows * sizeof *r->buckets);
    r->capacity = rows;
    if (r->hashes != NULL && r->order != NULL && r->buckets != NULL)
        return 0;
    r->capacity = 0;
    return TG_NOMEM;
}

static void hash_rows(struct tablet_router *r, const struct row_batch *batch)
{
    for (uint32_t i = 0; i < r->plan->distribution_count; i++)
        r->distribution[i] = &batch->columns[r->plan->distribution[i]];
    if (r->plan->distribution_count > 0) {
        row_key_hash(r->distribution, r->plan->distribution_count, 0, batch->rows, r->hashes);
        return;
    }
    /* RANDOM changes buckets once per segment, so that a small load writes one tablet. Multiples of
     * the golden ratio are spread evenly (Knuth, TAOCP 6.4). */
    for (uint32_t i = 0; i < batch->count; i++)
        r->hashes[batch->selected != NULL ? batch->selected[i] : i] =
            (r->plan->rowset + (r->rows + i) / MEMTABLE_ROWS_MAX) * UINT64_C(0x9E3779B97F4A7C15);
}

/* Sorts the selected rows by bucket: bucket b's are order[starts[b] .. starts[b + 1]). */
static void sort_by_bucket(struct tablet_router *r, const struct row_batch *batch,
                           const uint32_t *partitions)
{
    const struct partition *list = r->plan->partitions.list;
    const uint32_t buckets = r->bucket_count;

    hash_rows(r, batch);
    memset(r->starts, 0, ((size_t)buckets + 1) * sizeof *r->starts);
    for (uint32_t i = 0, count = batch->count; i < count; i++) {
        uint32_t row = batch->selected != NULL ? batch->selected[i] : i;
        const struct partition *partition = partitions != NULL ? &list[partitions[row]] : list;
        uint32_t bucket =
            partition->first_tablet + row_key_bucket(r->hashes[row], partition->bucket_count);
        r->buckets[i] = bucket;
        r->starts[bucket + 1]++;
    }
    for (uint32_t b = 0; b < buckets; b++)
        r->starts[b + 1] += r->starts[b];
    /* Placing the rows advances each start to the next bucket's; shift them back afterwards. */
    for (uint32_t i = 0; i < batch->count; i++) {
        uint32_t row = batch->selected != NULL ? batch->selected[i] : i;
        r->order[r->starts[r->buckets[i]]++] = row;
    }
    memmove(r->starts + 1, r->starts, buckets * sizeof *r->starts);
    r->starts[0] = 0;
}

int tablet_router_shrink(struct tablet_router *router, size_t memory_limit)
{
    struct tablet_router *r = router;

    while (r->memory > memory_limit) {
        uint32_t largest = r->touched[0];
        for (uint32_t i = 1; i < r->touched_count; i++)
            if (r->outputs[r->touched[i]]->memtable.memory > r->outputs[largest]->memtable.memory)
                largest = r->touched[i];
        int err = flush(r, largest);
        if (err != 0)
            return err;
        r->memory -= r->outputs[largest]->memtable.memory;
        memtable_close(&r->outputs[largest]->memtable);
    }
    return 0;
}

int tablet_router_add(struct tablet_router *router, const struct row_batch *batch,
                      const uint32_t *partitions, size_t memory_limit)
{
    struct tablet_router *r = router;
    int err = reserve(r, batch->rows);

    if (err == 0)
        err = follow_plan(r);
    if (err != 0 || batch->count == 0)
        return err;
    if (r->plan->tablet_count == 1) {
        err = append(r, 0, batch->columns, batch->selected, batch->count);
    } else {
        sort_by_bucket(r, batch, partitions);
        for (uint32_t b = 0; b < r->plan->tablet_count && err == 0; b++)
            err = append(r, b, batch->columns, r->order + r->starts[b],
                         r->starts[b + 1] - r->starts[b]);
    }
    r->rows += batch->count;
    return err != 0 ? err : tablet_router_shrink(r, memory_limit);
}

int tablet_router_finish(struct tablet_router *router)
{
    struct tablet_router *r = router;
    int err = 0;

    for (uint32_t i = 0; i < r->touched_count && err == 0; i++) {
        uint32_t b = r->touched[i];
        err = flush(r, b);
        r->memory -= r->outputs[b]->memtable.memory;
        memtable_close(&r->outputs[b]->memtable);
    }
    for (uint32_t i = 0; i < r->touched_count && err == 0; i++)
        rowset_writer_finish(&r->outputs[r->touched[i]]->writer);
    return err;
}
