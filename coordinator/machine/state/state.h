/* SPDX-License-Identifier: Apache-2.0 */
/* The replicated state: a deterministic function of the commands applied to it, with no access to
 * clocks, sockets or randomness. It belongs to the coordinator's loop thread, where any module may
 * read it. Only coordinator/machine/apply and coordinator/machine/snapshot modify it.
 *
 * "Rule N" in these modules refers to the list in docs/internals/transactions.md. */
#ifndef TG_COORDINATOR_MACHINE_STATE_STATE_H
#define TG_COORDINATOR_MACHINE_STATE_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/access/users.h"
#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/catalog/table_zones.h"
#include "common/proto/feature.h"
#include "common/proto/log_point.h"
#include "coordinator/machine/state/aborted_loads.h"
#include "coordinator/machine/state/age_map.h"
#include "coordinator/machine/state/catalog.h"
#include "coordinator/machine/state/clock_spans.h"
#include "coordinator/machine/state/coordinators.h"
#include "coordinator/machine/state/id_skips.h"
#include "coordinator/machine/state/jobs.h"
#include "coordinator/machine/state/load_leases.h"
#include "coordinator/machine/state/log_gaps.h"
#include "coordinator/machine/state/name_history.h"
#include "coordinator/machine/state/participants.h"
#include "coordinator/machine/state/statements.h"
#include "coordinator/machine/state/timeline.h"
#include "coordinator/machine/state/txn_table.h"

/* Replicated, so that all coordinators decide alike. COMMAND_SET_LIMITS changes all but the
 * last three fields. */
struct state_limits {
    uint32_t running_txns_per_db_max;
    uint32_t unpublished_per_table_max;
    uint64_t label_memory_max;
    uint64_t label_keep_ms; /* in elapsed time */
    /* For how long txns.old_labels keeps a label, and in how many bytes. 0 until a leader sets them. */
    uint64_t label_reuse_ms, old_labels_bytes_max;
    bool state_full;               /* the leader found the state larger than state_memory_max */
    uint32_t tablets_max;          /* 0 for TABLETS_DEFAULT_MAX; see state_tablets_max */
    uint64_t precommit_timeout_ms; /* only in snapshots: the leader's option applies */
    uint64_t prepare_timeout_ms;   /* for a begin without a timeout */
    uint64_t archive_default_ms;   /* see archive_keep_ms; 0 in an upgraded cluster */
};

struct state {
    char cluster_uuid[UUID_BYTES];
    uint32_t feature_level; /* no command or field above it may be proposed */
    uint64_t seq; /* rises by one before each command, and for each table job that one adds */
    uint64_t timestamp_us;  /* last timestamp used; also the closed timestamp */
    uint64_t batch_next_us; /* next timestamp to assign in the current batch */
    /* Sum of the batches' deltas; measures ages (rule 9: timeouts use elapsed time). */
    uint64_t elapsed_ms;
    uint64_t read_epoch;  /* raised by whatever invalidates a resolved read point */
    txn_id txn_low_water; /* all lower transactions are finished */
    uint64_t next_db, next_table, next_partition, next_tablet, next_txn, next_rowset;
    struct age_map ages;
    struct age_map txn_ages; /* maps elapsed time to transaction ids */
    struct log_gaps gaps;
    struct clock_spans clock_spans;
    struct id_skips txn_skips;
    struct state_limits limits;
    struct participants participants;
    struct coordinators coordinators;
    struct catalog catalog;
    struct name_history names;
    struct txn_table txns;
    struct load_leases load_leases;
    struct statements statements;
    struct timeline timeline;
    struct users users;
    struct jobs jobs;
    char time_zone[NAME_BYTES];   /* "" in an upgraded cluster, until it is set */
    char acting_user[NAME_BYTES]; /* of the command being applied; not in snapshots */
    struct buf released_tables;   /* see partitions_note_released; empty between commands */
    /* Counts the commands that may have grown the state by much, each by at most STATE_GROWTH_MAX.
     * Local to this process; not in snapshots. */
    uint64_t growth_steps;
    /* `seq` and `elapsed_ms` at the last COMMAND_HASH_STATE. Local to this process; not in snapshots. */
    struct {
        uint64_t seq, elapsed_ms;
    } hash_request;
    struct aborted_loads aborted_loads; /* local to this process; not in snapshots */
};

enum { STATE_GROWTH_MAX = 24 * 1024 * 1024 }; /* bytes of the largest table that can be created */

