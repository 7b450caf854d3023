/* SPDX-License-Identifier: Apache-2.0 */
/* Registration and heartbeats. At most one asynchronous step is in flight: saving the identity,
 * registering, or preparing or sending a heartbeat. Closing waits for it. */
#include "participant/link/registration.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/readiness.h"
#include "common/base/uuid.h"
#include "common/net/log_throttle.h"
#include "common/proto/earlier_release.h"
#include "common/proto/message.h"

enum {
    REGISTER_TIMEOUT_MS = 3000, /* each timeout logs a warning and is retried */
    REGISTER_RETRY_MS = 500,
    NOT_FORMED_RETRY_MS = 20,
    HEARTBEAT_TIMEOUT_MS = 10000,
    HEARTBEAT_ATTEMPT_MS = 1000,
    FIRST_HEARTBEAT_MS = 1, /* of a phase in which the node waits for the leader's consent */
    STOPPING_HEARTBEAT_MS = 100,
    STOPPING_LEADER_WAIT_MS = 3000 /* outlasts an election */
};

struct registration {
    struct loop *loop;
    struct leader_client *coordinators;
    struct registration_options options;
    struct registration_record record;
    struct registration_hooks hooks;
    struct random_source *random;
    struct node_identity *identity;
    struct loop_timer *timer;
    struct loop_work work;
    struct msg_heartbeat heartbeat;
    int work_err;
    bool busy;
    bool filling; /* the step is to prepare a heartbeat; the timer renews the lease meanwhile */
    bool joined;
    bool fenced;
    bool recovering; /* repeating a previous run's registration */
    enum heartbeat_phase phase;
    rowset_id since_rowset;
    struct readiness readiness;
    bool is_needed;    /* in PHASE_STOPPING */
    bool is_alone;     /* likewise */
    uint64_t pause_ms; /* before the last heartbeat of this phase */
    uint64_t asked_ms; /* when the first heartbeat since the last response began, or 0 */
    /* Continuation of a failed save that will be retried, or NULL. */
    void (*after_retry)(struct loop_work *work);
    void (*closed)(void *data); /* closing if not NULL */
    void *closed_data;
};

static void save_then(struct registration *m, void (*then)(struct loop_work *work));
static void send_registration(struct registration *m);
static void on_timer(void *data);

/* With a configured id, the node is refused by another cluster and exits. Without, nobody may be
 * there to restart it, so it waits for its own. */
static void announce_cluster(const struct registration *m)
{
    leader_client_set_cluster(m->coordinators, m->record.cluster_uuid, m->options.wanted == 0);
}

struct registration *registration_open(struct loop *loop, struct leader_client *coordinators,
                                       const struct registration_options *options,
                                       const struct registration_record *record,
                                       const struct registration_hooks *hooks,
                                       struct random_source *random, struct node_identity *identity)
{
    struct registration *m = tg_must_calloc(1, sizeof *m);

    m->timer = loop_timer_open(loop, on_timer, m);
    m->loop = loop;
    m->coordinators = coordinators;
    m->options = *options;
    m->record = *record;
    m->hooks = *hooks;
    m->random = random;
    m->identity = identity;
    m->phase = PHASE_STARTING;
    m->readiness.grace_ms = READINESS_GRACE_MS + options->heartbeat_ms;
    if (m->record.node_uuid[0] == 0)
        uuid_generate(random, m->record.node_uuid);
    announce_cluster(m);
    return m;
}

/* Ends the current step. If a close was pending, frees m and returns true. */
static bool end_step(struct registration *m)
{
    m->busy = false;
    if (m->closed == NULL)
        return false;
    loop_timer_close(m->timer);
    m->closed(m->closed_data);
    free(m);
    return true;
}

void registration_close(struct registration *m, void (*closed)(void *data), void *data)
{
    m->closed = closed;
    m->closed_data = data;
    loop_timer_stop(m->timer);
    if (!m->busy)
        end_step(m);
}

static void fence(struct registration *m, int err, const char *message)
{
    if (m->fenced)
        return;
    m->fenced = true;
    loop_timer_stop(m->timer);
    m->hooks.fenced(m->hooks.data, err, message);
}

