/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to a simulated participant. Linking this file replaces common/rpc/rpc_server.c, so that they
 * reach the real handlers on the participant's loop. */
#ifndef TG_TESTS_SIM_SIM_RPC_H
#define TG_TESTS_SIM_SIM_RPC_H

#include <stdint.h>

#include "common/rpc/rpc.h"
#include "tests/sim/sim_net.h"

struct sim_participant;

/* Called once, when the participant responds. The reply is NULL if it has died instead. */
typedef void sim_rpc_responded(void *data, const struct rpc_reply *reply);

/* Copies a request that has arrived, and posts it to the loop. The participant must be up. */
void sim_rpc_serve(struct sim_participant *to, uint16_t type, struct slice header,
                   struct slice payload, sim_rpc_responded *responded, void *data);
/* Ends the requests of a participant that has died. */
void sim_rpc_lose_requests(struct sim_participant *participant);

/* header and payload are valid during the call; empty unless err is 0. Called once. */
typedef void sim_rpc_done(void *data, int err, struct slice header, struct slice payload);

/* A call without a connection: it may be lost, repeated or overtaken. `from` is a node or SIM_CLIENT.
 * Takes ownership of both buffers. `done` may be NULL. */
void sim_rpc_call(struct sim_net *net, int from, struct sim_participant *to, uint16_t type,
                  struct buf *header, struct buf *payload, uint64_t timeout_us, sim_rpc_done *done,
                  void *data);
/* Fails a dead node's calls of that kind with TG_CLOSED. */
void sim_rpc_end_from(int from);
/* Resets the list of calls at the end of a run. */
void sim_rpc_clear(void);

#endif
