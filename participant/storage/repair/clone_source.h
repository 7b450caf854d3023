/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the clone requests of other replicas on a thread pool, because reads may block on the disk. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_SOURCE_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_SOURCE_H

#include "common/base/clock.h"
#include "common/proto/msg_clone.h"
#include "participant/storage/store/store.h"
#include "participant/storage/tablet/tablet_set.h"

enum {
    CLONE_SOURCE_THREADS = 2,
    CLONE_SOURCE_QUEUE_MAX = 1024,
    CLONE_LEASES_MAX = 1024, /* one for each cloner thread of every other participant */
    CLONE_LEASE_MS = 30000,  /* since the last request */
    CLONE_LINGER_MS =
        2000 /* once the requester has caught up, so that its next round needs no snapshot */
};

struct clone_source;

/* Called on a worker thread, or synchronously if the request is rejected. The callee may take
 * ownership of the buffers, which are empty on error. */
typedef void clone_source_done(void *data, int err, struct buf *header, struct buf *payload);

struct clone_source *clone_source_open(struct store *store, struct tablet_set *tablets,
                                       struct clock *clock);
/* Limits what it sends as in throttle_yield_to_loads. Call it before the first request. */
void clone_source_yield_to_loads(struct clone_source *source);
/* Fails queued requests with TG_CLOSED and joins the threads. Accepts NULL. */
void clone_source_close(struct clone_source *source);
/* Decodes and queues a request without blocking. `node` is the local node id; a request addressed
 * to another node fails with TG_FENCED. */
void clone_source_serve(struct clone_source *source, node_id node, uint16_t type,
                        struct slice header, clone_source_done *done, void *data);

#endif
