/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs lagging replicas. */
#include "coordinator/leader/replica/repair_daemon.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "coordinator/leader/replica/repair_plan.h"

struct repair_daemon {
    struct daemon base;
    struct repairs repairs;
    struct repair *sweep;  /* the next to be checked for being obsolete */
    uint64_t next_plan_ms; /* when to plan next */
    /* The highest corruption_seq in the responses of each participant, by its index. */
    struct corruption_seen {
        uint64_t epoch, seq;
    } seen[NODES_MAX];
    uint32_t peak; /* the most lagging replicas since repair was last idle */
    uint64_t peak_ms;
    uint64_t worked_ms; /* when it was last not idle */
};

static const struct repair_daemon *self_of(const struct daemon *daemon)
{
    TG_CHECK(daemon->type == &repair_daemon);
    return (const struct repair_daemon *)daemon;
}

static struct repair *repairs_of(const struct daemon *daemon)
{
    return self_of(daemon)->repairs.all;
}

static void stop_working(struct repair_daemon *d, struct repair *repair)
{
    if (repair->prev != NULL)
        DL_DELETE(d->repairs.working, repair);
    repair->prev = repair->next = NULL;
}

static void discard(struct repair_daemon *d, struct repair *repair)
{
    if (d->sweep == repair)
        d->sweep = repair->hh.next;
    stop_working(d, repair);
    HASH_DEL(d->repairs.all, repair);
    free(repair);
}

uint32_t repair_daemon_active(const struct daemon *daemon)
{
    uint32_t active = 0;

    for (const struct repair *r = self_of(daemon)->repairs.working; r != NULL; r = r->next)
        active += r->active;
    return active;
}

uint64_t repair_daemon_seconds_left(const struct daemon *daemon)
{
    const struct repair_daemon *d = self_of(daemon);
    uint32_t left = daemon_state(daemon)->catalog.lagging_count;

    if (left == 0 || left >= d->peak)
        return 0;
    return (daemon_now_ms(daemon) - d->peak_ms) * left / (d->peak - left) / 1000 + 1;
}

static int index_of(const struct repair_daemon *d, uint64_t node)
{
    return participants_index(&daemon_state(&d->base)->participants, (node_id)node);
}

static uint32_t generation_of(const struct repair_daemon *d, tablet_id id)
{
    const struct tablet *tablet = catalog_tablet(&daemon_state(&d->base)->catalog, id);

    return tablet != NULL ? tablet->generation : 0;
}

/* Begins a request or proposal for a replica that has none in flight. */
static struct repair *begin_call(struct repair_daemon *d, tablet_id tablet, node_id node)
{
    struct repair *repair = repair_find(d->repairs.all, tablet, node);

    TG_CHECK(repair == NULL || !repair->in_flight);
    if (repair == NULL || repair_is_obsolete(daemon_state(&d->base), repair)) {
        if (repair != NULL)
            discard(d, repair);
        repair = tg_must_calloc(1, sizeof *repair);
        repair->key = (struct repair_key){.tablet = tablet, .node = node};
        repair->generation = generation_of(d, tablet);
        HASH_ADD(hh, d->repairs.all, key, sizeof repair->key, repair);
    }
    if (repair->prev == NULL)
        DL_APPEND(d->repairs.working, repair);
    repair->in_flight = true;
    return repair;
}

/* Ends the request or proposal of a repair. A repair is not discarded while one is in flight. */
static struct repair *end_call(struct repair_daemon *d, tablet_id tablet, node_id node)
{
    struct repair *repair = repair_find(d->repairs.all, tablet, node);

    TG_CHECK(repair != NULL);
    repair->in_flight = false;
    repair->responded_ms = daemon_now_ms(&d->base);
    d->next_plan_ms = 0;
    return repair;
}

/* ---- clones ---- */

static void wait_longer(struct repair_daemon *d, struct repair *repair, uint64_t min, uint64_t max)
{
    repair->wait_ms = repair->wait_ms < min ? min : repair->wait_ms * 2;
    if (repair->wait_ms > max)
        repair->wait_ms = max;
    repair->not_before_ms = daemon_now_ms(&d->base) + repair->wait_ms;
}

