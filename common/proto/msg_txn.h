/* SPDX-License-Identifier: Apache-2.0 */
/* Transaction requests to the leader. All are idempotent, even across leaders (rule 7: begin is
 * idempotent), so a caller that does not learn the outcome resends the same request until its
 * deadline. */
#ifndef TG_COMMON_PROTO_MSG_TXN_H
#define TG_COMMON_PROTO_MSG_TXN_H

#include "common/base/checksum.h"
#include "common/catalog/auto_values.h"
#include "common/catalog/commit_options.h"
#include "common/catalog/job.h"
#include "common/catalog/partition.h"
#include "common/catalog/read_set.h"
#include "common/catalog/schema.h"
#include "common/catalog/table_zones.h"
#include "common/catalog/txn.h"
#include "common/proto/log_point.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

/* ---- MSG_TXN_BEGIN: start a load, in a new or an existing transaction ---- */

/* How long the leader may hold a begin while compaction lags. The caller's timeout must be longer,
 * or it would retry without ever seeing the refusal. */
enum { TXN_BEGIN_DELAY_MS_MAX = 1000 };

/* What the leader does if the table's backlog is still at its limit after that delay. */
enum backlog_action {
    BACKLOG_REFUSE,
    BACKLOG_DEFER, /* fail with CAUSE_LOAD_DEFERRED; the participant repeats the begin */
    BACKLOG_ADMIT, /* up to twice the limit */
    BACKLOG_IGNORE /* admit, and without the delay */
};

/* The partitions that are enough for a running load: those that can hold a key in [from, to), and those
 * that it has already. If `to` is empty, it needs all. */
#define WANTED_PARTITIONS_FIELDS(F)         \
    F(BUF(PARTITION_KEY_BYTES_MAX), from)   \
    F(BUF(PARTITION_KEY_BYTES_MAX + 1), to) \
    F(LIST(UINT(partition_id), known_count, PARTITIONS_MAX), known) /* ascending */
RECORD_DECLARE(wanted_partitions, WANTED_PARTITIONS_FIELDS);

#define MSG_TXN_BEGIN_FIELDS(F)                                                              \
    /* The idempotency key: the participant, its epoch and a counter within it. */           \
    F(UINT(node_id), node)                                                                   \
    F(UINT(uint64_t), epoch)                                                                 \
    F(UINT(uint64_t), request_id)                                                            \
    F(CHARS(NAME_BYTES), db)                                                                 \
    F(CHARS(NAME_BYTES), table)                                                              \
    F(CHARS(LABEL_BYTES), label)                                                             \
    F(CHARS(NAME_BYTES), user)                                                               \
    F(UINT(txn_id), join) /* an explicitly begun transaction, or 0 to begin one */           \
    F(BOOL, two_phase)                                                                       \
    F(UINT(uint64_t), timeout_ms) /* 0 for the default */                                    \
    /* A running load repeats its request with these fields set to get more partitions. */   \
    F(ADDED(BOOL), all_partitions)                                                           \
    F(ADDED(UINT(table_id)), planned_table)                                                  \
    F(ADDED(RECORD(partition_map)), create) /* AUTO partitions to add to that table first */ \
    F(ADDED(RECORD(commit_options)), commit_options)                                         \
    F(ADDED(RANGE(enum backlog_action, 0, BACKLOG_IGNORE)), on_backlog)                      \
    F(ADDED(UINT(uint32_t)), hold_ms_max) /* how much longer a rebucketing may defer it */   \
    F(ADDED(CHARS(COMMIT_COMMENT_MAX + 1)), comment)                                         \
    F(ADDED(CHARS(INPUT_DIGEST_BYTES)), input_digest)                                        \
    F(ADDED(BOOL), is_replayable)               /* with `join` */                            \
    F(ADDED(RECORD(wanted_partitions)), wanted) /* with all_partitions; the plan may omit others */
MESSAGE_DECLARE(msg_txn_begin, MSG_TXN_BEGIN_FIELDS);

