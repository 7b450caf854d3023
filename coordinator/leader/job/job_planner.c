/* SPDX-License-Identifier: Apache-2.0 */
/* A Routine Load retries a failed task from the replicated offsets. A Broker Load cannot take rows out
 * of its transaction, so after any failure it starts again in a new generation. An export retries from
 * whatever its location holds. */
#include "coordinator/leader/job/job_planner.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "coordinator/leader/job/database_export.h"
#include "coordinator/leader/job/export_withdrawal.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/state/erasure.h"
#include "coordinator/machine/state/txn_access.h"

enum {
    BACKOFF_MS = 100,
    BACKOFF_MS_MAX = 5000,
    PROBE_SECONDS_MAX = 10,
    OVERDUE_SECONDS = 600, /* after the batch interval; beyond the timeouts of the task itself */
    IDLE_PROBE_MS_MIN = 500,
    IDLE_PROBE_GAP_MS = 50,      /* between those of all jobs on one participant, on average */
    ROUTINE_TASKS_PER_NODE = 64, /* shared by the jobs that do not set their number of tasks */
    /* A new leader runs a round of every export. Those without a new version let others pass for so long. */
    CURRENT_EXPORT_DELAY_MS = 300000,
    EXPORT_CHECK_GAP_MS = 100, /* between the checks of all idle exports, at least on average */
    /* After so many hard failures, which take about three seconds, a database export goes on without
     * the table. */
    TABLE_JOB_FAILURES_MAX = 5,
    FAILED_REST_FACTOR_MAX = 20,
    OBJECT_COST_BYTES = 256 * 1024 /* what a request is worth when objects are divided */
};

static const struct job *job_of(const struct job_view *view, const struct job_planner *planner)
{
    const struct job *job = jobs_find(&view->state->jobs, planner->job);
    TG_CHECK(job != NULL && job->generation == planner->generation);
    return job;
}

static uint64_t backoff_ms(uint64_t failures)
{
    return MIN((uint64_t)BACKOFF_MS << MIN(failures, 16), BACKOFF_MS_MAX);
}

/* The ids of jobs that a script has created often have a common divisor. */
static uint64_t scatter(const struct job *job)
{
    return job->id * UINT64_C(0x9e3779b97f4a7c15) >> 32;
}

void job_planner_init(struct job_planner *planner, const struct job *job, uint64_t now_ms)
{
    *planner =
        (struct job_planner){.job = job->id,
                             .generation = job->generation,
                             .kind = job->kind,
                             .user = fair_share_user(job->owner),
                             .probes = tg_must_calloc(job->target_count, sizeof *planner->probes)};
    if (job->kind == BROKER_LOAD && job->generation > 1)
        planner->slots[JOB_PROBE_SLOT].due_ms = now_ms + backoff_ms(job->generation);
    if (job->generation > 1 || job->lake.progress.number > 0) /* it had another planner */
        planner->round.late_until_ms = now_ms + EXPORT_RECHECK_MS;
}

void job_planner_close(const struct job_view *view, struct job_planner *planner)
{
    for (uint32_t i = 0; view != NULL && i <= JOB_PROBE_SLOT; i++)
        if (planner->slots[i].task != 0)
            view->send(view->data, planner, planner->slots[i].node,
                       &(struct msg_task){.action = TASK_STOP, .id = planner->slots[i].task});
    for (uint32_t i = 0; i < planner->probe_count; i++)
        msg_task_reply_close(&planner->probes[i]);
    free(planner->probes);
}

uint32_t job_planner_task_count(const struct job_planner *planner)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < JOB_TASKS_MAX; i++)
        count += planner->slots[i].task != 0;
    return count;
}

static const struct job_range *find_range(const struct job_batch *batch, int32_t partition)
{
    /* A probe lists all partitions in order, so the first try finds it. */
    for (uint32_t i = 0, at = (uint32_t)partition; i < batch->range_count; i++, at++)
        if (batch->ranges[at %= batch->range_count].partition == partition)
            return &batch->ranges[at];
    return NULL;
}

int64_t job_planner_lag(const struct job_planner *planner, const struct job_cursor *cursor)
{
    const struct job_range *range =
        planner->probe_count > 0 ? find_range(&planner->probes[0].batch, cursor->partition) : NULL;
    return range == NULL || cursor->offset < 0 ? -1
                                               : MAX(range->to, cursor->offset) - cursor->offset;
}

/* ---- Commands ---- */

static void propose(const struct job_view *view, struct job_planner *planner,
                    enum command_type type, struct command_job_step step)
{
    step.batch.job = planner->job;
    step.batch.generation = planner->generation;
    step.batch.error_url = planner->error_url[0] != '\0' ? planner->error_url : NULL;
    planner->proposals++;
    view->propose(view->data, &(struct command){.type = type, .job_step = step});
}

__attribute__((format(printf, 4, 5))) static void give_up(const struct job_view *view,
                                                          struct job_planner *planner,
                                                          enum command_type type,
                                                          const char *format, ...)
{
    struct command_job_step step = {0};
    va_list args;

    if (job_of(view, planner)->lake.is_table_job) /* the version that failed */
        step.exported.version = planner->round.version;
    va_start(args, format);
    vsnprintf(step.reason, sizeof step.reason, format, args);
    va_end(args);
    if (type == COMMAND_LOAD_JOB_FAIL)
        snprintf(planner->failure, sizeof planner->failure, "%s", step.reason);
    propose(view, planner, type, step);
}

/* ---- Outcomes ---- */