/* Exponential backoff after consecutive rounds without progress. */
static void back_off(struct repair_daemon *d, struct repair *repair)
{
    uint64_t wait = REPAIR_RETRY_MS_MIN;

    for (unsigned i = 1; i < repair->failures && wait < REPAIR_RETRY_MS_MAX; i++)
        wait *= 2;
    if (wait > REPAIR_RETRY_MS_MAX)
        wait = REPAIR_RETRY_MS_MAX;
    repair->not_before_ms = daemon_now_ms(&d->base) + wait;
}

/* A full disk rarely recovers within seconds, so it gets only one retry. */
static void count_error(struct repair_daemon *d, struct repair *repair, int err, const char *reason)
{
    node_id node = (node_id)repair->key.node;

    if (!repair->trusted || repair->source == node)
        return; /* without a healthy source, another target would fail too */
    if (clone_source_is_silent(err) && health_is_slow(d->base.context->health, node) &&
        !repair->joining)
        return; /* an exclusion would outlast the fault */
    repair->errors += err == TG_NOSPACE ? REPAIR_ERRORS_MAX / 2 : 1;
    if (repair->errors >= REPAIR_ERRORS_MAX)
        health_exclude_target(d->base.context->health, node, reason, daemon_now_ms(&d->base));
}

static void record_versions(struct repair *repair, const struct msg_clone_reply *reply)
{
    if (reply->bound > repair->bound) {
        repair->errors = 0;
        repair->advanced_ms = repair->responded_ms;
    }
    repair->reported = true;
    repair->bound = reply->bound;
    repair->intact = reply->corrupt != 0 ? reply->damage.intact : reply->bound;
    repair->expired = reply->expired;
    repair->damage = reply->damage;
}

static void round_failed(struct repair_daemon *d, struct repair *repair, int err,
                         const char *reason)
{
    log_warn("repair", "clone_failed tablet=%lu node=%lu source=%u error=%s reason=%s",
             repair->key.tablet, repair->key.node, repair->source, tg_err_name(err),
             log_quote(reason));
    repair->active = false;
    repair->failures++;
    int into = index_of(d, repair->key.node), out_of = index_of(d, repair->source);
    if (clone_source_is_silent(err) && into >= 0 && out_of >= 0)
        d->repairs.avoid_until_ms[into][out_of] = repair->responded_ms + REPAIR_AVOID_MS;
    count_error(d, repair, err, reason);
    back_off(d, repair);
}

static void round_done(struct repair_daemon *d, struct repair *repair,
                       const struct msg_clone_reply *reply)
{
    bool progress = !repair->done || reply->bound > repair->bound;

    repair->active = false;
    repair->done = true;
    repair->resumed = false;
    repair->verified = true;
    repair->failures = progress ? 0 : repair->failures + 1;
    repair->rounds++;
    repair->round_took_ms = daemon_now_ms(&d->base) - repair->round_began_ms;
    record_versions(repair, reply);
    repair->chain_version = reply->verified;
    repair->chain = reply->chain;
    repair->not_before_ms = 0;
    if (progress)
        repair->wait_ms = 0;
    else /* the source has nothing newer; try another one later */
        back_off(d, repair);
    if (!health_is_slow(d->base.context->health, (node_id)repair->key.node))
        log_info("repair", "cloned tablet=%lu node=%lu source=%u version=%lu bytes=%lu took_ms=%lu",
                 repair->key.tablet, repair->key.node, repair->source, reply->bound, reply->bytes,
                 repair->round_took_ms);
}

static void round_running(struct repair_daemon *d, struct repair *repair)
{
    /* Occasional lost polls during a long round must not add up. */
    if (repair->failures == 0)
        repair->errors = 0;
    wait_longer(d, repair, REPAIR_POLL_MS_MIN,
                repair->urgent ? REPAIR_PLAN_MS : REPAIR_POLL_MS_MAX);
}

