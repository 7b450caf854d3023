/* SPDX-License-Identifier: Apache-2.0 */
/* A participant's real store, readers, compactor, garbage collector, cloner and scrubber, running on fibers over a
 * simulated disk. The simulation replaces the event loop: RPCs, registration and heartbeats. */
#ifndef TG_TESTS_SIM_SIM_PARTICIPANT_H
#define TG_TESTS_SIM_SIM_PARTICIPANT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_register.h"
#include "participant/compact/compactor.h"
#include "participant/index/indexer.h"
#include "participant/read/read_pins.h"
#include "participant/read/tablet_reader.h"
#include "participant/repair/clone_source.h"
#include "participant/repair/cloner.h"
#include "participant/repair/gc.h"
#include "participant/repair/scrubber.h"
#include "participant/store/store.h"
#include "participant/tablet/tablet_set.h"
#include "tests/sim/fiber.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_rpc.h"

enum { SIM_LIVE_MAX = 256 };

struct sim_participant {
    struct sim_net *net;
    node_id node;
    struct sim_participant *all; /* indexed by node id - 1 */
    struct sim_disk *disk;
    struct fiber_process process;
    struct sim_clock clock;
    unsigned uuid_generation;           /* number of identities generated after wipes */
    struct store_identity old_identity; /* for MUTANT_WIPES_SILENTLY */
    bool rejoins;                       /* register with --rejoin */
    bool auto_restart;                  /* restart automatically after an exit */
    bool has_rot;                       /* corruption was injected into its disk */
    /* When clean was last entitled to overlook its pins: it died, a leader considered it dead, or a
     * deposed leader lowered its read epoch. */
    uint64_t pins_lost_us;
    void (*joined)(void *data, unsigned i);
    void (*opened)(void *data, unsigned i);
    void *data;
    /* ---- per incarnation ---- */
    bool up;        /* the store is open and the threads run */
    uint64_t epoch; /* 0: not registered yet */
    struct store_identity identity;
    bool replaying; /* completing the previous incarnation's registration */
    struct store *store;
    struct tablet_set *tablets;
    struct corruption_list corruption;
    struct gc *gc;
    struct cloner *cloner;
    struct clone_source *source;
    struct scrubber *scrubber;
    struct compactor *compactor;
    struct indexer *indexer;
    struct tablet_reader_pool *readers;
    struct read_pins pins;
    struct rebucket_order offer; /* of the last heartbeat response; see sim_client.c */
    bool compacts;
    struct clone_calls calls;
    txn_id staged_after;
    tablet_id tablets_after;
    struct sim_request *requests; /* awaiting a response */
    uint64_t next_request;
    uint64_t live[SIM_LIVE_MAX]; /* request ids of loads in flight */
    uint32_t live_count;
};

void sim_participant_init(struct sim_participant *participant, struct sim_net *net, node_id node,
                          struct sim_participant *all);
void sim_participant_close(struct sim_participant *participant);
/* Checks the compaction statistics and adds them to the result. Call when an incarnation ends. */
void sim_participant_collect_stats(struct sim_participant *participant);
/* Starts a new incarnation and calls `opened` once the store is open. */
void sim_participant_start(struct sim_participant *participant);
/* Kills the process and applies `loss` to its unsynced writes. */
void sim_participant_crash(struct sim_participant *participant, enum sim_disk_loss loss);
/* Kills the process and deletes its data. */
void sim_participant_wipe(struct sim_participant *participant);
/* Kills the process. It keeps its data but restarts with --rejoin, so the data must be verified. */
void sim_participant_force_rejoin(struct sim_participant *participant);
/* Runs `work` on a new fiber, unless the process dies first. */
void sim_participant_spawn(struct sim_participant *participant,
                           void (*work)(struct sim_participant *participant, void *data),
                           void *data);

/* ---- registration; mirrors participant/link/registration.c; call from a fiber ---- */
void sim_participant_make_nonce(struct sim_participant *participant);
/* Returns true if the node has joined, false if it must register again. */
bool sim_participant_accept(struct sim_participant *participant,
                            const struct msg_register_reply *reply);
void sim_participant_fill_register(const struct sim_participant *participant,
                                   struct msg_register *message);
void sim_participant_fill_heartbeat(struct sim_participant *participant,
                                    struct msg_heartbeat *message);
/* Takes ownership of the reply. */
void sim_participant_heartbeat_response(struct sim_participant *participant,
                                        struct msg_heartbeat_reply *reply);

/* Registers a load and returns its request id, or 0 if the participant cannot accept one. */
uint64_t sim_participant_begin_load(struct sim_participant *participant);
void sim_participant_end_load(struct sim_participant *participant, uint64_t request);

#endif
