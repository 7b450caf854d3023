/* SPDX-License-Identifier: Apache-2.0 */
/* RPCs to coordinators over the simulated network. */
#ifndef TG_TESTS_SIM_SIM_CALL_H
#define TG_TESTS_SIM_SIM_CALL_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/rpc/rpc.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"

/* Delivers a copy of an encoded request to the dispatch of one coordinator, and its response to `done`.
 * `from` is the sending node, or SIM_CLIENT. Either message may be delayed or lost, and a coordinator
 * that is down or crashes does not respond; the call then fails with TG_TIMEOUT. `done` is called once,
 * in a later event, unless the simulation ends first. */
void sim_call_once(struct sim_net *net, int from, struct sim_coordinator *to, uint16_t type,
                   struct slice header, uint64_t timeout_us, rpc_done *done, void *data);

enum { SIM_CALL_US_MAX = 6 * 1000 * 1000 }; /* across all attempts */

/* Called once. TG_TIMEOUT means that the outcome is unknown. `header` is valid only during the
 * call. */
typedef void sim_call_done(void *data, int err, struct slice header);

/* A client that tries one coordinator after another until it gets a final response or times out. Takes
 * ownership of `header`. */
void sim_call_start(struct sim_net *net, struct sim_coordinator **coordinators, int from,
                    uint16_t type, struct buf *header, sim_call_done *done, void *data);

#endif
