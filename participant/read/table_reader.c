/* SPDX-License-Identifier: Apache-2.0 */
/* Concatenates or merges the rows of a table's tablets. */
#include "participant/read/table_reader.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/completion.h"
#include "common/base/endian.h"
#include "common/base/knob.h"
#include "common/base/thread_pool.h"
#include "common/catalog/row_key.h"
#include "common/types/type_reshape.h"
#include "participant/read/tablet_source.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/rowset/merge_cursor.h"

enum {
    READ_SMALL_BYTES = 1024 * 1024,
    READ_RESERVE_BYTES = 16 * 1024 * 1024, /* a block, a batch and the output ahead of the client */
    READ_MEMORY_WAIT_MS = 60000,
    MERGE_INPUTS_BYTES = 32 * 1024 * 1024 /* read ahead over all tablets, as the schema suggests */
};

struct read_memory read_memory_begin(const struct table_reader_context *context, uint64_t user,
                                     const atomic_bool *stop, bool may_wait)
{
    struct memory_account *account = memory_account_open(
        &(struct memory_account_options){.budget = context->memory,
                                         .user = user,
                                         .small_bytes = READ_SMALL_BYTES,
                                         .reserve_bytes = may_wait ? READ_RESERVE_BYTES : 0,
                                         .wait_ms = may_wait ? READ_MEMORY_WAIT_MS : 0,
                                         .stop = {stop}});

    return (struct read_memory){account, memory_account_enter(account)};
}

void read_memory_end(struct read_memory memory, int err, struct tg_errmsg *msg)
{
    memory_account_enter(memory.outer);
    memory_account_explain(memory.account, err, msg);
    memory_account_close(memory.account);
}

/* The requested columns, followed by any key columns needed for ordering. */
struct columns {
    uint32_t count;
    uint32_t *ids;
    struct column_type *types;
    size_t fixed_bytes;   /* of a row, without its strings */
    size_t default_bytes; /* that added columns and fields can contribute to a row */
    uint32_t key_count;
    uint32_t *keys; /* index in ids of each key column */
    uint32_t string_count;
    uint32_t *strings; /* likewise, of each column without a fixed width */
};

static void columns_close(struct columns *columns)
{
    free(columns->ids);
    free(columns->types);
    free(columns->keys);
    free(columns->strings);
}

static uint32_t columns_add(struct columns *columns, const struct schema *schema, uint32_t id)
{
    for (uint32_t i = 0; i < columns->count; i++)
        if (columns->ids[i] == id)
            return i;
    for (uint32_t i = 0; i < schema_stored_count(schema); i++)
        if (schema_stored_id(schema, i) == id)
            columns->types[columns->count] = schema_stored_type(schema, i);
    if (id == COLUMN_ID_RULES)
        columns->types[columns->count] = (struct column_type){.kind = TYPE_STRING};
    const int at = schema_find_id(schema, id);
    if (at >= 0 && schema->columns[at].has_initial)
        columns->default_bytes += schema->columns[at].initial.len;
    if (at >= 0 && schema->columns[at].is_reshaped)
        columns->default_bytes += type_tree_empty_bytes(schema->columns[at].tree);
    columns->fixed_bytes += MAX(type_width(columns->types[columns->count]), sizeof(uint32_t));
    if (type_width(columns->types[columns->count]) == 0)
        columns->strings[columns->string_count++] = columns->count;
    columns->ids[columns->count] = id;
    return columns->count++;
}

static void columns_open(struct columns *columns, const struct table_read *read)
{
    const struct schema *schema = &read->point->schema;
    size_t capacity = read->column_count + schema->key_count + 1;

    memset(columns, 0, sizeof *columns);
    columns->ids = tg_must_calloc(capacity, sizeof *columns->ids);
    columns->types = tg_must_calloc(capacity, sizeof *columns->types);
    columns->keys = tg_must_calloc(capacity, sizeof *columns->keys);
    columns->strings = tg_must_calloc(capacity, sizeof *columns->strings);
    for (uint32_t i = 0; i < read->column_count; i++)
        columns_add(columns, schema, read->columns[i]);
    if (read->in_key_order)
        for (; columns->key_count < schema->key_count; columns->key_count++)
            columns->keys[columns->key_count] =
                columns_add(columns, schema, schema_stored_id(schema, columns->key_count));
}

