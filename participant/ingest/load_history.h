/* SPDX-License-Identifier: Apache-2.0 */
/* The recent work of this node, in memory: an hour of statistics of loads and reads, and the last
 * loads that failed, filtered rows or changed values. Coordinators combine those of all nodes on request. Not
 * thread-safe. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_HISTORY_H
#define TG_PARTICIPANT_INGEST_LOAD_HISTORY_H

#include "common/proto/msg_load_history.h"

struct load_request;
struct load_result;

/* The intervals are ring buffers. Zeroed is empty. */
struct load_history {
    struct load_interval intervals[LOAD_INTERVALS];
    struct load_interval reads[LOAD_INTERVALS];
    struct load_error errors[LOAD_ERRORS_MAX];
    uint64_t error_count; /* including overwritten ones */
    uint64_t last_error_us;
    uint64_t read_count, failed_reads; /* totals; an invalid request is no failure */
};

/* Records a load that ended at the wall clock time now_us, also in the metrics. Ignores internal
 * loads. One that was refused for its label, which is how a retry normally ends, counts only in the
 * metrics. */
void load_history_add(struct load_history *history, node_id node, uint64_t now_us,
                      const struct load_request *request, const struct load_result *result);
/* Records a read or SELECT that ended at the wall clock time now_us. `status` is 0, or the HTTP
 * status of its error. */
void load_history_add_read(struct load_history *history, uint64_t now_us, uint64_t latency_us,
                           int status);
/* Appends the reply to MSG_LOAD_STATS or MSG_LOAD_ERRORS. */
void load_history_encode(struct load_history *history, uint16_t type, struct buf *out);

/* Exports the load counters as zeros. Prometheus misses the first increase of a counter that it has
 * not seen before. */
void load_metrics_init(void);
/* Counts a load in the metrics only. */
void load_metrics_add(const struct load_result *result);

#endif
