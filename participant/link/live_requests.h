/* SPDX-License-Identifier: Apache-2.0 */
/* Registry of the loads running on this node, by request id. Heartbeats report them to the leader
 * (docs/internals/transactions.md, rule 7: begin is idempotent), whose response names those to
 * stop. Thread-safe. */
#ifndef TG_PARTICIPANT_LINK_LIVE_REQUESTS_H
#define TG_PARTICIPANT_LINK_LIVE_REQUESTS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

struct live_requests;

/* Owned by the load; must stay valid until live_requests_end(). */
struct live_request {
    uint64_t id;
    atomic_bool stopped; /* the transaction has ended or the node is shutting down */
    /* Optional. Called once when stopped is set, on any thread, with the registry locked. Must not
     * block. */
    void (*on_stop)(struct live_request *request);
    void *data;
    struct live_request *next, *prev; /* private */
};

struct live_requests *live_requests_open(void);
void live_requests_close(struct live_requests *requests);
/* Assigns the next id and registers the request. Call before sending anything under that id. Fails
 * with TG_LIMIT above HEARTBEAT_LIVE_MAX and TG_CLOSED after live_requests_stop_all(). */
int live_requests_begin(struct live_requests *requests, struct live_request *request);
void live_requests_end(struct live_requests *requests, struct live_request *request);
void live_requests_stop(struct live_requests *requests, uint64_t id);
/* Stops all requests and rejects new ones. */
void live_requests_stop_all(struct live_requests *requests);
/* Atomically snapshots the highest id assigned and the live ids. The caller frees *ids. Returns 0
 * or TG_NOMEM. */
int live_requests_list(struct live_requests *requests, uint64_t *high, uint64_t **ids,
                       uint32_t *count);

#endif
