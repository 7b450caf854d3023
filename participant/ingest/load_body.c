/* SPDX-License-Identifier: Apache-2.0 */
/* The worker side of a load: parses, converts, routes, replicates and seals the input. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/format/arrow_rows.h"
#include "common/format/csv_splitter.h"
#include "common/format/decompressor.h"
#include "common/format/json_parser.h"
#include "participant/ingest/body_queue.h"
#include "participant/ingest/load_run.h"

enum { LOAD_SHARE_MIN = 4 * 1024 * 1024 /* memtable bytes, however many loads are active */ };
enum { CHUNK_SLACK = 64 /* lets a small body reach end of input within its first chunk */ };

/* Exactly one of the parsers is set. */
struct reader {
    struct csv_splitter *csv;
    struct json_parser *json;
    struct arrow_rows *arrow;
    uint64_t bytes; /* input so far, after decompression */
};

static int reader_open(struct load_run *run, const struct load_file *file, struct reader *reader)
{
    const struct load_options *o = run->options;
    size_t chunk = run->context->chunk_bytes;
    uint64_t hint = file->size_hint;

    *reader = (struct reader){0};
    if (chunk == 0)
        chunk = o->format == LOAD_CSV ? CSV_CHUNK_BYTES : JSON_CHUNK_BYTES;
    if (hint > 0 && hint + CHUNK_SLACK < chunk && file->compression == LOAD_PLAIN)
        chunk = (size_t)hint + CHUNK_SLACK;
    if (o->format == LOAD_JSON)
        return json_parser_open(&run->mapping, o, chunk, &reader->json);
    if (o->format == LOAD_ARROW)
        return arrow_rows_open(&run->mapping, o, chunk, run->context->body_bytes_max,
                               &reader->arrow);
    struct csv_format format = row_mapping_csv_format(&run->mapping, o);
    return csv_splitter_open(&format, chunk, &reader->csv);
}

static void reader_close(struct reader *reader)
{
    csv_splitter_close(reader->csv);
    json_parser_close(reader->json);
    arrow_rows_close(reader->arrow);
}

static int reader_buffer(struct reader *reader, uint8_t **at, size_t *len)
{
    return reader->csv != NULL     ? csv_splitter_buffer(reader->csv, at, len)
           : reader->arrow != NULL ? arrow_rows_buffer(reader->arrow, at, len)
                                   : json_parser_buffer(reader->json, at, len);
}

static size_t reader_memory(const struct reader *reader)
{
    return reader->csv != NULL     ? csv_splitter_memory(reader->csv)
           : reader->arrow != NULL ? arrow_rows_memory(reader->arrow)
                                   : json_parser_memory(reader->json);
}

static void reader_filled(struct reader *reader, size_t n)
{
    reader->bytes += n;
    if (reader->csv != NULL)
        csv_splitter_filled(reader->csv, n);
    else if (reader->arrow != NULL)
        arrow_rows_filled(reader->arrow, n);
    else
        json_parser_filled(reader->json, n);
}

static int reader_split(struct reader *reader, bool final, struct field_rows *rows)
{
    return reader->csv != NULL     ? csv_splitter_split(reader->csv, final, rows)
           : reader->arrow != NULL ? arrow_rows_split(reader->arrow, final, rows)
                                   : json_parser_split(reader->json, final, rows);
}

int load_run_check(struct load_run *run, struct tg_errmsg *msg)
{
    if (atomic_load(&run->live.stopped))
        return tg_fail(msg, TG_CANCELED,
                       "[CANCELLED]the load was stopped: its transaction was aborted or the "
                       "participant is shutting down");
    if (clock_monotonic_ms(run->context->clock) >= run->deadline_ms)
        return tg_fail(msg, TG_TIMEOUT, "[TIMEOUT]load timed out after %" PRIu64 " ms",
                       run->options->timeout_ms);
    return 0;
}

