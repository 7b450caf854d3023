/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on Routine Loads and Broker Loads, and those that exports share with them. */
#include "coordinator/machine/apply/jobs.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/base/fair_share.h"
#include "coordinator/machine/apply/export_history.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/kept_partitions.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/dependents.h"
#include "coordinator/machine/state/txn_access.h"

enum { WINDOW_BATCHES = 10 }; /* of max_batch_rows, as in Doris */
enum {
    NEW_TABLE_JOBS_MAX = 512
}; /* in one command, which bounds its time and the growth of the state */

static int fail_stale(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_STALE, "the job has changed or ended meanwhile");
}

struct job *jobs_find_running(const struct state *state, const struct job_batch *batch)
{
    struct job *job = jobs_find(&state->jobs, batch->job);
    return job != NULL && job->state == JOB_RUNNING && job->generation == batch->generation ? job
                                                                                            : NULL;
}

static void abort_attempt(struct state *state, const struct job *job, const char *reason)
{
    struct txn *txn = txn_table_find(&state->txns, job->txn);
    char text[COMMAND_REASON_BYTES];
    snprintf(text, sizeof text, "%.*s", COMMAND_REASON_BYTES - 1, reason);
    if (txn != NULL && txn->state == TXN_PREPARE)
        txn_set_aborted(state, txn, NULL, text);
}

/* A final state invalidates the pointer, except for a part of an export, which the caller then removes. */
static void set_state(struct state *state, struct job *job, enum job_state to, const char *reason)
{
    abort_attempt(state, job, reason);
    job->state = to;
    job->failed_at = 0;
    job->doubt = DOUBT_NONE;
    job->changed_us = state->timestamp_us;
    job->changed_elapsed_ms = state->elapsed_ms;
    job->window_rows = job->window_errors = 0;
    snprintf(job->reason, sizeof job->reason, "%s", reason);
    if (job_has_ended(job) && job->kind == EXPORT_JOB)
        export_drop_hold(state, job);
    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, job, &t);) {
        t.job->failed &= to == JOB_PAUSED; /* and then keeps its own reason */
        if (t.job->state != to)
            set_state(state, t.job, to, "");
        else if (to == JOB_RUNNING)
            t.job->generation++; /* RESUME ends its wait for a retry or a check */
    }
    if (job->lake.is_database) /* the user may have corrected a table since the round began */
        job->lake.round.time_us = 0;
    if ((job->lake.is_database || job->lake.has_history) && job_has_ended(job))
        jobs_remove_ended_tables(&state->jobs);
    if (!job_has_ended(job))
        job->generation++;
    else if (!job_is_part(job))
        jobs_retire(&state->jobs, job);
}

/* For a command that affects any number of jobs. It has no timestamps for aborting their transactions,
 * so a Broker Load is only kept from committing, and the leader cancels it. */
static void suspend(struct state *state, struct job *job, const char *reason)
{
    if (job->kind != BROKER_LOAD) {
        job->failed = true;
        set_state(state, job, JOB_PAUSED, reason);
    } else {
        job->outdated = true;
        snprintf(job->reason, sizeof job->reason, "%s", reason);
    }
}

static void keep_error_url(struct job *job, const struct job_batch *batch)
{
    if (batch->error_url != NULL)
        snprintf(job->error_url, sizeof job->error_url, "%s", batch->error_url);
}

static int check_quality(const struct job *job, const struct job_counts *counts,
                         struct tg_errmsg *msg)
{
    const uint64_t errors = job->window_errors + counts->filtered;
    const uint64_t rows = job->window_rows + counts->loaded + counts->filtered;
    const bool too_many = errors > job->limits.error_rows;

    if (counts->filtered > 0 && (too_many || (__uint128_t)errors * JOB_RATIO_ONE >
                                                 (__uint128_t)rows * job->limits.error_ratio))
        return tg_fail(msg, TG_DATA_QUALITY,
                       DORIS_DATA_QUALITY "too many filtered rows: %" PRIu64 " of %" PRIu64
                                          ", which is more than %s allows; see the error log",
                       errors, rows, too_many ? "max_error_number" : "max_filter_ratio");
    return 0;
}

/* ---- Statements ---- */

static int begin_first_attempt(struct state *state, const struct database *db,
                               const struct command_job *command, struct apply_result *result)
{
    struct command_begin begin = {.key = command->key,
                                  .two_phase = true,
                                  .timeout_ms = command->job.limits.timeout_seconds * 1000,
                                  .label_free_until = command->label_free_until};
    snprintf(begin.db, sizeof begin.db, "%s", db->name);
    memcpy(begin.label, command->job.name, sizeof begin.label);
    memcpy(begin.user, command->job.owner, sizeof begin.user);
    return apply_txn_begin(state, &begin, result);
}

/* The job has held its label since it was created, so the label needs no check. */
static void begin_attempt(struct state *state, struct database *db, struct job *job)
{
    struct txn *txn = txn_create(state, state->next_txn++, db, job->name, job->owner);
    txn->two_phase = txn->explicit_begin = true;
    txn->timeout_ms = job->limits.timeout_seconds * 1000;
    job->txn = txn->id;
}

/* Jobs from a backup got their shares in another order, and may have lost their owners. */
static int check_room(const struct state *state, const char *owner, bool is_import, bool of_brokers,
                      struct tg_errmsg *msg)
{
    const uint32_t limit = of_brokers ? BROKER_JOBS_LIMIT : JOBS_LIMIT;
    const struct jobs *jobs = &state->jobs;
    uint32_t count = 0, held = 0;