static void record_response(struct repair_daemon *d, struct repair *repair, int err,
                            const struct msg_clone_reply *reply)
{
    if (err == 0 && reply->state == CLONE_RUNNING)
        err = reply->err;
    if (err == 0 && reply->state == CLONE_FAILED)
        record_versions(repair, reply);
    if (err == TG_BUSY || (err == 0 && reply->state == CLONE_FAILED))
        round_failed(d, repair, err != 0 ? err : reply->err,
                     err != 0 ? tg_strerror(err) : reply->reason);
    else if (err == 0 && reply->state == CLONE_DONE)
        round_done(d, repair, reply);
    else if (err == 0)
        round_running(d, repair);
    else {
        /* The request may have been lost, so resend the same round. */
        count_error(d, repair, err, tg_strerror(err));
        wait_longer(d, repair, REPAIR_RETRY_MS_MIN, REPAIR_RETRY_MS_MAX);
    }
    /* A round that did not reach its healthy source has not examined the replica. */
    if (err == 0 && repair->trusted && clone_source_is_silent(reply->err))
        repair->reported = false;
}

/* A request for one tablet is a MSG_CLONE, and any other a MSG_CLONE_BATCH. */
struct request {
    node_id node;
    uint32_t count;
    uint64_t epoch;
    tablet_id tablets[CLONE_TABLETS_MAX];
};

static void on_response(struct daemon *daemon, const void *arg, int err, const char *error,
                        const void *record)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;
    const struct request *request = arg;
    const struct msg_clone_reply *replies = record;
    const int index = index_of(d, request->node);

    (void)error;
    health_record_error(daemon->context->health, request->node, err);
    if (err == 0 && request->count > 1) {
        const struct msg_clone_batch_reply *batch = record;

        replies = batch->replies;
        err = batch->count == request->count ? 0 : TG_CORRUPT;
    }
    for (uint32_t i = 0; i < request->count; i++) {
        record_response(d, end_call(d, request->tablets[i], request->node), err,
                        err == 0 ? &replies[i] : &(struct msg_clone_reply){0});
        if (err == 0 && index >= 0 &&
            (d->seen[index].epoch != request->epoch ||
             d->seen[index].seq < replies[i].corruption_seq))
            d->seen[index] = (struct corruption_seen){request->epoch, replies[i].corruption_seq};
    }
}

static void add_peers(const struct repair_daemon *d, const struct tablet *tablet,
                      struct msg_clone *message)
{
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        node_id node = tablet->replicas[i].node;
        const struct participant_info *participant =
            participants_find(&daemon_state(&d->base)->participants, node);

        if (participant == NULL || node == message->node || node == message->source ||
            tablet->replicas[i].diverged || !repair_daemon_is_alive(&d->base, node))
            continue;
        struct clone_peer *peer = &message->peers[message->peer_count++];
        peer->node = node;
        memcpy(peer->address, participant->rpc, sizeof peer->address);
    }
}

static uint8_t alive_slots(const struct daemon *daemon, const struct tablet *tablet)
{
    unsigned slots = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (tablet->replicas[i].node != 0 &&
            repair_daemon_is_alive(daemon, tablet->replicas[i].node))
            slots |= 1u << i;
    return (uint8_t)slots;
}

static struct msg_clone begin_clone(struct repair_daemon *d, const struct repair_step *step)
{
    const struct state *state = daemon_state(&d->base);
    const struct participant_info *participant =
        participants_find(&state->participants, step->node);
    struct repair *repair = begin_call(d, step->tablet->id, step->node);
    const struct replica *replica = &step->tablet->replicas[tablet_slot(step->tablet, step->node)];

