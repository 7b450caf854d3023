/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's view of participants: leases and running loads. This state is not replicated and is
 * reset on every leadership change. Times are monotonic and passed in by the caller. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_HEALTH_H
#define TG_COORDINATOR_LEADER_HEALTH_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_admin.h"
#include "common/proto/msg_register.h"
#include "coordinator/leader/health/node_set.h"
#include "coordinator/leader/health/replica_reports.h"
#include "coordinator/leader/health/verdict.h"
#include "coordinator/machine/state/state.h"

enum {
    HEALTH_PROBE_MS = 1000,      /* interval at which the leader probes each participant */
    HEALTH_UNREACHABLE_MS = 3000 /* how long heartbeats may arrive without a successful probe */
};

enum {
    HEALTH_LIST_CACHE_MS = 1000, /* how long coordinators reuse a list of participants */
    HEALTH_REDIRECT_MS = 1000    /* the time that a client gets to follow a redirect */
};

enum {
    HEALTH_EXCLUDE_MS_MIN = 10000, /* see health_exclude_target */
    HEALTH_EXCLUDE_MS_MAX = 600000,
    HEALTH_REASON_BYTES = 256
};

struct health_node {
    node_id node;
    uint64_t epoch;        /* of the last heartbeat; 0 = none yet under this leader */
    uint64_t heartbeat_ms; /* time of the last heartbeat */
    uint64_t renewed_ms;   /* of that, or of a later renewal */
    uint64_t online_ms;    /* of the first heartbeat since it last had no lease */
    uint64_t request_high; /* from that heartbeat */
    uint64_t *live;        /* ascending; owned */
    uint32_t live_count;
    bool starting;            /* the last heartbeat was only its registration */
    bool first_registered;    /* the first that this leader heard of it was a registration */
    bool stopping;            /* according to the last heartbeat */
    uint64_t chosen_until_ms; /* if so, until when requests that were sent to it may arrive */
    bool was_reached;         /* by a probe, in this epoch */
    bool awaits_probe;        /* it has just started, and is not ready until a probe reaches it */
    bool suspect;             /* an RPC failed since the last heartbeat */
    bool unreachable;         /* it sends heartbeats, but probes fail */
    uint64_t reached_ms;      /* last successful probe, or when the node came up */
    table_id offered;         /* the last table that it was asked to rebucket */
    uint64_t disk_free_bytes;
    uint64_t disk_total_bytes;
    uint64_t disk_reserve_bytes; /* 0 if it does not say */
    uint32_t alarms;
    struct activity_report activities;           /* from the last heartbeat */
    char program_version[PROGRAM_VERSION_BYTES]; /* "" if it does not say */
    uint64_t excluded_until_ms;                  /* receives no new replicas until then */
    uint64_t exclusion_ms; /* length of the last exclusion; 0 after a successful repair */
    char exclusion_reason[HEALTH_REASON_BYTES];
    struct corrupt_version *corrupt; /* reported corruption, until it is taken; owned */
    uint32_t corrupt_count;
    struct tablet_backlog *backlog; /* from the last heartbeat, ascending by tablet; owned */
    uint32_t backlog_count;
    /* When the last heartbeat but one arrived. The last one describes a later moment. */
    uint64_t previous_heartbeat_ms;
    uint64_t read_epoch;   /* from the last heartbeat, like the pins */
    struct read_pin *pins; /* owned */
    uint32_t pin_count;
    struct node_evidence evidence; /* from the last heartbeat */
    bool is_lagging;               /* it is not ready, because its replicas are being repaired */
};

/* Kept for every participant, even one that this leader has not heard. */
struct health_speed {
    node_id node;
    uint64_t epoch;
    uint8_t domain; /* from participants_domain() */
    struct ping_times probes;
    struct latency_peak pause; /* of the probes */
    struct node_verdict verdict;
};

/* What participants have said about the log; see daemon/log_check.h. */
struct log_reports {
    bool is_silent;              /* none has agreed since the election */
    node_id agreeing[NODES_MAX]; /* the log has their points */
    uint32_t agreeing_count;
    uint32_t probes;   /* in flight */
    struct log_claim { /* a point or a version */
        struct log_point point;
        tablet_id tablet;
        version_t version;
    } missing;
    bool has_missing;
    node_id missing_node;
    bool is_confirming;
};

