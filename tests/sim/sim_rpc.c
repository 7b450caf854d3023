/* SPDX-License-Identifier: Apache-2.0 */
/* Calls to participants. */
#include "tests/sim/sim_rpc.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/proto/message.h"
#include "tests/sim/sim_participant.h"
#include "tests/sim/sim_serve.h"

enum { RPC_RESET_PERMILLE = 500 };

struct sim_rpc {
    struct sim_net *net;
    struct sim_rpc *prev, *next;
    int from;
    struct sim_participant *to;
    unsigned references; /* held by the timer, packets and requests */
    bool open;           /* `done` has not been called yet */
    sim_rpc_done *done;
    void *data;
    uint16_t type;
    struct buf header, payload;
};

static struct sim_rpc *calls;

static void rpc_end(struct sim_rpc *rpc, int err, struct slice header, struct slice payload)
{
    if (!rpc->open)
        return;
    rpc->open = false;
    if (rpc->prev != NULL)
        rpc->prev->next = rpc->next;
    else
        calls = rpc->next;
    if (rpc->next != NULL)
        rpc->next->prev = rpc->prev;
    if (rpc->done != NULL)
        rpc->done(rpc->data, err, header, payload);
}

static void rpc_release(struct sim_rpc *rpc)
{
    if (--rpc->references > 0)
        return;
    if (rpc->open)
        rpc_end(rpc, TG_CLOSED, slice_of(NULL, 0), slice_of(NULL, 0));
    buf_close(&rpc->header);
    buf_close(&rpc->payload);
    free(rpc);
}

static void rpc_drop(void *data)
{
    rpc_release(data);
}

static void on_timeout(void *data)
{
    struct sim_rpc *rpc = data;
    rpc_end(rpc, TG_TIMEOUT, slice_of(NULL, 0), slice_of(NULL, 0));
    rpc_release(rpc);
}

/* ---- server side ---- */

static void request_free(struct sim_request *request)
{
    buf_close(&request->header);
    buf_close(&request->payload);
    buf_close(&request->response_header);
    buf_close(&request->response_payload);
    rpc_release(request->rpc);
    free(request);
}

static void on_arrival(void *data)
{
    struct sim_rpc *rpc = data;
    if (!rpc->to->up) {
        rpc_release(rpc);
        return;
    }
    struct sim_request *request = calloc(1, sizeof *request);
    TG_CHECK(request != NULL);
    request->rpc = rpc; /* inherits the packet's reference */
    request->to = rpc->to;
    request->type = rpc->type;
    buf_append(&request->header, rpc->header.data, rpc->header.len);
    buf_append(&request->payload, rpc->payload.data, rpc->payload.len);
    request->next = rpc->to->requests;
    if (request->next != NULL)
        request->next->prev = request;
    rpc->to->requests = request;
    sim_serve(request);
}

static void on_response(void *data)
{
    struct sim_request *request = data;
    bool ok = request->err == 0;
    const struct buf *header = &request->response_header;
    const struct buf *payload = &request->response_payload;
    rpc_end(request->rpc, request->err,
            ok ? slice_of(header->data, header->len) : slice_of(NULL, 0),
            ok ? slice_of(payload->data, payload->len) : slice_of(NULL, 0));
    request_free(request);
}

static void response_drop(void *data)
{
    request_free(data);
}

static void request_unlink(struct sim_request *request)
{
    if (request->prev != NULL)
        request->prev->next = request->next;
    else
        request->to->requests = request->next;
    if (request->next != NULL)
        request->next->prev = request->prev;
}

void sim_request_respond(struct sim_request *request)
{
    struct sim_rpc *rpc = request->rpc;
    request_unlink(request);
    sim_net_send(rpc->net, sim_node(request->to->node - 1), rpc->from, on_response, request,
                 response_drop);
}

void sim_request_lost(struct sim_request *request)
{
    struct sim_net *net = request->rpc->net;
    request_unlink(request);
    request->err = TG_CLOSED;
    if (sim_world_chance(&net->world, RPC_RESET_PERMILLE))
        sim_net_send(net, sim_node(request->to->node - 1), request->rpc->from, on_response, request,
                     response_drop);
    else
        request_free(request);
}

/* ---- client side ---- */

void sim_rpc_call(struct sim_net *net, int from, struct sim_participant *to, uint16_t type,
                  struct buf *header, struct buf *payload, uint64_t timeout_us, sim_rpc_done *done,
                  void *data)
{
    struct sim_rpc *rpc = calloc(1, sizeof *rpc);
    int target = sim_node(to->node - 1);
    TG_CHECK(rpc != NULL);
    *rpc = (struct sim_rpc){.net = net,
                            .from = from,
                            .to = to,
                            .open = true,
                            .done = done,
                            .data = data,
                            .type = type,
                            .header = *header,
                            .payload = *payload,
                            .next = calls,
                            .references = 2};
    buf_init(header);
    buf_init(payload);
    if (rpc->next != NULL)
        rpc->next->prev = rpc;
    calls = rpc;
    sim_world_after(&net->world, timeout_us, on_timeout, rpc, rpc_drop);
    bool twice = from != target && sim_world_chance(&net->world, net->repeat_permille);
    if (twice)
        rpc->references++;
    sim_net_send(net, from, target, on_arrival, rpc, rpc_drop);
    if (twice)
        sim_net_send(net, from, target, on_arrival, rpc, rpc_drop);
}

void sim_rpc_end_from(int from)
{
    for (struct sim_rpc *rpc = calls, *next; rpc != NULL; rpc = next) {
        next = rpc->next;
        if (rpc->from != from)
            continue;
        /* Cloner fibers died with the node. Loads and reads also model clients, which survive. */
        if (message_is_for_clone_source(rpc->type))
            rpc->done = NULL;
        rpc_end(rpc, TG_CLOSED, slice_of(NULL, 0), slice_of(NULL, 0));
        next = calls; /* the callback may have changed the list */
    }
}

void sim_rpc_clear(void)
{
    calls = NULL;
}