static void fail_task(const struct job_view *view, struct job_planner *planner,
                      struct job_slot *slot, const char *error)
{
    if (slot->failures == 0)
        planner->round.failing_since_ms = view->now_ms;
    slot->task = 0;
    slot->due_ms = view->now_ms + backoff_ms(slot->failures++);
    planner->failures++;
    if (!export_work_withdraws(planner->round.work))
        planner->round.late_until_ms = view->now_ms + EXPORT_RECHECK_MS;
    snprintf(planner->error, sizeof planner->error, "participant %u: %.480s", slot->node, error);
}

static void await_topic(const struct job_view *view, struct job_planner *planner,
                        const struct job *job)
{
    bool starts_at_end = job->cursor_count == 0 && job->start.offset == JOB_OFFSET_END;

    planner->slots[JOB_PROBE_SLOT].failures = 1; /* which keeps the error */
    snprintf(planner->error, sizeof planner->error,
             "the topic does not exist yet, so the job waits for it; check kafka_topic");
    for (uint32_t i = 0; i < job->cursor_count; i++)
        starts_at_end |= job->cursors[i].offset == JOB_OFFSET_END;
    if (starts_at_end)
        propose(view, planner, COMMAND_LOAD_JOB_POSITION, (struct command_job_step){0});
}

static void take_partitions(const struct job_view *view, struct job_planner *planner,
                            const struct msg_task_reply *reply)
{
    const struct job *job = job_of(view, planner);
    bool is_new = false;

    msg_task_reply_close(&planner->probes[0]);
    record_copy(msg_task_reply_record, reply, &planner->probes[0]);
    planner->probe_count = 1;
    planner->slots[JOB_PROBE_SLOT].due_ms =
        view->now_ms + 1000 * MIN(job->limits.batch_seconds, PROBE_SECONDS_MAX);
    if (reply->batch.range_count == 0) {
        await_topic(view, planner, job);
        return;
    }
    for (uint32_t i = 0; i < job->cursor_count; i++)
        if (find_range(&reply->batch, job->cursors[i].partition) == NULL) {
            give_up(view, planner, COMMAND_LOAD_JOB_FAIL,
                    "the topic has no partition %d; add it, or create a new job",
                    job->cursors[i].partition);
            return;
        }
    for (uint32_t i = 0; i < reply->batch.range_count; i++)
        is_new = is_new || job_lacks_offset(job, reply->batch.ranges[i].partition) ||
                 job_gains_fingerprint(job, &reply->batch.ranges[i]);
    if (is_new)
        propose(view, planner, COMMAND_LOAD_JOB_POSITION,
                (struct command_job_step){.batch = reply->batch});
}

static void take_listing(const struct job_view *view, struct job_planner *planner,
                         const struct msg_task_reply *reply)
{
    if (reply->object_count == 0 || planner->objects + reply->object_count > TASK_OBJECTS_MAX) {
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL,
                "the paths must match between 1 and %d objects", TASK_OBJECTS_MAX);
        return;
    }
    record_copy(msg_task_reply_record, reply, &planner->probes[planner->probe_count++]);
    planner->objects += reply->object_count;
    for (uint32_t i = 0; i < reply->object_count; i++)
        planner->bytes += reply->objects[i].bytes;
}

static void finish_task(const struct job_view *view, struct job_planner *planner,
                        struct job_slot *slot, const struct msg_task_reply *reply)
{
    const bool is_routine = job_of(view, planner)->kind == ROUTINE_LOAD;
    bool advances = false;

    slot->task = 0;
    slot->failures = 0;
    for (uint32_t i = 0; i < reply->batch.range_count; i++)
        advances = advances || reply->batch.ranges[i].to > reply->batch.ranges[i].from;
    if (slot == &planner->slots[JOB_PROBE_SLOT]) {
        (is_routine ? take_partitions : take_listing)(view, planner, reply);
    } else if (!is_routine) {
        slot->done = true;
        planner->loads += reply->loads;
        job_counts_add(&planner->counts, &reply->batch.counts);
    } else if (reply->outcome == TASK_NO_ROWS && advances) {
        if (reply->error[0] != '\0')
            memcpy(planner->bad_row, reply->error, sizeof planner->bad_row);
        propose(view, planner, COMMAND_LOAD_JOB_ADVANCE,
                (struct command_job_step){.batch = reply->batch});
    }
}

/* Schedules the retry of a round, or pauses the job. A hard failure, such as a refused key, is
 * likely to recur. The job then waits longer each time, also in proportion to the wasted work. */
static void fail_round(const struct job_view *view, struct job_planner *planner,
                       const struct msg_task_reply *reply)
{
    const struct job *job = job_of(view, planner);
    struct job_slot *slot = &planner->slots[0];
    const uint64_t took_ms = view->now_ms - slot->started_ms;
    const bool may_retry = reply->may_retry && (!job->lake.is_table_job ||
                                                state_has(view->state, FEATURE_EXPORT_REPAIR));
    uint64_t wait_ms = slot->failures > 0 ? took_ms : MIN(took_ms, EXPORT_BACKOFF_MS_MAX);

    if (reply->outcome == TASK_FAILED && !may_retry &&
        !export_work_withdraws(planner->round.work)) {
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "%s", reply->error);
    } else if (reply->outcome == TASK_FAILED) {
        const uint32_t earlier = planner->round.hard_failures++;

        wait_ms = MAX(MIN((uint64_t)BACKOFF_MS << MIN(earlier + 1, 16), EXPORT_BACKOFF_MS_MAX),
                      took_ms * MIN(earlier, FAILED_REST_FACTOR_MAX));
        if (earlier >= TABLE_JOB_FAILURES_MAX && export_may_release_history(view->state, job))
            propose(view, planner, COMMAND_LOAD_JOB_RETRY, (struct command_job_step){0});
    }
    fail_task(view, planner, slot, reply->error);
    slot->due_ms = MAX(slot->due_ms, view->now_ms + wait_ms);
}

