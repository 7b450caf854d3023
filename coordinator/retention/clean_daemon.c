/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the tables in rounds. A round starts when all proposals of the previous one have completed. */
#include "coordinator/retention/clean_daemon.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/retention/clean_plan.h"

enum { ROUND_COMMANDS = 512 }; /* then the remaining tables wait for the next round */

struct clean_daemon {
    struct consensus *consensus;
    struct health *health;
    struct clock *clock;
    uint64_t interval_ms;
    uint64_t due_ms;    /* of the next automatic pass */
    table_id resume_at; /* where that pass continues */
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

static void reset_job_work(struct clean_daemon *daemon, const struct command_job *end)
{
    const struct table *table =
        catalog_table_by_id(&consensus_state(daemon->consensus)->catalog, end->table);
    struct table_work *work = replica_reports_work(&daemon->health->reports, end->table);

    if (work != NULL)
        work->requested[table_job_find(&table->retention, end->id)->kind] =
            (struct instant_stats){0};
}

static void propose(void *data, const struct command *command)
{
    struct clean_daemon *daemon = data;
    struct consensus_request *request = malloc(sizeof *request);

    TG_CHECK_MEMORY(request != NULL);
    *request = (struct consensus_request){.done = on_applied, .data = daemon};
    if (command->type == COMMAND_JOB_END)
        reset_job_work(daemon, &command->job);
    if (command->type == COMMAND_HOLD_EXPIRE)
        log_warn("clean", "hold_expired table=%" PRIu64 " name=%s", command->keep.table,
                 log_quote(command->keep.name));
    daemon->in_flight++;
    consensus_propose(daemon->consensus, command, request);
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

    for (; table != NULL && daemon->in_flight < ROUND_COMMANDS; table = table->hh.next)
        clean_plan(&view, table, is_due && table->id >= daemon->resume_at, propose, daemon);
    if (!is_due)
        return;
    daemon->resume_at = table != NULL ? table->id : 0;
    if (table == NULL)
        daemon->due_ms = view.now_ms + daemon->interval_ms;
}