#define LOAD_PLAN_TABLET_FIELDS(F)                                                             \
    F(UINT(tablet_id), tablet)                                                                 \
    /* Bitmasks refer to these slots. An empty slot holds 0 and counts as lagging. */          \
    F(ARRAY(UINT(node_id), replica_count, REPLICAS_MAX), replicas)                             \
    F(UINT(uint8_t), lagging)     /* lagging slots, which do not count toward the quorum */    \
    F(UINT(uint8_t), catching_up) /* lagging slots that are catching up and do receive data */ \
    F(RANGE(uint8_t, 0, REPLICAS_MAX), quorum) /* sealed replicas required */
RECORD_DECLARE(load_plan_tablet, LOAD_PLAN_TABLET_FIELDS);

#define LOAD_PLAN_NODE_FIELDS(F) \
    F(UINT(node_id), node)       \
    F(CHARS(ADDRESS_BYTES), rpc)
RECORD_DECLARE(load_plan_node, LOAD_PLAN_NODE_FIELDS);

/* What an earlier transaction with the same label has stored. All zero if that is unknown, as for a
 * label from a backup. */
#define STORED_LOAD_FIELDS(F)                                         \
    F(UINT(version_t), version) /* 0 if it is about several tables */ \
    F(UINT(uint64_t), time_us)                                        \
    F(UINT(uint64_t), rows)                                           \
    F(UINT(uint64_t), bytes) /* received */
RECORD_DECLARE(stored_load, STORED_LOAD_FIELDS);

/* Appends what the earlier load stored to the error message. Does nothing if that is unknown. */
void stored_load_describe(const struct stored_load *stored, struct tg_errmsg *msg);

/* The load plan. Errors: TG_LABEL_EXISTS (txn and state identify the label's owner), TG_EXISTS (the
 * label has committed, but this load is no retry), TG_NOT_FOUND (database or table), TG_LIMIT,
 * TG_FENCED (stale epoch); when joining, also TG_TXN_NOT_FOUND, TG_TXN_STATE and TG_TXN_ABORTED. */
#define MSG_TXN_BEGIN_REPLY_FIELDS(F)                                                             \
    F(UINT(txn_id), txn)                                                                          \
    F(RANGE(enum txn_state, 0, TXN_PRECOMMITTED), state)                                          \
    F(UINT(rowset_id), rowset)                                                                    \
    F(UINT(uint32_t), load_no)                                                                    \
    F(UINT(table_id), table)                                                                      \
    F(UINT(uint64_t), placement_epoch)                                                            \
    F(UINT(uint64_t), timeout_ms) /* counted from the start of the transaction */                 \
    F(BOOL, write_all)            /* write_quorum = all */                                        \
    F(CHARS(LABEL_BYTES), label)                                                                  \
    F(RECORD(schema), schema)                                                                     \
    /* By partition, then by bucket. */                                                           \
    F(LIST(RECORD(load_plan_tablet), tablet_count, TABLE_TABLETS_MAX), tablets)                   \
    /* Schema indexes of the distribution columns; none for RANDOM. */                            \
    F(LIST(UINT(uint32_t), distribution_count, COLUMNS_MAX), distribution)                        \
    /* Every node that appears in tablets. */                                                     \
    F(LIST(RECORD(load_plan_node), node_count, NODES_MAX), nodes)                                 \
    F(RECORD(partition_map), partitions)                                                          \
    F(BOOL, has_more_partitions) /* only those that are likely to be written are listed */        \
    /* The load's AUTO_INCREMENT values: [auto_first, auto_end). */                               \
    F(ADDED(UINT(uint64_t)), auto_first)                                                          \
    F(ADDED(UINT(uint64_t)), auto_end)                                                            \
    F(ADDED(UINT(uint32_t)), feature_level) /* of the cluster */                                  \
    F(ADDED(RECORD(table_zones)), zones)                                                          \
    F(ADDED(BOOL), must_scan_keys) /* for AUTO_INCREMENT keys that the leader does not know of */ \
    F(ADDED(RECORD(log_point)), applied)                                                          \
    F(ADDED(UINT(version_t)),                                                                     \
      pending) /* the table's last committed version, unless it is visible */                     \
    F(ADDED(RECORD(stored_load)), stored) /* with TG_LABEL_EXISTS */                              \
    /* Dropped ranges that an export keeps, in which this load must create no partition. */       \
    F(ADDED(RECORD(partition_ranges)), kept)
