/* SPDX-License-Identifier: Apache-2.0 */
/* Simulated reads (latest, by version, as of a time, savepoint, change feed) and DDL. A read gets its
 * read point from a coordinator and pins it, then pages through each tablet, changing replicas at random
 * and on errors. Some reads stall between these steps for long enough that clean overtakes them.
 * With read leases, reads of the past are repeated quickly enough to find their point in the cache. */
#ifndef TG_TESTS_SIM_SIM_READER_H
#define TG_TESTS_SIM_SIM_READER_H

#include "tests/sim/sim_check.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

struct sim_readers;

struct sim_readers *sim_readers_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                     struct sim_participant *participants, struct sim_check *check);
void sim_readers_close(struct sim_readers *readers);
/* Starts a random read. */
void sim_readers_read(struct sim_readers *readers);
/* Truncates a random table, or drops and recreates the last one; or does that to a partition. */
void sim_readers_statement(struct sim_readers *readers);
/* Adds, widens or drops the extra column of a random table. */
void sim_readers_alter(struct sim_readers *readers);
/* Reads every replica. If `strict`, every version is read, every retained one must succeed and the change feeds are drained;
 * otherwise the reads only serve to detect corruption. */
void sim_readers_finish(struct sim_readers *readers, bool strict);
uint32_t sim_readers_in_flight(struct sim_readers *readers);

#endif