/* Returns the time from a round to the check of an idle export. It differs among the jobs, so that
 * their checks do not stay together. */
static uint64_t check_period_ms(const struct job_view *view, const struct job *job)
{
    const uint64_t longest_ms = MAX(EXPORT_CHECK_INTERVALS * job->limits.batch_seconds * 1000,
                                    (uint64_t)EXPORT_CHECK_GAP_MS * view->state->jobs.count);

    return longest_ms - scatter(job) % (longest_ms / 4);
}

/* Estimates how much of a round's time went into rewriting files, by their share of its bytes. Only
 * that time earns a rest: waiting lets one rewrite cover more changes, but new rows only pile up. */
static uint64_t rewriting_ms(const struct export_progress *round, uint64_t took_ms)
{
    if (round->bytes_rewritten == 0)
        return 0;
    return (uint64_t)((unsigned __int128)took_ms * round->bytes_rewritten /
                      MAX(round->bytes_written, round->bytes_rewritten));
}

/* A round that failed may have committed earlier versions. One that is done may still have an
 * error, about lost rows. */
static void finish_round(const struct job_view *view, struct job_planner *planner,
                         const struct msg_task_reply *reply)
{
    const struct job *job = job_of(view, planner);
    struct job_slot *slot = &planner->slots[0];
    const uint64_t took_ms = view->now_ms - slot->started_ms;
    struct command_job_step step = {.exported = reply->exported};
    const bool has_committed = reply->exported.number > job->lake.progress.number;

    /* A task that failed early has left the hints as they were. */
    step.exported.has_alias |= job->lake.progress.has_alias;
    step.exported.is_withdrawn |= job->lake.progress.is_withdrawn && reply->outcome != TASK_DONE;
    if (export_progress_follows(&step.exported, &job->lake.progress) ||
        export_hints_differ(&step.exported, &job->lake.progress))
        propose(view, planner, COMMAND_EXPORT_ADVANCE, step);
    if (reply->outcome != TASK_DONE) {
        fail_round(view, planner, reply);
        return;
    }
    planner->round.hard_failures = 0;
    slot->task = 0;
    slot->failures = 0;
    uint64_t rested_ms = MAX(planner->round.rested_ms, slot->started_ms) +
                         (1 + EXPORT_REST_FACTOR) * rewriting_ms(&reply->exported, took_ms);
    if (job->lake.is_database || job->lake.is_table_job) /* all its other tables would wait too */
        rested_ms = MIN(rested_ms, view->now_ms + job->limits.batch_seconds * 1000);
    planner->round.rested_ms = rested_ms;
    const uint64_t next_ms = slot->started_ms + job->limits.batch_seconds * 1000;
    /* In a database export, the interval is that of EXPORT_ROUND. */
    slot->due_ms = MAX(job->lake.is_database || job->lake.is_table_job ? 0 : next_ms,
                       rested_ms - MIN(rested_ms, (uint64_t)EXPORT_POSTPONED_REST_MS));
    if (planner->round.is_check && !has_committed)
        slot->due_ms = 0; /* a check does not delay the next rows */
    memcpy(planner->error, reply->error, sizeof planner->error);
    planner->round.is_done = true;
    planner->round.expiry_ms =
        reply->due_in_ms != 0 ? MAX(view->now_ms + reply->due_in_ms, next_ms) : UINT64_MAX;
    if (planner->round.needs_recheck &&
        (reply->due_in_ms == 0 || reply->due_in_ms > EXPORT_RECHECK_MS))
        planner->round.expiry_ms = view->now_ms + EXPORT_RECHECK_MS;
    planner->round.expiry_ms =
        MIN(planner->round.expiry_ms, view->now_ms + check_period_ms(view, job));
    planner->round.needs_recheck = false;
}

void job_planner_replied(const struct job_view *view, struct job_planner *planner, uint64_t task,
                         int err, const struct msg_task_reply *reply)
{
    struct job_slot *slot = planner->slots;

    while (slot->task != task)
        if (slot++ == &planner->slots[JOB_PROBE_SLOT])
            return;
    slot->awaits_reply = false;
    if (err == TG_TIMEOUT || err == TG_CLOSED || err == TG_UNREACHABLE) {
        slot->due_ms = view->now_ms + BACKOFF_MS; /* the next poll tells whether it runs */
    } else if (err == TG_BUSY && job_of(view, planner)->kind == BROKER_LOAD) {
        slot->task = 0; /* not worth an attempt */
        slot->due_ms = view->now_ms + backoff_ms(slot->failures++);
    } else if (err != 0) {
        fail_task(view, planner, slot,
                  err == TG_NOT_FOUND ? "the task was lost" : tg_strerror(err));
    } else if (planner->kind == EXPORT_JOB) {
        if (reply->outcome != TASK_RUNNING)
            finish_round(view, planner, reply);
    } else {
        slot->bytes = reply->batch.counts.bytes;
        if (reply->batch.error_url != NULL)
            snprintf(planner->error_url, sizeof planner->error_url, "%s", reply->batch.error_url);
        if (reply->outcome == TASK_FAILED)
            give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "%s", reply->error);
        if (reply->outcome == TASK_FAILED || reply->outcome == TASK_RETRY)
            fail_task(view, planner, slot, reply->error);
        else if (reply->outcome != TASK_RUNNING)
            finish_task(view, planner, slot, reply);
    }
}

