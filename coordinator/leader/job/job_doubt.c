/* SPDX-License-Identifier: Apache-2.0 */
/* The causes are in the replicated state of the job, so a new leader finds them again, and so does the
 * first leader at feature level 6. Only RESUME of a job that is paused for one removes it; see
 * accept_doubt() in apply/jobs.c. */
#include "coordinator/leader/job/job_doubt.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "common/proto/default_exactness.h"

/* ---- What a job may lose ---- */

static struct exactness_choice choice_of(const struct job *job)
{
    const char *exact = job_header(&job->targets[0], "exact", true);
    struct exactness_choice choice = {
        .has_unknown_fields = job_header(&job->targets[0], "ignore_unknown_fields", true) != NULL,
        .ignores_unknown_fields = job_has_chosen(job, "ignore_unknown_fields", "true")};

    choice.has_exact = exact != NULL ? exactness_parse(exact, &choice.exact)
                                     : job_has_chosen(job, "strict_mode", "false");
    return choice;
}

bool job_doubt_wants_values(const struct job *job, const struct schema *schema)
{
    return schema_write_exactness(schema, choice_of(job), FEATURE_SAFE_DEFAULTS) != EXACT_OFF;
}

bool job_doubt_wants_fields(const struct job *job, const struct schema *schema)
{
    return job_doubt_wants_values(job, schema) &&
           !schema_write_ignores_fields(schema, choice_of(job));
}

bool job_doubt_wants_tombstones(const struct job *job, const struct schema *schema)
{
    return schema->key_model == KEY_UNIQUE && !schema_has_hidden_key(schema) &&
           !job_has_envelope(job) && !job_has_chosen(job, "ignore_tombstones", "true");
}

/* ---- Remedies ---- */

static void print_qualified(const struct database *db, const char *name, struct buf *out)
{
    ascii_backquote(db->name, out);
    buf_append_u8(out, '.');
    ascii_backquote(name, out);
}

static int compare_ids(const void *a, const void *b)
{
    const table_id x = *(const table_id *)a, y = *(const table_id *)b;

    return (x > y) - (x < y);
}

/* Whether more than one Routine Load has the table. At least one must. */
static bool has_several_jobs(const struct jobs *jobs, table_id table, struct loaded_tables *loaded)
{
    if (loaded->ids == NULL) {
        loaded->ids = tg_must_calloc(jobs->count, sizeof *loaded->ids);
        for (uint32_t i = 0; i < jobs->count; i++)
            if (jobs->list[i].kind == ROUTINE_LOAD)
                loaded->ids[loaded->count++] = jobs->list[i].targets[0].table;
        qsort(loaded->ids, loaded->count, sizeof *loaded->ids, compare_ids);
    }
    const table_id *at = bsearch(&table, loaded->ids, loaded->count, sizeof table, compare_ids);

    TG_CHECK(at != NULL);
    return (at > loaded->ids && at[-1] == table) ||
           (at + 1 < loaded->ids + loaded->count && at[1] == table);
}

/* The sequence value of a row is at least the timestamp of its last event. So the DELETE keeps every
 * row that the snapshot or a later event has written. */
void job_doubt_print_remedy(const struct state *state, const struct job *job,
                            struct loaded_tables *loaded, struct buf *out)
{
    const struct catalog *catalog = &state->catalog;
    const struct table *table = catalog_live_table(catalog, job->targets[0].table);
    const struct snapshot_start *start = &job->summary.snapshot;

    if (table == NULL) /* the job is about to be cancelled */
        return;
    const struct database *db = catalog_stored_database(catalog, table->db);
    const int sequence = schema_find_sequence(&table->schema);
    const bool knows_start = start->offset != SNAPSHOT_OFFSET_UNKNOWN;

    if (job_needs_snapshot(job)) {
        buf_append_str(out,
                       "remedy: take a new snapshot, since Kafka's compaction may have removed "
                       "deletes that the job had not read");
    } else if (has_several_jobs(&state->jobs, table->id, loaded)) {
        buf_append_str(
            out, "remedy: compare the table with its sources, since another job loads it too");
    } else if (!knows_start && sequence >= 0) {
        buf_append_str(out,
                       "remedy: take another snapshot, since the job may lack a part of this one");
    } else if (sequence >= 0) {
        buf_append_str(out, "remedy: DELETE FROM ");
        print_qualified(db, table->name, out);
        buf_append_str(out, " WHERE ");
        ascii_backquote(table->schema.columns[sequence].name, out);
        buf_printf(out, " < %" PRId64, start->time_ms);
    } else if (knows_start && job->cursor_count == 1) {
        buf_printf(out, "remedy, if Kafka still has offset %" PRId64 ": TRUNCATE TABLE ",
                   start->offset);
        print_qualified(db, table->name, out);
        buf_append_str(out, "; ALTER ROUTINE LOAD FOR ");
        print_qualified(db, job->name, out);
        buf_printf(out, " FROM KAFKA ('kafka_partitions' = '%d', 'kafka_offsets' = '%" PRId64 "')",
                   job->cursors[0].partition, start->offset);
    } else {
        buf_append_str(out, "remedy: load the topic into a new table with a sequence column");
    }
}

/* ---- Pausing ---- */

