/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes a batch, counting-sorts its row numbers by bucket, then gathers each tablet's columns. */
#include "participant/ingest/tablet_router.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/catalog/row_key.h"
#include "common/proto/feature.h"
#include "common/types/packed_text.h"
#include "participant/storage/store/rowset_store.h"

enum {
    SEGMENT_BYTES_MIN = 2 * 1024 * 1024,
    MEMTABLE_COLUMN_BYTES = 1024,       /* roughly, the least that a memtable takes per column */
    STAGED_BYTES_MAX = 8 * 1024 * 1024, /* one memtable has too few rows to use a higher limit */
    /* A first batch that is held back fits a memtable and cannot exceed LOAD_TABLETS_MAX. */
    FIRST_ROWS_MAX = 4096,
    FIRST_BYTES_MAX = 256 * 1024,
    SHARED_COMPRESSION_MAX = 4, /* what encoding is assumed to achieve at best */
    /* What a rowset of its own at least adds to a pack, and each of its columns. */
    PACKED_ROWSET_BYTES = 32,
    PACKED_COLUMN_BYTES = 2,
    HELPER_BYTES_MIN = 256 * 1024, /* a smaller memtable is not worth a change of threads */
    FLUSH_COPIES = 2               /* a flush holds a memtable and a sorted copy */
};

void tablet_router_init(struct tablet_router *router, const struct msg_txn_begin_reply *plan,
                        tablet_router_emit *emit, void *ctx)
{
    struct tablet_router *r = router;

    *r = (struct tablet_router){
        .plan = plan, .outputs_max = LOAD_TABLETS_MAX, .emit = emit, .ctx = ctx};
    memtable_init(&r->first, &plan->schema);
    memtable_init(&r->staged, &plan->schema);
    r->distribution = tg_must_calloc((size_t)plan->distribution_count + 1, sizeof *r->distribution);
}

static void close_flush(struct tablet_flush *f)
{
    memtable_close(&f->memtable);
    memtable_scratch_close(f->scratch);
    block_encoder_close(f->encoder);
    buf_close(&f->content);
    *f = (struct tablet_flush){0};
}

static void close_helper_flushes(struct tablet_router *r)
{
    for (; r->flush_count > 0; r->flush_count--)
        (void)load_task_wait(&r->flushes[r->first_flush++ % ROUTER_FLUSHES_MAX].task);
    for (uint32_t i = 0; i < ROUTER_FLUSHES_MAX; i++)
        close_flush(&r->flushes[i]);
}

void tablet_router_close(struct tablet_router *router)
{
    struct tablet_router *r = router;

    close_helper_flushes(r);
    close_flush(&r->own);
    memtable_close(&r->first);
    memtable_close(&r->staged);
    memory_free(r->staged_buckets);
    rowset_writer_close(&r->shared_writer);
    for (uint32_t i = 0; i < r->touched_count && r->shared.len == 0; i++) {
        struct tablet_output *output = r->outputs[r->touched[i]];
        memtable_close(&output->memtable);
        rowset_writer_close(&output->writer);
        (void)memory_charge_set(&output->charge, 0);
        free(output);
    }
    buf_close(&r->shared);
    free(r->outputs);
    free(r->touched);
    free(r->starts);
    free(r->distribution);
    free(r->hashes);
    free(r->order);
    free(r->buckets);
    *r = (struct tablet_router){0};
}

/* Short frames cost a little space and time in scans, which is what DUPLICATE tables are mostly read by. */
static enum compression choose_compression(const struct msg_txn_begin_reply *plan)
{
    if (plan->schema.compression != COMPRESSION_UNSET ||
        !level_has(plan->feature_level, FEATURE_COMPRESSION))
        return plan->schema.compression;
    return plan->schema.key_model != KEY_DUPLICATE &&
                   level_has(plan->feature_level, FEATURE_SAFE_DEFAULTS)
               ? COMPRESSION_ZSTD_SHORT
               : COMPRESSION_ZSTD;
}

