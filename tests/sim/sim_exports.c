/* SPDX-License-Identifier: Apache-2.0 */
/* A location is the list of its commits' versions. A table has one, which all its jobs continue. */
#include "tests/sim/sim_exports.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/exports.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_setup.h"

enum {
    COMMITS_MAX = 1024,
    STEP_US_MAX = 700 * 1000,
    ROUND_US_MAX = 300 * 1000,
    FAILURE_PERMILLE = 100
};

struct location {
    table_id table;
    uint64_t number;
    version_t versions[COMMITS_MAX]; /* by number */
    /* Its job in the previous state. */
    uint64_t job, generation, recorded;
    bool was_paused;
    version_t held;
};

struct sim_exports {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    uint32_t statements; /* in flight */
    struct location locations[CHECK_TABLES_MAX];
};

static struct location *location_of(struct sim_exports *exports, table_id table)
{
    struct location *location = exports->locations;

    while (location->table != 0 && location->table != table)
        TG_CHECK(++location < exports->locations + CHECK_TABLES_MAX);
    location->table = table;
    return location;
}

static const struct state *newest_state(const struct sim_exports *exports)
{
    const struct sim_coordinator *newest = sim_coordinator_newest(exports->coordinators);

    return newest != NULL ? sim_coordinator_state(newest) : NULL;
}

/* ---- statements ---- */

static void on_response(void *data, int err, struct slice header)
{
    (void)err, (void)header;
    ((struct sim_exports *)data)->statements--;
}

static void send_statement(struct sim_exports *exports, const char *verb, const char *table)
{
    struct buf text = BUF_INIT;

    buf_printf(&text, "%s EXPORT %s", verb, table);
    if (strcmp(verb, "CREATE") == 0)
        buf_printf(&text, " ON %s TO '/%s'", table, table);
    if (strcmp(verb, "CREATE") == 0 || strcmp(verb, "ALTER") == 0)
        buf_append_str(&text, " PROPERTIES ('interval' = '1')");
    exports->statements++;
    sim_setup_statement(exports->net, exports->coordinators, &text, on_response, exports);
}

static void on_step(void *data)
{
    static const char *const verbs[] = {"CREATE", "CREATE", "CREATE", "RESUME", "RESUME",
                                        "RESUME", "PAUSE",  "ALTER",  "STOP"};
    struct sim_exports *exports = data;
    struct sim_world *world = &exports->net->world;
    const char table[] = {'t', (char)('0' + sim_world_below(world, SIM_TABLES)), '\0'};

    if (exports->net->settling)
        return;
    send_statement(exports, verbs[sim_world_below(world, sizeof verbs / sizeof verbs[0])], table);
    sim_world_after(world, sim_world_below(world, STEP_US_MAX), on_step, exports, NULL);
}

void sim_exports_start(struct sim_net *net, struct sim_coordinator **coordinators)
{
    struct sim_exports *exports = net->exports = tg_must_calloc(1, sizeof *exports);

    exports->net = net;
    exports->coordinators = coordinators;
    send_statement(exports, "CREATE", "t1");
    on_step(exports);
}

/* ---- a round; this runs on the thread of a task ---- */

static int run_round(void *data, struct task *task, struct tg_errmsg *msg)
{
    struct sim_net *net = data;
    struct location *location = location_of(net->exports, task->order.target.table);
    uint64_t number = location->number;

    fiber_sleep(sim_world_below(&net->world, ROUND_US_MAX));
    task->reply.exported.is_withdrawn = export_work_withdraws(task->order.work);
    if (task->reply.exported.is_withdrawn)
        return 0;
    const struct state *state = newest_state(net->exports);
    const struct table *table =
        state != NULL ? catalog_live_table(&state->catalog, location->table) : NULL;
    if (table == NULL || number != location->number)
        return tg_fail(msg, TG_STALE, "the table is gone, or another task has committed first");
    if (number == 0 || table->visible > location->versions[number]) {
        TG_CHECK(++number < COMMITS_MAX);
        location->versions[location->number = number] = table->visible;
    }
    fiber_sleep(sim_world_below(&net->world, ROUND_US_MAX));
    const bool fails = !net->settling && sim_world_chance(&net->world, FAILURE_PERMILLE);
    if (!fails || sim_world_below(&net->world, 2) == 0)
        task->reply.exported =
            (struct export_progress){.number = number, .version = location->versions[number]};
    if (!fails)
        return 0;
    static const int errors[] = {TG_CONFLICT, TG_DENIED, TG_IO, TG_IO}; /* only the first pauses */

    return tg_fail(msg, errors[sim_world_below(&net->world, 4)], "simulated failure");
}

struct task_source sim_exports_source(struct sim_net *net)
{
    return (struct task_source){.load = run_round, .ctx = net};
}

/* ---- checks ---- */

static const char *check_job(const struct location *location, const struct job *job,
                             const struct table *table)
{
    const struct export_progress *progress = &job->lake.progress;
    const version_t held = export_held_version(table, job);

    if (progress->number > location->number ||
        progress->version != location->versions[progress->number])
        return "records a commit that its location lacks";
    if (held < table->retention.horizon)
        return "has lost the version that it holds";
    if (progress->number > 0 && held != MAX(progress->version, table->retention.horizon))
        return "does not hold its version";
    if (job->id != location->job)
        return NULL;
    if (job->generation < location->generation || progress->number < location->recorded)
        return "went back";
    if (location->was_paused && job->generation == location->generation &&
        progress->number != location->recorded)
        return "advanced while it was paused";
    return held > MAX(location->held, progress->version) ? "holds too late a version" : NULL;
}

void sim_exports_check(struct sim_exports *exports, const struct state *state)
{
    const struct jobs *jobs = &state->jobs;

    for (uint32_t i = 0; i < jobs->count; i++) {
        const struct job *job = &jobs->list[i];
        const struct table *table = catalog_stored_table(&state->catalog, job->targets[0].table);

        if (job->kind != EXPORT_JOB || table == NULL)
            continue;
        struct location *location = location_of(exports, table->id);
        const char *problem = check_job(location, job, table);
        if (problem != NULL)
            sim_net_fail(exports->net, "export %s %s", job->name, problem);
        exports->net->result->export_advances +=
            job->id == location->job && job->lake.progress.number > location->recorded;
        location->job = job->id;
        location->generation = job->generation;
        location->recorded = job->lake.progress.number;
        location->was_paused = job->state == JOB_PAUSED;
        location->held = export_held_version(table, job);
    }
    for (uint32_t i = 0; i < jobs->ended_count; i++) {
        const struct job *job = &jobs->ended[i];

        if (job->kind == EXPORT_JOB && job->state != JOB_STOPPED &&
            catalog_stored_table(&state->catalog, job->targets[0].table) != NULL)
            sim_net_fail(exports->net, "export %s ended before its table was purged", job->name);
    }
}

bool sim_exports_settle(struct sim_exports *exports)
{
    const struct state *state = newest_state(exports);
    bool is_settled = true;

    if (state == NULL || exports->statements > 0)
        return false;
    for (uint32_t i = 0; i < state->jobs.count; i++) {
        const struct job *job = &state->jobs.list[i];
        const struct table *table = catalog_live_table(&state->catalog, job->targets[0].table);

        if (job->kind != EXPORT_JOB)
            continue;
        is_settled = false;
        if (table == NULL ||
            (job->lake.progress.number > 0 && job->lake.progress.version == table->visible))
            send_statement(exports, "STOP", job->name);
        else if (job->state == JOB_PAUSED)
            send_statement(exports, "RESUME", job->name);
    }
    return is_settled;
}
