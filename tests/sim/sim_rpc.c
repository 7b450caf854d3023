/* SPDX-License-Identifier: Apache-2.0 */
/* The RPC server of a simulated participant, and calls to it that need no connection. */
#include "tests/sim/sim_rpc.h"

#include <stdlib.h>
#include <utlist.h>

#include "common/base/check.h"
#include "tests/sim/sim_participant.h"
#include "tests/sim/sim_tap.h"

enum { RPC_RESET_PERMILLE = 500 };

/* ---- the server's half of rpc.h ---- */

struct rpc_request {
    struct loop_call post;
    struct sim_participant *to;
    struct rpc_request *prev, *next; /* in to->requests */
    uint16_t type;
    struct buf header, payload;
    sim_rpc_responded *responded;
    void *data;
};

static void handle_request(struct loop_call *post)
{
    struct rpc_request *request = (struct rpc_request *)post;
    if (!sim_tap_request(request->to, request, &request->header))
        rpc_handlers_dispatch(&request->to->core.handlers, request);
}

void sim_rpc_serve(struct sim_participant *to, uint16_t type, struct slice header,
                   struct slice payload, sim_rpc_responded *responded, void *data)
{
    struct rpc_request *request = tg_must_malloc(sizeof *request);
    *request = (struct rpc_request){
        .post.run = handle_request, .to = to, .type = type, .responded = responded, .data = data};
    buf_append(&request->header, header.data, header.len);
    buf_append(&request->payload, payload.data, payload.len);
    DL_APPEND(to->requests, request);
    loop_post(to->core.env.loop, &request->post);
}

static void end_request(struct rpc_request *request, const struct rpc_reply *reply)
{
    DL_DELETE(request->to->requests, request);
    if (reply != NULL && reply->err == 0)
        sim_tap_response(request->to, request, reply->header);
    request->responded(request->data, reply);
    buf_close(&request->header);
    buf_close(&request->payload);
    free(request);
}

void sim_rpc_lose_requests(struct sim_participant *participant)
{
    while (participant->requests != NULL)
        end_request(participant->requests, NULL);
}

uint16_t rpc_request_type(const struct rpc_request *request)
{
    return request->type;
}

struct slice rpc_request_header(const struct rpc_request *request)
{
    return buf_slice(&request->header);
}

struct slice rpc_request_payload(const struct rpc_request *request)
{
    return buf_slice(&request->payload);
}

void rpc_request_free_body(struct rpc_request *request)
{
    buf_close(&request->header);
    buf_close(&request->payload);
}

void rpc_request_reply(struct rpc_request *request, int err, struct slice header,
                       struct slice payload)
{
    end_request(request, &(struct rpc_reply){err, header, payload, "", NULL});
}

void rpc_request_reply_take(struct rpc_request *request, int err, struct buf *header,
                            struct buf *payload)
{
    struct buf none = BUF_INIT;
    header = header != NULL ? header : &none;
    payload = payload != NULL ? payload : &none;
    rpc_request_reply(request, err, buf_slice(header), buf_slice(payload));
    buf_close(header);
    buf_close(payload);
}

void rpc_request_reply_status(struct rpc_request *request, int err, const struct tg_errmsg *msg,
                              struct slice header)
{
    end_request(request, &(struct rpc_reply){
                             .err = err, .header = header, .message = msg->text, .error = msg});
}

void rpc_request_fail(struct rpc_request *request, int err, const char *text)
{
    rpc_request_reply_status(request, err, TG_ERRMSG(text), slice_of(NULL, 0));
}

void rpc_request_drop(struct rpc_request *request)
{
    rpc_request_fail(request, TG_CANCELED, "request was dropped");
}

/* ---- calls ---- */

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

struct response {
    struct sim_rpc *rpc;
    int err;
    struct buf header, payload;
};

static struct sim_rpc *calls;