static int open_writer(const struct tablet_router *r, tablet_id tablet,
                       struct rowset_writer *writer)
{
    int err = rowset_writer_init(writer, &r->plan->schema);

    writer->meta.tablet = tablet;
    writer->meta.rowset = r->plan->rowset;
    writer->meta.table = r->plan->table;
    writer->meta.txn = r->plan->txn;
    writer->meta.schema_id = r->plan->schema.id;
    writer->meta.load_no = r->plan->load_no;
    writer->meta.unless_after = r->unless_after;
    writer->meta.compression = (uint8_t)choose_compression(r->plan);
    /* Rules make reads and flushes look up the previous image of each key. */
    if (r->unless_after != 0 && writer->meta.rules.len == 0)
        buf_append_u8(&writer->meta.rules, RULE_REPLACE);
    return err != 0 ? err : writer->meta.rules.err;
}

/* Charges what an output keeps until the load ends, which grows with each block. */
static int charge_output(struct tablet_output *output)
{
    enum { WRITER_BYTES = 1024 }; /* its digest and keys */
    const struct rowset_meta *meta = &output->writer.meta;
    const size_t bytes = sizeof *output + WRITER_BYTES + meta->columns.len + meta->rules.len +
                         meta->block_capacity * sizeof *meta->blocks + meta->key_bytes.len;

    return memory_charge_set(&output->charge, bytes) ? 0 : TG_NOMEM;
}

static int open_output(struct tablet_router *r, uint32_t bucket)
{
    if (r->touched_count == r->outputs_max)
        return TG_LIMIT;
    struct tablet_output *output = r->outputs[bucket] = tg_must_calloc(1, sizeof *output);
    r->touched[r->touched_count++] = bucket;
    memtable_init(&output->memtable, &r->plan->schema);
    const int err = open_writer(r, r->plan->tablets[bucket].tablet, &output->writer);
    return err != 0 ? err : charge_output(output);
}

/* ---- Flushing ---- */

static int encode_segment(void *data)
{
    struct tablet_flush *f = data;
    const struct vector *const *columns;
    uint32_t rows;

    if (f->scratch == NULL)
        f->scratch = memtable_scratch_open();
    buf_clear(&f->content);
    int err = memtable_sort(&f->memtable, f->scratch, &columns, &rows,
                            f->counts_shared_keys ? &f->shared_keys : NULL);
    if (err != 0)
        return err;
    err = rowset_writer_segment(f->writer, f->encoder, columns, rows, &f->content);
    memtable_clear(&f->memtable);
    return err == TG_LIMIT ? TG_TOO_LARGE : err;
}

static void exchange_memtables(struct tablet_router *r, struct tablet_flush *f)
{
    struct memtable *memtable = &r->outputs[f->bucket]->memtable;
    const struct memtable taken = *memtable;

    if (f->memtable.schema == NULL)
        memtable_init(&f->memtable, taken.schema);
    r->memory = r->memory - taken.memory + f->memtable.memory;
    *memtable = f->memtable;
    f->memtable = taken;
}

static void start_flush(struct tablet_router *r, struct tablet_flush *f, uint32_t bucket,
                        struct thread_pool *helpers)
{
    struct tablet_output *output = r->outputs[bucket];

    if (f->encoder == NULL)
        f->encoder = block_encoder_open();
    f->bucket = bucket;
    f->writer = &output->writer;
    f->offset = output->writer.meta.bytes;
    f->counts_shared_keys = r->counts_shared_keys;
    f->shared_keys = (struct shared_keys){0};
    f->memtable_bytes_max = MAX(f->memtable_bytes_max, output->memtable.memory);
    output->flushing = true;
    exchange_memtables(r, f);
    load_task_start(&f->task, helpers, encode_segment, f);
}

static int complete_flush(struct tablet_router *r, struct tablet_flush *f)
{
    int err = load_task_wait(&f->task);

    r->outputs[f->bucket]->flushing = false;
    shared_keys_add(&r->shared_keys, &f->shared_keys);
    if (err == 0)
        err = charge_output(r->outputs[f->bucket]);
    return err != 0 ? err : r->emit(r->ctx, f->bucket, f->offset, buf_slice(&f->content));
}

