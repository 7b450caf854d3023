/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs lagging replicas. */
#include "coordinator/leader/replica/repair_daemon.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "coordinator/leader/replica/repair_plan.h"

struct repair_daemon {
    struct daemon base;
    struct repair *repairs;
    uint64_t next_plan_ms; /* when to plan next */
};

static struct repair *repairs_of(const struct daemon *daemon)
{
    TG_CHECK(daemon->type == &repair_daemon);
    return ((const struct repair_daemon *)daemon)->repairs;
}

static void discard(struct repair_daemon *d, struct repair *repair)
{
    HASH_DEL(d->repairs, repair);
    free(repair);
}

uint32_t repair_daemon_active(const struct daemon *daemon)
{
    uint32_t active = 0;

    for (const struct repair *repair = repairs_of(daemon); repair != NULL; repair = repair->hh.next)
        active += repair->active;
    return active;
}

static uint32_t generation_of(const struct repair_daemon *d, tablet_id id)
{
    const struct tablet *tablet = catalog_tablet(&daemon_state(&d->base)->catalog, id);

    return tablet != NULL ? tablet->generation : 0;
}

static struct repair *repair_of(struct repair_daemon *d, tablet_id tablet, node_id node)
{
    struct repair *repair = repair_find(d->repairs, tablet, node);

    if (repair != NULL)
        return repair;
    repair = tg_must_calloc(1, sizeof *repair);
    repair->key = (struct repair_key){.tablet = tablet, .node = node};
    repair->generation = generation_of(d, tablet);
    HASH_ADD(hh, d->repairs, key, sizeof repair->key, repair);
    return repair;
}

/* Ends the request or proposal of a repair. A repair is not discarded while one is in flight. */
static struct repair *end_call(struct repair_daemon *d, const struct repair_key *key)
{
    struct repair *repair = repair_find(d->repairs, key->tablet, (node_id)key->node);

    TG_CHECK(repair != NULL);
    repair->in_flight = false;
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
    repair->errors += err == TG_NOSPACE ? REPAIR_ERRORS_MAX / 2 : 1;
    if (repair->errors >= REPAIR_ERRORS_MAX)
        health_exclude_target(d->base.context->health, node, reason, daemon_now_ms(&d->base));
}

static void record_versions(struct repair *repair, const struct msg_clone_reply *reply)
{
    if (reply->bound > repair->bound)
        repair->errors = 0;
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
    count_error(d, repair, err, reason);
    back_off(d, repair);
}

static void round_done(struct repair_daemon *d, struct repair *repair,
                       const struct msg_clone_reply *reply)
{
    bool progress = !repair->done || reply->bound > repair->bound;

    repair->active = false;
    repair->done = true;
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
    log_info("repair", "cloned tablet=%lu node=%lu source=%u version=%lu bytes=%lu took_ms=%lu",
             repair->key.tablet, repair->key.node, repair->source, reply->bound, reply->bytes,
             repair->round_took_ms);
}

static void round_running(struct repair_daemon *d, struct repair *repair)
{
    /* Occasional lost polls during a long round must not add up. */
    if (repair->failures == 0)
        repair->errors = 0;
    wait_longer(d, repair, REPAIR_POLL_MS_MIN, REPAIR_POLL_MS_MAX);
}

static void on_response(struct daemon *daemon, const void *arg, int err, const char *error,
                        const void *record)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;
    const struct msg_clone_reply *reply = record;
    struct repair *repair = end_call(d, arg);

    (void)error;
    health_record_error(daemon->context->health, (node_id)repair->key.node, err);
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
    d->next_plan_ms = 0;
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

static void send_clone(struct repair_daemon *d, const struct repair_step *step)
{
    const struct state *state = daemon_state(&d->base);
    const struct participant_info *participant =
        participants_find(&state->participants, step->node);
    struct repair *repair = repair_of(d, step->tablet->id, step->node);
    const struct replica *replica = &step->tablet->replicas[tablet_slot(step->tablet, step->node)];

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
                                .replace = replica->diverged && !repair->verified};
    add_peers(d, step->tablet, &message);
    repair_set_expected(step->tablet, replica, &message);
    memcpy(message.address, source->rpc, sizeof message.address);
    repair->in_flight = true;
    daemon_send(&d->base, participant, MSG_CLONE, &message, REPAIR_RPC_MS, on_response,
                DAEMON_ARG(repair->key));
}

bool repair_daemon_is_alive(const struct daemon *daemon, node_id node)
{
    return health_is_alive(daemon->context->health, node, daemon_now_ms(daemon));
}

const struct repair *repair_daemon_report(const struct daemon *daemon, const struct tablet *tablet,
                                          node_id node)
{
    const struct repair *repair = repair_find(repairs_of(daemon), tablet->id, node);

    if (repair == NULL || !repair->reported || repair->active ||
        repair->generation != tablet->generation)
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

struct proposal {
    struct repair_key key;
    enum command_type type;
};

static void on_proposed(struct daemon *daemon, const void *arg, int err,
                        const struct apply_result *result)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;
    const struct proposal *proposal = arg;
    const struct repair_key key = proposal->key;
    const enum command_type type = proposal->type;
    struct repair *repair = end_call(d, &key);

    if (err == 0 && result->err == 0 && !result->repeated)
        log_info("repair", "%s tablet=%lu node=%lu",
                 type == COMMAND_REPLICA_VERIFY     ? "healed"
                 : type == COMMAND_REPLICA_CATCH_UP ? "catching_up"
                 : type == COMMAND_REPLICA_REMOVE   ? "move_abandoned"
                                                    : "marked_corrupt",
                 key.tablet, key.node);
    if (err == 0 && result->err == TG_DIGEST)
        log_error("repair", "verification_failed tablet=%lu node=%lu reason=%s", key.tablet,
                  key.node, log_quote(result->msg.text));
    if (err == 0 && result->err == 0 && type == COMMAND_REPLICA_VERIFY)
        health_target_succeeded(d->base.context->health, (node_id)key.node);
    if (err != 0 || result->err != 0) {
        /* The replica has missed more versions, or leadership was lost. Run another round. */
        const struct tablet *tablet = catalog_tablet(&daemon_state(&d->base)->catalog, key.tablet);
        bool ahead_of_log = tablet != NULL && repair->bound > tablet->table->committed;

        repair->done = false;
        wait_longer(d, repair, ahead_of_log ? REPAIR_RETRY_MS_MAX : REPAIR_POLL_MS_MIN,
                    REPAIR_RETRY_MS_MAX);
    }
    d->next_plan_ms = 0;
}