static void rpc_end(struct sim_rpc *rpc, int err, struct slice header, struct slice payload)
{
    if (!rpc->open)
        return;
    rpc->open = false;
    DL_DELETE(calls, rpc);
    if (rpc->done != NULL)
        rpc->done(rpc->data, err, header, payload);
}

static void rpc_release(void *data)
{
    struct sim_rpc *rpc = data;
    if (--rpc->references > 0)
        return;
    rpc_end(rpc, TG_CLOSED, slice_of(NULL, 0), slice_of(NULL, 0));
    buf_close(&rpc->header);
    buf_close(&rpc->payload);
    free(rpc);
}

static void on_timeout(void *data)
{
    rpc_end(data, TG_TIMEOUT, slice_of(NULL, 0), slice_of(NULL, 0));
    rpc_release(data);
}

static void response_close(void *data)
{
    struct response *response = data;
    buf_close(&response->header);
    buf_close(&response->payload);
    rpc_release(response->rpc);
    free(response);
}

static void on_response(void *data)
{
    struct response *response = data;
    rpc_end(response->rpc, response->err, buf_slice(&response->header),
            buf_slice(&response->payload));
    response_close(response);
}

/* If the participant has died, the caller gets TG_CLOSED or times out. */
static void send_response(void *data, const struct rpc_reply *reply)
{
    struct sim_rpc *rpc = data;
    if (reply == NULL && !sim_net_is_scripted(rpc->net) &&
        !sim_world_chance(&rpc->net->world, RPC_RESET_PERMILLE)) {
        rpc_release(rpc);
        return;
    }
    struct response *response = tg_must_malloc(sizeof *response);
    *response = (struct response){.rpc = rpc, .err = reply != NULL ? reply->err : TG_CLOSED};
    if (reply != NULL && reply->err == 0) {
        buf_append(&response->header, reply->header.data, reply->header.len);
        buf_append(&response->payload, reply->payload.data, reply->payload.len);
    }
    sim_net_send(rpc->net, sim_node(rpc->to->node - 1), rpc->from, on_response, response,
                 response_close);
}

static void on_arrival(void *data)
{
    struct sim_rpc *rpc = data;
    if (rpc->to->up) /* the request inherits the packet's reference */
        sim_rpc_serve(rpc->to, rpc->type, buf_slice(&rpc->header), buf_slice(&rpc->payload),
                      send_response, rpc);
    else
        send_response(rpc, NULL);
}

void sim_rpc_call(struct sim_net *net, int from, struct sim_participant *to, uint16_t type,
                  struct buf *header, struct buf *payload, uint64_t timeout_us, sim_rpc_done *done,
                  void *data)
{
    struct sim_rpc *rpc = tg_must_malloc(sizeof *rpc);
    int target = sim_node(to->node - 1);
    *rpc = (struct sim_rpc){.net = net,
                            .from = from,
                            .to = to,
                            .open = true,
                            .done = done,
                            .data = data,
                            .type = type,
                            .header = *header,
                            .payload = *payload,
                            .references = 2};
    buf_init(header);
    buf_init(payload);
    DL_PREPEND(calls, rpc);
    sim_world_after(&net->world, timeout_us, on_timeout, rpc, rpc_release);
    bool twice = from != target && sim_world_chance(&net->world, net->repeat_permille);
    if (twice)
        rpc->references++;
    sim_net_send(net, from, target, on_arrival, rpc, rpc_release);
    if (twice)
        sim_net_send(net, from, target, on_arrival, rpc, rpc_release);
}

void sim_rpc_end_from(int from)
{
    for (struct sim_rpc *rpc = calls, *next; rpc != NULL; rpc = next) {
        next = rpc->next;
        if (rpc->from != from)
            continue;
        rpc_end(rpc, TG_CLOSED, slice_of(NULL, 0), slice_of(NULL, 0));
        next = calls; /* the callback may have changed the list */
    }
}

void sim_rpc_clear(void)
{
    calls = NULL;
}