static void pause_job(const struct job_view *view, struct job_planner *planner,
                      struct job_batch batch, const char *reason)
{
    struct command_job_step step = {.batch = batch};

    snprintf(step.reason, sizeof step.reason, "%s", reason);
    job_propose(view, planner, COMMAND_LOAD_JOB_FAIL, step);
}

void job_doubt_pause_for_deletes(const struct job_view *view, struct job_planner *planner,
                                 int64_t lost_deletes_ms)
{
    pause_job(view, planner,
              (struct job_batch){.doubt = DOUBT_LOST_DELETES, .lost_deletes_ms = lost_deletes_ms},
              "the topic has a gap, from which compaction may have removed deletes that the job "
              "had not read; let Debezium take a new snapshot that is not incremental, and resume "
              "the job, which pauses after that snapshot and says how to remove the deleted rows; "
              "if you know that no delete was lost, just resume it, once "
              "delete.retention.ms exceeds the batch interval by two minutes; see "
              "docs/guide/debezium.md#compacted-topics");
}

static void pause_for_snapshot(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);
    struct loaded_tables loaded = {0};
    struct buf reason = BUF_INIT;

    buf_append_str(&reason, "Debezium took a new snapshot, so the table may have rows that the "
                            "source has deleted; ");
    const size_t cause_bytes = reason.len;

    if (message_summary_awaits_snapshot(&job->summary))
        buf_append_str(&reason, "wait until Debezium has completed it; ");
    buf_append_str(&reason, "if it has the whole table, and nothing else writes rows, resume the "
                            "job after this ");
    job_doubt_print_remedy(view->state, job, &loaded, &reason);
    if (reason.len >= TG_ERRMSG_MAX) { /* a statement that is cut could remove other rows */
        reason.len = cause_bytes;
        buf_printf(&reason,
                   "it begins at offset %" PRId64 "; apply the remedy in "
                   "docs/guide/debezium.md#new-snapshots, and resume the job",
                   job->summary.snapshot.offset);
    }
    TG_CHECK_MEMORY(buf_cstr(&reason) != NULL);
    pause_job(
        view, planner,
        (struct job_batch){.doubt = DOUBT_NEW_SNAPSHOT, .summary.snapshot = job->summary.snapshot},
        buf_cstr(&reason));
    buf_close(&reason);
    free(loaded.ids);
}

static void pause_for_paths(const struct job_view *view, struct job_planner *planner,
                            const struct schema *schema)
{
    struct buf reason = BUF_INIT;

    buf_printf(
        &reason,
        "paths of jsonpaths have matched none of the last %d messages, whose rows got NULL "
        "or defaults; if the producer has moved the fields, alter jsonpaths, and load those "
        "messages again; if the fields are optional, set 'ignore_unknown_fields' = 'true'%s; "
        "then resume the job; the paths are ",
        PATH_MISSES_MAX,
        schema->exact != EXACT_OFF ? " on the table, because it has the property exact" : "");
    job_print_unmatched_paths(job_of(view, planner), &reason);
    TG_CHECK_MEMORY(buf_cstr(&reason) != NULL);
    reason.len = utf8_prefix_len(reason.data, reason.len, TG_ERRMSG_MAX - 1);
    pause_job(view, planner, (struct job_batch){.doubt = DOUBT_UNMATCHED_PATHS}, buf_cstr(&reason));
    buf_close(&reason);
}

/* Whether the job has read all of its new snapshot. The last event is in only one partition, so after that
 * event the job must reach the ends of all. Some connectors mark only the last event of their last table,
 * so a snapshot also counts as ended once it has brought no event for JOB_GRACE_MS. */
static bool has_read_snapshot(const struct job_view *view, struct job_planner *planner)
{
    const struct message_summary *summary = &job_of(view, planner)->summary;
    const bool is_awaited = message_summary_awaits_snapshot(summary);
    const bool has_advanced = is_awaited || planner->snapshot.is_awaited
                                  ? summary->messages != planner->snapshot.messages
                                  : summary->snapshot.id != planner->snapshot.id;

    if (has_advanced || planner->snapshot.end_ms == 0) {
        planner->snapshot.id = summary->snapshot.id;
        planner->snapshot.messages = summary->messages;
        planner->snapshot.is_awaited = is_awaited;
        planner->snapshot.end_ms = view->elapsed_ms + (is_awaited ? JOB_GRACE_MS : 0) + 1;
    }
    return planner->freshness.current_ms >= planner->snapshot.end_ms;
}

bool job_doubt_check(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);
    const struct table *table = catalog_table_by_id(&view->state->catalog, job->targets[0].table);

    if (!state_has(view->state, FEATURE_SAFE_DEFAULTS))
        return true;
    if (job_needs_snapshot(job))
        job_doubt_pause_for_deletes(view, planner, job->lost_deletes_ms);
    else if (message_summary_has_new_snapshot(&job->summary) && has_read_snapshot(view, planner))
        pause_for_snapshot(view, planner);
    else if (message_summary_count_unmatched(&job->summary) > 0 &&
             job_doubt_wants_fields(job, &table->schema))
        pause_for_paths(view, planner, &table->schema);
    else
        return true;
    return false;
}