    for (uint32_t i = 0; jobs->count >= limit && i < jobs->count; i++)
        if (!of_brokers || jobs->list[i].kind == BROKER_LOAD) {
            count++;
            held += strcmp(jobs->list[i].owner, owner) == 0;
        }
    if (is_import ? count < limit + fair_share_reserve(limit)
                  : fair_share_available(limit, count, held) > 0)
        return 0;
    return tg_fail(msg, TG_LIMIT,
                   "the cluster already has %u %s; stop some or wait for them to finish", count,
                   of_brokers ? "Broker Loads" : "load jobs");
}

static int check_new_job(const struct state *state, const struct job *job,
                         const struct database *db, bool is_import, struct tg_errmsg *msg)
{
    if (db == NULL || db->id == SYSTEM_DB_ID)
        return tg_fail(msg, TG_NOT_FOUND, "the database was dropped or is read-only");
    if (job_is_part(job))
        return tg_fail(msg, TG_INVALID, "only an export can add a table job or a history job");
    if (job->kind == BROKER_LOAD && check_room(state, job->owner, is_import, true, msg) != 0)
        return TG_LIMIT;
    return check_room(state, job->owner, is_import, false, msg);
}

static int check_name(const struct state *state, const struct job *job, const struct database *db,
                      struct tg_errmsg *msg)
{
    if (jobs_named(&state->jobs, job->kind, db->id, job->name) != NULL)
        return tg_fail(msg, TG_EXISTS, "Name %s already used in db %s", job->name, db->name);
    if (txn_check_state_size(state, msg) != 0)
        return TG_LIMIT;
    const int err = job->kind == EXPORT_JOB ? export_check_new(state, job, msg) : 0;

    return err != 0 ? err : history_check_export(state, job, msg);
}

static void add_job(struct state *state, const struct job *given, enum job_state initial,
                    txn_id txn)
{
    struct job *job = jobs_add(&state->jobs, given);
    job->id = state->seq;
    job->state = initial;
    job->generation = 1;
    job->created_us = job->changed_us = state->timestamp_us;
    job->changed_elapsed_ms = state->elapsed_ms;
    job->txn = txn;
    job->last_version = job->failed_at = 0; /* a backup has those of another cluster */
    job->due_ms = job->complete_us = 0;
    if (job->kind == EXPORT_JOB && !job->lake.is_database)
        export_add_hold(state, job);
    kept_start(state, job);
}

static void inherit_settings(const struct state *state, struct job *job, const struct job *database)
{
    const struct table *table = catalog_stored_table(&state->catalog, job->targets[0].table);

    job->lake.keep_dropped_partitions = database->lake.keep_dropped_partitions && table != NULL &&
                                        table->partitions.kind != PARTITION_NONE &&
                                        !job->lake.is_history;
    memcpy(job->owner, database->owner, sizeof job->owner);
    job->limits = database->limits;
    job->lake.keep_seconds = database->lake.keep_seconds;
    job->lake.file_rows = database->lake.file_rows;
    job->lake.merge_on_read = database->lake.merge_on_read && !job->lake.is_history;
}

/* Adds a table job or a history job to an export. Invalidates pointers to jobs. */
static void add_part(struct state *state, const struct job *definition, const struct table *table,
                     bool is_history)
{
    char location[EXPORT_LOCATION_BYTES];
    struct job_target target = {.table = table->id};
    struct job job = {.kind = EXPORT_JOB,
                      .db = table->db,
                      .target_count = 1,
                      .targets = &target,
                      .lake = {.location = definition->lake.location,
                               .is_table_job = definition->lake.is_database,
                               .is_history = is_history}};

    TG_CHECK(!definition->lake.is_database || !export_omits(definition, table));
    if (is_history) {
        TG_CHECK(history_location(definition, location));
        job.lake.location = location;
    }
    memcpy(target.name, table->name, sizeof target.name);
    memcpy(job.name, definition->name, sizeof job.name);
    inherit_settings(state, &job, definition);
    state->seq++; /* for its id */
    add_job(state, &job, definition->state, 0);
}

/* Passes skip_to_version from an export to its parts. Each table numbers its own versions, so the
 * property must not reach a version that a table has yet to commit. */
static void distribute_skip(struct state *state, struct job *definition)
{
    struct properties *given = &definition->targets[0].headers;
    const char *text = properties_get(given, "skip_to_version");
    uint64_t version;

    if (text == NULL || !ascii_parse_uint(text, 0, INT64_MAX, &version))
        return;
    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, definition, &t);) {
        const struct table *table = catalog_stored_table(&state->catalog, t.job->targets[0].table);
        char number[24];

        if (!export_needs_all_changes(t.job) || table == NULL)
            continue;
        snprintf(number, sizeof number, "%" PRIu64, MIN(version, table->visible));
        properties_set(&t.job->targets[0].headers, "skip_to_version", number);
    }
    if (definition->lake.is_database)
        properties_remove(given, "skip_to_version");
}

/* Follows the creation or the change of a job. The export of a table gets its history job now; that of a
 * database gets them in its next round. Invalidates pointers to jobs. */
static void update_parts(struct state *state, uint64_t id)
{
    const struct job *job = jobs_find(&state->jobs, id);
    const struct table *table = catalog_live_table(&state->catalog, job->targets[0].table);

    if (table != NULL && history_is_missing(state, job, table))
        add_part(state, job, table, true);
    distribute_skip(state, jobs_find(&state->jobs, id));
}

/* The Iceberg tables stay as they are, like that of a stopped export. The export itself does not move. */
static void stop_histories(struct state *state, const struct job *definition)
{
    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, definition, &t);)
        if (t.job->lake.is_history)
            set_state(state, t.job, JOB_STOPPED, "");
    jobs_remove_ended_tables(&state->jobs);
}

