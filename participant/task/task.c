/* SPDX-License-Identifier: Apache-2.0 */
/* Runs on the task's thread, except for the callbacks of a load. */
#include "participant/task/task.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/completion.h"
#include "common/base/doris_status.h"
#include "common/types/type_binary.h"

enum { BATCH_GRACE_SECONDS = 300 }; /* to write and commit a batch after its interval */

struct task_call {
    struct task *task;
    struct load_request request;
    struct load_result result;
    bool is_counted;
    struct frame_header oversized; /* the first rejected message that no column can hold */
    struct completion done;
};

static void set_error_url(struct task *task, const char *file)
{
    struct job_batch *batch = &task->reply.batch;

    batch->error_url = tg_must_realloc(batch->error_url, JOB_ERROR_URL_BYTES);
    snprintf(batch->error_url, JOB_ERROR_URL_BYTES, "%s%s", task->error_url_prefix, file);
}

static void count_rows(struct task_call *call, const struct load_result *result)
{
    struct job_batch *batch = &call->task->reply.batch;

    call->is_counted = true;
    if (!call->task->order.has_safe_defaults) /* release 0.5.0 could not decode these */
        batch->summary.continuing_ms = batch->summary.other_ms = 0;
    job_counts_add(&batch->counts,
                   &(struct job_counts){.loaded = result->total_rows - result->filtered_rows -
                                                  result->unselected_rows,
                                        .filtered = result->filtered_rows,
                                        .unselected = result->unselected_rows,
                                        .bytes = result->bytes,
                                        .changed = result->conversions.total});
    if (call->task->order.takes_fingerprints) {
        /* A Routine Load reports unknown fields, so it does not count their STRUCTs as changed too. */
        batch->counts.changed -= result->conversions.only_members;
        batch->counts.unknown = result->conversions.unknown;
        memcpy(batch->counts.unknown_names, result->conversions.unknown_names, UNKNOWN_NAMES_BYTES);
    }
    if (result->error_file[0] != '\0')
        set_error_url(call->task, result->error_file);
}

static int attach(void *data, const struct load_result *result, struct job_batch *batch,
                  struct tg_errmsg *msg)
{
    struct task_call *call = data;

    count_rows(call, result);
    /* A commit would create a version. */
    if (call->task->reply.batch.counts.loaded == 0 && call->task->rejected.len == 0) {
        snprintf(call->task->reply.error, sizeof call->task->reply.error, "%s",
                 result->first_error);
        return tg_fail(msg, TG_CANCELED, "the batch has %s",
                       result->filtered_rows > 0 ? "bad rows, and no others to load"
                                                 : "no rows to load");
    }
    call->task->has_rows = true;
    record_copy(job_batch_record, &call->task->reply.batch, batch);
    return 0;
}

static void interrupt(void *data)
{
    atomic_store(&((struct task_call *)data)->task->stop, true);
}

static void on_loaded(void *data, const struct load_result *result)
{
    struct task_call *call = data;

    call->result = *result;
    completion_signal(&call->done, 0);
}

static void start_load(struct loop_call *post)
{
    struct task_call *call = post->data;

    load_start(call->task->loads, &call->request);
}

static void run_load(struct task_call *call)
{
    struct loop_call post = {.run = start_load, .data = call};

    call->request.db = call->task->order.db;
    call->request.user = call->task->order.owner;
    call->request.activity = activity_current();
    call->request.interrupt = interrupt;
    call->request.done = on_loaded;
    call->request.data = call;
    loop_post(call->task->loads->loop, &post);
    completion_wait(&call->done);
}

/* ---- Rejected messages ---- */

static void reject(void *data, struct frame_header header, struct slice message, const char *reason)
{
    struct task_call *call = data;
    struct buf *out = &call->task->rejected;

    if (message.len > STRING_BYTES_MAX) {
        if (call->oversized.bytes == 0)
            call->oversized = header;
        return;
    }
    buf_printf(out,
               "{\"job\":\"%s\",\"kafka_partition\":%d,\"kafka_offset\":%" PRId64 ",\"reason\":",
               call->task->order.name, header.partition, header.offset);
    json_append_string(out, slice_of(reason, strnlen(reason, TG_ERRMSG_MAX)));
    buf_append_str(out, ",\"message\":\"");
    binary_append_text(message, out);
    buf_append_str(out, "\"}\n");
}

static int read_rejected(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                         size_t *n, struct tg_errmsg *msg)
{
    const struct buf *rows = source->ctx;

    (void)deadline_ms;
    (void)msg;
    *n = MIN(cap, rows->len - (size_t)source->received);
    memcpy(out, rows->data + source->received, *n);
    source->received += *n;
    return 0;
}

