/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the other coordinators with MSG_STATUS and records their status. Loop thread only. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_PEER_WATCH_H
#define TG_COORDINATOR_LEADER_HEALTH_PEER_WATCH_H

#include "common/base/clock.h"
#include "coordinator/leader/health/peer_status.h"
#include "coordinator/leader/link/network.h"

#define OTHER_CLUSTER_HINT "\"see 'All coordinators lost' in docs/operate/runbook.md\""

/* Set the fields before `table` and zero the rest. It must outlive the network's calls. */
struct peer_watch {
    struct network *network;
    struct clock *clock;
    uint64_t self;
    uint64_t bootstrap_id;     /* see struct member_list */
    struct msg_status message; /* to send; the owner keeps it up to date */
    /* Called after each response from this cluster has been recorded. */
    void (*on_update)(void *data, const struct msg_status_reply *status);
    void *data;

    struct peer_table table;
    uint64_t due_ms;      /* of the next poll */
    struct peer_request { /* at most one is in flight per peer */
        struct peer_watch *watch;
        uint64_t id; /* 0: free */
        uint64_t sent_us;
    } requests[PEER_TABLE_MAX];
};

/* Replaces the set of peers. The next tick polls them. */
void peer_watch_set(struct peer_watch *watch, const struct coordinator_infos *infos);
/* Whether the sender of the status serves another cluster. */
bool peer_watch_is_other_cluster(const struct peer_watch *watch,
                                 const struct msg_status_reply *status);
/* Polls the peers every PEER_POLL_MS. */
void peer_watch_tick(struct peer_watch *watch);

#endif