/* Allows one partition to a job that begins to read change events from a topic. See
 * job_partition_limit(). */
static void limit_partitions(struct job *job)
{
    if (job_has_envelope(job))
        job->partition_limit = 1;
}

int apply_load_job_create(struct state *state, const struct command_job *command,
                          struct apply_result *result)
{
    const struct database *db = catalog_database_by_id(&state->catalog, command->job.db);
    int err = check_new_job(state, &command->job, db, false, &result->msg);
    if (err == 0)
        err = export_check_excluded(state, &command->job, NULL, &result->msg);
    if (err == 0)
        err = command->job.kind == BROKER_LOAD ? begin_first_attempt(state, db, command, result)
                                               : check_name(state, &command->job, db, &result->msg);
    if (err != 0 || result->repeated)
        return err;
    struct job job = command->job;
    limit_partitions(&job);
    add_job(state, &job, JOB_RUNNING, result->txn);
    update_parts(state, state->seq);
    result->txn = 0; /* the statement does not wait for it */
    return 0;
}

/* Whether `job` is what importing `given` made, and has not changed since. */
static bool is_import_of(const struct job *job, struct job given)
{
    struct buf have = BUF_INIT, want = BUF_INIT;

    given.id = job->id;
    given.state = JOB_PAUSED;
    given.generation = 1;
    given.created_us = given.changed_us = job->created_us;
    given.changed_elapsed_ms = job->changed_elapsed_ms;
    given.txn = 0;
    given.last_version = given.failed_at = 0;
    given.due_ms = job->due_ms;
    given.complete_us = job->complete_us;
    record_encode(job_record, job, &have);
    record_encode(job_record, &given, &want);
    TG_CHECK_MEMORY(have.err == 0 && want.err == 0);
    const bool is_equal = slice_equal(buf_slice(&have), buf_slice(&want));
    buf_close(&have);
    buf_close(&want);
    return is_equal;
}

/* A Broker Load holds its label from now on, but has no transaction until it is resumed. */
int apply_load_job_import(struct state *state, const struct command_job *command,
                          struct apply_result *result)
{
    const struct job *given = &command->job;
    const struct database *db = catalog_database_by_id(&state->catalog, given->db);
    const struct job *old = jobs_named(&state->jobs, given->kind, given->db, given->name);

    result->repeated = old != NULL && is_import_of(old, *given);
    if (result->repeated)
        return 0;
    int err = check_new_job(state, given, db, true, &result->msg);
    if (err != 0 || (err = check_name(state, given, db, &result->msg)) != 0)
        return err;
    if (given->kind == BROKER_LOAD) {
        const struct txn *txn = txn_table_find_label(&state->txns, db->id, given->name);
        if (txn != NULL && txn->state != TXN_ABORTED)
            return txn_fail_label_used(txn, result);
        if (txn_table_needs_lookup(&state->txns, db->id, given->name, command->label_free_until))
            return txn_fail_needs_archive(result);
    }
    add_job(state, given, JOB_PAUSED, 0);
    return 0;
}

static int check_stops_keeping(const struct state *state, const struct job *job,
                               struct tg_errmsg *msg)
{
    int err = kept_check_disable(state, job, msg);

    for (struct table_jobs t = {0}; err == 0 && jobs_next_table(&state->jobs, job, &t);)
        err = kept_check_disable(state, t.job, msg);
    return err;
}

static bool reads_same_events(const struct job *old, const struct job *altered)
{
    const char *before = properties_get(&old->source, "kafka_topic");
    const char *after = properties_get(&altered->source, "kafka_topic");

    return job_has_envelope(old) && before != NULL && after != NULL && strcmp(before, after) == 0;
}

/* Whether the altered job may have to read messages that are older than those that the old one lacked. */
static bool may_read_older_events(const struct job *old, const struct job *altered)
{
    for (uint32_t i = 0; i < altered->cursor_count; i++) {
        const struct job_cursor *before = job_find_cursor(old, altered->cursors[i].partition);

        if (before == NULL || before->offset < 0 || altered->cursors[i].offset < before->offset)
            return true;
    }
    return !reads_same_events(old, altered);
}

/* The offsets in the command are current, because nothing changes within a paused generation. */
int apply_load_job_alter(struct state *state, const struct command_job *command,
                         struct apply_result *result)
{
    struct job *job = jobs_find(&state->jobs, command->job.id);
    if (job == NULL || job->generation != command->job.generation)
        return fail_stale(&result->msg);
    if (job->state != JOB_PAUSED)
        return tg_fail(&result->msg, TG_INVALID, "Only supports modification of PAUSED jobs%s",
                       job->kind == EXPORT_JOB ? "; run PAUSE EXPORT first"
                                               : "; run PAUSE ROUTINE LOAD first");
    if (export_check_excluded(state, &command->job, job, &result->msg) != 0)
        return TG_INVALID;
    if (kept_check_exclude(state, job, &command->job, &result->msg) != 0)
        return TG_REFUSED;
    if (job->kind == EXPORT_JOB && job->outdated &&
        export_check_location(state, &command->job, &result->msg) != 0)
        return TG_EXISTS;
    if (!command->job.lake.keep_dropped_partitions &&
        check_stops_keeping(state, job, &result->msg) != 0)
        return TG_REFUSED;
    const int err = history_check_export(state, &command->job, &result->msg);
    if (err != 0)
        return err;
    if (job->lake.has_history && !command->job.lake.has_history)
        stop_histories(state, job);
    struct job old = *job, altered = command->job;
    altered.stale_in_round = old.stale_in_round;
    altered.stale_in_set = old.stale_in_set;
    altered.due_ms = old.due_ms;
    altered.complete_us = may_read_older_events(&old, &altered) ? 0 : old.complete_us;
    if (!reads_same_events(&old, &altered))
        limit_partitions(&altered);
    record_copy(job_record, &altered, job);
    record_close(job_record, &old);
    job->generation++;
    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, job, &t);) {
        /* A drop can have added the table job before a restored export got its own location. */
        if (t.job->lake.is_table_job) {
            free(t.job->lake.location);
            t.job->lake.location = tg_must_strdup(job->lake.location);
        }
        inherit_settings(state, t.job, job);
        const char *loss = properties_get(&job->targets[0].headers, "accept_loss");
        if (loss != NULL && export_needs_all_changes(t.job))
            properties_set(&t.job->targets[0].headers, "accept_loss", loss);
        kept_start(state, t.job);
    }
    kept_start(state, job);
    update_parts(state, job->id);
    return 0;
}

