/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_LOAD_STATS and MSG_LOAD_ERRORS: what a participant remembers of its recent loads and reads. */
#ifndef TG_COMMON_PROTO_MSG_LOAD_HISTORY_H
#define TG_COMMON_PROTO_MSG_LOAD_HISTORY_H

#include "common/base/err.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

enum {
    LOAD_INTERVAL_US = 10 * 1000 * 1000,
    LOAD_INTERVALS = 361,       /* an hour, and the interval in progress */
    LOAD_LATENCY_BUCKETS = 112, /* up to six days for loads, and nine minutes for reads */
    LOAD_ERRORS_MAX = 256
};

/* The loads that ended within one interval, with their latency in milliseconds. Or the reads, with theirs
 * in microseconds, and without rows and bytes. */
#define LOAD_INTERVAL_FIELDS(F)                                                              \
    F(UINT(uint64_t), number) /* wall clock time divided by LOAD_INTERVAL_US */              \
    F(UINT(uint64_t), succeeded)                                                             \
    F(UINT(uint64_t), failed)                                                                \
    /* The rest describes successful loads. The histogram omits trailing zeros. */           \
    F(UINT(uint64_t), rows)                                                                  \
    F(UINT(uint64_t), bytes)                                                                 \
    F(ARRAY(UINT(uint32_t), bucket_count, LOAD_LATENCY_BUCKETS), latency)                    \
    /* Sums over the loads. write_ms excludes replica_ms. */                                 \
    F(ADDED(UINT(uint64_t)), begin_ms)                                                       \
    F(ADDED(UINT(uint64_t)), read_ms)                                                        \
    F(ADDED(UINT(uint64_t)), write_ms)                                                       \
    F(ADDED(UINT(uint64_t)), replica_ms)                                                     \
    F(ADDED(UINT(uint64_t)), commit_ms)                                                      \
    /* The longest wait of one load for replicas, and the participant that it waited for. */ \
    F(ADDED(UINT(uint64_t)), slowest_ms)                                                     \
    F(ADDED(UINT(node_id)), slowest)
RECORD_DECLARE(load_interval, LOAD_INTERVAL_FIELDS);

void load_interval_add_latency(struct load_interval *interval, uint64_t latency);
void load_interval_merge(struct load_interval *sum, const struct load_interval *part);
/* A percentile of the latency, within 12.5 %; 0 if nothing succeeded. */
uint64_t load_interval_percentile(const struct load_interval *interval, unsigned percent);

/* In any order. May include empty and outdated intervals. */
#define MSG_LOAD_STATS_REPLY_FIELDS(F)                               \
    F(LIST(RECORD(load_interval), count, LOAD_INTERVALS), intervals) \
    F(ADDED(LIST(RECORD(load_interval), read_count, LOAD_INTERVALS)), reads)
MESSAGE_DECLARE(msg_load_stats_reply, MSG_LOAD_STATS_REPLY_FIELDS);

/* A load that failed, filtered rows or changed values. */
#define LOAD_ERROR_FIELDS(F)                                                   \
    F(UINT(node_id), node)                                                     \
    F(UINT(uint64_t), time_us) /* of its end; unique on the node */            \
    F(UINT(txn_id), txn)       /* 0 if none began */                           \
    F(CHARS(NAME_BYTES), db)                                                   \
    F(CHARS(NAME_BYTES), table)                                                \
    F(CHARS(LABEL_BYTES), label)                                               \
    F(CHARS(NAME_BYTES), user)                                                 \
    F(CHARS(NAME_BYTES), status)                                               \
    F(CHARS(TG_ERRMSG_MAX), message)                                           \
    F(CHARS(NAME_BYTES), error_file) /* "" if there is none */                 \
    F(UINT(uint64_t), total_rows)                                              \
    F(UINT(uint64_t), filtered_rows)                                           \
    F(ADDED(UINT(table_id)), loaded_table) /* 0 if no transaction began */     \
    /* Both are 0 unless the load succeeded. `message` then describes them. */ \
    F(ADDED(UINT(uint64_t)), changed_values)                                   \
    F(ADDED(UINT(uint64_t)), unknown_fields)                                   \
    /* As in load_result, but `file` falls back to that of the load. */        \
    F(ADDED(CHARS(256)), first_error)                                          \
    F(ADDED(CHARS(256)), file)                                                 \
    F(ADDED(BOOL), stopped_early)
RECORD_DECLARE(load_error, LOAD_ERROR_FIELDS);

/* In any order. */
#define MSG_LOAD_ERRORS_REPLY_FIELDS(F) F(LIST(RECORD(load_error), count, LOAD_ERRORS_MAX), errors)
MESSAGE_DECLARE(msg_load_errors_reply, MSG_LOAD_ERRORS_REPLY_FIELDS);

#endif
