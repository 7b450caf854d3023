/* SPDX-License-Identifier: Apache-2.0 */
/* Sees the messages of a participant. It counts and checks them, aims faults at rare moments, and alters
 * them for the mutants of cluster_sim.h, so that the product needs no hooks for any of that. */
#ifndef TG_TESTS_SIM_SIM_TAP_H
#define TG_TESTS_SIM_SIM_TAP_H

#include "tests/sim/sim_participant.h"

/* A request to the participant is about to be dispatched. Returns true if it has responded instead. */
bool sim_tap_request(struct sim_participant *participant, struct rpc_request *request,
                     struct buf *header);
/* The participant responds with success. */
void sim_tap_response(struct sim_participant *participant, const struct rpc_request *request,
                      struct slice header);

#define SIM_TAP_NEVER UINT64_MAX

/* The participant sends a request. */
void sim_tap_outgoing(struct sim_participant *participant, uint16_t type, struct buf *header);
/* The server responds to it with success. Returns the microseconds by which to delay the response, or
 * SIM_TAP_NEVER to discard it. */
uint64_t sim_tap_incoming(struct sim_participant *participant, uint16_t type, struct buf *header);
/* The participant has handled that response. */
void sim_tap_delivered(struct sim_participant *participant, uint16_t type, struct slice header);

#endif
