/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_REGISTER and MSG_HEARTBEAT: a participant proves its identity (rule 13: stale participants
 * are fenced), reports what it stores, and learns what it may delete (rule 10: only the log
 * authorizes garbage collection). */
#ifndef TG_COMMON_PROTO_MSG_REGISTER_H
#define TG_COMMON_PROTO_MSG_REGISTER_H

#include "common/proto/feature.h"
#include "common/proto/log_point.h"
#include "common/proto/message.h"
#include "common/proto/msg_activity.h"
#include "common/proto/msg_peer.h"
#include "common/proto/msg_retention.h"
#include "common/types/ids.h"

enum { UUID_BYTES = 37, PROGRAM_VERSION_BYTES = 32 };

#define MSG_REGISTER_FIELDS(F)                                                                 \
    F(UINT(node_id), requested_id) /* 0 for any id */                                          \
    F(CHARS(UUID_BYTES), node_uuid)                                                            \
    F(CHARS(UUID_BYTES), cluster_uuid) /* "" if the data directory is new */                   \
    F(UINT(uint64_t), previous_nonce)  /* 0 if the data directory is new */                    \
    F(UINT(uint64_t), new_nonce)       /* persisted before sending */                          \
    F(CHARS(ADDRESS_BYTES), http)                                                              \
    F(CHARS(ADDRESS_BYTES), rpc)                                                               \
    F(BOOL, rejoin) /* the directory is empty, stale or a copy: its replicas need verifying */ \
    F(ADDED(CHARS(ADDRESS_BYTES)), public_http) /* for clients; "" if they use http */         \
    F(ADDED(BOOL), public_https)                                                               \
    F(ADDED(CHARS(ADDRESS_BYTES)), thrift)                                                     \
    F(ADDED(CHARS(NAME_BYTES)), zone)                                                          \
    F(ADDED(UINT(uint32_t)), feature_level) /* the highest that it supports */                 \
    F(ADDED(RECORD(log_points)), seen)
MESSAGE_DECLARE(msg_register, MSG_REGISTER_FIELDS);

/* Errors: TG_BUSY (rejoin while the node to be replaced is alive), TG_CONFLICT (the participant at
 * this address cannot be replaced yet), TG_FENCED (another process has
 * registered this directory, or it is a stale copy), TG_REFUSED (wrong cluster, id taken, or version too old). */
#define MSG_REGISTER_REPLY_FIELDS(F)                                                               \
    F(UINT(node_id), node)                                                                         \
    F(UINT(uint64_t), epoch) /* increases with every registration; sent with each later request */ \
    F(CHARS(UUID_BYTES), cluster_uuid)                                                             \
    F(ADDED(UINT(uint32_t)), feature_level) /* the cluster's */                                    \
    F(ADDED(RECORD(log_point)), applied)
MESSAGE_DECLARE(msg_register_reply, MSG_REGISTER_REPLY_FIELDS);

enum {
    HEARTBEAT_LIVE_MAX = 8192,
    HEARTBEAT_STAGED_MAX = 4096,
    HEARTBEAT_TABLETS_MAX = 4096,
    HEARTBEAT_BACKLOG_MAX = 1024,
    HEARTBEAT_PINS_MAX = 8192,
    HEARTBEAT_CORRUPT_MAX = 64
};

#define CORRUPT_VERSION_FIELDS(F)                                                   \
    F(UINT(tablet_id), tablet)                                                      \
    F(UINT(version_t), version)                                                     \
    /* Rises when a repair on the node withdraws a report; 0 if it does not say. */ \
    F(ADDED(UINT(uint64_t)), seq)
RECORD_DECLARE(corrupt_version, CORRUPT_VERSION_FIELDS);

/* Work that compaction has yet to do on a replica. It must exclude whatever compaction cannot reduce,
 * or the leader would refuse loads indefinitely. */
#define TABLET_BACKLOG_FIELDS(F)                                                                \
    F(UINT(tablet_id), tablet)                                                                  \
    F(UINT(uint32_t), tail)       /* visible rowsets whose flush is late */                     \
    F(UINT(uint32_t), runs)       /* runs that await a merge, weighted by size */               \
    F(ADDED(UINT(uint32_t)), mib) /* MiB that flushes have to copy */                           \
    /* Bytes flushed since a large clean fell due, in percent of what it frees; at most 100. */ \
    F(ADDED(UINT(uint32_t)), lag)
RECORD_DECLARE(tablet_backlog, TABLET_BACKLOG_FIELDS);

/* A backlog below all of these is normal and is not reported. */
enum { BACKLOG_TAIL_MIN = 256, BACKLOG_RUNS_MIN = 64, BACKLOG_MIB_MIN = 32, BACKLOG_LAG_MIN = 25 };

/* What a heartbeat asks the leader to check; see coordinator/leader/health/ready_check.h. */
enum heartbeat_phase {
    PHASE_UNKNOWN = 0,  /* from a release without these checks */
    PHASE_STARTING = 1, /* the node has not been ready yet */
    PHASE_SERVING = 2,
    PHASE_STOPPING = 3
};
enum { HEARTBEAT_REASON_BYTES = 128 };

