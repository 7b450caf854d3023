/* SPDX-License-Identifier: Apache-2.0 */
/* Plans clean and requested actions. */
#include "coordinator/leader/retention/clean_plan.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/state/erasure.h"
#include "coordinator/machine/state/horizon.h"
#include "coordinator/machine/state/replica.h"

/* ---- Readers ---- */

/* A participant whose lease has expired is not awaited: replicas fail its reads rather than return
 * fewer rows. */
bool clean_readers_are_known(const struct clean_view *view, uint64_t read_epoch)
{
    const struct participants *participants = &view->state->participants;

    for (uint32_t i = 0; i < participants->count; i++) {
        const struct health_node *node = health_find(view->health, participants->list[i].node);

        if ((node == NULL || node->read_epoch < read_epoch) &&
            health_has_lease(view->health, participants->list[i].node, view->now_ms))
            return false;
    }
    return true;
}

const struct read_pin *clean_next_pin(const struct clean_view *view, const struct table *table,
                                      struct pin_iter *iter)
{
    for (; iter->node_index < view->health->count; iter->node_index++, iter->pin_index = 0) {
        const struct health_node *node = &view->health->nodes[iter->node_index];

        iter->node = node->node;
        while (iter->pin_index < node->pin_count) {
            const struct read_pin *pin = &node->pins[iter->pin_index++];

            if (pin->table == table->id && health_has_lease(view->health, node->node, view->now_ms))
                return pin;
        }
    }
    return NULL;
}

/* ---- The retention record ---- */

/* Keeps as much from `version` on as is still stored. */
static void keep_stored_onward(struct retention *record, const struct retention *issued,
                               version_t version)
{
    retention_add_onward(record, MAX(version, issued->horizon));
    for (uint32_t i = 0; i < issued->kept_count; i++)
        if (issued->kept[i] >= version)
            retention_add(record, issued->kept[i]);
}

void clean_plan_record(const struct clean_view *view, const struct table *table, version_t horizon,
                       struct retention *record, version_t kept[RETENTION_KEPT_MAX])
{
    const struct retention *issued = &table->retention.issued;
    const struct read_pin *pin;

    *record = (struct retention){.seq = issued->seq + 1, .horizon = horizon, .kept = kept};
    if (horizon > issued->horizon)
        keep_stored_onward(record, issued, table_horizon_limit(view->state, table));
    for (uint32_t i = 0; i < table->retention.savepoint_count; i++)
        retention_add(record, table->retention.savepoints[i].version);
    for (struct pin_iter iter = {0}; (pin = clean_next_pin(view, table, &iter)) != NULL;) {
        if (pin->onward)
            keep_stored_onward(record, issued, pin->version);
        else if (retention_keeps(issued, pin->version))
            retention_add(record, pin->version);
    }
    /* Last and until nothing changes, because keeping a version can lower the horizon. */
    for (version_t before = UINT64_MAX; record->horizon < before;) {
        const struct table_retention *retention = &table->retention;

        before = record->horizon;
        for (uint32_t i = retention->revert_count; i-- > 0;)
            if (revert_excludes_horizon(&retention->reverts[i], record->horizon))
                keep_stored_onward(record, issued, retention->reverts[i].read);
        for (uint32_t i = retention->restore_count; i-- > 0;)
            if (retention->restores[i].version > record->horizon)
                retention_add(record, retention->restores[i].parent);
    }
}

/* ---- Steps ---- */

struct plan {
    const struct clean_view *view;
    const struct table *table;
    clean_emit *emit;
    void *data;
};

/* Returns true if there were any. */
static bool plan_expired_holds(const struct plan *plan)
{
    const struct table_retention *retention = &plan->table->retention;
    bool any = false;

    for (uint32_t i = 0; i < retention->hold_count; i++) {
        if (retention->holds[i].expires_ms > plan->view->elapsed_ms)
            continue;
        struct command command = {.type = COMMAND_HOLD_EXPIRE, .keep.table = plan->table->id};
        memcpy(command.keep.name, retention->holds[i].name, sizeof command.keep.name);
        plan->emit(plan->data, &command);
        any = true;
    }
    return any;
}

/* Returns true if the horizon can rise. */
static bool plan_begin(const struct plan *plan, version_t wanted, uint64_t action)
{
    const struct table *table = plan->table;

    if (horizon_allowed(plan->view->state, table, wanted) == table->retention.horizon)
        return false;
    plan->emit(plan->data,
               &(struct command){.type = COMMAND_CLEAN_BEGIN,
                                 .clean_begin = {.table = table->id, .action = action}});
    return true;
}

/* Replicas delete whatever the record omits, and apply cannot check the pins, which are not in the log. */
static void assert_safe_record(const struct plan *plan, const struct retention *record)
{
    const struct table_retention *retention = &plan->table->retention;
    const struct read_pin *pin;

    TG_CHECK(table_retention_allows(retention, record));
    for (struct pin_iter iter = {0};
         (pin = clean_next_pin(plan->view, plan->table, &iter)) != NULL;) {
        TG_CHECK(retention_keeps(record, pin->version) ||
                 !retention_keeps(&retention->issued, pin->version));
        TG_CHECK(!pin->onward || record->horizon <= MAX(pin->version, retention->issued.horizon));
    }
}

