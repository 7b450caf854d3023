/* SPDX-License-Identifier: Apache-2.0 */
/* What one coordinator knows about the cluster at one moment. It refers to nothing, so it stays valid when
 * the state changes. Only the leader knows about participants, tables, transactions and jobs. */
#ifndef TG_COORDINATOR_LEADER_STATUS_STATUS_FACTS_H
#define TG_COORDINATOR_LEADER_STATUS_STATUS_FACTS_H

#include "common/proto/msg_status.h"
#include "coordinator/leader/health/table_health.h"
#include "coordinator/leader/status/limit_usage.h"

struct node_facts {
    uint64_t id;
    char http[ADDRESS_BYTES];
    char zone[NAME_BYTES]; /* of a participant; "" if it has none */
    bool is_reached;       /* by some node, so it runs even if it is not online */
    uint64_t silent_s;     /* since this coordinator last heard from it */
    bool is_online;        /* if not, the rest is unknown */
    bool is_full;          /* below its disk reserve */
    uint64_t disk_free_bytes;
    uint32_t alarms; /* enum alarm */
    enum slow_cause slow;
    bool has_stalled_work, has_failing_work;
    bool has_crashed, keeps_being_killed; /* recently; known even if the node is no longer online */
    /* Coordinators only. */
    bool votes, is_lagging, has_wrong_clock, has_diverged;
    bool is_state_disputed; /* it differs from another, and no majority agrees */
    /* Known even if the node is not online; see zone_risk.h. */
    bool lacks_zone, is_critical_voter;
};

/* A table, transaction or job that has some defect. */
struct object_facts {
    char db[NAME_BYTES], table[NAME_BYTES];
    bool is_for_admins; /* it is internal or dropped, or has other tables too */
    /* Tables only. */
    struct table_health health;
    uint32_t near_limits; /* see limit_usage.h */
    bool has_one_replica, lacks_participants, in_recycle_bin;
    bool is_overloaded;      /* its compaction backlog is at the limit */
    bool is_at_txn_limit;    /* its database admits no further transaction */
    bool is_erasure_overdue; /* `detail` has the cause */
    bool would_be_refused;   /* its recent writes, at feature level 6; `detail` says what */
    bool needs_one_zone;     /* for its write quorum; `detail` names the zone */
    bool is_writer_overdue;
    /* A writer has declared it on the table `name`. `detail` is only for those who may read the rows. */
    bool is_incomplete;
    bool is_stopped; /* implies is_incomplete */
    /* Oversized tablets only, which also have a name. */
    uint32_t buckets; /* to recommend */
    char partition[NAME_BYTES];
    /* Work that crashed a node, makes no progress, fails or is quarantined. `name` and `detail` describe it. */
    bool has_crashed, is_stalled, fails_to_compact, is_quarantined;
    /* Transactions and jobs only. */
    char *name;         /* owned: an id or a name */
    char *label;        /* owned; of a transaction, or NULL */
    char *detail;       /* owned; a few words for people, or NULL */
    bool has_lost_rows; /* a rowset of its acknowledged loads has no copy */
    uint64_t open_s, unpublished_s;
    bool has_expired; /* a precommit with rows, or those of a database that are not listed */
    bool blocks_rebucketing;
    bool is_paused, is_retrying, is_lossy, has_failed;
    bool has_unfilled_columns;
    bool is_job_overdue; /* a Routine Load; `detail` says since when, or why */
    bool export_fails;
    uint64_t export_late_s; /* beyond its interval */
    bool export_rewrites;   /* merge-on-read would avoid most writes; `detail` has the rate */
};

/* The thresholds at which the status reports a node, a transaction or a job. */
enum {
    STATUS_GONE_S = 600,
    STATUS_OPEN_S = 1800,
    STATUS_UNPUBLISHED_S = 60,
    STATUS_EXPORT_LATE_S = 60,
    STATUS_REWRITTEN_PERCENT = 90, /* of an export's writes */
    STATUS_REWRITTEN_GB_A_DAY = 10
};

struct status_facts {
    uint64_t self, leader; /* 0 if there is none */
    uint32_t coordinator_count, participant_count;
    struct node_facts coordinators[2 * COORDINATORS_MAX];
    struct node_facts participants[NODES_MAX];
    /* Sets of participants with a replica of a tablet that has no healthy one. Repair is either still at work
     * on that replica, or has found nothing with which to complete it. */
    struct node_set verifying, incomplete;
    /* Participants that are down, by whether running participants have all their rows. One that was
     * not examined is in neither set. */
    struct node_set replaceable, irreplaceable;
    /* The zones and hosts for which repair waits, as "zone a, host h", or "". Some may be left off. */
    char awaited[2 * (NAME_BYTES + ADDRESS_BYTES)];
    struct node_set without_space; /* participants that lack the space for a repair */
    uint64_t replicas_left;        /* to be repaired or copied */
    uint64_t repair_s;             /* an estimate of how long that takes; 0: unknown */
    bool log_is_old;               /* rule 28: an old log is not served */
    bool clock_is_behind_log;      /* rule 35: a time that the log has misdated is refused */
    bool is_state_full, is_label_memory_full;
    uint32_t near_limits;
    uint64_t user_tables; /* including those without a defect */
    size_t object_count;
    struct object_facts *objects; /* owned */
};

#endif
