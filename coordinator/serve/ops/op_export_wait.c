/* SPDX-License-Identifier: Apache-2.0 */
/* A waiting call holds no pointer into the state. It looks its table and its job up again after every
 * batch and tick, so it follows a table that is swapped, and fails if the export is stopped. */
#include "coordinator/serve/ops/op_export_wait.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/checksum.h"
#include "common/base/time_text.h"
#include "coordinator/leader/job/export_planner.h"
#include "coordinator/leader/job/export_readers.h"
#include "coordinator/leader/job/job_daemon.h"
#include "coordinator/machine/apply/export_history.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/state/txn_access.h"
#include "coordinator/serve/ops/op_call.h"

/* What a call finds at one moment. */
struct finding {
    const struct job *job; /* that serves it */
    struct export_backlog backlog;
    struct export_read read;
};

static struct daemon *daemon_of(const struct op_call *call)
{
    return call->context.jobs != NULL ? *call->context.jobs : NULL;
}

static const struct job_planner *find_planner(void *daemon, const struct job *job)
{
    return job_daemon_find(daemon, job);
}

static struct job_view view_of(const struct op_call *call)
{
    struct consensus *consensus = call->context.consensus;

    return (struct job_view){.state = op_state(call),
                             .now_ms = op_now_ms(call),
                             .elapsed_ms = consensus->ops->elapsed_ms(consensus),
                             .find = find_planner,
                             .data = daemon_of(call)};
}

static bool is_failing(const void *view, const struct job *job)
{
    return export_is_failing(view, job);
}

/* A history needs the privilege on its table, as the change feed does. */
int op_find_exported(const struct op_call *call, const struct table **table, bool *is_history,
                     struct tg_errmsg *msg)
{
    const struct database *db = catalog_database(&op_state(call)->catalog, call->db);

    *table = db != NULL ? history_find_table(db, call->table) : NULL;
    *is_history =
        *table != NULL && op_authorize(call, PRIV_SELECT, call->db, (*table)->name, NULL) == 0;
    if (*is_history)
        return 0;
    const int err = op_authorize(call, PRIV_SELECT, call->db, call->table, msg);

    return err != 0 ? err : op_find_table(call, table, msg);
}

const struct job *op_export_of(const struct op_call *call, const struct table *table,
                               bool is_history, struct tg_errmsg *msg)
{
    const struct job_view view = view_of(call);

    return export_of(view.state, table, is_history, is_failing, &view, msg);
}

/* ---- Looking at the export ---- */

/* Sets found->job, and found->backlog.table unless the call is for a whole database. */
static int find_job(const struct op_call *call, struct finding *found, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const struct table **table = &found->backlog.table;

    if (call->lake.job == 0) {
        bool is_history;
        const int err = op_find_exported(call, table, &is_history, msg);

        if (err != 0)
            return err;
        found->job = op_export_of(call, *table, is_history, msg);
        if (found->job == NULL && !call->lake.accepts_stale)
            found->job = export_first_of(state, *table, is_history);
        if (found->job == NULL)
            return TG_NOT_FOUND;
        const bool is_never_added = is_history && found->job->lake.is_database &&
                                    history_check_table(state, *table, msg) != 0;

        return is_never_added ? TG_NOT_FOUND : 0;
    }
    const struct job *job = jobs_find(&state->jobs, call->lake.job);

    if (job == NULL || catalog_database_by_id(&state->catalog, job->db) == NULL)
        return tg_fail(msg, TG_NOT_FOUND,
                       "the export was stopped, or its database was dropped; see SHOW ALL EXPORT");
    found->job = job;
    *table = export_current_table(state, job, job);
    if (*table == NULL && !job->lake.is_database)
        return tg_fail(msg, TG_NOT_FOUND, "the table of export %s was dropped", job->name);
    return 0;
}

static int examine(const struct op_call *call, uint64_t asked_us, struct finding *found,
                   struct tg_errmsg *msg)
{
    const struct job_view view = view_of(call);
    const enum export_demand demand = call->lake.is_exact        ? EXPORT_EXACT
                                      : call->lake.accepts_stale ? EXPORT_STALE
                                                                 : EXPORT_FRESH;

    *found = (struct finding){0};
    const int err = find_job(call, found, msg);
    if (err != 0)
        return err;
    found->backlog.job = found->job;
    const struct table *table = found->backlog.table;

    if (table == NULL) {
        found->read = export_read_database(&view, found->job, demand, asked_us, &found->backlog);
        return 0;
    }
    found->read = export_read_table(&view, found->job, table, demand, asked_us);
    /* A wait for the export of a table includes its history. */
    const struct job *history =
        call->lake.job != 0 ? history_job(view.state, found->job, table) : NULL;