static int complete_oldest(struct tablet_router *r)
{
    struct tablet_flush *f = &r->flushes[r->first_flush];

    /* Starting over at 0 avoids filling buffers that are not needed. */
    r->first_flush = --r->flush_count > 0 ? (r->first_flush + 1) % ROUTER_FLUSHES_MAX : 0;
    return complete_flush(r, f);
}

static struct tablet_flush *next_helper_flush(struct tablet_router *r)
{
    return &r->flushes[(r->first_flush + r->flush_count) % ROUTER_FLUSHES_MAX];
}

/* Whether a helper can start on a memtable of this size. The buffers of all flushes, including idle
 * ones, must stay within the memory limit, so fewer large memtables are flushed at once. */
static bool can_start_helper(struct tablet_router *r, size_t memtable_bytes)
{
    const struct tablet_flush *next = next_helper_flush(r);
    size_t bytes = 0;

    for (const struct tablet_flush *f = r->flushes; f < r->flushes + ROUTER_FLUSHES_MAX; f++)
        bytes += MAX(f->memtable_bytes_max, f == next ? memtable_bytes : 0);
    return r->flush_count < ROUTER_FLUSHES_MAX && FLUSH_COPIES * bytes <= r->memory_limit;
}

/* Empties a bucket's memtable into one segment, which is emitted now or by a later call. */
static int flush(struct tablet_router *r, uint32_t bucket)
{
    const struct tablet_output *output = r->outputs[bucket];
    const size_t bytes = output->memtable.memory;
    const bool on_helper = r->helpers != NULL && bytes >= KNOB(HELPER_BYTES_MIN) &&
                           FLUSH_COPIES * bytes <= r->memory_limit;
    int err = 0;

    if (output->memtable.rows == 0)
        return 0;
    while (err == 0 && r->flush_count > 0 &&
           (output->flushing || (on_helper && !can_start_helper(r, bytes))))
        err = complete_oldest(r);
    if (err != 0)
        return err;
    TG_CHECK(!output->flushing);
    if (on_helper) {
        if (!can_start_helper(r, bytes))
            close_helper_flushes(r); /* all are idle, and only hold buffers */
        start_flush(r, next_helper_flush(r), bucket, r->helpers);
        r->flush_count++;
        return 0;
    }
    start_flush(r, &r->own, bucket, NULL);
    exchange_memtables(r, &r->own);
    return complete_flush(r, &r->own);
}

int tablet_router_set_helpers(struct tablet_router *router, struct thread_pool *helpers)
{
    struct tablet_router *r = router;
    int err = 0;

    if (helpers == NULL && r->helpers != NULL) {
        while (err == 0 && r->flush_count > 0)
            err = complete_oldest(r);
        close_helper_flushes(r);
    }
    r->helpers = helpers;
    return err;
}

static int flush_and_free(struct tablet_router *r, uint32_t bucket)
{
    struct memtable *memtable = &r->outputs[bucket]->memtable;
    const int err = flush(r, bucket);

    r->memory -= memtable->memory;
    memtable_close(memtable);
    return err;
}

/* ---- Routing ---- */

/* Moves a memtable into the buffers of the one before it, if it is much smaller and so cheap to copy. Growing new
 * buffers for each tablet would copy every row twice more. */
static int take_emptied_buffers(struct tablet_router *r, struct memtable *memtable)
{
    struct memtable small = *memtable;

    if (r->emptied == NULL || r->emptied->rows > 0 || r->emptied->memory / 4 <= small.memory)
        return 0;
    TG_CHECK(r->emptied != memtable);
    r->memory -= r->emptied->memory;
    *memtable = *r->emptied;
    memtable_init(r->emptied, small.schema);
    const int err = small.rows > 0 ? memtable_append(memtable, small.columns, NULL, small.rows) : 0;

    memtable_close(&small);
    return err;
}