/* The version argument applies to COMMAND_REPLICA_LACKS only. */
static void propose(struct repair_daemon *d, struct repair *repair, enum command_type type,
                    version_t corrupt)
{
    const struct proposal proposal = {repair->key, type};
    struct command command = {.type = type};
    const struct catalog *catalog = &daemon_state(&d->base)->catalog;
    tablet_id tablet = repair->key.tablet;
    node_id node = (node_id)repair->key.node;

    if (type == COMMAND_REPLICA_VERIFY)
        command.verify = (struct command_verify){.tablet = tablet,
                                                 .node = node,
                                                 .bound = repair->bound,
                                                 .version = repair->chain_version,
                                                 .chain = repair->chain};
    else if (type == COMMAND_REPLICA_REMOVE)
        command.move = (struct command_move){
            .tablet = tablet,
            .node = node,
            .placement_epoch = catalog_tablet(catalog, tablet)->table->placement_epoch};
    else
        command.replica =
            (struct command_replica){.tablet = tablet, .node = node, .version = corrupt};
    repair->in_flight = true;
    daemon_propose(&d->base, &command, on_proposed, DAEMON_ARG(proposal));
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
            struct repair *repair = repair_of(d, corrupt[j].tablet, node);
            if (repair->in_flight)
                continue; /* the next heartbeat reports it again */
            log_warn("repair", "corruption_reported tablet=%lu node=%u version=%lu",
                     corrupt[j].tablet, node, corrupt[j].version);
            repair->active = repair->done = repair->verified = false;
            propose(d, repair, COMMAND_REPLICA_LACKS, corrupt[j].version);
        }
        free(corrupt);
    }
}

/* ---- main loop ---- */

/* Discards finished and obsolete repairs, and frees the clone slots of nodes that are down. */
static void discard_obsolete(struct repair_daemon *d)
{
    const struct state *state = daemon_state(&d->base);
    uint64_t now = daemon_now_ms(&d->base);
    struct repair *repair, *next;

    HASH_ITER(hh, d->repairs, repair, next)
    {
        node_id node = (node_id)repair->key.node;
        const struct tablet *tablet = catalog_tablet(&state->catalog, repair->key.tablet);
        int slot = tablet != NULL ? tablet_slot(tablet, node) : -1;

        if (repair->in_flight)
            continue;
        if (slot < 0 || !tablet->replicas[slot].lagging ||
            repair->generation != tablet->generation ||
            (repair->lagging_version != 0 &&
             repair->lagging_version != tablet->replicas[slot].first_missing) ||
            (repair->active && participants_find(&state->participants, repair->source) == NULL))
            discard(d, repair);
        else if (repair->active && !health_is_alive(d->base.context->health, node, now))
            repair->active = false;
    }
}

/* Schedules the next plan, early if a repair is due sooner. */
static void schedule_plan(struct repair_daemon *d, uint64_t now)
{
    d->next_plan_ms = now + REPAIR_PLAN_MS;
    for (const struct repair *repair = d->repairs; repair != NULL; repair = repair->hh.next)
        if (!repair->in_flight && repair->not_before_ms > now &&
            repair->not_before_ms < d->next_plan_ms)
            d->next_plan_ms = repair->not_before_ms;
}

static void run(struct daemon *daemon)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;
    struct repair_step steps[REPAIR_STEPS_MAX];
    uint64_t now = daemon_now_ms(&d->base);

    if (now < d->next_plan_ms)
        return;
    propose_corrupt(d);
    discard_obsolete(d);
    uint32_t count =
        repair_plan(daemon_state(&d->base), d->base.context->health, d->repairs, now, steps);
    for (uint32_t i = 0; i < count; i++) {
        const struct repair_step *step = &steps[i];

        if (step->action == REPAIR_START || step->action == REPAIR_POLL)
            send_clone(d, step);
        else if (step->action == REPAIR_ABANDON)
            propose(d, repair_of(d, step->tablet->id, step->node), COMMAND_REPLICA_REMOVE, 0);
        else
            propose(d, repair_of(d, step->tablet->id, step->node),
                    step->action == REPAIR_HEAL ? COMMAND_REPLICA_VERIFY : COMMAND_REPLICA_CATCH_UP,
                    0);
    }
    schedule_plan(d, now);
}

static void release(struct daemon *daemon)
{
    struct repair_daemon *d = (struct repair_daemon *)daemon;
    struct repair *repair, *next;

    HASH_ITER(hh, d->repairs, repair, next)
    discard(d, repair);
}

const struct daemon_type repair_daemon = {
    .size = sizeof(struct repair_daemon), .run = run, .release = release};
