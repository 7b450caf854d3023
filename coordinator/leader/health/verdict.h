/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which participants are slow, by comparing them with each other. No I/O and no clock. See "Slow
 * participants" in docs/internals/transactions.md. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_VERDICT_H
#define TG_COORDINATOR_LEADER_HEALTH_VERDICT_H

#include "common/proto/msg_peer.h"

enum {
    VERDICT_SCORE_MS = 4000, /* the duration of evidence that makes a verdict */
    /* A verdict ends after this long without evidence. Each relapse doubles the time. */
    VERDICT_HOLD_MS = 2000,
    VERDICT_INTERMITTENT_HOLD_MS = 6000,
    VERDICT_HOLD_MS_MAX = 30000,
    VERDICT_MEMORY_MS = 60000 /* a verdict within this time of the last is a relapse */
};

/* Zero it for a node that has just started. */
struct node_verdict {
    enum slow_cause cause;
    int32_t scores_ms[SLOW_CAUSES];
    uint32_t relapses;
    uint32_t calm_ms;    /* since the last evidence, while it is slow */
    uint32_t present_ms; /* since it started or was last silent */
    uint32_t silent_ms;
    uint32_t gap_ms; /* the time between its last two silences, if that was short */
    bool was_silent;
    uint32_t memory_ms; /* nonzero while it is slow, and counts down afterwards */
};

struct verdict_input {
    node_id node;
    bool is_silent;                       /* to the leader */
    uint64_t round_trip_us;               /* from the leader */
    const struct node_evidence *evidence; /* NULL if it has sent none, or is stopping */
    struct node_verdict *verdict;
    uint64_t pause_us; /* the recent peak of the leader's wait for a ping */
    uint8_t domain;    /* the index of the first node in its failure domain */
};

/* Advances the verdicts of all participants, at most NODES_MAX, by elapsed_ms. The slow ones are a
 * minority afterwards, if that was so before: fewer than half of the nodes, or all in one failure domain
 * that is one of at least three or has at most half of the nodes. */
void verdict_update(const struct verdict_input *nodes, uint32_t count, uint32_t elapsed_ms);
/* Whether the verdict depends on sync times, which idle nodes lack. */
bool verdict_wants_syncs(const struct node_verdict *verdict);
/* As in /api/nodes: "ok", "slow_disk" and so on. */
const char *verdict_name(enum slow_cause cause);

#endif
