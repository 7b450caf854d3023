/* SPDX-License-Identifier: Apache-2.0 */
/* Adds and drops coordinators of a local cluster. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_MEMBERS_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_MEMBERS_H

#include "client/local_cluster/cluster_dir.h"

enum { CLUSTER_MEMBER_MS = 120000 /* timeout of a membership change */ };

/* Creates and starts a coordinator with the next id and the existing options, and waits until it is
 * a voter. *node points into the cluster's list. Its directory is kept after a failure. */
int cluster_members_add(struct cluster *cluster, struct cluster_node **node, struct tg_errmsg *msg);
/* Drops the coordinator, stops it if it is running, and removes it from the list. Keeps its
 * directory. */
int cluster_members_drop(struct cluster *cluster, struct cluster_node *node, struct tg_errmsg *msg);

#endif
