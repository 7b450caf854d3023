/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs the rowsets of acknowledged loads. */
#include "coordinator/leader/replica/precommit_daemon.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/leader/replica/precommit_plan.h"

enum {
    PERIOD_MS = 100,
    RPC_MS = 5000,
    RETRY_MS = 1000,   /* after a failed request, and after a pass in which a copy failed */
    VISITS_MAX = 32768 /* rowsets per run, shared by all participants */
};

struct round {
    struct msg_clone_staged request;
    struct staged_rowset rowsets[CLONE_STAGED_MAX];
    /* Of each rowset, when the round began. */
    uint64_t placement_epochs[CLONE_STAGED_MAX], source_epochs[CLONE_STAGED_MAX];
};

/* The work for the participant at one index of the list. */
struct target {
    struct precommit_cursor cursor;
    struct round *round; /* owned; NULL between rounds */
    uint64_t last_round;
    uint64_t not_before_ms;
    bool in_flight;                  /* a request or a proposal */
    bool has_failures, had_failures; /* in this pass of the cursor; in the one before */
};

struct precommit_daemon {
    struct daemon base;
    struct target targets[NODES_MAX];
    struct round *spare; /* for the next plan; owned */
};

static struct target *target_of(struct daemon *daemon, const void *index)
{
    return &((struct precommit_daemon *)daemon)->targets[*(const uint32_t *)index];
}

static void end_round(struct target *target)
{
    free(target->round);
    target->round = NULL;
}

static void on_recorded(struct daemon *daemon, const void *arg, int err,
                        const struct apply_result *result)
{
    (void)err, (void)result; /* the next pass finds whatever is still missing */
    target_of(daemon, arg)->in_flight = false;
}

/* What a result says about the receiver's copy, or about the source's. */
static struct precommit_copy copy_of(const struct round *round, uint32_t i, bool is_sealed)
{
    const struct staged_rowset *rowset = &round->rowsets[i];

    return (struct precommit_copy){.txn = rowset->txn,
                                   .rowset = rowset->rowset,
                                   .tablet = rowset->tablet,
                                   .placement_epoch = round->placement_epochs[i],
                                   .node = is_sealed ? round->request.node : rowset->source.node,
                                   .epoch =
                                       is_sealed ? round->request.epoch : round->source_epochs[i],
                                   .is_sealed = is_sealed};
}

static void record_results(struct daemon *daemon, uint32_t index, const uint8_t *results)
{
    struct target *target = target_of(daemon, &index);
    const struct round *round = target->round;
    struct precommit_copy copies[CLONE_STAGED_MAX];
    struct command command = {.type = COMMAND_PRECOMMIT_COPIES, .copies.list = copies};
    uint32_t sealed = 0;

    for (uint32_t i = 0; i < round->request.count; i++) {
        sealed += results[i] == STAGED_COPY_SEALED;
        if (results[i] != STAGED_COPY_FAILED)
            copies[command.copies.count++] = copy_of(round, i, results[i] == STAGED_COPY_SEALED);
    }
    target->has_failures |= sealed < round->request.count;
    if (command.copies.count == 0)
        return;
    log_info("repair", "precommit_copied node=%u rowsets=%u lacking_at_source=%u",
             round->request.node, sealed, command.copies.count - sealed);
    target->in_flight = true;
    daemon_propose(daemon, &command, on_recorded, DAEMON_ARG(index));
}

static void on_response(struct daemon *daemon, const void *arg, int err, const char *error,
                        const void *record)
{
    struct target *target = target_of(daemon, arg);
    const struct msg_clone_staged_reply *reply = record;

    (void)error;
    target->in_flight = false;
    health_record_error(daemon->context->health, target->round->request.node, err);
    if (err == 0 && reply->count == 0)
        return; /* it is still running */
    if (err == 0 && reply->count == target->round->request.count)
        record_results(daemon, *(const uint32_t *)arg, reply->results);
    else
        target->not_before_ms = daemon_now_ms(daemon) + RETRY_MS;
    end_round(target);
}

static bool is_at_start(const struct precommit_cursor *cursor)
{
    return cursor->txn == 0 && cursor->load == 0 && cursor->tablet == 0;
}

/* Sets target->round if the participant lacks something. */
static void plan_round(struct precommit_daemon *d, struct target *target,
                       const struct participant_info *participant)
{
    const struct state *state = daemon_state(&d->base);
    const struct precommit_search search = {.node = participant->node,
                                            .visits_max = VISITS_MAX / state->participants.count,
                                            .choice = target->last_round,
                                            .prefers_best = !target->had_failures,
                                            .now_ms = daemon_now_ms(&d->base)};

    if (target->has_failures && is_at_start(&target->cursor)) {
        target->has_failures = false;
        target->had_failures = true;
        target->not_before_ms = search.now_ms + RETRY_MS;
        return;
    }
    struct round *round = d->spare = d->spare != NULL ? d->spare : tg_must_malloc(sizeof *round);
    const uint32_t count =
        precommit_plan(state, d->base.context->health, &search, &target->cursor, round->rowsets);

    if (is_at_start(&target->cursor))
        target->had_failures = false;
    if (count == 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        const struct participant_info *source =
            participants_find(&state->participants, round->rowsets[i].source.node);

        round->source_epochs[i] = source != NULL ? source->epoch : 0;
        round->placement_epochs[i] =
            catalog_table_by_id(&state->catalog, round->rowsets[i].table)->placement_epoch;
    }
    target->last_round = random_u64(d->base.context->random);
    round->request = (struct msg_clone_staged){.node = participant->node,
                                               .epoch = participant->epoch,
                                               .round = target->last_round,
                                               .count = count,
                                               .rowsets = round->rowsets};
    target->round = round;
    d->spare = NULL;
}

static void run(struct daemon *daemon)
{
    struct precommit_daemon *d = (struct precommit_daemon *)daemon;
    const struct state *state = daemon_state(daemon);
    const struct health *health = daemon->context->health;
    const uint64_t now_ms = daemon_now_ms(daemon);

    for (uint32_t i = 0; i < state->participants.count; i++) {
        const struct participant_info *participant = &state->participants.list[i];
        struct target *target = &d->targets[i];

        if (target->in_flight || now_ms < target->not_before_ms ||
            !health_is_online(health, participant->node, now_ms))
            continue;
        /* It has registered again, or another participant has moved to this index. */
        if (target->round != NULL && target->round->request.epoch != participant->epoch)
            end_round(target);
        if (target->round == NULL && !health_is_full(health, participant->node))
            plan_round(d, target, participant);
        if (target->round == NULL)
            continue;
        target->in_flight = true;
        daemon_send(daemon, participant, MSG_CLONE_STAGED, &target->round->request, RPC_MS,
                    on_response, DAEMON_ARG(i));
    }
}

static void release(struct daemon *daemon)
{
    struct precommit_daemon *d = (struct precommit_daemon *)daemon;

    for (unsigned i = 0; i < NODES_MAX; i++)
        end_round(&d->targets[i]);
    free(d->spare);
}

const struct daemon_type precommit_daemon = {
    .name = "precommit",
    .quarantine_effect = "lost replicas of precommitted rows are not restored",
    .size = sizeof(struct precommit_daemon),
    .period_ms = PERIOD_MS,
    .run = run,
    .release = release};
