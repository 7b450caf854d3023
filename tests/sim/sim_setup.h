/* SPDX-License-Identifier: Apache-2.0 */
/* Control traffic of a simulated cluster: startup, DDL and admin commands. */
#ifndef TG_TESTS_SIM_SIM_SETUP_H
#define TG_TESTS_SIM_SIM_SETUP_H

#include <stdbool.h>

#include "common/proto/msg_query.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_content.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

#define SIM_P0_KEYS "(0,1,3,4,6,7,9,10,12,13,15,16,18,19,21,22,24,25,27,28,30,31,33,34)"
#define SIM_P1_KEYS "(2,5,8,11,14,17,20,23,26,29,32,35)"

struct sim_setup {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    bool done; /* the current statement has completed */
    int err;
};

void sim_setup_init(struct sim_setup *setup, struct sim_net *net,
                    struct sim_coordinator **coordinators, struct sim_participant *participants);
/* Starts the participants and runs the world until they are registered and the tables exist. */
bool sim_setup_prepare(struct sim_setup *setup);
/* Whether t0 has the partitions p0 and p1. The latter is dropped and added again. */
bool sim_setup_has_partitions(const struct sim_net *net);
/* Content without rows, for a load into table `number`. */
struct sim_content sim_setup_content(const struct sim_net *net, unsigned number);
/* Appends the CREATE TABLE statement for table `number`. */
void sim_setup_create_text(const struct sim_net *net, unsigned number, struct buf *text);
/* Sends a statement to the leader. Takes ownership of `text`. */
void sim_setup_statement(struct sim_net *net, struct sim_coordinator **coordinators,
                         struct buf *text, sim_call_done *done, void *data);
/* Calls a route of table t<number>. Takes ownership of `parameters`, an HTTP query string. */
void sim_setup_table_query(struct sim_net *net, struct sim_coordinator **coordinators,
                           enum query_kind kind, unsigned number, struct buf *parameters,
                           sim_call_done *done, void *data);
/* `tidegate declare-lost db t<number>`. */
void sim_setup_declare_lost(struct sim_net *net, struct sim_coordinator **coordinators,
                            unsigned number, bool force, sim_call_done *done, void *data);
/* Queries a label's state. The response is a msg_query_reply. */
void sim_setup_load_state(struct sim_net *net, struct sim_coordinator **coordinators,
                          const char *label, sim_call_done *done, void *data);

#endif