enum { OPEN_INPUTS_MAX = BUCKETS_MAX /* that keep their cursors between batches */ };
enum { PICKS_MAX = 1024 };
enum { SHORT_SPAN_ROWS = 256 /* shorter batches are copied together */ };
enum { SMALL_READ_ROWS = 8192 /* a shorter read is not worth a second thread */ };

/* A tablet and its current batch of rows. */
struct input {
    struct tablet_source source;
    struct vector *vectors; /* columns.count, and one for versions */
    uint32_t rows, row;
    __int128 lead; /* in a merge: orders the current row, unless it is equal */
    bool open;
};

struct reader {
    const struct table_read *read;
    struct columns columns;
    struct unresponsive_nodes unresponsive;
    uint32_t input_count;
    struct input *inputs;
    uint32_t open_count;
    struct input **heap; /* a merge's inputs that have rows, the next one first */
    uint32_t heap_count;
    struct vector *merged; /* a merge's current batch; NULL before the first */
    table_reader_rows *rows;
    void *data;
    uint64_t left;               /* rows until the limit */
    struct thread_pool *helpers; /* NULL unless they may read ahead */
};

/* Charged, because a merge has a set for each tablet. Returns NULL if out of memory. */
static struct vector *new_vectors(const struct columns *columns)
{
    struct vector *vectors = memory_alloc((columns->count + 1) * sizeof *vectors);

    if (vectors == NULL)
        return NULL;
    for (uint32_t i = 0; i < columns->count; i++)
        vector_init(&vectors[i], columns->types[i]);
    vector_init(&vectors[columns->count], (struct column_type){.kind = TYPE_BIGINT});
    return vectors;
}

static void close_vectors(struct vector *vectors, const struct columns *columns)
{
    for (uint32_t i = 0; vectors != NULL && i <= columns->count; i++)
        vector_close(&vectors[i]);
    memory_free(vectors);
}

static bool must_stop(const struct reader *r)
{
    return r->read->stop != NULL && atomic_load(r->read->stop);
}

static bool has_versions(const struct reader *r)
{
    return r->read->mode == READ_TABLET_CHANGES || r->read->with_versions;
}

/* A cursor holds decoded blocks, so a merge of many tablets cannot always keep all of them. */
static bool may_keep_cursor(const struct reader *r)
{
    struct memory_account *account = memory_account_current();

    return r->open_count == 0 ||
           (r->open_count < OPEN_INPUTS_MAX &&
            memory_account_used(account) <= memory_account_limit(account) / 2);
}

static int refill(struct reader *r, struct input *input, uint32_t max, struct tg_errmsg *msg)
{
    input->row = 0;
    if (must_stop(r))
        return tg_fail(msg, TG_CANCELED, "read was canceled");
    /* A merge starts all of its inputs, but those of different partitions mostly take turns. */
    bool may_wait = !input->source.begun && r->input_count > OPEN_INPUTS_MAX;
    int err = tablet_source_next(&input->source, max, input->vectors,
                                 has_versions(r) ? &input->vectors[r->columns.count] : NULL,
                                 &input->rows, msg);
    r->open_count -= input->open;
    input->open = !input->source.done && !may_wait && may_keep_cursor(r);
    r->open_count += input->open;
    if (!input->open)
        tablet_source_suspend(&input->source);
    return err;
}

static int emit(struct reader *r, const struct vector *vectors, uint32_t rows)
{
    if (must_stop(r))
        return TG_CANCELED;
    TG_CHECK(rows > 0 && rows <= r->left);
    r->left -= rows;
    return r->rows(r->data, vectors, has_versions(r) ? &vectors[r->columns.count] : NULL, rows);
}

/* The next batch of a tablet, which a helper reads while the caller handles the current one. */
struct next_batch {
    struct reader *reader;
    struct input *input;
    struct thread_pool_item work;
    struct completion done;
    struct tg_errmsg msg;
};

static void read_next_batch(void *data)
{
    struct next_batch *next = data;

    completion_signal(&next->done, refill(next->reader, next->input, KNOB(BLOCK_ROWS), &next->msg));
}

/* Emits the input's batch, and replaces it with the next one. `spare` has as many vectors, and may be exchanged
 * for the input's. */
static int emit_and_refill(struct reader *r, struct input *input, struct vector **spare,
                           struct tg_errmsg *msg)
{
    struct memory_account *account = memory_account_current();
    struct next_batch next = {.reader = r,
                              .input = input,
                              .work = {.run = read_next_batch,
                                       .data = &next,
                                       .account = account,
                                       .activity = activity_current()},
                              .done = COMPLETION_INIT};
    struct vector *const batch = input->vectors;
    const uint32_t rows = input->rows;