    repair->urgent = step->urgent;
    repair->joining = replica->joining;
    if (step->action == REPAIR_START) {
        repair->active = true;
        repair->source = step->source;
        repair->trusted = step->trusted;
        repair->alive = alive_slots(&d->base, step->tablet);
        repair->lagging_version = replica->first_missing;
        repair->round = d->base.context->consensus->ops->now_us(d->base.context->consensus);
        repair->round_began_ms = daemon_now_ms(&d->base);
        repair->wait_ms = 0;
    }
    const struct participant_info *source = participants_find(&state->participants, repair->source);
    TG_CHECK(participant != NULL && source != NULL);
    struct msg_clone message = {.node = step->node,
                                .epoch = participant->epoch,
                                .tablet = step->tablet->id,
                                .table = step->tablet->table->id,
                                .round = repair->round,
                                .check_from = repair->verified ? 0 : replica->first_missing,
                                .source = repair->source,
                                .trusted = repair->trusted,
                                .batched = true,
                                .urgent = step->urgent,
                                .replace = replica->diverged && !repair->verified};
    const struct replica_report *report =
        replica_reports_find(&d->base.context->health->reports, message.tablet, message.source);
    message.small =
        report != NULL && report->live_bytes + report->reclaimable_bytes < CLONE_SMALL_BYTES;
    add_peers(d, step->tablet, &message);
    repair_set_expected(step->tablet, replica, &message);
    memcpy(message.address, source->rpc, sizeof message.address);
    return message;
}

/* The steps are for one node. */
static void send_clones(struct repair_daemon *d, const struct repair_step *steps, uint32_t count)
{
    const struct participant_info *to =
        participants_find(&daemon_state(&d->base)->participants, steps->node);
    struct request request = {.node = to->node, .count = count, .epoch = to->epoch};
    struct msg_clone_batch batch = {.count = count,
                                    .clones = tg_must_calloc(count, sizeof *batch.clones)};

    for (uint32_t i = 0; i < count; i++) {
        batch.clones[i] = begin_clone(d, &steps[i]);
        request.tablets[i] = steps[i].tablet->id;
    }
    daemon_send(&d->base, to, count > 1 ? MSG_CLONE_BATCH : MSG_CLONE,
                count > 1 ? (const void *)&batch : batch.clones, REPAIR_RPC_MS, on_response,
                DAEMON_ARG(request));
    free(batch.clones);
}

bool repair_daemon_is_alive(const struct daemon *daemon, node_id node)
{
    return health_has_lease(daemon->context->health, node, daemon_now_ms(daemon));
}

const struct repair *repair_daemon_report(const struct daemon *daemon, const struct tablet *tablet,
                                          node_id node)
{
    const struct repair *repair = repair_find(repairs_of(daemon), tablet->id, node);

    if (repair == NULL || !repair->reported || repair->active ||
        repair_is_obsolete(daemon_state(daemon), repair))
        return NULL;
    /* A replica that has since returned may have what is corrupt here. */
    bool damaged = repair->intact < repair->bound || clone_damage_is_flushed(&repair->damage);
    return damaged && (alive_slots(daemon, tablet) & ~repair->alive) != 0 ? NULL : repair;
}

bool repair_daemon_is_stalled(const struct daemon *daemon, const struct tablet *tablet,
                              const struct replica *replica)
{
    const struct repair *repair = repair_find(repairs_of(daemon), tablet->id, replica->node);

    return repair != NULL && repair->generation == tablet->generation && repair->reported &&
           repair->failures > 0 && !replica->catching_up;
}

/* ---- commands ---- */

static void step_applied(struct repair_daemon *d, const struct replica_step *step, bool refused)
{
    struct repair *repair = end_call(d, step->tablet, step->node);

    if (refused) {
        /* The replica has missed more versions, or leadership was lost. Run another round. */
        const struct tablet *tablet =
            catalog_tablet(&daemon_state(&d->base)->catalog, step->tablet);
        bool ahead_of_log = tablet != NULL && repair->bound > tablet->table->committed;

        repair->done = false;
        wait_longer(d, repair, ahead_of_log ? REPAIR_RETRY_MS_MAX : REPAIR_POLL_MS_MIN,
                    REPAIR_RETRY_MS_MAX);
        return;
    }
    log_info("repair", "%s tablet=%lu node=%u",
             step->type == COMMAND_REPLICA_VERIFY     ? "healed"
             : step->type == COMMAND_REPLICA_CATCH_UP ? "catching_up"
             : step->type == COMMAND_REPLICA_REMOVE   ? "move_abandoned"
                                                      : "marked_corrupt",
             step->tablet, step->node);
    repair->resumed = step->type == COMMAND_REPLICA_CATCH_UP;
    if (step->type == COMMAND_REPLICA_VERIFY) {
        health_target_succeeded(d->base.context->health, step->node);
        discard(d, repair);
    }
}