/* ---- Registration ---- */

static void run_save(struct loop_work *work)
{
    struct registration *m = work->data;

    m->work_err = m->hooks.save(m->hooks.data, &m->record);
}

static void save_then(struct registration *m, void (*then)(struct loop_work *work))
{
    m->busy = true;
    m->work = (struct loop_work){.work = run_save, .done = then, .data = m};
    loop_work_start(m->loop, &m->work);
}

/* If the save failed, schedules a retry and returns true. Nothing may use an identity that is not
 * durable. */
static bool retry_failed_save(struct registration *m, void (*then)(struct loop_work *work))
{
    if (m->work_err == 0)
        return false;
    log_warn("membership", "register_retry error=%s reason=\"could not save the node identity\"",
             tg_err_name(m->work_err));
    m->after_retry = then;
    loop_timer_start(m->timer, REGISTER_RETRY_MS, 0);
    return true;
}

static void pending_saved(struct loop_work *work)
{
    struct registration *m = work->data;

    if (!end_step(m) && !retry_failed_save(m, pending_saved))
        send_registration(m);
}

static void make_nonce(struct registration *m)
{
    do
        m->record.pending_nonce = random_u64(m->random);
    while (m->record.pending_nonce == 0);
    save_then(m, pending_saved);
}

static void accepted_saved(struct loop_work *work)
{
    struct registration *m = work->data;

    if (end_step(m) || retry_failed_save(m, accepted_saved))
        return;
    atomic_store(&m->identity->epoch, m->record.epoch);
    atomic_store(&m->identity->node, m->record.node);
    m->joined = true;
    log_info("membership", "joined node=%u epoch=%lu cluster=%s", m->record.node, m->record.epoch,
             m->record.cluster_uuid);
    m->busy = true; /* defers a close from within the hook */
    m->hooks.joined(m->hooks.data);
    if (!end_step(m))
        loop_timer_start(m->timer, 0, 0);
}

/* The previous run's registration is settled; now register this run. */
static void old_pending_saved(struct loop_work *work)
{
    struct registration *m = work->data;

    if (!end_step(m) && !retry_failed_save(m, old_pending_saved))
        make_nonce(m);
}

/* True if the leader rejects this node permanently. */
static bool is_final(int err)
{
    return err == TG_FENCED || err == TG_REFUSED || err == TG_DENIED || err == TG_INVALID ||
           err == TG_UNSUPPORTED;
}

static void on_registered(void *data, const struct rpc_reply *reply)
{
    struct registration *m = data;
    struct msg_register_reply response = {0};
    int err = reply->err;

    if (err == 0)
        err = msg_register_reply_decode(reply->header, &response);
    if (end_step(m))
        return;
    if (err == TG_CANCELED)
        return;
    /* A new node may start before its cluster has formed. A node that already belongs to a cluster must
     * not wait for another one. */
    if (tg_cause(err, RPC_ERRMSG(reply)) == CAUSE_NOT_FORMED && m->record.cluster_uuid[0] == 0) {
        loop_timer_start(m->timer, NOT_FORMED_RETRY_MS, 0);
        return;
    }
    if (err == TG_FENCED && m->recovering && (m->options.rejoin || m->options.wanted == 0)) {
        /* The previous registration is obsolete, which does not matter when taking an id back. */
        m->recovering = false;
        make_nonce(m);
        return;
    }
    if (is_final(err)) {
        fence(m, err, reply->message);
        return;
    }
    if (err != 0) {
        if (err != TG_CONFLICT ||
            log_throttle_allow("register", reply->message, loop_now_ms(m->loop)))
            log_warn("membership", "register_retry error=%s reason=%s", tg_err_name(err),
                     log_quote(reply->message));
        loop_timer_start(m->timer, REGISTER_RETRY_MS, 0);
        return;
    }
    if (response.feature_level < FEATURE_LEVEL_MIN) {
        struct tg_errmsg msg;

        tg_fail(&msg, TG_UNSUPPORTED,
                "the cluster is at feature level %u, but this release needs level %d; run "
                "release %s on all nodes, without hold_feature_level, until the level has risen",
                response.feature_level, FEATURE_LEVEL_MIN,
                earlier_release_after(response.feature_level));
        fence(m, TG_UNSUPPORTED, msg.text);
        return;
    }
    atomic_store(&m->identity->feature_level, response.feature_level);
    bool recovered = m->recovering;
    m->recovering = false;
    m->options.rejoin = false; /* repeating it would discard replica verification done since */
    m->record.nonce = m->record.pending_nonce;
    m->record.pending_nonce = 0;
    m->record.node = response.node;
    m->record.epoch = response.epoch;
    m->record.point = response.applied;
    memcpy(m->record.cluster_uuid, response.cluster_uuid, sizeof m->record.cluster_uuid);
    announce_cluster(m);
    save_then(m, recovered ? old_pending_saved : accepted_saved);
}