    if (r->helpers != NULL && UINT64_MAX - r->left >= KNOB(SMALL_READ_ROWS) &&
        memory_account_used(account) <= memory_account_limit(account) / 4) {
        input->vectors = *spare;
        if (thread_pool_try_run(r->helpers, &next.work) == 0) {
            const int err = emit(r, batch, rows), next_err = completion_wait(&next.done);

            *spare = batch;
            return err != 0 || next_err == 0 ? err : tg_fail_with(msg, next_err, &next.msg);
        }
        input->vectors = batch;
    }
    const int err = emit(r, batch, rows);

    input->rows = 0;
    return err != 0 || r->left == 0
               ? err
               : refill(r, input, (uint32_t)MIN(r->left, KNOB(BLOCK_ROWS)), msg);
}

static int run_unordered(struct reader *r, struct tg_errmsg *msg)
{
    struct vector *spare = r->helpers != NULL ? new_vectors(&r->columns) : NULL;
    int err = r->helpers != NULL && spare == NULL ? TG_NOMEM : 0;

    for (uint32_t i = 0; i < r->input_count && r->left > 0 && err == 0; i++) {
        struct input *input = &r->inputs[i];

        input->vectors = new_vectors(&r->columns);
        err = input->vectors == NULL
                  ? TG_NOMEM
                  : refill(r, input, (uint32_t)MIN(r->left, KNOB(BLOCK_ROWS)), msg);
        while (err == 0 && input->rows > 0)
            err = emit_and_refill(r, input, &spare, msg);
        close_vectors(input->vectors, &r->columns);
        input->vectors = NULL;
    }
    close_vectors(spare, &r->columns);
    return err;
}

static int compare_rows(const struct reader *r, const struct input *a, const struct input *b)
{
    int order = 0;

    if (r->read->mode == READ_TABLET_CHANGES)
        return vector_compare(&a->vectors[r->columns.count], a->row, &b->vectors[r->columns.count],
                              b->row);
    for (uint32_t k = 0; k < r->columns.key_count && order == 0; k++)
        order = vector_compare(&a->vectors[r->columns.keys[k]], a->row,
                               &b->vectors[r->columns.keys[k]], b->row);
    return order;
}

/* Returns INT64_MIN for NULL, and for a column that is not stored as an integer of 32 or 64 bits. */
static inline int64_t integer_at(const struct vector *column, uint32_t row)
{
    if (vector_is_null(column, row))
        return INT64_MIN;
    if (column->width == sizeof(int64_t))
        return (int64_t)load_u64le(vector_fixed(column, row));
    return column->width == sizeof(int32_t) ? (int32_t)load_u32le(vector_fixed(column, row))
                                            : INT64_MIN;
}

/* The first two columns that compare_rows uses, as far as they are such integers. */
static inline __int128 lead_of(const struct reader *r, const struct input *input)
{
    const struct columns *columns = &r->columns;
    const bool by_version = r->read->mode == READ_TABLET_CHANGES;
    const int64_t first =
        integer_at(&input->vectors[by_version ? columns->count : columns->keys[0]], input->row);
    const int64_t second = by_version || columns->key_count == 1 || first == INT64_MIN
                               ? 0
                               : integer_at(&input->vectors[columns->keys[1]], input->row);

    return first * ((__int128)1 << 64) + second;
}

/* Ties go to the tablet with the lower id. Feed tokens count rows in this order, which does not depend
 * on which other partitions exist. */
static inline bool precedes(const struct reader *r, const struct input *a, const struct input *b)
{
    if (a->lead != b->lead)
        return a->lead < b->lead;
    int order = compare_rows(r, a, b);

    return order < 0 || (order == 0 && a < b);
}

static void sift_down(struct reader *r, uint32_t at)
{
    struct input *input = r->heap[at];

    for (uint32_t child; (child = 2 * at + 1) < r->heap_count; at = child) {
        if (child + 1 < r->heap_count)
            child += precedes(r, r->heap[child + 1], r->heap[child]);
        if (!precedes(r, r->heap[child], input))
            break;
        r->heap[at] = r->heap[child];
    }
    r->heap[at] = input;
}