void job_planner_applied(const struct job_view *view, struct job_planner *planner,
                         const struct apply_result *result)
{
    planner->proposals--;
    if (result == NULL || result->err != 0)
        planner->round.is_done = false;
    if (result != NULL && result->err == TG_DATA_QUALITY)
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "%s%s%s", result->msg.text,
                planner->bad_row[0] != '\0' ? "; first error: " : "", planner->bad_row);
    else if (result != NULL && result->err != 0)
        memcpy(planner->error, result->msg.text, sizeof planner->error);
}

/* ---- Tasks ---- */

struct job_nodes job_usable_nodes(const struct job_view *view)
{
    struct job_nodes nodes = {0};
    uint32_t online = health_candidates(view->health, &view->state->participants, view->now_ms,
                                        NODES_MAX, nodes.list);

    for (unsigned rank = RANK_STARTING; rank <= RANK_SLOW && nodes.count == 0; rank++)
        for (uint32_t i = 0; i < online; i++)
            if (health_rank(view->health, nodes.list[i], view->now_ms) <= rank)
                nodes.list[nodes.count++] = nodes.list[i];
    return nodes;
}

static bool is_ready(const struct job_view *view, const struct job_slot *slot)
{
    return slot->task == 0 && !slot->done && view->now_ms >= slot->due_ms;
}

/* How often a Routine Load looks for messages while it has none. */
static uint64_t idle_probe_ms(const struct job_view *view, const struct job *job)
{
    const uint64_t ms = IDLE_PROBE_GAP_MS * view->routine_loads / view->nodes->count;

    return MAX(IDLE_PROBE_MS_MIN, MIN(ms, 500 * MIN(job->limits.batch_seconds, PROBE_SECONDS_MAX)));
}

/* Completes the order with what all tasks have in common, and sends it. */
static void start_task(const struct job_view *view, struct job_planner *planner,
                       struct msg_task order)
{
    const struct job *job = job_of(view, planner);
    const struct catalog *catalog = &view->state->catalog;
    struct job_slot *slot = &planner->slots[order.slot];
    const struct table *table = catalog_table_by_id(catalog, job->targets[slot->target].table);
    /* A hard failure is retried on the same node. Success on another would hide that the
     * participants do not share the folder of an export. */
    const uint32_t moves = slot->failures - planner->round.hard_failures;

    slot->task = random_u64(view->random) | 1;
    slot->node =
        view->nodes
            ->list[(scatter(job) + job->generation + order.slot + moves) % view->nodes->count];
    slot->started_ms = view->now_ms;
    slot->awaits_reply = true;
    order.action = order.slot == JOB_PROBE_SLOT ? TASK_PROBE : TASK_LOAD;
    order.id = slot->task;
    order.job = job->id;
    order.generation = job->generation;
    order.kind = job->kind;
    order.source = jobs_definition(&view->state->jobs, job)->source;
    order.target = job->targets[slot->target];
    order.limits = job->limits;
    if (slot->is_caught_up) /* its first message may have waited this long */
        order.limits.batch_seconds -= idle_probe_ms(view, job) / 1000;
    order.txn = job->txn;
    order.takes_fingerprints = job->kind == ROUTINE_LOAD;
    memcpy(order.name, job->name, sizeof order.name);
    memcpy(order.owner, job->owner, sizeof order.owner);
    const struct database *db = catalog_stored_database(catalog, job->db);
    if (db != NULL) /* an export is withdrawn even after a purge */
        memcpy(order.db, db->name, sizeof order.db);
    if (job->kind == EXPORT_JOB)
        snprintf(order.cluster, sizeof order.cluster, "%s", view->state->cluster_uuid);
    if (table != NULL) {
        order.schema = table->schema.id;
        memcpy(order.target.name, table->name, sizeof order.target.name);
    }
    if (job_rejected_table(job) != 0) {
        table = catalog_table_by_id(catalog, order.rejected.table = job_rejected_table(job));
        order.rejected_schema = table->schema.id;
        memcpy(order.rejected.name, table->name, sizeof order.rejected.name);
    }
    view->send(view->data, planner, slot->node, &order);
}

static void poll_task(const struct job_view *view, struct job_planner *planner,
                      struct job_slot *slot)
{
    const struct job *job = job_of(view, planner);

    if (participants_find(&view->state->participants, slot->node) == NULL ||
        !health_is_online(view->health, slot->node, view->now_ms)) {
        fail_task(view, planner, slot, "the node is down");
    } else if (job->kind == ROUTINE_LOAD &&
               view->now_ms - slot->started_ms >
                   (job->limits.batch_seconds + OVERDUE_SECONDS) * 1000) {
        /* A node responds to polls even if the task's thread hangs, such as on a disk. */
        fail_task(view, planner, slot, "the task did not end in time");
    } else if (!slot->awaits_reply && view->now_ms >= slot->due_ms) {
        slot->awaits_reply = true;
        view->send(view->data, planner, slot->node,
                   &(struct msg_task){.action = TASK_POLL, .id = slot->task});
    }
}

/* ---- Routine Load ---- */

/* Whether the last probe found the partition's end at the cursor. In any doubt, a task finds out. */
static bool is_at_end(const struct job_planner *planner, const struct job_cursor *cursor)
{
    const struct job_range *range = find_range(&planner->probes[0].batch, cursor->partition);

    return range != NULL && range->to == cursor->offset &&
           planner->slots[JOB_PROBE_SLOT].failures == 0;
}

/* Whether tasks must wait for the first probe to find fingerprints. A task that starts without one would
 * not notice if the topic were recreated before its first message. If the probe fails, tasks run anyway. */
