/* SPDX-License-Identifier: Apache-2.0 */
/* A real coordinator (Raft, state machine and core) on a simulated network and disk. */
#ifndef TG_TESTS_SIM_SIM_COORDINATOR_H
#define TG_TESTS_SIM_SIM_COORDINATOR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_status.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/machine/state/state.h"
#include "coordinator/serve/rpc/dispatch.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

struct sim_coordinator;

struct sim_coordinator *sim_coordinator_open(struct sim_net *net, unsigned i,
                                             struct sim_coordinator **all,
                                             struct sim_participant *participants);
void sim_coordinator_close(struct sim_coordinator *coordinator); /* it must be down */
/* Starts from its disk. Requires sim_coordinator_is_down(), which becomes true shortly after a
 * crash. */
void sim_coordinator_boot(struct sim_coordinator *coordinator);
/* In-flight requests get no response. */
void sim_coordinator_crash(struct sim_coordinator *coordinator);
bool sim_coordinator_is_up(const struct sim_coordinator *coordinator);
bool sim_coordinator_is_down(const struct sim_coordinator *coordinator);
/* Runs pending work. Call after each Raft event. */
void sim_coordinator_turn(struct sim_coordinator *coordinator);

bool sim_coordinator_is_leader(const struct sim_coordinator *coordinator);
/* Whether it granted the lease and has been the leader ever since. */
bool sim_coordinator_granted(const struct sim_coordinator *coordinator, struct read_lease lease);
uint64_t sim_coordinator_applied(const struct sim_coordinator *coordinator);
/* NULL while it is down. */
const struct state *sim_coordinator_state(const struct sim_coordinator *coordinator);
/* Its index in the network. */
int sim_coordinator_node(const struct sim_coordinator *coordinator);
/* The addresses of coordinator i. */
void sim_coordinator_info(unsigned i, struct coordinator_info *info);
/* Proposes an admin command without reporting the result. */
void sim_coordinator_admin(struct sim_coordinator *coordinator, const struct command *command);
/* Transfers leadership. */
void sim_coordinator_transfer(struct sim_coordinator *coordinator);
/* The running coordinator with the highest applied index, or NULL. */
struct sim_coordinator *sim_coordinator_newest(struct sim_coordinator **coordinators);
/* If it leads, pauses it just before it learns the result of a round of confirmation. It may be replaced
 * in the meantime, and does not notice that for a while after it resumes. */
void sim_coordinator_pause(struct sim_coordinator *coordinator);
/* Stops the process until that time, if it is up. */
void sim_coordinator_suspend(struct sim_coordinator *coordinator, uint64_t until_us);
/* The leader with the highest term, or NULL. */
struct sim_coordinator *sim_coordinator_leader(struct sim_coordinator **coordinators);
/* Valid while it is up. */
struct dispatch *sim_coordinator_dispatch(struct sim_coordinator *coordinator);
/* Steps the wall clock. */
void sim_coordinator_jump_clock(struct sim_coordinator *coordinator, int64_t us);
/* Sets a callback that runs after each applied batch. */
void sim_coordinator_on_applied(struct sim_coordinator *coordinator,
                                void (*applied)(void *data, unsigned i), void *data);

/* Dispatches a request as the RPC server would. */
void sim_coordinator_call(struct sim_coordinator *coordinator, uint16_t type, struct slice header,
                          dispatch_done *done, void *data);

#endif