/* Appends rows to a bucket's memtable, flushing whenever it fills up. */
static int append(struct tablet_router *r, uint32_t bucket, const struct vector *columns,
                  const uint32_t *order, uint32_t count)
{
    int err = count > 0 && r->outputs[bucket] == NULL ? open_output(r, bucket) : 0;

    while (err == 0 && count > 0) {
        struct memtable *memtable = &r->outputs[bucket]->memtable;
        uint32_t space = KNOB(MEMTABLE_ROWS_MAX) - memtable->rows;
        uint32_t take = count < space ? count : space;
        /* A NULL order always starts at row 0, so a split batch needs an explicit one. */
        if (order == NULL && take < count) {
            for (uint32_t i = 0; i < count; i++)
                r->order[i] = i;
            order = r->order;
        }
        r->memory -= memtable->memory;
        if ((err = take_emptied_buffers(r, memtable)) == 0)
            err = memtable_append(memtable, columns, order, take);
        r->memory += memtable->memory;
        if (err == 0 && memtable->rows == KNOB(MEMTABLE_ROWS_MAX)) {
            err = flush(r, bucket);
            /* Only RANDOM in one partition is sure to fill the next memtable, and to leave this one. */
            if (r->plan->distribution_count == 0 && r->plan->partitions.count == 1)
                r->emptied = memtable;
        }
        count -= take;
        if (order != NULL)
            order += take;
    }
    return err;
}