/* Why replicas are not being replaced. The sets hold indexes of participants.list. */
struct repair_waits {
    struct node_set awaited;       /* their whole zone or host is down, and there is no spare one */
    struct node_set without_space; /* a replica would go to one of them if it had room */
};

struct health {
    uint64_t since_ms; /* when this leadership began */
    uint64_t lease_ms;
    uint64_t listed_ms; /* when the participants were last listed, to choose one for a client */
    uint32_t count;
    uint32_t speed_count;
    struct health_speed speeds[NODES_MAX]; /* in the order of the participants */
    bool has_verdicts; /* those of the previous leader were taken from a heartbeat */
    struct replica_reports reports;
    struct log_reports log_reports;
    struct repair_waits repair_waits;    /* what move_daemon last found, for the status */
    struct health_node nodes[NODES_MAX]; /* by id; last, so that unused ones take no memory */
};

void health_init(struct health *health, uint64_t lease_ms, uint64_t now_ms);
void health_close(struct health *health);
/* Call on becoming leader. Every participant starts with a full lease. */
void health_reset(struct health *health, uint64_t now_ms);
/* Records a heartbeat, taking ownership of its live load, corruption, backlog and pin lists. Returns
 * TG_LIMIT if the table is full. */
int health_record_heartbeat(struct health *health, struct msg_heartbeat *message, uint64_t now_ms);
/* Renews a valid lease, unless the node's disk is stalled or its last heartbeat is two leases old: a node
 * that cannot report holds up cleaning and the ends of loads. */
void health_renew(struct health *health, const struct msg_renew *message, uint64_t now_ms);
/* A registration counts as a heartbeat, so that the node can be given replicas immediately. */
void health_record_registration(struct health *health, node_id node, uint64_t epoch,
                                uint64_t now_ms);
/* Evicts nodes that are no longer participants. */
void health_evict_unregistered(struct health *health, const struct participants *participants);
/* Removes and returns the corrupt versions a node reported, or NULL. The caller frees them. */
struct corrupt_version *health_take_corrupt(struct health *health, node_id node, uint32_t *count);
const struct health_node *health_find(const struct health *health, node_id node);
/* True while the lease is valid. Before the first heartbeat it runs from the start of
 * leadership. */
bool health_has_lease(const struct health *health, node_id node, uint64_t now_ms);
/* True if any live node reports a compaction backlog. */
bool health_has_backlog(const struct health *health, uint64_t now_ms);
/* The backlog that a node reports for a tablet, or NULL. Reports expire with the node's lease. */
const struct tablet_backlog *health_backlog(const struct health *health, node_id node,
                                            tablet_id tablet, uint64_t now_ms);
/* Records the status of an RPC. If its connection failed, clients are not redirected to the node until
 * its next heartbeat. */
void health_record_error(struct health *health, node_id node, int err);
/* Returns true once after a node's first heartbeat, when it should be probed without delay. */
bool health_take_first_probe(struct health *health, node_id node);
/* Records the outcome of a probe. Returns true if the node became unreachable or recovered. */
bool health_probed(struct health *health, node_id node, bool ok, uint64_t now_ms);
/* True if the node has a lease and probes reach it. This is the status shown to operators. */
bool health_is_online(const struct health *health, node_id node, uint64_t now_ms);
/* The participants that another one reaches, according to a recent heartbeat, by their index. */
struct node_set health_pinged(const struct health *health, const struct participants *participants,
                              uint64_t now_ms);
/* True if the node is online, and no connection to it has failed since its last heartbeat. */
bool health_accepts_redirects(const struct health *health, node_id node, uint64_t now_ms);
/* True between the node's registration and its next heartbeat, when it may still refuse requests,
 * and until a new leader has heard from it. Clients are sent to it only if there is no other. */
bool health_is_starting(const struct health *health, node_id node);
/* True from SIGTERM until it registers again. It too gets new work only if there is no other. Loads
 * still write to its replicas, which is safer than leaving them out. */
bool health_is_stopping(const struct health *health, node_id node);
/* Time since the last heartbeat, or since the start of leadership if there was none. */
uint64_t health_heartbeat_age_ms(const struct health *health, node_id node, uint64_t now_ms);
/* True if the load cannot still be running: its node's lease expired, its epoch ended, or a
 * heartbeat sent after the load began does not list it (docs/internals/transactions.md, rule 7:
 * begin is idempotent). */