/* The first version's rows come tablet by tablet, so skipping ends in the first that returns one. */
static uint64_t rows_left_to_skip(const struct reader *r, const struct input *started)
{
    version_t first = 0;

    if (started->rows > 0)
        memcpy(&first, vector_fixed(&started->vectors[r->columns.count], 0), sizeof first);
    return first == r->read->point->after + 1 ? 0
                                              : r->read->skip_rows - r->read->stats->rows_skipped;
}

static int start_merge(struct reader *r, uint32_t batch, struct tg_errmsg *msg)
{
    uint64_t skip = r->read->skip_rows;

    r->merged = new_vectors(&r->columns);
    if (r->merged == NULL)
        return TG_NOMEM;
    r->heap = tg_must_calloc(r->input_count + 1, sizeof(struct input *));
    for (uint32_t i = 0; i < r->input_count; i++) {
        r->inputs[i].source.message.skip_rows = skip;
        r->inputs[i].source.message.sibling_count = r->input_count - 1;
        r->inputs[i].vectors = new_vectors(&r->columns);
        int err = r->inputs[i].vectors == NULL ? TG_NOMEM : refill(r, &r->inputs[i], batch, msg);

        if (err != 0)
            return err;
        if (skip > 0)
            skip = rows_left_to_skip(r, &r->inputs[i]);
        if (r->inputs[i].rows == 0) {
            close_vectors(r->inputs[i].vectors, &r->columns);
            r->inputs[i].vectors = NULL;
            continue;
        }
        r->inputs[i].lead = lead_of(r, &r->inputs[i]);
        r->heap[r->heap_count++] = &r->inputs[i];
    }
    for (uint32_t i = r->heap_count / 2; i-- > 0;)
        sift_down(r, i);
    return 0;
}

static int advance_merge(struct reader *r, uint32_t batch, struct tg_errmsg *msg)
{
    struct input *input = r->heap[0];
    int err = ++input->row == input->rows ? refill(r, input, batch, msg) : 0;

    if (err != 0)
        return err;
    if (input->rows == 0) {
        close_vectors(input->vectors, &r->columns);
        input->vectors = NULL;
        r->heap[0] = r->heap[--r->heap_count];
    } else {
        input->lead = lead_of(r, input);
    }
    sift_down(r, 0);
    return 0;
}

static size_t row_bytes(const struct reader *r, const struct input *input)
{
    size_t bytes = r->columns.fixed_bytes;

    for (uint32_t i = 0; i < r->columns.string_count; i++)
        bytes += vector_bytes(&input->vectors[r->columns.strings[i]], input->row).len;
    return bytes;
}

static int copy_picks(struct reader *r, const struct vector_row *picks, uint32_t count)
{
    uint32_t columns = r->columns.count + has_versions(r);
    int err = 0;

    for (uint32_t c = 0; c < columns && count > 0 && err == 0; c++)
        err = vector_pick(&r->merged[c], picks, c, count);
    return err;
}

/* Whether the whole batch of the first input comes before the rows of all others, as in the feed of a bulk load. */
static bool batch_is_next(const struct reader *r)
{
    struct input *input = r->heap[0];
    const __int128 lead = input->lead;
    bool is_next = input->row == 0;

    if (!is_next)
        return false;
    input->row = input->rows - 1;
    input->lead = lead_of(r, input);
    for (uint32_t child = 1; child < MIN(r->heap_count, 3) && is_next; child++)
        is_next = precedes(r, input, r->heap[child]);
    input->row = 0;
    input->lead = lead;
    return is_next;
}

/* Makes that batch r->merged, without a copy. */
static int take_batch(struct reader *r, uint32_t batch, uint32_t *rows, struct tg_errmsg *msg)
{
    struct input *input = r->heap[0];
    struct vector *taken = input->vectors;

    *rows = input->rows;
    input->vectors = r->merged;
    input->row = input->rows - 1;
    r->merged = taken;
    return r->left > *rows ? advance_merge(r, batch, msg) : 0;
}

