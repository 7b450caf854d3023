/* SPDX-License-Identifier: Apache-2.0 */
/* The worker side of a load: parses, converts, routes, replicates and seals the input. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/fair_share.h"
#include "common/format/decompressor.h"
#include "participant/convert/row_rules.h"
#include "participant/ingest/body_queue.h"
#include "participant/ingest/load_run.h"

enum {
    LOAD_SHARE_MIN = 4 * 1024 * 1024, /* memtable bytes, however many loads are active */
    LOAD_SMALL_BYTES = 4 * 1024 * 1024,
    LOAD_MEMORY_WAIT_MS = 5000
};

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

int load_run_no_memory(struct load_run *run)
{
    const struct tg_errmsg reason = run->msg;

    atomic_fetch_add(&run->context->memory_refusals, 1);
    return tg_fail(&run->msg, TG_NOMEM, "[INTERNAL_ERROR]%.400s", reason.text);
}

static int internal_error(struct load_run *run, int err)
{
    if (run->tally.auto_values.err == TG_INVALID)
        return tg_fail(
            &run->msg, err,
            "[DATA_QUALITY_ERROR]a row supplies an AUTO_INCREMENT key in the range that the load "
            "has generated for earlier rows; load the rows that have keys first");
    if (run->tally.auto_values.err == TG_LIMIT)
        return tg_fail(&run->msg, err,
                       "[INTERNAL_ERROR]the load has used all %" PRIu64
                       " AUTO_INCREMENT values available to it; split the load, or use a table "
                       "with a lower first value",
                       run->plan.auto_end - run->plan.auto_first);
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

/* Returns this load's share of the memtable budget, in bytes. */
static size_t memory_share(struct load_run *run)
{
    unsigned active = atomic_load(&run->context->active);
    uint64_t share = run->context->memory_total_bytes / (active > 0 ? active : 1);

    if (share > run->context->memory_bytes)
        share = run->context->memory_bytes;
    return share < LOAD_SHARE_MIN ? LOAD_SHARE_MIN : (size_t)share;
}

/* Whether less than this many quarters of the loads' budget are free. */
static bool is_short_of_memory(const struct load_run *run, unsigned quarters)
{
    const struct memory_budget *memory = run->context->memory;

    return memory != NULL && memory_budget_available(memory) < memory->limit / 4 * quarters;
}

/* Helpers cost memory, so they are used only while the node has plenty. */
static struct thread_pool *available_helpers(const struct load_run *run)
{
    return is_short_of_memory(run, 2) ? NULL : run->context->helpers;
}

/* Works in smaller pieces while memory is short, before an allocation has to be refused. */
static int adapt_to_memory(struct load_run *run)
{
    struct tablet_router *router = &run->router;
    const bool is_short = is_short_of_memory(run, 2);

    run->msg.text[0] = 0;
    replicator_limit_backlog(run->replicator, is_short ? 0 : memory_share(run) / 8);
    int err = tablet_router_set_helpers(router, available_helpers(run));
    if (err == 0 && is_short)
        err = tablet_router_release(
            router, is_short_of_memory(run, 1)
                        ? MIN(memory_budget_available(run->context->memory) / 256, LOAD_SHARE_MIN)
                        : memory_share(run));
    if (err == 0 && !memory_charge_set(&run->queue_memory, queue_memory(run)))
        err = TG_NOMEM;
    return err == 0 || run->msg.text[0] != 0 ? err : internal_error(run, err);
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

/* Fills the parser's buffer and adds to *bytes. Sets *final at end of input. */
static int fill(struct load_run *run, struct load_source *source, uint8_t *at, size_t space,
                uint64_t *bytes, bool *final)
{
    uint64_t began = clock_monotonic_ms(run->context->clock);
    int err = 0;

    while (space > 0 && !*final) {
        size_t n;
        err = source->read(source, at, space, run->deadline_ms, &n, &run->msg);
        if (err != 0)
            break;
        *final = n == 0;
        *bytes += n;
        chunk_parser_filled(run->parser, n);
        FAILPOINT("recv.mid_body");
        at += n;
        space -= n;
    }
    run->result->read_ms += clock_monotonic_ms(run->context->clock) - began;
    if (err == TG_CORRUPT) /* the client's bytes, not a node's */
        run->result->err = TG_INVALID;
    if (err != 0 || run->request->system)
        return err;
    return load_check_size(run->context, run->options,
                           *bytes > source->received ? *bytes : source->received, &run->msg);
}

/* Enforces max_filter_ratio. Before the end of input, only a ratio of 0 can be decided. */
static int check_quality(struct load_run *run, bool at_end)
{
    uint64_t total = run->tally.total - run->tally.unselected;
    uint64_t filtered = run->tally.filtered;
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

static int route(struct load_run *run, const struct field_rows *rows, struct row_batch *batch)
{
    uint32_t converted = batch->count;
    int err = partitioner_run(&run->partitioner, batch, rows->lines, &run->msg);

    run->tally.filtered += converted - batch->count;
    if (err == 0)
        err = replicator_follow_plan(run->replicator);
    if (err == 0)
        err =
            tablet_router_add(&run->router, batch, run->partitioner.partitions, memory_share(run));
    if (err == TG_LIMIT && run->router.touched_count == LOAD_TABLETS_MAX)
        return tg_fail(
            &run->msg, TG_TOO_LARGE,
            "[INTERNAL_ERROR]the load writes more than %d tablets; split it by partition",
            LOAD_TABLETS_MAX);
    return err;
}

/* Below feature level 2 a rowset has one set of rules, so an omitted field would erase a value. */
static int check_complete(struct load_run *run, const struct row_batch *batch)
{
    const struct row_mapping *m = &run->mapping;

    for (uint32_t i = 0; i < batch->count; i++) {
        const uint32_t row = batch->selected != NULL ? batch->selected[i] : i;
        const bool deletes = batch->columns[m->target_count - 1].fixed[row] != 0;

        for (const struct row_target *t = m->targets; t < m->targets + m->target_count; t++)
            if (row_rules_omits(&batch->columns[m->target_count], row, t) &&
                (!deletes || t->rule == RULE_SEQUENCE))
                return tg_fail(&run->msg, TG_UNSUPPORTED,
                               "[ANALYSIS_ERROR]a row of the partial update omits column '%s', "
                               "which needs feature level 2; upgrade all nodes, or give every row "
                               "the same fields and list them in the header 'columns'",
                               t->name);
    }
    return 0;
}

static int consume(void *ctx, const struct field_rows *rows, struct row_batch *batch)
{
    struct load_run *run = ctx;
    int err = run->mapping.by_row && run->plan.feature_level < 2 ? check_complete(run, batch) : 0;

    if (err == 0)
        err = route(run, rows, batch);
    if (err == 0 && rows->broken)
        return tg_fail(&run->msg, TG_DATA_QUALITY, "[DATA_QUALITY_ERROR]%.400s",
                       rows->bad_count > 0 ? rows->bad[rows->bad_count - 1].reason : "");
    if (err == 0)
        err = adapt_to_memory(run);
    if (err == 0)
        err = check_quality(run, false);
    return err != 0 ? err : check_worker(run, &run->msg);
}

/* An error in the rows before a failed read is the one to report, however far the read was ahead. */
static int fail_read(struct load_run *run, int read_err)
{
    const struct tg_errmsg reason = run->msg;

    run->msg.text[0] = 0;
    int err = chunk_parser_drain(run->parser);
    if (err != 0)
        return err;
    run->msg = reason;
    return read_err;
}

static int read_chunks(struct load_run *run, struct load_source *body, struct load_source *text)
{
    uint64_t bytes = 0;
    bool final = false;
    int err = 0;

    while (err == 0 && !final) {
        uint8_t *at;
        size_t space;

        err = chunk_parser_buffer(run->parser, &at, &space);
        if (err == 0)
            err = adapt_to_memory(run);
        if (err != 0)
            return err;
        err = fill(run, text, at, space, &bytes, &final);
        if (err != 0)
            return fail_read(run, err);
        run->msg.text[0] = 0;
        struct thread_pool *helpers = available_helpers(run);
        bool ahead = !final && (body->is_ahead == NULL || body->is_ahead(body));
        err = chunk_parser_parse(run->parser, ahead ? helpers : NULL, final);
        if (helpers == NULL)
            chunk_parser_shrink(run->parser);
    }
    return err;
}

static int read_file(struct load_run *run, const struct load_file *file)
{
    const struct chunk_parser_options options = {
        .load = run->options,
        .file = file,
        .mapping = &run->mapping,
        .schema = run->table_schema.column_count > 0 ? &run->table_schema : &run->plan.schema,
        .now_us = run->now_us,
        .chunk_bytes = run->context->chunk_bytes,
        .text_bytes_max = run->context->body_bytes_max,
        .tally = &run->tally,
        .stop = &run->canceled,
        .consume = consume,
        .ctx = run,
        .msg = &run->msg};
    struct decompressor *decompressor = NULL;

    run->msg.text[0] = 0; /* to detect whether a callee set a message */
    int err = chunk_parser_open(&options, &run->parser);
    if (err == 0 && file->compression != LOAD_PLAIN)
        err = decompressor_open(file->compression, file->body, run->context->body_bytes_max,
                                &decompressor);
    struct load_source *text =
        decompressor != NULL ? decompressor_source(decompressor) : file->body;
    if (err == 0 && text->accept != NULL)
        text->accept(text);
    if (err == 0)
        err = read_chunks(run, file->body, text);
    chunk_parser_close(run->parser);
    run->parser = NULL;
    decompressor_close(decompressor);
    return err == 0 || run->msg.text[0] != 0 ? err : internal_error(run, err);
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

/* The memtables and rowsets take this load's rules from the plan's schema. */
static int apply_rules(struct load_run *run)
{
    struct schema *schema = &run->plan.schema;

    for (uint32_t i = 0; i < schema->column_count; i++) {
        const struct row_target *target = &run->mapping.targets[i];
        const bool by_row = target->is_optional && run->plan.feature_level >= 2;
        const uint8_t rule = by_row ? (uint8_t)RULE_BY_ROW : target->rule;

        if (schema->columns[i].rule != rule && run->table_schema.column_count == 0 &&
            schema_copy(schema, &run->table_schema) != 0)
            return TG_NOMEM;
        schema->columns[i].rule = rule;
        schema->has_row_rules |= by_row;
    }
    schema->keeps_added = run->options->partial || schema->key_model == KEY_AGGREGATE;
    return 0;
}

static int set_zones(struct load_run *run)
{
    const struct load_request *request = run->request;
    struct tg_errmsg reason;

    if (request->system || request->copy != NULL) /* they convert no times */
        return 0;
    int err = load_options_set_zones(request->options, &run->plan.zones, &reason);
    return err != 0 ? tg_fail(&run->msg, err, "[INTERNAL_ERROR]%.400s", reason.text) : 0;
}

static int prepare(struct load_run *run)
{
    run->now_us = clock_wall_us(run->context->clock);
    int err = set_zones(run);

    if (err == 0)
        err = row_mapping_build(&run->plan.schema, run->options, run->now_us, &run->mapping,
                                &run->msg);
    if (err != 0)
        return err;
    err = apply_rules(run);
    if (err == 0 && (err = partitioner_open(&run->partitioner, run->options->partitions,
                                            &run->msg)) == TG_INVALID)
        return err;
    if (err == 0)
        err = open_output(run);
    return err == 0 ? 0 : internal_error(run, err);
}

static int scan_keys(struct load_run *run)
{
    const struct key_scan scan = {run->request->db, run->request->table, run->plan.table,
                                  &run->live.stopped, &run->tally.auto_values};
    struct tg_errmsg reason = {{0}};
    int err = run->context->scan_keys(run->context->scan_data, &scan, &reason);

    return err == 0
               ? 0
               : tg_fail(&run->msg, TG_BUSY,
                         "[INTERNAL_ERROR]could not read the AUTO_INCREMENT keys that the table "
                         "already has: %.300s; retry later",
                         reason.text[0] != 0 ? reason.text : tg_strerror(err));
}

static int write_rows(struct load_run *run)
{
    const struct load_file whole = {.body = run->source,
                                    .compression = run->options->compression,
                                    .size_hint = run->request->size_hint};
    int err = prepare(run);

    if (err == 0 && run->plan.must_scan_keys)
        err = scan_keys(run);
    if (err == 0)
        err = run->source->next_file != NULL ? read_files(run) : read_file(run, &whole);
    if (err == 0)
        err = check_quality(run, true);
    if ((err == 0 || err == TG_DATA_QUALITY) && run->tally.total > 0)
        run->report.schema_id = run->plan.schema.id;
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
        err = adapt_to_memory(run);
    return err != 0 ? err : check_worker(run, &run->msg);
}

static int copy_rows(struct load_run *run)
{
    for (uint32_t i = 0; i < run->plan.schema.column_count; i++)
        run->plan.schema.columns[i].rule = RULE_REPLACE;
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
    message->auto_used = run->tally.auto_values.next - run->plan.auto_first;
    message->bytes = run->source->received;
    message->tablets = calloc((size_t)router->touched_count + 1, sizeof *message->tablets);
    if (message->tablets == NULL ||
        auto_values_report(&run->tally.auto_values, &message->auto_report) != 0)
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
    run->tally = (struct row_tally){.log = &run->log, .report = &result->conversions};
    auto_values_init(&run->tally.auto_values, &run->plan.schema, run->plan.auto_first,
                     run->plan.auto_end);
    struct memory_account *account = memory_account_open(
        &(struct memory_account_options){.budget = run->context->memory,
                                         .user = fair_share_user(run->request->user),
                                         .small_bytes = LOAD_SMALL_BYTES,
                                         .guaranteed_bytes = LOAD_MEMORY_GUARANTEED,
                                         .wait_ms = LOAD_MEMORY_WAIT_MS,
                                         .stop = {&run->canceled, &run->live.stopped}});
    memory_account_enter(account);
    int err = run->request->copy != NULL ? copy_rows(run) : write_rows(run);
    memory_account_enter(NULL);
    if (memory_account_explain(account, err, &run->msg))
        load_run_no_memory(run);
    if (err == 0)
        err = make_report(run, &run->report);

    const char *file = error_log_finish(&run->log);
    snprintf(result->error_file, sizeof result->error_file, "%s", file != NULL ? file : "");
    snprintf(result->first_error, sizeof result->first_error, "%s", run->log.first);
    result->total_rows = run->tally.total;
    result->unselected_rows = run->tally.unselected;
    result->filtered_rows = run->tally.filtered;
    result->bytes = run->source->received;

    (void)memory_charge_set(&run->queue_memory, 0);
    replicator_close(run->replicator);
    partitioner_close(&run->partitioner);
    tablet_router_close(&run->router);
    row_mapping_close(&run->mapping);
    schema_close(&run->table_schema);
    error_log_close(&run->log);
    memory_account_close(account);
    return err;
}