MESSAGE_DECLARE(msg_txn_begin_reply, MSG_TXN_BEGIN_REPLY_FIELDS);

/* Required before encoding: a zeroed schema is not a valid one. */
void msg_txn_begin_reply_init(struct msg_txn_begin_reply *reply);

/* ---- MSG_LOAD_DONE: a load is durable on a quorum of every tablet it wrote ---- */

enum load_finish {
    LOAD_FINISH_NONE = 0,      /* part of an explicitly begun transaction */
    LOAD_FINISH_PRECOMMIT = 1, /* two-phase: the client commits later */
    LOAD_FINISH_COMMIT = 2
};

#define LOAD_REPORT_TABLET_FIELDS(F)                                                    \
    F(UINT(tablet_id), tablet)                                                          \
    F(RANGE(uint8_t, 0, (1 << REPLICAS_MAX) - 1), sealed) /* slots that acknowledged */ \
    F(UINT(uint64_t), rows)                                                             \
    F(UINT(uint64_t), bytes)                                                            \
    F(RAW(struct digest), digest)
RECORD_DECLARE(load_report_tablet, LOAD_REPORT_TABLET_FIELDS);

/* What tells a repetition of a load from the other loads of its transaction. All zero unless the
 * client gave the load a label other than the transaction's. */
#define LOAD_IDENTITY_FIELDS(F)               \
    F(UINT(uint64_t), label_hash) /* not 0 */ \
    F(RAW(struct digest), input)  /* of its options and its body, as received */
RECORD_DECLARE(load_identity, LOAD_IDENTITY_FIELDS);

/* Encodes the tablets of a report. `compact` selects a form that does not repeat
 * equal digests. The other form is that of `list`, a bare record with the LIST. */
struct msg_load_done;
void load_report_encode(record_type *list, const struct msg_load_done *message, struct buf *out);
void load_report_read(record_type *list, struct cursor *cursor, struct msg_load_done *message);
void load_report_close(void *message);
extern const struct record_hooks load_report_hooks;

#define MSG_LOAD_DONE_FIELDS(F)                                                                         \
    F(UINT(node_id), node)                                                                              \
    F(UINT(uint64_t), epoch)                                                                            \
    F(UINT(uint64_t), request_id) /* as in MSG_TXN_BEGIN */                                             \
    F(UINT(txn_id), txn)                                                                                \
    F(UINT(rowset_id), rowset)                                                                          \
    F(UINT(uint64_t), placement_epoch) /* from the plan */                                              \
    F(RANGE(enum load_finish, 0, LOAD_FINISH_COMMIT), finish)                                           \
    F(UINT(uint64_t), wait_visible_ms) /* how long a commit waits for VISIBLE */                        \
    F(UINT(uint64_t), rows)            /* loaded */                                                     \
    F(UINT(uint64_t), bytes)           /* received */                                                   \
    /* Only the tablets that received rows: a LIST of up to LOAD_TABLETS_MAX. */                        \
    F(COMPUTED(struct load_report_tablet *, load_report_hooks), tablets)                                \
    F(ADDED(UINT(uint64_t)), auto_used) /* AUTO_INCREMENT values generated or skipped */                \
    F(ADDED(RECORD(job_batch)), batch)  /* of a Routine Load */                                         \
    /* If not 0 and the table has another schema, the leader only responds with that and TG_ALTERED. */ \
    F(ADDED(UINT(uint32_t)), schema_id)                                                                 \
    F(ADDED(RECORD(auto_report)), auto_report)                                                          \
    F(ADDED(RECORD(read_set)), reads) /* to be checked by LOAD_FINISH_COMMIT */                         \
    F(ADDED(BOOL), deletes)           /* this and the next: as in txn_load */                           \
    F(ADDED(UINT(version_t)), lookup_version)                                                           \
    F(ADDED(UINT(uint64_t)), lost_values)     /* as in txn_load */                                      \
    F(ADDED(RECORD(load_identity)), identity) /* sent only with FEATURE_LOAD_LABELS */                  \
    F(ADDED(BOOL), checks_offsets)            /* this and the next: as in txn_load */                   \
    F(ADDED(UINT(uint64_t)), dropped_rows)
