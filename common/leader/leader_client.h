/* SPDX-License-Identifier: Apache-2.0 */
/* Sends requests to the coordinator leader and retries them across leader changes. Requests must be
 * idempotent (see the request keys in docs/internals/transactions.md).
 *
 * A participant discovers the leader by probing the coordinators. A coordinator supplies hooks that
 * name the leader and bypass the network when it is the leader itself.
 *
 * All functions and callbacks run on the event loop, or while it is not running. */
#ifndef TG_COMMON_LEADER_LEADER_CLIENT_H
#define TG_COMMON_LEADER_LEADER_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/net/loop.h"
#include "common/rpc/rpc.h"
#include "common/types/ids.h"

enum { LEADER_CALLS_MAX = 65536, LEADER_ATTEMPT_MS = 5000 };

#define LEADER_CUT_OFF "this node is cut off from the coordinator leader; use another node"

struct leader_client;

typedef void leader_dispatch_done(void *attempt, int err, const struct tg_errmsg *msg,
                                  struct slice header);

struct leader_hooks {
    /* Returns the leader's RPC address, "" if this node is the leader, or NULL if none is known. */
    const char *(*leader)(void *data);
    /* Handles a request in this process. Must call done exactly once, even if leadership is lost:
     * local attempts have no timeout. */
    void (*dispatch)(void *data, uint16_t type, struct slice header, leader_dispatch_done *done,
                     void *attempt);
    void *data;
    const bool *is_cut_off; /* optional; see leader_client_is_cut_off */
};

/* addresses is a comma-separated list of coordinator RPC addresses. Returns TG_INVALID or
 * TG_LIMIT on failure. */
int leader_client_open(struct loop *loop, const char *addresses, const char *secret,
                       struct leader_client **client, struct tg_errmsg *msg);
/* Opens a client inside a coordinator. Copies hooks. */
struct leader_client *leader_client_open_local(struct loop *loop, const struct leader_hooks *hooks,
                                               const char *secret);
/* Completes all pending and future calls with TG_CANCELED. */
void leader_client_shutdown(struct leader_client *client);
/* Shuts down and frees the client. Accepts NULL. */
void leader_client_close(struct leader_client *client);

/* Adds coordinators. Known ones that are not listed are kept until their slot is needed. Returns
 * true if any address was new. */
bool leader_client_learn(struct leader_client *client, const char (*addresses)[ADDRESS_BYTES],
                         uint32_t count);

/* Tells the coordinators which cluster this node belongs to ("" for none), so that empty ones do
 * not form another. If `exclusive`, the coordinators of other clusters are ignored. */
void leader_client_set_cluster(struct leader_client *client, const char *uuid, bool exclusive);

/* Whether this node has for some seconds failed to reach a leader that other nodes reach. Calls then
 * end as if they had timed out, so that clients can turn to another node. */
bool leader_client_is_cut_off(const struct leader_client *client);
/* Whether the leader has responded within the last second. */
bool leader_client_reaches_leader(const struct leader_client *client);
/* Call repeatedly while another participant reaches the leader, or none responds. A node that reaches no
 * coordinator could not otherwise tell a fault of its links from an outage of the coordinators. */
void leader_client_suspect_own_links(struct leader_client *client);
/* Likewise, while no participant outside this node's failure domain responds. A minority of the coordinators
 * may then be cut off together with this node. */
void leader_client_suspect_own_domain(struct leader_client *client);

/* Sends a request to the leader, retrying for up to timeout_ms. Takes ownership of header. attempt_ms
 * bounds each attempt (0: LEADER_ATTEMPT_MS) and must exceed any wait that the request asks for.
 *
 * done is called exactly once, with the leader's response or:
 *   TG_UNREACHABLE      timed out; the request was not applied
 *   TG_BUSY, TG_NOMEM   too many calls, or header is incomplete; the request was not sent
 *   TG_UNKNOWN_OUTCOME  timed out; the request may have been applied
 *   TG_CANCELED         shut down; the request may have been applied
 * It runs before this function returns only if the dispatch hook completes synchronously. */
void leader_client_call(struct leader_client *client, uint16_t type, struct buf *header,
                        uint64_t timeout_ms, uint64_t attempt_ms, rpc_done *done, void *data);

/* For read-only requests that a follower may be able to serve. Tries each coordinator once, leader
 * first; if none can serve the request, continues as leader_client_call(). */
void leader_client_call_any(struct leader_client *client, uint16_t type, struct buf *header,
                            uint64_t timeout_ms, rpc_done *done, void *data);

#endif