static const char *rejected_header(void *ctx, const char *name)
{
    (void)ctx;
    return strcmp(name, "format") == 0 ? "json" : NULL;
}

static int store_rejected(void *data, txn_id txn, struct tg_errmsg *msg)
{
    const struct task_call *batch = data;
    struct task *task = batch->task;
    const struct job_target *table = &task->order.rejected;
    struct load_source source = {.read = read_rejected, .ctx = &task->rejected};
    struct load_options options;
    struct task_call call = {.task = task,
                             .done = COMPLETION_INIT,
                             .request = {.table = table->name,
                                         .options = &options,
                                         .source = &source,
                                         .size_hint = task->rejected.len,
                                         .expected_table = table->table,
                                         .expected_schema = task->order.rejected_schema}};

    if (batch->oversized.bytes != 0)
        return tg_fail(msg, TG_DATA_QUALITY,
                       "partition %d, offset %" PRId64
                       ": the message is bad, and too large for table %s; set the job's offset "
                       "after it, which discards the message",
                       batch->oversized.partition, batch->oversized.offset, table->name);
    if (task->rejected.len == 0 || task->rejected.err != 0)
        return task->rejected.err == 0
                   ? 0
                   : tg_fail(msg, TG_NOMEM, "out of memory for rejected messages");
    int err = load_options_parse(rejected_header, NULL, "", &options, msg);
    options.join = txn;
    options.timeout_ms = BATCH_GRACE_SECONDS * 1000;
    options.strict_mode = options.commit_options.of_rejected = true;
    options.chooses_exactness = true; /* of_rejected has its own checks */
    if (err == 0)
        run_load(&call);
    load_options_close(&options);
    if (call.result.status != LOAD_SUCCESS)
        err = tg_fail(msg, call.result.input_err != 0 ? call.result.input_err : TG_TXN_ABORTED,
                      "%s", doris_reason(call.result.message));
    else if (call.result.conversions.unknown > 0)
        err = tg_fail(msg, TG_INVALID, "it lacks the columns %s; add them",
                      call.result.conversions.unknown_names);
    return err == 0
               ? 0
               : tg_wrap(msg, err, "could not store rejected messages in table %s", table->name);
}

/* ---- Tasks ---- */

int task_load(struct task *task, struct load_request request, struct tg_errmsg *msg)
{
    struct task_call call = {.task = task, .done = COMPLETION_INIT};
    const struct load_result *result = &call.result;

    request.table = task->order.target.name;
    request.options = &task->options;
    request.expected_table = task->order.target.table;
    request.expected_schema = task->order.schema;
    request.attach = task->order.kind == ROUTINE_LOAD ? attach : NULL;
    request.summary = task->order.takes_summary ? &task->reply.batch.summary : NULL;
    if (task->order.rejected.table != 0) {
        request.reject = reject;
        request.store_rejected = store_rejected;
    }
    if (task->order.limits.evolves) {
        request.needed_change = &task->reply.change;
        request.changes_max = task->order.limits.changes_left;
    }
    call.request = request;
    run_load(&call);
    buf_close(&task->rejected);
    task->fatal_frame = result->fatal_frame.bytes != 0 ? result->fatal_frame : call.oversized;
    task->lacks_row = result->lacks_row;
    if (!call.is_counted)
        count_rows(&call, result);
    else if (!task->has_rows && result->input_err != TG_ALTERED)
        return 0;
    if (result->status == LOAD_SUCCESS || result->status == LOAD_PUBLISH_TIMEOUT) {
        task->reply.loads++;
        return 0;
    }
    if (result->input_err == TG_DATA_QUALITY && result->first_error[0] != '\0' &&
        !result->has_fatal_row)
        return tg_fail(msg, TG_DATA_QUALITY, "%s; first error: %s", result->message,
                       result->first_error);
    /* Back-pressure acts before the input is read. This is a limit that the rows themselves exceed. */
    if (result->input_err == TG_LIMIT)
        return tg_fail(msg, TG_TOO_LARGE, "%s", result->message);
    return tg_fail(msg, result->input_err != 0 ? result->input_err : TG_TXN_ABORTED, "%s",
                   result->message);
}

