/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates libraft on an in-memory raft_io, with a state machine that records applied entries.
 * Partitions, message loss, crashes and snapshots derive from a seed. */
#ifndef TG_TESTS_SIM_RAFT_SIM_H
#define TG_TESTS_SIM_RAFT_SIM_H

#include <stdbool.h>
#include <stdint.h>

struct raft_sim_options {
    uint64_t seed;
    unsigned servers;
    uint64_t span_us; /* fault injection phase; a convergence phase follows */
    bool snapshots;
    bool crashes;
    bool faults;    /* disk faults, each followed by a restart */
    bool changes;   /* role changes; requires five servers */
    bool unguarded; /* run without raft_guard, to show that it is needed */
};

struct raft_sim_result {
    uint64_t trace;
    uint64_t acknowledged, unknown, refused;
    uint64_t applied; /* length of the agreed sequence */
    uint64_t snapshots, installs, crashes, elections, faults, changes;
    char failure[256]; /* empty on success */
};

void raft_sim_run(const struct raft_sim_options *options, struct raft_sim_result *result);

#endif
