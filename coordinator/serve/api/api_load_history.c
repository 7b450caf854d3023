/* SPDX-License-Identifier: Apache-2.0 */
/* Combines the load histories of the participants, and this coordinator's list of aborted loads.
 * Participants that do not respond are named. */
#include "coordinator/serve/api/api_load_history.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/proto/msg_load_history.h"
#include "coordinator/serve/api/api_request.h"
#include "coordinator/serve/statement/fan_out.h"

enum { ERRORS_LISTED_MAX = 1000 };

/* Zero or "" matches all. */
struct error_filter {
    char db[NAME_BYTES];
    char table[NAME_BYTES];
    txn_id txn;
    uint64_t time_us;
};

struct history_call {
    struct fan_out fan_out; /* must be first */
    struct api_request *request;
    void (*print)(const struct history_call *call, struct json_writer *out);

    node_id only; /* 0 asks all participants */

    uint64_t first_interval;
    struct load_interval
        *intervals; /* LOAD_INTERVALS sums of loads, oldest first; then those of reads */
    struct error_filter filter;
    struct buf errors; /* of struct load_error, newest first */
};

static void respond(const struct history_call *call)
{
    struct buf json = BUF_INIT;
    struct json_writer out;

    json_writer_init(&out, &json, 0);
    json_writer_object(&out);
    call->print(call, &out);
    json_member_array(&out, "missing_participants");
    for (uint32_t i = 0; i < call->fan_out.call_count; i++)
        if (!call->fan_out.calls[i].responded)
            json_writer_uint(&out, call->fan_out.calls[i].node);
    json_writer_array_end(&out);
    json_writer_object_end(&out);
    api_respond_json(call->request, &json);
}

static void finish(struct fan_out *fan_out)
{
    struct history_call *call = (struct history_call *)fan_out;

    if (call->request->exchange != NULL)
        respond(call);
    api_request_unref(call->request);
    buf_close(&call->errors);
    free(call->intervals);
    free(call);
}

static void start(const struct history_call *initial)
{
    struct history_call *call = tg_must_calloc(1, sizeof *call);

    *call = *initial;
    call->fan_out.done = finish;
    api_request_ref(call->request);
    fan_out_start(&call->fan_out, call->request->frontend, slice_of(NULL, 0), call->only);
}

/* ---- _load_stats ---- */

static void merge_intervals(struct load_interval *sums, uint64_t first,
                            const struct load_interval *parts, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        uint64_t index = parts[i].number - first; /* wraps if older */

        if (index < LOAD_INTERVALS)
            load_interval_merge(&sums[index], &parts[i]);
    }
}

static int add_stats(struct fan_out *fan_out, node_id node, struct slice header)
{
    struct history_call *call = (struct history_call *)fan_out;
    struct msg_load_stats_reply reply;
    int err = msg_load_stats_reply_decode(header, &reply);

    (void)node;
    merge_intervals(call->intervals, call->first_interval, reply.intervals, reply.count);
    merge_intervals(call->intervals + LOAD_INTERVALS, call->first_interval, reply.reads,
                    reply.read_count);
    msg_load_stats_reply_close(&reply);
    return err;
}

static void print_percentile(const struct load_interval *interval, const char *name,
                             unsigned percent, struct json_writer *out)
{
    json_writer_key(out, name);
    if (interval->succeeded > 0)
        json_writer_uint(out, load_interval_percentile(interval, percent));
    else
        json_writer_null(out);
}

