/* SPDX-License-Identifier: Apache-2.0 */
/* An unordered scan of a DUPLICATE tablet returns its bulk versions one after another, and all other rows
 * by key. Clustering copies bulk versions into runs, which changes that order. But a scan can move to
 * another replica at any row, and replicas do not cluster at the same moment. So the order is decided by a
 * version in the log, the partition's mark: a read takes the bulk versions up to its mark by key, whether
 * or not the replica has copied them yet.
 *
 * A replica must not copy beyond the mark of a running read, since it could then no longer return the rows
 * in that read's order. A requested clustering therefore raises the mark like this:
 *
 *   1. Log a higher mark, which starts a new read epoch. Reads that are resolved from now on carry it.
 *   2. Wait until every live participant has reported that epoch and has no older read of the table.
 *   3. Log the mark as issued. Heartbeat responses then tell the replicas to copy up to it.
 *   4. Wait until the healthy replicas on live participants have done so. Each reports how far the next
 *      mark may go, which limits what scans must merge in the meantime. Repeat from 1 with the lowest.
 *   5. Once the mark covers the requested version, start the action. clean_plan finishes it.
 *
 * Tables with other key models need only step 5.
 *
 * The planner remembers nothing. It derives the step from the log and the latest reports, so a new leader
 * continues where the old one stopped, and a repeated command is harmless because marks never fall. A
 * participant that has lost its lease is not awaited in step 2. If it still runs an older read, a replica
 * that has the new mark refuses that read with TG_STALE. */
#include "coordinator/leader/retention/clustering_plan.h"

#include <string.h>
#include <sys/param.h>

#include "coordinator/machine/state/rebucket.h"

struct plan {
    const struct clean_view *view;
    const struct table *table;
    clean_emit *emit;
    void *data;
};

/* What the replicas of a DUPLICATE partition have reported. */
struct progress {
    version_t highest_mark;
    version_t limit;        /* to which the mark may rise; 0 until all have clustered up to it */
    uint64_t bulk_versions; /* the most in any one */
};

/* Lagging replicas and dead participants are not awaited; they get the mark later. */
static struct progress progress_of(const struct plan *plan, const struct partition *partition)
{
    const struct health *health = plan->view->health;
    struct progress progress = {.limit = UINT64_MAX};

    for (uint32_t i = 0; i < partition->bucket_count; i++) {
        const struct tablet *tablet = plan->table->tablets[partition->first_tablet + i];

        for (unsigned slot = 0; slot < tablet->replica_count && tablet->first_touched != 0;
             slot++) {
            node_id node = tablet->replicas[slot].node;
            const struct replica_report *report =
                replica_reports_find(&health->reports, tablet->id, node);

            if (report != NULL)
                progress.highest_mark = MAX(progress.highest_mark, report->clustered);
            if ((tablet_healthy(tablet) >> slot & 1) == 0 ||
                !health_has_lease(health, node, plan->view->now_ms))
                continue;
            if (report == NULL || report->clustered < partition->clustering.mark) {
                progress.limit = 0;
                continue;
            }
            progress.limit = MIN(progress.limit, report->clustering_limit);
            progress.bulk_versions = MAX(progress.bulk_versions, report->bulk_versions);
        }
    }
    return progress;
}

static bool has_older_readers(const struct plan *plan, uint64_t read_epoch)
{
    const struct read_pin *pin;

    for (struct pin_iter iter = {0};
         (pin = clean_next_pin(plan->view, plan->table, &iter)) != NULL;)
        if (pin->read_epoch < read_epoch)
            return true;
    return !clean_readers_are_known(plan->view, read_epoch);
}

/* Returns true once the replicas have clustered up to `wanted`. */
static bool plan_mark(const struct plan *plan, const struct partition *partition,
                      struct progress progress, version_t wanted)
{
    const struct clustering *clustering = &partition->clustering;
    struct command command = {
        .type = COMMAND_CLUSTERING_MARK,
        .clustering_mark = {.table = plan->table->id, .partition = partition->id}};