MESSAGE_DECLARE_WITH(msg_load_done, MSG_LOAD_DONE_FIELDS, uint32_t tablet_count; bool compact;);

/* A state of COMMITTED means not visible within the wait. Errors: TG_QUORUM (too few healthy
 * replicas) and TG_STALE (placement changed), which leave the transaction unchanged;
 * TG_EXISTS (another load has the label), which does too; TG_TXN_ABORTED, TG_TXN_STATE,
 * TG_TXN_NOT_FOUND. */
#define MSG_TXN_REPLY_FIELDS(F)                                                    \
    F(UINT(txn_id), txn)                                                           \
    F(RANGE(enum txn_state, 0, TXN_PRECOMMITTED), state)                           \
    F(UINT(version_t), version)   /* of the loaded table; 0 before COMMITTED */    \
    F(UINT(uint64_t), visible_us) /* completion time; 0 before VISIBLE */          \
    F(ADDED(RECORD(log_point)), applied)                                           \
    F(ADDED(UINT(uint64_t)), leader)           /* the coordinator that responds */ \
    F(ADDED(UINT(uint32_t)), original_load_no) /* as in txn_load */
MESSAGE_DECLARE(msg_txn_reply, MSG_TXN_REPLY_FIELDS);

/* ---- MSG_LOAD_LEASE: get a plan and ids for small loads that need no begin ----
 * See rule 24 (a leased id begins once). */

enum { LOAD_LEASE_MS = 2000, LOAD_LEASE_IDS_MAX = 256 }; /* replaying the log depends on them */

/* A repeated request gets another lease, which merely goes unused. */
#define MSG_LOAD_LEASE_FIELDS(F) \
    F(UINT(node_id), node)       \
    F(UINT(uint64_t), epoch)     \
    F(CHARS(NAME_BYTES), db)     \
    F(CHARS(NAME_BYTES), table)  \
    F(RANGE(uint32_t, 1, LOAD_LEASE_IDS_MAX), count)
MESSAGE_DECLARE(msg_load_lease, MSG_LOAD_LEASE_FIELDS);

/* Load i of the lease has the ids plan.txn + i and plan.rowset + i. */
#define MSG_LOAD_LEASE_REPLY_FIELDS(F)               \
    F(RECORD(msg_txn_begin_reply), plan)             \
    F(RANGE(uint32_t, 1, LOAD_LEASE_IDS_MAX), count) \
    F(UINT(uint64_t), finished_before) /* transactions that finished before any of these */
MESSAGE_DECLARE(msg_load_lease_reply, MSG_LOAD_LEASE_REPLY_FIELDS);

/* ---- MSG_LOAD: begin and report a load with leased ids, both or neither ---- */

/* The reply is that of MSG_LOAD_DONE. No error is final, because a copy of the request may be applied
 * later or may have been evicted: MSG_LOAD_FAILED tells the outcome. */
#define MSG_LOAD_FIELDS(F)          \
    F(RECORD(msg_txn_begin), begin) \
    F(RECORD(msg_load_done), report)
MESSAGE_DECLARE(msg_load, MSG_LOAD_FIELDS);

/* ---- MSG_LOAD_FAILED: abort a load's transaction; the reply gives its actual state ---- */

#define MSG_LOAD_FAILED_FIELDS(F)                                                            \
    F(UINT(node_id), node)                                                                   \
    F(UINT(uint64_t), epoch)                                                                 \
    F(UINT(uint64_t), request_id)                                                            \
    F(UINT(txn_id), txn) /* 0 if unknown: abort whatever the request began, or fence it */   \
    F(UINT(rowset_id), rowset)                                                               \
    F(CHARS(256), reason)                                                                    \
    F(ADDED(UINT(uint32_t)), schema_id) /* as in MSG_LOAD_DONE */                            \
    /* For a leased id, the state TXN_UNKNOWN means that it has not begun and never will. */ \
    F(ADDED(BOOL), leased)                                                                   \
    F(ADDED(UINT(uint64_t)), finished_before) /* from its lease */