static void send_registration(struct registration *m)
{
    struct msg_register message = {.requested_id = m->options.wanted};
    struct buf header = BUF_INIT;

    memcpy(message.node_uuid, m->record.node_uuid, sizeof message.node_uuid);
    memcpy(message.cluster_uuid, m->record.cluster_uuid, sizeof message.cluster_uuid);
    message.previous_nonce = m->record.nonce;
    message.new_nonce = m->record.pending_nonce;
    message.feature_level = FEATURE_LEVEL_MAX;
    memcpy(message.zone, m->options.zone, sizeof message.zone);
    message.seen = m->options.seen;
    message.rejoin = m->options.rejoin;
    memcpy(message.http, m->options.http, sizeof message.http);
    memcpy(message.public_http, m->options.public_http, sizeof message.public_http);
    message.public_https = m->options.public_https;
    memcpy(message.thrift, m->options.thrift, ADDRESS_BYTES);
    memcpy(message.rpc, m->options.rpc, sizeof message.rpc);
    msg_register_encode(&message, &header);
    m->busy = true;
    leader_client_call(m->coordinators, MSG_REGISTER, &header, REGISTER_TIMEOUT_MS, 0,
                       on_registered, m);
}

void registration_start(struct registration *m)
{
    m->recovering = m->record.pending_nonce != 0;
    if (m->recovering)
        send_registration(m);
    else
        make_nonce(m);
}

/* ---- Heartbeats ---- */

/* A node that starts or stops usually gets the leader's consent within milliseconds, so it asks again
 * soon. The pause doubles, because the wait can also be endless. */
static void next_heartbeat(struct registration *m)
{
    const uint64_t ms = m->options.heartbeat_ms;
    const uint64_t ms_max = m->phase == PHASE_STOPPING ? MIN(ms, STOPPING_HEARTBEAT_MS) : ms;

    if (m->fenced)
        return;
    m->pause_ms =
        m->phase == PHASE_SERVING ? ms : MIN(MAX(2 * m->pause_ms, FIRST_HEARTBEAT_MS), ms_max);
    loop_timer_start(m->timer, m->pause_ms, 0);
}

static void set_phase(struct registration *m, enum heartbeat_phase phase)
{
    m->phase = phase;
    m->since_rowset = 0;
    m->pause_ms = 0;
}

static void record_check(struct registration *m, const struct msg_heartbeat_reply *reply)
{
    const bool has_reason = reply->reason[0] != '\0';

    m->asked_ms = 0;
    if (reply->phase != m->phase)
        return;
    m->since_rowset = reply->since_rowset;
    m->is_needed = has_reason;
    m->is_alone = m->phase == PHASE_STOPPING && reply->is_alone;
    if (m->phase == PHASE_STOPPING && has_reason &&
        strcmp(reply->reason, m->readiness.reason.text) != 0)
        log_info("drain", "waiting reason=%s", log_quote(reply->reason));
    readiness_record(&m->readiness, reply->reason, loop_now_ms(m->loop));
    if (m->phase == PHASE_STARTING && !has_reason)
        set_phase(m, PHASE_SERVING);
}

const char *registration_why_unready(const struct registration *m)
{
    return readiness_reason(&m->readiness,
                            m->joined ? "no leader has responded to its heartbeats"
                                      : "it has not registered with a leader yet",
                            loop_now_ms(m->loop));
}