static bool awaits_fingerprints(const struct job *job, const struct job_planner *planner)
{
    if (planner->probe_count > 0 || planner->slots[JOB_PROBE_SLOT].failures > 0)
        return false;
    for (uint32_t i = 0; i < job->cursor_count; i++)
        if (job_cursor_lacks_fingerprint(&job->cursors[i]))
            return true;
    return false;
}

/* Jobs have different phases, because probes that run at once need a thread and a client each. */
static void hasten_probe(struct job_slot *probe, uint64_t period_ms, uint64_t phase)
{
    probe->due_ms =
        MIN(probe->due_ms, probe->started_ms + period_ms - (probe->started_ms + phase) % period_ms);
}

/* When the number of tasks changes, two may read the same partition. Only one of them commits. */
static void plan_routine(const struct job_view *view, struct job_planner *planner, uint32_t tasks)
{
    const struct job *job = job_of(view, planner);
    /* A partition that appears later is read whole, or its first messages would be lost. */
    const struct job_cursor start =
        job->cursor_count == 0 ? job->start : (struct job_cursor){.offset = JOB_OFFSET_BEGINNING};
    bool is_failing = planner->slots[JOB_PROBE_SLOT].failures > 0;

    if (is_ready(view, &planner->slots[JOB_PROBE_SLOT]))
        start_task(view, planner,
                   (struct msg_task){.slot = JOB_PROBE_SLOT,
                                     .cursor_count = job->cursor_count,
                                     .cursors = job->cursors,
                                     .start = start,
                                     .fixed_partitions = job->fixed_partitions});
    /* Under OCC, a task that keeps committing would make every batch of the others conflict. */
    if (catalog_table_by_id(&view->state->catalog, job->targets[0].table)->occ)
        tasks = 1;
    tasks = job_is_positioned(job) && !awaits_fingerprints(job, planner)
                ? MIN(tasks, job->cursor_count)
                : 0;
    for (uint32_t slot = 0; slot < tasks; slot++) {
        struct job_cursor cursors[JOB_CURSORS_MAX];
        bool is_caught_up = planner->slots[slot].failures == 0;
        uint32_t count = 0;

        is_failing = is_failing || planner->slots[slot].failures > 0;
        if (!is_ready(view, &planner->slots[slot]))
            continue;
        for (uint32_t i = slot; i < job->cursor_count; i += tasks) {
            cursors[count++] = job->cursors[i];
            is_caught_up = is_caught_up && is_at_end(planner, &job->cursors[i]);
        }
        if (is_caught_up)
            hasten_probe(&planner->slots[JOB_PROBE_SLOT], idle_probe_ms(view, job), scatter(job));
        else
            start_task(view, planner,
                       (struct msg_task){.slot = slot, .cursor_count = count, .cursors = cursors});
        planner->slots[slot].is_caught_up = is_caught_up;
    }
    if (!is_failing)
        planner->error[0] = '\0';
}

/* ---- Broker Load ---- */

/* Gives consecutive objects of about equal total size to each of at most `parts` new slots. */
static void divide_listing(struct job_planner *planner, uint32_t target, uint32_t parts)
{
    const struct msg_task_reply *listing = &planner->probes[target];
    uint64_t left = 0;

    for (uint32_t i = 0; i < listing->object_count; i++)
        left += listing->objects[i].bytes + OBJECT_COST_BYTES;
    for (uint32_t next = 0; parts > 0 && next < listing->object_count; parts--) {
        struct job_slot *slot = &planner->slots[planner->slot_count++];
        uint64_t taken = 0;

        *slot = (struct job_slot){.target = target, .first = next};
        for (; next < listing->object_count; next++, slot->count++) {
            const uint64_t cost = listing->objects[next].bytes + OBJECT_COST_BYTES;
            if (parts > 1 && slot->count > 0 && taken + cost / 2 > left / parts)
                break;
            taken += cost;
        }
        left -= taken;
    }
}

/* A task fails the transaction before it reports why. So the leader may first see the transaction, or
 * the errors that follow in other tasks, and neither tells whether the failure is permanent. The wait
 * is limited because the other tasks may download for hours. */
static bool awaits_reports(const struct job_view *view, struct job_planner *planner,
                           const struct txn *txn)
{
    if (txn != NULL && txn->state == TXN_PREPARE && !txn->failed)
        return false;
    if (planner->reports_due_ms == 0)
        planner->reports_due_ms = view->now_ms + TASK_LEASE_MS;
    return job_planner_task_count(planner) > 0 && view->now_ms < planner->reports_due_ms;
}

/* Returns true if the attempt cannot succeed. Proposes to end it once the reason is known. */
static bool end_attempt(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);
    const struct txn *txn = txn_table_find(&view->state->txns, job->txn);
    const char *error = planner->error;

    if (error[0] == '\0' && (txn == NULL || txn->state != TXN_PREPARE))
        error = txn != NULL && txn->reason != NULL && txn->reason[0] != '\0'
                    ? txn->reason
                    : "its transaction was aborted";
    else if (error[0] == '\0' && planner->slot_count == 0 && txn->load_count > 0)
        error = "the leader changed";

    if (planner->failure[0] != '\0') /* the first proposal was lost */
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "%s", planner->failure);
    else if (view->elapsed_ms >= job->changed_elapsed_ms + job->limits.timeout_seconds * 1000)
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "timed out after %" PRIu64 " s; %s",
                job->limits.timeout_seconds,
                job->reason[0] != '\0' ? job->reason : "raise the property 'timeout'");
    else if (error[0] == '\0')
        return false;
    else if (txn != NULL && !request_key_is_zero(&txn->finish_key))
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "a client aborted its transaction");
    else if (!awaits_reports(view, planner, txn))
        give_up(view, planner,
                job->generation < JOB_ATTEMPTS_MAX ? COMMAND_LOAD_JOB_RETRY : COMMAND_LOAD_JOB_FAIL,
                "attempt %" PRIu64 " of %d failed: %s", job->generation, JOB_ATTEMPTS_MAX, error);
    return true;
}

