/* SPDX-License-Identifier: Apache-2.0 */
/* Adds a participant to a local cluster. */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_GROW_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_GROW_H

#include "client/local_cluster/cluster_dir.h"
#include "common/base/buf.h"

/* Creates a participant from the last one's configuration plus `options` ("key=value"), starts it
 * and waits until it is ready. Errors: TG_NOT_FOUND (no cluster), TG_LIMIT, TG_EXISTS (port in
 * use). If startup fails, the node is stopped and `log` receives the end of its log. */
int cluster_grow(const char *dir, const struct string_list *options, struct cluster_node *node,
                 struct buf *log, struct tg_errmsg *msg);

#endif