static void print_stats(const struct history_call *call, struct json_writer *out)
{
    json_member_uint(out, "interval_s", LOAD_INTERVAL_US / 1000000);
    json_member_array(out, "intervals");
    for (uint32_t i = 0; i < LOAD_INTERVALS; i++) {
        const struct load_interval *interval = &call->intervals[i];
        const struct load_interval *reads = interval + LOAD_INTERVALS;

        json_writer_object(out);
        json_member_uint(out, "start_us", (call->first_interval + i) * LOAD_INTERVAL_US);
        json_member_uint(out, "succeeded", interval->succeeded);
        json_member_uint(out, "failed", interval->failed);
        json_member_uint(out, "rows", interval->rows);
        json_member_uint(out, "bytes", interval->bytes);
        print_percentile(interval, "p50_ms", 50, out);
        print_percentile(interval, "p99_ms", 99, out);
        json_member_uint(out, "begin_ms", interval->begin_ms);
        json_member_uint(out, "read_ms", interval->read_ms);
        json_member_uint(out, "write_ms", interval->write_ms);
        json_member_uint(out, "replica_ms", interval->replica_ms);
        json_member_uint(out, "commit_ms", interval->commit_ms);
        json_member_uint(out, "slowest_ms", interval->slowest_ms);
        json_member_uint(out, "slowest_participant", interval->slowest);
        json_member_uint(out, "reads_succeeded", reads->succeeded);
        json_member_uint(out, "reads_failed", reads->failed);
        print_percentile(reads, "read_p50_us", 50, out);
        print_percentile(reads, "read_p99_us", 99, out);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
}

void api_load_stats(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    struct api_request *request = api_request_accept(ctx, exchange);
    struct history_call call = {.fan_out = {.type = MSG_LOAD_STATS, .add = add_stats},
                                .request = request,
                                .print = print_stats};

    (void)params;
    call.only = (node_id)http_query_uint(&request->query, "participant", 1, UINT32_MAX, 0);
    if (!api_request_check_params(request))
        return;
    call.first_interval =
        clock_wall_us(request->frontend->link->dispatch->clock) / LOAD_INTERVAL_US -
        (LOAD_INTERVALS - 1);
    call.intervals = tg_must_calloc(2 * (size_t)LOAD_INTERVALS, sizeof *call.intervals);
    start(&call);
}

/* ---- _load_errors ---- */

static bool matches(const struct error_filter *filter, const struct load_error *error)
{
    return (filter->db[0] == '\0' || strcmp(filter->db, error->db) == 0) &&
           (filter->table[0] == '\0' || strcmp(filter->table, error->table) == 0) &&
           (filter->txn == 0 || filter->txn == error->txn) &&
           (filter->time_us == 0 || filter->time_us == error->time_us);
}

/* The message and the error log quote rows, so the loads of others need SELECT_PRIV on the table that
 * was loaded, under its current name. If it is gone, or the participant is too old to identify it,
 * that takes a wider grant, as for a transaction. A load that never began has read no rows. */
static int authorize(const struct api_request *request, const struct load_error *error)
{
    const struct state *state = consensus_state(request->frontend->link->dispatch->consensus);
    const struct table *table = catalog_table_by_id(&state->catalog, error->loaded_table);
    struct guard *guard = request->frontend->options.login.guard;
    const char *user = request->user.user;
    const struct txn *txn = txn_table_find(&state->txns, error->txn);
    /* The participant's clock is a substitute for the log's. */
    const bool is_own = users_is_owner(&state->users, user, error->user,
                                       txn != NULL ? txn->begin_us : error->time_us);
    const uint32_t need = is_own ? NEED_ANY : PRIV_SELECT;

    if (table_is_live(table))
        return guard_check(guard, user, need,
                           catalog_database_by_id(&state->catalog, table->db)->name, table->name,
                           NULL);
    if (error->txn == 0 || is_own)
        return guard_check(guard, user, need, error->db, error->table, NULL);
    const struct database *db =
        txn != NULL ? catalog_database_by_id(&state->catalog, txn->db) : NULL;
    return guard_check(guard, user, need, db != NULL ? db->name : "", "", NULL);
}

static int newest_first(const void *a, const void *b)
{
    uint64_t x = ((const struct load_error *)a)->time_us;
    uint64_t y = ((const struct load_error *)b)->time_us;

    return (x < y) - (x > y);
}

static int add_listed(struct history_call *call, const struct load_error *list, uint32_t count)
{
    const size_t size = sizeof(struct load_error);
    struct buf *errors = &call->errors;
    int err = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (!matches(&call->filter, &list[i]))
            continue;
        int refusal = authorize(call->request, &list[i]);
        if (refusal == 0)
            buf_append(errors, &list[i], size);
        else if (refusal != TG_REFUSED)
            err = refusal;
    }
    if (errors->len > 0)
        qsort(errors->data, errors->len / size, size, newest_first);
    errors->len = MIN(errors->len, ERRORS_LISTED_MAX * size);
    return err != 0 ? err : errors->err;
}

static int add_errors(struct fan_out *fan_out, node_id node, struct slice header)
{
    struct msg_load_errors_reply reply;
    int err = msg_load_errors_reply_decode(header, &reply);

    (void)node;
    if (err == 0)
        err = add_listed((struct history_call *)fan_out, reply.errors, reply.count);
    msg_load_errors_reply_close(&reply);
    return err;
}

static void print_errors(const struct history_call *call, struct json_writer *out)
{
    const struct load_error *error = (const void *)call->errors.data;

    json_member_array(out, "loads");
    for (size_t left = call->errors.len / sizeof *error; left > 0; left--, error++) {
        json_writer_object(out);
        json_member_uint(out, "participant", error->node);
        json_member_uint(out, "time_us", error->time_us);
        json_member_uint(out, "txn", error->txn);
        json_member_str(out, "db", error->db);
        json_member_str(out, "table", error->table);
        json_member_str(out, "label", error->label);
        json_member_str(out, "user", error->user);
        json_member_str(out, "status", error->status);
        json_member_str(out, "message", error->message);
        json_member_uint(out, "total_rows", error->total_rows);
        json_member_uint(out, "filtered_rows", error->filtered_rows);
        json_member_uint(out, "changed_values", error->changed_values);
        json_member_uint(out, "unknown_fields", error->unknown_fields);
        json_member_bool(out, "stopped_early", error->stopped_early);
        if (error->first_error[0] != '\0')
            json_member_str(out, "first_error", error->first_error);
        if (error->file[0] != '\0')
            json_member_str(out, "file", error->file);
        if (error->error_file[0] != '\0')
            json_member_str(out, "error_file", error->error_file);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
}

void api_load_errors(void *ctx, struct http_exchange *exchange, const struct http_params *params)
{
    struct api_request *request = api_request_accept(ctx, exchange);
    struct history_call call = {.fan_out = {.type = MSG_LOAD_ERRORS, .add = add_errors},
                                .request = request,
                                .print = print_errors};
    struct error_filter *filter = &call.filter;

    (void)params;
    http_query_text(&request->query, "db", filter->db, sizeof filter->db);
    http_query_text(&request->query, "table", filter->table, sizeof filter->table);
    filter->txn = http_query_uint(&request->query, "txn", 1, UINT64_MAX, 0);
    filter->time_us = http_query_uint(&request->query, "time_us", 1, UINT64_MAX, 0);
    if (!api_request_check_params(request))
        return;
    const struct aborted_loads *aborted = &frontend_state(request->frontend)->aborted_loads;
    const int err = add_listed(&call, aborted->list, aborted->count);
    if (err == 0) {
        start(&call);
        return;
    }
    buf_close(&call.errors);
    api_respond_failure(request, err, tg_strerror(err));
}
