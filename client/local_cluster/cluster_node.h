/* SPDX-License-Identifier: Apache-2.0 */
/* Process control for the nodes of a local cluster. Process ids can be reused, so a process is
 * signalled only if its executable and configuration file match the node. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_NODE_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_NODE_H

#include "client/local_cluster/cluster_dir.h"
#include "common/base/buf.h"

enum {
    CLUSTER_STOP_MS = 45000, /* after SIGTERM, before SIGKILL; outlasts the default drain */
    CLUSTER_KILL_MS = 30000, /* after SIGKILL */
    CLUSTER_LOG_TAIL_BYTES = 3000
};

/* Starts the server from this executable's directory in a new session, with output to the node's
 * log. Records the id in node->pid and DIR/NODE/pid. flag is "--bootstrap", "--rejoin" or NULL.
 * Errors: TG_NOT_FOUND (no executable), TG_IO. */
int cluster_node_start(const struct cluster *cluster, struct cluster_node *node, const char *flag,
                       struct tg_errmsg *msg);
/* The same with any flags. In the foreground, the output goes to this process's stderr, no file is
 * written, and the server is killed when the calling thread ends. */
int cluster_node_start_with(const struct cluster *cluster, struct cluster_node *node,
                            const struct string_list *flags, struct tg_errmsg *msg);
/* Whether node->pid is a live process of this node. An exiting process keeps its data directory
 * lock and its ports until the kernel has torn it down, so this waits for it (up to
 * CLUSTER_KILL_MS): once it returns false, the node can be started. */
bool cluster_node_is_running(const struct cluster *cluster, const struct cluster_node *node);
/* Sends SIGTERM, then SIGKILL after CLUSTER_STOP_MS (setting *killed), and clears the pid. Succeeds
 * if the node is not running; returns TG_IO if it does not exit. */
int cluster_node_stop(const struct cluster *cluster, struct cluster_node *node, bool *killed,
                      struct tg_errmsg *msg);
/* Sends SIGKILL and waits for the exit. Returns TG_NOT_FOUND if the node is not running. */
int cluster_node_kill(const struct cluster *cluster, struct cluster_node *node,
                      struct tg_errmsg *msg);
/* Appends the last lines of its log. */
void cluster_node_log_tail(const struct cluster *cluster, const struct cluster_node *node,
                           struct buf *out);

#endif
