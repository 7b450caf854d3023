/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the RPC server to the dispatcher. */
#include "coordinator/rpc/rpc_handlers.h"

#include "common/proto/message.h"

static void respond(void *data, int err, const char *error, struct slice header)
{
    rpc_request_reply_status(data, err, error, header);
}

static void respond_startup_status(const struct rpc_handlers *handlers, struct rpc_request *request)
{
    struct msg_status_reply reply = {.coordinator = handlers->dispatch->self,
                                     .phase = handlers->phase,
                                     .nonce = handlers->nonce,
                                     .feature_level = FEATURE_LEVEL_MAX};
    struct buf header = BUF_INIT;

    msg_status_reply_encode(&reply, &header);
    rpc_request_reply_take(request, 0, &header, NULL);
}

void rpc_handlers_call(void *ctx, struct rpc_request *request)
{
    struct rpc_handlers *handlers = ctx;
    bool status = rpc_request_type(request) == MSG_STATUS;

    if (handlers->phase != STATUS_SERVING && (!status || handlers->hide_status))
        rpc_request_fail(request, TG_NOT_LEADER, "this coordinator is starting");
    else if (handlers->phase != STATUS_SERVING)
        respond_startup_status(handlers, request);
    else
        dispatch_call(handlers->dispatch, rpc_request_type(request), rpc_request_header(request),
                      respond, request);
}