#define MSG_HEARTBEAT_FIELDS(F)                                                              \
    F(UINT(node_id), node)                                                                   \
    F(UINT(uint64_t), epoch)                                                                 \
    F(UINT(uint64_t), request_high) /* highest request id issued in this epoch */            \
    /* Request ids of the loads in flight (rule 7: begin is idempotent). */                  \
    F(LIST(UINT(uint64_t), live_count, HEARTBEAT_LIVE_MAX), live)                            \
    /* Rotating subsets of the transactions with staged rowsets, and of the tablets. */      \
    F(LIST(UINT(txn_id), staged_count, HEARTBEAT_STAGED_MAX), staged)                        \
    F(LIST(UINT(tablet_id), tablet_count, HEARTBEAT_TABLETS_MAX), tablets)                   \
    F(UINT(uint64_t), disk_free_bytes)                                                       \
    F(UINT(uint64_t), disk_total_bytes)                                                      \
    /* Bound versions whose data is corrupt. */                                              \
    F(LIST(RECORD(corrupt_version), corrupt_count, HEARTBEAT_CORRUPT_MAX), corrupt)          \
    /* The largest backlogs, in any order. Replaces the previous report. */                  \
    F(ADDED(LIST(RECORD(tablet_backlog), backlog_count, HEARTBEAT_BACKLOG_MAX)), backlog)    \
    /* The newest read epoch seen, and the pins of all reads running then or later. */       \
    F(ADDED(UINT(uint64_t)), read_epoch)                                                     \
    F(ADDED(LIST(RECORD(read_pin), pin_count, HEARTBEAT_PINS_MAX)), pins)                    \
    /* The state of the replicas in `tablets`, in any order. */                              \
    F(ADDED(LIST(RECORD(replica_report), report_count, HEARTBEAT_TABLETS_MAX)), reports)     \
    F(ADDED(UINT(uint64_t)), disk_reserve_bytes)                                             \
    F(ADDED(UINT(uint32_t)), alarms) /* see common/base/alarms.h */                          \
    F(ADDED(RECORD(log_points)), seen)                                                       \
    F(ADDED(CHARS(PROGRAM_VERSION_BYTES)), program_version)                                  \
    F(ADDED(UINT(uint8_t)), phase)          /* enum heartbeat_phase */                       \
    F(ADDED(UINT(rowset_id)), since_rowset) /* from the last response in this phase, or 0 */ \
    F(ADDED(RECORD(node_evidence)), evidence)                                                \
    F(ADDED(RECORD(activity_report)), activities)
MESSAGE_DECLARE(msg_heartbeat, MSG_HEARTBEAT_FIELDS);

/* Renews the lease while a heartbeat takes long to prepare. The sender ignores the response. */
#define MSG_RENEW_FIELDS(F) \
    F(UINT(node_id), node)  \
    F(UINT(uint64_t), epoch)
MESSAGE_DECLARE(msg_renew, MSG_RENEW_FIELDS);

#define VISIBLE_VERSION_FIELDS(F) \
    F(UINT(tablet_id), tablet)    \
    F(UINT(version_t), version)
RECORD_DECLARE(visible_version, VISIBLE_VERSION_FIELDS);

#define MSG_HEARTBEAT_REPLY_FIELDS(F)                                                         \
    /* Staged transactions that are aborted or below txn_low_water: delete their rowsets. */  \
    F(LIST(UINT(txn_id), dead_count, HEARTBEAT_STAGED_MAX), dead)                             \
    /* Live requests whose transaction has ended: stop their loads. */                        \
    F(LIST(UINT(uint64_t), stopped_count, HEARTBEAT_LIVE_MAX), stopped)                       \
    /* Tablets no longer in the catalog: delete them. */                                      \
    F(LIST(UINT(tablet_id), dropped_count, HEARTBEAT_TABLETS_MAX), dropped)                   \
    F(UINT(txn_id), txn_low_water)                                                            \
    F(UINT(uint64_t), closed_us)       /* nothing more can complete at or before this time */ \
    F(UINT(uint64_t), closed_position) /* applied index at which closed_us holds */           \
    /* RPC addresses of the coordinators; empty if the log does not record them. */           \
    F(ARRAY(CHARS(ADDRESS_BYTES), coordinator_count, COORDINATORS_MAX), coordinators)         \
    /* For each tablet of the heartbeat, its table's latest visible version. */               \
    F(ADDED(LIST(RECORD(visible_version), visible_count, HEARTBEAT_TABLETS_MAX)), visible)    \
    F(ADDED(UINT(uint64_t)), read_epoch) /* read points of earlier epochs must be rejected */ \
    /* For the reported replicas that have something to do. */                                \
    F(ADDED(LIST(RECORD(replica_order), order_count, HEARTBEAT_TABLETS_MAX)), orders)         \
    F(ADDED(RECORD(rebucket_order)), rebucket)                                                \
    F(ADDED(UINT(uint32_t)), feature_level) /* of the cluster */                              \
    F(ADDED(RECORD(log_point)), applied)                                                      \
    F(ADDED(UINT(uint8_t)), phase)          /* of the heartbeat */                            \
    F(ADDED(UINT(rowset_id)), since_rowset) /* loads with lower ids began before the phase */ \
    /* Why the node is not ready or, if it is stopping, why it is needed; else "". */         \
    F(ADDED(CHARS(HEARTBEAT_REASON_BYTES)), reason)                                           \
    F(ADDED(LIST(RECORD(participant_verdict), peer_count, NODES_MAX)),                        \
      peers)                   /* all participants */                                         \
    F(ADDED(BOOL), wants_sync) /* an idle node should sync, to measure its disk */            \
    F(ADDED(LIST(RECORD(quarantine_entry), quarantine_count, QUARANTINE_MAX)), quarantine)    \
    F(ADDED(BOOL), is_quarantine_partial) /* the leader is new, and still lacks reports */    \
    F(ADDED(BOOL), is_alone)              /* see struct drain */
MESSAGE_DECLARE(msg_heartbeat_reply, MSG_HEARTBEAT_REPLY_FIELDS);

#endif
