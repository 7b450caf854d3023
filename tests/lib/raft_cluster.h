/* SPDX-License-Identifier: Apache-2.0 */
/* Three coordinators' consensus in one loop: real links on loopback, real disks below a directory of
 * their own. Each function ends the test if it fails. */
#ifndef TG_TESTS_LIB_RAFT_CLUSTER_H
#define TG_TESTS_LIB_RAFT_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/net/loop.h"
#include "coordinator/consensus/raft_node.h"
#include "tests/lib/test_dir.h"

enum { RAFT_CLUSTER_NODES = 3 };

struct raft_cluster_node {
    struct raft_node *raft;
    bool closed;
    bool leads;
    unsigned gained, lost, applied;
    enum consensus_clock clock; /* what the others say of it */
    uint64_t unfit;             /* a server that it would not let lead */
    char dir[TEST_PATH_SIZE];
};

struct raft_cluster {
    struct loop *loop;
    struct raft_node_options options; /* all but id and dir */
    struct raft_cluster_node nodes[RAFT_CLUSTER_NODES];
    struct test_dir root;
    unsigned done, succeeded, unknown, refused;
    char words[256]; /* of the end */
    _Atomic(const char *)
        fatal; /* those, once a node wanted to end the process; it may be in a pool */
};

/* All are started. snapshot_bytes: of log between snapshots. */
void raft_cluster_open(struct raft_cluster *cluster, uint64_t snapshot_bytes);
void raft_cluster_close(struct raft_cluster *cluster);
/* The i-th, from 0, from what its directory holds; what raft_node_open or _start returned. */
int raft_cluster_node_open(struct raft_cluster *cluster, unsigned i, struct tg_errmsg *msg);
void raft_cluster_node_close(struct raft_cluster *cluster, unsigned i);
void raft_cluster_node_wipe(struct raft_cluster_node *node);

/* Turns the loop until condition(cluster, argument) or 20 s are over; returns the former. */
bool raft_cluster_wait(struct raft_cluster *cluster,
                       bool (*condition)(struct raft_cluster *, unsigned), unsigned argument);
/* NULL: nobody leads. */
struct raft_cluster_node *raft_cluster_leader(struct raft_cluster *cluster);
/* Conditions: somebody leads; so many proposals are done. */
bool raft_cluster_has_leader(struct raft_cluster *cluster, unsigned unused);
bool raft_cluster_are_done(struct raft_cluster *cluster, unsigned count);

/* Proposes the command with that number to the node. */
void raft_cluster_propose(struct raft_cluster *cluster, struct raft_cluster_node *node,
                          unsigned number);
/* Proposes count commands to the leader, a few at a time, and waits for all. */
void raft_cluster_propose_many(struct raft_cluster *cluster, unsigned first, unsigned count);

#endif