static int check_worker(struct load_run *run, struct tg_errmsg *msg)
{
    if (atomic_load(&run->canceled))
        return tg_fail(msg, TG_CANCELED, "[CANCELLED]sender is gone");
    return load_run_check(run, msg);
}

int load_run_no_memory(struct load_run *run, size_t want)
{
    struct load_memory *memory = &run->context->memory;

    atomic_fetch_add(&memory->rejected, 1);
    return tg_fail(&run->msg, TG_NOMEM,
                   "[INTERNAL_ERROR]memory limit exceeded: loads on this node use %llu of %" PRIu64
                   " bytes and this load needs %zu more; retry later or raise loads_memory_bytes",
                   atomic_load(&memory->used), memory->limit,
                   want > run->held ? want - run->held : want);
}

static int internal_error(struct load_run *run, int err)
{
    if (run->converter.auto_exhausted)
        return tg_fail(&run->msg, err,
                       "[INTERNAL_ERROR]the load has used all %" PRIu64
                       " AUTO_INCREMENT values available to it; split the load, or use a table "
                       "with a lower first value",
                       run->plan.auto_end - run->plan.auto_first);
    if (run->mapping.program != NULL && expr_program_error(run->mapping.program, &run->msg) != 0)
        return tg_wrap(&run->msg, err, "[INTERNAL_ERROR]could not evaluate expressions");
    return tg_fail(
        &run->msg, err, "[INTERNAL_ERROR]%s",
        err == TG_TOO_LARGE
            ? "too many rows for one tablet; split the load or use a table with more buckets"
            : tg_strerror(err));
}

/* Upper bound on the source's buffers, which do not shrink. */
static size_t queue_memory(const struct load_run *run)
{
    const uint64_t max = (uint64_t)BODY_CHUNKS_MAX * BODY_CHUNK_BYTES;
    return (size_t)(run->source->received < max ? run->source->received : max);
}

/* Normalized nested values can be far larger than their input: {} becomes every field of a STRUCT. */
static size_t nested_memory(const struct load_run *run)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < run->mapping.target_count; i++)
        if (type_is_nested(run->mapping.targets[i].type))
            bytes += vector_memory(&run->converter.columns[i]);
    return bytes;
}

/* Helpers cost memory, so they are used only while the node has plenty. */
static struct thread_pool *available_helpers(const struct load_run *run)
{
    const struct load_memory *memory = &run->context->memory;

    return atomic_load(&memory->used) < memory->limit / 2 ? run->context->helpers : NULL;
}

/* Updates the load's memory charge, flushing its memtables if the node is over the limit. */
static int charge_memory(struct load_run *run, const struct reader *reader)
{
    struct load_memory *memory = &run->context->memory;
    struct tablet_router *router = &run->router;
    size_t other = (reader != NULL ? reader_memory(reader) : 0) + queue_memory(run) +
                   nested_memory(run) + expr_program_memory(run->mapping.program);
    bool fits = load_memory_change(memory, &run->held, other + tablet_router_memory(router));

    run->msg.text[0] = 0;
    int err = tablet_router_set_helpers(router, fits ? available_helpers(run) : NULL);
    if (err == 0 && !fits)
        err = tablet_router_shrink(router, 0);
    if (err != 0)
        return run->msg.text[0] != 0 ? err : internal_error(run, err);
    if (fits || load_memory_change(memory, &run->held, other + router->memory))
        return 0;
    return load_run_no_memory(run, other + router->memory);
}

int load_check_size(const struct load_context *context, const struct load_options *options,
                    uint64_t bytes, struct tg_errmsg *msg)
{
    bool json = load_options_is_document(options) && bytes > context->json_body_bytes_max;

    if (!json && bytes <= context->body_bytes_max)
        return 0;
    return tg_fail(msg, TG_TOO_LARGE,
                   "[E-217]%s size %" PRIu64 " exceed BE's conf `%s` %" PRIu64
                   ". increase it if you are sure this load is reasonable",
                   json ? "json body" : "body", bytes,
                   json ? "streaming_load_json_max_mb" : "streaming_load_max_mb",
                   json ? context->json_body_bytes_max : context->body_bytes_max);
}