    if (found->read.is_exported && history != NULL) {
        found->backlog.job = history;
        found->read = export_read_table(&view, history, table, demand, asked_us);
    }
    return 0;
}

/* Also tells the planner what the call waits for. */
static bool is_pending(const struct op_call *call)
{
    struct finding found;

    if (examine(call, call->lake.asked_us, &found, &(struct tg_errmsg){0}) != 0)
        return false;
    const enum export_verdict verdict = export_read_decide(&found.read);

    if (verdict == EXPORT_SERVE || verdict == EXPORT_FAIL)
        return false;
    job_daemon_note_reader(daemon_of(call), export_round_starter(op_state(call), found.backlog.job),
                           verdict == EXPORT_START_ROUND);
    return true;
}

/* ---- Retries ----
 *
 * If a table keeps changing and its rounds take longer than a wait, no request ever gets the commits before
 * itself. A retry may then get those before its first attempt. Iceberg's requests have no id, so a retry is
 * recognized by its user and its address. */

static uint64_t key_of(const struct op_call *call, const struct job *job)
{
    char text[NAME_BYTES + CLIENT_ADDRESS_BYTES + 32];

    snprintf(text, sizeof text, "%" PRIu64 " %s %s", job->id, call->client, call->user);
    return checksum64(text, strlen(text));
}

/* The entry of the call's earlier attempt, or NULL. */
static struct failed_read *find_attempt(const struct op_call *call, const struct job *job)
{
    struct op_waits *waits = call->context.waits;
    const uint64_t key = key_of(call, job), now_ms = op_now_ms(call);

    for (size_t i = 0; waits != NULL && i < FAILED_READS_MAX; i++)
        if (waits->failed_reads[i].key == key && now_ms < waits->failed_reads[i].until_ms)
            return &waits->failed_reads[i];
    return NULL;
}

static void remember_attempt(const struct op_call *call, const struct job *job)
{
    struct op_waits *waits = call->context.waits;
    struct failed_read *entry = find_attempt(call, job);

    if (waits == NULL)
        return;
    if (entry == NULL) {
        entry = waits->failed_reads;
        for (size_t i = 1; i < FAILED_READS_MAX; i++)
            if (waits->failed_reads[i].until_ms < entry->until_ms)
                entry = &waits->failed_reads[i];
        *entry = (struct failed_read){.key = key_of(call, job), .asked_us = call->lake.asked_us};
    }
    entry->until_ms = op_now_ms(call) + EXPORT_RETRY_MS + OP_WAIT_MS_MAX; /* the retry waits too */
}

static bool is_starving(const struct op_call *call, const struct finding *found,
                        const struct failed_read *attempt)
{
    const struct table *table = found->backlog.table;
    struct finding earlier;

    return attempt != NULL && table != NULL &&
           table_version_time(table, table->visible) > call->lake.asked_us &&
           examine(call, attempt->asked_us, &earlier, &(struct tg_errmsg){0}) == 0 &&
           earlier.read.is_exported;
}

/* ---- Responding ---- */

static void describe_cause(const struct op_call *call, const struct finding *found,
                           struct tg_errmsg *cause)
{
    const struct state *state = op_state(call);
    const struct job *job = found->backlog.job, *definition = jobs_definition(&state->jobs, job);
    const struct job_view view = view_of(call);

    if (found->read.is_paused) {
        tg_fail(cause, TG_IO, "it is paused; run RESUME EXPORT");
        return;
    }
    if (export_is_failing(&view, definition))
        job = definition;
    const char *error = job->failed ? job->reason : view.find(view.data, job)->error;

    if (error[0] != '\0' && job_allows(state, job, call->user, PRIV_SELECT)) /* as in SHOW EXPORT */
        tg_fail(cause, TG_IO, "%s", error);
    else if (error[0] != '\0' || found->read.is_failing)
        tg_fail(cause, TG_IO, "it is failing; see SHOW EXPORT");
    else
        tg_fail(cause, TG_IO, "its round has not ended yet");
}

static void describe_lag(const struct op_call *call, const struct finding *found,
                         struct tg_errmsg *lag)
{
    const struct state *state = op_state(call);
    const struct job *job = found->backlog.job;
    const struct table *table = found->backlog.table;
    const bool shows_table = table != NULL && op_may_see(call, call->db, table->name);
    const uint64_t seconds = export_lag_seconds(state, job, clock_wall_us(call->context.clock));
    struct tg_errmsg cause;

    describe_cause(call, found, &cause);
    tg_fail(lag, TG_IO, "export %s is %" PRIu64 " s behind %s %s%s: %.260s", job->name,
            MAX(seconds, 1), shows_table ? "table" : "database",
            shows_table ? table->name : call->db, job->lake.is_history ? " in its history" : "",
            cause.text);
}

