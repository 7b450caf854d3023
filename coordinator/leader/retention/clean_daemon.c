/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the tables in rounds. A round starts when all proposals of the previous one have completed. */
#include "coordinator/leader/retention/clean_daemon.h"

#include <inttypes.h>

#include "common/base/knob.h"
#include "common/base/log.h"
#include "coordinator/leader/retention/clean_plan.h"
#include "coordinator/leader/retention/clustering_plan.h"
#include "coordinator/leader/retention/partition_plan.h"

/* After this many proposals, or tablets of an automatic pass, the other tables wait for the next round. */
enum { ROUND_COMMANDS = 512, ROUND_TABLETS = 16384 };

enum { WARNING_INTERVAL_MS = 60000 };

struct clean_daemon {
    struct daemon base;
    uint64_t next_pass_ms; /* when the next automatic pass is due */
    table_id resume_at;    /* where that pass continues */
    uint64_t next_warning_ms;
    uint32_t proposed; /* in this round */
};

/* A step that failed is planned again. */
static void on_applied(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    (void)arg;
    if (err == 0 && result->expired > 0) {
        struct table_work *work =
            replica_reports_work(&daemon->context->health->reports, result->table);

        if (work != NULL)
            work->clean.versions += result->expired;
    }
}

static void warn_partitions(struct clean_daemon *d, table_id table, const char *reason)
{
    uint64_t now_ms = daemon_now_ms(&d->base);

    if (now_ms < d->next_warning_ms)
        return;
    d->next_warning_ms = now_ms + WARNING_INTERVAL_MS;
    log_warn("clean", "dynamic_partitions_failed table=%" PRIu64 " reason=%s", table,
             log_quote(reason));
}

static void on_partitions_applied(struct daemon *daemon, const void *arg, int err,
                                  const struct apply_result *result)
{
    if (err == 0 && result->err != 0)
        warn_partitions((struct clean_daemon *)daemon, result->table, result->msg.text);
    on_applied(daemon, arg, err, result);
}

static void reset_action_work(struct clean_daemon *d, const struct command_action *end)
{
    const struct table *table = catalog_table_by_id(&daemon_state(&d->base)->catalog, end->table);
    struct table_work *work = replica_reports_work(&d->base.context->health->reports, end->table);

    if (work != NULL)
        work->requested[table_action_find(&table->retention, end->id)->kind] =
            (struct instant_stats){0};
}

static void propose(void *data, const struct command *command)
{
    struct clean_daemon *d = data;
    const bool partitions =
        command->type == COMMAND_PARTITION_ADD || command->type == COMMAND_PARTITION_DROP;

    if (!daemon_may_propose(&d->base, command->type))
        return; /* the steps of other tables go on */
    if (command->type == COMMAND_ACTION_END)
        reset_action_work(d, &command->action);
    if (command->type == COMMAND_HOLD_EXPIRE && !hold_is_for_scans(command->keep.name))
        log_warn("clean", "hold_expired table=%" PRIu64 " name=%s", command->keep.table,
                 log_quote(command->keep.name));
    d->proposed++;
    daemon_propose(&d->base, command, partitions ? on_partitions_applied : on_applied,
                   DAEMON_NO_ARG);
}

static void plan_partitions(struct clean_daemon *d, const struct clean_view *view,
                            const struct table *table)
{
    struct dynamic_policy policy;
    struct time_zone zone;

    if (!table_is_live(table) || table->dynamic.count == 0 ||
        dynamic_policy_parse(&table->dynamic, &table->partitions, &table->schema, &policy, NULL) !=
            0 ||
        !policy.enabled)
        return;
    if (time_zone_open(policy.time_zone, &zone) != 0) {
        warn_partitions(d, table->id, "could not read the time zone; install tzdata");
        return;
    }
    partition_plan(view, table, &policy, &zone, clock_wall_us(d->base.context->clock), propose, d);
    time_zone_close(&zone);
}

static void run(struct daemon *daemon)
{
    struct clean_daemon *d = (struct clean_daemon *)daemon;

    if (daemon->calls != NULL)
        return;
    d->proposed = 0;
    const struct clean_view view = {.state = daemon_state(&d->base),
                                    .health = d->base.context->health,
                                    .elapsed_ms = daemon_elapsed_ms(&d->base),
                                    .now_ms = daemon_now_ms(&d->base),
                                    .recycle_s = daemon->context->options.recycle_bin_keep_s};
    bool is_due = view.now_ms >= d->next_pass_ms;
    const struct table *table = view.state->catalog.tables; /* in order of id */
    uint32_t tablets = 0;

    for (; table != NULL && d->proposed < ROUND_COMMANDS && tablets < KNOB(ROUND_TABLETS);
         table = table->hh.next) {
        bool automatic = is_due && table->id >= d->resume_at;

        clean_plan(&view, table, automatic, propose, d);
        clustering_plan(&view, table, automatic, propose, d);
        if (automatic) {
            plan_partitions(d, &view, table);
            tablets += TABLE_COST_TABLETS + table->tablet_count;
        }
    }
    if (!is_due)
        return;
    d->resume_at = table != NULL ? table->id : 0;
    if (table == NULL)
        d->next_pass_ms = view.now_ms + daemon->context->options.clean_interval_ms;
}

const struct daemon_type clean_daemon = {
    .name = "clean",
    .quarantine_effect = "nothing expires or is erased, and no dynamic partition is added",
    .size = sizeof(struct clean_daemon),
    .run = run};