bool health_load_is_lost(const struct health *health, const struct participants *participants,
                         const struct request_key *key, uint64_t now_ms);
/* True if the heartbeat lists tablets that no longer have a replica on the node. */
bool health_has_retired(const struct state *state, const struct msg_heartbeat *message);
/* Builds the response to a heartbeat; the caller closes it. Tablets that moved away are reported as
 * dropped only if after_barrier, meaning that state reflects a Raft barrier passed after the
 * heartbeat arrived: a tablet can move back, so stale state is not safe for this. For trim_us, see
 * replica_orders_build. Returns 0 or TG_NOMEM. */
int health_build_response(const struct state *state, const struct msg_heartbeat *message,
                          bool after_barrier, uint64_t trim_us, struct msg_heartbeat_reply *reply);
/* Fills in the next copy for a node to begin, if any. Its heartbeat must have been recorded. */
void health_offer_rebucketing(struct health *health, const struct state *state, node_id node,
                              struct rebucket_order *order);

/* ---- slow participants ---- */

enum { HEALTH_REPAIR_WAIT_MS = 20000 };

/* Advances the verdicts, and logs their changes. Call it several times a second. */
void health_judge(struct health *health, const struct participants *participants,
                  uint64_t elapsed_ms, uint64_t now_ms);
/* Adds the verdicts to the response to a heartbeat, which must have been recorded. */
void health_share_verdicts(struct health *health, const struct participants *participants,
                           const struct msg_heartbeat *message, bool is_lagging,
                           struct msg_heartbeat_reply *reply);
/* NULL until health_judge has seen the node. */
struct health_speed *health_speed(const struct health *health, node_id node);
/* Whether loads do not wait for the node once they have a quorum. */
bool health_is_slow(const struct health *health, node_id node);
/* The verdict to show to operators. That includes a stalled disk even if all disks have stalled, and is
 * SLOW_NONE for a node that is not online. */
enum slow_cause health_slow_cause(const struct health *health, node_id node, uint64_t now_ms);
/* The median time of the node's pings to other participants, or else that of the leader's pings, or 0. */
uint64_t health_round_trip_us(const struct health *health, node_id node);
/* How suitable the node is for new requests and tasks. */
enum node_rank health_rank(const struct health *health, node_id node, uint64_t now_ms);
/* Whether a tablet of the table has lost its write quorum in the last HEALTH_REPAIR_WAIT_MS, and will regain it
 * with the repair of a replica that loads have left out for being slow. Accepts a NULL table. */
bool health_awaits_repair(const struct health *health, const struct table *table, uint64_t now_ms);

/* ---- targets for new replicas ---- */

/* Whether the node refuses loads for lack of space, according to its last heartbeat. */
bool health_is_full(const struct health *health, node_id node);
/* Returns why the node should receive no new replicas (it is excluded, full, or has less than 10% of its
 * disk free), or NULL. The string is valid until `health` changes. */
const char *health_target_error(const struct health *health, node_id node, uint64_t now_ms);
/* Lists the online participants that are not decommissioning, those with a target error last. Full ones are
 * listed only to reach `needed`. */
uint32_t health_candidates(const struct health *health, const struct participants *participants,
                           uint64_t now_ms, uint32_t needed, node_id out[NODES_MAX]);
/* The candidates for new tablets. Those with a target error are listed only where the tablets would
 * otherwise lack a failure domain or a replica.
 *
 * Participants that are down are added if the others are too few but a majority. So is a whole domain
 * that is down, if the others lack just one domain and the table does not have `write_all`. Their
 * replicas lag once they miss a write. */
uint32_t health_placement(const struct health *health, const struct participants *participants,
                          uint64_t now_ms, uint32_t replication, bool write_all,
                          node_id out[NODES_MAX]);
/* Excludes a node on which a clone keeps failing, each time for twice as long. No effect if it is
 * already excluded. A restart of the node lifts the exclusion. */
void health_exclude_target(struct health *health, node_id node, const char *reason,
                           uint64_t now_ms);
bool health_is_excluded(const struct health *health, node_id node, uint64_t now_ms);
/* Resets the backoff after a replica on the node became healthy. */
void health_target_succeeded(struct health *health, node_id node);

#endif
