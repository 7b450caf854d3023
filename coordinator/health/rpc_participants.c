/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct participant_calls with RPC. */
#include "coordinator/health/rpc_participants.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "common/rpc/rpc_pool.h"
#include "coordinator/health/health.h"

_Static_assert((size_t)PUBLISH_BYTES_MAX <= RPC_HEADER_BYTES_MAX,
               "a publish request must fit in a frame");

struct rpc_participants {
    struct participant_calls base; /* must be first */
    struct rpc_pool pool;
    struct health *health; /* notified of unreachable nodes; may be NULL */
    uint64_t probed_ms;
};

/* A request in flight. */
struct pending {
    struct loop_call later; /* reports an immediate failure asynchronously */
    participants_publish_done *published;
    participants_clone_done *cloned;
    participants_read_done *read;
    participants_task_done *task;
    void *data;
    struct rpc_participants *participants;
    node_id node;
};

/* Stops redirects to a failed participant without waiting for its lease to expire. */
static void record_failure(const struct pending *pending, int err)
{
    if ((err == TG_UNREACHABLE || err == TG_CLOSED) && pending->participants->health != NULL)
        health_mark_suspect(pending->participants->health, pending->node);
}

static void on_published(void *data, const struct rpc_reply *reply)
{
    struct pending *pending = data;
    struct msg_publish_reply response = {0};
    int err = reply->err != 0 ? reply->err : msg_publish_reply_decode(reply->header, &response);

    record_failure(pending, reply->err);
    pending->published(pending->data, err, err == 0 ? &response : NULL);
    if (err == 0)
        msg_publish_reply_close(&response);
    free(pending);
}

static void on_cloned(void *data, const struct rpc_reply *reply)
{
    struct pending *pending = data;
    struct msg_clone_reply response = {0};
    int err = reply->err != 0 ? reply->err : msg_clone_reply_decode(reply->header, &response);

    record_failure(pending, reply->err);
    pending->cloned(pending->data, err, err == 0 ? &response : NULL);
    free(pending);
}

static void on_read(void *data, const struct rpc_reply *reply)
{
    struct pending *pending = data;
    struct msg_read_tablet_reply response = {0};
    int err = reply->err != 0 ? reply->err : msg_read_tablet_reply_decode(reply->header, &response);

    pending->read(pending->data, err, err == 0 ? &response : NULL);
    msg_read_tablet_reply_close(&response);
    free(pending);
}

static void on_task(void *data, const struct rpc_reply *reply)
{
    struct pending *pending = data;
    struct msg_task_reply response = {0};
    int err = reply->err != 0 ? reply->err : msg_task_reply_decode(reply->header, &response);

    record_failure(pending, reply->err);
    pending->task(pending->data, err, err == 0 ? &response : NULL);
    msg_task_reply_close(&response);
    free(pending);
}

static void fail_later(struct loop_call *later)
{
    struct pending *pending = later->data;

    if (pending->published != NULL)
        pending->published(pending->data, TG_UNREACHABLE, NULL);
    else if (pending->cloned != NULL)
        pending->cloned(pending->data, TG_UNREACHABLE, NULL);
    else if (pending->read != NULL)
        pending->read(pending->data, TG_UNREACHABLE, NULL);
    else if (pending->task != NULL)
        pending->task(pending->data, TG_UNREACHABLE, NULL);
    free(pending);
}

/* Takes ownership of the buffer and of pending. */
static void call(struct rpc_participants *participants, node_id node, const char *address,
                 uint16_t type, struct buf *header, uint64_t timeout_ms, rpc_done *done,
                 struct pending *pending)
{
    struct tg_errmsg msg = {{0}};
    struct buf payload = BUF_INIT;
    struct rpc_client *client = rpc_pool_client(&participants->pool, node, address, &msg);

    if (client == NULL || header->err != 0) {
        log_warn("participants", "connect_failed node=%u reason=%s", node, log_quote(msg.text));
        buf_close(header);
        pending->later = (struct loop_call){.run = fail_later, .data = pending};
        loop_post(participants->pool.loop, &pending->later);
        return;
    }
    rpc_client_call_take(client, type, header, &payload, timeout_ms, done, pending);
}

static struct pending *new_pending(struct participant_calls *base, node_id node, void *data)
{
    struct pending *pending = calloc(1, sizeof *pending);

    TG_CHECK_MEMORY(pending != NULL);
    pending->participants = (struct rpc_participants *)base;
    pending->node = node;
    pending->data = data;
    return pending;
}

