/* SPDX-License-Identifier: Apache-2.0 */
/* Three Raft nodes on one loop, with real sockets and files. Every function fails the test on error.
 *
 * Election timeouts are disabled except in raft_cluster_elect, so leadership changes only when the
 * test asks for it, however slow the machine is. */
#ifndef TG_TESTS_LIB_RAFT_CLUSTER_H
#define TG_TESTS_LIB_RAFT_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/net/loop.h"
#include "coordinator/consensus/raft_node.h"
#include "tests/lib/test_dir.h"

enum { RAFT_CLUSTER_NODES = 3 };

struct raft_cluster_node {
    struct raft_cluster *cluster;
    struct raft_node *raft;
    bool closed;
    bool leads;
    unsigned gained, lost, applied;
    enum consensus_clock clock; /* returned by the clock_state callback */
    uint64_t unfit;             /* a peer that this node considers unhealthy */
    char dir[TEST_PATH_SIZE];
};

struct raft_cluster {
    struct loop *loop;
    struct raft_node_options options; /* all but id and dir */
    struct raft_cluster_node nodes[RAFT_CLUSTER_NODES];
    struct test_dir root;
    unsigned done, succeeded, unknown, refused;
    bool expect_fatal; /* a fatal error does not fail the test */
    char fatal_reason[256];
    _Atomic(const char *) fatal; /* set to fatal_reason, possibly by a pool thread */
};

/* Starts all nodes. There is no leader yet. */
void raft_cluster_open(struct raft_cluster *cluster, uint64_t snapshot_bytes);
void raft_cluster_close(struct raft_cluster *cluster);
/* Starts node i (0-based) from its directory. Returns the error of raft_node_open or _start. */
int raft_cluster_node_open(struct raft_cluster *cluster, unsigned i, struct tg_errmsg *msg);
void raft_cluster_node_close(struct raft_cluster *cluster, unsigned i);
void raft_cluster_node_wipe(struct raft_cluster_node *node);

/* Runs one loop iteration. Fails after the deadline or if a node reports a fatal error. */
void raft_cluster_step(struct raft_cluster *cluster, uint64_t deadline_ms, const char *awaited);
uint64_t raft_cluster_deadline(void);
#define raft_cluster_wait(cluster, condition)                           \
    for (uint64_t deadline_ms = raft_cluster_deadline(); !(condition);) \
    raft_cluster_step(cluster, deadline_ms, #condition)

/* Holds elections until all running nodes follow one leader and are in sync. Returns its index. */
unsigned raft_cluster_elect(struct raft_cluster *cluster);
/* Sets the election timeout of the running nodes. */
void raft_cluster_set_election_timeout(struct raft_cluster *cluster, unsigned ms);
/* Returns NULL if there is no leader. */
struct raft_cluster_node *raft_cluster_leader(struct raft_cluster *cluster);
struct raft_node_stats raft_cluster_stats(struct raft_cluster *cluster, unsigned i);
/* True if every running node has stored and applied the leader's whole log. */
bool raft_cluster_in_sync(struct raft_cluster *cluster);

/* Proposes creating database db_NUMBER. */
void raft_cluster_propose(struct raft_cluster *cluster, struct raft_cluster_node *node,
                          unsigned number);
/* Proposes count new commands to the leader, a few at a time, and waits until all have succeeded. */
void raft_cluster_commit(struct raft_cluster *cluster, unsigned count);

#endif