void registration_drain(struct registration *m)
{
    set_phase(m, PHASE_STOPPING);
    m->is_needed = m->joined;
    if (m->joined && !m->busy && !m->fenced)
        loop_timer_start(m->timer, 0, 0);
}

bool registration_is_needed(const struct registration *m)
{
    return m->is_needed &&
           (m->asked_ms == 0 || loop_now_ms(m->loop) - m->asked_ms < STOPPING_LEADER_WAIT_MS);
}

bool registration_is_alone(const struct registration *m)
{
    return m->is_alone;
}

static void on_heartbeat_reply(void *data, const struct rpc_reply *reply)
{
    struct registration *m = data;
    struct msg_heartbeat_reply response;
    int err = reply->err;

    if (err == 0)
        err = msg_heartbeat_reply_decode(reply->header, &response);
    if (m->closed != NULL) {
        if (err == 0)
            msg_heartbeat_reply_close(&response);
        end_step(m);
        return;
    }
    if (err == TG_FENCED) {
        m->busy = false;
        fence(m, err, reply->message);
        return;
    }
    if (err == 0) {
        record_check(m, &response);
        atomic_store(&m->identity->feature_level, response.feature_level);
        if (response.coordinator_count > 0)
            leader_client_learn(m->coordinators, response.coordinators, response.coordinator_count);
        m->hooks.on_heartbeat_reply(m->hooks.data, &response); /* may close */
    } else if (err != TG_CANCELED)                             /* by this node's shutdown */
        log_warn("membership", "heartbeat_failed error=%s reason=%s", tg_err_name(err),
                 log_quote(reply->message));
    if (!end_step(m))
        next_heartbeat(m);
}

static void fill_heartbeat(struct loop_work *work)
{
    struct registration *m = work->data;

    m->work_err = m->hooks.fill(m->hooks.data, &m->heartbeat);
}

static void heartbeat_filled(struct loop_work *work)
{
    struct registration *m = work->data;
    struct buf header = BUF_INIT;
    int err = m->work_err;

    m->filling = false;
    loop_timer_stop(m->timer);
    if (err == 0)
        msg_heartbeat_encode(&m->heartbeat, &header);
    msg_heartbeat_close(&m->heartbeat);
    if (end_step(m)) {
        buf_close(&header);
        return;
    }
    if (err != 0) {
        log_warn("membership", "could not prepare heartbeat error=%s", tg_err_name(err));
        next_heartbeat(m);
        return;
    }
    m->busy = true;
    leader_client_call(m->coordinators, MSG_HEARTBEAT, &header, HEARTBEAT_TIMEOUT_MS,
                       HEARTBEAT_ATTEMPT_MS, on_heartbeat_reply, m);
}

static void on_renewed(void *data, const struct rpc_reply *reply)
{
    (void)data;
    (void)reply;
}

static void on_timer(void *data)
{
    struct registration *m = data;

    if (m->filling) {
        struct buf header = BUF_INIT;

        msg_renew_encode(&(struct msg_renew){m->record.node, m->record.epoch}, &header);
        leader_client_call(m->coordinators, MSG_RENEW, &header, HEARTBEAT_ATTEMPT_MS, 0, on_renewed,
                           NULL);
    }
    if (m->busy || m->fenced)
        return;
    if (m->after_retry != NULL) {
        void (*then)(struct loop_work *) = m->after_retry;

        m->after_retry = NULL;
        save_then(m, then);
        return;
    }
    if (!m->joined) {
        send_registration(m);
        return;
    }
    memset(&m->heartbeat, 0, sizeof m->heartbeat);
    m->heartbeat.node = m->record.node;
    m->heartbeat.epoch = m->record.epoch;
    m->heartbeat.phase = (uint8_t)m->phase;
    m->heartbeat.since_rowset = m->since_rowset;
    if (m->asked_ms == 0)
        m->asked_ms = loop_now_ms(m->loop);
    m->busy = m->filling = true;
    loop_timer_start(m->timer, m->options.heartbeat_ms, m->options.heartbeat_ms);
    m->work = (struct loop_work){.work = fill_heartbeat, .done = heartbeat_filled, .data = m};
    loop_work_start(m->loop, &m->work);
}
