/* SPDX-License-Identifier: Apache-2.0 */
/* A process that runs a participant's core (participant/process/core.h) on fibers, over a simulated disk. */
#ifndef TG_TESTS_SIM_SIM_PARTICIPANT_H
#define TG_TESTS_SIM_SIM_PARTICIPANT_H

#include <stdbool.h>
#include <stdint.h>

#include "participant/process/core.h"
#include "participant/read/point_resolver.h"
#include "participant/sql/rebucketer.h"
#include "tests/sim/fiber.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_rpc.h"

struct sim_coordinator;

struct sim_participant {
    struct sim_net *net;
    node_id node;
    struct sim_participant *all; /* indexed by node id - 1 */
    struct sim_coordinator **coordinators;
    struct sim_disk *disk;
    struct fiber_process process;
    struct sim_clock clock;
    struct store_identity identity; /* when it last joined; for MUTANT_WIPES_SILENTLY */
    bool rejoins;                   /* start with --rejoin */
    bool auto_restart;              /* restart automatically after an exit */
    bool has_rot;                   /* corruption was injected into its disk */
    rowset_id unsealed;             /* the last one of which it refuses all writes */
    /* When clean was last entitled to overlook its pins: it died, a leader considered it dead, or a
     * deposed leader lowered its read epoch. */
    uint64_t pins_lost_us;
    void (*died)(void *data, unsigned i);
    void *data;
    /* ---- per incarnation ---- */
    bool up;        /* the core is open */
    uint64_t epoch; /* 0: not registered yet */
    struct participant_options options;
    struct memory_budget memory;
    struct participant_core core;
    struct rebucketer rebucketer;
    struct point_resolver *resolver;
    uint64_t read_epoch;          /* of the last heartbeat response */
    struct rpc_request *requests; /* awaiting a response */
};

void sim_participant_init(struct sim_participant *participant, struct sim_net *net, node_id node,
                          struct sim_participant *all, struct sim_coordinator **coordinators);
void sim_participant_close(struct sim_participant *participant);
/* Writes and returns a participant's RPC address. */
const char *sim_participant_address(const struct sim_participant *participant,
                                    char address[ADDRESS_BYTES]);
/* For reads that run on it. */
struct table_reader_context sim_participant_reader(struct sim_participant *participant);
/* Checks the compaction statistics and adds them to the result. Call when an incarnation ends. */
void sim_participant_collect_stats(struct sim_participant *participant);
/* Starts a new incarnation, which opens its store and registers. */
void sim_participant_start(struct sim_participant *participant);
/* Kills the process and applies `loss` to its unsynced writes. */
void sim_participant_crash(struct sim_participant *participant, enum sim_disk_loss loss);
/* Kills the process and deletes its data. */
void sim_participant_wipe(struct sim_participant *participant);
/* Kills the process. It keeps its data but restarts with --rejoin, so the data must be verified. */
void sim_participant_force_rejoin(struct sim_participant *participant);
/* Has the leader, if any, begin to move a replica of the tablet here. */
void sim_participant_assign(struct sim_participant *participant, tablet_id tablet);

#endif