/* The response of WAIT EXPORT. `lag` is NULL if the export has caught up. */
static void respond_time(struct op_call *call, const char *lag)
{
    struct result result = {0};

    op_begin_result(call, &result);
    result_time(&result, call->lake.asked_us);
    result_text(&result, lag);
    op_respond_result(call, &result);
}

static int fail_lagging(struct op_call *call, const struct finding *found, struct tg_errmsg *msg)
{
    const bool has_timed_out = !found->read.is_paused && !found->read.is_failing;
    char time[TIME_TEXT_SIZE];
    struct tg_errmsg lag;

    describe_lag(call, found, &lag);
    if (!call->lake.is_exact) {
        if (has_timed_out)
            remember_attempt(call, found->job);
        return tg_fail(msg, TG_IO, "%.420s; retry, or read old rows with the warehouse \"stale\"",
                       lag.text);
    }
    if (!has_timed_out) /* a person must act, so clients should not retry */
        return tg_fail_with(msg, TG_CONFLICT, &lag);
    if (op_call_arg(call, "poll")->number != 0) {
        respond_time(call, lag.text);
        return 0;
    }
    time_text_print(call->lake.asked_us, time);
    return tg_fail(msg, TG_IO, "%.420s; to go on waiting, repeat this with TIME '%s'", lag.text,
                   time);
}

/* Runs once the call has nothing to wait for, or no time left. */
static int conclude(struct op_call *call, struct tg_errmsg *msg)
{
    struct finding found;
    const int err = examine(call, call->lake.asked_us, &found, msg);

    if (err != 0)
        return err;
    struct failed_read *attempt =
        call->lake.is_exact || call->lake.accepts_stale ? NULL : find_attempt(call, found.job);

    found.read.has_timed_out = true;
    found.read.is_starving = !found.read.is_exported && is_starving(call, &found, attempt);
    if (export_read_decide(&found.read) != EXPORT_SERVE)
        return fail_lagging(call, &found, msg);
    if (!found.read.is_exported) /* the server is told how old the rows may be */
        call->lake.asked_us = found.read.is_starving ? attempt->asked_us : 0;
    if (attempt != NULL)
        attempt->until_ms = 0;
    return call->lake.serve(call, found.job, msg);
}

static int check_room(const struct op_call *call, struct tg_errmsg *msg)
{
    const struct op_waits *waits = call->context.waits;
    uint32_t all = 0, own = 0;

    for (const struct op_call *other = waits != NULL ? waits->first : NULL; other != NULL;
         other = other->next) {
        all += other->is_pending == is_pending;
        own += other->is_pending == is_pending && strcmp(other->user, call->user) == 0;
    }
    if (all < EXPORT_WAITERS_MAX && own < EXPORT_WAITERS_PER_USER)
        return 0;
    return tg_fail(msg, TG_LIMIT,
                   "too many readers are waiting for exports (limit %d, and %d for a user); retry "
                   "later",
                   EXPORT_WAITERS_MAX, EXPORT_WAITERS_PER_USER);
}

int op_await_export(struct op_call *call, struct export_request request, uint64_t wait_ms,
                    struct tg_errmsg *msg)
{
    call->lake = request;
    if (!is_pending(call))
        return conclude(call, msg);
    const int err = check_room(call, msg);

    if (err != 0)
        return err;
    call->after_wait = conclude;
    op_wait(call, is_pending, wait_ms);
    return 0;
}

/* ---- WAIT EXPORT ---- */

static int respond_exported(struct op_call *call, const struct job *job, struct tg_errmsg *msg)
{
    (void)job, (void)msg;
    respond_time(call, NULL);
    return 0;
}

int op_wait_export(struct op_call *call, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const struct op_value *time = op_call_arg(call, "time");
    const struct database *db = NULL;
    int err = op_authorize(call, NEED_ANY, call->db, "", msg);

    if (err != 0 || (err = op_find_db(call, &db, msg)) != 0 ||
        (err = state_require_level(state, FEATURE_SAFE_DEFAULTS, "WAIT EXPORT", msg)) != 0)
        return err;
    const struct job *job = jobs_named(&state->jobs, EXPORT_JOB, db->id, call->table);

    if (job == NULL || !job_allows(state, job, call->user, PRIV_ALL)) {
        err = op_authorize(call, NEED_ANY, call->db, call->table, msg);
        return err != 0
                   ? err
                   : tg_fail(msg, TG_NOT_FOUND,
                             "database %s has no export named %s; SHOW EXPORT lists their names",
                             call->db, call->table);
    }
    const struct export_request request = {
        .job = job->id,
        .asked_us = time->given ? MIN(time->number, state->timestamp_us) : state->timestamp_us,
        .is_exact = true,
        .serve = respond_exported};

    return op_await_export(call, request, op_call_arg(call, "wait_ms")->number, msg);
}
