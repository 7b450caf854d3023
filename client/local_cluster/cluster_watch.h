/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the status of a local cluster and waits for readiness. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_WATCH_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_WATCH_H

#include "client/local_cluster/cluster_dir.h"

enum { CLUSTER_REQUEST_MS = 1500, CLUSTER_WAIT_MS = 20000, CLUSTER_STEP_MS = 10 };

struct cluster_view {
    unsigned leader; /* 0 if unknown */
    bool lists_leader;
    struct {
        unsigned id;
        uint16_t http_port;
    } coordinators[CLUSTER_COORDINATORS_MAX];
    bool participant[CLUSTER_NODES_MAX + 1]; /* membership, by id */
    bool alive[CLUSTER_NODES_MAX + 1];       /* by participant id */
    bool responds[CLUSTER_NODES_MAX];        /* by index in cluster->nodes */
    uint64_t open, publishing, finished;     /* transactions */
    uint64_t replicas_behind;
};

/* Probes every running node and fetches the cluster status from a coordinator. */
void cluster_watch_poll(const struct cluster *cluster, struct cluster_view *view);
/* The node's id in the cluster, or 0 if the view does not list it. */
unsigned cluster_view_id(const struct cluster_view *view, const struct cluster_node *node);
/* Whether the node is known not to be a member. False if the view is incomplete. */
bool cluster_view_lacks(const struct cluster_view *view, const struct cluster_node *node);
/* Returns the leader's name, or NULL if it is unknown. */
const char *cluster_watch_leader(const struct cluster *cluster);
/* Whether a coordinator responds, or a participant passes its readiness probe. Needs no password. */
bool cluster_watch_serves(const struct cluster *cluster, const struct cluster_node *node);
/* Waits up to CLUSTER_WAIT_MS until one node, or all (only == NULL), is ready. Errors: TG_CLOSED (a
 * node exited), TG_REFUSED (it exited, possibly because it was dropped), TG_TIMEOUT. *culprit is
 * the index of that node, or -1. */
int cluster_watch_wait(const struct cluster *cluster, const struct cluster_node *only, int *culprit,
                       struct tg_errmsg *msg);

#endif
