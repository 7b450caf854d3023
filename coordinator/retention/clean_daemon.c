/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the tables in rounds. A round starts when all proposals of the previous one have completed. */
#include "coordinator/retention/clean_daemon.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/retention/clean_plan.h"
#include "coordinator/retention/clustering_plan.h"
#include "coordinator/retention/partition_plan.h"

/* After this many proposals, or tablets of an automatic pass, the other tables wait for the next round. */
enum { ROUND_COMMANDS = 512, ROUND_TABLETS = 16384 };

enum { WARNING_INTERVAL_MS = 60000 };

struct clean_daemon {
    struct consensus *consensus;
    struct health *health;
    struct clock *clock;
    uint64_t interval_ms;
    uint64_t due_ms;    /* of the next automatic pass */
    table_id resume_at; /* where that pass continues */
    uint64_t next_warning_ms;
    uint32_t in_flight;
    bool closed;
};

int clean_daemon_open(struct consensus *consensus, struct health *health, struct clock *clock,
                      uint64_t interval_ms, struct clean_daemon **daemon)
{
    *daemon = malloc(sizeof **daemon);
    if (*daemon == NULL)
        return TG_NOMEM;
    **daemon = (struct clean_daemon){
        .consensus = consensus, .health = health, .clock = clock, .interval_ms = interval_ms};
    return 0;
}

void clean_daemon_close(struct clean_daemon *daemon)
{
    if (daemon != NULL && daemon->in_flight > 0)
        daemon->closed = true;
    else
        free(daemon);
}

/* A step that failed is planned again. */
static void on_applied(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct clean_daemon *daemon = request->data;

    if (err == 0 && result->expired > 0 && !daemon->closed) {
        struct table_work *work = replica_reports_work(&daemon->health->reports, result->table);

        if (work != NULL)
            work->clean.versions += result->expired;
    }
    free(request);
    if (--daemon->in_flight == 0 && daemon->closed)
        free(daemon);
}

static void warn_partitions(struct clean_daemon *daemon, table_id table, const char *reason)
{
    uint64_t now_ms = clock_monotonic_ms(daemon->clock);

    if (now_ms < daemon->next_warning_ms)
        return;
    daemon->next_warning_ms = now_ms + WARNING_INTERVAL_MS;
    log_warn("clean", "dynamic_partitions_failed table=%" PRIu64 " reason=%s", table,
             log_quote(reason));
}

static void on_partitions_applied(struct consensus_request *request, int err,
                                  const struct apply_result *result)
{
    struct clean_daemon *daemon = request->data;

    if (err == 0 && result->err != 0 && !daemon->closed)
        warn_partitions(daemon, result->table, result->msg.text);
    on_applied(request, err, result);
}

static void reset_action_work(struct clean_daemon *daemon, const struct command_action *end)
{
    const struct table *table =
        catalog_table_by_id(&consensus_state(daemon->consensus)->catalog, end->table);
    struct table_work *work = replica_reports_work(&daemon->health->reports, end->table);

    if (work != NULL)
        work->requested[table_action_find(&table->retention, end->id)->kind] =
            (struct instant_stats){0};
}

static void propose(void *data, const struct command *command)
{
    struct clean_daemon *daemon = data;
    struct consensus_request *request = malloc(sizeof *request);

    TG_CHECK_MEMORY(request != NULL);
    *request = (struct consensus_request){.done = on_applied, .data = daemon};
    if (command->type == COMMAND_PARTITION_ADD || command->type == COMMAND_PARTITION_DROP)
        request->done = on_partitions_applied;
    if (command->type == COMMAND_ACTION_END)
        reset_action_work(daemon, &command->action);
    if (command->type == COMMAND_HOLD_EXPIRE && !hold_is_for_scans(command->keep.name))
        log_warn("clean", "hold_expired table=%" PRIu64 " name=%s", command->keep.table,
                 log_quote(command->keep.name));
    daemon->in_flight++;
    consensus_propose(daemon->consensus, command, request);
}

static void plan_partitions(struct clean_daemon *daemon, const struct clean_view *view,
                            const struct table *table)
{
    struct dynamic_policy policy;
    struct time_zone zone;

    if (table->dropped || table->dynamic.count == 0 ||
        dynamic_policy_parse(&table->dynamic, &table->partitions, &table->schema, &policy, NULL) !=
            0 ||
        !policy.enabled)
        return;
    if (time_zone_open(policy.time_zone, &zone) != 0) {
        warn_partitions(daemon, table->id, "could not read the time zone; install tzdata");
        return;
    }
    partition_plan(view, table, &policy, &zone, clock_wall_us(daemon->clock), propose, daemon);
    time_zone_close(&zone);
}

void clean_daemon_run(struct clean_daemon *daemon)
{
    if (daemon->in_flight > 0 || !consensus_is_leader(daemon->consensus))
        return;
    const struct clean_view view = {.state = consensus_state(daemon->consensus),
                                    .health = daemon->health,
                                    .elapsed_ms =
                                        daemon->consensus->ops->elapsed_ms(daemon->consensus),
                                    .now_ms = clock_monotonic_ms(daemon->clock)};
    bool is_due = view.now_ms >= daemon->due_ms;
    const struct table *table = view.state->catalog.tables; /* in order of id */
    uint32_t tablets = 0;

    for (; table != NULL && daemon->in_flight < ROUND_COMMANDS && tablets < ROUND_TABLETS;
         table = table->hh.next) {
        bool automatic = is_due && table->id >= daemon->resume_at;

        clean_plan(&view, table, automatic, propose, daemon);
        clustering_plan(&view, table, automatic, propose, daemon);
        if (automatic) {
            plan_partitions(daemon, &view, table);
            tablets += TABLE_COST_TABLETS + table->tablet_count;
        }
    }
    if (!is_due)
        return;
    daemon->resume_at = table != NULL ? table->id : 0;
    if (table == NULL)
        daemon->due_ms = view.now_ms + daemon->interval_ms;
}
