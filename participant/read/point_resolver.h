/* SPDX-License-Identifier: Apache-2.0 */
/* Gets read points from the coordinators, with as few requests as the guarantees allow.
 *
 * Points of the past are reused under the leader's read lease (point_cache.h). A point of the latest version
 * is valid only for the reads that arrived before its request was sent. So a table has one such request in
 * flight, and the reads that arrive in the meantime share the next one. That is limited to tables without
 * partitions, whose points do not depend on the keys being read.
 *
 * Loop only, unless stated. */
#ifndef TG_PARTICIPANT_READ_POINT_RESOLVER_H
#define TG_PARTICIPANT_READ_POINT_RESOLVER_H

#include "common/leader/leader_client.h"
#include "participant/read/point_cache.h"

struct point_resolver;

struct resolved_point {
    struct msg_read_point_reply point;
    /* If set, the point is read-only, and point_cache_release(shared) replaces closing it. */
    struct cached_point *shared;
    size_t bytes; /* of memory; 0 if an earlier response has decoded it */
};

/* The callee owns the contents of `resolved`, which is an empty point after an error. */
typedef void point_done(void *data, int err, const struct tg_errmsg *msg,
                        const struct resolved_point *resolved);

/* Any thread. Borrows the loop and the client. */
struct point_resolver *point_resolver_open(struct loop *loop, struct leader_client *leader);
/* Any thread. Requests in flight still complete. */
void point_resolver_close(struct point_resolver *resolver);

/* Like point_cache_find. Finds nothing unless the request wants a lease. */
struct cached_point *point_resolver_find(struct point_resolver *resolver,
                                         const struct msg_read_point *request,
                                         struct msg_read_point_reply *point);
/* Calls done once, never from within this call. The point can be shared only if the request wants a lease,
 * or may_share is set. The request is not used after this returns. */
void point_resolver_ask(struct point_resolver *resolver, const struct msg_read_point *request,
                        bool may_share, point_done *done, void *data);
/* Sends MSG_READ_DATABASE. */
void point_resolver_ask_database(struct point_resolver *resolver,
                                 const struct msg_read_point *request, rpc_done *done, void *data);

#endif