static void plan_broker(const struct job_view *view, struct job_planner *planner, uint32_t tasks)
{
    const struct job *job = job_of(view, planner);
    uint32_t done = 0;

    if (planner->probe_count < job->target_count) {
        planner->slots[JOB_PROBE_SLOT].target = planner->probe_count;
        if (!planner->has_turn)
            planner->place = job->id; /* also for a later attempt */
        else if (is_ready(view, &planner->slots[JOB_PROBE_SLOT]))
            start_task(view, planner, (struct msg_task){.slot = JOB_PROBE_SLOT});
        return;
    }
    _Static_assert((int)JOB_TASKS_MAX >= TABLES_PER_TXN_MAX, "each target needs a slot");
    if (planner->slot_count == 0)
        for (uint32_t i = 0; i < job->target_count; i++)
            divide_listing(planner, i, MIN(tasks, JOB_TASKS_MAX / job->target_count));
    for (uint32_t i = 0; i < planner->slot_count; i++) {
        const struct job_slot *slot = &planner->slots[i];

        done += slot->done;
        if (is_ready(view, slot) && job_planner_task_count(planner) < tasks)
            start_task(
                view, planner,
                (struct msg_task){.slot = i,
                                  .object_count = slot->count,
                                  .objects = planner->probes[slot->target].objects + slot->first});
    }
    if (done == planner->slot_count)
        propose(view, planner, COMMAND_LOAD_JOB_COMMIT,
                (struct command_job_step){.batch.counts = planner->counts,
                                          .loads = planner->loads,
                                          .objects = planner->objects});
}

/* ---- Export ---- */

uint64_t export_lag_seconds(const struct state *state, const struct job *job, uint64_t now_us)
{
    const struct table *table = catalog_table_by_id(&state->catalog, job->targets[0].table);
    const struct export_progress *progress = &job->lake.progress;
    uint64_t since_us = job->created_us, longest = 0;

    for (struct table_jobs t = {0}; jobs_next_table(&state->jobs, job, &t);) {
        const uint64_t seconds = t.job->failed && job->state == JOB_RUNNING
                                     ? 0
                                     : export_lag_seconds(state, t.job, now_us);

        longest = MAX(longest, seconds);
    }
    if (job_has_ended(job) ||
        export_current_table(state, jobs_definition(&state->jobs, job), job) == NULL ||
        (progress->number > 0 && progress->version >= table->visible))
        return longest;
    if (progress->number > 0 && progress->version + 1 >= table->retention.horizon)
        since_us = MAX(since_us, table_version_time(table, progress->version + 1));
    return (now_us - MIN(since_us, now_us)) / 1000000;
}

/* Changes with any savepoint, because their creation times are unique and rise. */
static uint64_t sum_savepoints(const struct table_retention *retention)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        sum = sum * 31 + retention->savepoints[i].created_us;
    return sum;
}

static bool is_idle(const struct job_view *view, const struct job_planner *planner)
{
    return planner->round.is_done && view->now_ms < planner->round.expiry_ms;
}

/* Queues the job as if it had waited since `since_ms`, unless it has a turn. */
static bool awaits_turn(struct job_planner *planner, uint64_t since_ms)
{
    if (!planner->has_turn && (planner->place == 0 || planner->place > since_ms))
        planner->place = since_ms + 1;
    return !planner->has_turn;
}

/* Whether the job keeps its table's current name in an external catalog. */
static bool follows_names(const struct job_view *view, const struct job *job)
{
    return job->lake.is_table_job &&
           properties_get(&jobs_definition(&view->state->jobs, job)->source, "catalog.type") !=
               NULL;
}

/* Also changes if another table has had the name in between. */
static uint64_t sum_name(const struct table *table)
{
    return checksum64(table->name, strlen(table->name)) + table->name_reused_us;
}

/* Until set.json has the latest set, a task could let a snapshot expire that the file still names. */
static bool is_in_round(const struct job_view *view, const struct job *job)
{
    const struct job *database = jobs_definition(&view->state->jobs, job);

    return job->lake.round.time_us != 0 && database->lake.round.time_us != 0 &&
           view->find(view->data, database)->round.is_done;
}

/* Completes the order with the table's savepoints and the job's hold, and sends it. */
static void start_round(const struct job_view *view, struct job_planner *planner,
                        const struct table *table, struct msg_task order)
{
    const struct table_retention *retention = &table->retention;
    const struct job *job = job_of(view, planner);
    struct export_tag tags[SAVEPOINTS_MAX];
    partition_id origins[PARTITIONS_MAX];

    _Static_assert((int)TASK_TAGS_MAX >= SAVEPOINTS_MAX, "every savepoint becomes a tag");
    for (uint32_t i = 0; i < retention->savepoint_count; i++) {
        memcpy(tags[i].name, retention->savepoints[i].name, sizeof tags[i].name);
        tags[i].version = retention->savepoints[i].version;
    }
    order.tags = tags;
    order.tag_count = retention->savepoint_count;
    if (job->lake.keep_dropped_partitions && table->schema.key_model == KEY_DUPLICATE) {
        order.next_partition = view->state->next_partition;
        order.origins = origins;
        for (uint32_t i = 0; i < table->partitions.count; i++)
            origins[order.origin_count++] = partition_origin(&table->partitions.list[i]);
    }
    order.lake.progress.version = export_held_version(table, job);
    start_task(view, planner, order);
}

