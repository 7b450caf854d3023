/* SPDX-License-Identifier: Apache-2.0 */
/* Moves replicas between participants. */
#include "coordinator/leader/replica/move_daemon.h"

#include "common/base/log.h"

enum { VISITS_PER_MS = 200 };

struct move_daemon {
    struct daemon base;
    struct move_planner planner;
    uint64_t rest_until_ms;
};

struct proposal {
    uint32_t count;
    struct replica_step steps[MOVE_STEPS_MAX];
    enum move_reason reasons[MOVE_STEPS_MAX];
};

static void log_moves(struct daemon *daemon, const void *arg, int err,
                      const struct apply_result *result)
{
    const struct proposal *proposal = arg;
    uint32_t refused = 0;

    (void)daemon;
    for (uint32_t i = 0; err == 0 && i < proposal->count; i++) {
        const struct replica_step *step = &proposal->steps[i];

        if (apply_step_was_refused(result, i))
            refused++;
        else if (step->type == COMMAND_TABLET_REPLICATION)
            log_info("moves", "replication_changed tablet=%lu replication=%u", step->tablet,
                     step->replication);
        else
            log_info("moves", "%s tablet=%lu node=%u reason=%s",
                     step->type == COMMAND_REPLICA_ADD ? "added" : "removed", step->tablet,
                     step->node, move_reason_name(proposal->reasons[i]));
    }
    if (refused > 0)
        log_info("moves", "refused steps=%u reason=%s", refused, log_quote(result->msg.text));
}

static void propose(struct move_daemon *d, const struct move_step *steps, uint32_t count)
{
    struct proposal proposal = {0};

    for (uint32_t i = 0; i < count; i++) {
        struct replica_step step = move_step_record(&steps[i]);

        /* Adding or removing a replica increments its table's placement epoch. If that is refused,
         * so are the table's later steps. */
        for (uint32_t j = 0; j < i; j++)
            step.placement_epoch += steps[j].action != MOVE_SET_REPLICATION &&
                                    steps[j].tablet->table == steps[i].tablet->table;
        proposal.reasons[proposal.count] = steps[i].reason;
        proposal.steps[proposal.count++] = step;
    }
    if (count == 0)
        return;
    const struct command command = replica_steps_command(proposal.steps, proposal.count);
    daemon_propose(&d->base, &command, log_moves, DAEMON_ARG(proposal));
}

static void run(struct daemon *daemon)
{
    struct move_daemon *d = (struct move_daemon *)daemon;
    const struct move_options options = {daemon->context->options.replace_dead_ms,
                                         daemon->context->options.balance};
    struct move_step steps[MOVE_STEPS_MAX];
    uint64_t now = daemon_now_ms(&d->base);

    if (daemon->calls != NULL || now < d->rest_until_ms)
        return;
    const struct state *state = daemon_state(&d->base);
    health_evict_unregistered(daemon->context->health, &state->participants);
    propose(d, steps, move_plan(&d->planner, state, daemon->context->health, &options, now, steps));
    daemon->context->health->repair_waits = d->planner.waits;
    /* Open transactions can keep any number of moves from ending. */
    d->rest_until_ms = now + d->planner.visits / VISITS_PER_MS;
}

static void release(struct daemon *daemon)
{
    move_planner_close(&((struct move_daemon *)daemon)->planner);
}

const struct daemon_type move_daemon = {.name = "move",
                                        .quarantine_effect = "replicas are not replaced or moved",
                                        .size = sizeof(struct move_daemon),
                                        .run = run,
                                        .release = release};