/* Returns false while the readers of expired versions are unknown. */
static bool plan_end(const struct plan *plan)
{
    const struct table_retention *retention = &plan->table->retention;
    struct retention record;
    version_t kept[RETENTION_KEPT_MAX];

    if (retention->issued.horizon == retention->horizon && retention->issued.kept_count == 0)
        return true;
    if (!clean_readers_are_known(plan->view, retention->read_epoch))
        return false;
    clean_plan_record(plan->view, plan->table, retention->horizon, &record, kept);
    if (retention_is_subset(&retention->issued, &record))
        return true;
    assert_safe_record(plan, &record);
    plan->emit(plan->data,
               &(struct command){.type = COMMAND_CLEAN_END,
                                 .clean_end = {.table = plan->table->id, .record = record}});
    return true;
}

/* Lagging replicas and dead participants are not awaited; they get the retention record later. */
static bool is_done(const struct plan *plan, const struct table_action *action)
{
    const struct health *health = plan->view->health;

    for (uint32_t i = 0; i < plan->table->tablet_count; i++) {
        const struct tablet *tablet = plan->table->tablets[i];
        unsigned awaited = tablet_last_touched(tablet) > 0 ? tablet_healthy(tablet) : 0;

        if (action->bulk_only || !table_action_covers(action, tablet->partition))
            continue;
        for (; awaited != 0; awaited &= awaited - 1) {
            node_id node = tablet->replicas[__builtin_ctz(awaited)].node;
            const struct replica_report *report =
                replica_reports_find(&health->reports, tablet->id, node);

            if ((report == NULL || !replica_report_has_done(report, action)) &&
                health_has_lease(health, node, plan->view->now_ms))
                return false;
        }
    }
    return true;
}

/* Whether every replica has finished the clean, including those that is_done does not await. */
static bool has_reached_all(const struct plan *plan, const struct table_action *action)
{
    for (uint32_t i = 0; i < plan->table->tablet_count; i++) {
        const struct tablet *tablet = plan->table->tablets[i];

        for (unsigned slot = 0; slot < tablet->replica_count && tablet_last_touched(tablet) > 0;
             slot++) {
            const struct replica *replica = &tablet->replicas[slot];
            const struct replica_report *report =
                replica_reports_find(&plan->view->health->reports, tablet->id, replica->node);
            const bool has_cleaned =
                !replica->lagging && report != NULL && replica_report_has_done(report, action);

            if (replica->node != 0 && !has_cleaned)
                return false;
        }
    }
    return true;
}

static bool awaits_repair(const struct plan *plan, const struct table_action *action)
{
    const struct table_retention *retention = &plan->table->retention;

    return holds_limit(retention, action->horizon) > retention->horizon &&
           plan->view->elapsed_ms < action->requested_ms + CLEAN_REPAIR_WAIT_MS;
}

bool clean_action_may_start(const struct table *table, const struct table_action *action)
{
    return table->unpublished == 0 ||
           table_version_time(table, table_published(table) + 1) > action->id;
}

static void plan_action(const struct plan *plan, const struct table_action *action,
                        bool record_is_current)
{
    struct command command = {.type = action->started ? COMMAND_ACTION_END : COMMAND_ACTION_START,
                              .action = {.table = plan->table->id, .id = action->id}};

    if (action->kind == ACTION_REBUCKET || (action->kind == ACTION_CLUSTERING && !action->started))
        return; /* see clustering_plan.h */
    if (action->started) {
        const struct table_work *work =
            replica_reports_work(&plan->view->health->reports, plan->table->id);

        if (!is_done(plan, action))
            return;
        if (work != NULL)
            command.action.stats = work->requested[action->kind];
        command.action.reached_all = action->scope.seq != 0 && has_reached_all(plan, action);
    } else if (!clean_action_may_start(plan->table, action) ||
               (action->kind == ACTION_CLEAN &&
                (plan_begin(plan, action->horizon, action->id) || awaits_repair(plan, action) ||
                 !record_is_current))) {
        return;
    }
    plan->emit(plan->data, &command);
}

/* Requests the next action that the erasure deadline needs, if versions have expired since the last
 * complete clean. */
static void plan_erasure(const struct plan *plan)
{
    const struct table *table = plan->table;
    const struct table_retention *retention = &table->retention;
    const struct erasure *erasure = &retention->erasure;
    bool is_due = erasure_clean_is_due(table, plan->view->elapsed_ms);
    struct command_action_request request = {
        .table = table->id, .kind = ACTION_CLEAN, .automatic = true};

    if (erasure->seconds == 0 || erasure->cleaned_seq == retention->issued.seq)
        return;
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (partition->dropped == 0 && erasure_needs_clustering(table, partition)) {
            request.kind = ACTION_CLUSTERING;
            is_due = true;
        }
    }
    if (is_due && table_action_count(retention, request.kind) == 0)
        plan->emit(plan->data,
                   &(struct command){.type = COMMAND_ACTION_REQUEST, .action_request = request});
}

void clean_plan(const struct clean_view *view, const struct table *table, bool automatic,
                clean_emit *emit, void *data)
{
    const struct plan plan = {.view = view, .table = table, .emit = emit, .data = data};
    const struct table_retention *retention = &table->retention;

    if (!table_is_live(table) || (!automatic && retention->action_count == 0))
        return;
    bool holds_expire = plan_expired_holds(&plan);
    bool record_is_current = plan_end(&plan);
    for (uint32_t i = 0; i < retention->action_count && !holds_expire; i++)
        plan_action(&plan, &retention->actions[i], record_is_current);
    /* One clean at a time, or slow heartbeats would never catch up with the read epoch. */
    if (automatic && record_is_current)
        plan_begin(&plan, horizon_wanted(view->state, table, 0, view->elapsed_ms), 0);
    if (automatic)
        plan_erasure(&plan);
}
