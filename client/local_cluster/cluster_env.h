/* SPDX-License-Identifier: Apache-2.0 */
/* Which TIDEGATE_ variables reach the nodes of a local cluster. A variable overrides a node's file,
 * so one that was exported for another purpose could give all nodes the same directory or port. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_ENV_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_ENV_H

#include "client/local_cluster/cluster_dir.h"

/* Returns the node's environment. Unless its export_folders are set, it allows "exports" in the cluster's
 * directory, and creates that. The caller frees the array, but not its strings. */
char **cluster_env_for(const struct cluster *cluster, const struct cluster_node *node);

#endif
