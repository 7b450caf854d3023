/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of a heartbeat that drive clean and requested compaction (docs/guide/retention.md).
 *
 * Delivery is level-triggered: a participant reports the state of a replica, and the response has an
 * order for as long as that report is behind. Orders may be repeated, and a deposed leader may send
 * an old one. */
#ifndef TG_COMMON_PROTO_MSG_RETENTION_H
#define TG_COMMON_PROTO_MSG_RETENTION_H

#include "common/catalog/index.h"
#include "common/catalog/retention.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

/* What a running read needs. Pins of one table may be combined into an onward pin at the lowest. */
#define READ_PIN_FIELDS(F)                                                                  \
    F(UINT(table_id), table)                                                                \
    F(UINT(version_t), version)                                                             \
    F(BOOL, onward) /* also all later versions and their changelog, as for a change feed */ \
    F(ADDED(UINT(uint64_t)), read_epoch) /* in which the oldest of its reads was resolved */
RECORD_DECLARE(read_pin, READ_PIN_FIELDS);

/* Work done on a replica since the participant started. */
#define WORK_TOTALS_FIELDS(F)                                 \
    F(UINT(uint64_t), items)                                  \
    F(UINT(uint64_t), bytes_in)  /* rewritten or discarded */ \
    F(UINT(uint64_t), bytes_out) /* written */
RECORD_DECLARE(work_totals, WORK_TOTALS_FIELDS);

/* An estimate of the bytes that are needed only to read the versions first..last, or the changes
 * that follow each of them. The leader assumes that the retained ones share them evenly. */
#define HISTORY_SPAN_FIELDS(F) \
    F(UINT(version_t), first)  \
    F(UINT(version_t), last)   \
    F(UINT(uint64_t), bytes)
RECORD_DECLARE(history_span, HISTORY_SPAN_FIELDS);

enum { REPORT_SPANS_MAX = 16 };

#define REPLICA_REPORT_FIELDS(F)                                                                    \
    F(UINT(tablet_id), tablet)                                                                      \
    F(UINT(uint64_t), retention_seq) /* of the adopted record */                                    \
    /* The last orders of each kind that it finished; 0 after a restart. */                         \
    F(UINT(uint64_t), compact_action)                                                               \
    F(UINT(uint64_t), clean_action)                                                                 \
    F(UINT(uint64_t), live_bytes)        /* needed by a retained version; includes the spans */     \
    F(UINT(uint64_t), reclaimable_bytes) /* needed by none, but still stored */                     \
    F(LIST(RECORD(history_span), span_count, REPORT_SPANS_MAX), spans) /* may overlap */            \
    F(RECORD(work_totals), compaction)                                                              \
    F(RECORD(work_totals), logcompaction)                                                           \
    F(RECORD(work_totals), clean)                                                                   \
    /* indexes.changed_us and schema.id of the last index_plan that it finished. */                 \
    F(ADDED(UINT(uint64_t)), index_action) /* UINT64_MAX if it is empty */                          \
    F(ADDED(UINT(uint32_t)), index_schema)                                                          \
    /* The adopted clustering mark, and how far it may rise next: not at all while work remains. */ \
    F(ADDED(UINT(version_t)), clustered)                                                            \
    F(ADDED(UINT(version_t)), clustering_limit)                                                     \
    F(ADDED(UINT(uint64_t)), bulk_versions) /* flushed, but in no run */                            \
    F(ADDED(RECORD(work_totals)), indexing)                                                         \
    F(ADDED(UINT(version_t)), trim_mark) /* the highest that it has received */                     \
    F(ADDED(UINT(version_t)), last)      /* bound */
RECORD_DECLARE(replica_report, REPLICA_REPORT_FIELDS);

/* The indexes that a replica is to keep. */
#define INDEX_PLAN_FIELDS(F)  \
    F(RECORD(schema), schema) \
    F(RECORD(index_list), indexes)
RECORD_DECLARE(index_plan, INDEX_PLAN_FIELDS);

enum { INDEX_PLAN_BYTES_MAX = 16 * 1024 * 1024 };

/* Action numbers increase; 0 is no action. */
#define REPLICA_ORDER_FIELDS(F)                                                                   \
    F(UINT(tablet_id), tablet)                                                                    \
    F(RECORD(retention), retention)                                                               \
    /* Flush the versions that are visible on receipt, and merge the runs as far as possible. */  \
    F(UINT(uint64_t), compact_action)                                                             \
    /* Adopt the record and remove all garbage, however little. */                                \
    F(UINT(uint64_t), clean_action)                                                               \
    F(ADDED(BUF(INDEX_PLAN_BYTES_MAX)), index_plan) /* encoded; empty for no change */            \
    /* The record omits the parents of expired restores. A replica that has bound this version */ \
    /* knows all of those restores; any other must not adopt the record yet. */                   \
    F(ADDED(UINT(version_t)), required_version)                                                   \
    /* Copy the bulk DUPLICATE versions up to this one into runs (docs/guide/clustering.md). */   \
    F(ADDED(UINT(version_t)), clustered)                                                          \
    /* Up to this version, DUPLICATE rows that are in runs need no changelog. */                  \
    F(ADDED(UINT(version_t)), trim_mark)                                                          \
    F(ADDED(BOOL), has_erasure_deadline)
RECORD_DECLARE(replica_order, REPLICA_ORDER_FIELDS);

/* Offers the copy of a rebucketing. The first participant to begin its load gets it. */
#define REBUCKET_ORDER_FIELDS(F)                                                             \
    F(CHARS(NAME_BYTES), db)                                                                 \
    F(CHARS(NAME_BYTES), table)                                                              \
    F(UINT(partition_id), source)                                                            \
    F(UINT(partition_id), staged) /* 0 for no order */                                       \
    F(ADDED(BOOL), catches_up)                                                               \
    F(ADDED(UINT(txn_id)), txn) /* if not 0, join it with the changes that follow `after` */ \
    F(ADDED(UINT(version_t)), after)
RECORD_DECLARE(rebucket_order, REBUCKET_ORDER_FIELDS);

#endif
