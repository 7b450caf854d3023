/* SPDX-License-Identifier: Apache-2.0 */
/* What a node finds wrong with itself, judged from its recent counters as monitoring/alerts.yml judges
 * them. Nodes report the result to the leader, for GET /api/status. Not thread-safe. */
#ifndef TG_COMMON_BASE_ALARMS_H
#define TG_COMMON_BASE_ALARMS_H

#include <stdbool.h>
#include <stdint.h>

/* A set of these is sent between nodes, so the values must not change. */
enum alarm {
    ALARM_FREQUENT_ELECTIONS = 1 << 0,
    ALARM_SLOW_COMMITS = 1 << 1,
    ALARM_SLOW_LOOP = 1 << 2,
    ALARM_SNAPSHOTS_REFUSED = 1 << 3,
    ALARM_LOADS_FAILING = 1 << 4,
    ALARM_LOADS_DELAYED = 1 << 5,
    ALARM_DISK_FILLING = 1 << 6,
    ALARM_STORE_NEAR_LIMIT = 1 << 7,
    ALARM_STORE_FULL = 1 << 8,
    ALARM_COMPACTION_FAILING = 1 << 9,
    ALARM_ARCHIVE_FAILING = 1 << 10,
    ALARM_CORRUPTION = 1 << 11,
    ALARM_MISMATCH = 1 << 12,
    ALARM_CERTIFICATE_EXPIRING = 1 << 13,
    ALARM_CERTIFICATE_REFUSED = 1 << 14,
    ALARM_LOGINS_FAILING = 1 << 15,
    ALARM_OTHER_CLUSTER = 1 << 16,
    ALARM_OVERLOADED = 1 << 17,
    ALARM_READS_FAILING = 1 << 18,
    ALARM_LOADS_REJECTED = 1 << 19
};

/* What does not apply to a node stays 0. */
struct alarm_inputs {
    /* Totals since the process started. */
    uint64_t commits, slow_commits, snapshots_refused;
    uint64_t loads, failed_loads, delayed_loads, reads, failed_reads;
    uint64_t rejected_loads; /* the request was at fault; not in failed_loads */
    uint64_t compaction_failures, archive_failures, corruptions, mismatches, login_failures;
    uint64_t other_cluster_requests;
    /* Current values. */
    uint64_t term;
    uint64_t longest_turn_us;
    uint64_t disk_free_bytes, disk_reserve_bytes; /* a reserve of 0: not measured */
    uint64_t map_used_percent;
    bool is_overloaded;
    bool certificate_expires_soon, certificate_refused;
};

enum { ALARM_HISTORY_MINUTES = 61 };

/* Starts zeroed. */
struct alarm_history {
    struct alarm_inputs minutes[ALARM_HISTORY_MINUTES]; /* a ring */
    uint64_t count;                                     /* of minutes recorded */
    uint64_t next_ms;
    struct alarm_inputs last;
    uint64_t snapshots_until_ms, corruption_until_ms, mismatch_until_ms;
};

/* Call every second or so, with a monotonic time. Returns a set of enum alarm. No I/O. */
uint32_t alarms_update(struct alarm_history *history, const struct alarm_inputs *now,
                       uint64_t now_ms);

/* Sets the inputs that libraries keep as metrics: commits, loads, logins and certificates. */
void alarm_inputs_read_metrics(struct alarm_inputs *inputs, uint64_t wall_us);

#endif