/* Replaces r->merged with the next rows. The caller subtracts them from r->left. */
static int merge_batch(struct reader *r, uint32_t max, uint32_t *rows, struct tg_errmsg *msg)
{
    uint32_t batch = TABLE_READER_ORDERED_ROWS / (r->input_count + 1) + 64;
    struct vector_row picks[PICKS_MAX];
    uint32_t count = 0, pick_count = 0;
    size_t bytes = 0;

    max = (uint32_t)MIN(max, r->left);
    const size_t round_bytes = r->input_count * (r->columns.fixed_bytes + r->columns.default_bytes);
    batch = (uint32_t)MIN(MIN(batch, max), MERGE_INPUTS_BYTES / (round_bytes + 1) + 1);
    int err = r->merged == NULL ? start_merge(r, batch, msg) : 0;
    struct vector *out = r->merged;
    for (uint32_t c = 0; c <= r->columns.count && err == 0; c++)
        vector_recycle(&out[c]);
    if (err == 0 && r->heap_count > 0 && r->heap[0]->rows >= KNOB(SHORT_SPAN_ROWS) &&
        r->heap[0]->rows <= max && batch_is_next(r))
        return take_batch(r, batch, rows, msg);
    const uint64_t bytes_max = merge_batch_bytes(0);
    while (err == 0 && count < max && r->heap_count > 0 && bytes < bytes_max) {
        const struct input *input = r->heap[0];

        TG_CHECK(input->row < input->rows);
        picks[pick_count++] = (struct vector_row){input->vectors, input->row};
        bytes += row_bytes(r, input);
        count++;
        /* A refill overwrites the input's rows. */
        if (pick_count == PICKS_MAX || input->row + 1 == input->rows) {
            err = copy_picks(r, picks, pick_count);
            pick_count = 0;
        }
        if (err == 0 && r->left > count)
            err = advance_merge(r, batch, msg);
    }
    *rows = count;
    return err != 0 ? err : copy_picks(r, picks, pick_count);
}

static int run_in_order(struct reader *r, struct tg_errmsg *msg)
{
    for (;;) {
        uint32_t rows;
        int err = merge_batch(r, KNOB(BLOCK_ROWS), &rows, msg);

        if (err != 0 || rows == 0 || (err = emit(r, r->merged, rows)) != 0)
            return err;
    }
}

static int reader_open(struct reader *r, const struct table_reader_context *context,
                       const struct table_read *read)
{
    const struct msg_read_point_reply *point = read->point;
    uint32_t count = read->tablets != NULL ? read->tablet_count : point->tablet_count;

    *r = (struct reader){.read = read, .left = read->limit != 0 ? read->limit : UINT64_MAX};
    if (read->reads_ahead && read->limit == 0 && read->examined_max == 0)
        r->helpers = context->helpers;
    columns_open(&r->columns, read);
    r->inputs = memory_calloc((count + 1) * sizeof *r->inputs);
    int err = r->inputs != NULL ? 0 : TG_NOMEM;
    for (uint32_t i = 0; i < count && err == 0; i++)
        err = tablet_source_open(
            &r->inputs[r->input_count++].source, context, read,
            &point->tablets[read->tablets != NULL ? read->tablets[i] : i], r->columns.ids,
            r->columns.count, read->unresponsive != NULL ? read->unresponsive : &r->unresponsive);
    return err;
}

static void reader_close(struct reader *r)
{
    for (uint32_t i = 0; i < r->input_count; i++) {
        tablet_source_close(&r->inputs[i].source);
        close_vectors(r->inputs[i].vectors, &r->columns);
    }
    close_vectors(r->merged, &r->columns);
    free(r->heap);
    memory_free(r->inputs);
    columns_close(&r->columns);
}

int table_reader_run(const struct table_reader_context *context, const struct table_read *read,
                     table_reader_rows *rows, void *data, struct tg_errmsg *msg)
{
    struct reader r;
    int err = reader_open(&r, context, read);

    r.rows = rows;
    r.data = data;
    if (err == 0)
        err = read->in_key_order || read->mode == READ_TABLET_CHANGES ? run_in_order(&r, msg)
                                                                      : run_unordered(&r, msg);
    reader_close(&r);
    return err;
}

struct table_cursor {
    struct reader reader;
};

int table_cursor_open(const struct table_reader_context *context, const struct table_read *read,
                      struct table_cursor **cursor)
{
    TG_CHECK(read->in_key_order || read->mode == READ_TABLET_CHANGES);
    *cursor = tg_must_malloc(sizeof **cursor);
    return reader_open(&(*cursor)->reader, context, read);
}

void table_cursor_close(struct table_cursor *cursor)
{
    if (cursor != NULL)
        reader_close(&cursor->reader);
    free(cursor);
}

int table_cursor_next(struct table_cursor *cursor, uint32_t max, const struct vector **columns,
                      uint32_t *rows, struct tg_errmsg *msg)
{
    int err = merge_batch(&cursor->reader, max, rows, msg);

    cursor->reader.left -= *rows;
    *columns = cursor->reader.merged;
    return err;
}
