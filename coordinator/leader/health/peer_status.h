/* SPDX-License-Identifier: Apache-2.0 */
/* The latest status of each peer coordinator, used to judge liveness, clock skew and free disk
 * space. Does no I/O. now_us is monotonic time and wall_us is the local wall clock. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_PEER_STATUS_H
#define TG_COORDINATOR_LEADER_HEALTH_PEER_STATUS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_status.h"
#include "common/types/ids.h"

enum {
    PEER_POLL_MS = 500,     /* polling interval */
    PEER_TIMEOUT_MS = 1000, /* request timeout */
    PEER_ALIVE_MS = 2500,   /* a peer is alive for this long after a response */
    PEER_FRESH_MS = 10000,  /* its clock and disk status are used for this long */
    /* Tolerated skew (docs/internals/transactions.md rule 14: timestamps strictly increase). */
    PEER_CLOCK_AHEAD_US_MAX = 500000,
    PEER_WRITE_MS_MAX = 500, /* with an older running write, a peer is no successor */
    PEER_TABLE_MAX = COORDINATORS_MAX
};

enum peer_clock {
    PEER_CLOCK_OK = 0,
    PEER_CLOCK_UNKNOWN, /* there are peers, but none has responded recently */
    PEER_CLOCK_AHEAD,   /* of most others */
    PEER_CLOCK_BEHIND   /* most coordinators, counting itself; so some clock is always OK */
};

/* See coordinator_verdict.h. */
struct peer_fault {
    enum { PEER_FINE = 0, PEER_SLOW, PEER_CUT, PEER_STALLED } kind;
    uint64_t coordinator, participant; /* if only one link is affected, its far end */
};
extern const char *const peer_fault_names[]; /* by kind, as in the API and the metrics */

/* See state_verdict.h. */
enum state_verdict {
    STATE_UNCOMPARED = 0,
    STATE_AGREED,   /* its state equals that of a majority */
    STATE_DISPUTED, /* it differs from another, and no majority agrees */
    STATE_OUTVOTED  /* it differs from that of a majority */
};

struct peer_status {
    uint64_t id;
    char rpc[ADDRESS_BYTES];
    uint64_t sent_us; /* when the last successful request was sent; 0 if none */
    uint64_t received_us;
    uint64_t wall_us; /* the peer's clock in that response */
    uint64_t leader;
    uint64_t applied_index;
    uint64_t applied_us; /* the timestamp of its state */
    struct log_point applied;
    uint64_t gaps_hash;
    struct state_report state_report;
    enum state_verdict state_verdict;
    enum status_disk disk;
    uint64_t disk_free_bytes;
    uint32_t alarms;
    struct activity_report activities;
    uint16_t mysql_port;
    char zone[NAME_BYTES]; /* "" if it has none, or has not responded since this node started */
    uint32_t feature_level;
    uint8_t log_check; /* enum consensus_log */
    bool is_stopping;
    bool omits_us; /* it leads, and lists the voters that it reaches without this node */
    struct vitals vitals;
    struct peer_fault fault; /* the verdict */
    unsigned score;          /* the evidence for it */
};

struct peer_table {
    uint32_t count;
    struct peer_status list[PEER_TABLE_MAX]; /* without this node */
    uint64_t self;
    /* This node; only `disk`, `zone`, `vitals`, `applied_index`, `state_report` and the verdicts. */
    struct peer_status own;
    uint64_t hand_over_us; /* no leader hands over before then */
};

const struct peer_status *peer_table_find(const struct peer_table *peers, uint64_t id);
/* Sets the membership, keeping the status of remaining peers. infos may include self. */
void peer_table_set(struct peer_table *peers, uint64_t self, const struct coordinator_infos *infos);
/* Records the response to a request that was sent at the given monotonic time. */
void peer_table_update(struct peer_table *peers, const struct msg_status_reply *status,
                       uint64_t sent_us, uint64_t now_us);
/* The vitals for this node's own status. */
void peer_table_report(const struct peer_table *peers, uint64_t now_us, struct vitals *vitals);
bool peer_table_is_alive(const struct peer_table *peers, uint64_t id, uint64_t now_us);
/* Computes a lower bound on how far the local wall clock is ahead of the peer's (negative if
 * behind). Returns false if the peer has not responded recently. */
bool peer_status_clock_offset(const struct peer_status *peer, uint64_t wall_us, uint64_t now_us,
                              int64_t *ahead_us);
/* Compares the clock of a peer, or of this node, with the median of the recently seen others. */
enum peer_clock peer_table_check_clock(const struct peer_table *peers, uint64_t id,
                                       uint64_t wall_us, uint64_t now_us);
/* True if the peer may become leader: it is alive and not stopping, has a working disk with free
 * space and no verdict against it, and its clock agrees with the others. It may be slow if this
 * node's own disk is full or stalled, or its own state is outvoted. */
bool peer_table_can_lead(const struct peer_table *peers, uint64_t id, uint64_t wall_us,
                         uint64_t now_us);
/* Sets the state of a peer's disk. Returns false if the peer has not responded recently. */
bool peer_table_disk(const struct peer_table *peers, uint64_t id, uint64_t now_us,
                     enum status_disk *disk);
/* Returns the zone of this node, or the last one that a peer has reported; "" if it has none. Returns
 * NULL if the peer has not responded yet, or may run a release without that option. */
const char *peer_table_zone(const struct peer_table *peers, uint64_t id);

#endif
