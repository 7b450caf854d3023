/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the other coordinators for their status. */
#include "coordinator/leader/health/peer_watch.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/log.h"
#include "common/net/log_throttle.h"
#include "common/proto/message.h"

/* A cluster that was formed while this node's directory was away has the same ids and addresses. */
bool peer_watch_is_other_cluster(const struct peer_watch *watch,
                                 const struct msg_status_reply *status)
{
    const char *own = watch->message.cluster_uuid, *theirs = status->cluster_uuid;

    return status->phase == STATUS_SERVING &&
           (status->bootstrap_id != watch->bootstrap_id ||
            (own[0] != '\0' && theirs[0] != '\0' && strcmp(own, theirs) != 0));
}

static void on_status(void *data, const struct rpc_reply *reply)
{
    struct peer_request *request = data;
    struct peer_watch *watch = request->watch;
    struct msg_status_reply status;
    uint64_t expected = request->id;

    request->id = 0;
    if (reply->err != 0 || msg_status_reply_decode(reply->header, &status) != 0)
        return;
    const bool is_foreign = peer_watch_is_other_cluster(watch, &status);
    if (status.coordinator == expected && !is_foreign)
        peer_table_update(&watch->table, &status, request->sent_us,
                          clock_monotonic_us(watch->clock));
    else if (watch->network->reresolve != NULL)
        watch->network->reresolve(watch->network, NETWORK_COORDINATOR, expected);
    if (!is_foreign)
        watch->on_update(watch->data, &status);
    else if (log_throttle_allow("other cluster", status.cluster_uuid,
                                clock_monotonic_ms(watch->clock)))
        log_error("coordinator", "other_cluster coordinator=%" PRIu64 " uuid=%s hint=%s", expected,
                  log_quote(status.cluster_uuid), OTHER_CLUSTER_HINT);
}

static struct peer_request *free_request_slot(struct peer_watch *watch, uint64_t id)
{
    struct peer_request *found = NULL;

    for (uint32_t i = 0; i < PEER_TABLE_MAX; i++) {
        if (watch->requests[i].id == id)
            return NULL;
        if (watch->requests[i].id == 0)
            found = &watch->requests[i];
    }
    return found;
}

void peer_watch_tick(struct peer_watch *watch)
{
    const uint64_t now_us = clock_monotonic_us(watch->clock);

    if (now_us / 1000 < watch->due_ms)
        return;
    watch->due_ms = now_us / 1000 + PEER_POLL_MS;
    for (uint32_t i = 0; i < watch->table.count; i++) {
        const struct peer_status *peer = &watch->table.list[i];
        const struct network_node to = {NETWORK_COORDINATOR, peer->id, peer->rpc};
        struct peer_request *request = free_request_slot(watch, peer->id);
        struct buf header = BUF_INIT;

        if (request == NULL)
            continue;
        *request = (struct peer_request){watch, peer->id, now_us};
        msg_status_encode(&watch->message, &header);
        watch->network->call(watch->network, to, MSG_STATUS, &header, PEER_TIMEOUT_MS, on_status,
                             request);
    }
}

void peer_watch_set(struct peer_watch *watch, const struct coordinator_infos *infos)
{
    peer_table_set(&watch->table, watch->self, infos);
    watch->due_ms = 0;
}
