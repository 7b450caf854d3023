/* SPDX-License-Identifier: Apache-2.0 */
/* All calls run at once, so the whole takes at most CALL_MS. */
#include "coordinator/serve/statement/fan_out.h"

enum { CALL_MS = 3000 };

static void release(struct fan_out *fan_out)
{
    if (--fan_out->pending == 0)
        fan_out->done(fan_out);
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct fan_out_call *call = data;
    struct fan_out *fan_out = call->fan_out;

    call->responded = reply->err == 0 && fan_out->add(fan_out, call->node, reply->header) == 0;
    release(fan_out);
}

void fan_out_start(struct fan_out *fan_out, struct frontend *frontend, struct slice header,
                   node_id only)
{
    const struct participants *participants =
        &consensus_state(frontend->link->dispatch->consensus)->participants;

    fan_out->pending = 1; /* a call may complete synchronously */
    for (uint32_t i = 0; i < participants->count; i++) {
        const struct participant_info *participant = &participants->list[i];

        if (only != 0 && only != participant->node)
            continue;
        struct fan_out_call *call = &fan_out->calls[fan_out->call_count++];
        struct rpc_client *client =
            rpc_pool_client(&frontend->participants, participant->node, participant->rpc, NULL);

        *call = (struct fan_out_call){.fan_out = fan_out, .node = participant->node};
        if (client == NULL)
            continue;
        fan_out->pending++;
        rpc_client_call(client, fan_out->type, header, slice_of(NULL, 0), CALL_MS, on_reply, call);
    }
    release(fan_out);
}
