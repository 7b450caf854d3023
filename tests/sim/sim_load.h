/* SPDX-License-Identifier: Apache-2.0 */
/* Private types of sim_client.c. */
#ifndef TG_TESTS_SIM_SIM_LOAD_H
#define TG_TESTS_SIM_SIM_LOAD_H

#include "common/catalog/rowset.h"
#include "common/proto/msg_txn.h"
#include "tests/sim/sim_client.h"

struct sim_load {
    struct sim_clients *clients;
    struct sim_history *history;
    unsigned ingest; /* participant */
    uint64_t epoch;
    uint64_t request;
    unsigned table;   /* being loaded */
    unsigned repeats; /* earlier loads of the transaction into that table */
    struct msg_txn_begin_reply plan;
    struct load_intent intent;
    const struct job_batch *batch; /* NULL unless it is a task */
    version_t copied;              /* with intent.staged: the latest version when the copy began */
    bool planned;
    struct rowset_meta metas[SIM_BUCKETS]; /* valid while planned */
    struct buf contents[SIM_BUCKETS];
    uint8_t sealed[BUCKETS_MAX > 64 ? 64 : BUCKETS_MAX];
    unsigned staging;
    uint64_t request_hi, request_lo; /* the client's request key */
    bool renamed;                    /* MUTANT_DUPLICATE_LABEL: sends a different label */
    unsigned finishing;              /* commits and aborts in flight */
    struct sim_load *prev, *next;
};

struct sim_clients {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    struct sim_check *check;
    struct sim_history *history;
    uint32_t count;
    uint32_t in_flight;
    struct sim_load *loads;
};

#endif