/* Fills the parser's buffer. Sets *final at end of input. */
static int fill(struct load_run *run, struct load_source *source, struct reader *reader,
                bool *final)
{
    uint8_t *at;
    size_t space;
    uint64_t began = clock_monotonic_ms(run->context->clock);
    int err = reader_buffer(reader, &at, &space);

    if (err != 0)
        return internal_error(run, err);
    err = charge_memory(run, reader);
    if (err != 0)
        return err;
    while (space > 0 && !*final) {
        size_t n;
        err = source->read(source, at, space, run->deadline_ms, &n, &run->msg);
        if (err != 0)
            break;
        *final = n == 0;
        reader_filled(reader, n);
        FAILPOINT("recv.mid_body");
        at += n;
        space -= n;
    }
    run->result->read_ms += clock_monotonic_ms(run->context->clock) - began;
    uint64_t bytes = reader->bytes > source->received ? reader->bytes : source->received;
    if (err != 0 || run->request->system)
        return err;
    return load_check_size(run->context, run->options, bytes, &run->msg);
}

/* Enforces max_filter_ratio. Before the end of input, only a ratio of 0 can be decided. */
static int check_quality(struct load_run *run, bool at_end)
{
    uint64_t total = run->converter.total - run->converter.unselected;
    uint64_t filtered = run->converter.filtered;
    double ratio = run->options->max_filter_ratio;

    if (!at_end) {
        if (ratio > 0 || filtered <= ERROR_LOG_ROWS_MAX)
            return 0;
        return tg_fail(&run->msg, TG_DATA_QUALITY,
                       "[DATA_QUALITY_ERROR]Encountered unqualified data, stop processing. Please "
                       "check if the source data matches the schema, and consider disabling strict "
                       "mode or increasing max_filter_ratio.");
    }
    if (total > 0 && (double)filtered / (double)total > ratio)
        return tg_fail(&run->msg, TG_DATA_QUALITY, "[DATA_QUALITY_ERROR]too many filtered rows");
    return 0;
}

/* Returns this load's share of the memtable budget, in bytes. */
static size_t memory_share(struct load_run *run)
{
    unsigned active = atomic_load(&run->context->active);
    uint64_t share = run->context->memory_total_bytes / (active > 0 ? active : 1);

    if (share > run->context->memory_bytes)
        share = run->context->memory_bytes;
    return share < LOAD_SHARE_MIN ? LOAD_SHARE_MIN : (size_t)share;
}

static int route(struct load_run *run, const struct field_rows *rows, struct row_batch *batch)
{
    uint32_t converted = batch->count;
    int err = partitioner_run(&run->partitioner, batch, rows->lines, &run->msg);

    run->converter.filtered += converted - batch->count;
    if (err == 0)
        err = replicator_follow_plan(run->replicator);
    if (err == 0)
        err =
            tablet_router_add(&run->router, batch, run->partitioner.partitions, memory_share(run));
    if (err == TG_LIMIT && run->router.touched_count == LOAD_TABLETS_MAX)
        return tg_fail(
            &run->msg, err,
            "[INTERNAL_ERROR]the load writes more than %d tablets; split it by partition",
            LOAD_TABLETS_MAX);
    return err;
}

/* Converts and routes all complete rows in the parser's buffer. */
static int process_rows(struct load_run *run, struct reader *reader, bool final)
{
    struct field_rows rows;
    struct row_batch batch;
    int err;

    do {
        run->msg.text[0] = 0; /* to detect whether a callee set a message */
        err = reader_split(reader, final, &rows);
        if (err == 0)
            err = row_converter_run(&run->converter, &rows, &batch);
        if (err == 0)
            err = route(run, &rows, &batch);
        if (err != 0)
            return run->msg.text[0] != 0 ? err : internal_error(run, err);
        if (rows.broken)
            return tg_fail(&run->msg, TG_DATA_QUALITY, "[DATA_QUALITY_ERROR]%.400s",
                           rows.bad_count > 0 ? rows.bad[rows.bad_count - 1].reason : "");
        err = charge_memory(run, reader);
        if (err == 0)
            err = check_quality(run, false);
        if (err == 0)
            err = check_worker(run, &run->msg);
    } while (err == 0 && !rows.done);
    return err;
}