static void plan_export(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);
    const struct table *table = catalog_table_by_id(&view->state->catalog, job->targets[0].table);
    const struct table_retention *retention = &table->retention;
    const version_t version = job->lake.is_table_job ? job->lake.round.version : table->visible;

    if (!is_ready(view, &planner->slots[0]))
        return;
    if (job->lake.is_table_job && !is_in_round(view, job))
        return;
    /* The round could fail on a version that this restore undoes; see jobs_follow_undo(). */
    if (!job->lake.is_table_job && retention->restore_count > 0 &&
        retention->restores[retention->restore_count - 1].version > table->visible)
        return;
    const uint64_t savepoints = sum_savepoints(retention);
    const uint64_t name = follows_names(view, job) ? sum_name(table) : 0;
    const bool is_current = job->lake.progress.number > 0 &&
                            job->lake.progress.version >= version &&
                            !job->lake.progress.is_withdrawn;
    planner->round.is_first = job->lake.is_table_job && job->lake.progress.number == 0;
    const bool is_unchanged =
        planner->round.version == version && planner->round.savepoints == savepoints &&
        planner->round.name == name && planner->round.feature_level == view->state->feature_level;
    const version_t erase_until = erasure_half_due(view->state, table, view->elapsed_ms);
    const bool must_erase =
        erase_until > MAX(job->lake.progress.erased, planner->round.erase_until);
    if ((is_idle(view, planner) && is_unchanged && !must_erase) ||
        awaits_turn(planner, view->now_ms + (is_current ? CURRENT_EXPORT_DELAY_MS : 0)))
        return;
    planner->round.is_check = planner->round.is_done && is_unchanged && !must_erase;
    planner->round.is_done = false;
    planner->round.version = version;
    planner->round.savepoints = savepoints;
    planner->round.erase_until = erase_until;
    planner->round.feature_level = view->state->feature_level;
    planner->round.needs_recheck |= planner->round.name != name;
    planner->round.name = name;
    if (name != 0 && database_export_name_collides(&view->state->catalog, table)) {
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL,
                "the name of table %s differs from another only in case, which catalogs may "
                "ignore; rename one of them, and resume the export",
                table->name);
        return;
    }

    start_round(view, planner, table,
                (struct msg_task){.lake = job->lake,
                                  .work = planner->round.work,
                                  .erase_until = erase_until,
                                  .has_erasure_deadline = retention->erasure.seconds > 0});
}

/* Withdraws the job's table, also while the job is paused. Then ends the job of a purged or excluded
 * table. */
static void plan_withdrawal(const struct job_view *view, struct job_planner *planner)
{
    const struct state *state = view->state;
    const struct job *job = job_of(view, planner), *database = jobs_definition(&state->jobs, job);
    const struct table *table = catalog_stored_table(&state->catalog, job->targets[0].table);
    const bool is_in_set = job->lake.round.name[0] != '\0' || job->lake.set.name[0] != '\0';
    const bool gets_sets = job->lake.is_table_job && database->state == JOB_RUNNING &&
                           catalog_database_by_id(&state->catalog, job->db) != NULL;
    const bool is_final = table == NULL || job_excludes(database, table->name);

    if (gets_sets && (is_in_set || !view->find(view->data, database)->round.is_done))
        return; /* set.json may still name the folder */
    if (is_final && !is_in_set && export_may_end(view, job)) {
        if (view->may_cancel && job->lake.is_table_job)
            propose(view, planner, COMMAND_LOAD_JOB_CANCEL, (struct command_job_step){0});
        else if (view->may_cancel)
            give_up(view, planner, COMMAND_LOAD_JOB_CANCEL, "table %s was dropped",
                    job->targets[0].name);
        return;
    }
    planner->round.is_first = false;
    if (planner->slots[0].task == 0 && planner->slots[0].failures == 0)
        planner->slots[0].due_ms = 0; /* the interval is only for rounds */
    if (!is_ready(view, &planner->slots[0]) || is_idle(view, planner) || view->nodes->count == 0 ||
        awaits_turn(planner,
                    view->now_ms + (job->lake.progress.is_withdrawn ? CURRENT_EXPORT_DELAY_MS : 0)))
        return;
    const struct msg_task order = {.lake = job->lake,
                                   .work = planner->round.work,
                                   .has_successor = export_has_successor(state, job)};
    planner->round.is_done = false;
    if (order.work == EXPORT_WORK_LAST_ROUND)
        start_round(view, planner, table, order);
    else
        start_task(view, planner, order);
}

static void write_set(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);
    struct msg_task order = {.lake = job->lake, .database = job->db};
    struct buf names = BUF_INIT;

    export_list_due_names(view, planner, &names);
    order.names = (void *)names.data;
    order.name_count = (uint32_t)(names.len / sizeof *order.names);
    database_export_print_set(view->state, job, &order.set);
    TG_CHECK_MEMORY(order.set.err == 0);
    planner->round.needs_recheck |= !planner->round.is_done;
    planner->round.is_done = false;
    if (order.set.len <= TASK_METADATA_BYTES_MAX)
        start_task(view, planner, order);
    else
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL,
                "the list of the database's tables exceeds %d bytes; export its tables one by one",
                TASK_METADATA_BYTES_MAX);
    buf_close(&order.set);
    buf_close(&names);
}