/* Records that the user, who is resuming the job, has dealt with the loss for which it was paused. Any
 * other loss remains, and pauses the job again. */
static void accept_doubt(const struct state *state, struct job *job)
{
    switch (job->doubt) {
    case DOUBT_LOST_DELETES:
        job->lost_deletes_ms = 0;
        job->gaps_accepted_us = state_wall_us(state);
        break;
    case DOUBT_NEW_SNAPSHOT:
        message_summary_dismiss_snapshot(&job->summary);
        break;
    case DOUBT_UNMATCHED_PATHS:
        message_summary_dismiss_paths(&job->summary);
        break;
    case DOUBT_NONE:
        break;
    }
}

int apply_load_job_control(struct state *state, const struct command_job_control *command,
                           struct apply_result *result)
{
    static const char *const verbs[] = {
        [JOB_PAUSED] = "paused", [JOB_STOPPED] = "stopped", [JOB_CANCELLED] = "cancelled"};
    char reason[TG_ERRMSG_MAX] = "";
    bool found = command->count == 0;

    for (uint32_t i = 0; command->state == JOB_RUNNING && i < command->count; i++) {
        const struct job *job = jobs_find(&state->jobs, command->jobs[i]);
        if (job != NULL && job->outdated)
            return tg_fail(&result->msg, TG_INVALID, "could not resume job %s: %.350s", job->name,
                           job->reason);
    }
    if (command->state != JOB_RUNNING)
        snprintf(reason, sizeof reason, "%s by user '%s'%s%.400s", verbs[command->state],
                 state->acting_user, command->error[0] != '\0' ? " after this error: " : "",
                 command->error);
    for (uint32_t i = 0; i < command->count; i++) {
        struct job *job = jobs_find(&state->jobs, command->jobs[i]);
        found = found || job != NULL;
        /* A running export may wait for a retry, and that of a database may have paused tables. */
        const bool restarts = job != NULL && job->kind == EXPORT_JOB && job->state == JOB_RUNNING;
        if (job != NULL && (job->state != command->state || restarts)) {
            struct database *db = catalog_database_by_id(&state->catalog, job->db);
            const bool begins =
                job->kind == BROKER_LOAD && command->state == JOB_RUNNING && db != NULL;
            job->failed = false;
            if (command->state == JOB_RUNNING)
                accept_doubt(state, job);
            set_state(state, job, command->state, reason);
            if (begins)
                begin_attempt(state, db, job);
        }
    }
    return found ? 0 : tg_fail(&result->msg, TG_NOT_FOUND, "the job has already ended");
}

/* ---- Schema changes ---- */

static bool is_name_byte(char c)
{
    return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '_';
}

/* Whether a header has the name as a word. It is not parsed, so this may also find a literal. */
static bool mentions(const struct job_target *target, const char *header, const char *name)
{
    const char *text = properties_get(&target->headers, header);
    const size_t len = strlen(name);

    for (const char *at = text; at != NULL && *at != '\0'; at++)
        if ((at == text || !is_name_byte(at[-1])) && strncasecmp(at, name, len) == 0 &&
            !is_name_byte(at[len]))
            return true;
    return text != NULL && strchr(name, '`') != NULL; /* it would be escaped */
}

static bool names_column(const struct job_target *target, const char *name)
{
    return mentions(target, "columns", name) || mentions(target, "columns_from_path", name) ||
           mentions(target, "metadata_fields", name);
}

/* Whether the job reads the same input into the same columns as before. If not, sets `msg`. */
static bool still_fits(const struct job_target *target, const struct schema *old,
                       const struct schema *now, struct tg_errmsg *msg)
{
    const char *list = properties_get(&target->headers, "columns");
    const char *format = properties_get(&target->headers, "format");
    const bool is_csv = format == NULL || strncasecmp(format, "csv", 3) == 0;
    const bool by_position = is_csv || properties_get(&target->headers, "jsonpaths") != NULL;
    /* Without a list of fields, they are the table's columns. A list may have only assignments. */
    const bool implicit = list == NULL || list[strcspn(list, ",=")] == '=';
    const uint32_t count = schema_visible_count(old);
    bool moved = is_csv ? schema_visible_count(now) != count : schema_visible_count(now) < count;

    for (uint32_t i = 0; i < old->column_count; i++) {
        const char *name = old->columns[i].name;
        const int at = schema_find_id(now, old->columns[i].id);
        const char *new_name = at >= 0 ? now->columns[at].name : name;
        const uint32_t position = schema_position(old, i);

        moved = moved ||
                (position < count && (at < 0 || schema_position(now, (uint32_t)at) != position));
        if (strcmp(name, new_name) == 0 ||
            (names_column(target, new_name) && schema_find(old, new_name, strlen(new_name)) < 0))
            continue;
        if ((implicit && !by_position) ||
            (strcasecmp(name, new_name) != 0 && names_column(target, name))) {
            tg_fail(msg, TG_ALTERED, "column '%s' was renamed to '%s'", name, new_name);
            return false;
        }
    }
    tg_fail(msg, TG_ALTERED, "its fields are matched by position, and the columns have changed");
    return !(implicit && by_position && moved);
}

