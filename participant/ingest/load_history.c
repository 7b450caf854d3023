/* SPDX-License-Identifier: Apache-2.0 */
/* Recent load statistics and errors. */
#include "participant/ingest/load_history.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/metrics.h"
#include "participant/ingest/load.h"

#define COPY_TEXT(to, from) snprintf(to, sizeof(to), "%.*s", (int)sizeof(to) - 1, from)

static void count_loads(enum load_status status, uint64_t loads, uint64_t rows, uint64_t bytes)
{
    struct metric_label label = {"status", load_status_name(status)};

    metric_add(metric_counter("tidegate_loads_total", "finished loads", &label, 1), loads);
    metric_add(metric_counter("tidegate_load_rows_total", "rows loaded successfully", NULL, 0),
               rows);
    metric_add(metric_counter("tidegate_load_bytes_total", "input bytes of loads", NULL, 0), bytes);
}

static void count_small(bool on_loop, bool leased)
{
    metric_add(metric_counter("tidegate_loads_on_loop_total",
                              "small loads that were parsed without a worker thread", NULL, 0),
               on_loop);
    metric_add(metric_counter("tidegate_loads_leased_total",
                              "small loads that used a load lease instead of a begin", NULL, 0),
               leased);
}

static void count_rejected(bool is_rejected)
{
    metric_add(metric_counter("tidegate_loads_rejected_total",
                              "failed loads whose request or rows were at fault", NULL, 0),
               is_rejected);
}

/* Takes the report of a load that has succeeded. */
static void count_changes(const struct conversion_report *report)
{
    metric_add(metric_counter("tidegate_loads_changed_total",
                              "successful loads that changed a value or ignored an unknown field",
                              NULL, 0),
               conversion_report_has_losses(report));
    metric_add(metric_counter("tidegate_load_changed_values_total",
                              "values that successful loads rounded, truncated or stored as NULL",
                              NULL, 0),
               report->total);
    metric_add(metric_counter("tidegate_load_unknown_fields_total",
                              "values that successful loads ignored because no column takes them",
                              NULL, 0),
               report->unknown);
}

static bool has_stored_changes(const struct load_result *result)
{
    return (result->status == LOAD_SUCCESS || result->status == LOAD_PUBLISH_TIMEOUT) &&
           conversion_report_has_losses(&result->conversions);
}

/* A load that was denied access has no error code. */
static bool is_request_at_fault(int err)
{
    return err == 0 || err == TG_DATA_QUALITY || tg_err_http_status(err) / 100 == 4;
}

void load_metrics_init(void)
{
    count_rejected(false);
    count_changes(&(struct conversion_report){0});
    count_small(false, false);
    for (enum load_status status = LOAD_SUCCESS; status <= LOAD_UNKNOWN; status++)
        count_loads(status, 0, 0, 0);
}

void load_metrics_add(const struct load_result *result)
{
    count_loads(result->status, 1, result->loaded_rows, result->bytes);
    count_rejected(result->status == LOAD_FAIL && is_request_at_fault(result->err));
    count_small(result->on_loop, result->leased);
    if (has_stored_changes(result))
        count_changes(&result->conversions);
}

static bool has_only_changes(const struct load_error *error)
{
    return error->filtered_rows == 0 && (error->changed_values > 0 || error->unknown_fields > 0);
}

/* Returns a free entry, or else the oldest. A writer that changes values in every load must not displace all
 * failures, so once such loads hold half of the entries, the oldest of those is taken. */
static struct load_error *take_entry(struct load_history *history)
{
    struct load_error *oldest = history->errors, *oldest_change = NULL;
    uint32_t changes = 0;

    if (history->error_count++ < LOAD_ERRORS_MAX)
        return &history->errors[history->error_count - 1];
    for (struct load_error *e = history->errors; e < history->errors + LOAD_ERRORS_MAX; e++) {
        if (e->time_us < oldest->time_us)
            oldest = e;
        if (has_only_changes(e) && (changes++ == 0 || e->time_us < oldest_change->time_us))
            oldest_change = e;
    }
    return changes >= LOAD_ERRORS_MAX / 2 ? oldest_change : oldest;
}

