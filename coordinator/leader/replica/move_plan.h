/* SPDX-License-Identifier: Apache-2.0 */
/* Plans replica moves from the replicated state and participant health, and changes only the
 * planner. The next plan sees the effect of each step in the state:
 *
 *   under-replicated or unbalanced                     ADD a replica
 *   a replica's node is decommissioning, dead or failing      ADD a replica elsewhere
 *   the tablet has no quorum online                    ADD a replica elsewhere, before any other move
 *   replicas share a zone or host without need         ADD a replica in another one
 *   replication_num is higher than the tablet's        ADD a replica; once it is healthy, SET_REPLICATION
 *   replication_num is lower than the tablet's         SET_REPLICATION, which leaves a surplus replica
 *   the new replica's node is decommissioning or down         REMOVE the new replica
 *   the new replica is healthy                         REMOVE the surplus replica
 *
 * A move whose clone keeps failing is abandoned by repair_daemon.
 *
 * While a whole zone or host is down (absence.h), its replicas are replaced only if the tablet's spread
 * does not get worse, if the tablet has no quorum, or for a decommission. Otherwise the outage would
 * fill the other zones, and the zone would return to find its replicas discarded. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_MOVE_PLAN_H
#define TG_COORDINATOR_LEADER_REPLICA_MOVE_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/leader/health/health.h"
#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

enum {
    /* A joining replica costs 1, and 1 more for each MOVE_COST_BYTES, up to MOVE_COST_MAX. So a
     * participant receives 256 small replicas at a time, or 4 large ones, and sends as many. Tablets
     * without a quorum have nearly twice these limits, so that other moves cannot keep them waiting. */
    MOVE_COST_BYTES = 4 << 20,
    MOVE_COST_MAX = 64,
    MOVES_PER_NODE = 256,
    /* Joining replicas in the cluster; each plan visits them all. Only small ones reach it. */
    MOVE_JOINING_MAX = NODES_MAX * MOVES_PER_NODE / MOVE_COST_MAX,
    MOVE_STEPS_MAX = REPLICA_STEPS_MAX, /* per plan */
    /* A table's change of replication pauses while so many tablets wait with a surplus replica,
     * because each plan searches the open transactions for every one of them. */
    MOVE_SURPLUS_MAX = 64,
    MOVE_VISITS_MAX = 8192,        /* tablets that a plan searches for new work */
    MOVE_IDLE_MS = 3000,           /* between searches that find nothing */
    MOVE_WAIT_MS = 1000,           /* how long the search waits for a busy participant */
    MOVE_LARGE_BYTES = 1 << 20,    /* smaller tablets are balanced by their number alone */
    MOVE_GAIN_BYTES = 16 << 20,    /* a smaller difference in bytes is not worth a move */
    MOVE_FILL_PERCENT = 85,        /* no move fills a disk further, */
    MOVE_URGENT_FILL_PERCENT = 90, /* except for a tablet without a quorum */
    MOVE_GIVE_UP_MS = 60000        /* abandon a move whose target is down this long */
};

enum move_action { MOVE_ADD = 1, MOVE_REMOVE = 2, MOVE_SET_REPLICATION = 3 };
enum move_reason {
    MOVE_MISSING = 1,      /* the tablet is under-replicated */
    MOVE_DECOMMISSION = 2, /* a replica's node is being decommissioned */
    MOVE_DEAD = 3,         /* a replica's node has been down for replace_dead_ms */
    MOVE_BALANCE = 4,
    MOVE_SURPLUS = 5,      /* REMOVE: completes a move */
    MOVE_GAVE_UP = 6,      /* REMOVE: abandons a move */
    MOVE_UNREPAIRABLE = 7, /* a replica lags on a node where cloning keeps failing */
    MOVE_SPREAD = 8,       /* the replicas can be spread over more zones or hosts */
    MOVE_REPLICATION = 9,  /* replication_num has changed */
    MOVE_NO_QUORUM = 10    /* too many of the replicas' nodes are long absent; see absence.h */
};
struct move_step {
    enum move_action action;
    enum move_reason reason;
    const struct tablet *tablet;
    node_id node;        /* ADD and REMOVE */
    uint8_t replication; /* SET_REPLICATION */
};

struct move_options {
    uint64_t replace_dead_ms; /* 0: never */
    bool balance;
};

/* A search makes these passes over the tablets, and ends with the first that finds work. */
enum move_pass {
    PASS_COUNT,
    PASS_URGENT,
    PASS_REPLACE,
    PASS_GROW,
    PASS_TABLES,
    PASS_BYTES,
    PASS_TOTALS
};

/* The arrays are indexed like state->participants.list. Bytes are those of large tablets. */
struct move_search {
    enum move_pass pass;
    bool any_pair; /* a pass of balance is being repeated for all pairs of participants */
    bool uneven;   /* the pass has seen a difference between participants */
    bool is_last;  /* the pass has found work, or a reason to search again */
    bool lacks_sizes;
    bool has_too_few; /* a tablet has fewer replicas than its quorum */
    struct repair_waits waits;
    table_id table; /* where the pass continues, and the index of the tablet */
    uint32_t position;
    table_id counted;          /* by of_table */
    bool is_large;             /* a tablet of that table */
    int64_t stored[NODES_MAX]; /* bytes at the time of PASS_COUNT */
    /* Replicas and bytes after all moves that have begun. */
    int64_t total[NODES_MAX], of_table[NODES_MAX], bytes[NODES_MAX];
};

/* What plans remember. It starts zeroed, and is rebuilt from the state by the first search. */
struct move_planner {
    struct move *moves; /* by tablet; those with a joining or surplus replica, or a recent copy */
    struct move_search search;
    uint64_t members, conditions; /* hashes of the participants and of their health */
    uint64_t urgency;             /* hash of what decides whether a tablet is urgent */
    struct repair_waits waits;    /* found by the last search, or so far by this one */
    uint64_t placements;          /* catalog.moves when the search began */
    uint64_t began_ms;            /* when the last replica was added */
    uint64_t search_ms;           /* when the next search is due, even if nothing changes */
    uint32_t visits;              /* the cost of the last plan, in tablets */
};

/* Fills in up to MOVE_STEPS_MAX steps and returns their count. Visits the moving tablets, and
 * continues the search if one is due. The last plan's steps must have been applied or refused. */
uint32_t move_plan(struct move_planner *planner, const struct state *state,
                   const struct health *health, const struct move_options *options, uint64_t now_ms,
                   struct move_step *steps);
void move_planner_close(struct move_planner *planner);
/* The step for the log, with the table's current placement epoch. */
struct replica_step move_step_record(const struct move_step *step);
const char *move_reason_name(enum move_reason reason);

#endif