MESSAGE_DECLARE(msg_load_failed, MSG_LOAD_FAILED_FIELDS);

/* ---- MSG_TXN_2PC: a client's _stream_load_2pc request ---- */

enum { ABORT_REASON_MAX = 200 }; /* bytes that are kept of a client's reason */

#define MSG_TXN_2PC_FIELDS(F)                                                         \
    /* A random 128-bit idempotency key. */                                           \
    F(UINT(uint64_t), request_hi)                                                     \
    F(UINT(uint64_t), request_lo)                                                     \
    F(CHARS(NAME_BYTES), db)                                                          \
    F(CHARS(32), operation)      /* begin, precommit, commit, abort or preempt */     \
    F(CHARS(64), txn_text)       /* the txn_id header as received; "" if absent */    \
    F(CHARS(LABEL_BYTES), label) /* "" if absent */                                   \
    F(CHARS(NAME_BYTES), user)                                                        \
    F(UINT(uint64_t), timeout_ms)                 /* for begin; 0 for the default */  \
    F(UINT(uint64_t), wait_visible_ms)            /* for commit */                    \
    F(ADDED(RECORD(commit_condition)), condition) /* for commit */                    \
    /* For begin: a participant without which it cannot commit, or 0. */              \
    F(ADDED(UINT(node_id)), node)                                                     \
    F(ADDED(UINT(uint64_t)), epoch)                                                   \
    F(ADDED(RECORD(read_set)), reads)  /* for commit */                               \
    F(ADDED(CHARS(NAME_BYTES)), table) /* for begin: one that it will write, or "" */ \
    F(ADDED(BOOL), wants_tables)       /* fill in reply.tables; the caller frees */   \
    F(ADDED(BOOL), is_preemptible)     /* for begin */                                \
    F(ADDED(CHARS(INPUT_DIGEST_BYTES)), input_digest) /* for precommit and commit */  \
    F(ADDED(CHARS(ABORT_REASON_MAX + 1)), reason)     /* for abort; "" for the default */
MESSAGE_DECLARE(msg_txn_2pc, MSG_TXN_2PC_FIELDS);

#define COMMITTED_TABLE_FIELDS(F) \
    F(CHARS(NAME_BYTES), name)    \
    F(UINT(version_t), version)
RECORD_DECLARE(committed_table, COMMITTED_TABLE_FIELDS);

#define MSG_TXN_2PC_REPLY_FIELDS(F)                                                             \
    F(CHARS(32), status) /* "Success", "ANALYSIS_ERROR", ... */                                 \
    F(CHARS(600), msg)                                                                          \
    F(UINT(txn_id), txn)         /* 0 if none was begun or found */                             \
    F(CHARS(LABEL_BYTES), label) /* for begin */                                                \
    F(RANGE(enum txn_state, 0, TXN_PRECOMMITTED), state)                                        \
    F(ADDED(RECORD(log_point)), applied)                                                        \
    F(ADDED(INT(int32_t)), cause) /* of a failure */                                            \
    /* If reads.is_locked: for each of reads.tables, the version that the commit made, or 0. */ \
    F(ADDED(ARRAY(UINT(version_t), version_count, READ_SET_TABLES_MAX)), versions)              \
    F(ADDED(RECORD(stored_load)), stored) /* for a begin whose label is FINISHED */             \
    /* For such a begin, and for a commit: the versions that the transaction made. */           \
    F(ADDED(LIST(RECORD(committed_table), table_count, LOADS_PER_TXN_MAX)), tables)             \
    /* For an abort, also a repeated one: the number of loads that were not replayable. */      \
    F(ADDED(BOOL), counts_loads)                                                                \
    F(ADDED(UINT(uint32_t)), other_loads)
MESSAGE_DECLARE(msg_txn_2pc_reply, MSG_TXN_2PC_REPLY_FIELDS);

#endif