    if (progress.highest_mark > clustering->mark) { /* --recover-alone lost the end of the log */
        command.clustering_mark.mark = progress.highest_mark;
    } else if (clustering->issued < clustering->mark) {
        if (has_older_readers(plan, clustering->read_epoch))
            return wanted == 0;
        command.clustering_mark.issued = clustering->mark;
    } else if (MIN(wanted, progress.limit) > clustering->mark) {
        command.clustering_mark.mark = MIN(wanted, progress.limit);
    } else {
        return wanted == 0 || progress.limit != 0;
    }
    plan->emit(plan->data, &command);
    return wanted == 0;
}

static bool is_due(const struct table *table, const struct partition *partition,
                   struct progress progress)
{
    if (table->retention.clustering_loads != CLUSTERING_AUTO)
        return partition->clustering.loads >= table->retention.clustering_loads;
    return progress.bulk_versions >= CLUSTERING_AUTO_BULK_VERSIONS;
}

static void request(const struct plan *plan, const struct partition *partition)
{
    struct command command = {
        .type = COMMAND_ACTION_REQUEST,
        .action_request = {.table = plan->table->id, .kind = ACTION_CLUSTERING, .automatic = true}};

    memcpy(command.action_request.partition, partition->name, sizeof partition->name);
    plan->emit(plan->data, &command);
}

static const struct table_action *first_unstarted(const struct table_retention *retention)
{
    for (uint32_t i = 0; i < retention->action_count; i++)
        if (retention->actions[i].kind == ACTION_CLUSTERING && !retention->actions[i].started)
            return &retention->actions[i];
    return NULL;
}

static void plan_in_place(const struct plan *plan, const struct table_action *action)
{
    const struct table *table = plan->table;
    const struct partition *due = NULL;
    bool done = true;

    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];
        bool exists = partition->dropped == 0;
        bool covered = exists && action != NULL && table_action_covers(action, partition->id);
        struct progress progress = {0};

        if (table->schema.key_model == KEY_DUPLICATE) {
            progress = progress_of(plan, partition);
            done &= plan_mark(plan, partition, progress,
                              covered ? MIN(action->version, partition->written) : 0);
        }
        if (exists && is_due(table, partition, progress) &&
            (due == NULL || partition->clustering.loads > due->clustering.loads))
            due = partition;
    }
    if (action != NULL && done)
        plan->emit(plan->data, &(struct command){.type = COMMAND_ACTION_START,
                                                 .action = {.table = table->id, .id = action->id}});
    if (due != NULL && table_action_count(&table->retention, ACTION_CLUSTERING) == 0)
        request(plan, due);
}

static void plan_rebucket(const struct plan *plan)
{
    const struct clean_view *view = plan->view;
    const struct table_action *action = rebucket_action(plan->table);

    if (action == NULL ||
        rebucket_status(view->state, plan->table, action, view->elapsed_ms, NULL) == TG_NOT_YET)
        return;
    struct command command = {.type = COMMAND_REBUCKET_STEP, .rebucket.table = plan->table->id};
    command.rebucket.candidate_count = health_placement(
        view->health, &view->state->participants, view->now_ms, plan->table->replication,
        plan->table->write_all, command.rebucket.candidates);
    plan->emit(plan->data, &command);
}

void clustering_plan(const struct clean_view *view, const struct table *table, bool automatic,
                     clean_emit *emit, void *data)
{
    const struct plan plan = {.view = view, .table = table, .emit = emit, .data = data};
    const struct table_action *action = first_unstarted(&table->retention);

    if (!table_is_live(table))
        return;
    if (action != NULL && !clean_action_may_start(table, action))
        action = NULL;
    if (automatic || action != NULL)
        plan_in_place(&plan, action);
    plan_rebucket(&plan);
}