static int read_file(struct load_run *run, const struct load_file *file)
{
    struct decompressor *decompressor = NULL;
    struct reader reader;
    bool final = false;
    int err = reader_open(run, file, &reader);

    if (err == 0 && file->compression != LOAD_PLAIN)
        err = decompressor_open(file->compression, file->body, run->context->body_bytes_max,
                                &decompressor);
    struct load_source *source =
        decompressor != NULL ? decompressor_source(decompressor) : file->body;
    if (err != 0)
        internal_error(run, err);
    else if (source->accept != NULL)
        source->accept(source);
    while (err == 0 && !final) {
        err = fill(run, source, &reader, &final);
        if (err == 0)
            err = process_rows(run, &reader, final);
    }
    reader_close(&reader);
    decompressor_close(decompressor);
    return err;
}

static int read_files(struct load_run *run)
{
    for (;;) {
        struct load_file file = {0};
        int err = run->source->next_file(run->source, &file, &run->msg);

        run->log.input = file.name;
        if (err == 0 && file.body == NULL)
            return 0;
        if (err == 0)
            err = path_row_set(&run->converter.path, &run->options->path_columns, file.path,
                               &run->msg);
        if (err == 0)
            err = read_file(run, &file);
        if (err != 0)
            return tg_wrap(&run->msg, err, "could not load \"%.200s\"", file.name);
    }
}

static int emit(void *ctx, uint32_t bucket, uint64_t offset, struct slice content)
{
    struct load_run *run = ctx;
    return replicator_piece(run->replicator, bucket, offset, content, &run->msg);
}

static bool must_stop(void *ctx, struct tg_errmsg *msg)
{
    return check_worker(ctx, msg) != 0;
}

static int seal(struct load_run *run)
{
    struct tablet_router *router = &run->router;
    int err = tablet_router_finish(router);

    if (err != 0)
        return run->msg.text[0] != 0 ? err : internal_error(run, err);
    if (router->touched_count == 0)
        return 0;
    const struct rowset_meta **metas = calloc(router->touched_count, sizeof(struct rowset_meta *));
    if (metas == NULL)
        return internal_error(run, TG_NOMEM);
    for (uint32_t i = 0; i < router->touched_count; i++)
        metas[i] = tablet_router_meta(router, router->touched[i]);
    err =
        replicator_seal(run->replicator, router->touched, metas, router->touched_count, &run->msg);
    free(metas);
    return err;
}

static int open_output(struct load_run *run)
{
    struct replicator_options options = {.calls = run->context->calls,
                                         .clock = run->context->clock,
                                         .plan = &run->plan,
                                         .node = run->node,
                                         .epoch = run->epoch,
                                         .stopped = must_stop,
                                         .ctx = run};
    int err = tablet_router_init(&run->router, &run->plan, emit, run);

    return err != 0 ? err : replicator_open(&options, &run->replicator);
}

static int prepare(struct load_run *run)
{
    int err = row_mapping_build(&run->plan.schema, run->options, clock_wall_us(run->context->clock),
                                &run->mapping, &run->msg);

    if (err != 0)
        return err;
    /* The memtables and rowsets take this load's rules from its copy of the schema. */
    for (uint32_t i = 0; i < run->plan.schema.column_count; i++)
        run->plan.schema.columns[i].rule = run->mapping.targets[i].rule;
    run->plan.schema.keeps_added =
        run->options->partial || run->plan.schema.key_model == KEY_AGGREGATE;
    err = row_converter_init(&run->converter, &run->mapping, run->options, &run->log);
    run->converter.auto_next = run->plan.auto_first;
    run->converter.auto_end = run->plan.auto_end;
    run->converter.report = run->options->report_conversions ? &run->result->conversions : NULL;
    if (err == 0 && (err = partitioner_open(&run->partitioner, run->options->partitions,
                                            &run->msg)) == TG_INVALID)
        return err;
    if (err == 0)
        err = open_output(run);
    return err == 0 ? 0 : internal_error(run, err);
}