static void publish(struct participant_calls *base, node_id node, const char *address,
                    const struct msg_publish *message, uint64_t timeout_ms,
                    participants_publish_done *done, void *data)
{
    struct pending *pending = new_pending(base, node, data);
    struct buf header = BUF_INIT;

    pending->published = done;
    msg_publish_encode(message, &header);
    call((struct rpc_participants *)base, node, address, MSG_PUBLISH, &header, timeout_ms,
         on_published, pending);
}

static void clone_tablet(struct participant_calls *base, node_id node, const char *address,
                         const struct msg_clone *message, uint64_t timeout_ms,
                         participants_clone_done *done, void *data)
{
    struct pending *pending = new_pending(base, node, data);
    struct buf header = BUF_INIT;

    pending->cloned = done;
    msg_clone_encode(message, &header);
    call((struct rpc_participants *)base, node, address, MSG_CLONE, &header, timeout_ms, on_cloned,
         pending);
}

static void read_tablet(struct participant_calls *base, node_id node, const char *address,
                        const struct msg_read_tablet *message, uint64_t timeout_ms,
                        participants_read_done *done, void *data)
{
    struct pending *pending = new_pending(base, node, data);
    struct buf header = BUF_INIT;

    pending->read = done;
    msg_read_tablet_encode(message, &header);
    call((struct rpc_participants *)base, node, address, MSG_READ_TABLET, &header, timeout_ms,
         on_read, pending);
}

static void send_task(struct participant_calls *base, node_id node, const char *address,
                      const struct msg_task *message, uint64_t timeout_ms,
                      participants_task_done *done, void *data)
{
    struct pending *pending = new_pending(base, node, data);
    struct buf header = BUF_INIT;

    pending->task = done;
    msg_task_encode(message, &header);
    call((struct rpc_participants *)base, node, address, MSG_TASK, &header, timeout_ms, on_task,
         pending);
}

static void on_probed(void *data, const struct rpc_reply *reply)
{
    struct pending *pending = data;

    if (reply->err != TG_CANCELED &&
        health_probed(pending->participants->health, pending->node, reply->err == 0,
                      clock_monotonic_ms(clock_system()))) {
        if (reply->err == 0)
            log_info("participants", "reachable node=%u", pending->node);
        else
            log_warn(
                "participants", "unreachable node=%u reason=%s hint=%s", pending->node,
                log_quote(reply->err == TG_FENCED ? "another participant responds at its address"
                                                  : reply->message),
                log_quote("the node sends heartbeats; check its advertise_host, DNS and firewall"));
    }
    free(pending);
}

/* The probe is an empty publish, which also verifies the identity of the node that responds. */
void rpc_participants_probe(struct rpc_participants *participants,
                            const struct participants *registered)
{
    uint64_t now = clock_monotonic_ms(clock_system());

    TG_CHECK(participants->health != NULL);
    if (now - participants->probed_ms < HEALTH_PROBE_MS)
        return;
    participants->probed_ms = now;
    for (uint32_t i = 0; i < registered->count; i++) {
        const struct participant_info *participant = &registered->list[i];
        struct msg_publish message = {.node = participant->node, .epoch = participant->epoch};
        struct buf header = BUF_INIT;

        if (!health_is_alive(participants->health, participant->node, now))
            continue;
        msg_publish_encode(&message, &header);
        call(participants, participant->node, participant->rpc, MSG_PUBLISH, &header,
             HEALTH_UNREACHABLE_MS, on_probed,
             new_pending(&participants->base, participant->node, NULL));
    }
}

static const struct participants_ops ops = {
    .publish = publish, .clone = clone_tablet, .read = read_tablet, .task = send_task};

int rpc_participants_open(struct loop *loop, const char *secret,
                          struct rpc_participants **participants, struct tg_errmsg *msg)
{
    struct rpc_participants *p = calloc(1, sizeof *p);
    int err;

    if (p == NULL)
        return tg_fail(msg, TG_NOMEM, "could not create participant connections: out of memory");
    p->base.ops = &ops;
    err = rpc_pool_init(&p->pool, loop, secret, msg);
    if (err != 0) {
        free(p);
        return err;
    }
    *participants = p;
    return 0;
}

void rpc_participants_close(struct rpc_participants *participants)
{
    if (participants == NULL)
        return;
    rpc_pool_close(&participants->pool);
    free(participants);
}

void rpc_participants_watch(struct rpc_participants *participants, struct health *health)
{
    participants->health = health;
}

struct participant_calls *rpc_participants_calls(struct rpc_participants *participants)
{
    return &participants->base;
}
