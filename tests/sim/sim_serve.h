/* SPDX-License-Identifier: Apache-2.0 */
/* Mirrors participant/api/rpc_handlers.c. */
#ifndef TG_TESTS_SIM_SIM_SERVE_H
#define TG_TESTS_SIM_SIM_SERVE_H

#include "tests/sim/sim_rpc.h"

/* The participant must be up. It responds asynchronously, unless it dies first. */
void sim_serve(struct sim_request *request);

#endif