static void follow_plan(struct tablet_router *r)
{
    size_t count = r->plan->tablet_count;

    if (count == r->bucket_count)
        return;
    struct tablet_output **outputs =
        tg_must_realloc(r->outputs, count * sizeof(struct tablet_output *));
    r->outputs = outputs;
    while (r->bucket_count < count)
        outputs[r->bucket_count++] = NULL;
    r->touched = tg_must_realloc(r->touched, count * sizeof *r->touched);
    free(r->starts);
    r->starts = tg_must_malloc((count + 1) * sizeof *r->starts);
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

/* RANDOM changes buckets once per segment, so that a small load writes one tablet. Multiples of
 * the golden ratio are spread evenly (Knuth, TAOCP 6.4). `row` counts from the start of the load. */
static uint64_t random_hash(const struct tablet_router *r, uint64_t row)
{
    return (r->plan->rowset + row / KNOB(MEMTABLE_ROWS_MAX)) * UINT64_C(0x9E3779B97F4A7C15);
}

static void hash_rows(struct tablet_router *r, const struct row_batch *batch)
{
    for (uint32_t i = 0; i < r->plan->distribution_count; i++)
        r->distribution[i] = &batch->columns[r->plan->distribution[i]];
    if (r->plan->distribution_count > 0) {
        row_key_hash(r->distribution, r->plan->distribution_count, 0, batch->rows, r->hashes);
        return;
    }
    for (uint32_t i = 0; i < batch->count; i++)
        r->hashes[batch->selected != NULL ? batch->selected[i] : i] = random_hash(r, r->rows + i);
}

/* Whether all rows of the batch are known to go to one bucket, so that they need no sorting. */
static bool find_sole_bucket(const struct tablet_router *r, const struct row_batch *batch,
                             const uint32_t *partitions, uint32_t *bucket)
{
    const struct partition *partition = r->plan->partitions.list;
    const uint64_t hash = random_hash(r, r->rows);

    *bucket = 0;
    if (r->plan->tablet_count == 1)
        return true;
    /* The first batch may be held back, and later ones must not overtake staged rows. */
    if (r->plan->distribution_count > 0 || partitions != NULL || r->rows == 0 ||
        r->staged.rows > 0 || hash != random_hash(r, r->rows + batch->count - 1))
        return false;
    *bucket = partition->first_tablet + row_key_bucket(hash, partition->bucket_count);
    return true;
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

static int append_sorted(struct tablet_router *r, uint32_t bucket, const struct vector *columns)
{
    return append(r, bucket, columns, r->order + r->starts[bucket],
                  r->starts[bucket + 1] - r->starts[bucket]);
}

static int distribute(struct tablet_router *r, const struct vector *columns)
{
    int err = 0;

    for (uint32_t b = 0; b < r->bucket_count && err == 0; b++)
        err = append_sorted(r, b, columns);
    return err;
}

/* ---- Staging ---- */

/* Whether a memtable for each tablet of the sorted rows would take too much of the limit. */
static bool has_too_many_tablets(const struct tablet_router *r)
{
    size_t tablets = 0;

    if (r->memory_limit > STAGED_BYTES_MAX)
        return false;
    for (uint32_t b = 0; b < r->bucket_count; b++)
        tablets += r->starts[b] != r->starts[b + 1];
    return tablets * r->staged.column_count * MEMTABLE_COLUMN_BYTES > r->memory_limit / 2;
}

/* Flushes the staged rows, one tablet at a time. Leaves r->order and r->starts as they are. */
static int flush_staged(struct tablet_router *r)
{
    const uint32_t rows = r->staged.rows;

    if (rows == 0)
        return 0;
    uint32_t *next = memory_calloc(((size_t)r->bucket_count + 1 + rows) * sizeof *next);
    if (next == NULL)
        return TG_NOMEM;
    uint32_t *order = next + r->bucket_count + 1;
    int err = 0;

    /* A counting sort, after which next[b] is the end of bucket b in `order`. */
    for (uint32_t row = 0; row < rows; row++)
        next[r->staged_buckets[row] + 1]++;
    for (uint32_t b = 0; b < r->bucket_count; b++)
        next[b + 1] += next[b];
    for (uint32_t row = 0; row < rows; row++)
        order[next[r->staged_buckets[row]]++] = row;
    for (uint32_t b = 0, begin = 0; b < r->bucket_count && err == 0; begin = next[b++]) {
        if (begin == next[b])
            continue;
        err = append(r, b, r->staged.columns, order + begin, next[b] - begin);
        if (err == 0)
            err = flush_and_free(r, b);
    }
    memory_free(next);
    memory_free(r->staged_buckets);
    r->staged_buckets = NULL;
    memtable_close(&r->staged);
    return err;
}

/* Stages a sorted batch, and opens the outputs of its tablets. */
static int stage(struct tablet_router *r, const struct row_batch *batch)
{
    int err = batch->count > MEMTABLE_ROWS_MAX - r->staged.rows ? flush_staged(r) : 0;

    for (uint32_t b = 0; b < r->bucket_count && err == 0; b++)
        if (r->starts[b] != r->starts[b + 1] && r->outputs[b] == NULL)
            err = open_output(r, b);
    if (err != 0)
        return err;
    uint32_t *buckets = memory_realloc(r->staged_buckets,
                                       ((size_t)r->staged.rows + batch->count) * sizeof *buckets);
    if (buckets == NULL)
        return TG_NOMEM;
    r->staged_buckets = buckets;
    memcpy(buckets + r->staged.rows, r->buckets, batch->count * sizeof *buckets);
    return memtable_append(&r->staged, batch->columns, batch->selected, batch->count);
}

/* Adds a sorted batch to the staged rows or to the tablets' memtables, keeping the order of rows. */
static int stage_or_distribute(struct tablet_router *r, const struct row_batch *batch)
{
    if (batch->count <= MEMTABLE_ROWS_MAX && (r->staged.rows > 0 || has_too_many_tablets(r)))
        return stage(r, batch);
    const int err = flush_staged(r);
    return err != 0 ? err : distribute(r, batch->columns);
}

/* ---- The first batch ---- */

static bool fits_first(const struct tablet_router *r, const struct row_batch *batch)
{
    size_t bytes = r->first.memory;

    /* A shared rowset is one block. */
    if (r->first.rows + batch->rows > MIN(FIRST_ROWS_MAX, KNOB(BLOCK_ROWS)))
        return false;
    for (uint32_t i = 0; i < r->first.column_count; i++)
        bytes += vector_memory(&batch->columns[i]);
    return bytes <= FIRST_BYTES_MAX;
}

/* Even a small body can be several batches, such as CSV whose last line has no delimiter. */
static bool continues_first(const struct tablet_router *r, const struct row_batch *batch)
{
    return r->first.rows > 0 && batch->count > 0 && tablet_router_may_share(r->plan) &&
           r->plan->tablet_count == r->bucket_count && fits_first(r, batch);
}

/* Adds a batch to the first one. Within each bucket, its rows follow the earlier ones. */
static int extend_first(struct tablet_router *r, const struct row_batch *batch,
                        const uint32_t *partitions)
{
    const size_t bounds = (size_t)r->bucket_count + 1, held = r->starts[r->bucket_count];
    uint32_t *starts = malloc((bounds + held) * sizeof *starts);

    if (starts == NULL)
        return TG_NOMEM;
    uint32_t *order = starts + bounds;
    memcpy(starts, r->starts, bounds * sizeof *starts);
    memcpy(order, r->order, held * sizeof *order);
    int err = reserve(r, r->first.rows + batch->rows);
    if (err == 0) {
        sort_by_bucket(r, batch, partitions);
        for (uint32_t b = r->bucket_count; b-- > 0;) {
            for (uint32_t i = r->starts[b + 1]; i-- > r->starts[b];)
                r->order[starts[b + 1] + i] = r->first.rows + r->order[i];
            memcpy(r->order + r->starts[b] + starts[b], order + starts[b],
                   (starts[b + 1] - starts[b]) * sizeof *order);
            r->starts[b + 1] += starts[b + 1];
        }
        r->rows += batch->count;
        err = memtable_append(&r->first, batch->columns, NULL, batch->rows);
    }
    free(starts);
    return err;
}

/* Encodes the first batch by itself, passing one memtable from tablet to tablet. */
static int flush_first(struct tablet_router *r)
{
    struct memtable shared;
    uint32_t outputs = 0;
    int err = 0;

    for (uint32_t b = 0; r->first.rows > 0 && b < r->bucket_count; b++)
        outputs += r->starts[b] != r->starts[b + 1];
    if (outputs > r->outputs_max)
        return TG_LIMIT;
    memtable_init(&shared, r->first.schema);
    for (uint32_t b = 0; r->first.rows > 0 && b < r->bucket_count && err == 0; b++) {
        if (r->starts[b] == r->starts[b + 1] || (err = open_output(r, b)) != 0)
            continue;
        struct memtable *memtable = &r->outputs[b]->memtable;

        *memtable = shared;
        r->memory += shared.memory;
        err = append_sorted(r, b, r->first.columns);
        if (err == 0)
            err = flush(r, b);
        shared = *memtable;
        r->memory -= shared.memory;
        memtable_init(memtable, shared.schema);
    }
    memtable_close(&shared);
    memtable_close(&r->first);
    return err;
}

static int distribute_first(struct tablet_router *r)
{
    if (r->first.rows > 0 && has_too_many_tablets(r))
        return flush_first(r);
    int err = r->first.rows > 0 ? distribute(r, r->first.columns) : 0;

    memtable_close(&r->first);
    return err;
}

/* Whether a shared block of this size takes less space than separate rowsets. Every node stores all of it,
 * including the rows of tablets that it does not have. */
static bool is_worth_sharing(const struct tablet_router *r, uint64_t bytes)
{
    const uint64_t overhead = PACKED_ROWSET_BYTES + PACKED_COLUMN_BYTES * r->first.column_count;
    uint64_t tablets = 0, replicas = 0;

    for (uint32_t b = 0; b < r->bucket_count; b++) {
        if (r->starts[b] == r->starts[b + 1])
            continue;
        tablets++;
        for (uint32_t i = 0; i < r->plan->tablets[b].replica_count; i++)
            replicas += r->plan->tablets[b].replicas[i] != 0;
    }
    return tablets > 1 && tablets <= ROWSET_RANGES_MAX && bytes <= ROWSET_INLINE_BYTES_MAX &&
           MIN(r->plan->node_count, replicas) * bytes <=
               replicas * bytes / tablets + replicas * overhead;
}

static bool may_share(const struct tablet_router *r)
{
    uint64_t bytes = 0;

    if (!tablet_router_may_share(r->plan) || r->first.rows == 0)
        return false;
    for (uint32_t i = 0; i < r->first.column_count; i++)
        bytes +=
            (uint64_t)r->first.columns[i].width * r->first.rows + r->first.columns[i].bytes_len;
    return is_worth_sharing(r, bytes / SHARED_COMPRESSION_MAX);
}

/* Encodes the first batch as one block for all tablets. Leaves r->shared empty if that does not pay. */
static int share_first(struct tablet_router *r)
{
    struct rowset_range *ranges = malloc(ROWSET_RANGES_MAX * sizeof *ranges);
    uint32_t *sizes = malloc(r->bucket_count * sizeof *sizes);
    const struct vector *const *columns = NULL;
    struct shared_keys shared_keys = {0};
    uint32_t count = 0;
    int err = ranges != NULL && sizes != NULL ? open_writer(r, 0, &r->shared_writer) : TG_NOMEM;

    TG_CHECK(r->touched_count == 0 && r->own.scratch == NULL && r->own.encoder == NULL);
    r->own.scratch = memtable_scratch_open();
    r->own.encoder = block_encoder_open();
    if (err == 0)
        err = memtable_sort_groups(&r->first, r->own.scratch, r->order, r->starts, r->bucket_count,
                                   sizes, &columns, r->counts_shared_keys ? &shared_keys : NULL);
    for (uint32_t b = 0; b < r->bucket_count && err == 0; b++) {
        if (sizes[b] == 0)
            continue;
        r->touched[count] = b;
        ranges[count++] =
            (struct rowset_range){.tablet = r->plan->tablets[b].tablet, .rows = sizes[b]};
    }
    if (err == 0)
        err = rowset_writer_share(&r->shared_writer, r->own.encoder, columns, ranges, count,
                                  &r->shared);
    if (err == 0 && is_worth_sharing(r, r->shared.len)) {
        r->touched_count = count;
        r->shared_keys = shared_keys;
    } else {
        buf_close(&r->shared);
    }
    free(sizes);
    free(ranges);
    return err;
}

/* ---- Keeping to the limit ---- */

size_t tablet_router_memory(const struct tablet_router *router)
{
    return router->memory + router->staged.memory +
           router->staged.rows * sizeof *router->staged_buckets;
}

/* The bytes that one memtable may hold, which leaves the memory that its flush needs. */
static size_t memtable_limit(const struct tablet_router *r)
{
    const size_t quarter = r->memory_limit / 4;

    return r->memory_limit >= 2 * SEGMENT_BYTES_MIN ? MAX(quarter, SEGMENT_BYTES_MIN) : quarter;
}

/* The further bytes that a memtable's flush needs. A flush makes a sorted copy, encodes that into a
 * buffer that doubles, and copies the result into a message. */
static size_t flush_headroom(size_t memtable_bytes)
{
    return 4 * memtable_bytes + block_compressor_bytes(memtable_bytes);
}

/* Vectors grow by half. A flush on a helper may not have allocated anything yet. */
size_t tablet_router_headroom(const struct tablet_router *router)
{
    const size_t largest = MIN(router->memory, memtable_limit(router));
    size_t bytes =
        router->memory / 2 + flush_headroom(largest) + flush_headroom(router->staged.memory);

    for (uint32_t i = 0; i < router->flush_count; i++) {
        const uint32_t at = (router->first_flush + i) % ROUTER_FLUSHES_MAX;

        bytes += flush_headroom(router->flushes[at].memtable_bytes_max);
    }
    return bytes;
}

/* Flushes the staged rows if the limit is exceeded, and then the largest memtables until no limit is. */
static int shrink(struct tablet_router *r)
{
    const size_t each = memtable_limit(r), all = r->memory_limit;
    int err = tablet_router_memory(r) > all ? flush_staged(r) : 0;

    while (err == 0 && r->memory > each) {
        uint32_t largest = r->touched[0];
        for (uint32_t i = 1; i < r->touched_count; i++)
            if (r->outputs[r->touched[i]]->memtable.memory > r->outputs[largest]->memtable.memory)
                largest = r->touched[i];
        if (r->memory <= all && r->outputs[largest]->memtable.memory <= each)
            break;
        err = flush_and_free(r, largest);
    }
    return err;
}

int tablet_router_release(struct tablet_router *router, size_t memory_limit)
{
    router->memory_limit = memory_limit;
    int err = distribute_first(router);

    if (err == 0)
        err = shrink(router);
    close_flush(&router->own);
    return err;
}

static int add(struct tablet_router *r, const struct row_batch *batch, const uint32_t *partitions)
{
    if (continues_first(r, batch))
        return extend_first(r, batch, partitions);
    int err = batch->rows > 0 ? distribute_first(r) : 0;

    if (err == 0)
        err = reserve(r, batch->rows);
    while (err == 0 && r->flush_count > 0 && load_task_is_done(&r->flushes[r->first_flush].task))
        err = complete_oldest(r);
    if (err != 0 || batch->count == 0)
        return err;
    follow_plan(r);
    uint32_t bucket;

    if (find_sole_bucket(r, batch, partitions, &bucket)) {
        err = append(r, bucket, batch->columns, batch->selected, batch->count);
    } else {
        sort_by_bucket(r, batch, partitions);
        err = r->rows == 0 && fits_first(r, batch)
                  ? memtable_append(&r->first, batch->columns, NULL, batch->rows)
                  : stage_or_distribute(r, batch);
    }
    r->rows += batch->count;
    return err != 0 ? err : shrink(r);
}

/* Adds the batch with the text of its nested values. */
static int add_printed(struct tablet_router *r, const struct row_batch *batch,
                       const uint32_t *partitions)
{
    const uint32_t count = schema_stored_count(&r->plan->schema); /* with the rows' rules */
    struct row_batch printed = *batch;
    int err = 0;

    printed.columns = tg_must_calloc(count, sizeof *printed.columns);
    for (uint32_t i = 0; i < count && err == 0; i++) {
        const struct vector *column = &batch->columns[i];

        printed.columns[i] = *column;
        if (type_is_nested(column->type)) {
            vector_init(&printed.columns[i], column->type);
            err = packed_print_rows(column, 0, column->rows, &printed.columns[i]);
        }
    }
    if (err == 0)
        err = add(r, &printed, partitions);
    for (uint32_t i = 0; i < count; i++)
        if (type_is_nested(printed.columns[i].type))
            vector_close(&printed.columns[i]);
    free(printed.columns);
    return err;
}

int tablet_router_add(struct tablet_router *router, const struct row_batch *batch,
                      const uint32_t *partitions, size_t memory_limit)
{
    router->memory_limit = memory_limit;
    /* Below this level a replica may be of a release that knows nested values only as text. */
    if (!level_has(router->plan->feature_level, FEATURE_SAFE_DEFAULTS))
        for (uint32_t i = 0; i < batch->column_count; i++)
            if (type_is_nested(batch->columns[i].type))
                return add_printed(router, batch, partitions);
    return add(router, batch, partitions);
}

int tablet_router_finish(struct tablet_router *router)
{
    struct tablet_router *r = router;
    int err = may_share(r) ? share_first(r) : 0;

    if (err != 0 || r->shared.len > 0)
        return err;
    err = flush_first(r);
    if (err == 0)
        err = flush_staged(r);
    for (uint32_t i = 0; i < r->touched_count && err == 0; i++)
        err = flush_and_free(r, r->touched[i]);
    if (err == 0)
        err = tablet_router_set_helpers(r, NULL);
    for (uint32_t i = 0; i < r->touched_count && err == 0; i++)
        rowset_writer_finish(&r->outputs[r->touched[i]]->writer);
    return err;
}

struct rowset_meta *tablet_router_meta(struct tablet_router *router, uint32_t bucket)
{
    struct tablet_router *r = router;

    if (r->shared.len == 0)
        return &r->outputs[bucket]->writer.meta;
    const bool found = rowset_meta_view(&r->shared_writer.meta, r->plan->tablets[bucket].tablet,
                                        &r->view, &r->view_block);
    TG_CHECK(found);
    return &r->view;
}