bool job_fits_schema(const struct job *job, table_id table, const struct schema *old,
                     const struct schema *now, struct tg_errmsg *why)
{
    /* Such loads fail instead of losing values. */
    if (job_has_envelope(job) || table == job_rejected_table(job))
        return true;
    for (uint32_t i = 0; i < job->target_count; i++)
        if (job->targets[i].table == table && !still_fits(&job->targets[i], old, now, why))
            return false;
    return true;
}

void jobs_follow_schema(struct state *state, const struct table *table)
{
    const struct schema *old = &table->history.list[table->history.count - 1].schema;

    for (uint32_t i = 0; i < state->jobs.count; i++) {
        struct job *job = &state->jobs.list[i];
        const bool is_routine = job->kind == ROUTINE_LOAD;
        char reason[TG_ERRMSG_MAX];
        struct tg_errmsg why;

        if (job->kind == EXPORT_JOB || job_fits_schema(job, table->id, old, &table->schema, &why))
            continue;
        snprintf(reason, sizeof reason, "the job would lose values of table %s: %.200s; %s",
                 table->name, why.text,
                 is_routine ? "set its COLUMNS with ALTER ROUTINE LOAD, and resume it"
                            : "submit it again for the new columns");
        job->outdated = true;
        suspend(state, job, reason);
    }
}

/* ---- Names ---- */

static bool has_lost_name(const struct state *state, const struct job *job,
                          const struct name_change *old)
{
    if (job->db != (old->db != 0 ? old->db : old->id) || job->created_us > old->time_us ||
        job_is_part(job))
        return false;
    if (job->lake.is_database)
        return old->db == 0 && catalog_database_by_id(&state->catalog, job->db) != NULL;
    for (uint32_t i = 0; i < job->target_count; i++) {
        const struct table *table = catalog_live_table(&state->catalog, job->targets[i].table);

        if (table != NULL && (old->db == 0 || (table->id == old->id &&
                                               strcmp(table->name, job->targets[i].name) != 0)))
            return true;
    }
    return false;
}

void jobs_lose_name(struct state *state, const struct name_change *old)
{
    static const char *const advice[] = {
        [ROUTINE_LOAD] =
            "stop the job and create it again, or ALTER and resume it to load the renamed one",
        [BROKER_LOAD] = "submit the job again",
        [EXPORT_JOB] = "stop the job and create it again, or resume it to export the renamed one"};

    for (uint32_t i = 0; i < state->jobs.count; i++) {
        struct job *job = &state->jobs.list[i];
        char reason[TG_ERRMSG_MAX];

        if (!has_lost_name(state, job, old))
            continue;
        snprintf(reason, sizeof reason,
                 "the job's %s was renamed, and '%s' now means another; %s%s%.250s",
                 old->db != 0 ? "table" : "database", old->from, advice[job->kind],
                 job->outdated ? "; also, " : "", job->outdated ? job->reason : "");
        job->outdated |= job->kind != EXPORT_JOB; /* which would need a new location */
        suspend(state, job, reason);
    }
}

/* ---- Failures ---- */

int apply_load_job_fail(struct state *state, const struct command_job_step *command,
                        struct apply_result *result)
{
    struct job *job = jobs_find_running(state, &command->batch);
    if (job == NULL)
        return fail_stale(&result->msg);
    const enum job_doubt doubt = job->kind == ROUTINE_LOAD ? command->batch.doubt : DOUBT_NONE;
    /* The remedy in the reason would not cover a later snapshot. */
    if (doubt == DOUBT_NEW_SNAPSHOT &&
        command->batch.summary.snapshot.id != job->summary.snapshot.id)
        return fail_stale(&result->msg);
    job->failed = true;
    keep_error_url(job, &command->batch);
    const struct table *exported =
        job->kind == EXPORT_JOB ? catalog_live_table(&state->catalog, job->targets[0].table) : NULL;
    set_state(state, job, job->kind == BROKER_LOAD ? JOB_CANCELLED : JOB_PAUSED, command->reason);
    if (exported != NULL)
        job->failed_at = job->lake.is_table_job ? command->exported.version : exported->committed;
    if (doubt != DOUBT_NONE) { /* of a Routine Load, so `job` is still valid */
        job->doubt = doubt;
        job->lost_deletes_ms = MAX(job->lost_deletes_ms, command->batch.lost_deletes_ms);
    }
    return 0;
}

void jobs_follow_undo(struct state *state, const struct table *table, version_t parent)
{
    for (struct dependent d = {0}; dependents_next(state, table, &d);) {
        struct job *job = d.job;

        if (d.kind != DEPENDENT_EXPORT)
            continue;
        if (job->state == JOB_RUNNING) {
            job->generation++; /* its round may be about to fail */
        } else if (job->failed_at > parent && job_allows(state, job, job->owner, PRIV_SELECT) &&
                   users_is_owner(&state->users, job->owner, job->owner, job->changed_us)) {
            job->failed = false;
            set_state(state, job, JOB_RUNNING, "");
        }
    }
}