/* arg: the steps, followed by one of type 0. */
static void on_proposed(struct daemon *daemon, const void *arg, int err,
                        const struct apply_result *result)
{
    const struct replica_step *steps = arg;

    if (err == 0 && (result->err == TG_DIGEST || result->has_mismatch))
        log_error("repair", "verification_failed node=%u reason=%s", steps->node,
                  log_quote(result->msg.text));
    for (uint32_t i = 0; steps[i].type != 0; i++)
        step_applied((struct repair_daemon *)daemon, &steps[i],
                     err != 0 || apply_step_was_refused(result, i));
}

static void propose(struct repair_daemon *d, struct replica_step *steps, uint32_t count)
{
    const struct command command = replica_steps_command(steps, count);

    daemon_propose(&d->base, &command, on_proposed, slice_of(steps, (count + 1) * sizeof *steps));
}

static void propose_steps(struct repair_daemon *d, const struct repair_step *steps, uint32_t count)
{
    struct replica_step *list = tg_must_calloc(count + 1, sizeof *list);

    for (uint32_t i = 0; i < count; i++) {
        const struct tablet *tablet = steps[i].tablet;
        const struct repair *repair = begin_call(d, tablet->id, steps[i].node);

        list[i] = (struct replica_step){
            .type = COMMAND_REPLICA_CATCH_UP, .tablet = tablet->id, .node = steps[i].node};
        if (steps[i].action == REPAIR_HEAL) {
            list[i].type = COMMAND_REPLICA_VERIFY;
            list[i].bound = repair->bound;
            list[i].version = repair->chain_version;
            list[i].chain = repair->chain;
        } else if (steps[i].action == REPAIR_ABANDON) {
            list[i].type = COMMAND_REPLICA_REMOVE;
            list[i].placement_epoch = tablet->table->placement_epoch;
        }
    }
    propose(d, list, count);
    free(list);
}

/* Whether a repair may have ended after the heartbeat was made. This leader knows nothing of repairs
 * before a node's first heartbeat to it. The next heartbeat repeats what is still corrupt. */
static bool is_outdated(const struct repair_daemon *d, uint32_t index, uint64_t seq)
{
    const struct health *health = d->base.context->health;
    const struct health_node *node =
        health_find(health, daemon_state(&d->base)->participants.list[index].node);

    return seq != 0 && (node->previous_heartbeat_ms <= health->since_ms ||
                        (d->seen[index].epoch == node->epoch && seq < d->seen[index].seq));
}

/* Records reported corruption in the replicated state, which triggers the repair. Any progress of a
 * running repair is discarded. */
static void propose_corrupt(struct repair_daemon *d)
{
    const struct state *state = daemon_state(&d->base);

    for (uint32_t i = 0; i < state->participants.count; i++) {
        node_id node = state->participants.list[i].node;
        uint32_t count;
        struct corrupt_version *corrupt =
            health_take_corrupt(d->base.context->health, node, &count);

        for (uint32_t j = 0; j < count; j++) {
            const struct tablet *tablet = catalog_tablet(&state->catalog, corrupt[j].tablet);
            int slot = tablet != NULL ? tablet_slot(tablet, node) : -1;

            if (slot < 0 || (tablet->replicas[slot].lagging &&
                             tablet->replicas[slot].first_missing <= corrupt[j].version))
                continue;
            struct repair *repair = repair_find(d->repairs.all, corrupt[j].tablet, node);
            if ((repair != NULL && repair->in_flight) || is_outdated(d, i, corrupt[j].seq))
                continue; /* the next heartbeat reports it again */
            log_warn("repair", "corruption_reported tablet=%lu node=%u version=%lu",
                     corrupt[j].tablet, node, corrupt[j].version);
            struct replica_step steps[2] = {{.type = COMMAND_REPLICA_LACKS,
                                             .tablet = tablet->id,
                                             .node = node,
                                             .version = corrupt[j].version}};
            repair = begin_call(d, tablet->id, node);
            repair->active = repair->done = repair->verified = false;
            propose(d, steps, 1);
        }
        free(corrupt);
    }
}