static uint64_t failing_ms(const void *data, const struct job *job)
{
    const struct job_view *view = data;
    const struct job_planner *planner = view->find(view->data, job);

    if (planner->round.hard_failures >= TABLE_JOB_FAILURES_MAX)
        return UINT64_MAX;
    return planner->slots[0].failures > 0 ? view->now_ms - planner->round.failing_since_ms : 0;
}

/* Repeats three steps: EXPORT_ROUND, EXPORT_SET once the table jobs are done, and a task that writes the set. */
static void plan_database(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);
    struct tg_errmsg why;

    if (!is_ready(view, &planner->slots[0]))
        return;
    if (!is_idle(view, planner)) {
        if (!awaits_turn(planner, 0))
            write_set(view, planner);
        return;
    }
    const struct database_survey survey =
        database_export_survey(view->state, job, view->elapsed_ms, failing_ms, view);
    const bool has_round = job->lake.round.time_us != 0;

    planner->error[0] = '\0';
    if (survey.skipped != NULL && export_check_room(view->state, survey.skipped, 1, &why) != 0)
        snprintf(planner->error, sizeof planner->error, "could not add table %s: %.400s",
                 survey.skipped->name, why.text);
    if (has_round && survey.is_waiting)
        return;
    if (survey.all_failed != NULL) {
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "could not export any table: %s",
                survey.all_failed->reason);
    } else if (survey.paused > planner->paused_tables) {
        planner->round.is_done =
            false; /* if the cause affects all tables, the task pauses the export */
    } else if (has_round && survey.has_new_set) {
        planner->round.is_done = false;
        propose(view, planner, COMMAND_EXPORT_SET, (struct command_job_step){0});
    } else if (!has_round || (survey.has_changes && view->now_ms >= planner->next_round_ms)) {
        planner->next_round_ms = view->now_ms + job->limits.batch_seconds * 1000;
        propose(view, planner, COMMAND_EXPORT_ROUND, (struct command_job_step){0});
    }
    planner->paused_tables = survey.paused;
}

/* ---- All kinds ---- */

/* Whether a table or the database of the job was dropped. A new export could not continue without a gap, so an
 * export waits for RECOVER. Other jobs are cancelled. */
static bool lacks_target(const struct job_view *view, struct job_planner *planner)
{
    const struct catalog *catalog = &view->state->catalog;
    const struct job *job = job_of(view, planner);

    if (job->lake.is_database) {
        if (catalog_stored_database(catalog, job->db) == NULL && view->may_cancel &&
            export_may_end(view, job))
            give_up(view, planner, COMMAND_LOAD_JOB_CANCEL, "its database was dropped");
        return catalog_database_by_id(catalog, job->db) == NULL;
    }
    for (uint32_t i = 0; i < job->target_count; i++) {
        const struct table *table = catalog_stored_table(catalog, job->targets[i].table);

        if (table_is_live(table))
            continue;
        if (job->kind == ROUTINE_LOAD && i > 0) { /* not worth the job's offsets */
            if (job->state == JOB_RUNNING)
                give_up(view, planner, COMMAND_LOAD_JOB_FAIL,
                        "table %s for its rejected messages was dropped; recover it, or set "
                        "'rejected_table' with ALTER ROUTINE LOAD",
                        job->targets[i].name);
            return true;
        }
        if (job->kind == EXPORT_JOB && (table != NULL || job->lake.is_table_job))
            planner->error[0] = '\0';
        else if (view->may_cancel && (job->kind != EXPORT_JOB || export_may_end(view, job)))
            give_up(view, planner, COMMAND_LOAD_JOB_CANCEL, "table %s was dropped",
                    job->targets[i].name);
        return true;
    }
    return false;
}

void job_planner_plan(const struct job_view *view, struct job_planner *planner)
{
    const struct job *job = job_of(view, planner);

    for (uint32_t i = 0; i <= JOB_PROBE_SLOT; i++)
        if (planner->slots[i].task != 0)
            poll_task(view, planner, &planner->slots[i]);
    if (planner->proposals > 0)
        return;
    if (job->kind == EXPORT_JOB && !job->lake.is_database)
        export_update_work(view, planner);
    if (export_work_withdraws(planner->round.work)) {
        plan_withdrawal(view, planner);
        return;
    }
    if (lacks_target(view, planner) || job->state != JOB_RUNNING)
        return;
    if (job->outdated) {
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL, "%s", job->reason);
        return;
    }
    const bool is_export = job->kind == EXPORT_JOB;
    if (!job_allows(view->state, job, job->owner, is_export ? PRIV_SELECT : PRIV_LOAD)) {
        give_up(view, planner, COMMAND_LOAD_JOB_FAIL,
                "Access denied; the job's owner '%s' needs %s on its tables", job->owner,
                is_export ? "SELECT_PRIV" : "LOAD_PRIV");
        return;
    }
    uint32_t tasks = view->nodes->count;
    if ((job->kind == BROKER_LOAD && end_attempt(view, planner)) || tasks == 0)
        return;
    if (job->kind == ROUTINE_LOAD && view->routine_loads > ROUTINE_TASKS_PER_NODE)
        tasks = MAX(tasks * ROUTINE_TASKS_PER_NODE / view->routine_loads, 1);
    tasks = (uint32_t)MIN(job->limits.tasks > 0 ? job->limits.tasks : tasks, JOB_TASKS_MAX);
    if (is_export)
        (job->lake.is_database ? plan_database : plan_export)(view, planner);
    else
        (job->kind == ROUTINE_LOAD ? plan_routine : plan_broker)(view, planner, tasks);
}