int apply_load_job_cancel(struct state *state, const struct command_job_step *command,
                          struct apply_result *result)
{
    struct job *job = jobs_find(&state->jobs, command->batch.job);
    if (job == NULL)
        return fail_stale(&result->msg);
    const bool is_part = job_is_part(job);
    if (is_part && job->generation != command->batch.generation) /* it may be included again */
        return fail_stale(&result->msg);
    job->failed = true;
    set_state(state, job, JOB_CANCELLED, command->reason);
    if (is_part)
        jobs_remove_ended_tables(&state->jobs);
    return 0;
}

void jobs_suspend_owner(struct state *state, const char *owner)
{
    char reason[NAME_BYTES + 32];

    snprintf(reason, sizeof reason, "its owner '%s' was dropped", owner);
    for (uint32_t i = 0; i < state->jobs.count; i++) {
        struct job *job = &state->jobs.list[i];

        if (job->state == JOB_RUNNING && strcmp(job->owner, owner) == 0)
            suspend(state, job, reason);
    }
}

/* ---- Database exports ---- */

/* Adds the table's history job if that is missing and possible, and returns whether it has. Invalidates
 * pointers to jobs. */
static bool add_history(struct state *state, const struct job *database, const struct table *table)
{
    if (!history_is_missing(state, database, table) || history_check_new(state, table, NULL) != 0)
        return false;
    add_part(state, database, table, true);
    return true;
}

void jobs_follow_create(struct state *state, const struct table *table)
{
    for (uint32_t i = 0; i < state->jobs.count; i++)
        if (state->jobs.list[i].db == table->db && state->jobs.list[i].lake.is_database)
            add_history(state, &state->jobs.list[i], table);
}

static bool would_miss_drop(const struct state *state, const struct job *job,
                            const struct table *table)
{
    return job->lake.is_database && job->lake.keep_dropped_partitions && job->db == table->db &&
           !export_omits(job, table) && export_table_job(state, job, table) == NULL;
}

int jobs_prepare_drop(struct state *state, const struct table *table, struct tg_errmsg *msg)
{
    uint32_t missing = 0;

    for (uint32_t i = 0; i < state->jobs.count; i++) {
        const struct job *job = &state->jobs.list[i];
        const int err = would_miss_drop(state, job, table)
                            ? export_check_room(state, table, ++missing, msg)
                            : 0;

        if (err != 0)
            return tg_wrap(msg, err, "export %s could not keep the partitions of table %s",
                           job->name, table->name);
    }
    for (uint32_t i = 0; missing > 0 && i < state->jobs.count; i++)
        if (would_miss_drop(state, &state->jobs.list[i], table))
            add_part(state, &state->jobs.list[i], table, false);
    return 0;
}

/* Adds the missing parts of a database export. Returns false if it has added as many as one
 * command may. Skips a table whose job would exceed a limit; the leader reports such tables.
 * Invalidates pointers to jobs. */
static bool add_table_jobs(struct state *state, const struct database *db, uint64_t id)
{
    uint32_t added = 0;

    for (const struct table *table = db->tables; table != NULL && added < NEW_TABLE_JOBS_MAX;
         table = table->hh_name.next) {
        const struct job *database = jobs_find(&state->jobs, id);

        if (export_table_job(state, database, table) == NULL && !export_omits(database, table) &&
            export_check_room(state, table, 1, NULL) == 0) {
            add_part(state, database, table, false);
            added++;
        }
        added += add_history(state, jobs_find(&state->jobs, id), table);
    }
    state->growth_steps += added > 0;
    return added < NEW_TABLE_JOBS_MAX;
}

/* All tables of a transaction become visible in one command, so these versions are of one instant. */
int apply_export_round(struct state *state, const struct command_job_step *command,
                       struct apply_result *result)
{
    struct job *job = jobs_find_running(state, &command->batch);
    const struct database *db =
        job != NULL ? catalog_database_by_id(&state->catalog, job->db) : NULL;

    if (db == NULL || !job->lake.is_database)
        return fail_stale(&result->msg);
    const struct export_point previous =
        job->lake.round.time_us != 0 ? job->lake.round : job->lake.set;

    job->lake.round.time_us = 0;
    if (!add_table_jobs(state, db, job->id))
        return 0; /* the leader repeats the command */
    job = jobs_find(&state->jobs, command->batch.job);
    job->lake.round.time_us = state_take_time(state);
    if (state_has(state, FEATURE_SAFE_DEFAULTS))
        job->lake.round.commit_us = export_commit_time(state, job, &previous);
    record_close(stale_tables_record, &job->stale_in_round);
    job->stale_in_round = export_list_stale(state, db, job, state->elapsed_ms);
    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, job, &t);) {
        const struct table *table = export_current_table(state, job, t.job);
        struct export_point *point = &t.job->lake.round;
        struct tg_errmsg why;

        *point = (struct export_point){0};
        if (table == NULL)
            continue;
        point->time_us = job->lake.round.time_us;
        point->commit_us = job->lake.round.commit_us;
        point->version = table->visible;
        export_name_table(table->name, t.job->lake.is_history, point->name);
        /* A user cannot stop one table job, so a failed one keeps as few versions as it can. */
        if (t.job->lake.keep_dropped_partitions)
            export_release_history(table, t.job, kept_needed_version(table, t.job));
        else if (t.job->state == JOB_PAUSED && !t.job->lake.is_history)
            export_release_history(table, t.job, table->visible);
        if (t.job->state == JOB_PAUSED && export_may_retry(t.job, table)) {
            t.job->failed = false;
            set_state(state, t.job, JOB_RUNNING, "");
        }
        /* The leader does this too, but no set may have two tables of one name in the meantime. */
        if (t.job->lake.is_history && t.job->state == JOB_RUNNING &&
            history_check_table(state, table, &why) != 0) {
            suspend(state, t.job, why.text);
            t.job->failed_at = table->visible;
        }
    }
    return 0;
}

