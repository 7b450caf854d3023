/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the nodes of a local cluster as children of this process, which may be PID 1. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_FOREGROUND_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_FOREGROUND_H

#include "client/local_cluster/cluster_dir.h"

struct cluster_foreground {
    struct string_list coordinator_flags, participant_flags;
    void (*ready)(void *data);    /* all nodes serve */
    void (*stopping)(void *data); /* a signal asked to stop */
    void *data;
};

/* Starts the nodes in order and waits. SIGINT or SIGTERM stops them in reverse order, and a second
 * one kills them. SIGHUP is passed on with TLS, and otherwise stops them too. If a node exits, the
 * others are stopped. No node runs on return, and the signals stay blocked. Call it before starting
 * threads.
 *
 * Returns 0 after a clean stop. Errors: TG_CLOSED (a node exited), TG_CANCELED (they were killed),
 * and those of cluster_node_start. */
int cluster_foreground_run(struct cluster *cluster, const struct cluster_foreground *options,
                           struct tg_errmsg *msg);

#endif
