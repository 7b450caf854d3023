/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the RPC server to the dispatcher. */
#include "coordinator/serve/rpc/rpc_handlers.h"

#include <string.h>

#include "common/base/log.h"
#include "common/net/log_throttle.h"
#include "common/proto/message.h"
#include "coordinator/leader/health/peer_watch.h"
#include "coordinator/leader/membership/discovery_plan.h"

static void respond(void *data, int err, const struct tg_errmsg *msg, struct slice header)
{
    rpc_request_reply_status(data, err, msg, header);
}

static void respond_startup_status(const struct rpc_handlers *handlers,
                                   const struct msg_status *sender, struct rpc_request *request)
{
    struct msg_status_reply reply = {.coordinator = handlers->dispatch->self,
                                     .phase = handlers->phase,

                                     .feature_level = FEATURE_LEVEL_MAX};
    struct buf header = BUF_INIT;

    if (initial_member_id(&handlers->initial_members, sender->nonce) != 0)
        reply.initial_members = handlers->initial_members;
    else if (handlers->describe != NULL)
        handlers->describe(handlers->data, sender, &reply);
    msg_status_reply_encode(&reply, &header);
    rpc_request_reply_take(request, 0, &header, NULL);
}

static void warn_of_other_cluster(struct rpc_handlers *handlers, const struct msg_status *sender)
{
    const struct dispatch *dispatch = handlers->dispatch;
    const char *own = consensus_state(dispatch->consensus)->cluster_uuid;

    if (sender->cluster_uuid[0] == '\0' || own[0] == '\0' || strcmp(sender->cluster_uuid, own) == 0)
        return;
    handlers->other_cluster_requests++;
    if (log_throttle_allow("other cluster", sender->cluster_uuid,
                           clock_monotonic_ms(dispatch->clock)))
        log_error("coordinator", "other_cluster uuid=%s hint=%s", log_quote(sender->cluster_uuid),
                  OTHER_CLUSTER_HINT);
}

void rpc_handlers_call(void *ctx, struct rpc_request *request)
{
    struct rpc_handlers *handlers = ctx;
    bool status = rpc_request_type(request) == MSG_STATUS;
    struct msg_status sender = {0};

    if (status && rpc_request_header(request).len > 0)
        (void)msg_status_decode(rpc_request_header(request), &sender);
    if (handlers->phase == STATUS_SERVING)
        warn_of_other_cluster(handlers, &sender);
    if (handlers->phase != STATUS_SERVING && (!status || handlers->describe == NULL))
        rpc_request_fail(request, TG_NOT_LEADER, "this coordinator is starting");
    else if (handlers->phase != STATUS_SERVING ||
             initial_member_id(&handlers->initial_members, sender.nonce) != 0)
        respond_startup_status(handlers, &sender, request);
    else
        dispatch_call(handlers->dispatch, rpc_request_type(request), rpc_request_header(request),
                      respond, request);
}
