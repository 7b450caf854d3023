/* SPDX-License-Identifier: Apache-2.0 */
/* Plans repairs as a pure function of the replicated state, participant health and earlier
 * attempts. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_REPAIR_PLAN_H
#define TG_COORDINATOR_LEADER_REPLICA_REPAIR_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hash.h"
#include "common/base/quarantine.h"
#include "common/proto/msg_clone.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/machine/state/state.h"

enum {
    /* Running clones per target. As many more may run for tablets that lack a quorum. */
    REPAIR_CLONES_PER_NODE = CLONE_TABLETS_MAX,
    REPAIR_SHORT_ROUND_MS = 5000, /* a round this short means the replica has nearly caught up */
    REPAIR_ROUNDS_MAX = 8,        /* after this many rounds, loads write to it regardless */
    REPAIR_ERRORS_MAX = 8,        /* consecutive errors before giving up on a target */
    REPAIR_ROTATE_FAILURES = 3,   /* after so many, even unpromising sources are tried */
    REPAIR_SLOW_PERIOD_MS = 1000, /* of the rounds on a slow node */
    REPAIR_QUIET_MS = 10000, /* a replica there heals once its tablet has had no load for so long */
    REPAIR_VISITS_MAX = 2048, /* lagging tablets that a plan searches for new work */
    REPAIR_STEPS_MAX = 2048   /* per plan */
};

/* The leader's in-memory state of one repair. */
struct repair {
    struct repair_key {
        tablet_id tablet;
        uint64_t node;
    } key;
    version_t lagging_version; /* the replica's, at the start; a change restarts the repair */
    uint32_t generation;       /* the tablet's, likewise */
    bool in_flight;            /* an RPC or a proposal is pending */
    bool active;               /* a round is running */
    bool done;                 /* a round has succeeded */
    bool verified;             /* the replica's existing data has been checked */
    node_id source;            /* of the current round */
    bool trusted;
    bool urgent, joining; /* at the last request */
    bool resumed;         /* loads were told to write to it after the last round */
    uint8_t alive;        /* slots whose participants were alive when the round began */
    uint64_t round;
    uint64_t round_began_ms;
    uint64_t round_took_ms;
    uint64_t responded_ms; /* when the last request ended */
    uint64_t advanced_ms;  /* when `bound` last rose */
    unsigned rounds;
    unsigned failures; /* consecutive rounds without progress */
    unsigned errors;   /* failures with a healthy source since the last progress */
    bool reported;     /* a round has ended and reported the next four fields */
    version_t bound;   /* the last bound version */
    version_t intact;  /* the last one before a corrupt entry of the tail */
    version_t expired; /* the last one that has left the changelog */
    struct clone_damage damage;
    version_t chain_version; /* the last version covered by `chain` */
    struct digest chain;     /* digest of the replica's versions */
    uint64_t not_before_ms;
    uint64_t wait_ms;
    struct repair *prev, *next; /* in `working`; NULL otherwise */
    UT_hash_handle hh;
};

struct repairs {
    const struct quarantine *quarantine; /* borrowed; may be NULL */
    struct repair *all;                  /* by key */
    /* Those that every plan visits: they have a round or a call, or have just ended one. */
    struct repair *working;
    tablet_id cursor; /* the lagging tablet at which the next plan searches; 0: the first */
    /* Replicas that follow loads take turns at their node's clone slots. By index of participant. */
    struct repair_turn {
        uint64_t began_ms; /* a replica whose round began later waits for the next turn */
        bool has_waiting;  /* a replica has found no free slot in this pass of the cursor */
    } turns[NODES_MAX];
    /* Until when a target avoids a source that it could not reach; by index of participant. */
    uint64_t avoid_until_ms[NODES_MAX][NODES_MAX];
};

enum repair_action {
    REPAIR_START = 1,    /* start a round */
    REPAIR_POLL = 2,     /* poll the running round */
    REPAIR_CATCH_UP = 3, /* propose that loads write to the replica again */
    REPAIR_HEAL = 4,     /* propose that the replica is healthy */
    REPAIR_ABANDON = 5   /* propose removing a joining replica whose clone keeps failing */
};
struct repair_step {
    enum repair_action action;
    const struct tablet *tablet;
    node_id node;
    node_id source; /* REPAIR_START */
    bool trusted;   /* REPAIR_START: the source is healthy */
    bool urgent;    /* loads wait for the replica */
};

struct repair *repair_find(struct repair *repairs, tablet_id tablet, node_id node);
/* Whether the replica has healed or changed, so that its repair must be forgotten. */
bool repair_is_obsolete(const struct state *state, const struct repair *repair);
/* Fills in the versions and the digest that the round must verify against the Raft log. */
void repair_set_expected(const struct tablet *tablet, const struct replica *replica,
                         struct msg_clone *message);
/* Whether the clones of the tablet's table are quarantined. */
bool repair_is_quarantined(const struct repairs *repairs, const struct tablet *tablet);

/* Fills in up to REPAIR_STEPS_MAX steps and returns their count. Skips nodes that are down, and
 * quarantined tablets. Changes
 * only the cursor and the turns.
 *
 * A tablet can have no healthy replica and yet have lost nothing: transactions may have been
 * precommitted on different majorities, so that each replica misses one. The replicas then clone
 * from each other until one is complete. */
uint32_t repair_plan(const struct state *state, const struct health *health,
                     struct repairs *repairs, uint64_t now_ms, struct repair_step *steps);

#endif
