/* SPDX-License-Identifier: Apache-2.0 */
/* One participant more for a local cluster. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_GROW_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_GROW_H

#include "client/local_cluster/cluster_dir.h"
#include "common/base/buf.h"

/* Lays out the next participant, with the configuration of the one before it and the "key=value"
 * lines of options, starts it and waits until it serves; *node says what came of it. TG_NOT_FOUND
 * (no cluster in dir), TG_LIMIT, TG_EXISTS (a port is in use), and what starting fails with: then
 * log has the end of its log, and it was stopped again; its folder stays. */
int cluster_grow(const char *dir, const struct string_list *options, struct cluster_node *node,
                 struct buf *log, struct tg_errmsg *msg);

#endif