/* The ids that a recovery skips. It exceeds what lost log entries can have used: a month of 100
 * loads a second. */
enum { RECOVER_SKIPPED_IDS = 1 << 28 };

void state_init(struct state *state);
void state_close(struct state *state);

/* Estimated memory of the state. Visits every tablet and unfinished load, and may differ between
 * coordinators. */
uint64_t state_bytes(const struct state *state);

/* Whether CLUSTER_INIT has been applied. */
static inline bool state_is_formed(const struct state *state)
{
    return state->cluster_uuid[0] != '\0';
}

/* Whether the cluster's feature level has turned the feature on. While a log entry is applied, that
 * is the level at which the entry was logged. */
static inline bool state_has(const struct state *state, enum feature feature)
{
    return level_has(state->feature_level, feature);
}

/* The leader's wall clock at the last entry. Unlike the timestamp, it can go back. */
static inline uint64_t state_wall_us(const struct state *state)
{
    return clock_spans_is_open(&state->clock_spans) ? state->clock_spans.wall_us
                                                    : state->timestamp_us;
}

/* Whether an entry of a leader with this wall clock would open or close a span of unreliable time. */
static inline bool state_lacks_clock_change(const struct state *state, uint64_t wall_us)
{
    return clock_is_behind(wall_us, state->timestamp_us) !=
           clock_spans_is_open(&state->clock_spans);
}

/* The limits on new tablets and tables. Snapshots, planners, status queries and some commands visit
 * all of them in one turn of the loop, so these are what bounds such a turn. */
uint32_t state_tablets_max(const struct state *state);
uint32_t state_tables_max(const struct state *state);
struct table_zones state_table_zones(const struct state *state, const struct table *table);
/* True if the transaction has finished and is no longer in memory, or its id was skipped. */
bool state_txn_is_evicted(const struct state *state, txn_id txn);

/* The point up to which the log is applied; zero until the cluster has formed. */
struct log_point state_log_point(const struct state *state);
/* True if the point is of this cluster, but not in the applied log, and no recovery has accepted
 * its loss (rule 28: an old log is not served). */
bool state_lacks_point(const struct state *state, const struct log_point *point);
/* True if a replica has bound a version, or has a tablet, that the applied log lacks. Always false
 * after a recovery, which accepts such losses. */
bool state_lacks_version(const struct state *state, tablet_id tablet, version_t version);
/* True if a coordinator at this point, with this log_gaps_hash(), has applied entries that this log
 * lacks. Nothing is known of a coordinator that is ahead. */
bool state_has_diverged(const struct state *state, const struct log_point *point,
                        uint64_t gaps_hash);
bool state_is_other_cluster(const struct state *state, const struct log_point *point);

/* True if a participant may delete the rowsets it has staged for this transaction (rule 10: only
 * the log authorizes garbage collection): the transaction is ABORTED, or it is finished and the
 * rowsets cannot belong to a clone in progress. Pass may_be_clone if the node has a lagging
 * replica. */
bool state_staged_is_garbage(const struct state *state, txn_id txn, bool may_be_clone);

/* True if a quorum of each tablet has bound a committed transaction (rule 3: quorums exclude
 * lagging replicas). `bound` has one slot mask per publish tablet, which adds to the confirmed
 * slots. Purged tables and lost tablets need none. */
bool txn_has_publish_quorum(const struct state *state, const struct txn *txn, const uint8_t *bound,
                            bool one_is_enough);

/* ---- Modification, for coordinator/machine/apply and coordinator/machine/snapshot ---- */

/* Returns the next unique timestamp of the current batch and closes it. */
uint64_t state_take_time(struct state *state);
/* Advances txn_low_water past finished transactions, up to the first load lease. */
void state_raise_low_water(struct state *state);

/* TG_UNSUPPORTED if `level`, that of a snapshot or of CLUSTER_INIT, is below FEATURE_LEVEL_MIN. This
 * build would not apply the entries that follow as their leader did. */
int state_check_replay_level(uint32_t level, struct tg_errmsg *msg);
/* TG_REFUSED if a node that supports only `level` is too old for the cluster. */
int state_check_node_level(const struct state *state, uint32_t level, struct tg_errmsg *msg);
/* TG_UNSUPPORTED if the cluster is below `level`, an enum feature. The message starts with `what`,
 * and tells the user how to raise the level. The proposer checks every command, so only a feature
 * without one calls this. */
int state_require_level(const struct state *state, uint32_t level, const char *what,
                        struct tg_errmsg *msg);

#endif
