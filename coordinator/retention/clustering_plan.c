/* SPDX-License-Identifier: Apache-2.0 */
/* A mark rises in steps. Each is given to new reads, issued to the replicas once the older reads have
 * ended, and carried out by them before the next. */
#include "coordinator/retention/clustering_plan.h"

#include <string.h>
#include <sys/param.h>

#include "coordinator/state/rebucket.h"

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
                !health_is_alive(health, node, plan->view->now_ms))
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
    command.rebucket.candidate_count = health_candidates(view->health, &view->state->participants,
                                                         view->now_ms, command.rebucket.candidates);
    plan->emit(plan->data, &command);
}

void clustering_plan(const struct clean_view *view, const struct table *table, bool automatic,
                     clean_emit *emit, void *data)
{
    const struct plan plan = {.view = view, .table = table, .emit = emit, .data = data};
    const struct table_action *action = first_unstarted(&table->retention);

    if (table->dropped)
        return;
    if (automatic || action != NULL)
        plan_in_place(&plan, action);
    plan_rebucket(&plan);
}
