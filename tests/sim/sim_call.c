/* SPDX-License-Identifier: Apache-2.0 */
/* RPCs to coordinators over the simulated network. */
#include "tests/sim/sim_call.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/proto/message.h"

/* ---- one coordinator ---- */

struct exchange {
    struct sim_net *net;
    int from;
    struct sim_coordinator *to;
    uint16_t type;
    struct buf header; /* of the request, then of the response */
    int err;
    char error[TG_ERRMSG_MAX];
    rpc_done *done; /* NULL once called */
    void *data;
    unsigned references; /* the timer, and the request or response */
};

static void exchange_release(void *data)
{
    struct exchange *exchange = data;
    if (--exchange->references > 0)
        return;
    buf_close(&exchange->header);
    free(exchange);
}

static void exchange_end(struct exchange *exchange, const struct rpc_reply *reply)
{
    rpc_done *done = exchange->done;
    exchange->done = NULL;
    if (done != NULL)
        done(exchange->data, reply);
    exchange_release(exchange);
}

static void on_timeout(void *data)
{
    exchange_end(data, &(struct rpc_reply){.err = TG_TIMEOUT, .message = "no response"});
}

static void on_response(void *data)
{
    struct exchange *exchange = data;
    exchange_end(exchange, &(struct rpc_reply){.err = exchange->err,
                                               .header = buf_slice(&exchange->header),
                                               .message = exchange->error});
}

static void on_dispatched(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct exchange *exchange = data;
    exchange->err = err;
    snprintf(exchange->error, sizeof exchange->error, "%s", error->text);
    buf_append(&exchange->header, header.data, header.len);
    if (sim_coordinator_is_up(exchange->to))
        sim_net_send(exchange->net, sim_coordinator_node(exchange->to), exchange->from, on_response,
                     exchange, exchange_release);
    else
        exchange_release(exchange);
}

static void on_arrival(void *data)
{
    struct exchange *exchange = data;
    struct buf request = exchange->header;
    buf_init(&exchange->header);
    if (sim_coordinator_is_up(exchange->to))
        sim_coordinator_call(exchange->to, exchange->type, buf_slice(&request), on_dispatched,
                             exchange);
    else
        exchange_release(exchange);
    buf_close(&request);
}

void sim_call_once(struct sim_net *net, int from, struct sim_coordinator *to, uint16_t type,
                   struct slice header, uint64_t timeout_us, rpc_done *done, void *data)
{
    struct exchange *exchange = tg_must_malloc(sizeof *exchange);
    *exchange = (struct exchange){.net = net,
                                  .from = from,
                                  .to = to,
                                  .type = type,
                                  .done = done,
                                  .data = data,
                                  .references = 2};
    buf_append(&exchange->header, header.data, header.len);
    sim_world_after(&net->world, timeout_us, on_timeout, exchange, exchange_release);
    sim_net_send(net, from, sim_coordinator_node(to), on_arrival, exchange, exchange_release);
}

/* ---- any coordinator, with retries ---- */

enum { SIM_ATTEMPT_US_MIN = 100 * 1000, SIM_ATTEMPT_US_MAX = 700 * 1000, SIM_RETRY_US = 30 * 1000 };

struct sim_call {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    int from;
    uint16_t type;
    struct buf message;
    sim_call_done *done;
    void *data;
    uint64_t until_us;
    unsigned target; /* coordinator of the latest attempt */
};

static void sim_call_free(void *data)
{
    struct sim_call *call = data;
    buf_close(&call->message);
    free(call);
}

static bool is_final(int err)
{
    return err != TG_NOT_LEADER && err != TG_UNKNOWN_OUTCOME && err != TG_BUSY &&
           err != TG_NOSPACE && err != TG_TIMEOUT && err != TG_CLOSED;
}

static void sim_call_try(void *data);

static void on_attempt(void *data, const struct rpc_reply *reply)
{
    struct sim_call *call = data;
    if (is_final(reply->err)) {
        call->done(call->data, reply->err, reply->header);
        sim_call_free(call);
        return;
    }
    call->target = sim_net_next_coordinator(call->net, call->target);
    sim_world_after(&call->net->world, SIM_RETRY_US, sim_call_try, call, sim_call_free);
}

static void sim_call_try(void *data)
{
    struct sim_call *call = data;
    struct sim_world *world = &call->net->world;
    if (world->now_us >= call->until_us) {
        call->done(call->data, TG_TIMEOUT, slice_of(NULL, 0));
        sim_call_free(call);
        return;
    }
    uint64_t us = sim_world_between(world, SIM_ATTEMPT_US_MIN, SIM_ATTEMPT_US_MAX);
    /* These requests may wait for a transaction to become visible. */
    if (call->type == MSG_LOAD_DONE || call->type == MSG_TXN_2PC || call->type == MSG_QUERY)
        us += 1000 * 1000;
    sim_call_once(call->net, call->from, call->coordinators[call->target], call->type,
                  buf_slice(&call->message), us, on_attempt, call);
}

void sim_call_start(struct sim_net *net, struct sim_coordinator **coordinators, int from,
                    uint16_t type, struct buf *header, sim_call_done *done, void *data)
{
    struct sim_call *call = tg_must_malloc(sizeof *call);
    TG_CHECK(header->err == 0);
    *call = (struct sim_call){.net = net,
                              .coordinators = coordinators,
                              .from = from,
                              .type = type,
                              .message = *header,
                              .done = done,
                              .data = data,
                              .until_us = net->world.now_us + SIM_CALL_US_MAX,
                              .target = sim_net_any_coordinator(net)};
    buf_init(header);
    sim_call_try(call);
}