static int write_rows(struct load_run *run)
{
    const struct load_file whole = {.body = run->source,
                                    .compression = run->options->compression,
                                    .size_hint = run->request->size_hint};
    int err = prepare(run);

    if (err == 0)
        err = run->source->next_file != NULL ? read_files(run) : read_file(run, &whole);
    if (err == 0)
        err = check_quality(run, true);
    return err == 0 ? seal(run) : err;
}

static int add_copied(void *data, const struct vector *columns, uint32_t rows)
{
    struct load_run *run = data;
    const struct row_batch batch = {.columns = (struct vector *)columns,
                                    .column_count = schema_stored_count(&run->plan.schema),
                                    .rows = rows,
                                    .count = rows};
    int err = tablet_router_add(&run->router, &batch, NULL, memory_share(run));

    if (err == 0)
        err = charge_memory(run, NULL);
    return err != 0 ? err : check_worker(run, &run->msg);
}

static int copy_rows(struct load_run *run)
{
    for (uint32_t i = 0; i < run->plan.schema.column_count; i++)
        run->plan.schema.columns[i].rule = RULE_REPLACE;
    run->converter.auto_next = run->plan.auto_first;
    run->msg.text[0] = 0;
    int err = run->plan.partitions.count == 1 ? open_output(run) : TG_INVALID;

    if (err == 0)
        err = replicator_follow_plan(run->replicator);
    if (err == 0)
        err = run->request->copy(run->request->data, &run->plan.schema, add_copied, run, &run->msg);
    if (err != 0)
        return run->msg.text[0] != 0 ? err : internal_error(run, err);
    return seal(run);
}

static int make_report(struct load_run *run, struct msg_load_done *message)
{
    struct tablet_router *router = &run->router;

    message->rows = router->rows;
    message->auto_used = run->converter.auto_next - run->plan.auto_first;
    message->bytes = run->source->received;
    message->tablets = calloc((size_t)router->touched_count + 1, sizeof *message->tablets);
    if (message->tablets == NULL)
        return internal_error(run, TG_NOMEM);
    for (uint32_t i = 0; i < router->touched_count; i++) {
        uint32_t bucket = router->touched[i];
        const struct rowset_meta *meta = tablet_router_meta(router, bucket);
        message->tablets[message->tablet_count++] =
            (struct load_report_tablet){.tablet = meta->tablet,
                                        .sealed = replicator_sealed(run->replicator, bucket),
                                        .rows = meta->rows,
                                        .bytes = meta->bytes,
                                        .digest = meta->digest};
    }
    return 0;
}

int load_body_run(struct load_run *run)
{
    struct load_result *result = run->result;

    TG_CHECK(!loop_is_current_thread(run->context->loop));
    error_log_init(&run->log, run->context->errors);
    int err = run->request->copy != NULL ? copy_rows(run) : write_rows(run);
    if (err == 0)
        err = make_report(run, &run->report);

    const char *file = error_log_finish(&run->log);
    snprintf(result->error_file, sizeof result->error_file, "%s", file != NULL ? file : "");
    snprintf(result->first_error, sizeof result->first_error, "%s", run->log.first);
    result->total_rows = run->converter.total;
    result->unselected_rows = run->converter.unselected;
    result->filtered_rows = run->converter.filtered;
    result->bytes = run->source->received;

    (void)load_memory_change(&run->context->memory, &run->held, 0);
    replicator_close(run->replicator);
    partitioner_close(&run->partitioner);
    tablet_router_close(&run->router);
    row_converter_close(&run->converter);
    row_mapping_close(&run->mapping);
    error_log_close(&run->log);
    return err;
}
