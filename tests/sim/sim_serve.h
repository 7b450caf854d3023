/* SPDX-License-Identifier: Apache-2.0 */
/* Mirrors participant/api/rpc_handlers.c. Reads use a simulation-only message that lists a tablet's
 * rowsets and verifies their contents. */
#ifndef TG_TESTS_SIM_SIM_SERVE_H
#define TG_TESTS_SIM_SIM_SERVE_H

#include "participant/tablet/version_map.h"
#include "tests/sim/sim_rpc.h"

enum { SIM_MSG_READ = 1000 };

/* The request header. The response payload is an array of struct version_rowset. */
struct sim_read_request {
    tablet_id tablet;
    version_t version;
    version_t need;
    version_t after;
    bool changes; /* versions in (after, version], else what is visible at version */
};

/* The participant must be up. It responds asynchronously, unless it dies first. */
void sim_serve(struct sim_request *request);

#endif