static void add_error(struct load_history *history, node_id node, uint64_t now_us,
                      const struct load_request *request, const struct load_result *result)
{
    struct load_error *error = take_entry(history);

    history->last_error_us = MAX(now_us, history->last_error_us + 1);
    *error = (struct load_error){.node = node,
                                 .time_us = history->last_error_us,
                                 .txn = result->txn,
                                 .loaded_table = result->table,
                                 .total_rows = result->total_rows,
                                 .filtered_rows = result->filtered_rows,
                                 .stopped_early = result->stopped_early};
    COPY_TEXT(error->db, request->db);
    COPY_TEXT(error->table, request->table);
    COPY_TEXT(error->label, result->txn != 0 ? result->label : request->options->label);
    COPY_TEXT(error->user, request->user);
    COPY_TEXT(error->status, load_status_name(result->status));
    COPY_TEXT(error->message, result->message);
    COPY_TEXT(error->error_file, result->error_file);
    COPY_TEXT(error->first_error, result->first_error);
    COPY_TEXT(error->file, result->file[0] != '\0' ? result->file : request->options->file_name);
    if (has_stored_changes(result)) {
        struct tg_errmsg changes;

        conversion_report_describe(&result->conversions, &changes);
        COPY_TEXT(error->message, changes.text);
        error->changed_values = result->conversions.total;
        error->unknown_fields = result->conversions.unknown;
    }
}

static struct load_interval *interval_at(struct load_interval *ring, uint64_t now_us)
{
    const uint64_t number = now_us / LOAD_INTERVAL_US;
    struct load_interval *interval = &ring[number % LOAD_INTERVALS];

    if (interval->number != number)
        *interval = (struct load_interval){.number = number};
    return interval;
}

/* Whether a Routine Load gave up the batch in its normal work: the batch has no rows, its job was paused,
 * its topic has grown, or its table has to change first. */
static bool is_abandoned_batch(const struct load_result *result)
{
    return result->input_err == TG_ALTERED ||
           (result->input_err == TG_CANCELED && result->filtered_rows == 0);
}

void load_history_add(struct load_history *history, node_id node, uint64_t now_us,
                      const struct load_request *request, const struct load_result *result)
{
    bool failed = result->status == LOAD_FAIL || result->status == LOAD_UNKNOWN;

    if (request->system || request->copy != NULL)
        return;
    if (request->attach != NULL && is_abandoned_batch(result))
        return;
    load_metrics_add(result);
    if (result->status == LOAD_LABEL_EXISTS)
        return;
    struct load_interval *interval = interval_at(history->intervals, now_us);
    if (failed) {
        interval->failed++;
    } else {
        const struct load_interval one = {.succeeded = 1,
                                          .rows = result->loaded_rows,
                                          .bytes = result->bytes,
                                          .begin_ms = result->begin_ms,
                                          .read_ms = result->read_ms,
                                          .write_ms = result->write_ms -
                                                      MIN(result->write_ms, result->replica_ms),
                                          .replica_ms = result->replica_ms,
                                          .commit_ms = result->commit_ms,
                                          .slowest_ms = result->replica_ms,
                                          .slowest = result->slowest};

        load_interval_merge(interval, &one);
        load_interval_add_latency(interval, result->load_ms);
    }
    /* If another load has failed the transaction, that one is listed. */
    if ((failed && result->cause != CAUSE_LOAD_FAILED) || result->filtered_rows > 0 ||
        has_stored_changes(result))
        add_error(history, node, now_us, request, result);
}

void load_history_add_read(struct load_history *history, uint64_t now_us, uint64_t latency_us,
                           int status)
{
    struct load_interval *interval = interval_at(history->reads, now_us);

    history->read_count++;
    history->failed_reads += status >= 500;
    if (status != 0) {
        interval->failed++;
    } else {
        interval->succeeded++;
        load_interval_add_latency(interval, latency_us);
    }
}

void load_history_encode(struct load_history *history, uint16_t type, struct buf *out)
{
    struct msg_load_stats_reply stats = {.count = LOAD_INTERVALS,
                                         .intervals = history->intervals,
                                         .read_count = LOAD_INTERVALS,
                                         .reads = history->reads};
    struct msg_load_errors_reply errors = {
        .count = (uint32_t)MIN(history->error_count, LOAD_ERRORS_MAX), .errors = history->errors};

    if (type == MSG_LOAD_STATS)
        msg_load_stats_reply_encode(&stats, out);
    else
        msg_load_errors_reply_encode(&errors, out);
}
