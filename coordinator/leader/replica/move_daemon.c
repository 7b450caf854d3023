/* SPDX-License-Identifier: Apache-2.0 */
/* Moves replicas between participants. */
#include "coordinator/leader/replica/move_daemon.h"

#include "common/base/log.h"

struct move_daemon {
    struct daemon base;
    uint64_t next_plan_ms; /* when to plan next */
    uint64_t members_seen; /* the inputs of the last plan */
    uint64_t moves_seen;
};

struct proposal {
    bool adds;
    tablet_id tablet;
    node_id node;
    enum move_reason reason;
    uint8_t replication; /* if nonzero, the step sets this and names no node */
};

static void log_move(struct daemon *daemon, const void *arg, int err,
                     const struct apply_result *result)
{
    const struct proposal *move = arg;

    (void)daemon;
    if (move->replication != 0) { /* a refusal only means that the state has moved on */
        if (err == 0 && result->err == 0)
            log_info("moves", "replication_changed tablet=%lu replication=%u", move->tablet,
                     move->replication);
    } else if (err == 0 && result->err != 0)
        log_info("moves", "refused %s tablet=%lu node=%u error=%s reason=%s",
                 move->adds ? "add" : "remove", move->tablet, move->node, tg_err_name(result->err),
                 log_quote(result->msg.text));
    else if (err == 0)
        log_info("moves", "%s tablet=%lu node=%u reason=%s", move->adds ? "added" : "removed",
                 move->tablet, move->node, move_reason_name(move->reason));
}

static void propose(struct move_daemon *d, const struct move_step *step)
{
    const struct proposal move = {step->action == MOVE_ADD, step->tablet->id, step->node,
                                  step->reason, step->replication};
    const struct command command = move_step_command(step);

    daemon_propose(&d->base, &command, log_move, DAEMON_ARG(move));
}

/* Changes whenever a participant joins, leaves, re-registers or starts or stops decommissioning. */
static uint64_t participants_fingerprint(const struct participants *participants)
{
    uint64_t fingerprint = participants->next_epoch * NODES_MAX + participants->count;

    for (uint32_t i = 0; i < participants->count; i++)
        fingerprint = fingerprint * 31 + participants->list[i].decommissioning;
    return fingerprint;
}

/* Adding or removing a replica increments its table's placement epoch, which invalidates the other such
 * steps for that table. */
static bool is_valid_in_batch(const struct move_step *steps, uint32_t at)
{
    for (uint32_t i = 0; i < at && steps[at].action != MOVE_SET_REPLICATION; i++)
        if (steps[i].action != MOVE_SET_REPLICATION &&
            steps[i].tablet->table == steps[at].tablet->table)
            return false;
    return true;
}

static void run(struct daemon *daemon)
{
    struct move_daemon *d = (struct move_daemon *)daemon;
    const struct move_options options = {daemon->context->options.replace_dead_ms,
                                         daemon->context->options.balance};
    struct move_step steps[MOVE_STEPS_MAX];
    uint64_t now = daemon_now_ms(&d->base);

    if (daemon->calls != NULL)
        return;
    const struct state *state = daemon_state(&d->base);
    uint64_t fingerprint = participants_fingerprint(&state->participants);
    if (now < d->next_plan_ms && fingerprint == d->members_seen &&
        state->catalog.moves == d->moves_seen)
        return;
    d->members_seen = fingerprint;
    d->moves_seen = state->catalog.moves;
    health_evict_unregistered(d->base.context->health, &state->participants);
    uint32_t count = move_plan(state, d->base.context->health, &options, now, steps);
    for (uint32_t i = 0; i < count; i++)
        if (is_valid_in_batch(steps, i))
            propose(d, &steps[i]);
    /* A lagging replica may be about to complete a move. */
    bool busy = count > 0 || state->catalog.lagging_count > 0;
    d->next_plan_ms = now + (busy ? MOVE_PLAN_MS : MOVE_IDLE_MS);
}

const struct daemon_type move_daemon = {.size = sizeof(struct move_daemon), .run = run};
