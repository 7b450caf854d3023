/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated operator who sets savepoints and holds, and requests restores, reverts, cleans and compactions. */
#ifndef TG_TESTS_SIM_SIM_RETENTION_H
#define TG_TESTS_SIM_SIM_RETENTION_H

#include "tests/sim/sim_check.h"

enum { SIM_KEEPS_MAX = 256 };

/* A savepoint or a hold. */
struct sim_keep {
    struct sim_retention *retention;
    unsigned number; /* of the table */
    table_id table;
    version_t version;
    bool is_hold;
    uint64_t until_us; /* it must keep its version at least until then */
};

/* The table that the last revert was requested for. */
struct sim_reverted {
    struct sim_check *check;
    table_id table;
};

struct sim_retention {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_check *check;
    unsigned keep_count;
    unsigned rebucketings; /* requested */
    struct sim_reverted reverted[SIM_TABLES];
    struct sim_keep keeps[SIM_KEEPS_MAX];
};

/* Sends requests at random times until the workload stops. */
void sim_retention_start(struct sim_retention *retention, struct sim_net *net,
                         struct sim_coordinator **coordinators, struct sim_check *check);
/* Requests another number of buckets for t0, unless it is being rebucketed. */
void sim_retention_rebucket(struct sim_retention *retention);

#endif
