/* SPDX-License-Identifier: Apache-2.0 */
/* The timing of GET /api/ready and of the drain after SIGTERM. Does no I/O; times are monotonic. */
#ifndef TG_COMMON_BASE_READINESS_H
#define TG_COMMON_BASE_READINESS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

/* Longer than an election or the repair of a missed write, which would otherwise take nodes out of
 * a load balancer, often all at once. */
enum { READINESS_GRACE_MS = 10000 };

/* A node is ready from the first check that passes until grace_ms after the last such check.
 * Set grace_ms and zero the rest. */
struct readiness {
    uint64_t grace_ms;
    bool was_ready;
    uint64_t passed_ms, checked_ms;
    struct tg_errmsg reason; /* of the last check; "" if it passed */
};

/* `reason` is copied, and is "" if the check passed. */
void readiness_record(struct readiness *readiness, const char *reason, uint64_t now_ms);
/* Returns NULL if the node is ready, or else the reason: `unchecked` if no check is recent. */
const char *readiness_reason(const struct readiness *readiness, const char *unchecked,
                             uint64_t now_ms);

enum {
    DRAIN_QUIET_MS = 1000, /* without a request, after which none is taken to be on its way */
    DRAIN_ACCEPT_MS = 5000 /* the time that clients have to turn to other nodes */
};

struct drain {
    uint64_t period_ms;
    uint64_t began_ms;
    /* When a client last sent a request or was told that the node is ready; 0 if none has. */
    uint64_t used_ms;
    bool is_busy; /* a request is running, or the cluster needs the node */
    /* It is a single node without an open transaction. A request on its way is then the first of its
     * client, and has no other node to go to, so a wait would only make a later one fail instead. */
    bool is_alone;
};

enum drain_step {
    DRAIN_SERVE,  /* keep serving */
    DRAIN_REFUSE, /* close the ports: clients keep coming, and their requests might not finish */
    DRAIN_DONE,
    DRAIN_EXPIRED /* stop although the node is busy */
};

/* Each request that arrives within DRAIN_ACCEPT_MS gets the whole period, so a drain lasts at most
 * their sum. */
enum drain_step drain_decide(const struct drain *drain, uint64_t now_ms);

#endif
