/* SPDX-License-Identifier: Apache-2.0 */
/* What a participant knows of the speed of all participants, itself included: its own measurements, which
 * heartbeats carry to the leader, and the leader's verdicts. Pings have connections of their own, so that
 * they do not wait behind rows. */
#ifndef TG_PARTICIPANT_LINK_PEER_MONITOR_H
#define TG_PARTICIPANT_LINK_PEER_MONITOR_H

#include <pthread.h>

#include "common/base/clock.h"
#include "common/base/sync_watch.h"
#include "common/leader/leader_client.h"
#include "common/proto/msg_peer.h"
#include "common/rpc/rpc_pool.h"
#include "participant/link/peer_client.h"

enum { MONITOR_DELAYS = 15 };

struct peer_state {
    bool is_slow;          /* the leader's verdict */
    bool is_cut;           /* that verdict is SLOW_LINK_DOWN */
    bool is_unresponsive;  /* silent for a second, or its disk has stalled while others work */
    bool shares_domain;    /* it is in the zone of this node or, without zones, on its host */
    uint16_t domain;       /* as in struct participant_verdict */
    uint64_t queued_bytes; /* of all loads */
};

/* The fields are private. It must not move, and must outlive the responses to all writes. */
struct peer_monitor {
    struct loop *loop;
    struct clock *clock;
    struct peer_clients *clients;
    struct leader_client *leader;
    const struct sync_watch *syncs;
    struct rpc_pool pings;
    struct loop_timer *timer;
    struct latency_peak small_syncs, large_syncs;
    pthread_mutex_t lock; /* for the rest */
    node_id self;
    uint64_t ticks, tick_us, used_tick;
    uint64_t tick_delays_us[MONITOR_DELAYS], busy_us;
    struct disk_times disk;
    uint32_t count;
    struct monitored_peer {
        struct peer_monitor *monitor;
        struct participant_verdict verdict;
        struct peer_state state;
        struct disk_times disk;
        struct ping_times pings;
        struct latency_peak pause;
        bool is_padded; /* the last ping */
        uint64_t padded_us, padded_late_us;
        uint64_t written_us, late_us;
    } peers[NODES_MAX];
};

/* ---- On the loop ---- */

/* Borrows the pointers, except the secret. Errors as for rpc_pool_init. */
int peer_monitor_start(struct peer_monitor *monitor, struct loop *loop, struct clock *clock,
                       struct peer_clients *clients, struct leader_client *leader,
                       const struct sync_watch *syncs, const char *secret, struct tg_errmsg *msg);
/* Ends the pings. The other functions may still be called. */
void peer_monitor_stop(struct peer_monitor *monitor);
/* Replaces the participants and their verdicts with those of a heartbeat response. */
void peer_monitor_follow(struct peer_monitor *monitor, node_id self,
                         const struct participant_verdict *peers, uint32_t count);
/* The times of the local disk. Accepts NULL. */
struct disk_times peer_monitor_disk(const struct peer_monitor *monitor);

/* ---- On any thread ---- */

void peer_monitor_report(struct peer_monitor *monitor, struct node_evidence *evidence);
/* This and the following accept a NULL monitor, which knows no node. */
struct peer_state peer_monitor_state(struct peer_monitor *monitor, node_id node);
/* Adds to the node's queued bytes; a negative number subtracts. */
void peer_monitor_queue(struct peer_monitor *monitor, node_id node, int64_t bytes);
/* Records that a write took `late_us` longer on the node than the `usual_us` of the other replicas. */
void peer_monitor_note_write(struct peer_monitor *monitor, node_id node, uint64_t late_us,
                             uint64_t usual_us);

#endif
