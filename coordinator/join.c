/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the known coordinators to find the leader, and the leader until this node is admitted. */
#include "coordinator/join.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/private_dir.h"
#include "common/proto/message.h"
#include "common/rpc/rpc_pool.h"

enum { JOIN_TEXT_BYTES = 64, JOIN_PEERS_MAX = DISPATCH_PEERS_MAX };

/* ---- the nonce ---- */

int join_nonce(const char *data_dir, uint64_t id, struct random_source *random, uint64_t *nonce,
               struct tg_errmsg *msg)
{
    char text[JOIN_TEXT_BYTES];
    uint64_t owner = 0;
    int code = private_dir_read(data_dir, "join", text, sizeof text);

    /* The stored nonce may already be admitted, and a replacement never would be. */
    if (code != 0 && code != ENOENT)
        return tg_fail(msg, TG_IO, "could not read \"%s/join\": %s", data_dir, strerror(code));
    if (code == 0 && sscanf(text, "%" SCNu64 " %" SCNx64, &owner, nonce) == 2 && owner == id &&
        *nonce != 0)
        return 0;
    do
        *nonce = random_u64(random);
    while (*nonce == 0);
    snprintf(text, sizeof text, "%" PRIu64 " %016" PRIx64 "\n", id, *nonce);
    code = private_dir_write(data_dir, "join", text);
    return code == 0 ? 0
                     : tg_fail(msg, code == ENOSPC ? TG_NOSPACE : TG_IO,
                               "could not write \"%s/join\": %s", data_dir, strerror(code));
}

/* ---- waiting ---- */

struct join_peer {
    struct join *join;
    uint64_t id;
    char rpc[ADDRESS_BYTES];
    uint64_t bootstrap_id;
    bool in_flight;
};

struct join {
    struct loop *loop;
    uint64_t self;
    uint64_t nonce;
    struct rpc_pool pool;
    struct loop_timer *timer;
    bool closing;
    bool finished;
    uint64_t logged_ms;
    uint32_t count;
    struct join_peer peers[JOIN_PEERS_MAX];
    void (*done)(void *data, int err, const char *reason, const struct member_list *members);
    void *data;
};

static void finish(struct join *join, int err, const char *reason,
                   const struct member_list *members)
{
    join->finished = true;
    loop_timer_stop(join->timer);
    join->done(join->data, err, reason, members);
}

static void add_peer(struct join *join, uint64_t id, const char *rpc)
{
    for (uint32_t i = 0; i < join->count; i++)
        if (join->peers[i].id == id)
            return;
    if (id == join->self || join->count == JOIN_PEERS_MAX || rpc[0] == '\0')
        return;
    struct join_peer *peer = &join->peers[join->count++];
    *peer = (struct join_peer){.join = join, .id = id};
    snprintf(peer->rpc, sizeof peer->rpc, "%s", rpc);
}

static void on_join_response(void *data, const struct rpc_reply *reply)
{
    struct join_peer *peer = data;
    struct join *join = peer->join;
    struct msg_coordinator_reply response;

    peer->in_flight = false;
    if (join->closing || join->finished)
        return;
    if (reply->err == TG_REFUSED) {
        finish(join, TG_REFUSED, reply->message, NULL);
        return;
    }
    if (reply->err != 0 || msg_coordinator_reply_decode(reply->header, &response) != 0)
        return;
    if (response.admitted) {
        finish(join, 0, "",
               &(struct member_list){.bootstrap_id = peer->bootstrap_id,
                                     .members = response.coordinators});
        return;
    }
    uint64_t now = loop_now_ms(join->loop);
    if (now - join->logged_ms >= JOIN_LOG_MS) {
        join->logged_ms = now;
        log_info("join", "waiting id=%" PRIu64 " cluster=%s reason=%s", join->self,
                 response.cluster_uuid,
                 log_quote("not yet a member; run: tidegate coordinator add"));
    }
}

static void on_status(void *data, const struct rpc_reply *reply)
{
    struct join_peer *peer = data;
    struct join *join = peer->join;
    struct msg_status_reply status;
    struct msg_coordinator message = {
        .action = COORDINATOR_ADMIN_JOIN, .id = join->self, .nonce = join->nonce};
    struct buf header = BUF_INIT;
    struct rpc_client *client;

    peer->in_flight = false;
    if (join->closing || join->finished || reply->err != 0 ||
        msg_status_reply_decode(reply->header, &status) != 0)
        return;
    for (uint32_t i = 0; i < status.coordinators.count; i++)
        add_peer(join, status.coordinators.list[i].id, status.coordinators.list[i].rpc);
    if (status.leader == 0 || status.leader != status.coordinator ||
        (client = rpc_pool_client(&join->pool, peer->id, peer->rpc, NULL)) == NULL)
        return;
    peer->bootstrap_id = status.bootstrap_id;
    msg_coordinator_encode(&message, &header);
    peer->in_flight = true;
    rpc_client_call(client, MSG_COORDINATOR, slice_of(header.data, header.len), slice_of(NULL, 0),
                    JOIN_TIMEOUT_MS, on_join_response, peer);
    buf_close(&header);
}

static void poll_peers(void *data)
{
    struct join *join = data;

    for (uint32_t i = 0; i < join->count; i++) {
        struct join_peer *peer = &join->peers[i];
        struct rpc_client *client =
            peer->in_flight ? NULL : rpc_pool_client(&join->pool, peer->id, peer->rpc, NULL);

        if (client == NULL)
            continue;
        peer->in_flight = true;
        rpc_client_call(client, MSG_STATUS, slice_of(NULL, 0), slice_of(NULL, 0), JOIN_TIMEOUT_MS,
                        on_status, peer);
    }
}

int join_start(struct loop *loop, const struct dispatch *dispatch, const char *secret,
               uint64_t nonce,
               void (*done)(void *data, int err, const char *reason,
                            const struct member_list *members),
               void *data, struct join **join, struct tg_errmsg *msg)
{
    struct join *j = tg_must_calloc(1, sizeof *j);

    int err = rpc_pool_init(&j->pool, loop, secret, msg);
    if (err != 0) {
        free(j);
        return err;
    }
    j->timer = loop_timer_open(loop, poll_peers, j);
    j->loop = loop;
    j->self = dispatch->self;
    j->nonce = nonce;
    j->done = done;
    j->data = data;
    for (uint32_t i = 0; i < dispatch->peer_count; i++)
        add_peer(j, dispatch->peers[i].id, dispatch->peers[i].rpc);
    loop_timer_start(j->timer, 0, JOIN_PAUSE_MS);
    *join = j;
    return 0;
}

void join_close(struct join *join)
{
    if (join == NULL)
        return;
    join->closing = true;
    rpc_pool_close(&join->pool);
    loop_timer_close(join->timer);
    free(join);
}
