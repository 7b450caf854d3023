/* SPDX-License-Identifier: Apache-2.0 */
/* Steady clients, whose requests are timed: small loads, and gets and scans of the latest version.
 * The product's backend_list routes each attempt, on a coordinator without a lasting fault. A client
 * retries until it succeeds, a load under the same label. */
#ifndef TG_TESTS_SIM_SIM_TRAFFIC_H
#define TG_TESTS_SIM_SIM_TRAFFIC_H

#include "tests/sim/sim_net.h"

enum sim_request_kind { SIM_LOAD, SIM_GET, SIM_SCAN, SIM_REQUEST_KINDS };

struct sim_rates {
    unsigned per_second[SIM_REQUEST_KINDS]; /* however long the responses take */
    unsigned writers;                       /* each begins a load when its last one has ended */
    unsigned first_table, last_table;
};

/* Of the requests that began in a period. One that is still running counts with its age. */
struct sim_latency {
    unsigned count, succeeded;
    unsigned failed; /* in at least one attempt */
    uint64_t p50_us, p99_us, max_us;
};

struct sim_traffic;

struct sim_traffic *sim_traffic_open(struct sim_net *net);
/* Call after the world is closed. */
void sim_traffic_close(struct sim_traffic *traffic);
/* Also changes the rates of running traffic. */
void sim_traffic_start(struct sim_traffic *traffic, struct sim_rates rates);
/* Running attempts continue, but are not retried. */
void sim_traffic_stop(struct sim_traffic *traffic);
bool sim_traffic_is_idle(const struct sim_traffic *traffic);
struct sim_latency sim_traffic_latency(const struct sim_traffic *traffic,
                                       enum sim_request_kind kind, uint64_t from_us,
                                       uint64_t until_us);
/* The message of the last failed attempt, or "". */
const char *sim_traffic_last_error(const struct sim_traffic *traffic);

#endif