/* ---- main loop ---- */

/* Discards some obsolete repairs that are not being worked on. Plans ignore them meanwhile. */
static void sweep(struct repair_daemon *d)
{
    if (d->sweep == NULL)
        d->sweep = d->repairs.all;
    for (unsigned i = 0; d->sweep != NULL && i < CLONE_TABLETS_MAX; i++) {
        struct repair *repair = d->sweep;

        d->sweep = repair->hh.next;
        if (!repair->in_flight && repair_is_obsolete(daemon_state(&d->base), repair))
            discard(d, repair);
    }
}

/* Leaves the repairs that wait to the planner's cursor, frees the clone slots of nodes that are down
 * and of quarantined tablets, and
 * schedules the next plan, early if a repair is due sooner. */
static void end_plan(struct repair_daemon *d, uint64_t now)
{
    const struct state *state = daemon_state(&d->base);

    d->next_plan_ms = now + REPAIR_PLAN_MS;
    if (state->catalog.lagging_count > d->peak || state->catalog.lagging_count == 0 ||
        now - d->worked_ms > REPAIR_QUIET_MS) {
        d->peak = state->catalog.lagging_count;
        d->peak_ms = now;
    }
    for (struct repair *repair = d->repairs.working, *next; repair != NULL; repair = next) {
        next = repair->next;
        d->worked_ms = now;
        if (repair->in_flight)
            continue;
        if (repair_is_obsolete(state, repair)) {
            discard(d, repair);
            continue;
        }
        if (repair->not_before_ms > now)
            d->next_plan_ms = MIN(d->next_plan_ms, repair->not_before_ms);
        repair->active &= repair_daemon_is_alive(&d->base, (node_id)repair->key.node) &&
                          !repair_is_quarantined(
                              &d->repairs, catalog_tablet(&state->catalog, repair->key.tablet));
        if (!repair->active)
            stop_working(d, repair);
    }
}

static bool is_request(const struct repair_step *step)
{
    return step->action == REPAIR_START || step->action == REPAIR_POLL;
}

/* Steps with the same value can share a request or a command. */
static uint64_t batch_of(const struct repair_step *step)
{
    return 2 * (uint64_t)step->node + is_request(step);
}

static int compare_steps(const void *left, const void *right)
{
    const struct repair_step *a = left, *b = right;

    if (batch_of(a) != batch_of(b))
        return batch_of(a) < batch_of(b) ? -1 : 1;
    return (a->tablet->id > b->tablet->id) - (a->tablet->id < b->tablet->id);
}

static void take_steps(struct repair_daemon *d, uint64_t now)
{
    _Static_assert((int)CLONE_TABLETS_MAX <= REPLICA_STEPS_MAX, "a batch must fit a command");
    const struct state *state = daemon_state(&d->base);
    struct repair_step *steps = tg_must_malloc(REPAIR_STEPS_MAX * sizeof *steps);
    uint32_t count = repair_plan(state, d->base.context->health, &d->repairs, now, steps);

    qsort(steps, count, sizeof *steps, compare_steps);
    for (uint32_t first = 0, end = 0; first < count; first = end) {
        while (end < MIN(count, first + CLONE_TABLETS_MAX) &&
               batch_of(&steps[end]) == batch_of(&steps[first]))
            end++;
        (is_request(&steps[first]) ? send_clones : propose_steps)(d, &steps[first], end - first);
    }
    free(steps);
}

static void run(struct daemon *daemon)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;
    uint64_t now = daemon_now_ms(&d->base);

    if (now < d->next_plan_ms)
        return;
    d->repairs.quarantine = daemon->context->quarantine;
    propose_corrupt(d);
    sweep(d);
    if (daemon_state(daemon)->catalog.lagging != NULL)
        take_steps(d, now);
    end_plan(d, now);
}

static void release(struct daemon *daemon)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;

    while (d->repairs.all != NULL)
        discard(d, d->repairs.all);
}

const struct daemon_type repair_daemon = {.name = "repair",
                                          .quarantine_effect = "replicas are not repaired",
                                          .size = sizeof(struct repair_daemon),
                                          .run = run,
                                          .release = release};