int apply_export_set(struct state *state, const struct command_job_step *command,
                     struct apply_result *result)
{
    struct job *job = jobs_find_running(state, &command->batch);

    if (job == NULL || !job->lake.is_database || job->lake.round.time_us == 0)
        return fail_stale(&result->msg);
    job->lake.set = job->lake.round;
    record_close(stale_tables_record, &job->stale_in_set);
    record_copy(stale_tables_record, &job->stale_in_round, &job->stale_in_set);
    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, job, &t);)
        t.job->lake.set = export_next_set(t.job);
    return 0;
}

/* ---- Routine Load ---- */

void jobs_restart_routine_tasks(struct state *state)
{
    for (uint32_t i = 0; i < state->jobs.count; i++) {
        struct job *job = &state->jobs.list[i];

        if (job->kind == ROUTINE_LOAD && job->state == JOB_RUNNING)
            job->generation++;
    }
}

int apply_load_job_position(struct state *state, const struct command_job_step *command,
                            struct apply_result *result)
{
    struct job *job = jobs_find_running(state, &command->batch);
    if (job == NULL)
        return fail_stale(&result->msg);
    if (job_lacks_partition_limit(job))
        job->partition_limit = command->batch.range_count;
    /* The topic does not exist, so all of its messages will be later than the job. With a cursor, the other
     * partitions count as new. `start` stays as it is, for a corrected kafka_topic. */
    if (command->batch.range_count == 0) {
        if (job->cursor_count == 0 && job->start.offset == JOB_OFFSET_END)
            job_set_cursor(job, (struct job_cursor){.offset = JOB_OFFSET_BEGINNING});
        for (uint32_t i = 0; i < job->cursor_count; i++)
            if (job->cursors[i].offset == JOB_OFFSET_END)
                job->cursors[i].offset = JOB_OFFSET_BEGINNING;
    }
    for (uint32_t i = 0; i < command->batch.range_count; i++) {
        const struct job_range *range = &command->batch.ranges[i];
        const struct job_cursor *old = job_find_cursor(job, range->partition);
        const struct job_cursor cursor = {.partition = range->partition,
                                          .offset = range->from,
                                          .last = range->last,
                                          .spare = range->spare,
                                          .sequence = old != NULL ? old->sequence : 0,
                                          .floor =
                                              old != NULL ? old->floor : (struct job_floor){0}};
        const bool is_new =
            job_lacks_offset(job, range->partition) || job_gains_fingerprint(job, range);

        if (range->from >= 0 && is_new)
            job_set_cursor(job, cursor);
    }
    return 0;
}

int job_check_batch(const struct state *state, const struct job_batch *batch, struct tg_errmsg *msg)
{
    const struct job *job = jobs_find_running(state, batch);
    bool advances = false;

    if (job == NULL)
        return fail_stale(msg);
    for (uint32_t i = 0; i < batch->range_count; i++) {
        const struct job_range *range = &batch->ranges[i];
        const struct job_cursor *cursor = job_find_cursor(job, range->partition);
        if (cursor == NULL || cursor->offset != range->from || range->to < range->from)
            return tg_fail(msg, TG_STALE,
                           "another task has loaded partition %d from offset %" PRId64,
                           range->partition, range->from);
        advances = advances || range->to > range->from;
    }
    if (!advances) /* it could be applied twice */
        return tg_fail(msg, TG_INVALID, "the batch advances no offset");
    return check_quality(job, &batch->counts, msg);
}

static void record_losses(const struct state *state, struct job *job,
                          const struct job_counts *counts)
{
    /* From feature level 6, a job has these only if its user has asked for them. */
    const bool has_other_losses =
        !state_has(state, FEATURE_SAFE_DEFAULTS) &&
        (counts->changed > 0 || counts->unknown > 0 || counts->skipped > 0);

    if (counts->filtered == 0 && !has_other_losses)
        return;
    if (!job_is_lossy(job, state->timestamp_us))
        job->recent_losses = (struct job_counts){0};
    job_counts_add(&job->recent_losses, counts);
    job->lossy_us = state->timestamp_us;
}

/* Whether the job has yet to read a message after some that it did not read: because its offset was
 * set, or because they had expired. Only for a job that keeps sequence values. */
static bool follows_gap(const struct job_cursor *cursor)
{
    return cursor->sequence == 0 && cursor->offset != 0 &&
           (cursor->offset < 0 || cursor->offset > cursor->floor.offset);
}

/* Whether the job may have skipped earlier events of the batch's snapshot.
 *
 * A job with sequence values merges its partitions until each has delivered a message. So it meets
 * any snapshot that a gap has cut while a cursor still follows that gap. Another job cannot tell when
 * it has passed a gap, and stays in doubt.
 *
 * A summary does not show whether an event precedes its snapshot: timestamps may fall with the offset, and
 * the first offsets of a batch may have no event. */
static bool may_enter_snapshot_midway(const struct job *job, const struct job_batch *batch)
{
    bool has_sequence = false, has_gap = false;

    for (uint32_t i = 0; i < batch->range_count; i++)
        has_sequence |= batch->ranges[i].sequence != 0;
    if (!has_sequence)
        return job->summary.snapshot.offset == SNAPSHOT_OFFSET_UNKNOWN;
    for (uint32_t i = 0; i < job->cursor_count; i++)
        has_gap |= follows_gap(&job->cursors[i]);
    return has_gap;
}

