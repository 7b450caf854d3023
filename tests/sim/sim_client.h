/* SPDX-License-Identifier: Apache-2.0 */
/* Simulated clients. They start loads on a participant as its HTTP handler would, and send commits and
 * aborts to the leader. The outcome each client observes is recorded for the checker. */
#ifndef TG_TESTS_SIM_SIM_CLIENT_H
#define TG_TESTS_SIM_SIM_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/sim_check.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

enum sim_load_kind {
    SIM_PLAIN,     /* committed with the load */
    SIM_2PC,       /* precommit, then commit */
    SIM_ABORT,     /* precommit, then abort */
    SIM_RACE,      /* precommit, then concurrent commit and abort */
    SIM_ABANDONED, /* precommit, then time out */
    SIM_FAILS,     /* fails during ingest */
    SIM_MULTI,     /* begin, loads into each table, commit */
    SIM_DUPLICATE, /* two concurrent plain loads with the same label */
    SIM_KINDS
};

enum sim_outcome {
    OUTCOME_UNKNOWN = 0,
    OUTCOME_COMMITTED = 1,
    OUTCOME_ABORTED = 2,
    OUTCOME_REFUSED = 4 /* begin was rejected */
};

/* One client's view of its transaction. */
struct sim_history {
    enum sim_load_kind kind;
    txn_id txn;        /* 0 if unknown */
    txn_id discarded;  /* the leased id under which it wrote before it started over, or 0 */
    unsigned reported; /* bitmask of enum sim_outcome */
    char label[32];
    uint32_t label_number;
    bool deduplicated;        /* txn belongs to another client with the same label */
    version_t stored_version; /* that txn made, according to the response */
    unsigned table;           /* of its last load */
    uint64_t started_us;
    uint64_t commit_us;       /* time of the first commit request, or 0 */
    struct sim_floors floors; /* versions known to be visible at commit_us */
};

struct sim_clients;

struct sim_clients *sim_clients_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                     struct sim_participant *participants, struct sim_check *check);
void sim_clients_close(struct sim_clients *clients);
/* Starts a random load, unless the workload has stopped. */
void sim_clients_load(struct sim_clients *clients);
uint32_t sim_clients_in_flight(const struct sim_clients *clients);
const struct sim_history *sim_clients_history(const struct sim_clients *clients, uint32_t *count);

#endif
