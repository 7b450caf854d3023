/* SPDX-License-Identifier: Apache-2.0 */
/* RPCs to participants over the simulated network, with timeouts and duplication. */
#ifndef TG_TESTS_SIM_SIM_RPC_H
#define TG_TESTS_SIM_SIM_RPC_H

#include <stdint.h>

#include "common/base/buf.h"
#include "tests/sim/sim_net.h"

struct sim_participant;

/* header and payload are valid during the call; empty unless err is 0. Called once. */
typedef void sim_rpc_done(void *data, int err, struct slice header, struct slice payload);

/* One delivery of a request to a participant. */
struct sim_request {
    struct sim_rpc *rpc;
    struct sim_participant *to;
    struct sim_request *prev, *next; /* in the participant's pending list */
    uint16_t type;
    struct buf header, payload; /* request */
    int err;                    /* response status */
    struct buf response_header, response_payload;
};

/* `from` is a node or SIM_CLIENT. Takes ownership of both buffers. */
void sim_rpc_call(struct sim_net *net, int from, struct sim_participant *to, uint16_t type,
                  struct buf *header, struct buf *payload, uint64_t timeout_us, sim_rpc_done *done,
                  void *data);
/* Fails a dead node's outgoing calls with TG_CLOSED. Clone calls end without a callback. */
void sim_rpc_end_from(int from);
/* Sends the response and takes ownership of the request. */
void sim_request_respond(struct sim_request *request);
/* Call when the participant dies. The caller gets TG_CLOSED or times out. */
void sim_request_lost(struct sim_request *request);
/* Resets the list of calls at the end of a run. */
void sim_rpc_clear(void);

#endif