static bool is_at_offset_zero(const struct job *job)
{
    for (uint32_t i = 0; i < job->cursor_count; i++)
        if (job->cursors[i].offset != 0)
            return false;
    return true;
}

/* Adds the summary of a batch to that of its job. Call it before the batch changes the job otherwise,
 * and before its rows are visible.
 *
 * Rows that precede the first event of the summary count as older than any snapshot: those that the
 * table already had, and those that the job loaded before feature level 4. If the batch of that first
 * event has a snapshot, earlier messages may be part of the snapshot too, so its start is unknown. */
static void add_summary(const struct state *state, struct job *job, const struct job_batch *batch)
{
    const struct table *table = catalog_stored_table(&state->catalog, job->targets[0].table);
    const bool has_rows = job->counts.loaded > 0 || (table != NULL && table->row_estimate > 0);
    const bool has_unsummarized_rows = job->summary.oldest_event_ms == 0 && has_rows;
    struct message_summary summary = batch->summary;

    if (summary.snapshot.time_ms != 0 && may_enter_snapshot_midway(job, batch))
        summary.snapshot.offset = SNAPSHOT_OFFSET_UNKNOWN;
    message_summary_add(&job->summary, &summary);
    if (!has_unsummarized_rows || summary.oldest_event_ms == 0)
        return;
    job->summary.oldest_event_ms = 1;
    if (summary.snapshot.time_ms != 0 && !is_at_offset_zero(job))
        job->summary.snapshot.offset = SNAPSHOT_OFFSET_UNKNOWN;
}

void job_add_batch(struct state *state, const struct job_batch *batch, version_t version)
{
    struct job *job = jobs_find_running(state, batch);

    add_summary(state, job, batch);
    for (uint32_t i = 0; i < batch->range_count; i++) {
        struct job_cursor *cursor = job_find_cursor(job, batch->ranges[i].partition);
        /* A cursor that does not move keeps its fingerprints, which a probe may have found since the
         * task began. */
        if (cursor->offset == batch->ranges[i].to)
            continue;
        cursor->offset = batch->ranges[i].to;
        cursor->last = batch->ranges[i].last;
        cursor->spare = batch->ranges[i].spare;
        cursor->sequence = batch->ranges[i].sequence;
    }
    if (version != 0)
        job->last_version = version;
    record_losses(state, job, &batch->counts);
    job->lost_deletes_ms = MAX(job->lost_deletes_ms, batch->lost_deletes_ms);
    if (batch->delete_retention_ms != 0)
        job->delete_retention_ms = batch->delete_retention_ms;
    job->batches++;
    job_counts_add(&job->counts, &batch->counts);
    keep_error_url(job, batch);
    job->window_rows += batch->counts.loaded + batch->counts.filtered;
    job->window_errors += batch->counts.filtered;
    /* In an empty window, one bad row would exceed any ratio. */
    while (job->window_rows > WINDOW_BATCHES * job->limits.batch_rows) {
        job->window_rows /= 2;
        job->window_errors /= 2;
    }
}

int apply_load_job_advance(struct state *state, const struct command_job_step *command,
                           struct apply_result *result)
{
    int err = job_check_batch(state, &command->batch, &result->msg);
    if (err == 0)
        job_add_batch(state, &command->batch, 0);
    return err;
}

int apply_load_job_freshness(struct state *state, const struct command_job_step *command,
                             struct apply_result *result)
{
    struct job *job = jobs_find(&state->jobs, command->batch.job);

    if (job == NULL || job->kind != ROUTINE_LOAD || job->generation != command->batch.generation)
        return fail_stale(&result->msg);
    job->due_ms = command->due_ms;
    job->complete_us = command->complete_us;
    return 0;
}

/* ---- Broker Load ---- */

int apply_load_job_retry(struct state *state, const struct command_job_step *command,
                         struct apply_result *result)
{
    struct job *job = jobs_find_running(state, &command->batch);
    struct database *db = job != NULL ? catalog_database_by_id(&state->catalog, job->db) : NULL;
    if (db != NULL && export_may_release_history(state, job)) {
        const struct table *table = catalog_live_table(&state->catalog, job->targets[0].table);

        export_release_history(table, job, table->visible);
        return 0;
    }
    if (db == NULL || job->kind != BROKER_LOAD)
        return fail_stale(&result->msg);
    abort_attempt(state, job, command->reason);
    begin_attempt(state, db, job);
    job->generation++;
    memcpy(job->reason, command->reason, sizeof job->reason);
    return 0;
}

int apply_load_job_commit(struct state *state, const struct command_job_step *command,
                          struct apply_result *result)
{
    struct job *job = jobs_find_running(state, &command->batch);
    const struct txn *txn = job != NULL ? txn_table_find(&state->txns, job->txn) : NULL;
    if (txn == NULL || job->outdated || !job_allows(state, job, job->owner, PRIV_LOAD))
        return fail_stale(&result->msg);
    if (txn->load_count != command->loads)
        return tg_fail(&result->msg, TG_STALE,
                       "a client or a former leader's task joined the transaction");
    int err = check_quality(job, &command->batch.counts, &result->msg);
    if (err != 0)
        return err;
    job->state = JOB_FINISHED; /* the transaction of a running job cannot commit */
    err = apply_txn_commit(state, &(struct command_finish){.txn = txn->id}, result);
    if (err != 0) {
        job->state = JOB_RUNNING;
        return err;
    }
    job->counts = command->batch.counts;
    job->objects = command->objects;
    keep_error_url(job, &command->batch);
    set_state(state, job, JOB_FINISHED, "");
    return 0;
}
