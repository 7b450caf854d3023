/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a request to the coordinator leader, retrying until it gets a final response or times
 * out. */
#ifndef TG_TESTS_SIM_SIM_CALL_H
#define TG_TESTS_SIM_SIM_CALL_H

#include <stdint.h>

#include "common/base/buf.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"

enum { SIM_CALL_US_MAX = 6 * 1000 * 1000 }; /* across all attempts */

/* Called once. TG_TIMEOUT means that the outcome is unknown. `header` is valid only during the
 * call. */
typedef void sim_call_done(void *data, int err, struct slice header);

/* Takes ownership of `header`. `from` is the sending node, or SIM_CLIENT. */
void sim_call_start(struct sim_net *net, struct sim_coordinator **coordinators, int from,
                    uint16_t type, struct buf *header, sim_call_done *done, void *data);

#endif