static const char *header(void *ctx, const char *name)
{
    const struct msg_task *order = ctx;
    const struct job_target *target = &order->target;
    const char *value =
        job_header(target, name, order->kind == ROUTINE_LOAD && order->has_safe_defaults);

    if (strcmp(name, "format") == 0 && job_target_is_avro(target))
        return "json"; /* which the parser makes of it; see load_options.avro */
    /* A job that has recorded no zone must not follow the cluster's. */
    return value == NULL && strcmp(name, "timezone") == 0 ? TIME_ZONE_LEGACY : value;
}

static int prepare(struct task *task, struct tg_errmsg *msg)
{
    struct msg_task *order = &task->order;
    struct load_options *options = &task->options;
    struct job_batch *batch = &task->reply.batch;
    int err = load_options_parse(header, order, "", options, msg);

    /* The error limits span tasks, so the commit applies them. */
    options->max_filter_ratio = order->limits.error_ratio > 0 ? 1 : 0;
    options->sender = SENDER_JOB;
    batch->job = order->job;
    batch->generation = order->generation;
    if (order->kind == BROKER_LOAD) {
        options->join = order->txn;
        options->two_phase_commit = true;
        options->timeout_ms = order->limits.timeout_seconds * 1000;
    } else if (order->kind == ROUTINE_LOAD && order->action == TASK_LOAD) {
        /* The labels of clients cannot contain a dot. */
        snprintf(options->label, sizeof options->label, "%.64s.%" PRIu64 ".%016" PRIx64,
                 order->name, order->job, order->id);
        options->timeout_ms = (order->limits.batch_seconds + BATCH_GRACE_SECONDS) * 1000;
        batch->range_count = order->cursor_count;
        batch->ranges = tg_must_calloc(order->cursor_count, sizeof *batch->ranges);
        for (uint32_t i = 0; i < order->cursor_count; i++)
            batch->ranges[i] = job_range_at(&order->cursors[i]);
    }
    return err == TG_LIMIT ? TG_INVALID : err;
}

static bool is_permanent(int err)
{
    static const int errors[] = {TG_INVALID, TG_SYNTAX,     TG_UNSUPPORTED, TG_NOT_FOUND,
                                 TG_DENIED,  TG_REFUSED,    TG_EXPIRED,     TG_CONFLICT,
                                 TG_CORRUPT, TG_INCOMPLETE, TG_TOO_LARGE,   TG_DATA_QUALITY};

    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++)
        if (errors[i] == err)
            return true;
    return false;
}

/* Whether the job repeats a task that has failed with this error. A Routine Load retries refusals, since the
 * other server may accept it later. A Broker Load does not, because a user waits for it. */
static bool may_retry(enum job_kind kind, int err)
{
    return kind == EXPORT_JOB ? err != TG_CONFLICT : kind == ROUTINE_LOAD && err == TG_DENIED;
}

static void log_failure(struct task *task)
{
    struct error_log log;

    error_log_init(&log, task->loads->errors);
    error_log_add(&log, 0, task->reply.error, slice_str(""));
    const char *file = error_log_finish(&log);
    if (file != NULL)
        set_error_url(task, file);
    error_log_close(&log);
}

void task_run(struct task *task, const struct task_source *source)
{
    const bool is_probe = task->order.action == TASK_PROBE;
    struct tg_errmsg msg = {0};
    int err = prepare(task, &msg);

    if (err == 0 && source->load == NULL)
        err = tg_fail(&msg, TG_UNSUPPORTED, "this participant cannot read the job's source");
    else if (err == 0 && atomic_load(&task->stop)) /* while it waited for a thread */
        err = TG_CANCELED;
    else if (err == 0)
        err = (is_probe ? source->probe : source->load)(source->ctx, task, &msg);
    load_options_close(&task->options);
    if (task->reply.change.count > 0) {
        TG_CHECK(err != 0);
        task->reply.outcome = TASK_EVOLVE;
        task->reply.schema = task->order.schema;
    } else if (err != 0) {
        task->reply.outcome = is_permanent(err) ? TASK_FAILED : TASK_RETRY;
        task->reply.may_retry = may_retry(task->order.kind, err);
        snprintf(task->reply.error, sizeof task->reply.error, "%s",
                 msg.text[0] != '\0' ? msg.text : tg_strerror(err));
        const bool pauses = is_permanent(err) && !task->reply.may_retry;

        /* The ErrorURL of a paused job explains the pause. Filtered rows already have a log. */
        if (task->order.kind == ROUTINE_LOAD && pauses && err != TG_DATA_QUALITY)
            log_failure(task);
    } else if (task->order.kind == ROUTINE_LOAD && !is_probe && !task->has_rows) {
        task->reply.outcome = TASK_NO_ROWS;
    } else {
        task->reply.outcome = TASK_DONE;
    }
}
